"""The API calls of a change as values, and the recorder that collects them."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any, Protocol
from urllib.parse import parse_qsl, quote, unquote, urlencode

from backends.api import Json
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.predict.effects import PredictedEffect
from backends.change.request import ManyNamed, Request
from backends.change.spec import Spec, as_object, nested
from backends.errors import ApiError, BadResponse
from backends.redaction import redacted_body


class Lookup(Protocol):
    """The part of ``backends.api.Engine`` that compiling and sending need."""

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
        """Makes one call below the version prefix. Raises ``backends.errors``."""
        ...


@dataclass(frozen=True, slots=True)
class ParsedPath:
    """The parts of a write's path: ``/services/web/update?version=7``."""

    collection: str
    name: str
    """Name or ID of the object, unquoted; empty where the path has none, as in ``/services/create``."""
    action: str
    """``create``, ``update``, ``stop`` and so on; ``remove`` for a ``DELETE``."""
    params: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class ApiCall:
    """An API call. ``path`` has its query, in Go's order."""

    method: str
    path: str
    body: Json = None
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Registry credentials; never shown."""
    missing_ok: bool = False
    """True if a missing object counts as removed: with ``--force``, and in a cleanup."""
    id_placeholder: str = ""
    """Placeholder for the created object's ID in the paths and bodies of later steps."""
    timeout: float | None = None
    """Timeout in seconds, if longer than the default."""
    id_file: str = ""
    """A new file on this machine that gets the ID of what it creates (``--cidfile``)."""
    effects: tuple[PredictedEffect, ...] = field(default=(), compare=False)
    """What a write is predicted to do."""

    @property
    def parsed(self) -> ParsedPath:
        """What a write does to which object. The name of an image may contain slashes."""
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
        """True for lookups."""
        return self.method == "GET"

    def as_json(self) -> dict[str, Json]:
        """``{"method", "path", "body"}``, with ``effects`` for a write; without secrets and a config's content."""
        call: dict[str, Json] = {"method": self.method, "path": self.path, "body": redacted_body(self.body)}
        return call if self.reads else call | {"effects": [effect.as_json() for effect in self.effects]}


class WriteResult(StrEnum):
    """The result of checking for a write's effect."""

    DONE = "done"
    NOT_YET = "not yet"
    """No effect so far; the engine may still be working on it."""
    UNSURE = "unsure"


@dataclass(frozen=True, slots=True)
class SpecChange:
    """An object of the engine that a write replaces, as it was read and as it will be."""

    kind: str
    """``service``, ``node`` or ``swarm``."""
    id: str
    name: str
    version: int
    before: Json
    """Its spec."""
    after: Json
    manual_changes: frozenset[tuple[str, ...]] = frozenset()
    """Paths of the values in ``before`` that were changed since the stack's last deploy."""
    previous: Json = field(default=None, compare=False, repr=False)
    """The spec before ``before``, which a rollback restores whatever is sent."""

    @property
    def base_path(self) -> str:
        """API path of the object."""
        return "/swarm" if self.kind == "swarm" else f"/{self.kind}s/{segment(self.id)}"

    @property
    def path(self) -> str:
        """API path for inspecting the object."""
        return f"{self.base_path}{query(insertDefaults='false') if self.kind == 'service' else ''}"

    def result_of(self, write: ApiCall) -> Json:
        """The spec that the engine stores for a write."""
        return self.previous if "rollback" in write.parsed.params else self.after


@dataclass(frozen=True, slots=True)
class Compiled:
    """A request with its lookups resolved: exactly the API calls that the docker CLI would make."""

    request: Request
    steps: tuple[ApiCall, ...]
    """Lookups and writes, in the CLI's order."""
    warnings: tuple[str, ...] = ()
    """Warnings that the CLI prints or suppresses."""
    targets: tuple[SpecChange, ...] = ()
    """Specs that are replaced, in the order of their writes."""
    unchanged: tuple[str, ...] = ()
    """IDs of services that need no write but must still converge."""
    ignored: tuple[str, ...] = ()
    """Existing objects to which Docker does not apply the requested settings: ``network shop_back``."""

    def target_of(self, write: ApiCall) -> SpecChange | None:
        """The object whose spec a write replaces."""
        return next((target for target in self.targets if write.path.startswith(f"{target.base_path}/update")), None)

    @property
    def changed(self) -> tuple[SpecChange, ...]:
        """The objects whose spec differs afterwards."""
        return tuple(target for target in self.targets if target.before != target.after)

    @property
    def writes(self) -> tuple[ApiCall, ...]:
        """The steps that change something."""
        return tuple(step for step in self.steps if not step.reads)

    @property
    def effects(self) -> tuple[PredictedEffect, ...]:
        """The prediction: the effects of all writes."""
        return tuple(effect for step in self.steps for effect in step.effects)

    def with_ids(self, created_ids: Mapping[str, str]) -> Compiled:
        """Returns a copy with ``awaited_id`` placeholders replaced by the IDs of the created objects."""

        def substitute(value: Json) -> Json:
            if isinstance(value, dict):
                return {key: substitute(one) for key, one in value.items()}
            if isinstance(value, list):
                return [substitute(one) for one in value]
            return created_ids.get(value, value) if isinstance(value, str) else value

        steps = tuple(replace(step, body=substitute(step.body)) for step in self.steps)
        return replace(
            self, steps=steps, targets=tuple(replace(one, after=substitute(one.after)) for one in self.targets)
        )


class Recorder:
    """Records the calls of a command. Lookups run immediately; writes are deferred."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lookup
        self.steps: list[ApiCall] = []
        self.warnings: list[str] = []
        self.unchanged: list[str] = []
        self.ignored: list[str] = []
        self._targets: list[SpecChange] = []

    def compiled(self, request: Request) -> Compiled:
        """Returns everything recorded for a request."""
        steps, warnings, targets = tuple(self.steps), tuple(self.warnings), tuple(self._targets)
        return Compiled(request, steps, warnings, targets, tuple(self.unchanged), tuple(self.ignored))

    @property
    def api_version(self) -> str:
        return self._lookup.api_version

    async def get(
        self, path: str, headers: Mapping[str, str] | None = None, timeout: float | None = None
    ) -> dict[str, Any]:
        """Looks up an object. Raises ``backends.errors``."""
        response = await self.fetch(path, headers, timeout)
        if not isinstance(response, dict):
            raise _unexpected_response(path, response)
        return response

    async def list(self, path: str) -> list[Any]:
        """Looks up a list. Raises ``backends.errors``."""
        response = await self.fetch(path)
        if not isinstance(response, list | None):
            raise _unexpected_response(path, response)
        return response or []

    async def fetch(self, path: str, headers: Mapping[str, str] | None = None, timeout: float | None = None) -> Any:
        """Looks up a value of any type. Raises ``backends.errors``."""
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
        """Records a write to be sent later."""
        self.steps.append(
            ApiCall(method, path, body, dict(headers or {}), missing_ok, id_placeholder, timeout, id_file)
        )

    def replaces(self, kind: str, id: str, name: str, before: Spec, after: Spec) -> None:
        """Records the values that the last write replaces, for the plan and its undo."""
        self._targets.append(SpecChange(kind, id, name, 0, before, after))

    async def peek(self, path: str) -> dict[str, Any]:
        """Performs an unrecorded lookup that only the plan needs. Raises ``backends.errors``."""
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
        """Records the write that replaces the spec of the ``inspected`` object."""
        id, version = str(inspected.get("ID", "")), int(nested(inspected, "Version", "Index") or 0)
        target = SpecChange(
            kind, id, name, version, inspected.get("Spec") or {}, after, manual_changes, inspected.get("PreviousSpec")
        )
        self.write("POST", f"{target.base_path}/update{query(version=str(version), **(params or {}))}", after, headers)
        self._targets.append(target)

    async def validate_update(self, kind: str, id: str, after: Spec) -> str:
        """Returns the engine's validation error for an update; empty if it is valid.

        No object has version 0, so the engine fully validates such an update without applying it. Raises
        ``backends.errors`` if the engine does not respond.
        """
        path = f"/{kind}s/{segment(id)}/update{query(version='0')}"
        try:
            await self._lookup.call("POST", path, body=after)
        except ApiError as error:
            return "" if "out of sequence" in error.original else error.original
        return ""


def _unexpected_response(path: str, response: Any) -> BadResponse:
    what = path.partition("?")[0]
    return BadResponse(f"The engine gave an unexpected answer to GET {what}.", original=str(response)[:400])


def awaited_id(noun: str, name: str) -> str:
    """Returns a placeholder for the ID of an object that an earlier change creates."""
    return f"(ID of the new {noun} {name})"


def segment(text: str) -> str:
    """Quotes a name as one URL path segment. ``.`` and ``..`` are escaped to prevent traversal."""
    quoted = quote(text, safe=":@!$&'()*+,;=~")
    return quoted.replace(".", "%2E") if quoted in (".", "..") else quoted


def image_segments(name: str) -> str:
    """Quotes an image reference for a URL path, keeping its slashes."""
    return "/".join(map(segment, filter(None, name.split("/"))))


def inspect_path(collection: str, name: str) -> str:
    """The path that reads an object by its name or ID; a service without the defaults that the engine would add."""
    tail = {"containers": "/json", "images": "/json", "services": "?insertDefaults=false"}.get(collection, "")
    return f"/{collection}/{image_segments(name) if collection == 'images' else segment(name)}{tail}"


def name_segment(kind: str, name: str) -> str:
    """Quotes an object's name or ID. Raises ``BadCommand``, worded as in the CLI, if it is empty."""
    if not name.strip():
        raise refuse(f"invalid {kind} name or ID: value is empty", kind.upper(), f"the name of a {kind}")
    return segment(name)


def query(**params: str) -> str:
    """A query in Go's order: ``?a=1&b=2``; empty without parameters."""
    return f"?{urlencode(sorted(params.items()))}" if params else ""


def filters(**values: Mapping[str, Any] | list[str]) -> str:
    """The value of ``filters`` as Go writes it: ``{"name":{"web":true}}``."""
    by_name = {name: dict.fromkeys(sorted(entries), True) for name, entries in sorted(values.items())}
    return json.dumps(by_name, separators=(",", ":"), ensure_ascii=False)


def removes(collection: str) -> Callable[[ManyNamed, Recorder, CommandEnvironment], Awaitable[None]]:
    """Returns a compile function that records one ``DELETE`` per name."""

    async def compile(request: ManyNamed, recorder: Recorder, env: CommandEnvironment) -> None:
        tail = "?force=1" if request.options.flag("force") else ""
        for name in request.names:
            recorder.write("DELETE", f"/{collection}/{name_segment(collection.removesuffix('s'), name)}{tail}")

    return compile
