"""The page that shows an interactive shell in an embedded terminal.

The page is a tab in the dock.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from dataclasses import replace

from textual import events
from textual.app import ComposeResult
from textual.geometry import Region

from backends.model import Kind, LinkState, Snapshot
from backends.model.api import Interest
from tui.screens.pages.text import TextPage
from tui.terminal.emulation.emulator import Emulator
from tui.terminal.emulation.keys import encode_key, encode_paste, encode_raw
from tui.terminal.emulation.shell import Shell, ShellTarget
from tui.terminal.textual_internals.painting import paint_now
from tui.terminal.textual_internals.raw_keys import RawKeys
from tui.text.ago import plural
from tui.text.fit import wrap
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.bridge import Frame
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.widgets.frame.dock import News
from tui.widgets.lines import LinesView
from tui.widgets.terminal import TerminalView

#: Maximum share of the time that is spent on repaints.
_MAX_PAINT_SHARE = 0.25
_BADGES = {"production": (" PRODUCTION ", "bold on_prodbg"), "staging": (" STAGING ", "bold on_stagebg")}


def end_cause(target: ShellTarget, snapshot: Snapshot) -> str:
    """Returns the likely reason why a shell ended unexpectedly, such as ``its container stopped`` or ``worker-1 is
    down``.

    Returns an empty string if the cluster's state shows no reason.
    """
    node, task = snapshot.nodes.get(target.node_id), snapshot.tasks.get(target.task_id)
    if node is not None and node.state == "down":
        return f"{target.node} is down"
    if target.service_id and Kind.SERVICE in snapshot.listed and target.service_id not in snapshot.services:
        return "its service was removed"
    if task is not None and task.is_over:
        return "its task failed" if task.state == "failed" else "its task was shut down"
    container = snapshot.containers.get(target.key.id)
    if container is not None:
        return "" if container.state in ("running", "paused") else "its container stopped"
    gone = target.key.kind is Kind.CONTAINER or (target.service_id in snapshot.tasks_of and task is None)
    return "its container was removed" if gone and target.node_id in ("", snapshot.node_id, *snapshot.links) else ""


class TerminalPage(TextPage):
    """Page that shows an interactive shell in an embedded terminal.

    While the user is browsing the scrollback (``browsing`` is true), keys scroll, search and copy the text instead of
    going to the shell.
    """

    view: TerminalView

    def __init__(self, shell: Shell, emulator: Emulator) -> None:
        view = TerminalView(emulator, send=shell.send, copy=self._copy_selection, id="terminal")
        super().__init__(Location("terminal"), view)
        self.shell, self._emulator = shell, emulator
        self.notice = LinesView(id="notice", margin=1)
        self.browsing = False
        self._prefix_presses: int | None = None
        self._notice: Sequence[Line] = ()
        self._reported = shell.received
        self._end_shown = self._end_reported = shell.end
        self._next_paint = 0.0
        self._timer: asyncio.TimerHandle | None = None
        shell.on_change = self._changed
        self.lay_out(self._regions)

    def compose(self) -> ComposeResult:
        yield from (self.rule, self.view, self.notice)

    def _regions(self, width: int, height: int) -> dict[str, Region]:
        rows = min(len(self._notice), max(0, height - 2))
        return {
            "terminal-rule": Region(0, 0, width, 1),
            "terminal": Region(0, 1, width, max(0, height - 1 - rows)),
            "notice": Region(0, height - rows, width, rows),
        }

    # Called by the dock

    def open(self, location: Location, ctx: RenderContext) -> None:
        self._ctx = ctx
        self.show_state()

    def frame(self, frame: Frame) -> None:
        self._ctx = frame.ctx
        if self.shell.end is not None or frame.changes is None or frame.changes.links:
            self.show_state()

    def on_unmount(self) -> None:
        self.shell.on_change = lambda: None
        if self._timer is not None:
            self._timer.cancel()

    @property
    def interest(self) -> Interest:
        """The cluster data that must be kept up to date for this page.

        While the shell is running, the page needs no data. After the shell has ended, the page needs the state of the
        shell's task or container. It uses that state to explain why the shell ended, and to find the replacement task
        for a new shell.
        """
        target = self.shell.target
        if self.shell.end is None or target.key.kind is Kind.NODE:
            return Interest()
        services = frozenset(filter(None, [target.service_id]))
        return Interest(frozenset() if services else frozenset({Kind.CONTAINER}), services)

    @property
    def tab_name(self) -> str:
        end, target = self.shell.end, self.shell.target
        symbol = sym("ok" if end is None else "ended" if end.code == 0 else "fail")
        place = target.name if target.key.kind is Kind.NODE else f"{target.name} {target.node}".rstrip()
        return f"{symbol} {'' if target.request.tools is None else 'tools '}{place}"

    def news(self) -> News:
        shell, bell = self.shell, self._emulator.take_bell()
        ended, output = shell.end is not self._end_reported, shell.received != self._reported
        self._end_reported, self._reported = shell.end, shell.received
        if bell or (ended and shell.end is not None and shell.end.code != 0):
            return News.ERROR
        return News.ENDED if ended and shell.end is not None else News.OUTPUT if output else News.NONE

    def set_keys(self, prefix_presses: int | None, *, typing: bool) -> None:
        """Updates the shell's cursor and key hints after the keyboard focus has moved.

        ``typing`` says whether key presses now go to this shell.

        As in tmux, a command such as "close tab" is typed after a prefix key. ``prefix_presses`` is how often the
        prefix key must be pressed for a command to reach this tab. ``None`` means that the user must switch to this tab
        first.
        """
        self.view.typing, self._prefix_presses = typing and self.shell.end is None, prefix_presses
        self.show_state()

    def browse(self, on: bool) -> None:
        self.browsing = on
        if not on:
            self.location = replace(self.location, filter="")
            self.view.follow()

    def type(self, event: events.Key | events.Paste) -> None:
        modes = self._emulator.modes
        if self.shell.end is not None:
            self.ui.hint("the shell has ended; keys are ignored")
        elif isinstance(event, events.Paste):
            self.shell.send(encode_paste(event.text, modes))
        elif isinstance(event, RawKeys):
            self.shell.send(encode_raw(event.text, modes))
        else:
            self.shell.send(encode_key(event.key, event.character, modes))
        if self.view.scrolled:
            self.view.follow()
            self._show_rule()

    # Output

    def _changed(self) -> None:
        if not self.ready:
            return
        if self.shell.end is not self._end_shown:
            self.show_state()
            self.ui.call("dock.changed")
        if self._timer is None and self.on_screen:
            delay = self._next_paint - time.monotonic()
            if delay > 0:
                self._timer = asyncio.get_running_loop().call_later(delay, self._paint)
            else:
                self._paint()

    def _paint(self) -> None:
        self._timer, started = None, time.monotonic()
        if self.shell.is_mirrored or not self.app.is_running:
            return
        self.view.update()
        if self.view.scrolled or self.location.filter:
            self._show_rule()
        paint_now(self.screen)
        self._next_paint = started + (time.monotonic() - started) / _MAX_PAINT_SHARE

    def fit_shell(self) -> None:
        """Resizes the shell's TTY to match its pane.

        Does nothing if the pane is hidden, or if the shell is currently attached directly to the user's own terminal.
        """
        if self.view.size.area and not self.shell.is_mirrored:
            self.shell.set_size(*self.view.size)
            self.view.update()
            self.show_state()

    def on_terminal_view_resized(self, message: TerminalView.Resized) -> None:
        message.stop()
        self.fit_shell()

    def on_terminal_view_scrolled(self, message: TerminalView.Scrolled) -> None:
        message.stop()
        self._show_rule()

    def show_state(self) -> None:
        """Draws the title and, if the shell has ended, the reason."""
        shell, key = self.shell, self.ui.keymap
        self._end_shown, notice = shell.end, list[Line]()
        if shell.end is not None:
            cause = end_cause(shell.target, self.ui.cluster.snapshot) if shell.end.unexpected else ""
            text = f"{f'{cause}; ' if cause else ''}{shell.command} {shell.end}"
            style = "strong bold" if shell.end.code == 0 else "err bold"
            notice += [((row, style),) for row in wrap(text, max(20, self.size.width - 2), limit=2)]
            again = "a shell in the new task" if cause and shell.target.service_id else "a new shell"
            lead = f"{key.prefix_label} " * (self._prefix_presses or 0)
            offer = f"{lead}{key.key('dock.shell')} opens {again}   {lead}{key.key('dock.close')} closes this tab"
            notice.append(
                ((offer if self._prefix_presses is not None else f"go to this tab to open {again}", "muted"),)
            )
        if len(notice) != len(self._notice):
            self.relayout()
        self._notice = notice
        self.notice.show(notice, keep=False)
        self._show_rule()

    def title(self, ctx: RenderContext) -> Line:
        badge = _BADGES.get(self.ui.session.mark)
        title = self.shell.target.title
        program = self.shell.target.tools_note or self.shell.command
        return (*((badge, (" ", "")) if badge else ()), (title, ""), (f"  {program}", "muted"))

    def title_counts(self, ctx: RenderContext) -> Line:
        back = f"{plural(self.view.scrolled, 'line')} back" if self.view.scrolled else ""
        state = "   ".join(filter(None, (self.hits, back))) or "{}×{}".format(*self._emulator.size)
        link, target = ctx.snapshot.links.get(self.shell.target.node_id, ctx.snapshot.link), self.shell.target
        is_cut = self.shell.end is None and target.key.kind is not Kind.NODE and link.state is LinkState.STALE
        status = (f"{sym('fail')} not responding", "err bold") if is_cut else (state, "")
        if not self.view.typing:
            return (status,)
        return (status, ("   ", ""), (self.ui.keymap.prefix_label, "strong bold"), (" to leave", ""))

    # The scrollback

    def text(self) -> str:
        return self.view.text()

    def clipboard_text(self) -> str:
        return self.view.selected_text() or self.view.visible_text()

    def file_name(self, ctx: RenderContext) -> str:
        return f"{self.shell.target.name}-shell.txt"

    def _copy_selection(self, text: str) -> None:
        self.ui.copy(text, plural(text.count("\n") + 1, "line") if "\n" in text else plural(len(text), "character"))

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if name == "terminal-select":
            self.view.toggle_selection()
        elif not super().act(name, arguments):
            return False
        self._show_rule()
        return True
