"""The known network driver options (``docker network create --opt``), with their purpose and accepted values.

Taken from moby's ``libnetwork/drivers`` and ``netlabel``, and from Docker's manual. Options that are not listed here
are still allowed, because plugins have their own and newer engines add more.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType

from backends.change.network.subnets import read_address

#: Built-in drivers that can create networks, in the order in which they are offered.
BUILT_IN = ("bridge", "overlay", "macvlan", "ipvlan")
#: Drivers with exactly one network per node.
SINGLE = ("host", "null")
MTU = "com.docker.network.driver.mtu"
DEFAULT_MTU = 1500
ENCRYPTED = "encrypted"
PARENT = "parent"
VXLAN = "com.docker.network.driver.overlay.vxlanid_list"
_BRIDGE = "com.docker.network.bridge."


@dataclass(frozen=True, slots=True)
class DriverOption:
    key: str
    accepts: str
    """Describes the accepted values for the user, such as ``true or false`` or ``an interface name``."""
    help: str
    """A short description of the option for the user, such as ``maximum packet size``."""
    values: tuple[str, ...] = ()
    """The accepted values if the option has a fixed set of them, such as ``("true", "false")``; otherwise empty."""


def _choice(key: str, help: str, *values: str) -> DriverOption:
    return DriverOption(key, f"{', '.join(values[:-1])} or {values[-1]}", help, values)


_BOOL = ("true", "false")
_GATEWAY_MODES = ("nat", "routed", "isolated", "nat-unprotected")
_MTU = DriverOption(MTU, "bytes, 68 to 65535", "maximum packet size")
_IFNAMES = DriverOption(
    "com.docker.network.container_iface_prefix", "a prefix", "prefix of container interfaces, default eth"
)
OPTIONS: Mapping[str, tuple[DriverOption, ...]] = MappingProxyType(
    {
        "bridge": (
            DriverOption(f"{_BRIDGE}name", "an interface name", "name of the bridge on the node, default br-ID"),
            _choice(f"{_BRIDGE}enable_icc", "false isolates containers from each other", *_BOOL),
            _choice(f"{_BRIDGE}enable_ip_masquerade", "false disables NAT for outgoing traffic", *_BOOL),
            DriverOption(f"{_BRIDGE}host_binding_ipv4", "an address", "address for published ports, default 0.0.0.0"),
            _choice(f"{_BRIDGE}gateway_mode_ipv4", "IPv4 access from outside the node", *_GATEWAY_MODES),
            _choice(f"{_BRIDGE}gateway_mode_ipv6", "IPv6 access from outside the node", *_GATEWAY_MODES),
            _choice(f"{_BRIDGE}inhibit_ipv4", "true gives the bridge no IP address", *_BOOL),
            DriverOption(
                f"{_BRIDGE}trusted_host_interfaces", "names, separated by :", "interfaces that may reach all ports"
            ),
            _MTU,
            _IFNAMES,
        ),
        "overlay": (
            DriverOption(ENCRYPTED, "true or no value", "IPsec, slower; needs ESP (IP protocol 50)", _BOOL),
            _MTU,
            DriverOption(VXLAN, "numbers from 256, separated by commas", "the VXLAN IDs, one for each subnet"),
        ),
        "macvlan": (
            DriverOption(PARENT, "an interface of the node", "the parent interface, or a VLAN: eth0.120"),
            _choice("macvlan_mode", "default: bridge", "bridge", "vepa", "private", "passthru"),
            _MTU,
        ),
        "ipvlan": (
            DriverOption(PARENT, "an interface of the node", "the parent interface"),
            _choice("ipvlan_mode", "default: l2 (layer 2); l3 is routed", "l2", "l3", "l3s"),
            _choice("ipvlan_flag", "default: bridge", "bridge", "private", "vepa"),
            _MTU,
        ),
    }
)
#: Shorter or older option names that engines accept.
_ALIASES = MappingProxyType({"com.docker.network.mtu": MTU, "com.docker.network.bridge.mtu": MTU})


def options_of(driver: str) -> tuple[DriverOption, ...]:
    """Returns the known ``--opt`` options of a built-in network driver; empty for any other driver."""
    return OPTIONS.get(driver, ())


def option_of(driver: str, key: str) -> DriverOption | None:
    """Returns a network driver's option by its key or an alias of the key; ``None`` if it is unknown."""
    canonical = _ALIASES.get(key, key)
    return next((option for option in options_of(driver) if option.key == canonical), None)


def value_problem(option: DriverOption, value: str) -> str:
    """Returns why ``value`` is invalid for a driver option, or an empty string if it is valid."""
    shown = value or "An empty value"
    if option.key == MTU:
        return "" if value.isdecimal() and 68 <= int(value[:6]) <= 65535 else f"{shown} is not a valid MTU."
    if option.key == VXLAN:
        good = all(part.strip().isdecimal() and 256 <= int(part.strip()[:9]) < 1 << 24 for part in value.split(","))
        return "" if good else f"{shown} is not a list of VXLAN IDs from 256 to 16777215."
    if option.key == f"{_BRIDGE}host_binding_ipv4":
        if (address := read_address(value)) is None:
            return f"{shown} is not an IP address."
        return "" if address.version == 4 else f"{value} is not an IPv4 address."
    if option.key in (f"{_BRIDGE}name", PARENT):
        if not value:
            return "" if option.key == PARENT else "Enter a bridge name, or omit the option."
        return f"{value} is not an interface name." if len(value) > 15 or "/" in value or " " in value else ""
    if option.values and value not in option.values and not (option.key == ENCRYPTED and value in ("", "1", "0")):
        return f"{option.key.rpartition('.')[2]} takes {option.accepts}, not {value or 'an empty value'}."
    return ""


def encrypts_anyway(key: object, value: object) -> bool:
    """Returns whether an overlay option tries to turn encryption off. Docker only checks that the key exists."""
    return key == ENCRYPTED and str(value).lower() in ("false", "0", "no", "off")


def overlay_mtu(mtu: int, is_encrypted: bool) -> int:
    """Returns the MTU that containers get on an overlay whose option is ``mtu``, if the nodes use IPv4.

    As in the driver's ``maxMTU``, VXLAN takes 50 bytes. ESP takes 26 more, and pads to a multiple of 4.
    """
    return (mtu - 76) // 4 * 4 if is_encrypted else mtu - 50
