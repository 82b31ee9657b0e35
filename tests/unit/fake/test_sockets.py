"""Sockets of the demo: both ends of a connection fit, as on real nodes."""

from __future__ import annotations

from collections import defaultdict

from backends.fake.scenes.demo import scene
from backends.fake.sockets import sockets
from backends.fake.world import World
from backends.watcher.reports import SocketChanges

NOW = 1_700_000_000.0


def demo(now: float = NOW) -> tuple[World, dict[str, SocketChanges]]:
    """The demo, and the sockets of all its nodes by container."""
    world = World(lambda: now)
    scene(world, live=False)
    return world, {key: one for host in world.hosts.values() for key, one in sockets(world, host.node_id, now).items()}


def test_both_ends_of_a_connection_have_the_same_source_port() -> None:
    _, found = demo()
    listening = {key: {local.rpartition(":")[2] for _, local in one.listens or ()} for key, one in found.items()}
    ends = defaultdict[str, list[bool]](list)
    for key, one in found.items():
        for _, local, remote, state in one.new:
            port = local.rpartition(":")[2]
            if state == 1:
                called = port in listening[key]
                ends[remote.rpartition(":")[2] if called else port].append(called)
    # THEN a source port stands at the caller and at the called one, or at one of them for the outside
    assert len(ends) > 200
    assert max(map(len, ends.values())) == 2
    assert all(sorted(both) == [False, True] for both in ends.values() if len(both) == 2)


def test_short_connections_come_and_go() -> None:
    # GIVEN two moments that are a minute apart
    before, after = ({row for one in demo(NOW + later)[1].values() for row in one.new} for later in (0, 70))
    # THEN the open connections are the same, and others have closed
    assert {row for row in before if row[3] == 1} == {row for row in after if row[3] == 1}
    assert {row for row in after if row[3] == 6} - before


def test_a_port_on_the_loopback_is_no_port_for_others() -> None:
    world, found = demo()
    boxes = [box for host in world.hosts.values() for box in host.containers.values() if "shop_api" in box["Name"]]
    api = next(box["Id"] for box in boxes if box["State"]["Running"])
    addresses = {local for _, local in found[api[:12]].listens or ()}
    assert {"00000000:1F90", "0100007F:24F8"} <= addresses
