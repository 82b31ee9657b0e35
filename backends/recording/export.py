"""Copies a period of a recording to a snapshot file, which is a recording without side files."""

from __future__ import annotations

import contextlib
import os
import tempfile
from pathlib import Path

from backends.recording import values
from backends.recording.chunks import milliseconds
from backends.recording.database import Database, Level
from backends.recording.errors import RecordingError
from backends.recording.reader import SAMPLE_LIFE, periods


def export_period(source: Path, target: Path, since: float, until: float) -> list[tuple[float, float]]:
    """Writes ``target``, and returns its spans. Writes nothing if there are none. Raises ``RecordingError``.

    The file appears only when it is complete, and replaces an existing one.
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
                _copy_state(recording, copy, spans[0][0], spans[-1][1])
                _copy_streams(recording, copy, first, spans[-1][1])
            os.replace(name, target)
        except OSError as error:
            raise RecordingError(f"{target} cannot be written: {error.strerror}.") from error
    return [(start / 1000, end / 1000) for start, end in spans]


def _copy_state(recording: Database, copy: Database, since: int, until: int) -> None:
    for key_frame in recording.key_frames(since, until):
        copy.query("INSERT INTO key_frames VALUES (?)", max(key_frame, since))
    for stream in values.STATE:
        for _, chunk in periods(recording, stream, since, until):
            copy.insert(stream, Level.FINAL, chunk)


def _copy_streams(recording: Database, copy: Database, since: int, until: int) -> None:
    """Copies events, samples and log lines. The samples that are still valid at ``since`` are copied too."""
    rows = "SELECT id, stream FROM chunks WHERE last >= ? AND first <= ? ORDER BY last, id"
    for id, stream in recording.query(rows, since - SAMPLE_LIFE, until):
        if stream not in values.STATE:
            start = since if stream == values.EVENTS else since - SAMPLE_LIFE
            copy.insert(stream, Level.FINAL, recording.chunk(id).between(start, until))
