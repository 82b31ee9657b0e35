"""Immutable reports of how a node is reached, for the UI."""

from __future__ import annotations

import enum

from msgspec import Struct

from backends.access.swarm_link import RelayStatus
from backends.access.target import SshTarget
from backends.errors import BackendError


class LinkPhase(enum.StrEnum):
    """State of a connection that needs a login."""

    IDLE = "idle"
    """Not connected, because the connection has not been needed yet."""
    OPENING = "opening"
    ASKING = "asking"
    """Waiting for user input; see ``Answers.waiting``."""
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
    """State of a login and its connection. Times are in seconds since the epoch."""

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
    """What is missing before SSH can reach a node's engine."""

    KEY = "key"
    """There is no key to offer: no agent, no key file."""
    HOST_KEY = "host key"
    """The host key is unknown, and the user can be asked about it."""
    PASSWORD = "password"
    """No key is accepted, and the server asks for a password or code."""
    LOGIN = "login"
    """The login was rejected: another user or key is needed."""
    ENGINE = "engine"
    """The login works, but the user may not use the engine."""
    NETWORK = "network"
    """No sshd responds."""
    OTHER = "other"


class SshObstacle(Struct, frozen=True):
    """Why SSH does not reach a node's engine without the user's help."""

    step: SshStep
    reason: str
    """A few words without the node's name, so that nodes with the same obstacle can be listed together."""
    fix: str = ""
    """A sentence with the exact step to take, also without the node's name."""


class NodeAccessStatus(Struct, frozen=True):
    """Status of access to a node's engine: the addresses to try, and the method that worked or the error."""

    targets: tuple[SshTarget, ...] = ()
    """SSH targets to try, best first: the host from the user's settings for the node, or else its host name and
    address, followed by routes that use the manager as a jump host.
    """
    link: LinkReport | None = None
    """Report for the target in use, or else for the last one tried."""
    access_method: str = ""
    """Access method: ``ssh``, ``ssh, dial-stdio``, ``ssh, with sudo`` or ``swarm``; empty until it has worked."""
    note: str = ""
    steps: tuple[LoginStep, ...] = ()
    """Connection steps in order, starting with the SSH login."""
    problem: BackendError | None = None
    skipped: tuple[str, ...] = ()
    obstacle: SshObstacle | None = None
    """Set as soon as it is known that SSH needs the user's help, also while a host key or password prompt is pending.

    It is ``None`` while a first attempt may still succeed, during a prompt for a key's passphrase, once the engine
    responds over SSH, and while a connection that has worked is lost. It stays set while the relay service is used.
    """
    relay: RelayStatus | None = None
    """Set if the node uses the relay service, or is trying to. ``problem`` and ``access_method`` are then the link's, and
    ``link`` is ``None``.
    """
