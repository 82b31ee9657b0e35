"""Compares two specs of a service, and describes each change and its effect on running tasks.

Also merges the edits of two people who changed the same service.

The effects follow swarmkit's ``IsTaskDirty`` (``manager/orchestrator/task.go``). A task is replaced if the task
template or the endpoint spec changed. If only the placement changed, a task keeps running as long as its node meets the
new constraints.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from backends.change.cli.numbers import show_cpus, show_duration, show_size
from backends.change.differences import FieldChange, field_changes
from backends.change.plan_summary import ChangedValue, Effect
from backends.change.service.mounts import show_mount_option
from backends.change.service.parts import CONTAINER, Path
from backends.change.service.ports import show_port
from backends.change.service.task_parts import resource_kind
from backends.model import STACK_LABEL
from backends.model.base import PINNED_LABEL
from backends.model.spec import Spec, nested, target_of
from backends.util.redaction import HIDDEN, SecretValues, redacted, secrets_of
from backends.util.redaction.values import FINGERPRINTS_LABEL
from backends.util.wording import listing, short_image, truncate_at_difference


def _port_key(value: Any) -> str:
    published = value.get("PublishedPort") or 0
    number = published or f"to {value.get('TargetPort', 0)}"
    return f"{number}/{value.get('Protocol', 'tcp')}" + ("" if value.get("PublishMode") != "host" else " host")


def _reference_key(name: str) -> Callable[[Any], str]:
    return lambda value: f"{value.get(name, '')} {nested(value, 'File', 'Name') or ''}".strip()


#: Lists whose members are identified by a key; all other lists are compared in order.
_KEYED: Mapping[Path, Callable[[Any], str]] = {
    (*CONTAINER, "Env"): lambda value: str(value).partition("=")[0],
    (*CONTAINER, "Mounts"): target_of,
    (*CONTAINER, "Secrets"): _reference_key("SecretName"),
    (*CONTAINER, "Configs"): _reference_key("ConfigName"),
    (*CONTAINER, "Ulimits"): lambda value: str(value.get("Name", "")),
    (*CONTAINER, "Hosts"): lambda value: " ".join(str(value).split()),
    **{(*CONTAINER, key): str for key in ("Groups", "CapabilityAdd", "CapabilityDrop")},
    **{(*CONTAINER, "DNSConfig", key): str for key in ("Nameservers", "Search", "Options")},
    ("TaskTemplate", "Networks"): target_of,
    ("Networks",): target_of,
    ("TaskTemplate", "Placement", "Constraints"): str,
    ("TaskTemplate", "Resources", "Reservations", "GenericResources"): resource_kind,
    ("EndpointSpec", "Ports"): _port_key,
}


def keyed(path: Path, values: Any) -> dict[str, Any] | None:
    """Converts a list in a service spec to a dict, so that entries can be compared by name. For example, the ``Env``
    list ``["A=1"]`` becomes ``{"A": "A=1"}``.

    ``path`` is the list's location in the spec. Returns ``None`` if its entries have no unique names.
    """
    key = _KEYED.get(path)
    if key is None or not isinstance(values, list):
        return None
    try:
        by_key = {key(value): value for value in values}
    except AttributeError:
        return None
    return by_key if len(by_key) == len(values) else None


def fields(spec: Spec) -> dict[Path, Any]:
    """Flattens a service spec into a dict from field path (a tuple of keys) to value.

    A list entry that has a unique name is keyed by that name. For example, the path of ``DEBUG=1`` ends in ``("Env",
    "DEBUG")``. Empty objects and lists are omitted.
    """
    return dict(_fields(spec, ()))


def _fields(value: Any, path: Path) -> Iterator[tuple[Path, Any]]:
    members = value if isinstance(value, dict) else keyed(path, value)
    if members is None:
        if value not in (None, [], {}):
            yield path, value
    elif isinstance(value, dict):
        for key, member in members.items():
            yield from _fields(member, (*path, key))
    else:
        for key, member in members.items():
            yield (*path, key), member


#: Effects of changes on running tasks, by path prefix; the first match wins.
_EFFECTS: tuple[tuple[Path, Effect], ...] = (
    (("TaskTemplate", "Placement"), Effect.MOVES),
    (("TaskTemplate",), Effect.RESTARTS),
    (("EndpointSpec",), Effect.RESTARTS),
    (("Networks",), Effect.RESTARTS),
    ((), Effect.NONE),
)


@dataclass(frozen=True)
class _Comparison:
    """Two versions of a service spec, and other objects that may reveal which of their values are secrets."""

    specs: tuple[Spec, Spec]
    related: tuple[object, ...]

    @cached_property
    def secrets(self) -> SecretValues:
        return secrets_of(*self.specs, *self.related)

    def redacted_key(self, parent: Path, key: str) -> str:
        """Redacts the key of a list's entry, which may be the entire entry."""
        return redacted({parent[-1]: key}, self.secrets)[parent[-1]] if parent in _KEYED else key

    @cached_property
    def redacted_fields(self) -> list[dict[Path, Any]]:
        old, new = (fields(redacted(spec, self.secrets)) for spec in self.specs)
        return [_without_unidentified(old, new), _without_unidentified(new, old)]


def _without_unidentified(spec: dict[Path, Any], other: dict[Path, Any]) -> dict[Path, Any]:
    """If only ``other`` has fingerprints, drops each field of ``spec`` in which ``other`` alone hides a secret."""
    if FINGERPRINTS in spec or FINGERPRINTS not in other:
        return spec
    return {path: value for path, value in spec.items() if HIDDEN in str(value) or HIDDEN not in str(other.get(path))}


@dataclass(frozen=True, slots=True)
class ServiceFieldChange(FieldChange):
    """A changed field of a service spec."""

    comparison: _Comparison = field(compare=False, repr=False)

    @property
    def effect(self) -> Effect:
        """Whether this change restarts the service's tasks, may move them, or leaves them running."""
        return next(effect for prefix, effect in _EFFECTS if self.path[: len(prefix)] == prefix)

    def label(self, networks: Mapping[str, str] | None = None) -> str:
        """Returns a readable name for the changed field, such as ``env LOG_LEVEL``. ``networks`` maps network IDs to
        names.
        """
        parent = self.path[:-1]
        return path_label((*parent, self.comparison.redacted_key(parent, self.path[-1])), networks)

    @property
    def values(self) -> tuple[str, str]:
        """The old and new value formatted for display, with secrets redacted; empty if absent."""
        old, new = (
            "" if value is None else _format_value(self.path, shown[self.path]) if self.path in shown else HIDDEN
            for value, shown in zip((self.before, self.after), self.comparison.redacted_fields, strict=True)
        )
        return old, new


def changes(before: Spec, after: Spec, *related: object) -> tuple[ServiceFieldChange, ...]:
    """Returns the fields that differ between two service specs, in the order in which they appear.

    The secrets of the ``related`` Docker objects are also redacted when a change is displayed.
    """
    comparison, found = _Comparison((before, after), related), field_changes(fields(before), fields(after))
    return tuple(ServiceFieldChange(change.path, change.before, change.after, comparison) for change in found)


def strongest_effect(spec_changes: Iterable[ServiceFieldChange]) -> Effect:
    """Returns the most disruptive effect that the changes have on tasks: ``RESTARTS``, ``MOVES`` or ``NONE``."""
    effects = {change.effect for change in spec_changes}
    return next((e for e in (Effect.RESTARTS, Effect.MOVES) if e in effects), Effect.NONE)


REPLICAS = ("Mode", "Replicated", "Replicas")
REPLICA_COUNTS = (REPLICAS, ("Mode", "ReplicatedJob", "TotalCompletions"))
#: Labels by path prefix; the longest match wins, and the rest of the path is appended.
_LABELS: Mapping[Path, str] = {
    ("Name",): "name",
    ("Labels",): "label",
    ("UpdateConfig",): "update",
    ("RollbackConfig",): "rollback",
    **dict.fromkeys(REPLICA_COUNTS, "replicas"),
    ("Mode", "ReplicatedJob", "MaxConcurrent"): "max concurrent",
    ("EndpointSpec", "Mode"): "endpoint mode",
    ("EndpointSpec", "Ports"): "port",
    ("TaskTemplate", "ForceUpdate"): "force-update counter",
    ("TaskTemplate", "Networks"): "network",
    ("TaskTemplate", "RestartPolicy"): "restart",
    ("TaskTemplate", "LogDriver", "Name"): "log driver",
    ("TaskTemplate", "LogDriver", "Options"): "log option",
    ("TaskTemplate", "Placement", "Constraints"): "constraint",
    ("TaskTemplate", "Placement", "MaxReplicas"): "replicas per node",
    ("TaskTemplate", "Placement", "Preferences"): "placement preferences",
    ("TaskTemplate", "Placement", "Platforms"): "platforms",
    ("TaskTemplate", "Resources", "Limits", "NanoCPUs"): "CPU limit",
    ("TaskTemplate", "Resources", "Limits", "MemoryBytes"): "memory limit",
    ("TaskTemplate", "Resources", "Limits", "Pids"): "process limit",
    ("TaskTemplate", "Resources", "Reservations", "NanoCPUs"): "CPU reservation",
    ("TaskTemplate", "Resources", "Reservations", "MemoryBytes"): "memory reservation",
    ("TaskTemplate", "Resources", "Reservations", "GenericResources"): "generic resource",
    CONTAINER: "",
    (*CONTAINER, "Image"): "image",
    (*CONTAINER, "Args"): "command",
    (*CONTAINER, "Command"): "entrypoint",
    (*CONTAINER, "Dir"): "workdir",
    (*CONTAINER, "TTY"): "tty",
    (*CONTAINER, "Env"): "env",
    (*CONTAINER, "Mounts"): "mount",
    (*CONTAINER, "Secrets"): "secret",
    (*CONTAINER, "Configs"): "config",
    (*CONTAINER, "Ulimits"): "ulimit",
    (*CONTAINER, "Hosts"): "host entry",
    (*CONTAINER, "Groups"): "group",
    (*CONTAINER, "CapabilityAdd"): "capability",
    (*CONTAINER, "CapabilityDrop"): "dropped capability",
    (*CONTAINER, "DNSConfig", "Nameservers"): "DNS server",
    (*CONTAINER, "DNSConfig", "Search"): "DNS search domain",
    (*CONTAINER, "DNSConfig", "Options"): "DNS option",
    (*CONTAINER, "Sysctls"): "sysctl",
    (*CONTAINER, "Labels"): "container label",
    (*CONTAINER, "Healthcheck"): "health",
    (*CONTAINER, "Healthcheck", "Test"): "health command",
}


def path_label(path: Path, networks: Mapping[str, str] | None = None) -> str:
    """Returns a readable label for the path of a service spec field, such as ``env LOG_LEVEL``.

    ``networks`` maps network IDs to names.
    """
    for length in range(len(path), 0, -1):
        noun = _LABELS.get(path[:length])
        if noun is not None:
            prefix, rest = path[:length], " ".join(path[length:])
            if prefix == ("TaskTemplate", "Networks"):
                rest = (networks or {}).get(rest, rest)
            elif prefix[-1] in ("Configs", "Secrets"):  # the key is "NAME TARGET", and the target defaults to the name
                rest = " ".join(dict.fromkeys(rest.split(" ")))
            elif prefix[-1] == "Labels":
                rest = ".".join(path[length:])
            elif prefix[-1] in ("ContainerSpec", "UpdateConfig", "RollbackConfig", "RestartPolicy", "Healthcheck"):
                rest = _spaced(rest)
            return f"{noun} {rest}".strip()
    return ".".join(path)


def _spaced(name: str) -> str:
    """Splits a CamelCase name into lowercase words: ``MaxFailureRatio`` becomes ``max failure ratio``."""
    text = "".join(
        f" {c.lower()}" if c.isupper() and i and not name[i - 1].isupper() else c for i, c in enumerate(name)
    )
    return text if text.isupper() else text[:1].lower() + text[1:]


#: Changed values longer than this are trimmed to the part that differs.
_LONG_VALUE = 60
#: Spec paths of the image, and of the platforms that the docker CLI looks up for that image.
IMAGE, PLATFORMS = (*CONTAINER, "Image"), ("TaskTemplate", "Placement", "Platforms")
FINGERPRINTS = ("Labels", FINGERPRINTS_LABEL)
#: Spec paths that are not shown as changes: values derived from others, and the counter that ``--force`` increments.
_DERIVED = frozenset(
    {
        PLATFORMS,
        FINGERPRINTS,
        ("TaskTemplate", "ForceUpdate"),
        ("Labels", "com.docker.stack.image"),
        ("Labels", PINNED_LABEL),
    }
)


def changed_values(
    spec_changes: Iterable[ServiceFieldChange], networks: Mapping[str, str], by_hand: Container[Path] = ()
) -> tuple[ChangedValue, ...]:
    """Converts the differences between two service specs to rows for display, with secrets redacted.

    Derived fields are omitted, such as the platforms, which come from the image. ``by_hand`` holds the paths of the
    fields that were changed manually since the stack was last deployed. The rows of those fields are flagged.
    """
    shown = [change for change in spec_changes if change.path[:3] not in _DERIVED]
    added = {_mount_of(change, change.after): change for change in shown if change.before is None}
    replaced = {
        change.path: added[mount]
        for change in shown
        if change.after is None and (mount := _mount_of(change, change.before)) and mount in added
    }
    values = []
    for change in (each for each in shown if each not in replaced.values()):
        new = replaced.get(change.path)
        value = _changed_value(change, networks) if new is None else _new_version(change, new)
        values.append(replace(value, path=change.path, manually_changed=change.path in by_hand))
    return tuple(values)


def _mount_of(change: ServiceFieldChange, entry: Any) -> tuple[str, ...]:
    """Identifies the file as which a secret or config is mounted, so that a removed entry can be paired with its
    replacement.

    ``entry`` is the old or the new value of ``change``. The result has three items: ``Secrets`` or ``Configs``, the
    file's name, and its permissions. The result is empty if ``entry`` is not a mounted secret or config.
    """
    is_file = change.path[2:3] in (("Secrets",), ("Configs",)) and nested(entry, "File")
    return (change.path[2], str(entry["File"].get("Name")), _format_file(entry)) if is_file else ()


def _new_version(removed: ServiceFieldChange, added: ServiceFieldChange) -> ChangedValue:
    """Describes the replacement of a secret or config by another one that is mounted as the same file."""
    noun = removed.path[2].removesuffix("s")
    label = f"{noun.lower()} {removed.before['File'].get('Name')}"
    old, new = (str(entry.get(f"{noun}Name")) for entry in (removed.before, added.after))
    phrase = f"{old} → {new}"
    return ChangedValue(label, old, new, removed.effect, f"{label}: {phrase}.", phrase=phrase)


def reordered_values(before: Spec, after: Spec) -> tuple[ChangedValue, ...]:
    """Reports the lists in the container spec, such as ``Env``, in which only the order of entries changed.

    Such a change is shown to the user because it restarts the service's tasks.
    """
    rows, comparison = [], _Comparison((before, after), ())
    for path in _KEYED:
        old, new = (keyed(path, nested(spec, *path)) or {} for spec in (before, after))
        if path[:2] == CONTAINER and old == new and list(old) != list(new):
            label = f"order of {path_label(path)}"
            was, now = (", ".join(comparison.redacted_key(path, key) for key in keys) for keys in (old, new))
            rows.append(ChangedValue(label, was, now, Effect.RESTARTS, f"The {label} changes."))
    return tuple(rows)


def _changed_value(change: ServiceFieldChange, networks: Mapping[str, str]) -> ChangedValue:
    label, (old, new) = change.label(networks), _format_pair(change)
    if old == new and HIDDEN not in old and None not in (change.before, change.after):
        old, new = change.values  # the difference is in a detail that is normally omitted
    if change.before is None:
        link, phrase = " is", f"added: {new}" if new and not label.endswith(f" {new}") else "added"
    elif change.after is None:
        link, phrase = " is", f"removed (was {old})" if old and not label.endswith(f" {old}") else "removed"
    else:
        short_old, short_new = truncate_at_difference(old, new, _LONG_VALUE)
        link, phrase = ":", f"{short_old or 'empty'} → {short_new or 'empty'}"
    return ChangedValue(
        label, old, new, change.effect, f"{label}{link} {phrase}.", removed=change.after is None, phrase=phrase
    )


def _format_pair(change: ServiceFieldChange) -> tuple[str, str]:
    values, path = (change.before, change.after), change.path
    if path[-1] == "Image":
        old, new = (str(value or "") for value in values)
        # Show digests only if nothing else differs.
        show = short_image if short_image(old) != short_image(new) else _with_digest
        return show(old), show(new)
    if "Networks" in path:
        return _attached(change.before), _attached(change.after)
    if path[2:3] in (("Secrets",), ("Configs",)):
        return _format_file(change.before), _format_file(change.after)
    return change.values


def _with_digest(reference: str) -> str:
    name, _, digest = reference.partition("@sha256:")
    return f"{name} {digest[:12]}".strip()


def _attached(value: Any) -> str:
    aliases = value.get("Aliases") if isinstance(value, dict) else None
    return "" if value is None else f"as {listing(aliases)}" if aliases else "attached"


def _format_file(value: Any) -> str:
    """Formats the mode and owner of a mounted secret or config, such as ``mode 444, owner 0:0``.

    The name and mount path are left out, because the caller shows them separately.
    """
    file = value.get("File") if isinstance(value, dict) else None
    return f"mode {int(file.get('Mode') or 0):o}, owner {file.get('UID')}:{file.get('GID')}" if file else ""


#: Numeric fields that are shown with a unit.
_UNITS: Mapping[str, Callable[[int], str]] = {
    **dict.fromkeys(("Delay", "Monitor", "Window", "StopGracePeriod"), show_duration),
    **dict.fromkeys(("Interval", "Timeout", "StartPeriod", "StartInterval"), show_duration),
    "MemoryBytes": show_size,
    "NanoCPUs": show_cpus,
}


def _format_value(path: Path, value: Any) -> str:
    """Formats a spec value on one line, without redacting secrets."""
    if value is None:
        return ""
    if path[:-1] == (*CONTAINER, "Env"):
        return str(value).partition("=")[2]
    if path[:-1] == ("EndpointSpec", "Ports"):
        return show_port(value)
    if path[:-1] == (*CONTAINER, "Mounts") and isinstance(value, dict):
        return _format_mount(value)
    if isinstance(value, int) and path and path[-1] in _UNITS:
        return _UNITS[path[-1]](value)
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, dict):
        return ", ".join(f"{key} {_format_value((), member)}".strip() for key, member in value.items())
    if isinstance(value, list):
        return " ".join(_format_value((), member) for member in value)
    return str(value)


def _format_mount(mount: Spec) -> str:
    """Formats a mount as ``data:/path:ro``, followed by its other options."""
    rest = dict(mount)
    kind, source, target = (rest.pop(key, "") for key in ("Type", "Source", "Target"))
    text = f"{source}:" * bool(source) + str(target) + ":ro" * bool(rest.pop("ReadOnly", False))
    options = [
        show_mount_option(path, value) or f"{path[-1]} {_format_value((), value)}"
        for path, value in fields(rest).items()
        if path[-1] != STACK_LABEL
    ]
    return ", ".join((text if source and kind in ("", "volume", "bind") else f"{kind or 'volume'} {text}", *options))


_ABSENT = object()


def merge(base: Spec, mine: Spec, theirs: Spec) -> Spec:
    """Does a three-way merge of service specs. ``mine`` and ``theirs`` are both edited versions of ``base``.

    If both changed the same field, ``mine`` wins.

    List entries are matched by key: environment variables by name, ports by published port, mounts by target. A merged
    list keeps the order that it has in ``theirs``. Entries that ``mine`` added go at the end.
    """
    merged: Spec = copy.deepcopy(_merged((), base, mine, theirs))
    return merged


def _merged(path: Path, base: Any, mine: Any, theirs: Any) -> Any:
    if mine == theirs or base == mine:
        return theirs
    if base == theirs:
        return mine
    if isinstance(mine, dict) and isinstance(theirs, dict) and (isinstance(base, dict) or base is _ABSENT):
        return _members(path, base if isinstance(base, dict) else {}, mine, theirs)
    lists = [keyed(path, [] if value is _ABSENT else value) for value in (base, mine, theirs)]
    if None in lists:
        return mine
    return list(_members(path, *(members or {} for members in lists)).values())


def _members(path: Path, *specs: dict[str, Any]) -> dict[str, Any]:
    _, mine, theirs = specs
    merged = {
        key: _merged((*path, key), *(members.get(key, _ABSENT) for members in specs))
        for key in dict.fromkeys((*theirs, *mine))
    }
    return {key: value for key, value in merged.items() if value is not _ABSENT}
