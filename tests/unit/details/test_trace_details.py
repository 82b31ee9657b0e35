"""The layout of a trace report."""

import pytest

from backends.model import Snapshot
from backends.probe.probes import NodeAccess
from backends.trace.report import HopResult, TracedPath, TraceHop, TraceReport
from tui.details.trace import trace_lines
from tui.render import RenderContext
from tui.text.span import plain


@pytest.mark.parametrize(("result", "above_hops"), [(HopResult.UNKNOWN, True), (HopResult.FAIL, False)])
def test_skipped_nodes_are_shown_next_to_an_unknown_verdict(result, above_hops):
    path = TracedPath("web", "db", (TraceHop("name", result, "evidence"),))
    report = TraceReport("web", "db:80", "Message.", (path,), nodes=(NodeAccess("n1", problem="no root access"),))
    text = "\n".join(map(plain, trace_lines(report, RenderContext(Snapshot(), 0.0), 80)))
    assert text.count("no root access") == 1
    assert (text.index("no root access") < text.index("Hops")) is above_hops
