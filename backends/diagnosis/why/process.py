"""The settings with which a task's process ran. Those from the image are known only if it can be inspected."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import NamedTuple

from backends.diagnosis.why.case import Case
from backends.diagnosis.why.queries import NodeOutputQuery
from backends.diagnosis.why.usage import Disk, UsersQuery
from backends.model import MountSpec, Service, Task
from backends.model.spec import Spec, mapping
from backends.state.relations import relations
from backends.util.wording import short_image

SHELLS = ("sh", "bash", "ash", "dash", "zsh")
_USER_CHANGE = re.compile(r"(?m)(?:\b(?:gosu|su-exec) +|--(?:user|reuid)[= ]|^[ \t]*user[ \t=]+)([a-z_][\w-]*)")
#: The programs that leave root without being told to, and the accounts that they take.
_USUAL_ACCOUNTS = (
    ("mosquitto", "mosquitto"),
    ("nginx", "nginx"),
    ("nginx", "nobody"),
    ("php-fpm", "www-data"),
    ("apache2", "www-data"),
)


class AttachedFile(NamedTuple):
    kind: str
    """``config`` or ``secret``."""
    name: str
    path: str

    def __str__(self) -> str:
        return f"the {self.kind} {self.name}"


def spec(case: Case) -> Spec:
    return case.task_spec.get("ContainerSpec") or {}


def environment(case: Case) -> dict[str, str]:
    return mapping((*(case.config.get("Env") or ()), *case.service.env))


def arguments(case: Case) -> tuple[str, ...]:
    return case.service.args or (() if case.service.command else tuple(case.config.get("Cmd") or ()))


def command(case: Case) -> tuple[str, ...]:
    return (*(case.service.command or case.config.get("Entrypoint") or ()), *arguments(case))


def script_index(words: Sequence[str]) -> int:
    """Returns the index of the word after ``sh -c``, or 0."""
    shells = (at for at, word in enumerate(words[:-2]) if posixpath.basename(word) in SHELLS)
    return next((at + 2 for at in shells if re.fullmatch("-[a-z]*c", words[at + 1])), 0)


def text_of(case: Case, path: str) -> str:
    return file.start.decode(errors="replace") if (file := case.file(path)) else ""


def user_ids(case: Case) -> tuple[int | None, int]:
    """Returns the UID, if known, and the GID. Many programs start as root, and then change their user."""
    user, _, group = (case.service.user or case.config.get("User") or "").partition(":")
    accounts = re.findall(r"(?m)^([^:\n]+):[^:\n]*:(\d+):(\d+)", text_of(case, "/etc/passwd"))
    if not user and case.is_examined:
        users = case.ask(UsersQuery(case.task.node_id, case.task.container_id)) or ()
        if ids := next((ids for ids in users if ids[0]), None):
            return ids
    if not user:
        words = re.findall("[a-z]+", short_image(case.service.image).replace("mariadb", "mysql"))
        user = environment(case).get("PUID") or next((name for name, _, _ in accounts if name in words), "")
        user = user or _user_after_root(case, [name for name, uid, _ in accounts if int(uid)])
    accounts.append(("nobody", "65534", "65534"))
    uid, gid = next((account[1:] for account in accounts if user in account[:2]), (user, "0"))
    return int(uid) if uid.isdecimal() else None, int(group if group.isdecimal() else gid)


def _user_after_root(case: Case, accounts: Sequence[str]) -> str:
    """Looks in the command, the script that it runs and the configs, and then for the program's usual account."""
    words = command(case)
    if not accounts or not words:
        return ""
    script = text_of(case, words[0] if "/" in words[0] else f"/usr/local/bin/{words[0]}")
    configs = (text_of(case, path) for path, file in attached_files(case).items() if file.kind == "config")
    text = "\n".join((" ".join(words), script if script.startswith("#!") else "", *configs))
    programs = (posixpath.basename(word) for word in " ".join(words).split())
    usual = (name for program in programs for start, name in _USUAL_ACCOUNTS if program.startswith(start))
    return next((name for name in (*_USER_CHANGE.findall(text), *usual) if name in accounts), "")


def rivals(case: Case, service: Service) -> list[Task]:
    """Returns a service's tasks that ran beside the failed one. An update or a rollback may have ended them since."""
    failed, config = case.task, service.update_config
    start, end = failed.created or 0.0, (failed.is_over and failed.since) or case.now

    def overlaps(task: Task) -> bool:
        is_same = (task.service_id, task.slot) == (failed.service_id, failed.slot)
        if (task.created or 0.0) >= (start if is_same else end):
            return False
        if task.state == "shutdown" and task.container_id:
            # Start-first stops the old task once the new one runs, which can be before its failure is reported.
            return (task.since or 0.0) > (start if is_same and config and config.order == "start-first" else end)
        return task.state in ("starting", "running")

    return list(filter(overlaps, relations(case.snapshot).tasks_of(service.id)))


def unknown_holder(case: Case, command: str) -> str:
    """Returns the advice for a lock or port whose holder is unknown, and so may be the service itself."""
    own = "If its own task is the holder, leave that running, and update with --update-order stop-first."
    finding = f"To find the holder, run on {case.node}: {command}"
    return f"{own} {finding}" if case.in_swarm else finding


def is_listed(capability: str, capabilities: Sequence[str]) -> bool:
    return any(name.upper().removeprefix("CAP_") in ("ALL", capability) for name in capabilities)


def attached_files(case: Case) -> dict[str, AttachedFile]:
    """By path."""
    kinds = (("secret", "/run/secrets", case.service.secrets), ("config", "/", case.service.configs))
    files = (AttachedFile(kind, name, posixpath.join(root, to)) for kind, root, pairs in kinds for name, to in pairs)
    return {file.path: file for file in files}


def mount_at(case: Case, path: str) -> MountSpec | None:
    mounts = [mount for mount in case.service.mounts if PurePosixPath(path).is_relative_to(mount.target)]
    return max(mounts, key=lambda mount: len(mount.target), default=None)


def data_mount(case: Case, path: str) -> MountSpec | None:
    """Like ``mount_at``. Databases log no path or a relative one, which is taken to be in the only writable mount."""
    mounts = [mount for mount in case.service.mounts if mount.holds_data]
    mounts = [mount for mount in mounts if mount.type == "volume"] or mounts
    only = mounts[0] if len(mounts) == 1 and not path.startswith("/") else None
    return mount_at(case, case.absolute(path)) or only


def mount_name(mount: MountSpec) -> str:
    return f"the {'bind mount' if mount.type == 'bind' else mount.type} {mount.source or mount.target}"


def host_path(case: Case, mount: MountSpec) -> str:
    """Returns where a mount's files are on the node; empty if they are not kept there between tasks."""
    if mount.type == "bind":
        return mount.source
    if not mount.source or mount.filesystem or mount.driver not in ("", "local"):
        return ""
    sources = {each.get("Destination"): each.get("Source") for each in case.container.get("Mounts") or ()}
    return sources.get(mount.target) or f"/var/lib/docker/volumes/{mount.source}/_data"


def is_within(source: str, other: str) -> bool:
    """Whether a volume name or host path is ``other``, or lies in it."""
    return bool(other) and PurePosixPath(posixpath.normpath(source)).is_relative_to(posixpath.normpath(other))


def host_disk(case: Case, path: str, *, with_inodes: bool = False) -> Disk | None:
    """Reads the file system of a path on the task's node; ``None`` if unknown. Its size omits what is root's alone.

    ``DisksQuery`` gives the same for a running task, whose paths on the node the user may be unable to enter.
    """

    def total_and_free(option: str) -> tuple[int, int]:
        output = case.ask(NodeOutputQuery(case.task.node_id, ("df", option, path)))
        counts = re.search(r" (\d+) +(\d+) +\d+% ", output or "")
        return (int(counts[1]) + int(counts[2]), int(counts[2])) if counts else (0, 0)

    blocks, free_blocks = total_and_free("-Pk")
    inodes, free_inodes = total_and_free("-Pi") if with_inodes else (0, 0)
    return Disk(path, False, blocks << 10, free_blocks << 10, inodes, free_inodes) if blocks else None
