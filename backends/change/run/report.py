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
    text = " ".join([f"{name}: {known.sentence}." for name, known in causes.items()][:_MAX_CAUSES])
    return f"{text} {plural(more, 'more service')} failed." if (more := len(causes) - _MAX_CAUSES) > 0 else text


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
        if not self.causes or (summary := causes_text(self.causes)) not in self.text:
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


def build_result(compiled: Compiled, outcome: Outcome, statuses: Sequence[Convergence] = ()) -> ChangeResult:
    """Builds the final result of a docker command, with the message for the user.

    ``outcome`` is the result of sending the API requests. ``statuses`` tells whether each changed service or node then
    reached its desired state.
    """
    name = listing(compiled.request.subjects) or verb_of(compiled.request).words[0]
    if outcome.state is not OutcomeState.DONE:
        # If the engine reported no error, the remaining requests were skipped because a dependency failed.
        failed = outcome.state is OutcomeState.REFUSED and outcome.waited and outcome.error is None
        status = ChangeStatus.FAILING if failed else ChangeStatus(outcome.state.value)
        message = outcome.message if name in outcome.message else f"{name}: {outcome.message}"
        return ChangeResult(
            status, message, outcome, outcome.waited, _with_rollback_hint(outcome.hint, compiled, outcome)
        )
    bad = next((status for status in statuses if status.progress in _BAD), None)
    seconds = outcome.waited + max((status.duration for status in statuses), default=0.0)
    if bad is not None:
        is_replaced = bad.progress in (
            ConvergenceState.ROLLED_BACK,
            ConvergenceState.GONE,
            ConvergenceState.OVERWRITTEN,
        )
        no_rollback = is_replaced or not any(map(_restarts, compiled.targets))
        has_data = compiled.request.pin_data or any(effect.wants_pin for effect in compiled.effects)
        needs_plan = has_data or any(map(_remounts, compiled.targets))
        undo = f"To undo it, run {WITH_PLAN * needs_plan}docker service rollback."
        hint = bad.hint or ("" if no_rollback or outcome.revision else undo)
        is_move = target_noun(compiled.request) == "node" and outcome.failed_services
        message = f"{name} {done_text(compiled)}, but {bad.message}" if is_move else bad.message
        hint, overwritten = _with_rollback_hint(hint, compiled, outcome), bad.progress is ConvergenceState.OVERWRITTEN
        return ChangeResult(ChangeStatus.FAILING, message, outcome, seconds, hint, overwritten=overwritten)
    lost = next((status for status in statuses if status.progress is ConvergenceState.LOST), None)
    if lost is not None:
        message = f"{name} {done_text(compiled)}. {lost.message}"
        return ChangeResult(
            ChangeStatus.UNKNOWN, message, outcome, seconds, "It continues in the background; check again later."
        )
    revision = f" (revision {compiled.stack.number})" if compiled.stack and outcome.revision else ""
    if target_noun(compiled.request) in ("service", "stack") and compiled.request.options.flag("detach"):
        message = f"{name} {done_text(compiled)}{revision}; not watched (--detach)"
        return ChangeResult(ChangeStatus.ACCEPTED, message, outcome, seconds)
    if (is_watched(compiled.request) and not statuses) or any(not status.progress.ended for status in statuses):
        return ChangeResult(
            ChangeStatus.ACCEPTED, f"{name} {done_text(compiled)}; it continues in the background", outcome, seconds
        )
    took = f" in {_seconds(seconds)}" if statuses and (compiled.writes or not compiled.unchanged) else ""
    completed = sum(status.completed for status in statuses)
    took += f"; {plural(completed, 'task')} completed" if completed else ""
    took += revision
    if missing := [effect.name for effect in compiled.effects if effect.missing]:
        rest = listing([subject_name for subject_name in compiled.request.subjects if subject_name not in missing])
        message = f"{rest} {done_text(compiled)}; " if rest else ""
        return ChangeResult(ChangeStatus.DONE, f"{message}{listing(missing)} did not exist", outcome, seconds)
    # A stop leaves global services with no eligible node on purpose.
    notes = [] if isinstance(compiled.request, StackStop) else [status.note for status in statuses]
    return ChangeResult(ChangeStatus.DONE, f"{name} {done_text(compiled)}{took}", outcome, seconds).with_caveats(*notes)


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
    return f"{hint.rstrip('.')}{'. ' if hint else ''}To roll back, run {command}."


def _restarts(target: SpecChange) -> bool:
    before, after = (nested(spec, "TaskTemplate") for spec in (target.before, target.after))
    return bool(before != after)


def _remounts(target: SpecChange) -> bool:
    before, after = (nested(spec, "TaskTemplate", "ContainerSpec", "Mounts") for spec in (target.before, target.after))
    return bool(before != after)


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
