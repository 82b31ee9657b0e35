"""Renders the swarm summary below the list of problems on the Overview page. The layout adapts to the space."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import Concatenate

from backends.model import EngineInfo, Snapshot
from backends.state.findings import shown_health
from backends.state.grouping import Memo
from backends.util.quoting import command_line
from tui.text.ago import number, size
from tui.text.fit import cut_line
from tui.text.span import BLANK, Line
from tui.text.symbols import bullet, state
from tui.views.details.blocks import Block, equal_widths, side_by_side, text_cells
from tui.views.details.node import tasks_known
from tui.views.details.sheet import Sheet, spaced
from tui.views.overview.swarm import compact_summary, nodes_block, stacks_block, swarm_block
from tui.views.render import RenderContext

#: Minimum width for blocks beside each other.
WIDE = 120


def overview(ctx: RenderContext, width: int, height: int) -> tuple[Line, ...]:
    """Renders the swarm summary (quorum, nodes, stacks) of the Overview page in at most ``height`` rows.

    Returns no lines until the engine has responded. The page's list of problems is not rendered here; see
    ``tui.views.tables.findings.FINDINGS``.
    """
    if ctx.snapshot.engine is None or height < 2 or width < 20:
        return ()
    if not ctx.snapshot.is_manager:
        lines = _non_manager(ctx, ctx.snapshot.engine, width)
    else:
        lines = _manager(ctx, width, height)
    return _CUT.get(
        ctx.snapshot, (lines,), lambda: tuple(cut_line(row, width) for row in lines[:height]), hash((width, height))
    )


type _Render[**P] = Callable[Concatenate[RenderContext, P], Block]

_CUT: Memo[tuple[Line, ...]] = Memo()
_LAYOUT: Memo[list[Line]] = Memo()


def _cached[**P](
    render: _Render[P], inputs: Callable[[Snapshot, float], tuple[object, ...]], max_age: float = inf
) -> _Render[P]:
    """Adds a cache to ``render``, a function that draws one section of the Overview page.

    ``inputs`` is a function that returns the data that the section depends on. The section is redrawn when that data or
    the arguments of ``render`` change, or after ``max_age`` seconds.
    """
    memo: Memo[Block] = Memo()

    def cached(ctx: RenderContext, /, *args: P.args, **kwargs: P.kwargs) -> Block:
        tick = hash((*args, *kwargs.values(), ctx.stack_scope, ctx.now // max_age))
        return memo.get(ctx.snapshot, inputs(ctx.snapshot, ctx.now), lambda: render(ctx, *args, **kwargs), tick)

    return cached


_swarm = _cached(
    swarm_block, lambda s, now: (s.engine, s.swarm, s.nodes, s.tasks, tasks_known(s), shown_health(s, now)), 60
)
_swarm_short = _cached(
    lambda ctx, cells: Block("Swarm", compact_summary(ctx, cells)),
    lambda s, now: (s.engine, s.nodes, s.services, s.tasks, tasks_known(s), shown_health(s, now)),
)
_nodes = _cached(nodes_block, lambda s, _: (s.nodes, s.tasks, tasks_known(s), s.load), 10)
_stacks = _cached(stacks_block, lambda s, now: (s.stacks, s.services, shown_health(s, now)))


def _manager(ctx: RenderContext, width: int, height: int) -> list[Line]:
    """Lays out the swarm and its nodes, and then the stacks. Each takes a shorter form if rows are scarce."""
    s, cells = ctx.snapshot, text_cells(width)
    room = height - min(len(s.stacks) + 1, max(3, height // 3)) * bool(s.stacks)
    widths = equal_widths(width, 2)
    bands: list[tuple[Block, ...]]
    if width >= WIDE and len((swarm := _swarm(ctx, text_cells(widths[0]))).rows) < room:
        bands = [(swarm, _nodes(ctx, text_cells(widths[1]), room))]
    else:
        bands = [(swarm := _swarm_short(ctx, cells),)]
        if s.nodes and (room := room - len(swarm.rows) - 1) >= min(len(s.nodes), 4) + 2:
            bands.append((_nodes(ctx, cells, room),))
    left = height - sum(max(len(block.rows) for block in band) + 1 for band in bands)
    if left >= 2 and (stacks := _stacks(ctx, cells, left - 1)).rows:
        bands.append((stacks,))
    return _LAYOUT.get(
        s,
        tuple(block for band in bands for block in band),
        lambda: [row for band in bands for row in side_by_side(band, widths if band[1:] else (width,))],
        width,
    )


def _non_manager(ctx: RenderContext, engine: EngineInfo, width: int) -> list[Line]:
    """Renders the overview of a worker, a locked or joining node, or a standalone engine, with next steps."""
    s = ctx.snapshot
    cells = text_cells(width)
    membership = engine.swarm
    engine_sheet = Sheet(ctx, cells)
    engine_sheet.fact(
        "engine", engine.name or "this engine", (f"   {engine.version}, API {engine.api_version}", "muted")
    )
    engine_sheet.fact("system", spaced(engine.os, (engine.kernel, "muted")))
    engine_sheet.fact("size", f"{engine.cpus} cpu, {size(engine.memory)}" if engine.memory else "")
    run = sum(1 for c in s.containers.values() if c.state == "running")
    engine_sheet.fact(
        "containers", f"{number(run)} of {number(len(s.containers))} running", ("   6: list containers", "muted")
    )
    engine_sheet.fact("networks", number(len(s.networks)), ("   5: list networks", "muted"))
    engine_sheet.fact("images", number(engine.images) if engine.images else "")
    next_ = Sheet(ctx, cells)
    if membership.state in ("active", "pending", "error", "locked"):
        title = "Swarm"
        _member(next_, engine)
    else:
        title = "No swarm yet"
        next_.fact("swarm", state("none", "this engine is not in a swarm"))
        address = membership.node_addr or "ADDRESS"
        next_.fact("to create", (ctx.hint("^n"), "strong bold"), (" here: ", "muted"),
                   command_line("docker swarm init --advertise-addr", address))  # fmt: skip
        next_.fact("to join", ("add it from a manager over SSH: press n in Nodes", ""))
        next_.note("Or: docker swarm join --token TOKEN MANAGER:2377 (:tokens on a manager)")
    blocks = [Block("This engine", engine_sheet.lines), Block(title, next_.lines)]
    return [row for block in blocks for row in (BLANK, *side_by_side((block,), (width,)))][1:]


def _member(sheet: Sheet, engine: EngineInfo) -> None:
    membership = engine.swarm
    status = {
        "active": state("ready", "member (worker)"),
        "pending": state("waiting", "still joining"),
        "error": state("failed", "error"),
        "locked": state("locked", "locked: needs the unlock key"),
    }[membership.state]
    sheet.fact("this node", status)
    sheet.verbatim(membership.error, "err", indent=11)
    if membership.state == "locked":
        sheet.fact(
            "unlock", (sheet.ctx.hint("^n"), "strong bold"), (" prompts for the key: ", "muted"), "docker swarm unlock"
        )
        return
    sheet.fact("node id", membership.node_id)
    sheet.fact("address", membership.node_addr)
    managers = [address for _, address in membership.remote_managers]
    sheet.fact("managers", ", ".join(managers))
    if membership.state == "active":
        sheet.text(
            bullet("look"),
            "A worker only knows its own containers, volumes and images; managers know nodes, services and tasks.",
            hang=2,
        )
        first = managers[0].rpartition(":")[0] if managers else "MANAGER"
        sheet.fact("connect", command_line("dnet-tui -H", f"ssh://USER@{first}"))
