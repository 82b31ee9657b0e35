"""Two stacks of the demo whose names have production length, and differ only in the middle."""

from __future__ import annotations

from backends.demo.make.container import task_container
from backends.demo.make.network import add_network
from backends.demo.make.service import add_service, spec
from backends.demo.make.storage import add_image
from backends.demo.make.task import add_task
from backends.demo.scenes.demo_base import DAY
from backends.demo.scenes.demo_services import pinned
from backends.demo.world import World

_AGE = 16 * DAY
_STACKS = (
    ("production", "10.0.40.0/24", "2026.08.18-4f9c2ab", ("manager-2", "manager-3")),
    ("staging", "10.0.41.0/24", "2026.08.29-b71e0d3", ("manager-3",)),
)


def add_long_names(world: World) -> None:
    for stage, subnet, tag, nodes in _STACKS:
        stack = f"customer-portal-{stage}"
        network = add_network(world, f"{stack}_backend", subnet, stack=stack, age=_AGE)
        for name in ("notification-dispatcher", "subscription-billing-api"):
            image = f"registry.example.com/platform-engineering/{name}:{tag}"
            env = [f"APP_ENV={stage}", "DATABASE_POOL_SIZE=20", "HTTP_TIMEOUT_SECONDS=30", "LOG_LEVEL=info"]
            networks = [(network, [name])]
            wanted = spec(
                f"{stack}_{name}", pinned(image), stack=stack, replicas=len(nodes), networks=networks, env=env
            )
            service = add_service(world, wanted, age=_AGE)
            for slot, node in enumerate(nodes, 1):
                task = add_task(world, service, slot, node=node, state="running", desired="running", age=_AGE)
                task_container(world, task, since=_AGE)
                add_image(world, world.hosts[node], image, mebibytes=184)
