"""Starts the network probe on each node.

The probe needs root. If the user is not root on the node, the probe runs with ``sudo`` or in a helper container.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Protocol

from backends.model import LinkState, Snapshot
from backends.model.api import ExecRequest
from backends.model.node_reports import Hello
from backends.nodes.node_program import PROBE, SHELL_LINE, NodeProgram
from backends.nodes.probe import helper, responses
from backends.util.errors import BackendError, PermissionRefused, TimedOut, Unsupported

if TYPE_CHECKING:
    from backends.model.api import Engine, ExecSession, Json

#: Seconds that a running probe has to respond before its node counts as disconnected.
_PING_TIMEOUT = 4.0


class PrivilegeMethod(StrEnum):
    """How the probe obtains root privileges on a node."""

    ROOT = "root"
    SUDO = "sudo"
    HELPER = "helper"
    ONE_SHOT = "one-shot"
    """In a privileged container started by a temporary diagnostic task. Used only by the doctor."""


@dataclass(frozen=True, slots=True)
class NodeAccess:
    """Whether dnet-tui can run the probe as root on a node.

    On success, ``method`` says how the probe became root. On failure, ``problem`` gives the reason.
    """

    node_id: str
    method: PrivilegeMethod | None = None
    problem: str = ""
    """Short reason why the probe could not run as root on the node."""
    hint: str = ""
    needs_helper: bool = False
    """True if dnet-tui could get root on the node by starting a helper container, should the user allow it."""

    @property
    def reason(self) -> str:
        """A message for the user: why dnet-tui cannot get root on the node, and how to fix that."""
        return f"{self.problem}. {self.hint}".strip()


class NeedsHelper(PermissionRefused):
    """Raised if inspecting a node needs a privileged helper container, and the user has not allowed one."""


class Engines(Protocol):
    """The part of the ``Cluster`` interface that is needed to start the probe on nodes."""

    @property
    def snapshot(self) -> Snapshot: ...

    async def engine_at(self, node_id: str) -> Engine: ...


class OneShotTasks(Protocol):
    """Runs diagnostics in temporary swarm tasks, on nodes where the user has allowed dnet-tui to start tasks."""

    def needs_one_shots(self, node_id: str) -> bool:
        """Returns whether a node can be examined only by running each diagnostic as a separate swarm task.

        That is so if the user has allowed dnet-tui's relay service on the node, but the relay cannot connect back to
        the manager.
        """

    def run_once(self, node_id: str, input: bytes) -> AsyncGenerator[bytes]:
        """Runs a shell script in a temporary privileged container on a node, and yields the script's output.

        ``input`` is sent to the shell's stdin. The shell executes its first line, which may read the rest. Raises
        ``BackendError``.
        """


class NodeProbePool:
    """Starts the probe on each node when first needed, and sends it requests.

    ``start(node_id, command)`` runs a command on a node. ``sudo(node_id)`` says whether sudo may be used there.
    """

    def __init__(
        self,
        cluster: Engines,
        start: Callable[[str, str], Awaitable[ExecSession]],
        sudo: Callable[[str], bool],
        one_shots: OneShotTasks | None = None,
    ) -> None:
        self.one_shots = one_shots
        self._cluster, self._start, self._sudo = cluster, start, sudo
        self.helpers: bool | None = None
        """Whether dnet-tui may start helper containers on nodes; ``None`` until the user is asked."""
        self._programs: dict[str, asyncio.Task[tuple[NodeProgram, PrivilegeMethod]]] = {}

    def may_use_sudo(self, node_id: str) -> bool:
        """Returns whether the user's settings allow ``sudo -n`` on a node."""
        return self._sudo(node_id)

    async def probe(self, node_id: str) -> NodeProgram:
        """Returns a client for the probe on a node. Starts the probe if it is not running.

        Raises ``NeedsHelper`` if the probe can get root only in a helper container, and the user has not allowed one.
        Raises ``BackendError`` for other failures.
        """
        return (await self._get_or_connect(node_id))[0]

    async def request[Response](
        self, node_id: str, kind: type[Response], do: str, *, timeout: float | None = None, **values: Any
    ) -> Response | None:
        """Sends a request to the probe on a node, and returns the response.

        ``do`` is the name of the operation, such as ``"resolve"``. ``values`` holds the operation's arguments. ``kind``
        is the class of the response.

        Returns ``None`` if the request fails or times out.
        """
        try:
            async with asyncio.timeout(timeout):
                return await (await self.probe(node_id)).request(kind, do, **values)
        except BackendError, TimeoutError:
            return None

    async def check_access(self, node_ids: Iterable[str]) -> tuple[NodeAccess, ...]:
        """Starts the probe on each node, to check whether it can run as root there.

        Each result says how the probe got root, such as with ``sudo``, or why it could not. A helper container is used
        only if the user has allowed that. Never raises ``BackendError``.
        """

        async def check(node_id: str) -> NodeAccess:
            name = f"{self._cluster.snapshot.node_name(node_id)}: "
            try:
                return NodeAccess(node_id, await self._connect_and_ping(node_id))
            except BackendError as error:
                why = str(error).rstrip(".?! ")
                while why.startswith(name):
                    why = why.removeprefix(name)
                return NodeAccess(node_id, problem=why, hint=error.hint, needs_helper=isinstance(error, NeedsHelper))

        return tuple(await asyncio.gather(*map(check, dict.fromkeys(node_ids))))

    @contextlib.asynccontextmanager
    async def root_shell(self, node_id: str, method: PrivilegeMethod) -> AsyncIterator[ExecSession]:
        """Opens a root shell on a node. ``method`` says how to become root, such as with ``sudo``.

        Pass the method that ``check_access`` returned for the node. Raises ``BackendError``.
        """
        async with contextlib.AsyncExitStack() as stack:
            if method in (PrivilegeMethod.ROOT, PrivilegeMethod.SUDO):
                shell = await self._start(node_id, f"cd /; exec {'sudo -n ' * (method is PrivilegeMethod.SUDO)}sh")
            elif self.helpers:
                engine = await self._cluster.engine_at(node_id)
                host: dict[str, Json] = {**helper.ON_HOST, "CapAdd": [*helper.CAPABILITIES]}
                id, holder = await helper.run(engine, ("cat",), host)
                stack.push_async_callback(holder.close)
                shell = await engine.exec(id, ExecRequest((*helper.ENTER_HOST, "/bin/sh"), tty=False))
            else:
                raise NeedsHelper("Helper containers are not allowed.")
            stack.push_async_callback(shell.close)
            yield shell

    async def aclose(self) -> None:
        """Stops the probe on every node, along with any container started to run it."""
        tasks, self._programs = tuple(self._programs.values()), {}
        for task in tasks:
            if not task.done():
                task.cancel()
        done = [task.result()[0] for task in tasks if task.done() and not task.cancelled() and not task.exception()]
        await asyncio.gather(*(program.close() for program in done), return_exceptions=True)

    async def _connect_and_ping(self, node_id: str) -> PrivilegeMethod:
        """Makes sure that the probe runs on a node. Returns how the probe became root, e.g. with sudo.

        A probe that is already running is pinged, because a dead connection can still look open.
        """
        was_running = node_id in self._programs
        program, method = await self._get_or_connect(node_id)
        if was_running:
            try:
                async with asyncio.timeout(_PING_TIMEOUT):
                    await program.request(responses.InitProcess, "process")
            except TimeoutError as error:
                self._programs.pop(node_id, None)
                await program.close()
                raise TimedOut(f"no response within {_PING_TIMEOUT:g} s") from error
        return method

    async def _get_or_connect(self, node_id: str) -> tuple[NodeProgram, PrivilegeMethod]:
        task = self._programs.get(node_id)
        if task is None or (task.done() and (task.cancelled() or task.exception() or task.result()[0].ended)):
            task = self._programs[node_id] = asyncio.create_task(self._connect(node_id), name=f"enter {node_id[:12]}")
        return await asyncio.shield(task)

    async def _connect(self, node_id: str) -> tuple[NodeProgram, PrivilegeMethod]:
        name, sudo = self._cluster.snapshot.node_name(node_id) or "this machine", self._sudo(node_id)
        try:
            program, hello = await _start_probe(await self._start(node_id, PROBE.command()), name, sudo=sudo)
            if not hello.denied:
                return program, PrivilegeMethod.SUDO if hello.sudo else PrivilegeMethod.ROOT
            why = "the login user is not root"
        except Unsupported:
            raise
        except BackendError as error:
            link = self._cluster.snapshot.links.get(node_id)
            if link is not None and link.state in (LinkState.STALE, LinkState.UNREACHABLE):
                raise  # a helper cannot reach it either
            why = str(error).rstrip(".")
        engine = await self._cluster.engine_at(node_id)
        if not self.helpers:
            raise NeedsHelper(
                f"{name}: {why}.",
                hint="dnet-tui can inspect the node from a temporary helper container, which has root access.",
            )
        program, _ = await _start_probe(await helper.start(engine, ("sh", "-c", SHELL_LINE)), name, sudo=False)
        return program, PrivilegeMethod.HELPER


async def _start_probe(session: ExecSession, name: str, *, sudo: bool) -> tuple[NodeProgram, Hello]:
    """Starts the probe in the shell ``session``.

    Returns a client for the probe, and the probe's first message. Raises ``Unsupported`` if the node has no Python.
    """
    program = NodeProgram(session, name, PROBE)
    hello = await program.start(sudo=sudo)
    if not hello.by and not hello.denied:
        raise Unsupported(f"{name} has no Python 3, which the network probe needs.")
    return program, hello
