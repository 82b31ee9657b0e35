"""Data directories that a program refuses to use."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from backends.change.cli.image_reference import name_and_tag
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.queries import RunningContainersQuery
from backends.diagnosis.why.stages.program.log import LogRule, path_in
from backends.model import MountSpec
from backends.model.storage import is_shared
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import short_image

#: Tells a lock on files from one on a table or an account, if a message has no path.
_FILE_LOCK = r"(?i)file|director|\.(pid|lock)\b|ibdata|database is locked|node lock|temporarily unavailable"


def _holders(case: Case, mount: MountSpec) -> Iterator[Explanation]:
    """Yields whatever may write to the same files. One with another image may be only a backup."""

    def overlaps(source: str) -> bool:
        return source != "/" and (process.is_within(source, mount.source) or process.is_within(mount.source, source))

    def held(holder: str, image: str, fix: Fix, advice: str = "") -> Explanation:
        is_sure = name_and_tag(short_image(image))[0] == name_and_tag(short_image(case.service.image))[0]
        message, evidence = f"{process.mount_name(mount)} is locked by {holder}", ("Both have this mount.",)
        return Explanation(Cause.DATA_LOCKED, message, evidence, fix if is_sure else NO_FIX, advice, is_sure)

    for service in sorted(case.snapshot.services.values(), key=lambda service: service.id != case.service.id):
        if "{{" in mount.source or not any(overlaps(one.source) and not one.read_only for one in service.mounts):
            continue
        for task in process.rivals(case, service):
            if task.node_id != case.task.node_id and not is_shared(mount.driver, mount.filesystem):
                if mount.type == "bind":
                    holder = f"{relations(case.snapshot).task_name(task)}, if their nodes share that path"
                    yield held(holder, "", NO_FIX, "If they do, run only one of the two. If not, the lock is stale.")
            elif service.id != case.service.id and not case.in_swarm:
                continue  # the loop over the containers finds it
            elif service.id != case.service.id:
                advice = f"Give one of the two a volume of its own. If {service.name} takes no lock, the lock is stale."
                yield held(f"the service {service.name}", service.image, NO_FIX, advice)
            elif task.slot != case.task.slot:
                yield held("another replica", service.image, case.update("--replicas", 1))
            else:
                holder = "the old task, which a start-first update keeps running"
                yield held(holder, service.image, fixes.stop_first(case))
    for other in case.ask(RunningContainersQuery(case.task.node_id)) or ():
        is_other = other.id != case.task.container_id and not (other.task_id and case.in_swarm)
        if is_other and any(overlaps(one.name or one.source) and not one.read_only for one in other.mounts):
            fix = Fix.of(FixEffect.DOCKER, "docker stop", other.name).warned(f"{other.name} stops serving.")
            fix = NO_FIX if other.task_id else fix
            advice = "Only one of the two can use the data."
            yield held(f"the container {other.name} on {case.node}", other.image, fix.on(case.node), advice)


def _locked(case: Case, match: re.Match[str]) -> Explanation | None:
    path, cause = path_in(match), Cause.DATA_LOCKED
    mount = process.data_mount(case, path)
    if not (mount and mount.holds_data and (path or re.search(_FILE_LOCK, match.string))):
        return None
    if holder := max(_holders(case, mount), key=lambda one: one.confirmed, default=None):
        return holder
    if case.is_examined:  # the running program may hold the lock itself
        return None
    name = process.mount_name(mount)
    path = posixpath.normpath(posixpath.join(mount.target, path))
    # The kernel releases a lock when its holder ends, so this errno means that the holder is alive.
    is_held = "temporarily unavailable" in match.string
    is_held |= case.health.running > 0 and case.service.is_rolled_back  # the file now belongs to the restored task
    if is_held or not re.search(r"(?i)[./](pid|lock|lck)$", path):
        advice = process.unknown_holder(case, command_line("docker ps --filter", f"volume={mount.source}"))
        return Explanation(cause, f"{name} is locked by another process", advice=advice)
    if ((file := case.file(path)) and not file.exists) or process.mount_at(case, path) != mount:
        return None
    message, cause = f"a stale {posixpath.basename(path)} is left in {name} on {case.node}", Cause.STALE_LOCK
    if not process.host_path(case, mount):
        return Explanation(cause, message, advice=f"If nothing else uses this data, delete {path}.")
    fix = fixes.on_file(case, mount, path, FixEffect.DELETE_FILE, "-delete")
    if case.ask(RunningContainersQuery(case.task.node_id)) is None:
        return Explanation(cause, message, advice=f"If no container on {case.node} uses this data, run there: {fix}")
    fix = fix.warned("If a process outside Docker still uses this data, a second one can corrupt it.")
    return Explanation(cause, message, ("No running task or container has this mount.",), fix, confirmed=bool(file))


def _other_version(case: Case, match: re.Match[str]) -> Explanation:
    mount, service = process.data_mount(case, ""), case.service
    version = (
        logged[1] if (logged := case.logged(r"(?:initialized by \w+ version|created with \w+) (\d+(?:\.\d+)*)")) else ""
    )
    directory = process.environment(case).get("PGDATA") or (mount.target if mount else "/")
    confirmed = bool(version) and process.text_of(case, f"{directory}/PG_VERSION").strip() == version
    image = service.previous_image if service.rollback_may_help else ""
    if version and (not image or (confirmed and not re.search(rf":{re.escape(version)}\b", image))):
        image = _with_version(service.image, version)
    fix = case.update("--image", image or "IMAGE", placeholders=() if image else ("IMAGE",))
    place = process.mount_name(mount) if mount else "the data directory"
    message = (
        f"{place} has data from {f'version {version}' if version else 'another version'}, which this image cannot read"
    )
    advice = "Run the version that wrote the data. To change versions, dump the data and restore it into a new volume."
    return Explanation(Cause.DATA_VERSION, message, (), fix, advice, confirmed)


def _with_version(image: str, version: str) -> str:
    """Empty unless the tag is a version, as in ``postgres:17-alpine``. Other tags say nothing about one."""
    reference = image.partition("@")[0]
    tag = name_and_tag(reference)[1]
    name = reference.removesuffix(f":{tag}")
    current = re.match(r"latest|[\d.]+|(?=alpine|bookworm|trixie)", tag)
    return f"{name}:{version}{tag[current.end() :]}" if current else ""


def _not_empty(case: Case, match: re.Match[str]) -> Explanation | None:
    if not (mount := process.data_mount(case, path_in(match))):
        return None
    if "initdb" in match.string:
        fix = fixes.set_variable(case, "PGDATA", f"{path_in(match) or mount.target}/pgdata")
    else:
        fix = fixes.set_command(case, (*process.command(case), f"--datadir={mount.target}/data"))
    message = f"a new database needs an empty directory, but {process.mount_name(mount)} has other files"
    return Explanation(Cause.DATA_NOT_EMPTY, message, (), fix.warned("Starts an empty database in a subdirectory."))


def _damaged_wal(case: Case, match: re.Match[str]) -> Explanation | None:
    if case.logged("backup_label"):  # an incomplete restore, for which PostgreSQL logs its own hint
        return None
    advice = (
        f"Stop it, copy its data on {case.node}, and restore a backup. Without one, run pg_resetwal on the data "
        "as its owner, with the same image. That can lose or corrupt recent changes, so then dump and reload it."
    )
    return Explanation(Cause.DATA_DAMAGED, "PostgreSQL's write-ahead log is damaged or missing", advice=advice)


LOG_RULES: tuple[LogRule, ...] = (
    (r"could not locate a valid checkpoint record", _damaged_wal),
    (
        r"(unable to|can.?t|cannot|could not|failed to) ((obtain|acquire|get) [\w ]{0,20})?lock|lock DB directory"
        r"|is locked|(used|in use|held) by another"
        r"|(lock|pid) ?file.* exists|\.(pid|lock)\b.* exists|already running|bogus data in lock|lock file .* is empty"
        r"|\block.*temporarily unavailable",
        _locked,
    ),
    (
        r"files are incompatible with server|can't handle RDB format version"
        r"|(invalid|wrong).* (featureCompatibility|mongod )version"
        r"|cannot (down|up)grade (a node )?from|invalid MySQL server (down|up)grade|unsupported redo log format"
        r"|upgrade after a crash is not supported",
        _other_version,
    ),
    (r"initdb.* exists but is not empty|data directory has files in it", _not_empty),
)
