"""``dnet-tui deploy --take-over`` on a project that the real Compose has started."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from uuid import uuid4

import pytest

from tests.walk.test_deploy_walk import command

pytestmark = pytest.mark.lab

# ``db`` takes a second to stop, and notes it if another writer holds the lock.
FILE = """services:
  db:
    image: lab/box:1
    command:
      sh -c "mkdir /data/lock || touch /data/overlap; trap 'sleep 1; rmdir /data/lock; exit' TERM; sleep 9999 & wait"
    restart: always
    volumes: [data:/data, /anonymous, ./files:/files]
    deploy: {update_config: {monitor: 1s}}
  web:
    image: lab/box:1
    command: ${WEB:-sleep 9999}
    stop_grace_period: 0s
    depends_on: [db]
    ports: [{target: 80, published: 18470, mode: host}]
    deploy: {update_config: {monitor: 1s}, placement: {constraints: [node.role==manager]}}
volumes: {data: {}}
"""
DEPLOY = ("deploy", "--yes", "--resolve-image", "never")
FILES = ("/data/f", "/anonymous/f", "/files/f")


def until(condition):
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


class Project:
    def __init__(self, lab, folder):
        self.lab, self.folder, self.name, self.docker = lab, folder, folder.name, lab.manager.docker

    def compose(self, *args):
        return self.docker("compose", "-f", str(self.folder / "compose.yaml"), *args)

    def run(self, *args, code=0):
        line = command(self.lab, self.folder, "ann", *args)
        done = subprocess.run(line, capture_output=True, text=True, timeout=240, stdin=subprocess.DEVNULL)
        assert done.returncode == code, done.stdout + done.stderr
        return " ".join((done.stdout + done.stderr).split())

    def has_sent(self, step):
        records = (json.loads(path.read_text()) for path in self.folder.glob("ann/*/unfinished/*.json"))
        return any(s["what"].startswith(step) and s["state"] != "pending" for r in records for s in r["steps"])

    def assert_runs(self, *, as_stack):
        (writer,) = self.docker("ps", "--format", "{{.Names}}", "-f", f"volume={self.name}_data").split()
        assert writer.startswith(f"{self.name}_db.1." if as_stack else f"{self.name}-db-1")
        assert self.docker("exec", writer, "cat", *FILES).split() == ["precious"] * 3
        assert "overlap" not in self.docker("exec", writer, "ls", "/data")
        policy = self.docker("inspect", "-f", "{{.HostConfig.RestartPolicy.Name}}", f"{self.name}-db-1").strip()
        assert policy == ("no" if as_stack else "always")
        assert not list(self.folder.glob("ann/*/unfinished/*.json"))
        if not as_stack:
            self.compose("exec", "-T", "web", "ping", "-c1", "db")
            assert self.name not in self.docker("service", "ls") + self.docker("config", "ls")


@pytest.fixture
def project(lab, tmp_path):
    project = Project(lab, tmp_path / f"t{uuid4().hex[:6]}")
    (project.folder / "files").mkdir(parents=True)
    (project.folder / "compose.yaml").write_text(FILE)
    project.compose("up", "-d")
    project.compose("exec", "-T", "db", "sh", "-c", f"echo precious | tee {' '.join(FILES)}")
    yield project
    if project.name in project.docker("stack", "ls"):
        project.docker("stack", "rm", project.name)
    until(lambda: not project.docker("ps", "-aq", "-f", f"label=com.docker.stack.namespace={project.name}").strip())
    project.compose("down", "-v", "-t0")


@pytest.mark.parametrize("state", ["running", pytest.param("stopped", marks=pytest.mark.slow)])
def test_the_stack_gets_the_data_and_keeps_it(project, state):
    # GIVEN a project that is in the way of a deploy
    if state == "stopped":
        project.compose("stop")
    assert "--take-over" in project.run(*DEPLOY, code=2)
    # WHEN it is taken over
    project.run(*DEPLOY, "--take-over")
    # THEN the stack has its data, and the next deploy drops neither the pin nor the anonymous volume
    project.assert_runs(as_stack=True)
    assert "node.hostname==" in project.docker("service", "inspect", f"{project.name}_db")
    assert "nothing changes" in project.run(*DEPLOY)


@pytest.mark.slow
def test_checks_come_first(project):
    # WHEN it is planned under another name, THEN the plan names the data
    assert f"{project.name}_data" in project.run("deploy", "--plan", "--resolve-image", "never", "other")
    # WHEN a service may not run where its data is, THEN nothing stops
    elsewhere = {"services": {"db": {"deploy": {"placement": {"constraints": ["node.role==worker"]}}}}}
    (project.folder / "compose.override.yaml").write_text(json.dumps(elsewhere))
    assert "dnet-tui move" in project.run(*DEPLOY, "--take-over", code=2)
    project.assert_runs(as_stack=False)


@pytest.mark.slow
def test_a_failure_restores_the_project(project):
    # GIVEN a service that will not start
    (project.folder / ".env").write_text("WEB=/missing")
    # WHEN the project is taken over, THEN Compose runs it again
    assert "the Compose project is restored" in project.run(*DEPLOY, "--take-over", code=1)
    project.assert_runs(as_stack=False)


_SLOW_STEPS = ("stop container {}-db", "disconnect", "create service {}_db", "create service {}_web")


@pytest.mark.parametrize("action", [pytest.param("finish", marks=pytest.mark.slow), "undo"])
@pytest.mark.parametrize(
    "step", ["remove network", *(pytest.param(step, marks=pytest.mark.slow) for step in _SLOW_STEPS)]
)
def test_recover_after_a_kill(project, step, action):
    # GIVEN a takeover that was killed
    line = command(project.lab, project.folder, "ann", *DEPLOY, "--take-over")
    with subprocess.Popen(line, stdin=subprocess.DEVNULL, start_new_session=True) as process:
        until(lambda: project.has_sent(step.format(project.name)))
        os.killpg(process.pid, signal.SIGKILL)
    # WHEN it is recovered, THEN exactly one side runs, on all of the data
    project.run("recover", "--yes", action)
    project.assert_runs(as_stack=action == "finish")
