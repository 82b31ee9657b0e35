"""File systems that are full."""

from __future__ import annotations

from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.queries import InspectQuery
from backends.diagnosis.why.usage import Disk, DisksQuery
from backends.model import Kind, MountSpec
from backends.model.spec import nested
from backends.util.wording import size

_MIB = 1 << 20
#: A disk with more bytes available is not full.
FULL_BYTES = 64 * _MIB
#: Bytes with which a disk still counts as full once a write has failed. A database frees the file that did not fit.
_LEFT_AFTER_FAILURE = 1024 * _MIB


def writable_targets(case: Case) -> tuple[str, ...]:
    mounts = [
        mount.target for mount in case.service.mounts if mount.holds_data or not (mount.source or mount.read_only)
    ]
    return (*mounts, *(() if case.service.read_only else ("/",)))


def writable_disks(case: Case) -> tuple[Disk, ...] | None:
    """Of a running task; ``None`` if unknown."""
    return case.ask(DisksQuery(case.task.node_id, case.task.container_id, writable_targets(case)))


def space_text(disk: Disk) -> str:
    inodes = ", but no free inode" * bool(disk.inodes and not disk.free_inodes)
    return f"{disk.target} has {size(disk.available)} of {size(disk.size)} free{inodes}"


def nearly_full(case: Case, target: str) -> Explanation | None:
    """Checks the mount point of a running task that has logged a lack of space."""
    disk = next((one for one in writable_disks(case) or () if one.target == target and one.size), None)
    if disk is None:
        return full(case, process.mount_at(case, target), (), is_sure=False)
    has_inodes = disk.free_inodes or not disk.inodes
    if has_inodes and disk.available > min(_LEFT_AFTER_FAILURE, disk.size / 2):
        return None
    return full(case, process.mount_at(case, target), (f"{space_text(disk)}.",), is_sure=True)


def full(case: Case, mount: MountSpec | None, evidence: tuple[str, ...], *, is_sure: bool) -> Explanation:
    """``mount`` is ``None`` for the container's own files."""
    source = process.host_path(case, mount) if mount else "/var/lib/docker"
    message = f"the disk that holds {process.mount_name(mount) if mount else 'the containers'} on {case.node} is full"
    fix = Fix.of(FixEffect.DOCKER, "docker image prune -f").on(case.node).warned("Deletes the untagged images.")
    fix = NO_FIX if mount and (mount.type == "bind" or not source or _has_own_device(case, mount)) else fix
    advice = f"Free space on the file system of {source or (mount and mount.target)}, or enlarge it."
    return Explanation(Cause.NO_SPACE, message, evidence, fix, advice, is_sure)


def full_unsaid(case: Case) -> Explanation | None:
    """Looks at the data of a task that has failed. A program that maps its files dies without naming the reason."""
    sources = {each.get("Destination"): each.get("Source") for each in case.container.get("Mounts") or ()}
    for mount in case.service.mounts if case.task.failed else ():
        if mount.holds_data and (source := sources.get(mount.target)):
            disk = process.host_disk(case, source)
            if disk and disk.percent_used["blocks"] == 100 and disk.available < FULL_BYTES:
                evidence = (f"{mount.target} has {size(disk.available)} free.",)
                return full(case, mount, evidence, is_sure=bool(case.logged("SIGBUS|Bus error")))
    return None


def _has_own_device(case: Case, mount: MountSpec) -> bool:
    """Deleting images frees no space there. The spec does not say so if the volume was created beforehand."""
    volume = case.ask(InspectQuery(case.task.node_id, Kind.VOLUME, mount.source))
    return bool(nested(volume or {}, "Options", "device"))


def full_tmpfs(case: Case, mount: MountSpec) -> Explanation:
    options = fixes.mount_fields(case, mount).get("TmpfsOptions") or {}
    shm_size = nested(case.container, "HostConfig", "ShmSize") or 64 * _MIB
    limit = options.get("SizeBytes", 0) if mount in case.service.mounts else shm_size
    message = f"the tmpfs {mount.target} is full{f' at {size(limit)}' if limit else ''}"
    fix = fixes.remount(case, mount, TmpfsOptions=options | {"SizeBytes": max(4 * limit, 1024 * _MIB)})
    advice = "Swarm ignores shm_size." if mount.target == "/dev/shm" and case.in_swarm else ""
    return Explanation(Cause.TMPFS_FULL, message, (), fix if limit else NO_FIX, advice, bool(limit))
