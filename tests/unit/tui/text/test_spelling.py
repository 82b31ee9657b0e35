"""Suggestions for a misspelled word."""

from __future__ import annotations

import pytest

from tui.text.spelling import nearest


@pytest.mark.parametrize("typed", ["hsop_database", "shop_databsae"])
def test_a_typo_at_either_end_is_found_among_many_names(typed: str) -> None:
    names = [*(f"shop_web.{number}" for number in range(3000)), "shop_database"]
    assert nearest(typed, names) == " Did you mean shop_database?"
