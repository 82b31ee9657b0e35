"""The log page: status, merged logs, replica selection and search."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from types import MappingProxyType
from typing import cast
from unittest.mock import AsyncMock

import msgspec

from backends.model import Changes, Container, EngineInfo, Key, Kind, Link, LinkState, Node
from backends.model.api import Engine, Json, LogBatch, LogLine, LogOptions
from backends.util.errors import Disconnected
from tests.tui.stage import cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.unit.tui.actions.support import by_id
from tui.app.app import DnetApp
from tui.screens.pages.logs import LogsPage


async def test_unreadable_log_driver_is_reported() -> None:
    app = make_app(view="services")
    cluster = cluster_of(app)

    async def inspect(key: Key) -> Json:
        return {"Spec": {"TaskTemplate": {"LogDriver": {"Name": "none"}}}}

    @asynccontextmanager
    async def logs(key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        yield silent()

    async def silent() -> AsyncIterator[LogBatch]:
        await asyncio.Event().wait()
        yield LogBatch(())

    cluster.inspect, cluster.logs = inspect, logs
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN the log of a service is opened whose driver is none
        await pilot.press("l")
        # THEN the page says so, and what would show it, instead of following in silence
        await until(pilot, shows(app, "its log driver none does not support reading"))
        await until(pilot, shows(app, "for future logs: docker service update --log-driver json-file"))
        await until(pilot, shows(app, "▲ unreadable"))
        assert "following" not in screen_text(app)


async def test_lines_are_released_when_the_page_is_left() -> None:
    app = make_app(view="services")

    @asynccontextmanager
    async def logs(key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        yield lines()

    async def lines() -> AsyncIterator[LogBatch]:
        yield LogBatch((LogLine(1.0, "stdout", "the only line", "t"),))
        await asyncio.Event().wait()

    cluster_of(app).inspect, cluster_of(app).logs = AsyncMock(return_value={}), logs
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("l")
        await until(pilot, shows(app, "the only line"))
        page = app.workspace.page
        await pilot.press("escape")
        await until(pilot, lambda: not page.display)
        assert len(page.buffer) == 0


async def test_lost_connection_is_shown_until_the_log_resumes() -> None:
    app = make_app(view="services")
    cluster = cluster_of(app)
    back = asyncio.Event()

    async def inspect(key: Key) -> Json:
        return {}

    @asynccontextmanager
    async def logs(key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        if options.since is not None and not back.is_set():
            raise Disconnected("It is not there.")
        yield lines(options.since)

    async def lines(since: float | None) -> AsyncIterator[LogBatch]:
        yield LogBatch(tuple(LogLine(at, "stdout", f"line {at:g}", "t") for at in (1.0, 2.0, 3.0)))
        if since is None:
            raise Disconnected("The cable is out.")
        yield LogBatch((LogLine(4.0, "stdout", "line 4", "t"),))
        await asyncio.Event().wait()

    cluster.inspect, cluster.logs = inspect, logs
    cluster.engine.logs = FakeLogs({}).logs  # of the node that is down
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("l")
        # WHEN the connection is lost
        await until(pilot, shows(app, "▲ connection lost: The cable is out."))
        await until(pilot, shows(app, "connection lost, retrying"))
        # AND comes back
        back.set()
        # THEN it goes on, with each line once
        await until(pilot, shows(app, "line 4"))
        await until(pilot, shows(app, "● following"))
        assert [screen_text(app).count(f"line {number}") for number in (1, 2, 3, 4)] == [1, 1, 1, 1]


async def test_log_of_an_ended_task_is_never_shown_as_following() -> None:
    app = make_app(view="services")
    cluster = cluster_of(app)

    async def inspect(key: Key) -> Json:
        return {}

    @asynccontextmanager
    async def logs(key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        yield lines()

    async def lines() -> AsyncIterator[LogBatch]:
        yield LogBatch((LogLine(1.0, "stdout", "its last line", "t"),))
        await asyncio.Event().wait()

    cluster.inspect, cluster.logs = inspect, logs
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN the previous task's log is opened, which the engine follows forever
        await pilot.press("up", "p")
        await until(pilot, shows(app, "its last line"))
        # THEN it is shown as ended from the start
        await until(pilot, shows(app, "1 line buffered"))
        assert "○ the log ended with its task   1 line buffered" in screen_text(app)


class FakeLogs:
    """Logs by object ID; following one blocks after its last line. Each engine has its own instance."""

    def __init__(self, lines: dict[str, list[LogLine]]) -> None:
        self.lines = lines
        self.requests: list[tuple[str, LogOptions]] = []

    @asynccontextmanager
    async def logs(self, key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        self.requests.append((key.id, options))
        yield self._read(key.id)

    async def _read(self, name: str) -> AsyncIterator[LogBatch]:
        yield LogBatch(tuple(self.lines.get(name, ())))
        await asyncio.Event().wait()

    @asynccontextmanager
    async def ended(self, key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        """Logs that nothing more is written to."""
        self.requests.append((key.id, options))

        async def batches() -> AsyncIterator[LogBatch]:
            yield LogBatch(tuple(self.lines.get(key.id, ())))

        yield batches()


def line(at: float, text: str, source: str) -> LogLine:
    return LogLine(at, "stdout", text, source)


def positions(app: DnetApp, *words: str) -> list[int]:
    return [screen_text(app).find(word) for word in words]


async def test_logs_of_marked_rows_are_merged_by_time() -> None:
    app = make_app(view="services")
    fake_logs = FakeLogs(
        {
            "svc-web": [line(11.0, "asks for 7", "task-web-1"), line(13.0, "has 7", "task-web-1")],
            "svc-db": [line(12.0, "finds 7", "task-db-1")],
        }
    )
    cluster_of(app).logs = fake_logs.logs  # type: ignore[method-assign]
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN two services are marked and their logs opened
        await pilot.press("space", "up", "space", "l")
        await until(pilot, shows(app, "finds 7"))
        await until(pilot, shows(app, "has 7"))
        # THEN they are merged, each line with its source
        asks, finds, has = positions(app, "asks for 7", "finds 7", "has 7")
        assert asks < finds < has
        await until(pilot, shows(app, "db.1 worker-1"))  # once the tasks are listed
        assert "web and 1 more › logs" in screen_text(app)
        # AND an action for one object refuses both
        await pilot.press("d")
        await until(pilot, shows(app, "2 are marked"))


async def test_replica_selection_also_covers_replacement_tasks() -> None:
    app = make_app(view="stacks")
    cluster = cluster_of(app)
    lines = [line(11.0, "of one", "task-web-1"), line(12.0, "of two", "task-web-2")]
    cluster.logs = FakeLogs({"svc-web": lines}).logs  # type: ignore[method-assign]
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, "shop"))
        await pilot.press("l")
        await until(pilot, shows(app, "of two"))
        # WHEN one replica is marked in the list
        await pilot.press("O")
        await until(pilot, shows(app, "3 of 3 shown"))
        await pilot.press("space")
        # THEN the log shows only its lines
        await until(pilot, lambda: "of two" not in screen_text(app))
        assert "of one" in screen_text(app)
        assert "only web.1" in screen_text(app) or "1 of 3 shown" in screen_text(app)
        # AND when a new task takes its place, the lines of that
        page = app.workspace.page
        assert isinstance(page, LogsPage)
        tasks = dict(cluster.snapshot.tasks)
        tasks["new"] = msgspec.structs.replace(tasks["task-web-1"], id="new", created=20.0)
        cluster.change(replace(cluster.snapshot, tasks=MappingProxyType(tasks)), Changes(kinds=frozenset({Kind.TASK})))
        page.buffer.append(LogBatch((line(21.0, "of its next task", "new"), line(22.0, "two again", "task-web-2"))))
        await pilot.press("escape")
        await until(pilot, shows(app, "of its next task"))
        assert "two again" not in screen_text(app)


async def test_logs_unreachable_for_the_manager_are_read_from_the_node() -> None:
    app = make_app(view="services")
    cluster = cluster_of(app)
    # GIVEN a node that the swarm has lost, whose engine responds anyway
    cluster.logs = FakeLogs({"svc-web": [line(11.0, "from the manager", "task-web-1")]}).logs  # type: ignore[method-assign]
    there = FakeLogs({"ctr-web-2": [line(12.0, "from its engine", "ctr-web-2")]})
    cluster.engine = cast(Engine, there)
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("up", "l")
        # THEN its lines are there, under the name of the task, and the log says where they come from
        await until(pilot, shows(app, "web.2 worker-1   from its engine"))
        assert "worker-1: reading directly from its engine, the service log lacks this node" in screen_text(app)
        assert "● following" in screen_text(app)


async def test_json_lines_are_formatted_until_raw_is_toggled() -> None:
    app = make_app(view="services")
    text = '{"level":"error","msg":"no route","status":502}'
    cluster_of(app).logs = FakeLogs({"svc-db": [line(11.0, text, "task-db-1")]}).logs  # type: ignore[method-assign]
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("l")
        await until(pilot, shows(app, "ERROR no route  status=502"))
        await pilot.press("r")
        await until(pilot, shows(app, text))
        # AND a search finds it by its fields, and marks nothing else
        await pilot.press("/", *"status>499", "enter")
        await until(pilot, shows(app, "match 1 of 1"))


async def test_last_log_lines_of_a_failed_task_appear_in_details() -> None:
    app = make_app(view="services")
    fake_logs = FakeLogs({"task-web-1-old": [line(5.0, "no route to db", "task-web-1-old")]})
    cluster_of(app).logs = fake_logs.ended  # type: ignore[method-assign]
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN the cursor rests on a service of which a task failed
        await pilot.press("up")
        # THEN its last lines are there
        await until(pilot, shows(app, "no route to db"))
        # AND in the detail of the task, which does not ask for them again
        await pilot.press("enter")
        await until(pilot, shows(app, "Past tasks"))
        await pilot.press("end")
        await until(pilot, shows(app, "no route to db"))
        assert [name for name, _ in fake_logs.requests] == ["task-web-1-old"]
        # AND on the page that says why, which reads more of the log
        await pilot.press("w")
        await until(pilot, shows(app, "› why"))
        await until(pilot, shows(app, "no route to db"))


async def test_compose_project_has_a_merged_log() -> None:
    labels = {"com.docker.compose.project": "blog"}
    containers = [Container(id=name, name=f"blog-{name}-1", labels=labels, state="running") for name in ("web", "db")]
    plain = replace(live(), engine=EngineInfo(id="e", name="box"), nodes={}, services={}, tasks={}, stacks={})
    app = make_app(replace(plain, containers=by_id(*containers)), view="stacks")
    fake_logs = FakeLogs({"web": [line(1.0, "asks", "web")], "db": [line(2.0, "answers", "db")]})
    cluster_of(app).logs = fake_logs.logs  # type: ignore[method-assign]
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "blog"))
        await pilot.press("l")
        await until(pilot, shows(app, "blog-web-1  asks"))
        await until(pilot, shows(app, "blog-db-1   answers"))


async def test_returning_to_a_log_keeps_its_selection_and_search() -> None:
    app = make_app(view="services")
    lines = [line(11.0, "status=502 one", "task-web-1"), line(12.0, "status=200 one", "task-web-1")]
    more = [line(13.0, "status=502 two", "task-web-2"), line(14.0, "status=502 again", "task-web-2")]
    fake_logs = FakeLogs({"svc-web": [*lines, *more], "svc-db": [line(15.0, "status=502 db", "task-db-1")]})
    cluster_of(app).logs = fake_logs.logs  # type: ignore[method-assign]

    def shown() -> tuple[list[str], str]:
        """The texts of the log, and what its title says of them."""
        page = app.workspace.page
        assert isinstance(page, LogsPage)
        return [one.text for one in page.buffer.lines()], screen_text(app).splitlines()[2]

    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # GIVEN a log of two services, of which one replica is shown
        await pilot.press("space", "up", "space", "l")
        await until(pilot, shows(app, "status=502 db"))
        page = app.workspace.page
        assert isinstance(page, LogsPage)
        page.select_replicas(frozenset({"web.1"}))
        # WHEN it is searched
        await pilot.press("/", *"status>499", "enter")
        # THEN only the hits that are shown count, and the key that hides the rest is named
        await until(pilot, shows(app, "match 1 of 1"))
        assert "F matches" in screen_text(app).splitlines()[-1]
        await pilot.press("F")
        assert shown()[0] == ["status=502 one"]
        # AND WHEN the help is opened and left
        await pilot.press("question_mark")
        await until(pilot, lambda: not isinstance(app.workspace.page, LogsPage))
        await pilot.press("escape")
        # THEN the same is shown
        await until(pilot, lambda: app.workspace.page is page and shown()[0] == ["status=502 one"])
        assert "match   only matches   only web.1" in shown()[1]
        # AND reopened it begins with all
        await pilot.press("escape", "escape", "l")
        await until(pilot, lambda: len(shown()[0]) == 5)


async def test_time_range_applies_to_the_current_log_only() -> None:
    app = make_app(view="services")
    cluster_of(app).logs = FakeLogs({}).logs  # type: ignore[method-assign]
    cluster_of(app).engine.logs = FakeLogs({}).logs  # of the node that is down
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN a range is chosen in which nothing was written
        await pilot.press("l")
        await until(pilot, shows(app, "last 1,000 lines"))
        await pilot.press("T")
        # THEN the page says why it is empty, and what to do
        await until(pilot, shows(app, "no lines in the last minute   T goes further back"))
        # AND after the help it is as it was
        await pilot.press("question_mark")
        await until(pilot, lambda: not isinstance(app.workspace.page, LogsPage))
        await pilot.press("escape")
        await until(pilot, shows(app, "no lines in the last minute"))
        # WHEN another log is opened THEN it begins as the first one did
        await pilot.press("escape", "up", "l")
        await until(pilot, shows(app, "last 1,000 lines"))
        await until(pilot, shows(app, "● following"))


async def test_unresponsive_node_is_named_in_its_containers_log() -> None:
    container, node = (
        Container(id="c" * 64, name="solo", node_id="w2", state="running"),
        Node(id="w2", hostname="worker-2"),
    )
    base = live()
    swarm = replace(base, containers={container.id: container}, nodes={**base.nodes, node.id: node})
    app = make_app(replace(swarm, links={"w2": Link(endpoint="", state=LinkState.LIVE)}), view="containers")
    cluster = cluster_of(app)
    cluster.logs = FakeLogs({}).logs  # type: ignore[method-assign]
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "solo"))
        await pilot.press("l")
        await until(pilot, shows(app, "● following"))
        # WHEN its engine hangs
        links = {"w2": Link(endpoint="", state=LinkState.STALE)}
        cluster.change(replace(cluster.snapshot, links=links), Changes(links=True))
        # THEN the status names the node
        await until(pilot, shows(app, "▲ following, except worker-2"))
