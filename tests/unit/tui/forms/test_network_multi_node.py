"""Forms for a swarm-wide macvlan and a new ingress network: their commands and validation."""

from __future__ import annotations

import msgspec

from backends.change.request import render
from backends.model import PublishedPort, Snapshot
from backends.model.ip_routes import HostInterface, KnownRoutes, NodeRoutes
from tests.unit.backends.change.world import NOW, by_id, network, node, world
from tests.unit.tui.forms.support import make, messages
from tui.forms.model import Form
from tui.forms.registry import form
from tui.forms.spec import FormData

_INTERFACES = {"mgr": "eth0", "w1": "ens5"}


def _snapshot() -> Snapshot:
    nodes = by_id(
        node("mgr", manager=True, leader=True, address="10.1.0.1"), node("w1", address="10.1.0.130"), node("w2")
    )
    return world(nodes=nodes)


def _shared(api: str = "1.41", **values: str) -> Form:
    """The form on three nodes, of which the last is down."""
    machines = tuple(
        NodeRoutes(id, id, (), (HostInterface(interface, (f"{_snapshot().nodes[id].address}/24",)),), interface)
        for id, interface in _INTERFACES.items()
    )
    spec = form("network-shared")
    engine = _snapshot().engine
    assert engine is not None
    snapshot = world(nodes=_snapshot().nodes, engine=msgspec.structs.replace(engine, api_version=api))
    filled = make(spec.for_cluster(spec, snapshot), snapshot)
    filled.load(FormData(extra=KnownRoutes(machines, (("w2", "down, skipped"),), NOW)))
    filled.fill({name.replace("_", "-"): (text,) for name, text in {"NETWORK": "lan", **values}.items()})
    return filled


def _lines(filled: Form) -> list[str]:
    assert filled.validation.request is not None, filled.findings
    return render(filled.validation.request).split(" && ")


def test_each_node_gets_its_own_ip_range_and_parent() -> None:
    # GIVEN nothing but a name
    lines = _lines(_shared())
    # THEN the upper half of the nodes' LAN is divided among them, with a range reserved for the node that is down
    head = "network create --config-only --subnet 10.1.0.0/24 --gateway 10.1.0.1 --ip-range"
    assert lines == [
        f"docker -H ssh://mgr {head} 10.1.0.128/27 --aux-address w1=10.1.0.130 --opt parent=eth0 lan-conf",
        f"docker -H ssh://w1 {head} 10.1.0.160/27 --opt parent=ens5 lan-conf",
        "docker network create --driver macvlan --attachable --scope swarm --config-from lan-conf lan",
    ]


def test_per_node_values_override_and_a_node_can_be_excluded() -> None:
    lines = _lines(_shared(kind="ipvlan", vlan="130", subnet="10.30.0.0/24", on_mgr="none", on_w1="10.30.0.16/28"))
    assert len(lines) == 2
    assert "--ip-range 10.30.0.16/28 --opt parent=ens5.130" in lines[0]
    assert "--driver ipvlan" in lines[1]


def test_the_vlan_applies_to_an_interface_that_names_none() -> None:
    lines = _lines(_shared(vlan="130", subnet="10.30.0.0/24", on_mgr="eth0.20", on_w1="ens5"))
    assert [line.split()[-2] for line in lines[:2]] == ["parent=eth0.20", "parent=ens5.130"]


def test_a_current_manager_that_is_left_out_gets_a_placeholder() -> None:
    placeholder = "docker network create --config-only --opt parent=left-out lan-conf"
    assert _lines(_shared("1.49", on_mgr="none"))[1] == placeholder
    assert placeholder not in _lines(_shared("1.48", on_mgr="none"))
    assert placeholder not in _lines(_shared("1.49"))


def test_invalid_value_gives_one_error_on_its_field() -> None:
    wrong = {
        "on-w1": ({"on_w1": "eth9"}, "w1 has no interface eth9."),
        "on-mgr": ({"on_mgr": "10.9.0.0/28"}, "10.9.0.0/28 is not within 10.1.0.0/24."),
        "vlan": ({"vlan": "5000", "subnet": "10.3.0.0/24"}, "5000 is not a valid VLAN ID."),
        "ip-range": ({"ip_range": "10.1.0.8/31"}, "10.1.0.8/31 is too small for 3 nodes."),
        "gateway": ({"gateway": "10.2.0.1"}, "10.2.0.1 is not within 10.1.0.0/24."),
        "subnet": ({"vlan": "7"}, "The subnet of VLAN 7 is unknown."),
    }
    for field, (values, message) in wrong.items():
        filled = _shared(**values)
        assert messages(filled, field) == [message]
        assert filled.validation.request is None


def test_ports_are_unpublished_while_ingress_is_replaced() -> None:
    # GIVEN one service with a port on every node, and one with a port on its own nodes only
    snapshot = world()
    first, second, *_ = snapshot.services.values()
    mesh = PublishedPort(target=80, published=8080)
    host = PublishedPort(target=81, published=8081, mode="host")
    services = [
        type(service)(id=service.id, name=service.name, ports=(port,))
        for service, port in ((first, mesh), (second, host))
    ]
    snapshot = world(services=by_id(*services), networks=by_id(network("n-ingress", "10.0.0.0/24", ingress=True)))
    filled = make("network-mesh", snapshot)
    # WHEN another MTU is set
    filled.fill({"NETWORK": ("ingress",), "subnet": ("10.0.0.0/24",), "mtu": ("1400",)})
    # THEN the current network is not a conflict, and the first service's port is unpublished during the replacement
    assert _lines(filled) == [
        f"docker service update --publish-rm 80/tcp {first.name}",
        "docker network rm ingress",
        "docker network create --driver overlay --ingress --subnet 10.0.0.0/24 "
        "--opt com.docker.network.driver.mtu=1400 ingress",
        f"docker service update --publish-add published=8080,target=80,protocol=tcp,mode=ingress {first.name}",
    ]
