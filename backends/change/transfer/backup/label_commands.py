"""Runs the commands that labels name, with which programs save their memory or write a dump before a backup."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from backends.change.run.procedure import ProcedureRun
from backends.change.run.reaching import reach
from backends.change.steps import inspect
from backends.change.transfer.container_commands import run_in
from backends.change.transfer.users import DataUsers, Place, active_containers, owner_name
from backends.model import Container, Service, Snapshot
from backends.model.api import Engine
from backends.nodes.cluster_api import Cluster
from backends.state.secrets import service_secrets
from backends.util.errors import BackendError
from backends.util.redaction import redacted_text, secrets_of
from backends.util.together import together
from backends.util.wording import duration, listing, shortened

LABEL = "dnet-tui.backup.before"
#: Characters of a command's output that an error shows.
_SHOWN = 300


@dataclass(frozen=True, slots=True, order=True)
class PlannedLabelCommand:
    owner: str
    """The name of the service or standalone container."""
    text: str
    """Without secrets."""


@dataclass(frozen=True, slots=True)
class LabelCommand:
    """The command of one running container."""

    node: str
    container: Container
    text: str
    planned: PlannedLabelCommand


async def find_commands(places: Sequence[Place], cluster: Cluster, snapshot: Snapshot) -> list[LabelCommand]:
    """Looks at all containers that use the data. A service's label outranks that of its container or image."""
    commands = []
    for node_id, engine in (await reach(cluster, (place.node for place in places))).items():
        for container in await active_containers(engine, node_id, DataUsers(places=tuple(places))):
            service = snapshot.services.get(container.service_id)
            labels = {**container.labels, **(service.labels if service else {})}
            if text := labels.get(LABEL, "").strip():
                masked = await _masked(text, engine, container, snapshot)
                commands.append(
                    LabelCommand(node_id, container, text, PlannedLabelCommand(owner_name(container), masked))
                )
    return commands


def as_planned(commands: Iterable[LabelCommand]) -> tuple[PlannedLabelCommand, ...]:
    return tuple(sorted({command.planned for command in commands}))


def skipped_warnings(services: Iterable[Service], planned: Sequence[PlannedLabelCommand]) -> Iterator[str]:
    owners = {command.owner for command in planned}
    if names := sorted(each.name for each in services if each.labels.get(LABEL) and each.name not in owners):
        yield f"The command in {LABEL} is not run for {listing(names)}: no running container of it mounts the data."


async def run_commands(run: ProcedureRun, places: Sequence[Place], planned: Sequence[PlannedLabelCommand]) -> None:
    """Runs them all at once. Raises ``BackendError`` if one fails, or if they are no longer those of the plan."""
    if not planned:
        return
    commands = await find_commands(places, run.cluster, run.cluster.snapshot)
    if differing := {*planned} ^ {*as_planned(commands)}:
        names = listing(sorted({command.owner for command in differing}))
        raise BackendError(f"{names} has stopped, or its label {LABEL} has changed, since this was planned.")
    run.progress(f"running the command of {listing(sorted({command.owner for command in planned}))}")
    await together(_run_command(run, command) for command in commands)


async def _run_command(run: ProcedureRun, command: LabelCommand) -> None:
    engine = await run.cluster.engine_at(command.node)
    subject = f"The command of {command.planned.owner} ({LABEL})"
    try:
        async with asyncio.timeout(run.time_limit):
            code, output = await run_in(engine, command.container.id, command.text)
    except TimeoutError:
        message = f"{subject} has not ended after {duration(run.time_limit or 0)}, and may still be running."
        raise BackendError(message, hint="Allow more time with --wait-timeout.") from None
    except BackendError as error:
        cause = await _masked(str(error), engine, command.container, run.cluster.snapshot)
        raise BackendError(f"{subject} could not be run: {cause}") from error
    if code:
        masked = await _masked(output, engine, command.container, run.cluster.snapshot)
        last_lines = shortened(" ".join(" ".join(masked.strip().splitlines()[-3:]).split()), _SHOWN)
        raise BackendError(f"{subject} exited with {code}{': ' if last_lines else ''}{last_lines}")


async def _masked(text: str, engine: Engine, container: Container, snapshot: Snapshot) -> str:
    details = await inspect(engine, "containers", container.id)
    known = secrets_of(details or container) | service_secrets(container, snapshot)
    if service := snapshot.services.get(container.service_id):
        known |= secrets_of(service)
    return redacted_text(known.text(text))
