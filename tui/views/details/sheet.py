"""Layout helpers for detail panes: labelled values, titled sections and small tables, wrapped to a width."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from backends.model import Key
from backends.state.severity import rank
from backends.util.redaction import redacted_map
from backends.util.wording import listing
from tui.text.fit import cut_line, fit, line_width, wrap, wrap_line, wrapped
from tui.text.fit import width as text_width
from tui.text.line_edit import LineEdit
from tui.text.names import shorten_line, shorten_name, shorten_names, styled_like
from tui.text.span import BLANK, Line, Span, line, plain
from tui.text.symbols import health_state, sym
from tui.views.details.command import command_lines
from tui.views.render import Detail, RenderContext

#: Width of the label column, in characters.
LABEL = 11
#: Rows that wrapped text may fill in the compact detail pane, and width of its labels.
_COMPACT_ROWS, _COMPACT_LABEL = 5, 10
#: Names in a row are shortened to this width before the row loses its end.
_LONG_NAME = 26
#: Minimum width of a grid column.
_MIN_COLUMN_WIDTH = 5
#: Number of dots shown for hidden input, regardless of its length.
_DOTS = 12
#: Shown instead of an empty list.
NONE: Span = ("none", "muted")


class Sheet:
    """Builds the text that describes an object, as in a detail pane: labelled values, sections and tables."""

    def __init__(self, ctx: RenderContext, cells: int, *, full: bool = False, label: int = LABEL) -> None:
        """``cells`` is the total width and ``label`` is the width of the label column.

        Set ``full`` for the full-screen view, which shows more detail.
        """
        self.ctx = ctx
        self.cells = max(cells, 20)
        self.full = full
        self.label = label
        self.rows: list[Line] = []

    @property
    def lines(self) -> tuple[Line, ...]:
        return tuple(self.rows)

    def fact(self, label: str, *value: str | Span | Line) -> None:
        """Adds a row with a label and a value, wrapping the value within its column. Skips an empty value."""
        row = line(*value)
        if not line_width(row):
            return
        room = max(self.cells - self.label, 8)
        for index, part in enumerate(wrap_line(row, room)):
            head = label if index == 0 else ""
            self.rows.append((*fit(((head, "muted"),), self.label - 1), (" ", ""), *part))

    def facts(self, label: str, values: Iterable[str | Span | Line]) -> None:
        """Adds a row for each value, with the label on the first."""
        for index, value in enumerate(values):
            self.fact("" if index else label, value)

    def head(self, title: str, right: str | Line = "") -> None:
        """Starts a section with a heading. ``right`` is a right-aligned note on the heading's row."""
        self.gap()
        tail: Line = ((right, "muted"),) if isinstance(right, str) else right
        room = self.cells - line_width(tail) - (2 if line_width(tail) else 0)
        if room < line_width(((title, ""),)):
            tail, room = (), self.cells
        self.rows.append((*fit(((title, "strong bold"),), room), *((("  ", ""), *tail) if line_width(tail) else ())))

    def gap(self) -> None:
        """Adds a blank row, unless there are no rows yet or the last row is already blank."""
        if self.rows and self.rows[-1] != BLANK:
            self.rows.append(BLANK)

    def text(self, *parts: str | Span | Line, indent: int = 0, hang: int = 0) -> None:
        """Adds wrapped text.

        All rows are indented by ``indent`` columns. Rows after the first are indented by a further ``hang`` columns.
        """
        pad: Line = ((" " * indent, ""),) if indent else ()
        for part in wrap_line(line(*parts), max(self.cells - indent, 8), indent=hang):
            self.rows.append((*pad, *part))

    def note(self, text: str, indent: int = 0, hang: int = 0) -> None:
        """Adds wrapped text in a dimmed style."""
        self.text((text, "muted"), indent=indent, hang=hang)

    def section(self, title: str, *paragraphs: str | Line, right: str | Line = "", hang: int = 0) -> None:
        """Adds a heading and its paragraphs. Does nothing if every paragraph is empty."""
        if any(paragraphs):
            self.head(title, right)
            for paragraph in paragraphs:
                self.text(paragraph, hang=hang)

    def quote(self, title: str, text: str, style: str = "", right: str = "") -> None:
        """Adds a heading followed by unabridged text, such as an error message. Does nothing if ``text`` is empty."""
        if text:
            self.head(title, right)
            self.verbatim(text, style)

    def verbatim(self, text: str, style: str = "", indent: int = 0) -> None:
        """Adds text, such as an error message, without shortening it. Keeps its line breaks and wraps long lines."""
        pad: Line = ((" " * indent, ""),) if indent else ()
        self.rows += [(*pad, (row, style)) for row in wrap(text, max(self.cells - indent, 8))]

    def grid(
        self, heads: Sequence[str], rows: Iterable[Sequence[Line | str]], aligns: str = "", cuts: str = ""
    ) -> None:
        """Adds a table as a new section; see the function ``grid``."""
        self.gap()
        self.rows += grid(heads, rows, self.cells, aligns, cuts)

    def first[T](self, items: Sequence[T], limit: int) -> Sequence[T]:
        """Returns the first ``limit`` items. In the full-screen view (``self.full``), returns all items."""
        return items if self.full else items[:limit]

    def more(self, count: int) -> None:
        """Adds a row such as ``12 more`` below a shortened list; does nothing unless ``count`` is positive."""
        if count > 0:
            self.note(f"{count} more")

    def environment(self, env: Sequence[str]) -> None:
        """Adds a row with the names of the first few environment variables.

        If ``self.full`` is set, lists every variable with its value instead.
        """
        pairs = [pair.partition("=") for pair in env]
        if self.full:
            self.facts("env", (line((name + eq, "muted"), value) for name, eq, value in pairs))
        else:
            self.fact("env", listing([name for name, _, _ in pairs], max_items=6))

    def command(self, command: str) -> None:
        """Adds the "Equivalent command" section, with a hint that the ``c`` key copies the command.

        The hint is omitted on the full-screen page of an object, because ``c`` copies the whole page there.
        """
        if command:
            self.head("Equivalent command", () if self.full else self.ctx.key_hint("c", "copy"))
            self.rows += command_lines(command, self.cells)

    def detail(self, title: str, compact: Iterable[Line], command: str) -> Detail:
        """Adds an "Equivalent command" section with ``command``, and returns the finished detail pane.

        ``compact`` is the short version of the text, for small terminals.
        """
        self.command(command)
        return Detail(title, self.lines, filled(compact, self.cells), command)

    def recreating_detail(self, title: str, compact: Iterable[Line], key: Key, start: str) -> Detail:
        """Adds the docker command that would recreate an object, and returns the finished detail pane.

        ``key`` identifies the object. The command is loaded in the background. ``start`` is the text to show while it
        loads, such as ``docker run``.
        """
        if self.ctx.replay:  # the command needs docker inspect, which a replay cannot run
            return self.detail(title, compact, "")
        command, note = self.ctx.commands.get(key, ("", ""))
        self.command(command or f"{start} …")
        if note:
            self.text((note, "warn"))
        if command:
            self.text(self.ctx.key_hint("^y", "copy including secrets"))
        elif not self.full:
            self.text(self.ctx.key_hint("d", "show full command"))
        return Detail(title, self.lines, filled(compact, self.cells), command, key)


def grid(
    heads: Sequence[str], rows: Iterable[Sequence[Line | str]], cells: int, aligns: str = "", cuts: str = ""
) -> list[Line]:
    """Renders a table at most ``cells`` characters wide, if its columns can shrink that far.

    ``aligns`` and ``cuts`` have one letter per column. ``aligns="lr"`` aligns the first column left and the second
    right. In ``cuts``, ``m`` marks names and ``l`` images or paths; other columns are cut at the end.
    """
    body = [[((cell, ""),) if isinstance(cell, str) else cell for cell in row] for row in rows]
    title: list[Line] = [((head, "strong bold" if index == 0 else "faint"),) for index, head in enumerate(heads)]
    table = [title, *body] if any(heads) else body
    count = max((len(row) for row in table), default=0)
    sizes = [max((line_width(row[i]) for row in table if i < len(row)), default=0) for i in range(count)]
    gap = 2
    if (
        count > 2
        and cuts[count - 1 :] == "l"
        and sum(sizes[:-1]) + gap * (count - 1) + min(sizes[-1], _LONG_NAME) > cells
    ):
        # Images in the last column move below their rows.
        upper = grid(heads[:-1], [row[:-1] for row in body], cells, aligns, cuts[:-1])
        lower = [(), *grid((), [("", row[-1]) for row in body], cells, cuts=" l")]
        return [row for pair in zip(upper, lower[-len(upper) :], strict=True) for row in pair if row]
    while sum(sizes) + gap * (count - 1) > cells:
        widest = max(range(count), key=lambda i: sizes[i])
        if sizes[widest] <= _MIN_COLUMN_WIDTH:
            break
        sizes[widest] -= 1
    spare = cells - sum(sizes) - gap * (count - 1)
    if spare > 0 and count > 1 and aligns[count - 1 : count] == "r":
        sizes[-2] += spare
    names = {
        index: shorten_names((plain(row[index]) for row in table if index < len(row)), sizes[index])
        for index, cut in enumerate(cuts[:count])
        if cut in "lm"
    }
    out: list[Line] = []
    for row in table:
        spans: list[Span] = []
        for index, cell in enumerate(row):
            if index:
                spans.append((" " * gap, ""))
            shown = styled_like(cell, names[index][plain(cell)]) if index in names else cell
            spans += fit(shown, sizes[index], "r" if aligns[index : index + 1] == "r" else "l")
        out.append(cut_line(tuple(spans), cells))
    return out


def spaced(*parts: str | Span | Line, gap: int = 3) -> Line:
    """Joins the non-empty pieces of styled text into one line, separated by ``gap`` spaces."""
    out: list[Span] = []
    for part in parts:
        row = line(part)
        if line_width(row):
            if out:
                out.append((" " * gap, ""))
            out += row
    return tuple(out)


def hanging_rows(mark: Span, text: str, cells: int, style: str = "", *, limit: int = 0) -> list[Line]:
    """Wraps ``text`` with a hanging indent.

    ``mark`` is a symbol or label that starts the first row. The other rows are indented by its width.
    """
    pad: Span = (" " * text_width(mark[0]), "")
    rows = wrap(text, cells - len(pad[0]), limit=limit)
    return [(mark if number == 0 else pad, (row, style)) for number, row in enumerate(rows)]


def labelled(label: str, value: str | Line) -> Line:
    """Formats a dimmed label followed by a space and ``value``. Returns an empty line if ``value`` is empty."""
    return line((f"{label} ", "muted"), value) if value else ()


def commas(*parts: str) -> str:
    """Joins the non-empty parts with commas."""
    return ", ".join(filter(None, parts))


def pairs(values: Mapping[str, str]) -> list[Line]:
    """Formats Docker labels or driver options as ``key=value``, sorted, with secrets redacted."""
    return [line((f"{key}=", "muted"), value) for key, value in sorted(redacted_map(values).items())]


def tally(counts: Mapping[str, int]) -> Line:
    """Formats counts by state, worst first: ``✗ 1 failing  ● 3 healthy``."""
    ordered = sorted(counts.items(), key=lambda item: (rank(item[0]), item[0]))
    return spaced(*(health_state(status, f"{count} {status}") for status, count in ordered), gap=2)


def one_row(label: str, *value: str | Span | Line, cells: int = 0, width: int = _COMPACT_LABEL) -> Line:
    """Formats a label and a value for the compact detail pane. Without ``cells``, ``Sheet.detail`` fits the row."""
    row = (*fit(((label, "muted"),), max(width, len(label) + 1)), *line(*value))
    return _squeezed(row, cells) if cells else row


def excerpt(text: str, cells: int, style: str = "", *, limit: int) -> list[Line]:
    """Wraps a message into ``limit`` rows. If it needs more, its images and paths are shortened before its end."""
    if len(wrap(text, cells)) > limit:
        text = re.sub(r"\S+", lambda word: shorten_name(word[0], cells // 2) if "/" in word[0] else word[0], text)
    return wrapped(text, cells, style, limit=limit)


def _squeezed(row: Line, cells: int) -> Line:
    """Shortens the long names in a row, and only then cuts its end."""
    if line_width(row) > cells:
        row = shorten_line(row, max(cells, sum(min(len(word), _LONG_NAME) + 1 for word in plain(row).split(" ")) - 1))
    return cut_line(row, cells)


def filled(compact: Iterable[Line], cells: int) -> tuple[Line, ...]:
    """Wraps the long rows of a compact detail pane while it has free rows, and shortens the others."""
    rows, out = list(compact), list[Line]()
    for at, row in enumerate(rows, 1):
        parts = wrap_line(row, cells, indent=_COMPACT_LABEL) if line_width(row) > cells else [row]
        free = _COMPACT_ROWS - len(out) - len(rows) + at
        if 1 < free < len(parts):
            parts[free - 1 :] = [cut_line(line(parts[free - 1], " …"), cells)]
        out += parts if len(parts) <= free else [_squeezed(row, cells)]
    return tuple(out)


def field_row(edit: LineEdit, cells: int, *, hidden: bool, active: bool) -> Line:
    """Renders an input line on a tinted background.

    With ``hidden``, as for a password, the text is shown as a fixed number of dots.
    """
    style = "strong on_fieldf" if active else "on_field"
    room = max(4, cells - 2)
    bar = (sym("cursor") if active else " ", f"accent {style.split()[-1]}")
    if hidden:
        edit = LineEdit.of("•" * _DOTS if edit.text else "")
    return line(bar, edit.render(room + 1, style, active=active, pad=True))


def host(address: str) -> str:
    """Strips the prefix length from an address such as ``10.0.9.5/24``."""
    return address.partition("/")[0]
