"""Diagnoses a failed connection at its destination: is the container running and listening on the port?"""

from __future__ import annotations

import time
from dataclasses import replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault, see
from backends.diagnosis.faults.keeping_data import keeping_data
from backends.diagnosis.faults.moving import unused_name
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.trace import attachments
from backends.diagnosis.trace.ends import STARTING_STATES, last_failed
from backends.diagnosis.trace.evidence import LOOPBACK
from backends.diagnosis.trace.listeners import bound_ports, likely_port, refusal
from backends.diagnosis.trace.pair import HopOutcome, Pair, failed, passed, unknown
from backends.diagnosis.trace.path import as_loss, no_source_port, unreachable_node_fault
from backends.diagnosis.trace.repairs import repairs, scale_up
from backends.diagnosis.trace.report import PORT, HopResult, TraceHop
from backends.model import Service, Task
from backends.nodes.probe import responses
from backends.state.evaluation import services_health
from backends.state.placement import why_pending
from backends.state.relations import relations
from backends.state.traffic.flow import is_loopback
from backends.util.quoting import command_line
from backends.util.wording import count_of, listing, with_port

TASK, LISTENER = "task", "listener"
#: Seconds for which a task may be starting before its health check counts as the cause.
_STARTING = 15.0
#: Substrings of task errors, and the specific cause to report for each.
_TASK_ERRORS = {
    "bind: address already in use": FaultCause.PORT_CLASH,
    "port is already allocated": FaultCause.PORT_CLASH,
    "could not find an available": FaultCause.NO_ADDRESSES,  # an address, or a "non-overlapping" pool
    "overlap": FaultCause.SUBNET_OVERLAP,
}


def check_task(pair: Pair) -> HopOutcome:
    """Checks that the target of a connectivity trace has a running task or container."""
    service, index = pair.target.service, relations(pair.snapshot)
    if service is None:
        if pair.b is None:
            return pair.fail(TASK, FaultCause.NO_RUNNING_TASK, f"{pair.target.name} is not running.", fix=_start(pair))
        return passed(TASK, f"running on {pair.node(pair.b)}")
    tasks = [task for task in index.tasks_of(service.id) if task.desired_state == "running" or task.state == "running"]
    waiting = [task for task in tasks if task.state == "starting" and _has_health_check(pair, task)]
    late = [task for task in waiting if pair.view.age(task) > _STARTING]
    if waiting and (pair.b is None or late):
        if pair.b is None and pair.evidence.failed_health_check is not None:
            return failed(TASK, not_running(pair, service))
        unhealthy = (late or waiting)[0]
        name, node = index.task_name(unhealthy), pair.view.name(unhealthy.node_id)
        message = f"{name} is running, but its health check has not passed yet: until then it is not in DNS."
        evidence = (f"{name} is starting on {node}", _see_health(unhealthy, node))
        fault = pair.fault(FaultCause.NOT_HEALTHY_YET, message, *evidence, node=node)
        return failed(TASK, replace(fault, scope=(name,)))
    if pair.b is not None and pair.target.is_replica:
        return passed(TASK, f"running on {pair.node(pair.b)}")
    if pair.b is not None:
        desired = [task for task in tasks if task.desired_state == "running"]
        running = count_of(len(pair.target.endpoints), len(desired), "running")
        return passed(TASK, f"{running}; {pair.b.name} on {pair.node(pair.b)}")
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
        if age < _STARTING and last_failed(pair.snapshot, service) is not None:
            return failed(TASK, not_running(pair, service))  # the next attempt of a task that keeps failing
        message = f"{name} has been {starting.state} on {node} for {age:.0f} s and is not running yet."
        log = command_line("journalctl -u", pair.view.dockerd(starting.node_id).unit, "--since", "-5min")
        hints = ("run :doctor to check that node", see(log, node))
        return pair.fail(TASK, FaultCause.NO_RUNNING_TASK, message, *hints, node=node)
    return failed(TASK, not_running(pair, service))


def not_running(pair: Pair, service: Service) -> NetworkFault:
    """Explains why a service has no running task. The explanation quotes the most recent task error, if any."""
    health = services_health(pair.snapshot, time.time()).get(service.id)
    reason, error = (health.reason, health.error) if health is not None else ("", "")
    if not service.replicas and service.mode == "replicated":
        return pair.fault(FaultCause.NO_RUNNING_TASK, f"{service.name} is scaled to 0 replicas.", fix=scale_up(service))
    newest = last_failed(pair.snapshot, service)
    if newest is not None and pair.evidence.failed_health_check is not None:
        return _unhealthy(pair, service, newest)
    reported = newest.error if newest is not None else error
    has_exited = "exit" in reported or (newest is not None and not reported)
    if newest is not None:
        error = reported or f"its last task exited with code {newest.exit_code or 0}"
    node = pair.view.name(newest.node_id) if newest is not None and newest.node_id else ""
    why = f"{error}{f' (on {node})' if node else ''}" if error else reason
    cause = next(
        (cause for text, cause in _TASK_ERRORS.items() if text in reported.lower()), FaultCause.NO_RUNNING_TASK
    )
    more = see(command_line("docker service logs" if has_exited else "docker service ps --no-trunc", service.name))
    message = f"{service.name} has no running task{f': {why}' if why else ''}."
    return _with_repair(pair, service, pair.fault(cause, message, reason if error else "", more, node=node))


def _with_repair(pair: Pair, service: Service, fault: NetworkFault) -> NetworkFault:
    """Returns ``fault`` with suggested commands. The fault is that ``service`` has no running task.

    The most promising command becomes the fix. Up to two others are listed as alternatives.
    """
    options, placement = list(repairs(pair.snapshot, service)), why_pending(service, pair.snapshot)
    if placement is not None:
        fault = replace(fault, evidence=(placement.summary, *fault.evidence))
    if not options:
        return fault
    others = (fix.as_alternative for one in options[1:3] if (fix := keeping_data(one, pair.snapshot)))
    return replace(fault, fix=options[0], evidence=(*fault.evidence, *others))


def _see_health(task: Task, node: str) -> str:
    return see(command_line("docker inspect -f", "{{json .State.Health}}", task.container_id[:12]), node)


def _unhealthy(pair: Pair, service: Service, task: Task) -> NetworkFault:
    node, output = pair.view.name(task.node_id), pair.evidence.failed_health_check
    message = f"{service.name} has no running task: its health check fails on {node}, so Swarm keeps replacing it."
    details = (f"the check printed: {output}" if output else "", task.error, _see_health(task, node))
    return _with_repair(pair, service, pair.fault(FaultCause.NOT_HEALTHY_YET, message, *details, node=node))


def _has_health_check(pair: Pair, task: Task) -> bool:
    """Returns whether a task has a health check, from its service or its image."""
    service, container = pair.target.service, pair.snapshot.containers.get(task.container_id)
    return (service is not None and service.healthcheck is not None) or (
        container is not None and container.health != ""
    )


def _start(pair: Pair) -> Fix:
    container = pair.snapshot.containers.get(pair.target.key.id) if pair.target.key is not None else None
    if container is None:
        return NO_FIX
    return Fix.of(FixEffect.DOCKER, "docker start", container.name).on(pair.view.name(container.node_id))


def check_port(pair: Pair) -> HopOutcome:
    """Checks whether the test connection to the destination port succeeded.

    To explain a failure, it uses packet captures that show how far a test packet got.
    """
    if not pair.port:
        return _check_ping(pair)
    call, fate = pair.connection, pair.fate
    where, protocol = with_port(pair.address, pair.port), pair.evidence.protocol.upper()
    fault, seen = pair.lost(fate), fate.seen if fate is not None else ()
    if call is None:
        return unknown(PORT, "the test could not be run from the source")
    if call.stalled and not _frozen(pair):
        message = f"Connections from {pair.a.name} to {where} open, but the packets after the handshake get no reply."
        hint = "a stateful firewall may see only one direction, or lack a rule for established connections"
        rule = pair.evidence.stalls.get((pair.a.name, pair.address))
        stall = replace(rule, message=f"{message} {rule.message}") if rule is not None else None
        return failed(PORT, stall or pair.fault(FaultCause.NO_ANSWER, message, hint), f"{where} stalls")
    if call.result == "open" and fault is not None:
        message = f"Some packets from {pair.a.name} to {where} are lost: connections are slow or break."
        return failed(PORT, as_loss(pair, message, fate), f"{where} responds after {call.ms:.0f} ms", *seen)
    if call.result == "open" and call.closed:
        why = "closed before any request was sent: the server may reject this client, or a proxy may have no backend"
        symptom = f"{where} accepts connections, but closes them at once"
        return TraceHop(PORT, HopResult.UNKNOWN, symptom, (why,), symptom=symptom), None
    if call.result == "open":
        return passed(PORT, f"{protocol} {where} responds", ms=call.ms)
    if exhausted := no_source_port(pair, call, fate):
        return failed(PORT, exhausted, f"{where}: {call.result}")
    is_silent_udp = (protocol, call.result) == ("UDP", "timed out")
    if fault is not None and not (is_silent_udp and fate is not None and fate.left):
        return failed(PORT, _isolating_network(pair, fault) or fault, f"{where}: {call.result}", *seen)
    if is_silent_udp:
        if fate is not None and fate.delivered and not fate.unread and not fate.ended.is_balancer:
            return passed(PORT, f"UDP {where} accepts packets; no reply to the empty test packet, which is normal")
        why = (fate.unread or fate.where) if fate is not None else "the test packet could not be tracked"
        return unknown(PORT, f"{where} does not respond, which is common for UDP services given an empty packet", why)
    if pair.b is None and call.result == "refused":
        firewall = f"a firewall beyond {pair.node(pair.a)}"
        message = f"{where} refuses connections: nothing listens there, or {firewall} rejects them."
        return pair.fail(PORT, FaultCause.NOT_LISTENING, message)
    if call.result == "refused" and pair.b is not None and pair.b.id and pair.inside is None:
        message = f"{pair.b.name} refuses connections to port {pair.port}: nothing listens, or a rule rejects them."
        why = f"{pair.node(pair.b)} could not be inspected"
        return pair.fail(PORT, FaultCause.NOT_LISTENING, message, why, node=pair.node(pair.b))
    if call.result == "refused" or _frozen(pair) or (fate is not None and fate.delivered):
        return unknown(PORT, f"{where}: {call.result}; see 'listener' below", *seen)
    if "reset" in call.result and pair.b is not None and pair.b.id:
        message = f"{pair.b.name} accepts connections on port {pair.port} and resets them immediately."
        fault = pair.fault(FaultCause.NO_ANSWER, message, _see_log(pair))
        return failed(PORT, fault, f"{where}: {call.result}")
    why = "cause unknown: the failure is intermittent, or the test packet could not be captured"
    return pair.fail(PORT, FaultCause.NO_ANSWER, f"{where} does not respond to {pair.a.name}: {call.result}.", why)


def _check_ping(pair: Pair) -> HopOutcome:
    """Decides a trace that has no port to test."""
    ping, fate = pair.evidence.ping(pair.a, pair.address), pair.fate
    if ping is not None and ping.result == "ok":
        if pair.target.host or pair.target.is_node or pair.inside is not None:
            return passed(PORT, f"{pair.address} responds to ping; no port given", ms=ping.ms)
        return unknown(PORT, f"{pair.address} responds to ping, but its listening ports could not be read")
    if fate is not None and fate.certain and (fault := pair.lost(fate)):
        fault = _isolating_network(pair, fault) or fault
        return failed(PORT, fault, f"{pair.address} does not respond to ping", *fate.seen)
    if ping is None:
        return unknown(PORT, "no port given, and none found")
    symptom = f"{pair.address} does not respond to ping, and there is no port to test"
    return TraceHop(PORT, HopResult.UNKNOWN, symptom, symptom=symptom), None


def _isolating_network(pair: Pair, fault: NetworkFault) -> NetworkFault | None:
    """Explains a firewall drop between two containers if their bridge network has ``enable_icc=false``.

    ``fault`` blames the firewall rule that Docker added for that option. The returned copy blames the option itself.
    Returns ``None`` if the option is not the cause.
    """
    option = "com.docker.network.bridge.enable_icc"
    if fault.cause is not FaultCause.FIREWALL or fault.fix or pair.b is None:
        return None
    if not pair.networks or pair.networks[0].options.get(option) != "false":
        return None
    name = pair.networks[0].name
    # Docker's DNS answers from the alphabetically first network, so the new name has to sort before the old one.
    new = unused_name(pair.snapshot, f"0-{name}")
    connect = (Fix.of(FixEffect.DOCKER, "docker network connect", new, end.name) for end in (pair.a, pair.b))
    fix = Fix.chain(Fix.of(FixEffect.DOCKER, "docker network create", new), *connect)
    message = f"{name} isolates its containers: it was created with enable_icc=false."
    hint = "connect both to a network without that option, and use the target's name"
    # On another network, the target has another address.
    fault = fault.with_steps(NO_FIX if pair.target.address else fix)
    return replace(fault, message=message, evidence=(*fault.evidence, hint))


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
    if not pair.port:
        return passed(LISTENER, "not needed: no port given, and none found")
    protocol, other_protocol = pair.evidence.protocol, "udp" if pair.evidence.protocol == "tcp" else "tcp"
    listeners, ports = _listeners(target, pair), bound_ports(target, protocol)
    if (cause := refusal(ports, pair.port)) is None:
        if (call := pair.connection) is not None and call.result == "refused":
            return failed(LISTENER, refused_fault(pair, pair.address))
        listener = next(one for one in listeners if not is_loopback(one.local))
        return passed(LISTENER, f"{listener.process or 'a process'} listens on {_format_socket(listener)} in {name}")
    if cause is FaultCause.LISTENS_ON_LOOPBACK:
        message = f"{listeners[0].process or 'The process'} in {name} listens on {_format_socket(listeners[0])} only."
        hint = "it accepts no connections from outside the container: it must listen on 0.0.0.0"
        return pair.fail(LISTENER, cause, message, hint, fix=Fix(node=node), node=node)
    if left := attachments.lost_listener(pair):
        return failed(LISTENER, left)
    same_number = [f"{other_protocol.upper()} {pair.port}"] if pair.port in bound_ports(target, other_protocol) else []
    if cause is FaultCause.WRONG_PORT or same_number:
        others = listing([*same_number, *map(str, sorted(ports))])
        message = f"Nothing listens on {protocol.upper()} port {pair.port} in {name}, only on {others}."
        fix = _republish(pair, likely_port(ports)) if ports else NO_FIX
        return pair.fail(LISTENER, FaultCause.WRONG_PORT, message, fix=fix, node=node)
    age_note = f"; it started {target.seconds:.0f} s ago" if target.seconds < 60 else ""
    message = f"Nothing listens on port {pair.port} in {name}{age_note}."
    return pair.fail(LISTENER, cause, message, _see_log(pair), node=node)


def _see_log(pair: Pair) -> str:
    assert pair.b is not None
    return see(command_line("docker logs --tail 50", pair.b.id[:12]), pair.node(pair.b))


def _frozen_fault(pair: Pair) -> NetworkFault:
    """Diagnoses a destination container that listens on the port, but is frozen or too busy to respond."""
    assert pair.b is not None
    name, node, id = pair.b.name, pair.node(pair.b), pair.b.id[:12]
    after = pair.evidence.after.get(pair.b.id)
    if (after is not None and after.stopped) or (pair.inside is not None and pair.inside.stopped):
        message = f"{name} is frozen: it never responds to connections."
        # docker kill would signal only the first process.
        resume = Fix.quoted(FixEffect.RESUME, f"kill -CONT $({command_line('docker top', id)} -o pid | sed 1d)")
        fix = Fix.of(FixEffect.UNPAUSE, "docker unpause", id).branch("||", resume)
        return pair.fault(FaultCause.PROCESS_FROZEN, message, fix=fix.on(node), node=node)
    what = "reading packets" if pair.evidence.protocol == "udp" else "accepting connections"
    for process, limit in (after or pair.inside or responses.ContainerNetState()).without_descriptors.items():
        message = f"{process} in {name} is not {what}: it has used all its {limit} file descriptors (EMFILE)."
        hint = "it may leak connections; if it needs more, raise its nofile ulimit"
        return pair.fault(FaultCause.PROCESS_FROZEN, message, hint, _see_log(pair), node=node)
    message = f"The process in {name} is not {what}: the socket's queue is backing up."
    return pair.fault(FaultCause.PROCESS_FROZEN, message, _see_log(pair), node=node)


def refused_fault(pair: Pair, address: str) -> NetworkFault:
    """Explains why the destination container refuses connections to ``address``, although a process listens on the
    port.

    For example, the process may listen only on IPv6, or on another of the container's addresses.
    """
    assert pair.b is not None
    listeners = _listeners(pair.inside, pair) if pair.inside is not None else []
    if not listeners:
        return pair.fault(FaultCause.NO_ANSWER, f"{pair.b.name} refuses connections to port {pair.port}.")
    name, node, program = pair.b.name, pair.node(pair.b), listeners[0].process or "The process"
    own = pair.evidence.connected.get((pair.b.name, LOOPBACK, pair.port))
    if (
        ":" not in address
        and all(":" in one.local for one in listeners)
        and own is not None
        and own.result == "refused"
    ):
        message = f"{program} in {name} listens on IPv6 only, but the client uses IPv4."
        return pair.fault(
            FaultCause.ADDRESS_FAMILY, message, "it must listen on 0.0.0.0 too", fix=Fix(node=node), node=node
        )
    cause = refusal({pair.port: [one.local for one in listeners]}, pair.port, address)
    if cause is FaultCause.ADDRESS_FAMILY:
        message = f"{program} in {name} listens on IPv4 only, but the client uses IPv6."
        return pair.fault(cause, message, "it must listen on [::] too", fix=Fix(node=node), node=node)
    if cause is not None:
        message = (
            f"{program} in {name} listens on {listing([_format_socket(one) for one in listeners])} only, "
            f"not on {address}."
        )
        hint = "it must listen on 0.0.0.0 to be reachable on all its networks"
        return pair.fault(cause, message, hint, fix=Fix(node=node), node=node)
    message = (
        f"{with_port(address, pair.port)} refuses connections although {program} listens there: it has just started, "
        "or a rule rejects them."
    )
    return pair.fault(FaultCause.NO_ANSWER, message, fix=Fix(node=node), node=node)


def _republish(pair: Pair, port: int) -> Fix:
    """Returns a ``docker service update`` command that points a published port at a different container port.

    ``pair.port`` is the current container port, and ``port`` is the new one. For example, the command may change
    ``8080:80`` to ``8080:3000``. Returns no fix if the current port is not published.
    """
    service = pair.target.service
    wanted, ports = (pair.port, pair.evidence.protocol), service.ports if service and pair.target.is_node else ()
    published_port = next((one for one in ports if (one.target, one.protocol) == wanted), None)
    if service is None or published_port is None or not published_port.published:
        return NO_FIX
    options = f"published={published_port.published},protocol={published_port.protocol},mode={published_port.mode}"
    old, new = f"{options},target={published_port.target}", f"{options},target={port}"
    return Fix.of(
        FixEffect.REPLACE_TASKS, "docker service update --publish-rm", old, "--publish-add", new, service.name
    )


def _format_socket(listener: responses.Socket) -> str:
    return with_port(listener.local, listener.port)
