"""Detail view of a network: its addresses, endpoints and driver."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model import Network, Service, Snapshot
from backends.state.addresses import AddressUse
from backends.state.health import network_health
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.redaction import redacted
from backends.util.wording import listing
from tui.text.ago import ago, number, plural
from tui.text.fit import width, wrap_line
from tui.text.span import Line, line, muted
from tui.text.symbols import gauge, health_state, state, sym
from tui.views.details.network.driver_facts import driver_fact
from tui.views.details.network.endpoint import EndpointRow, endpoint_state_line, endpoints_of
from tui.views.details.sheet import NONE, Sheet, commas, host, labelled, one_row, pairs, spaced
from tui.views.render import Detail, RenderContext

#: Maximum number of rows in the detail pane's endpoint tree. The full-screen view shows all of them.
_TREE = 14
_ELSEWHERE = "other nodes unknown"


def address_use(network: Network, snapshot: Snapshot) -> tuple[AddressUse, str]:
    """Returns how many of a network's IP addresses are in use, and the text style for that number.

    The style is ``warn`` if the subnet is nearly full, ``err`` if it is full, and otherwise empty.
    """
    use = relations(snapshot).addresses(network)
    return use, {"filling": "warn", "failing": "err"}.get(network_health(network, use).state, "")


def flags(network: Network) -> str:
    """Formats a network's non-default properties, such as ``encrypted`` or ``parent eth0.120``."""
    if not network.is_swarm and network.name in BUILT_IN:
        return BUILT_IN[network.name]
    parts = [
        "routing mesh" if network.ingress else "",
        "encrypted" if network.driver == "overlay" and network.encrypted else "",
        "internal" if network.internal else "",
        "attachable" if network.attachable else "",
        "IPv6" if network.ipv6 else "",
        "config-only" if network.config_only else "",
        f"from {network.config_from}" if network.config_from else "",
        f"parent {network.options['parent']}" if network.options.get("parent") else "",
    ]
    return " ".join(part for part in parts if part)


#: The predefined networks of every engine, and their purpose.
BUILT_IN = {
    "bridge": "default network",
    "docker_gwbridge": "overlay egress",
    "host": "host network",
    "none": "loopback only",
}


def used_line(use: AddressUse, style: str = "") -> Line:
    """Formats address usage as ``12 of 253``, coloured when the subnet is filling up."""
    if use.partial:
        return ((f"? of {number(use.size)}" if use.size else "unknown", "muted"),)
    if use.size is None:
        return ((number(use.used), "muted"),) if use.used else ()
    sign = "~" if use.estimated and use.used else ""
    return ((sign, "muted"), (number(use.used), f"{style} bold" if style else ""), (f" of {number(use.size)}", "muted"))


def network_state_line(network: Network, ctx: RenderContext) -> Line:
    """Formats a network's usage: ``● in use by 2 services, 4 endpoints, on 3 nodes``."""
    h = network_health(network, relations(ctx.snapshot).addresses(network))
    if h.state in ("filling", "failing"):
        return line(health_state(h.state), f", {h.reason}")
    if network.config_only:
        return state("none", "config-only: a template for other networks")
    rows = [r for r in endpoints_of(network, ctx.snapshot) if not r.balancer]
    if relations(ctx.snapshot).is_partly_known(network):
        if not rows:
            return state("unknown", f"no endpoint on this node; {_ELSEWHERE}")
        return state("ready", f"in use by {plural(len(rows), 'endpoint')} on this node; {_ELSEWHERE}")
    services = relations(ctx.snapshot).services_on(network)
    if not rows and not services:
        return state("unknown", "use unknown") if network.has_unknown_users else state("unused", "not in use")
    nodes = {r.node_id for r in rows if r.node_id}
    users = commas(plural(len(services), "service") if services else "", plural(len(rows), "endpoint"))
    where = f", on {plural(len(nodes), 'node')}" if len(nodes) > 1 or (network.is_swarm and nodes) else ""
    return state("ready", f"in use by {users}{where}")


def network_detail(network: Network, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    """Builds a network's detail view. ``full`` selects the longer version, which has a page of its own."""
    sheet = Sheet(ctx, cells, full=full)
    sheet.fact("state", network_state_line(network, ctx))
    sheet.fact("scope", _scope(network, ctx.snapshot))
    stack_note = f", by stack {network.stack}" if network.stack else ""
    sheet.fact("created", (ago(network.created, ctx.now) or "unknown") + stack_note)
    sheet.fact("id", network.id if full else network.id[:25])
    _addresses(sheet, network)
    _tree(sheet, network)
    _driver(sheet, network)
    if full:
        sheet.facts("labels", pairs(redacted(network).labels))
        sheet.facts("options", pairs(redacted(network).options))
    compact = _compact(network, ctx, cells)
    if network.name in BUILT_IN and not network.is_swarm:
        return sheet.detail(network.name, compact, command_line("docker network inspect", network.name))
    return sheet.recreating_detail(network.name, compact, network.key, "docker network create")


def _scope(network: Network, snapshot: Snapshot) -> str:
    if not network.is_swarm:
        node = snapshot.nodes.get(network.node_id)
        return f"local to {node.name if node else 'this node'}" + (", internal" if network.internal else "")
    attach = "attachable" if network.attachable else "for services only"
    inside = "internal: no external traffic" if network.internal else "not internal"
    return "swarm, the routing mesh for published ports" if network.ingress else f"swarm, {attach}, {inside}"


def _addresses(sheet: Sheet, network: Network) -> None:
    use, style = address_use(network, sheet.ctx.snapshot)
    configs = network.ipam.configs
    if not configs and use.size is None:
        return
    if use.partial:
        sheet.head("Addresses", "usage unknown: ask a manager")
    elif use.estimated:
        sheet.head("Addresses", "estimated: not all tasks are listed")
    else:
        sheet.head("Addresses", "usage counted by dnet-tui")
    for index, config in enumerate(configs):
        bar: Line = ()
        if index == 0 and use.size and not use.partial and not network.has_unknown_users:
            text = f"  {number(use.used)} used, {number(use.free)} free"
            cells = max(8, min(30, sheet.cells - width(config.subnet) - 3 - width(text)))
            bar = line("   ", gauge(use.used, use.size, cells, style or "ok"), text)
        sheet.text(line(config.subnet, bar), hang=2)
        reserved = (labelled("reserved", f"{address} {name}") for name, address in config.aux.items())
        facts = spaced(labelled("gateway", host(config.gateway)), labelled("range", config.ip_range), *reserved)
        sheet.text(facts, hang=2)
    parts = (
        (use.virtual, "for virtual IPs"),
        (use.tasks, "for tasks"),
        (use.containers, "for containers"),
        (use.balancers, "for load balancers"),
    )
    counts = ", ".join(f"{count} {label}" for count, label in parts if count)
    sheet.note(f"on this node: {counts}" if counts and use.partial else counts)
    if network.ipam.driver not in ("", "default"):
        sheet.fact("IPAM", network.ipam.driver)


def _subnets(network: Network) -> str:
    return f"set per node, in {network.config_from}" if network.has_subnet_per_node else ", ".join(network.subnets)


def _tree(sheet: Sheet, network: Network) -> None:
    ctx = sheet.ctx
    groups = _groups(network, ctx.snapshot)
    if not groups:
        return
    partial = relations(ctx.snapshot).is_partly_known(network)
    sheet.head("Endpoints", "on this node only" if partial else f"network {sym('to')} endpoint {sym('to')} container")
    sheet.text((network.name, "bold"), (f" {network.driver}, {_subnets(network) or 'no subnet'}", "muted"))
    left = 10_000 if sheet.full else _TREE
    cut = 0
    for index, (title, members) in enumerate(groups):
        last = index == len(groups) - 1
        if left <= 0:
            cut += 1 + len(members)
            continue
        _branch(sheet, "└─ " if last else "├─ ", title)
        left -= 1
        shown = members[: max(left, 0)]
        for number_, row in enumerate(shown):
            tip = number_ == len(shown) - 1 and len(shown) == len(members)
            branch = ("   " if last else "│  ") + ("└─ " if tip else "├─ ")
            _branch(sheet, branch, _leaf(row, ctx))
        left -= len(shown)
        cut += len(members) - len(shown)
    sheet.more(cut)


def _branch(sheet: Sheet, prefix: str, text: Line) -> None:
    """Adds an entry of the tree. If it wraps, the tree's lines continue beside it."""
    below = prefix.replace("├─", "│ ").replace("└─", "  ")
    for index, part in enumerate(wrap_line(text, sheet.cells - len(prefix), indent=2)):
        sheet.rows.append(line((below if index else prefix, "line"), part))


def _groups(network: Network, snapshot: Snapshot) -> list[tuple[Line, list[EndpointRow]]]:
    """Returns the title and the endpoints of each service on the network, and then of its other containers."""
    rows = [r for r in endpoints_of(network, snapshot) if not r.balancer]
    groups: list[tuple[Line, list[EndpointRow]]] = []
    services = relations(snapshot).services_on(network)
    for service in services:
        vip = next((host(v.address) for v in service.virtual_ips if v.network_id == network.id), "")
        address = labelled("virtual IP", vip) or muted("no virtual IP")
        aliases = _aliases(relations(snapshot).aliases(service, network))
        groups.append((spaced(service.name, address, aliases), [r for r in rows if r.service_id == service.id]))
    ids = {s.id for s in services}
    others: dict[str, list[EndpointRow]] = {}
    for row in rows:
        if row.service_id not in ids:
            others.setdefault(row.container.service_name if row.container else "", []).append(row)
    standalone = others.pop("", [])
    unknown = muted("virtual IP and aliases unknown") if relations(snapshot).is_partly_known(network) else ()
    groups += [(spaced(name, unknown), members) for name, members in sorted(others.items())]
    if standalone:
        is_certain = all(row.task or row.container for row in standalone)
        groups.append((muted("standalone containers" if is_certain else "other endpoints"), standalone))
    return groups


def _aliases(aliases: Sequence[str]) -> Line:
    return labelled("alias" if len(aliases) == 1 else "aliases", ", ".join(aliases))


def _leaf(row: EndpointRow, ctx: RenderContext) -> Line:
    node = ctx.snapshot.nodes.get(row.node_id)
    symbol = endpoint_state_line(row, ctx)[0]
    endpoint = line(symbol, f" {row.ipv4 or row.ipv6 or '-'}  ", row.name)
    return spaced(endpoint, muted(node.name) if node else (), () if row.service_id else _aliases(row.aliases))


def vni(network: Network) -> str:
    """Returns an overlay network's VXLAN IDs."""
    return next((value for key, value in network.options.items() if key.endswith("vxlanid_list")), "")


def _driver(sheet: Sheet, network: Network) -> None:
    fact = driver_fact(network.driver)
    sheet.head(f"Driver: {network.driver or 'none'}")
    sheet.note(fact.summary)
    options = network.options
    sheet.fact("vni", vni(network))
    sheet.fact("mtu", options.get("com.docker.network.driver.mtu", ""))
    sheet.fact("parent", options.get("parent", ""))
    sheet.fact("bridge", options.get("com.docker.network.bridge.name", ""))
    if network.driver == "overlay":
        sheet.fact("encrypted", "yes, IPsec between the nodes" if network.encrypted else "no")
    if network.peers:
        names = {n.address: n.name for n in sheet.ctx.snapshot.nodes.values() if n.address}
        peers = sorted(names.get(p.address, p.address) for p in network.peers)
        sheet.fact("peers", listing(peers, max_items=len(peers) if sheet.full else 6))
    elif network.driver == "overlay" and network.inspected:
        sheet.fact("peers", "none visible from this node")


def _compact(network: Network, ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    use, style = address_use(network, ctx.snapshot)
    related = relations(ctx.snapshot)
    services = listing([_with_aliases(s, network, ctx.snapshot) for s in related.services_on(network)], max_items=6)
    if use.partial:
        local = listing(related.service_names_on(network), max_items=6)
        services = f"{local} on this node; {_ELSEWHERE}" if local else "unknown"
    endpoints = [r for r in endpoints_of(network, ctx.snapshot) if not r.balancer]
    ends = [f"{r.name} {host(r.ipv4)}" for r in endpoints]
    bar: Line = ()
    if use.partial:
        bar = muted("  usage unknown: ask a manager")
    elif use.size and not network.has_unknown_users:
        bar = line("  ", gauge(use.used, use.size, max(8, min(24, cells - 56)), style), "  ", used_line(use, style))
    return (
        one_row("state", network_state_line(network, ctx)),
        one_row("scope", _scope(network, ctx.snapshot)),
        one_row("addresses", _subnets(network) or NONE, bar),
        one_row("services", services or NONE, cells=cells),
        one_row("endpoints", listing(ends, max_items=6) or (muted("none on this node") if use.partial else NONE)),
        one_row("driver", spaced(network.driver, (flags(network), "muted"))),
    )


def _with_aliases(service: Service, network: Network, snapshot: Snapshot) -> str:
    """Formats ``db (ledger, books)``. A stack's service always has its short name as an alias, which is left out."""
    short_name = service.name.removeprefix(f"{service.stack}_")
    aliases = [alias for alias in relations(snapshot).aliases(service, network) if alias != short_name]
    return f"{service.name} ({', '.join(aliases)})" if aliases else service.name
