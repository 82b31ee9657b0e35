"""Who talks to whom, drawn and in words: the rows of an object, the networks as buses, what nobody uses."""

from __future__ import annotations

import itertools
from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from backends.model import Container, Key, Kind, Network, PublishedPort, Service, ServiceNetwork, Snapshot, Task
from backends.traffic.flow import Flow, ListeningPort, Party, Traffic, Via
from backends.traffic.unused import unused
from tests.unit.tables.tables_world import hostile
from tui.details.network.buses import buses, path
from tui.details.service import service_detail
from tui.details.traffic import TrafficRow, row_detail, traffic_rows
from tui.tables.spec import RenderContext
from tui.text.fit import line_width
from tui.text.span import joined, plain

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
            task, box = f"{name}-{slot}", f"box-{name}-{slot}"
            tasks[task] = Task(
                id=task, service_id=name, slot=slot, node_id=f"n{slot}", state="running", container_id=box
            )
            labels = {"com.docker.swarm.service.id": name, "com.docker.swarm.task.id": task}
            containers[box] = Container(id=box, name=box, node_id=f"n{slot}", state="running", labels=labels)
    return Snapshot(services=services, tasks=tasks, containers=containers, networks=networks)


def flow(caller: str, called: str, now: int, network: str, port: int = 80, via: Via = Via.VIP) -> Flow:
    """Connections between services, or between tasks such as ``shop_web-1``; an address is outside."""

    def party(name: str) -> Party:
        if name[0].isdigit():
            return Party(address=name)
        kind = Kind.TASK if name[-1].isdigit() else Kind.SERVICE
        return Party(key=Key(kind, name), name=name.replace("-", "."))

    return Flow(
        caller=party(caller), called=party(called), port=port, now=now, recent=3 * now, network=network, via=via
    )


def traffic(tasks: bool = False) -> Traffic:
    """The outside calls the web, that the API, that the database."""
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


def moment(snapshot: Snapshot | None = None) -> RenderContext:
    return RenderContext(snapshot or shop(), NOW, traffic=traffic)


def rows(kind: Kind, id: str) -> list[TrafficRow]:
    return list(traffic_rows(traffic(kind is not Kind.SERVICE), shop(), Key(kind, id)))


def told(found: list[TrafficRow]) -> list[tuple[str, str, int, int]]:
    """(heading, who, port, connections now)."""
    return [
        (row.part[1] if isinstance(row.part, tuple) else "", row.names[2], row.flow.port, row.flow.now) for row in found
    ]


def test_a_service_has_its_callers_those_it_calls_its_ports_and_its_silent_neighbours() -> None:
    found = rows(Kind.SERVICE, "shop_api")
    assert told(found) == [
        ("Called by", "shop_web", 80, 89),
        ("Talks to", "shop_db", 80, 56),
        ("Listens on", "all its addresses", 80, 0),
        ("Listens on", "127.0.0.1 only", 9464, 0),
        ("Could talk to, no connection seen", "idle", 80, 0),
        ("Could talk to, no connection seen", "shop_cache", 80, 0),
    ]
    # AND the port that no other container can reach is marked
    assert [row.fault for row in found] == [False, False, False, True, False, False]
    assert found[2].how == "by shop_web"


@pytest.mark.parametrize(("kind", "id"), [(Kind.TASK, "shop_api-1"), (Kind.CONTAINER, "box-shop_api-1")])
def test_a_task_and_its_container_have_the_same_traffic(kind: Kind, id: str) -> None:
    assert told(rows(kind, id))[:2] == [("Called by", "shop_web.2", 80, 9), ("Talks to", "shop_db.1", 80, 56)]


def test_a_node_has_the_traffic_of_all_that_runs_there() -> None:
    calls = [row.names[:2] for row in rows(Kind.NODE, "n2") if row.has_traffic]
    assert calls == [("shop_web.1", "shop_api.2"), ("shop_web.2", "shop_api.1")]
    # AND each port with the container that listens there
    assert "shop_db.2" in {row.names[1] for row in rows(Kind.NODE, "n2") if not row.has_traffic}


def test_the_busiest_replica_of_a_pair_is_pointed_out() -> None:
    row = rows(Kind.SERVICE, "shop_api")[0]
    said = joined(row_detail(row, moment(), 52).lines)
    assert "89 connections to 80/tcp" in said
    assert "89 % of them are held by shop_api.2" in said


def test_it_finds_who_never_met_and_what_nobody_calls() -> None:
    found = unused(traffic(), shop())
    # THEN the web names the cache, and has no way to it; a password beside a host is no name
    assert [(one.caller.name, one.called.name, one.variable, one.no_shared_network) for one in found.dependencies] == [
        ("shop_web", "shop_cache", "CACHE", True)
    ]
    # AND first what nobody can call; the database is published, but called from inside only
    assert [(one.name, one.port, one.published) for one in found.ports] == [
        ("shop_api", 9464, False),
        ("shop_db", 8080, True),
        ("idle", 80, False),
        ("shop_cache", 80, False),
    ]
    assert [one.name for one in found.networks] == ["unused"]
    # AND nobody is called silent whose nodes are not read
    blind = unused(changed(traffic(), missing=(("n1", "no answer"), ("n2", "no answer"))), shop())
    assert (blind.dependencies, [one.name for one in blind.networks]) == ((), ["unused"])
    # AND nothing is said as long as no node was read
    assert not unused(Traffic(), shop()).networks


def test_the_drawing_has_an_arrow_from_each_caller_over_its_network() -> None:
    found = [plain(row) for row in buses(traffic(), moment(), Key(Kind.SERVICE, "shop_api"), 118, 16)]
    # GIVEN the names of the columns, callers left of those they call
    assert found[1].split() == ["NETWORK", "outside", "web", "api", "db", "idle", "cache"]
    columns = {name: found[1].index(name) + len(name) // 2 for name in ("outside", "web", "api", "db")}
    for network, caller, called, count in (
        ("ingress", "outside", "web", 61),
        ("front", "web", "api", 89),
        ("back", "api", "db", 56),
    ):
        at = next(number for number, row in enumerate(found) if row.startswith(f"  {network}"))
        # THEN both are tapped into the bus, and the arrow below it leads from one to the other
        assert {found[at][columns[caller]], found[at][columns[called]]} == {"●"}
        arrow = found[at + 1][columns[caller] : columns[called]]
        assert (arrow[0], arrow[-1], f" {count} " in arrow) == ("●", "▸", True)
    assert "nobody talked here" in next(row for row in found if row.startswith("  unused"))


def test_where_not_all_have_room_the_nearest_are_drawn() -> None:
    # GIVEN a chain of 40 services
    names = [f"s{number:02}x" for number in range(40)]
    snapshot = Snapshot(services={name: Service(id=name, name=name) for name in names})
    flows = tuple(flow(name, other, 1, "net") for name, other in itertools.pairwise(names))
    found = plain(buses(Traffic(since=NOW, flows=flows), moment(snapshot), Key(Kind.SERVICE, "s20x"), 80, 12)[1])
    # THEN those around the one under the cursor are there
    assert found.split()[1:] == ["s18x", "s19x", "s20x", "s21x", "s22x"]


def test_the_way_through_a_service_fits_a_small_screen() -> None:
    names, networks = map(plain, path(traffic(), moment(), Key(Kind.SERVICE, "shop_api"), 78, 2))
    assert names.split()[::4] == ["outside", "web", "api", "db"]
    assert networks.split() == ["ingress", "front", "back"]


@pytest.mark.parametrize("size", [(40, 3), (80, 9), (118, 20), (200, 30)])
def test_drawings_fit_whatever_the_names(size: tuple[int, int]) -> None:
    snapshot = hostile()
    names = [one.key for one in snapshot.services.values()]
    flows = [
        Flow(
            caller=Party(key=one, name="a\x1b[31m"),
            called=Party(key=other, name="世界" * 30),
            port=1,
            network="\n網" * 9,
        )
        for one, other in zip(names, (*names[1:], None), strict=True)
    ]
    for draw in (buses, path):
        found = draw(Traffic(since=NOW, flows=tuple(flows)), moment(snapshot), names[0] if names else None, *size)
        assert len(found) == size[1]
        assert all(line_width(row) <= size[0] for row in found)


def test_a_description_tells_of_traffic_once_somebody_has_looked() -> None:
    service = shop().services["shop_api"]
    said = joined(service_detail(service, moment(), 52).lines)
    assert "called by  shop_web 89" in said
    assert "talks to   shop_db 56" in said
    assert "called by" not in joined(service_detail(service, replace(moment(), traffic=lambda _: None), 52).lines)
