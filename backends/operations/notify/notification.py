"""One message about a problem or its recovery, and its wording."""

from __future__ import annotations

import os
import time
from typing import Literal

from msgspec import Struct

from backends.model import Key, Kind
from backends.state.alarms import Alarm
from backends.util.errors import BackendError
from backends.util.wording import duration, listing, shortened

Status = Literal["critical", "warning", "resolved"]
#: The lines of advice that a message has.
_MAX_ADVICE = 4
#: The number of other affected objects that a message names.
_MAX_NAMES = 12


class Notification(Struct, frozen=True, kw_only=True):
    status: Status
    rule: str
    """Empty in a test message."""
    key: Key
    name: str
    context: str
    since: float
    text: str
    error: str = ""
    detail: str = ""
    """The object's state, such as its replica count, if ``text`` is a cause."""
    cause: str = ""
    fix: str = ""
    fix_on: str = ""
    fix_notes: tuple[str, ...] = ()
    """What must be read before the fix is run."""
    advice: str = ""
    affected: tuple[str, ...] = ()
    """The objects that failed with a node or, in a recovery, that still fail."""
    quiet_for: float = 0.0
    """If the problem keeps returning, the seconds for which it must be gone to count as resolved."""

    @property
    def heading(self) -> str:
        return self.status.upper() if self.rule else "TEST"

    @property
    def place(self) -> str:
        """The cluster's name. Each machine's own engine is called ``default``, which would not tell them apart."""
        return os.uname().nodename if self.context == "default" else self.context

    @property
    def title(self) -> str:
        return f"{self.heading}: {self.name} ({self.place})"

    def lines(self, width: int = 600, *, with_fix: bool = True) -> list[str]:
        """Shortens each text to ``width``. The fix is never shortened, since half a command could do harm."""
        is_resolved = self.status == "resolved"
        flapping = f"The recovery is sent once it has been fine for {duration(self.quiet_for)}."
        problem = {
            "" if is_resolved or not self.rule else "Problem": self.detail or self.text,
            "Cause": "" if self.cause == (self.detail or self.text) else self.cause,
            "Error": self.error,
            "Still failing" if is_resolved else "Also failing": listing(self.affected, _MAX_NAMES),
        }
        rest = {
            "Flapping": flapping if self.quiet_for else "",
            "Began" if is_resolved else "Since": time.strftime("%Y-%m-%d %H:%M:%S %Z", time.localtime(self.since)),
        }
        fix = [f"Fix{self.fix_on and f' on {self.fix_on}'}: {self.fix}", *self.fix_notes] if self.fix else []
        advice = [f"Advice: {shortened(text, width)}" for text in self.advice.splitlines()[:_MAX_ADVICE]]
        if fix and not with_fix:
            fix = ["Fix: too long for this message; dnet-tui why shows it."]
        return [*_labelled(problem, width), *fix, *advice, *_labelled(rest, width)]


def _labelled(facts: dict[str, str], width: int) -> list[str]:
    return [f"{label and f'{label}: '}{shortened(text, width)}" for label, text in facts.items() if text]


def of_alarm(alarm: Alarm, context: str) -> Notification:
    return Notification(
        status="critical" if alarm.severity == "err" else "warning",
        rule=alarm.rule,
        key=alarm.key,
        name=alarm.name,
        context=context,
        since=alarm.since,
        text=alarm.reason,
        error=alarm.error,
    )


def trial_alarm(now: float) -> Alarm:
    """The alarm with which the user tests the notifications."""
    key, reason = Key(Kind.SWARM, ""), "this is a test alarm"
    return Alarm(rule="", subject_id="", key=key, name="test", severity="warn", reason=reason, since=now)


class DeliveryFailed(BackendError):
    """``retry_after`` is the least number of seconds to wait. ``is_final`` means that this message can never arrive."""

    def __init__(self, message: str, *, hint: str = "", retry_after: float = 0.0, is_final: bool = False) -> None:
        super().__init__(message, hint=hint)
        self.retry_after, self.is_final = retry_after, is_final
