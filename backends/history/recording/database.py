"""The SQLite file of a recording: its schema, safe ways to open it, and access to its rows."""

from __future__ import annotations

import contextlib
import os
import sqlite3
import stat
import threading
import time
from collections.abc import Iterator, Sequence
from enum import IntEnum
from pathlib import Path
from typing import Any

from backends.history.recording.chunks import MAX_CHUNK, MAX_TIME, Chunk, packed, unpacked
from backends.history.recording.errors import (
    DamagedRecording,
    InvalidContent,
    NewerRecording,
    RecordingError,
    RecordingFull,
)
from backends.history.recording.lock import require_local_recorder

#: The version of the format, stored as ``user_version``.
FORMAT = 1
#: The letters ``dnet``, stored as ``application_id``.
_APPLICATION_ID = 0x646E6574
_SCHEMA = (
    "CREATE TABLE about (name TEXT NOT NULL)",
    "CREATE TABLE spans (first INTEGER PRIMARY KEY, last INTEGER NOT NULL)",
    "CREATE TABLE key_frames (at INTEGER PRIMARY KEY)",
    "CREATE TABLE chunks (id INTEGER PRIMARY KEY, stream TEXT NOT NULL, level INTEGER NOT NULL,"
    " first INTEGER NOT NULL, last INTEGER NOT NULL, data BLOB NOT NULL)",
    "CREATE INDEX chunks_by_time ON chunks (stream, last, first)",
    "CREATE INDEX chunks_by_level ON chunks (level, stream, last)",
)
PAGE_SIZE = 4096
#: Seconds that one read of an untrusted file may take.
_READ_TIMEOUT = 30.0
#: Maximum bytes that a reader decompresses for one point in time, and maximum rows per query.
_MAX_BYTES, _MAX_ROWS = 256 << 20, 500_000
_DAMAGE = ("SQLITE_CORRUPT", "SQLITE_NOTADB", "SQLITE_TOOBIG", "SQLITE_ERROR")


class Level(IntEnum):
    """How far a database row has been compacted.

    To save space, small new rows (``FRESH``) are combined into larger ones (``MERGED``). Those are later rewritten one
    last time (``FINAL``).
    """

    FRESH = 0
    MERGED = 1
    FINAL = 2


class Database:
    """An open recording (an SQLite file). Any thread may use it, but only inside a ``with transaction()`` block."""

    def __init__(self, path: Path, parameters: str) -> None:
        self.path = path
        self._read_only = parameters.startswith("mode=ro")
        self._lock = threading.RLock()
        self._deadline = float("inf")
        self.bytes_read = 0
        """Decompressed bytes read so far, which ``_MAX_BYTES`` limits.

        Each transaction resets it. Code that reads several points in time in one transaction must reset it for each.
        """
        with self._translating():
            uri = f"{path.absolute().as_uri()}?{parameters}"
            self._sql = sqlite3.connect(uri, uri=True, isolation_level=None, check_same_thread=False)
        self._sql.text_factory = lambda data: data.decode(errors="replace")
        self._sql.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, MAX_CHUNK)
        self._sql.setlimit(sqlite3.SQLITE_LIMIT_SQL_LENGTH, 1000)  # also applies to the stored schema
        if self._read_only:
            self._sql.set_progress_handler(lambda: time.monotonic() > self._deadline, 100_000)

    @classmethod
    def for_reading(cls, path: Path, *, by_writer: bool = False) -> Database:
        """Opens a recording read-only, and verifies its format and schema. Raises ``RecordingError``."""
        if _uses_log(path):  # a recorder may be writing to the file
            if not by_writer:
                require_local_recorder(path)
            try:
                return cls(path, "mode=ro")._verified()
            except DamagedRecording, NewerRecording:
                raise
            except RecordingError:
                pass  # SQLite cannot create its -shm file in a directory that is read-only or full
        return cls(path, "mode=ro&immutable=1")._verified()

    @classmethod
    def for_writing(cls, path: Path, name: str, *, shared: bool) -> Database:
        """Opens or creates a recording for writing. Raises ``RecordingError`` on failure.

        The file gets mode 0600, and so do SQLite's ``-wal`` and ``-shm`` files.

        ``shared`` turns on SQLite's write-ahead log. Other processes can then read the recording while it is being
        written, and a crash does not corrupt the recording.
        """
        try:
            with contextlib.suppress(FileExistsError):  # closing an existing file would drop this process's locks on it
                os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
            os.chmod(path, 0o600)
        except OSError as error:
            raise RecordingError(f"{path} cannot be written: {error.strerror}.") from error
        database = cls(path, "mode=rw")
        with contextlib.ExitStack() as on_error, database._translating():
            on_error.callback(database.close)
            is_new = not database.query("SELECT 1 FROM sqlite_master LIMIT 1")
            if is_new:
                database.pragma(f"page_size = {PAGE_SIZE}", "auto_vacuum = FULL")
            else:
                database._verified()
                if database.query("PRAGMA quick_check(1)") != [("ok",)]:
                    raise InvalidContent("its pages are inconsistent")
            database.pragma(f"journal_mode = {'WAL' if shared else 'MEMORY'}", "temp_store = MEMORY")
            database.pragma("synchronous = NORMAL", "secure_delete = FAST")
            with database.transaction():
                if is_new:
                    database.pragma(f"application_id = {_APPLICATION_ID}", f"user_version = {FORMAT}")
                    for statement in _SCHEMA:
                        database.query(statement)
                database.query("DELETE FROM about")
                database.query("INSERT INTO about VALUES (?)", name)
            on_error.pop_all()
        return database

    def _verified(self) -> Database:
        with contextlib.ExitStack() as on_error, self._translating():
            on_error.callback(self.close)
            self._deadline = time.monotonic() + _READ_TIMEOUT
            self.pragma("trusted_schema = OFF", "cell_size_check = ON", "mmap_size = 0")
            version = self.value("PRAGMA user_version")
            if self.value("PRAGMA application_id") != _APPLICATION_ID or version < 1:
                raise _not_a_recording(self.path)
            if version > FORMAT:
                raise NewerRecording(
                    f"{self.path} has format {version}, but this release of dnet-tui reads only format {FORMAT}.",
                    hint="Upgrade dnet-tui.",
                )
            schema = self.query("SELECT sql FROM sqlite_master LIMIT ?", len(_SCHEMA) + 1)
            if sorted(str(sql) for (sql,) in schema) != sorted(_SCHEMA):
                raise InvalidContent("its tables are not those of a recording")
            on_error.pop_all()
        return self

    def close(self) -> None:
        if self._read_only:
            self._deadline = 0.0  # ends a read in another thread, instead of waiting for it
        with self._lock, contextlib.suppress(sqlite3.Error):
            self._sql.close()

    @contextlib.contextmanager
    def transaction(self, *, timed: bool = True) -> Iterator[None]:
        """Runs the ``with`` block in an SQLite transaction, and converts SQLite errors to ``RecordingError``.

        On a read-only database, the block must finish within ``_READ_TIMEOUT`` seconds unless ``timed`` is false.
        """
        with self._lock, self._translating():
            self._deadline = time.monotonic() + _READ_TIMEOUT if self._read_only and timed else float("inf")
            self.bytes_read = 0
            self._sql.execute("BEGIN")
            try:
                yield
                self._sql.execute("COMMIT")
            finally:
                self._deadline = float("inf")
                if self._sql.in_transaction:
                    self._sql.execute("ROLLBACK")

    @contextlib.contextmanager
    def _translating(self) -> Iterator[None]:
        try:
            yield
        except (sqlite3.Error, InvalidContent, UnicodeError, MemoryError) as error:
            code, reason = getattr(error, "sqlite_errorname", ""), str(error)[:200]
            if code == "SQLITE_NOTADB":
                raise _not_a_recording(self.path) from error
            if not isinstance(error, sqlite3.Error | MemoryError) or code.startswith(_DAMAGE):
                hint = "Restart its recorder, or copy it again: `dnet-tui snapshot` writes a file that is safe to copy."
                raise DamagedRecording(f"{self.path} is damaged: {reason}.", hint=hint) from error
            if code == "SQLITE_INTERRUPT":
                raise self._too_slow() from error
            verb = "read" if self._read_only else "written"
            kind = RecordingFull if code == "SQLITE_FULL" else RecordingError
            raise kind(f"{self.path} cannot be {verb}: {reason or 'out of memory'}.") from error

    def _too_slow(self) -> RecordingError:
        return RecordingError(f"Reading {self.path} took more than {_READ_TIMEOUT:g} s.", hint="Try a shorter period.")

    def pragma(self, *settings: str) -> None:
        with self._lock, self._translating():
            for setting in settings:
                self._sql.execute(f"PRAGMA {setting}").fetchall()

    def query(self, statement: str, *parameters: object) -> list[Any]:
        rows = self._sql.execute(statement, parameters).fetchmany(_MAX_ROWS + 1)
        if len(rows) > _MAX_ROWS:
            raise InvalidContent("it has too many rows")
        return rows

    def value(self, statement: str, *parameters: object) -> Any:
        rows = self.query(statement, *parameters)
        return rows[0][0] if rows else None

    def times(self, statement: str, *parameters: object) -> list[tuple[int, ...]]:
        """Runs a query that returns only timestamps. Raises ``InvalidContent`` if any is not a valid timestamp."""
        rows: list[tuple[int, ...]] = []
        for row in self._sql.execute(statement, parameters):
            if len(rows) > _MAX_ROWS or not all(isinstance(at, int) and 0 <= at <= MAX_TIME for at in row):
                raise InvalidContent("a time is out of range")
            rows.append(row)
        return rows

    def key_frames(self, since: int, until: int) -> Sequence[int]:
        """Returns the times of the key frames needed to read a period.

        These are the last one at or before ``since``, and all later ones up to ``until``.
        """
        before = self.times("SELECT at FROM key_frames WHERE at <= ? ORDER BY at DESC LIMIT 1", since)
        within = self.times("SELECT at FROM key_frames WHERE at > ? AND at <= ? ORDER BY at", since, until)
        return [at for (at,) in before + within]

    def rows(self, stream: str, since: int, until: int) -> list[int]:
        """Returns the IDs of the database rows whose time range overlaps a period, oldest first.

        ``since`` and ``until`` give the period, as Unix times in milliseconds. ``stream`` selects the type of data,
        such as ``tasks`` or ``events``.
        """
        rows = "SELECT id FROM chunks WHERE stream = ? AND last >= ? AND first <= ? ORDER BY last, id"
        return [id for (id,) in self.query(rows, stream, since, until)]

    def chunks(self, stream: str, since: int, until: int) -> Iterator[Chunk]:
        return self.read(self.rows(stream, since, until))

    def read(self, ids: Sequence[int]) -> Iterator[Chunk]:
        for id in ids:
            chunk = self.chunk(id)
            self.bytes_read += chunk.size
            if self._read_only and self.bytes_read > _MAX_BYTES:
                raise InvalidContent(f"the state recorded for one point in time exceeds {_MAX_BYTES >> 20} MiB")
            yield chunk

    def chunk(self, id: int) -> Chunk:
        if time.monotonic() > self._deadline:
            raise self._too_slow()
        rows = self.query("SELECT first, last, data FROM chunks WHERE id = ?", id)
        if not rows:
            raise InvalidContent("its index refers to a missing row")
        return unpacked(*rows[0])

    def insert(self, stream: str, level: Level, chunk: Chunk) -> int:
        """Compresses and stores a batch of recorded (key, time, value) entries. Returns the number of bytes stored."""
        size = 0
        for row in packed(chunk):
            self.query("INSERT INTO chunks VALUES (NULL, ?, ?, ?, ?, ?)", stream, int(level), *row)
            size += len(row[2])
        return size


def _uses_log(path: Path) -> bool:
    """Returns whether the SQLite database at ``path`` uses a write-ahead log.

    Raises ``RecordingError`` if the file is not an SQLite database. The database and its journal files must also be
    regular files, because SQLite would block forever on a named pipe.
    """
    try:
        target = os.path.realpath(path)
        for name in (f"{target}-wal", f"{target}-shm", f"{target}-journal"):
            if os.path.exists(name) and not os.path.isfile(name):
                raise RecordingError(f"{name} is not a regular file.", hint="Remove it.")
        if not stat.S_ISREG(path.stat().st_mode):
            raise RecordingError(f"{path} is not a regular file.", hint="Use a file from `dnet-tui snapshot`.")
        if os.path.exists(f"{target}-shm") and os.access(path, os.R_OK):
            return True  # do not open it: closing the file would release any POSIX locks that this process holds on it
        with path.open("rb") as file:
            header = file.read(20)
    except OSError as error:
        raise RecordingError(f"{path} cannot be read: {error.strerror}.") from error
    if len(header) < 20 or not header.startswith(b"SQLite format 3\0"):
        raise _not_a_recording(path)
    return header[18] == 2


def _not_a_recording(path: Path) -> DamagedRecording:
    hint = "Use a file from `dnet-tui record` or `dnet-tui snapshot`. If a full disk left this one empty, delete it."
    return DamagedRecording(f"{path} is not a recording of dnet-tui.", hint=hint)
