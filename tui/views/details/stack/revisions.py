"""Formats a stack's current revision, its drift, and the differences between two sets of service specs.

Drift is any difference between the newest revision and the running services.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import LOCK_LABEL, REVISION_LABEL, Stack
from backends.model.own_configs import STATUS_LABEL
from backends.state.findings import live_lock
from tui.text.ago import ago
from tui.text.span import Line, line, muted
from tui.text.symbols import ACTION_MARKS, state
from tui.views.details.sheet import Sheet, spaced
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.change.plan_summary import ServiceChange
    from backends.change.stack.drift import StackDrift

#: Maps each revision status to the health state whose symbol and colour it is shown with.
_LOOKS = {
    **{"deployed": "healthy", "failed": "failed", "baseline": "none", "unconfirmed": "unknown"},
    **{"changing": "updating", "drifted": "stale", "reverted": "stale"},
}
#: Maximum number of changed settings per service in a stack's detail pane.
_FEW_VALUES = 6


class CurrentRevision(Struct, frozen=True):
    """The status of a stack's newest revision."""

    number: int = 0
    """The revision's sequence number, or 0 if no deploy of the stack has been recorded."""
    status: str = ""
    created: float | None = None
    changed_by: str = ""
    """The user who is changing the stack right now and holds its lock; empty if it is not locked.

    While a change is in progress, the services are expected to differ from the last recorded deploy.
    """
    drift: StackDrift | None = None
    """How the running services differ from this revision. ``None`` until loaded, and while someone is changing the
    stack.
    """

    @property
    def remarks(self) -> tuple[str, ...]:
        """Status words for the stack's last deploy, such as ``failed`` or ``drifted``. Most important first."""
        if self.changed_by:
            return ("changing",)
        drift, failed = self.drift, self.status == "failed"
        conditions = {
            "failed": failed,
            "drifted": drift and drift.by_hand,
            "reverted": drift and drift.rolled_back and not failed,
            "unknown": drift and drift.problem,
        }
        return tuple(label for label, applies in conditions.items() if applies)


def current_revision(stack: Stack, ctx: RenderContext) -> CurrentRevision:
    configs, lock = ctx.snapshot.own_configs, live_lock(ctx.snapshot, ctx.now, stack.name)
    holder = (lock.labels.get(f"{LOCK_LABEL}.user") or "someone") if lock else ""
    numbered = {
        int(number): configs[id]
        for id in stack.own_configs
        if (number := configs[id].labels.get(REVISION_LABEL, "")).isdecimal() and len(number) < 10
    }
    if not numbered:
        return CurrentRevision(changed_by=holder)
    newest, drift = numbered[max(numbered)], ctx.drift.get(stack.name)
    if holder or (drift is not None and drift.state.newest is not None and drift.state.newest.id != newest.id):
        drift = None
    return CurrentRevision(max(numbered), newest.labels.get(STATUS_LABEL, ""), newest.created, holder, drift)


def status_line(status: str) -> Line:
    """Formats the status of a stack revision, such as ``deployed``, ``failed`` or ``drifted``, with its symbol."""
    return state(_LOOKS.get(status, "unknown"), status or "unknown")


def revision_cell(current: CurrentRevision) -> Line:
    """Formats a stack's revision number and status for a table cell: ``4 ▲ drifted``, ``5 ✗ failed, drifted``."""
    labels = current.remarks
    remarks = state(_LOOKS.get(labels[0], "unknown"), ", ".join(labels)) if labels else ()
    return spaced(str(current.number or ""), remarks, gap=1)


def revision_line(current: CurrentRevision, ctx: RenderContext) -> Line:
    """Formats a stack's last deploy: its revision number, status, age and author.

    While someone is changing the stack, the line shows the number and that user's name instead. The line is empty if no
    deploy has been recorded and none is in progress.
    """
    if current.changed_by:
        return spaced(
            str(current.number or ""), state("updating", f"{current.changed_by} is changing the stack"), gap=1
        )
    if not current.number:
        return ()
    user = current.drift.state.data.user if current.drift else ""
    origin = muted(ago(current.created, ctx.now) + (f" by {user}" if user else ""))
    return spaced(str(current.number), status_line(current.status), origin, gap=1)


def drift_line(drift: StackDrift) -> Line:
    """Summarizes the changes to a stack since its last deploy: ``▲ changed by hand: web (image), db (removed)``."""
    if drift.problem:
        return state("unknown", f"unknown: {drift.problem}")
    parts = [
        f"{cause}: {summary(changes, drift.state.name)}"
        for cause, changes in (("changed by hand", drift.by_hand), ("rolled back", drift.rolled_back))
        if changes
    ]
    return state("stale", "; ".join(parts)) if parts else muted("none")


def summary(changes: Sequence[ServiceChange], stack: str) -> str:
    """Lists a stack's changed services, each with its changed settings: ``web (image, env MODE), db (added)``."""
    return ", ".join(each.summary(stack, ACTION_MARKS[each.action][2]) for each in changes)


def add_drift(sheet: Sheet, current: CurrentRevision) -> None:
    """Adds sections to a stack's detail pane that list how its services have changed since the last deploy."""
    drift, limit = current.drift, 0 if sheet.full else _FEW_VALUES
    if drift is None:
        return
    if drift.problem:
        sheet.section("Drift", drift_line(drift))
    for title, changes in (
        ("Changed by hand", drift.by_hand),
        ("Rolled back after a failed update", drift.rolled_back),
    ):
        if changes:
            sheet.head(title, f"revision {current.number} → running")
            add_changes(sheet, changes, drift.state.name, limit)


def add_changes(sheet: Sheet, changes: Sequence[ServiceChange], stack: str, limit: int = 0) -> None:
    """Adds each changed service of a stack to ``sheet``, with the old and new values of its changed settings.

    If ``limit`` is not 0, at most that many settings are shown per service.
    """
    for change in changes:
        mark, style, label = ACTION_MARKS[change.action]
        sheet.text(
            (f"{mark} ", style), (change.name.removeprefix(f"{stack}_"), "strong"), (label and f" {label}", style)
        )
        shown = change.values[:limit] if limit else change.values
        for value in shown:
            text = ("added" if value.after else "removed") if value.is_member else value.transition
            sheet.text(line((f"{value.label}  ", "muted"), text), indent=4, hang=2)
        if len(shown) < len(change.values):
            sheet.note(f"{len(change.values) - len(shown)} more", indent=4)
