"""The app in terminals that are far too small, as while a window or a tmux pane is being resized."""

import pytest

from tests.tui.test_changing_app import stage

SIZES = ((1, 1), (2, 12), (5, 30), (7, 3), (12, 8), (25, 5), (60, 1), (90, 2), (130, 4))


@pytest.mark.parametrize("keys", ["ctrl+d", "ctrl+p", "s", "e", "colon", "l underscore", "question_mark"])
async def test_nothing_fails_and_the_screen_comes_back(keys: str, caplog: pytest.LogCaptureFixture) -> None:
    async with stage() as s:
        # GIVEN a dialog, menu, prompt, form, dock or page
        await s.pilot.press(*keys.split())
        await s.pilot.pause(0.3)
        # WHEN the terminal shrinks, and grows again
        for size in (*SIZES, (120, 40)):
            await s.pilot.resize_terminal(*size)
            await s.pilot.press("pagedown")
        # THEN no error was logged
        await s.see("1 Overview")
        assert [record.exc_info for record in caplog.records if record.levelname == "ERROR"] == []
