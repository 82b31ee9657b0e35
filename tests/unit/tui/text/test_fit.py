"""Text measured, cut, padded and wrapped in cells."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tui.text.clean import clean, is_simple
from tui.text.fit import chop_line, cut_line, fit, image_text, line_width, width, without_head, wrap, wrap_line
from tui.text.names import shorten_name
from tui.text.span import Line

TEXT = st.text(st.characters(min_codepoint=0x20, max_codepoint=0x2FFFF), max_size=40)
LINES = st.lists(st.tuples(TEXT, st.sampled_from(["", "err", "muted bold"])), max_size=5).map(tuple)


@settings(deadline=None)
@given(TEXT, st.integers(0, 50), st.sampled_from("lr"), st.sampled_from("rlm"))
def test_fitted_text_takes_exactly_its_cells(text: str, cells: int, align: str, cut: str) -> None:
    # WHEN any text is fitted THEN it takes the cells it was given, wide characters or not
    assert width(fit(text, cells, align, cut)) == cells  # type: ignore[call-overload]


@settings(deadline=None)
@given(LINES, st.integers(0, 50), st.sampled_from("lr"), st.sampled_from("rlm"))
def test_fitted_lines_take_exactly_their_cells(row: Line, cells: int, align: str, cut: str) -> None:
    # WHEN any line is fitted THEN it takes the cells it was given
    assert line_width(fit(row, cells, align, cut)) == cells  # type: ignore[call-overload]


@settings(deadline=None)
@given(LINES, st.integers(-9, 0), st.sampled_from("rlmw"))
def test_no_room_is_no_error(row: Line, cells: int, cut: str) -> None:
    # WHEN borders and margins take more cells than the terminal has THEN nothing is left of a line
    assert line_width(fit(row, cells, "l", cut)) == line_width(cut_line(row, cells, cut)) == 0  # type: ignore[call-overload]
    # AND wrapping ends
    text = "".join(text for text, _ in row)
    assert max(map(len, (chop_line(row, cells), wrap_line(row, cells), wrap(text, cells)))) <= len(clean(text)) + 1


@pytest.mark.parametrize(
    ("text", "cells", "cut", "seen"),
    [
        ("observe_node-exporter", 14, "m", "observe…porter"),
        ("c3b1e09d5512aabb", 13, "r", "c3b1e09d5512…"),
        ("no-path-at-all", 6, "l", "…t-all"),
    ],
)
def test_truncation_keeps_the_important_side(text: str, cells: int, cut: str, seen: str) -> None:
    # WHEN text is too long for its cells THEN the side that matters stays
    assert fit(text, cells, "l", cut) == seen  # type: ignore[call-overload]


@pytest.mark.parametrize(
    ("image", "cells", "seen"),
    [
        ("prom/node-exporter:v1.8.2", 24, "…/node-exporter:v1.8.2"),
        ("prom/node-exporter:v1.8.2", 16, "node-exp…:v1.8.2"),
        ("a/b/c/name:1", 10, "…/c/name:1"),
        ("hshar/webapp:latest", 24, "hshar/webapp:latest"),
        ("registry.example.com:5000/team/app:1", 12, "…/team/app:1"),
        ("traefik:v3.1@sha256:4f1c9e07d2ab4f1c9e07d2ab", 30, "traefik:v3.1"),
        ("app@sha256:4f1c9e07d2ab4f1c9e07d2ab", 40, "app@sha256:4f1c9e07d2ab"),
        ("team/a-very-long-name:v1.2.3", 14, "a-very…:v1.2.3"),
    ],
)
def test_an_image_keeps_its_tag(image: str, cells: int, seen: str) -> None:
    # WHEN an image is fitted THEN digest and path go first, the tag stays
    assert shorten_name(image_text(image), cells) == seen


def test_a_cut_line_keeps_its_styles() -> None:
    # GIVEN a line of two styles
    row: Line = (("hshar/", "muted"), ("webapp:latest", "strong"))
    # WHEN it is cut THEN each part keeps its style, and the ellipsis takes that of the text it replaces
    assert cut_line(row, 8, "r") == (("hshar/", "muted"), ("w", "strong"), ("…", "strong"))


@settings(deadline=None)
@given(st.text(st.sampled_from("ab  é日-/"), max_size=80), st.integers(2, 20))
def test_wrapping_loses_nothing_but_blanks(text: str, cells: int) -> None:
    # WHEN text is wrapped
    rows = wrap(text, cells)
    # THEN no row is too long and every letter is still there, in order
    assert all(width(row) <= cells for row in rows)
    assert "".join(rows).replace(" ", "") == text.replace(" ", "")


def test_wrapping_breaks_between_words() -> None:
    # GIVEN an error of the engine
    error = 'runc create failed: unable to start container process: exec: "/app/worker": permission denied'
    # WHEN it is wrapped THEN words stay whole where they can
    assert wrap(error, 40) == [
        "runc create failed: unable to start",
        'container process: exec: "/app/worker":',
        "permission denied",
    ]
    assert wrap("word " + "x" * 12, 5) == ["word", "xxxxx", "xxxxx", "xx"]
    assert wrap("customer-portal-production_api", 24) == ["customer-portal-", "production_api"]


def test_wrapping_respects_row_limit() -> None:
    # GIVEN text of many rows WHEN only two are wanted THEN the second says that there is more
    assert wrap("one two three four", 5, limit=2) == ["one", "two…"]


def test_wrapped_lines_keep_styles_and_hanging_indent() -> None:
    assert wrap_line((("label ", "muted"), ("one two", "err")), 10, indent=2) == [
        (("label ", "muted"), ("one", "err")),
        (("  ", ""), ("two", "err")),
    ]


@settings(deadline=None)
@given(LINES, st.integers(0, 60))
def test_without_head_removes_exactly_that_many_cells(row: Line, cells: int) -> None:
    assert line_width(without_head(row, cells)) == max(0, line_width(row) - cells)


def test_simple_text_needs_no_sanitizing_and_has_one_cell_per_character() -> None:
    # GIVEN every character that takes the fast path, each next to a letter that it could combine with
    simple = "".join(filter(is_simple, map(chr, range(0x20000))))
    assert set("a…●○▌━✗→") <= set(simple)
    # THEN the slow path agrees
    for text in (simple, "a".join(simple)):
        assert (clean(text), width(text)) == (text, len(text))
    assert not any(map(is_simple, ("●\x1b", "●\n", "\x7f", "●\u202e", "e\u0301", "漢")))


@pytest.mark.parametrize("name", ["db", "customer-portal-production_postgres-data", "/srv/customer-portal/data"])
def test_a_timestamp_stays_whole(name: str) -> None:
    # WHEN a label is wrapped to any width that can hold its time THEN that is on one row
    time = "2027-01-02T03:04:05Z"
    for cells in range(len(time) + 1, 90):
        assert any(time in row for row in wrap(f"--label-add dnet-tui.data.{name}={time} worker-1", cells)), cells
