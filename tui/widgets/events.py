"""The pane below a list that shows the latest Docker events."""

from __future__ import annotations

from tui.widgets.lines import LinesView


class EventStrip(LinesView, can_focus=False):
    """Pane that shows as many of the latest Docker events as fit, newest first."""

    class Clicked(LinesView.Clicked):
        """Posted when an event is clicked; ``index`` 0 is the newest."""

    class Resized(LinesView.Resized):
        """Posted when the recent-events pane is resized, which changes how many events fit."""

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(margin=2, id=id)

    def _fit(self) -> None:
        """Lays out the rows for the pane's current size, and hides the scroll bar."""
        super()._fit()
        self._thumb = range(0)
