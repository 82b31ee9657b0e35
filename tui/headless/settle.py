"""Waits until all needed kinds are listed, or the nodes that cannot be queried are known."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Self

from backends.api import Cluster
from backends.errors import BackendError, NotManager, TimedOut, Unreachable
from backends.model import Changes, Kind, Link, LinkState, Node, Snapshot
from backends.quoting import command_line
from backends.state.fold.inputs import LOCAL_KINDS, SWARM_KINDS

_GONE = frozenset({LinkState.UNREACHABLE, LinkState.DENIED})
#: Kinds whose rows depend on tasks, which a node that is down does not report.
_OF_TASKS = frozenset({Kind.SERVICE, Kind.TASK})
_NOT_LIVE = _GONE | {LinkState.STALE}


@dataclass(frozen=True, slots=True)
class Need:
    """The data that a command needs."""

    kinds: frozenset[Kind]
    """Kinds that must be listed, as far as the engine can list them."""
    required: frozenset[Kind] = frozenset()
    """Kinds without which the command fails."""
    everywhere: bool = False
    """True to query each node's own engine; false if the managers have all the data."""
    only: str = ""
    """The id of the one node whose engine is waited for; empty for all."""
    services: frozenset[str] = frozenset()
    """Services, by id, whose tasks must have been listed."""


@dataclass(frozen=True, slots=True)
class SkippedNode:
    """A node whose data is missing or stale. ``node`` and ``node_id`` are empty if even the node list is unknown."""

    node: str
    node_id: str
    reason: str
    hint: str = ""


@dataclass(frozen=True, slots=True)
class SettleProgress:
    """Progress towards the data that a command needs."""

    failed: BackendError | None = None
    """The error that prevents a result."""
    waiting: tuple[str, ...] = ()
    """Kinds that the engine has not listed yet."""
    pending: frozenset[str] = frozenset()
    """IDs of the nodes whose engines have not responded yet."""

    @property
    def complete(self) -> bool:
        """True once nothing is outstanding."""
        return not self.waiting and not self.pending


@dataclass(slots=True)
class Settled:
    """The resulting snapshot, and the nodes missing from it."""

    snapshot: Snapshot
    skipped: tuple[SkippedNode, ...] = field(default=())


def settle_progress(snapshot: Snapshot, need: Need) -> SettleProgress:
    """Compares a snapshot with what is needed."""
    link = snapshot.link
    if link.state in _GONE:
        return SettleProgress(failed=Unreachable(link.problem or "The engine does not answer.", hint=link.hint))
    if link.state is not LinkState.LIVE or snapshot.engine is None:
        return SettleProgress(waiting=("engine",))
    blocked = snapshot.manager_problem
    if blocked and (need.required & SWARM_KINDS).difference(snapshot.listed):
        return SettleProgress(failed=NotManager(blocked, status=503, hint=_manager_hint(snapshot)))
    waiting = [f"{kind.value}s" for kind in sorted(need.kinds) if not _listed(snapshot, kind, snapshot.node_id)]
    if not blocked:
        waiting += [f"tasks of {_service(snapshot, i)}" for i in sorted(need.services) if not _tasks(snapshot, i)]
    pending = frozenset(n.id for n in _others(snapshot) if _pending(snapshot, n, need)) if need.everywhere else None
    return SettleProgress(waiting=tuple(waiting), pending=pending or frozenset())


def _manager_hint(snapshot: Snapshot) -> str:
    if snapshot.is_manager or not snapshot.in_swarm:
        return ""
    managers = [address for _, address in snapshot.engine.swarm.remote_managers] if snapshot.engine else []
    where = managers[0].rpartition(":")[0] if managers else "MANAGER"
    return f"Ask a manager: {command_line('dnet-tui -H', f'ssh://{where}')} ..."


def _listed(snapshot: Snapshot, kind: Kind, node_id: str) -> bool:
    if kind in LOCAL_KINDS:
        return (kind, node_id) in snapshot.listed_on
    # Without a reachable manager, or a leader, there is no use in waiting for swarm objects.
    return kind in snapshot.listed or bool(snapshot.manager_problem)


def _service(snapshot: Snapshot, id: str) -> str:
    service = snapshot.services.get(id)
    return service.name if service else id


def _tasks(snapshot: Snapshot, service_id: str) -> bool:
    return service_id in snapshot.tasks_of or Kind.TASK in snapshot.listed or service_id not in snapshot.services


def _others(snapshot: Snapshot) -> list[Node]:
    return [node for node in snapshot.nodes.values() if node.id != snapshot.node_id]


def _pending(snapshot: Snapshot, node: Node, need: Need) -> bool:
    link = snapshot.links.get(node.id)
    if link is None or link.state in _NOT_LIVE:
        return False
    if need.only and node.id != need.only:
        return False
    own = need.kinds & LOCAL_KINDS
    return link.state is LinkState.CONNECTING or any((kind, node.id) not in snapshot.listed_on for kind in own)


def skipped_nodes(
    snapshot: Snapshot, need: Need, late: frozenset[str] = frozenset(), limit: float = 0.0
) -> list[SkippedNode]:
    """Returns the nodes with missing data, by name.

    ``late`` are those that did not respond within ``limit`` seconds.
    """
    skipped: list[SkippedNode] = []
    for node in sorted(_others(snapshot), key=lambda node: (node.name, node.id)):
        link = snapshot.links.get(node.id)
        if not need.everywhere:
            if node.state != "ready" and need.required & _OF_TASKS:
                # The managers cannot reach it either, so its tasks are as it last reported them.
                skipped.append(SkippedNode(node.name, node.id, f"{node.state}; its tasks may have changed"))
        elif node.id in late:
            skipped.append(SkippedNode(node.name, node.id, f"no answer within {limit:g} s"))
        elif link is None:
            skipped.append(SkippedNode(node.name, node.id, _no_link(node)))
        elif link.state in _NOT_LIVE:
            skipped.append(SkippedNode(node.name, node.id, _problem(link), link.hint))
    if need.everywhere and snapshot.in_swarm and snapshot.manager_problem:
        skipped.append(SkippedNode("", "", _unknown_nodes_reason(snapshot), _manager_hint(snapshot)))
    return skipped


def _no_link(node: Node) -> str:
    return "not connected" if node.state == "ready" else node.state


def _problem(link: Link) -> str:
    return link.problem or "no answer"


def _unknown_nodes_reason(snapshot: Snapshot) -> str:
    return f"other nodes may be missing: {snapshot.manager_problem}"


@dataclass(frozen=True, slots=True)
class ConnectedCluster:
    """Cluster that a command works on, maybe still connecting, with the settings of its context."""

    cluster: Cluster
    context: str = ""
    """Its name, or its address where it has none."""
    readonly: bool | str = False
    production: bool = False
    demo: bool = False


class ClusterWatch:
    """Waits for changes of a cluster, as a context manager."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._changed = asyncio.Event()
        self._unsubscribe = cluster.subscribe(self._on_change)

    def _on_change(self, _: Changes) -> None:
        self._changed.set()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._unsubscribe()

    async def change(self, seconds: float | None = None) -> bool:
        """Waits up to ``seconds`` for the next change. Returns whether there was one."""
        try:
            async with asyncio.timeout(seconds):
                await self._changed.wait()
        except TimeoutError:
            return False
        self._changed.clear()
        return True

    async def gather(self, seconds: float) -> None:
        """Waits for more changes, to handle them together."""
        await asyncio.sleep(seconds)
        self._changed.clear()

    async def settle(self, need: Need, limit: float, clock: Callable[[], float] = time.monotonic) -> Settled:
        """Waits until all needed data has arrived. After ``limit`` seconds, other nodes that are still pending are
        skipped.

        Raises ``BackendError`` if the primary engine is unreachable, times out, or cannot provide the data.
        """
        deadline = clock() + limit
        while True:
            self._changed.clear()
            snapshot = self._cluster.snapshot
            progress = settle_progress(snapshot, need)
            if progress.failed is not None:
                raise progress.failed
            if progress.complete:
                return Settled(snapshot, tuple(skipped_nodes(snapshot, need)))
            left = deadline - clock()
            if left <= 0 or not await self.change(left):
                break
        snapshot = self._cluster.snapshot
        progress = settle_progress(snapshot, need)
        if progress.failed is not None:
            raise progress.failed
        if progress.waiting:
            raise TimedOut(
                _timeout_message(snapshot, progress, limit),
                hint=snapshot.link.hint or "--timeout SECONDS waits longer.",
            )
        return Settled(snapshot, tuple(skipped_nodes(snapshot, need, progress.pending, limit)))


def _timeout_message(snapshot: Snapshot, progress: SettleProgress, limit: float) -> str:
    problem = snapshot.link.problem or snapshot.manager_problem
    if problem:
        return f"There was no answer within {limit:g} s: {problem}"
    what = "" if progress.waiting == ("engine",) else f" list {', '.join(progress.waiting[:3])}"
    return f"The engine did not{what or ' answer'} within {limit:g} s."
