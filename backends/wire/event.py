"""Decodes Docker events (``GET /events``), which arrive as one JSON object per line."""

from __future__ import annotations

from functools import lru_cache
from sys import intern

from backends.model import Event
from backends.redaction import redacted_text
from backends.wire.lenient import ObjectDecoder, StrMap, Wire


class _ActorWire(Wire):
    ID: str = ""
    Attributes: StrMap = None


class _EventWire(Wire):
    Type: str = ""
    Action: str = ""
    Actor: _ActorWire | None = None
    scope: str = "local"
    time: int = 0
    timeNano: int = 0


_EVENT = ObjectDecoder(_EventWire)
#: Redacting costs many times more than decoding an event, and health checks repeat the same few commands.
_redacted_short = lru_cache(maxsize=1024)(redacted_text)


def _action(action: str) -> str:
    """Redacts the command line that the action of an exec event contains."""
    if not action.startswith("exec_"):
        return action
    return _redacted_short(action) if len(action) <= 1024 else redacted_text(action)


def _event(e: _EventWire, node_id: str) -> Event:
    actor = e.Actor or _ActorWire()
    attributes = actor.Attributes or {}
    return Event(
        time=e.timeNano / 1e9 if e.timeNano else float(e.time),
        time_nano=e.timeNano or e.time * 1_000_000_000,
        scope=intern(e.scope),
        type=intern(e.Type),
        action=_action(e.Action),
        id=actor.ID,
        name=attributes.get("name", ""),
        node_id=node_id,
        attributes=attributes,
    )


def events(data: bytes, node_id: str) -> list[Event]:
    """Parses lines of JSON from Docker's ``/events`` stream. ``node_id`` is the node that sent them.

    ``data`` must not end in a partial line. Raises ``BadResponse`` for a malformed line.
    """
    return [_event(e, node_id) for e in _EVENT.decode_lines(data) if e.Type]
