"""Merged logs of containers, tasks, services and stacks."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from operator import attrgetter

from textual.app import ComposeResult
from textual.timer import Timer

from backends.model import Key, Kind
from backends.model.api import Interest, LogLine, LogOptions
from backends.util.escapes import strip
from backends.util.wording import listing
from tui.screens.pages.text import TextPage
from tui.text.ago import number, plural
from tui.text.bar import BarItem
from tui.text.line_edit import LineEdit
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.bridge import Frame
from tui.views.details.machines.access import is_stale
from tui.views.details.objects import name_of
from tui.views.locations import Location
from tui.views.logs.buffer import LogBuffer
from tui.views.logs.feed import LogFeed
from tui.views.logs.fields import level
from tui.views.logs.flags import parse_log_flags
from tui.views.logs.outages import Outages
from tui.views.logs.render import LogDisplayOptions, column, format_for_file, labels, stamp
from tui.views.logs.sources import log_keys, replica, replicas, services_of
from tui.views.render import RenderContext
from tui.widgets.bar import Bar
from tui.widgets.frame.dock import News
from tui.widgets.log import LogView

#: Seconds between repaints of a busy log.
REPAINT_INTERVAL = 0.1
#: Seconds to wait after the last key before searching the log.
SEARCH_DEBOUNCE = 0.12
#: Start points that ``T`` cycles through, as in k9s: (label, seconds back, lines back).
SINCE: tuple[tuple[str, float | None, int | None], ...] = (
    ("last 1,000 lines", None, 1000),
    ("last minute", 60, None),
    ("last 5 min", 300, None),
    ("last 15 min", 900, None),
    ("last 30 min", 1800, None),
    ("last hour", 3600, None),
    ("from the beginning", None, None),
)
#: Maximum number of new lines of a hidden log that are searched for errors at a time.
_NEWS_LINES = 1000
_STREAM = attrgetter("scope", "others", "since", "log_flags")
_UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


class LogsPage(TextPage):
    """Page that streams the logs of one or more services, tasks or containers.

    Leaving the page closes the log streams and drops their lines. Returning to it opens new ones.
    """

    TITLE = "Logs"
    view: LogView

    def __init__(self, location: Location) -> None:
        super().__init__(location, LogView(id="log"))
        self.status = Bar(base="on_bg", id="status")
        self._feeds: dict[Key, LogFeed] = {}
        self._outages: Outages | None = None
        self._due = False
        self._seen = (0, False)
        """(number of log lines received, whether the log had ended) as of the last call of ``news``, which uses it to
        detect new output.
        """
        self._search_timer: Timer | None = None
        self._times, self._wrap, self._raw = True, True, False
        self._flags = parse_log_flags((), 0.0)

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.view
        yield self.status

    @property
    def buffer(self) -> LogBuffer:
        return self.view.buffer

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        changed = _STREAM(location) != _STREAM(self.location) or not self._feeds
        self.location, self._ctx = location, ctx
        if changed:
            self._flags = parse_log_flags(location.log_flags, self.ui.session.clock())
            if given := self._flags.given:
                self._times |= "--timestamps" in given
                self._wrap |= "--no-trunc" in given
                self._raw = "--raw" in given
            self._restart()
        self.set_filter(location.filter)
        if location.only_hits:
            self.buffer.show(only_hits=True)
            self._paint()

    def close(self) -> None:
        for feed in self._feeds.values():
            feed.stop()
        self._feeds.clear()
        self._outages = None
        self.view.show(LogBuffer())

    def on_unmount(self) -> None:
        self.close()

    def frame(self, frame: Frame) -> None:
        self._ctx = frame.ctx
        if frame.changes is None or frame.changes.kinds & {Kind.TASK, Kind.SERVICE, Kind.NODE, Kind.CONTAINER}:
            self._follow()
            self._paint_soon()

    def tick(self, now: float) -> bool:
        self._show_status()
        return False

    def news(self) -> News:
        buffer, (seen, had_ended) = self.buffer, self._seen
        ended = bool(self._feeds) and all(feed.over for feed in self._feeds.values())
        self._seen, count = (buffer.received, ended), min(buffer.received - seen, len(buffer), _NEWS_LINES)
        fresh = (buffer[at] for at in range(len(buffer) - count, len(buffer)))
        if any(isinstance(line, LogLine) and level(strip(line.text)) == "err" for line in fresh):
            return News.ERROR
        return News.ENDED if ended and not had_ended else News.OUTPUT if count > 0 else News.NONE

    # The stream

    @property
    def _since(self) -> tuple[str, float | None, int | None]:
        return self.location.since or (self._flags.label, None, self._flags.options.tail)

    @property
    def targets(self) -> tuple[Key, ...]:
        return (*self.location.scope[-1:], *self.location.others)

    def _restart(self) -> None:
        self.close()
        self._outages = Outages(self.ui.cluster, self.buffer)
        self._follow()
        self._paint()

    def _follow(self) -> None:
        """Starts following any logs that are not followed yet, such as the log of a service newly added to a stack."""
        snapshot = self.ui.cluster.snapshot
        sources = log_keys(snapshot, self.targets)
        _, back, lines = self._since
        since = None if back is None else self.ui.session.clock() - back
        options = self._flags.options
        if self.location.since:
            options = LogOptions(tail=lines, since=since, details=options.details)
        for key in sources:
            if key not in self._feeds:
                name = name_of(snapshot, key) if sources != self.targets[:1] else ""
                feed = LogFeed(
                    self.ui.cluster, key, options, self.buffer, self._paint_soon, name=name, outages=self._outages
                )
                self._feeds[key] = feed
                feed.start()

    def on_resize(self) -> None:
        self._paint_soon()

    def _paint_soon(self) -> None:
        if not self._due and self.is_mounted:
            self._due = True
            self.set_timer(REPAINT_INTERVAL, self._paint)

    def _paint(self) -> None:
        self._due = False
        ctx = self._ctx
        if ctx is None or not self.targets or not self.is_mounted:
            return
        narrow = self.size.width < 120
        several = len(self._feeds) != 1 or self.targets[0].kind not in (Kind.TASK, Kind.CONTAINER)
        services = {source: key.id for key, feed in self._feeds.items() for source in feed.sources}
        source_labels = labels(ctx.snapshot, self.buffer.sources, narrow, services) if several else {}
        self._hide()
        self.view.look = LogDisplayOptions(
            times=self._times,
            wrap=self._wrap,
            sources=source_labels,
            source_width=column(source_labels, self.size.width),
            narrow=narrow,
            ascii=ctx.ascii,
            raw=self._raw,
        )
        self.view.update()
        self._show_rule()
        self._show_status()

    # Queried by the screen

    @property
    def current_location(self) -> Location:
        return replace(self.location, only_hits=self.buffer.only_hits)

    @property
    def pane(self) -> str:
        return "log"

    @property
    def interest(self) -> Interest:
        return Interest(services=services_of(self.ui.cluster.snapshot, (*self.location.scope, *self.location.others)))

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        """Searches the log for ``text``.

        While the user is typing (``edit`` is given), the search runs only when the typing pauses. Once the text is
        submitted, the view jumps to a match.
        """
        entered = self._edit is not None and edit is None
        if self._search_timer is not None:
            self._search_timer.stop()
        self.view.typing = edit is not None
        if edit is not None:
            self.location, self._edit = replace(self.location, filter=text), edit
            self._show_rule()
            self._search_timer = self.set_timer(SEARCH_DEBOUNCE, partial(super().set_filter, text, edit))
            return
        super().set_filter(text)
        if entered and text and not self.view.current:
            self.view.step(1)
            self._show_rule()

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        match name:
            case "logs-follow":
                self.view.toggle_follow()
            case "logs-wrap":
                self._wrap = not self._wrap
            case "logs-time":
                self._times = not self._times
            case "logs-matching":
                self._toggle_matching()
            case "logs-since":
                self._set_since(arguments)
            case "logs-source":
                self._next_source()
            case "logs-sources":
                self._choose_sources()
            case "logs-raw":
                self._raw = not self._raw
            case "logs-mark":
                self.buffer.add_note(f"mark {stamp(time.time(), self.view.look).strip()}", "accent")
            case "logs-clear":
                self.buffer.clear()
            case _:
                handled = super().act(name, arguments)
                self._show_status()  # in the same frame as the move; `Followed` arrives one frame later
                return handled
        self._paint()
        return True

    # Actions

    def _toggle_matching(self) -> None:
        if not self.buffer.search:
            self.ui.hint("Search with / first; then F shows only matches.")
            return
        self.buffer.show(only_hits=not self.buffer.only_hits)
        self.ui.cursor_moved()

    def _set_since(self, arguments: Sequence[str]) -> None:
        if not arguments:
            at = SINCE.index(self._since) if self._since in SINCE else -1
            since = SINCE[(at + 1) % len(SINCE)]
            key = self.ui.keymap.key("logs.since") or ":since"
            self.ui.hint(f"showing {since[0]}; {key} changes the range, or type :since 2h")
        elif arguments[0] == "all":
            since = SINCE[-1]
        else:
            text = arguments[0].lower()
            value, unit = text[:-1], text[-1:]
            if unit not in _UNITS or not value.isdigit() or not int(value):
                self.ui.show_message(f"Invalid duration {arguments[0]}: use 90s, 5m, 2h, 1d or all.", bad=True)
                return
            since = (f"last {value} {unit if unit != 'm' else 'min'}", float(int(value) * _UNITS[unit]), None)
        self.location = replace(self.location, since=since)
        self.ui.cursor_moved()
        only_hits = self.buffer.only_hits
        self._restart()
        if self.location.filter:
            self.view.search(self.location.filter)
            self.buffer.show(only_hits=only_hits)

    @property
    def replicas(self) -> Mapping[str, str]:
        """Maps each replica in this log, such as ``web.3``, to the ID of its newest task or container."""
        return replicas(self.ui.cluster.snapshot, self._feeds, self.buffer.sources)

    @property
    def selected_replicas(self) -> frozenset[str]:
        """Names of the replicas that are shown; empty for all."""
        return self.location.replicas

    def select_replicas(self, names: frozenset[str]) -> None:
        """Shows only the given replicas, or all if ``names`` is empty."""
        self.location = replace(self.location, replicas=names)
        self.ui.cursor_moved()
        self._paint()

    def _hide(self) -> None:
        """If the user has selected some replicas, hides the log lines of all other replicas.

        Replicas are selected by name, such as ``web.3``. A selection therefore still applies after Swarm replaces the
        task.
        """
        snapshot, hidden = self.ui.cluster.snapshot, frozenset[str]()
        if self.selected_replicas:
            hidden = frozenset(
                source for source in self.buffer.sources if replica(snapshot, source) not in self.selected_replicas
            )
        if hidden != self.buffer.hidden:
            self.buffer.show(hidden=hidden)

    def _next_source(self) -> None:
        """Switches the log to the next replica's lines. After the last replica, shows all replicas again."""
        order = ["", *self.replicas]
        if len(order) < 3:
            self.ui.hint("These logs come from only one container.")
            return
        current = next(iter(self.selected_replicas)) if len(self.selected_replicas) == 1 else ""
        following = order[(order.index(current) + 1) % len(order)] if current in order else ""
        self.select_replicas(frozenset({following} if following else ()))

    def _choose_sources(self) -> None:
        from tui.screens.log_sources import LogSourcesDialog

        self.ui.open_dialog(LogSourcesDialog(self.ui, self))

    def text(self) -> str:
        return "".join(format_for_file(line, self.view.look) + "\n" for line in self.buffer.lines())

    def clipboard_text(self) -> str:
        """Returns the newest log lines, at most one screenful."""
        return "\n".join(strip(line.text) for line in self.buffer.lines()[-max(self.view.size.height, 1) :])

    def file_name(self, ctx: RenderContext) -> str:
        more = f"-and-{len(self.location.others)}-more" if self.location.others else ""
        return f"{name_of(ctx.snapshot, self.location.scope[-1])}{more}.log"

    # Title and status bar

    def title_counts(self, ctx: RenderContext) -> Line:
        parts = [self.hits, "only matches" if self.buffer.only_hits else "", self.buffer.search.problem]
        shown = (
            next(iter(self.selected_replicas))
            if len(self.selected_replicas) == 1
            else f"{len(self.selected_replicas)} replicas"
        )
        parts += [f"only {shown}" if self.selected_replicas else "", self._since[0]]
        return (("   ".join(filter(None, parts)), ""),)

    def _show_status(self) -> None:
        feeds, ctx = self._feeds.values(), self._ctx
        if not feeds or ctx is None or self._outages is None:
            return
        end_reason = (
            ""
            if not all(feed.over for feed in feeds)
            else next(iter(feeds)).over
            if len(feeds) == 1
            else "all logs ended"
        )
        containers = filter(None, map(ctx.snapshot.containers.get, (key.id for key in self._feeds)))
        unresponsive = {container.node_id for container in containers if is_stale(container.node_id, ctx)}
        names = listing(sorted(map(ctx.snapshot.node_name, unresponsive | self._outages.missing.keys())))
        if any(feed.lost for feed in feeds):
            state: Line = ((f"{sym('changing')} connection lost, retrying", "chg"),)
        elif any(feed.waiting for feed in feeds):
            state = (
                (f"{sym('changing')} loading", "chg"),
                (f", but no response from {names}" if names else "", "warn"),
            )
        elif all(feed.unreadable for feed in feeds) and not self.buffer.received:
            state = ((f"{sym('look')} unreadable", "warn"),)
        elif self._since[1] and not self.buffer.received:
            key = self.ui.keymap.key("logs.since") or ":since"
            state = ((f"no lines in the {self._since[0]}", ""), (f"   {key} goes further back", "muted"))
        elif end_reason:
            state = ((f"{sym('ended')} {end_reason}", "muted"),)
        elif self.view.follow and names:
            state = ((f"{sym('look')} following, except {names}", "warn"),)
        elif self.view.follow:
            state = ((sym("ok"), "ok"), (" following", ""))
        else:
            state = ((f"{sym('look')} paused", "warn"), ("   s or G to follow", "muted"))
        rate = f"{plural(round(sum(feed.rate() for feed in feeds)), 'line')}/s"
        # At 80 columns, the rate does not fit beside the key hint and the oldest timestamp.
        parts = [] if end_reason or (not self.view.follow and self.size.width < 100) else [rate]
        # `stored` also counts the marker lines that the user inserted.
        parts.append(f"{plural(min(self.buffer.stored, self.buffer.received), 'line')} buffered")
        if self.buffer.dropped:
            parts[-1] = f"last {parts[-1]}"
        oldest = self.buffer[0] if len(self.buffer) else None
        if isinstance(oldest, LogLine) and oldest.time is not None:
            parts.append(f"since {stamp(oldest.time, LogDisplayOptions(narrow=True))}")
        if self.buffer.skipped:
            parts.append(f"{number(self.buffer.skipped)} skipped")
        self.status.show([BarItem((("  ", ""), *state)), BarItem((("   " + "   ".join(parts), "muted"),))])

    def on_log_view_followed(self, message: LogView.Followed) -> None:
        """Updates the status when the view starts or stops following the end of the log."""
        message.stop()
        self._show_status()
