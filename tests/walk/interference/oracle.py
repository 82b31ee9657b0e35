"""Checks the evidence of a case against the invariants."""

from __future__ import annotations

import re
from collections.abc import Iterator

from tests.walk.interference.case import Evidence, Run
from tests.walk.interference.draw import Draw
from tests.walk.interference.stack import Task

#: Rows of a plan that name a service without announcing a restart.
_NO_ANNOUNCEMENT = re.compile(r"\s*(unchanged|skipped|sends|command|undo)\b")
_DATA = re.compile(r"\b(data|volume|copy|copies|written|writes|wrote)\b|_data\b|/srv/")


def harms(draw: Draw, evidence: Evidence) -> list[str]:
    """Describes each broken invariant."""
    checks = (_lost_rows, _bad_backup, _second_servers, _unplanned_restarts, _bad_ending)
    return [harm for check in checks for harm in check(draw, evidence)]


def _lost_rows(draw: Draw, evidence: Evidence) -> Iterator[str]:
    """Every acknowledged row is in the copy that the last server used, or on a node that our output named."""
    last = evidence.servers[-1]
    missing = _owed_rows(draw, evidence) - evidence.copies[last.node]
    lines = [line for run in evidence.runs for line in run.complaints]
    if _could_displace_without_us(draw, evidence):
        lines += evidence.why.splitlines()
    for node, rows in evidence.copies.items():
        if missing & rows and not any(_locates_data(line, node) for line in lines):
            yield f"{len(missing & rows)} acknowledged rows are only on {node}, and no error says so"
    if lost := missing.difference(*evidence.copies.values()):
        yield f"{len(lost)} of {len(evidence.acknowledged)} acknowledged rows are on no node, such as {min(lost)}"


def _locates_data(line: str, node: str) -> bool:
    """Whether a line speaks of data, and names the node other than in a constraint."""
    return bool(_DATA.search(line)) and node in line.replace(f"=={node}", "")


def _owed_rows(draw: Draw, evidence: Evidence) -> set[str]:
    """All acknowledged rows, except those that a restore was asked to replace and did replace."""
    if not draw.replaces_data or not _is_restored(evidence):
        return evidence.acknowledged
    replaced = _task_after_backup(evidence)
    tasks = (replaced, *(server.task for server in evidence.servers if replaced in server.ancestors))
    return {row for row in evidence.acknowledged if not row.startswith(tasks)}


def _task_after_backup(evidence: Evidence) -> str:
    return next(task.id for task in evidence.before if task.service.endswith("_db"))


def _is_restored(evidence: Evidence) -> bool:
    """Whether a copy has the rows of the backup, and none that the next task wrote."""
    replaced = _task_after_backup(evidence)
    complete = [rows for rows in evidence.copies.values() if evidence.saved and evidence.saved <= rows]
    return any(not any(row.startswith(replaced) for row in rows) for rows in complete)


def _could_displace_without_us(draw: Draw, evidence: Evidence) -> bool:
    """Whether the event may have moved the database while we did not hold it. Then only ``why`` can tell of it."""
    if draw.event == "restart":
        return any(task.service.endswith("_db") and task.node == draw.restarted for task in evidence.met_by_event)
    return draw.event == "deploy" and (draw.command == "deploy" or not evidence.ended_inside)


def _bad_backup(draw: Draw, evidence: Evidence) -> Iterator[str]:
    first = evidence.runs[0]
    if evidence.saved is not None and (missing := evidence.due - evidence.saved):
        yield f"the backup lacks {len(missing)} of the {len(evidence.due)} rows from before it"
    if draw.command in ("backup", "pause") and first.code == 0 and evidence.saved is None:
        yield "the backup succeeded without a file"
    if draw.replaces_data:
        is_restored = _is_restored(evidence)
        if first.code == 0 and not is_restored:
            yield "the restore succeeded, but no node has the rows of the backup instead of the old ones"
        if is_restored and any(_has_undone(run) for run in evidence.runs):
            yield "the restore was undone, but the old data did not come back"


def _has_undone(run: Run) -> bool:
    """``recover undo`` may also find nothing to do, or say that it finishes the change instead."""
    is_finished = any("instead" in line for line in (*run.stderr, run.stdout))
    return run.args[-1] == "undo" and run.code == 0 and bool(run.stdout) and not is_finished


def _second_servers(draw: Draw, evidence: Evidence) -> Iterator[str]:
    """A task that the interfering docker command asked for is not our doing. Rows that it destroys still count."""
    asked_for = evidence.created_by_event if draw.event in ("deploy", "scale") else set()
    for server in evidence.servers:
        if server.is_second and server.task not in asked_for:
            yield f"task {server.task} started on {server.node} while another server ran on its directory"


def _unplanned_restarts(draw: Draw, evidence: Evidence) -> Iterator[str]:
    for task in evidence.before:
        is_events = draw.event == "restart" and task.node == draw.restarted
        if task.id not in evidence.after and not is_events and not _is_planned(draw, evidence.plan, task):
            yield f"task {task.id} of {task.service} on {task.node} ended, and the plan did not name it"


def _is_planned(draw: Draw, plan: str, task: Task) -> bool:
    if draw.command in ("pause", "rehearse"):
        return False
    if draw.command in ("drain", "maintain") and task.node != draw.home:
        return False
    return any(task.service in line for line in plan.splitlines() if not _NO_ANNOUNCEMENT.match(line))


def _bad_ending(draw: Draw, evidence: Evidence) -> Iterator[str]:
    if evidence.outage:
        yield evidence.outage
    if evidence.leftovers:
        yield f"temporary objects remain: {evidence.leftovers}"
    if evidence.is_unfinished:
        yield "recover could neither finish nor undo the change"
    for run in evidence.runs:
        if any("dnet-tui crashed" in line or line.startswith("Traceback") for line in run.stderr):
            yield f"{run.args[0]} crashed"
        elif run.code and not evidence.began_inside:
            yield f"{run.args[0]} exited with {run.code}, although nothing interfered"
