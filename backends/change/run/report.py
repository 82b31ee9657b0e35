"""Formats the result of a docker command for the user."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from backends.change.deploy.requests import StackImageUpdate, StackStop
from backends.change.request import Request
from backends.change.run.journal import ChangeStatus
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.watch import is_watched
from backends.change.service.convergence import Convergence, ConvergenceState
from backends.change.steps import Compiled, SpecChange
from backends.change.verbs import verb_of
from backends.model import KnownCause
from backends.model.spec import nested
from backends.state.data.advice import WITH_PLAN
from backends.util.quoting import command_line
from backends.util.wording import listing, plural

#: Maximum number of causes in a message.
_MAX_CAUSES = 3


def causes_text(causes: Mapping[str, KnownCause]) -> str:
    sentences = [f"{name}: {cause.sentence}." for name, cause in causes.items()]
    shown = sentences[:_MAX_CAUSES]
    if len(sentences) > _MAX_CAUSES:
        shown.append(f"{plural(len(sentences) - _MAX_CAUSES, 'more service')} failed.")
    return " ".join(shown)


@dataclass(frozen=True, slots=True)
class ChangeResult:
    """The result of a docker command: the engine's response, and whether the command then took full effect."""

    status: ChangeStatus
    message: str
    """Text for the user, without a trailing period on success: ``webapp1 scaled from 3 to 5 in 4 s``."""
    outcome: Outcome
    seconds: float = 0.0
    """Seconds that the change took to converge."""
    hint: str = ""
    caveats: tuple[str, ...] = ()
    """What is wrong or unknown although the change succeeded. ``message`` includes them."""
    causes: Mapping[str, KnownCause] = field(default_factory=dict)
    """Why services failed, by name."""
    overwritten: bool = False
    only_left_data: bool = False
    """True if the one failure is that data was left behind, which a rollback would not bring back."""

    def with_caveats(self, *caveats: str) -> ChangeResult:
        new = [text for text in dict.fromkeys(caveats) if text and text not in self.caveats]
        return replace(self, message="; ".join((self.message, *new)), caveats=(*self.caveats, *new))

    @property
    def text(self) -> str:
        if not self.hint:
            return self.message
        between = ". " if self.hint[0].isupper() else "; "
        return f"{self.message.rstrip('.')}{between}{self.hint.rstrip('.')}."

    @property
    def lines(self) -> list[str]:
        """``text`` with every cause on a line of its own."""
        summary = causes_text(self.causes)
        if not self.causes or summary not in self.text:
            return [self.text]
        before, _, after = self.text.partition(summary)
        causes = (f"  {name}: {known.sentence}" for name, known in self.causes.items())
        return [text for text in (before.strip(), *causes, after.strip()) if text]

    @property
    def ok(self) -> bool:
        """True if the docker command has taken full effect, or was accepted and continues in the background."""
        return self.status in (ChangeStatus.DONE, ChangeStatus.ACCEPTED)


_BAD = (
    ConvergenceState.PAUSED,
    ConvergenceState.ROLLED_BACK,
    ConvergenceState.FAILED,
    ConvergenceState.GONE,
    ConvergenceState.OVERWRITTEN,
)


#: The failures after which the service no longer has the spec that the change gave it.
_REPLACED = (ConvergenceState.ROLLED_BACK, ConvergenceState.GONE, ConvergenceState.OVERWRITTEN)


def build_result(compiled: Compiled, outcome: Outcome, statuses: Sequence[Convergence] = ()) -> ChangeResult:
    """Builds the final result of a docker command, with the message for the user.

    ``outcome`` is the result of sending the API requests. ``statuses`` tells whether each changed service or node then
    reached its desired state.
    """
    if outcome.state is not OutcomeState.DONE:
        return _unapplied_result(compiled, outcome)
    seconds = outcome.waited + max((status.duration for status in statuses), default=0.0)
    failures = [status for status in statuses if status.progress in _BAD]
    if failures:
        return _failed_result(compiled, outcome, failures[0], seconds)
    lost = [status for status in statuses if status.progress is ConvergenceState.LOST]
    if lost:
        message = f"{_headline(compiled)}. {lost[0].message}"
        hint = "It continues in the background; check again later."
        return ChangeResult(ChangeStatus.UNKNOWN, message, outcome, seconds, hint)
    request = compiled.request
    if target_noun(request) in ("service", "stack") and request.options.flag("detach"):
        message = f"{_headline(compiled)}{_revision_note(compiled, outcome)}; not watched (--detach)"
        return ChangeResult(ChangeStatus.ACCEPTED, message, outcome, seconds)
    was_not_watched = is_watched(request) and not statuses
    if was_not_watched or any(not status.progress.ended for status in statuses):
        message = f"{_headline(compiled)}; it continues in the background"
        return ChangeResult(ChangeStatus.ACCEPTED, message, outcome, seconds)
    if missing := [effect.name for effect in compiled.effects if effect.missing]:
        return ChangeResult(ChangeStatus.DONE, _missing_message(compiled, missing), outcome, seconds)
    return _done_result(compiled, outcome, statuses, seconds)


def _unapplied_result(compiled: Compiled, outcome: Outcome) -> ChangeResult:
    """The result of a command whose requests did not all succeed."""
    # If the engine reported no error, the remaining requests were skipped because a dependency failed.
    dependency_failed = outcome.state is OutcomeState.REFUSED and outcome.waited and outcome.error is None
    status = ChangeStatus.FAILING if dependency_failed else ChangeStatus(outcome.state.value)
    name = _subject(compiled.request)
    message = outcome.message if name in outcome.message else f"{name}: {outcome.message}"
    hint = _with_rollback_hint(outcome.hint, compiled, outcome)
    return ChangeResult(status, message, outcome, outcome.waited, hint)


def _failed_result(compiled: Compiled, outcome: Outcome, failure: Convergence, seconds: float) -> ChangeResult:
    is_move = target_noun(compiled.request) == "node" and outcome.failed_services
    message = f"{_headline(compiled)}, but {failure.message}" if is_move else failure.message
    can_roll_back = failure.progress not in _REPLACED and any(map(_restarts, compiled.targets))
    hint = failure.hint
    if not hint and can_roll_back and not outcome.revision:
        hint = _service_rollback_hint(compiled)
    hint = _with_rollback_hint(hint, compiled, outcome)
    overwritten = failure.progress is ConvergenceState.OVERWRITTEN
    return ChangeResult(ChangeStatus.FAILING, message, outcome, seconds, hint, overwritten=overwritten)


def _done_result(compiled: Compiled, outcome: Outcome, statuses: Sequence[Convergence], seconds: float) -> ChangeResult:
    message = _headline(compiled)
    if statuses and (compiled.writes or not compiled.unchanged):
        message += f" in {_seconds(seconds)}"
    if completed := sum(status.completed for status in statuses):
        message += f"; {plural(completed, 'task')} completed"
    message += _revision_note(compiled, outcome)
    result = ChangeResult(ChangeStatus.DONE, message, outcome, seconds)
    if isinstance(compiled.request, StackStop):
        return result  # a stop leaves global services with no eligible node on purpose
    return result.with_caveats(*(status.note for status in statuses))


def _subject(request: Request) -> str:
    return listing(request.subjects) or verb_of(request).words[0]


def _headline(compiled: Compiled) -> str:
    return f"{_subject(compiled.request)} {done_text(compiled)}"


def _revision_note(compiled: Compiled, outcome: Outcome) -> str:
    return f" (revision {compiled.stack.number})" if compiled.stack and outcome.revision else ""


def _missing_message(compiled: Compiled, missing: Sequence[str]) -> str:
    message = f"{listing(missing)} did not exist"
    if others := listing([name for name in compiled.request.subjects if name not in missing]):
        return f"{others} {done_text(compiled)}; {message}"
    return message


def _service_rollback_hint(compiled: Compiled) -> str:
    has_data = compiled.request.pin_data or any(effect.wants_pin for effect in compiled.effects)
    needs_plan = has_data or any(map(_remounts, compiled.targets))
    prefix = WITH_PLAN if needs_plan else ""
    return f"To undo it, run {prefix}docker service rollback."


def is_inconclusive(compiled: Compiled) -> bool:
    """Returns whether a command exists to compare images with their registries, and could not compare them all.

    A deploy has done its job without a registry, as with docker, so its message only names the doubt.
    """
    return isinstance(compiled.request, StackImageUpdate) and bool(compiled.unverified)


def with_unchecked_images(result: ChangeResult, compiled: Compiled) -> ChangeResult:
    """Turns the success of an inconclusive command into an unknown result."""
    if not (result.ok and is_inconclusive(compiled)):
        return result
    message = result.message if compiled.writes else f"{listing(compiled.request.subjects)} {done_text(compiled)}"
    return replace(result, status=ChangeStatus.UNKNOWN, message=f"{message}. A newer image may exist.")


def _with_rollback_hint(hint: str, compiled: Compiled, outcome: Outcome) -> str:
    """Appends "To roll back, run ``dnet-tui rollback …``" to the hint shown after a failed change to a stack.

    Returns ``hint`` unchanged if the change saved no revision, or if there is no good revision to roll back to.
    """
    if compiled.stack is None or not compiled.stack.last_good or not outcome.revision:
        return hint
    command = command_line("dnet-tui rollback", compiled.stack.name, str(compiled.stack.last_good))
    advice = f"To roll back, run {command}."
    return f"{hint.rstrip('.')}. {advice}" if hint else advice


def _differs(target: SpecChange, *path: str) -> bool:
    return bool(nested(target.before, *path) != nested(target.after, *path))


def _restarts(target: SpecChange) -> bool:
    return _differs(target, "TaskTemplate")


def _remounts(target: SpecChange) -> bool:
    return _differs(target, "TaskTemplate", "ContainerSpec", "Mounts")


def target_noun(request: Request) -> str:
    return verb_of(request).words[0] if request.is_docker else request.noun


def target_label(request: Request) -> str:
    """Returns the kind and names of the objects that a docker command changes, such as ``service web``."""
    return f"{target_noun(request)} {listing(request.subjects)}".strip()


def _seconds(seconds: float) -> str:
    minutes, rest = divmod(max(0, round(seconds)), 60)
    return f"{minutes} min {rest} s" if minutes else f"{rest} s"


def done_text(compiled: Compiled) -> str:
    """Returns the part of the success message that follows the object names, such as ``scaled from 3 to 5``."""
    template = verb_of(compiled.request).done
    return template if isinstance(template, str) else template(compiled.request, compiled)
