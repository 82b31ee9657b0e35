"""A swarm of any number of simulated nodes behind one SSH server, in a separate process.

Each node is a loopback address whose ``docker.sock`` leads to its simulated engine. The metrics collector is simulated
too: it reports all containers as asked, but at most every ``EVERY`` seconds, and nothing to the user ``quiet``.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import itertools
import os
import random
import re
import resource
import signal
import socket
import subprocess
import sys
import tempfile
import time
import warnings
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import msgspec

from backends.demo.make.cluster import add_cluster
from backends.demo.make.container import add_container
from backends.demo.make.network import add_builtin_networks, add_network
from backends.demo.make.node import add_node
from backends.demo.scenario import Scene
from backends.demo.world import World
from backends.model.load import ID_LENGTH
from backends.model.node_reports import CollectorMessage, ContainerCounters, Hello, LoadReport, NodeCounters
from backends.nodes.metrics.collectors import SLOW
from backends.nodes.metrics.program import TITLE
from backends.nodes.ssh import library
from tests.bench.client import PROGRAM
from tests.bench.terminal import TerminalProgram
from tests.fake import FakeServer
from tests.fake.scenario import open_scene
from tests.fake.scenes import large

with warnings.catch_warnings(action="ignore"):  # about deprecated key types
    import asyncssh

#: Default number of containers per node, and seconds between metrics reports.
CONTAINERS_PER_NODE, EVERY = 8, 3.0


def address(number: int) -> str:
    """The address of a node; the first is the manager."""
    return f"127.{100 + number // 62_500}.{number // 250 % 250}.{number % 250 + 1}"


def name(number: int) -> str:
    """The host name of a node."""
    return f"node-{number:03}"


def scene(nodes: int, containers: int = CONTAINERS_PER_NODE) -> Scene:
    """A manager and its workers, each with a few containers."""
    world = World()
    add_cluster(world, "many")
    for number in range(nodes):
        role = "worker" if number else "manager"
        add_node(world, name(number), f"10.9.{number // 250}.{number % 250 + 1}", role=role, leader=not number)
        host = world.hosts[name(number)]
        add_builtin_networks(world, host)
        for index in range(containers):
            add_container(world, host, f"box-{number}-{index}", "registry.example/app:1.0", age=3600.0)
    add_network(world, "ingress", "10.255.0.0/16", ingress=True)
    return Scene(world, name(0))


class _Server(asyncssh.SSHServer):
    def __init__(self, folder: Path, numbers: dict[str, int], connections: dict[int, list[Any]]) -> None:
        self._folder, self._numbers, self._connections = folder, numbers, connections
        self._connection: asyncssh.SSHServerConnection | None = None

    def connection_made(self, conn: asyncssh.SSHServerConnection) -> None:
        self._connection = conn
        number = self._numbers.get(conn.get_extra_info("sockname")[0])
        if number is None:
            conn.abort()
        else:
            self._connections.setdefault(number, []).append(conn)

    def unix_connection_requested(self, dest_path: str) -> Any:
        assert self._connection is not None
        local_address = self._connection.get_extra_info("sockname")[0]
        return self._connection.forward_unix_connection(str(self._folder / f"{self._numbers[local_address]}.sock"))


async def _watch(process: asyncssh.SSHServerProcess[bytes], ids: list[str], shortest: float) -> None:
    """Fake metrics collector: every container's counters change in every report."""
    if process.command is None or TITLE not in process.command:
        process.exit(127)
        return
    process.stdout.write(msgspec.json.encode(CollectorMessage(hello=Hello("python"))) + b"\n")
    rng, cpu = random.Random(ids[0]), dict.fromkeys(ids, 10**12)

    async def report(interval: float) -> None:
        for every in itertools.chain([min(1.0, interval)], itertools.repeat(max(interval, shortest))):
            for id in ids:
                cpu[id] += int(rng.paretovariate(1.2) * 10**7)
            node = NodeCounters(sum(cpu.values()) / 1e9, 16, 64 << 30, 20 << 30, 98 << 30, 37 << 30)
            changed = {
                id: ContainerCounters(usage, usage >> 14, 1 << 30, 0.0, usage >> 4, usage >> 5, usage >> 6, 0, 3)
                for id, usage in cpu.items()
            }
            message = CollectorMessage(load=LoadReport(time.monotonic(), every, 0.4, node, changed))
            is_quiet = process.get_extra_info("username") == "quiet"
            process.stdout.write((b"" if is_quiet else msgspec.json.encode(message)) + b"\n")
            await asyncio.sleep(every)

    interval, reporter = 0.0, asyncio.ensure_future(asyncio.sleep(0))
    try:
        with contextlib.suppress(asyncssh.Error):
            async for line in process.stdin:
                if (request := re.search(rb'{"do":"watch","load":([\d.]+)', line)) and float(request[1]) != interval:
                    reporter.cancel()
                    interval = float(request[1])
                    reporter = asyncio.create_task(report(interval))
    finally:
        reporter.cancel()


async def _serve(folder: Path, nodes: int, containers: int, rate: int) -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    end = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, end.set)
    await library.load()  # no empty packets, as from sshd
    if not containers:
        swarm = large.scene(nodes, name)
    else:
        swarm = open_scene("synthetic", count=containers, rate=rate) if rate else scene(nodes, containers)
    hosts = list(swarm.world.hosts.values())
    ids = [[id[:ID_LENGTH] for id in host.containers] for host in hosts]
    host_key = asyncssh.generate_private_key("ssh-ed25519")
    client_key = asyncssh.generate_private_key("ssh-ed25519")
    client_key.write_private_key(str(folder / "key"))
    (folder / "key").chmod(0o600)
    client_key.write_public_key(str(folder / "authorized"))
    async with contextlib.AsyncExitStack() as stack:
        for number in range(nodes):
            server = FakeServer(swarm, folder / f"{number}.sock", node=hosts[number].name)
            await stack.enter_async_context(server)
        numbers = {address(number): number for number in range(nodes)}
        connections: dict[int, list[Any]] = {}

        def fail() -> None:
            failing = large.failing(nodes)
            large.fail(swarm.world, [hosts[number] for number in failing])
            for number in failing:
                del numbers[address(number)]
                for connection in connections.pop(number, ()):
                    connection.abort()

        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, fail)
        # Reserves a port for all addresses to use.
        port = stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        options = asyncssh.SSHServerConnectionOptions(
            server_factory=lambda: _Server(folder, numbers, connections),
            process_factory=lambda process: _watch(
                process, ids[numbers[process.get_extra_info("sockname")[0]]], SLOW if rate else EVERY
            ),
            server_host_keys=[host_key],
            authorized_client_keys=str(folder / "authorized"),
            encoding=None,
        )
        acceptors = [await asyncssh.listen(host, port, options=options) for host in numbers]
        public = host_key.export_public_key("openssh").decode().strip()
        lines = [f"[{address(number)}]:{port} {public}\n" for number in range(nodes)]
        (folder / "known_hosts").write_text("".join(lines))
        (folder / "config").write_text(
            f"Host *\n  Port {port}\n  User ops\n  IdentityFile {folder}/key\n  IdentityAgent none\n"
            f"  UserKnownHostsFile {folder}/known_hosts\n"
        )
        (folder / "pid").write_text(str(os.getpid()))
        gc.freeze()
        gc.set_threshold(100_000)
        print("ready", flush=True)
        await end.wait()
        for acceptor in acceptors:
            acceptor.close()


@contextlib.contextmanager
def serving(nodes: int, containers: int = CONTAINERS_PER_NODE, rate: int = 0) -> Iterator[Path]:
    """Runs the nodes and yields the folder with their sockets and SSH files.

    With a ``rate`` of events, the one node is that of the synthetic scene, and reports as often as a recorder asks.
    With no ``containers``, the nodes are those of the large scene.
    """
    with tempfile.TemporaryDirectory(prefix="nodes-") as folder:
        argv = [sys.executable, "-m", __name__, folder, str(nodes), str(containers), str(rate)]
        with subprocess.Popen(argv, stdout=subprocess.PIPE) as server:
            try:
                if not server.stdout.readline():
                    raise RuntimeError("the simulated machines did not start")
                yield Path(folder)
            finally:
                server.terminate()


def fail_nodes(folder: Path) -> float:
    """Takes a tenth of the large scene's nodes down, and returns the time just before."""
    now = time.perf_counter()
    os.kill(int((folder / "pid").read_text()), signal.SIGUSR1)
    return now


def start(
    folder: Path, user: str, nodes: int, host: str, args: Sequence[str] = ("--view", "containers")
) -> TerminalProgram:
    """Starts dnet-tui as a user whose SSH configuration points to the simulated nodes.

    It gets the soft limit of 1,024 open files that most distributions set.
    """
    home = folder / user
    (home / ".ssh").mkdir(parents=True, exist_ok=True)
    (home / ".ssh" / "config").write_text((folder / "config").read_text().replace("User ops", f"User {user}"))
    mappings = [f'[nodes."{name(number)}"]\nhost = "{address(number)}"\n' for number in range(nodes)]
    (home / "config.toml").write_text("".join(mappings))
    # Without ``ssh`` on the PATH, its configuration is read from HOME, not from the account's home directory.
    environment = {"HOME": str(home), "DNET_TUI_CONFIG": str(home / "config.toml"), "PATH": "/nonexistent"}
    environment["XDG_STATE_HOME"] = str(home / "state")
    environment["PYTHONDONTWRITEBYTECODE"] = ""
    limited = ("/bin/sh", "-c", 'ulimit -Sn 1024; exec "$@"', "sh")
    return TerminalProgram((*limited, *PROGRAM, "-H", host, *args), env=environment)


if __name__ == "__main__":
    asyncio.run(_serve(Path(sys.argv[1]), *map(int, sys.argv[2:])))
