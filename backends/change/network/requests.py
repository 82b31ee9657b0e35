"""Defines the arguments and flags of the ``docker network`` commands.

There is no update command, because Docker cannot change a network after it is created.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, FlagTable, OptionSet, Section, Source, force_flag
from backends.change.network.driver_options import VXLAN
from backends.change.pruning import Prune
from backends.change.request import MultiTargetRequest, Request, SingleTargetRequest
from backends.model import Kind, Network

_address = partial(Flag, section=Section.ADDRESSES)
_addresses = partial(Flag, section=Section.ADDRESSES, repeatable=True)
_basic = partial(Flag, section=Section.BASIC)
_options = partial(Flag, section=Section.OPTIONS, repeatable=True)


class NetworkCreate(SingleTargetRequest):
    syntax = "network create NETWORK"
    flags = FlagTable(
        (
            _basic(
                "driver",
                types.STRING,
                "Driver to manage the Network",
                short="d",
                default="bridge",
                source=Source.NETWORK_DRIVER,
            ),
            _basic("attachable", types.BOOL, "Enable manual container attachment", since="1.25"),
            _basic("internal", types.BOOL, "Restrict external access to the network"),
            _basic("ingress", types.BOOL, "Create swarm routing-mesh network", since="1.29"),
            _basic("scope", types.STRING, "Control the network's scope", since="1.30", choices=("swarm", "local")),
            _basic("config-only", types.BOOL, "Create a configuration only network", since="1.30"),
            _basic(
                "config-from",
                types.STRING,
                "The network from which to copy the configuration",
                since="1.30",
                source=Source.NETWORK,
            ),
            _addresses(
                "subnet", types.STRINGS, "Subnet in CIDR format that represents a network segment", source=Source.SUBNET
            ),
            _addresses("gateway", types.STRINGS, "IPv4 or IPv6 Gateway for the master subnet"),
            _addresses("ip-range", types.STRINGS, "Allocate container ip from a sub-range"),
            _addresses(
                "aux-address", types.MAP, "Auxiliary IPv4 or IPv6 addresses used by Network driver (NAME=ADDRESS)"
            ),
            _address(
                "ipv4", types.BOOL, "Enable or disable IPv4 address assignment", default="true", real_since="1.48"
            ),
            _address("ipv6", types.BOOL, "Enable or disable IPv6 address assignment"),
            _address("ipam-driver", types.STRING, "IP Address Management Driver", default="default"),
            _addresses("ipam-opt", types.MAP, "Set IPAM driver specific options"),
            _options("opt", types.MAP, "Set driver specific options", short="o"),
            Flag("label", types.LABEL, "Set metadata on a network", Section.LABELS, repeatable=True),
        )
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class _Membership(Request):
    argument_fields = ("network", "container")
    subject = "container"
    network: str
    container: str


class NetworkConnect(_Membership):
    syntax = "network connect NETWORK CONTAINER"
    flags = FlagTable(
        (
            _basic("alias", types.STRINGS, "Add network-scoped alias for the container", repeatable=True),
            _address("ip", types.STRING, "IPv4 address (e.g., 172.30.100.104)"),
            _address("ip6", types.STRING, "IPv6 address (e.g., 2001:db8::33)"),
            _addresses("link-local-ip", types.STRINGS, "Add a link-local address for the container"),
            _address(
                "gw-priority",
                types.INT,
                "Highest gw-priority provides the default gateway; may be negative",
                default="0",
                real_since="1.48",
            ),
            _options("link", types.LINK, "Add link to another container", source=Source.CONTAINER),
            _options("driver-opt", types.STRINGS, "driver options for the network"),
        )
    )


class NetworkDisconnect(_Membership):
    syntax = "network disconnect NETWORK CONTAINER"
    flags = FlagTable((force_flag("Force the container to disconnect from a network"),))


class NetworkRemove(MultiTargetRequest):
    syntax = "network rm NETWORK [NETWORK...]"
    flags = FlagTable((force_flag("Do not error if the network does not exist"),))


class NetworkPrune(Prune):
    syntax = "network prune"
    kind = Kind.NETWORK


def recreate_request(network: Network) -> NetworkCreate:
    """Returns the ``docker network create`` command that recreates ``network``.

    The new network has the same name, driver, subnets, options and labels. It gets a different ID and VXLAN ID.
    """
    switches = ("attachable", "internal", "ingress", "config_only")
    flag_values = {name.replace("_", "-"): ["true"] for name in switches if getattr(network, name)} | {
        "driver": [network.driver] if network.driver and not network.config_only else [],
        "config-from": [network.config_from] if network.config_from else [],
        "scope": ["swarm"] if network.is_swarm and network.driver not in ("", "overlay") else [],
        "label": [f"{key}={value}" for key, value in network.labels.items()],
    }
    if not network.config_from:
        ipam = network.ipam
        flag_values |= {
            "subnet": [config.subnet for config in ipam.configs if config.subnet],
            "gateway": [config.gateway.partition("/")[0] for config in ipam.configs if config.gateway],
            "ip-range": [config.ip_range for config in ipam.configs if config.ip_range],
            "aux-address": [f"{name}={address}" for config in ipam.configs for name, address in config.aux.items()],
            "ipv6": ["true"] if network.ipv6 else [],
            "ipam-driver": [ipam.driver] if ipam.driver not in ("", "default") else [],
            "ipam-opt": [f"{key}={value}" for key, value in ipam.options.items()],
            "opt": [f"{key}={value}" if value else key for key, value in network.options.items() if key != VXLAN],
        }
    return NetworkCreate(name=network.name, options=OptionSet.of(NetworkCreate.flags, flag_values))
