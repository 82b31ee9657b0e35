"""``exec``: bytes, streams and exit codes, with scripted sessions."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import cast

import pytest

from backends.engine.exec import NoShell
from backends.model import Changes, Container, EngineInfo, Key, Kind, Link, LinkState, Node, Service, Snapshot
from backends.model import SwarmMembership as Membership
from backends.model.api import ExecRequest, ExecSession
from backends.nodes.cluster_api import Cluster
from backends.util.errors import ApiError, BackendError, Conflict, Disconnected, Unreachable
from tests.unit.tui.headless.given import given
from tui.config.options import UsageError
from tui.headless.commands.spec import Subcommand
from tui.headless.execute import exec
from tui.headless.settle import ConnectedCluster
from tui.terminal.pipes import ThreadedReader, ThreadedWriter


@dataclass
class StubSession:
    """A command's session: what it will write, and the code it ends with."""

    out: bytes = b""
    err: bytes = b""
    code: int = 0
    command: tuple[str, ...] = ("x",)
    closed: bool = False

    def __post_init__(self) -> None:
        self._left = [("stdout", self.out), ("stderr", self.err), ("stdout", b"")]
        self._left = [part for part in self._left[:2] if part[1]] + self._left[2:]
        self.given = b""

    async def read_stream(self) -> tuple[str, bytes]:
        return self._left.pop(0)

    async def read(self) -> bytes:
        return (await self.read_stream())[1]

    async def write(self, data: bytes) -> None:
        self.given += data

    async def write_eof(self) -> None: ...

    async def resize(self, columns: int, rows: int) -> None: ...

    async def wait(self) -> int:
        return self.code

    async def close(self) -> None:
        self.closed = True


class Swarm:
    """The part of a cluster that exec needs: one manager, one service."""

    def __init__(self, containers: dict[str, StubSession | BackendError]) -> None:
        self.sessions = containers
        self.requests: list[ExecRequest] = []
        labels = {"com.docker.swarm.service.id": "s1", "com.docker.swarm.service.name": "web"}
        self.nodes = None
        self.snapshot = Snapshot(
            link=Link(endpoint="unix://x", state=LinkState.LIVE),
            engine=EngineInfo(
                id="e", name="mgr", swarm=Membership(node_id="n1", state="active", control_available=True)
            ),
            nodes={"n1": Node(id="n1", hostname="mgr", state="ready")},
            services={"s1": Service(id="s1", name="web", running=len(containers))},
            containers={
                name: Container(id=name, name=name, node_id="n1", state="running", labels=labels) for name in containers
            },
            listed={Kind.NODE: 1.0, Kind.SERVICE: 1.0, Kind.CONTAINER: 1.0},
            listed_on={(Kind.CONTAINER, "n1"): 1.0},
            tasks_of={"s1": 1.0},
        )

    @property
    def cluster(self) -> Cluster:
        """Returns itself."""
        return cast(Cluster, self)

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        return lambda: None

    def watch(self, interest: object) -> None: ...

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        self.requests.append(request)
        session_or_error = self.sessions[key.id]
        if isinstance(session_or_error, BackendError):
            raise session_or_error
        return session_or_error


def exec_args(**more: object) -> Subcommand:
    return given("exec", target="web", positionals=("x",), **more)


async def test_all_bytes_pass_and_streams_stay_apart(capfdbinary: pytest.CaptureFixture[bytes]) -> None:
    # GIVEN a command that writes every byte there is
    every = bytes(range(256)) * 64
    session = StubSession(every, err=every[::-1], code=9)
    # WHEN it is run
    code = await exec.run(ConnectedCluster(Swarm({"web.1": session}).cluster), exec_args())
    # THEN they come out as they are, each on its own stream
    captured = capfdbinary.readouterr()
    assert (code, captured.out, captured.err) == (9, every, every[::-1])
    assert session.closed


async def test_env_without_value_is_inherited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LANG", "C.UTF-8")
    monkeypatch.delenv("NOPE", raising=False)
    swarm = Swarm({"web.1": StubSession()})
    # WHEN variables are given with and without values
    await exec.run(
        ConnectedCluster(swarm.cluster), exec_args(env=("A=1", "LANG", "NOPE"), user="u", workdir="/w", privileged=True)
    )
    # THEN the engine gets them as docker exec sends them
    (request,) = swarm.requests
    assert request.env == ("A=1", "LANG=C.UTF-8", "NOPE")
    assert (request.user, request.workdir, request.privileged, request.tty) == ("u", "/w", True, False)


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (ApiError("x", status=400, original='exec: "x": executable file not found in $PATH'), 127),
        (ApiError("x", status=400, original="stat /x: no such file or directory"), 127),
        (ApiError("x", status=400, original="exec: /etc: permission denied"), 126),
        (NoShell("There is no shell."), 127),
        (Conflict("It does not run.", status=409), 1),
        (Disconnected("permission denied"), 1),
    ],
)
async def test_start_failure_uses_shell_exit_codes(
    error: BackendError, code: int, capfd: pytest.CaptureFixture[str]
) -> None:
    assert await exec.run(ConnectedCluster(Swarm({"web.1": error}).cluster), exec_args()) == code
    assert capfd.readouterr().err == f"dnet-tui: {error}\n"


async def test_env_without_a_name_is_refused() -> None:
    with pytest.raises(UsageError, match="-e takes NAME=VALUE"):
        await exec.run(ConnectedCluster(Swarm({"web.1": StubSession()}).cluster), exec_args(env=("=x",)))


async def test_closed_pipe_raises_broken_pipe() -> None:
    # GIVEN a pipe whose reader has gone
    source, sink = os.pipe()
    os.close(source)
    outlet = ThreadedWriter(sink)
    # WHEN something is written, THEN it fails as a write does
    await outlet.put(b"x")
    with pytest.raises(BrokenPipeError):
        await outlet.finish()
    os.close(sink)


async def test_large_write_to_non_blocking_pipe() -> None:
    # GIVEN a pipe that another process made non-blocking
    source, sink = os.pipe()
    os.set_blocking(sink, False)
    inlet, outlet = ThreadedReader(source), ThreadedWriter(sink)
    data = os.urandom(1 << 20)

    # WHEN more than it holds is written at once
    got = b""
    for at in range(0, len(data), 1 << 17):
        await outlet.put(data[at : at + (1 << 17)])
        got += await inlet.read()
    finishing = outlet.finish()
    while len(got) < len(data):
        got += await inlet.read()
    await finishing
    # THEN all of it comes, in order, and then the end
    assert got == data
    os.close(sink)
    assert await inlet.read() == b""
    os.close(source)


async def test_missing_exit_code_means_lost_connection() -> None:
    # GIVEN a connection that drops mid-command: the output ends, and the exit code cannot be queried
    class Cut(StubSession):
        async def wait(self) -> int:
            raise Unreachable("The connection to the engine ended during GET /exec/e0/json.")

    # WHEN it is run THEN the error names the connection, and warns that the command may still be running
    with pytest.raises(Disconnected, match=r"The connection to web\.1 on mgr was lost: x may still be running there"):
        await exec.run(ConnectedCluster(Swarm({"web.1": Cut(b"half")}).cluster), exec_args())


@pytest.mark.parametrize(
    ("source", "warns"), [("file", True), ("pipe", True), ("loop", False), ("empty pipe", False), ("null", False)]
)
async def test_input_without_i_is_mentioned_and_left_unread(
    source: str, warns: bool, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    # GIVEN redirected input; a ``while read`` loop has taken its first line
    rest = b"" if source in ("empty pipe", "null") else b"two\n"
    if "pipe" in source:
        stdin, writer = os.pipe()
        os.write(writer, rest)
        os.close(writer)
    else:
        taken = b"one\n" * (source == "loop")
        (tmp_path / "input").write_bytes(taken + rest)
        stdin = os.open(os.devnull if source == "null" else tmp_path / "input", os.O_RDONLY)
        os.read(stdin, len(taken))
    original = os.dup(0)
    os.dup2(stdin, 0)
    try:
        # WHEN a command runs without -i
        code = await exec.run(ConnectedCluster(Swarm({"web.1": StubSession()}).cluster), exec_args())
        # THEN
        assert (code, os.read(0, 99), "add -i" in capfd.readouterr().err) == (0, rest, warns)
    finally:
        os.dup2(original, 0)
        os.close(original)
        os.close(stdin)
