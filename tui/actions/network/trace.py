"""Actions for tracing why one object cannot reach another: the ``T`` key and the keys of the trace page."""

from __future__ import annotations

from backends.model import Key, Kind
from tui.actions.handlers import page_key, with_arguments
from tui.actions.network.trace_endpoints import KINDS, is_url, problem_with, shown
from tui.actions.opening import scope_with
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import LIST_IDS
from tui.views.details.objects import find, name_of
from tui.views.locations import Location


def _parse_endpoints(context: ActionContext) -> tuple[Key | None, str]:
    """Parses the arguments of ``:trace [FROM] TO`` into (source, destination). Raises ``ValueError`` on bad input.

    The source is the object named ``FROM``, by default the selected row. The destination is ``TO`` as typed, such as
    ``db:5432``, or empty if ``TO`` was omitted.

    For a URL without ``FROM``, the source is ``None``. The URL is then requested from the node that dnet-tui is
    connected to.
    """
    *first, to = context.arguments or ("",)
    if len(first) > 1 or any(map(is_url, first)):
        raise ValueError("trace takes a source and a destination, such as web db:5432")
    source: Key | str | None = next((key for key in context.targets if key.kind in KINDS), None)
    if first:
        source = find(context.snapshot, first[0], KINDS)
    elif is_url(to):
        source = None
    if isinstance(source, str):
        raise ValueError(source)
    if source is None and not is_url(to):
        raise ValueError("trace needs a source and a destination here, such as web db:5432, or a URL with http://")
    if to and (problem := problem_with(to)):
        raise ValueError(problem)
    return source, to


def _preview(context: ActionContext) -> str:
    source, to = _parse_endpoints(context)
    if source is None:
        return f"Traces {shown(to)} from DNS to the task that serves it."
    destination = shown(to) or "a destination, which you enter next"
    return f"Diagnoses why {name_of(context.snapshot, source)} cannot reach {destination}."


def _trace(context: ActionContext, endpoints: tuple[Key | None, str]) -> None:
    """Opens the page that traces connectivity to a destination. Prompts for the destination if none is given."""
    source, to = endpoints
    if source is None:
        context.ui.go(Location("trace", argument=to))
    elif not to:
        context.ui.prompt("trace", source)
    elif context.target == source:
        context.ui.go(Location("trace", scope_with(context.location, source), argument=to))
    else:
        context.ui.go(Location("trace", (source,), argument=to))


TRACE: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="trace",
        title="trace",
        help="Diagnoses why the selection cannot reach a destination: tests every hop, shows the cause and the fix.",
        section="Network",
        keys=("T",),
        low_priority=True,
        kinds=frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NODE}),
        views=(LIST_IDS | {"describe"}) - {"alarms", "ports", "names"},
        footer=8,
        run=lambda context: context.ui.prompt("trace", *context.targets[:1]),
    ),
    ActionSpec(
        id="trace.of",
        title="trace",
        help="Diagnoses why a source cannot reach a destination, or why a URL fails.",
        group="Object",
        verb="trace",
        arguments="[FROM] TO[:PORT]|URL",
        preview=_preview,
        run=with_arguments(_parse_endpoints, _trace),
    ),
    ActionSpec(
        id="port.trace",
        title="trace",
        help="Diagnoses why the published port is unreachable from a node, a service or a container.",
        keys=("T",),
        low_priority=True,
        views=frozenset({"ports"}),
        group="Object",
        footer=2,
        run=lambda context: context.ui.prompt("trace-port"),
    ),
    page_key("trace.again", "rerun", "Tests every hop again.", "r", footer=1),
    page_key(
        "trace.fix",
        "run fix",
        "Previews the fix, runs it on the affected node, and repeats the trace.",
        "f",
        footer=1,
        changes=True,
    ),
    page_key("trace.shell", "node shell", "Opens a shell on the node that needs the fix.", "x", footer=3),
    page_key("trace.reverse", "reverse", "Traces in the opposite direction.", "R", footer=2),
)
