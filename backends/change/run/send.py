"""Sends what was compiled. The one door through which this program changes anything."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Protocol

from backends.api import Json
from backends.change.request import Request
from backends.change.run.engine_words import explained
from backends.change.run.journal import Ending, Journal, JournalEntry
from backends.change.run.outcome import Outcome, OutcomeState, id_of
from backends.change.run.settle import Reconnect, is_there, made, open_end, settle
from backends.change.run.watch import is_watched
from backends.change.service.merge import merge
from backends.change.spec import as_object, nested
from backends.change.steps import ApiCall, Compiled, Lookup, SpecChange, WriteResult, query
from backends.change.verbs import verb_of
from backends.errors import ApiError, BackendError, Conflict, NotFound, ReadOnly
from backends.quoting import command_line
from backends.state.feed.clock import Clock, SystemClock
from backends.state.wording import listing

#: A join answers after up to 20 s, a write without quorum after up to 20 s.
_WRITE_LIMIT = 40.0
#: Tries for a spec whose version moved on by itself.
_TRIES = 4
#: A join that is answered so may still happen by itself.
_GOES_ON = "Timeout was reached before node joined"
#: Somebody else removes it at this moment.
_GOING = "is already in progress"


#: HTTP status of a container that is as it was to become: stopped, or running.
_NOT_MODIFIED = 304
_FOUND = "Done. The answer was lost, but the change is there."
_ALREADY = "Done. It was already so."


Pull = Callable[[ApiCall], Awaitable[Json]]
"""Sends a pull, which is answered line by line."""


class WriteObserver(Protocol):
    """Follows the writes of a command. Neither ``accepted`` nor ``rejected`` follows one whose result is unknown."""

    def sending(self, number: int, write: ApiCall, target: SpecChange | None) -> None:
        """The write with this index is about to be sent."""

    def accepted(self, write: ApiCall, response: Json) -> None:
        """It was made."""

    def rejected(self) -> None:
        """It was not made."""


async def _nothing() -> None:
    return None


async def send(
    compiled: Compiled,
    engine: Lookup,
    *,
    readonly: bool | str = False,
    reconnect: Reconnect = _nothing,
    clock: Clock | None = None,
    journal: Journal | None = None,
    entry: JournalEntry | None = None,
    pull: Pull | None = None,
    observer: WriteObserver | None = None,
) -> Outcome:
    """Sends the writes of a compiled request, one after the other.

    ``reconnect`` is the engine's ``connect``, for looking after what was lost on the way. ``entry`` stands in the
    journal before anything is sent, and again with the outcome, also where we are stopped in the middle of it. What
    goes wrong is in the outcome; raises ``ReadOnly``, and ``OSError`` where the journal cannot be written: then nothing
    was sent.
    """
    sender = _Sender(compiled, engine, reconnect, clock or SystemClock(), pull, observer)
    if not compiled.writes:
        return await sender.send()
    if journal is None or entry is None:
        if readonly:
            raise ReadOnly(readonly)
        return await sender.send()
    await journal.begin(entry)
    ended = entry.ended(Ending.UNKNOWN, "Interrupted while it was being sent.")
    try:
        if readonly:
            ended = entry.ended(Ending.REFUSED, "Refused: the session is read-only.")
            raise ReadOnly(readonly)
        outcome = await sender.send()
        ended = _with_new_objects(entry, outcome).ended(_ending(outcome), outcome.sentence)
    finally:
        # Its beginning is there; that it was sent is not made undone by a full disk.
        with contextlib.suppress(OSError):
            journal.append(ended)
    return replace(outcome, entry=ended)


def _with_new_objects(entry: JournalEntry, outcome: Outcome) -> JournalEntry:
    """Adds the objects that were created, ``service/ID``, and how one is removed to which the engine gave a name."""
    steps = [step for step in outcome.done if step.parsed.action == "create" and step.body]
    made = [(step.parsed.collection.removesuffix("s"), id) for step, id in zip(steps, outcome.ids, strict=False)]
    if made and not entry.undo and not nested(steps[0].body, "Name"):
        kind, id = made[0]
        entry = replace(
            entry, undo=command_line("docker", kind, "rm", *(["--force"] if kind == "container" else []), id), lost=""
        )
    return replace(entry, objects=entry.objects or tuple(f"{kind}/{id}" for kind, id in made))


def _ending(outcome: Outcome) -> Ending:
    if outcome.state is OutcomeState.DONE:
        return Ending.TAKEN if is_watched(outcome.request) else Ending.DONE
    return Ending(outcome.state.value)


async def look_again(
    outcome: Outcome, compiled: Compiled, engine: Lookup, reconnect: Reconnect, clock: Clock
) -> Outcome:
    """Looks once more for what was not known, now that the engine answers; nothing is sent."""
    if outcome.lost is None:
        return outcome
    step, target = outcome.lost
    if await settle(outcome.request, step, target, engine, reconnect, clock) is not WriteResult.DONE:
        return outcome
    done = (*outcome.done, step)
    answers = (*outcome.answers, await made(step, engine))
    left = len(compiled.writes) - len(done)
    sentence = f"{len(done)} of {len(compiled.writes)} done; the rest was not sent." if left else _FOUND
    state = OutcomeState.REFUSED if left else OutcomeState.DONE
    return replace(outcome, state=state, sentence=sentence, done=done, answers=answers, error=None, hint="", lost=None)


class _Sender:
    """Sends one change."""

    def __init__(
        self,
        compiled: Compiled,
        engine: Lookup,
        reconnect: Reconnect,
        clock: Clock,
        pull: Pull | None,
        observer: WriteObserver | None,
    ) -> None:
        self._compiled, self._engine, self._pull = compiled, engine, pull
        self._reconnect, self._clock, self._observer = reconnect, clock, observer
        self._done: list[ApiCall] = []
        self._answers: list[Json] = []
        self._refused: list[BackendError] = []
        self._warnings = [*compiled.warnings]
        self._said = "Done."
        """Sentence for a change that is done."""

    @property
    def _request(self) -> Request:
        return self._compiled.request

    async def send(self) -> Outcome:
        """Sends all writes, and fetches what the CLI prints afterwards."""
        outcome = await self._send_all()
        prints, stays = verb_of(self._request).prints, verb_of(self._request).stays
        if outcome.finding is not None and outcome.done and stays is not None:
            left = await stays(outcome.answers, self._engine)
            sentence = f"{outcome.finding.sentence} {left}".strip()
            return replace(outcome, sentence=sentence, hint=outcome.finding.instead)
        if outcome.state is not OutcomeState.DONE or prints is None:
            return outcome
        try:
            return replace(outcome, shown=await prints(self._request, self._compiled, outcome.answers, self._engine))
        except BackendError:
            return outcome  # the change itself is done

    async def _send_all(self) -> Outcome:
        for number, step in enumerate(self._compiled.writes):
            ended = await self._observed(number, self._with_new_ids(step), self._compiled.target_of(step))
            if ended is not None:
                return ended
            if step.id_file:
                self._write_id(step.id_file, id_of(self._answers[-1]))
        if self._refused:
            return self._refusal(self._refused[0])
        return self._outcome(OutcomeState.DONE, self._said)

    async def _observed(self, number: int, step: ApiCall, target: SpecChange | None) -> Outcome | None:
        if self._observer is None:
            return await self._one(step, target)
        done = len(self._done)
        self._observer.sending(number, step, target)
        outcome = await self._one(step, target)
        if len(self._done) > done:
            self._observer.accepted(step, self._answers[-1])
        elif outcome is None or outcome.state is not OutcomeState.UNKNOWN:
            self._observer.rejected()
        return outcome

    def _write_id(self, path: str, id: str) -> None:
        """Never replaces a file, even one that appeared after the plan."""
        try:
            with open(path, "x", encoding="utf-8") as file:
                file.write(id)
        except OSError as error:
            self._warnings.append(f"The ID {id} was not written to {path}: {error.strerror}.")

    def _with_new_ids(self, step: ApiCall) -> ApiCall:
        """The step with the IDs of what was created before it."""
        text, path = json.dumps(step.body), step.path
        for before, answer in zip(self._done, self._answers, strict=True):
            if before.makes:
                text = text.replace(json.dumps(before.makes), json.dumps(id_of(answer)))
                path = path.replace(before.makes, id_of(answer))
        return replace(step, body=json.loads(text), path=path)

    async def _one(self, step: ApiCall, target: SpecChange | None) -> Outcome | None:
        """Sends one write; the outcome where nothing further is to be sent."""
        if step.effects and all(effect.missing for effect in step.effects):
            self._found_done(step, None, self._said)  # whatever has that name by now was not in the plan
            return None
        for _ in range(_TRIES):
            try:
                answer = await self._call(step)
            except BackendError as error:
                if isinstance(error, ApiError) and error.status == _NOT_MODIFIED:
                    self._found_done(step, None, _ALREADY)
                    return None
                happened = open_end(step, error)
                if happened:
                    return await self._lost(step, target, error, happened)
                if "out of sequence" in error.original and target is not None:
                    moved = await self._moved(step, target)
                    if isinstance(moved, Outcome):
                        return moved
                    if moved is None:
                        self._found_done(step, None, _ALREADY)
                        return None
                    step, target = moved
                    continue
                # A create that was sent twice by the managers: the name was free when it was planned.
                if isinstance(error, Conflict) and await is_there(step, self._engine):
                    self._found_done(step, await made(step, self._engine), _ALREADY)
                    return None
                return self._bad(step, error)
            self._done.append(step)
            self._answers.append(answer)
            return None
        return self._outcome(OutcomeState.CONFLICT, "Somebody else keeps changing it.", hint="Try again in a moment.")

    async def _call(self, step: ApiCall) -> Json:
        if step.is_pull and self._pull is not None:
            return await self._pull(step)
        headers = step.headers or None
        limit = step.limit or _WRITE_LIMIT
        return await self._engine.call(step.method, step.path, body=step.body, headers=headers, timeout=limit)

    def _bad(self, step: ApiCall, error: BackendError) -> Outcome | None:
        """A refusal. Several names, and things to remove, are independent of each other: the rest is done all the
        same."""
        # A removal by somebody else may hang: that is no success for an object that the user named.
        going = _GOING in error.original and step.parsed.name not in self._request.subjects
        if step.may_lack and (isinstance(error, NotFound) or going):
            self._found_done(step, None, self._said)
            return None
        if _GOES_ON in error.original:
            finding = explained(error)
            return self._outcome(
                OutcomeState.UNKNOWN, finding.sentence, error=error, finding=finding, hint=finding.instead
            )
        self._refused.append(error)
        apart = len(self._request.subjects) > 1 or all(one.method == "DELETE" for one in self._compiled.writes)
        return None if apart else self._refusal(error, apart=False)

    def _refusal(self, error: BackendError, *, apart: bool = True) -> Outcome:
        """What the engine refused, behind what was done. Where the rest was given up for it, that is named."""
        flags = frozenset(verb_of(self._request).table)
        finding = explained(error, flags)
        sentence, hint = finding.sentence, finding.instead
        if self._done:
            sentence = f"{self._so_far(names=not apart)}{sentence}"
            hint = hint or ("" if apart else "Mend that and do it again: what is done stays as it is.")
        return self._outcome(OutcomeState.REFUSED, sentence, error=error, finding=finding, hint=hint)

    def _so_far(self, *, names: bool = True) -> str:
        """``2 of 5 done (front, web); then:``, where some is done."""
        done = [str(nested(one.body, "Name") or one.path) for one in self._done]
        named = f" ({listing(done, 8)})" if names else ""
        return f"{len(done)} of {len(self._compiled.writes)} done{named}; then: " if done else ""

    def _found_done(self, step: ApiCall, answer: Json, said: str) -> None:
        self._done.append(step)
        self._answers.append(answer)
        self._said = said

    async def _moved(self, step: ApiCall, target: SpecChange) -> tuple[ApiCall, SpecChange] | Outcome | None:
        """The object has another version by now. Where its spec is as it was (a rollout moves the version too), the
        same is sent again; else both changes are put side by side and nothing is sent. ``None`` where it is as it was
        to become: a manager whose leader went away sends the change once more to the next one, which refuses what the
        first has done."""
        try:
            found = await self._engine.call("GET", target.path)
        except BackendError as error:
            return self._refusal(error)
        current = found if isinstance(found, dict) else {}
        version = int(nested(current, "Version", "Index") or 0)
        theirs = current.get("Spec")
        if theirs == target.result_of(step) != target.before:
            return None
        both = merge(as_object(target.before), as_object(target.after), as_object(theirs))
        params = {**step.parsed.params, "version": str(version)}
        fresh = replace(step, path=f"{target.place}/update{query(**params)}", body=both)
        renewed = replace(
            target, version=version, before=as_object(theirs), after=both, previous=current.get("PreviousSpec")
        )
        if as_object(target.before) == as_object(theirs):  # a rollout moves the version too
            return fresh, renewed
        sentence = f"{target.name or target.kind} was changed by somebody else meanwhile."
        if len(self._compiled.writes) > 1:
            done = f"{len(self._done)} of {len(self._compiled.writes)} done; then: " if self._done else ""
            hint = "Do it again: the plan shows what is left, and what would be lost."
            return self._outcome(OutcomeState.CONFLICT, f"{done}{sentence}", hint=hint)
        return self._outcome(
            OutcomeState.CONFLICT,
            sentence,
            retry=Compiled(self._request, (fresh,), self._compiled.warnings, (renewed,)),
            hint="Review both changes and send them together, or cancel.",
        )

    async def _lost(
        self, step: ApiCall, target: SpecChange | None, error: BackendError, happened: str
    ) -> Outcome | None:
        """The outcome where it was not found done; what follows is sent only behind what is known to be done."""
        seen = await settle(self._request, step, target, self._engine, self._reconnect, self._clock)
        if seen is WriteResult.DONE:
            self._found_done(step, await made(step, self._engine), _FOUND)
            return None
        words = {
            WriteResult.NOT_YET: "So far it is not done; it was not sent again.",
            WriteResult.UNSURE: "Whether it was done is unknown; it was not sent again.",
        }
        name = nested(step.body, "Name")
        about = f"{name}: " if self._done and isinstance(name, str) else ""
        sentence = f"{self._so_far()}{about}{happened} {words[seen]}"
        hint = "Check before trying again."
        return self._outcome(OutcomeState.UNKNOWN, sentence, error=error, hint=hint, lost=(step, target))

    def _outcome(self, state: OutcomeState, sentence: str, **more: object) -> Outcome:
        warnings = [*self._warnings]
        for answer in self._answers:
            told = answer.get("Warnings") or answer.get("Warning") if isinstance(answer, dict) else None
            warnings += [str(w) for w in told] if isinstance(told, list) else [str(told)] if told else []
        outcome = Outcome(self._request, state, sentence, tuple(self._done), tuple(self._answers))
        return replace(outcome, warnings=tuple(warnings), **more)  # type: ignore[arg-type]
