"""The interface for reading a recording.

The timeline and the replay use it. All times are Unix times from the clock of the machine that made the recording.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from backends.model import Container, Event, Kind, Node, Service, Snapshot, Task
    from backends.model.load import Load
    from backends.state.alarms import Alarm
    from backends.state.traffic.flow import Traffic


class RecordedHistory(Protocol):
    """Reads a cluster's history from a recording, or from a snapshot file.

    The methods block, and raise ``BackendError`` if the file is damaged.
    """

    @property
    def name(self) -> str:
        """The cluster's name at the time of recording."""

    def spans(self) -> Sequence[tuple[float, float]]:
        """Returns the periods in which the recorder was running and connected, oldest first."""

    def state_at(self, at: float) -> Snapshot:
        """Returns the cluster's state and metrics as of the given time, using the last record up to that time."""

    def events(self, since: float, until: float, limit: int) -> Sequence[Event]:
        """Returns the newest ``limit`` events of a period, oldest first."""

    def adjacent_event(self, at: float, step: int) -> float | None:
        """Returns the time at which the next (``step`` is 1) or previous (``step`` is -1) Docker event was recorded.

        The search starts from ``at``. Returns ``None`` if there is no such event.
        """

    def versions(
        self, kind: Kind, since: float, until: float
    ) -> Sequence[tuple[float, str, Node | Service | Task | Container | None]]:
        """Returns the change history of all objects of one kind, such as all tasks, as (time, ID, object) tuples.

        The list starts with each object as it was at the start of the given period. Every change during the period
        follows. A removal has ``None`` in place of the object.
        """

    def manager_problems(self, since: float, until: float) -> Sequence[tuple[float, str]]:
        """Returns the errors that the recorder got from its swarm manager in a period, as (time, message) pairs.

        The first pair gives the status at the start of the period. Each later pair is a change of status.

        A message says why the manager could not list the swarm's objects, for example because the quorum was lost. An
        empty message means that the manager was working.
        """

    def history(self, name: str, at: float) -> Sequence[Load]:
        """Returns the CPU and memory samples for a graph that ends at the given time, oldest first.

        ``name`` identifies a node or container, as in ``Cluster.history``. A recording has fewer samples than a live
        cluster, so each sample is repeated to fill the graph.
        """

    def traffic_at(self, at: float, by_task: bool) -> Traffic | None:
        """Returns the network connections last recorded before the given time, or ``None`` if there is no such record.

        The connections are grouped by task if ``by_task`` is true, otherwise by service.
        """

    def alarms_at(self, at: float) -> Sequence[Alarm]:
        """Returns the alarms that were active at the given time, and the alarms most recently resolved by then."""

    def last_lines(self, task_id: str) -> Sequence[str] | None:
        """Returns the end of a failed task's log; ``None`` if it was not recorded."""

    def close(self) -> None: ...
