"""Actions for the traffic view, which lists the network connections of one object or of the whole swarm."""

from __future__ import annotations

from backends.model import Kind
from tui.actions.handlers import OpenHandler
from tui.actions.opening import scope_with, show_in_list
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.actions.views import LIST_IDS
from tui.details.objects import get, name_of
from tui.locations import Location

_SIDES = frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE})
_VIEW = frozenset({"traffic"})


def _open(context: ActionContext) -> None:
    key = context.target
    if key is not None:
        scope = context.location.scope if context.location.view == "traffic" else scope_with(context.location, key)[:-1]
        # Returning to an object already in the path truncates the path there.
        scope = scope[: scope.index(key)] if key in scope else scope
        context.ui.go(Location("traffic", (*scope, key)))


def _is_other(context: ActionContext) -> Applies:
    key, current = context.target, context.location.scope[-1:]
    return (
        f"already showing traffic of {name_of(context.snapshot, key)}"
        if key is not None and current == (key,)
        else True
    )


def _exists(context: ActionContext) -> Applies:
    key = context.target
    gone = key is not None and get(context.snapshot, key) is None
    return f"the {key.kind.value} no longer exists" if key is not None and gone else True


def _to_object(context: ActionContext) -> None:
    if context.target is not None:
        show_in_list(context, context.target)


def _to(view: str, context: ActionContext) -> None:
    context.ui.go(Location(view, cursor=context.target))


TRAFFIC: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="traffic",
        title="traffic",
        help="Shows its inbound and outbound connections, their networks, and its listening ports.",
        keys=("m",),
        low_priority=True,
        kinds=_SIDES,
        views=(LIST_IDS | {"describe"}) - {"topology", "traffic", "alarms"},
        verb="traffic",
        arguments="[NAME]",
        footer=7,
        run=_open,
    ),
    ActionSpec(
        id="side.traffic",
        title="peer traffic",
        help="In Traffic: shows the traffic of the other end of the selected connection.",
        keys=("enter",),
        low_priority=True,
        kinds=_SIDES,
        views=_VIEW,
        group="Page",
        footer=1,
        when=_is_other,
        run=_open,
    ),
    ActionSpec(
        id="side.object",
        title="go to peer",
        help="Goes to the container, task, service or node at the other end of the connection.",
        keys=("o",),
        low_priority=True,
        kinds=_SIDES,
        views=_VIEW,
        group="Page",
        footer=2,
        when=_exists,
        run=_to_object,
    ),
    ActionSpec(
        id="flows",
        title="swarm traffic",
        help="Shows the connections in the whole swarm, and the ports and networks with no traffic.",
        group="Program",
        verb="flows",
        run=OpenHandler("traffic"),
    ),
    ActionSpec(
        id="matrix.does",
        title="traffic",
        help="Shows actual traffic instead of reachability.",
        keys=("m",),
        low_priority=True,
        views=frozenset({"topology"}),
        group="Page",
        footer=1,
        run=lambda context: _to("traffic", context),
    ),
    ActionSpec(
        id="matrix.can",
        title="reachability",
        help="Shows reachability instead of actual traffic.",
        keys=("m",),
        low_priority=True,
        views=_VIEW,
        group="Page",
        footer=3,
        run=lambda context: _to("topology", context),
    ),
)
