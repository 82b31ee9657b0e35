"""The rules by which the differential test waits, or skips a comparison."""

import pytest

from tests.differential.compare import rejection_loops
from tests.differential.inventory import Inventory


@pytest.mark.parametrize(("desired", "busy"), [("ready", True), ("running", True), ("shutdown", False)])
def test_a_rejected_task_is_unsettled_until_the_swarm_has_handled_it(desired, busy):
    task = {"ServiceID": "s", "DesiredState": desired, "Status": {"State": "rejected"}}
    assert bool(Inventory(tasks={"t": task}).unsettled()) is busy


@pytest.mark.parametrize(("warned", "new", "loops"), [({"web"}, 15, ["s"]), ({"web"}, 1, []), (set(), 15, [])])
def test_a_loop_needs_a_warning_and_repeated_new_rejections(warned, new, loops):
    before, after = Inventory(tasks=dict.fromkeys(range(20))), Inventory(services={"s": {"Spec": {"Name": "web"}}})
    assert rejection_loops(warned, before, after, dict.fromkeys(range(20 + new), "s")) == loops


@pytest.mark.parametrize(("arguments", "busy"), [(["true"], True), ([], False)])
def test_a_one_shot_task_is_unsettled_while_it_runs(arguments, busy):
    spec = {"ContainerSpec": {"Args": arguments}}
    task = {"ServiceID": "s", "DesiredState": "running", "Status": {"State": "running"}, "Spec": spec}
    assert bool(Inventory(tasks={"t": task}).unsettled()) is busy
