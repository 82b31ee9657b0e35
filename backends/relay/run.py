"""One run of the relay service: a key, the hubs on one manager, and a service for each node. It ends with its main hub."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from typing import Any, NamedTuple, TypeVar

import asyncssh
from asyncssh import SSHClientConnection, SSHKey

from backends.access.swarm_link import Route
from backends.api import Engine, Json, LogOptions
from backends.change.spec import as_object, nested
from backends.errors import ApiError, BackendError, Disconnected, NotFound
from backends.model import Key, Kind, Node, SwarmMembership
from backends.model.relay import HUB_LABEL, NAME_PREFIX, RUN_LABEL, USER_LABEL
from backends.relay import leftovers, planning, specs
from backends.relay.hub import Hub
from backends.relay.planning import RelayFailed, RouteFailed
from backends.ssh.config import local_user

_T = TypeVar("_T")
#: Seconds after which a task that has not reached the hub counts as stalled. An overlay first learns its peers.
_STALL_SECONDS = {Route.HOST: 0.2, Route.OVERLAY: 3.0}
#: Seconds that a task may take to start, including a pull, and seconds between checks of its state.
_START_TIMEOUT, _POLL_INTERVAL = 90.0, 0.3
#: Seconds for the login at a task that is running, including its attempts to reach the hub.
_LOGIN_TIMEOUT = 24.0
_MAX_STARTING, _SUBNET_CHECKS = 32, 50


class StartedService(NamedTuple):
    """A relay service."""

    id: str
    name: str


class _Rendezvous(NamedTuple):
    """Where the tasks on one network find their hub."""

    hub: Hub
    network: str
    address: str


class RelayRun:
    """Creates hubs and services on demand. Its methods raise ``BackendError``."""

    def __init__(self, engine: Engine, manager: SwarmMembership) -> None:
        self.engine, self.manager = engine, manager
        self.id = secrets.token_hex(4)
        self.key = asyncssh.generate_private_key("ecdsa-sha2-nistp256")
        """The only key that hubs and tasks accept. It never leaves this process."""
        self.labels = {RUN_LABEL: self.id, HUB_LABEL: manager.node_id, USER_LABEL: local_user()}
        self._numbers = itertools.count(1)
        self._shared: dict[str, asyncio.Task[Any]] = {}
        """What the nodes share: hubs, the overlay, each route's ``_Rendezvous``, and each architecture's config."""
        self._hubs: list[Hub] = []
        """The main hub comes first."""
        self._tasks: set[asyncio.Task[Any]] = set()
        self._starting = {route: asyncio.Semaphore(_MAX_STARTING) for route in Route}
        self._closed = False

    @property
    def has_ended(self) -> bool:
        return self._closed or any(not hub.is_up for hub in self._hubs)

    def new_name(self) -> str:
        return f"{NAME_PREFIX}{self.id}-{next(self._numbers)}"

    async def connect(
        self, node: Node, image: str, route: Route, on_stall: Callable[[], None]
    ) -> tuple[StartedService, SSHClientConnection, dict[str, str]]:
        """Starts a task on a node, and logs in to it. The service is removed when the connection ends.

        Also returns the labels for containers that are started through the task, which removes what is left of them.
        ``on_stall`` is called if the task runs, but does not reach the hub at once.
        """
        place, _ = await asyncio.gather(self._once(route, lambda: self._prepare(route)), self._entry(node))
        # The caller's name is random, so that a stranger cannot even make us attempt a login.
        token, public = secrets.token_hex(16), self.key.export_public_key().decode().strip()
        owner = f"{self.id}-{secrets.token_hex(4)}"  # an ending task must spare the containers of its successor
        host_key: asyncio.Future[SSHKey] = asyncio.get_running_loop().create_future()
        async with contextlib.AsyncExitStack() as stack:
            async with (
                self._starting[route],
                place.hub.listen(place.address) as port,
                place.hub.expect(token, host_key) as login,
            ):
                stall = str(_STALL_SECONDS[route])
                command = specs.command(
                    specs.TASK, public, place.address, str(port), token, stall, f"{RUN_LABEL}={owner}"
                )
                service = await stack.enter_async_context(self.service(node, image, command, place.network))
                await self._watch(service, login, host_key, on_stall)
            self.spawn(self._hold(login.result(), stack.pop_all()))
        return service, login.result(), {**self.labels, RUN_LABEL: owner}

    @contextlib.asynccontextmanager
    async def service(
        self, node: Node, image: str, command: Sequence[str], network: str = "host"
    ) -> AsyncIterator[StartedService]:
        """Runs a ``specs.command`` once on a node. Its service is removed, in the background, at the end."""
        config, name = await self._entry(node), self.new_name()
        spec = specs.service(name, self.labels, node=node, image=image, network=network, config=config, args=command)
        creating = self.spawn(self._create("services", spec))
        try:
            yield StartedService(await asyncio.shield(creating), name)
        except ApiError as error:
            if "config not found" in error.original:  # somebody has removed it; the next try creates another
                self._shared.pop(node.architecture, None)
            raise
        finally:
            self.spawn(self._remove(name, creating))

    async def output(self, service: StartedService) -> AsyncIterator[str]:
        """Yields the lines that a service's task prints.

        They travel over the swarm's own TLS, and the manager checks that they come from the task's node.
        """
        async with self.engine.logs(Key(Kind.SERVICE, service.id), LogOptions(tail=None)) as batches:
            async for batch in batches:
                for line in batch.lines:
                    yield line.text

    def spawn(self, work: Coroutine[Any, Any, _T]) -> asyncio.Task[_T]:
        """Runs ``work`` in the background. Its error is dropped, unless somebody awaits it."""
        task = asyncio.create_task(work, name=f"relay {self.id}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: task.cancelled() or task.exception())  # its waiters may have left
        return task

    def disconnect(self) -> None:
        """Ends the run: its tasks exit, and the main hub removes everything."""
        self._closed = True
        for hub in self._hubs:
            hub.close()

    async def settle(self) -> None:
        """Waits, after ``disconnect``, until nothing is being created any more."""
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def wait_for_hubs(self) -> None:
        """Waits, after ``disconnect``, until the hub containers are gone."""
        for hub in self._hubs:
            with contextlib.suppress(NotFound):
                path = f"/containers/{hub.container_id}/wait"
                await self.engine.call("POST", path, params={"condition": "removed"}, timeout=15.0)

    # -- what the nodes share ---------------------------------------------------------------------------

    async def _once(self, key: str, create: Callable[[], Coroutine[Any, Any, _T]]) -> _T:
        """Returns the result of ``create``, which all callers share. It is called again only after a failure."""
        self._raise_if_ended()
        task = self._shared.get(key)
        if task is None or (task.done() and task.exception()):
            task = self._shared[key] = self.spawn(create())
        await asyncio.wait([task])
        self._raise_if_ended()
        result: _T = task.result()
        return result

    async def _main_hub(self) -> Hub:
        name = f"{NAME_PREFIX}{self.id}"
        return await self._once("hub", lambda: self._start_hub(name, removes=f"{RUN_LABEL}={self.id}"))

    async def _start_hub(self, name: str, **options: Any) -> Hub:
        self._hubs.append(hub := await Hub.start(self.engine, self.key, name, self.labels, **options))
        if self._closed:
            hub.close()
        return hub

    async def _entry(self, node: Node) -> tuple[str, str]:
        async def create() -> tuple[str, str]:
            name = self.new_name()
            return await self._create("configs", specs.entry_config(name, self.labels, node.architecture)), name

        return await self._once(node.architecture, create)

    async def _prepare(self, route: Route) -> _Rendezvous:
        hub = await self._main_hub()
        if route is Route.HOST:
            return _Rendezvous(hub, "host", self.manager.node_addr)
        try:
            network = await self._once(
                "network", lambda: self._create("networks", specs.overlay(self.new_name(), self.labels))
            )
            await self._wait_for_subnet(network)
            options = {"network": network, "main_hub_id": hub.container_id}
            hub = await self._once("overlay hub", lambda: self._start_hub(self.new_name(), **options))
            inspected = await self.engine.inspect(Key(Kind.CONTAINER, hub.container_id))
        except ApiError as error:
            raise RouteFailed(str(error)) from error
        endpoints = as_object(nested(inspected, "NetworkSettings", "Networks")).values()
        if not (address := next((one.get("IPAddress") for one in endpoints), "")):
            raise RouteFailed("the hub has no address on the overlay")
        return _Rendezvous(hub, network, address)

    async def _wait_for_subnet(self, network: str) -> None:
        """The engine accepts a network for which it has no subnet. A container on it would wait in vain."""
        for _ in range(_SUBNET_CHECKS):
            with contextlib.suppress(NotFound):  # Docker 29 does not find it until it has one
                if nested(await self.engine.inspect(Key(Kind.NETWORK, network)), "IPAM", "Config"):
                    return
            await asyncio.sleep(0.1)
        hint = "Remove an unused overlay network, or use SSH."
        raise RouteFailed("the swarm's address pool has no free subnet for the overlay", hint)

    async def _create(self, collection: str, spec: Json) -> str:
        await self._main_hub()  # nothing is created that the hub would not remove
        created = as_object(await self.engine.call("POST", f"/{collection}/create", body=spec))
        return str(created.get("ID") or created["Id"])

    # -- one node's service -----------------------------------------------------------------------------

    async def _watch(
        self,
        service: StartedService,
        login: asyncio.Future[Any],
        host_key: asyncio.Future[SSHKey],
        on_stall: Callable[[], None],
    ) -> None:
        """Reads the task's host key, and waits for ``login``."""
        loop, last_line = asyncio.get_running_loop(), ""

        async def read_log() -> None:
            nonlocal last_line
            while True:
                with contextlib.suppress(BackendError, asyncssh.KeyImportError):
                    async for line in self.output(service):
                        if line == specs.STALLED:
                            on_stall()
                        elif not line.startswith(specs.HOST_KEY):
                            last_line = line[:200]
                        elif not host_key.done():
                            host_key.set_result(asyncssh.import_public_key(line.removeprefix(specs.HOST_KEY)))
                await asyncio.sleep(_POLL_INTERVAL)

        reader, deadline, state = asyncio.create_task(read_log()), loop.time() + _START_TIMEOUT, "new"
        try:
            while not (await asyncio.wait([login], timeout=_POLL_INTERVAL))[0]:
                self._raise_if_ended()
                for task in await leftovers.tasks_of(self.engine, [service.id]):
                    if not login.done() and (failure := planning.task_failure(task, last_line)):
                        raise failure
                    if task.state == "running":
                        deadline = min(deadline, loop.time() + _LOGIN_TIMEOUT)
                    state = f"{task.state} {task.error}".strip()
                if loop.time() > deadline and not login.done():
                    if host_key.done():
                        raise RouteFailed("the login timed out")
                    if state.startswith("new"):
                        raise RouteFailed("the overlay has no free address")
                    hint = "Check that docker service logs works for this node."
                    raise RelayFailed("did not send its host key", hint, detail=f"its task is {state}")
        finally:
            reader.cancel()

    async def _hold(self, connection: SSHClientConnection, service: contextlib.AsyncExitStack) -> None:
        async with service:
            await connection.wait_closed()

    async def _remove(self, name: str, creating: Awaitable[str]) -> None:
        with contextlib.suppress(BackendError):
            await creating
        # By name: it may exist although the response to its creation was lost.
        while not self.has_ended:
            try:
                with contextlib.suppress(NotFound):
                    await self.engine.call("DELETE", f"/services/{name}")
                return
            except BackendError:
                await asyncio.sleep(1.0)

    def _raise_if_ended(self) -> None:
        if self.has_ended:
            raise Disconnected("The relay service's hub container has stopped.")
