"""Starts the copies of a rehearsal, runs its checks, and says what that has proved."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection, Iterable, Mapping, Sequence

from backends.change.run.outcome import id_of
from backends.change.run.procedure import ProcedureRun
from backends.change.steps import ApiCall, inspect, segment
from backends.change.transfer.container_commands import run_in
from backends.change.transfer.rehearsal.state import RehearsalState, TrialService
from backends.model import Key, Kind, Task
from backends.model.api import LogOptions
from backends.model.spec import nested
from backends.nodes.relay.leftovers import tasks_of
from backends.util.errors import BackendError, NotFound
from backends.util.redaction import SecretValues
from backends.util.redaction.patterns import line_redactor
from backends.util.wording import duration, exit_text, listing, shortened

#: Seconds for which the services must stay up.
STEADY = 10.0
_POLL = 0.5
#: How much of a log or of a check's output is shown.
_LINES, _LINE_LENGTH = 10, 300


class Trial:
    """``calls`` create the copies, by their names. Methods raise ``BackendError``, which is the verdict."""

    def __init__(self, run: ProcedureRun[RehearsalState], calls: Mapping[str, ApiCall], secrets: SecretValues) -> None:
        self._run, self._calls, self._secrets = run, calls, secrets
        self._services = {service.original: service for service in run.state.services}
        self._required = [name for name, service in self._services.items() if service.is_required]
        self._ids: dict[str, str] = {}
        self._tasks: dict[str, Task] = {}
        self._up_since = 0.0
        self.unchecked: list[str] = []
        """The required services that have no health check."""

    async def start(self) -> float:
        """Returns the seconds until the required services were up.

        A service may fail only because another one was not up yet. So it is started again while others make progress.
        """
        began = self._run.clock.monotonic()
        pending = list(self._services)
        while True:
            await self._launch(pending)
            await self._wait(self._required, steady=STEADY)
            if not self._ended(self._required):
                break
            await self._wait(self._services)
            failed = self._ended(self._services)
            if len(failed) >= len(pending):
                raise await self._failure(self._ended(self._required))
            pending = failed
        for name in self._services.keys() - self._up():
            self._run.warn(f"{await self._problem(name)} It has no data in the backup, so that does not count.")
        self.unchecked = [name for name in self._required if not nested(await self._container(name), "State", "Health")]
        return self._up_since - began

    async def check(self, name: str, command: str) -> None:
        self._run.progress(f"running the check in {name}")
        engine = await self._run.cluster.engine_at(self._services[name].node)
        output = ""
        try:
            async with asyncio.timeout(self._run.time_limit):
                code, output = await run_in(engine, self._tasks[name].container_id, command, internal=True)
            problem = f"failed with {exit_text(code)}" if code else ""
        except TimeoutError:
            problem = f"did not end within {duration(self._run.time_limit or 0)} (--wait-timeout)"
        if problem:
            self._show("check", output.splitlines())
            shown = shortened(self._masked([command])[0], 80)
            raise BackendError(f"the check in {name} {problem}: {shown}")

    async def confirm(self) -> None:
        """A check may have brought a server down, by making it read damaged data."""
        await self._wait(self._required)
        if failed := self._ended(self._required):
            raise await self._failure(failed)

    async def _launch(self, names: Collection[str]) -> None:
        for name in self._ended(names):
            self._run.warn(f"{await self._problem(name)} It got another start once other services were up.")
            await self._run.send(ApiCall("DELETE", f"/services/{segment(self._ids.pop(name))}", missing_ok=True))
            del self._tasks[name]
        waiting = [self._services[name] for name in names]
        while waiting:
            stage = _independent(waiting)
            await self._wait({name for service in stage for name in service.after} & self._ids.keys())
            for service in stage:
                outcome = await self._run.send(self._calls[service.name])
                self._ids[service.original] = id_of(outcome.responses[0])
            waiting = [service for service in waiting if service not in stage]

    async def _wait(self, names: Collection[str], steady: float = 0.0) -> None:
        """Returns once each service has ended or is up. If all are up, it goes on watching for ``steady`` seconds."""
        clock, limit = self._run.clock, self._run.time_limit
        began = clock.monotonic()
        shown = ""
        while starting := await self._starting(names):
            if limit and clock.monotonic() - began > limit:
                raise await self._failure([*self._ended(self._required), *starting])
            if shown != (shown := f"waiting for {listing(starting, 8)} to become healthy"):
                self._run.progress(shown)
            await clock.sleep(_POLL)
        if steady and not self._ended(names):
            self._up_since = clock.monotonic()
            self._run.progress(f"watching {listing(sorted(names), 8)} for {duration(steady)}")
            while clock.monotonic() - self._up_since < steady and not self._ended(names):
                await clock.sleep(_POLL)
                await self._starting(names)

    async def _starting(self, names: Iterable[str]) -> list[str]:
        """Fetches the tasks. Returns those of ``names`` that are neither up nor ended."""
        originals = {id: name for name, id in self._ids.items()}
        try:
            tasks = await tasks_of(self._run.cluster.engine, list(originals))
        except NotFound as error:
            raise BackendError("its temporary services were removed meanwhile.") from error
        # The first task counts: a tool that updates the service must not turn a crash into a success.
        for task in sorted(tasks, key=lambda task: task.created or 0.0, reverse=True):
            self._tasks[originals[task.service_id]] = task
        return sorted(set(names) - self._up() - set(self._ended(names)))

    def _up(self) -> set[str]:
        """Swarm reports a task as running only once it is healthy."""
        return {name for name, task in self._tasks.items() if task.is_up}

    def _ended(self, names: Iterable[str]) -> list[str]:
        return [name for name in names if (task := self._tasks.get(name)) and not task.is_active]

    async def _failure(self, names: Sequence[str]) -> BackendError:
        sentences = []
        for name in names:
            sentences.append(await self._problem(name))
            with contextlib.suppress(BackendError, TimeoutError):
                await self._show_logs(name)
        if others := self._run.state.not_started:
            sentences.append(f"Not started: {listing(others, 8)}. To include one, name each service with --service.")
        return BackendError(" ".join(sentences))

    async def _problem(self, name: str) -> str:
        task = self._tasks.get(name)
        node = self._run.cluster.snapshot.node_name(self._services[name].node)
        error = self._masked([task.error.rstrip(".")])[0] if task else ""
        if task is None or task.is_active:
            return f"{name} did not become healthy on {node} in time ({error or (task.state if task else 'new')})."
        if "unhealthy container" in error:
            return f"{name} failed its health check on {node}."
        if task.state == "complete" or "non-zero exit" in error:
            return f"{name} ended on {node} with {exit_text(task.exit_code or 0)}."
        login = " For a private registry, add --with-registry-auth." if "No such image" in error else ""
        return f"{name} could not run on {node}: {error or task.message}.{login}"

    async def _container(self, name: str) -> object:
        engine = await self._run.cluster.engine_at(self._services[name].node)
        return await inspect(engine, "containers", self._tasks[name].container_id)

    async def _show_logs(self, name: str) -> None:
        task = self._tasks.get(name)
        if task is None or not task.container_id:
            return
        engine = await self._run.cluster.engine_at(task.node_id)
        options = LogOptions(follow=False, tail=10 * _LINES)  # enough to see where a private key begins
        async with asyncio.timeout(STEADY), engine.logs(Key(Kind.CONTAINER, task.container_id), options) as batches:
            self._show(name, [line.text async for batch in batches for line in batch.lines])
        if probes := nested(await self._container(name), "State", "Health", "Log"):
            self._show(f"{name} health check", probes[-1]["Output"].splitlines() if probes[-1]["ExitCode"] else ())

    def _show(self, source: str, lines: Iterable[str]) -> None:
        for line in [line for line in self._masked(lines) if line.strip()][-_LINES:]:
            self._run.warn(f"{source} | {shortened(line, _LINE_LENGTH)}")

    def _masked(self, lines: Iterable[str]) -> list[str]:
        redact = line_redactor()
        return [redact(self._secrets.text(line)) for line in lines]


def _independent(services: Sequence[TrialService]) -> Sequence[TrialService]:
    """Returns those that wait for none of the others; all, if they depend on each other."""
    names = {service.original for service in services}
    return [service for service in services if names.isdisjoint(service.after)] or services
