"""Fetches the data for the timeline.

Events, tasks and logs come from the cluster. Further sources are the journal and the recording.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, cast

from backends.change.run.journal import Journal
from backends.history.recording.last_lines import read_last_lines
from backends.history.recording.redacting import redacted_lines
from backends.history.timeline.failures import has_crashed
from backends.history.timeline.folding import fold_timeline
from backends.history.timeline.host_logs import HostReport, log_command, parse_report
from backends.history.timeline.incident import Timeline
from backends.history.timeline.recorded import read_recorded
from backends.history.timeline.sources import NodeSources, Sources, Unread
from backends.history.timeline.spec_changes import (
    TaskChanges,
    read_spec_changes,
    read_stack_revisions,
    read_task_changes,
)
from backends.model import Container, ContainerDetail, Kind, LinkState, Network, Snapshot, Task
from backends.model.api import Capability, Engine
from backends.model.wire import decode
from backends.nodes.probe.probes import PrivilegeMethod
from backends.state.data.problems import with_data
from backends.state.feed.clock import SystemClock
from backends.state.feed.past_events import buffered_events
from backends.state.feed.paused_health import with_checked_health
from backends.state.feed.queries import TASKS, TYPICAL_SIZE
from backends.state.feed.turns import Turns
from backends.state.fresh_tasks import fetch_tasks
from backends.state.known_causes import known_cause, troubled_services
from backends.state.relations import relations
from backends.state.secrets import service_secrets
from backends.state.waiting import wait_until
from backends.util.errors import BackendError, NotFound, TimedOut

if TYPE_CHECKING:
    from backends.history.recording.api import RecordedHistory
    from backends.nodes.cluster_api import Cluster

#: Seconds that are read before and after the period, for the incidents at its edges.
_MARGIN = 900.0
_PARALLEL_NODES, _PARALLEL_INSPECTIONS = 32, 4
#: Limits: containers inspected on one node, and entries of the journal.
_MAX_INSPECTED, _MAX_JOURNAL = 100, 5000
_MAX_LOGS, _LOG_TIMEOUT = 6, 2.0
_MAX_OUTPUT = 1 << 20
#: Seconds for which the cached task list is reused, and seconds to wait for more nodes before yielding a timeline.
_FRESH, _GATHER = 3.0, 0.15


async def read_timeline(
    cluster: Cluster,
    since: float,
    until: float,
    *,
    journal: Path | None,
    recording: RecordedHistory | None = None,
    node_logs: bool = True,
    partial: bool = True,
    timeout: float = 20.0,
    clock: Callable[[], float] = time.time,
) -> AsyncGenerator[Timeline]:
    """Reads what happened in the cluster between ``since`` and ``until``, and yields it as a ``Timeline``.

    The first timeline is yielded as soon as the engine that dnet-tui is connected to has responded. More complete
    timelines follow as other nodes respond. In the last one, ``Timeline.pending`` is empty. Only that
    one is built if ``partial`` is false.

    Only existing connections to nodes are used, so this never prompts the user or starts a service. When a recording is
    being replayed, only ``recording`` is read.

    If ``node_logs`` is false, no commands are run on any node, and nodes that are still connecting are not waited for.
    The snapshot's tasks are then reused for as long as the feed would show them, which is longer in a large swarm.

    ``timeout`` is the limit in seconds for each data source. A source that takes longer is listed in ``Timeline.gaps``.
    """
    sources = Sources(
        since=since, until=until, now=clock(), snapshot=cluster.snapshot, live=bool(cluster.engine.api_version)
    )
    if recording is not None:
        sources = await asyncio.to_thread(_with_recording, sources, recording)
    if not sources.live:
        yield await asyncio.to_thread(fold_timeline, sources)
        return
    sources = replace(sources, seen_events=tuple(cluster.events.tail(cluster.events.total)))
    reader = _NodeReader(cluster, sources, node_logs, timeout)
    snapshot = sources.snapshot
    jobs = {asyncio.create_task(reader.read(id)): id for id in dict.fromkeys((snapshot.node_id, *snapshot.nodes))}
    try:
        sources = await _with_swarm(sources, cluster.engine, journal, timeout, is_quick=not node_logs)
        await reader.primary_responded.wait()
        gather = _GATHER
        while True:
            waiting = [job for job in jobs if not job.done()]
            if waiting:
                _, waiting[:] = await asyncio.wait(waiting, timeout=gather if partial else None)
            for job in jobs.keys() - waiting:
                job.result()
            pending = tuple(sorted(snapshot.node_name(jobs[job]) for job in waiting))
            if not waiting:
                troubled = troubled_services(cluster.snapshot, sources.now)
                await cluster.explain([id for id in troubled if not known_cause(cluster.snapshot, id)], connects=False)
                sources = replace(sources, last_lines=await _last_lines(cluster, sources, troubled))
                if node_logs and with_data(cluster.snapshot):
                    responded = [id for id, node in reader.results.items() if isinstance(node, NodeSources)]
                    await cluster.read_storage(responded, connects=False)
            fresh = ("clocks", "diagnoses", "volumes", "listed_on", "network_mounts")
            current = replace(sources.snapshot, **{name: getattr(cluster.snapshot, name) for name in fresh})
            sources = replace(sources, snapshot=current, nodes=dict(reader.results), pending=pending)
            started = time.monotonic()
            timeline = await asyncio.to_thread(fold_timeline, sources)
            gather = max(_GATHER, 2 * (time.monotonic() - started))  # folding a large swarm takes seconds
            yield timeline
            if not waiting:
                return
            await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for job in jobs:
            job.cancel()
        await asyncio.gather(*jobs, return_exceptions=True)


async def _last_lines(cluster: Cluster, sources: Sources, troubled: Sequence[str]) -> dict[str, list[str]]:
    """Reads the log of the last crash of the services that have recovered, for which ``why`` has no sentence."""
    failed = [t for t in sources.tasks if has_crashed(t) and sources.since <= (t.since or 0.0) <= sources.until]
    counts, logs = Counter(task.service_id for task in failed), {}
    last = {task.service_id: task for task in sorted(failed, key=lambda task: task.since or 0.0)}

    async def read(task: Task) -> None:
        if log := await read_last_lines(cluster, task):
            logs[task.id] = redacted_lines(*log, service_secrets(task, sources.snapshot))

    tasks = [task for id, task in last.items() if counts[id] > 1 and id not in troubled]
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_LOG_TIMEOUT):
            await asyncio.gather(*map(read, tasks[-_MAX_LOGS:]))
    return logs


def _unread(error: BaseException, timeout: float) -> Unread:
    if isinstance(error, BackendError) and not isinstance(error, TimedOut):
        return Unread(str(error).rstrip("."), error.hint)
    return Unread(f"no response within {timeout:g} s")


def _with_recording(sources: Sources, recording: RecordedHistory) -> Sources:
    since, until = sources.since - _MARGIN, sources.until + _MARGIN
    try:
        if not sources.live and (spans := recording.spans()):
            end = max(spans[0][0], min(until, spans[-1][1]))
            sources = replace(sources, snapshot=recording.state_at(end), now=end)
        return replace(sources, recorded=read_recorded(recording, since, until))
    except BackendError as error:
        return replace(sources, unread={"recording file": _unread(error, 0.0)})


async def _with_swarm(
    sources: Sources, engine: Engine, journal: Path | None, timeout: float, *, is_quick: bool
) -> Sources:
    """Reads the timeline data that is not tied to one node, and returns a copy of ``sources`` that includes it.

    If the engine is a manager, the tasks, service spec changes and recorded stack deploys are read too.
    """
    snapshot, since = sources.snapshot, sources.since - _MARGIN
    unread = dict(sources.unread)

    async def attempt[T](source: str, read: Callable[[], Awaitable[T]], default: T) -> T:
        try:
            async with asyncio.timeout(timeout):
                return await read()
        except (BackendError, TimeoutError) as error:
            unread[source] = _unread(error, timeout)
            return default

    async def read_tasks() -> tuple[Sequence[Task], TaskChanges]:
        tasks: Sequence[Task] = tuple(snapshot.tasks.values())
        fresh = max(_FRESH, TASKS.interval(len(tasks) * TYPICAL_SIZE[Kind.TASK]) if is_quick else 0.0)
        if sources.now - snapshot.listed.get(Kind.TASK, 0.0) > fresh:
            history = await attempt("task history", lambda: fetch_tasks(engine, snapshot), snapshot.tasks)
            tasks = tuple(history.values())
        specs = attempt("task specs", lambda: read_task_changes(engine, snapshot, tasks, since), TaskChanges({}, {}))
        return tasks, await specs

    if journal is not None:
        entries = await asyncio.to_thread(lambda: [one.as_of_now() for one in Journal(journal).tail(_MAX_JOURNAL)])
        sources = replace(sources, journal=entries)
    if snapshot.in_swarm and snapshot.manager_problem:
        unread["swarm"] = Unread(snapshot.manager_problem.rstrip("."))
        return replace(sources, tasks=tuple(snapshot.tasks.values()), unread=unread)
    if not snapshot.is_manager:
        return sources
    (tasks, task_changes), spec_changes, revisions, swarm = await asyncio.gather(
        read_tasks(),
        attempt("previous specs", lambda: read_spec_changes(engine, snapshot, since), sources.spec_changes),
        attempt("stack revisions", lambda: read_stack_revisions(engine, since), sources.revisions),
        attempt("swarm", engine.swarm, snapshot.swarm),
    )
    return replace(
        sources,
        snapshot=replace(snapshot, swarm=swarm),
        tasks=tasks,
        task_changes=task_changes.made,
        undone_changes=task_changes.undone,
        spec_changes=spec_changes,
        revisions=revisions,
        unread=unread,
    )


class _NodeReader:
    def __init__(self, cluster: Cluster, sources: Sources, logs: bool, timeout: float) -> None:
        self._cluster, self._sources, self._logs, self._timeout = cluster, sources, logs, timeout
        self._slots, self._turns = asyncio.Semaphore(_PARALLEL_NODES), Turns()
        self.results: dict[str, NodeSources | Unread] = {}
        self.primary_responded = asyncio.Event()

    async def read(self, node_id: str) -> None:
        self.results[node_id] = Unread("still being read")
        try:
            node = self.results[node_id] = await self._read_if_connected(node_id)
        finally:
            if node_id == self._sources.snapshot.node_id:
                self.primary_responded.set()
        if not self._logs:
            return
        if isinstance(node, Unread):
            # SSH may work even if the engine does not respond, and the node's logs may then show why.
            link = self._cluster.nodes.link(node_id) if self._cluster.nodes is not None else None
            if link is None or link.lacks(Capability.COMMANDS):
                return
            node = NodeSources(unread=node)
        async with self._slots:
            self.results[node_id] = replace(node, host=await self._read_host(node_id))

    async def _read_if_connected(self, node_id: str) -> NodeSources | Unread:
        try:
            async with asyncio.timeout(self._timeout):
                if (problem := await self._wait_for_link(node_id)) is not None:
                    return problem
            async with self._slots, self._turns.take(len(self._sources.snapshot.nodes)), asyncio.timeout(self._timeout):
                return await self._read_engine(node_id, await self._engine(node_id))
        except (BackendError, TimeoutError) as error:
            return _unread(error, self._timeout)

    async def _engine(self, node_id: str) -> Engine:
        is_primary = node_id == self._cluster.snapshot.node_id
        return self._cluster.engine if is_primary else await self._cluster.engine_at(node_id)

    async def _wait_for_link(self, node_id: str) -> Unread | None:
        """Waits until the connection to a node has succeeded, has failed, or needs input from the user.

        Returns ``None`` if the node is connected, otherwise the reason why it is not.
        """
        await wait_until(self._cluster, lambda: not self._link_problem(node_id)[1], None)
        return self._link_problem(node_id)[0]

    def _link_problem(self, node_id: str) -> tuple[Unread | None, bool]:
        """Returns why a node is not connected, and whether to wait because the connection is still being set up.

        The reason is ``None`` if the node is connected.
        """
        snapshot, nodes = self._cluster.snapshot, self._cluster.nodes
        link = snapshot.links.get(node_id)
        if node_id == snapshot.node_id or (link is not None and link.state is LinkState.LIVE):
            return None, False
        status = nodes.access_status(node_id) if nodes is not None else None
        relay = status.relay if status is not None else None
        if status is not None and status.obstacle is not None and relay is None:
            return Unread(f"not reached: {status.obstacle.reason}", status.obstacle.fix), False
        if status is not None and status.link is not None and status.link.phase == "asking":
            return Unread("not reached: the login is waiting for your answer"), False
        if link is None:
            return Unread("not reached: SSH is off" if nodes is None else "not connected"), False
        is_starting = link.state is LinkState.CONNECTING or (relay is not None and relay.phase == "starting")
        is_down = _is_down(snapshot, node_id)
        problem = link.problem.rstrip(".") or ("it is down" if is_down else "still connecting")
        return Unread(f"not reached: {problem}", link.hint), is_starting and self._logs and not is_down

    def _ahead(self, node_id: str) -> float:
        clock = self._cluster.snapshot.clocks.get(node_id)
        return clock.significant if clock is not None else 0.0

    async def _read_engine(self, node_id: str, engine: Engine) -> NodeSources:
        snapshot = self._cluster.snapshot
        events = await buffered_events(engine, node_id, time.time() + self._ahead(node_id))
        networks = cast("Sequence[Network]", await engine.list(Kind.NETWORK))
        created = {network.name: network.created for network in networks if network.scope == "local"}
        info = snapshot.engines.get(node_id, snapshot.engine)
        if (Kind.CONTAINER, node_id) in snapshot.listed_on:
            containers = [*relations(self._cluster.snapshot).containers_on(node_id)]
        else:
            containers = [*cast("Sequence[Container]", await engine.list(Kind.CONTAINER))]
            containers = [*await with_checked_health(containers, {}, engine, SystemClock())]
        suspects = sorted(filter(self._may_have_failed, containers), key=lambda container: -(container.since or 0.0))
        return NodeSources(
            events=events,
            containers=await _inspect(engine, suspects[:_MAX_INSPECTED]),
            uninspected=len(suspects[_MAX_INSPECTED:]),
            # With live restore, the network outlives the engine.
            engine_start=None if info is not None and info.live_restore else created.get("bridge"),
            first_start=created.get("host"),
        )

    def _may_have_failed(self, container: Container) -> bool:
        if container.state == "restarting" or container.health == "unhealthy":
            return True
        # The container list rounds ages, and "About an hour" can be 90 minutes.
        age = (self._sources.now - (container.since or self._sources.now)) / 1.5
        is_recent = age <= self._sources.now - self._sources.since + _MARGIN
        return container.state in ("exited", "dead") and is_recent and container.exit_code != 0

    async def _read_host(self, node_id: str) -> HostReport | Unread:
        nodes, snapshot, ahead = self._cluster.nodes, self._cluster.snapshot, self._ahead(node_id)
        now = self._sources.now + ahead
        since, until = self._sources.since + ahead - _MARGIN, self._sources.until + ahead + _MARGIN
        command = log_command(since, until, now, sudo=self._cluster.inside.may_use_sudo(node_id))
        try:
            if nodes is not None:
                done = await nodes.run(node_id, command, limit=self._timeout)
            else:
                link = (await self._engine(node_id)).link
                if error := link.lacks(Capability.COMMANDS, snapshot.engines.get(node_id, snapshot.engine)):
                    raise error
                done = await link.run(command, limit=self._timeout)
            report = await asyncio.to_thread(parse_report, done.stdout, now)
        except BackendError as failure:
            return _unread(failure, self._timeout)
        if "denied" in (report.engine.origin, report.kernel.origin):
            with contextlib.suppress(BackendError, TimeoutError):
                return await asyncio.to_thread(parse_report, await self._run_in_helper(node_id, command), now)
        return report

    async def _run_in_helper(self, node_id: str, command: str) -> bytes:
        """Raises ``NeedsHelper`` unless the user has allowed helper containers, as ``--via-swarm`` does."""
        output, root_shell = b"", self._cluster.inside.root_shell(node_id, PrivilegeMethod.HELPER)
        async with asyncio.timeout(self._timeout), root_shell as shell:
            await shell.write(f"exec {command} </dev/null 2>/dev/null\n".encode())
            while len(output) < _MAX_OUTPUT and (chunk := await shell.read()):
                output += chunk
        return output


def _is_down(snapshot: Snapshot, node_id: str) -> bool:
    return node_id in snapshot.nodes and snapshot.nodes[node_id].state == "down"


async def _inspect(engine: Engine, containers: Sequence[Container]) -> list[tuple[Container, ContainerDetail]]:
    remaining, inspected = iter(containers), []

    async def work() -> None:
        for container in remaining:
            with contextlib.suppress(NotFound):
                inspected.append((container, decode.container_detail(await engine.inspect(container.key))))

    for result in await asyncio.gather(*(work() for _ in range(_PARALLEL_INSPECTIONS)), return_exceptions=True):
        if result is not None:
            raise result
    return inspected
