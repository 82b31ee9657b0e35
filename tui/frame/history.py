"""History of places: the way back and forward, and the last place of each view."""

from __future__ import annotations

from tui.actions.views import PAGE_IDS
from tui.frame.tabs import MORE, TABS
from tui.locations import Location

_TABS = frozenset(view[0] for view in (*TABS, *MORE))

#: Steps that are kept; older ones are forgotten.
LIMIT = 100


class History:
    """Places seen, as a browser keeps them: going somewhere new forgets what was forward."""

    def __init__(self, start: Location) -> None:
        self._steps = [start]
        self._index = 0
        self._by_view: dict[str, Location] = {}
        self.last: Location | None = None
        """The place before this one, whichever way one came."""
        self.remember(start)

    @property
    def location(self) -> Location:
        """Place that is shown."""
        return self._steps[self._index]

    def amend(self, location: Location) -> None:
        """Replaces where the user is (its cursor, filter or order changed); leaves no step."""
        self._steps[self._index] = location
        self.remember(location)

    def go(self, location: Location) -> None:
        """A step to a new place."""
        self.last = self.location
        del self._steps[self._index + 1 :]
        self._steps.append(location)
        del self._steps[:-LIMIT]
        self._index = len(self._steps) - 1
        self.remember(location)

    def walk(self, step: int) -> Location | None:
        """Moves along the steps, -1 back or +1 forward; ``None`` at the end."""
        index = self._index + step
        if not 0 <= index < len(self._steps):
            return None
        self.last = self.location
        self._index = index
        self.remember(self.location)
        return self.location

    def last_in_view(self, view: str) -> Location:
        """The place a view was last left at: its order, filter and cursor, but none of what was drilled into."""
        return self._by_view.get(view, Location(view))

    def parent(self) -> Location | None:
        """Returns the place one level up, ``None`` at the top. Out of a page, or a list without a tab: the step before
        it. Out of a list that was drilled into: the last step that lies less deep, else the list that the last object
        of its path stands in."""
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
        """To ``place`` as a step back where it is the one before, else as a new step."""
        if self._index and self._steps[self._index - 1] == location:
            self.walk(-1)
        else:
            self.go(location)

    def remember(self, location: Location) -> None:
        """Notes how a view is shown when it is next opened."""
        if not location.scope and not location.argument:
            self._by_view[location.view] = location
