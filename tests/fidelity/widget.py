"""The screens that ``TerminalView`` draws for a recording."""

from __future__ import annotations

import functools
from collections.abc import Sequence

from tests.fidelity.recording import Step
from tests.fidelity.screens import Cell, cells
from tests.tui.widget_app import WidgetApp
from tui.terminal.emulation.emulator import FEED_SLICE, Emulator
from tui.widgets.paint import painter_of
from tui.widgets.terminal import TerminalView


async def draw(steps: Sequence[Step]) -> list[list[list[Cell]]]:
    """Returns the rows after each step, cursor included. They come from the widget's cache, so stale lines show."""
    emulator = Emulator(*steps[0].size)
    view = TerminalView(emulator, send=lambda _: None, copy=lambda _: None)
    screens = []
    async with WidgetApp(lambda: view).run_test(size=emulator.size) as pilot:
        theme = painter_of(view).palette.resolve("")
        convert = functools.cache(lambda segments: cells(segments, theme))
        for step in steps:
            if step.size != emulator.size:
                await pilot.resize_terminal(*step.size)
                while view.size != step.size:  # Textual passes a resize on after a delay
                    await pilot.pause()
                emulator.resize(*step.size)
            for start in range(0, len(step.output), FEED_SLICE):
                emulator.feed(step.output[start : start + FEED_SLICE])
            # Like ``update``, but without its frame limit, which would need a wait.
            view.typing = True
            screens.append([convert(tuple(strip)) for strip in view.render_lines(view.size.region)])
    return screens
