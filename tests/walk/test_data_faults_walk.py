"""Move, backup and restore with a fault at a random moment. After ``recover``, the service runs on complete data.

Each case's number is its seed. The cases are independent, so ``-n 5`` shortens the run.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import signal
import subprocess
import time
from collections.abc import Iterator

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.walk.data_lab import DISK, finish, running, start, succeed, swarm

pytestmark = [pytest.mark.lab, pytest.mark.batch(6)]

_ENGINE_DISK, _WITNESS, _FILE = "/var/lib/docker", "/dev/shm", f"{DISK}/backup.tar"
_FILL = """for d in /a /b; do cd $d; head -c 15000000 /dev/urandom >big; echo 1 >generation; touch log
for n in $(seq 300); do echo $n >small$n; done; md5sum big small* >sums; done"""
_IS_COMPLETE = "cd /a && md5sum -sc sums && cd /b && md5sum -sc sums && cmp /a/generation /b/generation"
#: Reports each start on incomplete data, and each write that succeeded, to a directory that all nodes share.
_PROGRAM = f"""trap 'stop=1' TERM
{_IS_COMPLETE} || echo INCOMPLETE >>/witness/$0
while [ -z "$stop" ]; do
  n=$((n+1)); echo " $HOSTNAME-$n" >>/a/log && echo $HOSTNAME-$n >>/witness/$0; sleep 0.3
done"""
_FAULTS = ("kill", "cut-source", "full-destination", "kill", "cut-destination", "full-source")
_COMMANDS = ("move", "backup", "restore")
#: A disk that is full at a random time often misses the copy. One that is *filling* ends at a random byte of it.
_REMOVE_OLD_COPIES = """docker ps -aq -f label=dnet-tui.guard=old-copy | xargs -r docker rm -f
docker volume ls -q -f label=dnet-tui.old-copy | xargs -r docker volume rm"""
_KINDS = [
    *itertools.product(["ssh"] * 3, _FAULTS, _COMMANDS),
    *itertools.product(["relay"], _FAULTS, _COMMANDS),
    *itertools.product(("ssh", "relay"), ["filling-destination"], _COMMANDS),
]
_CASES = [pytest.param(seed, *kind, marks=[pytest.mark.slow] if seed else []) for seed, kind in enumerate(_KINDS)]


@pytest.fixture(scope="module")
def own_lab() -> Iterator[Lab]:
    with swarm("manager1", "worker1", "worker2") as lab:
        yield lab


@contextlib.contextmanager
def service_on(lab: Lab, node: LabNode, name: str, *, is_pinned: bool) -> Iterator[None]:
    mounts = [f"--mount=src={name}-{volume},dst=/{volume}" for volume in "ab"]
    node.docker("run", "--rm", "--network=none", *mounts, BOX, "sh", "-c", _FILL)
    constraint = f"node.hostname=={node.name}"
    options = (f"--name={name}", f"--constraint={constraint}", f"--mount=type=bind,src={_WITNESS},dst=/witness")
    lab.manager.docker(
        "service", "create", "-d", "--no-resolve-image", *options, *mounts, BOX, "sh", "-c", _PROGRAM, name
    )
    try:
        running(lab, name)
        if not is_pinned:
            lab.manager.docker("service", "update", "-d", "--no-resolve-image", "--constraint-rm", constraint, name)
        yield
    finally:
        print(lab.manager.docker("service", "ps", "--no-trunc", name))
        lab.manager.docker("service", "rm", name)
        wait_for(lambda: not any(each.containers_of(name) for each in lab.engines), "the service's end", 120)
        for each in lab.engines:
            each.run("sh", "-c", _REMOVE_OLD_COPIES)
            each.run("sh", "-c", f"docker volume rm {name}-a {name}-b; rm -rf {_WITNESS}/{name} {DISK}/*")


@contextlib.contextmanager
def full_disk(node: LabNode, free_kib: int = 4) -> Iterator[None]:
    disk = DISK if node.spec.role == "manager" else _ENGINE_DISK
    # The remount fails if more was written in the meantime.
    used = f"$(($(df -k --output=used {disk} | tail -1) + {free_kib}))k"
    node.run("sh", "-c", f"until mount -o remount,size={used} {disk}; do :; done")
    try:
        yield
    finally:
        node.run("mount", "-o", "remount,size=50%", disk)


@contextlib.contextmanager
def cut_link(node: LabNode) -> Iterator[None]:
    node.cut_link()
    try:
        yield
    finally:
        node.restore_link()


def access(lab: Lab, way: str) -> tuple[str, ...]:
    """Leaves only one way to the workers, until the next repair. Returns the flags that it needs."""
    for node in lab.engines[1:] if way == "relay" else ():
        node.stop_sshd()
    return ("--yes", "--via-swarm") if way == "relay" else ("--yes",)


def wait_for_record(lab: Lab, process: subprocess.Popen[str]) -> None:
    """Waits until planning is over, since a fault before that changes nothing."""
    records = lambda: lab.manager.run("find", DISK, "-path", "*/unfinished/*.json")  # noqa: E731
    wait_for(lambda: process.poll() is not None or records(), "the start of the change", 120)


def duration_of(lab: Lab, *args: str) -> float:
    process = start(lab, *args)
    wait_for_record(lab, process)
    began = time.monotonic()
    assert finish(process)[0] == 0
    return time.monotonic() - began


@pytest.mark.parametrize(("seed", "way", "fault", "command"), _CASES)
def test_the_service_runs_on_complete_data_after_recover(own_lab: Lab, seed, way, fault, command) -> None:
    lab, chance, name = own_lab, random.Random(seed), f"app{os.getpid()}-{seed}"
    lab.repair()
    home, other = chance.sample(lab.engines[1:], 2)
    args, source, destination = {
        "move": ((name, other.name), home, other),
        "backup": ((name, _FILE), home, lab.manager),
        "restore": ((_FILE,), lab.manager, home),
    }[command]
    # Swarm itself moves an unpinned task away from a node that is cut off or full.
    with service_on(lab, home, name, is_pinned=fault != "kill" or chance.random() < 0.3):
        # GIVEN a service that writes to two volumes, and an older backup of them
        flags = access(lab, way)
        duration = duration_of(lab, "backup", *flags, name, _FILE)
        home.docker("exec", running(lab, name)[1], "sh", "-c", "echo 2 | tee /a/generation /b/generation")
        # WHEN the command meets a fault
        process = start(lab, command, *flags, *args)
        wait_for_record(lab, process)
        fills = fault == "filling-destination"
        time.sleep(moment := 0 if fills else chance.uniform(0, duration * (1 if command == "backup" else 1.4)))
        print(f"{fault} after {moment:.1f} s; a backup takes {duration:.1f} s")
        if fault == "kill":
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        elif fills:
            with full_disk(destination, chance.randrange(1000, 14000)):
                assert process.wait(400) != 0
                assert not destination.run("find", f"{_ENGINE_DISK}/volumes", "-path", "*/.dnet*/big")
        else:
            inject = cut_link if fault.startswith("cut") else full_disk
            node = source if fault.endswith("source") else destination
            with inject(node), contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(chance.choice((20, 90)))
        code, _ = finish(process)
        # and the fault is over, and the user recovers in a direction that is offered
        lab.repair()
        lab.wait_ready(180)
        access(lab, way)
        first, second = chance.sample(("finish", "undo"), 2)
        if finish(start(lab, "recover", *flags, first))[0]:
            succeed(lab, "recover", *flags, second)
        assert "No unfinished changes" in succeed(lab, "recover")
        # THEN the service runs on complete data, and never ran on anything else
        node, container = running(lab, name)
        written = set(node.run("cat", f"{_WITNESS}/{name}").split())
        assert "INCOMPLETE" not in written
        generation, *log = node.docker(
            "exec", container, "sh", "-c", f"{_IS_COMPLETE} && cat /a/generation /a/log"
        ).split()
        assert written <= set(log) or (command, generation) == ("restore", "1")
        # and a restore has kept the data that it replaced
        if (command, generation) == ("restore", "1"):
            assert (
                node.run("sh", "-c", f"cat {_ENGINE_DISK}/volumes/{name}-?.old-*/_data/generation").split() == ["2"] * 2
            )
        # and success was reported only if true
        if code == 0:
            assert (node, generation) == (other if command == "move" else home, "1" if command == "restore" else "2")
        # and there is a whole backup, and no partial copy
        lab.manager.run("tar", "tf", _FILE)
        assert lab.manager.run("ls", "-A", DISK).split() == ["backup.tar", "state"]
        for each in lab.engines:
            assert not each.run("find", f"{_ENGINE_DISK}/volumes", "-path", f"*/{name}-*", "-name", ".dnet*")
