"""The table of port forwards, with each one's local address, destination container and traffic."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from backends.model import Key, Kind, LinkState
from backends.util import quoting
from tui.text.ago import plural, size
from tui.text.span import Line, line, muted
from tui.text.symbols import bullet
from tui.views.details.sheet import Sheet, one_row, spaced
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import name_column, node_column, text_column
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from backends.operations.port_forwards import Forward


def _state(forward: Forward, ctx: RenderContext) -> Line:
    if (link := ctx.snapshot.links.get(forward.node_id)) is not None and link.state is not LinkState.LIVE:
        return line(bullet("look"), ("disconnected", "warn"))
    if forward.problem and forward.last_refused:
        return line(bullet("look"), (f"{forward.refused} refused", "warn"))
    if forward.problem:
        return line(bullet("fail"), ("failed", "err"))
    if forward.active:
        return line(bullet("ok"), plural(forward.active, "connection"))
    return line(bullet("ended"), ("idle", "muted"))


def _detail(forward: Forward, ctx: RenderContext, cells: int) -> Detail:
    traffic = f"{size(forward.sent)} sent, {size(forward.received)} received, {plural(forward.total, 'connection')}"
    sheet = Sheet(ctx, cells)
    sheet.fact("state", _state(forward, ctx))
    sheet.fact("local", (forward.listen_address, "strong bold"))
    sheet.fact("target", f"port {forward.port} of {forward.name}")
    sheet.fact("open to", forward.access, (f"; {forward.refused} refused" if forward.refused else "", "warn"))
    sheet.fact("route", forward.route)
    sheet.fact("traffic", traffic)
    sheet.quote("Last connection", forward.problem, "err")
    sheet.gap()
    sheet.note("The forward closes when dnet-tui exits. If the container is replaced, it switches to the new one.")
    args = ["dnet-tui", "forward", forward.name, "--port", str(forward.port), "--local", str(forward.local)]
    command = quoting.join([*args, *(["--all-users"] if forward.users is None else [])])
    compact = (
        one_row("state", spaced(_state(forward, ctx), (forward.problem, "err"))),
        one_row("route", f"{forward.route or 'unknown'}; open to {forward.access}"),
        one_row("traffic", traffic),
    )
    return sheet.detail(f"{forward.name} port {forward.port}", compact, command)


def _bytes_column(id: str, count: Callable[[Forward], int]) -> Column[Forward]:
    return Column(id, id.upper(), 9, lambda f, ctx: muted(size(count(f))), lambda f, ctx: count(f), "r", drop_order=2)


def forwards_table(forwards: Callable[[], Iterable[Forward]]) -> TableSpec[Forward]:
    """Returns the definition of the port forwards table. ``forwards`` returns the open forwards."""
    return TableSpec(
        id="forwards",
        title="Forwards",
        rows=lambda _, __: forwards(),
        key=lambda f: Key(Kind.ENGINE, f"forward/{f.id}"),
        subject=lambda _: None,
        affected=lambda _, __, changes: None if changes.links else (),
        columns=(
            text_column("here", "LOCAL", 22, lambda f, ctx: f.listen_address, keep=True, sort_key="L"),
            name_column("name", "CONTAINER", 20, lambda f, ctx: f.name),
            Column("port", "PORT", 5, lambda f, ctx: str(f.port), lambda f, ctx: f.port, align="r", keep=True),
            node_column(12, lambda f: f.node_id, drop_order=3),
            Column("state", "STATE", 15, _state, lambda f, ctx: -f.active, keep=True, sort_key="S"),
            _bytes_column("sent", lambda f: f.sent),
            _bytes_column("received", lambda f: f.received),
            text_column("way", "ROUTE", 0, lambda f, ctx: f.route, "muted", drop_order=1),
        ),
        order=("here",),
        fault=lambda f, ctx: bool(f.problem),
        detail=_detail,
        empty=("No port forwards.", "Press F on a container to forward one of its ports to this machine."),
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
FORWARDS: TableSpec[Forward] = forwards_table(lambda: ())
