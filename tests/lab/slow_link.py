"""A link of 64 kbit/s and 200 ms there and back between two nodes of a lab, for kernels without netem.

Each node gets a TUN device, and threads of this process carry the packets. TCP on both sides is the kernel's own.
``python -m tests.lab.slow_link LAB`` keeps one up from the first worker to the manager, to try things by hand.
"""

from __future__ import annotations

import collections
import contextlib
import fcntl
import os
import select
import signal
import struct
import sys
import threading
import time
from collections.abc import Iterator

from tests.lab.kernel import network_of
from tests.lab.lab import attach
from tests.lab.node import LabNode

#: Bytes a second, and seconds there and back.
RATE, ROUND_TRIP = 8000, 0.2
#: Seconds of packets that may wait before the link; more are dropped.
_QUEUE = 8.0
#: Addresses of the two ends, from the range for benchmarks (RFC 2544).
NEAR, FAR = "198.18.0.1", "198.18.0.2"
_TUNSETIFF, _TUN_WITHOUT_HEADER = 0x400454CA, 0x1001


@contextlib.contextmanager
def slow_link(near: LabNode, far: LabNode, rate: int = RATE) -> Iterator[None]:
    """Joins two nodes; ``near`` reaches ``far`` at ``FAR``."""
    ended = threading.Event()
    with _device(near, NEAR, FAR) as near_device, _device(far, FAR, NEAR) as other:
        threads = [
            threading.Thread(target=_carry, args=(*direction, rate, ended))
            for direction in ((near_device, other), (other, near_device))
        ]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            ended.set()
            for thread in threads:
                thread.join()


@contextlib.contextmanager
def _device(node: LabNode, address: str, peer: str) -> Iterator[int]:
    with network_of(node.pid):
        device = os.open("/dev/net/tun", os.O_RDWR)
    try:
        fcntl.ioctl(device, _TUNSETIFF, struct.pack("16sH22x", b"slow0", _TUN_WITHOUT_HEADER))
        node.run("ip", "address", "add", address, "peer", peer, "dev", "slow0")
        node.run("ip", "link", "set", "slow0", "up")
        yield device
    finally:
        os.close(device)


def _carry(source: int, sink: int, rate: int, ended: threading.Event) -> None:
    under_way: collections.deque[tuple[float, bytes]] = collections.deque()
    free = 0.0
    while not ended.is_set():
        wait = min(0.1, under_way[0][0] - time.monotonic()) if under_way else 0.1
        if select.select([source], [], [], max(0.0, wait))[0]:
            packet, now = os.read(source, 65536), time.monotonic()
            if free < now + _QUEUE:
                free = max(free, now) + len(packet) / rate
                under_way.append((free + ROUND_TRIP / 2, packet))
        while under_way and under_way[0][0] <= time.monotonic():
            os.write(sink, under_way.popleft()[1])


if __name__ == "__main__":
    if len(sys.argv) != 2 or (lab := attach(sys.argv[1])) is None:
        sys.exit("Name a lab that runs: python -m tests.lab.slow_link LAB")
    with slow_link(lab.nodes["worker1"], lab.manager), contextlib.suppress(KeyboardInterrupt):
        print(f"On worker1: ssh -o HostKeyAlias={lab.manager.name} {FAR}", flush=True)
        signal.pause()
