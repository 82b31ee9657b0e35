"""Every cause of a network fault, declared once. Trace, doctor and the reference page read these declarations."""

from __future__ import annotations

from enum import Enum, Flag, StrEnum, auto
from typing import Any, NamedTuple, Self


class CauseGroup(Enum):
    PROXY = "Reverse proxies"
    DNS = "DNS"
    CLIENT = "Client"
    DESTINATION = "Destination"
    NETWORK = "Networks"
    BETWEEN_NODES = "Between nodes"
    VIRTUAL_IP = "Virtual IPs"
    NODE = "Node"
    UNEXPLAINED = "No cause found"

    @property
    def causes(self) -> list[FaultCause]:
        return [cause for cause in FaultCause if cause.spec.group is self]


class DoctorCheck(Enum):
    """Passes if the data that it ``needs`` was collected, and none of its causes was found."""

    def __init__(self, label: str, needs: str) -> None:
        self.label, self.needs = label, needs

    PORTS = "gossip and manager ports", "ports"
    VXLAN = "VXLAN between nodes", "pings"
    MTU = "MTU between nodes", "pings"
    ENCRYPTION = "encrypted networks", "encrypted"
    PEERS = "gossip peer lists", "peers"
    TABLES = "ARP and MAC tables", "overlays"
    MODULES = "kernel modules", "nodes"
    FORWARDING = "IP forwarding", "nodes"
    DOCKER_RULES = "Docker's firewall rules", "nodes"
    INTERFACES = "container interfaces", "nodes"
    PUBLISHED = "published ports", "nodes"
    ENGINES = "engines respond", "nodes"
    DUPLICATES = "no duplicate IPs", "nodes"
    BALANCERS = "load balancers", "balancers"
    DNS = "service DNS records", "names"
    SUBNETS = "no subnets overlap", "services"
    FREE_ADDRESSES = "free addresses", "services"
    DEPENDENCIES = "dependencies share a network", "services"
    ROUTES = "proxy routes", "routes"


class CauseTrait(Flag):
    NONE = 0
    MINOR = auto()
    """Affects only some traffic: a warning, not an error."""
    PERSISTENT = auto()
    """Cannot be transient, so the doctor needs to see it only once."""
    IN_OVERVIEW = auto()
    """The Overview shows it without a doctor run."""
    BREAKS_DISCOVERY = auto()
    ENGINE_SYMPTOM = auto()
    """Also follows from an engine that is down, and is then not reported."""
    NON_FATAL = auto()
    """Only a remark if the traced connection works."""
    WHOLE_PATH = auto()
    """Hits the other services on the same two nodes too."""
    ONE_ADDRESS = auto()
    """Misdirects only the packets for ``NetworkFault.address``."""
    CLIENT_SIDE = auto()
    """Depends on how the client finds its destination, which a reverse proxy may do differently from a trace."""


class CauseSpec(NamedTuple):
    id: str
    group: CauseGroup
    meaning: str
    fix: str = ""
    """What the fix does, where one is offered."""
    checks: tuple[DoctorCheck, ...] = ()
    traits: CauseTrait = CauseTrait.NONE


class FaultCause(StrEnum):
    """The value is the ID in JSON output. The doctor lists faults in the reverse order of this enum."""

    spec: CauseSpec

    def __new__(cls, id: str, *fields: Any) -> Self:
        cause = str.__new__(cls, id)
        cause._value_, cause.spec = id, CauseSpec(id, *fields)
        return cause

    @property
    def value(self) -> str:
        return self.spec.id

    def has(self, trait: CauseTrait) -> bool:
        return trait in self.spec.traits

    NO_ROUTER = CauseSpec(
        "no-router",
        CauseGroup.PROXY,
        "The proxy has no route for the URL: no rule matches; the router lacks the entry point or TLS; "
        "`traefik.enable` or the provider's `constraints` exclude the service; Traefik lacks its Swarm provider or "
        "Docker's socket; or the proxy runs on a worker.",
        fix="Adds the missing host (to a nearly matching rule), entry point, TLS, label, provider, mount or "
        "`node.role==manager`.",
        checks=(DoctorCheck.ROUTES,),
        traits=CauseTrait.MINOR,
    )
    MISPLACED_LABELS = CauseSpec(
        "misplaced-labels",
        CauseGroup.PROXY,
        "The proxy labels are under `labels:` instead of `deploy.labels:`.",
        fix="Adds them to the service.",
        checks=(DoctorCheck.ROUTES,),
        traits=CauseTrait.MINOR,
    )
    INVALID_LABELS = CauseSpec(
        "invalid-labels",
        CauseGroup.PROXY,
        "A label is misspelled, has a wrong type or Traefik 1 syntax; a rule is invalid or never matches; a router "
        "names something that does not exist (case matters); a middleware, Caddy template or port is invalid; a "
        "service has both URL and port, or `lbswarm` with `dnsrr`; another service's labels conflict; or the proxy "
        "logged an error about the route.",
        fix="Corrects the label, if the intent is clear.",
        checks=(DoctorCheck.ROUTES,),
        traits=CauseTrait.MINOR,
    )
    PORT_LABEL = CauseSpec(
        "port-label",
        CauseGroup.PROXY,
        "The backend's port is missing or wrong in a label or in the proxy's file, or only one side uses HTTPS.",
        fix="Corrects the `port` or `scheme` label, or names the file or the deploy tool's setting.",
        checks=(DoctorCheck.ROUTES,),
        traits=CauseTrait.MINOR,
    )
    PROXY_NETWORK = CauseSpec(
        "proxy-network",
        CauseGroup.PROXY,
        "Proxy and backend share no network, or the proxy uses the wrong one.",
        fix="Adds a network, or the label that selects it.",
        checks=(DoctorCheck.ROUTES,),
        traits=CauseTrait.MINOR,
    )
    CERTIFICATE = CauseSpec(
        "certificate",
        CauseGroup.PROXY,
        "The certificate is expired, untrusted, for another name, or Traefik's default; a client certificate is "
        "required; or Traefik cannot verify the backend's.",
    )
    HTTP_ERROR = CauseSpec(
        "http-error", CauseGroup.PROXY, "A server returns an error status, or redirects to the same URL."
    )
    NAME_NOT_FOUND = CauseSpec(
        "name-not-found",
        CauseGroup.DNS,
        "Nothing on the client's networks has the name.",
        fix="Adds the network or host entry, or redeploys the service.",
        checks=(DoctorCheck.DNS,),
        traits=CauseTrait.CLIENT_SIDE,
    )
    DNS_BROKEN = CauseSpec(
        "dns-broken",
        CauseGroup.DNS,
        "Docker's DNS server (127.0.0.11), or an external one, does not respond.",
        fix="Restarts the client.",
        checks=(DoctorCheck.DNS,),
        traits=CauseTrait.CLIENT_SIDE,
    )
    RESOLV_CONF = CauseSpec(
        "resolv-conf",
        CauseGroup.DNS,
        "The container's `/etc/resolv.conf` is unreadable for its user, or lacks Docker's DNS server.",
        fix="Resets its mode or content.",
        traits=CauseTrait.CLIENT_SIDE,
    )
    FOREIGN_NAME = CauseSpec(
        "foreign-name",
        CauseGroup.DNS,
        "`/etc/hosts`, external DNS or a search domain resolves the name to the wrong host.",
        fix="Removes the host entry.",
        checks=(DoctorCheck.DNS,),
        traits=CauseTrait.CLIENT_SIDE,
    )
    AMBIGUOUS_NAME = CauseSpec(
        "ambiguous-name",
        CauseGroup.DNS,
        "Several services or containers have the name, so some requests go astray.",
        checks=(DoctorCheck.DNS,),
        traits=CauseTrait.MINOR | CauseTrait.CLIENT_SIDE,
    )
    NOT_HEALTHY_YET = CauseSpec(
        "not-healthy-yet",
        CauseGroup.DNS,
        "The task is not in DNS, because its health check has not passed yet, or keeps failing.",
        fix="As for `no-running-task`.",
        traits=CauseTrait.NON_FATAL,
    )
    CACHED_ADDRESS = CauseSpec(
        "cached-address",
        CauseGroup.CLIENT,
        "The client, or a proxy such as nginx, still uses the addresses of replaced tasks.",
        fix="Restarts it.",
        traits=CauseTrait.CLIENT_SIDE,
    )
    OTHER_NETWORK_ADDRESS = CauseSpec(
        "other-network-address",
        CauseGroup.CLIENT,
        "The client uses the destination's address on a network that they do not share.",
        traits=CauseTrait.CLIENT_SIDE,
    )
    HTTP_PROXY = CauseSpec(
        "http-proxy",
        CauseGroup.CLIENT,
        "The destination is not in `NO_PROXY`, or `HTTP_PROXY` points to `localhost`, where no proxy runs.",
        fix="Extends `NO_PROXY`.",
        traits=CauseTrait.CLIENT_SIDE,
    )
    ADDRESS_FAMILY = CauseSpec(
        "address-family",
        CauseGroup.CLIENT,
        "One end uses only IPv4, the other IPv6. The routing mesh supports only IPv4.",
    )
    IDLE_TIMEOUT = CauseSpec(
        "idle-timeout",
        CauseGroup.CLIENT,
        "The client holds idle connections that IPVS has dropped.",
        fix="Shortens TCP keepalive.",
        traits=CauseTrait.CLIENT_SIDE,
    )
    STALE_CONNECTION = CauseSpec(
        "stale-connection",
        CauseGroup.CLIENT,
        "New connections work, but an existing one keeps retransmitting, or a UDP flow is misdirected.",
        fix="Restarts the client, or deletes conntrack entries.",
        traits=CauseTrait.CLIENT_SIDE,
    )
    NO_RUNNING_TASK = CauseSpec(
        "no-running-task",
        CauseGroup.DESTINATION,
        "The destination has no running task, or the proxy's tasks keep failing.",
        fix="Scales up, activates a drained or paused node, rolls back, adds a node label, removes a constraint or "
        "reservation, or forces an update after the last allowed restart. None for a down node or a failing proxy.",
    )
    NOT_LISTENING = CauseSpec("not-listening", CauseGroup.DESTINATION, "No process listens.")
    LISTENS_ON_LOOPBACK = CauseSpec(
        "listens-on-loopback",
        CauseGroup.DESTINATION,
        "The process listens only on a loopback address, such as 127.0.0.1.",
    )
    LISTENS_ON_OTHER_ADDRESS = CauseSpec(
        "listens-on-other-address",
        CauseGroup.DESTINATION,
        "The process listens only on its address on another network.",
    )
    WRONG_PORT = CauseSpec(
        "wrong-port",
        CauseGroup.DESTINATION,
        "The process listens on another port.",
        fix="Corrects the published port's target.",
    )
    PORT_NOT_PUBLISHED = CauseSpec(
        "port-not-published",
        CauseGroup.DESTINATION,
        "The node does not publish the port, or a response redirects to an unpublished port.",
        fix="Publishes it, except for a redirect or a container whose network ignores `-p`.",
    )
    PROCESS_FROZEN = CauseSpec(
        "process-frozen",
        CauseGroup.DESTINATION,
        "Connections open, but the process is stopped, overloaded or out of file descriptors.",
        fix="Resumes it.",
    )
    NO_COMMON_NETWORK = CauseSpec(
        "no-common-network",
        CauseGroup.NETWORK,
        "Source and destination share no network.",
        fix="Attaches one.",
        checks=(DoctorCheck.DEPENDENCIES,),
        traits=CauseTrait.MINOR | CauseTrait.PERSISTENT,
    )
    INTERNAL_NETWORK = CauseSpec(
        "internal-network",
        CauseGroup.NETWORK,
        "A container has only `--internal` networks, and so no outside access and no published ports.",
        fix="Adds a network.",
    )
    SUBNET_OVERLAP = CauseSpec(
        "subnet-overlap",
        CauseGroup.NETWORK,
        "A subnet overlaps another range in use.",
        fix="Moves to a new network, or corrects the route.",
        checks=(DoctorCheck.SUBNETS,),
        traits=CauseTrait.MINOR | CauseTrait.PERSISTENT,
    )
    NO_ADDRESSES = CauseSpec(
        "no-addresses",
        CauseGroup.NETWORK,
        "No address or subnet is free, or Swarm cannot allocate an IPv6 subnet.",
        fix="Moves to a new network.",
        checks=(DoctorCheck.FREE_ADDRESSES,),
        traits=CauseTrait.IN_OVERVIEW,
    )
    DUPLICATE_ADDRESS = CauseSpec(
        "duplicate-address",
        CauseGroup.NETWORK,
        "Two containers have one address, as when nodes share a macvlan range.",
        fix="Removes a stray address.",
        checks=(DoctorCheck.DUPLICATES,),
        traits=CauseTrait.ONE_ADDRESS,
    )
    MACVLAN_HOST = CauseSpec(
        "macvlan-host",
        CauseGroup.NETWORK,
        "Linux passes no traffic between a node and its own macvlan or ipvlan containers.",
    )
    INTERFACE_TAKEN_OVER = CauseSpec(
        "interface-taken-over",
        CauseGroup.NETWORK,
        "A program such as NetworkManager detached a veth from its bridge.",
        fix="Attaches it.",
        checks=(DoctorCheck.INTERFACES,),
        traits=CauseTrait.ENGINE_SYMPTOM,
    )
    INTERFACE_DOWN = CauseSpec(
        "interface-down",
        CauseGroup.NETWORK,
        "An interface is down, or the `NAME` of `--network container:NAME` was restarted, stopped or removed.",
        fix="Sets it up, or restarts the container or engine.",
    )
    NO_ROUTE = CauseSpec(
        "no-route",
        CauseGroup.NETWORK,
        "A route is missing, a route or policy rule discards or misdirects packets, or replies come from the wrong "
        "address.",
        fix="Corrects the routing.",
    )
    BRIDGE_PORT = CauseSpec(
        "bridge-port",
        CauseGroup.NETWORK,
        "A bridge port is isolated, is not forwarding, or needs hairpin mode.",
        fix="Reconfigures it.",
    )
    VXLAN_BLOCKED = CauseSpec(
        "vxlan-blocked",
        CauseGroup.BETWEEN_NODES,
        "VXLAN (UDP 4789) is blocked.",
        fix="Opens the firewall.",
        checks=(DoctorCheck.VXLAN,),
        traits=CauseTrait.ENGINE_SYMPTOM | CauseTrait.WHOLE_PATH,
    )
    GOSSIP_BLOCKED = CauseSpec(
        "gossip-blocked",
        CauseGroup.BETWEEN_NODES,
        "Gossip (7946, TCP and UDP) is blocked.",
        fix="Opens the firewall.",
        checks=(DoctorCheck.PORTS, DoctorCheck.PEERS),
        traits=CauseTrait.BREAKS_DISCOVERY | CauseTrait.ENGINE_SYMPTOM | CauseTrait.WHOLE_PATH,
    )
    MTU = CauseSpec(
        "mtu",
        CauseGroup.BETWEEN_NODES,
        "Small packets pass, but full-size ones do not.",
        fix="Raises an MTU, moves to a new network, or clamps the MSS.",
        checks=(DoctorCheck.MTU,),
        traits=CauseTrait.WHOLE_PATH,
    )
    PACKET_LOSS = CauseSpec(
        "packet-loss", CauseGroup.BETWEEN_NODES, "More than 4 % of packets are lost.", fix="Removes what drops them."
    )
    ENCRYPTION = CauseSpec(
        "encryption",
        CauseGroup.BETWEEN_NODES,
        "ESP (IP protocol 50) is blocked, a node lacks the IPsec keys, or an unrelated IPsec policy interferes.",
        fix="Opens the firewall, restarts the engine, or deletes the policy.",
        checks=(DoctorCheck.ENCRYPTION,),
        traits=CauseTrait.WHOLE_PATH,
    )
    CHECKSUM_OFFLOAD = CauseSpec(
        "checksum-offload",
        CauseGroup.BETWEEN_NODES,
        "A NIC's checksum offloading corrupts overlay packets. It is probable if only pings cross the overlay.",
        fix="Turns it off on the sending node.",
    )
    NODE_ADDRESS = CauseSpec(
        "node-address",
        CauseGroup.BETWEEN_NODES,
        "A node's `--advertise-addr` or `--data-path-addr` is unreachable, or its VXLAN packets have another source.",
        fix="Rejoins the swarm, or corrects the route or NAT.",
        checks=(DoctorCheck.PORTS,),
        traits=CauseTrait.BREAKS_DISCOVERY | CauseTrait.WHOLE_PATH,
    )
    STALE_FORWARDING = CauseSpec(
        "stale-forwarding",
        CauseGroup.BETWEEN_NODES,
        "A wrong or missing `bridge fdb` entry sends packets to the wrong node.",
        fix="Corrects it.",
        checks=(DoctorCheck.TABLES,),
        traits=CauseTrait.ENGINE_SYMPTOM | CauseTrait.NON_FATAL | CauseTrait.ONE_ADDRESS,
    )
    STALE_NEIGHBOUR = CauseSpec(
        "stale-neighbour",
        CauseGroup.BETWEEN_NODES,
        "A wrong or missing ARP entry (`ip neigh`) sends packets to the wrong MAC address.",
        fix="Corrects it.",
        checks=(DoctorCheck.TABLES,),
        traits=CauseTrait.ENGINE_SYMPTOM | CauseTrait.NON_FATAL | CauseTrait.ONE_ADDRESS,
    )
    PORT_CLASH = CauseSpec(
        "port-clash",
        CauseGroup.BETWEEN_NODES,
        "Another program uses the VXLAN port or a published port.",
        checks=(DoctorCheck.PUBLISHED,),
        traits=CauseTrait.MINOR,
    )
    VIP_FORWARDING = CauseSpec(
        "vip-forwarding",
        CauseGroup.VIRTUAL_IP,
        "The tasks respond, but their virtual IP does not.",
        fix="Enables forwarding in the load balancer, or switches to `dnsrr`.",
        checks=(DoctorCheck.BALANCERS,),
    )
    VIP_WITHOUT_TASKS = CauseSpec(
        "vip-without-tasks",
        CauseGroup.VIRTUAL_IP,
        "A virtual IP or published port has no IPVS backends, although tasks run.",
        fix="Restarts the engine.",
        checks=(DoctorCheck.BALANCERS,),
        traits=CauseTrait.ENGINE_SYMPTOM,
    )
    STALE_ENDPOINT = CauseSpec(
        "stale-endpoint",
        CauseGroup.VIRTUAL_IP,
        "IPVS or DNS still lists tasks that no longer exist.",
        fix="Restarts the engine that ran them.",
        checks=(DoctorCheck.BALANCERS,),
        traits=CauseTrait.ENGINE_SYMPTOM,
    )
    FIREWALL = CauseSpec(
        "firewall",
        CauseGroup.NODE,
        "A rule drops, rejects or redirects the traffic.",
        fix="Deletes a specific rule, or adds an exception to a broad one.",
        checks=(DoctorCheck.PORTS,),
        traits=CauseTrait.BREAKS_DISCOVERY,
    )
    DOCKER_RULES_LOST = CauseSpec(
        "docker-rules-lost",
        CauseGroup.NODE,
        "Docker's firewall rules are missing, as after a firewall reload.",
        fix="Restarts the engine, or adds the rule.",
        checks=(DoctorCheck.DOCKER_RULES,),
    )
    STALE_PORT_RULE = CauseSpec(
        "stale-port-rule",
        CauseGroup.NODE,
        "A DNAT rule or conntrack entry forwards a port to a removed container.",
        fix="Deletes it.",
        checks=(DoctorCheck.DOCKER_RULES,),
        traits=CauseTrait.MINOR,
    )
    FORWARDING_OFF = CauseSpec(
        "forwarding-off",
        CauseGroup.NODE,
        "`net.ipv4.ip_forward` is off.",
        fix="Enables it.",
        checks=(DoctorCheck.FORWARDING,),
    )
    REVERSE_PATH_FILTER = CauseSpec(
        "reverse-path-filter",
        CauseGroup.NODE,
        "`rp_filter` drops packets, because the route back uses another interface.",
        fix="Corrects the route, or loosens the filter.",
    )
    TRAFFIC_CONTROL = CauseSpec(
        "traffic-control",
        CauseGroup.NODE,
        "A qdisc, `tc` filter or XDP program stops the packets.",
        fix="Deletes the qdisc.",
    )
    KERNEL_SETTING = CauseSpec(
        "kernel-setting",
        CauseGroup.NODE,
        "A sysctl or interface setting, such as `arp_ignore` or the conntrack limit, stops the packets.",
        fix="Changes it.",
    )
    KERNEL_MODULE = CauseSpec(
        "kernel-module",
        CauseGroup.NODE,
        "The kernel lacks `vxlan`, `ip_vs` or `esp4`.",
        checks=(DoctorCheck.MODULES,),
        traits=CauseTrait.MINOR | CauseTrait.PERSISTENT,
    )
    ENGINE_HUNG = CauseSpec(
        "engine-hung",
        CauseGroup.NODE,
        "The node's engine does not respond.",
        fix="Restarts it.",
        checks=(DoctorCheck.ENGINES,),
        traits=CauseTrait.BREAKS_DISCOVERY,
    )
    NODE_DOWN = CauseSpec(
        "node-down",
        CauseGroup.NODE,
        "The node is down or disconnected.",
        fix="Opens a firewall that blocks its heartbeats.",
        checks=(DoctorCheck.ENGINES,),
        traits=CauseTrait.IN_OVERVIEW | CauseTrait.PERSISTENT | CauseTrait.BREAKS_DISCOVERY,
    )
    PACKET_DROPPED = CauseSpec(
        "packet-dropped",
        CauseGroup.UNEXPLAINED,
        "The trace saw where the packet disappears, but no rule, route or interface explains it.",
    )
    NO_ANSWER = CauseSpec(
        "no-answer",
        CauseGroup.UNEXPLAINED,
        "No reply arrives, and the place of the loss is unknown. The hops that passed are ruled out.",
    )
