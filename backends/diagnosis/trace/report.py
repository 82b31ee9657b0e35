"""The result of a connectivity trace: whether the source reaches the target and, if not, the cause and fix.

Also lists each step of the path with its test results.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.faults.keeping_data import fault_keeping_data, read_data, restarted_by
from backends.diagnosis.fix import NO_FIX
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe.probes import NodeAccess
from backends.util.redaction import redacted_text

#: The decisive hop: whether the connection succeeded.
PORT = "port"
ONLY_NEW = "only new connections were tested; one that the application already has may still be broken"


class HopResult(StrEnum):
    PASS = "pass"
    FAIL = "fail"
    UNKNOWN = "unknown"


class TraceVerdict(StrEnum):
    REACHED = "reached"
    BLOCKED = "blocked"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class TraceHop:
    """Result of one step of a connectivity test, such as the DNS lookup. ``evidence`` says what was observed."""

    name: str
    result: HopResult
    evidence: str
    details: tuple[str, ...] = ()
    """Additional lines of evidence."""
    ms: float = 0.0
    symptom: str = ""
    """What went wrong, if the result is unknown although the test ran."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "evidence", redacted_text(self.evidence))
        object.__setattr__(self, "symptom", redacted_text(self.symptom))
        object.__setattr__(self, "details", tuple(map(redacted_text, self.details)))


@dataclass(frozen=True, slots=True)
class TracedPath:
    """Result of a connectivity test from one container to another, hop by hop."""

    source: str
    target: str
    hops: tuple[TraceHop, ...]
    fault: NetworkFault | None = None
    remarks: tuple[NetworkFault, ...] = ()

    @property
    def verdict(self) -> TraceVerdict:
        """The result of the connectivity trace along this path.

        It is ``BLOCKED`` if any check failed, ``REACHED`` if connecting to the port succeeded, and ``UNKNOWN``
        otherwise.
        """
        if self.fault is not None or any(hop.result is HopResult.FAIL for hop in self.hops):
            return TraceVerdict.BLOCKED
        reached = any(hop.name == PORT and hop.result is HopResult.PASS for hop in self.hops)
        return TraceVerdict.REACHED if reached else TraceVerdict.UNKNOWN


FAULT_FIELDS = {
    "cause message": "One of the [causes](causes.md), and a sentence",
    "where[node from to]": "Names: the fault is on `node`, or between `from` and `to`",
    "fix fix_on": "A command, and the node to run it on; empty means a manager",
    "sentence": "Older name of `message`",
    "mend": "Older name of `fix`",
    "mend_on": "Older name of `fix_on`",
}
TRACE_FIELDS = {
    "seconds": "",
    "verdict": "`reached`, `blocked` or `unknown`",
    "also": "A sentence on everything that the fault affects, or on what was not tested",
    "hops[name result]": "The result is `pass`, `fail` or `unknown`",
    "hops[evidence details]": "What the test found, and further observations",
    "remarks[cause message fix fix_on]": "Other problems, which do not affect `verdict`",
    **FAULT_FIELDS,
}


@dataclass(frozen=True, slots=True)
class TraceReport:
    """Result of a connectivity trace: whether the source reaches the target, and each tested path's hops."""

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
    remarks: tuple[NetworkFault, ...] = ()
    """Problems that were found on the path, but do not stop this connection."""
    losses: tuple[str, ...] = ()
    """Signs of packet loss, as clauses for the message of a trace that succeeds."""

    async def keeping_data(self, cluster: Cluster) -> TraceReport:
        """Returns a copy whose fixes leave no data behind."""
        faults = (*(one.fault for one in self.paths), *self.remarks)
        await read_data(cluster, restarted_by(faults, cluster.snapshot), connects=False)
        snapshot = cluster.snapshot
        paths = (replace(one, fault=one.fault and fault_keeping_data(one.fault, snapshot)) for one in self.paths)
        return replace(
            self, paths=tuple(paths), remarks=tuple(fault_keeping_data(one, snapshot) for one in self.remarks)
        )

    @property
    def first(self) -> TracedPath:
        """The tested path with the worst result, or an empty path if nothing was tested."""
        return self.paths[0] if self.paths else TracedPath(self.source, self.target, ())

    @property
    def verdict(self) -> TraceVerdict:
        """The worst result among the tested network paths: ``BLOCKED``, else ``UNKNOWN``, else ``REACHED``.

        It is ``UNKNOWN`` if there are no paths.
        """
        verdicts = {one.verdict for one in self.paths} or {TraceVerdict.UNKNOWN}
        return next(
            (one for one in (TraceVerdict.BLOCKED, TraceVerdict.UNKNOWN) if one in verdicts),
            TraceVerdict.REACHED,
        )

    @property
    def fault(self) -> NetworkFault | None:
        """The network problem that the connectivity test found; ``None`` if there is none.

        If several pairs of replicas were tested, this is the problem of the pair with the worst result.
        """
        return self.first.fault

    def record(self) -> dict[str, Any]:
        """Returns the report as a dictionary for JSON output."""
        fault = self.fault
        fix = fault.fix if fault is not None else NO_FIX
        where = fault.where if fault is not None else FaultLocation("", self.first.source, self.first.target)
        return {
            "verdict": self.verdict.value,
            "cause": fault.cause.value if fault is not None else "",
            "sentence": self.message,
            "mend": str(fix),
            "mend_on": fix.node,
            "where": where.record(),
            "hops": [
                {"name": hop.name, "result": hop.result.value, "evidence": hop.evidence, "details": list(hop.details)}
                for hop in self.first.hops
            ],
            "also": self.impact,
            "remarks": [
                {"cause": one.cause.value, "message": one.message, "fix": str(one.fix), "fix_on": one.fix.node}
                for one in self.remarks
            ],
            "seconds": round(self.seconds, 2),
            "message": self.message,
            "fix": str(fix),
            "fix_on": fix.node,
        }
