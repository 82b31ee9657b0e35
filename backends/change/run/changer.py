"""Changes from request to result: planned, written to the journal, sent, watched. The one way of the screen, of the
``:`` line and of ``dnet-tui do`` alike."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from types import MappingProxyType

from msgspec.structs import replace as changed

from backends.api import Cluster, Engine, Filters
from backends.change.cli.flag_error import FlagError, refuse
from backends.change.cli.flag_error import meant as suggested
from backends.change.cli.secrets import is_whole, redacted_text
from backends.change.cli.surroundings import Surroundings
from backends.change.line import redacted_line
from backends.change.names import find_container, find_node, unasked
from backends.change.network.users import seen_from
from backends.change.node.watch import NodeWatch
from backends.change.plan import Plan, Verdict, plan, plan_of
from backends.change.predict.inspector import Inspector
from backends.change.predict.other_tasks import affected_services
from backends.change.request import Request
from backends.change.run.bound import Bound, BoundEngine, bind, gone, keys_of, meanwhile, named
from backends.change.run.journal import Ending, Journal, JournalEntry, begun, whereabouts
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.overwritten import OverwriteCheck
from backends.change.run.progress import pull
from backends.change.run.recording import WriteRecorder, record_of
from backends.change.run.report import ChangeResult, end_of, subject
from backends.change.run.send import look_again, send
from backends.change.run.unfinished import Operation, Tracker, folder_of
from backends.change.run.watch import Goal, is_watched, told, watch_all, watches
from backends.change.service.convergence import Convergence, Progress
from backends.change.spec import as_object, nested
from backends.change.steps import Compiled, segment
from backends.change.verbs import verb_of
from backends.errors import BackendError, NotFound, NotManager, ReadOnly
from backends.model import Key, Kind, LinkState, Node, Service, Snapshot, Task, Value
from backends.network_survey import survey
from backends.state.feed.clock import Clock, SystemClock
from backends.state.fold.fold import fold
from backends.state.fold.inputs import LOCAL_KINDS, EngineTold, Listing, Scope

Tell = Callable[[str], None]
"""Hears how it stands, in words, when that has changed."""
Taken = Callable[[Outcome, tuple[Goal, ...]], None]
"""Hears that the engine has taken it, and what is watched from then on."""


@dataclass(frozen=True, slots=True)
class Prepared:
    """A plan with all that was looked up for it: ready to be sent."""

    plan: Plan
    known: Snapshot
    """The snapshot of the plan, with the tasks from before the change."""
    entry: JournalEntry
    """The journal entry before it is sent."""
    bound: Bound = field(default_factory=dict)
    """The objects that it names, by ID: it is done to these, whatever their names mean by then."""

    @property
    def keys(self) -> tuple[Key, ...]:
        """The objects that it names."""
        return keys_of(self.bound)

    @property
    def compiled(self) -> Compiled:
        """The calls to send."""
        assert self.plan.compiled is not None
        return self.plan.compiled

    @property
    def changes(self) -> bool:
        """True where a write would be sent."""
        return bool(self.compiled.writes)


@dataclass(frozen=True, slots=True)
class Changer:
    """Makes changes on the engine of one cluster."""

    cluster: Cluster
    journal: Journal
    context: str = ""
    """Name of the cluster in the journal."""
    readonly: bool | str = False
    """Refuses every change; a sentence gives the reason."""
    now: Callable[[], float] = time.time
    """Seconds since the epoch."""
    clock: Clock = field(default_factory=SystemClock)
    """Clock for waiting."""
    node_id: str = ""
    """The node that changes are made on; empty is the one of the cluster's engine."""
    node_engine: Engine | None = None
    """The engine of another node."""
    everywhere: bool = False
    """Asks every node for its networks and containers before planning."""
    just_seen: Snapshot | None = None
    """Answers of every node from a moment ago, shared by several changes."""
    tracker: Tracker | None = None
    """Records what is sent, where that is a part of a change of several steps."""

    @property
    def engine(self) -> Engine:
        """The engine that changes are sent to."""
        return self.node_engine or self.cluster.engine

    async def at(self, request: Request, just_seen: Snapshot | None = None) -> Changer:
        """The changer that sends a request to its node, or to the one that has its objects, connected first where need
        be. Raises ``BackendError``, and ``BadCommand`` where the node is not known or not clear."""
        verb, known = verb_of(request), self.cluster.snapshot
        node_id = ""
        if request.node:
            node = find_node(known, request.node)
            if node is None:
                raise refuse(
                    f"node {request.node} not found",
                    "",
                    suggested(request.node, (n.name for n in known.nodes.values())),
                )
            node_id = node.id
        elif verb.node is not None:
            if verb.alone and any(unasked(known, kind) for kind, _ in named(request)):
                just_seen = (await survey(self.cluster, kinds=verb.needs)).snapshot
            found = verb.node(request, just_seen or known)
            if found is None and known.nodes and just_seen is None:
                just_seen = (await survey(self.cluster, kinds=verb.needs)).snapshot
                found = verb.node(request, just_seen)
            node_id = found or ""
        own = node_id in ("", known.node_id)
        if own and (verb.alone or (just_seen is None and verb.node is None)):
            return self
        engine = None if own else await self.cluster.engine_at(node_id)
        return replace(self, node_id=node_id, node_engine=engine, everywhere=not verb.alone, just_seen=just_seen)

    def refuse(self) -> None:
        """Raises ``ReadOnly`` where this session changes nothing."""
        if self.readonly:
            raise ReadOnly(self.readonly)

    async def survey(self, request: Request) -> Snapshot:
        """Reads anew what the plan of a request stands on. Raises ``BackendError``."""
        if self.everywhere:
            known = self.just_seen or (await survey(self.cluster)).snapshot
            known = await self._with_aliases(request, await self._seen_from_node(known))
        else:
            known = await self._listed_anew(request)
        changes_tasks = Kind.TASK in verb_of(request).needs and known.is_manager
        return await _with_history_limit(known, self.engine) if changes_tasks else known

    async def _listed_anew(self, request: Request) -> Snapshot:
        """The engine's role decides what is listed, and the feed notices a new role late: after a lock, an unlock,
        a promotion or a demotion. ``/info`` is slow, so it is read only where the role is in doubt."""
        known = await self._seen_from_node(self.cluster.snapshot)
        if known.engine is None or not (known.is_manager or verb_of(request).alone):
            known = await self._with_info(known)
        try:
            return await self._with_listings(request, known)
        except NotManager:
            return await self._with_listings(request, await self._with_info(known))

    async def _with_info(self, known: Snapshot) -> Snapshot:
        return fold(known, [EngineTold(await self.engine.info(), self.now())]).snapshot

    async def _with_listings(self, request: Request, known: Snapshot) -> Snapshot:
        # A swarm that is being begun, or begun anew without its majority, cannot be asked.
        begins = verb_of(request).name == "swarm init"
        kinds = [Kind.NETWORK] + ([Kind.NODE, Kind.SERVICE] if known.is_manager and not begins else [])
        more = {kind for kind, _ in named(request)} | verb_of(request).needs
        of_services = Kind.SERVICE in more
        more -= {Kind.TASK} if of_services else set()
        kinds += [kind for kind in sorted(more) if kind not in kinds and (known.is_manager or kind in LOCAL_KINDS)]
        answers = await asyncio.gather(*(self.engine.list(kind) for kind in kinds))
        at = max((self.now(), *known.listed.values(), *known.as_of.values()))
        found = [_listing(kind, values, at, known) for kind, values in zip(kinds, answers, strict=True)]
        known = fold(known, found).snapshot
        return await self._with_tasks(request, known, at) if of_services else await self._with_owners(request, known)

    async def _seen_from_node(self, known: Snapshot) -> Snapshot:
        """The snapshot with the info of the engine that is changed: its API version and image store decide. That of a
        manager is read anew, since it may have been demoted."""
        info = known.engines.get(self.node_id)
        if self.node_engine is not None and (info is None or info.swarm.control_available):
            known = replace(known, engines={**known.engines, self.node_id: await self.node_engine.info()})
        return seen_from(known, self.node_id)

    async def _with_owners(self, request: Request, known: Snapshot) -> Snapshot:
        """The services and tasks behind the containers of a request, which only a manager can list."""
        containers = (find_container(known, name) for kind, name in named(request) if kind is Kind.CONTAINER)
        ids = sorted({container.service_id for container in containers if container and container.service_id})
        if not ids or not self.cluster.snapshot.is_manager or self.cluster.snapshot.manager_problem:
            return known
        manager = self.cluster.engine
        services = {s.id: s for s in await manager.list(Kind.SERVICE, {"id": ids}) if isinstance(s, Service)}
        known = replace(known, services={**known.services, **services})
        return await _with_history_limit(await _with_tasks_of(ids, known, manager), manager)

    async def _with_other_tasks(self, known: Snapshot) -> Snapshot:
        """The tasks that a change may affect although it does not address their services."""
        own, manager = self.cluster.snapshot, self.cluster.engine
        if not own.is_manager or own.manager_problem:
            return known
        if not known.is_manager:  # a worker's survey has listed neither
            nodes, services = await asyncio.gather(manager.list(Kind.NODE), manager.list(Kind.SERVICE))
            known = replace(
                known,
                nodes={node.id: node for node in nodes if isinstance(node, Node)},
                services={service.id: service for service in services if isinstance(service, Service)},
            )
        ids = affected_services(known)
        return await _with_history_limit(await _with_tasks_of(ids, known, manager), manager) if ids else known

    async def _with_tasks(self, request: Request, known: Snapshot, at: float) -> Snapshot:
        """The tasks of the services that it changes, as they are before."""
        if Kind.TASK not in verb_of(request).needs or not known.is_manager:
            return known
        names = set(request.subjects)
        ids = [
            s.id
            for s in known.services.values()
            if {s.name, s.stack} & names or any(s.id.startswith(name) for name in names)
        ]
        if not ids:
            return known
        filters: Filters = {"service": ids}
        tasks = await self.engine.list(Kind.TASK, filters)
        return fold(known, [_listing(Kind.TASK, tasks, at, known, frozenset(ids))]).snapshot

    async def _with_aliases(self, request: Request, known: Snapshot) -> Snapshot:
        """The names by which the container of a request is found: listings do not tell them."""
        name = next((name for kind, name in named(request) if kind is Kind.CONTAINER), "")
        container = find_container(known, name) if name else None
        if container is None:
            return known
        try:
            told = as_object(await self.engine.call("GET", f"/containers/{segment(container.id)}/json"))
        except BackendError:
            return known
        ends = as_object(nested(told, "NetworkSettings", "Networks"))
        attached = tuple(
            changed(a, aliases=tuple(map(str, nested(ends, a.network, "Aliases") or a.aliases)))
            for a in container.networks
        )
        containers = {**known.containers, container.id: changed(container, networks=attached)}
        return replace(known, containers=MappingProxyType(containers))

    async def prepare(
        self,
        request: Request,
        around: Surroundings | None = None,
        *,
        meant: Collection[Key],
        beside: Sequence[Request] = (),
    ) -> Prepared | tuple[FlagError, ...]:
        """Plans and compiles. Only looks. ``meant`` are the objects that it was asked for: where a name of the request
        is none of them any more, that is an error. ``beside`` is what is done together with it. Raises
        ``BackendError`` where the engine cannot be asked."""
        around = around or self.surroundings
        known = await self.survey(request)
        # On our own engine the plain command means the same.
        request = replace(request, node=known.node_name(self.node_id) if self.node_engine is not None else "")
        moved = meanwhile(request, known, meant)
        if moved:
            return (FlagError(moved),)
        for another in beside:
            known = verb_of(another).after(another, known)
        try:
            found = await plan(
                request,
                known,
                self.engine,
                around=around,
                engine_of=self.cluster.engine_at,
                other_tasks=self._with_other_tasks,
            )
        except NotFound as error:
            return (FlagError(str(error), instead=error.hint),)
        if not isinstance(found, Plan):
            return found
        prepared = self._prepared(found, known)
        # Specs read since the names were looked up must be of the same objects.
        ids, kinds = {*prepared.bound.values()}, {kind for kind, _ in named(request)}
        other = next((t for t in prepared.compiled.targets if t.kind in kinds and t.id not in ids), None)
        return prepared if other is None else (FlagError(gone(other.name, anew=True)),)

    async def prepare_merged(self, compiled: Compiled) -> Prepared:
        """The plan of both changes put together after a conflict (``Outcome.retry``)."""
        known = await self.survey(compiled.request)
        return self._prepared(await plan_of(compiled, self.inspector(known)), known)

    def inspector(self, known: Snapshot) -> Inspector:
        """The reads of one prediction."""
        return Inspector(known, self.engine, self.cluster.engine_at, self._with_other_tasks)

    def _prepared(self, found: Plan, known: Snapshot) -> Prepared:
        compiled = found.compiled
        assert compiled is not None
        undo = redacted_line(found.undo.request) if found.undo.request is not None else ""
        bound, verb = bind(found.request, known), verb_of(found.request)
        where = f" on {known.node_name(self.node_id)}" if self.node_engine is not None else ""
        entry = replace(
            begun(found.request, self.context, self.now(), known),
            what=subject(found.request) + where,
            told=tuple(redacted_text(text) for text in found.lines),
            sent=tuple(f"{step.method} {step.path}" for step in compiled.steps),
            # A line without its secrets cannot be run.
            undo=undo if is_whole(undo) else "",
            lost=found.undo.note if is_whole(undo) else "the previous values are secrets, and are not kept",
            node=known.node_id if verb.of_one_node(found.request, known) else "",
            objects=tuple(f"{key.kind}/{key.id}" for key in keys_of(bound)),
        )
        return Prepared(found, known, entry, bound)

    def operation(self, title: str, parts: Sequence[Prepared], restores: Sequence[Request] = ()) -> Operation:
        """Keeps the record of a change of several steps, by which it can be finished or undone if we are killed."""
        swarm, engine = whereabouts(self.cluster.snapshot)
        record = replace(record_of(title, parts, restores), time=self.now(), swarm=swarm, engine=engine)
        return Operation(record, folder_of(self.journal))

    async def take(self, prepared: Prepared, *, override: bool = False, tell: Tell = lambda _: None) -> Outcome:
        """Sends it once; ``tell`` hears how far a pull is. Raises ``ReadOnly``, and ``OSError`` where the journal
        cannot be written: then nothing was sent. It goes to the objects of the plan, by ID."""
        self.refuse()
        plan = prepared.plan
        if plan.verdict is Verdict.REFUSE and not override and prepared.changes:
            if plan.refusal is not None:
                hint = "; ".join(plan.refusal.ways)
                return Outcome(plan.request, OutcomeState.REFUSED, plan.refusal.sentence, hint=hint)
            error = plan.errors[0]
            return Outcome(plan.request, OutcomeState.REFUSED, error.sentence, finding=error, hint=error.instead)
        if self.tracker is None and len(prepared.compiled.writes) > 1:
            with self.operation(plan.title, (prepared,)) as operation:
                return await replace(self, tracker=operation.part(0)).take(prepared, override=override, tell=tell)
        outcome = await send(
            prepared.compiled,
            BoundEngine(self.engine, prepared.bound, lambda: self.cluster.snapshot, prepared.known),
            readonly=self.readonly,
            reconnect=self.engine.connect,
            clock=self.clock,
            journal=self.journal,
            entry=replace(prepared.entry, time=self.now()),  # its question may have stood for long
            pull=lambda step: pull(self.engine, step, tell),
            observer=WriteRecorder(self.tracker, prepared, self.now, self.engine.api_version) if self.tracker else None,
        )
        remember = verb_of(plan.request).remember
        if remember is not None and outcome.state is OutcomeState.DONE:
            await remember(plan.request, self.engine, self.surroundings)
        if self.tracker is not None:
            self.tracker.sent(outcome)
        return outcome

    @property
    def surroundings(self) -> Surroundings:
        """What plans read of this machine."""
        state = str(self.journal.path.parent) if self.journal.path is not None else ""
        return Surroundings(api_version=self.engine.api_version, state=state)

    def goals(self, prepared: Prepared, outcome: Outcome) -> tuple[Goal, ...]:
        """Goals to watch after the engine took the change."""
        return watches(outcome, prepared.compiled, prepared.known) if is_watched(prepared.plan.request) else ()

    async def follow(
        self, prepared: Prepared, outcome: Outcome, goals: Sequence[Goal], tell: Tell, *, patient: bool = False
    ) -> ChangeResult:
        """Waits until it has converged, or it is known that it will not, and writes that down. ``patient`` waits for
        ever for an engine that does not answer. The caller sees to it that what ``watch.wanted`` says is fresh."""
        standings: tuple[Convergence, ...] = ()
        said = ""
        # Nodes are never hurried: draining several at once would take their services down.
        hurries = self.tracker is not None and not any(isinstance(goal, NodeWatch) for goal in goals)
        until = self.tracker.operation.running.hurry if self.tracker is not None and hurries else None
        check = OverwriteCheck(prepared.compiled, outcome, self.engine, lambda: self.cluster.snapshot)
        try:
            async with contextlib.aclosing(
                watch_all(goals, self.cluster, clock=self.clock, patient=patient, until=until)
            ) as standing:
                async for standings in standing:
                    if overwritten := await check.message(final=all(each.progress.ended for each in standings)):
                        standings = (Convergence(Progress.OVERWRITTEN, overwritten),)
                        break
                    text = told(goals, standings)
                    if text and text != said:
                        said = text
                        tell(text)
        finally:
            end = end_of(prepared.compiled, outcome, standings)
            if goals:
                self._close(prepared, end)
        return end

    async def apply(
        self,
        prepared: Prepared,
        tell: Tell,
        *,
        override: bool = False,
        patient: bool = False,
        taken: Taken | None = None,
    ) -> ChangeResult:
        """Sends it once and waits until it has converged. ``taken`` hears when the engine has taken it, with what is
        watched from then on. Raises as ``take`` does."""
        outcome = await self.take(prepared, override=override, tell=tell)
        goals = self.goals(prepared, outcome)
        if taken is not None and outcome.state is OutcomeState.DONE:
            taken(outcome, goals)
        return await self.follow(prepared, outcome, goals, tell, patient=patient)

    async def look_again(
        self, prepared: Prepared, outcome: Outcome, tell: Tell, *, taken: Taken | None = None
    ) -> ChangeResult | None:
        """Waits until the engine answers and can decide again, and looks for a change of which nothing was known;
        nothing is sent. What it came to, ``None`` where still nothing is known of it."""
        await self.answering()
        engine = BoundEngine(self.engine, prepared.bound, lambda: self.cluster.snapshot)
        found = await look_again(outcome, prepared.compiled, engine, self.engine.connect, self.clock)
        if found.state is OutcomeState.UNKNOWN:
            return None
        if self.tracker is not None:
            self.tracker.sent(found)
        goals = self.goals(prepared, found)
        if taken is not None and found.state is OutcomeState.DONE:
            taken(found, goals)
        end = await self.follow(prepared, found, goals, tell, patient=True)
        if not goals:
            self._close(prepared, end)
        return end

    async def answering(self) -> None:
        """Returns once the cluster is there, and its managers agree."""
        heard = asyncio.Event()
        unsubscribe = self.cluster.subscribe(lambda _: heard.set())
        try:
            while True:
                heard.clear()
                known = self.cluster.snapshot
                if known.link.state is LinkState.LIVE and not known.manager_problem:
                    return
                await heard.wait()
        finally:
            unsubscribe()

    def note(self, prepared: Prepared, ending: Ending) -> None:
        """Writes down what was not sent: cancelled, or only looked at. Raises ``OSError``."""
        self.journal.append(prepared.entry.ended(ending, "Nothing was sent."))

    def _close(self, prepared: Prepared, end: ChangeResult) -> None:
        entry = end.outcome.entry or prepared.entry
        with contextlib.suppress(OSError):  # its beginning is there; a full disk does not make it undone
            self.journal.append(entry.ended(end.ending, end.sentence, end.seconds))


async def _with_tasks_of(service_ids: Sequence[str], known: Snapshot, manager: Engine) -> Snapshot:
    """Lists the tasks of some services anew. The filter fails on a service that is gone: then all are listed."""
    wanted = set(service_ids)
    try:
        tasks = await manager.list(Kind.TASK, {"service": list(service_ids)})
    except NotFound:
        tasks = await manager.list(Kind.TASK)
    others = {id: task for id, task in known.tasks.items() if task.service_id not in wanted}
    return replace(known, tasks=others | {t.id: t for t in tasks if isinstance(t, Task) and t.service_id in wanted})


async def _with_history_limit(known: Snapshot, manager: Engine) -> Snapshot:
    """The limit of the task history decides which past tasks a new one deletes."""
    return replace(known, swarm=await manager.swarm())


def _listing(
    kind: Kind, values: Iterable[Value], at: float, known: Snapshot, services: frozenset[str] | None = None
) -> Listing:
    scope = Scope(services=services) if services is not None else None
    return Listing(kind, tuple(values), at, known.node_id, scope, known.is_manager)
