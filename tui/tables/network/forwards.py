"""The table of port forwards, with each one's local address, destination container and traffic."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from backends import quoting
from backends.model import Key, Kind
from tui.details.sheet import Sheet, one_row
from tui.render import Detail, RenderContext
from tui.tables.cells import muted, node_column, text_column
from tui.tables.spec import Column, TableSpec
from tui.text.ago import plural, size
from tui.text.span import Line, line
from tui.text.symbols import sym

if TYPE_CHECKING:
    # Imported on first use, to keep startup fast.
    from backends.forwards import Forward


def _state(forward: Forward) -> Line:
    if forward.problem and forward.last_refused:
        return line((f"{sym('look')} ", "warn"), (f"{forward.refused} refused", "warn"))
    if forward.problem:
        return line((f"{sym('fail')} ", "err"), ("failed", "err"))
    if forward.active:
        return line((f"{sym('ok')} ", "ok"), plural(forward.active, "connection"))
    return line((f"{sym('ended')} ", "muted"), ("idle", "muted"))


def _detail(forward: Forward, ctx: RenderContext, cells: int) -> Detail:
    traffic = f"{size(forward.sent)} sent, {size(forward.received)} received, {plural(forward.total, 'connection')}"
    sheet = Sheet(ctx, cells)
    sheet.fact("state", _state(forward))
    sheet.fact("local", (forward.listen_address, "strong bold"))
    sheet.fact("target", f"port {forward.port} of {forward.name}")
    sheet.fact("open to", forward.access, (f"; {forward.refused} refused" if forward.refused else "", "warn"))
    sheet.fact("route", forward.route)
    sheet.fact("traffic", traffic)
    if forward.problem:
        sheet.head("Last connection")
        sheet.verbatim(forward.problem, "err")
    sheet.gap()
    sheet.text(
        (
            "The forward closes when dnet-tui exits. If the swarm replaces the container, it moves to the new one.",
            "muted",
        )
    )
    args = ["dnet-tui", "forward", forward.name, "--port", str(forward.port), "--local", str(forward.local)]
    command = quoting.join([*args, *(["--all-users"] if forward.users is None else [])])
    sheet.command(command)
    compact = (
        one_row(
            "state", line(_state(forward), ("   " + forward.problem if forward.problem else "", "err")), cells=cells
        ),
        one_row("route", f"{forward.route}; open to {forward.access}", cells=cells),
        one_row("traffic", traffic, cells=cells),
    )
    return Detail(f"{forward.name} port {forward.port}", sheet.lines, compact, command)


def forwards_table(forwards: Callable[[], Iterable[Forward]]) -> TableSpec[Forward]:
    """Returns the definition of the port forwards table. ``forwards`` returns the open forwards."""
    return TableSpec(
        id="forwards",
        title="Forwards",
        kind=None,
        rows=lambda _, __: forwards(),
        key=lambda f: Key(Kind.ENGINE, f"forward/{f.id}"),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            text_column("here", "LOCAL", 22, lambda f, ctx: f.listen_address, keep=True, sort_key="L"),
            text_column("name", "CONTAINER", 20, lambda f, ctx: f.name, truncate="m", keep=True, sort_key="N"),
            Column("port", "PORT", 5, lambda f, ctx: str(f.port), lambda f, ctx: f.port, align="r", keep=True),
            node_column(12, lambda f: f.node_id, drop_order=3),
            Column("state", "STATE", 15, lambda f, ctx: _state(f), lambda f, ctx: -f.active, keep=True, sort_key="S"),
            Column(
                "sent", "SENT", 9, lambda f, ctx: muted(size(f.sent)), lambda f, ctx: f.sent, align="r", drop_order=2
            ),
            Column(
                "received",
                "RECEIVED",
                9,
                lambda f, ctx: muted(size(f.received)),
                lambda f, ctx: f.received,
                align="r",
                drop_order=2,
            ),
            text_column("way", "ROUTE", 0, lambda f, ctx: f.route, "muted", drop_order=1),
        ),
        order=("here",),
        fault=lambda f, ctx: bool(f.problem),
        detail=_detail,
        empty=("No port forwards.", "Press F on a container to forward one of its ports to this machine."),
        shows_ages=False,
    )


#: The table without a session, for key bindings and help.
FORWARDS: TableSpec[Forward] = forwards_table(lambda: ())
