"""Works out a docker command's API calls, warnings and predicted effects, without changing anything.

The result, a ``Plan``, is shown to the user for confirmation.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, field, fields, replace
from enum import IntEnum
from functools import partial
from typing import Any, Self

from backends.change.check_values import check_values
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.cli.secrets import has_redacted_secret
from backends.change.diagnostic import Diagnostic, DiagnosticLevel, format_diagnostic
from backends.change.effects import Action, PredictedEffect, RiskLevel, danger_of
from backends.change.kept_volumes import with_kept_volumes
from backends.change.missing_images import with_missing_images
from backends.change.overrides.override import OverrideKind
from backends.change.overrides.respecting import respect
from backends.change.pins.choice import choose_pins, written_services
from backends.change.pins.writes import after_extra_pins, keeping_pins, pin_notes, pin_text, with_pins
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.port_changes import with_effective_ports
from backends.change.predict import summary
from backends.change.predict.inspector import EngineOf, Inspector, OtherTasks, RoutingReader
from backends.change.predict.overwrites import overwrite_warnings
from backends.change.prediction import predicted
from backends.change.request import Request, RequestSequence, knowing, redacted_line, render
from backends.change.service.aliases import unregistered_aliases
from backends.change.service.check import checked_service
from backends.change.service.logins import with_matching_logins
from backends.change.service.missing_placement import with_placements
from backends.change.service.requests import ServiceUpdate
from backends.change.stack.requests import StackDeploy
from backends.change.steps import ApiCall, Compiled, Lookup, Recorder
from backends.change.verb import CheckContext, PreflightCheck
from backends.change.verbs import verb_of
from backends.model import Service, Snapshot
from backends.model.api import Json
from backends.model.ip_routes import SubnetRoute
from backends.model.spec import Spec, as_object
from backends.state.data.advice import advised_pin
from backends.util.redaction import HIDDEN, NO_SECRETS, masked, secrets_of


class ConfirmationLevel(IntEnum):
    """How the user must confirm a docker command before dnet-tui runs it."""

    DO = 0
    """The command runs without confirmation. Used for changes that only add something."""
    ASK = 1
    """The user answers a one-line prompt. Used for changes that stop or restart tasks."""
    CONFIRM = 2
    """The user sees a full preview, with Cancel as the default. Used for changes that may lose data or quorum."""
    REFUSE = 3
    """The command is refused because it is invalid or would break the swarm. The user can still force a valid command
    by typing ``Plan.confirmation_text``.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan(PlanSummary):
    """Describes what a docker command will do, and which API calls it will send.

    The user sees this preview before confirming the command.
    """

    request: Request
    command: str
    findings: tuple[Diagnostic, ...] = ()
    warnings: tuple[str, ...] = ()
    """Warnings collected while the API calls were built, such as that a node is already a manager."""
    compiled: Compiled | None = None
    """The API calls to send; ``None`` if the plan was built from cached data, without querying the engine."""
    undo: Undo = field(default_factory=Undo)
    """How to revert the change; empty if the plan was built from cached data, without querying the engine."""
    pinned: Plan | None = None
    """The plan of the same command with ``--pin-data``, if that would keep a service with its data."""

    @classmethod
    def of(cls, *sources: PlanSummary, **values: Any) -> Self:
        """Combines the fields of ``sources`` with ``values``. Later ones take precedence."""
        return cls(**{part.name: getattr(source, part.name) for source in sources for part in fields(source)} | values)

    @property
    def lines(self) -> tuple[str, ...]:
        """The sentences that describe what the docker command will do.

        Each changed setting adds a sentence at the end.
        """
        of_services = (f"{service.name} {value.message}" for service in self.services for value in service.values)
        return (*self.main, *(value.message for value in self.values), *of_services)

    @property
    def message(self) -> str:
        """What the docker command will do, as one paragraph. Falls back to ``self.title``."""
        return " ".join(self.lines) or f"{self.title}."

    @property
    def all_warnings(self) -> tuple[str, ...]:
        """All warnings to show for the planned command, without duplicates. Includes those the docker CLI prints."""
        return tuple(dict.fromkeys((*self.losses, *self.lesser_warnings)))

    @property
    def lesser_warnings(self) -> tuple[str, ...]:
        """``all_warnings`` without the losses."""
        findings = [finding for finding in self.findings if finding.severity is DiagnosticLevel.WARNING]
        return tuple(
            dict.fromkeys((*self.cautions, *(format_diagnostic(finding) for finding in findings), *self.warnings))
        )

    @property
    def redacted_command(self) -> str:
        return " ".join((redacted_line(self.request), *self.script_flags))

    @property
    def confirmation_text(self) -> str:
        """The text that the user must type to confirm a dangerous command.

        It is the name of the affected object, such as ``web``. If the command does not name exactly one object, it is
        the last word of the subcommand, such as ``rm``.
        """
        names = self.request.subjects
        return names[0] if len(names) == 1 else verb_of(self.request).words[-1]

    @property
    def confirm_label(self) -> str:
        """What confirming does, such as ``roll back``."""
        if self.action or isinstance(self.request, RequestSequence):
            return self.action or "apply"
        return verb_of(self.request).words[-1].replace("rollback", "roll back")

    @property
    def fatal(self) -> bool:
        """True if the command would make the swarm lose its quorum.

        To run such a command anyway, the user must type ``self.confirmation_text``.
        """
        return self.refusal is not None

    @property
    def errors(self) -> tuple[Diagnostic, ...]:
        return tuple(f for f in self.findings if f.severity is DiagnosticLevel.ERROR)

    @property
    def notes(self) -> tuple[str, ...]:
        return tuple(format_diagnostic(f) for f in self.findings if f.severity is DiagnosticLevel.NOTE)

    @property
    def effects(self) -> tuple[PredictedEffect, ...]:
        """What the docker command is predicted to create, stop or remove.

        Empty if the plan was built from cached data alone, because a prediction requires querying the engine.
        """
        return self.compiled.effects if self.compiled is not None else ()

    @property
    def risk_level(self) -> RiskLevel:
        return danger_of(self.effects)

    @property
    def verdict(self) -> ConfirmationLevel:
        """Whether dnet-tui refuses the planned command, sends it at once, or asks the user to confirm it first.

        This depends on the command's errors and risk level.
        """
        if self.refusal is not None or self.errors:
            return ConfirmationLevel.REFUSE
        return {
            RiskLevel.NONE: ConfirmationLevel.DO,
            RiskLevel.STOPS: ConfirmationLevel.ASK,
            RiskLevel.LOSES: ConfirmationLevel.CONFIRM,
        }[self.risk_level]

    @property
    def steps(self) -> tuple[ApiCall, ...]:
        """All API calls of the docker command, including read-only ones, for display.

        Empty if the plan was made from cached data alone, without contacting the engine.
        """
        if self.compiled is None:
            return ()
        stack = self.compiled.stack
        calls = (call for step in self.compiled.steps for call in (step.preparation, step) if call)
        steps = (*calls, *(self.compiled.housekeeping if stack else ()))
        secrets = self.request.known_secrets | (stack.secrets if stack else NO_SECRETS)
        return tuple(replace(step, body=masked(step.body, secrets)) for step in steps)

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
    read_routing: RoutingReader | None = None,
    preflight: PreflightCheck | None = None,
    alongside: Sequence[Request] = (),
) -> Plan | tuple[FlagError, ...]:
    """Works out what a docker command would do, without changing anything.

    Returns errors instead of a plan if the docker CLI would reject the command. Raises ``BackendError`` if the engine
    cannot be queried. ``preflight`` replaces the verb's own. ``alongside`` holds the other commands of a batch.
    """
    env, complete = env or CommandEnvironment(), verb_of(request).fetch_inputs
    if complete is not None:
        try:
            request, snapshot = await complete(request, snapshot, lookup, env)
        except BadCommand as refused:
            return refused.errors
    compiled = await compile_request(request, lookup, env)
    if not isinstance(compiled, Compiled):
        return compiled
    compiled = with_matching_logins(compiled)
    custom_steps = verb_of(request).steps
    if custom_steps is not None:
        compiled = replace(compiled, steps=custom_steps(request, snapshot))
    inspector = Inspector(snapshot, lookup, engine_of, other_tasks, read_routing)
    preflight = preflight or verb_of(request).preflight

    async def checked(calls: Compiled, undo: Undo | None = None) -> Plan:
        if preflight is not None and not request.options.flag("skip-checks"):
            calls = await preflight(calls, inspector)
        return await plan_of(calls, inspector, env, undo)

    try:
        _respect_overrides(compiled)
        return await _with_pin_choice(compiled, checked, inspector, alongside)
    except BadCommand as refused:
        return refused.errors


def _respect_overrides(compiled: Compiled) -> None:
    for kind in OverrideKind:
        for old, new in _rewritten(compiled, kind):
            respect(kind, old, new)


def _rewritten(compiled: Compiled, label: str) -> list[tuple[Service, Service]]:
    """Returns the services with ``label``, before and after a command. Removing the label by name is the way out."""
    if isinstance(compiled.request, ServiceUpdate) and label in compiled.request.options.values("label-rm"):
        return []
    specs = (as_object(target.before) for target in compiled.targets if target.kind == "service")
    marked = [checked_service(spec).service for spec in specs if label in (spec.get("Labels") or ())]
    written = written_services(compiled) if marked else {}
    return [(old, written[old.name]) for old in marked if old.name in written]


async def _with_pin_choice(
    compiled: Compiled,
    checked: Callable[[Compiled, Undo | None], Awaitable[Plan]],
    inspector: Inspector,
    alongside: Sequence[Request],
) -> Plan:
    """Plans a command, and once more with pins if they are requested or would help. Raises ``BadCommand``."""
    plain, request = await checked(compiled, None), compiled.request
    at_risk = {effect.service for effect in plain.effects if effect.wants_pin}
    if not request.can_pin or plain.errors or not (at_risk or request.pin_data):
        return plain
    pins, obstacles, doubts = await choose_pins(compiled, at_risk, inspector, alongside)
    if isinstance(request, ServiceUpdate) and request.pin_data and not (pins or request.options.items):
        if obstacles:
            raise refuse(obstacles[0])
        # An empty update would still replace the spec that a rollback restores.
        text = f"{request.name} needs no pin: it is global, has no local data, or is already kept on one node."
        return replace(plain, main=(text,), compiled=Compiled(request, ()))
    plain = replace(plain, warnings=(*plain.warnings, *obstacles))
    if not any(request.pin_data or pin.service in at_risk for pin in pins):
        return plain
    warnings = (*compiled.warnings, *obstacles, *doubts)
    compiled = replace(compiled, request=replace(request, pin_data=True), warnings=warnings)
    inspector.snapshot = after_extra_pins(inspector.snapshot, pins)
    try:
        pinned = await checked(await with_pins(compiled, pins, inspector), keeping_pins(plain.undo))
    except BadCommand as refused:
        if request.pin_data:
            raise
        return replace(plain, warnings=(*plain.warnings, f"Cannot keep {pin_text(pins)}: {refused.errors[0].message}"))
    return pinned if request.pin_data else replace(plain, pinned=pinned)


async def plan_of(
    compiled: Compiled, inspector: Inspector, env: CommandEnvironment | None = None, undo: Undo | None = None
) -> Plan:
    """Builds the plan of a docker command.

    ``compiled`` holds the command's API calls. The engine is queried to predict what those calls would do. Raises
    ``BackendError`` if a query fails.
    """
    compiled = await with_placements(await with_effective_ports(compiled, inspector), inspector)
    compiled = await with_kept_volumes(await predicted(compiled, inspector), inspector)
    if not compiled.request.options.flag("skip-checks"):
        compiled = await with_missing_images(compiled, inspector)
    return preview(compiled.request, inspector.snapshot, compiled, env=env, undo=undo)


def with_warnings[Summary: PlanSummary](
    plan: Summary, effects: Sequence[PredictedEffect], *, moves: bool = True, from_file: bool = False
) -> Summary:
    """Puts the warnings about ``effects`` before a plan's own losses and cautions."""
    lost = [effect for effect in effects if effect.risk_level is RiskLevel.LOSES]
    rest = [effect for effect in effects if effect.risk_level is not RiskLevel.LOSES]
    worded = partial(summary.warnings, moves=moves, from_file=from_file)
    return replace(plan, losses=(*worded(lost), *plan.losses), cautions=(*worded(rest, lost), *plan.cautions))


def preview(
    request: Request,
    snapshot: Snapshot,
    compiled: Compiled | None = None,
    *,
    env: CommandEnvironment | None = None,
    undo: Undo | None = None,
) -> Plan:
    """Describes what a docker command would do, for the user to confirm. Does no I/O.

    ``compiled`` holds the command's API calls. Without it, the result has no API calls, predicted effects or undo
    command. ``undo`` replaces the verb's own.
    """
    env, verb = env or CommandEnvironment(environ={}), verb_of(request)
    pairs: list[tuple[Spec, Spec]] = [
        (t.before, t.after)
        for t in (compiled.own_targets if compiled is not None else ())
        if t.kind == "service" and isinstance(t.before, dict) and isinstance(t.after, dict)
    ]
    findings = [
        finding
        for before, after in pairs or ((None, None),)
        for finding in check(request, snapshot, before=before, after=after, env=env)
    ]
    named = (service for service in snapshot.services.values() if service.name in request.subjects)
    request = knowing(request, secrets_of(*([spec for pair in pairs for spec in pair] or named)))
    description = verb.plan(request, snapshot, compiled)
    undo = undo or (verb.undo(request, compiled, snapshot) if compiled is not None and compiled.writes else Undo())
    if undo.request is not None and description.quorum is not None and not description.quorum.after.has_quorum:
        undo = Undo.impossible("without quorum nothing can be changed")
    effects = compiled.effects if compiled is not None else ()
    explained = summary.unschedulable(effects)
    findings = [finding for finding in findings if finding.unschedulable not in explained]
    undo = _limit_undo(undo, effects)
    if undo.request is not None and request.node:
        undo = replace(undo, request=replace(undo.request, node=request.node))
    if undo.request is not None:
        undo = replace(undo, request=knowing(undo.request, request.known_secrets))
    undo_command = redacted_line(undo.request) if undo.request is not None else ""
    facts, asides = list(description.facts), description.asides
    if compiled is not None and compiled.procedure is None and len(compiled.writes) > 1 and len(request.subjects) > 1:
        # This describes the behavior of ``run/send.py``.
        facts.append(("on error", "if one is rejected, the others are still applied"))
    facts += [("pin", text) for text in pin_notes(compiled.pins if compiled is not None else ())]
    freed = sorted({effect.service for effect in effects if effect.action is Action.FLOAT and effect.node})
    facts += [("pin", advised_pin(name)) for name in freed if not request.can_pin]
    if undo_command or undo.note:
        how = "; ".join(filter(None, (undo_command, undo.note)))
        facts.append(("undo", how))
        asides += (how,) if undo.possible else ()
    has_table = description.drain is not None or bool(description.rows)
    cautions = (*description.cautions, *(text for pair in pairs for text in unregistered_aliases(*pair, snapshot)))
    if compiled is not None and compiled.procedure is None:  # a procedure restores the specs, or words this itself
        overwrites = tuple(overwrite_warnings(compiled, snapshot))
        cautions = (*overwrites, *cautions)
        description = replace(description, is_overwritten=bool(overwrites))
    description = replace(description, facts=tuple(facts), cautions=cautions, asides=asides)
    return Plan.of(
        with_warnings(description, effects, moves=not has_table, from_file=isinstance(request, StackDeploy)),
        request=request,
        command=" ".join((render(request), *description.script_flags)),
        findings=tuple(dict.fromkeys(findings)),
        warnings=compiled.warnings if compiled is not None else (),
        compiled=compiled,
        undo=undo,
    )


def _limit_undo(undo: Undo, effects: Sequence[PredictedEffect]) -> Undo:
    """Adjusts ``undo``, the way to revert a docker command, if some of the command's effects are irreversible.

    If the command removes a container, the result offers no undo command. If data in anonymous volumes is lost, the
    result carries a note about the loss.
    """
    if effects and all(effect.missing for effect in effects):
        return Undo()
    kinds = {effect.kind for effect in effects if effect.certain and effect.action is not Action.CHANGE}
    if {"container", "task"} <= kinds and not any((e.action, e.kind) == (Action.CREATE, "service") for e in effects):
        return Undo.impossible("the swarm does not reuse a task's container")
    if undo.request is None:
        lost = summary.lost_volumes(effects) and undo.possible
        return Undo.impossible("the data in anonymous volumes is not restored") if lost else undo
    if any((e.action, e.kind, e.certain) == (Action.REMOVE, "container", True) for e in effects):
        return Undo.impossible("the container is removed")
    if summary.lost_volumes(effects):
        return replace(undo, note="; ".join(filter(None, (undo.note, "the data in anonymous volumes is not restored"))))
    return undo


async def compile_request(
    request: Request, lookup: Lookup, env: CommandEnvironment | None = None
) -> Compiled | tuple[FlagError, ...]:
    """Translates the docker command ``request`` into the API calls that the docker CLI would make.

    Sends only the GET calls. Calls that change something are returned unsent, so that the user can review them. If the
    command is invalid, returns its errors instead. Raises ``BackendError`` if the engine cannot be queried.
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
    """Returns the errors, warnings and notes about a docker command, most severe first.

    For a service update, ``before`` is the old spec and ``after`` is the new spec. If they are given, the service's
    existing problems are not reported.
    """
    env = env or CommandEnvironment(environ={})
    context = CheckContext(env, routes, before, after)
    values = check_values(request.options, request.flags, env.api_version)
    findings = [*_redacted_secrets(request), *values, *verb_of(request).check(request, snapshot, context)]
    unique = {(finding.flag, finding.message): finding for finding in findings}
    return tuple(sorted(unique.values(), key=lambda finding: -finding.severity))


def _redacted_secrets(request: Request) -> Iterator[Diagnostic]:
    """Yields an error for each value that still has ``***`` in place of a secret.

    This happens when a command is reused from the change history or from a saved form.
    """
    values = [(name, value, request.flags[name]) for name, texts in request.options.items for value in texts]
    for name, value, flag in (*values, ("args", " ".join(request.arguments), None)):
        if has_redacted_secret(value, flag, request.options.text("entrypoint")):
            yield Diagnostic("Sensitive values are not saved: replace *** with the value.", name, DiagnosticLevel.ERROR)
        elif HIDDEN in value and f"{HIDDEN}*" not in value and (flag is None or flag.name != "text"):
            yield Diagnostic(
                "*** is sent as it is. If it hides a secret, enter the value.", name, DiagnosticLevel.WARNING
            )
