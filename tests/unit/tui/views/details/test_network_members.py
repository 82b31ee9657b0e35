"""The aliases of a network's members, and what a worker shows of an overlay."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec import structs

from backends.change.diagnostic import DiagnosticLevel
from backends.change.network.addresses import choices, describe_capacity
from backends.change.plan import check, preview
from backends.model import Attachment, Container, Key, Kind, ServiceNetwork, Snapshot
from tests.unit.backends.change.planned import request_of
from tests.unit.backends.change.world import NOW, by_id, world
from tui.text.span import joined, plain
from tui.views.details.describe import describe
from tui.views.filter import compile_filter
from tui.views.render import RenderContext
from tui.views.tables.network.networks import NETWORKS
from tui.views.tables.services import SERVICES


def _manager() -> Snapshot:
    base = world()
    networks = (ServiceNetwork(target="n-app", aliases=("ledger",)), ServiceNetwork(target="lonely", aliases=("till",)))
    web = structs.replace(base.services["s-web"], networks=networks)
    return replace(base, services={**base.services, web.id: web})


def _worker() -> Snapshot:
    base = world()
    assert base.engine is not None
    engine = structs.replace(base.engine, swarm=structs.replace(base.engine.swarm, control_available=False))
    task = Container(
        id="c",
        name="web.1.t",
        node_id="mgr",
        state="running",
        labels={f"com.docker.swarm.{key}": "web" for key in ("task.id", "service.id", "service.name")},
        networks=(Attachment(network="app", network_id="n-app", ipv4="10.0.1.3"),),
    )
    return replace(base, engine=engine, nodes={}, services={}, tasks={}, containers=by_id(task))


def _page(kind: Kind, id: str, snapshot: Snapshot) -> list[str]:
    detail = describe(Key(kind, id), RenderContext(snapshot, NOW), 78)
    assert detail is not None
    return [" ".join(row.split()) for row in joined(detail.lines).splitlines()]


def test_a_network_shows_only_its_own_aliases() -> None:
    assert "└─ web virtual IP 10.0.1.2 alias ledger" in _page(Kind.NETWORK, "n-app", _manager())


def test_a_service_shows_its_names_below_each_network() -> None:
    page = _page(Kind.SERVICE, "s-web", _manager())
    start = page.index("app 10.0.1.0/24 10.0.1.2")
    assert page[start + 1 : start + 4] == ["name web alias ledger", "lonely 10.0.2.0/24", "name web alias till"]


@pytest.mark.parametrize("text", ["ledger", "alias=ledger"])
def test_the_filter_finds_an_alias(text: str) -> None:
    ctx = RenderContext(snapshot := _manager(), NOW)
    for table, rows, name in ((SERVICES, snapshot.services, "web"), (NETWORKS, snapshot.networks, "app")):
        matches = compile_filter(text, table).predicate
        assert [row.name for row in rows.values() if matches(row, ctx)] == [name]


def test_a_worker_lists_an_overlay_without_totals() -> None:
    ctx = RenderContext(snapshot := _worker(), NOW)
    app, blog = snapshot.networks["n-app"], snapshot.networks["n-blog"]
    columns = [column for column in NETWORKS.columns if column.id in ("used", "endpoints", "services")]
    assert [plain(column.cell(app, ctx)) for column in columns] == ["? of 253", "1+", "1+"]
    assert [plain(column.cell(blog, ctx)) for column in columns] == ["0 of 65,533", "0", ""]
    assert not compile_filter("used<5", NETWORKS).predicate(app, ctx)
    record = NETWORKS.record(app, ctx)
    assert (record["services"], record["services_complete"]) == (["web"], False)


def test_a_worker_describes_only_its_own_part() -> None:
    page = _page(Kind.NETWORK, "n-app", _worker())
    assert "└─ web virtual IP and aliases unknown" in page
    assert not [row for row in page if "standalone" in row or "free" in row]


def test_a_worker_calls_no_address_free() -> None:
    snapshot = _worker()
    app = snapshot.networks["n-app"]
    assert describe_capacity(app, snapshot) == ""
    offered = [(choice.address, choice.description) for choice in choices(app, snapshot, "") if choice.free]
    assert offered == [("10.0.1.200", "not used on this node, rarely auto-assigned")]


def test_a_worker_does_not_deny_what_it_cannot_see() -> None:
    snapshot = _worker()
    for line in ("run --network far x", "network connect far web.1.t"):
        assert [found.severity for found in check(request_of(line), snapshot)] == [DiagnosticLevel.WARNING]
    assert "Only a manager knows" in preview(request_of("network rm lonely"), snapshot).message
    assert "any other member" not in preview(request_of("network disconnect blog box"), world()).message
    assert "any member on other nodes" in preview(request_of("network disconnect app web.1.t"), snapshot).message
