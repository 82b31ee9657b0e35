"""Which object an address or a misspelled name stands for."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.diagnosis.trace.ends import TraceEndpoint
from backends.diagnosis.trace.owners import named, node_with, owner_of
from backends.diagnosis.trace.unresolved import nearest_name
from backends.model import Attachment, Container, Network, Service, ServiceNetwork, Snapshot
from backends.model.ip_routes import HostInterface, KnownRoutes, NodeRoutes
from backends.nodes.ip_routes_text import parse_routes


def on_bridge(node: str) -> Container:
    attached = Attachment(network="bridge", network_id=f"bridge-{node}", ipv4="172.17.0.2", ipv6="fd00::2")
    return Container(id=f"on-{node}", name=f"on-{node}", node_id=node, state="running", networks=(attached,))


def with_containers(*nodes: str) -> Snapshot:
    return replace(Snapshot(), containers={one.id: one for one in map(on_bridge, nodes)})


def shop() -> Snapshot:
    networks = [Network(id=name, name=name, driver="overlay", scope="swarm") for name in ("shop_back", "ops")]
    services = [
        Service(id="1", name="shop_db", networks=(ServiceNetwork(target="shop_back", aliases=("db",)),)),
        Service(id="2", name="shop_cache", networks=(ServiceNetwork(target="shop_back"),)),
        Service(id="3", name="vault", networks=(ServiceNetwork(target="ops"),)),
    ]
    return replace(Snapshot(), networks={one.id: one for one in networks}, services={one.id: one for one in services})


@pytest.mark.parametrize("address", ["172.17.0.2", "fd00:0::2"])
def test_bridge_address_means_the_container_on_the_clients_node(address: str) -> None:
    def owner(snapshot: Snapshot, node: str) -> str:
        found = owner_of(snapshot, address, TraceEndpoint("client", node, "id"))
        return found.key.id if found else ""

    assert [owner(with_containers("a", "b"), node) for node in "abc"] == ["on-a", "on-b", ""]
    assert owner(with_containers("a"), "c") == "on-a"


def test_address_of_a_docker_bridge_is_never_that_of_another_node() -> None:
    interfaces = (HostInterface("docker0", ("172.17.0.1/16",)), HostInterface("eth1", ("192.0.2.7/24",)))
    routes, client = KnownRoutes((NodeRoutes("b", "b", interfaces=interfaces),)), TraceEndpoint("client", "a", "id")
    assert node_with(routes, "192.0.2.7", client) == "b"
    assert node_with(routes, "172.17.0.1", client) == ""
    assert node_with(routes, "172.17.0.1", replace(client, node_id="b")) == "b"


def test_floating_address_belongs_to_its_node() -> None:
    trie = "Local:\n  |-- 203.0.113.9\n     /32 host LOCAL\n  |-- 127.0.0.1\n     /32 host LOCAL\n"
    table = parse_routes({"fib_trie": trie, "if_inet6": f"fd00{'0' * 27}9 01 80 00 80 lo\n"})
    assert table.addresses == ("203.0.113.9", "fd00::9")
    routes = KnownRoutes((NodeRoutes("b", "b", addresses=table.addresses),))
    assert node_with(routes, "fd00:0::9", TraceEndpoint("client", "a", "id")) == "b"


@pytest.mark.parametrize("name", ["db", "DB.", "shop_db", "tasks.db", "db.shop_back", "tasks.shop_db.shop_back"])
def test_every_spelling_of_a_name_is_known(name: str) -> None:
    assert {one.owner for one in named(shop(), name)} == {"shop_db"}


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("bd", "db"),
        ("shop-db", "shop_db"),
        ("cache", "shop_cache"),
        ("db.back", "db"),
        ("valt", "vault"),
        ("db.example.com", None),
        ("kafka", None),
    ],
)
def test_near_name_is_suggested(typed: str, meant: str | None) -> None:
    near = nearest_name(shop(), TraceEndpoint("web.1", "a", "id", {"shop_back": "10.0.1.2"}), typed)
    assert (near.name if near else None) == meant
