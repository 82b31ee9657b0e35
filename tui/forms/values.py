"""Builds a docker command from a form's fields, and fills a form's fields from a docker command.

Field values go through the same parsers as a command that the user types.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.cli.flags import OptionSet
from backends.change.cli.value_types import COMMAND
from backends.change.cli.words import command_words, first_command
from backends.change.line import docker_words, is_change, parse_line
from backends.change.request import OWN_PROGRAM, Request
from backends.change.verbs import verb_of
from tui.actions.line.own_lines import without_script_flags
from tui.forms.fields import InputType, arguments
from tui.forms.spec import FormSpec, Values


@dataclass(frozen=True, slots=True)
class BuildResult:
    """The docker command built from a form's field values, or the errors that prevent building it."""

    request: Request | None
    errors: tuple[FlagError, ...] = ()
    missing: frozenset[str] = frozenset()
    """Names of the required arguments that are still empty. ``request`` contains placeholders for them."""


def build(spec: FormSpec, values: Values) -> BuildResult:
    """Builds the docker command that a form's fields describe. Option values are copied verbatim, even if invalid."""
    args: list[str] = []
    missing: set[str] = set()
    flag_values = spec.extra.to_flags(values)
    for field in arguments(spec):
        text = flag_values.get(field.name, ("",))[0]
        if field.input_type is InputType.WORDS:
            try:
                args += command_words(text) if text else []
            except ValueError as error:
                return BuildResult(None, (FlagError(f"{field.label}: {error}.", field.name, suggestion=COMMAND.hint),))
        elif text.strip():
            args.append(text)
        elif field.required:
            missing.add(field.name)
            args.append(field.spec.placeholder or field.name)
    table = spec.verb.table
    flags = {name: texts for name, texts in flag_values.items() if name in table}
    try:
        request = spec.extra.extend_request(values, spec.verb.request.read(tuple(args), OptionSet.of(table, flags)))
    except BadCommand as refused:
        return BuildResult(None, refused.errors, frozenset(missing))
    return BuildResult(request, (), frozenset(missing))


def values_of(spec: FormSpec, request: Request) -> dict[str, tuple[str, ...]]:
    """Converts a parsed docker command to the values of a form's fields. This is the inverse of ``build``."""
    values: dict[str, tuple[str, ...]] = dict(request.options.items)
    rest = list(request.arguments)
    for field in arguments(spec):
        if rest:
            values[field.name] = (COMMAND.show(rest) if field.input_type is InputType.WORDS else rest.pop(0),)
    values = dict(spec.extra.from_flags(values))
    if request.node and any(flag.name == "node" for flag in spec.extra.flags):
        values["node"] = (request.node,)
    return values


@dataclass(frozen=True, slots=True)
class PastedCommand:
    """The result of parsing a docker command that was pasted into a form."""

    words: tuple[str, ...]
    """The subcommand words, such as ``("service", "create")``."""
    request: Request | None
    errors: tuple[FlagError, ...] = ()


def pasted_line(text: str, environment: CommandEnvironment | None = None) -> PastedCommand | None:
    """Parses pasted text as a docker command that changes something, such as ``docker service create``.

    Returns ``None`` if the text is not such a command. An invalid command is returned with its errors. The text must
    start with the program's name, so that an ordinary field value is not mistaken for a command.
    """
    words = first_command(text)
    whole = docker_words(words)
    if isinstance(whole, FlagError) or not is_change(text) or (whole == words and words[0].text != OWN_PROGRAM):
        return None
    text = without_script_flags(text)[0]
    parsed = parse_line(text, environment)
    if isinstance(parsed, Request):
        return PastedCommand(verb_of(parsed).words, parsed)
    return PastedCommand(tuple(word.text for word in whole[:2]), None, parsed)


def cleaned(values: Mapping[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """Drops empty values, and fields that have no values left."""
    non_empty = {name: tuple(text for text in texts if text) for name, texts in values.items()}
    return {name: texts for name, texts in non_empty.items() if texts}
