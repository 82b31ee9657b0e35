"""Switches to another swarm manager when the manager that dnet-tui is connected to fails."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from dataclasses import replace
from types import MappingProxyType

from msgspec.structs import replace as changed

from backends.model import EngineInfo, Link, LinkState, Node, Snapshot
from backends.model.api import Engine
from backends.state.feed.clock import Clock
from backends.util.errors import BackendError, WrongEngine

_log = logging.getLogger(__name__)

#: Seconds that a failure must last before other managers are contacted.
GRACE = 2.0
#: Seconds to wait for the failed manager to recover after another manager has responded. The cause may have been this
#: machine's network or a leader election, which affect all managers alike.
LAST_CHANCE = 2.0
#: Seconds between attempts on one manager, and the timeout of an attempt.
RETRY_DELAY, ATTEMPT_TIMEOUT = 2.0, 30.0


def failure(snapshot: Snapshot) -> str:
    """Returns a message if the manager that dnet-tui is using is disconnected or has lost quorum.

    Returns an empty string if that manager works, or if the swarm's nodes have not been loaded yet.
    """
    if snapshot.swarm is None or snapshot.node_id not in snapshot.nodes or snapshot.link.state is LinkState.CONNECTING:
        return ""
    name = snapshot.node_name(snapshot.node_id)
    if snapshot.link.state is not LinkState.LIVE:
        return f"{name} is disconnected. {snapshot.link.problem}"
    # Being demoted is not a failure. The user's next step, ``docker swarm leave``, must still go to that machine.
    return f"{name} is cut off from the quorum." if snapshot.manager_problem and snapshot.is_manager else ""


def switched(snapshot: Snapshot, info: EngineInfo, link: Link) -> Snapshot:
    """Returns the cluster state after a failover to another manager.

    ``info`` is the new manager's ``docker info``, and ``link`` is the state of the connection to it. The failed manager
    remains in the result as an ordinary node.
    """
    assert snapshot.engine is not None
    old, new = snapshot.node_id, info.swarm.node_id
    links = {**snapshot.links, old: changed(snapshot.link, node_id=old)}
    engines = {**snapshot.engines, old: snapshot.engine}
    links.pop(new, None)
    engines.pop(new, None)
    return replace(
        snapshot,
        engine=info,
        link=link,
        links=MappingProxyType(links),
        engines=MappingProxyType(engines),
        manager_problem="",
        failover=f"Switched to {snapshot.node_name(new)}: {failure(snapshot)}",
    )


class Failover:
    """Switches dnet-tui to another swarm manager when the current manager fails.

    All other managers are tried at once, and the first one that works is chosen.
    """

    def __init__(
        self,
        clock: Clock,
        *,
        connected: Callable[[str], Engine | None],
        create: Callable[[Node], Engine | None],
        recheck: Callable[[], None],
        switch: Callable[[Engine, EngineInfo], None],
    ) -> None:
        """Sets up the failover with four callbacks.

        - ``connected`` returns the existing, working Docker connection to a node, or ``None``.
        - ``create`` returns a new Docker client for a node that has no such connection, or ``None`` if it cannot.
        - ``recheck`` queries the failed manager again, in case it has recovered.
        - ``switch`` makes dnet-tui use the given manager, and becomes responsible for closing its client.
        """
        self._clock = clock
        self._connected, self._create, self._recheck, self._switch = connected, create, recheck, switch
        self._searching = self._closed = False
        self._tasks: set[asyncio.Task[None]] = set()

    def update(self, snapshot: Snapshot) -> None:
        """Starts looking for another manager if the current one is failing, and stops looking if it has recovered.

        Call this whenever the state of a connection to an engine changes.
        """
        failing = not self._closed and bool(failure(snapshot))
        if failing == self._searching:
            return
        self._searching = failing
        if not failing:
            self._cancel()
            return
        assert snapshot.swarm is not None
        for node in snapshot.nodes.values():
            if node.role == "manager" and node.id != snapshot.node_id:
                task = asyncio.create_task(self._try(node, snapshot.swarm.id), name=f"failover {node.name}")
                self._tasks.add(task)
                task.add_done_callback(self._tasks.discard)

    async def aclose(self) -> None:
        self._closed = True
        self._cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _cancel(self) -> None:
        for task in self._tasks:
            if not task.cancelling():  # a second cancel would interrupt it while it closes its connection
                task.cancel()

    async def _try(self, node: Node, swarm_id: str) -> None:
        """Keeps trying to reach the manager ``node``, and switches to that manager once it works.

        This coroutine is cancelled if dnet-tui switches to a different manager first, or if the failed manager
        recovers.
        """
        await self._clock.sleep(GRACE)
        own: Engine | None = None
        try:
            while True:
                engine = self._connected(node.id)
                if engine is None:
                    engine = own = own or self._create(node)
                if engine is not None and await _verified(engine, node, swarm_id, connect=engine is own):
                    self._recheck()
                    await self._clock.sleep(LAST_CHANCE)
                    info = await _verified(engine, node, swarm_id, connect=False)
                    if info is not None and engine in (own, self._connected(node.id)):
                        own = None if engine is own else own
                        self._switch(engine, info)
                        return
                await self._clock.sleep(RETRY_DELAY)
        finally:
            if own is not None:
                # A switch cancels this task too, which must not interrupt the closing.
                await asyncio.shield(own.aclose())


async def _verified(engine: Engine, node: Node, swarm_id: str, *, connect: bool) -> EngineInfo | None:
    """Returns the ``docker info`` of ``engine`` if it can replace a failed manager, and ``None`` otherwise.

    The engine must have the same node ID as ``node``. It must also belong to the swarm with the ID ``swarm_id``, and
    have quorum. Pass ``connect=True`` if the engine's client is not connected yet.
    """
    try:
        async with asyncio.timeout(ATTEMPT_TIMEOUT):
            if connect:
                await engine.connect()
            info = await engine.info()
            if info.swarm.node_id != node.id:
                raise WrongEngine("A different node responds at its address.")
            # Only a manager with quorum responds to this request.
            if (await engine.swarm()).id != swarm_id:
                raise WrongEngine("It belongs to a different swarm.")
            return info if info.swarm.control_available and not info.swarm.error else None
    except (BackendError, TimeoutError) as error:
        _log.debug("no failover to %s: %s", node.name, error)
        return None
