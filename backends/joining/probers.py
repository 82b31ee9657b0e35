"""Runs port tests from one end: with the agent if Python is available, else with bash, else not at all."""

from __future__ import annotations

import asyncio
import contextlib
import shlex
from collections.abc import Sequence
from importlib.resources import files
from typing import Any

from backends.api import ExecSession
from backends.errors import BackendError
from backends.inside.client import NodeProgram
from backends.joining.machine import Facts, Machine

_ListenResults = dict[str, dict[int, str]]


class Prober:
    """Port tester on one end. This base class cannot test anything, and only gives the reason."""

    def __init__(self, reason: str) -> None:
        self.problem = reason
        """Why it cannot connect or send; empty if it can."""

    async def listen(self, nonce: str, *, tcp: Sequence[int] = (), udp: Sequence[int] = ()) -> _ListenResults:
        """Returns ``ok`` by protocol (``tcp``, ``udp``) and port, or the reason why it cannot listen there."""
        return {"tcp": dict.fromkeys(tcp, self.problem), "udp": dict.fromkeys(udp, self.problem)}

    async def connect(self, to: Sequence[tuple[str, int]]) -> dict[tuple[str, int], str]:
        """Connects to each; returns ``ours``, ``open``, ``refused``, ``silent`` or the error, and leaves out impossible
        tests."""
        return {}

    async def send(self, to: Sequence[tuple[str, int]], text: str) -> None:
        """Sends a datagram to each."""

    async def received(self) -> frozenset[tuple[int, str]]:
        """Returns (port, text) of the datagrams received so far."""
        return frozenset()

    async def close(self) -> None: ...


class Bash(Prober):
    """Tester that connects and sends with bash's own ``/dev/tcp`` and ``/dev/udp``; it cannot listen."""

    #: Limit in seconds for one connection.
    LIMIT = 3

    def __init__(self, machine: Machine, bash: str) -> None:
        super().__init__("no python3 there to listen with")
        self._machine, self._bash = machine, bash
        self._why = self.problem
        self.problem = ""

    async def listen(self, nonce: str, *, tcp: Sequence[int] = (), udp: Sequence[int] = ()) -> _ListenResults:
        return {"tcp": dict.fromkeys(tcp, self._why), "udp": dict.fromkeys(udp, self._why)}

    async def connect(self, to: Sequence[tuple[str, int]]) -> dict[tuple[str, int], str]:
        results = await asyncio.gather(*(self._connect(host, port) for host, port in to))
        return dict(zip(to, results, strict=True))

    async def _connect(self, host: str, port: int) -> str:
        script = f"exec 3<>/dev/tcp/{host}/{port}"
        command = f"cd /; LC_ALL=C timeout {self.LIMIT} {shlex.quote(self._bash)} -c {shlex.quote(script)}"
        done = await self._machine.run(command, limit=self.LIMIT + 10)
        if done.status == 0:
            return "open"
        if done.status == 124:
            return "silent"
        stderr = done.stderr.decode("utf-8", "replace").strip()
        return "refused" if "refused" in stderr else stderr.rpartition(": ")[2] or f"exit {done.status}"

    async def send(self, to: Sequence[tuple[str, int]], text: str) -> None:
        lines = [f"printf %s {shlex.quote(text)} >/dev/udp/{host}/{port}" for host, port in to for _ in range(3)]
        script = "; ".join(lines)
        await self._machine.run(f"cd /; {shlex.quote(self._bash)} -c {shlex.quote(script)}", limit=10.0)


async def prober_on(machine: Machine, facts: Facts | None) -> Prober:
    """Returns the best tester available on a machine; never raises ``BackendError``."""
    python = machine.python or (facts.python if facts is not None else "")
    try:
        if python:
            return await start_agent(machine, python, root=facts.root if facts is not None else False)
    except BackendError as error:
        return Prober(str(error).rstrip("."))
    if facts is not None and facts.bash:
        return Bash(machine, facts.bash)
    return Prober("neither python3 nor bash is there")


#: Timeouts in seconds: for one connection, and for freeing the ports.
_CONNECT_TIMEOUT, _STOP_TIMEOUT = 3.0, 2.0


class AgentClient(Prober):
    """Tester backed by the Python agent; created by ``start_agent``."""

    def __init__(self, session: ExecSession, name: str) -> None:
        super().__init__("")
        self._program = NodeProgram(session, name)

    async def request(self, do: str, **values: object) -> dict[str, Any]:
        """Returns the response to one request. Raises ``TimedOut`` or ``Disconnected``."""
        return await self._program.request(dict[str, Any], do, at="", limit=_CONNECT_TIMEOUT, **values)

    async def listen(self, nonce: str, *, tcp: Sequence[int] = (), udp: Sequence[int] = ()) -> _ListenResults:
        response = await self.request("listen", nonce=nonce, tcp=list(tcp), udp=list(udp))
        return {
            kind: {int(port): str(result) for port, result in response.get(kind, {}).items()} for kind in ("tcp", "udp")
        }

    async def connect(self, to: Sequence[tuple[str, int]]) -> dict[tuple[str, int], str]:
        response = await self.request("connect", to=[list(pair) for pair in to])
        return {(str(host), int(port)): str(result) for host, port, result in response.get("results", ())}

    async def send(self, to: Sequence[tuple[str, int]], text: str) -> None:
        await self.request("send", to=[list(pair) for pair in to], text=text)

    async def received(self) -> frozenset[tuple[int, str]]:
        response = await self.request("told")
        return frozenset((int(port), str(text)) for port, text in response.get("heard", ()))

    async def close(self) -> None:
        """Stops the agent and frees its ports."""
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(_STOP_TIMEOUT):
                await self.request("stop")
        await self._program.close()


async def start_agent(machine: Machine, python: str, *, root: bool) -> AgentClient:
    """Starts the agent with a Python 3 of the machine. Raises ``BackendError``."""
    source = files("backends.joining").joinpath("agent.py").read_text(encoding="utf-8")
    prefix = "" if root or not machine.sudo else "sudo -n "
    command = f"cd /; exec {prefix}{shlex.quote(python)} -ISuc {shlex.quote(source)}"
    return AgentClient(await machine.start(command), machine.name)
