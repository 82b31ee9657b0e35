"""Requests to an engine before anything heavy is imported."""

from __future__ import annotations

import pytest

from tui.config.first_requests import first_kinds
from tui.views.tables.interest import ALWAYS
from tui.views.tables.registry import TABLES


@pytest.mark.parametrize("view", TABLES)
def test_first_requests_cover_the_start_view(view: str) -> None:
    # WHEN the app starts in a view, THEN every kind that its list needs is requested first
    assert {kind.value for kind in TABLES[view].needs | ALWAYS} <= first_kinds(view)
