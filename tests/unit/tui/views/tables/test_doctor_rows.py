"""The doctor's summary rows agree with its findings."""

from __future__ import annotations

from backends.diagnosis.doctor.examine import DoctorReport
from tui.views.tables.network.doctor import DoctorResult


def test_a_failed_port_check_without_a_finding_is_called_unconfirmed() -> None:
    report = DoctorReport(port_checks={("a", "b", "4789 udp"): "lost", ("b", "a", "4789 udp"): "ok"})
    row = next(iter(DoctorResult(report=report).rows()))
    assert (row.symbol, row.text) == ("look", "1 of 2 port checks passed; the failures were not confirmed")
