"""Logs followed on the simulated engine, which is as silent about what it leaves out as real ones are."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from backends.api import Interest, LogOptions
from backends.cluster import EngineCluster
from backends.fake import FakeServer
from backends.fake.engine_json import Obj
from backends.fake.loglines import Log
from backends.fake.make.service import spec
from backends.model import Key, Kind
from tests.unit.cluster.test_on_fake import cluster_on, until
from tui.logs import feed as feeds
from tui.logs.buffer import LogBuffer, LogNote
from tui.logs.feed import LogFeed


def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    """Looks after logs more often than real nodes need."""
    for name, seconds in {
        "CHECK": 0.5,
        "CHECK_MISSING": 0.2,
        "CHECK_DURATION": 0.2,
        "CHECK_TIMEOUT": 1.0,
        "GRACE": 0.2,
    }.items():
        monkeypatch.setattr(feeds, name, seconds)


@contextmanager
def following(cluster: EngineCluster, key: Key) -> Iterator[tuple[LogFeed, LogBuffer]]:
    buffer = LogBuffer()
    feed = LogFeed(cluster, key, LogOptions(follow=True, tail=5), buffer, lambda: None)
    feed.start()
    try:
        yield feed, buffer
    finally:
        feed.stop()


def marks(buffer: LogBuffer) -> list[str]:
    return [entry.text for entry in (buffer[at] for at in range(len(buffer))) if isinstance(entry, LogNote)]


def a_talker(server: FakeServer, *, here: bool = False) -> tuple[Obj, Obj]:
    """The running task that writes most, with its container, on the node that is asked or on the others."""
    found = []
    for task in server.world.tasks.values():
        host = server.world.host_of(task.get("NodeID", ""))
        box = host and host.containers.get(task["Status"].get("ContainerStatus", {}).get("ContainerID", ""))
        if box and (host is server.api.host) == here and box["State"]["Running"]:
            found.append((task, box))
    return min(found, key=lambda one: Log(one[1]).pace)


async def test_a_node_that_was_cut_off_is_told_of_and_its_log_goes_on(monkeypatch: pytest.MonkeyPatch) -> None:
    quick(monkeypatch)
    async with FakeServer("demo") as server, cluster_on(server, Kind.NODE, Kind.SERVICE) as cluster:
        task, box = a_talker(server)
        node = server.world.nodes[task["NodeID"]]
        cluster.watch(Interest(kinds=frozenset({Kind.NODE, Kind.SERVICE}), services=frozenset({task["ServiceID"]})))
        await until(lambda: task["ID"] in cluster.snapshot.tasks, "the tasks")
        with following(cluster, Key(Kind.SERVICE, task["ServiceID"])) as (feed, buffer):

            def times() -> list[float]:
                return [line.time or 0.0 for line in buffer.lines() if line.source == task["ID"]]

            await until(lambda: len(times()) > 5, "its lines")
            # WHEN the cable of a node is pulled, while its containers go on writing
            node["Status"]["State"] = "down"
            await until(lambda: node["ID"] in feed.missing, "a word that it is missing")
            seen = len(times())
            # AND is plugged in again
            node["Status"]["State"] = "ready"
            await until(lambda: len(times()) > seen + 5, "its lines again")
            found = times()
        # THEN the gap is told at its place, and each line is there once, those of the time without a cable too
        name = node["Description"]["Hostname"]
        (told,) = [text for text in marks(buffer) if name in text]
        assert re.fullmatch(rf"{name} did not answer from [\d:]+ to [\d:]+; its lines were read later", told)
        assert len(found) == len(set(found)) == round((found[-1] - found[0]) / Log(box).pace) + 1
        assert found == sorted(found)


async def test_lines_that_do_not_come_are_asked_for_again(monkeypatch: pytest.MonkeyPatch) -> None:
    quick(monkeypatch)
    async with FakeServer("demo") as server, cluster_on(server, Kind.NODE, Kind.SERVICE) as cluster:
        task, _ = a_talker(server)
        node = server.world.nodes[task["NodeID"]]
        with following(cluster, Key(Kind.TASK, task["ID"])) as (feed, buffer):
            await until(lambda: buffer.received > 5, "its lines")
            # WHEN a node was gone for so short a time that nobody noticed, but its agent
            monkeypatch.setattr(feed, "_note_missing", lambda gone: [])
            looks = server.counters.requests["/tasks/{id}/logs"]
            node["Status"]["State"] = "down"
            await until(lambda: server.counters.requests["/tasks/{id}/logs"] > looks + 1, "two looks")
            node["Status"]["State"] = "ready"
            seen = buffer.received
            # THEN its lines come all the same
            await until(lambda: buffer.received > seen + 5, "its lines again")
        assert marks(buffer)[0] == "▲ some lines were missing: requested again"


def texts(buffer: LogBuffer, task_id: str) -> list[str]:
    return [line.text for line in buffer.lines() if line.source == task_id]


def fail(server: FakeServer, box: Obj) -> str:
    """Ends a container badly; returns its last words, behind which no newline is."""
    box["State"].update(Running=False, Status="exited", ExitCode=1, FinishedAt=server.world.stamp())
    log = Log(box)
    last = log.line(log.count(server.world.now()) - 1)
    assert not last.terminated
    return last.text


@pytest.mark.parametrize("terminal", [False, True])
async def test_last_words_without_a_newline_are_in_the_log_of_a_service(terminal: bool) -> None:
    async with FakeServer("demo") as server, cluster_on(server, Kind.NODE, Kind.SERVICE) as cluster:
        task, box = a_talker(server)
        server.world.services[task["ServiceID"]]["Spec"]["TaskTemplate"]["ContainerSpec"]["TTY"] = terminal
        words = fail(server, box)
        # WHEN the log of its service is followed, which never ends
        with following(cluster, Key(Kind.SERVICE, task["ServiceID"])) as (_, buffer):
            # THEN they are its last line
            await until(lambda: texts(buffer, task["ID"])[-1:] == [words], "its last words")


@pytest.mark.parametrize("kind", [Kind.SERVICE, Kind.CONTAINER])
async def test_last_words_come_though_the_engine_keeps_them_back(kind: Kind, monkeypatch: pytest.MonkeyPatch) -> None:
    quick(monkeypatch)
    async with FakeServer("demo") as server, cluster_on(server, Kind.CONTAINER) as cluster:
        task, box = a_talker(server, here=kind is Kind.CONTAINER)
        key = Key(kind, task["ServiceID"] if kind is Kind.SERVICE else box["Id"])
        with following(cluster, key) as (_, buffer):
            await until(lambda: buffer.received > 5, "its lines")
            # WHEN a program ends while its log is followed
            words = fail(server, box)
            # THEN its last words come
            await until(lambda: words in [line.text for line in buffer.lines()[-20:]], "its last words")


async def test_a_log_driver_that_keeps_nothing_is_why_a_page_is_empty() -> None:
    async with FakeServer("demo") as server, cluster_on(server, Kind.SERVICE, Kind.CONTAINER) as cluster:
        here = [f"node.hostname=={server.api.host.name}"]
        given = spec("quiet", "nginx:1.25", log_driver="none", constraints=here)
        service = server.scene.orchestrator.create(given)

        def boxes() -> list[str]:
            return [c.id for c in cluster.snapshot.containers.values() if c.service_name == "quiet"]

        await until(lambda: service["ID"] in cluster.snapshot.services and bool(boxes()), "the service")
        (task,) = server.world.tasks_of(service["ID"])
        for key in (
            Key(Kind.SERVICE, service["ID"]),
            Key(Kind.TASK, task["ID"]),
            Key(Kind.CONTAINER, boxes()[0]),
        ):
            with following(cluster, key) as (feed, buffer):
                await until(lambda: feed.unreadable is not None, f"the reason for {key.kind}")
                assert marks(buffer) == [
                    "▲ its log driver none keeps nothing that can be read",
                    "to read it: docker service update --log-driver json-file quiet",
                ]


@pytest.mark.parametrize("ended", [Kind.SERVICE, Kind.TASK])
async def test_a_log_to_which_nothing_can_be_added_has_ended(ended: Kind, monkeypatch: pytest.MonkeyPatch) -> None:
    quick(monkeypatch)
    async with FakeServer("demo") as server, cluster_on(server, Kind.SERVICE, Kind.TASK) as cluster:
        task, _ = a_talker(server)
        service = server.world.services[task["ServiceID"]]
        key = Key(ended, service["ID"] if ended is Kind.SERVICE else task["ID"])
        with following(cluster, key) as (feed, buffer):
            await until(lambda: buffer.received > 0, "its log")
            # WHEN the service is removed, or the task ends
            if ended is Kind.SERVICE:
                server.scene.orchestrator.remove(service)
            else:
                server.scene.orchestrator.end(task)
            # THEN the log says so instead of following what never comes
            why = "it was removed" if ended is Kind.SERVICE else "the log ended with its task"
            await until(lambda: feed.ended == why, why)


async def test_the_log_of_a_past_task_on_a_node_that_is_gone_says_why_it_is_empty(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    quick(monkeypatch)
    async with FakeServer("demo") as server, cluster_on(server, Kind.NODE, Kind.TASK) as cluster:
        down = next(node for node in cluster.snapshot.nodes.values() if node.state == "down")
        past = next(task for task in cluster.snapshot.tasks.values() if task.node_id == down.id and task.is_over)
        with following(cluster, past.key) as (feed, _):
            await until(lambda: bool(feed.ended), "its end")
            assert feed.ended == f"{down.name} does not answer: its log is not available"
