"""Builds a form's fields from the arguments and flags of a docker command.

Several values in one field are separated by a comma and a space (``A=1, B=2``), because a value such as a mount can
itself contain commas.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from functools import lru_cache

from backends.change.cli.flags import Flag, Section, Source
from backends.change.cli.value_types import DOMAIN, ENV, HOST, IP, LABEL, NODE_LABEL, STRINGS
from backends.change.spellings import command_spelling, docker_spelling
from tui.forms.spec import FieldSpec, FormSpec
from tui.text.line_edit import LineEdit

ESSENTIALS = "Essentials"
SEPARATOR = ", "
#: Shorter titles for the list of sections.
_TITLES = {
    Section.BASIC: "Basics",
    Section.MODE: "Mode",
    Section.DATA: "Configs, secrets",
    Section.UPDATE: "Update policy",
    Section.ROLLBACK: "Rollback policy",
    Section.RESTART: "Restart policy",
    Section.SECURITY: "Security, ulimits",
    Section.SENDING: "Command options",
}
#: Flag prefixes that labels omit because the section implies them.
_PREFIXES = {
    Section.HEALTH: "health-",
    Section.UPDATE: "update-",
    Section.ROLLBACK: "rollback-",
    Section.RESTART: "restart-",
}
_ACRONYMS = {"cpu": "CPU", "dns": "DNS", "ip": "IP", "ip6": "IPv6", "ipam": "IPAM", "ipv4": "IPv4", "ipv6": "IPv6"}
_ACRONYMS |= {"tty": "TTY", "oom": "OOM", "ca": "CA", "pids": "PIDs", "cmd": "command", "addr": "address"}
_ACRONYMS |= {"opt": "option", "pref": "preference", "cert": "certificate"}
_ACRONYMS |= {word: word.upper() for word in ("ipc", "pid", "uts", "mac", "iops", "rt")}
#: By flag type, the patterns that text after ", " must match to count as a new list value. Besides ``KEY=VALUE``, a
#: variable may be a bare upper-case name (its value comes from the local environment), and a label any bare word.
_NAMED = re.compile(r"[^\s=]+=.*|[A-Z_][A-Z0-9_]*", re.DOTALL)
_LABELLED = re.compile(r"[^\s=]+=.*|[\w./-]+", re.DOTALL)
_VALUE_PATTERNS = {id(ENV): _NAMED, id(LABEL): _LABELLED, id(NODE_LABEL): _LABELLED}
#: Flag types whose short syntax (such as ``8080:80``) never contains a comma, so a bare comma can separate values.
_COMMA_SEPARATED = frozenset({"port", "network", "secret", "config"})


@dataclass(frozen=True, slots=True)
class ListItem:
    """One value of a multi-value form field, with its start and end offsets in the field's text."""

    value: str
    start: int
    end: int


@dataclass(frozen=True, slots=True)
class ListSyntax:
    """Converts between the values of a multi-value form field and the comma-separated text that the user edits."""

    starts_value: Callable[[str], bool] = lambda _: True
    """Given the text after a ``", "``, returns whether that text is a new value.

    For example, in ``A=1, B=2`` the ``B=2`` is a new variable, but in ``A=hello, world`` the ``world`` is part of
    ``A``.
    """
    commas: bool = False
    """Whether a comma without a space also separates values. Does not apply to text that contains ``KEY=``."""

    def join(self, values: Iterable[str]) -> str:
        """Joins ``values`` into comma-separated text, quoting any value that ``split`` would otherwise misread."""
        return SEPARATOR.join(self._quoted(value, first=number == 0) for number, value in enumerate(values))

    def split(self, text: str) -> tuple[str, ...]:
        """Splits ``text`` into values, dropping empty ones."""
        return tuple(item.value for item in self.items(text) if item.value)

    def items(self, text: str) -> tuple[ListItem, ...]:
        """Splits a field's text into values with their offsets.

        Empty values are included, so that every cursor position belongs to a value.
        """
        items: list[ListItem] = []
        at, separator = 0, "," if self.commas and "=" not in text else SEPARATOR
        while True:
            while text[at : at + 1] == " ":
                at += 1
            item = _item(text, at, separator)
            before = items[-1] if items else None
            if before is not None and self._continues(text, before, item):
                items[-1] = ListItem(text[before.start : item.start] + item.value, before.start, item.end)
            else:
                items.append(item)
            if item.end >= len(text):
                return tuple(items)
            at = min(len(text), item.end + len(separator))

    def item_at(self, text: str, cursor: int) -> ListItem:
        """Returns the value that the cursor is on in a comma-separated field, such as ``b`` in ``a, b, c``.

        A cursor directly after a value counts as on that value.
        """
        items = self.items(text)
        return next((item for item in items if cursor <= item.end), items[-1])

    def _continues(self, text: str, before: ListItem, item: ListItem) -> bool:
        quoted = '"' in (text[before.start : before.start + 1], text[item.start : item.start + 1])
        return bool(item.value) and "=" in before.value and not quoted and not self.starts_value(item.value)

    def _quoted(self, value: str, first: bool) -> str:
        alone = first or self.starts_value(value)
        if alone and value[-1:] != "," and self.split(value) == (value,):
            return value
        return '"' + value.replace('"', '""') + '"'


def _item(text: str, start: int, separator: str) -> ListItem:
    if text[start : start + 1] == '"':
        end = _closing_quote(text, start)
        rest = text[end + 1 :].lstrip(" ") if end > 0 else "x"
        if rest in ("", ",") or rest.startswith(SEPARATOR):
            after = text.find(",", end) if rest else len(text)
            return ListItem(text[start + 1 : end].replace('""', '"'), start, after)
    end = text.find(separator, start)
    end = len(text) if end < 0 else end
    value = text[start:end].rstrip(" ")
    # A trailing comma is a separator whose space is not typed yet.
    return ListItem(value[:-1] if end == len(text) and value[-1:] == "," else value, start, end)


def _closing_quote(text: str, start: int) -> int:
    at = start + 1
    while True:
        at = text.find('"', at)
        if at < 0 or text[at + 1 : at + 2] != '"':
            return at
        at += 2


class InputType(Enum):
    """The kind of input that a form field takes, such as free text, an on/off switch or a list of values."""

    TEXT = "text"
    SWITCH = "switch"
    """An on/off field, toggled with the space bar."""
    CHOICE = "choice"
    """One of a fixed set of options, selected with ``←`` and ``→``."""
    LIST = "list"
    """A list of values, for a repeatable flag such as ``--env``."""
    LINES = "lines"
    """Multi-line text."""
    WORDS = "words"
    """A command with its arguments, quoted as in a shell."""


@dataclass(frozen=True, slots=True)
class Field:
    """A form field for one flag or positional argument of a docker subcommand."""

    name: str
    label: str
    section: Section
    input_type: InputType
    spec: FieldSpec
    flag: Flag | None = None
    source: Source = Source.NONE
    required: bool = False

    @property
    def help(self) -> str:
        """The ``docker --help`` description of this field's flag; empty if the field has no flag."""
        return self.flag.help if self.flag is not None else ""

    @property
    def value_hint(self) -> str:
        """Shows how to write a value."""
        return self.spec.syntax or (self.flag.type.hint if self.flag is not None else "")

    @property
    def is_masked(self) -> bool:
        return self.flag is not None and self.flag.secret

    @property
    def has_options(self) -> bool:
        return self.input_type in (InputType.SWITCH, InputType.CHOICE)

    @property
    def collects(self) -> bool:
        """Whether this is a list that usually has several values, unlike that of subnets or Compose files."""
        is_single = self.source is Source.FILE or (self.flag is not None and self.flag.type is STRINGS)
        return self.input_type is InputType.LIST and not is_single

    def spelled(self, text: str, environ: Mapping[str, str]) -> str:
        """Returns a typed value as the docker CLI spells it. Raises ``BadValue`` if the CLI cannot express it."""
        if self.input_type is InputType.WORDS:
            return command_spelling(text)
        return text if self.flag is None else docker_spelling(self.flag, text, environ)

    def preselected(self, text: str) -> LineEdit:
        """Returns an input in which typing replaces the value, but keeps the ``KEY=`` and quotes of a list's row."""
        if self.input_type is not InputType.LIST or (key := re.match(r"[^=]*=", text)) is None:
            return LineEdit.selecting(text)
        start, end = key.end(), len(text) - text.startswith('"')
        if self.flag is None or id(self.flag.type) not in _VALUE_PATTERNS:
            if re.search(r",[\w-]+=", text):  # the options of a mount or port are one value
                return LineEdit.selecting(text)
            start = text.rindex("=") + 1  # a constraint has two
        return LineEdit(text, end, end - start)

    @property
    def syntax(self) -> ListSyntax:
        """The rules for splitting this field's text into multiple values."""
        if self.flag is None:
            return ListSyntax()
        pattern = _VALUE_PATTERNS.get(id(self.flag.type))
        if pattern is not None:
            return ListSyntax(lambda part: pattern.fullmatch(part) is not None)
        return ListSyntax(commas=self.flag.type.name in _COMMA_SEPARATED or self.flag.type in (IP, DOMAIN, HOST))


@dataclass(frozen=True, slots=True)
class FieldGroup:
    """One page of a form: either the essential fields or a section such as "Update policy"."""

    title: str
    fields: tuple[Field, ...]


@lru_cache(maxsize=64)
def groups_of(spec: FormSpec) -> tuple[FieldGroup, ...]:
    """Splits a form's fields into pages: first the essential fields, then one page per topic, such as "Ports"."""
    return tuple(_groups(spec))


@lru_cache(maxsize=64)
def all_fields(spec: FormSpec) -> dict[str, Field]:
    """Returns every field by name, in the order of the form."""
    return {field.name: field for group in groups_of(spec) for field in group.fields}


def section_of(spec: FormSpec, name: str) -> FieldGroup:
    """Returns the page of the field's topic, or the essentials if it is on no other page."""
    return next(group for group in reversed(groups_of(spec)) if any(field.name == name for field in group.fields))


def _groups(spec: FormSpec) -> Iterator[FieldGroup]:
    fields = {field.name: field for field in (*arguments(spec), *_flags(spec))}
    yield FieldGroup(ESSENTIALS, tuple(fields[name] for name in spec.essentials))
    for section in Section:
        members = tuple(field for field in fields.values() if field.section is section)
        if all(field.name in spec.essentials for field in members) and (not members or section is Section.BASIC):
            continue
        yield FieldGroup(spec.sections.get(section) or _TITLES.get(section, section.value), members)


def _flags(spec: FormSpec) -> Iterator[Field]:
    for flag in (*(spec.command.table.values() if spec.command is not None else ()), *spec.extra.flags):
        if flag.name in spec.hidden:
            continue
        field_spec = spec.fields.get(flag.name, FieldSpec())
        if flag.is_bool:
            shape = InputType.SWITCH
        elif flag.repeatable:
            shape = InputType.LIST
        elif field_spec.lines and not flag.secret:
            shape = InputType.LINES
        else:
            shape = InputType.CHOICE if flag.choices or field_spec.choices is not None else InputType.TEXT
        label = field_spec.label or _label_from_name(flag.name.removeprefix(_PREFIXES.get(flag.section, "")))
        yield Field(flag.name, label, flag.section, shape, field_spec, flag, flag.source)


def _label_from_name(name: str) -> str:
    """Converts a flag or argument name to a field label: ``stop-grace-period`` becomes ``Stop grace period``."""
    text = " ".join(_ACRONYMS.get(word, word) for word in name.lower().split("-"))
    return text[:1].upper() + text[1:]


@lru_cache(maxsize=64)
def arguments(spec: FormSpec) -> tuple[Field, ...]:
    """Returns the form fields for the docker subcommand's positional arguments, in order.

    Trailing arguments of any number, such as ``[COMMAND] [ARG...]``, share one field.
    """
    verb = spec.command
    if verb is None:
        return ()
    count = verb.min_args + 1 if verb.max_args is None else verb.max_args
    fields = []
    for number in range(count):
        name = verb.argument(number)
        field_spec = spec.fields.get(name, FieldSpec())
        source = verb.sources[min(number, len(verb.sources) - 1)] if verb.sources else Source.NONE
        shape = InputType.WORDS if verb.max_args is None and number == count - 1 else InputType.TEXT
        label = field_spec.label or _label_from_name(name)
        required = field_spec.required and number < verb.min_args
        fields.append(Field(name, label, field_spec.section, shape, field_spec, None, source, required))
    return tuple(fields)
