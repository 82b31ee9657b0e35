"""The setting ``record.while_open``."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.history.recording.limits import RecordingLimits
from backends.history.recording.location import recording_path
from backends.history.recording.writer import RecordingWriter
from backends.model import Kind
from backends.nodes.transport.base import transport_for
from backends.util import folders
from tests.fake import FakeServer
from tests.tui.stage import make_app, screen_text
from tests.unit.backends.cluster.test_on_fake import cluster_on, until
from tests.unit.backends.history.recording.support import reading
from tests.unit.backends.history.recording.test_commands import recorded
from tui.app import recording
from tui.config.settings import RecordSettings


async def test_the_ui_records_once_the_other_recorder_has_ended(monkeypatch: pytest.MonkeyPatch) -> None:
    attempts: list[object] = []
    monkeypatch.setattr(recording, "_RETRY_DELAY", 0.05)
    monkeypatch.setattr(recording, "RecordingLimits", lambda *_: attempts.append(1) or RecordingLimits())
    async with FakeServer("quiet", clock=time.time) as server:
        async with cluster_on(server) as first:
            await until(lambda: first.snapshot.swarm is not None, "the swarm")
            path = recording_path(Path(folders.state()), first.snapshot)
        cluster = EngineCluster(SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}"))))
        app = make_app(cluster=cluster, clock=time.time, record=RecordSettings(while_open=True))
        async with app.run_test():
            # GIVEN another recorder, THEN the UI says nothing, and fetches nothing for a recording
            with RecordingWriter(path, "other"):
                await until(lambda: len(attempts) > 2, "several attempts")
                assert "record" not in screen_text(app)
                assert Kind.SECRET not in app.workspace.subscriptions.recorded.kinds
            # WHEN it ends, THEN the UI records, also what is not on screen
            await until(lambda: recorded(lambda file: file.state_at(time.time()).secrets), "the recording")
            quitting = time.time()
    # THEN quitting has written the last seconds, and released the lock
    RecordingWriter(path, "next").close()
    with reading(path) as file:
        assert file.spans()[-1][1] >= quitting - 0.001
