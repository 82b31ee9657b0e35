"""The arguments and flags of the commands that maintain nodes."""

from __future__ import annotations

from dataclasses import dataclass, replace

from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, FlagTable, Section
from backends.change.deploy.requests import StackStart
from backends.change.request import MultiTargetRequest, Request, SingleTargetRequest
from backends.change.transfer.requests import Move

_WAIT = replace(StackStart.flags["wait-timeout"], help="How long each step may take; 0 is unlimited")
_DATA = Flag("local-data", types.STRING, "What services with local data do", Section.BASIC, choices=("wait", "move"))
_SERVICE = Flag(
    "service",
    replace(types.STRING, name="name=method"),
    "Set one row: surge, drain, wait, move or move:NODE",
    Section.BASIC,
    repeatable=True,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeDrain(SingleTargetRequest):
    syntax = "dnet-tui drain NODE"
    noun = "node"
    flags = FlagTable((_DATA, _SERVICE, Move.flags["allow-managed"], _WAIT))


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeActivate(SingleTargetRequest):
    syntax = "dnet-tui activate NODE"
    noun = "node"
    flags = FlagTable((_WAIT,))


class Rebalance(MultiTargetRequest):
    syntax = "dnet-tui rebalance [SERVICE|STACK...]"
    noun = "service"
    flags = FlagTable((_WAIT,))


class Maintain(MultiTargetRequest):
    syntax = "dnet-tui maintain [NODE...]"
    noun = "node"
    flags = FlagTable(
        (
            Flag("all", types.BOOL, "Maintain every node that is up", Section.BASIC),
            Flag("run", replace(types.STRING, name="command"), "Shell command to run as root", Section.BASIC),
            Flag("reboot", types.BOOL, "Reboot each node", Section.BASIC),
            Flag("reboot-if-required", types.BOOL, "Reboot the nodes whose system asks for it", Section.BASIC),
            replace(_DATA, choices=("wait",)),
            replace(_SERVICE, help="Set one row: surge, drain or wait"),
            _WAIT,
        )
    )


def with_choice[R: Request](request: R, service: str, method: str) -> R:
    """Returns the same command with one row changed."""
    others = [text for text in request.options.values("service") if text.partition("=")[0] != service]
    values = (*others, f"{service}={method}")
    return replace(request, options=request.options.with_values(request.flags, "service", values))
