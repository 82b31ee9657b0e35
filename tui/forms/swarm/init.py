"""The form for ``docker swarm init``.

It suggests addresses from the machine's network interfaces, and checks the default address pools for overlaps.
"""

from __future__ import annotations

from backends.change.cli.flags import Section
from backends.change.swarm.requests import SwarmInit
from backends.change.verbs import verb_for
from backends.model import Key
from backends.nodes.cluster_api import Cluster
from backends.operations.joining.interfaces import addresses_of
from backends.operations.joining.machine import Facts, fetch_facts
from backends.util.errors import BackendError
from tui.forms.spec import FieldSpec, FormData, FormSpec
from tui.forms.swarm import facts

#: Fields shared with the ``swarm update`` form.
SETTINGS = {
    "autolock": FieldSpec(
        extra_help="A restarted manager stays locked until it gets the unlock key.", hint=facts.autolock_hint
    ),
    "cert-expiry": FieldSpec("Certificate expiry", "Node certificates are renewed automatically."),
    "task-history-limit": FieldSpec("Task history", "Past tasks kept for each replica."),
    "dispatcher-heartbeat": FieldSpec("Heartbeat"),
    "max-snapshots": FieldSpec("Snapshots kept"),
    "snapshot-interval": FieldSpec("Snapshot interval"),
    "external-ca": FieldSpec("External CA"),
}
FIELDS = {
    **SETTINGS,
    "advertise-addr": FieldSpec(
        "Advertise address",
        "The address or interface on which the other nodes reach this one.",
        hint=facts.advertise_hint,
        below=facts.advertise_below,
        offer=facts.advertise_offer,
        suggest=facts.address_list,
    ),
    "listen-addr": FieldSpec(
        "Listen address",
        "The address on which this manager accepts connections from nodes.",
        hint=facts.listen_hint,
        suggest=facts.listen_list,
    ),
    "data-path-addr": FieldSpec(
        "Data path address",
        "The address for container traffic between nodes; by default the advertised one.",
        hint=facts.data_hint,
        suggest=facts.address_list,
    ),
    "data-path-port": FieldSpec(
        "Data path port",
        "The UDP port for container traffic on all nodes. It cannot be changed later.",
        hint=facts.port_hint,
    ),
    "default-addr-pool": FieldSpec(
        "Address pools",
        "Overlay networks get their subnets from these. They cannot be changed later.",
        hint=facts.pool_hint,
        offer=facts.pool_offer,
        suggest=facts.pool_list,
    ),
    "default-addr-pool-mask-length": FieldSpec(
        "Subnet size", "Prefix length of overlay subnets: 24 gives about 250 addresses.", hint=facts.size_hint
    ),
    "availability": FieldSpec(
        extra_help="active accepts tasks, pause accepts no new ones, drain runs none.",
        hint=facts.availability_hint,
    ),
    "force-new-cluster": FieldSpec(
        extra_help="Only after losing quorum: keeps the swarm's state and makes this node its only manager."
    ),
}


#: An address reserved for documentation (RFC 5737), used to look up the default route. Nothing is sent to it.
_OUTSIDE = "192.0.2.1"


async def fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    """Fetches the data that the ``swarm init`` form needs: the host's interfaces, routes and ports."""
    routes = await cluster.routes.fetch(force=True)
    node_id = cluster.snapshot.node_id
    host_facts = await _facts(cluster)
    # Suggest first the address that the kernel uses as the source on the default route.
    uplink = host_facts.uplink if host_facts is not None else ""
    addresses = tuple(
        sorted(addresses_of(routes.machine(node_id)), key=lambda address: address.text != uplink or address.local_only)
    )
    values = {"advertise-addr": (addresses[0].text,)} if addresses else {}
    return FormData(
        routes=routes.routes,
        addresses=tuple((address.text, address.interface) for address in addresses),
        extra=facts.MachineNetwork(addresses, host_facts, dict(routes.missing)),
        values=values,
    )


async def _facts(cluster: Cluster) -> Facts | None:
    """Collects system information from the engine's host. Returns ``None`` if commands cannot be run there."""
    if cluster.nodes is None:
        return None
    try:
        machine = cluster.nodes.host_connector().machine(cluster.snapshot.node_id)
        return None if isinstance(machine, str) else await fetch_facts(machine, towards=_OUTSIDE)
    except BackendError:
        return None


SPEC = FormSpec(
    id="swarm-init",
    command=verb_for(SwarmInit),
    title="start a swarm",
    view="nodes",
    button="Start",
    essentials=(
        "advertise-addr",
        "listen-addr",
        "data-path-addr",
        "data-path-port",
        "default-addr-pool",
        "default-addr-pool-mask-length",
        "availability",
        "autolock",
    ),
    fields=FIELDS,
    sections={Section.BASIC: "Recovery", Section.SWARM: "Raft, tasks, CA"},
    side=facts.side,
    checks=facts.checks,
    fetch_data=fetch_data,
)
