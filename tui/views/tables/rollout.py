"""The table of a service's rolling update: the tasks started for each replica, with their errors."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from backends.model import Changes, Key, Kind, Snapshot, Task, Value
from backends.util.wording import short_image
from tui.text.fit import line_width, wrapped
from tui.text.span import Line, muted
from tui.text.symbols import state
from tui.views.details.errors import error_text, fingerprint
from tui.views.details.sheet import commas
from tui.views.details.task import note, task_state, task_state_line
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import age_column, node_column
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from backends.change.rollouts.rollout import Replica, ReplicaStep, Rollout

#: Maximum number of earlier attempts that get their own rows.
MAX_EARLIER_ATTEMPTS = 3


class AttemptRow(Value, frozen=True, kw_only=True):
    """A row of the rolling update table: a replica's current task, or an earlier task that failed."""

    task: Task
    slot: int
    node_id: str
    step: ReplicaStep
    number: int
    """Which attempt to update the replica this task is, counting from 1; 0 for a task that predates the rolling update.
    """
    first: bool
    """Whether this is the first table row for its replica, which can have one row per task."""
    error: str = ""
    same_error_as: str = ""
    """Label of a replica whose row already shows the same error, such as ``slot 3``; empty if there is none."""
    repeats: int = 1
    """Number of consecutive tasks of the replica that failed with the same error. The row shows only the newest."""

    @property
    def key(self) -> Key:
        return self.task.key


def attempts(run: Rollout) -> list[AttemptRow]:
    """Returns the table rows of a rolling update: the tasks of each replica, oldest first."""
    first_shown: dict[str, str] = {}
    return [row for replica in run.replicas for row in _replica_rows(replica, run, first_shown)]


def _replica_rows(replica: Replica, run: Rollout, first_shown: dict[str, str]) -> list[AttemptRow]:
    from backends.change.rollouts.rollout import ReplicaStep

    tries = [*replica.failed_attempts, *((replica.current,) if replica.current is not None else ())]
    number, rows = 0, list[AttemptRow]()
    groups = _group_repeats(tries)
    for index, group in enumerate(groups):
        task, number = group[-1], number + len(group)
        if index < len(groups) - 1 - MAX_EARLIER_ATTEMPTS:
            continue
        text = _error(task)
        error_key = fingerprint(text)
        replica_label = f"slot {replica.slot}" if replica.slot else "the node above"
        rows.append(
            AttemptRow(
                task=task,
                slot=replica.slot,
                node_id=replica.node_id,
                step=replica.step if task is replica.current else ReplicaStep.FAILED,
                number=number if run.sides.is_new(task) else 0,
                first=not rows,
                repeats=len(group),
                error=text,
                same_error_as=first_shown.get(error_key, "") if text else "",
            )
        )
        if text:
            first_shown.setdefault(error_key, replica_label)
    return rows


def _error(task: Task) -> str:
    return error_text(task) if task.failed or task.state == "pending" else ""


def _group_repeats(tries: Sequence[Task]) -> list[list[Task]]:
    """Groups consecutive attempts that failed with the same error, so that a crash loop does not flood the table."""
    groups: list[list[Task]] = []
    for task in tries:
        error_key = fingerprint(_error(task))
        if groups and error_key and task.failed and fingerprint(_error(groups[-1][-1])) == error_key:
            groups[-1].append(task)
        else:
            groups.append([task])
    return groups


def _replica_of(row: AttemptRow, run: Rollout) -> Replica:
    from backends.change.rollouts.rollout import Replica

    matching = (
        replica
        for replica in run.replicas
        if replica.slot == row.slot and (replica.slot or replica.node_id == row.node_id)
    )
    return next(matching, Replica(row.slot, row.node_id, row.step, row.task))


def _under(row: AttemptRow, ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Returns the lines shown below a task's row: its full error, or what it is waiting for."""
    attempt_count = f"{row.repeats} attempts" if row.repeats > 1 else ""
    if row.error and row.same_error_as:
        return [muted(commas(f"same error as {row.same_error_as}", attempt_count))]
    if row.error:
        color = "warn" if row.task.state == "pending" else "err"
        rows = wrapped(row.error, cells, color)
        if attempt_count and line_width(rows[-1]) + len(attempt_count) + 3 <= cells:
            return [*rows[:-1], (*rows[-1], (f"   {attempt_count}", "muted"))]
        return [*rows, ((attempt_count, "muted"),)] if attempt_count else rows
    task_note = note(row.task, ctx) if row.number > 1 and row.step in ("retrying", "starting") else ""
    return wrapped(task_note, cells, "muted")


def _slot(row: AttemptRow, ctx: RenderContext) -> str:
    return str(row.slot or "-") if row.first else ""


def _slot_sort(row: AttemptRow, ctx: RenderContext) -> tuple[float, str, float]:
    name = "" if row.slot else ctx.snapshot.node_name(row.node_id)
    return (float(row.slot), name, row.task.created or 0.0)


def _health(row: AttemptRow, ctx: RenderContext) -> Line:
    container = ctx.snapshot.containers.get(row.task.container_id)
    status = container.health if container is not None and not row.task.is_over else ""
    return state(status) if status and status != "none" else muted("-")


def _step(row: AttemptRow, ctx: RenderContext) -> Line:
    from tui.views.details.rollout.rollout import step_line

    return step_line(row.step)


def _step_sort(row: AttemptRow, ctx: RenderContext) -> int:
    return list(type(row.step)).index(row.step)


def _image(row: AttemptRow, ctx: RenderContext) -> Line:
    from tui.views.details.rollout.rollout import tag

    # Two repositories may use the same tag; show the name in that case.
    service = ctx.snapshot.services.get(row.task.service_id)
    own = short_image(row.task.image)
    others = () if service is None else (service.image, service.previous_image)
    same_tag = any(other and short_image(other) != own and tag(other) == tag(row.task.image) for other in others)
    text = own.rpartition("/")[2] if same_tag else tag(row.task.image)
    return ((text, "" if row.number else "muted"),)


_COLUMNS: tuple[Column[AttemptRow], ...] = (
    Column("slot", "SLOT", 4, _slot, _slot_sort, keep=True, sort_key="N"),
    Column("step", "STEP", 11, _step, _step_sort, keep=True, sort_key="S"),
    node_column(12, lambda r: r.task.node_id, "none yet", narrow=10),
    Column("image", "IMAGE", 14, _image, lambda r, ctx: r.task.image, truncate="m", keep=True, sort_key="I", narrow=10),
    Column(
        "state",
        "STATE",
        13,
        lambda r, ctx: task_state_line(r.task, ctx),
        lambda r, ctx: task_state(r.task, ctx),
        keep=True,
    ),
    age_column("since", "FOR", 5, lambda r: r.task.since),
    Column("health", "HEALTH", 12, _health, drop_order=1),
)


def rollout_table(run_of: Callable[[Snapshot, str], Rollout | None]) -> TableSpec[AttemptRow]:
    """Returns the definition of the table for one service's rolling update.

    ``run_of`` returns the state of the update, given a snapshot and a service ID.
    """

    def service_of(location: Location) -> str:
        return location.scope[-1].id if location.scope and location.scope[-1].kind is Kind.SERVICE else ""

    def rows(snapshot: Snapshot, location: Location) -> Iterable[AttemptRow]:
        run = run_of(snapshot, service_of(location))
        return attempts(run) if run is not None else ()

    def row(snapshot: Snapshot, location: Location, key: Key) -> AttemptRow | None:
        return next((attempt for attempt in rows(snapshot, location) if attempt.key == key), None)

    def affected(snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
        service_id = service_of(location)
        for key in changes.keys:
            if key.id == service_id or key.kind is Kind.NODE:
                return None
            if key.kind in (Kind.TASK, Kind.CONTAINER):
                objects = snapshot.tasks if key.kind is Kind.TASK else snapshot.containers
                workload = objects.get(key.id)
                # A removed task or container may have belonged to the service.
                if workload is None or workload.service_id == service_id:
                    return None
        return ()

    def detail(row: AttemptRow, ctx: RenderContext, cells: int) -> Detail:
        run = run_of(ctx.snapshot, row.task.service_id)
        if run is None:
            return Detail("", ())
        from tui.views.details.rollout.attempt import attempt_detail

        return attempt_detail(_replica_of(row, run), row.task, row.number, run, ctx, cells)

    return TableSpec(
        id="rollout",
        title="Update",
        kind=Kind.TASK,
        rows=rows,
        row=row,
        affected=affected,
        columns=_COLUMNS,
        order=("slot",),
        extra_lines=_under,
        style=lambda r, ctx: "faint" if r.task.is_over and not r.task.failed and r.step == "failed" else "",
        filters={
            "slot": lambda r, ctx: str(r.slot),
            "step": lambda r, ctx: str(r.step),
            "node": lambda r, ctx: ctx.snapshot.node_name(r.task.node_id),
            "state": lambda r, ctx: task_state(r.task, ctx),
            "error": lambda r, ctx: r.error,
            "id": lambda r, ctx: r.task.id,
        },
        haystack=lambda r, ctx: (
            f"{r.slot}\n{r.step}\n{ctx.snapshot.node_name(r.task.node_id)}\n{r.task.image}\n{r.error}"
        ),
        fault=lambda r, ctx: r.step in ("failed", "pending", "to revert"),
        detail=detail,
        empty=("No replicas yet.", "The service is scaled to 0, or its tasks are still loading."),
        needs=frozenset({Kind.SERVICE, Kind.NODE}),
    )


def _rollout_from_snapshot(snapshot: Snapshot, service_id: str) -> Rollout | None:
    from backends.change.rollouts.rollout import rollout

    service = snapshot.services.get(service_id)
    return rollout(service, snapshot, snapshot.taken) if service is not None else None


#: This instance uses only the snapshot. The rollout page builds its own, which also uses the current time and events.
ROLLOUT: TableSpec[AttemptRow] = rollout_table(_rollout_from_snapshot)
