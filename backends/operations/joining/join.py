"""Joins one machine to the swarm and waits until the managers report it as ready."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from enum import StrEnum

from backends.change.cli.flags import OptionSet
from backends.change.request import redacted_line
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.swarm.requests import SwarmJoin, SwarmLeave
from backends.model import Kind, Network, Node
from backends.model.api import Engine
from backends.model.spec import nested
from backends.nodes.cluster_api import Cluster, JoinTarget
from backends.operations.joining.preflight import join_address
from backends.operations.joining.sender import RemoteChangeSender
from backends.state.feed.clock import Clock, SystemClock
from backends.util.errors import BackendError
from backends.util.quoting import over_ssh

#: Steps of a join, in this order.
STEPS = ("connect", "token", "join", "certificate", "ready", "networks")
#: Timeouts in seconds: for a joined node to become ready, and for its networks to appear.
_READY_TIMEOUT, _NETWORKS_TIMEOUT = 60.0, 8.0
#: Seconds between polls while the engine is still trying to join.
POLL_INTERVAL = 5.0


class JoinPhase(StrEnum):
    RUNNING = "running"
    JOINED = "joined"
    PENDING = "pending"
    """No result yet; the remote engine keeps trying for up to a minute."""
    GAVE_UP = "gave up"
    """The engine has stopped trying; the machine cannot join until the attempt is aborted."""
    REFUSED = "refused"
    ENDED = "ended"
    """The attempt was cancelled."""


@dataclass(frozen=True, slots=True)
class JoinProgress:
    role: str
    phase: JoinPhase = JoinPhase.RUNNING
    done: tuple[str, ...] = ()
    """Names of the join steps (``STEPS``) that are complete, such as ``connect`` and ``token``."""
    started_at: float = 0.0
    """Start time in seconds since the epoch."""
    message: str = ""
    hint: str = ""
    engine_error: str = ""
    """The engine's original error message."""
    node_state: str = ""
    """Swarm state reported by the machine's engine, e.g. ``pending`` or ``active``."""
    polled_at: float = 0.0
    """Time at which ``node_state`` was last polled."""
    node_id: str = ""
    remote: str = ""
    """``host:port`` of the manager to join through."""
    command: str = ""
    """The equivalent ``docker swarm join`` command, without the join token."""

    @property
    def step(self) -> str:
        """Name of the next step in joining this machine to the swarm (see ``STEPS``); empty when done."""
        return next((name for name in STEPS if name not in self.done), "")


@dataclass(slots=True)
class JoinOperation:
    """Joins one machine to the swarm; calls ``on_progress`` after each step."""

    target: JoinTarget
    cluster: Cluster
    sender: RemoteChangeSender
    on_progress: Callable[[JoinProgress], None]
    advertise: str = ""
    """Address to advertise to other nodes; if empty, the engine chooses one."""
    clock: Clock = field(default_factory=SystemClock)
    progress: JoinProgress = field(default_factory=lambda: JoinProgress("worker"))

    def _update(self, *, done: str = "", **values: object) -> None:
        steps = (*self.progress.done, done) if done and done not in self.progress.done else self.progress.done
        self.progress = replace(self.progress, done=steps, **values)  # type: ignore[arg-type]
        self.on_progress(self.progress)

    async def run(self, role: str) -> JoinProgress:
        """Joins the machine to the swarm as a ``worker`` or ``manager``. Failures are reported in the result.

        Raises ``ReadOnly`` in read-only mode. Raises ``OSError`` if dnet-tui cannot write to its journal. In both
        cases, the join request has not been sent.
        """
        self.progress = JoinProgress(role, started_at=self.clock.time())
        self._update(done="connect")
        remote = join_address(self.cluster.snapshot)
        try:
            token = await _token(self.cluster.engine, role)
        except BackendError as error:
            self._enter(JoinPhase.REFUSED, str(error), error.hint, error.original)
            return self.progress
        self._update(done="token")
        if not remote:
            message = "The advertise address of this manager is unknown."
            self._enter(JoinPhase.REFUSED, message, "It is set with docker swarm init --advertise-addr.")
            return self.progress
        request = join_request(remote, token, self.advertise)
        where = self.target.login
        self._update(remote=remote, command=over_ssh([where], redacted_line(request)))
        outcome = await self.sender.send(request, self.target.engine, where)
        engine_error = outcome.error.original if outcome.error is not None else ""
        if outcome.state is OutcomeState.DONE:
            self._update(done="join")
            await self.follow()
        elif outcome.state is OutcomeState.UNKNOWN:
            self._enter(JoinPhase.PENDING, outcome.message, outcome.hint, engine_error, done="join")
        else:
            self._enter(JoinPhase.REFUSED, outcome.message, outcome.hint, engine_error)
        return self.progress

    def _enter(self, phase: JoinPhase, message: str, hint: str = "", engine_error: str = "", done: str = "") -> None:
        """Moves the join to a new phase. Replaces the previous phase's message, hint and error.

        ``done`` is the name of a step to mark as completed, if any.
        """
        self._update(done=done, phase=phase, message=message, hint=hint, engine_error=engine_error)

    async def follow(self) -> None:
        """Waits until a node that has joined is ready and has its networks. Updates ``progress`` along the way.

        If the machine has not joined the swarm yet, returns without waiting.
        """
        if not await self.poll():
            return
        node = await self._ready(self.progress.node_id)
        if node is None:
            message = f"It has joined, but is not ready after {_READY_TIMEOUT:g} s."
            self._update(phase=JoinPhase.JOINED, message=message, hint="See the Nodes view for the reason.")
            return
        self._update(done="ready")
        if await self._networks():
            self._update(done="networks")
        took = self.clock.time() - self.progress.started_at
        self._enter(JoinPhase.JOINED, f"{node.name} is ready as a {node.role}, in {took:.1f} s.")

    async def poll(self) -> bool:
        """Asks the joining machine's engine for its swarm state, and returns whether the machine has joined."""
        try:
            member = (await self.target.engine.info()).swarm
        except BackendError as error:
            self._update(node_state="", polled_at=self.clock.time(), message=f"Its engine does not respond: {error}")
            return False
        self._update(node_state=member.state, polled_at=self.clock.time(), node_id=member.node_id)
        if member.state != "active":
            if member.state in ("", "inactive"):
                self._update(
                    phase=JoinPhase.ENDED, message="The join attempt has ended; the engine is standalone.", hint=""
                )
            elif member.state == "error":
                message = f"{self.target.login} has not joined, and its engine has stopped trying."
                self._enter(JoinPhase.GAVE_UP, message, engine_error=member.error)
            elif self.progress.phase is JoinPhase.RUNNING:
                self._update(phase=JoinPhase.PENDING, message=member.error or "It is still trying to join the swarm.")
            return False
        self._update(done="certificate", phase=JoinPhase.RUNNING)
        return True

    async def _ready(self, node_id: str) -> Node | None:
        """Waits until the managers report the node as ready; returns ``None`` on timeout."""
        changed = asyncio.Event()
        unsubscribe = self.cluster.subscribe(lambda _: changed.set())
        try:
            async with asyncio.timeout(_READY_TIMEOUT):
                while True:
                    changed.clear()
                    node = self.cluster.snapshot.nodes.get(node_id)
                    if node is not None and node.state == "ready":
                        return node
                    await changed.wait()
        except TimeoutError:
            return None
        finally:
            unsubscribe()

    async def _networks(self) -> bool:
        """Waits for ``ingress`` and ``docker_gwbridge`` to appear on the new node; returns whether they did."""
        deadline = self.clock.monotonic() + _NETWORKS_TIMEOUT
        while True:
            try:
                networks = await self.target.engine.list(Kind.NETWORK)
            except BackendError:
                return False
            if {"ingress", "docker_gwbridge"} <= {net.name for net in networks if isinstance(net, Network)}:
                return True
            if self.clock.monotonic() > deadline:
                return False
            await self.clock.sleep(0.3)

    async def abort(self) -> Outcome:
        """Aborts a join that is still in progress, returning the engine to standalone mode."""
        leave = SwarmLeave(options=OptionSet((("force", ("true",)),)))
        outcome = await self.sender.send(leave, self.target.engine, self.target.login)
        if outcome.state is OutcomeState.DONE:
            self._enter(JoinPhase.ENDED, "The join was aborted; the engine is standalone.")
        else:
            self._update(message=outcome.message, hint=outcome.hint)
        return outcome


def join_request(remote: str, token: str, advertise: str = "") -> SwarmJoin:
    """Returns a ``docker swarm join`` request for joining through the manager at ``remote`` (``host:port``)."""
    items = [("token", (token,))]
    if advertise:
        items.append(("advertise-addr", (advertise,)))
    return SwarmJoin(remote=remote, options=OptionSet(tuple(items)))


async def _token(engine: Engine, role: str) -> str:
    token = nested(await engine.call("GET", "/swarm"), "JoinTokens", role.capitalize())
    if not isinstance(token, str) or not token:
        raise BackendError(f"The swarm returned no join token for a {role}.")
    return token
