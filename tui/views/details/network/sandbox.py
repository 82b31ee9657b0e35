"""Renders a container's network stack: interfaces, listening sockets, routes and resolver."""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import ip_address

from backends.diagnosis.trace.ends import TraceEndpoint
from backends.model import Snapshot
from backends.nodes.probe.packet_responses import TableRoute
from backends.nodes.probe.responses import Socket
from backends.nodes.probe.sandbox import LinkCounters, Sandbox, SandboxInterface
from tui.text.ago import plural, size
from tui.text.span import Line, line, muted
from tui.views.details.sheet import NONE, Sheet, commas, host, labelled, spaced

_EMBEDDED_DNS = "127.0.0.11"
_MAIN_TABLE = 254


def network_names(snapshot: Snapshot, endpoint: TraceEndpoint) -> dict[str, str]:
    """Maps the container's IP and MAC addresses, as far as Docker reports them, to the names of their networks."""
    pairs = (*endpoint.addresses.items(), *endpoint.ipv6.items())
    names = {address: snapshot.networks[id].name for id, address in pairs if id in snapshot.networks}
    if container := snapshot.containers.get(endpoint.id):
        names |= {host(text): one.network for one in container.networks for text in (one.ipv4, one.ipv6, one.mac)}
    return {address: name for address, name in names.items() if address}


def unread_block(sheet: Sheet, networks: Mapping[str, str]) -> None:
    """Adds what is known without entering the container's namespace."""
    sheet.head("Addresses", "as Docker reports them")
    for name in dict.fromkeys(networks.values()):
        sheet.text(spaced((name, "strong"), *(text for text in networks if networks[text] == name), gap=2), hang=2)
    sheet.note("Interfaces, routes, resolver and sockets are unknown.")


def sandbox_block(sheet: Sheet, sandbox: Sandbox, networks: Mapping[str, str]) -> None:
    listeners = sorted((one for one in sandbox.sockets if one.state == "listening"), key=lambda one: one.port)
    sheet.facts("listening", [*map(_listener, listeners)] or [NONE])
    sheet.fact("resolver", _resolver(sandbox))
    sheet.fact("search", ", ".join(sandbox.domains))
    sheet.facts("routes", [*map(_route, sandbox.routes)] or [NONE])
    sheet.fact("warning", (sandbox.warning, "warn"))
    # The kernel adds tunl0 and its like to every namespace.
    unused = [one for one in sandbox.interfaces if not (one.up or one.addresses or one.peer)]
    for interface in sorted(sandbox.interfaces, key=lambda one: (one.name == "lo", one.name)):
        if interface not in unused:
            _interface(sheet, interface, networks)
    sheet.fact("unused", ", ".join(one.name for one in unused))


def _interface(sheet: Sheet, link: SandboxInterface, networks: Mapping[str, str]) -> None:
    other = link.other_end
    known = (networks[text] for text in (link.mac, *map(host, link.addresses)) if text in networks)
    network = next(known, other.bridge if other and not other.namespace else "")
    state = "" if link.up and link.carrier else "no carrier" if link.up else "down"
    name = (link.name.ljust(sheet.label - 2), "strong bold")
    sheet.gap()
    sheet.text(spaced(name, (network, "strong bold"), (state, "err"), *link.addresses, gap=2), hang=sheet.label)
    sheet.fact("  link", spaced(labelled("MAC", link.mac), labelled("MTU", str(link.mtu)), link.kind, link.mode, gap=2))
    if other is not None:
        where = f"in namespace {other.namespace}" if other.namespace else "on the node"
        label = "  peer" if link.kind == "veth" else "  parent"
        sheet.fact(label, commas(f"{other.name} {where}", other.bridge and f"bridge {other.bridge}"))
    elif link.peer:
        sheet.fact("  peer", f"index {link.peer}, name unknown")
    sheet.fact("  traffic", spaced(labelled("in", _counters(link.received)), labelled("out", _counters(link.sent))))


def _counters(counters: LinkCounters) -> Line:
    errors = f", {plural(counters.errors, 'error')}" if counters.errors else ""
    dropped = f", {counters.dropped:,} dropped" if counters.dropped else ""
    return line(f"{size(counters.bytes)}, {plural(counters.packets, 'packet')}", (errors + dropped, "warn"))


def _listener(socket: Socket) -> Line:
    address = f"[{socket.local}]" if ":" in socket.local else socket.local
    note = "loopback only" if ip_address(socket.local).is_loopback else ""
    return spaced(f"{address}:{socket.port}/{socket.protocol}", socket.process, (note, "warn"), gap=2)


def _resolver(sandbox: Sandbox) -> Line:
    if not sandbox.servers:
        return muted("unknown" if sandbox.resolver_unread else "none")
    forwards = f"forwards to {', '.join(sandbox.upstream)}" if sandbox.upstream else ""
    note = commas("Docker's DNS", forwards) if _EMBEDDED_DNS in sandbox.servers else ""
    return spaced(", ".join(sandbox.servers), muted(note), gap=2)


def _route(route: TableRoute) -> Line:
    """Formats a route as ``ip route`` does."""
    return spaced(
        (route.kind, "warn"),
        "default" if route.to.endswith("/0") else route.to,
        labelled("via", route.gateway),
        labelled("dev", route.interface),
        labelled("metric", str(route.metric or "")),
        labelled("table", str(route.table) if route.table != _MAIN_TABLE else ""),
        gap=1,
    )
