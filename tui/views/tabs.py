"""Names, shortcut keys and titles of the views, for the tab bar, ``--view`` and the startup screen.

Imported in the first milliseconds of startup, so it keeps its imports to a minimum.
"""

from __future__ import annotations

#: (id, key, title, compact title), in the order of the tabs. ``0`` opens the views in ``MORE``.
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

#: (id, title) of the views that the ``0`` key cycles through.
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
    ("timeline", "Timeline"),
)

#: Views that only a swarm manager can list.
NEEDS_MANAGER = frozenset(
    {"nodes", "services", "tasks", "stacks", "topology", "configs", "secrets", "rollouts", "rollout"}
)


def names() -> tuple[str, ...]:
    """Returns the valid values of ``--view``, tabs first."""
    return tuple(tab[0] for tab in TABS) + tuple(more[0] for more in MORE) + tuple(page[0] for page in STARTABLE)


def title(view: str) -> str:
    for tab in TABS:
        if tab[0] == view:
            return tab[2]
    for name, text in MORE + STARTABLE:
        if name == view:
            return text
    return view.capitalize()


def tab_labels(active: str, width: int) -> tuple[tuple[str, str, str, bool], ...]:
    """Returns (view name, shortcut key, label, is active) for each tab in a tab bar ``width`` columns wide.

    Below 80 columns, only the active tab is shown. Below 120 columns, inactive tabs are abbreviated. The active tab is
    abbreviated only if space runs out.

    The views in ``MORE``, such as Volumes and Images, share the last tab. Its shortcut key is ``0``.
    """
    in_more = active in {name for name, _ in MORE}
    if width < 80:
        for view, key, long, _ in TABS:
            if view == active:
                return ((view, key, long, True),)
        return ((active, "0" if in_more else "", title(active), True),)
    wide = width >= 120
    more = (title(active),) if in_more else ("Volumes, Images…", "Volumes…", "Vol…")[width < 140 :]
    for in_full in (active, ""):
        labels = [
            (view, key, long if wide or view == in_full else short, view == active) for view, key, long, short in TABS
        ]
        used = sum(len(f" {key} {word} ") + wide for _, key, word, _ in labels)
        for label in more:
            if used + len(f" 0 {label}") + in_more <= width:
                return (*labels, ("more", "0", label, in_more))
    return tuple(labels)
