"""Runs a subcommand in the test's own process, which saves the 0.2 s that its imports take.

Start a real process to test signals, terminals, pipes, or what a start from cold imports.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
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
    """``environment`` is added to the test's."""
    assert asyncio._get_running_loop() is None, "the command starts its own event loop: make the test synchronous"
    with (
        mock.patch.dict(os.environ, environment or {}),
        mock.patch.object(sys, "warnoptions", ["error"]),  # otherwise the program turns pytest's filters off
        _own_logging(),
        _signal_handlers_restored(),
        _redirected("stdin", 0, stdin),
        _redirected("stdout", 1) as stdout,
        _redirected("stderr", 2) as stderr,
    ):
        code = main(list(arguments))
        return subprocess.CompletedProcess(arguments, code, _content(stdout), _content(stderr))


@contextlib.contextmanager
def _own_logging() -> Iterator[None]:
    """Without pytest's handlers, a stray record goes to stderr, as in a real process."""
    level = logging.root.level
    try:
        with mock.patch.object(logging.root, "handlers", []):
            yield
    finally:
        logging.root.setLevel(level)


@contextlib.contextmanager
def _signal_handlers_restored() -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
            stack.callback(signal.signal, number, signal.getsignal(number))
        yield


@contextlib.contextmanager
def _redirected(stream: str, descriptor: int, content: str = "") -> Iterator[IO[str]]:
    with tempfile.TemporaryFile("w+", encoding="utf-8", newline="") as file, mock.patch.object(sys, stream, file):
        file.write(content)
        file.seek(0)
        original = os.dup(descriptor)
        os.dup2(file.fileno(), descriptor)
        try:
            yield file
        finally:
            os.dup2(original, descriptor)
            os.close(original)


def _content(file: IO[str]) -> str:
    file.seek(0)
    return file.read()
