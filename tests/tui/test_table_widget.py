"""The list widget: keys, mouse, messages, and how little is drawn."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest
from textual.geometry import Region
from textual.pilot import Pilot

from backends.model import Kind
from tests.tui.widget_app import WidgetApp, screen_text
from tests.unit.tui.views.tables.table_sample import LOCATION, Thing, World, errors, key, names
from tui.text.look.tokens import ColorMode, Depth
from tui.views.locations import Location
from tui.widgets.table import ResourceTable


class Clock:
    """A clock that a test moves."""

    def __init__(self) -> None:
        self.now = 100.0

    def __call__(self) -> float:
        return self.now


class Stage:
    """An app with one list in it."""

    def __init__(self, pilot: Pilot[Any], world: World, clock: Clock) -> None:
        self.pilot, self.world, self.clock = pilot, world, clock
        self.app: WidgetApp = pilot.app  # type: ignore[assignment]
        self.table = pilot.app.query_one(ResourceTable)

    async def text(self) -> list[str]:
        await self.pilot.pause()
        return screen_text(self.app)

    async def take_messages(self) -> list[object]:
        """Returns and clears the messages posted so far."""
        await self.pilot.pause()
        messages, self.app.received = self.app.received, []
        return messages


@asynccontextmanager
async def stage(
    world: World,
    size: tuple[int, int] = (60, 12),
    choice: ColorMode | None = None,
    location: Location = LOCATION,
    **fields: Any,
) -> AsyncIterator[Stage]:
    clock = Clock()
    app = WidgetApp(lambda: ResourceTable(world.spec(**fields), location, clock=clock), choice=choice)
    async with app.run_test(size=size) as pilot:
        table = app.query_one(ResourceTable)
        table.focus()
        table.update(world.render_context())
        s = Stage(pilot, world, clock)
        await s.take_messages()
        yield s


def watch(table: ResourceTable, monkeypatch: pytest.MonkeyPatch) -> list[Region]:
    """Regions that the table asks to be drawn from now on."""
    regions: list[Region] = []
    original: Callable[..., Any] = table.refresh

    def refresh(*dirty: Region, **options: Any) -> Any:
        regions.extend(dirty or [Region(0, 0, *table.size)])
        return original(*dirty, **options)

    monkeypatch.setattr(table, "refresh", refresh)
    return regions


async def test_untouched_cursor_stays_on_the_first_row_while_loading() -> None:
    # GIVEN a list of which only a part has come
    world = World(Thing("2", "m"))
    world.listed = {}
    async with stage(world) as s:
        # WHEN rows come in before the first one
        s.table.update(world.render_context(), world.put(Thing("1", "b")))
        # THEN the cursor stands on the new first row
        assert s.table.cursor_key == key("1")
        world.listed = {Kind.SERVICE: 1.0}
        s.table.update(world.render_context(), world.put(Thing("3", "a")))
        assert s.table.cursor_key == key("3")
        # AND once all was listed, on its object
        s.table.update(world.render_context(), world.put(Thing("4", "_")))
        assert s.table.cursor_key == key("3")


async def test_moved_cursor_stays_on_its_object_while_loading() -> None:
    world = World(Thing("2", "m"), Thing("3", "n"))
    world.listed = {}
    async with stage(world) as s:
        s.table.move("up")
        s.table.update(world.render_context(), world.put(Thing("1", "b")))
        assert s.table.cursor_key == key("2")


async def test_one_changed_row_renders_one_row_and_draws_one_line(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN ten thousand rows on the screen
    async with stage(World(*names(10_000)), (100, 40)) as s:
        rendered = s.table.rows_rendered
        regions = watch(s.table, monkeypatch)
        # WHEN one that is seen changes
        s.table.update(s.world.render_context(), s.world.change("id00004", state="failing"))
        # THEN one row is rendered and one line is drawn
        assert s.table.rows_rendered - rendered == 1
        assert regions == [Region(0, 5, 100, 1)]
        assert "✗ failing" in (await s.text())[5]


async def test_changes_out_of_sight_draw_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    async with stage(World(*names(1000)), (100, 20)) as s:
        rendered = s.table.rows_rendered
        regions = watch(s.table, monkeypatch)
        for number in range(500, 600):
            s.table.update(s.world.render_context(), s.world.change(f"id{number:05}", cpu=3.0))
        assert s.table.rows_rendered == rendered
        assert regions == []


async def test_the_same_state_again_draws_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    async with stage(World(*names(100))) as s:
        regions = watch(s.table, monkeypatch)
        s.table.update(s.world.render_context())
        s.table.tick(s.world.now)
        assert regions == []


async def test_cursor_move_redraws_two_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    async with stage(World(*names(100))) as s:
        s.table.move("down")
        regions = watch(s.table, monkeypatch)
        rendered = s.table.rows_rendered
        s.table.move("down")
        # THEN the row that had it and the row that has it are drawn, and none is rendered again
        assert regions == [Region(0, 2, 60, 2)]
        assert s.table.rows_rendered == rendered


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        (["down", "down", "up"], 1),
        (["end"], 99),
        (["end", "home"], 0),
        (["page-down"], 10),
        (["page-down", "page-up"], 0),
        (["page-down", "page-down", "page-up"], 10),
        (["up"], 0),
        (["end", "down"], 99),
    ],
)
async def test_keys_move_the_cursor(steps: list[str], expected: int) -> None:
    async with stage(World(*names(100))) as s:
        for step in steps:
            s.table.move(step)
        assert s.table.cursor_key == key(f"id{expected:05}")
        assert f"▌ thing{expected:05}" in "\n".join(await s.text())


async def test_unknown_step_is_an_error() -> None:
    async with stage(World()) as s:
        with pytest.raises(LookupError):
            s.table.move("sideways")


async def test_page_down_counts_lines_not_rows() -> None:
    world = World(*(Thing(f"{n:02}", f"n{n:02}", error="x" * 60) for n in range(30)))
    async with stage(world, extra_lines=errors) as s:
        s.table.move("page-down")
        assert s.table.cursor_key == key("03")


@pytest.mark.parametrize("step", ["up", "down", "page-up", "page-down", "home", "end"])
async def test_moves_in_an_empty_list_do_nothing(step: str) -> None:
    async with stage(World(), extra_lines=errors) as s:
        s.table.move(step)
        assert s.table.cursor_key is None


@pytest.mark.parametrize(("step", "expected"), [("page-up", "12"), ("page-down", "18")])
async def test_paging_starts_where_the_removed_row_was(step: str, expected: str) -> None:
    world = World(*(Thing(f"{n:02}", f"n{n:02}", error="x" * 60) for n in range(30)))
    async with stage(world, extra_lines=errors) as s:
        s.table.move_to(key("15"))
        s.table.update(world.render_context(), world.drop("15"))
        s.table.move(step)
        assert s.table.cursor_key == key(expected)


async def test_page_down_passes_the_notice_of_a_removed_last_row() -> None:
    world = World(*(Thing(f"{n:02}", f"n{n:02}", error="x" * 60) for n in range(30)))
    async with stage(world, extra_lines=errors) as s:
        s.table.move("end")
        s.table.update(world.render_context(), world.drop("29"))
        s.table.move("page-down")
        assert s.table.cursor_key == key("28")


async def test_each_change_posts_one_message() -> None:
    async with stage(World(*names(3))) as s:
        s.table.move("down")
        s.table.move("down")
        s.table.move("down")
        s.table.select()
        assert await s.take_messages() == [("cursor", "id00001"), ("cursor", "id00002"), ("selected", "id00002")]
        s.table.update(s.world.render_context(), s.world.drop("id00002"))
        assert await s.take_messages() == [("cursor", None), ("counted", 2, 2)]
        # The removed row is named where it was, and no other row has the cursor.
        rows = await s.text()
        assert rows[1][:2] == "  "
        assert rows[3].startswith("▌ ")
        assert rows[3].rstrip().endswith("no longer exists")
        s.table.move("up")
        assert await s.take_messages() == [("cursor", "id00001")]
        assert "no longer exists" not in "".join(await s.text())
        s.table.sort_by("cpu")
        s.table.sort_by("cpu")
        assert await s.take_messages() == [("sorted", "cpu", False), ("sorted", "cpu", True)]
        s.table.filter_by(lambda thing, ctx: False, "zzz")
        assert await s.take_messages() == [("cursor", None), ("counted", 0, 2)]
        assert "Nothing matches /zzz." in "\n".join(await s.text())


async def test_removed_row_is_named_after_the_list_was_briefly_empty() -> None:
    world = World(Thing("a", "shop"))
    async with stage(world) as s:
        # WHEN the only row is removed, and another with the same name is added
        s.table.update(world.render_context(), world.drop("a"))
        s.table.update(world.render_context(), world.put(Thing("b", "shop")))
        # THEN the new row is not a target, and the removed one is named
        rows = await s.text()
        assert rows[1].startswith("▌ shop no longer exists; another has its name")
        assert s.table.targets == ()
        assert s.table.no_targets_reason == "shop no longer exists; move the cursor first"
        assert s.table.no_row_reason == "shop no longer exists"


async def test_state_returns_its_room_to_text_that_is_cut() -> None:
    async with stage(World(Thing("a", "long-name-" * 6, state="down"))) as s:
        before = s.table.column_layout
        s.table.update(s.world.render_context(), s.world.change("a", state="updating"))
        assert s.table.column_layout != before
        s.table.update(s.world.render_context(), s.world.change("a", state="down"))
        s.clock.now += 10
        s.table.tick(s.world.now)
        assert s.table.column_layout == before


async def test_rows_keep_their_order_just_after_a_key() -> None:
    async with stage(World(*names(5))) as s:
        s.table.sort_by("cpu")
        s.table.move("down")
        # WHEN the order turns round just after a key
        s.table.update(s.world.render_context(), s.world.change("id00004", cpu=9.0))
        assert s.table.keys[-1] == key("id00004")
        # THEN rows stay until nobody has pressed one for a while
        s.clock.now += 5
        s.table.update(s.world.render_context(), s.world.change("id00003", cpu=8.0))
        s.table._settle()
        assert [one.id for one in s.table.keys][:2] == ["id00004", "id00003"]


async def test_the_mouse_does_what_keys_do() -> None:
    async with stage(World(*names(100))) as s:
        await s.pilot.click(ResourceTable, offset=(5, 4))
        assert s.table.cursor_key == key("id00003")
        await s.pilot.click(ResourceTable, offset=(5, 6), control=True)
        assert s.table.marks == {key("id00005")}
        await s.pilot.click(ResourceTable, offset=(5, 6), times=2)
        assert ("selected", "id00005") in await s.take_messages()
        # WHEN a title is clicked THEN the list is sorted by it
        slot = next(slot for slot in s.table.column_layout if slot.column.id == "cpu")
        await s.pilot.click(ResourceTable, offset=(slot.x + slot.width - 1, 0))
        assert s.table.sort == ("cpu", False)


async def test_the_wheel_leaves_the_cursor_on_its_object() -> None:
    async with stage(World(*names(100))) as s:
        s.table._wheel(30)
        assert s.table.cursor_key == key("id00000")
        assert (await s.text())[1].startswith("  thing00030")
        # WHEN a key comes THEN the cursor's row is seen again
        s.table.move("down")
        assert "▌ thing00001" in "\n".join(await s.text())


async def test_scroll_bar_is_draggable_and_shown_only_if_needed() -> None:
    async with stage(World(*names(100))) as s:
        assert (await s.text())[1].endswith("▕")
        await s.pilot.mouse_down(ResourceTable, offset=(59, 11))
        await s.pilot.mouse_up(ResourceTable, offset=(59, 11))
        assert "thing00099" in (await s.text())[11]
        s.table.filter_by(lambda thing, ctx: thing.id < "id00005")
        assert "▕" not in "\n".join(await s.text())


async def test_marks_are_seen_and_counted() -> None:
    async with stage(World(*names(5))) as s:
        s.table.mark()
        s.table.move("down")
        s.table.mark_range()
        assert [row[:3] for row in (await s.text())[1:5]] == [" ◆t", " ◆t", "▌◆t", "  t"]
        marked = s.table.targets
        s.table.clear_marks()
        assert (len(marked), s.table.targets) == (3, (key("id00002"),))


async def test_following_list_keeps_an_untouched_cursor_on_top() -> None:
    # GIVEN a list whose newest row is its first
    async with stage(World(*names(5)), cursor_stays_on_top=True) as s:
        # WHEN another one comes before it
        s.table.update(s.world.render_context(), s.world.put(Thing("id", "a first one")))
        # THEN the cursor is on that
        assert s.table.cursor_key == key("id")
        # AND once it was moved it stays on its object
        s.table.move("down")
        moved = s.table.cursor_key
        s.clock.now += 10
        s.table.update(s.world.render_context(), s.world.put(Thing("i", "a")))
        assert s.table.cursor_key == moved


async def test_focus_shows_in_the_cursors_row() -> None:
    async with stage(World(*names(5))) as s:
        bright = s.table.render_line(1)
        s.app.set_focus(None)
        await s.pilot.pause()
        pale = s.table.render_line(1)
        assert bright != pale
        assert bright.text == pale.text


async def test_placeholder_bars_until_the_kind_is_listed() -> None:
    world = World()
    world.listed = {}
    async with stage(world) as s:
        assert "───" in (await s.text())[1]
        # WHEN it was listed and is empty THEN the list says so; it can be told to wait anyway
        world.listed = {Kind.SERVICE: 1.0}
        s.table.update(world.render_context())
        assert "No things yet." in "\n".join(await s.text())
        s.table.set_state(connecting=True)
        assert "───" in (await s.text())[1]


async def test_showing_another_list_resets_the_widget() -> None:
    async with stage(World(*names(50))) as s:
        s.table.move("end")
        s.table.mark()
        s.table.filter_by(lambda thing, ctx: True, "x")
        other = World(Thing("b", "beta"), Thing("a", "alpha", state="down"))
        # WHEN another list is shown, of a place with cursor, sort and faults
        s.table.show(
            other.spec(title="Others"),
            Location("others", sort="name", reverse=True, cursor=key("a")),
            other.render_context(),
        )
        # THEN nothing of the old one is left
        assert s.table.spec.title == "Others"
        assert (s.table.cursor_key, s.table.marks, s.table.shown) == (key("a"), frozenset(), 2)
        assert s.table.sort == ("name", True)
        assert [row.split()[0] for row in (await s.text())[1:3]] == ["beta", "▌"]


async def test_columns_follow_the_terminal_size() -> None:
    async with stage(World(*names(5))) as s:
        await s.pilot.resize_terminal(30, 12)
        assert [slot.column.id for slot in s.table.column_layout] == ["name", "state"]
        await s.pilot.resize_terminal(200, 12)
        for _ in range(200):  # a busy machine lays out later
            if "id" in [slot.column.id for slot in s.table.column_layout]:
                break
            await s.pilot.pause(0.01)
        else:
            pytest.fail("the columns of the wide screen never came")
        s.table.wide = False
        assert "id" not in [slot.column.id for slot in s.table.column_layout]


async def test_stale_and_notice_are_seen() -> None:
    async with stage(World(*names(2))) as s:
        s.table.set_state(notice=[(("Not a manager.", "strong"),)], stale=True)
        assert (await s.text())[1] == "  Not a manager."
        s.table.set_state(stale=True)
        assert "thing00000" in (await s.text())[1]


async def test_faults_only_can_be_switched() -> None:
    async with stage(World(Thing("a", "a"), Thing("b", "b", state="down"))) as s:
        s.table.faults_only(True)
        assert (s.table.shown, s.table.total) == (1, 2)


async def test_a_half_typed_filter_does_not_move_the_cursor_for_good() -> None:
    async with stage(World(*names(5))) as s:

        def show(digits: str) -> None:
            s.table.filter_by(lambda row, ctx: row.name[-1] in digits, digits)

        for digits in ("3", "", "0123"):
            show(digits)
        assert s.table.cursor_row.name == "thing00000"
        # WHEN the user selects another row meanwhile THEN that one stays selected
        show("23")
        s.table.move("down")
        show("0123")
        assert s.table.cursor_row.name == "thing00003"


async def test_the_cursor_is_seen_when_a_filter_ends() -> None:
    # GIVEN a long list that a filter reduced to a row near its end
    world = World(*names(40))
    async with stage(world) as s:
        s.table.filter_by(lambda row, ctx: row.name == "thing00033", "thing00033")
        assert s.table.cursor_row.name == "thing00033"
        # WHEN the filter ends THEN its row is on screen
        s.table.filter_by(None)
        assert any("thing00033" in row for row in await s.text())


async def test_a_changed_cell_is_underlined_where_there_is_no_colour() -> None:
    async with stage(World(*names(3)), choice=ColorMode(Depth.MONO)) as s:
        s.table.update(s.world.render_context(), s.world.change("id00001", cpu=77.0))
        cell = next(segment for segment in s.table.render_line(2) if "77" in segment.text)
        assert cell.style is not None
        assert cell.style.underline
