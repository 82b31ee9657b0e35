"""Sends a test packet while the nodes capture it, then reads the routes and firewall rules along its path."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from itertools import cycle, islice

from backends.diagnosis.follow.journey import FollowPlan, Journey, PathNamespace
from backends.diagnosis.follow.transits import Leg, Transit, reply_leg, request_leg
from backends.model import Value
from backends.nodes.probe.packet_responses import FollowResult, NamespaceCapture, RoutingState, SentPacket
from backends.nodes.probe.probes import NodeProbePool
from backends.nodes.probe.responses import Rules
from backends.on_node.following import MARKS

#: Seconds to wait for the reply: less than the second after which TCP sends its SYN again.
_REPLY_TIMEOUT = 0.7
#: Seconds to wait for a UDP reply, in addition to the round-trip time.
_UDP_TIMEOUT = 0.3
#: Seconds to wait in order to capture a repeated ARP request. The kernel repeats it once per second.
_ARP_INTERVAL = 1.1
#: Seconds to wait for a reply when the packet is sent again only to increase the firewall's packet counters.
_COUNTER_TIMEOUT = 0.15
#: Seconds for a request to a node, and for a whole capture.
_REQUEST_TIMEOUT, _CAPTURE_TIMEOUT = 3.0, 8.0
#: Source ports for test packets: above Linux's ephemeral ports, so that no real connection has one.
_PORTS = range(61024, 65504, MARKS)
#: Cycles through those ports, so that concurrent captures do not see each other's packets.
_MARKS = islice(cycle(_PORTS), secrets.randbelow(len(_PORTS)), None)


@dataclass(frozen=True, slots=True)
class FollowedPacket:
    """Where a test packet and its reply were captured, with the routes and firewall rules along their path."""

    journey: Journey
    request: Leg
    reply: Leg | None
    rules: Mapping[PathNamespace, Rules] = field(default_factory=dict)
    before: Mapping[PathNamespace, Rules] = field(default_factory=dict)


async def follow(probes: NodeProbePool, plan: FollowPlan) -> FollowedPacket | None:
    """Sends a test packet and captures it along its path, to find out where it gets lost.

    Returns ``None`` if every attempt got a reply, since there is then no loss to explain. If ``plan.attempts`` is 0,
    the packet is sent once, and its path is returned even if it got a reply.

    Also returns ``None`` if the packet could not be sent, or could not be captured at the client. Never raises
    ``BackendError``.
    """
    followed = await _follow(probes, plan)
    if followed is not None and _missed_arp(followed):
        return await _follow(probes, replace(followed.journey.plan, awaits_arp=True)) or followed
    return followed


def _missed_arp(followed: FollowedPacket) -> bool:
    """Returns whether a test packet's capture may have missed an ARP request, and should be repeated for longer.

    All of these must be true:

    - The packet is stuck, because ARP has not resolved its next hop.
    - The next hop is in a network namespace where packets were captured.
    - No ARP request for the next hop was seen outside the sender's namespace.
    """
    journey, legs = followed.journey, filter(None, (followed.request, followed.reply))
    for last in ((leg.tunnel or leg.transits)[-1] for leg in legs):
        is_waiting = last.departure is None and last.routing is not None and last.routing.next_mac == ""
        if is_waiting and any(link.details.has_address(last.next_hop) for link in journey.links):
            seen = {step.namespace for step in journey.steps("arp request") if step.seen.destination == last.next_hop}
            return seen <= {last.namespace}
    return False


async def _follow(probes: NodeProbePool, plan: FollowPlan) -> FollowedPacket | None:
    journey = await _capture(probes, plan)
    if journey is None:
        return None
    request = request_leg(journey)
    if (further := _unwatched(journey, request.transits[-1])) is not None:
        plan = replace(plan, namespaces=(*plan.namespaces, further))
        journey = await _capture(probes, plan) or journey
        request = request_leg(journey)
    steps = (*journey.request, *journey.reply, *journey.steps("arp request"))
    namespaces = {plan.client, *(one.namespace for one in steps), *(one.host for one in plan.namespaces)}
    before = await _read_rules(probes, namespaces & journey.captures.keys())
    await _send(probes, plan, next(_MARKS), _COUNTER_TIMEOUT)
    rules = await _read_rules(probes, before)

    async def inspect(transit: Transit, is_last: bool) -> Transit:
        transit = replace(transit, rules=rules.get(transit.namespace), before=before.get(transit.namespace))
        is_open = transit.departure is None and transit.translated is None and not transit.packet.is_reply
        if is_open and (decision := transit.decision()):
            transit = replace(transit, translated=decision.rewritten)
        packet = transit.packet
        routing = await probes.request(
            transit.namespace.node_id,
            RoutingState,
            "routing",
            timeout=_REQUEST_TIMEOUT,
            at=transit.namespace.at,
            source=packet.source,
            destination=transit.destination,
            interface="" if packet.in_interface == "lo" else packet.in_interface,  # it was routed when it was sent
            arp=is_last and transit.departure is not None and bool(plan.attempts),
            protocol=packet.protocol,
            source_port=packet.source_port,
            port=transit.translated[1] if transit.translated else packet.port,
        )
        return replace(transit, routing=routing)

    async def inspect_all(leg: Leg) -> Leg:
        both = (*leg.transits, *leg.tunnel)
        transits = await asyncio.gather(*(inspect(one, one is both[-1]) for one in both))
        return Leg(leg.steps, tuple(transits[: len(leg.transits)]), tuple(transits[len(leg.transits) :]))

    request = await inspect_all(request)
    reply = reply_leg(journey, request)
    return FollowedPacket(journey, request, await inspect_all(reply) if reply is not None else None, rules, before)


def _unwatched(journey: Journey, last: Transit) -> PathNamespace | None:
    """Returns the network namespace that a test packet was heading for, if no packets were captured there.

    This happens when NAT or a route sends the packet to an unexpected container. Returns ``None`` if the destination
    was captured, or is not a container on the node where the packet was last seen.
    """
    space, address = last.namespace, last.destination
    name = journey.plan.held.get(space.node_id, {}).get(address)
    watched = (one for one in journey.captures if one.node_id == space.node_id)
    if name is None or any(address in journey.addresses(one) for one in watched):
        return None
    return PathNamespace(space.node_id, name, space.node, f"the container with {address}", space.netns_dir)


async def _capture(probes: NodeProbePool, plan: FollowPlan) -> Journey | None:
    mark, captures = next(_MARKS), dict[PathNamespace, NamespaceCapture]()
    started = {space.node_id: asyncio.Event() for space in plan.namespaces}

    async def capture(node_id: str) -> None:
        own = {space.at: space for space in plan.namespaces if space.node_id == node_id}
        result = await probes.request(
            node_id,
            FollowResult,
            "follow",
            timeout=_CAPTURE_TIMEOUT,
            started=started[node_id],
            namespaces=list(own),
            mark=mark,
            data_port=plan.data_port,
            limit=_CAPTURE_TIMEOUT,
        )
        started[node_id].set()
        captures.update((own[at], one) for at, one in (result or FollowResult()).namespaces.items() if at in own)

    async def send() -> SentPacket | None:
        await asyncio.gather(*(event.wait() for event in started.values()))
        sent = await _send(probes, plan, mark, _reply_timeout(plan))
        if plan.awaits_arp:  # if ARP has just failed, only a new packet triggers another ARP request
            await _send(probes, plan, next(_MARKS), _COUNTER_TIMEOUT)
        stops = (probes.request(id, Value, "unfollow", timeout=_REQUEST_TIMEOUT, mark=mark) for id in started)
        await asyncio.gather(*stops)
        return sent

    sent, _ = await asyncio.gather(send(), asyncio.gather(*map(capture, started)))
    if sent is None or not sent.mark or plan.client not in captures:
        return None
    return Journey(plan, {one: captures[one] for one in plan.namespaces if one in captures}, sent.mark, sent.result)


def _reply_timeout(plan: FollowPlan) -> float:
    if plan.awaits_arp:
        return _ARP_INTERVAL
    # Many UDP services never reply, so this wait is part of healthy traces too.
    if plan.protocol == "udp" and plan.round_trip is not None:
        return min(_REPLY_TIMEOUT, _UDP_TIMEOUT + plan.round_trip)
    return _REPLY_TIMEOUT


async def _send(probes: NodeProbePool, plan: FollowPlan, mark: int, limit: float) -> SentPacket | None:
    return await probes.request(
        plan.client.node_id,
        SentPacket,
        "send",
        timeout=_REQUEST_TIMEOUT,
        at=plan.client.at,
        protocol=plan.protocol,
        destination=plan.destination,
        port=plan.port,
        size=plan.size,
        mark=mark,
        limit=limit,
        attempts=plan.attempts,
    )


async def _read_rules(probes: NodeProbePool, namespaces: Iterable[PathNamespace]) -> dict[PathNamespace, Rules]:
    spaces = list(namespaces)
    reads = (probes.request(one.node_id, Rules, "rules", timeout=_REQUEST_TIMEOUT, at=one.at) for one in spaces)
    return {one: rules for one, rules in zip(spaces, await asyncio.gather(*reads), strict=True) if rules is not None}
