"""Pool of shared SSH connections, one per destination. They open on demand and reconnect when lost."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from backends.model.access.questions import Answers, QuestionKind, Questions
from backends.model.access.status import LinkPhase, LinkReport, LoginStep
from backends.model.access.target import SshTarget, hop_target
from backends.nodes.ssh import dial, library, problems
from backends.nodes.ssh.hostkeys import KnownHosts
from backends.nodes.ssh.keys import KeyRing
from backends.nodes.ssh.obstacles import LoginPrompt
from backends.nodes.ssh.refusals import HostKeyPrompter, Refusals
from backends.nodes.ssh.sessions import Sessions
from backends.util.errors import BackendError, Disconnected, HostKeyUnknown, Unreachable

if TYPE_CHECKING:
    from asyncssh import SSHClientConnection

    from backends.nodes.ssh.attempt import Attempt
    from backends.nodes.ssh.dial import Proxy
    from backends.nodes.ssh.login import Login
    from backends.nodes.ssh.offers import LoginRecord


#: Seconds between reconnect attempts; the last value repeats. Since an attempt takes at most 2.5 s, a restored link
#: reconnects within 5 s.
BACKOFF = (0.2, 1.0, 2.0)
#: Attempts per second that all lost links make together. More would keep other nodes waiting for their turn.
_RETRY_RATE = 5


class SshLink:
    """Shared SSH connection to one host, obtained from ``SshPool.lease``. Use it from only one event loop."""

    def __init__(self, target: SshTarget, pool: SshPool) -> None:
        self.target = target
        self._pool = pool
        self._connection: SSHClientConnection | None = None
        self._login: Login | None = None
        self._opening: asyncio.Task[SSHClientConnection] | None = None
        self._reconnect_task: asyncio.Task[None] | None = None
        self._wake = asyncio.Event()
        self._listeners: list[Callable[[], None]] = []
        self._was_connected = False
        self._closed = False
        self._alive_until = 0.0
        self.sessions = Sessions()
        self.holders = 0
        self._hop_lease: contextlib.AsyncExitStack | None = None
        self._proxy: Proxy | None = None
        self.addresses: tuple[str, ...] = ()
        """Addresses that the host's name resolved to."""
        self.report = LinkReport(target, since=time.time())
        self.prompt: LoginPrompt | None = None
        """The prompt, such as for a password, that the SSH login to this host or its jump host is waiting on.

        It stays set if the user declines the prompt.
        """
        self.abort_reason: Exception | None = None
        """Why dnet-tui aborted the last connection. Stored here because asyncssh does not tell the channels the reason.
        """

    # -- public -------------------------------------------------------------------------------------------

    @property
    def is_connected(self) -> bool:
        return self._connection is not None

    async def connect(self, *, ask_host_key: bool = True) -> SSHClientConnection:
        """Returns the SSH connection, opening it if necessary.

        Concurrent callers share one connection attempt. The attempt's timeout is suspended while the user answers a
        prompt. If ``ask_host_key`` is set, the user is asked whether to trust an unknown host key.

        Raises ``Unreachable``, ``TimedOut``, ``AuthRefused`` or ``HostKeyRefused``. After a refusal, later calls raise
        the same error without contacting the server. ``SshPool.allow()`` permits new attempts.
        """
        while True:
            if self._closed:
                raise Disconnected(f"The SSH connection to {self.target.host} has been closed.")
            if self._connection is not None:
                return self._connection
            refusal = self._pool.refusals.get(self.target)
            if refusal is None:
                opening = self._start_opening()
                try:
                    return await asyncio.shield(opening)
                except asyncio.CancelledError:
                    if opening.cancelled() and not _cancelling():
                        continue  # the attempt was cancelled, not this caller
                    raise
                except HostKeyUnknown:
                    refusal = self._pool.refusals.get(self.target)
                    if refusal is None:
                        continue  # the user has allowed it meanwhile
            if not ask_host_key or not refusal.can_prompt:
                self._update_report(phase=LinkPhase.REFUSED, problem=refusal.error)
                raise refusal.error.with_traceback(None)
            await self._confirm_host_key(refusal.error)

    def allow_retry(self) -> None:
        """Allows new connection attempts after a rejected SSH login or host key. Called when the user retries."""
        self._wake.set()
        if self.report.phase is LinkPhase.REFUSED:
            self._update_report(phase=LinkPhase.IDLE, problem=None)

    def wake(self) -> None:
        """Retries a lost connection immediately. Called when the machine appears to be reachable again."""
        self._wake.set()

    @property
    def received(self) -> int:
        """Bytes received over the connection; 0 if unknown."""
        sock = self._connection.get_extra_info("socket") if self._connection is not None else None
        return dial.bytes_received(sock) if sock is not None else 0

    def check_alive(self) -> None:
        """Aborts the SSH connection if nothing has arrived on it for ``DEAD_LINK_TIMEOUT`` seconds.

        Requests that wait on the connection then fail instead of hanging.
        """
        connection, login = self._connection, self._login
        if connection is None or login is None or (now := time.monotonic()) < self._alive_until:
            return
        sock = connection.get_extra_info("socket")
        self._alive_until = now + dial.DEAD_LINK_TIMEOUT - (dial.seconds_since_received(sock) if sock else 0.0)
        if self._alive_until < now:
            self.abort_reason = TimeoutError("timed out")
            self._on_lost(login, self.abort_reason)
            connection.abort()

    def on_change(self, listener: Callable[[], None]) -> Callable[[], None]:
        """Calls ``listener`` when the connection's state (``report``) changes; returns a function to unsubscribe."""
        self._listeners.append(listener)
        return lambda: self._listeners.remove(listener) if listener in self._listeners else None

    async def close(self) -> None:
        """Ends the connection with all its channels."""
        self._closed = True
        tasks = [task for task in (self._opening, self._reconnect_task) if task is not None and not task.done()]
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks, timeout=1.0)
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.abort()
            with contextlib.suppress(Exception):
                async with asyncio.timeout(1.0):
                    await connection.wait_closed()
        await self._release_tunnel()
        self._update_report(phase=LinkPhase.IDLE)

    # -- internals --------------------------------------------------------------------------------------

    def _start_opening(self, quick: bool = False) -> asyncio.Task[SSHClientConnection]:
        """Starts an SSH connection attempt, unless one is already in progress. Returns the attempt's asyncio task.

        ``quick`` gives a new attempt a shorter timeout.
        """
        if self._opening is None:
            self._opening = asyncio.create_task(self._open(quick), name=f"ssh {self.target}")
            self._opening.add_done_callback(self._on_open_done)
        return self._opening

    async def _open(self, quick: bool) -> SSHClientConnection:
        await library.load()
        from backends.nodes.ssh.offers import InputRequired

        async with contextlib.AsyncExitStack() as stack:
            tunnel = None
            if self.target.jump:
                # Connect to the jump host before acquiring the semaphore. Otherwise, attempts that are waiting for the
                # jump host could hold all of its slots and deadlock.
                hop = await stack.enter_async_context(self._pool.lease(hop_target(self.target)))
                unsubscribe = hop.on_change(lambda: self._set_prompt(hop.prompt))
                try:
                    self._set_prompt(hop.prompt)
                    tunnel = await hop.connect()
                except BackendError as error:
                    self._on_failed(error, hop.report.steps, of_hop=True)
                    raise
                finally:
                    unsubscribe()
            while True:
                attempt = self._attempt(quick)
                try:
                    self._update_report(phase=LinkPhase.OPENING)
                    connection = await attempt.connect(tunnel)
                    break
                except InputRequired as required:
                    self._on_prompt(required.kind, attempt.login)
                    if await required.wait():
                        self._set_prompt(None)
                except BackendError as error:
                    self.addresses = attempt.addresses or self.addresses
                    if attempt.login.server:
                        self._update_report(server=attempt.login.server)
                    self._on_failed(error, tuple(attempt.steps))
                    raise
            if connection.is_closed():
                raise problems.lost(self.target, None)
            self._on_connected(connection, attempt)
            if self.target.jump:
                self._hop_lease = stack.pop_all()  # keep the jump host connected while this connection uses it
        return connection

    def _attempt(self, quick: bool) -> Attempt:
        from backends.nodes.ssh.attempt import Attempt

        def on_prompt(asking: bool) -> None:
            if asking:
                self._on_prompt(QuestionKind.PROMPT, attempt.login)
            else:
                self._update_report(phase=LinkPhase.OPENING)

        attempt = Attempt(
            self.target,
            answers=self._pool.answers,
            keyring=self._pool.keyring,
            known_hosts=self._pool.known_hosts,
            lookups=self._pool.lookups,
            gate=self._pool.gate,
            on_prompt=on_prompt,
            quick=quick,
        )
        attempt.login.on_lost = lambda error: self._on_lost(attempt.login, error)
        return attempt

    def _on_prompt(self, kind: QuestionKind, login: Login) -> None:
        self.prompt = LoginPrompt(kind, self.target, login.record, tuple(login.offered))
        self._update_report(phase=LinkPhase.ASKING)

    def _set_prompt(self, prompt: LoginPrompt | None) -> None:
        if prompt is not self.prompt:
            self.prompt = prompt
            self._update_report()

    def _on_open_done(self, task: asyncio.Task[SSHClientConnection]) -> None:
        self._opening = None
        if not task.cancelled():
            task.exception()  # already raised to its waiters

    def _on_connected(self, connection: SSHClientConnection, attempt: Attempt) -> None:
        self._connection, self._login, self._proxy = connection, attempt.login, attempt.proxy
        self._was_connected, self.abort_reason, self.prompt = True, None, None
        self._pool.refusals.allow_through(self.target)
        self._pool.schedule_check()
        self.sessions.reset()
        self.addresses = attempt.addresses or self.addresses
        key = connection.get_server_host_key()
        self._update_report(
            phase=LinkPhase.UP,
            login=attempt.login.record.used,
            server=str(connection.get_extra_info("server_version") or ""),
            fingerprint=key.get_fingerprint() if key is not None else "",
            steps=tuple(attempt.steps),
            problem=None,
        )

    def _on_failed(self, error: BackendError, steps: tuple[LoginStep, ...], *, of_hop: bool = False) -> None:
        refused = self._pool.refusals.record(self.target, error, of_hop=of_hop)
        phase = LinkPhase.REFUSED if refused else LinkPhase.LOST if self._was_connected else LinkPhase.FAILED
        self._update_report(phase=phase, problem=error, steps=steps)

    async def _confirm_host_key(self, unknown: BackendError) -> None:
        """Asks the user whether to trust the SSH server's unknown host key.

        ``unknown`` is the error that reported the key. It is raised again if the user declines.
        """
        assert isinstance(unknown, HostKeyUnknown)
        self.prompt = LoginPrompt(QuestionKind.HOST_KEY, self.target)
        self._update_report(phase=LinkPhase.ASKING, problem=unknown)
        try:
            trusted = await self._pool.host_key_prompter.ask(self.target, unknown, self.report.server)
        except Unreachable as error:
            # Later attempts do not prompt, so keep the reason in the hint.
            unknown.hint = f"{error} {unknown.hint}"
            raise
        finally:
            self._update_report(phase=LinkPhase.REFUSED)
        if not trusted:
            raise unknown.with_traceback(None)
        self._pool.refusals.pop(self.target, None)
        self._set_prompt(None)

    def _on_lost(self, login: Login, error: Exception | None) -> None:
        """Called by asyncssh when a connection ends. Ignores connections that were never established."""
        if login is not self._login or self._connection is None:
            return
        self._connection = self._login = None
        if self._closed:
            return
        self._update_report(phase=LinkPhase.LOST, problem=problems.lost(self.target, error))
        if self._reconnect_task is None or self._reconnect_task.done():
            self._reconnect_task = asyncio.create_task(self._reconnect(), name=f"ssh {self.target} reconnect")
            self._pool.reconnecting.add(self._reconnect_task)
            self._reconnect_task.add_done_callback(self._pool.reconnecting.discard)

    async def _reconnect(self) -> None:
        """Retries connecting until it succeeds, the login or host key is rejected, or nobody needs the connection."""
        tries = 0
        await self._release_tunnel()
        while self.holders and self._connection is None and not self._closed and self.target not in self._pool.refusals:
            pause = max(
                BACKOFF[min(tries, len(BACKOFF) - 1)], len(self._pool.reconnecting) / _RETRY_RATE if tries else 0.0
            )
            self._wake.clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    await self._wake.wait()
            tries += 1
            if self._connection is None:
                with contextlib.suppress(BackendError):
                    await asyncio.shield(self._start_opening(quick=True))

    async def _release_tunnel(self) -> None:
        """Cleans up after a closed connection: releases its jump host, or terminates its ``ProxyCommand``."""
        proxy, self._proxy = self._proxy, None
        if proxy is not None:
            await proxy.finish()
        holding, self._hop_lease = self._hop_lease, None
        if holding is not None:
            await holding.aclose()

    def _update_report(self, **changes: Any) -> None:
        phase = changes.get("phase", self.report.phase)
        if phase is not self.report.phase:
            changes["since"] = time.time()
        self.report = replace(self.report, **changes)
        for listener in tuple(self._listeners):
            listener()


def _cancelling() -> bool:
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


#: Maximum connections being opened at once, so that a 300-node swarm does not overload the local machine.
MAX_CONCURRENT = 16
#: Seconds between checks for dead connections.
_CHECK_INTERVAL = 1.0


class SshPool:
    """SSH connection pool for one event loop. asyncssh is not imported until the first connection."""

    def __init__(self, questions: Questions | None = None, *, max_concurrent: int = MAX_CONCURRENT) -> None:
        """Creates an empty pool that makes at most ``max_concurrent`` connection attempts at once.

        ``questions`` prompts the user for input such as a password. If it is ``None``, only logins that need no input
        work.
        """
        self.answers = Answers(questions)
        self.keyring = KeyRing(self.answers)
        self.known_hosts = KnownHosts()
        self.lookups = dial.Lookups()
        self.gate = asyncio.Semaphore(max_concurrent)
        self.host_key_prompter = HostKeyPrompter(self.answers, self.known_hosts)
        self.refusals = Refusals()
        self.reconnecting: set[asyncio.Task[None]] = set()
        self._links: dict[SshTarget, SshLink] = {}
        self._surveys: dict[object, asyncio.Task[LoginRecord]] = {}
        self._check_timer: asyncio.TimerHandle | None = None

    @contextlib.asynccontextmanager
    async def lease(self, target: SshTarget) -> AsyncIterator[SshLink]:
        """Yields the ``SshLink`` that all users of an SSH host share. Call its ``connect()`` to open the connection.

        The connection is closed when the last ``with`` block that uses it ends.
        """
        link = self._links.get(target)
        if link is None:
            link = self._links[target] = SshLink(target, self)
        link.holders += 1
        try:
            yield link
        finally:
            link.holders -= 1
            if link.holders == 0 and self._links.get(target) is link:
                del self._links[target]
                await link.close()

    async def survey(self, target: SshTarget) -> LoginRecord:
        """Returns the SSH keys that a login to ``target`` would offer, without connecting.

        Concurrent calls share one lookup, so that hundreds of nodes do not overload the SSH agent.
        """
        await library.load()
        from backends.nodes.ssh.offers import survey

        key = (target.agent, target.keys, target.keys_only, target.methods)
        if key not in self._surveys:
            self._surveys[key] = asyncio.create_task(survey(target, self.keyring), name="ssh keys")
            self._surveys[key].add_done_callback(lambda _: self._surveys.pop(key))
        return await asyncio.shield(self._surveys[key])

    def allow(self, target: SshTarget) -> None:
        """Allows new SSH connection attempts after a rejected login or host key. Called when the user retries.

        Applies to ``target`` and its jump hosts. Prompts that the user declined may be shown again.
        """
        self.answers.allow()
        self.refusals.allow(target)
        for link_target, link in tuple(self._links.items()):
            if link_target not in self.refusals:
                link.allow_retry()

    def wake(self) -> None:
        """Retries lost SSH connections immediately. Called when the network recovers.

        A connection is not retried if its login or host key was rejected.
        """
        for link in tuple(self._links.values()):
            link.wake()

    def schedule_check(self) -> None:
        """Schedules the periodic check for dead SSH connections."""
        if self._check_timer is None and dial.has_user_timeout():
            self._check_timer = asyncio.get_running_loop().call_later(_CHECK_INTERVAL, self._check_links)

    def _check_links(self) -> None:
        self._check_timer = None
        for link in tuple(self._links.values()):
            link.check_alive()
        if any(link.is_connected for link in self._links.values()):
            self.schedule_check()

    async def close(self) -> None:
        """Closes all connections within a few seconds, even if some hang."""
        if self._check_timer is not None:
            self._check_timer.cancel()
        links, self._links = tuple(self._links.values()), {}
        self.lookups.close()
        for survey in self._surveys.values():
            survey.cancel()
        await asyncio.gather(*self._surveys.values(), *(link.close() for link in links), return_exceptions=True)
