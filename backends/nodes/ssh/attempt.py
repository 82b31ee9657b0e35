"""A single attempt to connect to an SSH server and log in, with timeouts and readable errors."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any

import asyncssh
from asyncssh import SSHClientConnection, encryption, kex, mac, public_key

from backends.model.access.names import is_address
from backends.model.access.questions import Answers
from backends.model.access.status import LoginStep
from backends.model.access.target import SshTarget
from backends.nodes.ssh import dial, problems
from backends.nodes.ssh.dial import Proxy
from backends.nodes.ssh.hostkeys import KnownHosts, Trust
from backends.nodes.ssh.keys import KeyRing
from backends.nodes.ssh.login import Login
from backends.nodes.ssh.offers import InputRequired
from backends.util.errors import BackendError, HostKeyRefused

#: Timeouts in seconds for the TCP connection, the server's greeting and the login.
CONNECT_TIMEOUT, GREETING_TIMEOUT, LOGIN_TIMEOUT = 5.0, 8.0, 30.0
#: TCP timeout in seconds for a machine that was reachable a moment ago. A lost SYN is retransmitted after 1 s and 3 s,
#: so starting a new attempt detects a restored network sooner than waiting does.
QUICK_TIMEOUT = 2.5
#: SSH keepalive as (interval in seconds, maximum missed). The kernel detects a broken link; this detects a frozen sshd.
#: Behind a jump host, the kernel only sees the connection to the jump host, so SSH keepalives are sent more often.
_KEEPALIVE, _KEEPALIVE_INDIRECT = (30, 2), (3, 2)
#: Ciphers in order of preference, those with hardware support first: asyncssh does AES-GCM about twice as fast as
#: ChaCha20.
_FAST_CIPHERS = ("aes128-gcm@openssh.com", "aes256-gcm@openssh.com")


class Attempt:
    """One attempt to open an SSH connection and log in.

    The semaphore ``gate`` limits the number of concurrent attempts. An attempt releases the semaphore while it waits
    for user input.
    """

    def __init__(
        self,
        target: SshTarget,
        *,
        answers: Answers,
        keyring: KeyRing,
        known_hosts: KnownHosts,
        lookups: dial.Lookups,
        gate: asyncio.Semaphore,
        on_prompt: Callable[[bool], None],
        quick: bool = False,
    ) -> None:
        """Prepares the attempt, without connecting yet.

        ``on_prompt`` is called with ``True`` when the login starts waiting for user input, and with ``False`` when the
        wait ends. ``quick`` selects a shorter TCP timeout, for a host that was reachable a moment ago.
        """
        self._target, self._known_hosts, self._lookups = target, known_hosts, lookups
        self._gate, self._on_prompt, self._quick = gate, on_prompt, quick
        self._holding = False
        self._timeout: asyncio.Timeout | None = None
        self._limit = 0.0
        self._started = 0.0
        self._dialled = self._done = False
        self.proxy: Proxy | None = None
        self.login = Login(target, answers, keyring, self._pause, lambda: self._set_timeout(LOGIN_TIMEOUT))
        self.addresses: tuple[str, ...] = ()
        self.steps: list[LoginStep] = []

    async def connect(self, tunnel: SSHClientConnection | None) -> SSHClientConnection:
        """Connects to the SSH host and logs in. ``tunnel`` is the connection to the jump host, if there is one.

        Raises ``InputRequired`` if the user must answer a prompt first, and ``BackendError`` on failure.
        """
        loop = asyncio.get_running_loop()
        await self._acquire_gate()
        self._started = loop.time()
        trust: Trust | None = None
        sock: socket.socket | None = None
        try:
            trust = self._known_hosts.trust(self._target)
            algorithms = _algorithms(self._target, trust)
            self.login.host_key_algorithms = algorithms["server_host_key_algs"]
            if tunnel is None:
                dial.require_spare_files()
            async with asyncio.timeout(None) as self._timeout:
                if self._target.proxy_command:
                    self.proxy = Proxy(self._target.proxy_command)
                    sock = await self.proxy.start()
                    self.login.on_end = self.proxy.end
                elif tunnel is None:
                    sock = await self._dial()
                self._dialled = True
                self._set_timeout(GREETING_TIMEOUT)
                connection = await self._handshake(trust, algorithms, sock, tunnel)
                sock = None
            self._done = True
            self._record_step("login", True, self.login.record.used)
            return connection
        except InputRequired:
            raise
        except Exception as error:
            pending, self.login.pending = self.login.pending, None
            if pending is not None:
                raise pending from error
            if self.proxy is not None:
                await self.proxy.wait_for_stderr()
            failure = self._explain_error(error, trust)
            self._record_step(self._failed_step(failure), False, str(failure))
            raise failure from error
        finally:
            self._timeout = None
            if sock is not None:
                sock.close()
            self.login.close()
            self._release_gate()
            if not self._done and self.proxy is not None:
                await self.proxy.finish()

    def _explain_error(self, error: Exception, trust: Trust | None) -> BackendError:
        server_key = self.login.untrusted_key
        if isinstance(error, asyncssh.HostKeyNotVerifiable) and trust is not None:
            if server_key is not None:
                return self._known_hosts.rejection_error(self._target, trust, server_key, str(error))
            if "revoked" in str(error) and trust.revoked:
                return self._known_hosts.rejection_error(self._target, trust, trust.revoked[0], str(error))
        if isinstance(error, asyncssh.PermissionDenied):
            self.login.on_rejected()
        proxy_stderr = self.proxy.last_stderr if self.proxy is not None else ""
        return problems.explain(self._target, error, self.login if self._dialled else None, self._limit, proxy_stderr)

    async def _dial(self) -> socket.socket:
        target = self._target
        self._set_timeout(QUICK_TIMEOUT if self._quick else target.connect_timeout or CONNECT_TIMEOUT)
        if is_address(target.host) and "%" not in target.host:
            family = socket.AF_INET6 if ":" in target.host else socket.AF_INET
            sockaddr = (target.host, target.port, 0, 0) if ":" in target.host else (target.host, target.port)
            candidates: Sequence[dial.Address] = [(family, socket.SOCK_STREAM, 0, "", sockaddr)]
        else:
            candidates = await self._lookups.find(target.host, target.port, target.family, self._limit)
        self.addresses = tuple(dict.fromkeys(str(address[4][0]) for address in candidates))
        sock = await dial.dial(candidates, self._limit)
        self._record_step("connect", True, f"{sock.getpeername()[0]} port {target.port} responds")
        return sock

    async def _handshake(
        self,
        trust: Trust,
        algorithms: dict[str, list[str]],
        sock: socket.socket | None,
        tunnel: SSHClientConnection | None,
    ) -> SSHClientConnection:
        target = self._target
        indirect = sock is None or self.proxy is not None or not dial.has_user_timeout()
        interval, count = _KEEPALIVE_INDIRECT if indirect else _KEEPALIVE
        options: dict[str, Any] = {**algorithms, **({"sock": sock} if tunnel is None else {"tunnel": tunnel})}
        connection: SSHClientConnection = await asyncssh.connect(
            target.host,
            target.port,
            config=None,
            client_factory=lambda: self.login,
            username=target.user,
            known_hosts=lambda host, address, port: (trust.keys, trust.authorities, trust.revoked, (), (), (), ()),
            host_key_alias=target.host_key_alias or None,
            compression_algs=None,
            x509_trusted_certs=None,
            x509_trusted_cert_paths=[],
            client_keys=None,  # Login offers the keys itself, including the agent's
            agent_path=None,
            gss_host=None,
            host_based_auth=False,
            preferred_auth=target.methods,
            connect_timeout=None,
            login_timeout=0,
            keepalive_interval=interval,
            keepalive_count_max=count,
            **options,
        )
        key = connection.get_server_host_key()
        if key is not None:
            self._record_step("host key", True, f"{key.get_algorithm()} {key.get_fingerprint()}")
        return connection

    # -- timeouts ---------------------------------------------------------------------------------------

    def _set_timeout(self, seconds: float) -> None:
        self._limit = seconds
        if self._timeout is not None:
            with contextlib.suppress(RuntimeError):  # the timeout has just expired
                self._timeout.reschedule(asyncio.get_running_loop().time() + seconds)

    @contextlib.asynccontextmanager
    async def _pause(self) -> AsyncIterator[None]:
        if self._timeout is not None:
            with contextlib.suppress(RuntimeError):
                self._timeout.reschedule(None)
        self._release_gate()
        self._on_prompt(True)
        try:
            yield
        finally:
            self._on_prompt(False)
            self._set_timeout(LOGIN_TIMEOUT)
        await self._acquire_gate()

    async def _acquire_gate(self) -> None:
        await self._gate.acquire()
        self._holding = True

    def _release_gate(self) -> None:
        if self._holding:
            self._holding = False
            self._gate.release()

    # -- recorded steps ---------------------------------------------------------------------------------

    def _record_step(self, name: str, ok: bool, text: str) -> None:
        self.steps.append(LoginStep(name, ok, asyncio.get_running_loop().time() - self._started, text))

    def _failed_step(self, error: BackendError) -> str:
        if isinstance(error, HostKeyRefused):
            return "host key"
        return "login" if self.login.phase == "login" else "connect"


def _algorithms(target: SshTarget, trust: Trust) -> dict[str, list[str]]:
    """Returns asyncssh's options for the algorithms to offer.

    Raises ``Unreachable`` if a configured list has no supported algorithm: falling back to the defaults would use
    algorithms that the user excluded.
    """

    def usable(option: str, configured: Sequence[str], available: Sequence[bytes]) -> list[str]:
        # asyncssh rejects a list that contains unknown names.
        if supported := [name for name in configured if name.encode() in available]:
            return supported
        raise problems.no_algorithm(target.host, option, configured)

    default = [name.decode() for name in encryption.get_default_encryption_algs()]
    ciphers = usable("Ciphers", target.ciphers or default, encryption.get_encryption_algs())
    options = {
        "encryption_algs": [
            *(name for name in _FAST_CIPHERS if name in ciphers),
            *(name for name in ciphers if name not in _FAST_CIPHERS),
        ],
        "server_host_key_algs": trust.algorithms(target.host_key_types),
    }
    if not options["server_host_key_algs"]:
        raise problems.no_algorithm(target.host, "HostKeyAlgorithms", target.host_key_types)
    if target.macs:
        options["mac_algs"] = usable("MACs", target.macs, mac.get_mac_algs())
    if target.kex_algorithms:
        options["kex_algs"] = usable("KexAlgorithms", target.kex_algorithms, kex.get_kex_algs())
    if target.user_key_types:
        available = public_key.get_certificate_algs() + public_key.get_public_key_algs()
        options["pubkey_signature_algs"] = usable("PubkeyAcceptedAlgorithms", target.user_key_types, available)
    if target.ca_signature_types:
        available = public_key.get_ca_signature_algs()
        options["ca_signature_algs"] = usable("CASignatureAlgorithms", target.ca_signature_types, available)
    return options
