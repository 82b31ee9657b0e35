"""Moves the members of one network to another, so that any two that run share a network at all times.

Each stage follows from the specs as they are, so a crossing goes on after a kill, and catches up after a deploy.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from backends.change.maintenance import steps
from backends.change.overrides.interference import scale_warning
from backends.change.overrides.override import holder
from backends.change.recreate import containers
from backends.change.recreate.attachments import is_on, joined, moved
from backends.change.recreate.state import RecreateRun
from backends.change.run.identity import digest
from backends.change.stack_change import DependsOn
from backends.change.transfer import downtime, old_tasks
from backends.change.transfer.users import DataUsers, ServiceUser
from backends.model import STOPPED_LABEL, Kind, Network, Service, Snapshot, Task
from backends.model.spec import Spec, nested, replicas
from backends.state.mentions import mentioned
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import duration, listing, plural

#: Beyond one for each rolling service. Most are needed only if someone else updates the services meanwhile.
_SPARE_STAGES = 11
#: Seconds between two looks at the tasks.
_POLL = 1.0
#: Seconds without progress after which a task that has no address shows that the full network has no room for it.
_NO_ROOM_TIMEOUT = 60.0


class NetworkRemoved(BackendError):
    def __init__(self, name: str) -> None:
        super().__init__(f"Someone has removed the network {name}, as a prune does.")


@dataclass(frozen=True, slots=True)
class Crossing:
    run: RecreateRun
    source: Network
    target: Network
    is_undo: bool = False
    """True to go on although a service is not healthy. A failed update still ends it, with all on a shared network."""
    once_joined: Callable[[], Awaitable[object]] | None = None
    """Called when the rolling services are on both networks, and nothing has left ``source``."""

    async def carry_out(self) -> None:
        """Raises ``BackendError``. A prune can remove ``target`` until its first member has arrived."""
        try:
            await self._cross()
        except BackendError as error:
            networks = await self.run.cluster.engine.list(Kind.NETWORK)
            if not any(isinstance(network, Network) and network.id == self.target.id for network in networks):
                raise NetworkRemoved(self.target.name) from error
            raise

    async def _cross(self) -> None:
        run = self.run
        once_joined = self.once_joined
        if run.resumed or self.is_undo:
            await self._catch_up()
        await self._members()
        await containers.join(run, self.source, self.target)
        for _ in range(_SPARE_STAGES + len(run.state.rolling)):
            await run.locks.confirm()
            members = await self._members()
            rolling = [service for service in members if service.id in run.state.rolling]
            if self._can_bridge and (apart := [service for service in rolling if not self._has_joined(service)]):
                await self._update(apart, joined, f"adding {self.target.name} to")
                continue
            if once_joined is not None:
                await once_joined()
                once_joined = None
            # On a full network, one that is short of tasks would take the addresses that the rolling ones need.
            is_rolling_first = bool(rolling) and self._is_full(self.target)
            if len(rolling) < len(members) and not is_rolling_first:
                await self._restart({service.id for service in members})
            elif rolling:
                if self._can_bridge:
                    await containers.leave(run, self.source)
                snapshot = await steps.read_swarm(run.cluster, kinds=(Kind.SERVICE,))
                leaving = _first_to_leave(rolling, run.state.depends_on, snapshot)
                await self._update(leaving, moved, f"removing {self.source.name} from")
            else:
                return await containers.leave(run, self.source)
        raise BackendError(f"Someone keeps changing the services on {run.state.name}.", hint="Try again later.")

    async def _catch_up(self) -> None:
        """An interruption may have left a service stopped, or a rolling update under way."""
        run = self.run
        specs = {user: await run.spec(user.id) for user in run.state.stopping.services}
        moved_users = [user for user, spec in specs.items() if holder(spec) and not is_on(spec, self.source)]
        await self._start([self._with_present_count(user, specs[user]) for user in moved_users])
        if not self.is_undo:
            await self._await_update(await self._resume_updates())

    async def _resume_updates(self) -> list[str]:
        """Returns the IDs of the services to wait for. One that Swarm has rolled back gets its stage again.

        So does one that an undo has sent back to a full network, since that update may never end.
        """
        run = self.run
        ids = []
        for id in sorted(set(run.state.rolling) & set(run.state.written)):
            service = await run.service(id)
            status = str(nested(service, "UpdateStatus", "State"))
            if status == "paused" and not is_paused_by_others(service):
                await run.update_service(id, lambda spec: spec, always=True)
            is_returning = self._is_full(self.source) and is_on(service.get("Spec") or {}, self.source)
            if not (status.startswith("rollback") or is_returning):
                ids.append(id)
        return ids

    def _round(self, *, is_leaving: bool) -> str:
        """Says which of the plan's four rolling updates this is."""
        if self.is_undo or self.run.state.is_full:
            return ""
        first = 3 if self.target.name == self.run.state.name else 1
        return f"rolling update {first + 1 if is_leaving else first} of 4: "

    @property
    def _can_bridge(self) -> bool:
        return not (self._is_full(self.source) or self._is_full(self.target))

    def _is_full(self, network: Network) -> bool:
        return self.run.state.is_full and network.id == self.run.state.old_ids[0]

    def _has_joined(self, service: Service) -> bool:
        return any(network.target in (self.target.id, self.target.name) for network in service.networks)

    async def _members(self) -> Sequence[Service]:
        """Returns the services on ``source``. Raises ``BackendError`` if the plan did not name one."""
        snapshot = await steps.read_swarm(self.run.cluster)
        members = relations(snapshot).services_on(self.source)
        if strangers := [service.name for service in members if service.id not in self.run.state.service_ids]:
            message = f"Someone has added {listing(strangers)} to {self.source.name}, which the plan did not show."
            raise BackendError(message, hint="Take it off that network, or remove it.")
        return members

    async def _update(
        self, services: Sequence[Service], change: Callable[[Spec, Network, Network], Spec], doing: str
    ) -> None:
        run = self.run
        ids = {service.id for service in services}
        for service in services:
            await self._require_safe_update(service)
        self._note_written(ids)
        run.progress(f"{doing} {listing([service.name for service in services])}")
        for service in services:
            await run.update_service(service.id, lambda spec: change(spec, self.source, self.target))
        await self._await_update(ids, self._round(is_leaving=change is moved))

    async def _require_safe_update(self, service: Service) -> None:
        if service.id in self.run.state.idle_with_data and service.replicas:
            message = f"Someone has started {service.name}, and an update could separate it from its data."
            raise BackendError(message, hint="Scale it to 0.")
        if is_paused_by_others(await self.run.service(service.id)):
            message = f"Someone's update of {service.name} is paused, and another update would resume it."
            raise BackendError(message, hint=f"Fix it, or run {command_line('docker service rollback', service.name)}.")

    def _note_written(self, ids: Collection[str]) -> None:
        self.run.try_save(written=tuple(sorted({*self.run.state.written, *ids})))

    async def _restart(self, member_ids: Collection[str]) -> None:
        """Stops the services that do not roll, changes their network, and starts them on the same nodes."""
        run = self.run
        users = [user for user in run.state.stopping.services if user.id in member_ids]
        specs = {user.id: await run.spec(user.id) for user in users}
        users = [self._with_present_count(user, specs[user.id]) for user in users]
        self._note_written(specs)
        not_held = [replace(user, digest=digest(specs[user.id])) for user in users if not holder(specs[user.id])]
        writers = [(user, task) for user in users if user.homes for task in await run.tasks(user.id) if task.is_up]
        await downtime.stop(run, DataUsers(tuple(not_held)))
        if not not_held:
            run.progress(f"stopping {listing([user.name for user in users])}")
        for user in users:
            if holder(specs[user.id]):  # all stop at once, since the change below waits for each
                await downtime.hold(run, user)
        problems = await self._change_networks(users)
        for user, task in writers:
            if task.node_id in run.cluster.snapshot.connected_nodes:
                await downtime.warn_if_killed(run, user.name, task.node_id, task.container_id)
        await self._start([user for user in users if user.id not in problems])
        if problems:
            raise BackendError(" ".join(problems.values()))
        await self._await_tasks(specs)

    async def _change_networks(self, users: Sequence[ServiceUser]) -> dict[str, str]:
        """Returns a sentence by ID for each that failed. One that does not stop must not keep the others down."""
        problems = {}
        for user in users:
            try:
                await downtime.hold(self.run, user, partial(moved, source=self.source, target=self.target))
            except old_tasks.StillRunning as error:
                problems[user.id] = str(error)
        return problems

    def _with_present_count(self, user: ServiceUser, spec: Spec) -> ServiceUser:
        """One that someone has scaled to 0 stays so. More replicas would start on the same data."""
        count = replicas(spec) or 0
        if count > (user.replicas or 0):
            self.run.warn(scale_warning(user.name, count, user.replicas or 0))
        is_scaled_away = count == 0 and nested(spec, "Labels", STOPPED_LABEL) is None
        return replace(user, replicas=0) if is_scaled_away else user

    async def _start(self, users: Sequence[ServiceUser]) -> None:
        """Those with data go first, since the others may need them."""
        with_data = tuple(user for user in users if user.homes)
        others = tuple(user for user in users if not user.homes)
        problems: dict[str, str] = {}
        for group in (with_data, others):
            for stage in DataUsers(group).stages(self.run.state.depends_on):
                not_started, unhealthy = await downtime.launch(self.run, stage)
                problems |= not_started | unhealthy
        if not self.is_undo:
            await steps.raise_with_causes(self.run, problems)

    async def _await_update(self, ids: Collection[str], prefix: str = "") -> None:
        snapshot = await self._await_tasks(ids, prefix)
        if not self.is_undo:
            await steps.require_healthy(self.run, [id for id in ids if id not in self.run.state.failing], snapshot)

    async def _await_tasks(self, ids: Collection[str], prefix: str = "") -> Snapshot:
        """Waits until the tasks are on the networks that their specs name. The time limit applies to each task."""
        run = self.run
        shown = ""
        since = run.clock.monotonic()
        while True:
            snapshot = await steps.read_swarm(run.cluster)
            services = [snapshot.services[id] for id in sorted(ids) if id in snapshot.services]
            counts = {service.id: await self._tasks_behind(service, snapshot) for service in services}
            await steps.raise_with_causes(run, dict(_failed_updates(services, counts)))
            left = [f"{plural(counts[each.id], 'task')} of {each.name}" for each in services if counts[each.id]]
            if not left:
                return snapshot
            if listing(left) != shown:
                shown = listing(left)
                since = run.clock.monotonic()
                run.progress(f"{prefix}{shown} still to be replaced")
            if self._is_full(self.target) and run.clock.monotonic() - since > _NO_ROOM_TIMEOUT:
                self._require_room([each for each in services if counts[each.id]], snapshot)
            if run.time_limit is not None and run.clock.monotonic() - since > run.time_limit:
                text = f"was not updated within {duration(run.time_limit)}"
                await steps.raise_with_causes(
                    run, {each.id: f"{each.name} {text}" for each in services if counts[each.id]}
                )
            await run.clock.sleep(_POLL)

    def _require_room(self, services: Iterable[Service], snapshot: Snapshot) -> None:
        for service in services:
            if any(task.is_active and task.state == "new" for task in relations(snapshot).tasks_of(service.id)):
                message = f"{self.target.name} has no address left for a task of {service.name}."
                raise BackendError(message, hint="Finish the update instead of undoing it.")

    async def _tasks_behind(self, service: Service, snapshot: Snapshot) -> int:
        """A stopping task counts: its node keeps the network for it, and would use that for a namesake."""
        spec = await self.run.spec(service.id)
        networks = (self.source, self.target)
        relevant = {network.id for network in networks}
        wanted = {network.id for network in networks if is_on(spec, network)}
        tasks = [task for task in relations(snapshot).tasks_of(service.id) if _occupies_a_node(task, snapshot)]
        return sum({each.network_id for each in task.networks} & relevant != wanted for task in tasks)


def _failed_updates(services: Iterable[Service], behind: Mapping[str, int]) -> Iterator[tuple[str, str]]:
    for service in services:
        if service.update is not None and service.update.state.startswith("rollback"):
            yield service.id, f"Swarm has rolled back the update of {service.name}, because a new task failed"
        elif behind[service.id] and service.has_paused_update:
            yield service.id, f"Swarm has paused the update of {service.name}, because a new task failed"


def is_paused_by_others(inspected: Spec) -> bool:
    """A crossing never changes the container's spec."""
    now, before = (nested(inspected, key, "TaskTemplate", "ContainerSpec") for key in ("Spec", "PreviousSpec"))
    return bool(nested(inspected, "UpdateStatus", "State") == "paused" and now != before)


def _occupies_a_node(task: Task, snapshot: Snapshot) -> bool:
    node = snapshot.nodes.get(task.node_id)
    return task.holds_resources and node is not None and node.state == "ready"


def _first_to_leave(services: Sequence[Service], depends_on: DependsOn, snapshot: Snapshot) -> Sequence[Service]:
    """Callers go first: those that no other depends on or names as a host, and of these the ones with published ports.

    While a service's last task on a network stops, its name still resolves to the virtual IP there, which refuses.
    """
    needed = {name for service in services for name in depends_on.get(service.name, ())}
    mentions = (mention for service in services for mention in mentioned(service, snapshot))
    needed |= {mention.service.name for mention in mentions if mention.host.certain}
    callers = [service for service in services if service.name not in needed] or services
    return [service for service in callers if service.ports] or callers
