"""What a deploy waits for between its writes: a service's dependencies, and the remains of removed services."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from backends.change.deploy.requests import WAIT_TIMEOUT
from backends.change.run.bound import Prepared
from backends.change.run.executor import Observer
from backends.change.run.following import stopped_meanwhile
from backends.change.run.outcome import Outcome
from backends.change.run.watch import progress_text, watch_all, watches
from backends.change.service.convergence import Convergence, ConvergenceState, Watch
from backends.change.stack.remains import read_remains
from backends.change.steps import ApiCall, Lookup
from backends.model.spec import nested
from backends.nodes.cluster_api import Cluster
from backends.state.evaluation import services_health
from backends.state.feed.clock import Clock
from backends.util.wording import duration, listing, plural

#: Seconds that a removal may take beyond the stop grace period of its tasks.
_REMOVAL_MARGIN = 60.0
#: Seconds between polls.
_REMOVAL_POLL = 1.0


@dataclass
class DeployWaits:
    """Each wait returns an error message if the deploy must not go on, else ``""``."""

    prepared: Prepared
    stack: str
    engine: Lookup
    cluster: Cluster
    clock: Clock
    observer: Observer
    seconds: float = 0.0
    """The time spent waiting."""
    failed: tuple[str, ...] = ()
    """IDs of the services that were awaited in vain."""
    _ready: set[str] = field(default_factory=set)

    async def for_dependencies(self, write: ApiCall, so_far: Outcome) -> str:
        """Waits until the services in the ``depends_on`` of the one that ``write`` deploys are ready."""
        names = set(write.waits_for) - self._ready
        goals = watches(so_far, self.prepared.compiled, self.prepared.snapshot) if names else ()
        awaited = tuple(goal for goal in goals if isinstance(goal, Watch) and goal.name in names)
        self._ready |= names
        if not awaited:
            return ""
        dependent = str(nested(write.body, "Name"))
        self.observer.accepted(replace(so_far, continues=True, waiting=_waits_for(dependent, awaited)), awaited)
        started = self.clock.monotonic()
        failure = await self._until_ready(awaited, dependent)
        self.seconds += self.clock.monotonic() - started
        return failure

    async def for_removal(self, unsent: Sequence[ApiCall]) -> str:
        """Waits until a removal or stop of the stack's services has finished. Raises ``BackendError``.

        It fails if a removed network stays on the manager, which then cannot create it, or if an old task still writes
        to the data of a new one.
        """
        remains = await read_remains(self.engine, self.stack, unsent)
        if not remains.text:
            return ""
        started = self.clock.monotonic()
        limit = min(remains.grace + _REMOVAL_MARGIN, self._limit or math.inf)
        last_text = ""
        while remains.text and self.clock.monotonic() - started < limit:
            if remains.text != last_text:
                self.observer.progress(f"waiting for {remains.text} to go")
            last_text = remains.text
            await self.clock.sleep(_REMOVAL_POLL)
            remains = await read_remains(self.engine, self.stack, unsent)
        if remains.networks:
            return (
                f"The removed network {listing(remains.networks)} is still on the manager after {duration(limit)}; "
                "nothing was sent. Stop the containers that docker network inspect lists there, then deploy again."
            )
        if remains.writers:
            return (
                f"{plural(remains.writers, 'old task')} of {self.stack} did not stop within {duration(limit)}. "
                "No task was started on the same data; try again later."
            )
        self.seconds += self.clock.monotonic() - started
        return ""

    @property
    def _limit(self) -> float:
        """The value of ``--wait-timeout`` in seconds; 0 is unlimited."""
        return float(self.prepared.plan.request.value("wait-timeout", WAIT_TIMEOUT)) / 1e9

    async def _until_ready(self, goals: tuple[Watch, ...], dependent: str) -> str:
        waiting = list(goals)
        last_text = ""
        updates = watch_all(goals, self.cluster, clock=self.clock, limit=self._limit or None)
        async with contextlib.aclosing(updates):
            async for statuses in updates:
                if stopped := stopped_meanwhile(self.prepared.compiled, goals, self.cluster.snapshot):
                    return stopped
                pending = [pair for pair in zip(goals, statuses, strict=True) if not self._is_ready(*pair)]
                if failures := {goal.service_id: status.message for goal, status in pending if status.progress.ended}:
                    self.failed = tuple(failures)
                    return failures[self.failed[0]]
                waiting = [goal for goal, _ in pending]
                if not waiting:
                    return ""
                text = f"{_waits_for(dependent, waiting)}: {progress_text(goals, statuses)}"
                if text != last_text:
                    last_text = text
                    self.observer.progress(text)
        self.failed = tuple(goal.service_id for goal in waiting)
        names = listing([goal.name for goal in waiting])
        return f"{names} did not become ready within {duration(self._limit)} (--wait-timeout)"

    def _is_ready(self, goal: Watch, status: Convergence) -> bool:
        """A job or a rolling update must have finished. Any other service is ready once all its tasks are running.

        Swarm reports a task as running only after its health check has passed, so there is no need to wait for
        ``--update-monitor`` as well.
        """
        snapshot = self.cluster.snapshot
        service = snapshot.services.get(goal.service_id)
        if status.progress.ended or goal.replaces or service is None or service.is_job:
            return status.progress is ConvergenceState.CONVERGED
        health = services_health(snapshot, snapshot.taken)[service.id]
        return 0 < status.desired <= status.running and health.severity in ("ok", "off")


def _waits_for(dependent: str, goals: Sequence[Watch]) -> str:
    return f"{dependent} waits for {listing([goal.name for goal in goals])}"
