"""The cause that a trace names, from evidence alone."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec import structs
from msgspec.structs import replace as changed

from backends.diagnosis.faults import rules
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.trace import suspects
from backends.diagnosis.trace.ends import end_of, published
from backends.diagnosis.trace.evaluate import report
from backends.diagnosis.trace.evidence import LOOPBACK, SMALL, Evidence
from backends.diagnosis.trace.report import TraceReport, TraceVerdict
from backends.model import (
    Attachment,
    Container,
    EngineInfo,
    Key,
    Kind,
    Network,
    Node,
    PublishedPort,
    Service,
    Snapshot,
    SwarmMembership,
    Task,
    TaskAttachment,
)
from backends.model.network import Ipam, IpamConfig, Peer
from backends.nodes.probe import responses
from backends.nodes.probe.probes import NodeAccess, PrivilegeMethod

NOW = 1_700_000_000.0
ATTACHED = TaskAttachment(network_id="back", network_name="back", addresses=("10.0.1.5/24",))
HTTPD = responses.Socket(protocol="tcp", local="0.0.0.0", port=80, state="listening", process="httpd")


def network(id: str, driver: str, subnet: str, node: str = "") -> Network:
    ipam = Ipam(configs=(IpamConfig(subnet=subnet),))
    return Network(
        id=id, name=id, driver=driver, scope="local" if node else "swarm", node_id=node, attachable=True, ipam=ipam
    )


def container(name: str, node: str, on: str, address: str = "", mode: str = "") -> Container:
    attached = (Attachment(network=on, network_id=on, ipv4=f"{address}/24"),) if on else ()
    return Container(id=name, name=name, node_id=node, state="running", networks=attached, network_mode=mode)


NETWORKS = (
    network("back", "overlay", "10.0.1.0/24"),
    network("bridge", "bridge", "172.17.0.0/16", "one"),
    network("none", "null", "", "one"),
)
CONTAINERS = (
    container("web", "one", "back", "10.0.1.5"),
    container("db", "two", "back", "10.0.1.6"),
    container("old", "one", "bridge", "172.17.0.5"),
    container("older", "one", "bridge", "172.17.0.6"),
    container("side", "one", "", mode="container:old"),
    container("alone", "one", "none", mode="none"),
    container("metrics", "two", "", mode="host"),
)


def evidence_for(source: str, target: str, port: int = 80, result: str = "open") -> Evidence:
    """Evidence of a healthy path whose connection attempt ends in ``result``."""
    nodes = {
        id: Node(id=id, hostname=id, state="ready", address=f"10.9.0.{at}") for at, id in enumerate(("one", "two"))
    }
    snapshot = Snapshot(
        nodes=nodes, containers={item.id: item for item in CONTAINERS}, networks={item.id: item for item in NETWORKS}
    )
    view = NetworkState(
        snapshot,
        {id: NodeAccess(id, PrivilegeMethod.ROOT) for id in nodes},
        {id: responses.NodeNetState() for id in nodes},
        networks={(id, "back"): NETWORKS[0] for id in nodes},
        containers={
            item.id: responses.ContainerNetState(sockets=(HTTPD,), servers=("127.0.0.11",)) for item in CONTAINERS
        },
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
        connected={
            (source, host, port): responses.ConnectResult(host=host, port=port, result=result) for host in hosts
        },
        port_checks={("one", "two", "7946 tcp"): "ok"},
        pinged={(source, host, SMALL): responses.PingResult(host=host, size=SMALL, result="ok") for host in hosts}
        | {(source, host, 0): responses.PingResult(host=host, size=1450, result="ok") for host in hosts},
    )


def cause(trace: TraceReport) -> FaultCause | None:
    return trace.fault.cause if trace.fault is not None else None


@pytest.mark.parametrize(("source", "target"), [("web", "db"), ("one", "old"), ("side", "old"), ("web", "metrics")])
def test_healthy_path_has_no_fault(source: str, target: str) -> None:
    trace = report(evidence_for(source, target))
    assert (trace.verdict, cause(trace)) == (TraceVerdict.REACHED, None)


@pytest.mark.parametrize(
    ("protocol", "mode", "task", "by_doctor", "by_trace"),
    [
        ("tcp", "ingress", ("one", "running"), True, True),
        ("udp", "ingress", ("one", "running"), True, False),
        ("tcp", "host", ("two", "running"), True, True),
        ("tcp", "host", ("two", "failed"), True, True),
        ("tcp", "host", ("one", "running"), False, False),
        ("tcp", "host", ("two", "shutdown"), False, False),
    ],
)
def test_port_clash_needs_the_protocol_and_a_node_that_publishes(protocol, mode, task, by_doctor, by_trace) -> None:
    # GIVEN a program on node two that has port 80, which a service publishes for the same protocol
    evidence = evidence_for("one", "two")
    service = Service(id="s", name="s", ports=(PublishedPort(published=80, target=80, protocol=protocol, mode=mode),))
    tasks = {"t": Task(id="t", service_id="s", node_id=task[0], state=task[1])}
    state = responses.NodeNetState(sockets=(structs.replace(HTTPD, protocol=protocol),))
    snapshot = replace(evidence.view.snapshot, services={"s": service}, tasks=tasks)
    view = replace(evidence.view, snapshot=snapshot, nodes={**evidence.view.nodes, "two": state})

    assert any(one.cause is FaultCause.PORT_CLASH for one in rules.faults(view)) is by_doctor
    assert (cause(report(replace(evidence, view=view))) is FaultCause.PORT_CLASH) is by_trace


def test_unresponsive_node_is_the_root_cause() -> None:
    # GIVEN a node that was cut off, which the swarm still takes for ready
    evidence = evidence_for("web", "db", result="timed out")
    view = replace(evidence.view, nodes={"one": responses.NodeNetState()}, networks={("one", "back"): NETWORKS[0]})
    dead = {("one", "two", "7946 tcp"): "lost"}
    failed_lookups = {("web", "db"): responses.LookupResult(name="db", result="no such name")}
    reached = report(replace(evidence, view=view, port_checks=dead))
    assert cause(reached) is not FaultCause.NODE_DOWN  # its container answers a ping: only the port is closed
    silent = {
        key: responses.PingResult(host=item.host, size=item.size, result="timed out")
        for key, item in evidence.pinged.items()
    }
    trace = report(replace(evidence, view=view, port_checks=dead, lookups=failed_lookups, pinged=silent))
    assert cause(trace) is FaultCause.NODE_DOWN
    assert [hop.name for hop in trace.first.hops if hop.result == "fail"] == ["node"]


@pytest.mark.parametrize("wrong", ["one", "two"])
def test_unreachable_advertise_address_is_found_on_either_end(wrong: str) -> None:
    # GIVEN a node that advertises an address that belongs to another host on the other nodes' network
    evidence = evidence_for("web", "db", result="timed out")
    advertised, caller = "10.77.0.1", "two" if wrong == "one" else "one"
    engine = EngineInfo(swarm=SwarmMembership(node_addr=advertised))
    view = replace(evidence.view, snapshot=replace(evidence.view.snapshot, engines={wrong: engine}))
    silent = {
        key: responses.PingResult(host=item.host, size=item.size, result="timed out")
        for key, item in evidence.pinged.items()
    }
    stranger = {(caller, advertised, SMALL): responses.PingResult(host=advertised, size=SMALL, result="ok")}
    refused = {(caller, wrong, "7946 tcp"): "refused"}
    trace = report(replace(evidence, view=view, pinged={**silent, **stranger}, port_checks=refused))
    assert (cause(trace), trace.fault.fix.node if trace.fault else "") == (FaultCause.NODE_ADDRESS, wrong)


def test_name_is_not_blamed_if_its_node_advertises_an_old_address() -> None:
    # GIVEN a node that lists itself as a peer under the address that it had before DHCP changed it
    evidence = evidence_for("web", "db")
    snapshot, peers = evidence.view.snapshot, {"one": "10.9.0.0", "two": "10.9.0.99"}
    tasks = {id: Task(id=id, node_id=id, state="running", since=NOW - 600, networks=(ATTACHED,)) for id in peers}
    networks = {(id, "back"): changed(NETWORKS[0], peers=(Peer(name=id, address=own),)) for id, own in peers.items()}
    view = replace(evidence.view, snapshot=replace(snapshot, tasks=tasks), networks=networks)
    lookups = {("web", "db"): responses.LookupResult(name="db", result="no such name")}
    trace = report(replace(evidence, view=view, lookups=lookups))
    assert (cause(trace), "10.9.0.99" in trace.message) == (FaultCause.NODE_ADDRESS, True)


def test_port_without_a_listener_is_not_said_to_have_one() -> None:
    trace = report(evidence_for("web", "two", 8080, "refused"))
    assert cause(trace) is FaultCause.PORT_NOT_PUBLISHED
    assert trace.first.hops[-1].details == ("Nothing listens on port 8080 on two.",)


@pytest.mark.parametrize(("result", "shown"), [("lost", "TCP 7946: timed out"), ("refused", "TCP 7946: refused")])
def test_blocked_gossip_port_is_a_remark_while_the_overlay_works(result: str, shown: str) -> None:
    trace = report(replace(evidence_for("web", "db"), port_checks={("one", "two", "7946 tcp"): result}))
    assert (trace.verdict, cause(trace)) == (TraceVerdict.REACHED, None)
    assert [(one.cause, one.evidence) for one in trace.remarks] == [(FaultCause.GOSSIP_BLOCKED, (shown,))]


def test_default_bridge_has_no_dns() -> None:
    failed_lookups = {("old", "older"): responses.LookupResult(name="older", result="no such name")}
    trace = report(replace(evidence_for("old", "older"), lookups=failed_lookups))
    assert cause(trace) is FaultCause.NAME_NOT_FOUND
    assert "Docker's default bridge" in trace.message


@pytest.mark.parametrize(
    ("source", "target", "fix"),
    [
        ("web", "old", "docker network connect back old"),
        ("alone", "web", "docker network disconnect none alone; docker network connect back alone"),
        ("web", "alone", "docker network disconnect none alone; docker network connect back alone"),
    ],
)
def test_fix_suggests_a_network_the_other_end_can_join(source: str, target: str, fix: str) -> None:
    trace = report(evidence_for(source, target))
    assert cause(trace) is FaultCause.NO_COMMON_NETWORK
    assert trace.fault is not None
    assert str(trace.fault.fix) == fix


@pytest.mark.parametrize(
    ("local", "own", "expected"),
    [
        ("::", "refused", FaultCause.ADDRESS_FAMILY),
        ("::", "open", FaultCause.NO_ANSWER),
        ("172.18.0.3", "refused", FaultCause.LISTENS_ON_OTHER_ADDRESS),
        ("127.0.0.1", "open", FaultCause.LISTENS_ON_LOOPBACK),
    ],
)
def test_refused_port_is_explained_by_listen_address(local: str, own: str, expected: FaultCause) -> None:
    evidence = evidence_for("web", "db", result="refused")
    listener = responses.Socket(protocol="tcp", local=local, port=80, state="listening")
    view = replace(
        evidence.view, containers={**evidence.view.containers, "db": responses.ContainerNetState(sockets=(listener,))}
    )
    tried = {("db", LOOPBACK, 80): responses.ConnectResult(host=LOOPBACK, port=80, result=own)}
    assert cause(report(replace(evidence, view=view, connected={**evidence.connected, **tried}))) is expected


def test_a_udp_listener_on_the_same_port_is_named() -> None:
    evidence = evidence_for("web", "db", 53, "refused")
    listener = responses.Socket(protocol="udp", local="0.0.0.0", port=53, state="listening")
    view = replace(
        evidence.view, containers={**evidence.view.containers, "db": responses.ContainerNetState(sockets=(listener,))}
    )
    trace = report(replace(evidence, view=view))
    assert cause(trace) is FaultCause.WRONG_PORT
    assert "UDP 53" in trace.message


def test_a_container_without_its_interface_is_cut_off() -> None:
    # GIVEN the interface of db switched off, then one without the address
    evidence = evidence_for("web", "db", result="timed out")
    for up, address in ((False, "10.0.1.6/24"), (True, "10.9.9.9/24")):
        interface = responses.NetInterface(name="eth0", up=up, addresses=(address,))
        view = replace(
            evidence.view,
            containers={**evidence.view.containers, "db": responses.ContainerNetState(interfaces=(interface,))},
        )
        assert cause(report(replace(evidence, view=view))) is FaultCause.INTERFACE_DOWN


def test_an_overlay_that_is_switched_off_on_a_node_is_named() -> None:
    evidence = evidence_for("web", "db", result="timed out")
    off = responses.NetInterface(name="vxlan0", kind="vxlan", up=False)
    silent = {
        key: responses.PingResult(host=item.host, size=item.size, result="timed out")
        for key, item in evidence.pinged.items()
    }
    ran = Task(id="t", node_id="one", state="running", desired_state="running", since=NOW - 60, networks=(ATTACHED,))
    snapshot = replace(evidence.view.snapshot, tasks={"t": ran})
    view = replace(evidence.view, snapshot=snapshot, overlays={("one", "back"): responses.Overlay(interfaces=(off,))})
    trace = report(replace(evidence, view=view, pinged=silent))
    assert (cause(trace), trace.fault.fix.node if trace.fault else "") == (FaultCause.INTERFACE_DOWN, "one")


@pytest.mark.parametrize(("lost", "expected"), [(0, None), (2, None), (30, FaultCause.PACKET_LOSS)])
def test_packet_loss_threshold(lost: int, expected: FaultCause | None) -> None:
    evidence = evidence_for("web", "db")
    key = ("web", "10.0.1.6", SMALL)
    ping = responses.PingResult(host="10.0.1.6", size=SMALL, result="ok", sent=100, lost=lost)
    trace = report(replace(evidence, pinged={**evidence.pinged, key: ping}))
    assert (cause(trace), "lost" in trace.message) == (expected, lost > 0)


def test_stale_entry_of_rejoined_node_is_ignored() -> None:
    evidence = evidence_for("web", "db")
    old = Node(id="old", hostname="two", state="down", address="10.9.0.1")
    snapshot = replace(evidence.view.snapshot, nodes={"old": old, **evidence.view.snapshot.nodes})
    trace = report(replace(evidence, view=replace(evidence.view, snapshot=snapshot)))
    assert (trace.verdict, cause(trace)) == (TraceVerdict.REACHED, None)


@pytest.mark.parametrize(("target", "shares"), [("old", False), ("db", True)])
def test_failed_lookup_claims_no_shared_network(target: str, shares: bool) -> None:
    lookups = {("web", target): responses.LookupResult(name=target, result="no such name")}
    hops = repr(report(replace(evidence_for("web", target), lookups=lookups)).paths[0].hops)
    assert "does not resolve" in hops
    assert ("on a shared network" in hops) is shares


@pytest.mark.parametrize("reaches", [True, False])
def test_other_clients_are_listed_by_name_not_by_response_time(reaches: bool) -> None:
    evidence = replace(evidence_for("web", "db", result="timed out"), elsewhere={"y": reaches, "x": reaches})
    assert "x and y" in report(evidence).impact


@pytest.mark.parametrize(
    ("change", "is_broken"),
    [({}, True), ({"stalled": 0}, False), ({"remote_port": 81}, False), ({"process": ""}, False)],
)
def test_a_new_connection_does_not_vouch_for_an_existing_one(change: dict, is_broken: bool) -> None:
    evidence = evidence_for("web", "db")
    held = changed(HTTPD, port=0, state="open", remote="10.0.1.6", remote_port=80, stalled=1)
    evidence.view.containers["web"] = changed(evidence.view.containers["web"], sockets=(changed(held, **change),))
    trace = report(evidence)
    assert cause(trace) is (FaultCause.STALE_CONNECTION if is_broken else None)
    assert ("only new connections" in trace.impact) is not is_broken


@pytest.mark.parametrize(
    ("client", "server", "listener", "faults", "remarks"),
    [
        ("10.9.0.1", "172.17.0.5", "docker-proxy", 0, 0),
        ("10.9.0.1", "172.17.0.6", "docker-proxy", 1, 0),  # another container has that address now
        ("192.0.2.9", "172.17.0.6", "docker-proxy", 0, 1),
        ("10.9.0.1", "10.9.0.0", "docker-proxy", 0, 0),
        ("10.9.0.1", "10.9.0.0", "dockerd", 1, 0),
    ],
)
def test_conntrack_entries_of_a_published_udp_port(client, server, listener, faults, remarks) -> None:
    evidence = evidence_for("two", "one")
    held, socket = (("a", "172.17.0.5", 1), ("b", "172.17.0.6", 2)), changed(HTTPD, protocol="udp", process=listener)
    evidence.view.nodes["one"] = responses.NodeNetState(held=held, sockets=(socket,))
    target = replace(evidence.target, backends=evidence_for("two", "old").target.endpoints)
    trace = report(replace(evidence, target=target, protocol="udp", tracked={"one": ((client, "10.9.0.0", server),)}))
    assert (cause(trace) is FaultCause.STALE_PORT_RULE, len(trace.remarks)) == (faults, remarks)


@pytest.mark.parametrize(("listener", "says"), [("docker-proxy", "a container on"), ("nginx", "a process on")])
def test_the_port_of_an_unlisted_container_is_not_called_the_nodes_own(listener, says) -> None:
    evidence = evidence_for("two", "one")
    evidence.view.nodes["one"] = responses.NodeNetState(sockets=(changed(HTTPD, process=listener),))
    [hop] = (hop for hop in report(evidence).first.hops if hop.name == "published")
    assert hop.evidence.startswith(says)


@pytest.mark.parametrize(
    ("listener", "port", "is_read"),
    [("docker-proxy", 53, True), ("dockerd", 53, True), ("dockerd", 7946, False), ("dnsmasq", 53, False)],
)
def test_conntrack_is_read_for_the_udp_port_of_an_unlisted_container(listener, port, is_read) -> None:
    evidence = replace(evidence_for("two", "one"), protocol="udp")
    socket = changed(HTTPD, protocol="udp", port=port, process=listener)
    evidence.view.nodes["one"] = responses.NodeNetState(sockets=(socket,))
    assert suspects.is_published(evidence, port) is is_read


def test_a_host_mode_port_without_a_task_is_not_called_unpublished() -> None:
    evidence = evidence_for("one", "two", result="refused")
    service = Service(id="s", name="s", replicas=0, ports=(PublishedPort(published=80, target=80, mode="host"),))
    view = replace(evidence.view, snapshot=replace(evidence.view.snapshot, services={"s": service}))
    trace = report(replace(evidence, view=view, target=published(view.snapshot, "two", 80, "tcp")))
    assert cause(trace) is FaultCause.NO_RUNNING_TASK


def without_port(source: str = "web", target: str = "db") -> Evidence:
    evidence = evidence_for(source, target)
    evidence.ports, evidence.connected = (), {}
    evidence.view.containers[target] = responses.ContainerNetState(servers=("127.0.0.11",))
    return evidence


def test_a_container_that_listens_on_no_port_is_reached_by_ping() -> None:
    trace = report(without_port())
    assert (trace.verdict, trace.message) == (TraceVerdict.REACHED, "web reaches db by ping.")
    assert trace.impact == "nothing listens in db, so no connection was tested"


def test_without_a_port_a_lost_ping_is_not_blamed_on_the_listener() -> None:
    evidence = without_port()
    evidence.pinged = {key: changed(ping, result="timed out") for key, ping in evidence.pinged.items()}
    trace = report(evidence)
    assert (trace.verdict, cause(trace)) == (TraceVerdict.UNKNOWN, None)
    assert "10.0.1.6 does not respond to ping" in trace.message


def test_a_ping_does_not_decide_if_the_listening_ports_are_unknown() -> None:
    evidence = without_port()
    del evidence.view.containers["db"]
    assert report(evidence).verdict is TraceVerdict.UNKNOWN


def test_a_frozen_container_is_not_reached_although_its_kernel_answers_pings() -> None:
    evidence = without_port()
    evidence.view.containers["db"] = changed(evidence.view.containers["db"], stopped=True)
    assert cause(report(evidence)) is FaultCause.PROCESS_FROZEN


@pytest.mark.parametrize(
    ("service", "reason"),
    [
        (None, "only a service has one"),
        (Service(id="s", name="db", endpoint_mode="dnsrr"), "with dnsrr, the name resolves to the tasks"),
        (Service(id="s", name="db", endpoint_mode="vip"), "the connection goes straight to a task"),
    ],
)
def test_the_trace_says_why_no_virtual_ip_is_used(service: Service | None, reason: str) -> None:
    evidence = evidence_for("web", "db")
    evidence.target = replace(evidence.target, service=service)
    hops = {hop.name: hop.evidence for hop in report(evidence).first.hops}
    assert hops["virtual IP"] == f"not needed: {reason}"
