"""The times that users type."""

import time
from datetime import datetime

import pytest

from backends.util.time_input import parse_time


@pytest.fixture
def now(monkeypatch):
    """Monday, the morning after Berlin's clocks went forward."""
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield datetime.fromisoformat("2026-03-30T09:00:00+02:00").timestamp()
    time.tzset()


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("now", "2026-03-30T09:00+02:00"),
        ("03:12", "2026-03-30T03:12+02:00"),
        ("3:12:07", "2026-03-30T03:12:07+02:00"),
        ("3am", "2026-03-30T03:00+02:00"),
        ("12:30 AM", "2026-03-30T00:30+02:00"),
        ("yesterday 11:05pm", "2026-03-29T23:05+02:00"),
        ("2026-03-01 03:12 UTC", "2026-03-01T03:12Z"),
        ("23:50", "2026-03-29T23:50+02:00"),
        ("today 23:50", "2026-03-30T23:50+02:00"),
        ("Yesterday  01:12", "2026-03-29T01:12+01:00"),
        ("yesterday", "2026-03-29T00:00+01:00"),
        ("fri 18:00", "2026-03-27T18:00+01:00"),
        ("monday 10:00", "2026-03-23T10:00+01:00"),
        ("2026-03-01 3:12", "2026-03-01T03:12+01:00"),
        ("2026-03-01T03:12:00Z", "2026-03-01T03:12Z"),
        ("1h30m ago", "2026-03-30T07:30+02:00"),
        ("1m30", "2026-03-30T08:58:30+02:00"),
        ("-10m", "2026-03-30T08:50+02:00"),
        ("2d", "2026-03-28T08:00+01:00"),
    ],
)
def test_a_time_is_local_and_means_its_most_recent_occurrence(now, text, expected):
    assert parse_time(text, now) == datetime.fromisoformat(expected).timestamp()


@pytest.mark.parametrize(
    "text", ["", "ago", "2300", "25:00", "03:61", "soon 03:12", "2026-02-30 01:00", "9" * 30, "1h" * 5000, "nan"]
)
def test_an_invalid_time_is_refused_with_examples(now, text):
    with pytest.raises(ValueError, match="yesterday 03:12"):
        parse_time(text, now)
