"""The arguments and flags of the commands that copy data."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, ClassVar, Self

from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, FlagTable, OptionSet, Section, Source
from backends.change.deploy.requests import StackStart
from backends.change.request import Request, SingleTargetRequest
from backends.change.transfer.archive.suffixes import CODECS

if TYPE_CHECKING:
    from backends.change.transfer.archive.earlier import EarlierBackup
    from backends.change.transfer.archive.manifest import Manifest
    from backends.change.transfer.archive.tar import ArchiveReader
    from backends.change.transfer.restore_scope import RestoreScope

_WAIT = replace(StackStart.flags["wait-timeout"], help="How long services may take to become healthy; 0 is unlimited")


@dataclass(frozen=True, slots=True, kw_only=True)
class Move(SingleTargetRequest):
    syntax = "dnet-tui move SERVICE NODE"
    noun = "service"
    flags = FlagTable(
        (
            Flag(
                "from", types.STRING, "Node whose copy to move, if several have one", Section.BASIC, source=Source.NODE
            ),
            Flag("replace", types.BOOL, "Delete the copy that NODE already has", Section.BASIC),
            Flag("allow-managed", types.BOOL, "Move a service although its deploy tool could undo that", Section.BASIC),
            Flag("skip-checks", types.BOOL, "Do not check free space, placement and images", Section.SENDING),
            _WAIT,
        )
    )
    argument_fields: ClassVar[tuple[str, ...]] = ("name", "destination")
    destination: str


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyImage(SingleTargetRequest):
    syntax = "dnet-tui copy-image SERVICE|IMAGE [NODE...]"
    noun = "image"
    nodes: tuple[str, ...] = ()

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        return cls(name=arguments[0], nodes=arguments[1:], options=options)

    @property
    def arguments(self) -> tuple[str, ...]:
        return (self.name, *self.nodes)


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup(SingleTargetRequest):
    syntax = "dnet-tui backup STACK|SERVICE|VOLUME FILE"
    noun = "backup"
    flags = FlagTable(
        (
            Flag("pause", types.BOOL, "Pause writers for a copy on the node, instead of stopping them", Section.BASIC),
            Flag("live", types.BOOL, "Do not stop writers; a database may be corrupt", Section.BASIC),
            Flag("keep", types.UINT, "In a directory, remove all but the newest backups of this name", Section.BASIC),
            Flag(
                "compress",
                types.STRING,
                "For a directory; a file is compressed if it ends in .gz or .zst",
                Section.BASIC,
                choices=CODECS,
            ),
            Flag(
                "replace", types.BOOL, "Replace FILE even with an empty, far smaller or displaced copy", Section.BASIC
            ),
            Flag(
                "from", types.STRING, "Node whose copy to read, if several have one", Section.BASIC, source=Source.NODE
            ),
            Flag(
                "type",
                types.STRING,
                "What an ambiguous name means",
                Section.BASIC,
                choices=("stack", "service", "volume"),
            ),
            replace(_WAIT, help="How long services may take to become healthy, or their command; 0 is unlimited"),
        )
    )
    argument_fields: ClassVar[tuple[str, ...]] = ("name", "file")
    file: str
    manifest: Manifest | None = field(default=None, compare=False, repr=False)
    earlier: EarlierBackup | None = field(default=None, compare=False, repr=False)
    """What the plan found in the file."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Restore(Request):
    syntax = "dnet-tui restore FILE"
    noun = "backup"
    flags = FlagTable(
        (
            Flag("data-only", types.BOOL, "Keep the services' present specs", Section.BASIC),
            Flag("service", types.STRING, "Only this service, with its data", Section.BASIC, repeatable=True),
            Flag("volume", types.STRING, "Only the data in this volume or host path", Section.BASIC, repeatable=True),
            Flag("path", types.STRING, "Only this file or directory, relative to its volume", Section.BASIC),
            Flag("as", types.STRING, "Restore under this new name, beside the original", Section.BASIC),
            Flag("no-old-copy", types.BOOL, "Delete the replaced data, instead of keeping it", Section.BASIC),
            Flag("rehearse", types.BOOL, "Start the backup in isolation, then remove it again", Section.BASIC),
            Flag(
                "check",
                replace(types.STRING, name="service=command"),
                "With --rehearse, a command that must succeed in the restored service",
                Section.BASIC,
                repeatable=True,
            ),
            Flag(
                "node",
                replace(types.STRING, name="old=new"),
                "Restore the data of OLD to NEW; OLD= leaves it out",
                Section.BASIC,
                repeatable=True,
            ),
            Flag("allow-paths", types.BOOL, "Write to host paths and storage that no service has", Section.BASIC),
            Flag("with-registry-auth", types.BOOL, "Give new services your registry login", Section.SENDING),
            Flag("skip-checks", types.BOOL, "Do not check free space and images", Section.SENDING),
            _WAIT,
        )
    )
    argument_fields: ClassVar[tuple[str, ...]] = ("file",)
    file: str
    manifest: Manifest | None = field(default=None, compare=False, repr=False)
    pipe: ArchiveReader | None = field(default=None, compare=False, repr=False)
    """Standard input, from which the plan has read the manifest."""
    scope: RestoreScope | None = field(default=None, compare=False, repr=False)
    """What the plan restores of it."""

    @property
    def subjects(self) -> tuple[str, ...]:
        return (self.manifest.name if self.manifest else self.file,)
