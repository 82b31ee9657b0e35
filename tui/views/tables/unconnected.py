"""Notes below a table about nodes whose data is missing because dnet-tui is not connected to them.

The notes appear for objects that each node lists separately, such as containers.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import attrgetter

from backends.model import Kind, LinkState, Node, Snapshot
from backends.state.fold.draft import BY_NODE
from backends.state.grouping import Memo
from backends.util.wording import listing
from tui.text.ago import plural
from tui.text.fit import cut_line, fit, line_width
from tui.text.span import Line
from tui.views.details.machines.access import blocked_nodes, missing, missing_line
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
    return f"{lead}{len(snapshot.nodes) - len(_not_live(snapshot)):,} of {len(snapshot.nodes):,} nodes"


def coverage_gaps(ctx: RenderContext) -> str:
    """Returns a summary of why some nodes are not connected, such as ``1 down, 1 without SSH``."""
    snapshot = ctx.snapshot
    down = sum(node.state == "down" for node in _not_live(snapshot))
    counts = {"down": down, "without SSH": len(blocked_nodes(ctx))}
    return ", ".join(f"{count:,} {label}" for label, count in counts.items() if count)


def unconnected_rows(ctx: RenderContext, location: Location, kind: Kind, cells: int) -> Sequence[Line]:
    """Renders notes below a table about the nodes that dnet-tui is not connected to.

    The notes explain why a node's rows, such as its containers, are missing or out of date. Nodes that are waiting for
    SSH login input come first, then those with errors.
    """
    snapshot = ctx.snapshot
    nodes = [node for node in _not_live(snapshot) if _concerns(node.id, location)]
    never_connected = [node.name for node in nodes if node.id not in snapshot.links]
    rows = sorted((node for node in nodes if node.id in snapshot.links), key=lambda node: missing(node.id, ctx).rank)
    limit = MAX_ROWS if cells >= _NARROW else _MAX_ROWS_NARROW
    shown = rows if len(rows) <= limit else rows[: limit - 1]
    notes = (missing_line(node, ctx, _object_count(node.id, snapshot, kind), kind.value) for node in shown)
    out = [_fitted(message, key, cells) for message, key in notes]
    if len(rows) > len(shown):
        text = f"  {plural(len(rows) - len(shown), 'more node')}"
        out.append(_fitted(((text, "muted"),), ctx.key_hint("2", "list nodes"), cells))
    if never_connected:
        names = ", ".join(never_connected[:MAX_ROWS]) + (
            f" and {len(never_connected) - MAX_ROWS} more" if len(never_connected) > MAX_ROWS else ""
        )
        state = _why_never_connected([node for node in nodes if node.id not in snapshot.links], ctx)
        out.append(cut_line((("? ", "muted"), (f"{state}: {names}", "muted")), cells))
    return out


def _why_never_connected(nodes: Sequence[Node], ctx: RenderContext) -> str:
    if ctx.replay:
        return "not recorded"
    if all(node.state == "down" for node in nodes):
        return "down, so not connected"
    return "not connected yet" if ctx.ssh_enabled else "not connected, SSH is off"


def unconnected_summary(ctx: RenderContext, location: Location, what: str, cells: int) -> Sequence[Line]:
    """Renders one note for all nodes that are not connected, such as ``no events from worker-1 (not connected)``."""
    snapshot = ctx.snapshot
    ids = [node.id for node in _not_live(snapshot) if _concerns(node.id, location)]
    if not ids:
        return ()
    names = listing(sorted(map(snapshot.node_name, ids)), 2)
    text = f"no {what} from {names} (not {'recorded' if ctx.replay else 'connected'})"
    key = ctx.key_hint("A", "connect") if blocked_nodes(ctx) else ctx.key_hint("2", "list nodes")
    return (_fitted((("? ", "muted"), (text, "muted")), key, cells),)


def _not_live(s: Snapshot) -> list[Node]:
    """Returns the other nodes whose engine is not connected, by name."""

    def build() -> list[Node]:
        live = {s.node_id, *[id for id, link in s.links.items() if link.state is LinkState.LIVE]}
        return sorted([node for id, node in s.nodes.items() if id not in live], key=attrgetter("name"))

    return _NOT_LIVE.get(s, (s.nodes, s.links, s.engine), build)


_NOT_LIVE: Memo[list[Node]] = Memo()


def _concerns(node_id: str, location: Location) -> bool:
    scope = location.scope[-1] if location.scope else None
    return scope is None or scope.kind is not Kind.NODE or scope.id == node_id


def _object_count(node_id: str, snapshot: Snapshot, kind: Kind) -> int:
    is_stale = snapshot.links[node_id].state is LinkState.STALE
    return len(BY_NODE[kind].ids(snapshot, node_id)) if is_stale and kind is not Kind.NETWORK else 0


def _fitted(message: Line, key: Line, cells: int) -> Line:
    """Joins a message and a key hint into one line, truncating the message to fit ``cells``."""
    room = cells - line_width(key) - (3 if key else 0)
    if room < 20 or not key:
        return cut_line(message, cells)
    return (*fit(cut_line(message, room), room), ("   ", ""), *key)
