"""The arguments and flags of ``dnet-tui update-network``."""

from __future__ import annotations

from dataclasses import replace

from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, FlagTable, Section
from backends.change.deploy.requests import StackStart
from backends.change.network.requests import NetworkCreate
from backends.change.request import SingleTargetRequest


def _like_create(name: str, help: str) -> Flag:
    return replace(NetworkCreate.flags[name], help=help, short="")


class NetworkUpdate(SingleTargetRequest):
    syntax = "dnet-tui update-network NETWORK"
    noun = "network"
    flags = FlagTable(
        (
            Flag("mtu", replace(types.STRING, name="bytes"), "Maximum packet size", Section.OPTIONS),
            _like_create("subnet", "New subnet; also resets the gateway, range and reserved addresses"),
            _like_create("gateway", "New gateway"),
            _like_create("ip-range", "New range for the addresses of containers"),
            _like_create("aux-address", "New reserved address, as NAME=ADDRESS"),
            Flag("encrypted", types.BOOL, "Encrypt the traffic; --encrypted=false ends that", Section.OPTIONS),
            _like_create("attachable", "Allow standalone containers; --attachable=false ends that"),
            _like_create("internal", "Restrict external access; --internal=false ends that"),
            _like_create("ipv6", "Assign IPv6 addresses; --ipv6=false ends that"),
            replace(NetworkCreate.flags["opt"], help="Set a driver option"),
            Flag("opt-rm", types.STRING, "Remove a driver option", Section.OPTIONS, repeatable=True),
            Flag("label-add", types.LABEL, "Set a label", Section.LABELS, repeatable=True),
            Flag("label-rm", types.STRING, "Remove a label", Section.LABELS, repeatable=True),
            Flag("keep-addresses", types.BOOL, "Give running containers their addresses as fixed ones", Section.BASIC),
            replace(StackStart.flags["wait-timeout"], help="How long each restart may take; 0 is unlimited"),
        )
    )
