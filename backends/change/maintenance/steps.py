"""What the procedures on nodes share: their states, reading the swarm, and waiting for services."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from backends.change.maintenance.extra_replicas import RequestSigns
from backends.change.maintenance.handling import Handling
from backends.change.maintenance.node_mark import marked, unmarked
from backends.change.procedure_state import ProcedureState
from backends.change.run.procedure import ProcedureRun
from backends.model import Kind, Mode, Node, Service, Snapshot, Task
from backends.model.spec import DEFAULT_GRACE, Spec
from backends.nodes.cluster_api import Cluster
from backends.state.data.stores import nodes_to_classify
from backends.state.fold.fold import fold
from backends.state.fold.inputs import Listing
from backends.util.errors import BackendError
from backends.util.wording import listing

#: Held by each of these commands, so that only one of them runs in a swarm.
LOCK = "the nodes"
#: Seconds between polls.
POLL = 0.3
#: Seconds for Swarm to act on a new spec.
RECONCILE_TIMEOUT = 20.0
_KINDS = (Kind.NETWORK, Kind.NODE, Kind.SERVICE, Kind.TASK)


@dataclass(frozen=True, slots=True, kw_only=True)
class SurgeState(ProcedureState):
    locks: tuple[str, ...] = (LOCK,)
    written: tuple[str, ...] = ()
    """IDs of the services whose specs may have been changed, and not yet restored."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EmptyingState(SurgeState):
    choices: dict[str, str] = field(default_factory=dict)
    """The methods that the user chose, by service ID."""
    signs: dict[str, RequestSigns] = field(default_factory=dict)
    """What the plan saw, by service ID. A paused node may be out of reach, and the confirmed rows must not change."""
    may_stop: tuple[str, ...] = ()
    """IDs of the services whose downtime the plan has shown."""
    may_lose: tuple[str, ...] = ()
    """IDs of those that it has shown to lose data or replicas."""
    failing: tuple[str, ...] = ()
    """IDs of those that were not healthy at the start, and so are not waited for."""
    expected: dict[str, int] = field(default_factory=dict)
    """``Handling.expected`` by service ID, once the node may have been drained."""
    staying_down: tuple[str, ...] = ()
    """IDs of the services that have no running task for as long as the node is drained."""
    held_back: tuple[str, ...] = ()
    """IDs of the services that are confined only until their old tasks have stopped."""
    waiting: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """``Handling.homes`` by the ID of each service that waits for the node with its data."""

    def allowing(self, handlings: Collection[Handling]) -> Self:
        """Adds the downtime and the losses of ``handlings`` to those that the user confirms."""
        may_stop = (*self.may_stop, *(handling.service.id for handling in handlings if handling.is_down))
        may_lose = tuple(handling.service.id for handling in handlings if handling.loses)
        return replace(self, may_stop=may_stop, may_lose=may_lose)


async def read_swarm(cluster: Cluster, *, with_data: bool = False, kinds: Iterable[Kind] = _KINDS) -> Snapshot:
    """Fetches all objects of ``kinds`` and, ``with_data``, whether the services' stores are shared."""
    listed = {kind: tuple(await cluster.engine.list(kind)) for kind in kinds}

    def folded(snapshot: Snapshot) -> Snapshot:
        at = max((cluster.clock(), *snapshot.listed.values(), *snapshot.as_of.values(), *snapshot.tasks_of.values()))
        listings = [Listing(kind, items, at, snapshot.node_id, authority=True) for kind, items in listed.items()]
        return fold(snapshot, listings).snapshot

    snapshot = folded(cluster.snapshot)
    replicated = (service for service in snapshot.services.values() if service.mode is Mode.REPLICATED)
    if with_data and (nodes := nodes_to_classify(replicated, snapshot)):
        await cluster.read_storage(nodes)
        return folded(cluster.snapshot)
    return snapshot


def node_in(snapshot: Snapshot, node_id: str) -> Node:
    if node_id not in snapshot.nodes:
        raise BackendError("The node has left the swarm.")
    return snapshot.nodes[node_id]


def locks_of(services: Iterable[Service]) -> set[str]:
    """A deploy during a surge could take the extra replicas for the service's own."""
    return {service.stack or f"service {service.name}" for service in services}


async def set_availability(run: ProcedureRun, node_id: str, availability: str, *, is_out: bool = True) -> None:
    """With ``is_out``, the node is labelled as taken out by this run."""

    def change(spec: Spec) -> Spec:
        labelled = marked(spec, run.id) if is_out else unmarked(spec)
        return {**labelled, "Availability": availability}

    await run.update_node(node_id, change)


async def active_tasks(run: ProcedureRun, service_id: str) -> list[Task]:
    return [task for task in await run.tasks(service_id) if task.is_active]


async def require_healthy(run: ProcedureRun, service_ids: Iterable[str], snapshot: Snapshot) -> None:
    """Waits for services. The tasks that had ended in ``snapshot`` do not count as failures."""
    ended = frozenset(task.id for task in snapshot.tasks.values() if task.is_over)
    await raise_with_causes(run, await run.wait(service_ids, ended))


async def raise_with_causes(run: ProcedureRun, problems: Mapping[str, str]) -> None:
    """Raises ``BackendError`` with what ``why`` says, if there are ``problems``, which are keyed by ID."""
    if not problems:
        return
    services = run.cluster.snapshot.services
    texts = []
    causes = await run.cluster.explain(problems.keys() & services.keys())
    for id, text in problems.items():
        texts.append(f"{text.rstrip('.')}.")
        if (known := causes.get(id)) and known.cause and known.sentence:
            run.causes[services[id].name] = known
            texts.append(f"Why: {known.sentence.rstrip('.')}.")
    raise BackendError(" ".join(texts))


async def as_they_stop(
    run: ProcedureRun, services: Iterable[Service], node_id: str, *, is_drained: bool
) -> AsyncIterator[Service]:
    """Yields each service once no old task of it runs on a node, beside which Swarm could start a new one.

    On a drained node, every task is old. Raises ``BackendError`` if one outlasts its grace period.
    """

    async def is_stopping(service: Service) -> bool:
        here = [task for task in await run.tasks(service.id) if task.node_id == node_id and task.holds_resources]
        return any(is_drained or not task.is_active for task in here)

    left = list(services)
    started = run.clock.monotonic()
    shown = ""
    while True:
        for service in tuple(left):
            limit = (service.stop_grace or DEFAULT_GRACE) + RECONCILE_TIMEOUT
            if not await is_stopping(service):
                left.remove(service)
                yield service
            elif run.clock.monotonic() - started > limit:
                raise BackendError(f"{service.name} was not started, because its old task has not stopped.")
        if not left:
            return
        names = listing([service.name for service in left])
        if names != shown:
            run.progress(f"waiting for {names} to stop")
            shown = names
        await run.clock.sleep(POLL)
