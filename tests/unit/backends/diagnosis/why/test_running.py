"""The examination of a task that runs."""

from dataclasses import replace

import pytest

from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.queries import (
    ContainerFile,
    InspectQuery,
    ListenersQuery,
    RunningContainersQuery,
    TimedLogQuery,
)
from backends.diagnosis.why.report import WhyEntry
from backends.diagnosis.why.usage import Disk, DisksQuery, Usage, UsageQuery, UsersQuery
from backends.model import (
    Kind,
    MountSpec,
    Network,
    PublishedPort,
    Resources,
    Service,
    ServiceNetwork,
    Task,
    TaskAttachment,
)
from tests.unit.backends.diagnosis.why.cases import NOW, case_of

MIB = 1 << 20
PUBLISHED = (PublishedPort(target=80, published=8080),)
DATA = (MountSpec(source="data", target="/data"),)


def examined(*log, sockets=None, disks=None, usage=None, age=900, answers=None, **fields):
    """``log`` has pairs of an age in seconds and a line."""
    task = {"state": "running", "desired_state": "running", "exit_code": None, "since": NOW - age}
    targets = (*(mount.target for mount in fields.get("mounts", ())), "/")
    known = {
        TimedLogQuery("", Kind.TASK, "t1"): tuple((NOW - ago, text) for ago, text in log),
        ListenersQuery("n1", "c1"): {80: ("0.0.0.0",)} if sockets is None else sockets,
        DisksQuery("n1", "c1", targets): disks or tuple(Disk(one, False, 999 * MIB, 500 * MIB) for one in targets),
        UsageQuery("n1", "c1"): usage,
        UsersQuery("n1", "c1"): ((0, 0), (33, 33)),
    }
    case = case_of(
        error="", task=task, container={"Config": {"Cmd": ["app"]}}, answers=known | (answers or {}), **fields
    )
    return diagnose(replace(case, is_examined=True))


def repeated(text, last=1):
    return [(last + 2 * number, text) for number in range(4, -1, -1)]


def cause(diagnosis):
    return "" if diagnosis.explanation.cause == "unexplained" else diagnosis.explanation.sentence


def entry_of(diagnosis):
    return WhyEntry(diagnosis.key, "app", "healthy", "1 of 1 replicas", False).explained(diagnosis)


def test_a_working_service_says_what_was_checked():
    diagnosis = examined((5, "ready"), ports=PUBLISHED)
    assert "it listens on 0.0.0.0:80" in diagnosis.checked
    assert entry_of(diagnosis).is_known_to_work


def test_a_paused_task_is_neither_examined_nor_blamed():
    paused = {InspectQuery("n1", Kind.CONTAINER, "c1"): {"Id": "c1", "State": {"Status": "paused"}}}
    assert cause(examined(sockets={}, ports=PUBLISHED))
    diagnosis = examined(sockets={}, ports=PUBLISHED, answers=paused)
    assert (cause(diagnosis), diagnosis.checked) == ("", ())
    assert diagnosis.unchecked == ("Its container is paused, so its program was not examined.",)


def test_without_access_it_is_not_known_to_work():
    task = {"state": "running", "desired_state": "running"}
    entry = entry_of(diagnose(replace(case_of(error="", task=task), is_examined=True)))
    assert (entry.is_fine, entry.is_known_to_work, "w1" in entry.findings.inaccessible) == (True, False, True)


@pytest.mark.parametrize(
    ("sockets", "age", "said"),
    [
        ({80: ("127.0.0.1",)}, 1, "it listens only on 127.0.0.1:80"),
        ({8000: ("0.0.0.0",)}, 1, "nothing listens on port 80"),
        ({}, 900, "nothing listens on port 80"),
        ({}, 5, ""),
        ({80: ("::",)}, 900, ""),
    ],
)
def test_a_published_port_needs_a_listener(sockets, age, said):
    diagnosis = examined(sockets=sockets, age=age, ports=PUBLISHED)
    assert (cause(diagnosis)[: len(said) or None], entry_of(diagnosis).is_problem) == (said, bool(said))


def test_a_spare_port_and_a_udp_port_are_no_problem():
    assert examined(ports=(*PUBLISHED, PublishedPort(target=443))).doubts
    assert entry_of(examined(sockets={}, ports=(PublishedPort(target=53, protocol="udp"),))).is_known_to_work


def test_a_proxy_label_is_corrected():
    fix = examined(sockets={8000: ("::",)}, labels={"traefik.http.services.a.loadbalancer.server.port": "80"})
    assert "server.port=8000" in str(fix.explanation.fix)


def test_an_error_that_goes_on_is_a_probable_cause():
    assert cause(examined(*repeated("ERROR shard 7 is gone"))) == "Probable cause: it keeps logging: shard 7 is gone"


@pytest.mark.parametrize(
    "log",
    [
        repeated("ERROR shard 7 is gone", last=120),
        repeated("ERROR shard 7 is gone")[3:],
        [*repeated("ERROR shard 7 is gone"), (0, "connected to the shard")],
        repeated("WARN shard 7 is slow"),
        repeated("ERROR no telemetry, continuing"),
        repeated('[7] FATAL:  password authentication failed for user "admin"'),
        repeated(
            '[error] 7#7: *1 open() "/a/.env" failed (2: No such file or directory), client: 1, request: "GET /.env'
        ),
        [line for pair in repeated("[7] ERROR:  division by zero") for line in (pair, (pair[0], "[7] STATEMENT:  a"))],
        [*repeated("ERROR shard 7 is gone"), *[(0, f'1 "GET /{n} HTTP/1.1" 200 1') for n in range(9)]],
    ],
)
def test_other_errors_are_no_problem(log):
    assert cause(examined(*log)) == ""


def test_an_error_that_the_files_confirm_counts_after_it_has_stopped():
    log, files = (
        repeated("ERROR open /data/a: permission denied", last=120),
        {"/data": ContainerFile(True, True, 0o755)},
    )
    assert cause(examined(*log, mounts=DATA, files=files)).startswith("user 33 lacks permission for the volume data")


@pytest.mark.parametrize(
    ("disk", "said"),
    [
        (Disk("/data", False, 999 * MIB, 0), "is full"),
        (Disk("/data", False, 999 * MIB, 500 * MIB, 100, 0), "is full"),
        (Disk("/data", True, 999 * MIB, 500 * MIB), "is read-only"),
    ],
)
def test_a_volume_must_be_writable(disk, said):
    assert cause(examined(mounts=DATA, disks=(disk,))).endswith(said)


def test_a_large_disk_with_little_left_is_only_noticed():
    diagnosis = examined(mounts=DATA, disks=(Disk("/data", False, 1 << 42, 1 << 33),))
    assert (cause(diagnosis), len(diagnosis.doubts)) == ("", 1)


@pytest.mark.parametrize(
    ("usage", "found"),
    [
        (Usage(95 * MIB, 0, 0, 0, False), "memory-near-limit"),
        (Usage(50 * MIB, 0, 500, 400, True), "cpu-throttled"),
        (Usage(50 * MIB, 0, 500, 400, False), "unexplained"),
        (Usage(50 * MIB, 0, 20, 20, True), "unexplained"),
    ],
)
def test_limits_are_compared_with_the_usage(usage, found):
    limits = Resources(limit_memory=100 * MIB, limit_cpu=10**8)
    assert examined(usage=usage, resources=limits).explanation.cause == found


def test_a_named_service_that_is_down_is_a_probable_cause():
    networks = (ServiceNetwork(target="net"),)
    snapshot = {
        "services": {"s2": Service(id="s2", name="db", replicas=0, networks=networks)},
        "networks": {"net": Network(id="net", name="back", driver="overlay", scope="swarm")},
    }
    diagnosis = examined(env=("DB_HOST=db",), networks=networks, snapshot=snapshot)
    assert cause(diagnosis) == "Probable cause: it needs db, which is scaled to 0"


@pytest.mark.parametrize(("network", "is_shared"), [("net", True), ("other", False), (None, False)])
def test_a_shared_network_is_claimed_only_if_there_is_one(network, is_shared, monkeypatch):
    # GIVEN a running peer, against which no obstacle is known
    monkeypatch.setattr("backends.diagnosis.why.stages.running.peers.explain_connections", lambda *_: None)
    networks = (ServiceNetwork(target=network),) if network else ()
    snapshot = {
        "services": {"s2": Service(id="s2", name="db", replicas=1, networks=networks)},
        "tasks": {"t9": Task(id="t9", service_id="s2", state="running", desired_state="running")},
        "networks": {id: Network(id=id, name=id, driver="overlay", scope="swarm") for id in ("net", "other")},
    }
    diagnosis = examined(env=("DB_HOST=db",), networks=(ServiceNetwork(target="net"),), snapshot=snapshot)
    assert ("it shares a network with a running db" in diagnosis.checked) is is_shared


def test_secrets_in_a_repeated_error_are_masked():
    for last in (1, 120):
        assert "hunter2" not in repr(examined(*repeated("ERROR hunter2 is odd", last), env=("DB_PASSWORD=hunter2",)))


def test_only_the_label_of_the_port_is_changed():
    labels = {"traefik.http.services.a.loadbalancer.server.port": "80", "traefik.http.middlewares.a.average": "80"}
    assert "average" not in str(examined(sockets={8000: ("::",)}, labels=labels).explanation.fix)


@pytest.mark.parametrize("port", [9000, 9229, 5432])
def test_no_fix_publishes_a_private_port(port):
    explanation = examined(sockets={port: ("::",)}, ports=PUBLISHED).explanation
    assert (explanation.cause, bool(explanation.fix)) == ("port-closed", False)


@pytest.mark.parametrize(("variable", "is_changed"), [("DB_HOST=localhost", False), ("BIND_ADDRESS=localhost", True)])
def test_only_the_address_to_listen_on_is_opened(variable, is_changed):
    assert bool(examined(sockets={80: ("127.0.0.1",)}, ports=PUBLISHED, env=(variable,)).explanation.fix) is is_changed


@pytest.mark.parametrize("line", ["the attempt was unsuccessful", "success=false", "db is not yet ready for queries"])
def test_a_negation_is_no_recovery(line):
    assert cause(examined(*repeated("ERROR shard 7 is gone"), (0, line)))


def test_an_error_that_a_client_may_have_caused_is_noticed():
    diagnosis = examined(*repeated("ERROR the gateway responded with status 401"))
    assert (cause(diagnosis), len(diagnosis.doubts)) == ("", 1)


def test_an_access_log_with_only_failures_is_a_problem():
    assert cause(examined(*repeated('1 "GET /a HTTP/1.1" 502 1'))) == "Probable cause: it keeps responding with 502"


def test_a_refused_login_is_a_problem_only_if_it_is_that_of_a_service():
    log = repeated("[Warning] Access denied for user 'shop'@'10.0.1.5' (using password: YES)")
    assert "caused by its clients" in examined(*log).doubts[0]
    networks = (TaskAttachment(network_id="net", addresses=("10.0.1.5/24",)),)
    client = Task(id="t9", service_id="s2", state="running", networks=networks)
    snapshot = {"services": {"s2": Service(id="s2", name="shop")}, "tasks": {"t9": client}}
    assert cause(examined(*log, snapshot=snapshot)).endswith("it refuses the logins of shop")
    own = {"tasks": {"t9": Task(id="t9", service_id="s1", slot=2, state="running", networks=networks)}}
    assert not cause(examined(*log, snapshot=own))


def test_the_lock_of_a_running_program_is_not_called_stale():
    log, files = repeated("ERROR lock file /data/app.lock exists"), {"/data/app.lock": ContainerFile(True)}
    explanation = examined(*log, mounts=DATA, files=files, answers={RunningContainersQuery("n1"): ()}).explanation
    assert (explanation.cause, bool(explanation.fix)) == ("repeated-error", False)
