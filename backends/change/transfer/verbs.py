"""Lists the commands that copy data."""

from __future__ import annotations

from backends.change.transfer.move.plan import MOVE

VERBS = (MOVE,)
