"""The result of one check of a running task."""

from __future__ import annotations

from typing import NamedTuple

from backends.diagnosis.why.causes import ServiceCause
from backends.diagnosis.why.diagnosis import Explanation


class CheckResult(NamedTuple):
    """All fields are empty if the check does not apply, or if a read has failed, which is reported anyway."""

    in_order: str = ""
    problem: Explanation | None = None
    doubts: tuple[str, ...] = ()
    """What it has noticed, without being sure that it is a problem."""
    unknown: str = ""
    """What it could not find out, although its reads have succeeded."""


def vagueness(explanation: Explanation) -> tuple[bool, bool]:
    """Sorts the most useful problem first."""
    return not explanation.confirmed, explanation.cause in (ServiceCause.REPEATED_ERROR, ServiceCause.UNREACHABLE)
