"""Waits until the data that a command needs has loaded, and reports the nodes that cannot provide it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING

from backends.model import Key, Kind, LinkState, Node, Snapshot
from backends.model.api import Interest
from backends.nodes.cluster_api import Cluster
from backends.state.fold.inputs import LOCAL_KINDS, SWARM_KINDS
from backends.state.load import monitored_nodes
from backends.util import folders
from backends.util.errors import BackendError, NotManager, TimedOut, Unreachable
from backends.util.quoting import command_line
from tui.config.settings import Settings
from tui.headless.commands.spec import EngineCommand
from tui.headless.plain import SkippedNode, Style

if TYPE_CHECKING:
    from backends.change.run.changer import Changer
    from backends.change.run.journal import Journal

_GONE = frozenset({LinkState.UNREACHABLE, LinkState.DENIED})
#: Object kinds whose output depends on task states, which may be outdated for a node that is down.
_OF_TASKS = frozenset({Kind.SERVICE, Kind.TASK})
_NOT_LIVE = _GONE | {LinkState.STALE}


@dataclass(frozen=True, slots=True)
class RequiredData:
    """The cluster data that must be loaded before a non-interactive command can run."""

    kinds: frozenset[Kind]
    """Object kinds to load, if the engine can list them."""
    required: frozenset[Kind] = frozenset()
    """Object kinds that must load, or the command fails."""
    everywhere: bool = False
    """True if data is needed from every node's engine, such as its containers; false if a manager has all the data."""
    only: frozenset[str] | None = None
    """If set, ``everywhere`` queries only the nodes with these IDs instead of all nodes."""
    services: frozenset[str] = frozenset()
    """IDs of the services whose tasks must be loaded."""

    def covers(self, node_id: str) -> bool:
        return self.only is None or node_id in self.only


@dataclass(frozen=True, slots=True)
class SettleProgress:
    """The cluster data that a subcommand, such as ``dnet-tui top``, is still waiting for."""

    failed: BackendError | None = None
    """Set if an error prevents the data from loading."""
    waiting: tuple[str, ...] = ()
    """Object kinds that are still being loaded from the engine."""
    pending: frozenset[str] = frozenset()
    """IDs of the nodes whose engines have not responded yet."""

    @property
    def complete(self) -> bool:
        return not self.waiting and not self.pending


@dataclass(slots=True)
class Settled:
    """The cluster state that a command-line subcommand has loaded, and the nodes from which it got no data."""

    snapshot: Snapshot
    skipped: tuple[SkippedNode, ...] = ()


def watched_kinds(args: EngineCommand) -> frozenset[Kind]:
    return frozenset(map(Kind, args.watched.split()))


def settle_progress(snapshot: Snapshot, need: RequiredData) -> SettleProgress:
    """Returns what a non-interactive command must still wait for before it can run.

    ``need`` lists the cluster data that the command requires, and ``snapshot`` holds what has loaded so far. The
    result's ``failed`` is set if the data cannot load, for example because the engine is unreachable.
    """
    link = snapshot.link
    if link.state in _GONE:
        return SettleProgress(failed=Unreachable(link.problem or "The engine does not respond.", hint=link.hint))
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
    return f"Connect to a manager: {command_line('dnet-tui -H', f'ssh://{where}')} ..."


def _listed(snapshot: Snapshot, kind: Kind, node_id: str) -> bool:
    if kind in LOCAL_KINDS:
        return (kind, node_id) in snapshot.listed_on
    # Without a reachable manager or a leader, there is no point in waiting for swarm objects.
    return kind in snapshot.listed or bool(snapshot.manager_problem)


def _service(snapshot: Snapshot, id: str) -> str:
    service = snapshot.services.get(id)
    return service.name if service else id


def _tasks(snapshot: Snapshot, service_id: str) -> bool:
    return service_id in snapshot.tasks_of or Kind.TASK in snapshot.listed or service_id not in snapshot.services


def _others(snapshot: Snapshot) -> list[Node]:
    return [node for node in snapshot.nodes.values() if node.id != snapshot.node_id]


def _pending(snapshot: Snapshot, node: Node, need: RequiredData) -> bool:
    link = snapshot.links.get(node.id)
    if link is None or link.state in _NOT_LIVE:
        return False
    if not need.covers(node.id):
        return False
    own = need.kinds & LOCAL_KINDS
    return link.state is LinkState.CONNECTING or any((kind, node.id) not in snapshot.listed_on for kind in own)


def skipped_nodes(
    snapshot: Snapshot, need: RequiredData, late: frozenset[str] = frozenset(), limit: float = 0.0, *, ssh: bool = True
) -> list[SkippedNode]:
    """Returns the nodes whose data is missing or may be outdated, each with the reason.

    ``late`` holds the IDs of the nodes that timed out after ``limit`` seconds.
    """
    skipped: list[SkippedNode] = []
    for node in sorted(_others(snapshot), key=lambda node: (node.name, node.id)):
        link = snapshot.links.get(node.id)
        if not need.everywhere:
            if node.state != "ready" and need.required & _OF_TASKS:
                # The managers cannot reach it either, so its tasks are as it last reported them.
                skipped.append(SkippedNode(node.name, node.id, f"{node.state}; its tasks may have changed"))
        elif not need.covers(node.id):
            continue
        elif node.id in late:
            skipped.append(SkippedNode(node.name, node.id, f"no response within {limit:g} s"))
        elif link is None:
            skipped.append(SkippedNode(node.name, node.id, _no_link(node, ssh)))
        elif link.state in _NOT_LIVE:
            skipped.append(SkippedNode(node.name, node.id, link.problem or "no response", link.hint))
    if need.everywhere and snapshot.in_swarm and snapshot.manager_problem:
        reason = f"other nodes may be missing: {snapshot.manager_problem}"
        skipped.append(SkippedNode("", "", reason, _manager_hint(snapshot)))
    return skipped


def _no_link(node: Node, ssh: bool) -> str:
    if node.state != "ready":
        return node.state
    return "not connected" if ssh else "not connected, SSH is off"


@dataclass(frozen=True, slots=True)
class ConnectedCluster:
    """The cluster that a CLI command operates on, together with the docker context's settings and the output style.

    The connection may not be established yet.
    """

    cluster: Cluster
    context: str = ""
    """The context name, or the engine address if there is no name."""
    readonly: bool | str = False
    production: bool = False
    demo: bool = False
    style: Style = field(default_factory=Style)
    tools_image: str = ""
    settings: Settings = field(default_factory=Settings)
    via_swarm: bool = False
    """Whether the command line asks for the relay service."""

    @property
    def journal_path(self) -> Path | None:
        return None if self.demo else Path(folders.state(), "journal.jsonl")

    def changer(self, journal: Journal) -> Changer:
        from backends.change.run.changer import Changer  # slow, and the commands that only read do not need it

        return Changer(self.cluster, journal, self.context, self.readonly)


async def wait_for_change(cluster: Cluster, seconds: float | None = None) -> bool:
    """Waits for the next change of the cluster state. Returns ``False`` if the timeout, ``seconds``, expires first.

    Do not await anything between reading the snapshot and calling this function. A change during that await would be
    missed.
    """
    changed = asyncio.Event()
    unsubscribe = cluster.subscribe(lambda _: changed.set())
    try:
        async with asyncio.timeout(seconds):
            return await changed.wait()
    except TimeoutError:
        return False
    finally:
        unsubscribe()


def starting_links(cluster: Cluster) -> frozenset[str]:
    """Returns the IDs of the nodes on which dnet-tui's relay service is still starting.

    These nodes may be marked unreachable for now, but are worth waiting for.
    """
    nodes = cluster.nodes
    if nodes is None:
        return frozenset()
    statuses = ((id, nodes.access_status(id)) for id in nodes.relay_service.served)
    return frozenset(id for id, status in statuses if status and status.relay and status.relay.phase == "starting")


def starts_links(cluster: Cluster) -> bool:
    """Returns whether dnet-tui automatically starts its relay service on a node that SSH cannot reach.

    The relay service has root access. If this returns true, contacting a node may start that service. Callers should
    then contact only the nodes that they need.
    """
    return cluster.nodes is not None and cluster.nodes.relay_service.automatic


async def contact(cluster: Cluster, only: frozenset[str] | None) -> None:
    """Starts connecting to nodes, without waiting for their data to load.

    ``only`` holds the IDs of the nodes to connect to; ``None`` means all nodes.
    """
    if cluster.nodes is None or not starts_links(cluster):
        return  # ``cluster.watch`` has already started connecting to all nodes
    if only is None:
        cluster.nodes.connect_all()
    for node_id in sorted((only or frozenset()) - cluster.snapshot.links.keys()):
        await cluster.nodes.try_again(node_id)


async def settle(cluster: Cluster, need: RequiredData, limit: float) -> Settled:
    """Waits until the cluster data described by ``need`` has loaded.

    Remote nodes that have not responded after ``limit`` seconds are skipped. Raises ``BackendError`` if the engine
    that dnet-tui connects to directly is unreachable, times out, or cannot provide the data.
    """
    deadline, ssh, expired = time.monotonic() + limit, cluster.nodes is not None, False
    if need.everywhere:
        await contact(cluster, need.only)
    while True:
        snapshot = cluster.snapshot
        progress = settle_progress(snapshot, need)
        if progress.failed is not None:
            raise progress.failed
        if need.everywhere:
            starting = {id for id in starting_links(cluster) if need.covers(id)}
            progress = replace(progress, pending=progress.pending | starting)
        if progress.complete or expired:
            break
        left = deadline - time.monotonic()
        expired = left <= 0 or not await wait_for_change(cluster, left)
    if progress.waiting:
        hint = snapshot.link.hint or "Use --timeout SECONDS to wait longer."
        raise TimedOut(_timeout_message(snapshot, progress, limit), hint=hint)
    return Settled(snapshot, tuple(skipped_nodes(snapshot, need, progress.pending, limit, ssh=ssh)))


def _timeout_message(snapshot: Snapshot, progress: SettleProgress, limit: float) -> str:
    problem = snapshot.link.problem or snapshot.manager_problem
    if problem:
        return f"No response within {limit:g} s: {problem}"
    action = "" if progress.waiting == ("engine",) else f" list {', '.join(progress.waiting[:3])}"
    return f"The engine did not{action or ' respond'} within {limit:g} s."


async def manager_snapshot(cluster: Cluster, limit: float) -> Snapshot:
    """Loads and returns the swarm's nodes, services and tasks, and the containers of the directly connected engine.

    No other node is queried. This data is enough to work out which other nodes a command must contact.
    """
    need = RequiredData(frozenset({Kind.NODE, Kind.SERVICE, Kind.CONTAINER, Kind.TASK}), frozenset({Kind.CONTAINER}))
    cluster.watch(Interest(kinds=need.kinds))
    return (await settle(cluster, need, limit)).snapshot


async def wait_for_metrics(
    cluster: Cluster, limit: float, seen: float = 0.0, named: Collection[Key] | None = None
) -> tuple[SkippedNode, ...]:
    """Waits for new metrics from each node. Returns the nodes that failed or timed out.

    ``limit`` is the timeout in seconds. ``seen`` is a timestamp: only later metrics count as new. ``named``, if given,
    restricts the wait to the nodes of those containers and tasks.

    Nodes that denied access are left out of the result, because they are reported separately.
    """
    deadline = time.monotonic() + limit
    while True:
        snapshot = cluster.snapshot
        node_ids = monitored_nodes(snapshot)
        if named is not None:
            found = (snapshot.containers.get(key.id) or snapshot.tasks.get(key.id) for key in named)
            node_ids &= {obj.node_id for obj in found if obj is not None}
        late = [id for id in node_ids if id not in snapshot.load or not _has_new_metrics(snapshot, id, seen)]
        left = deadline - time.monotonic()
        if not late or left <= 0 or not await wait_for_change(cluster, left):
            break
    bad = {id: snapshot.load[id].problem for id in node_ids - set(late) if snapshot.load[id].problem}
    bad |= dict.fromkeys(late, f"no metrics within {limit:g} s")
    refused = {id for id, link in snapshot.links.items() if link.state is LinkState.DENIED}
    longer = "Use --timeout SECONDS to wait longer."
    skipped = (
        SkippedNode(snapshot.node_name(id), id, why, longer if id in late else "")
        for id, why in bad.items()
        if id not in refused
    )
    return tuple(sorted(skipped, key=lambda node: node.node))


def _has_new_metrics(snapshot: Snapshot, node_id: str, seen: float) -> bool:
    node = snapshot.load[node_id]
    return bool(node.problem) or node.at > seen
