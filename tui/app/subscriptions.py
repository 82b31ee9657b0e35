"""Decides which data is fetched for an open cluster."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import TYPE_CHECKING

from textual.timer import Timer

from backends.model import Changes, Key, Kind
from backends.model.api import Interest
from backends.state.findings import held_services
from tui.views.bridge import Frame
from tui.views.tables.interest import ALWAYS

if TYPE_CHECKING:
    from backends.change.stack.drift import StackDrift
    from tui.app.drift import DriftReader
    from tui.app.workspace import Workspace
    from tui.views.logs.last_lines import LastLinesReader
    from tui.views.render import LastLogLines

#: Seconds that the screen must be idle before the backend is told which data to fetch for it, and the longest
#: that a moving cursor may put that off.
WATCH_DELAY, _MAX_DELAY = 0.15, 1.0


class Subscriptions:
    """Tells the cluster what the pages and background tasks need, and reads the details that no snapshot holds.

    Call ``watch_soon`` after changing an attribute.
    """

    def __init__(self, workspace: Workspace) -> None:
        self._workspace = workspace
        self.recorded = Interest()
        """The data that the recording needs."""
        self.located: list[str] = []
        """IDs of the services whose tasks must be loaded because the user is opening a shell in one of them."""
        self.searched: frozenset[Kind] = frozenset()
        """Object types to list on all nodes while a name typed in a ``:`` command is being looked up."""
        self.compared: frozenset[Kind] = frozenset()
        """Object types to keep loaded while this live cluster is being compared with a replay."""
        self._timer: Timer | None = None
        self._deadline = 0.0
        self._last_logs: LastLinesReader | None = None
        self._drift: DriftReader | None = None
        self._reads_causes = self._needs_locks = False

    @property
    def last_logs(self) -> Mapping[str, LastLogLines]:
        return self._last_logs.by_task if self._last_logs else {}

    @property
    def drift(self) -> Mapping[str, StackDrift]:
        return self._drift.by_stack if self._drift else {}

    def stop(self) -> None:
        if self._timer:
            self._timer.stop()
        if self._last_logs:
            self._last_logs.stop()

    def watch_soon(self) -> None:
        if self._timer is None:
            self._deadline = time.monotonic() + _MAX_DELAY
        elif time.monotonic() > self._deadline:
            return
        else:
            self._timer.stop()
        if not self._workspace.is_closed:
            self._timer = self._workspace.screen.set_timer(WATCH_DELAY, self._watch_now)

    def _watch_now(self) -> None:
        self._timer = None
        workspace, parts = self._workspace, self._workspace.parts
        if workspace.is_closed:  # stopping a timer does not recall a callback that is already queued
            return
        interest = workspace.pages.page.interest if workspace.on_screen else Interest(ALWAYS)
        if parts.existing_dock and workspace.on_screen:
            interest = parts.dock.with_needs(interest)
        # Port forwards need the container list, to switch to a container's replacement.
        kinds = self.searched | self.compared | ({Kind.CONTAINER} if parts.forward_count else set())
        if workspace.stack_scope and workspace.stack_scope not in workspace.cluster.snapshot.stacks:
            kinds |= {Kind.CONTAINER}  # only they tell what a Compose project uses
        kinds |= {Kind.CONFIG} if self._needs_locks else set()
        interest = interest.merged(Interest(kinds, frozenset(self.located))).merged(self.recorded)
        if parts.existing_alarms:
            interest = parts.alarms.with_needs(interest)
        if workspace.active_changes.sent:
            interest = parts.change_flow.with_running_changes(interest)
        workspace.cluster.watch(interest)
        if not self._reads_causes and not workspace.is_replay:
            from backends.cluster.causes import CauseReader
            from backends.cluster.storage import watch_data

            self._reads_causes = True
            workspace.start_task(CauseReader(workspace.cluster, lambda: workspace.page.targets).run(), "diagnosis")
            workspace.start_task(watch_data(workspace.cluster), "data")
        if workspace.on_screen:
            self.read_details()

    def read_details(self) -> None:
        """Starts reading the log lines and drift that the page shows, unless the cursor is still moving."""
        if self._needs_locks != bool(held_services(self._workspace.cluster.snapshot)):
            self._needs_locks = not self._needs_locks
            self.watch_soon()
        if self._timer is None and not self._workspace.is_closed:
            self._read_last_logs()
            self.read_drift()

    def retry_failed(self) -> None:
        if self._drift:
            self.read_drift()

    def read_drift(self) -> None:
        """Starts comparing the stacks on screen with their last deploy, unless the cached results are still current."""
        workspace = self._workspace
        location, snapshot = workspace.nav.location, workspace.cluster.snapshot
        if location.view in ("stacks", "revisions", "describe") and workspace.on_screen and not workspace.is_closed:
            shown = [key.id for key in location.scope[-1:] if key.kind is Kind.STACK]
            if self._drift is None and snapshot.own_configs and not workspace.is_replay:
                from tui.app.drift import DriftReader

                self._drift = DriftReader(workspace)
            if self._drift is not None:
                self._drift.request(snapshot.stacks if location.view == "stacks" else shown)

    def _read_last_logs(self) -> None:
        """Starts fetching the last log lines of the selected failed task, or the selected service's latest one."""
        workspace, page = self._workspace, self._workspace.pages.page
        key = page.current_location.cursor or next(iter(page.targets), None)
        if key is None or key.kind not in (Kind.SERVICE, Kind.TASK) or page.pane == "log":
            return
        from tui.views.details.errors import described_failure

        if (task := described_failure(key, workspace.cluster.snapshot, in_slot=workspace.is_replay)) is not None:
            from tui.views.logs.last_lines import LastLinesReader

            if self._last_logs is None:
                fetch = replay.last_lines if (replay := workspace.parts.replay) else None
                self._last_logs = LastLinesReader(workspace.cluster, lambda read: self.show_loaded(read.key), fetch)
            self._last_logs.request(task)

    def show_loaded(self, key: Key) -> None:
        """Redraws an object whose details have arrived. Only a new snapshot causes a redraw by itself."""
        workspace = self._workspace
        workspace.ctx = workspace.render_context()
        if workspace.pages.page.ready and workspace.pages.page.is_attached and workspace.on_screen:
            workspace.pages.page.frame(Frame(workspace.ctx, Changes(keys=frozenset({key}))))
