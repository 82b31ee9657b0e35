"""Determines what cleaning up a node would remove: stopped containers, unused images and build cache.

It shares its code with the ``docker ... prune`` commands and honours ``pruneFilters`` in docker's ``config.json``. It
therefore never lists or removes more than those commands would.
"""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.cli.flags import OptionSet
from backends.change.container.plan import pruned
from backends.change.container.requests import ContainerPrune
from backends.change.image import prune as images
from backends.change.image.requests import BuilderPrune, ImagePrune
from backends.change.network.users import seen_from
from backends.change.pruning import fetch_inputs, with_default_filters
from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.change.volume.verbs import VolumePrune, prune_exemption
from backends.model import Image, Snapshot, Volume
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations

_ALL_IMAGES = ImagePrune(options=OptionSet.of(ImagePrune.flags, {"all": ["true"]}))


@dataclass(frozen=True, slots=True)
class CleanUp:
    """The objects that a cleanup removes from one node.

    A cleanup combines ``container prune``, ``image prune --all`` and ``builder prune --all``.
    """

    containers: frozenset[str] = frozenset()
    images: frozenset[str] = frozenset()
    kept: Mapping[str, str] = field(default_factory=dict)
    """Maps the ID of each unused image that is not removed to the reason why it is kept."""
    cache_until: float | None = None
    """Build cache that was used after this Unix time is kept; ``None`` if there is no ``until`` filter."""
    filters: tuple[str, ...] = ()
    """The filters that apply to the cleanup, from ``pruneFilters`` in docker's ``config.json``."""
    refusal: str = ""
    """Reason why the cleanup cannot run, as a sentence fragment; empty if it can."""


async def plan_clean_up(cluster: Cluster, node_id: str) -> CleanUp:
    """Works out which containers, images and build cache a prune would remove from a node.

    Changes nothing. Raises ``BackendError``.
    """
    engine, env = await cluster.engine_at(node_id), CommandEnvironment()
    changer = Changer(cluster, Journal(None), node_id=node_id, node_engine=None if engine is cluster.engine else engine)
    snapshot = await changer.fetch_snapshot(_ALL_IMAGES)
    try:
        containers, _ = await fetch_inputs(ContainerPrune(), snapshot, engine, env)
        builder, _ = await fetch_inputs(BuilderPrune(), snapshot, engine, env)
        pruning = images.image_pruning(*await images.fetch_inputs(_ALL_IMAGES, snapshot, engine, env))
    except BadCommand as refused:
        return CleanUp(refusal=refused.errors[0].message)
    return CleanUp(
        frozenset(container.id for container in pruned(containers, snapshot)),
        frozenset(image.image_id for image in pruning.removed),
        {image.image_id: reason for image, reason in pruning.kept},
        builder.validate(snapshot).until,
        containers.options.values("filter"),
    )


def prunable(objects: Sequence[Image | Volume], snapshot: Snapshot) -> list[Image | Volume]:
    """Returns the images and volumes in ``objects`` that a prune with ``--all`` would remove.

    Raises ``BadCommand`` if the ``pruneFilters`` in docker's ``config.json`` are invalid or cannot be evaluated.
    """
    chosen: set[str] = set()
    for node_id in {obj.node_id for obj in objects if isinstance(obj, Image)}:
        chosen |= _prunable_images(seen_from(snapshot, node_id))
    if volumes := [obj for obj in objects if isinstance(obj, Volume)]:
        matches = with_default_filters(VolumePrune(), os.environ).validate(snapshot).matches
        chosen |= {volume.id for volume in volumes if matches(volume) and not prune_exemption(volume)}
    return [obj for obj in objects if obj.id in chosen and not relations(snapshot).users(obj.key)]


def _prunable_images(snapshot: Snapshot) -> set[str]:
    request = with_default_filters(_ALL_IMAGES, os.environ)
    request.validate(snapshot)
    if images.needs_engine(request, snapshot):
        reason = "cannot tell which images would be pruned: pruneFilters in docker's config.json has an until filter"
        raise refuse(reason, "filter", "use :docker image prune --all")
    specs = images.service_images(snapshot)
    return {image.id for image in images.selected(request, snapshot) if not images.reason_to_keep(image, specs)}
