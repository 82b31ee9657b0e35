"""A diagnosis claims no more than its evidence shows, its fix does no harm, and it only reads."""

import asyncio
import logging
import socket
import subprocess
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from backends.diagnosis.fix import FixEffect
from backends.diagnosis.why import fixes, queries
from backends.diagnosis.why.case import Unanswered
from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.nodes import NodeContact, diagnose_node, explain_outage
from backends.diagnosis.why.queries import ContainerFile, InspectQuery, NodeOutputQuery, RunningContainersQuery
from backends.diagnosis.why.run import diagnose_services
from backends.model import STACK_LABEL, Container, Kind, MountSpec, Node, Service, Snapshot, Task
from backends.model.container import ContainerMount
from backends.state.remedies import successor
from tests.unit.backends.diagnosis.why.cases import NODES, NOW, case_of
from tests.unit.backends.diagnosis.why.test_conclude import template, updated
from tests.unit.backends.diagnosis.why.test_program import ends
from tui.app import cli


def mounted(source, read_only=False):
    kind = "bind" if source.startswith("/") else "volume"
    spec = {"ContainerSpec": {"Mounts": [{"Type": kind, "Source": source, "Target": "/data", "ReadOnly": read_only}]}}
    return {"mounts": (MountSpec(type=kind, source=source, target="/data", read_only=read_only),), "spec": spec}


def beside(source="other", node="n1", **fields):
    other = Service(id="s2", name="db", image="db:1", replicas=1, mounts=mounted(source)["mounts"], **fields)
    task = Task(id="t9", service_id="s2", node_id=node, slot=1, state="running", desired_state="running")
    return {"snapshot": {"services": {"s2": other}, "tasks": {"t9": task}}}


def containers(*images):
    mounts = (ContainerMount(type="bind", source="/srv/pg"),)
    found = tuple(Container(id="c", name="old", image=image, mounts=mounts) for image in images)
    return {"answers": {RunningContainersQuery("n1"): found}}


LOCK, DENIED = 'FATAL: lock file "/data/a.pid" already exists', "open /data/x: permission denied"
LOCKED = mounted("/srv/pg") | {"files": {"/data/a.pid": ContainerFile(True)}}
OWNED = {"user": "472", "files": {"/data": ContainerFile(True, True, 0o700)}}
PINNED = {"constraints": ("node.hostname==w1",)}
NO_SOURCE = mounted("/srv/pg") | {"error": "bind source path does not exist: /srv/pg"}
ON_MANAGER = {"answers": {NodeOutputQuery("n0", ("stat", "-Lc%f", "--", "/srv/pg")): "41ed\n"}}
RAN_THERE = {
    "snapshot": {"tasks": {"t0": Task(id="t0", service_id="s1", node_id="n0", container_id="c0", state="shutdown")}},
    "answers": {InspectQuery("", Kind.TASK, "t0"): {"Spec": NO_SOURCE["spec"]}},
}
HALF_FULL = {
    "answers": {NodeOutputQuery("n1", ("df", one, "/var/lib/docker")): "x 8 4 4 50% /" for one in ("-Pk", "-Pi")}
}
STAGING = beside(env=("POSTGRES_DB=production",)) | {"env": ("DB_HOST=db", "DB_NAME=staging")}
OLD_DATA = mounted("pg") | {"previous_image": "app:15", "files": {"/data/PG_VERSION": ContainerFile(True, start=b"14")}}
FOREIGN = beside(labels={STACK_LABEL: "bank"}) | {"answers": {queries.SecretNamesQuery(""): ("bank_token",)}}


@pytest.mark.parametrize(
    ("log", "fields", "confirmed", "fix"),
    [
        (LOCK, LOCKED | containers(), True, "-delete"),
        (LOCK, LOCKED, False, ""),
        (LOCK, LOCKED | containers() | beside("/srv/pg/"), False, ""),
        (LOCK, LOCKED | containers() | beside("/srv/pg", "n0"), False, ""),
        (LOCK, LOCKED | containers("backup"), False, ""),
        (LOCK, LOCKED | containers("app:0"), True, "docker stop old"),
        ("ERROR ORA-28000: the account is locked", LOCKED | containers("app:0"), False, ""),
        (DENIED, OWNED | mounted("/var/lib/app"), True, "chown"),
        (DENIED, OWNED | mounted("/var/lib/containerd"), True, "--user"),
        (DENIED, OWNED | mounted("/etc/letsencrypt"), True, "--user"),
        (DENIED, OWNED | mounted("/srv/a", read_only=True), True, "--user"),
        (DENIED, OWNED | mounted("/srv/a") | beside("/srv/a/db"), True, "--user"),
        ('FATAL: database "staging" does not exist', STAGING, True, ""),
        ("DATABASE_URL_2 is not set", {"env": ("DATABASE_URL_1=a",)}, True, "_2=VALUE"),
        ("", NO_SOURCE, True, "mkdir"),
        ("", NO_SOURCE | ON_MANAGER, True, "==m1"),
        ("", NO_SOURCE | RAN_THERE, True, "==m1"),
        ("", NO_SOURCE | ON_MANAGER | PINNED, True, ""),
        ("ERROR cannot read mount kv: 403 permission denied", {}, False, ""),
        ("mount: permission denied", {}, False, "SYS_ADMIN"),
        ("open /data/x: read-only file system", mounted("/", read_only=True), True, ""),
        ("open /data/x: read-only file system", mounted("a", read_only=True) | {"spec": {}}, True, ""),
        ("ERROR missing table [USER_ROLES]", {}, False, ""),
        ("write /a: no space left on device", HALF_FULL, False, ""),
        ("files are incompatible with server: initialized by PostgreSQL version 14", OLD_DATA, True, "app:14"),
        ("This node is not a swarm manager", mounted("a") | PINNED, True, ""),
        ("", ends("su", "app", "-c", "cd /a; php-fpm"), True, '"cd /a; php-fpm -F"'),
        ("cat: /run/secrets/token: No such file", FOREIGN, True, "--secret-add token"),
        ("open /app/a.log: no such file", {"workdir": "/app"}, False, ""),
    ],
)
def test_certainty_and_fix(log, fields, confirmed, fix):
    result = diagnose(case_of(*log.splitlines(), **fields)).explanation
    assert (result.confirmed, bool(result.fix), fix in str(result.fix)) == (confirmed, bool(fix), True), result


def test_secrets_in_files_and_log_options_stay_hidden():
    files = dict.fromkeys(("/s.sh", "/a.yml"), ContainerFile(True, mode=0o755, start=b"app --password=Hunter2Hunter &"))
    driver = {"LogDriver": {"Name": "splunk", "Options": {"splunk-token": "Hunter2Hunter", "a": "b"}}}
    for case in (
        case_of(files=files, **ends("/s.sh")),
        case_of("yaml: line 1: error parsing /a.yml", files={"/a.yml": ContainerFile(True, start=b"Hunter2")}),
        case_of(error="unknown log opt 'a'", spec=driver, log_driver="splunk"),
    ):
        assert "Hunter2" not in repr(diagnose(case))


@pytest.mark.parametrize("answer", [{}, Unanswered("timed out"), Unanswered("timed out", True, True)])
def test_an_unreadable_container_confirms_no_generic_cause(answer):
    case = case_of(error="unhealthy container", answers={InspectQuery("n1", Kind.CONTAINER, "c1"): answer})
    assert not diagnose(case).explanation.confirmed


@pytest.mark.parametrize(("previous", "helps"), [(template("A=1"), False), (mounted("a")["spec"], True)])
def test_rollback_needs_a_related_change(previous, helps):
    task = case_of(error="failed to mount local volume: connection refused").task
    assert bool(diagnose(replace(updated(template(), previous=previous), task=task)).explanation.fix) == helps


async def test_a_namesake_is_no_certain_successor():
    old = Node(id="a", hostname="h", state="down", address="192.0.2.1", created=1, updated=5)
    down, ready = (
        Snapshot(nodes={"a": old, "b": Node(id="b", hostname="h", state=state, created=9)})
        for state in ("down", "ready")
    )
    assert successor(old, down) is None
    assert not (await diagnose_node(Mock(snapshot=ready), "a")).explanation.confirmed


def test_a_refused_port_restarts_nothing():
    assert str(explain_outage(case_of().snapshot, NODES["n1"], NodeContact("refused")).fix) == "systemctl start docker"


@pytest.fixture
def cluster(monkeypatch):
    for query in queries.Query.__subclasses__():
        monkeypatch.setattr(query, "fetch", AsyncMock(return_value=None))
    return Mock(
        snapshot=case_of(error="No such image: app:1").snapshot, engine_at=AsyncMock(), nodes=None, clock=lambda: NOW
    )


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("stages.allocation.RULES", "pull-failed"),
        ("queries.LogQuery.fetch", "pull-failed"),
        ("conclude.explain", "unexplained"),
    ],
)
async def test_a_bug_is_reported_and_fails_only_tests(cluster, monkeypatch, name, cause):
    bug = Mock(side_effect=KeyError)
    monkeypatch.setattr(f"backends.diagnosis.why.{name}", (bug,) if name.endswith("RULES") else bug)
    with pytest.raises(ExceptionGroup):
        await diagnose_services(cluster, ["s1"])
    monkeypatch.setattr(logging.getLogger("backends.diagnosis.why.case"), "filters", [])
    (result,) = await diagnose_services(cluster, ["s1"])
    assert (str(result.explanation.cause), "internal error" in result.unchecked[0]) == (cause, True)


async def test_the_background_asks_a_registry_once_and_dials_no_node(cluster, monkeypatch):
    rules = (lambda case: case.ask(queries.GossipPortQuery("", "n1")) or None,)
    monkeypatch.setattr("backends.diagnosis.why.stages.allocation.RULES", rules)
    for connects, counts in ((False, (1, 0)), (False, (1, 0)), (True, (3, 1))):
        await diagnose_services(cluster, ["s1"], connects=connects)
        assert (queries.RegistryQuery.fetch.call_count, queries.GossipPortQuery.fetch.call_count) == counts


async def test_waiting_for_a_node_leaves_time_for_the_reads_that_replace_it(cluster, monkeypatch):
    deadlines = Mock(wraps=asyncio.timeout_at)
    monkeypatch.setattr(asyncio, "timeout_at", deadlines)
    started = asyncio.get_running_loop().time()
    await diagnose_services(cluster, ["s1"], limit=600)
    assert min(call.args[0] for call in deadlines.call_args_list) >= started + 605


def test_the_demo_dials_nothing(monkeypatch):
    unix, connect = socket.socket.connect, Mock(side_effect=OSError)
    monkeypatch.setattr(
        socket.socket, "connect", lambda s, to: (unix if s.family == socket.AF_UNIX else connect)(s, to)
    )
    assert cli.main(["--scene", "demo", "why", "--timeout", "60"]) == 1
    connect.assert_not_called()


def test_a_slow_diagnosis_does_not_cost_check_its_status(monkeypatch):
    command = ["--scene", "demo", "check", "replicas", "--timeout", "60"]
    status = cli.main(command)
    monkeypatch.setattr("tui.headless.check._DIAGNOSIS_RESERVE", 59)
    monkeypatch.setattr("backends.diagnosis.why.run.diagnose_services", lambda *_, **__: asyncio.Event().wait())
    assert cli.main(command) == status != 3


@pytest.mark.parametrize("name", ["*.pid", "?.pid", "[a].pid", "\\a.pid"])
def test_a_fix_for_a_file_does_not_treat_its_name_as_a_pattern(tmp_path, name):
    for each in (name, "a.pid"):
        (tmp_path / each).touch()
    case = case_of(**mounted(str(tmp_path)))
    fix = fixes.on_file(case, case.service.mounts[0], f"/data/{name}", FixEffect.DELETE_FILE, "-delete")
    subprocess.run(["sh", "-c", str(fix)], check=True)
    assert [path.name for path in tmp_path.iterdir()] == ["a.pid"]
