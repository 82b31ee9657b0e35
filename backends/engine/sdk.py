"""Sends changes, pulls and archive requests with ``docker.APIClient``.

Everything here blocks. Import this module on a worker thread too: importing the SDK takes about 100 ms.

The engine must receive what the docker CLI would send. A method of the SDK is therefore used only if it builds exactly
that request, which the adapter checks before anything is sent. Other requests use ``APIClient.request``. For example,
``remove_container`` adds ``v=False&link=False``, and ``create_service`` drops fields that it does not know.
"""

from __future__ import annotations

import io
import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, BinaryIO
from urllib.parse import parse_qsl, unquote

import docker
import requests

from backends.engine.paths import unversioned
from backends.engine.responses import EngineResponse
from backends.errors import Disconnected

#: The SDK needs a URL, but the link decides where a request goes.
_BASE = "http+docker://localhost"


@dataclass(frozen=True, slots=True)
class SdkRequest:
    """An Engine API request. ``target`` is the path with its version prefix and query."""

    method: str
    target: str
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    body: bytes | Callable[[BinaryIO], None] | None = field(default=None, repr=False)
    """The content, or a function that writes it."""


#: Sends a request through the link and waits for the response, or only for its head if the body is streamed.
Transmit = Callable[[SdkRequest], EngineResponse]

#: Request, without version and query → the SDK's method for it, given (client, object's name, query, body).
_METHODS: dict[str, Callable[[Any, str, dict[str, str], Any], object]] = {
    "POST /containers/create": lambda api, _, query, body: api.create_container_from_config(json.loads(body), **query),
    "POST /containers/(.+)/start": lambda api, name, *_: api.start(name),
    "POST /containers/(.+)/stop": lambda api, name, query, _: api.stop(name, query.get("t")),
    "POST /containers/(.+)/restart": lambda api, name, query, _: api.restart(name, query.get("t")),
    "POST /containers/(.+)/kill": lambda api, name, query, _: api.kill(name, **query),
    "POST /containers/(.+)/pause": lambda api, name, *_: api.pause(name),
    "POST /containers/(.+)/unpause": lambda api, name, *_: api.unpause(name),
    "POST /containers/(.+)/rename": lambda api, name, query, _: api.rename(name, **query),
    "GET /containers/(.+)/archive": lambda api, name, query, _: api.get_archive(name, query["path"]),
    "PUT /containers/(.+)/archive": lambda api, name, query, body: api.put_archive(name, query["path"], body),
    "POST /nodes/(.+)/update": lambda api, name, query, body: api.update_node(name, query["version"], json.loads(body)),
    "POST /swarm/unlock": lambda api, _, query, body: api.unlock_swarm(json.loads(body)),
    "POST /build/prune": lambda api, *_: api.prune_builds(),
    "DELETE /services/(.+)": lambda api, name, *_: api.remove_service(name),
    "DELETE /networks/(.+)": lambda api, name, *_: api.remove_network(name),
    "DELETE /volumes/(.+)": lambda api, name, *_: api.remove_volume(name),
    "DELETE /secrets/(.+)": lambda api, name, *_: api.remove_secret(name),
    "DELETE /configs/(.+)": lambda api, name, *_: api.remove_config(name),
}


class _Differs(Exception):
    """A method of the SDK built another request than the intended one. Nothing was sent."""


class LinkAdapter(requests.adapters.BaseAdapter):
    """The SDK's way to the engine, for one request. It refuses to send a second one."""

    def __init__(self, transmit: Transmit) -> None:
        super().__init__()
        self._transmit = transmit
        self.expected: SdkRequest | None = None
        """If set, any other request raises ``_Differs``."""
        self.sent = False
        self.response: EngineResponse | None = None
        """The engine's response, which most methods of the SDK discard."""

    def send(self, request: requests.PreparedRequest, *args: Any, **kwargs: Any) -> requests.Response:
        body: Any = request.body.encode() if isinstance(request.body, str) else request.body
        headers: Any = request.headers
        built = SdkRequest(request.method or "", request.path_url, headers, body)
        if self.sent or (self.expected is not None and not _is_same(built, self.expected)):
            raise _Differs
        self.sent = True
        self.response = self._transmit(built)
        response = requests.Response()
        response.status_code, response.raw = self.response.status, io.BytesIO(self.response.body)
        response.headers.update(self.response.headers)
        return response

    def close(self) -> None:
        """Does nothing: the connections belong to the engine's ``HttpClient``."""


def _is_same(one: SdkRequest, other: SdkRequest) -> bool:
    bodies = [json.loads(body) if isinstance(body, bytes) else body for body in (one.body, other.body)]
    return (one.method, one.target, bodies[0]) == (other.method, other.target, bodies[1])


class _LinkedClient(docker.APIClient):
    """``APIClient`` without its constructor, which reads docker's configuration files and fails on damaged ones."""

    def __init__(self, api_version: str, adapter: LinkAdapter, headers: Mapping[str, str]) -> None:
        requests.Session.__init__(self)
        self.trust_env = False  # no proxies and no .netrc
        self.headers = dict(headers)
        self.mount(_BASE, adapter)
        vars(self).update(base_url=_BASE, timeout=None, _version=api_version, _general_configs={})


def perform(request: SdkRequest, api_version: str, transmit: Transmit) -> EngineResponse:
    """Sends ``request`` at most once. Raises the errors of ``transmit``, or ``Disconnected`` if it is invalid."""
    adapter = LinkAdapter(transmit)
    with _LinkedClient(api_version, adapter, request.headers) as client:
        for attempt, adapter.expected in ((_call_method, request), (_send_as_it_is, None)):
            try:
                attempt(client, request)
            except Exception as error:
                if adapter.sent and adapter.response is None:
                    raise
                if not adapter.sent and adapter.expected is None:
                    raise Disconnected("The request cannot be sent.", original=type(error).__name__) from error
            if adapter.response is not None:
                return adapter.response
    raise AssertionError("the SDK sent nothing")


def _call_method(client: docker.APIClient, request: SdkRequest) -> None:
    path, _, query = unversioned(request.target).partition("?")
    for pattern, call in _METHODS.items():
        if match := re.fullmatch(pattern, f"{request.method} {path}"):
            call(client, unquote("".join(match.groups())), dict(parse_qsl(query)), request.body)
            return


def _send_as_it_is(client: docker.APIClient, request: SdkRequest) -> None:
    body: Any = request.body
    client.request(request.method, _BASE + request.target, data=body, allow_redirects=False)
