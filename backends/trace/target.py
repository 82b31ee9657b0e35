"""Diagnoses a failed connection at its destination: is the container running and listening on the port?"""

from __future__ import annotations

import time

from backends.faults.fault import FaultCause, NetworkFault
from backends.faults.node import delete_rule, rules
from backends.model import Task
from backends.probe import responses
from backends.quoting import command_line
from backends.state.evaluation import services_health
from backends.state.relations import relations
from backends.state.wording import count_of, listing
from backends.trace.ends import STARTING_STATES
from backends.trace.evidence import LOOPBACK
from backends.trace.pair import HopOutcome, Pair, failed, in_namespace, passed, unknown
from backends.trace.path import unreachable_node_fault
from backends.trace.report import PORT

TASK, LISTENER = "task", "listener"
#: Seconds for which a task may be starting before its health check counts as the cause.
_STARTING = 15.0
#: Verb for each iptables target.
_RULE_VERBS = {"DROP": "drops", "REJECT": "rejects", "REDIRECT": "redirects", "DNAT": "redirects"}


def check_task(pair: Pair) -> HopOutcome:
    """Checks that the target of a connectivity trace has a running task or container."""
    service, index = pair.target.service, relations(pair.snapshot)
    if service is None:
        if pair.b is None:
            return pair.fail(TASK, FaultCause.NO_RUNNING_TASK, f"{pair.target.name} is not running.", *_start(pair))
        return passed(TASK, f"running on {pair.node(pair.b)}")
    tasks = [task for task in index.tasks_of(service.id) if task.desired_state == "running" or task.state == "running"]
    waiting = [task for task in tasks if task.state == "starting" and _has_health_check(pair, task)]
    late = [task for task in waiting if pair.view.age(task) > _STARTING]
    if waiting and (pair.b is None or late):
        unhealthy = (late or waiting)[0]
        name, node = index.task_name(unhealthy), pair.view.name(unhealthy.node_id)
        message = f"{name} is running, but its health check has not passed yet: until then it is not in DNS."
        fix = command_line("docker inspect -f", "{{json .State.Health}}", unhealthy.container_id[:12])
        return pair.fail(
            TASK, FaultCause.NOT_HEALTHY_YET, message, fix, node, f"{name} is starting on {node}", node=node
        )
    if pair.b is not None and pair.target.is_replica:
        return passed(TASK, f"running on {pair.node(pair.b)}")
    if pair.b is not None:
        desired = [task for task in tasks if task.desired_state == "running"]
        running = count_of(len(pair.target.endpoints), len(desired), "running")
        return passed(TASK, f"{running}; {pair.b.name} on {pair.node(pair.b)}")
    health = services_health(pair.snapshot, time.time()).get(service.id)
    stuck = [task for task in tasks if task.state in ("new", "pending")]
    if stuck and (known := pair.known_fault(FaultCause.SUBNET_OVERLAP, FaultCause.NO_ADDRESSES)):
        return failed(TASK, known)
    down = {task.node_id for task in tasks if task.node_id and (stuck or task.desired_state == "running")} & {
        node.id for node in pair.snapshot.nodes.values() if node.state == "down"
    }
    if down:
        name = pair.view.name(next(iter(down)))
        return pair.fail(TASK, FaultCause.NODE_DOWN, f"{name} is down, so {service.name} is down too.", node=name)
    if starting := next((task for task in tasks if task.state in STARTING_STATES), None):
        if cut := unreachable_node_fault(pair, starting.node_id):
            return failed(TASK, cut)
        name, node = index.task_name(starting), pair.view.name(starting.node_id)
        age = pair.view.age(starting)
        message = f"{name} has been {starting.state} on {node} for {age:.0f} s and is not running yet."
        fix, hint = "journalctl -u docker --since -5min", "run :doctor to check that node"
        return pair.fail(TASK, FaultCause.NO_RUNNING_TASK, message, fix, node, hint, node=node)
    reason, error = (health.reason, health.error) if health is not None else ("", "")
    message = f"{service.name} has no running task{f': {reason}' if reason else ''}."
    fix = command_line("docker service logs", service.name)
    if not service.replicas:
        fix = command_line("docker service scale", f"{service.name}=1")
    error = error or next((task.error for task in tasks if task.error), "")
    return pair.fail(TASK, FaultCause.NO_RUNNING_TASK, message, fix, "", error)


def _has_health_check(pair: Pair, task: Task) -> bool:
    """Returns whether a task has a health check, from its service or its image."""
    service, container = pair.target.service, pair.snapshot.containers.get(task.container_id)
    return (service is not None and service.healthcheck is not None) or (
        container is not None and container.health != ""
    )


def _start(pair: Pair) -> tuple[str, str]:
    """Returns a ``docker start`` command for the destination container, and the node to run it on."""
    container = pair.snapshot.containers.get(pair.target.key.id) if pair.target.key is not None else None
    return (command_line("docker start", container.name), pair.view.name(container.node_id)) if container else ("", "")


def check_port(pair: Pair) -> HopOutcome:
    call = pair.connection
    if call is None or not pair.port:
        return unknown(PORT, "port unknown" if not pair.port else "the test could not be run from the source")
    where, protocol = f"{pair.address}:{pair.port}", pair.evidence.protocol.upper()
    if call.result == "open":
        return passed(PORT, f"{protocol} {where} responds", ms=call.ms)
    if call.result == "refused":
        if (fault := _container_firewall_fault(pair)) is not None:
            return failed(PORT, fault, f"{where} refuses connections")
        return unknown(PORT, f"{where} refuses connections; see 'listener' below")
    if "reset" in call.result:
        assert pair.b is not None  # else there is no address to call
        message = f"{pair.b.name} accepts connections on port {pair.port} and resets them immediately."
        fault = pair.fault(
            FaultCause.NO_ANSWER, message, command_line("docker logs --tail 50", pair.b.id[:12]), pair.node(pair.b)
        )
        return failed(PORT, fault, f"{where}: {call.result}")
    ping = pair.evidence.ping(pair.a, pair.address)
    if protocol == "UDP" and call.result == "timed out":
        if ping is not None and ping.result == "ok" and pair.inside is not None and _listeners(pair.inside, pair):
            return passed(PORT, f"UDP {where} accepts packets; it does not respond to empty ones")
        return unknown(PORT, f"{where} does not respond, which is common for UDP services given an empty packet")
    if ping is None or ping.result != "ok":
        return unknown(PORT, f"{where}: {call.result}; caused by an earlier hop")
    if _frozen(pair):
        return unknown(PORT, f"{where} timed out; see 'listener' below")
    return failed(PORT, _timeout_fault(pair), f"{where} timed out, although other kinds of packets arrive")


def _timeout_fault(pair: Pair) -> NetworkFault:
    """Diagnoses a TCP connection that timed out although the target container responds to ping."""
    assert pair.b is not None
    errors = pair.inside.errors.get("InCsumErrors", 0) if pair.inside is not None else 0
    sniffed = pair.evidence.sniffed.get(pair.b.node_id, responses.SniffResult())
    ends = f"tcp {pair.a.addresses.get(pair.networks[0].id) if pair.networks else ''} {pair.address}"
    tcp = {stage: count for stage, _, _, inner, count in sniffed.packets if inner == ends}
    node = pair.node(pair.b)
    if (fault := _container_firewall_fault(pair)) is not None:
        return fault
    if pair.cross_node and (errors or (tcp.get("arrived") and not tcp.get("passed"))):
        interface = next((one.name for one in pair.view.nodes[pair.a.node_id].interfaces if one.driver), "eth0")
        return pair.fault(
            FaultCause.CHECKSUM_OFFLOAD,
            f"TCP packets from {pair.node(pair.a)} are dropped on {node} as corrupt; other packets arrive.",
            command_line("ethtool -K", interface, "tx-checksum-ip-generic", "off"),
            pair.node(pair.a),
            f"{errors} packets with a bad checksum in {pair.b.name}",
            "the NIC, or a hypervisor's virtual NIC, miscalculates the checksums of VXLAN packets",
        )
    message = f"Traffic from {pair.a.name} to port {pair.port} of {pair.b.name} is dropped, but ping works."
    return pair.fault(FaultCause.FIREWALL, message, "", "", "no matching firewall rule was found on either node")


def _container_firewall_fault(pair: Pair) -> NetworkFault | None:
    """Checks whether a firewall rule inside a container blocked or redirected a connectivity test.

    Returns a description of the problem, or ``None``. Both the source and the destination container are checked.
    Docker's own rules for published ports are ignored.
    """
    for endpoint in (pair.b, pair.a):
        firewall = pair.evidence.rules.get(endpoint.id) if endpoint is not None and endpoint.id else None
        if endpoint is None or firewall is None:
            continue
        ingress = [a for id, a in endpoint.addresses.items() if (n := pair.snapshot.networks.get(id)) and n.ingress]
        for table, packets, chain, rest in rules(firewall.rules):
            own = any(f"-{flag} {address}/32" in rest for flag in "ds" for address in ingress)
            does = next((does for target, does in _RULE_VERBS.items() if f"-j {target}" in rest), "")
            concerns = f"--dport {pair.port} " in rest or ("dport" not in rest and does != "redirects")
            if packets and does and concerns and not own:
                node, direction = pair.node(endpoint), "incoming" if endpoint is pair.b else "outgoing"
                message = f"A firewall rule in {endpoint.name} {does} {direction} traffic to port {pair.port}."
                fix = in_namespace(endpoint, delete_rule(table, chain, rest))
                detail = f"{packets} packets matched it during the test"
                return pair.fault(FaultCause.FIREWALL, message, fix, node, detail, node=node)
    return None


def _frozen(pair: Pair) -> bool:
    """Returns whether the container that a connectivity test connects to seems to be hung.

    It counts as hung if its processes are suspended, or if it has not accepted connections that are queued on the
    tested port.
    """
    after = pair.evidence.after.get(pair.b.id) if pair.b is not None else None
    inside = after if after is not None and after.interfaces else pair.inside
    return inside is not None and (inside.stopped or any(one.waiting for one in _listeners(inside, pair)))


def _listeners(inside: responses.ContainerNetState, pair: Pair) -> list[responses.Socket]:
    ports = [one for one in inside.sockets if one.state == "listening" and one.protocol == pair.evidence.protocol]
    return [one for one in ports if one.port == pair.port]


def check_listener(pair: Pair) -> HopOutcome:
    """Checks that a process in the destination container listens on the port being tested.

    A process that listens only on a loopback address does not count, because the source cannot reach it.
    """
    target = pair.inside
    if pair.b is None or target is None:
        return unknown(
            LISTENER, "could not inspect its container" if pair.b is not None else "the target is not running"
        )
    name, node = pair.b.name, pair.node(pair.b)
    if _frozen(pair):
        return failed(LISTENER, _frozen_fault(pair))
    listeners = _listeners(target, pair)
    usable = [one for one in listeners if not one.local.startswith("127.") and one.local != "::1"]
    if usable and pair.connection is not None and pair.connection.result == "refused":
        return failed(LISTENER, _refused_fault(pair, usable))
    if usable:
        listener = usable[0]
        return passed(LISTENER, f"{listener.process or 'a process'} listens on {_format_socket(listener)} in {name}")
    if listeners:
        message = f"{listeners[0].process or 'The process'} in {name} listens on {_format_socket(listeners[0])} only."
        hint = "it accepts no connections from outside the container: it must listen on 0.0.0.0"
        return pair.fail(LISTENER, FaultCause.LISTENS_ON_LOOPBACK, message, "", node, hint, node=node)
    others = sorted(
        {(one.protocol != pair.evidence.protocol, one.port) for one in target.sockets if one.state == "listening"}
    )
    if (True, pair.port) in others or (others and not others[0][0]):
        ports = [str(port) for other, port in others if not other]
        if (True, pair.port) in others:
            ports = [f"{'UDP' if pair.evidence.protocol == 'tcp' else 'TCP'} {pair.port}", *ports]
        protocol = pair.evidence.protocol.upper()
        message = f"Nothing listens on {protocol} port {pair.port} in {name}, only on {listing(ports)}."
        fix = _republish(pair, others[0][1]) if not others[0][0] else ""
        return pair.fail(LISTENER, FaultCause.WRONG_PORT, message, fix, node=node)
    age_note = f"; it started {target.seconds:.0f} s ago" if target.seconds < 60 else ""
    what = f"on port {pair.port} " if pair.port else ""
    message = f"Nothing listens {what}in {name}{age_note}."
    fix = command_line("docker logs", pair.b.id[:12])
    return pair.fail(LISTENER, FaultCause.NOT_LISTENING, message, fix, node, node=node)


def _frozen_fault(pair: Pair) -> NetworkFault:
    """Diagnoses a destination container that listens on the port, but is frozen or too busy to respond."""
    assert pair.b is not None
    name, node, id = pair.b.name, pair.node(pair.b), pair.b.id[:12]
    after = pair.evidence.after.get(pair.b.id)
    if (after is not None and after.stopped) or (pair.inside is not None and pair.inside.stopped):
        message = f"{name} is frozen: connections open, but it never responds."
        fix = command_line("docker unpause", id) + command_line(" || docker kill -s CONT", id)
        return pair.fault(FaultCause.PROCESS_FROZEN, message, fix, node, node=node)
    what = "reading packets" if pair.evidence.protocol == "udp" else "accepting connections"
    message = f"The process in {name} is not {what}: the socket's queue is backing up."
    return pair.fault(FaultCause.PROCESS_FROZEN, message, command_line("docker logs --tail 50", id), node, node=node)


def _refused_fault(pair: Pair, listeners: list[responses.Socket]) -> NetworkFault:
    """Returns why a connection is refused although the port has a listener."""
    assert pair.b is not None
    name, node, program = pair.b.name, pair.node(pair.b), listeners[0].process or "The process"
    own = pair.evidence.connected.get((pair.b.name, LOOPBACK, pair.port))
    if all(":" in one.local for one in listeners) and own is not None and own.result == "refused":
        message = f"{program} in {name} listens on IPv6 only, but the client uses IPv4."
        return pair.fault(FaultCause.ADDRESS_FAMILY, message, "", node, "it must listen on 0.0.0.0 too", node=node)
    if all(one.local not in ("0.0.0.0", "::", pair.address) for one in listeners):
        message = (
            f"{program} in {name} listens on {listing([_format_socket(one) for one in listeners])} only, "
            f"not on {pair.address}."
        )
        hint = "it must listen on 0.0.0.0 to be reachable on all its networks"
        return pair.fault(FaultCause.LISTENS_ON_LOOPBACK, message, "", node, hint, node=node)
    message = (
        f"{pair.address}:{pair.port} refuses connections although {program} listens there: it has just started, "
        "or a rule rejects them."
    )
    return pair.fault(FaultCause.NO_ANSWER, message, "", node, node=node)


def _republish(pair: Pair, port: int) -> str:
    """Returns a ``docker service update`` command that points a published port at container port ``port``.

    For example, it changes ``8080:80`` to ``8080:3000`` if ``pair.port`` is 80 and ``port`` is 3000. Returns an empty
    string if ``pair.port`` is not published.
    """
    service = pair.target.service
    published_port = next((one for one in service.ports if one.target == pair.port), None) if service else None
    if service is None or published_port is None or not published_port.published:
        return ""
    new = f"published={published_port.published},target={port}"
    return command_line("docker service update --publish-rm", published_port.target, "--publish-add", new, service.name)


def _format_socket(listener: responses.Socket) -> str:
    return f"[{listener.local}]:{listener.port}" if ":" in listener.local else f"{listener.local}:{listener.port}"
