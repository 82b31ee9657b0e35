"""Every action can be reached inside zellij, tmux and GNU screen, and the screen says how."""

from __future__ import annotations

import pytest

from backends.model import Key
from tests.unit.tui.actions.support import FakeUi, swarm
from tui.actions.keys.footer import footer, mode_footer
from tui.actions.keys.keymap import Keymap, shown_in
from tui.actions.keys.modes import MODES, PREFIX, is_typed
from tui.actions.keys.multiplexers import INTERCEPTED, intercepted_keys
from tui.actions.keys.presets import PRESETS
from tui.actions.keys.remapped import remapped
from tui.actions.menu.entries import all_entries
from tui.actions.menu.search import find_actions
from tui.actions.registry import actions_for
from tui.actions.spec import ActionContext, ActionSpec
from tui.config.settings import Settings, keymap_of
from tui.text.span import plain
from tui.views.catalog import VIEWS
from tui.views.locations import Location
from tui.views.tables.registry import TABLES

TAKEN = intercepted_keys(dict.fromkeys(INTERCEPTED, "0"))
#: The menu does not open over these.
WITHOUT_MENU = ("conflict", "dock")


def context_in(view: str, *targets: Key) -> ActionContext:
    return ActionContext(ui=FakeUi(), snapshot=swarm(), location=Location(view), targets=targets)


def is_in_menu(keymap: Keymap, action: ActionSpec, view: str) -> bool:
    context = context_in(view, *[Key(kind, "id") for kind in action.kinds][:1])
    entries = all_entries(keymap, context, modes=[action.mode] if action.mode else [])
    return any(entry.action.id == action.id for entry in find_actions(entries, action.title))


@pytest.mark.parametrize("preset", PRESETS)
def test_every_action_has_a_free_key_or_is_in_the_menu(preset: str) -> None:
    keymap = Keymap(actions_for(TABLES), preset=preset, intercepted=TAKEN)
    # GIVEN that the menu opens and a shell can be left, even while typing
    for action_id in ("palette", "help", PREFIX):
        assert any(key not in TAKEN and not is_typed(key) for key in keymap.by_id(action_id).keys), action_id
    # THEN an action whose keys are all taken is found in the menu, wherever its keys would work
    blocked = [action for action in keymap.actions if action.keys and TAKEN.issuperset(action.keys)]
    assert {"quit", "form.offer"} & {action.id for action in blocked}
    for action in blocked:
        assert action.mode not in WITHOUT_MENU, action.id
        views = [MODES[action.mode].view] if action.mode else [view for view in VIEWS if shown_in(action, view)]
        assert [view for view in views if not is_in_menu(keymap, action, view)] == [], action.id


def test_footers_in_zellij_show_keys_that_arrive(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "^p actions" in plain(footer(keymap_of(Settings())[0], context_in("services"), 80))
    monkeypatch.setenv("ZELLIJ", "0")
    keymap = keymap_of(Settings())[0]
    of_list = plain(footer(keymap, context_in("services"), 200))
    of_form = plain(mode_footer(keymap, context_in("form"), 80, ["form"]))
    assert "F12 actions" in of_list
    assert "F12 actions" in of_form
    assert "F10 submit" in of_form
    assert not [key for key in ("^p", "^s", "^o", "^g") if key in of_list + of_form]
    assert keymap.quit_hint() == ":q quits"
    assert remapped(keymap).items() >= {"^q": ":quit", "^n": "F12", "form.send": "F10"}.items()
    # The usual keys stay bound, for zellij's locked mode.
    assert keymap.is_bound_to("ctrl+p", "palette")


@pytest.mark.parametrize("key", ["f10", "f12", "ctrl+z"])
def test_a_users_binding_wins_over_the_later_keys(key: str) -> None:
    keymap = Keymap(actions_for(TABLES), {"refresh": [key]})
    assert keymap.clashes == []
    assert [action.id for action in keymap.actions if key in action.keys and not action.mode] == ["refresh"]
    assert key not in keymap.by_id("join.go").keys
