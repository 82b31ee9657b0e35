"""Builds the fixes that several causes need."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Sequence
from dataclasses import replace

from backends.change.cli.value_types import write_record
from backends.change.service.mounts import show_mount
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why import process
from backends.diagnosis.why.case import Case
from backends.model import MountSpec, Node, Snapshot
from backends.model.spec import Spec
from backends.state.constraints import matching_nodes
from backends.state.data.stores import local_data
from backends.state.placement import placement
from backends.util import quoting
from backends.util.redaction.patterns import redacted_arguments, redacted_value


def set_variable(case: Case, name: str, value: str, *others: str) -> Fix:
    """An empty or secret value becomes a placeholder."""
    if value and (value.startswith("/run/secrets/") or redacted_value(name, value) == value):
        return case.update(*others, "--env-add", f"{name}={value}")
    return case.update(*others, "--env-add", f"{name}=VALUE", placeholders=("VALUE",))


def command_text(words: Sequence[str]) -> str:
    """The value of ``--args`` or ``--entrypoint``. Double quotes stay readable inside a shell's single quotes."""
    escaped = (re.sub(r'["\\]', r"\\\g<0>", word) for word in words)
    return " ".join(word if quoting.quote(word) == word else f'"{word}"' for word in escaped)


def set_command(case: Case, words: Sequence[str], *others: str) -> Fix:
    """``words`` is a changed ``process.command``. There is no fix if they hold a secret."""
    if redacted_arguments(words) != list(words):
        return NO_FIX
    command = process.command(case)
    entrypoint = command[: len(command) - len(process.arguments(case))]
    if tuple(words[: len(entrypoint)]) == entrypoint:
        return case.update(*others, "--args", command_text(words[len(entrypoint) :]))
    return case.update(*others, "--entrypoint", command_text(words), "--args", "")


def as_script(words: Sequence[str]) -> str:
    """Joins words that were meant for a shell, so that it interprets their operators and variables."""
    return " ".join(quoting.quote(word) if " " in word else word for word in words)


def mount_fields(case: Case, mount: MountSpec) -> Spec:
    """Empty if the service has this mount, but its options cannot be read."""
    new = {} if mount in case.service.mounts else {"Type": mount.type, "Source": mount.source, "Target": mount.target}
    existing = (each for each in process.spec(case).get("Mounts") or () if each.get("Target") == mount.target)
    return next(existing, new)


def change_mount(case: Case, mount: Spec, placeholders: tuple[str, ...] = (), **changes: object) -> Fix:
    if not mount:
        return NO_FIX
    removal = ("--mount-rm", mount["Target"]) if "Target" in changes else ()
    return case.update(*removal, "--mount-add", show_mount(mount | changes), placeholders=placeholders)


def remount(case: Case, mount: MountSpec, **changes: object) -> Fix:
    """Adds a mount, or changes it and keeps its other options."""
    return change_mount(case, mount_fields(case, mount), (), **changes)


def _attachment(case: Case, file: process.AttachedFile, changes: dict[str, object]) -> str:
    options: dict[str, object] = {"source": file.name, "target": file.path}
    if (old := case.file(file.path)) and old.exists and (old.uid, old.gid, old.mode) != (0, 0, 0o444):
        options |= {"uid": old.uid, "gid": old.gid, "mode": f"{old.mode:04o}"}
    return write_record([f"{key}={value}" for key, value in (options | changes).items()])


def reattach(case: Case, file: process.AttachedFile, **changes: object) -> Fix:
    """Changes the options of a config or secret, and keeps the others. Removing it drops all of its targets."""
    uses = (one for one in process.attached_files(case).values() if (one.kind, one.name) == (file.kind, file.name))
    values = [_attachment(case, one, changes if one == file else {}) for one in uses]
    fix = case.update(
        f"--{file.kind}-rm", file.name, *(word for value in values for word in (f"--{file.kind}-add", value))
    )
    placeholders = tuple(word for word in ("UID", "GID", "NEW_NAME") if word in changes.values())
    return Fix((replace(fix.steps[0], placeholders=placeholders),))


def on_file(case: Case, mount: MountSpec, path: str, effect: FixEffect, *action: str) -> Fix:
    """Acts on a file in a mount with ``find``, which follows no symbolic link that a container has put in the path."""
    source = posixpath.normpath(process.host_path(case, mount))
    file = posixpath.normpath(f"{source}/{posixpath.relpath(path, mount.target)}")
    pattern = re.sub(r"[*?[\\]", r"\\\g<0>", file)
    return Fix.of(effect, "find", source, "-path", pattern, "-not", "-type", "l", *action).on(case.node)


def _strands_data(case: Case, present: str) -> bool:
    """``present`` is a source that the new node has."""
    return any(one.source != present for one in local_data(case.service, case.snapshot))


def pin_to(case: Case, nodes: Sequence[Node], present: str = "") -> Fix:
    """Pins the service to one of ``nodes`` that its constraints allow, unless that could leave data behind."""
    if case.service.mode.is_global or _strands_data(case, present):
        return NO_FIX
    fitting = placement(case.service, Snapshot(nodes={node.id: node for node in nodes})).fitting
    return case.update("--constraint-add", f"node.hostname=={fitting[0].hostname}") if fitting else NO_FIX


def move(case: Case, constraint: str, present: str = "") -> Fix:
    """Replaces conflicting constraints on a node's identity and role, unless they keep the service with its data."""
    old = [each for each in case.service.constraints if re.match(r"\s*node\.(role|hostname|id)\b", each)]
    if _strands_data(case, present) and any("node.role" not in each for each in old):
        return NO_FIX
    wanted = matching_nodes(case.snapshot.nodes.values(), [constraint])
    old = [each for each in old if not matching_nodes(wanted, [each])]
    fix = case.update(*(word for each in old for word in ("--constraint-rm", each)), "--constraint-add", constraint)
    warning = f"Data in local volumes and bind mounts stays on {case.node}."
    return fix.warned(warning) if _strands_data(case, "") else fix


def stop_first(case: Case, *more: str) -> Fix:
    """Only a pending task needs ``--force``. With a crashing one, Swarm may start a third task and pause again."""
    flags = ["--update-order", "stop-first", *more]
    if (rollback := case.service.rollback_config) and rollback.order == "start-first":
        flags += "--rollback-order", "stop-first"
    fix = case.update(*flags)
    return fix.warned("Each replica is then down briefly during an update.")
