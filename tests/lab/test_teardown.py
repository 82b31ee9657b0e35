"""The lab's teardown, with a simulated process and freezer. Needs no lab."""

from __future__ import annotations

import itertools
from pathlib import Path
from unittest.mock import Mock

import pytest

from tests.lab import cgroups, lab, processes


def test_a_container_that_is_frozen_during_the_teardown_ends(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    freezer = tmp_path / "freezer/dnet-lab/frozen/container/freezer.state"
    freezer.parent.mkdir(parents=True)
    freezer.write_text("THAWED")
    # GIVEN a container that runc freezes just as it is killed, and that lives until it is thawed
    kill = Mock(side_effect=lambda *_: freezer.write_text("FROZEN"))
    monkeypatch.setattr(processes, "os", Mock(kill=kill))
    monkeypatch.setattr(processes, "time", Mock(monotonic=itertools.count().__next__))
    monkeypatch.setattr(processes, "_marked", list)
    monkeypatch.setattr(processes, "inhabitants", lambda _: [4242])
    monkeypatch.setattr(processes, "start_time", lambda _: "1")
    monkeypatch.setattr(processes, "is_alive", lambda *_: freezer.read_text() == "FROZEN")
    monkeypatch.setattr(cgroups, "_ROOT", tmp_path)
    monkeypatch.setattr(cgroups, "remove", Mock())
    monkeypatch.setattr(lab, "states", Mock(load=lambda _: None))
    # WHEN its lab is removed
    lab._remove("frozen")
    # THEN it has ended
    kill.assert_called_once()
    assert freezer.read_text() == "THAWED"
