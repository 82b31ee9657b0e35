"""Copies whose source is also their target, as it is through a bind mount."""

from __future__ import annotations

import io
import tarfile
import tempfile
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest

from backends.engine.client import SdkEngine
from backends.operations.files.access import ContainerFiles
from backends.operations.files.copying import copy_in
from backends.operations.files.editing import read_content
from backends.operations.files.tree import PART, CopyProgress
from backends.operations.files.writing import _Upload
from tests.unit.backends.operations.files.test_tree import unpack
from tests.unit.tui.headless.test_cp import connected


@pytest.mark.parametrize("by_dd", [True, False])
async def test_a_write_in_place_does_not_destroy_its_source(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, by_dd: bool
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    folder = tmp_path / "etc"
    folder.mkdir()
    names = ("hostname", "hosts") if by_dd else ("passwd",)  # the first two are single-file mounts
    for name in names:
        (folder / name).write_text(f"precious {name}")
    run, write = ContainerFiles.run, SdkEngine.write_files

    # GIVEN that every write in place first empties the sources
    def truncate() -> None:
        for name in names:
            (folder / name).write_text("")

    async def running(files: ContainerFiles, *command: str, **options: Any) -> tuple[int, bytes, str]:
        if options.get("stdin"):
            truncate()
        return await run(files, *command, **options)

    async def writing(engine: SdkEngine, *arguments: Any, **options: Any) -> None:
        if commit.called:
            truncate()
        await write(engine, *arguments, **options)

    commit = AsyncMock(return_value=by_dd)  # False: a file system without hard links
    monkeypatch.setattr(ContainerFiles, "run", running)
    monkeypatch.setattr(SdkEngine, "write_files", writing)
    monkeypatch.setattr(_Upload, "_commit", commit)
    async with connected() as connection:
        cluster = connection.cluster
        container = next(c for c in cluster.snapshot.containers.values() if c.name == "toolbox")
        # WHEN the folder is copied THEN the targets have what the sources had, and no temporary file is left
        await copy_in(cluster, container, f"{folder}/.", "/etc", CopyProgress(), AsyncMock())
        for name in names:
            assert (await read_content(cluster, container, f"/etc/{name}")).data.decode() == f"precious {name}"
    assert list(tmp_path.iterdir()) == [folder]


def test_copy_into_itself_excludes_staging_directory(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("precious")

    class LateArchive(io.BytesIO):
        """Packs the folder at the first read, when the staging folder is in it."""

        def read(self, size: int | None = -1) -> bytes:
            if not self.getvalue():
                assert list(tmp_path.glob(f".*{PART}"))
                with tarfile.open(fileobj=self, mode="w") as tar:
                    tar.add(tmp_path, "data")
                self.seek(0)
            return super().read(size)

    unpack(LateArchive(), tmp_path / "copy", CopyProgress())
    assert sorted(str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*")) == ["copy", "copy/file", "file"]
