"""Packet capture actions: the ``V`` key for the selected rows, the ``:capture`` command, and the packet list's keys."""

from __future__ import annotations

from backends.model import Key, Kind
from tui.actions.handlers import page_key, with_arguments
from tui.actions.opening import scope_with
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import LIST_IDS
from tui.views.details.objects import find, name_of
from tui.views.locations import Location

#: Kinds that can be captured, in name lookup order.
CAPTURE_KINDS = (Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NETWORK)


def _open(context: ActionContext) -> None:
    first, *more = context.targets
    context.ui.go(Location("capture", scope_with(context.location, first), others=tuple(more)))


def _parse_arguments(context: ActionContext) -> tuple[tuple[Key, ...], str]:
    """Parses the arguments of ``:capture`` into (objects to capture, options for the capture page as a string).

    If the arguments name no objects, the selected rows are used. Raises ``ValueError`` on bad input.
    """
    from backends.diagnosis.capture.options import CaptureOptions

    names, options = CaptureOptions.parse(context.arguments)
    keys = list[Key]()
    for name in names:
        key = find(context.snapshot, name, CAPTURE_KINDS)
        if isinstance(key, str):
            raise ValueError(key)
        keys.append(key)
    targets = tuple(keys) or tuple(key for key in context.targets if key.kind in CAPTURE_KINDS)
    if not targets:
        raise ValueError("capture needs the name of a service, task, container or network")
    return targets, f"capture {options}".strip()


def _preview(context: ActionContext) -> str:
    keys, _ = _parse_arguments(context)
    names = " and ".join(name_of(context.snapshot, key) for key in keys)
    return f"Captures the packets of {names}."


def _capture(context: ActionContext, parsed: tuple[tuple[Key, ...], str]) -> None:
    (first, *more), argument = parsed
    context.ui.go(Location("capture", (first,), others=tuple(more), argument=argument))


CAPTURING: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="capture",
        title="capture",
        help="Captures the packets of the selected object; with several rows marked, only the packets between them.",
        section="Network",
        keys=("V",),
        low_priority=True,
        kinds=frozenset(CAPTURE_KINDS),
        multi_target=True,
        views=(LIST_IDS | {"describe"}) - {"images"},
        run=_open,
    ),
    ActionSpec(
        id="capture.of",
        title="capture",
        help="Captures the packets of the named object; with several names, only the packets between them.",
        group="Object",
        verb="capture",
        arguments="[NAME ...] [--port PORT] [--bytes N]",
        preview=_preview,
        run=with_arguments(_parse_arguments, _capture),
    ),
    page_key(
        "capture.pause",
        "pause",
        "Pauses or resumes the packet list; packets are still saved to the capture file.",
        "space",
        footer=1,
    ),
    page_key("capture.plain", "ACKs", "Shows or hides bare TCP ACKs.", "a", footer=2),
    page_key("capture.trace", "trace", "Diagnoses why the packet's connection fails.", "T", footer=3),
    page_key(
        "capture.file",
        "new file",
        "Closes the capture file and continues in a new one.",
        "w",
        footer=4,
        verb="write",
        arguments="[FILE]",
    ),
)
