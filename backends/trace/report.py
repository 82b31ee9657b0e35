"""What a trace found: the verdict, its cause and mend, and every hop with its evidence."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from backends.faults.fault import FaultLocation, NetworkFault
from backends.inside.probes import NodeAccess
from backends.redaction import redacted_text

#: Hop that decides: whether the connection was made.
PORT = "port"


class HopResult(StrEnum):
    """Result of one hop."""

    PASS = "pass"
    FAIL = "fail"
    UNKNOWN = "unknown"


class TraceVerdict(StrEnum):
    """Whether A reaches B."""

    REACHED = "reached"
    BLOCKED = "blocked"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class TraceHop:
    """One step on the way, and how its result is known."""

    name: str
    result: HopResult
    evidence: str
    details: tuple[str, ...] = ()
    """More lines of evidence."""
    ms: float = 0.0

    def __post_init__(self) -> None:
        object.__setattr__(self, "evidence", redacted_text(self.evidence))
        object.__setattr__(self, "details", tuple(map(redacted_text, self.details)))


@dataclass(frozen=True, slots=True)
class TracedPath:
    """The way from one replica of A to one of B."""

    source: str
    target: str
    hops: tuple[TraceHop, ...]
    fault: NetworkFault | None = None

    @property
    def verdict(self) -> TraceVerdict:
        """Returns what its hops say."""
        if self.fault is not None or any(hop.result is HopResult.FAIL for hop in self.hops):
            return TraceVerdict.BLOCKED
        reached = any(hop.name == PORT and hop.result is HopResult.PASS for hop in self.hops)
        return TraceVerdict.REACHED if reached else TraceVerdict.UNKNOWN


@dataclass(frozen=True, slots=True)
class TraceReport:
    """Answer to one trace."""

    source: str
    target: str
    """As they were meant, the port included."""
    message: str
    paths: tuple[TracedPath, ...] = ()
    """The one that is told of comes first."""
    also: str = ""
    """What else suffers from it."""
    seconds: float = 0.0
    nodes: tuple[NodeAccess, ...] = ()
    """How each node was entered, or why not."""
    at: float = field(default=0.0, compare=False)

    @property
    def first(self) -> TracedPath:
        """Returns the way that is told of."""
        return self.paths[0] if self.paths else TracedPath(self.source, self.target, ())

    @property
    def verdict(self) -> TraceVerdict:
        """Returns the worst of all ways."""
        verdicts = {one.verdict for one in self.paths}
        return next(
            (one for one in (TraceVerdict.BLOCKED, TraceVerdict.UNKNOWN) if one in verdicts or not verdicts),
            TraceVerdict.REACHED,
        )

    @property
    def fault(self) -> NetworkFault | None:
        """Returns what is to be mended."""
        return self.first.fault

    def record(self) -> dict[str, Any]:
        """Returns it as scripts get it."""
        fault = self.fault
        where = fault.where if fault is not None else FaultLocation("", self.first.source, self.first.target)
        return {
            "verdict": self.verdict.value,
            "cause": fault.cause.value if fault is not None else "",
            "sentence": self.message,
            "mend": fault.fix if fault is not None else "",
            "mend_on": fault.fix_on if fault is not None else "",
            "where": where.record(),
            "hops": [
                {"name": hop.name, "result": hop.result.value, "evidence": hop.evidence, "details": list(hop.details)}
                for hop in self.first.hops
            ],
            "also": self.also,
            "seconds": round(self.seconds, 2),
        }
