"""Carries out a change to the cluster, such as ``docker service update``, from start to finish.

It predicts the effects, writes an entry to the journal, sends the API requests and waits for the result. The UI, the
``:`` command line and ``dnet-tui do`` all use this code.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from types import MappingProxyType
from typing import Any

from msgspec.structs import replace as changed

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.cli.flag_error import did_you_mean as suggested
from backends.change.cli.flags import OptionSet
from backends.change.cli.secrets import has_no_redactions
from backends.change.deploy.requests import StackRollback
from backends.change.diagnostic import format_diagnostic
from backends.change.guarding import hooks as guard_hooks
from backends.change.names import find_container, find_node, unlisted_nodes
from backends.change.network.users import seen_from
from backends.change.network_survey import survey
from backends.change.plan import ConfirmationLevel, Plan, plan, plan_of, preview
from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.predict.other_tasks import affected_services
from backends.change.request import Request, redacted_line
from backends.change.run.bound import (
    BoundEngine,
    Prepared,
    bind,
    named_objects,
    removed_message,
    similar_name,
    stale_target_message,
)
from backends.change.run.journal import ChangeStatus, Journal, cluster_ids, new_entry
from backends.change.run.left_data import new_network_mounts, with_left_data
from backends.change.run.moves import move_watches
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.overwritten import OverwriteCheck
from backends.change.run.procedure import ProcedureRun, ProcedureVerb
from backends.change.run.progress import pull
from backends.change.run.recording import WriteRecorder, record_of
from backends.change.run.report import ChangeResult, target_noun, with_unchecked_images
from backends.change.run.send import recheck, send, with_outcome
from backends.change.run.stack_run import (
    StackRun,
    changed_by_others,
    discard_superseded,
    paused_by_chance,
    record_result,
    stopped_meanwhile,
)
from backends.change.run.unfinished import Operation, Tracker, folder_of
from backends.change.run.verdict import checked_result, with_causes
from backends.change.run.watch import Goal, NodeWatch, is_watched, progress_text, watch_all, watches
from backends.change.service.convergence import Convergence, ConvergenceState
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

ProgressCallback = Callable[[str], None]
"""Called with a status message whenever the progress changes."""
AcceptedCallback = Callable[[Outcome, tuple[Goal, ...]], None]
"""Called when the engine has accepted a change, with the target states (such as a converged service) that are then
waited for.
"""


@dataclass(frozen=True, slots=True)
class Changer:
    """Plans docker commands that change one cluster, sends them, and logs them in ``journal``."""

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
    tracker: Tracker | None = None
    """If the change is part of a multi-step operation, records its API calls so that an interrupted operation can be
    finished or undone.
    """

    @property
    def engine(self) -> Engine:
        """The Docker engine to which commands are sent: ``node_engine`` if set, else the one connected at startup."""
        return self.node_engine or self.cluster.engine

    async def for_request(self, request: Request, recent_snapshot: Snapshot | None = None) -> Changer:
        """Chooses the node that should run a docker command, and returns a ``Changer`` that sends commands to that
        node.

        If ``request.node`` is set, that node is chosen. Otherwise the command's arguments decide: ``docker stop web``
        runs on the node that has the container ``web``. Connects to the node if necessary.

        Raises ``BadCommand`` if the node is unknown or ambiguous, and ``BackendError`` for other failures.
        """
        verb, snapshot = verb_of(request), self.cluster.snapshot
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
        own, manager = self.cluster.snapshot, self.cluster.engine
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
        env, load = env or self.environment, verb_of(request).load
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
        ids, kinds = {*prepared.bound.values()}, {kind for kind, _ in named_objects(request)}
        other = next((t for t in prepared.compiled.own_targets if t.kind in kinds and t.id not in ids), None)
        return prepared if other is None else (FlagError(removed_message(other.name, recreated=True)),)

    async def prepare_merged(self, compiled: Compiled) -> Prepared:
        """Prepares to retry an update that failed because someone else changed the same object first.

        ``compiled`` must already combine both changes, as ``Outcome.retry`` does.
        """
        snapshot = await self.fetch_snapshot(compiled.request)
        return self._prepared(await plan_of(compiled, self.inspector(snapshot)), snapshot)

    def inspector(self, snapshot: Snapshot) -> Inspector:
        return Inspector(snapshot, self.engine, partial(engine_in_time, self.cluster), self._with_other_tasks)

    def _prepared(self, planned: Plan, snapshot: Snapshot) -> Prepared:
        compiled = planned.compiled
        assert compiled is not None
        undo = redacted_line(planned.undo.request) if planned.undo.request is not None else ""
        bound, verb = bind(planned.request, snapshot), verb_of(planned.request)
        on_node = f" on {snapshot.node_name(self.node_id)}" if self.node_engine is not None else ""
        entry = replace(
            new_entry(planned.request, self.context, self.now(), snapshot),
            noun=target_noun(planned.request),
            name=f"{listing(planned.request.subjects)}{on_node}".strip(),
            told=tuple(redacted_text(text) for text in planned.lines),
            warnings=tuple(redacted_text(text) for text in planned.all_warnings),
            sent=tuple(f"{step.method} {step.path}" for step in compiled.steps),
            # An undo command whose secrets are redacted cannot be run.
            undo=undo if has_no_redactions(undo) else "",
            lost=planned.undo.note if has_no_redactions(undo) else "the previous values are sensitive and not saved",
            node=snapshot.node_id if verb.is_node_local(planned.request, snapshot) else "",
            objects=tuple(f"{kind}/{id}" for (kind, _), id in bound.items()),
        )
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

    async def submit(
        self,
        prepared: Prepared,
        *,
        override: bool = False,
        on_progress: ProgressCallback = lambda _: None,
        on_waiting: AcceptedCallback = lambda *_: None,
    ) -> Outcome:
        """Sends a prepared docker command to the engine, without waiting for it to take full effect.

        Objects are addressed by ID, in case their names have been reused. If ``override`` is true, the command is sent
        even if its preview refused it. ``on_progress`` receives the progress of image pulls.

        ``on_waiting`` is called when a stack deploy pauses until some services are ready. That callback must start
        watching those services with ``cluster.watch``. Otherwise the deploy does not see them become ready.

        Raises ``ReadOnly`` in a read-only session, and ``OSError`` if the journal cannot be written. In both cases
        nothing was sent.
        """
        self.require_writable()
        plan = prepared.plan
        if plan.verdict is ConfirmationLevel.REFUSE and not override and prepared.changes:
            if plan.refusal is not None:
                hint = "; ".join(plan.refusal.alternatives)
                return Outcome(plan.request, OutcomeState.REFUSED, plan.refusal.message, hint=hint)
            error = plan.errors[0]
            return Outcome(plan.request, OutcomeState.REFUSED, error.message, finding=error, hint=error.suggestion)
        if self._switched_since(prepared):
            name = self.cluster.snapshot.node_name(self.cluster.snapshot.node_id)
            message = f"dnet-tui switched to {name} after this was planned; nothing was sent."
            return Outcome(plan.request, OutcomeState.REFUSED, message, hint="Run it again.")
        assert prepared.compiled.procedure is None, "only apply runs a procedure"
        if self.tracker is None and len(prepared.compiled.writes) > 1:
            with self.operation(plan.title, (prepared,)) as operation:
                return await replace(self, tracker=operation.part(0)).submit(
                    prepared, override=override, on_progress=on_progress, on_waiting=on_waiting
                )
        engine = self.engine  # a failover must not move the remaining steps to another machine
        send_all = partial(
            send,
            prepared.compiled,
            BoundEngine(engine, prepared.bound, lambda: self.cluster.snapshot, prepared.snapshot),
            readonly=self.readonly,
            reconnect=engine.connect,
            clock=self.clock,
            journal=self.journal,
            entry=replace(prepared.entry, time=self.now()),  # the confirmation may have been open a while
            pull=lambda step: pull(engine, step, on_progress),
            observer=WriteRecorder(self.tracker, prepared, self.now, engine.api_version) if self.tracker else None,
        )
        if prepared.compiled.stack is not None and prepared.changes:
            run = StackRun(prepared, prepared.compiled.stack, engine, self.cluster, self.clock, on_progress, on_waiting)
            send_in_order = partial(send_all, before_write=run.before_write)
            outcome = await run.run(partial(self._send_guarded, prepared, send_in_order))
        else:
            outcome = await self._send_guarded(prepared, send_all)
        remember = verb_of(plan.request).on_success
        if remember is not None and outcome.state is OutcomeState.DONE:
            await remember(plan.request, engine, self.environment)
        if outcome.state is OutcomeState.DONE:
            discard_superseded(plan.request, folder_of(self.journal), self.cluster.snapshot)
        if self.tracker is not None:
            self.tracker.sent(outcome)
        return outcome

    async def _send_guarded(self, prepared: Prepared, send_all: Callable[[], Awaitable[Outcome]]) -> Outcome:
        """Call it with a stack's lock held. Otherwise a refusal could remove the guards of another session's stop."""
        warnings = await guard_hooks.before_change(prepared.compiled, prepared.snapshot, self.cluster)
        outcome = await send_all()
        if outcome.state in (OutcomeState.REFUSED, OutcomeState.CONFLICT) and not outcome.done:
            warnings = await guard_hooks.after_refusal(prepared.compiled, prepared.snapshot, self.cluster)
        return replace(outcome, warnings=(*outcome.warnings, *warnings))

    def _switched_since(self, prepared: Prepared) -> bool:
        """Returns whether dnet-tui has failed over to another manager since a command was prepared.

        Always false if commands go to ``node_engine``, because a failover does not affect that connection.
        """
        return self.node_engine is None and prepared.snapshot.failover != self.cluster.snapshot.failover

    @property
    def environment(self) -> CommandEnvironment:
        """The inputs that a docker command takes from this machine, such as environment variables and files."""
        state = str(self.journal.path.parent) if self.journal.path is not None else ""
        return CommandEnvironment(api_version=self.engine.api_version, state=state)

    def goals(self, prepared: Prepared, outcome: Outcome) -> tuple[Goal, ...]:
        """Returns what to wait for after the engine has accepted a docker command.

        Examples are a service converging or a node being drained.
        """
        if outcome.state is not OutcomeState.DONE:
            return ()
        own = watches(outcome, prepared.compiled, prepared.snapshot) if is_watched(prepared.plan.request) else ()
        return (*own, *move_watches(prepared.compiled, prepared.snapshot, self.cluster.snapshot))

    async def follow(
        self,
        prepared: Prepared,
        outcome: Outcome,
        goals: Sequence[Goal],
        on_progress: ProgressCallback,
        *,
        wait_forever: bool = False,
    ) -> ChangeResult:
        """Waits until a command that was already sent has taken full effect or failed.

        This method only observes the cluster snapshot for progress. The caller must keep the snapshot up to date during
        the wait, with ``cluster.watch(interest_for(goals))``.
        """
        statuses: tuple[Convergence, ...] = ()
        last_text = ""
        # Never skip waiting for a node, even at shutdown: draining several nodes at once would take services down.
        may_skip = self.tracker is not None and not any(isinstance(goal, NodeWatch) for goal in goals)
        until = self.tracker.operation.running.skip_waiting if self.tracker is not None and may_skip else None
        check = OverwriteCheck(prepared.compiled, outcome, self.engine, lambda: self.cluster.snapshot)
        try:
            async with contextlib.aclosing(
                watch_all(goals, self.cluster, clock=self.clock, wait_forever=wait_forever, until=until)
            ) as updates:
                async for statuses in updates:
                    overwritten = await check.message(final=all(each.progress.ended for each in statuses))
                    if overwritten := overwritten or stopped_meanwhile(prepared.compiled, goals, self.cluster.snapshot):
                        statuses = (Convergence(ConvergenceState.OVERWRITTEN, overwritten),)
                        break
                    text = progress_text(goals, statuses)
                    if text and text != last_text:
                        last_text = text
                        on_progress(text)
        finally:
            result = checked_result(prepared, outcome, goals, statuses, self.cluster.snapshot)
            if goals or outcome.waited or result.caveats or result.status is ChangeStatus.ACCEPTED:
                self._close(prepared, result)
        if result.status in (ChangeStatus.DONE, ChangeStatus.FAILING) and goals:
            await record_result(self.engine, outcome, succeeded=result.ok)
        final = await with_left_data(await with_causes(result, self.cluster), prepared, goals, self.cluster)
        final = with_unchecked_images(final, prepared.compiled)
        if final.message != result.message:
            self._close(prepared, final)
        if outcome.state is OutcomeState.DONE:  # only now does the snapshot show whether data was left behind
            warnings = await guard_hooks.after_change(prepared.compiled, prepared.snapshot, self.cluster)
            final = replace(final, outcome=replace(final.outcome, warnings=(*final.outcome.warnings, *warnings)))
        return final

    async def apply(
        self,
        prepared: Prepared,
        on_progress: ProgressCallback,
        *,
        override: bool = False,
        wait_forever: bool = False,
        on_accepted: AcceptedCallback | None = None,
    ) -> ChangeResult:
        """Runs a prepared docker command, and waits until it has taken full effect or failed."""
        accepted = on_accepted or (lambda *_: None)
        if prepared.compiled.procedure and (override or prepared.plan.verdict is not ConfirmationLevel.REFUSE):
            operation = self.operation(prepared.plan.title, (prepared,))
            return await self.procedure(prepared, operation, on_progress, accepted).execute()
        assert self.tracker or not prepared.takes_over, "only dispatch.execute starts a takeover"
        outcome = await self.submit(prepared, override=override, on_progress=on_progress, on_waiting=accepted)
        goals = self.goals(prepared, outcome)
        if outcome.state is OutcomeState.DONE:
            accepted(outcome, goals)
        rolls_back = prepared.plan.request.options.flag("rollback-on-failure") and not prepared.takes_over
        result = await self.follow(prepared, outcome, goals, on_progress, wait_forever=wait_forever and not rolls_back)
        rolls_back = rolls_back and not result.only_left_data
        if rolls_back and result.status in (ChangeStatus.FAILING, ChangeStatus.REFUSED) and outcome.done:
            return await self._rolled_back(prepared, result, on_progress, accepted)
        return result

    def procedure(
        self, prepared: Prepared, operation: Operation, on_progress: ProgressCallback, on_waiting: AcceptedCallback
    ) -> ProcedureRun[Any]:
        """Returns the run of a prepared procedure, without starting it. Raises ``ReadOnly``."""
        self.require_writable()
        verb = verb_of(prepared.compiled.request)
        assert isinstance(verb, ProcedureVerb)
        prepared = replace(prepared, entry=replace(prepared.entry, time=self.now()))
        return ProcedureRun(verb, prepared, operation, self.cluster, self.journal, self.clock, on_progress, on_waiting)

    async def _rolled_back(
        self, prepared: Prepared, failed: ChangeResult, on_progress: ProgressCallback, on_accepted: AcceptedCallback
    ) -> ChangeResult:
        """Restores a stack after a change with ``--rollback-on-failure`` has failed. Returns the combined result."""
        stack, cause = prepared.compiled.stack, f"{failed.message.rstrip('.')}."
        if stack is None or not stack.undo:
            return replace(failed, message=f"{cause} There is no earlier revision to roll back to.")
        options = prepared.plan.request.options
        kept = {name: options.values(name) for name in ("with-registry-auth", "skip-checks", "wait-timeout")}
        request = StackRollback(
            name=stack.name, revision=str(stack.undo), options=OptionSet.of(StackRollback.flags, kept)
        )
        stopped = frozenset(service.name for service in prepared.snapshot.services.values() if service.is_stopped)
        on_progress(f"{cause} Rolling back to revision {stack.undo}.")
        try:
            back = await replace(self, tracker=None)._roll_back(
                replace(request, stopped=stopped),
                prepared,
                failed.outcome,
                on_progress,
                lambda sent, goals: on_accepted(replace(sent, continues=True), goals),
            )
        except (BackendError, OSError) as error:
            back = str(error)
        if isinstance(back, str):
            return replace(failed, message=f"{cause} {stack.name} was not rolled back: {back.rstrip('.')}.")
        return replace(
            failed, message=f"{cause} {'' if back.ok else 'The rollback failed too: '}{back.message}", hint=""
        )

    async def _roll_back(
        self,
        request: StackRollback,
        failed: Prepared,
        outcome: Outcome,
        on_progress: ProgressCallback,
        on_accepted: AcceptedCallback,
    ) -> ChangeResult | str:
        """Rolls a stack back unless someone has changed it since ``failed``. Returns the result, or the obstacle."""
        assert failed.compiled.stack is not None
        back = await self.prepare(request, expected=())
        if not isinstance(back, Prepared):
            return format_diagnostic(back[0])
        if back.compiled.stack and back.compiled.stack.newest not in (outcome.revision, failed.compiled.stack.newest):
            return "someone else has deployed since"
        if names := await changed_by_others(self.engine, failed, outcome):
            return f"someone else has changed {listing(names)} since"
        result = await self.apply(back, on_progress, on_accepted=on_accepted)
        if result.ok:
            return replace(result, message=" ".join((f"{result.message}.", *back.compiled.warnings)))
        if request.forced or not (paused := paused_by_chance(result.outcome, self.cluster.snapshot)):
            return result
        on_progress(f"An engine cancelled a task of {listing(sorted(paused))}. Resuming the rollback.")
        again = await self._roll_back(replace(request, forced=paused), back, result.outcome, on_progress, on_accepted)
        if isinstance(again, str):
            return replace(result, message=f"{result.message.rstrip('.')}. It was not resumed: {again.rstrip('.')}.")
        return again

    async def recheck(
        self,
        prepared: Prepared,
        outcome: Outcome,
        on_progress: ProgressCallback,
        *,
        on_accepted: AcceptedCallback | None = None,
    ) -> ChangeResult | None:
        """Finds out whether a docker command took effect, when its outcome is unknown because a response was lost.

        First waits until the engine is reachable and the swarm has quorum. The command is not sent again. Returns
        ``None`` if the outcome is still unknown.
        """
        await self.wait_until_available()
        of_one_node = prepared.entry.node or verb_of(prepared.plan.request).words[0] == "swarm"
        if of_one_node and self._switched_since(prepared):
            return None  # another manager cannot report the state of that node's engine
        engine = BoundEngine(self.engine, prepared.bound, lambda: self.cluster.snapshot)
        rechecked = await recheck(outcome, prepared.compiled, engine, self.engine.connect, self.clock)
        if rechecked.state is OutcomeState.UNKNOWN:
            return None
        if self.tracker is not None:
            self.tracker.sent(rechecked)
        goals = self.goals(prepared, rechecked)
        if on_accepted is not None and rechecked.state is OutcomeState.DONE:
            on_accepted(rechecked, goals)
        result = await self.follow(prepared, rechecked, goals, on_progress, wait_forever=True)
        if not goals:
            self._close(prepared, result)
        return result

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

    def _close(self, prepared: Prepared, result: ChangeResult) -> None:
        entry = with_outcome(result.outcome.entry or prepared.entry, result.outcome)
        seconds = max(result.seconds, self.now() - entry.time)  # including the sending
        with contextlib.suppress(OSError):  # the command is already logged as sent, and it ran regardless
            self.journal.append(entry.ended(result.status, result.message, seconds))


async def _with_swarm_settings(snapshot: Snapshot, manager: Engine) -> Snapshot:
    """Fetches the swarm's settings. Its ``--task-history-limit`` decides which old tasks a new one deletes."""
    return replace(snapshot, swarm=await manager.swarm())


def _listing(
    kind: Kind, values: Iterable[Value], at: float, snapshot: Snapshot, services: frozenset[str] | None = None
) -> Listing:
    scope = Scope(services=services) if services is not None else None
    return Listing(kind, tuple(values), at, snapshot.node_id, scope, snapshot.is_manager)
