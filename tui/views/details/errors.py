"""Renders the errors and last log lines of failed swarm tasks. Identical errors are grouped."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from backends.model import Key, Kind, Snapshot, Task
from backends.state.relations import relations
from tui.text.ago import clock
from tui.text.span import Line, line
from tui.views.details.sheet import Sheet, one_row, spaced
from tui.views.render import RenderContext

#: IDs that would make otherwise identical errors differ.
_IDS = re.compile(r"\b[0-9a-f]{12,}\b")

#: Maximum number of distinct errors in the detail pane. The full-screen view shows all of them.
_MAX_ERRORS = 3
#: Number of log lines fetched for a failed task, and how many of them the detail pane shows.
LOG_LINES, _LOG_ROWS = 20, 6


def error_text(task: Task) -> str:
    """Returns the engine's full error text for a task, or else its non-zero exit code, such as ``exit 1``."""
    if task.error:
        return task.error
    if task.failed and task.message:
        return task.message
    return f"exit {task.exit_code}" if task.exit_code else ""


def fingerprint(text: str) -> str:
    """Replaces the IDs in an error message with ``#``, so that repeats of the same error compare equal."""
    return _IDS.sub("#", text.strip())


def state_time(task: Task) -> float:
    """Returns when a task entered its state, or 0 if unknown."""
    return task.since or task.updated or task.created or 0.0


def error_block(sheet: Sheet, tasks: Sequence[Task], title: str = "Last errors", *, on_node: bool = False) -> None:
    """Adds the tasks' errors to a detail pane, newest first, with identical errors grouped.

    Set ``on_node`` if all the tasks are on one node, to leave out the node's name.
    """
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
    shown = sheet.first(list(groups.values()), _MAX_ERRORS)
    for members in shown:
        _error_group(sheet, members, on_node)
    if len(groups) > len(shown):
        sheet.note(f"{len(groups) - len(shown)} earlier errors")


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


def described_failure(key: Key, snapshot: Snapshot, *, in_slot: bool = False) -> Task | None:
    """Returns the failed task whose last log lines to show for a service or task.

    For a service, this is its most recently failed task. For a task, it is the task itself if it has failed. Tasks that
    never had a container are ignored, because they have no log.

    If ``in_slot`` is set and the task has not ended, returns the most recently failed task in the same replica slot.
    """
    own = snapshot.tasks.get(key.id)
    tasks = relations(snapshot).tasks_of(key.id) if key.kind is Kind.SERVICE else (own,) if own is not None else ()
    if in_slot and own is not None and not own.is_over:
        siblings = relations(snapshot).tasks_of(own.service_id)
        tasks = tuple(task for task in siblings if (task.slot or task.node_id) == (own.slot or own.node_id))
    return max((t for t in tasks if t.failed and t.container_id), key=state_time, default=None)


def last_log_block(sheet: Sheet, tasks: Iterable[Task], *, whole: bool = False, title: str = "Last log lines") -> None:
    """Adds the "Last log lines" section to a detail pane.

    The lines come from the newest failed task in ``tasks`` that has had its log fetched. With ``whole``, all fetched
    lines are shown instead of only the last few.
    """
    logs = sheet.ctx.last_logs
    read = (task for task in tasks if task.failed and task.id in logs)  # a replay can go back to before the failure
    task = max(read, key=lambda failed: (not logs[failed.id].loading, state_time(failed)), default=None)
    if task is None:
        return
    tail = logs[task.id]
    sheet.head(title, () if sheet.ctx.replay else sheet.ctx.key_hint("l", "logs"))
    if tail.loading or not tail.lines:
        sheet.note("loading" if tail.loading else tail.problem or "its log is empty")
    for text in tail.lines if whole or sheet.full else tail.lines[-_LOG_ROWS:]:
        sheet.verbatim(text)


def last_log_rows(task: Task, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders a task's last two log lines, if they have been fetched."""
    lines = ctx.last_logs[task.id].lines[-2:] if task.failed and task.id in ctx.last_logs else ()
    return [one_row("" if at else "log", text, cells=cells) for at, text in enumerate(lines)]
