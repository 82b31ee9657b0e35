"""Draggable borders for resizing the dock."""

from __future__ import annotations

from dataclasses import dataclass

from textual import events
from textual.message import Message
from textual.widget import Widget

from tui.widgets.bar import Bar
from tui.widgets.rule import VLine


class Handle(Widget):
    """A widget that can be dragged with the mouse. During a drag, it posts the pointer's position in ``Dragged``."""

    @dataclass
    class Dragged(Message):
        handle: Handle
        x: int
        y: int
        """The pointer's position on the screen."""

    def on_mouse_down(self) -> None:
        self.capture_mouse()

    def on_mouse_move(self, event: events.MouseMove) -> None:
        if self.app.mouse_captured is self:
            self.post_message(self.Dragged(self, event.screen_x, event.screen_y))

    def on_mouse_up(self) -> None:
        self.release_mouse()


class HandleBar(Handle, Bar):
    pass


class HandleLine(Handle, VLine):
    pass
