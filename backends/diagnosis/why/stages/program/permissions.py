"""Files that a program may not read or write."""

from __future__ import annotations

import posixpath
import re
from pathlib import PurePosixPath

from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.log.errors import last_records
from backends.diagnosis.why.queries import ContainerFile
from backends.diagnosis.why.stages.program.log import LogRule, path_in
from backends.model import MountSpec
from backends.util.quoting import command_line
from backends.util.wording import short_image

#: Paths on a node whose owner or mode no fix changes.
_SYSTEM = (
    r"/*(home(/[^/]+)?|root|mnt|media|opt|srv|tmp|var(/(tmp|cache))?"
    r"|(s?bin|boot|dev|etc|lib\w*|proc|sys|usr|(var/)?run|var/(lib|log|spool)|.*/\.ssh)\b.*)?"
)
_FAILED_TO = r"(fail\w*|cannot|can.?t|could ?n.t|could not|unable|error)( to)?"
_NOT_WRITTEN = rf"{_FAILED_TO} (creat|writ|sav|mkdir|mak|open.* for writing)"
_READ, _READ_WRITE = 4, 6


def _is_system(case: Case, mount: MountSpec) -> bool:
    """A directory that is named after the service, such as /var/lib/grafana, is its own."""
    source = posixpath.normpath(mount.source)
    named = re.match(r"/var/l(?:ib|og)/(?!docker|containerd|journal)([a-z]+)", source)
    is_own = named and named[1] in re.findall("[a-z]+", f"{case.service.name} {case.service.image.rpartition('/')[2]}")
    return mount.type == "bind" and not is_own and bool(re.fullmatch(_SYSTEM, source))


def _may_change_owner(case: Case, mount: MountSpec, file: ContainerFile | None) -> bool:
    """Not if the files are those of the system, of a package on the node, or of a service with another user."""
    own = case.service
    others = (one for one in case.snapshot.services.values() if (one.user or one.image) != (own.user or own.image))
    written = (each.source for one in others if one.id != own.id for each in one.mounts if not each.read_only)
    is_shared = any(process.is_within(source, mount.source) for source in written)
    may_be_packaged = mount.source.startswith(("/var/lib/", "/var/log/")) and (file is None or file.uid)
    return not (mount.read_only or is_shared or may_be_packaged or _is_system(case, mount))


def _read_only(case: Case, match: re.Match[str]) -> Explanation | None:
    written, cause = path_in(match), Cause.READ_ONLY
    path = case.absolute(written)
    if file := process.attached_files(case).get(path):
        advice = f"Attach it at another path, and let the entry point copy it to {path}."
        return Explanation(cause, f"the program changes {path}, but {file} is read-only", (), NO_FIX, advice, True)
    if path.startswith(("/proc/", "/sys/")) or "sysctl" in match.string:
        how = "Swarm ignores privileged. Set it with --sysctl-add" if case.in_swarm else "Set it with --sysctl"
        advice = f"{how} or on the node, and not in the program."
        return Explanation(cause, "the program sets a kernel parameter, which a container may not do", advice=advice)
    mount = process.mount_at(case, path)
    volumes = [one for one in case.service.mounts if one.read_only and not _is_system(case, one)]
    if not written and not mount and len(volumes) == 1 and not case.service.read_only:
        mount, path = volumes[0], volumes[0].target
    if mount and mount.read_only:
        message = f"the program writes to {path}, but {process.mount_name(mount)} is mounted read-only"
        if _is_system(case, mount):
            return Explanation(cause, message, advice="Make it write to a volume instead.", confirmed=True)
        fix = fixes.remount(case, mount, ReadOnly=False).warned("The program can then change these files.")
        return Explanation(cause, message, (), fix, confirmed=True)
    if (mount and written) or not case.service.read_only:
        return None
    fix = case.update("--read-only=false").warned("The program can then change all of its container's files.")
    message = f"the program writes to {written or 'a file'}, but the root file system is read-only"
    # A tmpfs would reveal only the next of the directories that the program needs.
    advice = f"To keep it read-only, mount a tmpfs or volume at {posixpath.dirname(path)} and wherever else it writes."
    return Explanation(cause, message, (), fix, advice if path.count("/") > 1 else "", True)


def _granted(case: Case, file: ContainerFile, ids: tuple[int | None, int]) -> int:
    """Returns the three mode bits that apply to the user."""
    in_group = file.gid == ids[1] or str(file.gid) in (process.spec(case).get("Groups") or ())
    return file.mode >> (6 if file.uid == ids[0] else 3 if in_group else 0) & 7


def _obstacle(case: Case, path: str, ids: tuple[int | None, int], needed: int) -> tuple[str, ContainerFile] | None:
    """Returns the file or parent directory whose mode stops the user. If ``needed`` is 0, only the owner passes."""
    names = [str(name) for name in (path, *PurePosixPath(path).parents[:-1])][:8]
    files = [(name, file) for name in names if (file := case.file(name)) and file.exists]
    for depth, (name, file) in reversed(list(enumerate(files))):
        wanted = 1 if depth else needed
        if wanted & ~_granted(case, file, ids) if wanted else file.uid != ids[0]:
            return name, file
    return None


def _denied(case: Case, match: re.Match[str]) -> Explanation | None:
    written = path_in(match) or _socket_path(case, match)
    if not written and not re.search(r"(?i)\bfile|director|\bdir\b|readonly database|access rights", match.string):
        return None
    return _lacking_permission(case, written, 0 if match["owner"] else _READ_WRITE)


def _socket_path(case: Case, match: re.Match[str]) -> str:
    """Some servers name their socket only in the next message."""
    if "socket" not in match.string.lower():
        return ""
    following = case.records[case.records.index(case.record_with(match.string)) + 1 :][:1]
    named = (re.search(r"socket\b", record.head) for record in following)
    return next((path_in(one) for one in named if one), "")


def _not_written(case: Case, match: re.Match[str]) -> Explanation | None:
    return _confirmed_lack(case, path_in(match), _READ_WRITE)


def _not_read(case: Case, match: re.Match[str]) -> Explanation | None:
    return _confirmed_lack(case, path_in(match), _READ)


def unwritable(case: Case, written: str) -> Explanation | None:
    """Checks the owner and mode of a path whatever the error says, if the program has just failed to write."""
    has_failed = any(re.search(_NOT_WRITTEN, record.head, re.I) for record in last_records(case.records))
    return _confirmed_lack(case, written, _READ_WRITE) if has_failed else None


def _confirmed_lack(case: Case, written: str, access: int) -> Explanation | None:
    explanation = _lacking_permission(case, written, access) if written else None
    return explanation if explanation and explanation.confirmed else None


def _lacking_permission(case: Case, written: str, access: int) -> Explanation | None:
    """``access`` has the mode bits that the user needs, or is 0 if it must be the owner."""
    uid, gid = process.user_ids(case)
    path, user = case.absolute(written), "the program's user" if uid is None else f"user {uid}"
    attached, mount = process.attached_files(case).get(path), process.data_mount(case, written)
    if mount and not attached and not process.mount_at(case, path):
        path = mount.target
    needed = _READ if attached or (mount and mount.read_only) else access
    obstacle = _obstacle(case, path, (uid, gid), needed)
    is_refuted = not obstacle and case.file(path) and (mount or attached or path.count("/") > 1)
    if is_refuted or not (written or mount) or path.startswith(("/dev/", "/proc/", "/sys/")) or uid == 0:
        return None
    path, file = obstacle or (path, None)
    evidence: tuple[str, ...] = (
        (f"{path} has the owner {file.uid}:{file.gid} and the mode {file.mode:04o}.",) if file else ()
    )
    confirmed, cause, advice = bool(file and uid), Cause.PERMISSION_DENIED, ""
    if attached:
        fix = fixes.reattach(case, attached, uid=uid or "UID", mode="0400")
        return Explanation(cause, f"{user} may not read {attached}", evidence, fix, _finding_uid(case, fix), confirmed)
    message = f"{user} lacks permission for {f'{process.mount_name(mount)} on {case.node}' if mount else path}"
    message += f", which user {file.uid} owns" if file else ""
    if mount and mount.type == "tmpfs":
        fix = fixes.remount(
            case, mount, TmpfsOptions=fixes.mount_fields(case, mount).get("TmpfsOptions", {}) | {"Mode": 0o1777}
        )
    elif mount and mount.filesystem.startswith(("nfs", "cifs")):
        fix, advice = NO_FIX, "Set the owner on the file server. NFS maps root to nobody unless it has no_root_squash."
    elif mount and _may_change_owner(case, mount, file) and (source := process.host_path(case, mount)):
        if uid and file and not file.is_directory and not _granted(case, file, (uid, gid)) & _READ:
            fix = _open_file(case, mount, path, file, uid)
        else:
            fix = _open_mount(case, mount, source, path, file, uid)
        others = (one for one in case.service.mounts if one != mount and one.type == "bind" and one.holds_data)
        evidence += tuple(f"If it also writes to {one.source}, that needs the same owner." for one in others)
    elif mount and file and file.gid and needed and file.mode >> 3 & needed == needed:
        fix = case.update("--group-add", file.gid).warned(f"The program gets the access of group {file.gid}.")
    else:
        owner = file.uid if file else 0
        fix = case.update("--user", owner).warned(f"The program runs as {f'user {owner}' if owner else 'root'}.")
        fix = fix if uid or not case.config else NO_FIX
        advice = "" if mount else f"It is safer to make {user} the owner of {path} in the Dockerfile."
    return Explanation(cause, message, evidence, fix, advice or _finding_uid(case, fix), confirmed)


def _open_file(case: Case, mount: MountSpec, path: str, file: ContainerFile, uid: int) -> Fix:
    """Gives the user one file of a mount."""
    if file.uid == uid:
        return fixes.on_file(case, mount, path, FixEffect.FILE_MODE, "-exec", "chmod", "u+rw", "{}", "+")
    fix = fixes.on_file(case, mount, path, FixEffect.FILE_OWNER, "-exec", "chown", str(uid), "{}", "+")
    return fix.warned("The file's present owner may lose access.")


def _open_mount(
    case: Case, mount: MountSpec, source: str, path: str, file: ContainerFile | None, uid: int | None
) -> Fix:
    """Gives the user a whole mount. ``file`` is the obstacle at ``path``, if it is known."""
    warning = f"Other users of {source} may lose access."
    if file and file.uid == uid:
        return Fix.of(FixEffect.FILE_MODE, "chmod -R u+rwX", source).on(case.node).warned(warning)
    fix = Fix.of(FixEffect.FILE_OWNER, "chown -R", uid or "UID", source, placeholders=() if uid else ("UID",))
    may_be_empty = file is None or path == mount.target
    must_be_empty = re.search("postgres|mysql", mount.target)
    if mount.type == "volume" and may_be_empty and not must_be_empty:
        fix = Fix.chain(Fix.of(FixEffect.KEEP_VOLUME_OWNER, "mkdir -p", f"{source}/.keep"), fix)
        warning += " .keep is there because Docker resets the owner of an empty volume at each start."
    return fix.on(case.node).warned(warning)


def _finding_uid(case: Case, fix: Fix) -> str:
    if "UID" not in fix.placeholders:
        return ""
    user = case.service.user.partition(":")[0]
    command = command_line("docker run --rm --entrypoint id", short_image(case.service.image), "-u", *user.split())
    more = "" if user else " (if that prints 0, append the name of the program's user)"
    return f"To find UID, run on {case.node}: {command}{more}"


def _user_refused(case: Case, match: re.Match[str]) -> Explanation:
    user = "postgres" if re.search("(?i)initdb|postgres", match.string) else "UID"
    who = f"user {match[1]}, who is not in the image's /etc/passwd" if match[1] else "root"
    fix = case.update("--user", user, placeholders=("UID",) * (user == "UID"))
    return Explanation(
        Cause.USER_REFUSED, f"the program refuses to run as {who}", (), fix, "That user must own its data."
    )


def _too_open(case: Case, match: re.Match[str]) -> Explanation | None:
    path = case.absolute(path_in(match))
    file, mount, fix = case.file(path), process.mount_at(case, path), NO_FIX
    if path == "/" or (file and not file.mode & 0o077):
        return None
    if attached := process.attached_files(case).get(path):
        uid = process.user_ids(case)[0]
        program = (case.service.command or case.config.get("Entrypoint") or ("",))[0]
        may_drop_root = uid is None and (not case.config or program not in ("", *process.SHELLS))
        owner = uid or (file and file.uid) or ("UID" if may_drop_root else 0)
        fix = fixes.reattach(case, attached, uid=owner, mode="0400")
    elif mount and not _is_system(case, mount) and process.host_path(case, mount):
        fix = fixes.on_file(case, mount, path, FixEffect.FILE_MODE, "-exec", "chmod", "go=", "{}", "+")
    message = (
        f"the program refuses {attached or path}, because its mode{f' {file.mode:04o}' if file else ''} is too open"
    )
    advice = f"It must belong to the program's user, with no access for others. {_finding_uid(case, fix)}".strip()
    return Explanation(Cause.MODE_TOO_OPEN, message, (), fix, advice, bool(file))


LOG_RULES: tuple[LogRule, ...] = (
    (r"read-only file ?system|write a readonly database|no usable temporary directory|[:,] ?(?-i:erofs)\b", _read_only),
    (
        r'"root" execution of|(?:can ?|must )not (?:be )?run (?:\w+ )?as root|look up effective user ID (\d+)',
        _user_refused,
    ),
    (
        r"too open|group or world access|has invalid permissions|by (the )?owner only|only be writable by the owner"
        r"|must have file permissions|not be world.(writ|read)able",
        _too_open,
    ),
    (
        r"permission denied|AccessDeniedException|not (writ|read)e?able|access rights to"
        r"|read-?only (directory|database)|\b(?-i:eacces)\b"
        r"|unable to open database file|(?P<owner>operation not permitted|wrong ownership|must be owned by)",
        _denied,
    ),
)
#: For errors that no other rule knows.
LAST_RULES: tuple[LogRule, ...] = ((_NOT_WRITTEN, _not_written), (f"{_FAILED_TO} (open|read|load|access)", _not_read))
