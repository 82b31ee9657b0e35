"""Defines ``Location``, a place in the UI that the user can navigate to, such as one service's task list."""

from __future__ import annotations

from dataclasses import dataclass

from backends.model import Key


@dataclass(frozen=True, slots=True)
class Location:
    """A place in the UI: a view, the objects that the user drilled into, and the filter, sort order and cursor.

    ``view`` is the ID of a view, such as ``services`` or ``logs``.

    ``scope`` holds the keys of the objects that the user drilled into, outermost first. For example,
    ``Location("tasks", (service_key,))`` shows the tasks of one service.

    ``cursor`` is the selected object. It is selected again when the user navigates back.
    """

    view: str
    scope: tuple[Key, ...] = ()
    filter: str = ""
    sort: str = ""
    """ID of the column to sort by; empty for the view's default order."""
    reverse: bool = False
    faults: bool = False
    """Whether to show only rows with problems."""
    cursor: Key | None = None
    argument: str = ""
    """An additional page-specific argument, such as the driver name for the ``drivers`` page."""
    field: str = ""
    """On a form, the field to open, with only its section around it."""
    others: tuple[Key, ...] = ()
    """Further objects to show on the same page as the last object in ``scope``, as when the logs of several services
    are merged.
    """
    replicas: frozenset[str] = frozenset()
    """On a service's log page, the replicas whose lines are shown; empty for all."""
    by_tab: bool = False
    """Whether the user came from a related tab. They may be passing through, so the page must start nothing."""
    log_flags: tuple[str, ...] = ()
    """The docker flags that a log was opened with, such as ``--tail=50``."""
    only_hits: bool = False
    """Whether a log shows only the lines that match its search."""
    since: tuple[str, float | None, int | None] | None = None
    """How far back a log page goes, as (label, number of seconds, number of lines); ``None`` if the user has not
    chosen.
    """
