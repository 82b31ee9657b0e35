"""The subcommands that copy the data of services."""

from __future__ import annotations

from tui.config.options import UsageError
from tui.headless.commands.stacks import StackCommand

GROUP = "Move, back up and restore data"


class DataCommand(StackCommand):
    needs_logins = True

    def finish(self) -> None:
        if len(self.positionals) < len(self.usage[0].split()):
            raise UsageError(f"{self.name} needs more arguments: dnet-tui {self.name} {self.usage[0]}")
