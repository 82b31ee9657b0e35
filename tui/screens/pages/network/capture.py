"""Live packet capture of containers, saved to a pcap file."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace

from backends.diagnosis.capture.capture import DEFAULT_FILE_MIB, Capture, interest, running
from backends.diagnosis.capture.options import CaptureOptions
from backends.diagnosis.capture.packet_log import Packet
from backends.diagnosis.capture.pcap import PcapFile
from backends.model import Key
from backends.model.api import Interest
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.folders import expand
from backends.util.wording import bracketed, listing
from tui.screens.helper_consent import prepare_node_access
from tui.screens.pages.list import ListPage
from tui.screens.saving import new_path
from tui.text import hints
from tui.text.ago import duration, plural
from tui.text.fit import wrap
from tui.text.line_edit import LineEdit
from tui.text.span import BLANK, Line, line
from tui.views.bridge import Frame
from tui.views.details.objects import short_name
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.network.capture import capture_table
from tui.widgets.frame.dock import News

#: Minimum seconds between redraws, and the maximum share of time spent drawing, so that keys stay responsive.
_REDRAW_INTERVAL, _MAX_DRAW_SHARE = 0.2, 0.1
#: Pages on which the capture keeps running, since the user will come back from them.
_KEEP_RUNNING_ON = frozenset({"capture", "help", "trace"})
#: Seconds to wait for the containers' nodes to become known.
_LOCATE_TIMEOUT = 10.0


class CapturePage(ListPage):
    """Page that lists captured packets, newest last. It scrolls automatically while the cursor is on the last row.

    Leaving the page stops the capture. If the packets were being saved to a pcap file, that file is kept.
    """

    def __init__(self, location: Location) -> None:
        super().__init__(location, capture_table(self._packets, lambda: self.capture))
        self.capture: Capture | None = None
        self._work: asyncio.Task[None] | None = None
        self._problem = ""
        self._frozen: tuple[Packet, ...] | None = None
        """The packets shown while the list is frozen; ``None`` while it updates live."""
        self._paused = self._plain = False
        self._seen = (0, False)
        self._drawn, self._next, self._opened = -1, 0.0, 0.0
        self._page_actions |= {
            "capture-pause": self._pause,
            "capture-plain": self._show_plain,
            "capture-trace": self._trace,
        }

    @property
    def interest(self) -> Interest:
        return interest(self.ui.cluster.snapshot)

    @property
    def _keys(self) -> tuple[Key, ...]:
        return (*self.location.scope[-1:], *self.location.others)

    def _packets(self) -> Iterable[Packet]:
        if self.capture is None:
            return ()
        by_number = self.capture.packet_log.packets
        packets = (
            by_number.values()
            if self._frozen is None
            else (by_number.get(packet.number, packet) for packet in self._frozen)
        )
        return [packet for packet in packets if self._plain or packet.what != "ack"]

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        previous, self.location = self.location, location
        if self._work is None or (location.scope, location.others, location.argument) != (
            previous.scope,
            previous.others,
            previous.argument,
        ):
            self._stop_capture()
            self.capture, self._problem, self._frozen, self._paused = None, "", None, False
            self._opened = time.monotonic()
        self._at_newest(lambda: super(CapturePage, self).open(location, ctx))
        self._start_capture()

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        self._start_capture()

    def tick(self, now: float) -> bool:
        self._start_capture()
        return super().tick(now)

    def news(self) -> News:
        total = self.capture.packet_log.total if self.capture is not None else 0
        ended = bool(self._problem or (self.capture is not None and self.capture.ended))
        (seen, had_ended), self._seen = self._seen, (total, ended)
        return News.ENDED if ended and not had_ended else News.OUTPUT if total > seen else News.NONE

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        self._at_newest(lambda: super(CapturePage, self).set_filter(text, edit))

    @property
    def _newest(self) -> bool:
        """Whether the cursor is on the newest packet."""
        return not self.table.keys or self.table.cursor_key in (None, self.table.keys[-1])

    def _at_newest(self, change: Callable[[], None]) -> None:
        """Runs a callback that updates the packet table.

        If the cursor was on the newest packet before the update, it is moved to the newest packet afterwards.
        """
        newest = self._newest
        change()
        if newest and self.table.keys:
            self.table.move_to(self.table.keys[-1])

    def close(self) -> None:
        """Stops the packet capture when the user leaves this page.

        The capture keeps running if the user goes to the help page or the connectivity trace page.
        """
        if self.ui.nav.location.view not in _KEEP_RUNNING_ON:
            self._stop_capture()

    def _stop_capture(self) -> None:
        if self._work is not None:
            self._work.cancel()
            self._work = None
            if self.capture is not None and self.capture.file is not None and self.capture.packet_log.total:
                self.ui.show_message(f"{plural(self.capture.packet_log.total, 'packet')} in {self.capture.file.path}")

    def on_unmount(self) -> None:
        self._stop_capture()

    def show_state(self) -> None:
        room = max(20, self.table.size.width - 4)
        notice = (BLANK, *(line((row, "")) for row in wrap(self._problem, room))) if self._problem else ()
        self.table.set_state(notice=notice, connecting=self.capture is None and not notice)

    # The capture

    def _start_capture(self) -> None:
        """Starts the packet capture, once it is known which nodes run the chosen containers."""
        if self._work is not None or self._problem:
            return
        snapshot = self.ui.cluster.snapshot
        if locations := running(snapshot, self._keys):
            self._work = self.ui.start_task(self._run(set(locations.values())), "capture")
        elif time.monotonic() > self._opened + _LOCATE_TIMEOUT:
            self._problem = f"No container of {listing([short_name(snapshot, key) for key in self._keys])} is running."
            self.show_state()

    async def _run(self, node_ids: Collection[str]) -> None:
        """Runs the packet capture. If some nodes need a privileged container for that, asks the user for permission
        first.
        """
        cluster, keys = self.ui.cluster, self._keys
        names = [short_name(cluster.snapshot, key) for key in keys]
        if not await prepare_node_access(self.ui, node_ids, optional=len(node_ids) > 1, to="capture packets"):
            self._problem = "The capture was cancelled."
            self.show_state()
            if self.ui.nav.location.view == "capture":
                self.ui.back()
            return
        capture = Capture(cluster, keys, CaptureOptions.parse(self.location.argument.split()[1:])[1], self._changed)
        self._next_file(capture, "", names)
        self.capture = capture
        self.show_state()
        await capture.run()
        self._redraw(True)

    def _next_file(self, capture: Capture, path: str, names: Sequence[str]) -> None:
        """Starts writing captured packets to a new pcap file at ``path``.

        If ``path`` is empty, the file name is built from ``names``, the names of the containers being captured.
        """
        path = expand(path) or str(new_path(f"{'-'.join(names[:2])}.pcap", self.ui.session.clock()))
        try:
            capture.write_to(PcapFile(path, DEFAULT_FILE_MIB << 20))
        except BackendError as error:
            self.ui.show_message(error.with_hint, bad=True)

    def _changed(self) -> None:
        """Redraws the packet list at a limited rate. If this page is no longer on screen, closes the page instead."""
        now = time.perf_counter()
        if not self.display:
            self.close()
        elif now >= self._next:
            self._redraw()
            self._next = now + max(_REDRAW_INTERVAL, (time.perf_counter() - now) / _MAX_DRAW_SHARE)

    def _redraw(self, force: bool = False) -> None:
        """Draws newly captured packets. The cursor stays on the newest packet until the user moves the cursor."""
        capture, ctx, table = self.capture, self.ctx, self.table
        if capture is None or ctx is None:
            return
        newest = self._newest
        if newest and not self._paused:
            self._frozen = None
        elif self._frozen is None:
            self._frozen = tuple(table.rows_in_scope)
        if capture.packet_log.changes != self._drawn or force:
            self._drawn = capture.packet_log.changes
            self.ctx = replace(ctx, now=self.ui.session.clock())
            table.update(self.ctx)
            if newest and self._frozen is None and table.keys:
                table.move_to(table.keys[-1])
            self.show_detail()
        self.show_rules()

    def title_counts(self, ctx: RenderContext) -> Line:
        capture = self.capture
        if capture is None:
            return ()
        total, key = capture.packet_log.total, self.ui.keymap.key
        if capture.ended:
            return line((f"stopped: {capture.ended}", "warn"))
        if self._frozen is not None:
            newer = total - (self._frozen[-1].number + 1 if self._frozen else 0)
            resume_hint = hints.keys((key("capture.pause") if self._paused else key("move.last"), "resume"))
            return line((f"paused, +{newer:,} packets   ", "warn"), resume_hint)
        return line((f"{plural(total, 'packet')} in {duration(max(1.0, ctx.now - capture.since))}", "muted"))

    # Actions

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if name != "capture-file":
            return super().act(name, arguments)
        if self.capture is None or self.capture.ended:
            self.ui.hint("no capture is running")
        else:
            names = [short_name(self.ui.cluster.snapshot, key) for key in self._keys]
            self._next_file(self.capture, " ".join(arguments), names)
            self._redraw(True)
        return True

    def _pause(self) -> None:
        self._paused = not self._paused
        if not self._paused and self.table.keys:
            self.table.move_to(self.table.keys[-1])
        self._redraw(True)

    def _trace(self) -> None:
        """Opens the page that diagnoses whether the selected packet's client can reach its server."""
        packet: Packet | None = self.table.cursor_row
        if packet is None or packet.head.protocol not in ("tcp", "udp"):
            self.ui.hint("only TCP and UDP connections can be traced")
            return
        head, caller, to, port = packet.head, packet.sender_id, packet.target, packet.head.target_port
        if head.source_port < head.target_port:
            caller, to, port = packet.receiver_id, packet.source, head.source_port
        snapshot = self.ui.cluster.snapshot
        task = relations(snapshot).task_with_container(caller)
        source = task or snapshot.containers.get(caller)
        if source is None:
            self.ui.hint("cannot trace: the client is not a captured container")
        else:
            udp = "/udp" if head.protocol == "udp" else ""
            self.ui.go(Location("trace", (source.key,), argument=f"{bracketed(to)}:{port}{udp}"))

    def _show_plain(self) -> None:
        self._plain = not self._plain
        self._redraw(True)
        self.ui.hint(f"bare ACKs are {'shown' if self._plain else 'hidden'}")
