"""The layout of a trace report."""

import pytest

from backends.diagnosis.trace.report import HopResult, TracedPath, TraceHop, TraceReport
from backends.model import Snapshot
from backends.nodes.probe.probes import NodeAccess
from tui.text.span import plain
from tui.views.details.trace import trace_lines
from tui.views.render import RenderContext


@pytest.mark.parametrize(("result", "above_hops"), [(HopResult.UNKNOWN, True), (HopResult.FAIL, False)])
def test_skipped_nodes_are_shown_next_to_an_unknown_verdict(result, above_hops):
    path = TracedPath("web", "db", (TraceHop("name", result, "evidence"),))
    report = TraceReport("web", "db:80", "Message.", (path,), nodes=(NodeAccess("n1", problem="no root access"),))
    text = "\n".join(map(plain, trace_lines(report, RenderContext(Snapshot(), 0.0), 80)))
    assert text.count("no root access") == 1
    assert (text.index("no root access") < text.index("Hops")) is above_hops
