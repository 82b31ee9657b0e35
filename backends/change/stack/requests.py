"""The commands of ``docker stack``: arguments and flags."""

from __future__ import annotations

from dataclasses import replace
from typing import Self

from backends.change.cli import value_types as types
from backends.change.cli.file_types import COMPOSE_FILE
from backends.change.cli.flag_error import Example
from backends.change.cli.flags import QUIET, Flag, FlagTable, OptionSet, Section, Source, detach_flag
from backends.change.request import MultiTargetRequest, SingleTargetRequest


class StackDeploy(SingleTargetRequest):
    syntax = "stack deploy STACK"
    can_pin = True
    flags = FlagTable(
        (
            Flag(
                "compose-file",
                replace(types.STRINGS, hint=Example("such as compose.yaml; the stack name goes last")),
                'Path to a Compose file, or "-" to read from stdin',
                Section.BASIC,
                short="c",
                repeatable=True,
                source=Source.FILE,
                file_type=COMPOSE_FILE,
            ),
            detach_flag("Exit immediately instead of waiting for the stack services to converge"),
            Flag("prune", types.BOOL, "Prune services that are no longer referenced", Section.BASIC),
            QUIET,
            Flag(
                "resolve-image",
                types.STRING,
                "Query the registry to resolve image digest and supported platforms",
                Section.BASIC,
                default="always",
                choices=("always", "changed", "never"),
            ),
            Flag(
                "with-registry-auth",
                types.BOOL,
                "Send registry authentication details to Swarm agents",
                Section.SENDING,
            ),
        )
    )

    def to_repeat(self) -> Self:
        """Returns this deploy command as it should be saved for running again later.

        ``--reset-rotated`` and ``--skip-checks`` are removed, because they turn off safety checks and are meant for a
        single deploy. So is ``--pin-data``, since pins last.
        """
        once = ("reset-rotated", "skip-checks", "take-over")
        values = {name: texts for name, texts in self.options.items if name not in once}
        return replace(self, options=OptionSet.of(self.flags, values), pin_data=False)


class StackRemove(MultiTargetRequest):
    syntax = "stack rm STACK [STACK...]"
    flags = FlagTable((detach_flag("Do not wait for stack removal"),))
