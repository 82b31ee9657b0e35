"""Routes and interfaces of all nodes: parsed from kernel files and cached for a minute, with skipped nodes reported."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from backends.change.network import subnets
from backends.model import Link, LinkState
from backends.model.access.status import NodeAccessStatus
from backends.model.ip_routes import HostInterface, KnownRoutes, SubnetRoute
from backends.nodes.cluster_api import Cluster
from backends.nodes.ip_routes import RouteCache, read_local
from backends.nodes.ip_routes_text import RouteLine, RouteTable, parse_routes, sections
from backends.util.errors import Unreachable
from tests.tui.stage import FakeCluster
from tests.unit.backends.change.world import by_id, network, node, world

ROUTE = """\
Iface	Destination	Gateway 	Flags	RefCnt	Use	Metric	Mask		MTU	Window	IRTT
eth0	00000000	0100140A	0003	0	0	0	00000000	0	0	0
eth0	0000140A	00000000	0001	0	0	0	0000FFFF	0	0	0
docker0	000011AC	00000000	0001	0	0	0	0000FFFF	0	0	0
vpn0	0028A8C0	0900140A	0003	0	0	0	00FCFFFF	0	0	0
eth0	00FEA9FE	00000000	0201	0	0	0	00FFFFFF	0	0	0
lo	0000007F	00000000	0001	0	0	0	000000FF	0	0	0
broken	row
"""
ROUTE6 = """\
fd000000000000000000000000000000 40 00000000000000000000000000000000 00 00000000000000000000000000000000 00000100 00000001 00000000 00000001     eth0
fe800000000000000000000000000000 40 00000000000000000000000000000000 00 00000000000000000000000000000000 00000100 00000002 00000000 00000001     eth0
00000000000000000000000000000000 00 00000000000000000000000000000000 00 fd000000000000000000000000000001 00000400 00000003 00000000 00000003     eth0
fd000000000000000000000000000002 80 00000000000000000000000000000000 00 00000000000000000000000000000000 00000000 00000003 00000000 80200001     eth0
"""  # noqa: E501
TRIE = """\
Main:
  +-- 0.0.0.0/0 3 0 5
     |-- 0.0.0.0
        /0 universe UNICAST
     |-- 10.20.0.11
        /32 host LOCAL
     |-- 127.0.0.1
        /32 host LOCAL
Local:
     |-- 10.20.0.11
        /32 host LOCAL
     |-- 172.17.0.1
        /32 host LOCAL
"""
INET6 = "fd000000000000000000000000000002 04 40 00 82     eth0\nfe8000000000000000fc00fffe000001 04 40 20 80     eth0\n"
NET = "/sys/class/net/eth0/mtu:1450\n/sys/class/net/eth0/operstate:up\n/sys/class/net/vpn0/operstate:down\n"
FILES = {"route": ROUTE, "ipv6_route": ROUTE6, "fib_trie": TRIE, "if_inet6": INET6, "net": NET}
LIST = "".join(f"== {name}\n{text}" for name, text in FILES.items())


def test_routes_and_interfaces_are_parsed_from_kernel_files() -> None:
    # WHEN the output of the route command is parsed
    table = parse_routes(sections(LIST))
    # THEN default, loopback, link-local and rejected routes are omitted, and the default interface is known
    assert table.routes == (
        RouteLine("10.20.0.0/16", "eth0"),
        RouteLine("172.17.0.0/16", "docker0"),
        RouteLine("192.168.40.0/22", "vpn0", direct=False),
        RouteLine("fd00::/64", "eth0"),
    )
    assert table.default_interface == "eth0"
    # THEN interface addresses have the prefix length of their route
    assert table.interfaces == (
        HostInterface("eth0", ("10.20.0.11/16", "fd00::2/64"), 1450),
        HostInterface("vpn0", (), 0, up=False),
        HostInterface("docker0", ("172.17.0.1/16",), 0),
    )


def test_big_endian_routes_are_parsed() -> None:
    # GIVEN the same route as s390x writes it
    row = "Iface\tDestination\tGateway\tFlags\tR\tU\tM\tMask\neth0\t0A140000\t00000000\t0001\t0\t0\t0\tFFFF0000\n"
    # WHEN it is read THEN it is the same route
    assert parse_routes({"route": row}).routes == (RouteLine("10.20.0.0/16", "eth0"),)


@pytest.mark.parametrize(
    "text", ["", "== route\n", "nonsense", "== route\nx\ty\n== ipv6_route\nzz 40 0 0 0 0 0 0 g eth0"]
)
def test_malformed_output_gives_no_routes(text: str) -> None:
    assert parse_routes(sections(text)).routes == ()


def test_local_routes_are_read_from_proc_and_sys(tmp_path: Path) -> None:
    # GIVEN a root with the files of a kernel
    (tmp_path / "proc/net").mkdir(parents=True)
    (tmp_path / "sys/class/net/eth0").mkdir(parents=True)
    for name in ("route", "ipv6_route", "fib_trie", "if_inet6"):
        (tmp_path / "proc/net" / name).write_text(FILES[name])
    (tmp_path / "sys/class/net/eth0/mtu").write_text("9000\n")
    # WHEN it is read THEN the routes match those from the remote command
    table = read_local(tmp_path)
    assert table.routes == parse_routes(FILES).routes
    assert next(i for i in table.interfaces if i.name == "eth0").mtu == 9000
    # WHEN nothing can be read THEN there is nothing
    assert read_local(tmp_path / "nowhere") == RouteTable()


class FakeNodes:
    """A fake ``Nodes``: for each node ID it returns output, raises an error or hangs."""

    remote = False

    def __init__(self, responses: dict[str, str | Exception | None]) -> None:
        self.responses, self.queried = responses, list[str]()

    def access_status(self, node_id: str) -> None:
        return None

    async def run(self, node_id: str, command: str, *, limit: float = 30.0) -> Any:
        from backends.model.api import Completed

        self.queried.append(node_id)
        response = self.responses[node_id]
        if isinstance(response, Exception):
            raise response
        if response is None:
            await asyncio.Event().wait()
        return Completed(0, str(response).encode(), b"")


class ManualClock:
    """A manual clock."""

    now = 1000.0

    def __call__(self) -> float:
        return self.now


def _route_cache(
    responses: dict[str, str | Exception | None], **more: Any
) -> tuple[RouteCache, FakeNodes, ManualClock]:
    nodes = by_id(node("mgr", manager=True), node("w1"), node("w2"), node("w3"), node("w4", state="down"), node("w5"))
    denied = Link(endpoint="ssh://w5", state=LinkState.DENIED, problem="Its host key has changed.")
    cluster = FakeCluster(replace(world(nodes=nodes), links={"w5": more.pop("link", denied)}))
    cluster.engine = cast(Any, type("Local", (), {"endpoint": more.pop("endpoint", "unix:///var/run/docker.sock")})())
    machines, clock = FakeNodes(responses), ManualClock()
    cluster.nodes = cast(Any, machines)
    cache = RouteCache(
        cast(Cluster, cluster),
        clock=clock,
        local=lambda: RouteTable((RouteLine("10.20.0.0/16", "eth0"),), (HostInterface("eth0"),), "eth0"),
        host=lambda: more.pop("host", "mgr"),
        limit=0.05,
    )
    return cache, machines, clock


async def test_a_login_that_waits_for_the_user_is_not_waited_for() -> None:
    link = Link(endpoint="ssh://w5", state=LinkState.CONNECTING)
    cache, machines, _ = _route_cache({"w1": LIST, "w2": LIST, "w3": LIST, "w5": None}, link=link)
    machines.access_status = {"w5": NodeAccessStatus(obstacle=SimpleNamespace(reason="no SSH key"), relay=None)}.get
    assert dict((await cache.fetch()).missing)["w5"] == "not checked: no SSH key"
    assert "w5" not in machines.queried


async def test_routes_are_cached_and_skipped_nodes_are_reported() -> None:
    # GIVEN nodes that respond, refuse, time out, are down, or are known to be unreachable
    cache, machines, clock = _route_cache({"w1": LIST, "w2": Unreachable("w2: sshd is not there."), "w3": None})
    # WHEN routes are fetched twice concurrently
    assert cache.cached == KnownRoutes()
    seen, same = await asyncio.gather(cache.fetch(), cache.fetch())
    # THEN each node was queried once, and those without a result are listed
    assert same is seen
    assert sorted(machines.queried) == ["w1", "w2", "w3"]
    assert [m.node for m in seen.machines] == ["mgr", "w1"]
    assert dict(seen.missing) == {
        "w2": "not checked: sshd is not there",
        "w3": "no response yet",
        "w4": "down, skipped",
        "w5": "not checked: its host key has changed",
    }
    assert SubnetRoute("192.168.40.0/22", "w1", "vpn0", "w1", direct=False) in seen.routes
    # WHEN they are fetched again within a minute THEN no node is queried
    clock.now += 59
    assert await cache.fetch() is seen
    assert len(machines.queried) == 3
    # WHEN a minute has passed THEN the nodes are queried again
    clock.now += 2
    assert await cache.fetch() is not seen
    assert len(machines.queried) == 6


@pytest.mark.parametrize(
    ("more", "why"),
    [
        ({"endpoint": "tcp://mgr:2376"}, "not checked: reached through the Docker TCP API, not over SSH"),
        ({"host": "laptop"}, "not checked: its socket is on laptop, but the engine runs elsewhere"),
    ],
)
async def test_local_routes_are_not_used_for_a_remote_engine(more: dict[str, str], why: str) -> None:
    # GIVEN an engine that is not on this machine
    cache, _, _ = _route_cache({"w1": LIST, "w2": LIST, "w3": LIST}, **more)
    seen = await cache.fetch()
    assert dict(seen.missing)["mgr"] == why
    assert seen.machine("mgr") is None


def test_shared_routes_are_merged_and_docker_bridges_omitted() -> None:
    # GIVEN a route that all nodes have, and those of the engine's own bridges
    routes = [SubnetRoute("10.20.0.0/16", n, "eth0", n) for n in ("mgr", "w1", "w2")]
    routes += [SubnetRoute("172.18.0.0/16", "mgr", "br-1", "mgr"), SubnetRoute("172.18.0.0/16", "w1", "eth1", "w1")]
    # WHEN they are put together with the networks
    result = [t for t in subnets.used_subnets(world(), routes) if t.network is None]
    # THEN the bridge of this node is there once, as a network
    assert [t.used_by for t in result] == ["the route via eth0 on 3 nodes", "the route via eth1 on w1"]
    assert result[0].interface == "eth0"


def test_overlay_overlapping_the_node_network_is_refused() -> None:
    from backends.change.line import parse_line
    from backends.change.plan import check
    from backends.change.request import Request

    # GIVEN nodes on 10.20.0.0/16
    snapshot = world(nodes=by_id(node("mgr", manager=True, address="10.20.0.1"), node("w1", address="10.20.0.2")))
    routes = [SubnetRoute("10.20.0.0/16", "w1", "eth0", "w1"), SubnetRoute("192.168.1.0/24", "w1", "eth1", "w1")]

    def findings(line: str) -> list[str]:
        request = parse_line(f"docker network create {line}")
        assert isinstance(request, Request), request
        return [f"{f.severity.name} {f.message} {f.suggestion}" for f in check(request, snapshot, routes=routes)]

    # WHEN an overlay overlaps it THEN it is refused, with free subnets suggested
    over = findings("-d overlay --subnet 10.20.3.0/24 n")
    assert len(over) == 1
    assert over[0].startswith("ERROR 10.20.3.0/24 overlaps 10.20.0.0/16 of the route via eth0 on w1: nodes would lose")
    assert "10.20." not in over[0].partition("each other.")[2]
    # WHEN a local bridge overlaps it THEN the other node's route is only a warning
    assert findings("--subnet 10.20.3.0/24 n")[0].startswith("WARNING")
    # WHEN a macvlan uses its parent's subnet THEN there is no finding
    assert findings("-d macvlan -o parent=eth1 --subnet 192.168.1.0/24 n") == []
    assert findings("-d macvlan -o parent=eth0 --subnet 192.168.1.0/24 n")[0].startswith("WARNING")


def test_network_without_a_subnet_uses_no_addresses() -> None:
    assert all(
        t.network is None or t.network.id != "n-x" for t in subnets.used_subnets(world(networks=by_id(network("n-x"))))
    )
