"""Renders the swarm summary below the list of problems on the Overview page. The layout adapts to the space."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import Concatenate, ParamSpec

from backends.model import EngineInfo, Snapshot
from backends.state.evaluation import services_health
from backends.state.grouping import Memo
from backends.state.relations import relations
from backends.util.quoting import command_line
from tui.text.ago import number, size
from tui.text.fit import cut_line
from tui.text.span import BLANK, Line
from tui.text.symbols import bullet, state
from tui.views.details.blocks import Block, clip_rows, divider_columns, share, side_by_side, text_cells
from tui.views.details.sheet import Sheet, spaced
from tui.views.overview.network import compact_networks, networks_block, ports_block
from tui.views.overview.swarm import (
    busiest_block,
    compact_summary,
    nodes_block,
    services_block,
    stacks_block,
    swarm_block,
)
from tui.views.render import RenderContext

#: Minimum width for blocks beside each other.
WIDE = 120


def overview(ctx: RenderContext, width: int, height: int) -> tuple[Line, ...]:
    """Renders the swarm summary (nodes, services, networks) of the Overview page in at most ``height`` rows.

    Returns no lines until the engine has responded. The page's list of problems is not rendered here; see
    ``tui.views.tables.findings.FINDINGS``.
    """
    if ctx.snapshot.engine is None or height < 2 or width < 20:
        return ()
    if not ctx.snapshot.is_manager:
        lines = _non_manager(ctx, ctx.snapshot.engine, width)
    elif width >= WIDE:
        lines = _wide(ctx, width, height)
    else:
        lines = _narrow(ctx, width, height)
    return _CUT.get(
        ctx.snapshot, (lines,), lambda: tuple(cut_line(row, width) for row in lines[:height]), hash((width, height))
    )


#: Seconds that network usage may be stale: containers change with every event, addresses rarely do.
_LAG = 2.0
#: Rows that an optional block needs, including its title bar.
_MIN_HEIGHT = 5
#: Room for this many nodes is reserved before other blocks get any.
_MIN_NODES = 8
#: Maximum number of busiest containers shown.
_MAX_BUSIEST = 10
#: With more containers than this, ranking them after every sample is left to ``:top``.
_MAX_RANKED = 500

P = ParamSpec("P")
_Render = Callable[Concatenate[RenderContext, P], Block]

_CUT: Memo[tuple[Line, ...]] = Memo()
_LAYOUT: Memo[list[Line]] = Memo()


def _cached(
    render: _Render[P], inputs: Callable[[Snapshot, float], tuple[object, ...]], max_age: float = inf
) -> _Render[P]:
    """Adds a cache to ``render``, a function that draws one section of the Overview page.

    ``inputs`` is a function that returns the data that the section depends on. The section is redrawn when that data or
    the arguments of ``render`` change, or after ``max_age`` seconds.
    """
    memo: Memo[Block] = Memo()

    def cached(ctx: RenderContext, /, *args: P.args, **kwargs: P.kwargs) -> Block:
        tick = hash((*args, *kwargs.values(), ctx.now // max_age))
        return memo.get(ctx.snapshot, inputs(ctx.snapshot, ctx.now), lambda: render(ctx, *args, **kwargs), tick)

    return cached


_swarm = _cached(
    swarm_block, lambda s, now: (s.engine, s.swarm, s.nodes, s.tasks, s.listed, services_health(s, now)), 60
)
_swarm_short = _cached(
    lambda ctx, cells: Block("Swarm", compact_summary(ctx, cells)),
    lambda s, now: (s.engine, s.nodes, s.services, s.tasks, s.listed, services_health(s, now)),
)
_nodes = _cached(nodes_block, lambda s, _: (s.nodes, s.tasks, s.listed, s.load), 10)
_services = _cached(services_block, lambda s, now: (s.services, services_health(s, now)))
_networks = _cached(networks_block, lambda s, _: (s.engine, s.networks, s.services, s.tasks, s.nodes), _LAG)
_networks_short = _cached(compact_networks, lambda s, _: (s.engine, s.networks, s.services, s.tasks, s.nodes), _LAG)
_ports = _cached(ports_block, lambda s, _: (relations(s).ports,))
_stacks = _cached(stacks_block, lambda s, now: (s.stacks, s.services, services_health(s, now)))
_containers = _cached(busiest_block, lambda s, _: (s.load,))


def _busiest(ctx: RenderContext, width: int, height: int) -> list[Block]:
    """Returns a list with the "Busiest containers" block; empty if it does not fit or there are no metrics."""
    load = ctx.snapshot.load
    if height < _MIN_HEIGHT or not 0 < sum(len(node.containers) for node in load.values()) <= _MAX_RANKED:
        return []
    block = _containers(ctx, text_cells(width), min(height - 2, _MAX_BUSIEST))
    return [block] if block.rows else []


def _wide(ctx: RenderContext, width: int, height: int) -> list[Line]:
    s = ctx.snapshot
    top_widths = share(width, (45, 60, 53) if width >= 150 else (38, 44, 36))
    bottom_widths = share(width, (89, 70))
    left, right = (text_cells(w) for w in bottom_widths)
    swarm, ports, stacks = _swarm(ctx, text_cells(top_widths[0])), _ports(ctx, right), _stacks(ctx, right)
    top = max(len(swarm.rows), min(len(s.nodes), _MIN_NODES) + 3) + 1
    networks = _networks(ctx, left, height - top) if height - top >= _MIN_HEIGHT else None
    bottom = 0
    if networks is not None:
        beside = len(ports.rows) + (len(stacks.rows) + 1 if stacks.rows else 0)
        bottom = min(height - top, max(len(networks.rows), beside) + 1)
    # Nodes and services get the rows that the lower blocks do not need.
    room = height - bottom
    blocks = (swarm, _nodes(ctx, text_cells(top_widths[1]), room), _services(ctx, text_cells(top_widths[2]), room))
    top = min(room, max(len(block.rows) for block in blocks) + 1)
    busiest = _busiest(ctx, width, room - top)

    def build() -> list[Line]:
        lines, above = side_by_side(blocks, top_widths, top), divider_columns(top_widths)
        if networks is not None:
            lines += side_by_side((networks, _column(ports, stacks, bottom)), bottom_widths, bottom, above)
            above = divider_columns(bottom_widths)
        for block in busiest:
            lines += side_by_side((block,), (width,), above=above)
        return lines

    return _LAYOUT.get(s, (*blocks, networks, ports, stacks, *busiest), build, hash((width, height)))


def _column(upper: Block, lower: Block, height: int) -> Block:
    """Combines two titled sections of the overview page into one, with ``upper`` above ``lower``.

    Both are shortened to fit in ``height`` lines. Returns ``upper`` unchanged if ``lower`` is empty or there is too
    little room for both.
    """
    room = height - 1
    below = min(len(lower.rows), max(room - 1 - len(upper.rows), room // 3, 2))
    above = min(len(upper.rows), room - below - 1)
    if not below or above < min(len(upper.rows), 3):
        return upper
    return Block(upper.title, (*clip_rows(upper.rows, above), lower, *clip_rows(lower.rows, below)), upper.right)


def _narrow(ctx: RenderContext, width: int, height: int) -> list[Line]:
    s = ctx.snapshot
    cells = text_cells(width)
    short = _swarm_short(ctx, cells)
    top = min(len(short.rows) + 1, height)
    parts = [(short, top)]
    room = height - top
    rows = min(len(s.nodes), _MIN_NODES) + 2
    if s.nodes and room >= rows + 3:
        parts.append((_nodes(ctx, cells, rows, summary=False), rows))
        room -= rows
    if room >= 2:
        shown = _networks_short(ctx, cells, room - 1)
        below = min(len(shown.rows) + 1, room)
        parts.append((shown, below))
        room -= below
    if room >= 3 and s.stacks:
        stacks = _stacks(ctx, cells)
        parts.append((stacks, min(room, len(stacks.rows) + 1)))
        room -= parts[-1][1]
    parts += [(block, len(block.rows) + 1) for block in _busiest(ctx, width, room)]
    return _LAYOUT.get(
        s,
        tuple(block for block, _ in parts),
        lambda: [row for block, rows in parts for row in side_by_side((block,), (width,), rows)],
        hash((width, height)),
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
    if rows := compact_networks(ctx, cells, 6).rows:
        blocks.append(Block("Networks", rows, number(len(s.networks))))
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
