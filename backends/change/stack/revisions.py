"""A stack's revisions: their format, and how they are read and compared.

Each revision is a config in the swarm, with the stack's label. Its data is gzip-compressed JSON.
"""

from __future__ import annotations

import base64
import gzip
import posixpath
import re
import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from hashlib import blake2b
from typing import Any

import msgspec

from backends.change.plan_summary import DeployAction, ServiceChange
from backends.change.service.changes import FieldChange, changed_values, changes
from backends.change.service.defaults import normalized
from backends.change.spec import Spec, as_object, nested
from backends.change.stack.stopping import started
from backends.change.steps import Lookup, filters, inspect, query
from backends.model import REVISION_LABEL, STACK_LABEL
from backends.model.own_configs import STATUS_LABEL
from backends.wire import rfc3339

FORMAT = 1
#: Number of revisions that are kept for each stack.
KEPT = 10
#: Size limits of one revision, as stored and after decompression. Docker 20.10 allows 500 KiB for a config.
MAX_BYTES, _MAX_EXPANDED = 400 << 10, 32 << 20


class RevisionStatus(StrEnum):
    DEPLOYED = "deployed"
    FAILED = "failed"
    UNCONFIRMED = "unconfirmed"
    """The change was sent, but nobody has waited for its result."""
    BASELINE = "baseline"
    """The state of the stack before a change, recorded because no revision had it."""


class RevisionData(msgspec.Struct, frozen=True, kw_only=True):
    """The stored content of a revision."""

    format: int = FORMAT
    user: str = ""
    """``NAME@HOST`` of whoever recorded it."""
    action: str = ""
    command: str = ""
    suspect: bool = False
    """True for a baseline that may be broken: it follows a failed or killed deploy, or precedes a rollback."""
    services: dict[str, dict[str, Any]] = {}
    """Service specs by name, with network names in place of IDs."""
    networks: dict[str, dict[str, Any]] = {}
    """The stack's own networks by name, as bodies of create requests."""
    depends_on: dict[str, dict[str, str]] = {}
    declared: dict[str, str] = {}
    """The name of the secret or config that the Compose file asked for, by ``reference_key``.

    It differs from the one in ``services`` after a rotation by hand.
    """


@dataclass(frozen=True, slots=True)
class Revision:
    id: str
    name: str
    """Name of the config that stores it."""
    number: int
    status: str
    created: float | None
    data: RevisionData = field(repr=False)
    """Empty if there is a ``problem``."""
    problem: str = ""
    """Why it cannot be read, as a sentence fragment."""

    @property
    def is_usable(self) -> bool:
        """Whether dnet-tui may choose it as the target of a rollback."""
        return not self.problem and self.status != RevisionStatus.FAILED and not self.data.suspect


@dataclass(frozen=True, slots=True)
class StackState:
    """A stack as it is in the swarm now, with its revisions."""

    name: str
    revisions: tuple[Revision, ...]
    """Oldest first."""
    services: Mapping[str, Spec] = field(repr=False)
    """The inspect data of the stack's services, by name."""
    networks: Sequence[Spec] = field(repr=False)
    """The inspect data of all networks."""

    @property
    def newest(self) -> Revision | None:
        return self.revisions[-1] if self.revisions else None

    @property
    def data(self) -> RevisionData:
        """The content of the newest revision; empty if there is none."""
        return self.revisions[-1].data if self.revisions else RevisionData()

    @property
    def network_names(self) -> dict[str, str]:
        return {network["Id"]: network["Name"] for network in self.networks}

    @property
    def specs(self) -> dict[str, Spec]:
        """The current service specs, in the form that a revision stores. Stopping a stack does not change them."""
        names = self.network_names
        return {name: with_targets(started(item["Spec"]), names) for name, item in sorted(self.services.items())}

    @property
    def drift(self) -> tuple[ServiceChange, ...] | None:
        """What has changed since the newest revision; ``None`` if there is no readable one."""
        return None if self.newest is None or self.newest.problem else differences(self.data.services, self.specs)

    def manual_changes(self, name: str, after: Spec) -> frozenset[tuple[str, ...]]:
        """Returns the paths of the values of a service that were changed by hand, and that ``after`` overwrites."""
        if name not in self.data.services or name not in self.services:
            return frozenset()
        ids = {network_name: id for id, network_name in self.network_names.items()}
        recorded, current = with_targets(self.data.services[name], ids), self.services[name]["Spec"]
        if recorded == current:
            return frozenset()
        by_hand = frozenset(change.path for change in _changes(recorded, started(current)))
        return by_hand & {change.path for change in changes(current, after)}

    def changes_of(self, revision: Revision) -> tuple[ServiceChange, ...] | None:
        """Returns what a revision has changed; ``None`` if it or its predecessor is unreadable or no longer kept."""
        specs = {each.number: each.data.services for each in self.revisions if not each.problem}
        is_first = revision.number == 1 and revision.status != RevisionStatus.BASELINE
        before = {} if is_first else specs.get(revision.number - 1)
        return None if before is None or revision.problem else differences(before, revision.data.services)

    def default_target(self) -> Revision | None:
        """Returns the revision that a rollback without a number restores.

        After a failed deploy, that is the last one that did not fail. Otherwise it is the last such revision that
        differs from the current state, so changes by hand are undone first.
        """
        usable, specs = [revision for revision in reversed(self.revisions) if revision.is_usable], self.specs
        if self.newest is not None and self.newest.status == RevisionStatus.FAILED:
            return next(iter(usable), None)
        return next((revision for revision in usable if differences(revision.data.services, specs)), None)


def with_targets(spec: Spec, targets: Mapping[str, str]) -> Spec:
    """Returns a service spec with its networks' names or IDs replaced according to ``targets``."""
    task = as_object(spec.get("TaskTemplate"))
    attached = [{**each, "Target": targets.get(each["Target"], each["Target"])} for each in task.get("Networks") or ()]
    return {**spec, "TaskTemplate": {**task, "Networks": attached}} if attached else spec


def references(spec: Spec) -> Iterator[tuple[str, Spec]]:
    """Yields (``Secret`` or ``Config``, entry) for each secret and config that a service spec uses."""
    for noun in ("Secret", "Config"):
        for entry in nested(spec, "TaskTemplate", "ContainerSpec", f"{noun}s") or ():
            yield noun, entry


def reference_key(service: str, noun: str, entry: Spec) -> str:
    """Identifies the place where a service mounts a secret or config, whichever version is mounted there."""
    path = posixpath.join("/run/secrets" if noun == "Secret" else "/", str(nested(entry, "File", "Name") or ""))
    return f"{service} {noun.lower()} {path}"


def _changes(before: Spec, after: Spec) -> tuple[FieldChange, ...]:
    return changes(normalized(before), normalized(after))


def differences(before: Mapping[str, Spec], after: Mapping[str, Spec]) -> tuple[ServiceChange, ...]:
    """Compares two sets of service specs. Secrets in the result are redacted, and a forced restart does not count."""
    result = []
    for name in sorted(before.keys() | after.keys()):
        if name not in before or name not in after:
            result.append(ServiceChange(name, DeployAction.CREATED if name in after else DeployAction.REMOVED, ""))
        elif before[name] != after[name] and (values := changed_values(_changes(before[name], after[name]), {})):
            result.append(ServiceChange(name, DeployAction.CHANGED, "", values=values))
    return tuple(result)


def object_name(stack: str, suffix: str) -> str:
    """Returns the name of one of dnet-tui's configs for a stack. Docker allows 64 characters of a limited set."""
    if not re.fullmatch(r"[\w.-]{1,40}", stack, re.ASCII):
        digest = blake2b(stack.encode(errors="replace"), digest_size=6).hexdigest()
        stack = f"{re.sub(r'[^a-zA-Z0-9]', '-', stack)[:27]}-{digest}"
    return f"dnet-tui.{stack}.{suffix}"


def encoded(data: RevisionData) -> bytes:
    return gzip.compress(msgspec.json.encode(data), 6, mtime=0)


def config_spec(stack: str, number: int, status: RevisionStatus) -> Spec:
    """Returns the spec of the config for a revision, without its data."""
    labels = {STACK_LABEL: stack, REVISION_LABEL: str(number), STATUS_LABEL: status.value}
    return {"Name": object_name(stack, f"revision-{number}"), "Labels": labels}


def _decoded(text: str) -> tuple[RevisionData, str]:
    try:
        content = msgspec.json.decode(zlib.decompressobj(31).decompress(base64.b64decode(text), _MAX_EXPANDED))
        if content["format"] > FORMAT:
            return RevisionData(), "it was recorded by a newer dnet-tui"
        data = msgspec.convert(content, RevisionData)
        for spec in data.services.values():
            normalized(with_targets(spec, {}))
    except (ValueError, TypeError, KeyError, AttributeError, RecursionError, zlib.error, msgspec.MsgspecError):
        return RevisionData(), "its data is damaged"
    return data, ""


def revision_of(config: Spec) -> Revision | None:
    """Decodes a config's inspect data; ``None`` if the config is not a revision."""
    spec = as_object(config.get("Spec"))
    labels = as_object(spec.get("Labels"))
    number = str(labels.get(REVISION_LABEL, ""))
    if not re.fullmatch(r"[0-9]{1,9}", number):
        return None
    if spec.get("Name") != object_name(str(labels.get(STACK_LABEL)), f"revision-{number}"):
        return None
    created, status = rfc3339.parse(config.get("CreatedAt")), str(labels.get(STATUS_LABEL, ""))
    return Revision(config["ID"], spec["Name"], int(number), status, created, *_decoded(spec.get("Data") or ""))


async def list_objects(engine: Lookup, collection: str, *labels: str) -> list[Spec]:
    """Lists the objects that have all of ``labels``. Raises ``BackendError``."""
    listed: Any = await engine.call("GET", f"/{collection}{query(filters=filters(label=[*labels])) if labels else ''}")
    return [as_object(item) for item in listed] if isinstance(listed, list) else []


async def read_revisions(engine: Lookup, stack: str) -> tuple[Revision, ...]:
    """Returns a stack's revisions, oldest first. Raises ``BackendError``."""
    configs = await list_objects(engine, "configs", f"{STACK_LABEL}={stack}", REVISION_LABEL)
    return tuple(sorted(filter(None, map(revision_of, configs)), key=lambda revision: revision.number))


async def read_stack(
    engine: Lookup, stack: str, revisions: tuple[Revision, ...] | None = None, networks: Sequence[Spec] | None = None
) -> StackState:
    """Reads a stack's services and, unless they are given, its revisions and all networks. Raises ``BackendError``."""
    revisions = await read_revisions(engine, stack) if revisions is None else revisions
    services = await list_objects(engine, "services", f"{STACK_LABEL}={stack}")
    networks = await list_objects(engine, "networks") if networks is None else [*networks]
    # A predefined network, such as host, has a second ID in the swarm. Specs use that one, but no list shows it.
    used = {each["Target"] for item in services for each in nested(item, "Spec", "TaskTemplate", "Networks") or ()}
    for id in sorted(used - {network[key] for network in networks for key in ("Id", "Name")}):
        networks += filter(None, [await inspect(engine, "networks", id)])
    return StackState(stack, revisions, {item["Spec"]["Name"]: item for item in services}, networks)
