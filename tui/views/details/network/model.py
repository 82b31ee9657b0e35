"""Draws Docker networks and their containers as a tree diagram.

The tree's levels are those of Docker's Container Network Model: controller, driver, network, endpoint and sandbox.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from backends.model import Network
from backends.state.relations import relations
from tui.text.fit import width, wrap_line
from tui.text.names import shorten_name, shorten_names
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym
from tui.views.details.blocks import merge_cells, write
from tui.views.details.network.endpoint import EndpointRow, endpoints_of
from tui.views.render import RenderContext

#: Width of the labels to the left of the diagram, in characters.
_LABELS = 17
#: Minimum width for the drawing.
MIN_WIDTH = 64

_LEVELS: tuple[tuple[int, str, tuple[str, ...]], ...] = (
    (0, "controller", ("one per", "engine")),
    (4, "driver", ("implements", "networks")),
    (8, "network", ("connects its", "endpoints")),
    (12, "endpoint", ("an interface",)),
    (15, "sandbox", ("network stack", "of a container")),
)
_ROWS = 18


@dataclass(frozen=True, slots=True)
class _Leaf:
    """A container and its IP address in the network diagram, or a placeholder for a network with no containers."""

    address: str
    name: str

    @property
    def cells(self) -> int:
        return max(width(self.name) + 4, width(self.address) + 2, 11)


@dataclass(frozen=True, slots=True)
class _Branch:
    """A network in the diagram, with the containers drawn below it."""

    network: str
    leaves: tuple[_Leaf, ...]

    @property
    def cells(self) -> int:
        return max(sum(leaf.cells for leaf in self.leaves) + len(self.leaves) - 1, min(width(self.network), 18) + 4)


@dataclass(frozen=True, slots=True)
class _Tree:
    """One network driver in the diagram of networks, with the networks that use it drawn below it."""

    driver: str
    branches: tuple[_Branch, ...]

    @property
    def cells(self) -> int:
        return max(sum(b.cells for b in self.branches) + 2 * (len(self.branches) - 1), width(self.driver) + 4)


class Canvas:
    """A grid of styled characters for drawing diagrams in the terminal. A wide character occupies two columns."""

    def __init__(self, columns: int, rows: int) -> None:
        self._cells: list[list[tuple[str, str]]] = [[(" ", "")] * columns for _ in range(rows)]

    def text(self, x: int, y: int, text: str, style: str = "") -> None:
        if text:
            write(self._cells[y], x, text, style)

    def box(self, x: int, y: int, cells: int, text: str, style: str, edge: str) -> None:
        inner = cells - 2
        shown = shorten_name(text, max(inner - 2, 1))
        left = (inner - width(shown)) // 2
        self.text(x, y, "╭" + "─" * inner + "╮", edge)
        self.text(x, y + 1, "│", edge)
        self.text(x + 1 + left, y + 1, shown, style)
        self.text(x + cells - 1, y + 1, "│", edge)
        self.text(x, y + 2, "╰" + "─" * inner + "╯", edge)

    def wire(self, x: int, top: int, bottom: int, style: str) -> None:
        """Draws a vertical line from the box that ends in row ``top`` to the box that starts in row ``bottom``."""
        self.text(x, top, "┬", style)
        for y in range(top + 1, bottom):
            self.text(x, y, "│", style)
        self.text(x, bottom, "┴", style)

    def lines(self) -> list[Line]:
        return [merge_cells(row) for row in self._cells]


def model_lines(ctx: RenderContext, cells: int, driver: str = "") -> tuple[Line, ...]:
    """Renders the diagram of Docker's Container Network Model and its explanation, with ``driver`` highlighted."""
    drawing = [*_drawing(ctx, cells, driver), BLANK] if cells >= MIN_WIDTH else []
    return (*drawing, *(line("  ", row) for row in wrap_line(_EXPLANATION, max(cells - 4, 20))))


_EXPLANATION = line(
    line("The ", ("controller", "bold"), " connects a container to a ", ("network", "bold"), ": the "),
    line(("driver", "bold"), " of the network creates an ", ("endpoint", "bold"), " in the ", ("sandbox", "bold")),
    " of the container, which holds its interfaces, routes and DNS. A sandbox has one endpoint per network, "
    "and two containers can connect only over a network that both are on.",
)


#: Drawing order of drivers; the last are dropped first if not all fit.
_ORDER = ("overlay", "bridge", "macvlan", "host", "ipvlan")
#: Possible layouts for one driver, smallest first. ``(2, 1)`` means two networks, with two containers and one.
_SIZES: tuple[tuple[int, ...], ...] = ((1,), (2,), (2, 1), (2, 2))


def _trees(ctx: RenderContext, room: int, driver: str) -> list[_Tree]:
    """Picks the networks to draw in a diagram ``room`` columns wide, grouped by network driver.

    Networks that use ``driver`` get space first.
    """
    by_driver: dict[str, list[Network]] = {}
    related = relations(ctx.snapshot)
    for network in ctx.snapshot.networks.values():
        if not network.config_only and network.driver not in ("null", ""):
            by_driver.setdefault(network.driver, []).append(network)

    def busiest_first(n: Network) -> tuple[bool, int, str]:
        users = len(related.services_on(n)) + len(related.containers_in(n))
        return n.ingress or n.name == "docker_gwbridge", -users, n.name

    def build_tree(name: str, size: tuple[int, ...]) -> _Tree:
        chosen = sorted(by_driver[name], key=busiest_first)
        return _Tree(name, tuple(_Branch(n.name, _leaves(n, ctx, k)) for n, k in zip(chosen, size, strict=False)))

    def position(name: str) -> int:
        return _ORDER.index(name) if name in _ORDER else len(_ORDER)

    trees: dict[str, _Tree] = {}
    left = room
    for name in sorted(by_driver, key=lambda d: (d != driver, position(d), d)):
        # The diagram is about two sandboxes sharing a network, so the first driver gets two.
        for size in (_SIZES[1], _SIZES[0]) if not trees else _SIZES[:1]:
            tree = build_tree(name, size)
            need = tree.cells + (2 if trees else 0)
            if need <= left:
                trees[name] = tree
                left -= need
                break
    for name in sorted(trees, key=lambda d: (d != driver, position(d), d))[:1]:
        for size in _SIZES[2:]:
            tree = build_tree(name, size)
            # Skip networks without endpoints.
            if all(leaf.address for b in tree.branches for leaf in b.leaves) and tree.cells - trees[name].cells <= left:
                left -= tree.cells - trees[name].cells
                trees[name] = tree
    return [trees[name] for name in sorted(trees, key=lambda d: (position(d), d))]


def _leaves(network: Network, ctx: RenderContext, limit: int) -> tuple[_Leaf, ...]:
    if network.driver == "host":
        return (_Leaf("", "the node"),)
    rows = [r for r in endpoints_of(network, ctx.snapshot) if not r.balancer and r.ipv4]
    picked: dict[str, EndpointRow] = {}
    for row in sorted(rows, key=lambda r: not r.service_id):
        picked.setdefault(row.service_id or row.name, row)
    shown = list(picked.values())[:limit]
    names = shorten_names((row.name for row in shown), 15)
    leaves = tuple(_Leaf(row.ipv4, names[row.name]) for row in shown)
    return leaves or (_Leaf("", "unused"),)


#: Captions for the dockerd box. The longest one that fits is shown.
_DAEMON = (
    "dockerd on each node: tracks networks, calls the drivers",
    "dockerd on each node: calls the drivers",
    "dockerd on each node",
)


def _drawing(ctx: RenderContext, cells: int, driver: str) -> list[Line]:
    canvas = Canvas(cells, _ROWS)
    for y, name, caption in _LEVELS:
        canvas.text(2, y, name, "strong bold")
        for index, text in enumerate(caption):
            canvas.text(2, y + 1 + index, text, "muted")
    room = cells - _LABELS - 2
    trees = _trees(ctx, room, driver)
    if not trees:
        canvas.text(_LABELS, 5, "No networks yet.", "muted")
        return canvas.lines()
    total = sum(t.cells for t in trees) + 2 * (len(trees) - 1)
    top = max(total, 24)
    canvas.box(_LABELS, 0, top, next((text for text in _DAEMON if width(text) + 4 <= top), _DAEMON[-1]), "", "line")
    x = _LABELS
    for tree in trees:
        _tree(canvas, tree, x, "accent" if tree.driver == driver else "line", tree.driver == driver)
        x += tree.cells + 2
    return canvas.lines()


def _tree(canvas: Canvas, tree: _Tree, x: int, edge: str, own: bool) -> None:
    name = "accent bold" if own else ""
    spans = _spread(tree.cells, [b.cells for b in tree.branches], 2)
    canvas.box(x, 4, tree.cells, tree.driver, name, edge)
    canvas.wire(x + tree.cells // 2, 2, 4, edge)
    for branch, (start, size) in zip(tree.branches, spans, strict=True):
        left = x + start
        canvas.box(left, 8, size, branch.network, name, edge)
        canvas.wire(left + size // 2, 6, 8, edge)
        leaves = _spread(size, [leaf.cells for leaf in branch.leaves], 1)
        for leaf, (offset, leaf_cells) in zip(branch.leaves, leaves, strict=True):
            _leaf(canvas, leaf, left + offset, leaf_cells, edge, own)


def _leaf(canvas: Canvas, leaf: _Leaf, x: int, cells: int, edge: str, own: bool) -> None:
    middle = x + cells // 2
    if not leaf.address:
        # A network without sandboxes gets only a note.
        canvas.text(middle, 11, sym("gap"), "line")
        canvas.text(x + max((cells - width(leaf.name)) // 2, 0), 13, leaf.name, "muted")
        return
    canvas.text(middle, 10, "┬", edge)
    canvas.text(middle, 11, "│", edge)
    canvas.text(middle, 12, sym("ok"), "accent" if own else "muted")
    canvas.text(x + max((cells - width(leaf.address)) // 2, 0), 13, leaf.address, "" if own else "muted")
    canvas.text(middle, 14, "│", edge)
    canvas.box(x, 15, cells, leaf.name, "" if own else "muted", edge)
    canvas.text(middle, 15, "┴", edge)


def _spread(cells: int, sizes: Sequence[int], gap: int) -> list[tuple[int, int]]:
    """Lays out boxes side by side, and returns (start column, width) for each box.

    ``cells`` is the total width available. ``sizes`` are the boxes' minimum widths. Spare columns are shared evenly
    between the boxes.
    """
    spare = cells - sum(sizes) - gap * (len(sizes) - 1)
    out: list[tuple[int, int]] = []
    at = 0
    for index, size in enumerate(sizes):
        more = spare // len(sizes) + (1 if index < spare % len(sizes) else 0)
        out.append((at, size + max(more, 0)))
        at += size + max(more, 0) + gap
    return out
