"""The user's configuration: ``$XDG_CONFIG_HOME/dnet-tui/config.toml``, then ``DNET_TUI_*`` variables.

Nothing in it can keep dnet-tui from starting: what is wrong is left at its default and said. Only guards stay closed:
where one (``readonly``, ``mark``) may be meant and is not understood, every change is refused.
"""

from __future__ import annotations

import os
import re
import tomllib
import unicodedata
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, cast

from msgspec import Struct

from backends import folders
from backends.state.alarms import CHANNELS, RULES, Rule
from tui.actions.keys.names import parse_key
from tui.actions.keys.presets import PRESETS
from tui.actions.line.near import nearest

Theme = Literal["auto", "dark", "light", "ansi"]
Color = Literal["auto", "truecolor", "256", "16", "none"]
Switch = Literal["auto", "yes", "no"]
Mark = Literal["", "production", "staging"]

if TYPE_CHECKING:
    from backends.contexts import EndpointSpec
    from backends.ssh.target import NodeMapping
    from tui.actions.custom_commands import CustomCommand
    from tui.actions.keys.keymap import Keymap

THEMES: tuple[Theme, ...] = ("auto", "dark", "light", "ansi")
COLORS: tuple[Color, ...] = ("auto", "truecolor", "256", "16", "none")
SWITCHES: tuple[Switch, ...] = ("auto", "yes", "no")
MARKS: tuple[Mark, ...] = ("", "production", "staging")
#: Settings that keep changes from being made: where they are written, and other words that people have for them.
GUARDS = {
    "readonly": (
        "readonly, above all tables or in [contexts.NAME]",
        {"ro", "rdonly", "rw", "writable", "writeable", "protected"},
    ),
    "mark": ("mark, in [contexts.NAME]", {"production", "prod", "staging"}),
}
#: Causes of the commonest mistakes, by the TOML parser's words for them.
_CAUSES = {
    "Illegal character '\\n'": "A quote is not closed",
    "Invalid value": "Invalid value; texts stand in quotes, yes and no are true and false",
}
#: Categories of Unicode: spaces, quotes, dashes, characters without width.
_LOOKALIKES = ("Zs", "Pi", "Pf", "Pd", "Cf")
#: Path in the file: the names of the tables and of the setting.
_SettingPath = tuple[str, ...]
#: Frames a second: at most, and at least.
FPS = (1, 30)
#: Names that docker gives contexts, and addresses of which half of :// is missing.
_CONTEXT = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.+-]*")
#: Words at the command line.
_WORD = re.compile(r"[a-z][a-z0-9-]*")
_BROKEN_SCHEME = re.compile(r"(?:unix|tcp|ssh|https?):(?!//)/?\D", re.IGNORECASE)
_HOP = re.compile(r"(?:[^@\s]+@)?(?:\[[^\]\s]+\]|[^:@\s\[\]-][^:@\s\[\]]*)(?::(\d{1,5}))?")
#: With ``slow_link``: changes shown in a second, and the bytes a second that 64 kbit/s leave beside SSH and TCP.
SLOW_FPS, SLOW_RATE = 2, 7000


class ContextSettings(Struct, frozen=True, kw_only=True):
    """Settings of a docker context, or of the engine at an address."""

    mark: Mark = ""
    readonly: bool = False
    label: str = ""
    """Shown instead of the context's name; empty shows the name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSettings:
    """Settings of a node: how it is reached over SSH."""

    host: str = ""
    user: str = ""
    port: int = 0
    """0 is what SSH's own configuration says, else 22."""
    jump: str = ""
    """``[user@]host[:port]``, several with commas, as ``ssh -J`` takes them; ``none`` says directly."""
    key: str = ""
    """Path of the private key, ``~`` allowed; no other is tried then."""
    socket: str = ""
    """Path of the engine's socket there; empty is the usual one."""
    sudo: bool | None = None
    """Whether ``sudo -n docker`` may be tried there; left out, ``ssh_sudo`` decides."""


class AlarmSettings(Struct, frozen=True, kw_only=True):
    """Settings of alarms."""

    command: tuple[str, ...] = ()
    """Program that is told of alarms, and its arguments."""
    rules: tuple[Rule, ...] = RULES


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """All settings, with their defaults."""

    theme: Theme = "auto"
    color: Color = "auto"
    ascii: Switch = "auto"
    mouse: bool = True
    readonly: bool = False
    slow_link: bool = False
    """``SLOW_FPS`` and ``SLOW_RATE`` hold. How fast the link to the terminal is cannot be seen from here."""
    fps: int = 10
    keymap: str = "k9s"
    """Name of a preset."""
    keys: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Keys as written, by action id or family."""
    ssh: bool = True
    """Whether the engines of other nodes are reached over SSH; without it they are left alone."""
    ssh_sudo: bool = False
    """Whether ``sudo -n docker`` may be tried on nodes whose user may not open the engine's socket."""
    tools_image: str = ""
    """Image whose programs a shell with tools has; empty for those of the node."""
    contexts: Mapping[str, ContextSettings] = field(default_factory=dict)
    nodes: Mapping[str, NodeSettings] = field(default_factory=dict)
    """Settings by host name or ID of the node."""
    aliases: Mapping[str, str] = field(default_factory=dict)
    """Words at ``:``, each with the line that it stands for."""
    columns: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The user's own columns, by list."""
    commands: Mapping[str, CustomCommand] = field(default_factory=dict)
    """The user's own commands by name."""
    alarms: AlarmSettings = field(default_factory=AlarmSettings)
    misread: str = ""
    """Why every change is refused, as a sentence: a guard may be meant that is not understood."""

    def mappings(self) -> dict[str, NodeMapping]:
        """Returns the mappings of nodes by host name, ID or pattern."""
        from backends.ssh.target import NodeMapping

        return {
            name: NodeMapping(
                host=node.host,
                user=node.user,
                port=node.port,
                jump=node.jump or None,
                key=node.key,
                socket=node.socket,
                sudo=node.sudo,
            )
            for name, node in self.nodes.items()
        }

    def effective_readonly(self, requested: bool) -> bool | str:
        """Tells whether every change is refused, as was ``asked`` for otherwise or here, or the sentence of
        ``misread``."""
        return self.misread or requested or self.readonly

    def marks(self, spec: EndpointSpec) -> ContextSettings:
        """Finds the settings of an engine by the name of its context and by its address. ``default`` marks those that
        are reached without a context and have no entry of their own."""
        names = [name for name in self.contexts if name.casefold() == spec.context.casefold()]
        names = [spec.context] if spec.context in names else names
        # Another login there is the same engine.
        addresses = [name for name in self.contexts if is_address(name) and spec.is_at(name)]
        addresses = [name for name in addresses if name.rstrip("/") == spec.url] or addresses
        if addresses and spec.context == "default":
            names = []
        entries = [self.contexts[name] for name in (*names, *addresses)]
        return ContextSettings(
            mark=next((one.mark for one in entries if one.mark), ""),
            readonly=any(one.readonly for one in entries),
            label=next((one.label for one in entries if one.label), ""),
        )


class SettingsProblem(Struct, frozen=True):
    """Mistake in the settings; the default was used there."""

    where: str
    """``~/.config/dnet-tui/config.toml, line 3: contexts.prod-eu.mark``, or the variable's name."""
    text: str
    """Sentence with what would be right."""
    guard: bool = False
    """Whether a guard may be meant: it is closed then."""

    def __str__(self) -> str:
        return f"{self.where}: {self.text}"


def load_user_config() -> tuple[Settings, tuple[SettingsProblem, ...]]:
    """The user's configuration. A marked context that is not here is one of another machine, unless its name is that
    of one here with letters exchanged or other signs between them, or nearly ``default``: then it is misspelled."""
    from backends.contexts import list_contexts

    config, problems = load(Path(folders.config_file()), os.environ)
    marked = [name for name, one in config.contexts.items() if (one.mark or one.readonly) and not is_address(name)]
    if not marked:
        return config, problems
    local = {entry.name.casefold(): entry.name for entry in list_contexts(os.environ, Path(folders.home()))}
    unconfigured = [name for folded, name in local.items() if folded not in {one.casefold() for one in config.contexts}]
    for name in marked:
        near = next((one for one in unconfigured if _same_name(_letters(name), _letters(one))), "")
        if name.casefold() not in local and near:
            where = f"{folders.abbreviate(folders.config_file())}: contexts.{name}"
            problem = SettingsProblem(where, f"There is no such docker context. Did you mean {near}?", True)
            problems = (*problems, problem)
            config = replace(config, misread=config.misread or f"Changes are refused because of {problem}")
    return config, problems


def load(path: Path, environ: Mapping[str, str]) -> tuple[Settings, tuple[SettingsProblem, ...]]:
    """The configuration of a file, variables laid over it. A file that is not there is an empty one."""
    problems: list[SettingsProblem] = []
    text, table = "", dict[str, Any]()
    try:
        text = read_text(path)
        table = tomllib.loads(text)
    except (FileNotFoundError, NotADirectoryError):
        if broken := next((one for one in (path, *path.parents) if one.is_symlink() and not one.exists()), None):
            text = f"It is a link to a {'file' if broken == path else 'folder'} that does not exist."
            problems.append(SettingsProblem(folders.abbreviate(str(broken)), text, True))
        elif environ.get("DNET_TUI_CONFIG"):
            problems.append(SettingsProblem("DNET_TUI_CONFIG", f"There is no file {path}.", True))
        elif path.parent.is_file():
            text = "It is a file; it has to be a folder with config.toml in it."
            problems.append(SettingsProblem(folders.abbreviate(str(path.parent)), text, True))
    except OSError as error:
        problems.append(
            SettingsProblem(folders.abbreviate(str(path)), f"It cannot be read: {error.strerror or error}.", True)
        )
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        problems.append(SettingsProblem(_format_position(path, line), "It is not UTF-8; save it as UTF-8.", True))
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        match = re.fullmatch(r"(.*?) \(at (?:line (\d+), column \d+|end of document)\)", str(error), re.DOTALL)
        line = int(match[2] or text.count("\n") + 1) if match else 0
        cause = _CAUSES.get(match[1], match[1]) if match else str(error)
        cause += _lookalike_note(text.split("\n")[line - 1] if line else "")
        problems.append(
            SettingsProblem(_format_position(path, line), f"It is not TOML: {cause}. The whole file is ignored.", True)
        )
    reader = _SettingsReader()
    config = reader.config(table)
    for fault in reader.faults:
        where = f"{_format_position(path, _line_of(text, fault.at))}: {'.'.join(fault.at)}"
        problems.append(SettingsProblem(where, fault.text, fault.guard))
    config = _with_environment(config, environ, problems)
    misread = next((problem for problem in problems if problem.guard), None)
    return replace(config, misread=f"Changes are refused because of {misread}" if misread else ""), tuple(problems)


def read_text(path: Path) -> str:
    """The text of a configuration file, with whatever line ends; without the byte-order mark that some editors write
    in front of it. Raises ``OSError`` and ``UnicodeDecodeError``."""
    return path.read_text(encoding="utf-8-sig")


def keymap_of(config: Settings) -> tuple[Keymap, list[str]]:
    """All keys, and what is wrong with the user's own, a sentence each."""
    from tui.actions.custom_commands import custom_actions
    from tui.actions.keys.keymap import Keymap
    from tui.actions.registry import actions_for
    from tui.tables.registry import TABLES

    keys = {f"own.{name}": (command.key,) for name, command in config.commands.items() if command.key}
    actions = (*actions_for(TABLES), *custom_actions(config.commands))
    keymap = Keymap(actions, {**config.keys, **keys}, config.keymap, config.aliases)
    return keymap, [f"keys: {clash.where}: {clash.text}" for clash in keymap.clashes]


def is_address(name: str) -> bool:
    """Tells whether an entry of ``contexts`` is an engine's address: names of docker contexts have no such
    characters."""
    return ":" in name or "/" in name


def _lookalike_note(row: str) -> str:
    """A space or quote in a line that only looks like the one of TOML: word processors and web pages have them."""
    odd = next((char for char in row if not char.isascii() and unicodedata.category(char) in _LOOKALIKES), "")
    return f" (there is a {unicodedata.name(odd, 'strange character').lower()} in it)" if odd else ""


def _format_position(path: Path, line: int) -> str:
    return folders.abbreviate(str(path)) + (f", line {line}" if line else "")


def _line_of(text: str, at: _SettingPath) -> int:
    """The line in which a value begins to be there; 0 where that cannot be told. The TOML parser does not say it."""
    lines, start = text.split("\n"), 0
    for number, row in enumerate(lines, 1):
        start = number if at[-1] in row else start
        if start:
            try:
                value: Any = tomllib.loads("\n".join(lines[:number]))
            except tomllib.TOMLDecodeError:
                continue  # in the middle of a value
            for name in at:
                value = value.get(name) if isinstance(value, dict) else None
            if value is not None:
                return start
    return 0


def _guard(name: str, value: Any) -> str:
    """The guard that is meant by a setting which does not exist, also by one in a table below it; empty where it is
    harmless."""
    word = _letters(name)
    if "readonly" in word or (isinstance(value, str) and "readonly" in _letters(value)):
        return "readonly"
    for guard, (_, others) in GUARDS.items():
        if _is_typo(word, guard) or (word in others and not isinstance(value, dict)):
            return guard
    if isinstance(value, str):
        return "mark" if value.casefold() in GUARDS["mark"][1] else ""
    inner = [value] if isinstance(value, dict) else value if isinstance(value, list) else []
    rows = (row for table in inner if isinstance(table, dict) for row in table.items())
    return next(filter(None, (_guard(*row) for row in rows)), "")


def _letters(name: str) -> str:
    return re.sub(r"[\W_]", "", name).casefold()


def _misplaced(name: str, value: Any) -> bool:
    """Tells whether a guard stands where keys are bound: TOML counts what is written below a table to it. ``mark`` is
    an action as well."""
    return _guard(name, value) == "readonly" or bool(_guard("", value))


def _is_typo(word: str, correct: str) -> bool:
    """Tells whether one letter is missing, too many, another or in another place. The first one people get right."""

    def without_one(text: str) -> set[str]:
        return {text, *(text[:at] + text[at + 1 :] for at in range(len(text)))}

    return word[:1] == correct[0] and bool(without_one(word) & without_one(correct))


def _same_name(word: str, correct: str) -> bool:
    """Tells whether a context's name is another's, misspelled: ``prod-eu`` and ``prod-us`` are two."""
    return _is_typo(word, correct) and (correct == "default" or sorted(word) == sorted(correct))


class _Fault(Struct, frozen=True):
    at: _SettingPath
    text: str
    guard: bool


class _SettingsReader:
    """Turns a TOML table into a configuration, noting what does not fit."""

    def __init__(self) -> None:
        self.faults: list[_Fault] = []

    def config(self, table: Mapping[str, Any]) -> Settings:
        readers = {
            "theme": self._one_of(THEMES),
            "color": self._one_of(COLORS),
            "ascii": self._switch,
            "mouse": self._bool,
            "readonly": self._bool,
            "slow_link": self._bool,
            "fps": self._number(*FPS),
            "keymap": self._one_of(tuple(PRESETS)),
            "keys": self._keys,
            "ssh": self._bool,
            "ssh_sudo": self._bool,
            "tools_image": lambda value, at: self._word(value, at) if value != "" else "",
            "contexts": self._named(self._context),
            "nodes": self._named(self._node),
            "aliases": self._aliases,
            "columns": self._columns,
            "commands": self._named(self._command),
            "alarms": self._alarms,
        }
        return Settings(**self._read(table, (), readers))

    def _context(self, table: Mapping[str, Any], at: _SettingPath) -> ContextSettings:
        if not is_address(at[-1]) and not _CONTEXT.fullmatch(at[-1]):
            raise ValueError("No docker context can have this name.")
        if is_address(at[-1]):
            from backends.contexts import parse_host
            from backends.errors import BadAddress

            if _BROKEN_SCHEME.match(at[-1]):
                raise ValueError("It needs :// behind the scheme.")
            try:
                parse_host(at[-1], "the entry")
            except BadAddress as error:
                raise ValueError(f"{error} {error.hint}".strip()) from error
        readers = {"mark": self._one_of(MARKS), "readonly": self._bool, "label": self._text}
        return ContextSettings(**self._read(table, at, readers))

    def _node(self, table: Mapping[str, Any], at: _SettingPath) -> NodeSettings:
        readers = {"host": self._word, "user": self._word, "port": self._number(1, 65535), "jump": self._jump}
        readers |= {"key": self._text, "socket": self._text, "sudo": self._bool}
        return NodeSettings(**self._read(table, at, readers))

    def _aliases(self, value: Any, at: _SettingPath) -> dict[str, str]:
        aliases = {}
        for name, line in _table(value, "[aliases]").items():
            if not _WORD.fullmatch(name) or not isinstance(line, str) or not line.strip() or not line.isprintable():
                self._add_fault((*at, name), 'It takes a word and its line, such as shop = "services stack=shop".')
            else:
                aliases[name] = line.strip().removeprefix(":")
        return aliases

    def _columns(self, value: Any, at: _SettingPath) -> dict[str, tuple[str, ...]]:
        from tui.tables.custom_columns import with_columns
        from tui.tables.registry import TABLES

        by_list = {}
        for name, columns in _table(value, "[columns]").items():
            try:
                if name not in TABLES:
                    raise ValueError(f"There is no list {name}.{nearest(name, TABLES)}")
                if not isinstance(columns, list) or not columns or not all(isinstance(c, str) for c in columns):
                    raise ValueError('It takes a list of columns, such as ["name 30", "node", "label team"].')
                with_columns(TABLES[name], columns)
                by_list[name] = tuple(columns)
            except ValueError as error:
                self._add_fault((*at, name), str(error))
        return by_list

    def _command(self, table: Mapping[str, Any], at: _SettingPath) -> CustomCommand:
        from tui.actions.custom_commands import CustomCommand

        if not _WORD.fullmatch(at[-1]):
            raise ValueError("Its name is a word at the command line: small letters, digits and dashes.")
        readers = {"run": self._arguments, "title": self._text, "key": self._key, "where": self._lists}
        read = self._read(table, at, readers | {"ask": self._bool, "changes": self._bool})
        if not read.get("run"):
            raise ValueError('It needs run, such as run = ["trivy", "image", "{image}"].')
        return CustomCommand(name=at[-1], **read)

    def _alarms(self, value: Any, at: _SettingPath) -> AlarmSettings:
        readers: dict[str, Callable[[Any, _SettingPath], Any]] = {rule.id: self._rule for rule in RULES}
        values = self._read(_table(value, "[alarms]"), at, {"command": self._program, **readers})
        command = values.pop("command", ())
        for name, changes in values.items():
            if "command" in changes.get("tell", ()) and not command:
                changes.pop("tell")
                self._add_fault(
                    (*at, name, "tell"), 'It needs a program above, in [alarms]: command = ["~/bin/page.sh"].'
                )
        return AlarmSettings(command=command, rules=tuple(replace(rule, **values.get(rule.id, {})) for rule in RULES))

    def _rule(self, value: Any, at: _SettingPath) -> dict[str, Any]:
        readers: dict[str, Callable[[Any, _SettingPath], Any]] = {"tell": self._channels, "off": self._muted_names}
        if any(rule.id == at[-1] and rule.check for rule in RULES):  # else it happens in a moment
            readers["for"] = self._duration
        read = self._read(_table(value, f"[alarms.{at[-1]}]"), at, readers)
        return {"wait" if name == "for" else name: setting for name, setting in read.items()}

    @staticmethod
    def _duration(value: Any, _at: _SettingPath) -> float:
        match = re.fullmatch(r"(\d{1,6})([smh])", value) if isinstance(value, str) else None
        if match is None:
            raise ValueError(f'It takes a time such as "30s", "5m" or "1h", not {_format_value(value)}.')
        return float(match[1]) * {"s": 1, "m": 60, "h": 3600}[match[2]]

    @staticmethod
    def _channels(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        invalid = (
            next((channel for channel in value if channel not in CHANNELS), None) if isinstance(value, list) else value
        )
        if invalid is not None:
            listed = ", ".join(f'"{channel}"' for channel in CHANNELS)
            raise ValueError(f"It takes a list of {listed}, not {_format_value(invalid)}.")
        return tuple(value)

    @staticmethod
    def _muted_names(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        if isinstance(value, bool):
            return ("*",) if value else ()
        if not isinstance(value, list) or not all(isinstance(name, str) and name for name in value):
            raise ValueError(f'It takes true, or a list of names such as ["test_*"], not {_format_value(value)}.')
        return tuple(value)

    @staticmethod
    def _program(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        if not isinstance(value, list) or not value or not all(isinstance(word, str) and word for word in value):
            raise ValueError('It takes a program and its arguments, such as ["~/bin/page.sh", "ops"].')
        return tuple(value)

    @staticmethod
    def _arguments(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        if not isinstance(value, list) or not value or not all(isinstance(word, str) and word for word in value):
            raise ValueError('It takes a list of words, such as ["trivy", "image", "{image}"].')
        from tui.actions.custom_commands import FIELDS, unknown_field

        unknown = next(filter(None, map(unknown_field, value)), "")
        if unknown:
            raise ValueError(f"Rows have no field {unknown}; there are {', '.join(FIELDS)}.{nearest(unknown, FIELDS)}")
        return tuple(value)

    @staticmethod
    def _key(value: Any, _at: _SettingPath) -> str:
        if not isinstance(value, str):
            raise ValueError(f'It takes a key, such as "f7", not {_format_value(value)}.')
        parse_key(value)
        return value

    @staticmethod
    def _lists(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        from tui.actions.views import TABLE_IDS

        names = [value] if isinstance(value, str) else value
        invalid = next((name for name in names if name not in TABLE_IDS), None) if isinstance(names, list) else value
        if invalid is not None or not names:
            raise ValueError(f"It takes lists, such as containers or services, not {_format_value(invalid)}.")
        return tuple(names)

    def _read(
        self, table: Mapping[str, Any], at: _SettingPath, readers: Mapping[str, Callable[[Any, _SettingPath], Any]]
    ) -> dict[str, Any]:
        values: dict[str, Any] = {}
        for name, value in table.items():
            reader = readers.get(name)
            if reader is None:
                self._unknown((*at, name), value, readers)
                continue
            try:
                values[name] = reader(value, (*at, name))
            except ValueError as error:
                self._add_fault((*at, name), str(error), _guard(name, value))
        return values

    def _unknown(self, at: _SettingPath, value: Any, known: Mapping[str, object]) -> None:
        # A node's user or host may be called prod. The one switch of a context is a guard, however it is written.
        guard = _guard(at[-1], "" if at[0] == "nodes" and isinstance(value, str) else value)
        guard = guard or ("readonly" if at[0] == "contexts" and isinstance(value, bool) else "")
        if len(at) > 2 and isinstance(value, dict):
            text = f'A name with a dot needs quotes: [{at[0]}."{".".join(at[1:])}"].'
        elif guard and not isinstance(value, dict | list):
            text = f"There is no such setting; it is written {GUARDS[guard][0]}."
        else:
            text = f"There is no such setting; there are {', '.join(known)}.{nearest(at[-1], known)}"
        self._add_fault(at, text, guard)

    def _add_fault(self, at: _SettingPath, text: str, guard: str = "") -> None:
        self.faults.append(_Fault(at, text, bool(guard)))

    def _named(
        self, read: Callable[[Mapping[str, Any], _SettingPath], Any]
    ) -> Callable[[Any, _SettingPath], dict[str, Any]]:
        def reader(value: Any, at: _SettingPath) -> dict[str, Any]:
            entries = {}
            for name, inner in _table(value, f"[{at[0]}.NAME]").items():
                try:
                    entries[name] = read(
                        _table(inner, f"[{at[0]}.{'NAME' if _guard(name, None) else name}]"), (*at, name)
                    )
                except ValueError as error:
                    self._add_fault((*at, name), str(error), _guard(name, inner))
            return entries

        return reader

    def _keys(self, value: Any, at: _SettingPath) -> dict[str, tuple[str, ...]]:
        bindings = {}
        for path, binding in _flat(_table(value, "[keys]"), at):
            keys = [binding] if isinstance(binding, str) else binding
            if _misplaced(path[-1], binding):
                self._unknown(path, binding, {})
                continue
            if not isinstance(keys, list) or not all(isinstance(key, str) for key in keys):
                self._add_fault(path, 'It takes a key or a list of keys, such as "x" or ["x", "^x"].')
                continue
            try:
                for key in keys:
                    parse_key(key)
            except ValueError as error:
                self._add_fault(path, f"{error}.")
                continue
            bindings[".".join(path[1:])] = tuple(keys)
        return bindings

    @staticmethod
    def _one_of(choice: tuple[str, ...]) -> Callable[[Any, _SettingPath], str]:
        def reader(value: Any, _at: _SettingPath) -> str:
            if not isinstance(value, str) or value not in choice:
                listed = ", ".join(f'"{word}"' for word in choice)
                near = nearest(value, choice) if isinstance(value, str) else ""
                raise ValueError(f"It takes one of {listed}, not {_format_value(value)}.{near}")
            return value

        return reader

    @staticmethod
    def _switch(value: Any, _at: _SettingPath) -> str:
        if isinstance(value, bool):
            return "yes" if value else "no"
        if value in SWITCHES:
            return cast(str, value)
        raise ValueError(f'It takes true, false or "auto", not {_format_value(value)}.')

    @staticmethod
    def _bool(value: Any, _at: _SettingPath) -> bool:
        if not isinstance(value, bool):
            raise ValueError(f"It takes true or false, not {_format_value(value)}.")
        return value

    @staticmethod
    def _number(low: int, high: int) -> Callable[[Any, _SettingPath], int]:
        def reader(value: Any, _at: _SettingPath) -> int:
            if not isinstance(value, int) or isinstance(value, bool) or not low <= value <= high:
                raise ValueError(f"It takes a number from {low} to {high}, not {_format_value(value)}.")
            return value

        return reader

    @staticmethod
    def _text(value: Any, _at: _SettingPath) -> str:
        if not isinstance(value, str) or not value.isprintable():
            raise ValueError(f"It takes a text on one line, not {_format_value(value)}.")
        return value

    @staticmethod
    def _word(value: Any, _at: _SettingPath) -> str:
        # A word that begins with a dash would be read as an option by ssh.
        if not isinstance(value, str) or not value or value[0] == "-" or any(not 32 < ord(c) != 127 for c in value):
            raise ValueError(f"It takes one word, not {_format_value(value)}.")
        return value

    def _jump(self, value: Any, at: _SettingPath) -> str:
        text = self._word(value, at) if value != "" else "none"
        for hop in text.split(","):
            match = _HOP.fullmatch(hop)
            if match is None or not 0 < int(match[1] or 22) < 65536:
                raise ValueError(
                    f'It takes hosts like "user@gate:2222", several with commas, not {_format_value(value)}.'
                )
        return text


def _with_environment(config: Settings, environ: Mapping[str, str], problems: list[SettingsProblem]) -> Settings:
    """``DNET_TUI_THEME``, ``_COLOR``, ``_ASCII``, ``_KEYMAP``, ``_READONLY``, ``_SLOW_LINK``, ``_MOUSE``, ``_SSH``,
    ``_FPS``."""
    table: dict[str, Any] = {}
    for name in ("theme", "color", "keymap"):
        if given := environ.get(f"DNET_TUI_{name.upper()}"):
            table[name] = given
    for name in _SWITCHED:
        if given := environ.get(f"DNET_TUI_{name.upper()}"):
            table[name] = _BOOLS.get(given.strip().lower(), given)
    if given := environ.get("DNET_TUI_FPS"):
        table["fps"] = int(given) if given.isascii() and given.isdigit() else given
    known = {f"DNET_TUI_{name.upper()}" for name in ("theme", "color", "keymap", "fps", "config", *_SWITCHED)}
    table |= {
        name.upper().removeprefix("DNET_TUI_").lower(): _BOOLS.get(given.strip().lower(), given)
        for name, given in environ.items()
        if name.upper().startswith("DNET_TUI_") and name not in known and _guard(name[9:], given)
    }
    reader = _SettingsReader()
    overrides = reader.config(table)
    invalid = {fault.at[0] for fault in reader.faults}
    for fault in reader.faults:
        name, text = f"DNET_TUI_{fault.at[0].upper()}", fault.text
        if name not in known and _guard(fault.at[0], "") == "readonly":
            text = "There is no such variable; it is written DNET_TUI_READONLY."
        problems.append(SettingsProblem(name, text, fault.guard))
    return replace(config, **{name: getattr(overrides, name) for name in table if name not in invalid})


_SWITCHED = ("ascii", "slow_link", "readonly", "mouse", "ssh")
_BOOLS = dict.fromkeys(("1", "yes", "y", "true", "on"), True) | dict.fromkeys(("0", "no", "n", "false", "off"), False)


def _table(value: Any, heading: str) -> Mapping[str, Any]:
    if not isinstance(value, dict):
        raise ValueError(f"It is a table: write {heading}.")
    return value


def _flat(table: Mapping[str, Any], at: _SettingPath) -> list[tuple[_SettingPath, Any]]:
    """TOML reads ``open.service = "x"`` as a table in a table; both ways of writing name the same action."""
    rows: list[tuple[_SettingPath, Any]] = []
    for name, value in table.items():
        rows += _flat(value, (*at, name)) if isinstance(value, dict) else [((*at, name), value)]
    return rows


def _format_value(value: Any) -> str:
    return f'"{value}"' if isinstance(value, str) else str(value).lower() if isinstance(value, bool) else str(value)
