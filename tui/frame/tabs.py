"""Names, keys and titles of the views, as needed by the tab bar, ``--view`` and the skeleton.

Imported in the first milliseconds of startup, so it uses only a little of the standard library.
"""

from __future__ import annotations

#: (id, key, title, compact title), in the order of the tabs. ``0`` opens the views behind "more".
TABS: tuple[tuple[str, str, str, str], ...] = (
    ("overview", "1", "Overview", "Over"),
    ("nodes", "2", "Nodes", "Nodes"),
    ("services", "3", "Services", "Svc"),
    ("tasks", "4", "Tasks", "Tasks"),
    ("networks", "5", "Networks", "Net"),
    ("containers", "6", "Containers", "Ctr"),
    ("stacks", "7", "Stacks", "Stk"),
    ("topology", "8", "Topology", "Topo"),
    ("events", "9", "Events", "Ev"),
)

#: (id, title) of the views behind ``0``; pressing it again goes to the next.
MORE: tuple[tuple[str, str], ...] = (
    ("volumes", "Volumes"),
    ("images", "Images"),
    ("configs", "Configs"),
    ("secrets", "Secrets"),
    ("ports", "Ports"),
)

#: (id, title) of the pages that have no tab but can be opened at startup.
STARTABLE: tuple[tuple[str, str], ...] = (
    ("info", "Info"),
    ("drivers", "Drivers"),
    ("rollouts", "Rollouts"),
    ("tree", "Tree"),
    ("grid", "Grid"),
    ("top", "Top"),
    ("traffic", "Traffic"),
)

#: Views that only a swarm manager can list.
NEEDS_MANAGER = frozenset(
    {"nodes", "services", "tasks", "stacks", "topology", "configs", "secrets", "rollouts", "rollout"}
)


def names() -> tuple[str, ...]:
    """Returns the valid values of ``--view``, tabs first."""
    return tuple(tab[0] for tab in TABS) + tuple(more[0] for more in MORE) + tuple(page[0] for page in STARTABLE)


def title(view: str) -> str:
    """Returns the title of a view on screen."""
    for tab in TABS:
        if tab[0] == view:
            return tab[2]
    for name, text in MORE + STARTABLE:
        if name == view:
            return text
    return view.capitalize()


def tab_labels(active: str, width: int) -> tuple[tuple[str, str, str, bool], ...]:
    """Returns (view, key, label, is active) for the tabs that fit in ``width`` cells.

    Below 80 columns only the active view is shown. From 120, all labels are in full. In between, only the active label
    is in full, if it fits.
    """
    in_more = active in {name for name, _ in MORE}
    more_label = title(active) if in_more else "more"
    if width < 80:
        for view, key, long, _ in TABS:
            if view == active:
                return ((view, key, long, True),)
        return ((active, "0" if in_more else "", title(active), True),)
    if width >= 120:
        labels = [(view, key, long, view == active) for view, key, long, _ in TABS]
        return (*labels, ("more", "0", more_label, in_more))
    labels = [(view, key, long if view == active else short, view == active) for view, key, long, short in TABS]
    used = 2 + sum(len(key) + 1 + len(word) + 2 for _, key, word, _ in labels)
    if in_more and used + len(more_label) + 2 <= width:
        return (*labels, ("more", "0", more_label, True))
    # "0…": if the label does not fit, at least show the key.
    return (*labels, ("more", "0", "…", in_more))
