"""Names of addresses outside the swarm, as the resolver of this machine knows them."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from queue import SimpleQueue

#: Addresses that are asked for at most: a public service has more callers than anybody reads.
MAX_LOOKUPS = 1000


def resolve(address: str) -> str:
    """Asks the resolver for the name of an address; returns itself where it has none. May take seconds."""
    try:
        return socket.getnameinfo((address, 0), socket.NI_NAMEREQD)[0]
    except OSError:
        return address


class OutsideNames:
    """Asks for each address once, on a thread of its own. ``told`` is called there after each answer."""

    def __init__(self, lookup: Callable[[str], str], on_resolved: Callable[[], None]) -> None:
        self._lookup, self._on_resolved = lookup, on_resolved
        self._names: dict[str, str] = {}
        self._waiting: SimpleQueue[str] = SimpleQueue()
        self.resolved_count = 0
        """Addresses that were answered for."""

    @property
    def complete(self) -> bool:
        """Whether none is being asked for."""
        return self.resolved_count == len(self._names)

    def of(self, address: str) -> str:
        """Returns the name of an address; itself, while or where it has none."""
        if address not in self._names and len(self._names) < MAX_LOOKUPS:
            if not self._names:
                threading.Thread(target=self._work, name="names of addresses", daemon=True).start()
            self._names[address] = address
            self._waiting.put(address)
        return self._names.get(address, address)

    def _work(self) -> None:
        while True:
            address = self._waiting.get()
            self._names[address] = self._lookup(address)
            self.resolved_count += 1
            self._on_resolved()
