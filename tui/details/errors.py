"""Errors of tasks, whole, each text once: what the lists and details of services, tasks and nodes share."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from msgspec import Struct

from backends.model import Key, Kind, Snapshot, Task
from backends.state.relations import relations
from tui.details.sheet import Sheet, one_row, spaced
from tui.tables.spec import RenderContext
from tui.text.ago import clock
from tui.text.span import Line, line

#: IDs that make equal errors differ.
_IDS = re.compile(r"\b[0-9a-f]{12,}\b")

#: Distinct errors shown in a pane; the describe page shows all.
_MAX_ERRORS = 3
#: Last lines of a log that are read of a failed task, and shown in a pane.
LOG_LINES, _LOG_ROWS = 20, 6


class LastLogLines(Struct, frozen=True):
    """The end of a task's log; ``problem`` is why it cannot be read."""

    lines: tuple[str, ...] = ()
    problem: str = ""
    loading: bool = False


def error_text(task: Task) -> str:
    """The engine's whole text; where there is none but an exit code, that."""
    if task.error:
        return task.error
    if task.failed and task.message:
        return task.message
    return f"exit {task.exit_code}" if task.exit_code else ""


def fingerprint(text: str) -> str:
    """The text without IDs, by which equal errors are recognised."""
    return _IDS.sub("#", text.strip())


def state_time(task: Task) -> float:
    """Time at which a task entered its state; 0 where it is not known."""
    return task.since or task.updated or task.created or 0.0


def error_block(sheet: Sheet, tasks: Sequence[Task], title: str = "Last errors", *, on_node: bool = False) -> None:
    """``Last errors``: newest first, each text once and whole, equal ones counted. ``on_node`` says that they are
    one node's tasks, of many services: their names are told then, not slot and node."""
    errored = sorted((t for t in tasks if error_text(t)), key=state_time, reverse=True)
    if not errored:
        return
    groups: dict[str, list[Task]] = {}
    for task in errored:
        groups.setdefault(fingerprint(error_text(task)), []).append(task)
    now = sheet.ctx.now
    recent = sum(1 for t in errored if t.failed and now - state_time(t) <= 600)
    day = sum(1 for t in errored if t.failed and now - state_time(t) <= 86400)
    sheet.head(title, f"{recent} in 10 min" if recent else f"{day} in 24 h" if day else "")
    shown = list(groups.values()) if sheet.full else list(groups.values())[:_MAX_ERRORS]
    for members in shown:
        _error_group(sheet, members, on_node)
    if len(groups) > len(shown):
        sheet.text((f"{len(groups) - len(shown)} earlier errors", "muted"))


def _error_group(sheet: Sheet, members: Sequence[Task], on_node: bool) -> None:
    newest = members[0]
    code = f"exit {newest.exit_code}" if newest.exit_code else ""
    sheet.text(spaced(_head(sheet, newest, on_node), (code, "muted"), gap=2))
    live = newest.failed and sheet.ctx.now - state_time(newest) <= 600
    sheet.verbatim(error_text(newest), "err" if live else "", indent=2)
    if len(members) > 1:
        more = f"same error, {len(members) - 2} more" if len(members) > 2 else "same error"
        sheet.text(spaced(_head(sheet, members[1], on_node), (more, "muted"), gap=2))


def _head(sheet: Sheet, task: Task, on_node: bool) -> tuple[tuple[str, str], ...]:
    when = clock(state_time(task) or None, sheet.ctx.now)
    if on_node:
        name = relations(sheet.ctx.snapshot).task_name(task)
        return spaced(line((when, "muted")), line((name, "")), gap=2)
    node = sheet.ctx.snapshot.nodes.get(task.node_id)
    slot = f"slot {task.slot}" if task.slot else ""
    return spaced(*(line((w, "muted")) for w in (when, slot, node.name if node else "")), gap=2)


def described_failure(key: Key, snapshot: Snapshot) -> Task | None:
    """The task of which the last words are told where a task or service is described: the newest that failed and had a
    container."""
    own = snapshot.tasks.get(key.id)
    tasks = relations(snapshot).tasks_of(key.id) if key.kind is Kind.SERVICE else (own,) if own is not None else ()
    return max((t for t in tasks if t.failed and t.container_id), key=state_time, default=None)


def last_log_block(sheet: Sheet, tasks: Iterable[Task], *, whole: bool = False) -> None:
    """``Last log lines`` of the newest of some tasks whose log was read; ``whole`` leaves none out."""
    logs = sheet.ctx.last_logs
    read = (task for task in tasks if task.id in logs)
    task = max(read, key=lambda one: (not logs[one.id].loading, state_time(one)), default=None)
    if task is None:
        return
    tail = logs[task.id]
    sheet.head("Last log lines", ((sheet.ctx.hint("l"), "strong bold"), (" logs", "muted")))
    if tail.loading or not tail.lines:
        sheet.text(("loading" if tail.loading else tail.problem or "empty", "muted"))
    for text in tail.lines if whole or sheet.full else tail.lines[-_LOG_ROWS:]:
        sheet.verbatim(text)


def last_log_rows(task: Task, ctx: RenderContext, cells: int) -> list[Line]:
    """The last two for a compact detail: they tell more than what we make of the error."""
    lines = ctx.last_logs[task.id].lines[-2:] if task.id in ctx.last_logs else ()
    return [one_row("" if at else "log", text, cells=cells) for at, text in enumerate(lines)]
