"""``dnet-tui firewall``: prints the firewall rules that each node of the swarm needs. It changes nothing."""

from __future__ import annotations

import contextlib
import re
from ipaddress import ip_address

from backends.diagnosis.faults.view import NetworkState, read
from backends.diagnosis.firewall.required import FORMATS, NodeFirewall, required_traffic
from backends.model import Kind
from backends.nodes.probe import responses
from backends.nodes.probe.one_shot import OneShotProbes
from backends.util.errors import Unsupported
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.diagnosis import FirewallCommand
from tui.headless.probes import inaccessible_nodes
from tui.headless.settle import ConnectedCluster, RequiredData, settle

_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK})


_FIELDS = {
    "node node_id format commands": "",
    "detected": "The firewall that the node runs, if any",
    "read": "`true` if all its rules could be read",
}
JSON = {"": _FIELDS}


async def run(connection: ConnectedCluster, args: FirewallCommand) -> int:
    """Prints the commands that open the swarm's ports in each node's firewall. Returns the exit code.

    Raises ``BackendError`` or ``UsageError``.
    """
    if args.format not in ("", *FORMATS):
        raise UsageError(f"unknown format {args.format}; formats are {', '.join(FORMATS)}")
    cluster = connection.cluster
    await settle(cluster, RequiredData(_KINDS, required=_KINDS), args.timeout)
    snapshot = cluster.snapshot
    if not snapshot.nodes:
        raise Unsupported("This engine is not a swarm manager, so it does not know the nodes. Connect to a manager.")
    name = NetworkState(snapshot).name
    chosen = [id for id in sorted(snapshot.nodes, key=name) if args.node in ("", id, name(id))]
    if not chosen:
        raise UsageError(f"unknown node {args.node}; see dnet-tui nodes")
    # Read the ingress network, because its peer list holds the nodes' data path addresses.
    ready = [id for id, node in snapshot.nodes.items() if node.state == "ready"]
    probes = OneShotProbes(cluster.inside, snapshot.node_name)
    view = await read(
        cluster, ready, [network for network in snapshot.networks.values() if network.ingress], inside=probes
    )
    addresses = {id: _addresses(view, id) for id in sorted(snapshot.nodes, key=name)}
    for id in chosen:
        node = view.nodes.get(id, responses.NodeNetState())
        firewall = NodeFirewall(node, required_traffic(snapshot, id, addresses))
        detected, is_read = firewall.detected, id in view.nodes and not node.firewall.unread
        format = args.format or detected or "iptables"
        lines = firewall.commands(format)
        if args.json:
            about = {"node": name(id), "node_id": id, "format": format, "detected": detected}
            plain.record({**about, "read": is_read, "commands": [*lines]})
        else:
            firewall_text = (
                f"{detected} detected" if detected else "no default-deny policy found" if is_read else "rules not read"
            )
            # Some interactive shells do not treat "#" as a comment, so the heading must contain no shell syntax.
            title = re.sub(r"[^\w.:-]", "_", name(id), flags=re.ASCII)
            heading = f"# on {title}, {snapshot.nodes[id].role}: {firewall_text}"
            plain.write("\n" * (id != chosen[0]) + "".join(f"{line}\n" for line in (heading, *lines)))
        for rules in node.firewall.unread:
            plain.print_message(f"{name(id)}: not read: {rules.text}")
    unplaced = [name(id) for id, own in addresses.items() if not own]
    for text in unplaced:
        plain.print_message(f"{text}: its address is unknown, so the rules do not allow its traffic")
    missing = inaccessible_nodes((probes.outcome(view.access[id]) for id in chosen if id in view.access), snapshot)
    plain.print_skipped(missing, args.json, cluster)
    is_guessed = not args.format and any(id not in view.nodes for id in chosen)
    return 3 if unplaced or is_guessed else 0


def _addresses(view: NetworkState, node_id: str) -> list[str]:
    """Returns all IP addresses that a node uses for swarm traffic, without loopback addresses and ``0.0.0.0``.

    These are its data path address, its advertised address, and the address from which the managers see it connect.
    """
    node, addresses = view.snapshot.nodes[node_id], []
    manager = node.manager.address.rpartition(":")[0].strip("[]") if node.manager is not None else ""
    for text in dict.fromkeys((view.data_address(node_id), view.address(node_id), manager, node.address)):
        with contextlib.suppress(ValueError):
            address = ip_address(text.partition("%")[0])
            addresses += [] if address.is_unspecified or address.is_loopback else [str(address)]
    return addresses
