"""Join of one machine, watched until the managers report it ready."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from enum import StrEnum

from backends.api import Cluster, Engine
from backends.change.cli.flags import OptionSet
from backends.change.line import redacted_line
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.spec import nested
from backends.change.swarm.requests import SwarmJoin, SwarmLeave
from backends.errors import BackendError
from backends.joining.door import Door
from backends.joining.preflight import join_address
from backends.joining.ways import Guest
from backends.model import Changes, Node
from backends.quoting import over_ssh
from backends.state.feed.clock import Clock, SystemClock

#: Steps of a join, in this order.
STEPS = ("connect", "token", "join", "certificate", "ready", "networks")
#: Limits in seconds: for a joined node to become ready, and for its networks to appear.
_READY, _NETWORKS = 60.0, 8.0
#: Seconds between two checks of an attempt that the engine continues.
LOOK = 5.0


class JoinPhase(StrEnum):
    """State of a join."""

    RUNNING = "running"
    JOINED = "joined"
    PENDING = "pending"
    """No result yet: the engine there keeps trying for up to a minute."""
    GAVE_UP = "gave up"
    """The engine there has stopped trying, but keeps the attempt: it cannot join until that is ended."""
    REFUSED = "refused"
    ENDED = "ended"
    """The attempt was cancelled."""


@dataclass(frozen=True, slots=True)
class JoinProgress:
    """Progress of a join."""

    role: str
    phase: JoinPhase = JoinPhase.RUNNING
    done: tuple[str, ...] = ()
    """Completed steps, of ``STEPS``."""
    began: float = 0.0
    """Seconds since the epoch."""
    sentence: str = ""
    hint: str = ""
    said: str = ""
    """The engine's own words."""
    there: str = ""
    """State of its membership, as its engine reports it: ``pending``, ``active``."""
    asked: float = 0.0
    """Time of that report."""
    node_id: str = ""
    remote: str = ""
    """``host:port`` of the manager at which it joins."""
    command: str = ""
    """Equivalent docker command, without the token."""

    @property
    def step(self) -> str:
        """Current step; empty when all is done."""
        return next((name for name in STEPS if name not in self.done), "")


@dataclass(slots=True)
class Joining:
    """Join of one machine; ``told`` is called after each step."""

    guest: Guest
    cluster: Cluster
    door: Door
    told: Callable[[JoinProgress], None]
    advertise: str = ""
    """Address at which others reach it; empty lets the engine choose."""
    clock: Clock = field(default_factory=SystemClock)
    progress: JoinProgress = field(default_factory=lambda: JoinProgress("worker"))

    def _note(self, *, done: str = "", **values: object) -> None:
        steps = (*self.progress.done, done) if done and done not in self.progress.done else self.progress.done
        self.progress = replace(self.progress, done=steps, **values)  # type: ignore[arg-type]
        self.told(self.progress)

    async def run(self, role: str) -> JoinProgress:
        """Joins as ``worker`` or ``manager``. The progress holds any failure; raises ``ReadOnly`` and ``OSError`` (the
        journal cannot be written) before anything was sent."""
        self.progress = JoinProgress(role, began=self.clock.time())
        self._note(done="connect")
        remote = join_address(self.cluster.snapshot)
        try:
            token = await _token(self.cluster.engine, role)
        except BackendError as error:
            self._refused(str(error), error.hint, error.original)
            return self.progress
        self._note(done="token")
        if not remote:
            self._refused(
                "The address of this manager for other machines is not known.", "docker swarm init --advertise-addr"
            )
            return self.progress
        request = join_request(remote, token, self.advertise)
        where = self.guest.login
        self._note(remote=remote, command=over_ssh([where], redacted_line(request)))
        outcome = await self.door.send(request, self.guest.engine, where)
        await self._sent(outcome)
        return self.progress

    async def _sent(self, outcome: Outcome) -> None:
        said = outcome.error.original if outcome.error is not None else ""
        if outcome.state is OutcomeState.DONE:
            self._note(done="join")
            await self.follow()
        elif outcome.state is OutcomeState.UNKNOWN:
            self._note(done="join", phase=JoinPhase.PENDING, sentence=outcome.sentence, hint=outcome.hint, said=said)
        else:
            self._refused(outcome.sentence, outcome.hint, said)

    def _refused(self, sentence: str, hint: str = "", said: str = "") -> None:
        self._note(phase=JoinPhase.REFUSED, sentence=sentence, hint=hint, said=said)

    async def follow(self) -> None:
        """Watches the join until the node is ready; returns at once for a pending one."""
        if not await self.look():
            return
        node = await self._ready(self.progress.node_id)
        if node is None:
            sentence = f"It has joined, but is not ready after {_READY:g} s."
            self._note(phase=JoinPhase.JOINED, sentence=sentence, hint="Its row in Nodes says why.")
            return
        self._note(done="ready")
        if await self._networks():
            self._note(done="networks")
        took = self.clock.time() - self.progress.began
        self._note(
            phase=JoinPhase.JOINED,
            sentence=f"{node.name} is ready as a {node.role}, in {took:.1f} s.",
            hint="",
            said="",
        )

    async def look(self) -> bool:
        """Asks its engine for the membership; returns whether it is a node."""
        try:
            member = (await self.guest.engine.info()).swarm
        except BackendError as error:
            self._note(there="", asked=self.clock.time(), sentence=f"Its engine does not answer: {error}")
            return False
        self._note(there=member.state, asked=self.clock.time(), node_id=member.node_id)
        if member.state != "active":
            if member.state in ("", "inactive"):
                self._note(phase=JoinPhase.ENDED, sentence="It is a plain engine: the attempt has ended.", hint="")
            elif member.state == "error":
                sentence = f"{self.guest.login} has not joined, and its engine has given up."
                self._note(phase=JoinPhase.GAVE_UP, sentence=sentence, hint="", said=member.error)
            elif self.progress.phase is JoinPhase.RUNNING:
                self._note(
                    phase=JoinPhase.PENDING, sentence=member.error or "It is not in the swarm yet, but still trying."
                )
            return False
        self._note(done="certificate", phase=JoinPhase.RUNNING)
        return True

    async def _ready(self, node_id: str) -> Node | None:
        """Waits until the managers report the node ready; returns ``None`` if they do not in time."""
        heard = asyncio.Event()

        def listen(_: Changes) -> None:
            heard.set()

        end = self.cluster.subscribe(listen)
        try:
            async with asyncio.timeout(_READY):
                while True:
                    heard.clear()
                    node = self.cluster.snapshot.nodes.get(node_id)
                    if node is not None and node.state == "ready":
                        return node
                    await heard.wait()
        except TimeoutError:
            return None
        finally:
            end()

    async def _networks(self) -> bool:
        """Waits for the swarm's own networks; returns whether they have appeared."""
        with_limit = self.clock.monotonic() + _NETWORKS
        while True:
            try:
                found = await self.guest.engine.call("GET", "/networks")
            except BackendError:
                return False
            names = (
                {str(entry.get("Name")) for entry in found if isinstance(entry, dict)}
                if isinstance(found, list)
                else set()
            )
            if {"ingress", "docker_gwbridge"} <= names:
                return True
            if self.clock.monotonic() > with_limit:
                return False
            await self.clock.sleep(0.3)

    async def end(self) -> Outcome:
        """Cancels an attempt that the engine continues: it is a plain engine again."""
        leave = SwarmLeave(options=OptionSet((("force", ("true",)),)))
        outcome = await self.door.send(leave, self.guest.engine, self.guest.login)
        if outcome.state is OutcomeState.DONE:
            self._note(phase=JoinPhase.ENDED, sentence="The attempt was ended: it is a plain engine.", hint="", said="")
        else:
            self._note(sentence=outcome.sentence, hint=outcome.hint)
        return outcome


def join_request(remote: str, token: str, advertise: str = "") -> SwarmJoin:
    """Creates the request that joins a machine."""
    items = [("token", (token,))]
    if advertise:
        items.append(("advertise-addr", (advertise,)))
    return SwarmJoin(remote=remote, options=OptionSet(tuple(items)))


async def _token(engine: Engine, role: str) -> str:
    token = nested(await engine.call("GET", "/swarm"), "JoinTokens", role.capitalize())
    if not isinstance(token, str) or not token:
        raise BackendError(f"The swarm returned no join token for a {role}.")
    return token
