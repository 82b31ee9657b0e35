"""Finding recorded times, and reading the times that users type in a replay."""

from __future__ import annotations

from datetime import datetime

import pytest

from backends.history.replay.cluster import ReplayedEvents
from backends.history.replay.periods import nearest_recorded, resolve_time
from backends.model import Event

SPANS = ((100.0, 200.0), (1000.0, 1100.0))


def local(text: str) -> float:
    return datetime.fromisoformat(f"2026-01-{text}").timestamp()


@pytest.mark.parametrize(
    ("at", "direction", "expected"),
    [(150, 0, 150), (5, 0, 100), (5, -1, 100), (2000, 1, 1100), (260, 0, 200), (260, 1, 1000), (940, -1, 200)],
)
def test_an_unrecorded_time_becomes_the_nearest_or_crosses_the_gap(at: float, direction: int, expected: float) -> None:
    assert nearest_recorded(SPANS, at, direction) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("03:12", "11 03:12"),
        ("23:30", "10 23:30"),
        ("04:05", "11 04:05"),
        ("now", "11 04:00"),
        ("10m", "11 03:50"),
        ("yesterday 03:12", "19 03:12"),
        ("2026-01-10 23:00", "10 23:00"),
    ],
)
def test_times_in_a_file_refer_to_its_period(text: str, expected: str) -> None:
    # GIVEN a file of one night, opened nine days later
    spans = ((local("10 22:00"), local("11 04:00")),)
    assert resolve_time(text, local("20 12:00"), spans, spans[0][1], file=True) == local(expected)


def test_a_time_of_day_stays_on_the_replayed_day() -> None:
    now = local("20 12:00")
    spans = ((local("13 12:00"), now),)
    assert resolve_time("03:20", now, spans, local("15 03:12")) == local("15 03:20")
    assert resolve_time("10m", now, spans, local("15 03:12")) == local("20 11:50")


def test_events_keep_their_numbers_while_the_window_moves() -> None:
    events, log = [Event(time=float(number)) for number in range(10)], ReplayedEvents()
    numbers = set()
    for first, last in ((2, 7), (4, 9), (0, 6)):
        log.show(events[first:last])
        shown = log.tail(100)
        numbers.add(log.total - len(shown) + shown.index(events[5]))
    assert len(numbers) == 1
