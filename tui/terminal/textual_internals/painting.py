"""Optimisations and workarounds for Textual's painting. They use private API, so Textual's version is pinned."""

from __future__ import annotations

import time
from typing import Any

from textual._compositor import Compositor
from textual.geometry import Region
from textual.screen import Screen
from textual.widget import Widget


class SteadyCompositor(Compositor):
    """Textual compositor that ignores updates of hidden widgets.

    Updating a hidden widget triggers a Textual bug that leaves stale content on screen. Scrolling a container of child
    widgets triggers the same bug. This class does not prevent that case, so do not use such containers.
    """

    def update_widgets(self, widgets: set[Widget]) -> None:
        super().update_widgets(widgets & self.visible_widgets.keys())


def paint_now(screen: Screen[Any]) -> None:
    """Redraws changed widgets immediately, without waiting for Textual's next scheduled redraw.

    Does nothing if events such as key presses are still queued, or if a widget needs a new layout. Textual then redraws
    as usual.
    """
    visible = screen._compositor.visible_widgets
    if screen.app._batch_count or screen.message_queue_size or any(widget._layout_required for widget in visible):
        return
    for widget in visible:
        if widget._repaint_required:
            widget._repaint_required = False
            screen._dirty_widgets.add(widget)
    compositor, dirty = screen._compositor, screen._dirty_widgets
    if len(dirty) == 1 and not compositor._dirty_regions and screen.is_active and _paint_alone(screen, *dirty):
        dirty.clear()
    elif dirty:
        compositor.update_widgets(dirty)
        screen._compositor_refresh()


def _paint_alone(screen: Screen[None], widget: Widget) -> bool:
    """Writes a widget's changed rows straight to the terminal, bypassing Textual's compositor.

    Returns ``False`` if it cannot, for example because the widget is partly covered by another one.
    """
    app = screen.app
    visible = screen._compositor.visible_widgets  # front to back
    if widget not in visible or app._driver is None or app.is_headless:
        return False
    region, clip = visible[widget]
    front = next((other for other, (area, _) in visible.items() if area.overlaps(region)), None)
    if front is not widget or not clip.contains_region(region):
        return False
    rows = {y for area in widget._exchange_repaint_regions() for y in area.line_range}
    lines = enumerate(widget.render_lines(region.size.region))
    moves = [f"\x1b[{region.y + y + 1};{region.x + 1}H{line.render(app.console)}" for y, line in lines if y in rows]
    app._begin_update()
    app._driver.write("".join(moves) + "\x1b[1;1H")
    app._end_update()
    time.sleep(0.0001)  # yield the GIL to the writer thread now, ahead of the messages that the key caused
    return True


def paint_row(screen: Screen[Any], y: int) -> None:
    """Paints screen row ``y`` immediately.

    Widgets with pending changes are painted too. Textual marks all widgets as clean after a paint, so their changes
    would otherwise never appear.
    """
    compositor = screen._compositor
    compositor.update_widgets(screen._dirty_widgets & compositor.visible_widgets.keys())
    compositor._dirty_regions.add(Region(0, y, screen.size.width, 1))
    screen._compositor_refresh()


def paint_all(screen: Screen[None]) -> None:
    """Repaints the whole screen immediately."""
    screen.app._display(screen, screen._compositor.render_update(full=True))


def is_busy(screen: Screen[Any]) -> bool:
    """Returns whether a mount, message, layout or worker is still pending."""
    widgets = screen.walk_children(Widget, with_self=True)
    return bool(screen.app.message_queue_size or screen._callbacks or screen.app.workers) or any(
        not widget.is_mounted or widget.message_queue_size or widget._layout_required for widget in widgets
    )


def is_painted(screen: Screen[Any]) -> bool:
    """Returns whether the screen is fully painted, with no repaint or other work pending."""
    due = screen._dirty_widgets or any(widget._repaint_required for widget in screen._compositor.visible_widgets)
    return not due and not is_busy(screen)
