"""Sends saved pages to a folder of the test, and lets keys be pressed without haste."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.tui.stage import Unhurried
from tui.frame import input_guard


@pytest.fixture(autouse=True)
def _own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """``^s`` writes to the current folder."""
    monkeypatch.chdir(tmp_path)


@pytest.fixture(autouse=True)
def _unhurried(monkeypatch: pytest.MonkeyPatch) -> None:
    """Tests of what haste does have a clock of their own."""
    monkeypatch.setattr(input_guard, "KeyClock", Unhurried)
