"""Saves the progress of multi-step changes, so that an interrupted one can be finished or undone later.

Each change has a record file that only its owner can read. The file holds docker commands without secrets, and never a
request body.

The process that applies the change locks a file next to the record. If the process dies, the kernel releases the lock.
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
    """One API request of a change that needs several. Steps are saved so that an interrupted change can resume."""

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
        """The object that this step acts on, as (API collection, identifier), such as ``("services", ID)``.

        The identifier is the first of ``identity``, ``id`` and ``name`` that is set.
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
    """Finds the records of interrupted changes in ``folder``: those that no running dnet-tui has locked.

    Returns (the records, oldest first; the paths of files that could not be read).
    """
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
    """Loads the saved steps of a multi-step change from a file.

    Raises ``OSError``, ``ValueError`` or ``MsgspecError``.
    """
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
    """Context manager that saves the progress of a multi-step change to a file, for recovery after a crash.

    On exit, the file is normally deleted. For a half-done change, it is kept after an exception or signal, or if
    ``keep`` is set.

    The change continues even if the file cannot be written. The user is not asked, because the log of changes
    (``Journal``) uses the same directory and already asks when writing fails.
    """

    def __init__(self, record: ChangeRecord, folder: Path | None, *, resumes: ChangeRecord | None = None) -> None:
        """Prepares to save ``record``, the progress of a multi-step change, to a file in ``folder``.

        To continue an interrupted change, pass its saved record as ``resumes``. ``__enter__`` then raises ``InUse`` if
        another process is using that record or has modified it.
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
        """Deletes the file that tracks this change's progress for crash recovery.

        Does nothing unless this process holds the lock on that file.
        """
        if self._path is not None and self._descriptor is not None:
            _remove(self._path)
            self._path = None

    def _unlock(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def part(self, number: int, *, undoes: bool = False) -> Tracker:
        """Returns a ``Tracker`` that records the progress of one docker command of this change.

        ``number`` is the command's index in the change. Set ``undoes`` if the command is being reverted.
        """
        return Tracker(self, [at for at, step in enumerate(self.record.steps) if step.part == number], undoes)

    def update(self, changed: dict[int, Step], *, store: bool = True) -> None:
        """Replaces steps of this multi-step change, and saves its progress to disk.

        ``changed`` maps step indexes to the new steps. If ``store`` is false, saving is left to the next update. Once
        all steps are done, the file is deleted instead.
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
    """Saves the progress of one docker command in a multi-step change, for recovery after a crash."""

    operation: Operation
    positions: Sequence[int]
    undoes: bool = False

    def sent(self, outcome: Outcome) -> None:
        """Saves the ``outcome`` of a docker command in the record used to recover from an interrupted change.

        On success, the command's steps are marked as done. A successful undo marks them as pending again. If the
        outcome is unknown, the record is not deleted, so that it can be compared with the engine's state later.
        """
        self.operation.keep |= outcome.state is OutcomeState.UNKNOWN
        done = self.positions if outcome.state is OutcomeState.DONE else ()
        state, steps = StepState.PENDING if self.undoes else StepState.DONE, self.operation.record.steps
        self.operation.update({at: replace(steps[at], state=state) for at in done})
