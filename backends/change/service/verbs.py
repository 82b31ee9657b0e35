"""Defines the ``docker service`` subcommands: how each is validated, described, sent and undone."""

from __future__ import annotations

from backends.change.cli.flags import Source
from backends.change.plan_summary import UNDO_RECREATE
from backends.change.predict.inspector import Inspector
from backends.change.request import Request
from backends.change.service import check, compile, plan
from backends.change.service.images import with_image_warnings
from backends.change.service.requests import (
    ServiceCreate,
    ServiceRemove,
    ServiceRollback,
    ServiceScale,
    ServiceUpdate,
    is_rollback,
)
from backends.change.steps import Compiled, removes
from backends.change.verb import Verb
from backends.model import Kind
from backends.model.spec import image_of, replicas
from backends.util.wording import short_image

_SERVICE = (Source.SERVICE,)
_TASKS = frozenset({Kind.TASK})


def _waits_for_convergence(request: Request) -> bool:
    return not request.options.flag("detach")


def _scaled(request: ServiceScale, compiled: Compiled) -> str:
    if len(compiled.targets) != 1:
        return "scaled"
    return f"scaled from {replicas(compiled.targets[0].before)} to {request.replicas[0][1]}"


def _updated(request: ServiceUpdate, compiled: Compiled) -> str:
    options = request.options
    if options.flag("rollback"):
        return "rolled back"
    if compiled.outdated:
        return "updated (except for its image)"
    if "image" in options:
        return f"updated to {short_image(options.text('image'))}"
    return "restarted" if options.flag("force") and len(options.items) == 1 else "updated"


async def _check_image(compiled: Compiled, inspector: Inspector) -> Compiled:
    restores_image = is_rollback(compiled.request) and any(
        image_of(target.previous) not in ("", image_of(target.before)) for target in compiled.targets
    )
    if restores_image or "image" in compiled.request.options:
        return await with_image_warnings(compiled, inspector)
    return compiled


VERBS = (
    Verb(
        ServiceCreate,
        compile.create,
        plan.create,
        (Source.IMAGE, Source.NONE),
        check=check.create,
        undo=plan.undo_create,
        is_watched=_waits_for_convergence,
        done="created",
    ),
    Verb(
        ServiceUpdate,
        compile.update,
        plan.update,
        _SERVICE,
        check=lambda r, s, c: (check.rollback if r.options.flag("rollback") else check.update)(r, s, c),
        undo=plan.undo_update,
        after=plan.after_update,
        preflight=_check_image,
        needs=_TASKS,
        is_watched=_waits_for_convergence,
        done=_updated,
    ),
    Verb(
        ServiceScale,
        compile.scale,
        plan.scale,
        _SERVICE,
        check=check.scale,
        undo=plan.undo_scale,
        needs=_TASKS,
        is_watched=_waits_for_convergence,
        done=_scaled,
    ),
    Verb(
        ServiceRollback,
        compile.rollback,
        plan.rollback,
        _SERVICE,
        check=check.rollback,
        undo=plan.undo_rollback,
        preflight=_check_image,
        needs=_TASKS,
        is_watched=_waits_for_convergence,
        done="rolled back",
        since="1.31",
    ),
    Verb(
        ServiceRemove,
        removes("services"),
        plan.remove,
        _SERVICE,
        check=check.remove,
        undo=lambda *_: UNDO_RECREATE,
        needs=_TASKS,
        done="removed",
    ),
)
