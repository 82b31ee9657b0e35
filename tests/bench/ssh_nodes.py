"""A Swarm of any number of simulated nodes behind one SSH server, as a process of its own: each node an address of
the loopback network, its ``docker.sock`` that node's simulated engine. What reads its kernel is simulated, too: it
tells all users but ``quiet`` of all containers every ``EVERY`` seconds."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec

from backends.fake.make.cluster import add_cluster
from backends.fake.make.container import add_container
from backends.fake.make.network import add_builtin_networks, add_network
from backends.fake.make.node import add_node
from backends.fake.scenario import Scene
from backends.fake.server import FakeServer
from backends.fake.world import World
from backends.ssh import library
from backends.watcher.program import TITLE
from backends.watcher.reports import ID_LENGTH, ContainerCounters, Hello, LoadReport, NodeCounters, WatcherMessage
from tests.bench.terminal import TerminalProgram

with warnings.catch_warnings(action="ignore"):  # of key types that it still knows
    import asyncssh

#: Containers on each node, where nothing else is said, and seconds between two rounds of figures.
BOXES, EVERY = 8, 3.0


def address(number: int) -> str:
    """The address of a node; the first is the manager."""
    return f"127.{100 + number // 62_500}.{number // 250 % 250}.{number % 250 + 1}"


def name(number: int) -> str:
    """The host name of a node."""
    return f"node-{number:03}"


def scene(nodes: int, boxes: int = BOXES) -> Scene:
    """A manager and its workers, each with a few containers."""
    world = World()
    add_cluster(world, "many")
    for number in range(nodes):
        role = "worker" if number else "manager"
        add_node(world, name(number), f"10.9.{number // 250}.{number % 250 + 1}", role=role, leader=not number)
        host = world.hosts[name(number)]
        add_builtin_networks(world, host)
        for box in range(boxes):
            add_container(world, host, f"box-{number}-{box}", "registry.example/app:1.0", age=3600.0)
    add_network(world, "ingress", "10.255.0.0/16", ingress=True)
    return Scene(world, name(0))


class _Server(asyncssh.SSHServer):
    def __init__(self, folder: Path, numbers: dict[str, int]) -> None:
        self._folder, self._numbers = folder, numbers
        self._connection: asyncssh.SSHServerConnection | None = None

    def connection_made(self, conn: asyncssh.SSHServerConnection) -> None:
        self._connection = conn

    def unix_connection_requested(self, dest_path: str) -> Any:
        assert self._connection is not None
        asked = self._connection.get_extra_info("sockname")[0]
        return self._connection.forward_unix_connection(str(self._folder / f"{self._numbers[asked]}.sock"))


async def _watch(process: asyncssh.SSHServerProcess[bytes], ids: list[str]) -> None:
    """The program that reads a node's kernel: every container did something since the last round."""

    def write(report: WatcherMessage) -> None:
        process.stdout.write(msgspec.json.encode(report) + b"\n")

    if process.command is None or TITLE not in process.command:
        process.exit(127)
        return
    write(WatcherMessage(hello=Hello("python")))
    chance, cpu = random.Random(ids[0]), dict.fromkeys(ids, 10**12)
    await asyncio.sleep(chance.random() * EVERY)
    while not process.stdin.at_eof():
        for id in ids:
            cpu[id] += int(chance.paretovariate(1.2) * 10**7)
        node = NodeCounters(sum(cpu.values()) / 1e9, 16, 64 << 30, 20 << 30, 98 << 30, 37 << 30)
        changed = {
            id: ContainerCounters(one, one >> 14, 1 << 30, 0.0, one >> 4, one >> 5, one >> 6, 0, 3)
            for id, one in cpu.items()
        }
        if process.get_extra_info("username") == "quiet":
            process.stdout.write(b"\n")
        else:
            write(WatcherMessage(load=LoadReport(time.monotonic(), EVERY, 0.4, node, changed)))
        await asyncio.sleep(EVERY)


async def _serve(folder: Path, nodes: int, boxes: int) -> None:
    end = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, end.set)
    await library.load()  # no empty packets, as from sshd
    made = scene(nodes, boxes)
    ids = [[id[:ID_LENGTH] for id in made.world.hosts[name(number)].containers] for number in range(nodes)]
    host_key = asyncssh.generate_private_key("ssh-ed25519")
    client_key = asyncssh.generate_private_key("ssh-ed25519")
    client_key.write_private_key(str(folder / "key"))
    (folder / "key").chmod(0o600)
    client_key.write_public_key(str(folder / "authorized"))
    async with contextlib.AsyncExitStack() as stack:
        for number in range(nodes):
            server = FakeServer(made, folder / f"{number}.sock", node=name(number))
            await stack.enter_async_context(server)
        numbers = {address(number): number for number in range(nodes)}
        # Keeps the port from being given away, and tells one that all addresses can have.
        port = stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        acceptor = await asyncssh.listen(
            list(numbers),
            port,
            server_factory=lambda: _Server(folder, numbers),
            process_factory=lambda process: _watch(process, ids[numbers[process.get_extra_info("sockname")[0]]]),
            server_host_keys=[host_key],
            authorized_client_keys=str(folder / "authorized"),
            encoding=None,
        )
        public = host_key.export_public_key("openssh").decode().strip()
        lines = [f"[{address(number)}]:{port} {public}\n" for number in range(nodes)]
        (folder / "known_hosts").write_text("".join(lines))
        (folder / "config").write_text(
            f"Host *\n  Port {port}\n  User ops\n  IdentityFile {folder}/key\n  IdentityAgent none\n"
            f"  UserKnownHostsFile {folder}/known_hosts\n"
        )
        gc.freeze()
        gc.set_threshold(100_000)
        print("ready", flush=True)
        await end.wait()
        acceptor.close()


@contextlib.contextmanager
def serving(nodes: int, boxes: int = BOXES) -> Iterator[Path]:
    """Runs the nodes; gives the folder of their sockets and SSH's files."""
    with tempfile.TemporaryDirectory(prefix="nodes-") as folder:
        words = [sys.executable, "-m", __name__, folder, str(nodes), str(boxes)]
        with subprocess.Popen(words, stdout=subprocess.PIPE) as server:
            try:
                if not server.stdout.readline():
                    raise RuntimeError("the simulated machines did not start")
                yield Path(folder)
            finally:
                server.terminate()


def start(folder: Path, user: str, nodes: int, host: str) -> TerminalProgram:
    """dnet-tui of a user whose SSH configuration leads to the simulated nodes."""
    home = folder / user
    (home / ".ssh").mkdir(parents=True, exist_ok=True)
    (home / ".ssh" / "config").write_text((folder / "config").read_text().replace("User ops", f"User {user}"))
    mappings = [f'[nodes."{name(number)}"]\nhost = "{address(number)}"\n' for number in range(nodes)]
    (home / "config.toml").write_text("".join(mappings))
    # Without ``ssh`` in the path its configuration is read from HOME, not from the account's folder.
    environment = {"HOME": str(home), "DNET_TUI_CONFIG": str(home / "config.toml"), "PATH": "/nonexistent"}
    return TerminalProgram((sys.executable, "-m", "tui.cli", "-H", host, "--view", "containers"), env=environment)


if __name__ == "__main__":
    asyncio.run(_serve(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3])))
