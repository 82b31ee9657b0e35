"""Results of the HTTP tests that dnet-tui's diagnostic script runs on a node (see ``backends.on_node.web``)."""

from __future__ import annotations

from backends.model import Value
from backends.nodes.probe.responses import ConnectResult


class ServerCertificate(Value, frozen=True, kw_only=True):
    """The certificate that a server presented. Times are in seconds since the epoch."""

    subject: str = ""
    issuer: str = ""
    names: tuple[str, ...] = ()
    """The certificate's subject alternative names, truncated to the first 20."""
    covers: bool = False
    """True if the certificate is valid for the requested host name. All names are checked, not only ``names``."""
    starts: float = 0.0
    ends: float = 0.0
    now: float = 0.0
    """The current time on the node that made the request, for comparison with the validity period."""
    chain: str = ""
    """``trusted``, or OpenSSL's verification error; empty if the client has no CA certificates to verify with."""


class WebResponse(Value, frozen=True, kw_only=True):
    """Result of one GET request."""

    failed: str = ""
    """The stage that failed: ``connect``, ``tls``, ``certificate``, ``response`` or ``body``."""
    error: str = ""
    certificate: ServerCertificate | None = None
    status: int = 0
    location: str = ""
    sets_cookie: bool = False
    received: int = 0
    """Number of bytes read from the response body."""
    go_not_found: bool = False
    """True if the body is that of Go's ``http.NotFound``, which Traefik sends if no router matches."""
    ms: float = 0.0


class Forwarding(Value, frozen=True, kw_only=True):
    """What a packet capture in a reverse proxy's container showed while a test request was sent to the proxy."""

    received: bool = False
    """True if the request, or its TLS handshake, was seen in the container."""
    missed: bool = False
    """True if the request certainly never reached the proxy: it was not captured, and the capture lost no packets."""
    address: str = ""
    """The IP address to which the proxy forwarded the request.

    Empty if the proxy did not forward it, or used TLS or HTTP/2, in which the request cannot be recognized.
    """
    port: int = 0
    status: int = 0
    """The status of the backend's response; 0 if none was seen."""
    dials: tuple[ConnectResult, ...] = ()
    """The TCP connections that the proxy tried to open during the capture, whether for this request or for others."""
