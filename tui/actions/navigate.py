"""Navigation actions: switch views or panes, go back or forward, move the cursor, and mark rows."""

from __future__ import annotations

from functools import partial
from typing import Any

from tui.actions.handlers import CallHandler
from tui.actions.replay.refusals import VIEWS_REFUSED
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.actions.views import LIST_IDS, PAGE_IDS, TABLE_IDS, TEXT_IDS
from tui.views import tabs
from tui.views.catalog import LISTS, VIEWS, ViewSpec
from tui.views.locations import Location


def _view(view: ViewSpec) -> ActionSpec:
    return ActionSpec(
        id=f"view.{view.id}",
        title=tabs.title(view.id),
        help=f"{tabs.title(view.id)}: {view.description}.",
        keys=(view.key,) if view.key and view.id not in tabs.MORE else (),
        group="Views",
        verb=view.id,
        aliases=view.aliases,
        arguments="[FILTER]" if view.id in TABLE_IDS else "",
        run=lambda context: context.ui.go(Location(view.id, filter=" ".join(context.arguments))),
    )


def _more(context: ActionContext) -> None:
    current = context.location.view
    at = tabs.MORE.index(current) + 1 if current in tabs.MORE else 0
    context.ui.go(Location(tabs.MORE[at % len(tabs.MORE)]))


def tabs_at(location: Location, is_replay: bool) -> tuple[str, ...]:
    """Returns the tabs of a page. A page about one object has none."""
    views = () if location.scope else tabs.family(location.view)
    return tuple(view for view in views if not (is_replay and view in VIEWS_REFUSED))


def _tab(name: str, step: int, *keys: str) -> ActionSpec:
    def neighbour(context: ActionContext) -> str:
        views, current = tabs_at(context.location, context.ui.is_replay), context.location.view
        return views[(views.index(current) + step) % len(views)] if current in views else ""

    return ActionSpec(
        id=f"tab.{name}",
        title=f"{name} tab",
        help=f"Shows the {name} tab in the page's title, such as Top in Containers.",
        keys=keys,
        views=frozenset(filter(tabs.family, VIEWS)),
        group="Views",
        section="View",
        minor=step < 0,
        synonyms="mode",
        value=lambda context: VIEWS[view].label if (view := neighbour(context)) else "",
        low_priority=True,
        when=lambda context: bool(neighbour(context)) or "only the top level has tabs",
        run=lambda context: context.ui.call("switch-tab", neighbour(context)),
    )


def _can_go_back(context: ActionContext) -> Applies:
    location = context.location
    if context.ui.on_detail or location.scope or location.filter or location.faults or location.view in PAGE_IDS:
        return True
    return location.view in ("incident", "gaps") or "this is the top level"


def _help(context: ActionContext) -> None:
    current = context.location
    if current.view == "help":
        context.ui.back()
        return
    context.ui.go(Location("help", scope=current.scope, cursor=current.cursor or context.target, argument=current.view))


EVERYWHERE: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="command",
        title="command line",
        help="Opens the command line for views, commands and docker commands.",
        keys=("colon",),
        run=lambda context: context.ui.edit_command(""),
    ),
    ActionSpec(
        id="palette",
        title="action menu",
        help="Lists the actions for the selection, like a right click; typing finds any action, view or object.",
        keys=("ctrl+p", "f12"),
        low_priority_keys=("f12",),
        run=CallHandler("palette"),
    ),
    ActionSpec(
        id="filter",
        title="filter",
        help="Filters the list as you type; esc clears the filter.",
        keys=("slash",),
        views=TABLE_IDS | {"contexts"},
        footer=13,
        run=lambda context: context.ui.edit_filter(),
    ),
    ActionSpec(
        id="search",
        title="find",
        help="Finds text on the page; n and N go to the next and previous match.",
        keys=("slash",),
        views=TEXT_IDS | {"help"},
        group="Page",
        footer=5,
        run=lambda context: context.ui.edit_filter(),
    ),
    ActionSpec(
        id="help",
        title="this help",
        help="Shows the available keys, starting with those of the focused list. While typing, press F9.",
        keys=("question_mark", "f9"),
        verb="help",
        aliases=("keys",),
        run=_help,
    ),
    ActionSpec(
        id="back",
        title="back",
        help="Goes back: from the detail pane to the list, or clears the filter, closes the page, or goes up a level.",
        keys=("escape",),
        footer=8,
        when=_can_go_back,
        run=lambda context: context.ui.back(),
    ),
    ActionSpec(
        id="quit",
        title="quit",
        help="Quits dnet-tui; the swarm is not affected. Asks to confirm if a change is in progress.",
        keys=("ctrl+q",),
        verb="quit",
        aliases=("q", "q!", "exit"),
        run=CallHandler("quit"),
    ),
    ActionSpec(
        id="suspend",
        title="suspend",
        help="Returns to your shell until you type fg. Refused while a change is in progress.",
        keys=("ctrl+z",),
        verb="suspend",
        low_priority=True,
        run=CallHandler("suspend"),
    ),
    ActionSpec(
        id="refresh",
        title="refresh",
        help="Reloads the current view; reconnects immediately if the connection is lost.",
        keys=("ctrl+r", "f5"),
        verb="refresh",
        run=CallHandler("refresh"),
    ),
    ActionSpec(
        id="save",
        title="save to a file",
        help="Saves the list (tab-separated) or page to a file.",
        keys=("ctrl+s",),
        views=TABLE_IDS | TEXT_IDS,
        verb="save",
        minor=True,
        arguments="[FILE]",
        footer=14,
        run=CallHandler("save"),
    ),
)

VIEW_ACTIONS: tuple[ActionSpec, ...] = (
    *(_view(view) for view in LISTS),
    ActionSpec(
        id="view.more",
        title="Volumes, Images, …",
        help="Goes to Volumes; press again for Images, Configs, Secrets and Ports.",
        keys=("0",),
        group="Views",
        run=_more,
    ),
    _tab("previous", -1, "f3", "ctrl+left"),
    _tab("next", 1, "f4", "ctrl+right"),
    ActionSpec(
        id="history.back",
        title="previous view",
        help="Goes back in the view history.",
        keys=("left_square_bracket",),
        group="Views",
        run=lambda context: context.ui.history(-1),
    ),
    ActionSpec(
        id="history.forward",
        title="next view",
        help="Goes forward in the view history.",
        keys=("right_square_bracket",),
        group="Views",
        run=lambda context: context.ui.history(1),
    ),
    ActionSpec(
        id="history.last",
        title="last used view",
        help="Toggles between the two most recent views.",
        keys=("minus",),
        group="Views",
        run=CallHandler("last-view"),
    ),
)


def _call(id: str, title: str, help: str, keys: tuple[str, ...], call: str, **fields: Any) -> ActionSpec:
    return ActionSpec(id=id, title=title, help=help, keys=keys, run=CallHandler(call), **fields)


_pane = partial(_call, group="Panes")
_move = partial(_call, group="List")
_mark = partial(_move, views=TABLE_IDS - {"capture"})


PANES: tuple[ActionSpec, ...] = (
    _pane("pane.next", "next pane", "Moves the focus to the next pane.", ("tab",), "next-pane"),
    _pane("pane.previous", "previous pane", "Moves the focus to the previous pane.", ("shift+tab",), "previous-pane"),
    _pane(
        "pane.detail",
        "resize detail",
        "Cycles the detail pane: large, hidden, normal.",
        ("v",),
        "detail-size",
        views=LIST_IDS,
    ),
)


MOVES: tuple[ActionSpec, ...] = (
    _move("move.down", "down", "Moves one row down.", ("j", "down"), "cursor-down"),
    _move("move.up", "up", "Moves one row up.", ("k", "up"), "cursor-up"),
    _move("move.first", "first", "Goes to the first row.", ("g", "home"), "cursor-first"),
    _move("move.last", "last", "Goes to the last row.", ("G", "end"), "cursor-last"),
    _move("move.page-down", "page down", "Moves one screen down.", ("pagedown",), "page-down"),
    _move("move.page-up", "page up", "Moves one screen up.", ("pageup",), "page-up"),
    _move("move.left", "columns left", "Scrolls to the columns on the left.", ("left",), "scroll-left"),
    _move("move.right", "columns right", "Scrolls to the columns on the right.", ("right",), "scroll-right"),
    _mark("mark.row", "mark", "Marks or unmarks the row, and moves down.", ("space",), "mark"),
    _mark(
        "mark.range", "mark to here", "Marks all rows from the last mark to the cursor.", ("ctrl+space",), "mark-range"
    ),
    _mark("mark.clear", "clear marks", "Unmarks all rows.", ("ctrl+backslash",), "clear-marks"),
)
