"""Traces, the doctor and the firewall simulation, run on the evidence that the lab tests recorded.

The expected results are those with which the lab test passed, so each fix is the command that the lab has checked.
"Recorded evidence" in CONTRIBUTING.md says how to record a test again.
"""

from __future__ import annotations

import pytest

from backends.faults.fault import FaultCause
from tests.evidence import store
from tests.evidence.replay import Player
from tests.unit.trace.test_constructed import CONSTRUCTED

_RECORDED = [(family, name) for family in store.FAMILIES for name in store.load(family)]
#: Lab tests and files. ``test_constructed`` stands in for some of those that need Caddy or IPVS.
_WITHOUT_RECORDING = {
    # It needs a kernel with IPVS, ESP and ebtables-legacy.
    "test_ipvs_fixes_walk",
    # Its subject is the access to nodes, which a replay does not run.
    "test_helper_containers_detect_each_firewall_and_find_nothing",
    # These need caddy-docker-proxy, which the lab cannot install.
    "test_fault_behind_caddy_is_named_and_its_fix_works",
    "test_error_that_caddy_logs_is_the_cause",
    "test_caddy_on_a_worker",
}


@pytest.mark.parametrize(("family", "name"), _RECORDED, ids=str)
def test_replay_names_the_cause_place_and_fix_of_the_lab(family: str, name: str) -> None:
    for diagnosis in store.diagnoses(family, name):
        player = Player(diagnosis)
        assert player.outcome() == diagnosis.outcome, f"requests without a recorded response: {player.unrecorded}"


def test_every_lab_test_has_a_recording() -> None:
    unmatched = store.lab_tests().symmetric_difference(_RECORDED)
    assert {
        (family, name) for family, name in unmatched if _WITHOUT_RECORDING.isdisjoint((family, name.split("[")[0]))
    } == set()


def test_every_cause_is_replayed() -> None:
    outcomes = (one.outcome for family, name in _RECORDED for one in store.diagnoses(family, name))
    recorded = {fault["cause"] for one in outcomes for fault in one.get("faults", ())}
    assert recorded | {one.cause for one in CONSTRUCTED.values()} == set(FaultCause)
