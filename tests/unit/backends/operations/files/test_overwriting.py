"""A file is overwritten only if the user agreed to replace the content that it has."""

from __future__ import annotations

from unittest.mock import AsyncMock

import pytest

from backends.demo.handlers.execs import files_of
from backends.model import Kind
from backends.operations.files.copying import copy_out
from backends.operations.files.editing import FileChanged, read_content, write_content
from backends.operations.files.tree import CopyProgress
from backends.operations.files.writing import Declined
from tests.fake import FakeServer
from tests.unit.backends.cluster.test_on_fake import cluster_on


@pytest.fixture
async def toolbox():
    async with FakeServer("demo") as server, cluster_on(server, Kind.CONTAINER) as cluster:
        container = next(one for one in cluster.snapshot.containers.values() if one.name == "toolbox")
        files = files_of(server.api, server.api.host.containers[container.id])
        files.write("/tmp/note", "old\n")
        yield cluster, container, files


async def test_an_edit_keeps_a_change_made_while_the_prompt_was_open(toolbox) -> None:
    cluster, container, files = toolbox
    old = await read_content(cluster, container, "/tmp/note")
    confirm = AsyncMock(side_effect=lambda _: files.write("/tmp/note", "new\n"))
    # WHEN the file changes during the first attempt's prompt THEN the second attempt does not even ask
    for _ in range(2):
        with pytest.raises(FileChanged):
            await write_content(cluster, container, old, b"ours\n", confirm)
    assert (files.read("/tmp/note"), confirm.call_count) == ("new\n", 1)


@pytest.mark.parametrize("source", ["/tmp/note", "/tmp/."])
async def test_a_declined_copy_keeps_the_local_file(toolbox, source, tmp_path) -> None:
    cluster, container, _ = toolbox
    (folder := tmp_path / "out").mkdir()
    (folder / "note").write_text("local\n")
    with pytest.raises(Declined):
        await copy_out(cluster, container, source, str(folder), CopyProgress(), AsyncMock(side_effect=Declined("No.")))
    assert {path.name: path.read_text() for path in folder.iterdir()} == {"note": "local\n"}
