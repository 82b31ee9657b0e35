"""Complete doctor runs on the demo swarm, and their saved history."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import tests.fake  # noqa: F401  it registers the test scenes
from backends.diagnosis.doctor.examine import DoctorReport
from backends.diagnosis.doctor.history import first_seen, load_runs, save_run
from backends.diagnosis.faults.fault import FaultCause, NetworkFault
from backends.model import EngineInfo, Snapshot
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


def test_history_gives_first_seen_time(tmp_path: Path) -> None:
    # GIVEN a finding that came, went and came again
    path, snapshot = tmp_path / "doctor.json", Snapshot(engine=EngineInfo(id="e"))
    wrong = (NetworkFault(FaultCause.MTU, "Full packets are lost."),)
    for at, faults in ((1.0, wrong), (2.0, ()), (3.0, wrong), (4.0, wrong)):
        save_run(path, snapshot, DoctorReport(faults, at=at))

    # THEN it counts from the last time it came; another swarm has nothing to do with it
    runs = load_runs(path, snapshot)
    assert first_seen("Full packets are lost.", runs) == 3.0
    assert first_seen("Something new.", runs) is None
    assert load_runs(path, Snapshot(engine=EngineInfo(id="other"))) == ()


def test_damaged_history_file_is_ignored(tmp_path: Path) -> None:
    path = tmp_path / "doctor.json"
    path.write_text("{")
    assert load_runs(path, Snapshot()) == ()
