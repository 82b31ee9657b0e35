"""Decodes networks from the Engine API: ``GET /networks`` and ``GET /networks/ID?verbose=true``."""

from backends.model import Endpoint, Ipam, IpamConfig, Network, Peer
from backends.model.wire import rfc3339
from backends.model.wire.lenient import ListDecoder, ObjectDecoder, StrMap, Wire


class _IpamConfigWire(Wire):
    Subnet: str = ""
    IPRange: str = ""
    Gateway: str = ""
    AuxiliaryAddresses: StrMap = None


class _IpamWire(Wire):
    Driver: str = "default"
    Options: StrMap = None
    Config: list[_IpamConfigWire] | None = None


class _ConfigFromWire(Wire):
    Network: str = ""


class _NetworkEndpointWire(Wire):
    Name: str = ""
    EndpointID: str = ""
    MacAddress: str = ""
    IPv4Address: str = ""
    IPv6Address: str = ""


class _PeerWire(Wire):
    Name: str = ""
    IP: str = ""


class _NetworkWire(Wire):
    Id: str = ""
    Name: str = ""
    Created: str = ""
    Scope: str = "local"
    Driver: str = ""
    EnableIPv6: bool = False
    IPAM: _IpamWire | None = None
    Internal: bool = False
    Attachable: bool = False
    Ingress: bool = False
    ConfigFrom: _ConfigFromWire | None = None
    ConfigOnly: bool = False
    Containers: dict[str, _NetworkEndpointWire | None] | None = None
    Options: StrMap = None
    Labels: StrMap = None
    Peers: list[_PeerWire] | None = None


_NETWORKS = ListDecoder(_NetworkWire)
_NETWORK = ObjectDecoder(_NetworkWire)


def _endpoint(key: str, entry: _NetworkEndpointWire, node_id: str) -> Endpoint:
    # Docker lists a network's load balancer as "lb-NETWORK", and an endpoint without a container as "ep-ID"
    balancer = key.startswith("lb-")
    return Endpoint(
        container_id="" if balancer or key.startswith("ep-") else key,
        name=key if balancer else entry.Name or key,
        endpoint_id=entry.EndpointID,
        mac=entry.MacAddress,
        ipv4=entry.IPv4Address,
        ipv6=entry.IPv6Address,
        node_id=node_id,
    )


def _network(n: _NetworkWire, node_id: str, *, inspected: bool) -> Network:
    ipam = n.IPAM or _IpamWire()
    return Network(
        id=n.Id,
        name=n.Name,
        node_id="" if n.Scope == "swarm" else node_id,
        driver=n.Driver,
        scope=n.Scope,
        internal=n.Internal,
        attachable=n.Attachable,
        ingress=n.Ingress,
        ipv6=n.EnableIPv6,
        config_only=n.ConfigOnly,
        config_from=n.ConfigFrom.Network if n.ConfigFrom else "",
        ipam=Ipam(
            driver=ipam.Driver,
            options=ipam.Options or {},
            configs=tuple(
                IpamConfig(subnet=c.Subnet, gateway=c.Gateway, ip_range=c.IPRange, aux=c.AuxiliaryAddresses or {})
                for c in ipam.Config or ()
            ),
        ),
        options=n.Options or {},
        labels=n.Labels or {},
        peers=tuple(Peer(name=p.Name, address=p.IP) for p in n.Peers or ()),
        endpoints=tuple(_endpoint(k, e, node_id) for k, e in (n.Containers or {}).items() if e is not None),
        inspected=inspected,
        created=rfc3339.parse(n.Created),
    )


def networks(data: bytes, node_id: str) -> list[Network]:
    """Decodes the network list of node ``node_id``, without endpoints.

    Raises ``BadResponse`` if ``data`` is not a list.
    """
    return [_network(n, node_id, inspected=False) for n in _NETWORKS.decode(data) if n.Id]


def network(data: bytes, node_id: str) -> Network:
    """Decodes a network's inspect response from node ``node_id``, including endpoints and peers.

    Raises ``BadResponse`` if ``data`` is not a JSON object.
    """
    return _network(_NETWORK.decode(data), node_id, inspected=True)
