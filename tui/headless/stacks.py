"""``dnet-tui stacks``. Scripts pass its rows to ``docker stack``, so they get Compose projects only if they ask."""

from __future__ import annotations

import re
import sys
from dataclasses import replace
from typing import TYPE_CHECKING

from msgspec import structs

from backends.model import Snapshot
from backends.nodes.cluster_api import Cluster
from backends.state.projects import is_standalone, projects
from backends.util.wording import listing
from tui.headless import plain
from tui.headless.commands.lists import StacksCommand
from tui.headless.lists import (
    LoadedList,
    filter_of,
    load_list,
    ordered,
    print_list,
    read_containers,
    read_containers_at_hand,
)
from tui.headless.settle import ConnectedCluster
from tui.views.tables.stacks import STACKS

if TYPE_CHECKING:
    from backends.change.stack.drift import StackDrift

_KIND_FILTER = re.compile(r"(?:^|\s)!?kind!?=", re.IGNORECASE)
_ONLY_STACKS = structs.replace(STACKS, rows=lambda snapshot, _: snapshot.stacks.values())
_WITH_PROJECTS = structs.replace(STACKS, cli_columns=STACKS.cli_columns.replace("name", "name kind node", 1))


async def run(connection: ConnectedCluster, args: StacksCommand) -> int:
    cluster = connection.cluster
    if args.projects or _KIND_FILTER.search(args.filter):
        filter_of(args.filter, STACKS)  # report its errors before sending any request
        read = await read_containers(cluster, args, args.timeout, everywhere=True)
        loaded = await _load(cluster, args, needs_manager=not is_standalone(read.snapshot))
        return print_list(connection, args, replace(loaded, table=_WITH_PROJECTS, skipped=read.skipped))
    loaded = replace(await _load(cluster, args), table=_ONLY_STACKS)
    if args.json or args.filter:
        return print_list(connection, args, loaded)
    return await _print_unasked(connection, args, loaded)


async def _print_unasked(connection: ConnectedCluster, args: StacksCommand, loaded: LoadedList) -> int:
    """Adds the projects that are at hand. They change neither the exit code nor what a pipe receives."""
    cluster = connection.cluster
    unread = await read_containers_at_hand(connection, args)
    snapshot = cluster.snapshot
    ctx, known_projects = replace(loaded.ctx, snapshot=snapshot), projects(snapshot).values()
    is_shown = bool(known_projects) and sys.stdout.isatty()
    code = print_list(connection, args, replace(loaded, table=_WITH_PROJECTS, ctx=ctx) if is_shown else loaded)
    if known_projects and not is_shown:
        names = [f"{each['name']} on {each['node']} ({each['state']})" for each in ordered(STACKS, known_projects, ctx)]
        plain.print_message(f"--projects adds the Compose projects {listing(names, plain.MAX_NAMES)}.")
    if unread:
        nodes = listing(unread, plain.MAX_NAMES)
        plain.print_message(f"{nodes} could not be checked for Compose projects; see --projects.")
    return code


async def _load(cluster: Cluster, args: StacksCommand, *, needs_manager: bool = True) -> LoadedList:
    loaded = await load_list(cluster, args, needs_manager=needs_manager)
    if loaded.ctx.snapshot.own_configs and (args.json or args.filter):
        loaded.ctx = replace(loaded.ctx, drift=await _read_drift(cluster, loaded.ctx.snapshot))
    return loaded


async def _read_drift(cluster: Cluster, snapshot: Snapshot) -> dict[str, StackDrift]:
    from backends.change.stack.drift import read_drift

    names = [name for name, stack in snapshot.stacks.items() if stack.own_configs]
    return {name: await read_drift(cluster.engine, snapshot, name) for name in names}
