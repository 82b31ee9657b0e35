"""Runs a shell or command in a temporary copy of a swarm service, much like ``docker compose run``.

This module plans, starts and removes the copy. ``service/one_off.py`` builds the ``docker service create`` command for
the copy. That command is sent and logged like any other change to the swarm.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from collections.abc import AsyncGenerator, Coroutine
from dataclasses import dataclass, replace
from typing import Any

from backends.change.cli.credentials import ANONYMOUS
from backends.change.cli.flag_error import BadCommand
from backends.change.diagnostic import DiagnosticLevel, format_diagnostic
from backends.change.effects import Action
from backends.change.plan import ConfirmationLevel, Plan, with_warnings
from backends.change.run.bound import Prepared, removed_message
from backends.change.run.changer import Changer
from backends.change.run.executor import ProgressCallback
from backends.change.run.journal import ChangeStatus, JournalEntry, new_entry
from backends.change.run.one_off_node import choose_node
from backends.change.run.outcome import OutcomeState
from backends.change.service.edit import network_names
from backends.change.service.one_off import copy_name, copy_request, describe, shared_mounts, with_main_process
from backends.change.service.requests import ServiceCreate, ServiceRemove
from backends.change.steps import inspect, segment
from backends.engine.exec import ContainerGone, NoShell
from backends.model import Service, Snapshot, Task
from backends.model.api import ExecRequest, ExecSession
from backends.model.spec import as_object
from backends.state.fresh_tasks import fetch_tasks
from backends.util.errors import ApiError, BackendError, Conflict, NotFound, TimedOut
from backends.util.quoting import command_line
from backends.util.redaction import redacted_text, secrets_of

#: Seconds between polls of the task's state. Docker has no events for tasks.
_POLL = 0.15
#: Timeout in seconds for the swarm to assign the task to its node.
_ASSIGN_TIMEOUT = 30.0
#: Timeout in seconds for the node to pull the image and start the task.
_START_TIMEOUT = 900.0
#: Timeout in seconds for each clean-up step: waiting for an interrupted create request, and removing the service.
CLEAN_UP_TIMEOUT = 10.0
_NO_SLEEP = '"sleep": executable file not found'


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyPlan(Plan):
    """The preview that the user confirms before running a command in a temporary copy of a service.

    The confirmation is stricter if the copy shares a writable mount with the original service, because the command
    could then modify the original's data.
    """

    original: Service

    @property
    def verdict(self) -> ConfirmationLevel:
        writes = any(not mount.read_only for mount in shared_mounts(self.original))
        return ConfirmationLevel.CONFIRM if writes else ConfirmationLevel.ASK

    @property
    def confirmation_text(self) -> str:
        return self.original.name


class OneOff:
    """A temporary copy of a swarm service, in which the user can run a shell or command.

    Use ``plan_one_off`` to get an instance. Nothing is created in the swarm until ``start`` is called.
    """

    def __init__(self, changer: Changer, prepared: Prepared, original: Service, node_id: str) -> None:
        self._changer = changer
        self._original = original
        self.prepared = prepared
        self.node_id = node_id
        self.name = f"copy of {original.name}"
        self._service = ""
        """Name of the temporary swarm service; empty if it is known not to exist."""
        self._container_id = ""
        self._is_main_process = False
        self._output: ExecSession | None = None

    async def start(self, request: ExecRequest, on_progress: ProgressCallback) -> None:
        """Creates the temporary copy of the service, and waits for its task to start. Raises ``BackendError``.

        Normally the container only runs ``sleep``, and ``open`` starts the user's command later. If the image has no
        ``sleep`` command, the command in ``request`` starts right away as the container's main process.

        The copy is removed after an error or a cancellation.
        """
        try:
            task = await self._launch(self.prepared, on_progress)
            if _NO_SLEEP in task.error:
                task = await self._launch_as_main_process(request, on_progress)
            has_run = self._is_main_process and (task.state == "complete" or "non-zero exit" in task.error)
            if task.state != "running" and not has_run:
                raise self._start_error(task)
            self._container_id = task.container_id
        except BaseException:
            await self.clean_up()
            raise

    @property
    def _node(self) -> str:
        return self.prepared.snapshot.node_name(self.node_id)

    def _start_error(self, task: Task) -> BackendError:
        cause = task.error or f"its task is {task.state}"
        reason = secrets_of(self._original).message(cause).removesuffix(".")
        message = f"The {self.name} did not start on {self._node}: {reason}."
        if self._is_main_process and "exec: " in reason:
            return ApiError(message, status=400)  # like a failed exec, it has the exit code 126 or 127
        return BackendError(message, hint=_hint(task))

    async def _launch_as_main_process(self, request: ExecRequest, on_progress: ProgressCallback) -> Task:
        lacks = f"The image of {self._original.name} has no `sleep` command to keep the copy running"
        if not request.command:
            raise NoShell(f"{lacks}, so no shell can be opened.", hint="Specify a command to run instead.")
        if request.privileged or (request.stdin and not request.tty):
            option = "--privileged" if request.privileged else "-i"
            raise BackendError(f"{lacks}, so {option} cannot be used.", hint=f"Omit {option}.")
        await self.remove(CLEAN_UP_TIMEOUT)
        sleeping = self.prepared.plan.request
        assert isinstance(sleeping, ServiceCreate)
        self._is_main_process = True
        direct = with_main_process(sleeping, _new_name(self._original), request)
        prepared = await _prepare(self._changer, direct)
        return await self._launch(_journaled_as(prepared, self.prepared.plan), on_progress)

    async def _launch(self, prepared: Prepared, on_progress: ProgressCallback) -> Task:
        """Creates the temporary service. Returns its task once it is running, has ended or cannot be scheduled."""
        on_progress(f"creating the {self.name}")
        await self._create(prepared)
        return await self._wait_for_task(on_progress)

    async def _create(self, prepared: Prepared) -> None:
        try:
            changer = replace(self._changer, journal=await self._changer.journal.without_prompts())
            self._service = prepared.plan.request.subjects[0]
            # If cancelled, wait for the create request, or the removal could reach the engine before it.
            outcome = await _uninterrupted(changer.submit(prepared))
        except OSError as error:
            self._service = ""
            raise BackendError(f"{error} Nothing was sent.") from error
        if outcome.state is not OutcomeState.DONE:
            if outcome.state is OutcomeState.REFUSED:
                self._service = ""
            raise BackendError(outcome.message, hint=outcome.hint)

    async def _wait_for_task(self, on_progress: ProgressCallback) -> Task:
        waited = 0.0
        shown = ""
        while True:
            task = await self._task()
            state = task.state if task is not None else "new"
            if task is not None and (state == "running" or task.is_over or (state == "pending" and task.error)):
                return task
            timeout = _START_TIMEOUT if state in ("preparing", "ready", "starting") else _ASSIGN_TIMEOUT
            if waited > timeout:
                hint = "One of its networks may have no free address." if state == "new" else ""
                raise TimedOut(f"The {self.name} did not start on {self._node}: its task is still {state}.", hint=hint)
            doing = "preparing the image of" if state == "preparing" else "starting"
            text = f"{doing} the {self.name} on {self._node}"
            if text != shown:
                shown = text
                on_progress(text)
            pause = _POLL if waited < 5 else 1.0
            await self._changer.clock.sleep(pause)
            waited += pause

    async def _task(self) -> Task | None:
        gone = ContainerGone(f"The {self.name} has been removed.")
        if not self._service:
            raise gone
        try:
            tasks = await fetch_tasks(
                self._changer.engine, self._changer.cluster.snapshot, {"service": [self._service]}
            )
        except NotFound as error:
            raise gone from error
        return min(tasks.values(), key=lambda task: task.created or 0.0, default=None)

    async def open(self, request: ExecRequest) -> ExecSession:
        """Starts a shell or command in the temporary service's container. Raises ``BackendError``."""
        # Not ``Cluster.exec``: the new container may not be in the snapshot yet.
        engine = await self._changer.cluster.engine_at(self.node_id)
        if not self._is_main_process:
            try:
                return await engine.exec(self._container_id, request)
            except (NotFound, Conflict) as error:
                raise ContainerGone(f"The {self.name} is no longer running.", hint="Run a new copy.") from error
        if self._output is not None:
            raise NoShell(
                f"The {self.name} can run only one command: its image has no `sleep` command to keep it running."
            )
        self._output = _MainProcess(self, request, engine.output(self._container_id))
        return self._output

    async def is_gone(self) -> bool:
        """Returns whether the temporary service is known to have been removed."""
        try:
            return await self._task() is None
        except BackendError as error:
            return isinstance(error, ContainerGone)

    async def exit_code(self) -> int:
        """Waits for the temporary service's task to end, and returns the exit code of its main process."""
        while (task := await self._task()) is not None and not task.is_over:
            await self._changer.clock.sleep(_POLL)
        if task is None or task.state not in ("complete", "failed"):
            raise ContainerGone(f"The {self.name} was stopped while the command was running.")
        if task.exit_code:
            return task.exit_code
        return 1 if task.failed else 0

    async def remove(self, limit: float = 1.8) -> None:
        """Removes the temporary service, unless it has already been removed. Raises ``BackendError``.

        ``limit`` is the timeout in seconds. The default is short enough to fit in the time that dnet-tui allows for
        quitting.
        """
        name = self._service
        changer = self._changer
        if not name:
            return
        path = f"/services/{segment(name)}"
        entry = new_entry(ServiceRemove(names=(name,)), changer.context, changer.now(), changer.cluster.snapshot)
        entry = replace(entry, noun="service", name=name, told=(f"Removes the {self.name}.",), sent=(f"DELETE {path}",))
        self._record(entry)
        try:
            with contextlib.suppress(NotFound):
                async with asyncio.timeout(limit):
                    await changer.engine.call("DELETE", path)
        except (BackendError, TimeoutError) as error:
            reason = str(error) or "The manager did not respond in time."
            self._record(entry.ended(ChangeStatus.UNKNOWN, reason))
            command = command_line("docker service rm", name)
            raise BackendError(f"The {self.name} may still exist; to remove it, run {command}.", hint=reason) from error
        self._service = ""
        self._record(entry.ended(ChangeStatus.DONE, f"{name} removed"))

    async def clean_up(self) -> None:
        """Removes the temporary service, even if the caller is cancelled. Waits longer than ``remove`` does."""
        await _uninterrupted(self.remove(CLEAN_UP_TIMEOUT))

    def _record(self, entry: JournalEntry) -> None:
        with contextlib.suppress(OSError):  # a full disk is no reason to leave the copy running
            self._changer.journal.append(entry)


class _MainProcess:
    """Makes a command that runs as a container's main process look like a ``docker exec`` session.

    To exec a command in a new container, dnet-tui normally keeps the container alive with ``sleep``. This class is the
    fallback for images that have no ``sleep`` command. The user's command gets no stdin, and its output is read from
    the container's log.
    """

    def __init__(self, copy: OneOff, request: ExecRequest, output: AsyncGenerator[tuple[str, bytes]]) -> None:
        self._copy = copy
        self._output = output
        self._tty = request.tty
        self.command = request.command

    async def read_stream(self) -> tuple[str, bytes]:
        stream, data = await anext(self._output, ("stdout", b""))
        return ("stdout", data.replace(b"\n", b"\r\n")) if self._tty else (stream, data)

    async def read(self) -> bytes:
        _, data = await self.read_stream()
        return data

    async def write(self, data: bytes) -> None:
        """Discards keyboard input, since the command has no stdin. Ctrl-C removes the service that runs the command."""
        if b"\x03" in data:
            await self._copy.remove(CLEAN_UP_TIMEOUT)

    async def write_eof(self) -> None:
        return None

    async def resize(self, columns: int, rows: int) -> None:
        return None

    async def wait(self) -> int:
        return await self._copy.exit_code()

    async def close(self) -> None:
        with contextlib.suppress(RuntimeError):  # a read is in progress; its cancellation closes the stream
            await self._output.aclose()


async def plan_one_off(changer: Changer, service_id: str, request: ExecRequest, node_id: str = "") -> OneOff:
    """Plans a temporary copy of a service, without creating anything yet. Raises ``BackendError``.

    ``request`` is the shell or command that the user wants to run in the copy.
    """
    changer.require_writable()
    known = changer.cluster.snapshot.services.get(service_id)
    snapshot = await changer.fetch_snapshot(ServiceRemove(names=(service_id,)))  # with the service's tasks
    service = snapshot.services.get(service_id)
    inspected = await inspect(changer.engine, "services", service_id)
    if service is None or inspected is None:
        raise NotFound(removed_message(known.name if known is not None else "The service"), status=404)
    spec = as_object(inspected.get("Spec"))
    node, has_data = await choose_node(changer.cluster, snapshot, service, node_id)
    has_login = await _has_login(changer, service.image)
    names = await _network_names(changer, service, snapshot)
    create = copy_request(service, spec, names, _new_name(service), node, registry_auth=has_login)
    prepared = await _prepare(changer, create)
    summary = describe(service, spec, snapshot, names, node, request.command, has_data=has_data)
    # The notes concern mounts of a service that runs on several nodes, so they do not apply to the copy.
    findings = tuple(finding for finding in prepared.plan.findings if finding.severity is not DiagnosticLevel.NOTE)
    hazards = [effect for effect in prepared.plan.effects if effect.action in (Action.ABANDON, Action.OVERLAP)]
    plan = CopyPlan.of(prepared.plan, with_warnings(summary, hazards), findings=findings, original=service)
    return OneOff(changer, _journaled_as(replace(prepared, plan=plan), plan), service, node.id)


async def _has_login(changer: Changer, image: str) -> bool:
    """The engine does not reveal the credentials that it stores with a service, so the user's own are sent."""
    try:
        credentials = await asyncio.to_thread(changer.environment.credentials, image)
    except BadCommand:
        return False  # the node usually has the image
    return credentials not in ("", ANONYMOUS)


async def _network_names(changer: Changer, service: Service, snapshot: Snapshot) -> dict[str, str]:
    names = network_names(snapshot)
    for id in {network.target for network in service.networks} - names.keys():
        # The networks ``host`` and ``bridge`` have separate swarm IDs, which ``GET /networks`` does not show.
        inspected = await inspect(changer.engine, "networks", id) or {}
        names[id] = str(inspected.get("Name", id))
    return names


async def _prepare(changer: Changer, request: ServiceCreate) -> Prepared:
    # An ``--env NAME`` without a value must not inherit one from this machine's environment.
    prepared = await changer.prepare(request, replace(changer.environment, environ={}), expected=())
    if not isinstance(prepared, Prepared):
        raise BackendError(format_diagnostic(prepared[0]))
    if prepared.plan.errors:
        raise BackendError(format_diagnostic(prepared.plan.errors[0]))
    return prepared


def _journaled_as(prepared: Prepared, plan: Plan) -> Prepared:
    """Returns a copy of ``prepared`` in which the journal entry describes ``plan``.

    The entry gets the plan's summary lines and warnings, with secrets redacted.
    """
    lines = tuple(map(redacted_text, plan.lines))
    warnings = tuple(map(redacted_text, plan.all_warnings))
    return replace(prepared, entry=replace(prepared.entry, told=lines, warnings=warnings))


def _new_name(service: Service) -> str:
    return copy_name(service, secrets.token_hex(3))


def _hint(task: Task) -> str:
    if "No such image" in task.error:
        return "The node could not pull the image. If its registry is private, run docker login on this machine."
    return ""


async def _uninterrupted[T](work: Coroutine[Any, Any, T]) -> T:
    """Awaits ``work`` and shields it from cancellation.

    If the caller is cancelled, the cancellation is delayed until ``work`` finishes, or for about ``CLEAN_UP_TIMEOUT``
    seconds at most.
    """
    task = asyncio.ensure_future(work)
    loop = asyncio.get_running_loop()
    try:
        await asyncio.wait({task})
    except asyncio.CancelledError:
        timer = loop.call_later(CLEAN_UP_TIMEOUT + 1, task.cancel)
        while not task.done():
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wait({task})
        timer.cancel()
        if task.cancelled() or task.exception() is None:
            raise
    return task.result()
