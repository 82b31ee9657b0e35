"""Finds the policy rule (``ip rule``) and route that the kernel uses for a packet, and diagnoses routing problems."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from ipaddress import ip_interface

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.firewall.packet import FirewallPacket
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.follow.journey import Journey, PathNamespace
from backends.diagnosis.follow.transits import Transit
from backends.nodes.probe.packet_responses import PolicyRule, RoutingState, TableRoute
from backends.util.quoting import command_line

MAIN_TABLE, _LOCAL_TABLE = 254, 255
_LOOPBACK = "127.0.0.0/8"
_STANDARD_RULES = (PolicyRule(priority=0, table=_LOCAL_TABLE), PolicyRule(priority=32766, table=MAIN_TABLE))


def fault_in(
    namespace: PathNamespace, cause: FaultCause, message: str, *evidence: str, fix: Fix = NO_FIX
) -> NetworkFault:
    """Builds the description of a network problem in ``namespace``.

    ``fix`` is wrapped so that it runs in that network namespace.
    """
    node = namespace.node
    return NetworkFault(
        cause, message, FaultLocation(node), namespace.enter(fix).on(node), tuple(filter(None, evidence))
    )


@dataclass(frozen=True, slots=True)
class RouteChoice:
    """The policy rule (``ip rule``) and the route that the kernel selects for packets to ``address``.

    ``rule`` is ``None`` if no rule matches, and ``route`` is ``None`` if no route matches.
    """

    address: str
    rule: PolicyRule | None = None
    route: TableRoute | None = None

    @property
    def rejects(self) -> bool:
        return self.route is None or self.route.kind not in ("", "local")

    @property
    def by_policy(self) -> bool:
        return self.rule is not None and (bool(self.rule.kind) or self.rule.table not in (MAIN_TABLE, _LOCAL_TABLE))

    @property
    def is_special(self) -> bool:
        """True if a custom route or policy rule was selected.

        The main table's default route is not custom, and neither are the routes that the kernel adds automatically.
        """
        route = self.route
        if self.by_policy or route is None:
            return self.by_policy
        return self.rejects or not (route.connected or route.kind == "local" or route.to.endswith("/0"))

    def __str__(self) -> str:
        route = f"route '{' '.join(_route_arguments(self.route))}'" if self.route is not None else ""
        if self.rule is None or not self.by_policy:
            return f"the {route}"
        rule = f"policy rule {self.rule.priority} '{_rule_text(self.rule)}'"
        return f"{rule} (which selects the {route})" if route else rule

    @property
    def removal(self) -> Fix:
        """The ``ip`` command that stops this route or policy rule from applying to ``address``.

        Usually the command deletes the route or rule. But a rule that selects a table for any destination may be needed
        by other traffic. The command then adds a rule with higher priority, for ``address`` only.
        """
        ip, rule = partial(Fix.of, FixEffect.ROUTING, "ip -6" if ":" in self.address else "ip"), self.rule
        if rule is not None and self.by_policy:
            if rule.kind or (rule.destination and not rule.inverted) or rule.priority < 2:
                return ip("rule", "del", "pref", rule.priority, *_rule_text(rule).split())
            # Do not delete a broad rule: other traffic, such as a VPN's, depends on it.
            return ip("rule", "add", "to", self.address, "lookup", "main", "pref", rule.priority - 1)
        return ip("route", "del", *_route_arguments(self.route)) if self.route is not None else NO_FIX


def _route_arguments(route: TableRoute) -> list[str]:
    to = "default" if route.to.endswith("/0") else route.to
    options = {"via": route.gateway, "dev": "" if route.kind else route.interface, "metric": route.metric}
    options["table"] = route.table if route.table != MAIN_TABLE else ""
    return [*filter(None, (route.kind, to)), *(str(word) for pair in options.items() if pair[1] for word in pair)]


def _rule_text(rule: PolicyRule) -> str:
    ports = {
        name: "-".join(map(str, dict.fromkeys(both or ())))
        for name, both in (("sport", rule.source_ports), ("dport", rule.ports))
    }
    selectors = {"from": rule.source or "all", "to": rule.destination, "iif": rule.interface, "ipproto": rule.protocol}
    selectors |= {**ports, "fwmark": hex(rule.mark) if rule.mark else ""}
    words = [f"{name} {value}" for name, value in selectors.items() if value]
    return " ".join(filter(None, ("not" if rule.inverted else "", *words, rule.kind or f"lookup {rule.table}")))


def choose(state: RoutingState, packet: FirewallPacket, destination: str, *, marked: bool = False) -> RouteChoice:
    """Simulates the kernel's route lookup for a packet.

    ``destination`` is the packet's destination address after NAT. With ``marked=True``, the packet is assumed to match
    every ``fwmark`` selector.
    """
    for rule in sorted(state.policy or _STANDARD_RULES, key=lambda one: one.priority):
        ports = ((rule.source_ports, packet.source_port), (rule.ports, packet.port))
        matches = (
            (not rule.source or within(packet.source, rule.source))
            and (not rule.destination or within(destination, rule.destination))
            and rule.interface in ("", packet.in_interface or "lo")
            and rule.protocol in ("", packet.protocol)
            and all(limits is None or limits[0] <= port <= limits[1] for limits, port in ports)
            and (marked or not rule.mark)
        )
        if rule.other or matches == rule.inverted:
            continue
        if rule.kind:
            return RouteChoice(destination, rule)
        routes = [one for one in state.routes if one.table == rule.table and within(destination, one.to)]
        best = max(routes, key=lambda one: (prefix_length(one.to), -one.metric), default=None)
        if best is not None and best.kind != "throw" and prefix_length(best.to) > rule.suppressed:
            return RouteChoice(destination, rule, best)
    return RouteChoice(destination)


def prefix_length(subnet: str) -> int:
    return int(subnet.partition("/")[2])


def choice_of(transit: Transit) -> RouteChoice | None:
    """Returns the policy rule and route that were used for a packet in one network namespace.

    Returns ``None`` if the namespace's routes were not read.

    A capture does not show a packet's ``fwmark``. The packet is assumed to be marked if it left through the interface
    that a marked packet would use, and an unmarked packet would not.
    """
    if transit.routing is None:
        return None
    plain, marked = (choose(transit.routing, transit.packet, transit.destination, marked=one) for one in (False, True))
    used = transit.departure.seen.interface if transit.departure is not None else None
    by_mark = marked.route is not None and marked.route.interface == used != transit.routing.route.interface
    return marked if by_mark else plain


def blame_choice(transit: Transit, choice: RouteChoice, *evidence: str) -> NetworkFault:
    space, route = transit.namespace, choice.route
    to = f"{transit.what} to {choice.address}"
    effect = (
        f"discards {to}" if choice.rejects or route is None else f"sends {to} via {route.gateway or route.interface}"
    )
    message = (
        f"{'In' if space.at else 'On'} {space}, {choice} {effect}{'' if choice.rejects else ', where they are lost'}."
    )
    return fault_in(space, FaultCause.NO_ROUTE, message, *evidence, fix=choice.removal)


def unroutable(journey: Journey, transit: Transit) -> NetworkFault | None:
    """Explains why a network namespace cannot route a packet. For example, a route is missing or forwarding is off.

    Returns ``None`` if no cause is found.
    """
    state, choice, space = transit.routing, choice_of(transit), transit.namespace
    if state is None or choice is None:
        return None
    is_forwarded = transit.arrival is not None and transit.destination not in transit.packet.local_addresses
    if is_forwarded and not state.route.local and (off := _forwarding_off(journey, transit)):
        return off
    if martian := _loopback_source(journey, transit, choice):
        return martian
    if not state.route.problem:
        return None
    lookup = f"{command_line('ip route get', transit.destination)}: {state.route.problem}"
    if choice.rejects and choice.is_special:
        return blame_choice(transit, choice, lookup)
    settings = journey.captures[space].settings
    uplinks = [one for one in journey.links if one.namespace == space and one.details.name != "lo"]
    own = (text for one in uplinks for text in one.details.addresses if space.at or not journey.is_node_local(one))
    has_ipv6 = any(":" in text and not text.startswith("fe80") for text in own)
    names = [
        f"ipv6/conf/{one.details.name}/disable_ipv6" for one in uplinks if not journey.is_node_local(one) or space.at
    ]
    disabled = next((name for name in ("ipv6/conf/all/disable_ipv6", *names) if settings.get(name)), "")
    if choice.route is None and ":" in transit.destination and disabled and not has_ipv6:
        message = f"{space} has no route to {transit.destination}, and IPv6 is off: {setting_name(disabled)} is 1."
        return fault_in(space, FaultCause.KERNEL_SETTING, message, lookup)
    if choice.route is None:
        message = f"{space} has no route to {transit.destination}, and no default route."
        fault = fault_in(space, FaultCause.NO_ROUTE, message, lookup, _ignored_advertisements(journey, transit))
        return fault.with_steps(default_route(journey, transit))
    return _source_refused(journey, transit, state)


def _loopback_source(journey: Journey, transit: Transit, choice: RouteChoice) -> NetworkFault | None:
    """Detects a connection to 127.0.0.1 that is redirected by NAT, but dropped because ``route_localnet`` is off.

    This can affect a published port, because Swarm's routing mesh redirects connections to such ports by NAT.
    """
    space, dialled, route = transit.namespace, transit.packet.destination, choice.route
    if route is None or route.kind or transit.arrival is not None or not within(dialled, _LOOPBACK):
        return None
    settings, name = journey.captures[space].settings, f"ipv4/conf/{route.interface}/route_localnet"
    if settings.get(name, 1) or settings.get("ipv4/conf/all/route_localnet"):
        return None
    message = (
        f"{space} does not forward {transit.what} for {dialled} to {transit.destination}: {setting_name(name)} is 0."
    )
    # On other interfaces, the setting would open the node's loopback ports to its neighbours.
    fix = sysctl(name, 1) if route.interface == "docker_gwbridge" else NO_FIX
    hint = "connecting to the node's IP address instead of localhost works without that setting"
    return fault_in(space, FaultCause.KERNEL_SETTING, message, hint, fix=fix)


def _ignored_advertisements(journey: Journey, transit: Transit) -> str:
    settings = journey.captures[transit.namespace].settings
    uplinks = (
        one.details for one in journey.links if one.namespace == transit.namespace and not journey.is_node_local(one)
    )
    paths = [f"ipv6/conf/{link.name}/accept_ra" for link in uplinks if link.name != "lo" and link.addresses]
    path = next((path for path in paths if settings.get(path) == 1), "")
    if not path or ":" not in transit.destination or not settings.get("ipv6/conf/all/forwarding"):
        return ""
    return f"IPv6 forwarding is on, so router advertisements are ignored; to accept them, run {sysctl(path, 2)}"


def default_route(journey: Journey, transit: Transit) -> Fix:
    """Returns an ``ip route`` command that repairs a container's default route.

    The new gateway is the address of the host bridge that the container is attached to. Returns no fix if
    there is no such bridge address.
    """
    namespace, address = transit.namespace, transit.destination
    for link in journey.links:
        bridge = journey.bridge(journey.peer(link)) if link.namespace == namespace and namespace.at else None
        for text in bridge.details.addresses if bridge is not None and not bridge.namespace.at else ():
            if (":" in text) == (":" in address) and not ip_interface(text).is_link_local:
                return namespace.enter(
                    Fix.of(FixEffect.ROUTING, "ip route replace default via", text.partition("/")[0])
                )
    return NO_FIX


def _forwarding_off(journey: Journey, transit: Transit) -> NetworkFault | None:
    space, settings = transit.namespace, journey.captures[transit.namespace].settings
    own = f"ipv4/conf/{transit.packet.in_interface}/forwarding"
    name = "ipv6/conf/all/forwarding" if ":" in transit.destination else own
    if settings.get(name, 1) or (space.at and not space.is_balancer):  # only nodes and load balancers should forward
        return None
    name = "ipv4/ip_forward" if name == own and not settings.get("ipv4/ip_forward", 1) else name
    cause = FaultCause.VIP_FORWARDING if space.at else FaultCause.FORWARDING_OFF
    message = f"IP forwarding is off on {space}: it does not forward {transit.what} to {transit.destination}."
    return fault_in(space, cause, message, f"{setting_name(name)} is 0", fix=sysctl(name, 1))


def setting_name(path: str) -> str:
    """Converts a path below ``/proc/sys/net`` to a sysctl name, by swapping dots and slashes.

    For example, ``ipv4/conf/eth0.5/rp_filter`` becomes ``net.ipv4.conf.eth0/5.rp_filter``.
    """
    return "net." + path.translate(str.maketrans("./", "/."))


def sysctl(path: str, value: int) -> Fix:
    return Fix.of(FixEffect.SYSCTL, "sysctl -w", f"{setting_name(path)}={value}")


def _source_refused(journey: Journey, transit: Transit, state: RoutingState) -> NetworkFault | None:
    """Explains why the kernel drops an incoming packet because of its source address.

    The address may be a loopback address, be assigned to the receiver itself, or fail the reverse path filter
    (``rp_filter``).
    """
    space, packet, back = transit.namespace, transit.packet, state.back
    if back is None:
        return None
    if within(packet.source, _LOOPBACK):
        message = f"{space} ignores {transit.what} from {packet.source}: no MASQUERADE rule has replaced that address."
        hint = "Docker adds that rule for docker_gwbridge at startup; connecting to the node's IP works without it"
        return fault_in(space, FaultCause.DOCKER_RULES_LOST, message, hint)
    if back.local:
        message = f"The sender's address {packet.source} is also assigned to {space}, which drops its {transit.what}."
        return fault_in(space, FaultCause.DUPLICATE_ADDRESS, message)
    settings, name = journey.captures[space].settings, f"ipv4/conf/{packet.in_interface}/rp_filter"
    mode = max(settings.get(name, 0), settings.get("ipv4/conf/all/rp_filter", 0))
    if not mode or back.interface == packet.in_interface:
        return None
    returning = FirewallPacket(packet.traversal, packet.protocol, transit.destination, packet.source)
    choice = choose(state, returning, packet.source)
    leads = f"leads via {back.interface}" if back.interface else "is missing"
    message = (
        f"The reverse path filter of {space} drops {transit.what} from {packet.source}: "
        f"they arrive on {packet.in_interface}, but the route back {leads}."
    )
    # Loosening the filter alone would send the replies down the same wrong route.
    fix = choice.removal if choice.is_special else sysctl(name, 2) if back.interface else NO_FIX
    evidence = (f"rp_filter is {mode}", f"the route back is {choice}" if choice.rule is not None else "")
    return fault_in(space, FaultCause.REVERSE_PATH_FILTER, message, *evidence, fix=fix)
