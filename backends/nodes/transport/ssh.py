"""Connects to a node and its Docker engine over SSH."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from urllib.parse import unquote, urlsplit
from weakref import WeakSet

from msgspec.structs import replace

from backends.engine.contexts import EndpointSpec
from backends.model import EngineInfo
from backends.model.access.status import LinkPhase, NodeAccessStatus, SshObstacle
from backends.model.access.target import SshTarget
from backends.model.api import (
    Capability,
    Completed,
    EngineStream,
    ExecRequest,
    ExecSession,
    NodeLink,
    StreamUse,
    TcpPipe,
)
from backends.nodes.ssh import library, obstacles
from backends.nodes.ssh.channels import open_tcp
from backends.nodes.ssh.engine_access import EngineAccess, EngineAccessFinder
from backends.nodes.ssh.pool import SshLink, SshPool
from backends.nodes.ssh.resolve import Resolution, TargetResolver
from backends.nodes.ssh.sessions import Sessions
from backends.nodes.ssh.shell import open_shell, run_on
from backends.nodes.ssh.streams import ChannelStream, open_stream
from backends.nodes.transport.activation import ActivationGate
from backends.util.errors import (
    BackendError,
    BadAddress,
    Disconnected,
    EngineStopped,
    HostKeyUnknown,
    PermissionRefused,
    TimedOut,
    Unreachable,
)

Resolve = Callable[[], Awaitable[Resolution]]
_NO_CONNECTION = (Unreachable, TimedOut, Disconnected)


class SshNodeLink(NodeLink):
    """Gives access to a node's Docker engine and host over SSH. The SSH connection is held from ``open`` until
    ``close``.
    """

    access_status: NodeAccessStatus

    def __init__(
        self,
        resolve: Resolve,
        pool: SshPool,
        *,
        endpoint: str,
        sudo: bool = False,
        on_change: Callable[[], None] = lambda: None,
        on_reconnect: Callable[[], None] = lambda: None,
        on_retry: Callable[[], None] = lambda: None,
    ) -> None:
        """``resolve`` returns the SSH destinations to try; ``sudo`` allows ``sudo -n docker``.

        ``on_change`` is called when ``access_status`` changes, ``on_reconnect`` when a lost connection is restored, and
        ``on_retry`` when the user asks for a retry.
        """
        self.endpoint, self.sudo, self.shared = endpoint, sudo, self
        self._resolve, self._pool, self._endpoint, self._sudo = resolve, pool, endpoint, sudo
        self.on_change, self.on_reconnect, self._on_retry = on_change, on_reconnect, on_retry
        self._resolution: Resolution | None = None
        self._stack = contextlib.AsyncExitStack()
        self._link: SshLink | None = None
        self._access: EngineAccess | None = None
        self._streams: WeakSet[ChannelStream] = WeakSet()
        self._unused: ChannelStream | None = None
        """The stream that ``open`` used to test the Docker socket. It is reused for the first API request."""
        self._opening = asyncio.Lock()
        self._was_up = False
        self._has_worked = False
        """True once the engine has responded. After that, network errors count as temporary outages; only permission
        errors are reported as something that the user must fix.
        """
        self._keyless: SshObstacle | None = None
        """The problem to report if the user has no SSH key and the node is not in known_hosts; otherwise ``None``."""
        self._prompt: obstacles.LoginPrompt | None = None
        self.access_status = NodeAccessStatus()
        self.gate = ActivationGate(self.run)

    @property
    def link(self) -> SshLink | None:
        """The SSH connection in use; ``None`` until a login has succeeded."""
        return self._link

    async def open(self) -> None:
        """Logs in over SSH, and finds out how to reach the Docker engine on the host.

        Waits for the user to answer any login prompts. Raises ``PermissionRefused``, ``Unreachable`` or ``TimedOut``.

        A refused login or host key is remembered. Later calls raise the same error until ``self.allow()`` clears it.
        Cancelling the call aborts the login and closes its prompt, but ``access_status.obstacle`` still says what
        blocked the login.
        """
        async with self._opening:
            try:
                await self._open()
            except BackendError as error:
                self._on_error(error)
                raise

    async def dial(self, use: StreamUse = StreamUse.SHORT) -> EngineStream:
        link, access = self._link, self._access
        if link is None or access is None or link.report.phase is not LinkPhase.UP:
            raise ConnectionError("there is no SSH connection")
        if (unused := self._unused) is not None and unused.reuse(use):
            self._unused = None
            return unused
        import asyncssh

        await self.gate.before_dial()
        try:
            stream = await open_stream(link, use, socket=access.socket, command=access.command)
        except (asyncssh.ChannelOpenError, Unreachable) as error:
            raise ConnectionError(str(error)) from error
        self._track(stream)
        return stream

    def _track(self, stream: ChannelStream) -> None:
        stream.on_hangup = self.gate.distrust
        self._streams.add(stream)

    def lacks(self, capability: Capability, engine: EngineInfo | None = None) -> Unreachable | None:
        """Returns an error if the SSH login has not succeeded yet; otherwise ``None``.

        After the login, commands and TCP connections work even if the user has no access to the Docker socket.
        """
        return self._not_connected() if self._link is None else None

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        return await run_on(self._pool, self._target(), command, limit=limit)

    async def shell(self, request: ExecRequest) -> ExecSession:
        command, term = " ".join(request.command), "xterm-256color" if request.tty else ""
        return await open_shell(self._pool, self._target(), command=command, size=request.size, term=term)

    async def bulk_pipe(self, command: str) -> TcpPipe:
        import asyncssh

        if self._link is None or self._limited_sessions is not None:
            raise Unreachable("No SSH session can be spared.")
        try:
            stream = await open_stream(self._link, StreamUse.BULK, command=command)
        except asyncssh.ChannelOpenError as error:
            raise Unreachable(f"The SSH server refused a session: {error.reason}.") from error
        self._streams.add(stream)
        return stream

    async def connect(self, host: str, port: int) -> TcpPipe:
        async with self._pool.lease(self._target()) as link:
            return await open_tcp(link, host, port)

    def _target(self) -> SshTarget:
        if self._link is None:
            raise self._not_connected()
        return self._link.target

    def _not_connected(self) -> Unreachable:
        return Unreachable(f"{self._endpoint.removeprefix('ssh://')} is not connected.")

    async def close(self) -> None:
        for stream in tuple(self._streams):
            stream.close()
        await self._release_link()

    def allow_start(self) -> None:
        self.gate.allow_start()

    async def allow(self) -> None:
        """Forgets earlier SSH failures, so that a retry requested by the user starts afresh.

        Rejected logins and declined prompts are cleared, and the host's SSH settings will be looked up again.
        """
        self._on_retry()
        self.allow_start()
        for target in self.access_status.targets:
            self._pool.allow(target)
        self._resolution, self.sudo = None, self._sudo
        # A change to the user's groups or to sshd's session limit takes effect only after a new login.
        outdated = self._single_session or isinstance(self.access_status.problem, obstacles.EngineRefused)
        self._update_reach(obstacle=None)
        if self._link is None or self._link.report.phase is not LinkPhase.UP or outdated:
            self._has_worked = False
            await self._release_link()
        if self._prompt is not None:  # the attempt is still waiting for an answer
            await self._check_keys(self.access_status.targets)
            if self._prompt is not None:
                self._on_prompt(self._prompt)

    def forget_route(self) -> None:
        """Makes the next ``open`` look up the node's SSH destinations again. Call it when the jump host changes."""
        self._resolution = None

    async def _open(self) -> None:
        resolution = self._resolution  # a retry may clear the attribute at any time
        if resolution is None:
            resolution = self._resolution = await self._resolve()
            self.sudo = self._sudo if resolution.sudo is None else resolution.sudo
            self._update_reach(targets=resolution.targets, skipped=resolution.skipped)
            if self._link is not None and self._link.target not in resolution.targets:
                await self._release_link()  # the target has changed
        if self._link is None:
            await self._check_keys(resolution.targets)
            if self._keyless is not None and self.access_status.obstacle is None:
                self._update_reach(obstacle=self._keyless)
            self._link = await self._connect(resolution.targets)
            self.endpoint = self._link.target.url
        link = self._link
        await link.connect()
        self._was_up = True
        if self._single_session:
            raise _single_session_error(link)
        finder = EngineAccessFinder(
            link,
            self.gate.before_open,
            socket=resolution.socket,
            sudo=self.sudo,
            use_remote_context=resolution.use_remote_context,
        )
        was_asked = self.gate.may_start
        try:
            self._access = await finder.find()
            self._set_unused(finder.stream)
        finally:
            if was_asked:
                self.gate.may_start = False
            self._update_reach(link=link.report, steps=(*link.report.steps, *finder.steps))
        self._has_worked = True
        self._update_reach(
            access_method=self._access.access_method, note=self._access.note, problem=None, obstacle=None
        )

    async def _check_keys(self, targets: tuple[SshTarget, ...]) -> None:
        """Checks whether SSH seems not to be set up for this node, without using the network.

        That is the case if the user has no SSH key, and no destination in ``targets`` is in known_hosts. The problem to
        report is then stored in ``self._keyless``.
        """
        await library.load()
        keyless = None
        if not any(self._pool.known_hosts.lists(target) for target in targets):
            for target in reversed(targets):
                record = await self._pool.survey(target)
                if not (keyless := obstacles.without_keys(target, record, obstacles.Environment.current())):
                    break
        self._keyless = keyless

    def _on_prompt(self, prompt: obstacles.LoginPrompt | None) -> None:
        self._prompt = prompt
        obstacle = obstacles.at_prompt(prompt, self._keyless, obstacles.Environment.current()) if prompt else None
        self._update_reach(obstacle=obstacle)

    def _on_error(self, error: BackendError) -> None:
        obstacle = None
        if not (self._has_worked or isinstance(error, EngineStopped)) or isinstance(error, PermissionRefused):
            logged_in = self._link is not None and self._link.is_connected
            obstacle = obstacles.of_error(error, self._keyless, logged_in=logged_in)
        if isinstance(error, HostKeyUnknown) and self._keyless is not None and self._keyless.fix not in error.hint:
            # Accepting the host key would only lead to the next error.
            error.hint = f"There is also no SSH key to log in with. {self._keyless.fix} {error.hint}"
        self._update_reach(problem=error, obstacle=obstacle)

    def _set_unused(self, stream: ChannelStream | None) -> None:
        if self._unused is not None:
            self._unused.close()
        self._unused = stream
        if stream is not None:
            stream.rest()
            self._track(stream)

    async def _release_link(self) -> None:
        self._set_unused(None)
        self._link, self.endpoint = None, self._endpoint
        await self._stack.aclose()

    async def _connect(self, targets: tuple[SshTarget, ...]) -> SshLink:
        """Tries the SSH destinations in order, and returns the first connection that succeeds.

        After a refused login, the remaining destinations are not tried. They all lead to the same machine, and repeated
        failed logins could get the user banned there.
        """
        first_error: BackendError | None = None
        unknown: SshTarget | None = None
        dead: set[str] = set()
        for target in targets:
            if not target.jump and target.host in dead:
                continue
            try:
                return await self._log_in(target, dead, ask_host_key=len(targets) == 1)
            except HostKeyUnknown:
                # The host key may be known under the node's other name; the user is asked only after both were tried.
                unknown = unknown or target
            except _NO_CONNECTION as error:
                first_error = first_error or error
        if unknown is not None:
            return await self._log_in(unknown, dead, ask_host_key=True)
        raise first_error or Unreachable(f"{self._endpoint} cannot be reached.")

    async def _log_in(self, target: SshTarget, dead: set[str], *, ask_host_key: bool) -> SshLink:
        """Connects to one SSH destination, and publishes the progress, such as a pending prompt, in ``access_status``.

        If the destination is unreachable, its IP addresses are added to ``dead`` so that the caller can skip them.
        """
        async with contextlib.AsyncExitStack() as stack:
            link = await stack.enter_async_context(self._pool.lease(target))

            def follow() -> None:
                self._update_reach(link=link.report)
                if link.prompt is not self._prompt:
                    self._on_prompt(link.prompt)

            unsubscribe = link.on_change(follow)
            try:
                if link.prompt is not None:
                    follow()  # the connection is shared, and is already waiting at a prompt
                await link.connect(ask_host_key=ask_host_key)
            except _NO_CONNECTION:
                dead.update(link.addresses)
                raise
            finally:
                unsubscribe()
                report, self._prompt = link.report, None
                if report.phase in (LinkPhase.OPENING, LinkPhase.ASKING):  # the attempt was cancelled
                    report = replace(report, phase=LinkPhase.IDLE)
                self._update_reach(link=report, steps=report.steps)
            self._hold_link(stack, link)
            return link

    def _hold_link(self, stack: contextlib.AsyncExitStack, link: SshLink) -> None:
        self._stack = stack.pop_all()
        self._stack.callback(link.on_change(lambda: self._on_link_change(link)))
        for callbacks, callback in (
            (link.sessions.make_room, self._make_room),
            (link.sessions.drop_optional, self._drop_optional),
        ):
            callbacks.append(callback)
            self._stack.callback(callbacks.remove, callback)

    def _on_link_change(self, link: SshLink) -> None:
        self._update_reach(link=link.report)
        phase = link.report.phase
        if phase is LinkPhase.LOST:
            self._was_up = False
            self._update_reach(problem=link.report.problem)
        elif phase is LinkPhase.UP and not self._was_up and not self._opening.locked():
            self._was_up = True
            self.on_reconnect()

    @property
    def _single_session(self) -> bool:
        """True if sshd allows only one session and the Docker socket is not forwarded.

        dnet-tui cannot use such a host: the Docker events stream would occupy that session and block every request.
        """
        link, access = self._link, self._access
        return link is not None and access is not None and bool(access.command) and link.sessions.limit < 2

    def _make_room(self) -> bool:
        return any(stream.close_if_idle() for stream in tuple(self._streams))

    def _drop_optional(self) -> bool:
        return any(stream.drop_if_optional() for stream in tuple(self._streams))

    @property
    def saturation_reason(self) -> str:
        sessions = self._limited_sessions
        if sessions is None or not sessions.is_saturated:
            return ""
        return f"its sshd allows {sessions.limit} sessions; open shells or commands leave only one for API requests"

    def starved(self, since: float) -> bool:
        sessions = self._limited_sessions
        return sessions is not None and sessions.starved(since)

    @property
    def received(self) -> int:
        return self._link.received if self._link is not None else 0

    @property
    def _limited_sessions(self) -> Sessions | None:
        """The SSH sessions that count against sshd's ``MaxSessions``.

        ``None`` if SSH is down, or if the Docker socket is forwarded, which uses no sessions.
        """
        link, access = self._link, self._access
        if link is None or access is None or access.socket or link.report.phase is not LinkPhase.UP:
            return None
        return link.sessions

    def _update_reach(self, **changes: object) -> None:
        self.access_status = replace(self.access_status, **changes)
        self.on_change()


def _single_session_error(link: SshLink) -> Unreachable:
    host = link.target.host
    return Unreachable(
        f"The login at {host} works, but its sshd does not forward sockets and allows only one session.",
        hint=(
            "In its sshd_config, set MaxSessions to 2 or more, "
            "or enable AllowStreamLocalForwarding and AllowTcpForwarding."
        ),
    )


def link_of(spec: EndpointSpec, pool: SshPool, resolver: TargetResolver, *, sudo: bool = False) -> SshNodeLink:
    """Creates an unopened connection for an ``ssh://`` Docker endpoint."""
    parts = urlsplit(spec.url)

    async def resolve() -> Resolution:
        if parts.password:
            raise BadAddress(
                f"The address from {spec.origin} contains a password, which other users may be able to read.",
                hint="Remove the password from the address; dnet-tui asks for it when needed.",
            )
        try:
            host, port = parts.hostname or "", parts.port or 0
        except ValueError as error:
            raise BadAddress(f"The address from {spec.origin} is invalid: {error}.") from error
        target = await resolver.login(host, unquote(parts.username or ""), port, spec.origin)
        path = unquote(parts.path) if parts.path not in ("", "/") else ""
        return Resolution((target,), socket=path, use_remote_context=True)

    shown = f"ssh://{parts.netloc.rpartition('@')[2]}" if parts.password else spec.url
    return SshNodeLink(resolve, pool, endpoint=shown, sudo=sudo)
