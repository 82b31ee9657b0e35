"""Enforces the session limit of one SSH connection.

A server allows only a few sessions (``MaxSessions``, 10 by default) and reveals the limit only by refusing one.
Forwarded sockets do not count. One slot is always reserved for short requests.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from enum import StrEnum

from backends.errors import Unreachable

#: Default limit of sshd (sshd_config(5)).
DEFAULT_LIMIT = 10
#: Seconds until a closed session's slot is free; the server takes about 350 ms.
RELEASE_DELAY = 0.4
#: Seconds for a dropped stream's reader to notice, and for the waiting session to get its slot.
_DROP_GRACE = 5.0


class Use(StrEnum):
    """Purpose of a session."""

    SHORT = "short"
    """Request that ends by itself."""
    LONG = "long"
    """Interactive or long-lived work: a shell, a command in a container, a log."""
    SPARE = "spare"
    """Optional stream that may be dropped: events, statistics."""


class SessionSlot:
    """Slot of one session; freed once, however often ``free`` is called."""

    def __init__(self, sessions: Sessions, use: Use) -> None:
        self._sessions: Sessions | None = sessions
        self.use = use

    @property
    def held(self) -> bool:
        """True until it is freed."""
        return self._sessions is not None

    def set_use(self, use: Use) -> bool:
        """Changes the purpose of the session; returns whether that is allowed."""
        sessions = self._sessions
        if sessions is None:
            return False
        if use is not self.use:
            if not sessions.has_room_for(use):
                return False
            sessions.on_use_changed(self.use, use)
            self.use = use
        return True

    def free(self, *, opened: bool = True) -> None:
        """Frees the slot: the session has ended, or was refused (not ``opened``)."""
        sessions, self._sessions = self._sessions, None
        if sessions is not None:
            sessions.on_freed(self.use, opened)


class Sessions:
    """Counter of sessions that learns the server's limit."""

    def __init__(self) -> None:
        self.limit = DEFAULT_LIMIT
        self._uses: Counter[Use] = Counter()
        self.make_room: list[Callable[[], bool]] = []
        """Callbacks tried in order when a session must wait; the first that releases an idle session returns true."""
        self.drop_optional: list[Callable[[], bool]] = []
        """Like ``make_room``, for optional streams."""
        self._waiters: list[tuple[Use, asyncio.Future[None]]] = []
        self._freed_at = float("-inf")
        self._unserved_at = float("-inf")
        self._dropped_at = float("-inf")

    @property
    def used(self) -> int:
        """Number of slots taken."""
        return self._uses.total()

    @property
    def has_waiters(self) -> bool:
        """True while a session waits for a slot."""
        return bool(self._waiters)

    @property
    def crowded(self) -> bool:
        """True if long-lived sessions use all their slots, leaving none for streams, or if a stream was just dropped
        for one.
        """
        just_dropped = asyncio.get_running_loop().time() - self._dropped_at < _DROP_GRACE
        return just_dropped or self._uses[Use.LONG] >= self._long_lived_slots

    def starved(self, since: float) -> bool:
        """Returns whether a request is waiting for a slot, or failed to get one after loop time ``since``."""
        return self._unserved_at > since or any(use is Use.SHORT for use, _ in self._waiters)

    @property
    def _long_lived_slots(self) -> int:
        return max(1, self.limit - 1)

    def has_room_for(self, use: Use) -> bool:
        """Returns whether another session for ``use`` would still leave a slot for short requests."""
        long_lived = self._uses[Use.LONG] + (self._uses[Use.SPARE] if use is Use.SPARE else 0)
        return use is Use.SHORT or long_lived < self._long_lived_slots

    async def take(self, use: Use = Use.SHORT) -> SessionSlot:
        """Waits for a slot, in FIFO order, and takes it.

        Raises ``Unreachable`` immediately for an optional stream that would take the last slot.
        """
        while self.used >= self.limit or not self.has_room_for(use):
            if use is Use.SPARE and not self.has_room_for(use):
                raise Unreachable("The server allows no more sessions.")
            if self.used >= self.limit and not any(release() for release in tuple(self.make_room)):
                self._drop_excess(self._long_lived_slots - (use is Use.LONG and self.has_room_for(use)))
            waiter = asyncio.get_running_loop().create_future()
            self._waiters.append((use, waiter))
            try:
                await waiter
            except asyncio.CancelledError:
                if (use, waiter) in self._waiters:
                    self._waiters.remove((use, waiter))
                    if use is Use.SHORT:
                        self._unserved_at = asyncio.get_running_loop().time()
                else:
                    self._wake_next()  # cancelled after being woken: pass the slot on
                raise
        self._uses[use] += 1
        self._drop_excess(self._long_lived_slots)
        return SessionSlot(self, use)

    def on_use_changed(self, old: Use, new: Use) -> None:
        """Called by ``SessionSlot.set_use``."""
        self._uses[old] -= 1
        self._uses[new] += 1
        self._drop_excess(self._long_lived_slots)
        self._wake_next()

    def on_freed(self, use: Use, opened: bool) -> None:
        """Called by ``SessionSlot.free``."""
        self._uses[use] -= 1
        if opened:
            self._freed_at = asyncio.get_running_loop().time()
        self._wake_next()

    def on_refused(self) -> bool:
        """Updates the limit after the server refused a session.

        Returns whether waiting can help, i.e. whether it allows any.
        """
        settled = asyncio.get_running_loop().time() - self._freed_at > 2 * RELEASE_DELAY
        if settled and self.used > 0:
            self.limit = self.used
        return self.used > 0 or not settled

    def reset(self) -> None:
        """Forgets the limit for a new connection, whose server may have another one."""
        self.limit = DEFAULT_LIMIT
        self._wake_next()

    def _drop_excess(self, max_sessions: int) -> None:
        """Drops an optional stream if long-lived sessions leave no slot for requests."""
        spare = self._uses[Use.SPARE]
        too_many = spare > 0 and self._uses[Use.LONG] + spare > max_sessions
        if too_many and any(drop() for drop in tuple(self.drop_optional)):
            self._dropped_at = asyncio.get_running_loop().time()

    def _wake_next(self) -> None:
        """Wakes the first waiter for which there is a slot, and streams that will find none."""
        for use, waiter in tuple(self._waiters):
            has_room = self.has_room_for(use)
            if (self.used < self.limit and has_room) or (use is Use.SPARE and not has_room):
                self._waiters.remove((use, waiter))
                if not waiter.done():
                    waiter.set_result(None)
                    return
