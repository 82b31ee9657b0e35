"""The program as a node's login shell starts it, on this machine: what it says of itself, pace, sockets, end."""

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

from backends.watcher import program
from backends.watcher.reports import (
    Hello,
    LoadReport,
    SocketChanges,
    WatcherMessage,
    WatchRequest,
    encode_request,
    read_report,
)

SHELLS = [shell for shell in ("bash", "dash", "busybox", "fish", "tcsh") if shutil.which(shell)]
#: What the program needs where there is no Python.
TOOLS = ("cat", "df", "find", "grep", "ls", "sh", "sleep")
LOCAL = "0100007F" if sys.byteorder == "little" else "7F000001"


class Running:
    """The program, and what it reports."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        assert process.stdin is not None
        assert process.stdout is not None
        self.process, self.input, self.output = process, process.stdin, process.stdout

    def want(self, **wanted: Any) -> None:
        """Tells it what is wanted."""
        self.input.write(encode_request(WatchRequest(**wanted)) + b"\n")
        self.input.flush()

    def next(self) -> WatcherMessage:
        """The next line."""
        return read_report(self.output.readline())

    def load(self) -> LoadReport:
        """The next figures."""
        while not (report := self.next().load):
            pass
        return report

    def own(self) -> SocketChanges:
        """What changed next in the node's own sockets."""
        while True:
            traffic = self.next().traffic
            if traffic and "" in traffic.changed:
                return traffic.changed[""]


@contextlib.contextmanager
def started(folder: Path, shell: str = "sh", awk: str | None = None, silence: int = 60) -> Iterator[Running]:
    """The program in a login shell that finds this Python; or no Python, but the tools of a small node and an awk."""
    tools = {"python3": sys.executable, "sh": shutil.which("sh")}
    if awk is not None:
        tools = {name: shutil.which(name) for name in TOOLS} | {"awk": shutil.which(awk)}
    for name, path in tools.items():
        if path:
            (folder / name).symlink_to(path)
    source = program.source().replace(b"/usr/libexec", b"/nowhere").replace(b"> 60", b"> %d" % silence)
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
    """What the list of processes shows of a session."""
    found = []
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.getsid(int(folder.name)) == session and (line := (folder / "cmdline").read_bytes()):
                found.append(line.replace(b"\0", b" ").decode().strip())
    return found


@pytest.mark.parametrize("shell", SHELLS)
def test_any_login_shell_starts_it_and_one_readable_line_shows_it(tmp_path: Path, shell: str) -> None:
    with started(tmp_path, shell) as running:
        hello = running.next().hello
        assert hello == Hello("python", hello.cgroups if hello else 0, sys.byteorder)
        running.want(load=1)
        assert running.load().node.memory > 0
        assert commands(running.process.pid) == ["dnet-tui reads load"]
        running.input.close()
        assert running.process.wait(5) == 0


@pytest.mark.parametrize("awk", [name for name in ("mawk", "gawk") if shutil.which(name)])
def test_awk_reads_where_there_is_no_python_and_nothing_is_left_when_the_input_ends(tmp_path: Path, awk: str) -> None:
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


def test_neither_python_nor_awk_is_said(tmp_path: Path) -> None:
    with started(tmp_path, awk="") as running:
        assert running.next().hello == Hello("")
        assert running.process.wait(5) == 0


def test_awk_ends_after_silence(tmp_path: Path) -> None:
    with started(tmp_path, awk="awk", silence=1) as running:
        running.want(load=1)
        running.process.wait(10)
        assert not commands(running.process.pid)


def test_the_pace_follows_what_is_wanted(tmp_path: Path) -> None:
    with started(tmp_path) as running:
        running.want(load=1000)
        assert [running.load().every, running.load().every] == [0.5, 1000]
        running.want(load=900)
        assert [running.load().every, running.load().every] == [0.5, 900]


def test_nothing_is_told_of_processes_on_another_node(tmp_path: Path) -> None:
    with started(tmp_path) as running:
        running.want(load=0.1, processes="a" * 12)
        assert [running.next().processes for _ in range(4)] == [None] * 4


def test_silence_ends_it_even_when_nobody_reads_what_it_writes(tmp_path: Path) -> None:
    text = Path(program.__file__).with_name("on_node.py").read_text()
    assert "\nSILENCE = 60\n" in text
    argv = [sys.executable, "-SEc", text.replace("\nSILENCE = 60\n", "\nSILENCE = 1\n")]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin is not None
        process.stdin.write(b'{"load":0.001}\n')
        process.stdin.flush()
        assert process.wait(10) == -signal.SIGALRM


def test_sockets_are_told_once_and_gone_when_they_have_left_the_tables(tmp_path: Path) -> None:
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
        told = told_of(running, here)
        assert {(local, remote, state) for _tcp, local, remote, state in told.new if here in (local, remote)} == {
            (here, port, 1),
            (port, here, 1),
        }
        assert told.opened > first.opened
        assert told.accepted > first.accepted

        client.close()
        accepted.close()  # the client's end waits for a minute now, the server's is gone
        told = told_of(running, here)
        assert [each for each in told.new if here in each] == [("tcp", here, port, 6)]
        assert [each for each in told.gone if here in each] == [("tcp", port, here)]


def told_of(running: Running, address: str) -> SocketChanges:
    """The next report that names an address."""
    while True:
        sockets = running.own()
        if any(address in each for each in (*sockets.new, *sockets.gone)):
            return sockets


def begin(group: Path) -> subprocess.Popen[bytes]:
    """A process in a control group of its own, as a container is."""
    group.mkdir()
    process = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    (group / "cgroup.procs").write_text(str(process.pid))
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write(b"some work")
    process.stdout.read(9)
    return process


def end(group: Path, process: subprocess.Popen[bytes]) -> None:
    """Ends the process, and removes its group as soon as the kernel lets it go."""
    process.communicate()
    while group.exists():
        with contextlib.suppress(OSError):
            group.rmdir()


@pytest.mark.skipif(not os.access("/sys/fs/cgroup", os.W_OK), reason="only root makes control groups")
def test_a_container_that_was_started_again_between_two_looks_is_read_anew(tmp_path: Path) -> None:
    root = Path("/sys/fs/cgroup")
    name = os.urandom(32).hex()
    group = (root if (root / "cgroup.controllers").exists() else root / "cpuacct") / name
    process = begin(group)
    try:
        with started(tmp_path) as running:
            running.want(load=1000)
            before = running.load().changed[name[:12]]
            end(group, process)
            process = begin(group)
            running.want(load=900)
            after = running.load().changed[name[:12]]
            assert 0 < after.cpu != before.cpu > 0
    finally:
        end(group, process)
