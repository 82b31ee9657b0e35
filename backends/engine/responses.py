"""Decodes engine responses: lists of objects, error messages and the engine's clock offset."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

import msgspec
from msgspec import Struct

from backends.model import ClockOffset, Kind, Value
from backends.model.wire.container import containers
from backends.model.wire.network import networks
from backends.model.wire.node import nodes
from backends.model.wire.service import services
from backends.util.errors import (
    ApiError,
    BackendError,
    BadResponse,
    Conflict,
    NoQuorum,
    NotFound,
    NotManager,
    TimedOut,
    Unsupported,
)
from backends.util.redaction import redacted_error

if TYPE_CHECKING:
    from backends.model.api import Json

_JSON_TYPES = ("application/json", "application/x-ndjson", "application/json-seq")


class EngineResponse(Struct, frozen=True):
    """Successful HTTP response."""

    status: int
    body: bytes
    headers: Mapping[str, str]
    """Headers by lower-case name."""


def timeout_error(what: str, limit: float, error: Exception) -> TimedOut:
    return TimedOut(
        f"The engine did not respond to {what} within {limit:.3g} s.",
        hint="It may be overloaded or hung: check its log.",
        original=str(error),
        request=what,
    )


def decode_listing(kind: Kind, body: bytes, node_id: str, now: float) -> Sequence[Value]:
    """Decodes the response to a list request, such as ``GET /services``. Raises ``BadResponse``."""
    match kind:
        case Kind.NODE:
            return nodes(body)
        case Kind.SERVICE:
            return services(body)
        case Kind.CONTAINER:
            return containers(body, node_id, now)
        case Kind.NETWORK:
            return networks(body, node_id)
    from backends.model.wire import decode  # few first paints need the other decoders

    match kind:
        case Kind.TASK:
            return decode.tasks(body)
        case Kind.VOLUME:
            return decode.volumes(body, node_id)
        case Kind.IMAGE:
            return decode.images(body, node_id)
        case Kind.CONFIG:
            return decode.configs(body)
        case Kind.SECRET:
            return decode.secrets(body)
    raise KeyError(kind)


def plain_json(body: bytes) -> Json:
    """Decodes any JSON. Raises ``BadResponse``."""
    try:
        return msgspec.json.decode(body)  # type: ignore[no-any-return]
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BadResponse("The engine's response is not JSON.", original=str(error)) from error


def json_or_text(response: EngineResponse) -> Json:
    """Returns a response's body as parsed JSON, or as text if its content type is not JSON.

    A body with several JSON documents, one per line, gives a list. An empty body gives ``None``. Raises ``BadResponse``
    for invalid JSON.
    """
    if not response.body.strip():
        return None
    if response.headers.get("content-type", "").partition(";")[0].strip() not in _JSON_TYPES:
        return response.body.decode("utf-8", "replace")
    try:
        return plain_json(response.body)
    except BadResponse:
        lines = [line for line in response.body.split(b"\n") if line.strip()]
        if len(lines) < 2:
            raise
        return [plain_json(line) for line in lines]


#: Prefix that gRPC adds to swarmkit's messages.
_RPC = re.compile(r"\brpc error: code = (\w+) desc = ")
#: Engine errors that we reword: (pattern of the lower-case message, status if it matters, class, message, hint).
_REWORDED: tuple[tuple[str, int | None, type[ApiError], str, str], ...] = (
    (
        "does not have a leader|lost leader status|no elected cluster leader|raft: no leader",
        None,
        NoQuorum,
        "The swarm has no leader: too few managers are reachable for a quorum.",
        "Restore managers until more than half are reachable; running tasks keep running.",
    ),
    (
        "needs to be unlocked|swarm is encrypted",
        503,
        NotManager,
        "This manager's swarm state is locked.",
        "Unlock it with: docker swarm unlock",
    ),
    (
        "not a swarm manager.{0,200}worker nodes",
        503,
        NotManager,
        "This node is a worker: only a manager can show or change the swarm.",
        "Start dnet-tui on a manager, or promote this node from one.",
    ),
    (
        "not a swarm manager",
        503,
        NotManager,
        "This engine is not part of a swarm.",
        "Start one with docker swarm init, or join one with docker swarm join.",
    ),
    (
        "update out of sequence",
        None,
        Conflict,
        "It was changed by someone else in the meantime.",
        "Reload it and repeat the change.",
    ),
)
_HINTS = {
    "does not support reading": (
        "The log driver stores nothing locally. To read logs here, use the json-file, local or journald driver."
    ),
    "is not running": "Start the container first.",
    "is paused": "Unpause the container first.",
}


def error_message(body: bytes) -> str:
    """Extracts the message from an error body: ``{"message": …}``, or plain text from a proxy."""
    try:
        decoded = msgspec.json.decode(body)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        decoded = None
    if isinstance(decoded, dict) and isinstance(decoded.get("message"), str):
        return str(decoded["message"]).strip()
    return body[:4000].decode("utf-8", "replace").strip()


def status_error(status: int, message: str) -> BackendError:
    """Converts an HTTP error status (300 or higher) and the engine's error message to the matching ``BackendError``.

    The message may quote secrets, such as a volume's mount options. They are hidden here, before anything shows it.
    """
    message = redacted_error(message)
    text = message.lower()
    for pattern, only_status, kind, summary, hint in _REWORDED:
        if only_status in (None, status) and re.search(pattern, text, re.DOTALL):
            return kind(summary, status=status, hint=hint, original=message)
    if status == 400 and "client version" in text and "api version" in text:
        return Unsupported("The engine does not support this API version.", original=message)
    summary = format_message(message) or f"The engine responded with HTTP status {status}."
    kind = {404: NotFound, 409: Conflict}.get(status, ApiError)
    hint = next((hint for phrase, hint in _HINTS.items() if phrase in text), "")
    return kind(summary, status=status, hint=hint, original=message)


def format_message(message: str) -> str:
    """Formats an engine message as a sentence, without the gRPC prefix and line breaks."""
    text = " ".join(_RPC.sub("", message).split())
    if not text:
        return ""
    if text[0].islower() and text.split(" ", 1)[0].isalpha():
        text = text[0].upper() + text[1:]
    return text if text.endswith((".", "!", "?")) else f"{text}."


#: Resolution of the HTTP ``Date`` header, in seconds.
_HEADER_RESOLUTION = 1.0
#: Finest resolution at which clocks are compared, in seconds.
_MIN_RESOLUTION = 0.001


def measure_offset(engine_time: float, sent: float, received: float, resolution: float = 0.0) -> ClockOffset:
    """Estimates how far the engine's clock is ahead of the local clock, from one request.

    ``sent`` and ``received`` are the local times of the request and the response. ``engine_time`` is the time in the
    response, and ``resolution`` is its precision, such as 1 for an HTTP ``Date`` header. All are in seconds.
    """
    trip = max(0.0, received - sent)
    return ClockOffset(
        ahead=engine_time + resolution / 2 - (sent + trip / 2),
        error=(trip + resolution) / 2 + _MIN_RESOLUTION,
        at=sent + trip,
    )


def clock_offset(engine_time: float | None, date: str, sent: float, received: float) -> ClockOffset | None:
    """Returns how far the engine's clock is from this machine's clock, measured with one request.

    Uses ``engine_time`` if given, otherwise the HTTP ``Date`` header, which has only whole seconds. Returns ``None`` if
    neither is available.
    """
    if engine_time is not None:
        return measure_offset(engine_time, sent, received)
    from email.utils import parsedate_to_datetime

    try:
        return measure_offset(parsedate_to_datetime(date).timestamp(), sent, received, _HEADER_RESOLUTION)
    except ValueError, OverflowError, OSError:
        return None


#: Error message for a stream that ``is_compressed``.
COMPRESSED_STREAM = "A proxy in front of the engine compresses streaming responses, which dnet-tui cannot read."


def is_compressed(headers: Mapping[str, str]) -> bool:
    """Returns whether a response is compressed. dnet-tui never asks for compression, but a proxy may add it."""
    return headers.get("content-encoding", "identity").lower() != "identity"
