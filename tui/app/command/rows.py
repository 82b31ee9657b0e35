"""Pure functions that render the ``:`` command line and the completions, preview and error marker above it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from tui.text.fit import cut_line, fit, line_width, width
from tui.text.hints import keys
from tui.text.line_edit import LineEdit, scroll_offset, scrolled
from tui.text.names import shorten_names
from tui.text.span import Line, Span, line
from tui.text.symbols import sym

if TYPE_CHECKING:
    from tui.actions.line.context import Suggestion

#: Completions shown at once.
MAX_COMPLETIONS = 6


class CommandLineState(Struct, frozen=True):
    text: str
    candidates: Sequence[Suggestion]
    at: int
    """Index of the selected completion in ``candidates``."""
    preview: Sequence[tuple[str, str]]
    """Preview or error rows, as (text, style)."""
    error_span: tuple[int, int] = (-1, -1)
    """Start and end offsets of the error in the line."""
    form: bool = False
    """Whether the typed Docker command can be opened as a form."""
    cursor: int | None = None
    """Offset of the cursor; ``None`` at the end of the line."""


def first_shown(selected: int) -> int:
    """Returns the index of the first visible completion. The list scrolls to keep the selected completion in view."""
    return max(0, selected - MAX_COMPLETIONS + 1)


def pane_rows(state: CommandLineState, cells: int, room: int) -> list[tuple[Line, str]]:
    """Renders the completions, preview and key hints above the ``:`` prompt as (line, background) pairs.

    ``cells`` is the width of the pane. ``room`` is the width of the input field.
    """
    first = first_shown(state.at)
    visible = state.candidates[first : first + MAX_COMPLETIONS]
    title = visible[0].title if visible else "Commands"
    rows: list[tuple[Line, str]] = [(_rule(title, cells, len(visible), len(state.candidates)), "on_raised")]
    names = min(max((width(one.text) for one in visible), default=0) + 2, max(12, cells * 3 // 5))
    # The descriptions give way to a name and tag, but not to a registry or folder.
    essential = max((width(one.text.rpartition("/")[2]) for one in visible), default=0) + 2
    names = max(names, min(31, cells // 3), min(essential, cells - 12))
    short = shorten_names((one.text for one in visible), names)
    for number, suggestion in enumerate(visible, first):
        selected = number == state.at
        row = _row(suggestion, short[suggestion.text], state.text, names, cells, selected)
        rows.append((row, "on_sel" if selected else "on_raised"))
    rows.append(((), "on_raised"))
    rows += [(((f"  {text}", style),), "on_raised") for text, style in state.preview]
    rows.append((_hints(state, cells), "on_raised"))
    marker = marker_row(state, room)
    if marker:
        rows.append((marker, "on_raised"))
    return rows


def _hints(state: CommandLineState, cells: int) -> Line:
    pairs = [("tab", "accept" if state.candidates and state.candidates[0].is_word else "complete")]
    pairs += [("enter", "run"), ("^e", "form")] if state.form else [("enter", "run")]
    hint = keys(*pairs, ("↑", "history"), ("esc", "close"))
    tail: Line = (("   or a docker command", "muted"),)
    free = cells - line_width(hint) - 4
    return line("  ", hint, tail) if free >= line_width(tail) and not state.form else cut_line(line("  ", hint), cells)


def marker_row(state: CommandLineState, room: int) -> Line:
    """Returns a row of ``▾`` marks that point at the error in the command line below.

    The row is empty if the error's position is unknown or scrolled out of view.
    """
    start, end = state.error_span
    if start < 0:
        return ()
    edit = LineEdit(state.text, len(state.text) if state.cursor is None else state.cursor)
    left = width(state.text[:start]) - scroll_offset(edit.spans(), room + 1)
    cells = max(1, width(state.text[start:end]))
    if left + cells <= 0:
        return ()
    cells, left = cells + min(0, left), max(0, left)
    return ((" " * (2 + left), ""), (sym("sorted") * cells, "err"))


def _rule(title: str, cells: int, shown: int, total: int) -> Line:
    thin = sym("thin")
    right = f" {shown} of {total} " if shown < total else f" {total} "
    fill = max(0, cells - 6 - width(title) - len(right))
    return (
        (thin * 2, "accent"),
        (f" {title} ", "strong bold"),
        (thin * fill, "accent"),
        (right, "muted"),
        (thin * 2, "accent"),
    )


def _row(suggestion: Suggestion, shown: str, text: str, names: int, cells: int, selected: bool) -> Line:
    if suggestion.is_word:
        name = fit(_highlight_match(shown, suggestion.typed, selected), names)
    else:
        name = (
            (":", "muted"),
            *fit(_highlight_match(shown.removeprefix(":"), text.strip(), selected), names - 1),
        )
    description = fit(((suggestion.description, "muted"),), max(0, cells - names - 12))
    bar: Span = (sym("cursor") if selected else " ", "accent")
    return (bar, (" ", ""), *name, ("  ", ""), *description, (suggestion.key.rjust(6), "strong bold"), ("  ", ""))


def _highlight_match(shown: str, typed: str, selected: bool) -> Line:
    """Returns a completion's text with the part that matches ``typed`` highlighted."""
    at = shown.lower().find(typed.lower()) if typed else -1
    rest = "strong bold" if selected else ""
    if at < 0:
        return ((shown, rest),)
    end = at + len(typed)
    return ((shown[:at], rest), (shown[at:end], "accent bold"), (shown[end:], rest))


def typed_row(edit: LineEdit, ghost: str, room: int, error_span: tuple[int, int]) -> Line:
    """Renders the ``:`` command line with its cursor.

    ``ghost`` is the rest of the selected completion, shown dimmed after the typed text.
    """
    before, at, after = edit.parts
    cursor = (at or ghost[:1] or " ", "reverse")
    row = line(*_marked(before, 0, error_span), cursor, *_marked(after, len(before) + 1, error_span))
    return line((sym("cursor"), "accent"), (":", "muted"), scrolled(row, room + 1), (ghost[1:], "muted"))


def _marked(part: str, offset: int, error_span: tuple[int, int]) -> Line:
    """Styles one part of the command line, underlining the characters that lie within ``error_span``.

    ``offset`` is where ``part`` starts in the command line.
    """
    start, end = (max(0, min(len(part), position - offset)) for position in error_span)
    if error_span[0] < 0 or start >= end:
        return ((part, "strong bold"),)
    return ((part[:start], "strong bold"), (part[start:end], "err underline"), (part[end:], "strong bold"))
