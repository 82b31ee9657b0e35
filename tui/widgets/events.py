"""The strip of events below a list."""

from __future__ import annotations

from tui.widgets.lines import LinesView


class EventStrip(LinesView, can_focus=False):
    """Newest first; shows as many as it has rows. Lines come from ``tui.details.events.event_line``."""

    class Clicked(LinesView.Clicked):
        """Row ``index`` (0 is the newest) was clicked."""

    class Resized(LinesView.Resized):
        """Its size changed, so a different number of events fits."""

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(margin=2, id=id)

    def _fit(self) -> None:
        """Never shows a scroll bar: older events are in the Events view."""
        super()._fit()
        self._thumb = range(0)
