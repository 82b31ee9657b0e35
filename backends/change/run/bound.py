"""The objects that a change is about, by ID: what was meant when it was asked for is what it is done to, or nothing is.

Names stay in the plan and in the line that is shown; an ID takes their place when a request is sent. An object that was
removed and created again under its old name is another one. Volumes and image tags have no ID to send: they are looked
up once more just before they are removed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from types import MappingProxyType
from typing import Any

from backends.api import Json
from backends.change.cli.flags import Source
from backends.change.names import find
from backends.change.request import Request
from backends.change.run.identity import Identities
from backends.change.steps import ApiCall, Lookup, segment
from backends.change.verbs import verb_of
from backends.errors import NotFound
from backends.model import Key, Kind, Snapshot

NamedObject = tuple[Kind, str]
"""An object as a request names it."""
Bound = Mapping[NamedObject, str]
"""The ID of each object that a request names, as far as it is known."""

_KINDS = {Source(kind): Kind(kind) for kind in ("service", "node", "network", "container", "secret", "config")}


def named_objects(request: Request) -> tuple[NamedObject, ...]:
    """The objects that a request names in its arguments."""
    sources = verb_of(request).sources
    objects = []
    for number, word in enumerate(request.arguments if sources else ()):
        kind = _KINDS.get(sources[min(number, len(sources) - 1)])
        if kind is not None:
            # ``service scale`` writes the number behind the name.
            objects.append((kind, word.partition("=")[0] if kind is Kind.SERVICE else word))
    return tuple(objects)


def bind_one(target: NamedObject, snapshot: Snapshot) -> str:
    """The ID of what a name means now; empty where it means nothing."""
    match = find(snapshot, *target)
    return match.id if match is not None else ""


def bind(request: Request, snapshot: Snapshot) -> Bound:
    """Binds the names of a request to the IDs that they mean now."""
    ids = {one: bind_one(one, snapshot) for one in named_objects(request)}
    return MappingProxyType({one: id for one, id in ids.items() if id})


def keys_of(bound: Bound) -> tuple[Key, ...]:
    """The objects themselves."""
    return tuple(Key(kind, id) for (kind, _), id in bound.items())


def stale_target_message(request: Request, snapshot: Snapshot, expected: Collection[Key]) -> str:
    """Why a request is not about the objects that were meant any more, as a sentence; empty where it is. Kinds of
    which none was meant by ID are not looked at."""
    bound = bind(request, snapshot)
    for target in named_objects(request):
        expected_ids = {key.id for key in expected if key.kind is target[0]}
        if expected_ids and bound.get(target, "") not in expected_ids:
            return removed_message(target[1], recreated=target in bound)
    return ""


def removed_message(name: str, *, recreated: bool = False) -> str:
    """The sentence for an object that is not there any more; ``anew``: another one has its name by now."""
    return f"{name} was removed{' and created again' if recreated else ''} meanwhile; nothing was sent."


class BoundEngine:
    """An engine that is asked about the objects that a change is bound to, by ID, and about no others of their names.
    Implements ``Lookup``."""

    def __init__(
        self, engine: Lookup, bound: Bound, now: Callable[[], Snapshot], planned: Snapshot | None = None
    ) -> None:
        """``now`` is what is known when something is gone: whether there is another one of its name. ``planned`` is
        the snapshot of the plan."""
        self._engine, self._bound, self._now = engine, bound, now
        self._identities = Identities(engine, planned) if planned is not None else None

    @property
    def api_version(self) -> str:
        """The engine's."""
        return self._engine.api_version

    async def call(self, method: str, path: str, *, body: Json = None, **more: Any) -> Json:
        """Makes one call; where its object is gone, the error names it."""
        path, body = self._with_ids(method, path, body)
        try:
            if method == "DELETE" and self._identities is not None:
                return await self._identities.delete(path, **more)
            return await self._engine.call(method, path, body=body, **more)
        except NotFound as error:
            missing = next((one for one, id in self._bound.items() if id in error.original), None)
            if method == "GET" or missing is None:
                raise
            recreated = bind_one(missing, self._now()) not in ("", self._bound[missing])
            raise NotFound(removed_message(missing[1], recreated=recreated), status=error.status) from error

    def _with_ids(self, method: str, path: str, body: Json) -> tuple[str, Json]:
        parsed = ApiCall(method, path).parsed
        for (kind, name), id in self._bound.items():
            if (f"{kind}s", name) == (parsed.collection, parsed.name):
                path = path.replace(f"/{kind}s/{segment(name)}", f"/{kind}s/{segment(id)}", 1)
        # The container of ``network connect`` and ``disconnect`` is in the body.
        container = body.get("Container") if isinstance(body, dict) else None
        if isinstance(body, dict) and isinstance(container, str) and (Kind.CONTAINER, container) in self._bound:
            body = {**body, "Container": self._bound[Kind.CONTAINER, container]}
        return path, body
