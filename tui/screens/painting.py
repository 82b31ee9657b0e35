"""Short cuts through Textual's painting. They use its private parts, which is why its version is pinned."""

from __future__ import annotations

from typing import Any

from textual.geometry import Region
from textual.screen import Screen
from textual.widget import Widget


def paint_now(screen: Screen[None]) -> None:
    """Paints the widgets that changed, without the three message queues and the timer that Textual takes for it.
    Where more keys wait, or a widget wants another place, it is left to Textual."""
    visible = screen._compositor.visible_widgets
    if screen.app._batch_count or screen.message_queue_size or any(widget._layout_required for widget in visible):
        return
    for widget in visible:
        if widget._repaint_required:
            widget._repaint_required = False
            screen._dirty_widgets.add(widget)
    if screen._dirty_widgets:
        screen._compositor.update_widgets(screen._dirty_widgets)
        screen._compositor_refresh()


def paint_row(screen: Screen[Any], y: int) -> None:
    """Paints a row at once."""
    screen._compositor._dirty_regions.add(Region(0, y, screen.size.width, 1))
    screen._compositor_refresh()


def paint_all(screen: Screen[None]) -> None:
    """Paints every cell at once."""
    screen.app._display(screen, screen._compositor.render_update(full=True))


def is_busy(screen: Screen[None]) -> bool:
    """Tells whether something is still to be mounted, told or laid out."""
    widgets = screen.walk_children(Widget, with_self=True)
    return bool(screen.app.message_queue_size or screen._callbacks) or any(
        not widget.is_mounted or widget.message_queue_size or widget._layout_required for widget in widgets
    )
