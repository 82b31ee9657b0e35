"""Starts and stops dnet-tui's relay service, and decides for which nodes it may be used.

The modules that implement it are imported on first use, since most sessions never need them.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncGenerator, Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Literal, Protocol

from backends.model import Changes, Kind, LinkState, Node, Task
from backends.model.access.relay_service import RelayPlan, RelayPolicy, RelayRecord, RelayStatus, Route, ViaSwarm
from backends.model.api import Engine, LinkListener, LinkProvider, NodeLink
from backends.nodes.relay.consent import Consent
from backends.util.errors import BackendError, Disconnected, PermissionRefused, Unreachable

if TYPE_CHECKING:
    from backends.nodes.cluster_api import Logins
    from backends.nodes.relay.hub import Hub
    from backends.nodes.relay.link import RelayNodeLink
    from backends.nodes.relay.run import RelayRun
    from backends.nodes.relay.switching import SwitchingLink

_log = logging.getLogger(__name__)

#: Seconds between checks for relay services that other dnet-tui processes have left behind.
_SWEEP_INTERVAL = 30.0
#: Seconds to wait for the cleanup when dnet-tui quits. After that, the relay container on the manager finishes it.
_LEAVE_TIMEOUT = 5.0
#: Seconds without input after which a relay container on another node exits. It also exits when the connection to that
#: node ends.
_NODE_HUB_SILENCE = 600


class RelayCluster(LinkListener, Protocol):
    @property
    def engine(self) -> Engine:
        """The Docker engine of the manager that dnet-tui is connected to."""

    def reconnect(self, node_id: str) -> None:
        """Reconnects to a node immediately. Requests to the node wait until that attempt has finished."""

    async def reset(self, node_id: str) -> None:
        """Discards the data read from a node, and replaces the connection to it with a new one."""


class RelayProvider(LinkProvider):
    """Creates connections to nodes. Each connection uses SSH, and can fall back to dnet-tui's relay service.

    This class also implements ``RelayControl``, the interface for starting and stopping that service.

    ``logins`` provides the SSH connections.
    """

    def __init__(
        self, cluster: RelayCluster, logins: Logins, engine_for: Callable[[NodeLink], Engine], policy: RelayPolicy
    ) -> None:
        self._cluster, self._logins, self._engine_for, self.policy = cluster, logins, engine_for, policy
        self._consent = Consent(policy.mode is ViaSwarm.ALWAYS, policy.image)
        self._links: dict[str, SwitchingLink] = {}
        self.spare_images: dict[str, str] = {}
        self._last_images: dict[str, str] = {}
        """For each node, the image of its last relay task."""
        self._image_ids: dict[str, str] = {}
        """For each node, the ID of the digest-pinned image that its relay task last used.

        With the ID, the image can be reused even after the tasks that ran it have left the node.
        """
        self._started: dict[str, str] = {}
        """Node ID → name, for the nodes on which the relay's start has been written to the journal."""
        self._run: RelayRun | None = None
        self._ended_runs: set[str] = set()
        self._sweeping: asyncio.Task[None] | None = None
        self._ending: asyncio.Task[str] | None = None
        self._next_sweep = 0.0
        self._conditions: dict[str, object] = {}
        """For each node, its last seen state and availability, and the manager's status.

        If any of these changes, a failed relay connection is retried immediately.
        """
        self._leaving = False

    # -- LinkProvider -----------------------------------------------------------------------------------

    def link(self, node: Node, cluster: LinkListener) -> NodeLink:
        if self.policy.mode is ViaSwarm.NEVER:
            return self._logins.link(node, cluster)
        from backends.nodes.relay.switching import SwitchingLink

        link = self._links[node.id] = SwitchingLink(node, cluster, self, self._logins.link)
        return link

    def wake(self) -> None:
        self._logins.wake()
        for link in self._links.values():
            if link.is_waiting:
                link.retry_now()

    async def aclose(self) -> None:
        await self._logins.aclose()

    # -- RelayControl --------------------------------------------------------------------------------------

    def set_policy(self, policy: RelayPolicy) -> None:
        """Replaces the policy once the swarm is known. A different policy ends any consent given under the old one."""
        if policy != self.policy:
            self.policy, self._consent = policy, Consent(policy.mode is ViaSwarm.ALWAYS, policy.image)

    @property
    def refusal(self) -> str:
        return self.policy.refusal if self.policy.mode is ViaSwarm.NEVER else ""

    @property
    def confirmation(self) -> str:
        return self.policy.confirmation

    @property
    def automatic(self) -> bool:
        return self._consent.automatic

    @property
    def start_limit(self) -> float:
        return self.policy.start_limit

    @property
    def relay_image(self) -> str:
        return self.policy.image

    @property
    def served(self) -> frozenset[str]:
        nodes = self._cluster.snapshot.nodes
        return frozenset(id for id, link in self._links.items() if link.access_status.relay and id in nodes)

    async def plan(self, node_ids: Iterable[str]) -> tuple[RelayPlan, ...]:
        return await self._plan(node_ids, {plan.image for plan in self._consent.plans.values()})

    def start(self, plans: Sequence[RelayPlan]) -> None:
        if self.refusal:
            raise PermissionRefused(self.refusal)
        if self._ending is not None and not self._ending.done():
            raise Unreachable("The relay service is still being removed.", hint="Try again in a moment.")
        snapshot = self._cluster.snapshot
        self._consent = self._consent.adding(plans, snapshot.nodes)
        for id in (plan.node_id for plan in plans):
            link = snapshot.links.get(id)
            if id in snapshot.nodes and id != snapshot.node_id and (link is None or link.state is not LinkState.LIVE):
                self._cluster.reconnect(id)
                if id in self._links:
                    self._links[id].choose_swarm()

    async def end(self) -> None:
        async def end() -> str:
            await asyncio.gather(*map(self._cluster.reset, self.served))
            return await self._finish(wait=True)

        self._consent, self._image_ids, self._last_images = Consent(relay_image=self.policy.image), {}, {}
        if self._ending is None or self._ending.done():
            self._ending = asyncio.create_task(end(), name="relay end")
        if problem := await asyncio.shield(self._ending):
            hint = "The relay no longer gives access to any node. Its leftovers are removed the next time it starts."
            raise Unreachable(problem, hint=hint)

    # -- for the cluster --------------------------------------------------------------------------------

    def on_changes(self, changes: Changes) -> None:
        """Reacts to a change in the cluster's state.

        If a node could not be reached through dnet-tui's relay service, the connection is retried when the state of the
        node or the manager changes. Services left over from earlier runs of the relay service are removed.
        """
        snapshot = self._cluster.snapshot
        if Kind.NODE in changes.kinds and snapshot.nodes:
            for known in (self._links, self._conditions, self._image_ids, self._last_images):
                for id in known.keys() - snapshot.nodes.keys():
                    del known[id]
        if snapshot.relays:
            own = self._run.id if self._run is not None else ""
            is_due = asyncio.get_running_loop().time() >= self._next_sweep
            if is_due and any(service.run != own for service in snapshot.relays.values()):
                self._start_sweep()
        if (self._consent.plans or self.automatic) and (changes.links or Kind.NODE in changes.kinds):
            manager = (snapshot.node_id, snapshot.link.state, snapshot.manager_problem)
            for id in self._links.keys() & snapshot.nodes.keys():
                now = (manager, snapshot.nodes[id].state, snapshot.nodes[id].availability)
                before, self._conditions[id] = self._conditions.get(id, now), now
                if before != now and self._links[id].is_waiting:
                    self._links[id].retry_now()
                    self._cluster.feed_retry(id)

    async def leave(self) -> None:
        """Stops and removes the relay service when dnet-tui closes the cluster. Never raises ``BackendError``."""
        self._leaving = True
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_LEAVE_TIMEOUT):
                others = filter(None, (self._sweeping, self._ending))
                await asyncio.gather(self._finish(wait=False), *others, return_exceptions=True)

    # -- for the links ----------------------------------------------------------------------------------

    def covers(self, node_id: str) -> bool:
        return not self._leaving and self._consent.covers(node_id)

    async def image_for(self, node_id: str) -> str:
        from backends.nodes.relay.planning import RelayFailed

        plans = await self._plan([node_id], self._consent.images(node_id))
        if not plans:
            raise RelayFailed("has left the swarm")
        node = self._cluster.snapshot.nodes[node_id]
        if image := self._consent.image_for(plans[0], node, self._image_ids.get(node_id, "")):
            if plans[0].is_spare and plans[0].may_pull and image == plans[0].image and self.automatic:
                self.policy.record(RelayRecord("pull", (node.name, image)))  # no dialog has named it
            return image
        if plans[0].problem:
            raise RelayFailed(plans[0].problem, plans[0].hint)
        hint = "End the relay service, start it again, and approve the pull when asked."
        raise RelayFailed("needs an image pull that you have not approved", hint, detail=plans[0].image)

    async def connect(
        self, node_id: str, image: str, route: Route, on_stall: Callable[[], None]
    ) -> tuple[RelayNodeLink, RelayStatus]:
        node, run = await self.run_for(node_id)
        from backends.nodes.relay.hub import Hub
        from backends.nodes.relay.link import RelayNodeLink
        from backends.nodes.relay.planning import ImageMissing

        async def start_hub(engine: Engine) -> Hub:
            return await Hub.start(engine, run.key, run.new_name(), labels, max_silence=_NODE_HUB_SILENCE)

        async def note_image_id() -> None:
            self._image_ids[node_id] = await link.image_id(image)

        try:
            service, connection, labels = await run.connect(node, image, route, on_stall)
        except ImageMissing:
            self._image_ids.pop(node_id, None)
            raise
        self._last_images[node_id] = image
        self._record("connection", [self._started.get(node_id, node.name)])
        key = connection.get_server_host_key()
        link = RelayNodeLink(node, connection, self._engine_for, labels, None if route is Route.HOST else start_hub)
        if "@" in image:
            run.spawn(note_image_id())
        if self.policy.sweep:
            run.spawn(link.remove_orphans(run.engine))
        return link, RelayStatus("up", route, service.name, image, key.get_fingerprint() if key else "")

    async def run_for(self, node_id: str) -> tuple[Node, RelayRun]:
        """Prepares to start dnet-tui's relay service on a node.

        Returns the node and the ``RelayRun``, the object that manages the service until it stops. Creates a new
        ``RelayRun`` if none is active.

        Raises ``BackendError``, for example if the user has not allowed the relay service on this node.
        """
        from backends.nodes.ssh import library

        await library.load()
        from backends.nodes.relay.run import RelayRun

        snapshot = self._cluster.snapshot
        if not self.covers(node_id) or node_id not in snapshot.nodes or snapshot.engine is None:
            raise Disconnected("The relay service has ended.")
        if self._run is not None and (self._run.has_ended or self._run.manager.node_id != snapshot.node_id):
            self._ended_runs.add(self._run.id)
            self._run.disconnect()
            self._run, self._started = None, {}
        self._record_start([node_id])
        if self._run is None:
            self._run = RelayRun(self._cluster.engine, snapshot.engine.swarm)
            self._start_sweep()
        return snapshot.nodes[node_id], self._run

    # -- OneShotTasks -----------------------------------------------------------------------------------

    def needs_one_shots(self, node_id: str) -> bool:
        return self.covers(node_id) and node_id in self._links and self._links[node_id].has_no_route

    async def run_once(self, node_id: str, input: bytes) -> AsyncGenerator[bytes]:
        if not self.covers(node_id):
            raise Disconnected("The relay service has ended.")
        image = await self.image_for(node_id)
        node, run = await self.run_for(node_id)
        from backends.nodes.relay import one_shot

        async with contextlib.aclosing(one_shot.output(run, node, image, input)) as output:
            async for data in output:
                self._record("connection", [self._started.get(node_id, node.name)])
                yield data

    # -- internals --------------------------------------------------------------------------------------

    async def _plan(self, node_ids: Iterable[str], prefer: set[str]) -> tuple[RelayPlan, ...]:
        from backends.nodes.relay import planning

        ids = [id for id in node_ids if id in self._cluster.snapshot.nodes]
        by_node: dict[str, list[Task]] = {id: [] for id in ids}
        for task in await self._cluster.engine.list(Kind.TASK, {"node": ids}) if ids else ():
            if isinstance(task, Task) and task.node_id in by_node:
                by_node[task.node_id].append(task)
        nodes = self._cluster.snapshot.nodes
        # Stopping a service to copy its data deletes its tasks, which may have been the only ones on their node.
        held = planning.held_images(self._cluster.snapshot)
        spare = dict.fromkeys(ids, "") | held | self._last_images | self.spare_images
        return tuple(
            planning.plan(nodes[id], by_node[id], self.policy.image, prefer, spare[id]) for id in ids if id in nodes
        )

    def _record_start(self, node_ids: Iterable[str]) -> None:
        """Records in the journal that dnet-tui is starting its relay service on these nodes.

        If the service is starting on other nodes at the same time, the journal entry includes those nodes too.
        """
        if self._started.keys() >= set(node_ids):
            return
        nodes, plans = self._cluster.snapshot.nodes, self._consent.plans
        starting = (id for id in self.served if (plans[id].image if id in plans else nodes[id].takes_tasks))
        name_of = self._cluster.snapshot.node_name
        new = {id: name_of(id) for id in (*node_ids, *starting) if id not in self._started}
        self._started |= new
        self._record("start", new.values())

    async def _finish(self, *, wait: bool) -> str:
        """Stops dnet-tui's relay service, and removes its services, configs and network.

        The stop is recorded in the journal. Returns an error message if the removal failed or could not be confirmed,
        otherwise ``""``.

        The overlay network cannot be removed until a few seconds after its tasks are gone. If ``wait`` is false, this
        method returns early, and the relay container removes the network later.
        """
        run, names, self._run, self._started = self._run, self._started.values(), None, {}
        if run is None:
            return ""
        from backends.nodes.relay import leftovers

        self._ended_runs.add(run.id)
        problem = "The relay was stopped, but the removal of its services could not be confirmed."
        try:
            run.disconnect()
            await run.settle()
            engine = self._cluster.engine
            left = await leftovers.remove_runs(engine, self._ended_runs)
            if wait:
                await run.wait_for_hubs()
                left = await leftovers.remove_runs(engine, self._ended_runs)
            stuck = ", ".join(item.name for item in left if wait or item.collection == "services")
            problem = f"The relay was stopped, but {stuck} could not be removed." if stuck else ""
        except BackendError as error:
            problem += f" {error}"
        finally:
            self._record("end", names, problem)
        return problem

    def _start_sweep(self) -> None:
        if self.policy.sweep and not self._leaving and (self._sweeping is None or self._sweeping.done()):
            self._next_sweep = asyncio.get_running_loop().time() + _SWEEP_INTERVAL
            self._sweeping = asyncio.create_task(self._sweep(), name="relay sweep")

    async def _sweep(self) -> None:
        from backends.nodes.relay import leftovers

        live = self._run.id if self._run is not None else ""
        try:
            if names := await leftovers.sweep(
                self._cluster.engine, self._cluster.snapshot, live=live, ended=self._ended_runs
            ):
                self._record("sweep", names)
        except BackendError as error:
            _log.info("leftovers of the relay service were not removed: %s", error)

    def _record(
        self, action: Literal["start", "connection", "end", "sweep"], names: Iterable[str], problem: str = ""
    ) -> None:
        self.policy.record(RelayRecord(action, tuple(sorted(names)), problem))
