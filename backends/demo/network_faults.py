"""Simulated network problems, for the fake swarm.

Each problem is a function in ``World.network_faults`` that edits the results of dnet-tui's network checks, for example
to report that IP forwarding is off on ``worker-1``.
"""

from __future__ import annotations

from backends.demo.engine_json import Obj
from backends.demo.world import FakeHost, NetworkFault, World

#: Stages that a delivered packet completes: it reaches the target's interface, then passes its firewall.
DELIVERED = ("arrived", "passed")


def apply_faults(world: World, do: str, host: FakeHost, response: Obj) -> Obj:
    """Alters the result of a simulated network test so that it shows the injected network faults.

    ``do`` is the test's name, such as ``ping``, and ``host`` is where it ran. ``response`` is its result, which is
    modified in place and returned.
    """
    for change in world.network_faults:
        change(do, host.name, response)
    return response


def delivery_stages(world: World, source: FakeHost, target: FakeHost, port: str, size: int = 84) -> tuple[str, ...]:
    """Returns how far a simulated packet gets on its way from ``source`` to ``target``.

    - ``()``: it is lost.
    - ``("arrived",)``: it reaches the target, whose firewall drops it.
    - ``("arrived", "passed")``: it is delivered.

    ``port`` is a string such as ``4789 udp``, ``ESP`` or ``icmp``.
    """
    packet = {"to": target.name, "port": port, "size": size, "way": DELIVERED}
    return DELIVERED if source is target else tuple(apply_faults(world, "packet", source, packet)["way"])


def arrives(world: World, source: FakeHost, target: FakeHost, port: str, size: int = 84) -> bool:
    """Returns whether a packet from ``source`` reaches ``target`` and passes its firewall."""
    return delivery_stages(world, source, target, port, size) == DELIVERED


def overlay_stages(world: World, source: FakeHost, target: FakeHost, network: Obj, size: int = 84) -> tuple[str, ...]:
    """Returns how far a simulated packet gets from a container on the host ``source`` to one on the host ``target``.

    - ``()``: the packet is lost.
    - ``("arrived",)``: the packet reaches the target host, whose firewall drops it.
    - ``("arrived", "passed")``: the packet is delivered.
    """
    port = "ESP" if "encrypted" in network["Options"] else "4789 udp"
    return DELIVERED if network["Driver"] != "overlay" else delivery_stages(world, source, target, port, size)


def dropped(source: str, address: str, target: str, port: int) -> NetworkFault:
    """Simulates a firewall rule that blocks one UDP port for one sender.

    The rule is on the node ``target``. The sender is the node ``source``, whose IP address is ``address``. Returns a
    function to add to ``World.network_faults``.
    """
    rule, packets = f"-A INPUT -s {address}/32 -p udp -m udp --dport {port} -j DROP", 9120

    def change(do: str, host: str, response: Obj) -> None:
        nonlocal packets
        if do == "packet" and (host, response["to"], response["port"]) == (source, target, f"{port} udp"):
            response["way"], packets = response["way"][:1], packets + 1
        elif (
            do in ("node", "rules") and host == target and (saved := response.get("firewall", response).get("iptables"))
        ):
            saved["iptables"] = saved["iptables"].replace("COMMIT", f"[{packets}:{packets * 130}] {rule}\nCOMMIT", 1)

    return change


#: The demo's network faults, in addition to its misconfigured services.
DEMO_FAULTS = (dropped("manager-1", "10.20.0.11", "worker-1", 4789),)
