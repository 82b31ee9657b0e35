"""Traces, ``why``, the doctor and the firewall simulation, run on the evidence that the lab tests recorded.

The expected results are those with which the lab test passed, so each fix is the command that the lab has checked.
"Recorded evidence" in CONTRIBUTING.md says how to record a test again.
"""

from __future__ import annotations

import re

import pytest

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.fix_plan import ShellFix, plan_fix
from backends.diagnosis.fix import FixEffect
from backends.diagnosis.trace.report import TraceHop
from backends.diagnosis.why.causes import ServiceCause
from backends.diagnosis.why.conclude import diagnose
from tests.evidence import cases, store
from tests.evidence.replay import Player
from tests.walk.packet_faults import W
from tests.walk.test_why_walk import FAULTS

_RECORDED = [(family, name) for family in store.FAMILIES for name in store.load(family)]
#: Its subject is the access to nodes, which a replay does not run.
_WITHOUT_RECORDING = "test_helper_containers_detect_each_firewall_and_find_nothing"
#: They give only advice, and need a hung engine.
_WITHOUT_COMMAND = {ServiceCause.ALLOCATOR_STUCK, ServiceCause.TASK_HANGS}
#: They read nothing but the snapshot. ``test_left_data_lab.py`` runs their commands.
_OF_DATA = {ServiceCause.DATA_LEFT_BEHIND, ServiceCause.VOLUME_SPLIT}
#: Only the diagnoses of services are recorded.
_OF_NODES = {f"test_fix_repairs_the_service[{id}]": fault for id, fault in FAULTS.items() if fault.name in (W, "")}


@pytest.fixture
def reworded(monkeypatch) -> None:
    """Makes our own sentences unreadable, so that a decision by their text fails. Also checks what fixes declare."""

    def reword(fault: NetworkFault) -> None:
        object.__setattr__(fault, "message", "?")
        object.__setattr__(fault, "evidence", ("?",) * len(fault.evidence))
        line = str(fault.fix)
        assert ("systemctl" in line) == (FixEffect.STOP_ENGINE in fault.fix.effects), line
        restarts = re.search(r"docker service (rollback|update .*--(?!label-))", line)
        assert not restarts or FixEffect.REPLACE_TASKS in fault.fix.effects, line
        assert set(re.findall(r"\b(?:MANAGER|NETWORK|PORT|SERVICE|TOKEN)\b", line)) == set(fault.fix.placeholders), line

    monkeypatch.setattr(NetworkFault, "__post_init__", reword)
    monkeypatch.setattr(TraceHop, "__post_init__", lambda hop: object.__setattr__(hop, "evidence", "?"))


@pytest.mark.usefixtures("reworded")
@pytest.mark.parametrize(("family", "name"), _RECORDED, ids=str)
def test_replay_names_the_cause_place_and_fix_of_the_lab(family: str, name: str) -> None:
    for diagnosis in store.diagnoses(family, name):
        player = Player(diagnosis)
        assert player.outcome() == diagnosis.outcome, f"requests without a recorded response: {player.unrecorded}"


def test_the_ui_runs_a_docker_exec_fix_as_the_lab_did() -> None:
    # GIVEN the fixes with docker exec, which the lab ran in a shell on their node
    recorded = [one for test in store.load("test_why_walk").values() for one in store.decoded(test)]
    with_exec = [one for one in recorded if "docker exec" in one.outcome["fix"]]
    assert with_exec
    for one in with_exec:
        # WHEN one is planned
        case = cases.case_of(one, Player(one).snapshot, [])
        planned = plan_fix(diagnose(case).explanation.fix, case.snapshot)
        # THEN it is the same command in the same place
        assert isinstance(planned, ShellFix), planned
        assert (planned.command, planned.node) == (one.outcome["fix"], one.outcome["fix_on"])


def test_every_lab_test_has_a_recording() -> None:
    unmatched = store.lab_tests().symmetric_difference(_RECORDED)
    assert {name for _, name in unmatched if not name.startswith(_WITHOUT_RECORDING)} - _OF_NODES.keys() == set()


def test_every_cause_is_replayed() -> None:
    outcomes = (one.outcome for family, name in _RECORDED for one in store.diagnoses(family, name))
    recorded = {fault["cause"] for one in outcomes for fault in one.get("faults", ())}
    assert recorded == set(FaultCause)


def test_every_cause_with_a_fix_is_tested() -> None:
    tests = (*store.load("test_why_walk").values(), *store.load(store.REAL_SOFTWARE).values())
    recorded = {one.outcome["cause"] for test in tests for one in store.decoded(test)}
    tested = recorded | _OF_DATA | {fault.cause for fault in _OF_NODES.values()}
    assert set(ServiceCause) - tested == _WITHOUT_COMMAND


@pytest.mark.parametrize("is_listed", [True, False])
def test_an_unpublished_port_on_a_node_whose_containers_are_unknown(is_listed: bool, monkeypatch) -> None:
    diagnosis = store.diagnoses("test_fixes_walk", "test_fix_works[missing nat rule]")[0]
    for _, fields in diagnosis.snapshots:
        fields.update({"containers": []} if is_listed else {"containers": [], "listed_on": []})
    monkeypatch.setattr("tests.evidence.diagnoses.trace_outcome", lambda report: report.fault)
    fault = Player(diagnosis).outcome()
    assert (fault.cause.value, "were not checked" in fault.message) == ("port-not-published", not is_listed)
