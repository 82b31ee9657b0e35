"""The grid view: a table of nodes in which each node's tasks are shown below its row, one symbol per task."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from backends.model import Kind, Node
from backends.state.relations import relations
from backends.state.slots import task_word
from tui.text.fit import cut_line, line_width
from tui.text.span import Line, Span
from tui.text.symbols import state_of
from tui.views.render import RenderContext
from tui.views.tables.nodes import NODES
from tui.views.tables.spec import TableSpec

#: Columns taken from the nodes table.
_COLUMN_IDS = ("name", "role", "state", "availability", "tasks", "cpu", "memory")


def _tasks(node: Node, ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Renders a node's tasks as one state symbol each, grouped by service: ``●●◐ shop_api  ● shop_web``."""
    related = relations(ctx.snapshot)
    symbols: dict[str, list[Span]] = {}
    for task in related.tasks_on(node.id):
        service = ctx.snapshot.services.get(task.service_id)
        if service is not None and not task.is_over:
            symbols.setdefault(service.name, []).append(state_of(task_word(task, node)))
    rows: list[Line] = [()]
    for name in sorted(symbols):
        chip = (*symbols[name], (f" {name}", ""), ("  ", ""))
        if rows[-1] and line_width((*rows[-1], *chip)) > cells + 2:
            rows.append(())
        rows[-1] = (*rows[-1], *chip)
    return [cut_line(row[:-1] or (("no tasks", "muted"),), cells) for row in rows]


GRID: TableSpec[Node] = replace(
    NODES,
    id="grid",
    title="Grid",
    columns=tuple(replace(column, wide=False) for column in NODES.columns if column.id in _COLUMN_IDS),
    indent=4,
    extra_lines=_tasks,
    depends=frozenset({Kind.TASK, Kind.SERVICE}),
    record=None,
    cli_columns="",
)
