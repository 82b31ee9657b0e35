"""Sockets of the demo: both ends of a connection match, as on real nodes."""

from __future__ import annotations

from collections import defaultdict

from backends.demo.scenes.demo import scene
from backends.demo.sockets import sockets
from backends.demo.world import World
from backends.model.node_reports import SocketChanges

NOW = 1_700_000_000.0


def demo(now: float = NOW) -> tuple[World, dict[str, SocketChanges]]:
    """The demo, and the sockets of all its nodes by container."""
    world = World(lambda: now)
    scene(world, live=False)
    return world, {
        key: changes for host in world.hosts.values() for key, changes in sockets(world, host.node_id, now).items()
    }


def test_both_ends_of_a_connection_have_the_same_source_port() -> None:
    _, by_container = demo()
    listening = {
        key: {local.rpartition(":")[2] for _, local in changes.listens or ()} for key, changes in by_container.items()
    }
    ends = defaultdict[str, list[bool]](list)
    for key, changes in by_container.items():
        for _, local, remote, state in changes.new:
            port = local.rpartition(":")[2]
            if state == 1:
                called = port in listening[key]
                ends[remote.rpartition(":")[2] if called else port].append(called)
    # THEN each source port appears at both client and server, or at only one for external connections
    assert len(ends) > 200
    assert max(map(len, ends.values())) == 2
    assert all(sorted(both) == [False, True] for both in ends.values() if len(both) == 2)


def test_short_connections_come_and_go() -> None:
    # GIVEN two samples taken a minute apart
    before, after = ({row for changes in demo(NOW + later)[1].values() for row in changes.new} for later in (0, 70))
    # THEN the open connections are the same, and others have closed
    assert {row for row in before if row[3] == 1} == {row for row in after if row[3] == 1}
    assert {row for row in after if row[3] == 6} - before


def test_api_listens_on_wildcard_and_loopback_addresses() -> None:
    world, by_container = demo()
    containers = [
        container
        for host in world.hosts.values()
        for container in host.containers.values()
        if "shop_api" in container["Name"]
    ]
    api = next(container["Id"] for container in containers if container["State"]["Running"])
    addresses = {local for _, local in by_container[api[:12]].listens or ()}
    assert {"00000000:1F90", "0100007F:24F8"} <= addresses
