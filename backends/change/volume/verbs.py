"""Implements the ``docker volume`` commands, such as ``create``, ``rm`` and ``prune``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any

from backends.change.cli import value_types as types
from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.cli.flag_error import refuse
from backends.change.cli.flags import Flag, FlagTable, OptionSet, Section, Source, force_flag
from backends.change.cli.numbers import FALSE, TRUE
from backends.change.diagnostic import Diagnostic, error, warning
from backends.change.image.plan import on_node
from backends.change.image.removal import container_users
from backends.change.names import find_volume, node_of, not_found
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.pruning import (
    PRUNE,
    Prune,
    PruneFilter,
    check_filters,
    delete_each,
    fetch_inputs,
    matcher,
    prunes,
    removed_count,
)
from backends.change.request import MultiTargetRequest, Request
from backends.change.steps import Compiled, Recorder, removes
from backends.change.verb import CheckContext, Verb
from backends.change.volume.cluster import CLUSTER, cluster_spec
from backends.model import Kind, Snapshot, Volume
from backends.model.spec import Spec, assign, mapping
from backends.state.data.old_copies import old_copy
from backends.state.data.stores import store
from backends.state.relations import relations
from backends.util.wording import listing, plural

_NEEDS = frozenset({Kind.VOLUME, Kind.CONTAINER})
#: The label that the engine puts on anonymous volumes.
_ANONYMOUS = "com.docker.volume.anonymous"


@dataclass(frozen=True, slots=True, kw_only=True)
class VolumeCreate(Request):
    syntax = "volume create [VOLUME]"
    flags = FlagTable(
        (
            Flag("driver", types.STRING, "Specify volume driver name", Section.BASIC, short="d", default="local"),
            Flag("opt", types.MAP, "Set driver specific options", Section.BASIC, short="o", repeatable=True),
            Flag("label", types.LABEL, "Set metadata for a volume", Section.LABELS, repeatable=True),
            *CLUSTER,
        )
    )
    argument_fields = ("name",)
    name: str = ""
    """The volume's name; if empty, the engine generates one."""

    @property
    def arguments(self) -> tuple[str, ...]:
        return (self.name,) if self.name else ()

    @property
    def subjects(self) -> tuple[str, ...]:
        return self.arguments


class VolumeRemove(MultiTargetRequest):
    syntax = "volume rm VOLUME [VOLUME...]"
    flags = FlagTable((force_flag("Force the removal of one or more volumes", since="1.25"),))


class VolumePrune(Prune):
    syntax = "volume prune"
    flags = FlagTable(
        (Flag("all", types.BOOL, "Remove named volumes too", Section.BASIC, short="a", since="1.42"), *PRUNE.values())
    )
    accepted = ("all", "label", "label!")
    kind = Kind.VOLUME

    def validate(self, snapshot: Snapshot) -> PruneFilter:
        values = self.filters.get("all", ())
        if values and _prunes_named(snapshot):
            raise refuse("invalid filter 'all'", "filter", "omit it: this engine prunes named volumes anyway")
        if values and self.options.flag("all"):
            raise refuse("conflicting options: cannot specify both --all and --filter all=1", "filter", "use only one")
        if values and (len(values) > 1 or values[0] not in TRUE | FALSE):
            raise refuse(f"invalid filter 'all={','.join(values)}'", "filter", "all=true or all=false, once")
        return super().validate(snapshot)


async def _create(request: VolumeCreate, recorder: Recorder, env: CommandEnvironment) -> None:
    options = request.options
    body: Spec = {}
    assign(body, "Name", request.name)
    assign(body, "Driver", options.text("driver", "local"))
    assign(body, "DriverOpts", mapping(options.values("opt")))
    assign(body, "Labels", mapping(options.values("label")))
    assign(body, "ClusterVolumeSpec", cluster_spec(options))
    recorder.write("POST", "/volumes/create", body)


def _check_create(request: VolumeCreate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    existing = find_volume(snapshot, request.name)
    if request.name and existing is not None and existing.node_id in ("", snapshot.node_id):
        yield error(f"Volume {request.name} already exists{on_node(snapshot)}.", "VOLUME", "use another name")


def _plan_create(request: VolumeCreate, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    if cluster_spec(request.options) is not None:
        return PlanSummary(
            f"Create cluster volume {request.name}",
            ("The swarm requests it from its CSI driver.",),
            action="Create cluster",
        )
    line = "Only tasks on this node can use it; tasks on other nodes get a separate volume."
    lines = (line,) if on_node(snapshot) else ()
    return PlanSummary(f"Create volume {request.name}{on_node(snapshot)}", lines, action="Create")


def _check_remove(request: VolumeRemove, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    for name in request.names:
        volume = find_volume(snapshot, name)
        if volume is None:
            if (Kind.VOLUME, snapshot.node_id) in snapshot.listed_on and not request.options.flag("force"):
                yield not_found(snapshot, Kind.VOLUME, name, "VOLUME")
            continue
        running, stopped = container_users(volume, snapshot)
        if running or stopped:
            message = f"{name} is used by {running or f'{stopped} (stopped)'}."
            yield error(message, "VOLUME", "remove the containers first")
        services = [service.name for service in store(snapshot, name).services]
        if services:
            users = f"{listing(services)} {'mounts' if len(services) == 1 else 'mount'}"
            yield warning(f"{users} {name}: the next task on this node gets an empty volume.", "VOLUME")


def _plan_remove(request: VolumeRemove, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    lines = [f"The data in {listing(request.names, 100)} is lost."]
    return PlanSummary(f"Remove volume {listing(request.names)}{on_node(snapshot)}", tuple(lines), action="Remove")


def _undo_remove(request: VolumeRemove, compiled: Compiled, snapshot: Snapshot) -> Undo:
    volume = find_volume(snapshot, request.names[0]) if len(request.names) == 1 else None
    if volume is None or (volume.driver == "local" and not volume.options):
        return Undo.impossible("the data is deleted")
    # With another driver, or with mount options such as NFS, the data may survive the removal of the volume.
    return Undo(recreate_volume_request(volume), "the data is restored only if the volume driver kept it")


def recreate_volume_request(volume: Volume) -> VolumeCreate:
    """Returns the ``docker volume create`` command for a volume with the same settings as ``volume``."""
    flag_values = {
        "driver": [volume.driver],
        "opt": [f"{key}={value}" for key, value in volume.options.items()],
        "label": [f"{key}={value}" for key, value in volume.labels.items()],
    }
    return VolumeCreate(name=volume.name, options=OptionSet.of(VolumeCreate.flags, flag_values))


def _prunes_named(snapshot: Snapshot) -> bool:
    """Returns whether the engine always prunes named volumes too, as it does before API 1.42."""
    return requires_newer_api("1.42", snapshot.engine.api_version if snapshot.engine is not None else "")


def prune_exemption(volume: Volume) -> str:
    """Returns why ``docker volume prune`` always skips this volume, such as ``it has driver options``.

    Returns an empty string if the volume can be pruned.
    """
    if volume.driver != "local":
        return f"its driver is {volume.driver}"
    if old_copy(volume):
        return "it is a restore's old copy, which stays until you remove it by name"
    return "it has driver options" if volume.options else ""


def _unused(request: VolumePrune, snapshot: Snapshot) -> list[Volume]:
    """Returns the unused volumes on the connected node that match the flags of a ``docker volume prune``.

    The result includes volumes that Docker never prunes, such as those with driver options (see ``prune_exemption``).
    """
    named = request.options.flag("all") or _prunes_named(snapshot) or request.filters.get("all", [""])[0] in TRUE
    unused = (
        volume
        for volume in snapshot.volumes.values()
        if volume.node_id in ("", snapshot.node_id)
        and (named or _ANONYMOUS in volume.labels)
        and not relations(snapshot).users(volume.key)
        and not store(snapshot, volume.name).services
    )
    return sorted(filter(matcher(request, snapshot), unused), key=lambda volume: volume.name)


def pruned(request: VolumePrune, snapshot: Snapshot) -> tuple[Volume, ...]:
    return tuple(volume for volume in _unused(request, snapshot) if not prune_exemption(volume))


def _plan_prune(request: VolumePrune, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    removed = pruned(request, snapshot)
    asides = tuple(f"Removes {volume.name} and its data." for volume in removed)
    lines = [*asides] or ["Nothing to remove."]
    lines += [
        f"Keeps {volume.name}: {why}." for volume in _unused(request, snapshot) if (why := prune_exemption(volume))
    ]
    title = f"Remove {plural(len(removed), 'unused volume')}{on_node(snapshot)}"
    return PlanSummary(title, tuple(lines), asides=asides)


#: Settings shared by all volume subcommands.
_COMMON: Mapping[str, Any] = MappingProxyType({"needs": _NEEDS, "needs_target_node_only": True})

VERBS = (
    Verb(
        VolumeCreate,
        _create,
        _plan_create,
        check=_check_create,
        undo=lambda request, *_: Undo(VolumeRemove(names=request.arguments)) if request.name else Undo(),
        done="created",
        **_COMMON,
    ),
    Verb(
        VolumeRemove,
        removes("volumes"),
        _plan_remove,
        (Source.VOLUME,),
        check=_check_remove,
        undo=_undo_remove,
        node=lambda request, snapshot: node_of(snapshot, Kind.VOLUME, request.names),
        done="removed",
        **_COMMON,
    ),
    Verb(
        VolumePrune,
        prunes("volumes", lambda request: {"all": "true"} if request.options.flag("all") else {}),
        _plan_prune,
        undo=lambda *_: Undo.impossible("the data is deleted"),
        check=check_filters,
        fetch_inputs=fetch_inputs,
        steps=delete_each("volumes", lambda *now: (volume.name for volume in pruned(*now))),
        done=removed_count,
        since="1.25",
        **_COMMON,
    ),
)
