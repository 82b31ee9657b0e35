"""The result of a connectivity trace: whether the source reaches the target and, if not, the cause and fix.

Also lists each step of the path with its test results.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from backends.faults.fault import FaultLocation, NetworkFault
from backends.probe.probes import NodeAccess
from backends.redaction import redacted_text

#: The decisive hop: whether the connection succeeded.
PORT = "port"


class HopResult(StrEnum):
    PASS = "pass"
    FAIL = "fail"
    UNKNOWN = "unknown"


class TraceVerdict(StrEnum):
    """Whether the source of a network trace can reach the target."""

    REACHED = "reached"
    BLOCKED = "blocked"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class TraceHop:
    """Result of one step of a network trace, such as the DNS lookup or the connection, with its evidence."""

    name: str
    result: HopResult
    evidence: str
    details: tuple[str, ...] = ()
    """Additional lines of evidence."""
    ms: float = 0.0

    def __post_init__(self) -> None:
        object.__setattr__(self, "evidence", redacted_text(self.evidence))
        object.__setattr__(self, "details", tuple(map(redacted_text, self.details)))


@dataclass(frozen=True, slots=True)
class TracedPath:
    """Trace result for the path from one source replica to one target replica."""

    source: str
    target: str
    hops: tuple[TraceHop, ...]
    fault: NetworkFault | None = None

    @property
    def verdict(self) -> TraceVerdict:
        """Blocked if any hop failed, reached if the connection to the port succeeded, otherwise unknown."""
        if self.fault is not None or any(hop.result is HopResult.FAIL for hop in self.hops):
            return TraceVerdict.BLOCKED
        reached = any(hop.name == PORT and hop.result is HopResult.PASS for hop in self.hops)
        return TraceVerdict.REACHED if reached else TraceVerdict.UNKNOWN


@dataclass(frozen=True, slots=True)
class TraceReport:
    """Result of a network trace: whether the source reaches the target, with the hops of each tested path."""

    source: str
    target: str
    """The target as the user specified it, including the port."""
    message: str
    paths: tuple[TracedPath, ...] = ()
    """All tested paths, worst first."""
    impact: str = ""
    """Summary of other affected services and of the working paths."""
    seconds: float = 0.0
    nodes: tuple[NodeAccess, ...] = ()
    """How each node was accessed, or why it could not be."""
    at: float = field(default=0.0, compare=False)

    @property
    def first(self) -> TracedPath:
        """The tested network path with the worst result. The trace report shows this path's hops and fault."""
        return self.paths[0] if self.paths else TracedPath(self.source, self.target, ())

    @property
    def verdict(self) -> TraceVerdict:
        """Returns the worst verdict of all paths."""
        verdicts = {one.verdict for one in self.paths}
        return next(
            (one for one in (TraceVerdict.BLOCKED, TraceVerdict.UNKNOWN) if one in verdicts or not verdicts),
            TraceVerdict.REACHED,
        )

    @property
    def fault(self) -> NetworkFault | None:
        """The network fault found by the trace; ``None`` if there is none.

        A trace can test several pairs of replicas. This is the fault of the pair with the worst result.
        """
        return self.first.fault

    def record(self) -> dict[str, Any]:
        """Returns the report as a dictionary for JSON output."""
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
            "also": self.impact,
            "seconds": round(self.seconds, 2),
            "message": self.message,
            "fix": fault.fix if fault is not None else "",
            "fix_on": fault.fix_on if fault is not None else "",
        }
