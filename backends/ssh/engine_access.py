"""Finds how to reach a machine's engine over SSH: through its forwarded socket, or through a remote command.

A server never says why it refuses a forward, so the reason comes from the command's error.
"""

from __future__ import annotations

import asyncio
import shlex
from dataclasses import dataclass

from backends.contexts import DEFAULT_SOCKET
from backends.errors import BackendError, PermissionRefused, Unreachable
from backends.quoting import command_line
from backends.ssh.direct import DirectClient
from backends.ssh.pool import SshLink
from backends.ssh.report import LoginStep
from backends.ssh.shell import Collector, run, run_collecting

_PING = b"GET /_ping HTTP/1.1\r\nHost: docker\r\nConnection: close\r\n\r\n"
_TIMEOUT = 15.0
#: Portable shell script that prints the user, the docker CLI's endpoint and the socket's owner. The docker CLI is slow
#: to start, so it runs only if an endpoint may be configured; ``?`` means that it failed, and its own error is the best
#: explanation.
_FACTS = (
    'id -un; id -Gn; echo "$DOCKER_HOST"; '
    'if [ -n "$DOCKER_HOST$DOCKER_CONTEXT$DOCKER_TLS$DOCKER_TLS_VERIFY" ] || '
    'grep -qis currentcontext "${DOCKER_CONFIG:-$HOME/.docker}/config.json"; then '
    'a=$(docker context inspect --format "{{.Endpoints.docker.Host}}" 2>/dev/null) || '
    'a=$(command -v docker >/dev/null && echo "?"); fi; echo "$a"; '
    'stat -L -c "%U:%G, mode 0%a" "$0" 2>/dev/null || echo'
)


@dataclass(frozen=True, slots=True)
class EngineAccess:
    """A working route to an engine: either a forwarded ``socket``, or a ``command`` that speaks HTTP on stdin and
    stdout.
    """

    how: str
    """``ssh``, ``ssh, dial-stdio`` or ``ssh, with sudo``."""
    socket: str = ""
    command: str = ""
    note: str = ""
    """Explains why the default socket is not used; empty if it is."""


@dataclass(frozen=True, slots=True)
class _Facts:
    user: str = ""
    groups: tuple[str, ...] = ()
    engine: str = ""
    """Endpoint of the remote docker CLI, e.g.

    ``unix:///run/docker.sock``; empty if none is configured or the CLI is missing.
    """
    owner: str = ""


def facts_command(socket: str) -> str:
    """Returns the command line that gathers the facts; it prints five lines."""
    return f"sh -c {shlex.quote(_FACTS)} {shlex.quote(socket)}"


class EngineAccessFinder:
    """Finds the route to one engine.

    ``sudo`` permits trying ``sudo -n``. With ``use_remote_context``, the remote docker CLI always chooses the engine,
    as with ``docker -H ssh://``, not only if the default socket cannot be opened.
    """

    def __init__(
        self, link: SshLink, *, socket: str = "", sudo: bool = False, use_remote_context: bool = False
    ) -> None:
        self._link, self._socket, self._sudo = link, socket or DEFAULT_SOCKET, sudo
        self._explicit_socket, self._use_remote_context = bool(socket), use_remote_context and not socket
        self._started = 0.0
        self.steps: list[LoginStep] = []
        self.direct: DirectClient | None = None
        """Connections to the socket that was found; the caller closes them."""

    async def find(self) -> EngineAccess:
        """Returns the first route that works.

        Raises ``PermissionRefused`` or ``Unreachable`` with the remote error, or else the connection's.
        """
        self._started = asyncio.get_running_loop().time()
        if not self._use_remote_context and await self._try_forward(self._socket):
            return EngineAccess("ssh", socket=self._socket)
        facts = await self._facts()
        engine = self._socket if self._explicit_socket else facts.engine.removeprefix("unix://") or self._socket
        other = engine != self._socket
        if engine.startswith("/") and (self._use_remote_context or other) and await self._try_forward(engine):
            return EngineAccess("ssh", socket=engine, note=f"The docker command there uses {engine}." if other else "")
        option = f"--host {shlex.quote(f'unix://{self._socket}')} " if self._explicit_socket else ""
        command = f"docker {option}system dial-stdio"
        reason = await self._try_command("dial-stdio", command)
        if reason is None:
            why = f"Its sshd does not forward {engine if other else 'the socket'}"
            if not engine.startswith("/"):
                why = "The docker command there speaks for its engine" + (f", {engine}" if "://" in engine else "")
            note = f"{why}: each connection takes 100 to 200 ms."
            return EngineAccess("ssh, dial-stdio", command=command, note=note)
        if self._sudo:
            refused = await self._try_command("sudo", f"sudo -n {command}")
            if refused is None:
                note = f"{facts.user or self._link.target.user} may not open the socket; sudo asks for no password."
                return EngineAccess("ssh, with sudo", command=f"sudo -n {command}", note=note)
            raise self._access_error(facts, reason, refused)
        raise self._access_error(facts, reason, "")

    async def _try_forward(self, path: str) -> bool:
        import asyncssh

        direct = DirectClient(self._link, path)
        try:
            await direct.probe()
        except asyncssh.ChannelOpenError:
            self._record_step("forward", False, f"the server does not open {path}; it gives no reason")
            return False
        self.direct = direct
        self._record_step("forward", True, path)
        return True

    async def _try_command(self, name: str, command: str) -> str | None:
        """Returns ``None`` if an engine responds through the command, else the error output."""
        collector = Collector(until=b"\r\n\r\n")
        await run_collecting(self._link, command, collector, stdin=_PING, limit=_TIMEOUT, end_input=False)
        if collector.stdout.startswith(b"HTTP/1."):
            self._record_step(name, True, command)
            return None
        output = (
            collector.stderr.decode("utf-8", "replace").strip() or collector.stdout.decode("utf-8", "replace").strip()
        )
        reason = output.splitlines()[-1].strip() if output else f"it ended with exit code {collector.status}"
        reason = reason.removeprefix("failed to open the raw stream connection: ")
        self._record_step(name, False, reason)
        return reason

    async def _facts(self) -> _Facts:
        try:
            done = await run(self._link, facts_command(self._socket), limit=_TIMEOUT, cap=8192)
        except Unreachable:
            return _Facts()  # commands are not allowed: dial-stdio will report it
        lines = done.stdout.decode("utf-8", "replace").splitlines()
        if len(lines) < 5:
            return _Facts()
        user, groups, host, context, owner = (line.strip() for line in lines[-5:])
        return _Facts(user, tuple(groups.split()), context or host, owner)

    def _access_error(self, facts: _Facts, reason: str, sudo_reason: str) -> BackendError:
        target = self._link.target
        user, where = facts.user or target.user, target.host
        original = f"{reason}; {sudo_reason}" if sudo_reason else reason
        if "permission denied" in reason.lower():
            owned = f" It belongs to {facts.owner}." if facts.owner else ""
            groups = f" {user} is in: {', '.join(facts.groups)}." if facts.groups else ""
            hint = f"{owned}{groups}".strip()
            if sudo_reason:
                hint += f" sudo says: {sudo_reason}."
            elif not self._sudo:
                hint += " Allowing sudo in the mapping may help where it asks for no password."
            hint += f" To join: {command_line('sudo usermod -aG docker', user)}, which means being root there."
            return PermissionRefused(
                f"The login works, but {user} may not use the engine of {where}.", hint=hint.strip(), original=original
            )
        if "command not found" in reason or "not found" in reason:
            return Unreachable(
                f"The login at {where} works, but it forwards no socket and has no docker command: {reason}.",
                hint="AllowStreamLocalForwarding and AllowTcpForwarding in its sshd_config, or docker in the path"
                " of logins without a terminal, would do.",
                original=original,
            )
        return Unreachable(
            f"The login at {where} works, but no engine answers there: {reason}.",
            hint="Is Docker running there? systemctl status docker",
            original=original,
        )

    def _record_step(self, name: str, ok: bool, text: str) -> None:
        self.steps.append(LoginStep(name, ok, asyncio.get_running_loop().time() - self._started, text))
