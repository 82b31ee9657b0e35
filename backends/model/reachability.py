"""The result of a trace, for code that cannot depend on the diagnoses."""

from __future__ import annotations

from backends.model.base import Value


class TraceOutcome(Value, frozen=True, kw_only=True):
    """The result is unknown if it is neither reached nor has a fault."""

    is_reached: bool = False
    fault: str = ""
    """The ID of the cause."""
    is_lasting: bool = False
    """True if the fault cannot be one of a network that has only just been created."""
    message: str = ""
