"""The cause that a trace names, from evidence alone."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.faults.fault import FaultCause
from backends.faults.view import NetworkState
from backends.inside import responses
from backends.inside.probes import NodeAccess, PrivilegeMethod
from backends.model import (
    Attachment,
    Container,
    EngineInfo,
    Key,
    Kind,
    Network,
    Node,
    Snapshot,
    SwarmMembership,
    Task,
    TaskAttachment,
)
from backends.model.network import Ipam, IpamConfig
from backends.trace.ends import end_of
from backends.trace.evaluate import report
from backends.trace.evidence import LOOPBACK, SMALL, Evidence
from backends.trace.report import TraceReport, TraceVerdict

NOW = 1_700_000_000.0
ATTACHED = TaskAttachment(network_id="back", network_name="back", addresses=("10.0.1.5/24",))
HTTPD = responses.Socket(protocol="tcp", local="0.0.0.0", port=80, state="listening", process="httpd")


def network(id: str, driver: str, subnet: str, node: str = "") -> Network:
    ipam = Ipam(configs=(IpamConfig(subnet=subnet),))
    return Network(
        id=id, name=id, driver=driver, scope="local" if node else "swarm", node_id=node, attachable=True, ipam=ipam
    )


def box(name: str, node: str, on: str, address: str = "", mode: str = "") -> Container:
    attached = (Attachment(network=on, network_id=on, ipv4=f"{address}/24"),) if on else ()
    return Container(id=name, name=name, node_id=node, state="running", networks=attached, network_mode=mode)


NETWORKS = (
    network("back", "overlay", "10.0.1.0/24"),
    network("bridge", "bridge", "172.17.0.0/16", "one"),
    network("none", "null", "", "one"),
)
BOXES = (
    box("web", "one", "back", "10.0.1.5"),
    box("db", "two", "back", "10.0.1.6"),
    box("old", "one", "bridge", "172.17.0.5"),
    box("older", "one", "bridge", "172.17.0.6"),
    box("side", "one", "", mode="container:old"),
    box("alone", "one", "none", mode="none"),
    box("metrics", "two", "", mode="host"),
)


def seen(source: str, target: str, port: int = 80, result: str = "open") -> Evidence:
    """A way where all is well, and the connection ends in ``result``."""
    nodes = {
        id: Node(id=id, hostname=id, state="ready", address=f"10.9.0.{at}") for at, id in enumerate(("one", "two"))
    }
    snapshot = Snapshot(
        nodes=nodes, containers={one.id: one for one in BOXES}, networks={one.id: one for one in NETWORKS}
    )
    view = NetworkState(
        snapshot,
        {id: NodeAccess(id, PrivilegeMethod.ROOT) for id in nodes},
        {id: responses.NodeNetState() for id in nodes},
        networks={(id, "back"): NETWORKS[0] for id in nodes},
        containers={one.id: responses.ContainerNetState(sockets=(HTTPD,), servers=("127.0.0.11",)) for one in BOXES},
        at=NOW,
    )
    a, b = (end_of(snapshot, Key(Kind.NODE if name in nodes else Kind.CONTAINER, name)) for name in (source, target))
    hosts = [*b.endpoints[0].addresses.values(), nodes[b.endpoints[0].node_id].address]
    return Evidence(
        view,
        a,
        b,
        (port,),
        lookups={(source, target): responses.LookupResult(name=target, result="ok", addresses=tuple(hosts[:1]))},
        connected={(source, host, port): responses.ConnectResult(host=host, port=port, result=result) for host in hosts}
        | {(source, host, 7946): responses.ConnectResult(host=host, port=7946, result="open") for host in hosts},
        pinged={(source, host, SMALL): responses.PingResult(host=host, size=SMALL, result="ok") for host in hosts}
        | {(source, host, 0): responses.PingResult(host=host, size=1450, result="ok") for host in hosts},
    )


def cause(found: TraceReport) -> FaultCause | None:
    return found.fault.cause if found.fault is not None else None


@pytest.mark.parametrize(("source", "target"), [("web", "db"), ("one", "old"), ("side", "old"), ("web", "metrics")])
def test_a_way_that_is_well_has_no_cause(source: str, target: str) -> None:
    found = report(seen(source, target))
    assert (found.verdict, cause(found)) == (TraceVerdict.REACHED, None)


def test_a_node_that_answers_nobody_is_the_cause_of_all_that_fails() -> None:
    # GIVEN a node that was cut off, which the swarm still takes for ready
    given = seen("web", "db", result="silent")
    view = replace(given.view, nodes={"one": responses.NodeNetState()}, networks={("one", "back"): NETWORKS[0]})
    dead = responses.ConnectResult(host="10.9.0.1", port=7946, result="silent")
    unheard = {("web", "db"): responses.LookupResult(name="db", result="no such name")}
    connected = {**given.connected, ("one", "10.9.0.1", 7946): dead}
    reached = report(replace(given, view=view, connected=connected))
    assert cause(reached) is not FaultCause.NODE_DOWN  # its container answers a ping: only the port is closed
    silent = {
        key: responses.PingResult(host=one.host, size=one.size, result="silent") for key, one in given.pinged.items()
    }
    found = report(replace(given, view=view, connected=connected, lookups=unheard, pinged=silent))
    assert cause(found) is FaultCause.NODE_DOWN
    assert [hop.name for hop in found.first.hops if hop.result == "fail"] == ["node"]


@pytest.mark.parametrize("wrong", ["one", "two"])
def test_an_address_that_no_other_node_reaches_is_named_on_either_end(wrong: str) -> None:
    # GIVEN a node that joined with an address of its own that a stranger has on the others' network
    given = seen("web", "db", result="silent")
    told, caller = "10.77.0.1", "two" if wrong == "one" else "one"
    engine = EngineInfo(swarm=SwarmMembership(node_addr=told))
    view = replace(given.view, snapshot=replace(given.view.snapshot, engines={wrong: engine}))
    silent = {
        key: responses.PingResult(host=one.host, size=one.size, result="silent") for key, one in given.pinged.items()
    }
    stranger = {(caller, told, SMALL): responses.PingResult(host=told, size=SMALL, result="ok")}
    refused = {(caller, told, 7946): responses.ConnectResult(host=told, port=7946, result="refused")}
    found = report(replace(given, view=view, pinged={**silent, **stranger}, connected={**given.connected, **refused}))
    assert (cause(found), found.fault.fix_on if found.fault else "") == (FaultCause.NODE_ADDRESS, wrong)


def test_the_default_bridge_has_no_names() -> None:
    unheard = {("old", "older"): responses.LookupResult(name="older", result="no such name")}
    found = report(replace(seen("old", "older"), lookups=unheard))
    assert cause(found) is FaultCause.NAME_NOT_FOUND
    assert "docker's own bridge" in found.message


@pytest.mark.parametrize(
    ("source", "target", "mend"),
    [
        ("web", "old", "docker network connect back old"),
        ("alone", "web", "docker network disconnect none alone; docker network connect back alone"),
        ("web", "alone", "docker network disconnect none alone; docker network connect back alone"),
    ],
)
def test_a_common_network_is_one_that_the_other_end_can_join(source: str, target: str, mend: str) -> None:
    found = report(seen(source, target))
    assert cause(found) is FaultCause.NO_COMMON_NETWORK
    assert found.fault is not None
    assert found.fault.fix == mend


@pytest.mark.parametrize(
    ("local", "own", "named"),
    [
        ("::", "refused", FaultCause.ADDRESS_FAMILY),
        ("::", "open", FaultCause.NO_ANSWER),
        ("172.18.0.3", "refused", FaultCause.LISTENS_ON_LOOPBACK),
        ("127.0.0.1", "open", FaultCause.LISTENS_ON_LOOPBACK),
    ],
)
def test_a_refused_port_is_explained_by_who_listens(local: str, own: str, named: FaultCause) -> None:
    given = seen("web", "db", result="refused")
    listener = responses.Socket(protocol="tcp", local=local, port=80, state="listening")
    view = replace(
        given.view, containers={**given.view.containers, "db": responses.ContainerNetState(sockets=(listener,))}
    )
    tried = {("db", LOOPBACK, 80): responses.ConnectResult(host=LOOPBACK, port=80, result=own)}
    assert cause(report(replace(given, view=view, connected={**given.connected, **tried}))) is named


def test_a_udp_listener_on_the_same_port_is_named() -> None:
    given = seen("web", "db", 53, "refused")
    listener = responses.Socket(protocol="udp", local="0.0.0.0", port=53, state="listening")
    view = replace(
        given.view, containers={**given.view.containers, "db": responses.ContainerNetState(sockets=(listener,))}
    )
    found = report(replace(given, view=view))
    assert cause(found) is FaultCause.WRONG_PORT
    assert "UDP 53" in found.message


def test_a_container_without_its_interface_is_cut_off() -> None:
    # GIVEN the interface of db switched off, then one without the address
    given = seen("web", "db", result="silent")
    for up, address in ((False, "10.0.1.6/24"), (True, "10.9.9.9/24")):
        card = responses.NetInterface(name="eth0", up=up, addresses=(address,))
        view = replace(
            given.view, containers={**given.view.containers, "db": responses.ContainerNetState(interfaces=(card,))}
        )
        assert cause(report(replace(given, view=view))) is FaultCause.INTERFACE_DOWN


def test_an_overlay_that_is_switched_off_on_a_node_is_named() -> None:
    given = seen("web", "db", result="silent")
    off = responses.NetInterface(name="vxlan0", kind="vxlan", up=False)
    silent = {
        key: responses.PingResult(host=one.host, size=one.size, result="silent") for key, one in given.pinged.items()
    }
    ran = Task(id="t", node_id="one", state="running", desired_state="running", since=NOW - 60, networks=(ATTACHED,))
    snapshot = replace(given.view.snapshot, tasks={"t": ran})
    view = replace(given.view, snapshot=snapshot, overlays={("one", "back"): responses.Overlay(interfaces=(off,))})
    found = report(replace(given, view=view, pinged=silent))
    assert (cause(found), found.fault.fix_on if found.fault else "") == (FaultCause.INTERFACE_DOWN, "one")


@pytest.mark.parametrize(("lost", "named"), [(0, None), (2, None), (30, FaultCause.PACKET_LOSS)])
def test_lost_packets_count_from_some_on(lost: int, named: FaultCause | None) -> None:
    given = seen("web", "db")
    key = ("web", "10.0.1.6", SMALL)
    ping = responses.PingResult(host="10.0.1.6", size=SMALL, result="ok", sent=100, lost=lost)
    assert cause(report(replace(given, pinged={**given.pinged, key: ping}))) is named


def test_the_old_entry_of_a_node_that_joined_anew_is_not_that_node() -> None:
    given = seen("web", "db")
    old = Node(id="old", hostname="two", state="down", address="10.9.0.1")
    snapshot = replace(given.view.snapshot, nodes={"old": old, **given.view.snapshot.nodes})
    found = report(replace(given, view=replace(given.view, snapshot=snapshot)))
    assert (found.verdict, cause(found)) == (TraceVerdict.REACHED, None)
