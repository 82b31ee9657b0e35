"""Simulated faults: an engine that hangs, fails, lies or hangs up."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Literal

FaultKind = Literal["hang", "error", "malformed", "cut", "refuse", "undecided"]


@dataclass(slots=True)
class InjectedFault:
    """Kind of fault: ``hang`` never answers, ``error`` answers 500, ``malformed`` answers something else than JSON,
    ``cut`` closes in the middle of the answer, ``refuse`` closes without one, ``undecided`` costs the managers their
    majority during the change: it is refused, and applied when the majority is back. ``times`` counts down; ``None`` is
    for ever."""

    kind: FaultKind
    times: int | None = None
    message: str = "simulated failure"


class Faults:
    """Faults by the beginning of a path, e.g. ``/containers/json``; ``/`` applies to all."""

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
        """Returns the fault of this request, counted down."""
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
