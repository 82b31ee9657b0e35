"""Tasks that move, stop or wait when nodes are drained or removed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter

import msgspec

from backends.change.predict.tasks import displaced, local_data, moves_away
from backends.model import Kind, Node, Service, Snapshot, Task
from backends.state.placement import placement, reserved
from backends.state.relations import Relations, relations
from backends.state.wording import duration, listing, plural

_GIB = 1 << 30
#: Longest start of a task, in seconds, that counts as a measure: longer ones waited for something else.
_LONGEST_START = 600.0


@dataclass(frozen=True, slots=True)
class Moved:
    """The tasks of one service on the node."""

    service: Service
    tasks: tuple[Task, ...]
    to: tuple[str, ...]
    """Names of the nodes that could take them, the emptiest first; empty where none can."""
    stays: bool = False
    """True where they only stop: the service is global, or restarts no task."""
    waits: str = ""
    """Why they would wait: what keeps every other node from taking them."""
    pause: str = ""
    """Effect on users of the service, as a sentence part; empty is none."""
    rest: int = 0
    """Number of its tasks on other nodes."""
    start: float | None = None
    """Seconds that its last start took, from the task's creation until it ran; ``None`` is not known."""
    volumes: tuple[str, ...] = ()
    """Local volumes whose data stay behind."""
    binds: tuple[str, ...] = ()
    """Folders of the node that they use."""
    ports: tuple[str, ...] = ()
    """Host-mode ports that then answer elsewhere."""
    unknown: str = ""
    """Cluster volumes that they need, where only the swarm knows on which nodes these can be had."""

    @property
    def data(self) -> bool:
        """True where data stay behind."""
        return bool(self.volumes or self.binds)

    @property
    def stranded(self) -> bool:
        """True where no other node can take them."""
        return not self.stays and not self.to

    @property
    def down(self) -> str:
        """Downtime of the service: ``none``, ``~ 8 s``, ``until a node fits``; ``-`` where nothing moves."""
        if self.stays:
            return "-"
        if self.rest:
            return "none"
        if self.stranded:
            return "until a node fits"
        return f"~ {duration(self.start)}" if self.start is not None else "a start"


@dataclass(frozen=True, slots=True)
class Drain:
    """Effects of a drain."""

    nodes: tuple[Node, ...]
    moved: tuple[Moved, ...]
    standing: tuple[str, ...]
    """Containers that are not swarm's: they keep running."""
    known: bool = True
    """False where the tasks were never listed."""
    memory: int = 0
    """Bytes that the tasks that move have reserved."""
    free: int = 0
    """Bytes that nobody has reserved on the nodes that could take some of them."""
    short: tuple[str, ...] = ()
    """Networks that have no free address for the tasks that move."""

    @property
    def sentence(self) -> str:
        """The summary."""
        names = listing([node.name for node in self.nodes])
        going = [moved for moved in self.moved if not moved.stays]
        count, ending = (sum(len(m.tasks) for m in part) for part in (going, [m for m in self.moved if m.stays]))
        if not self.moved:
            return f"No tasks run on {names}; none will be placed there."
        all_global = all(m.service.mode.is_global for m in self.moved if m.stays)
        whose = "of global services" if all_global else "of services that are global or never restart"
        also = f" {plural(ending, 'task')} {whose} only stop{'s' if ending == 1 else ''}." if ending else ""
        if not count:
            return f"No tasks move off {names}.{also}"
        it = "it" if count == 1 else "them"
        return f"The swarm stops {plural(count, 'task')} on {names} and starts {it} on other nodes.{also}"

    def know(self) -> Iterator[str]:
        """Warnings, one sentence each."""
        for moved in self.moved:
            name = moved.service.name
            if moved.stranded:
                pause = f"; {moved.pause}" if moved.pause else ""
                yield f"{plural(len(moved.tasks), 'task')} of {name} would stay pending: {moved.waits}{pause}."
            for kind, things in (("volume", moved.volumes), ("folder", moved.binds)):
                if things and not moved.stays:
                    where = f" on {moved.to[0]}" if len(moved.to) == 1 else " elsewhere"
                    yield f"{name} uses the local {kind} {listing(things)}. It does not move: it starts empty{where}."
            if moved.unknown:
                yield f"{name} may stay pending: only the swarm knows which nodes have {moved.unknown}."
            if moved.ports and not moved.stays:
                yield f"Port {listing(moved.ports)} of {name} moves to another node."
        if self.memory > self.free:
            yield f"Not enough memory elsewhere: {_gib(self.memory)} reserved, {_gib(self.free)} free."
        if self.short:
            yield f"No free address in {listing(self.short)}: its tasks could not start."
        if not self.known:
            yield "Tasks are not listed yet: what moves is unknown."

    def facts(self) -> Iterator[tuple[str, str]]:
        """(word, text): room for memory and addresses, and what is not swarm's."""
        if any(not moved.stays for moved in self.moved):
            if self.memory:
                yield "memory", f"{_gib(self.memory)} move; {_gib(self.free)} free on nodes that can take them"
            elif self.known:
                yield "memory", "no reservations: what they need is unknown"
            if not self.short:
                yield "addresses", "enough on every network"
        if self.standing:
            yield "stays", f"{listing(self.standing)}: not in the swarm, keeps running"

    @property
    def data(self) -> bool:
        """True where data stay behind."""
        return any(moved.data and not moved.stays for moved in self.moved)


def _gib(size: int) -> str:
    return f"{size / _GIB:.1f} GiB" if size else "none"


def drain(nodes: Sequence[Node], snapshot: Snapshot) -> Drain:
    """Works out what draining nodes does, from the tasks that are listed."""
    index = relations(snapshot)
    ids = {node.id for node in nodes}
    services = {task.service_id for id in ids for task in index.tasks_on(id)} & snapshot.services.keys()
    leaving = {s: [task for id in ids for task in displaced(snapshot.services[s], id, snapshot)] for s in services}
    without = _without(ids, snapshot)
    load = _load(without)
    moved = [_moved(snapshot.services[id], tasks, ids, index, without, load) for id, tasks in leaving.items() if tasks]
    standing = [c.name for id in ids for c in index.containers_on(id) if not c.service_id and c.state == "running"]
    # Stranded tasks first, then those that leave data behind.
    moved.sort(key=lambda m: (not m.stranded, not m.data, bool(m.stays), m.service.name))
    going = [m for m in moved if not m.stays]
    memory = sum(m.service.resources.reserve_memory * len(m.tasks) for m in going)
    takers = {name for m in going for name in m.to}
    free = sum(_free(node, without) for node in without.nodes.values() if node.name in takers)
    known = Kind.TASK in snapshot.listed
    return Drain(tuple(nodes), tuple(moved), tuple(sorted(standing)), known, memory, free, _short(going, index))


def _short(going: Sequence[Moved], index: Relations) -> tuple[str, ...]:
    """Overlays without room: a task gets its new address before the old one is given back."""
    wanted: dict[str, int] = {}
    for moved in going:
        for network in index.networks_of(moved.service):
            if network.is_swarm and network.driver == "overlay":
                wanted[network.id] = wanted.get(network.id, 0) + len(moved.tasks)
    networks = index.snapshot.networks
    short = []
    for id, count in wanted.items():
        free = index.addresses(networks[id]).free if id in networks else None
        if free is not None and free < count:
            short.append(networks[id].name)
    return tuple(sorted(short))


def _load(snapshot: Snapshot) -> dict[str, int]:
    """Counts the tasks of each node, by name."""
    found = {node.name: 0 for node in snapshot.nodes.values()}
    for task in snapshot.tasks.values():
        node = snapshot.nodes.get(task.node_id)
        if node is not None and not task.is_over:
            found[node.name] += 1
    return found


def _free(node: Node, snapshot: Snapshot) -> int:
    """Bytes of its memory that no task has reserved."""
    return max(0, node.memory - reserved(node, relations(snapshot), attrgetter("reserve_memory")))


def _without(ids: set[str], snapshot: Snapshot) -> Snapshot:
    """The snapshot with the nodes drained and their tasks gone, to see where these fit."""
    nodes = {
        id: msgspec.structs.replace(node, availability="drain") if id in ids else node
        for id, node in snapshot.nodes.items()
    }
    tasks = {id: task for id, task in snapshot.tasks.items() if task.node_id not in ids}
    return replace(snapshot, nodes=nodes, tasks=tasks)


def _moved(
    service: Service, tasks: Sequence[Task], ids: set[str], index: Relations, without: Snapshot, load: dict[str, int]
) -> Moved:
    data = local_data(service, index.snapshot, {task.node_id for task in tasks})
    volumes, binds = (tuple(m.source or m.target for m in data if m.type == kind) for kind in ("volume", "bind"))
    ports = tuple(f"{p.published}/{p.protocol}" for p in service.ports if p.mode == "host" and p.published)
    if not moves_away(service):
        return Moved(service, tuple(tasks), (), True, volumes=volumes, binds=binds, ports=ports)
    where = placement(service, without)
    to = tuple(sorted((node.name for node in where.fitting), key=lambda name: (load.get(name, 0), name)))
    live = [t for t in index.tasks_of(service.id) if t.state == "running" and t.desired_state == "running"]
    rest = sum(1 for task in live if task.node_id not in ids)
    starts = [t.since - t.created for t in live if t.since is not None and t.created is not None]
    start = min((s for s in starts if 0 <= s <= _LONGEST_START), default=None)
    waits = "" if to else where.summary
    pause = "" if rest else _pause(start, bool(to))
    return Moved(service, tuple(tasks), to, False, waits, pause, rest, start, volumes, binds, ports, where.unknown)


def _pause(start: float | None, fits: bool) -> str:
    if not fits:
        return "it is down until a node can take it"
    if start is None:
        return "it is down until the new task runs"
    return f"it is down until the new task runs; its last start took {duration(start)}"
