"""Checks that a reverse proxy's backend is running, shares a network with the proxy, and listens on the right port."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

from backends.diagnosis.faults.causes import FaultCause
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
from backends.state.relations import relations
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
    return problem(
        FaultCause.NO_RUNNING_TASK, backend, "no running task", message, fix=fix, effect=effect, certain=False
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
    if users:
        name = wanted if wanted in users else users.most_common(1)[0][0]
        fix = backend.update("--network-add", name, *(("--label-add", f"{label}={name}") if label else ()))
    else:
        fix = proxy.workload.update("--network-add", wanted if wanted in theirs else theirs[0]) if theirs else NO_FIX
    return problem(
        FaultCause.PROXY_NETWORK,
        backend,
        "no shared network",
        f"{proxy.name} and {backend.name} share no network.",
        f"{proxy.name} is on {listing(list(users)) or 'no overlay network'}",
        f"{backend.name} is on {listing(theirs) or 'no overlay network'}",
        fix=fix,
        effect=effect,
        item=proxy.name,
    )


def wrong_port(route: ProxyRoute, listening: Mapping[int, bool]) -> RouteProblem | None:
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
    return problem(
        FaultCause.PORT_LABEL,
        route.backend,
        "wrong port",
        message,
        hint,
        fix=fix,
        effect=RouteEffect.UNREACHABLE,
        item=f"{route.proxy.name}:{route.port}",
    )
