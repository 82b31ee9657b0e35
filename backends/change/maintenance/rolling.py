"""Carries out, continues or undoes a rolling maintenance."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

from backends.change.maintenance import returning, standalone, steps
from backends.change.maintenance.overlays import check_overlays
from backends.change.maintenance.planning import require_none_out
from backends.change.maintenance.rolling_state import MaintainState, MaintenanceProgress, NodeStep, QueuedNode, Reboot
from backends.change.predict.quorum import is_manager, votes
from backends.change.run.executor import Interfered, Step
from backends.change.run.procedure import Halted, ProcedureRun, ProcedureSteps
from backends.change.run.reaching import reach
from backends.change.run.watch import NodeWatch
from backends.model import Kind, Node, Snapshot
from backends.model.base import MAINTENANCE_LABEL
from backends.nodes.cluster_api import Cluster
from backends.nodes.host import Host, HostStatus
from backends.state.balance import crowding_note
from backends.state.evaluation import services_health
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.redaction import line_redactor, redacted_text
from backends.util.wording import duration, listing

#: Seconds between attempts.
_RETRY = 1.0
#: Seconds for one attempt.
_ATTEMPT_TIMEOUT = 60.0
#: Seconds for a node that should be up to answer, or for an election.
_RESPONSE_TIMEOUT = 90.0
#: Seconds for a node's networks to work.
_OVERLAY_TIMEOUT = 45.0
#: Seconds for the standalone containers to run again.
_CONTAINER_TIMEOUT = 45.0
#: Seconds for which an undo waits for a reboot. By then, a relayed node has given up on it.
_UNDO_TIMEOUT = 300.0
#: Seconds after which a wait names its cause. Until then, errors are normal: a node that reboots drops its logins.
_EXPLAIN_AFTER = 60.0
#: Lines of output in the message about a failed command.
_LAST_LINES = 3


def runs_on(cluster: Cluster) -> str:
    """Returns the ID of the node whose reboot would end this process, if any."""
    return cluster.snapshot.node_id if cluster.nodes is not None and cluster.nodes.shares_machine else ""


def procedure(state: MaintainState) -> ProcedureSteps[MaintainState]:
    """An undo returns the current node to service. Those that were maintained stay so."""
    work = _Maintenance()
    listed = [Step("checking the swarm", work.begin, undo=work.undo)]
    for index, node in enumerate(state.queue):
        for step, action in (
            (NodeStep.WAITING, work.admit),
            (NodeStep.DRAINING, work.drain),
            (NodeStep.RUNNING, work.run_command),
            (NodeStep.REBOOTING, work.reboot),
            (NodeStep.ACTIVATING, work.activate),
            (NodeStep.CHECKING, work.check),
        ):
            if state.needs(step):
                is_done = state.has_passed(index, step)
                listed.append(Step(f"{node.name}: {step}", partial(_take, action), is_done=is_done))
    return [*listed, Step("summing up", partial(_take, work.sum_up))]


async def _take(action: Callable[[], Awaitable[str | None]], run: ProcedureRun[MaintainState]) -> str | None:
    return await action()


class _Maintenance:
    """Each step saves the next one in the state when it ends."""

    def __init__(self) -> None:
        self._last_lines = deque[str](maxlen=_LAST_LINES)

    def _attach(self, run: ProcedureRun[MaintainState]) -> None:
        self._run = run
        self._cluster = run.cluster
        self._progress = run.observer.progress
        run.resources.enter_context(self._session())

    @property
    def _state(self) -> MaintainState:
        return self._run.state

    @property
    def _node(self) -> QueuedNode:
        return self._run.state.node

    @contextlib.contextmanager
    def _session(self) -> Iterator[None]:
        """Reports all progress with the state, and renews the consent that the first plan had."""
        inside = self._cluster.inside
        allowed = inside.helpers
        observer = self._run.observer
        self._run.observer = replace(
            observer, progress=lambda text: self._progress(MaintenanceProgress(self._state, text))
        )
        inside.helpers = self._state.uses_helpers or allowed
        try:
            yield
        finally:
            self._run.observer = observer
            inside.helpers = allowed

    def _enter(self, step: NodeStep, **fields: Any) -> None:
        state = replace(self._state, **fields)
        phase = {NodeStep.WAITING: "about to start on", NodeStep.RUNNING: f"{step} on"}.get(step, step)
        self._run.save(step=step, phase=f"{phase} {state.node.name}", **fields)
        if step not in (NodeStep.WAITING, NodeStep.REBOOTING):  # there may be no reboot
            self._run.progress(step)

    async def begin(self, run: ProcedureRun[MaintainState]) -> None:
        self._attach(run)
        run.progress("checking the swarm")
        if run.resumed:
            await self._require_access()
            if self._state.left and self._state.step is not NodeStep.WAITING:
                await returning.hold_waiting(run, self._node.id)

    async def sum_up(self) -> str:
        queue = self._state.queue
        results = "; ".join(f"{node.name}: {node.result}" for node in queue[:8])
        more = f"; {len(queue) - 8} more" if len(queue) > 8 else ""
        return f"Maintained {results}{more}{crowding_note(await self._swarm())}"

    async def _require_access(self) -> None:
        """A recovery that lacks the first run's consent must change nothing."""
        nodes = self._cluster.nodes
        if self._node.is_relayed and not (nodes and nodes.relay_service.covers(self._node.id)):
            with contextlib.suppress(BackendError):
                await self._connect()
                return
            raise Halted(f"{self._node.name} cannot be reached.", hint="Allow the relay service with --via-swarm.")

    # Waiting

    async def _until[T](self, attempt: Callable[[], Awaitable[T]], limit: float | None) -> T:
        """Repeats ``attempt`` until it raises no ``BackendError``. Raises the last one after ``limit`` seconds."""
        clock = self._run.clock
        shown = ""
        explained: set[str] = set()
        started = clock.monotonic()
        while True:
            try:
                async with asyncio.timeout(_ATTEMPT_TIMEOUT):
                    return await attempt()
            except (BackendError, TimeoutError) as error:
                problem = error if isinstance(error, BackendError) else BackendError("There was no response.")
            waited = clock.monotonic() - started
            if limit is not None and waited > limit:
                raise problem
            if isinstance(problem, _NotYet) and shown != str(problem):
                self._run.progress(shown := str(problem))
            cause = _cause_of(problem).removeprefix(f"{self._node.name}: ")
            if cause and waited > _EXPLAIN_AFTER and cause not in explained:
                explained.add(cause)
                self._run.progress(f"still waiting: {cause}")
            await clock.sleep(_RETRY)
            self._cluster.retry()

    async def _swarm(self) -> Snapshot:
        return await self._until(lambda: steps.read_swarm(self._cluster), _RESPONSE_TIMEOUT)

    async def _nodes(self) -> Snapshot:
        return await steps.read_swarm(self._cluster, kinds=(Kind.NODE,))

    async def _swarm_node(self) -> Node:
        return steps.node_in(await self._nodes(), self._node.id)

    async def _connect(self) -> Host:
        (access,) = await self._cluster.inside.check_access([self._node.id])
        if access.method is None:
            raise BackendError(f"{self._node.name}: {access.problem}.", hint=access.hint)
        return Host(self._cluster.inside, self._node.id, access.method)

    async def _reach_host(self) -> tuple[Host, HostStatus]:
        """Makes one attempt. A node is active only for as long as its relay task needs to start."""
        node = await self._swarm_node() if self._node.is_relayed else None
        try:
            host = await self._connect()
            facts = await host.facts(self._run.id)
        except BackendError:
            if node is not None and node.state == "ready":
                await steps.set_availability(self._run, node.id, "active")
            raise
        if node is not None and node.availability == "active" and self._state.step is not NodeStep.CHECKING:
            await steps.set_availability(self._run, node.id, "pause")
        return host, facts

    # The steps of one node

    async def admit(self) -> None:
        """Stops at a new problem, before another node is taken out."""
        if self._run.operation.running.paused:
            self._run.progress("paused")
        while self._run.operation.running.paused:
            await self._run.clock.sleep(steps.POLL)
        await self._until(self._run.locks.confirm, _RESPONSE_TIMEOUT)
        require_none_out(await self._until(self._with_quorum, _RESPONSE_TIMEOUT), self._run.id)
        snapshot = await self._healthy_swarm()
        await self._until(self._connect, _RESPONSE_TIMEOUT)
        # Someone may have changed the availability since the plan.
        queue = [*self._state.queue]
        at = self._state.at
        queue[at] = replace(self._node, availability=steps.node_in(snapshot, self._node.id).availability)
        containers = await self._until(self._running_containers, _RESPONSE_TIMEOUT)
        self._enter(NodeStep.DRAINING, queue=tuple(queue), boot_id="", rebooted_at=0.0, containers=containers)

    async def _running_containers(self) -> tuple[str, ...]:
        """Returns none if nothing will stop them, or if the node will be out of reach afterwards."""
        if not self._state.restarts or (self._node.is_relayed and self._node.availability == "drain"):
            return ()
        return tuple(each.name for each in await standalone.running(await self._cluster.engine_at(self._node.id)))

    async def _with_quorum(self) -> Snapshot:
        snapshot = await self._nodes()
        nodes = [node for id, node in snapshot.nodes.items() if id in self._state.ready]
        counts = votes(snapshot)
        if down := [node.name for node in nodes if node.state != "ready"]:
            raise _NotYet(f"Down since this began: {listing(down)}.")
        needs_spare = is_manager(steps.node_in(snapshot, self._node.id)) and self._state.restarts
        if (
            needs_spare
            and counts.fault_tolerance < 1
            and not (self._node.may_break_quorum and self._is_as_planned(nodes))
        ):
            raise _NotYet(f"The swarm could lose its quorum without {self._node.name}: {counts}.")
        return snapshot

    async def _require_out(self) -> None:
        """Much may have happened since the drain, during a long command or before a recovery."""
        node = steps.node_in(await self._until(self._with_quorum, _RESPONSE_TIMEOUT), self._node.id)
        is_ours = node.labels.get(MAINTENANCE_LABEL, "").endswith(self._run.id)
        if not is_ours or (node.availability != "drain" and not self._node.is_relayed):
            self._run.try_save(rebooted_at=0.0)
            raise BackendError(f"Someone has returned {node.name} to service.")

    @staticmethod
    def _is_as_planned(nodes: list[Node]) -> bool:
        return all(node.manager is None or node.manager.reachability == "reachable" for node in nodes)

    async def _healthy_swarm(self) -> Snapshot:
        """Waits for the services that were healthy at the start."""
        snapshot = await self._swarm()
        health = services_health(snapshot, snapshot.taken)
        troubled = [id for id in self._state.healthy if id in health and health[id].severity not in ("ok", "off")]
        await steps.require_healthy(self._run, troubled, snapshot)
        return await self._swarm() if troubled else snapshot

    async def drain(self) -> None:
        # The node before this one has just got its first tasks, on networks that could not be tested until now.
        earlier = self._state.queue[: self._state.at][-1:]
        await steps.empty(
            self._run, self._node.id, (lambda: self._require_overlays(earlier[0], is_out=False)) if earlier else None
        )
        if self._run.interfered.is_set():
            raise Interfered()
        if not self._state.restarts:
            return self._enter(NodeStep.ACTIVATING)
        _, facts = await self._until(self._reach_host, _RESPONSE_TIMEOUT)
        self._last_lines.clear()
        self._enter(NodeStep.RUNNING if self._state.command else NodeStep.REBOOTING, boot_id=facts.boot_id, shown=0)

    async def run_command(self) -> None:
        name = self._node.name
        try:
            async with asyncio.timeout(self._run.time_limit):
                facts = await self._await_command(start=True)
        except TimeoutError:
            raise Halted(f"The command still runs on {name} after {duration(self._run.time_limit or 0)}.") from None
        if facts.boot_id != self._state.boot_id:
            self._enter(NodeStep.ACTIVATING)
            raise Halted(f"{name} rebooted during the command, whose result is unknown. Going on does not repeat it.")
        if facts.status != 0:
            end = "was killed" if facts.status is None else f"exited with {facts.status}"
            output = f": {' | '.join(self._last_lines)}" if self._last_lines else ""
            raise BackendError(
                f"The command {end} on {name}{output}",
                hint=f"Its output is in /run/dnet-tui-{self._run.id}/output there.",
            )
        self._enter(NodeStep.REBOOTING)

    async def _await_command(self, *, start: bool) -> HostStatus:
        """The command outlives the connection, so this reconnects until it has ended."""
        command = self._run.request.options.text("run") if self._state.has_secret else self._state.command
        undoes = not start
        while True:
            host, facts = await self._until(self._reach_host, None)
            if facts.boot_id != self._state.boot_id or not (facts.has_job or start):
                return facts
            if not facts.has_job:
                await self._require_out()
            elif facts.is_running and undoes:
                self._run.progress("waiting for the command; cancel again to stop it")
            with contextlib.suppress(BackendError):
                await self._print(host.follow(self._run.id, command if start else ""))
                start = False
            if facts.has_job and not facts.is_running:
                return facts
            await self._run.clock.sleep(steps.POLL)

    async def _print(self, output: AsyncGenerator[str]) -> None:
        """Each connection yields the output from its start."""
        seen = 0
        redact = line_redactor()
        async with contextlib.aclosing(output):
            async for line in output:
                text = redact(line)
                seen += 1
                if seen > self._state.shown:
                    self._run.remember(shown=seen)
                    if text.strip():
                        self._last_lines.append(text.strip()[:200])
                    self._progress(MaintenanceProgress(self._state, text, is_output=True))

    async def reboot(self) -> None:
        run = self._run
        node = self._node
        if not self._state.rebooted_at:
            host, facts = await self._until(self._reach_host, _RESPONSE_TIMEOUT)
            if self._state.reboot is Reboot.NEVER or (
                self._state.reboot is Reboot.IF_REQUIRED and not facts.needs_reboot
            ):
                await host.clean_up(run.id)
                return self._enter(NodeStep.ACTIVATING)
            await self._send_reboot(host)
        for repeats_left in (2, 1, 0):  # a request may have been lost, or never sent before a kill
            try:
                unrebooted = await self._until(self._after_reboot(), run.time_limit)
            except BackendError as error:
                text = f"{node.name} is not back after {duration(run.time_limit or 0)}"
                raise Halted(f"{text}: {_cause_of(error) or error}") from error
            if unrebooted is None:
                return self._enter(NodeStep.ACTIVATING)
            if repeats_left:
                await self._send_reboot(unrebooted)
        raise Halted(f"{node.name} accepts the reboot, but its boot ID stays the same.")

    async def _send_reboot(self, host: Host) -> None:
        run = self._run
        node = self._node
        await self._require_out()
        run.save(rebooted_at=time.time())
        run.progress(NodeStep.REBOOTING)
        if node.id == runs_on(self._cluster):
            run.suspended = f"{node.name} is rebooting. Log in again, and run dnet-tui recover finish."
            run.progress("after the reboot, log in again and run dnet-tui recover finish")  # the session may end first
            await run.locks.release()  # the node's label keeps others out, and a lock would delay the recovery
        try:
            await host.reboot(run.id, when_empty=node.is_relayed)
        except BackendError:
            run.suspended = ""
            run.try_save(rebooted_at=0.0)
            raise
        if run.suspended:
            raise Halted(run.suspended)
        if node.is_relayed:
            await steps.set_availability(run, node.id, "drain")
            await run.follow([NodeWatch(node.id, node.name, -1, drained=True)])

    def _after_reboot(self, *, confirms: bool = True) -> Callable[[], Awaitable[Host | None]]:
        """Returns an attempt, whose result is ``None`` once the node is back, or the host if it has not rebooted.

        Only the boot ID proves a reboot, since a quick one leaves the node ready in Swarm.
        """
        versions: set[tuple[int, str]] = set()
        locks = self._cluster.snapshot.swarm is not None and self._cluster.snapshot.swarm.autolock

        def not_back(cause: str = "") -> _NotYet:
            if locks:  # a cause would replace this advice on screen
                return _NotYet("waiting for the node; if it is a locked manager, run docker swarm unlock there")
            return _NotYet("waiting for the node", cause=cause)

        async def attempt() -> Host | None:
            is_overdue = time.time() - self._state.rebooted_at > _RESPONSE_TIMEOUT
            try:
                node = await self._swarm_node()
            except BackendError as error:
                raise not_back(error.with_hint) from error
            versions.add((node.version, node.state))
            if node.state != "ready":
                raise not_back(f"Swarm reports the node as {node.state}.")
            # Connecting would activate a relayed node, so it must first have reported to the managers anew.
            if self._node.is_relayed and len(versions) < 2 and not is_overdue:
                raise not_back()
            if not confirms and (self._node.is_relayed or is_overdue):
                return None
            host, facts = await self._reach_host()
            if facts.boot_id == self._state.boot_id:
                if is_overdue or self._node.is_relayed:
                    return host
                raise _NotYet("waiting for a new boot ID")
            swarm = (await (await self._cluster.engine_at(node.id)).info()).swarm
            if swarm.state != "active":
                raise not_back(f"Its engine's swarm state is {swarm.state}. {swarm.error}".rstrip())
            return None

        return attempt

    async def activate(self) -> None:
        await self._until(self._is_ready, _RESPONSE_TIMEOUT)
        await self._bring_back(is_out=True)
        if self._run.failures:
            raise BackendError(self._run.failures.pop())
        self._enter(NodeStep.CHECKING)

    async def _bring_back(self, *, is_out: bool) -> None:
        async def start_containers() -> None:
            with contextlib.suppress(BackendError):  # they are checked once the services run, which they may need
                if (await self._swarm_node()).state == "ready":
                    await self._until(partial(self._start_containers, awaits_restarts=False), _CONTAINER_TIMEOUT)

        node = self._node
        once_active = start_containers if self._state.containers else None
        await returning.bring_back(self._run, node.id, node.availability, is_out=is_out, once_active=once_active)

    async def _start_containers(self, *, awaits_restarts: bool) -> list[standalone.Standalone]:
        """Makes one attempt. The first start after an activation often fails."""
        containers = await standalone.start_failed(await self._cluster.engine_at(self._node.id), self._state.containers)
        for each in containers:
            if each.failed_to_start or (awaits_restarts and each.state == "restarting"):
                why = redacted_text(each.error) or "it keeps restarting"
                raise _NotYet(f"The container {each.name} has not started again on {self._node.name}: {why}.")
        return containers

    async def _require_containers(self) -> None:
        """Raises ``BackendError`` if a standalone container should run again, and does not. Reports that only once."""
        if not (names := self._state.containers):
            return
        try:
            containers = await self._until(partial(self._start_containers, awaits_restarts=True), _CONTAINER_TIMEOUT)
        except BackendError as error:
            self._run.try_save(containers=())
            unknown = f"The standalone {listing(names, 8)} could not be checked on {self._node.name}: {error}"
            raise error if isinstance(error, _NotYet) else BackendError(unknown) from None
        if stopped := sorted({*names} - {each.name for each in containers if each.state in ("running", "paused")}):
            self._run.warn(f"No longer running on {self._node.name}, and not restarted: {listing(stopped, 8)}.")

    async def _is_ready(self) -> None:
        if (await self._swarm_node()).state != "ready":
            raise _NotYet(f"{self._node.name} is down.")

    async def check(self) -> None:
        run = self._run
        node = self._node
        await steps.set_availability(run, node.id, node.availability)
        snapshot = await self._healthy_swarm()
        await self._require_containers()
        with contextlib.suppress(BackendError):  # to ping it, also after a recovery
            await reach(self._cluster, (each.id for each in self._state.queue[: self._state.at][-1:]))
        checked = await self._require_overlays(node, replace(snapshot, links=self._cluster.snapshot.links), is_out=True)
        await steps.set_availability(run, node.id, node.availability, is_out=False)
        state = self._state
        node = replace(node, result=_result_text(state, checked))
        queue = (*state.queue[: state.at], node, *state.queue[state.at + 1 :])
        run.save(queue=queue)
        run.progress(node.result)
        self._enter(NodeStep.WAITING, at=state.at + 1)

    async def _require_overlays(self, node: QueuedNode, fresh: Snapshot | None = None, *, is_out: bool) -> str:
        """Says what has passed, or pauses the node. ``is_out`` is true for the current node."""

        async def attempt() -> str:
            nonlocal fresh
            snapshot = fresh or await steps.read_swarm(self._cluster)
            fresh = None
            check = await check_overlays(self._cluster, snapshot, node.id)
            if faults := check.new_faults(self._state.known_faults):
                raise _NotYet(" ".join(faults[:2]), hint="See dnet-tui doctor.")
            return check.summary

        try:
            return await self._until(attempt, _OVERLAY_TIMEOUT)
        except BackendError as error:
            if node.availability == "active":
                await steps.set_availability(self._run, node.id, "pause", is_out=is_out)
            text = f"{error.with_hint} {node.name} takes no new tasks"
            if is_out:
                raise Halted(f"{text} for now.") from error
            raise BackendError(f"{text} until you run {command_line('dnet-tui activate', node.name)}.") from error

    # Undoing

    async def undo(self, run: ProcedureRun[MaintainState]) -> str:
        self._attach(run)
        state = self._state
        if not state.left:
            return "All nodes were maintained."
        if state.step is NodeStep.WAITING:
            return f"Not maintained: {listing(state.left, 8)}."
        run.operation.running.cancel.clear()
        await returning.hold_waiting(run, state.node.id)
        done = await self._let_step_end()
        left = state.left[1:] if done else state.left
        skipped = f"Not maintained: {listing(left, 8)}." if left else ""
        text = " ".join(filter(None, (done, skipped)))
        await self._until(self._nodes, _RESPONSE_TIMEOUT)
        await self._bring_back(is_out=False)
        if (node := (await self._swarm()).nodes.get(state.node.id)) is not None and node.state != "ready":
            activate = command_line("dnet-tui activate", node.name)
            return f"{node.name} is {node.state}; once it is back, run {activate}. {text}"
        try:
            await self._require_containers()
        except BackendError as error:
            run.failures.append(str(error))
        word = {"active": "active", "pause": "paused"}.get(state.node.availability, "drained")
        return f"{state.node.name} is {word} again. {text}"

    async def _let_step_end(self) -> str:
        """Waits for a command or reboot. Returns a sentence on what was done to the node, if anything has succeeded."""
        run = self._run
        state = self._state
        patched = "The command has succeeded there, without a reboot." if state.command else ""
        if state.step is NodeStep.DRAINING:
            return ""
        if state.step is NodeStep.RUNNING:
            command = asyncio.ensure_future(self._await_command(start=False))
            if await self._unless_cancelled(command, run.time_limit):
                return patched if command.result().status == 0 else ""
            if not run.operation.running.cancel.is_set():
                raise Halted(f"The command still runs on {state.node.name}.")
            await self._stop_command()
            return ""
        if state.step is NodeStep.REBOOTING:
            if not state.rebooted_at:
                return patched
            run.progress("waiting for the reboot; cancel again to go on without it")
            if state.node.is_relayed and time.time() - state.rebooted_at < _UNDO_TIMEOUT:
                await steps.set_availability(run, state.node.id, "drain")  # its reboot waits for that
            limit = max(_RETRY, state.rebooted_at + _UNDO_TIMEOUT - time.time())
            if not await self._unless_cancelled(self._until(self._after_reboot(confirms=False), None), limit):
                run.warn(f"{state.node.name} was told to reboot, and may still do so.")
        return "Its maintenance stopped before its checks had passed."

    async def _unless_cancelled(self, work: Awaitable[object], limit: float | None) -> bool:
        """Returns whether ``work`` has ended before ``limit`` seconds and before another cancellation."""
        tasks = asyncio.ensure_future(work), asyncio.ensure_future(self._run.operation.running.cancel.wait())
        try:
            await asyncio.wait(tasks, timeout=limit, return_when=asyncio.FIRST_COMPLETED)
            if self._run.operation.running.signalled and not tasks[0].done():
                raise Halted("The undo was interrupted.")
            return tasks[0].done() and tasks[0].exception() is None
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)

    async def _stop_command(self) -> None:
        try:
            await (await self._connect()).stop(self._run.id)
            self._run.warn(f"The command on {self._node.name} was sent SIGTERM, and may have left its work unfinished.")
        except BackendError as error:
            self._run.warn(f"The command may still run on {self._node.name}: {error}")


class _NotYet(BackendError):
    """Says what an attempt is waiting for. ``cause`` is shown only if the wait gets long."""

    def __init__(self, message: str, *, hint: str = "", cause: str = "") -> None:
        super().__init__(message, hint=hint)
        self.cause = cause


def _result_text(state: MaintainState, checked: str) -> str:
    """Says what was done to the current node."""
    done = ["command ran"] if state.command else []
    if state.rebooted_at:
        done.append("rebooted")
    elif state.reboot is Reboot.IF_REQUIRED:
        done.append("no reboot required")
    return ", ".join((*done, checked))


def _cause_of(problem: BackendError) -> str:
    return problem.cause if isinstance(problem, _NotYet) else problem.with_hint
