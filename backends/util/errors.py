"""Errors raised when communicating with engines.

``str(error)`` is a one-sentence message for the user. ``error.hint`` gives advice. If the message was reworded,
``error.original`` holds the engine's own text.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import StrEnum
from typing import Any, NamedTuple


class SuggestedAction(StrEnum):
    START_ENGINE = "start-engine"
    JOIN_GROUP = "join-group"
    ACTIVATE_GROUP = "activate-group"


class SuggestedCommand(NamedTuple):
    """The action that an error's hint advises, for the UI to offer."""

    action: SuggestedAction
    command: str


START_ENGINE = SuggestedCommand(SuggestedAction.START_ENGINE, "systemctl start docker")


class BackendError(Exception):
    """Base class of backend errors.

    ``hint`` is optional advice for the user; ``original`` is the engine's unedited error message. ``nodes``
    names the nodes that were needed, and ``request`` is the API request that the message quotes.
    """

    def __init__(
        self,
        message: str,
        *,
        hint: str = "",
        original: str = "",
        suggestion: SuggestedCommand | None = None,
        nodes: Sequence[str] = (),
        request: str = "",
    ) -> None:
        super().__init__(message)
        self.hint, self.suggestion, self.nodes, self.request = hint, suggestion, nodes, request
        self.original = original or message

    @property
    def with_hint(self) -> str:
        return f"{self} {self.hint}".strip()


class Unreachable(BackendError):
    """No engine responds at the endpoint: missing socket, connection refused, DNS or TLS failure."""


class NoResponse(Unreachable):
    """The wait for a node's connection has timed out, although the attempt goes on."""


class BadAddress(Unreachable):
    """The engine's address is invalid: for example, it lacks a host or names an unknown docker context.

    dnet-tui does not try to reconnect automatically after this error.
    """


class EngineStopped(Unreachable):
    """The engine is stopped. No connection was made, because systemd would have started the engine for it."""


class WrongEngine(Unreachable):
    """The connection reached the engine of a different node than the intended one, so the response is discarded."""

    #: What the engine says of itself, if it has the node's host name but no node ID.
    swarm_state = swarm_error = ""


class PermissionRefused(BackendError):
    """The Docker engine's socket or address exists, but the user has no permission to use it."""


class TimedOut(BackendError):
    """The engine did not respond in time."""


class Disconnected(BackendError):
    """The connection closed in the middle of a response or stream."""


class BadResponse(BackendError):
    """The response is not JSON or does not have the expected structure."""


class ApiError(BackendError):
    """The engine rejected the request with the HTTP status ``status``."""

    def __init__(
        self, message: str, *, status: int, hint: str = "", original: str = "", nodes: Sequence[str] = ()
    ) -> None:
        super().__init__(message, hint=hint, original=original, nodes=nodes)
        self.status = status


class NotFound(ApiError):
    """The object does not exist (404)."""


class Conflict(ApiError):
    """The object was modified concurrently, or its name is taken (409, or 500 ``update out of sequence``)."""


class NotManager(ApiError):
    """The request needs a swarm manager, and this engine is not one."""


class NoQuorum(ApiError):
    """The swarm has no leader, so its state cannot be read or changed."""


class Unsupported(BackendError):
    """The engine's API version does not support the operation."""


class ReadOnly(BackendError):
    """Raised on an attempt to change something in a read-only session.

    Pass ``why=True`` if the session is read-only because of ``--readonly`` or an equivalent setting. If it is read-only
    because of configuration errors, pass the message to show.
    """

    def __init__(self, why: bool | str = True) -> None:
        if isinstance(why, str):
            super().__init__(
                why, hint="The configuration is read at startup; `dnet-tui config` lists any other errors."
            )
        else:
            super().__init__("This session is read-only.", hint="--readonly or the configuration forbids changes.")


class AuthRefused(PermissionRefused):
    """The SSH server refused the login, or a login prompt went unanswered.

    Never retried automatically, because servers ban clients for repeated failures.
    """


class HostKeyRefused(PermissionRefused):
    """The SSH server's host key is not trusted, so the connection was closed before the login.

    ``fingerprint`` (``SHA256:…``) and ``algorithm`` (``ssh-ed25519``) describe the presented key. ``files`` are the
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
    """The SSH server has no entry in any known_hosts file.

    ``key`` is the presented key in OpenSSH format (``ssh-ed25519 AAAA…``). ``known_as`` lists other hosts with the same
    key.
    """

    def __init__(self, message: str, *, key: str, known_as: tuple[str, ...] = (), **details: Any) -> None:
        super().__init__(message, **details)
        self.key, self.known_as = key, known_as


class HostKeyChanged(HostKeyRefused):
    """The SSH server's host key differs from the one in known_hosts. The user cannot override this error.

    ``file`` and ``line`` locate the recorded key; ``old_fingerprint`` and ``old_algorithm`` describe it.
    """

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
    """The SSH server's host key is marked as revoked in known_hosts. The user cannot override this error."""


def last_address(error: BaseException) -> BaseException:
    """Extracts the error of the last connection attempt from a combined asyncio error.

    If a host name has several IP addresses, asyncio tries each and merges the failures into one ``OSError``. Any other
    error is returned unchanged.
    """
    if isinstance(error, OSError) and error.errno is None:
        numbers = re.findall(r"\[Errno (\d+)\] ([^,(]*)", str(error))
        if numbers:
            # OSError() picks the subclass that matches the errno.
            return OSError(int(numbers[-1][0]), numbers[-1][1].strip())
    return error
