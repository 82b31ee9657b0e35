"""Notes below a table about nodes whose data is missing because dnet-tui is not connected to them.

The notes appear for objects that each node lists separately, such as containers.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.model import Kind, LinkState, Snapshot
from backends.state.relations import relations
from backends.util.wording import listing
from tui.text.ago import plural
from tui.text.fit import cut_line, fit, line_width
from tui.text.span import Line
from tui.views.details.machines.access import blocked_nodes, missing_line
from tui.views.details.objects import all_of, is_connected
from tui.views.locations import Location
from tui.views.render import RenderContext

#: Maximum number of rows, since hundreds of nodes may lack SSH. A small table has room for only three. If there are
#: more nodes than rows, the last row gives the number of remaining nodes.
MAX_ROWS = 4
_MAX_ROWS_NARROW = 3
_NARROW = 100


def coverage_note(ctx: RenderContext, location: Location, lead: str = "on ") -> str:
    """Returns a note on how many nodes a table has live data from, such as ``on 6 of 8 nodes``.

    Empty if the swarm has only one node, or if the user is viewing a single node.
    """
    snapshot = ctx.snapshot
    if len(snapshot.nodes) < 2 or (location.scope and location.scope[-1].kind is Kind.NODE):
        return ""
    live = sum(1 for i, link in snapshot.links.items() if i in snapshot.nodes and link.state is LinkState.LIVE)
    return f"{lead}{1 + live} of {len(snapshot.nodes)} nodes"


def coverage_gaps(ctx: RenderContext) -> str:
    """Returns a summary of why some nodes are not connected, such as ``1 down, 1 without SSH``."""
    snapshot = ctx.snapshot
    down = sum(node.state == "down" and not is_connected(snapshot, node.id) for node in snapshot.nodes.values())
    counts = {"down": down, "without SSH": len(blocked_nodes(ctx))}
    return ", ".join(f"{count:,} {label}" for label, count in counts.items() if count)


def unconnected_rows(ctx: RenderContext, location: Location, kind: Kind, cells: int) -> Sequence[Line]:
    """Renders notes below a table about the nodes that dnet-tui is not connected to.

    The notes explain why a node's rows, such as its containers, are missing or out of date. Nodes that are waiting for
    SSH login input come first, then those with errors.
    """
    snapshot = ctx.snapshot
    rows: list[tuple[int, str, tuple[Line, Line]]] = []
    never_connected: list[str] = []
    for node in snapshot.nodes.values():
        link = snapshot.links.get(node.id)
        if node.id == snapshot.node_id or (link is not None and link.state is LinkState.LIVE):
            continue
        if not _concerns(node.id, location):
            continue
        if link is None:
            never_connected.append(node.name)
            continue
        rank, message, key = missing_line(node, ctx, _object_count(node.id, snapshot, kind), kind.value)
        rows.append((rank, node.name, (message, key)))
    rows.sort(key=lambda row: row[:2])
    limit = MAX_ROWS if cells >= _NARROW else _MAX_ROWS_NARROW
    shown = rows if len(rows) <= limit else rows[: limit - 1]
    out = [_fitted(message, key, cells) for _, _, (message, key) in shown]
    if len(rows) > len(shown):
        text = f"  {plural(len(rows) - len(shown), 'more node')}"
        out.append(_fitted(((text, "muted"),), ctx.key_hint("2", "list nodes"), cells))
    if never_connected:
        names = ", ".join(sorted(never_connected)[:MAX_ROWS]) + (
            f" and {len(never_connected) - MAX_ROWS} more" if len(never_connected) > MAX_ROWS else ""
        )
        any_up = any(node.state != "down" and node.name in never_connected for node in snapshot.nodes.values())
        state = "not connected" + (" yet" if ctx.ssh_enabled else ", SSH is off" if any_up else "")
        state = "not recorded" if ctx.replay else state
        out.append(cut_line((("? ", "muted"), (f"{state}: {names}", "muted")), cells))
    return out


def unconnected_summary(ctx: RenderContext, location: Location, what: str, cells: int) -> Sequence[Line]:
    """Renders one note for all nodes that are not connected, such as ``no events from worker-1 (not connected)``."""
    snapshot = ctx.snapshot
    missing = [id for id in snapshot.nodes if _concerns(id, location) and not is_connected(snapshot, id)]
    if not missing:
        return ()
    names = listing(sorted(map(snapshot.node_name, missing)), 2)
    text = f"no {what} from {names} (not {'recorded' if ctx.replay else 'connected'})"
    key = ctx.key_hint("A", "connect") if blocked_nodes(ctx) else ctx.key_hint("2", "list nodes")
    return (_fitted((("? ", "muted"), (text, "muted")), key, cells),)


def _concerns(node_id: str, location: Location) -> bool:
    scope = location.scope[-1] if location.scope else None
    return scope is None or scope.kind is not Kind.NODE or scope.id == node_id


def _object_count(node_id: str, snapshot: Snapshot, kind: Kind) -> int:
    if kind is Kind.CONTAINER:
        return len(relations(snapshot).containers_on(node_id))
    return sum(item.node_id == node_id for item in all_of(snapshot, kind).values() if kind is not Kind.NETWORK)


def _fitted(message: Line, key: Line, cells: int) -> Line:
    """Joins a message and a key hint into one line, truncating the message to fit ``cells``."""
    room = cells - line_width(key) - (3 if key else 0)
    if room < 20 or not key:
        return cut_line(message, cells)
    return (*fit(cut_line(message, room), room), ("   ", ""), *key)
