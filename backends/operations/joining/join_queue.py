"""Queue of machines to add to the swarm.

Each machine is checked when it is queued. Several machines can join at the same time. Entries stay in the queue until
dnet-tui exits.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, replace
from typing import Any

from backends.nodes.cluster_api import Cluster, HostConnector, JoinTarget
from backends.operations.joining.checks import Check, CheckState, PreflightResults, evaluate, worst
from backends.operations.joining.join import POLL_INTERVAL, JoinOperation, JoinPhase, JoinProgress
from backends.operations.joining.preflight import run_preflight
from backends.operations.joining.sender import RemoteChangeSender
from backends.state.feed.clock import Clock, SystemClock
from backends.util.errors import BackendError

_NO_RESULTS = PreflightResults()


@dataclass(frozen=True, slots=True)
class JoinCandidate:
    id: int
    text: str
    """Address as the user typed it."""
    role: str = "worker"
    preflight: PreflightResults = _NO_RESULTS
    checks: tuple[Check, ...] = ()
    since: float = 0.0
    """Time at which the machine's pre-join checks last started, in seconds since the epoch."""
    checking: bool = False
    join_when_ready: bool = False
    """True if the user confirmed the join while the checks were still running."""
    progress: JoinProgress | None = None

    @property
    def name(self) -> str:
        """The machine's host name if known, or else the address that the user typed."""
        engine = self.preflight.engine
        return (engine.name if engine is not None else "") or self.text

    @property
    def status(self) -> str:
        """How far this machine has got in joining the swarm.

        - ``checking``: the pre-join checks are running.
        - ``ready``: the checks passed.
        - ``failed checks``: a check failed, but the user may still add the machine.
        - ``refused``: a check found that the machine cannot join.
        - ``joining``, ``joined``, ``failed``: the join is running, has succeeded or has failed.
        - ``pending``: the join request timed out, but the machine's engine is still trying.
        - ``gave up``: the machine's engine has stopped trying.
        - ``ended``: the join was cancelled.
        """
        if self.progress is not None:
            statuses = {JoinPhase.RUNNING: "joining", JoinPhase.REFUSED: "failed"}
            return statuses.get(self.progress.phase, self.progress.phase.value)
        if self.checking:
            return "checking"
        state = worst(self.checks)
        return {CheckState.STOP: "refused", CheckState.FAIL: "failed checks", CheckState.OK: "ready"}.get(
            state, "checking"
        )


class JoinQueue:
    """The machines that the user is adding to the swarm. Checks and joins each one in the background.

    ``on_change`` is called whenever the list or a machine's status changes. Use from one event loop only.
    """

    def __init__(
        self, cluster: Cluster, connector: HostConnector, sender: RemoteChangeSender, *, clock: Clock | None = None
    ) -> None:
        self._cluster, self._connector, self._sender = cluster, connector, sender
        self._clock = clock or SystemClock()
        self._rows: dict[int, JoinCandidate] = {}
        self._targets: dict[int, JoinTarget] = {}
        self._joins: dict[int, JoinOperation] = {}
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self._number = 0
        self.on_change: Callable[[], None] = lambda: None

    @property
    def rows(self) -> tuple[JoinCandidate, ...]:
        """The machines that are queued to join the swarm, in the order in which they were added.

        Each access re-evaluates the machines' pre-join checks against the current state of the swarm.
        """
        managers = sum(row.role == "manager" and row.status != "joined" for row in self._rows.values())
        return tuple(self._with_checks(row, managers) for row in self._rows.values())

    @property
    def pending(self) -> tuple[JoinCandidate, ...]:
        """The machines whose engine is still trying to join the swarm after the join request timed out."""
        return tuple(row for row in self.rows if row.status == "pending")

    def row(self, id: int) -> JoinCandidate | None:
        return next((row for row in self.rows if row.id == id), None)

    def known_hosts(self) -> tuple[str, ...]:
        """Returns the host names in ``~/.ssh/config``, to suggest as machines to add to the swarm."""
        return self._connector.known_hosts()

    @property
    def checking(self) -> tuple[str, ...]:
        """The SSH destinations (``user@host``) of the machines whose pre-join checks are still running."""
        return tuple(self._targets[row.id].login for row in self._rows.values() if row.checking)

    def add(self, text: str, role: str = "worker") -> int:
        """Queues a machine to join the swarm, and starts its pre-join checks. Returns the machine's ID in the queue.

        ``text`` is an SSH destination such as ``user@host``. An invalid destination raises ``Unreachable``. If the
        machine is already queued, its checks are restarted.
        """
        text = text.strip()
        for row in self._rows.values():
            if row.text == text:
                self.check(row.id)
                return row.id
        target = self._connector.target(text)
        self._number += 1
        self._rows[self._number] = JoinCandidate(self._number, text, role)
        self._targets[self._number] = target
        self.check(self._number, again=False)
        return self._number

    def set_role(self, id: int, role: str) -> None:
        """Sets whether a queued machine will join as ``worker`` or ``manager``. Ignored once its join has started."""
        row = self._rows.get(id)
        if row is not None and row.progress is None:
            self._update(id, role=role)

    async def remove(self, id: int) -> None:
        """Removes a machine from the queue of machines to add to the swarm.

        This does not cancel a ``docker swarm join`` that is already running on the machine.
        """
        task = self._tasks.pop(id, None)
        if task is not None:
            task.cancel()
        self._rows.pop(id, None)
        self._joins.pop(id, None)
        target = self._targets.pop(id, None)
        self.on_change()
        if target is not None:
            await target.close()

    def check(self, id: int, *, again: bool = True) -> None:
        """Starts checking in the background whether a queued machine can join the swarm.

        An SSH login that was refused earlier is retried, unless ``again`` is false. Pass ``again=False`` if the user
        did not ask for a retry.
        """
        row = self._rows.get(id)
        if row is None or row.status in ("joining", "pending", "gave up"):
            return
        self._update(id, checking=True, progress=None, preflight=_NO_RESULTS, since=self._clock.time())
        self._start_task(id, self._run_preflight(id, again))

    def join(self, id: int) -> None:
        """Starts joining a queued machine to the swarm.

        The join starts even if pre-join checks have failed, so the caller must get the user's confirmation first.

        If the checks are still running, the join is scheduled for when they pass. A second call cancels the scheduled
        join.
        """
        row = self._rows.get(id)
        if row is None or row.status in ("joining", "joined", "pending", "gave up"):
            return
        if row.checking:
            self._update(id, join_when_ready=not row.join_when_ready)
            return
        self._start_task(id, self._join(id))

    def abort(self, id: int) -> None:
        """Aborts a ``docker swarm join`` that is still in progress on a machine."""
        joining = self._joins.get(id)
        if joining is not None:
            self._start_task(id, self._abort(joining))

    async def aclose(self) -> None:
        """Cancels the queue's background tasks and closes the connections to the queued machines."""
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*(target.close() for target in self._targets.values()), return_exceptions=True)

    # -- internals --------------------------------------------------------------------------------------

    def _with_checks(self, row: JoinCandidate, managers: int) -> JoinCandidate:
        if row.progress is not None:
            return row  # keep the check results from before the join
        other_managers = managers - 1 if row.role == "manager" else 0
        return replace(
            row, checks=evaluate(row.preflight, row.role, self._cluster.snapshot, other_managers=max(0, other_managers))
        )

    def _update(self, id: int, **changes: Any) -> None:
        """Updates the fields of a queued machine. Does nothing if the machine has been removed from the queue."""
        if id in self._rows:
            self._rows[id] = replace(self._rows[id], **changes)
            self.on_change()

    def _start_task(self, id: int, work: Coroutine[object, object, None]) -> None:
        previous = self._tasks.get(id)
        if previous is not None:
            previous.cancel()
        self._tasks[id] = asyncio.create_task(work)

    async def _run_preflight(self, id: int, again: bool) -> None:
        def on_update(results: PreflightResults) -> None:
            self._update(id, preflight=results)

        preflight = await run_preflight(self._targets[id], self._cluster, self._connector, on_update, again=again)
        row = self.row(id)
        if row is None:
            return
        ready = replace(self._with_checks(row, 0), checking=False)
        self._update(id, preflight=preflight, checking=False, join_when_ready=False)
        if row.join_when_ready and ready.status == "ready":
            await self._join(id)

    async def _join(self, id: int) -> None:
        row = self.row(id)
        if row is None:
            return
        self._rows[id] = row
        if row.preflight.engine is not None:
            self._connector.remember(row.preflight.engine.name, row.text)

        def on_progress(progress: JoinProgress) -> None:
            self._update(id, progress=progress)

        uplink = row.preflight.facts.uplink if row.preflight.facts is not None else ""
        joining = JoinOperation(self._targets[id], self._cluster, self._sender, on_progress, uplink, self._clock)
        self._joins[id] = joining
        try:
            await joining.run(row.role)
        except (BackendError, OSError) as error:
            on_progress(JoinProgress(row.role, JoinPhase.REFUSED, message=str(error), hint=getattr(error, "hint", "")))
            return
        # An engine that gave up tries again after a restart.
        unresolved = (JoinPhase.PENDING, JoinPhase.GAVE_UP)
        while joining.progress.phase in unresolved:
            if await joining.poll():
                await joining.follow()
            elif joining.progress.phase in unresolved:
                await self._clock.sleep(POLL_INTERVAL)

    async def _abort(self, joining: JoinOperation) -> None:
        try:
            await joining.abort()
        except (BackendError, OSError) as error:
            joining.on_progress(replace(joining.progress, message=str(error)))
