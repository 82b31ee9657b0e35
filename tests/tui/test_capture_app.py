"""Packet capture in the app, on the demo, and its pcap file."""

from __future__ import annotations

import re
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from backends.demo.launch import DemoCluster, DemoTransport
from backends.engine.client import SdkEngine
from tests.tui.stage import make_app, screen_text
from tests.tui.test_app_start import until
from tui.app.app import DnetApp


@pytest.fixture
async def app(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[DnetApp]:
    """The app on the demo swarm."""
    monkeypatch.chdir(tmp_path)
    cluster = DemoCluster(DemoTransport("demo"), SdkEngine)
    demo_app = make_app(cluster=cluster, clock=time.time)
    yield demo_app
    await cluster.aclose()


async def test_packets_are_listed_and_the_pcap_file_is_kept(app: DnetApp, tmp_path: Path) -> None:
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, lambda: "mysql" in screen_text(app))
        await pilot.press("slash", *"webapp1", "enter", "V")
        await until(pilot, lambda: "SELECT title FROM courses" in screen_text(app))
        # WHEN the list is paused THEN the capture continues
        (file,) = tmp_path.glob("webapp1-*.pcap")
        await pilot.press("space")
        await until(pilot, lambda: bool(re.search(r"paused, \+[1-9]\d* packets", screen_text(app))))
        await pilot.press("escape")
        await until(pilot, lambda: f"in {file}" in screen_text(app))
        assert "Services" in screen_text(app)
        assert file.stat().st_size > 100
