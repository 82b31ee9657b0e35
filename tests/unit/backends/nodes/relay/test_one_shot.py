"""How a one-shot task's log and ending become output and errors."""

from __future__ import annotations

import ast
import asyncio
import base64
import contextlib
import json
import os
import zlib

import pytest

from backends.model import Node, SwarmMembership
from backends.nodes.relay import one_shot
from backends.nodes.relay import run as runs
from backends.nodes.relay.run import StartedService
from backends.util.errors import BackendError


class RelayRun(runs.RelayRun):
    """Stands in for a run whose only task prints ``lines`` and has exited with ``code``."""

    has_ended, removed = False, False

    def __init__(self, lines=(), code=1, error=""):
        super().__init__(self, SwarmMembership())
        self._lines, self._code, self._error, self.left_out = lines, code, error, []

    @contextlib.asynccontextmanager
    async def service(self, node, image, command):
        self.left_out.append(set(self._absent[node.id]))
        try:
            yield StartedService("id", "name")
        finally:
            self.removed = True

    async def output(self, service):
        # A request takes time. Otherwise, the repeated lines would race the timer that waits for a silent log.
        await asyncio.sleep(0.1)
        for line in self._lines:
            yield line

    async def call(self, method, path, params):
        container = {"ContainerID": "c", "ExitCode": self._code}
        return [{"ID": "t", "Status": {"State": "failed", "Err": self._error, "ContainerStatus": container}}]


@pytest.mark.parametrize(("code", "message"), [(1, "exited: the disk is full"), (one_shot.NO_PYTHON, "no Python 3")])
async def test_output_comes_once_and_in_order_and_ends_with_the_cause(code, message):
    run, output = RelayRun(["1 Yg==", "0 YQ==", "0 YQ==", "1 !", "1 Yg==", "the disk is full"], code), bytearray()

    async def read():
        async for data in one_shot.output(run, Node(id="n"), "image", b""):
            output.extend(data)

    with pytest.raises(BackendError, match=message):
        await read()
    assert (output, run.removed) == (b"ab", True)


@pytest.mark.parametrize(
    ("error", "left_out"),
    [
        ('invalid mount config for type "bind": bind source path does not exist: /lib64', [set(), {"/lib64"}]),
        ("invalid bind mount source, source path not found: /sbin", [set(), {"/sbin"}]),
        ("bind source path does not exist: /var/run/docker.sock", [set()]),
    ],
)
async def test_a_rejected_task_is_repeated_once_without_the_missing_program_directory(error, left_out):
    run = RelayRun(error=error)
    with pytest.raises(BackendError, match=error.split()[-1]):
        await anext(one_shot.output(run, Node(id="n"), "image", b""))
    assert run.left_out == left_out


def test_large_input_fits_into_arguments_and_the_program_suits_old_python():
    text = os.urandom(200_000).hex()
    command = one_shot.command(RelayRun(), text.encode())
    program, *parts = command[command.index("dnet-tui relay") + 1 :]
    assert max(map(len, command)) < 128 << 10
    assert json.loads(zlib.decompress(base64.b64decode("".join(parts))))["input"] == text
    ast.parse(program, feature_version=(3, 6))
