"""Builds descriptions from labelled facts, titled sections and small grids, wrapped to a width in cells."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from backends.model import Key, Kind
from backends.redaction import redacted_value
from backends.state.severity import rank
from backends.state.wording import listing
from tui.details.command import command_lines
from tui.look.symbols import health_state
from tui.tables.spec import RenderContext
from tui.text.fit import cut_line, fit, line_width, wrap, wrap_line
from tui.text.fit import width as text_width
from tui.text.span import BLANK, Line, Span, line

#: Cells from the start of a label to its value.
LABEL = 11
#: Minimum width of a grid column.
_MIN_COLUMN_WIDTH = 5


class Sheet:
    """Collects the rows of one description; sections are separated by a blank row."""

    def __init__(self, ctx: RenderContext, cells: int, *, full: bool = False, label: int = LABEL) -> None:
        """``full`` is for the describe page, where nothing is abbreviated.

        ``label`` is the width of the label column.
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
        """Adds ``label      value``, wrapped in the value column. An empty value is skipped."""
        row = line(*value)
        if not line_width(row):
            return
        room = max(self.cells - self.label, 8)
        for index, part in enumerate(wrap_line(row, room)):
            head = label if index == 0 else ""
            self.rows.append((*fit(((head, "muted"),), self.label - 1), (" ", ""), *part))

    def head(self, title: str, right: str | Line = "") -> None:
        """Starts a section. ``right`` is right-aligned, and muted if it is a plain string."""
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
        """Adds text from the engine in full, preserving its line breaks."""
        pad: Line = ((" " * indent, ""),) if indent else ()
        self.rows += [(*pad, (row, style)) for row in wrap(text, max(self.cells - indent, 8))]

    def grid(
        self, heads: Sequence[str], rows: Iterable[Sequence[Line | str]], aligns: str = "", cuts: str = ""
    ) -> None:
        """Adds a section laid out in columns; the first heading is its title."""
        self.gap()
        self.rows += grid(heads, rows, self.cells, aligns, cuts)

    def more(self, count: int) -> None:
        """Adds ``12 more`` if rows were omitted from a list."""
        if count > 0:
            self.text((f"{count} more", "muted"))

    def environment(self, env: Sequence[str]) -> None:
        """Environment variables: all with their values on the describe page, else some names."""
        if not self.full:
            self.fact("env", listing([pair.partition("=")[0] for pair in env], max_items=6) if env else "")
            return
        for index, pair in enumerate(env):
            name, equals, value = pair.partition("=")
            self.fact("env" if index == 0 else "", (name + equals, "muted"), redacted_value(name, value))

    def pairs(self, label: str, values: Mapping[str, str]) -> None:
        """Adds labels or options, one per row; without ``label`` they start at the margin."""
        for index, (key, value) in enumerate(sorted(values.items())):
            value = redacted_value(key, value)
            if label:
                self.fact(label if index == 0 else "", (f"{key}=", "muted"), value)
            else:
                self.text((f"{key}=", "muted"), value, hang=2)

    def traffic(self, key: Key) -> None:
        """Adds an object's inbound and outbound connections, if traffic has been sampled."""
        sample = self.ctx.traffic(key.kind is not Kind.SERVICE)
        if sample is not None:
            from tui.details.traffic import traffic_summary

            traffic_summary(self, sample, key)

    def command(self, command: str) -> None:
        """Adds the equivalent command, which ends every description."""
        if not command:
            return
        self._command_head()
        self.rows += command_lines(command, self.cells)

    def _command_head(self) -> None:
        """On the describe page ``c`` copies the page instead."""
        key = ((self.ctx.hint("c"), "strong bold"), (" copies", "muted"))
        self.head("Equivalent command", () if self.full else key)

    def creation_command(self, key: Key, start: str) -> str:
        """Adds and returns the command that recreates an object. Only ``start`` is shown until it has loaded."""
        command, note = self.ctx.commands.get(key, ("", ""))
        hint = self.ctx.hint
        self._command_head()
        self.rows += command_lines(command or f"{start} …", self.cells)
        if note:
            self.text((note, "warn"))
        if command:
            self.text((hint("^y"), "strong bold"), (" copies it with its secrets", "muted"))
        elif not self.full:
            self.text((hint("d"), "strong bold"), (" shows all of it", "muted"))
        return command


def grid(
    heads: Sequence[str], rows: Iterable[Sequence[Line | str]], cells: int, aligns: str = "", cuts: str = ""
) -> list[Line]:
    """Lays out columns two cells apart within ``cells``; the first heading is bold, the others faint.

    If the columns do not fit, the widest shrinks first. A right-aligned last column is pushed to the edge.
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
    """Parts of a row ``gap`` apart; empty ones are left out."""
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
    """Returns a muted label and its value: ``endpoint vip``."""
    return line((f"{label} ", "muted"), value)


def tally(counts: Mapping[str, int]) -> Line:
    """``✗ 1 failing  ● 3 healthy``: objects by their state, the worst first."""
    ordered = sorted(counts.items(), key=lambda item: (rank(item[0]), item[0]))
    return spaced(*(health_state(word, f"{count} {word}") for word, count in ordered), gap=2)


def one_row(label: str, *value: str | Span | Line, cells: int, width: int = 10) -> Line:
    """Returns a fact for a compact detail: one row, truncated at the end."""
    return cut_line((*fit(((label, "muted"),), max(width, len(label) + 1)), *line(*value)), cells)


def host(address: str) -> str:
    """``10.0.9.5/24`` without its prefix length."""
    return address.partition("/")[0]


def abbreviate_addresses(addresses: Sequence[str]) -> list[str]:
    """Shortens each address that differs from the previous one only in its last part: ``10.0.9.5``, ``.6``."""
    out: list[str] = []
    before = ""
    for address in (host(a) for a in addresses):
        start = address.rpartition(":" if ":" in address else ".")[0]
        out.append(last_octet(address) if start and start == before else address)
        before = start or before
    return out


def last_octet(address: str) -> str:
    """``.5`` of an IPv4 address, what follows the last colon (``:5``) of an IPv6 one."""
    plain = host(address)
    sign = ":" if ":" in plain else "."
    return sign + plain.rpartition(sign)[2] if plain else ""
