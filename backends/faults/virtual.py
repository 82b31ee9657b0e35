"""Finds faults in the load balancer that forwards a service's virtual IP to its tasks on each node."""

from __future__ import annotations

from collections.abc import Iterator

from backends.faults.fault import FaultCause, FaultLocation, NetworkFault
from backends.faults.view import NetworkState, balancer_of
from backends.model import Network, Service
from backends.quoting import command_line
from backends.state.relations import relations
from backends.state.wording import listing


def faults(view: NetworkState) -> Iterator[NetworkFault]:
    """Yields problems with the load balancers behind services' virtual IPs.

    A load balancer may have IP forwarding turned off, lack a running task's address, or keep an address that no task
    has.
    """
    for (node_id, network_id), balancer in view.balancers.items():
        network = view.snapshot.networks.get(network_id)
        if network is None or not balancer.has_ipvs or not balancer.marked:
            continue
        name, namespace = view.name(node_id), balancer_of(network)
        if not balancer.forwards:
            yield NetworkFault(
                FaultCause.VIP_FORWARDING,
                f"The load balancer of {network.name} on {name} does not forward: virtual IPs time out there.",
                FaultLocation(name),
                command_line(
                    "nsenter", f"--net=/run/docker/netns/{namespace}", "sysctl", "-w", "net.ipv4.ip_forward=1"
                ),
                name,
                (f"net.ipv4.ip_forward is 0 in {namespace}", "the task IPs still respond"),
                frozenset({network_id}),
            )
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
        if running and not targets:
            yield NetworkFault(
                FaultCause.VIP_WITHOUT_TASKS,
                f"On {name}, {frontend} of {service.name} has no backends, although tasks are running.",
                FaultLocation(name, "", service.name),
                command_line("docker service update --force", service.name),
                "",
                (f"ipvsadm -L in {balancer_of(network)} lists no backends",),
                frozenset({network.id}),
            )
        elif stale := targets - view.task_addresses(service.id, network.id):
            yield stale_endpoint(service.name, sorted(stale), name, frontend, network.id)


def stale_endpoint(service: str, stale: list[str], node: str, what: str, network_id: str) -> NetworkFault:
    """Returns the problem to report when a load balancer still forwards to IP addresses that no task has.

    ``stale`` lists those addresses. ``what`` names what clients connect to, such as ``port 80/tcp`` or ``virtual IP
    10.0.1.2``.
    """
    return NetworkFault(
        FaultCause.STALE_ENDPOINT,
        f"On {node}, {what} of {service} still points to {listing(stale)}, which no task uses any more.",
        FaultLocation(node, "", service),
        command_line("docker service update --force", service),
        "",
        ("some requests fail while others succeed",),
        frozenset({network_id}),
    )
