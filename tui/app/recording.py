"""While the UI is open, records the cluster's history so that it can be replayed later.

The setting ``record.while_open`` turns this on.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING

from backends.history.recording.errors import RecordingError, RecordingLocked
from backends.history.recording.limits import RecordingLimits
from backends.history.recording.recorder import RECORDED, ClusterRecorder
from backends.util import folders

if TYPE_CHECKING:
    from tui.app.workspace import Workspace
    from tui.config.settings import RecordSettings

#: Seconds between attempts to start recording while another process is recording the same cluster.
_RETRY_DELAY = 30.0


async def record_while_open(workspace: Workspace, settings: RecordSettings) -> None:
    """Records the cluster's history to disk until this coroutine is cancelled.

    If another process is already recording the cluster, waits silently and takes over when that process stops.
    """

    def on_start(_: Path) -> None:
        workspace.subscriptions.recorded = RECORDED
        workspace.subscriptions.watch_soon()

    while True:
        recorder = ClusterRecorder(
            workspace.cluster,
            Path(folders.state()),
            workspace.session.context,
            RecordingLimits(settings.max_age, settings.max_size),
            rules=workspace.settings.alarms.rules,
            on_start=on_start,
            on_notice=lambda text: workspace.show_toast(text, "warn"),
        )
        try:
            await recorder.run()
        except RecordingLocked:
            await asyncio.sleep(_RETRY_DELAY)
        except RecordingError as error:
            workspace.show_toast(f"This cluster is not being recorded: {error.with_hint}")
            return
