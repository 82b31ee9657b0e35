"""Finds problems in the IPVS load balancers that forward services' virtual IPs to their tasks on each node."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.entering import in_named
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault, node_fault
from backends.diagnosis.faults.names import with_stale_record_fix
from backends.diagnosis.faults.node import ENABLE_FORWARDING
from backends.diagnosis.faults.view import NetworkState
from backends.model import Network, Service
from backends.state.relations import relations
from backends.util.wording import listing


def faults(view: NetworkState) -> Iterator[NetworkFault]:
    """Yields problems with the load balancers behind services' virtual IPs.

    A load balancer may have IP forwarding turned off, lack a running task's address, or keep an address that no task
    has.
    """
    for (node_id, network_id), balancer in view.balancers.items():
        network = view.snapshot.networks.get(network_id)
        if network is None or not balancer.has_ipvs or not (balancer.marked or balancer.targets):
            continue
        name, namespace = view.name(node_id), network.balancer_namespace
        if not balancer.forwards:
            message = f"The load balancer of {network.name} on {name} does not forward: virtual IPs time out there."
            fix = in_named(view.dockerd(node_id).netns_dir, namespace, ENABLE_FORWARDING)
            evidence = (f"net.ipv4.ip_forward is 0 in {namespace}", "the task IPs still respond")
            yield node_fault(FaultCause.VIP_FORWARDING, name, message, *evidence, fix=fix, network=network_id)
        for service in relations(view.snapshot).services_on(network):
            yield from _of_service(view, node_id, network, service)


def _of_service(view: NetworkState, node_id: str, network: Network, service: Service) -> Iterator[NetworkFault]:
    balancer, name = view.balancers[node_id, network.id], view.name(node_id)
    virtual = next((v.address.partition("/")[0] for v in service.virtual_ips if v.network_id == network.id), "")
    running = {address for task, address in view.settled_tasks(network) if task.service_id == service.id}
    ports = [f"{port.published}/{port.protocol}" for port in service.ports if port.mode == "ingress"]
    for key in ports if network.ingress else [virtual]:
        if key not in balancer.marked and key not in balancer.targets:
            continue  # this node has no task on it
        frontend = f"port {key}" if network.ingress else f"virtual IP {virtual}"
        targets = set(balancer.targets.get(key, ()))
        start, where = f"On {name}, {frontend} of {service.name}", FaultLocation(name, "", service.name)
        fault = partial(NetworkFault, where=where, networks=frozenset({network.id}), item=key)
        if running and not targets:
            # New tasks do not help: Docker builds an IPVS service only for the first backend that it knows of.
            yield fault(
                FaultCause.VIP_WITHOUT_TASKS,
                f"{start} has no backends, although tasks are running.",
                fix=view.engine_restart(name),
                evidence=(f"ipvsadm -L in {network.balancer_namespace} lists no backends",),
            )
        elif stale := sorted(targets - view.task_addresses(service.id, network.id)):
            message = f"{start} still points to {listing(stale)}, which no task uses any more."
            stale_fault = fault(
                FaultCause.STALE_ENDPOINT,
                message,
                evidence=("some requests fail while others succeed",),
                item=" ".join((key, *stale)),
            )
            yield with_stale_record_fix(view, stale_fault, service, stale, node_id)
