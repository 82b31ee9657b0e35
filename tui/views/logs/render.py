"""Renders a log entry: time, source, level and text with highlighted matches, wrapped or truncated."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from backends.model import Service, Snapshot
from backends.model.api import LogLine
from backends.util.escapes import last_state, strip
from tui.text.clean import clean
from tui.text.fit import cut_line, fit, width, wrap_line
from tui.text.names import shorten_names
from tui.text.search import CURRENT, HIT, marked
from tui.text.span import Line, Span, plain
from tui.views.details.container import container_name
from tui.views.logs.ansi import spans
from tui.views.logs.buffer import Entry, LogNote
from tui.views.logs.fields import level, readable

#: Characters laid out for an unwrapped line; enough even if it is mostly escape sequences.
_UNWRAPPED = 4096


@dataclass(frozen=True)
class LogDisplayOptions:
    times: bool = True
    wrap: bool = True
    sources: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """The (label, style) shown before each log line, by task or container ID. If empty, no labels are shown."""
    source_width: int = 0
    narrow: bool = False
    """Whether to omit fractions of seconds, for 80-column terminals."""
    ascii: bool = False
    raw: bool = False
    """Whether to show lines as received, without formatting structured lines or applying carriage returns."""
    local: Callable[[float], time.struct_time] = time.localtime

    @cached_property
    def short_labels(self) -> dict[str, str]:
        return _short_labels(self.sources, self.source_width)


def _short_labels(sources: Mapping[str, tuple[str, str]], cells: int) -> dict[str, str]:
    """Leaves out the name of a single service rather than cutting it, since the title has it."""
    parts = {label: label.partition(".") for label, _ in sources.values()}
    if len({part[:2] for part in parts.values()}) != 1 or max(map(width, parts)) <= cells:
        return shorten_names(parts, cells)
    rests = {label: f"task {rest}" if rest else label for label, (_, _, rest) in parts.items()}
    short = shorten_names(rests.values(), cells)
    return {label: short[rest] for label, rest in rests.items()}


def stamp(seconds: float | None, options: LogDisplayOptions) -> str:
    """Formats a timestamp as ``14:32:06.610``, omitting the fraction in narrow mode."""
    if seconds is None:
        return " " * (8 if options.narrow else 12)
    parts = options.local(seconds)
    whole = f"{parts.tm_hour:02}:{parts.tm_min:02}:{parts.tm_sec:02}"
    return whole if options.narrow else f"{whole}.{int(seconds * 1000) % 1000:03}"


def _with_hits(text: Line, pattern: re.Pattern[str] | None, current: bool) -> Line:
    content, style = plain(text), CURRENT if current else HIT
    ranges = [(m.start(), m.end(), style) for m in pattern.finditer(content) if m[0]] if pattern else []
    if current and not ranges:
        # The match is in a field that is not highlighted, such as the level: highlight the first word.
        ranges = [(0, max(1, len(content.split(" ", 1)[0])), style)]
    return marked(text, ranges)


def rows(
    entry: Entry,
    options: LogDisplayOptions,
    columns: int,
    pattern: re.Pattern[str] | None = None,
    current: bool = False,
) -> list[Line]:
    """Renders a log line, or a notice such as ``logs missing``, as rows at most ``columns`` cells wide."""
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
        head.append((fit(options.short_labels.get(label, label), options.source_width) + "  ", style))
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
    folded = wrap_line(body, max(columns - taken, 10))
    indent: Span = (" " * taken, "")
    return [(*head, *folded[0]), *((indent, *part) for part in folded[1:])]


def format_for_file(line: LogLine, options: LogDisplayOptions) -> str:
    """Formats a log line for saving to a file: UTC time, task or container name, and text without escape sequences."""
    at = "" if line.time is None else time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(line.time))
    fraction = "" if line.time is None else f".{int(line.time * 1000) % 1000:03}Z "
    label = options.sources.get(line.source, ("", ""))[0]
    return f"{at}{fraction}{label + ' ' if label else ''}{strip(line.text)}"


_COLOURS = ("r1", "r2", "r3", "r4", "r5", "r6")


def _service_name(service: Service, with_stack: bool) -> str:
    return service.name.removeprefix(service.stack + "_") if service.stack and not with_stack else service.name


def label(snapshot: Snapshot, source: str, service_id: str = "", with_stack: bool = False) -> tuple[str, str]:
    """Returns the task or container name and the node name for a log line, such as ``("api.3", "worker-1")``."""
    task = snapshot.tasks.get(source)
    if task is not None:
        service = snapshot.services.get(task.service_id)
        name = _service_name(service, with_stack) if service else task.service_id[:12]
        node = snapshot.nodes.get(task.node_id)
        where = node.name if node else ""
        return (f"{name}.{task.slot}" if task.slot else f"{name}.{where or source[:5]}"), where
    container = snapshot.containers.get(source)
    if container is not None:
        node = snapshot.nodes.get(container.node_id)
        return container_name(container, snapshot), node.name if node else ""
    service = snapshot.services.get(service_id)
    return f"{_service_name(service, with_stack)}.{source[:5]}" if service else source[:12], ""


def labels(
    snapshot: Snapshot, sources: Iterable[str], narrow: bool, services: Mapping[str, str] | None = None
) -> dict[str, tuple[str, str]]:
    """Maps the ID of each task or container in a combined log to the (label, style) shown before its lines.

    ``services`` maps those IDs to service IDs. Stacks are named only if two services would otherwise look alike.
    """
    shown = [snapshot.services[id] for id in set((services or {}).values()) if id in snapshot.services]
    with_stack = len({_service_name(service, False) for service in shown}) < len(shown)
    out: dict[str, tuple[str, str]] = {}
    for number, source in enumerate(source for source in sources if source):
        name, node = label(snapshot, source, services.get(source, "") if services else "", with_stack)
        bold = " bold" if number // len(_COLOURS) % 2 else ""
        out[source] = (name if narrow or not node else f"{name} {node}", _COLOURS[number % len(_COLOURS)] + bold)
    return out


def column(source_labels: dict[str, tuple[str, str]], columns: int) -> int:
    """Returns the width in cells of the log column that names each line's task or container."""
    return max(map(width, _short_labels(source_labels, max(14, columns // 4 - 6)).values()), default=0)
