"""Reads and compares stack revisions: the copies of a stack's service specs that dnet-tui saves for rollbacks.

Each revision is stored as gzip-compressed JSON in a swarm config that has the stack's label.
"""

from __future__ import annotations

import base64
import gzip
import re
import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

import msgspec

from backends.change.overrides.override import OverrideKind, without
from backends.change.plan_summary import DeployAction, ServiceChange
from backends.change.service.changes import ServiceFieldChange, changed_values, changes
from backends.change.service.defaults import normalized
from backends.change.service.pinning import restored
from backends.change.service.stopping import started
from backends.change.stack.last_deploy import LastDeploy, deploy_record
from backends.change.steps import Lookup, inspect, list_objects
from backends.model import REVISION_LABEL, STACK_LABEL
from backends.model.own_configs import STATUS_LABEL, object_name
from backends.model.spec import Spec, as_object, mount_path, nested
from backends.model.wire import rfc3339

FORMAT = 1
#: Number of revisions that are kept for each stack.
KEPT = 10
#: Size limits of one revision, as stored and after decompression. Old engines allow 500 KiB for a config.
MAX_BYTES, _MAX_EXPANDED = 400 << 10, 32 << 20


class RevisionStatus(StrEnum):
    DEPLOYED = "deployed"
    FAILED = "failed"
    UNCONFIRMED = "unconfirmed"
    """The deploy was sent, but dnet-tui has not seen whether it succeeded, for example because of ``--detach``."""
    BASELINE = "baseline"
    """The revision is not the result of a deploy. It holds the stack's state just before a change, which was saved
    because no earlier revision matched that state.
    """


class RevisionData(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a stack, as dnet-tui saves it in a swarm config after each deploy to allow rollbacks."""

    format: int = FORMAT
    user: str = ""
    """``NAME@HOST`` of the user who ran the command that saved this revision of the stack."""
    action: str = ""
    restores: int = 0
    """For a rollback, the number of the revision that it restored."""
    command: str = ""
    suspect: bool = False
    """True if this saved state may be broken, so that it is never chosen automatically for a rollback. It applies to a
    state that was found after a failed or interrupted deploy, or just before a rollback.
    """
    services: dict[str, dict[str, Any]] = {}
    """Service specs by name, with network names in place of IDs."""
    networks: dict[str, dict[str, Any]] = {}
    """The stack's own networks by name, each as the request body that would create it again."""
    depends_on: dict[str, dict[str, str]] = {}
    declared: dict[str, str] = {}
    """For each place where a service mounts a secret or config (see ``reference_key``), the name of the secret or
    config that matches the Compose file.

    The spec in ``services`` has a different name if someone has rotated the secret or config manually.
    """


@dataclass(frozen=True, slots=True)
class Revision:
    id: str
    name: str
    """Name of the swarm config that stores this revision of the stack."""
    number: int
    status: str
    created: float | None
    data: RevisionData = field(repr=False)
    """The saved state of the stack; empty if it could not be decoded (see ``problem``)."""
    problem: str = ""
    """Why the revision cannot be decoded, such as ``its data is damaged``; empty if it can."""

    @property
    def is_usable(self) -> bool:
        """Whether a rollback may choose this revision automatically.

        The revision must be readable, and its deploy must not have failed. It also must not be flagged as possibly
        broken (``RevisionData.suspect``).
        """
        return not self.problem and self.status != RevisionStatus.FAILED and not self.data.suspect


@dataclass(frozen=True, slots=True)
class StackState:
    """A stack's current services and networks, together with its revisions."""

    name: str
    revisions: tuple[Revision, ...]
    """The stack's saved revisions, oldest first."""
    services: Mapping[str, Spec] = field(repr=False)
    """The inspect data of the stack's services, by name."""
    networks: Sequence[Spec] = field(repr=False)
    """The inspect data of all networks."""

    @property
    def newest(self) -> Revision | None:
        return self.revisions[-1] if self.revisions else None

    @property
    def next_number(self) -> int:
        return self.revisions[-1].number + 1 if self.revisions else 1

    @property
    def data(self) -> RevisionData:
        """The content of the newest revision; empty if there is none."""
        return self.revisions[-1].data if self.revisions else RevisionData()

    @property
    def network_names(self) -> dict[str, str]:
        return {network["Id"]: network["Name"] for network in self.networks}

    @property
    def specs(self) -> dict[str, Spec]:
        """The stack's current service specs, keyed by service name.

        The specs are in the form that dnet-tui saves for rollbacks. Network IDs are replaced with names. A service that
        ``dnet-tui stop`` has stopped appears as it was before the stop.
        """
        names = self.network_names
        specs = {name: without(item["Spec"], *OverrideKind) for name, item in sorted(self.services.items())}
        return {name: with_targets(started(spec), names) for name, spec in specs.items()}

    @property
    def drift(self) -> tuple[ServiceChange, ...] | None:
        """The differences between the running services and the stack's newest saved revision.

        ``None`` if there is no revision, or if the newest one cannot be read.
        """
        return None if self.newest is None or self.newest.problem else differences(self.data.services, self.specs)

    def last_deploy(self) -> LastDeploy:
        ids = {name: id for id, name in self.network_names.items()}
        specs = {name: normalized(with_targets(spec, ids)) for name, spec in self.data.services.items()}
        return deploy_record(self.data.command, specs)

    def changes_of(self, revision: Revision) -> tuple[ServiceChange, ...] | None:
        """Returns how the services in ``revision`` differ from those in the stack's previous revision.

        Returns ``None`` if either revision cannot be read, or if the previous one has been deleted.
        """
        specs = {each.number: each.data.services for each in self.revisions if not each.problem}
        is_first = revision.number == 1 and revision.status != RevisionStatus.BASELINE
        before = {} if is_first else specs.get(revision.number - 1)
        return None if before is None or revision.problem else differences(before, revision.data.services)

    def default_target(self) -> Revision | None:
        """Returns the revision that ``dnet-tui rollback STACK`` restores if no revision number is given.

        Normally this is the newest usable revision that differs from the running services (see ``Revision.is_usable``).
        After a manual change to a service, even the last deploy differs, so the rollback restores that deploy.

        If the last deploy failed, the newest usable revision is chosen without comparing it.
        """
        usable, specs = [revision for revision in reversed(self.revisions) if revision.is_usable], self.specs
        if self.newest is not None and self.newest.status == RevisionStatus.FAILED:
            return next(iter(usable), None)
        return next((revision for revision in usable if differences(revision.data.services, specs)), None)


def with_targets(spec: Spec, targets: Mapping[str, str]) -> Spec:
    """Returns a service spec with its network IDs converted to names, or its network names converted to IDs.

    ``targets`` maps each network's old ``Target`` value to the new value.
    """
    task = as_object(spec.get("TaskTemplate"))
    attached = [{**each, "Target": targets.get(each["Target"], each["Target"])} for each in task.get("Networks") or ()]
    return {**spec, "TaskTemplate": {**task, "Networks": attached}} if attached else spec


def references(spec: Spec) -> Iterator[tuple[str, Spec]]:
    """Yields ``(kind, entry)`` for each entry in a service spec's ``Secrets`` and ``Configs``. ``kind`` is ``"Secret"``
    or ``"Config"``.
    """
    for noun in ("Secret", "Config"):
        for entry in nested(spec, "TaskTemplate", "ContainerSpec", f"{noun}s") or ():
            yield noun, entry


def reference_key(service: str, noun: str, entry: Spec) -> str:
    """Returns a key for the place where a service mounts a secret or config: ``shop_db secret /run/secrets/password``.

    The key is based on the path in the container, so it stays the same when the secret or config is rotated.
    """
    path = mount_path(noun, str(nested(entry, "File", "Name") or ""))
    return f"{service} {noun.lower()} {path}"


def _changes(before: Spec, after: Spec) -> tuple[ServiceFieldChange, ...]:
    return changes(normalized(restored(after, before)), normalized(after))


def differences(before: Mapping[str, Spec], after: Mapping[str, Spec]) -> tuple[ServiceChange, ...]:
    """Compares two sets of service specs, each keyed by service name. Returns the created, removed and changed
    services.

    Secret values in the result are redacted. A change to ``ForceUpdate`` alone, which only restarts the tasks, is
    ignored, and so is a pin.
    """
    result = []
    for name in sorted(before.keys() | after.keys()):
        if name not in before or name not in after:
            result.append(ServiceChange(name, DeployAction.CREATED if name in after else DeployAction.REMOVED, ""))
        elif before[name] != after[name] and (values := changed_values(_changes(before[name], after[name]), {})):
            result.append(ServiceChange(name, DeployAction.CHANGED, "", values=values))
    return tuple(result)


def encoded(data: RevisionData) -> bytes:
    return gzip.compress(msgspec.json.encode(data), 6, mtime=0)


def config_spec(stack: str, number: int, status: RevisionStatus) -> Spec:
    """Returns the name and labels of the swarm config that stores revision ``number`` of a stack."""
    labels = {STACK_LABEL: stack, REVISION_LABEL: str(number), STATUS_LABEL: status.value}
    return {"Name": object_name(stack, f"revision-{number}"), "Labels": labels}


def _migrated(content: Spec) -> Spec:
    """Adds ``restores``, which 0.17 and earlier stored only as part of the action's text."""
    rollback = re.fullmatch("rollback to ([0-9]{1,9})", content.get("action", ""))
    return {"restores": int(rollback[1]) if rollback else 0, **content}


def _decoded(text: str) -> tuple[RevisionData, str]:
    try:
        content = msgspec.json.decode(zlib.decompressobj(31).decompress(base64.b64decode(text), _MAX_EXPANDED))
        if content["format"] > FORMAT:
            return RevisionData(), "it was recorded by a newer dnet-tui"
        data = msgspec.convert(_migrated(content), RevisionData)
        for spec in data.services.values():
            normalized(with_targets(spec, {}))
    except ValueError, TypeError, KeyError, AttributeError, RecursionError, zlib.error, msgspec.MsgspecError:
        return RevisionData(), "its data is damaged"
    return data, ""


def revision_of(config: Spec) -> Revision | None:
    """Decodes the stack revision that is stored in a swarm config, given the config's inspect JSON.

    Returns ``None`` if the config does not hold a revision.
    """
    spec = as_object(config.get("Spec"))
    labels = as_object(spec.get("Labels"))
    number = str(labels.get(REVISION_LABEL, ""))
    if not re.fullmatch(r"[0-9]{1,9}", number):
        return None
    if spec.get("Name") != object_name(str(labels.get(STACK_LABEL)), f"revision-{number}"):
        return None
    created, status = rfc3339.parse(config.get("CreatedAt")), str(labels.get(STATUS_LABEL, ""))
    return Revision(config["ID"], spec["Name"], int(number), status, created, *_decoded(spec.get("Data") or ""))


async def read_revisions(engine: Lookup, stack: str) -> tuple[Revision, ...]:
    """Fetches the revisions that dnet-tui has saved for a stack, oldest first. Raises ``BackendError``."""
    configs = await list_objects(engine, "configs", f"{STACK_LABEL}={stack}", REVISION_LABEL)
    return tuple(sorted(filter(None, map(revision_of, configs)), key=lambda revision: revision.number))


async def read_stack(
    engine: Lookup,
    stack: str,
    revisions: tuple[Revision, ...] | None = None,
    networks: Sequence[Spec] | None = None,
    services: Sequence[Spec] | None = None,
) -> StackState:
    """Fetches a stack's services, its saved revisions and all networks from the engine. Raises ``BackendError``.

    Pass ``revisions``, ``networks`` or ``services`` to avoid fetching them again.
    """
    revisions = await read_revisions(engine, stack) if revisions is None else revisions
    services = await list_objects(engine, "services", f"{STACK_LABEL}={stack}") if services is None else services
    networks = await list_objects(engine, "networks") if networks is None else [*networks]
    # A predefined network, such as host, has a second ID in the swarm. Specs use that one, but no list shows it.
    used = {each["Target"] for item in services for each in nested(item, "Spec", "TaskTemplate", "Networks") or ()}
    for id in sorted(used - {network[key] for network in networks for key in ("Id", "Name")}):
        networks += filter(None, [await inspect(engine, "networks", id)])
    return StackState(stack, revisions, {item["Spec"]["Name"]: item for item in services}, networks)
