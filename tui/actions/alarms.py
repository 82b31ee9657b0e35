"""Actions for alarms: list, mute or test them, or go to the object that an alarm is about."""

from __future__ import annotations

from tui.actions.handlers import CallHandler, OpenHandler, page_key, program_command
from tui.actions.spec import ActionSpec

_VIEW = frozenset({"alarms"})

ALARMS: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="alarm.go",
        title="go to alarm",
        help="Goes to the affected object if exactly one alarm has just fired; otherwise opens the Alarms view.",
        keys=("exclamation_mark",),
        low_priority=True,
        run=CallHandler("alarm-go"),
    ),
    program_command(
        id="alarm.list",
        title="alarms",
        help="Shows the alarms that fired since dnet-tui started, and the rules.",
        verb="alarms",
        run=OpenHandler("alarms"),
    ),
    page_key(
        "alarm.mute",
        "mute",
        "Mutes the alarm until it resolves, for an hour or permanently; unmutes a muted alarm.",
        "m",
        views=_VIEW,
        footer=2,
    ),
    page_key("alarm.mute-all", "mute all", "Mutes all open alarms until they resolve.", "M", views=_VIEW, footer=3),
    page_key(
        "alarm.try",
        "test",
        "Sends a test alarm to every notification channel that your rules use.",
        "t",
        views=_VIEW,
        footer=4,
    ),
)
