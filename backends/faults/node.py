"""Faults of a node itself: its engine, its kernel, its packet filter, its interfaces."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from backends.faults.fault import Cause, Fault, Where
from backends.faults.view import View
from backends.inside import answers
from backends.quoting import command_line
from backends.state.relations import relations
from backends.state.wording import listing

#: Kernel modules without which a swarm carries nothing, and what needs them.
_LOST = {
    "vxlan": "overlays between nodes need it",
    "ip_vs": "virtual IPs and ports published through the mesh need it",
}
#: Names that docker gives to the node's end of a container's interface.
_DOCKERS = re.compile(r"veth[0-9a-f]{7}")
#: Programs that hold published ports for docker.
_HOLDERS = frozenset({"dockerd", "docker-proxy", "rootlesskit", "com.docker.backend"})
_RULE = re.compile(r"(?P<table>\S+) \[(?P<packets>\d+):\d+\] -A (?P<chain>\S+) (?P<rest>.*)")


def faults(view: View) -> Iterator[Fault]:
    """Finds what is wrong with each node."""
    for one in view.snapshot.nodes.values():
        if one.state == "down":
            why = f": {one.message}" if one.message else ""
            yield Fault(Cause.NODE_DOWN, f"{view.name(one.id)} is down{why}.", Where(view.name(one.id)))
    for node_id, why in view.hung.items():
        name = view.name(node_id)
        yield Fault(
            Cause.ENGINE_HUNG,
            f"The engine of {name} does not answer, and no name is found in its containers.",
            Where(name),
            "systemctl restart docker",
            name,
            (why,),
        )
    yield from _modules(view)
    for node_id, node in view.nodes.items():
        name = view.name(node_id)
        if not node.forwards:
            yield Fault(
                Cause.FORWARDING_OFF,
                f"{name} forwards no packets: its containers do not reach the outside, nor does it reach their ports.",
                Where(name),
                "sysctl -w net.ipv4.ip_forward=1",
                name,
                ("net.ipv4.ip_forward is 0",),
            )
        yield from _lost_rules(view, node_id, node)
        yield from _stale_ports(view, node_id, node)
        yield from _taken_ports(view, node_id, node)
        for link in node.interfaces:
            # Nobody has the other end while a container starts or ends.
            held = any(peer == link.index for _, _, peer in node.held)
            if _DOCKERS.fullmatch(link.name) and not link.master and held:
                bridge, address = _bridge(node, link)
                yield Fault(
                    Cause.INTERFACE_TAKEN_OVER,
                    f"{link.name} on {name} is plugged into no bridge: the container behind it{address} is cut off.",
                    Where(name),
                    command_line("ip link set", link.name, "master", bridge) if bridge else "",
                    name,
                    ("another program has taken it, such as NetworkManager: mark veth* unmanaged there",),
                )


def _bridge(node: answers.Node, lost: answers.Interface) -> tuple[str, str]:
    """Returns the bridge that an interface was plugged into, and the address behind it: the bridge is in its subnet."""
    for _, address, peer in node.held:
        for one in node.interfaces:
            if peer == lost.index and one.kind == "bridge" and any(_within(address, text) for text in one.addresses):
                return one.name, f", {address},"
    return "", ""


def _modules(view: View) -> Iterator[Fault]:
    for module, lost in _LOST.items():
        lacking = [view.name(id) for id, node in view.nodes.items() if module in node.missing]
        if lacking:
            yield Fault(
                Cause.KERNEL_MODULE,
                f"The kernel of {listing(sorted(lacking))} has no {module}: {lost}.",
                Where(lacking[0] if len(lacking) == 1 else ""),
                command_line("modprobe", module),
                lacking[0] if len(lacking) == 1 else "each of them",
                ("it is neither loaded nor among the modules of the running kernel",),
            )


def rules(texts: Iterable[str]) -> Iterator[tuple[str, int, str, str]]:
    """Yields table, packets so far, chain and the rest of each rule."""
    for text in texts:
        found = _RULE.fullmatch(text)
        if found:
            yield found["table"], int(found["packets"]), found["chain"], found["rest"]


def delete_rule(table: str, chain: str, rule: str) -> str:
    """Returns the command that deletes a rule. The quotes of ``iptables-save`` are not those of a shell, which would
    run a ``$(…)`` in a comment."""
    words = (
        re.sub(r"\\(.)", r"\1", quoted) or plain for quoted, plain in re.findall(r'"((?:[^"\\]|\\.)*+)"|(\S+)', rule)
    )
    return command_line("iptables", *(("-t", table) if table else ()), "-D", chain, *words)


def stopping(texts: Iterable[str], port: str, source: str = "") -> list[str]:
    """Returns the commands that take away the rules that stop a port, such as ``7946 tcp``, or ``ESP``, which has none;
    only those that packets have met, and that are meant for one sender or all."""
    number, _, protocol = port.partition(" ")
    found = []
    for table, packets, chain, rest in rules(texts):
        which = f"-p {protocol}" in rest and f"--dport {number} " in rest if protocol else "-p esp" in rest
        whole = "-p " not in rest and source and f"-s {source}" in rest
        mine = "-s " not in rest or not source or f"-s {source}" in rest
        if packets and (whole or (which and mine)) and ("-j DROP" in rest or "-j REJECT" in rest):
            found.append(delete_rule("" if table == "filter" else table, chain, rest))
    return found


def opening(texts: Iterable[str], source: str, *ports: str, arrived: bool = False) -> str:
    """Returns the commands that let a sender's packets in at a node with these rules: they take away those that stop
    them. Where none is found though packets ``arrived``, or only what is allowed comes in, a new one lets them in; else
    no command on the node helps."""
    texts = tuple(texts)
    found = dict.fromkeys(line for port in ports for line in stopping(texts, port, source))
    if found or not (arrived or any(text.startswith("filter :INPUT DROP") for text in texts)):
        return "; ".join(found)
    lines = []
    for port in ports:
        number, _, protocol = port.partition(" ")
        which = (protocol, *(("-s", source) if source else ()), "--dport", number) if protocol else ("esp",)
        lines.append(command_line("iptables -I INPUT -p", *which, "-j", "ACCEPT"))
    return "; ".join(lines)


def _lost_rules(view: View, node_id: str, node: answers.Node) -> Iterator[Fault]:
    """Finds a packet filter without the way into docker's chains."""
    engine = view.snapshot.engines.get(node_id) or view.snapshot.engine
    if not node.rules or (engine is not None and engine.firewall.startswith("nftables")):
        return
    chains = {text for text in node.rules if " :" in text}
    if not any(" :DOCKER" in text for text in chains) and not _publishes(view, node_id):
        return  # this engine makes no rules
    jumps = {(table, chain) for table, _, chain, rest in rules(node.rules) if "-j DOCKER" in rest}
    lacking = [
        what
        for what, there in (
            ("nat PREROUTING does not lead to DOCKER", ("nat", "PREROUTING") in jumps),
            ("filter FORWARD does not lead to docker's rules", ("filter", "FORWARD") in jumps),
        )
        if not there
    ]
    if lacking:
        name = view.name(node_id)
        yield Fault(
            Cause.DOCKER_RULES_LOST,
            f"{name} has lost docker's rules in its packet filter: published ports and the way out are dead there.",
            Where(name),
            "systemctl restart docker",
            name,
            (*lacking, "a reload of the firewall does that"),
        )


def _publishes(view: View, node_id: str) -> bool:
    return any(not port.node_ids or node_id in port.node_ids for port in relations(view.snapshot).ports)


def _stale_ports(view: View, node_id: str, node: answers.Node) -> Iterator[Fault]:
    """Finds rules that send a port to an address that nobody has any more."""
    here = {address for _, address, _ in node.held}
    here |= {address.partition("/")[0] for one in node.interfaces for address in one.addresses}
    bridges = [one for one in node.interfaces if one.kind == "bridge"]
    for table, packets, chain, rest in rules(node.rules):
        to = re.search(r"--dport (\d+) .*-j DNAT --to-destination ([\d.]+)(?::(\d+))?", rest)
        if table != "nat" or to is None or to[2] in here or not node.held:
            continue
        if not any(_within(to[2], address) for one in bridges for address in one.addresses):
            continue  # not a container's
        name = view.name(node_id)
        yield Fault(
            Cause.STALE_PORT_RULE,
            f"{name} still sends port {to[1]} to {to[2]}, which no container has any more.",
            Where(name),
            delete_rule(table, chain, rest),
            name,
            (f"{packets} packets went there", command_line("iptables -t nat -S", chain)),
        )


def _within(address: str, subnet: str) -> bool:
    from ipaddress import ip_address, ip_interface

    try:
        return ip_address(address) in ip_interface(subnet).network
    except ValueError:
        return False


def _taken_ports(view: View, node_id: str, node: answers.Node) -> Iterator[Fault]:
    """Finds programs on a port that the swarm needs there."""
    name, swarm = view.name(node_id), view.snapshot.swarm
    data = swarm.data_path_port if swarm is not None else 4789
    published = {(port.port, port.protocol): port.name for port in relations(view.snapshot).ports if port.service_id}
    for one in node.sockets:
        if not one.process or one.process in _HOLDERS or one.local.startswith("127."):
            continue
        if (one.port, one.protocol) == (data, "udp"):
            sentence = f"{one.process} on {name} has UDP {data}, which the swarm's overlays need."
        elif (one.port, one.protocol) in published:
            whose = published[one.port, one.protocol]
            sentence = (
                f"{one.process} on {name} has port {one.port}, which {whose} publishes: one of them is not heard."
            )
        else:
            continue
        yield Fault(Cause.PORT_CLASH, sentence, Where(name), "", "", (command_line("ss -lnp sport =", f":{one.port}"),))
    for link in node.interfaces:
        # One that is down has no port. Docker makes each of its own here, and moves it away some milliseconds later.
        if link.kind == "vxlan" and link.port == data and link.up:
            sentence = f"{link.name} on {name} uses UDP {data} too, the port of the swarm's overlays."
            yield Fault(Cause.PORT_CLASH, sentence, Where(name), "", "", (command_line("ip -d link show", link.name),))
