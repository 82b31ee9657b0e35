"""The actions against the real lists: sort letters, views and filters."""

from __future__ import annotations

import pytest

from tests.unit.tui.actions.support import render_context, swarm
from tui.actions.keys.keymap import Keymap, clashes
from tui.actions.keys.presets import PRESETS
from tui.actions.registry import actions_for
from tui.actions.views import ROW_KINDS, TABLE_IDS
from tui.views.catalog import INNER, LISTS, VIEWS
from tui.views.filter import compile_filter, fields
from tui.views.locations import Location
from tui.views.tables.registry import TABLES

EVERY = actions_for(TABLES)


def test_no_keys_clash_in_any_view() -> None:
    assert [clash.text for clash in clashes(EVERY)] == []


@pytest.mark.parametrize("preset", PRESETS)
def test_no_preset_takes_a_sort_letter(preset: str) -> None:
    assert Keymap(EVERY, preset=preset).clashes == []


def test_every_table_has_a_view() -> None:
    # GIVEN the lists and the views WHEN compared THEN each list has a view, and each view of rows a list
    assert set(TABLES) <= set(VIEWS)
    assert set(TABLES) >= TABLE_IDS
    assert {view.id for view in (*LISTS, *INNER)} >= set(TABLES)


@pytest.mark.parametrize("view", sorted(TABLES))
def test_table_kind_matches_its_view(view: str) -> None:
    kind = TABLES[view].kind
    assert kind is None or kind in ROW_KINDS[view]


@pytest.mark.parametrize("view", sorted(TABLES))
def test_every_list_can_be_filtered_by_each_of_its_fields(view: str) -> None:
    table = TABLES[view]
    snapshot = swarm()
    rows = list(table.rows(snapshot, Location(view)))
    for field in fields(table):
        row_filter = compile_filter(f"{field}=zzz", table)
        assert row_filter.error == ""
        assert [row for row in rows if row_filter.predicate(row, render_context(snapshot))] == []
