"""``python -m tests.lab.why_bench``: times commands, and the idle UI, while much is broken. It needs root."""

from __future__ import annotations

import compileall
import os
import subprocess
import time

from backends.cluster import causes
from tests.bench.client import BASELINE, PROGRAM
from tests.bench.terminal import TerminalProgram, cpu_seconds, screen
from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.spec import REPOSITORY, LabSpec, NodeSpec
from tests.lab.timeline_bench import measure

_IMAGE = "lab/box:1"
_IDLE = 60.0


def _create(lab: Lab, name: str, constraint: str, script: str, replicas: int = 1) -> None:
    template = {
        "ContainerSpec": {"Image": _IMAGE, "Command": ["sh", "-c", script]},
        "Placement": {"Constraints": [constraint]},
    }
    spec = {"Name": name, "Labels": {"com.docker.stack.namespace": "bench"}, "TaskTemplate": template}
    lab.manager.api("POST", "/services/create", spec | {"Mode": {"Replicated": {"Replicas": replicas}}})


def _wait_for_error(lab: Lab, name: str, error: str, times: int = 1) -> None:
    tasks = ("service", "ps", "--no-trunc", name)
    wait_for(lambda: lab.manager.docker(*tasks).count(error) >= times, f"{name}: {error}", TIMEOUT)


def _crash_loop(lab: Lab) -> None:
    _create(lab, "crashing", "node.role==worker", "cat /etc/app.conf")
    _wait_for_error(lab, "crashing", "non-zero exit", times=2)  # one failure is not a loop
    print("One service in a restart loop on a worker")
    measure(lab, "dnet-tui why", exit_code=1)
    drop = ("OUTPUT", "-p", "tcp", "--dport", "22", "-j", "DROP")
    lab.manager.run("iptables", "-I", *drop)
    print("The same if SSH gets no response")
    measure(lab, "dnet-tui why", exit_code=1)
    lab.manager.run("iptables", "-D", *drop)
    lab.manager.docker("service", "rm", "crashing")


def _pending(lab: Lab, existing: int, total: int) -> None:
    for number in range(existing, total):
        _create(lab, f"pending{number}", f"node.labels.rack=={number}", "sleep 1d", replicas=5)
    _wait_for_error(lab, f"pending{total - 1}", "no suitable node")
    print(f"{total} pending services with 5 tasks each")
    measure(lab, "docker service ls")
    measure(lab, "dnet-tui services")
    measure(lab, "dnet-tui why pending0", exit_code=1)
    measure(lab, "dnet-tui why", exit_code=1)
    idle(lab)


def idle(lab: Lab, program: str = "") -> None:
    """Prints what an open Overview costs, early and once it has diagnosed every service, and what dockerd pays."""

    def percent(*pids: int, seconds: float = _IDLE) -> list[str]:
        before = [*map(cpu_seconds, pids)]
        time.sleep(seconds)
        return [f"{(cpu_seconds(pid) - old) / seconds * 100:.1f} %" for pid, old in zip(pids, before, strict=True)]

    dockerd = process_in(lab.manager, "dockerd")
    alone = "" if program else f", or {percent(dockerd)[0]} without it"
    argv = [program] if program else PROGRAM
    with TerminalProgram(lab.manager.enter(argv, cwd=REPOSITORY)) as app:
        time.sleep(10)
        early = percent(process_in(lab.manager, "dnet-tui"), seconds=20)[0]
        time.sleep(len(lab.manager.docker("service", "ls", "-q").split()) / causes.BATCH * causes.PAUSE * 1.2)
        own, engine = percent(process_in(lab.manager, "dnet-tui"), dockerd)
        assert ("pending" if program else "Problems") in screen(app.since(0))  # 0.16.1 has another title
    own += f" ({early} from 10 to 30 s)"
    print(f"idle Overview{' of the baseline' * bool(program)}: {own} of a core; dockerd {engine}{alone}", flush=True)


def process_in(node: LabNode, word: str) -> int:
    """Returns the machine's own ID of the oldest process on a node that has ``word`` in its command line."""
    pgrep = ("pgrep", "--oldest", "--ns", str(node.pid), "--nslist", "pid", "--full", f"(^|[ /]){word}( |$)")
    return int(subprocess.check_output(pgrep))


def main() -> None:
    for package in ("backends", "tui"):
        compileall.compile_dir(REPOSITORY / package, quiet=1)
    nodes = (NodeSpec("manager1", "manager", "current"), NodeSpec("worker1", engine="current"))
    with labs.borrowed(LabSpec(f"why-{os.getpid()}", nodes, sample=False)) as lab:
        print("A healthy swarm")
        programs = filter(None, ("dnet-tui", BASELINE))
        measure(lab, *(f"{program} {command}" for program in programs for command in ("nodes", "check")))
        idle(lab)
        _crash_loop(lab)
        _pending(lab, 0, 100)
        _pending(lab, 100, 1000)
        if BASELINE:
            idle(lab, BASELINE)
    print(f"load average {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores")


if __name__ == "__main__":
    main()
