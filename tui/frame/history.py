"""Navigation history: back, forward, and the last location of each view."""

from __future__ import annotations

from tui.actions.views import PAGE_IDS
from tui.frame.tabs import MORE, TABS
from tui.locations import Location

_TABS = frozenset(view[0] for view in (*TABS, *MORE))

#: Maximum number of history entries.
LIMIT = 100


class History:
    """Browser-style history: going to a new location discards the forward entries."""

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
        """Replaces the current location (after a cursor, filter or sort change) without adding an entry."""
        self._steps[self._index] = location
        self.remember(location)

    def go(self, location: Location) -> None:
        """Adds ``location`` as the current entry and discards the forward entries."""
        self.last = self.location
        del self._steps[self._index + 1 :]
        self._steps.append(location)
        del self._steps[:-LIMIT]
        self._index = len(self._steps) - 1
        self.remember(location)

    def walk(self, step: int) -> Location | None:
        """Moves back (-1) or forward (+1). Returns ``None`` at either end."""
        index = self._index + step
        if not 0 <= index < len(self._steps):
            return None
        self.last = self.location
        self._index = index
        self.remember(self.location)
        return self.location

    def last_in_view(self, view: str) -> Location:
        """Returns the last state of a view's main list, such as ``services``: its sort order, filter and cursor."""
        return self._by_view.get(view, Location(view))

    def parent(self) -> Location | None:
        """Returns the location one level up, or ``None`` at the top level.

        From a page such as a log or a form, or from a list without its own tab, this is the previous history entry.

        From a nested list, such as one service's tasks, it is the latest list in the history that is less deeply
        nested. If there is none, it is the list that contains the parent object, in this example the services.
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
