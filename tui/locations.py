"""Places as values: the history walks them, the screen shows one, a start option names one."""

from __future__ import annotations

from dataclasses import dataclass

from backends.model import Key


@dataclass(frozen=True, slots=True)
class Location:
    """View, the objects drilled through, and how it is shown.

    ``view`` is the id of a registered view (``services``, ``overview``, ``logs``, ``yaml``, …). ``scope`` is the
    path of objects drilled through, outermost first: ``Place("tasks", (service key,))`` shows the tasks of one
    service. ``cursor`` is the object under the cursor, so that coming back finds it again.
    """

    view: str
    scope: tuple[Key, ...] = ()
    filter: str = ""
    sort: str = ""
    """Id of a column; empty is the view's own order."""
    reverse: bool = False
    faults: bool = False
    """Only what is wrong."""
    cursor: Key | None = None
    argument: str = ""
    """Argument of a page beside its scope, e.g. the driver in ``drivers``."""
    also: tuple[Key, ...] = ()
    """Further objects that a page is about, beside the last one of its scope."""
    replicas: frozenset[str] = frozenset()
    """Replicas whose lines a log shows; empty for all."""
    only_hits: bool = False
    """Whether a log shows only the lines that its search finds."""
    since: tuple[str, float | None, int | None] | None = None
    """How far back a log goes, if somebody chose it: in words, in seconds, in lines."""
