"""The matrix of services and networks: layout, cursor and reachability."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from backends.model import Key, Kind, Network, Service, ServiceNetwork, Snapshot
from tests.unit.tui.views.tables.tables_world import bare, hostile, render_context, world
from tui.text.fit import line_width
from tui.text.span import joined, plain
from tui.views.topology import TopologyModel


def model(snapshot: Snapshot | None = None, service: str = "svc-webapp1") -> TopologyModel:
    topology = TopologyModel()
    topology.update(render_context(snapshot))
    topology.move_to(Key(Kind.SERVICE, service))
    return topology


def many() -> Snapshot:
    networks = {
        f"n{i:02}": Network(id=f"n{i:02}", name=f"net{i:02}", driver="overlay", scope="swarm") for i in range(30)
    }
    services = {
        f"s{i:02}": Service(id=f"s{i:02}", name=f"svc{i:02}", networks=(ServiceNetwork(target=f"n{i:02}"),))
        for i in range(30)
    }
    return Snapshot(networks=networks, services=services)


@pytest.mark.parametrize("size", [(40, 6), (52, 12), (80, 9), (118, 20), (160, 40), (200, 60)])
@pytest.mark.parametrize("snapshot", [world(), bare(), hostile(), Snapshot(), many()])
def test_topology_fits_every_size(snapshot: Snapshot, size: tuple[int, int]) -> None:
    topology = model(snapshot)
    for step in ("", "end", "right", "right", "home", "left"):
        topology.move(step)
        lines = topology.lines(*size)
        assert len(lines) <= max(size[1], 3)
        assert all(line_width(row) <= size[0] for row in lines)
        detail = topology.detail(size[0])
        if detail is not None:
            assert all(line_width(row) <= size[0] for row in (*detail.lines, *detail.compact))
            assert len(detail.compact) <= 6


def test_service_row_shows_vip_on_each_network() -> None:
    # GIVEN webapp1 on myoverlaynetwork and ingress
    rows = [plain(row) for row in model().lines(118, 20)]
    # THEN its row has two dots, each with the last octet of a virtual IP
    row = next(r for r in rows if "webapp1" in r)
    assert row.split() == ["▌", "webapp1", "●", ".2", "●", ".2", "·", "·", "·"]
    # AND the head names the networks and what is special about them
    assert rows[0].split()[:3] == ["SERVICE", "ingress", "myoverlaynetwork"]
    assert "mesh" in rows[1]
    # AND the legend explains the dots
    assert ".5 = VIP x.x.x.5" in rows[1]


@pytest.mark.parametrize("name", ["web", "shop_worker", "shop_frontend_of_the_winter_campaign"])
def test_legend_does_not_run_into_network_columns(name: str) -> None:
    # GIVEN services with short or long names, on the routing mesh and a network of their own
    nets = (
        Network(id="i", name="ingress", driver="overlay", scope="swarm", ingress=True),
        Network(id="n", name="labnet", driver="overlay", scope="swarm", attachable=True),
    )
    service = Service(id="s", name=name, networks=tuple(ServiceNetwork(target=n.id) for n in nets))
    topology = model(Snapshot(networks={n.id: n for n in nets}, services={"s": service}))
    # WHEN it is drawn in 80 columns THEN at least two spaces separate the legend from the networks
    head, kinds, row = (re.split(r"\s{2,}", plain(line).strip()) for line in topology.lines(80, 9))
    assert head == ["SERVICE", "ingress", "labnet"]
    assert (kinds[0].startswith("● .5 "), "…" in kinds[0], kinds[1:]) == (True, False, ["mesh", "attachable"])
    assert len(row) == 3


def test_dns_round_robin_has_no_address() -> None:
    row = next(plain(r) for r in model().lines(160, 20) if "node-exporter" in plain(r))
    assert "● dnsrr" in row


def test_detail_lists_reachable_services() -> None:
    detail = model().detail(58)
    assert detail is not None
    text = joined(detail.lines)
    assert detail.title == "webapp1 can reach"
    assert "✓ mysql" in text
    assert "over myoverlaynetwork" in text
    assert "✓ external" in text
    assert "8001/tcp on every node" in text
    assert "no network in common" in text
    assert "ingress carries published ports only" in text


def test_internal_networks_have_no_external_access() -> None:
    detail = model(service="svc-shop_worker").detail(58)
    assert detail is not None
    assert "all its networks are internal" in joined(detail.lines)


def test_the_cursor_stays_on_its_service() -> None:
    topology = model()
    # WHEN another service comes before it
    state = world()
    services = {**state.services, "new": Service(id="new", name="aaa")}
    topology.update(render_context(world(services=services)))
    # THEN the cursor is still on webapp1
    assert topology.target == Key(Kind.SERVICE, "svc-webapp1")


@pytest.mark.parametrize(("step", "then"), [("down", "s11"), ("up", "s09")])
def test_removed_service_leaves_no_target_until_cursor_moves(step: str, then: str) -> None:
    # GIVEN the cursor on a service that is removed
    known = many()
    topology = model(known, "s10")
    topology.update(
        render_context(replace(known, services={id: one for id, one in known.services.items() if id != "s10"}))
    )
    # THEN there is no target, and the removal is shown
    assert topology.target is None
    assert "gone: svc10" in joined(topology.lines(118, 40))
    # WHEN it is moved THEN it goes to the one that was next
    topology.move(step)
    assert topology.target == Key(Kind.SERVICE, then)


def test_scrolling_keeps_the_cursor_visible() -> None:
    topology = model(many(), "s29")
    for _ in range(29):
        topology.move("right")
    rows = [plain(row) for row in topology.lines(80, 9)]
    assert rows[-1].startswith("▌ svc29")
    assert "net29" in rows[0]
    assert rows[0].lstrip().startswith("◂")
    topology.move("home")
    for _ in range(40):
        topology.move("left")
    rows = [plain(row) for row in topology.lines(80, 9)]
    assert rows[2].startswith("▌ svc00")
    assert rows[0].rstrip().endswith("▸")


def test_a_filter_keeps_services_and_their_networks() -> None:
    topology = model()
    topology.filter_by("shop")
    assert [s.name for s in topology.services] == ["shop_api", "shop_worker"]
    assert [n.name for n in topology.networks] == ["shop_backend"]
    topology.filter_by("!shop")
    assert "shop_api" not in [s.name for s in topology.services]
    topology.filter_by("nothing like it")
    assert "Nothing matches" in joined(topology.lines(80, 10))


def test_empty_swarm_shows_placeholder() -> None:
    assert "No services in this swarm yet." in joined(model(Snapshot()).lines(80, 10))
