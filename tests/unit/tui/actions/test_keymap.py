"""Keys: names, clashes, overrides, presets."""

from __future__ import annotations

from dataclasses import replace
from itertools import chain
from pathlib import Path

import pytest
from textual.keys import _character_to_key

from backends.model import Key, Kind, Secret
from tests.tui.stage import live
from tests.unit.tui.actions.support import FakeUi, by_id, on, services_table
from tui.actions.keys.keymap import Keymap, availability, clashes, shown_in
from tui.actions.keys.modes import MODES, is_typed
from tui.actions.keys.names import CHARACTER_KEYS, display, normalize_key, parse_key
from tui.actions.keys.presets import PRESETS
from tui.actions.menu.entries import all_entries, first_page
from tui.actions.registry import ACTIONS, actions_for
from tui.actions.spec import ActionSpec
from tui.actions.views import ROW_KINDS, list_of
from tui.views.catalog import VIEWS
from tui.views.details.objects import all_of
from tui.views.locations import Location
from tui.views.tables.registry import TABLES

EVERY = actions_for({"services": services_table()})
DEFAULT = Keymap(EVERY)


def test_default_keys_do_not_clash() -> None:
    assert [clash.text for clash in clashes(EVERY)] == []


@pytest.mark.parametrize("preset", PRESETS)
def test_no_preset_clashes(preset: str) -> None:
    assert Keymap(EVERY, preset=preset).clashes == []


@pytest.mark.parametrize("action", [spec for spec in EVERY if not spec.mode], ids=lambda action: action.id)
def test_every_action_can_be_reached(action: object) -> None:
    # GIVEN an action
    spec = next(candidate for candidate in EVERY if candidate is action)
    # WHEN each of its keys is pressed in every view where it applies
    reached = [
        (resolved := DEFAULT.resolve(key, view=view, kind=kind, pane=pane)) is not None and resolved.id == spec.id
        for key in spec.keys
        for view in VIEWS
        if shown_in(spec, view)
        for kind in (spec.kinds & (ROW_KINDS[view] or spec.kinds) if spec.kinds else [None])
        for pane in (spec.panes or ["list"])
        if not (pane == "events" and view != "events") and kind not in spec.keyless_kinds
    ]
    # THEN each press resolves to this action, and an action without a key has a verb or is in the menu
    assert all(reached)
    assert reached or spec.verb or is_in_its_menus(spec)


def is_in_its_menus(spec: ActionSpec) -> bool:
    """Whether the menu's first page offers to run the action, for each of its kinds or else in each of its views."""
    snapshot = replace(live(), secrets=by_id(Secret(id="secret", name="token")))
    contexts = [
        on(Key(kind, next(iter(all_of(snapshot, kind)))), view=list_of(kind), snapshot=snapshot) for kind in spec.kinds
    ] or [on(view=view, snapshot=snapshot) for view in spec.views]
    pages = [chain(*first_page(all_entries(DEFAULT, context))) for context in contexts]
    return bool(pages) and all(
        any((e.action.id, e.action.run, e.applies) == (spec.id, spec.run, True) for e in page) for page in pages
    )


def test_ids_are_unique() -> None:
    ids = [action.id for action in EVERY]
    assert len(ids) == len(set(ids))


@pytest.mark.parametrize("action", EVERY, ids=lambda action: action.id)
def test_action_has_a_title_and_help(action: object) -> None:
    spec = next(candidate for candidate in EVERY if candidate is action)
    assert 0 < len(spec.title) <= 26
    assert spec.help.endswith(".")
    assert spec.help[0].isupper()
    assert all(normalize_key(key) == key for key in spec.keys)
    assert spec.views <= set(VIEWS)


@pytest.mark.parametrize(
    ("written", "name", "shown"),
    [
        ("x", "x", "x"),
        ("X", "X", "X"),
        ("shift+x", "X", "X"),
        ("^l", "ctrl+l", "^l"),
        ("ctrl+L", "ctrl+l", "^l"),
        ("F2", "f2", "F2"),
        ("esc", "escape", "esc"),
        ("Enter", "enter", "enter"),
        ("?", "question_mark", "?"),
        (":", "colon", ":"),
        ("[", "left_square_bracket", "["),
        ("-", "minus", "-"),
        ("+", "plus", "+"),
        ("ctrl++", "ctrl+plus", "^+"),
        ("^\\", "ctrl+backslash", "^\\"),
        ("^space", "ctrl+space", "^space"),
        ("ctrl+@", "ctrl+space", "^space"),
        ("^i", "tab", "tab"),
        ("shift+tab", "shift+tab", "shift+tab"),
        ("pgdn", "pagedown", "pgdn"),
        ("down", "down", "↓"),
        ("ü", "ü", "ü"),
    ],
)
def test_keys_are_parsed_and_displayed(written: str, name: str, shown: str) -> None:
    # GIVEN a key as people write it WHEN it is read THEN it is Textual's name, and is shown shortly
    assert parse_key(written) == name
    assert display(name) == shown


@pytest.mark.parametrize("written", ["", " ", "foo", "f99", "hyper+x", "ctrl+foo", "xx"])
def test_invalid_key_is_rejected(written: str) -> None:
    with pytest.raises(ValueError, match="key"):
        parse_key(written)


@pytest.mark.parametrize(("arrives", "name"), [("ctrl+@", "ctrl+space"), ("shift+n", "N"), ("ctrl+m", "enter")])
def test_terminal_key_variants_are_normalized(arrives: str, name: str) -> None:
    # GIVEN a terminal with or without the Kitty protocol WHEN a key arrives THEN it has one name
    assert normalize_key(arrives) == name


def test_enter_depends_on_the_row_kind() -> None:
    # GIVEN the overview, whose rows are of many kinds
    keymap = Keymap(ACTIONS)
    # WHEN enter is pressed on rows of two kinds THEN it goes into each
    service = keymap.resolve("enter", view="overview", kind=Kind.SERVICE)
    node = keymap.resolve("enter", view="overview", kind=Kind.NODE)
    assert (service and service.id, node and node.id) == ("open.service", "open.node")


def test_the_detail_copies_its_command() -> None:
    # GIVEN the detail focused WHEN c is pressed THEN its docker command is copied, in the list the name
    keymap = Keymap(ACTIONS)
    detail = keymap.resolve("c", view="services", kind=Kind.SERVICE, pane="detail")
    rows = keymap.resolve("c", view="services", kind=Kind.SERVICE, pane="list")
    assert (detail and detail.id, rows and rows.id) == ("copy.command", "copy")


def test_key_without_a_selected_row_gives_a_reason() -> None:
    action = Keymap(ACTIONS).resolve("l", view="services", kind=None)
    assert action is not None
    assert availability(action, on()) == "no row is under the cursor"


def test_unknown_key_resolves_to_none() -> None:
    assert Keymap(ACTIONS).resolve("f24", view="services", kind=Kind.SERVICE) is None


@pytest.mark.parametrize(
    ("key", "view", "kind", "expected"),
    [
        ("ctrl+x", "rollouts", Kind.SERVICE, "cancel copy: only in Files"),
        ("x", "volumes", Kind.VOLUME, "shell: only for nodes, services, tasks and containers"),
        ("y", "journal", None, "yaml: not for these rows"),
        ("S", "volumes", Kind.VOLUME, "S does not sort this list; press F1 to change the sort column"),
        ("%", "services", Kind.SERVICE, "% does nothing here; ? lists the keys"),
    ],
)
def test_unbound_key_has_a_hint(key: str, view: str, kind: Kind | None, expected: str) -> None:
    keymap = Keymap(actions_for(TABLES))
    assert keymap.resolve(key, view=view, kind=kind) is None
    assert keymap.unbound_hint(key, view=view, kind=kind) == expected


@pytest.mark.parametrize("view", TABLES)
def test_unbound_hints_fit_one_row(view: str) -> None:
    keymap = Keymap(actions_for(TABLES))
    keys = {key for action in keymap.actions if not action.mode for key in action.keys}
    for kind in ROW_KINDS[view] or (None,):
        for key in keys:
            if keymap.resolve(key, view=view, kind=kind) is None:
                assert 10 < len(keymap.unbound_hint(key, view=view, kind=kind)) < 76


def test_unbound_hint_follows_remapped_keys() -> None:
    keymap = Keymap(actions_for(TABLES), {"service.remove": ["X"], "network.remove": ["X"], "node.remove": ["X"]})
    assert keymap.unbound_hint("X", view="tasks", kind=Kind.TASK).startswith("remove: only for")


def test_an_override_moves_a_key() -> None:
    # GIVEN logs put on m WHEN the keys are resolved THEN m is logs, and l is free
    keymap = Keymap(ACTIONS, {"logs": ["m"]})
    action = keymap.resolve("m", view="services", kind=Kind.SERVICE)
    assert action is not None
    assert action.id == "logs"
    assert keymap.resolve("l", view="services", kind=Kind.SERVICE) is None
    assert keymap.key("logs") == "m"
    assert keymap.clashes == []


def test_two_keys_can_be_swapped() -> None:
    # GIVEN two actions that take each other's key WHEN the keymap is built THEN nothing clashes
    keymap = Keymap(ACTIONS, {"logs": ["p"], "logs.previous": ["l"]})
    assert keymap.clashes == []
    assert keymap.key("logs") == "p"


def test_action_family_is_remapped_together() -> None:
    # GIVEN enter's family put on two keys WHEN the second is pressed on a node THEN it opens the node
    action = Keymap(ACTIONS, {"open": ["enter", "ctrl+o"]}).resolve("ctrl+o", view="nodes", kind=Kind.NODE)
    assert action is not None
    assert action.id == "open.node"


def test_clashing_override_falls_back_to_the_default() -> None:
    # GIVEN describe put on the shell's key WHEN the keymap is built
    keymap = Keymap(ACTIONS, {"describe": ["x"]})
    # THEN describe keeps its default, and the message names the action and the view
    assert keymap.key("describe") == "d"
    assert [(clash.where, clash.text) for clash in keymap.clashes] == [("describe", "x is taken by shell in Overview.")]


def test_only_the_clashing_override_is_dropped() -> None:
    # GIVEN one setting that fits and one that does not WHEN built THEN the first holds
    keymap = Keymap(ACTIONS, {"yaml": ["Y"], "describe": ["x"]})
    assert (keymap.key("yaml"), keymap.key("describe")) == ("Y", "d")


@pytest.mark.parametrize(
    ("name", "keys", "text"),
    [
        ("lgos", ["m"], "Unknown action lgos. Did you mean logs?"),
        ("logs", ["foo"], "'foo' is not a valid key; use one like x, ^l, F2 or esc."),
    ],
)
def test_invalid_override_is_reported(name: str, keys: list[str], text: str) -> None:
    assert [clash.text for clash in Keymap(ACTIONS, {name: keys}).clashes] == [text]


def test_an_unknown_preset_is_the_default() -> None:
    keymap = Keymap(ACTIONS, preset="vim")
    assert keymap.preset == "k9s"
    assert keymap.clashes[0].text == "Unknown keymap vim; the keymaps are k9s, lazydocker."


def test_a_letter_may_mean_two_things_in_two_views() -> None:
    # GIVEN the logs and a list WHEN w is pressed THEN it is wrap in the logs and why in the list
    keymap = Keymap(ACTIONS)
    logs = keymap.resolve("w", view="logs", kind=Kind.SERVICE)
    services = keymap.resolve("w", view="services", kind=Kind.SERVICE)
    assert (logs and logs.id, services and services.id) == ("logs.wrap", "why.service")


def test_read_only_session_refuses_write_actions() -> None:
    # GIVEN a read-only session WHEN a shell is requested THEN the reason is the session
    shell = Keymap(ACTIONS).by_id("shell")
    assert shell is not None
    ui = FakeUi(Location("services"), readonly=True)
    context = replace(on(ui=ui), targets=(next(iter(on().snapshot.services.values())).key,))
    assert availability(shell, context) == "this session is read-only"
    # AND if an invalid config guard causes it, the reason is that
    ui.readonly = "Changes are refused because of config.toml, line 3."
    assert availability(shell, context) == ui.readonly


def test_sort_keys_come_from_the_columns() -> None:
    # GIVEN a table whose column asks for C WHEN C is pressed in it THEN it sorts by that column
    keymap = Keymap(actions_for({"services": services_table()}))
    action = keymap.resolve("shift+c", view="services", kind=Kind.SERVICE)
    assert action is not None
    assert action.id == "sort.services.replicas"


@pytest.mark.parametrize("sign", CHARACTER_KEYS)
def test_punctuation_keys_have_textuals_names(sign: str) -> None:
    assert _character_to_key(sign) == CHARACTER_KEYS[sign]


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({"form.send": ["x"]}, "'x' types a character in Form: 'submit' needs a key like ^x, F8 or tab."),
        ({"form.send": ["space"]}, "'space' types a character in Form: 'submit' needs a key like ^x, F8 or tab."),
        ({"form.send": ["F4"]}, "F4 is taken by next section in Form."),
        ({"form.send": ["^q"]}, "^q is taken by quit in Form."),
        ({"quit": ["F4"]}, "F4 is taken by next section in Form."),
        ({"form.send": ["esc"]}, "esc is taken by back in Form."),
    ],
    ids=["character", "space", "own", "quit", "quit moved", "back"],
)
def test_page_key_override_cannot_clash_on_that_page(given: dict[str, list[str]], expected: str) -> None:
    # GIVEN a key that already has a meaning in forms WHEN the keymap is built
    keymap = Keymap(EVERY, given)
    # THEN it is reported as a clash, and the action keeps its default
    assert [clash.text for clash in keymap.clashes] == [expected]
    assert keymap.mode_keys.shown("form.send") == "^s"


def test_page_key_override_may_use_any_free_key() -> None:
    # GIVEN keys that mean something on lists, and one of an open list WHEN they are given to a form
    keymap = Keymap(EVERY, {"form.send": ["F5"], "form.list-take": ["^l"]})
    # THEN they are its keys, in its modes only
    assert keymap.clashes == []
    result = keymap.mode_keys.find("f5", ("form",))
    assert result is not None
    assert result.id == "form.send"
    assert keymap.mode_keys.find("ctrl+l", ("form",)) is None
    elsewhere = keymap.resolve("f5", view="services")
    assert elsewhere is not None
    assert elsewhere.id == "refresh"


@pytest.mark.parametrize("action", [spec for spec in EVERY if spec.mode], ids=lambda action: action.id)
def test_page_keys_do_not_collide_with_text_input(action: ActionSpec) -> None:
    # GIVEN a page action THEN each of its keys resolves to it in its mode
    keymap = Keymap(EVERY)
    for key in action.keys:
        result = keymap.mode_keys.find(key, (action.mode,))
        assert result is not None
        assert result.id == action.id
        # AND none of them is text input there, or reserved by the enclosing dialog
        assert not (MODES[action.mode].typed and is_typed(key))
        assert key not in MODES[action.mode].reserved


def _first_release() -> dict[str, tuple[str, str]]:
    rows = (line.split("\t") for line in Path(__file__).with_name("first-release.tsv").read_text().splitlines())
    return {ident: (keys, words) for ident, keys, words in rows}


def test_first_release_actions_and_verbs_still_exist() -> None:
    # GIVEN the actions of the first release, as users have them in their configuration and in their fingers
    first, now = _first_release(), {action.id: action for action in ACTIONS}
    # THEN each id and each word at `:` is there
    assert [ident for ident in first if ident not in now] == []
    words = {word for action in ACTIONS for word in (action.verb, *action.aliases)}
    assert [word for _, typed in first.values() for word in typed.split() if word not in words] == []
    # AND newer actions give way to the user's keys
    assert [a.id for a in ACTIONS if a.id not in first and a.keys and not a.mode and not a.low_priority] == []


def test_enter_changes_something_only_where_the_footer_says_so() -> None:
    changing = [action for action in ACTIONS if action.changes and "enter" in action.keys and not action.mode]
    assert [action.id for action in changing if action.keys[0] != "enter" or not action.footer] == []


def test_a_users_key_wins_over_one_that_is_added_later() -> None:
    # GIVEN a user's own key for an action of the first release, which a later one has by default too
    keymap = Keymap(ACTIONS, {"logs": ["s"], "service.scale": ["f3"], "shell.node": ["f4"]})
    # WHEN it is pressed on a container THEN it is the user's
    action = keymap.resolve("s", view="containers", kind=Kind.CONTAINER)
    assert action is not None
    assert action.id == "logs"
    assert keymap.clashes == []


def test_a_users_key_wins_over_a_sort_key() -> None:
    keymap = Keymap(ACTIONS, {"service.edit": ["O"]})
    action = keymap.resolve("O", view="services", kind=Kind.SERVICE)
    assert action is not None
    assert (action.id, keymap.clashes) == ("service.edit", [])


def test_newer_image_override_applies_in_all_lists() -> None:
    """Services have a different default, because capture uses V there."""
    keymap = Keymap(actions_for(TABLES), {"image.newer": ["V"]})
    assert keymap.clashes == []
    for view, kind in (("services", Kind.SERVICE), ("containers", Kind.CONTAINER), ("images", Kind.IMAGE)):
        action = keymap.resolve("V", view=view, kind=kind)
        assert action is not None
        assert action.title == "newer image?"


@pytest.mark.parametrize(
    ("name", "key", "view", "expected"),
    [
        ("why", "f7", "services", "why.service"),
        ("overview.timeline", "i", "overview", "overview.timeline"),
        ("overview.timeline", "i", "services", "service.image"),
        ("overview.timeline", "E", "overview", "overview.timeline"),
        ("page.copy", "i", "why", "page.copy"),
    ],
)
def test_bindings_of_earlier_releases_stay_valid(name, key, view, expected) -> None:
    keymap = Keymap(EVERY, {name: [key]})
    assert keymap.clashes == []
    assert keymap.resolve(key, view=view, kind=Kind.SERVICE).id == expected


@pytest.mark.parametrize(
    ("bindings", "key", "on_service", "on_task"),
    [
        ({}, "e", "service.edit", "names"),
        ({"names": ["e"]}, "e", "names", "names"),
        ({"names": ["e"]}, "E", "service.edit", None),
        ({"names": ["f7"]}, "f7", "names", "names"),
        ({"logs": ["e"]}, "e", "logs", "logs"),
    ],
)
def test_e_edits_a_service_unless_bound(
    bindings: dict[str, list[str]], key: str, on_service: str, on_task: str
) -> None:
    keymap = Keymap(ACTIONS, bindings)
    assert keymap.clashes == []
    for kind, expected in ((Kind.SERVICE, on_service), (Kind.TASK, on_task)):
        for view in (f"{kind.value}s", "describe"):
            assert getattr(keymap.resolve(key, view=view, kind=kind), "id", None) == expected
