"""The subcommands that change a network in a way that Docker cannot."""

from __future__ import annotations

from tui.config.options import UsageError
from tui.headless.commands.stacks import StackCommand

GROUP = "Change a network that is in use"


class UpdateNetworkCommand(StackCommand):
    name = "update-network"
    summary = "change an overlay's MTU, subnet or other settings"
    usage = ("NETWORK",)
    needs_logins = True
    notes = (
        "Moves the services and containers to a temporary network, recreates NETWORK under its name, moves them back "
        "and runs a trace. A service with several replicas gets four rolling updates. One with a single replica or "
        "with local data is stopped twice, and stays with its data. A failure restores the old network, and exits "
        "with 1.\n"
        "  dnet-tui update-network --mtu 1400 shop_back"
    )

    def finish(self) -> None:
        if not self.positionals:
            raise UsageError(f"{self.name} needs the name of a network: dnet-tui {self.name} --mtu 1400 NETWORK")
