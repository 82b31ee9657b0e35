"""Saves the progress of multi-step changes, so that an interrupted one can be finished or undone later.

A running change holds a file lock, so saved progress without a lock means that its process died. Only the current user
can read the progress files. They must never contain secrets or API request bodies.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from pathlib import Path
from typing import Any, Self

import msgspec

from backends.change.run.journal import Journal, cluster_ids
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.shutdown import FOLDER, RunningChange, current, running
from backends.model import Snapshot
from backends.util import folders

#: The format of a record of docker commands.
FORMAT = 1
#: A procedure or takeover has its own format, because versions that do not know it would replay its command line.
PROCEDURE_FORMAT = 2
#: The action of a step that only waits. It stays pending until the record is discarded.
CONVERGE = "converge"


class StepState(StrEnum):
    PENDING = "pending"
    SENT = "sent"
    """The request was sent; the engine must be queried to find out whether it was applied."""
    DONE = "done"
    UNDOING = "undoing"
    """A request to undo the step was sent; the engine must be queried to find out whether it was applied."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SavedStep:
    """One API request of an operation that needs several, such as ``docker stack deploy``.

    Steps are saved to disk so that an interrupted operation can be resumed.
    """

    part: int
    """Index of the docker command that sends this API request, among the commands of the operation."""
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
    """For a volume or image, which is removed by name: the image's ID, or a hash of the volume's creation time and
    settings. It reveals whether the name now refers to a different object.
    """
    before: str = ""
    """For an update: hash of the object's spec before the update."""
    planned: str = ""
    """Hash of the service spec that this step was going to send when the user confirmed the change."""
    after: str = ""
    """Hash of the spec that this step sent to the engine; empty until the step is sent."""
    reverted: str = ""
    """Hash of the spec that was sent to the engine to undo this step."""
    time: float = 0.0
    """When the request or its undo was last sent, in seconds since the epoch."""
    foreign: bool = False
    """True if someone else seems to have changed the Docker object: it matches neither its state before this step nor
    its expected state after it.
    """
    parallel: bool = False
    """True if this step and adjacent steps with this flag are all sent first, and then waited for together."""
    state: StepState = StepState.PENDING

    @property
    def target(self) -> tuple[str, str]:
        """The Docker object that this step changes, such as ``("services", ID)``."""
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
    steps: tuple[SavedStep, ...]
    stopped: tuple[str, ...] = ()
    """The services that an automatic rollback leaves stopped, which its command line cannot express."""
    takes_over: str = ""
    """The Compose project that a stack of the same name replaces."""
    procedure: dict[str, Any] = field(default_factory=dict)
    """The state of a procedure. Its only step has its command line and phase."""

    def belongs_to(self, snapshot: Snapshot) -> bool:
        """Returns whether this change was started on the swarm or standalone engine that ``snapshot`` describes."""
        swarm, engine = cluster_ids(snapshot)
        return self.swarm == swarm if self.swarm else bool(engine) and self.engine == engine

    @property
    def locks(self) -> Sequence[str]:
        """The names of the locks that a procedure holds."""
        return tuple(self.procedure.get("locks", ()))

    @property
    def half_done(self) -> bool:
        """True if the change may be partly applied: its steps are neither all done nor all pending."""
        return {step.state for step in self.steps} not in ({StepState.DONE}, {StepState.PENDING})


def folder_of(journal: Journal) -> Path | None:
    """Returns the directory for the files that let dnet-tui finish or undo an interrupted cluster change.

    It is next to ``journal``. Returns ``None`` if the journal is kept only in memory.
    """
    return journal.path.parent / FOLDER if journal.path is not None else None


def path_of(record: ChangeRecord, folder: Path) -> Path:
    return folder / f"{record.id}.json"


def abandoned(folder: Path | None) -> tuple[list[ChangeRecord], list[Path]]:
    """Finds multi-step changes that were interrupted, by reading their progress files in ``folder``.

    A change counts as interrupted if no running dnet-tui holds its lock. Returns two lists: the interrupted changes,
    oldest first, and the paths of unreadable files.
    """
    records = []
    unreadable = []
    paths = sorted(folder.glob("*.json")) if folder is not None else []
    for path in paths:
        try:
            os.close(_lock(path, fcntl.LOCK_SH))
        except OSError:
            continue  # in use, or there is no way to tell
        try:
            records.append(read(path))
        except FileNotFoundError:
            _remove(path)  # the change has just finished; remove the lock file that ``_lock`` created
        except OSError, ValueError, msgspec.MsgspecError:
            unreadable.append(path)
    return sorted(records, key=lambda record: record.time), unreadable


def read(path: Path) -> ChangeRecord:
    """Loads the progress file of an operation that takes several API requests, such as a stack deploy.

    Raises ``OSError``, ``ValueError`` or ``MsgspecError``.
    """
    with path.open("rb") as file:
        record = msgspec.convert(json.load(file), ChangeRecord)
        if os.fstat(file.fileno()).st_uid != os.geteuid():
            raise ValueError("it belongs to another user")
    if (
        record.format != (PROCEDURE_FORMAT if record.procedure or record.takes_over else FORMAT)
        or record.id != path.stem
        or not record.steps
    ):
        raise ValueError("unknown format")
    return record


def _encoded(record: ChangeRecord) -> str:
    """Uses ``json``, because msgspec rejects a local path that is not UTF-8."""
    return json.dumps(msgspec.to_builtins(record), separators=(",", ":"))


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
    """Raised on trying to finish or undo an interrupted change that another dnet-tui process has taken over."""


class Operation:
    """Saves a multi-step change's progress to a file, so that the change can be finished or undone after a crash.

    Errors in writing the file are ignored. The journal is stored in the same place, and it already warns the user if
    writing fails.
    """

    def __init__(self, record: ChangeRecord, folder: Path | None, *, resumes: ChangeRecord | None = None) -> None:
        """Prepares to save ``record``, the progress of a multi-step change, to a file in ``folder``.

        To resume an interrupted change, pass its saved record as ``resumes``.
        """
        self.record = record
        self._resumes = resumes
        self.resumed = resumes is not None
        self._path = path_of(record, folder) if folder is not None else None
        self._descriptor: int | None = None
        self.running = RunningChange(record.title)
        self.keep = self.resumed
        """True to keep the progress file of a half-done change even if the ``with`` block exits without an exception.
        """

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
                    raise InUse(
                        "Another dnet-tui session has taken over this interrupted change; nothing was sent."
                    ) from error
        running.add(self.running)
        current.set(self.running)
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self.close(is_interrupted=kind is not None)

    def close(self, *, is_interrupted: bool = False) -> None:
        """Keeps the file only if the change is half done, and nobody was told so. It may be called twice."""
        if not (self.record.half_done and (is_interrupted or self.keep or self.running.signalled)):
            self.discard()
        self._unlock()
        self.running.finished.set()
        running.discard(self.running)

    def discard(self) -> None:
        """Deletes the file that lets dnet-tui finish or undo this operation after a crash.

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
        """Returns a progress tracker for one docker command of this multi-step change.

        ``number`` is the command's index. Set ``undoes`` to track the undoing of that command instead.
        """
        return Tracker(self, [at for at, step in enumerate(self.record.steps) if step.part == number], undoes)

    def save(self, phase: str, state: dict[str, Any]) -> None:
        """Stores the state of a procedure. Raises ``OSError``, since a procedure must not continue without it."""
        step = replace(self.record.steps[0], what=phase, state=StepState.SENT)
        record = replace(self.record, format=PROCEDURE_FORMAT, steps=(step,), procedure=state)
        if self._path is not None:
            if self._descriptor is None:
                self._descriptor = _lock(self._path, fcntl.LOCK_EX)
            folders.write_private(self._path, _encoded(record), durable=True)
        self.record = record

    def update(self, changed: dict[int, SavedStep], *, store: bool = True) -> None:
        """Updates some steps of this multi-step change, and saves its progress to the crash recovery file.

        ``changed`` maps a step's index to its new value. With ``store=False``, the update stays in memory. The file is
        deleted once all steps are done.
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
                folders.write_private(self._path, _encoded(self.record))


@dataclass(frozen=True, slots=True)
class Tracker:
    """Saves the progress of one docker command in a multi-step change, for recovery after a crash."""

    operation: Operation
    positions: Sequence[int]
    undoes: bool = False

    def sent(self, outcome: Outcome) -> None:
        """Saves the outcome of the tracked docker command to the crash recovery file.

        If the command succeeded, its steps are marked as done. A successful undo marks them as pending again.
        """
        self.operation.keep |= outcome.state is OutcomeState.UNKNOWN
        done = self.positions if outcome.state is OutcomeState.DONE else ()
        state = StepState.PENDING if self.undoes else StepState.DONE
        steps = self.operation.record.steps
        self.operation.update({at: replace(steps[at], state=state) for at in done})
