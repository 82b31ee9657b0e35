"""``dnet-tui plan --json`` prints the requests of a line, each write with its predicted effects."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from backends.change.network.requests import NetworkConnect
from tests.in_process import run_in_process
from tests.recorder.record import stand_in
from tests.recorder.server import Served, serving
from tests.recorder.state import write_files
from tests.unit.backends.change.support import SERVICE_ID, StandIn


@pytest.fixture
def engine(tmp_path: Path, monkeypatch) -> Iterator[tuple[Served, Path]]:
    """The stand-in engine behind a socket; it lists one service, and ends the stream of events at once."""
    read = StandIn._read

    def with_lists(self, first, name, plain, query):
        if plain == "/services":
            return [{"ID": SERVICE_ID, "Spec": {**(self.service or {}), "Name": "web"}}] if self.service else []
        if plain in ("/networks", "/nodes", "/tasks") or (plain in ("/secrets", "/configs") and not query):
            return []
        if plain == "/info":
            return {"Swarm": {"NodeID": "node-mgr1", "LocalNodeState": "active", "ControlAvailable": True}}
        return read(self, first, name, plain, query)

    monkeypatch.setattr(StandIn, "_read", with_lists)
    socket = tmp_path / "e.sock"
    with serving(socket) as served:
        yield served, socket


def _plan(socket: Path, line: str) -> subprocess.CompletedProcess[str]:
    arguments = ("plan", "--json", "--host", f"unix://{socket}", "--", *line.split())
    return run_in_process(*arguments, stdin="in", environment={"HOME": str(socket.parent), "FROM_ENV": "yes"})


@pytest.mark.parametrize(
    ("line", "requests"),
    [
        ("docker network create app", ["POST /networks/create"]),
        ("sudo docker service create -d web:1", ["GET /distribution/web:1/json", "POST /services/create"]),
        (
            "service update --image web:2 web",
            [
                "GET /services/web?insertDefaults=false",
                "GET /distribution/web:2/json",
                f"POST /services/{SERVICE_ID}/update?registryAuthFrom=spec&version=31",
            ],
        ),
        ("docker swarm join-token worker", ["GET /swarm"]),
        ("docker secret create key -", ["POST /secrets/create"]),
    ],
)
def test_the_requests_are_printed(engine: tuple[Served, Path], line: str, requests: list[str]) -> None:
    # GIVEN an engine that answers what the docker CLI asks, and little else
    served, socket = engine
    served.stand_in = stand_in({"api": "1.45", "before": 0})
    # WHEN a line is planned
    done = _plan(socket, line)
    # THEN its requests are printed, look-ups and all
    assert (done.returncode, done.stderr) == (0, "")
    assert [f"{step['method']} {step['path']}" for step in json.loads(done.stdout)] == requests
    assert all(("effects" in step) is (step["method"] != "GET") for step in json.loads(done.stdout))
    # and nothing has been changed
    assert all(step["method"] == "GET" for step in served.seen)


@pytest.mark.parametrize(
    ("line", "expected", "marked"),
    [
        ("docker service create --naem web web:1", "unknown flag: --naem; did you mean --name?", "--naem"),
        (
            "docker service create -p 80:http web:1",
            'invalid argument "80:http" for "-p, --publish" flag: invalid containerPort: http',
            "http",
        ),
        ("docker service create --network nosuch web:1", "network nosuch not found", "nosuch"),
        ("docker service create --oom-score-adj 1 web:1", '"--oom-score-adj" requires API version 1.46', "1"),
        ("docker service update --replicas 2 web", "replicas can only be used with replicated mode", "2"),
    ],
)
def test_invalid_command_exits_with_2(engine: tuple[Served, Path], line: str, expected: str, marked: str) -> None:
    # GIVEN an engine of API 1.45 with a global service
    served, socket = engine
    served.stand_in = stand_in({"api": "1.45", "before": 2})
    # WHEN a broken line is planned
    done = _plan(socket, line)
    # THEN stderr has one message and marks the error, and stdout is empty
    assert (done.returncode, done.stdout) == (2, "")
    message, shown, mark = done.stderr.splitlines()
    assert message.startswith(f"dnet-tui: {expected}")
    assert shown.strip() == line
    start = mark.index("^")
    assert shown[start : start + mark.count("^")] == marked
    # and nothing has been changed
    assert all(step["method"] == "GET" for step in served.seen)


def test_help_lists_each_flag(engine: tuple[Served, Path]) -> None:
    # WHEN the help of a docker command is asked for
    done = _plan(engine[1], "docker network connect --help")
    # THEN its usage and its flags are printed, and nothing is asked of the engine for it
    assert (done.returncode, done.stderr) == (0, "")
    usage, _, _, *flags = done.stdout.splitlines()
    assert usage == "Usage: docker network connect [OPTIONS] NETWORK CONTAINER"
    assert {flag.split()[0] for flag in flags} == {f"--{name}" for name in NetworkConnect.flags}
    # but not where it belongs to the container's own command
    assert '"--help"' in _plan(engine[1], "docker service create web:1 tool --help").stdout


def test_env_file_is_read(engine: tuple[Served, Path], tmp_path: Path) -> None:
    # GIVEN a file of environment variables
    _, socket = engine
    write_files(tmp_path)
    # WHEN a line names it
    done = _plan(socket, f"service create --no-resolve-image --env-file {tmp_path}/ENVFILE -e A=9 web:1")
    # THEN its variables are in the request, and those of the line
    (write,) = json.loads(done.stdout)
    env = write["body"]["TaskTemplate"]["ContainerSpec"]["Env"]
    assert sorted(env) == ["A=9", "B=from file", "FROM_ENV=yes"]


PORT_IN_USE = "docker service create --name x -p 80:80 nginx"


def on_demo(line: str) -> subprocess.CompletedProcess[str]:
    return run_in_process("--demo", *line.split())


def test_predicted_failure_is_reported_beside_the_json() -> None:
    done = on_demo(f"plan --json -- {PORT_IN_USE}")
    assert (done.returncode, json.loads(done.stdout)[-1]["path"]) == (0, "/services/create")
    assert "edge_traefik" in done.stderr


@pytest.mark.parametrize(
    ("line", "code"), [(PORT_IN_USE, 1), ("docker service rm --bad", 2), ("docker service rm mysql", 2)]
)
def test_do_prints_json_if_nothing_was_sent(line: str, code: int) -> None:
    done = on_demo(f"do --json -- {line}")
    assert (done.returncode, json.loads(done.stdout)["outcome"]) == (code, "error")


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("do --yes -- docker service update -d --env-add A=\udcff webapp1", "--env-add"),
        ("do --yes -- docker run -d -e A=\udcff redis:7", "--env"),
        ("do --yes -- docker run -d --security-opt label=\udcff redis:7", "--security-opt"),
        ("do --yes -- docker service rm webapp1 \udcff", "the argument SERVICE"),
        ("plan -- docker network create --label a=\udcff n", "--label"),
        ("stop --yes \udcff", "the argument STACK"),
        ("exec -e A=\udcff webapp1 -- id", "--env"),
        ("run --yes webapp1 -- echo \udcff", "COMMAND"),
        ("revisions \udcff", "an argument"),
    ],
)
def test_an_argument_that_is_not_utf_8_is_refused_first(line: str, name: str) -> None:
    done = on_demo(line)
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.startswith(f"dnet-tui: {name} has the byte 0xff, but Docker needs UTF-8")


@pytest.mark.parametrize(
    "line",
    [
        "secret create key \udcff",
        "run -d --env-file \udcff.env --cidfile \udcff.id --security-opt seccomp=\udcff redis:7",
        "stack deploy -d -c \udcff.yaml fresh",
    ],
)
def test_a_local_path_need_not_be_utf_8(line: str, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name, text in {"": "{}", ".env": "A=1", ".yaml": "services: {web: {image: nginx}}"}.items():
        Path(f"\udcff{name}").write_text(text)
    done = on_demo(f"do --yes -- docker {line}")
    assert done.returncode == 0, done.stderr


def test_json_flag_of_a_container_command_is_not_ours() -> None:
    done = on_demo("--readonly do -- docker service create nginx serve --json")
    assert (done.returncode != 0, done.stdout) == (True, "")


@pytest.mark.parametrize(
    ("flag", "expected"), [("false", "no longer need the unlock key"), ("true", "no task restarts")]
)
def test_a_plan_knows_that_autolock_is_on(flag: str, expected: str) -> None:
    done = on_demo(f"plan -- swarm update --autolock={flag}")
    assert expected in done.stdout


def test_a_short_service_name_gets_the_full_one_suggested() -> None:
    done = on_demo("plan -- service scale api=5")
    assert (done.returncode, "did you mean shop_api?" in done.stderr) == (2, True)
