"""Copies data between two workers, beside ``ssh tar | ssh tar``: ``python -m tests.lab.volume_bench``.

Each run is a new process on the manager, and the ways alternate. Copy times include the SSH logins, but not the start
of the relay service. Verifying includes syncing and the commit. The data is on disk, and needs twice its size.
``backup`` and then ``restore`` run those commands, with a third copy in a file. Growth is that beyond ``--plan``.

- Speed: ``--data 500MB --ways tar ssh``
- Memory: ``--data 500MB --ways ssh backup restore --runs 1``, and likewise for the other data
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import resource
import statistics
import subprocess
import sys
import time
from collections.abc import AsyncIterator

from backends.cluster.swarm import open_swarm
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import Kind
from backends.model.access.relay_service import RelayPolicy, ViaSwarm
from backends.model.api import Interest
from backends.nodes.ssh import library
from backends.nodes.volumes.data import NodeData
from tests.bench.client import PROGRAM
from tests.lab import lab as labs
from tests.lab.lab import Lab
from tests.lab.spec import REPOSITORY, LabSpec

_PATH, _LIMIT = "/run/volume-bench", 1800
_DATA = {
    "200MB": "head -c 200MB /dev/urandom >file",
    "500MB": "head -c 500MB /dev/urandom >file",
    "5GB": "head -c 5GB /dev/urandom >file",
    "100k-files": "for n in $(seq 100); do mkdir $n; head -c 1MB /dev/urandom | split -b 1000 - $n/; done",
}
_WAYS = ("tar", "docker-tar", "ssh", "relay", "ssh-slow", "relay-slow", "backup", "restore")
_SERVICE = ("--name=bench", "--mode=global", "lab/box:1", "sleep", "99999")
_COLUMNS = ("copy, s", "verify, s", "CPU of dnet-tui, s", "memory growth, MB")


async def _with_pauses(chunks: AsyncIterator[bytes], destination: str) -> AsyncIterator[bytes]:
    """Freezes the receiving container for 5 s after the first 10 MB."""
    script = "id=$(docker ps -qf label=dnet-tui.helper.staging); docker pause $id; sleep 5; docker unpause $id"
    size, pausing = 0, None
    async for chunk in chunks:
        if (size := size + len(chunk)) > 10e6 and pausing is None:
            pausing = await asyncio.create_subprocess_exec("ssh", destination, script, stdout=-1)
            await pausing.stdout.readline()
        yield chunk
    assert await pausing.wait() == 0


async def _stream(way: str, names: list[str]) -> list[float]:
    await library.load()
    spec, interest = EndpointSpec("unix:///var/run/docker.sock"), Interest(kinds=frozenset({Kind.NODE}))
    cluster = open_swarm(spec, engine_for=SdkEngine, relay=RelayPolicy(ViaSwarm.ASK), interest=interest)
    try:
        await cluster.start()
        while not cluster.snapshot.nodes:
            await asyncio.sleep(0.05)
        ids = [next(id for id, node in cluster.snapshot.nodes.items() if node.name == name) for name in names]
        await NodeData(cluster.engine, _PATH, "").measure()  # loads the Docker SDK, as planning does
        if way.startswith("relay"):
            cluster.relay_service.start(await cluster.relay_service.plan(set(ids)))
            await asyncio.gather(*map(cluster.engine_at, ids))
        memory, cpu, began = _peak(), time.process_time(), time.perf_counter()
        engines = await asyncio.gather(*map(cluster.engine_at, ids))
        source, destination = (NodeData(engine, "bench", name) for engine, name in zip(engines, names, strict=True))
        chunks = source.read()
        await destination.stage("id", _with_pauses(chunks, names[1]) if way.endswith("slow") else chunks)
        copied = time.perf_counter()
        await destination.verify("id")
        await destination.commit("id")
        return [copied - began, time.perf_counter() - copied, time.process_time() - cpu, _peak() - memory]
    finally:
        await cluster.relay_service.end()
        await cluster.aclose()


def _peak() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 / 1e6


def _tar(way: str, names: list[str]) -> list[float]:
    """``docker-tar`` runs tar in containers, to show what the engines' own copying costs."""
    run = f"docker run --rm -i --log-driver none --network none -v bench:{_PATH} lab/box:1" * (way != "tar")
    began = time.perf_counter()
    subprocess.run(
        f"ssh {names[0]} {run} tar -C {_PATH} -c . | ssh {names[1]} {run} tar -C {_PATH} -x", shell=True, check=True
    )
    return [time.perf_counter() - began]


def _archive(way: str, names: list[str]) -> list[float]:
    words = ("--type=volume", f"--from={names[0]}", "bench")
    if way == "restore":
        words = ("--allow-paths", f"--node={'='.join(names)}")
    command = (*PROGRAM, way, *words, f"{_PATH}/backup.tar")
    subprocess.run((*command, "--plan"), stdout=sys.stderr, check=False)
    before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.perf_counter()
    subprocess.run((*command, "--yes"), stdout=sys.stderr, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    cpu = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return [time.perf_counter() - began, 0, cpu, (after.ru_maxrss - before.ru_maxrss) * 1024 / 1e6]


def _run(lab: Lab, way: str) -> list[float]:
    source, destination = lab.engines[1:3]
    destination.run("find", _PATH, "-mindepth", "1", "-delete", timeout=_LIMIT)
    destination.run("sync", "-f", _PATH, timeout=_LIMIT)
    module = ("env", "-C", str(REPOSITORY), sys.executable, "-m", "tests.lab.volume_bench")
    return json.loads(lab.manager.run(*module, "--measure", way, source.name, destination.name, timeout=_LIMIT))


def _table(lab: Lab, options: argparse.Namespace) -> None:
    print("|data|way|speed, % of the first way", *_COLUMNS, "\n" + "|--" * 7 + "|", sep="|")
    for data in options.data:
        lab.engines[1].run("sh", "-ec", f"cd {_PATH}; rm -rf ./*; {_DATA[data]}", timeout=_LIMIT)
        runs = [{way: _run(lab, way) for way in options.ways} for _ in range(options.runs)]
        for way in options.ways:
            medians = map(statistics.median, zip(*(run[way] for run in runs), strict=True))
            speed = statistics.median(100 * run[options.ways[0]][0] / run[way][0] for run in runs)
            print("", data, way, f"{speed:.0f}", *(f"{value:.1f}" for value in medians), "", sep="|", flush=True)


def main() -> None:
    """Measures and prints."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", default=f"bench-{os.getpid()}")
    parser.add_argument("--data", nargs="+", choices=_DATA, default=["500MB", "5GB", "100k-files"])
    parser.add_argument("--ways", nargs="+", choices=_WAYS, default=_WAYS)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--measure", nargs=3, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.measure:
        way, *names = options.measure
        measure = {"tar": _tar, "docker-tar": _tar, "backup": _archive, "restore": _archive}.get(way)
        print(json.dumps(measure(way, names) if measure else asyncio.run(_stream(way, names))))
        return
    with labs.borrowed(LabSpec(options.name, sample=False)) as lab:
        for node in lab.engines[:3]:
            node.run("mkdir", "-p", _PATH, on_disk := str(node.folder / "volume-bench"))
            node.run("mount", "--bind", on_disk, _PATH)
            node.docker("volume", "create", "-o", "type=none", "-o", "o=bind", "-o", f"device={_PATH}", "bench")
        # The relay service needs an image that a task uses.
        lab.manager.docker("service", "create", "-q", "--no-resolve-image", *_SERVICE, timeout=_LIMIT)
        try:
            _table(lab, options)
        finally:
            lab.manager.docker("service", "rm", "bench")
            for node in lab.engines[:3]:
                node.run("sh", "-c", f"find {_PATH} -mindepth 1 -delete; umount {_PATH}", timeout=_LIMIT)


if __name__ == "__main__":
    main()
