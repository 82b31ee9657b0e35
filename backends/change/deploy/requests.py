"""Defines the arguments and flags of dnet-tui's own stack commands, such as ``dnet-tui deploy`` and ``rollback``."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, ClassVar, Self

from backends.change.cli import value_types as types
from backends.change.cli.file_types import COMPOSE_FILE
from backends.change.cli.flag_error import refuse
from backends.change.cli.flags import Flag, FlagTable, OptionSet, Section, Source, detach_flag
from backends.change.request import SingleTargetRequest
from backends.change.stack.requests import StackDeploy
from backends.model import Snapshot

if TYPE_CHECKING:  # it loads the YAML library
    from backends.change.compose.project import LoadedProject

#: How long a service waits for its dependencies by default, in nanoseconds.
WAIT_TIMEOUT = 30 * 60 * 10**9

_DETACH = detach_flag("Exit once all updates are sent, without waiting for them to converge")
_WAIT = Flag(
    "wait-timeout",
    types.NON_NEGATIVE_DURATION,
    "How long a service waits for its dependencies; 0 is unlimited",
    Section.SENDING,
    default="30m",
)
_AUTH = StackDeploy.flags["with-registry-auth"]
_ROLLBACK_ON_FAILURE = Flag("rollback-on-failure", types.BOOL, "Roll the whole stack back if this fails", Section.BASIC)


@dataclass(frozen=True, slots=True, kw_only=True)
class ComposeDeploy(StackDeploy):
    syntax = "dnet-tui deploy [STACK]"
    flags = FlagTable(
        (
            Flag(
                "compose-file",
                types.STRING,
                'Compose file, or "-" for standard input',
                Section.BASIC,
                short="c",
                repeatable=True,
                default="compose.yaml, and its override",
                source=Source.FILE,
                file_type=COMPOSE_FILE,
            ),
            Flag(
                "env-file",
                types.STRING,
                "File with variables for the Compose files",
                Section.BASIC,
                repeatable=True,
                default=".env",
                source=Source.FILE,
            ),
            Flag("profile", types.STRING, "Also deploy the services of this profile", Section.BASIC, repeatable=True),
            StackDeploy.flags["prune"],
            Flag(
                "take-over", types.BOOL, "Replace the project's Compose containers; keep their volumes", Section.BASIC
            ),
            _ROLLBACK_ON_FAILURE,
            replace(StackDeploy.flags["resolve-image"], section=Section.SENDING),
            _AUTH,
            Flag(
                "reset-rotated",
                types.BOOL,
                "Undo manual rotations: use the Compose file's secrets and configs",
                Section.SENDING,
            ),
            Flag("skip-checks", types.BOOL, "Do not check placement, images and bind mounts", Section.SENDING),
            _WAIT,
            _DETACH,
        )
    )
    name: str = ""
    """The stack's name; empty to use the name of the Compose project."""
    project: LoadedProject | None = field(default=None, compare=False, repr=False)
    """The parsed Compose files; ``None`` until they are loaded to plan the command."""
    host: Snapshot | None = field(default=None, compare=False, repr=False)
    """The cluster, with only the Compose containers of the connected node; fetched to plan the command."""

    @property
    def arguments(self) -> tuple[str, ...]:
        return (self.name,) if self.name else ()

    @property
    def subjects(self) -> tuple[str, ...]:
        return self.arguments


@dataclass(frozen=True, slots=True, kw_only=True)
class StackRollback(SingleTargetRequest):
    syntax = "dnet-tui rollback STACK [REVISION]"
    can_pin = True
    flags = FlagTable(
        (
            _AUTH,
            Flag("skip-checks", types.BOOL, "Do not check images and their logins", Section.SENDING),
            _WAIT,
            _DETACH,
        )
    )
    argument_fields: ClassVar[tuple[str, ...]] = ("name", "revision")
    revision: str = ""
    """Number of the stack revision to restore; empty to let ``StackState.default_target`` choose one."""
    stopped: frozenset[str] = frozenset()
    """Names of the services to leave stopped."""
    forced: frozenset[str] = frozenset()
    """Names of the services to update as with ``--force``, which resumes a paused update."""

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        if arguments[1:] and not (arguments[1].isascii() and arguments[1].isdecimal() and len(arguments[1]) < 10):
            raise refuse(f"{arguments[1]} is not a revision number", "REVISION", "use a number such as 3")
        return cls(name=arguments[0], revision="".join(arguments[1:]), options=options)

    @property
    def arguments(self) -> tuple[str, ...]:
        return (self.name, self.revision) if self.revision else (self.name,)


@dataclass(frozen=True, slots=True, kw_only=True)
class StackInterruption(SingleTargetRequest):
    finished: frozenset[str] = field(default=frozenset(), compare=False)
    """Names of the services that have finished their work, and so are left alone."""


class StackStop(StackInterruption):
    syntax = "dnet-tui stop STACK"
    can_pin = True
    flags = FlagTable((_WAIT, _DETACH))


class StackStart(SingleTargetRequest):
    syntax = "dnet-tui start STACK"
    can_pin = True
    flags = FlagTable((_WAIT, _DETACH))


class StackRestart(StackInterruption):
    syntax = "dnet-tui restart STACK"
    can_pin = True
    flags = FlagTable((_WAIT, _DETACH))


@dataclass(frozen=True, slots=True, kw_only=True)
class StackImageUpdate(SingleTargetRequest):
    syntax = "dnet-tui update-images STACK [SERVICE...]"
    can_pin = True
    flags = FlagTable((_ROLLBACK_ON_FAILURE, _AUTH, _WAIT, _DETACH))
    services: tuple[str, ...] = ()
    """The services to update, named with or without the stack's prefix; empty for all of the stack's services."""

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        return cls(name=arguments[0], services=arguments[1:], options=options)

    @property
    def arguments(self) -> tuple[str, ...]:
        return (self.name, *self.services)
