"""Immutable reports of how a node is reached, for the UI."""

from __future__ import annotations

import enum

from msgspec import Struct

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


class NodeAccessStatus(Struct, frozen=True):
    """Status of access to a node's engine: the addresses to try, and the method that worked or the error."""

    targets: tuple[SshTarget, ...] = ()
    """SSH targets to try, best first: the host from the user's settings for the node, or else its host name and
    address, followed by routes that use the manager as a jump host.
    """
    link: LinkReport | None = None
    """Report for the target in use, or else for the last one tried."""
    access_method: str = ""
    """Access method: ``ssh``, ``ssh, dial-stdio`` or ``ssh, with sudo``; empty until an engine has responded."""
    note: str = ""
    steps: tuple[LoginStep, ...] = ()
    """Connection steps in order, starting with the SSH login."""
    problem: BackendError | None = None
    skipped: tuple[str, ...] = ()
