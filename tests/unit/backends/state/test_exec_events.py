"""The command lines in exec events are redacted, and a repeated one only once."""

from __future__ import annotations

import json

import pytest

from backends.engine.streams import EventParser
from backends.model.wire import event
from backends.util.redaction import redacted_text


def line(action: str) -> bytes:
    return json.dumps({"Type": "container", "Action": action}).encode() + b"\n"


@pytest.mark.parametrize(("padding", "redactions"), [(0, 1), (5000, 3)])
def test_repeated_commands_stay_redacted_and_only_short_ones_are_cached(
    padding: int, redactions: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls: list[str] = []
    monkeypatch.setattr(event, "redacted_text", lambda text: calls.append(text) or redacted_text(text))
    start = f"exec_start: check {'x ' * padding}--password "
    for streams in (1, 2):  # no stream profits from another: nothing outlives it
        parser = EventParser("", lambda: 0.0)
        assert [one.action for _ in range(3) for one in parser.feed(line(start + "hunter2"))] == [start + "***"] * 3
        assert len(calls) == streams * redactions


def test_the_cache_is_bounded_and_keeps_no_secret() -> None:
    known: dict[int, str] = {}
    event.events(b"".join(line(f"exec_start: job {n} --password hunter2") for n in range(1500)), "", known)
    assert 0 < len(known) <= 1024
    assert "hunter2" not in repr(known)
