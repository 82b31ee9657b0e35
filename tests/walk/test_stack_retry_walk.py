"""A repeated deploy on a real swarm checks every service of the file, updated or not, and reruns jobs."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.lab import Lab
from tests.walk.test_headless_walk import run

pytestmark = pytest.mark.lab

NEVER = {"restart_policy": {"condition": "none"}}
BROKEN = {"image": "lab/box:1", "entrypoint": ["/nosuch"]}


class Stack:
    """A stack with one service, ``retry_app``."""

    def __init__(self, lab: Lab, path: Path) -> None:
        self._lab, self._path = lab, path
        self._deploy = ("stack", "deploy", "--resolve-image", "never", "-c", str(path), "retry")

    def deploy_with_docker(self, service: dict[str, Any]) -> None:
        services = {"app": {**service, "networks": ["host"], "stop_grace_period": "0s"}}
        networks = {"host": {"external": True}}
        self._path.write_text(json.dumps({"version": "3.9", "services": services, "networks": networks}))
        self._lab.manager.docker(*self._deploy)

    def retry(self) -> tuple[int, str]:
        result = run(self._lab, "do", "--yes", "--", "docker", *self._deploy)
        return result.returncode, (result.stdout + result.stderr).decode()

    def inspect(self) -> Any:
        return self._lab.manager.api("GET", "/services/retry_app")

    def wait_for_task(self, *states: str) -> None:
        def reached() -> bool:
            listed = self._lab.manager.docker("service", "ps", "--format", "{{.CurrentState}}", "retry_app")
            return any(state in listed for state in states)

        wait_for(reached, f"a task that is {states[0]}", TIMEOUT)


@pytest.fixture
def stack(lab: Lab, tmp_path: Path) -> Iterator[Stack]:
    yield Stack(lab, tmp_path / "stack.yaml")
    lab.manager.docker("service", "rm", "retry_app")


def test_failed_service_fails_the_retry(stack: Stack) -> None:
    stack.deploy_with_docker(BROKEN | {"deploy": NEVER})
    stack.wait_for_task("Failed", "Rejected")
    code, output = stack.retry()
    assert code == 1, output
    assert "No task of retry_app is running" in output
    assert "/nosuch" in output
    assert "docker service update --force retry_app" in output
    assert "PreviousSpec" not in stack.inspect()


def test_paused_update_fails_the_retry_and_keeps_previous_spec(stack: Stack) -> None:
    # GIVEN a service that runs: its retry succeeds
    deploy = {"deploy": {"update_config": {"order": "start-first", "monitor": "1s"}}}
    stack.deploy_with_docker({"image": "lab/box:1", "command": ["sleep", "1000"]} | deploy)
    code, output = stack.retry()
    assert (code, "nothing changes" in output) == (0, True), output
    working = stack.inspect()["Spec"]
    # WHEN its update has paused, while the old task still runs
    stack.deploy_with_docker(BROKEN | deploy)
    wait_for(lambda: stack.inspect().get("UpdateStatus", {}).get("State") == "paused", "the pause", TIMEOUT)
    # THEN the retry fails, and the version that worked is still the one to go back to
    code, output = stack.retry()
    assert code == 1, output
    assert "The update of retry_app paused" in output
    assert "docker service rollback retry_app" in output
    assert stack.inspect()["PreviousSpec"] == working


def test_retry_reruns_a_job(stack: Stack) -> None:
    stack.deploy_with_docker(
        {"image": "lab/box:1", "entrypoint": ["false"], "deploy": NEVER | {"mode": "replicated-job"}}
    )
    stack.wait_for_task("Failed")
    before = stack.inspect()["JobStatus"]["JobIteration"].get("Index", 0)
    code, output = stack.retry()
    assert code == 1, output
    assert "retry_app failed" in output
    assert stack.inspect()["JobStatus"]["JobIteration"]["Index"] == before + 1
