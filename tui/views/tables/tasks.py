"""The task tables. ``TASKS`` lists tasks by name, and ``SERVICE_TASKS`` lists one service's tasks by slot number."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from backends.model import Changes, Key, Kind, Snapshot, Task, Value
from backends.model.task import BEFORE_RUNNING
from backends.state.grouping import Memo
from backends.state.relations import relations
from backends.util.wording import short_image
from tui.text.ago import stamp
from tui.text.fit import width, wrapped
from tui.text.span import Line, muted
from tui.views.details.errors import error_text, fingerprint, state_time
from tui.views.details.task import note, task_detail, task_state, task_state_line
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.cells import (
    age_column,
    image_column,
    labels_text,
    name_column,
    node_column,
    state_column,
    text_column,
)
from tui.views.tables.groups import stack_key
from tui.views.tables.load import load_measures, metric_columns
from tui.views.tables.spec import ByStack, Column, Record, TableSpec, changed_nodes

#: Errors up to this length go in the ERROR column; longer ones get their own rows below.
MAX_INLINE_ERROR = 23
#: Swarm's status messages that only repeat a task's state.
_PROGRESS = {*BEFORE_RUNNING, "created", "pending task scheduling", "scheduler assigned task to node", "prepared"}


class TaskRow(Value, frozen=True, kw_only=True):
    task: Task
    name: str
    """The task's name, such as ``shop_worker.3``."""
    past: bool
    """Whether a newer task has replaced this one, or its replica was removed by scaling down."""
    error: str = ""
    """The task's error message. If the task has none and is not running yet, the error of the failed task it replaces.
    """
    same_error_as: str = ""
    """Label of another row that already shows this task's error, such as ``slot 3``. The error is then not repeated."""

    @property
    def key(self) -> Key:
        return self.task.key


#: By task ID: whether it is a past task, its error, and the row that already shows that error.
_TaskStatuses = dict[str, tuple[bool, str, str]]
_STATUSES: Memo[_TaskStatuses] = Memo(per="services")


def _task_statuses(service_id: str, snapshot: Snapshot) -> _TaskStatuses:
    """Returns ``{task ID: (is past, error message, duplicate of)}`` for a service's tasks. The result is cached.

    A task is past if it was replaced or scaled away. "Duplicate of" is the label of another row that already shows the
    same error, such as ``slot 3``.
    """
    tasks = relations(snapshot).tasks_of(service_id)
    return _STATUSES.get(snapshot, (tasks,), lambda: _statuses(tasks), id=service_id)


def _statuses(tasks: Sequence[Task]) -> _TaskStatuses:
    slots: dict[tuple[int, str], list[Task]] = {}
    for task in tasks:
        slots.setdefault((task.slot, "" if task.slot else task.node_id), []).append(task)
    current: dict[str, list[Task]] = {}
    for slot_tasks in slots.values():
        present = _current_task(slot_tasks)
        if present is not None:
            current[present.id] = slot_tasks
    first_shown: dict[str, str] = {}
    statuses: _TaskStatuses = {}

    def sort_key(task: Task) -> tuple[bool, bool, int, float]:
        # The first task in this order shows an error in full. Later tasks with the same error only refer to it.
        is_current = task.id in current
        return (not is_current, is_current and not error_text(task), task.slot if is_current else 0, -state_time(task))

    for task in sorted(tasks, key=sort_key):
        text = error_text(task)
        if not text and task.id in current and task.state != "running":
            failed = [t for t in current[task.id] if t.failed]
            text = error_text(max(failed, key=state_time)) if failed else ""
        error_key = fingerprint(text)
        statuses[task.id] = (task.id not in current, text, first_shown.get(error_key, "") if text else "")
        if text:
            first_shown.setdefault(error_key, f"slot {task.slot}" if task.slot else "the task above")
    return statuses


def _current_task(slot_tasks: Sequence[Task]) -> Task | None:
    """Returns a replica's current task, given all of its tasks; ``None`` if scaling down removed the replica."""
    desired = [t for t in slot_tasks if t.is_desired]
    newest = max([t for t in desired if not t.is_over] or desired or slot_tasks, key=lambda t: t.created or 0.0)
    return newest if desired or newest.failed or newest.state == "complete" else None


def _make(task: Task, snapshot: Snapshot) -> TaskRow:
    past, error, same_error_as = _task_statuses(task.service_id, snapshot).get(
        task.id, (task.is_over, error_text(task), "")
    )
    return TaskRow(
        task=task, name=relations(snapshot).task_name(task), past=past, error=error, same_error_as=same_error_as
    )


def _tasks(snapshot: Snapshot, location: Location) -> Iterable[Task]:
    scope = location.scope[-1] if location.scope else None
    if scope is None:
        return snapshot.tasks.values()
    related = relations(snapshot)
    if scope.kind is Kind.SERVICE:
        return related.tasks_of(scope.id)
    if scope.kind is Kind.NODE:
        return related.tasks_on(scope.id)
    if scope.kind is Kind.NETWORK:
        return related.tasks_in(scope.id)
    if scope.kind is Kind.STACK:
        return [t for s in related.services_of_stack(scope.id) for t in related.tasks_of(s.id)]
    return ()


def _rows(snapshot: Snapshot, location: Location) -> Iterable[TaskRow]:
    return [_make(task, snapshot) for task in _tasks(snapshot, location)]


def _in_scope(task: Task, snapshot: Snapshot, location: Location) -> bool:
    if not location.scope:
        return True
    scope = location.scope[-1]
    if scope.kind in (Kind.SERVICE, Kind.NODE):
        return scope.id in (task.service_id, task.node_id)
    return any(t.id == task.id for t in _tasks(snapshot, location))


def _row(snapshot: Snapshot, location: Location, key: Key) -> TaskRow | None:
    task = snapshot.tasks.get(key.id)
    return _make(task, snapshot) if task is not None and _in_scope(task, snapshot, location) else None


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> set[Key] | None:
    """Returns the keys of the task rows to rebuild after ``changes``, or ``None`` for all rows.

    If a task or service changed, all tasks of that service are rebuilt, because a task's row also depends on the
    service's other tasks.
    """
    if (nodes := changed_nodes(snapshot, changes)) is None:
        return None
    keys = {task.key for id in nodes for task in relations(snapshot).tasks_on(id)}
    for key in changes.keys:
        if key.kind is Kind.TASK:
            keys.add(key)
            task = snapshot.tasks.get(key.id)
            if task is not None:
                keys |= {other.key for other in relations(snapshot).tasks_of(task.service_id)}
        elif key.kind is Kind.SERVICE:
            keys |= {other.key for other in relations(snapshot).tasks_of(key.id)}
    return keys


def _error_cell(row: TaskRow, ctx: RenderContext) -> Line:
    if row.same_error_as and error_text(row.task):
        return (("same error", "muted"),)
    if row.past and row.error and width(row.error) <= MAX_INLINE_ERROR:
        return ((row.error, "muted"),)
    if row.past and not row.error and row.task.exit_code is not None and row.task.container_id:
        return ((f"exit {row.task.exit_code}", "muted"),)
    return ()


def _under(row: TaskRow, ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Returns the lines shown below a task's table row: why the task is not running, and its full error."""
    if row.task.state == "running" and not row.error:
        return ()
    task_note = "" if row.past else note(row.task, ctx, row.same_error_as)
    rows = wrapped("" if task_note in _PROGRESS else task_note, cells, "muted")
    if row.error and not row.same_error_as and not (row.past and width(row.error) <= MAX_INLINE_ERROR):
        style = "muted" if row.past else "warn" if row.task.state == "pending" else "err"
        rows += wrapped(row.error, cells, style)
    return rows


def _container(row: TaskRow, ctx: RenderContext) -> Line:
    return muted(row.task.container_id[:12] or "-")


def _exit(row: TaskRow, ctx: RenderContext) -> str:
    return str(row.task.exit_code) if row.task.exit_code is not None and row.task.is_over else ""


def _slot(row: TaskRow, ctx: RenderContext) -> str:
    return str(row.task.slot) if row.task.slot else "-"


def _slot_sort(row: TaskRow, ctx: RenderContext) -> tuple[float, str]:
    # Each group has its own order: past tasks newest first, current ones by slot.
    if row.past:
        return (-state_time(row.task), row.task.id)
    return (float(row.task.slot), ctx.snapshot.node_name(row.task.node_id))


def _name_sort(row: TaskRow, ctx: RenderContext) -> tuple[str, float]:
    head, _, tail = row.name.rpartition(".")
    return (head, float(tail)) if tail.isdecimal() else (row.name, 0.0)


def _retention_note(ctx: RenderContext) -> str:
    limit = ctx.snapshot.swarm.task_history if ctx.snapshot.swarm else 0
    return f"the swarm keeps {limit} per slot" if limit else ""


def _group(row: TaskRow, ctx: RenderContext) -> str:
    return f"Past tasks  {_retention_note(ctx)}".rstrip() if row.past else ""


def _group_by_slot(row: TaskRow, ctx: RenderContext) -> str:
    caption = "; ".join(filter(None, ("newest first", _retention_note(ctx))))
    return f"Past tasks  {caption}" if row.past else ""


def _fault(row: TaskRow, ctx: RenderContext) -> bool:
    if row.past:
        return row.task.failed
    return row.task.failed or task_state(row.task, ctx) in ("pending", "waiting", "unknown", "failed")


def _addresses(row: TaskRow, ctx: RenderContext) -> str:
    return ", ".join([a.partition("/")[0] for n in row.task.networks for a in n.addresses])


def _service(row: TaskRow, ctx: RenderContext) -> str:
    service = ctx.snapshot.services.get(row.task.service_id)
    return service.name if service else row.task.service_id


def _stack(row: TaskRow, ctx: RenderContext) -> str:
    service = ctx.snapshot.services.get(row.task.service_id)
    return service.stack if service else ""


_FIELDS = {
    "id service service_id slot node node_id desired_state message error exit_code container_id image": "",
    "addresses[network address] created updated": "",
    "name": "As in `ps`",
    "state since": "Docker's state, and when the task entered it",
    "past": "`true` for an old task in Swarm's history",
    "last_error": "Its error, or else that of the task it replaced",
}


def _record(row: TaskRow, ctx: RenderContext) -> Record:
    """Returns a task's fields for JSON output.

    ``past`` is true if the task was replaced or is no longer meant to run. ``last_error`` is the task's own error, or
    else the error of the task that it replaced.
    """
    t = row.task
    service = ctx.snapshot.services.get(t.service_id)
    return {
        "id": t.id,
        "name": row.name,
        "service": service.name if service else "",
        "service_id": t.service_id,
        "slot": t.slot,
        "node": ctx.snapshot.node_name(t.node_id) if t.node_id else "",
        "node_id": t.node_id,
        "state": t.state,
        "desired_state": t.desired_state,
        "past": row.past,
        "message": t.message,
        "error": t.error,
        "last_error": row.error,
        "exit_code": t.exit_code if t.is_over else None,
        "container_id": t.container_id,
        "image": t.image,
        "addresses": [{"network": a.network_name, "address": x} for a in t.networks for x in a.addresses],
        "created": stamp(t.created),
        "updated": stamp(t.updated),
        "since": stamp(t.since),
    }


_SHARED: tuple[Column[TaskRow], ...] = (
    state_column(14, lambda r, ctx: task_state_line(r.task, ctx), lambda r, ctx: task_state(r.task, ctx), narrow=11),
    node_column(10, lambda r: r.task.node_id, "none yet"),
    text_column("desired", "DESIRED", 9, lambda r, ctx: r.task.desired_state, "muted", drop_order=1, sort_key="W"),
    age_column("since", "SINCE", 6, lambda r: r.task.since, drop_order=4, sort_key="B"),
    Column("container", "CONTAINER", 13, _container, lambda r, ctx: r.task.container_id, drop_order=2, sort_key="C"),
    *metric_columns(lambda r: r.key, shown=2, drop_order=0),
    image_column(24, lambda r: r.task.image, wide=True),
    text_column("addresses", "ADDRESSES", 20, _addresses, "muted", wide=True),
    Column(
        "exit",
        "EXIT",
        4,
        _exit,
        lambda r, ctx: -1 if r.task.exit_code is None else r.task.exit_code,
        "r",
        wide=True,
        text=_exit,
    ),
    Column("error", "ERROR", 0, _error_cell, keep=True),
)

_BY_STACK: ByStack[TaskRow] = ByStack(
    lambda r, ctx: stack_key(_stack(r, ctx)),
    lambda r, ctx: "failed" if r.past and r.task.failed else task_state(r.task, ctx),
    lambda r, ctx: r.past,
)

#: Tasks of the whole swarm, or of a network or stack: by name.
TASKS: TableSpec[TaskRow] = TableSpec(
    id="tasks",
    title="Tasks",
    kind=Kind.TASK,
    rows=_rows,
    row=_row,
    affected=_affected,
    depends=frozenset({Kind.SERVICE, Kind.NODE}),
    columns=(name_column("task", "TASK", 22, lambda r, ctx: r.name, _name_sort, narrow=18), *_SHARED),
    order=("task", "since"),
    group=_group,
    by_stack=_BY_STACK,
    extra_lines=_under,
    style=lambda r, ctx: "faint" if r.past else "",
    measures=load_measures(lambda r: r.key),
    filters={
        "name": lambda r, ctx: r.name,
        "state": lambda r, ctx: task_state(r.task, ctx),
        "node": lambda r, ctx: ctx.snapshot.node_name(r.task.node_id),
        "service": _service,
        "stack": _stack,
        "slot": _slot,
        "image": lambda r, ctx: short_image(r.task.image),
        "desired": lambda r, ctx: r.task.desired_state,
        "error": lambda r, ctx: error_text(r.task),
        "address": _addresses,
        "label": lambda r, ctx: labels_text(r.task.labels),
        "id": lambda r, ctx: r.task.id,
    },
    haystack=lambda r, ctx: (
        f"{r.name}\n{task_state(r.task, ctx)}\n{ctx.snapshot.node_name(r.task.node_id)}\n{r.task.image}\n"
        f"{error_text(r.task)}\n{r.task.container_id[:12]}\n{r.task.id[:12]}"
    ),
    in_haystack=("task", "state", "node", "image", "container", "error"),
    fault=_fault,
    record=_record,
    fields=_FIELDS,
    cli_current=lambda row: not row.past,
    cli_columns="id name node state desired since container+ image+ error",
    detail=lambda r, ctx, cells: task_detail(r.task, ctx, cells),
    detail_rows=5,
    empty=("No tasks in this swarm.", "Create or start a service to run tasks."),
    needs=frozenset({Kind.TASK, Kind.SERVICE, Kind.NODE}),
)

#: Tasks of one node: the past ones follow the last stack.
NODE_TASKS: TableSpec[TaskRow] = replace(
    TASKS, by_stack=replace(_BY_STACK, owner=lambda r, ctx: stack_key(ctx.stack_scope if r.past else _stack(r, ctx)))
)

#: Tasks of one service: by slot.
SERVICE_TASKS: TableSpec[TaskRow] = replace(
    TASKS,
    columns=(Column("task", "SLOT", 4, _slot, _slot_sort, keep=True, sort_key="N"), *_SHARED),
    order=("task",),
    group=_group_by_slot,
    empty=("This service has no tasks.", "It is scaled to 0, or no node can run it."),
    needs=frozenset({Kind.SERVICE, Kind.NODE}),
)
