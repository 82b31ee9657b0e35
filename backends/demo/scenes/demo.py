"""Builds the demo scenario: a simulated swarm and its last half hour of events."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from backends.demo import script
from backends.demo.bus import REPLAY
from backends.demo.engine_json import Obj
from backends.demo.scenario import Scene
from backends.demo.scenes.demo_base import add_infrastructure
from backends.demo.scenes.demo_long_names import add_long_names
from backends.demo.scenes.demo_night import add_night, emit_update
from backends.demo.scenes.demo_revisions import add_revisions
from backends.demo.scenes.demo_services import PERMISSION_DENIED, add_services, pinned
from backends.demo.scenes.demo_tasks import populate
from backends.demo.world import FakeHost, NetworkFault, World
from backends.model.wire import rfc3339

#: (seconds ago, kind, name, attribute, old value, new value) of past ``update`` events, oldest first.
_UPDATES = (
    (1813.0, "node", "manager-3", "reachability", "reachable", "unreachable"),
    (1801.0, "node", "manager-3", "reachability", "unreachable", "reachable"),
    (1260.0, "node", "manager-2", "", "", ""),
    (665.0, "service", "shop_worker", "image", pinned("shop/worker:1.9"), pinned("shop/worker:1.10")),
    (664.99, "service", "shop_worker", "updatestate", "", "updating"),
    (600.0, "service", "shop_worker", "updatestate", "updating", "completed"),
    (386.0, "node", "worker-5", "state", "ready", "unknown"),
    (364.0, "node", "worker-5", "state", "unknown", "down"),
    (43.0, "service", "shop_api", "image", pinned("shop/api:2.8.0"), pinned("shop/api:2.8.1")),
    (42.99, "service", "shop_api", "updatestate", "", "updating"),
)


def scene(world: World, *, live: bool, faults: Iterable[NetworkFault] = (), night: bool = False) -> Scene:
    """Builds the simulated swarm for ``--demo``.

    If ``live`` is true, scripted activity keeps changing the swarm. If ``night`` is true, the swarm's history includes
    incidents from the previous night, such as a node reboot, and two more stacks have long names. ``faults``
    lists the network problems to inject.
    """
    clock, started = world.now, world.now()
    # Freeze the clock while building, so that the demo's replay can rebuild this swarm with identical timestamps.
    world.now = lambda: started
    world.network_faults += faults
    add_infrastructure(world)
    add_services(world)
    populate(world)
    add_revisions(world)
    world.failing = [("shop/worker:1.10", 126, PERMISSION_DENIED)]
    _history(world)
    if night:
        add_night(world)
        add_long_names(world)
    for host in world.hosts.values():
        host.bus.buffer = deque(sorted(host.bus.buffer, key=lambda event: event["timeNano"]), REPLAY)
    world.now = clock
    result = Scene(world, "manager-1", night_ended=started if night else None)
    if live:
        script.start(result)
    return result


def _history(world: World) -> None:
    """Adds half an hour of past Docker events to the simulated engines, for ``GET /events?since=``."""
    for ago, kind, name, attribute, old, new in _UPDATES:
        emit_update(world, ago, kind, name, {attribute: (old, new)})
    world.emit_swarm("secret", "create", world.find("secret", "shop_db_v4")["ID"], {"name": "shop_db_v4"}, 669.0)
    for host in world.hosts.values():
        for container in host.containers.values():
            _container_history(world, host, container)


def _container_history(world: World, host: FakeHost, container: Obj) -> None:
    """Emits a container's recent start, exit and health events."""
    state = container["State"]
    started, ended = (world.now() - (rfc3339.parse(state[key]) or 0.0) for key in ("StartedAt", "FinishedAt"))
    if started < 1900:
        world.emit_container(host, container, "start", started)
    if ended < 1900:
        world.emit_container(host, container, "die", ended, exitCode=str(state["ExitCode"]))
    if started < 1900 and "Health" in state and state["Running"]:
        world.emit_container(host, container, "health_status: healthy", max(0.5, started - 3.0))
