"""Packets that were caught at both ends, at one, or at none."""

from __future__ import annotations

import pytest

from backends.capture.packet_log import CapturedPacket, DeliveryStatus, Packet, PacketLog
from backends.fake.packets import ACK, SYN, tcp
from tests.unit.capture.wire import udp

ADDRESSES = {"10.0.1.5": "web", "10.0.1.6": "db"}
WEB, DB, VIP, OUTSIDE = ("10.0.1.5", 40000), ("10.0.1.6", 3306), ("10.0.1.2", 3306), ("192.0.2.1", 5000)
LEFT, ARRIVED = 0, 1


@pytest.fixture
def book() -> PacketLog:
    def who(_: str, address: str) -> tuple[str, frozenset[str]]:
        if address == "10.0.1.2":
            return "mysql", frozenset({"db"})  # the virtual address of a service
        name = ADDRESSES.get(address)
        return (name, frozenset({name})) if name else (address, frozenset())

    made = PacketLog(who)
    made.containers = {"web": "web", "db": "db"}
    made.listening = {"web", "db"}
    return made


def _packets(book: PacketLog, until: float) -> list[Packet]:
    book.settle(until)
    return list(book.packets.values())


def test_a_packet_seen_at_both_ends_is_one_and_names_who_answers_for_a_service(book: PacketLog) -> None:
    # GIVEN the clock of the receiver is behind, and a load balancer between them has translated the address
    book.record(CapturedPacket(99.9, "db", ARRIVED, tcp(WEB, DB, SYN, 7)))
    book.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, VIP, SYN, 7)))
    (packet,) = _packets(book, 101.0)
    assert (packet.source, packet.target, packet.arrived) == ("web", "db", DeliveryStatus.YES)


def test_what_never_comes_is_lost_and_tried_again(book: PacketLog) -> None:
    book.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, DB, SYN, 7)))
    assert [one.arrived for one in _packets(book, 101.0)] == [DeliveryStatus.UNDERWAY]
    book.record(CapturedPacket(101.0, "web", LEFT, tcp(WEB, DB, SYN, 7, ident=8)))
    found = _packets(book, 104.0)
    assert [(one.arrived, one.text) for one in found] == [
        (DeliveryStatus.LOST, "SYN"),
        (DeliveryStatus.LOST, "SYN, try 2 after 1.0 s"),
    ]
    assert book.lost["web", "db"] == 2
    # WHEN one gets through THEN nothing is said any more
    book.record(CapturedPacket(107.0, "web", LEFT, tcp(WEB, DB, SYN, 7, ident=9)))
    book.record(CapturedPacket(107.0, "db", ARRIVED, tcp(WEB, DB, SYN, 7, ident=9)))
    assert _packets(book, 108.0)[-1].arrived is DeliveryStatus.YES
    assert not book.lost


def test_one_large_packet_arrives_as_several(book: PacketLog) -> None:
    """Network cards cut what leaves, and join what arrives."""
    body = bytes(3000)
    book.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, DB, ACK, 2**32 - 500, body)))
    book.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, DB, ACK, 2500, body[:100], ident=10)))
    for at in (0, 1000):
        book.record(CapturedPacket(100.1, "db", ARRIVED, tcp(WEB, DB, ACK, (2**32 - 500 + at) % 2**32, body[:1000])))
    assert [one.arrived for one in _packets(book, 101.0)] == [DeliveryStatus.UNDERWAY, DeliveryStatus.UNDERWAY]
    book.record(CapturedPacket(101.0, "db", ARRIVED, tcp(WEB, DB, ACK, 1500, body[:1100])))
    assert [one.arrived for one in _packets(book, 102.0)] == [DeliveryStatus.YES, DeliveryStatus.YES]


def test_what_nobody_could_see_is_not_called_lost(book: PacketLog) -> None:
    book.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, OUTSIDE, SYN)))
    book.record(CapturedPacket(100.0, "web", LEFT, udp(WEB, DB, b"missed for want of room")))
    book.record_dropped("db", 12, 100.5)
    assert [one.arrived for one in _packets(book, 103.0) if one.data] == [DeliveryStatus.UNKNOWN, DeliveryStatus.MISSED]
    book.record(CapturedPacket(110.0, "web", LEFT, udp(WEB, DB, b"its node tells nothing any more")))
    book.settle(111.0)
    book.listening = {"web"}
    assert _packets(book, 113.0)[-1].arrived is DeliveryStatus.UNKNOWN


def test_between_two_services_nothing_else_is_told(book: PacketLog) -> None:
    book.containers["web2"] = "web.2"
    book.sides = {"web": 0, "web2": 0, "db": 1}
    book.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, VIP, SYN, 7)))
    book.record(CapturedPacket(100.1, "web", LEFT, tcp(WEB, OUTSIDE, SYN, 8)))
    book.record(CapturedPacket(100.2, "web", LEFT, tcp(WEB, ("10.0.1.5", 80), SYN, 9)))
    book.record(CapturedPacket(100.3, "web", ARRIVED, tcp(OUTSIDE, WEB, SYN, 10)))
    assert [one.target for one in _packets(book, 101.0)] == ["mysql"]


def test_old_packets_leave_the_list_and_stay_in_the_file() -> None:
    saved = list[bytes]()
    book = PacketLog(lambda _, address: (address, frozenset()), lambda _, data, __: saved.append(data), max_packets=3)
    book.containers = {"web": "web"}
    for number in range(5):
        book.record(CapturedPacket(100.0 + number, "web", ARRIVED, udp(OUTSIDE, WEB, b"%d" % number)))
    assert [one.head.body for one in _packets(book, 200.0)] == [b"2", b"3", b"4"]
    assert len(saved) == book.total == 5
