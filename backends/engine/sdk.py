"""Sends Engine API requests through the Docker SDK (``docker.APIClient``).

The SDK is used for requests that change something, for image pulls and for file copies.

All calls block, so make them on a worker thread. Also import this module on a worker thread, because importing the SDK
takes about 100 ms.

The engine must receive exactly the request that the docker CLI would send. ``LinkAdapter`` therefore compares each
request that an SDK method builds with the intended request. If the two differ, the intended request is sent with the
generic ``APIClient.request``. These are the known cases:

- Methods lack fields: ``ConfigOnly`` and ``ConfigFrom`` (network create), ``GwPriority`` (connect), ``Availability``
  (swarm init and join), ``NanoCpus`` and ``PidsLimit`` (update), ``ClusterVolumeSpec``, and new fields of a service.
- They omit false, zero, empty or null values that the CLI sends.
- ``tag`` adds ``force=0``, and ``create_secret`` always sends ``Data``.
- They quote a name differently if it is not UTF-8, or contains ``/`` and is not an image's.
"""

from __future__ import annotations

import base64
import io
import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, BinaryIO
from urllib.parse import parse_qsl, unquote

import docker
import docker.auth
import requests

from backends.engine.paths import unversioned
from backends.engine.responses import EngineResponse
from backends.util.errors import Disconnected

#: Placeholder URL for the SDK. ``LinkAdapter`` ignores the host and uses dnet-tui's own connection.
_BASE = "http+docker://localhost"


@dataclass(frozen=True, slots=True)
class SdkRequest:
    """An Engine API request. ``target`` is the path with its version prefix and query."""

    method: str
    target: str
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    body: bytes | Callable[[BinaryIO], None] | None = field(default=None, repr=False)
    """The request body, or a function that writes the body to a file object."""


#: Sends a request to the engine and waits for the response, or only for its headers if the body is streamed.
Transmit = Callable[[SdkRequest], EngineResponse]


def _image_create(api: Any, _: str, query: dict[str, str], body: bytes) -> None:
    if "fromSrc" in query:
        api.import_image_from_data(body, query["repo"], query["tag"], query.get("changes"))
    else:
        api.pull(query["fromImage"], query.get("tag"), platform=query.get("platform"), all_tags="tag" not in query)


def _keywords(body: bytes) -> dict[str, Any]:
    """Returns the fields of a JSON body under the SDK's names for them: ``TaskTemplate`` becomes ``task_template``."""
    fields = {re.sub(r"(?<!^)(?=[A-Z])", "_", name).lower(): value for name, value in json.loads(body).items()}
    if "data" in fields:  # the SDK encodes the content of a secret or config itself
        fields["data"] = base64.b64decode(fields["data"])
    return fields


#: Maps a method and path, without version and query, to a function that calls the matching SDK method. Its arguments
#: are (client, object name, query, body). The ``requests`` session adds any query parameters that the SDK method does
#: not support. Passing ``None`` keeps an SDK method from adding a default parameter, such as ``force=False``.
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
    "POST /images/create": _image_create,
    "POST /services/create": lambda api, _, query, body: api.create_service(**_keywords(body)),
    "POST /services/(.+)/update": lambda api, id, q, body: api.update_service(id, q["version"], **_keywords(body)),
    "POST /networks/(.+)/disconnect": lambda api, name, _, body: api.disconnect_container_from_network(
        net_id=name, **_keywords(body)
    ),
    "POST /volumes/create": lambda api, _, query, body: api.create_volume(**_keywords(body)),
    "POST /secrets/create": lambda api, _, query, body: api.create_secret(**_keywords(body)),
    "POST /configs/create": lambda api, _, query, body: api.create_config(**_keywords(body)),
    # This method writes the version into the URL itself, so the session must not add it again.
    "POST /nodes/(.+)/update": lambda api, id, query, body: api.update_node(id, query.pop("version"), json.loads(body)),
    "POST /swarm/update": lambda api, _, q, body: api.update_swarm(
        q["version"], json.loads(body), q.get("rotateWorkerToken"), q.get("rotateManagerToken")
    ),
    "POST /swarm/leave": lambda api, _, query, body: api.leave_swarm(query.get("force")),
    "POST /swarm/unlock": lambda api, _, query, body: api.unlock_swarm(json.loads(body)),
    "POST /build/prune": lambda api, *_: api.prune_builds(),
    "DELETE /containers/(.+)": lambda api, id, q, _: api.remove_container(id, *map(q.get, ("v", "link", "force"))),
    "DELETE /images/(.+)": lambda api, name, query, _: api.remove_image(name, query.get("force"), query.get("noprune")),
    "DELETE /nodes/(.+)": lambda api, name, query, _: api.remove_node(name, query.get("force")),
    "DELETE /services/(.+)": lambda api, name, *_: api.remove_service(name),
    "DELETE /networks/(.+)": lambda api, name, *_: api.remove_network(name),
    "DELETE /volumes/(.+)": lambda api, name, *_: api.remove_volume(name),
    "DELETE /secrets/(.+)": lambda api, name, *_: api.remove_secret(name),
    "DELETE /configs/(.+)": lambda api, name, *_: api.remove_config(name),
}


class _Differs(Exception):
    """Raised if a Docker SDK method builds a request that differs from the intended request. Nothing is sent."""


class LinkAdapter(requests.adapters.BaseAdapter):
    """A ``requests`` adapter that makes the Docker SDK use dnet-tui's own connection to the engine.

    ``transmit`` is the function that sends a request over that connection. Each adapter sends at most one request.
    """

    def __init__(self, transmit: Transmit) -> None:
        super().__init__()
        self._transmit = transmit
        self.expected: SdkRequest | None = None
        """The request that the SDK should build. If this is set and the SDK builds a different one, ``send`` raises
        ``_Differs``.
        """
        self.sent = False
        self.response: EngineResponse | None = None
        """The engine's response, which most methods of the SDK discard."""

    def send(self, request: requests.PreparedRequest, *args: Any, **kwargs: Any) -> requests.Response:
        body: Any = request.body.encode() if isinstance(request.body, str) else request.body
        headers: Any = request.headers
        built = SdkRequest(request.method or "", request.path_url, headers, body)
        if self.sent or (self.expected is not None and not _is_same(built, self.expected)):
            raise _Differs
        if self.expected is not None:
            built = replace(built, target=self.expected.target)  # with the query in the CLI's order
        self.sent = True
        self.response = self._transmit(built)
        response = requests.Response()
        response.status_code, response.raw = self.response.status, io.BytesIO(self.response.body)
        response.headers.update(self.response.headers)
        return response

    def close(self) -> None:
        """Does nothing: the connections belong to the engine's ``HttpClient``."""


def _is_same(first: SdkRequest, other: SdkRequest) -> bool:
    """Returns whether two requests are equal, ignoring headers, the order of query parameters and JSON formatting."""
    lines = [(request.method, sorted(re.split("[?&]", request.target))) for request in (first, other)]
    if lines[0] != lines[1] or first.body == other.body:
        return lines[0] == lines[1]
    return (
        isinstance(first.body, bytes)
        and isinstance(other.body, bytes)
        and json.loads(first.body) == json.loads(other.body)
    )


class _LinkedClient(docker.APIClient):
    """A ``docker.APIClient`` that sends its requests through ``adapter``.

    It skips the base class's constructor, which reads docker's configuration files and fails if they are damaged.
    """

    def __init__(self, api_version: str, adapter: LinkAdapter, headers: Mapping[str, str]) -> None:
        requests.Session.__init__(self)
        self.trust_env = False  # no proxies and no .netrc
        self.headers = dict(headers)
        self.mount(_BASE, adapter)
        vars(self).update(base_url=_BASE, timeout=None, _version=api_version, _general_configs={})
        # Without any registry entry, the SDK would read docker's configuration. Credentials come in ``headers``.
        vars(self).update(_auth_configs=docker.auth.AuthConfig({"auths": {"": {}}}), credstore_env=None)


def perform(request: SdkRequest, api_version: str, transmit: Transmit) -> EngineResponse:
    """Sends ``request`` through the Docker SDK, without retries, and returns the response.

    Errors raised by ``transmit`` propagate. Raises ``Disconnected`` if the request is invalid and cannot be sent.
    """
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
            client.params = params = dict(parse_qsl(query, keep_blank_values=True))
            call(client, unquote("".join(match.groups())), params, request.body)
            return


def _send_as_it_is(client: docker.APIClient, request: SdkRequest) -> None:
    body: Any = request.body
    client.params = {}
    client.request(request.method, _BASE + request.target, data=body, allow_redirects=False)
