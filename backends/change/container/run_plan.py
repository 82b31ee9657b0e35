"""Describes what ``docker run`` and ``docker create`` will do, and builds the command that undoes them."""

from __future__ import annotations

from backends.change.cli.flags import OptionSet
from backends.change.container.plan import title
from backends.change.container.requests import ContainerRemove
from backends.change.container.run_requests import ContainerCreate, ContainerRun
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.steps import Compiled
from backends.model import Snapshot
from backends.state.wording import listing


def run(request: ContainerRun, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    """Describes what ``docker run`` will do."""
    options = request.options
    lines = ["It runs in the background."]
    if options.flag("tty") or options.flag("interactive"):
        lines = ["It runs in the background; press x on its row for a shell."]
    node_name = request.node or (snapshot.node_name(snapshot.node_id) if snapshot.node_id in snapshot.nodes else "")
    if node_name:
        lines.append(f"The swarm does not manage it: if {node_name} goes down, it is not rescheduled.")
    return _summary("Run", request, snapshot, compiled, lines)


def create(request: ContainerCreate, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    """Describes what ``docker create`` will do."""
    return _summary("Create container", request, snapshot, compiled, ["It does not run until you use docker start."])


def _summary(
    verb: str, request: ContainerCreate, snapshot: Snapshot, compiled: Compiled | None, lines: list[str]
) -> PlanSummary:
    pulls = compiled is not None and any(step.path.startswith("/images/create") for step in compiled.writes)
    first = [f"Pulls {request.image} first."] if pulls else []
    if path := request.options.text("cidfile"):
        lines = [*lines, f"Writes its ID to {path} on this machine."]
    ports = request.options.values("publish")
    facts = (("publishes", listing(ports)),) if ports else ()
    return PlanSummary(title(verb, request.subjects, snapshot), (*first, *lines), facts=facts)


def undo(request: ContainerCreate, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the command that undoes ``docker run`` or ``create``: ``docker rm --force --volumes NAME``.

    Without ``--name``, the container's name is not known yet. The result then has only a note for the user.
    """
    name = request.options.text("name")
    if not name:
        return Undo(note="run docker rm --force NAME, using the name that Docker assigns")
    options = OptionSet.of(ContainerRemove.flags, {"force": ("true",), "volumes": ("true",)})
    return Undo(ContainerRemove(names=(name,), options=options))
