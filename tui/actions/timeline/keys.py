"""The ``:timeline`` command, and the keys of the timeline and of its pages."""

from __future__ import annotations

import time

from tui.actions.handlers import page_key, with_arguments
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.locations import Location

_HELP = "Shows past incidents, with a lane for each node and service on a time axis."


def _location(context: ActionContext) -> Location:
    """Parses ``[NAME] [--since TIME]``. Raises ``ValueError``."""
    from backends.state.time_input import parse_time

    name, flag, since = f" {' '.join(context.arguments)}".partition(" --since")
    if name.strip().startswith("-"):
        raise ValueError(":timeline takes a name, followed by --since TIME")
    if not flag:
        return Location("timeline", filter=name.strip())
    since = since.lstrip("= ")
    try:
        parse_time(since, time.time())
    except ValueError as error:
        raise ValueError(f"--since {error}") from None
    return Location("timeline", filter=name.strip(), argument=since)


def _preview(context: ActionContext) -> str:
    name = _location(context).filter
    return f"Shows the past incidents of {name}." if name else _HELP


def _names(context: ActionContext) -> list[str]:
    snapshot = context.snapshot
    return sorted(subject.name for subjects in (snapshot.nodes, snapshot.services) for subject in subjects.values())


def _has_nodes(context: ActionContext) -> Applies:
    return context.ui.cluster.nodes is not None or "other nodes cannot be reached from here"


TIMELINE_ACTIONS: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="page.timeline",
        title="timeline",
        help=_HELP,
        verb="timeline",
        aliases=("incidents",),
        arguments="[NAME] [--since TIME]",
        group="Views",
        low_priority=True,
        choices=_names,
        preview=_preview,
        run=with_arguments(_location, lambda context, location: context.ui.go(location)),
    ),
    page_key("overview.timeline", "past incidents", "Opens the timeline from the time that you last looked.", "h"),
    page_key(
        "timeline.open",
        "evidence",
        "Shows the incident's cause, effects and evidence. On the lanes, replays that moment.",
        "enter",
        call="activate",
        panes=frozenset({"list", "detail"}),
        footer=1,
    ),
    page_key(
        "timeline.replay",
        "replay",
        "On the lanes, shows the cluster as it was at the time under the cursor.",
        "enter",
        panes=frozenset({"lanes"}),
        footer=1,
    ),
    page_key("timeline.zoom-in", "zoom in", "Shows a shorter period around the cursor.", "z", "plus", footer=2),
    page_key("timeline.zoom-out", "zoom out", "Shows a longer period, up to a week.", "Z", footer=3),
    page_key("timeline.earlier", "earlier", "Pans back by half a screen.", "left_parenthesis", "shift+left"),
    page_key("timeline.later", "later", "Pans forward by half a screen.", "right_parenthesis", "shift+right"),
    page_key("timeline.gaps", "gaps", "Lists what is unknown, with the reasons and hints.", "u", footer=4),
    page_key("timeline.read", "read again", "Reads the timeline again now.", "r"),
    page_key(
        "timeline.link",
        "reach nodes",
        "Offers the ways to reach the nodes that SSH does not, such as the temporary relay service.",
        "L",
        call="link-offer",
        views=frozenset({"timeline", "incident", "gaps"}),
        when=_has_nodes,
    ),
    page_key(
        "incident.replay",
        "replay",
        "Shows the cluster as it was at the time of this row.",
        "enter",
        call="activate",
        footer=1,
    ),
    page_key(
        "incident.copy",
        "copy",
        "Copies the incident with its evidence.",
        "c",
        call="copy-command",
        panes=frozenset({"list"}),
        footer=2,
    ),
)
