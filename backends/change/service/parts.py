"""Converts between ``docker service`` flags and the fields of a service spec.

Defines the ``SpecPart`` interface and its general-purpose implementations. Each ``SpecPart`` handles one flag or a few
related ones.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Any, Protocol

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.value_types import cut
from backends.change.diagnostic import Diagnostic
from backends.model.spec import Spec, assign, ensure_dict, nested

#: Parsed values of the flags that were given, by flag name.
FlagValues = Mapping[str, Sequence[Any]]
#: Command-line values of ``service create`` flags, by flag name.
FlagTexts = Mapping[str, Sequence[str]]
Path = tuple[str, ...]
#: Paths to two frequently used objects in a service spec.
CONTAINER: Path = ("TaskTemplate", "ContainerSpec")
RESOURCES: Path = ("TaskTemplate", "Resources")


def parent(spec: Spec, path: Path) -> Spec:
    """Returns the nested dict at ``path[:-1]`` in ``spec``, creating missing levels."""
    for key in path[:-1]:
        spec = ensure_dict(spec, key)
    return spec


@dataclass(slots=True)
class Build:
    """A service spec that is being built from ``docker service create`` or ``update`` flags.

    Networks, secrets and configs are collected separately, by name. They are added to the spec later, once their IDs
    have been looked up.
    """

    spec: Spec
    env: CommandEnvironment
    updating: bool = False
    warnings: list[Diagnostic] = field(default_factory=list)
    """Warnings for the user, such as about flags that the docker CLI would silently ignore."""
    networks: list[Spec] = field(default_factory=list)
    """The networks to attach the service to, in command-line order. Each ``Target`` is still the name that the user
    typed, not yet a network ID.
    """
    networks_removed: list[str] = field(default_factory=list)
    references: dict[str, list[Spec]] = field(default_factory=lambda: {"secret": [], "config": []})
    """The secrets and configs to add to the service, under the keys ``secret`` and ``config``. Their IDs have not been
    looked up yet.
    """

    @property
    def task(self) -> Spec:
        """The spec's ``TaskTemplate``, created if missing."""
        return ensure_dict(self.spec, "TaskTemplate")

    @property
    def container(self) -> Spec:
        """The spec's ``TaskTemplate.ContainerSpec``, created if missing."""
        return ensure_dict(self.task, "ContainerSpec")

    def parent(self, path: Path) -> Spec:
        """Returns the nested dict at ``path[:-1]`` in the spec, creating missing levels."""
        return parent(self.spec, path)


class SpecPart(Protocol):
    """Converts a group of related docker flags to fields of a service spec, and back.

    The flags are those of ``docker service create`` and ``docker service update``.
    """

    def create(self, build: Build, flag_values: FlagValues) -> None:
        """Writes ``service create`` flags into the new service's spec. Not called if ``flag_values`` is empty."""
        ...

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``service update`` flags to an existing spec, leaving other fields unchanged. May raise
        ``BadCommand``.
        """
        ...

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        """Converts a service spec back to ``service create`` flags, such as ``{"hostname": ["db"]}``.

        Returns only the flags that this ``SpecPart`` handles. ``networks`` maps network IDs to names.
        """
        ...


def last(flag_values: FlagValues, flag: str, default: Any = None) -> Any:
    return flag_values[flag][-1] if flag in flag_values else default


def same_members(left: Sequence[Any], right: Sequence[Any]) -> bool:
    """Returns whether two lists have the same items, in any order.

    Callers use this to keep the existing order of a list in a service spec. Even a change of order would restart every
    task.
    """
    rest = list(right)
    for value in left:
        if value not in rest:
            return False
        rest.remove(value)
    return not rest


@dataclass(frozen=True)
class Scalar:
    """Handles a flag that sets a single field of a service spec."""

    flag: str
    path: Path
    show: Callable[[Any], str] = str
    send_empty: bool = False
    """Whether a zero, false or empty value is written to the spec instead of being omitted. This is needed for fields
    where Docker treats zero differently from unset, such as ``StopGracePeriod``.
    """
    lowered: bool = False
    """Whether the flag's value is converted to lower case in ``docker service create``. It is never converted in
    ``docker service update``.
    """

    def create(self, build: Build, flag_values: FlagValues) -> None:
        value = flag_values[self.flag][-1]
        self._put(build, value.lower() if self.lowered else value)

    def update(self, build: Build, flag_values: FlagValues) -> None:
        self._put(build, flag_values[self.flag][-1])

    def _put(self, build: Build, value: Any) -> None:
        if self.send_empty:
            build.parent(self.path)[self.path[-1]] = value
        else:
            assign(build.parent(self.path), self.path[-1], value)

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        value = nested(spec, *self.path)
        return {} if value is None or not (self.send_empty or value) else {self.flag: (self.show(value),)}


class Resource(Scalar):
    """Handles a flag for a resource limit or reservation, such as ``--limit-cpu``.

    Setting such a flag always creates both ``Limits`` and ``Reservations`` in the spec.
    """

    def _put(self, build: Build, value: Any) -> None:
        for key in ("Limits", "Reservations"):
            ensure_dict(ensure_dict(build.task, "Resources"), key)
        super()._put(build, value)


@dataclass(frozen=True, eq=False)
class Policy:
    """Converts between CLI flags and one nested object of a service spec, such as ``RestartPolicy``.

    If the spec lacks the object, setting one flag creates it, with defaults for the other fields.
    """

    path: Path
    defaults: Mapping[str, Any]
    fields: Mapping[str, tuple[str, Callable[[Any], str]]]
    """Maps each flag's name to the spec field that it sets, and to a function that formats the field's value for the
    command line.
    """
    kept: tuple[str, ...] = ()
    """The spec fields that are sent to Docker even when their value is zero, such as ``Parallelism``."""

    def create(self, build: Build, flag_values: FlagValues) -> None:
        parent = build.parent(self.path)
        if not isinstance(parent.get(self.path[-1]), dict):
            parent[self.path[-1]] = dict(self.defaults)
        policy = parent[self.path[-1]]
        for flag, (key, _) in self.fields.items():
            if flag in flag_values and key in self.kept:
                policy[key] = flag_values[flag][-1]
            elif flag in flag_values:
                assign(policy, key, flag_values[flag][-1])

    update = create

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        """Converts one object of a service spec, such as ``UpdateConfig``, back into CLI flags.

        Flags that have their default value are omitted. If that leaves no flags, one is kept, so that a service created
        from the flags still has the object.
        """
        policy = nested(spec, *self.path)
        if not isinstance(policy, dict):
            return {}
        texts: dict[str, Sequence[str]] = {}
        for flag, (key, show) in self.fields.items():
            default = self.defaults.get(key, 0)
            value = policy.get(key, "" if isinstance(default, str) else 0)
            if value != default:
                texts[flag] = (show(value),)
        if not texts:
            flag, (key, show) = next(iter(self.fields.items()))
            texts[flag] = (show(policy.get(key, self.defaults.get(key, 0))),)
        return texts


@dataclass(frozen=True)
class TextList:
    """Maps a repeatable flag, such as ``--constraint``, to a list of strings in a service spec."""

    flag: str
    path: Path
    siblings: tuple[str, ...] = ()
    """The other lists in the same spec object. For ``Nameservers`` in ``DNSConfig``, these are ``Options`` and
    ``Search``. When an update changes this list, they are sorted and deduplicated too.
    """

    def create(self, build: Build, flag_values: FlagValues) -> None:
        build.parent(self.path)[self.path[-1]] = list(flag_values[self.flag])

    def update(self, build: Build, flag_values: FlagValues) -> None:
        parent, key = build.parent(self.path), self.path[-1]
        before = parent.get(key) or ()
        values = [*before, *flag_values.get(f"{self.flag}-add", ())]
        removed = flag_values.get(f"{self.flag}-rm", ())
        after = _sorted(key, (v for v in (dict.fromkeys(values) if self.siblings else values) if v not in removed))
        if not same_members(before, after):
            assign(parent, key, after)
            for other in self.siblings:
                if parent.get(other):
                    parent[other] = _sorted(other, set(parent[other]))

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        return {self.flag: [str(value) for value in nested(spec, *self.path) or ()]}


def _sorted(key: str, values: Iterable[str]) -> list[str]:
    """Sorts the values of a list in a service spec. ``key`` is the list's field name.

    ``Nameservers`` are sorted by IP address, IPv4 first. Any other field is sorted as text.
    """
    texts = sorted(values)
    if key == "Nameservers":
        with suppress(ValueError):  # older engines store any text
            return sorted(texts, key=lambda text: (ip_address(text).version, int(ip_address(text))))
    return texts


@dataclass(frozen=True)
class TextMap:
    """Converts between a repeatable ``NAME=VALUE`` flag, such as ``--label``, and a map in a service spec. If a name is
    given twice, the last value wins.
    """

    flag: str
    path: Path
    send_empty: bool = False
    """Whether an empty map is sent instead of omitted, as for service labels."""

    def create(self, build: Build, flag_values: FlagValues) -> None:
        build.parent(self.path)[self.path[-1]] = dict(map(cut, flag_values[self.flag]))

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Updates a map in the service spec, such as its labels, from the ``-rm`` and ``-add`` flags.

        Removals such as ``--label-rm`` are applied before additions such as ``--label-add``.
        """
        parent, key = build.parent(self.path), self.path[-1]
        values = dict(parent.get(key) or {})
        for text in flag_values.get(f"{self.flag}-rm", ()):
            values.pop(cut(text)[0] if self.flag == "sysctl" else text, None)
        values.update(map(cut, flag_values.get(f"{self.flag}-add", ())))
        if not self.send_empty:
            assign(parent, key, values)
        elif values or parent.get(key) is not None:
            parent[key] = values

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        return {self.flag: [f"{name}={value}" for name, value in (nested(spec, *self.path) or {}).items()]}
