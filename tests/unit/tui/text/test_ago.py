"""Formatting of ages, times, sizes and numbers."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta, timezone

import pytest

from tui.text.ago import age, ago, clock, cpu, duration, number, plural, size

NOW = datetime(2025, 11, 24, 14, 32, 7, tzinfo=UTC).timestamp()


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        (-5, "0s"),
        (0, "0s"),
        (12, "12s"),
        (59.9, "59s"),
        (60, "1m"),
        (3 * 3600, "3h"),
        (41 * 86400, "41d"),
        (4e8, "12y"),
    ],
)
def test_an_age_has_one_unit(seconds: float, expected: str) -> None:
    assert age(NOW - seconds, NOW) == expected


def test_none_is_formatted_as_empty() -> None:
    assert (age(None, NOW), ago(None, NOW), clock(None, NOW), size(None), number(None)) == ("", "", "", "", "")


@pytest.mark.parametrize(("seconds", "expected"), [(0.2, "just now"), (41, "41 s ago"), (1e6, "11 d ago")])
def test_ago_format(seconds: float, expected: str) -> None:
    assert ago(NOW - seconds, NOW) == expected


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        (0, "0 s"),
        (0.3, "0.3 s"),
        (0.004, "4 ms"),
        (41, "41 s"),
        (200, "3 min 20 s"),
        (7500, "2 h 5 min"),
        (86400, "1 d"),
    ],
)
def test_a_duration_has_two_units_at_most(seconds: float, expected: str) -> None:
    assert duration(seconds) == expected


def test_clock_adds_date_and_year_only_when_needed() -> None:
    # GIVEN today, another day, another year, and what no calendar has
    # THEN each is as short as it can be
    assert clock(NOW, NOW, UTC) == "14:32:07"
    assert clock(NOW - 86400, NOW, UTC) == "Nov 23 14:32"
    assert clock(NOW - 400 * 86400, NOW, UTC) == "2024 Oct 20"
    assert clock(1e20, NOW, UTC) == "1970 Jan  1"


def test_clock_keeps_the_time_of_day_for_24_hours() -> None:
    assert clock(NOW - 86399, NOW, UTC) == "14:32:08"
    assert clock(NOW + 86399, NOW, UTC) == "Nov 25 14:32"


def test_clock_uses_the_given_time_zone() -> None:
    assert clock(NOW, NOW, timezone(timedelta(hours=2))) == "16:32:07"


@pytest.mark.parametrize(
    ("count", "expected"),
    [(0, "0 B"), (1023, "1,023 B"), (97 * 2**20, "97 MiB"), (1.1 * 2**30, "1.1 GiB"), (2**40 * 5000, "5,000 TiB")],
)
def test_sizes_are_binary(count: float, expected: str) -> None:
    assert size(count) == expected


def test_numbers_read_well() -> None:
    assert number(14203) == "14,203"
    assert plural(1, "service") == "1 service"
    assert plural(1902, "query", "queries") == "1,902 queries"
    assert cpu(500_000_000) == "0.50 cpu"


def test_long_duration_uses_years() -> None:
    assert duration(7299 * 86400 + 23 * 3600) == "19 y 364 d"
    assert duration(61 * 86400) == "61 d"
