"""Result of a change in words: past tense, with numbers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from backends.change.request import Request
from backends.change.run.journal import Ending
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.watch import is_watched
from backends.change.service.convergence import Convergence, Progress
from backends.change.spec import nested
from backends.change.steps import Compiled, SpecChange
from backends.change.verbs import verb_of
from backends.state.wording import listing, plural


@dataclass(frozen=True, slots=True)
class ChangeResult:
    """Result of a change: the engine's answer, and what was seen afterwards."""

    ending: Ending
    sentence: str
    """For people, without a full stop where it is done: ``webapp1 scaled from 3 to 5 in 4 s``."""
    outcome: Outcome
    seconds: float = 0.0
    """Until all of it ran."""
    hint: str = ""
    """A remedy."""

    @property
    def text(self) -> str:
        """The sentence, and what would help: another one, or a part of it."""
        if not self.hint:
            return self.sentence
        between = ". " if self.hint[0].isupper() else "; "
        return f"{self.sentence.rstrip('.')}{between}{self.hint.rstrip('.')}."

    @property
    def good(self) -> bool:
        """True where it has converged, or goes on unwatched."""
        return self.ending in (Ending.DONE, Ending.TAKEN)


_BAD = (Progress.PAUSED, Progress.ROLLED_BACK, Progress.FAILED, Progress.GONE, Progress.OVERWRITTEN)


def end_of(compiled: Compiled, outcome: Outcome, standings: Sequence[Convergence] = ()) -> ChangeResult:
    """Sums up the engine's answer and what was seen afterwards."""
    name = listing(compiled.request.subjects) or verb_of(compiled.request).words[0]
    if outcome.state is not OutcomeState.DONE:
        sentence = outcome.sentence if name in outcome.sentence else f"{name}: {outcome.sentence}"
        return ChangeResult(Ending(outcome.state.value), sentence, outcome, hint=outcome.hint)
    bad = next((one for one in standings if one.progress in _BAD), None)
    seconds = max((one.took for one in standings), default=0.0)
    if bad is not None:
        done_for = bad.progress in (Progress.ROLLED_BACK, Progress.GONE, Progress.OVERWRITTEN)
        rolled = done_for or not any(map(_restarts, compiled.targets))
        hint = "" if rolled else "docker service rollback undoes it."
        return ChangeResult(Ending.FAILING, bad.sentence, outcome, seconds, bad.hint or hint)
    lost = next((one for one in standings if one.progress is Progress.LOST), None)
    if lost is not None:
        sentence = f"{name} {done(compiled)}. {lost.sentence}"
        return ChangeResult(
            Ending.UNKNOWN, sentence, outcome, seconds, "It continues in the background; look again later."
        )
    if is_watched(compiled.request) and (not standings or any(not one.progress.ended for one in standings)):
        return ChangeResult(Ending.TAKEN, f"{name} {done(compiled)}; it continues in the background", outcome, seconds)
    took = f" in {_seconds(seconds)}" if standings and (compiled.writes or not compiled.unchanged) else ""
    completed = sum(standing.completed for standing in standings)
    took += f"; {plural(completed, 'task')} completed" if completed else ""
    took += "".join(f"; {standing.note}" for standing in standings if standing.note)
    if missing := [effect.name for effect in compiled.effects if effect.missing]:
        rest = listing([each for each in compiled.request.subjects if each not in missing])
        sentence = f"{rest} {done(compiled)}; " if rest else ""
        return ChangeResult(Ending.DONE, f"{sentence}{listing(missing)} did not exist", outcome, seconds)
    return ChangeResult(Ending.DONE, f"{name} {done(compiled)}{took}", outcome, seconds)


def _restarts(target: SpecChange) -> bool:
    before, after = (nested(spec, "TaskTemplate") for spec in (target.before, target.after))
    return bool(before != after)


def subject(request: Request) -> str:
    """The kind and names of what a request changes: ``service web``."""
    return f"{verb_of(request).words[0]} {listing(request.subjects)}".strip()


def _seconds(seconds: float) -> str:
    if seconds < 60:
        return f"{max(0, round(seconds))} s"
    return f"{int(seconds) // 60} min {round(seconds) % 60} s"


def done(compiled: Compiled) -> str:
    """The outcome behind the names: ``scaled from 3 to 5``."""
    told = verb_of(compiled.request).done
    return told if isinstance(told, str) else told(compiled.request, compiled)
