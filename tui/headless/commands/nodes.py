"""The subcommands that take nodes out of service and bring them back."""

from __future__ import annotations

from tui.config.options import UsageError
from tui.headless.commands.spec import WithHelper
from tui.headless.commands.stacks import StackCommand

GROUP = "Maintain nodes without an outage"


class NodeCommand(StackCommand):
    usage: tuple[str, ...] = ("NODE",)
    needs_logins = True

    def finish(self) -> None:
        if not self.positionals and self.usage == NodeCommand.usage:
            raise UsageError(f"{self.name} needs the name of a node: dnet-tui {self.name} NODE")


class DrainCommand(NodeCommand):
    name = "drain"
    summary = "drain a node, and keep serving requests"
    notes = (
        "A service with a published, routed or listening port first gets extra replicas elsewhere, if under half of "
        "its replicas run there. They are removed afterwards. Label a service dnet-tui.singleton=false to apply the "
        "same rule although it has no port. Label it dnet-tui.singleton=true if it must never run twice. A single "
        "replica that writes to shared storage stops first; it may surge only if its update order is start-first. With "
        "--yes, services with local data need --local-data or --service."
    )


class ActivateCommand(NodeCommand):
    name = "activate"
    summary = "activate a node, and start what waited for it"


class RebalanceCommand(NodeCommand):
    name = "rebalance"
    summary = "spread replicas evenly over the nodes"
    usage = ("[SERVICE|STACK...]",)
    notes = "Never goes below the desired count. Leaves services with local data alone."


class MaintainCommand(WithHelper, NodeCommand):
    name = "maintain"
    summary = "patch and reboot nodes, one at a time"
    usage = ("NODE...", "--all")
    notes = (
        "Drains each node, runs the command, reboots it, activates it and tests its overlay networks. Workers go first "
        "and the leader last. Stops at the first new problem. Exits with 3 when it reboots its own machine; then run "
        "dnet-tui recover finish. On Debian and Ubuntu:\n"
        "  dnet-tui maintain --all --reboot-if-required --run \\\n"
        '    "apt-get update -eany || { sleep 60; apt-get update -eany; } && \\\n'
        "    apt-get -y --with-new-pkgs -o DPkg::Lock::Timeout=600 \\\n"
        "      -o Dpkg::Options::=--force-confdef \\\n"
        '      -o Dpkg::Options::=--force-confold upgrade"'
    )
