"""The list commands (``ps``, ``nodes``, ``services``, ``images``…), with the same order and filters as the UI."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from backends.diagnosis.proxy.reading import read_static_files
from backends.model import RUNNING, Kind, Snapshot
from backends.model.api import Interest
from backends.nodes.cluster_api import Cluster
from backends.state.secrets import service_secrets
from backends.state.service_health import desired_tasks
from backends.util.redaction import RedactionCache, redacted
from backends.util.wording import listing
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.arguments import Arguments
from tui.headless.columns import write
from tui.headless.settle import ConnectedCluster, RequiredData, settle
from tui.views.filter import Filter, compile_filter
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.containers import CONTAINERS
from tui.views.tables.network.networks import NETWORKS
from tui.views.tables.network.routes import ROUTES, routes_table
from tui.views.tables.nodes import NODES
from tui.views.tables.ranking import ranker
from tui.views.tables.services import SERVICES
from tui.views.tables.spec import Record, TableSpec
from tui.views.tables.stacks import STACKS
from tui.views.tables.storage import CONFIGS, IMAGES, SECRETS, VOLUMES
from tui.views.tables.tasks import TASKS

if TYPE_CHECKING:
    from backends.change.stack.drift import StackDrift
    from backends.model.access.status import NodeAccessStatus

#: If at most this many tasks are running, all tasks are loaded to assess service health. Otherwise, only the tasks of
#: services with missing replicas are loaded.
_FEW_TASKS = 500
#: A filter by state also includes stopped containers and past tasks.
_STATES = re.compile(r"(?:^|\s)!?state!?=")
_SWARM = frozenset({Kind.NODE, Kind.SERVICE})
_DATA = frozenset({Kind.CONFIG, Kind.SECRET})


@dataclass(frozen=True, slots=True)
class ListCommand:
    """Defines a list command such as ``dnet-tui ps``: its table and the object kinds to load before printing."""

    table: TableSpec[Any]
    watched: frozenset[Kind]
    """The kinds of Docker objects to fetch and keep up to date. ``Kind.ENGINE`` also connects to each node's engine."""
    kinds: frozenset[Kind] = _SWARM
    """Object kinds that must be loaded before printing, in addition to the kind that ``table`` lists."""
    everywhere: bool = False
    """True if the list needs data from every node's engine, as ``ps`` does; false if a manager has all the data."""
    current: Callable[[Any], bool] = lambda _: True
    """Predicate that selects the rows shown without ``--all``."""

    @property
    def need(self) -> RequiredData:
        # Stacks are derived from their services.
        kind = Kind.SERVICE if self.table.kind is Kind.STACK else self.table.kind
        own = frozenset({kind} if kind else ())
        return RequiredData(self.kinds | own, own, everywhere=self.everywhere)


LISTS: dict[str, ListCommand] = {
    "ps": ListCommand(
        CONTAINERS, frozenset({Kind.CONTAINER}), everywhere=True, current=lambda row: row.container.state in RUNNING
    ),
    "nodes": ListCommand(NODES, frozenset({Kind.ENGINE}), everywhere=True),
    "services": ListCommand(SERVICES, frozenset({Kind.SERVICE, Kind.NETWORK}), _SWARM | {Kind.NETWORK}),
    "tasks": ListCommand(TASKS, frozenset({Kind.TASK}), current=lambda row: not row.past),
    "networks": ListCommand(NETWORKS, frozenset({Kind.NETWORK, Kind.ENGINE}), everywhere=True),
    "stacks": ListCommand(STACKS, _SWARM | _DATA | {Kind.NETWORK}, _SWARM | _DATA | {Kind.NETWORK}),
    "images": ListCommand(IMAGES, frozenset({Kind.IMAGE, Kind.CONTAINER}), _SWARM | {Kind.CONTAINER}, everywhere=True),
    "volumes": ListCommand(
        VOLUMES, frozenset({Kind.VOLUME, Kind.CONTAINER}), _SWARM | {Kind.CONTAINER}, everywhere=True
    ),
    "configs": ListCommand(CONFIGS, _SWARM | {Kind.CONFIG}),
    "secrets": ListCommand(SECRETS, _SWARM | {Kind.SECRET}),
    "routes": ListCommand(ROUTES, _SWARM | ROUTES.depends, _SWARM | ROUTES.depends),
}


def filter_of(text: str, table: TableSpec[Any]) -> Filter:
    """Parses a ``--filter`` expression into a filter for the table's rows.

    Raises ``UsageError`` if any part is invalid. Ignoring that part would silently give a script the wrong rows.
    """
    compiled = compile_filter(text, table)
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


async def run(connection: ConnectedCluster, args: Arguments) -> int:
    """Loads and prints the list for a command such as ``dnet-tui ps``, and returns the exit code.

    Raises ``BackendError`` and ``UsageError``.
    """
    cluster = connection.cluster
    command = LISTS[args.command]
    filter = filter_of(args.filter, command.table)  # report filter errors before sending any request
    table = command.table
    loads = table.measures.keys() & CONTAINERS.measures.keys() | {column.id for column in table.columns if column.group}
    if compared := sorted(filter.metrics & loads):
        raise UsageError(f"{args.command} cannot filter by {listing(compared)}; use dnet-tui top for container metrics")
    need = command.need
    if filter.metrics:
        # A filter on a count needs the counted objects to be loaded too.
        need = replace(need, kinds=need.kinds | command.table.depends)
        cluster.watch(Interest(kinds=command.watched | need.kinds))
    result = await settle(cluster, need, args.timeout)
    shows_health = args.command in ("services", "stacks")
    if shows_health and 0 < sum(service.running for service in result.snapshot.services.values()) <= _FEW_TASKS:
        # A replica in a restart loop is counted as running for part of the time.
        need = replace(need, kinds=need.kinds | {Kind.TASK})
        cluster.watch(Interest(kinds=need.kinds))
        result = await settle(cluster, need, args.timeout)
    elif shows_health and (short := _degraded_services(result.snapshot)):
        # Only their tasks show why replicas are missing.
        cluster.watch(Interest(kinds=need.kinds, services=short))
        result = await settle(cluster, replace(need, services=short), args.timeout)
    ctx = RenderContext(result.snapshot, time.time(), access_status=_access_statuses(cluster, result.snapshot))
    if args.command == "stacks" and ctx.snapshot.own_configs and (args.json or args.filter):
        ctx = replace(ctx, drift=await _read_drift(cluster, ctx.snapshot))
    if args.command == "routes":
        files = await read_static_files(cluster)
        table = routes_table(lambda: files)
    every = args.all or _STATES.search(args.filter) is not None
    rows = [
        row
        for row in table.rows(ctx.snapshot, Location(table.id))
        if (every or command.current(row)) and (not filter or filter.predicate(row, ctx))
    ]
    records = ordered(command.table, rows, ctx)
    if args.command == "nodes":
        records = [_with_route(record, ctx.access_status.get(str(record["id"]))) for record in records]
    if args.wide and not args.json:
        records = [_redacted(record, ctx.snapshot) for record in records]
    write(records, command.table.cli_columns, args, connection.style, ctx.now)
    plain.print_skipped(result.skipped, args.json, cluster)
    return 3 if result.skipped else 0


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


async def _read_drift(cluster: Cluster, snapshot: Snapshot) -> dict[str, StackDrift]:
    from backends.change.stack.drift import read_drift

    names = [name for name, stack in snapshot.stacks.items() if stack.own_configs]
    return {name: await read_drift(cluster.engine, snapshot, name) for name in names}


def _with_route(record: Record, status: NodeAccessStatus | None) -> Record:
    """Adds fields to a node's JSON record that say how dnet-tui is connected to that node.

    ``reached_via`` is ``ssh``, or ``swarm`` for dnet-tui's temporary relay service. ``route`` is the network over which
    the relay service reaches the node.
    """
    if status is None or record["reached"] != "live":
        return {**record, "reached_via": "", "route": ""}
    route, how = str(status.relay.route or "") if status.relay else "", str(record["reached_how"])
    how = how if route in how else f"{how} ({route})"
    return {**record, "reached_how": how, "reached_via": "swarm" if status.relay else "ssh", "route": route}


def _access_statuses(cluster: Cluster, snapshot: Snapshot) -> dict[str, NodeAccessStatus]:
    nodes = cluster.nodes
    by_node = {id: nodes.access_status(id) for id in snapshot.nodes} if nodes is not None else {}
    return {id: access_status for id, access_status in by_node.items() if access_status is not None}


def _degraded_services(snapshot: Snapshot) -> frozenset[str]:
    """Returns the IDs of the services whose running replica count is below the desired count, or unknown."""
    services, nodes = snapshot.services.values(), snapshot.nodes
    return frozenset(s.id for s in services if not s.has_counts or s.running < desired_tasks(s, nodes, None))
