"""Traces for a change that checks its own result."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, cast

from backends.diagnosis.faults.causes import CauseGroup, FaultCause
from backends.diagnosis.trace.report import TraceVerdict
from backends.diagnosis.trace.run import trace
from backends.model import Key, Snapshot
from backends.model.reachability import TraceOutcome
from backends.nodes.cluster_api import Cluster


@dataclass(frozen=True, slots=True)
class _WithSnapshot:
    """A cluster whose own snapshot may lack tasks that no screen shows."""

    cluster: Cluster
    snapshot: Snapshot

    def __getattr__(self, name: str) -> Any:
        return getattr(self.cluster, name)


async def reachability(cluster: Cluster, snapshot: Snapshot, source: Key, address: str) -> TraceOutcome:
    """A fault of the process at the address, such as a full backlog, says nothing against the network."""
    report = await trace(cast(Cluster, _WithSnapshot(cluster, snapshot)), source, address)
    cause = report.fault.cause if report.fault is not None else None
    if cause is None or cause.spec.group is CauseGroup.DESTINATION:
        return TraceOutcome(is_reached=report.verdict is TraceVerdict.REACHED, message=report.message)
    return TraceOutcome(fault=cause.value, is_lasting=cause is FaultCause.MTU, message=report.message)
