"""Decides which mounts refer to data, and under which name."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from backends.model import MountSpec, Node, Service

_TEMPLATE = re.compile(r'\{\{-?\s*(?:\.([\w.]+)|index\s+\.Service\.Labels\s+"([^"]*)")\s*-?\}\}')
#: Sockets, and paths that belong to the node itself.
_NODE_PATH = re.compile(
    r"\.sock(et)?$|^/(etc|tmp|var/log|var/lib/docker/volumes|var/lib/docker)?$"
    r"|^/(dev|proc|sys|(var/)?run(?!/media/)|lib/modules|var/lib/docker/containers|var/log/journal"
    r"|etc/(localtime|timezone|hosts|hostname|resolv\.conf|machine-id|passwd|group|ssl/certs))(/|$)"
)


def expanded(text: str, service: Service, slot: int = 1, node: Node | None = None) -> str:
    """Fills in Swarm's templates, such as ``{{.Task.Slot}}``. Those whose value is unknown stay as they are."""
    if "{{" not in text:
        return text
    values = {"Service.Name": service.name, "Service.ID": service.id, "Task.Slot": str(slot)}
    if node is not None:
        values |= {"Node.ID": node.id, "Node.Hostname": node.hostname, "Task.Slot": str(slot or node.id)}
    return _TEMPLATE.sub(lambda m: values.get(m[1], m[0]) if m[1] else service.labels.get(m[2], ""), text)


def store_name(mount: MountSpec, service: Service | None = None, slot: int = 1, node: Node | None = None) -> str:
    """Returns the volume name or host path that ``mount`` gives a task.

    Empty if it is no store: a tmpfs, a socket, a system path, or a volume that is new for each task.
    """
    name = expanded(mount.source, service, slot, node) if service else mount.source
    if not name or "{{" in name or mount.type not in ("volume", "bind", "cluster"):
        return ""
    if mount.type == "bind" and _NODE_PATH.search(name := posixpath.normpath(name)):
        return ""
    return name


def named_mounts(service: Service) -> Iterator[tuple[str, MountSpec]]:
    """Yields the store names of all replicas, with their mounts. Names that depend on the node are left out."""
    for mount in service.mounts:
        replicas = 1 if not mount.is_per_slot else 0 if service.mode.is_global else service.replicas or 1
        for slot in range(1, replicas + 1):
            if name := store_name(mount, service, slot):
                yield name, mount
