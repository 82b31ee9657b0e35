"""The commands that return a service to the data that it left behind, or accept the copy that it uses now."""

from __future__ import annotations

from collections.abc import Iterable

from backends.change.service.pinning import constraint_for
from backends.model import Node, Snapshot
from backends.model.base import PINNED_LABEL
from backends.state.constraints import matching_nodes
from backends.state.data.marks import marks
from backends.state.data.problems import DataProblem
from backends.util.quoting import command_line


def return_commands(problem: DataProblem, snapshot: Snapshot) -> list[str]:
    """Empty if no constraint can do it: one applies to all replicas, and names one node."""
    service, homes = problem.service, {stray.home for stray in problem.strays}
    if service.replicas != 1 or len(homes) != 1:
        return []
    home = snapshot.nodes[homes.pop()]
    pin = constraint_for(home, snapshot)
    flags = _repeated("--constraint-rm", (text for text in service.constraints if not matching_nodes([home], [text])))
    flags += "--constraint-add", pin, "--label-add", f"{PINNED_LABEL}={pin}"
    activate = ("--availability", "active") * (home.availability != "active")
    return [_mark(problem, home, snapshot, *activate), command_line("docker service update", *flags, service.name)]


def accept_commands(problem: DataProblem, snapshot: Snapshot) -> list[str]:
    in_use = {copy.node_id for data in problem.stores for copy in data.copies if copy.in_use}
    ids = {stray.use.node_id for stray in problem.strays} or in_use
    return sorted(_mark(problem, snapshot.nodes[id], snapshot) for id in ids & snapshot.nodes.keys())


def _mark(problem: DataProblem, node: Node, snapshot: Snapshot, *flags: str) -> str:
    # The time of the last task keeps the command the same from one moment to the next.
    uses = (use for data in problem.stores for copy in data.copies for use in copy.uses)
    at = max((use.start for use in (*uses, *(stray.use for stray in problem.strays))), default=1.0)
    labels = marks((data.name for data in problem.stores), snapshot, at + 1)
    name = constraint_for(node, snapshot).partition("==")[2]
    return command_line("docker node update", *flags, *_repeated("--label-add", map("=".join, labels.items())), name)


def _repeated(flag: str, values: Iterable[str]) -> list[str]:
    return [word for value in values for word in (flag, value)]
