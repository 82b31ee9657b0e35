"""``dnet-tui capture``: prints a container's packets, or writes them to a file for tcpdump and Wireshark."""

from __future__ import annotations

import time
from dataclasses import replace

from backends.diagnosis.capture.capture import DEFAULT_FILE_MIB, Capture, interest, running
from backends.diagnosis.capture.options import CaptureOptions
from backends.diagnosis.capture.packet_log import DeliveryStatus, Packet
from backends.diagnosis.capture.pcap import PcapFile
from backends.model import Kind
from backends.model.api import Interest
from backends.util.errors import BackendError
from backends.util.wording import with_port
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.diagnosis import CaptureCommand
from tui.headless.find_container import needed_nodes, resolve_name
from tui.headless.probes import start_probes
from tui.headless.settle import ConnectedCluster, RequiredData, settle
from tui.text.ago import stamp
from tui.text.span import line
from tui.views.tables.network.capture import time_of

_KINDS = (Kind.CONTAINER, Kind.TASK, Kind.SERVICE, Kind.NETWORK)
_NEED = RequiredData(frozenset({Kind.NODE, *_KINDS}), frozenset({Kind.CONTAINER}), everywhere=True)
#: Maximum number of packets buffered while waiting to see whether they arrive at their destination.
_MAX_PACKETS = 50_000


async def run(connection: ConnectedCluster, args: CaptureCommand) -> int:
    """Runs ``dnet-tui capture``: captures packets until the user interrupts or the output file is full.

    Returns the exit code; raises ``UsageError`` or ``BackendError``.
    """
    cluster = connection.cluster
    if not args.positionals:
        raise UsageError("capture needs the name of a container, task, service or network: dnet-tui capture web")
    try:
        capture_filter = CaptureOptions.of(args.port, args.bytes)
    except ValueError as problem:
        raise UsageError(str(problem)) from None
    if args.size and not (args.size.isdecimal() and int(args.size)):
        raise UsageError(f"--size takes a number of MiB, not {args.size}")
    need = replace(_NEED, only=await needed_nodes(cluster, args.positionals, "", args.timeout))
    cluster.watch(Interest(kinds=need.kinds))
    result = await settle(cluster, need, args.timeout)
    keys = [resolve_name(result.snapshot, word, _KINDS, result.skipped) for word in args.positionals]
    cluster.watch(interest(result.snapshot))
    result = await settle(cluster, need, args.timeout)
    containers = running(result.snapshot, keys)
    if not containers:
        raise BackendError(f"no container of {' and '.join(args.positionals)} is running.")
    listed = filter(None, map(result.snapshot.containers.get, containers))
    if need.only is not None and not args.port and any(container.network_mode == "host" for container in listed):
        # Load the containers of all nodes: a host-network replica that starts later can be refused only if it is known.
        await settle(cluster, _NEED, args.timeout)
    inaccessible = [access.method is None for access in await start_probes(cluster, set(containers.values()))]
    if all(inaccessible):
        return 1
    file = PcapFile(args.write, int(args.size or DEFAULT_FILE_MIB) << 20) if args.write else None
    capture = Capture(cluster, keys, capture_filter, lambda: None if file else printer.print_new(), _MAX_PACKETS)
    printer = _PacketPrinter(capture, args, connection.style)
    capture.write_to(file)
    try:
        await capture.run()
    finally:
        missed = sum(capture.packet_log.missed.values())
        if capture.ended:
            plain.print_message(capture.ended)
        plain.print_message(
            f"{capture.packet_log.total:,} packets, {missed:,} dropped by kernel" + (f"; {args.write}" if file else "")
        )
        for id, why in capture.problems.items():
            name = capture.packet_log.containers.get(id) or result.snapshot.node_name(id)
            plain.print_message(f"{name}: {why.rstrip('.')}.")
    broken = capture.ended and file is not None and not file.full
    return 3 if any(inaccessible) or capture.problems or broken else 0


_FIELDS = {
    "time protocol from from_address from_port to to_address to_port bytes": "",
    "what": "Such as `connect`, `data`, `close`, `reset` or `ping`",
    "text": "A summary of the payload",
    "arrived": (
        "`yes`, `lost`, `missed` (unknown: the destination's capture dropped packets) or empty (no capture ran there)"
    ),
}
JSON = {"": _FIELDS}


class _PacketPrinter:
    """Prints captured packets in order.

    Each line says whether the packet reached its destination, so a packet is not printed while it is still in transit.
    """

    def __init__(self, capture: Capture, args: CaptureCommand, style: plain.Style) -> None:
        self._buffer, self._args, self._style, self._next = capture.packet_log, args, style, 0

    def print_new(self) -> None:
        buffer = self._buffer
        self._next = max(self._next, buffer.total - len(buffer.packets))
        while (packet := buffer.packets.get(self._next)) and packet.arrived is not DeliveryStatus.UNDERWAY:
            self._next += 1
            if packet.what != "ack" or self._args.all:
                self._print(packet)
        plain.flush()

    def _print(self, packet: Packet) -> None:
        head = packet.head
        if self._args.json:
            plain.record(
                {
                    "time": stamp(packet.time),
                    "from": packet.source,
                    "from_address": head.source,
                    "from_port": head.source_port,
                    "to": packet.target,
                    "to_address": head.target,
                    "to_port": head.target_port,
                    "protocol": head.protocol,
                    "what": packet.what,
                    "text": packet.text,
                    "bytes": head.size,
                    "arrived": packet.arrived,
                }
            )
            return
        endpoints = f"{with_port(packet.source, head.source_port)} > {with_port(packet.target, head.target_port)}"
        color = "err" if packet.arrived is DeliveryStatus.LOST else "muted"
        parts = (
            (f"{packet.what:<9} ", "bold"),
            packet.text,
            (f"  {head.size} bytes", "muted"),
            (f"  {packet.arrived}", color),
        )
        plain.line(line((f"{time_of(packet, time.time())}  ", "muted"), f"{endpoints:<36} ", *parts), self._style)
