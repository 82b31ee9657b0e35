"""The findings list: worst first, each with its full error and suggested keys."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from backends.model import Changes, Key, Kind, Service, Snapshot, Value
from backends.quoting import command_line
from backends.state.findings import Finding, findings
from tui.details.container import container_detail
from tui.details.network.network import network_detail
from tui.details.node import node_detail
from tui.details.service import service_detail
from tui.frame.interest import MAX_SERVICES, services_without_tasks_read
from tui.locations import Location
from tui.look.symbols import health_state
from tui.tables.spec import Column, Detail, RenderContext, TableSpec
from tui.text.ago import clock
from tui.text.clean import clean
from tui.text.fit import width, words_within, wrap, wrap_line
from tui.text.span import Line, Span

#: Cells of padding around the lines below a row: in a normal pane, and for the expanded row of a narrow pane.
_MARGINS, _MARGINS_OPENED = 10, 6
#: Minimum width of WHAT in a narrow pane, where it takes priority over SINCE and KIND.
_WHAT = 45


class FindingRow(Value, frozen=True, kw_only=True):
    """A finding and its position in the list."""

    key: Key
    """The key of the finding's object, unless another finding already uses it."""
    position: int
    finding: Finding


def _rows(snapshot: Snapshot, location: Location) -> Iterable[FindingRow]:
    rows: dict[Key, FindingRow] = {}
    for index, finding in enumerate(findings(snapshot, snapshot.taken)):
        key = finding.key
        if key in rows:
            key = Key(Kind.ENGINE, f"finding/{finding.key.kind}/{finding.key.id}/{finding.word}/{index}")
        rows[key] = FindingRow(key=key, position=index, finding=finding)
    return rows.values()


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
    # ``kinds`` too: a newer listing can change the state of a service without changing an object.
    return None if changes.keys or changes.links or changes.kinds else ()


def _what(row: FindingRow, ctx: RenderContext) -> Line:
    return ((row.finding.message, ""),)


def _since(row: FindingRow, ctx: RenderContext) -> Line:
    when = clock(row.finding.since, ctx.now)
    if len(when) == 8 and when[2] == ":":
        when = when[:5]
    return ((f"since {when}" if when else "", "muted"),)


def _under(row: FindingRow, ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Returns the lines below a row: the rest of a truncated message, the full error, and suggestions."""
    f = row.finding
    # Room that the other columns leave for WHAT.
    rest = _rest(f.message, cells + _MARGINS - 4 - (10 + 8 + 17 + 11 + 4 * 2))
    rows = _labelled("", ((rest, ""),), cells) if rest else []
    if f.error:
        style = "err" if f.severity == "err" else "warn"
        for index, part in enumerate(wrap(f.error, max(cells - 9, 20))):
            rows.append((("error    " if index == 0 else " " * 9, style), (part, "")))
    if f.severity == "err" and f.suggestions != ("open",):
        rows += _labelled("try", suggestion_line(f, ctx), cells)
    return rows


def _expanded(row: FindingRow, ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Returns the rest of the message and the error, for a narrow pane.

    Key hints are omitted to fit more findings; the footer has them too.
    """
    f = row.finding
    room = cells + _MARGINS_OPENED - 4
    with_since = room - (10 + 17 + 11 + 3 * 2)
    rest = _rest(f.message, max(8, with_since if with_since >= _WHAT else room - (10 + 17 + 2 * 2)))
    return [((part, ""),) for text in (rest, f.error) for part in wrap(text, max(cells, 20))]


def _rest(message: str, column_width: int) -> str:
    """Returns the part of a message that the column cuts off, if any."""
    text = clean(message)
    return "" if width(text) <= column_width else text[len(words_within(text, column_width - 1)) :].lstrip()


def _labelled(label: str, row: Line, cells: int) -> list[Line]:
    return [
        ((f"{label if index == 0 else '':<9}", "muted"), *part)
        for index, part in enumerate(wrap_line(row, max(cells - 9, 20)))
        if row
    ]


def suggestion_line(finding: Finding, ctx: RenderContext) -> Line:
    """Formats suggested keys and commands: ``l logs   enter tasks   docker service rollback shop_worker``."""
    opens = {Kind.SERVICE: "tasks", Kind.NODE: "tasks", Kind.NETWORK: "endpoints"}.get(finding.kind, "describe")
    keys = {
        "logs": ("l", "logs"),
        "open": ("enter", opens),
        "why": ("w", "why"),
        "nodes": ("2", "nodes"),
        "doctor": ("enter", "evidence and mend"),
    }
    out: list[Span] = []
    for name in finding.suggestions:
        if out and (name in keys or name == "rollback"):
            out.append(("   ", ""))
        if name in keys:
            key, label = keys[name]
            out += [(ctx.hint(key), "strong bold"), (f" {label}", "muted")]
        elif name == "rollback":
            out += [
                (command_line("docker service rollback", finding.name), ""),
                (f"  {finding.hint.replace('roll back', 'goes back')}", "muted"),
            ]
    return tuple(out)


def _detail(row: FindingRow, ctx: RenderContext, cells: int) -> Detail:
    """Returns the detail of the finding's object."""
    snapshot, key = ctx.snapshot, row.finding.key
    service: Service | None = snapshot.services.get(key.id)
    if service is not None:
        return service_detail(service, ctx, cells)
    if key.id in snapshot.nodes:
        return node_detail(snapshot.nodes[key.id], ctx, cells)
    if key.id in snapshot.networks:
        return network_detail(snapshot.networks[key.id], ctx, cells)
    if key.id in snapshot.containers:
        return container_detail(snapshot.containers[key.id], ctx, cells)
    f = row.finding
    return Detail(f.name, tuple(((part, ""),) for part in wrap(f"{f.message}\n{f.error}".strip(), max(cells, 20))))


def _empty_text(ctx: RenderContext) -> tuple[str, str] | None:
    """Returns the empty-state text while tasks are loading, or on a worker, which cannot see other nodes."""
    snapshot = ctx.snapshot
    pending = (snapshot.services[id] for id in services_without_tasks_read(snapshot))
    if any(
        (service.replicas or service.desired)
        and not service.is_job
        and (service.running < service.desired or len(snapshot.services) <= MAX_SERVICES)
        for service in pending
    ):
        return "Checking…", "The tasks of the services are being read."
    if not snapshot.in_swarm or snapshot.is_manager:
        return None
    why = "The rest of the swarm is visible from a manager only."
    return "Nothing on this node needs attention.", why


FINDINGS: TableSpec[FindingRow] = TableSpec(
    id="overview",
    title="Needs attention",
    kind=None,
    rows=_rows,
    subject=lambda r: r.finding.key,
    affected=_affected,
    columns=(
        Column(
            "state",
            "",
            10,
            lambda r, m: health_state(r.finding.word),
            lambda r, m: r.position,
            keep=True,
        ),
        Column("kind", "", 8, lambda r, m: ((r.finding.kind.value, "muted"),), drop=1),
        Column("name", "", 17, lambda r, m: ((r.finding.name, "bold"),), cut="m", keep=True),
        Column("what", "", 0, _what, cut="w", keep=True, narrow=_WHAT),
        Column("since", "", 11, _since, align="r", drop=2),
    ),
    order=("state",),
    under=_under,
    expanded=_expanded,
    follows=True,
    filters={
        "state": lambda r, m: r.finding.word,
        "kind": lambda r, m: r.finding.kind.value,
        "name": lambda r, m: r.finding.name,
    },
    haystack=lambda r, m: f"{r.finding.word}\n{r.finding.kind.value}\n{r.finding.name}\n{r.finding.message}",
    fault=lambda r, m: r.finding.severity in ("err", "warn"),
    detail=_detail,
    empty=("All is well.", "Nothing needs attention."),
    empty_override=_empty_text,
    needs=frozenset({Kind.NETWORK, Kind.CONTAINER}),
)
