"""Renders the differences between a cluster's recorded state at an earlier time and its current state."""

from __future__ import annotations

from backends.change.differences import FieldChange
from backends.history.replay.differences import KINDS, Difference, NotCompared, StateComparison
from backends.model import Kind
from backends.util.wording import listing, short_digests
from tui.text.fit import cut_text, wrap_line
from tui.text.span import BLANK, Line
from tui.text.symbols import sym

#: Maximum number of objects listed per kind, of fields per object, and of cells per value.
MAX_OBJECTS, _MAX_FIELDS, _MAX_VALUE = 2000, 50, 300
_MARKS = {"added": ("+", "ok"), "removed": ("-", "err"), "changed": ("~", "chg")}


def count_changes(comparison: StateComparison) -> str:
    """Summarises how many objects were added, removed or changed, such as ``2 added, 1 changed``."""
    counts = {change: sum(row.change == change for row in comparison.differences) for change in _MARKS}
    return ", ".join(f"{count:,} {change}" for change, count in counts.items() if count)


def difference_lines(comparison: StateComparison, width: int, *, is_file: bool) -> list[Line]:
    lines: list[Line] = []
    if not comparison.differences:
        text = "No differences found, but some data is missing." if comparison.unknown else "No differences."
        lines += [((text, "bold"),), BLANK]
    for kind in KINDS:
        rows = [row for row in comparison.differences if row.key.kind is kind]
        unknown = [part for part in comparison.unknown if part.kind is kind]
        if not rows and not unknown:
            continue
        lines.append(((f"{kind.value.capitalize()}s", "accent bold"),))
        for row in rows[:MAX_OBJECTS]:
            lines += _object_lines(row, width)
        if len(rows) > MAX_OBJECTS:
            lines.append(((f"and {len(rows) - MAX_OBJECTS:,} more", "muted"),))
        for part in unknown:
            lines += wrap_line(((f"? unknown  {_unknown_text(part, is_file)}", "muted"),), width, indent=11)
        lines.append(BLANK)
    return [*lines, *wrap_line((("Redacted values, such as passwords, are not compared.", "faint"),), width)]


def _object_lines(row: Difference, width: int) -> list[Line]:
    mark, style = _MARKS[row.change]
    node = f"  on {cut_text(row.node, _MAX_VALUE)}" if row.node else ""
    head = ((f"{mark} {row.change:<9}", style), (cut_text(row.name, _MAX_VALUE), "strong bold"), (node, "muted"))
    lines = wrap_line(head, width, indent=11)
    for change in row.fields[:_MAX_FIELDS]:
        lines += wrap_line(_field_line(change), width, indent=6)
    if len(row.fields) > _MAX_FIELDS:
        lines.append(((f"    and {len(row.fields) - _MAX_FIELDS:,} more", "muted"),))
    return lines


def _field_line(change: FieldChange) -> Line:
    name, *key = change.path
    label = " ".join((name.replace("_", " ").replace(".", " "), *key))
    before, after = (cut_text(short_digests(value), _MAX_VALUE, "m") for value in (change.before, change.after))
    lead = (f"    {cut_text(label, _MAX_VALUE)}: ", "muted")
    if before and after:
        return (lead, (before, ""), (f" {sym('to')} ", "chg"), (after, "strong"))
    return (lead, ("+ ", "ok"), (after, "strong")) if after else (lead, ("- ", "err"), (before, ""))


def _unknown_text(part: NotCompared, is_file: bool) -> str:
    if part.side == "before":
        why = "not recorded at the earlier time"
    else:
        why = "not recorded at the end of the file" if is_file else "not loaded now"
    what = "local networks" if part.kind is Kind.NETWORK else "containers"
    return f"{what} on {listing(part.nodes)}: {why}" if part.nodes else why
