"""Builds the demo scenario: a simulated swarm and its last half hour of events."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from backends.fake import script
from backends.fake.scenario import Scene
from backends.fake.scenes.demo_base import add_infrastructure
from backends.fake.scenes.demo_services import PERMISSION_DENIED, add_services, pinned
from backends.fake.scenes.demo_tasks import populate, service_named
from backends.fake.world import NetworkFault, World
from backends.wire import rfc3339


def scene(world: World, *, live: bool, faults: Iterable[NetworkFault] = ()) -> Scene:
    """Builds the simulated swarm for ``--demo``. With ``live``, simulated activity keeps changing it."""
    world.network_faults += faults
    add_infrastructure(world)
    add_services(world)
    populate(world)
    world.failing = [("shop/worker:1.10", 126, PERMISSION_DENIED)]
    _history(world)
    result = Scene(world, "manager-1")
    if live:
        script.start(result)
    return result


def _history(world: World) -> None:
    """Adds half an hour of past Docker events to the simulated engines, for ``GET /events?since=``."""

    def node(ago: float, name: str, **attributes: str) -> None:
        world.emit_past("node", "update", world.hosts[name].node_id, ago, {"name": name, **_dotted(attributes)})

    def service(ago: float, name: str, **attributes: str) -> None:
        world.emit_past(
            "service", "update", service_named(world, name)["ID"], ago, {"name": name, **_dotted(attributes)}
        )

    secret = next(s for s in world.secrets.values() if s["Spec"]["Name"] == "shop_db_v4")
    past: list[tuple[float, Any]] = [
        (1813.0, lambda a: node(a, "manager-3", reachability_old="reachable", reachability_new="unreachable")),
        (1801.0, lambda a: node(a, "manager-3", reachability_old="unreachable", reachability_new="reachable")),
        (1260.0, lambda a: node(a, "manager-2")),
        (669.0, lambda a: world.emit_past("secret", "create", secret["ID"], a, {"name": "shop_db_v4"})),
        (
            665.0,
            lambda a: service(
                a, "shop_worker", image_old=pinned("shop/worker:1.9"), image_new=pinned("shop/worker:1.10")
            ),
        ),
        (665.0, lambda a: service(a, "shop_worker", updatestate_new="updating")),
        (600.0, lambda a: service(a, "shop_worker", updatestate_old="updating", updatestate_new="completed")),
        (386.0, lambda a: node(a, "worker-5", state_old="ready", state_new="unknown")),
        (364.0, lambda a: node(a, "worker-5", state_old="unknown", state_new="down")),
        (
            43.0,
            lambda a: service(a, "shop_api", image_old=pinned("shop/api:2.8.0"), image_new=pinned("shop/api:2.8.1")),
        ),
        (43.0, lambda a: service(a, "shop_api", updatestate_old="completed", updatestate_new="updating")),
    ]
    for ago, record in past:
        record(ago)
    _container_history(world)


def _dotted(attributes: dict[str, str]) -> dict[str, str]:
    return {key.replace("_", "."): value for key, value in attributes.items()}


def _container_history(world: World) -> None:
    """Fills each simulated host's event history with its containers' recent start, exit and health events."""
    now = world.now()
    for host in world.hosts.values():
        events: list[tuple[float, str, dict[str, Any], dict[str, str]]] = []
        for container in host.containers.values():
            state = container["State"]
            started = rfc3339.parse(state["StartedAt"]) or 0.0
            ended = rfc3339.parse(state["FinishedAt"]) or 0.0
            if now - started < 1900:
                events.append((now - started, "start", container, {}))
            if ended and now - ended < 1900:
                events.append((now - ended, "die", container, {"exitCode": str(state["ExitCode"])}))
            if "Health" in state and now - started < 1900 and state["Running"]:
                events.append((now - started - 3.0, "health_status: healthy", container, {}))
        for ago, action, container, more in sorted(events, key=lambda f: -f[0]):
            world.emit_past_container(host, container, action, max(0.5, ago), more)
