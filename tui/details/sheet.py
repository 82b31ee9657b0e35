"""Layout helpers for detail panes: labelled values, titled sections and small tables, wrapped to a width."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from backends.model import Key, Kind
from backends.redaction import redacted_value
from backends.state.severity import rank
from backends.state.wording import listing
from tui.details.command import command_lines
from tui.render import RenderContext
from tui.text.fit import cut_line, fit, line_width, wrap, wrap_line
from tui.text.fit import width as text_width
from tui.text.span import BLANK, Line, Span, line
from tui.text.symbols import health_state

#: Cells from the start of a label to its value.
LABEL = 11
#: Minimum width of a grid column.
_MIN_COLUMN_WIDTH = 5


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

    def head(self, title: str, right: str | Line = "") -> None:
        """Starts a section with a heading. ``right`` is a right-aligned note on the heading's row."""
        self.gap()
        tail: Line = ((right, "muted"),) if isinstance(right, str) else right
        room = self.cells - line_width(tail) - (2 if line_width(tail) else 0)
        if room < line_width(((title, ""),)):
            tail, room = (), self.cells
        self.rows.append((*fit(((title, "strong bold"),), room), *((("  ", ""), *tail) if line_width(tail) else ())))

    def gap(self) -> None:
        """Adds a blank row unless the last one is blank."""
        if self.rows and self.rows[-1] != BLANK:
            self.rows.append(BLANK)

    def text(self, *parts: str | Span | Line, indent: int = 0, hang: int = 0) -> None:
        """Adds wrapped text, indented by ``indent`` cells and by ``hang`` more after the first row."""
        pad: Line = ((" " * indent, ""),) if indent else ()
        for part in wrap_line(line(*parts), max(self.cells - indent, 8), indent=hang):
            self.rows.append((*pad, *part))

    def verbatim(self, text: str, style: str = "", indent: int = 0) -> None:
        """Adds text, such as an error message, without shortening it. Keeps its line breaks and wraps long lines."""
        pad: Line = ((" " * indent, ""),) if indent else ()
        self.rows += [(*pad, (row, style)) for row in wrap(text, max(self.cells - indent, 8))]

    def grid(
        self, heads: Sequence[str], rows: Iterable[Sequence[Line | str]], aligns: str = "", cuts: str = ""
    ) -> None:
        """Adds a table as a new section.

        ``aligns`` and ``cuts`` (where to truncate) take one letter per column: ``"lr"`` means left, then right.
        ``cuts`` also accepts ``m`` for middle.
        """
        self.gap()
        self.rows += grid(heads, rows, self.cells, aligns, cuts)

    def more(self, count: int) -> None:
        """Adds a row such as ``12 more`` below a shortened list; does nothing unless ``count`` is positive."""
        if count > 0:
            self.text((f"{count} more", "muted"))

    def environment(self, env: Sequence[str]) -> None:
        """Adds a row with the names of the first few environment variables.

        If ``self.full`` is set, lists every variable with its value instead. Secret values are redacted.
        """
        if not self.full:
            self.fact("env", listing([pair.partition("=")[0] for pair in env], max_items=6) if env else "")
            return
        for index, pair in enumerate(env):
            name, equals, value = pair.partition("=")
            self.fact("env" if index == 0 else "", (name + equals, "muted"), redacted_value(name, value))

    def pairs(self, label: str, values: Mapping[str, str]) -> None:
        """Adds ``key=value`` rows, such as Docker labels or driver options, with secrets redacted.

        ``label`` is shown to their left; if it is empty, the rows are not indented.
        """
        for index, (key, value) in enumerate(sorted(values.items())):
            value = redacted_value(key, value)
            if label:
                self.fact(label if index == 0 else "", (f"{key}=", "muted"), value)
            else:
                self.text((f"{key}=", "muted"), value, hang=2)

    def traffic(self, key: Key) -> None:
        """Adds the inbound and outbound network connections of the object ``key`` to the detail pane.

        Adds nothing if no traffic has been measured yet.
        """
        sample = self.ctx.traffic(key.kind is not Kind.SERVICE)
        if sample is not None:
            from tui.details.traffic import traffic_summary

            traffic_summary(self, sample, key)

    def command(self, command: str) -> None:
        """Adds the "Equivalent command" section, which shows a docker command at the end of the pane."""
        if not command:
            return
        self._command_head()
        self.rows += command_lines(command, self.cells)

    def _command_head(self) -> None:
        """Adds the heading "Equivalent command", with a hint that the ``c`` key copies the command.

        The hint is omitted on the full-screen page of an object, because ``c`` copies the whole page there.
        """
        key = ((self.ctx.hint("c"), "strong bold"), (" copy", "muted"))
        self.head("Equivalent command", () if self.full else key)

    def creation_command(self, key: Key, start: str) -> str:
        """Shows the docker command that would recreate an object, and returns it (empty until it has loaded).

        Meanwhile, ``start`` is shown as a placeholder, such as ``docker run``.
        """
        command, note = self.ctx.commands.get(key, ("", ""))
        hint = self.ctx.hint
        self._command_head()
        self.rows += command_lines(command or f"{start} …", self.cells)
        if note:
            self.text((note, "warn"))
        if command:
            self.text((hint("^y"), "strong bold"), (" copy including secrets", "muted"))
        elif not self.full:
            self.text((hint("d"), "strong bold"), (" show full command", "muted"))
        return command


def grid(
    heads: Sequence[str], rows: Iterable[Sequence[Line | str]], cells: int, aligns: str = "", cuts: str = ""
) -> list[Line]:
    """Renders a table at most ``cells`` characters wide, if its columns can shrink that far.

    ``aligns`` and ``cuts`` have one letter per column. ``aligns="lr"`` aligns the first column left and the second
    right. ``cuts="lmr"`` truncates the first on the left, the second in the middle and the third on the right.
    """
    body = [[((cell, ""),) if isinstance(cell, str) else cell for cell in row] for row in rows]
    title: list[Line] = [((head, "strong bold" if index == 0 else "faint"),) for index, head in enumerate(heads)]
    table = [title, *body] if any(heads) else body
    count = max((len(row) for row in table), default=0)
    sizes = [max((line_width(row[i]) for row in table if i < len(row)), default=0) for i in range(count)]
    gap = 2
    while sum(sizes) + gap * (count - 1) > cells:
        widest = max(range(count), key=lambda i: sizes[i])
        if sizes[widest] <= _MIN_COLUMN_WIDTH:
            break
        sizes[widest] -= 1
    spare = cells - sum(sizes) - gap * (count - 1)
    if spare > 0 and count > 1 and _at(aligns, count - 1, "l") == "r":
        sizes[-2] += spare
    out: list[Line] = []
    for row in table:
        spans: list[Span] = []
        for index, cell in enumerate(row):
            if index:
                spans.append((" " * gap, ""))
            align, cut = _at(aligns, index, "l"), _at(cuts, index, "r")
            shown = cut_line(cell, sizes[index], "l" if cut == "l" else "m" if cut == "m" else "r")
            spans += fit(shown, sizes[index], "r" if align == "r" else "l")
        out.append(cut_line(tuple(spans), cells))
    return out


def _at(marks: str, index: int, default: str) -> str:
    return marks[index] if index < len(marks) and marks[index] != " " else default


def spaced(*parts: str | Span | Line, gap: int = 3) -> Line:
    """Joins the non-empty parts, ``gap`` cells apart."""
    out: list[Span] = []
    for part in parts:
        row = line(part)
        if line_width(row):
            if out:
                out.append((" " * gap, ""))
            out += row
    return tuple(out)


def hanging_rows(mark: Span, text: str, cells: int, style: str = "", *, limit: int = 0) -> list[Line]:
    """Wraps text with a hanging indent after a symbol or label."""
    pad: Span = (" " * text_width(mark[0]), "")
    rows = wrap(text, cells - len(pad[0]), limit=limit)
    return [(mark if number == 0 else pad, (row, style)) for number, row in enumerate(rows)]


def labelled(label: str, value: str | Line) -> Line:
    """Formats a muted label followed by a space and ``value``."""
    return line((f"{label} ", "muted"), value)


def tally(counts: Mapping[str, int]) -> Line:
    """Formats counts by state, worst first: ``✗ 1 failing  ● 3 healthy``."""
    ordered = sorted(counts.items(), key=lambda item: (rank(item[0]), item[0]))
    return spaced(*(health_state(word, f"{count} {word}") for word, count in ordered), gap=2)


def one_row(label: str, *value: str | Span | Line, cells: int, width: int = 10) -> Line:
    """Formats a label and a value as a single row for the compact detail pane, truncated to ``cells`` columns."""
    return cut_line((*fit(((label, "muted"),), max(width, len(label) + 1)), *line(*value)), cells)


def host(address: str) -> str:
    """Strips the prefix length from an address such as ``10.0.9.5/24``."""
    return address.partition("/")[0]


def last_octet(address: str) -> str:
    """Returns the last part of an address with its separator: ``.5`` for IPv4, ``:5`` for IPv6."""
    plain = host(address)
    sign = ":" if ":" in plain else "."
    return sign + plain.rpartition(sign)[2] if plain else ""
