"""The relay service beside plain SSH: ``python -m tests.lab.relay_bench [--name LAB] [--nodes N] [--runs N]``.

It runs on the manager of a lab. The time to the containers counts from the yes in the dialog; for SSH, from the first
connection. The overlay is forced by a firewall on the manager that drops the hub's port.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import statistics
import sys
import time
from urllib.parse import urlencode

from backends.cluster.swarm import SwarmCluster, open_swarm
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import Key, Kind
from backends.model.access.relay_service import RelayPolicy, ViaSwarm
from backends.model.api import ExecRequest, Interest
from backends.nodes.ssh import library
from tests.lab import images
from tests.lab import lab as labs
from tests.lab.lab import Lab
from tests.lab.relay import CREATE
from tests.lab.spec import REPOSITORY, LabSpec, NodeSpec

_SERVICE, _MEGABYTES = "measured", 100
_FIREWALL = ("INPUT", "-i", "eth0", "-p", "tcp", "--syn", "--dport", "32768:65535", "-j", "DROP")
#: Prints the private and the proportional memory in kB of the processes of dnet-tui's containers, with their shims and
#: without the metrics collector, which runs over SSH too.
_MEMORY = """
for id in $(docker ps -q --no-trunc --filter label=dnet-tui.helper); do
  pid=$(docker inspect -f '{{.State.Pid}}' $id)
  children=$(pgrep -P $pid; pgrep -P "$(pgrep -d, -P $pid)")
  for each in $pid $children $(pgrep -f "shim.*$id" | grep -vx $$); do cat /proc/$each/smaps_rollup; done
done 2>/dev/null | awk '/^Private_/ { own += $2 } /^Pss:/ { shared += $2 } END { print own + 0, shared + 0 }'
"""


async def _measure(way: str) -> dict[str, float]:
    """Runs on the manager."""
    await library.load()  # the attempt to use SSH has done that before the dialog opens
    spec, policy = EndpointSpec("unix:///var/run/docker.sock"), RelayPolicy(ViaSwarm.ASK)
    interest = Interest(kinds=frozenset({Kind.NODE, Kind.CONTAINER}))
    cluster = open_swarm(spec, engine_for=SdkEngine, relay=policy, interest=interest)
    try:
        await cluster.start()
        while not cluster.snapshot.nodes:
            await asyncio.sleep(0.05)
        others = cluster.snapshot.nodes.keys() - {cluster.snapshot.node_id}
        plans = await cluster.relay_service.plan(others)
        began = time.perf_counter()
        if way == "SSH":
            cluster.connect_all()
        else:
            cluster.relay_service.start(plans)
        async with asyncio.timeout(120):
            while others - {one.node_id for one in cluster.snapshot.containers.values()}:
                await asyncio.sleep(0.01)
        result = {"containers of all nodes, s": time.perf_counter() - began}
        worker = next(id for id in others if cluster.snapshot.nodes[id].name == "worker1")
        key = next(one.key for one in cluster.snapshot.containers.values() if one.node_id == worker)
        await asyncio.sleep(1.0)
        result["key echo, ms"] = await _echo(cluster, key)
        result["download, MB/s"], result["upload, MB/s"] = await _download(cluster, key), await _upload(cluster, key)
        if way != "SSH":
            result["private memory, MB"], result["PSS, MB"] = await _memory()
            await cluster.run(worker, "true")
            result["private memory with the helper, MB"], result["PSS with the helper, MB"] = await _memory()
            await cluster.relay_service.end()
        return result
    finally:
        await cluster.aclose()


async def _memory() -> list[float]:
    ssh = await asyncio.create_subprocess_exec("ssh", "worker1", "sh", stdin=-1, stdout=-1)
    return [int(size) * 1024 / 1e6 for size in (await ssh.communicate(_MEMORY.encode()))[0].split()]


async def _echo(cluster: SwarmCluster, key: Key) -> float:
    session, times = await cluster.exec(key, ExecRequest(("cat",))), []
    for _ in range(60):
        await asyncio.sleep(0.02)
        began = time.perf_counter()
        await session.write(b"x")
        await session.read()
        times.append(time.perf_counter() - began)
    await session.close()
    return statistics.median(times) * 1000


async def _download(cluster: SwarmCluster, key: Key) -> float:
    command = ("dd", "if=/dev/zero", "bs=1000000", f"count={_MEGABYTES}")
    session = await cluster.exec(key, ExecRequest(command, tty=False, stdin=False))
    began, size = time.perf_counter(), 0
    while data := await session.read():
        size += len(data)
    seconds = time.perf_counter() - began
    await session.close()
    assert size >= _MEGABYTES * 1e6
    return _MEGABYTES / seconds


async def _upload(cluster: SwarmCluster, key: Key) -> float:
    session = await cluster.exec(key, ExecRequest(("wc", "-c"), tty=False))
    began = time.perf_counter()
    for _ in range(_MEGABYTES * 4):
        await session.write(bytes(250_000))
    await session.write_eof()
    assert int(await session.read()) == _MEGABYTES * 1e6
    seconds = time.perf_counter() - began
    await session.close()
    return _MEGABYTES / seconds


def _docker_alone(lab: Lab, *, overlay: bool) -> float:
    """Seconds until a plain service runs on all workers, on the host network or on a new overlay."""
    manager, began, network = lab.manager, time.perf_counter(), "host"
    if overlay:
        network = manager.api("POST", "/networks/create", {"Name": "plain", "Driver": "overlay", "Internal": True})[
            "Id"
        ]
    options = ("--mode=global", "--constraint=node.role==worker", "--endpoint-mode=dnsrr", "--stop-signal=SIGKILL")
    manager.docker(*CREATE, "--name=plain", f"--network={network}", *options, images.BOX, "sleep", "9999")
    tasks = "/tasks?" + urlencode({"filters": '{"service": ["plain"]}'})
    while sum(task["Status"]["State"] == "running" for task in manager.api("GET", tasks)) < len(lab.nodes) - 1:
        time.sleep(0.1)
    seconds = time.perf_counter() - began
    manager.docker("service", "rm", "plain")
    time.sleep(7.0)  # the nodes remove the tasks' containers
    if overlay:
        manager.docker("network", "rm", network)
    return seconds


def _medians(lab: Lab, way: str, runs: int) -> dict[str, float]:
    words = ("env", "-C", str(REPOSITORY), sys.executable, "-m", "tests.lab.relay_bench", "--measure", way)
    results = []
    for _ in range(runs):
        results.append(json.loads(lab.manager.run(*words, timeout=300)))
        time.sleep(3.0)  # the nodes remove the tasks' containers
    return {name: statistics.median(result[name] for result in results) for name in results[0]}


def main() -> None:
    """Measures and prints."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", default=f"bench-{os.getpid()}")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--measure", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.measure:
        print(json.dumps(asyncio.run(_measure(options.measure))))
        return
    nodes = (NodeSpec("manager1", role="manager"), *(NodeSpec(f"worker{n}") for n in range(1, options.nodes)))
    with labs.borrowed(LabSpec(options.name, nodes, sample=False)) as lab:
        create = ("service", "create", "-q", "--no-resolve-image", "--mode=global", f"--name={_SERVICE}")
        lab.manager.docker(*create, images.BOX, "sleep", "9999", timeout=120)
        try:
            columns = {way: _medians(lab, way, options.runs) for way in ("SSH", "host network")}
            lab.manager.run("iptables", "-I", *_FIREWALL)
            try:
                columns["overlay"] = _medians(lab, "overlay", options.runs)
            finally:
                lab.manager.run("iptables", "-D", *_FIREWALL)
            for way in ("host network", "overlay"):
                times = [_docker_alone(lab, overlay=way == "overlay") for _ in range(options.runs)]
                columns[way]["Docker alone: a task on each worker, s"] = statistics.median(times)
        finally:
            lab.manager.docker("service", "rm", _SERVICE)
    print(f"| {options.nodes} nodes |", *(f"{way} |" for way in columns), "\n|--|--|--|--|")
    for name in columns["overlay"]:
        print(f"| {name} |", *(f"{one[name]:.3g} |" if name in one else "|" for one in columns.values()))


if __name__ == "__main__":
    main()
