"""Renders the ``docker inspect`` output of an object as YAML or JSON.

Some values get a dimmed note, such as a node's name next to its ID. Copying and searching ignore these notes.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING

from backends.model import Snapshot
from backends.model.wire.rfc3339 import parse
from tui.text.ago import ago, duration, size, span
from tui.text.span import Line, Span

if TYPE_CHECKING:
    from backends.model.api import Json

_ROW = re.compile(r'^(?P<lead>\s*(?:- )*)(?P<key>"[^"]*"|[^\s"\'#-][^:]*?)(?P<colon>:)(?P<value> .*|$)')
_ITEM = re.compile(r"^(?P<lead>\s*(?:- )+)(?P<value>.*)$")
_NANOSECONDS = frozenset(
    {"Interval", "Timeout", "StartPeriod", "StartInterval", "Delay", "Monitor", "Window", "StopGracePeriod"}
    | {"HeartbeatPeriod", "NodeCertExpiry", "MaxAttemptsWindow"}
)
_BYTES = frozenset({"MemoryBytes", "Memory", "MemTotal", "Size", "SizeRw", "SizeRootFs", "ShmSize", "SwapBytes"})
_TIME = re.compile(r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")
_ID = re.compile(r"^[a-z0-9]{25}$|^[0-9a-f]{64}$")


@dataclass(frozen=True, slots=True)
class RawDocument:
    """An object's inspect output: plain text for search and copy, and styled lines for display."""

    text: str
    lines: tuple[Line, ...]


def _names(snapshot: Snapshot) -> dict[str, str]:
    """Maps the IDs that appear in engine JSON to names."""
    named = (snapshot.nodes, snapshot.services, snapshot.networks, snapshot.configs, snapshot.secrets)
    names = {id: value.name for objects in named for id, value in objects.items()}
    names |= {container.id: container.name for container in snapshot.containers.values()}
    for task in snapshot.tasks.values():
        service = snapshot.services.get(task.service_id)
        if service:
            names[task.id] = f"{service.name}.{task.slot}" if task.slot else service.name
    return names


def _annotation(key: str, value: str, names: dict[str, str], now: float) -> str:
    bare = value.strip().rstrip(",").strip("'\"")
    if _TIME.match(bare):
        timestamp = parse(bare)
        if timestamp is None:
            return "never"
        return ago(timestamp, now) if timestamp <= now else f"in {span(timestamp - now)}"
    if _ID.match(bare):
        return names.get(bare, "")
    if not re.fullmatch(r"-?\d+", bare):
        return ""
    number = int(bare)
    if key in _NANOSECONDS and number:
        return duration(number / 1e9)
    if key in _BYTES and number > 0:
        return size(number)
    if key == "NanoCPUs" and number:
        return f"{number / 1e9:g} cpu"
    if key == "Mode" and 0 < number < 0o10000:
        return f"{number:04o}"
    return ""


def _value_style(value: str) -> str:
    bare = value.strip().rstrip(",")
    if bare in ("true", "false", "null", "{}", "[]") or re.fullmatch(r"-?\d+(\.\d+)?", bare):
        return "accent"
    return ""


def _row(text: str, names: dict[str, str], now: float) -> Line:
    spans: list[Span] = []
    key = ""
    match = _ROW.match(text)
    if match:
        key = match["key"].strip('"')
        spans += [(match["lead"], "muted"), (match["key"], "muted"), (":", "muted")]
        value = match["value"]
    elif item := _ITEM.match(text):
        spans.append((item["lead"], "muted"))
        value = item["value"]
    else:
        value = text
    if value:
        spans.append((value, _value_style(value)))
    if meaning := _annotation(key, value, names, now):
        spans.append((f"   {meaning}", "faint"))
    return tuple(spans)


def as_yaml(document: Json) -> str:
    """Serialises the document as YAML, preserving the engine's key order."""
    import yaml  # imported on demand, because the import takes 25 ms

    dumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
    text: str = yaml.dump(
        document, Dumper=dumper, sort_keys=False, default_flow_style=False, allow_unicode=True, width=1_000_000
    )
    return text


def as_json(document: Json) -> str:
    return json.dumps(document, indent=2, ensure_ascii=False)


def render(document: Json, snapshot: Snapshot, now: float, *, form: str = "yaml") -> RawDocument:
    """Renders ``docker inspect`` output as YAML or JSON, depending on ``form``.

    IDs, times and sizes get a readable annotation, such as the object's name after an ID. Lines are not wrapped.
    """
    text = as_yaml(document) if form == "yaml" else as_json(document)
    names = _names(snapshot)
    return RawDocument(text, tuple(_row(row, names, now) for row in text.rstrip("\n").split("\n")))
