"""Alarm actions: go to an alarm's object, list alarms, mute and test them."""

from __future__ import annotations

from tui.actions.handlers import CallHandler, OpenHandler
from tui.actions.spec import ActionSpec

_VIEW = frozenset({"alarms"})

ALARMS: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="alarm.go",
        title="go to alarm",
        help="Goes to the affected object if exactly one alarm is displayed; otherwise opens the Alarms view.",
        keys=("exclamation_mark",),
        low_priority=True,
        run=CallHandler("alarm-go"),
    ),
    ActionSpec(
        id="alarm.list",
        title="alarms",
        help="Shows the alarms that fired since dnet-tui started, and the rules.",
        group="Program",
        verb="alarms",
        run=OpenHandler("alarms"),
    ),
    ActionSpec(
        id="alarm.mute",
        title="mute",
        help="Mutes the alarm until it resolves, for an hour or permanently; unmutes a muted alarm.",
        keys=("m",),
        low_priority=True,
        views=_VIEW,
        group="Page",
        footer=2,
        run=CallHandler("alarm-mute"),
    ),
    ActionSpec(
        id="alarm.mute-all",
        title="mute all",
        help="Mutes all open alarms until they resolve.",
        keys=("M",),
        low_priority=True,
        views=_VIEW,
        group="Page",
        footer=3,
        run=CallHandler("alarm-mute-all"),
    ),
    ActionSpec(
        id="alarm.try",
        title="test",
        help="Sends a test alarm through every channel that your rules use.",
        keys=("t",),
        low_priority=True,
        views=_VIEW,
        group="Page",
        footer=4,
        run=CallHandler("alarm-try"),
    ),
)
