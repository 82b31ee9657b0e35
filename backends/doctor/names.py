"""DNS faults: answers that differ from the swarm's state, and references to services with no shared network."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.measure import Measurements, expected, is_in, networks_of, service_of
from backends.faults.fault import FaultCause, FaultLocation, NetworkFault
from backends.faults.view import NetworkState
from backends.inside import responses
from backends.quoting import command_line
from backends.state.mentions import mentioned
from backends.state.relations import relations
from backends.state.wording import listing
from backends.traffic.unused import is_up

#: Causes that are fixed by recreating the tasks.
_FIXED_BY_REDEPLOY = frozenset({FaultCause.DNS_BROKEN, FaultCause.NAME_NOT_FOUND, FaultCause.STALE_ENDPOINT})


def faults(view: NetworkState, measured: Measurements) -> Iterator[NetworkFault]:
    """Finds names that do not resolve or resolve to the wrong address; one fault covers all affected nodes."""
    affected: dict[tuple[FaultCause, str, str], set[str]] = {}
    for (node, task_id), names in measured.names.items():
        if names and all(one.result in ("silent", "refused") for one in names):
            task = view.snapshot.tasks[task_id]
            service, name = view.snapshot.services[task.service_id].name, relations(view.snapshot).task_name(task)
            affected.setdefault((FaultCause.DNS_BROKEN, service, name), set()).add(node)
            continue
        for answer in names:
            cause, what = _check_answer(view, task_id, answer)
            if cause is not None:
                affected.setdefault((cause, answer.name.removeprefix("tasks."), what), set()).add(node)
    for (cause, name, what), nodes in affected.items():
        node_names = listing(sorted(map(view.name, nodes)))
        message = {
            FaultCause.DNS_BROKEN: f"Docker's name server does not answer in {what} on {node_names}.",
            FaultCause.NAME_NOT_FOUND: f"{name} is not found by name on {node_names}, though its tasks run.",
            FaultCause.AMBIGUOUS_NAME: (
                f"{name} leads to {what} on {node_names}, too: both have that name on one network."
            ),
            FaultCause.STALE_ENDPOINT: f"{name} still leads to {what} on {node_names}, which no task has any more.",
            FaultCause.FOREIGN_NAME: f"{name} leads to {what} on {node_names}, which is on none of its networks.",
        }[cause]
        node = view.name(next(iter(nodes))) if len(nodes) == 1 else ""
        fix = command_line("docker service update --force", name) if cause in _FIXED_BY_REDEPLOY else ""
        yield NetworkFault(
            cause, message, FaultLocation(node, "", name), fix, "", ("asked of 127.0.0.11 in a container there",)
        )


def _check_answer(view: NetworkState, task_id: str, answer: responses.LookupResult) -> tuple[FaultCause | None, str]:
    """Compares a DNS answer with the task and virtual IPs on the client's networks."""
    short, networks = answer.name.removeprefix("tasks."), networks_of(view, task_id)
    service = next((services[short] for network in networks if short in (services := expected(view, network))), None)
    if service is None or (answer.warning and not answer.addresses):
        return None, ""
    if answer.result == "no such name" or (answer.result == "ok" and not answer.addresses):
        return FaultCause.NAME_NOT_FOUND, ""
    own = {ip.address.partition("/")[0] for ip in service.virtual_ips} | view.held(service.id)
    for address in answer.addresses if answer.result == "ok" else ():
        if address in own:
            continue
        at = next((network for network in networks if is_in(address, network)), None)
        if at is None:
            return FaultCause.FOREIGN_NAME, address
        other = service_of(view, address, at)
        return (FaultCause.AMBIGUOUS_NAME, other.name) if other is not None else (FaultCause.STALE_ENDPOINT, address)
    return None, ""


def missing_network_faults(view: NetworkState) -> Iterator[NetworkFault]:
    """Finds services that definitely refer to a service with which they share no network."""
    index = relations(view.snapshot)
    for caller in view.snapshot.services.values():
        own = {network.id for network in index.networks_of(caller) if not network.ingress}
        for called, host in ((one.service, one.host) for one in mentioned(caller, view.snapshot)):
            theirs = [network for network in index.networks_of(called) if not network.ingress]
            if not host.sure or not own.isdisjoint(one.id for one in theirs) or not (is_up(caller) and is_up(called)):
                continue
            yield NetworkFault(
                FaultCause.NO_COMMON_NETWORK,
                f"{caller.name} names {called.name} in {host.variable}, but they share no network.",
                FaultLocation("", caller.name, called.name),
                command_line("docker service update --network-add", theirs[0].name, caller.name) if theirs else "",
                "",
                (f"{called.name} is on {listing([one.name for one in theirs]) or 'no network'}",),
            )
