"""Reference text for network drivers. Sources: Docker's manual and libnetwork's design document."""

from __future__ import annotations

from msgspec import Struct

from backends.state.drivers import purpose
from backends.util.quoting import command_line


class DriverFact(Struct, frozen=True):
    """The built-in documentation of a Docker network driver, shown on the ``:drivers`` page."""

    name: str
    scope: str
    """Scope of its networks: ``local``, ``swarm``, ``both``."""
    span: str
    """How far a network of this driver reaches: ``one node``, ``all nodes``, ``the LAN``."""
    use_case: str
    """One-line description of the recommended use."""
    how_it_works: str
    features: tuple[tuple[str, str], ...] = ()
    requirements: tuple[tuple[str, str], ...] = ()
    limits: str = ""
    options: tuple[tuple[str, str], ...] = ()
    create: str = ""
    """Example ``docker network create`` command; empty for ``host`` and ``null``, which are predefined."""

    @property
    def summary(self) -> str:
        """One-line description of the driver's purpose."""
        text = purpose(self.name)
        return f"{text[:1].upper()}{text[1:]}"


_MTU = ("com.docker.network.driver.mtu", "MTU; default 1500")

DRIVERS: tuple[DriverFact, ...] = (
    DriverFact(
        "bridge",
        "local",
        "one node",
        "For containers that talk to each other on one node",
        (
            "The node has a Linux bridge per network; each container has a veth pair with one end on the bridge. "
            "Outgoing traffic is masqueraded with the node's address."
        ),
        (
            ("DNS", "by container name and alias, except on the default bridge"),
            ("ports", "published on the node by NAT"),
            ("external", "through the node"),
        ),
        (("kernel", "bridge, iptables or nftables, IP forwarding"),),
        "Limited to one node: containers on different nodes cannot connect, and services cannot use it.",
        (
            ("com.docker.network.bridge.name", "name of the bridge on the node"),
            ("com.docker.network.bridge.enable_icc", "false isolates its containers from each other"),
            _MTU,
        ),
        "docker network create --driver bridge NAME",
    ),
    DriverFact(
        "overlay",
        "swarm",
        "all nodes",
        "For services: with DNS names and virtual IPs",
        (
            "Each node has a bridge per network; frames to other nodes are encapsulated in VXLAN (UDP 4789, "
            "unless the swarm was initialised with another port). Nodes exchange addresses by gossip on port 7946."
        ),
        (
            ("DNS", "by service, alias and tasks.NAME"),
            ("vip", "one IP per service, load-balanced"),
            ("mesh", "published ports on every node, via ingress"),
            ("external", "a second interface, docker_gwbridge"),
        ),
        (
            ("kernel", "vxlan, ip_vs"),
            ("ports", "7946 tcp and udp, 4789 udp between all nodes"),
            ("mtu", "50 bytes less than the underlay"),
            ("encrypted", "ESP, IP protocol 50, between all nodes"),
        ),
        (
            "Networks are isolated from each other. No broadcasts between nodes, no IPv6 in the routing mesh. "
            "With virtual IPs, use at most a /24 (about 250 addresses)."
        ),
        (
            ("encrypted", "IPsec between nodes; reduces throughput"),
            ("com.docker.network.driver.mtu", "default 1500; containers get 50 less"),
        ),
        "docker network create --driver overlay --attachable NAME",
    ),
    DriverFact(
        "macvlan",
        "both",
        "the LAN",
        "For containers with their own addresses on the LAN",
        "Each container gets a sub-interface of a node's interface, with its own MAC. For a whole swarm the network "
        "is created from a config-only network on each node.",
        (("DNS", "by container name, on user-defined networks"), ("addresses", "from the LAN, assigned by the engine")),
        (
            ("parent", "an interface of the node, or a VLAN of it (eth0.120)"),
            ("switch", "must allow many MACs per port"),
        ),
        "A node cannot reach its own macvlan containers. The engine ignores the LAN's DHCP server: use a range of "
        "addresses that it does not assign.",
        (("parent", "interface of the node"), ("macvlan_mode", "default: bridge")),
        "docker network create --driver macvlan --subnet SUBNET --gateway GATEWAY --opt parent=eth0 NAME",
    ),
    DriverFact(
        "ipvlan",
        "both",
        "the LAN",
        "Like macvlan, for ports that allow only one MAC",
        "Containers share the MAC of the node's interface; in mode l2 they are on its LAN, in mode l3 the node "
        "routes to them, without broadcasts.",
        (("DNS", "by container name, on user-defined networks"), ("addresses", "from the LAN, or a routed subnet")),
        (("parent", "an interface of the node"), ("routes", "for mode l3, on external routers")),
        "A node cannot reach its own ipvlan containers. An interface cannot have both macvlan and ipvlan networks.",
        (("parent", "interface of the node"), ("ipvlan_mode", "l2 (default), l3, l3s")),
        "docker network create --driver ipvlan --subnet SUBNET --opt parent=eth0 --opt ipvlan_mode=l2 NAME",
    ),
    DriverFact(
        "host",
        "local",
        "the node",
        "Uses the node's ports directly, without publishing",
        "The container has no separate network namespace: it uses the node's interfaces, routes and ports.",
        (("ports", "all, directly; nothing is published"),),
        (),
        (
            "One per node, predefined. Two tasks with the same port cannot run on one node, "
            "and the scheduler does not check for this."
        ),
    ),
    DriverFact(
        "null",
        "local",
        "nothing",
        "For containers without any network",
        "The container has only a loopback interface.",
        (),
        (),
        "One per node, predefined.",
    ),
)

_BY_NAME = {fact.name: fact for fact in DRIVERS}


def driver_fact(name: str) -> DriverFact:
    """Returns the built-in documentation of a network driver, or a generic text for a plugin."""
    fact = _BY_NAME.get("null" if name in ("none", "") else name)
    if fact is not None:
        return fact
    return DriverFact(
        name,
        "plugin",
        "plugin",
        "Services on it run only on nodes with the plugin",
        "The plugin creates networks and endpoints; the engine moves the interfaces into the container.",
        limits="Nodes without the plugin cannot run tasks on such a network.",
        create=command_line("docker network create --driver", name, "NAME"),
    )
