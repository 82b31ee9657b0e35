"""Derives the DNS names available to a container, and their expected addresses, from its networks and configuration."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from msgspec.structs import replace as changed

from backends.diagnosis.faults.view import SETTLE_TIME, NetworkState
from backends.diagnosis.trace.ends import TraceEndpoint
from backends.model import RUNNING, STACK_LABEL, Key, Network, Service, ServiceNetwork
from backends.state.mentions import MentionedHost, hosts, resolve_host
from backends.state.relations import relations


@dataclass(frozen=True, slots=True)
class ExpectedAddresses:
    """Addresses that a name should resolve to on one network."""

    network: Network
    virtual_ip: str = ""
    tasks: Mapping[str, str] = field(default_factory=dict)
    """Task name by IP address, for the service's steadily running tasks; for a container, its own name by address."""
    changing: Mapping[str, str] = field(default_factory=dict)
    """Task name by IP address, for tasks that are starting or have just started or stopped. DNS may or may not list
    them.
    """


@dataclass(frozen=True, slots=True)
class NameEntry:
    """A DNS name to check from inside a container.

    It is the name of a service or container, or an external host name found in the container's configuration.
    """

    name: str
    key: Key | None = None
    """Key of the service or container that has this name; ``None`` for an external host."""
    aliases: tuple[str, ...] = ()
    networks: tuple[ExpectedAddresses, ...] = ()
    """Expected addresses on each network shared with the container that looks the name up; empty if none is shared."""
    host: MentionedHost | None = None
    """Where this name appears in the configuration of the container that looks it up; ``None`` if it does not."""

    @property
    def query_names(self) -> tuple[str, ...]:
        """The names to look up in a DNS check, such as ``web`` and ``tasks.web`` for the service ``web``."""
        used = (self.host.name,) if self.host is not None else ()
        tasks = (f"tasks.{self.name}",) if any(place.virtual_ip for place in self.networks) else ()
        return tuple(dict.fromkeys((*used, self.name, *self.aliases, *tasks)))


def expected_names(
    endpoint: TraceEndpoint, own: Service | None, environment: Mapping[str, str], view: NetworkState
) -> tuple[NameEntry, ...]:
    """Returns the DNS names that a container should be able to resolve.

    Names that its configuration mentions, such as ``db`` in ``DB_HOST=db``, come first. ``environment`` holds the
    environment variables of its running processes.
    """
    entries = {one.name: one for one in _on_networks(endpoint, view)}
    by_name = {name.lower(): one.name for one in entries.values() for name in (*one.aliases, one.name)}
    networks = {network.name for network in view.snapshot.networks.values()}
    caller = _caller(endpoint, own, environment)
    for host in hosts(caller):
        plain = host.name.lower().removeprefix("tasks.").removesuffix(".")
        head, _, tail = plain.rpartition(".")
        name = by_name.get(plain) or (by_name.get(head) if tail in networks else None)
        if name is not None:
            entries[name] = replace(entries[name], host=entries[name].host or host)
        elif others := resolve_host(host.name, caller, view.snapshot):
            for one in others:
                entries.setdefault(one.name, NameEntry(one.name, one.key, host=host))
        elif host.certain and plain != "localhost" and any(sign.isalpha() for sign in tail):
            entries.setdefault(host.name, NameEntry(host.name, host=host))
    return tuple(sorted(entries.values(), key=lambda one: one.host is None))


def _caller(endpoint: TraceEndpoint, own: Service | None, environment: Mapping[str, str]) -> Service:
    """Wraps a container's settings in a ``Service`` object, so that ``mentions.hosts`` can search them for host names.

    ``own`` is the container's real service, if it has one. Labels are left out, because the container does not look up
    the host names in them. Those names are meant for tools such as a reverse proxy.
    """
    env = tuple(f"{name}={value}" for name, value in environment.items())
    if own is None:
        return Service(id=endpoint.id, env=env, networks=tuple(ServiceNetwork(target=id) for id in endpoint.addresses))
    return changed(own, env=(*own.env, *env), labels={STACK_LABEL: own.stack} if own.stack else {})


def _on_networks(endpoint: TraceEndpoint, view: NetworkState) -> Iterable[NameEntry]:
    """Returns the DNS names that the container ``endpoint`` should be able to resolve on its networks.

    There is one entry for each service and each running standalone container on those networks.
    """
    entries: dict[Key, NameEntry] = {}
    index = relations(view.snapshot)
    for id in endpoint.addresses:
        network = view.snapshot.networks.get(id)
        if network is None or network.ingress or network.name == "bridge":
            continue  # these networks have no service discovery
        for service in index.services_on(network):
            attached = (one for one in service.networks if one.target in (id, network.name))
            aliases = next((one.aliases for one in attached), ())
            _add(entries, service.name, service.key, aliases, expected_addresses(service, network, view))
        for container in index.containers_in(network):
            attachment = index.attachment(container, network)
            if attachment is None or container.task_id or container.state not in RUNNING:
                continue
            addresses = ExpectedAddresses(network, tasks={attachment.ipv4: container.name} if attachment.ipv4 else {})
            _add(entries, container.name, container.key, attachment.aliases, addresses)
    return entries.values()


def _add(
    entries: dict[Key, NameEntry], name: str, key: Key, aliases: Iterable[str], addresses: ExpectedAddresses
) -> None:
    before = entries.get(key, NameEntry(name, key))
    others = dict.fromkeys((*before.aliases, *(alias for alias in aliases if alias != name)))
    entries[key] = replace(before, aliases=tuple(others), networks=(*before.networks, addresses))


def expected_addresses(service: Service, network: Network, view: NetworkState) -> ExpectedAddresses:
    virtual = next((vip.address for vip in service.virtual_ips if vip.network_id == network.id), "")
    settled = {address for task, address in view.settled_tasks(network) if task.service_id == service.id}
    task_names = dict(_tasks(service, network, view))
    return ExpectedAddresses(
        network,
        virtual.partition("/")[0] if service.endpoint_mode == "vip" else "",
        {address: name for address, name in task_names.items() if address in settled},
        {address: name for address, name in task_names.items() if address not in settled},
    )


def _tasks(service: Service, network: Network, view: NetworkState) -> Iterator[tuple[str, str]]:
    """Yields (IP address, task name) for each of the service's tasks on ``network``.

    Tasks that just stopped are included, because DNS may still list them. A running task may have reused a stopped
    task's address. Running tasks are therefore yielded last, so that they win when the results are put in a ``dict``.
    """
    index = relations(view.snapshot)
    tasks = [one for one in index.tasks_of(service.id) if not one.is_over or view.age(one) < 2 * SETTLE_TIME]
    for task in sorted(tasks, key=lambda one: not one.is_over):
        for attachment in task.networks:
            if attachment.network_id == network.id and attachment.addresses:
                yield attachment.addresses[0].partition("/")[0], index.task_name(task)
