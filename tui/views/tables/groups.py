"""How a list looks when it is grouped by stack or Compose project: short names, headings and their summaries."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import lru_cache
from typing import Any

from msgspec.structs import replace

from backends.model import Key, Kind
from tui.text.span import Line, line
from tui.views.details.objects import get
from tui.views.details.sheet import spaced, tally
from tui.views.render import Detail, RenderContext
from tui.views.tables.spec import ByStack, Column


@lru_cache(maxsize=4096)
def stack_key(name: str) -> Key | None:
    """Cached because every row of a list needs it."""
    return Key(Kind.STACK, name) if name else None


def without_prefix(column: Column[Any], by: ByStack[Any], indent: str) -> Column[Any]:
    """Returns a name column that shows ``indent`` in place of the ``shop_`` in ``shop_web``."""

    def cell(row: Any, ctx: RenderContext) -> Line | str:
        full, owner = column.cell(row, ctx), by.owner(row, ctx)
        if owner is None:
            return full
        (name, style), *rest = ((full, ""),) if isinstance(full, str) else full
        if name.startswith(f"{owner.id}_") or (owner.kind is Kind.PROJECT and name.startswith(f"{owner.id}-")):
            name = name[len(owner.id) + 1 :] or name
        return ((indent + name, style), *rest)

    return replace(column, cell=cell)


def summary(by: ByStack[Any], rows: Sequence[Any], ctx: RenderContext) -> Line:
    """Counts the rows of a folded group by state, worst first: ``✗ 1 failing  ● 3 healthy``."""
    current = Counter(by.state(row, ctx) for row in rows if not by.past(row, ctx))
    past = [by.state(row, ctx) for row in rows if by.past(row, ctx)] if current.total() < len(rows) else []
    earlier = (f"{past.count('failed')} failed earlier", "warn") if "failed" in past else (f"{len(past)} past", "muted")
    return spaced(tally(current), earlier if past else "", gap=2)


def heading_detail(key: Key, ctx: RenderContext, cells: int) -> Detail:
    """Returns the detail pane that the Stacks list has for a stack or Compose project."""
    from tui.views.details.project import project_detail
    from tui.views.details.stack.stack import stack_detail

    owner: Any = get(ctx.snapshot, key)
    if owner is None:  # a stack seen from a worker, or a Compose project in a swarm
        return Detail(key.id, (line((f"Only the containers of this {key.kind} are known here.", "muted")),))
    return stack_detail(owner, ctx, cells) if key.kind is Kind.STACK else project_detail(owner, ctx, cells)
