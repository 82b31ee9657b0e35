"""Plans the old copies in which a restore keeps the replaced data, and reads them in place of a backup."""

from __future__ import annotations

import os
import posixpath
import time
from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.predict.inspector import Inspector
from backends.change.transfer.archive.manifest import BackupPart, Manifest, SavedNode
from backends.change.transfer.backup.narrowing import checked_path
from backends.change.transfer.backup.selection import read_nodes, read_reachable
from backends.change.transfer.restore_scope import RestoreScope, Subtree
from backends.model import Snapshot, Volume
from backends.model.spec import Spec
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes.data import MissingData, NodeData
from backends.nodes.volumes.measurement import Measurement, estimate_seconds, obstacle
from backends.state.data.old_copies import OldCopy, is_old_name, old_copy, old_name
from backends.state.data.stores import DataStore, store
from backends.util.quoting import command_line
from backends.util.wording import duration, listing, plural, size


class OldCopyPlanner:
    """Decides for each part whether its present data can be kept. ``taken`` counts bytes by node and device."""

    def __init__(self, subject: str, snapshot: Snapshot, taken: Counter[tuple[str, str]]) -> None:
        self._subject = subject
        self._snapshot = snapshot
        self._taken = taken
        self._copies: dict[str, OldCopy] = {}
        self._time = int(time.time())
        suffixes = {volume.name.rpartition(".")[2] for volume in snapshot.volumes.values()}
        while old_name(subject, self._time).rpartition(".")[2] in suffixes:
            self._time += 1
        self.cautions: list[str] = []

    async def add(self, part: BackupPart, path: str, present: Measurement, cluster: Cluster) -> None:
        node = self._snapshot.node_name(part.node)
        copy = OldCopy(
            original=part.name, replaced=self._time, group="", path=path, is_file=part.is_file, size=present.bytes
        )
        while any(other.name == copy.name and other.original != part.name for other in self._copies.values()):
            copy = replace(copy, replaced=copy.replaced + 1)
        disk = await NodeData(await cluster.engine_at(part.node), copy.name, node).measure()
        if present.device != disk.device:
            needed = Measurement(exists=True, bytes=present.bytes, entries=present.entries)
            free = max(0, (disk.free or 0) - self._taken[part.node, disk.device])
            if problem := obstacle(needed, Measurement(exists=False, free=free, free_entries=disk.free_entries)):
                self.cautions.append(
                    f"No old copy of {copy.subject} can be kept among the volumes of {node}: {problem}."
                )
                return
            self._taken[part.node, disk.device] += needed.needed
            self.cautions.append(
                f"{copy.subject} is on another file system than the volumes, so its old copy adds about "
                f"{duration(estimate_seconds(needed, verified=False))} of downtime. --no-old-copy deletes it instead."
            )
        self._copies[part.path] = copy

    def planned(self) -> dict[str, OldCopy]:
        """Returns the old copies by the path of their part."""
        names = {copy.name for copy in self._copies.values()}
        group = next(iter(names)) if len(names) == 1 else old_name(self._subject, self._time)
        return {path: replace(copy, group=group, count=len(self._copies)) for path, copy in self._copies.items()}


def earlier_facts(parts: Sequence[BackupPart], snapshot: Snapshot) -> Iterator[tuple[str, str]]:
    places = {(part.node, part.name) for part in parts}
    earlier = [(volume, copy) for volume, copy in _old_copies(snapshot) if (volume.node_id, copy.original) in places]
    if earlier:
        total = size(sum(copy.size for _, copy in earlier))
        names = listing(sorted({volume.name for volume, _ in earlier}), 3)
        yield "earlier", f"{plural(len(earlier), 'old copy', 'old copies')} with {total}, kept until removed: {names}"


def _old_copies(snapshot: Snapshot) -> list[tuple[Volume, OldCopy]]:
    return [(volume, copy) for volume in snapshot.volumes.values() if (copy := old_copy(volume))]


def names_old_copy(file: str, env: CommandEnvironment) -> bool:
    """A file of that name comes first."""
    return is_old_name(file) and not os.path.exists(env.input_path(file))


async def read_old_copies(name: str, inspector: Inspector, cluster: Cluster) -> RestoreScope:
    """Describes the old copies that ``name`` stands for, as if they were a backup. Raises ``BadCommand``."""
    matches = await _find(name, inspector, cluster)
    snapshot = inspector.snapshot
    parts = []
    sources = {}
    subtrees = {}
    for number, (volume, copy) in enumerate(matches):
        node = snapshot.node_name(volume.node_id)
        engine = await cluster.engine_at(volume.node_id)
        measured = await NodeData(engine, volume.name, node).measure()
        if copy.size and not measured.entries:
            message = f"{volume.name} on {node} is empty, although it should have {size(copy.size)}"
            raise refuse(message, "FILE", "see dnet-tui recover, or the error of the restore that made it")
        data = store(snapshot, copy.original)
        definition = await _definition(NodeData(engine, copy.original, node), data)
        try:
            part = BackupPart(
                path=f"volumes/{number}",
                kind="bind" if data.kind == "bind" else "volume",
                name=copy.original,
                node=volume.node_id,
                shared=data.sharing == "shared",
                users=tuple(service.name for service in data.services),
                size=measured.bytes,
                entries=measured.entries,
                is_file=copy.is_file,
                remap=measured.remap,
                driver=definition.get("Driver", "local"),
                options=definition.get("DriverOpts", {}),
                labels=definition.get("Labels", {}),
            )
        except ValueError as error:
            raise refuse(f"The labels of {volume.name} are invalid: {error}", "FILE") from error
        parts.append(part)
        file = posixpath.join(volume.mountpoint, posixpath.basename(copy.original))
        sources[part.path] = (volume.node_id, file if copy.is_file else volume.name)
        if copy.path:
            subtrees[part.path] = Subtree(checked_path(copy.path))
    nodes = {part.node: SavedNode(snapshot.node_name(part.node)) for part in parts}
    subject = name.rpartition(".")[0]
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(matches[0][1].replaced))
    manifest = Manifest(kind="volume", name=subject, created=created, nodes=nodes, parts=tuple(parts))
    return RestoreScope(manifest=manifest, has_specs=False, subtrees=subtrees, old_copies=sources)


async def _definition(original: NodeData, data: DataStore) -> Spec:
    """Without its driver and options, a missing shared volume would be created as a local one."""
    try:
        return await original.definition()
    except MissingData:
        if data.sharing == "shared":
            message = f"The shared volume {data.name} is gone from {original.node}"
            raise refuse(message, "FILE", "create it again") from None
        return {}


async def _find(name: str, inspector: Inspector, cluster: Cluster) -> list[tuple[Volume, OldCopy]]:
    """A node that cannot be asked matters only if an old copy is missing."""
    ids = list(inspector.snapshot.nodes) or [inspector.snapshot.node_id]
    unread = await read_reachable(inspector, cluster, ids)
    known = _old_copies(inspector.snapshot)
    group = [(volume, copy) for volume, copy in known if copy.group == name]
    matches = group or [(volume, copy) for volume, copy in known if volume.name == name]
    if matches and all(len(group) >= copy.count for _, copy in group):
        return sorted(matches, key=lambda each: each[0].id)
    if unread:
        await read_nodes(inspector, cluster, unread)  # raises one error for all of them, which offers the relay
        return await _find(name, inspector, cluster)
    if not matches:
        names = {text for volume, copy in known for text in (volume.name, copy.group)}
        raise refuse(f"There is no file or old copy {name}", "FILE", did_you_mean(name, names))
    others = sorted({volume.name for volume, _ in matches} - {name})
    if not others:
        return matches
    hint = f"to restore one of the others, run {command_line('dnet-tui restore', others[0])}"
    raise refuse(f"Some old copies of {name} have been removed; only {listing(others, 8)} remain", "FILE", hint)
