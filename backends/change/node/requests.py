"""Defines the arguments and flags of the ``docker node`` subcommands."""

from __future__ import annotations

from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, FlagTable, Section, force_flag
from backends.change.request import MultiTargetRequest, SingleTargetRequest


class NodeUpdate(SingleTargetRequest):
    syntax = "node update NODE"
    can_pin = True
    flags = FlagTable(
        (
            Flag(
                "availability",
                types.STRING,
                "Availability of the node",
                Section.BASIC,
                choices=("active", "pause", "drain"),
            ),
            Flag("role", types.STRING, "Role of the node", Section.BASIC, choices=("worker", "manager")),
            Flag(
                "label-add", types.NODE_LABEL, "Add or update a node label (key=value)", Section.LABELS, repeatable=True
            ),
            Flag("label-rm", types.LIST, "Remove a node label if exists", Section.LABELS, repeatable=True),
        )
    )


class NodePromote(MultiTargetRequest):
    syntax = "node promote NODE [NODE...]"
    can_pin = True


class NodeDemote(MultiTargetRequest):
    syntax = "node demote NODE [NODE...]"
    can_pin = True


class NodeRemove(MultiTargetRequest):
    syntax = "node rm NODE [NODE...]"
    flags = FlagTable((force_flag("Force remove a node from the swarm"),))
