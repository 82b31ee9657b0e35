"""Lists the commands that copy data."""

from __future__ import annotations

from backends.change.transfer.backup.verbs import BACKUP, RESTORE
from backends.change.transfer.move.plan import MOVE

VERBS = (MOVE, BACKUP, RESTORE)
