"""Converts between ``--mount`` values, such as ``type=volume,source=data,target=/data``, and the Engine API's JSON.

Follows ``opts/mount.go`` in the docker/cli repository.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from backends.change.check_values import check_api_version
from backends.change.cli import numbers
from backends.change.cli.flag_error import BadValue, Example, part_of_value, refuse
from backends.change.cli.value_types import ValueType, read_record, write_record
from backends.change.diagnostic import Diagnostic
from backends.change.service.parts import CONTAINER, Build, FlagTexts, FlagValues, Path, parent
from backends.model.spec import Spec, assign, ensure_dict, nested

_BIND_RECURSIVE = {
    "enabled": "",
    "disabled": "NonRecursive",
    "writable": "ReadOnlyNonRecursive",
    "readonly": "ReadOnlyForceRecursive",
}
_OPTIONS = {"VolumeOptions": "volume", "ImageOptions": "image", "BindOptions": "bind", "TmpfsOptions": "tmpfs"}


def _octal(text: str) -> int:
    if not text or set(text) - set("01234567") or int(text, 8) >= 1 << 32:
        raise BadValue("invalid mode")
    return int(text, 8)


#: Keys that set one value: (path, parser, formatter).
_VALUES: Mapping[str, tuple[Path, Callable[[str], Any], Callable[[Any], str]]] = {
    "type": (("Type",), str.lower, str),
    "source": (("Source",), str, str),
    "target": (("Target",), str, str),
    "readonly": (("ReadOnly",), numbers.parse_bool, str),
    "consistency": (("Consistency",), str.lower, str),
    "bind-propagation": (("BindOptions", "Propagation"), str.lower, str),
    "bind-nonrecursive": (("BindOptions", "NonRecursive"), numbers.parse_bool, str),
    "bind-create-src": (("BindOptions", "CreateMountpoint"), numbers.parse_bool, str),
    "volume-nocopy": (("VolumeOptions", "NoCopy"), numbers.parse_bool, str),
    "volume-subpath": (("VolumeOptions", "Subpath"), str, str),
    "volume-driver": (("VolumeOptions", "DriverConfig", "Name"), str, str),
    "image-subpath": (("ImageOptions", "Subpath"), str, str),
    "tmpfs-size": (("TmpfsOptions", "SizeBytes"), numbers.parse_size, numbers.show_size),
    "tmpfs-mode": (("TmpfsOptions", "Mode"), _octal, "{:o}".format),
}
#: Keys that add a name and value to a map.
_MAPS: Mapping[str, Path] = {
    "volume-label": ("VolumeOptions", "Labels"),
    "volume-opt": ("VolumeOptions", "DriverConfig", "Options"),
}
_ALIASES = {"src": "source", "dst": "target", "destination": "target", "ro": "readonly"}
#: (``--mount`` option, path in the mount, minimum API version) for options whose version the CLI does not check.
_OPTIONS_SINCE: tuple[tuple[str, tuple[str, ...], str], ...] = (
    ("volume-subpath", ("VolumeOptions", "Subpath"), "1.45"),
    ("image-subpath", ("ImageOptions", "Subpath"), "1.48"),
    ("bind-recursive=disabled", ("BindOptions", "NonRecursive"), "1.40"),
    ("bind-create-src", ("BindOptions", "CreateMountpoint"), "1.42"),
    ("bind-recursive=writable", ("BindOptions", "ReadOnlyNonRecursive"), "1.44"),
    ("bind-recursive=readonly", ("BindOptions", "ReadOnlyForceRecursive"), "1.44"),
)
_TYPES_SINCE = {"cluster": "1.42", "image": "1.48"}
#: Keys of ``--mount``, for completion. ``bind-nonrecursive`` is still parsed, although CLI 29 rejects it.
MOUNT_KEYS = (*(key for key in _VALUES if key != "bind-nonrecursive"), "bind-recursive", *_MAPS)
#: Keys that need no value.
MOUNT_SWITCHES = ("readonly", "volume-nocopy", "bind-nonrecursive", "bind-create-src")
PROPAGATIONS = ("rprivate", "private", "rshared", "shared", "rslave", "slave")
MOUNT_TYPES = ("volume", "bind", "tmpfs", "npipe", "cluster")
"""Mount types allowed for services. The CLI also accepts ``image``, which only containers support."""


def parse_mount(value: str) -> Spec:
    """Parses a ``--mount`` value into the Docker API's mount object.

    A relative path, as in ``source=./data``, is not made absolute. Raises ``BadValue`` for invalid input.
    """
    mount: Spec = {"Type": "volume"}
    if not value.strip():
        raise BadValue("value is empty")
    for field in read_record(value.strip()):
        with part_of_value(field):
            _read(mount, field)
    _check(mount)
    return mount


def _read(mount: Spec, field: str) -> None:
    typed, separator, text = field.partition("=")
    if typed != typed.strip():
        raise BadValue(f"invalid option '{typed.strip()}' in '{field}': option should not have whitespace")
    if text != text.lstrip():
        raise BadValue(f"invalid value for '{typed}' in '{field.strip()}': value should not have whitespace")
    typed = typed.lower()
    key = _ALIASES.get(typed, typed)
    if not separator:
        if key not in MOUNT_SWITCHES:
            raise BadValue(f"invalid field '{field}' must be a key=value pair")
        text = "true"
    if key.startswith("volume-"):
        # Even an empty option creates its object.
        options = ensure_dict(mount, "VolumeOptions")
        if key == "volume-opt":
            ensure_dict(options, "DriverConfig")
        elif key == "volume-driver" and not text:
            return
    if key in _VALUES:
        path, read, _ = _VALUES[key]
        try:
            assign(parent(mount, path), path[-1], read(text))
        except BadValue:
            raise BadValue(f"invalid value for {typed}: {text}") from None
    elif key in _MAPS:
        name, _, value = text.partition("=")
        if name:
            ensure_dict(parent(mount, _MAPS[key]), _MAPS[key][-1])[name] = value
    elif key != "bind-recursive":
        raise BadValue(f"unknown option '{key}' in '{field}'")
    elif text not in _BIND_RECURSIVE:
        raise BadValue(f'invalid value for {key}: {text} (must be "enabled", "disabled", "writable", or "readonly")')
    elif _BIND_RECURSIVE[text]:
        ensure_dict(mount, "BindOptions")[_BIND_RECURSIVE[text]] = True


def _check(mount: Spec) -> None:
    kind = mount.get("Type")
    if not kind:
        raise BadValue("type is required")
    if not mount.get("Target"):
        raise BadValue("target is required")
    for key, name in _OPTIONS.items():
        if key in mount and kind != name:
            raise BadValue(f"cannot mix '{name}-*' options with mount type '{kind}'")
    bind = mount.get("BindOptions", {})
    for option, mode in (("ReadOnlyNonRecursive", "writable"), ("ReadOnlyForceRecursive", "readonly")):
        if bind.get(option) and not mount.get("ReadOnly"):
            raise BadValue(f"option 'bind-recursive={mode}' requires 'readonly' to be specified in conjunction")
    if bind.get("ReadOnlyForceRecursive") and bind.get("Propagation") != "rprivate":
        raise BadValue(
            "option 'bind-recursive=readonly' requires 'bind-propagation=rprivate' to be specified in conjunction"
        )


def check_versions(mount: Spec, api_version: str, flag: str) -> Iterator[Diagnostic]:
    """Yields an error for each mount type or option that the engine's API version is too old to support.

    Without this check, the engine would silently ignore most such options.
    """
    kind = str(mount.get("Type", ""))
    yield from check_api_version(f"type={kind}", _TYPES_SINCE.get(kind, ""), api_version, flag, "choose another type")
    for option, path, since in _OPTIONS_SINCE:
        if nested(mount, *path):
            yield from check_api_version(option, since, api_version, flag)


def show_mount(mount: Any) -> str:
    """Formats a mount as a ``--mount`` value, omitting settings that the flag cannot express."""
    fields = []
    for key, (path, _, show) in _VALUES.items():
        value = nested({"Type": "volume", **mount}, *path)
        if key == "bind-nonrecursive":
            fields += [
                f"bind-recursive={mode}" for mode, option in _BIND_RECURSIVE.items() if nested(mount, path[0], option)
            ]
        elif value or key == "target":
            fields.append(key if value is True else f"{key}={show(value or '')}")
    for key, path in _MAPS.items():
        fields += [f"{key}={name}={value}" for name, value in (nested(mount, *path) or {}).items()]
    return write_record(fields)


def show_mount_option(path: Path, value: Any) -> str:
    """Formats the field at ``path`` in a mount as an option of ``--mount``; empty if the flag has none for it."""
    for mode, option in _BIND_RECURSIVE.items():
        if path == ("BindOptions", option) and value:
            return f"bind-recursive={mode}"
    for key, (own_path, _, show) in _VALUES.items():
        if path == own_path:
            return key if value is True else f"{key}={show(value)}"
    return next((f"{key}={path[-1]}={value}" for key, own_path in _MAPS.items() if path[:-1] == own_path), "")


MOUNT = ValueType("mount", parse_mount, show_mount, Example("such as type=volume,source=data,target=/data"))


class MountPart:
    """Handles ``--mount``, ``--mount-add`` and ``--mount-rm``."""

    def create(self, build: Build, flag_values: FlagValues) -> None:
        assign(build.container, "Mounts", _absolute(flag_values["mount"], build))

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--mount-add`` and ``--mount-rm``. An added mount replaces any mount with the same target.

        The mounts are then sorted by source, as in the docker CLI. If no mount changed, the order is kept, because
        reordering would restart every task.
        """
        added = _absolute(flag_values.get("mount-add", ()), build)
        targets = [mount["Target"] for mount in added]
        if len(set(targets)) < len(targets):
            raise refuse("duplicate mount target", "mount-add", "use each target once")
        before = build.container.get("Mounts") or []
        removed = flag_values.get("mount-rm", ())
        after = [*added, *(mount for mount in before if mount.get("Target") not in targets)]
        after = [mount for mount in after if mount.get("Target") not in removed]
        if len(after) != len(before) or any(mount not in before for mount in after):
            after.sort(key=lambda mount: (mount.get("Source", ""), mount.get("Target", "")))
            assign(build.container, "Mounts", after)

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        return {"mount": [show_mount(mount) for mount in nested(spec, *CONTAINER, "Mounts") or ()]}


def _absolute(mounts: Iterable[Spec], build: Build) -> list[Spec]:
    """Returns the mounts with sources such as ``./data`` resolved against the working directory."""
    copies = [dict(mount) for mount in mounts]
    for mount in copies:
        if mount.get("Source", "").startswith("."):
            mount["Source"] = build.env.absolute(mount["Source"])
    return copies


MOUNTS = MountPart()
