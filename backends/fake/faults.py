"""Simulated faults: an engine that hangs, fails, sends garbage or disconnects."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Literal

FaultKind = Literal["hang", "error", "malformed", "cut", "refuse", "undecided"]


@dataclass(slots=True)
class InjectedFault:
    """A fault injected into requests.

    ``hang`` never responds, ``error`` returns 500, ``malformed`` returns invalid JSON, ``cut`` closes mid-response and
    ``refuse`` closes without responding. With ``undecided`` the managers lose quorum during the change: it is rejected,
    then applied when quorum returns. ``times`` counts down; ``None`` is unlimited.
    """

    kind: FaultKind
    times: int | None = None
    message: str = "simulated failure"


class Faults:
    """Faults by path prefix, e.g. ``/containers/json``; ``/`` applies to all."""

    def __init__(self) -> None:
        self._by_path: dict[str, InjectedFault] = {}
        self._released = asyncio.Event()

    def set(self, path: str, kind: FaultKind, times: int | None = None, message: str = "simulated failure") -> None:
        """Adds a fault to requests below ``path``, ``times`` times or until ``clear``."""
        self._by_path[path] = InjectedFault(kind, times, message)

    def clear(self) -> None:
        """Removes all faults; hanging requests are dropped."""
        self._by_path.clear()
        self._released.set()
        self._released = asyncio.Event()

    def take(self, path: str) -> InjectedFault | None:
        """Returns the fault for a request path and decrements its count."""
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
