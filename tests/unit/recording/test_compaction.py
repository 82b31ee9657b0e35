"""Compaction loses nothing that is within a recording's limits."""

from __future__ import annotations

import contextlib

import pytest

from backends.recording import compaction, values
from backends.recording.chunks import Chunk, joined
from backends.recording.database import Database, Level


@pytest.fixture
def database(tmp_path):
    with contextlib.closing(Database.for_writing(tmp_path / "file", "shop", shared=False)) as opened:
        yield opened


def add(database, *times):
    database.insert(values.TRAFFIC, Level.MERGED, Chunk([b""] * len(times), [*times], [b"\x01"] * len(times)))


def times(database):
    with database.transaction():
        return joined(database.chunks(values.TRAFFIC, 0, 1000)).times


@pytest.mark.parametrize(
    ("before", "size", "kept"), [(10, 1e9, [10, 20, 30]), (11, 1e9, [20, 30]), (99, 1e9, [30]), (0, 0, [30])]
)
def test_a_key_frame_that_is_kept_keeps_its_data(database, before, size, kept) -> None:
    with database.transaction():
        for at in (10, 20, 30):
            database.query("INSERT INTO key_frames VALUES (?)", at)
            add(database, at)
    compaction.delete_oldest(database, before, size)
    assert times(database) == kept


def test_samples_are_thinned_only_after_a_day(database) -> None:
    with database.transaction():
        add(database, 10, 20)
        add(database, 30, 40)
    compaction.thin(database, compaction.THIN_AFTER + 35)
    assert times(database) == [20, 30, 40]
