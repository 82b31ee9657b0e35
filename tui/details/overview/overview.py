"""The part of the Overview below the findings: the whole swarm at a glance, laid out for the available space."""

from __future__ import annotations

from backends.model import EngineInfo
from backends.quoting import command_line
from backends.state.evaluation import services_health
from backends.state.grouping import Memo
from backends.state.relations import relations
from tui.details.blocks import Block, clip_rows, divider_columns, side_by_side, text_cells
from tui.details.findings import FINDINGS
from tui.details.overview.network import compact_networks, networks_block, ports_block
from tui.details.overview.swarm import compact_summary, nodes_block, services_block, stacks_block, swarm_block
from tui.details.sheet import Sheet, spaced
from tui.look.symbols import state, sym
from tui.tables.spec import RenderContext
from tui.text.ago import number, size
from tui.text.fit import cut_line
from tui.text.span import BLANK, Line

#: Minimum width for blocks beside each other.
WIDE = 120


def overview(ctx: RenderContext, width: int, height: int) -> tuple[Line, ...]:
    """Renders everything below the findings in at most ``height`` rows; empty until the engine has responded.

    The findings list itself is ``tui.details.findings.FINDINGS``.
    """
    if ctx.snapshot.engine is None or height < 2 or width < 20:
        return ()
    if not ctx.snapshot.is_manager:
        lines = _non_manager(ctx, ctx.snapshot.engine, width)
    elif width >= WIDE:
        lines = _wide(ctx, width, height)
    else:
        lines = _narrow(ctx, width, height)
    return _CUT.get((lines,), lambda: tuple(cut_line(row, width) for row in lines[:height]), hash((width, height)))


#: Seconds that network usage may be stale: containers change with every event, addresses rarely do.
_LAG = 2.0

_SWARM: Memo[Block] = Memo()
_NODES: Memo[Block] = Memo()
_SERVICES: Memo[Block] = Memo()
_NETWORKS: Memo[Block] = Memo()
_SHORT: Memo[Block] = Memo()
_PORTS: Memo[Block] = Memo()
_STACKS: Memo[Block] = Memo()
_CUT: Memo[tuple[Line, ...]] = Memo()
_LAYOUT: Memo[list[Line]] = Memo()


def _blocks(ctx: RenderContext, cells: tuple[int, ...], height: int) -> tuple[Block, Block, Block]:
    """Returns the swarm, nodes and services blocks; each is rebuilt only if its part of the snapshot changed."""
    s = ctx.snapshot
    health = services_health(s, ctx.now)
    swarm = _SWARM.get(
        (s.engine, s.swarm, s.nodes, s.tasks, s.listed, health),
        lambda: swarm_block(ctx, cells[0]),
        hash((cells[0], ctx.now // 60)),
    )
    top = _top_height(ctx, swarm, height)
    nodes = _NODES.get(
        (s.nodes, s.tasks, s.listed),
        lambda: nodes_block(ctx, cells[1], top),
        hash((cells[1], top, ctx.now // 10)),
    )
    services = _SERVICES.get((s.services, health), lambda: services_block(ctx, cells[2], top), hash((cells[2], top)))
    return swarm, nodes, services


def _networks(ctx: RenderContext, cells: int, height: int) -> Block:
    s = ctx.snapshot
    return _NETWORKS.get(
        (s.engine, s.networks, s.services, s.tasks, s.nodes),
        lambda: networks_block(ctx, cells, height),
        hash((cells, height, ctx.now // _LAG)),
    )


def _networks_short(ctx: RenderContext, cells: int, height: int) -> Block:
    s = ctx.snapshot

    def build() -> Block:
        count = sum(1 for n in s.networks.values() if n.is_swarm or not s.in_swarm)
        return Block("Networks", compact_networks(ctx, cells, height), number(count))

    return _SHORT.get(
        (s.engine, s.networks, s.services, s.tasks, s.nodes), build, hash((cells, height, ctx.now // _LAG))
    )


def _ports(ctx: RenderContext, cells: int) -> Block:
    return _PORTS.get((relations(ctx.snapshot).ports,), lambda: ports_block(ctx, cells), cells)


def _stacks(ctx: RenderContext, cells: int) -> Block:
    s = ctx.snapshot
    health = services_health(s, ctx.now)
    return _STACKS.get((s.stacks, s.services, health), lambda: stacks_block(ctx, cells), cells)


def _wide(ctx: RenderContext, width: int, height: int) -> list[Line]:
    top_widths = _share(width, (45, 57, 56) if width >= 150 else (38, 44, 36))
    bottom_widths = _share(width, (89, 70))
    blocks = _blocks(ctx, tuple(text_cells(w) for w in top_widths), height)
    top = _top_height(ctx, blocks[0], height)
    bottom = height - top
    if not bottom:
        return _LAYOUT.get(blocks, lambda: side_by_side(blocks, top_widths, top), hash((width, height)))
    left, right = (text_cells(w) for w in bottom_widths)
    ports, stacks = _ports(ctx, right), _stacks(ctx, right)
    needed = max(len(ctx.snapshot.networks) + 2, len(ports.rows) + len(stacks.rows) + 3)
    bottom = min(bottom, needed)
    networks = _networks(ctx, left, bottom)

    def build() -> list[Line]:
        below = (networks, _column(ports, stacks, bottom))
        return side_by_side(blocks, top_widths, top) + side_by_side(
            below, bottom_widths, bottom, divider_columns(top_widths)
        )

    return _LAYOUT.get((*blocks, networks, ports, stacks), build, hash((width, height)))


def _top_height(ctx: RenderContext, swarm: Block, height: int) -> int:
    """Returns the height of the upper blocks: their content, or the full height if too little would remain below."""
    needed = max(len(swarm.rows), min(len(ctx.snapshot.nodes), 8) + 3) + 1
    # The lower blocks need at least five rows, or are omitted.
    top = min(needed, height) if height < needed + 6 else needed
    return height if height - top < 5 else top


def _column(upper: Block, lower: Block, height: int) -> Block:
    """Stacks two blocks in one column; the upper one is truncated first."""
    room = height - 1
    below = min(len(lower.rows), max(room // 3, 1))
    above = room - below - 1
    if above < 2:
        return Block(upper.title, tuple(clip_rows(upper.rows, room)), upper.right)
    first = list(clip_rows(upper.rows, above))
    first += [BLANK] * (above - len(first))
    return Block(upper.title, (*first, lower, *clip_rows(lower.rows, below)), upper.right)


def _share(width: int, parts: tuple[int, ...]) -> tuple[int, ...]:
    """Splits ``width``, minus the dividers, in the proportions of ``parts``."""
    room = width - len(parts) + 1
    sizes = [room * part // sum(parts) for part in parts]
    sizes[-1] += room - sum(sizes)
    return tuple(sizes)


def _narrow(ctx: RenderContext, width: int, height: int) -> list[Line]:
    s = ctx.snapshot
    cells = text_cells(width)
    health = services_health(s, ctx.now)
    short = _SWARM.get(
        (s.engine, s.nodes, s.services, s.tasks, s.listed, health),
        lambda: Block("Swarm", compact_summary(ctx, cells)),
        cells,
    )
    top = min(len(short.rows) + 1, height)
    parts = [(short, top)]
    room = height - top
    if room >= 2:
        shown = _networks_short(ctx, cells, room - 1)
        below = min(len(shown.rows) + 1, room)
        parts.append((shown, below))
        room -= below
    if room >= 3 and s.stacks:
        stacks = _stacks(ctx, cells)
        parts.append((stacks, min(room, len(stacks.rows) + 1)))
    return _LAYOUT.get(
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
        "containers", f"{number(run)} of {number(len(s.containers))} running", ("   6 lists them", "muted")
    )
    engine_sheet.fact("networks", number(len(s.networks)), ("   5 lists them", "muted"))
    engine_sheet.fact("images", number(engine.images) if engine.images else "")
    next_ = Sheet(ctx, cells)
    if membership.state in ("active", "pending", "error", "locked"):
        title = "Swarm"
        _member(next_, engine)
    else:
        title = "No swarm yet"
        next_.fact("swarm", state("none", "this engine is not in a swarm"))
        address = membership.node_addr or "ADDRESS"
        next_.fact("start one", (ctx.hint("^n"), "strong bold"), (" here: ", "muted"),
                   command_line("docker swarm init --advertise-addr", address))  # fmt: skip
        next_.fact("join one", ("a manager lets it in over SSH: n in its Nodes", ""))
        next_.text(("By hand: docker swarm join --token TOKEN MANAGER:2377, as :tokens shows it there", "muted"))
    out = side_by_side((Block("This engine", engine_sheet.lines),), (width,), len(engine_sheet.lines) + 1)
    out.append(BLANK)
    out += side_by_side((Block(title, next_.lines),), (width,), len(next_.lines) + 1)
    rows = compact_networks(ctx, cells, 6)
    if rows:
        out.append(BLANK)
        out += side_by_side((Block("Networks", rows, number(len(s.networks))),), (width,), len(rows) + 1)
    return out


def _member(sheet: Sheet, engine: EngineInfo) -> None:
    membership = engine.swarm
    status = {
        "active": state("ready", "member, a worker"),
        "pending": state("waiting", "still joining"),
        "error": state("failed", "error"),
        "locked": state("locked", "locked: needs the unlock key"),
    }[membership.state]
    sheet.fact("this node", status)
    sheet.verbatim(membership.error, "err", indent=11)
    if membership.state == "locked":
        sheet.fact(
            "unlock", (sheet.ctx.hint("^n"), "strong bold"), (" asks for the key: ", "muted"), "docker swarm unlock"
        )
        return
    sheet.fact("node id", membership.node_id)
    sheet.fact("address", membership.node_addr)
    managers = [address for _, address in membership.remote_managers]
    sheet.fact("managers", ", ".join(managers))
    if membership.state == "active":
        sheet.text(
            (f"{sym('look')} ", "warn"),
            "A worker only knows its own containers, volumes and images; managers know nodes, services and tasks.",
            hang=2,
        )
        first = managers[0].rpartition(":")[0] if managers else "MANAGER"
        sheet.fact("go there", command_line("dnet-tui -H", f"ssh://USER@{first}"))


__all__ = ["FINDINGS", "WIDE", "overview"]
