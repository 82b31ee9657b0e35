"""The packet capture table: each packet's source, destination and first bytes, and whether it arrived."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from backends.model import Key, Kind, Snapshot
from backends.util.folders import abbreviate
from backends.util.quoting import command_line
from backends.util.wording import with_port
from tui.text.ago import clock, number, size
from tui.text.names import shorten_name
from tui.text.span import BLANK, Line, Span, line, muted
from tui.text.symbols import bullet, sym
from tui.views.details.objects import short_name
from tui.views.details.sheet import Sheet, one_row
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import text_column
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    # Imported on the first capture, to keep startup fast.
    from backends.diagnosis.capture.capture import Capture
    from backends.diagnosis.capture.packet_log import Packet

_TONES = {"connect": "accent", "accept": "ok", "reset": "err", "refused": "err", "too big": "err", "missed": "warn"}
_DELIVERY_LABELS = {"yes": ("yes", "muted"), "lost": (f"{sym('fail')} lost", "err"), "missed": ("? maybe", "warn")}
#: Panes narrower than this omit the packet counts per container and the snapshot length.
_NARROW = 90
#: Maximum number of unreachable pairs listed.
_MAX_PAIRS = 3


def time_of(packet: Packet, now: float) -> str:
    """Formats a packet's time: ``14:32:08.031``."""
    return f"{clock(packet.time, now)}.{int(packet.time * 1000) % 1000:03d}"


def _time(packet: Packet, ctx: RenderContext) -> Line:
    return muted(time_of(packet, ctx.now))


def _what(packet: Packet, _: RenderContext) -> Line:
    return line((f"{packet.what:<9}", _TONES.get(packet.what, "muted")), packet.text)


def _delivery(packet: Packet) -> Span:
    return _DELIVERY_LABELS.get(packet.arrived, ("", ""))


def _detail(packet: Packet, ctx: RenderContext, cells: int, capture: Capture) -> Detail:
    head, connections = packet.head, capture.packet_log
    sheet = Sheet(ctx, cells)
    description = line(packet.what, f"  {packet.text}" if packet.text else "")
    source, target = with_port(head.source, head.source_port), with_port(head.target, head.target_port)
    sheet.fact("type", description)
    sheet.fact("from", packet.source, (f"  {source}", "muted"))
    if packet.data:
        sheet.fact("to", packet.target, (f"  {target}", "muted"))
        sheet.fact("size", f"{number(head.size)} bytes", f", with {number(head.length)} bytes of {head.protocol} data")
        sheet.head("Captured")
    ends = [("leaving", packet.sender_id), ("arriving", packet.receiver_id)]
    for label, id in ends if packet.sender_id != packet.receiver_id else [("within", packet.sender_id)]:
        if id:
            node = ctx.snapshot.node_name(capture.nodes.get(id, ""))
            where = (f"  on {node}" if node else "", "muted")
            sheet.fact(label, bullet("check"), connections.containers.get(id, ""), where)
    if packet.arrived in ("lost", "missed"):
        reason = "not seen within 2 s" if packet.arrived == "lost" else "the capture fell behind on that node"
        sheet.fact("arriving", _delivery(packet), f", {reason}")
    rows = _bytes(packet.data, 12 if cells < 70 else 16)
    if rows:
        sheet.head(f"First {len(packet.data)} bytes" if len(packet.data) < head.size else "Bytes")
        sheet.rows += rows
    between = f"{packet.source} {source}   {sym('to')}   {packet.target} {target}"
    facts = one_row("type", description, cells=cells), one_row("between", between, cells=cells)
    compact = (*facts, *_bytes(packet.data, 16)[:4])
    title = f"Packet at {time_of(packet, ctx.now)}" if packet.data else "Packets not captured"
    return Detail(title, sheet.lines, compact, _command(capture, ctx.snapshot))


def _bytes(data: bytes, width: int) -> list[Line]:
    return [
        line(
            (f"{at:02x} ", "faint"),
            f"{data[at : at + width].hex(' '):<{3 * width}}",
            ("".join(chr(byte) if 32 <= byte < 127 else "·" for byte in data[at : at + width]), "muted"),
        )
        for at in range(0, len(data), width)
    ]


def _command(capture: Capture, snapshot: Snapshot) -> str:
    """Returns the ``dnet-tui capture`` command line that runs the same packet capture."""
    names = (short_name(snapshot, key) for key in capture.keys)
    return command_line("dnet-tui capture", *names, *str(capture.options).split(), "-w", "capture.pcap")


def _footer(capture: Capture | None, ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Renders the lines below the packet list: problems, packet counts per container, and the pcap file."""
    if capture is None:
        return ()
    connections, rows = capture.packet_log, list[Line]()
    for (source, target), lost in connections.lost.most_common(_MAX_PAIRS):
        if lost > 1:
            text = f"{source} cannot reach {target}: the last {number(lost)} packets were lost"
            rows.append(line(bullet("fail"), text))
    for id, problem in capture.problems.items():
        name = connections.containers.get(id) or ctx.snapshot.node_name(id) or "this machine"
        rows.append(line(bullet("look"), f"{name}: {problem.removeprefix(f'{name}: ')}"))
    if cells >= _NARROW:
        rows.insert(0, BLANK)
        rows.append(line((f"{'CAPTURE POINT':<24}{'NODE':<16}{'PACKETS':>9}{'NOT CAPTURED':>14}", "faint")))
        for id, name in connections.containers.items():
            node = shorten_name(
                ctx.snapshot.node_name(capture.nodes[id]), 14, (n.name for n in ctx.snapshot.nodes.values())
            )
            missed = connections.missed[id]
            counts = line(
                f"{number(connections.captured[id]):>9}", (f"{number(missed):>14}", "warn" if missed else "muted")
            )
            rows.append(
                line(f"{shorten_name(name, 22, connections.containers.values()):<24}", (f"{node:<16}", "muted"), counts)
            )
    elif missed := sum(connections.missed.values()):
        text = f"{number(missed)} packets missed: they arrived faster than they could be read"
        rows.append(line((f"{sym('look')} {text}", "warn")))
    rows.append(_file(capture, cells))
    return rows


def _file(capture: Capture, cells: int) -> Line:
    file = capture.file
    if file is None:
        return line(bullet("ended"), "not saving to a file")
    room = f"   {size(file.size)} of {size(file.limit)}"
    snap_note = f", first {capture.options.snaplen} bytes of each packet" if cells >= _NARROW else ""
    path = shorten_name(abbreviate(file.path), max(10, cells - 2 - len(room + snap_note)))
    sign = bullet("ended") if capture.ended else bullet("ok")
    return line(sign, path, (room + snap_note, "muted"))


def capture_table(
    packets: Callable[[], Iterable[Packet]], capture: Callable[[], Capture | None] = lambda: None
) -> TableSpec[Packet]:
    """Returns the definition of the packet capture table. ``packets`` returns the packets to show."""

    def detail(packet: Packet, ctx: RenderContext, cells: int) -> Detail:
        current = capture()
        return _detail(packet, ctx, cells, current) if current is not None else Detail("", ())

    return TableSpec(
        id="capture",
        title="Capture",
        rows=lambda _, __: packets(),
        key=lambda p: Key(Kind.ENGINE, f"packet/{p.number}"),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column("time", "TIME", 12, _time, lambda p, ctx: (p.time, p.number), keep=True),
            text_column("from", "FROM", 16, lambda p, ctx: p.source, truncate="m", keep=True, narrow=9),
            text_column("to", "TO", 16, lambda p, ctx: p.target, truncate="m", keep=True, narrow=9),
            Column("what", "INFO", 0, _what, keep=True),
            Column("bytes", "BYTES", 6, lambda p, ctx: number(p.head.size) if p.data else "", align="r", narrow=0),
            Column("arrived", "ARRIVED", 7, lambda p, ctx: (_delivery(p),), keep=True),
        ),
        order=("time",),
        filters={
            "from": lambda p, ctx: p.source,
            "to": lambda p, ctx: p.target,
            "host": lambda p, ctx: f"{p.source} {p.target} {p.head.source} {p.head.target}",
            "port": lambda p, ctx: f"{p.head.source_port} {p.head.target_port}",
            "what": lambda p, ctx: p.what,
            "arrived": lambda p, ctx: p.arrived,
            "protocol": lambda p, ctx: p.head.protocol,
        },
        haystack=lambda p, ctx: (
            f"{p.source}\n{p.target}\n{p.what}\n{p.text}\n{p.head.source_port}\n{p.head.target_port}"
        ),
        fault=lambda p, ctx: p.arrived in ("lost", "missed") or p.what in ("reset", "refused", "too big", "missed"),
        detail=detail,
        footer=lambda ctx, _, cells: _footer(capture(), ctx, cells),
        empty=("No packets yet.", "Packets that the containers send and receive appear here."),
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
CAPTURE: TableSpec[Packet] = capture_table(lambda: ())
