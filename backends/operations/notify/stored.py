"""The file in which a channel's open incidents and unsent messages outlast the recorder."""

from __future__ import annotations

from pathlib import Path

import msgspec
from msgspec import Struct

from backends.operations.notify.incidents import IncidentLog
from backends.operations.notify.notification import Notification
from backends.util import folders

VERSION = 1


class Unsent(Struct, frozen=True):
    notification: Notification
    subject_id: str
    queued: float


class ChannelState(Struct, frozen=True, kw_only=True):
    version: int = VERSION
    incidents: IncidentLog = IncidentLog()
    unsent: tuple[Unsent, ...] = ()


class _Versioned(Struct):
    version: int


class NewerChannelState(Exception):
    """A later release wrote the file, which must therefore not be overwritten."""


def load_state(path: Path) -> ChannelState:
    """Raises ``NewerChannelState``, ``OSError``, or ``ValueError`` if the file is damaged."""
    try:
        content = path.read_bytes()
    except FileNotFoundError:
        return ChannelState()
    if msgspec.json.decode(content, type=_Versioned).version > VERSION:
        raise NewerChannelState
    return msgspec.json.decode(content, type=ChannelState)


def save_state(path: Path, state: ChannelState) -> None:
    """Raises ``OSError``."""
    folders.write_private(path, msgspec.json.encode(state).decode(), durable=True)
