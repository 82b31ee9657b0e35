"""Finds a node's standalone containers, and starts those that Docker could not start while the node was drained.

A container cannot join an overlay network unless its node is active, and Docker tries only once.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable
from dataclasses import dataclass

from backends.change.predict.inspector import Inspector
from backends.change.predict.surroundings import runs_standalone
from backends.change.steps import Lookup, filters, inspect, query, segment
from backends.model import Container, Kind
from backends.model.api import Engine
from backends.model.container import TASK_LABEL
from backends.model.spec import nested
from backends.util.errors import ApiError, BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing

#: Seconds. The engine waits up to 30 for the manager to attach a container.
_START_TIMEOUT = 45.0
_MAX_INSPECTED = 30


@dataclass(frozen=True, slots=True, kw_only=True)
class Standalone:
    name: str
    has_policy: bool
    state: str
    error: str
    """Why its last start failed, if it did."""

    @property
    def failed_to_start(self) -> bool:
        """False if someone has stopped it, or it has finished."""
        return self.has_policy and self.state in ("created", "exited") and bool(self.error)


async def running(engine: Engine) -> list[Standalone]:
    """Raises ``BackendError``."""
    containers = [each for each in await engine.list(Kind.CONTAINER) if isinstance(each, Container)]
    return await named(engine, sorted(container.name for container in containers if runs_standalone(container)))


async def stopped_warnings(node_id: str, inspector: Inspector) -> list[str]:
    """Names those that failed to start on a node. One that cannot be read has none."""
    with contextlib.suppress(BackendError):
        rows = await inspector.objects(
            f"/containers/json{query(filters=filters(status=['created', 'exited']), all='1')}", node_id
        )
        stopped = [row["Names"][0].removeprefix("/") for row in rows if TASK_LABEL not in (row.get("Labels") or ())]
        containers = await named(await inspector.connect(node_id), stopped[:_MAX_INSPECTED])
        if names := [container.name for container in containers if container.failed_to_start]:
            node, command = inspector.snapshot.node_name(node_id), command_line("docker start", *names)
            return [
                f"Docker could not start {listing(names)}, and does not try again. Afterwards, run on {node}: {command}"
            ]
    return []


async def named(engine: Lookup, names: Iterable[str]) -> list[Standalone]:
    """Leaves out the removed containers. One that was recreated keeps its name. Raises ``BackendError``."""
    containers = []
    for name in names:
        if details := await inspect(engine, "containers", name):
            policy = nested(details, "HostConfig", "RestartPolicy", "Name")
            container = Standalone(
                name=name,
                has_policy=policy not in (None, "", "no"),
                state=str(nested(details, "State", "Status")),
                error=str(nested(details, "State", "Error") or ""),
            )
            containers.append(container)
    return containers


async def start_failed(engine: Engine, names: Iterable[str]) -> list[Standalone]:
    """Tries once to start those that failed to start, and returns them all afterwards. Raises ``BackendError``."""

    async def start(container: Standalone) -> None:
        with contextlib.suppress(ApiError):  # its state says why
            await engine.call("POST", f"/containers/{segment(container.name)}/start", timeout=_START_TIMEOUT)

    containers = await named(engine, names)
    await asyncio.gather(*(start(each) for each in containers if each.failed_to_start))
    return await named(engine, (each.name for each in containers))
