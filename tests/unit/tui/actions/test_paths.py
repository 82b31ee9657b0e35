"""Completion of local paths."""

import os

import pytest

from backends.change.cli.file_types import COMPOSE_FILE
from tui.actions.line.paths import paths


@pytest.mark.parametrize(
    ("content", "is_suggested"),
    [
        (b"services:\n  web: {image: nginx}\n", True),
        (b"\xef\xbb\xbfservices:\r\n  web: {image: nginx}\r\n", True),
        ("services:\n  web: {image: nginx}\n".encode("utf-16"), True),
        (b'{"services": {}}', True),
        (b"name: shop\ninclude: [db.yaml]\n", True),
        (b"networks:\n  back: {external: true}\n", True),
        (b"x-common:\n" + b"  # a comment\n" * 2000 + b"services: {}\n", True),
        (b"", True),
        (b"apiVersion: v1\nkind: Pod\nspec:\n  volumes: []\n", False),
        (b"apiVersion: v1\nkind: Pod\n" + b"# a comment\n" * 2000, False),
        (b"name: CI\non: push\njobs:\n  test:\n    services: {}\n", False),
    ],
    ids=range(11),
)
def test_only_possible_compose_files_are_suggested(tmp_path, content, is_suggested):
    (tmp_path / "a.yaml").write_bytes(content)
    assert bool(paths(f"{tmp_path}/", COMPOSE_FILE)) is is_suggested
    assert paths(f"{tmp_path}/") == ((f"{tmp_path}/a.yaml", "file"),)


def test_a_named_pipe_is_suggested_without_being_read(tmp_path):
    os.mkfifo(tmp_path / "a.yaml")
    assert paths(f"{tmp_path}/", COMPOSE_FILE) == ((f"{tmp_path}/a.yaml", "file"),)
