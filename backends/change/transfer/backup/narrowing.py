"""Decides which part of a backup a restore uses: ``--data-only``, ``--service``, ``--volume`` and ``--path``."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.cli.flags import OptionSet
from backends.change.service.check import checked_service
from backends.change.stack.revisions import references
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.backup.service_copies import mounted_among
from backends.change.transfer.restore_scope import RestoreScope, Subtree
from backends.model import STACK_LABEL
from backends.model.spec import nested
from backends.nodes.volumes.script import STAGING_PREFIX
from backends.util.wording import listing


def narrowed(manifest: Manifest, options: OptionSet) -> RestoreScope:
    """Raises ``BadCommand``."""
    stacks = {nested(spec, "Labels", STACK_LABEL) for spec in manifest.services.values()}
    stacks |= {manifest.name, *(part.labels.get(STACK_LABEL) for part in manifest.parts)}
    prefixes = sorted(f"{stack}_" for stack in stacks if stack)
    paths: dict[str, str] = {}
    if names := options.values("service"):
        manifest = _of_services(manifest, [_named("service", name, manifest.services, prefixes) for name in names])
        paths = _inner_paths(manifest.parts, _mounted_names(manifest))
    if names := options.values("volume"):
        known = {each.name for part in manifest.parts for each in (part, *part.inner)}
        wanted = {_named("volume", name.rstrip("/"), known, prefixes) for name in names}
        parts = [part for part in manifest.parts if wanted & {each.name for each in (part, *part.inner)}]
        manifest = replace(manifest, parts=tuple(parts))
        paths = _inner_paths(parts, wanted)
    if "path" in options:
        paths = _chosen_paths(manifest.parts, paths, options.text("path"))
    has_specs = not (options.flag("data-only") or "volume" in options or "path" in options)
    if not (has_specs or manifest.parts):
        raise refuse(f"The backup has no data for {listing(list(manifest.services)) or manifest.name}", "data-only")
    subtrees = {part: Subtree(path) for part, path in paths.items()}
    return RestoreScope(manifest=manifest, has_specs=has_specs and bool(manifest.services), subtrees=subtrees)


def _named(noun: str, name: str, known: Collection[str], prefixes: Sequence[str]) -> str:
    for candidate in (name, *(prefix + name for prefix in prefixes)):
        if candidate in known:
            return candidate
    raise refuse(f"The backup has no {noun} {name} to restore", noun, did_you_mean(name, known))


def _of_services(manifest: Manifest, names: Collection[str]) -> Manifest:
    specs = {name: spec for name, spec in manifest.services.items() if name in names}
    networks = {each["Target"] for spec in specs.values() for each in nested(spec, "TaskTemplate", "Networks") or ()}
    configs = {entry.get("ConfigName") for spec in specs.values() for _, entry in references(spec)}
    return replace(
        manifest,
        services=specs,
        parts=tuple(part for part in manifest.parts if specs.keys() & set(part.users)),
        networks={name: body for name, body in manifest.networks.items() if name in networks},
        configs={name: body for name, body in manifest.configs.items() if name in configs},
    )


def _mounted_names(manifest: Manifest) -> set[str]:
    saved = [each.name for part in manifest.parts for each in (part, *part.inner)]
    services = [checked_service(spec).service for spec in manifest.services.values()]
    return {name for service in services for mount in service.mounts for name in mounted_among(saved, mount, service)}


def _inner_paths(parts: Sequence[BackupPart], wanted: Collection[str]) -> dict[str, str]:
    """A host path that lies inside another one is saved with it, but is restored alone if only it is wanted."""
    paths = {}
    for part in parts:
        names = sorted(inner.name for inner in part.inner if inner.name in wanted)
        if part.name in wanted or not names:
            continue
        if posixpath.commonpath(names) != names[0]:
            message = f"{listing(names)} are saved as parts of {part.name}"
            raise refuse(message, "volume", "restore one at a time with --volume, or all of it")
        paths[part.path] = posixpath.relpath(names[0], part.name)
    return paths


def _chosen_paths(parts: Sequence[BackupPart], inner: Mapping[str, str], text: str) -> dict[str, str]:
    names = sorted({part.name for part in parts})
    if len(names) > 1:
        raise refuse("--path needs one volume", "volume", f"add --volume with one of {listing(names, 8)}")
    paths = {}
    for part in parts:
        if part.is_file:
            raise refuse(f"{part.name} is a single file", "path", "leave out --path")
        root = posixpath.join(part.name, inner.get(part.path, "")).rstrip("/")
        relative = text.removeprefix(f"{root}/") if part.kind == "bind" else text
        paths[part.path] = posixpath.join(inner.get(part.path, ""), checked_path(relative))
    return paths


def checked_path(text: str) -> str:
    """Returns a normalized path below a volume's root. Raises ``BadCommand``."""
    names = [name for name in text.split("/") if name not in ("", ".")]
    if not names or ".." in names or "\0" in text or names[0].startswith(STAGING_PREFIX):
        raise refuse(
            f"'{text}' is not a path inside a volume", "path", "name a file or directory, such as uploads/a.png"
        )
    return "/".join(names)
