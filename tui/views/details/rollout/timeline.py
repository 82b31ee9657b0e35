"""Renders the timeline of a rolling update, with one row per replica.

The time scale changes only in fixed steps, so the chart does not shift on every redraw.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.rollouts.rollout import Replica, Rollout
from backends.change.rollouts.timeline import Interval, IntervalKind, intervals, span
from tui.text.ago import clock
from tui.text.fit import cut_line, fit
from tui.text.span import BLANK, Line, Span, line
from tui.text.symbols import sym
from tui.views.details.blocks import merge_cells
from tui.views.details.rollout.rollout import node_label, versions
from tui.views.details.sheet import spaced
from tui.views.render import RenderContext

#: Distance between two tick marks on the time axis, in characters.
MARK = 12
#: The possible intervals between tick marks, in seconds.
UNITS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 86_400, 604_800)
#: Cells reserved to the right of the current time.
_AHEAD = 6
_TONES = {IntervalKind.BEFORE: "muted", IntervalKind.STARTING: "chg", IntervalKind.NEW: "ok"}


class Scale:
    """The time axis of a rolling update's timeline. Converts timestamps to screen columns.

    The axis has one tick mark every ``self.unit`` seconds.
    """

    def __init__(self, begin: float, end: float, cells: int) -> None:
        self.cells = max(MARK, cells)
        room = max(1, self.cells - MARK - _AHEAD)
        length = max(1.0, end - begin)
        self.unit = next((unit for unit in UNITS if length / unit * MARK <= room), UNITS[-1])
        # Leave some time before the rollout visible on the left.
        self.start = (begin // self.unit - (1 if begin % self.unit < self.unit / 2 else 0)) * self.unit

    def cell(self, when: float) -> int:
        """Returns the column for a timestamp. The column may lie outside the visible range."""
        return int((when - self.start) / self.unit * MARK)

    def head(self, now: float) -> Line:
        """Renders the labels of the time axis, such as ``14:31:20   :30``.

        A label shows only the seconds if it is in the same minute as the previous label.
        """
        out, previous = "", ""
        for at in range(0, self.cells - 8, MARK):
            when = self.start + at / MARK * self.unit
            text = clock(when, now)
            short = text[-3:] if previous and len(text) == 8 and text[:5] == previous[:5] else text
            previous = text
            out = out.ljust(at) + ("  " if out[at:] else "") + short
        return ((out[: self.cells], "muted"),)


def format_unit(scale: Scale) -> str:
    """Formats the time between two tick marks on the timeline, such as ``tick marks: 10 s``."""
    unit = scale.unit
    if unit < 60:
        return f"tick marks: {unit} s"
    return f"tick marks: {unit // 60} min" if unit < 3600 else f"tick marks: {unit // 3600} h"


def timeline(
    run: Rollout, ctx: RenderContext, cells: int, height: int, cursor: tuple[int, str] | None = None
) -> tuple[tuple[Line, ...], str]:
    """Renders a rollout's timeline, one row per replica. Returns the rows and a label such as ``tick marks: 10 s``.

    ``cursor`` is the (slot, node ID) of the replica to keep visible.
    """
    if not run.replicas or height < 3 or cells < 40:
        return (), ""
    label = 9 if all(replica.slot for replica in run.replicas) else 14
    start, end = span(run, ctx.now)
    scale = Scale(start, end, cells - label)
    rows: list[Line] = [line(" " * label, scale.head(ctx.now))]
    legend = height >= 5
    for replica in _shown(run.replicas, height - 1 - legend, cursor):
        who = f"slot {replica.slot}" if replica.slot else node_label(replica, ctx, label - 1)
        rows.append((*fit(((who, "muted"),), label), *_row(replica, run, scale, ctx, end)))
    if legend:
        rows += [BLANK] * (height - 1 - len(rows))
        rows.append(cut_line(line(" " * label, _legend(run)), cells))
    return tuple(rows), format_unit(scale)


def _shown(replicas: Sequence[Replica], limit: int, cursor: tuple[int, str] | None) -> Sequence[Replica]:
    if len(replicas) <= limit:
        return replicas
    places = [(replica.slot, "" if replica.slot else replica.node_id) for replica in replicas]
    at = places.index(cursor) if cursor in places else 0
    first = max(0, min(at - limit // 2, len(replicas) - limit))
    return replicas[first : first + limit]


def _row(replica: Replica, run: Rollout, scale: Scale, ctx: RenderContext, end: float) -> Line:
    last = max(1, min(scale.cells - 1, scale.cell(end)))
    cells: list[Span] = [(sym("gap"), "faint")] * last
    for interval in intervals(replica, run, ctx.now):
        _draw(cells, interval, scale)
    now = ctx.now <= end
    mark: Span = ("▏" if now else " ", "accent")
    return (*merge_cells(cells), mark)


def _draw(cells: list[Span], interval: Interval, scale: Scale) -> None:
    first, last = max(0, scale.cell(interval.start)), min(len(cells), scale.cell(interval.end) + 1)
    if first >= len(cells) or last <= 0:
        return
    for at in range(first, max(last, first + 1)):
        cells[at] = (sym("heavy"), _TONES[interval.kind])
    if interval.failed:
        cells[max(last, first + 1) - 1] = (sym("fail"), "err bold")


def _legend(run: Rollout) -> Line:
    before, after = versions(run)
    bar = sym("heavy")
    return spaced(
        line((bar, "muted"), (f" {before}", "muted")),
        line((bar, "chg"), (" starting", "muted")),
        line((bar, "ok"), (f" {after} running", "muted")),
        line((sym("fail"), "err"), (" failed", "muted")),
        line((sym("gap"), "faint"), (" not running", "muted")),
    )
