"""Plans, starts and removes a temporary copy of a service, and runs commands in it.

``service/one_off.py`` builds the docker command. It is sent and journaled like any other change.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from collections.abc import AsyncGenerator, Coroutine
from dataclasses import dataclass, fields, replace
from typing import Any, TypeVar

from backends.api import ExecRequest, ExecSession
from backends.change.cli.credentials import ANONYMOUS
from backends.change.cli.flag_error import BadCommand
from backends.change.diagnostic import Severity, format_diagnostic
from backends.change.plan import ConfirmationLevel, Plan
from backends.change.run.bound import Prepared, removed_message
from backends.change.run.changer import Changer, ProgressCallback
from backends.change.run.journal import ChangeStatus, JournalEntry, new_entry
from backends.change.run.one_off_node import choose_node
from backends.change.run.outcome import OutcomeState
from backends.change.service.edit import network_names
from backends.change.service.one_off import copy_name, copy_request, describe, shared_mounts, with_main_process
from backends.change.service.requests import ServiceCreate, ServiceRemove
from backends.change.spec import as_object
from backends.change.steps import inspect, segment
from backends.engine.exec import ContainerGone, NoShell
from backends.errors import ApiError, BackendError, Conflict, NotFound, TimedOut
from backends.model import Kind, Service, Task
from backends.quoting import command_line
from backends.redaction import redacted_text

_T = TypeVar("_T")
#: Seconds between two reads of the task. Docker has no events for tasks.
_POLL = 0.15
#: Seconds for the swarm to hand the task to its node, and for the node to pull the image and start it.
_ASSIGN_TIMEOUT, _START_TIMEOUT = 30.0, 900.0
#: Seconds for each step of a clean-up: the response to an interrupted create, and the removal.
CLEAN_UP_TIMEOUT = 10.0
_NO_SLEEP = '"sleep": executable file not found'


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyPlan(Plan):
    """The plan of a copy. Creating it only adds something, but the command in it works on the service's real data."""

    original: Service

    @property
    def verdict(self) -> ConfirmationLevel:
        writes = any(not mount.read_only for mount in shared_mounts(self.original))
        return ConfirmationLevel.CONFIRM if writes else ConfirmationLevel.ASK

    @property
    def confirmation_text(self) -> str:
        return self.original.name


class OneOff:
    """A temporary copy of a service. ``plan_one_off`` creates it; nothing is sent before ``start``."""

    def __init__(self, changer: Changer, prepared: Prepared, original: Service, node_id: str) -> None:
        self._changer, self._original = changer, original
        self.prepared, self.node_id, self.name = prepared, node_id, f"copy of {original.name}"
        self._service = ""
        """Name of the copy's service, for as long as that may exist."""
        self._container_id = ""
        self._is_main_process = False
        self._output: ExecSession | None = None

    async def start(self, request: ExecRequest, on_progress: ProgressCallback) -> None:
        """Creates the service and waits for its task. Raises ``BackendError``.

        If the image has no ``sleep``, this already starts ``request``, as the main process. After an error or a
        cancellation, the service is removed.
        """
        try:
            task = await self._launch(self.prepared, on_progress)
            if _NO_SLEEP in task.error:
                task = await self._launch_as_main_process(request, on_progress)
            ran = self._is_main_process and (task.state == "complete" or "non-zero exit" in task.error)
            if task.state != "running" and not ran:
                reason = (task.error or f"its task is {task.state}").removesuffix(".")
                message = f"The {self.name} did not start on {self._node}: {reason}."
                if self._is_main_process and "exec: " in reason:
                    raise ApiError(message, status=400)  # like a failed exec, it has the exit code 126 or 127
                raise BackendError(message, hint=_hint(task))
            self._container_id = task.container_id
        except BaseException:
            await self.clean_up()
            raise

    @property
    def _node(self) -> str:
        return self.prepared.snapshot.node_name(self.node_id)

    async def _launch_as_main_process(self, request: ExecRequest, on_progress: ProgressCallback) -> Task:
        lacks = f"The image of {self._original.name} has no sleep to keep a copy running"
        if not request.command:
            raise NoShell(f"{lacks}, so no shell can be opened.", hint="Give a command of the image instead.")
        if request.privileged or (request.stdin and not request.tty):
            option = "--privileged" if request.privileged else "-i"
            raise BackendError(f"{lacks}, so {option} is not possible.", hint=f"Omit {option}.")
        await self.remove(CLEAN_UP_TIMEOUT)
        sleeping = self.prepared.plan.request
        assert isinstance(sleeping, ServiceCreate)
        self._is_main_process = True
        direct = with_main_process(sleeping, _new_name(self._original), request)
        return await self._launch(_journaled_as(await _prepare(self._changer, direct), self.prepared.plan), on_progress)

    async def _launch(self, prepared: Prepared, on_progress: ProgressCallback) -> Task:
        """Creates the service. Returns its task once that runs, has ended or cannot be scheduled."""
        on_progress(f"creating the {self.name}")
        try:
            changer = replace(self._changer, journal=await self._changer.journal.without_prompts())
            self._service = prepared.plan.request.subjects[0]
            # A removal must not overtake the request that creates the service.
            outcome = await _uninterrupted(changer.submit(prepared))
        except OSError as error:
            self._service = ""
            raise BackendError(f"{error} Nothing was sent.") from error
        if outcome.state is not OutcomeState.DONE:
            if outcome.state is OutcomeState.REFUSED:
                self._service = ""
            raise BackendError(outcome.message, hint=outcome.hint)
        clock, waited, shown = self._changer.clock, 0.0, ""
        while True:
            task = await self._task()
            state = task.state if task is not None else "new"
            if task is not None and (state == "running" or task.is_over or (state == "pending" and task.error)):
                return task
            if waited > (_START_TIMEOUT if state in ("preparing", "ready", "starting") else _ASSIGN_TIMEOUT):
                hint = "One of its networks may have no free address." if state == "new" else ""
                raise TimedOut(f"The {self.name} did not start on {self._node}: its task is still {state}.", hint=hint)
            text = f"{'preparing the image of' if state == 'preparing' else 'starting'} the {self.name} on {self._node}"
            if text != shown:
                on_progress(shown := text)
            pause = _POLL if waited < 5 else 1.0
            await clock.sleep(pause)
            waited += pause

    async def _task(self) -> Task | None:
        gone = ContainerGone(f"The {self.name} has been removed.")
        if not self._service:
            raise gone
        try:
            tasks = await self._changer.engine.list(Kind.TASK, {"service": [self._service]})
        except NotFound as error:
            raise gone from error
        return min((task for task in tasks if isinstance(task, Task)), key=lambda t: t.created or 0.0, default=None)

    async def open(self, request: ExecRequest) -> ExecSession:
        """Starts a shell or command in the copy. Raises ``BackendError``."""
        # Not ``Cluster.exec``: the snapshot need not have the new container yet.
        engine = await self._changer.cluster.engine_at(self.node_id)
        if not self._is_main_process:
            try:
                return await engine.exec(self._container_id, request)
            except (NotFound, Conflict) as error:
                raise ContainerGone(f"The {self.name} no longer runs.", hint="Run a new copy.") from error
        if self._output is not None:
            raise NoShell(f"The {self.name} runs only one command, because its image has no sleep.")
        self._output = _MainProcess(self, request, engine.output(self._container_id))
        return self._output

    async def exit_code(self) -> int:
        """Waits for the task to end, and returns the exit code of its main process."""
        while (task := await self._task()) is not None and not task.is_over:
            await self._changer.clock.sleep(_POLL)
        if task is None or task.state not in ("complete", "failed"):
            raise ContainerGone(f"The {self.name} was stopped while the command ran.")
        return task.exit_code or int(task.failed)

    async def remove(self, limit: float = 1.8) -> None:
        """Removes the service with one request, unless that has been done. Raises ``BackendError``.

        The default ``limit``, in seconds, fits into the time that the app has for quitting.
        """
        name, changer = self._service, self._changer
        if not name:
            return
        path = f"/services/{segment(name)}"
        entry = new_entry(ServiceRemove(names=(name,)), changer.context, changer.now(), changer.cluster.snapshot)
        entry = replace(entry, what=name, told=(f"Removes the {self.name}.",), sent=(f"DELETE {path}",))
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
        """Like ``remove``, but more patient, and it finishes even if the caller is cancelled."""
        await _uninterrupted(self.remove(CLEAN_UP_TIMEOUT))

    def _record(self, entry: JournalEntry) -> None:
        with contextlib.suppress(OSError):  # a full disk is no reason to leave the copy running
            self._changer.journal.append(entry)


class _MainProcess:
    """The ``ExecSession`` of a command that is a copy's main process. It has no input, and its output is the log."""

    def __init__(self, copy: OneOff, request: ExecRequest, output: AsyncGenerator[tuple[str, bytes], None]) -> None:
        self._copy, self._output, self._tty, self.command = copy, output, request.tty, request.command

    async def read_stream(self) -> tuple[str, bytes]:
        try:  # a tuple as the default of ``anext`` raises ``SystemError`` in Python 3.11
            stream, data = await anext(self._output)
        except StopAsyncIteration:
            return "stdout", b""
        return ("stdout", data.replace(b"\n", b"\r\n")) if self._tty else (stream, data)

    async def read(self) -> bytes:
        return (await self.read_stream())[1]

    async def write(self, data: bytes) -> None:
        """Discards the input, except that ctrl-c ends the command."""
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
    """Plans a copy of a service in which to run ``request``, without changing anything. Raises ``BackendError``."""
    changer.require_writable()
    known = changer.cluster.snapshot.services.get(service_id)
    snapshot = await changer.fetch_snapshot(ServiceRemove(names=(service_id,)))  # with the service's tasks
    service, inspected = snapshot.services.get(service_id), await inspect(changer.engine, "services", service_id)
    if service is None or inspected is None:
        raise NotFound(removed_message(known.name if known is not None else "The service"), status=404)
    spec = as_object(inspected.get("Spec"))
    node, has_data = await choose_node(changer.cluster, snapshot, service, node_id)
    try:
        # The engine does not reveal the credentials that it stores with a service, so the user's own are sent.
        has_login = await asyncio.to_thread(changer.environment.credentials, service.image) not in ("", ANONYMOUS)
    except BadCommand:
        has_login = False  # the node usually has the image
    names = network_names(snapshot)
    for id in {network.target for network in service.networks} - names.keys():
        # No listing has the swarm's own IDs for the networks host and bridge.
        names[id] = str((await inspect(changer.engine, "networks", id) or {}).get("Name", id))
    create = copy_request(service, spec, names, _new_name(service), node, registry_auth=has_login)
    prepared = await _prepare(changer, create)
    summary = describe(service, spec, snapshot, names, node, request.command, has_data=has_data)
    parts = {part.name: getattr(source, part.name) for source in (prepared.plan, summary) for part in fields(source)}
    # The notes are about mounts on several nodes.
    parts["findings"] = tuple(finding for finding in prepared.plan.findings if finding.severity is not Severity.NOTE)
    plan = CopyPlan(**parts, original=service)
    return OneOff(changer, _journaled_as(replace(prepared, plan=plan), plan), service, node.id)


async def _prepare(changer: Changer, request: ServiceCreate) -> Prepared:
    # A variable without a value must not take one from this machine.
    prepared = await changer.prepare(request, replace(changer.environment, environ={}), expected=())
    if not isinstance(prepared, Prepared):
        raise BackendError(format_diagnostic(prepared[0]))
    if prepared.plan.errors:
        raise BackendError(format_diagnostic(prepared.plan.errors[0]))
    return prepared


def _journaled_as(prepared: Prepared, plan: Plan) -> Prepared:
    """Returns ``prepared`` with the sentences and warnings of ``plan`` in its journal entry."""
    told, warnings = (tuple(map(redacted_text, texts)) for texts in (plan.lines, plan.all_warnings))
    return replace(prepared, entry=replace(prepared.entry, told=told, warnings=warnings))


def _new_name(service: Service) -> str:
    return copy_name(service, secrets.token_hex(3))


def _hint(task: Task) -> str:
    if "No such image" in task.error:
        return "The node could not pull the image. If its registry is private, run docker login on this machine."
    return ""


async def _uninterrupted(work: Coroutine[Any, Any, _T]) -> _T:
    """Awaits ``work``. A cancellation takes effect only once it has finished, or after ``CLEAN_UP_TIMEOUT``."""
    task, loop = asyncio.ensure_future(work), asyncio.get_running_loop()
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
