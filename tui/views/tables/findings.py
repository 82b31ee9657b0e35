"""The Problems list: the swarm's problems, worst first.

Each entry shows its error message and the selected one suggests keys to press next.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial

from backends.model import Changes, Key, Kind, Snapshot, Value
from backends.state.findings import Finding, findings
from tui.text.ago import clock, plural
from tui.text.fit import wrap_line, wrapped
from tui.text.span import Line
from tui.text.symbols import health_state
from tui.views.details.container import container_detail
from tui.views.details.network.network import network_detail
from tui.views.details.node import node_detail
from tui.views.details.service import service_detail
from tui.views.details.sheet import spaced
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.scope import in_scope
from tui.views.tables.interest import MAX_SERVICES, services_without_tasks_read
from tui.views.tables.spec import Column, TableSpec

#: Minimum width at which a problem gets a second sentence.
_ROOMY = 100
#: Seconds for which a problem must have been seen before that is shown as a bound of its start.
_WORTH_TELLING = 60.0


class FindingRow(Value, frozen=True, kw_only=True):
    """A row of the Problems list: one detected problem and its position in the list."""

    key: Key
    """Identifies the row. This is the key of the Docker object that has the problem, or a generated key if that object
    already has a row for another problem.
    """
    position: int
    finding: Finding


class _Listed:
    """The findings from which the rows were last built."""

    findings: tuple[Finding, ...] = ()


def _rows(snapshot: Snapshot, location: Location) -> Iterable[FindingRow]:
    rows: dict[Key, FindingRow] = {}
    listed = snapshot.caches[_Listed].findings = findings(snapshot, snapshot.taken)
    for index, finding in enumerate(listed):
        key = finding.key
        if key in rows:
            key = Key(Kind.ENGINE, f"finding/{finding.key.kind}/{finding.key.id}/{finding.state}/{index}")
        rows[key] = FindingRow(key=key, position=index, finding=finding)
    return rows.values()


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
    # Check ``kinds`` too: loading the task list can change a service's state even if no object has changed.
    if not (changes.keys or changes.links or changes.kinds):
        return ()
    listed = snapshot.caches[_Listed].findings
    return () if listed and listed is findings(snapshot, snapshot.taken) else None


def _since(row: FindingRow, ctx: RenderContext) -> Line:
    """Formats when a detected problem began, such as ``since 14:32``. Older problems show a date or a year.

    If that is unknown, it gives a bound, such as ``began by 14:32``, or says that there is none.
    """
    f = row.finding
    if f.since is not None:
        return ((f"since {_short_time(f.since, ctx.now)}", "muted"),)
    bounds = [f.began_before] if f.began_before else []
    seen = ctx.first_seen(f)
    if seen and (bounds or ctx.now - seen >= _WORTH_TELLING):
        bounds.append(seen)
    text = f"began by {_short_time(min(bounds), ctx.now)}" if bounds else "age unknown"
    return ((text, "muted"),)


def _short_time(when: float, now: float) -> str:
    text = clock(when, now)
    return text[:5] if text[2:3] == ":" else text[:4] if text[:4].isdigit() else text[:6]


def _under(row: FindingRow, ctx: RenderContext, cells: int, *, is_selected: bool = True) -> Sequence[Line]:
    """Explains a problem, and suggests what the footer lacks. Keys act on the selected row, so no other names them."""
    f, cells = row.finding, max(cells, 20)
    is_failure = f.kind is Kind.SERVICE and f.severity == "err"
    reason = f.cause or (f.error if is_failure else "")
    rows = wrapped(reason or f.message, cells)
    if cells >= _ROOMY:
        rows += wrapped(f.message if reason else f.error, cells, "muted")
    if not (f.hint or "nodes" in f.suggestions):
        return rows
    keys = wrap_line(suggestion_line(f, ctx), cells)
    advice = wrapped(f"suggested: {f.hint or 'check the nodes'}", cells, "muted")
    return rows + (keys if is_selected else [*advice, *[()] * len(keys)][: len(keys)])


def problem_counts(ctx: RenderContext, shown: int, total: int, hidden: tuple[int, int] = (0, 0)) -> Line:
    """Formats the right end of the title: ``2 findings, 3 outside the scope``.

    ``hidden`` is the number of findings above and below the pane.
    """
    snapshot, scope = ctx.snapshot, ctx.stack_scope
    outside = sum(not in_scope(snapshot, f.key, scope) for f in findings(snapshot, snapshot.taken)) if scope else 0
    total -= outside
    number = ("" if shown == total else f"{shown:,} of ") + plural(total, "finding")
    above, below = hidden
    if outside:
        sides = f", {above:,} above" * bool(above) + f", {below:,} below" * bool(below)
        return (number + sides, ""), (f", {outside:,} outside the scope", "warn")
    if above and below:
        note = f"   {above:,} above, {below:,} below"
    elif above or below:
        note = f"   {above or below:,} more {'above' if above else 'below'}"
    else:
        note = "   worst first" * bool(total)
    return (number, ""), (note, "muted")


def suggestion_line(finding: Finding, ctx: RenderContext) -> Line:
    """Formats the key hints suggested for a problem: ``l logs   enter tasks   ^l roll back to shop/worker:1.9``."""
    opens = {Kind.SERVICE: "tasks", Kind.NODE: "tasks", Kind.NETWORK: "endpoints"}.get(finding.kind, "describe")
    keys = {
        "logs": ("l", "logs"),
        "open": ("enter", opens),
        "why": ("w", finding.hint if finding.hint and "rollback" not in finding.suggestions else "why"),
        "nodes": ("2", "nodes"),
        "doctor": ("enter", "evidence and fix"),
        "rollback": ("^l", finding.hint),
    }
    return spaced(*(ctx.key_hint(*keys[name]) for name in finding.suggestions if name in keys))


def _detail(row: FindingRow, ctx: RenderContext, cells: int) -> Detail:
    snapshot, key = ctx.snapshot, row.finding.key
    if key.id in snapshot.services:
        return service_detail(snapshot.services[key.id], ctx, cells)
    if key.id in snapshot.nodes:
        return node_detail(snapshot.nodes[key.id], ctx, cells)
    if key.id in snapshot.networks:
        return network_detail(snapshot.networks[key.id], ctx, cells)
    if key.id in snapshot.containers:
        return container_detail(snapshot.containers[key.id], ctx, cells)
    f = row.finding
    return Detail(f.name, tuple(wrapped(f"{f.message}\n{f.error}".strip(), max(cells, 20))))


def _empty_text(ctx: RenderContext) -> tuple[str, str] | None:
    """Returns the (title, text) to show when the list of problems is empty, but not everything has been checked.

    This happens if the tasks are not loaded, or if dnet-tui is connected to a worker, which cannot see the rest of the
    swarm. An unfinished change is named too. Returns ``None`` if all is well.
    """
    if titles := ctx.unfinished_titles():
        return f"{titles[-1]} is unfinished; :recover finishes or undoes it.", ""
    snapshot = ctx.snapshot
    pending = (snapshot.services[id] for id in services_without_tasks_read(snapshot))
    if any(
        (service.replicas or service.desired)
        and not service.is_job
        and (service.running < service.desired or len(snapshot.services) <= MAX_SERVICES)
        for service in pending
    ):
        if problem := snapshot.manager_problem or snapshot.link.problem or ctx.replay * "They were not recorded.":
            return "The services' tasks have not been checked.", problem
        return "Checking…", "Loading the services' tasks."
    if not snapshot.in_swarm or snapshot.is_manager:
        return None
    reason = "The rest of the swarm is visible from a manager only."
    return "Nothing on this node needs attention.", reason


FINDINGS: TableSpec[FindingRow] = TableSpec(
    id="overview",
    title="Problems",
    rows=_rows,
    subject=lambda r: r.finding.key,
    objects=lambda r: (r.finding.key,),
    affected=_affected,
    columns=(
        Column("state", "", 11, lambda r, ctx: health_state(r.finding.state), lambda r, ctx: r.position, keep=True),
        Column("name", "", 0, lambda r, ctx: ((r.finding.name, "strong bold"),), truncate="m", keep=True),
        Column("kind", "", 9, lambda r, ctx: ((r.finding.kind.value, "muted"),), drop_order=1),
        Column("since", "", 15, _since, align="r", drop_order=2),
    ),
    order=("state",),
    extra_lines=_under,
    unselected_lines=partial(_under, is_selected=False),
    indent=4,
    cursor_stays_on_top=True,
    gone="no longer needs attention",
    filters={
        "state": lambda r, ctx: r.finding.state,
        "kind": lambda r, ctx: r.finding.kind.value,
        "name": lambda r, ctx: r.finding.name,
    },
    haystack=lambda r, ctx: (
        f"{r.finding.state}\n{r.finding.kind.value}\n{r.finding.name}\n{r.finding.message}\n{r.finding.cause}"
    ),
    fault=lambda r, ctx: r.finding.severity in ("err", "warn"),
    detail=_detail,
    empty=("No problems.", ""),
    empty_override=_empty_text,
    needs=frozenset({Kind.NETWORK, Kind.CONTAINER, Kind.VOLUME}),
)
