"""Sets up a machine to test whether the ports that Swarm needs are open.

The machine is either a node or is about to join the swarm. It needs Python or bash.
"""

from __future__ import annotations

import asyncio
import contextlib
import shlex
from collections.abc import Sequence

from backends.nodes.cluster_api import Machine
from backends.nodes.node_program import PORT_TEST, PROBE, NodeProgram
from backends.nodes.probe import responses
from backends.nodes.swarm_ports import PortTester
from backends.util.errors import BackendError

#: Timeout in seconds for closing the test's listening ports.
_STOP_TIMEOUT = 2.0


class Bash(PortTester):
    """Runs port tests through bash's ``/dev/tcp`` and ``/dev/udp``, for machines without Python.

    It can connect and send, but it cannot listen on a port.
    """

    def __init__(self, machine: Machine, bash: str, problem: str) -> None:
        super().__init__(problem=problem)
        self._machine, self._bash, self.can_send = machine, bash, True

    async def connect(self, to: Sequence[tuple[str, int]], limit: float) -> Sequence[responses.ConnectResult]:
        async def attempt(host: str, port: int) -> responses.ConnectResult:
            script = f"exec 3<>/dev/tcp/{host}/{port}"
            command = f"cd /; LC_ALL=C timeout {limit:g} {shlex.quote(self._bash)} -c {shlex.quote(script)}"
            done = await self._machine.run(command, limit=limit + 10)
            stderr = done.stderr.decode("utf-8", "replace").strip()
            error = "refused" if "refused" in stderr else stderr.rpartition(": ")[2] or f"exit {done.status}"
            result = {0: "open", 124: "timed out"}.get(done.status, error)
            return responses.ConnectResult(host=host, port=port, result=result)

        return await asyncio.gather(*(attempt(host, port) for host, port in to))

    async def send(self, packets: Sequence[tuple[str, int, str]]) -> Sequence[str]:
        script = "; ".join(f"printf %s {shlex.quote(text)} >/dev/udp/{host}/{port}" for host, port, text in packets)
        await self._machine.run(f"cd /; {shlex.quote(self._bash)} -c {shlex.quote(script)}", limit=10.0)
        return [""] * len(packets)


async def read_network(machine: Machine) -> responses.NodeNetState | None:
    """Returns a machine's interfaces and firewall rules; ``None`` if root access or Python is not available on it."""
    with contextlib.suppress(BackendError):
        program = NodeProgram(await machine.start(PROBE.command()), machine.name, PROBE)
        try:
            if (await program.start(sudo=machine.sudo)).by:
                return await program.request(responses.NodeNetState, "node")
        finally:
            await program.close()
    return None


async def start_tester(machine: Machine, bash: str, programs: list[NodeProgram]) -> PortTester:
    """Returns an object that runs port tests on ``machine``. Never raises ``BackendError``.

    The tests use Python if possible. The Python process is then appended to ``programs``, and the caller must end it
    with ``stop()``.

    Without Python, the tests use bash. ``bash`` is its path on the machine, or empty if it is not installed. If both
    are missing, all tests are skipped.
    """
    try:
        program = NodeProgram(await machine.start(PORT_TEST.command()), machine.name, PORT_TEST)
        if (await program.start(sudo=machine.sudo)).by:
            programs.append(program)
            return PortTester(program.request)
        problem = "the port test needs python3 on that machine" if bash else "neither python3 nor bash is installed"
    except BackendError as error:
        problem = str(error)
    return Bash(machine, bash, problem) if bash else PortTester(problem=problem)


async def stop(program: NodeProgram) -> None:
    """Stops the port test script on a machine.

    The script is first told to close its listening ports, because Docker needs those ports as soon as the machine joins
    the swarm.
    """
    with contextlib.suppress(BackendError, TimeoutError):
        async with asyncio.timeout(_STOP_TIMEOUT):
            await program.request(responses.ListenResults, "listen", ports=())
    await program.close()
