"""The table of Docker's disk usage on each node, fullest first, with the space that a prune would reclaim."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from backends.model import Kind
from backends.util.wording import listing
from tui.text.ago import plural, size
from tui.text.fit import wrap
from tui.text.span import Line, line
from tui.text.symbols import gauge, sym
from tui.views.details.machines.access import blocked_reason
from tui.views.details.sheet import Sheet, one_row
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import count_column, name_column
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from backends.operations.disk_usage import DiskUse

_GIB = 1 << 30
#: Fraction of a disk at which it counts as nearly full.
_FULL = 0.9
#: (key in ``DiskUse.freed``, label, side effect) for each type of object that a prune removes. Volumes are not pruned.
_PARTS = (
    ("cache", "build cache record", "next build is slower"),
    ("image", "unused image", "needs a new pull"),
    ("container", "stopped container", "logs are lost"),
)


def _amount(id: str, title: str, of: Callable[[DiskUse], int], drop: int = 99) -> Column[DiskUse]:
    """Returns a table column that shows a size, or a dot for zero.

    ``of`` is a function that returns a row's size in bytes.
    """

    def cell(use: DiskUse, _: RenderContext) -> str:
        return size(of(use)) if of(use) else "·"

    return count_column(id, title, max(8, len(title)), lambda r, ctx: of(r), cell, keep=drop == 99, drop_order=drop)


def _used_fraction(use: DiskUse) -> float:
    return use.disk[0] / use.disk[1] if use.disk and use.disk[1] else 0.0


def _fullest_first(use: DiskUse, _: RenderContext) -> tuple[float, int]:
    return -_used_fraction(use), -use.total


def _gauge(use: DiskUse, cells: int) -> Line:
    return gauge(use.disk[0], use.disk[1], cells, "warn" if _used_fraction(use) >= _FULL else "") if use.disk else ()


def _used(use: DiskUse) -> str:
    return f"{use.disk[0] / _GIB:,.0f} of {use.disk[1] / _GIB:,.0f} GiB" if use.disk else ""


def _detail(use: DiskUse, ctx: RenderContext, cells: int) -> Detail:
    freed = use.freed
    sheet = Sheet(ctx, cells)
    if use.disk:
        sheet.fact("disk", f"{size(use.disk[0])} of {size(use.disk[1])} used, {size(use.disk[1] - use.disk[0])} free")
        sheet.fact("", _gauge(use, max(8, cells - 12)))
    sheet.fact("docker", size(use.total))
    sheet.fact("prunable", f"{size(use.frees)}")
    rows = [
        (plural(freed[key][0], label), size(freed[key][1]), side_effect)
        for key, label, side_effect in _PARTS
        if freed[key][0]
    ]
    if rows:
        sheet.grid(("Prune removes", "frees", "side effect"), rows, aligns="lrl")
    count, amount = freed["volume"]
    if count:
        sheet.gap()
        sheet.text(f"{plural(count, 'unused volume')} ({size(amount)}) {'is' if count == 1 else 'are'} not pruned: ")
        sheet.note("check the contents before removing a volume.")
    largest = [(item.what, size(item.size), item.used_by or "none") for item in use.largest[:12]]
    sheet.grid(("Largest", "size", "used by"), largest, "lrl", "m m")
    retained = [(item.what, item.keep_reason) for item in use.largest if item.keep_reason]
    if retained:
        sheet.grid(("Unused, but not pruned", "reason"), retained[:6], cuts="m")
    sheet.gap()
    sheet.note("Shared layers are counted once; removing an image frees only the layers that no other image uses.")
    compact = (
        one_row("docker", f"{size(use.total)}{f'; disk: {_used(use)} used' if use.disk else ''}", cells=cells),
        one_row("prunable", f"{size(use.frees)}; volumes are not pruned", cells=cells),
        *(one_row("", f"{amount:>8}  {label}", cells=cells) for label, amount, _ in rows),
    )
    return sheet.detail(use.node, compact, "docker system df -v")


def _footer(uses: Sequence[DiskUse], ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the lines below the disk table: total usage, and the nodes that could not be measured."""
    measured, missing = [usage for usage in uses if not usage.problem], [usage for usage in uses if usage.problem]
    out: list[Line] = []
    if measured:
        frees = f"Pruning frees {size(sum(usage.frees for usage in measured))} on {plural(len(measured), 'node')}"
        out.append(line("  ", f"{frees}, of {size(sum(usage.total for usage in measured))} used by Docker."))
    if filters := next((use.clean_up.filters for use in measured if use.clean_up.filters), ()):
        text = f"Limited by pruneFilters in Docker's config.json: {', '.join(filters)}."
        out.append(line("  ", (wrap(text, max(20, cells - 4), limit=1)[0], "muted")))
    for refusal in dict.fromkeys(use.clean_up.refusal for use in measured if use.clean_up.refusal):
        out += [line("  ", (row, "warn")) for row in wrap(f"Cannot prune: {refusal}.", max(20, cells - 4), limit=2)]
    problems = [(usage.node, blocked_reason(usage.node_id, ctx) or usage.problem) for usage in missing]
    for problem in dict.fromkeys(why for _, why in problems):
        names = listing([node for node, why in problems if why == problem])
        text = wrap(f"{names}  not measured: {problem}", max(20, cells - 4), limit=1)[0]
        out.append(line((f"  {sym('unknown')} ", "muted"), (text, "muted")))
    return out


def disk_table(uses: Callable[[], Sequence[DiskUse] | None], disks: bool = True) -> TableSpec[DiskUse]:
    """Returns the definition of the disk usage table.

    ``uses`` returns each node's disk usage, or ``None`` while loading. If ``disks`` is false, the table omits the two
    columns that show how full each node's file system is.
    """
    disk_columns: tuple[Column[DiskUse], ...] = (
        Column("disk", "DISK", 13, lambda r, ctx: _gauge(r, 13), _fullest_first, drop_order=2),
        Column("used", "USED", 14, lambda r, ctx: _used(r), lambda r, ctx: -_used_fraction(r), align="r", drop_order=4),
    )

    def measured() -> list[DiskUse]:
        return [usage for usage in uses() or () if not usage.problem]

    return TableSpec(
        id="disk",
        title="Disk",
        kind=Kind.NODE,
        rows=lambda _, __: measured(),
        affected=lambda _, __, ___: (),
        columns=(
            name_column("name", "NODE", 12, lambda r, ctx: r.node),
            *(disk_columns if disks else ()),
            _amount("images", "IMAGES", lambda r: r.images),
            _amount("containers", "CONTAINERS", lambda r: r.containers, 1),
            _amount("volumes", "VOLUMES", lambda r: r.volumes),
            _amount("cache", "CACHE", lambda r: r.cache, 3),
            _amount("total", "TOTAL", lambda r: r.total),
            _amount("frees", "PRUNE", lambda r: r.frees),
        ),
        order=("disk",) if disks else ("total",),
        filters={"name": lambda r, ctx: r.node},
        fault=lambda r, ctx: _used_fraction(r) >= _FULL,
        detail=_detail,
        note=lambda ctx, p: f"{plural(len(measured()), 'node')} measured",
        footer=lambda ctx, p, cells: _footer(uses() or (), ctx, cells),
        empty=("No node could be measured.", "Press r to retry."),
        empty_override=lambda ctx: (
            ("Not measured yet.", f"Press {ctx.hint('r')} to measure all nodes.") if uses() is None else None
        ),
        needs=frozenset({Kind.IMAGE, Kind.VOLUME, Kind.CONTAINER, Kind.SERVICE}),
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
DISK: TableSpec[DiskUse] = disk_table(lambda: ())
