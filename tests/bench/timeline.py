"""Cost of a timeline: ``python -m tests.bench.timeline [CONTAINERS ...]`` (default: 1,000 and 10,000).

The cluster is the simulated engine's synthetic scene. Its recording is that of ``tests.bench.recording``: a week, or as
much as fits into the default size limit, in which containers are replaced all the time.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import random
import sys
import tempfile
import time
from pathlib import Path

from msgspec.structs import replace

from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.history.recording.api import RecordedHistory
from backends.history.recording.reader import open_recording
from backends.history.timeline.folding import fold_timeline
from backends.history.timeline.reading import read_timeline
from backends.history.timeline.sources import NodeSources, Sources
from backends.model import Event, Kind, Node, Service, Snapshot, Task
from backends.model.api import Interest
from backends.nodes.transport.base import transport_for
from tests.bench.recording import _repeat, _simulate
from tests.fake import FakeServer
from tests.fake.scenario import open_scene
from tui.headless.settle import RequiredData, settle

_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NETWORK})


async def _measure(
    name: str, cluster: EngineCluster, since: float, until: float, recording: RecordedHistory | None
) -> None:
    before = time.process_time()
    timelines = [each async for each in read_timeline(cluster, since, until, journal=None, recording=recording)]
    unread = [gap.end for gap in timelines[-1].gaps if gap.source == "recorded tasks"]
    part = f", tasks of the last {(until - unread[-1]) / 3600:.1f} h" if unread else ""
    assert not [gap for gap in timelines[-1].gaps if gap.source == "recording file"]
    print(f"  {name}: CPU {time.process_time() - before:.2f} s{part}", flush=True)


def _bad_night(containers: int) -> Sources:
    """Every replica has failed four times, in a crash loop or hours apart. A tenth of the nodes has been down."""
    chance, now = random.Random(1), time.time()
    nodes = {
        f"n{n}": Node(id=f"n{n}", hostname=f"node-{n}", state="ready", created=1) for n in range(containers // 100)
    }
    services = {f"s{n}": Service(id=f"s{n}", name=f"app-{n}", replicas=10, created=1) for n in range(containers // 10)}
    tasks, node_ids = [], list(nodes)
    for number, service_id in enumerate(services):
        pause, first = (10, 5000)[number % 2], now - chance.uniform(25_000, 40_000)
        for slot, run in itertools.product(range(1, 11), range(5)):
            id, created = f"{service_id}.{slot}.{run}", first + run * pause + slot
            task = Task(id=id, service_id=service_id, slot=slot, node_id=chance.choice(node_ids), container_id=id)
            ended = {"state": "failed", "since": created + pause, "exit_code": 1, "error": "task: non-zero exit (1)"}
            tasks.append(replace(task, created=created, **ended if run < 4 else {"state": "running", "since": created}))
    events = [
        Event(time=at, time_nano=int(at * 1e9), scope="swarm", type="node", action="update", id=id, attributes=change)
        for id in node_ids[::10]
        for at, change in ((now - 20_000, {"state.new": "down"}), (now - 19_000, {"state.new": "ready"}))
    ]
    read = dict.fromkeys(nodes, NodeSources())
    snapshot = Snapshot(nodes=nodes, services=services)
    return Sources(
        since=now - 43_200, until=now, now=now, snapshot=snapshot, tasks=tasks, nodes=read, seen_events=events
    )


async def table(containers: int) -> None:
    async with FakeServer(open_scene("synthetic", count=containers, clock=time.time)) as server:
        engine = SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}")))
        async with contextlib.aclosing(EngineCluster(engine, interest=Interest(kinds=_KINDS))) as cluster:
            await cluster.start()
            snapshot = (await settle(cluster, RequiredData(_KINDS), 120)).snapshot
            print(f"timeline of {containers:,} containers")
            await _measure("12 h without incidents", cluster, time.time() - 43_200, time.time(), None)
            sources, before = _bad_night(containers), time.process_time()
            count = len(fold_timeline(sources).incidents)
            print(f"  {len(sources.tasks):,} tasks, {count:,} incidents: CPU {time.process_time() - before:.2f} s")
            with tempfile.TemporaryDirectory(prefix="bench-") as folder:
                path = Path(folder, "recording")
                _simulate(path, snapshot, churn=True)
                _repeat(path)
                with contextlib.closing(open_recording(path)) as recording:
                    start, end = recording.spans()[0]
                    await _measure("12 h of the recording", cluster, end - 43_200, end, recording)
                    await _measure(f"all {(end - start) / 3600:.0f} h of it", cluster, start, end, recording)


if __name__ == "__main__":
    for size in sys.argv[1:] or (1000, 10_000):
        asyncio.run(table(int(size)))
