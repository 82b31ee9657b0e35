"""The rules by which the differential test waits, or skips a comparison."""

import pytest

from backends.model.guard import GUARD_LABEL
from tests.differential.compare import mismatches, rejection_loops, unannounced_guards
from tests.differential.inventory import TASK_LABEL, Inventory
from tests.differential.markers import Markers


@pytest.mark.parametrize(("desired", "busy"), [("ready", True), ("running", True), ("shutdown", False)])
def test_rejected_task_is_unsettled_until_handled(desired, busy):
    task = {"ServiceID": "s", "DesiredState": desired, "Status": {"State": "rejected"}}
    assert bool(Inventory(tasks={"t": task}).unsettled()) is busy


@pytest.mark.parametrize(("warned", "new", "loops"), [({"web"}, 15, ["s"]), ({"web"}, 1, []), (set(), 15, [])])
def test_loop_needs_a_warning_and_repeated_rejections(warned, new, loops):
    before, after = Inventory(tasks=dict.fromkeys(range(20))), Inventory(services={"s": {"Spec": {"Name": "web"}}})
    assert rejection_loops(warned, before, after, dict.fromkeys(range(20 + new), "s")) == loops


@pytest.mark.parametrize(("arguments", "busy"), [(["true"], True), ([], False)])
def test_running_one_shot_task_is_unsettled(arguments, busy):
    spec = {"ContainerSpec": {"Args": arguments}}
    task = {"ServiceID": "s", "DesiredState": "running", "Status": {"State": "running"}, "Spec": spec}
    assert bool(Inventory(tasks={"t": task}).unsettled()) is busy


@pytest.mark.parametrize(("condition", "lost"), [("on-failure", True), ("none", True), ("any", False)])
def test_completed_task_loses_its_volume_only_if_it_held_its_slot(condition, lost):
    # With the condition "any" it stopped on a paused node, and its volume was released then.
    spec = {"RestartPolicy": {"Condition": condition}}
    old = {"ID": "old", "ServiceID": "s", "NodeID": "n", "CreatedAt": "1", "DesiredState": "shutdown", "Spec": spec}
    old["Status"] = {"State": "complete"}
    container = {"Name": "c", "State": "exited", "Labels": {TASK_LABEL: "old"}, "Mounts": {"a" * 64: "/data"}}
    before = Inventory(tasks={"old": old}, containers={("n", "c"): container})
    after = Inventory(tasks={"old": old, "new": old | {"ID": "new"}}, containers=before.containers)
    assert bool(mismatches([], before, after)) is lost


@pytest.mark.parametrize(
    ("node", "warned", "wrong"), [("a", 0, False), ("a", 1, True), ("b", 0, True), ("b", 1, False)]
)
def test_markers_tell_an_old_copy_from_the_current_one(tmp_path, node, warned, wrong):
    def running(id, on):
        task = {"ServiceID": "s", "Slot": 1, "NodeID": on, "DesiredState": "running", "Status": {"State": "running"}}
        task["Spec"] = {"ContainerSpec": {"Mounts": [{"Type": "volume", "Source": "v"}]}}
        nodes = {on: {"Description": {"Hostname": on}}}
        return Inventory({"s": {"Spec": {"Name": "db"}}}, {id: task}, nodes, volumes={(on, "v"): "v"})

    # GIVEN a replica that wrote on b, and then on a
    markers = Markers(lambda on, _: tmp_path / on)
    for on in "ba":
        (tmp_path / on).mkdir()
        markers.write(running("old", on))
    # WHEN it restarts THEN both a missing and a false warning are findings
    effects = [{"action": "abandon", "owner": "db.1", "name": "v", "certain": True}] * warned
    assert bool([*markers.mismatches(effects, running("old", "a"), running("new", node))]) is wrong


@pytest.mark.parametrize(
    ("volume", "row", "is_announced"),
    [("a" * 64, "a" * 12, True), ("a" * 64, "b" * 12, False), ("shop_database", "shop_databas", False)],
)
def test_a_guard_of_an_anonymous_volume_is_announced_by_its_short_name(volume, row, is_announced):
    after = Inventory(containers={"c": {"Labels": {GUARD_LABEL: ""}, "Mounts": [volume]}})
    assert (not unannounced_guards([("guards", row)], Inventory(), after)) is is_announced
