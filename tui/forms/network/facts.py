"""Hints, suggestions and the side panel for the network create form, based on cluster state."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from ipaddress import IPv4Network, ip_address, ip_network
from itertools import islice

from backends.change.candidates import Candidate
from backends.change.diagnostic import Diagnostic, DiagnosticLevel, choose_from, note, warning
from backends.change.network import subnets
from backends.change.network.check import parent_of, suggest_subnets
from backends.change.network.driver_options import BUILT_IN, DEFAULT_MTU, MTU, SINGLE, options_of, overlay_mtu
from backends.change.network.requests import NetworkCreate
from backends.change.network.subnets import Subnet, UsedSubnet
from backends.model import LinkState, Snapshot
from backends.model.ip_routes import HostInterface, KnownRoutes, NodeRoutes
from backends.model.network import LAN_DRIVERS
from backends.model.spec import mapping
from backends.state.drivers import purpose
from backends.util.wording import listing, plural
from tui.forms.lines import good, heading, quiet, wrapped
from tui.forms.spec import FieldOffer, FormView, cached
from tui.text.ago import number
from tui.text.fit import wrap_line
from tui.text.span import BLANK, Line, line
from tui.text.symbols import gauge, sym
from tui.views.details.network.driver_facts import DRIVERS

#: Maximum number of subnets shown.
_MAX_SUBNETS = 13
#: Addresses are suggested from this many at the start of a subnet.
_MAX_OFFERED = 256


def driver(view: FormView) -> str:
    return view.text("driver") or ("overlay" if "driver" in view.spec.hidden else "bridge")


def is_overlay(view: FormView) -> bool:
    """Returns whether the network is an overlay, which gets its subnets from the swarm's address pools."""
    return driver(view) == "overlay"


def known_routes(view: FormView) -> KnownRoutes:
    """Returns the nodes' IP routes and interfaces, as fetched when the ``docker network create`` form opened.

    The result also lists the nodes whose routes could not be read.
    """
    extra = view.fetched.extra
    return extra if isinstance(extra, KnownRoutes) else KnownRoutes()


@cached
def used(view: FormView) -> tuple[UsedSubnet, ...]:
    """Returns all subnets known to be in use, by Docker networks or by the nodes' IP routes."""
    return subnets.used_subnets(view.snapshot, view.completion.routes)


def _subnets(view: FormView) -> list[Subnet]:
    return [subnet for subnet in map(subnets.read, view.list("subnet")) if subnet is not None]


def parents(machine: NodeRoutes | None) -> list[HostInterface]:
    """Returns a node's interfaces that can be the parent of a macvlan or ipvlan network.

    Interfaces that Docker created are left out.
    """
    return [i for i in machine.interfaces if not i.name.startswith(("veth", "docker", "br-"))] if machine else []


def free_subnets(view: FormView, near: subnets.Subnet | None = None) -> tuple[str, ...]:
    """Returns unused subnets to suggest for the new network. If the subnet ``near`` is given, they are close to it."""
    return suggest_subnets(near, view.snapshot, used(view), is_overlay(view))


def _competing(view: FormView) -> list[UsedSubnet]:
    """Returns the subnets that Docker's allocator skips for the new network."""
    return subnets.competing(used(view), view.snapshot, is_overlay(view))


def _free_in_pools(view: FormView) -> tuple[str, ...]:
    return subnets.free_subnets(_competing(view), subnets.pools(view.snapshot, is_overlay(view)))


def node_id(view: FormView) -> str:
    """Returns the ID of the node chosen in the ``docker network create`` form.

    Returns ``""`` if no node is chosen, or if the driver is ``overlay``.
    """
    name = view.text("node")
    if not name or driver(view) == "overlay":
        return ""
    node = next((n for n in view.ctx.snapshot.nodes.values() if n.name == name), None)
    return node.id if node is not None else ""


def nodes(view: FormView) -> Sequence[Candidate]:
    """Returns the choices for the form's node field.

    The node of the engine that dnet-tui is connected to comes first, then the other nodes that are currently reachable.
    """
    snapshot = view.ctx.snapshot
    own = snapshot.nodes.get(snapshot.node_id)
    live = [i for i, link in snapshot.links.items() if link.state is LinkState.LIVE and i in snapshot.nodes]
    options = [Candidate(own.name if own is not None else "", "this node")]
    return tuple(options + sorted((Candidate(snapshot.nodes[i].name) for i in live), key=lambda option: option.text))


def node_hint(view: FormView) -> Line | None:
    """Returns the hint shown beside the node field of the form that creates a network.

    Examples: ``all nodes`` for an overlay network, or ``← → 3 choices`` while the user is picking a node.
    """
    if driver(view) == "overlay":
        return quiet("all nodes")
    count = len(nodes(view))
    if view.focused == "node" and count > 1:
        return quiet(f"← → {count} choices")
    return None if node_id(view) else quiet("this node")


def plugins(view: FormView) -> dict[str, int]:
    """Returns the network driver plugins by name, each with the number of nodes that have it installed."""
    installed = (plugin for node in view.snapshot.nodes.values() for plugin in node.plugins)
    counts = Counter(p.name for p in installed if p.type.lower() == "network" and p.name not in (*BUILT_IN, *SINGLE))
    engine = view.snapshot.engine
    for name in engine.network_plugins if engine is not None else ():
        if name not in (*BUILT_IN, *SINGLE, "none"):
            counts.setdefault(name, 1)
    return counts


def drivers(view: FormView) -> Sequence[Candidate]:
    swarm = view.snapshot.is_manager
    built_in = [name for name in BUILT_IN if name != "overlay" or swarm]
    return tuple(Candidate(name, purpose(name)) for name in (*built_in, *sorted(plugins(view))))


def driver_hint(view: FormView) -> Line | None:
    return line("← → ", ("other drivers", "muted")) if view.focused == "driver" else None


def driver_below(view: FormView) -> Line | None:
    """Returns the hint below the driver field: what the chosen network driver is for."""
    name = driver(view)
    count = plugins(view).get(name)
    if count is not None:
        nodes = len(view.snapshot.nodes)
        where = f" on {count} of {nodes} nodes" if nodes > 1 else ""
        return ((f"a plugin{where}; see its documentation", "muted"),)
    return ((purpose(name), "muted"),)


def size_of(text: str) -> str:
    """Formats the number of addresses that a subnet has for containers: ``253 addresses``."""
    subnet = subnets.read(text)
    if subnet is None:
        return ""
    if subnet.version == 6:
        return f"/{subnet.prefixlen}"
    return f"{number(max(0, subnet.num_addresses - 3))} addresses"


def subnet_hint(view: FormView) -> Line | None:
    """Returns the hint beside the subnet field: the size of the entered subnet, or of an automatic one."""
    texts = view.list("subnet")
    if not texts:
        if driver(view) not in ("bridge", "overlay") or view.text("config-from"):
            return quiet("automatic") if driver(view) not in LAN_DRIVERS else quiet("LAN subnet")
        free = _free_in_pools(view)
        return quiet(f"a free /{free[0].partition('/')[2]} if empty" if free else "")
    if any(f.severity > DiagnosticLevel.NOTE for f in view.errors("subnet")):
        return None
    size = size_of(texts[0]) if len(texts) == 1 else plural(len(texts), "subnet")
    return good(size) if view.fetched.extra else quiet(size)  # no check mark until the routes are read


def subnet_offer(view: FormView) -> FieldOffer | None:
    """Suggests a value for the network form's subnet field when that field is empty or has a problem.

    The suggestion is a free subnet, or a correction of the typed one, such as ``10.0.1.0/24`` for ``10.0.1.5/24``.
    """
    texts = view.list("subnet")
    if texts and not any(f.severity > DiagnosticLevel.NOTE for f in view.errors("subnet")):
        return None
    last = texts[-1] if texts else ""
    subnet = subnets.read(last)
    if (
        subnet is not None
        and str(subnet) != last
        and subnet.version == 4
        and not subnets.overlapping(subnet, used(view))
    ):
        return FieldOffer(str(subnet), (*texts[:-1], str(subnet)))
    if not texts and driver(view) not in ("bridge", "overlay"):
        return None
    free = free_subnets(view, subnet)
    return FieldOffer(f"{free[0]}, {size_of(free[0])}", (*texts[:-1], free[0])) if free else None


def gateway_offer(view: FormView) -> FieldOffer | None:
    """Suggests the subnet's first address as a replacement for an invalid gateway."""
    if not any(f.severity is DiagnosticLevel.ERROR for f in view.errors("gateway")):
        return None
    return FieldOffer.first_of(str(subnet[1]) for subnet in _subnets(view) if subnet.num_addresses > 1)


def range_hint(view: FormView) -> Line | None:
    """Returns the hint beside the IP range field: the number of addresses in the range."""
    texts = view.list("ip-range")
    if not texts:
        return quiet("whole subnet")
    subnet = subnets.read(texts[0])
    if subnet is None or not view.is_valid("ip-range"):
        return None
    return good(f"{number(subnet.num_addresses)} addresses")


def attachable_below(view: FormView) -> Line | None:
    if view.focused != "attachable":
        return None
    return quiet("standalone containers can connect" if is_overlay(view) else "any container of the node can connect")


def _underlay_mtu(view: FormView) -> tuple[int, str, str]:
    """Returns (MTU, interface, node) for the smallest MTU of the interfaces that connect the swarm's nodes.

    The MTU is 0 if unknown.
    """
    links: list[tuple[int, str, str]] = []
    addresses = {n.id: n.address for n in view.snapshot.nodes.values()}
    for machine in known_routes(view).machines:
        address = addresses.get(machine.node_id, "")
        for interface in machine.interfaces:
            holds = any(a.partition("/")[0] == address for a in interface.addresses) if address else False
            if interface.mtu and (holds or (not address and interface.name == machine.default_interface)):
                links.append((interface.mtu, interface.name, machine.node))
    return min(links, default=(0, "", ""))


def _mtu(view: FormView) -> int:
    """Returns the network's MTU option, which may also be among the other options; 0 if it is invalid."""
    text = mapping(view.list("opt")).get(MTU) or view.text("mtu") or str(DEFAULT_MTU)
    return int(text) if text.isdecimal() and len(text) <= 5 and 68 <= int(text) <= 65535 else 0


def mtu_hint(view: FormView) -> Line | None:
    """Returns the hint beside the MTU field. For an overlay, it says which MTU the containers get."""
    mtu, (limit, name, _) = _mtu(view), _underlay_mtu(view)
    if not mtu:
        return None
    gets = f"containers get {overlay_mtu(mtu, view.text('encrypted') == 'true')}" if is_overlay(view) else ""
    if not view.text("mtu"):
        return quiet("; ".join(filter(None, (f"{mtu} if empty", gets))))
    if not limit or view.errors("mtu"):
        return quiet(gets) if gets else None
    return good("; ".join(filter(None, (gets, f"fits {name}, {limit}"))))


def mtu_offer(view: FormView) -> FieldOffer | None:
    """Suggests the smallest MTU of the interfaces that connect the nodes, if the field has an error or warning."""
    limit, _, _ = _underlay_mtu(view)
    return FieldOffer.first_of([str(limit)]) if limit and view.errors("mtu") else None


def encrypted_hint(view: FormView) -> Line | None:
    return quiet("needs ESP, protocol 50") if is_overlay(view) else quiet("overlays only")


def parent_hint(view: FormView) -> Line | None:
    """Returns a hint such as ``on worker-1`` for the ``parent`` field of a macvlan or ipvlan network.

    The hint lists the nodes that have the network interface named in that field.
    """
    if driver(view) not in LAN_DRIVERS:
        return quiet("macvlan, ipvlan only")
    name = view.text("parent")
    if not name:
        return None
    have = [m.node for m in known_routes(view).machines if any(i.name == name for i in m.interfaces)]
    return good(f"on {listing(have, 2)}") if have else None


def checks(view: FormView) -> Iterator[Diagnostic]:
    """Yields warnings about the new network, such as an MTU that is too large or a missing parent interface."""
    routes = known_routes(view)
    if view.list("subnet") and routes.missing and not routes.machines:
        first, why = routes.missing[0]
        yield warning(f"Not checked against any node's routes. {first}: {why}.", "subnet")
    elif view.list("subnet") and routes.missing:
        yield note(f"Not checked against the routes of {listing([name for name, _ in routes.missing])}.", "subnet")
    limit, name, node = _underlay_mtu(view)
    if 0 < limit < _mtu(view) and (view.text("mtu") or is_overlay(view)):
        message = f"{name} on {node} has an MTU of {limit}: larger packets would be fragmented or lost."
        yield warning(message, "opt" if MTU in mapping(view.list("opt")) else "mtu", f"use {limit}")
    request = view.request
    if isinstance(request, NetworkCreate):
        yield from _parents(view, request)
    count = plugins(view).get(driver(view))
    nodes = len(view.snapshot.nodes)
    if count is not None and count < nodes:
        yield note(f"{count} of {nodes} nodes have the plugin {driver(view)}: it works only there.", "driver")
    if is_overlay(view):
        alike = [n for n in view.snapshot.networks.values() if n.name == view.text("NETWORK") and not n.is_swarm]
        other = [n for n in alike if n.node_id != view.snapshot.node_id]
        if other:
            where = listing([view.snapshot.nodes[n.node_id].name for n in other if n.node_id in view.snapshot.nodes], 3)
            yield warning(f"{where} has a local network with that name.", "NETWORK", "use another name")


def _parents(view: FormView, request: NetworkCreate) -> Iterator[Diagnostic]:
    parent = parent_of(request)
    machine = known_routes(view).machine(view.snapshot.node_id)
    if not parent or machine is None or "." in parent:
        return
    interface = next((i for i in machine.interfaces if i.name == parent), None)
    if interface is None:
        names = [i.name for i in parents(machine)]
        yield warning(f"{machine.node} has no interface {parent}.", "parent", choose_from(listing(names, 4)))
        return
    for subnet in _subnets(view):
        own = [a for a in interface.addresses if (":" in a) == (subnet.version == 6)]
        if own and not any(ip_address(a.partition("/")[0]) in subnet for a in own):
            yield warning(
                f"{parent} is on {listing(own, 2)}, not in {subnet}: the LAN's router would have no route to it.",
                "subnet",
                "use the parent's subnet",
            )


def subnet_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Returns free subnets as completions for ``typed``.

    If nothing is typed, they come from Docker's default address pools.
    """
    subnet = subnets.read(typed)
    free = [*free_subnets(view)]
    if subnet is not None and subnet.prefixlen:
        free = [*free_subnets(view, subnet), *free]
    elif typed:
        free += _with_prefix(view, typed)
    free = [text for text in dict.fromkeys(free) if text.startswith(typed) or subnet is not None]
    return tuple(Candidate(text, f"free, {size_of(text)}") for text in free[:6])


def _with_prefix(view: FormView, typed: str) -> Iterator[str]:
    """Yields free subnets that complete a partly typed address. For example, ``10.42.`` may give ``10.42.0.0/24``."""
    parts = [p for p in typed.partition("/")[0].split(".") if p]
    if not 1 <= len(parts) <= 3 or any(not p.isdecimal() or int(p) > 255 for p in parts):
        return
    whole = parts if typed.endswith(".") else parts[:-1]
    if not whole:
        return
    base = ".".join([*whole, *["0"] * (4 - len(whole))])
    yield from subnets.free_subnets(used(view), ((f"{base}/{8 * len(whole)}", 24),), 3)


def gateway_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Returns completions for the gateway field: the first and last usable address of each entered subnet."""
    options = []
    for subnet in _subnets(view):
        if subnet.num_addresses < 4:
            continue
        options.append(Candidate(str(subnet[1]), f"first address of {subnet}"))
        if subnet.version == 4:
            options.append(Candidate(str(subnet[-2]), f"last address of {subnet}"))
    return tuple(option for option in options if option.text.startswith(typed))


def reserved_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Completes ``NAME=`` with addresses of the entered subnets that neither the gateway nor another name has."""
    name, equals, start = typed.partition("=")
    taken = {*view.list("gateway"), *(text.partition("=")[2] for text in view.list("aux-address") if text != typed)}
    # Without a gateway, Docker takes the first address.
    hosts = (str(host) for subnet in _subnets(view) for host in islice(subnet.hosts(), 1, _MAX_OFFERED))
    free = (host for host in hosts if equals and host.startswith(start) and host not in taken)
    return tuple(Candidate(f"{name}={host}", "free") for host in islice(free, 3))


def parent_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Returns completions for the parent interface of a macvlan or ipvlan network.

    The completions are the interfaces of the node that dnet-tui is connected to.
    """
    interfaces = parents(known_routes(view).machine(view.snapshot.node_id))
    return tuple(
        Candidate(i.name, ", ".join(i.addresses) or ("up" if i.up else "down")) for i in interfaces if typed in i.name
    )


def option_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Returns completions for ``--opt``: the driver's option names, or an option's values after ``=``."""
    key, equals, _ = typed.partition("=")
    for option in options_of(driver(view)):
        if equals and option.key == key:
            values = [Candidate(f"{key}={value}", option.help) for value in option.values]
            return tuple(value for value in values if value.text.startswith(typed))
    taken = {text.partition("=")[0] for text in view.list("opt")} - {key}
    return tuple(
        Candidate(f"{o.key}=", f"{o.help}; {o.accepts}", more=True)
        for o in options_of(driver(view))
        if key.lower() in o.key.lower() and o.key not in taken
    )


def config_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Returns completions for ``--config-from``: the existing config-only networks."""
    configs: dict[str, list[str]] = {}
    for network in view.snapshot.networks.values():
        if network.config_only and typed in network.name:
            configs.setdefault(network.name, []).extend(network.subnets)
    return tuple(Candidate(name, listing(texts, 2)) for name, texts in sorted(configs.items()))


def side(view: FormView, cells: int) -> Sequence[Line]:
    """Renders the side panel: subnets in use, address pools, and how many containers the new network can hold.

    While the driver field has the focus, the panel describes the drivers and address pools instead.
    """
    if view.focused == "driver":
        return [*_drivers(view, cells), BLANK, *_pool(view, cells)]
    return [*_overlaps(view, cells), BLANK, *_pool(view, cells), BLANK, *_capacity(view, cells)]


def _overlaps(view: FormView, cells: int) -> list[Line]:
    """Lists the subnets in use on all nodes, and marks those that overlap the subnet entered in the form."""
    chosen = next(reversed(_subnets(view)), None)
    title = f"{chosen} vs. subnets in use" if chosen is not None else "Subnets in use"
    rows: list[Line] = [((title, "strong bold"),)]
    groups = _groups(used(view), view.snapshot)
    if chosen is not None:
        groups.sort(key=lambda group: not group[0].overlaps(chosen) if group[0].version == chosen.version else True)
    shown = groups if len(groups) <= _MAX_SUBNETS else groups[: _MAX_SUBNETS - 1]
    for subnet, label, entry in shown:
        rows.append(_row(subnet, label, entry, chosen, view, cells))
    if len(shown) < len(groups):
        rows.append(quiet(f"  and {len(groups) - len(shown)} more" + (", none overlaps" if chosen is not None else "")))
    for name, why in known_routes(view).missing[:4]:
        rows += wrap_line(line(("? ", "muted"), f"{name:<17} ", (why, "muted")), cells, indent=2)
    if len(known_routes(view).missing) > 4:
        rows.append(quiet(f"? {plural(len(known_routes(view).missing) - 4, 'more node')} not checked"))
    if not view.fetched.extra:
        rows.append(quiet("reading the nodes' routes"))
    return rows


def _row(subnet: Subnet, what: str, entry: UsedSubnet, chosen: Subnet | None, view: FormView, cells: int) -> Line:
    clash = chosen is not None and chosen.version == subnet.version and subnet.overlaps(chosen)
    of_parent = entry.network is None and entry.interface == view.text("parent") and bool(entry.interface)
    mark: Line = (("  ", ""),)
    if chosen is not None:
        mark = ((f"{sym('fail')} ", "err"),) if clash and not of_parent else ((f"{sym('check')} ", "ok"),)
    style = "err" if clash and not of_parent else ""
    return line(mark, (f"{subnet} ".ljust(min(18, cells - 2 - len(what))), style), (what, "muted"))


def _groups(taken: Iterable[UsedSubnet], snapshot: Snapshot) -> list[tuple[Subnet, str, UsedSubnet]]:
    """Returns a (subnet, label, details) row for each subnet in use.

    If several nodes have a network with the same name and subnet, they share one row. Its label is then like ``bridge,
    3 nodes``.
    """
    nodes = max(1, len(snapshot.nodes))
    rows: dict[tuple[str, str], tuple[int, UsedSubnet, set[str]]] = {}
    for entry in taken:
        name = entry.network.name if entry.network is not None else entry.interface or "a route"
        rank = 0 if entry.network is None else 1 if entry.network.is_swarm else 2
        where = {r.node for r in entry.routes} if entry.network is None else {entry.network.node_id}
        held = rows.setdefault((str(entry.subnet), name), (rank, entry, set()))
        held[2].update(where)
    out = []
    for (text, name), (_, entry, where) in sorted(rows.items(), key=lambda row: row[1][0]):
        out.append((ip_network(text), f"{name}{_node_suffix(entry, where, nodes, snapshot)}", entry))
    return out


def _node_suffix(entry: UsedSubnet, where: set[str], nodes: int, snapshot: Snapshot) -> str:
    if entry.network is not None and (entry.network.is_swarm or nodes == 1):
        return ""
    if len(where) == nodes and nodes > 1:
        return ", all nodes"
    if len(where) > 1:
        return f", {plural(len(where), 'node')}"
    name = next(iter(where))
    node = snapshot.nodes.get(name)
    return f", {node.name if node is not None else name}" if name and nodes > 1 else ""


def _pool(view: FormView, cells: int) -> list[Line]:
    """Renders the address pools from which Docker picks a new network's subnet, and how full they are."""
    overlay = is_overlay(view)
    if not overlay and driver(view) != "bridge":
        return []
    pools = subnets.pools(view.snapshot, overlay)
    title = "Swarm address pools" if overlay else "Local address pools"
    summary = ", ".join(f"{base} size {size}" for base, size in pools[:2]) + (", …" if len(pools) > 2 else "")
    rows: list[Line] = [heading(title, ((summary, "muted"),) if len(summary) < cells - len(title) - 2 else (), cells)]
    if len(summary) >= cells - len(title) - 2:
        rows += wrapped(summary, cells, limit=2)
    allocated = [t for t in _competing(view) if t.network is not None]
    count = total = 0
    for base, size in pools:
        pool = subnets.read(base)
        if pool is None:
            continue
        total += 1 << max(0, size - pool.prefixlen)
        count += sum(1 for t in allocated if t.subnet.version == pool.version and t.subnet.overlaps(pool))
    bar = gauge(count, total, max(8, min(30, cells - 20)), "")
    rows.append(line(bar, (f"  {number(count)} of {number(total)}", "muted")))
    free = free_subnets(view)
    text = f"free: {', '.join(free)}" if free else f"{sym('fail')} exhausted: enter a subnet"
    rows += wrapped(text, cells, "muted" if free else "err", limit=2)
    return rows


def _capacity(view: FormView, cells: int) -> list[Line]:
    """Renders how many services or containers fit in the subnet of the network being created."""
    subnet = next((s for s in _subnets(view) if isinstance(s, IPv4Network)), None)
    if subnet is None:
        free = _free_in_pools(view) if driver(view) in ("bridge", "overlay") else ()
        read = subnets.read(free[0]) if free else None
        subnet = read if isinstance(read, IPv4Network) else None
    if subnet is None:
        return []
    count = max(0, subnet.num_addresses - 3)
    rows: list[Line] = [((f"A /{subnet.prefixlen} holds", "strong bold"),)]
    if not is_overlay(view):
        return [*rows, quiet(f"{number(count)} containers")]
    nodes = max(1, len(view.snapshot.nodes))
    available = max(0, count - nodes)
    text = (
        f"{number(count)} IPs; each service, task and node uses one. "
        f"Enough for about {number(available // 2)} services with 1 replica, or "
        f"{number(max(0, available // 11))} with 10, on {plural(nodes, 'node')}"
    )
    return [*rows, *wrapped(text, cells, limit=4)]


def _drivers(view: FormView, cells: int) -> list[Line]:
    """Renders the side panel's list of network drivers, each with its purpose."""
    rows: list[Line] = [(("Drivers", "strong bold"),)]
    chosen = driver(view)
    for fact in DRIVERS:
        selected = fact.name == chosen
        name = "none" if fact.name == "null" else fact.name
        mark = (f"{sym('cursor')} " if selected else "  ", "accent")
        creatable = fact.create != ""
        text = fact.use_case if creatable else f"{fact.summary}: built in, one per node"
        rows.append(line(mark, (name, "strong bold" if selected else "" if creatable else "faint")))
        style = "" if selected else "muted" if creatable else "faint"
        rows += wrapped(text, cells, style, indent=4, limit=3)
    nodes = len(view.snapshot.nodes)
    for name, count in sorted(plugins(view).items()):
        selected = name == chosen
        where = f"plugin on {count} of {nodes} nodes" if nodes > 1 else "plugin"
        rows.append(
            line((f"{sym('cursor')} " if selected else "  ", "accent"), (name, "strong bold" if selected else ""))
        )
        rows.append(line("    ", (where, "muted")))
    return rows
