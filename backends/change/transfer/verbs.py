"""Lists the commands that copy data."""

from __future__ import annotations

from dataclasses import replace

from backends.change.transfer.backup.verbs import BACKUP, RESTORE
from backends.change.transfer.image.plan import COPY_IMAGE
from backends.change.transfer.move.plan import MOVE
from backends.change.transfer.rehearsal.verbs import rehearsal_of

VERBS = (MOVE, BACKUP, replace(RESTORE, variant=rehearsal_of), COPY_IMAGE)
