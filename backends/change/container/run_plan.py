"""Plans and undo for ``docker run`` and ``docker create``."""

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
    """``docker run``."""
    options = request.options
    lines = ["It runs in the background."]
    if options.flag("tty") or options.flag("interactive"):
        lines = ["It runs in the background: x on its row opens a shell in it."]
    where = request.node or (snapshot.node_name(snapshot.node_id) if snapshot.node_id in snapshot.nodes else "")
    if where:
        lines.append(f"The swarm does not look after it: if {where} goes down, it is not started elsewhere.")
    return _summary("Run", request, snapshot, compiled, lines)


def create(request: ContainerCreate, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    """``docker create``."""
    return _summary("Create container", request, snapshot, compiled, ["It does not run before docker start."])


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
    """Removes the container and its anonymous volumes."""
    name = request.options.text("name")
    if not name:
        return Undo(note="docker rm --force with the name that it gets")
    options = OptionSet.of(ContainerRemove.flags, {"force": ("true",), "volumes": ("true",)})
    return Undo(ContainerRemove(names=(name,), options=options))
