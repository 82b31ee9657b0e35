"""``dnet-tui top`` and ``dnet-tui stats``: print the containers' CPU, memory, network and disk usage."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Sequence
from dataclasses import replace

from backends.model import Container, Key, Kind, Snapshot, Task
from backends.model.api import Interest
from backends.state.relations import relations
from backends.util.wording import listing
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.columns import write
from tui.headless.commands.monitoring import LoadCommand, StatsCommand, TopCommand
from tui.headless.find_container import needed_nodes, node_id, on_node, resolve_name
from tui.headless.lists import filter_of, ordered
from tui.headless.plain import SkippedNode
from tui.headless.settle import ConnectedCluster, RequiredData, settle, wait_for_metrics
from tui.views.details.load import HIDDEN
from tui.views.details.needed_nodes import nodes_of
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.top import TOP

_NEED = RequiredData(
    frozenset({Kind.NODE, Kind.SERVICE, Kind.CONTAINER, Kind.TASK}), frozenset({Kind.CONTAINER}), everywhere=True
)
#: Minimum seconds between two updates with ``--follow``.
_PAUSE = 1.0
JSON = {"": TOP.fields}


async def run_top(connection: ConnectedCluster, args: TopCommand) -> int:
    return await _measure(connection, args, filter_text=args.filter)


async def run_stats(connection: ConnectedCluster, args: StatsCommand) -> int:
    if not args.positionals:
        raise UsageError("stats needs the name of a service, task or container; dnet-tui top shows the busiest")
    return await _measure(connection, args, node=args.node)


async def _measure(connection: ConnectedCluster, args: LoadCommand, *, filter_text: str = "", node: str = "") -> int:
    """Prints the resource usage of all running containers or the named ones, busiest first. Returns the exit code."""
    cluster = connection.cluster
    filter = filter_of(filter_text, TOP)
    only = await needed_nodes(cluster, args.positionals, node, args.timeout)
    result = await settle(cluster, replace(_NEED, only=only), args.timeout)
    cluster.watch(Interest(kinds=_NEED.kinds, load=True, all_load=True))
    seen, missing = 0.0, result.skipped
    reported: tuple[SkippedNode, ...] | None = None
    while True:
        # Resolve again each time, because replicas get replaced.
        named = _resolve_targets(cluster.snapshot, args.positionals, node, missing) if args.positionals else None
        late = await wait_for_metrics(cluster, args.timeout, seen, named)
        ctx = RenderContext(cluster.snapshot, time.time())
        rows = [
            row
            for row in TOP.rows(ctx.snapshot, Location("top"))
            if (named is None or row.key in named) and filter.predicate(row, ctx)
        ]
        write(ordered(TOP, rows, ctx), TOP.cli_columns, args, connection.style, ctx.now)
        if not seen:
            loads = ctx.snapshot.load
            hidden = {ctx.snapshot.node_name(id) for row in rows if loads[id := row.container.node_id].network_hidden}
            if hidden:
                plain.print_message(f"Network metrics are unavailable on {listing(sorted(hidden))}: {HIDDEN}.")
        if reported != (reported := (*missing, *late)):
            plain.print_skipped(reported, args.json, cluster)
        if not args.follow:
            return 3 if reported else 0
        seen = ctx.now
        await asyncio.sleep(_PAUSE)
        if only is not None and not node and (new := (nodes_of(cluster.snapshot, args.positionals) or only) - only):
            only |= new  # a replica has moved
            missing = (*missing, *(await settle(cluster, replace(_NEED, only=new), args.timeout)).skipped)


def _resolve_targets(
    snapshot: Snapshot, names: Sequence[str], node: str, missing: Sequence[SkippedNode]
) -> Collection[Key]:
    """Returns the keys of the containers and tasks that are named on the command line.

    A service name stands for all its replicas. Task keys are included because a replica's container may not be in the
    snapshot. Raises ``NotFound`` and ``UsageError``.
    """
    keys: set[Key] = set()
    related = relations(snapshot)
    only_node = node_id(snapshot, node)
    for name in names:
        key = resolve_name(on_node(snapshot, node), name, (Kind.CONTAINER, Kind.TASK, Kind.SERVICE), missing, node)
        targets: Collection[Container | Task | None]
        if key.kind is Kind.CONTAINER:
            targets = (snapshot.containers[key.id],)
        elif key.kind is Kind.SERVICE:
            targets = (*related.containers_of(key.id), *related.tasks_of(key.id))
        else:
            task = snapshot.tasks[key.id]
            targets = (task, related.container_of(task))
        keys |= {target.key for target in targets if target is not None and only_node in ("", target.node_id)}
    return keys
