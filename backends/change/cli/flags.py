"""Declarations of docker command flags, and ``OptionSet``, which holds the flag values of one command.

Parsing, formatting, forms, help and completion all use the same declarations.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from types import MappingProxyType
from typing import Any

from backends.change.cli.file_types import YamlFileType
from backends.change.cli.numbers import TRUE
from backends.change.cli.value_types import BOOL, BYTES, STRING, ValueType


class Source(StrEnum):
    """Where the completions for a flag's value come from."""

    NONE = ""
    CHOICES = "choices"
    """The values listed in ``Flag.choices``."""
    IMAGE = "image"
    NETWORK = "network"
    SERVICE = "service"
    CONTAINER = "container"
    NODE = "node"
    NODE_LABEL = "node-label"
    """Keys for constraints and preferences, such as ``node.labels.zone``, and their values on the nodes."""
    SECRET = "secret"
    CONFIG = "config"
    VOLUME = "volume"
    STACK = "stack"
    NETWORK_DRIVER = "network-driver"
    LOG_DRIVER = "log-driver"
    CAPABILITY = "capability"
    SIGNAL = "signal"
    ADDRESS = "address"
    """Addresses and interfaces of the engine's host."""
    SUBNET = "subnet"
    """Subnets that are not in use yet."""
    FILE = "file"
    ENVIRONMENT = "environment"
    """Variable names in this process's environment."""


class Section(StrEnum):
    """The headings under which a form groups a docker command's flags, in display order."""

    BASIC = "Basics"
    MODE = "Replicas and mode"
    NETWORKS = "Networks"
    PORTS = "Ports"
    ENVIRONMENT = "Environment"
    MOUNTS = "Mounts"
    DATA = "Configs and secrets"
    PLACEMENT = "Placement"
    RESOURCES = "Resources"
    HEALTH = "Health check"
    UPDATE = "Update"
    ROLLBACK = "Rollback"
    RESTART = "Restart"
    DNS = "DNS and hosts"
    LOGGING = "Logging"
    LABELS = "Labels"
    SECURITY = "Security and limits"
    DEVICES = "Devices"
    CONTAINER = "Container"
    ADDRESSES = "Addresses"
    OPTIONS = "Driver options"
    SWARM = "Swarm"
    SENDING = "Command options"
    """Flags that affect the command rather than the object: ``--detach``, registry credentials."""


@dataclass(frozen=True, slots=True)
class Flag:
    name: str
    """The long name, without dashes."""
    type: ValueType
    help: str
    section: Section
    part: Any = None
    """The ``service.parts.SpecPart`` that writes the flag's value into a service spec and reads it back."""
    short: str = ""
    repeatable: bool = False
    """If true, each use adds a value; otherwise the last one wins."""
    default: str = ""
    """The default value as shown in help and forms; it is never sent to the engine. The text may continue with a comma
    and an explanation.
    """
    since: str = ""
    """Minimum API version, as enforced by the CLI; empty means any supported version (1.24)."""
    real_since: str = ""
    """Minimum API version of a flag that the CLI does not check; an older engine silently ignores the flag."""
    source: Source = Source.NONE
    file_type: YamlFileType | None = None
    choices: tuple[str, ...] = ()
    secret: bool = False
    """True if the value is a secret, such as a join token, that must never be logged or saved."""

    def __post_init__(self) -> None:
        if self.choices and not self.source:
            object.__setattr__(self, "source", Source.CHOICES)

    @property
    def is_bool(self) -> bool:
        """Whether the flag can be given without a value, meaning ``true``."""
        return self.type.name == "bool"

    @property
    def display_name(self) -> str:
        """The name as it appears in the CLI's messages: ``-p, --publish``."""
        return f"-{self.short}, --{self.name}" if self.short else f"--{self.name}"


class FlagTable(dict[str, Flag]):
    """The flags of one docker subcommand by name, in the order used when a command line is generated."""

    def __init__(
        self, flags: Iterable[Flag], aliases: Mapping[str, str] = MappingProxyType({}), ignored: Iterable[Flag] = ()
    ) -> None:
        """Builds the table from the flags of one docker subcommand.

        ``aliases`` maps old flag names to current ones, such as ``net`` to ``network``. The docker CLI still accepts
        the old names.

        ``ignored`` lists flags that dnet-tui accepts but does not act on. In the docker CLI, these flags either do
        nothing or only control the terminal.
        """
        super().__init__((flag.name, flag) for flag in flags)
        self.aliases = aliases
        self.ignored = {flag.name: flag for flag in ignored}
        self._by_letter = {flag.short: flag for flag in (*self.ignored.values(), *self.values()) if flag.short}

    def long(self, name: str) -> Flag | None:
        """Looks up a flag by its long name or alias."""
        return self.get(self.aliases.get(name, name)) or self.ignored.get(name)

    def short(self, letter: str) -> Flag | None:
        return self._by_letter.get(letter)


def force_flag(help: str, since: str = "") -> Flag:
    return Flag("force", BOOL, help, Section.SENDING, short="f", since=since)


def detach_flag(help: str, since: str = "") -> Flag:
    return Flag("detach", BOOL, help, Section.SENDING, short="d", since=since)


DETACH = detach_flag("Exit immediately instead of waiting for the service to converge", since="1.29")
QUIET = Flag("quiet", BOOL, "Suppress progress output", Section.SENDING, short="q")
#: Flags for ``FlagTable.ignored`` that several subcommands have.
DETACH_KEYS = Flag("detach-keys", STRING, "Override the key sequence for detaching a container", Section.SENDING)
CONTENT_TRUST = Flag("disable-content-trust", BOOL, "Skip image verification (deprecated)", Section.SENDING)
KERNEL_MEMORY = Flag("kernel-memory", BYTES, "Kernel memory limit (deprecated)", Section.RESOURCES)


@dataclass(frozen=True, slots=True)
class OptionSet:
    """The flags given in a docker command, with their values as typed.

    Items follow the order of the subcommand's ``FlagTable``, so equivalent command lines compare equal.
    """

    items: tuple[tuple[str, tuple[str, ...]], ...] = ()

    @classmethod
    def of(cls, table: FlagTable, values_by_flag: Mapping[str, Iterable[str]]) -> OptionSet:
        """Builds an ``OptionSet`` with the flags in the order of ``table``. A flag that is not repeatable keeps only
        its last value.

        Raises ``KeyError`` for a name that is not in the table.
        """
        texts = {table[name].name: tuple(values) for name, values in values_by_flag.items()}
        given = [name for name in table if texts.get(name)]
        return cls(tuple((name, texts[name] if table[name].repeatable else texts[name][-1:]) for name in given))

    def __contains__(self, name: object) -> bool:
        return any(n == name for n, _ in self.items)

    def __iter__(self) -> Iterator[str]:
        return (n for n, _ in self.items)

    def values(self, name: str) -> tuple[str, ...]:
        """Returns all values of a flag; empty if it was not given."""
        return next((values for n, values in self.items if n == name), ())

    def text(self, name: str, default: str = "") -> str:
        """Returns the last value of a flag."""
        values = self.values(name)
        return values[-1] if values else default

    def flag(self, name: str) -> bool:
        """Returns the value of a bool flag; false if it was not given."""
        return self.text(name) in TRUE

    def with_values(self, table: FlagTable, name: str, values: Iterable[str]) -> OptionSet:
        """Returns a copy with one flag's values replaced; empty ``values`` removes the flag."""
        return OptionSet.of(table, {**dict(self.items), name: tuple(values)})

    def parsed(self, table: FlagTable) -> dict[str, list[Any]]:
        """Returns the parsed values by flag name. Raises ``BadValue``."""
        return {name: [table[name].type.parse(text) for text in texts] for name, texts in self.items}
