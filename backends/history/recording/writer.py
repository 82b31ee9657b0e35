"""Writes a cluster's history to a recording file.

The code is synchronous, and the caller supplies all times. ``recorder.py`` connects it to a live cluster.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import compress, repeat
from operator import is_not
from pathlib import Path
from typing import Any, Self

from msgspec.structs import replace

from backends.history.recording import compaction, values
from backends.history.recording.chunks import MAX_TIME, MAX_VALUE, REMOVED, Chunk, milliseconds
from backends.history.recording.database import PAGE_SIZE, Database, Level
from backends.history.recording.errors import DamagedRecording, RecordingError, RecordingFull
from backends.history.recording.limits import RecordingLimits
from backends.history.recording.lock import lock_recording
from backends.history.recording.metrics import add_sample
from backends.history.recording.reader import stored_events
from backends.history.recording.redacting import Redactor, redacted_lines
from backends.history.recording.values import encode
from backends.model import Event, Kind, Snapshot
from backends.model.load import NodeLoad
from backends.state.alarms import Alarm
from backends.state.store import identity
from backends.state.traffic.flow import Traffic

#: Rows are merged after this many milliseconds, or bytes before compression.
_MERGE_AFTER, _MERGE_SIZE = 1_200_000, 12 << 20
#: A key frame (a full copy of the state) is written after this many milliseconds, or bytes of changes. This limits how
#: much a replay must read to jump to any time.
_KEY_FRAME_AFTER, _KEY_FRAME_SIZE = 3 * 3_600_000, 16 << 20
#: Milliseconds by which the clock may step back before the recording starts over.
_MAX_STEP_BACK = 900_000
#: Number of stored events loaded after a restart to detect duplicates, since each engine sends its last 256 again.
_REMEMBERED_EVENTS = 20_000
#: Maximum number of events that are kept in memory while the file cannot be written.
_MAX_WAITING_EVENTS = 10_000
_LAST_TIME = "SELECT last FROM spans ORDER BY first DESC LIMIT 1"
_EXTEND_SPAN = "UPDATE spans SET last = ? WHERE first = (SELECT max(first) FROM spans)"
_MISSING = object()

#: Minimum seconds between two stored samples of a node's metrics.
_METRICS_INTERVAL = 25.0
#: Milliseconds between checks that the file can still be read.
_CHECK_AFTER = 60_000


class RecordingWriter:
    """Writes a cluster's history to a recording file, and holds the file's lock. Not thread-safe.

    Secrets are redacted from all data. The data is buffered until ``flush`` or ``close``.

    Any method may raise ``RecordingError``. The buffered state is then lost, which leaves a gap in the recording. The
    writer stays usable: recording resumes with the next ``write``.
    """

    def __init__(
        self,
        path: Path,
        name: str,
        limits: RecordingLimits = RecordingLimits(),  # noqa: B008
        *,
        report: Callable[[str], None] = lambda _: None,
    ) -> None:
        """Locks the recording file at ``path``.

        If the file turns out to be unusable, the writer renames it and starts a new file. It then calls ``report`` with
        a message for the user.
        """
        self.path, self._name, self._limits, self._report = path, name, limits, report
        self._max_growth = limits.size // 16
        """Maximum bytes written between two key frames: 1/16 of the size limit."""
        self._redacted = Redactor()
        self._lock: int | None = lock_recording(path)
        self._database: Database | None = None
        self._inode = self._time = self._clock = self._merged_at = self._checked_at = 0
        self._key_frame = self._unmerged_size = self._changes_size = self._key_frame_size = self._growth = 0
        self._pending: defaultdict[str, Chunk] = defaultdict(Chunk)
        self._recorded_events: set[int] = set()
        self._in_span = False
        self._objects: dict[str, Mapping[Any, Any]] = {}
        self._stored: dict[str, dict[Any, tuple[bytes, bytes]]] = defaultdict(dict)
        """The encoded (key, value) of each object in ``_objects``, used to detect changes."""
        self._loads: dict[str, NodeLoad] = {}
        self._taken = 0.0
        self._as_of: tuple[object, Mapping[Any, float]] = (None, {})

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def open(self) -> Database:
        """Opens the file if it is not open yet. A damaged file is renamed, and a new one is created.

        The other methods call this when needed.
        """
        if self._database is None:
            try:
                return self._open()
            except DamagedRecording as error:
                self._set_aside("damaged", str(error))
                return self._open()
        return self._database

    def _open(self) -> Database:
        if self._lock is not None and not os.fstat(self._lock).st_nlink:  # the user has deleted the recordings
            removed, self._lock = self._lock, lock_recording(self.path)
            os.close(removed)
        database = Database.for_writing(self.path, self._redacted(self._name), shared=True)
        try:
            database.pragma(
                f"wal_autocheckpoint = {min(256, self._max_growth // 4 // PAGE_SIZE + 1)}", "journal_size_limit = 0"
            )
            with database.transaction():
                self._time = max((at for (at,) in database.times(_LAST_TIME)), default=0)
                self._recorded_events = set(map(identity, stored_events(database, 0, MAX_TIME, _REMEMBERED_EVENTS)))
            compaction.delete_oldest(database, 0, self._target_size)  # the limit may have been lowered
            database.pragma(f"max_page_count = {(self._limits.size - 3 * self._max_growth // 2) // PAGE_SIZE}")
            self._inode = _inode(self.path)
        except RecordingError:
            database.close()
            raise
        self._database = database
        return database

    @property
    def _target_size(self) -> int:
        """The size in bytes to which the recording file is trimmed.

        The target is below the size limit, to leave room for new rows and for SQLite's write-ahead log. Trimming itself
        needs such room, because the log grows by as much data as is deleted.
        """
        return self._limits.size - 3 * self._max_growth // 2 - min(2 * self._max_growth, 16_000_000)

    def write(
        self, at: float, snapshot: Snapshot, events: Iterable[Event] = (), alarms: Sequence[Alarm] | None = None
    ) -> None:
        """Records the cluster's state and metrics, and the Docker events since the previous call.

        ``at`` is the timestamp to record. If ``alarms`` is ``None``, the recorded alarms stay unchanged.

        The recording is continuous from one call to the next. To leave a gap, call ``interrupt`` in between.
        """
        self._redacted.note(snapshot.services)
        try:
            with self._recovering():
                self._write_state(at, snapshot, alarms)
        except RecordingError:
            self.keep_events(at, events)
            raise
        self._add_events(events, self._time)
        if self._unmerged_size > _MERGE_SIZE or self._time - self._merged_at > _MERGE_AFTER:
            self.flush()

    def _write_state(self, at: float, snapshot: Snapshot, alarms: Sequence[Alarm] | None) -> None:
        time = self._monotonic(milliseconds(at))
        is_key_frame = not self._in_span or (time > self._time and self._needs_key_frame(time))
        if is_key_frame:
            self._flush()
            time = max(time, self._time + 1)
            compaction.close_key_frame(self.open())
        self._time = time
        for stream, objects in self._mappings(snapshot, alarms):
            for key, value in self._changes(stream, objects):
                if not is_key_frame:
                    self._changes_size += self._add(stream, key, value)
        if is_key_frame:
            self._write_key_frame()
        self._add_metrics(snapshot.load)

    def _monotonic(self, clock: int) -> int:
        """Converts the system time to a recording time that never goes backwards. Both are in milliseconds.

        If the system clock is set back, the recording time advances at half speed until the clock catches up. If the
        clock is set back by more than ``_MAX_STEP_BACK``, a new recording file is started.
        """
        self.open()
        if self._time - clock > _MAX_STEP_BACK:
            self._flush()
            minutes = (self._time - clock) // 60_000
            self._set_aside("earlier", f"{self.path} has entries {minutes} minutes ahead of the system clock.")
            self.open()
        passed, self._clock = max(0, clock - self._clock) if self._clock else 0, clock
        return clock if clock >= self._time else self._time + passed // 2

    def _needs_key_frame(self, time: int) -> bool:
        return (
            time - self._key_frame > min(_KEY_FRAME_AFTER, self._limits.seconds * 1000 / 24)
            or self._changes_size > max(_KEY_FRAME_SIZE, self._key_frame_size)
            or self._growth > self._max_growth
        )

    def _mappings(self, snapshot: Snapshot, alarms: Sequence[Alarm] | None) -> Iterator[tuple[str, Mapping[Any, Any]]]:
        if snapshot.as_of is not self._as_of[0]:  # the views need it only for services, and it changes with each event
            self._as_of = snapshot.as_of, {key: at for key, at in snapshot.as_of.items() if key[0] is Kind.SERVICE}
        if abs(snapshot.taken - self._taken) >= 1:  # it also changes with each event
            self._taken = snapshot.taken
        for stream in values.SCALARS:
            yield stream, {"": self._taken if stream == "taken" else getattr(snapshot, stream)}
        for stream in values.MAPPINGS:
            if stream != values.ALARMS:
                yield stream, self._as_of[1] if stream == "as_of" else getattr(snapshot, stream)
        if alarms is not None:
            yield values.ALARMS, {(*alarm.id, alarm.since): alarm for alarm in alarms}

    def _changes(self, stream: str, objects: Mapping[Any, Any]) -> Iterator[tuple[bytes, bytes]]:
        """Yields the encoded (key, value) of each object that was added, changed or removed since the previous call.

        ``stream`` names the type of the objects, such as ``tasks``. A removed object has the value ``REMOVED``.
        """
        before, stored = self._objects.get(stream, {}), self._stored[stream]
        if objects is before:
            return
        self._objects[stream] = objects
        for id in [
            *compress(objects, map(is_not, objects.values(), map(before.get, objects, repeat(_MISSING)), strict=False))
        ]:
            if id in stored and objects[id] == before[id]:
                continue
            key, old = stored.get(id) or (encode(self._redacted(id)), REMOVED)
            value = self._encoded(objects[id])
            stored[id] = key, value
            if value != old:
                yield key, value
        if len(stored) > len(objects):
            for id in stored.keys() - objects.keys():
                yield stored.pop(id)[0], REMOVED

    def _encoded(self, value: object) -> bytes:
        """Redacts and encodes a value for the recording.

        Returns the marker ``REMOVED`` instead if the result exceeds ``MAX_VALUE`` bytes, because such a large value
        could not be read back.
        """
        data = encode(self._redacted(value))
        return data if len(data) <= MAX_VALUE else REMOVED

    def _add(self, stream: str, key: bytes, value: bytes) -> int:
        self._pending[stream].add(key, self._time, value)
        self._unmerged_size += len(key) + len(value)
        return len(key) + len(value)

    def _write_key_frame(self) -> None:
        database, time = self.open(), self._time
        self._key_frame = self._merged_at = time
        self._key_frame_size = self._changes_size = self._unmerged_size = self._growth = 0
        with database.transaction():
            for stream, stored in self._stored.items():
                entries = stored.values()
                chunk = Chunk([key for key, _ in entries], [time] * len(entries), [value for _, value in entries])
                database.insert(stream, Level.MERGED, chunk)
                self._key_frame_size += chunk.size
            database.query("INSERT INTO key_frames VALUES (?)", time)
            database.query(_EXTEND_SPAN if self._in_span else "INSERT INTO spans VALUES (?1, ?1)", time)
        if not self._in_span:
            self._in_span, self._loads = True, {}
        self._prune(database)

    def _add_metrics(self, loads: Mapping[str, NodeLoad]) -> None:
        for node_id in sorted(loads.keys() | self._loads.keys()):
            load, last = loads.get(node_id), self._loads.get(node_id)
            if load is None:
                del self._loads[node_id]
            elif last and load.problem == last.problem and abs(load.at - last.at) < _METRICS_INTERVAL:
                continue
            else:
                self._loads[node_id] = load
                load = replace(self._redacted(replace(load, containers={})), containers=load.containers)
                self._unmerged_size += 40 * len(load.containers)
            add_sample(self._pending[values.METRICS], node_id, self._time, load)

    def keep_events(self, at: float, events: Iterable[Event]) -> None:
        """Buffers Docker events in memory while the recording file cannot be written.

        The events are stored once writing resumes. If the buffer fills up, the oldest events are dropped.
        """
        self._add_events(events, max(self._time, milliseconds(at)))
        waiting = self._pending[values.EVENTS]
        if len(waiting.keys) > _MAX_WAITING_EVENTS:
            self._pending[values.EVENTS] = waiting.select(range(len(waiting.keys))[-_MAX_WAITING_EVENTS // 2 :])

    def _add_events(self, events: Iterable[Event], time: int) -> None:
        for event in map(self._redacted, events):
            key, value = values.encode_event(event)
            if identity(event) not in self._recorded_events and len(value) <= MAX_VALUE:
                self._pending[values.EVENTS].add(key, time, value)
                self._pending[values.EVENTS].occurred.append(min(time, milliseconds(event.at)))
                self._unmerged_size += len(value)

    def write_traffic(self, traffic: Traffic, *, by_task: bool) -> None:
        """Records the cluster's network connections, with the timestamp of the latest call to ``write``.

        ``by_task`` is true if the connections are grouped by task rather than by service.
        """
        if self._in_span:
            self._add(values.TASK_TRAFFIC if by_task else values.TRAFFIC, b"", self._encoded(traffic))

    def write_last_lines(self, task_id: str, lines: Sequence[str], environment: Sequence[str] = ()) -> None:
        """Records the last log lines of a failed task.

        ``environment`` holds the task's environment variables and command line. Any secret that appears in
        ``environment`` is redacted from the log lines.
        """
        known = self._redacted.secrets(self._objects.get("tasks", {}).get(task_id))
        value = encode(redacted_lines(lines, environment, known))
        if self._in_span and len(value) <= MAX_VALUE:
            self._add(values.LOG + task_id, b"", value)

    def interrupt(self) -> None:
        """Starts a gap in the recording. The gap lasts from the previous call to ``write`` until the next call."""
        self.flush()
        self._in_span = False

    def flush(self) -> None:
        """Commits the buffered data, and deletes old data to stay within the age and size limits."""
        with self._recovering():
            self._flush()
            if self._database is not None and self._in_span:
                if self._time - self._checked_at > _CHECK_AFTER:
                    self._check()
                if self._unmerged_size > _MERGE_SIZE or self._time - self._merged_at > _MERGE_AFTER:
                    compaction.merge_fresh(self._database)
                    self._merged_at, self._unmerged_size = self._time, 0
                    self._prune(self._database)
                elif compaction.used_bytes(self._database) > self._target_size:
                    self._prune(self._database)

    def _flush(self) -> None:
        if self._database is None or not self._in_span:
            return
        if _inode(self.path) != self._inode:
            raise RecordingError(f"{self.path} was removed or replaced.")
        with self._database.transaction():
            for stream, chunk in self._pending.items():
                level = Level.FINAL if stream.startswith(values.LOG) else Level.FRESH
                self._growth += self._database.insert(stream, level, chunk)
            self._database.query(_EXTEND_SPAN, self._time)
        self._pending.clear()

    def _check(self) -> None:
        """Checks that the recording file is still readable.

        Opens a new SQLite connection, because the page cache of the writer's own connection would hide damage.
        """
        self._checked_at = self._time
        with contextlib.closing(Database.for_reading(self.path, by_writer=True)) as reader, reader.transaction():
            reader.times(_LAST_TIME)

    def _prune(self, database: Database) -> None:
        compaction.delete_oldest(database, self._time - int(self._limits.seconds * 1000), self._target_size)
        compaction.thin(database, self._time)

    @contextlib.contextmanager
    def _recovering(self) -> Iterator[None]:
        try:
            yield
        except RecordingError as error:
            self._pending = defaultdict(Chunk, {values.EVENTS: self._pending[values.EVENTS]})
            self._in_span = False
            if isinstance(error, DamagedRecording):
                self._set_aside("damaged", str(error))
            elif _inode(self.path) != self._inode:
                self._close_file()
            elif isinstance(error, RecordingFull) and self._database is not None:
                self._make_room(self._database, error)
            raise

    def _make_room(self, database: Database, error: RecordingFull) -> None:
        """Deletes the oldest recorded data after a write has failed for lack of space.

        Does nothing if the disk is nearly full, since the cause may then be the disk rather than the recording's size
        limit.
        """
        with contextlib.suppress(RecordingError, OSError):
            if shutil.disk_usage(self.path.parent).free > self._limits.size:
                error.hint = "If this goes on, the size limit is too low for this cluster: raise record.max_size."
                compaction.delete_oldest(database, 0, compaction.used_bytes(database) - 1)

    def _set_aside(self, suffix: str, reason: str) -> None:
        """Renames an unusable recording file to make way for a new recording, and tells the user.

        ``suffix`` is appended to the file's name. An existing file with the resulting name is overwritten, so that
        renamed recordings cannot fill the disk.
        """
        self._close_file()
        aside = self.path.with_name(f"{self.path.name}.{suffix}")
        try:
            for side in ("-wal", "-shm"):
                Path(f"{aside}{side}").unlink(missing_ok=True)
                with contextlib.suppress(FileNotFoundError):
                    os.replace(f"{self.path}{side}", f"{aside}{side}")
            os.replace(self.path, aside)
        except OSError as error:
            raise RecordingError(f"{reason} It cannot be renamed: {error.strerror}.", hint="Remove it.") from error
        self._report(f"{reason} It was renamed to {aside.name}, and a new recording begins.")

    def _close_file(self) -> None:
        if self._database is not None:
            self._database.close()
        self._database, self._in_span = None, False

    def close(self) -> None:
        """Commits what is buffered, and releases the lock."""
        try:
            self.flush()
        finally:
            self._close_file()
            if self._lock is not None:
                os.close(self._lock)
                self._lock = None


def _inode(path: Path) -> int:
    try:
        return path.stat().st_ino
    except OSError:
        return 0
