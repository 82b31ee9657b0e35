"""Keeps large transfers from filling the buffers of a slow SSH connection.

All channels share one queue in each direction, and SSH windows allow megabytes in flight. At 1 Mbit/s, keystrokes,
pings and keepalives would wait 16 s behind 2 MiB of data, and a working connection would appear dead. So a channel may
queue only as much data as the connection transfers in about half a second.

The delay is measured with keepalive requests. Each response also acknowledges all data sent before the request.
"""

from __future__ import annotations

import asyncio
import math
import time
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from asyncssh import SSHClientConnection

#: Maximum queueing delay in seconds, in addition to the round-trip time.
_MAX_DELAY = 0.5
#: Minimum, initial and maximum window size in bytes. 4 MiB allows 130 MB/s at a 30 ms round trip.
_MIN_WINDOW, _FIRST_WINDOW, _MAX_WINDOW = 16 << 10, 64 << 10, 4 << 20


def next_window(window: int, used: int, headroom: float, opposite: int = 0) -> int:
    """Returns the new window size: the number of bytes that may be in flight in one direction of an SSH connection.

    ``window`` is the current size. ``used`` is the number of bytes in flight during the last round trip. ``opposite``
    is the same number for the other direction. ``headroom`` is the allowed queueing delay divided by the measured
    delay.

    The window grows if ``headroom`` is above 1, and shrinks if ``headroom`` is below 1. A window that is hardly used
    keeps its size.

    The size at most doubles per call, because a traffic shaper lets short bursts through at full speed. The size never
    falls below a quarter of ``opposite``, because traffic in the other direction may have caused the delay.
    """
    fitting = min(window, used) * min(headroom, 2.0)
    if headroom >= 1 or used < window / 4:
        fitting = max(fitting, window)
    return int(min(max(fitting, opposite / 4, _MIN_WINDOW), _MAX_WINDOW))


class Pacer:
    """Limits the data in flight on one SSH connection, so that a large transfer on one channel does not delay the rest.

    The bytes of all channels are counted together. The send and receive windows adapt to the measured round-trip time.
    """

    def __init__(self, connection: SSHClientConnection) -> None:
        self._connection = connection
        self._send_window = self.receive_window = _FIRST_WINDOW
        self._round_trip = math.inf
        self._sent = self._confirmed = self._received = 0
        self._sent_at_probe = self._received_at_probe = 0
        self._probes: set[asyncio.Task[None]] = set()
        self._waiting: list[asyncio.Event] = []
        self._start_probe()  # measure the round-trip time before any data is queued

    @classmethod
    def of(cls, connection: SSHClientConnection) -> Pacer:
        pacer: Pacer | None = connection.get_extra_info("pacer")
        if pacer is None or pacer._connection is not connection:  # get_extra_info may return the jump host's pacer
            connection.set_extra_info(pacer=(pacer := cls(connection)))
        return pacer

    @property
    def piece_size(self) -> int:
        """The maximum number of bytes that a channel may send in one write."""
        return self._send_window // 4

    def on_sent(self, size: int) -> int:
        """Records that ``size`` bytes were sent, and returns the total number of bytes sent on the SSH connection."""
        self._sent += size
        self._probe_if_due()
        return self._sent

    def on_received(self, size: int) -> None:
        self._received += size
        self._probe_if_due()

    def holds(self, position: int, wake: asyncio.Event) -> bool:
        """Returns whether an SSH channel must wait before writing again, because too much sent data is unacknowledged.

        ``position`` is the connection's total of bytes sent, as ``on_sent`` returned it after a recent write on this
        channel. If the channel must wait, the event ``wake`` is set at the next acknowledgement.
        """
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
        position, up, received, started = self._sent, self._sent - self._confirmed, self._received, time.monotonic()
        await self._connection._make_global_request(b"keepalive@openssh.com")  # also returns if the connection ends
        seconds = max(time.monotonic() - started, 1e-6)
        down = (self._received - received) * 4 // 3  # asyncssh refills a window only when it is half empty
        self._confirmed, self._round_trip = position, min(self._round_trip, seconds)
        headroom = (self._round_trip + _MAX_DELAY) / seconds
        self._send_window = next_window(self._send_window, up, headroom, down)
        self.receive_window = next_window(self.receive_window, down, headroom, up)
        self._probe_if_due()
        while self._waiting:
            self._waiting.pop(0).set()
