"""Complete doctor runs on the demo swarm, and their saved history."""

from __future__ import annotations

import asyncio
import itertools
import json
from dataclasses import replace
from pathlib import Path

import pytest

import tests.fake  # noqa: F401  it registers the test scenes
from backends.diagnosis.doctor.examine import DoctorReport, examine, lasting
from backends.diagnosis.doctor.history import changes_since, first_seen, load_runs, save_run
from backends.diagnosis.faults.causes import DoctorCheck, FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.model import EngineInfo, Snapshot
from backends.nodes.probe.probes import NodeProbePool
from tui.app import cli


def _doctor(capfd: pytest.CaptureFixture[str], *argv: str) -> tuple[int, list[dict[str, object]]]:
    code = cli.main([*argv, "doctor", "--json"])
    return code, [json.loads(line) for line in capfd.readouterr().out.splitlines()]


def test_json_has_one_object_per_finding(capfd: pytest.CaptureFixture[str]) -> None:
    code, records = _doctor(capfd, "--demo")
    assert code == 1
    by_cause = {record["cause"]: record for record in records if "cause" in record}
    assert by_cause["vxlan-blocked"]["where"] == {"node": "", "from": "manager-1", "to": "worker-1"}
    fault = by_cause["no-common-network"]
    assert fault["fix"] == "docker service update --network-add shop_backend shop_web"
    # THEN the released field names still work
    assert (fault["mend"], fault["mend_on"], fault["sentence"]) == (fault["fix"], fault["fix_on"], fault["message"])


@pytest.mark.parametrize(("scene", "code"), [("empty", 0), ("worker", 3), ("no-quorum", 3)])
def test_exit_code_is_0_when_healthy_and_3_when_unknown(
    capfd: pytest.CaptureFixture[str], scene: str, code: int
) -> None:
    assert _doctor(capfd, "--scene", scene) == (code, [])


def _demo_report(monkeypatch, request, *options) -> DoctorReport:
    """Runs the doctor on the demo cluster, with ``request`` in place of ``NodeProbePool.request``."""
    reports = []

    async def examine_and_keep(cluster):
        reports.append(await examine(cluster))
        return reports[0]

    monkeypatch.setattr(NodeProbePool, "request", request)
    monkeypatch.setattr("tui.headless.doctor.examine", examine_and_keep)
    cli.main(["--demo", *options, "doctor"])
    (report,) = reports
    return report


@pytest.mark.parametrize(("lost", "is_checked"), [({0}, True), ({1}, True), ({0, 1}, False), ({1, 2}, False)], ids=str)
def test_a_node_that_does_not_respond_is_tested_again_and_never_passes(monkeypatch, lost, is_checked):
    captures = itertools.count()

    async def request(pool, node_id, kind, do, request=NodeProbePool.request, **values):
        is_counted = do == "sniff" and pool._cluster.snapshot.node_name(node_id) == "worker-1"
        if is_counted and next(captures) in lost:
            return None
        return await request(pool, node_id, kind, do, **values)

    # WHEN the node with the blocked port does not respond to some of its packet captures
    report = _demo_report(monkeypatch, request)
    # THEN the port is found, or the node is reported as not checked
    assert (DoctorCheck.PORTS.label in report.passed) == is_checked
    assert DoctorCheck.VXLAN.label not in report.passed
    if is_checked:
        assert [result for result in report.port_checks.values() if result != "ok"] == ["filtered"]
        assert FaultCause.VXLAN_BLOCKED in {fault.cause for fault in report.faults}
    assert report.nodes["worker-1"].problem == ("" if is_checked else "it did not respond to the tests")


@pytest.mark.parametrize("operation", ["ping", "resolve"])
@pytest.mark.parametrize("hangs", [True, False])
def test_a_ping_or_lookup_without_a_response_is_reported_but_a_failed_one_is_not(monkeypatch, operation, hangs):
    async def request(pool, node_id, kind, do, request=NodeProbePool.request, **values):
        if do == operation and pool._cluster.snapshot.node_name(node_id) == "worker-1":
            return await asyncio.sleep(60 if hangs else 0)
        return await request(pool, node_id, kind, do, **values)

    monkeypatch.setattr("backends.diagnosis.faults.rules.faults", lambda _: ())  # such as the demo's node that is down
    # In the default scene, a task may end between the listing and its lookup.
    report = _demo_report(monkeypatch, request, "--scene", "quiet")

    assert report.nodes["worker-1"].problem == ("it did not respond to the tests" if hangs else "")
    assert (DoctorCheck.PORTS.label in report.passed) is not hangs
    assert (DoctorCheck.DNS.label in report.passed) == (operation == "ping" and not hangs)
    assert (DoctorCheck.MTU.label in report.passed) == (operation == "resolve" and not hangs)


def test_dns_does_not_pass_while_a_node_is_down_and_its_results_are_ignored(monkeypatch):
    assert DoctorCheck.DNS.label not in _demo_report(monkeypatch, NodeProbePool.request).passed


def test_history_gives_first_seen_time(tmp_path: Path) -> None:
    # GIVEN a finding that came, went and came again
    path, snapshot = tmp_path / "doctor.json", Snapshot(engine=EngineInfo(id="e"))
    wrong = (NetworkFault(FaultCause.MTU, "Full packets are lost."),)
    for at, faults in ((1.0, wrong), (2.0, ()), (3.0, wrong), (4.0, wrong)):
        save_run(path, snapshot, DoctorReport(faults, at=at))

    # THEN it counts from the last time it came; another swarm has nothing to do with it
    runs = load_runs(path, snapshot)
    assert first_seen(replace(wrong[0], message="Reworded."), runs) == 3.0
    assert first_seen(replace(wrong[0], where=FaultLocation("other")), runs) is None
    assert load_runs(path, Snapshot(engine=EngineInfo(id="other"))) == ()


def test_history_of_version_1_keeps_its_first_seen_times(tmp_path: Path) -> None:
    # GIVEN a file that 0.17.2 wrote
    path, snapshot = tmp_path / "doctor.json", Snapshot(engine=EngineInfo(id="e"))
    path.write_bytes(Path(__file__).with_name("doctor-0.17.2.json").read_bytes())
    fault = NetworkFault(FaultCause.NODE_DOWN, "w1 is down.", FaultLocation("w1"))
    assert changes_since(load_runs(path, snapshot)[0], [fault]) == (0, 1)

    # WHEN a run is added, and the message changes afterwards THEN the fault is as old as before
    save_run(path, snapshot, DoctorReport((fault,), at=4.0))
    runs, reworded = load_runs(path, snapshot), replace(fault, message="w1 is down: heartbeat failure.")
    assert (first_seen(reworded, runs), changes_since(runs[0], [reworded])) == (2.0, (0, 0))


_CUT = NetworkFault(FaultCause.FIREWALL, "", scope=("a", "b"), paths=frozenset({("a", "b")}))
_STALE = NetworkFault(FaultCause.STALE_NEIGHBOUR, "", FaultLocation("a"), address="10.0.1.2")


@pytest.mark.parametrize(
    ("second", "is_reported"),
    [
        (replace(_STALE, message="Reworded."), True),
        (replace(_STALE, address="10.0.1.3"), False),
        (replace(_CUT, scope=("", "b"), paths=_CUT.paths | {("c", "b")}), True),
        (replace(_CUT, scope=("c", "b"), paths=frozenset({("c", "b")})), False),
        (replace(_CUT, cause=FaultCause.MTU), False),
        (NetworkFault(FaultCause.NODE_DOWN, "", FaultLocation("b")), True),
    ],
)
def test_second_round_drops_only_what_may_be_transient(second: NetworkFault, is_reported: bool) -> None:
    assert list(lasting([_CUT, _STALE], [second])) == [second] * is_reported


def test_damaged_history_file_is_ignored(tmp_path: Path) -> None:
    path = tmp_path / "doctor.json"
    path.write_text("{")
    assert load_runs(path, Snapshot()) == ()
