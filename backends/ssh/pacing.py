"""Keeps uploads from filling the buffers of a slow SSH connection.

All channels share one queue, and sshd accepts 2 MiB per channel. At 1 Mbit/s, keys, pings and keepalives would wait
behind that for 16 s, and a working connection would count as dead. So a channel may be ahead of the server only by
what the connection carries in about half a second. A keepalive request confirms all data that was sent before it.
"""

from __future__ import annotations

import asyncio
import math
import time
from typing import TYPE_CHECKING, ClassVar

if TYPE_CHECKING:
    from asyncssh import SSHClientConnection

#: Seconds of data that may be queued, on top of the round trip.
_MAX_DELAY = 0.5
#: The smallest, first and largest number of unconfirmed bytes.
_MIN_WINDOW, _FIRST_WINDOW, _MAX_WINDOW = 16 << 10, 64 << 10, 8 << 20
#: A confirmation also waits behind downloads. An upload may then send one byte for every 8 received, up to this many.
_MAX_SHARE = 512 << 10


def next_window(window: int, unconfirmed: int, seconds: float, round_trip: float, received: int = 0) -> int:
    """Returns the window after ``unconfirmed`` bytes were confirmed in ``seconds``, and ``received`` arrived.

    It at most doubles, and only if it was used: a traffic shaper lets a short burst pass at full speed.
    """
    fitting = unconfirmed * (round_trip + _MAX_DELAY) / max(seconds, 1e-6)
    share = min(received // 8, _MAX_SHARE)
    return int(max(_MIN_WINDOW, share, min(fitting, max(window, 2 * unconfirmed), _MAX_WINDOW)))


class Pacer:
    """Counts the bytes that the channels of one connection have sent, and that the server has confirmed."""

    received: ClassVar[int] = 0
    """Bytes that have arrived on all connections, which often share a tunnel or a slow network."""

    def __init__(self, connection: SSHClientConnection) -> None:
        self._connection = connection
        self._window, self._round_trip = _FIRST_WINDOW, math.inf
        self._sent = self._requested = self._confirmed = 0
        self._requests: set[asyncio.Task[None]] = set()
        self._waiting: list[asyncio.Event] = []

    @classmethod
    def of(cls, connection: SSHClientConnection) -> Pacer:
        pacer: Pacer | None = connection.get_extra_info("pacer")
        if pacer is None or pacer._connection is not connection:  # the lookup falls back to a jump host's
            connection.set_extra_info(pacer=(pacer := cls(connection)))
        return pacer

    @property
    def piece_size(self) -> int:
        """The most that a channel writes at once, and the distance between confirmations."""
        return self._window // 4

    def add(self, size: int) -> int:
        """Counts a write, and returns its position in the connection's data."""
        self._sent += size
        self._request_if_due()
        return self._sent

    def holds(self, position: int, wake: asyncio.Event) -> bool:
        """Returns whether a channel must wait after its write at ``position``. If so, ``wake`` will be set."""
        if is_ahead := position - self._confirmed > self._window:
            self._waiting.append(wake)
        return is_ahead

    def _request_if_due(self) -> None:
        if self._sent - self._requested >= self.piece_size:
            self._requested = self._sent
            task = asyncio.create_task(self._confirm(), name="ssh pacing")
            self._requests.add(task)
            task.add_done_callback(self._requests.discard)

    async def _confirm(self) -> None:
        position, unconfirmed = self._sent, self._sent - self._confirmed
        began, received = time.monotonic(), self.received
        await self._connection._make_global_request(b"keepalive@openssh.com")  # also returns if the connection ends
        seconds = time.monotonic() - began
        self._confirmed, self._round_trip = position, min(self._round_trip, seconds)
        self._window = next_window(self._window, unconfirmed, seconds, self._round_trip, self.received - received)
        self._request_if_due()
        while self._waiting:
            self._waiting.pop(0).set()
