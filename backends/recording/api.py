"""The protocol through which the timeline and the replay read a recording. Times are by the recorder's clock."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from backends.model import Container, Event, Kind, Node, Service, Snapshot, Task
    from backends.model.load import Load
    from backends.state.alarms import Alarm
    from backends.traffic.flow import Traffic


class RecordedHistory(Protocol):
    """Reads a recording or a snapshot file. The methods block, and raise ``BackendError`` for a damaged file."""

    @property
    def name(self) -> str:
        """The cluster's name at the time of recording."""

    def spans(self) -> Sequence[tuple[float, float]]:
        """Returns the periods in which the recorder was running and connected, oldest first."""

    def state_at(self, at: float) -> Snapshot:
        """Returns the last state recorded at or before ``at``, including its metrics."""

    def events(self, since: float, until: float, limit: int) -> Sequence[Event]:
        """Returns the newest ``limit`` events of a period, oldest first."""

    def adjacent_event(self, at: float, step: int) -> float | None:
        """Returns the nearest time after (``step`` 1) or before (-1) ``at`` whose state includes another event."""

    def versions(
        self, kind: Kind, since: float, until: float
    ) -> Sequence[tuple[float, str, Node | Service | Task | Container | None]]:
        """Returns (time, ID, object) for the objects at ``since`` and each later change. ``None`` means removed."""

    def manager_problems(self, since: float, until: float) -> Sequence[tuple[float, str]]:
        """Returns (time, ``Snapshot.manager_problem``) at ``since`` and for each later change."""

    def history(self, name: str, at: float) -> Sequence[Load]:
        """Returns what ``Cluster.history`` would have returned at ``at``, in the recording's resolution."""

    def traffic_at(self, at: float, by_task: bool) -> Traffic | None:
        """Returns the connections last recorded before ``at``; ``None`` if there are none."""

    def alarms_at(self, at: float) -> Sequence[Alarm]:
        """Returns the alarms that were active at ``at``, and the most recently resolved ones."""

    def last_lines(self, task_id: str) -> Sequence[str] | None:
        """Returns the end of a failed task's log; ``None`` if it was not recorded."""

    def close(self) -> None: ...
