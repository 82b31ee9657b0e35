"""The journal: an append-only log of the changes made with dnet-tui, each as its docker command.

Each command is logged twice: before it is sent, and again with its result. So it is on record even if the process dies.
Only the file's owner can access the file.

When the file reaches its size limit, it is renamed to ``journal-1.jsonl``, ``journal-2.jsonl`` and so on. The highest
number is the newest.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import json
import os
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Any
from uuid import uuid4

import msgspec

from backends.change.request import Request, redacted_line
from backends.model import Key, Kind, Snapshot
from backends.util import folders
from backends.util.processes import is_alive, own_process
from backends.util.redaction import redacted_text

#: Format version, stored in each line. Lines of version 1 have neither this field nor the swarm ID.
#: Lines of version 2 lack ``kind``, ``noun`` and ``name``.
FORMAT = 3
#: Number of bytes that are read from the end of the journal to get the latest entries.
_TAIL = 1 << 20
#: Size in bytes at which the file is rotated.
_MAX_SIZE = 10_000_000
#: Seconds to wait for the lock. A process that was suspended while writing may never release it.
_LOCK_TIMEOUT = 2.0


_KINDS = frozenset(map(str, Kind))

UnwritableHandler = Callable[[OSError], Awaitable[bool]]
"""Callback that asks the user whether to send a change that cannot be written to the journal."""


class EntryKind(StrEnum):
    COMMAND = "command"
    """A docker command, which the user can run again."""
    RELAY = "relay"
    SHELL = "shell"
    """A shell command that ran on a node."""


class ChangeStatus(StrEnum):
    """State of a change, as recorded in the journal."""

    SENT = "sent"
    """The change is about to be sent. If no later status is logged, dnet-tui exited before the engine responded."""
    ACCEPTED = "taken"
    """The engine accepted the change. If no later status is logged, dnet-tui did not wait for the change to finish."""
    DONE = "done"
    """The change converged, or there was nothing to wait for."""
    FAILING = "failing"
    """The engine accepted the change, but the tasks are not running."""
    REFUSED = "refused"
    """The engine rejected all or part of the change."""
    CONFLICT = "conflict"
    """Someone else changed the same object in the meantime; nothing was overwritten."""
    CANCELLED = "cancelled"
    """The user did not confirm the change; nothing was sent."""
    UNKNOWN = "unknown"
    """The change was sent, but the engine did not respond."""
    DRY = "dry run"
    """The change was planned but not sent."""
    REQUESTED = "requested"
    """dnet-tui has begun to start its relay service, but has not connected to all of the requested nodes yet. The
    removal of the service is logged as a separate entry.
    """


@dataclass(frozen=True, slots=True)
class JournalEntry:
    """One entry of the journal. Secrets are redacted."""

    time: float
    """Seconds since the epoch."""
    context: str
    """Name of the docker context in which the change was made, or else the engine's address."""
    line: str
    """The equivalent docker command."""
    outcome: str
    """A ``ChangeStatus`` value, or any other string if another version of dnet-tui wrote the entry."""
    detail: str = ""
    """The message that describes how the change ended."""
    id: str = ""
    """ID of the change. A change is logged several times with the same ID, and only its last entry is displayed."""
    noun: str = ""
    """The kind of the target, such as ``service``."""
    name: str = ""
    """The names of the targets, for display."""
    seconds: float = 0.0
    """Seconds until the change converged."""
    told: tuple[str, ...] = ()
    """The summary lines of the preview that the user confirmed."""
    sent: tuple[str, ...] = ()
    """The API requests, such as ``POST /services/create``."""
    undo: str = ""
    """The docker command that undoes the change, if any."""
    lost: str = ""
    """The reason why the change cannot be undone."""
    swarm: str = ""
    """ID of the target swarm; empty on a standalone engine, or on a worker that does not know it."""
    engine: str = ""
    """ID of the Docker engine that received the change. This field and ``swarm`` are empty in entries that were written
    in version 1 of the file format.
    """
    node: str = ""
    """ID of the target node, for a change that affects only one node's engine, such as stopping a container."""
    objects: tuple[str, ...] = ()
    """The changed objects, in the form ``service/ID``. The IDs keep an undo from affecting a newer object with the same
    name.
    """
    warnings: tuple[str, ...] = ()
    """Warnings from the change's plan and from the engine."""
    partial: bool = False
    """True if some of the command's API requests were applied before another was rejected or hit a conflict."""
    user: str = ""
    """Name of the local user who ran dnet-tui. This field and ``nodes`` are set only in entries that are not docker
    commands (see ``is_command``).
    """
    nodes: tuple[str, ...] = ()
    kind: str = EntryKind.COMMAND
    """An ``EntryKind`` value, or any other string if a later version wrote the entry."""
    watcher: str = ""
    """The process that is waiting for the result, if any."""
    procedure: bool = False
    """True if the command updated ``objects`` several times, such as a backup that stops and starts a service."""
    record: str = ""
    """For a procedure, an ID that it shares with the entries of its recovery."""
    restarts: tuple[str, ...] = ()
    """IDs of the nodes that a procedure was meant to restart."""

    def as_of_now(self) -> JournalEntry:
        """The result of an accepted change is unknown once no process waits for it."""
        if self.outcome != ChangeStatus.ACCEPTED or self.watcher == own_process() or is_alive(self.watcher):
            return self
        return self.ended(ChangeStatus.UNKNOWN, "The engine accepted the change, but it was not watched to its end.")

    @property
    def is_command(self) -> bool:
        return self.kind == EntryKind.COMMAND

    @property
    def is_relay(self) -> bool:
        return self.kind == EntryKind.RELAY

    @property
    def what(self) -> str:
        return f"{self.noun} {self.name}".strip()

    @property
    def keys(self) -> tuple[Key, ...]:
        pairs = (text.partition("/") for text in self.objects)
        return tuple(Key(Kind(kind), id) for kind, _, id in pairs if kind in _KINDS)

    def belongs_to(self, snapshot: Snapshot) -> bool | None:
        """Returns whether this logged change was made in the swarm or standalone engine that ``snapshot`` shows.

        Returns ``None`` if the entry does not say where it was made.
        """
        swarm, engine = cluster_ids(snapshot)
        if self.swarm and swarm:
            return self.swarm == swarm
        return self.engine == engine if self.engine else None

    def ended(self, outcome: str, detail: str = "", seconds: float = 0.0) -> JournalEntry:
        return replace(self, outcome=str(outcome), detail=redacted_text(detail), seconds=round(seconds, 1), watcher="")


def new_entry(request: Request, context: str, now: float, snapshot: Snapshot | None = None) -> JournalEntry:
    """Returns the journal entry for a docker command that is about to be sent, with secrets redacted.

    The IDs of the swarm and the engine are taken from ``snapshot``.
    """
    swarm, engine = cluster_ids(snapshot) if snapshot is not None else ("", "")
    line = redacted_line(request)
    return JournalEntry(now, context, line, ChangeStatus.SENT.value, id=uuid4().hex[:12], swarm=swarm, engine=engine)


def cluster_ids(snapshot: Snapshot) -> tuple[str, str]:
    """Returns (swarm ID, engine ID); each is empty if unknown."""
    swarm_id = ""
    engine_id = ""
    if snapshot.engine is not None:
        swarm_id = snapshot.engine.swarm.cluster_id
        engine_id = snapshot.engine.id
    if not swarm_id and snapshot.swarm is not None:
        swarm_id = snapshot.swarm.id
    return swarm_id, engine_id


class JournalWriteError(OSError):
    """A change was not sent because it could not be recorded in the journal."""

    def __str__(self) -> str:
        return folders.write_error_message(self.filename, self)


class Journal:
    """The log file of all changes made with dnet-tui. Several processes can use it at once.

    If ``path`` is ``None``, as in demo mode, entries are kept in memory only.
    """

    def __init__(self, path: Path | None, on_unwritable: UnwritableHandler | None = None) -> None:
        """Creates a journal. The journal is stored at ``path``.

        ``on_unwritable`` is called if a change cannot be logged. It returns whether to send the change to the engine
        anyway. Without this callback, the change is not sent.
        """
        self.path = path
        self._on_unwritable = on_unwritable
        self._entries: list[JournalEntry] = []

    def append(self, entry: JournalEntry) -> None:
        """Appends an entry to the journal, and syncs the file to disk.

        On failure, raises ``JournalWriteError`` and leaves no partial entry.
        """
        if self.path is None:
            self._entries.append(entry)
            return
        optional = ("user", "nodes", "watcher", "record", "restarts")
        fields = {name: value for name, value in asdict(entry).items() if value or name not in optional}
        fields["what"] = entry.what  # for earlier releases that share the file
        line = json.dumps({"format": FORMAT, **fields}, ensure_ascii=True, separators=(",", ":"))
        self._write(line.encode() + b"\n")

    def require_writable(self) -> None:
        """Raises ``JournalWriteError`` if the log file cannot be opened for writing, or if the disk is full."""
        self._write(b"")
        if self.path is None:
            return
        try:
            with tempfile.TemporaryFile(dir=self.path.parent, buffering=0) as probe:
                probe.write(b"\n")
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise JournalWriteError(error.errno, error.strerror, str(self.path)) from error

    def _write(self, data: bytes) -> None:
        if self.path is None:
            return
        try:
            self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with _write_lock(self.path.with_suffix(".lock")) as locked:
                if locked:
                    self._rotate()
                _add(self.path, data)
        except OSError as error:
            raise JournalWriteError(error.errno, error.strerror, str(self.path)) from error

    async def record_start(self, entry: JournalEntry) -> None:
        """Appends ``entry`` to the journal, just before its docker command is sent.

        Raises ``OSError`` if the journal cannot be written, unless the user chooses to send the command anyway.
        """
        try:
            self.append(entry)
        except OSError as error:
            if self._on_unwritable is None or not await self._on_unwritable(error):
                raise

    async def without_prompts(self) -> Journal:
        """Returns a ``Journal`` that never prompts the user. It writes to the same log file as this one.

        Normally, if the log cannot be written, ``record_start`` asks whether to send the change anyway. An
        uncancellable asyncio task must not wait for that prompt. So this method checks the file in advance, and prompts
        at once if the file is unwritable. The new ``Journal`` reuses the reply.

        Raises ``OSError`` if the user declines.
        """

        async def decided(_: OSError) -> bool:
            return agreed

        agreed = False
        if self._on_unwritable is not None:
            try:
                self.require_writable()
            except OSError as error:
                agreed = await self._on_unwritable(error)
                if not agreed:
                    raise
        view = Journal(self.path, decided)
        view._entries = self._entries
        return view

    def _rotate(self) -> None:
        """Renames the journal to the next numbered file, such as ``journal-2.jsonl``, if it is full.

        The size limit is ``_MAX_SIZE``.
        """
        assert self.path is not None
        with contextlib.suppress(FileNotFoundError):
            if self.path.stat().st_size >= _MAX_SIZE:
                newest = max((number for number, _ in self._rotated_files()), default=0)
                self.path.rename(self.path.with_name(f"{self.path.stem}-{newest + 1}{self.path.suffix}"))

    def _rotated_files(self) -> list[tuple[int, Path]]:
        """Returns the rotated log files, newest first. Each is a pair such as (2, path of ``journal-2.jsonl``)."""
        assert self.path is not None
        files = []
        for path in self.path.parent.glob(f"{self.path.stem}-*{self.path.suffix}"):
            number = path.stem.removeprefix(f"{self.path.stem}-")
            if number.isdecimal():
                files.append((int(number), path))
        return sorted(files, reverse=True)

    def tail(self, count: int = 500) -> tuple[JournalEntry, ...]:
        """Returns the last ``count`` entries of the journal, oldest first.

        If a change was logged more than once, only its latest entry is returned. Lines that cannot be parsed are
        skipped.
        """
        entries: dict[str | int, JournalEntry] = {}
        for number, entry in enumerate(self._read()):
            if entry is not None:
                entries[entry.id or number] = entry
        return tuple(entries.values())[-count:]

    def _read(self) -> list[JournalEntry | None]:
        if self.path is None:
            return list(self._entries)
        remaining = _TAIL
        lines: list[bytes] = []
        rotated = [path for _, path in self._rotated_files()]
        for path in (self.path, *rotated):
            file_lines = _last_lines(path, remaining)
            lines = file_lines + lines
            remaining -= sum(map(len, file_lines))
            if remaining <= 0:
                break
        return [_entry(line) for line in lines]


@contextlib.contextmanager
def _write_lock(lock: Path) -> Iterator[bool]:
    """Locks the journal, so that only one process writes to it at a time.

    Yields ``False`` if locking fails or times out. Appending a line is still safe then, because it takes a single
    write. Rotating the journal is not.
    """
    try:
        descriptor = os.open(lock, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    except OSError:  # the journal itself may still be writable
        yield False
        return
    try:
        yield _acquire(descriptor)
    finally:
        os.close(descriptor)


def _acquire(descriptor: int) -> bool:
    """Returns whether the file was locked in time."""
    deadline = time.monotonic() + _LOCK_TIMEOUT
    while True:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if time.monotonic() > deadline:
                return False
            time.sleep(0.01)
        except OSError:  # a network file system without locks
            return False
        else:
            return True


def _add(path: Path, data: bytes) -> None:
    """Appends one line to the log file at ``path``. If the write fails midway, the partial line is removed."""
    descriptor = os.open(path, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        # If the file already existed, it may be readable by other users.
        os.fchmod(descriptor, 0o600)
        size = os.fstat(descriptor).st_size
        if size and os.pread(descriptor, 1, size - 1) != b"\n":
            data = b"\n" + data  # an earlier writer was interrupted mid-line
        written = 0
        try:
            while written < len(data):  # a full disk causes a short write, then an error on the next one
                written += os.write(descriptor, data[written:])
            os.fsync(descriptor)
        except OSError:
            if os.fstat(descriptor).st_size == size + written:
                os.ftruncate(descriptor, size)
            raise
    finally:
        os.close(descriptor)


def _last_lines(path: Path, limit: int) -> list[bytes]:
    """Returns the complete lines in the last ``limit`` bytes of a file. An unreadable file gives an empty list."""
    try:
        with path.open("rb") as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - limit))
            lines = file.read().split(b"\n")
    except OSError:
        return []
    return lines[1:] if size > limit else lines


def _migrated(stored: Any) -> Any:
    """Adds the fields that versions 1 and 2 stored only as part of a text."""
    if not isinstance(stored, dict) or "kind" in stored:
        return stored
    prefixes = {"Relay service: ": EntryKind.RELAY, "Swarm link: ": EntryKind.RELAY, "Shell on ": EntryKind.SHELL}
    line = str(stored.get("line", ""))
    what = str(stored.get("what", ""))
    kind = next((kind for prefix, kind in prefixes.items() if line.startswith(prefix)), EntryKind.COMMAND)
    noun, _, name = what.partition(" ")
    return {**stored, "kind": kind.value, "noun": noun, "name": name}


def _entry(line: bytes) -> JournalEntry | None:
    try:
        return msgspec.convert(_migrated(json.loads(line)), JournalEntry, strict=False)
    except ValueError, msgspec.ValidationError:
        return None
