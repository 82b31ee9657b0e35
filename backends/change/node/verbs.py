"""Defines the ``docker node`` subcommands: how each is validated, described, sent and undone."""

from __future__ import annotations

from collections.abc import Callable

from backends.change.cli.flags import OptionSet, Source
from backends.change.guarding.planning import with_drained_guards
from backends.change.node import check, compile, plan
from backends.change.node.requests import NodeDemote, NodePromote, NodeRemove, NodeUpdate
from backends.change.plan_summary import UNDO_REJOIN
from backends.change.predict.inspector import Inspector
from backends.change.predict.surroundings import with_surroundings
from backends.change.request import Request
from backends.change.steps import Compiled, removes
from backends.change.verb import Verb
from backends.model import Kind, Snapshot

_NODE = (Source.NODE,)
_TASKS = frozenset({Kind.TASK})


def _updated(request: NodeUpdate, compiled: Compiled) -> str:
    availability = "" if "role" in request.options else request.options.text("availability").lower()
    return {"drain": "drained", "pause": "paused", "active": "activated"}.get(availability, "updated")


def _with_role(role: str) -> Callable[[str, tuple[str, ...], Snapshot], bool]:
    """Returns a filter for tab completion that accepts only the names of nodes with ``role``."""
    return lambda name, _, snapshot: any(
        node.role == role for node in snapshot.nodes.values() if name in (node.hostname, node.id)
    )


def _is_drain(request: NodeUpdate) -> bool:
    return request.options.text("availability").lower() == "drain"


async def _before_update(compiled: Compiled, inspector: Inspector) -> Compiled:
    compiled = await with_drained_guards(compiled, inspector)
    drains = isinstance(compiled.request, NodeUpdate) and _is_drain(compiled.request)
    return await with_surroundings(compiled, inspector) if drains else compiled


def _pause(request: NodeUpdate) -> tuple[str, Request] | None:
    options = OptionSet.of(NodeUpdate.flags, {"availability": ["pause"]})
    return ("pause", NodeUpdate(name=request.name, options=options)) if _is_drain(request) else None


VERBS = (
    Verb(
        NodeUpdate,
        compile.update,
        plan.update,
        _NODE,
        check=check.update,
        preflight=_before_update,
        undo=plan.undo_update,
        needs=_TASKS,
        is_watched=lambda request: "role" in request.options or _is_drain(request),
        after=plan.after_update,
        safer_alternative=_pause,
        done=_updated,
    ),
    Verb(
        NodePromote,
        compile.set_role("manager"),
        lambda request, snapshot, _: plan.promote(request.names, snapshot),
        _NODE,
        accepts_candidate=_with_role("worker"),
        check=check.promote,
        undo=lambda _, compiled, __: plan.undo_role(NodeDemote, compiled),
        needs=_TASKS,
        is_watched=lambda _: True,
        done="promoted",
    ),
    Verb(
        NodeDemote,
        compile.set_role("worker"),
        lambda request, snapshot, _: plan.demote(request.names, snapshot),
        _NODE,
        accepts_candidate=_with_role("manager"),
        check=check.demote,
        undo=lambda _, compiled, __: plan.undo_role(NodePromote, compiled),
        needs=_TASKS,
        is_watched=lambda _: True,
        done="demoted",
    ),
    Verb(
        NodeRemove,
        removes("nodes"),
        plan.remove,
        _NODE,
        check=check.remove,
        preflight=with_surroundings,
        undo=lambda *_: UNDO_REJOIN,
        needs=_TASKS,
        done="removed",
    ),
)
