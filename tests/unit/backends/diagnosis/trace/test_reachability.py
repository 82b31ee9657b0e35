"""Which faults of a trace count against a network."""

from unittest.mock import AsyncMock, Mock

import pytest

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.trace import reachability
from backends.diagnosis.trace.report import TracedPath, TraceReport


@pytest.mark.parametrize(
    ("cause", "fault", "is_lasting"),
    [
        (FaultCause.MTU, "mtu", True),
        (FaultCause.VXLAN_BLOCKED, "vxlan-blocked", False),
        (FaultCause.NOT_LISTENING, "", False),
    ],
)
async def test_only_a_fault_on_the_way_counts(monkeypatch, cause, fault, is_lasting):
    path = TracedPath("web", "db", (), NetworkFault(cause, "?", FaultLocation()))
    monkeypatch.setattr(reachability, "trace", AsyncMock(return_value=TraceReport("web", "db", "?", (path,))))
    outcome = await reachability.reachability(Mock(), Mock(), Mock(), "10.0.1.5")
    assert (outcome.fault, outcome.is_lasting, outcome.is_reached) == (fault, is_lasting, False)
