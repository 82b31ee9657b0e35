"""Types that describe a diagnosed network problem: its cause, the observations behind it, and a fix."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from backends.diagnosis.fix import NO_FIX, Fix
from backends.util.redaction import redacted_text


class FaultCause(StrEnum):
    """Causes of network problems. The values appear in machine-readable output.

    ``dnet-tui doctor`` sorts the problems that it finds by their cause, in the reverse order of this enum.
    """

    # reverse proxies
    NO_ROUTER = "no-router"
    MISPLACED_LABELS = "misplaced-labels"
    INVALID_LABELS = "invalid-labels"
    PORT_LABEL = "port-label"
    PROXY_NETWORK = "proxy-network"
    CERTIFICATE = "certificate"
    HTTP_ERROR = "http-error"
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
    BRIDGE_PORT = "bridge-port"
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
    REVERSE_PATH_FILTER = "reverse-path-filter"
    TRAFFIC_CONTROL = "traffic-control"
    KERNEL_SETTING = "kernel-setting"
    KERNEL_MODULE = "kernel-module"
    ENGINE_HUNG = "engine-hung"
    NODE_DOWN = "node-down"
    # anything else
    PACKET_DROPPED = "packet-dropped"
    NO_ANSWER = "no-answer"


@dataclass(frozen=True, slots=True)
class FaultLocation:
    """Where a network problem is: on ``node``, or on the path from ``source`` to ``target``.

    All fields are names, not IDs.
    """

    node: str = ""
    source: str = ""
    target: str = ""

    def record(self) -> dict[str, str]:
        """Returns the nodes that a network problem affects, as a dict for JSON output."""
        return {"node": self.node, "from": self.source, "to": self.target}


@dataclass(frozen=True, slots=True)
class NetworkFault:
    """A diagnosed network problem, with the observations behind it and its fix."""

    cause: FaultCause
    message: str
    where: FaultLocation = FaultLocation()
    fix: Fix = NO_FIX
    evidence: tuple[str, ...] = ()
    networks: frozenset[str] = frozenset()
    """IDs of the affected networks; empty for all networks on the node."""
    address: str = ""
    """Address of the affected container; empty if all containers are affected."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "message", redacted_text(self.message))
        object.__setattr__(self, "evidence", tuple(map(redacted_text, self.evidence)))

    @property
    def location_text(self) -> str:
        """Where the network problem is, for display: a node name, ``source → target``, or else ``swarm``."""
        ends = filter(None, (self.where.source, self.where.target))
        return self.where.node or " → ".join(ends) or "swarm"

    def with_steps(self, fix: Fix) -> NetworkFault:
        """Returns a copy with the steps of ``fix``, on the same node as before."""
        return replace(self, fix=replace(self.fix, steps=fix.steps))


def see(command: str, node: str = "") -> str:
    """Returns a hint that suggests a diagnostic command, such as ``to see more, on worker1: ip route``.

    Leave ``node`` empty for a command that can run on any manager.
    """
    return f"to see more{f', on {node}' if node else ''}: {command}"


def node_fault(
    cause: FaultCause, node: str, message: str, *evidence: str, fix: Fix = NO_FIX, network: str = "", address: str = ""
) -> NetworkFault:
    """Builds the report of a network problem on one node.

    ``fix`` runs on that node. If only one network is affected, ``network`` is its ID.
    """
    networks = frozenset(filter(None, (network,)))
    return NetworkFault(cause, message, FaultLocation(node), fix.on(node), evidence, networks, address)
