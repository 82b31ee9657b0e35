"""Reads a cluster's history from a recording or an exported snapshot file. The content is treated as untrusted."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from operator import attrgetter, itemgetter
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from backends.history.recording import values
from backends.history.recording.chunks import MAX_TIME, REMOVED, Chunk, milliseconds
from backends.history.recording.database import Database
from backends.history.recording.errors import InvalidContent, RecordingError
from backends.history.recording.location import find_recording
from backends.history.recording.metrics import MAX_CONTAINERS, THINNED_INTERVAL, StoredSample, samples_of
from backends.history.recording.values import decode, decode_all
from backends.model import Container, Event, Kind, Node, Service, Snapshot, Task
from backends.model.load import Load
from backends.nodes.metrics.history import LONG, STEP
from backends.state.alarms import Alarm
from backends.state.fold.draft import FIELDS
from backends.state.traffic.flow import Traffic

if TYPE_CHECKING:
    from backends.history.recording.api import RecordedHistory

#: Mappings whose keys are their objects' IDs. The views rely on that, so the stored keys are not used.
_BY_ID = frozenset(
    {*FIELDS.values(), "stacks", "own_configs", "relays", "relays_seen", "relay_networks", "guard_services"}
)
#: Milliseconds for which a sample of metrics or connections stays valid.
SAMPLE_LIFE = 2 * THINNED_INTERVAL
#: Maximum total size of the objects that one call returns, in bytes.
_MAX_RESULT = 256 << 20


def open_recording(path: Path) -> RecordedHistory:
    """Opens a recording, read-only. The result may be used from any thread.

    Raises ``RecordingError`` if the file is not a readable recording.
    """
    return RecordingReader(Database.for_reading(path))


def open_recording_of(state_folder: Path, snapshot: Snapshot) -> RecordedHistory | None:
    """Opens the recorded history of the cluster that ``snapshot`` describes.

    Returns ``None`` if the cluster has no recording. Raises ``RecordingError`` if the recording cannot be read.
    """
    path = find_recording(state_folder, snapshot)
    return open_recording(path) if path else None


class RecordingReader:
    """Implements ``RecordedHistory`` for an SQLite file, which a recorder may still be appending to."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._decoded: dict[str, dict[bytes, Any]] = {}
        """Cache of the objects that were decoded last, by data type and encoded bytes.

        An object that has not changed between two reads is returned as the same instance.
        """
        self._samples: tuple[Sequence[Any], Mapping[str, Sequence[StoredSample]]] = ((), {})
        """Cache of the last metrics read: (the database rows, their samples by node ID)."""
        try:
            with database.transaction():
                self._name = str(database.value("SELECT substr(name, 1, 200) FROM about LIMIT 1") or "")
        except RecordingError:
            database.close()
            raise

    @property
    def name(self) -> str:
        return self._name

    def close(self) -> None:
        self._database.close()

    def spans(self) -> Sequence[tuple[float, float]]:
        with self._database.transaction():
            spans = self._database.times("SELECT first, last FROM spans ORDER BY first")
            ends = [at for span in spans for at in span]
            if ends != sorted(ends):
                raise InvalidContent("its periods overlap")
        return [(first / 1000, last / 1000) for first, last in spans]

    def state_at(self, at: float) -> Snapshot:
        time = milliseconds(at)
        with self._database.transaction():
            key_frames = self._database.key_frames(time, time)
            if not key_frames:
                raise RecordingError("Nothing was recorded at or before that time.", hint="Choose a later time.")
            fields: dict[str, Any] = {}
            for stream, kind in values.SCALARS.items():
                for value in stored_state(self._database, stream, key_frames[0], time).values():
                    fields[stream] = decode(kind, value)
            for stream in values.MAPPINGS.keys() - {values.ALARMS}:
                fields[stream] = MappingProxyType(self._mapping(stream, key_frames[0], time))
            load, containers = {}, 0
            for node_id, samples in self._samples_before(time).items():
                if (node_load := samples[-1].whole()) is not None:
                    load[node_id] = node_load
                    containers += len(node_load.containers)
                    if containers > MAX_CONTAINERS:
                        raise InvalidContent("it has metrics of too many containers")
        return Snapshot(**fields, load=MappingProxyType(load))

    def _mapping(self, stream: str, key_frame: int, time: int) -> dict[Any, Any]:
        key_type, value_type = values.MAPPINGS[stream]
        stored, known = stored_state(self._database, stream, key_frame, time), self._decoded.get(stream, {})
        new = [value for value in stored.values() if value not in known]
        known.update(zip(new, decode_all(value_type, new), strict=True))
        objects = list(map(known.__getitem__, stored.values()))
        self._decoded[stream] = dict(zip(stored.values(), objects, strict=True))
        keys = map(attrgetter("id"), objects) if stream in _BY_ID else decode_all(key_type, stored)
        return dict(zip(keys, objects, strict=True))

    def alarms_at(self, at: float) -> Sequence[Alarm]:
        time = milliseconds(at)
        with self._database.transaction():
            key_frames = self._database.key_frames(time, time)
            alarms: list[Alarm] = [*self._mapping(values.ALARMS, key_frames[0], time).values()] if key_frames else []
        return sorted(alarms, key=lambda alarm: (alarm.resolved_at is None, alarm.resolved_at or alarm.since))

    def events(self, since: float, until: float, limit: int) -> Sequence[Event]:
        with self._database.transaction():
            return stored_events(self._database, milliseconds(since), milliseconds(until), limit)

    def adjacent_event(self, at: float, step: int) -> float | None:
        time, database = milliseconds(at), self._database
        later = "SELECT id, first FROM chunks WHERE stream = ? AND last > ? ORDER BY first"
        earlier = "SELECT id, last FROM chunks WHERE stream = ? AND first < ? ORDER BY last DESC"
        nearest: int | None = None
        with database.transaction():
            for id, bound in database.times(later if step > 0 else earlier, values.EVENTS, time):
                if nearest is not None and step * bound >= step * nearest:
                    break
                times = [recorded for recorded in database.chunk(id).times if step * recorded > step * time]
                nearest = (min if step > 0 else max)(times if nearest is None else [*times, nearest], default=None)
        return None if nearest is None else nearest / 1000

    def versions(
        self, kind: Kind, since: float, until: float
    ) -> Sequence[tuple[float, str, Node | Service | Task | Container | None]]:
        return self._versions(FIELDS[kind], values.MAPPINGS[FIELDS[kind]][1], since, until)

    def manager_problems(self, since: float, until: float) -> Sequence[tuple[float, str]]:
        return [(at, problem or "") for at, _, problem in self._versions("manager_problem", str, since, until)]

    def _versions(self, stream: str, kind: Any, since: float, until: float) -> list[tuple[float, str, Any]]:
        first = milliseconds(since)
        current: dict[bytes, bytes] = {}
        changes, size = Chunk(), 0
        with self._database.transaction():
            for time, key, value in self._entries(stream, first, milliseconds(until), current):
                if current.get(key, REMOVED) != value:
                    current[key] = value
                    changes.add(key, time, value)
                    size += len(value) + 200
                    if size > _MAX_RESULT:
                        raise RecordingError("That period has too many changes.", hint="Try a shorter period.")
            objects = iter(decode_all(kind, filter(None, changes.values)))
            ids = decode_all(str, changes.keys)
        return [
            (since if time == first else time / 1000, id, next(objects) if value else None)
            for time, id, value in zip(changes.times, ids, changes.values, strict=True)
        ]

    def _entries(
        self, stream: str, since: int, until: int, current: Mapping[bytes, bytes]
    ) -> Iterator[tuple[int, bytes, bytes]]:
        """Yields (time, key, value) for each recorded version of an object, in time order.

        ``stream`` selects the type of object, such as ``tasks``.

        If an object in the ``current`` mapping is missing from a key frame, it is yielded with the value ``REMOVED``.
        """
        for start, chunk in periods(self._database, stream, since, until):
            entries = sorted(zip(chunk.times, chunk.keys, chunk.values, strict=True), key=itemgetter(0))
            present = {key for time, key, _ in entries if time == start}
            yield from [(start, key, REMOVED) for key, value in current.items() if value and key not in present]
            yield from entries

    def history(self, name: str, at: float) -> Sequence[Load]:
        time = milliseconds(at)
        with self._database.transaction():
            for node_id, samples in self._samples_before(time).items():
                loads: list[Load] = []
                for index in reversed(range(len(samples))):
                    load = _node_load(samples[index]) if node_id == name else samples[index].container(name)
                    if load is None or len(loads) >= LONG:
                        break
                    # As in ``LoadHistory``, a sample covers all the time since the previous one.
                    steps = (samples[max(index - 1, 0)].time, samples[index].time)
                    loads += [load] * max(1, steps[1] // (1000 * STEP) - steps[0] // (1000 * STEP))
                if loads:
                    return loads[:LONG][::-1]
        return ()

    def _samples_before(self, time: int) -> Mapping[str, Sequence[StoredSample]]:
        """Returns the metrics samples that are recent enough to show at ``time``, by node ID."""
        since, until = self._valid_period(time)
        query = "SELECT id, first, last FROM chunks WHERE stream = ? AND last >= ? AND first <= ? ORDER BY last, id"
        rows = self._database.times(query, values.METRICS, since, until)
        if rows != self._samples[0]:
            self._samples = rows, samples_of(self._database.read([row[0] for row in rows]))
        by_time = attrgetter("time")
        valid = {
            node_id: samples[bisect_right(samples, since - 1, key=by_time) : bisect_right(samples, until, key=by_time)]
            for node_id, samples in self._samples[1].items()
        }
        return {node_id: samples for node_id, samples in valid.items() if samples}

    def _valid_period(self, time: int) -> tuple[int, int]:
        """Returns the (start, end) of the period whose metrics samples are recent enough to show at ``time``.

        It is at most ``SAMPLE_LIFE`` long, and does not extend back across an interruption of the recording.
        """
        spans = self._database.times("SELECT first, last FROM spans WHERE first <= ? ORDER BY first DESC LIMIT 1", time)
        until = min(time, spans[0][1]) if spans else time
        gap = self._database.times("SELECT last FROM spans WHERE last < ? ORDER BY first DESC LIMIT 1", until)
        return max(until - SAMPLE_LIFE, gap[0][0] + 1 if gap else 0), until

    def traffic_at(self, at: float, by_task: bool) -> Traffic | None:
        with self._database.transaction():
            since, until = self._valid_period(milliseconds(at))
            latest = None
            for chunk in self._database.chunks(values.TASK_TRAFFIC if by_task else values.TRAFFIC, since, until):
                latest = next(reversed(chunk.between(since, until).values), latest)
            return decode(Traffic, latest) if latest else None

    def last_lines(self, task_id: str) -> Sequence[str] | None:
        with self._database.transaction():
            chunk = next(self._database.chunks(values.LOG + task_id, 0, MAX_TIME), None)
            return decode(list[str], chunk.values[-1]) if chunk is not None else None


def _node_load(sample: StoredSample) -> Load | None:
    node = sample.node
    return Load(node.cpu / (node.cores or 1), node.memory_used) if node is not None and node.at else None


def stored_state(database: Database, stream: str, key_frame: int, time: int) -> dict[bytes, bytes]:
    """Returns the encoded objects of one type, such as ``tasks``, as they were at ``time``.

    Reading starts at ``key_frame``. This must be the timestamp of the last key frame at or before ``time``.
    """
    state: dict[bytes, bytes] = {}
    for chunk in database.chunks(stream, key_frame, time):
        state.update(chunk.known_at(time))
    return {key: value for key, value in state.items() if value}


def periods(database: Database, stream: str, since: int, until: int) -> Iterator[tuple[int, Chunk]]:
    """Splits a recording into intervals, and yields (start time, entries) for each.

    Each interval starts at a key frame. The first interval is trimmed to start at ``since``.

    The entries begin with all objects that exist at the start time. The changes during the interval follow. ``stream``
    selects the type of object, such as ``tasks``.
    """
    key_frames = database.key_frames(since, until)
    for key_frame, following in zip(key_frames, [*key_frames[1:], until + 1], strict=False):
        start, state, changes = max(key_frame, since), dict[bytes, bytes](), Chunk()
        database.bytes_read = 0
        for chunk in database.chunks(stream, key_frame, following - 1):
            state.update(chunk.known_at(start))
            for key, time, value in zip(chunk.keys, chunk.times, chunk.values, strict=True):
                if start < time < following:
                    changes.add(key, time, value)
        state = {key: value for key, value in state.items() if value}
        times = [start] * len(state) + changes.times
        yield start, Chunk([*state, *changes.keys], times, [*state.values(), *changes.values])


def stored_events(database: Database, since: int, until: int, limit: int) -> list[Event]:
    """Returns the newest ``limit`` events of a period, oldest first."""
    query = "SELECT id, last FROM chunks WHERE stream = ? AND last >= ? AND first <= ? ORDER BY last DESC, id DESC"
    newest: list[tuple[int, bytes]] = []
    size = 0
    for id, last in database.times(query, values.EVENTS, since, until) if limit > 0 else ():
        if len(newest) >= limit:
            newest.sort(key=itemgetter(0))
            del newest[:-limit]
            size = sum(len(value) for _, value in newest)
            if last < newest[0][0]:
                break
        chunk = database.chunk(id).between(since, until)
        newest[:0] = zip(chunk.occurred or chunk.times, chunk.values, strict=True)
        size += chunk.size
        if size > _MAX_RESULT:
            raise RecordingError("That period has too many events.", hint="Try a shorter period.")
    newest.sort(key=itemgetter(0))
    return sorted(values.decode_events(map(itemgetter(1), newest[-limit:])), key=attrgetter("order"))
