"""Finds containers by the name of a container, task or service, on one node or on all nodes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from backends.model import Container, Key, Kind, Snapshot, Task
from backends.model.api import Interest
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations
from backends.util.errors import BackendError, NotFound
from backends.util.wording import listing
from tui.actions.exec_targets import OutOfReach, exec_targets
from tui.actions.shell import container_for
from tui.config.options import UsageError
from tui.headless.plain import SkippedNode
from tui.headless.settle import RequiredData, manager_snapshot, settle, skipped_nodes, starts_links
from tui.views.details.container import container_name
from tui.views.details.needed_nodes import nodes_of, nodes_of_service
from tui.views.details.objects import all_of, find, is_connected, matches, name_of

_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.CONTAINER})
_PRIMARY_ONLY = RequiredData(_KINDS, frozenset({Kind.CONTAINER}))
_ALL_NODES = replace(_PRIMARY_ONLY, everywhere=True)
_ORDER = (Kind.CONTAINER, Kind.TASK, Kind.SERVICE)
#: Minimum length of an ID prefix, the same as in the UI.
_MIN_ID_LENGTH = 4
_MAX_LISTED = 6


@dataclass(frozen=True, slots=True)
class Replicas:
    """A service's replicas to run a command in, split into reachable and unreachable ones."""

    containers: tuple[Container, ...]
    unreachable: tuple[SkippedNode, ...] = ()
    """One entry for each replica whose container cannot be reached. Each ``reason`` starts with the task's name."""


class Finder:
    """Finds containers by container, task or service name, waiting for cluster data to load if necessary."""

    def __init__(self, cluster: Cluster, timeout: float) -> None:
        self._cluster, self._timeout = cluster, timeout

    async def find_one(self, name: str, node: str, *, stopped: bool = False, needs: str = "this needs") -> Container:
        """Returns the running container for a container, task or service name.

        If ``node`` is not empty, only that node is searched. If ``stopped`` is true, the name of a stopped container is
        accepted too.

        The argument ``needs`` names the action in error messages, as in "a shell needs" a running container.
        """
        key, snapshot = await self._key(name, node)
        if stopped and key.id in snapshot.containers:
            return snapshot.containers[key.id]
        result = container_for(snapshot, key, needs)
        for first_only in (True, False) if starts_links(self._cluster) else (False,):
            if isinstance(result, str) and key.kind is Kind.SERVICE:
                # Load the service's tasks to find replicas on other nodes.
                result = container_for(await self._with_tasks(key, node, first_only=first_only), key, needs)
        if isinstance(result, str):
            raise _refused(result, result.nodes if isinstance(result, OutOfReach) else ())
        return result

    async def find_all(self, name: str, node: str) -> Replicas:
        """Returns the running replicas of the service ``name``, optionally only those on ``node``.

        Raises ``UsageError`` if the name is ambiguous, or ``BackendError`` if there is no such service or replica.
        """
        key, _ = await self._key(name, node, (Kind.SERVICE,))
        snapshot = await self._with_tasks(key, node)
        related = relations(snapshot)
        reachable = [
            c for c in related.containers_of(key.id) if c.state == "running" and is_connected(snapshot, c.node_id)
        ]
        reachable_task_ids = {c.task_id for c in reachable}
        # On a node that is down, replaced tasks stay "running" until it returns.
        running = [t for t in related.tasks_of(key.id) if t.state == "running" and t.id not in reachable_task_ids]
        unreachable = tuple(
            _unreachable_replica(snapshot, t, ssh=self._cluster.nodes is not None) for t in running if t.is_desired
        )
        if not reachable and not unreachable:
            raise _refused(f"no replica of {name} is running" + (f" on {node}" if node else ""), [node] if node else ())
        return Replicas(tuple(sorted(reachable, key=lambda c: (container_name(c, snapshot), c.id))), unreachable)

    def name(self, container: Container) -> str:
        """Returns a container's short display name, such as ``web.2``."""
        return container_name(container, self._cluster.snapshot)

    def node(self, container: Container) -> str:
        """Returns the name of a container's node; empty on a standalone engine."""
        return self._cluster.snapshot.node_name(container.node_id) if container.node_id else ""

    async def _key(self, name: str, node: str, kinds: tuple[Kind, ...] = _ORDER) -> tuple[Key, Snapshot]:
        snapshot = (await settle(self._cluster, _PRIMARY_ONLY, self._timeout)).snapshot
        narrow, keys = _lookup(snapshot, name, node, kinds)
        missing: tuple[SkippedNode, ...] = ()
        is_settled = _unique(narrow, keys)
        if starts_links(self._cluster):  # no other node has been contacted yet
            if Kind.CONTAINER not in kinds:
                is_settled = True  # the managers know all services and tasks
            elif is_settled and keys[0].kind is Kind.TASK:
                is_settled = False  # the task's container must still be loaded from its node
        if not is_settled:
            # Wait for other nodes only now, so that a hanging node does not delay a lookup the managers can do.
            only = _only(snapshot, node) or await needed_nodes(self._cluster, (name,), node, self._timeout)
            result = await settle(self._cluster, replace(_ALL_NODES, only=only), self._timeout)
            snapshot, missing = result.snapshot, result.skipped
            narrow, keys = _lookup(snapshot, name, node, kinds)
        if not keys and Kind.TASK in kinds and snapshot.is_manager and not snapshot.manager_problem:
            self._cluster.watch(Interest(kinds=_KINDS | {Kind.TASK}))
            need = replace(_PRIMARY_ONLY, kinds=_KINDS | {Kind.TASK})
            snapshot = (await settle(self._cluster, need, self._timeout)).snapshot
            narrow, keys = _lookup(snapshot, name, node, kinds)
        return resolve_name(narrow, name, kinds, missing, node), narrow

    async def _with_tasks(self, key: Key, node: str, *, first_only: bool = False) -> Snapshot:
        """Loads a service's tasks and containers, and returns the cluster state.

        ``key`` identifies the service. If ``node`` is not empty, the result has only that node's tasks and containers.

        Contacting a node may start dnet-tui's relay service on it. In that case, set ``first_only`` to contact only the
        node of the healthiest replica.
        """
        snapshot = self._cluster.snapshot
        if snapshot.is_manager and not snapshot.manager_problem:
            services = frozenset({key.id})
            self._cluster.watch(Interest(kinds=_KINDS, services=services))
            need = replace(_ALL_NODES, only=_only(snapshot, node), services=services)
            if starts_links(self._cluster):
                snapshot = on_node(
                    (await settle(self._cluster, replace(need, everywhere=False), self._timeout)).snapshot, node
                )
                targets = exec_targets(snapshot, key, can_connect=True) if first_only else ""
                only = nodes_of_service(snapshot, key.id) if isinstance(targets, str) else {targets[0].node_id}
                need = replace(need, only=frozenset(only))
            snapshot = (await settle(self._cluster, need, self._timeout)).snapshot
        return on_node(snapshot, node)


async def needed_nodes(cluster: Cluster, names: Sequence[str], node: str, limit: float) -> frozenset[str] | None:
    """Returns the IDs of the nodes to contact in order to find the named containers, tasks or services.

    ``None`` means that all nodes should be contacted. That is the usual result. Specific nodes are chosen only if
    contacting a node may start dnet-tui's relay service on it. The relay service should run on as few nodes as
    possible.

    ``node`` is the value of ``--node``. This function may call ``cluster.watch``, which replaces the caller's choice of
    data to keep up to date.
    """
    if not names or not starts_links(cluster):
        return None
    snapshot = await manager_snapshot(cluster, limit)
    return _only(snapshot, node) or nodes_of(snapshot, names)


def _only(snapshot: Snapshot, node: str) -> frozenset[str] | None:
    return frozenset({resolved}) if (resolved := node_id(snapshot, node)) else None


def _lookup(snapshot: Snapshot, name: str, node: str, kinds: tuple[Kind, ...]) -> tuple[Snapshot, list[Key]]:
    narrow = on_node(snapshot, node)
    return narrow, matches(narrow, name, kinds)


def _unique(snapshot: Snapshot, keys: list[Key]) -> bool:
    """Returns whether a name search found exactly one object, and no other node could have another match.

    Standalone containers on different nodes can share a name.
    """
    if len(keys) != 1:
        return False
    container = snapshot.containers.get(keys[0].id)
    return container is None or bool(container.task_id)


def resolve_name(
    snapshot: Snapshot, name: str, kinds: tuple[Kind, ...], missing: Sequence[SkippedNode] = (), node: str = ""
) -> Key:
    """Returns the key of the Docker object called ``name``.

    Raises ``UsageError`` if several objects match, or ``NotFound`` if none does.

    ``missing`` and ``node`` are used only to explain a ``NotFound`` to the user. ``missing`` lists the nodes that could
    not be searched. ``node`` is set if only that node was searched.
    """
    keys = matches(snapshot, name, kinds)
    if len(keys) > 1:
        raise UsageError(ambiguity_message(snapshot, name, keys))
    if not keys:
        nodes = [skipped.node for skipped in missing if skipped.node]
        hint = f"{listing(nodes)} could not be searched." if nodes else snapshot.manager_problem
        hint = f"Only {node} was searched." if node else hint
        raise NotFound(str(find(snapshot, name, kinds)), status=404, hint=hint, nodes=[node] if node else nodes)
    return keys[0]


def on_node(snapshot: Snapshot, node: str) -> Snapshot:
    """Returns the snapshot with only one node's containers and tasks.

    ``node`` is a name, ID, ID prefix or ``self``; empty means all. Raises ``NotFound`` if no node
    matches, and ``UsageError`` if several do.
    """
    id = node_id(snapshot, node)
    if not id:
        return snapshot
    return replace(
        snapshot, containers=_filter_by_node(snapshot.containers, id), tasks=_filter_by_node(snapshot.tasks, id)
    )


def node_id(snapshot: Snapshot, node: str) -> str:
    """Returns the ID of the node with this name, ID or ID prefix.

    The string ``"self"`` means the node whose Docker engine dnet-tui uses. The result is empty if ``node`` is empty or
    names a standalone engine.

    Raises ``NotFound`` if no node matches, and ``UsageError`` if several do.
    """
    if not node or (snapshot.engine and not snapshot.nodes and node in ("self", snapshot.engine.name)):
        return ""
    candidates = [n for n in snapshot.nodes.values() if node in (n.name, n.id)]
    if not candidates and node == "self":
        candidates = [n for n in snapshot.nodes.values() if n.id == snapshot.node_id]
    if not candidates and len(node) >= _MIN_ID_LENGTH:
        candidates = [n for n in snapshot.nodes.values() if n.id.startswith(node)]
    if len(candidates) > 1:
        raise UsageError(
            f"{len(candidates)} nodes match {node}; specify the ID: {', '.join(n.id for n in candidates[:_MAX_LISTED])}"
        )
    if not candidates:
        raise NotFound(str(find(snapshot, node, (Kind.NODE,))), status=404, hint=snapshot.manager_problem)
    return candidates[0].id


def _filter_by_node[T: (Container, Task)](objects: Mapping[str, T], node_id: str) -> dict[str, T]:
    return {id: obj for id, obj in objects.items() if obj.node_id == node_id}


def ambiguity_message(snapshot: Snapshot, name: str, keys: list[Key]) -> str:
    """Returns the error message for an ambiguous name, listing the matches and how to tell them apart."""
    rows = []
    for key in keys[:_MAX_LISTED]:
        node_name = snapshot.node_name(owner_id) if (owner_id := _node_id(snapshot, key)) else ""
        rows.append(
            f"{key.kind.value} {name_of(snapshot, key)} {key.id[:12]}" + (f" on {node_name}" if node_name else "")
        )
    more = f" and {len(keys) - _MAX_LISTED} more" if len(keys) > _MAX_LISTED else ""
    nodes = {_node_id(snapshot, key) for key in keys}
    help = "specify the ID or --node" if len(nodes) == len(keys) else "specify the ID"
    return f"{name} matches {', '.join(rows)}{more}; {help}"


def _node_id(snapshot: Snapshot, key: Key) -> str:
    obj = all_of(snapshot, key.kind).get(key.id)
    return str(getattr(obj, "node_id", ""))


def _unreachable_replica(snapshot: Snapshot, task: Task, *, ssh: bool) -> SkippedNode:
    node = snapshot.node_name(task.node_id)
    by_node = {u.node_id: u for u in skipped_nodes(snapshot, _ALL_NODES, ssh=ssh)}
    why = by_node.get(task.node_id)
    name = relations(snapshot).task_name(task)
    reason = why.reason if why else "its container is not listed yet"
    return SkippedNode(node, task.node_id, f"{name} runs on that node; {reason}")


def _refused(message: str, nodes: Sequence[str]) -> BackendError:
    # Not capitalised: it may begin with a name.
    return BackendError(f"{message}.", nodes=nodes)
