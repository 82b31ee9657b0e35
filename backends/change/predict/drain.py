"""Predicts which tasks move, stop or stay pending when nodes are drained or removed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter

import msgspec

from backends.change.effects import Action, PredictedEffect
from backends.change.predict.request_paths import Interruption, Stoppage, interruption, route_warnings
from backends.change.predict.surroundings import (
    leaving_warnings,
    on_overlays,
    reboot_facts,
    runs_standalone,
)
from backends.change.predict.tasks import displaced, moves_away, outlasts_drain
from backends.change.steps import Compiled
from backends.model import Kind, Node, Service, Snapshot, Task
from backends.model.surroundings import Surroundings
from backends.state.data.advice import WITH_PLAN
from backends.state.data.stores import local_data
from backends.state.placement import placement, reserved
from backends.state.relations import Relations, relations
from backends.state.service_health import FAILURE_WINDOW
from backends.state.slots import would_restart
from backends.util.quoting import command_line
from backends.util.wording import duration, listing, plural

_GIB = 1 << 30
#: Longest task start time, in seconds, that is used as an estimate; slower tasks were waiting for something else.
_MAX_START_TIME = 600.0


@dataclass(frozen=True, slots=True)
class DisplacedTasks:
    """The tasks of one service that must leave a node when it is drained, and what will happen to them."""

    service: Service
    tasks: tuple[Task, ...]
    destinations: tuple[str, ...]
    """Names of the nodes that could run the tasks, least loaded first."""
    stop_only: bool = False
    """True if the tasks stop without replacement, because the service is global or never restarts tasks."""
    pending_reason: str = ""
    """Why no other node can run the tasks, so that they would stay pending; empty if some node can."""
    outage: str = ""
    """Describes the service's downtime during the drain, such as ``it is down until the new task runs``; empty if the
    service keeps running on other nodes.
    """
    other_tasks: int = 0
    """Number of the service's tasks on other nodes."""
    start_time: float | None = None
    """Estimated seconds for a new task to start: the shortest time from creation to running among the service's running
    tasks. ``None`` if unknown.
    """
    data: tuple[str, ...] = ()
    """The volumes and host paths whose data stays behind while the tasks start elsewhere."""
    ports: tuple[str, ...] = ()
    """The service's host-mode published ports, such as ``8080/tcp``. They move to another node with the tasks."""
    unknown: str = ""
    """Names the cluster (CSI) volumes that the tasks need, for use in a warning; empty if they need none. dnet-tui
    cannot tell which nodes can mount such volumes, so it warns that the tasks may stay pending.
    """
    failing: bool = False
    """True if tasks of the service failed recently. A new task may then fail too, so its start time cannot be
    estimated.
    """
    out_of_attempts: bool = False
    """True if the task history suggests that Swarm will not replace one of the tasks."""
    rejected: bool = False
    """True if all other eligible nodes lack the source of a bind mount, or the image."""
    interruption: Interruption | None = None

    @property
    def leaves_data(self) -> bool:
        return bool(self.data)

    @property
    def stranded(self) -> bool:
        """True if no other node can run the tasks."""
        return not self.stop_only and not self.destinations

    @property
    def downtime(self) -> str:
        """The service's estimated downtime during the drain, as text for a table cell, such as ``none`` or ``~ 8 s``.

        It is ``-`` if the tasks stop without being replaced.
        """
        if self.stop_only:
            return "-"
        if self.other_tasks:
            return self.interruption.note if self.interruption else "none"
        if self.stranded:
            return "until scheduled"
        if self.failing or self.out_of_attempts:
            return "unknown"
        return f"~ {duration(max(1.0, self.start_time))}" if self.start_time is not None else "startup time"

    @property
    def attempts_warning(self) -> str:
        command = command_line("docker service update --restart-max-attempts 0", self.service.name)
        return (
            f"{self.service.name} may stop for good: a move counts as a restart, and its restart attempts are used up. "
            f"First run {WITH_PLAN * bool(self.data)}{command}."
        )

    def doubts(self) -> Iterator[str]:
        """Yields the warnings that apply however the tasks get to another node."""
        name = self.service.name
        if self.failing and not (self.other_tasks or self.stranded):
            yield f"Recent tasks of {name} failed: it may not start on another node."
        if self.unknown:
            yield f"{name} may stay pending: dnet-tui cannot check which nodes have {self.unknown}."
        if self.ports and not (self.stop_only or self.stranded):
            yield f"Port {listing(self.ports)} of {name} moves to another node."

    def pending(self) -> Iterator[str]:
        if self.stranded and not self.rejected:
            reason = self.pending_reason + (self.outage and f"; {self.outage}")
            yield f"{plural(len(self.tasks), 'task')} of {self.service.name} would stay pending: {reason}."


@dataclass(frozen=True, slots=True)
class Drain:
    """The predicted effects of draining one or more nodes."""

    nodes: tuple[Node, ...]
    moved: tuple[DisplacedTasks, ...]
    standalone: tuple[str, ...]
    """Names of the nodes' standalone containers, which a drain leaves running."""
    tasks_listed: bool = True
    memory: int = 0
    """Bytes of memory reserved by the tasks that move."""
    free: int = 0
    """Total bytes of unreserved memory on the nodes that the drained node's tasks could move to."""
    full_networks: tuple[str, ...] = ()
    """Names of the overlay networks that have too few free IP addresses for the tasks that the drain moves."""
    linked: tuple[str, ...] = ()
    """Names of the drained nodes that dnet-tui reaches through the relay service instead of SSH. The drain stops that
    service's task too, so dnet-tui loses access to these nodes.
    """
    jobs: tuple[DisplacedTasks, ...] = ()
    """The tasks that keep running, and so are not in ``moved``."""
    lost_routes: tuple[str, ...] = ()
    """Warnings about the routes that go down, and about the standalone containers that are cut off."""
    reboot_facts: tuple[tuple[str, str], ...] = ()

    @property
    def message(self) -> str:
        """A summary for the user of how many tasks the drain moves to other nodes, and how many it only stops."""
        names = listing([node.name for node in self.nodes])
        moving = [moved for moved in self.moved if not moved.stop_only]
        count, ending = (sum(len(m.tasks) for m in part) for part in (moving, [m for m in self.moved if m.stop_only]))
        if not self.moved:
            return f"No tasks {'move off' if self.jobs else 'run on'} {names}; none will be scheduled there."
        all_global = all(m.service.mode.is_global for m in self.moved if m.stop_only)
        whose = "of global services" if all_global else "of services that are global or never restart"
        stop_note = (
            f" {plural(ending, 'task')} {whose} stop{'s' if ending == 1 else ''} without a replacement."
            if ending
            else ""
        )
        if not count:
            return f"No tasks move off {names}.{stop_note}"
        starting = sum(len(moved.tasks) for moved in moving if not moved.stranded)
        pronoun, stops = "it" if count == 1 else "them", f"The swarm stops {plural(count, 'task')} on {names}"
        if not starting:
            return f"{stops}; no other node can run {pronoun}.{stop_note}"
        some = pronoun if starting == count else f"{starting} of them"
        return f"{stops} and tries to start {some} on other nodes.{stop_note}"

    @property
    def forecast(self) -> str:
        """Replaces ``message`` where no plan is shown beside it, and so does not count the tasks that can move."""
        count = plural(sum(len(moved.tasks) for moved in self.moved), "task") if self.tasks_listed else "the tasks"
        text = f"The swarm stops {count} on {listing([node.name for node in self.nodes])}, and moves those that it can."
        if left := [name for moved in self.moved for name in moved.data]:
            text += f" The data in {listing([*dict.fromkeys(left)], 2)} does not move."
        return " ".join((text, *self.losses())) if self.moved or not self.tasks_listed else self.message

    @property
    def asides(self) -> tuple[str, ...]:
        """The sentences that ``losses`` and a table of ``moved`` repeat."""
        return (self.message, *(text for moved in self.moved for text in moved.pending()))

    def losses(self) -> Iterator[str]:
        """Sums up the tasks that stay pending, however many services they concern."""
        if stranded := [moved for moved in self.moved if moved.stranded and not moved.rejected]:
            reason = "no other node can run them" if stranded[1:] else stranded[0].pending_reason
            yield f"{listing([moved.service.name for moved in stranded], 2)} would stay pending: {reason}."
        if self.linked:
            yield f"dnet-tui loses access to {listing(self.linked)}: its relay task stops."

    def warnings(self) -> Iterator[str]:
        """Yields one sentence for each risk of the drain, such as tasks that would stay pending."""
        yield from self.lost_routes
        for moved in self.moved:
            if moved.out_of_attempts:
                yield moved.attempts_warning
            yield from moved.pending()
            yield from moved.doubts()
        if jobs := sorted({job.service.name for job in self.jobs}):
            yield f"A drain does not stop jobs: dnet-tui waits for {listing(jobs)} to finish."
        if self.memory > self.free:
            yield f"Not enough memory on other nodes: {_gib(self.memory)} needed, {_gib(self.free)} free."
        if self.full_networks:
            yield f"No free address in {listing(self.full_networks)}: moved tasks may fail to start."
        if not self.tasks_listed:
            yield "Tasks are not loaded yet: it is unknown which ones move."

    def facts(self, *, with_addresses: bool = True) -> Iterator[tuple[str, str]]:
        """Yields (label, text) rows for the dialog that confirms a node drain.

        The rows say whether there is enough memory and enough IP addresses for the tasks that move, which standalone
        containers keep running, and whether dnet-tui loses access to the node.
        """
        if any(not moved.stop_only for moved in self.moved):
            if self.memory:
                yield "memory", f"{_gib(self.memory)} needed; {_gib(self.free)} free on eligible nodes"
            elif self.tasks_listed:
                yield "memory", "no reservations: memory needs are unknown"
            if with_addresses and not self.full_networks:
                yield "addresses", "enough free on every network"
        yield from self.standalone_facts()
        if self.linked:
            yield "relay", f"dnet-tui loses access to {listing(self.linked)}: the task it connects through stops"

    @property
    def interrupts_requests(self) -> bool:
        return bool(self.lost_routes) or any(
            moved.interruption and moved.interruption.is_outage for moved in self.moved
        )

    def standalone_facts(self) -> Iterator[tuple[str, str]]:
        if self.standalone:
            yield "stays", f"{listing(self.standalone, 8)}: standalone, keeps running"
        yield from self.reboot_facts

    @property
    def leaves_data(self) -> bool:
        return any(moved.leaves_data for moved in self.moved)


def _gib(size: int) -> str:
    return f"{size / _GIB:.1f} GiB" if size else "none"


def drain(nodes: Sequence[Node], snapshot: Snapshot, compiled: Compiled | None = None, *, leave: bool = False) -> Drain:
    """Predicts which tasks move, stop or stay pending if the given nodes are drained, or ``leave`` the swarm.

    ``compiled`` tells which nodes would reject a task, and what else depends on the nodes.
    """
    index = relations(snapshot)
    ids = {node.id for node in nodes}
    services = {task.service_id for id in ids for task in index.tasks_on(id)} & snapshot.services.keys()
    leaving = {s: [task for id in ids for task in displaced(snapshot.services[s], id, snapshot)] for s in services}
    without = emptied(ids, snapshot)
    load = Counter(task.node_id for task in without.tasks.values() if not task.is_over)
    effects, surroundings = (compiled.effects, compiled.surroundings) if compiled else ((), None)
    rejections = [effect for effect in effects if effect.action is Action.REJECT]
    rejections = [effect for effect in rejections if effect.certain or effect.kind != "image"]
    moved = [
        _displaced_tasks(snapshot.services[id], tasks, ids, index, without, load, rejections)
        for id, tasks in leaving.items()
        if tasks
    ]
    standalone = [c.name for id in ids for c in index.containers_on(id) if runs_standalone(c)]
    # Tasks that no other node can run come first, then those that leave data behind.
    moved.sort(key=lambda m: (not m.stranded, not m.leaves_data, bool(m.stop_only), m.service.name))
    jobs = tuple(m for m in moved if not leave and any(outlasts_drain(m.service, node) for node in nodes))
    moved = [m for m in moved if m not in jobs]
    moving = [m for m in moved if not m.stop_only]
    memory = sum(m.service.resources.reserve_memory * len(m.tasks) for m in moving)
    destinations = {name for m in moving for name in m.destinations}
    free = sum(_free(node, without) for node in without.nodes.values() if node.name in destinations)
    tasks_listed = Kind.TASK in snapshot.listed
    relay_node_ids = {relay.node_id for relay in snapshot.relays.values()}
    linked, full = tuple(node.name for node in nodes if node.id in relay_node_ids), _full_networks(moving, index)
    result = Drain(
        tuple(nodes), tuple(moved), tuple(sorted(standalone)), tasks_listed, memory, free, full, linked, jobs
    )
    return _with_routes(result, surroundings, snapshot, leave=leave) if surroundings else result


def _with_routes(result: Drain, surroundings: Surroundings, snapshot: Snapshot, *, leave: bool) -> Drain:
    node_ids = {node.id for node in result.nodes}

    def runs_elsewhere(service: Service) -> bool:
        return any(task.is_up and task.node_id not in node_ids for task in relations(snapshot).tasks_of(service.id))

    services = [moved.service for moved in result.moved]
    down = {service.key for service in services if not runs_elsewhere(service)}
    if leave:
        down.update(container.key for container in on_overlays(surroundings, snapshot))
    stoppage = Stoppage(down=down, leaving={service.key for service in services}, is_node_down=leave)
    routing = surroundings.routing
    cut_off = leaving_warnings(surroundings, snapshot) if leave else ()
    return replace(
        result,
        moved=tuple(
            replace(moved, interruption=interruption(moved.service, routing, stoppage, snapshot))
            for moved in result.moved
        ),
        lost_routes=(*cut_off, *route_warnings(routing, [stoppage], snapshot)),
        reboot_facts=tuple(reboot_facts(surroundings, snapshot)),
    )


def _full_networks(moving: Sequence[DisplacedTasks], index: Relations) -> tuple[str, ...]:
    """Returns the names of the overlay networks that would run out of IP addresses during a node drain.

    Each task that moves briefly needs two addresses. Its replacement gets an address before the old task's address is
    released.
    """
    needed = Counter[str]()
    for moved in moving:
        for network in index.networks_of(moved.service):
            if network.is_swarm and network.driver == "overlay":
                needed[network.id] += len(moved.tasks)
    networks = index.snapshot.networks
    free = {id: index.addresses(networks[id]).free for id in needed if id in networks}
    return tuple(sorted(networks[id].name for id, count in free.items() if count is not None and count < needed[id]))


def _free(node: Node, snapshot: Snapshot) -> int:
    """Returns the node's unreserved memory in bytes."""
    return max(0, node.memory - reserved(node, relations(snapshot), attrgetter("reserve_memory")))


def emptied(ids: set[str], snapshot: Snapshot) -> Snapshot:
    """Returns a copy of the cluster state in which the nodes with the given ``ids`` are drained and have no tasks."""
    nodes = {
        id: msgspec.structs.replace(node, availability="drain") if id in ids else node
        for id, node in snapshot.nodes.items()
    }
    tasks = {id: task for id, task in snapshot.tasks.items() if task.node_id not in ids}
    return replace(snapshot, nodes=nodes, tasks=tasks)


def _displaced_tasks(
    service: Service,
    tasks: Sequence[Task],
    ids: set[str],
    index: Relations,
    without: Snapshot,
    load: Counter[str],
    rejections: Sequence[PredictedEffect],
) -> DisplacedTasks:
    ports = tuple(f"{p.published}/{p.protocol}" for p in service.ports if p.mode == "host" and p.published)
    if not moves_away(service):
        return DisplacedTasks(service, tuple(tasks), (), True, ports=ports)
    eligible = placement(service, without)
    destinations = tuple(node.name for node in sorted(eligible.fitting, key=lambda node: (load[node.id], node.name)))
    lacking = {effect.node for effect in rejections if effect.owner == service.name}
    destinations = tuple(name for name in destinations if name not in lacking)
    live = [t for t in index.tasks_of(service.id) if t.is_up]
    rest = sum(1 for task in live if task.node_id not in ids)
    starts = [t.since - t.created for t in live if t.since is not None and t.created is not None]
    start = min((s for s in starts if 0 <= s <= _MAX_START_TIME), default=None)
    pending_reason = "" if eligible.fitting else eligible.summary
    outage = "" if rest else _describe_outage(start, bool(destinations))
    return DisplacedTasks(
        service,
        tuple(tasks),
        destinations,
        False,
        pending_reason,
        outage,
        rest,
        start,
        tuple(mount.source for mount in local_data(service, index.snapshot) if destinations),
        ports,
        eligible.unknown,
        _is_failing(index.tasks_of(service.id), live, index.snapshot.taken),
        not all(would_restart(service, task, index.tasks_of(service.id), index.snapshot.taken) for task in tasks),
        bool(eligible.fitting) and not destinations,
    )


def _is_failing(tasks: Iterable[Task], live: Sequence[Task], now: float) -> bool:
    """Returns whether any of a service's tasks has failed recently.

    A failed task counts as recent if it was created in the last ``FAILURE_WINDOW`` seconds. It also counts if it is
    newer than all of the running tasks, which are passed in ``live``.
    """
    since = min(now - FAILURE_WINDOW, max((task.created or 0.0 for task in live), default=now))
    return any(task.failed and (task.created or 0.0) > since for task in tasks)


def _describe_outage(start: float | None, fits: bool) -> str:
    if not fits:
        return "it is down until a node can run it"
    if start is None:
        return "it is down until the new task runs"
    return f"it is down until the new task runs; its fastest start took {duration(start)}"
