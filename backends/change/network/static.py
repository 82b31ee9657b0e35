"""Checks a static address, as in ``docker run --ip``, and finds out who has the addresses of an overlay."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from msgspec import json, structs

from backends.change.diagnostic import Diagnostic, error
from backends.change.network.addresses import (
    address_problem,
    has_unknown_holders,
    holders_of_addresses,
    suggested_address,
)
from backends.change.network.subnets import read_address
from backends.change.predict.inspector import Inspector
from backends.change.steps import filters, query, segment
from backends.model import Endpoint, Network, Snapshot, Task
from backends.model.spec import Spec, as_object
from backends.model.wire import network as wire_network
from backends.model.wire import task as wire_task
from backends.state.relations import relations
from backends.util.errors import BackendError

#: Maximum number of other nodes that are asked for their endpoints on an overlay.
_MAX_NODES = 8
#: The name of a task's container ends in the task's ID.
_TASK_ID_LENGTH = 25


def static_address_error(text: str, version: int, flag: str, network: Network, snapshot: Snapshot) -> Diagnostic | None:
    """Returns why a container cannot get the address ``text`` on ``network``; ``None`` if nothing is known."""
    problem, hint = address_problem(text, version, network)
    if problem:
        return error(problem, flag, hint)
    holder = holders_of_addresses(network, snapshot).get(str(read_address(text)))
    if holder is None:
        return None
    suggestion = "omit it to get the next free address"
    if free := suggested_address(network, snapshot, version):
        is_certain = not has_unknown_holders(network, snapshot)
        suggestion = f"use {free}, the next free address" if is_certain else f"try {free}"
    return error(f"Address already in use: {text} ({holder}).", flag, suggestion)


def is_certainly_taken(text: str, network: Network, snapshot: Snapshot) -> bool:
    """Returns whether the engine is sure to refuse the address ``text``, because something keeps it.

    It is not sure for a gateway that is only assumed, or for a task that is stopping: Swarm waits for its address.
    Other drivers than overlay assign addresses on each node by itself.
    """
    address = str(read_address(text))
    index = relations(snapshot)
    if network.ipam.driver != "default" or address not in holders_of_addresses(network, snapshot, assume_gateway=False):
        return False
    for container in index.containers_in(network):
        attached = index.attachment(container, network)
        if attached is None or address not in (attached.ipv4, attached.ipv6):
            continue
        if network.driver != "overlay":
            return container.node_id in ("", snapshot.node_id)
        if container.task_id and not snapshot.lacks_swarm_state:
            task = index.task_of(container)
            return task is not None and task.is_desired
    return network.driver == "overlay" or not network.is_swarm


async def read_holders(networks: Iterable[Network], inspector: Inspector) -> None:
    """Adds the tasks and endpoints of the overlays among ``networks`` to the inspector's snapshot.

    Only its own node knows the address of a load balancer. A node that cannot be asked is skipped.
    """
    overlays = [network for network in networks if network.driver == "overlay"]
    if not overlays:
        return
    # Swarm has a task without a service for each standalone container on an overlay.
    tasks, attachments = await asyncio.gather(
        *(_desired_tasks(kind, inspector) for kind in ("container", "attachment"))
    )
    if tasks is not None:
        ended = {id: task for id, task in inspector.snapshot.tasks.items() if task.is_over}
        inspector.snapshot = replace(inspector.snapshot, tasks=ended | {task.id: task for task in tasks})
    for network in overlays:
        snapshot = inspector.snapshot
        using = {task.node_id for task in relations(snapshot).tasks_in(network.id)}
        others = [id for id, node in snapshot.nodes.items() if id != snapshot.node_id and node.state == "ready"]
        node_ids = [snapshot.node_id, *sorted(others, key=lambda id: id not in using)[:_MAX_NODES]]
        responses = await asyncio.gather(*(_inspect(network, id, inspector) for id in node_ids))
        endpoints: list[Endpoint] = []
        for node_id, inspected in zip(node_ids, responses, strict=True):
            endpoints += _own_endpoints(inspected, node_id, snapshot)
        endpoints += (endpoint for inspected in responses for endpoint in _announced(inspected))
        endpoints += _standalone(attachments or (), network)  # last, because these have no names
        networks_now = {**snapshot.networks, network.id: structs.replace(network, endpoints=tuple(endpoints))}
        inspector.snapshot = replace(snapshot, networks=networks_now)


async def _desired_tasks(runtime: str, inspector: Inspector) -> Sequence[Task] | None:
    """Returns the tasks that Swarm means to keep; ``None`` if no manager can be asked."""
    snapshot = inspector.snapshot
    leaders = [node.id for node in snapshot.nodes.values() if node.is_leader]
    if not (snapshot.is_manager or leaders):
        return None
    path = f"/tasks{query(filters=filters(runtime=[runtime], **{'desired-state': ['running', 'ready']}))}"
    with suppress(BackendError):
        listed = await inspector.objects(path, "" if snapshot.is_manager else leaders[0])
        return wire_task.tasks(json.encode(listed))
    return None


def _standalone(attachments: Iterable[Task], network: Network) -> Iterator[Endpoint]:
    for task in attachments:
        addresses = (address for each in task.networks if each.network_id == network.id for address in each.addresses)
        for address in () if task.is_over else addresses:
            yield Endpoint(container_id=task.container_id, name="a container", ipv4=address, node_id=task.node_id)


async def _inspect(network: Network, node_id: str, inspector: Inspector) -> Spec:
    with suppress(BackendError):
        return as_object(await inspector.read(f"/networks/{segment(network.id)}?verbose=true", node_id))
    return {}


def _own_endpoints(inspected: Spec, node_id: str, snapshot: Snapshot) -> Iterator[Endpoint]:
    """Yields a node's endpoints, except those of tasks, which Swarm reports unless they are stopping."""
    for endpoint in wire_network.network(json.encode(inspected), node_id).endpoints:
        _, dot, task_id = endpoint.name.rpartition(".")
        is_task = bool(dot) and len(task_id) == _TASK_ID_LENGTH
        if not is_task or snapshot.lacks_swarm_state:
            yield endpoint


def _announced(inspected: Spec) -> Iterator[Endpoint]:
    """Yields the virtual IPs and containers that a node has heard of from the other nodes of an overlay."""
    for name, service in as_object(inspected.get("Services")).items():
        virtual_ip = str(as_object(service).get("VIP"))
        if read_address(virtual_ip) is not None:
            yield Endpoint(container_id="", name=f"the virtual IP of {name}", ipv4=virtual_ip)
        for task in map(as_object, as_object(service).get("Tasks") or ()):
            yield Endpoint(container_id="", name=str(task.get("Name", "")), ipv4=str(task.get("EndpointIP", "")))
