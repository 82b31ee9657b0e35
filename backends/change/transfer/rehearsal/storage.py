"""Gives the services of a rehearsal temporary volumes in place of all their mounts."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace

from backends.change.cli.flag_error import refuse
from backends.change.service.check import checked_service
from backends.change.transfer.archive.manifest import BackupPart
from backends.change.transfer.rehearsal.state import TrialVolume
from backends.model import MountSpec, Service, Snapshot
from backends.model.api import Engine
from backends.model.rehearsal import REHEARSAL_LABEL, REHEARSAL_PREFIX
from backends.model.spec import Spec, assign, nested
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import Measurement, obstacle
from backends.state.data.mounts import expanded, store_name
from backends.util.errors import BackendError
from backends.util.wording import size

#: Bytes up to which a read-only host path is copied.
_MAX_COPIED = 100 << 20
#: What must stay free on a node for production, and for the copies to write: bytes, and a share of the data.
_MIN_SPARE, _SPARE_SHARE = 1 << 30, 0.25


class TrialStorage:
    """Collects the volumes. ``parts`` have the nodes to restore them to. Methods raise ``BadCommand``."""

    def __init__(
        self, token: str, parts: Sequence[BackupPart], engines: Mapping[str, Engine], snapshot: Snapshot
    ) -> None:
        self._token, self._parts, self._engines, self._snapshot = token, parts, engines, snapshot
        self._volumes: dict[tuple[str, str], TrialVolume] = {}
        self._sizes: dict[str, Measurement] = {}
        self._empty: dict[str, str] = {}
        self._roots: dict[str, str] = {}
        self.remarks: list[str] = []
        """How mounts differ from the originals, as phrases."""

    @property
    def volumes(self) -> tuple[TrialVolume, ...]:
        return tuple(self._volumes.values())

    async def restore(self, part: BackupPart, node: str) -> TrialVolume:
        """Returns the volume of a part. One from shared storage goes to the node of the first service that asks."""
        volume = await self._volume(part.name, part.path, node if part.shared else part.node, part.measurement)
        if volume.node != node:
            hint = "restore it on one node with --node OLD=NEW, or choose a service with --service"
            raise refuse(f"Services on several nodes share {part.name}, but its copy can be on only one", "node", hint)
        return volume

    async def mounts(self, spec: Spec, node: str) -> tuple[list[Spec], int]:
        """Returns the mounts of a service's copy on a node, and the slot whose data they hold."""
        service = checked_service(spec).service
        slots = range(0, 1) if service.mode.is_global else range(1, (service.replicas or 1) + 1)
        slot = max(slots, key=lambda slot: sum(bool(self._part(each, service, slot, node)) for each in service.mounts))
        raw_mounts = nested(spec, "TaskTemplate", "ContainerSpec", "Mounts") or ()
        mounts = []
        for raw, mount in zip(raw_mounts, service.mounts, strict=True):
            if mount.type in ("tmpfs", "image"):
                mounts.append(raw)
            elif source := await self._source(raw, mount, service, slot, node):
                target = expanded(mount.target, service, slot, self._snapshot.nodes[node])
                mounts.append({**source, "Target": target, "ReadOnly": mount.read_only})
            else:
                self.remarks.append(f"{mount.source} is left out")
        return mounts, slot

    async def check_room(self, *, skips_size: bool) -> None:
        for node, engine in self._engines.items():
            sources = [self._sizes[volume.name] for volume in self.volumes if volume.node == node]
            name = self._snapshot.node_name(node)
            disk = await NodeData(engine, f"{REHEARSAL_PREFIX}{self._token}", name).measure()
            needed = sum(source.needed for source in sources)
            spare = max(_MIN_SPARE, needed * _SPARE_SHARE)
            problems = {obstacle(source, replace(disk, free=None)) for source in sources} - {""}
            if disk.free is not None and disk.free < needed + spare and not skips_size:
                problems = {f"it needs {size(needed)}, and {size(spare)} to spare, but only {size(disk.free)} are free"}
            if problems:
                raise refuse(f"Cannot rehearse on {name}: {min(problems)}", "node", "use another with --node OLD=NEW")

    def _part(self, mount: MountSpec, service: Service, slot: int, node: str) -> tuple[BackupPart, str] | None:
        """Returns the part that holds a mount's data, and the path inside it."""
        name = store_name(mount, service, slot, self._snapshot.nodes[node])
        for part in sorted(self._parts, key=lambda part: part.node != node):
            is_inside = name == part.name or (part.kind == "bind" and name.startswith(f"{part.name}/"))
            if is_inside and (part.shared or part.node == node):
                return part, name.removeprefix(part.name)
        return None

    async def _source(self, raw: Spec, mount: MountSpec, service: Service, slot: int, node: str) -> Spec | None:
        name = expanded(mount.source, service, slot, self._snapshot.nodes[node])
        is_data = bool(store_name(mount, service, slot, self._snapshot.nodes[node]))
        if found := self._part(mount, service, slot, node):
            return await self._mount(await self.restore(found[0], node), raw, found[1])
        if mount.type == "bind" and mount.read_only:
            volume = await self._copied(name, node) if is_data or name.startswith("/etc/") else None
            return await self._mount(volume, raw) if volume else None
        if mount.type != "volume" and not is_data:
            return None
        place = name or f"{mount.target} of {service.name}"
        self.remarks.append(f"{place} starts empty")
        empty = self._empty.setdefault(place, f"{REHEARSAL_PREFIX}{self._token}-empty-{len(self._empty) + 1}")
        return self._volume_mount(empty, raw)

    async def _copied(self, path: str, node: str) -> TrialVolume | None:
        """Returns a volume for a read-only host path, such as a configuration file, unless it is large or missing."""
        try:
            measurement = await NodeData(self._engines[node], path, self._snapshot.node_name(node)).measure()
        except BackendError:  # such as a socket
            return None
        if not measurement.exists or measurement.needed > _MAX_COPIED:
            return None
        self.remarks.append(f"{path} is copied from {self._snapshot.node_name(node)}")
        return await self._volume(path, "", node, measurement)

    async def _volume(self, original: str, part: str, node: str, measurement: Measurement) -> TrialVolume:
        key = (part, "") if part else (original, node)
        if key not in self._volumes:
            name = f"{REHEARSAL_PREFIX}{self._token}-{len(self._volumes) + 1}"
            destination = f"{await self._directory(name, node)}/file" if measurement.is_file else name
            self._volumes[key] = TrialVolume(
                name=name, node=node, original=original, part=part, destination=destination
            )
            self._sizes[name] = measurement
        return self._volumes[key]

    async def _mount(self, volume: TrialVolume, raw: Spec, inner: str = "") -> Spec:
        """Before Docker 26, only a bind mount can show one file or directory of a volume."""
        if inner:
            key = (volume.part, "")
            self._volumes[key] = replace(volume, inner=(*volume.inner, inner))
            return {"Type": "bind", "Source": await self._directory(volume.name, volume.node) + inner}
        if volume.destination != volume.name:
            return {"Type": "bind", "Source": volume.destination}
        mount = self._volume_mount(volume.name, raw)
        assign(mount["VolumeOptions"], "Subpath", nested(raw, "VolumeOptions", "Subpath"))
        return mount

    def _volume_mount(self, name: str, raw: Spec) -> Spec:
        """The engine fills an empty volume from the image, which it does not do for a host path."""
        no_copy = raw.get("Type") == "bind" or bool(nested(raw, "VolumeOptions", "NoCopy"))
        options = {"NoCopy": no_copy, "Labels": {REHEARSAL_LABEL: self._token}}
        return {"Type": "volume", "Source": name, "VolumeOptions": options}

    async def _directory(self, volume: str, node: str) -> str:
        if node not in self._roots:
            self._roots[node] = nested(await self._engines[node].call("GET", "/info"), "DockerRootDir")
        return posixpath.join(self._roots[node], "volumes", volume, "_data")
