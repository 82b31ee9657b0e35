"""A scripted night on a swarm of its own: a node dies, an OOM kill, a bad deploy, a crash loop and a drain.

``night_lab`` starts the swarm with healthy services, and ``play`` breaks them. dnet-tui takes no part in either.
``python -m tests.lab.night NAME`` does both, and leaves the lab running until ``python -m tests.lab --name NAME down``.
"""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.images import BOX, BOX_NEXT
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.spec import NEVER_PAUSE_ROLLBACK, LabSpec, NodeSpec, NodeUser

#: A password in the bad deploy's environment. Nothing that dnet-tui prints or stores may contain it.
PASSWORD = "night-owl-4711"
#: ``ops`` may use Docker, but has no SSH key and cannot read the logs. ``admin`` has a key, and may use sudo.
_USERS = (NodeUser("ops"), NodeUser("admin", sudo=True))
NODES = (
    NodeSpec("manager1", role="manager", users=_USERS),
    NodeSpec("worker1", engine="old", users=_USERS),
    NodeSpec("worker2", engine="current", users=_USERS),
)
_SWITCHES = "--mount=type=bind,source=/run/night,target=/night"
_UNTIL = "trap 'exit 0' TERM; until [ -e /night/{} ]; do sleep 0.2; done; "
#: An engine that sees a container's exit before its OOM kill leaves OOMKilled unset. So a child process is killed, and
#: the container passes on its status, as an entrypoint script does, once the engine has reported the kill.
_GROW = "rm /night/grow; (text=x; while :; do text=$text$text; done); status=$?; "
#: Each volume adds events to each start, so that a few crashes fill an engine's buffer.
_VOLUMES = tuple(f"--mount=type=volume,source=queue{number},target=/queue{number}" for number in range(12))
_SERVICES = {
    "web": ("--replicas=2", "--constraint=node.role==worker", BOX),
    "cache": (
        *("--constraint=node.hostname==worker1", "--limit-memory=16m", _SWITCHES, BOX, "sh", "-c"),
        _UNTIL.format("grow") + _GROW + _UNTIL.format("noticed") + "exit $status",
    ),
    "api": (
        "--constraint=node.role==manager",
        "--update-failure-action=rollback",
        "--update-monitor=1m",
        NEVER_PAUSE_ROLLBACK,
        BOX,
    ),
    "queue": ("--mode=global", _SWITCHES, *_VOLUMES, BOX, "sh", "-c", _UNTIL.format("crash") + "exit 3"),
    "report": ("--mode=replicated-job", "--constraint=node.role==manager", BOX, "true"),
}
_RUNNING = {"web": 2, "cache": 1, "api": 1, "queue": 3, "db": 1}


@dataclass(frozen=True)
class Happening:
    """Something that the night did. It began between ``earliest`` and ``latest``."""

    kind: str
    """The kind of incident that it should be."""
    subject: str
    earliest: float
    latest: float


def night_spec(name: str) -> LabSpec:
    return LabSpec(name, NODES, sample=False)


@contextlib.contextmanager
def night_lab(name: str) -> Iterator[Lab]:
    """Yields a new lab that is ready for ``play``."""
    with labs.borrowed(night_spec(name)) as lab:
        prepare(lab)
        yield lab


def prepare(lab: Lab) -> None:
    """Gives the engines a log in ``/var/log``, and starts the services. ``db`` runs on worker2, but may move."""
    lab.manager.run("rm", "-r", "/home/ops/.ssh")
    for node in lab.engines:
        publish_log(node)
        node.run("mkdir", "/run/night")
    create = ("service", "create", "-d", "-q", "--no-resolve-image", "--restart-delay=200ms")
    _set_availability(lab, "worker1", "pause")
    lab.manager.docker(*create, "--name=db", "--constraint=node.role==worker", BOX)
    _wait(lambda: _tasks(lab, "db", "running"), "db")
    _set_availability(lab, "worker1", "active")
    for name, arguments in _SERVICES.items():
        lab.manager.docker(*create, f"--name={name}", *arguments)
    _wait_until_healthy(lab)
    _wait(lambda: _tasks(lab, "report", "complete"), "the job")


def publish_log(node: LabNode) -> None:
    """Puts the engine's log where OpenRC and SysV init have it, readable by root alone."""
    (node.folder / "dockerd.log").chmod(0o600)
    node.run("ln", "-s", str(node.folder / "dockerd.log"), "/var/log/docker.log")


def play(lab: Lab) -> list[Happening]:
    """Plays the night, which takes about a minute."""
    happenings = []
    for kind, subject, step in (
        ("node-lost", "worker2", _kill_node),
        ("oom-kill", "cache", _exhaust_memory),
        ("rollback", "api", _deploy_badly),
        ("crash-loop", "queue", _crash_repeatedly),
        ("node-drained", "worker2", _drain),
    ):
        earliest = time.time()
        happenings.append(Happening(kind, subject, earliest, step(lab)))
    return happenings


def power_off(node: LabNode) -> None:
    """Kills all processes in the node's own PID namespace, and clears what a reboot would."""
    script = """
        kill -KILL -1
        while pgrep -x 'dockerd|containerd|containerd-shim' >/dev/null; do sleep 0.05; done
        for mount in $(awk '$2 ~ "^/run/(docker|containerd)/" { print $2 }' /proc/mounts); do umount -l "$mount"; done
        rm -rf /run/docker /run/docker.pid /run/containerd
        ip address flush dev eth0
    """
    node.run("sh", "-c", script)


def power_on(node: LabNode) -> None:
    node.boot()
    node.wait_engine()


def _kill_node(lab: Lab) -> float:
    """Each step returns a time by which its incident had begun."""
    node = lab.nodes["worker2"]
    power_off(node)
    _wait(lambda: node.name not in lab.ready_nodes(), "worker2 down")
    noticed = time.time()
    worker1 = _node_id(lab, "worker1")
    for name in ("web", "db"):
        _wait(lambda name=name: len(_tasks(lab, name, "running", worker1)) == _RUNNING[name], f"{name} on worker1")
    time.sleep(max(0.0, noticed + 3 - time.time()))  # a shorter outage is within the tolerance for clocks
    power_on(node)
    _wait(lambda: _tasks(lab, "db", "failed") + _tasks(lab, "db", "shutdown"), "worker2's report")
    _wait_until_healthy(lab)
    # worker2 needs a task again, for the drain.
    lab.manager.docker("service", "scale", "-d", "web=3")
    _wait(lambda: len(_tasks(lab, "web", "running")) == 3, "the third replica")
    return noticed


def _exhaust_memory(lab: Lab) -> float:
    node = lab.nodes["worker1"]
    node.run("touch", "/run/night/grow")
    _wait(lambda: node.docker("events", "--since=1", f"--until={time.time():.3f}", "--filter=event=oom"), "the event")
    node.run("touch", "/run/night/noticed")
    _wait(lambda: _tasks(lab, "cache", "failed"), "the OOM kill")
    killed = time.time()
    _wait_until_healthy(lab)
    return killed


def _deploy_badly(lab: Lab) -> float:
    changes = (f"--image={BOX_NEXT}", f"--env-add=DB_PASSWORD={PASSWORD}", "--args=sh -c 'exit 1'")
    lab.manager.docker("service", "update", "-d", "--no-resolve-image", *changes, "api")
    _wait(lambda: _update_state(lab, "api"), "the update")
    started = time.time()
    _wait(lambda: _update_state(lab, "api") == "rollback_completed", "the rollback")
    _wait_until_healthy(lab)
    return started


def _crash_repeatedly(lab: Lab) -> float:
    started = time.time()
    for node in lab.engines:
        node.run("touch", "/run/night/crash")
    _wait(
        lambda: any(task["Status"].get("Err", "").endswith("(3)") for task in _tasks(lab, "queue", "failed")), "a crash"
    )
    first = time.time()
    for node in lab.engines:
        _wait(lambda node=node: _oldest_event(node) > started, f"a full buffer on {node.name}")
    for node in lab.engines:
        node.run("rm", "/run/night/crash")
    time.sleep(0.5)  # a task may just have seen the file
    _wait_until_healthy(lab)
    return first


def _drain(lab: Lab) -> float:
    _set_availability(lab, "worker2", "drain")
    drained = time.time()
    worker2 = _node_id(lab, "worker2")
    _wait(lambda: not any(_tasks(lab, name, "running", worker2) for name in _RUNNING), "an empty worker2")
    _wait(lambda: len(_tasks(lab, "web", "running")) == 3, "the moved task")
    return drained


def _wait(condition: Callable[[], object], what: str) -> None:
    wait_for(lambda: bool(condition()), what, 2 * TIMEOUT)


def _wait_until_healthy(lab: Lab) -> None:
    for name, count in _RUNNING.items():
        _wait(lambda name=name, count=count: len(_tasks(lab, name, "running")) >= count, f"{count} tasks of {name}")


def _tasks(lab: Lab, service: str, state: str, node_id: str = "") -> list[Any]:
    tasks: Any = lab.manager.api("GET", f'/tasks?filters={{"service":["{service}"]}}')
    return [task for task in tasks if task["Status"]["State"] == state and node_id in ("", task.get("NodeID"))]


def _update_state(lab: Lab, service: str) -> str:
    inspected: Any = lab.manager.api("GET", f"/services/{service}")
    return str(inspected.get("UpdateStatus", {}).get("State", ""))


def _node_id(lab: Lab, name: str) -> str:
    node: Any = lab.manager.api("GET", f"/nodes/{name}")
    return str(node["ID"])


def _set_availability(lab: Lab, name: str, availability: str) -> None:
    lab.manager.docker("node", "update", f"--availability={availability}", name)


def _oldest_event(node: LabNode) -> float:
    times = node.docker("events", "--since=1", f"--until={time.time():.3f}", "--format={{.TimeNano}}").split()
    return int(times[0]) / 1e9


if __name__ == "__main__":
    started_lab = labs.up(night_spec(sys.argv[1]))
    prepare(started_lab)
    for happening in play(started_lab):
        print(time.strftime("%H:%M:%S", time.localtime(happening.earliest)), happening.kind, happening.subject)
