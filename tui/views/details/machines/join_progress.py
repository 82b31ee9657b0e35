"""Renders the progress of a machine joining the swarm: its steps, its result, and the user's options."""

from __future__ import annotations

from backends.operations.joining.join import STEPS, JoinPhase, JoinProgress
from backends.operations.joining.join_queue import JoinCandidate
from tui.text import hints
from tui.text.ago import duration
from tui.text.fit import cut_line, fit, line_width, wrap, wrap_line
from tui.text.span import BLANK, Line, Span, line
from tui.text.symbols import bullet, sym
from tui.views.details.sheet import hanging_rows
from tui.views.render import RenderContext

#: Display labels for the steps whose label differs from their name.
_STEP_LABELS = {"token": "get token", "join": "send join"}


def rule(title: str, note: str, cells: int) -> Line:
    """Returns a thin horizontal rule with a title and a right-aligned note."""
    tail = f" {note} ──" if note else ""
    head = f"── {title} "
    tail = "" if line_width(((head + tail, ""),)) > cells else tail
    room = cells - line_width(((head + tail, ""),))
    return cut_line(((head, "muted"), ("─" * max(0, room), "line"), (tail, "muted")), cells)


def paragraph(text: str, style: str, cells: int) -> list[Line]:
    """Wraps text to a page of ``cells`` columns, with a margin on both sides."""
    return [((f"  {row}", style),) for row in wrap(text, max(20, cells - 4))]


def joining_rows(row: JoinCandidate, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the steps and the result of a machine's attempt to join the swarm, and the available actions."""
    progress = row.progress
    assert progress is not None
    out = [rule("Joining", row.name, cells), BLANK, *_steps(progress, cells), BLANK]
    color = {
        JoinPhase.PENDING: "warn",
        JoinPhase.REFUSED: "err",
        JoinPhase.GAVE_UP: "err",
        JoinPhase.JOINED: "strong",
    }.get(progress.phase, "")
    out += paragraph(progress.message, color, cells)
    if progress.phase in (JoinPhase.PENDING, JoinPhase.GAVE_UP):
        out += _pending_rows(row, progress, ctx, cells)
    else:
        out += paragraph(progress.hint, "muted", cells)
    if progress.engine_error and progress.engine_error not in progress.message:
        out += [BLANK, *paragraph(f"Engine: {progress.engine_error}", "muted", cells)]
    if progress.phase is JoinPhase.JOINED:
        out += [BLANK, line("  ", hints.keys(("esc", "back to Nodes"), ("a", "add another machine")))]
    return [*out, BLANK, *command_rows(row, cells)]


def _pending_rows(row: JoinCandidate, progress: JoinProgress, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the state of a machine whose ``swarm join`` is pending or timed out, and what the user can do."""
    since = duration(max(0, int(ctx.now - progress.started_at)))
    node_state = progress.node_state or "no response yet"
    host, _, port = progress.remote.rpartition(":")
    end = f"cancel the join: docker swarm leave --force on {row.name}; it becomes standalone again"
    options: tuple[tuple[str, str], ...] = (
        ("1", end),
        ("2", f"rotate the {progress.role} token: blocks the join, even if {row.name} is unreachable"),
        ("", f"or open {port}/tcp on {host}: {row.name} retries for up to a minute and joins once the port is open"),
    )
    if progress.phase is JoinPhase.GAVE_UP:
        options = (
            ("", f"Open {port}/tcp on {host} for {row.name}, then:"),
            ("1", f"{end}. You can then retry the join"),
        )
    out: list[Line] = [BLANK]
    for key, text in options:
        out += hanging_rows((f"  {key:<3}", "strong bold"), text, max(25, cells - 1))
    checked = (
        f"   checked {duration(max(0, int(ctx.now - progress.polled_at)))} ago, every 5 s" if progress.polled_at else ""
    )
    return [
        *out,
        BLANK,
        line(("  machine   ", "muted"), bullet("look"), f"{node_state}, for {since}", (checked, "muted")),
        line(("  swarm     ", "muted"), f"{row.name} is not listed as a node"),
    ]


def _steps(progress: JoinProgress, cells: int) -> list[Line]:
    spans: list[Line] = []
    for name in STEPS:
        if name in progress.done:
            mark: Span = bullet("check")
        elif name == progress.step and progress.phase in (JoinPhase.RUNNING, JoinPhase.PENDING):
            mark = bullet("look" if progress.phase is JoinPhase.PENDING else "changing")
        elif name == progress.step and progress.phase in (JoinPhase.REFUSED, JoinPhase.GAVE_UP):
            mark = bullet("fail")
        else:
            mark = (f"{sym('ended')} ", "faint")
        spans.append((mark, (_STEP_LABELS.get(name, name), "" if name in progress.done else "muted")))
    needed = [line_width(step) for step in spans]
    gap = min(6, (cells - 2 - sum(needed)) // len(STEPS))
    if gap < 1:
        return [line("  ", *step) for step in spans]
    bars: list[Span] = [("  ", "")]
    labels: list[Span] = [("  ", "")]
    for name, step, size in zip(STEPS, spans, needed, strict=True):
        bars += [(sym("heavy") * (size + max(0, gap - 2)), "ok" if name in progress.done else "line")]
        bars.append((" " * min(gap, 2), ""))
        labels += fit(step, size + gap)
    return [tuple(bars), tuple(labels)]


def command_rows(row: JoinCandidate, cells: int) -> list[Line]:
    """Renders the ``docker swarm join`` command for a machine; empty until the machine has started to join."""
    if row.progress is None or not row.progress.command:
        return []
    note = "The token lets any machine join, so it never appears in a log, dnet-tui's journal or a process list."
    out = [rule("Equivalent command", "", cells)]
    out += wrap_line(((f"  {row.progress.command}", ""),), cells, indent=4)
    return [*out, BLANK, *paragraph(note, "faint", cells)]
