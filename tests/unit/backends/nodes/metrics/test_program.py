"""The collector program, started locally through a login shell: greeting, interval, sockets and exit."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from backends.model.node_reports import (
    CollectorMessage,
    Hello,
    LoadReport,
    SocketChanges,
    WatchRequest,
    encode_request,
    read_report,
)
from backends.nodes.metrics import program
from backends.nodes.node_program import METRICS

SHELLS = [shell for shell in ("bash", "dash", "busybox", "fish", "tcsh") if shutil.which(shell)]
#: What the program needs where there is no Python.
TOOLS = ("cat", "df", "find", "grep", "ls", "sh", "sleep")
LOCAL = "0100007F" if sys.byteorder == "little" else "7F000001"


class Running:
    """A running collector program."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        assert process.stdin is not None
        assert process.stdout is not None
        self.process, self.input, self.output = process, process.stdin, process.stdout

    def want(self, **options: Any) -> None:
        """Sends a watch request."""
        self.input.write(encode_request(WatchRequest(**options)) + b"\n")
        self.input.flush()

    def next(self) -> CollectorMessage:
        """The next line."""
        return read_report(self.output.readline())

    def load(self) -> LoadReport:
        """Returns the next load report."""
        while not (report := self.next().load):
            pass
        return report

    def own(self) -> SocketChanges:
        """Returns the next change of the node's own sockets."""
        while True:
            traffic = self.next().traffic
            if traffic and "" in traffic.changed:
                return traffic.changed[""]


@contextlib.contextmanager
def started(folder: Path, shell: str = "sh", awk: str | None = None, silence: int = 60) -> Iterator[Running]:
    """Starts the program in a login shell that finds this Python or, given ``awk``, only basic tools and that awk."""
    tools = {"python3": sys.executable, "sh": shutil.which("sh")}
    if awk is not None:
        tools = {name: shutil.which(name) for name in TOOLS} | {"awk": shutil.which(awk)}
    for name, path in tools.items():
        if path:
            (folder / name).symlink_to(path)
    source = program.source().replace(b" /usr/", b" /nowhere/").replace(b"> 60", b"> %d" % silence)
    argv = [shutil.which(shell) or shell, *(["sh"] if shell == "busybox" else []), "-c", program.command()]
    pipe, environment = subprocess.PIPE, {"PATH": str(folder), "HOME": str(folder)}
    with subprocess.Popen(argv, stdin=pipe, stdout=pipe, env=environment, start_new_session=True) as process:
        running = Running(process)
        running.input.write(source)
        running.input.flush()
        try:
            yield running
        finally:
            running.input.close()
            process.wait(10)


def commands(session: int) -> list[str]:
    """Returns the command lines of a session's processes."""
    lines = []
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.getsid(int(folder.name)) == session and (line := (folder / "cmdline").read_bytes()):
                lines.append(line.replace(b"\0", b" ").decode().strip())
    return lines


@pytest.mark.parametrize("shell", SHELLS)
def test_starts_in_any_login_shell_with_a_readable_process_title(tmp_path: Path, shell: str) -> None:
    with started(tmp_path, shell) as running:
        hello = running.next().hello
        assert hello == Hello("python", hello.cgroups if hello else 0, sys.byteorder)
        running.want(load=1)
        assert running.load().node.memory > 0
        assert commands(running.process.pid) == ["dnet-tui metrics"]
        running.input.close()
        assert running.process.wait(5) == 0


@pytest.mark.parametrize("awk", [name for name in ("mawk", "gawk") if shutil.which(name)])
def test_awk_fallback_works_and_exits_on_eof(tmp_path: Path, awk: str) -> None:
    with started(tmp_path, awk=awk) as running:
        hello = running.next().hello
        assert hello is not None
        assert hello.by == "awk"
        running.want(load=1)
        assert running.load().at < running.load().at
        assert all(len(line) < 80 for line in commands(running.process.pid))
        running.input.close()
        assert running.process.wait(5) == 0
        assert not commands(running.process.pid)


def test_missing_python_and_awk_is_reported(tmp_path: Path) -> None:
    with started(tmp_path, awk="") as running:
        assert running.next().hello == Hello("")
        assert running.process.wait(5) == 0


def test_awk_exits_after_the_idle_timeout(tmp_path: Path) -> None:
    with started(tmp_path, awk="awk", silence=1) as running:
        running.want(load=1)
        running.process.wait(10)
        assert not commands(running.process.pid)


def test_interval_follows_the_request(tmp_path: Path) -> None:
    with started(tmp_path) as running:
        running.want(load=1000)
        assert [running.load().every, running.load().every] == [0.5, 1000]
        running.want(load=900)
        assert [running.load().every, running.load().every] == [0.5, 900]


def test_processes_of_an_unknown_container_are_not_reported(tmp_path: Path) -> None:
    with started(tmp_path) as running:
        running.want(load=0.1, processes="a" * 12)
        assert [running.next().processes for _ in range(4)] == [None] * 4


def test_idle_timeout_applies_even_when_output_is_blocked(tmp_path: Path) -> None:
    text = METRICS.python()
    assert r"\nSILENCE = 60\n" in text
    argv = [sys.executable, "-SEc", text.replace(r"\nSILENCE = 60\n", r"\nSILENCE = 1\n")]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin is not None
        process.stdin.write(b'{"load":0.001}\n')
        process.stdin.flush()
        assert process.wait(10) == -signal.SIGALRM


def test_sockets_are_reported_when_opened_and_when_closed(tmp_path: Path) -> None:
    with started(tmp_path) as running, socket.socket() as server, socket.socket() as resolver:
        server.bind(("127.0.0.1", 0))
        server.listen()
        resolver.bind(("127.0.0.11", 0))
        resolver.listen()
        running.want(traffic=0.1)
        port = f"{LOCAL}:{server.getsockname()[1]:04X}"
        first = running.own()
        assert first.listens is not None
        assert ("tcp", port) in first.listens
        assert not any(address.endswith(f":{resolver.getsockname()[1]:04X}") for _protocol, address in first.listens)

        client = socket.create_connection(server.getsockname())
        accepted, _address = server.accept()
        here = f"{LOCAL}:{client.getsockname()[1]:04X}"
        changes = next_change(running, here)
        assert {(local, remote, state) for _tcp, local, remote, state in changes.new if here in (local, remote)} == {
            (here, port, 1),
            (port, here, 1),
        }
        assert changes.opened > first.opened
        assert changes.accepted > first.accepted

        client.close()
        accepted.close()  # the client's socket is now in TIME_WAIT, and the server's is gone
        changes = next_change(running, here)
        assert [each for each in changes.new if here in each] == [("tcp", here, port, 6)]
        assert [each for each in changes.gone if here in each] == [("tcp", port, here)]


def next_change(running: Running, address: str) -> SocketChanges:
    """Returns the next socket report that mentions an address."""
    while True:
        sockets = running.own()
        if any(address in each for each in (*sockets.new, *sockets.gone)):
            return sockets


def start_in_cgroup(group: Path) -> subprocess.Popen[bytes]:
    """Starts a process in its own cgroup, like a container."""
    group.mkdir()
    process = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    (group / "cgroup.procs").write_text(str(process.pid))
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write(b"some work")
    process.stdout.read(9)
    return process


def stop_in_cgroup(group: Path, process: subprocess.Popen[bytes]) -> None:
    """Stops the process and removes its cgroup as soon as the kernel allows."""
    process.communicate()
    while group.exists():
        with contextlib.suppress(OSError):
            group.rmdir()


@pytest.mark.skipif(not os.access("/sys/fs/cgroup", os.W_OK), reason="only root makes control groups")
def test_container_restarted_between_samples_is_read_again(tmp_path: Path) -> None:
    root = Path("/sys/fs/cgroup")
    name = os.urandom(32).hex()
    group = (root if (root / "cgroup.controllers").exists() else root / "cpuacct") / name
    process = start_in_cgroup(group)
    try:
        with started(tmp_path) as running:
            running.want(load=1000)
            before = running.load().changed[name[:12]]
            stop_in_cgroup(group, process)
            process = start_in_cgroup(group)
            running.want(load=900)
            after = running.load().changed[name[:12]]
            assert 0 < after.cpu != before.cpu > 0
    finally:
        stop_in_cgroup(group, process)
