"""Defines the table that lists the nodes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from msgspec.structs import replace

from backends.model import Changes, Key, Kind, LinkState, Node, Snapshot
from backends.model.load import NEAR_LIMIT
from backends.state.balance import crowded_services
from backends.state.grouping import Memo
from backends.state.health import node_health
from backends.util.errors import HostKeyChanged, HostKeyRevoked
from backends.util.wording import listing, plural
from tui.text.ago import size
from tui.text.fit import cut_line, line_width
from tui.text.names import shorten_line
from tui.text.span import Line, line, plain
from tui.text.symbols import bullet, health_state
from tui.views.details.load import metric_line, percent
from tui.views.details.machines.access import access_line, access_text, link_notes
from tui.views.details.node import (
    availability_line,
    needs_reboot,
    node_detail,
    node_order,
    node_state_line,
    reserved_memory,
    role_line,
    running_on,
    still_stopping,
    tasks_known,
)
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.cells import count_column, labels_column, labels_text, name_column, state_column, text_column
from tui.views.tables.load import LOAD, load_measures, metric_columns
from tui.views.tables.spec import Column, Record, TableSpec


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> set[Key] | None:
    """Returns the keys of the node rows to rebuild after ``changes``, or ``None`` for all rows.

    These are the changed nodes and the nodes of changed tasks.
    """
    if changes.links:
        return None
    keys: set[Key] = set()
    for key in changes.keys:
        if key.kind is Kind.NODE:
            keys.add(key)
        elif key.kind is Kind.TASK:
            task = snapshot.tasks.get(key.id)
            if task is None:
                return None
            keys.add(Key(Kind.NODE, task.node_id))
    return keys


_VERSIONS: Memo[Mapping[str, int]] = Memo()


def _versions(snapshot: Snapshot) -> Mapping[str, int]:
    nodes = snapshot.nodes
    return _VERSIONS.get(
        snapshot, (nodes,), lambda: Counter(n.engine_version for n in nodes.values() if n.engine_version)
    )


def most_common_version(snapshot: Snapshot) -> str:
    """Returns the Docker Engine version that the most nodes run, or an empty string if no version is known."""
    counts = _versions(snapshot)
    return max(counts, key=lambda v: (counts[v], v), default="")


def _state(node: Node, ctx: RenderContext) -> Line:
    """Includes the availability, whose own column is hidden in a narrow window."""
    word = {"drain": "drained", "pause": "paused"}.get(node.availability)
    if word is None:
        return node_state_line(node, ctx)
    state = node_health(node).state
    return health_state(state, word if state == word else f"{state}, {word}")


def _notes(ctx: RenderContext, location: Location, cells: int) -> list[Line]:
    """Says what needs maintenance. A narrow window has no column for that."""
    s, rows, notes = ctx.snapshot, link_notes(ctx, linked=True), []
    if names := sorted(node.name for node in s.nodes.values() if needs_reboot(node, s)):
        named = listing(names, 3)
        notes.append(f"reboot required: {named if len(named) < cells - 56 else plural(len(names), 'node')}")
    if len(counts := _versions(s)) > 1:
        notes.append(f"engines differ: {listing([version for version, _ in Counter(counts).most_common()], 3)}")
    rows += [cut_line(line(bullet("look"), "; ".join(notes)), cells)] * bool(notes)
    if Kind.TASK in s.listed and (crowded := crowded_services(s)):
        key, text = ctx.key_hint("B", "rebalance"), line(f"all replicas on one node: {listing(crowded, 3)}")
        rows.append(line(bullet("look"), shorten_line(text, cells - 8 - line_width(key)), "   ", key))
    return rows


def _reserved(node: Node, ctx: RenderContext) -> Line:
    if not node.memory or not tasks_known(ctx.snapshot):
        return ()
    share = reserved_memory(node, ctx) / node.memory
    return metric_line(percent(100 * share), share >= NEAR_LIMIT, not share)


def _brief_access(node: Node, ctx: RenderContext) -> Line | str:
    """One word, unless the host key suggests an attack."""
    link, status = ctx.snapshot.links.get(node.id), ctx.access_status.get(node.id)
    if status and isinstance(status.problem, HostKeyChanged | HostKeyRevoked):
        return access_line(node, ctx)
    via = "none" if not link or link.state is not LinkState.LIVE else "relay" if status and status.relay else "ssh"
    return "direct" if node.id == ctx.snapshot.node_id else via


def _engine(node: Node, ctx: RenderContext, parts: int | None = None) -> Line:
    differs = node.engine_version != most_common_version(ctx.snapshot)
    return ((".".join(node.engine_version.split(".")[:parts]), "warn" if differs else ""),)


def _task_count(node: Node, ctx: RenderContext) -> int:
    return len(running_on(node.id, ctx.snapshot))


def _tasks(node: Node, ctx: RenderContext) -> Line:
    count = still_stopping(node, ctx.snapshot) or _task_count(node, ctx)
    return ((str(count), "" if count else "muted"),) if tasks_known(ctx.snapshot) else ()


def _cores(node: Node, ctx: RenderContext) -> str:
    return f"{node.nano_cpus / 1e9:g}" if node.nano_cpus else ""


def _disk_free(node: Node, ctx: RenderContext) -> Line:
    """Formats a node's free disk space. Adds a warning symbol if less than 10 % of the disk is free: ``▲ 5.8 GiB``."""
    load = ctx.snapshot.load.get(node.id)
    if load is None or not load.disk:
        return ()
    return metric_line(size(load.disk_free), load.disk_pressure)


def _disk_left(node: Node, ctx: RenderContext) -> float:
    """Returns the fraction of a node's disk that is free, or 2.0 if unknown, so that such nodes sort last."""
    load = ctx.snapshot.load.get(node.id)
    return load.disk_free / load.disk if load is not None and load.disk else 2.0


def _platform(node: Node) -> str:
    return f"{node.os}/{node.architecture}".strip("/")


_FIELDS = {
    "id name role leader availability message address engine os architecture cpus memory labels": "",
    "state": "The STATUS of `docker node ls`",
    "status": (
        "`ready`, `drained`, `paused`, `down`, `unknown` (no heartbeat) or `degraded` (a manager that the others "
        "cannot reach)"
    ),
    "reached": (
        "dnet-tui's connection: `self` (the selected engine), `live`, `connecting`, `denied` (no permission), "
        "`stale` (stopped responding), `unreachable` (never responded) or `no` (not tried)"
    ),
    "reached_by": "The engine's URL, such as `ssh://worker-1`",
    "reached_how": "The connection in words: SSH user and host, source of the settings and engine access, or the error",
    "reached_via": "If `live`: `ssh`, or `swarm` for the relay service",
    "route": "The relay service's network: `host network` or `overlay`",
    "problem hint": "Why the connection failed, and what to try",
}


def _record(n: Node, ctx: RenderContext) -> Record:
    own = n.id == ctx.snapshot.node_id
    link = ctx.snapshot.link if own else ctx.snapshot.links.get(n.id)
    status = ctx.access_status.get(n.id) if not own and link and link.state is LinkState.LIVE else None
    route, how = str(status.relay.route or "") if status and status.relay else "", access_text(n, ctx)
    return {
        "id": n.id,
        "name": n.name,
        "role": n.role,
        "leader": n.is_leader,
        "state": n.state,
        "status": node_health(n).state,
        "availability": n.availability,
        "message": n.message,
        "address": n.address,
        "engine": n.engine_version,
        "os": n.os,
        "architecture": n.architecture,
        "cpus": n.nano_cpus / 1e9,
        "memory": n.memory,
        "labels": dict(n.labels),
        "reached": "self" if own else "no" if link is None else link.state.value,
        "reached_by": link.endpoint if link and (own or link.state is LinkState.LIVE) else "",
        "reached_how": how if route in how else f"{how} ({route})",
        "problem": "" if own or link is None else link.problem,
        "hint": "" if own or link is None else link.hint,
        "reached_via": "" if status is None else "swarm" if status.relay else "ssh",
        "route": route,
    }


_ENGINE = Column("engine", "ENGINE", 7, _engine, lambda r, ctx: r.engine_version, drop_order=2, sort_key="P")
_ACCESS = Column("reached", "ACCESS", 20, access_line, lambda r, ctx: plain(access_line(r, ctx)), drop_order=4)
_COLUMNS: tuple[Column[Node], ...] = (
    name_column("name", "NAME", 10, lambda r, ctx: r.name, narrow=4),
    Column("role", "ROLE", 8, lambda r, ctx: role_line(r), lambda r, ctx: node_order(r), keep=True, sort_key="O"),
    state_column(10, _state, lambda r, ctx: node_health(r).state, narrow=7),
    Column(
        "availability",
        "AVAIL",
        7,
        lambda r, ctx: availability_line(r),
        lambda r, ctx: r.availability,
        drop_order=0,
        sort_key="V",
    ),
    count_column("tasks", "TASKS", 5, _task_count, _tasks, drop_order=3, sort_key="C"),
    *metric_columns(lambda r: r.key, shown=2, drop_order=2, ids=("cpu-used", "memory-used", "net")),
    count_column("reserved", "RESERVED", 8, reserved_memory, _reserved, drop_order=6),
    Column("disk", "FREE DISK", 11, _disk_free, _disk_left, align="r", drop_order=1, wide=True, group=LOAD),
    replace(_ENGINE, brief=replace(_ENGINE, width=6, cell=lambda r, ctx: _engine(r, ctx, parts=2))),
    text_column("address", "ADDRESS", 15, lambda r, ctx: r.address, "muted", drop_order=1, sort_key="I"),
    replace(_ACCESS, brief=replace(_ACCESS, narrow=6, keep=True, cell=_brief_access)),
    count_column("cpu", "CORES", 5, lambda r, ctx: r.nano_cpus, _cores, wide=True, sort_key="U"),
    count_column(
        "memory", "RAM", 9, lambda r, ctx: r.memory, lambda r, _: size(r.memory or None), wide=True, sort_key="Y"
    ),
    text_column("platform", "PLATFORM", 14, lambda r, ctx: _platform(r), "muted", wide=True),
    labels_column(lambda r: r.labels, sort_key="L"),
)

NODES: TableSpec[Node] = TableSpec(
    id="nodes",
    title="Nodes",
    kind=Kind.NODE,
    rows=lambda s, p: s.nodes.values(),
    row=lambda s, p, k: s.nodes.get(k.id),
    affected=_affected,
    depends=frozenset({Kind.TASK}),
    columns=_COLUMNS,
    order=("role", "name"),
    measures={
        **load_measures(lambda r: r.key),
        "reserved%": lambda r, ctx: 100 * reserved_memory(r, ctx) / (r.memory or 1),
        **dict.fromkeys(("disk", "disk%"), lambda r, ctx: 100 * (1 - _disk_left(r, ctx))),
    },
    filters={
        "name": lambda r, ctx: r.name,
        "role": lambda r, ctx: "leader manager" if r.is_leader else r.role,
        "state": lambda r, ctx: node_health(r).state,
        "availability": lambda r, ctx: r.availability,
        "engine": lambda r, ctx: r.engine_version,
        "address": lambda r, ctx: r.address,
        "label": lambda r, ctx: f"{labels_text(r.labels)} {labels_text(r.engine_labels)}".strip(),
        "reboot": lambda r, ctx: "required" if needs_reboot(r, ctx.snapshot) else "",
        "platform": lambda r, ctx: _platform(r),
        "id": lambda r, ctx: r.id,
    },
    fault=lambda r, ctx: node_health(r).severity in ("err", "warn"),
    record=_record,
    fields=_FIELDS,
    cli_columns="id name role state availability engine address cpus+ os+ labels+ reached by",
    detail=node_detail,
    footer=_notes,
    empty=("No nodes.", "Only managers list nodes; docker swarm init creates a swarm."),
    needs=frozenset({Kind.NODE, Kind.TASK, Kind.SERVICE}),
)
