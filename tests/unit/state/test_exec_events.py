"""The command lines in exec events are redacted, and a repeated one only once."""

from __future__ import annotations

import json

import pytest

from backends.wire import event


@pytest.mark.parametrize(("padding", "cached"), [(0, 1), (5000, 0)])
def test_repeated_commands_stay_redacted_and_only_short_ones_are_cached(padding: int, cached: int) -> None:
    event._redacted_short.cache_clear()
    start = f"exec_start: check {'x ' * padding}--password "
    line = json.dumps({"Type": "container", "Action": start + "hunter2"}) + "\n"
    assert [one.action for one in event.events(line.encode() * 3, "")] == [start + "***"] * 3
    assert event._redacted_short.cache_info().misses == cached
