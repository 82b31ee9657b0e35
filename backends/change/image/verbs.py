"""Maps each ``docker image`` subcommand, and ``docker builder prune``, to the functions that implement it."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

from backends.change.cli.flags import Source
from backends.change.image import plan, prune, requests
from backends.change.image.requests import BuilderPrune, ImagePrune, ImagePull, ImageRemove, ImageTag
from backends.change.names import node_of
from backends.change.plan_summary import Undo
from backends.change.pruning import check_filters, fetch_inputs, prunes
from backends.change.verb import Verb
from backends.model import Kind
from backends.util.wording import plural

#: Settings shared by all image subcommands.
_COMMON: Mapping[str, Any] = MappingProxyType(
    {"needs": frozenset({Kind.IMAGE, Kind.CONTAINER}), "needs_target_node_only": True}
)

VERBS = (
    Verb(
        ImagePull,
        requests.pull,
        plan.pull,
        (Source.IMAGE,),
        undo=plan.undo_pull,
        **_COMMON,
        done=lambda request, _: f"pulled{f' on {request.node}' if request.node else ''}",
    ),
    Verb(
        ImageRemove,
        requests.remove,
        plan.remove,
        (Source.IMAGE,),
        check=plan.check_remove,
        fetch_inputs=plan.read_platforms,
        undo=plan.undo_remove,
        **_COMMON,
        node=lambda request, snapshot: node_of(snapshot, Kind.IMAGE, request.names),
        done="removed",
    ),
    Verb(
        ImageTag,
        requests.tag,
        plan.tag,
        (Source.IMAGE, Source.NONE),
        undo=plan.undo_tag,
        **_COMMON,
        node=lambda request, snapshot: node_of(snapshot, Kind.IMAGE, (request.source,)),
        done=lambda request, _: f"tagged as {request.target}",
    ),
    Verb(
        ImagePrune,
        prunes("images", lambda request: {"dangling": str(not request.options.flag("all")).lower()}),
        plan.prune,
        undo=lambda *_: Undo.impossible("each has to be pulled or built again"),
        check=check_filters,
        fetch_inputs=prune.fetch_inputs,
        steps=prune.steps,
        **_COMMON,
        done=lambda _, compiled: f"pruned: {plural(len(compiled.writes), 'image reference')} removed",
        since="1.25",
    ),
    Verb(
        BuilderPrune,
        requests.prune_builds,
        plan.prune_builds,
        undo=lambda *_: Undo.impossible("the next build recreates it"),
        check=check_filters,
        fetch_inputs=fetch_inputs,
        done="cache pruned",
        since="1.39",
        **_COMMON,
    ),
)
