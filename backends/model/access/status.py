"""Immutable reports of how a node is reached, for the UI."""

from __future__ import annotations

import enum

from msgspec import Struct

from backends.model.access.relay_service import RelayStatus
from backends.model.access.target import SshTarget
from backends.util.errors import BackendError


class LinkPhase(enum.StrEnum):
    """State of an SSH connection."""

    IDLE = "idle"
    """Not connected, because the connection has not been needed yet."""
    OPENING = "opening"
    ASKING = "asking"
    """Waiting for the user to answer a prompt, such as for a password; see ``Answers.waiting``."""
    UP = "up"
    LOST = "lost"
    """The connection was lost and is reconnecting automatically."""
    FAILED = "failed"
    """The connection was never established; it is retried on next use."""
    REFUSED = "refused"
    """The login or host key was refused; retried only at the user's request."""


class LoginStep(Struct, frozen=True):
    """One step of a connection attempt and its result.

    ``name`` is ``connect``, ``host key``, ``login``, ``forward``, ``dial-stdio`` or ``sudo``.
    """

    name: str
    ok: bool
    seconds: float
    """Seconds since the start of the attempt."""
    text: str


class LinkReport(Struct, frozen=True):
    """Status of an SSH connection and its login. Times are in seconds since the epoch."""

    target: SshTarget
    phase: LinkPhase = LinkPhase.IDLE
    since: float = 0.0
    login: str = ""
    """Successful authentication method: ``agent key``, ``key /path``, ``certificate``, ``password`` or the like."""
    server: str = ""
    """Server's software version: ``SSH-2.0-OpenSSH_9.2p1 Debian-2``."""
    fingerprint: str = ""
    """``SHA256:…`` of the trusted host key."""
    steps: tuple[LoginStep, ...] = ()
    problem: BackendError | None = None


class SshStep(enum.StrEnum):
    """The step at which SSH access to a node's Docker engine is blocked."""

    KEY = "key"
    """No usable SSH key is available, either from an agent or from a key file."""
    HOST_KEY = "host key"
    """The host key is unknown, and the user can be asked about it."""
    PASSWORD = "password"
    """The SSH server accepted none of the user's keys, and asks for a password or one-time code."""
    LOGIN = "login"
    """The login was rejected: another user or key is needed."""
    ENGINE = "engine"
    """The SSH login works, but the user has no permission to use the Docker socket."""
    NETWORK = "network"
    """No sshd responds."""
    OTHER = "other"


class SshObstacle(Struct, frozen=True):
    """A problem that the user must fix before dnet-tui can reach a node's Docker engine over SSH."""

    step: SshStep
    reason: str
    """A short description, such as ``unknown host key``. It omits the node's name, so that nodes can be grouped by it.
    """
    fix: str = ""
    """Instructions for fixing the problem. They do not contain the node's name."""


class NodeAccessStatus(Struct, frozen=True):
    """Status of access to a node's engine: the addresses to try, and the method that worked or the error."""

    targets: tuple[SshTarget, ...] = ()
    """SSH targets to try, best first: the host from the user's settings for the node, or else its host name and
    address, followed by routes that use the manager as a jump host.
    """
    link: LinkReport | None = None
    """Status of the SSH connection in use, or else of the last one that was tried."""
    access_method: str = ""
    """An ``AccessMethod``, or ``swarm`` for the relay service; empty until it has worked."""
    note: str = ""
    steps: tuple[LoginStep, ...] = ()
    """Connection steps in order, starting with the SSH login."""
    problem: BackendError | None = None
    skipped: tuple[str, ...] = ()
    obstacle: SshObstacle | None = None
    """The problem that the user must fix before SSH works, which may be a pending host key or password prompt.

    It is ``None`` while the first attempt may still succeed, during a prompt for a key's passphrase, once the engine
    responds over SSH, and while reconnecting after a working connection was lost. It stays set while the node is
    reached through dnet-tui's relay service instead.
    """
    relay: RelayStatus | None = None
    """Set if dnet-tui reaches the node, or is trying to, through its relay service instead of SSH.

    ``problem`` and ``access_method`` then describe the relay connection, and ``link`` is ``None``.
    """

    @property
    def blocker(self) -> SshObstacle | None:
        """The obstacle, unless the relay service goes around it."""
        return None if self.relay else self.obstacle
