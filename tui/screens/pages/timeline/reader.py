"""Loads a cluster's timeline of incidents in the background, and refreshes it while a page shows it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from typing import Protocol

from msgspec.structs import replace

from backends.history.timeline.incident import Timeline
from backends.model import Key, Kind, LinkState
from backends.state.activity.fold import activities
from backends.state.waiting import wait_until
from backends.util.errors import BackendError
from tui.screens.protocol import PageUi
from tui.screens.tasks import TaskSlot
from tui.widgets.frame import states

#: Seconds between refreshes while the cluster is changing, and while it is idle. A refresh runs commands on the nodes.
MIN_INTERVAL, MAX_INTERVAL = 5.0, 60.0
#: Maximum share of the time that is spent reading.
TIME_SHARE = 0.1


class TimelineParts(Protocol):
    @property
    def timeline(self) -> TimelineReader: ...


class TimelineUi(PageUi, Protocol):
    @property
    def parts(self) -> TimelineParts: ...

    @property
    def on_screen(self) -> bool: ...

    def replay_at(self, at: float, key: Key | None = None) -> None: ...


async def until_loaded(ui: PageUi) -> None:
    cluster, kinds = ui.cluster, frozenset({Kind.NODE, Kind.SERVICE})
    await wait_until(
        cluster, lambda: cluster.snapshot.engine is not None and not states.is_loading(cluster.snapshot, kinds), None
    )


async def readings(
    ui: PageUi,
    since: float,
    until: float,
    *,
    node_logs: bool,
    partial: bool = True,
    on_problem: Callable[[str], object],
) -> AsyncIterator[Timeline]:
    """Loads the cluster's incidents between ``since`` and ``until``. Yields partial timelines as the nodes respond, and
    the complete timeline last.

    If the history saved by ``dnet-tui record`` cannot be opened, passes the error message to ``on_problem`` and
    continues with the other sources.
    """
    from backends.history.timeline.reading import read_timeline

    recording = None
    try:
        recording = await asyncio.to_thread(ui.session.open_recording)
    except BackendError as error:
        on_problem(error.with_hint)
    journal, clock = ui.session.journal, ui.session.clock
    reading = read_timeline(
        ui.cluster,
        since,
        until,
        journal=journal,
        recording=recording,
        node_logs=node_logs,
        partial=partial,
        clock=clock,
    )
    try:
        async with aclosing(reading):
            async for timeline in reading:
                yield timeline
    finally:
        if recording is not None:
            recording.close()


def with_earlier(partial: Timeline, earlier: Timeline) -> Timeline:
    """Adds the incidents of the previously loaded timeline to a timeline that is still loading.

    ``partial`` is the new timeline, for which some nodes have not responded yet. Without the incidents from
    ``earlier``, rows would disappear from the screen during a refresh.
    """
    known = {incident.id: incident for incident in earlier.incidents if incident.start >= partial.since}
    for incident in partial.incidents:
        if not earlier.since <= incident.start <= earlier.until or incident.started_earlier:
            known.setdefault(incident.id, incident)
    incidents = tuple(sorted(known.values(), key=lambda incident: incident.start))
    if partial.since == earlier.since:
        return replace(earlier, incidents=incidents)
    lanes = {lane.key: lane for lane in (*earlier.lanes, *partial.lanes)}
    return replace(partial, incidents=incidents, lanes=tuple(lanes.values()))


class TimelineReader:
    """Loads, caches and refreshes one cluster's timeline of incidents. The timeline page and its subpages share one
    instance.
    """

    def __init__(self, ui: TimelineUi) -> None:
        self._ui = ui
        self.timeline: Timeline | None = None
        self.since = 0.0
        """The Unix time from which incidents are loaded."""
        self.problem = ""
        """Error message from the last attempt to load the timeline; empty if there was no error.

        Also set if the timeline was loaded, but the history saved by ``dnet-tui record`` could not be opened.
        """
        self.is_reading = False
        """Whether the timeline is loading at the user's request. False during automatic refreshes."""
        self._listener: Callable[[], None] | None = None
        self._task = TaskSlot()

    @property
    def now(self) -> float:
        """The latest time that the timeline can show.

        This is the current time for a live cluster, and the end of the recording in a replay.
        """
        session = self._ui.session
        return session.replay.spans[-1][1] if session.replay is not None else session.clock()

    @property
    def is_recorded(self) -> bool:
        """Whether ``dnet-tui record`` has recorded at least part of the timeline's period, so that the user can replay
        that part.
        """
        return self.timeline is not None and bool(self.timeline.recorded)

    def follow(self, listener: Callable[[], None], since: float | None = None) -> None:
        """Keeps the timeline up to date and calls ``listener`` after each update, until ``unfollow`` is called.

        If ``since`` is given, reloads the timeline with that start time.
        """
        self._listener = listener
        if since is not None or not self._task.running:
            self.since, self.is_reading = self.since if since is None else since, True
            self._task.replace(self._ui.start_task(self._run(), "timeline"))

    def unfollow(self, listener: Callable[[], None]) -> None:
        """Stops calling ``listener``, and stops refreshing the timeline. A refresh that is already in progress still
        finishes.
        """
        if self._listener == listener:
            self._listener = None

    async def _run(self) -> None:
        await until_loaded(self._ui)
        if self._ui.cluster.nodes is not None:
            self._ui.cluster.nodes.connect_all()  # loading waits only for nodes that have a connection attempt
        while self._listener is not None:
            started, nodes, activity = time.monotonic(), self._connected(), self._activity()
            if self._ui.on_screen or self.is_reading:
                await self._read()
            if self._ui.session.replay is not None:
                return
            pause = min(max(MIN_INTERVAL, (time.monotonic() - started) / TIME_SHARE), MAX_INTERVAL)
            await self._wait(pause, nodes, activity)

    async def _wait(self, pause: float, nodes: frozenset[str], activity: object) -> None:
        """Waits until the timeline should be refreshed.

        A refresh is due at once if another node connects. It is due after ``pause`` seconds if anything else has
        changed in the cluster. It is always due after ``MAX_INTERVAL`` seconds.

        ``nodes`` and ``activity`` are the results of ``_connected()`` and ``_activity()`` at the last refresh.
        """
        cluster = self._ui.cluster
        if not await wait_until(cluster, lambda: bool(self._connected() - nodes), pause):
            await wait_until(
                cluster, lambda: (self._connected(), self._activity()) != (nodes, activity), MAX_INTERVAL - pause
            )

    def _connected(self) -> frozenset[str]:
        return frozenset(id for id, link in self._ui.cluster.snapshot.links.items() if link.state is LinkState.LIVE)

    def _activity(self) -> object:
        """Returns a value that changes when something happens in the cluster."""
        cluster = self._ui.cluster
        running = sum(service.running for service in cluster.snapshot.services.values())
        news = [
            (one.id, len(one.events)) for one in activities(cluster.events, cluster.snapshot) if one.topic != "exec"
        ]
        return news, running, [known.sentence for known in cluster.snapshot.diagnoses.values()]

    async def _read(self) -> None:
        earlier, problems = self.timeline, list[str]()
        try:
            async for timeline in readings(self._ui, self.since, self.now, node_logs=True, on_problem=problems.append):
                self.timeline = with_earlier(timeline, earlier) if earlier and timeline.pending else timeline
                if timeline.pending:
                    self._notify()
        except BackendError as error:
            problems.append(f"The timeline could not be read: {error.with_hint}")
        except Exception:
            self.problem, self.is_reading = "The timeline could not be read. See the log for details.", False
            self._notify()
            raise
        self.problem, self.is_reading = " ".join(problems), False
        self._notify()

    def _notify(self) -> None:
        if self._listener is not None:
            self._listener()
