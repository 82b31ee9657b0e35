"""Nodes that differ from Debian's: userns-remap, Red Hat's sshd, the paths of Docker's snap, a missing directory."""

from __future__ import annotations

import json
import os
import shlex
import time
from collections.abc import Iterator

import pytest

from backends.diagnosis.faults.view import SETTLE_TIME
from backends.nodes.relay import specs
from tests.contract.test_relay_service_lab import serve, swarm
from tests.lab import lab as labs
from tests.lab import sample
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.relay import CREATE, dnet, rows, timed
from tests.lab.spec import LabSpec, NodeSpec, NodeUser

pytestmark = pytest.mark.lab

_NODES = (
    NodeSpec("remapped", "manager", "old", ("--userns-remap=default",), users=(NodeUser("ops"),)),
    NodeSpec("snap", engine="old"),
)
#: Like Red Hat's sshd, it fails without CAP_AUDIT_WRITE. A relay task has no /proc.
_SSHD = """#!/bin/sh
python3 -ISc 'import ctypes, sys; sys.exit(not ctypes.CDLL(None).prctl(23, 29, 0, 0, 0))' && exec /usr/sbin/sshd "$@"
"""
_CONFIG = "/run/snap.json"


@pytest.fixture(scope="module")
def unusual() -> Iterator[Lab]:
    """As in the snap, the worker's dockerd has its own mount namespace, so the host does not see its namespaces."""
    require_lab()
    with labs.borrowed(LabSpec(f"unusual-{os.getpid()}", _NODES, swarm=False, sample=False)) as lab:
        manager, snap = lab.engines
        manager.run("rm", "-r", "/home/ops/.ssh")
        for node in lab.engines:
            node.run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/usr/local/sbin")
            node.run("install", "/dev/stdin", "/usr/local/sbin/sshd", stdin=_SSHD)
        command = snap.run("sh", "-c", "cat /proc/$(cat /run/docker.pid)/cmdline").split("\0")[:-1]
        environment = snap.run("sh", "-c", "cat /proc/$(cat /run/docker.pid)/environ").split("\0")
        path = next(one for one in environment if one.startswith("PATH="))
        snap.shut_engine()
        snap.run(
            "tee", _CONFIG, stdin=json.dumps({"exec-root": "/var/run/snap.docker", "pidfile": "/run/elsewhere.pid"})
        )
        line = shlex.join(("setsid", "unshare", "--mount", "env", path, *command, f"--config-file={_CONFIG}"))
        snap.run("sh", "-c", f"{line} </dev/null >/dev/null 2>&1 &")
        snap.wait_engine()
        manager.docker("swarm", "init", "--advertise-addr", manager.address)
        token = manager.docker("swarm", "join-token", "-q", "worker").strip()
        snap.docker("swarm", "join", "--token", token, manager.address)
        manager.docker("network", "create", "-d", "overlay", "shop")
        manager.docker(*CREATE, "--name=web", "--mode=global", "--network=shop", "--endpoint-mode=dnsrr", BOX)
        timed("the service runs", lambda: sample.running_tasks(manager) == {"web": 2})
        time.sleep(SETTLE_TIME)  # the doctor ignores the entries of younger tasks
        yield lab


async def test_the_relay_starts_although_the_node_lacks_a_program_directory(unusual: Lab, monkeypatch) -> None:
    monkeypatch.setattr(specs, "PROGRAM_DIRECTORIES", (*specs.PROGRAM_DIRECTORIES, "/lib128"))
    async with swarm(unusual) as cluster:
        await serve(cluster, "snap")


def test_the_debug_shell_starts_under_userns_remap(unusual: Lab) -> None:
    (container,) = unusual.manager.containers_of("web")
    assert dnet(unusual, "exec", "--tools", "--allow-helper", container, "--", "echo", "works") == b"works\n"


def test_the_doctor_finds_and_fixes_a_wrong_entry_in_the_snaps_namespaces(unusual: Lab) -> None:
    # GIVEN forwarding entries that point to the node itself
    snap, network = unusual.nodes["snap"], unusual.manager.docker("network", "ls", "-qf", "name=shop")[:10]
    enter = f"nsenter --net=$(ls /proc/$(cat /run/elsewhere.pid)/root/run/snap.docker/netns/*-{network})"

    def entries() -> set[str]:
        table = snap.run("sh", "-c", f"{enter} bridge fdb show dev vxlan0").splitlines()
        return {line.split()[0] for line in table if f" dst {unusual.manager.address} " in line}

    timed("the task and the load balancer are known", lambda: len(entries()) == 2)
    for mac in entries():
        snap.run("sh", "-c", f"{enter} bridge fdb replace {mac} dev vxlan0 dst {snap.address} self permanent")
    # WHEN the doctor's fixes are run as printed
    faults = rows(unusual, "doctor", code=1)
    stale = [one for one in faults if one["cause"] == "stale-forwarding"]
    for fault in stale:
        unusual.nodes[fault["fix_on"]].run("sh", "-ec", fault["fix"])
    # THEN each has repaired an entry
    assert len(entries()) == len(stale) > 0, json.dumps(faults)
