"""Alarm actions: go to an alarm's object, list alarms, mute and test them."""

from __future__ import annotations

from tui.actions.handlers import Calls, Opens
from tui.actions.spec import ActionSpec

_VIEW = frozenset({"alarms"})

ALARMS: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="alarm.go",
        title="to the alarm",
        help="Goes to what the alarm on the screen is about; of several, or without one, shows all alarms.",
        keys=("exclamation_mark",),
        low_priority=True,
        run=Calls("alarm-go"),
    ),
    ActionSpec(
        id="alarm.list",
        title="alarms",
        help="Shows what has rung since dnet-tui was started, and the rules.",
        group="Program",
        verb="alarms",
        run=Opens("alarms"),
    ),
    ActionSpec(
        id="alarm.mute",
        title="mute",
        help="Mutes the alarm until it is over, for an hour or always; one that is muted can ring again.",
        keys=("m",),
        low_priority=True,
        views=_VIEW,
        group="Page",
        footer=2,
        run=Calls("alarm-mute"),
    ),
    ActionSpec(
        id="alarm.mute-all",
        title="mute all",
        help="Mutes all open alarms until they are over.",
        keys=("M",),
        low_priority=True,
        views=_VIEW,
        group="Page",
        footer=3,
        run=Calls("alarm-mute-all"),
    ),
    ActionSpec(
        id="alarm.try",
        title="try it",
        help="Tells of a made-up alarm in all ways that your rules use.",
        keys=("t",),
        low_priority=True,
        views=_VIEW,
        group="Page",
        footer=4,
        run=Calls("alarm-try"),
    ),
)
