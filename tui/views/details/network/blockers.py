"""Renders the objects that prevent a network from being removed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.change.network.users import NetworkUser, UsageKind
from backends.util.wording import listing
from tui.text.fit import cut_line, fit, wrapped
from tui.text.names import shorten_names
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym
from tui.views.details.sheet import hanging_rows

#: Maximum number of objects listed as using the network. If there are more, tasks are omitted first.
MAX_HOLDERS = 14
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
    tasks: bool = True,
) -> list[Line]:
    """Renders the explanation of why a network cannot be removed, with a table of what still uses it."""
    holders = [h for h in holders if tasks or h.kind is not UsageKind.TASK]
    rows: list[Line] = [BLANK, *wrapped(f"{sym('fail')} {message}", cells, "err", limit=3), BLANK]
    wide = cells >= 90
    sizes = _sizes(holders, cells, wide)
    head = [("USED BY", sizes[0]), ("KIND", sizes[1])]
    head += [("NODE", sizes[2]), ("ADDRESS", sizes[3])] if wide else []
    rows.append(line(" ", *((title.ljust(size), "muted") for title, size in head), ("ACTION", "muted")))
    short = shorten_names((h.node for h in holders), sizes[2] - 1) | shorten_names(map(_name, holders), sizes[0] - 1)
    for holder in _shown(holders):
        rows.append(_row(holder, short, numbers.get(id(holder), 0), holder is selected, sizes, wide, cells))
    hidden = len(holders) - len(_shown(holders))
    if hidden:
        rows.append(((f" and {hidden} more tasks", "muted"),))
    if missing:
        unchecked = f"not checked  {format_unchecked(missing)}: a container there may also be using it"
        rows += [BLANK, *wrapped(unchecked, cells, "muted", limit=3)]
    if lost:
        rows += [BLANK, (("Connectivity lost on removal", "strong bold"),)]
        advice = "A network in use cannot be replaced: create the new one first (n), then move the services."
        rows += [row for text in (*lost[:3], advice) for row in wrapped(text, cells, limit=3)]
    rows += [BLANK, line((f"{'tried' if engine_error else 'command':<10}", "muted"), tried)]
    return [*rows, *hanging_rows(("engine".ljust(10), "muted"), engine_error, cells, "faint", limit=3)]


def format_unchecked(missing: Sequence[tuple[str, str]]) -> str:
    """Formats (node, reason) pairs, grouped by reason: ``worker-4 (host key changed), w-5 and w-6 (down)``."""
    reasons: dict[str, list[str]] = {}
    for name, why in missing:
        reasons.setdefault(why, []).append(name)
    return ", ".join(f"{listing(names, 3)} ({why})" for why, names in list(reasons.items())[:4])


def _sizes(holders: Sequence[NetworkUser], cells: int, wide: bool) -> tuple[int, int, int, int]:
    names = max((len(h.name) + (2 if h.kind is UsageKind.TASK else 0) for h in holders), default=8)
    room = 26 if wide else max(12, cells - 44)
    return min(max(names + 2, 14), room), 11, 13, 18


def _shown(holders: Sequence[NetworkUser]) -> list[NetworkUser]:
    if len(holders) <= MAX_HOLDERS:
        return list(holders)
    return [h for h in holders if h.kind is not UsageKind.TASK][:MAX_HOLDERS]


def _name(holder: NetworkUser) -> str:
    return f"  {holder.name}" if holder.kind is UsageKind.TASK else holder.name


def _row(
    holder: NetworkUser,
    short: dict[str, str],
    number: int,
    selected: bool,
    sizes: Sequence[int],
    wide: bool,
    cells: int,
) -> Line:
    task = holder.kind is UsageKind.TASK
    style = "muted" if task or holder.kind is UsageKind.BALANCER else "strong"
    parts: list[Line] = [fit(((short[_name(holder)], style),), sizes[0])]
    parts.append(fit(((_KINDS.get(holder.kind, holder.kind.value), "muted"),), sizes[1]))
    if wide:
        parts.append(fit(((short[holder.node], ""),), sizes[2]))
        parts.append(fit(((holder.address, "muted"),), sizes[3]))
    key: Line = ((f"{number} ", "strong bold"), (_release_action(holder, wide), "")) if number else ()
    if holder.kind is UsageKind.BALANCER:
        key = (("no action needed", "muted"),)
    cost: Line = (("   ", ""), (holder.cost, "muted")) if holder.cost else ()
    bar = (sym("cursor") if selected else " ", "accent")
    return cut_line(line(bar, *parts, key, cost if number else (cost[1:] if cost else ())), cells)


def _release_action(holder: NetworkUser, wide: bool) -> str:
    if holder.kind is not UsageKind.SERVICE:
        return "disconnect"
    return "remove from the service" if wide else "detach"
