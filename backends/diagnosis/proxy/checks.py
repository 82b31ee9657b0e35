"""Checks that a reverse proxy's backend is running, shares a network with the proxy, and listens on the right port."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault, see
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.proxy.model import (
    PORT_SLOT,
    TRAEFIK,
    ProxyRoute,
    ReverseProxy,
    RouteEffect,
    RouteProblem,
    Workload,
    problem,
)
from backends.model import Snapshot
from backends.state.deploy_tools import Aspect
from backends.state.overwriting import tool_advice
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import listing

_HTTP_PORTS = frozenset({80, 3000, 5000, 8000, 8080})


def likely_port(ports: Iterable[int]) -> int:
    """Guesses which of ``ports`` serves HTTP: the only port, or else the only common HTTP port; 0 if unclear."""
    distinct = set(ports)
    return next((min(one) for one in (distinct, distinct & _HTTP_PORTS) if len(one) == 1), 0)


def open_ports(listening: Mapping[int, bool]) -> list[int]:
    return sorted(port for port, is_open in listening.items() if is_open)


def misplaced(owner: Workload, labels: Mapping[str, str], why: str) -> RouteProblem:
    """Reports proxy labels that are set on a service's containers instead of on the service itself.

    The suggested fix adds the labels to the service. Adding service labels does not restart any task.
    """
    message = f"The proxy labels of {owner.name} are on its containers instead of the service: {why}."
    hint = "in the stack file, move them from labels: to deploy.labels:"
    return problem(
        FaultCause.MISPLACED_LABELS, owner, "labels on the container", message, hint, fix=owner.relabel(labels)
    )


def stopped(snapshot: Snapshot, backend: Workload, effect: RouteEffect) -> RouteProblem:
    service = snapshot.services.get(backend.key.id)
    fix = (
        Fix.of(FixEffect.SWARM, "docker service scale", f"{backend.name}=1")
        if service and service.replicas == 0
        else NO_FIX
    )
    tasks = sorted(relations(snapshot).tasks_of(backend.key.id), key=lambda one: -(one.created or 0.0))
    error = "" if fix else next((one.error for one in tasks if one.error), "")
    message = f"{backend.name} has no running task{f': {error}' if error else ''}."
    hint = "" if fix else see(command_line("dnet-tui why", backend.name))
    return problem(
        FaultCause.NO_RUNNING_TASK, backend, "no running task", message, hint, fix=fix, effect=effect, certain=False
    )


def no_shared_network(
    snapshot: Snapshot, proxy: ReverseProxy, backend: Workload, wanted: str, label: str, effect: RouteEffect
) -> RouteProblem:
    """Reports a backend that shares no network with its reverse proxy, and suggests a command that connects them.

    ``wanted`` is the network that the proxy is configured to use. If ``label`` is not empty, the command also sets that
    label on the backend, to tell the proxy which network to use.
    """
    own = [one for one in proxy.workload.networks if not one.ingress and one.is_swarm]
    users = Counter({one.name: len(relations(snapshot).services_on(one)) for one in own})
    theirs = [one.name for one in backend.networks if not one.ingress]
    advice = ""
    if wanted in theirs and not proxy.workload.is_service:
        fix = _connect(snapshot, proxy.workload, wanted)
    elif users:
        name = wanted if wanted in users else users.most_common(1)[0][0]
        fix = _connect(snapshot, backend, name, *(("--label-add", f"{label}={name}") if label else ()))
        advice = "" if backend.is_service else _advice(snapshot, backend, Aspect.NETWORKS, f"also add {name}")
    else:
        fix = _connect(snapshot, proxy.workload, wanted if wanted in theirs else theirs[0]) if theirs else NO_FIX
    return problem(
        FaultCause.PROXY_NETWORK,
        backend,
        "no shared network",
        f"{proxy.name} and {backend.name} share no network.",
        f"{proxy.name} is on {listing(list(users)) or 'no overlay network'}",
        f"{backend.name} is on {listing(theirs) or 'no overlay network'}",
        advice,
        fix=fix,
        effect=effect,
        item=proxy.name,
    )


def _connect(snapshot: Snapshot, workload: Workload, name: str, *options: str) -> Fix:
    """Attaches a service or container to the network ``name``. ``options`` apply only to a service."""
    if workload.is_service:
        return workload.update("--network-add", name, *options)
    (node_id,) = workload.node_ids
    named = (network for network in snapshot.networks.values() if network.name == name)
    if not any(network.attachable if network.is_swarm else network.node_id == node_id for network in named):
        return NO_FIX
    return Fix.of(FixEffect.DOCKER, "docker network connect", name, workload.name).on(snapshot.node_name(node_id))


def _advice(snapshot: Snapshot, workload: Workload, aspect: Aspect, action: str) -> str:
    item = snapshot.services.get(workload.key.id) or snapshot.containers.get(workload.key.id)
    return tool_advice(item, aspect, snapshot, action) if item is not None else ""


def stopped_proxy(snapshot: Snapshot, proxy: ReverseProxy) -> NetworkFault | None:
    """Reports a proxy that is a standalone container, and does not run."""
    container = snapshot.containers.get(proxy.workload.key.id)
    if container is None or container.state == "running":
        return None
    node = snapshot.node_name(container.node_id)
    message = f"The proxy {proxy.name}{node and f' on {node}'} does not run, so none of its routes work."
    fix = NO_FIX
    if container.state in ("exited", "created"):
        fix = Fix.of(FixEffect.DOCKER, "docker start", proxy.name).on(node)
    hint = see(command_line("dnet-tui why", proxy.name))
    return NetworkFault(FaultCause.NO_RUNNING_TASK, message, FaultLocation(target=proxy.name), fix, (hint,))


def wrong_port(snapshot: Snapshot, route: ProxyRoute, listening: Mapping[int, bool]) -> RouteProblem | None:
    """Reports a proxy route that forwards to a port on which the backend does not listen.

    Returns ``None`` if the port is right, or if the backend has no open ports at all.
    """
    ports, (label, value) = open_ports(listening), route.port_label
    if route.backend is None or not route.port or not ports or route.port in listening:
        return None
    port = likely_port(ports)
    message = (
        f"{route.proxy.name} sends requests to port {route.port} of {route.backend.name}, "
        f"which listens on {listing([str(one) for one in ports])}."
    )
    labelled = route.backend if route.proxy.kind == TRAEFIK else route.owner
    fix = labelled.relabel({label: value.replace(PORT_SLOT, str(port))}) if port and label else NO_FIX
    hint = f"{label} must name the port inside the container" if label else ""
    advice = _advice(snapshot, route.backend, Aspect.DOMAIN_PORT, f"set the port to {port or 'one of these'}")
    if route.is_from_file and not advice:
        advice = f"correct the port in {route.owner.name} of {route.proxy.name}"
    return problem(
        FaultCause.PORT_LABEL,
        route.backend,
        "wrong port",
        message,
        hint,
        advice,
        fix=fix or NO_FIX.warned(advice),
        effect=RouteEffect.UNREACHABLE,
        item=f"{route.proxy.name}:{route.port}",
    )
