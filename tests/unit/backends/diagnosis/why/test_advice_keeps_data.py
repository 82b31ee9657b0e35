"""No fix may start a task without its data, or beside another writer."""

import dataclasses
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from backends.change.line import parse_line
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.fix_plan import plan_fix
from backends.diagnosis.faults.keeping_data import keeping_data
from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.trace.repairs import remedy_fix
from backends.diagnosis.trace.report import TraceReport
from backends.diagnosis.why.causes import ServiceCause
from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.queries import InspectQuery
from backends.model import Kind, MountSpec, Snapshot, Task, Volume
from backends.model.service import RolloutConfig
from backends.state.constraints import matching_nodes
from backends.state.data.advice import advised_rollback, advised_update
from backends.state.data.marks import marks
from backends.state.placement import placement
from backends.state.remedies import remedies
from tests.unit.backends.diagnosis.why.cases import NODES, NOW, case_of

VOLUME = MountSpec(type="volume", source="data", target="/data")
BIND = MountSpec(type="bind", source="/srv/db", target="/data")
OLD = Volume(name="data", node_id="n0", created=NOW - 9000)
OLD_TASK = Task(id="t0", service_id="s1", node_id="n1", slot=1, state="shutdown", created=NOW - 50)
REJECTED = {"state": "rejected", "container_id": ""}
RUNNING = {"state": "running", "desired_state": "running", "error": ""}


def with_data(mount=VOLUME, task=(), **fields):
    """The data is on ``w1``."""
    fields["snapshot"] = {"taken": NOW, **fields.get("snapshot", {})}
    return case_of(mounts=(mount,), task={"mounts": (mount,), "created": NOW - 9000, **dict(task)}, **fields)


def checked(case, command):
    return keeping_data(Fix.quoted(FixEffect.REPLACE_TASKS, f"docker service {command}"), case.snapshot)


def nodes_after(case, fix):
    """Returns the nodes that may run the service once ``fix`` is applied."""
    constraints, nodes = {*case.service.constraints}, {node.name: node for node in case.snapshot.nodes.values()}
    for request in (parse_line(step.command) for step in fix.steps):
        values = request.options.values
        constraints = constraints - {*values("constraint-rm")} | {*values("constraint-add")}
        if request.name in nodes:
            nodes[request.name] = replace(nodes[request.name], labels=dict(t.split("=") for t in values("label-add")))
    return [node.name for node in matching_nodes(nodes.values(), [*constraints])]


@pytest.mark.parametrize("mount", [VOLUME, BIND])
@pytest.mark.parametrize("flags", ["--force", "--network-add back", "--env-add 'A=b c'", "--limit-memory 1G"])
def test_a_restart_stays_with_the_data(mount, flags):
    # GIVEN a service that starts new tasks first, on any node
    rollout, tables = RolloutConfig(order="start-first"), {"network_mounts": {"n1": ()}}
    case = with_data(mount, RUNNING, running=1, update_config=rollout, snapshot=tables)
    # WHEN a fix replaces its task
    fix = checked(case, f"update {flags} app")
    # THEN the new one starts on the same node, after the old one has stopped
    assert nodes_after(case, fix) == ["w1"]
    assert parse_line(str(fix)).options.text("update-order") == "stop-first"
    assert "--label-add dnet-tui.pinned=node.hostname==w1" in str(fix)
    assert keeping_data(fix, case.snapshot) == fix


@pytest.mark.parametrize("availability", ["active", "drain"])
@pytest.mark.parametrize(
    "constraint", ["node.labels.db==yes", "node.role==wroker", "node.role==master", "engine.labels.a==b"]
)
def test_every_remedy_leads_to_the_data(constraint, availability):
    # GIVEN a service that no node accepts
    nodes = {"n1": replace(NODES["n1"], availability=availability)}
    case = with_data(constraints=(constraint,), snapshot={"nodes": nodes})
    # WHEN each remedy is applied, THEN only the node with the data can run it
    found = remedies(placement(case.service, case.snapshot), case.snapshot)
    assert {tuple(nodes_after(case, keeping_data(remedy_fix(one), case.snapshot))) for one in found} == {("w1",)}


def test_replicas_are_not_doubled_up_on_a_volume():
    case = with_data(task=RUNNING, replicas=2, max_per_node=1, constraints=("node.hostname==w1",))
    commands = [one.command for one in remedies(placement(case.service, case.snapshot), case.snapshot) if one.command]
    assert commands == ["docker service update --replicas 1 app"]


def test_why_applies_the_check():
    case = with_data(replicas=0, desired=0, task={"state": "shutdown", "error": "", "exit_code": 0})
    assert nodes_after(case, diagnose(case).explanation.fix) == ["w1"]


def test_the_node_that_a_rule_chose_stays_a_plain_constraint():
    fix = checked(with_data(), "update --constraint-add node.hostname==w1 app")
    assert str(fix) == "docker service update --constraint-add node.hostname==w1 app"


@pytest.mark.parametrize("is_marked", [True, False])
def test_a_missing_file_does_not_send_a_service_to_a_newer_or_retired_volume(is_marked):
    # GIVEN a crash loop on the original or chosen copy, and another volume on m1
    nodes = {"n1": replace(NODES["n1"], labels=marks(["data"], Snapshot(), NOW - 30) if is_marked else {})}
    copies = (replace(OLD, node_id="n1"), replace(OLD, created=NOW - 99000 if is_marked else NOW - 40))
    case = case_of(
        "cat: can't open '/data/a.txt': No such file or directory",
        mounts=(VOLUME,),
        task={"mounts": (VOLUME,)},
        files={},
        answers={InspectQuery("n0", Kind.VOLUME, "data"): {"Name": "data"}},
        snapshot={"nodes": nodes, "volumes": {one.id: one for one in copies}},
    )
    # THEN the file is missing from its data
    assert diagnose(case).explanation.cause is ServiceCause.NOT_IN_MOUNT


@pytest.mark.parametrize("holders", [(), NODES])
def test_a_label_for_a_node_that_may_lack_the_data_has_a_condition(holders):
    # GIVEN no history, and nodes that were not read or that each have a copy
    copies = (replace(OLD, node_id=id) for id in holders)
    known = {"volumes": {one.id: one for one in copies}, "listed_on": {(Kind.VOLUME, id): NOW for id in holders}}
    case = with_data(task={"created": NOW - 3}, constraints=("node.labels.db==yes",), snapshot=known)
    fix = keeping_data(remedy_fix(remedies(placement(case.service, case.snapshot), case.snapshot)[0]), case.snapshot)
    assert not fix
    assert "First make sure that the data in data is on" in fix.withheld.warning
    assert fix.warning.endswith(f"Only then run: {fix.withheld}")


@pytest.mark.parametrize(
    ("history", "advice"),
    [
        ({"created": NOW - 10}, ""),
        ({}, "had no data there. Only then run on w1: mkdir -p /srv/db"),
        (
            {"snapshot": {"tasks": {"t0": replace(OLD_TASK, container_id="c0", mounts=(BIND,), since=NOW)}}},
            "Restore it",
        ),
    ],
)
def test_a_bind_source_is_created_only_if_it_never_held_data(history, advice):
    spec = {"ContainerSpec": {"Mounts": [{"Type": "bind", "Source": "/srv/db", "Target": "/data"}]}}
    error, task = "bind source path does not exist: /srv/db", REJECTED | {"created": NOW - 10}
    found = diagnose(with_data(BIND, task, error=error, spec=spec, **history)).explanation
    assert (str(found.fix), advice in found.advice) == ("" if advice else "mkdir -p /srv/db", True)


def test_no_rule_overrides_task_history():
    assert not checked(with_data(), "update --constraint-add node.hostname==m1 app")


def test_a_move_is_left_to_the_move_command():
    fix = checked(with_data(), "update --constraint-add node.role==manager app")
    assert not fix
    assert "dnet-tui move app NODE" in fix.warning


@pytest.mark.parametrize("command", ["rollback app", "scale app=1"])
def test_commands_without_constraints_ask_for_a_pin(command):
    case = with_data()
    assert [request.pin_data for request in plan_fix(checked(case, command), case.snapshot).requests] == [True]


def test_a_hint_asks_for_a_pin_and_one_writer():
    case = with_data(task=RUNNING, running=1, update_config=RolloutConfig(order="start-first"))
    request = parse_line(advised_update("app", case.service, case.snapshot, "--force"))
    assert (request.pin_data, request.options.text("update-order")) == (True, "stop-first")


def test_the_only_visible_copy_gets_no_pin_without_history():
    fix = checked(with_data(task={"created": NOW - 3}, snapshot={"volumes": {OLD.id: OLD}}), "update --force app")
    assert str(fix) == "dnet-tui do --pin-data -- docker service update --force app"


def test_a_restart_waits_until_every_node_has_the_shared_volume():
    nfs = Volume(name="data", node_id="n1", options={"type": "nfs"})
    known = {"volumes": {nfs.id: nfs}, "listed_on": {(Kind.VOLUME, id): NOW for id in NODES}}
    fix = checked(with_data(replace(VOLUME, external=True), RUNNING, snapshot=known), "update --force app")
    assert not fix
    assert fix.warning.startswith("First create the shared volume data on m1")


def test_a_crash_loop_hides_where_the_data_is():
    assert parse_line(str(checked(with_data(task={"created": NOW - 3}), "update --force app"))).pin_data


def test_a_rollback_may_remove_the_constraint():
    case = with_data(constraints=("node.hostname==w1",))
    assert parse_line(str(checked(case, "rollback app"))).pin_data
    assert parse_line(advised_rollback(case.service, case.snapshot)).pin_data


@pytest.mark.parametrize("mount", [replace(VOLUME, external=True), BIND])
def test_storage_that_may_be_shared_is_left_to_the_plan(mount):
    fix = checked(with_data(mount, RUNNING), "update --publish-add PORT --force app")
    assert str(fix) == "dnet-tui do --pin-data -- docker service update --publish-add PORT --force app"
    assert "may have local data on w1" in fix.warning


@pytest.mark.parametrize(("mount", "reads"), [(replace(VOLUME, external=True), 1), (BIND, 1), (VOLUME, 0)])
async def test_a_trace_asks_the_nodes_about_unknown_storage(mount, reads):
    # GIVEN a fix for a service whose storage turns out to be shared
    cluster = Mock(snapshot=with_data(mount, RUNNING).snapshot)
    nfs = Volume(name="data", node_id="n0", options={"type": "nfs"})

    async def read_storage(nodes, connects, limit):
        assert (nodes, connects) == ({cluster.snapshot.node_id, "n1"}, False)
        cluster.snapshot = dataclasses.replace(
            cluster.snapshot, volumes={nfs.id: nfs}, network_mounts={"n0": ("/srv",)}
        )

    cluster.read_storage = AsyncMock(side_effect=read_storage)
    fix = Fix.of(FixEffect.REPLACE_TASKS, "docker service update --force app")
    fault = NetworkFault(FaultCause.NO_COMMON_NETWORK, "", fix=fix)
    # WHEN the report is completed, THEN only a volume that is declared local gets a pin
    report = await TraceReport("a", "b", "", remarks=(fault,)).keeping_data(cluster)
    assert (cluster.read_storage.await_count, report.remarks[0].fix == fix) == (reads, bool(reads))


BRIEF = {"created": NOW - 3}
EARLIER = {"tasks": {"t0": OLD_TASK}}


@pytest.mark.parametrize(
    "command", ["update --mount-rm /data", "update --mount-add type=volume,source=other,target=/data", "rollback"]
)
@pytest.mark.parametrize(
    ("task", "fields", "is_offered"),
    [
        pytest.param({}, {}, False, id="it ran"),
        pytest.param({}, {"mount": replace(VOLUME, filesystem="nfs")}, False, id="it ran on shared storage"),
        pytest.param(BRIEF, {}, False, id="a crash loop replaced the history"),
        pytest.param(BRIEF | REJECTED, {}, False, id="rejected tasks replaced the history"),
        pytest.param(BRIEF, {"created": NOW - 3}, False, id="it may continue a removed service"),
        pytest.param(BRIEF | REJECTED, {"created": NOW - 3}, True, id="it never started"),
        pytest.param(BRIEF, {"snapshot": EARLIER}, True, id="it fails since it got the mount"),
        pytest.param(BRIEF, {"snapshot": EARLIER | {"volumes": {OLD.id: OLD}}}, False, id="the volume is older"),
        pytest.param({}, {"labels": {"dnet-tui.disposable": "true"}}, True, id="disposable"),
    ],
)
def test_a_fix_unmounts_only_what_is_known_to_hold_no_data(command, task, fields, is_offered):
    case = with_data(task=task, previous_mounts=(), **fields)
    fix = checked(case, f"{command} app")
    assert bool(fix) is is_offered
    assert is_offered or "can do without the data in data. Only then run: " in fix.warning
    assert parse_line(advised_rollback(case.service, case.snapshot)).pin_data is not is_offered


@pytest.mark.parametrize("fields", ["source=data,volume-subpath=new", "type=bind,source=/srv/db/new"])
def test_a_part_of_the_store_is_another_source(fields):
    case = with_data(BIND if "bind" in fields else VOLUME)
    assert not checked(case, f"update --mount-add {fields},target=/data app")


def test_a_mount_may_get_other_options():
    assert checked(with_data(), "update --mount-rm /data --mount-add type=volume,source=data,target=/db app")


def test_an_engine_restart_names_the_services_at_risk():
    fix = Fix.of(FixEffect.STOP_ENGINE, "systemctl restart docker").on("w1")
    assert "pin app to w1" in keeping_data(fix, with_data(task=RUNNING).snapshot).warning


@pytest.mark.parametrize(
    "fields",
    [
        {"mount": replace(VOLUME, read_only=True)},
        {"mount": replace(VOLUME, filesystem="nfs")},
        {"mount": MountSpec(type="bind", source="/var/run/docker.sock", target="/s")},
        {"labels": {"dnet-tui.disposable": "true"}},
        {"constraints": ("node.role==worker",)},
    ],
)
def test_no_false_alarms(fields):
    fix = checked(with_data(**fields), "update --force app")
    assert (str(fix), fix.warning) == ("docker service update --force app", "")


@pytest.mark.parametrize(("replicas", "stops_first"), [(1, True), (2, False)])
def test_the_only_writer_of_shared_storage_stops_first(replicas, stops_first):
    order = RolloutConfig(order="start-first")
    case = with_data(replace(VOLUME, filesystem="nfs"), RUNNING, update_config=order, running=1, replicas=replicas)
    assert ("stop-first" in checked(case, f"update --force {case.service.name}").steps[0].command) is stops_first


def test_a_stopped_service_is_started_only_after_its_old_task_has_ended():
    case = with_data(task=RUNNING | {"desired_state": "remove"}, replicas=0)
    assert "old tasks" in checked(case, f"scale {case.service.name}=1").warning
