"""A clock that stands still."""

from __future__ import annotations

from dataclasses import dataclass

#: Fixed time for screenshots and tests: 24 November 2026, 14:32:07 UTC.
FIXED_TIME = 1795530727.5


@dataclass
class FixedClock:
    """Clock that moves only when advanced; for screenshots and tests. Call it like ``time.time``."""

    at: float = FIXED_TIME

    def __call__(self) -> float:
        return self.at

    def advance(self, seconds: float) -> None:
        self.at += seconds
