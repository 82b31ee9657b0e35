"""Keeps transfers from filling the buffers of a slow SSH connection.

All channels share one queue in each direction, and their windows allow megabytes. At 1 Mbit/s, keys, pings and
keepalives would wait behind 2 MiB for 16 s, and a working connection would count as dead. So a channel may queue only
what the connection carries in about half a second. A keepalive request measures the delay, and its response confirms
all data that was sent before it.
"""

from __future__ import annotations

import asyncio
import math
import time
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from asyncssh import SSHClientConnection

#: Seconds of data that may be queued, on top of the round trip.
_MAX_DELAY = 0.5
#: The smallest, first and largest window in bytes. 4 MiB allows 130 MB/s at a 30 ms round trip.
_MIN_WINDOW, _FIRST_WINDOW, _MAX_WINDOW = 16 << 10, 64 << 10, 4 << 20


def next_window(window: int, used: int, headroom: float, opposite: int = 0) -> int:
    """Returns the window of one direction, after a round trip in which ``used`` bytes were under way.

    ``headroom`` is the allowed delay divided by the measured one. A window changes only while it is in use, and at most
    doubles: a traffic shaper lets a short burst pass at full speed. It shrinks to no less than a quarter of the
    ``opposite`` direction's bytes, which may have caused the delay.
    """
    fitting = min(window, used) * min(headroom, 2.0)
    if headroom >= 1 or used < window / 4:
        fitting = max(fitting, window)
    return int(min(max(fitting, opposite / 4, _MIN_WINDOW), _MAX_WINDOW))


class Pacer:
    """Counts the bytes of all channels on one connection, and adapts their windows to the delay."""

    def __init__(self, connection: SSHClientConnection) -> None:
        self._connection = connection
        self._send_window = self.receive_window = _FIRST_WINDOW
        self._round_trip = math.inf
        self._sent = self._confirmed = self._received = 0
        self._sent_at_probe = self._received_at_probe = 0
        self._probes: set[asyncio.Task[None]] = set()
        self._waiting: list[asyncio.Event] = []
        self._start_probe()  # the round trip, before anything is queued

    @classmethod
    def of(cls, connection: SSHClientConnection) -> Pacer:
        pacer: Pacer | None = connection.get_extra_info("pacer")
        if pacer is None or pacer._connection is not connection:  # the lookup falls back to a jump host's
            connection.set_extra_info(pacer=(pacer := cls(connection)))
        return pacer

    @property
    def piece_size(self) -> int:
        """The most that a channel writes at once."""
        return self._send_window // 4

    def on_sent(self, size: int) -> int:
        """Counts a write, and returns its position in the connection's data."""
        self._sent += size
        self._probe_if_due()
        return self._sent

    def on_received(self, size: int) -> None:
        self._received += size
        self._probe_if_due()

    def holds(self, position: int, wake: asyncio.Event) -> bool:
        """Returns whether a channel must wait after its write at ``position``. If so, ``wake`` will be set."""
        if is_ahead := position - self._confirmed > self._send_window:
            self._waiting.append(wake)
        return is_ahead

    def _probe_if_due(self) -> None:
        sent, received = self._sent - self._sent_at_probe, self._received - self._received_at_probe
        if sent >= self.piece_size or (received >= self.receive_window // 2 and not self._probes):
            self._start_probe()

    def _start_probe(self) -> None:
        self._sent_at_probe, self._received_at_probe = self._sent, self._received
        task = asyncio.create_task(self._probe(), name="ssh pacing")
        self._probes.add(task)
        task.add_done_callback(self._probes.discard)

    async def _probe(self) -> None:
        position, up, received, began = self._sent, self._sent - self._confirmed, self._received, time.monotonic()
        await self._connection._make_global_request(b"keepalive@openssh.com")  # also returns if the connection ends
        seconds = max(time.monotonic() - began, 1e-6)
        down = (self._received - received) * 4 // 3  # asyncssh refills a window only when it is half empty
        self._confirmed, self._round_trip = position, min(self._round_trip, seconds)
        headroom = (self._round_trip + _MAX_DELAY) / seconds
        self._send_window = next_window(self._send_window, up, headroom, down)
        self.receive_window = next_window(self.receive_window, down, headroom, up)
        self._probe_if_due()
        while self._waiting:
            self._waiting.pop(0).set()
