"""Checks that the profiles, networks, volumes, secrets, configs and dependencies used in a Compose project exist.

Compose's own consistency check is turned off, because it rejects some files that ``docker stack deploy`` accepts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from typing import Any

import yaml

from backends.change.cli.file_types import RESOURCES
from backends.change.cli.flag_error import BadCommand, FlagError, closest, did_you_mean
from backends.change.compose.locator import KeyLocator
from backends.change.stack.compose_file import file_error
from backends.change.stack.interpolation import estimated
from backends.change.stack.yaml_tree import entries, member, members, text_of
from backends.change.stack_change import FileNote
from backends.util.wording import listing


def profiles_of(name: str, written: KeyLocator) -> list[str]:
    return [
        estimated(text_of(entry), place.source.scope.estimates)
        for place in written.places("services", name, "profiles")
        for entry in entries(place.value)
    ]


def check_profiles(profiles: Sequence[str], model: Mapping[str, Any], written: KeyLocator) -> None:
    known = {profile for name in written.names("services") for profile in profiles_of(name, written)}
    known |= {profile for service in model["services"].values() for profile in service.get("profiles", ())}
    for profile in profiles:
        if profile != "*" and profile not in known:
            fix = did_you_mean(profile, known) or "leave it out: the project has no profiles"
            raise BadCommand(FlagError(f"No service has the profile {profile}", "profile", suggestion=fix))
    if not model["services"]:
        if known:
            fix = f"choose a profile: {listing(sorted(known), 6)}"
            raise BadCommand(FlagError("Every service has a profile, and none is active", "profile", suggestion=fix))
        fix = 'add a service under "services:"'
        raise BadCommand(file_error("The project has no services", fix, written("services")))


def _referenced(service: Mapping[str, Any], kind: str) -> Iterator[tuple[str | int, str]]:
    """Yields the resources of one type that a Compose service uses.

    ``kind`` is the type: ``networks``, ``volumes``, ``secrets`` or ``configs``. Each result is a (position, resource
    name) pair. The position is the key or list index under which the service lists the resource.
    """
    if kind == "networks":
        yield from ((name, name) for name in service.get(kind, ()))
        return
    for index, entry in enumerate(service.get(kind, ())):
        if entry.get("source") and (kind != "volumes" or entry.get("type") == "volume"):
            yield index, entry["source"]


def check_resources(model: Mapping[str, Any], written: KeyLocator) -> None:
    errors = []
    for name, service in model["services"].items():
        for kind in RESOURCES:
            declared = model.get(kind, {})
            for step, target in _referenced(service, kind):
                if target not in declared and (kind, target) != ("networks", "default"):
                    near = closest(target, declared)
                    fix = f"did you mean {near}?" if near else f"declare {target} in the top-level {kind}"
                    message = f"{name} uses the {kind[:-1]} {target}, which is not declared"
                    position = written("services", name, kind, step)
                    errors.append(file_error(message, fix, position))
    if errors:
        raise BadCommand(*errors)


def drop_unused_resources(model: dict[str, Any], inactive: Sequence[str], written: KeyLocator) -> None:
    """Removes the networks, volumes, secrets and configs that are used only by services whose profile is not active.

    Resources that no service uses at all are kept, because ``docker stack deploy`` keeps them too.
    """
    for kind in RESOURCES:
        unused = {"default"} if kind == "networks" and not written.places(kind, "default") else set()
        for place in (place for name in inactive for place in written.places("services", name, kind)):
            unused |= set(members(place.value))
            unused |= {text_of(member(entry, "source") or entry).partition(":")[0] for entry in entries(place.value)}
        for name in unused - {
            target for service in model["services"].values() for _, target in _referenced(service, kind)
        }:
            model.get(kind, {}).pop(name, None)
        if not model.get(kind):
            model.pop(kind, None)


def resolve_dependencies(model: dict[str, Any], inactive: Sequence[str], written: KeyLocator) -> list[FileNote]:
    """Removes invalid ``depends_on`` entries from a Compose project, and returns a note about each removed entry.

    An entry is invalid if it names a missing service, names a service whose profile is inactive, or forms a cycle.

    An invalid entry in the long (mapping) syntax raises ``BadCommand`` instead, unless it has ``required: false``. The
    short (list) syntax is never an error, because ``docker stack deploy`` accepts and ignores it.
    """
    services, notes = model["services"], list[FileNote]()

    def is_strict(name: str, other: str) -> bool:
        places = written.places("services", name, "depends_on", other)
        is_long = any(isinstance(place.value, yaml.MappingNode) for place in places)
        return is_long and services[name]["depends_on"][other].get("required", True)

    def drop(name: str, other: str, problem: str, fix: str) -> None:
        position = written("services", name, "depends_on", other)
        if is_strict(name, other):
            raise BadCommand(file_error(f"{name} depends on {other}, {problem}", fix, position))
        if written.places("services", name, "depends_on", other):
            notes.append(FileNote(f"{name}: depends_on", f"has no effect for {other}, {problem}", position))
        del services[name]["depends_on"][other]
        if not services[name]["depends_on"]:
            del services[name]["depends_on"]

    for name, service in services.items():
        for other in [other for other in service.get("depends_on", ()) if other not in services]:
            if other in inactive:
                fix = f"activate the profile {next(iter(profiles_of(other, written)), '')}, or add required: false"
                drop(name, other, "whose profile is not active", fix)
            else:
                drop(name, other, "which is not a service", did_you_mean(other, set(services) - {name}) or "remove it")
    while True:
        try:
            TopologicalSorter({name: service.get("depends_on", ()) for name, service in services.items()}).prepare()
        except CycleError as error:
            cycle = error.args[1][::-1]
            name, other = min(pairwise(cycle), key=lambda edge: is_strict(*edge))
            drop(name, other, f"which creates a cycle: {' → '.join(cycle)}", "remove one of these dependencies")
        else:
            return notes
