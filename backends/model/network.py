"""Networks, their IPAM configuration and, if inspected, their endpoints."""

from __future__ import annotations

from backends.model.base import STACK_LABEL, Key, Kind, Value

#: Network drivers that attach a container directly to the physical network. The interface types have the same names.
LAN_DRIVERS = ("macvlan", "ipvlan")


class IpamConfig(Value, frozen=True, kw_only=True):
    """Subnet of a network."""

    subnet: str = ""
    gateway: str = ""
    ip_range: str = ""
    aux: dict[str, str] = {}


class Ipam(Value, frozen=True, kw_only=True):
    driver: str = "default"
    options: dict[str, str] = {}
    configs: tuple[IpamConfig, ...] = ()


class Peer(Value, frozen=True, kw_only=True):
    """A node that is attached to an overlay network, as listed under ``Peers`` by ``docker network inspect``."""

    name: str
    address: str


class Endpoint(Value, frozen=True, kw_only=True):
    """Endpoint of a container or load balancer on a network, from ``GET /networks/ID`` on its node."""

    container_id: str
    """ID of the container; empty if this is the endpoint of the network's load balancer (``lb-…``)."""
    name: str
    endpoint_id: str = ""
    mac: str = ""
    ipv4: str = ""
    """IPv4 address in CIDR form."""
    ipv6: str = ""
    node_id: str = ""


class Network(Value, frozen=True, kw_only=True):
    """A swarm-scoped or node-local network."""

    id: str
    name: str = ""
    node_id: str = ""
    """ID of the node that owns a local network; empty for swarm-scoped networks."""
    driver: str = ""
    scope: str = "local"
    """``swarm``, ``global`` or ``local``."""
    internal: bool = False
    attachable: bool = False
    ingress: bool = False
    ipv6: bool = False
    config_only: bool = False
    config_from: str = ""
    ipam: Ipam = Ipam()
    options: dict[str, str] = {}
    labels: dict[str, str] = {}
    peers: tuple[Peer, ...] = ()
    endpoints: tuple[Endpoint, ...] = ()
    inspected: bool = False
    """True if ``endpoints`` and ``peers`` were fetched; the network list does not include them."""
    created: float | None = None

    @property
    def balancer_namespace(self) -> str:
        """The name of the network namespace that contains an overlay's load balancer."""
        return "ingress_sbox" if self.ingress else f"lb_{self.id[:9]}"

    @property
    def key(self) -> Key:
        return Key(Kind.NETWORK, self.id)

    @property
    def is_gateway(self) -> bool:
        """Whether this is the overlays' way out. No container lists it, so only ``endpoints`` shows its users."""
        return self.name == "docker_gwbridge"

    @property
    def has_unknown_users(self) -> bool:
        return self.is_gateway and not (self.inspected or self.endpoints)

    @property
    def stack(self) -> str:
        return self.labels.get(STACK_LABEL, "")

    @property
    def is_swarm(self) -> bool:
        return self.scope == "swarm"

    @property
    def is_overlay(self) -> bool:
        """An overlay that Swarm could not allocate reports no driver, and no options."""
        return self.driver == "overlay" or (self.is_swarm and not self.driver)

    @property
    def encrypted(self) -> bool:
        """True if the overlay network's traffic is encrypted with IPsec.

        Docker only checks that the ``encrypted`` option is present, so even ``--opt encrypted=false`` turns encryption
        on.
        """
        return "encrypted" in self.options

    @property
    def subnets(self) -> tuple[str, ...]:
        return tuple(c.subnet for c in self.ipam.configs if c.subnet)

    @property
    def has_subnet_per_node(self) -> bool:
        """True if each node's config-only network has the subnet, and no node has reported one."""
        return self.is_swarm and bool(self.config_from) and not self.subnets
