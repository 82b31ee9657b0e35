"""Defines the ``docker swarm`` subcommands: their checks, API calls, previews and undo commands."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any

from backends.change.cli.flags import Source
from backends.change.plan_summary import UNDO_REJOIN, PlanSummary, Undo
from backends.change.predict.surroundings import with_surroundings
from backends.change.request import Request
from backends.change.steps import Compiled
from backends.change.swarm import check, compile, output, plan
from backends.change.swarm.requests import (
    SwarmCa,
    SwarmInit,
    SwarmJoin,
    SwarmJoinToken,
    SwarmLeave,
    SwarmUnlock,
    SwarmUnlockKey,
    SwarmUpdate,
)
from backends.change.verb import Verb
from backends.model import Kind


def _rotated(what: str) -> Callable[[Request, Compiled], str]:
    return lambda request, _: f"has a new {what}" if request.options.flag("rotate") else "done"


#: Options shared by the commands that change this engine's swarm membership.
_OWN: Mapping[str, Any] = MappingProxyType({"check_applied": compile.check_applied, "is_local": lambda *_: True})

VERBS = (
    Verb(
        SwarmInit,
        compile.init,
        plan.init,
        check=check.init,
        undo=plan.undo_init,
        fetch_output=output.init,
        **_OWN,
        done=lambda request, _: (
            "recreated with this manager only" if plan.forces_new_cluster(request) else "initialized"
        ),
    ),
    Verb(
        SwarmJoin,
        compile.join,
        plan.join,
        check=check.join,
        undo=lambda *_: Undo(SwarmLeave()),
        fetch_output=output.join,
        **_OWN,
        done="joined",
    ),
    Verb(
        SwarmLeave,
        compile.leave,
        plan.leave,
        check=check.leave,
        preflight=with_surroundings,
        undo=lambda *_: UNDO_REJOIN,
        needs=frozenset({Kind.TASK}),
        **_OWN,
        done="left",
    ),
    Verb(
        SwarmUpdate,
        compile.update,
        plan.update,
        check=check.settings,
        needs=frozenset({Kind.SWARM}),
        fetch_output=output.update,
        done="updated",
    ),
    Verb(
        SwarmJoinToken,
        compile.join_token,
        plan.join_token,
        (Source.CHOICES,),
        undo=plan.undo_rotation,
        fetch_output=output.join_token,
        done=_rotated("join token"),
    ),
    Verb(SwarmUnlock, compile.unlock, lambda *_: PlanSummary("Unlock this manager", ()), **_OWN, done="unlocked"),
    Verb(
        SwarmUnlockKey,
        compile.unlock_key,
        plan.unlock_key,
        undo=plan.undo_rotation,
        fetch_output=output.unlock_key,
        done=_rotated("unlock key"),
    ),
    Verb(
        SwarmCa,
        compile.ca,
        plan.ca,
        undo=plan.undo_rotation,
        fetch_output=output.ca,
        since="1.30",
        done=_rotated("root certificate"),
    ),
)
