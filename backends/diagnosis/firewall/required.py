"""Lists the traffic that each swarm node's firewall must allow, and builds the commands that allow it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from backends.diagnosis.firewall import commands
from backends.diagnosis.firewall.commands import Opening, swarm_opening
from backends.diagnosis.firewall.fixes import insert_command, insert_words, zone_option
from backends.diagnosis.firewall.owners import FIREWALLD, UFW, is_narrow, manager_of, owner_of
from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.diagnosis.firewall.peers import PeerPort, packets
from backends.diagnosis.firewall.ruleset import Chain
from backends.diagnosis.firewall.walk import PacketWalk, RuleHit, parse
from backends.diagnosis.fix import Fix, FixEffect
from backends.model import Snapshot
from backends.nodes.probe import responses
from backends.nodes.swarm_ports import ESP, data_path_port, manager_port, tcp_ports, udp_ports
from backends.state.relations import relations

FORMATS = (UFW, FIREWALLD, "nft", "iptables")
#: An address and a port that no rule is likely to mention, used to find out what a firewall does by default.
_STRANGER, _UNUSED_PORT = "192.0.2.255", 9


@dataclass(frozen=True, slots=True)
class RequiredTraffic:
    """The traffic that a node's firewall must allow: Swarm's ports to and from other nodes, and published ports."""

    address: str
    incoming: tuple[PeerPort, ...]
    outgoing: tuple[PeerPort, ...]
    published: tuple[Opening, ...]


def required_traffic(snapshot: Snapshot, node_id: str, addresses: Mapping[str, Sequence[str]]) -> RequiredTraffic:
    """Returns the traffic that a node's firewall must allow. ``addresses`` maps each node's ID to its IP addresses."""
    shared = udp_ports(data_path_port(snapshot))
    if any(network.encrypted and network.driver == "overlay" for network in snapshot.networks.values()):
        shared += (ESP,)

    def ports(id: str) -> tuple[str, ...]:
        node = snapshot.nodes[id]
        return (*tcp_ports(manager_port(node) if node.role == "manager" else 0), *shared)

    peers = [(id, address) for id, own in addresses.items() if id != node_id for address in own]
    published = (
        Opening(publication.protocol, port=publication.port)
        for publication in relations(snapshot).ports
        if publication.service_id
        and publication.port
        and (publication.mode == "ingress" or node_id in publication.node_ids)
    )
    return RequiredTraffic(
        next(iter(addresses[node_id]), ""),
        tuple(dict.fromkeys((address, port) for _, address in peers for port in ports(node_id))),
        tuple(dict.fromkeys((address, port) for id, address in peers for port in ports(id))),
        tuple(dict.fromkeys(published)),
    )


class NodeFirewall:
    """Builds the firewall commands that allow Swarm's traffic on one node.

    ``node`` holds the node's current firewall rules and interfaces. If the node could not be inspected, pass an empty
    ``NodeNetState``.
    """

    def __init__(self, node: responses.NodeNetState, traffic: RequiredTraffic) -> None:
        self._node, self._traffic, self._chains = node, traffic, parse(node.firewall)
        self._incoming = [swarm_opening(port, peer) for peer, port in traffic.incoming]
        self._outgoing = [swarm_opening(port, "", peer) for peer, port in traffic.outgoing]

    @property
    def detected(self) -> str:
        """The firewall tool that the node uses: ``ufw``, ``firewalld``, ``nft`` or ``iptables``.

        Empty if neither ufw nor firewalld is active, and no chain denies traffic by default.
        """
        programs = {
            chain.program for traversal in (Traversal.INPUT, Traversal.OUTPUT) for chain in self._closed(traversal)
        }
        is_firewalld = any(
            one.family == "inet" and one.table.startswith("firewalld") for one in self._node.firewall.unread
        )
        manager = FIREWALLD if is_firewalld else manager_of(self._chains)
        return manager or ("nft" if "nft" in programs else "iptables" if programs else "")

    def commands(self, format: str) -> list[str]:
        """Returns the commands that allow Swarm's traffic, for ``ufw``, ``firewalld``, ``nft`` or ``iptables``.

        Commands for outgoing and forwarded traffic are included only if the node's rules are known to deny it.
        """
        fixes = self._ufw() if format == UFW else self._firewalld() if format == FIREWALLD else self._plain(format)
        return list(dict.fromkeys(step.command for fix in fixes for step in fix.steps))

    def _defaults(self, traversal: Traversal, peer: str) -> list[RuleHit]:
        """Returns the default-deny rules or policies that apply to traffic between this node and another host.

        ``peer`` is the other host's IP address. The rules are found by evaluating the firewall for a packet to an
        unused port.
        """
        ends = [(peer, f"{_UNUSED_PORT} udp")]
        if traversal is Traversal.FORWARD:
            packet = FirewallPacket(
                traversal, "udp", "172.18.0.2", peer, 0, _UNUSED_PORT, 60, "docker_gwbridge", "other"
            )
        else:
            sides = (ends, ()) if traversal is Traversal.INPUT else ((), ends)
            packet = next(packets(self._node, self._traffic.address, *sides))
        drops = PacketWalk(self._chains, packet, {}).drops
        return [hit for hit in drops if hit.is_certain and not is_narrow(hit.chain, hit.rule)]

    def _closed(self, traversal: Traversal) -> list[Chain]:
        """Returns the firewall's base chains that drop traffic by default, except those that firewalld manages."""
        peers = (_STRANGER, *(peer for peer, _ in self._traffic.incoming[:1]))
        hits = (hit for peer in peers for hit in self._defaults(traversal, peer) if hit.visited[0].hook == traversal)
        return list(dict.fromkeys(hit.visited[0] for hit in hits if owner_of(hit.chain, hit.rule) != FIREWALLD))

    def _ufw(self) -> Iterator[Fix]:
        yield from map(commands.ufw_allow, self._incoming)
        yield from (commands.ufw_allow(one) for one in self._traffic.published if one.protocol != "sctp")
        if self._closed(Traversal.OUTPUT):
            yield from (commands.ufw_allow(one, "output") for one in self._outgoing)

    def _firewalld(self) -> Iterator[Fix]:
        def zone(peer: str) -> Iterable[str]:
            return filter(None, [zone_option(hit.visited) for hit in self._defaults(Traversal.INPUT, peer)][-1:])

        for peer in dict.fromkeys(one.source for one in self._incoming):
            rules = (commands.rich_rule(one) for one in self._incoming if one.source == peer)
            yield commands.firewall_cmd(*zone(peer), *rules)
        if ports := [f"--add-port={one.port}/{one.protocol}" for one in self._traffic.published]:
            yield commands.firewall_cmd(*zone(_STRANGER), *ports)

    def _plain(self, format: str) -> Iterator[Fix]:
        is_nft = format == "nft"

        def closed(traversal: Traversal) -> list[Chain]:
            return [chain for chain in self._closed(traversal) if (chain.program == "nft") == is_nft]

        inputs = closed(Traversal.INPUT)
        if not inputs and is_nft:
            yield Fix.of(FixEffect.ADD_RULE, "nft add table inet filter")
            yield Fix.of(
                FixEffect.ADD_RULE, "nft add chain inet filter input", "{ type filter hook input priority 0; }"
            )
            inputs = [Chain("nft", "inet", "filter", "input", {})]
        elif not inputs:
            inputs = [Chain("iptables", "ip", "filter", "INPUT", {})]
            inputs += [Chain("ip6tables", "ip6", "filter", "INPUT", {})] * any(one.is_ipv6 for one in self._incoming)
        for chains, openings, loopback in (
            (inputs, [*self._incoming, *self._traffic.published], "iif lo accept" if is_nft else "-i lo -j ACCEPT"),
            (closed(Traversal.OUTPUT), self._outgoing, "oif lo accept" if is_nft else "-o lo -j ACCEPT"),
        ):
            for chain in chains:
                for opening in openings:
                    if chain.family in ("inet", "ip6" if opening.is_ipv6 else "ip") or not (
                        opening.source or opening.destination
                    ):
                        yield insert_command(chain, opening)
                yield insert_words(chain, *loopback.split())  # a manager connects to itself
                yield insert_command(chain, Opening("established"))
        # Docker's own forwarding rules do not override a drop in another table.
        for chain in closed(Traversal.FORWARD) if is_nft else ():
            yield insert_words(chain, "ct", "status", "dnat", "accept")
            yield insert_words(chain, "iifname", "docker_gwbridge", "accept")
            yield insert_command(chain, Opening("established"))
