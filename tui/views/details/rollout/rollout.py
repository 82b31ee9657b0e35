"""Formats a service's rolling update: what it changes, its progress, and how many tasks have failed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from types import MappingProxyType

from backends.change.rollouts.rollout import Phase, Replica, ReplicaStep, Rollout
from backends.state.known_causes import service_cause
from backends.util.wording import count_parts, listing, short_image
from tui.text.ago import ago, clock, duration, plural
from tui.text.fit import cut_line, fit, image_line, line_width
from tui.text.names import shorten_line, shorten_name, shorten_names
from tui.text.span import BLANK, Line, Span, line
from tui.text.symbols import gauge, sym
from tui.views.details.sheet import spaced
from tui.views.render import RenderContext

#: (symbol, style) for each phase of a rolling update.
PHASES: Mapping[Phase, tuple[str, str]] = {
    Phase.UPDATING: ("changing", "chg"),
    Phase.ROLLING_BACK: ("changing", "warn"),
    Phase.STARTING: ("changing", "chg"),
    Phase.PAUSED: ("paused", "err"),
    Phase.ROLLBACK_PAUSED: ("paused", "err"),
    Phase.ROLLED_BACK: ("look", "warn"),
    Phase.FAILED: ("fail", "err"),
    Phase.STUCK: ("fail", "err"),
    Phase.PENDING: ("look", "warn"),
    Phase.DONE: ("ok", "ok"),
}
#: (symbol, style, label below the progress bar) for each stage that a replica goes through.
STEPS: Mapping[ReplicaStep, tuple[str, str, str]] = {
    ReplicaStep.DONE: ("check", "ok", "new"),
    ReplicaStep.MONITORING: ("changing", "chg", "new"),
    ReplicaStep.STARTING: ("changing", "chg", "start"),
    ReplicaStep.RETRYING: ("changing", "chg", "retry"),
    ReplicaStep.PENDING: ("look", "warn", "pending"),
    ReplicaStep.FAILED: ("fail", "err", "failed"),
    ReplicaStep.STOPPING: ("changing", "chg", "stop"),
    ReplicaStep.NEXT: ("ended", "off", "next"),
    ReplicaStep.WAITING: ("ended", "off", "old"),
    ReplicaStep.KEPT: ("ended", "off", "old"),
    ReplicaStep.AWAITING_ROLLBACK: ("ended", "warn", "tried"),
}
#: Width of one replica in the gauge, including the gap after it.
SEGMENT = 11
_LABEL = 12
#: A service updated within this many seconds of its creation counts as never changed.
_CREATION_WINDOW = 5.0
#: Cells reserved for the counts next to the gauge.
_COUNTS = 44


def phase_line(run: Rollout) -> Line:
    """Formats a rollout's phase with its symbol, such as ``◐ updating``."""
    name, style = PHASES[Phase.FAILED if run.trouble else run.phase]
    return ((sym(name), style), (f" {run.state}", "" if style == "ok" else f"{style} bold"))


def step_line(step: ReplicaStep) -> Line:
    """Formats one replica's stage in a rolling update, such as ``✓ done``."""
    name, style, _ = STEPS[step]
    return ((sym(name), style), (f" {step}", style if style in ("err", "warn", "chg") else ""))


def tag(image: str) -> str:
    """Returns an image's tag. For an image that has only a digest, returns the first 12 digits of the digest."""
    name, _, digest = image.partition("@")
    head, colon, suffix = name.rpartition(":")
    if colon and "/" not in suffix:
        return suffix
    return digest.removeprefix("sha256:")[:12] if digest else name or head


def versions(run: Rollout) -> tuple[str, str]:
    """Returns labels for the old and the new version of a service, for the legend of its rolling update.

    The labels are the image tags, or generic words such as "before" and "new" if the image did not change.
    """
    parts = run.sides
    if not parts.images_differ:
        return ("before", "tried") if parts.is_rollback else ("before", "new")
    before, after = (parts.image, parts.other) if parts.is_rollback else (parts.other, parts.image)
    same = short_image(before).rpartition(":")[0] == short_image(after).rpartition(":")[0]
    short = shorten_names(map(short_image, (before, after)), 24)
    return (tag(before), tag(after)) if same else (short[short_image(before)], short[short_image(after)])


def change_line(run: Rollout, cells: int = 0, changed_settings: Sequence[str] = ()) -> Line:
    """Returns a one-line summary of what a rollout changes, such as ``shop/api:2.8.0 → shop/api:2.8.1``."""
    parts = run.sides
    if not parts.images_differ:
        image = image_line(short_image(parts.image))
        image = shorten_line(image, max(34, cells - 24)) if cells else image
        if run.service.update is None:
            created, updated = run.service.created, run.service.updated
            # Swarm itself updates every new service once, after allocating its addresses.
            is_new = created is not None and updated is not None and updated - created < _CREATION_WINDOW
            return spaced(image, ("new service" if is_new else "no update in progress", "muted"))
        return spaced(image, (listing(changed_settings, max_items=3) or "spec change or forced update", "muted"))
    old, new = parts.other, parts.image
    to: Span = (f" {sym('to')} ", "muted")
    back: Span = ("back to " if parts.is_rollback else "", "muted")
    also: Span = (f" and {listing(changed_settings, max_items=2)}" if changed_settings else "", "muted")
    whole = line(_bold(old), to, back, _bold(new), also)
    if not cells or line_width(whole) <= cells:
        return whole
    first = short_image(old)
    same = first.rpartition(":")[0] == short_image(new).rpartition(":")[0]
    return shorten_line(line(_bold(old), to, back, ((tag(new), "bold"),) if same else _bold(new), also), cells)


def _bold(image: str) -> Line:
    *head, (name, _) = image_line(short_image(image))
    base, colon, image_tag = name.rpartition(":")
    return (*head, (base + colon, ""), (image_tag, "bold"))


def time_line(run: Rollout, ctx: RenderContext, *, short: bool = False) -> Line:
    """Formats a rolling update's elapsed and remaining time, or when it ended. ``short`` omits the start time."""
    if run.started is None:
        return ()
    if run.ended is not None:
        took = duration(max(1.0, run.ended - run.started))
        return line(("ended ", "muted"), ago(run.ended, ctx.now), (", after ", "muted"), took)
    if run.phase is Phase.DONE:
        return line(("changed ", "muted"), ago(run.started, ctx.now))
    spent = duration(ctx.now - run.started)
    since = line(spent) if short else line(("since ", "muted"), clock(run.started, ctx.now), ", ", spent)
    eta = run.eta(ctx.now)
    left = line(("about ", "muted"), duration(eta), (" left", "muted")) if eta is not None else ()
    return spaced(since, left, gap=2 if short else 6)


def counts_line(run: Rollout, *, short: bool = False) -> Line:
    """Formats a rollout's progress as ``3 of 8 on the new image``, or ``3 of 8 new`` with ``short``."""
    if not run.tasks_listed:
        return (("loading tasks", "muted"),)
    if run.phase.is_rollback:
        back = f"back on {shorten_name(short_image(run.sides.image), 24)}" if run.sides.images_differ else "rolled back"
        label = "back" if short else back
    elif run.service.update is None:
        label = "running"
    else:
        label = "new" if short else "on the new image" if run.sides.images_differ else "replaced"
    counts, rest = count_parts(run.done, run.desired, label)
    return line((counts, "strong bold"), rest)


_ENDS = MappingProxyType({"pause": ("pause", "pauses the update"), "rollback": ("rollback", "triggers a rollback")})


def failures_line(run: Rollout) -> Line:
    """Formats how many tasks have failed in a rolling update, and how many failures Swarm tolerates.

    An example is ``1 failure (limit 2, then rollback)``.
    """
    count = plural(run.failures, "failure")
    style = "err bold" if run.failures else "muted"
    if run.service.update is None:
        return ((count, style),) if run.failures else ()
    if run.allowed is None:
        text = "continues on failure"
        return line((count, style), (f"; {text}", "muted")) if run.failures else ((text, "muted"),)
    noun, verb = _ENDS.get(run.action, (run.action, f"triggers {run.action}"))
    if run.phase in (Phase.PAUSED, Phase.ROLLBACK_PAUSED) or (run.phase.is_rollback and run.failures):
        return line((count, style), (f", {run.allowed or 'none'} allowed", "muted"))
    if run.phase in (Phase.ROLLED_BACK, Phase.DONE):
        return ((count, "muted"),) if run.failures else ()
    if run.failures or run.allowed:
        return line((count, style), (f" (limit {run.allowed}, then {noun})", "muted"))
    return ((f"the first failure {verb}", "muted"),)


def cause(run: Rollout, ctx: RenderContext) -> str:
    """Returns why a rolling update has stopped or is not progressing, or an empty string if there is no problem."""
    if run.phase is not Phase.DONE and (sentence := service_cause(ctx.snapshot, run.service.id, ctx.now)):
        return sentence
    if run.phase in (Phase.UPDATING, Phase.STARTING, Phase.ROLLING_BACK):
        return run.convergence.failures[0] if run.convergence.failures else ""
    return "" if run.phase is Phase.DONE else run.convergence.message


def head_lines(run: Rollout, ctx: RenderContext, cells: int, changed_settings: Sequence[str] = ()) -> tuple[Line, ...]:
    """Renders the rollout page's header, always six rows so that the content below does not move."""
    first = spaced(phase_line(run), change_line(run, cells - 50, changed_settings), time_line(run, ctx), gap=6)
    reason = cause(run, ctx)
    style = PHASES[run.phase][1] if not run.phase.in_progress else "err"
    below: Line = line(" " * _LABEL, (reason, style)) if reason else BLANK
    bars, labels = _gauge(run, ctx, cells)
    counts, failed = counts_line(run), failures_line(run)
    return (
        BLANK,
        cut_line(first, cells),
        cut_line(below, cells),
        cut_line(spaced(bars, counts), cells),
        cut_line(spaced(labels, failed), cells),
        BLANK,
    )


def _gauge(run: Rollout, ctx: RenderContext, cells: int) -> tuple[Line, Line]:
    label = line(("replicas".ljust(_LABEL), "muted"))
    pad: Line = ((" " * _LABEL, ""),)
    room = cells - _LABEL - _COUNTS
    if run.replicas and len(run.replicas) * SEGMENT <= room:
        bars: list[Span] = []
        labels: list[Span] = []
        for replica in run.replicas:
            _, style, _ = STEPS[replica.step]
            bars += [(sym("heavy") * (SEGMENT - 1), "line" if style == "off" else style), (" ", "")]
            labels += fit(lane_label(replica, run, ctx), SEGMENT)
        return (*label, *bars), (*pad, *labels)
    wide = max(10, min(60, room))
    bar = gauge(run.done, max(1, run.desired), wide, "ok" if run.done else "")
    return (*label, *bar), fit((*pad, *step_counts(run)), _LABEL + wide)


def node_label(replica: Replica, ctx: RenderContext, cells: int) -> str:
    nodes = (node.name for node in ctx.snapshot.nodes.values())
    return shorten_name(ctx.snapshot.node_name(replica.node_id), cells, nodes)


def lane_label(replica: Replica, run: Rollout, ctx: RenderContext) -> Line:
    """Formats one replica's status in a rolling update: its slot or node, a symbol and a word, as in ``4 ◐ retry``."""
    name, style, label = STEPS[replica.step]
    if replica.step is ReplicaStep.DONE:
        unchanged = replica.current is not None and not run.sides.is_new(replica.current)
        label = "back" if run.phase.is_rollback else "runs" if unchanged or run.service.update is None else "new"
    who = str(replica.slot) if replica.slot else node_label(replica, ctx, 7)
    bold = f"{style} bold" if style in ("err", "warn") else style if style == "chg" else ""
    suffix = "" if not replica.slot and len(who) > 3 else f" {label}"
    return line((f"{who} ", ""), (sym(name), style), (suffix, bold))


def step_counts(run: Rollout) -> Line:
    """Formats how many replicas are at each stage of a rolling update, such as ``done`` or ``starting``.

    Used when there is no room to show every replica.
    """
    if not run.tasks_listed:
        return ()
    counts = Counter(replica.step for replica in run.replicas)
    return spaced(*(line(f"{counts[step]} ", step_line(step)) for step in ReplicaStep if step in counts), gap=2)


def compact_lines(
    run: Rollout, ctx: RenderContext, cells: int, changed_settings: Sequence[str] = ()
) -> tuple[Line, ...]:
    """Summarises the rollout in three rows, for 80x24 terminals."""
    reason = cause(run, ctx)
    when = time_line(run, ctx, short=True)
    first = spaced(phase_line(run), change_line(run, cells - 34, changed_settings), gap=2)
    if changed_settings and run.sides.images_differ and line_width(first) + 3 + line_width(when) > cells:
        # The duration matters more than the changed settings.
        first = spaced(phase_line(run), change_line(run, cells - line_width(when) - 18), gap=2)
    if line_width(first) + 3 + line_width(when) <= cells:
        first = (*fit(first, cells - line_width(when)), *when)
    bar = gauge(run.done, max(1, run.desired), 12, "ok" if run.done else "")
    second = spaced(line(bar, " ", counts_line(run, short=True)), failures_line(run))
    # While the rollout runs, errors are shown with their replicas below.
    third: Line = ((reason, PHASES[run.phase][1]),) if reason and not run.phase.in_progress else ()
    if not third:
        labels = spaced(*(lane_label(replica, run, ctx) for replica in run.replicas), gap=2)
        third = labels if line_width(labels) <= cells else step_counts(run)
    return cut_line(first, cells), cut_line(second, cells), cut_line(third, cells)
