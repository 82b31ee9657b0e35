"""The table of rolling updates.

It lists the services that are updating, paused or rolled back, or that were changed within the last hour.
"""

from __future__ import annotations

from typing import TYPE_CHECKING
from weakref import ref

from backends.model import Key, Kind, Service, Snapshot
from backends.state.grouping import Memo
from backends.state.recent_rollouts import is_recent, recent
from backends.util.wording import count_of, short_image
from tui.text.span import Line, line
from tui.text.symbols import gauge
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import age_column, name_column
from tui.views.tables.services import affected_services
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from backends.change.rollouts.rollout import Rollout

#: Phases in sorting order: rollouts in progress or waiting for a decision come first.
_ORDER = (
    "updating",
    "rolling back",
    "paused",
    "rollback paused",
    "stuck",
    "failed",
    "pending",
    "starting",
    "rolled back",
    "done",
)
_BAR = 6


_ROLLOUTS: Memo[Rollout] = Memo(per="services")


def current_rollout(service: Service, ctx: RenderContext) -> Rollout:
    """Returns the state of a service's rolling update. Cached, since every cell of the service's row needs it."""
    from backends.change.rollouts.rollout import rollout

    s = ctx.snapshot
    return _ROLLOUTS.get(s, (service, ref(s)), lambda: rollout(service, s, ctx.now), int(ctx.now), id=service.id)


def _row(snapshot: Snapshot, location: Location, key: Key) -> Service | None:
    service = snapshot.services.get(key.id)
    return service if service is not None and is_recent(service, snapshot.taken) else None


def _last(service: Service) -> float:
    """Returns the time of a service's latest change. During a rolling update, returns the update's start time."""
    update = service.update
    if update is not None and update.started is not None and update.completed is None:
        return update.started
    times = (service.updated, update.started if update else None, update.completed if update else None)
    return max((at for at in times if at is not None), default=0.0)


def _state(service: Service, ctx: RenderContext) -> Line:
    from tui.views.details.rollout.rollout import phase_line

    return phase_line(current_rollout(service, ctx))


def _state_sort(service: Service, ctx: RenderContext) -> tuple[int, float]:
    return _ORDER.index(str(current_rollout(service, ctx).phase)), -_last(service)


def _change(service: Service, ctx: RenderContext) -> Line:
    from tui.views.details.rollout.rollout import change_line, versions

    run = current_rollout(service, ctx)
    if len(short_image(service.image)) <= 24:
        return change_line(run)
    # The registry alone would fill the column.
    return line(" → ".join(versions(run))) if run.sides.images_differ else change_line(run)[-1:]


def _progress(service: Service, ctx: RenderContext) -> Line:
    from tui.views.details.rollout.rollout import counts_line

    run = current_rollout(service, ctx)
    style = "ok" if run.done and run.phase in ("updating", "done") else ""
    counts = counts_line(run, short=True) if run.tasks_listed else line(count_of(run.done, run.desired, "running"))
    return line(gauge(run.done, max(1, run.desired), _BAR, style), " ", counts)


def _failures(service: Service, ctx: RenderContext) -> Line:
    from tui.views.details.rollout.rollout import failures_line

    run = current_rollout(service, ctx)
    return failures_line(run) if run.phase.in_progress or run.failures else ()


def _detail(service: Service, ctx: RenderContext, cells: int) -> Detail:
    from tui.views.details.rollout.attempt import rollout_detail

    return rollout_detail(current_rollout(service, ctx), ctx, cells)


def _fault(service: Service, ctx: RenderContext) -> bool:
    run = current_rollout(service, ctx)
    return run.state not in ("updating", "starting", "done") or bool(run.failures)


ROLLOUTS: TableSpec[Service] = TableSpec(
    id="rollouts",
    title="Rollouts",
    kind=Kind.SERVICE,
    rows=lambda s, p: recent(s, s.taken),
    row=_row,
    affected=affected_services,
    columns=(
        name_column("name", "SERVICE", 22, lambda r, ctx: r.name, narrow=16),
        Column("state", "STATE", 17, _state, _state_sort, keep=True, sort_key="S", narrow=14),
        Column(
            "progress",
            "PROGRESS",
            26,
            _progress,
            lambda r, ctx: -current_rollout(r, ctx).remaining,
            keep=True,
            sort_key="P",
            narrow=26,
        ),
        Column("failures", "FAILURES", 38, _failures, lambda r, ctx: -current_rollout(r, ctx).failures, wide=True),
        Column("change", "CHANGE", 0, _change, lambda r, ctx: r.image, drop_order=2),
        age_column("since", "SINCE", 5, _last, sort_key="B", drop_order=3),
    ),
    order=("state",),
    filters={
        "name": lambda r, ctx: r.name,
        "state": lambda r, ctx: current_rollout(r, ctx).state,
        "image": lambda r, ctx: r.image,
        "stack": lambda r, ctx: r.stack,
        "id": lambda r, ctx: r.id,
    },
    fault=_fault,
    detail=_detail,
    empty=("No rollouts in the last hour.", "In Services, press i to change the image or s to scale."),
    needs=frozenset({Kind.SERVICE}),
)
