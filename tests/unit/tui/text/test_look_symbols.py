"""Symbols, state words, gauges and histograms."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tui.text.clean import clean
from tui.text.fit import line_width, width
from tui.text.span import plain
from tui.text.symbols import ASCII, STATES, SYMBOLS, gauge, histogram, state, sym


@pytest.mark.parametrize("symbol", sorted(ASCII))
def test_symbols_and_ascii_fallbacks_are_one_cell(symbol: str) -> None:
    assert width(symbol) == 1
    assert ord(symbol) <= 0xFFFF
    assert clean(symbol) == symbol
    assert len(ASCII[symbol]) == 1
    assert ASCII[symbol].isascii()


def test_symbols_by_name() -> None:
    assert sym("ok") == "●"
    assert sym("ok", ascii=True) == "o"
    with pytest.raises(KeyError):
        sym("nothing")


@pytest.mark.parametrize("word", sorted(STATES))
def test_every_state_word_has_a_symbol_and_a_token(word: str) -> None:
    name, token = STATES[word]
    assert name in SYMBOLS
    assert token in {"ok", "chg", "warn", "err", "off", "muted"}


def test_only_unhealthy_states_colour_their_label() -> None:
    assert state("healthy") == (("●", "ok"), (" ", ""), ("healthy", ""))
    assert state("failing") == (("✗", "err"), (" ", ""), ("failing", "err"))
    assert state("complete") == (("○", "off"), (" ", ""), ("complete", "muted"))
    assert plain(state("updating", "3 of 8 updated")) == "◐ 3 of 8 updated"


def test_unknown_state_shows_question_mark() -> None:
    assert state("hovering") == (("?", "muted"), (" ", ""), ("hovering", "muted"))


@settings(deadline=None)
@given(st.floats(0, 1e6), st.floats(0, 1e6), st.integers(1, 60))
def test_gauge_shows_any_used_and_any_free_share(used: float, total: float, cells: int) -> None:
    # WHEN a gauge of at least two cells is drawn
    row = plain(gauge(used, total, cells))
    # THEN it is as wide as asked, full only when it is full, empty only when nothing is used
    assert len(row) == cells
    if cells > 1 and total > 0:
        assert ("━" in row) == (used > 0)
        assert ("─" in row) == (used < total)


def test_histogram_has_requested_width_and_is_right_aligned() -> None:
    (row,) = histogram([0, 1, 2, 4, float("nan"), 8], 8)
    assert plain(row) == "  ▁▁▂▄ █"
    assert [plain(row) for row in histogram([0, 4, 5, 8], 4, rows=2)] == ["  ▂█", "▁███"]
    assert all(line_width(row) == 10 for row in histogram(range(100), 10, rows=3))
