"""Names, shortcut keys and titles of the views, for the tab bar, ``--view`` and the startup screen.

Imported in the first milliseconds of startup, so it keeps its imports to a minimum.
"""

from __future__ import annotations

from tui.views.catalog import LISTS, VIEWS

TABS = tuple(view for view in LISTS if view.key)
#: IDs of the views that the ``0`` key cycles through.
MORE = tuple(view.id for view in LISTS if view.in_more)
NEEDS_MANAGER = frozenset(id for id, view in VIEWS.items() if view.from_manager)


def names() -> tuple[str, ...]:
    """Returns the valid values of ``--view``, tabs first."""
    return tuple(id for id, view in VIEWS.items() if view.startable or view in LISTS)


def title(view: str) -> str:
    return view.capitalize()


def tab_labels(active: str, width: int) -> tuple[tuple[str, str, str, bool], ...]:
    """Returns (view name, shortcut key, label, is active) for each tab in a tab bar ``width`` columns wide.

    Below 80 columns, only the active tab is shown. Below 120 columns, inactive tabs are abbreviated. The active tab is
    abbreviated only if space runs out.

    The views in ``MORE``, such as Volumes and Images, share the last tab. Its shortcut key is ``0``.
    """
    in_more = active in MORE
    if width < 80:
        key = "0" if in_more else next((tab.key for tab in TABS if tab.id == active), "")
        return ((active, key, title(active), True),)
    wide = width >= 120
    more = (title(active),) if in_more else ("Volumes, Images…", "Volumes…", "Vol…")[width < 140 :]
    for in_full in (active, ""):
        labels = [
            (tab.id, tab.key, title(tab.id) if wide or tab.id == in_full else tab.short_title, tab.id == active)
            for tab in TABS
        ]
        used = sum(len(f" {key} {word} ") + wide for _, key, word, _ in labels)
        for label in more:
            if used + len(f" 0 {label}") + in_more <= width:
                return (*labels, ("more", "0", label, in_more))
    return tuple(labels)
