"""Renders the detail pane of a published port: its service or container, its nodes, and any port conflict."""

from __future__ import annotations

from backends.model import Key, Kind
from backends.state.ports import PublishedAt
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.text.ago import plural
from tui.text.span import muted
from tui.text.symbols import state
from tui.views.details.sheet import NONE, Sheet, one_row
from tui.views.render import Detail, RenderContext


def owner_of(port: PublishedAt) -> Key:
    """Returns the key of the service or container that publishes a port."""
    return Key(Kind.SERVICE, port.service_id) if port.service_id else Key(Kind.CONTAINER, port.container_id)


def port_nodes_text(port: PublishedAt, ctx: RenderContext) -> str:
    """Describes where a port is published: ``every node``, ``6 nodes``, or the name of the only node."""
    s = ctx.snapshot
    if port.mode == "ingress":
        return "every node"
    names = [s.node_name(i) for i in port.node_ids if i]
    if not names:
        if port.mode == "container":
            return "this node"
        read = Kind.TASK in s.listed or port.service_id in s.tasks_of
        return "no nodes" if read else "nodes with a task"
    return names[0] if len(names) == 1 else plural(len(names), "node")


def port_detail(port: PublishedAt, ctx: RenderContext, cells: int) -> Detail:
    sheet = Sheet(ctx, cells)
    sheet.fact("state", state("degraded", "in conflict") if port.conflict else state("ready", "published"))
    owner_kind = "service" if port.service_id else "container"
    sheet.fact("target", f"{owner_kind} ", (port.name, "bold"), f", port {port.target}/{port.protocol}")
    sheet.fact("mode", port.mode if port.mode != "container" else "container (docker run -p)")
    nodes = [ctx.snapshot.node_name(i) for i in port.node_ids if i]
    sheet.fact("nodes", listing(nodes, max_items=12) if nodes else port_nodes_text(port, ctx))
    sheet.fact("address", port.host_ip)
    sheet.section("Conflict", port.conflict)
    sheet.section("How it works", muted(_HOW.get(port.mode, "Unknown publish mode.")))
    command = command_line("docker service inspect" if port.service_id else "docker port", port.name)
    compact = (
        one_row("target", f"{owner_kind} {port.name}, port {port.target}/{port.protocol}"),
        one_row("mode", port.mode),
        one_row("nodes", listing(nodes, max_items=6) if nodes else port_nodes_text(port, ctx), cells=cells),
        one_row("conflict", port.conflict or NONE),
    )
    return sheet.detail(f"{port.port}/{port.protocol}", compact, command)


_HOW = {
    "ingress": "Every node of the swarm accepts connections on this port, with or without a task, and the routing mesh "
    "forwards them to one of the tasks.",
    "host": "Only nodes with a task accept connections, each for its own task: two tasks cannot share a node.",
    "container": "Only this node accepts connections; its engine forwards them by NAT.",
}
