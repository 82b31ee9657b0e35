"""Chooses the address that a machine should advertise to the swarm. Pure functions."""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import ip_interface

from backends.model.ip_routes import NodeRoutes

#: Prefixes of interfaces that only reach local containers.
_LOCAL_ONLY = ("docker", "br-", "veth", "virbr", "cni", "flannel", "cali", "podman", "lxc", "lxd")
#: Prefixes of tunnel interfaces, which have a small MTU.
_TUNNELS = ("tun", "tap", "wg", "tailscale", "ppp", "zt", "nebula", "ipsec")
#: MTU below which the overlay MTU has to be lowered manually.
_USUAL_MTU = 1500


@dataclass(frozen=True, slots=True)
class Address:
    text: str
    interface: str
    prefix: int = 0
    mtu: int = 0
    up: bool = True
    has_default_route: bool = False
    """True if the default route uses this address's interface."""

    @property
    def local_only(self) -> bool:
        """True if the address is on an interface that reaches only this machine's containers, such as ``docker0``."""
        return self.interface.startswith(_LOCAL_ONLY)

    @property
    def tunnel(self) -> bool:
        """True if the interface is a tunnel, or its MTU is as small as a tunnel's."""
        return self.interface.startswith(_TUNNELS) or 0 < self.mtu < _USUAL_MTU

    @property
    def subnet(self) -> str:
        """The subnet in CIDR form, e.g. ``10.20.0.0/16``."""
        return str(ip_interface(f"{self.text}/{self.prefix}").network)

    @property
    def note(self) -> str:
        """Short note that helps the user choose an ``--advertise-addr``, such as ``tunnel: small MTU``."""
        if self.local_only:
            return "not reachable remotely"
        if not self.up:
            return "down"
        if self.tunnel:
            return "tunnel: small MTU"
        return "default route" if self.has_default_route else "no default route"


def addresses_of(machine: NodeRoutes | None) -> tuple[Address, ...]:
    """Returns all IP addresses of a machine, with the best choice for ``--advertise-addr`` first."""
    addresses: list[Address] = []
    for interface in machine.interfaces if machine is not None else ():
        for text in interface.addresses:
            try:
                address = ip_interface(text)
            except ValueError:
                continue
            is_default = machine is not None and interface.name == machine.default_interface
            prefix = address.network.prefixlen
            addresses.append(Address(str(address.ip), interface.name, prefix, interface.mtu, interface.up, is_default))
    return tuple(sorted(addresses, key=_rank))


def _rank(address: Address) -> tuple[bool, bool, bool, bool, bool]:
    return address.local_only, not address.up, ":" in address.text, not address.has_default_route, address.tunnel
