"""The key reference shortens its tables, but omits nothing."""

from __future__ import annotations

from scripts.reference.keys import page
from tui.actions.keys.names import display
from tui.actions.keys.presets import PRESETS
from tui.actions.registry import actions_for
from tui.views.tables.registry import TABLES


def test_every_action_is_listed_with_its_keys_and_commands() -> None:
    actions, _, sort_orders = page().partition("## Sort orders")
    for action in actions_for(TABLES):
        keys = [f"`{display(key)}`" for key in action.keys]
        if action.id.startswith("sort.") and action.id.count(".") == 2:
            _, table, column = action.id.split(".")
            text, wanted = sort_orders, [f"|{TABLES[table].title}", column, *keys]
        else:
            verbs = [f"`:{verb}" for verb in (action.verb, *action.aliases) if verb]
            text, wanted = actions, [f"`{action.id}`", *verbs, *(["`1`…`9`"] if action.id[-1].isdigit() else keys)]
        assert any(all(part in row for part in wanted) for row in text.splitlines()), action.id


def test_every_preset_is_listed() -> None:
    text = page().partition("## Presets")[2]
    assert [word for name, keys in PRESETS.items() for word in (name, *keys) if f"`{word}`" not in text] == []
