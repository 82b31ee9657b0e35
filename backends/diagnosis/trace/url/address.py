"""Parses and validates a URL that the user wants to trace, that is, to find out where a request to it fails."""

from __future__ import annotations

import re
from dataclasses import dataclass
from ipaddress import ip_address
from urllib.parse import quote, urlsplit

from backends.util.wording import bracketed

_PORTS = {"http": 80, "https": 443}
_HOST_NAME = re.compile(r"[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*")
#: Characters that a browser leaves as they are in a path or query.
_UNESCAPED = "/%:@!$&'()*+,;=?[]~|^"


@dataclass(frozen=True, slots=True)
class TracedUrl:
    """An HTTP or HTTPS URL in the form in which a browser would request it."""

    scheme: str
    host: str
    """A lower-case ASCII name, or an IP address without brackets."""
    port: int
    path: str = "/"
    query: str = ""

    @property
    def tls(self) -> bool:
        return self.scheme == "https"

    @property
    def authority(self) -> str:
        """The value of the ``Host`` header."""
        host = bracketed(self.host)
        return host if self.port == _PORTS[self.scheme] else f"{host}:{self.port}"

    @property
    def target(self) -> str:
        """The path and query of the request line."""
        return f"{self.path}?{self.query}" if self.query else self.path

    def __str__(self) -> str:
        """The URL for display. The query is left out, as it may hold a token."""
        return f"{self.scheme}://{self.authority}{self.path}{'?…' if self.query else ''}"


def parse_url(text: str) -> TracedUrl | str:
    """Returns the URL in ``text``, or an error message. The message never repeats credentials."""
    text = text.strip()
    scheme, separator, rest = text.partition("://")
    if not separator or scheme.lower() not in _PORTS:
        return "Only http:// and https:// URLs can be traced. For another protocol, trace SOURCE HOST:PORT."
    if "@" in re.split("[/?#]", rest)[0]:
        return "The URL contains credentials, which a trace never sends. Remove everything between :// and @."
    if not text.isprintable():
        return "The URL contains a control character. Remove it, or write it as %XX."
    try:
        parts = urlsplit(text)
        host = (parts.hostname or "").removesuffix(".")
    except ValueError:
        return "The URL's host is not valid. Write an IPv6 address in brackets, as in http://[2001:db8::1]/."
    try:
        port = _PORTS[parts.scheme] if parts.port is None else parts.port
    except ValueError:
        port = 0
    if not port:
        return "The URL's port is not valid. Use a number from 1 to 65535."
    if not (host := _ascii_host(host)):
        return "The URL has no valid host. Write it as in https://shop.example.com/cart."
    path, query = (quote(part, _UNESCAPED) for part in (parts.path or "/", parts.query))
    return TracedUrl(parts.scheme, host, port, path, query)


def _ascii_host(host: str) -> str:
    """Returns ``host`` as it is sent in DNS queries and headers; an empty string if it is not valid."""
    try:
        if ":" in host:
            return "" if "%" in host else str(ip_address(host))
        host = host.encode("idna").decode()
    except ValueError:
        return ""
    return host if len(host) <= 253 and _HOST_NAME.fullmatch(host) else ""
