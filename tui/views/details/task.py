"""Renders the detail pane of a swarm task: its state, error and explanation, addresses, and the tasks it replaced."""

from __future__ import annotations

from backends.model import Snapshot, Task
from backends.model.task import BEFORE_RUNNING
from backends.state.placement import why_pending
from backends.state.relations import relations
from backends.state.service_health import TASK_HISTORY
from backends.state.slots import task_word
from backends.util.quoting import command_line
from backends.util.wording import EXIT_MEANINGS, listing, short_image
from tui.text.ago import age, ago, clock, duration
from tui.text.fit import image_line
from tui.text.span import Line, line
from tui.text.symbols import health_state
from tui.views.details.errors import (
    described_failure,
    error_text,
    fingerprint,
    last_log_block,
    last_log_rows,
    state_time,
)
from tui.views.details.load import load_block, load_row, traffic_block
from tui.views.details.sheet import Sheet, excerpt, host, labelled, one_row, spaced
from tui.views.details.spec_text import format_restart_policy
from tui.views.render import Detail, RenderContext

#: Maximum number of earlier tasks of the same slot in the detail pane.
_PAST = 6


def task_state(task: Task, ctx: RenderContext) -> str:
    """Returns the state to display for a task.

    This is usually the state that Swarm reports. During a restart delay, it is ``waiting``.
    """
    if task.is_delayed and task.state in BEFORE_RUNNING:
        return "waiting"
    return task_word(task, ctx.snapshot.nodes.get(task.node_id))


def task_state_line(task: Task, ctx: RenderContext) -> Line:
    """Formats a task's state, such as ``✗ failed``."""
    return health_state(task_state(task, ctx))


def task_node(task: Task, ctx: RenderContext) -> str:
    return ctx.snapshot.node_name(task.node_id) if task.node_id else "none yet"


def other_tasks_in_slot(task: Task, snapshot: Snapshot) -> tuple[Task, ...]:
    """Returns the other tasks in the same slot (for a global service, on the same node), newest first."""
    same = [
        other
        for other in relations(snapshot).tasks_of(task.service_id)
        if other is not task and (other.slot, other.slot or other.node_id) == (task.slot, task.slot or task.node_id)
    ]
    return tuple(sorted(same, key=lambda t: t.created or 0.0, reverse=True))


def note(task: Task, ctx: RenderContext, same_error_as: str = "") -> str:
    """Explains what a task is waiting for, or how many earlier attempts failed: ``attempt 2; the previous one failed``.

    Returns ``""`` if the task is running, has ended or has an error. ``same_error_as`` names another table row, such as
    ``slot 3``, that already shows the earlier attempts' error.
    """
    if task.is_over or task.state == "running" or task.error:
        return ""
    before = [t for t in other_tasks_in_slot(task, ctx.snapshot) if t.failed and ctx.now - state_time(t) <= 600]
    parts: list[str] = []
    service = ctx.snapshot.services.get(task.service_id)
    if task.is_delayed and service is not None and task.created is not None:
        delay = service.restart.delay
        left = min(task.created + delay - ctx.now, delay)
        if left > 0:
            parts.append(f"starts in {duration(left)}, restart delay {duration(delay)}")
    if before:
        same = len({fingerprint(error_text(t)) for t in before}) == 1
        ended = " with the same error" if same_error_as or (same and len(before) > 1) else ""
        ended += f" as {same_error_as}" if same_error_as else ""
        failures = "the previous one failed" if len(before) == 1 else f"the previous {len(before)} failed"
        number = f"attempt {len(before) + 1}; " if len(before) < TASK_HISTORY else "at least "
        parts.append(f"{number}{failures}{ended}")
    return "; ".join(parts) or task.message


def task_detail(task: Task, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    """Builds a task's detail view; ``full`` selects the longer version that fills a whole page."""
    name = relations(ctx.snapshot).task_name(task)
    sheet = Sheet(ctx, cells, full=full)
    node = ctx.snapshot.nodes.get(task.node_id)
    service = ctx.snapshot.services.get(task.service_id)
    sheet.fact("state", task_state_line(task, ctx), f", desired {task.desired_state}", (_since(task, ctx), "muted"))
    local_note = "this node" if task.node_id and task.node_id == ctx.snapshot.node_id else ""
    sheet.fact("node", spaced(task_node(task, ctx), (node.address if node else "", "muted"), local_note))
    sheet.fact("image", image_line(short_image(task.image)))
    sheet.fact("exit", exit_line(task))
    if task.container_id:
        pid = (f"   pid {task.pid}" if task.pid else "", "muted")
        sheet.fact("container", task.container_id if full else task.container_id[:12], pid)
    sheet.fact("task", task.id)
    if full:
        sheet.fact("created", ago(task.created, ctx.now))
    _error(sheet, task, service is not None and service.previous_image not in ("", service.image))
    load_block(sheet, task.key)
    _addresses(sheet, task)
    traffic_block(sheet, task.key)
    _slot(sheet, task)
    if service is not None:
        sheet.fact("restart", format_restart_policy(service.restart, service.is_job))
    return sheet.detail(name, _compact(task, ctx, cells), command_line("docker inspect", task.id))


def _since(task: Task, ctx: RenderContext) -> str:
    return f"   for {age(task.since, ctx.now)}" if task.since is not None else ""


def exit_line(task: Task) -> Line:
    """Formats a task's exit code with its meaning, such as ``126   command cannot be executed``.

    The line is empty if the task has no exit code.
    """
    if task.exit_code is None or (not task.exit_code and not task.is_over) or not task.container_id:
        return ()
    return spaced(str(task.exit_code), (EXIT_MEANINGS.get(task.exit_code, ""), "muted"))


def _error(sheet: Sheet, task: Task, changed: bool) -> None:
    style = "warn" if task.state == "pending" else "err" if not task.is_over or task.failed else ""
    sheet.quote("Error", error_text(task), style, clock(state_time(task) or None, sheet.ctx.now))
    last_log_block(sheet, [task])
    if sheet.ctx.replay and not task.is_over:
        failed = described_failure(task.key, sheet.ctx.snapshot, in_slot=True)
        last_log_block(sheet, [failed] if failed else [], title="Last log lines of the last failed task")
    sheet.section("Explanation", explain_failure(task, sheet.ctx.snapshot), right=sheet.ctx.key_hint("w", "why"))
    others = previous_image_note(task, sheet.ctx)
    if task.failed and others and changed:
        sheet.text(others)
        service = sheet.ctx.snapshot.services.get(task.service_id)
        if service is not None and service.rollback_may_help:
            from backends.state.data.advice import advised_rollback

            sheet.text(
                ("to undo  ", "muted"),
                advised_rollback(service, sheet.ctx.snapshot),
                hang=2,
            )
    if task.state != "pending":
        sheet.section("Status", note(task, sheet.ctx))


#: Maximum seconds between an OOM kill and the end of the task it is attributed to.
_OOM_WINDOW = 30.0
#: Substrings of engine errors, with explanations. Sources: runc's and the engine's own messages.
_EXPLANATIONS: tuple[tuple[str, str], ...] = (
    ("permission denied: unknown", "The command exists in the image but is not executable."),
    ("no such file or directory: unknown", "The command does not exist in the image."),
    ("executable file not found in", "The command is not in the image, or not on its PATH."),
    ("exec format error", "The image was built for another CPU architecture."),
    ("No such image", "The node could not pull the image: wrong name, no access, or registry unreachable."),
    ("no basic auth credentials", "The registry requires a login: run :login, then update with --with-registry-auth."),
    ("pull access denied", "The registry has no such image, or requires a login (:login)."),
    ("manifest unknown", "The registry has no such tag."),
    ("failed to resolve reference", "The node could not pull the image: wrong name or tag, or registry unreachable."),
    ("bind source path does not exist", "The directory to mount does not exist on that node."),
    ("address already in use", "Another program on that node uses the port."),
    ("port is already allocated", "Another container on that node uses the port."),
    ("no space left on device", "The disk of that node is full."),
    ("unhealthy", "Its health check failed, so the swarm stopped it."),
)


def explain_failure(task: Task, snapshot: Snapshot) -> str:
    """Returns the sentence of ``why`` or, for a task that was not diagnosed, what the engine has reported."""
    from backends.state.known_causes import task_cause

    if cause := task_cause(snapshot, task):
        return cause
    if task.state == "pending" and (why := why_pending(task, snapshot)) is not None and not why.fitting:
        return why.summary
    killed = snapshot.killed.get(task.service_id, 0.0)
    if task.exit_code == 137 and abs(killed - state_time(task)) < _OOM_WINDOW:
        return "OOM-killed by the kernel: it exceeded its memory limit."
    return explain_error(error_text(task)) if task.failed else ""


def explain_error(text: str) -> str:
    """Puts a common error of the engine in plain words; empty for any other."""
    return next((explanation for fragment, explanation in _EXPLANATIONS if fragment in text), "")


def previous_image_note(task: Task, ctx: RenderContext) -> str:
    """Returns a note such as ``Slot 1 still runs shop/api:1.9.`` if the service has a running task whose image differs
    from that of ``task``. Otherwise returns ``""``.
    """
    for other in relations(ctx.snapshot).tasks_of(task.service_id):
        if other.state == "running" and other.image != task.image and other.image:
            where = f"Slot {other.slot}" if other.slot else "Another node"
            return f"{where} still runs {short_image(other.image)}."
    return ""


def _addresses(sheet: Sheet, task: Task) -> None:
    related = relations(sheet.ctx.snapshot)
    rows: list[tuple[Line, ...]] = []
    for attached in task.networks:
        network = related.network(attached.network_id)
        name = attached.network_name or (network.name if network else attached.network_id[:12])
        others = len(related.services_on(network)) - 1 if network is not None else 0
        with_ = f"{others} other service{'s' if others != 1 else ''} attached" if others > 0 else ""
        rows.append((line(name), line(", ".join(attached.addresses)), ((with_, "muted"),)))
    if rows:
        sheet.grid(("Addresses", "", ""), rows, cuts="m")


def _slot(sheet: Sheet, task: Task) -> None:
    ctx = sheet.ctx
    mates = other_tasks_in_slot(task, ctx.snapshot)
    if not mates:
        return
    failures = sum(1 for t in (task, *mates) if t.failed and ctx.now - state_time(t) <= 600)
    summary = f"{failures} failures in 10 min" if failures else ""
    title = "Earlier in this slot" if task.slot else "Earlier on this node"
    sheet.head(title, summary)
    for other in sheet.first(mates, _PAST):
        text = error_text(other)
        same = text and fingerprint(text) == fingerprint(error_text(task))
        row = spaced(
            (f"{age(other.since, ctx.now):>4}", "muted"),
            task_state_line(other, ctx),
            (short_image(other.image) if other.image != task.image else "", "muted"),
            ("same error" if same else "", "muted"),
            gap=2,
        )
        sheet.text(row)
        if text and not same:
            sheet.verbatim(text, "muted", indent=6)
    if not sheet.full:
        sheet.more(len(mates) - _PAST)


def _compact(task: Task, ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    rows: list[Line] = []
    text = error_text(task)
    if text:
        rows += excerpt(text, cells, "err" if task.failed else "warn", limit=3)
        explanation = explain_failure(task, ctx.snapshot)
        rows += excerpt(explanation, cells, limit=2) or last_log_rows(task, ctx, cells)
    else:
        rows += excerpt(note(task, ctx), cells, limit=2)
    where = task_node(task, ctx)
    rows.append(one_row("state", task_state_line(task, ctx), f", desired {task.desired_state}"))
    rows.append(one_row("node", spaced(where, labelled("container", task.container_id[:12] or "none"))))
    image = image_line(short_image(task.image))
    rows.append(one_row("image", spaced(image, labelled("exit", exit_line(task)))))
    if load := load_row(ctx, task.key, cells):
        rows.append(load)
    attachments = [
        f"{a.network_name or a.network_id[:12]} {listing([host(x) for x in a.addresses])}" for a in task.networks
    ]
    rows.append(one_row("networks", "; ".join(attachments) or "none"))
    return tuple(rows[:6])
