"""What it costs a node to be watched: ``python -m tests.lab.metrics_bench [--containers 100]`` (root).

First an engine with containers that do a little each second: CPU time of dnet-tui's program there, then of the engine
while ``docker stats`` and lazydocker do the same. Then the program alone beside 100 and 1,000 processes in groups
and networks of their own, which open a connection each second: metrics only, and with traffic.
"""

from __future__ import annotations

import argparse
import ctypes
import fcntl
import os
import select
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from typing import cast

from backends.model.node_reports import WatchRequest, encode_request, read_report
from backends.nodes.metrics import program
from tests.bench.client import Client, lazydocker
from tests.bench.engine import BenchEngine
from tests.lab import lab as labs
from tests.lab.cgroups import hierarchies
from tests.lab.images import BOX
from tests.lab.node import LabNode
from tests.lab.spec import LabSpec, plain_engines

#: Seconds of each measurement, and before it.
WINDOW, SETTLE = 15.0, 6.0
_ENGINE = """
import glob
seconds = 0
for name in glob.glob("/proc/[0-9]*/comm"):
    try:
        if open(name).read().startswith(("dockerd", "containerd")):
            for task in glob.glob(name[:-4] + "task/*/schedstat"):
                seconds += int(open(task).read().split()[0]) / 1e9
    except OSError:
        pass
print(seconds)
"""


def main() -> int:
    """Measures and prints."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--containers", type=int, default=100)
    parser.add_argument("--crowd", type=int, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.crowd:
        return _crowd(options.crowd)
    if options.containers:
        lab = labs.up(LabSpec(f"bench-{os.getpid()}", plain_engines(1), swarm=False, sample=False), owner=os.getpid())
        try:
            _engine(lab.manager, options.containers)
        finally:
            lab.down()
    for count in (100, 1000):
        argv = [sys.executable, "-m", "tests.lab.metrics_bench", "--crowd", str(count)]
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as crowd:
            assert crowd.stdin is not None
            assert crowd.stdout is not None
            crowd.stdout.readline()
            for what, wanted in (("metrics", WatchRequest(load=1)), ("with traffic", WatchRequest(load=1, traffic=5))):
                cost, every, size = watch(["sh", "-c"], wanted)
                took = f"{cost:.2f} % of a core, a round in {every:.1f} s, {size:.1f} kB/s"
                print(f"{count} processes, {what}: {took}", flush=True)
            crowd.stdin.close()
    return 0


def watch(shell: Sequence[str], wanted: WatchRequest) -> tuple[float, float, float]:
    """What the program says that it costs, in percent of a core, seconds between two rounds, and kB/s that it sends."""
    with subprocess.Popen([*shell, program.command()], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(program.source() + encode_request(wanted) + b"\n")
        process.stdin.flush()
        began, last = time.monotonic(), 0.0
        size = rounds = 0
        spent = seconds = 0.0
        while time.monotonic() < began + SETTLE + WINDOW:
            line = process.stdout.readline()
            load = read_report(line).load
            if time.monotonic() > began + SETTLE:
                size += len(line)
                if load:
                    rounds, seconds, spent = rounds + 1, seconds + load.at - last, spent + load.cost * (load.at - last)
            last = load.at if load else last
        process.stdin.close()
    return spent / seconds, seconds / rounds, size / seconds / 1000


def _engine(node: LabNode, count: int) -> None:
    """The program, ``docker stats`` and lazydocker beside the same containers."""
    run = ("run", "-d", BOX, "sh", "-c", "while :; do sleep 1; done")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _number: node.docker(*run), range(count)))
    time.sleep(SETTLE)
    print(f"{count} containers       | CPU on the node % | bytes/s for each")
    cost, _every, size = watch(node.enter(["sh", "-c"]), WatchRequest(load=1))
    print(f"{'dnet-tui':>20} | {cost:>17.1f} | {size / count * 1000:>16.0f}", flush=True)
    rest, _size = _spent(node, None)
    with tempfile.TemporaryDirectory() as folder:
        engine = cast(BenchEngine, SimpleNamespace(socket=str(node.socket), folder=folder))
        stats = Client("docker stats", lambda *_: (["docker", "stats"], {"DOCKER_HOST": f"unix://{node.socket}"}), bool)
        for client in filter(None, (stats, lazydocker())):
            with client.start(engine) as app:
                time.sleep(SETTLE)
                busy, size = _spent(node, app.process.pid)
            print(f"{client.name:>20} | {busy - rest:>17.1f} | {size / count:>16.0f}", flush=True)


def _spent(node: LabNode, reader: int | None) -> tuple[float, float]:
    """What the engine spends, in percent of a core, and bytes a second that a process reads from it."""

    def read() -> int:
        return int(Path(f"/proc/{reader}/io").read_text().split()[1]) if reader else 0

    size, before, began = read(), float(node.run(sys.executable, "-c", _ENGINE)), time.monotonic()
    time.sleep(WINDOW)
    took, spent = time.monotonic() - began, float(node.run(sys.executable, "-c", _ENGINE)) - before
    return spent / took * 100, (read() - size) / took


def _crowd(count: int) -> int:
    """Starts the processes, and ends them with its input."""
    libc, names = ctypes.CDLL(None, use_errno=True), [os.urandom(32).hex() for _number in range(count)]
    # All hierarchies have them, as the engine makes them; those of cpuset need more than that.
    groups = [root / f"crowd-{os.getpid()}" for root in hierarchies() if root.name not in ("cpuset", "unified")]
    for group in groups:
        group.mkdir()
        if len(groups) == 1:  # version 2
            for folder in (group.parent, group):
                (folder / "cgroup.subtree_control").write_text("+cpu +memory +io +pids")
    end, ending = os.pipe()
    for name in names:
        for group in groups:
            (group / name).mkdir()
        if not os.fork():
            os.close(ending)
            for group in groups:
                (group / name / "cgroup.procs").write_text("0")
            libc.unshare(0x40000000)  # CLONE_NEWNET
            _talk(end)
            os._exit(0)
    print("ready", flush=True)
    sys.stdin.read()
    os.close(ending)
    for _name in names:
        os.wait()
    for group in groups:
        for folder in (*(group / name for name in names), group):
            folder.rmdir()
    return 0


def _talk(end: int) -> None:
    """Opens a connection to itself each second."""
    with socket.socket() as server:
        fcntl.ioctl(server, 0x8914, struct.pack("16sH14x", b"lo", 1))  # SIOCSIFFLAGS, IFF_UP
        server.bind(("127.0.0.1", 80))
        server.listen()
        while not select.select([end], [], [], 1)[0]:
            with socket.create_connection(server.getsockname()), server.accept()[0]:
                pass


if __name__ == "__main__":
    sys.exit(main())
