"""Loads the user's settings from ``$XDG_CONFIG_HOME/dnet-tui/config.toml`` and ``DNET_TUI_*`` variables.

An invalid setting is reported and keeps its default. But a typo in a safety setting, such as one that marks a cluster
as production, makes dnet-tui read-only.
"""

from __future__ import annotations

import os
import re
import unicodedata
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, get_args

from msgspec import Struct

from backends.util import folders
from tui.actions.keys.names import parse_key
from tui.actions.keys.presets import PRESETS
from tui.config import values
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
from tui.config.values import BOOL, IMAGE, TEXT, WORD, Setting, declared, one_of, setting, variable_of
from tui.text.spelling import nearest

Theme = Literal["auto", "dark", "light", "ansi"]
Color = Literal["auto", "truecolor", "256", "16", "none"]
Switch = Literal["auto", "yes", "no"]

if TYPE_CHECKING:
    from backends.engine.contexts import EndpointSpec
    from backends.model.access.target import NodeMapping
    from backends.operations.notify.address import Webhook
    from backends.state.alarms import Rule
    from tui.actions.keys.keymap import Keymap
    from tui.config.custom_commands import CustomCommand

#: Clearer messages for the most common errors, by the TOML parser's message.
_CAUSES = {
    "Illegal character '\\n'": "A quote is not closed",
    "Invalid value": "Invalid value; strings need quotes, and booleans are true or false",
}
#: Unicode categories: spaces, quotes, dashes, zero-width characters.
_LOOKALIKES = ("Zs", "Pi", "Pf", "Pd", "Cf")
#: The path of a setting: its table names, then its own name.
_SettingPath = tuple[str, ...]
#: Reads the TOML table at a path.
_TableReader = Callable[[Any, _SettingPath], Any]
#: Valid docker context names.
_CONTEXT = r"[a-zA-Z0-9][a-zA-Z0-9_.+-]*"
_SWARM_ID = r"[0-9a-z]{25}"
#: Valid names for ``:`` aliases and commands.
_WORD = r"[a-z][a-z0-9-]*"
_BROKEN_SCHEME = r"(?i)(?:unix|tcp|ssh|https?):(?!//)/?\D"
#: Limits with ``slow_link``: frames per second, and bytes per second (64 kbit/s minus SSH and TCP overhead).
SLOW_FPS, SLOW_RATE = 2, 7000
#: Errors in these settings' variables are reported first, in this order.
_REPORTED_FIRST = ("theme", "color", "keymap", "ascii", "slow_link", "readonly", "mouse", "dock", "ssh")

# The settings of these tables have no defaults of their own. All others are fields, declared with ``setting``.
SWARM_SETTINGS = {
    "mark": Setting(one_of(get_args(Mark)), "Shows a badge. Production's is red, and confirmation is stricter."),
    "readonly": Setting(BOOL, "Refuses changes, shells and port forwarding."),
    "via_swarm": Setting(
        one_of(get_args(ViaSwarmSetting)),
        "Overrides the general setting. `never` in either place wins, even over `--via-swarm`.",
    ),
}
CONTEXT_SETTINGS = SWARM_SETTINGS | {
    "label": Setting(TEXT, "Replaces the context's name in the header."),
    "relay_image": Setting(IMAGE, "Overrides the general setting."),
}
NODE_SETTINGS = {
    "host": Setting(WORD, "The address to try first."),
    "user": Setting(WORD, "The login name."),
    "port": Setting(values.number(1, 65535), "The SSH port."),
    "jump": Setting(values.JUMP, 'Comma-separated jump hosts, `[USER@]HOST[:PORT]`. `""` connects directly.'),
    "key": Setting(TEXT, "The path of the only private key to try."),
    "socket": Setting(TEXT, "The Docker socket on the node."),
    "sudo": Setting(BOOL, "Overrides `ssh_sudo`."),
}
RULE_SETTINGS = {
    "notify": Setting(
        values.CHANNELS,
        "Any of `bell`, `message` (shown until you press a key), `terminal` (a desktop notification; tmux needs "
        "`allow-passthrough on`), `command` and `webhook` (both from `[alarms]`). A `webhook` is added to each default "
        "that is not `none`.",
    ),
    "tell": Setting(values.CHANNELS, "The older name of `notify`."),
    "off": Setting(values.PATTERNS, 'Names that never fire, such as `["test_*"]`. `true` disables the rule.'),
    "for": Setting(values.DURATION, "How long the problem must last."),
}


def alarm_settings() -> dict[str, Setting]:
    """The keys of ``[alarms]`` other than the rules. A function, so that the first paint does not load the formats."""
    from backends.operations.notify.formats import FORMATS

    *titles, last = (each.title for each in FORMATS.values())
    return {
        "command": Setting(
            values.PROGRAM,
            "A program and its arguments. It gets the alarm as JSON on stdin, never as arguments, "
            "and may run for 10 s.",
        ),
        "webhook": Setting(
            values.WEBHOOK, f"A {', '.join(titles)} or {last} URL, to which `dnet-tui record` posts. It is a secret."
        ),
        "webhook_format": Setting(one_of(tuple(FORMATS)), "Needed only if the URL does not show the service."),
    }


class AlarmSettings(Struct, frozen=True, kw_only=True):
    """The ``[alarms]`` table of the configuration file."""

    command: tuple[str, ...] = ()
    """The program to run when an alarm fires, and its arguments."""
    webhook: Webhook | None = None
    own_rules: tuple[Rule, ...] = ()
    """All rules with the user's changes; empty without an ``[alarms]`` table."""

    @property
    def rules(self) -> tuple[Rule, ...]:
        from backends.state.alarms import RULES

        return self.own_rules or RULES


@dataclass(frozen=True, kw_only=True)
class RecordSettings:
    """The ``[record]`` table of the configuration file."""

    while_open: bool = setting(BOOL, False, "Records each cluster while the UI has it open.")
    max_age: float = setting(values.AGE, "7d", "Older data is deleted.")
    max_size: int = setting(values.SIZE, "500MB", "The limit for each cluster, at least 10MB.")


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    theme: Theme = setting(
        one_of(get_args(Theme)),
        "auto",
        "`auto` follows the terminal's background. `ansi` uses its 16 colours.",
        variable=True,
    )
    color: Color = setting(one_of(get_args(Color)), "auto", "The colour depth.", variable=True)
    ascii: Switch = setting(values.SWITCH, "auto", "Draws with ASCII only. `auto` follows the locale.", variable=True)
    mouse: bool = setting(BOOL, True, "`false` leaves clicks and text selection to your terminal.", variable=True)
    readonly: bool = setting(BOOL, False, "Refuses changes, shells and port forwarding on all engines.", variable=True)
    # A setting, because the speed of the connection to the terminal cannot be detected.
    slow_link: bool = setting(BOOL, False, "Redraws less often, to suit a 64 kbit/s connection.", variable=True)
    fps: int = setting(values.number(1, 30), 10, "The maximum frames per second.", variable=True)
    keymap: str = setting(one_of(tuple(PRESETS)), "k9s", "The preset of key bindings.", variable=True)
    keys: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The user's key bindings from ``[keys]``, by action ID or ID prefix."""
    dock: bool = setting(BOOL, False, "Opens shells and logs in the dock instead of at full size.", variable=True)
    ssh: bool = setting(BOOL, True, "`false` forbids connections to the other nodes' engines.", variable=True)
    ssh_sudo: bool = setting(BOOL, False, "Allows `sudo -n` on the nodes, for Docker access and network diagnosis.")
    via_swarm: ViaSwarmSetting = setting(
        one_of(get_args(ViaSwarmSetting)),
        "ask",
        "Whether to start the relay service, which reaches nodes without SSH. "
        "`DNET_TUI_VIA_SWARM` accepts only `never`.",
    )
    relay_image: str = setting(
        IMAGE, "", "The relay service's fallback image, such as `busybox:1.37`. Nodes pull it if necessary."
    )
    tools_image: str = setting(
        values.OPTIONAL_WORD,
        "",
        "The image for debug shells (`X`), such as `nicolaka/netshoot`. It is never pulled: a node without it uses "
        "its own programs.",
    )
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
    managed_by: Mapping[str, str] = field(default_factory=dict)
    """The name of a deploy tool, by a pattern for the names of services, stacks and Compose projects."""
    columns: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The user's choice of columns for each list view, such as ``services``."""
    commands: Mapping[str, CustomCommand] = field(default_factory=dict)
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
    ids = (name for name in guarded if re.fullmatch(_SWARM_ID, name) and not name.isalpha() and name not in urls)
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
    text = ""
    try:
        text = path.read_text(encoding="utf-8-sig")  # drops a byte-order mark
    except FileNotFoundError, NotADirectoryError:
        if broken := next((part for part in (path, *path.parents) if part.is_symlink() and not part.exists()), None):
            message = f"Symlink to a {'file' if broken == path else 'directory'} that does not exist."
            problems.append(SettingsProblem(folders.abbreviate(str(broken)), message, True))
        elif environ.get("DNET_TUI_CONFIG"):
            problems.append(SettingsProblem("DNET_TUI_CONFIG", f"File {path} does not exist.", True))
        elif path.parent.is_file():
            message = "This is a file, but it must be a directory that contains config.toml."
            problems.append(SettingsProblem(folders.abbreviate(str(path.parent)), message, True))
    except OSError as error:
        problems.append(
            SettingsProblem(folders.abbreviate(str(path)), f"Cannot be read: {error.strerror or error}.", True)
        )
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        problems.append(SettingsProblem(_format_position(path, line), "Invalid UTF-8; save the file as UTF-8.", True))
    reader = _SettingsReader()
    config = reader.config(_parse(path, text, problems) if text else {})
    for fault in reader.faults:
        where = f"{_format_position(path, _line_of(text, fault.at))}: {'.'.join(fault.at)}"
        problems.append(SettingsProblem(where, fault.text, fault.guard))
    config = _with_environment(config, environ, problems)
    unsafe = next((problem for problem in problems if problem.guard), None)
    reason = f"Changes are refused because of {unsafe}" if unsafe else ""
    return replace(config, readonly_reason=reason), tuple(problems)


def _parse(path: Path, text: str, problems: list[SettingsProblem]) -> dict[str, Any]:
    """Returns the TOML table in ``text``. If it is invalid, adds to ``problems`` and returns an empty one."""
    import tomllib

    try:
        return tomllib.loads(text)
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        match = re.fullmatch(r"(.*?) \(at (?:line (\d+), column \d+|end of document)\)", str(error), re.DOTALL)
        line = int(match[2] or text.count("\n") + 1) if match else 0
        cause = _CAUSES.get(match[1], match[1]) if match else str(error)
        cause += _lookalike_note(text.split("\n")[line - 1] if line else "")
        problems.append(
            SettingsProblem(_format_position(path, line), f"Invalid TOML: {cause}. The whole file is ignored.", True)
        )
        return {}


def keymap_of(config: Settings) -> tuple[Keymap, list[str]]:
    """Returns the keymap and a message for each problem with the user's key bindings."""
    from tui.actions.keys.keymap import Keymap
    from tui.actions.keys.multiplexers import intercepted_keys
    from tui.actions.registry import actions_for
    from tui.config.custom_commands import custom_actions
    from tui.views.tables.registry import TABLES

    keys = {f"own.{name}": (command.key,) for name, command in config.commands.items() if command.key}
    actions = (*actions_for(TABLES), *custom_actions(config.commands))
    keymap = Keymap(actions, {**config.keys, **keys}, config.keymap, config.aliases, intercepted_keys(os.environ))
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
    import tomllib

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
        readers: dict[str, Setting | _TableReader] = {
            **declared(Settings),
            "keys": self._keys,
            "contexts": self._named(self._context),
            "swarms": self._named(self._swarm),
            "nodes": self._named(self._node),
            "aliases": self._aliases,
            "managed_by": self._managed_by,
            "columns": self._columns,
            "commands": self._named(self._command),
            "alarms": self._alarms,
            "record": self._record,
        }
        in_order = {one.name: readers[one.name] for one in fields(Settings) if one.name in readers}
        return Settings(**self._read(table, (), in_order))

    def _context(self, table: Mapping[str, Any], at: _SettingPath) -> ContextSettings:
        if not is_address(at[-1]) and not re.fullmatch(_CONTEXT, at[-1]):
            raise ValueError("Not a valid docker context name.")
        if is_address(at[-1]):
            from backends.engine.contexts import parse_host
            from backends.util.errors import BadAddress

            if re.match(_BROKEN_SCHEME, at[-1]):
                raise ValueError("The scheme must be followed by ://.")
            try:
                parse_host(at[-1], "the entry")
            except BadAddress as error:
                raise ValueError(error.with_hint) from error
        return ContextSettings(**self._read(table, at, CONTEXT_SETTINGS))

    def _swarm(self, table: Mapping[str, Any], at: _SettingPath) -> ContextSettings:
        if not re.fullmatch(_SWARM_ID, at[-1]):
            raise ValueError(
                "Not a swarm ID, which has 25 lower-case letters and digits; :info shows it as cluster id."
            )
        return ContextSettings(**self._read(table, at, SWARM_SETTINGS))

    def _node(self, table: Mapping[str, Any], at: _SettingPath) -> NodeMapping:
        from backends.model.access.target import NodeMapping

        return NodeMapping(**self._read(table, at, NODE_SETTINGS))

    def _aliases(self, value: Any, at: _SettingPath) -> dict[str, str]:
        aliases = {}
        for name, line in _table(value, "[aliases]").items():
            if line == "never":  # probably via_swarm = "never", appended to the file by mistake
                self._unknown((*at, name), line, {})
            elif (
                not re.fullmatch(_WORD, name) or not isinstance(line, str) or not line.strip() or not line.isprintable()
            ):
                self._add_fault(
                    (*at, name), 'Expected an alias for a dnet-tui command, such as shop = "services stack=shop".'
                )
            else:
                aliases[name] = line.strip().removeprefix(":")
        return aliases

    def _managed_by(self, value: Any, at: _SettingPath) -> dict[str, str]:
        tools = {}
        for pattern, name in _table(value, "[managed_by]").items():
            if name == "never":  # as for an alias
                self._unknown((*at, pattern), name, {})
            elif isinstance(name, str) and name.strip() and name.isprintable():
                tools[pattern] = name.strip()
            else:
                self._add_fault((*at, pattern), 'Expected the name of a tool, such as "shop_*" = "Portainer".')
        return tools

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
        from tui.config.custom_commands import CustomCommand

        if not re.fullmatch(_WORD, at[-1]):
            raise ValueError("A command name may contain only lower-case letters, digits and dashes.")
        read = self._read(table, at, declared(CustomCommand))
        if not read.get("run"):
            raise ValueError('run is required, such as run = ["trivy", "image", "{image}"].')
        return CustomCommand(name=at[-1], **read)

    def _alarms(self, value: Any, at: _SettingPath) -> AlarmSettings:
        from backends.state.alarms import RULES, WEBHOOK

        table = _table(value, "[alarms]")
        read = self._read(table, at, {**alarm_settings(), **{rule.id: self._rule for rule in RULES}})
        command, webhook = read.pop("command", ()), read.pop("webhook", None)
        if (chosen := read.pop("webhook_format", None)) and webhook:
            webhook = replace(webhook, format=chosen)
        for name, changes in read.items():
            spelling = "notify" if "notify" in changes else "tell"  # "tell" is the old name of "notify"
            if "tell" in changes and "notify" in changes:
                self._add_fault(
                    (*at, name, "tell"), 'Ignored: renamed to "notify", which is also set. Remove this setting.'
                )
            if "tell" in changes:
                changes.setdefault("notify", changes.pop("tell"))
            if "command" in changes.get("notify", ()) and not command:
                changes.pop("notify")
                self._add_fault((*at, name, spelling), 'Requires a program in [alarms]: command = ["~/bin/page.sh"].')
            if WEBHOOK in changes.get("notify", ()) and "webhook" not in table:
                self._add_fault((*at, name, spelling), 'Requires a URL in [alarms]: webhook = "https://…".')
        defaults = (
            replace(rule, notify=(*rule.channels, WEBHOOK)) if webhook and rule.channels else rule for rule in RULES
        )
        rules = tuple(replace(rule, **read.get(rule.id, {})) for rule in defaults)
        return AlarmSettings(command=command, webhook=webhook, own_rules=rules)

    def _record(self, value: Any, at: _SettingPath) -> RecordSettings:
        return RecordSettings(**self._read(_table(value, "[record]"), at, declared(RecordSettings)))

    def _rule(self, value: Any, at: _SettingPath) -> dict[str, Any]:
        from backends.state.alarms import RULES

        known = dict(RULE_SETTINGS)
        if not any(rule.id == at[-1] and rule.check for rule in RULES):  # it fires on a single event
            del known["for"]
        read = self._read(_table(value, f"[alarms.{at[-1]}]"), at, known)
        return {"wait" if name == "for" else name: given for name, given in read.items()}

    def _read(
        self, table: Mapping[str, Any], at: _SettingPath, readers: Mapping[str, Setting | _TableReader]
    ) -> dict[str, Any]:
        read: dict[str, Any] = {}
        for name, value in table.items():
            reader = readers.get(name)
            if reader is None:
                self._unknown((*at, name), value, readers)
                continue
            try:
                read[name] = reader.type.read(value) if isinstance(reader, Setting) else reader(value, (*at, name))
            except ValueError as error:
                self._add_fault((*at, name), str(error), intended_guard(name, value))
        return read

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

    def _named(self, read: _TableReader) -> _TableReader:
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


def _with_environment(config: Settings, environ: Mapping[str, str], problems: list[SettingsProblem]) -> Settings:
    """Returns ``config`` with the overrides from ``DNET_TUI_*`` environment variables applied."""
    general = declared(Settings)
    variables = {variable_of(name): name for name in (*_REPORTED_FIRST, *general) if general[name].has_variable}
    table = {
        name: general[name].type.from_variable(given)
        for variable, name in variables.items()
        if (given := environ.get(variable))
    }
    known = {*variables, "DNET_TUI_CONFIG"}
    table |= {
        name.upper().removeprefix("DNET_TUI_").lower(): BOOL.from_variable(given)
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
        name, text = variable_of(fault.at[0]), fault.text
        if name not in known and intended_guard(fault.at[0], "") == "readonly":
            text = "Unknown variable; use DNET_TUI_READONLY."
        problems.append(SettingsProblem(name, text, fault.guard))
    return replace(config, **{name: getattr(overrides, name) for name in table if name not in invalid})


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
