"""Page that follows a service's rolling update: progress, the tasks of each replica, a timeline and events."""

from __future__ import annotations

from dataclasses import replace

from textual.app import ComposeResult
from textual.geometry import Region

from backends.change.rollouts.rollout import Phase, ReplicaStep, Rollout, rollout
from backends.model import Key, Snapshot
from backends.model.api import Interest
from backends.state.recent_rollouts import rollback_start
from backends.util.errors import BackendError
from tui.screens.pages.list import ListPage
from tui.screens.panes import regions_of
from tui.text import hints
from tui.text.span import Line
from tui.views.bridge import Frame
from tui.views.details.rollout.rollout import compact_lines, head_lines
from tui.views.details.rollout.timeline import timeline
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.rollout import AttemptRow, rollout_table
from tui.widgets.frame.dock import News
from tui.widgets.frame.layout import list_areas
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule
from tui.widgets.table import ResourceTable

#: Number of recent events searched for the start of a rollback.
LOOK_BACK = 2000
#: Minimum list height for the full-size timeline.
_FULL_TIMELINE_HEIGHT = 24


def _replica_of(row: AttemptRow) -> tuple[int, str]:
    return row.slot, "" if row.slot else row.node_id


class RolloutPage(ListPage):
    """Page that shows a service's rolling update: a summary, the list of replicas, and a timeline of the update."""

    def __init__(self, location: Location) -> None:
        super().__init__(location, rollout_table(self._run_of))
        self.head = LinesView(id="head", margin=2)
        self.list_rule = TitleRule(id="list-rule")
        self.time_rule = TitleRule(id="time-rule")
        self.time = LinesView(id="time", margin=2)
        self._run: Rollout | None = None
        self._cache_key: tuple[Snapshot | None, int, str] = (None, 0, "")
        """The cluster state, time (in half seconds) and service ID from which the cached rollout progress, ``_run``,
        was computed.
        """
        self._changed_settings: dict[tuple[str, float], tuple[str, ...]] = {}
        """The settings that each update changed, by service ID and start time."""
        self._cursor_placed = False
        self._seen: tuple[object, ...] = ()
        self._replica: tuple[int, str] | None = None
        """The replica under the cursor, identified by its slot or, for a global service, by its node."""

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.head
        yield self.list_rule
        yield self.table
        yield self.line
        yield self.detail_rule
        yield self.detail
        yield self.time_rule
        yield self.time
        yield self.events_rule
        yield self.strip

    # Layout

    @property
    def _small(self) -> bool:
        return not self.pane_layout.detail_width

    def regions(self, width: int, height: int) -> dict[str, Region]:
        """Returns the pane positions, from the top: summary, list of replicas, timeline and events."""
        top = 1 + min(3 if self._small else 6, max(0, height - 4))
        shape = self.pane_layout
        events = min(shape.events, max(1, (height - top) // 4)) if self.has_events else 0
        below = regions_of(list_areas(width, height - top, shape, events))
        regions = {name: region.translate((0, top)) for name, region in below.items()}
        title = regions.pop("rule", None)
        regions["rule"] = Region(0, 0, width, 1)
        regions["head"] = Region(0, 1, width, top - 1)
        table = regions.get("list")
        if title is None or table is None:
            return regions
        if self._small:
            # The column titles take the place of the list's title bar.
            regions["list"] = Region(table.x, table.y - 1, table.width, table.height + 1)
            return regions
        regions["list-rule"] = title
        extra = self._timeline_rows(table.height)
        if extra:
            regions["list"] = Region(table.x, table.y, table.width, table.height - extra - 1)
            regions["time-rule"] = Region(table.x, table.bottom - extra - 1, table.width, 1)
            regions["time"] = Region(table.x, table.bottom - extra, table.width, extra)
            junctions = {0: "┬", regions["time-rule"].y - top: "┤"}
            if "events-rule" in regions:
                junctions[regions["events-rule"].y - top] = "┤"
            self.line.show(junctions)
        elif "events-rule" in regions:
            self.line.show({0: "┬", regions["events-rule"].y - top: "┤"})
        return regions

    def _timeline_rows(self, room: int) -> int:
        """Returns the height of the rolling update's timeline pane, or 0 if it does not fit.

        ``room`` is the number of rows available for the timeline and the replica list together.
        """
        return 10 if room >= _FULL_TIMELINE_HEIGHT else 7 if room >= 17 else 0

    # The rollout

    def _run_of(self, snapshot: Snapshot, service_id: str) -> Rollout | None:
        ctx, cached = self.ctx, self._run
        service = snapshot.services.get(service_id)
        if service is None or ctx is None:
            return None
        if cached is None or self._cache_key != (snapshot, int(ctx.now * 2), service_id):
            self._cache_key = (snapshot, int(ctx.now * 2), service_id)
            rollback_time = None
            if service.update is not None and service.update.state.startswith("rollback"):
                rollback_time = rollback_start(self.ui.cluster.events.tail(LOOK_BACK), service_id)
            cached = self._run = rollout(service, snapshot, ctx.now, rollback_time)
        return cached

    @property
    def _key(self) -> Key | None:
        return self.location.scope[-1] if self.location.scope else None

    @property
    def run(self) -> Rollout | None:
        """The current state of the service's rolling update, or ``None`` if the service does not exist."""
        ctx, key = self.ctx, self._key
        return self._run_of(ctx.snapshot, key.id) if ctx is not None and key is not None else None

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        """Shows the rolling update of the service that the user has navigated to (``location``).

        If ``location.cursor`` is unset, the cursor goes to the first failed replica, or else to the first one being
        updated.
        """
        if location.scope != self.location.scope:
            self._cursor_placed, self._replica = False, None
        self._cursor_placed = self._cursor_placed or location.cursor is not None
        super().open(location, ctx)

    def _place_cursor(self) -> None:
        """Moves the cursor to the first failed replica, or else to the first replica that is being updated.

        This happens only once, as soon as the replicas have loaded.
        """
        if self._cursor_placed or not self.table.keys:
            return
        self._cursor_placed = True
        rows = self.table.rows_shown
        failed = [row for row in rows if row.step in (ReplicaStep.FAILED, ReplicaStep.PENDING)]
        busy = [row for row in rows if row.step in (ReplicaStep.RETRYING, ReplicaStep.STARTING, ReplicaStep.STOPPING)]
        for row in (*failed[:1], *busy[:1])[:1]:
            self.table.move_to(row.key)

    def _stay_on_replica(self) -> None:
        """Keeps the cursor on the same replica when its task is replaced by a new one."""
        row = self.table.cursor_row
        if row is None and self._replica is not None:
            row = next((row for row in reversed(self.table.rows_shown) if _replica_of(row) == self._replica), None)
            if row is not None:
                self.table.follow(row.key)
                self.show_detail()
        if row is not None:
            self._replica = _replica_of(row)

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        if frame.changes is None or frame.changes.keys or frame.changes.kinds or frame.changes.links:
            self._show_summary_and_timeline()

    def tick(self, now: float) -> bool:
        """Updates the timeline and the replica states as time passes. Returns whether the display changed.

        A timer is needed because the engine sends no event when a task's ``--update-monitor`` period ends.
        """
        if self.ctx is None:
            return False
        before, steps = self.time.lines, self._steps()
        self.ctx = replace(self.ctx, now=now)
        if self._steps() != steps:
            self.table.update(self.ctx)
        moved = super().tick(now)
        self._show_summary_and_timeline()
        return moved or self.time.lines != before

    def news(self) -> News:
        run, seen, self._seen = self.run, self._seen, self._steps()
        if seen == self._seen:
            return News.NONE
        if run is None or run.phase is Phase.DONE:
            return News.ENDED
        failed = any(replica.step is ReplicaStep.FAILED for replica in run.replicas)
        return News.ERROR if failed or run.phase not in (Phase.UPDATING, Phase.STARTING) else News.OUTPUT

    def _steps(self) -> tuple[object, ...]:
        run = self.run
        return () if run is None else (run.phase, *(replica.step for replica in run.replicas))

    # Queried by the screen

    @property
    def interest(self) -> Interest:
        base = super().interest
        key = self._key
        return replace(base, services=frozenset({key.id})) if key is not None else base

    # Content

    def show_all(self) -> None:
        super().show_all()
        self._show_summary_and_timeline()

    def show_rules(self) -> None:
        super().show_rules()
        ctx = self.ctx
        if ctx is None:
            return
        if not self._small:
            self.list_rule.show((("Replicas", ""),), self._replicas(ctx), active=False, warn=self.stale)
        key = self.ui.keymap.key
        in_progress = self.run is not None and self.run.phase.in_progress
        keys = hints.keys(
            *([(key("rollout.leave"), "leave it running")] if in_progress else []),
            (key("rollout.rollback"), "roll back"),
        )
        if not self.stale and not self.location.filter and not self.table.notice:
            is_narrow = 0 < self.size.width < 80  # a page that was hidden has no size until the next layout
            self.rule.show(right=() if is_narrow else keys)

    def _replicas(self, ctx: RenderContext) -> Line:
        """Returns the count shown in the replica list's title, such as ``3 by slot`` (3 replicas, sorted by slot)."""
        run = self.run
        if run is None or self.location.filter or self.location.faults or self.table.marks:
            return self.title_counts(ctx)
        return (
            (str(len(run.replicas)), ""),
            ("   by slot" if all(replica.slot for replica in run.replicas) else "   by node", ""),
        )

    def _show_summary_and_timeline(self) -> None:
        ctx, run = self.ctx, self.run
        if ctx is None:
            return
        width = max(20, self.head.text_width)
        if run is None:
            gone: Line = (("The service was removed.", "strong bold"),)
            self.head.show((gone,) if ctx.snapshot.engine is not None else ())
            self.time.show(())
            return
        self._place_cursor()
        changed_settings = self._settings_changed_by(run)
        lines = (compact_lines if self._small else head_lines)(run, ctx, width, changed_settings)
        self.head.show(lines, stale=self.stale)
        self._stay_on_replica()
        height = self.time.size.height
        rows, unit = timeline(run, ctx, max(40, self.time.text_width), height, self._replica) if height else ((), "")
        self.time.show(rows, stale=self.stale)
        self.time_rule.show((("Timeline", ""),), ((unit, ""),) if unit else (), active=False, warn=self.stale)

    @property
    def event_subject(self) -> Key | None:
        return self._key

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        super().on_lines_view_resized(message)
        self._show_summary_and_timeline()

    def on_resource_table_row_highlighted(self, message: ResourceTable.RowHighlighted) -> None:
        super().on_resource_table_row_highlighted(message)
        self._show_summary_and_timeline()

    def _settings_changed_by(self, run: Rollout) -> tuple[str, ...]:
        """Returns the names of the service settings that a rolling update changed, excluding the image.

        The first call starts loading them in the background, and the result is empty until they have loaded. It is also
        empty if the swarm no longer has the service's previous spec.
        """
        if run.service.update is None or not run.service.previous_image:
            return ()
        update = (run.service.id, run.started or 0.0)
        if update not in self._changed_settings:
            self._changed_settings[update] = ()
            self.ui.start_task(self._compare_specs(run.service.key, update), "rollout")
        return self._changed_settings[update]

    async def _compare_specs(self, key: Key, update: tuple[str, float]) -> None:
        from backends.change.service.changes import IMAGE, PLATFORMS, changes

        try:
            document = await self.ui.cluster.inspect(key)
        except BackendError:
            return  # the image change is still shown
        before, after = map(document.get, ("PreviousSpec", "Spec")) if isinstance(document, dict) else (None, None)
        if isinstance(before, dict) and isinstance(after, dict):
            named = (change.label() for change in changes(before, after) if change.path[:3] not in (IMAGE, PLATFORMS))
            self._changed_settings[update] = tuple(dict.fromkeys(named))
            if self.is_mounted and self.display:
                self.show_detail()
                self._show_summary_and_timeline()
