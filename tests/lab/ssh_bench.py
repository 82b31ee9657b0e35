"""Cost of SSH, measured in a lab: ``python -m tests.lab.ssh_bench [--name LAB] [--rounds N]``.

Prints, for a forwarded socket and for ``dial-stdio``: the throughput of ``exec cat`` of 200 MB beside that of
``ssh NODE docker exec`` in the same run, the echo of one key in an exec with a terminal beside the local one, and
how long after a cut a link is missed, and after its return back. For the socket also the throughput of 1 GB copied into
a container, beside ``docker cp`` over SSH.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Callable

from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model.api import ExecRequest
from backends.nodes.ssh import dial
from backends.nodes.ssh.engine_access import EngineAccessFinder
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.resolve import Resolution
from backends.nodes.transport.base import transport_for
from backends.nodes.transport.ssh import SshNodeLink
from backends.operations.files.tree import CopyProgress, pack, scan
from tests.lab import lab as labs
from tests.lab.images import FULL
from tests.lab.lab import Lab
from tests.lab.spec import LabSpec
from tests.lab.ssh import login, sockets_in

SIZE = 200_000_000
COPIED = 1_000_000_000
KEYS = 400
NODE = "worker1"


def main() -> int:
    """Measures and prints."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", default=f"bench-{os.getpid()}")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with labs.borrowed(LabSpec(options.name)) as lab:
        dial.make_socket = sockets_in(lab.manager.pid)  # type: ignore[assignment]
        asyncio.run(_measure(lab, options.rounds))
    return 0


async def _measure(lab: Lab, rounds: int) -> None:
    local = SdkEngine(transport_for(EndpointSpec(f"unix://{lab.nodes[NODE].socket}")))
    await local.connect()
    name = f"bench-{os.getpid()}"
    container = (await asyncio.to_thread(lab.nodes[NODE].docker, "run", "-d", "--name", name, FULL)).strip()
    try:
        await _compare(lab, local, container, rounds)
    finally:
        await asyncio.to_thread(lab.nodes[NODE].docker, "rm", "-f", name)
        await local.aclose()


async def _compare(lab: Lab, local: SdkEngine, container: str, rounds: int) -> None:
    await _run(local, container, f"head -c {SIZE} /dev/urandom > /tmp/big")
    print(f"local: key echo {_times(await _echo(local, container))}")
    for forwarded in (True, False):
        async with _over_ssh(lab, forwarded) as (engine, transport):
            shares = []
            for _ in range(rounds):
                ours, theirs = await _cat(engine, container), await asyncio.to_thread(_plain, lab, container)
                shares.append(ours / theirs)
                print(
                    f"{transport.access_status.access_method}: {ours:.0f} MB/s, "
                    f"ssh docker exec {theirs:.0f} MB/s, {ours / theirs:.2f} of it"
                )
            method = transport.access_status.access_method
            print(f"{method}: median {statistics.median(shares):.2f} of plain ssh")
            print(f"{method}: key echo {_times(await _echo(engine, container))}")
            if forwarded:
                await _copies(lab, engine, container, rounds)
    # Last, since a node that was away loses its tasks.
    async with _over_ssh(lab, True) as (engine, transport):
        for seconds in (12, 20, 30):
            print(await _cut(lab, engine, transport, seconds))


@contextlib.asynccontextmanager
async def _over_ssh(lab: Lab, forwarded: bool) -> AsyncIterator[tuple[SdkEngine, SshNodeLink]]:
    target = await login(lab, NODE)
    pool = SshPool()

    async def resolve() -> Resolution:
        return Resolution((target,))

    transport = SshNodeLink(resolve, pool, endpoint=f"ssh://{NODE}")
    opens = EngineAccessFinder._try_forward
    if not forwarded:
        EngineAccessFinder._try_forward = _never  # type: ignore[method-assign]
    engine = SdkEngine(transport)
    try:
        await engine.connect()
        yield engine, transport
    finally:
        EngineAccessFinder._try_forward = opens  # type: ignore[method-assign]
        await engine.aclose()
        await pool.close()


async def _never(self: EngineAccessFinder, path: str) -> bool:
    return False


async def _run(engine: SdkEngine, container: str, script: str) -> None:
    session = await engine.exec(container, ExecRequest(("sh", "-c", script), tty=False, stdin=False))
    while await session.read():
        pass
    await session.close()


async def _cat(engine: SdkEngine, container: str) -> float:
    began, size = time.monotonic(), 0
    session = await engine.exec(container, ExecRequest(("cat", "/tmp/big"), tty=False, stdin=False))
    while data := await session.read():
        size += len(data)
    await session.close()
    assert size == SIZE
    return size / 1e6 / (time.monotonic() - began)


def _plain(lab: Lab, container: str) -> float:
    command = lab.manager.enter(["ssh", "-o", "BatchMode=yes", NODE, "docker", "exec", container, "cat", "/tmp/big"])
    began, size = time.monotonic(), 0
    with subprocess.Popen(command, stdout=subprocess.PIPE) as running:
        assert running.stdout is not None
        while data := running.stdout.read1(1 << 18):  # type: ignore[attr-defined]
            size += len(data)
    assert size == SIZE
    return size / 1e6 / (time.monotonic() - began)


async def _copies(lab: Lab, engine: SdkEngine, container: str, rounds: int) -> None:
    """Copies a file into the container, beside ``docker cp`` over the same SSH."""
    with tempfile.NamedTemporaryFile(prefix="copied-") as source:
        await asyncio.to_thread(subprocess.run, ["sh", "-c", f"head -c {COPIED} /dev/urandom > {source.name}"])
        (item,) = scan(source.name, CopyProgress())
        item.header.name, shares = "copied", []
        before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        plain = lab.manager.enter(["docker", "-H", f"ssh://root@{NODE}", "cp", source.name, f"{container}:/tmp/copied"])
        for _ in range(rounds):
            began = time.monotonic()
            await engine.write_files(container, "/tmp", lambda out: pack(out, [(item.header, item)], CopyProgress()))
            between = time.monotonic()
            await asyncio.to_thread(subprocess.run, plain, capture_output=True, check=True)
            ours, theirs = between - began, time.monotonic() - between
            shares.append(theirs / ours)
            print(f"copy in: {COPIED / 1e6 / ours:.0f} MB/s, docker cp {COPIED / 1e6 / theirs:.0f} MB/s")
        more = (resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before) / 1000
        print(f"copy in: median {statistics.median(shares):.2f} of docker cp, {more:.0f} MB more memory")


async def _echo(engine: SdkEngine, container: str) -> list[float]:
    session = await engine.exec(container, ExecRequest(("sh", "-c", "stty raw -echo; echo go; exec cat"), tty=True))
    data = b""
    while b"go" not in data:
        data += await session.read()
    await asyncio.sleep(0.3)
    times = []
    for _ in range(KEYS):
        began = time.perf_counter()
        await session.write(b"x")
        await session.read()
        times.append(1000 * (time.perf_counter() - began))
        await asyncio.sleep(0.002)
    await session.close()
    return sorted(times)


def _times(times: list[float]) -> str:
    return f"{statistics.median(times):.2f} ms, p95 {times[int(len(times) * 0.95)]:.2f} ms"


async def _until(condition: Callable[[], bool]) -> None:
    while not condition():
        await asyncio.sleep(0.02)


async def _cut(lab: Lab, engine: SdkEngine, transport: SshNodeLink, seconds: float) -> str:
    link = transport.link
    assert link is not None
    began = time.monotonic()
    await asyncio.to_thread(lab.nodes[NODE].cut_link)
    await _until(lambda: not link.is_connected)
    noticed = time.monotonic() - began
    await asyncio.sleep(max(0.0, seconds - noticed))
    await asyncio.to_thread(lab.nodes[NODE].restore_link)
    back = time.monotonic()
    await _until(lambda: link.is_connected)
    stands = time.monotonic() - back
    await engine.connect()
    return f"cut for {seconds} s: missed after {noticed:.1f} s, back {stands:.1f} s after its return"


if __name__ == "__main__":
    sys.exit(main())
