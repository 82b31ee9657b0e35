"""Renders the preview of a network prune: which networks would be removed and which kept."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from backends.change.network.prune import KeptNetwork, NetworkPruning, UnusedNetwork, describe_freed
from backends.util.quoting import command_line
from backends.util.wording import plural
from tui.text.ago import ago
from tui.text.fit import fit, wrap, wrapped
from tui.text.names import shorten_names
from tui.text.span import Line, line
from tui.text.symbols import bullet, sym
from tui.views.details.plan import section
from tui.views.details.sheet import hanging_rows


def prune_rows(
    pruning: NetworkPruning, marked: Collection[str], cursor_id: str, now: float, cells: int
) -> tuple[list[Line], int]:
    """Renders the preview of a network prune: the unused networks, then those that will be kept.

    Returns the rows and the index of the cursor row. ``marked`` holds the IDs of the networks selected for removal.
    ``cursor_id`` is the ID of the network under the cursor.
    """
    rows = wrapped("Removes the marked networks, each by name on its own node.", cells, limit=2)
    rows += section("Unused", "", cells)
    at = len(rows)
    wide = cells >= 90
    sizes = (24, 10, 13, 17, 11) if wide else (max(12, min(22, cells - 48)), 8, 11, 0, 0)
    names = [*(one.network.name for one in pruning.unused), *(one.name for one in pruning.kept)]
    nodes = [*(one.node for one in pruning.unused), *(one.node for one in pruning.kept)]
    short = shorten_names(nodes, sizes[2]) | shorten_names(names, sizes[0] - 1)
    if pruning.unused:
        heads = ("NAME", "DRIVER", "NODE", "SUBNET", "CREATED")
        shown = [(title, size) for title, size in zip(heads, sizes, strict=True) if size]
        rows.append(line("   ", *((title.ljust(size), "muted") for title, size in shown), ("REASON", "muted")))
    else:
        rows.append((("   None: every network that could be removed is in use.", "muted"),))
    for candidate in pruning.unused:
        cursor = candidate.network.id == cursor_id
        if cursor:
            at = len(rows)
        rows += _removed_rows(candidate, candidate.network.id in marked, cursor, short, sizes, now, cells)
    rows += section("Kept", "", cells)
    for retained in pruning.kept:
        rows += _retained_rows(retained, short, sizes, cells)
    return rows, at


def _removed_rows(
    candidate: UnusedNetwork,
    marked: bool,
    selected: bool,
    short: dict[str, str],
    sizes: Sequence[int],
    now: float,
    cells: int,
) -> list[Line]:
    network = candidate.network
    texts = (
        short[network.name],
        network.driver,
        short[candidate.node],
        ", ".join(network.subnets) or "none",
        ago(network.created, now),
    )
    mark = (f"{sym('marked' if marked else 'unmarked')} ", "accent" if marked else "muted")
    style = "strong" if marked else "muted"
    parts = [
        fit(((text, style if n == 0 else "muted"),), size)
        for n, (text, size) in enumerate(zip(texts, sizes, strict=True))
        if size
    ]
    used = 3 + sum(sizes)
    room = max(10, cells - used)
    why = wrap(candidate.reason, room, limit=2) or [""]
    bar = (sym("cursor") if selected else " ", "accent")
    rows = [line(bar, mark, *parts, (why[0], ""))]
    rows += [line(" " * used, (text, "")) for text in why[1:]]
    return [tuple((t, f"{s} on_sel" if selected else s) for t, s in row) for row in rows]


def _retained_rows(retained: KeptNetwork, short: dict[str, str], sizes: Sequence[int], cells: int) -> list[Line]:
    texts = (short[retained.name], retained.driver, short[retained.node])
    parts = [fit(((text, "muted"),), size) for text, size in zip(texts, sizes[:3], strict=True)]
    used = 3 + sum(sizes[:3])
    room = max(16, cells - used)
    mark: Line = (bullet("look"),) if retained.at_risk else ()
    why = wrap(retained.reason, room - (2 if retained.at_risk else 0), limit=3) or [""]
    style = "" if retained.at_risk else "muted"
    rows = [line("   ", *parts, mark, (why[0], style))]
    pad = " " * (used + (2 if retained.at_risk else 0))
    return rows + [line(pad, (text, style)) for text in why[1:]]


def summary_rows(removed: Sequence[UnusedNetwork], older: float, label: str, cells: int) -> list[Line]:
    """Renders the summary of a network prune: the freed addresses, how to undo it, and the equivalent command."""
    frees = f"{describe_freed(removed)}; nothing stops, no container is touched" if removed else "nothing"
    rows = _fact("frees", frees, cells)
    rows += _fact("undo", "open :journal for the commands that recreate them", cells)
    if removed:
        first = removed[0]
        where = "" if first.network.is_swarm else f"   on {first.node}"
        rest = len(removed) - 1
        more = f", and {plural(rest, 'more', 'more')}" if rest else ""
        rows += _fact("command", f"{command_line('docker network rm', first.network.name)}{where}{more}", cells)
    only = [f"older than {_span(older)}" if older else "", f"with label {label}" if label else ""]
    if any(only):
        rows += _fact("only", " and ".join(filter(None, only)), cells)
    return rows


def _span(seconds: float) -> str:
    for size, unit in ((86400.0, "day"), (3600.0, "hour"), (60.0, "minute")):
        if seconds >= size:
            return plural(round(seconds / size), unit)
    return plural(round(seconds), "second")


def _fact(label: str, text: str, cells: int) -> list[Line]:
    return hanging_rows((label.ljust(10), "muted"), text, max(30, cells), limit=2)
