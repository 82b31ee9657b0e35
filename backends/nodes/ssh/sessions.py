"""Keeps the number of sessions on one SSH connection within the server's limit.

The limit (``MaxSessions``, 10 by default) becomes known only when the server refuses a session. Forwarded sockets do
not count as sessions. One session is always reserved for short requests, so that long streams cannot block them.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable

from backends.model.api import StreamUse
from backends.util.errors import Unreachable

#: Default limit of sshd (sshd_config(5)).
DEFAULT_LIMIT = 10
#: Seconds until a closed session's slot is free; the server takes about 350 ms.
RELEASE_DELAY = 0.4
#: Seconds for which the connection still counts as full after a stream was closed to free a session. This gives the
#: stream's reader time to notice, and the waiting caller time to take the session.
_DROP_GRACE = 5.0


class SessionSlot:
    """A reservation for one of the sessions that sshd allows per connection (``MaxSessions``)."""

    def __init__(self, sessions: Sessions, use: StreamUse) -> None:
        self._sessions: Sessions | None = sessions
        self.use = use

    @property
    def held(self) -> bool:
        """True while the SSH session is reserved, that is, until ``free`` is called."""
        return self._sessions is not None

    def set_use(self, use: StreamUse) -> bool:
        """Changes what the SSH session is used for, such as from a short request to a long-lived stream.

        Returns ``False`` if the session was already released. Also returns ``False`` if the limit on long-lived
        sessions is reached. That limit keeps some sessions free for short requests.
        """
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
        """Records that the SSH session has ended, so that it no longer counts against the server's session limit.

        Pass ``opened=False`` if the server refused to open the session.
        """
        sessions, self._sessions = self._sessions, None
        if sessions is not None:
            sessions.on_freed(self.use, opened)


class Sessions:
    """Counts the open sessions on one SSH connection.

    The server does not announce its ``MaxSessions`` limit, so the limit is inferred when the server refuses a session.
    """

    def __init__(self) -> None:
        self.limit = DEFAULT_LIMIT
        self._uses: Counter[StreamUse] = Counter()
        self.make_room: list[Callable[[], bool]] = []
        """Callbacks that close an idle SSH session and return whether they did. Tried in order when the limit is
        reached.
        """
        self.drop_optional: list[Callable[[], bool]] = []
        """Callbacks that close an events or stats stream to free its SSH session, and return whether they did."""
        self._waiters: list[tuple[StreamUse, asyncio.Future[None]]] = []
        self._freed_at = float("-inf")
        self._gave_up_at = float("-inf")
        self._dropped_at = float("-inf")

    @property
    def used(self) -> int:
        return self._uses.total()

    @property
    def has_waiters(self) -> bool:
        return bool(self._waiters)

    @property
    def is_saturated(self) -> bool:
        """True if no SSH session is available for a long-lived stream, such as ``docker events``."""
        just_dropped = asyncio.get_running_loop().time() - self._dropped_at < _DROP_GRACE
        return just_dropped or self._uses[StreamUse.LONG] >= self._long_lived_slots

    def starved(self, since: float) -> bool:
        """Returns whether short-lived requests are being held up because all SSH sessions are in use.

        True if such a request is waiting now, or if one gave up waiting after ``since`` (event loop time).
        """
        return self._gave_up_at > since or any(use is StreamUse.SHORT for use, _ in self._waiters)

    @property
    def _long_lived_slots(self) -> int:
        return max(1, self.limit - 1)

    def has_room_for(self, use: StreamUse) -> bool:
        """Returns whether another SSH session may be opened for ``use``.

        Short requests are always allowed. Long-lived sessions are limited, so that they leave room for short requests.
        """
        long_lived = self._uses[StreamUse.LONG] + (self._uses[StreamUse.SPARE] if use is StreamUse.SPARE else 0)
        return use is StreamUse.SHORT or long_lived < self._long_lived_slots

    async def take(self, use: StreamUse = StreamUse.SHORT) -> SessionSlot:
        """Reserves a session on this SSH connection, waiting until one is free.

        An optional stream (``StreamUse.SPARE``) does not wait if the limit on long-lived sessions is reached. In that
        case, raises ``Unreachable``.
        """
        while self.used >= self.limit or not self.has_room_for(use):
            if use is StreamUse.SPARE and not self.has_room_for(use):
                raise Unreachable("The server allows no more sessions.")
            if self.used >= self.limit and not any(release() for release in tuple(self.make_room)):
                self._drop_excess(self._long_lived_slots - (use is StreamUse.LONG and self.has_room_for(use)))
            waiter = asyncio.get_running_loop().create_future()
            self._waiters.append((use, waiter))
            try:
                await waiter
            except asyncio.CancelledError:
                if (use, waiter) in self._waiters:
                    self._waiters.remove((use, waiter))
                    if use is StreamUse.SHORT:
                        self._gave_up_at = asyncio.get_running_loop().time()
                else:
                    self._wake_next()  # cancelled after being woken: pass the slot on
                raise
        self._uses[use] += 1
        self._drop_excess(self._long_lived_slots)
        return SessionSlot(self, use)

    def on_use_changed(self, old: StreamUse, new: StreamUse) -> None:
        """Updates the session counts when an SSH session changes use, such as from a request to a log stream."""
        self._uses[old] -= 1
        self._uses[new] += 1
        self._drop_excess(self._long_lived_slots)
        self._wake_next()

    def on_freed(self, use: StreamUse, opened: bool) -> None:
        """Counts an SSH session as closed, and wakes a caller that is waiting for a free session.

        ``opened`` is false if the server refused to open the session.
        """
        self._uses[use] -= 1
        if opened:
            self._freed_at = asyncio.get_running_loop().time()
        self._wake_next()

    def on_refused(self) -> bool:
        """Lowers the assumed limit on concurrent SSH sessions after the server refused a session.

        Returns whether a retry can succeed. It cannot if the server allows no sessions at all.
        """
        settled = asyncio.get_running_loop().time() - self._freed_at > 2 * RELEASE_DELAY
        if settled and self.used > 0:
            self.limit = self.used
        return self.used > 0 or not settled

    def reset(self) -> None:
        """Resets the session limit to the default, because a new SSH connection may have another ``MaxSessions``."""
        self.limit = DEFAULT_LIMIT
        self._wake_next()

    def _drop_excess(self, max_sessions: int) -> None:
        """Closes an events or stats stream if needed to keep an SSH session free for short requests."""
        spare = self._uses[StreamUse.SPARE]
        too_many = spare > 0 and self._uses[StreamUse.LONG] + spare > max_sessions
        if too_many and any(drop() for drop in tuple(self.drop_optional)):
            self._dropped_at = asyncio.get_running_loop().time()

    def _wake_next(self) -> None:
        """Wakes the first waiting caller of ``take`` for which an SSH session is now free.

        A caller that wants an optional stream (``StreamUse.SPARE``) is also woken if the limit on long-lived sessions
        is reached. That caller then fails instead of waiting.
        """
        for use, waiter in tuple(self._waiters):
            has_room = self.has_room_for(use)
            if (self.used < self.limit and has_room) or (use is StreamUse.SPARE and not has_room):
                self._waiters.remove((use, waiter))
                if not waiter.done():
                    waiter.set_result(None)
                    return
