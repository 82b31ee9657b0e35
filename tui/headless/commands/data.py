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


class MoveCommand(DataCommand):
    name = "move"
    summary = "move a service to another node, with its data"
    usage = ("SERVICE NODE",)
    notes = (
        "Stops the services that share its volumes and writable bind mounts, copies and verifies the data, and starts "
        "them pinned to NODE. The source is kept. A failure returns to it, and exits with 1."
    )
