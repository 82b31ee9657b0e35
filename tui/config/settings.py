"""Loads the user's settings from ``$XDG_CONFIG_HOME/dnet-tui/config.toml`` and ``DNET_TUI_*`` variables.

An invalid setting is reported and keeps its default. But a typo in a safety setting, such as one that marks a cluster
as production, makes dnet-tui read-only.
"""

from __future__ import annotations

import os
import re
import tomllib
import unicodedata
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, cast, get_args

from msgspec import Struct

from backends.state.alarms import CHANNELS, RULES, Rule
from backends.util import folders
from tui.actions.keys.names import parse_key
from tui.actions.keys.presets import PRESETS
from tui.config.guards import (
    GUARDS,
    ContextSettings,
    Mark,
    ViaSwarmSetting,
    guard_lines,
    guarded_contexts,
    intended_guard,
    is_address,
    is_misplaced_guard,
    misspelled_contexts,
    settings_at,
    strictest,
)
from tui.text.spelling import nearest

Theme = Literal["auto", "dark", "light", "ansi"]
Color = Literal["auto", "truecolor", "256", "16", "none"]
Switch = Literal["auto", "yes", "no"]

if TYPE_CHECKING:
    from backends.engine.contexts import EndpointSpec
    from backends.model.access.target import NodeMapping
    from tui.actions.custom_commands import CustomCommand
    from tui.actions.keys.keymap import Keymap

#: Clearer messages for the most common errors, by the TOML parser's message.
_CAUSES = {
    "Illegal character '\\n'": "A quote is not closed",
    "Invalid value": "Invalid value; strings need quotes, and booleans are true or false",
}
#: Unicode categories: spaces, quotes, dashes, zero-width characters.
_LOOKALIKES = ("Zs", "Pi", "Pf", "Pd", "Cf")
#: The path of a setting: its table names, then its own name.
_SettingPath = tuple[str, ...]
#: Minimum and maximum frames per second.
FPS = (1, 30)
#: Valid docker context names.
_CONTEXT = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.+-]*")
_SWARM_ID = re.compile(r"[0-9a-z]{25}")
#: Valid names for ``:`` aliases and commands.
_WORD = re.compile(r"[a-z][a-z0-9-]*")
_BROKEN_SCHEME = re.compile(r"(?:unix|tcp|ssh|https?):(?!//)/?\D", re.IGNORECASE)
_HOP = re.compile(r"(?:[^@\s]+@)?(?:\[[^\]\s]+\]|[^:@\s\[\]-][^:@\s\[\]]*)(?::(\d{1,5}))?")
#: Limits with ``slow_link``: frames per second, and bytes per second (64 kbit/s minus SSH and TCP overhead).
SLOW_FPS, SLOW_RATE = 2, 7000


class AlarmSettings(Struct, frozen=True, kw_only=True):
    """The ``[alarms]`` table of the configuration file."""

    command: tuple[str, ...] = ()
    """The program to run when an alarm fires, and its arguments."""
    rules: tuple[Rule, ...] = RULES


class RecordSettings(Struct, frozen=True, kw_only=True):
    """The ``[record]`` table of the configuration file."""

    while_open: bool = False
    """Whether the UI records the history of each open cluster to disk, for later replay."""
    max_age: float = 7 * 86400.0
    max_size: int = 500_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """All settings, with their defaults."""

    theme: Theme = "auto"
    color: Color = "auto"
    ascii: Switch = "auto"
    mouse: bool = True
    readonly: bool = False
    slow_link: bool = False
    """Whether the terminal is on a slow connection. Limits redraws to ``SLOW_FPS`` per second, and output to
    ``SLOW_RATE`` bytes per second.

    This is a setting because the speed of the connection to the terminal cannot be detected.
    """
    fps: int = 10
    keymap: str = "k9s"
    """Name of the preset of key bindings, such as ``k9s``."""
    keys: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The user's key bindings from ``[keys]``, by action ID or ID prefix."""
    ssh: bool = True
    """Whether to connect to the other nodes' engines over SSH."""
    ssh_sudo: bool = False
    """Whether to try ``sudo -n docker`` on nodes where the SSH user has no access to the engine's socket."""
    via_swarm: ViaSwarmSetting = "ask"
    """Whether dnet-tui may start its relay service, a temporary swarm service that gives access to nodes without SSH.
    """
    relay_image: str = ""
    """The image for dnet-tui's relay service (for access without SSH) on nodes where no running task has an image
    pinned by digest that it could reuse.
    """
    tools_image: str = ""
    """The image that provides the tools for a debug shell; empty uses the node's own programs."""
    dock: bool = False
    """Whether shells and logs open in a panel next to the list (the dock) instead of on the full screen."""
    contexts: Mapping[str, ContextSettings] = field(default_factory=dict)
    context_urls: Mapping[str, str] = field(default_factory=dict)
    """The engine address of each docker context that has a safety setting in ``contexts``, by context name."""
    swarms: Mapping[str, ContextSettings] = field(default_factory=dict)
    """Safety settings by swarm ID."""
    swarm: ContextSettings = field(default_factory=ContextSettings)
    """In the settings of one connection, what applies because of the swarm that it has reached."""
    nodes: Mapping[str, NodeMapping] = field(default_factory=dict)
    """SSH settings by node hostname, ID or name pattern."""
    aliases: Mapping[str, str] = field(default_factory=dict)
    """User-defined aliases for the ``:`` prompt, each mapped to the command that it expands to."""
    columns: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The user's choice of columns for each list view, such as ``services``."""
    commands: Mapping[str, CustomCommand] = field(default_factory=dict)
    """Custom commands, by name."""
    alarms: AlarmSettings = field(default_factory=AlarmSettings)
    record: RecordSettings = field(default_factory=RecordSettings)
    readonly_reason: str = ""
    """If not empty, read-only mode is forced and this message says why.

    It is set when a configuration error may have disabled a safety setting, such as a misspelled ``readonly``.
    """

    def effective_readonly(self, requested: bool) -> bool | str:
        """Returns whether read-only mode is on. ``requested`` is the value of the ``--readonly`` flag.

        A config error, such as a misspelled ``readonly``, can force read-only mode. In that case the error message is
        returned instead of ``True``.
        """
        return self.readonly_reason or requested or self.readonly

    def marks(self, spec: EndpointSpec) -> ContextSettings:
        """Returns the user's settings for an engine, such as read-only mode or a ``production`` label.

        They come from the config file's ``[contexts.NAME]`` sections, and from ``swarm``.
        """
        return strictest(settings_at(spec, self.contexts, self.context_urls), self.swarm)

    @property
    def guarded_urls(self) -> dict[str, str]:
        """The engine address of each ``[contexts.NAME]`` section that has a safety setting, by NAME."""
        addresses = {name: name for name, entry in self.contexts.items() if is_address(name) and guard_lines(entry)}
        return {**self.context_urls, **addresses}

    def stricter_contexts(
        self, spec: EndpointSpec, is_same_swarm: Callable[[str], bool] = lambda url: False
    ) -> tuple[str, ...]:
        """Returns the contexts at the same address or of the same swarm that have a safeguard which ``spec`` lacks."""
        own = self.marks(spec)
        same = (name for name, url in self.guarded_urls.items() if spec.is_at(url) or is_same_swarm(url))
        return tuple(name for name in same if guard_lines(strictest(own, self.contexts[name])) != guard_lines(own))

    def inheriting(self, spec: EndpointSpec, names: tuple[str, ...]) -> Settings:
        """Returns the UI's settings for ``spec``, with the mark and relay restrictions of the contexts ``names``."""
        other, own = strictest(*(self.contexts[name] for name in names)), self.marks(spec)
        raises_mark = strictest(own, other).mark != own.mark
        source = next((name for name in names if raises_mark and self.contexts[name].mark == other.mark), "")
        asks = other.readonly or other.via_swarm == "ask"
        inherited = ContextSettings(
            mark=other.mark,
            marked_by=source,
            production_alias=source if other.mark == "production" else "",
            via_swarm="never" if other.via_swarm == "never" else "ask" if asks else "",
        )
        return replace(self, swarm=strictest(self.swarm, inherited))


class SettingsProblem(Struct, frozen=True):
    """An invalid setting in the configuration file or the environment; its default is used instead."""

    where: str
    """Location of the setting: ``~/.config/dnet-tui/config.toml, line 3: contexts.prod-eu.mark``, or the name of an
    environment variable.
    """
    text: str
    """The message, including how to fix it."""
    guard: bool = False
    """True if the error may have disabled a safety setting, such as ``readonly``. dnet-tui then refuses all changes."""

    def __str__(self) -> str:
        return f"{self.where}: {self.text}"


def load_user_config() -> tuple[Settings, tuple[SettingsProblem, ...]]:
    """Loads the user's configuration. Returns (settings, problems found).

    A ``[contexts.NAME]`` section can make a docker context read-only, or mark it as production or staging. A typo in
    NAME would silently leave that context unprotected. So if NAME looks like a misspelling of an existing context,
    read-only mode is forced. Other unknown names are allowed, because the file may be shared between machines.
    """
    from backends.engine.contexts import EndpointSpec, list_contexts

    config, problems = load(Path(folders.config_file()), os.environ)
    guarded = guarded_contexts(config.contexts)
    if not guarded:
        return config, problems
    entries = list_contexts(os.environ, Path(folders.home()))
    urls = {entry.name.casefold(): entry.url for entry in entries if not entry.problem}
    if "default" in urls and any(map(EndpointSpec(urls["default"]).is_at, filter(is_address, config.contexts))):
        del urls["default"]  # the section for its address replaces [contexts.default]
    config = replace(config, context_urls={name: urls[name.casefold()] for name in guarded if name.casefold() in urls})
    ids = (name for name in guarded if _SWARM_ID.fullmatch(name) and not name.isalpha() and name not in urls)
    misplaced = [(name, f"[swarms.{name}]") for name in ids]
    for name, near in (*misspelled_contexts(config.contexts, [entry.name for entry in entries]), *misplaced):
        where = f"{folders.abbreviate(folders.config_file())}: contexts.{name}"
        problem = SettingsProblem(where, f"There is no such docker context. Did you mean {near}?", True)
        problems = (*problems, problem)
        config = replace(config, readonly_reason=config.readonly_reason or f"Changes are refused because of {problem}")
    return config, problems


def load(path: Path, environ: Mapping[str, str]) -> tuple[Settings, tuple[SettingsProblem, ...]]:
    """Loads a configuration file and applies the environment overrides. A missing file counts as empty."""
    problems: list[SettingsProblem] = []
    text, table = "", dict[str, Any]()
    try:
        text = path.read_text(encoding="utf-8-sig")  # drops a byte-order mark
        table = tomllib.loads(text)
    except (FileNotFoundError, NotADirectoryError):
        if broken := next((part for part in (path, *path.parents) if part.is_symlink() and not part.exists()), None):
            text = f"Symlink to a {'file' if broken == path else 'directory'} that does not exist."
            problems.append(SettingsProblem(folders.abbreviate(str(broken)), text, True))
        elif environ.get("DNET_TUI_CONFIG"):
            problems.append(SettingsProblem("DNET_TUI_CONFIG", f"File {path} does not exist.", True))
        elif path.parent.is_file():
            text = "This is a file, but it must be a directory that contains config.toml."
            problems.append(SettingsProblem(folders.abbreviate(str(path.parent)), text, True))
    except OSError as error:
        problems.append(
            SettingsProblem(folders.abbreviate(str(path)), f"Cannot be read: {error.strerror or error}.", True)
        )
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        problems.append(SettingsProblem(_format_position(path, line), "Invalid UTF-8; save the file as UTF-8.", True))
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        match = re.fullmatch(r"(.*?) \(at (?:line (\d+), column \d+|end of document)\)", str(error), re.DOTALL)
        line = int(match[2] or text.count("\n") + 1) if match else 0
        cause = _CAUSES.get(match[1], match[1]) if match else str(error)
        cause += _lookalike_note(text.split("\n")[line - 1] if line else "")
        problems.append(
            SettingsProblem(_format_position(path, line), f"Invalid TOML: {cause}. The whole file is ignored.", True)
        )
    reader = _SettingsReader()
    config = reader.config(table)
    for fault in reader.faults:
        where = f"{_format_position(path, _line_of(text, fault.at))}: {'.'.join(fault.at)}"
        problems.append(SettingsProblem(where, fault.text, fault.guard))
    config = _with_environment(config, environ, problems)
    unsafe = next((problem for problem in problems if problem.guard), None)
    reason = f"Changes are refused because of {unsafe}" if unsafe else ""
    return replace(config, readonly_reason=reason), tuple(problems)


def keymap_of(config: Settings) -> tuple[Keymap, list[str]]:
    """Returns the keymap and a message for each problem with the user's key bindings."""
    from tui.actions.custom_commands import custom_actions
    from tui.actions.keys.keymap import Keymap
    from tui.actions.registry import actions_for
    from tui.views.tables.registry import TABLES

    keys = {f"own.{name}": (command.key,) for name, command in config.commands.items() if command.key}
    actions = (*actions_for(TABLES), *custom_actions(config.commands))
    keymap = Keymap(actions, {**config.keys, **keys}, config.keymap, config.aliases)
    return keymap, [f"keys: {clash.where}: {clash.text}" for clash in keymap.clashes]


def _lookalike_note(row: str) -> str:
    """Returns a note if ``row`` contains a Unicode lookalike of a space or quote, as often pasted from web pages."""
    odd = next((char for char in row if not char.isascii() and unicodedata.category(char) in _LOOKALIKES), "")
    return f" (the line contains a {unicodedata.name(odd, 'non-ASCII character').lower()})" if odd else ""


def _format_position(path: Path, line: int) -> str:
    return folders.abbreviate(str(path)) + (f", line {line}" if line else "")


def _line_of(text: str, at: _SettingPath) -> int:
    """Returns the number of the line on which a setting starts in a TOML file, or 0 if unknown.

    The line must be searched for, because ``tomllib`` does not report positions.
    """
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


class _Fault(Struct, frozen=True):
    at: _SettingPath
    text: str
    guard: bool


class _SettingsReader:
    """Converts a TOML table to settings, recording each invalid entry."""

    def __init__(self) -> None:
        self.faults: list[_Fault] = []

    def config(self, table: Mapping[str, Any]) -> Settings:
        readers = {
            "theme": self._one_of(get_args(Theme)),
            "color": self._one_of(get_args(Color)),
            "ascii": self._switch,
            "mouse": self._bool,
            "readonly": self._bool,
            "slow_link": self._bool,
            "fps": self._number(*FPS),
            "keymap": self._one_of(tuple(PRESETS)),
            "keys": self._keys,
            "dock": self._bool,
            "ssh": self._bool,
            "ssh_sudo": self._bool,
            "via_swarm": self._one_of(get_args(ViaSwarmSetting)),
            "relay_image": self._image,
            "tools_image": lambda value, at: self._word(value, at) if value != "" else "",
            "contexts": self._named(self._context),
            "swarms": self._named(self._swarm),
            "nodes": self._named(self._node),
            "aliases": self._aliases,
            "columns": self._columns,
            "commands": self._named(self._command),
            "alarms": self._alarms,
            "record": self._record,
        }
        return Settings(**self._read(table, (), readers))

    def _context(self, table: Mapping[str, Any], at: _SettingPath) -> ContextSettings:
        if not is_address(at[-1]) and not _CONTEXT.fullmatch(at[-1]):
            raise ValueError("Not a valid docker context name.")
        if is_address(at[-1]):
            from backends.engine.contexts import parse_host
            from backends.util.errors import BadAddress

            if _BROKEN_SCHEME.match(at[-1]):
                raise ValueError("The scheme must be followed by ://.")
            try:
                parse_host(at[-1], "the entry")
            except BadAddress as error:
                raise ValueError(f"{error} {error.hint}".strip()) from error
        readers = self._guard_readers() | {"label": self._text, "relay_image": self._image}
        return ContextSettings(**self._read(table, at, readers))

    def _swarm(self, table: Mapping[str, Any], at: _SettingPath) -> ContextSettings:
        if not _SWARM_ID.fullmatch(at[-1]):
            raise ValueError(
                "Not a swarm ID, which has 25 lower-case letters and digits; :info shows it as cluster id."
            )
        return ContextSettings(**self._read(table, at, self._guard_readers()))

    def _guard_readers(self) -> dict[str, Callable[[Any, _SettingPath], Any]]:
        mark, via_swarm = self._one_of(get_args(Mark)), self._one_of(get_args(ViaSwarmSetting))
        return {"mark": mark, "readonly": self._bool, "via_swarm": via_swarm}

    def _node(self, table: Mapping[str, Any], at: _SettingPath) -> NodeMapping:
        from backends.model.access.target import NodeMapping

        readers = {"host": self._word, "user": self._word, "port": self._number(1, 65535), "jump": self._jump}
        readers |= {"key": self._text, "socket": self._text, "sudo": self._bool}
        return NodeMapping(**self._read(table, at, readers))

    def _aliases(self, value: Any, at: _SettingPath) -> dict[str, str]:
        aliases = {}
        for name, line in _table(value, "[aliases]").items():
            if line == "never":  # probably via_swarm = "never", appended to the file by mistake
                self._unknown((*at, name), line, {})
            elif not _WORD.fullmatch(name) or not isinstance(line, str) or not line.strip() or not line.isprintable():
                self._add_fault(
                    (*at, name), 'Expected an alias for a dnet-tui command, such as shop = "services stack=shop".'
                )
            else:
                aliases[name] = line.strip().removeprefix(":")
        return aliases

    def _columns(self, value: Any, at: _SettingPath) -> dict[str, tuple[str, ...]]:
        from tui.views.tables.custom_columns import with_columns
        from tui.views.tables.registry import TABLES

        by_list = {}
        for name, columns in _table(value, "[columns]").items():
            try:
                if name not in TABLES:
                    raise ValueError(f"Unknown list view {name}.{nearest(name, TABLES)}")
                if not isinstance(columns, list) or not columns or not all(isinstance(c, str) for c in columns):
                    raise ValueError('Expected a list of columns, such as ["name 30", "node", "label team"].')
                with_columns(TABLES[name], columns)
                by_list[name] = tuple(columns)
            except ValueError as error:
                self._add_fault((*at, name), str(error))
        return by_list

    def _command(self, table: Mapping[str, Any], at: _SettingPath) -> CustomCommand:
        from tui.actions.custom_commands import CustomCommand

        if not _WORD.fullmatch(at[-1]):
            raise ValueError("A command name may contain only lower-case letters, digits and dashes.")
        readers = {"run": self._arguments, "title": self._text, "key": self._key, "where": self._lists}
        read = self._read(table, at, readers | {"ask": self._bool, "changes": self._bool})
        if not read.get("run"):
            raise ValueError('run is required, such as run = ["trivy", "image", "{image}"].')
        return CustomCommand(name=at[-1], **read)

    def _alarms(self, value: Any, at: _SettingPath) -> AlarmSettings:
        readers: dict[str, Callable[[Any, _SettingPath], Any]] = {rule.id: self._rule for rule in RULES}
        values = self._read(_table(value, "[alarms]"), at, {"command": self._program, **readers})
        command = values.pop("command", ())
        for name, changes in values.items():
            setting = "notify" if "notify" in changes else "tell"  # "tell" is the old name of "notify"
            if "tell" in changes and "notify" in changes:
                self._add_fault(
                    (*at, name, "tell"), 'Ignored: renamed to "notify", which is also set. Remove this setting.'
                )
            if "tell" in changes:
                changes.setdefault("notify", changes.pop("tell"))
            if "command" in changes.get("notify", ()) and not command:
                changes.pop("notify")
                self._add_fault((*at, name, setting), 'Requires a program in [alarms]: command = ["~/bin/page.sh"].')
        return AlarmSettings(command=command, rules=tuple(replace(rule, **values.get(rule.id, {})) for rule in RULES))

    def _record(self, value: Any, at: _SettingPath) -> RecordSettings:
        readers = {"while_open": self._bool, "max_age": self._max_age, "max_size": self._max_size}
        return RecordSettings(**self._read(_table(value, "[record]"), at, readers))

    @staticmethod
    def _max_age(value: Any, _at: _SettingPath) -> float:
        match = re.fullmatch(r"([1-9][0-9]{0,3}) ?([hd])", value) if isinstance(value, str) else None
        if match is None:
            raise ValueError(f'Expected hours or days, such as "12h" or "7d", not {_format_value(value)}.')
        return float(match[1]) * {"h": 3600, "d": 86400}[match[2]]

    @staticmethod
    def _max_size(value: Any, _at: _SettingPath) -> int:
        match = re.fullmatch(r"([0-9]{1,5}) ?([MG])B?", value.upper()) if isinstance(value, str) else None
        size = int(match[1]) * {"M": 10**6, "G": 10**9}[match[2]] if match else 0
        if size < 10**7:
            raise ValueError(f'Expected at least "10MB", such as "500MB" or "2GB", not {_format_value(value)}.')
        return size

    def _rule(self, value: Any, at: _SettingPath) -> dict[str, Any]:
        readers: dict[str, Callable[[Any, _SettingPath], Any]] = {
            "notify": self._channels,
            "tell": self._channels,
            "off": self._muted_names,
        }
        if any(rule.id == at[-1] and rule.check for rule in RULES):  # other rules fire on a single event
            readers["for"] = self._duration
        read = self._read(_table(value, f"[alarms.{at[-1]}]"), at, readers)
        return {"wait" if name == "for" else name: setting for name, setting in read.items()}

    @staticmethod
    def _duration(value: Any, _at: _SettingPath) -> float:
        match = re.fullmatch(r"(\d{1,6})([smh])", value) if isinstance(value, str) else None
        if match is None:
            raise ValueError(f'Expected a duration such as "30s", "5m" or "1h", not {_format_value(value)}.')
        return float(match[1]) * {"s": 1, "m": 60, "h": 3600}[match[2]]

    @staticmethod
    def _channels(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        invalid = (
            next((channel for channel in value if channel not in CHANNELS), None) if isinstance(value, list) else value
        )
        if invalid is not None:
            listed = ", ".join(f'"{channel}"' for channel in CHANNELS)
            raise ValueError(f"Expected a list of {listed}, not {_format_value(invalid)}.")
        return tuple(value)

    @staticmethod
    def _muted_names(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        if isinstance(value, bool):
            return ("*",) if value else ()
        if not isinstance(value, list) or not all(isinstance(name, str) and name for name in value):
            raise ValueError(f'Expected true, or a list of names such as ["test_*"], not {_format_value(value)}.')
        return tuple(value)

    @staticmethod
    def _program(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        if not isinstance(value, list) or not value or not all(isinstance(word, str) and word for word in value):
            raise ValueError('Expected a program and its arguments, such as ["~/bin/page.sh", "ops"].')
        return tuple(value)

    @staticmethod
    def _arguments(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        if not isinstance(value, list) or not value or not all(isinstance(word, str) and word for word in value):
            raise ValueError('Expected a list of arguments, such as ["trivy", "image", "{image}"].')
        from tui.actions.custom_commands import FIELDS, unknown_field

        unknown = next(filter(None, map(unknown_field, value)), "")
        if unknown:
            raise ValueError(
                f"Unknown field {unknown}; valid fields are {', '.join(FIELDS)}.{nearest(unknown, FIELDS)}"
            )
        return tuple(value)

    @staticmethod
    def _key(value: Any, _at: _SettingPath) -> str:
        if not isinstance(value, str):
            raise ValueError(f'Expected a key, such as "f7", not {_format_value(value)}.')
        parse_key(value)
        return value

    @staticmethod
    def _lists(value: Any, _at: _SettingPath) -> tuple[str, ...]:
        from tui.actions.views import TABLE_IDS

        names = [value] if isinstance(value, str) else value
        invalid = next((name for name in names if name not in TABLE_IDS), None) if isinstance(names, list) else value
        if invalid is not None or not names:
            raise ValueError(f"Expected names of list views, such as containers, not {_format_value(invalid)}.")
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
                self._add_fault((*at, name), str(error), intended_guard(name, value))
        return values

    def _unknown(self, at: _SettingPath, value: Any, known: Mapping[str, object]) -> None:
        # Under [nodes], the value "prod" may be a real user or host name. Under [contexts], the only boolean setting
        # is readonly, so any unknown boolean counts as a misspelling of it.
        guard = intended_guard(at[-1], "" if at[0] == "nodes" and isinstance(value, str) else value)
        guard = guard or ("readonly" if at[0] == "contexts" and isinstance(value, bool) else "")
        if not guard and value == "never" and not nearest(at[-1], ("color", "ascii", "mouse")):
            guard = "via_swarm"  # the only setting that accepts "never"
        if len(at) > 2 and isinstance(value, dict):
            text = f'A name with a dot needs quotes: [{at[0]}."{".".join(at[1:])}"].'
        elif guard and not isinstance(value, dict | list):
            text = f"Unknown setting; use {GUARDS[guard][0]}."
        else:
            text = f"Unknown setting; valid settings are {', '.join(known)}.{nearest(at[-1], known)}"
        self._add_fault(at, text, guard)

    def _add_fault(self, at: _SettingPath, text: str, guard: str = "") -> None:
        misplaced = at[-1] == "readonly" or intended_guard(at[-1], None) == "via_swarm"  # in any TOML table
        self.faults.append(_Fault(at, text, bool(guard) or misplaced or at[0] == "swarms"))

    def _named(
        self, read: Callable[[Mapping[str, Any], _SettingPath], Any]
    ) -> Callable[[Any, _SettingPath], dict[str, Any]]:
        def reader(value: Any, at: _SettingPath) -> dict[str, Any]:
            entries = {}
            for name, inner in _table(value, f"[{at[0]}.NAME]").items():
                try:
                    entries[name] = read(
                        _table(inner, f"[{at[0]}.{'NAME' if intended_guard(name, None) else name}]"), (*at, name)
                    )
                except ValueError as error:
                    self._add_fault((*at, name), str(error), intended_guard(name, inner))
            return entries

        return reader

    def _keys(self, value: Any, at: _SettingPath) -> dict[str, tuple[str, ...]]:
        bindings = {}
        for path, binding in _flat(_table(value, "[keys]"), at):
            keys = [binding] if isinstance(binding, str) else binding
            if is_misplaced_guard(path[-1], binding):
                self._unknown(path, binding, {})
                continue
            if not isinstance(keys, list) or not all(isinstance(key, str) for key in keys):
                self._add_fault(path, 'Expected a key or a list of keys, such as "x" or ["x", "^x"].')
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
                raise ValueError(f"Expected one of {listed}, not {_format_value(value)}.{near}")
            return value

        return reader

    @staticmethod
    def _switch(value: Any, _at: _SettingPath) -> str:
        if isinstance(value, bool):
            return "yes" if value else "no"
        if value in get_args(Switch):
            return cast(str, value)
        raise ValueError(f'Expected true, false or "auto", not {_format_value(value)}.')

    @staticmethod
    def _bool(value: Any, _at: _SettingPath) -> bool:
        if not isinstance(value, bool):
            raise ValueError(f"Expected true or false, not {_format_value(value)}.")
        return value

    @staticmethod
    def _number(low: int, high: int) -> Callable[[Any, _SettingPath], int]:
        def reader(value: Any, _at: _SettingPath) -> int:
            if not isinstance(value, int) or isinstance(value, bool) or not low <= value <= high:
                raise ValueError(f"Expected a number from {low} to {high}, not {_format_value(value)}.")
            return value

        return reader

    @staticmethod
    def _text(value: Any, _at: _SettingPath) -> str:
        if not isinstance(value, str) or not value.isprintable():
            raise ValueError(f"Expected a single-line string, not {_format_value(value)}.")
        return value

    @staticmethod
    def _word(value: Any, _at: _SettingPath) -> str:
        # ssh would read a value that starts with a dash as an option.
        if not isinstance(value, str) or not value or value[0] == "-" or any(not 32 < ord(c) != 127 for c in value):
            raise ValueError(f"Expected a single word, not {_format_value(value)}.")
        return value

    def _image(self, value: Any, at: _SettingPath) -> str:
        if value == "":
            return ""
        from backends.change.cli.image_reference import reference_error

        if error := reference_error(self._word(value, at)):
            raise ValueError(f'Expected an image such as "busybox:1.37", not {_format_value(value)}: {error}.')
        return cast(str, value)

    def _jump(self, value: Any, at: _SettingPath) -> str:
        """Validates a list of jump hosts in the syntax of ``ssh -J``. The value ``none`` means a direct connection."""
        text = self._word(value, at) if value != "" else "none"
        for hop in text.split(","):
            match = _HOP.fullmatch(hop)
            if match is None or not 0 < int(match[1] or 22) < 65536:
                raise ValueError(
                    f'Expected comma-separated hosts such as "user@gate:2222", not {_format_value(value)}.'
                )
        return text


def _with_environment(config: Settings, environ: Mapping[str, str], problems: list[SettingsProblem]) -> Settings:
    """Returns ``config`` with the overrides from ``DNET_TUI_*`` environment variables applied."""
    variables = {f"DNET_TUI_{name.upper()}": name for name in ("theme", "color", "keymap", *_SWITCHED, "fps")}
    table: dict[str, Any] = {name: given for variable, name in variables.items() if (given := environ.get(variable))}
    for name, given in table.items():
        if name in _SWITCHED:
            table[name] = _BOOLS.get(given.strip().lower(), given)
        elif name == "fps" and given.isascii() and given.isdigit():
            table[name] = int(given)
    known = {*variables, "DNET_TUI_CONFIG"}
    table |= {
        name.upper().removeprefix("DNET_TUI_").lower(): _BOOLS.get(given.strip().lower(), given)
        for name, given in environ.items()
        if name.upper().startswith("DNET_TUI_") and name not in known and intended_guard(name[9:], given)
    }
    if table.get("via_swarm", "never") != "never":  # a variable may only forbid the relay service, not allow it
        del table["via_swarm"]
        message = 'Only "never" is accepted; to enable the relay service, use --via-swarm.'
        problems.append(SettingsProblem("DNET_TUI_VIA_SWARM", message, True))
    reader = _SettingsReader()
    overrides = reader.config(table)
    invalid = {fault.at[0] for fault in reader.faults}
    for fault in reader.faults:
        name, text = f"DNET_TUI_{fault.at[0].upper()}", fault.text
        if name not in known and intended_guard(fault.at[0], "") == "readonly":
            text = "Unknown variable; use DNET_TUI_READONLY."
        problems.append(SettingsProblem(name, text, fault.guard))
    return replace(config, **{name: getattr(overrides, name) for name in table if name not in invalid})


_SWITCHED = ("ascii", "slow_link", "readonly", "mouse", "dock", "ssh")
_BOOLS = dict.fromkeys(("1", "yes", "y", "true", "on"), True) | dict.fromkeys(("0", "no", "n", "false", "off"), False)


def _table(value: Any, heading: str) -> Mapping[str, Any]:
    if not isinstance(value, dict):
        raise ValueError(f"Expected a table: write {heading}.")
    return value


def _flat(table: Mapping[str, Any], at: _SettingPath) -> list[tuple[_SettingPath, Any]]:
    """Flattens nested TOML tables into (path, value) pairs.

    This lets a key binding be written as either ``"open.service" = "x"`` or ``open.service = "x"``. TOML parses the
    second form as a nested table.
    """
    rows: list[tuple[_SettingPath, Any]] = []
    for name, value in table.items():
        rows += _flat(value, (*at, name)) if isinstance(value, dict) else [((*at, name), value)]
    return rows


def _format_value(value: Any) -> str:
    return f'"{value}"' if isinstance(value, str) else str(value).lower() if isinstance(value, bool) else str(value)
