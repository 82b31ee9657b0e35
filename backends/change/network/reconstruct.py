"""Reconstructs the ``network create`` request for an existing network."""

from __future__ import annotations

from backends.change.cli.flags import OptionSet
from backends.change.network.driver_options import VXLAN
from backends.change.network.requests import NetworkCreate
from backends.model import Network


def recreate_request(network: Network) -> NetworkCreate:
    """Returns the ``docker network create`` command that recreates ``network``.

    The new network has the same name, driver, subnets, options and labels. It gets a different ID and VXLAN ID.
    """
    flag_values: dict[str, list[str]] = {
        "driver": [network.driver] if network.driver and not network.config_only else [],
        "config-from": [network.config_from] if network.config_from else [],
    }
    for flag in ("attachable", "internal", "ingress", "config_only"):
        if getattr(network, flag):
            flag_values[flag.replace("_", "-")] = ["true"]
    if not network.config_from:
        for config in network.ipam.configs:
            for flag, text in (
                ("subnet", config.subnet),
                ("gateway", config.gateway.partition("/")[0]),
                ("ip-range", config.ip_range),
            ):
                if text:
                    flag_values.setdefault(flag, []).append(text)
            flag_values.setdefault("aux-address", []).extend(
                f"{name}={address}" for name, address in config.aux.items()
            )
        if network.ipv6:
            flag_values["ipv6"] = ["true"]
        if network.ipam.driver not in ("", "default"):
            flag_values["ipam-driver"] = [network.ipam.driver]
        flag_values["ipam-opt"] = [f"{key}={value}" for key, value in network.ipam.options.items()]
        flag_values["opt"] = [
            f"{key}={value}" if value else key for key, value in network.options.items() if key != VXLAN
        ]
    if network.is_swarm and network.driver not in ("", "overlay"):
        flag_values["scope"] = ["swarm"]
    flag_values["label"] = [f"{key}={value}" for key, value in network.labels.items()]
    return NetworkCreate(
        name=network.name, options=OptionSet.of(NetworkCreate.flags, {flag: v for flag, v in flag_values.items() if v})
    )
