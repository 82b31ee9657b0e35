"""Starts and stops dnet-tui's relay service.

The relay service consists of an SSH key, a temporary swarm service for each node, and relay containers (hubs) on a
manager. Each node's task connects to a hub. Everything is removed when the first hub stops.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import secrets
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator, Sequence
from typing import Any, NamedTuple

import asyncssh
from asyncssh import SSHClientConnection, SSHKey

from backends.model import Key, Kind, Node, SwarmMembership
from backends.model.access.relay_service import Route
from backends.model.api import Engine, Json, LogOptions
from backends.model.relay import HUB_LABEL, NAME_PREFIX, RUN_LABEL, USER_LABEL
from backends.model.spec import as_object, nested
from backends.nodes.relay import leftovers, planning, specs
from backends.nodes.relay.hub import Hub
from backends.nodes.relay.planning import DirectoryMissing, RelayFailed, RouteFailed
from backends.nodes.ssh.config import local_user
from backends.util.errors import ApiError, BackendError, Disconnected, NotFound

#: Seconds after which a relay task that has not reached the manager counts as stalled. A new overlay network takes
#: longer, because it must discover its peers first.
_STALL_SECONDS = {Route.HOST: 0.2, Route.OVERLAY: 3.0}
#: Seconds that a task may take to start, including a pull, and seconds between checks of its state.
_START_TIMEOUT, _POLL_INTERVAL = 90.0, 0.3
#: Timeout in seconds for logging in to a running relay task, including the task's attempts to reach the manager.
_LOGIN_TIMEOUT = 24.0
_MAX_STARTING, _SUBNET_CHECKS = 32, 50


class StartedService(NamedTuple):
    """The ID and name of a temporary swarm service that dnet-tui has created."""

    id: str
    name: str


class _Rendezvous(NamedTuple):
    """The place on the manager to which relay tasks connect.

    ``hub`` is the container that accepts their connections. ``address`` is its IP address on ``network``.
    """

    hub: Hub
    network: str
    address: str


class RelayRun:
    """One run of dnet-tui's relay service.

    Creates a temporary swarm service for each node, on demand. Also creates the relay containers (hubs). The methods
    raise ``BackendError``.
    """

    def __init__(self, engine: Engine, manager: SwarmMembership) -> None:
        self.engine, self.manager = engine, manager
        self.id = secrets.token_hex(4)
        self.key = asyncssh.generate_private_key("ecdsa-sha2-nistp256")
        """The only SSH key that the relay's containers and tasks accept. The private key never leaves this process."""
        self.labels = {RUN_LABEL: self.id, HUB_LABEL: manager.node_id, USER_LABEL: local_user()}
        self._numbers = itertools.count(1)
        self._shared: dict[str, asyncio.Task[Any]] = {}
        """The asyncio tasks that create resources shared by all nodes, by resource name.

        The resources are the relay containers, the overlay network, a ``_Rendezvous`` per network, and a swarm config
        per CPU architecture.
        """
        self._hubs: list[Hub] = []
        """The relay containers on the manager. The first one removes the relay's swarm objects when it exits."""
        self._tasks: set[asyncio.Task[Any]] = set()
        self._starting = {route: asyncio.Semaphore(_MAX_STARTING) for route in Route}
        self._closed = False
        self._absent: defaultdict[str, set[str]] = defaultdict(set)
        """The program directories that each node turned out to lack, by node ID."""

    @property
    def has_ended(self) -> bool:
        return self._closed or any(not hub.is_up for hub in self._hubs)

    def new_name(self) -> str:
        return f"{NAME_PREFIX}{self.id}-{next(self._numbers)}"

    async def connect(
        self, node: Node, image: str, route: Route, on_stall: Callable[[], None]
    ) -> tuple[StartedService, SSHClientConnection, dict[str, str]]:
        """Starts a temporary swarm service on a node, and logs in to the sshd in the service's task.

        Returns (service, SSH connection, container labels). The service is removed when the connection ends.

        Put the labels on every container that is created through this connection. When the task exits, it removes any
        labelled container that was never started.

        ``on_stall`` is called if the task is running but cannot reach the manager right away.
        """
        while True:
            with self.noting_absent(node):
                return await self._connect(node, image, route, on_stall)

    @contextlib.contextmanager
    def noting_absent(self, node: Node) -> Iterator[None]:
        """Suppresses a new ``DirectoryMissing``. The node's later tasks do not mount that directory, so try again.

        Only a rejected task reveals that a node lacks a directory such as ``/lib64``.
        """
        known = set(self._absent[node.id])
        try:
            yield
        except DirectoryMissing as error:
            if error.directory in known:
                raise
            self._absent[node.id].add(error.directory)

    async def _connect(
        self, node: Node, image: str, route: Route, on_stall: Callable[[], None]
    ) -> tuple[StartedService, SSHClientConnection, dict[str, str]]:
        rendezvous, _ = await asyncio.gather(self._once(route, lambda: self._prepare(route)), self._entry(node))
        # The task identifies itself with a random token, so that no other client can even trigger a login attempt.
        token, public = secrets.token_hex(16), self.key.export_public_key().decode().strip()
        owner = f"{self.id}-{secrets.token_hex(4)}"  # unique, so that a task never removes its successor's containers
        host_key: asyncio.Future[SSHKey] = asyncio.get_running_loop().create_future()
        async with contextlib.AsyncExitStack() as stack:
            async with (
                self._starting[route],
                rendezvous.hub.listen(rendezvous.address) as port,
                rendezvous.hub.expect(token, host_key) as login,
            ):
                stall = str(_STALL_SECONDS[route])
                command = specs.command(
                    specs.TASK, public, rendezvous.address, str(port), token, stall, f"{RUN_LABEL}={owner}"
                )
                service = await stack.enter_async_context(self.service(node, image, command, rendezvous.network))
                await self._watch(service, login, host_key, on_stall)
            self.spawn(self._hold(login.result(), stack.pop_all()))
        return service, login.result(), {**self.labels, RUN_LABEL: owner}

    @contextlib.asynccontextmanager
    async def service(
        self, node: Node, image: str, command: Sequence[str], network: str = "host"
    ) -> AsyncIterator[StartedService]:
        """Creates a temporary swarm service that runs ``command`` (from ``specs.command``) once on ``node``.

        The service is removed in the background when the ``with`` block ends.
        """
        config, name, absent = await self._entry(node), self.new_name(), self._absent[node.id]
        spec = specs.service(
            name, self.labels, node=node, image=image, network=network, config=config, args=command, absent=absent
        )
        creating = self.spawn(self._create("services", spec))
        try:
            yield StartedService(await asyncio.shield(creating), name)
        except ApiError as error:
            if "config not found" in error.original:  # someone removed the config; the next try recreates it
                self._shared.pop(node.architecture, None)
            raise
        finally:
            self.spawn(self._remove(name, creating))

    async def output(self, service: StartedService) -> AsyncIterator[str]:
        """Yields the log lines of a service's task.

        No other machine can forge these lines. They travel over the swarm's mutual TLS, and the manager checks that
        they come from the task's node.
        """
        async with self.engine.logs(Key(Kind.SERVICE, service.id), LogOptions(tail=None)) as batches:
            async for batch in batches:
                for line in batch.lines:
                    yield line.text

    def spawn[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Runs ``work`` as a background task. Its exception is ignored unless the task is awaited."""
        task = asyncio.create_task(work, name=f"relay {self.id}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: task.cancelled() or task.exception())  # mark the exception as retrieved
        return task

    def disconnect(self) -> None:
        """Stops dnet-tui's relay service by closing the connections to the relay containers.

        The tasks on the nodes then exit. A relay container removes the swarm objects that were created for the relay.
        """
        self._closed = True
        for hub in self._hubs:
            hub.close()

    async def settle(self) -> None:
        """Waits for this object's background asyncio tasks to finish. Call ``disconnect`` first.

        Such a task may still be creating a swarm object. Once this returns, no new objects appear, so the caller can
        clean up.
        """
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def wait_for_hubs(self) -> None:
        """Waits until Docker has removed the relay containers on the manager. Call ``disconnect`` first."""
        for hub in self._hubs:
            with contextlib.suppress(NotFound):
                path = f"/containers/{hub.container_id}/wait"
                await self.engine.call("POST", path, params={"condition": "removed"}, timeout=15.0)

    # -- what the nodes share ---------------------------------------------------------------------------

    async def _once[T](self, key: str, create: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Calls ``create`` once per ``key``, and returns the same result to all callers. A failure is not cached."""
        self._raise_if_ended()
        task = self._shared.get(key)
        if task is None or (task.done() and task.exception()):
            task = self._shared[key] = self.spawn(create())
        await asyncio.wait([task])
        self._raise_if_ended()
        result: T = task.result()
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
        if not (address := next((endpoint.get("IPAddress") for endpoint in endpoints), "")):
            raise RouteFailed("the relay container on the manager got no IP address on its overlay network")
        return _Rendezvous(hub, network, address)

    async def _wait_for_subnet(self, network: str) -> None:
        """Waits until the swarm has assigned a subnet to a new overlay network. Raises ``RouteFailed`` on timeout.

        Docker creates the network even if its address pool is exhausted, but a container on it would then never start.
        """
        for _ in range(_SUBNET_CHECKS):
            with contextlib.suppress(NotFound):  # Docker 29 returns 404 until the network has a subnet
                if nested(await self.engine.inspect(Key(Kind.NETWORK, network)), "IPAM", "Config"):
                    return
            await asyncio.sleep(0.1)
        hint = "Remove an unused overlay network, or use SSH."
        raise RouteFailed("the swarm's address pool has no free subnet for the relay's overlay network", hint)

    async def _create(self, collection: str, spec: Json) -> str:
        await self._main_hub()  # start the container that cleans up before creating anything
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
        """Waits until dnet-tui has logged in over SSH to the newly started task of ``service``.

        ``login`` is the future for that login. The task prints its SSH host key to its log; the key becomes the result
        of the future ``host_key``. Raises ``BackendError`` if the task fails or times out.
        """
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
                        raise RouteFailed("the relay's overlay network has no free address")
                    hint = "Check that docker service logs works for this node."
                    raise RelayFailed("did not send its host key", hint, detail=f"the relay task is {state}")
        finally:
            reader.cancel()

    async def _hold(self, connection: SSHClientConnection, service: contextlib.AsyncExitStack) -> None:
        async with service:
            await connection.wait_closed()

    async def _remove(self, name: str, creating: Awaitable[str]) -> None:
        with contextlib.suppress(BackendError):
            await creating
        # Remove the service by name: it may exist even if the response with its ID was lost.
        while not self.has_ended:
            try:
                with contextlib.suppress(NotFound):
                    await self.engine.call("DELETE", f"/services/{name}")
                return
            except BackendError:
                await asyncio.sleep(1.0)

    def _raise_if_ended(self) -> None:
        if self.has_ended:
            raise Disconnected("dnet-tui's relay container on the manager has stopped.")
