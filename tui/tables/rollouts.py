"""The list of rollouts: services that are updating, paused, rolled back or were changed within the last hour."""

from __future__ import annotations

from typing import TYPE_CHECKING

from backends.model import Key, Kind, Service, Snapshot
from backends.rollouts.recent import is_recent, recent
from tui.look.symbols import gauge
from tui.places import Place
from tui.tables.cells import age_cell, stack_name
from tui.tables.services import affected_services
from tui.tables.spec import Column, Detail, Moment, TableSpec
from tui.text.span import Line, line, plain

if TYPE_CHECKING:
    # Loaded with the first rollout, not at every start.
    from backends.rollouts.rollout import Rollout

#: Phases in sorting order: rollouts in progress or waiting for a decision come first.
_ORDER = ("updating", "rolling back", "paused", "rollback paused", "failed", "starting", "rolled back", "done")
_BAR = 12


_KNOWN: dict[str, tuple[Service, Snapshot, int, Rollout]] = {}


def stand(service: Service, moment: Moment) -> Rollout:
    """The current rollout of a service, cached for all cells of its row."""
    from backends.rollouts.rollout import rollout

    known = _KNOWN.get(service.id)
    second = int(moment.now)
    if known is None or known[0] is not service or known[1] is not moment.snapshot or known[2] != second:
        if len(_KNOWN) > 256:
            _KNOWN.clear()
        known = _KNOWN[service.id] = (service, moment.snapshot, second, rollout(service, moment.snapshot, moment.now))
    return known[3]


def _row(snapshot: Snapshot, place: Place, key: Key) -> Service | None:
    service = snapshot.services.get(key.id)
    return service if service is not None and is_recent(service, snapshot.taken) else None


def _last(service: Service) -> float:
    """Time when the rollout ended; its start while it is in progress."""
    update = service.update
    if update is not None and update.started is not None and update.completed is None:
        return update.started
    times = (service.updated, update.started if update else None, update.completed if update else None)
    return max((at for at in times if at is not None), default=0.0)


def _state(service: Service, moment: Moment) -> Line:
    from tui.details.rollout.rollout import phase_line

    return phase_line(stand(service, moment))


def _change(service: Service, moment: Moment) -> Line:
    from tui.details.rollout.rollout import change_line

    return change_line(stand(service, moment))


def _progress(service: Service, moment: Moment) -> Line:
    from tui.details.rollout.rollout import counts_line

    run = stand(service, moment)
    tone = "ok" if run.done and run.phase in ("updating", "done") else ""
    counts = counts_line(run, short=True) if run.known else line(f"{run.done} of {run.wanted} running")
    return line(gauge(run.done, max(1, run.wanted), _BAR, tone), " ", counts)


def _failures(service: Service, moment: Moment) -> Line:
    from tui.details.rollout.rollout import failures_line

    run = stand(service, moment)
    return failures_line(run) if run.phase.moves or run.failures else ()


def _detail(service: Service, moment: Moment, cells: int) -> Detail:
    from tui.details.rollout.attempt import rollout_detail

    return rollout_detail(stand(service, moment), moment, cells)


def _fault(service: Service, moment: Moment) -> bool:
    run = stand(service, moment)
    return run.phase not in ("updating", "starting", "done") or bool(run.failures)


ROLLOUTS: TableSpec[Service] = TableSpec(
    id="rollouts",
    title="Rollouts",
    kind=Kind.SERVICE,
    rows=lambda s, p: recent(s, s.taken),
    row=_row,
    affected=affected_services,
    columns=(
        Column(
            "name",
            "SERVICE",
            22,
            lambda r, m: stack_name(r.name, r.stack, False),
            lambda r, m: r.name,
            cut="m",
            keep=True,
            sort_key="N",
            narrow=16,
        ),
        Column(
            "state",
            "STATE",
            17,
            _state,
            lambda r, m: (_ORDER.index(str(stand(r, m).phase)), -_last(r)),
            keep=True,
            sort_key="S",
            narrow=14,
        ),
        Column(
            "progress", "PROGRESS", 26, _progress, lambda r, m: -stand(r, m).left, keep=True, sort_key="P", narrow=26
        ),
        Column("failures", "FAILURES", 38, _failures, lambda r, m: -stand(r, m).failures, wide=True),
        Column("change", "CHANGE", 0, _change, lambda r, m: r.image, drop=2),
        Column(
            "since",
            "SINCE",
            5,
            lambda r, m: age_cell(_last(r), m),
            lambda r, m: -_last(r),
            align="r",
            sort_key="B",
            drop=3,
        ),
    ),
    order=("state",),
    filters={
        "name": lambda r, m: r.name,
        "state": lambda r, m: str(stand(r, m).phase),
        "image": lambda r, m: r.image,
        "stack": lambda r, m: r.stack,
        "id": lambda r, m: r.id,
    },
    haystack=lambda r, m: f"{r.name}\n{stand(r, m).phase}\n{plain(_change(r, m))}",
    fault=_fault,
    detail=_detail,
    empty=("No rollouts in the last hour.", "In Services, i changes the image and s scales."),
    needs=frozenset({Kind.SERVICE}),
)
