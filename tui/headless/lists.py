"""The list commands (``ps``, ``nodes``, ``services``, ``images``…), with the same order and filters as the UI."""

from __future__ import annotations

import contextlib
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from backends.model import Kind, Snapshot
from backends.model.api import Interest
from backends.nodes.cluster_api import Cluster
from backends.state.known_causes import troubled_services
from backends.state.secrets import service_secrets
from backends.state.service_health import desired_tasks
from backends.util.errors import BackendError
from backends.util.redaction import RedactionCache, redacted, redacted_text
from backends.util.wording import listing
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.columns import write
from tui.headless.commands.lists import ListCommand, WithPast
from tui.headless.settle import ConnectedCluster, RequiredData, Settled, settle, starts_links, watched_kinds
from tui.views.filter import Filter, compile_filter
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.containers import CONTAINERS
from tui.views.tables.ranking import ranker
from tui.views.tables.registry import TABLES
from tui.views.tables.spec import Record, TableSpec

if TYPE_CHECKING:
    from backends.model.access.status import NodeAccessStatus

#: If at most this many tasks are running, all tasks are loaded to assess service health. Otherwise, only the tasks of
#: services with missing replicas are loaded.
_FEW_TASKS = 500
#: A filter by state also includes stopped containers and past tasks.
_STATES = re.compile(r"(?:^|\s)!?state!?=")
#: If more services than this have problems, none is diagnosed, so that the list stays fast.
_MAX_EXPLAINED = 20
#: Seconds to wait for containers that the user has not asked for.
_BRIEF_WAIT = 2.0
_SWARM = frozenset({Kind.NODE, Kind.SERVICE})


def filter_of(text: str, table: TableSpec[Any]) -> Filter:
    """Parses a ``--filter`` expression into a filter for the table's rows.

    Raises ``UsageError`` if any part is invalid. Ignoring that part would silently give a script the wrong rows.
    """
    compiled = compile_filter(text, table, script=True)
    if compiled.error:
        raise UsageError(compiled.error)
    return compiled


def record_of(table: TableSpec[Any], row: Any, ctx: RenderContext) -> Record:
    assert table.record is not None, table.id
    return table.record(row, ctx)


def ordered(table: TableSpec[Any], rows: Iterable[Any], ctx: RenderContext) -> list[Record]:
    """Returns the rows as JSON records, in the table's default order."""
    rank = ranker(table, "", False)
    return [record_of(table, row, ctx) for row in sorted(rows, key=lambda row: rank(table.key(row), row, ctx))]


async def run(connection: ConnectedCluster, args: ListCommand) -> int:
    cluster, loaded = connection.cluster, await load_list(connection.cluster, args)
    if loaded.table.kind is Kind.SERVICE and args.json:
        snapshot = loaded.ctx.snapshot
        if 0 < len(ids := troubled_services(snapshot, loaded.ctx.now)) <= _MAX_EXPLAINED:
            loaded.ctx = replace(
                loaded.ctx, snapshot=replace(snapshot, diagnoses=await cluster.explain(ids, connects=False))
            )
    return print_list(connection, args, loaded)


async def run_volumes(connection: ConnectedCluster, args: ListCommand) -> int:
    from tui.views.details.data import nodes_to_confirm

    cluster, loaded = connection.cluster, await load_list(connection.cluster, args)
    if nodes := nodes_to_confirm(loaded.ctx.snapshot):
        await cluster.read_storage(nodes, connects=False, limit=args.timeout)
        loaded.ctx = replace(loaded.ctx, snapshot=cluster.snapshot)
    return print_list(connection, args, loaded)


async def run_routes(connection: ConnectedCluster, args: ListCommand) -> int:
    from backends.diagnosis.proxy.gaps import gaps_of
    from backends.diagnosis.proxy.reading import read_files
    from backends.diagnosis.proxy.settings import proxies
    from tui.views.tables.network.routes import routes_table

    loaded = await load_list(connection.cluster, args)
    unread = await read_containers_at_hand(connection, args)
    snapshot = connection.cluster.snapshot
    loaded.ctx = replace(loaded.ctx, snapshot=snapshot)
    files = await read_files(connection.cluster, snapshot)
    table = routes_table(lambda: files, shows_gaps=not args.json)  # scripts take each record for a route
    code = print_list(connection, args, replace(loaded, table=table))
    for gap in gaps_of(snapshot, proxies(snapshot, files)):
        plain.print_message(redacted_text(gap.message))
    if unread:
        plain.print_message(f"{listing(unread, plain.MAX_NAMES)} could not be checked for standalone proxies.")
    return code


async def read_containers(cluster: Cluster, args: ListCommand, limit: float, *, everywhere: bool) -> Settled:
    kinds = watched_kinds(args) | {Kind.CONTAINER}
    cluster.watch(Interest(kinds))
    return await settle(cluster, RequiredData(kinds, everywhere=everywhere), limit)


async def read_containers_at_hand(connection: ConnectedCluster, args: ListCommand) -> list[str]:
    """Waits briefly for the other nodes' containers. Returns the names of the ready nodes that were not read."""
    cluster = connection.cluster
    limit = args.timeout if args.timeout_given else _BRIEF_WAIT
    with contextlib.suppress(BackendError):
        await read_containers(cluster, args, limit, everywhere=connection.via_swarm or not starts_links(cluster))
    snapshot = cluster.snapshot
    up = (node for node in snapshot.nodes.values() if node.state == "ready")
    return sorted(node.name for node in up if (Kind.CONTAINER, node.id) not in snapshot.listed_on)


@dataclass(slots=True)
class LoadedList:
    table: TableSpec[Any]
    filter: Filter
    ctx: RenderContext
    skipped: tuple[plain.SkippedNode, ...]


async def load_list(cluster: Cluster, args: ListCommand, *, needs_manager: bool = True) -> LoadedList:
    table, watched = TABLES[args.view or args.name], watched_kinds(args)
    filter = filter_of(args.filter, table)  # report filter errors before sending any request
    loads = table.measures.keys() & CONTAINERS.measures.keys() | {column.id for column in table.columns if column.group}
    if compared := sorted(filter.metrics & loads):
        raise UsageError(f"{args.name} cannot filter by {listing(compared)}; use dnet-tui top for container metrics")
    kind = Kind.SERVICE if table.kind is Kind.STACK else table.kind  # stacks are derived from their services
    own = frozenset({kind} if kind and needs_manager else ())
    need = RequiredData(_SWARM | own | (watched - {Kind.ENGINE}), own, everywhere=args.everywhere)
    if filter.metrics:
        # A filter on a count needs the counted objects to be loaded too.
        need = replace(need, kinds=need.kinds | table.depends)
        cluster.watch(Interest(kinds=watched | need.kinds))
    result = await settle(cluster, need, args.timeout)
    if args.shows_health and 0 < sum(service.running for service in result.snapshot.services.values()) <= _FEW_TASKS:
        # A replica in a restart loop is counted as running for part of the time.
        need = replace(need, kinds=need.kinds | {Kind.TASK})
        cluster.watch(Interest(kinds=need.kinds))
        result = await settle(cluster, need, args.timeout)
    elif args.shows_health and (short := _degraded_services(result.snapshot)):
        # Only their tasks show why replicas are missing.
        cluster.watch(Interest(kinds=need.kinds, services=short))
        result = await settle(cluster, replace(need, services=short), args.timeout)
    ctx = RenderContext(result.snapshot, time.time(), access_status=_access_statuses(cluster, result.snapshot))
    return LoadedList(table, filter, ctx, result.skipped)


def print_list(connection: ConnectedCluster, args: ListCommand, loaded: LoadedList) -> int:
    table, filter, ctx = loaded.table, loaded.filter, loaded.ctx
    every = (isinstance(args, WithPast) and args.all) or _STATES.search(args.filter) is not None
    rows = [
        row
        for row in table.rows(ctx.snapshot, Location(table.id))
        if (every or table.cli_current(row)) and (not filter or filter.predicate(row, ctx))
    ]
    records = ordered(table, rows, ctx)
    if args.wide and not args.json:
        records = [_redacted(record, ctx.snapshot) for record in records]
    write(records, table.cli_columns, args, connection.style, ctx.now)
    plain.print_skipped(loaded.skipped, args.json, connection.cluster)
    return 3 if loaded.skipped else 0


def _redacted(record: Record, snapshot: Snapshot) -> Record:
    """Redacts the free text of a wide table. JSON keeps the true values, on which scripts rely."""
    id = str(record.get("id"))
    volume = snapshot.volumes.get(f"{record['node_id']}/{record['name']}") if "mountpoint" in record else None
    secrets = service_secrets(
        snapshot.containers.get(id) or snapshot.services.get(id) or snapshot.tasks.get(id) or volume, snapshot
    )
    texts = {key.title(): record[key] for key in ("name", "command", "labels", "options", "error") if key in record}
    shown = redacted(texts, secrets, snapshot.caches[RedactionCache])
    return {**record, **{key.lower(): value for key, value in shown.items()}}


def _access_statuses(cluster: Cluster, snapshot: Snapshot) -> dict[str, NodeAccessStatus]:
    nodes = cluster.nodes
    by_node = {id: nodes.access_status(id) for id in snapshot.nodes} if nodes is not None else {}
    return {id: access_status for id, access_status in by_node.items() if access_status is not None}


def _degraded_services(snapshot: Snapshot) -> frozenset[str]:
    """Returns the IDs of the services that are updating, or whose running replica count is too low or unknown."""
    services, nodes = snapshot.services.values(), snapshot.nodes
    return frozenset(
        s.id for s in services if not s.has_counts or s.is_updating or s.running < desired_tasks(s, nodes, None)
    )
