"""Renders an entry of a log: time, source, level, text with hits, wrapped or cut."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from backends.api import LogLine
from backends.model import Snapshot
from tui.details.container import container_name
from tui.logs.ansi import last_state, spans, strip
from tui.logs.buffer import Entry, LogNote
from tui.logs.fields import level, readable
from tui.text.clean import clean
from tui.text.fit import cut_line, width
from tui.text.search import CURRENT, HIT, marked
from tui.text.span import Line, Span, plain

#: Characters of a line that are laid out where it gets one row; enough for one that is mostly escape sequences.
_UNWRAPPED = 4096


@dataclass(frozen=True, slots=True)
class LogLook:
    """Display options of the reader."""

    times: bool = True
    wrap: bool = True
    sources: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """Source id → (label, style); empty hides the column, as for a single container."""
    source_width: int = 0
    narrow: bool = False
    """80 columns: seconds without fractions."""
    ascii: bool = False
    raw: bool = False
    """Structured and rewritten lines as they are."""
    local: Callable[[float], time.struct_time] = time.localtime


def stamp(seconds: float | None, look: LogLook) -> str:
    """``14:32:06.610``, or without the fraction where it is narrow."""
    if seconds is None:
        return " " * (8 if look.narrow else 12)
    parts = look.local(seconds)
    whole = f"{parts.tm_hour:02}:{parts.tm_min:02}:{parts.tm_sec:02}"
    return whole if look.narrow else f"{whole}.{int(seconds * 1000) % 1000:03}"


def _with_hits(text: Line, pattern: re.Pattern[str] | None, current: bool) -> Line:
    words, style = plain(text), CURRENT if current else HIT
    spots = (
        [(start, end, style) for start, end in (m.span() for m in pattern.finditer(words)) if end > start]
        if pattern
        else []
    )
    if current and not spots:
        # Found by what is not shown, such as a level: its first word tells where one is.
        spots = [(0, max(1, len(words.split(" ", 1)[0])), style)]
    return marked(text, spots)


def _fold(body: Line, first: int, rest: int) -> list[list[Span]]:
    """Breaks spans at cell widths; log lines are broken anywhere, since they are not prose."""
    rows: list[list[Span]] = [[]]
    room = first
    for text, style in body:
        while text:
            if text.isascii():
                head = text[:room]
            else:
                count = cells = 0
                for char in text:
                    cells += width(char)
                    if cells > room:
                        break
                    count += 1
                head = text[:count]
            if head:
                rows[-1].append((head, style))
                room -= width(head)
            text = text[len(head) :]
            if text:
                rows.append([])
                room = max(rest, 2)
    return rows


def rows(
    entry: Entry, look: LogLook, columns: int, pattern: re.Pattern[str] | None = None, current: bool = False
) -> list[Line]:
    """The screen rows of one entry, each at most ``columns`` wide."""
    if isinstance(entry, LogNote):
        dash = "-" if look.ascii else "╌"
        text = clean(entry.text)
        side = max((columns - width(text) - 2) // 2, 2)
        row: Line = ((dash * side + " ", "line"), (text, entry.style), (" " + dash * side, "line"))
        return [cut_line(row, columns)]
    head: list[Span] = []
    if look.times:
        head.append((stamp(entry.time, look) + ("  " if not look.narrow else " "), "faint"))
    if look.source_width:
        label, style = look.sources.get(entry.source, (entry.source[:12], "muted"))
        label = clean(label)
        head.append((label[: look.source_width].ljust(look.source_width) + "  ", style))
    taken = sum(width(text) for text, _ in head)
    raw = entry.text if look.raw else last_state(entry.text)
    fields = None if look.raw else readable(raw)
    if not look.wrap:
        raw = raw[: max(_UNWRAPPED, columns * 4)]
    style = level(strip(raw)) if fields is None else ""
    body: Line = tuple(
        (clean(text), f"{style} {own}".strip() if own != style else own) for text, own in fields or spans(raw)
    )
    if pattern is not None or current:
        body = _with_hits(body, pattern, current)
    if not look.wrap:
        return [cut_line((*head, *body), columns)]
    room = max(columns - taken, 10)
    folded = _fold(body, room, room)
    indent: Span = (" " * taken, "")
    return [(*head, *folded[0]), *((indent, *part) for part in folded[1:])]


def saved(line: LogLine, look: LogLook) -> str:
    """Line of a saved log: time in UTC, source, text without escape sequences."""
    at = "" if line.time is None else time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(line.time))
    fraction = "" if line.time is None else f".{int(line.time * 1000) % 1000:03}Z "
    label = look.sources.get(line.source, ("", ""))[0]
    return f"{at}{fraction}{label + ' ' if label else ''}{strip(line.text)}"


_COLOURS = ("r1", "r2", "r3", "r4", "r5", "r6")


def label(snapshot: Snapshot, source: str) -> tuple[str, str]:
    """(``api.3``, node name) of a task or container id; the head of the id where nothing is known of it."""
    task = snapshot.tasks.get(source)
    if task is not None:
        service = snapshot.services.get(task.service_id)
        name = service.name if service else task.service_id[:12]
        if service and service.stack:
            name = name.removeprefix(service.stack + "_")
        node = snapshot.nodes.get(task.node_id)
        where = node.name if node else ""
        return (f"{name}.{task.slot}" if task.slot else f"{name}.{where or source[:5]}"), where
    container = snapshot.containers.get(source)
    if container is not None:
        node = snapshot.nodes.get(container.node_id)
        return container_name(container, snapshot), node.name if node else ""
    return source[:12], ""


def labels(snapshot: Snapshot, sources: Iterable[str], narrow: bool) -> dict[str, tuple[str, str]]:
    """Source → (label, style), for the column of a log that has several."""
    out: dict[str, tuple[str, str]] = {}
    for number, source in enumerate(source for source in sources if source):
        name, node = label(snapshot, source)
        bold = " bold" if number // len(_COLOURS) % 2 else ""
        out[source] = (name if narrow or not node else f"{name} {node}", _COLOURS[number % len(_COLOURS)] + bold)
    return out


def column(found: dict[str, tuple[str, str]], at_most: int = 28) -> int:
    """Width of the column of labels."""
    return min(max((width(name) for name, _ in found.values()), default=0), at_most)
