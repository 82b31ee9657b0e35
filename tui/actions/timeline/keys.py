"""The ``:timeline`` command, which shows past incidents, and the key bindings of the pages that it opens."""

from __future__ import annotations

import time

from backends.model import Kind
from tui.actions.handlers import has_nodes, page_key, with_arguments
from tui.actions.spec import ActionContext, ActionSpec
from tui.views.details.objects import name_of
from tui.views.locations import Location

_HELP = "Shows past incidents on a time axis, with a row for each node and service."


def _location(context: ActionContext) -> Location:
    """Parses the arguments of ``:timeline [NAME] [--since TIME]`` into the page to open. Raises ``ValueError`` on bad
    input.
    """
    from backends.util.time_input import parse_time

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
    ActionSpec(
        id="history-of",
        title="history",
        help="Shows the object's past incidents and updates on the timeline.",
        kinds=frozenset({Kind.SERVICE, Kind.NODE, Kind.STACK}),
        low_priority=True,
        run=lambda context: context.ui.go(Location("timeline", filter=name_of(context.snapshot, context.targets[0]))),
    ),
    page_key("overview.timeline", "past incidents", "Opens the timeline for the period since your last visit.", "h"),
    page_key(
        "timeline.open",
        "evidence",
        "Shows the incident's cause, effects and evidence. In the chart, replays the time under the cursor.",
        "enter",
        call="activate",
        panes=frozenset({"list", "detail"}),
        footer=1,
    ),
    page_key(
        "timeline.replay",
        "replay",
        "In the timeline chart, shows the cluster as it was at the time under the cursor.",
        "enter",
        panes=frozenset({"lanes"}),
        footer=1,
    ),
    page_key("timeline.zoom-in", "zoom in", "Shows a shorter period around the cursor.", "z", "plus", footer=2),
    page_key("timeline.zoom-out", "zoom out", "Shows a longer period, up to a week.", "Z", footer=3),
    page_key("timeline.earlier", "earlier", "Pans back by half a screen.", "left_parenthesis", "shift+left"),
    page_key("timeline.later", "later", "Pans forward by half a screen.", "right_parenthesis", "shift+right"),
    page_key(
        "timeline.gaps", "gaps", "Lists the data missing from the timeline, with reasons and hints.", "u", footer=4
    ),
    page_key("timeline.read", "reload", "Reloads the timeline.", "r"),
    page_key(
        "timeline.link",
        "connect nodes",
        "Shows other ways to connect to nodes that SSH cannot reach, such as a temporary relay service.",
        "L",
        call="link-offer",
        views=frozenset({"timeline", "incident", "gaps"}),
        when=has_nodes,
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
