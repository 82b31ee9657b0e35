"""Matching of packets captured at both ends, at one end, or at neither."""

from __future__ import annotations

import pytest

from backends.demo.packets import ACK, SYN, tcp
from backends.diagnosis.capture.packet_log import CapturedPacket, DeliveryStatus, Packet, PacketLog
from tests.unit.backends.diagnosis.capture.wire import udp

ADDRESSES = {"10.0.1.5": "web", "10.0.1.6": "db"}
WEB, DB, VIP, OUTSIDE = ("10.0.1.5", 40000), ("10.0.1.6", 3306), ("10.0.1.2", 3306), ("192.0.2.1", 5000)
LEFT, ARRIVED = 0, 1


@pytest.fixture
def log() -> PacketLog:
    def who(_: str, address: str) -> tuple[str, frozenset[str]]:
        if address == "10.0.1.2":
            return "mysql", frozenset({"db"})  # a service's virtual IP
        name = ADDRESSES.get(address)
        return (name, frozenset({name})) if name else (address, frozenset())

    packet_log = PacketLog(who)
    packet_log.containers = {"web": "web", "db": "db"}
    packet_log.listening = {"web", "db"}
    return packet_log


def _packets(log: PacketLog, until: float) -> list[Packet]:
    log.settle(until)
    return list(log.packets.values())


def test_packet_seen_at_both_ends_is_merged_and_resolves_vip(log: PacketLog) -> None:
    # GIVEN the clock of the receiver is behind, and a load balancer between them has translated the address
    log.record(CapturedPacket(99.9, "db", ARRIVED, tcp(WEB, DB, SYN, 7)))
    log.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, VIP, SYN, 7)))
    (packet,) = _packets(log, 101.0)
    assert (packet.source, packet.target, packet.arrived) == ("web", "db", DeliveryStatus.YES)


def test_missing_packets_are_lost_and_retries_counted(log: PacketLog) -> None:
    log.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, DB, SYN, 7)))
    assert [one.arrived for one in _packets(log, 101.0)] == [DeliveryStatus.UNDERWAY]
    log.record(CapturedPacket(101.0, "web", LEFT, tcp(WEB, DB, SYN, 7, ident=8)))
    packets = _packets(log, 104.0)
    assert [(one.arrived, one.text) for one in packets] == [
        (DeliveryStatus.LOST, "SYN"),
        (DeliveryStatus.LOST, "SYN, attempt 2 after 1.0 s"),
    ]
    assert log.lost["web", "db"] == 2
    # WHEN one gets through THEN the loss count is cleared
    log.record(CapturedPacket(107.0, "web", LEFT, tcp(WEB, DB, SYN, 7, ident=9)))
    log.record(CapturedPacket(107.0, "db", ARRIVED, tcp(WEB, DB, SYN, 7, ident=9)))
    assert _packets(log, 108.0)[-1].arrived is DeliveryStatus.YES
    assert not log.lost


def test_one_large_packet_arrives_as_several(log: PacketLog) -> None:
    """Network interfaces segment outgoing packets and coalesce incoming ones."""
    body = bytes(3000)
    log.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, DB, ACK, 2**32 - 500, body)))
    log.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, DB, ACK, 2500, body[:100], ident=10)))
    for at in (0, 1000):
        log.record(CapturedPacket(100.1, "db", ARRIVED, tcp(WEB, DB, ACK, (2**32 - 500 + at) % 2**32, body[:1000])))
    assert [one.arrived for one in _packets(log, 101.0)] == [DeliveryStatus.UNDERWAY, DeliveryStatus.UNDERWAY]
    log.record(CapturedPacket(101.0, "db", ARRIVED, tcp(WEB, DB, ACK, 1500, body[:1100])))
    assert [one.arrived for one in _packets(log, 102.0)] == [DeliveryStatus.YES, DeliveryStatus.YES]


def test_unobservable_packets_are_not_reported_lost(log: PacketLog) -> None:
    log.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, OUTSIDE, SYN)))
    log.record(CapturedPacket(100.0, "web", LEFT, udp(WEB, DB, b"missed for want of room")))
    log.record_dropped("db", 12, 100.5)
    assert [one.arrived for one in _packets(log, 103.0) if one.data] == [DeliveryStatus.UNKNOWN, DeliveryStatus.MISSED]
    log.record(CapturedPacket(110.0, "web", LEFT, udp(WEB, DB, b"its node tells nothing any more")))
    log.settle(111.0)
    log.listening = {"web"}
    assert _packets(log, 113.0)[-1].arrived is DeliveryStatus.UNKNOWN


def test_capture_between_two_services_hides_other_traffic(log: PacketLog) -> None:
    log.containers["web2"] = "web.2"
    log.sides = {"web": 0, "web2": 0, "db": 1}
    log.record(CapturedPacket(100.0, "web", LEFT, tcp(WEB, VIP, SYN, 7)))
    log.record(CapturedPacket(100.1, "web", LEFT, tcp(WEB, OUTSIDE, SYN, 8)))
    log.record(CapturedPacket(100.2, "web", LEFT, tcp(WEB, ("10.0.1.5", 80), SYN, 9)))
    log.record(CapturedPacket(100.3, "web", ARRIVED, tcp(OUTSIDE, WEB, SYN, 10)))
    assert [one.target for one in _packets(log, 101.0)] == ["mysql"]


def test_old_packets_leave_the_list_and_stay_in_the_file() -> None:
    saved = list[bytes]()
    log = PacketLog(lambda _, address: (address, frozenset()), lambda _, data, __: saved.append(data), max_packets=3)
    log.containers = {"web": "web"}
    for number in range(5):
        log.record(CapturedPacket(100.0 + number, "web", ARRIVED, udp(OUTSIDE, WEB, b"%d" % number)))
    assert [one.head.body for one in _packets(log, 200.0)] == [b"2", b"3", b"4"]
    assert len(saved) == log.total == 5
