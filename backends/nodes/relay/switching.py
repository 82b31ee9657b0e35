"""A connection to a node that uses SSH if possible, and falls back to dnet-tui's relay service if that is allowed."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from msgspec.structs import replace

from backends.model import EngineInfo, Node, Snapshot
from backends.model.access.relay_service import RelayStatus, Route
from backends.model.access.status import NodeAccessStatus
from backends.model.api import (
    Capability,
    Completed,
    EngineStream,
    ExecRequest,
    ExecSession,
    LinkListener,
    NodeLink,
    StreamUse,
    TcpPipe,
)
from backends.nodes.relay.planning import RelayFailed, RouteFailed
from backends.nodes.relay.race import first_route
from backends.util.errors import BackendError, Disconnected, Unreachable

if TYPE_CHECKING:
    from backends.nodes.relay.link import RelayNodeLink

#: Initial and maximum delay in seconds before retrying a relay task that failed. Each attempt creates a service.
_FIRST_WAIT, _MAX_WAIT = 2.0, 120.0
#: Initial delay if the node has never reached the manager. The likely cause, a firewall, rarely changes, and doctor may
#: be running its own tasks on the node.
_FIREWALL_WAIT = 20.0


class Relays(Protocol):
    """Interface for starting dnet-tui's relay service.

    ``RelayProvider`` implements this interface.
    """

    def covers(self, node_id: str) -> bool:
        """Returns whether the user has allowed dnet-tui's relay service on a node."""

    async def image_for(self, node_id: str) -> str:
        """Returns the image with which dnet-tui's relay service should run on a node. Raises ``BackendError``."""

    async def connect(
        self, node_id: str, image: str, route: Route, on_stall: Callable[[], None]
    ) -> tuple[RelayNodeLink, RelayStatus]:
        """Starts dnet-tui's relay service on a node, and connects to the node through it. Raises ``BackendError``.

        ``route`` is the network over which the node should reach the manager. ``on_stall`` is called if the service's
        task is running but cannot reach the manager right away.
        """


class SwitchingLink(NodeLink):
    """A connection to a node that uses either SSH or dnet-tui's relay service.

    SSH is the default. The relay service takes over if the user has allowed it and SSH fails, or if the user chooses
    it.

    If the relay service fails to start, an SSH login is attempted again. The user can then still answer SSH prompts or
    fix the login. This object also receives the SSH connection's status callbacks (``LinkListener``).
    """

    access_status: NodeAccessStatus

    def __init__(
        self, node: Node, cluster: LinkListener, relays: Relays, ssh: Callable[[Node, LinkListener], NodeLink]
    ) -> None:
        self._node_id, self._cluster, self._relays = node.id, cluster, relays
        self._ssh = ssh(node, self)
        self._login: asyncio.Task[None] | None = None
        self._relay: RelayNodeLink | None = None
        self._status: RelayStatus | None = None
        self._failure: BackendError | None = None
        self._has_no_route = self._has_connected = False
        self._chosen = False
        """True if the relay service should be used regardless of the state of the SSH connection."""
        self._routes = tuple(Route)
        self._retry_at, self._wait = 0.0, _FIRST_WAIT
        """The earliest time for the next attempt to start the relay task, and the backoff delay if that one fails.

        The time is infinite if only the user can trigger a retry.
        """
        self._changed, self._opening = asyncio.Event(), asyncio.Lock()
        self._closed = False
        self._update()

    # -- for the provider -------------------------------------------------------------------------------

    def choose_swarm(self) -> None:
        """Makes this connection use dnet-tui's relay service instead of SSH.

        An ``open`` call that is still waiting for SSH switches over too.
        """
        self._chosen = True
        if not self._is_relayed:
            self._show(RelayStatus())
        self.retry_now()

    def retry_now(self) -> None:
        """Lets dnet-tui retry starting its relay service on this node at once, by resetting the backoff delay."""
        self._retry_at, self._wait = 0.0, _FIRST_WAIT
        self._changed.set()

    @property
    def is_waiting(self) -> bool:
        """True if dnet-tui's relay service is not connected to this node, and an automatic retry is scheduled."""
        return not self._is_relayed and 0 < self._retry_at < math.inf

    @property
    def has_no_route(self) -> bool:
        """True if dnet-tui's relay service failed on this node because its task could not reach the manager.

        Both the host network and the overlay network were tried. The value stays true while a retry is in progress.
        """
        return self._has_no_route

    # -- LinkListener -----------------------------------------------------------------------------------

    @property
    def snapshot(self) -> Snapshot:
        return self._cluster.snapshot

    def on_access_change(self) -> None:
        self._update()
        self._changed.set()
        self._cluster.on_access_change()

    def feed_retry(self, node_id: str) -> None:
        self._cluster.feed_retry(node_id)

    # -- NodeLink ---------------------------------------------------------------------------------------

    async def open(self) -> None:
        async with self._opening:  # a request that lost its response may be reconnecting at the same time
            await self._open()
        if self._closed:
            await self.close()
            raise Disconnected("The connection to the node has been closed.")

    async def dial(self, use: StreamUse = StreamUse.SHORT) -> EngineStream:
        return await self._link.dial(use)

    def lacks(self, capability: Capability, engine: EngineInfo | None = None) -> Unreachable | None:
        return self._link.lacks(capability, engine)

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        return await self._link.run(command, limit=limit)

    async def shell(self, request: ExecRequest) -> ExecSession:
        return await self._link.shell(request)

    async def bulk_pipe(self, command: str) -> TcpPipe:
        return await self._link.bulk_pipe(command)

    async def connect(self, host: str, port: int) -> TcpPipe:
        return await self._link.connect(host, port)

    async def allow(self) -> None:
        if not self._is_relayed:
            await self._ssh.allow()
            self.retry_now()

    async def close(self) -> None:
        self._closed = True
        self._changed.set()
        await self._close_ssh()
        if self._relay is not None:
            await self._relay.close()
        self._status = None
        self._update()

    # -- internals --------------------------------------------------------------------------------------

    @property
    def _link(self) -> NodeLink:
        return self._relay or self._ssh

    @property
    def _is_relayed(self) -> bool:
        return self._relay is not None and self._relay.is_up

    async def _open(self) -> None:
        while not (self._is_relayed or self._closed):
            if self._relay is not None:
                relay, self._relay = self._relay, None
                self._show(RelayStatus() if self._relays.covers(self._node_id) else None)
                await relay.close()
            if self._seconds_until_start() == 0:
                await self._start_relay()
            elif self._login is None:
                self._login = asyncio.create_task(self._ssh.open(), name=f"open {self._ssh.endpoint}")
                self._login.add_done_callback(lambda _: self._changed.set())
            elif not self._login.done():
                self._changed.clear()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(self._seconds_until_start()):
                        await self._changed.wait()
            else:
                login, self._login = self._login, None
                if (error := login.exception()) is not None:
                    raise (self._failure or error).with_traceback(None)
                self._chosen, self._retry_at = False, 0.0
                self._show(None)
                return

    def _seconds_until_start(self) -> float | None:
        """Returns the seconds to wait before starting dnet-tui's relay service on this node.

        Returns ``None`` if the relay service is not needed, is not allowed, or has failed permanently.
        """
        ssh = self._ssh.access_status
        is_needed = self._chosen or (ssh is not None and ssh.obstacle is not None)
        if not is_needed or not self._relays.covers(self._node_id) or self._retry_at == math.inf:
            return None
        return max(0.0, self._retry_at - asyncio.get_running_loop().time())

    async def _start_relay(self) -> None:
        try:
            if self._failure is None:
                self._show(RelayStatus())
            image = await self._relays.image_for(self._node_id)
            if self._failure is None:  # a retry must not close an SSH prompt that the user is answering
                await self._close_ssh()
            await self._try_routes(image)
            await self._close_ssh()
        except BackendError as error:
            known = error if isinstance(error, RelayFailed) else None
            if isinstance(error, RouteFailed) and not self._has_connected:
                self._wait = max(self._wait, _FIREWALL_WAIT)
            self._back_off(permanently=known is not None and known.lasting)
            self._show(RelayStatus("failed", reason=known.reason if known else "could not be reached"), error)
            raise

    async def _try_routes(self, image: str) -> None:
        async def attempt(route: Route, on_stall: Callable[[], None]) -> tuple[RelayNodeLink, RelayStatus]:
            self._show(RelayStatus(route=route, image=image))
            return await self._relays.connect(self._node_id, image, route, on_stall)

        relay, status = await first_route(self._routes, attempt, lambda loser: loser[0].abort())
        self._relay = relay
        self._routes = tuple(sorted(Route, key=lambda route: route is not status.route))
        self._chosen = self._has_connected = True
        # If the connection breaks immediately, wait before retrying, so that services are not created in a tight loop.
        self._retry_at, self._wait = asyncio.get_running_loop().time() + _FIRST_WAIT, _FIRST_WAIT
        self._show(status)

    def _back_off(self, *, permanently: bool = False) -> None:
        self._retry_at = math.inf if permanently else asyncio.get_running_loop().time() + self._wait
        self._wait = min(1.5 * self._wait, _MAX_WAIT)

    async def _close_ssh(self) -> None:
        login, self._login = self._login, None
        if login is not None:
            login.cancel()
            await asyncio.gather(login, return_exceptions=True)
        await self._ssh.close()

    def _show(self, status: RelayStatus | None, failure: BackendError | None = None) -> None:
        self._status, self._failure = status, failure
        if status is None or status.phase != "starting":
            self._has_no_route = isinstance(failure, RouteFailed)
        self.on_access_change()

    def _update(self) -> None:
        link, status = self._link, self._ssh.access_status or NodeAccessStatus()
        if self._status is not None:
            method = "swarm" if self._status.phase == "up" else ""
            status = replace(status, relay=self._status, problem=self._failure, access_method=method, link=None)
            status = replace(status, note="", steps=())
        self.endpoint, self.shared, self.sudo, self.access_status = link.endpoint, link.shared, link.sudo, status
