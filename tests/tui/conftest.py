"""Saves pages to a temporary directory, spaces key presses a second apart, and waits for the app after each."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.tui.idle import wait_for_idle
from tests.tui.stage import SlowTypingClock
from tui.frame import input_guard


@pytest.fixture(autouse=True)
def _temporary_cwd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """``^s`` writes to the current folder."""
    monkeypatch.chdir(tmp_path)


@pytest.fixture(autouse=True)
def _slow_typing(monkeypatch: pytest.MonkeyPatch) -> None:
    """Tests of fast typing install their own clock."""
    monkeypatch.setattr(input_guard, "KeyClock", SlowTypingClock)


@pytest.fixture(autouse=True)
def _wait_for_idle(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("textual.app.wait_for_idle", wait_for_idle)
    monkeypatch.setattr("textual.pilot.wait_for_idle", wait_for_idle)
