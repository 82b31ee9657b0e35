"""The examination as a whole, on the demo's swarm, and what is kept of it."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from backends.doctor.examine import DoctorReport
from backends.doctor.history import first_seen, load_runs, save_run
from backends.faults.fault import FaultCause, NetworkFault
from backends.model import EngineInfo, Snapshot
from tui import cli


def _doctor(capfd: pytest.CaptureFixture[str], *words: str) -> tuple[int, list[dict[str, object]]]:
    code = cli.main([*words, "doctor", "--json"])
    return code, [json.loads(line) for line in capfd.readouterr().out.splitlines()]


def test_scripts_get_an_object_per_finding_and_a_code(capfd: pytest.CaptureFixture[str]) -> None:
    code, found = _doctor(capfd, "--demo")
    assert code == 1
    by_cause = {one["cause"]: one for one in found if "cause" in one}
    assert by_cause["vxlan-blocked"]["where"] == {"node": "", "from": "manager-1", "to": "worker-1"}
    assert by_cause["no-common-network"]["mend"] == "docker service update --network-add shop_backend shop_web"


@pytest.mark.parametrize(("scene", "code"), [("empty", 0), ("worker", 3), ("no-quorum", 3)])
def test_a_healthy_swarm_is_0_and_no_answer_3(capfd: pytest.CaptureFixture[str], scene: str, code: int) -> None:
    assert _doctor(capfd, "--scene", scene) == (code, [])


def test_earlier_examinations_tell_since_when_something_is_wrong(tmp_path: Path) -> None:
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


def test_a_damaged_file_is_no_history(tmp_path: Path) -> None:
    path = tmp_path / "doctor.json"
    path.write_text("{")
    assert load_runs(path, Snapshot()) == ()
