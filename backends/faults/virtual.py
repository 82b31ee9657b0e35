"""Faults of virtual IPs and of the load balancers behind them on each node."""

from __future__ import annotations

from collections.abc import Iterator

from backends.faults.fault import FaultCause, FaultLocation, NetworkFault
from backends.faults.view import NetworkState, balancer_of
from backends.model import Network, Service
from backends.quoting import command_line
from backends.state.relations import relations
from backends.state.wording import listing


def faults(view: NetworkState) -> Iterator[NetworkFault]:
    """Finds load balancers that do not forward, or have missing or stale backends."""
    for (node_id, network_id), balancer in view.balancers.items():
        network = view.snapshot.networks.get(network_id)
        if network is None or not balancer.balances or not balancer.marked:
            continue
        name, namespace = view.name(node_id), balancer_of(network)
        if not balancer.forwards:
            yield NetworkFault(
                FaultCause.VIP_FORWARDING,
                f"The load balancer of {network.name} on {name} forwards nothing: virtual addresses time out there.",
                FaultLocation(name),
                command_line(
                    "nsenter", f"--net=/run/docker/netns/{namespace}", "sysctl", "-w", "net.ipv4.ip_forward=1"
                ),
                name,
                (f"net.ipv4.ip_forward is 0 in {namespace}", "the tasks' own addresses answer all the same"),
                frozenset({network_id}),
            )
        for service in relations(view.snapshot).services_on(network):
            yield from _of_service(view, node_id, network, service)


def _of_service(view: NetworkState, node_id: str, network: Network, service: Service) -> Iterator[NetworkFault]:
    balancer, name = view.balancers[node_id, network.id], view.name(node_id)
    virtual = next((v.address.partition("/")[0] for v in service.virtual_ips if v.network_id == network.id), "")
    running = {address for task, address in view.settled(network) if task.service_id == service.id}
    ports = [f"{port.published}/{port.protocol}" for port in service.ports if port.mode == "ingress"]
    for key in ports if network.ingress else [virtual]:
        if key not in balancer.marked and key not in balancer.targets:
            continue  # this node has no task on it
        what = f"port {key}" if network.ingress else f"the virtual address {virtual}"
        targets = set(balancer.targets.get(key, ()))
        if running and not targets:
            yield NetworkFault(
                FaultCause.VIP_WITHOUT_TASKS,
                f"On {name} {what} of {service.name} leads to no task, though it runs.",
                FaultLocation(name, "", service.name),
                command_line("docker service update --force", service.name),
                "",
                (f"ipvsadm -L in {balancer_of(network)} lists no target",),
                frozenset({network.id}),
            )
        elif stale := targets - view.held(service.id, network.id):
            yield stale_endpoint(service.name, sorted(stale), name, what, network.id)


def stale_endpoint(service: str, stale: list[str], node: str, what: str, network_id: str) -> NetworkFault:
    """Returns the fault for addresses that are still in use as backends although no task has them."""
    return NetworkFault(
        FaultCause.STALE_ENDPOINT,
        f"On {node} {what} of {service} still leads to {listing(stale)}, which no task has any more.",
        FaultLocation(node, "", service),
        command_line("docker service update --force", service),
        "",
        ("some requests are lost, the others are answered",),
        frozenset({network_id}),
    )
