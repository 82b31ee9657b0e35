"""Sends the agenda's questions to one engine and makes their answers known."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from itertools import pairwise

from msgspec.structs import replace

from backends.api import Engine
from backends.errors import (
    BackendError,
    Disconnected,
    NoQuorum,
    NotFound,
    NotManager,
    PermissionRefused,
    TimedOut,
    Unreachable,
    WrongEngine,
)
from backends.model import Container, Image, Kind, Network, Swarm, Value, Volume
from backends.state.feed.agenda import Agenda
from backends.state.feed.asks import Ask
from backends.state.feed.clock import BREATH, Clock, within
from backends.state.feed.engine_status import EngineStatus
from backends.state.fold.inputs import LOCAL_KINDS, SWARM_KINDS, Dirty, Inspected, Listing, ManagerTrouble, SwarmTold
from backends.state.manager_problems import NO_ANSWER, NO_LEADER
from backends.state.store import Store

_log = logging.getLogger(__name__)

#: Seconds by which an answer counts as older than its question: an engine records a change and reports it at about, not
#: exactly, the same time.
_MARGIN = 0.05
#: Maximum of open questions about the swarm: without a leader each hangs, and the others of the engine's few threads
#: must stay free for containers.
_SWARM_AT_ONCE = 2
#: Seconds for an answer about the swarm, and bytes a second of a large one over a slow link. An engine that waits for a
#: leader would take more than twice as long to report that.
_SWARM_LIMIT, _SLOWEST = 8.0, 200_000.0

#: Seconds for which a connection counts as slow after it was.
_SLOW_FOR = 60.0
#: Objects of a listing that are compared in one go.
_PART = 250


class Asker:
    """Sender of one engine's questions. Records the engine's clock offset and the trouble of its swarm."""

    def __init__(self, engine: Engine, store: Store, agenda: Agenda, clock: Clock, status: EngineStatus) -> None:
        self._engine, self._store, self._agenda, self._clock = engine, store, agenda, clock
        self.status = status
        self._gate = asyncio.Semaphore(_SWARM_AT_ONCE)
        self._since: list[float] = []
        """Start time of each open question."""
        self.problem = ""
        """Reason why some question is not answered although the engine is there; a sentence, or empty."""
        self._problem_of: dict[Kind, str] = {}

    def begin(self) -> None:
        self._problem_of.clear()
        self.problem = ""

    @property
    def waited(self) -> float:
        """Age in seconds of the oldest open question; 0 where none is open."""
        return self._clock.monotonic() - min(self._since) if self._since else 0.0

    async def ask(self, ask: Ask) -> BackendError | None:
        """Asks, and makes the answer known. Returns an error that may mean that the engine itself is gone: if it is
        not, :meth:`unanswered` makes that known. Handles all others itself. Raises ``WrongEngine``."""
        try:
            await self._ask(ask)
        except WrongEngine:
            raise
        except NoQuorum:
            self._trouble(ask, NO_LEADER)
        except NotManager:
            self._agenda.manager = False
            self._agenda.failed(ask, self._clock.monotonic())
            # The engine itself reports its new role, and whether that lasts.
            self._agenda.mark([Dirty(Kind.ENGINE, "whole")], self._store.snapshot, self._clock.monotonic())
        except (TimedOut, Unreachable, Disconnected, PermissionRefused) as error:
            return error
        except NotFound as error:
            if ask.network:
                # No endpoint is on this node, or the network was just removed, which its event reports.
                self._agenda.answered(ask, self._clock.monotonic(), 0, 0)
                return None
            if ask.scope is None or not ask.scope.services:
                self._failed(ask, error)
                return None
            # The service of these tasks was removed meanwhile: the list of services reports that.
            now = self._clock.monotonic()
            self._agenda.failed(ask, now)
            self._agenda.mark([Dirty(Kind.SERVICE, "whole")], self._store.snapshot, now)
        except BackendError as error:
            _log.warning("%s does not answer %s: %s", self._engine.endpoint, ask.kind.value, error.original)
            self._failed(ask, error)
        else:
            if self._problem_of.pop(ask.kind, None) is not None:
                self.problem = next(iter(self._problem_of.values()), "")
        return None

    def slow(self, since: float) -> None:
        """Notes that the connection to the engine has been slow since then."""
        self._agenda.slow_until = self._clock.monotonic() + _SLOW_FOR
        self._engine.slow(since)

    def unanswered(self, ask: Ask, error: BackendError) -> None:
        """Notes that a question ended with ``error`` although the engine is there. A slow connection is reason enough,
        and is reported separately."""
        if self._clock.monotonic() < self._agenda.slow_until:
            self._agenda.failed(ask, self._clock.monotonic())
            return
        of_swarm = ask.kind in SWARM_KINDS or ask.kind in (Kind.SWARM, Kind.ENGINE)
        if isinstance(error, TimedOut) and self._agenda.manager and of_swarm:
            # Without a leader these hang, while the engine answers everything of its own.
            self._trouble(ask, NO_ANSWER)
        else:
            self._failed(ask, error)

    def _failed(self, ask: Ask, error: BackendError) -> None:
        # An engine's message seldom names the question.
        said = f"{_asked(ask)} cannot be read: {str(error).rstrip('.')}."
        self._problem_of[ask.kind] = self.problem = said
        self._agenda.failed(ask, self._clock.monotonic())

    def _trouble(self, ask: Ask, text: str) -> None:
        self._agenda.trouble = True
        self._agenda.failed(ask, self._clock.monotonic())
        # A timeout tells less than the error reported before.
        if text != NO_ANSWER or not self._store.snapshot.manager_problem:
            self._store.apply([ManagerTrouble(text)])

    async def _ask(self, ask: Ask) -> None:
        if ask.kind is Kind.CONTAINER or ask.kind in (Kind.VOLUME, Kind.IMAGE):
            await self._put(ask)
            return
        # All others may involve the managers.
        async with self._gate:
            limit = _SWARM_LIMIT + self._agenda.size_of(ask.kind) / _SLOWEST
            try:
                async with within(self._clock, limit, lambda: self._engine.budget.arriving):
                    await self._put(ask)
            except TimeoutError as error:
                raise TimedOut(f"The engine does not list its {ask.kind.value}s in time.") from error

    async def _put(self, ask: Ask) -> None:
        asked, at = self._clock.monotonic(), self.status.engine_time() - _MARGIN
        before, alone = self._bytes(), not self._since
        self._since.append(asked)
        try:
            if ask.network:
                await self._endpoints(ask, at)
            elif ask.kind is Kind.ENGINE:
                await self._engine_info()
            elif ask.kind is Kind.SWARM:
                await self._swarm(at)
            else:
                await self._list(ask, at, asked, before if alone else None)
                return
        finally:
            self._since.remove(asked)
        self.status.heard()
        self._agenda.answered(ask, asked, 0, 1, self._clock.monotonic() - asked)

    async def _list(self, ask: Ask, at: float, asked: float, before: int | None) -> None:
        items = await self._engine.list(ask.kind, ask.filters)
        self.status.heard()
        known = ask.kind in self._store.snapshot.listed
        if ask.scope is None and self.status.first_at is not None and not known:
            at = min(at, self.status.first_at)
        authority = self._agenda.manager and not self._agenda.trouble
        if ask.kind is Kind.NETWORK and ask.scope is None and authority and self._lost_swarm(items):
            # Without a leader a manager leaves the swarm's networks out without a word.
            await self._engine_info()
            authority = self._agenda.manager and not self._agenda.trouble
        size = self._bytes() - before if before is not None and len(self._since) == 1 else 0
        node_id = self.status.node_id if ask.kind in LOCAL_KINDS else ""
        took = self._clock.monotonic() - asked
        changed = await self._fold(Listing(ask.kind, self._placed(items), at, node_id, ask.scope, authority=authority))
        now, snapshot = self._clock.monotonic(), self._store.snapshot
        self._agenda.answered(ask, asked, size, len(items), took)
        if ask.kind is Kind.SERVICE:
            if known:
                # A changed count means that the tasks changed.
                self._agenda.tasks.happened((i for i in changed if i in snapshot.services), now)
            self._agenda.tasks.forget(snapshot.services)
        elif ask.kind is Kind.TASK:
            tasks = snapshot.tasks
            services = frozenset(tasks[i].service_id for i in changed if i in tasks)
            if ask.scope is None:
                self._agenda.tasks.all_read(snapshot, asked)
            else:
                self._agenda.tasks.answered(tuple(ask.scope.services), size, services, now)

    async def _fold(self, listing: Listing) -> list[str]:
        """Makes an answer known; returns the IDs of what changed. A long one that has to be compared with what is known
        is folded in parts, so that keys get their turn."""
        kind, count = listing.kind, len(listing.items)
        parted = listing.complete and kind is not Kind.TASK and kind in self._store.snapshot.listed
        changed: list[str] = []
        node_id = self.status.node_id
        for start, stop in pairwise((0, *range(_PART, count if parted else 0, _PART), None)):
            folded = self._store.apply([replace(listing, start=start, stop=stop)])
            self._agenda.mark(folded.dirty, folded.snapshot, self._clock.monotonic())
            changed += [key.id for key in folded.changes.keys if key.kind is kind]
            if stop is not None:
                await self._clock.sleep(BREATH)
            if self.status.node_id != node_id:
                break  # it has left the swarm meanwhile, or joined one: the rest is of the past
        return changed

    def _lost_swarm(self, items: Sequence[Value]) -> bool:
        had = any(n.is_swarm for n in self._store.snapshot.networks.values())
        return had and not any(isinstance(n, Network) and n.is_swarm for n in items)

    def _placed(self, items: Sequence[Value]) -> Sequence[Value]:
        """Sets the node of local objects; an engine that has just joined may not report it yet."""
        node_id = self.status.node_id
        first = next(iter(items), None)
        if not isinstance(first, (Container, Volume, Image)) or first.node_id == node_id:
            return items
        return [replace(i, node_id=node_id) if isinstance(i, (Container, Volume, Image)) else i for i in items]

    async def _endpoints(self, ask: Ask, at: float) -> None:
        network = await self._engine.network(ask.network)
        if isinstance(network, Network):
            self._store.apply([Inspected(network, at, self.status.node_id)])

    async def _engine_info(self) -> None:
        info = await self._engine.info()
        if self.status.doubted(info) and await self._engine.accepts():
            self.status.stays()
        old = self.status.node_id
        folded = self._store.apply(self.status.told(info))
        now = self._clock.monotonic()
        self._agenda.mark(folded.dirty, self._store.snapshot, now)
        if self.status.node_id != old:
            local = [Dirty(kind, "whole", "", self.status.node_id) for kind in LOCAL_KINDS]
            self._agenda.mark(local, self._store.snapshot, now)

    async def _swarm(self, at: float) -> None:
        swarm: Swarm = await self._engine.swarm()
        told: list[SwarmTold | ManagerTrouble] = [SwarmTold(swarm, at)]
        if self._agenda.trouble:
            self._agenda.trouble = False
            self._agenda.recovered(self._clock.monotonic())
            told.append(ManagerTrouble(""))
        self._store.apply(told)

    def _bytes(self) -> int:
        return self._engine.budget.bytes


def _asked(ask: Ask) -> str:
    if ask.network:
        return "The list of a network's endpoints"
    named = {Kind.ENGINE: "The engine's info", Kind.SWARM: "The swarm's settings"}
    return named.get(ask.kind) or f"The list of {ask.kind.value}s"
