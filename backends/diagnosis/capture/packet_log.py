"""Orders captured packets by time, and determines whether each packet reached its destination.

A packet has arrived if it was captured both at the sender and at the receiver.
"""

from __future__ import annotations

import heapq
from collections import Counter, deque
from collections.abc import Callable, Collection
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, NamedTuple

from msgspec.structs import replace

from backends.diagnosis.capture.decode import RESOLVER, PacketHeaders, describe, parse_headers
from backends.model import Value

#: Number of packets kept in memory; a capture file gets all of them.
MAX_PACKETS = 5000
#: Allowed clock skew between nodes, in seconds. An incoming packet is processed this much later, so that the sender's
#: copy is processed first. Packets are shown, in order, after twice this time.
_CLOCK_SKEW = 0.15
#: Seconds until a packet counts as lost, and for which it is remembered. A SYN is remembered longer, since it is
#: retransmitted after 1, 3, 7 and 15 s.
_LOST_AFTER, _RETENTION, _SYN_RETENTION = 2.0, 5.0, 20.0
#: Maximum number of queued steps that one call to ``settle`` processes; more would delay key handling.
_BATCH_SIZE = 1000
_SEQUENCE_MASK = 0xFFFFFFFF
_NO_RECEIVERS = frozenset[str]()


class DeliveryStatus(StrEnum):
    UNKNOWN = ""
    """Delivery is unknown, because no capture is running at the packet's destination."""
    UNDERWAY = "underway"
    YES = "yes"
    LOST = "lost"
    MISSED = "missed"
    """Delivery is unknown, because the capture dropped packets at the receiving end."""


class CapturedPacket(NamedTuple):
    """A raw packet as captured in one container."""

    time: float
    container_id: str
    direction: int
    """0 for outgoing, 1 for incoming, 2 for within the container."""
    data: bytes


class Packet(Value, frozen=True, kw_only=True):
    """A packet log entry: either a packet or, if ``what`` is ``missed``, a gap in the capture."""

    number: int
    time: float
    source: str
    target: str
    what: str
    """The packet type: ``connect``, ``accept``, ``data``, ``close``, ``reset``, ``ack``, ``question``, ``answer``,
    ``ping``, ``pong``, ``refused``, ``too big``, ``expired`` or ``icmp``.
    """
    text: str = ""
    """Summary of the payload; untrusted text."""
    head: PacketHeaders = PacketHeaders("", "", "")
    data: bytes = b""
    arrived: DeliveryStatus = DeliveryStatus.UNKNOWN
    sender_id: str = ""
    """ID of the container in which the packet was captured as outgoing."""
    receiver_id: str = ""
    """ID of the container in which the packet was captured as incoming."""


@dataclass(slots=True)
class _Sent:
    """Packet that was seen leaving a container."""

    ident: int
    pair: tuple[str, str]
    """Names of the sender and the destination."""
    since: float
    """Time of the first transmission."""
    tries: int
    remaining: int
    """Number of the packet's TCP sequence numbers that have not arrived yet. Starts at 1 for a packet that occupies
    none, such as a UDP datagram.
    """
    expected: frozenset[str]
    candidates: frozenset[str]
    """IDs of the containers that may be the packet's recipient."""
    number: int = -1
    """Number of the corresponding ``Packet``; -1 until it is added to the log."""
    status: DeliveryStatus = DeliveryStatus.UNKNOWN
    receiver_id: str = ""


#: Maps a container ID and an address to the address's name and the IDs of the containers that may own it; an empty ID
#: means containers that are not captured.
AddressResolver = Callable[[str, str], tuple[str, frozenset[str]]]


class PacketLog:
    """Captured packets in time order, and whether each one reached its destination."""

    def __init__(
        self,
        resolve: AddressResolver,
        save: Callable[[float, bytes, int], None] = lambda _, __, ___: None,
        max_packets: int = MAX_PACKETS,
    ) -> None:
        self._resolve, self._save, self._max_packets = resolve, save, max_packets
        self.containers: dict[str, str] = {}
        self.listening: set[str] = set()
        """IDs of the containers that are being captured right now. For a container outside this set,
        it is unknown whether a packet arrived.
        """
        self.packets: dict[int, Packet] = {}
        """The newest packets, by number."""
        self.sides: dict[str, int] = {}
        """Assigns each container ID to a numbered group, such as one group per service. If not empty, only packets
        between different groups are recorded.
        """
        self.accepts: Callable[[str, str], bool] = lambda container_id, address: True
        """Decides whether to record a packet, given the ID of the container it was captured in and that container's IP
        address in the packet.
        """
        self.total = self.changes = 0
        self.captured, self.missed = Counter[str](), Counter[str]()
        """Numbers of packets that were captured, and that the capture dropped, by container ID."""
        self.lost = Counter[tuple[str, str]]()
        """Number of packets lost in a row, by (sender name, destination name)."""
        self._waiting: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        """Scheduled callbacks with their due times."""
        self._steps, self._settled = 0, 0.0
        self._sent: dict[tuple[object, ...], list[_Sent]] = {}
        self._expiry: list[tuple[float, int, tuple[object, ...]]] = []
        self._in_flight: deque[tuple[float, _Sent]] = deque()
        self._gaps: dict[str, tuple[float, int]] = {}
        """Maps container ID to (time of the latest gap in its capture, number of that gap's log entry)."""

    def record(self, captured: CapturedPacket) -> None:
        """Queues a captured packet to be logged later, because packets from different nodes arrive out of order."""
        head = parse_headers(captured.data)
        if head is not None and self.accepts(
            captured.container_id, head.target if captured.direction == 1 else head.source
        ):
            self.captured[captured.container_id] += 1
            step = (self._on_outgoing, self._on_incoming, self._on_local)[captured.direction]
            self._schedule(captured.time, captured.direction, step, captured, head)

    def _schedule(self, time: float, wait: int, step: Callable[..., None], *args: object) -> None:
        self._steps += 1
        due = time + wait * _CLOCK_SKEW if len(self.containers) > 1 else time
        heapq.heappush(self._waiting, (due, self._steps, step, args))

    def record_dropped(self, container_id: str, count: int, now: float) -> None:
        """Records packets that were dropped because a container's capture buffer was full."""
        self.missed[container_id] += count
        last, number = self._gaps.get(container_id, (0.0, -1))
        old = self.packets.get(number)
        if old is None or now - last > 1:
            number, old = self.total, None
        name = self.containers.get(container_id, container_id)
        count += int(old.text.partition(" ")[0]) if old else 0
        text = f"{count} packets dropped: the capture could not keep up"
        self._gaps[container_id] = now, number
        if old:
            self.packets[number] = replace(old, text=text)
        else:
            self._add(Packet(number=number, time=now, source=name, target="", what="missed", text=text))

    def settle(self, until: float) -> bool:
        """Moves the queued packets that were captured up to the time ``until`` into the packet log.

        Each call handles one batch. Returns ``True`` when no such packets remain.

        Every node must already have reported its captured packets up to that time. Otherwise, a delivered packet may be
        marked as lost.
        """
        for _ in range(_BATCH_SIZE):
            if not self._waiting or self._waiting[0][0] > until:
                break
            _, _, step, args = heapq.heappop(self._waiting)
            step(*args)
        else:
            return False
        while self._in_flight and self._in_flight[0][0] < until:
            sent = self._in_flight.popleft()[1]
            if sent.remaining and not sent.expected <= self.listening:
                self._set_status(sent, DeliveryStatus.UNKNOWN)
            elif sent.remaining:
                missed = any(
                    self._gaps.get(container_id, (0.0, 0))[0] > until - 2 * _LOST_AFTER
                    for container_id in sent.expected
                )
                self._set_status(sent, DeliveryStatus.MISSED if missed else DeliveryStatus.LOST)
        while self._expiry and self._expiry[0][0] < until:
            key = heapq.heappop(self._expiry)[2]
            if rest := self._sent.get(key, [])[1:]:
                self._sent[key] = rest
            else:
                self._sent.pop(key, None)
        self._settled = max(self._settled, until)
        return True

    def _add(self, packet: Packet) -> None:
        self.packets[packet.number] = packet
        self.total += 1
        self.changes += 1
        if len(self.packets) > self._max_packets:
            del self.packets[next(iter(self.packets))]
        if packet.data:
            self._save(packet.time, packet.data, packet.head.size)

    def _is_included(self, container_id: str, others: Collection[str]) -> bool:
        own = self.sides.get(container_id)
        return not self.sides or ("" not in others and any(self.sides.get(one, own) != own for one in others))

    def _on_local(self, captured: CapturedPacket, head: PacketHeaders) -> None:
        """Handles a packet between processes of one container."""
        if self.sides:
            return
        name = self.containers[captured.container_id]
        source, target = ("resolver" if address == RESOLVER else name for address in (head.source, head.target))
        self._show(captured, head, source, target, DeliveryStatus.YES, captured.container_id, captured.container_id)

    def _show(
        self,
        captured: CapturedPacket,
        head: PacketHeaders,
        source: str,
        target: str,
        arrived: DeliveryStatus,
        sender_id: str,
        receiver_id: str,
        retry: str = "",
    ) -> None:
        what, text = describe(head)
        self._add(
            Packet(
                number=self.total,
                time=captured.time,
                source=source,
                target=target,
                what=what,
                text=f"{text}, {retry}" if text and retry else text or retry,
                head=head,
                data=captured.data,
                arrived=arrived,
                sender_id=sender_id,
                receiver_id=receiver_id,
            )
        )

    def _on_outgoing(self, captured: CapturedPacket, head: PacketHeaders) -> None:
        name, candidates = self._resolve(captured.container_id, head.target)
        expected = candidates & self.listening
        # Delivery is unknown if a possible receiver is not being captured, or if this packet was reported so late
        # that its arrival has already been processed.
        expected = expected if expected == candidates and captured.time > self._settled - _CLOCK_SKEW else _NO_RECEIVERS
        key = _key(head)
        earlier = self._sent.setdefault(key, [])
        first = earlier[-1] if earlier and head.span else None
        since, tries = (first.since, first.tries + 1) if first else (captured.time, 1)
        pair = (self.containers[captured.container_id], name)
        status = DeliveryStatus.UNDERWAY if expected else DeliveryStatus.UNKNOWN
        sent = _Sent(head.ident, pair, since, tries, head.span or 1, expected, candidates, status=status)
        earlier.append(sent)
        self._remember(key, captured.time + (_RETENTION if head.length or not head.span else _SYN_RETENTION))
        if expected:
            self._in_flight.append((captured.time + _LOST_AFTER, sent))
        self._schedule(captured.time, 2, self._show_sent, captured, head, sent)

    def _show_sent(self, captured: CapturedPacket, head: PacketHeaders, sent: _Sent) -> None:
        if not self._is_included(captured.container_id, {sent.receiver_id} if sent.receiver_id else sent.candidates):
            return
        retry = f"attempt {sent.tries} after {captured.time - sent.since:.1f} s" if sent.tries > 1 else ""
        source, target = sent.pair
        target, sent.number = self.containers.get(sent.receiver_id, target), self.total
        self._show(captured, head, source, target, sent.status, captured.container_id, sent.receiver_id, retry)

    def _on_incoming(self, captured: CapturedPacket, head: PacketHeaders) -> None:
        pending = self._sent.get(_key(head))
        if pending:
            self._mark_arrived(captured, head, pending)
            return
        name, candidates = self._resolve(captured.container_id, head.source)
        if (
            head.span
            and head.length
            and candidates
            and candidates <= self.listening
            and not candidates & self._gaps.keys()
        ):
            return  # segment of a larger packet that lost another segment
        if not self._is_included(captured.container_id, candidates):
            return
        ends = name, self.containers[captured.container_id]
        self._schedule(
            captured.time, 2, self._show, captured, head, *ends, DeliveryStatus.YES, "", captured.container_id
        )

    def _mark_arrived(self, captured: CapturedPacket, head: PacketHeaders, pending: list[_Sent]) -> None:
        """Matches the received packet ``captured`` with the sent packets in ``pending``, and marks the matches as
        delivered.

        One received packet can match several sent packets, because TCP segments may be merged in transit.
        """
        at, rest = head.sequence, head.span or 1
        while pending:
            sent = next((one for one in reversed(pending) if one.remaining and one.ident == head.ident), None)
            sent = sent or next((one for one in reversed(pending) if one.remaining), None)
            if sent is None:
                return  # duplicate
            part = min(rest, sent.remaining)
            rest, sent.remaining, at = rest - part, sent.remaining - part, (at + part) & _SEQUENCE_MASK
            if not sent.remaining:
                self._set_status(sent, DeliveryStatus.YES, captured.container_id)
            if not rest and not sent.remaining:
                return
            key = _key(head._replace(sequence=at))
            if sent.remaining:
                self._sent.setdefault(key, []).append(sent)
                self._remember(key, captured.time + _RETENTION)
                return
            pending = self._sent.get(key, [])

    def _remember(self, key: tuple[object, ...], until: float) -> None:
        self._steps += 1
        heapq.heappush(self._expiry, (until, self._steps, key))

    def _set_status(self, sent: _Sent, status: DeliveryStatus, container_id: str = "") -> None:
        if status is DeliveryStatus.YES:
            self.lost.pop(sent.pair, None)
        elif status is DeliveryStatus.LOST:
            self.lost[sent.pair] += 1
        sent.status, sent.receiver_id = status, container_id
        self.changes += 1
        packet = self.packets.get(sent.number)
        if packet is not None:
            target = self.containers.get(container_id, packet.target)
            self.packets[sent.number] = replace(packet, arrived=status, receiver_id=container_id, target=target)


def _key(head: PacketHeaders) -> tuple[object, ...]:
    """Returns the header fields by which a packet captured at the sender is recognized at the receiver.

    IP addresses are left out, because NAT may change them.
    """
    if head.span:
        return head.source_port, head.target_port, head.sequence
    if head.protocol == "tcp":
        return head.source_port, head.target_port, head.sequence, head.acknowledged, head.flags
    return head.protocol, head.source_port, head.target_port, head.ident, head.body
