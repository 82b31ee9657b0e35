"""Actions for the traffic view, which lists the network connections of one object or of the whole swarm."""

from __future__ import annotations

from functools import partial

from backends.model import Key, Kind
from tui.actions.handlers import GoToFound, program_command
from tui.actions.opening import in_its_list, scope_with
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.actions.views import LIST_IDS
from tui.views.details.objects import get, name_of
from tui.views.locations import Location

_SIDES = frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE})


def _open(context: ActionContext) -> None:
    key = context.target
    if key is not None:
        scope = context.location.scope if context.location.view == "traffic" else scope_with(context.location, key)[:-1]
        # Returning to an object already in the path truncates the path there.
        scope = scope[: scope.index(key)] if key in scope else scope
        context.ui.go(Location("traffic", (*scope, key)))


def _flows(context: ActionContext) -> None:
    context.ui.go(Location("traffic"))
    context.ui.call("reach-all")


def _is_other(context: ActionContext) -> Applies:
    key = context.targets[0]
    return context.location.scope[-1:] != (key,) or f"already showing traffic of {name_of(context.snapshot, key)}"


def _peer(context: ActionContext, key: Key) -> Location | str:
    gone = get(context.snapshot, key) is None
    return f"the {key.kind.value} no longer exists" if gone else in_its_list(context.snapshot, key)


def _to(view: str, context: ActionContext) -> None:
    context.ui.go(Location(view, cursor=context.target))


_PEER = GoToFound(_peer)
_on_page = partial(ActionSpec, low_priority=True, views=frozenset({"traffic"}), group="Page")

TRAFFIC: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="traffic",
        title="traffic",
        help="Shows the object's inbound and outbound connections, their networks, and its listening ports.",
        section="Network",
        keys=("m",),
        low_priority=True,
        kinds=_SIDES,
        views=(LIST_IDS | {"describe"}) - {"topology", "traffic", "alarms"},
        verb="traffic",
        arguments="[NAME]",
        footer=7,
        run=_open,
    ),
    _on_page(
        id="side.traffic",
        title="peer traffic",
        help="In Traffic: shows the traffic of the other end of the selected connection.",
        keys=("enter",),
        kinds=_SIDES,
        footer=1,
        when=_is_other,
        run=_open,
    ),
    _on_page(
        id="side.object",
        title="go to peer",
        help="Goes to the container, task, service or node at the other end of the connection.",
        keys=("o",),
        kinds=_SIDES,
        footer=2,
        when=_PEER.applies,
        run=_PEER,
    ),
    ActionSpec(
        id="all-traffic",
        title="traffic",
        help="Shows the connections in the whole swarm, if nothing is selected.",
        group="Object",
        verb="traffic",
        arguments="[NAME]",
        low_priority=True,
        run=_flows,
    ),
    program_command(
        id="flows",
        title="swarm traffic",
        help="Shows the connections in the whole swarm, and the ports and networks with no traffic.",
        verb="flows",
        run=_flows,
    ),
    _on_page(
        id="matrix.does",
        title="traffic",
        help="Shows actual traffic instead of reachability.",
        keys=("m",),
        views=frozenset({"topology"}),
        footer=1,
        run=lambda context: _to("traffic", context),
    ),
    _on_page(
        id="matrix.can",
        title="reachability",
        help="Shows reachability instead of actual traffic.",
        keys=("m",),
        footer=3,
        run=lambda context: _to("topology", context),
    ),
)
