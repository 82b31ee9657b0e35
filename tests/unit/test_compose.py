"""Requests to an engine before anything heavy is imported."""

from __future__ import annotations

import pytest

from tui.frame.interest import ALWAYS
from tui.start.first_requests import first_kinds
from tui.tables.registry import TABLES


@pytest.mark.parametrize("view", TABLES)
def test_what_a_view_is_made_of_is_asked_for_first(view: str) -> None:
    # WHEN one starts in a view, THEN no kind that its list waits for is left to be asked for later
    assert {kind.value for kind in TABLES[view].needs | ALWAYS} <= first_kinds(view)
