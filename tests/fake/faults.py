"""Simulated faults: an engine that hangs, fails, sends garbage or disconnects."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Literal

FaultKind = Literal["hang", "error", "malformed", "cut", "refuse", "undecided"]


@dataclass(slots=True)
class InjectedFault:
    """A fault injected into the simulated engine's handling of requests.

    ``kind`` selects the behavior: ``hang`` never responds, ``error`` returns 500, ``malformed`` returns invalid JSON,
    ``cut`` closes mid-response and ``refuse`` closes without responding. ``undecided`` simulates a quorum loss during a
    change: the request fails, but the change is applied when quorum returns.

    ``times`` is the number of requests left to affect; ``None`` is unlimited.
    """

    kind: FaultKind
    times: int | None = None
    message: str = "simulated failure"


class Faults:
    """Faults to inject into API requests, keyed by path prefix such as ``/containers/json``; ``/`` matches all."""

    def __init__(self) -> None:
        self._by_path: dict[str, InjectedFault] = {}
        self._released = asyncio.Event()

    def set(self, path: str, kind: FaultKind, times: int | None = None, message: str = "simulated failure") -> None:
        """Injects a fault into requests whose path starts with ``path``, for ``times`` requests or until ``clear``."""
        self._by_path[path] = InjectedFault(kind, times, message)

    def clear(self) -> None:
        """Removes all injected faults. Requests that a fault caused to hang are ended without a response."""
        self._by_path.clear()
        self._released.set()
        self._released = asyncio.Event()

    def take(self, path: str) -> InjectedFault | None:
        """Returns the simulated failure to apply to a request for ``path``, if any.

        If the failure is set to happen only a certain number of times, this call counts as one of them.
        """
        prefix = max((p for p in self._by_path if path.startswith(p)), key=len, default=None)
        if prefix is None:
            return None
        fault = self._by_path[prefix]
        if fault.times is not None:
            fault.times -= 1
            if fault.times <= 0:
                del self._by_path[prefix]
        return fault

    async def hang(self) -> None:
        await self._released.wait()
