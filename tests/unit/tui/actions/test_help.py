"""Footer and help page."""

from __future__ import annotations

import pytest

from backends.model import Key, Kind
from tests.unit.tui.actions.support import DB, WEB, on, services_table
from tui.actions.keys.footer import footer, footer_actions
from tui.actions.keys.help import help_page
from tui.actions.keys.help_rows import help_groups
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import actions_for
from tui.actions.views import ROW_KINDS
from tui.text.fit import line_width
from tui.text.span import joined, plain
from tui.views.catalog import VIEWS

KEYMAP = Keymap(actions_for({"services": services_table()}))
TASK = Key(Kind.TASK, "task-web-1")
WIDTHS = (20, 40, 60, 80, 100, 120, 160, 200)


def test_the_footer_shows_the_keys_of_the_list() -> None:
    # GIVEN a selected service WHEN the footer is drawn at 160 THEN its keys come first, help at the end
    row = plain(footer(KEYMAP, on(WEB), 160, kind=Kind.SERVICE))
    assert row.startswith(" w why   l logs   x shell   e edit   s scale   n new   enter tasks   i image   r restart")
    assert row.endswith("^p actions  : command  ? help ")
    assert len(row) == 160


def test_the_footer_of_a_narrow_screen_is_shorter() -> None:
    # GIVEN 80 columns WHEN the footer is drawn THEN the first keys that fit are there, closer together
    row = plain(footer(KEYMAP, on(WEB), 80, kind=Kind.SERVICE))
    assert row.startswith(" w why  l logs  x shell  e edit  s scale  n new  / filter")
    assert row.endswith("^p actions  ? help ")


@pytest.mark.parametrize("width", WIDTHS)
@pytest.mark.parametrize("view", VIEWS)
def test_the_footer_fits(view: str, width: int) -> None:
    # GIVEN any view and width WHEN the footer is drawn THEN it fits, and names help
    kind = next(iter(ROW_KINDS[view]), None)
    row = footer(KEYMAP, on(view=view), width, kind=kind)
    assert line_width(row) <= width
    assert width < 60 or plain(row).endswith("? help ")


def test_the_footer_omits_keys_with_nothing_to_act_on() -> None:
    assert "shell" not in plain(footer(KEYMAP, on(view="events"), 200))
    for text in ("", "error"):
        row = plain(footer(KEYMAP, on(WEB, view="why", filter=text), 200, kind=Kind.SERVICE))
        assert ("next match" in row) == bool(text)


def test_unavailable_keys_are_dimmed() -> None:
    # GIVEN a service whose replica runs elsewhere WHEN the footer is drawn THEN the shell is faint, its place kept
    row = footer(KEYMAP, on(DB), 160, kind=Kind.SERVICE)
    assert ("x", "faint") in row
    assert ("l", "strong bold") in row


def test_esc_is_shown_where_it_leads_somewhere() -> None:
    # GIVEN the tasks of a service, and a list at the top WHEN drawn THEN only the first has `esc back`
    inside = plain(footer(KEYMAP, on(TASK, view="tasks", scope=(WEB,)), 160, kind=Kind.TASK))
    top = plain(footer(KEYMAP, on(TASK, view="tasks"), 160, kind=Kind.TASK))
    assert ("esc back" in inside, "esc back" in top) == (True, False)


def test_the_footer_follows_the_users_keys() -> None:
    # GIVEN logs put on m WHEN the footer is drawn THEN it says m
    moved = Keymap(actions_for({}), {"logs": ["m"]})
    assert " m logs " in plain(footer(moved, on(WEB), 160, kind=Kind.SERVICE))


def test_the_detail_has_its_own_copy() -> None:
    # GIVEN the detail focused WHEN its footer is made THEN c copies the command
    titles = [action.title for action in footer_actions(KEYMAP, on(WEB), kind=Kind.SERVICE, pane="detail")]
    assert "copy command" in titles
    assert "copy" not in titles


def test_help_starts_with_the_focused_list() -> None:
    # GIVEN services focused WHEN help is made THEN its group is first, then what works everywhere
    groups = help_groups(KEYMAP, on(WEB), kind=Kind.SERVICE)
    assert [group.title for group in groups] == [
        "Services",
        "Everywhere",
        "List",
        "Sort by",
        "Views",
        "Program",
        "Filter",
        "More",
        "Symbols",
    ]
    assert [(row.key, row.text) for row in groups[0].rows[:4]] == [
        ("w", "why"),
        ("l", "logs"),
        ("x", "shell"),
        ("e E", "edit"),
    ]


def test_help_says_why_a_key_does_not_apply() -> None:
    # GIVEN a replica on an unreachable node WHEN help is drawn THEN shell is dimmed, and a search gives its reason
    rows = help_page(KEYMAP, on(DB), 160, kind=Kind.SERVICE)
    found = help_page(KEYMAP, on(DB), 200, kind=Kind.SERVICE, search="shell")
    assert "(db runs on worker-1" in joined(found)
    assert any(text.startswith("x ") and style == "faint" for row in rows for text, style in row)


@pytest.mark.parametrize("width", WIDTHS)
@pytest.mark.parametrize("view", ["services", "logs", "overview", "yaml", "contexts"])
def test_help_fits_its_width(view: str, width: int) -> None:
    # GIVEN any width WHEN help is drawn THEN no row is wider
    rows = help_page(KEYMAP, on(WEB, view=view), width, kind=Kind.SERVICE)
    assert max(line_width(row) for row in rows) <= width


def test_every_row_of_help_is_on_the_page_at_any_width() -> None:
    # GIVEN all groups WHEN laid out in one or in four columns THEN nothing is lost
    for group in help_groups(KEYMAP, on(WEB), kind=Kind.SERVICE):
        for width in (40, 160):
            text = joined(help_page(KEYMAP, on(WEB), width, kind=Kind.SERVICE))
            assert group.title in text
            for row in group.rows:
                assert row.key in text


def test_help_can_be_searched() -> None:
    text = joined(help_page(KEYMAP, on(WEB), 200, kind=Kind.SERVICE, search="logs follow"))
    assert "Follows the log; for a service, the logs of all its tasks.  :logs :log [FLAGS] [NAME]" in text
    assert "Symbols" not in text


def test_search_without_matches_shows_a_message() -> None:
    assert joined(help_page(KEYMAP, on(WEB), 100, search="xyzzy")) == "No key or text matches.\nesc clears the search"


def test_help_uses_ascii_symbols_in_ascii_mode() -> None:
    groups = help_groups(KEYMAP, on(WEB), kind=Kind.SERVICE, ascii=True)
    assert next(row.key for row in groups[-1].rows) == "o"


def test_page_keys_come_first_and_shadowed_keys_are_hidden() -> None:
    # GIVEN the page of tokens, where c copies a line and j joins
    groups = help_groups(KEYMAP, on(view="tokens"))
    # THEN its own keys come first
    assert [group.title for group in groups[:3]] == ["Tokens", "With autolock", "Secret revealed"]
    assert ("w", "worker token") in [(row.key, row.text) for row in groups[0].rows]
    # AND global keys that the page shadows are not shown
    rest = {row.key for group in groups[3:] for row in group.rows}
    assert "c" not in rest
    assert not any(key.split()[0] == "j" for key in rest if key)


def test_help_of_an_input_page_lists_only_usable_keys() -> None:
    # GIVEN the page that prompts for the unlock key
    groups = help_groups(KEYMAP, on(view="unlock"))
    # THEN help is on F9, and neither views nor filters are there
    assert [group.title for group in groups] == ["Unlock", "Typing", "Everywhere", "Symbols"]
    everywhere = next(group for group in groups if group.title == "Everywhere")
    assert {row.key for row in everywhere.rows} == {"^p F12", "F9", "F6", "esc", "^q"}


def test_help_without_a_selection_lists_a_key_once() -> None:
    keys = [row.key for row in help_groups(KEYMAP, on(view="overview"))[0].rows]
    assert keys.count("w") == 1
    assert sorted(keys) == sorted(set(keys))
