"""Lists the commands that copy data."""

from __future__ import annotations

VERBS = ()
