"""Implements ``Cluster``, which combines the state of several Docker engines in one snapshot.

These are the engine that the user connected to and the engines of the other swarm nodes.
"""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from backends.cluster.failover import switched
from backends.model import (
    Caches,
    Changes,
    EngineInfo,
    Event,
    EventSource,
    Key,
    Kind,
    KnownCause,
    Link,
    LinkState,
    NetworkCheckFault,
    Snapshot,
)
from backends.model.api import (
    Engine,
    EventLog,
    ExecRequest,
    ExecSession,
    Interest,
    Json,
    LogBatch,
    LogOptions,
    RequestStats,
)
from backends.nodes.cluster_api import Cluster, Nodes
from backends.state.feed.clock import Clock, SystemClock
from backends.state.feed.feed import Feed
from backends.state.feed.turns import Turns
from backends.state.fold.inputs import ClockChanged, NodeLeft
from backends.state.relations import node_of, relations
from backends.state.store import Store
from backends.util.errors import Disconnected, NotFound, TimedOut, Unreachable

if TYPE_CHECKING:
    from backends.model.load import Load
    from backends.model.node_reports import ProcessInfo
    from backends.model.reachability import TraceOutcome
    from backends.model.surroundings import Routing
    from backends.nodes.cluster_api import RouteSource
    from backends.nodes.metrics.collectors import Collectors
    from backends.nodes.probe.probes import NodeProbePool, OneShotTasks
    from backends.state.traffic.connections import ConnectionTable

#: The object types to load until the UI requests others.
FIRST_INTEREST = Interest(kinds=frozenset({Kind.NODE, Kind.SERVICE, Kind.CONTAINER, Kind.NETWORK}))
_PER_NODE = frozenset({Kind.VOLUME, Kind.IMAGE})


class EngineCluster:
    """Implements the ``Cluster`` protocol, starting with a single Docker engine.

    Engines of other nodes can be added by node ID. The data of all engines is combined in one snapshot. Requests about
    a container go to the engine that runs it.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        clock: Clock | None = None,
        interest: Interest = FIRST_INTEREST,
        chance: Callable[[], float] = random.random,
        routes: Callable[[Cluster], RouteSource] | None = None,
    ) -> None:
        """Creates a cluster that initially monitors only ``engine``.

        ``chance()`` returns a random number in [0, 1), which is used to vary retry delays. ``routes(cluster)`` creates
        the object that fetches the nodes' IP routing tables; the default is ``RouteCache``.
        """
        self._clock = clock or SystemClock()
        self._chance = chance
        self._store = Store()
        self._interest = interest
        self._turns = Turns()
        self._primary = self._primary_feed(engine)
        self._others: dict[str, Feed] = {}
        self._closed = False
        self._routes_of = routes
        self._routes: RouteSource | None = None
        self._collectors: Collectors | None = None
        self._inside: NodeProbePool | None = None
        self._one_shots: OneShotTasks | None = None

    @property
    def engine(self) -> Engine:
        return self._primary.engine

    @property
    def snapshot(self) -> Snapshot:
        return self._store.snapshot

    @property
    def routes(self) -> RouteSource:
        if self._routes is None:
            if self._routes_of is None:
                from backends.nodes.ip_routes import RouteCache

                self._routes_of = RouteCache
            self._routes = self._routes_of(self)
        return self._routes

    @property
    def events(self) -> EventLog:
        return self._store.events

    @property
    def traffic(self) -> ConnectionTable:
        return self._get_collectors().traffic

    def clock(self) -> float:
        return self._clock.time()

    async def explain(self, service_ids: Iterable[str], *, connects: bool = True) -> Mapping[str, KnownCause]:
        from backends.diagnosis.why.run import diagnose_services

        return {one.key.id: one.known for one in await diagnose_services(self, service_ids, connects=connects)}

    async def read_routing(self, snapshot: Snapshot) -> Routing:
        from backends.diagnosis.proxy.routing import read_routing

        return await read_routing(self, snapshot)

    async def reaches(self, snapshot: Snapshot, source: Key, address: str) -> TraceOutcome:
        from backends.diagnosis.trace.reachability import reachability

        return await reachability(self, snapshot, source, address)

    async def read_storage(
        self,
        nodes: Collection[str],
        services: Collection[str] = (),
        *,
        paths: Collection[str] = (),
        connects: bool = True,
        limit: float = 4.0,
    ) -> None:
        from backends.cluster.storage import read_storage

        await read_storage(self, self._store, nodes, services, paths, connects, limit)

    def set_diagnoses(self, diagnoses: Mapping[str, KnownCause]) -> None:
        s = self.snapshot
        if changed := [id for id, known in diagnoses.items() if s.diagnoses.get(id) != known]:
            kept = {id: known for id, known in s.diagnoses.items() if id in s.services or id in s.nodes}
            self._store.snapshot = replace(s, diagnoses={**kept, **diagnoses})
            keys = frozenset(Key(Kind.NODE if id in s.nodes else Kind.SERVICE, id) for id in changed)
            self._store.notify(Changes(keys, frozenset(key.kind for key in keys)))

    def declare_tools(self, tools: Mapping[str, str]) -> None:
        """Sets ``Snapshot.declared_tools``. Call it before ``start``."""
        if tools:
            self._store.snapshot = replace(self.snapshot, declared_tools=tools, caches=Caches())

    def set_findings(self, findings: tuple[NetworkCheckFault, ...]) -> None:
        self._store.snapshot = replace(self._store.snapshot, network_faults=findings)
        self._store.notify(Changes(links=True))

    def processes(self, container_id: str) -> Sequence[tuple[ProcessInfo, float]]:
        return self._collectors.processes_of(container_id) if self._collectors is not None else ()

    def history(self, name: str) -> Sequence[Load]:
        return self._collectors.history.of(name) if self._collectors is not None else ()

    @property
    def inside(self) -> NodeProbePool:
        if self._inside is None:
            from backends.nodes.probe.probes import NodeProbePool

            self._inside = NodeProbePool(self, self._start_program, self._may_use_sudo, self._one_shots)
        return self._inside

    def _get_collectors(self) -> Collectors:
        """Returns the object that runs the metrics collectors on the nodes, creating it on first use."""
        if self._collectors is None:
            from backends.nodes.metrics.collectors import Collectors
            from backends.nodes.metrics.program import command

            start = partial(self._start_program, command=command())
            self._collectors = Collectors(self, self._store, start, self._name_of)
        return self._collectors

    async def shell(self, node_id: str, request: ExecRequest) -> ExecSession:
        """Opens a shell on a node. This base class can use only the Docker API, so it always raises ``Unreachable``."""
        raise Unreachable("There is no shell access to this node, only its Docker API.")

    async def _start_program(self, node_id: str, command: str) -> ExecSession:
        """Starts one of dnet-tui's own programs, such as the metrics collector, on a node."""
        return await self.shell(node_id, ExecRequest(command=(command,), tty=False))

    def _may_use_sudo(self, node_id: str) -> bool:
        """Returns whether dnet-tui may use ``sudo -n`` on a node: never, unless a subclass overrides this.

        ``SwarmCluster`` overrides it to follow the user's settings.
        """
        return False

    def _name_of(self, address: str) -> str:
        """Returns the host name of an IP address outside the swarm, or the address itself if its name is unknown.

        This base class always returns the address. Subclasses look the name up, which may block for seconds.
        """
        return address

    @property
    def request_stats(self) -> RequestStats:
        """Request statistics, summed over all engines."""
        parts = [feed.engine.request_stats for feed in self._feeds()]
        by_path = sum((Counter(part.by_path) for part in parts), Counter[str]())
        arriving = sum(p.transfer_seconds for p in parts)
        chunks = sum(p.parts for p in parts)
        return RequestStats(sum(p.requests for p in parts), sum(p.bytes for p in parts), by_path, arriving, chunks)

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        return self._store.subscribe(listener)

    def watch(self, interest: Interest) -> None:
        self._interest = interest
        for feed in self._feeds():
            feed.watch(interest)
        if interest.load or interest.alarm_load or interest.traffic or self._collectors is not None:
            self._get_collectors().watch(interest)

    async def start(self) -> None:
        self._primary.watch(self._interest)
        self._primary.start()

    def add(self, node_id: str, engine: Engine) -> None:
        """Starts monitoring another node's engine, unless it is already monitored."""
        if self._closed or node_id in self._others or node_id == self.snapshot.node_id:
            return
        self._follow(node_id, engine)

    def _primary_feed(self, engine: Engine, link: Link | None = None) -> Feed:
        store, clock, turns = self._store, self._clock, self._turns
        return Feed(engine, store, clock=clock, rand=self._chance, link=link, engine_at=self.engine_at, turns=turns)

    def _follow(self, node_id: str, engine: Engine, link: Link | None = None) -> None:
        feed = Feed(
            engine,
            self._store,
            clock=self._clock,
            primary=False,
            node_id=node_id,
            rand=self._chance,
            engine_count=lambda: len(self._others),
            link=link,
            turns=self._turns,
        )
        self._others[node_id] = feed
        feed.watch(self._interest)
        feed.start()

    def _make_primary(self, engine: Engine, info: EngineInfo) -> Feed | None:
        """Fails over to another manager: from now on, the swarm is read and changed through ``engine``.

        The previous manager is then monitored like any other node. Every ``Engine`` object stays connected to its own
        machine.

        The new manager may already have had a ``Feed`` that used a different ``Engine`` object. If so, that ``Feed`` is
        returned, and the caller must close it.
        """
        old_id, new_id, now = self.snapshot.node_id, info.swarm.node_id, self._clock.time()
        old, replaced = self._primary, self._others.pop(new_id, None)
        for feed in filter(None, (old, replaced)):
            feed.abandon()
        link = Link(endpoint=engine.endpoint, state=LinkState.LIVE, since=now, fresh=now)
        self._primary = self._primary_feed(engine, link)
        snapshot = self._store.snapshot = switched(self.snapshot, info, link)
        self._follow(old_id, old.engine, snapshot.links[old_id])
        self._primary.watch(self._interest)
        self._primary.start()
        mark = Event.marker(EventSource.STREAM, now, new_id, snapshot.failover, type="stream", action="failover")
        # If this manager's clock is behind, its responses must not count as older than the old manager's.
        self._store.apply([ClockChanged((info.system_time or now) - 1.0, new_id)])
        keys = frozenset({Key(Kind.NODE, old_id), Key(Kind.NODE, new_id), info.key})
        self._store.notify(Changes(keys, frozenset({Kind.NODE, Kind.ENGINE}), True, self._store.events.add([mark])))
        return replaced if replaced is not None and replaced.engine is not engine else None

    async def remove(self, node_id: str) -> None:
        """Stops monitoring a node that has left the swarm, and forgets its containers and other per-node objects."""
        feed = self._others.pop(node_id, None)
        if feed is None:
            return
        await feed.aclose()  # closing delivers the node's last events, so remove its data only afterwards
        if node_id == self.snapshot.node_id:
            return
        added_again = self._others.get(node_id)
        self._store.apply([NodeLeft(node_id)])
        # If the node was added again while we waited, its new data has just been erased too, so reload it.
        if added_again is not None and not self._closed:
            added_again.abandon()
            self._follow(node_id, added_again.engine)

    def retry(self, *, start: bool = False) -> None:
        if start:
            self.engine.link.allow_start()
        for feed in self._feeds():
            feed.retry()

    def feed_retry(self, node_id: str) -> None:
        """Retries the connection to the Docker engine on the node ``node_id`` now.

        Has no effect on the primary engine, through which the swarm is read. Use ``retry`` for that engine.
        """
        feed = self._others.get(node_id)
        if feed is not None:
            feed.retry()

    def reconnect(self, node_id: str) -> None:
        """Retries a lost connection to a node's engine now, and marks the node as connecting.

        Requests to the node then wait for the attempt instead of failing immediately.
        """
        if (feed := self._others.get(node_id)) is not None:
            feed.reconnect()

    def raise_if_wrong_engine(self, node_id: str) -> None:
        """Raises ``WrongEngine`` if the engine at a node's address was found to belong to a different node."""
        feed = self._others.get(node_id)
        if feed is not None and feed.wrong_engine is not None:
            raise feed.wrong_engine.with_traceback(None)

    @property
    def nodes(self) -> Nodes | None:
        return None

    def refresh(self) -> None:
        for feed in self._feeds():
            feed.refresh()

    async def inspect(self, key: Key) -> Json:
        """Fetches the full JSON of an object from its node.

        Engines have no stack objects, so a stack's JSON is assembled from the objects in the stack. The swarm's join
        tokens are omitted because they let anyone join.
        """
        if key.kind is Kind.STACK:
            return self._stack(key)
        if key.kind is Kind.ENGINE:
            return await self._engine_of(key).call("GET", "/info")
        if key.kind is Kind.SWARM:
            swarm = await self._primary.engine.call("GET", "/swarm")
            return {k: v for k, v in swarm.items() if k != "JoinTokens"} if isinstance(swarm, dict) else swarm
        return await self._engine_of(key).inspect(key)

    def logs(self, key: Key, options: LogOptions) -> AbstractAsyncContextManager[AsyncIterator[LogBatch]]:
        return self._engine_of(key).logs(key, options)

    def stats(self, key: Key) -> AbstractAsyncContextManager[AsyncIterator[Json]]:
        engine, id = self._container(key)
        return engine.stats(id)

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        if request.tools is not None:
            from backends.nodes import debug_tools as tools

            return await tools.start(self, key, request, self.shell)
        engine, id = self._container(key)
        try:
            return await engine.exec(id, request)
        except (TimedOut, Disconnected) as error:
            if not error.request:
                raise
            # Name the container, which the API client does not know, instead of the API path.
            message = str(error).replace(error.request, f"docker exec in {self._describe(key)}")
            raise type(error)(message, hint=error.hint, original=error.original) from error

    def _describe(self, key: Key) -> str:
        """Returns a label such as ``web.1 on worker-1`` for a container or task."""
        snapshot, related = self.snapshot, relations(self.snapshot)
        if (task := snapshot.tasks.get(key.id)) is not None:
            return f"{related.task_name(task)} on {snapshot.node_name(task.node_id)}"
        if (container := snapshot.containers.get(key.id)) is not None:
            return f"{related.short_name(container.name, container.task_id)} on {snapshot.node_name(container.node_id)}"
        return key.id[:12]

    async def engine_at(self, node_id: str) -> Engine:
        """Returns a node's engine, connecting if necessary. Raises ``Unreachable`` or ``WrongEngine``.

        An empty ``node_id`` means the engine that the user connected to.
        """
        await self._ensure_connected(node_id)
        return self._engine_on(node_id)

    async def _ensure_connected(self, node_id: str) -> None:
        """Hook for connecting to a node's engine on demand. Does nothing unless a subclass overrides it."""

    async def _wait_for_link(self, node_id: str) -> None:
        """Waits until a node's engine has responded or turned out to be unreachable."""
        changed = asyncio.Event()
        unsubscribe = self.subscribe(lambda _: changed.set())
        try:
            while True:
                link = self.snapshot.links.get(node_id)
                if link is not None and link.state is not LinkState.CONNECTING:
                    return
                if node_id == self.snapshot.node_id:
                    return  # it has become the primary engine
                changed.clear()
                await changed.wait()
        finally:
            unsubscribe()

    async def aclose(self) -> None:
        self._closed = True
        if self._collectors is not None:
            await self._collectors.aclose()
        if self._inside is not None:
            await self._inside.aclose()
        await asyncio.gather(*(feed.aclose() for feed in self._feeds()), return_exceptions=True)

    def _feeds(self) -> tuple[Feed, ...]:
        return (self._primary, *self._others.values())

    def _engine_of(self, key: Key) -> Engine:
        """Returns the engine to query about the object ``key``.

        Raises ``Unreachable`` if the object's node is not connected.
        """
        s = self.snapshot
        node_id = ""
        if key.kind is Kind.CONTAINER:
            node_id = node_of(s, key)
        elif key.kind is Kind.NETWORK and key.id in s.networks:
            node_id = s.networks[key.id].node_id
        elif key.kind in _PER_NODE:
            node_id = key.id.partition("/")[0]
        elif key.kind is Kind.ENGINE:
            node_id = next((n for n, info in s.engines.items() if info.id == key.id), "")
        return self._engine_on(node_id)

    def _engine_on(self, node_id: str) -> Engine:
        if not node_id or node_id == self.snapshot.node_id:
            return self._primary.engine
        feed = self._others.get(node_id)
        if feed is None:
            name = self.snapshot.node_name(node_id)
            raise Unreachable(
                f"This object is on {name}, whose engine is not connected.",
                hint=f"Run dnet-tui on {name}, or connect to its engine.",
                nodes=(name,),
            )
        self.raise_if_wrong_engine(node_id)
        return feed.engine

    def _container(self, key: Key) -> tuple[Engine, str]:
        """Returns the engine and container ID for a container or task. Raises ``NotFound`` or ``Unreachable``."""
        if key.kind is not Kind.TASK:
            return self._engine_of(key), key.id
        task = self.snapshot.tasks.get(key.id)
        if task is None:
            raise NotFound("This task no longer exists.", status=404)
        container = relations(self.snapshot).container_of(task)
        if container is not None:
            return self._engine_of(container.key), container.id
        if not task.container_id:
            raise NotFound("This task has no container yet.", status=404)
        return self._engine_on(task.node_id), task.container_id

    def _stack(self, key: Key) -> Json:
        stack = self.snapshot.stacks.get(key.id)
        if stack is None:
            raise NotFound("This stack no longer exists.", status=404)
        s = self.snapshot
        return {
            "Name": stack.name,
            "Services": [s.services[i].name for i in stack.services if i in s.services],
            "Networks": [s.networks[i].name for i in stack.networks if i in s.networks],
            "Configs": [s.configs[i].name for i in stack.configs if i in s.configs],
            "Secrets": [s.secrets[i].name for i in stack.secrets if i in s.secrets],
        }
