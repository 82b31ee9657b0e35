"""The parts of a workspace that are imported and created on first use, to keep start-up fast."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

    from backends.operations.port_forwards import Forwards
    from backends.state.findings import Finding
    from tui.app.alarms import AlarmWatcher
    from tui.app.dock.dock import Dock
    from tui.app.reaching import NodeReach
    from tui.app.replay import ReplayControls
    from tui.app.workspace import Workspace
    from tui.screens.change.flow import ChangeFlow
    from tui.screens.copies import Copies, Copy
    from tui.screens.pages.timeline.reader import TimelineReader


class Parts:
    """Reading a part creates it. The ``existing_`` attributes are ``None`` until then."""

    def __init__(self, workspace: Workspace) -> None:
        self._workspace = workspace
        self.existing_dock: Dock | None = None
        self.existing_alarms: AlarmWatcher | None = None
        self._forwards: Forwards | None = None
        self._copies: Copies | None = None
        self.unfinished: dict[Path, str] = {}
        """The titles of the interrupted changes that were found, by the files of their records."""

    @cached_property
    def change_flow(self) -> ChangeFlow:
        from tui.screens.change.flow import ChangeFlow

        return ChangeFlow(self._workspace, self._workspace.active_changes)

    @cached_property
    def timeline(self) -> TimelineReader:
        from tui.screens.pages.timeline.reader import TimelineReader

        return TimelineReader(self._workspace)

    @cached_property
    def node_reach(self) -> NodeReach | None:
        from tui.app.reaching import NodeReach

        nodes = self._workspace.cluster.nodes
        return NodeReach(self._workspace, nodes) if nodes is not None else None

    @cached_property
    def replay(self) -> ReplayControls | None:
        if self._workspace.session.replay is None:
            return None
        from tui.app.replay import ReplayControls

        return ReplayControls(self._workspace, self._workspace.session.replay)

    @property
    def alarms(self) -> AlarmWatcher:
        from tui.app.alarms import AlarmWatcher

        if self.existing_alarms is None and self._workspace.is_replay:
            from tui.app.replay import RecordedAlarms

            self.existing_alarms = RecordedAlarms(self._workspace)
        self.existing_alarms = self.existing_alarms or AlarmWatcher(self._workspace)
        return self.existing_alarms

    def first_seen(self, finding: Finding) -> float | None:
        return self.existing_alarms.state.first_seen(finding) if self.existing_alarms else None

    def unfinished_titles(self) -> list[str]:
        """A record's file is removed when its change is finished, undone or discarded, also by another process."""
        return [title for path, title in self.unfinished.items() if path.exists()]

    @property
    def forwards(self) -> Forwards:
        from backends.operations.port_forwards import Forwards

        self._forwards = self._forwards or Forwards(self._workspace.cluster)
        return self._forwards

    @property
    def copies(self) -> Copies:
        from tui.screens.copies import Copies

        self._copies = self._copies or Copies(self._workspace)
        return self._copies

    @property
    def dock(self) -> Dock:
        from tui.app.dock.dock import Dock

        self.existing_dock = self.existing_dock or Dock(self._workspace)
        return self.existing_dock

    @property
    def forward_count(self) -> int:
        return len(self._forwards.open) if self._forwards else 0

    @property
    def running_copies(self) -> Sequence[Copy]:
        return self._copies.running if self._copies else ()

    def stop(self) -> None:
        """Ends the port forwards and alarms."""
        if self._forwards:
            self._forwards.close()
        if self.existing_alarms:
            self.existing_alarms.close()

    async def cancel_copies(self) -> None:
        if self._copies:
            await self._copies.close()
