"""All errors of talking to engines.

Each error is one sentence for the user (``str(error)``), with advice in ``hint`` and the engine's own words in
``original`` where ours differ.
"""

from __future__ import annotations

import re
from typing import Any


class BackendError(Exception):
    """Base of all. ``hint`` may be empty; ``original`` is the engine's text, whole."""

    def __init__(self, message: str, *, hint: str = "", original: str = "") -> None:
        super().__init__(message)
        self.hint = hint
        self.original = original or message


class Unreachable(BackendError):
    """No engine answers at the endpoint: no such socket, refused, name not found, TLS trouble."""


class BadAddress(Unreachable):
    """The endpoint is invalid (no such docker context, an address without a host): retrying changes nothing, so that
    only the user does."""


class WrongEngine(Unreachable):
    """Another node's engine answers in place of the intended one: nothing of it is used."""


class PermissionRefused(BackendError):
    """The endpoint is there, but this user may not use it."""


class TimedOut(BackendError):
    """The engine did not answer within the time limit."""


class Disconnected(BackendError):
    """The connection ended in the middle of an answer or a stream."""


class BadResponse(BackendError):
    """The engine's answer is unintelligible (not JSON, or not the expected JSON)."""


class ApiError(BackendError):
    """The engine refused. ``status`` is its HTTP status."""

    def __init__(self, message: str, *, status: int, hint: str = "", original: str = "") -> None:
        super().__init__(message, hint=hint, original=original)
        self.status = status


class NotFound(ApiError):
    """The object is not there (404)."""


class Conflict(ApiError):
    """The object changed meanwhile, or its name is taken (409, or 500 ``update out of sequence``)."""


class NotManager(ApiError):
    """The question needs a swarm manager, and this engine is none."""


class NoQuorum(ApiError):
    """The swarm has no leader: nothing in it can be read afresh or changed."""


class Unsupported(BackendError):
    """The engine's API version cannot do this."""


class ReadOnly(BackendError):
    """The session refuses every change. ``why`` is ``True`` for ``--readonly`` and its like, or a sentence."""

    def __init__(self, why: bool | str = True) -> None:
        if isinstance(why, str):
            super().__init__(why, hint="`dnet-tui config` lists what is wrong; it is read when dnet-tui starts.")
        else:
            super().__init__("This session changes nothing.", hint="--readonly or the configuration forbids it.")


class AuthRefused(PermissionRefused):
    """The SSH server refused the login, or a question about it was not answered. Never retried automatically: servers
    ban for it."""


class HostKeyRefused(PermissionRefused):
    """The SSH server's host key is not trusted; nothing but the greeting was sent to it.

    ``fingerprint`` is the shown key's (``SHA256:…``), ``algorithm`` its type (``ssh-ed25519``), ``files`` the
    known_hosts files that were searched.
    """

    def __init__(
        self,
        message: str,
        *,
        hint: str = "",
        original: str = "",
        fingerprint: str = "",
        algorithm: str = "",
        files: tuple[str, ...] = (),
    ) -> None:
        super().__init__(message, hint=hint, original=original)
        self.fingerprint, self.algorithm, self.files = fingerprint, algorithm, files


class HostKeyUnknown(HostKeyRefused):
    """No key of this host is known. ``key`` is the shown one as a line of OpenSSH (``ssh-ed25519 AAAA…``);
    ``known_as`` names other hosts that have the same key."""

    def __init__(self, message: str, *, key: str, known_as: tuple[str, ...] = (), **details: Any) -> None:
        super().__init__(message, **details)
        self.key, self.known_as = key, known_as


class HostKeyChanged(HostKeyRefused):
    """Another key of this host is known, at ``line`` of ``file``; it is never overridden here. ``old_fingerprint``
    and ``old_algorithm`` are that key's."""

    def __init__(
        self,
        message: str,
        *,
        old_fingerprint: str,
        old_algorithm: str,
        file: str,
        line: int,
        known_as: tuple[str, ...] = (),
        **details: Any,
    ) -> None:
        super().__init__(message, **details)
        self.old_fingerprint, self.old_algorithm = old_fingerprint, old_algorithm
        self.file, self.line, self.known_as = file, line, known_as


class HostKeyRevoked(HostKeyRefused):
    """The shown key is marked as revoked; it is never overridden here."""


def last_address(error: BaseException) -> BaseException:
    """Returns the error of the last address that was tried. For a name with several, asyncio joins all in one text."""
    if isinstance(error, OSError) and error.errno is None:
        numbers = re.findall(r"\[Errno (\d+)\] ([^,(]*)", str(error))
        if numbers:
            # OSError chooses the subclass by the number.
            return OSError(int(numbers[-1][0]), numbers[-1][1].strip())
    return error
