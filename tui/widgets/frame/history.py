"""Navigation history: back, forward, and each view's last filter, sort order and cursor position."""

from __future__ import annotations

from dataclasses import replace

from tui.actions.views import PAGE_IDS
from tui.views.locations import Location
from tui.views.tabs import MORE, TABS

_TABS = frozenset(view.id for view in TABS).union(MORE)

#: Maximum number of history entries.
LIMIT = 100


class History:
    """History of the views that the user has visited, with back and forward navigation as in a browser.

    Opening a new view discards the forward entries.
    """

    def __init__(self, start: Location) -> None:
        self._steps = [start]
        self._index = 0
        self._by_view: dict[str, Location] = {}
        self.last: Location | None = None
        """The previously shown location, regardless of how the user navigated away from it."""
        self.remember(start)

    @property
    def location(self) -> Location:
        return self._steps[self._index]

    def amend(self, location: Location) -> None:
        """Overwrites the current entry of the navigation history, for example after the filter or cursor changed."""
        self._steps[self._index] = location
        self.remember(location)

    def go(self, location: Location) -> None:
        """Adds the page ``location`` to the navigation history. As in a browser, the forward history is discarded."""
        self.last = self.location
        del self._steps[self._index + 1 :]
        self._steps.append(location)
        del self._steps[:-LIMIT]
        self._index = len(self._steps) - 1
        self.remember(location)

    def walk(self, step: int) -> Location | None:
        """Moves back (-1) or forward (+1) through the visited pages. Returns ``None`` at either end."""
        index = self._index + step
        if not 0 <= index < len(self._steps):
            return None
        self.last = self.location
        self._index = index
        self.remember(self.location)
        return self.location

    def last_in_view(self, view: str) -> Location:
        """Returns the sort order, filter and cursor that a list had when the user last saw it.

        ``view`` names a top-level list, such as ``services``.
        """
        return replace(self._by_view.get(view, Location(view)), by_tab=False)

    def parent(self) -> Location | None:
        """Returns where the user lands on going up one level, or ``None`` at the top level.

        For example, going up from a service's tasks leads back to the list of services.
        """
        current = self.location
        if current.view in PAGE_IDS or current.argument or (not current.scope and current.view not in _TABS):
            return self._steps[self._index - 1] if self._index else Location("overview")
        if not current.scope:
            return None
        for step in reversed(self._steps[: self._index]):
            if len(step.scope) < len(current.scope) and step.view not in PAGE_IDS:
                return step
        *outer, last = current.scope
        return Location(f"{last.kind.value}s", tuple(outer), cursor=last)

    def go_up(self, location: Location) -> None:
        """Navigates up to ``location``, the parent of the current page.

        If the user came from there, this acts like Back. Otherwise it adds a new history entry.
        """
        if self._index and self._steps[self._index - 1] == location:
            self.walk(-1)
        else:
            self.go(location)

    def remember(self, location: Location) -> None:
        """Saves a view's filter, sort order and cursor, to restore them when that view is next opened.

        Does nothing if the view was opened for a specific object or with an argument.
        """
        if not location.scope and not location.argument:
            self._by_view[location.view] = location
