"""A network fault: its cause, message, evidence and fix."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from backends.redaction import redacted_text


class FaultCause(StrEnum):
    """Cause IDs as scripts see them, ordered by layer rather than by severity."""

    # names
    NAME_NOT_FOUND = "name-not-found"
    DNS_BROKEN = "dns-broken"
    RESOLV_CONF = "resolv-conf"
    FOREIGN_NAME = "foreign-name"
    AMBIGUOUS_NAME = "ambiguous-name"
    NOT_HEALTHY_YET = "not-healthy-yet"
    # the client
    CACHED_ADDRESS = "cached-address"
    OTHER_NETWORK_ADDRESS = "other-network-address"
    HTTP_PROXY = "http-proxy"
    ADDRESS_FAMILY = "address-family"
    IDLE_TIMEOUT = "idle-timeout"
    # the target
    NO_RUNNING_TASK = "no-running-task"
    NOT_LISTENING = "not-listening"
    LISTENS_ON_LOOPBACK = "listens-on-loopback"
    WRONG_PORT = "wrong-port"
    PORT_NOT_PUBLISHED = "port-not-published"
    PROCESS_FROZEN = "process-frozen"
    # networks
    NO_COMMON_NETWORK = "no-common-network"
    INTERNAL_NETWORK = "internal-network"
    SUBNET_OVERLAP = "subnet-overlap"
    NO_ADDRESSES = "no-addresses"
    DUPLICATE_ADDRESS = "duplicate-address"
    MACVLAN_HOST = "macvlan-host"
    INTERFACE_TAKEN_OVER = "interface-taken-over"
    INTERFACE_DOWN = "interface-down"
    NO_ROUTE = "no-route"
    # between nodes
    VXLAN_BLOCKED = "vxlan-blocked"
    GOSSIP_BLOCKED = "gossip-blocked"
    MTU = "mtu"
    PACKET_LOSS = "packet-loss"
    ENCRYPTION = "encryption"
    CHECKSUM_OFFLOAD = "checksum-offload"
    NODE_ADDRESS = "node-address"
    STALE_FORWARDING = "stale-forwarding"
    STALE_NEIGHBOUR = "stale-neighbour"
    PORT_CLASH = "port-clash"
    # virtual IPs
    VIP_FORWARDING = "vip-forwarding"
    VIP_WITHOUT_TASKS = "vip-without-tasks"
    STALE_ENDPOINT = "stale-endpoint"
    # the node
    FIREWALL = "firewall"
    DOCKER_RULES_LOST = "docker-rules-lost"
    STALE_PORT_RULE = "stale-port-rule"
    FORWARDING_OFF = "forwarding-off"
    KERNEL_MODULE = "kernel-module"
    ENGINE_HUNG = "engine-hung"
    NODE_DOWN = "node-down"
    # anything else
    NO_ANSWER = "no-answer"


@dataclass(frozen=True, slots=True)
class FaultLocation:
    """Location of a fault, by name: a node, or both ends of a path."""

    node: str = ""
    source: str = ""
    target: str = ""

    def record(self) -> dict[str, str]:
        """Returns the location for JSON output."""
        return {"node": self.node, "from": self.source, "to": self.target}


@dataclass(frozen=True, slots=True)
class NetworkFault:
    """What is wrong, the evidence for it, and the fix."""

    cause: FaultCause
    message: str
    where: FaultLocation = FaultLocation()
    fix: str = ""
    """Command to copy; empty if no command fixes it."""
    fix_on: str = ""
    """Name of the node to run it on; empty for a manager."""
    evidence: tuple[str, ...] = ()
    networks: frozenset[str] = frozenset()
    """IDs of the affected networks; empty for all networks on the node."""
    address: str = ""
    """Address of the affected container; empty for all."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "message", redacted_text(self.message))
        object.__setattr__(self, "evidence", tuple(map(redacted_text, self.evidence)))

    @property
    def location_text(self) -> str:
        """Short location text: a node, or both ends of a path."""
        ends = filter(None, (self.where.source, self.where.target))
        return self.where.node or " → ".join(ends) or "swarm"
