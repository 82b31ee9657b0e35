"""``dnet-tui exec --nodes``: runs a command on the swarm's hosts; identical output is shown once."""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Sequence
from dataclasses import replace

from backends.model import Kind, Node, Snapshot
from backends.nodes.cluster_api import Nodes
from backends.operations.exec_results import AT_ONCE, ExecResult
from backends.util.errors import BackendError
from tui.config.options import UsageError
from tui.headless.commands.containers import ExecCommand
from tui.headless.execute import exec_all
from tui.headless.execute.exec import warn_of_unread_input
from tui.headless.find_container import node_id
from tui.headless.plain import SkippedNode
from tui.headless.settle import ConnectedCluster, RequiredData, settle

_NEED = RequiredData(frozenset({Kind.NODE}), frozenset({Kind.NODE}))
#: Command timeout in seconds; effectively unlimited, as with ssh.
_TIMEOUT = 7 * 86400.0


def line_of(argv: Sequence[str]) -> str:
    """Builds a shell command line. A single argument is used as is; multiple arguments are quoted and joined."""
    return argv[0] if len(argv) == 1 else shlex.join(argv)


async def run(connection: ConnectedCluster, args: ExecCommand) -> int:
    """Runs a shell command on all nodes, or only on ``args.node``, and prints the results.

    Returns the exit code. Raises ``UsageError`` and ``BackendError``.
    """
    cluster = connection.cluster
    machines = cluster.nodes
    if machines is None:
        raise UsageError("--nodes needs SSH to the nodes, so it does not work in the demo or with SSH turned off")
    snapshot = (await settle(cluster, _NEED, args.timeout)).snapshot
    nodes = _chosen(snapshot, args.node)
    gate = asyncio.Semaphore(AT_ONCE)
    line = line_of(args.positionals)
    tasks = [asyncio.create_task(_run_on_node(machines, node, line, gate)) for node in nodes]
    fallbacks: list[ExecResult | SkippedNode] = [
        exec_all.interrupted(ExecResult(node.name, "", "", node.id)) for node in nodes
    ]
    outcomes, stopped = await exec_all.gather_results(tasks, fallbacks)
    results = [outcome for outcome in outcomes if isinstance(outcome, ExecResult)]
    missing = [outcome for outcome in outcomes if isinstance(outcome, SkippedNode)]
    warn_of_unread_input(args)
    return exec_all.report(results, missing, args, connection, stopped=stopped)


def _chosen(snapshot: Snapshot, name: str) -> list[Node]:
    only = node_id(snapshot, name)
    nodes = sorted(snapshot.nodes.values(), key=lambda node: (node.name, node.id))
    return [node for node in nodes if node.id == only] if only else nodes


async def _run_on_node(machines: Nodes, node: Node, line: str, gate: asyncio.Semaphore) -> ExecResult | SkippedNode:
    async with gate:
        try:
            completed = await machines.run(node.id, line, limit=_TIMEOUT)
        except BackendError as error:
            return SkippedNode(node.name, node.id, str(error).removeprefix(f"{node.name}: "), error.hint)
    blank = ExecResult(
        node.name, "", "", node.id, stdout=completed.stdout, stderr=completed.stderr, skipped=completed.skipped
    )
    if completed.status < 0:
        return replace(blank, problem="killed by a signal", effective_code=1)
    return replace(blank, code=completed.status, effective_code=completed.status)
