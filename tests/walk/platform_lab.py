"""A swarm with an imitated platform, and a user who asks dnet-tui and does what it says."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

import pytest

from tests.lab import lab as labs
from tests.lab import traefik
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.platforms.base import DATA, Platform
from tests.lab.platforms.caprover import CapRover, nginx
from tests.lab.platforms.dokploy import Dokploy
from tests.lab.program import dnet_tui
from tests.lab.spec import REPOSITORY, LabSpec, NodeSpec

MANAGER, WORKER = "manager1", "worker1"
_NODES = (NodeSpec(MANAGER, role="manager"), NodeSpec(WORKER))


class Answer(NamedTuple):
    """A diagnosis as JSON, and as the text that a user reads, with single spaces."""

    report: dict[str, Any]
    text: str

    @property
    def cause(self) -> str:
        return self.report["cause"]


@contextmanager
def installed[P: Platform](kind: type[P]) -> Iterator[P]:
    require_lab()
    if kind is Dokploy and traefik.program() is None:
        pytest.skip("Traefik has not been fetched: run tests/lab/fetch_engines.sh with micromamba installed")
    if kind is CapRover and nginx() is None:
        pytest.skip("nginx is not installed")
    with labs.borrowed(LabSpec(f"platform-{os.getpid()}", _NODES, sample=False, nat=True)) as lab:
        platform = kind(lab)
        platform.install()
        yield platform


def run(lab: Lab, *args: str) -> subprocess.CompletedProcess[str]:
    command = dnet_tui(lab.manager, *args)
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=4 * TIMEOUT)
    print(f"$ dnet-tui {shlex.join(args)}\n{done.stdout}{done.stderr}[exit {done.returncode}]")
    return done


def text_of(done: subprocess.CompletedProcess[str]) -> str:
    return " ".join(f"{done.stdout} {done.stderr}".split())


def ask(lab: Lab, *args: str) -> Answer:
    args = (*args, "--timeout=60")  # on a busy machine, the default is too short to reach the worker
    text = text_of(run(lab, *args))
    reports = [json.loads(line) for line in run(lab, *args, "--json").stdout.splitlines()]
    return Answer(max(reports, key=lambda report: bool(report.get("cause"))), text)  # an update has its own record


def routes_of(lab: Lab) -> list[dict[str, Any]]:
    """Asks again if dnet-tui says that the machine was too busy for it to read the proxy's files."""
    lines: list[str] = []

    def is_read() -> bool:
        done = run(lab, "routes", "--timeout=60", "--json")
        lines[:] = done.stdout.splitlines()
        return "not read in time" not in done.stderr

    wait_for(is_read, "the proxy's files to be read", TIMEOUT)
    return [json.loads(line) for line in lines]


def run_fix(lab: Lab, answer: Answer) -> None:
    """Runs the commands of a diagnosis on their nodes, without waiting for a service to converge."""
    report = answer.report
    assert report["fix"], answer.text
    assert not report.get("placeholders"), answer.text
    functions = f"""
        docker() {{ [ "$1 $2" = "service update" ] && set -- "$@" --detach; command docker "$@"; }}
        dnet-tui() {{ {shlex.join([sys.executable, "-m", "tui.app.cli"])} "$@" --yes; }}
    """
    for node, command in ((report["fix_on"] or MANAGER, report["fix"]), (MANAGER, report.get("retry"))):
        if command:
            script = f"{functions}\ncd {shlex.quote(str(REPOSITORY))}; {command}"
            print(f"{node}$ {command}\n{lab.nodes[node].run('bash', '-c', script, timeout=4 * TIMEOUT)}")


def make_named_setting(platform: Platform, app: str, text: str) -> None:
    """Stores the first setting that ``text`` names with its place in the platform, and fails if there is none."""
    constraint = r"node\.[\w.]+ ?[=!]= ?[\w-]+"
    patterns = {
        "placement": rf"(?:Swarm > Placement: |Compose file, deploy: .placement: .constraints: .)({constraint})",
        "node_id": r"App Configs > Node ID: (\w{25})",
        "registry": r"Default Push Registry|\(Registry\)|Swarm > Registry",
    }
    matches = {key: match for key, pattern in patterns.items() if (match := re.search(pattern, text))}
    assert matches, f"no setting of {platform.name} is named in: {text}"
    key = min(matches, key=lambda key: matches[key].start())
    value = True if key == "registry" else matches[key][1]
    print(f"In {platform.name}: {key} = {value}")
    platform.set(app, **{key: [value] if key == "placement" else value})


def wait_status(platform: Platform, url: str, *statuses: str) -> None:
    wait_for(lambda: platform.request(url).status in statuses, f"{url} to give {' or '.join(statuses)}", TIMEOUT)


def wait_task_error(platform: Platform, app: str, error: str) -> None:
    def has_failed() -> bool:
        return any(error in task["Status"].get("Err", "") for task in platform.tasks(app))

    wait_for(has_failed, f"a task of {app} to fail with {error!r}", TIMEOUT)


def wait_on(platform: Platform, app: str, node: str) -> str:
    """Waits until the app's only task runs on ``node``, and returns its container."""
    node_id, found = platform.node_id(node), []

    def is_there() -> bool:
        found[:] = platform.running_tasks(app)
        return [task["NodeID"] for task in found] == [node_id]

    wait_for(is_there, f"{app} to run on {node}", TIMEOUT)
    return found[0]["Status"]["ContainerStatus"]["ContainerID"]


def add_file(platform: Platform, app: str, node: str, name: str) -> None:
    platform.lab.nodes[node].docker("exec", wait_on(platform, app, node), "sh", "-c", f"echo row >{DATA}/{name}")


def files_of(platform: Platform, app: str, node: str) -> list[str]:
    """What the app finds in its volume, once it runs on ``node``."""
    return platform.lab.nodes[node].docker("exec", wait_on(platform, app, node), "ls", DATA).split()


def deploy(platform: Platform, app: str) -> None:
    """Runs the platform's next deploy, and waits until its tasks run and its domains serve its build."""
    platform.deploy(app)
    platform.wait_healthy(app)
