"""Network faults of the simulated swarm. Each is a small function that modifies a node's responses.

Tests add their own to ``World.network_faults``, for example ``lambda do, host, response:
response.update(forwards=False) if (do, host) == ("node", "worker-1") else None``.
"""

from __future__ import annotations

from backends.fake.engine_json import Obj
from backends.fake.world import FakeHost, NetworkFault, World

#: Stages passed by a packet that is delivered.
DELIVERED = ("arrived", "passed")


def apply_faults(world: World, do: str, host: FakeHost, response: Obj) -> Obj:
    """Applies all network faults to a host's response and returns it."""
    for change in world.network_faults:
        change(do, host.name, response)
    return response


def delivery_stages(world: World, source: FakeHost, target: FakeHost, port: str, size: int = 84) -> tuple[str, ...]:
    """Returns the stages that a packet from ``source`` reaches on ``target``.

    ``port`` is ``4789 udp``, ``ESP`` or ``icmp``. Faults see this as a ``packet`` request.
    """
    packet = {"to": target.name, "port": port, "size": size, "way": DELIVERED}
    return DELIVERED if source is target else tuple(apply_faults(world, "packet", source, packet)["way"])


def arrives(world: World, source: FakeHost, target: FakeHost, port: str, size: int = 84) -> bool:
    """Returns whether a packet from one node reaches processes on another."""
    return delivery_stages(world, source, target, port, size) == DELIVERED


def overlay_stages(world: World, source: FakeHost, target: FakeHost, network: Obj, size: int = 84) -> tuple[str, ...]:
    """Returns the stages that a container's packet reaches on another node."""
    port = "ESP" if "encrypted" in network["Options"] else "4789 udp"
    return DELIVERED if network["Driver"] != "overlay" else delivery_stages(world, source, target, port, size)


def lost(source: str, target: str, port: str = "", above: int = 0) -> NetworkFault:
    """Loses packets from one node to another: those for a port, those above a size, or all."""

    def change(do: str, host: str, response: Obj) -> None:
        if do == "packet" and (host, response["to"]) == (source, target) and port in ("", response["port"]):
            response["way"] = response["way"] if response["size"] <= above else ()

    return change


def dropped(source: str, address: str, target: str, port: int) -> NetworkFault:
    """Makes the firewall on ``target`` drop what ``source``, at ``address``, sends to a UDP port."""
    rule = f"filter [9120:1185600] -A INPUT -s {address}/32 -p udp -m udp --dport {port} -j DROP"

    def change(do: str, host: str, response: Obj) -> None:
        if do == "packet" and (host, response["to"], response["port"]) == (source, target, f"{port} udp"):
            response["way"] = response["way"][:1]
        elif do in ("node", "rules") and host == target:
            response["rules"] = [*response["rules"], rule]

    return change


#: The demo's network faults, in addition to its misconfigured services.
DEMO_FAULTS = (dropped("manager-1", "10.20.0.11", "worker-1", 4789),)
