"""Renders the help page, which lists the keyboard shortcuts, or only those that match a search."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model import Kind
from tui.actions.keys.help_rows import HelpGroup, HelpRow, help_groups
from tui.actions.keys.keymap import Keymap
from tui.actions.spec import ActionContext
from tui.text.fit import line_width, wrap_line
from tui.text.span import BLANK, Line
from tui.views.tabs import title

#: Minimum column width. As many columns as fit are shown, at most four.
_COLUMN = 34
_GAP = 2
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
    note = " is focused, so its keys come first. Dimmed keys are unavailable and show why."
    head = wrap_line(((title(context.location.view), "bold"), (note, "muted")), width)
    count = max(1, min(4, (width + _GAP) // (_COLUMN + _GAP)))
    column = (width - _GAP * (count - 1)) // count
    stacks = _spread([_block(group, column) for group in groups], count)
    return (*head, BLANK, *_side_by_side(stacks, column))


def _side_by_side(stacks: Sequence[list[Line]], column: int) -> list[Line]:
    rows: list[Line] = []
    for at in range(max(len(stack) for stack in stacks)):
        row: list[tuple[str, str]] = []
        used = 0
        for number, stack in enumerate(stacks):
            cell = stack[at] if at < len(stack) else BLANK
            if not cell:
                continue
            start = number * (column + _GAP)
            row += [(" " * (start - used), ""), *cell] if start > used else list(cell)
            used = start + line_width(cell)
        rows.append(tuple(row))
    return rows


def _block(group: HelpGroup, width: int) -> list[Line]:
    rows: list[Line] = [((group.title, _HEADING),)]
    for row in group.rows:
        rows += _lines(row, row.text, width, _key_width(group))
    return rows


def _key_width(group: HelpGroup) -> int:
    longest = max(len(row.key) for row in group.rows)
    return (
        _SYMBOL_WIDTH if longest == 1 and group.rows[0].style != "strong bold" else max(_KEY, min(_WIDEST_KEY, longest))
    )


def _lines(row: HelpRow, text: str, width: int, key_width: int) -> list[Line]:
    applies = row.applies is True
    if isinstance(row.applies, str):
        text = f"{text}  ({row.applies})"
    key = (row.key.ljust(key_width) + " ", row.style if applies else "faint")
    return wrap_line((key, (text, "muted" if applies else "faint")), width, indent=min(key_width + 1, width // 2))


def _spread(blocks: Sequence[list[Line]], count: int) -> list[list[Line]]:
    """Distributes the help sections over ``count`` columns in order, balancing the column heights."""
    lowest = max(len(block) for block in blocks)
    highest = sum(len(block) + 1 for block in blocks)
    while lowest < highest:
        middle = (lowest + highest) // 2
        if len(_fill(blocks, middle)) <= count:
            highest = middle
        else:
            lowest = middle + 1
    return _fill(blocks, lowest)


def _fill(blocks: Sequence[list[Line]], height: int) -> list[list[Line]]:
    stacks: list[list[Line]] = [[]]
    for block in blocks:
        stack = stacks[-1]
        if stack and len(stack) + 1 + len(block) > height:
            stack = []
            stacks.append(stack)
        stack += [BLANK, *block] if stack else block
    return stacks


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
            rows += _lines(row, text, width, _key_width(group))
    if rows:
        return tuple(rows)
    none: Line = (("No key or text matches.", "bold"),)
    return (none, (("esc", "strong bold"), (" clears the search", "muted")))


def _matches(group: HelpGroup, row: HelpRow, words: Sequence[str]) -> bool:
    text = f"{group.title} {row.key} {row.text} {row.message} {row.extra}".lower()
    return all(word in text for word in words)
