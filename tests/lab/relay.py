"""Shared by the relay service tests: a swarm without SSH keys, firewalls, an inventory, and dnet-tui as a user."""

from __future__ import annotations

import compileall
import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import IO, Any, Literal

import pytest

from backends.model.relay import HELPER
from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.spec import REPOSITORY, LabSpec, NodeSpec, NodeUser

slow = pytest.mark.slow

_OPS = (NodeUser("ops"),)
_NODES = (
    NodeSpec("manager1", role="manager", users=_OPS),
    NodeSpec("old", engine="old"),
    NodeSpec("current", engine="current", users=_OPS),
)
#: The workers are named after their engines.
WORKERS = ("old", "current")
CREATE = ("service", "create", "-d", "-q", "--no-resolve-image")


@pytest.fixture(scope="module")
def keyless_lab() -> Iterator[Lab]:
    """A swarm without services. The user ``ops`` is in the group docker and has no SSH key; root has one."""
    require_lab()
    for package in ("backends", "tui"):  # ops cannot write bytecode
        compileall.compile_dir(REPOSITORY / package, quiet=1)
    with labs.borrowed(LabSpec(f"relay-{os.getpid()}", _NODES, sample=False)) as lab:
        for node in lab.engines:
            if node.spec.users:
                node.run("rm", "-r", "/home/ops/.ssh")
            # A node creates these shortly after it has joined, and inventories must not count them as added.
            wait_for(lambda node=node: _has_swarm_networks(node), f"the networks of {node.name}", TIMEOUT)
        yield lab


def _has_swarm_networks(node: LabNode) -> bool:
    return {"ingress", "docker_gwbridge"} <= {one["Name"] for one in listing(node, "/networks")}


def timed(what: str, condition: Callable[[], object], since: float | None = None, timeout: float = 2 * TIMEOUT) -> None:
    """Waits for a condition, and prints how long that took from ``since`` or from now."""
    start = since or time.monotonic()
    wait_for(lambda: bool(condition()), what, timeout)
    print(f"{what}: {time.monotonic() - start:.1f} s")


def listing(node: LabNode, path: str) -> Any:
    return node.api("GET", path, timeout=10.0)


def running_helpers(node: LabNode) -> list[Any]:
    """The running containers through which dnet-tui has access to a node."""
    return [one for one in listing(node, "/containers/json") if HELPER in one["Labels"]]


def inventory(lab: Lab) -> set[str]:
    """Names all objects of the swarm and of each node, apart from the containers of the user's own services."""
    kinds = ("services", "configs", "secrets")
    objects = {f"{kind} {one['Spec']['Name']}" for kind in kinds for one in listing(lab.manager, f"/{kind}")}
    for node in lab.engines:
        here = [f"network {one['Name']}" for one in listing(node, "/networks")]
        here += [f"image {one['Id']}" for one in listing(node, "/images/json?all=1")]
        here += [f"volume {one['Name']}" for one in listing(node, "/volumes")["Volumes"] or ()]
        for container in listing(node, "/containers/json?all=1"):
            if HELPER in container["Labels"] or "com.docker.swarm.task.id" not in container["Labels"]:
                here.append(f"container {container['Names']}")
        objects |= {f"{name} on {node.name}" for name in here}
    return objects


def assert_nothing_added(lab: Lab, before: set[str], since: float | None = None) -> None:
    """Waits until the inventory holds nothing new."""
    try:
        timed("nothing is left", lambda: inventory(lab) <= before, since, TIMEOUT)
    except TimeoutError:
        assert not (left := inventory(lab) - before), sorted(left)


@contextlib.contextmanager
def firewall(
    lab: Lab, place: Literal["host", "front"], verdict: Literal["DROP", "REJECT"], workers: Sequence[str] = WORKERS
) -> Iterator[None]:
    """Lets only the swarm's ports pass to and from ``workers``: in each node's INPUT chain, or on the wire."""
    hook, match = ("INPUT", "-i eth0") if place == "host" else ("FORWARD", "")
    rules = [
        "-m conntrack --ctstate ESTABLISHED,RELATED -j RETURN",
        *(f"-p {port} -j RETURN" for port in ("tcp --dport 2377", "tcp --dport 7946")),
        *(f"-p {port} -j RETURN" for port in ("udp --dport 7946", "udp --dport 4789")),
        *(f"{side} {lab.nodes[name].address} -j {verdict}" for name in workers for side in ("-s", "-d")),
    ]
    # Connection tracking may first see an open connection in its reply direction.
    rules.insert(1, "-p tcp ! --syn -j RETURN")

    def apply(*commands: str) -> None:
        table = "\n".join(["*filter", *commands, "COMMIT", ""])
        for pid in [node.pid for node in lab.engines] if place == "host" else [lab.manager.wire]:
            restore = ["nsenter", "-t", str(pid), "-n", "iptables-restore", "--noflush"]
            subprocess.run(restore, input=table, text=True, check=True)

    apply(":LAB - [0:0]", *(f"-A LAB {rule}" for rule in rules), f"-I {hook} {match} -j LAB")
    try:
        yield
    finally:
        apply(f"-D {hook} {match} -j LAB", "-F LAB", "-X LAB")


@contextlib.contextmanager
def own_key(manager: LabNode, laptop: LabNode | None = None, address: str = "127.0.0.1") -> Iterator[None]:
    """Lets ``ops`` log in from ``laptop`` to the manager at ``address``, and to no other node."""
    laptop, folder = laptop or manager, "/home/ops/.ssh"
    laptop.run("sh", "-ec", f"mkdir {folder}; ssh-keygen -q -t ed25519 -N '' -f {folder}/id_ed25519")
    host_key = manager.run("ssh-keygen", "-yf", "/etc/ssh/lab_host_key").strip()
    laptop.run("tee", f"{folder}/known_hosts", stdin=f"{address} {host_key}\n")
    manager.run("mkdir", "-p", folder)
    manager.run("tee", f"{folder}/authorized_keys", stdin=laptop.run("cat", f"{folder}/id_ed25519.pub"))
    for node in (manager, laptop):
        node.run("chown", "-R", "ops", folder)
    try:
        yield
    finally:
        for node in (manager, laptop):
            node.run("rm", "-rf", folder)


def as_ops(node: LabNode, *args: str, via_swarm: bool = True, installed: str = "") -> list[str]:
    """The command line of ``dnet-tui [--via-swarm] ARGS`` for ``ops``: the checkout's program, or ``installed``."""
    user = ["setpriv", "--reuid", "ops", "--regid", "ops", "--init-groups"]
    folders = (REPOSITORY, *REPOSITORY.parents, *Path(sys.executable).resolve().parents)
    if not all(folder.stat().st_mode & 0o001 for folder in folders):  # the checkout or Python is in root's home
        user += ["--inh-caps", "+dac_read_search", "--ambient-caps", "+dac_read_search"]
    login = {"HOME": "/home/ops", "USER": "ops", "LOGNAME": "ops"}
    options = ["--via-swarm"] if via_swarm else []
    if installed:
        return node.enter([*user, installed, *options, *args], cwd=login["HOME"], environment=login)
    return node.enter([*user, sys.executable, "-m", "tui.app.cli", *options, *args], cwd=REPOSITORY, environment=login)


def dnet(lab: Lab, command: str, *args: str, stdin: bytes = b"", code: int = 0) -> bytes:
    """Runs a command as ``ops`` on the manager, checks its exit code, and returns its output."""
    argv = as_ops(lab.manager, command, "--timeout", "60", *args)
    done = subprocess.run(argv, input=stdin, capture_output=True, timeout=2 * TIMEOUT)
    assert done.returncode == code, (done.stdout[-2000:], done.stderr)
    return done.stdout


def rows(lab: Lab, command: str, *args: str, code: int = 0) -> list[Any]:
    return [json.loads(line) for line in dnet(lab, command, "--json", *args, code=code).splitlines()]


class Client:
    """A command of ``ops`` that keeps running. ``lines`` are its output and errors so far."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process, self.lines = process, list[str]()
        self.reader = threading.Thread(target=self._read, args=(process.stdout,))
        self.reader.start()

    def has_printed(self, *words: str) -> bool:
        assert self.process.poll() is None, self.lines[-5:]
        return any(all(word in line for word in words) for line in self.lines)

    def send(self, number: signal.Signals) -> None:
        """Sends a signal to dnet-tui, which is the child of nsenter."""
        children = subprocess.run(["pgrep", "-P", str(self.process.pid)], capture_output=True).stdout
        for pid in children.split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), number)
        if number is not signal.SIGSTOP:
            self.process.send_signal(signal.SIGCONT)  # nsenter stops when its child does

    def quit(self) -> None:
        self.send(signal.SIGINT)
        self.process.wait(TIMEOUT)
        self.reader.join()
        assert not any("Traceback" in line for line in self.lines), self.lines

    def _read(self, output: IO[str]) -> None:
        for line in output:
            self.lines.append(line)


@contextlib.contextmanager
def client(node: LabNode, *args: str) -> Iterator[Client]:
    """Runs ``dnet-tui --via-swarm ARGS`` as ``ops``, and kills it at the end."""
    pipes: Any = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(as_ops(node, *args), text=True, **pipes) as process:
        running = Client(process)
        try:
            yield running
        finally:
            if process.poll() is None:
                running.send(signal.SIGKILL)
            running.reader.join()
            print(*(line for line in running.lines if not line.startswith("{")), sep="", end="")
