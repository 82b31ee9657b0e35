"""Fetches what the rules ask for, within a time limit."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import cache, partial
from typing import Any

from backends.diagnosis.faults.keeping_data import read_data
from backends.diagnosis.why.case import Case, Unanswered, internal_error
from backends.diagnosis.why.causes import ServiceCause
from backends.diagnosis.why.conclude import diagnose, strongest
from backends.diagnosis.why.containers.case import container_case
from backends.diagnosis.why.containers.fixes import in_own_terms
from backends.diagnosis.why.diagnosis import Diagnosis
from backends.diagnosis.why.log.records import records
from backends.diagnosis.why.queries import GossipPortQuery, Query, RegistryQuery
from backends.model import Container, Kind, Snapshot, Task
from backends.nodes.cluster_api import Cluster
from backends.nodes.unprompted import unprompted_engine
from backends.state.data.problems import with_data
from backends.state.evaluation import services_health
from backends.state.fold.fold import fold
from backends.state.fold.inputs import Listing
from backends.state.health import skip_reason
from backends.state.relations import relations
from backends.state.service_health import ServiceHealth
from backends.util.errors import BackendError

#: Seconds to wait for a connection to a node, and then for all reads together.
CONNECT_LIMIT, _READ_LIMIT = 1.0, 5.0
#: Seconds for the reads about tasks that run. Nobody expects a fault there, so the answer must be quick.
_EXAMINATION_LIMIT = 1.0
#: The replicas to examine of a single service.
_MAX_REPLICAS = 3
#: Concurrent reads per node. An SSH server allows ten sessions by default.
_CONCURRENCY = 6
#: Seconds for which background diagnoses reuse a registry's answer. Lookups count towards its rate limit.
_REGISTRY_MAX_AGE = 3600.0


class _RegistryCache(dict[RegistryQuery, tuple[float, object]]):
    """When each answer expires, and the answer."""


class _LastDiagnoses(dict[str, Diagnosis]):
    """By service ID."""


class _EvidenceReader:
    def __init__(
        self, cluster: Cluster, group: asyncio.TaskGroup, limit: float, connects: bool, read_limit: float = _READ_LIMIT
    ) -> None:
        self._cluster, self._group, self._limit, self._connects = cluster, group, limit, connects
        self._deadline = asyncio.get_running_loop().time() + limit + read_limit
        self._reads: dict[Query[Any], asyncio.Task[None]] = {}
        self._nodes: dict[str, asyncio.Task[asyncio.Semaphore | Unanswered]] = {}
        self.answers: dict[Query[Any], object] = {}
        self._lookups = cluster.snapshot.caches[_RegistryCache]
        for query in [query for query, (expiry, _) in self._lookups.items() if expiry < time.monotonic()]:
            del self._lookups[query]
        if not connects:
            self.answers |= {query: answer for query, (_, answer) in self._lookups.items()}
            self.answers |= {GossipPortQuery("", id): "" for id in cluster.snapshot.nodes}

    async def diagnosis[C: Case](self, case_of: Callable[[], C]) -> tuple[C, Diagnosis]:
        """Diagnoses a new case after each answer, until the rules ask for nothing more."""
        parse = cache(records)
        while True:
            case = replace(case_of(), parse=parse)
            diagnosis = diagnose(case)
            if not (missing := [query for query in case.asked if query not in self.answers]):
                return case, diagnosis
            await self._read(missing)

    async def _read(self, queries: list[Query[Any]]) -> None:
        """Returns at the first answer, so that a slow read does not hold up those that follow from another."""
        for query in queries:
            if query.node_id not in self._nodes:
                self._nodes[query.node_id] = self._group.create_task(self._connect(query.node_id))
            if query not in self._reads:
                self._reads[query] = self._group.create_task(self._fetch(query))
        await asyncio.wait([self._reads[query] for query in queries], return_when=asyncio.FIRST_COMPLETED)

    def cancel(self) -> None:
        for task in (*self._reads.values(), *self._nodes.values()):
            task.cancel()

    async def _connect(self, node_id: str) -> asyncio.Semaphore | Unanswered:
        snapshot, nodes = self._cluster.snapshot, self._cluster.nodes
        access = nodes.access_status(node_id) if nodes else None
        if (
            not self._connects
            and node_id in snapshot.nodes
            and (reason := skip_reason(snapshot.nodes[node_id], snapshot, access))
        ):
            return Unanswered(reason, lacks_access=True)
        try:
            async with asyncio.timeout(self._limit):
                await unprompted_engine(self._cluster, node_id)
        except (BackendError, TimeoutError) as error:
            return Unanswered(str(error) or "timed out", bool(node_id), isinstance(error, TimeoutError))
        except Exception as error:
            return Unanswered(internal_error(error))
        return asyncio.Semaphore(_CONCURRENCY)

    async def _fetch(self, query: Query[Any]) -> None:
        if isinstance(access := await self._nodes[query.node_id], Unanswered):
            self.answers[query] = access
            return
        try:
            async with asyncio.timeout_at(self._deadline), access:
                self.answers[query] = await query.fetch(self._cluster)
        except (BackendError, TimeoutError) as error:
            self.answers[query] = Unanswered(str(error) or "timed out")
        except Exception as error:
            self.answers[query] = Unanswered(internal_error(error))
        if isinstance(query, RegistryQuery):
            self._lookups[query] = (time.monotonic() + _REGISTRY_MAX_AGE, self.answers[query])


def _witness(health: ServiceHealth, snapshot: Snapshot) -> Task:
    """Returns the culprit, or a task that failed in the same way on the connected node, which needs no SSH."""
    culprit = health.culprit or Task(id="")
    if not culprit.failed or culprit.node_id == snapshot.node_id:
        return culprit
    changed = snapshot.services[culprit.service_id].updated or 0.0
    local = (
        task
        for slot in health.slots
        for task in slot.past[:1]
        if slot.state != "running" and task.node_id == snapshot.node_id
    )
    return next((task for task in local if task.error == culprit.error and (task.created or 0.0) >= changed), culprit)


async def _complete_snapshot(cluster: Cluster, kinds: set[Kind]) -> Snapshot:
    """Adds the networks and tasks that the caller, such as a failed change, has not watched."""
    snapshot = cluster.snapshot
    with contextlib.suppress(BackendError, TimeoutError):
        async with asyncio.timeout(_READ_LIMIT):
            for kind in kinds - snapshot.listed.keys():
                items = tuple(await cluster.engine.list(kind))
                listing = Listing(kind, items, snapshot.taken, snapshot.node_id, authority=True)
                snapshot = fold(snapshot, [listing]).snapshot
    return snapshot


async def diagnose_services(
    cluster: Cluster,
    ids: Iterable[str],
    *,
    limit: float = CONNECT_LIMIT,
    task: Task | None = None,
    connects: bool = True,
    reads_data: bool = True,
) -> list[Diagnosis]:
    """The snapshot must have the nodes and services. ``task`` overrides the choice of a task."""
    if not (ids := list(ids)):
        return []
    if connects and reads_data:
        writers = [one for one in with_data(cluster.snapshot) if one.id in ids]
        await read_data(cluster, writers, connects=True, limit=2 * limit)
    snapshot, now = (
        await _complete_snapshot(cluster, {Kind.NETWORK, Kind.TASK} if connects else {Kind.NETWORK}),
        cluster.clock(),
    )
    healths = services_health(snapshot, now)

    async def one(id: str) -> Diagnosis:
        witness = task or _witness(healths[id], snapshot)
        case_of = partial(Case, snapshot, snapshot.services[id], healths[id], witness, now, reader.answers)
        return (await reader.diagnosis(case_of))[1]

    async with asyncio.TaskGroup() as group:
        reader = _EvidenceReader(cluster, group, limit, connects)
        diagnoses = await asyncio.gather(*(group.create_task(one(id)) for id in ids if id in snapshot.services))
        reader.cancel()
    if task is None:
        last = snapshot.caches[_LastDiagnoses]
        diagnoses = [strongest(last.get(each.key.id), each) for each in diagnoses]
        last.update({each.key.id: each for each in diagnoses})
        for id in last.keys() - snapshot.services.keys():
            del last[id]
        cluster.set_diagnoses({each.key.id: each.known for each in diagnoses})
    return diagnoses


async def examine_services(cluster: Cluster, ids: Iterable[str], *, limit: float = CONNECT_LIMIT) -> list[Diagnosis]:
    """Checks whether running services work. Of several services, one replica each is examined."""
    ids = list(ids)
    if not ids:
        return []
    snapshot, now = await _complete_snapshot(cluster, {Kind.NETWORK, Kind.TASK}), cluster.clock()
    healths, connected = services_health(snapshot, now), snapshot.connected_nodes

    async def of_task(task: Task) -> Diagnosis:
        service = snapshot.services[task.service_id]
        case_of = partial(Case, snapshot, service, healths[service.id], task, now, reader.answers, is_examined=True)
        return (await reader.diagnosis(case_of))[1]

    async def of_service(id: str) -> Diagnosis | None:
        running = [task for task in relations(snapshot).tasks_of(id) if task.is_up]
        running.sort(key=lambda task: (task.node_id not in connected, task.slot))
        chosen = running[: 1 if ids[1:] else _MAX_REPLICAS]
        return _of_replicas(await asyncio.gather(*map(of_task, chosen)), len(running)) if chosen else None

    async with asyncio.TaskGroup() as group:
        reader = _EvidenceReader(cluster, group, limit, True, _EXAMINATION_LIMIT)
        diagnoses = await asyncio.gather(*(group.create_task(of_service(id)) for id in ids if id in snapshot.services))
        reader.cancel()
    return [one for one in diagnoses if one is not None]


def _of_replicas(diagnoses: list[Diagnosis], count: int) -> Diagnosis:
    """Returns the diagnosis of the replica with a problem, or else with the most doubts."""
    worst = min(diagnoses, key=lambda one: (one.explanation.cause is ServiceCause.UNEXPLAINED, -len(one.doubts)))
    unchecked = [text for one in diagnoses for text in one.unchecked]
    if len(diagnoses) < count:
        unchecked.append(f"Examined {len(diagnoses)} of its {count} replicas.")
    inaccessible = sorted({name for one in diagnoses for name in one.inaccessible})
    return replace(worst, unchecked=tuple(dict.fromkeys(unchecked)), inaccessible=tuple(inaccessible))


async def diagnose_containers(cluster: Cluster, ids: Iterable[str], *, limit: float = CONNECT_LIMIT) -> list[Diagnosis]:
    """Explains standalone containers that fail, and examines those that run. The snapshot must list them."""
    snapshot, now = cluster.snapshot, cluster.clock()

    async def one(container: Container) -> Diagnosis:
        case, diagnosis = await reader.diagnosis(partial(container_case, snapshot, container, now, reader.answers))
        return in_own_terms(diagnosis, case, snapshot)

    containers = [snapshot.containers[id] for id in ids if id in snapshot.containers]
    async with asyncio.TaskGroup() as group:
        are_running = all(each.state == "running" and not each.restart_loop for each in containers)
        reader = _EvidenceReader(cluster, group, limit, True, _EXAMINATION_LIMIT if are_running else _READ_LIMIT)
        diagnoses = await asyncio.gather(*(group.create_task(one(each)) for each in containers))
        reader.cancel()
    return diagnoses
