"""Faults of names: what resolvers answer beside what the swarm says, and names that no network leads to."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.measure import Tried, expected, is_in, networks_of, service_of
from backends.faults.fault import Cause, Fault, Where
from backends.faults.view import View
from backends.inside import answers
from backends.quoting import command_line
from backends.state.mentions import mentioned
from backends.state.relations import relations
from backends.state.wording import listing
from backends.traffic.unused import is_up

#: Causes that end when the tasks are made anew.
_RENEWED = frozenset({Cause.DNS_BROKEN, Cause.NAME_NOT_FOUND, Cause.STALE_ENDPOINT})


def faults(view: View, tried: Tried) -> Iterator[Fault]:
    """Finds names that are not found, or lead to strangers, each once for all nodes where it is so."""
    found: dict[tuple[Cause, str, str], set[str]] = {}
    for (node, task_id), names in tried.names.items():
        if names and all(one.result in ("silent", "refused") for one in names):
            task = view.snapshot.tasks[task_id]
            service, name = view.snapshot.services[task.service_id].name, relations(view.snapshot).task_name(task)
            found.setdefault((Cause.DNS_BROKEN, service, name), set()).add(node)
            continue
        for one in names:
            cause, what = _judge(view, task_id, one)
            if cause is not None:
                found.setdefault((cause, one.name.removeprefix("tasks."), what), set()).add(node)
    for (cause, name, what), nodes in found.items():
        places = listing(sorted(map(view.name, nodes)))
        sentence = {
            Cause.DNS_BROKEN: f"Docker's name server does not answer in {what} on {places}.",
            Cause.NAME_NOT_FOUND: f"{name} is not found by name on {places}, though its tasks run.",
            Cause.AMBIGUOUS_NAME: f"{name} leads to {what} on {places}, too: both have that name on one network.",
            Cause.STALE_ENDPOINT: f"{name} still leads to {what} on {places}, which no task has any more.",
            Cause.FOREIGN_NAME: f"{name} leads to {what} on {places}, which is on none of its networks.",
        }[cause]
        node = view.name(next(iter(nodes))) if len(nodes) == 1 else ""
        mend = command_line("docker service update --force", name) if cause in _RENEWED else ""
        yield Fault(cause, sentence, Where(node, "", name), mend, "", ("asked of 127.0.0.11 in a container there",))


def _judge(view: View, task_id: str, one: answers.Named) -> tuple[Cause | None, str]:
    """Compares an answer with the tasks and virtual addresses on the networks of the asker."""
    short, networks = one.name.removeprefix("tasks."), networks_of(view, task_id)
    service = next((known[short] for network in networks if short in (known := expected(view, network))), None)
    if service is None or (one.warning and not one.addresses):
        return None, ""
    if one.result == "no such name" or (one.result == "ok" and not one.addresses):
        return Cause.NAME_NOT_FOUND, ""
    own = {ip.address.partition("/")[0] for ip in service.virtual_ips} | view.held(service.id)
    for address in one.addresses if one.result == "ok" else ():
        if address in own:
            continue
        at = next((network for network in networks if is_in(address, network)), None)
        if at is None:
            return Cause.FOREIGN_NAME, address
        other = service_of(view, address, at)
        return (Cause.AMBIGUOUS_NAME, other.name) if other is not None else (Cause.STALE_ENDPOINT, address)
    return None, ""


def apart(view: View) -> Iterator[Fault]:
    """Finds services that surely name one that they share no network with."""
    index = relations(view.snapshot)
    for caller in view.snapshot.services.values():
        own = {network.id for network in index.networks_of(caller) if not network.ingress}
        for called, host in ((one.service, one.host) for one in mentioned(caller, view.snapshot)):
            theirs = [network for network in index.networks_of(called) if not network.ingress]
            if not host.sure or not own.isdisjoint(one.id for one in theirs) or not (is_up(caller) and is_up(called)):
                continue
            yield Fault(
                Cause.NO_COMMON_NETWORK,
                f"{caller.name} names {called.name} in {host.variable}, but they share no network.",
                Where("", caller.name, called.name),
                command_line("docker service update --network-add", theirs[0].name, caller.name) if theirs else "",
                "",
                (f"{called.name} is on {listing([one.name for one in theirs]) or 'no network'}",),
            )
