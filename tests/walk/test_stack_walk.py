"""A stack on a real swarm: deployed from a file, changed in the file and by hand, exported, removed."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.lab import Lab
from tests.lab.node import CommandError
from tests.walk.test_headless_walk import run

pytestmark = pytest.mark.lab

FILE = """version: "3.8"
services:
  web:
    image: lab/box:1
    command: [sleep, "100000"]
    environment: {MODE: slow}
    stop_grace_period: 1s
    configs: [page]
    networks: [front]
    deploy: {replicas: 2, update_config: {parallelism: 0}}
  cache:
    image: lab/box:1
    command: [sleep, "100000"]
    stop_grace_period: 1s
    networks: [front]
networks: {front: {}}
configs:
  page: {file: ./page}
"""


@pytest.fixture
def stack(lab: Lab, tmp_path: Path) -> Iterator[Path]:
    """The file of a stack ``walk``, which is removed afterwards."""
    (tmp_path / "page").write_text("hello")
    path = tmp_path / "stack.yaml"
    path.write_text(FILE)
    yield path
    with contextlib.suppress(CommandError):  # already removed if the test passed
        lab.manager.docker("stack", "rm", "walk")


def _dnet(lab: Lab, *args: str) -> str:
    result = run(lab, *args)
    assert result.returncode == 0, result.stderr.decode()
    return result.stdout.decode()


def _specs(lab: Lab) -> dict[str, Any]:
    services = json.loads(lab.manager.docker("service", "inspect", "walk_web", "walk_cache"))
    return {service["Spec"]["Name"]: service["Spec"] for service in services}


def _tasks(lab: Lab) -> set[str]:
    """IDs of the tasks of ``web`` that are to run."""
    return set(lab.manager.docker("service", "ps", "-q", "-f", "desired-state=running", "walk_web").split())


def test_stack_deploy_plan_export_and_remove(lab: Lab, stack: Path, tmp_path: Path) -> None:
    deploy = ("--", "docker", "stack", "deploy", "-c", str(stack))
    # GIVEN a stack that was deployed from here
    _dnet(lab, "do", "--yes", *deploy, "-d", "walk")
    assert set(_specs(lab)) == {"walk_web", "walk_cache"}
    # WHEN a value is changed by hand, and another one in the file
    lab.manager.docker("service", "update", "-d", "--replicas", "3", "walk_web")
    stack.write_text(FILE.replace("MODE: slow", "MODE: fast"))
    # THEN the plan has both, and says which is lost
    plan = _dnet(lab, "plan", *deploy, "walk")
    assert "env MODE: slow → fast\n" in plan
    assert "replicas: 3 → 2; modified since the last deploy\n" in plan
    assert "unchanged  walk_cache" in plan
    # WHEN the docker CLI deploys the file
    before = _specs(lab)
    lab.manager.docker("stack", "deploy", "-c", str(stack), "walk")
    after = _specs(lab)
    # THEN it does exactly what the plan predicted
    web, old_web = after["walk_web"], before["walk_web"]
    assert web["TaskTemplate"]["ContainerSpec"]["Env"] == ["MODE=fast"]
    assert web["Mode"] == {"Replicated": {"Replicas": 2}}
    old_web["TaskTemplate"]["ContainerSpec"]["Env"] = ["MODE=fast"]
    assert {**old_web, "Mode": web["Mode"]} == web
    assert before["walk_cache"] == after["walk_cache"]
    # WHEN the running stack is written to a file, and that is deployed by the docker CLI
    state = ("service", "inspect", "-f", "{{json .UpdateStatus}}", "walk_web")
    wait_for(lambda: '"completed"' in lab.manager.docker(*state), "the update to end", TIMEOUT)
    tasks = _tasks(lab)
    assert len(tasks) == 2
    written = str(tmp_path / "back.yaml")
    _dnet(lab, "compose", "walk", written)
    assert "sends      nothing" in _dnet(lab, "plan", "--", "docker", "stack", "deploy", "-c", written, "walk")
    lab.manager.docker("stack", "deploy", "-c", written, "walk")
    # THEN no value differs, and no task was replaced
    assert _specs(lab) == after
    assert _tasks(lab) == tasks
    # WHEN the stack is removed, THEN nothing of it is left
    _dnet(lab, "do", "--yes", "--", "docker", "stack", "rm", "walk")
    label = "label=com.docker.stack.namespace=walk"
    assert lab.manager.docker("service", "ls", "-q", "--filter", label) == ""
    assert lab.manager.docker("config", "ls", "-q", "--filter", label) == ""
    # An engine keeps its part of a network until its last container has stopped.
    wait_for(
        lambda: not lab.manager.docker("network", "ls", "-q", "--filter", label), "the network to be removed", TIMEOUT
    )
