"""Checks ``docker network`` commands before they are sent.

Finds settings that the engine would reject, and settings that it would accept but that cannot work.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.change.cli.flag_error import Example
from backends.change.diagnostic import Diagnostic, DiagnosticLevel, choose_from, error, note, warning
from backends.change.names import check_name, find_container, find_network, matching, not_found, unknown
from backends.change.network import subnets
from backends.change.network.addresses import reserved_kind
from backends.change.network.driver_options import (
    BUILT_IN,
    ENCRYPTED,
    MTU,
    PARENT,
    SINGLE,
    encrypts_anyway,
    option_of,
    options_of,
    value_problem,
)
from backends.change.network.requests import NetworkConnect, NetworkCreate, NetworkDisconnect, NetworkRemove
from backends.change.network.static import static_address_error
from backends.change.network.subnets import Subnet
from backends.change.network.users import PREDEFINED
from backends.change.verb import CheckContext
from backends.model import RUNNING, Container, Kind, Network, Snapshot
from backends.model.ip_routes import SubnetRoute
from backends.model.network import LAN_DRIVERS
from backends.model.spec import mapping
from backends.state.data.advice import advised_update
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import listing, plural


def create(request: NetworkCreate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks the name, driver, subnets and options of ``docker network create``."""
    options = request.options
    driver = options.text("driver", "bridge")
    swarm_scope = driver == "overlay" or options.text("scope") == "swarm"
    yield from _name(request.name, swarm_scope, snapshot)
    yield from _driver(driver, swarm_scope, snapshot)
    yield from _ingress(request, snapshot)
    yield from _subnets(request, snapshot, context.routes, swarm_scope)
    yield from _gateways(request)
    yield from map(context.unless_script, _reserved_addresses(request))
    yield from _options(request, driver)
    yield from _config_only(request, driver)
    if options.text("config-from"):
        source = relations(snapshot).network(options.text("config-from"))
        if source is None and Kind.NETWORK in snapshot.listed:
            message = f"There is no config-only network {options.text('config-from')}."
            yield error(message, "config-from", "use a network created with --config-only on each node")
        elif source is not None and not source.config_only:
            message = f"{source.name} is not a config-only network."
            yield error(message, "config-from", "use a network created with --config-only")
    if driver == "bridge" and "attachable" in options:
        yield note("Containers can always be connected to a bridge: --attachable is for overlays.", "attachable")


def is_valid_name(name: str) -> bool:
    """Returns whether a name is allowed for a new swarm network; does not check whether it is in use."""
    return not any(check_name(name, "")) and name not in PREDEFINED


def _name(name: str, swarm_scope: bool, snapshot: Snapshot) -> Iterator[Diagnostic]:
    if not name.strip():
        yield error("invalid name: name is empty", "NETWORK", Example("such as front"))
    elif name in PREDEFINED:
        yield error(f"operation is not permitted on predefined {name} network", "NETWORK", "use another name")
    elif any(n.name == name and n.node_id in ("", snapshot.node_id) for n in snapshot.networks.values()):
        yield error(f"network with name {name} already exists", "NETWORK", "use another name")
    elif swarm_scope:
        yield from check_name(name, "NETWORK")


def _driver(driver: str, swarm_scope: bool, snapshot: Snapshot) -> Iterator[Diagnostic]:
    engine = snapshot.engine
    if engine is not None and driver not in (*BUILT_IN, *SINGLE, *engine.network_plugins):
        message = f'plugin "{driver}" not found: the command would hang for 15 s, then fail.'
        yield error(message, "driver", choose_from(listing(sorted(set(engine.network_plugins) - set(SINGLE)), 8)))
    if driver in SINGLE:
        yield error(f'only one instance of "{driver}" network is allowed', "driver", "use the existing one")
    if not swarm_scope or engine is None:
        return
    if not snapshot.in_swarm:
        message = "This node is not a swarm manager, which swarm networks require."
        yield error(message, "driver", "start a swarm first with docker swarm init")
    elif not snapshot.is_manager:
        yield error("Cannot create a multi-host network from a worker node.", "driver", "create it from a manager node")


def _ingress(request: NetworkCreate, snapshot: Snapshot) -> Iterator[Diagnostic]:
    options = request.options
    if not options.flag("ingress"):
        return
    if options.flag("attachable"):
        yield error("Ingress network cannot be attachable.", "attachable", "omit --attachable")
    if options.text("driver", "bridge") != "overlay":
        yield error("The ingress network must be an overlay.", "driver", "use overlay")
    present = next((n for n in snapshot.networks.values() if n.ingress), None)
    if present is not None:
        message = f"There is already an ingress network: {present.name}."
        yield error(message, "ingress", f"run {command_line('docker network rm', present.name)} first")


def _subnets(
    request: NetworkCreate, snapshot: Snapshot, routes: Sequence[SubnetRoute], swarm_scope: bool
) -> Iterator[Diagnostic]:
    options = request.options
    overlay = options.text("driver", "bridge") == "overlay"
    # A config-only network allocates no addresses, and may describe a LAN that its node is on.
    used = subnets.used_subnets(snapshot, routes) if not options.flag("config-only") else ()
    requested = request.list_values("subnet")
    if not requested and not options.flag("config-only") and not options.text("config-from"):
        if options.text("driver") in LAN_DRIVERS:
            message = "Without --subnet, containers get addresses outside the parent interface's network."
            yield warning(message, "subnet", "use the subnet of the parent's network")
        yield from _pool(overlay, swarm_scope, snapshot, used)
    for text in requested:
        subnet = subnets.read(text)
        if subnet is None:
            yield error(f"invalid subnet {text}: it is not in CIDR form", "subnet", Example("such as 10.20.0.0/24"))
            continue
        if str(subnet) != text and subnet.version == 4:
            yield error(f"invalid subnet {text}: it should be {subnet}", "subnet", f"use {subnet}")
        if overlay and subnet.version == 4 and subnet.prefixlen > 29:
            holds = max(0, subnet.num_addresses - 3)
            yield warning(f"{subnet} has room for only {plural(holds, 'address', 'addresses')}.", "subnet", "use a /24")
        if overlay and subnet.version == 4 and subnet.prefixlen < 24:
            yield note(
                f"{subnet} is larger than a /24: Docker advises against that for services with virtual IPs.",
                "subnet",
                "use several networks, or --endpoint-mode dnsrr",
            )
        yield from _overlaps(subnet, request, overlay, snapshot, used)
        # Only forms read the routing tables. The nodes' addresses are always known.
        is_private = options.text("driver", "bridge") in ("bridge", "overlay") and not options.flag("config-only")
        if is_private and not routes and (nodes := _nodes_in(subnet, snapshot)):
            message = f"{subnet} contains the address of {listing(nodes, 3)}, which may become unreachable."
            yield warning(message, "subnet", "use a subnet outside the nodes' network")
    for flag, example in (("gateway", "10.20.0.1"), ("ip-range", "10.20.0.128/25")):
        for text in request.list_values(flag):
            if subnets.read_address(text.partition("/")[0]) is None:
                yield error(f"{text} is not an IP address.", flag, Example(f"such as {example}"))
    if options.flag("ipv6") and requested and all(":" not in text for text in requested):
        message = "IPv6 is enabled without an IPv6 subnet: older engines reject that."
        yield warning(message, "ipv6", "add --subnet 2001:db8:1::/64")


def _pool(
    overlay: bool, swarm_scope: bool, snapshot: Snapshot, used: Sequence[subnets.UsedSubnet]
) -> Iterator[Diagnostic]:
    """Yields an error if Docker's default address pools have no free subnet left.

    This check is for a network that is created without ``--subnet``.
    """
    if (swarm_scope and not overlay) or Kind.NETWORK not in snapshot.listed:
        return
    left = subnets.free_subnets(subnets.competing(used, snapshot, overlay), subnets.pools(snapshot, overlay), 1)
    if left:
        return
    if overlay:
        message = "The swarm's address pools are exhausted: tasks on this network would be stuck in the New state."
        yield error(message, "subnet", "add a --subnet outside the pools, or remove unused networks")
    else:
        yield error("all predefined address pools have been fully subnetted", "subnet", "add a --subnet")


def _overlaps(
    subnet: Subnet, request: NetworkCreate, overlay: bool, snapshot: Snapshot, used: Sequence[subnets.UsedSubnet]
) -> Iterator[Diagnostic]:
    diagnostics = list(_overlapped(subnet, request, overlay, snapshot, used))
    worst = max((diagnostic.severity for diagnostic in diagnostics), default=None)
    # Show one error, or up to two warnings.
    shown = [diagnostic for diagnostic in diagnostics if diagnostic.severity is worst]
    yield from shown[: 1 if worst is DiagnosticLevel.ERROR else 2]


def _overlapped(
    subnet: Subnet, request: NetworkCreate, overlay: bool, snapshot: Snapshot, used: Sequence[subnets.UsedSubnet]
) -> Iterator[Diagnostic]:
    offered = choose_from(listing(suggest_subnets(subnet, snapshot, used, overlay)))
    parent = parent_of(request)
    for other in subnets.overlapping(subnet, used):
        overlap = f"{subnet} overlaps {other.subnet} of {other.used_by}"
        if other.network is None:
            if parent and other.interface == parent:
                continue  # a macvlan or ipvlan network is meant to share its parent interface's subnet
            # A bridge network exists only on this node, so it overrides the existing route only here.
            affects_swarm = overlay or any(route.node_id == snapshot.node_id for route in other.routes)
            if affects_swarm and _nodes_in(other.subnet, snapshot):
                yield error(f"{overlap}: nodes would lose contact with each other.", "subnet", offered)
            else:
                yield warning(f"{overlap}: hosts in that subnet would become unreachable.", "subnet", offered)
        elif overlay and other.network.driver == "overlay":
            yield error(f"{overlap}: tasks on this network would be stuck in the New state.", "subnet", offered)
        elif not overlay and other.network.node_id == snapshot.node_id and not other.network.is_swarm:
            yield error(f"Pool overlaps with other one on this address space: {overlap}.", "subnet", offered)
        elif other.network.node_id in ("", snapshot.node_id) or overlay:
            yield warning(f"{overlap}: a container attached to both networks could reach only one.", "subnet", offered)


def _nodes_in(subnet: Subnet, snapshot: Snapshot) -> list[str]:
    addresses = ((node.name, subnets.read_address(node.address)) for node in snapshot.nodes.values())
    return sorted(name for name, address in addresses if address is not None and address in subnet)


def parent_of(request: NetworkCreate) -> str:
    """Returns the parent interface of a macvlan or ipvlan network; empty for other drivers."""
    if request.options.text("driver", "bridge") not in LAN_DRIVERS:
        return ""
    return mapping(request.options.values("opt")).get(PARENT, "")


def suggest_subnets(
    subnet: Subnet | None, snapshot: Snapshot, used: Sequence[subnets.UsedSubnet], overlay: bool
) -> tuple[str, ...]:
    """Suggests up to three free subnets to use instead of ``subnet``.

    They come from the addresses near ``subnet`` and from Docker's default address pools. If ``subnet`` is ``None``,
    they come only from the pools.
    """
    ranges = subnets.pools(snapshot, overlay) if subnet is None else _search_ranges(subnet, snapshot, overlay)
    if not overlay:  # the local networks of other nodes do not matter
        used = [entry for entry in used if entry.network is None or entry.network.node_id in ("", snapshot.node_id)]
    return subnets.free_subnets(used, ranges)


def _search_ranges(subnet: Subnet, snapshot: Snapshot, overlay: bool) -> tuple[tuple[str, int], ...]:
    """Returns the address ranges in which to look for a free alternative to ``subnet``.

    Each range comes with a prefix length. For example, ``("10.5.0.0/16", 24)`` means to look for a ``/24`` in
    ``10.5.0.0/16``.
    """
    if subnet.version == 6:
        return ((str(subnet.supernet(min(8, subnet.prefixlen))), subnet.prefixlen),)
    wide = max(8, subnet.prefixlen - 8)
    nearby = (str(subnet.supernet(new_prefix=min(wide, subnet.prefixlen))), subnet.prefixlen)
    pools = tuple((pool, max(size, subnet.prefixlen)) for pool, size in subnets.pools(snapshot, overlay))
    # A subnet larger than the pool's subnet size is probably a mistake, so the pools come first.
    return (*pools, nearby) if overlay and pools and subnet.prefixlen < pools[0][1] else (nearby, *pools)


def _options(request: NetworkCreate, driver: str) -> Iterator[Diagnostic]:
    if request.options.flag("config-only"):
        return  # a config-only network may be used with any driver
    driver_opts = mapping(request.options.values("opt"))
    known_options = options_of(driver)
    for key, value in driver_opts.items():
        option = option_of(driver, key)
        if option is not None:
            problem = value_problem(option, value)
            if problem:
                expected = option.accepts if option.key != MTU else "a number from 68 to 65535, such as 1400"
                yield error(problem, "opt", f"use {expected}", key)
            elif encrypts_anyway(key, value):
                yield warning(f"Docker encrypts the network even with {key}={value}.", "opt", "omit encrypted", key)
        elif key == ENCRYPTED:
            yield warning("Only overlays can be encrypted.", "opt", "omit encrypted", key)
        elif known_options:
            message = f"The driver {driver} has no known option {key}."
            close = next((known.key for known in known_options if key and key.lower() in known.key), "")
            yield warning(
                message, "opt", f"did you mean {close}?" if close else Example(f"such as {known_options[0].key}"), key
            )
    if driver in LAN_DRIVERS and PARENT not in driver_opts and not request.options.text("config-from"):
        message = "Without a parent interface, containers on this network cannot reach anything outside the node."
        yield warning(message, "opt", f"set it, such as parent=eth0 for {driver}", PARENT)


def _config_only(request: NetworkCreate, driver: str) -> Iterator[Diagnostic]:
    """Validates the use of ``--config-only`` and ``--config-from`` in ``docker network create``.

    Rejects flags that conflict with either one. Warns if a swarm-scoped bridge, macvlan or ipvlan network lacks
    ``--config-from``.
    """
    options = request.options
    if options.flag("config-only"):
        wide = [flag for flag in ("ingress", "internal", "attachable") if options.flag(flag)]
        wide += ["scope"] if options.text("scope") == "swarm" else []
        for flag in wide:
            message = "A config-only network only holds node-local settings."
            yield error(message, flag, f"use --{flag} on the network that you create with --config-from")
        if options.text("config-from"):
            yield error("A config-only network cannot be created from another one.", "config-from", "omit one of them")
    elif options.text("config-from"):
        for flag in ("subnet", "gateway", "ip-range", "aux-address", "opt", "label", "ipv6"):
            if flag in options:
                yield error("The config-only network already sets this.", flag, f"omit --{flag}")
    elif options.text("scope") == "swarm" and driver in ("bridge", "macvlan", "ipvlan"):
        message = f"A swarm-scoped {driver} network needs a config-only network on each node."
        yield warning(message, "scope", "use --config-from, with a network created with --config-only on each node")


def _gateways(request: NetworkCreate) -> Iterator[Diagnostic]:
    """Rejects a gateway that is the network or broadcast address."""
    requested = [subnet for subnet in map(subnets.read, request.list_values("subnet")) if subnet is not None]
    for text in request.list_values("gateway"):
        for subnet in requested:
            if end := reserved_kind(subnets.read_address(text), subnet):
                yield error(f"{text} is the {end} address of {subnet}.", "gateway", f"use {subnet[1]}")


def _reserved_addresses(request: NetworkCreate) -> Iterator[Diagnostic]:
    """Rejects an ``--aux-address`` that the gateway or another one has."""
    holders = dict.fromkeys(request.list_values("gateway"), "the gateway")
    for name, address in mapping(request.options.values("aux-address")).items():
        if address in holders:
            yield error(f"Address already in use: {address} ({holders[address]}).", "aux-address", "use another one")
        elif address:
            holders[address] = f"reserved for {name}"


def connect(request: NetworkConnect, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks that the container can be connected to the network with the requested addresses and aliases."""
    network, container = find_network(snapshot, request.network), find_container(snapshot, request.container)
    if snapshot.lacks_swarm_state and not matching(snapshot, Kind.NETWORK, request.network):
        yield unlisted_on_worker(request.network, "NETWORK")
    else:
        yield from unknown((request.network,), snapshot, Kind.NETWORK)
    yield from unknown((request.container,), snapshot, Kind.CONTAINER)
    if network is None:
        return
    if network.name in ("host", "none"):
        yield error(
            f"A container can use the {network.name} network only if it is created with --network {network.name}.",
            "NETWORK",
            "use another network",
        )
    if network.is_swarm and not network.attachable:
        message = f"network {network.name} not manually attachable"
        yield error(message, "NETWORK", attachable_advice(network))
    if container is not None:
        yield from _check_container(container, network, snapshot)
    yield from _addresses(request, network, snapshot)


def unlisted_on_worker(name: str, flag: str) -> Diagnostic:
    message = f"{name} is not on this node. It may still exist: a worker lists only the overlays that it uses."
    return warning(message, flag, "check the name on a manager")


def attachable_advice(network: Network) -> str:
    """Says how to let standalone containers join a swarm network."""
    if network.ingress or not network.is_overlay:
        return "use a network created with --attachable"
    command = command_line("dnet-tui update-network --attachable", network.name)
    return f"to change that, press E on the network, or run {command}"


def _check_container(container: Container, network: Network, snapshot: Snapshot) -> Iterator[Diagnostic]:
    if relations(snapshot).attachment(container, network) is not None:
        message = f"{container.name} is already on {network.name}"
        yield error(
            f"{message}.",
            "CONTAINER",
            f"run {command_line('docker network disconnect', network.name, container.name)} first",
        )
    if container.network_mode in ("host", "none") or container.network_mode.startswith("container:"):
        message = f"{container.name} shares the network of {container.network_mode.replace('container:', 'container ')}"
        yield error(
            f"{message} and cannot be connected to another.", "CONTAINER", "use a container with its own network stack"
        )
    if container.service_name:
        service = snapshot.services.get(container.service_id)
        yield warning(
            f"{container.name} is a task of {container.service_name}: the next task will not be on {network.name}.",
            "CONTAINER",
            f"run {advised_update(container.service_name, service, snapshot, '--network-add', network.name)}",
        )
    if container.state not in ("running", "paused"):
        message = (
            f"{container.name} is {container.state}: Docker connects it only when it starts, and the start may fail."
        )
        yield warning(message, "CONTAINER", "start it first")


def _addresses(request: NetworkConnect, network: Network, snapshot: Snapshot) -> Iterator[Diagnostic]:
    options = request.options
    default = network.name == "bridge" and not network.is_swarm
    for flag, version in (("ip", 4), ("ip6", 6)):
        if not (text := options.text(flag)):
            continue
        if problem := static_address_error(text, version, flag, network, snapshot):
            yield problem
        elif default:
            yield error("On the default bridge network, the engine assigns the addresses.", flag, "leave it empty")
    for text in request.list_values("link-local-ip"):
        if subnets.read_address(text) is None:
            yield error(f"{text} is not an IP address.", "link-local-ip", Example("such as 169.254.34.68"))
    if default and options.values("alias"):
        yield error("Aliases only work on user-defined networks, not on bridge.", "alias", "leave it empty")
    use = relations(snapshot).addresses(network)
    if use.free == 0 and not use.estimated and not options.text("ip"):
        yield warning(
            f"{network.name} is full: all {use.size:,} addresses are in use.", "NETWORK", "use another network"
        )
    yield from _aliases(request, network, snapshot)


def _aliases(request: NetworkConnect, network: Network, snapshot: Snapshot) -> Iterator[Diagnostic]:
    index = relations(snapshot)
    for alias in request.list_values("alias"):
        services = [s.name for s in index.services_on(network) if s.name == alias]
        others = [
            c.name
            for c in index.containers_in(network)
            if c.name != request.container and (c.name == alias or alias in _names(c, network, snapshot))
        ]
        if services or others:
            owners = listing([*services, *others], 3)
            yield warning(
                f"{alias} already refers to {owners}: DNS could return any of their addresses.",
                "alias",
                "use another name",
            )


def _names(container: Container, network: Network, snapshot: Snapshot) -> tuple[str, ...]:
    attached = relations(snapshot).attachment(container, network)
    return attached.aliases if attached is not None else ()


def disconnect(request: NetworkDisconnect, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks ``docker network disconnect``: the container must be connected to the network. Adds a note if this is the
    container's only network.
    """
    network = find_network(snapshot, request.network)
    container = find_container(snapshot, request.container)
    for kind, name in ((Kind.NETWORK, request.network), (Kind.CONTAINER, request.container)):
        if len(matching(snapshot, kind, name)) > 1:
            yield not_found(snapshot, kind, name, kind.name)
    if network is None or container is None:
        return
    if relations(snapshot).attachment(container, network) is None:
        message = f"container {container.name} is not connected to network {network.name}"
        yield error(message, "CONTAINER", choose_from(listing([a.network for a in container.networks])))
    elif len(container.networks) == 1:
        yield note(f"{container.name} would lose all network access: this is its only network.", "CONTAINER")


def remove(request: NetworkRemove, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    """Checks that the networks to remove exist and are not in use, naming any services and containers that use them."""
    index, removed = relations(snapshot), set[str]()
    for name in request.names:
        network = find_network(snapshot, name)
        if network is None:
            forced = request.options.flag("force") and not matching(snapshot, Kind.NETWORK, name)
            if Kind.NETWORK in snapshot.listed and not forced:
                yield not_found(snapshot, Kind.NETWORK, name, "NETWORK")
            continue
        if network.name in PREDEFINED:
            yield error(f"{network.name} is a pre-defined network and cannot be removed", "NETWORK")
        users = index.users(network.key)
        if users.services:
            services = listing([s.name for s in users.services])
            detach = f"run {command_line('docker service update --network-rm', network.name)} for each, or remove them"
            yield error(
                f"{network.name} is in use by {plural(len(users.services), 'service')}: {services}.",
                "NETWORK",
                "remove their published ports, or replace the network with :ingress" if network.ingress else detach,
            )
        standalone = [c for c in users.containers if not c.task_id]
        running = [c.name for c in standalone if c.state in RUNNING]
        stopped = [c.name for c in standalone if c.name not in running]
        if running:
            message = f"{network.name} has active endpoints: {listing(running)}."
            yield error(message, "NETWORK", f"run {command_line('docker network disconnect', network.name)} for each")
        elif stopped:
            pronoun = "it" if len(stopped) == 1 else "they"
            yield warning(
                (
                    f"{listing(stopped)} (stopped) {'needs' if len(stopped) == 1 else 'need'} {network.name}: "
                    f"{pronoun} would fail to start."
                ),
                "NETWORK",
                f"run {command_line('docker network disconnect', network.name)} for each first",
            )
        removed.add(network.id)  # a network created from a config-only one must be removed first
        others = (other for other in snapshot.networks.values() if network.config_only and other.id not in removed)
        dependents = [other.name for other in others if other.config_from == network.name]
        if dependents:
            yield error(
                f"{listing(dependents)} {'uses' if len(dependents) == 1 else 'use'} the config of {network.name}.",
                "NETWORK",
            )
