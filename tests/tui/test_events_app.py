"""The Events view and the event pane, on the simulated engine."""

from tests.tui.stage import screen_text
from tests.tui.test_changing_app import stage
from tui.widgets.frame.layout import layout, yield_to_list


async def test_a_line_expands_and_raw_events_are_a_key_or_a_filter_away() -> None:
    async with stage() as s:
        await s.line("scale webapp1=4")
        await s.see("was scaled from")
        await s.line("events scaled")
        await s.see("WHAT HAPPENED")
        table = s.app.workspace.page.table
        folded = table.shown
        await s.pilot.press("z")
        await s.until(lambda: table.shown > folded, "the raw events")
        await s.pilot.press("down", "z")
        await s.until(lambda: table.shown == folded, "the folded line")
        await s.pilot.press("escape", "ctrl+e")
        await s.see("MESSAGE")
        await s.line("events type=service action=update")
        await s.until(lambda: {row.event.type for row in table.rows_shown} == {"service"}, "the filter")
        assert "MESSAGE" in screen_text(s.app)
        await s.pilot.press("ctrl+e")
        await s.see("WHAT HAPPENED")


async def test_the_pane_follows_the_selection_and_the_scope() -> None:
    async with stage() as s:
        await s.line("scale webapp1=4")
        await s.line("svc mysql")
        await s.see("was scaled from")
        await s.pilot.press("ctrl+e")
        await s.see("Events of mysql")
        assert "was scaled from" not in screen_text(s.app)
        await s.pilot.press("ctrl+e")
        await s.see("was scaled from")
        await s.line("scope shop")
        await s.until(lambda: "was scaled from" not in screen_text(s.app), "the scope")


def test_panes_shrink_only_for_a_list_that_needs_the_rows() -> None:
    assert [yield_to_list(layout(160, 48), 45, rows, 4).events for rows in (3, 31, 500)] == [15, 9, 4]
    assert [yield_to_list(layout(80, 24), 21, rows, 4).detail_height for rows in (3, 25)] == [6, 4]
