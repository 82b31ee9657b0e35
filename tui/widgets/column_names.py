"""Remembers how the names in a table column are shortened."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from tui.text.fit import width
from tui.text.names import shorten_names

#: The names of a list with at most this many rows are shortened together.
BATCH = 150


class ColumnNames:
    """The short names of a column that is ``cells`` wide.

    A long list is shortened in batches as it scrolls into view, and no batch reuses the text of an earlier one.
    """

    def __init__(self, cells: int) -> None:
        self._cells = cells
        self._short: dict[str, str] = {}
        self._names: dict[str, str] = {}
        self.revised = False
        """Whether a name's text has changed, so that rendered rows are out of date."""

    def get(self, name: str, batch: Callable[[], Iterable[str]], rows: int) -> str:
        """Returns the text for ``name``. ``batch`` returns the names around it, and ``rows`` is the list's length."""
        if name not in self._short:
            clashes = name in self._names
            if width(name) <= self._cells and not clashes:
                return name
            before = self._short
            if rows <= BATCH or clashes or len(before) > 2 * rows:
                self._short, self._names = {}, {}
            new = shorten_names((one for one in (name, *batch()) if one not in self._short), self._cells, self._names)
            self._short |= new
            self._names |= {text: one for one, text in new.items()}
            self.revised |= any(before.get(one, text) != text for one, text in new.items())
        return self._short[name]
