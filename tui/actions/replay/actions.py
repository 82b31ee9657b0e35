"""Actions for viewing a cluster's recorded history: jump to a past time, step through it, and compare it with now."""

from __future__ import annotations

from functools import partial

from tui.actions.handlers import CallHandler, OpenHandler
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.text.ago import date_time

_LIVE = "only in a replay; :at TIME starts one"


def _in_replay(context: ActionContext) -> Applies:
    return context.ui.is_replay or _LIVE


def _preview(context: ActionContext) -> str:
    if not context.arguments:
        raise ValueError(":at takes a time, such as 03:12, 10m or yesterday 03:12")
    try:
        at = context.ui.resolve_time(" ".join(context.arguments))
    except ValueError as error:
        raise ValueError(f":at {error}") from None
    return "Shows the live cluster." if at is None else f"Shows the cluster as it was on {date_time(at)}."


_action = partial(ActionSpec, group="Replay", low_priority=True)


def _step(name: str, title: str, help: str, *keys: str) -> ActionSpec:
    run = CallHandler(f"replay-{name}")
    return _action(id=f"replay.{name}", title=title, help=help, keys=keys, when=_in_replay, run=run)


REPLAY: tuple[ActionSpec, ...] = (
    _action(
        id="replay.at",
        title="replay",
        help=(
            "Shows the cluster as it was at a recorded time, such as 03:12, 10m or yesterday 03:12; "
            ":at now returns to the live cluster."
        ),
        verb="at",
        aliases=("replay",),
        arguments="TIME",
        preview=_preview,
        run=CallHandler("replay-at"),
    ),
    _action(
        id="replay.toggle",
        title="replay or live",
        help="Asks for a time to replay; in a replay, returns to the live cluster.",
        keys=("at",),
        run=CallHandler("replay-toggle"),
    ),
    _step("previous-event", "previous event", "Moves the replay back by one event.", "comma"),
    _step("next-event", "next event", "Moves the replay forward by one event.", "full_stop"),
    _step(
        "previous-minute",
        "previous minute",
        "Moves the replay back by one minute.",
        "less_than_sign",
        "left_curly_bracket",
    ),
    _step(
        "next-minute",
        "next minute",
        "Moves the replay forward by one minute.",
        "greater_than_sign",
        "right_curly_bracket",
    ),
    _action(
        id="replay.differences",
        title="differences",
        help="Compares the replayed time with now, or with the end of the replayed file.",
        keys=("equals_sign",),
        verb="differences",
        when=_in_replay,
        run=OpenHandler("differences"),
    ),
)
