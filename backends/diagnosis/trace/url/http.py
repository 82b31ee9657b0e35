"""Checks an HTTP response and the server's TLS certificate for problems, and describes them."""

from __future__ import annotations

import time
from contextlib import suppress
from http import HTTPStatus
from urllib.parse import urljoin

from backends.diagnosis.trace.url.address import TracedUrl, parse_url
from backends.nodes.probe.web import ServerCertificate, WebResponse
from backends.util.wording import duration, listing

#: Seconds that a server has to respond.
RESPONSE_SECONDS = 5.0


def is_served(response: WebResponse | None) -> bool:
    """Returns whether an HTTP response counts as a success: its status is below 400, or is 401 (login required)."""
    return response is not None and not response.failed and (response.status < 400 or response.status == 401)


def status_text(status: int) -> str:
    with suppress(ValueError):
        return f"{status} {HTTPStatus(status).phrase}"
    return str(status)


def redirect(url: TracedUrl, response: WebResponse) -> TracedUrl | None:
    """Returns the URL that a response redirects to; ``None`` if it is not a redirect to a valid HTTP or HTTPS URL."""
    with suppress(ValueError):
        if 300 <= response.status < 400 and response.location:
            target = parse_url(urljoin(f"{url.scheme}://{url.authority}{url.target}", response.location))
            return None if isinstance(target, str) else target
    return None


def loops(url: TracedUrl, response: WebResponse) -> bool:
    """Returns whether ``response`` redirects to the same URL that was requested, which makes an endless loop.

    A redirect that sets a cookie does not count. The next request has the cookie, and may get a different response.
    """
    return redirect(url, response) == url and not response.sets_cookie


def outcome(url: TracedUrl, response: WebResponse) -> str:
    """Describes a response as the rest of a sentence about the server: ``responds with 200 OK``."""
    if response.failed == "certificate":
        return "was not sent the request, as its certificate could not be verified"
    if response.failed == "body":
        how = "stalls" if response.error == "timed out" else "is cut off"
        return f"responds with {status_text(response.status)}, but the body {how} after {response.received} bytes"
    if response.failed == "response" and response.error == "timed out":
        return f"accepts the connection, but does not respond within {RESPONSE_SECONDS:g} s"
    if response.failed:
        stage = {"connect": "accept the connection", "tls": "complete the TLS handshake"}.get(
            response.failed, "respond"
        )
        return f"does not {stage}: {response.error}"
    target = redirect(url, response)
    where = " to the same URL" if target == url else f" to {target}" if target else ""
    return f"responds with {status_text(response.status)}{where}"


def refuses_name(response: WebResponse) -> bool:
    """Returns whether the TLS handshake failed in a way that means the server has no certificate for the host name.

    Caddy, Traefik and nginx send an "internal error" or "unrecognized name" alert in that case.
    """
    return response.failed == "tls" and response.error.endswith(("internal error", "unrecognized name"))


def lacks_tls(response: WebResponse) -> bool:
    """Returns whether the server replied to the TLS handshake in another protocol, such as plain HTTP."""
    return response.error in ("wrong version number", "record layer failure", "packet length too long")


def has_bad_tls(host: str, response: WebResponse) -> bool:
    """Returns whether the TLS handshake failed, or the server's certificate is not valid for ``host``."""
    return response.failed == "tls" or bool(response.certificate and certificate_problem(host, response.certificate))


def certificate_problem(host: str, certificate: ServerCertificate) -> str:
    """Describes what is wrong with a certificate, such as ``is for a.com, not for b.com``; empty if nothing is."""
    if certificate.subject == "TRAEFIK DEFAULT CERT":
        return f"is Traefik's default one: Traefik has none for {host}"
    if certificate.ends < certificate.now:
        return f"expired on {date(certificate.ends)}, {duration(certificate.now - certificate.ends)} ago"
    if certificate.starts > certificate.now:
        return f"is not valid before {date(certificate.starts)}, and the client's date is {date(certificate.now)}"
    if not certificate.covers:
        return f"is for {listing(certificate.names)}, not for {host}" if certificate.names else "lists no host names"
    if "local issuer" in certificate.chain:
        return f"is signed by {certificate.issuer}, which the client does not trust, or an intermediate is missing"
    if "expired" in certificate.chain:
        return "is signed by a certificate that has expired"
    return f"is not trusted: {certificate.chain}" if certificate.chain not in ("", "trusted") else ""


def date(seconds: float) -> str:
    return time.strftime("%Y-%m-%d", time.gmtime(seconds))
