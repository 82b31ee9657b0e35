"""Resolves the names in a docker command to IDs, so that it affects only the objects the user selected.

For example, the service ``web`` may be removed and recreated while the user is confirming ``service rm web``. Sending
the old ID leaves the new service untouched. The user still sees the command with names.

Volumes and image tags can be removed only by name, so they are inspected again just before removal.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from types import MappingProxyType
from typing import Any

from backends.change.cli.flag_error import did_you_mean
from backends.change.cli.flags import Source
from backends.change.effects import Action
from backends.change.names import find
from backends.change.plan import Plan
from backends.change.request import Request
from backends.change.run.identity import Identities
from backends.change.run.journal import JournalEntry
from backends.change.steps import ApiCall, Compiled, Lookup, segment
from backends.change.verbs import verb_of
from backends.model import Key, Kind, Snapshot
from backends.model.api import Json
from backends.util.errors import NotFound

NamedObject = tuple[Kind, str]
"""An object's kind and the name by which a request refers to it."""
Bound = Mapping[NamedObject, str]
"""Maps each object that a request names to the ID that the name resolved to when the change was planned."""

_KINDS = {Source(kind): Kind(kind) for kind in ("service", "node", "network", "container", "secret", "config")}


@dataclass(frozen=True, slots=True)
class Prepared:
    """A docker command whose preview and API calls have been built, ready to be sent."""

    plan: Plan
    snapshot: Snapshot
    """The cluster state that the plan is based on. It includes the tasks from before the change."""
    entry: JournalEntry
    """The command's entry for the journal, as it is before the command is sent."""
    bound: Bound = field(default_factory=dict)
    """IDs of the target objects. The change applies to these even if their names are later reused."""
    pinned: Prepared | None = None
    """``Plan.pinned``, ready to be sent instead."""

    @property
    def recommends_pins(self) -> bool:
        """False also if the pins would bring two writers of the same files together."""
        if self.pinned is None:
            return False
        services = {pin.service for pin in self.pinned.compiled.pins}
        return not any(each.action is Action.OVERLAP and each.service in services for each in self.pinned.plan.effects)

    def with_cautions(self, *texts: str) -> Prepared:
        plan = replace(self.plan, cautions=(*filter(None, texts), *self.plan.cautions))
        return replace(self, plan=plan, pinned=self.pinned and self.pinned.with_cautions(*texts))

    @property
    def keys(self) -> tuple[Key, ...]:
        return tuple(Key(kind, id) for (kind, _), id in self.bound.items())

    @property
    def compiled(self) -> Compiled:
        """The API requests that carry out the docker command."""
        assert self.plan.compiled is not None
        return self.plan.compiled

    @property
    def changes(self) -> bool:
        """True if the planned docker command would send any API call that changes something."""
        return bool(self.compiled.writes or self.compiled.housekeeping)


def named_objects(request: Request) -> tuple[NamedObject, ...]:
    sources = verb_of(request).sources
    if not sources:
        return ()
    objects = []
    for position, word in enumerate(request.arguments):
        source = sources[position] if position < len(sources) else sources[-1]
        kind = _KINDS.get(source)
        if kind is not None:
            # ``service scale`` appends the replica count to the name.
            name = word.partition("=")[0] if kind is Kind.SERVICE else word
            objects.append((kind, name))
    return tuple(objects)


def bind_one(target: NamedObject, snapshot: Snapshot) -> str:
    """Returns the ID of an object, given its kind and name; ``""`` if the name is unknown or ambiguous."""
    match = find(snapshot, *target)
    return match.id if match is not None else ""


def bind(request: Request, snapshot: Snapshot) -> Bound:
    """Maps each object that a docker command names, such as the service ``web``, to its current ID."""
    ids = {target: bind_one(target, snapshot) for target in named_objects(request)}
    return MappingProxyType({target: id for target, id in ids.items() if id})


def similar_name(request: Request, snapshot: Snapshot) -> str:
    """Returns a hint for the first object that a docker command names but that does not exist."""
    for kind, name in named_objects(request):
        if find(snapshot, kind, name) is None:
            known_objects = getattr(snapshot, f"{kind}s").values()
            return did_you_mean(name, (known.name for known in known_objects))
    return ""


def stale_target_message(request: Request, snapshot: Snapshot, expected: Collection[Key]) -> str:
    """Returns an error message if a command's target was removed or recreated after the user selected it.

    ``expected`` holds the keys of the objects that the user selected. Returns ``""`` if the names in the command still
    refer to those objects.
    """
    bound = bind(request, snapshot)
    for kind, name in named_objects(request):
        expected_ids = {key.id for key in expected if key.kind is kind}
        current_id = bound.get((kind, name), "")
        if expected_ids and current_id not in expected_ids:
            return removed_message(name, recreated=bool(current_id))
    return ""


def removed_message(name: str, *, recreated: bool = False) -> str:
    """Returns the error message for a command that was not sent because its object was removed meanwhile.

    ``recreated`` means that another object now has the same name.
    """
    event = "removed and recreated" if recreated else "removed"
    return f"{name} was {event} in the meantime; nothing was sent."


class BoundEngine:
    """Wraps an engine client so that API calls refer to objects by ID instead of by name.

    The IDs are looked up earlier, when a docker command is prepared. If the service ``web`` is removed and recreated
    after that, the command fails instead of changing the new ``web``.
    """

    def __init__(
        self, engine: Lookup, bound: Bound, now: Callable[[], Snapshot], planned: Snapshot | None = None
    ) -> None:
        """``bound`` is a mapping from object names to IDs. ``now`` is a function that returns the current cluster
        snapshot.

        ``planned`` is the snapshot from when the command was prepared. If it is given, a volume or image tag that was
        recreated after that snapshot is not deleted.
        """
        self._engine = engine
        self._bound = bound
        self._now = now
        self._identities = Identities(engine, planned) if planned is not None else None

    @property
    def api_version(self) -> str:
        return self._engine.api_version

    async def call(self, method: str, path: str, *, body: Json = None, **more: Any) -> Json:
        """Sends an API call, replacing object names with the IDs that they had when the change was planned.

        If the object has been removed since, the ``NotFound`` error gives its name rather than its ID.
        """
        path, body = self._with_ids(method, path, body)
        try:
            if method == "DELETE" and self._identities is not None:
                return await self._identities.delete(path, **more)
            return await self._engine.call(method, path, body=body, **more)
        except NotFound as error:
            missing = next((target for target, id in self._bound.items() if id in error.original), None)
            if method == "GET" or missing is None:
                raise
            recreated = bind_one(missing, self._now()) not in ("", self._bound[missing])
            _, name = missing
            raise NotFound(removed_message(name, recreated=recreated), status=error.status) from error

    def _with_ids(self, method: str, path: str, body: Json) -> tuple[str, Json]:
        parsed = ApiCall(method, path).parsed
        for (kind, name), id in self._bound.items():
            if (f"{kind}s", name) == (parsed.collection, parsed.name):
                path = path.replace(f"/{kind}s/{segment(name)}", f"/{kind}s/{segment(id)}", 1)
        # ``network connect`` and ``disconnect`` name the container in the request body, not in the path.
        if isinstance(body, dict):
            container = body.get("Container")
            if isinstance(container, str) and (Kind.CONTAINER, container) in self._bound:
                body = {**body, "Container": self._bound[Kind.CONTAINER, container]}
        return path, body
