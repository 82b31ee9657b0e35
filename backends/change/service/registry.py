"""Looks up the image of a service in its registry, and explains why a lookup failed."""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import Enum

from backends.change.cli.image_reference import registry_of
from backends.change.steps import Recorder, image_segments
from backends.model.spec import Spec
from backends.util.errors import ApiError, BackendError, TimedOut
from backends.util.quoting import command_line
from backends.util.redaction import redacted_text

#: In seconds. A registry can be slow, but an unresponsive one must not block a change forever.
LOOKUP_TIMEOUT = 30.0


class LookupFailure(Enum):
    """Why a registry did not return an image's digest. Each value matches the engine's error messages for that cause.

    The first match counts. The HTTP status is ambiguous: a proxy in front of the engine may return 403 or 404 too.
    """

    RATE_LIMIT = r"toomanyrequests|too many requests|rate limit|(?:HTTP|status:?) 429"
    DENIED = (
        r"denied:|access denied|unauthorized|no basic auth credentials|insufficient_scope"
        r"|: 403 Forbidden|HTTP 403 response body"
    )
    NO_REGISTRY = r"HTTP 404 response body|^unknown:\s*(?:404 |<|$)"
    """A reverse proxy responds in place of a registry that is down."""
    MISSING = r"manifest unknown|name unknown|no such manifest|: not found"
    CERTIFICATE = r"x509:"
    OUTAGE = r"dial tcp|read tcp|timeout\b|deadline exceeded|\bEOF\b|(?:HTTP|status|:) 5\d\d\b"
    OTHER = ""

    @classmethod
    def of(cls, error: BackendError) -> LookupFailure:
        if isinstance(error, TimedOut):
            return cls.OUTAGE
        return next(each for each in cls if re.search(each.value, error.original, re.IGNORECASE))


def failure_reason(image: str, error: BackendError, *, sends_login: bool) -> str:
    """Explains a failed registry lookup in a clause, such as ``the rate limit of docker.io is reached``."""
    registry = registry_of(image)
    text = redacted_text(" ".join(error.original.split())).rstrip(".")
    detail = "no response in time" if isinstance(error, TimedOut) else text.rpartition(": ")[2][:80]
    access = "with your login, which may be expired or missing" if sends_login else "without a login"
    return {
        LookupFailure.RATE_LIMIT: f"the rate limit of {registry} is reached",
        LookupFailure.DENIED: f"{registry} denies access {access}, or has no such repository",
        LookupFailure.NO_REGISTRY: f"{registry} responds with an error page instead of the registry API",
        LookupFailure.MISSING: f"{registry} has no such image",
        LookupFailure.CERTIFICATE: f"the certificate of {registry} is not valid ({text.partition('x509: ')[2][:80]})",
        LookupFailure.OUTAGE: f"{registry} cannot be reached ({detail})",
        LookupFailure.OTHER: f"the request to {registry} failed ({text[:200]})",
    }[LookupFailure.of(error)]


def failure_fix(image: str, error: BackendError, *, sends_login: bool) -> str:
    """Returns what to do about a failed registry lookup, as a sentence fragment."""
    login = command_line("docker login", registry_of(image)) + ("" if sends_login else " and add --with-registry-auth")
    return {
        LookupFailure.DENIED: f"run {login}, or correct the name",
        LookupFailure.MISSING: "correct the name or the tag, or push the image",
        LookupFailure.CERTIFICATE: "renew the certificate, or add its CA to /etc/docker/certs.d",
    }.get(LookupFailure.of(error), "try again when the registry is available")


async def look_up(
    recorder: Recorder, image: str, headers: Mapping[str, str] | None, timeout: float = LOOKUP_TIMEOUT
) -> Spec | None:
    """Returns an image's digest and platforms as its registry reports them. Docker Hub counts this as a pull.

    If the lookup fails, stores the error in ``recorder.unresolved`` and returns ``None``. A registry that has timed out
    is not asked for further images. Raises ``BackendError`` if the connection to the engine fails.
    """
    for other, earlier in recorder.unresolved.items():
        if isinstance(earlier, TimedOut) and registry_of(other) == registry_of(image):
            recorder.unresolved[image] = earlier
            return None
    try:
        return await recorder.get(f"/distribution/{image_segments(image)}/json", headers, timeout)
    except (ApiError, TimedOut) as error:
        recorder.unresolved[image] = error
        return None
