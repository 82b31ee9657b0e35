"""Navigation without a screen: history, layout, line editing, titles."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.model import Key, Kind
from tests.unit.tui.actions.support import WEB, swarm
from tui.screens.panes import regions_of
from tui.text.line_edit import LineEdit
from tui.text.span import plain
from tui.views import tabs
from tui.views.locations import Location
from tui.widgets.frame import titles
from tui.widgets.frame.history import LIMIT, History
from tui.widgets.frame.layout import DETAIL_SIZES, layout, list_areas

TASKS = Location("tasks", (WEB,))


# History


def test_back_and_forward_revisit_the_same_locations() -> None:
    # GIVEN three locations
    history = History(Location("overview"))
    history.go(Location("services"))
    history.go(TASKS)
    # WHEN going back twice and forward once
    assert history.walk(-1) == Location("services")
    assert history.walk(-1) == Location("overview")
    assert history.walk(-1) is None
    # THEN each location is revisited, and the history has a start
    assert history.walk(1) == Location("services")


def test_new_location_clears_the_forward_history() -> None:
    # GIVEN a location that was left by going back
    history = History(Location("overview"))
    history.go(Location("services"))
    history.walk(-1)
    # WHEN the user goes elsewhere
    history.go(Location("nodes"))
    # THEN there is nothing forward
    assert history.walk(1) is None


def test_view_is_restored_as_it_was_left() -> None:
    # GIVEN services with a filter, and a drill-down from there
    history = History(Location("services"))
    history.amend(Location("services", filter="web", cursor=WEB))
    history.go(TASKS)
    # WHEN the view is requested, THEN filter and cursor are there and the drill-down is not
    assert history.last_in_view("services") == Location("services", filter="web", cursor=WEB)
    assert history.last_in_view("tasks") == Location("tasks")


@pytest.mark.parametrize(
    ("steps", "up"),
    [
        ([Location("services"), TASKS], Location("services")),
        ([Location("services"), Location("nodes"), TASKS], Location("nodes")),
        ([Location("services"), TASKS, Location("describe", (WEB, Key(Kind.TASK, "t")))], TASKS),
        ([Location("services"), Location("help", argument="services")], Location("services")),
        ([Location("services"), Location("nodes")], None),
        ([Location("services"), Location("journal")], Location("services")),
        ([Location("journal")], Location("overview")),
        ([TASKS], Location("services", cursor=WEB)),
    ],
)
def test_parent_is_the_previous_level(steps: list[Location], up: Location | None) -> None:
    # GIVEN a history
    history = History(steps[0])
    for step in steps[1:]:
        history.go(step)
    # WHEN the user goes up, THEN it is the level above
    assert history.parent() == up


def test_history_is_bounded() -> None:
    # WHEN very many places are seen
    history = History(Location("overview"))
    for number in range(LIMIT * 3):
        history.go(Location("services", filter=str(number)))
    # THEN only the newest are kept, and the present one is the last
    assert history.location.filter == str(LIMIT * 3 - 1)
    assert sum(1 for _ in iter(lambda: history.walk(-1), None)) == LIMIT - 1


# Layout


@pytest.mark.parametrize(
    ("size", "detail_width", "detail_height", "events", "tabs"),
    [
        ((200, 60), 64, 0, 19, True),
        ((160, 48), 53, 0, 15, True),
        ((120, 36), 44, 0, 10, True),
        ((100, 30), 0, 6, 7, True),
        ((80, 24), 0, 6, 1, True),
        ((80, 20), 0, 6, 0, True),
        ((60, 20), 0, 0, 0, True),
        ((80, 14), 0, 0, 0, False),
        ((20, 5), 0, 0, 0, False),
    ],
)
def test_layout_depends_on_the_terminal_size(
    size: tuple[int, int], detail_width: int, detail_height: int, events: int, tabs: bool
) -> None:
    # WHEN a size is divided
    shape = layout(*size)
    # THEN each pane has its share
    assert (shape.detail_width, shape.detail_height, shape.events, shape.tabs) == (
        detail_width,
        detail_height,
        events,
        tabs,
    )


@given(
    width=st.integers(1, 300),
    height=st.integers(1, 100),
    detail=st.sampled_from(DETAIL_SIZES),
)
def test_panes_never_overlap_and_never_leave_the_screen(width: int, height: int, detail: str) -> None:
    # GIVEN any size
    shape = layout(width, height, detail)
    body = max(0, height - 2 - (1 if shape.tabs else 0))
    # WHEN a list is laid out in it
    regions = regions_of(list_areas(width, body, shape, shape.events)).values()
    # THEN every cell belongs to one pane at most
    seen = [(x, y) for r in regions for x in range(r.x, r.right) for y in range(r.y, r.bottom)]
    assert len(seen) == len(set(seen))
    assert all(0 <= x < width and 0 <= y < body for x, y in seen)


@pytest.mark.parametrize("active", ["overview", "services", "volumes", "ports"])
def test_the_active_tab_is_shown_at_any_width(active: str) -> None:
    # WHEN the tabs are written for a width, THEN the active one is among them
    for width in range(20, 210):
        assert [label for label in tabs.tab_labels(active, width) if label[3]]


def test_tabs_fit_into_80_columns() -> None:
    # WHEN any view is active at 80 columns, THEN all tabs with their gaps fit
    for view in tabs.names():
        labels = tabs.tab_labels(view, 80)
        assert sum(len(key + word) for _, key, word, _ in labels) <= 80


# Editing


@given(st.lists(st.sampled_from(["a", " ", "left", "right", "home", "end", "backspace", "delete", "ctrl+w", "ctrl+u"])))
def test_the_cursor_never_leaves_the_text(keys: list[str]) -> None:
    # WHEN any keys are pressed
    edit = LineEdit()
    for key in keys:
        edit = edit.key(key, key if len(key) == 1 else None) or edit
        # THEN the cursor is in the text, and its parts are the text
        assert 0 <= edit.cursor <= len(edit.text)
        assert "".join(edit.parts) == edit.text


def test_readline_keys_work() -> None:
    # GIVEN a line
    edit = LineEdit.of("docker service ls")
    # WHEN a word is cut and the start is reached, THEN it is so
    cut = edit.key("ctrl+w", None)
    assert cut is not None
    assert cut.text == "docker service "
    start = cut.key("ctrl+a", None)
    assert start is not None
    assert start.cursor == 0
    assert start.key("f7", None) is None


def test_a_typed_backslash_stays() -> None:
    # GIVEN a line to which characters are added one by one, as keys and as a paste do
    edit = LineEdit()
    # WHEN they are those of a regular expression
    for character in "a\\.b\\":
        edit = edit.key("backslash" if character == "\\" else character, character) or edit
    # THEN they are all there; only a backslash that hides a line break goes
    assert edit.text == "a\\.b\\"
    assert LineEdit().insert("printf '\\n'").text == "printf '\\n'"
    assert LineEdit().insert("a \\\n").text == "a"


def test_every_kind_of_space_is_typed_and_pasted() -> None:
    # GIVEN a space that does not break, as alt+space types it and web pages have it
    edit = LineEdit().insert("PRICE=5\u00a0EUR").key("alt+space", "\u00a0")
    # THEN it is there, and invisible characters are not
    assert edit is not None
    assert edit.text == "PRICE=5\u00a0EUR\u00a0"
    assert LineEdit().insert("a\u200b\x1bb").text == "ab"
    # AND what is read as a shell reads it keeps its lines
    assert LineEdit().insert_lines("'a\r\n\tb'\r").text == "'a\n\tb'"


def test_pasted_multiline_command_becomes_one_line() -> None:
    # GIVEN what people copy from documentation
    pasted = "docker service create \\\n  --name web \\\r\n  nginx\x1b[31m\n"
    # WHEN it is pasted
    text = LineEdit().insert(pasted).text
    # THEN it is one line, without line ends, backslashes and control characters
    assert text.split() == ["docker", "service", "create", "--name", "web", "nginx[31m"]
    assert text.isprintable()


# Titles


def test_the_path_names_every_step() -> None:
    # WHEN the tasks of a service are shown
    assert plain(titles.path(swarm(), TASKS, "Tasks")) == "Services › web › tasks"
    # THEN the path ends with the current view; without a drill-down it is just the title
    assert plain(titles.path(swarm(), Location("tasks"), "Tasks")) == "Tasks"


def test_title_shows_the_filter_and_its_cursor() -> None:
    # WHEN a filter is typed, its cursor is drawn; when done, only the text is there
    assert plain(titles.filter_part("we", LineEdit("we", 1))) == "  /we"
    assert plain(titles.filter_part("we", LineEdit.of("we"))) == "  /we "
    assert plain(titles.filter_part("we", None)) == "  /we"
    assert titles.filter_part("", None) == ()
