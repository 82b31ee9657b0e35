"""What a trace found: the verdict, its cause and mend, and every hop with its evidence."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from backends.faults.fault import Fault, Where
from backends.inside.entrance import Entered
from backends.redaction import redacted_text

#: Hop that decides: whether the connection was made.
PORT = "port"


class Result(StrEnum):
    """Result of one hop."""

    PASS = "pass"
    FAIL = "fail"
    UNKNOWN = "unknown"


class Verdict(StrEnum):
    """Whether A reaches B."""

    REACHED = "reached"
    BLOCKED = "blocked"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Hop:
    """One step on the way, and how its result is known."""

    name: str
    result: Result
    evidence: str
    details: tuple[str, ...] = ()
    """More lines of evidence."""
    ms: float = 0.0

    def __post_init__(self) -> None:
        object.__setattr__(self, "evidence", redacted_text(self.evidence))
        object.__setattr__(self, "details", tuple(map(redacted_text, self.details)))


@dataclass(frozen=True, slots=True)
class Try:
    """The way from one replica of A to one of B."""

    source: str
    target: str
    hops: tuple[Hop, ...]
    fault: Fault | None = None

    @property
    def verdict(self) -> Verdict:
        """Returns what its hops say."""
        if self.fault is not None or any(hop.result is Result.FAIL for hop in self.hops):
            return Verdict.BLOCKED
        reached = any(hop.name == PORT and hop.result is Result.PASS for hop in self.hops)
        return Verdict.REACHED if reached else Verdict.UNKNOWN


@dataclass(frozen=True, slots=True)
class Report:
    """Answer to one trace."""

    source: str
    target: str
    """As they were meant, the port included."""
    sentence: str
    tries: tuple[Try, ...] = ()
    """The one that is told of comes first."""
    also: str = ""
    """What else suffers from it."""
    seconds: float = 0.0
    nodes: tuple[Entered, ...] = ()
    """How each node was entered, or why not."""
    at: float = field(default=0.0, compare=False)

    @property
    def first(self) -> Try:
        """Returns the way that is told of."""
        return self.tries[0] if self.tries else Try(self.source, self.target, ())

    @property
    def verdict(self) -> Verdict:
        """Returns the worst of all ways."""
        found = {one.verdict for one in self.tries}
        return next((one for one in (Verdict.BLOCKED, Verdict.UNKNOWN) if one in found or not found), Verdict.REACHED)

    @property
    def fault(self) -> Fault | None:
        """Returns what is to be mended."""
        return self.first.fault

    def record(self) -> dict[str, Any]:
        """Returns it as scripts get it."""
        fault = self.fault
        where = fault.where if fault is not None else Where("", self.first.source, self.first.target)
        return {
            "verdict": self.verdict.value,
            "cause": fault.cause.value if fault is not None else "",
            "sentence": self.sentence,
            "mend": fault.mend if fault is not None else "",
            "mend_on": fault.mend_on if fault is not None else "",
            "where": where.record(),
            "hops": [
                {"name": hop.name, "result": hop.result.value, "evidence": hop.evidence, "details": list(hop.details)}
                for hop in self.first.hops
            ],
            "also": self.also,
            "seconds": round(self.seconds, 2),
        }
