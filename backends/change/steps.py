"""Types that describe the Engine API requests needed to carry out a docker command.

``Recorder`` collects these requests so that the user can review them before anything is changed.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any, Protocol
from urllib.parse import parse_qsl, quote, unquote, urlencode

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.effects import PredictedEffect
from backends.change.procedure_state import ProcedureState
from backends.change.request import MultiTargetRequest, Request
from backends.change.stack_change import ServicePort, StackChange
from backends.model.api import Json
from backends.model.guard import is_guard_spec
from backends.model.spec import Spec, as_object, nested
from backends.model.surroundings import Surroundings
from backends.util.errors import ApiError, BackendError, BadResponse, NotFound
from backends.util.redaction import redacted


class Lookup(Protocol):
    """The part of ``backends.model.api.Engine`` needed to turn a docker command into API requests and send them."""

    @property
    def api_version(self) -> str:
        """The negotiated API version; empty if unknown."""
        ...

    async def call(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, str] | None = None,
        body: Json = None,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> Json:
        """Sends an Engine API request; the version prefix is added to ``path``. Raises ``BackendError``."""
        ...


@dataclass(frozen=True, slots=True)
class ParsedPath:
    """The components of an Engine API path such as ``/services/web/update?version=7``."""

    collection: str
    name: str
    """Name or ID of the object, URL-decoded; empty if the path has none, as in ``/services/create``."""
    action: str
    """``create``, ``update``, ``stop`` and so on; ``remove`` for a ``DELETE``."""
    params: Mapping[str, str]


CALL_FIELDS = {
    "method path body": "As the docker CLI would send them, with `***` for secrets",
    "effects": "Only if it changes something",
    "waits_for": (
        "Only in a stack: the services that must be ready first. A stack's last requests store and prune revisions; "
        "those that lock it are not shown"
    ),
}


@dataclass(frozen=True, slots=True)
class ApiCall:
    """One Engine API request. ``path`` includes the query string, with parameters sorted as the docker CLI does."""

    method: str
    path: str
    body: Json = None
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    """HTTP headers. They may contain registry credentials, so they are never displayed."""
    missing_ok: bool = False
    """True if removing a nonexistent object counts as success, as with ``--force`` and in a cleanup."""
    id_placeholder: str = ""
    """If this call creates an object, the placeholder that later calls use for its ID in their paths and bodies."""
    timeout: float | None = None
    """Timeout in seconds, if longer than the default."""
    id_file: str = ""
    """Path of a new local file that receives the created object's ID (``--cidfile``)."""
    effects: tuple[PredictedEffect, ...] = field(default=(), compare=False)
    waits_for: tuple[str, ...] = ()
    """Names of the services of the same stack that must be ready before this request is sent."""
    preparation: ApiCall | None = None
    """An update of the same service that is sent first. It changes the stored spec, but not what the spec means."""
    undo: Request | None = None
    """In a takeover, the command that reverts this write on the same node."""

    @property
    def parsed(self) -> ParsedPath:
        """The path split into collection, object name, action and query parameters.

        For example, ``/containers/web/stop?t=5`` gives ``containers``, ``web``, ``stop`` and ``{"t": "5"}``. The name
        of an image may contain slashes.
        """
        path, _, params = self.path.partition("?")
        collection, _, rest = path.removeprefix("/").partition("/")
        name, action = (rest, "remove") if self.method == "DELETE" else rest.rpartition("/")[::2]
        if self.reads and not name:  # ``/networks/back``
            name, action = action, ""
        return ParsedPath(collection, unquote(name), action, dict(parse_qsl(params)))

    @property
    def is_pull(self) -> bool:
        """True for an image pull, whose streamed response is handled by ``run/progress.py``."""
        return self.method == "POST" and self.path.startswith("/images/create?")

    @property
    def reads(self) -> bool:
        return self.method == "GET"

    def as_json(self) -> dict[str, Json]:
        """Returns the API call as a JSON object with ``method``, ``path`` and ``body``.

        Secrets and the content of configs are left out of the body. Any call other than a GET also has ``effects``: the
        changes that it is predicted to cause.
        """
        call: dict[str, Json] = {"method": self.method, "path": self.path, "body": redacted(self.body)}
        call |= {"waits_for": list(self.waits_for)} if self.waits_for else {}
        return call if self.reads else call | {"effects": [effect.as_json() for effect in self.effects]}


class WriteResult(StrEnum):
    """Whether an API request whose response was lost turned out to have been applied."""

    DONE = "done"
    NOT_YET = "not yet"
    """No effect so far; the engine may still be working on it."""
    UNSURE = "unsure"


@dataclass(frozen=True, slots=True)
class SpecChange:
    """The old and new spec of an object that an update request changes."""

    kind: str
    """``service``, ``node`` or ``swarm``."""
    id: str
    name: str
    version: int
    before: Json
    after: Json
    manual_changes: frozenset[tuple[str, ...]] = frozenset()
    """Paths of the values in ``before`` that were changed since the stack's last deploy."""
    previous: Json = field(default=None, compare=False, repr=False)
    """The service's ``PreviousSpec``, which is one version older than ``before``.

    A rollback restores this spec, regardless of the request body.
    """

    @property
    def base_path(self) -> str:
        return "/swarm" if self.kind == "swarm" else f"/{self.kind}s/{segment(self.id)}"

    @property
    def path(self) -> str:
        """The API path for inspecting the updated object, such as ``/nodes/ID``."""
        return f"{self.base_path}{query(insertDefaults='false') if self.kind == 'service' else ''}"

    def update_path(self, **params: str) -> str:
        return f"{self.base_path}/update{query(**params)}"

    def result_of(self, write: ApiCall) -> Json:
        """Returns the spec that the engine will store after an update. ``write`` is the update's API request.

        The result is normally ``self.after``. For a rollback, it is ``self.previous``.
        """
        return self.previous if "rollback" in write.parsed.params else self.after


@dataclass(frozen=True, slots=True)
class Pin:
    """A service that ``--pin-data`` keeps on one node."""

    service: str
    node: str
    constraint: str
    in_stack: bool
    extra_id: str = ""
    """The service's ID, if it is updated only for the pin."""


@dataclass(frozen=True, slots=True)
class Compiled:
    """A docker command translated into the exact API requests that the docker CLI would send.

    Object names are resolved to IDs.
    """

    request: Request
    steps: tuple[ApiCall, ...]
    """The GET requests already made and the modifying requests still to send, in the CLI's order."""
    warnings: tuple[str, ...] = ()
    """Warnings about the command, including those that the docker CLI would not print."""
    targets: tuple[SpecChange, ...] = ()
    """The old and new spec of each object that the command updates, in the order of the requests."""
    unchanged: tuple[str, ...] = ()
    """IDs of the services that need no update. The command still waits until their tasks are running."""
    ignored: tuple[str, ...] = ()
    """Existing networks and volumes whose requested settings Docker will ignore, because it does not update existing
    objects. Each entry has the form ``network shop_back``.
    """
    stack: StackChange | None = None
    housekeeping: tuple[ApiCall, ...] = ()
    """The requests that maintain a stack's deploy history: they save new revisions as swarm configs, and remove old
    ones.

    The content of a revision is only filled in when its request is sent.
    """
    loopback: frozenset[ServicePort] = frozenset()
    """The ports that the Compose file binds to a loopback address."""
    superseded: tuple[str, ...] = ()
    """The secrets and configs in the Compose file that another stack has rotated since, such as ``secret token``."""
    unresolved: Mapping[str, BackendError] = field(default_factory=dict, compare=False)
    """The error for each image whose registry lookup failed."""
    unverified: tuple[str, ...] = ()
    """Names of the services for which it is unknown whether they run the image that their tag points to."""
    outdated: tuple[str, ...] = ()
    """Names of the services whose tasks keep running, although their tag points to another image on their node."""
    digest_warnings: tuple[str, ...] = ()
    """Those ``warnings`` of a deploy that are about images without a digest."""
    unguarded: tuple[str, ...] = ()
    """IDs of the nodes that must be reached to keep a prune from deleting the volumes of what this stops."""
    guarded_by_services: tuple[str, ...] = ()
    """IDs of the nodes that cannot be reached, but on which guard services will protect those volumes."""
    procedure: ProcedureState | None = None
    """The first state of a procedure, whose ``steps`` only describe what its verb will send."""
    pins: tuple[Pin, ...] = ()
    surroundings: Surroundings | None = None
    """For a command that empties nodes, what else depends on them."""

    def state[S: ProcedureState](self, kind: type[S]) -> S | None:
        """Returns the first state of the procedure, if it is of this kind. One with nothing to do has no state."""
        return self.procedure if isinstance(self.procedure, kind) else None

    @property
    def own_targets(self) -> tuple[SpecChange, ...]:
        """The ``targets``, without the services that are only pinned."""
        extra = {pin.extra_id for pin in self.pins if pin.extra_id}
        return tuple(target for target in self.targets if target.id not in extra)

    def target_of(self, write: ApiCall) -> SpecChange | None:
        """Returns the old and new spec of the object that an API request updates.

        Returns ``None`` if the request is not an update.
        """
        return next((target for target in self.targets if write.path.startswith(target.update_path())), None)

    @property
    def changed(self) -> tuple[SpecChange, ...]:
        """The old and new spec of each updated object, omitting updates that leave the spec as it was."""
        return tuple(target for target in self.targets if target.before != target.after)

    @property
    def writes(self) -> tuple[ApiCall, ...]:
        """The API requests that change something, that is, all but the GETs."""
        return tuple(step for step in self.steps if not step.reads)

    @property
    def effects(self) -> tuple[PredictedEffect, ...]:
        return tuple(effect for step in (*self.steps, *self.housekeeping) for effect in step.effects)

    def with_ids(self, created_ids: Mapping[str, str]) -> Compiled:
        """Returns a copy of the API requests with ID placeholders replaced by real IDs.

        A placeholder (see ``awaited_id``) stands for an object that an earlier command creates. ``created_ids`` maps
        placeholders to IDs.
        """

        def substitute(value: Json) -> Json:
            if isinstance(value, dict):
                return {key: substitute(member) for key, member in value.items()}
            if isinstance(value, list):
                return [substitute(member) for member in value]
            return created_ids.get(value, value) if isinstance(value, str) else value

        steps = tuple(replace(step, body=substitute(step.body)) for step in self.steps)
        return replace(
            self, steps=steps, targets=tuple(replace(member, after=substitute(member.after)) for member in self.targets)
        )


class Recorder:
    """Collects the API requests of a docker command, so that the user can review them first.

    GET requests are sent immediately. All others are only queued, to be sent later.
    """

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lookup
        self.steps: list[ApiCall] = []
        self.warnings: list[str] = []
        self.digest_warnings: tuple[str, ...] = ()
        self.unchanged: list[str] = []
        self.ignored: list[str] = []
        self.stack: StackChange | None = None
        self.housekeeping: list[ApiCall] = []
        self.unresolved: dict[str, BackendError] = {}
        self.unverified: list[str] = []
        self.loopback: frozenset[ServicePort] = frozenset()
        self.superseded: list[str] = []
        self._targets: list[SpecChange] = []

    def compiled(self, request: Request) -> Compiled:
        steps, warnings, targets = tuple(self.steps), tuple(self.warnings), tuple(self._targets)
        unchanged, ignored, housekeeping = tuple(self.unchanged), tuple(self.ignored), tuple(self.housekeeping)
        return Compiled(
            request,
            steps,
            warnings,
            targets,
            unchanged,
            ignored,
            self.stack,
            housekeeping,
            self.loopback,
            tuple(self.superseded),
            self.unresolved,
            tuple(self.unverified),
            digest_warnings=self.digest_warnings,
        )

    @property
    def engine(self) -> Lookup:
        """The underlying engine client. Requests sent through it are not added to ``self.steps``.

        Use it for lookups that the docker CLI would not make.
        """
        return self._lookup

    @property
    def api_version(self) -> str:
        return self._lookup.api_version

    async def get(
        self, path: str, headers: Mapping[str, str] | None = None, timeout: float | None = None
    ) -> dict[str, Any]:
        """Sends a GET request and adds it to ``self.steps``. Returns the JSON object. Raises ``BackendError``."""
        response = await self.fetch(path, headers, timeout)
        if not isinstance(response, dict):
            raise _unexpected_response(path, response)
        return response

    async def list(self, path: str) -> list[Any]:
        """Sends a GET request and adds it to ``self.steps``. Returns the JSON list. Raises ``BackendError``."""
        response = await self.fetch(path)
        if not isinstance(response, list | None):
            raise _unexpected_response(path, response)
        return response or []

    async def fetch(self, path: str, headers: Mapping[str, str] | None = None, timeout: float | None = None) -> Any:
        """Sends a GET request now, and returns the decoded JSON, whatever its type. Raises ``BackendError``.

        Also records the request in ``self.steps``, so that the user can review it.
        """
        self.steps.append(ApiCall("GET", path, None, dict(headers or {})))
        response = await self._lookup.call("GET", path, headers=headers or None, timeout=timeout)
        if isinstance(response, str):
            # The docker CLI reads JSON whatever the content type says.
            with contextlib.suppress(ValueError):
                return json.loads(response)
        return response

    def write(
        self,
        method: str,
        path: str,
        body: Spec | None = None,
        headers: Mapping[str, str] | None = None,
        *,
        missing_ok: bool = False,
        id_placeholder: str = "",
        timeout: float | None = None,
        id_file: str = "",
    ) -> None:
        """Queues an API request that changes something, such as a ``POST``, without sending it."""
        self.steps.append(
            ApiCall(method, path, body, dict(headers or {}), missing_ok, id_placeholder, timeout, id_file)
        )

    def replaces(self, kind: str, id: str, name: str, before: Spec, after: Spec) -> None:
        """Records an object's old and new settings, so that the change can be previewed and undone.

        Unlike ``update``, this method queues no API request.
        """
        self._targets.append(SpecChange(kind, id, name, 0, before, after))

    async def peek(self, path: str) -> dict[str, Any]:
        """Sends a GET request to the engine and returns the JSON object. Raises ``BackendError``.

        Unlike ``fetch``, it does not add the request to ``self.steps``, the list of API calls that the docker CLI would
        make. Use it for lookups that only dnet-tui needs.
        """
        return as_object(await self._lookup.call("GET", path))

    def update(
        self,
        kind: str,
        inspected: Spec,
        after: Spec,
        name: str,
        params: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        manual_changes: frozenset[tuple[str, ...]] = frozenset(),
    ) -> None:
        """Queues an API request that updates the spec of a service, a node or the swarm, without sending it.

        ``inspected`` is the object's current inspect data. ``after`` is the new spec.
        """
        id, version = str(inspected.get("ID", "")), int(nested(inspected, "Version", "Index") or 0)
        target = SpecChange(
            kind, id, name, version, inspected.get("Spec") or {}, after, manual_changes, inspected.get("PreviousSpec")
        )
        self.write("POST", target.update_path(version=str(version), **(params or {})), after, headers)
        self._targets.append(target)

    async def validate_update(self, kind: str, id: str, after: Spec) -> str:
        """Has the engine validate a new spec (``after``) without applying it. Returns the error, or ``""`` if valid.

        The update is sent with version 0, which no object has. The engine validates the spec before it checks the
        version, so even a valid update is rejected. Raises ``BackendError`` if the engine does not respond.
        """
        path = f"/{kind}s/{segment(id)}/update{query(version='0')}"
        try:
            await self._lookup.call("POST", path, body=after)
        except ApiError as error:
            return "" if "out of sequence" in error.original else error.original
        return ""


def _unexpected_response(path: str, response: Any) -> BadResponse:
    endpoint = path.partition("?")[0]
    return BadResponse(f"The engine sent an unexpected response to GET {endpoint}.", original=str(response)[:400])


def awaited_id(noun: str, name: str) -> str:
    """Returns a placeholder for the ID of an object that an earlier command in the same batch will create."""
    return f"(ID of the new {noun} {name})"


def segment(text: str) -> str:
    """Quotes a name as one URL path segment. ``.`` and ``..`` are escaped to prevent traversal."""
    quoted = quote(text, safe=":@!$&'()*+,;=~")
    return quoted.replace(".", "%2E") if quoted in (".", "..") else quoted


def image_segments(name: str) -> str:
    """Quotes an image reference for a URL path, keeping its slashes."""
    return "/".join(map(segment, filter(None, name.split("/"))))


def pulled_reference(params: Mapping[str, str]) -> str:
    """Returns the image reference that a ``POST /images/create`` request pulls, given the query parameters.

    The ``tag`` parameter may hold a tag or a digest.
    """
    repository, tag = params.get("fromImage", ""), params.get("tag", "")
    return f"{repository}{'@' if ':' in tag else ':'}{tag}" if tag else repository


def inspect_path(collection: str, name: str) -> str:
    """Returns the API path for inspecting an object by name or ID.

    For a service, the path asks the engine not to fill unset fields with defaults (``insertDefaults=false``).
    """
    tail = {"containers": "/json", "images": "/json", "services": "?insertDefaults=false"}.get(collection, "")
    return f"/{collection}/{image_segments(name) if collection == 'images' else segment(name)}{tail}"


def name_segment(kind: str, name: str) -> str:
    """URL-quotes an object's name or ID. Raises ``BadCommand`` with the docker CLI's message if the name is empty.

    ``kind`` is the type of object to mention in that message, such as ``volume``.
    """
    if not name.strip():
        raise refuse(f"invalid {kind} name or ID: value is empty", kind.upper(), f"enter a {kind} name")
    return segment(name)


def query(**params: str) -> str:
    """Builds a query string such as ``?a=1&b=2``; empty if there are no parameters.

    The parameters are sorted by name, as the docker CLI sorts them.
    """
    return f"?{urlencode(sorted(params.items()))}" if params else ""


def filters(**values: Mapping[str, Any] | list[str]) -> str:
    """Encodes the Engine API's ``filters`` query parameter as the docker CLI does: ``{"name":{"web":true}}``."""
    by_name = {name: dict.fromkeys(sorted(entries), True) for name, entries in sorted(values.items())}
    return json.dumps(by_name, separators=(",", ":"), ensure_ascii=False)


def removes(collection: str) -> Callable[[MultiTargetRequest, Recorder, CommandEnvironment], Awaitable[None]]:
    """Returns a function that translates ``docker … rm NAME…`` into one ``DELETE`` request per name.

    ``collection`` is the first part of the API path, such as ``volumes``.
    """

    async def compile(request: MultiTargetRequest, recorder: Recorder, env: CommandEnvironment) -> None:
        tail = "?force=1" if request.options.flag("force") else ""
        for name in request.names:
            recorder.write("DELETE", f"/{collection}/{name_segment(collection.removesuffix('s'), name)}{tail}")

    return compile


async def inspect(engine: Lookup, collection: str, name: str) -> Spec | None:
    """Returns the engine's JSON for an object, or ``None`` if there is no such object."""
    try:
        return as_object(await engine.call("GET", inspect_path(collection, name)))
    except NotFound:
        return None


async def list_objects(engine: Lookup, collection: str, *labels: str) -> list[Spec]:
    """Lists the Docker objects of a type, such as ``configs``, with all of ``labels``. Raises ``BackendError``.

    The services and configs of guards are left out.
    """
    listed: Any = await engine.call("GET", f"/{collection}{query(filters=filters(label=[*labels])) if labels else ''}")
    items = map(as_object, listed if isinstance(listed, list) else ())
    return [item for item in items if not is_guard_spec(as_object(item.get("Spec")))]
