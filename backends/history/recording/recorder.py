"""Records a live cluster's history to an SQLite file.

It changes nothing in the cluster: it subscribes to state changes and reads logs. A worker thread writes the file.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import NamedTuple

from backends.history.recording.errors import NewerRecording, RecordingError
from backends.history.recording.last_lines import LastLinesFetcher
from backends.history.recording.limits import RecordingLimits
from backends.history.recording.location import link_managers, recording_path
from backends.history.recording.writer import RecordingWriter
from backends.model import Changes, Event, LinkState, Snapshot
from backends.model.api import Interest
from backends.nodes.cluster_api import Cluster
from backends.state.alarms import RULES, Alarm, Alarms, Rule, advance
from backends.state.fold.draft import FIELDS
from backends.state.fold.inputs import LOCAL_KINDS, SWARM_KINDS
from backends.state.traffic.flow import Traffic
from backends.state.waiting import wait_until

#: The data that must be fetched and kept current while a cluster is recorded.
RECORDED = Interest(kinds=frozenset(FIELDS), alarm_load=True, traffic=True)
#: Seconds between commits. A crash loses at most this much data.
COMMIT_INTERVAL = 2.0
#: Changes within this many seconds are recorded as one.
RESOLUTION = 0.1
#: Seconds between samples of the network connections, grouped by service (``False``) and by task (``True``).
_TRAFFIC_INTERVALS = {False: 60.0, True: 300.0}
#: Seconds before the first sample of the connections, to give the nodes time to report them.
_FIRST_TRAFFIC = 10.0
#: Seconds to wait for the initial lists of Docker objects before recording starts without them.
_LISTING_TIMEOUT = 5.0
#: A pause of more than this many seconds, as when the machine was suspended, is recorded as an interruption.
_MAX_PAUSE = 30.0
#: Seconds between attempts while the file cannot be written.
_RETRY_DELAY = 5.0
#: Maximum number of states buffered in memory while the disk is slow. Further changes are merged into the last one.
_MAX_MOMENTS = 100


class _Captured(NamedTuple):
    at: float
    snapshot: Snapshot | None
    """The cluster's state; ``None`` marks the start of an interruption in the recording."""
    events: Sequence[Event] = ()
    alarms: Sequence[Alarm] | None = None


@dataclass(slots=True)
class _Commit:
    moments: list[_Captured] = field(default_factory=list)
    traffic: dict[bool, Traffic] = field(default_factory=dict)
    logs: list[tuple[str, Sequence[str], Sequence[str]]] = field(default_factory=list)


class ClusterRecorder:
    """Records a live cluster's state, events, metrics and alarms to a file.

    ``on_start`` is called with the file's path whenever recording to a file begins. That happens at the start, and when
    the engine joins or leaves a swarm. The callback must make the cluster fetch the data listed in ``RECORDED``.

    ``on_notice`` is called with messages for the user. They report that writing has failed or resumed, or that a
    damaged recording was renamed.
    """

    def __init__(
        self,
        cluster: Cluster,
        state_folder: Path,
        name: str,
        limits: RecordingLimits,
        *,
        rules: tuple[Rule, ...] = RULES,
        on_start: Callable[[Path], None] = lambda _: None,
        on_notice: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._cluster, self._folder, self._name, self._limits = cluster, state_folder, name, limits
        self._on_start, self._on_notice = on_start, on_notice
        self._alarms = Alarms(rules=rules)
        self._batch = _Commit()
        self._seen_events = self._alarm_events = 0
        self._captured_at = 0.0
        """When the cluster's state was last captured; 0 while the engine is disconnected."""
        self._traffic_at: dict[bool, float] = {}
        self._writer: RecordingWriter | None = None
        self._problem = ""

    async def run(self) -> None:
        """Records until cancelled.

        Raises ``RecordingError`` if the recording file cannot be used, for example because another recorder has locked
        it.
        """
        loop = asyncio.get_running_loop()
        await wait_until(self._cluster, lambda: _is_identified(self._cluster.snapshot), None)
        with ThreadPoolExecutor(1, "recorder") as thread:
            try:
                while True:
                    path = recording_path(self._folder, self._cluster.snapshot)
                    await loop.run_in_executor(thread, self._open, path, partial(self._notify, loop))
                    self._on_start(path)
                    await wait_until(self._cluster, lambda: _is_listed(self._cluster.snapshot), _LISTING_TIMEOUT)
                    await self._record(path, thread)
            finally:
                await asyncio.shield(loop.run_in_executor(thread, self._close, self._batch))

    async def _record(self, path: Path, thread: ThreadPoolExecutor) -> None:
        """Records to ``path`` until the cluster's ID changes, which happens if the engine joins or leaves a swarm."""
        loop = asyncio.get_running_loop()
        fetcher = LastLinesFetcher(self._cluster, lambda *log: self._batch.logs.append(log))
        with contextlib.ExitStack() as stack:
            stack.callback(self._cluster.subscribe(fetcher.on_changes))
            stack.callback(self._cluster.subscribe(self._on_changes))
            stack.callback(loop.create_task(fetcher.run(), name="last lines").cancel)
            linked: object = None
            while recording_path(self._folder, snapshot := self._cluster.snapshot) == path:
                if snapshot.nodes is not linked:
                    await loop.run_in_executor(thread, link_managers, path, snapshot)
                    linked = snapshot.nodes
                self._sample()
                batch, self._batch = self._batch, _Commit()
                try:
                    if notice := await asyncio.shield(loop.run_in_executor(thread, self._store, batch)):
                        self._on_notice(notice)
                    await asyncio.sleep(_RETRY_DELAY if self._problem else COMMIT_INTERVAL)
                except asyncio.CancelledError:
                    self._capture()
                    raise
        self._batch = _Commit()

    def _on_changes(self, _: Changes) -> None:
        self._capture()

    def _capture(self, alarms: Sequence[Alarm] | None = None) -> None:
        snapshot, now, moments = self._cluster.snapshot, time.time(), self._batch.moments
        is_live = snapshot.link.state is LinkState.LIVE
        if self._captured_at and (not is_live or now - self._captured_at > _MAX_PAUSE):
            moments.append(_Captured(now, None))
        self._captured_at = now if is_live else 0.0
        if not is_live:
            return  # new events stay in ``cluster.events``, and are recorded after reconnecting
        log = self._cluster.events
        events, self._seen_events = log.after(self._seen_events), log.total
        last = moments[-1] if moments else None
        if last and last.snapshot and (last.at // RESOLUTION == now // RESOLUTION or len(moments) > _MAX_MOMENTS):
            events, alarms = [*moments.pop().events, *events], last.alarms if alarms is None else alarms
        moments.append(_Captured(now, snapshot, events, alarms))

    def _sample(self) -> None:
        """Captures the cluster's current state, together with its alarms and network connections.

        This runs periodically, because alarms and connections are too expensive to compute after every change.
        """
        cluster, now = self._cluster, time.time()
        if cluster.snapshot.link.state is LinkState.LIVE:
            events, self._alarm_events = cluster.events.after(self._alarm_events), cluster.events.total
            self._alarms = advance(self._alarms, cluster.snapshot, events, now)
            for by_task, interval in _TRAFFIC_INTERVALS.items():
                if time.monotonic() >= self._traffic_at.setdefault(by_task, time.monotonic() + _FIRST_TRAFFIC):
                    self._traffic_at[by_task] = time.monotonic() + interval
                    self._batch.traffic[by_task] = cluster.traffic.traffic(cluster.snapshot, now, tasks=by_task)
        else:
            self._traffic_at.clear()
        self._capture(self._alarms.listed)

    # These run in the worker thread.

    def _notify(self, loop: asyncio.AbstractEventLoop, text: str) -> None:
        loop.call_soon_threadsafe(self._on_notice, text)

    def _open(self, path: Path, report: Callable[[str], None]) -> None:
        self._close(_Commit())
        self._writer = RecordingWriter(path, self._name, self._limits, report=report)
        try:
            self._writer.open()
        except NewerRecording:
            raise
        except RecordingError:
            pass  # the first write tries again, and reports it

    def _store(self, batch: _Commit) -> str:
        """Writes and commits the buffered data. Returns a message for the user when writing fails or resumes."""
        writer, before = self._writer, self._problem
        if writer is None:
            return ""
        moments = iter(batch.moments)
        try:
            for at, snapshot, events, alarms in moments:
                if snapshot is None:
                    writer.interrupt()
                else:
                    writer.write(at, snapshot, events, alarms)
            for by_task, traffic in batch.traffic.items():
                writer.write_traffic(traffic, by_task=by_task)
            for log in batch.logs:
                writer.write_last_lines(*log)
            writer.flush()
        except RecordingError as error:
            for moment in moments:
                writer.keep_events(moment.at, moment.events)
            self._problem = f"{error} {error.hint or 'Recording resumes when it can be written again.'}"
        else:
            self._problem = "" if batch.moments else before
        return "" if self._problem == before else self._problem or f"Recording to {writer.path} has resumed."

    def _close(self, batch: _Commit) -> None:
        if self._writer is not None:
            self._store(batch)
            with contextlib.suppress(RecordingError):
                self._writer.close()
            self._writer = None


def _is_identified(snapshot: Snapshot) -> bool:
    return snapshot.link.state is LinkState.LIVE and snapshot.engine is not None


def _is_listed(snapshot: Snapshot) -> bool:
    """Returns whether the initial lists of Docker objects have loaded from the manager and all connected nodes.

    Recording waits for these lists. Otherwise a replay would show existing objects as newly created.
    """
    managed = SWARM_KINDS if snapshot.is_manager and not snapshot.manager_problem else frozenset()
    states = {node_id: link.state for node_id, link in snapshot.links.items()} | {snapshot.node_id: LinkState.LIVE}
    local = {(kind, node_id) for kind in LOCAL_KINDS for node_id, state in states.items() if state is LinkState.LIVE}
    is_connecting = LinkState.CONNECTING in states.values()
    return not is_connecting and managed <= snapshot.listed.keys() and local <= snapshot.listed_on.keys()
