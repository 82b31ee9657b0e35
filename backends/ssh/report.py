"""Connection state as immutable values for the UI."""

from __future__ import annotations

import enum

from msgspec import Struct

from backends.errors import BackendError
from backends.ssh.target import SshTarget


class LinkPhase(enum.StrEnum):
    """State of an SSH connection."""

    IDLE = "idle"
    """Not needed yet."""
    OPENING = "opening"
    ASKING = "asking"
    """Waiting for user input; see ``Answers.waiting``."""
    UP = "up"
    LOST = "lost"
    """Was up, and reconnects by itself."""
    FAILED = "failed"
    """Was never up; the next use tries again."""
    REFUSED = "refused"
    """Login or host key refused: not tried again until the user asks for it."""


class LoginStep(Struct, frozen=True):
    """Step of an attempt: ``connect``, ``host key``, ``login``, ``forward``, ``dial-stdio``, ``sudo``."""

    name: str
    ok: bool
    seconds: float
    """Seconds since the start of the attempt."""
    text: str


class LinkReport(Struct, frozen=True):
    """Report on an SSH connection. Times are seconds since the epoch."""

    target: SshTarget
    phase: LinkPhase = LinkPhase.IDLE
    since: float = 0.0
    login: str = ""
    """Successful method: ``agent key``, ``key /path``, ``certificate``, ``password``, ``keyboard-interactive``."""
    server: str = ""
    """Server's software version: ``SSH-2.0-OpenSSH_9.2p1 Debian-2``."""
    fingerprint: str = ""
    """``SHA256:…`` of the trusted host key."""
    steps: tuple[LoginStep, ...] = ()
    problem: BackendError | None = None
    attempt: int = 0
    """Attempts since it was last up."""
    next_try: float | None = None


class Reach(Struct, frozen=True):
    """How a node is reached, or why it cannot be."""

    targets: tuple[SshTarget, ...] = ()
    """All candidates, best first: from the mapping, the host name, the address, and through the manager."""
    link: LinkReport | None = None
    """Link of the target in use, or tried last."""
    how: str = ""
    """``ssh``, ``ssh, dial-stdio`` or ``ssh, with sudo``; empty until an engine has responded."""
    note: str = ""
    steps: tuple[LoginStep, ...] = ()
    """Steps in order, the login's first."""
    problem: BackendError | None = None
    skipped: tuple[str, ...] = ()
