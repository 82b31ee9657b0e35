"""Runs every change: it keeps the record, journals, takes the steps in order, cancels, undoes and unlocks.

A ``ChangeRun`` only lists the steps, and words the result. Recovery is a run whose earlier steps are already done.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from enum import IntEnum
from typing import ClassVar, Self

from backends.change.request import Request
from backends.change.run.journal import ChangeStatus
from backends.change.run.journaling import OpenEntry
from backends.change.run.locks import Locks
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.report import ChangeResult
from backends.change.run.shutdown import uninterrupted
from backends.change.run.unfinished import InUse, Operation
from backends.change.run.watch import Goal
from backends.util.errors import BackendError
from backends.util.redaction import redacted_text

_log = logging.getLogger(__name__)

ProgressCallback = Callable[[str], None]
AcceptedCallback = Callable[[Outcome, tuple[Goal, ...]], None]
"""Receives what is waited for next, such as a converged service. It must have the cluster watch those goals."""


@dataclass(frozen=True, slots=True)
class Observer:
    """How a run reports to the UI or to a subcommand."""

    progress: ProgressCallback
    accepted: AcceptedCallback
    """The engine has accepted the change, so that a form may close."""
    waiting: AcceptedCallback
    """The change waits for something, and may still be undone."""
    waits_forever: bool = False
    """True to go on watching a command while the engine is out of reach, as the UI does."""

    @classmethod
    def of(cls, progress: ProgressCallback, accepted: AcceptedCallback | None = None) -> Observer:
        """For a caller to which both kinds of wait are the same."""
        callback = accepted or (lambda *_: None)
        return cls(progress, callback, callback)

    def for_part(self) -> Observer:
        """For a command whose acceptance does not settle the whole change."""
        return replace(self, accepted=self.waiting)

    def for_undo(self) -> Observer:
        """For a change that reverts the one that was accepted."""
        return Observer.of(self.progress, lambda sent, goals: self.accepted(replace(sent, continues=True), goals))

    def numbered(self, number: int, count: int) -> Observer:
        return replace(self, progress=lambda text: self.progress(f"{number} of {count}: {text}"))


class UndoOrder(IntEnum):
    FIRST = 0
    REVERSE = 1
    LAST = 2


@dataclass(frozen=True, slots=True)
class Step[R]:
    """One step of a change. ``do`` and ``undo`` may return a sentence for its result."""

    what: str
    """Such as ``stopping the services``."""
    do: Callable[[R], Awaitable[str | None]]
    """After a kill it is called again, unless ``is_done``."""
    _: KW_ONLY
    is_done: bool = False
    """Whether the saved state shows that an earlier run has completed it."""
    undo: Callable[[R], Awaitable[str | None]] | None = None
    """It is called even if ``do`` never ran, or stopped halfway: after a kill, nobody knows. So it must look first."""
    undo_order: UndoOrder = UndoOrder.REVERSE
    is_announced: bool = False
    """True to report ``what`` as progress. Most steps report more exact texts themselves."""


class ChangeFailed(BackendError):
    """Raised by a step whose command has failed. Its run words the result."""


class UndoPostponed(BackendError):
    """Raised by an undo on which no other depends. The others go on, and the error is reported after them."""


class ChangeCancelled(BackendError):
    """The user, or a termination signal, has stopped the steps."""

    def __init__(self) -> None:
        super().__init__("it was cancelled.")


class Interfered(BackendError):
    def __init__(self) -> None:
        super().__init__("another change interfered.")


@dataclass(frozen=True, slots=True)
class Ending:
    """How far a run got."""

    refusal: BackendError | None = None
    """Why it did not begin."""
    undone_for: Exception | None = None
    """The failure that started an undo."""
    error: Exception | None = None
    """Why the steps, or their undo, did not reach the end."""


class ChangeRun(ABC):
    """One attempt to carry out, finish or undo a change."""

    can_cancel: ClassVar[bool] = False
    """True if a cancellation undoes it. Otherwise it ends at once, and leaves its record to ``recover``."""

    def __init__(
        self, request: Request, observer: Observer, operation: Operation | None = None, entry: OpenEntry | None = None
    ) -> None:
        self.request = request
        self.observer = observer
        self.operation = operation
        """The record for recovery; ``None`` for a single write, and for a part of another change."""
        self.entry = entry
        """``None`` if it writes nothing, or if its parts have entries of their own."""
        self.locks = Locks()
        self.resources = contextlib.AsyncExitStack()
        """What spans several steps, such as an open file. It is closed before the undo, and after it."""
        self.sentences: list[str] = []
        """What the steps, or else their undos, have returned."""
        self.only_undoes = False
        self.is_settled = False
        """Set by an undo that has found it safer to finish the change. The other undos are then skipped."""

    def progress(self, text: str) -> None:
        self.observer.progress(text)

    async def begin(self) -> None:  # noqa: B027
        """Takes its locks, and checks that the plan still holds. A ``BackendError`` means that nothing was sent."""

    @abstractmethod
    def steps(self) -> Sequence[Step[Self]]: ...

    @property
    def is_committed(self) -> bool:
        """True once it can only be finished: it is then neither cancelled nor undone."""
        return False

    def undoes_after(self, error: Exception) -> bool:
        return isinstance(error, ChangeFailed)

    def reports(self, error: Exception) -> bool:
        """Whether ``conclude`` turns an error into a result. Others reach the caller."""
        return isinstance(error, ChangeFailed)

    def before_undo(self) -> None:  # noqa: B027
        """Saves whatever a recovery must know if the undo is killed."""

    def interruptions(self) -> Sequence[asyncio.Event]:
        """The events that stop the steps as a cancellation does."""
        return ()

    @abstractmethod
    async def conclude(self, ending: Ending) -> ChangeResult: ...

    async def close(self) -> None:
        """Called however the run ends, and perhaps more than once."""
        await self.locks.release()


async def execute(run: ChangeRun) -> ChangeResult:
    """Raises ``OSError`` if the journal cannot be written, in which case nothing was sent."""
    try:
        with run.operation or contextlib.nullcontext():
            if run.can_cancel:
                return await _attempt_to_the_end(run)
            return await _attempt(run)
    except InUse as error:
        return refused(run.request, str(error))


def refused(request: Request, message: str) -> ChangeResult:
    return ChangeResult(ChangeStatus.REFUSED, message, Outcome(request, OutcomeState.REFUSED, message))


async def _attempt_to_the_end(run: ChangeRun) -> ChangeResult:
    """Turns a cancellation of this task into an undo, and passes it on only after that."""
    assert run.operation is not None
    await _start_entry(run)  # it may ask the user, which must stay cancellable
    run.operation.running.undoes = True
    attempt = asyncio.ensure_future(_attempt(run))
    try:
        return await uninterrupted(attempt, run.operation.running.cancel.set)
    except asyncio.CancelledError:
        result = attempt.result()
        run.progress(" ".join((result.text, *result.outcome.warnings)))
        raise


async def _attempt(run: ChangeRun) -> ChangeResult:
    try:
        try:
            await run.begin()
        except BackendError as error:
            return await run.conclude(Ending(refusal=error))
        await _start_entry(run)
        return await run.conclude(await _do_or_undo(run))
    finally:
        await run.close()


async def _start_entry(run: ChangeRun) -> None:
    if run.entry is not None:
        await run.entry.start()


async def _do_or_undo(run: ChangeRun) -> Ending:
    if run.only_undoes:
        return await _undo(run, None)
    try:
        await (_do_until_cancelled(run) if run.can_cancel else do_steps(run))
    except Exception as error:
        if not run.is_committed and run.undoes_after(error):
            return await _undo(run, error)
        if run.reports(error):
            return Ending(error=error)
        raise
    return Ending()


async def _undo(run: ChangeRun, cause: Exception | None) -> Ending:
    if cause is not None and run.can_cancel:
        run.progress("undoing the completed steps")
    try:
        await undo_steps(run)
    except Exception as error:
        if run.reports(error):
            return Ending(undone_for=cause, error=error)
        raise
    return Ending(undone_for=None if run.is_settled else cause)


async def _do_until_cancelled(run: ChangeRun) -> None:
    assert run.operation is not None
    cancel = run.operation.running.cancel
    work = asyncio.ensure_future(do_steps(run))
    stops = [asyncio.ensure_future(event.wait()) for event in (cancel, *run.interruptions())]
    try:
        await asyncio.wait((work, *stops), return_when=asyncio.FIRST_COMPLETED)
        if not run.is_committed:
            work.cancel()
        await asyncio.wait((work,))
    finally:
        for task in (work, *stops):
            task.cancel()
    if work.cancelled():
        raise ChangeCancelled() if cancel.is_set() else Interfered()
    work.result()


async def do_steps(run: ChangeRun) -> None:
    """Takes the steps that are not done, until one raises."""
    async with run.resources:
        for step in run.steps():
            if step.is_done:
                continue
            _log.info("%s", redacted_text(step.what))
            if step.is_announced:
                run.progress(step.what)
            if sentence := await step.do(run):
                run.sentences.append(sentence)


async def undo_steps(run: ChangeRun) -> None:
    """Undoes all steps, the last one first, until an undo raises: the next one may not be safe without it."""
    run.before_undo()
    run.sentences.clear()
    postponed: list[UndoPostponed] = []
    last_first = run.steps()[::-1]
    async with run.resources:
        for step in sorted(last_first, key=lambda step: step.undo_order):
            if step.undo is None or run.is_settled:
                continue
            _log.info("undoing: %s", redacted_text(step.what))
            try:
                if sentence := await step.undo(run):
                    run.sentences.append(sentence)
            except UndoPostponed as error:
                postponed.append(error)
    if postponed:
        raise postponed[0]
