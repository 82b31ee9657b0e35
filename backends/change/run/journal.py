"""The journal: every change, appended to one file that only we may read, as the docker command it equals.

A change is appended before it is sent and again with its outcome, so that one that killed us is in it too. A full file
becomes ``journal-1.jsonl`` and so on, the highest number being the youngest, and stays readable.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import time
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from pathlib import Path
from uuid import uuid4

import msgspec

from backends import folders
from backends.change.line import redacted_line
from backends.change.request import Request
from backends.model import Key, Kind, Snapshot
from backends.redaction import redacted_text

#: Format in each line. Lines of format 1 lack it, and the ID of their swarm.
FORMAT = 2
#: Bytes read from the end to show the last entries.
_TAIL = 1 << 20
#: Bytes after which a new file is begun.
_MAX_SIZE = 10_000_000
#: Seconds to wait for another process that writes; one that was suspended in the middle of it may never end.
_LOCK_TIMEOUT = 2.0


_KINDS = frozenset(map(str, Kind))

UnwritableHandler = Callable[[OSError], Awaitable[bool]]
"""Asks whether to send a change that cannot be written to the journal."""


class Ending(StrEnum):
    """State of a change in the journal."""

    SENT = "sent"
    """About to be sent; where this stays, the program ended before there was an answer."""
    ACCEPTED = "taken"
    """The engine took it; where this stays, nobody watched it to its end."""
    DONE = "done"
    """Converged, or nothing to wait for."""
    FAILING = "failing"
    """The engine took it, and what it asks for does not come to run."""
    REFUSED = "refused"
    """The engine did not take it, or not all of it."""
    CONFLICT = "conflict"
    """Somebody else changed the same meanwhile; nothing was sent over it."""
    CANCELLED = "cancelled"
    """Nobody confirmed it; nothing was sent."""
    UNKNOWN = "unknown"
    """Sent, without an answer."""
    DRY = "dry run"
    """Only planned."""


@dataclass(frozen=True, slots=True)
class JournalEntry:
    """A change in the journal, without its secrets."""

    time: float
    """Seconds since the epoch."""
    context: str
    """The docker context, or the endpoint."""
    line: str
    """The docker command that it equals."""
    outcome: str
    """An ``Ending``, or the word of another version."""
    detail: str = ""
    """The outcome's sentence."""
    id: str = ""
    """ID of the change, the same in all its entries: the last one counts."""
    what: str = ""
    """Kind and name of what it changes: ``service web``."""
    seconds: float = 0.0
    """Seconds until it had converged."""
    told: tuple[str, ...] = ()
    """Sentences of its plan."""
    sent: tuple[str, ...] = ()
    """The requests, ``POST /services/create``."""
    undo: str = ""
    """The docker command that takes it back; empty where there is none."""
    lost: str = ""
    """Why there is none, as a sentence."""
    swarm: str = ""
    """ID of the swarm that it was for; empty on a plain engine, and where a worker could not tell."""
    engine: str = ""
    """ID of the engine that it was sent to; with ``swarm`` empty in entries of format 1."""
    node: str = ""
    """ID of the node whose engine did it, where it changed what is of that engine alone."""
    objects: tuple[str, ...] = ()
    """Changed objects, ``service/ID``: undo leaves others of the same name alone."""

    @property
    def keys(self) -> tuple[Key, ...]:
        """Keys of the objects that it changed."""
        pairs = (text.partition("/") for text in self.objects)
        return tuple(Key(Kind(kind), id) for kind, _, id in pairs if kind in _KINDS)

    def belongs_to(self, snapshot: Snapshot) -> bool | None:
        """Tells whether it was made in the swarm, or on the plain engine, of ``known``; ``None`` where the entry does
        not say."""
        swarm, engine = cluster_ids(snapshot)
        if self.swarm and swarm:
            return self.swarm == swarm
        return self.engine == engine if self.engine else None

    def ended(self, outcome: str, detail: str = "", seconds: float = 0.0) -> JournalEntry:
        """The same with its outcome."""
        return replace(self, outcome=str(outcome), detail=redacted_text(detail), seconds=round(seconds, 1))


def new_entry(request: Request, context: str, now: float, snapshot: Snapshot | None = None) -> JournalEntry:
    """The entry of a change that is about to be sent, its secrets left out. ``known`` is of the engine that gets it."""
    swarm, engine = cluster_ids(snapshot) if snapshot is not None else ("", "")
    line = redacted_line(request)
    return JournalEntry(now, context, line, Ending.SENT.value, id=uuid4().hex[:12], swarm=swarm, engine=engine)


def cluster_ids(snapshot: Snapshot) -> tuple[str, str]:
    """IDs of the swarm and of the engine, as far as they are known."""
    info = snapshot.engine
    swarm = info.swarm.cluster_id if info is not None else ""
    return swarm or (snapshot.swarm.id if snapshot.swarm is not None else ""), info.id if info is not None else ""


class JournalWriteError(OSError):
    """A change could not be written down, and was not sent for that. Its text is a sentence."""

    def __str__(self) -> str:
        return folders.write_error_message(self.filename, self)


class Journal:
    """A file of entries, safe to be used by several processes at once; ``None`` keeps them in memory (the demo)."""

    def __init__(self, path: Path | None, on_unwritable: UnwritableHandler | None = None) -> None:
        """``missing`` is asked where a change cannot be written down; without it nothing is sent then."""
        self._path, self._on_unwritable = path, on_unwritable
        self._entries: list[JournalEntry] = []

    @property
    def path(self) -> Path | None:
        """Path of the file; ``None`` in memory."""
        return self._path

    def append(self, entry: JournalEntry) -> None:
        """Adds one entry, on the disk when this returns. Raises ``NotWritten`` where that fails; nothing of it is in
        the file then."""
        if self._path is None:
            self._entries.append(entry)
            return
        data = json.dumps({"format": FORMAT, **asdict(entry)}, ensure_ascii=True, separators=(",", ":")).encode()
        try:
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with _write_lock(self._path.with_suffix(".lock")) as locked:
                if locked:
                    self._rotate()
                _add(self._path, data + b"\n")
        except OSError as error:
            raise JournalWriteError(error.errno, error.strerror, str(self._path)) from error

    async def record_start(self, entry: JournalEntry) -> None:
        """Writes down what is about to be sent. Raises ``OSError`` where that cannot be done, and nobody wants it to be
        sent all the same."""
        try:
            self.append(entry)
        except OSError as error:
            if self._on_unwritable is None or not await self._on_unwritable(error):
                raise

    def _rotate(self) -> None:
        """Puts a full file aside."""
        assert self._path is not None
        with contextlib.suppress(FileNotFoundError):
            if self._path.stat().st_size >= _MAX_SIZE:
                newest = max((number for number, _ in self._rotated_files()), default=0)
                self._path.rename(self._path.with_name(f"{self._path.stem}-{newest + 1}{self._path.suffix}"))

    def _rotated_files(self) -> list[tuple[int, Path]]:
        """Full files with their numbers, the youngest first."""
        assert self._path is not None
        paths = self._path.parent.glob(f"{self._path.stem}-*{self._path.suffix}")
        numbers = ((path.stem.removeprefix(f"{self._path.stem}-"), path) for path in paths)
        return sorted(((int(text), path) for text, path in numbers if text.isdecimal()), reverse=True)

    def tail(self, count: int = 500) -> tuple[JournalEntry, ...]:
        """The last changes with their last outcome, oldest first; lines that cannot be read are left out. Empty where
        there is no file."""
        entries: dict[str | int, JournalEntry] = {}
        for number, entry in enumerate(self._read()):
            if entry is not None:
                entries[entry.id or number] = entry
        return tuple(entries.values())[-count:]

    def _read(self) -> list[JournalEntry | None]:
        if self._path is None:
            return list(self._entries)
        remaining, lines = _TAIL, list[bytes]()
        for path in (self._path, *(path for _, path in self._rotated_files())):
            file_lines = _last_lines(path, remaining)
            lines = file_lines + lines
            remaining -= sum(map(len, file_lines))
            if remaining <= 0:
                break
        return [_entry(line) for line in lines]


@contextlib.contextmanager
def _write_lock(lock: Path) -> Iterator[bool]:
    """Waits until no other process writes; ``False`` where that cannot be known, or takes too long. Each line is whole
    all the same then, since it is one write to the end."""
    try:
        descriptor = os.open(lock, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    except OSError:  # the journal itself may be writable all the same
        yield False
        return
    try:
        end = time.monotonic() + _LOCK_TIMEOUT
        locked = None
        while locked is None:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                locked = True
            except BlockingIOError:
                if time.monotonic() > end:
                    locked = False
                else:
                    time.sleep(0.01)
            except OSError:  # a network file system without locks
                locked = False
        yield locked
    finally:
        os.close(descriptor)


def _add(path: Path, data: bytes) -> None:
    """Writes one line to the end, whole or not at all."""
    descriptor = os.open(path, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        # A file that was there before may be readable by others.
        os.fchmod(descriptor, 0o600)
        size = os.fstat(descriptor).st_size
        if size and os.pread(descriptor, 1, size - 1) != b"\n":
            data = b"\n" + data  # somebody was stopped in the middle of a line
        written = 0
        try:
            while written < len(data):  # a disk that gets full takes a part, and says why at the next try
                written += os.write(descriptor, data[written:])
            os.fsync(descriptor)
        except OSError:
            if os.fstat(descriptor).st_size == size + written:
                os.ftruncate(descriptor, size)
            raise
    finally:
        os.close(descriptor)


def _last_lines(path: Path, limit: int) -> list[bytes]:
    """The whole lines in the last ``room`` bytes of a file; none where it cannot be read."""
    try:
        with path.open("rb") as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - limit))
            lines = file.read().split(b"\n")
    except OSError:
        return []
    return lines[1:] if size > limit else lines


def _entry(line: bytes) -> JournalEntry | None:
    try:
        return msgspec.convert(json.loads(line), JournalEntry, strict=False)
    except (ValueError, msgspec.ValidationError):
        return None
