"""Defaults for every Engine API request: the URL path prefix, the API version and custom HTTP headers.

The docker CLI sends the user's custom headers with every request, including streams and execs, and a proxy in front of
the engine may require them.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple
from urllib.parse import urlsplit

from backends.engine import docker_config
from backends.util import folders
from backends.util.errors import BadResponse, Unsupported

#: Oldest API version that ``docker.APIClient`` 7 supports.
OLDEST_API = "1.24"
#: Newest API version whose responses we decode (engine 29.7). Later ones remove fields, so a newer engine is asked for
#: this one. It must not go below 1.44, the minimum of engines 29.0 to 29.2.
HIGHEST_API = "1.55"


class RequestDefaults(NamedTuple):
    """The URL path prefix and HTTP headers for every request to an engine.

    ``prefix`` is usually empty. For the address ``tcp://proxy:2375/engine/a``, it is ``/engine/a``.
    """

    prefix: str = ""
    headers: Mapping[str, str] = MappingProxyType({})

    def __repr__(self) -> str:
        return f"RequestDefaults({self.prefix!r})"  # a header may be a token

    def request(self, method: str, target: str, headers: Mapping[str, str], body: bytes | None = None) -> bytes:
        """Returns a raw HTTP/1.1 request. Raises ``ValueError`` if the path or a header contains a line break."""
        # Streams are parsed as they arrive, so they must not be compressed.
        own = {"Accept-Encoding": "identity"} | ({} if body is None else {"Content-Type": "application/json"})
        fields = {name.title(): text for part in (self.headers, own, headers) for name, text in part.items()}
        if body is not None or (method == "POST" and "Transfer-Encoding" not in fields):
            fields["Content-Length"] = str(len(body or b""))
        lines = [f"{method} {self.prefix}{target} HTTP/1.1", *(f"{name}: {text}" for name, text in fields.items())]
        if any("\r" in line or "\n" in line for line in lines):
            raise ValueError("a request header contains a line break")
        return "\r\n".join([*lines, "", ""]).encode() + (body or b"")


def defaults_for(endpoint: str) -> RequestDefaults:
    """Returns the URL path prefix and the HTTP headers for all requests to the engine at ``endpoint``.

    For ``tcp://host:2375/docker``, the prefix is ``/docker``. The headers include those in Docker's ``config.json``.
    """
    parts = urlsplit(endpoint) if endpoint.startswith("tcp://") else None
    custom_headers = docker_config.load(os.environ, Path(folders.home())).headers
    headers = {**custom_headers, "Host": parts.netloc if parts else "docker", "User-Agent": "dnet-tui"}
    return RequestDefaults(parts.path if parts else "", headers)


def api_version(body: bytes) -> str:
    """Returns the newest API version that both dnet-tui and the engine support.

    ``body`` is the engine's response to ``GET /version``. Raises ``BadResponse`` if the response has no version. Raises
    ``Unsupported`` if the engine is too old or too new.
    """
    newest, oldest = _version_field(body, "ApiVersion"), _version_field(body, "MinAPIVersion")
    if not newest:
        original = body[:400].decode(errors="replace")
        raise BadResponse("This is not a Docker engine: it reports no API version.", original=original)
    if _numbers(newest) < _numbers(OLDEST_API):
        raise Unsupported(f"The engine only supports API {newest}; at least {OLDEST_API} is required.")
    if _numbers(oldest) > _numbers(HIGHEST_API):
        message = f"The engine needs API {oldest} or newer; this dnet-tui supports up to {HIGHEST_API}."
        raise Unsupported(message, hint="Upgrade dnet-tui.")
    return min(newest, HIGHEST_API, key=_numbers)


def is_too_new(body: bytes) -> bool:
    """Whether the engine's API version, in a ``GET /version`` response, is newer than this program supports."""
    return _numbers(_version_field(body, "ApiVersion")) > _numbers(HIGHEST_API)


def _version_field(body: bytes, field: str) -> str:
    try:
        version = json.loads(body)[field]
    except ValueError, LookupError, TypeError, RecursionError:
        return ""
    return version if isinstance(version, str) and re.fullmatch(r"\d{1,4}\.\d{1,4}", version) else ""


def _numbers(version: str) -> list[int]:
    return [int(part) for part in version.split(".") if part]
