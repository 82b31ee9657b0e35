"""Traces for a change that checks its own result."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, cast

from backends.diagnosis.faults.causes import FaultCause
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
    report = await trace(cast(Cluster, _WithSnapshot(cluster, snapshot)), source, address)
    fault = report.fault.cause.value if report.fault is not None else ""
    return TraceOutcome(
        is_reached=report.verdict is TraceVerdict.REACHED,
        fault=fault,
        is_lasting=report.fault is not None and report.fault.cause is FaultCause.MTU,
        message=report.message,
    )
