"""Tests whether Swarm's ports are open, in both directions, between a joining machine and existing nodes.

A machine needs Python or bash to run the tests.
"""

from __future__ import annotations

import asyncio
import contextlib
import shlex
from collections.abc import Sequence
from importlib.resources import files
from typing import Any

from backends.api import ExecSession
from backends.errors import BackendError
from backends.joining.machine import Facts, Machine
from backends.probe.client import NodeProgram

_ListenResults = dict[str, dict[int, str]]


class Prober:
    """Base class for testing Swarm's ports from one machine.

    A plain ``Prober`` tests nothing. It is the fallback for a machine that cannot run the tests.
    """

    def __init__(self, reason: str) -> None:
        self.problem = reason
        """Why this prober cannot connect or send; empty if it can."""

    async def listen(self, nonce: str, *, tcp: Sequence[int] = (), udp: Sequence[int] = ()) -> _ListenResults:
        """Starts listening on the given TCP and UDP ports. Returns ``ok`` or an error message for each port.

        Example result: ``{"tcp": {2377: "ok"}, "udp": {4789: "ok"}}``. ``nonce`` is a token that tells this test's
        traffic apart from unrelated traffic.

        This base class cannot listen, so it returns ``self.problem`` for every port.
        """
        return {"tcp": dict.fromkeys(tcp, self.problem), "udp": dict.fromkeys(udp, self.problem)}

    async def connect(self, to: Sequence[tuple[str, int]]) -> dict[tuple[str, int], str]:
        """Tries a TCP connection to each (host, port), and returns the results of those that it could try.

        A result is ``ours`` (dnet-tui's test listener answered), ``open``, ``refused``, ``timed out`` or an error
        message.
        """
        return {}

    async def send(self, to: Sequence[tuple[str, int]], text: str) -> None:
        """Sends ``text`` as a datagram to each (host, port)."""

    async def received(self) -> frozenset[tuple[int, str]]:
        """Returns (port, payload text) for each UDP datagram received so far. The base class receives none."""
        return frozenset()

    async def close(self) -> None: ...


class Bash(Prober):
    """Runs port tests through bash's ``/dev/tcp`` and ``/dev/udp``, for machines without Python.

    It can connect and send, but it cannot listen on a port.
    """

    #: Limit in seconds for one connection.
    LIMIT = 3

    def __init__(self, machine: Machine, bash: str) -> None:
        super().__init__("the port test needs python3 on that machine")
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
            return "timed out"
        stderr = done.stderr.decode("utf-8", "replace").strip()
        return "refused" if "refused" in stderr else stderr.rpartition(": ")[2] or f"exit {done.status}"

    async def send(self, to: Sequence[tuple[str, int]], text: str) -> None:
        lines = [f"printf %s {shlex.quote(text)} >/dev/udp/{host}/{port}" for host, port in to for _ in range(3)]
        script = "; ".join(lines)
        await self._machine.run(f"cd /; {shlex.quote(self._bash)} -c {shlex.quote(script)}", limit=10.0)


async def prober_on(machine: Machine, facts: Facts | None) -> Prober:
    """Returns an object that tests network ports from ``machine``, using Python there, or else bash.

    If the machine has neither, or Python fails to start, the object skips all tests. Never raises ``BackendError``.
    """
    python = machine.python or (facts.python if facts is not None else "")
    try:
        if python:
            return await start_agent(machine, python, root=facts.root if facts is not None else False)
    except BackendError as error:
        return Prober(str(error).rstrip("."))
    if facts is not None and facts.bash:
        return Bash(machine, facts.bash)
    return Prober("neither python3 nor bash is installed")


#: Timeouts in seconds: for one connection, and for freeing the ports.
_CONNECT_TIMEOUT, _STOP_TIMEOUT = 3.0, 2.0


class AgentClient(Prober):
    """Runs port tests on a machine through ``agent.py``, a script that dnet-tui starts on that machine.

    Use ``start_agent`` to create an instance.
    """

    def __init__(self, session: ExecSession, name: str) -> None:
        super().__init__("")
        self._program = NodeProgram(session, name)

    async def request(self, do: str, **values: object) -> dict[str, Any]:
        """Asks the script ``agent.py`` on the machine to run the operation ``do``, such as ``listen``.

        Returns the script's response. Raises ``TimedOut`` or ``Disconnected``.
        """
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
        response = await self.request("received")
        return frozenset((int(port), str(text)) for port, text in response.get("datagrams", ()))

    async def close(self) -> None:
        """Stops the port test script on the machine, which frees the ports that the script listens on."""
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(_STOP_TIMEOUT):
                await self.request("stop")
        await self._program.close()


async def start_agent(machine: Machine, python: str, *, root: bool) -> AgentClient:
    """Starts the port test script ``agent.py`` on a machine, with the interpreter at ``python``. Raises
    ``BackendError``.
    """
    source = files("backends.joining").joinpath("agent.py").read_text(encoding="utf-8")
    prefix = "" if root or not machine.sudo else "sudo -n "
    command = f"cd /; exec {prefix}{shlex.quote(python)} -ISuc {shlex.quote(source)}"
    return AgentClient(await machine.start(command), machine.name)
