"""Reverse DNS lookups for IP addresses outside the swarm, using this machine's resolver."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from queue import SimpleQueue

#: Maximum number of addresses looked up. A public service can have far more clients than a user would look through.
MAX_LOOKUPS = 1000


def resolve(address: str) -> str:
    """Returns the host name of an address, or the address if it has none. May block for seconds."""
    try:
        return socket.getnameinfo((address, 0), socket.NI_NAMEREQD)[0]
    except OSError:
        return address


class ReverseDnsCache:
    """Cache of reverse DNS names for external IP addresses.

    Each address is looked up once on a background thread, which calls ``on_resolved`` after each lookup.
    """

    def __init__(self, lookup: Callable[[str], str], on_resolved: Callable[[], None]) -> None:
        self._lookup, self._on_resolved = lookup, on_resolved
        self._names: dict[str, str] = {}
        self._waiting: SimpleQueue[str] = SimpleQueue()
        self.resolved_count = 0

    @property
    def complete(self) -> bool:
        """Whether no lookup is pending."""
        return self.resolved_count == len(self._names)

    def of(self, address: str) -> str:
        """Returns the host name of an address, or the address itself if the lookup is pending or failed."""
        if address not in self._names and len(self._names) < MAX_LOOKUPS:
            if not self._names:
                threading.Thread(target=self._work, name="reverse-dns", daemon=True).start()
            self._names[address] = address
            self._waiting.put(address)
        return self._names.get(address, address)

    def _work(self) -> None:
        while True:
            address = self._waiting.get()
            self._names[address] = self._lookup(address)
            self.resolved_count += 1
            self._on_resolved()
