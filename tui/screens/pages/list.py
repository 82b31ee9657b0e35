"""The page for any list, such as services or nodes: a table, the selected row's details and recent events."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any

from textual.app import ComposeResult
from textual.geometry import Region

from backends.model import Key, Kind, LinkState
from backends.model.api import Interest
from backends.state.secrets import service_id_of
from tui.actions.events import FOLLOWING_VIEWS
from tui.screens.page import Page
from tui.screens.pages.equivalent import CommandReader, copy_command
from tui.screens.panes import regions_of
from tui.text import hints
from tui.text.fit import wrapped
from tui.text.line_edit import LineEdit
from tui.text.span import BLANK, Line
from tui.views.bridge import Frame
from tui.views.details.activity import activity_lines, happened
from tui.views.details.objects import get, short_name
from tui.views.filter import Filter, available_values, cache_texts, compile_filter
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.groups import heading_detail
from tui.views.tables.interest import ADDRESS_COUNT_VIEWS, interest_of, services_without_tasks_read
from tui.views.tables.spec import TableSpec, never
from tui.views.tables.unconnected import coverage_gaps, coverage_note
from tui.widgets.events import EventStrip
from tui.widgets.frame import states, titles
from tui.widgets.frame.layout import Layout, junctions, list_areas, yield_to_list
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule, VLine
from tui.widgets.scrolling import MOVES
from tui.widgets.table import JUMP_GUARD, ResourceTable

#: Seconds between a cursor move and the update of the detail pane, so that a held arrow key does not render every row.
FOLLOW_DELAY = 0.03
#: Lists without an events strip: the events list itself, and lists that events do not concern.
_WITHOUT_EVENTS = frozenset(
    {"capture", "doctor", "events", "drivers", "files", "forwards", "journal", "names", "revisions", "sessions"}
)


class ListPage(Page):
    """Page that shows a table. A single instance is reused for all list views."""

    filterable = True

    def __init__(
        self, location: Location, spec: TableSpec[Any], table_of: Callable[[Location], TableSpec[Any]] | None = None
    ) -> None:
        """Creates a page that shows the table defined by ``spec``.

        The ordinary list views, such as services and nodes, share a single ``ListPage``. That page is given
        ``table_of``, a function that returns the table definition for each view. Subclasses omit this function and
        always show the same table.
        """
        super().__init__(location, "list" if table_of else "")
        self.spec, self._table_of = spec, table_of
        self.table = ResourceTable(spec, location, id="list")
        self.detail = LinesView(id="detail")
        self.strip = EventStrip(id="events")
        self.rule = TitleRule(id="rule")
        self.detail_rule = TitleRule(id="detail-rule")
        self.events_rule = TitleRule(id="events-rule")
        self.line = VLine(id="line")
        self.lay_out(self.regions)
        self.ctx: RenderContext | None = None
        self.edit: LineEdit | None = None
        self._filter: Filter | None = None
        self.stale = False
        """Whether the rows are stale: the engine is disconnected, or the swarm has no leader."""
        self.disconnected = False
        """Whether the connection to the Docker engine is lost, so that no new events arrive."""
        self.shown: Detail | None = None
        self.shown_key: Key | None = None
        self._command = CommandReader(self, self.show_detail)
        self._following = False
        self._events_follow = False
        self._most_rows = 0
        """The most rows that this list has had, so that the panes do not move back and forth."""
        self._unread: frozenset[str] = frozenset()
        self._page_actions |= {
            "mark": self.table.mark,
            "mark-range": self.table.mark_range,
            "clear-marks": self.table.clear_marks,
            "activate": self._activate,
            "events-follow": self._toggle_events_follow,
            "toggle-wide": lambda: self._hint_unless(self.table.toggle_columns(), "all columns are shown"),
            "scroll-right": lambda: self._hint_unless(self.table.more_columns(), "no more columns to the right"),
            "scroll-left": lambda: self._hint_unless(self.table.fewer_columns(), "these are the first columns"),
            "fold": lambda: self._hint_unless(self.table.fold(), "this row is not in a group"),
            "fold-all": lambda: self._hint_unless(self.table.fold(every=True), "this list has no groups"),
            "toggle-flat": lambda: self._hint_unless(self.table.toggle_flat(), "nothing to group in this list"),
            "next-pane": self._other_pane,
            "previous-pane": self._other_pane,
            "copy-command": self._copy_command,
            "copy-with-secrets": self._copy_with_secrets,
        }

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.table
        yield self.line
        yield self.detail_rule
        yield self.detail
        yield self.events_rule
        yield self.strip

    @property
    def idle_actions(self) -> frozenset[str]:
        return frozenset({"list.faults"} if self.table.spec.fault is never else ())

    @property
    def has_events(self) -> bool:
        """Whether the pane with the latest events is shown."""
        return bool(self.pane_layout.events) and self.spec.id not in _WITHOUT_EVENTS

    @property
    def has_detail(self) -> bool:
        """True if the detail pane fits at the current size."""
        shape = self.pane_layout
        return self.spec.detail is not None and bool(shape.detail_width or shape.detail_height or shape.only_detail)

    def regions(self, width: int, height: int) -> dict[str, Region]:
        shape = yield_to_list(self.pane_layout, height, self._most_rows, self.spec.detail_rows)
        areas = list_areas(width, height, shape, shape.events if self.has_events else 0, self.spec.detail is not None)
        if "line" in areas:
            self.line.show(junctions(areas))
        return regions_of(areas)

    def _make_room(self) -> None:
        if (rows := min(self.table.shown + len(self.table.groups), self.app.size.height)) > self._most_rows:
            self._most_rows = rows
            self.relayout()

    # The list

    def show_state(self) -> None:
        """Updates the table's appearance if its data is out of date, still loading or unavailable.

        Outdated rows are dimmed. Placeholder rows appear during loading. If the data is unavailable, a message gives
        the reason, such as that the node is not a manager.
        """
        ctx = self.ctx
        if ctx is None:
            return
        state = states.state_of(ctx.snapshot)
        self.disconnected = state is LinkState.STALE
        self.stale = self.disconnected or states.leaderless(ctx.snapshot, self.spec.id)
        notice = states.notice(ctx, self.spec.id, max(20, self.table.size.width or self.app.size.width))
        if ctx.replay and not notice and not self.is_listed(ctx):
            notice = states.not_recorded(ctx, self.spec.needs)
        self.table.set_state(
            notice=notice, stale=self.stale and not notice, connecting=not notice and not self.is_listed(ctx)
        )

    def is_listed(self, ctx: RenderContext) -> bool:
        """True once all of the list's data has loaded."""
        snapshot = ctx.snapshot
        if self.spec.id == "contexts":
            return True
        return snapshot.engine is not None and (
            all(kind in snapshot.listed for kind in self.spec.needs if snapshot.is_manager or kind is not Kind.SERVICE)
            or any(key.kind is Kind.SERVICE and key.id in snapshot.tasks_of for key in self.location.scope)
        )

    def show_rules(self) -> None:
        """Draws the title bars of the list and of the detail pane."""
        ctx = self.ctx
        if ctx is None:
            return
        left = titles.path(ctx.snapshot, self.location, self.spec.title)
        left = (*left, *titles.filter_part(self.location.filter, self.edit))
        old = titles.as_of(states.read_at(ctx.snapshot, self.spec.id), ctx.now)
        is_loading = ctx.snapshot.engine is None and not self.row_counts[1]
        right = () if self.table.notice or is_loading else old if self.stale else self.title_counts(ctx)
        on_detail = self.screen.focused is self.detail
        self.rule.show(left, right, active=not on_detail, warn=self.stale)
        title = self.shown.title if self.shown else ""
        keys = () if not title else old if self.stale else self._detail_keys()
        self.detail_rule.show(((title, ""),) if title else (), keys, active=on_detail, warn=self.stale)

    @property
    def row_counts(self) -> tuple[int, int]:
        """The number of rows that pass the filters, and the total number of rows. The page title shows both."""
        return self.table.shown, self.table.total

    def title_counts(self, ctx: RenderContext) -> Line:
        """Returns the right end of the title: row counts and sort order."""
        table, (shown, total) = self.table, self.row_counts
        return titles.counts(
            self.spec,
            self.location,
            ctx,
            shown=shown,
            total=total,
            marked=len(table.marks),
            sort=table.sort,
        )

    # The detail

    def _detail_keys(self) -> Line:
        key = self.ui.keymap.key
        describe = [(key("describe"), "describe")] if self.targets else []
        if self.pane_layout.detail_width:
            has_yaml = describe and self.ui.session.replay is None and self.shown_key not in self.table.groups
            return hints.keys(*describe, *([(key("yaml"), "yaml")] if has_yaml else []))
        size = {"normal": "expand", "bigger": "hide", "off": "show"}[self.ui.detail_size]
        if self.pane_layout.only_detail:
            size = "list"
        return hints.keys((key("pane.detail"), size), *describe)

    def _cursor_detail(self, ctx: RenderContext, cells: int) -> Detail:
        key, row = self.table.cursor_key, self.table.cursor_row
        if key is not None and key in self.table.groups:
            return heading_detail(key, ctx, cells)
        return self.spec.detail(row, ctx, cells) if self.spec.detail and row is not None else Detail("", ())

    def show_detail(self) -> None:
        ctx, key = self.ctx, self.table.cursor_key
        if key is None:
            # Otherwise the detail of a removed row would reappear when the screen grows.
            self.shown = self.shown_key = None
            self.detail.show(self._empty_detail(), keep=False)
            return
        if ctx is None or self.spec.detail is None or not self.has_detail:
            return
        cells = max(10, self.detail.text_width)
        content = self._cursor_detail(ctx, cells)
        if content.recreates and self.on_detail:  # only when focused, so that scrolling the list sends no requests
            content = self._cursor_detail(self._command.supply(self.ui, ctx, content.recreates), cells)
        small = self.pane_layout.detail_height and self.ui.detail_size == "normal"
        lines = content.compact if small and content.compact else content.lines
        # Before the pane is laid out, the lines would flash at a width of ten cells.
        self.detail.show(lines if self.detail.text_width else (), keep=key == self.shown_key, stale=self.stale)
        self.shown, self.shown_key = content, key

    def _empty_detail(self) -> tuple[Line, ...]:
        """Returns the lines to show in the detail pane when no row is selected.

        For example, they say that nothing matches the filter.
        """
        if not self.has_detail or not self.table.total:
            return ()
        if self.table.keys:
            return (BLANK, *wrapped(f"{self.table.no_row_reason}.", max(20, self.detail.text_width), "muted"))
        if self.ctx is not None and self.ctx.stack_scope:
            return ()  # the list says what the scope hides
        message = f"Nothing matches /{self.location.filter}." if self.location.filter else "No problems here."
        return (BLANK, ((message, "muted"),))

    # The events

    @property
    def event_subject(self) -> Key | None:
        """The object to which the event pane is limited."""
        follows = self._events_follow and self.location.view in FOLLOWING_VIEWS
        return self.table.cursor_key if follows else None

    @property
    def reported(self) -> Collection[Key]:
        """The objects whose failures the page itself shows, and the event pane therefore omits."""
        return ()

    def show_events(self) -> None:
        """Draws the latest events, newest first."""
        ctx = self.ctx
        if ctx is None or not self.has_events:
            return
        rows = self.strip.size.height or self.pane_layout.events
        width = max(10, self.strip.text_width)
        subject, reported = self.event_subject, {key.id for key in self.reported}
        latest = (
            activity
            for activity in happened(self.ui.cluster.events, ctx.snapshot, subject, ctx.stack_scope, glance=True)
            if (service_id_of(activity.lead) or activity.lead.id) not in reported
            or not (activity.ends or activity.lead.severity == "err")
        )
        self.strip.show(activity_lines(islice(latest, rows), ctx, width), stale=self.disconnected)
        key = self.ui.keymap.key
        follow = key("events.follow") if self.location.view in FOLLOWING_VIEWS else ""
        right = hints.keys((follow, "any row" if subject else "this row"), (key("view.events"), "all events"))
        if self.disconnected:
            right = titles.stream_ended(ctx)
        elif rows > 1 and not subject:
            note = coverage_note(ctx, Location("events"), ", ") if ctx.snapshot.links else ""
            live = "recorded" if ctx.replay else "live"
            live += note
            if note and (gaps := coverage_gaps(ctx)):
                live += f" ({gaps})"
            right = ((live, "muted"), ("   ", "line"), *right)
        title = ((f"Events of {short_name(ctx.snapshot, subject)}", ""),) if subject else titles.events(rows)
        self.events_rule.show(title, right, active=False)

    def _toggle_events_follow(self) -> None:
        if not self.has_events:
            self.ui.hint("the window is too small for the event pane")
            return
        self._events_follow = not self._events_follow
        self.show_events()

    def reload_rows(self) -> None:
        """Rebuilds and redraws the table.

        Pages that load their own rows, such as the list of port forwards, call this when the rows change. Tables of
        Docker objects update automatically.
        """
        if self.ctx is not None:
            self.table.update(self.ctx)
            self.show_all()

    def show_all(self) -> None:
        self.show_state()
        self.show_events()
        self.show_detail()
        self.show_rules()

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        spec = self.table_for(location)
        same = self.ctx is not None and spec is self.spec and location.scope == self.location.scope
        self.location, self.ctx, self.edit = location, ctx, None
        if not same:
            self.spec = spec
            self.shown = self.shown_key = None
            self.table.show(spec, location, ctx)
            self._most_rows = self.table.shown + len(self.table.groups)
            self.relayout()
        else:
            selected = self.table.left_key
            self.table.update(ctx)
            if self.table.sort != (location.sort, location.reverse):
                self.table.sort_by(location.sort, location.reverse)
            if location.cursor is not None and location.cursor != selected:
                self.table.move_to(location.cursor)
        self.table.faults_only(location.faults)
        self._apply_list_filter(location.filter, is_new=location.cursor is None)
        self.show_all()

    def forget_table(self) -> None:
        """Makes the next ``open`` start a new table, without the selection and marks of this one."""
        self.ctx = None

    def unload(self) -> None:
        if not (self.marked or self.table.marks_lost):
            self.ctx = self._filter = self.shown = self.shown_key = None
            self.table.clear(self.spec, self.location)

    def frame(self, frame: Frame) -> None:
        changes = frame.changes
        if (changes is None or changes.links) and self.table_for(self.location) is not self.spec:
            # The engine joined or left a swarm: stacks and Compose projects are different tables.
            self.open(self.location, frame.ctx)
            self.ui.subscriptions.watch_soon()
            return
        self.ctx = frame.ctx
        if changes is None or changes.links or changes.kinds:
            self.show_state()
        log = self.spec.id == "events" and changes is not None and changes.events
        rows = changes is None or changes.keys or changes.kinds or changes.links or log
        if rows:
            self.table.update(frame.ctx, changes)
        if changes is not None and changes.load:
            self.table.update_metrics(frame.ctx, self._filter is not None and bool(self._filter.metrics))
        if changes is None or rows or changes.load:
            self.show_detail()
            self.show_rules()
        if rows:
            self._request_missing_tasks()
        if changes is None or changes.events or changes.links:
            self.show_events()

    def _request_missing_tasks(self) -> None:
        """Requests any Swarm tasks not yet loaded, if this page shows how many IP addresses are in use.

        Each task uses IP addresses, so the count is only right once all tasks are loaded.
        """
        if self.spec.id in ADDRESS_COUNT_VIEWS and self.ctx is not None:
            missing = services_without_tasks_read(self.ctx.snapshot)
            if missing != self._unread:
                self._unread = missing
                self.ui.subscriptions.watch_soon()

    def tick(self, now: float) -> bool:
        if self.ctx is None or not self.spec.shows_ages:
            return False
        before, lines = self.table.rows_rendered, self.detail.lines
        self.ctx = replace(self.ctx, now=now)
        self.table.tick(now)
        self.show_detail()
        return self.table.rows_rendered != before or self.detail.lines != lines

    def adapt(self, shape: Layout) -> None:
        super().adapt(shape)
        self.relayout()
        if shape.only_detail and self.has_detail:
            self.detail.focus()
        elif self.on_detail and not self.has_detail:
            self.table.focus()
        self.call_after_refresh(self.show_all)

    def table_for(self, location: Location) -> TableSpec[Any]:
        return self._table_of(location) if self._table_of else self.spec

    # Queried by the screen

    @property
    def on_detail(self) -> bool:
        return self.screen.focused is self.detail

    @property
    def pane(self) -> str:
        return "detail" if self.on_detail else "list"

    @property
    def current_location(self) -> Location:
        sort, reverse = self.table.sort
        return replace(self.location, cursor=self.table.left_key, sort=sort, reverse=reverse)

    @property
    def targets(self) -> tuple[Key, ...]:
        """The objects that an action applies to: those in the marked rows, or else the one under the cursor.

        Rows that do not stand for a Docker object are skipped.
        """
        subject = self.spec.subject
        if subject is None:
            return () if self._on_unknown_heading else self.table.targets
        rows = [self.table.row_of(key) for key in self.table.targets]
        subjects = [subject(row) for row in rows if row is not None]
        return tuple(dict.fromkeys(key for key in subjects if key is not None))

    @property
    def _on_unknown_heading(self) -> bool:
        key = self.table.cursor_key
        return bool(key and key in self.table.groups and not self.marked and get(self.ui.cluster.snapshot, key) is None)

    @property
    def candidates(self) -> Sequence[Key]:
        return self.table.targets if self.table.marks else self.table.keys

    @property
    def no_target_reason(self) -> str:
        if self._on_unknown_heading:
            return f"press {self.ui.keymap.key('mark.row')} first to mark the containers of this group"
        if self.table.marks:
            return f"{self.table.no_targets_reason}; {self.ui.keymap.key('mark.clear')} clears the marks"
        return self.table.no_targets_reason

    @property
    def skipped_note(self) -> str:
        """A warning such as ``2 marked rows are hidden and will not be changed.``

        Empty unless the list's filter hides rows that the user has marked for a bulk action.
        """
        count = self.table.hidden_marks
        rows = "1 marked row is hidden" if count == 1 else f"{count} marked rows are hidden"
        return f"{rows} and will not be changed." if count else ""

    @property
    def marked(self) -> bool:
        return bool(self.table.marks)

    def unmark(self, keys: Collection[Key]) -> None:
        self.table.unmark(keys)

    @property
    def interest(self) -> Interest:
        snapshot = self.ctx.snapshot if self.ctx else None
        near = (*self.table.nearby, *self.table.marks)
        interest = interest_of(self.spec, self.location, near, self.table.cursor_key, snapshot)
        needs_tasks = self._filter and self._filter.needs_tasks and snapshot and snapshot.is_manager
        return interest.merged(Interest(frozenset({Kind.TASK}))) if needs_tasks else interest

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        is_new = text != self.location.filter
        self.location = replace(self.location, filter=text)
        if self.edit is None and edit is not None:
            self.set_timer(FOLLOW_DELAY, self._prepare_filter)
        self.edit = edit
        error = self._apply_list_filter(text, is_new=is_new)
        self.show_rules()
        if error and edit is None and (self.table.keys or self.pane_layout.only_detail):
            # An empty list shows the error itself.
            self.ui.show_message(error, bad=True)

    def _prepare_filter(self) -> None:
        """Builds the rows' searchable text while the user reaches for the first letter."""
        if self.ctx is not None and self.edit is not None and not self.edit.text:
            cache_texts(self.spec, self.table.rows_shown, self.ctx)

    def _apply_list_filter(self, text: str, *, is_new: bool = False) -> str:
        """Filters the list. Returns the filter's syntax error, if any."""
        before, self._filter = self._filter, compile_filter(text, self.spec)
        compiled, selected = self._filter, self.table.cursor_row
        self.table.filter_by(
            compiled.predicate if compiled else None,
            text,
            lambda rows, ctx: compiled.error or available_values(text, self.spec, rows, ctx),
            within=compiled.broader_predicate(before),
            prefer=compiled.by_name if is_new else lambda row, _: row is selected,
            is_new=is_new,
        )
        return compiled.error

    def focus_pane(self) -> None:
        (self.detail if self.pane_layout.only_detail and self.has_detail else self.table).focus()

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if name in MOVES and self.on_detail:
            self.detail.move(MOVES[name])
        elif name in MOVES and not name.startswith("scroll-"):
            self.table.move(MOVES[name])
        elif name == "save":
            self._save(arguments)
        else:
            return super().act(name, arguments)
        return True

    def note_key(self) -> None:
        self.table.note_key()

    @property
    def is_on_heading(self) -> bool:
        return self.table.cursor_key in self.table.groups

    def _other_pane(self) -> None:
        (self.table if self.on_detail or not self.has_detail else self.detail).focus()

    def one_row(self) -> Any | None:
        """Returns the row for a single-row action: the row the user has marked, or else the row under the cursor.

        If several rows are marked, or no row is available, shows a hint and returns ``None``.
        """
        targets = self.table.targets
        if len(targets) == 1:
            return self.table.row_of(targets[0])
        self.ui.hint(f"only one at a time; {len(targets)} are marked" if targets else self.no_target_reason)
        return None

    def _activate(self) -> None:
        row = self.one_row() if self.spec.id == "contexts" else None
        if row is not None:
            self.ui.call("context", row.name)

    def _copy_command(self) -> None:
        detail = self._cursor_detail(self.ctx, self.size.width) if self.ctx else Detail("", ())
        if detail.recreates:
            copy_command(self.ui, detail.recreates, secrets=False)
        elif detail.command:
            self.ui.copy(detail.command, "the docker command", command=True)
        else:
            self.ui.show_message("There is no docker command for this.", bad=True)

    def _copy_with_secrets(self) -> None:
        if self.one_row() is not None:
            copy_command(self.ui, self.table.targets[0], secrets=True)

    def _save(self, arguments: Sequence[str]) -> None:
        from tui.screens.saving import save_list

        if self.ctx is not None:
            message, bad = save_list(self.table, self.ctx, arguments)
            self.ui.show_message(message, bad=bad)

    # Widget messages

    def on_resource_table_row_highlighted(self, message: ResourceTable.RowHighlighted) -> None:
        """Updates the detail pane shortly after the cursor has moved to another row."""
        message.stop()
        if not self._following:
            self._following = True
            self.set_timer(FOLLOW_DELAY, self._on_cursor_settled)

    def _on_cursor_settled(self) -> None:
        self._following = False
        if self.table.cursor_key != self.shown_key:
            self.show_detail()
        self.show_rules()
        if self._events_follow:
            self.show_events()
        self.ui.cursor_moved()
        if self.table.cursor_key and not self.table.targets:  # the cursor has jumped, so its keys are disabled briefly
            self.set_timer(JUMP_GUARD, self.ui.cursor_moved)

    def on_resource_table_sorted(self, message: ResourceTable.Sorted) -> None:
        message.stop()
        self.location = replace(self.location, sort=message.column, reverse=message.reverse)
        self.show_rules()

    def on_resource_table_counted(self, message: ResourceTable.Counted) -> None:
        message.stop()
        self._make_room()
        self.show_rules()

    def on_descendant_focus(self) -> None:
        """Updates the page when the focus moves between the table and the detail pane.

        The detail pane is redrawn because it loads some of its content only while focused.
        """
        if self.on_detail:
            self.show_detail()
        self.show_rules()
        self.ui.redraw_footer()

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        message.stop()
        self.show_detail()

    def on_event_strip_resized(self, message: EventStrip.Resized) -> None:
        message.stop()
        self.show_events()

    def on_event_strip_clicked(self, message: EventStrip.Clicked) -> None:
        message.stop()
        self.ui.go(Location("events", (self.event_subject,) if self.event_subject else ()))

    def on_title_rule_clicked(self, message: TitleRule.Clicked) -> None:
        """Focuses the pane whose title was clicked. A click on the title of the events pane opens the Events view
        instead.
        """
        message.stop()
        if message.rule is self.events_rule:
            self.ui.go(Location("events", (self.event_subject,) if self.event_subject else ()))
        else:
            (self.detail if message.rule is self.detail_rule else self.table).focus()
