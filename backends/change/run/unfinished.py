"""Records of multi-step changes, so that an interrupted one can be finished or undone later.

A record is an owner-only file. Like the journal, it contains commands without secrets and never a request body. The
process that applies the change holds a lock file next to the record, which the kernel releases if the process dies.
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
from backends.change.run.shutdown import FOLDER, RunningChange, running
from backends.model import Snapshot

FORMAT = 1


class StepState(StrEnum):
    PENDING = "pending"
    SENT = "sent"
    """The request was sent; the engine must be queried to find out whether it was applied."""
    DONE = "done"
    UNDOING = "undoing"
    """The undo was sent; the engine must be queried to find out whether it was applied."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """One API request of a multi-step change, as saved in the recovery record."""

    part: int
    """Index of the docker command that sends this request."""
    what: str
    """A description such as ``update service web``."""
    line: str
    """The docker command that applies this step and all later steps with the same ``group`` number; empty if the
    command cannot be saved because it contains a secret or reads standard input.
    """
    group: int
    undo: str = ""
    """The command that undoes this step, if any."""
    node: str = ""
    """ID of the node whose engine applies this step; empty means any manager."""
    action: str = ""
    """``create``, ``remove``, ``update``, ``stop`` and so on."""
    collection: str = ""
    """``services``, ``networks`` and so on."""
    name: str = ""
    id: str = ""
    """ID of the target object, once known."""
    identity: str = ""
    """For a volume or image name, which has no ID of its own: a value that identifies the target object, to detect that
    the name now refers to another one.
    """
    before: str = ""
    """Digest of the spec that an update replaces."""
    planned: str = ""
    """Fingerprint of the service spec that was planned."""
    after: str = ""
    """Hash of the spec that this step sent to the engine; empty until the step is sent."""
    reverted: str = ""
    """Hash of the spec that was sent to the engine to undo this step."""
    time: float = 0.0
    """When the request or its undo was last sent, in seconds since the epoch."""
    foreign: bool = False
    """True if the target object matches neither the state before this step nor the state after it."""
    parallel: bool = False
    """True if the step is sent together with adjacent steps of the same kind."""
    state: StepState = StepState.PENDING

    @property
    def target(self) -> tuple[str, str]:
        """The target object as (collection, identifier), where the identifier is the substitute ID, the ID or the name,
        whichever is known.
        """
        return self.collection, self.identity or self.id or self.name


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangeRecord:
    """The saved steps of a multi-step change, from which it can be finished or undone after an interruption."""

    format: int = FORMAT
    id: str
    title: str
    time: float = 0.0
    """Start time, in seconds since the epoch."""
    swarm: str = ""
    engine: str = ""
    folder: str
    """The working directory, used to resolve relative paths in the commands."""
    steps: tuple[Step, ...]

    def belongs_to(self, snapshot: Snapshot) -> bool:
        """Whether the change was made in the snapshot's swarm or standalone engine."""
        swarm, engine = cluster_ids(snapshot)
        return self.swarm == swarm if self.swarm else bool(engine) and self.engine == engine

    @property
    def half_done(self) -> bool:
        """True if the change is partly applied: its steps are neither all done nor all pending."""
        return {step.state for step in self.steps} not in ({StepState.DONE}, {StepState.PENDING})


def folder_of(journal: Journal) -> Path | None:
    """Returns the directory for the records of unfinished changes, next to the journal; ``None`` for an in-memory
    journal.
    """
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
    """Loads a record from a file. Raises ``OSError``, ``ValueError`` or ``MsgspecError``."""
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
    """Another process is using the record of an unfinished change, or has modified the record since it was read."""


class Operation:
    """Context manager that keeps the recovery record of a change up to date while this process applies the change.

    The record is kept if the change is left incomplete and the user was not notified. A failure to write the record
    does not stop the change: the journal is in the same directory and already prompts on write failures.
    """

    def __init__(self, record: ChangeRecord, folder: Path | None, *, resumes: ChangeRecord | None = None) -> None:
        """``resumes`` is the saved record of an interrupted change that this process continues; ``__enter__`` raises
        ``InUse`` if another process is using that record or has modified it.
        """
        self.record, self._resumes = record, resumes
        self.resumed = resumes is not None
        self._path = folder / f"{record.id}.json" if folder is not None else None
        self._descriptor: int | None = None
        self.running = RunningChange(record.title)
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
        """Deletes the record file, if this process holds its lock."""
        if self._path is not None and self._descriptor is not None:
            _remove(self._path)
            self._path = None

    def _unlock(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def part(self, number: int, *, undoes: bool = False) -> Tracker:
        """Returns a tracker for the steps of the change's command with index ``number``; ``undoes`` means that the
        command is being reverted.
        """
        return Tracker(self, [at for at, step in enumerate(self.record.steps) if step.part == number], undoes)

    def update(self, changed: dict[int, Step], *, store: bool = True) -> None:
        """Replaces the steps at the given indexes and saves the record file. If ``store`` is false, saving is deferred
        to the next update.
        """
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
    """Records the progress of one docker command in the recovery record of a multi-step change."""

    operation: Operation
    positions: Sequence[int]
    undoes: bool = False

    def sent(self, outcome: Outcome) -> None:
        """Marks the command's steps as done (or undone) if it succeeded. If the outcome is unknown, the record is kept
        for a later check against the engine.
        """
        self.operation.keep |= outcome.state is OutcomeState.UNKNOWN
        done = self.positions if outcome.state is OutcomeState.DONE else ()
        state, steps = StepState.PENDING if self.undoes else StepState.DONE, self.operation.record.steps
        self.operation.update({at: replace(steps[at], state=state) for at in done})
