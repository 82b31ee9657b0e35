"""The probe's description of a container's network stack."""

from __future__ import annotations

from typing import NamedTuple

from backends.model import Value
from backends.nodes.probe.packet_responses import LinkDetails, TableRoute
from backends.nodes.probe.responses import ContainerNetState


class LinkCounters(NamedTuple):
    bytes: int = 0
    packets: int = 0
    errors: int = 0
    dropped: int = 0


class OtherEnd(Value, frozen=True, kw_only=True):
    """The peer of a veth interface, or the parent of a macvlan or ipvlan interface."""

    name: str
    bridge: str = ""
    namespace: str = ""
    """Empty for the node's own."""


class SandboxInterface(LinkDetails, frozen=True, kw_only=True):
    received: LinkCounters = LinkCounters()
    sent: LinkCounters = LinkCounters()
    other_end: OtherEnd | None = None


class Sandbox(ContainerNetState, frozen=True, kw_only=True):
    interfaces: tuple[SandboxInterface, ...] = ()
    routes: tuple[TableRoute, ...] = ()
