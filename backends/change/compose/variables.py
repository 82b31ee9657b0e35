"""Lists the variables that a Compose project uses, with their values and origins, and masks the secrets among them."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

import yaml

from backends.change.cli.flag_error import FilePosition
from backends.change.compose.sources import ProjectSources, VariableScope, YamlSource
from backends.change.stack.env_file import env_entries
from backends.change.stack.interpolation import Substitution, estimated, nested_substitutions, substitutions
from backends.change.stack.yaml_tree import KeyPath, text_of
from backends.change.stack_change import Variable
from backends.util.redaction import (
    HIDDEN,
    SecretValues,
    is_secret_name,
    redacted_arguments,
    redacted_text,
    redacted_value,
)
from backends.util.redaction.ordinary import describes_secret

ScopeValues = Mapping[VariableScope, Mapping[str, str]]

_MAX_WARNINGS = 50
_NAME = re.compile(r"[_a-zA-Z]\w*", re.ASCII)
_UNSET = re.compile(r'The \\?"(\w+)\\?" variable is not set')


@dataclass(frozen=True, slots=True)
class VariableUse:
    """One occurrence of a variable, such as ``${TAG}``, in a Compose file."""

    source: YamlSource
    node: yaml.Node = field(repr=False)
    substitution: Substitution
    text: str = field(repr=False)
    """The reference as it appears in the file, such as ``${TAG:-latest}``; empty for a bare name, as in ``environment:
    [TOKEN]``.
    """
    is_secret: bool
    may_be_literal: bool = False
    """True if this may not be meant as a variable, but be part of a password with an unescaped ``$``, as in
    ``pa$word``.

    The variable's name must then not be shown either.
    """
    setting: str = ""
    """The name of the setting whose whole value this is, if it only looks secret: ``AUTH_ENV=${STAGE}``."""

    @property
    def position(self) -> FilePosition:
        first, last = self.node.start_mark.line, self.node.end_mark.line
        lines = self.source.file.position(self.node).text[first : last + 1]
        return self.source.file.position(self.node, next((n for n, line in enumerate(lines) if self.text in line), 0))

    def nested(self, values: Mapping[str, str] | None = None) -> Iterator[Substitution]:
        return nested_substitutions(self.text, values) if self.text else iter([self.substitution])


def find_uses(sources: ProjectSources) -> list[VariableUse]:
    return [use for source in sources.documents for path, node in source.values for use in _uses(source, path, node)]


def _uses(source: YamlSource, path: KeyPath, node: yaml.Node) -> Iterator[VariableUse]:
    key = next((step for step in reversed(path) if isinstance(step, str)), "")
    if isinstance(node, yaml.SequenceNode):
        if any("$" in text_of(item) for item in node.value):
            shown = redacted_arguments(_marked(text_of(item)) for item in node.value)
            for item, text in zip(node.value, shown, strict=True):
                yield from _interpolated(source, item, text, *text_of(item).partition("=")[::2])
        return
    if not isinstance(node, yaml.ScalarNode) or not path:
        return
    is_content = len(path) == 3 and path[0] in ("secrets", "configs")
    is_secret = is_content and path[0] == "secrets" and key in ("content", "environment")
    if "$" in node.value and isinstance(path[-1], str):
        marked = _marked(node.value)
        is_text = key in ("command", "entrypoint", "test", "content")
        shown_text = HIDDEN if is_secret else redacted_text(marked) if is_text else redacted_value(key, marked)
        yield from _interpolated(source, node, shown_text, key, node.value)
    name = ""
    if is_content and key == "environment":
        name = estimated(node.value, source.scope.estimates)
    elif len(path) == 4 and path[0] == "services" and path[2] == "environment":
        name = node.value if isinstance(path[3], int) else key if node.tag == "null" else ""
    if _NAME.fullmatch(name):
        yield VariableUse(source, node, Substitution(name, 0, 0), "", is_secret)


def _marked(text: str) -> str:
    """Replaces each variable in ``text`` with a numbered placeholder: ``v0qx``, ``v1qx`` and so on.

    This is used to find out which variables hold secrets. The caller runs the result through the function that redacts
    passwords. If a placeholder gets redacted, its variable stands where a secret is expected.
    """
    parts, end = [], 0
    for number, use in enumerate(substitutions(text)):
        parts += [text[end : use.start], f"v{number}qx"]
        end = use.end
    return "".join([*parts, text[end:]])


def _interpolated(source: YamlSource, node: yaml.Node, shown: str, name: str, value: str) -> Iterator[VariableUse]:
    text, visible = text_of(node), set(re.findall(r"v(\d+)qx", shown))
    for number, use in enumerate(substitutions(text)):
        written, is_secret = text[use.start : use.end], str(number) not in visible
        is_deliberate = written.startswith("${") or is_secret_name(use.name) or text.endswith(f"{use.name}={written}")
        setting = name if written == value and _NAME.fullmatch(name) and describes_secret(name) else ""
        yield VariableUse(source, node, use, written, is_secret, is_secret and not is_deliberate, setting)


def secret_names(uses: Sequence[VariableUse], sources: ProjectSources) -> set[str]:
    """Returns the names of the Compose variables that hold sensitive values, such as passwords.

    This includes variables that an env file uses to build another sensitive variable.
    """
    names = {inner.name for use in uses if use.is_secret for inner in use.nested()}
    for _, entry in reversed(list(env_entries(list(sources.env_files.values())))):
        if "$" in entry.text and not entry.is_literal:
            shown = HIDDEN if entry.name in names else redacted_value(entry.name, _marked(entry.text))
            for number, use in enumerate(substitutions(entry.text)):
                if f"v{number}qx" not in shown:
                    names |= {inner.name for inner in nested_substitutions(entry.text[use.start : use.end])}
    return names


class SecretMask:
    """Hides the values of a project's secret variables in other text."""

    def __init__(self, uses: Sequence[VariableUse], sources: ProjectSources, values: ScopeValues) -> None:
        self.names = secret_names(uses, sources)
        known = [source.scope.estimates for source in sources.documents]
        scopes = [*{id(scope): scope for scope in known}.values(), *values.values()]
        written = {entry.name for _, entry in env_entries(list(sources.env_files.values()))}
        written |= {inner.name for use in uses for inner in use.nested()}
        written |= {
            inner.name
            for _, entry in env_entries(list(sources.env_files.values()))
            for inner in nested_substitutions(entry.text)
        }
        hidden = self.names | {name for name in written - {"PWD"} if is_secret_name(name)}
        # A variable that only fills settings is treated like a value that is written there.
        roles = {(use.setting, use.substitution.name) for use in uses if use.is_secret and use.setting}
        lenient = {name for _, name in roles if not is_secret_name(name)}
        lenient -= secret_names([use for use in uses if not use.setting], sources)
        roles |= {(name, name) for name in hidden - lenient}
        self.secrets = SecretValues.of((role, scope[name]) for scope in scopes for role, name in roles if name in scope)
        self.text = self.secrets.text

    def value(self, name: str, value: str) -> str:
        shown = HIDDEN if value and name in self.names else redacted_value(name, value)
        return shown if shown == value and is_secret_name(name) else self.text(shown)


def describe_variables(
    uses: Sequence[VariableUse], values: ScopeValues, mask: SecretMask, shell: Mapping[str, str], folder: str
) -> tuple[tuple[Variable, ...], list[str]]:
    """Returns (variables, warnings) for a Compose project.

    Each variable that the project uses is listed with its value and the origin of that value. The warnings are about
    variables that are not set.

    The ``values`` argument comes from ``docker compose config``.
    """
    origins = {
        scope: {e.name: f"{_short(file.path, folder)}, line {e.line}" for file, e in env_entries(scope.env_files)}
        for scope in values
    }
    variables: dict[tuple[str, str, str], Variable] = {}
    warnings: dict[str, str] = {}
    for use in uses:
        known, lines = values[use.source.scope], origins[use.source.scope]
        for inner in use.nested(known):
            name, value = inner.name, known.get(inner.name, "")
            place = f"{_short(use.source.file.path, folder)}, line {use.position.line}"
            if inner.is_missing(known) and inner.operator.endswith("-"):
                kind, value, origin = "default", estimated(inner.argument, known), f"the default in {place}"
            elif name in known:
                kind = origin = lines.get(name, "Compose")
                if name in shell and (name != "COMPOSE_PROJECT_NAME" or shell[name] == value):
                    kind = origin = f"the shell, which overrides {lines[name]}" if name in lines else "the shell"
                elif name == "COMPOSE_PROJECT_NAME":
                    kind = origin = "the name of the stack"
            elif use.may_be_literal:
                warnings.setdefault(place, f"{place}: {_STRAY_DOLLAR}; write $$ for a literal $.")
                continue
            else:
                kind = origin = "not set"
                if use.text and not inner.operator:
                    warnings.setdefault(name, f"{place}: {name} is not set, and becomes empty.")
            variables.setdefault((name, kind, value), Variable(name, mask.value(name, value), origin))
    return tuple(sorted(variables.values(), key=lambda variable: variable.name)), list(warnings.values())


_STRAY_DOLLAR = "a $ in a sensitive value is read as an unset variable, so part of the value is lost"


def env_file_warnings(messages: str, sources: ProjectSources, mask: SecretMask, folder: str) -> Iterator[str]:
    """Yields a warning for each line in the project's env files that uses an unset variable.

    The names of the unset variables are taken from Compose's own warnings, which are passed in ``messages``.
    """
    unset = set(_UNSET.findall(messages))
    for file, entry in env_entries(list(sources.env_files.values()) if unset else []):
        uses = [] if entry.is_literal else [u for u in substitutions(entry.text) if u.name in unset and not u.operator]
        if uses:
            is_secret = mask.value(entry.name, entry.text) != entry.text and entry.text[uses[0].start + 1] != "{"
            problem = (
                f"{_STRAY_DOLLAR}; put the value of {entry.name} in single quotes"
                if is_secret
                else f"{uses[0].name} is not set, and becomes empty"
            )
            yield f"{_short(file.path, folder)}, line {entry.line}: {problem}."


def capped(warnings: Sequence[str]) -> tuple[str, ...]:
    rest = len(warnings) - _MAX_WARNINGS
    return (*warnings[:_MAX_WARNINGS], *([f"Further warnings are not shown ({rest})."] if rest > 0 else []))


def _short(path: str, folder: str) -> str:
    if path == "-":
        return "the input"
    return os.path.relpath(path, folder) if path.startswith(f"{folder}/") else path
