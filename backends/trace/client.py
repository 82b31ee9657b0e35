"""Hop "client": what the programs of the source really do, beside what they should."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import ip_address

from backends.change.network.subnets import read
from backends.faults.fault import Cause, Fault
from backends.inside.answers import MOST_CONNECTIONS
from backends.quoting import command_line
from backends.state.wording import listing, plural
from backends.trace.evidence import names_of
from backends.trace.pair import Judged, Pair, failed, passed, unknown

CLIENT = "client"
#: Ports of protocols that never go through an HTTP proxy.
_NO_HTTP = frozenset(
    {21, 22, 25, 53, 110, 143, 389, 465, 587, 636, 1433, 1521, 1883, 2049, 3306, 4222, 5432, 5672, 6379}
)
_NO_HTTP |= frozenset({6380, 8883, 9042, 9092, 11211, 27017, 61616})


def judge(pair: Pair) -> Judged:
    """Judges the connections and the settings of the client. It only speaks where the way itself is well."""
    inside = pair.seen.view.containers.get(pair.a.id)
    if inside is None:
        return unknown(CLIENT, "could not be read in its container") if pair.a.id else passed(CLIENT, "a node itself")
    for fault in _faults(pair):
        return failed(CLIENT, fault)
    uses = [one for one in inside.sockets if one.remote in pair.addresses and one.state == "open"]
    count = sum(one.count for one in uses)
    return passed(CLIENT, f"{plural(count, 'open connection')} to it" if count else "nothing speaks against it")


def _faults(pair: Pair) -> Iterator[Fault]:
    inside = pair.seen.view.containers[pair.a.id]
    calls = {
        (one.remote, one.remote_port): one.process
        for one in inside.sockets
        if one.state == "connecting" and one.remote_port
    }
    dialled = pair.seen.dialled.get(pair.a.name)
    for address, port, tries, accepted, _ in dialled.dialled if dialled is not None else ():
        if tries and not accepted:
            calls.setdefault((address, port), "")
    silent = {address for address, mac in inside.neighbours.items() if not mac}
    usable = {
        *pair.virtual,
        *(s.addresses[n.id] for s in pair.target.spots for n in pair.networks if n.id in s.addresses),
    }
    service = pair.target.service
    past = pair.seen.view.past(service.id) - pair.addresses - _held(pair) if service is not None else set[str]()
    old = sorted({address for address, port in calls if address in past and port in (pair.port, *pair.seen.ports)})
    old = old or sorted(silent & past)
    name = names_of(pair.target)[0]
    if old:
        who = next((program for (address, _), program in calls.items() if address in old and program), "A program")
        yield pair.fault(
            Cause.CACHED_ADDRESS,
            f"{who} in {pair.a.name} still calls {listing(old)}, which {name} has no more.",
            *_again(pair),
            f"{name} → {listing(sorted(usable))} now",
            "it looked the name up once and kept the answer; the virtual address of a service stays",
        )
    elsewhere = sorted({address for address, _ in calls if address in pair.addresses - usable})
    if elsewhere:
        yield pair.fault(
            Cause.OTHER_NETWORK_ADDRESS,
            f"{pair.a.name} calls {name} at {listing(elsewhere)}, on a network that it is not on.",
            *_again(pair),
            f"on the network that both share it is {listing(sorted(usable))}",
            "tell the client the network to use, or the name alone",
        )
    yield from _idle(pair)
    yield from _proxy(pair, name)


def _again(pair: Pair) -> tuple[str, str]:
    """Returns the command that starts the client anew, and where to run it."""
    service = pair.seen.source.service
    if service is not None:
        return command_line("docker service update --force", service.name), ""
    return command_line("docker restart", pair.a.name), pair.node(pair.a)


def _held(pair: Pair) -> set[str]:
    live = [task for task in pair.snapshot.tasks.values() if not task.is_over]
    return {address.partition("/")[0] for task in live for one in task.networks for address in one.addresses}


def _idle(pair: Pair) -> Iterator[Fault]:
    """Finds connections that the client holds for open, and the load balancer has forgotten."""
    for network in pair.networks:
        balancer = pair.seen.view.balancers.get((pair.a.node_id, network.id))
        if balancer is None or not balancer.balances:
            continue
        for address in pair.virtual:
            mine = pair.a.addresses.get(network.id)
            known = sum(1 for ends in balancer.connections if ends == (mine, address))
            inside = pair.seen.view.containers[pair.a.id]
            held = sum(one.count for one in inside.sockets if one.remote == address and one.state == "open")
            if held > known and len(balancer.connections) < MOST_CONNECTIONS:
                yield pair.fault(
                    Cause.IDLE_TIMEOUT,
                    f"{pair.a.name} holds {plural(held - known, 'connection')} to {pair.target.name} for open that its "
                    "load balancer has forgotten.",
                    command_line(
                        "docker service update --sysctl-add net.ipv4.tcp_keepalive_time=600", pair.seen.source.name
                    ),
                    "",
                    "it forgets connections that were silent for 15 minutes; the next word on them hangs",
                )


def _proxy(pair: Pair, name: str) -> Iterator[Fault]:
    """Finds a proxy that gets the requests in place of the target."""
    if pair.port in _NO_HTTP or pair.seen.protocol != "tcp":
        return
    settings = pair.seen.view.containers[pair.a.id].environment
    lower = {key.lower(): (key, value) for key, value in settings.items()}
    found = lower.get("https_proxy" if pair.port in (443, 8443) else "http_proxy") or lower.get("all_proxy")
    rules = lower.get("no_proxy", ("", ""))[1].split(",")
    excepted = [one.strip().lstrip("*.") for one in rules if one.strip()]
    if not found or not found[1] or "*" in rules or any(_excepts(one, name, pair.address) for one in excepted):
        return
    key, value = found
    source = pair.seen.source
    others = ",".join((*excepted, name))
    yield pair.fault(
        Cause.HTTP_PROXY,
        f"HTTP requests of {pair.a.name} to {name} go to the proxy {value}, which does not know it.",
        command_line("docker service update --env-add", f"NO_PROXY={others}", source.name)
        if source.service is not None
        else "",
        "",
        f"{key}={value}, and {name} is not in NO_PROXY",
        "every hop is well: only programs that heed the proxy fail",
    )


def _excepts(rule: str, name: str, address: str) -> bool:
    if rule in ("", name) or name.endswith(f".{rule}"):
        return rule != ""
    subnet = read(rule)
    return rule == address or (subnet is not None and bool(address) and ip_address(address) in subnet)
