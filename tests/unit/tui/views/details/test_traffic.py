"""Traffic details: the rows of an object, the bus diagram, and unused ports and networks."""

from __future__ import annotations

import itertools
from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from backends.model import Container, Key, Kind, Network, PublishedPort, Service, ServiceNetwork, Snapshot, Task
from backends.state.traffic.flow import Flow, FlowEndpoint, ListeningPort, Traffic, Via
from backends.state.traffic.unused import unused
from tests.unit.tui.views.tables.tables_world import hostile
from tui.text.fit import line_width
from tui.text.span import joined, plain
from tui.views.details.network.buses import buses, path
from tui.views.details.service import service_detail
from tui.views.details.traffic import TrafficRow, row_detail, traffic_rows
from tui.views.render import RenderContext

NOW = 1_700_000_000.0
#: Services with their networks and environment.
_SERVICES = {
    "shop_web": ("front", "CACHE=shop_cache:6379"),
    "shop_api": ("front back", "DB=postgres://app:secret@shop_db/app"),
    "shop_db": ("back", ""),
    "shop_cache": ("back", ""),
    "idle": ("back", "MODE=shop"),
}


def shop() -> Snapshot:
    """A shop with two replicas of each service, on nodes ``n1`` and ``n2``."""
    names = ("ingress", "front", "back", "unused")
    networks = {n: Network(id=n, name=n, driver="overlay", scope="swarm", ingress=n == "ingress") for n in names}
    services, tasks, containers = {}, {}, {}
    for name, (on, env) in _SERVICES.items():
        services[name] = Service(
            id=name,
            name=name,
            labels={"com.docker.stack.namespace": "shop"} if "_" in name else {},
            networks=tuple(ServiceNetwork(target=network) for network in on.split()),
            env=(env,) if env else (),
            ports=(PublishedPort(target=80, published=8080),) if name in ("shop_web", "shop_db") else (),
        )
        for slot in (1, 2):
            task, container_id = f"{name}-{slot}", f"box-{name}-{slot}"
            tasks[task] = Task(
                id=task, service_id=name, slot=slot, node_id=f"n{slot}", state="running", container_id=container_id
            )
            labels = {"com.docker.swarm.service.id": name, "com.docker.swarm.task.id": task}
            containers[container_id] = Container(
                id=container_id, name=container_id, node_id=f"n{slot}", state="running", labels=labels
            )
    return Snapshot(services=services, tasks=tasks, containers=containers, networks=networks)


def flow(caller: str, called: str, now: int, network: str, port: int = 80, via: Via = Via.VIP) -> Flow:
    """Connections between services, or between tasks such as ``shop_web-1``; an address is outside."""

    def flow_endpoint(name: str) -> FlowEndpoint:
        if name[0].isdigit():
            return FlowEndpoint(address=name)
        kind = Kind.TASK if name[-1].isdigit() else Kind.SERVICE
        return FlowEndpoint(key=Key(kind, name), name=name.replace("-", "."))

    return Flow(
        caller=flow_endpoint(caller),
        called=flow_endpoint(called),
        port=port,
        now=now,
        recent=3 * now,
        network=network,
        via=via,
    )


def traffic(tasks: bool = False) -> Traffic:
    """External clients call web, web calls the API, the API calls the database."""
    listeners = [
        ListeningPort(container=Key(Kind.CONTAINER, f"box-{name}-{slot}"), port=80)
        for name in _SERVICES
        for slot in (1, 2)
    ]
    listeners.append(
        ListeningPort(container=Key(Kind.CONTAINER, "box-shop_api-1"), port=9464, addresses=("127.0.0.1",))
    )
    flows = (
        flow("shop_web", "shop_api", 89, "front"),
        flow("192.0.2.9", "shop_web", 61, "ingress", via=Via.MESH),
        flow("shop_api", "shop_db", 56, "back"),
    )
    if tasks:
        flows = (
            flow("shop_web-1", "shop_api-2", 80, "front"),
            flow("shop_web-2", "shop_api-1", 9, "front"),
            flow("shop_api-1", "shop_db-1", 56, "back"),
        )
    return Traffic(since=NOW - 60, flows=flows, listeners=tuple(listeners))


def context(snapshot: Snapshot | None = None) -> RenderContext:
    return RenderContext(snapshot or shop(), NOW, traffic=traffic)


def rows(kind: Kind, id: str) -> list[TrafficRow]:
    return list(traffic_rows(traffic(kind is not Kind.SERVICE), shop(), Key(kind, id)))


def summarize(lines: list[TrafficRow]) -> list[tuple[str, str, int, int]]:
    """(heading, who, port, connections now)."""
    return [
        (row.section[1] if isinstance(row.section, tuple) else "", row.names[2], row.flow.port, row.flow.now)
        for row in lines
    ]


def test_service_rows_list_inbound_outbound_ports_and_idle_peers() -> None:
    lines = rows(Kind.SERVICE, "shop_api")
    assert summarize(lines) == [
        ("Inbound", "shop_web", 80, 89),
        ("Outbound", "shop_db", 80, 56),
        ("Listening", "all addresses", 80, 0),
        ("Listening", "127.0.0.1 only", 9464, 0),
        ("Reachable, no traffic seen", "idle", 80, 0),
        ("Reachable, no traffic seen", "shop_cache", 80, 0),
    ]
    # AND the port that no other container can reach is marked
    assert [row.fault for row in lines] == [False, False, False, True, False, False]
    assert lines[2].via_text == "from shop_web"


@pytest.mark.parametrize(("kind", "id"), [(Kind.TASK, "shop_api-1"), (Kind.CONTAINER, "box-shop_api-1")])
def test_a_task_and_its_container_have_the_same_traffic(kind: Kind, id: str) -> None:
    assert summarize(rows(kind, id))[:2] == [("Inbound", "shop_web.2", 80, 9), ("Outbound", "shop_db.1", 80, 56)]


def test_node_shows_traffic_of_all_its_containers() -> None:
    calls = [row.names[:2] for row in rows(Kind.NODE, "n2") if row.has_traffic]
    assert calls == [("shop_web.1", "shop_api.2"), ("shop_web.2", "shop_api.1")]
    # AND each port with the container that listens there
    assert "shop_db.2" in {row.names[1] for row in rows(Kind.NODE, "n2") if not row.has_traffic}


def test_the_busiest_replica_of_a_pair_is_pointed_out() -> None:
    row = rows(Kind.SERVICE, "shop_api")[0]
    text = joined(row_detail(row, context(), 52).lines)
    assert "89 connections to 80/tcp" in text
    assert "89 % of the connections belong to shop_api.2" in text


def test_unused_dependencies_ports_and_networks_are_found() -> None:
    report = unused(traffic(), shop())
    # THEN web refers to the cache but shares no network with it; a password in a URL is not a host name
    assert [
        (item.caller.name, item.called.name, item.variable, item.no_shared_network) for item in report.dependencies
    ] == [("shop_web", "shop_cache", "CACHE", True)]
    # AND unreachable ports come first; the database is published, but only used internally
    assert [(item.name, item.port, item.published) for item in report.ports] == [
        ("shop_api", 9464, False),
        ("shop_db", 8080, True),
        ("idle", 80, False),
        ("shop_cache", 80, False),
    ]
    assert [item.name for item in report.networks] == ["unused"]
    # AND services on unreadable nodes are not reported as unused
    blind = unused(changed(traffic(), missing=(("n1", "no answer"), ("n2", "no answer"))), shop())
    assert (blind.dependencies, [item.name for item in blind.networks]) == ((), ["unused"])
    # AND nothing is reported before any node was read
    assert not unused(Traffic(), shop()).networks


def test_diagram_draws_an_arrow_per_flow() -> None:
    lines = [plain(row) for row in buses(traffic(), context(), Key(Kind.SERVICE, "shop_api"), 118, 16)]
    # GIVEN the names of the columns, callers left of those they call
    assert lines[1].split() == ["NETWORK", "outside", "web", "api", "db", "idle", "cache"]
    columns = {name: lines[1].index(name) + len(name) // 2 for name in ("outside", "web", "api", "db")}
    for network, caller, called, count in (
        ("ingress", "outside", "web", 61),
        ("front", "web", "api", 89),
        ("back", "api", "db", 56),
    ):
        at = next(number for number, row in enumerate(lines) if row.startswith(f"  {network}"))
        # THEN both are tapped into the bus, and the arrow below it leads from one to the other
        assert {lines[at][columns[caller]], lines[at][columns[called]]} == {"●"}
        arrow = lines[at + 1][columns[caller] : columns[called]]
        assert (arrow[0], arrow[-1], f" {count} " in arrow) == ("●", "▸", True)
    assert "no traffic seen" in next(row for row in lines if row.startswith("  unused"))


def test_narrow_diagram_shows_nearest_services() -> None:
    # GIVEN a chain of 40 services
    names = [f"s{number:02}x" for number in range(40)]
    snapshot = Snapshot(services={name: Service(id=name, name=name) for name in names})
    flows = tuple(flow(name, other, 1, "net") for name, other in itertools.pairwise(names))
    header = plain(buses(Traffic(since=NOW, flows=flows), context(snapshot), Key(Kind.SERVICE, "s20x"), 80, 12)[1])
    # THEN those around the one under the cursor are there
    assert header.split()[1:] == ["s18x", "s19x", "s20x", "s21x", "s22x"]


def test_compact_path_fits_a_small_screen() -> None:
    names, networks = map(plain, path(traffic(), context(), Key(Kind.SERVICE, "shop_api"), 78, 2))
    assert names.split()[::4] == ["outside", "web", "api", "db"]
    assert networks.split() == ["ingress", "front", "back"]


@pytest.mark.parametrize("size", [(40, 3), (80, 9), (118, 20), (200, 30)])
def test_drawings_fit_whatever_the_names(size: tuple[int, int]) -> None:
    snapshot = hostile()
    names = [one.key for one in snapshot.services.values()]
    flows = [
        Flow(
            caller=FlowEndpoint(key=caller, name="a\x1b[31m"),
            called=FlowEndpoint(key=other, name="世界" * 30),
            port=1,
            network="\n網" * 9,
        )
        for caller, other in zip(names, (*names[1:], None), strict=True)
    ]
    for draw in (buses, path):
        lines = draw(Traffic(since=NOW, flows=tuple(flows)), context(snapshot), names[0] if names else None, *size)
        assert len(lines) == size[1]
        assert all(line_width(row) <= size[0] for row in lines)


def test_description_shows_traffic_once_measured() -> None:
    service = shop().services["shop_api"]
    text = joined(service_detail(service, context(), 52).lines)
    assert "inbound    shop_web 89" in text
    assert "outbound   shop_db 56" in text
    assert "inbound" not in joined(service_detail(service, replace(context(), traffic=lambda _: None), 52).lines)
