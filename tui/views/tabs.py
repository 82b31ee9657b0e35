"""Names, shortcut keys and titles of the views, for the tab bar, ``--view`` and the startup screen.

Imported in the first milliseconds of startup, so it keeps its imports to a minimum.
"""

from __future__ import annotations

from tui.views.catalog import LISTS, VIEWS

TABS = tuple(view for view in LISTS if view.key)
#: The entry of the tab bar that each view belongs to.
MAIN_TAB = {id: view for view in TABS for id in view.family}
#: IDs of the views that the ``0`` key cycles through.
MORE = (*VIEWS["volumes"].family, "ports")
NEEDS_MANAGER = frozenset(id for id, view in VIEWS.items() if view.from_manager)


def names() -> tuple[str, ...]:
    """Returns the valid values of ``--view``, tabs first."""
    return tuple(id for id, view in VIEWS.items() if view.startable or view in LISTS)


def title(view: str) -> str:
    return view.capitalize()


def family(view: str) -> tuple[str, ...]:
    """Returns the tabs in the title rule of ``view``; empty if it has no related views."""
    views = MAIN_TAB[view].family if view in MAIN_TAB else ()
    return views if len(views) > 1 else ()


def tab_labels(view: str, width: int) -> list[tuple[str, str, str, bool]]:
    """Returns (view, key, label, is active) for each entry of the tab bar. Key and label include their padding.

    The labels depend only on the width, so they never move. Below 80 columns, only the active one is shown.
    """
    main = MAIN_TAB.get(view)
    if width < 80:
        return [(view, f" {main.key if main else ''}", f" {title(view)} ", True)]
    labels = {tab.id: tab.short_title for tab in TABS}
    spare = width - 1 - sum(len(label) + 3 for label in labels.values())
    for id in ("containers", "services", "networks", "overview", "topology"):
        if (extra := len(id) - len(labels[id])) <= spare:
            labels[id], spare = title(id), spare - extra
    if (spare := spare - len(TABS)) >= 0:
        if len(full := ", ".join(map(title, family("volumes")))) - len(labels["volumes"]) <= spare:
            labels["volumes"] = full
        return [(tab.id, f" {tab.key}", f" {labels[tab.id]} ", tab is main) for tab in TABS]
    # Neighbours share one space, and the active entry gets both of its own.
    active = TABS.index(main) if main else 0
    return [
        (tab.id, " " * (at <= active) + f"{tab.key}:", labels[tab.id] + " " * (at >= active), tab is main)
        for at, tab in enumerate(TABS)
    ]
