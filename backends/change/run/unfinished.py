"""Records of multi-step changes, so that an interrupted one can be finished or undone later.

A record is an owner-only file. Like the journal, it holds commands without secrets and never a request body. The
process that applies the change holds a lock file next to it, which the kernel releases if the process dies.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Self

import msgspec

from backends import folders
from backends.change.run.journal import Journal, cluster_ids
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.shutdown import FOLDER, Running, running
from backends.model import Snapshot

FORMAT = 1


class StepState(StrEnum):
    PENDING = "pending"
    SENT = "sent"
    """Only the engine knows whether it was done."""
    DONE = "done"
    UNDOING = "undoing"
    """Only the engine knows whether it was undone."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """One write of a change."""

    part: int
    """Number of the command that sends it."""
    what: str
    """``update service web``."""
    line: str
    """The command that applies it and the later steps of its ``group``; empty if it cannot be stored."""
    group: int
    undo: str = ""
    """The command that undoes it, if any."""
    node: str = ""
    """ID of the node whose engine applies it; empty means any manager."""
    action: str = ""
    """``create``, ``remove``, ``update``, ``stop`` and so on."""
    collection: str = ""
    """``services``, ``networks`` and so on."""
    name: str = ""
    id: str = ""
    """ID of its object, once that is known."""
    identity: str = ""
    """Substitute ID of a volume or an image name."""
    before: str = ""
    """Digest of the spec that an update replaces."""
    planned: str = ""
    """Fingerprint of the service spec that was planned."""
    after: str = ""
    """Fingerprint of what it wrote; empty until it is sent."""
    reverted: str = ""
    """Fingerprint of what its undo wrote."""
    time: float = 0.0
    """When it, or its undo, was last sent, in seconds since the epoch."""
    foreign: bool = False
    """True if its object matches neither the state before this step nor the state after it."""
    parallel: bool = False
    """It is sent together with its neighbours of the same kind."""
    state: StepState = StepState.PENDING

    @property
    def target(self) -> tuple[str, str]:
        """Its object, identified as precisely as possible."""
        return self.collection, self.identity or self.id or self.name


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangeRecord:
    """A multi-step change."""

    format: int = FORMAT
    id: str
    title: str
    time: float = 0.0
    """Its start, in seconds since the epoch."""
    swarm: str = ""
    engine: str = ""
    folder: str
    """The working directory, for relative paths in its commands."""
    steps: tuple[Step, ...]

    def belongs_to(self, snapshot: Snapshot) -> bool:
        """Whether the change was made in the snapshot's swarm or standalone engine."""
        swarm, engine = cluster_ids(snapshot)
        return self.swarm == swarm if self.swarm else bool(engine) and self.engine == engine

    @property
    def half_done(self) -> bool:
        """False if all steps or no steps are done."""
        return {step.state for step in self.steps} not in ({StepState.DONE}, {StepState.PENDING})


def folder_of(journal: Journal) -> Path | None:
    """The folder of the records; ``None`` where the journal is only in memory."""
    return journal.path.parent / FOLDER if journal.path is not None else None


def abandoned(folder: Path | None) -> tuple[list[ChangeRecord], list[Path]]:
    """Returns (records that no running process owns, oldest first; files that this version cannot read)."""
    records, unreadable = [], []
    for path in sorted(folder.glob("*.json")) if folder is not None else ():
        try:
            os.close(_lock(path, fcntl.LOCK_SH))
        except OSError:
            continue  # in use, or there is no way to tell
        try:
            records.append(read(path))
        except FileNotFoundError:
            _remove(path)  # it has just ended
        except (OSError, ValueError, msgspec.MsgspecError):
            unreadable.append(path)
    return sorted(records, key=lambda record: record.time), unreadable


def read(path: Path) -> ChangeRecord:
    """Raises ``OSError``, ``ValueError`` or ``MsgspecError``."""
    with path.open("rb") as file:
        record = msgspec.json.decode(file.read(), type=ChangeRecord)
        if os.fstat(file.fileno()).st_uid != os.geteuid():
            raise ValueError("it belongs to another user")
    if record.format != FORMAT or record.id != path.stem or not record.steps:
        raise ValueError("unknown format")
    return record


def _lock(path: Path, mode: int) -> int:
    descriptor = os.open(path.with_suffix(".lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        fcntl.flock(descriptor, mode | fcntl.LOCK_NB)
    except OSError:
        os.close(descriptor)
        raise
    return descriptor


def _remove(path: Path) -> None:
    with contextlib.suppress(OSError):
        path.unlink(missing_ok=True)
        path.with_suffix(".lock").unlink(missing_ok=True)


class InUse(Exception):
    """Another process is using a record, or has changed it since it was read."""


class Operation:
    """Context manager that maintains the record of a change while this process applies it.

    The record is kept if the change is left half done without the user being told. A failure to write the record does
    not stop the change: the journal is in the same directory and prompts about that.
    """

    def __init__(self, record: ChangeRecord, folder: Path | None, *, resumes: ChangeRecord | None = None) -> None:
        """``resumes`` is the stored record that it takes over; entering raises ``InUse`` where that is not possible."""
        self.record, self._resumes = record, resumes
        self.resumed = resumes is not None
        self._path = folder / f"{record.id}.json" if folder is not None else None
        self._descriptor: int | None = None
        self.running = Running(record.title)
        self.keep = self.resumed
        """True to keep the record of a half-done change even after a normal exit."""

    def __enter__(self) -> Self:
        if self._path is not None:
            try:
                self._path.parent.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                self._path.parent.mkdir(mode=0o700, exist_ok=True)
                self._descriptor = _lock(self._path, fcntl.LOCK_EX)
                if self._resumes is not None and read(self._path) != self._resumes:
                    raise ValueError("it has changed")
            except (OSError, ValueError, msgspec.MsgspecError) as error:
                self._unlock()
                if self._resumes is not None:
                    raise InUse("Another dnet-tui has taken it over; nothing was sent.") from error
        running.add(self.running)
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if not (self.record.half_done and (kind is not None or self.keep or self.running.signalled)):
            self.discard()
        self._unlock()
        self.running.finished.set()
        running.discard(self.running)

    def discard(self) -> None:
        """Removes the record."""
        if self._path is not None and self._descriptor is not None:
            _remove(self._path)
            self._path = None

    def _unlock(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def part(self, number: int, *, undoes: bool = False) -> Tracker:
        """Returns the tracker for the command that applies or undoes a part."""
        return Tracker(self, [at for at, step in enumerate(self.record.steps) if step.part == number], undoes)

    def update(self, changed: dict[int, Step], *, store: bool = True) -> None:
        """Replaces steps by position. Without ``store``, the file is written at the next update."""
        steps = tuple(changed.get(at, step) for at, step in enumerate(self.record.steps))
        self.record = replace(self.record, steps=steps)
        if not store:
            return
        if all(step.state is StepState.DONE for step in steps):
            self.discard()
            self.running.finished.set()
        elif self._path is not None and self._descriptor is not None:
            with contextlib.suppress(OSError):
                folders.write_private(self._path, msgspec.json.encode(self.record).decode())


@dataclass(frozen=True, slots=True)
class Tracker:
    """Records what one command does to some steps of an operation."""

    operation: Operation
    positions: Sequence[int]
    undoes: bool = False

    def sent(self, outcome: Outcome) -> None:
        """Records the outcome. A write without a response is checked against the engine later."""
        self.operation.keep |= outcome.state is OutcomeState.UNKNOWN
        done = self.positions if outcome.state is OutcomeState.DONE else ()
        state, steps = StepState.PENDING if self.undoes else StepState.DONE, self.operation.record.steps
        self.operation.update({at: replace(steps[at], state=state) for at in done})
