"""Decodes Docker events (``GET /events``), which arrive as one JSON object per line."""

from sys import intern

from backends.model import Event
from backends.model.wire.lenient import ObjectDecoder, StrMap, Wire
from backends.util.redaction import redacted_text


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
#: Maximum number of redacted exec actions cached per stream, and the maximum length of a cached action.
_MAX_KNOWN = _MAX_KNOWN_LENGTH = 1024


def _action(action: str, known: dict[int, str]) -> str:
    """Redacts secrets in an event's action, such as ``exec_start: mysql -pSECRET``. ``known`` caches the results."""
    if not action.startswith("exec_"):
        return action
    if len(action) > _MAX_KNOWN_LENGTH:
        return redacted_text(action)
    if (key := hash(action)) not in known:
        if len(known) >= _MAX_KNOWN:
            known.clear()
        known[key] = redacted_text(action)
    return known[key]


def _event(e: _EventWire, node_id: str, known: dict[int, str]) -> Event:
    actor = e.Actor or _ActorWire()
    attributes = actor.Attributes or {}
    return Event(
        time=e.timeNano / 1e9 if e.timeNano else float(e.time),
        time_nano=e.timeNano or e.time * 1_000_000_000,
        scope=intern(e.scope),
        type=intern(e.Type),
        action=_action(e.Action, known),
        id=actor.ID,
        name=attributes.get("name", ""),
        node_id=node_id,
        attributes=attributes,
    )


def events(data: bytes, node_id: str, known: dict[int, str] | None = None) -> list[Event]:
    """Parses lines of JSON from Docker's ``/events`` stream. ``node_id`` is the node that sent them.

    ``data`` must not end in a partial line. Raises ``BadResponse`` for a malformed line.

    Secrets in the command lines of exec events are redacted. Redaction is slow, and health checks repeat the same few
    commands, so the results are cached in the dict ``known``. Pass the same dict in every call for one stream. The dict
    holds no secrets, because it is keyed by a hash of each command.
    """
    known = {} if known is None else known
    return [_event(e, node_id, known) for e in _EVENT.decode_lines(data) if e.Type]
