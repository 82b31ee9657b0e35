"""``dnet-tui forward``: forwards container ports to this machine until ctrl-c."""

from __future__ import annotations

from backends.model import Kind
from backends.model.api import Interest
from backends.operations.port_forwards import Forwards, is_running
from tui.actions.network.forwarding import explicit_ports
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.containers import ForwardCommand
from tui.headless.find_container import Finder
from tui.headless.settle import ConnectedCluster, contact, starts_links, wait_for_change
from tui.views.details.needed_nodes import nodes_of_slot


async def run(connection: ConnectedCluster, args: ForwardCommand) -> int:
    """Runs ``dnet-tui forward``: forwards local ports to a container until the user presses ctrl-c.

    Raises ``UsageError`` or ``BackendError``.
    """
    cluster = connection.cluster
    if len(args.positionals) < (1 if args.port else 2):
        raise UsageError("forward needs a container and a port: dnet-tui forward web --port 80 --local 8080")
    name, *texts = args.positionals
    if args.local and len(texts) > 1:
        raise UsageError("--local is for one port; to forward several, give each as PORT:LOCAL")
    try:
        port_pairs = [explicit_ports(text, args.port, args.local) for text in texts or [""]]
    except ValueError as problem:
        raise UsageError(str(problem)) from None
    forwards = Forwards(cluster, lambda forward: plain.print_message(f"{forward.listen_address}: {forward.problem}"))
    try:
        finder = Finder(cluster, args.timeout)
        container = await finder.find_one(name, args.node, needs="forwarding needs")
        node = finder.node(container)
        shown = finder.name(container)
        for port, local in port_pairs:
            added = await forwards.add(
                container.key, shown, port, local, args.address or "127.0.0.1", all_users=args.all_users
            )
            where = f" on {node}" if node else ""
            plain.print_message(
                f"forwarding {added.listen_address} to port {port} of {shown}{where}, {added.route}; ctrl-c to stop"
            )
            plain.print_message(f"local port {added.local} → container port {port}, open to {added.access}")
        if follows := starts_links(cluster) and bool(container.service_id):
            kinds = frozenset({Kind.NODE, Kind.SERVICE, Kind.CONTAINER})
            cluster.watch(Interest(kinds=kinds, services=frozenset({container.service_id})))
        running = True
        while True:
            if follows:  # the replica may have moved to a node that has not been contacted
                await contact(cluster, nodes_of_slot(cluster.snapshot, container))
            if is_running(cluster.snapshot, container) != running:
                running = not running
                plain.print_message(f"{shown} {'is running again' if running else 'has stopped'}")
            await wait_for_change(cluster)
    finally:
        forwards.close()
