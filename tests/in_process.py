"""Runs a subcommand in the test's own process, which saves the 0.2 s that its imports take.

Start a real process to test signals, terminals, file descriptors, or what a start from cold imports.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from typing import IO
from unittest import mock

from tui.app.cli import main


def run_in_process(
    *arguments: str, stdin: str = "", environment: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    """``environment`` is added to the test's. The command has its own event loop, so the test must not run one."""
    with (
        mock.patch.dict(os.environ, environment or {}),
        _file_as("stdin", stdin),
        _file_as("stdout") as stdout,
        _file_as("stderr") as stderr,
    ):
        code = main(list(arguments))
        return subprocess.CompletedProcess(arguments, code, _content(stdout), _content(stderr))


@contextlib.contextmanager
def _file_as(stream: str, content: str = "") -> Iterator[IO[str]]:
    with tempfile.TemporaryFile("w+", encoding="utf-8", newline="") as file, mock.patch.object(sys, stream, file):
        file.write(content)
        file.seek(0)
        yield file


def _content(file: IO[str]) -> str:
    file.seek(0)
    return file.read()
