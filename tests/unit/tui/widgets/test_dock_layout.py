"""The dock's layout and tab strip."""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st

from tui.actions.keys.keymap import Keymap
from tui.actions.registry import ACTIONS
from tui.text.fit import line_width
from tui.text.span import plain
from tui.widgets.frame.dock import DockShape, News, TabLabel, dock_areas, strip_items

SHAPES = st.builds(
    DockShape,
    share=st.floats(0, 1),
    **dict.fromkeys(("beside", "split", "zoomed", "collapsed"), st.booleans()),
)


@settings(derandomize=True, max_examples=200, deadline=None)
@given(st.integers(1, 220), st.integers(1, 60), SHAPES, st.integers(0, 4))
def test_parts_cover_every_cell_once(width, height, shape, tabs) -> None:
    areas = dock_areas(width, height, shape, tabs)
    parts = filter(None, (areas.page, areas.strip, areas.edge, areas.divider, *areas.panes))
    cells = [(x, y) for a in parts for x in range(a.x, a.x + a.width) for y in range(a.y, a.y + a.height)]
    assert sorted(cells) == [(x, y) for x in range(width) for y in range(height)]
    assert len(areas.panes) <= tabs


def test_two_panes_need_room() -> None:
    assert [len(dock_areas(width, 21, DockShape(), 3).panes) for width in (80, 160)] == [1, 2]


def test_current_tab_and_marks_survive_a_crowded_strip() -> None:
    tabs = [TabLabel(f"logs service{n}", News.ERROR if n == 3 else News.NONE, current=n == 8) for n in range(9)]
    items = strip_items(tabs, 70, focused=False)
    text = "".join(plain(item.row) for item in items)
    assert sum(line_width(item.row) for item in items) <= 70
    assert "[9 logs service8]" in text
    assert " ✗" in text


def test_seven_shells_keep_a_name_and_eleven_keep_their_marks() -> None:
    def strip(count: int, width: int) -> str:
        tabs = [
            TabLabel("● webapp1.1 worker-1", News.ERROR if n == 10 else News.NONE, current=n == 6) for n in range(count)
        ]
        items = strip_items(tabs, width, focused=False)
        assert sum(line_width(item.row) for item in items) <= width
        return "".join(plain(item.row) for item in items)

    assert strip(7, 71).count("we") == 7
    assert strip(11, 58).endswith(" 11 ✗  ")


def test_prefix_is_one_control_key() -> None:
    assert (Keymap(ACTIONS).prefix, Keymap(ACTIONS, {"dock.prefix": ["^g"]}).prefix) == ("\x1d", "\x07")
    for keys in (["g"], ["F2"], ["^m"], ["^["], ["^g", "^b"]):
        keymap = Keymap(ACTIONS, {"dock.prefix": keys})
        assert (keymap.prefix, len(keymap.clashes)) == ("\x1d", 1)


def test_own_binding_wins_and_still_leaves_a_shell() -> None:
    keymap = Keymap(ACTIONS, {"refresh": ["^]"], "describe": ["_"]})
    assert keymap.clashes == []
    assert keymap.resolve("ctrl+right_square_bracket", view="services").id == "refresh"
    assert keymap.is_prefix("ctrl+right_square_bracket")
