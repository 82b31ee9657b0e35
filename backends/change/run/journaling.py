"""Keeps the journal entry of a running command up to date."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable
from dataclasses import replace

from backends.change.run.journal import ChangeStatus, Journal, JournalEntry
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.report import ChangeResult
from backends.change.run.watch import is_watched
from backends.model.spec import nested
from backends.util.errors import ReadOnly
from backends.util.processes import own_process
from backends.util.quoting import command_line
from backends.util.redaction import redacted_text


class OpenEntry:
    """An entry that is appended before its command is sent, and again whenever more is known."""

    def __init__(self, journal: Journal, entry: JournalEntry) -> None:
        self._journal = journal
        self._is_started = False
        self.entry = entry

    async def start(self) -> None:
        """Raises ``OSError`` if the journal cannot be written. The command must not be sent then."""
        if not self._is_started:
            await self._journal.record_start(self.entry)
            self._is_started = True

    async def sending(self, send: Callable[[], Awaitable[Outcome]]) -> Outcome:
        """Calls ``send``, and records what the engine said, even on cancellation."""
        ended = self.entry.ended(ChangeStatus.UNKNOWN, "Interrupted while it was being sent.")
        try:
            outcome = await send()
            ended = _answered(self.entry, outcome)
        except ReadOnly:
            ended = self.entry.ended(ChangeStatus.REFUSED, "Refused: the session is read-only.")
            raise
        finally:
            self._append(ended)
        return replace(outcome, entry=ended)

    def end(self, result: ChangeResult, seconds: float) -> None:
        self._append(_with_outcome(self.entry, result.outcome).ended(result.status, result.message, seconds))

    def _append(self, entry: JournalEntry) -> None:
        with contextlib.suppress(OSError):  # the command is already logged as sent, and it ran regardless
            self._journal.append(entry)


def _answered(entry: JournalEntry, outcome: Outcome) -> JournalEntry:
    entry = _with_outcome(_with_new_objects(entry, outcome), outcome)
    if outcome.state is OutcomeState.DONE and is_watched(outcome.request):
        return replace(entry.ended(ChangeStatus.ACCEPTED, outcome.message), watcher=own_process())
    return entry.ended(ChangeStatus(outcome.state.value), outcome.message)


def _with_outcome(entry: JournalEntry, outcome: Outcome) -> JournalEntry:
    """Adds the command's warnings, and whether it failed partway."""
    warnings = tuple(dict.fromkeys((*entry.warnings, *map(redacted_text, outcome.warnings))))
    has_stopped = outcome.state in (OutcomeState.REFUSED, OutcomeState.CONFLICT)
    return replace(entry, warnings=warnings, partial=has_stopped and bool(outcome.done))


def _with_new_objects(entry: JournalEntry, outcome: Outcome) -> JournalEntry:
    """Adds the IDs of the created objects.

    An object without a name also gets its undo command, which needs the ID.
    """
    writes = [write for write in outcome.done if write.parsed.action == "create" and write.body]
    kinds = (write.parsed.collection.removesuffix("s") for write in writes)
    created = list(zip(kinds, outcome.ids, strict=False))
    if created and not entry.undo and not nested(writes[0].body, "Name"):
        kind, id = created[0]
        flags = ["--force"] if kind == "container" else []
        entry = replace(entry, undo=command_line("docker", kind, "rm", *flags, id), lost="")
    return replace(entry, objects=entry.objects or tuple(f"{kind}/{id}" for kind, id in created))
