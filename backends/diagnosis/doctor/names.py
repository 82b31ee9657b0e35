"""Finds DNS problems, such as a name that resolves to the wrong address.

Also finds a service whose settings refer to another service by name, although the two share no network.
"""

from __future__ import annotations

from collections.abc import Iterator

from backends.diagnosis.doctor.measure import Measurements, networks_of, resolvable_services
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.faults.names import (
    unexpected_address,
    unlisted_owner,
    with_missing_record_fix,
    with_stale_record_fix,
)
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.nodes.probe import responses
from backends.state.mentions import mentioned
from backends.state.relations import relations
from backends.state.traffic.unused import is_up
from backends.util.wording import listing


def faults(view: NetworkState, measured: Measurements) -> Iterator[NetworkFault]:
    """Finds DNS names that do not resolve, or that resolve to the wrong address.

    A problem that occurs on several nodes is reported only once.
    """
    affected: dict[tuple[FaultCause, str, str], set[str]] = {}
    for (node, task_id), names in measured.names.items():
        if names and all(lookup.result in ("timed out", "refused") for lookup in names):
            task = view.snapshot.tasks[task_id]
            service, name = view.snapshot.services[task.service_id], relations(view.snapshot).task_name(task)
            affected.setdefault((FaultCause.DNS_BROKEN, service.name, name), set()).add(node)
            continue
        for answer in names:
            cause, text = _check_answer(view, task_id, answer)
            if cause is not None:
                affected.setdefault((cause, answer.name.removeprefix("tasks."), text), set()).add(node)
    for (cause, name, text), nodes in affected.items():
        node_names = listing(sorted(map(view.name, nodes)))
        message = {
            FaultCause.DNS_BROKEN: f"Docker's DNS server does not respond in {text} on {node_names}.",
            FaultCause.NAME_NOT_FOUND: f"{name} does not resolve on {node_names}, although its tasks are running.",
            FaultCause.AMBIGUOUS_NAME: (
                f"{name} also resolves to {text} on {node_names}: something else on the same network uses that name."
            ),
            FaultCause.STALE_ENDPOINT: (
                f"{name} still resolves to {text} on {node_names}, but no task has that address any more."
            ),
            FaultCause.FOREIGN_NAME: (
                f"{name} resolves to {text} on {node_names}, but that address is outside the container's networks."
            ),
        }[cause]
        node = view.name(next(iter(nodes))) if len(nodes) == 1 else ""
        fix = (
            Fix.of(FixEffect.REPLACE_TASKS, "docker service update --force", name)
            if cause is FaultCause.DNS_BROKEN
            else NO_FIX
        )
        fault = NetworkFault(
            cause,
            message,
            FaultLocation(node, "", name),
            fix,
            ("queried 127.0.0.11 from a container there",),
            item=text,
        )
        service = next(one for one in view.snapshot.services.values() if one.name == name)
        if cause is FaultCause.STALE_ENDPOINT:
            fault = with_stale_record_fix(view, fault, service, [text], min(nodes))
        elif cause is FaultCause.NAME_NOT_FOUND:
            fault = with_missing_record_fix(view, fault, service, min(nodes))
        yield fault


def _check_answer(view: NetworkState, task_id: str, answer: responses.LookupResult) -> tuple[FaultCause | None, str]:
    """Checks that a task's DNS lookup of a service name returned that service's addresses.

    Returns (cause, detail). The cause is ``None`` if no problem was found. The detail is for the error message: the
    unexpected address, or the name of its owner if that is known.
    """
    short, networks = answer.name.removeprefix("tasks."), networks_of(view, task_id)
    service = next(
        (services[short] for network in networks if short in (services := resolvable_services(view, network))), None
    )
    if service is None or (answer.warning and not answer.addresses):
        return None, ""
    if answer.result == "no such name" or (answer.result == "ok" and not answer.addresses):
        return FaultCause.NAME_NOT_FOUND, ""
    own = {ip.address.partition("/")[0] for ip in service.virtual_ips} | view.task_addresses(service.id)
    for address in sorted(answer.addresses) if answer.result == "ok" else ():  # Docker shuffles them
        if address not in own:
            cause, other = unexpected_address(view, address, networks)
            if cause is FaultCause.STALE_ENDPOINT and (owner := unlisted_owner(view, service, address)):
                return FaultCause.AMBIGUOUS_NAME, owner
            return cause, address if other is None else other.name
    return None, ""


def missing_network_faults(view: NetworkState) -> Iterator[NetworkFault]:
    """Reports each service that refers to another service but shares no network with it.

    A reference is a host name in the service's environment, command or labels, such as ``DB_HOST=db``.
    """
    index = relations(view.snapshot)
    for caller in view.snapshot.services.values():
        own = {network.id for network in index.networks_of(caller) if not network.ingress}
        for called, host in ((one.service, one.host) for one in mentioned(caller, view.snapshot)):
            theirs = [network for network in index.networks_of(called) if not network.ingress]
            if not (host.certain and is_up(caller) and is_up(called)) or any(one.id in own for one in theirs):
                continue
            yield NetworkFault(
                FaultCause.NO_COMMON_NETWORK,
                f"{caller.name} refers to {called.name} in the variable {host.variable}, but they share no network.",
                FaultLocation("", caller.name, called.name),
                Fix.of(FixEffect.REPLACE_TASKS, "docker service update --network-add", theirs[0].name, caller.name)
                if theirs
                else NO_FIX,
                (f"{called.name} is on {listing([one.name for one in theirs]) or 'no network'}",),
                item=host.variable,
            )
