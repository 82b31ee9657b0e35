"""Finds how to reach a machine's engine over SSH: by socket forwarding or ``docker system dial-stdio``.

An SSH server does not say why it refuses to forward a socket. So if both fail, the reason is taken from the stderr of
``dial-stdio``.
"""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from backends.engine.contexts import DEFAULT_SOCKET
from backends.model.access.status import LoginStep
from backends.model.api import StreamUse
from backends.model.snapshot import AccessMethod
from backends.nodes.ssh import obstacles
from backends.nodes.ssh.pool import SshLink
from backends.nodes.ssh.shell import Collector, run, run_collecting
from backends.nodes.ssh.streams import ChannelStream, open_stream
from backends.util.errors import BackendError, Unreachable

_PING = b"GET /_ping HTTP/1.1\r\nHost: docker\r\nConnection: close\r\n\r\n"
_TIMEOUT = 15.0
#: Portable shell script that prints the user, the docker CLI's endpoint and the socket's owner. The docker CLI is slow
#: to start, so it runs only if an endpoint may be configured; the endpoint is ``?`` if the CLI failed. ``dial-stdio``
#: then reports the CLI's own error.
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
    """How to access the Docker engine on an SSH host.

    Either ``socket`` or ``command`` is set. ``socket`` is the path of a remote socket to forward. ``command`` is a
    remote command that serves the Engine API on its stdin and stdout.
    """

    access_method: AccessMethod
    socket: str = ""
    command: str = ""
    note: str = ""
    """Explains why the engine is not accessed through the default Docker socket; empty if it is."""


@dataclass(frozen=True, slots=True)
class _HostFacts:
    user: str = ""
    groups: tuple[str, ...] = ()
    engine: str = ""
    """Endpoint that the remote docker CLI uses, such as ``unix:///run/docker.sock``; empty if none is configured or the
    CLI is missing.
    """
    owner: str = ""


def facts_command(socket: str) -> str:
    """Returns a shell command that reports how the user on an SSH host can access Docker.

    The command prints five lines: the user name, the user's groups, ``$DOCKER_HOST``, the endpoint that the host's
    docker CLI is configured to use, and the owner and mode of ``socket``.
    """
    return f"sh -c {shlex.quote(_FACTS)} {shlex.quote(socket)}"


class EngineAccessFinder:
    """Finds a way to reach the Docker engine on an SSH host, such as forwarding its socket."""

    def __init__(
        self,
        link: SshLink,
        check: Callable[[str], Awaitable[None]],
        *,
        socket: str = "",
        sudo: bool = False,
        use_remote_context: bool = False,
    ) -> None:
        """``check`` is called with a socket's path before the socket is tried, and may raise to prevent that."""
        self._check = check
        self._link, self._socket, self._sudo = link, socket or DEFAULT_SOCKET, sudo
        self._explicit_socket, self._use_remote_context = bool(socket), use_remote_context and not socket
        self._started = 0.0
        self.steps: list[LoginStep] = []
        self.stream: ChannelStream | None = None
        """The stream that was opened to test socket forwarding, if the test succeeded. The caller must close it."""

    async def find(self) -> EngineAccess:
        """Returns the first working method of accessing the engine: socket forwarding or ``dial-stdio``.

        Raises ``PermissionRefused`` or ``Unreachable`` with the remote error message. Connection errors propagate.
        """
        self._started = asyncio.get_running_loop().time()
        # On an ssh:// host, the remote CLI's socket comes first, to reach the same engine as `docker -H ssh://`.
        if not self._use_remote_context and await self._try_forward(self._socket):
            return EngineAccess(AccessMethod.FORWARDED, socket=self._socket)
        facts = await self._facts()
        engine = self._socket if self._explicit_socket else facts.engine.removeprefix("unix://") or self._socket
        other = engine != self._socket
        if engine.startswith("/") and (self._use_remote_context or other) and await self._try_forward(engine):
            return EngineAccess(
                AccessMethod.FORWARDED, socket=engine, note=f"The remote docker CLI uses {engine}." if other else ""
            )
        option = f"--host {shlex.quote(f'unix://{self._socket}')} " if self._explicit_socket else ""
        command = f"docker {option}system dial-stdio"
        reason = await self._try_command("dial-stdio", command)
        if reason is not None and "not found" in reason:  # Debian adds /snap/bin only to the PATH of login shells
            snap_reason = await self._try_command("dial-stdio", f"/snap/bin/{command}")
            if snap_reason is None or "permission denied" in snap_reason.lower():
                command, reason = f"/snap/bin/{command}", snap_reason
            else:
                self.steps.pop()
        if reason is None:
            why = f"Its sshd does not forward {engine if other else 'the socket'}"
            if not engine.startswith("/"):
                why = "The engine is reached through the remote docker CLI" + (
                    f", at {engine}" if "://" in engine else ""
                )
            note = f"{why}: each connection uses docker system dial-stdio and takes 100 to 200 ms."
            return EngineAccess(AccessMethod.DIAL_STDIO, command=command, note=note)
        if self._sudo:
            refused = await self._try_command("sudo", f"sudo -n {command}")
            if refused is None:
                note = f"{facts.user or self._link.target.user} has no access to the socket; using passwordless sudo."
                return EngineAccess(AccessMethod.SUDO, command=f"sudo -n {command}", note=note)
            raise self._access_error(facts, reason, refused)
        raise self._access_error(facts, reason, "")

    async def _try_forward(self, path: str) -> bool:
        import asyncssh

        await self._check(path)
        try:
            self.stream = await open_stream(self._link, StreamUse.SHORT, socket=path)
        except asyncssh.ChannelOpenError:
            self._record_step("forward", False, f"the server refused to open {path} and gave no reason")
            return False
        self._record_step("forward", True, path)
        return True

    async def _try_command(self, name: str, command: str) -> str | None:
        """Pings the engine through a remote ``command``. Returns ``None`` on success, else the error message."""
        collector = Collector(until=b"\r\n\r\n")
        await run_collecting(self._link, command, collector, stdin=_PING, limit=_TIMEOUT, end_input=False)
        if collector.stdout.startswith(b"HTTP/1."):
            self._record_step(name, True, command)
            return None
        output = (
            collector.stderr.decode("utf-8", "replace").strip() or collector.stdout.decode("utf-8", "replace").strip()
        )
        reason = output.splitlines()[-1].strip() if output else f"it exited with code {collector.status}"
        reason = reason.removeprefix("failed to open the raw stream connection: ")
        self._record_step(name, False, reason)
        return reason

    async def _facts(self) -> _HostFacts:
        try:
            done = await run(self._link, facts_command(self._socket), limit=_TIMEOUT, cap=8192)
        except Unreachable:
            return _HostFacts()  # commands are not allowed: dial-stdio will report it
        lines = done.stdout.decode("utf-8", "replace").splitlines()
        if len(lines) < 5:
            return _HostFacts()
        user, groups, host, context, owner = (line.strip() for line in lines[-5:])
        return _HostFacts(user, tuple(groups.split()), context or host, owner)

    def _access_error(self, facts: _HostFacts, reason: str, sudo_reason: str) -> BackendError:
        target = self._link.target
        user, where = facts.user or target.user, target.host
        original = f"{reason}; {sudo_reason}" if sudo_reason else reason
        if "permission denied" in reason.lower():
            owned = f" The socket is owned by {facts.owner}." if facts.owner else ""
            groups = f" {user} is in: {', '.join(facts.groups)}." if facts.groups else ""
            hint = f"{owned}{groups}".strip()
            if sudo_reason:
                hint += f" sudo failed: {sudo_reason}."
            obstacle = obstacles.of_socket(user, sudo_reason)
            return obstacles.EngineRefused(
                f"The login works, but {user} has no permission to use the engine on {where}.",
                obstacle,
                hint=f"{hint} {obstacle.fix}".strip(),
                suggestion=obstacles.join_docker_group(user),
                original=original,
            )
        if "command not found" in reason or "not found" in reason:
            return Unreachable(
                f"The login to {where} works, but sshd does not forward the socket and docker is not found: {reason}.",
                hint=(
                    "Enable AllowStreamLocalForwarding and AllowTcpForwarding in its sshd_config, "
                    "or add docker to the PATH of non-interactive logins."
                ),
                original=original,
            )
        return Unreachable(
            f"The login to {where} works, but no engine responds there: {reason}.",
            hint="Is Docker running there? systemctl status docker",
            original=original,
        )

    def _record_step(self, name: str, ok: bool, text: str) -> None:
        self.steps.append(LoginStep(name, ok, asyncio.get_running_loop().time() - self._started, text))
