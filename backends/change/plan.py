"""Plans: a request is compiled, checked and described before anything is sent."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, fields, replace
from enum import IntEnum

from backends.api import Json
from backends.change.cli.check_values import check_values
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.cli.secrets import lacks_secret
from backends.change.diagnostic import Diagnostic, Severity, format_diagnostic
from backends.change.line import redacted_line, render
from backends.change.network.subnets import SubnetRoute
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict import summary
from backends.change.predict.effects import Action, Danger, PredictedEffect, danger_of
from backends.change.predict.inspector import EngineOf, Inspector, OtherTasks
from backends.change.predict.volume_options import with_kept_volumes
from backends.change.predict.writes import predicted
from backends.change.request import Request
from backends.change.spec import Spec
from backends.change.steps import ApiCall, Compiled, Lookup, Recorder
from backends.change.verb import CheckContext
from backends.change.verbs import verb_of
from backends.model import Snapshot


class ConfirmationLevel(IntEnum):
    """How much confirmation a change needs."""

    DO = 0
    """No confirmation: it only adds."""
    ASK = 1
    """A one-line prompt: it stops or restarts tasks."""
    CONFIRM = 2
    """The full plan, with Cancel as the default: it may lose data or quorum."""
    REFUSE = 3
    """Refused as fatal or impossible; only a typed confirmation overrides that."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan(PlanSummary):
    """A change as shown to the user: its summary and everything that will be sent."""

    request: Request
    command: str
    """The equivalent docker command."""
    findings: tuple[Diagnostic, ...] = ()
    warnings: tuple[str, ...] = ()
    """Warnings that the CLI prints or suppresses."""
    compiled: Compiled | None = None
    """The calls to send; ``None`` in a preview."""
    undo: Undo = field(default_factory=Undo)
    """How to revert the change; empty in a preview."""

    @property
    def lines(self) -> tuple[str, ...]:
        """All summary lines, including changed values."""
        of_services = (f"{one.name} {value.message}" for one in self.services for value in one.values)
        return (*self.main, *(value.message for value in self.values), *of_services)

    @property
    def message(self) -> str:
        """All summary lines joined into one text."""
        return " ".join(self.lines) or f"{self.title}."

    @property
    def all_warnings(self) -> tuple[str, ...]:
        """The warnings of the plan, its checks and the CLI, without duplicates."""
        findings = [finding for finding in self.findings if finding.severity is Severity.WARNING]
        return tuple(
            dict.fromkeys((*self.cautions, *(format_diagnostic(finding) for finding in findings), *self.warnings))
        )

    @property
    def redacted_command(self) -> str:
        """The equivalent docker command, with secrets redacted."""
        return redacted_line(self.request)

    @property
    def confirmation_text(self) -> str:
        """The text to type to confirm a fatal change or one in a production context.

        This is the object's name, or the verb if there is not exactly one object.
        """
        names = self.request.subjects
        return names[0] if len(names) == 1 else verb_of(self.request).words[-1]

    @property
    def fatal(self) -> bool:
        """True if the swarm would lose its quorum. Such a plan needs ``confirmation_text`` to be typed."""
        return self.refusal is not None

    @property
    def errors(self) -> tuple[Diagnostic, ...]:
        """Diagnostics that block the plan."""
        return tuple(f for f in self.findings if f.severity is Severity.ERROR)

    @property
    def effects(self) -> tuple[PredictedEffect, ...]:
        """The prediction; empty in a preview."""
        return self.compiled.effects if self.compiled is not None else ()

    @property
    def danger(self) -> Danger:
        """The risk level, which follows from the prediction alone."""
        return danger_of(self.effects)

    @property
    def verdict(self) -> ConfirmationLevel:
        """The confirmation level that the plan needs."""
        if self.refusal is not None or self.errors:
            return ConfirmationLevel.REFUSE
        return {
            Danger.NONE: ConfirmationLevel.DO,
            Danger.STOPS: ConfirmationLevel.ASK,
            Danger.LOSES: ConfirmationLevel.CONFIRM,
        }[self.danger]

    @property
    def steps(self) -> tuple[ApiCall, ...]:
        """Lookups and writes; empty in a preview."""
        return self.compiled.steps if self.compiled is not None else ()

    @property
    def requests(self) -> list[dict[str, Json]]:
        """The exact API requests, in order, as ``[{"method", "path", "body"}]``."""
        return [step.as_json() for step in self.steps]


async def plan(
    request: Request,
    snapshot: Snapshot,
    lookup: Lookup,
    *,
    env: CommandEnvironment | None = None,
    engine_of: EngineOf | None = None,
    other_tasks: OtherTasks | None = None,
) -> Plan | tuple[FlagError, ...]:
    """Plans a request using read-only lookups, or returns the errors that the CLI would report before sending.

    Raises ``BackendError`` if the engine cannot be queried.
    """
    env, complete = env or CommandEnvironment(), verb_of(request).complete
    if complete is not None:
        try:
            request, snapshot = await complete(request, snapshot, lookup, env)
        except BadCommand as refused:
            return refused.errors
    compiled = await compile_request(request, lookup, env)
    if not isinstance(compiled, Compiled):
        return compiled
    custom_steps = verb_of(request).steps
    if custom_steps is not None:
        compiled = replace(compiled, steps=custom_steps(request, snapshot))
    return await plan_of(compiled, Inspector(snapshot, lookup, engine_of, other_tasks), env)


async def plan_of(compiled: Compiled, inspector: Inspector, env: CommandEnvironment | None = None) -> Plan:
    """Predicts the effects of compiled writes and describes them. Raises ``BackendError``."""
    compiled = await with_kept_volumes(await predicted(compiled, inspector), inspector)
    return preview(compiled.request, inspector.snapshot, compiled, env=env)


def preview(
    request: Request, snapshot: Snapshot, compiled: Compiled | None = None, *, env: CommandEnvironment | None = None
) -> Plan:
    """Builds a plan from the snapshot, and from ``compiled`` if the engine has been queried."""
    env, verb = env or CommandEnvironment(environ={}), verb_of(request)
    pairs: list[tuple[Spec | None, Spec | None]] = [
        (t.before, t.after)
        for t in (compiled.targets if compiled is not None else ())
        if t.kind == "service" and isinstance(t.before, dict) and isinstance(t.after, dict)
    ]
    findings = [
        finding
        for before, after in pairs or [(None, None)]
        for finding in check(request, snapshot, before=before, after=after, env=env)
    ]
    description = verb.plan(request, snapshot, compiled)
    undo = verb.undo(request, compiled, snapshot) if compiled is not None and compiled.writes else Undo()
    if undo.request is not None and description.quorum is not None and not description.quorum.after.has_quorum:
        undo = Undo(note="none: without quorum nothing can be changed")
    effects = compiled.effects if compiled is not None else ()
    undo = _limit_undo(undo, effects)
    if undo.request is not None and request.node:
        undo = replace(undo, request=replace(undo.request, node=request.node))
    undo_command = redacted_line(undo.request) if undo.request is not None else ""
    facts = list(description.facts)
    if compiled is not None and len(compiled.writes) > 1 and len(request.subjects) > 1:
        # This describes the behavior of ``run/send.py``.
        facts.append(("together", "if one is refused, the others are still done"))
    if undo_command or undo.note:
        facts.append(("undo", "; ".join(filter(None, (undo_command, undo.note)))))
    cautions = (*summary.warnings(effects, moves=description.drain is None), *description.cautions)
    full_description = replace(description, facts=tuple(facts), cautions=cautions)
    return Plan(
        *(getattr(full_description, part.name) for part in fields(full_description)),
        request=request,
        command=render(request),
        findings=tuple(dict.fromkeys(findings)),
        warnings=compiled.warnings if compiled is not None else (),
        compiled=compiled,
        undo=undo,
    )


def _limit_undo(undo: Undo, effects: Sequence[PredictedEffect]) -> Undo:
    """Restricts an undo so that it does not promise to restore what the prediction says is lost."""
    if effects and all(effect.missing for effect in effects):
        return Undo()
    kinds = {effect.kind for effect in effects if effect.certain}
    if {"container", "task"} <= kinds:
        return Undo(note="none: the swarm does not take a task's container back")
    if undo.request is None:
        lost = summary.lost_volumes(effects) and not undo.note.startswith("none")
        return Undo(note="none: the data in anonymous volumes does not come back") if lost else undo
    if any((e.action, e.kind, e.certain) == (Action.REMOVE, "container", True) for e in effects):
        return Undo(note="none: the container is removed")
    if summary.lost_volumes(effects):
        return replace(
            undo, note="; ".join(filter(None, (undo.note, "the data in anonymous volumes does not come back")))
        )
    return undo


async def compile_request(
    request: Request, lookup: Lookup, env: CommandEnvironment | None = None
) -> Compiled | tuple[FlagError, ...]:
    """Compiles a request into the API calls that the docker CLI makes for the same command. Only performs lookups.

    Raises ``BackendError`` if the engine cannot be queried.
    """
    recorder = Recorder(lookup)
    try:
        await verb_of(request).compile(request, recorder, env or CommandEnvironment())
    except BadCommand as refused:
        return refused.errors
    return recorder.compiled(request)


def check(
    request: Request,
    snapshot: Snapshot,
    *,
    before: Spec | None = None,
    after: Spec | None = None,
    env: CommandEnvironment | None = None,
    routes: Sequence[SubnetRoute] = (),
) -> tuple[Diagnostic, ...]:
    """Returns the diagnostics of a request, most severe first.

    For a service update, ``before`` and ``after`` are its specs; existing problems are omitted. ``routes`` are those of
    all reachable nodes. Without ``env``, no files or environment variables are read.
    """
    env = env or CommandEnvironment(environ={})
    context = CheckContext(env, routes, before, after)
    findings = [*_general(request, env), *verb_of(request).check(request, snapshot, context)]
    unique = {(finding.flag, finding.message): finding for finding in findings}
    return tuple(sorted(unique.values(), key=lambda finding: -finding.severity))


def _general(request: Request, env: CommandEnvironment) -> Iterator[Diagnostic]:
    table = verb_of(request).table
    yield from _redacted_secrets(request)
    yield from check_values(request.options, table, env.api_version)


def _redacted_secrets(request: Request) -> Iterator[Diagnostic]:
    """Yields an error for each secret that was redacted in the journal or a draft."""
    table = verb_of(request).table
    values = [(name, value, table[name]) for name, texts in request.options.items for value in texts]
    for name, value, flag in (*values, ("args", " ".join(request.arguments), None)):
        if lacks_secret(value, flag, request.options.text("entrypoint")):
            yield Diagnostic("The secret was left out: type it in place of ***.", name, Severity.ERROR)
