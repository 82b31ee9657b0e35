"""Keeps a recording small.

Merges small database rows, downsamples old metrics, and deletes data beyond the age and size limits.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from backends.history.recording import metrics, values
from backends.history.recording.chunks import Chunk, joined
from backends.history.recording.database import PAGE_SIZE, Database, Level

#: Milliseconds after which samples of metrics and network connections are downsampled ("thinned").
THIN_AFTER = 24 * 3_600_000
#: Maximum groups of rows downsampled per call, so that a backlog after a long pause does not delay the recording.
_THIN_AT_ONCE = 6


def merge_fresh(database: Database) -> None:
    """Merges the small chunks of data that were recorded recently into larger chunks, separately for each data type.

    Each chunk is one database row. Small chunks compress badly and are slow to read.
    """
    with database.transaction():
        streams = database.query("SELECT DISTINCT stream FROM chunks WHERE level = ?", int(Level.FRESH))
    for (stream,) in streams:
        with database.transaction():
            _rewrite(database, _rows(database, stream, Level.FRESH), stream, Level.MERGED)


def close_key_frame(database: Database) -> None:
    """Compresses the last key frame together with the changes that were recorded after it.

    Merging the database rows saves space, because a changed object compresses to a few bytes when it is stored next to
    its previous version.
    """
    merge_fresh(database)
    for stream in values.STATE:
        with database.transaction():
            _rewrite(database, _rows(database, stream, Level.MERGED), stream, Level.FINAL)


def thin(database: Database, now: int) -> None:
    for stream, thinned in (
        (values.METRICS, metrics.thinned),
        (values.TRAFFIC, _last_of_each_interval),
        (values.TASK_TRAFFIC, _last_of_each_interval),
    ):
        with database.transaction():
            rows = "FROM chunks WHERE level = ? AND stream = ? AND last"
            old = f"SELECT DISTINCT last {rows} < ? ORDER BY last LIMIT {_THIN_AT_ONCE}"
            for (last,) in database.query(old, int(Level.MERGED), stream, now - THIN_AFTER):
                ids = database.query(f"SELECT id {rows} = ? ORDER BY id", int(Level.MERGED), stream, last)
                _rewrite(database, [id for (id,) in ids], stream, Level.FINAL, thinned)


def _last_of_each_interval(chunk: Chunk) -> Chunk:
    return chunk.select([*{time // metrics.THINNED_INTERVAL: index for index, time in enumerate(chunk.times)}.values()])


def _rows(database: Database, stream: str, level: Level) -> list[int]:
    query = "SELECT id FROM chunks WHERE level = ? AND stream = ? ORDER BY last, id"
    return [id for (id,) in database.query(query, int(level), stream)]


def _rewrite(
    database: Database, ids: Collection[int], stream: str, level: Level, change: Callable[[Chunk], Chunk] | None = None
) -> None:
    whole = joined(database.read(list(ids)))
    for id in ids:
        database.query("DELETE FROM chunks WHERE id = ?", id)
    database.insert(stream, level, change(whole) if change else whole)


def used_bytes(database: Database) -> int:
    with database.transaction():
        return int(database.value("PRAGMA page_count")) * PAGE_SIZE


def delete_oldest(database: Database, before: int, size: int) -> None:
    """Deletes the oldest data of a recording until the recording is within its age and size limits.

    ``before`` is the cutoff time: older data is deleted. ``size`` is the maximum size in bytes.

    Each step deletes one key frame and the changes that follow that key frame. The newest key frame is always kept.
    """
    while True:
        too_large = used_bytes(database) > size
        with database.transaction():
            oldest = [at for (at,) in database.times("SELECT at FROM key_frames ORDER BY at LIMIT 2")]
            if len(oldest) < 2 or not (too_large or oldest[0] < before):
                return
            database.query("DELETE FROM chunks WHERE last < ?", oldest[1])
            database.query("DELETE FROM key_frames WHERE at < ?", oldest[1])
            database.query("DELETE FROM spans WHERE last < ?", oldest[1])
            database.query("UPDATE spans SET first = ? WHERE first < ?", oldest[1], oldest[1])
