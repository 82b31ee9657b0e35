"""Exports a period of a recording to a single, self-contained SQLite file, for ``dnet-tui snapshot``."""

from __future__ import annotations

import contextlib
import os
import tempfile
from pathlib import Path

from backends.history.recording import values
from backends.history.recording.chunks import milliseconds
from backends.history.recording.database import Database, Level
from backends.history.recording.errors import RecordingError
from backends.history.recording.reader import SAMPLE_LIFE, periods


def export_period(source: Path, target: Path, since: float, until: float) -> list[tuple[float, float]]:
    """Copies a time range of the recording file ``source`` to the new file ``target``.

    ``since`` and ``until`` are the start and end of the range, in seconds since the epoch.

    Returns the (start, end) of each recorded period within the range. If nothing was recorded in the range, no file is
    written. An existing target file is replaced atomically. Raises ``RecordingError``.
    """
    with contextlib.ExitStack() as stack:
        recording = stack.enter_context(contextlib.closing(Database.for_reading(source)))
        stack.enter_context(recording.transaction(timed=False))
        first, last = milliseconds(since), milliseconds(until)
        overlapping = "SELECT max(first, ?1), min(last, ?2) FROM spans WHERE last >= ?1 AND first <= ?2 ORDER BY first"
        spans = recording.times(overlapping, first, last)
        if not spans:
            return []
        try:
            handle, name = tempfile.mkstemp(prefix=".dnet-tui-snapshot-", dir=target.parent)
            os.close(handle)
            stack.callback(Path(name).unlink, missing_ok=True)
            about = str(recording.value("SELECT name FROM about") or "")
            copy = Database.for_writing(Path(name), about, shared=False)
            with contextlib.closing(copy), copy.transaction():
                for span in spans:
                    copy.query("INSERT INTO spans VALUES (?, ?)", *span)
                _copy(recording, copy, first, spans[0][0], spans[-1][1])
            os.replace(name, target)
        except OSError as error:
            raise RecordingError(f"{target} cannot be written: {error.strerror}.") from error
    return [(start / 1000, end / 1000) for start, end in spans]


def _copy(recording: Database, copy: Database, since: int, first: int, last: int) -> None:
    """Copies a time range of a recording into another database.

    The range starts at the time ``first`` and ends at the time ``last``. For Docker events it starts at the time
    ``since``, which may be earlier. All times are in milliseconds.
    """
    for key_frame in recording.key_frames(first, last):
        copy.query("INSERT INTO key_frames VALUES (?)", max(key_frame, first))
    tasks: set[bytes] = set()
    for stream in values.STATE:
        for _, chunk in periods(recording, stream, first, last):
            copy.insert(stream, Level.FINAL, chunk)
            tasks.update(chunk.keys if stream == "tasks" else ())
    # To show the state at ``first``, also copy the metrics from just before it, and the earlier logs of its tasks.
    sampled = max(first - SAMPLE_LIFE, recording.value("SELECT max(first) FROM spans WHERE first <= ?", first))
    starts = {values.EVENTS: since, **dict.fromkeys((values.METRICS, values.TRAFFIC, values.TASK_TRAFFIC), sampled)}
    starts |= {values.LOG + task_id: 0 for task_id in values.decode_all(str, tasks)}
    for stream, start in starts.items():
        for id in recording.rows(stream, start, last):
            copy.insert(stream, Level.FINAL, recording.chunk(id).between(start, last))
