"""Makes changes of which all are made or none: undoes what was made where one fails."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass, fields, replace

from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import OptionSet
from backends.change.diagnostic import said
from backends.change.line import render
from backends.change.network.requests import NetworkRemove
from backends.change.plan import Plan
from backends.change.predict.summary import warnings
from backends.change.request import Request
from backends.change.run.batch import Batch, counted, prepare_all, sent
from backends.change.run.changer import Changer, Prepared, Taken, Tell
from backends.change.run.journal import Ending
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.report import ChangeResult, subject
from backends.change.run.unfinished import Operation, Tracker
from backends.change.run.watch import Goal
from backends.change.steps import segment
from backends.change.story import Together
from backends.errors import BackendError, NotFound
from backends.model import Key, Kind, Snapshot
from backends.state.wording import listing

Part = tuple[Changer, Prepared]
#: Seconds that an engine has to forget a network which the swarm has removed, and between looks.
_FORGETS, _LOOKS = 15.0, 0.25


@dataclass(frozen=True, slots=True)
class AllOrNone(Batch):
    """The parts of a ``Together``."""

    changer: Changer
    """Plans and sends what can only be planned later."""

    async def make(self, tell: Tell, taken: Taken) -> ChangeResult:
        """Makes them all, or undoes those that were made; says what was undone and what was not. ``taken`` hears of
        each change that the engine took, and what is watched from then on. Raises as ``Changer.apply`` does while
        nothing is sent."""
        request = self.whole.plan.request
        assert isinstance(request, Together)
        self.changer.refuse()
        parts = [prepared for _, prepared in self.parts]
        with self.changer.operation(self.whole.plan.title, parts, request.last) as operation:
            operation.keep = True  # what could be neither made nor undone
            return await self._make(request, operation, tell, taken)

    async def _make(self, request: Together, operation: Operation, tell: Tell, taken: Taken) -> ChangeResult:
        begun, parts = self.changer.clock.monotonic(), self.tracked(operation)
        pauses, steps = parts[: request.pauses], parts[request.pauses :]
        ends = await side_by_side(pauses, tell, taken, to_the_end=False)
        now = self.changer.cluster.snapshot
        failed = next((end for end, (_, part) in zip(ends, pauses, strict=False) if not _paused(part, end, now)), None)
        paused = sum(end.outcome.state is not OutcomeState.REFUSED for end in ends)
        made: list[tuple[Prepared, Tracker]] = []
        last: Outcome | None = None
        for number, (changer, prepared) in enumerate(steps if failed is None else (), 1):
            here = counted(tell, number, len(steps))
            here(_what(prepared))
            try:
                # Another node's engine may stay away for good: what it has made is undone when it can be.
                end = await sent(changer, prepared, here, taken, waits=changer.node_engine is None)
                await forgotten(changer, prepared)
            except OSError as error:
                if not made and not paused:
                    raise
                end = refused(request, str(error))
            last = end.outcome
            if last.done or last.state is OutcomeState.UNKNOWN:
                made.append((prepared, operation.part(len(pauses) + number - 1, undoes=True)))
            if not end.good:
                failed = replace(end, sentence=f"{_what(prepared)}: {end.sentence}")
                break
        undone = await self._undo(made, tell, taken) if failed is not None else ""
        # After a failure the same commands undo the pauses.
        first = 0 if failed is not None else len(parts)
        trackers = [operation.part(first + number, undoes=failed is not None) for number in range(paused)]
        left = await self._put_back([*zip(request.last, trackers, strict=False)], tell, taken)
        if failed is not None or last is None:
            return refused(request, " ".join(filter(None, (failed.text if failed is not None else "", undone, left))))
        seconds = self.changer.clock.monotonic() - begun
        sentence = f"{request.done} in {max(1, round(seconds))} s"
        if left:
            return ChangeResult(Ending.FAILING, f"{sentence}. {left}", last, seconds)
        return ChangeResult(Ending.DONE, sentence, last, seconds)

    async def _undo(self, made: Sequence[tuple[Prepared, Tracker]], tell: Tell, taken: Taken) -> str:
        """Takes back what was made, the last first, and says how that went."""
        undone, left = [], []
        for prepared, tracker in reversed(made):
            back = prepared.plan.undo.request
            if back is None:
                continue
            if isinstance(back, NetworkRemove):  # it may never have been made
                back = replace(back, options=OptionSet.of(NetworkRemove.flags, {"force": ["true"]}))
            tell(f"undoing {_what(prepared)}")
            why = ""
            try:
                part = await self._planned(back, tracker)
                if isinstance(part, str):
                    why = part
                else:
                    end = await sent(*part, tell, taken)
                    await forgotten(*part)
                    why = "" if end.good else end.text
            except OSError as error:
                why = str(error)
            if why:
                left.append(f"{_what(prepared)} ({why.rstrip('.')}; {render(back)} does it)")
            else:
                undone.append(_what(prepared))
        texts = (f"Undone: {listing(undone, 8)}." if undone else "", f"Not undone: {'; '.join(left)}." if left else "")
        return " ".join(filter(None, texts))

    async def _put_back(self, requests: Sequence[tuple[Request, Tracker]], tell: Tell, taken: Taken) -> str:
        """Ends the pauses side by side; says which could not be ended."""
        found = [(request, await self._planned(request, tracker)) for request, tracker in requests]
        bad = [(request, why) for request, why in found if isinstance(why, str)]
        parts = [(request, part) for request, part in found if not isinstance(part, str)]
        ends = await side_by_side([part for _, part in parts], tell, taken, to_the_end=True)
        bad += [(request, end.text) for (request, _), end in zip(parts, ends, strict=True) if not end.good]
        return " ".join(f"{why.rstrip('.')}; {render(request)} puts its ports back." for request, why in bad)

    async def _planned(self, request: Request, tracker: Tracker) -> Part | str:
        """Plans a change as soon as the managers answer; says why it cannot be made."""
        await self.changer.answering()
        try:
            at = await self.changer.at(request)
            found = await at.prepare(request, meant=())
        except BackendError as error:
            return str(error)
        return (replace(at, tracker=tracker), found) if isinstance(found, Prepared) else said(found[0])


async def prepare_together(
    changer: Changer, request: Together, *, meant: Collection[Key]
) -> AllOrNone | tuple[FlagError, ...]:
    """Plans them all and tells them as one. Only looks. Raises as ``prepare_all`` does."""
    batch = await prepare_all(changer, request.parts, meant=meant, in_order=True)
    if not isinstance(batch, Batch):
        return batch
    whole = batch.whole
    story = replace(request.story, know=(*warnings(whole.plan.effects), *request.story.know))
    found = [
        replace(one, sentence=f"{part.plan.request.node}: {one.sentence}" if part.plan.request.node else one.sentence)
        for _, part in batch.parts
        for one in part.plan.findings
    ]
    plan = Plan(
        *(getattr(story, part.name) for part in fields(story)),
        request=request,
        command=render(request),
        findings=tuple(dict.fromkeys(found)),
        warnings=whole.plan.warnings,
        compiled=whole.compiled,
    )
    return AllOrNone(batch.parts, replace(whole, plan=plan), changer)


async def side_by_side(parts: Sequence[Part], tell: Tell, taken: Taken, *, to_the_end: bool) -> Sequence[ChangeResult]:
    """Sends them one after the other, and then waits for all. A refusal ends that, unless ``to_the_end``. Raises
    ``OSError`` where the journal cannot be written and nothing was sent."""
    outcomes: list[Outcome] = []
    goals: list[tuple[Goal, ...]] = []
    for changer, prepared in parts:
        try:
            outcome = await changer.take(prepared)
        except OSError as error:
            if not outcomes and not to_the_end:
                raise
            outcome = Outcome(prepared.plan.request, OutcomeState.REFUSED, str(error))
        outcomes.append(outcome)
        goals.append(changer.goals(prepared, outcome))
        taken(outcome, goals[-1])
        if outcome.state is not OutcomeState.DONE and not to_the_end:
            break
    followed = (
        changer.follow(prepared, outcome, goal, tell)
        for (changer, prepared), outcome, goal in zip(parts, outcomes, goals, strict=False)
    )
    return await asyncio.gather(*followed)


def _what(prepared: Prepared) -> str:
    """``network lan-conf on worker1``."""
    node = prepared.known.node_name(prepared.entry.node) if prepared.entry.node else ""
    return f"{subject(prepared.plan.request)}{f' on {node}' if node else ''}"


def refused(request: Request, sentence: str) -> ChangeResult:
    return ChangeResult(Ending.REFUSED, sentence, Outcome(request, OutcomeState.REFUSED, sentence))


def _paused(prepared: Prepared, end: ChangeResult, now: Snapshot) -> bool:
    """Tells whether a service has no task from before its pause. New ones need not run: it may have been broken before.
    Tasks of nodes that are down do not count."""
    if end.ending is Ending.DONE or end.outcome.state is not OutcomeState.DONE:
        return end.good
    old = {task.id for task in prepared.known.tasks.values()}
    up = {node.id for node in now.nodes.values() if node.state == "ready"}
    services = {id for (kind, _), id in prepared.bound.items() if kind is Kind.SERVICE}
    tasks = (task for task in now.tasks.values() if task.service_id in services and task.id in old)
    return not any(not task.is_over and task.node_id in up for task in tasks)


async def forgotten(changer: Changer, prepared: Prepared) -> None:
    """Waits until an engine has forgotten a network that was removed: before, it makes none of that name."""
    if not isinstance(prepared.plan.request, NetworkRemove):
        return
    clock = changer.clock
    end = clock.monotonic() + _FORGETS
    for id in prepared.bound.values():
        while clock.monotonic() < end:
            try:
                await changer.engine.call("GET", f"/networks/{segment(id)}")
            except NotFound:
                break
            except BackendError:
                return
            await clock.sleep(_LOOKS)
