"""The metrics collector, a script that runs on a node. It reports resource usage and sockets to dnet-tui.

It covers both the node itself and each container. It needs no privileges and writes no files. Its messages are defined
in ``backends/model/node_reports.py``.
"""

import os
import re
import resource
import sys
import time

from backends.on_node.procfs import PROC, content, socket_rows, status
from backends.on_node.protocol import requests, write

CGROUPS = "/sys/fs/cgroup"
#: Seconds without input after which the connection counts as dead, and the collector exits.
SILENCE = 60
#: Approximate seconds between reads of values that rarely change.
RARELY = 15.0
#: Seconds that a closed connection stays in the tables, and between reads of tables that seem unchanged.
TIME_WAIT, STILL = 60.0, 600.0
#: Maximum connections reported per container; the kernel's counters give the real total.
MAX_CONNECTIONS = 5000
#: Maximum CPU seconds spent reading sockets in one go, so that the CPU and memory reports are not delayed.
PART = 0.05
#: Maximum length of a command line, in characters.
WIDTH = 1000
#: Paths of a container's cgroup files, for cgroup v1 and v2.
FILES = {
    "cpu": ("/cpuacct%s/cpuacct.usage", "%s/cpu.stat"),
    "memory": ("/memory%s/memory.usage_in_bytes", "%s/memory.current"),
    "cache": ("/memory%s/memory.stat", "%s/memory.stat"),
    "disk": ("/blkio%s/blkio.throttle.io_service_bytes", "%s/io.stat"),
    "processes": ("/pids%s/pids.current", "%s/pids.current"),
    "memory limit": ("/memory%s/memory.limit_in_bytes", "%s/memory.max"),
    "cpu limit": ("/cpu%s/cpu.cfs_quota_us", "%s/cpu.max"),
    "throttled": ("/cpu%s/cpu.stat", "%s/cpu.stat"),
    "killed": ("/memory%s/memory.oom_control", "%s/memory.events"),
}
VERSION = 2 if os.path.exists(CGROUPS + "/cgroup.controllers") else 1
_CONTAINER = re.compile(r"(?:^|-)([0-9a-f]{64})(?:\.scope)?$")
_IN_USE = re.compile(rb"(TCP6?|UDP6?): inuse (\d+)")
_READ = re.compile(rb"(?:Read |rbytes=)(\d+)")
_WRITTEN = re.compile(rb"(?:Write |wbytes=)(\d+)")


def number(text: bytes, key: bytes = b"") -> int:
    """Returns the integer that follows ``key`` in ``text``, or 0 if there is none."""
    at = text.find(key)
    fields = text[at + len(key) :].split(None, 1) if at >= 0 else []
    return int(fields[0]) if fields and fields[0].isdigit() else 0


class WatchedContainer:
    """Reads a container's resource usage from its cgroup files.

    The files stay open between reads, which makes a read six times cheaper.
    """

    #: Highest descriptor that may stay open.
    max_files = 0
    #: Whether other users' processes are hidden.
    hidden = False
    #: Inode that identifies the host network namespace.
    node_network = 0

    def __init__(self, name: str, group: str) -> None:
        self.name, self.group = name, group
        self.files = {}  # type: dict[str, int]
        self.process = -1  # /proc directory of its oldest process, which lives as long as the container
        self.network = 0
        self.here = False  # whether it has a process on this node
        self.cpu = self.seen = 0
        self.counters = []  # type: list[float]
        self.limits = (0, 0.0, 0)
        self.complete = 0.0

    def close(self) -> None:
        for file in self.files.values():
            if file >= 0:
                os.close(file)
        if self.process >= 0:
            os.close(self.process)
        self.files, self.process, self.here = {}, -1, False

    def path(self, what: str) -> str:
        """Returns the path of a file in the container's cgroup. ``what`` is a key of ``FILES``, such as ``memory``."""
        return CGROUPS + FILES[what][VERSION - 1] % self.group

    def read(self, what: str) -> bytes:
        """Reads a file in the container's cgroup. ``what`` is a key of ``FILES``, such as ``memory``."""
        file = self.files.get(what)
        try:
            if file is None:
                file = os.open(self.path(what), os.O_RDONLY)
                if file > self.max_files:
                    os.close(file)
                    return content(self.path(what))
                self.files[what] = file
            return os.pread(file, 8192, 0)
        except OSError:
            self.files.setdefault(what, -1)
            return b""

    def sample_cpu(self) -> int:
        """Reads the container's total CPU time in nanoseconds into ``self.cpu``, and returns it.

        Callers treat an unchanged result as a sign that the container was idle. A counter with only millisecond
        precision could hide brief activity, so in that case the result is 0, which means "unknown".
        """
        usage = self.read("cpu")
        if not usage and self.group:
            self.close()
            usage = self.read("cpu")
        self.cpu = number(usage) if VERSION == 1 else number(usage, b"usage_usec ") * 1000
        if not self.here:
            pids = self.processes()
            fields = [(status(pid), pid) for pid in pids]  # read once: any of them may exit meanwhile
            ages = {int(stat[19]): pid for stat, pid in fields if stat}
            try:
                self.process = os.open(PROC + "/" + ages[min(ages)], os.O_RDONLY)
                self.network = os.stat("net/dev", dir_fd=self.process).st_ino
            except (OSError, ValueError):
                pass
            self.here = self.process >= 0 or (self.hidden and bool(pids))
        return self.cpu if self.cpu % 1000000 else 0

    def processes(self) -> "list[str]":
        """Returns the container's PIDs, including those in nested cgroups."""
        pids = []  # type: list[str]
        for folder, _folders, _files in os.walk(os.path.dirname(self.path("cpu"))):
            pids += content(folder + "/cgroup.procs").decode().split()
        return [pid for pid in pids if pid != "0"]  # 0: belongs to another node that shares this kernel

    def of_network(self, name: str) -> bytes:
        """Reads the container's file ``/proc/PID/net/NAME``. Returns ``b""`` for a container on the host network."""
        return b"" if self.process < 0 or self.network == self.node_network else content("net/" + name, self.process)

    def list_processes(self) -> "list[list[object]]":
        """Returns PID, user name, CPU seconds, memory and command line of each process in the container.

        User names come from the node's /etc/passwd, not the container's.
        """
        lines = [line.split(":") for line in content("/etc/passwd").decode("utf-8", "replace").splitlines()]
        users = {fields[2]: fields[0] for fields in lines if len(fields) > 2}
        rows = []  # type: list[list[object]]
        for pid in self.processes():
            folder, fields = PROC + "/" + pid, status(pid)
            uids = content(folder + "/status").partition(b"\nUid:")[2].split()
            if fields and uids:  # otherwise it has just exited
                user = uids[1].decode()
                cmdline = (
                    content(folder + "/cmdline", limit=4 * WIDTH).replace(b"\0", b" ").strip()
                    or b"[" + content(folder + "/comm").strip() + b"]"
                )
                cpu = (int(fields[11]) + int(fields[12])) / float(os.sysconf("SC_CLK_TCK"))
                memory = int(fields[21]) * resource.getpagesize()
                command = cmdline.decode("utf-8", "replace")
                command = command if len(command) <= WIDTH else command[: WIDTH - 1] + "\u2026"
                rows.append([int(pid), users.get(user, user), cpu, memory, command])
        return rows

    def read_counters(self, now: float) -> "list[float]":
        """Returns the container's CPU, memory and I/O counters, in the order of ``node_reports.ContainerCounters``.

        The list is empty if the container has no process on this node. That happens with Docker-in-Docker, where nodes
        share a kernel and see the cgroups of each other's containers.
        """
        cpu = self.sample_cpu()
        if cpu and cpu == self.seen and now < self.complete:
            return self.counters
        if not self.here:
            return []
        self.seen = cpu
        if now >= self.complete:
            self.complete = now + RARELY * (0.5 + int(self.name[:2], 16) / 256.0)  # not all in the same round
            memory = number(content(self.path("memory limit")))
            limit = self.path("cpu limit")  # version 1 has the period in a file of its own
            quota = (content(limit) + content(limit.replace("quota", "period"))).split()[:2]
            percent = int(quota[0]) * 100.0 / int(quota[1]) if quota[1:] and quota[0].isdigit() else 0.0
            killed = number(content(self.path("killed")), b"oom_kill ")
            self.limits = (memory if memory < 1 << 60 else 0, round(percent, 1), killed)
        cached = number(self.read("cache"), b"\ntotal_inactive_file " if VERSION == 1 else b"\ninactive_file ")
        received = sent = 0
        for line in self.of_network("dev").splitlines()[2:]:
            name, _colon, counts = line.partition(b":")
            if name.strip() != b"lo":
                fields = counts.split()
                received, sent = received + int(fields[0]), sent + int(fields[8])
        disk = self.read("disk")
        throttled = self.read("throttled") if self.limits[1] else b""
        self.counters = [
            self.cpu,
            max(0, number(self.read("memory")) - cached),
            self.limits[0],
            self.limits[1],
            received,
            sent,
            sum(map(int, _READ.findall(disk))),
            sum(map(int, _WRITTEN.findall(disk))),
            number(self.read("processes")),
            number(throttled, b"nr_periods "),
            number(throttled, b"nr_throttled "),
            self.limits[2],
        ]
        return self.counters


class Table:
    """Cached contents of one of a container's socket tables, such as ``/proc/PID/net/tcp``."""

    def __init__(self) -> None:
        self.in_use, self.until = 0, float("inf")
        self.quiet = True  # only listeners
        self.listens = set()  # type: set[tuple[str, str]]
        self.known = {}  # type: dict[tuple[str, str, str], bool] # reported connections: true if in TIME_WAIT


class Sockets:
    """Tracks a container's sockets by reading files such as ``/proc/PID/net/tcp``.

    Each read takes milliseconds, because the kernel walks all sockets of the machine. So each file is cached until the
    container's socket counters change, or until a time limit passes.
    """

    resolver = "0B00007F:" if sys.byteorder == "little" else "7F00000B:"  # Docker's DNS server, 127.0.0.11

    def __init__(self) -> None:
        self.seen, self.until = 0, 0.0
        self.network, self.totals = 0, [0, 0, 0]
        self.listens = None  # type: list[tuple[str, str]] | None
        self.tables = {"tcp": Table(), "tcp6": Table(), "udp": Table(), "udp6": Table()}

    def changes(self, container: WatchedContainer, now: float) -> "dict[str, object]":
        """Returns what has changed in a container's sockets since the last call, such as new connections.

        The dict's keys are field names of ``node_reports.SocketChanges``. The dict is empty if nothing has changed.
        """
        cpu = container.sample_cpu()
        if self.network != container.network:
            self.network, self.until = container.network, 0.0
            for table in self.tables.values():
                table.until = 0.0 if table.in_use or table.known else table.until  # it was restarted
        if cpu and cpu == self.seen and now < self.until:
            return {}
        counts = container.of_network("snmp").split(b"Tcp:")
        if len(counts) < 3:
            return {}
        self.seen = cpu
        totals = [int(count) for count in counts[2].split()[4:7]]
        opened, accepted, failed = (count - before for count, before in zip(totals, self.totals))
        unseen = opened + accepted - failed
        used = container.of_network("sockstat") + container.of_network("sockstat6")
        in_use = {name.lower().decode(): int(count) for name, count in _IN_USE.findall(used)}
        waiting = number(used, b" tw ")
        new, gone = [], []  # type: list[tuple[str, str, str, int]], list[tuple[str, str, str]]
        for name, table in sorted(self.tables.items(), key=lambda item: item[1].quiet):
            count = in_use.get(name, 0)
            unmoved = name[:3] == "udp" or unseen <= 0 or (table.quiet and waiting <= 0)
            if unmoved and count == table.in_use and now < table.until:
                continue
            states = self._read(container.of_network(name), name[:3], table)
            lost = table.known.keys() - states.keys()
            for key in lost:
                del table.known[key]
            started = [key for key in states if key not in table.known][: MAX_CONNECTIONS - len(table.known)]
            ended = [key for key, closed in table.known.items() if states[key] == 6 and not closed]
            table.known.update((key, states[key] == 6) for key in started + ended)
            closed = list(states.values()).count(6)
            table.in_use, table.quiet, table.until = count, not states, now + (TIME_WAIT if closed else STILL)
            unseen, waiting = unseen - len(started), waiting - closed
            new += [key + (states[key],) for key in started + ended]
            gone += lost
        self.until = min(table.until for table in self.tables.values())
        listens = sorted(set().union(*(table.listens for table in self.tables.values())))
        if not new and not gone and listens == self.listens and totals == self.totals:
            return {}
        fields = {"opened": totals[0], "accepted": totals[1], "failed": totals[2]}  # type: dict[str, object]
        fields.update((name, value) for name, value in (("new", new), ("gone", gone)) if value)
        if listens != self.listens:
            fields["listens"] = listens
        self.totals, self.listens = totals, listens
        return fields

    def _read(self, text: bytes, protocol: str, table: Table) -> "dict[tuple[str, str, str], int]":
        """Parses ``text``, the contents of a file such as ``/proc/net/tcp``, and returns each connection's state.

        Listening sockets are stored in ``table.listens`` instead.
        """
        table.listens, states = set(), {}
        for local, remote, code, _rest in socket_rows(text.decode()):
            if self.resolver in local or self.resolver in remote:
                continue
            state = int(code, 16)
            if state == 10 or (protocol == "udp" and remote.endswith(":0000")):
                table.listens.add((protocol, local))
            elif state not in (2, 3, 7):  # connecting or unconnected sockets
                states[protocol, local, remote] = state
        return states


class WatchedNode:
    """Finds the containers on this node, and reads the CPU, memory and disk usage of the node as a whole."""

    def __init__(self) -> None:
        self.root = CGROUPS + ("/cpuacct" if VERSION == 1 else "")
        self.containers = {}  # type: dict[str, WatchedContainer]
        self.parents = []  # type: list[str]
        self.listed = []  # type: list[list[str]]
        self.walk = 0.0

    def find(self, now: float) -> None:
        """Scans the cgroup tree for containers. Directories that had no containers are rescanned only occasionally."""
        if now >= self.walk:
            self.walk, self.parents = now + RARELY, []
            for folder, folders, _files in os.walk(self.root):
                others = [name for name in folders if not _CONTAINER.search(name)]
                if len(others) < len(folders):
                    self.parents.append(folder)
                folders[:] = others
        try:
            listed = [os.listdir(folder) for folder in self.parents]
        except OSError:
            self.walk = 0.0  # a directory vanished with its containers: rescan all next time
            return
        if listed == self.listed:
            return
        self.listed, groups = listed, {}
        for folder, names in zip(self.parents, listed):
            for match in filter(None, map(_CONTAINER.search, names)):
                groups[match.group(1)[:12]] = folder[len(self.root) :] + "/" + match.string
        for name in [name for name in self.containers if name not in groups]:
            self.containers.pop(name).close()
        for name in groups:
            if name not in self.containers:
                self.containers[name] = WatchedContainer(name, groups[name])

    def read_counters(self, folders: "list[str]") -> "list[float]":
        """Returns the node's CPU, memory and disk counters, in the field order of ``node_reports.NodeCounters``.

        Disk space is measured for the file system of each directory in ``folders``.
        """
        times, memory = content(PROC + "/stat"), content(PROC + "/meminfo")
        user, nice, system, _idle, _waiting, irq, soft = map(int, times.split(None, 8)[1:8])
        total, free = number(memory, b"MemTotal:") * 1024, number(memory, b"MemAvailable:") * 1024
        busy = (user + nice + system + irq + soft) / float(os.sysconf("SC_CLK_TCK"))
        sizes = []
        for folder in folders:
            try:
                disk = os.statvfs(folder)
                sizes += [disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize]
            except OSError:
                sizes += [0, 0]
        return [busy, times.count(b"\ncpu"), total, total - free] + sizes


class Pace:
    """Decides when the metrics collector takes its next measurement.

    Measurements normally follow the interval given to ``set_interval``. They are spaced further apart if they would use
    too much CPU. ``share`` is the limit, as a fraction of one core.
    """

    def __init__(self, share: float, second: float = float("inf")) -> None:
        self.share, self.second = share, second  # maximum delay of the second round, in seconds
        self.wanted, self.every, self.due, self.first = 0.0, 0.0, float("inf"), True
        self.round = 0.0  # start time of the round
        self.began = 0.0  # CPU time at the start of this part of the round
        self.last = (0.0, 0.0)  # (time, CPU time) at the last report

    def set_interval(self, seconds: float, restart: bool = False) -> None:
        """Sets the interval between measurements, in seconds. An interval of 0 stops the measurements.

        If the interval changes or ``restart`` is set, the next measurement is due immediately.
        """
        if seconds != self.wanted or restart:
            self.wanted = self.every = seconds
            self.due, self.first = 0.0 if seconds else float("inf"), True

    def start(self, part: bool = False) -> float:
        """Marks the start of a measurement, so that ``end`` can compute its CPU cost. Returns ``time.monotonic()``.

        A measurement of all containers may be split into batches. Pass ``part=True`` for every batch after the first.
        """
        now, self.began = time.monotonic(), time.process_time()
        if not part:
            self.round = now
        return now

    def end(self, kind: str, part: bool = False, **fields: object) -> None:
        """Prints the result of a measurement as a JSON line, and schedules the next measurement.

        ``kind`` is the type of report, ``load`` or ``traffic``. ``fields`` is the report's content. Pass ``part=True``
        if the measurement still has containers to read.

        The more CPU time this measurement took, the later the next one may start.
        """
        now, cpu = time.monotonic(), time.process_time()
        at_once = self.first and part and now < self.round + 1
        self.due = now + (0.0 if at_once else (cpu - self.began) / self.share)
        if not part:
            self.every = min(max(self.wanted, self.due - self.round), self.second if self.first else float("inf"))
            self.due, self.first = self.round + self.every, False
        cost = (cpu - self.last[1]) / (now - self.last[0]) * 100 if self.last[0] else 0.0
        self.last = now, cpu
        report = {name: value for name, value in fields.items() if value}
        write({kind: dict(report, at=round(now, 3), every=round(self.every, 2), cost=round(cost, 2))})


class Program:
    """Main loop of the metrics collector that runs on a node.

    It reads requests from stdin, and writes metrics and socket reports to stdout.
    """

    def __init__(self) -> None:
        self.node = WatchedNode()
        self.load, self.traffic = Pace(0.016, second=0.5), Pace(0.028)  # 2 and 3 %, minus overhead
        self.processes_of = ""  # the container whose processes are wanted
        self.folders = [""]  # Docker's and containerd's data directories
        self.reported = {}  # type: dict[str, list[float]]
        self.own = WatchedContainer("", "")
        self.own.process, self.own.here = os.open(PROC + "/self", os.O_RDONLY), True
        self.sockets = {}  # type: dict[str, Sockets]
        self.turn = []  # type: list[WatchedContainer] # those whose sockets are still to be read in this round

    def run(self) -> None:
        """Collects and prints metrics, as instructed by dnet-tui on stdin.

        Exits when stdin is closed or has been silent for ``SILENCE`` seconds.
        """
        for request in requests(SILENCE, self.due, cgroups=VERSION, hidden=WatchedContainer.hidden):
            if request is not None:
                before = self.processes_of
                self.processes_of, images = request.get("processes", ""), request.get("images", "")
                self.folders = [request.get("folder", "")] + ([images] if images else [])
                self.load.set_interval(request.get("load", 0.0), restart=self.processes_of != before)
                self.traffic.set_interval(request.get("traffic", 0.0))
            elif time.monotonic() >= self.load.due:
                self.read_load(self.load.start())
            elif time.monotonic() >= self.traffic.due:
                self.read_traffic(self.traffic.start(part=bool(self.turn)))

    def due(self) -> float:
        return min(self.load.due, self.traffic.due)

    def read_load(self, now: float) -> None:
        """Reports the resource usage of the node, and of each container whose usage changed since the last report.

        Also reports the processes of the container named in ``self.processes_of``, if it is on this node.
        """
        self.node.find(now)
        changed = {}
        for name, container in self.node.containers.items():
            counters = container.read_counters(now)
            if counters and counters != self.reported.get(name):
                changed[name] = self.reported[name] = counters
        gone = [name for name in self.reported if name not in self.node.containers]
        for name in gone:
            del self.reported[name]
        selected = self.node.containers.get(self.processes_of)
        processes = selected.list_processes() if selected else []
        if processes:  # otherwise it is on another node
            write({"processes": {"of": self.processes_of, "at": now, "processes": processes}})
        node, reboot = self.node.read_counters(self.folders), os.path.exists("/var/run/reboot-required")
        self.load.end("load", node=node, changed=changed, gone=gone, reboot_required=reboot)

    def read_traffic(self, now: float) -> None:
        """Prints a report of the sockets that the containers have opened and closed since the last report.

        Reading sockets is slow, and would delay the CPU and memory reports. So a call stops after ``PART`` seconds of
        CPU time, and the next call continues with the remaining containers.
        """
        gone = []  # type: list[str]
        if not self.turn:
            self.node.find(now)
            ended = [name for name in self.sockets if name and name not in self.node.containers]
            # A container is reported as gone only if its sockets were reported before.
            gone = [name for name in ended if self.sockets.pop(name).listens is not None]
            self.turn = list(self.node.containers.values()) + [self.own]
        changed = {}
        while self.turn and time.process_time() < self.traffic.began + PART:
            container = self.turn.pop()
            fields = self.sockets.setdefault(container.name, Sockets()).changes(container, now)
            if fields:
                changed[container.name] = fields
        more = bool(self.turn)
        self.traffic.end("traffic", part=more, changed=changed, gone=gone, more=more)


def rename(title: str) -> None:
    """Sets this process's command line, as shown by ``ps``, to ``title``."""
    try:
        fields = status("self")
        start, end = int(fields[45]), int(fields[46])
        with open("/proc/self/mem", "r+b", 0) as memory:
            memory.seek(start)
            memory.write(title.encode().ljust(end - start, b"\0")[: end - start])
    except (OSError, IndexError):
        pass


def main() -> None:
    rename(sys.argv[-1])
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    limit = 65536 if hard == resource.RLIM_INFINITY else min(hard, 65536)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
    WatchedContainer.max_files = limit // 2  # the rest are for each container's /proc directory
    WatchedContainer.hidden = not content(PROC + "/1/stat")
    WatchedContainer.node_network = os.stat(PROC + "/self/net/dev").st_ino
    Program().run()
