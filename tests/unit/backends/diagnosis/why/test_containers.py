"""Standalone containers, and fixes in their own terms."""

from dataclasses import replace

import msgspec
import pytest
import yaml

from backends.change.line import parse_line
from backends.change.request import Request
from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.containers.case import container_case
from backends.diagnosis.why.containers.fixes import in_own_terms
from backends.diagnosis.why.queries import InspectQuery, LastRun, LastRunQuery, ListenersQuery, TimedLogQuery
from backends.diagnosis.why.report import running_entries, why_entries
from backends.model import Attachment, Container, ContainerMount, Key, Kind, Network, RestartLoop, Snapshot
from tests.unit.backends.diagnosis.why.cases import NOW, _Answers

#: Ten and two seconds before ``NOW``.
STARTED, FINISHED = "2023-11-14T22:13:10Z", "2023-11-14T22:13:18Z"
RUNNING = {"state": "running", "exit_code": None}
BACK = Network(id="net", name="shop_back", driver="bridge")
DEFAULT = Network(id="other", name="shop_default", driver="bridge")
ON_BACK = (Attachment(network="shop_back", network_id="net"),)


def member(service):
    return {"com.docker.compose.project": "shop", "com.docker.compose.service": service}


CACHE = Container(
    id="c2", name="shop-cache-1", image="redis", state="running", networks=ON_BACK, labels=member("cache")
)


def explained(*log, inspected_state=None, config=None, host=None, answers=None, peer=CACHE, **fields):
    """Returns the entry of the container ``app``. A line of ``log`` may be a pair with its time."""
    app = Container(**{"id": "c1", "name": "app", "image": "app:1", "state": "exited", "exit_code": 1} | fields)
    times = {"StartedAt": STARTED, "FinishedAt": FINISHED}
    inspected = {
        "Id": "c1",
        "State": {"Status": app.state, "ExitCode": app.exit_code or 0, **times, **(inspected_state or {})},
        "Config": {"Image": "app:1", **(config or {})},
        "HostConfig": host or {},
    }
    known = {
        InspectQuery("", Kind.CONTAINER, "c1"): inspected,
        TimedLogQuery("", Kind.CONTAINER, "c1"): tuple(
            one if isinstance(one, tuple) else (NOW - 3, one) for one in log
        ),
    }
    snapshot = Snapshot(taken=NOW, containers={"c1": app, "c2": peer}, networks={"net": BACK, "other": DEFAULT})
    case = container_case(snapshot, app, NOW, _Answers(known | (answers or {})))
    diagnosis = in_own_terms(diagnose(case), case, snapshot)
    for step in (*diagnosis.explanation.fix.steps, *diagnosis.retry.steps):
        assert isinstance(parse_line(step.command), Request)
    assert "docker service" not in repr(diagnosis)
    (entry,) = why_entries(snapshot, app.key, NOW)
    return entry.explained(diagnosis)


def compose_change(entry):
    return yaml.safe_load("\n".join(line[2:] for line in entry.compose))


def test_a_paused_container_is_not_blamed_for_its_log():
    line = "open /data/app.db: no space left on device"
    entry = explained(line, state="paused", exit_code=None, health="healthy")
    assert (entry.state, entry.is_problem, entry.diagnosis) == ("paused", False, None)


@pytest.mark.parametrize(("period", "is_problem"), [(60, False), (5, True)])
def test_a_closed_port_in_the_start_period_is_no_problem_yet(period, is_problem):
    entry = explained(
        inspected_state={"Health": {"Status": "starting"}},
        config={"Healthcheck": {"Test": ["CMD", "check"], "StartPeriod": period * 10**9}},
        host={"PortBindings": {"80/tcp": [{"HostPort": "8080"}]}},
        answers={ListenersQuery("", "c1"): {81: ("::",)}},
        health="starting",
        **RUNNING,
    )
    assert (entry.is_problem, entry.is_fine) == (is_problem, False)


def test_an_unread_container_is_presented_again_only_when_it_has_changed():
    app = Container(id="c1", name="app", image="app:1", state="running")
    snapshot = Snapshot(taken=NOW, containers={"c1": app, "c2": CACHE})
    first, second = (container_case(snapshot, app, NOW, {}).snapshot for _ in range(2))
    assert second.services["c2"] is first.services["c2"]
    stopped = replace(snapshot, containers={"c1": app, "c2": msgspec.structs.replace(CACHE, state="exited")})
    assert (first.tasks["c2"].is_up, container_case(stopped, app, NOW, {}).snapshot.tasks["c2"].is_up) == (True, False)


def test_a_limit_is_raised_in_place_and_the_container_started():
    entry = explained(
        exit_code=137, inspected_state={"OOMKilled": True}, host={"Memory": 1 << 26, "MemorySwap": 1 << 27}
    )
    assert (entry.is_problem, entry.state) == (True, "failed")
    assert str(entry.fix) == "docker update --memory 512m --memory-swap 1g app"
    assert str(entry.diagnosis.retry) == "docker start app"


@pytest.mark.parametrize("code", [0, 137, 143])
def test_a_container_that_was_stopped_is_no_problem(code):
    assert not explained("received SIGTERM", exit_code=code).is_problem


def test_a_setting_that_needs_a_new_container_is_only_advice():
    entry = explained("Error: DB_URL is not set")
    assert not entry.fix
    assert "loses the files outside its volumes, with --env DB_URL=VALUE" in entry.diagnosis.explanation.advice


def test_a_compose_container_gets_lines_for_its_file():
    config = {"Env": ["REDIS_HOST=localhost"]}
    entry = explained(
        "Error: connect ECONNREFUSED 127.0.0.1:6379", config=config, networks=ON_BACK, labels=member("api")
    )
    assert compose_change(entry) == {"services": {"api": {"environment": {"REDIS_HOST": "cache"}}}}
    assert "docker compose -p shop up -d --no-deps api" in entry.diagnosis.explanation.advice


def test_shared_memory_has_its_own_setting():
    entry = explained("ERROR could not resize shared memory: No space left on device", labels=member("db"))
    assert compose_change(entry) == {"services": {"db": {"shm_size": "1g"}}}


def test_a_network_is_connected_in_place():
    entry = explained("Error: getaddrinfo ENOTFOUND shop-cache-1")
    assert str(entry.fix) == "docker network connect shop_back app"


def test_a_stopped_peer_is_started():
    peer = Container(id="c2", name="db", state="exited", exit_code=143, networks=ON_BACK)
    assert str(explained("Error: getaddrinfo ENOTFOUND db", networks=ON_BACK, peer=peer).fix) == "docker start db"


@pytest.mark.parametrize(
    ("run", "said"), [(LastRun(NOW - 9, 3), "exits with code 3 after"), (LastRun(), "exits after")]
)
def test_a_loop_is_explained_by_the_run_that_has_ended(run, said):
    log = ((NOW - 5, "FATAL jammed"), (NOW - 1, "ERROR this run has only begun"))
    loop = RestartLoop(restarts=4, last_change=NOW - 1)
    answers = {LastRunQuery("", "c1", NOW - 2): run}
    entry = explained(
        *log, inspected_state={"StartedAt": "2023-11-14T22:13:19Z"}, answers=answers, restart_loop=loop, **RUNNING
    )
    assert entry.sentence == f"the program {said} logging: jammed"


def test_a_running_container_is_examined():
    host = {"PortBindings": {"80/tcp": [{"HostPort": "8080"}]}}
    entry = explained(host=host, answers={ListenersQuery("", "c1"): {8000: ("::",)}}, labels=member("api"), **RUNNING)
    assert (entry.state, entry.diagnosis.explanation.cause) == ("degraded", "port-closed")
    assert [line[0] + line[-9:] for line in entry.compose if line[0] != " "] == ['-"8080:80"', '+080:8000"']


def test_a_port_keeps_its_address():
    host = {"PortBindings": {"80/tcp": [{"HostIp": "127.0.0.1", "HostPort": "8080"}]}}
    entry = explained(host=host, answers={ListenersQuery("", "c1"): {8000: ("::",)}}, **RUNNING)
    assert "with --publish 127.0.0.1:8080:8000" in entry.diagnosis.explanation.advice


def test_the_error_of_a_failed_start_is_masked():
    line = "mysql -uroot -pHunter2fff"
    error = {"Error": f'exec: "{line}": executable file not found in $PATH'}
    entry = explained(inspected_state=error, config={"Cmd": [line]}, state="created")
    assert entry.is_problem
    assert "Hunter2" not in repr(entry)


@pytest.mark.parametrize("mode", ["none", "container:c9"])
def test_no_network_is_connected_against_the_network_mode(mode):
    entry = explained("Error: getaddrinfo ENOTFOUND shop-cache-1", network_mode=mode, labels=member("api"))
    assert (bool(entry.fix), entry.compose) == (False, ())


def test_compose_keeps_the_present_networks():
    networks = (Attachment(network="shop_default", network_id="other"),)
    entry = explained("Error: getaddrinfo ENOTFOUND cache", networks=networks, labels=member("api"))
    assert compose_change(entry) == {"services": {"api": {"networks": ["default", "back"]}}}


def test_compose_names_a_volume_as_its_file_does():
    mount = ContainerMount(type="volume", name="shop_data", destination="/data", read_only=True)
    entry = explained("touch: /data/a: Read-only file system", mounts=(mount,), labels=member("api"))
    assert compose_change(entry)["services"]["api"]["volumes"] == [
        {"type": "volume", "source": "data", "target": "/data"}
    ]


def test_an_anonymous_volume_is_named_before_a_container_is_replaced():
    mount = ContainerMount(type="volume", name="a" * 64, destination="/data")
    assert f"-v {'a' * 64}:/data" in explained("Error: DB_URL is not set", mounts=(mount,)).diagnosis.explanation.advice


def test_a_paused_container_is_not_examined():
    host = {"PortBindings": {"80/tcp": [{"HostPort": "8080"}]}}
    assert not explained(host=host, answers={ListenersQuery("", "c1"): {81: ("::",)}}, state="paused").is_problem


def test_a_project_includes_its_stopped_containers():
    killed = Container(id="c1", name="app", state="exited", exit_code=137, labels=member("api"))
    entries = running_entries(Snapshot(containers={"c1": killed}), Key(Kind.PROJECT, "shop"), NOW)
    assert [entry.name for entry in entries] == ["app"]


def test_a_stopped_database_is_not_started_beside_its_replacement():
    mounts = (ContainerMount(type="volume", name="pg", destination="/data"),)
    killed = {"exit_code": 137, "inspected_state": {"OOMKilled": True}, "host": {"Memory": 1 << 26}, "mounts": mounts}
    assert explained(**killed).diagnosis.retry
    entry = explained(**killed, peer=msgspec.structs.replace(CACHE, mounts=mounts))
    assert (bool(entry.fix), bool(entry.diagnosis.retry)) == (False, False)
    assert "while shop-cache-1 writes to the same data" in entry.diagnosis.explanation.advice


def test_a_fix_passes_the_guard_for_the_data_of_services(monkeypatch):
    monkeypatch.setattr("backends.diagnosis.why.containers.fixes.keeping_data", lambda *_: NO_FIX.warned("Pin it."))
    entry = explained("Error: getaddrinfo ENOTFOUND shop-cache-1")
    assert (bool(entry.fix), entry.diagnosis.explanation.advice) == (False, "Pin it.")
