"""Flags, each declared once for parser, renderer, form, help and completion; and their values in a request."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from types import MappingProxyType
from typing import Any

from backends.change.cli.value_types import BOOL, BYTES, STRING, ValueType


class Source(StrEnum):
    """Source of the completions of a flag's value."""

    NONE = ""
    CHOICES = "choices"
    """The flag's own ``choices``."""
    IMAGE = "image"
    NETWORK = "network"
    SERVICE = "service"
    CONTAINER = "container"
    NODE = "node"
    NODE_LABEL = "node-label"
    """Constraint and preference keys: ``node.labels.zone``, with the values that nodes have."""
    SECRET = "secret"
    CONFIG = "config"
    VOLUME = "volume"
    STACK = "stack"
    NETWORK_DRIVER = "network-driver"
    LOG_DRIVER = "log-driver"
    CAPABILITY = "capability"
    SIGNAL = "signal"
    ADDRESS = "address"
    """Addresses and interfaces of the machine the engine is on."""
    SUBNET = "subnet"
    """The next free subnets."""
    FILE = "file"
    ENVIRONMENT = "environment"
    """Names of our own environment."""


class Section(StrEnum):
    """Sections of forms, in their order."""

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
    SENDING = "Sending"
    """Flags about the command and not about the object: ``--detach``, registry credentials."""


@dataclass(frozen=True, slots=True)
class Flag:
    """A flag of one or more verbs."""

    name: str
    """Without dashes."""
    type: ValueType
    help: str
    section: Section
    part: Any = None
    """Writes it into the object's spec and reads it back (``service.parts.SpecPart``)."""
    short: str = ""
    repeatable: bool = False
    """Each use adds a value; else the last one counts."""
    default: str = ""
    """The value where it is not given, for people; nothing is sent for it. A comma may begin an explanation."""
    since: str = ""
    """API version that brings it, as the CLI gates it; empty is any that we speak (1.24)."""
    real_since: str = ""
    """API version that brings it where the CLI does not gate: an older engine drops it in silence."""
    source: Source = Source.NONE
    choices: tuple[str, ...] = ()
    secret: bool = False
    """Its value is never written anywhere (a join token)."""

    def __post_init__(self) -> None:
        if self.choices and not self.source:
            object.__setattr__(self, "source", Source.CHOICES)

    @property
    def is_bool(self) -> bool:
        """A flag without a value means ``true``."""
        return self.type.name == "bool"

    @property
    def display_name(self) -> str:
        """Its name in the CLI's messages: ``-p, --publish``."""
        return f"-{self.short}, --{self.name}" if self.short else f"--{self.name}"


class FlagTable(dict[str, Flag]):
    """The flags of one verb by name, in the order in which they are written."""

    def __init__(
        self, flags: Iterable[Flag], aliases: Mapping[str, str] = MappingProxyType({}), ignored: Iterable[Flag] = ()
    ) -> None:
        """``aliases`` are older names that the CLI still takes: ``net`` for ``network``. ``ignored`` flags are accepted
        in a line and dropped: they concern the CLI's own terminal, or the CLI ignores them too."""
        super().__init__((flag.name, flag) for flag in flags)
        self.aliases = aliases
        self.ignored = {flag.name: flag for flag in ignored}

    def long(self, name: str) -> Flag | None:
        """The flag of a name as it is typed."""
        return self.get(self.aliases.get(name, name)) or self.ignored.get(name)

    def short(self, letter: str) -> Flag | None:
        """The flag of a letter."""
        return next((flag for flag in (*self.values(), *self.ignored.values()) if flag.short == letter), None)


DETACH = Flag(
    "detach",
    BOOL,
    "Exit immediately instead of waiting for the service to converge",
    Section.SENDING,
    short="d",
    since="1.29",
)
QUIET = Flag("quiet", BOOL, "Suppress progress output", Section.SENDING, short="q")
#: Flags for ``FlagTable.ignored`` that several verbs have.
DETACH_KEYS = Flag("detach-keys", STRING, "Override the key sequence for detaching a container", Section.SENDING)
CONTENT_TRUST = Flag("disable-content-trust", BOOL, "Skip image verification (deprecated)", Section.SENDING)
KERNEL_MEMORY = Flag("kernel-memory", BYTES, "Kernel memory limit (deprecated)", Section.RESOURCES)


@dataclass(frozen=True, slots=True)
class OptionSet:
    """Flag names with the texts given for them, in the order of the verb's table: two lines that mean the same
    give equal options. A flag that is absent was not given; texts are as they were typed."""

    items: tuple[tuple[str, tuple[str, ...]], ...] = ()

    @classmethod
    def of(cls, table: FlagTable, values_by_flag: Mapping[str, Iterable[str]]) -> OptionSet:
        """Puts values into the table's order and keeps the last one of flags that take one. Raises ``KeyError``
        for a name that the table has not."""
        texts = {table[name].name: tuple(values) for name, values in values_by_flag.items()}
        flags = (flag for flag in table.values() if texts.get(flag.name))
        return cls(tuple((f.name, texts[f.name] if f.repeatable else texts[f.name][-1:]) for f in flags))

    def __contains__(self, name: object) -> bool:
        return any(n == name for n, _ in self.items)

    def __iter__(self) -> Iterator[str]:
        return (n for n, _ in self.items)

    def values(self, name: str) -> tuple[str, ...]:
        """All texts of a flag; empty where it was not given."""
        return next((values for n, values in self.items if n == name), ())

    def text(self, name: str, default: str = "") -> str:
        """The last text of a flag."""
        values = self.values(name)
        return values[-1] if values else default

    def flag(self, name: str) -> bool:
        """The value of a bool flag; false where it was not given."""
        return self.text(name) in ("true", "1", "t", "T", "TRUE", "True")

    def with_values(self, table: FlagTable, name: str, values: Iterable[str]) -> OptionSet:
        """Returns a copy with other values of one flag; none removes it."""
        return OptionSet.of(table, {**dict(self.items), name: tuple(values)})

    def parsed(self, table: FlagTable) -> dict[str, list[Any]]:
        """Values by flag. Raises ``BadValue`` for one that cannot be read."""
        return {name: [table[name].type.parse(text) for text in texts] for name, texts in self.items}
