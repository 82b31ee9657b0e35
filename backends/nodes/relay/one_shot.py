"""Runs diagnostics on a node through a temporary swarm task, without a network connection to that node.

This is the fallback when dnet-tui's relay service cannot connect the node to the manager. Only the swarm's control
plane is used.

The task starts a container with access to the host, which runs the diagnostics. The container's input is passed in the
task's arguments, and its output is read from the task's log. Anyone with access to a manager can read both.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import zlib
from collections.abc import AsyncGenerator

from backends.model import Node
from backends.model.relay import HELPER
from backends.nodes.node_program import PYTHONS, SHELL_LINE, script_file
from backends.nodes.probe import helper
from backends.nodes.probe.one_shot import LIFETIME, START_TIMEOUT
from backends.nodes.relay import leftovers, planning, specs
from backends.nodes.relay.run import RelayRun, StartedService
from backends.util.errors import BackendError, TimedOut, Unreachable, Unsupported

NO_PYTHON = 6
#: $1 is the program, and the rest are its arguments.
_SCRIPT = f"""\
for python in {PYTHONS}; do "$python" -ISc 'import json, zlib' 2>/dev/null && exec "$python" -ISc "$@"; done
exit {NO_PYTHON}
"""
#: Linux limits one argument to 128 KiB.
_ARGUMENT_SIZE = 100_000
_POLL_INTERVAL = 0.5


def command(run: RelayRun, input: bytes) -> tuple[str, ...]:
    """Returns the command for a temporary swarm task that runs a shell script on a node.

    The task starts a container with access to the host, and passes ``input`` to the container's stdin. ``input`` holds
    the script, followed by the script's own input.
    """
    job = {
        "socket": specs.SOCKET,
        "seconds": LIFETIME,
        "label": HELPER,
        "name": run.new_name(),
        "image": base64.b64encode(helper.image_archive()).decode(),
        "spec": helper.container_spec(("sh", "-c", SHELL_LINE), helper.ON_HOST, labels=run.labels),
        "input": input.decode(),
    }
    text = base64.b64encode(zlib.compress(json.dumps(job).encode())).decode()
    program = script_file("one_shot.py").decode()
    return specs.command(
        _SCRIPT, program, *(text[at : at + _ARGUMENT_SIZE] for at in range(0, len(text), _ARGUMENT_SIZE))
    )


async def output(run: RelayRun, node: Node, image: str, input: bytes) -> AsyncGenerator[bytes]:
    """Runs a shell script on ``node`` through a temporary swarm task, and yields the script's output.

    ``input`` holds the script, followed by the script's own input. Close the generator to remove the task. The
    generator never ends normally: it raises ``BackendError`` when the task exits or times out.
    """
    while True:
        with run.noting_absent(node):
            async with contextlib.aclosing(_output(run, node, image, input)) as chunks:
                async for chunk in chunks:
                    yield chunk


async def _output(run: RelayRun, node: Node, image: str, input: bytes) -> AsyncGenerator[bytes]:
    async with run.service(node, image, command(run, input)) as service:
        loop, lines = asyncio.get_running_loop(), asyncio.Queue[str]()
        reader = asyncio.create_task(_follow(run, service, lines), name=f"log of {service.name}")
        started, count, last_line = loop.time(), 0, ""
        try:
            while loop.time() < started + START_TIMEOUT + (LIFETIME if count else 0):
                try:
                    async with asyncio.timeout(_POLL_INTERVAL):
                        line = await lines.get()
                except TimeoutError:
                    await _raise_if_over(run, service, last_line)
                    continue
                number, _, text = line.partition(" ")
                if number == str(count):  # a log that is opened again repeats its lines
                    try:
                        data = base64.b64decode(text, validate=True)
                    except ValueError:
                        continue
                    count += 1
                    yield data
                elif not number.isdigit():
                    last_line = line[:200]
        finally:
            reader.cancel()
    raise TimedOut(
        "the temporary diagnostic task timed out; check the node's load, and that docker service logs works for it"
    )


async def _follow(run: RelayRun, service: StartedService, lines: asyncio.Queue[str]) -> None:
    while True:
        with contextlib.suppress(BackendError):
            async for line in run.output(service):
                lines.put_nowait(line)
        await asyncio.sleep(_POLL_INTERVAL)


async def _raise_if_over(run: RelayRun, service: StartedService, last_line: str) -> None:
    if run.has_ended:
        raise Unreachable("the relay service has ended")
    for task in await leftovers.tasks_of(run.engine, [service.id]):
        if task.exit_code == NO_PYTHON:
            raise Unsupported("the node has no Python 3, which the network probe needs")
        if isinstance(failure := planning.task_failure(task, last_line), planning.DirectoryMissing):
            raise failure
        if task.is_over or task.desired_state != "running":
            raise Unreachable(f"the temporary diagnostic task exited: {last_line or task.error or task.message}")
