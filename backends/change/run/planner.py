"""Plans a command that changes the cluster: chooses its node, fetches what it needs, and predicts its effects."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from types import MappingProxyType
from typing import Self

from msgspec.structs import replace as changed

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.cli.flag_error import did_you_mean as suggested
from backends.change.cli.secrets import has_no_redactions
from backends.change.encoding import encoding_errors
from backends.change.names import find_container, find_node, unlisted_nodes
from backends.change.network.users import seen_from
from backends.change.network_survey import survey
from backends.change.plan import Plan, plan, plan_of, preview
from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.predict.other_tasks import affected_services
from backends.change.procedure_state import ProcedureState
from backends.change.request import Request, redacted_line
from backends.change.run.bound import (
    Prepared,
    bind,
    named_objects,
    removed_message,
    similar_name,
    stale_target_message,
)
from backends.change.run.executor import Observer
from backends.change.run.journal import ChangeStatus, Journal, cluster_ids, new_entry
from backends.change.run.left_data import new_network_mounts
from backends.change.run.procedure import ProcedureRun, ProcedureVerb
from backends.change.run.recording import record_of
from backends.change.run.report import target_noun
from backends.change.run.unfinished import Operation, folder_of
from backends.change.steps import Compiled, segment
from backends.change.verb import PreflightCheck
from backends.change.verbs import verb_of
from backends.model import Key, Kind, LinkState, Node, Service, Snapshot, Value
from backends.model.api import Engine, Filters
from backends.model.relay import is_own
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.state.feed.clock import Clock, SystemClock
from backends.state.fold.fold import fold
from backends.state.fold.inputs import LOCAL_KINDS, EngineInfoReceived, Listing, Scope
from backends.state.fresh_tasks import with_fresh_tasks
from backends.state.waiting import wait_until
from backends.util.errors import BackendError, NotFound, NotManager, ReadOnly
from backends.util.redaction import redacted_text
from backends.util.wording import listing


@dataclass(frozen=True, slots=True)
class Planner:
    """Plans the commands that change one cluster, and holds what running them needs."""

    cluster: Cluster
    journal: Journal
    context: str = ""
    """The docker context or engine address that identifies this cluster in the journal."""
    readonly: bool | str = False
    """If set, every change is refused. A string value gives the reason."""
    now: Callable[[], float] = time.time
    """Returns the current time in seconds since the epoch."""
    clock: Clock = field(default_factory=SystemClock)
    """Clock used for sleeps and timeouts."""
    node_id: str = ""
    """ID of the node on which the command runs; empty for the node whose engine dnet-tui is connected to."""
    node_engine: Engine | None = None
    """The engine of the node on which the command runs; ``None`` for the engine that dnet-tui is connected to."""
    everywhere: bool = False
    """True to query every node for its networks and containers before planning."""
    recent_snapshot: Snapshot | None = None
    """A recently fetched snapshot of all nodes, so that the changes of a batch need not each query them again."""

    @property
    def engine(self) -> Engine:
        """The Docker engine to which commands are sent: ``node_engine`` if set, else the one connected at startup."""
        return self.node_engine or self.cluster.engine

    async def for_request(self, request: Request, recent_snapshot: Snapshot | None = None) -> Self:
        """Chooses the node that should run a docker command, and returns the planner of that node.

        If ``request.node`` is set, that node is chosen. Otherwise the command's arguments decide: ``docker stop web``
        runs on the node that has the container ``web``. Connects to the node if necessary.

        Raises ``BadCommand`` if the node is unknown or ambiguous, and ``BackendError`` for other failures.
        """
        verb = verb_of(request)
        snapshot = self.cluster.snapshot
        node_id = ""
        if request.node:
            node = find_node(snapshot, request.node)
            if node is None:
                hint = suggested(request.node, (n.name for n in snapshot.nodes.values()))
                raise refuse(f"node {request.node} not found", "", hint)
            node_id = node.id
        elif verb.node is not None:
            if verb.needs_target_node_only and any(
                unlisted_nodes(snapshot, kind) for kind, _ in named_objects(request)
            ):
                recent_snapshot = (await survey(self.cluster, kinds=verb.needs)).snapshot
            owner_id = verb.node(request, recent_snapshot or snapshot)
            if owner_id is None and snapshot.nodes and recent_snapshot is None:
                recent_snapshot = (await survey(self.cluster, kinds=verb.needs)).snapshot
                owner_id = verb.node(request, recent_snapshot)
            node_id = owner_id or ""
        own = node_id in ("", snapshot.node_id)
        if own and (verb.needs_target_node_only or (recent_snapshot is None and verb.node is None)):
            return self
        engine = None if own else await self.cluster.engine_at(node_id)
        return replace(
            self,
            node_id=node_id,
            node_engine=engine,
            everywhere=not verb.needs_target_node_only,
            recent_snapshot=recent_snapshot,
        )

    def require_writable(self) -> None:
        """Raises ``ReadOnly`` if this session is read-only."""
        if self.readonly:
            raise ReadOnly(self.readonly)

    async def fetch_snapshot(self, request: Request) -> Snapshot:
        """Returns a snapshot with fresh data for the objects that the docker command ``request`` depends on.

        Raises ``BackendError``.
        """
        if self.everywhere:
            snapshot = self.recent_snapshot or (await survey(self.cluster)).snapshot
            snapshot = await self._with_aliases(request, await self._seen_from_node(snapshot))
        else:
            snapshot = await self._relist(request)
        needs_settings = snapshot.is_manager and not verb_of(request).needs.isdisjoint((Kind.TASK, Kind.SWARM))
        return await _with_swarm_settings(snapshot, self.engine) if needs_settings else snapshot

    async def _relist(self, request: Request) -> Snapshot:
        """Returns a snapshot with fresh copies of the objects that a docker command needs.

        Avoids ``GET /info`` where possible, because it is slow.
        """
        snapshot = await self._seen_from_node(self.cluster.snapshot)
        if snapshot.engine is None or not (snapshot.is_manager or verb_of(request).needs_target_node_only):
            snapshot = await self._with_info(snapshot)
        try:
            return await self._with_listings(request, snapshot)
        except NotManager:
            return await self._with_listings(request, await self._with_info(snapshot))

    async def _with_info(self, snapshot: Snapshot) -> Snapshot:
        return fold(snapshot, [EngineInfoReceived(await self.engine.info(), self.now())]).snapshot

    async def _with_listings(self, request: Request, snapshot: Snapshot) -> Snapshot:
        # A swarm that is being initialized, or reinitialized without quorum, cannot be queried.
        is_init = verb_of(request).name == "swarm init"
        kinds = [Kind.NETWORK] + ([Kind.NODE, Kind.SERVICE] if snapshot.is_manager and not is_init else [])
        more = {kind for kind, _ in named_objects(request)} | verb_of(request).needs - {Kind.SWARM}
        of_services = Kind.SERVICE in more
        more -= {Kind.TASK} if of_services else set()
        kinds += [kind for kind in sorted(more) if kind not in kinds and (snapshot.is_manager or kind in LOCAL_KINDS)]
        responses = await asyncio.gather(*(self.engine.list(kind) for kind in kinds))
        at = max((self.now(), *snapshot.listed.values(), *snapshot.as_of.values()))
        listings = [_listing(kind, values, at, snapshot) for kind, values in zip(kinds, responses, strict=True)]
        snapshot = fold(snapshot, listings).snapshot
        return (
            await self._with_tasks(request, snapshot, at) if of_services else await self._with_owners(request, snapshot)
        )

    async def _seen_from_node(self, snapshot: Snapshot) -> Snapshot:
        """Returns ``snapshot`` as if dnet-tui were connected directly to the node that will run the docker command.

        If the node was last known to be a manager, its role is fetched again, because it may have been demoted.
        """
        info = snapshot.engines.get(self.node_id)
        if self.node_engine is not None and (info is None or info.swarm.control_available):
            snapshot = replace(snapshot, engines={**snapshot.engines, self.node_id: await self.node_engine.info()})
        return seen_from(snapshot, self.node_id)

    async def _with_owners(self, request: Request, snapshot: Snapshot) -> Snapshot:
        """Returns a copy of ``snapshot`` with fresh data for a command that acts on containers of swarm services.

        For each such container, the service and all the service's tasks are fetched again.
        """
        containers = (find_container(snapshot, name) for kind, name in named_objects(request) if kind is Kind.CONTAINER)
        ids = sorted({container.service_id for container in containers if container and container.service_id})
        if not ids or not self.cluster.snapshot.is_manager or self.cluster.snapshot.manager_problem:
            return snapshot
        manager = self.cluster.engine
        services = {s.id: s for s in await manager.list(Kind.SERVICE, {"id": ids}) if isinstance(s, Service)}
        snapshot = replace(snapshot, services={**snapshot.services, **services})
        return await _with_swarm_settings(await with_fresh_tasks(manager, snapshot, ids), manager)

    async def _with_other_tasks(self, snapshot: Snapshot) -> Snapshot:
        """Returns a copy of ``snapshot`` with the current tasks of all services that reserve CPU, memory or host ports.

        A docker command can affect these tasks even if it does not name their service. For example, removing one
        service frees memory, which may let another service's pending task start.
        """
        own = self.cluster.snapshot
        manager = self.cluster.engine
        if not own.is_manager or own.manager_problem:
            return snapshot
        if not snapshot.is_manager:  # a snapshot taken on a worker has no nodes or services
            nodes, services = await asyncio.gather(manager.list(Kind.NODE), manager.list(Kind.SERVICE))
            snapshot = replace(
                snapshot,
                nodes={node.id: node for node in nodes if isinstance(node, Node)},
                services={s.id: s for s in services if isinstance(s, Service) and not is_own(s.name, s.labels)},
            )
        ids = affected_services(snapshot)
        return await _with_swarm_settings(await with_fresh_tasks(manager, snapshot, ids), manager) if ids else snapshot

    async def _with_tasks(self, request: Request, snapshot: Snapshot, at: float) -> Snapshot:
        """Returns ``snapshot`` plus the current tasks of the services that the docker command ``request`` changes."""
        if Kind.TASK not in verb_of(request).needs or not snapshot.is_manager:
            return snapshot
        names = set(request.subjects)
        ids = [
            s.id
            for s in snapshot.services.values()
            if {s.name, s.stack} & names or any(s.id.startswith(name) for name in names)
        ]
        if not ids:
            return snapshot
        filters: Filters = {"service": ids}
        tasks = await self.engine.list(Kind.TASK, filters)
        return fold(snapshot, [_listing(Kind.TASK, tasks, at, snapshot, frozenset(ids))]).snapshot

    async def _with_aliases(self, request: Request, snapshot: Snapshot) -> Snapshot:
        """Returns ``snapshot`` plus the network aliases of the container named in the docker command ``request``.

        The container must be inspected for this, because ``GET /containers/json`` omits aliases.
        """
        name = next((name for kind, name in named_objects(request) if kind is Kind.CONTAINER), "")
        container = find_container(snapshot, name) if name else None
        if container is None:
            return snapshot
        try:
            inspected = as_object(await self.engine.call("GET", f"/containers/{segment(container.id)}/json"))
        except BackendError:
            return snapshot
        endpoints = as_object(nested(inspected, "NetworkSettings", "Networks"))
        attached = tuple(
            changed(a, aliases=tuple(map(str, nested(endpoints, a.network, "Aliases") or a.aliases)))
            for a in container.networks
        )
        containers = {**snapshot.containers, container.id: changed(container, networks=attached)}
        return replace(snapshot, containers=MappingProxyType(containers))

    async def prepare(
        self,
        request: Request,
        env: CommandEnvironment | None = None,
        *,
        expected: Collection[Key],
        alongside: Sequence[Request] = (),
        preflight: PreflightCheck | None = None,
    ) -> Prepared | tuple[FlagError, ...]:
        """Builds a docker command's preview and API requests, without running the command.

        Returns the errors instead if the command is invalid.

        ``expected`` holds the keys of the objects that the user selected. It is an error if one of those objects has
        since been removed or recreated.

        ``alongside`` holds other commands that the user entered together with this one. The preview assumes that those
        commands have already run.
        """
        if errors := encoding_errors(request):
            return errors
        env = env or self.environment
        load = verb_of(request).load
        try:
            request = request if load is None else await load(request, env)
        except BadCommand as refused:
            return refused.errors
        snapshot = await self.fetch_snapshot(request)
        # On the primary engine, the command means the same without ``-H``.
        request = replace(request, node=snapshot.node_name(self.node_id) if self.node_engine is not None else "")
        stale = stale_target_message(request, snapshot, expected)
        if stale:
            return (FlagError(stale),)
        for another in alongside:
            snapshot = verb_of(another).after(another, snapshot)
        try:
            if isinstance(verb := verb_of(request), ProcedureVerb):
                self.require_writable()  # even its plan starts helper containers
                inspector = self.inspector(snapshot)
                drafted = await verb.draft(request, inspector, self.cluster, env)
                return self._prepared(
                    preview(drafted.request, inspector.snapshot, drafted, env=env), inspector.snapshot
                )
            planned = partial(
                plan,
                request,
                lookup=self.engine,
                env=env,
                engine_of=partial(engine_in_time, self.cluster),
                other_tasks=self._with_other_tasks,
                read_routing=self.cluster.read_routing,
                preflight=preflight,
                alongside=alongside,
            )
            result = await planned(snapshot)
            if isinstance(result, Plan) and (mounts := await new_network_mounts(result, snapshot, self.cluster)):
                result = await planned(snapshot := replace(snapshot, network_mounts=mounts))
        except BadCommand as refused:
            return refused.errors
        except NotFound as error:
            return (FlagError(str(error), suggestion=error.hint or similar_name(request, snapshot)),)
        if not isinstance(result, Plan):
            return result
        prepared = self._prepared(result, snapshot)
        # An object may have been recreated between resolving its name and reading its spec.
        ids = {*prepared.bound.values()}
        kinds = {kind for kind, _ in named_objects(request)}
        other = next((t for t in prepared.compiled.own_targets if t.kind in kinds and t.id not in ids), None)
        return prepared if other is None else (FlagError(removed_message(other.name, recreated=True)),)

    async def prepare_merged(self, compiled: Compiled) -> Prepared:
        """Prepares to retry an update that failed because someone else changed the same object first.

        ``compiled`` must already combine both changes, as ``Outcome.retry`` does.
        """
        snapshot = await self.fetch_snapshot(compiled.request)
        return self._prepared(await plan_of(compiled, self.inspector(snapshot)), snapshot)

    def inspector(self, snapshot: Snapshot) -> Inspector:
        engine_of = partial(engine_in_time, self.cluster)
        return Inspector(snapshot, self.engine, engine_of, self._with_other_tasks, self.cluster.read_routing)

    def _prepared(self, planned: Plan, snapshot: Snapshot) -> Prepared:
        compiled = planned.compiled
        assert compiled is not None
        undo = redacted_line(planned.undo.request) if planned.undo.request is not None else ""
        bound = bind(planned.request, snapshot)
        verb = verb_of(planned.request)
        on_node = f" on {snapshot.node_name(self.node_id)}" if self.node_engine is not None else ""
        entry = replace(
            new_entry(planned.request, self.context, self.now(), snapshot),
            noun=target_noun(planned.request),
            name=f"{listing(planned.request.subjects)}{on_node}".strip(),
            told=tuple(redacted_text(text) for text in planned.lines),
            warnings=tuple(redacted_text(text) for text in planned.all_warnings),
            sent=tuple(f"{step.method} {step.path}" for step in compiled.steps),
            undo=undo,
            lost=planned.undo.note,
            node=snapshot.node_id if verb.is_node_local(planned.request, snapshot) else "",
            objects=tuple(f"{kind}/{id}" for (kind, _), id in bound.items()),
        )
        if not has_no_redactions(undo):  # it could not be run
            entry = replace(entry, undo="", lost="the previous values are sensitive and not saved")
        pinned = self._prepared(planned.pinned, snapshot) if planned.pinned else None
        return Prepared(planned, snapshot, entry, bound, pinned)

    def operation(self, title: str, parts: Sequence[Prepared], restores: Sequence[Request] = ()) -> Operation:
        """Creates an ``Operation``, which saves the progress of a sequence of docker commands to a file.

        If this process is killed, the file lets dnet-tui finish or undo the sequence later.

        ``parts`` holds the commands in order. ``restores`` holds the commands that revert any temporary changes at the
        end.
        """
        swarm, engine = cluster_ids(self.cluster.snapshot)
        record = replace(record_of(title, parts, restores), time=self.now(), swarm=swarm, engine=engine)
        return Operation(record, folder_of(self.journal))

    def has_switched_since(self, prepared: Prepared) -> bool:
        """Returns whether dnet-tui has failed over to another manager since a command was prepared.

        Always false if commands go to ``node_engine``, because a failover does not affect that connection.
        """
        return self.node_engine is None and prepared.snapshot.failover != self.cluster.snapshot.failover

    @property
    def environment(self) -> CommandEnvironment:
        """The inputs that a docker command takes from this machine, such as environment variables and files."""
        state = str(self.journal.path.parent) if self.journal.path is not None else ""
        return CommandEnvironment(api_version=self.engine.api_version, state=state)

    def procedure_run(self, prepared: Prepared, observer: Observer, operation: Operation) -> ProcedureRun:
        verb = verb_of(prepared.compiled.request)
        state = prepared.compiled.state(ProcedureState)
        assert isinstance(verb, ProcedureVerb)
        assert state is not None
        prepared = replace(prepared, entry=replace(prepared.entry, time=self.now()))
        return ProcedureRun(verb, state, prepared, observer, operation, self.cluster, self.journal, self.clock)

    async def wait_until_available(self) -> None:
        """Returns once the cluster is connected and has quorum."""

        def is_available() -> bool:
            snapshot = self.cluster.snapshot
            return snapshot.link.state is LinkState.LIVE and not snapshot.manager_problem

        await wait_until(self.cluster, is_available, None)

    def record_unsent(self, prepared: Prepared, ending: ChangeStatus) -> None:
        """Records in the journal that a docker command was not sent. Raises ``OSError``.

        ``ending`` is the status to record: either the user cancelled the command, or it was a dry run.
        """
        self.journal.append(prepared.entry.ended(ending, "Nothing was sent."))


async def _with_swarm_settings(snapshot: Snapshot, manager: Engine) -> Snapshot:
    """Fetches the swarm's settings. Its ``--task-history-limit`` decides which old tasks a new one deletes."""
    return replace(snapshot, swarm=await manager.swarm())


def _listing(
    kind: Kind, values: Iterable[Value], at: float, snapshot: Snapshot, services: frozenset[str] | None = None
) -> Listing:
    scope = Scope(services=services) if services is not None else None
    return Listing(kind, tuple(values), at, snapshot.node_id, scope, snapshot.is_manager)
