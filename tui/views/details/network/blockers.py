"""Renders the objects that prevent a network from being removed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.change.network.users import NetworkUser, UsageKind
from backends.util.wording import listing
from tui.text.fit import wrapped
from tui.text.span import BLANK, Line, line, muted
from tui.text.symbols import bullet, sym
from tui.views.details.sheet import grid, hanging_rows

_HEADS = [line((title, "muted")) for title in ("USED BY", "KIND", "NODE", "ADDRESS", "ACTION")]
_KINDS = {UsageKind.STOPPED: "stopped", UsageKind.STALE: "stale"}


def blocker_rows(
    holders: Sequence[NetworkUser],
    numbers: Mapping[int, int],
    selected: NetworkUser | None,
    cells: int,
    *,
    message: str,
    missing: Sequence[tuple[str, str]],
    lost: Sequence[str],
    tried: str,
    engine_error: str,
    room: int,
) -> list[Line]:
    """Renders the explanation of why a network cannot be removed, with a table of what still uses it."""
    top = wrapped(f"{sym('fail')} {message}", cells, "err", limit=3)
    if lost:
        top += hanging_rows(bullet("look"), " ".join(lost), cells)
    unchecked = f"not checked  {format_unchecked(missing)}: a container there may also be using it"
    advice = "To change an overlay's settings, keep it and press E on it. N creates another network."
    end = [
        *(wrapped(unchecked, cells, "muted", limit=3) if missing else ()),
        *(wrapped(advice, cells) if lost else ()),
        *hanging_rows((f"{'tried' if engine_error else 'command':<10}", "muted"), tried, cells),
        *hanging_rows(("engine".ljust(10), "muted"), engine_error, cells, "faint", limit=3),
    ]
    room = max(3, room - len(top) - len(end) - 1)
    if len(holders) > room:
        holders = [holder for holder in holders if holder.kind is not UsageKind.TASK] or holders
    count = room - (len(holders) > room)
    first = max(0, holders.index(selected) + 1 - count) if selected in holders else 0
    columns = (0, 1, 2, 3, 4) if cells >= 90 else (0, 1, 4)
    table = [_HEADS, *(_row(holder, numbers.get(id(holder), 0)) for holder in holders[first : first + count])]
    drawn = grid((), [[row[at] for at in columns] for row in table], cells - 1, cuts="mrm"[: len(columns) - 1])
    bars = [" ", *(sym("cursor") if holder is selected else " " for holder in holders[first : first + count])]
    rows = [line((bar, "accent"), row) for bar, row in zip(bars, drawn, strict=True)]
    rows += [muted(f" {len(holders) - count} more")] if len(holders) > count else []
    return [BLANK, *top, BLANK, *rows, BLANK, *end]


def format_unchecked(missing: Sequence[tuple[str, str]]) -> str:
    """Formats (node, reason) pairs, grouped by reason: ``worker-4 (host key changed), w-5 and w-6 (down)``."""
    reasons: dict[str, list[str]] = {}
    for name, why in missing:
        reasons.setdefault(why, []).append(name)
    return ", ".join(f"{listing(names, 3)} ({why})" for why, names in list(reasons.items())[:4])


def _row(holder: NetworkUser, number: int) -> list[Line]:
    task, balancer = holder.kind is UsageKind.TASK, holder.kind is UsageKind.BALANCER
    verb = "detach" if holder.kind is UsageKind.SERVICE else "disconnect"
    key = line((f"{number or ' '} ", "strong bold"), f"{verb}  ") if holder.line else ()
    return [
        line(("  " * task + holder.name, "muted" if task or balancer else "strong")),
        line((_KINDS.get(holder.kind, holder.kind.value), "muted")),
        line(holder.node),
        line((holder.address, "muted")),
        line(key, ("no action needed" if balancer else holder.cost, "muted")),
    ]
