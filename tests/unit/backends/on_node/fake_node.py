"""A fake node made of files (cgroup v1 or v2, and /proc), and the collector programs that read it."""

from __future__ import annotations

import shutil
import subprocess
import sys
from importlib.resources import files
from pathlib import Path

from backends.model.node_reports import CollectorMessage, WatchRequest, encode_request, read_report
from backends.nodes.node_program import METRICS

INTERPRETERS = {
    "python": [sys.executable, "-SE"],
    "mawk": ["mawk", "-W", "interactive", "-f"],
    "gawk": ["gawk", "-f"],
    "busybox": ["busybox", "awk", "-f"],
}
#: The interpreters installed on this machine.
INSTALLED = [interpreter for interpreter, argv in INTERPRETERS.items() if shutil.which(argv[0])]

V1 = {
    "cpuacct/{}/cpuacct.usage": "5000000123",
    "memory/{}/memory.usage_in_bytes": "9000000",
    "memory/{}/memory.stat": "cache 5\ninactive_file 7\ntotal_inactive_file 1000000\ntotal_active_file 1\n",
    "memory/{}/memory.limit_in_bytes": "67108864",
    "memory/{}/memory.oom_control": "oom_kill_disable 0\nunder_oom 0\noom_kill 3\n",
    "cpu/{}/cpu.cfs_quota_us": "150000",
    "cpu/{}/cpu.cfs_period_us": "100000",
    "cpu/{}/cpu.stat": "nr_periods 40\nnr_throttled 4\nthrottled_time 9\n",
    "blkio/{}/blkio.throttle.io_service_bytes": "8:0 Read 100\n8:0 Write 20\n8:0 Total 120\n9:0 Read 1\nTotal 121\n",
    "pids/{}/pids.current": "7",
}
V2 = {
    "{}/cpu.stat": "usage_usec 5000000\nuser_usec 1\nsystem_usec 2\nnr_periods 40\nnr_throttled 4\n",
    "{}/memory.current": "9000000",
    "{}/memory.stat": "anon 5\ninactive_anon 3\ninactive_file 1000000\nactive_file 1\n",
    "{}/memory.max": "67108864",
    "{}/memory.events": "low 0\noom 3\noom_kill 3\n",
    "{}/cpu.max": "150000 100000",
    "{}/io.stat": "8:0 rbytes=100 wbytes=20 rios=1 wios=1 dbytes=0 dios=0\n9:0 rbytes=1 wbytes=0 rios=1 wios=0\n",
    "{}/pids.current": "7",
}
NET = (
    "Inter-|   Receive    |  Transmit\n face |bytes packets errs drop fifo frame compressed multicast|bytes packets\n"
    "    lo:  500 5 0 0 0 0 0 0 500 5 0 0 0 0 0 0\n  eth0: 3000 9 0 0 0 0 0 0 400 5 0 0 0 0 0 0\n"
    "  eth1:10 1 0 0 0 0 0 0 2 5 0 0 0 0 0 0\n"
)


class Node:
    """Writes the files; ``read`` runs a program on them."""

    def __init__(self, folder: Path, version: int) -> None:
        self.folder, self.version = folder, version
        self.groups, self.proc = folder / "cgroup", folder / "proc"
        if version == 2:
            self.write(self.groups / "cgroup.controllers", "cpu memory io pids\n")
        self.write(self.proc / "stat", "cpu  100 50 200 9999 77 20 30 0 0 0\ncpu0 1 1 1\ncpu1 1 1 1\nintr 5\n")
        self.write(self.proc / "meminfo", "MemTotal:  1000 kB\nMemFree:  1 kB\nMemAvailable:  400 kB\n")
        self.write(self.proc / "uptime", "1000.50 1.00\n")
        self.write(self.proc / "self/net/dev", NET)
        self.write(self.proc / "1/stat", "1 (init) S 0 1 1 " + "0 " * 40)

    @staticmethod
    def write(path: Path, text: str) -> None:
        """Writes a file where there may be no folder yet."""
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def container(self, group: str, *pids: int, below: str = "") -> None:
        """Adds a container's cgroup; ``below`` puts its processes in a child cgroup."""
        for path, text in (V1 if self.version == 1 else V2).items():
            self.write(self.groups / path.format(group), text + "\n")
        root = self.groups / ("cpuacct" if self.version == 1 else "")
        self.write(root / group / "cgroup.procs", "" if below else "".join(f"{pid}\n" for pid in pids))
        if below:
            self.write(root / group / below / "cgroup.procs", "".join(f"{pid}\n" for pid in pids))
        for age, pid in enumerate(pids):
            self.process(pid, NET if not age else "", age)

    def process(self, pid: int, net: str, age: int) -> None:
        """Adds a process; a higher ``age`` means a later start time."""
        fields = ["S", "1"] + ["0"] * 9 + ["150", "50"] + ["0"] * 6 + [str(1000 + age), "0", "3"]
        self.write(self.proc / str(pid) / "stat", f"{pid} (a (b) c) {' '.join(fields)}\n")
        self.write(self.proc / str(pid) / "net/dev", net)

    def read(self, interpreter: str, request: WatchRequest | None = None) -> list[CollectorMessage]:
        """Runs a collector on this node and returns its messages up to the first load report."""
        name = "metrics.py" if interpreter == "python" else "metrics.awk"
        source = METRICS.python() if interpreter == "python" else files("backends.on_node").joinpath(name).read_text()
        for path, fake_path in (('"/sys/fs/cgroup"', self.groups), ('"/proc"', self.proc)):
            assert source.count(path) == 1
            source = source.replace(path, f'"{fake_path}"')
        program = self.folder / name
        program.write_text(source)
        process = subprocess.Popen([*INTERPRETERS[interpreter], program], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert process.stdin is not None
        assert process.stdout is not None
        with process:
            process.stdin.write(encode_request(request or WatchRequest(load=1)) + b"\n")
            process.stdin.flush()
            reports = [read_report(process.stdout.readline())]
            while not reports[-1].load:
                reports.append(read_report(process.stdout.readline()))
            process.stdin.close()
        return reports
