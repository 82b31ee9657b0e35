"""Validates a form field by field as the user types."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, partial

from backends.change.cli.environment import requires_newer_api
from backends.change.cli.flag_error import BadCommand, BadValue, FlagError
from backends.change.cli.flags import Flag
from backends.change.cli.numbers import escape_unprintable
from backends.change.cli.pflags import value_error
from backends.change.diagnostic import Diagnostic, DiagnosticLevel, as_diagnostic, choose_from, error
from backends.change.plan import check
from backends.change.request import Request, RequestSequence, redacted_line, render
from backends.util.redaction import HIDDEN
from backends.util.wording import listing
from tui.forms.fields import Field, all_fields
from tui.forms.spec import FormView, Values
from tui.forms.values import BuildResult, build

#: Maximum number of validation passes. Each pass leaves out the fields that have failed, to reveal further errors.
_ROUNDS = 6


@dataclass(frozen=True)
class Validation:
    """Result of validating a form: the docker command that it describes, and any errors."""

    view: FormView
    """The form's state, including its errors and warnings. The ``flag`` of each error or warning names its field."""
    request: Request | None
    """The docker command to run; ``None`` while there are errors, or if the form has no docker command."""
    write: Callable[[Callable[[Request], str]], str]
    """Formats the form's docker command, including invalid values, with the given function."""
    missing: tuple[str, ...]
    """Required fields that are empty."""
    rows: Mapping[tuple[str, int], Diagnostic]
    """Errors in individual items of list fields, keyed by (field name, item index)."""

    @cached_property
    def line(self) -> str:
        return self.write(render)

    @cached_property
    def masked_line(self) -> str:
        """The command as plans show it. Each value is masked by its own flag, so ``--ca-key`` keeps its path."""
        return self.write(redacted_line)

    @property
    def errors(self) -> tuple[Diagnostic, ...]:
        """The validation errors that block submitting the form. Warnings are excluded."""
        return tuple(f for f in self.view.findings if f.severity is DiagnosticLevel.ERROR)


def validate(view: FormView) -> Validation:
    spec, fields = view.spec, all_fields(view.spec)
    rows = {(name, number): finding for name, number, finding in _bad_values(view, fields)}
    diagnostics = list(rows.values())
    if spec.command is None:
        return Validation(replace(view, findings=tuple(diagnostics)), None, lambda _: "", (), rows)
    readable = _without(view, view.values, {finding.flag for finding in diagnostics})
    errors: tuple[FlagError, ...] = ()
    for _ in range(_ROUNDS):
        built = build(spec, readable)
        errors = built.errors or _compile_errors(view, built.request)
        if not errors:
            break
        diagnostics += [spec.extra.locate(view, _at_field(as_diagnostic(cause), fields)) for cause in errors]
        blamed = {field_name(cause.flag, fields) for cause in errors} & set(readable)
        if not blamed:
            break
        readable = _without(view, readable, blamed)
    whole = build(spec, view.values)
    sent, refused = whole.request, tuple[FlagError, ...]()
    view = replace(view, request=built.request if not errors else None, memo={})
    if view.request is not None:
        checked = view.request
        if spec.build is not None:
            update = spec.build(view, view.request)
            if isinstance(update, tuple):
                sent, refused = None, update
            else:
                sent = update
                checked = checked if isinstance(update, RequestSequence) else update
        if not refused:
            diagnostics += _checked(view, checked, whole, fields)
    diagnostics += [_at_field(finding, fields) for finding in spec.checks(view)]
    diagnostics += [_at_field(as_diagnostic(cause), fields) for cause in refused]
    # Deduplicate; most severe first, otherwise in the order found.
    findings = tuple(sorted(dict.fromkeys(diagnostics), key=lambda finding: -finding.severity))
    empty = {*whole.missing, *spec.missing(view)}
    missing = tuple(name for name in fields if name in empty)
    node = view.ctx.snapshot.nodes.get(spec.engine.node(view))
    if sent is not None and node is not None and node.id != view.ctx.snapshot.node_id:
        sent = replace(sent, node=node.name)
    validation = Validation(replace(view, findings=findings), sent, partial(_line, sent, whole, fields), missing, rows)
    return replace(validation, request=None) if validation.errors or missing else validation


def _compile_errors(view: FormView, request: Request | None) -> tuple[FlagError, ...]:
    try:
        view.spec.compiled(request, view.environment)
    except BadCommand as refused:
        return refused.errors
    return ()


def _bad_values(view: FormView, fields: Mapping[str, Field]) -> Iterator[tuple[str, int, Diagnostic]]:
    version = view.completion.api_version
    for name, field in fields.items():
        flag, texts = field.flag, view.list(name)
        if flag is None or not texts:
            continue
        if requires_newer_api(flag.since, version):
            message = f'"--{name}" requires API version {flag.since}, but the Docker daemon API version is {version}'
            yield name, -1, Diagnostic(message, name, DiagnosticLevel.ERROR, "remove it, or use a newer engine")
            continue
        for number, text in enumerate(texts):
            problem = _bad_value(view, field, flag, text)
            if problem is not None:
                yield name, number, problem


def _bad_value(view: FormView, field: Field, flag: Flag, text: str) -> Diagnostic | None:
    if field.has_options:
        return _not_a_choice(view, field, flag, text)
    if view.original is None or text not in view.original.values.get(field.name, ()):
        try:
            field.spelled(text, view.environment.environ)
        except BadValue as reason:
            return error(_sentence(str(reason)), field.name, field.spec.syntax)
    problem = value_error(flag, text)
    return error(_short(problem), field.name, field.value_hint) if problem is not None else None


def _short(problem: FlagError) -> str:
    """Returns the error without the flag's name and Go's jargon, for display at that flag's field."""
    if not (reason := problem.value_problem):
        return problem.message
    if reason.startswith("strconv."):
        value, _, cause = reason.partition("parsing ")[2].rpartition(": ")
        return f"{value} is {'not a valid number' if cause == 'invalid syntax' else 'out of range'}"
    return _sentence(reason.removeprefix("time: "))


def _sentence(reason: str) -> str:
    return escape_unprintable(f"{reason[:1].upper()}{reason[1:]}")


def _not_a_choice(view: FormView, field: Field, flag: Flag, text: str) -> Diagnostic | None:
    if flag.is_bool:
        return error(f"{text} is neither on nor off", field.name) if value_error(flag, text) else None
    choices = flag.choices
    is_docker_flag = view.spec.command is not None and flag.name in view.spec.command.table
    if field.spec.choices is not None and not is_docker_flag:  # the command's own checks cover its flags
        choices = tuple(choice.text for choice in field.spec.choices(view) if choice.text)
    elif not choices:
        return None
    if {text, text.lower()} & {*choices}:
        return None
    return error(f"{text} is not a valid value", field.name, choose_from(listing(choices, 8)))


def _without(view: FormView, values: Values, names: Iterable[str]) -> dict[str, tuple[str, ...]]:
    """Returns ``values`` as if the user had not touched the fields in ``names``."""
    reset = set(names)
    remaining = {name: texts for name, texts in values.items() if name not in reset}
    if view.original is not None:
        remaining |= {name: view.original.values[name] for name in reset if name in view.original.values}
    return remaining


def _checked(view: FormView, request: Request, whole: BuildResult, fields: Mapping[str, Field]) -> list[Diagnostic]:
    """Returns the errors and warnings for the docker command that a form would run.

    Errors about required arguments that the user has not filled in yet are left out.
    """
    before = after = None
    if view.spec.edit is not None and view.spec.edit.specs is not None and view.request is not None:
        specs = view.spec.edit.specs(view, view.request)
        if specs is None:
            return []
        before, after = specs
    try:
        findings = check(
            request, view.snapshot, before=before, after=after, env=view.environment, routes=view.completion.routes
        )
    except BadValue as reason:
        return [Diagnostic(str(reason))]
    located = (view.spec.extra.locate(view, _at_field(finding, fields)) for finding in findings)
    return [finding for finding in located if finding.flag not in whole.missing]


def _at_field(finding: Diagnostic, fields: Mapping[str, Field]) -> Diagnostic:
    return replace(finding, flag=field_name(finding.flag, fields))


def field_name(flag: str, fields: Mapping[str, Field]) -> str:
    """Returns the name of the form field that edits a flag or argument, or ``""`` if there is no such field.

    The field usually has the flag's name. Flags that end in ``-add`` or ``-rm`` share a field: ``env-add`` belongs to
    ``env``.
    """
    if flag in fields:
        return flag
    for ending in ("-add", "-rm"):
        if flag.endswith(ending) and flag.removesuffix(ending) in fields:
            return flag.removesuffix(ending)
    same = {"image": "IMAGE", "args": "COMMAND"}.get(flag, "")
    return same if same in fields else ""


def _line(
    request: Request | None, whole: BuildResult, fields: Mapping[str, Field], write: Callable[[Request], str]
) -> str:
    """Returns a form's docker command, without the values of secret flags.

    A required argument that is still empty appears as its name, such as ``IMAGE``.
    """
    if request is None:
        return ""
    text = write(request)
    for name in whole.missing:
        text = text.replace(fields[name].spec.placeholder or name, name)
    for field in fields.values():
        if field.flag is not None and field.flag.secret:
            for value in request.options.values(field.name):
                text = text.replace(value, HIDDEN) if value else text
    return text
