"""Plans ``restore --as``: new volumes, and copies of the services, beside the originals."""

from __future__ import annotations

import dataclasses
import posixpath
import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from backends.change.cli.flag_error import refuse
from backends.change.service.check import checked_service
from backends.change.stack.revisions import references
from backends.change.transfer.archive.manifest import BackupPart, Manifest, SavedNode
from backends.change.transfer.backup.service_copies import Renaming, copy_of, network_body
from backends.change.transfer.restore_scope import RestoreScope, Subtree
from backends.model import STACK_LABEL, Snapshot
from backends.model.spec import Spec
from backends.state.data.stores import store
from backends.util.wording import listing

_VOLUME_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{1,199}")
_SERVICE_NAME = re.compile(r"[A-Za-z0-9]([A-Za-z0-9_-]{0,61}[A-Za-z0-9])?")


def as_local(manifest: Manifest) -> Manifest:
    """Returns a manifest without shared parts, since their copies are local. Each joins its users' other data."""
    homes = {user: part.node for part in manifest.parts if not part.shared for user in part.users}
    parts = []
    for part in manifest.parts:
        node = next((homes[user] for user in part.users if part.shared and user in homes), part.node)
        homes = dict.fromkeys(part.users, node) | homes
        parts.append(replace(part, shared=False, node=node))
    return replace(manifest, parts=tuple(parts))


def renaming_of(scope: RestoreScope, name: str) -> Renaming:
    return Renaming(scope.manifest.name, name, is_stack=scope.has_specs and scope.manifest.kind == "stack")


def copied(
    scope: RestoreScope, parts: Sequence[BackupPart], specs: Mapping[str, Spec], name: str, *, is_volume: bool
) -> RestoreScope:
    """Returns the scope of the copy. ``parts`` and ``specs`` have their nodes already. Raises ``BadCommand``.

    With ``is_volume``, a single volume gets ``name`` itself.
    """
    renaming = renaming_of(scope, name)
    manifest = scope.manifest
    names = {part.name for part in parts}
    is_single = is_volume and len(names) == 1
    files = {part.name for part in parts if part.is_file}
    copies = {old: copy_of(spec, renaming, names, files) for old, spec in specs.items()}
    volumes = [_volume(part, name if is_single else renaming.of(part.name), renaming) for part in parts]
    labels = {key: _own_labels(config, renaming) for key, config in manifest.configs.items()}
    copy = replace(
        manifest,
        kind=manifest.kind if specs else "volume",
        name=name,
        nodes={part.node: SavedNode(part.node) for part in parts},
        parts=tuple(volumes),
        services={each.spec["Name"]: each.spec for each in copies.values()},
        networks={renaming.network: network_body(renaming)},
        configs={key: {**config, "Labels": labels[key]} for key, config in manifest.configs.items()},
        depends_on={
            renaming.of(service): {renaming.of(other): condition for other, condition in needs.items()}
            for service, needs in manifest.depends_on.items()
        },
        declared={},
    )
    _check_names(copy, name)
    facts = [("omits", f"{old}: {listing(each.left_out, 12)}") for old, each in copies.items() if each.left_out]
    if shared := sorted({entry[f"{noun}Name"] for spec in specs.values() for noun, entry in references(spec)}):
        facts.append(("shares", f"the secrets and configs {listing(shared, 8)}, which cannot be removed meanwhile"))
    mounts = (mount for each in copies.values() for mount in checked_service(each.spec).service.mounts)
    if paths := sorted({mount.source for mount in mounts if mount.type == "bind"}):
        facts.append(("shares", f"the read-only host paths {listing(paths, 8)}, with any sockets in them"))
    if specs:
        facts.append(("network", f"only {renaming.network}, which has no route to other services or the outside"))
    else:
        facts.append(("note", "nothing uses the new data yet, so a prune would delete it"))
    as_files = {part.path: Subtree(posixpath.basename(part.name)) for part in parts if part.is_file}
    return dataclasses.replace(scope, manifest=copy, subtrees={**scope.subtrees, **as_files}, facts=tuple(facts))


def _own_labels(config: Spec, renaming: Renaming) -> dict[str, str]:
    """A config that must be created does not join the original's stack."""
    labels = {key: text for key, text in (config.get("Labels") or {}).items() if key != STACK_LABEL}
    return labels | renaming.labels


def _volume(part: BackupPart, name: str, renaming: Renaming) -> BackupPart:
    if not _VOLUME_NAME.fullmatch(name):
        raise refuse(f"'{name}' is not a valid name for a volume", "as", "use two or more letters, digits, _ . and -")
    return replace(part, kind="volume", name=name, driver="local", options={}, labels=renaming.labels, inner=())


def _check_names(copy: Manifest, name: str) -> None:
    for each in (name, *copy.services, *copy.networks) if copy.services else ():
        if not _SERVICE_NAME.fullmatch(each):
            raise refuse(f"'{each}' is not a valid name in a swarm", "as", "use up to 63 letters, digits, _ and -")
    for (_, volume), count in Counter((part.node, part.name) for part in copy.parts).items():
        if count > 1:
            raise refuse(f"Two copies would have the name {volume}", "as", "restore one at a time with --volume")


def check_unused(copy: Manifest, networks: Collection[str], snapshot: Snapshot) -> None:
    """Raises ``BadCommand`` if any name of the copy is taken."""
    services = snapshot.services.values()
    mounts = (
        each for spec in copy.services.values() for each in spec["TaskTemplate"]["ContainerSpec"].get("Mounts", ())
    )
    volumes = {copy.name, *(part.name for part in copy.parts)}
    volumes |= {mount["Source"] for mount in mounts if mount.get("Type") == "volume" and mount.get("Source")}
    taken = [f"stack {copy.name}" for service in services if service.stack == copy.name]
    taken += [f"service {each.name}" for each in services if each.name in (copy.name, *copy.services)]
    taken += [f"network {name}" for name in copy.networks if copy.services and name in networks]
    for name in sorted(volumes):
        data = store(snapshot, name)
        if data.services or any(each.exists for each in data.copies):
            taken.append(f"volume {name}")
    if taken:
        raise refuse(f"The {taken[0]} exists already", "as", "choose another name, or remove it first")
