"""Renders the help page, which lists the keyboard shortcuts, or only those that match a search."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model import Kind
from tui.actions.keys.help_rows import HelpGroup, HelpRow, help_groups
from tui.actions.keys.keymap import Keymap
from tui.actions.spec import ActionContext
from tui.text.columns import GAP, side_by_side
from tui.text.fit import line_width, wrap_line
from tui.text.span import BLANK, Line

#: Minimum column width.
_COLUMN = 19
_MAX_COLUMNS = 5
#: Minimum and maximum width of a group's key column; longer keys push their text to the right.
_KEY, _WIDEST_KEY = 9, 14
#: Width of the key column for status symbols.
_SYMBOL_WIDTH = 2
_HEADING = "accent bold"


def help_page(
    keymap: Keymap,
    context: ActionContext,
    width: int,
    *,
    kind: Kind | None = None,
    search: str = "",
    ascii: bool = False,
) -> tuple[Line, ...]:
    """Renders the help page for the view in ``context``, at most ``width`` cells wide.

    ``search`` keeps only the rows that contain all of its words, and shows their full help text.
    """
    words = search.lower().split()
    groups = help_groups(keymap, context, kind=kind, ascii=ascii, fold=not words)
    if words:
        return _search_results(groups, words, width)
    rows = [row for group in groups for row in (((group.title, _HEADING),), *_columns(group.rows, width), BLANK)]
    return tuple(rows[:-1])


def _columns(rows: Sequence[HelpRow], width: int) -> list[Line]:
    """Flows a group into as many columns as fit. Only a single column wraps."""
    for count in range(min(len(rows), width // _COLUMN, _MAX_COLUMNS), 1, -1):
        height = -(-len(rows) // count)
        columns = [_column(rows[at : at + height]) for at in range(0, len(rows), height)]
        widths = [max(map(line_width, column)) + GAP for column in columns]
        if max(widths) <= width // count:
            return side_by_side(columns, [width // count] * len(columns))
        if sum(widths) - GAP <= width:
            return side_by_side(columns, [*widths[:-1], widths[-1] - GAP])
    return [part for row in _column(rows) for part in wrap_line(row, width, indent=min(len(row[0][0]), width // 2))]


def _column(rows: Sequence[HelpRow]) -> list[Line]:
    key_width = max(len(row.key) for row in rows)
    return [_line(row, row.text, key_width) for row in rows]


def _key_width(group: HelpGroup) -> int:
    longest = max(len(row.key) for row in group.rows)
    return (
        _SYMBOL_WIDTH if longest == 1 and group.rows[0].style != "strong bold" else max(_KEY, min(_WIDEST_KEY, longest))
    )


def _line(row: HelpRow, text: str, key_width: int) -> Line:
    key_style, style = (row.style, "muted") if row.applies is True else ("faint", "faint")
    return (row.key.ljust(key_width) + " ", key_style), (text, style)


def _search_results(groups: Sequence[HelpGroup], words: Sequence[str], width: int) -> tuple[Line, ...]:
    rows: list[Line] = []
    for group in groups:
        hits = [row for row in group.rows if _matches(group, row, words)]
        if not hits:
            continue
        rows += [BLANK] if rows else []
        rows.append(((group.title, _HEADING),))
        for row in hits:
            description = row.message or row.text
            text = f"{description}  {row.extra}" if row.extra and row.message else description
            text += f"  ({row.applies})" if isinstance(row.applies, str) else ""
            key_width = _key_width(group)
            rows += wrap_line(_line(row, text, key_width), width, indent=min(key_width + 1, width // 2))
    if rows:
        return tuple(rows)
    none: Line = (("No key or text matches.", "bold"),)
    return (none, (("esc", "strong bold"), (" clears the search", "muted")))


def _matches(group: HelpGroup, row: HelpRow, words: Sequence[str]) -> bool:
    text = f"{group.title} {row.key} {row.text} {row.message} {row.extra}".lower()
    return all(word in text for word in words)
