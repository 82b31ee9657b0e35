"""The arguments and flags of the commands that copy data."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import ClassVar

from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, FlagTable, Section, Source
from backends.change.deploy.requests import StackStart
from backends.change.request import Request, SingleTargetRequest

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
            Flag("skip-checks", types.BOOL, "Do not check free space, placement and images", Section.SENDING),
            _WAIT,
        )
    )
    argument_fields: ClassVar[tuple[str, ...]] = ("name", "destination")
    destination: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup(SingleTargetRequest):
    syntax = "dnet-tui backup STACK|SERVICE|VOLUME FILE"
    noun = "backup"
    flags = FlagTable(
        (Flag("live", types.BOOL, "Do not stop writers; a database may be corrupt", Section.BASIC), _WAIT)
    )
    argument_fields: ClassVar[tuple[str, ...]] = ("name", "file")
    file: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Restore(Request):
    syntax = "dnet-tui restore FILE"
    noun = "backup"
    flags = FlagTable((_WAIT,))
    argument_fields: ClassVar[tuple[str, ...]] = ("file",)
    subject = "file"
    file: str
