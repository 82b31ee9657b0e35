"""Followed logs on a real swarm, where a manager silently omits the nodes that it cannot reach."""

from __future__ import annotations

import asyncio
import re
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest

from backends.cluster.combined import EngineCluster
from backends.model import Key, Kind
from backends.model.api import Interest, LogOptions
from tests.contract.conftest import connectable
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.swarm import opened
from tui.views.logs.buffer import LogBuffer, LogNote
from tui.views.logs.feed import LogFeed

pytestmark = pytest.mark.lab
KINDS = frozenset({Kind.NODE, Kind.SERVICE})
TIMEOUT = 120.0
COUNT = "i=0; while :; do i=$((i+1)); echo $i; sleep 0.5; done"


async def until(condition: Callable[[], bool], what: str) -> None:
    end = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < end, f"timed out waiting for {what}"
        await asyncio.sleep(0.1)


@asynccontextmanager
async def followed(lab: Lab, *options: str, script: str) -> AsyncIterator[tuple[LogFeed, LogBuffer]]:
    """A service that runs a script, with its log followed."""
    create = ("service", "create", "-d", "-q", "--no-resolve-image", "--name=logged")
    service_id = lab.manager.docker(*create, *options, BOX, "sh", "-c", script).strip()
    cluster = EngineCluster(connectable(str(lab.manager.socket)), interest=Interest(KINDS, frozenset({service_id})))
    await cluster.start()
    buffer = LogBuffer()
    feed = LogFeed(cluster, Key(Kind.SERVICE, service_id), LogOptions(), buffer, lambda: None)
    try:
        await until(lambda: service_id in cluster.snapshot.services, "the service")
        feed.start()
        yield feed, buffer
    finally:
        feed.stop()
        await cluster.aclose()
        lab.manager.docker("service", "rm", service_id)


@pytest.mark.parametrize("terminal", ["--tty=false", "--tty"])
async def test_last_line_without_a_newline_is_shown(lab: Lab, terminal: str) -> None:
    script = 'echo starting; printf "fatal: no config"; exit 1'
    async with followed(lab, terminal, "--restart-condition=none", script=script) as (_, buffer):
        await until(lambda: len(buffer.lines()) == 2, "both lines")
        assert [line.text for line in buffer.lines()] == ["starting", "fatal: no config"]


async def test_lines_arrive_once_despite_cut_link_and_killed_engine(lab: Lab) -> None:
    _, cut, killed = lab.engines
    async with followed(lab, "--mode=global", script=COUNT) as (feed, buffer):

        def nodes(since: float = 0.0) -> set[str]:
            return {line.node_id for line in buffer.lines() if line.time and line.time > since}

        await until(lambda: len(nodes()) == 3, "lines of all nodes")
        # WHEN one node is cut off and the engine of another is killed
        cut.cut_link()
        killed.kill_engine()
        try:
            await until(lambda: len(feed.missing) == 2, "both nodes to be reported missing")
        finally:
            cut.restore_link()
            await asyncio.to_thread(killed.start_engine)
        # THEN the log goes on with the lines of all
        back = time.time()
        await until(lambda: len(nodes(back)) == 3 and not feed.missing, "new lines of all nodes")
        # AND none is there twice, and none is missing
        by_source: dict[str, list[int]] = defaultdict(list)
        for line in buffer.lines():
            by_source[line.source].append(int(line.text))
        for numbers in by_source.values():
            assert sorted(numbers) == list(range(1, max(numbers) + 1))


async def test_node_lost_by_the_manager_is_read_directly_and_gaps_are_reported(lab: Lab) -> None:
    worker = lab.nodes["worker2"]
    create = ("service", "create", "-d", "-q", "--no-resolve-image", "--name=logged", "--mode=global", BOX)
    service_id = lab.manager.docker(*create, "sh", "-c", COUNT).strip()
    rule = ("OUTPUT", "-p", "tcp", "--dport", "2377", "-j", "DROP")
    buffer = LogBuffer()

    def has_note(text: str) -> bool:
        notes = (entry for entry in (buffer[at] for at in range(len(buffer))) if isinstance(entry, LogNote))
        return any(re.search(text, note.text) for note in notes)

    interest = Interest(KINDS, frozenset({service_id}))
    async with opened(lab, interest=interest) as (cluster, _):
        feed = LogFeed(cluster, Key(Kind.SERVICE, service_id), LogOptions(), buffer, lambda: None)

        def numbers() -> list[int]:
            node_id = next((node.id for node in cluster.snapshot.nodes.values() if node.name == worker.name), "")
            return [int(line.text) for line in buffer.lines() if line.node_id == node_id]

        try:
            await until(lambda: service_id in cluster.snapshot.services, "the service")
            feed.start()
            await until(lambda: len(numbers()) > 3, "its lines")
            # WHEN a node does not reach the managers any more, but can be reached over SSH
            worker.run("iptables", "-I", *rule)
            await until(
                lambda: has_note("worker2: reading directly from its engine"), "the note about reading directly"
            )
            seen = len(numbers())
            await until(lambda: len(numbers()) > seen + 3, "its lines from there")
            # THEN each line is there once
            assert numbers() == list(range(1, len(numbers()) + 1))
            # AND when its engine ends as well, the log says where it was not read
            await asyncio.to_thread(worker.kill_engine)
            await until(lambda: has_note("worker2: logs missing from here on"), "the gap")
            worker.run("iptables", "-D", *rule)
            await asyncio.to_thread(worker.start_engine)
            # Earlier lines may still arrive, in which case the note says that they were read later.
            await until(lambda: has_note(r"worker2:? (logs missing|did not respond) from [\d:]+ to [\d:]+"), "its end")
            await until(lambda: not feed.missing, "all nodes")
        finally:
            feed.stop()
            lab.manager.docker("service", "rm", service_id)
