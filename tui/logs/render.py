"""Renders a log entry: time, source, level and text with highlighted matches, wrapped or truncated."""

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

#: Characters laid out for an unwrapped line; enough even if it is mostly escape sequences.
_UNWRAPPED = 4096


@dataclass(frozen=True, slots=True)
class LogDisplayOptions:
    times: bool = True
    wrap: bool = True
    sources: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """Source id → (label, style); empty hides the column, as for a single container."""
    source_width: int = 0
    narrow: bool = False
    """For 80 columns: omit fractions of seconds."""
    ascii: bool = False
    raw: bool = False
    """Show structured and overwritten lines unprocessed."""
    local: Callable[[float], time.struct_time] = time.localtime


def stamp(seconds: float | None, options: LogDisplayOptions) -> str:
    """``14:32:06.610``, or without the fraction where it is narrow."""
    if seconds is None:
        return " " * (8 if options.narrow else 12)
    parts = options.local(seconds)
    whole = f"{parts.tm_hour:02}:{parts.tm_min:02}:{parts.tm_sec:02}"
    return whole if options.narrow else f"{whole}.{int(seconds * 1000) % 1000:03}"


def _with_hits(text: Line, pattern: re.Pattern[str] | None, current: bool) -> Line:
    content, style = plain(text), CURRENT if current else HIT
    ranges = (
        [(start, end, style) for start, end in (m.span() for m in pattern.finditer(content)) if end > start]
        if pattern
        else []
    )
    if current and not ranges:
        # The match is in a field that is not highlighted, such as the level: highlight the first word.
        ranges = [(0, max(1, len(content.split(" ", 1)[0])), style)]
    return marked(text, ranges)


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
    entry: Entry,
    options: LogDisplayOptions,
    columns: int,
    pattern: re.Pattern[str] | None = None,
    current: bool = False,
) -> list[Line]:
    """The screen rows of one entry, each at most ``columns`` wide."""
    if isinstance(entry, LogNote):
        dash = "-" if options.ascii else "╌"
        text = clean(entry.text)
        side = max((columns - width(text) - 2) // 2, 2)
        row: Line = ((dash * side + " ", "line"), (text, entry.style), (" " + dash * side, "line"))
        return [cut_line(row, columns)]
    head: list[Span] = []
    if options.times:
        head.append((stamp(entry.time, options) + ("  " if not options.narrow else " "), "faint"))
    if options.source_width:
        label, style = options.sources.get(entry.source, (entry.source[:12], "muted"))
        label = clean(label)
        head.append((label[: options.source_width].ljust(options.source_width) + "  ", style))
    taken = sum(width(text) for text, _ in head)
    raw = entry.text if options.raw else last_state(entry.text)
    fields = None if options.raw else readable(raw)
    if not options.wrap:
        raw = raw[: max(_UNWRAPPED, columns * 4)]
    style = level(strip(raw)) if fields is None else ""
    body: Line = tuple(
        (clean(text), f"{style} {own}".strip() if own != style else own) for text, own in fields or spans(raw)
    )
    if pattern is not None or current:
        body = _with_hits(body, pattern, current)
    if not options.wrap:
        return [cut_line((*head, *body), columns)]
    room = max(columns - taken, 10)
    folded = _fold(body, room, room)
    indent: Span = (" " * taken, "")
    return [(*head, *folded[0]), *((indent, *part) for part in folded[1:])]


def format_for_file(line: LogLine, options: LogDisplayOptions) -> str:
    """Line of a saved log: time in UTC, source, text without escape sequences."""
    at = "" if line.time is None else time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(line.time))
    fraction = "" if line.time is None else f".{int(line.time * 1000) % 1000:03}Z "
    label = options.sources.get(line.source, ("", ""))[0]
    return f"{at}{fraction}{label + ' ' if label else ''}{strip(line.text)}"


_COLOURS = ("r1", "r2", "r3", "r4", "r5", "r6")


def label(snapshot: Snapshot, source: str) -> tuple[str, str]:
    """Returns (``api.3``, node name) for a task or container ID; a short ID if it is unknown."""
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


def column(source_labels: dict[str, tuple[str, str]], max_width: int = 28) -> int:
    """Width of the column of labels."""
    return min(max((width(name) for name, _ in source_labels.values()), default=0), max_width)
