"""Decides whether tasks and containers can miss, split or overwrite their data. Does no I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from backends.change.effects import Action, PredictedEffect
from backends.change.predict.data.starts import Start, per_node_limit
from backends.model import Kind, MountSpec, Service, Snapshot
from backends.state.constraints import matching_nodes
from backends.state.data.current import possible_homes
from backends.state.data.freeing import freed
from backends.state.data.mounts import named_mounts
from backends.state.data.stores import DataStore, is_pinned_to, local_data
from backends.state.data.unmounts import full_source, has_stored_nothing, unmounted_stores
from backends.state.data.uses import DataUse
from backends.state.service_health import stop_reason
from backends.util.wording import listing

#: Whether a host path exists, by node ID and path. Absent or ``None`` if unknown.
Paths = Mapping[tuple[str, str], bool | None]
_START_FIRST = "start-first runs the old and the new task together"


class Hazards:
    """The rules for one store. ``ended`` has the IDs of the tasks and containers that the command stops."""

    def __init__(self, data: DataStore, before: Snapshot, ended: Collection[str], paths: Paths) -> None:
        self._data, self._before, self._paths, self._current = data, before, paths, set(data.current)
        self._uses = sorted((use for copy in data.copies for use in copy.uses), key=lambda use: use.start)
        self._staying = [use for use in self._uses if use.running and use.key.id not in ended]
        self._last = {(use.service_id, use.slot): use for use in self._uses if use.writes}

    def of_tasks(self, starts: Sequence[tuple[Start, MountSpec]]) -> Iterator[PredictedEffect]:
        writers: dict[tuple[str, str], list[Start]] = {}
        for start, mount in starts:
            if not mount.read_only:
                writers.setdefault((start.service.name, mount.target), []).append(start)
        for (name, path), own in writers.items():
            effect = PredictedEffect(Action.ABANDON, self._data.kind, self._data.name, owner=name, path=path)
            homes = possible_homes(self._data, self._before.services.get(own[0].service.id), self._before)
            is_located = self._current and homes <= self._current
            yield from self._missed(own, effect) if is_located else self._without_history(own, effect, homes)
            yield from self._overlaps(own, replace(effect, action=Action.OVERLAP))
        yield from self._split(starts)

    def of_container(self, name: str, image: str, mount: MountSpec) -> Iterator[PredictedEffect]:
        """A tool that works on a volume in use gets only a warning, unlike a second instance of the same image."""
        data, here = self._data, self._before.node_id
        effect = PredictedEffect(Action.ABANDON, data.kind, data.name, owner=name, path=mount.target, advisory=True)
        if here not in self._current and any(not service.mode.is_global for service in data.services):
            yield from self._away(effect, self._current, {here}, certain=True)
        if not mount.read_only and (others := [use for use in self._staying if use.writes and use.node_id == here]):
            objects = (self._before.tasks.get(use.key.id) or self._before.containers[use.key.id] for use in others)
            is_twin = any(_repository(other.image) == _repository(image) for other in objects)
            yield self._beside(replace(effect, action=Action.OVERLAP, advisory=not is_twin), others)

    def _names(self, node_ids: Iterable[str]) -> list[str]:
        return sorted(map(self._before.node_name, node_ids))

    def _had_mount(self, service: Service) -> bool:
        old = self._before.services.get(service.id)
        return old is not None and self._data.name in dict(named_mounts(old))

    def _is_loose(self, service: Service) -> bool:
        """Returns whether the constraints allow another node than the one on which the service last ran."""
        old = self._before.services.get(service.id, service)
        was, now = (matching_nodes(self._before.nodes.values(), each.constraints) for each in (old, service))
        return len(now) > 1 or (len(was) == 1 and was != now)

    def _missed(self, starts: Sequence[Start], effect: PredictedEffect) -> Iterator[PredictedEffect]:
        service, current = starts[0].service, self._current
        stays = any(use.service_id == service.id for use in self._staying)
        had_mount, nodes = self._had_mount(service), {id for start in starts for id in start.nodes}
        if service.mode.is_global:  # it is meant to have a copy on each node, unless it leaves them all
            if not stays and not nodes & current and self._data.kind == "volume":
                yield from self._away(effect, current, nodes, certain=starts[0].certain)
            return
        for stray in self._data.strays:
            is_own = stray.witnessed and stray.use.service_id == service.id and service.replicas == 1
            if is_own and is_pinned_to(service, stray.home, self._before):
                effect = replace(effect, returns_to=self._before.node_name(stray.home))
        for start in starts:
            last = self._last.get((service.id, start.slot))
            if last and (last.node_id in current or service.replicas != 1):
                replica = replace(effect, owner=f"{service.name}.{start.slot}")
                yield from self._away(replica, {last.node_id}, start.nodes, certain=start.certain)
            elif stays or any(other.origin in current and other is not start for other in starts):
                continue  # an added replica has no data of its own: see ``_split``
            elif len(current) > 1 and start.nodes <= current and self._is_loose(service):
                note = f"{listing(self._names(current))} each have a copy"
                yield replace(effect, certain=False, advisory=not had_mount, note=note)
            elif had_mount or self._data.kind == "volume":
                yield from self._away(effect, current, start.nodes, certain=start.certain)
            elif len(start.nodes) > 1 or not any(use.service_id for use in self._uses):
                yield from self._away(replace(effect, advisory=True), current, start.nodes, certain=start.certain)

    def _away(
        self, effect: PredictedEffect, homes: set[str], nodes: Collection[str], *, certain: bool
    ) -> Iterator[PredictedEffect]:
        """Yields an effect for each of the ``homes``, if one of the ``nodes`` is not among them."""
        data, others = self._data, set(nodes) - homes
        usable = {id for id in others if self._paths.get((id, data.name)) is not False}
        leaves = homes.isdisjoint(nodes)
        copies = {id for id in usable if data.copy_on(id) or self._paths.get((id, data.name))}
        # Without history, a node that cannot be read may have the newer copy.
        is_known = data.has_history or others.isdisjoint(data.unknown)
        outcomes = ["without it"] * (usable > copies)
        if copies:
            is_older = copies.isdisjoint(self._current) and all(map(data.copy_on, copies))
            outcomes.append(f"on {'an older' if is_older else 'a different'} copy on {listing(self._names(copies), 3)}")
        certain = certain and leaves and bool(is_known)
        doubt = ", unless the storage is shared" * bool(outcomes and data.sharing == "unknown")
        effect = replace(effect, certain=certain, on_copy=bool(copies), note=", or ".join(outcomes) + doubt)
        if usable or leaves:
            yield from (replace(effect, node=name) for name in self._names(homes))

    def _without_history(
        self, starts: Sequence[Start], effect: PredictedEffect, homes: set[str]
    ) -> Iterator[PredictedEffect]:
        data, service, effect = self._data, starts[0].service, replace(effect, certain=False)
        if service.mode.is_global:
            return
        nodes = {id for start in starts for id in start.nodes}
        unknown = {id for id in data.unknown if self._paths.get((id, data.name)) is not False}
        elsewhere = (homes - nodes) & (unknown | self._current)
        if elsewhere or (unknown and self._had_mount(service) and self._is_loose(service)):
            yield replace(effect, note="no task shows which node has it")
            return
        if _can_roam(service, self._before):
            yield replace(effect, action=Action.FLOAT)
        if unknown and len(nodes | unknown) > 1 and data.kind == "volume" and not self._had_mount(service):
            yield replace(effect, action=Action.CREATE, note=f"{listing(self._names(unknown))} cannot be queried")

    def _overlaps(self, starts: Sequence[Start], effect: PredictedEffect) -> Iterator[PredictedEffect]:
        service, nodes = starts[0].service, {id for start in starts for id in start.nodes}
        effect = replace(effect, certain=len(nodes) == 1 and starts[0].certain, advisory=True)
        writing = {use.key.id for use in self._uses if use.writes and use.running}
        if any(start.beside and start.beside.id in writing and start.origin in start.nodes for start in starts):
            yield replace(effect, rollout=service.update_config, note=_START_FIRST)
        near = [use for use in self._staying if use.writes and use.node_id in nodes]
        own = [use for use in near if use.service_id == service.id]
        may_meet = not (service.mode.is_global or service.is_job) and per_node_limit(service) != 1
        if may_meet and len({start.slot for start in starts}) + len(own) > 1:
            yield replace(effect, note="replicas on one node use the same files")
        # Writers that already run beside the service are not this command's doing.
        known = {use.node_id for use in self._uses if use.service_id == service.id and use.key.id in writing}
        if others := [use for use in near if use.node_id not in known and self._is_rival(use, service)]:
            is_advice = service.is_one_off or all(use.service_id for use in others)
            yield self._beside(replace(effect, advisory=is_advice), others)
        for other in self._data.services:
            old = self._before.services.get(other.id)
            if old and old.id != service.id and old.is_stopped and old.is_held:
                yield replace(effect, note=f"{old.name} is {stop_reason(old)}, which has not finished")

    def _is_rival(self, use: DataUse, service: Service) -> bool:
        """Different programs of one stack are meant to share their volumes."""
        other = self._before.services.get(use.service_id)
        if other is None or service.is_one_off:
            return other is None
        is_twin = (other.image, other.command, other.args) == (service.image, service.command, service.args)
        return (is_twin and not self._had_mount(service)) or not service.stack or other.stack != service.stack

    def _beside(self, effect: PredictedEffect, others: Sequence[DataUse]) -> PredictedEffect:
        names = sorted(f"container {use.name}" if use.key.kind is Kind.CONTAINER else use.name for use in others)
        nodes = listing(self._names({use.node_id for use in others}))
        return replace(effect, note=f"{listing(names, 3)} {'are' if names[1:] else 'is'} running on {nodes}")

    def _of_readers(self, starts: Sequence[tuple[Start, MountSpec]]) -> Iterator[PredictedEffect]:
        """A reader needs what a job, or a service that is stopped, has written."""
        data = self._data
        writers = [s for s in data.services if any(n == data.name and not m.read_only for n, m in named_mounts(s))]
        for start, mount in starts:
            if writers and not any(service.mode.is_global for service in (start.service, *writers)):
                effect = PredictedEffect(Action.ABANDON, data.kind, data.name, "", "", start.service.name, mount.target)
                yield from self._away(replace(effect, advisory=True), self._current, start.nodes, certain=start.certain)

    def _split(self, starts: Sequence[tuple[Start, MountSpec]]) -> Iterator[PredictedEffect]:
        data, services = self._data, self._before.services
        users = [(start.service, start.nodes, not mount.read_only, start.slot) for start, mount in starts]
        users += [
            (services[use.service_id], frozenset({use.node_id}), use.writes, use.slot)
            for use in self._staying
            if use.service_id in services
        ]
        users = [user for user in users if not (user[0].mode.is_global or user[0].is_one_off)]
        names, places = {service.name for service, *_ in users}, {nodes for _, nodes, *_ in users}
        writes, anywhere = {writes for _, _, writes, _ in users}, frozenset[str]().union(*places)
        if names.isdisjoint(start.service.name for start, _ in starts):
            return
        if True not in writes:
            yield from self._of_readers(starts)
            return
        is_per_node = data.kind == "bind" and all(writes) and all(len(nodes) == 1 for nodes in places)
        is_new = len(names) > 1 or not anywhere <= self._current
        if len({(user[0].name, user[3]) for user in users}) > 1 and len(anywhere) > 1 and is_new and not is_per_node:
            certain = not frozenset.intersection(*places)
            effect = PredictedEffect(Action.SPLIT, data.kind, data.name, certain=certain, advisory=True)
            yield from (replace(effect, owner=name) for name in sorted(names))


def _repository(image: str) -> str:
    return image.partition("@")[0].rpartition("/")[2].partition(":")[0]


def _can_roam(service: Service, snapshot: Snapshot) -> bool:
    return not service.mode.is_global and len(matching_nodes(snapshot.nodes.values(), service.constraints)) > 1


def is_stopping(old: Service, new: Service, snapshot: Snapshot) -> bool:
    """Returns whether a service is scaled to 0, and neither a constraint nor a procedure will return it to its node."""
    return bool(old.replicas) and new.replicas == 0 and not new.is_held and _can_roam(new, snapshot)


def forgotten(old: Service, new: Service, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts that later tasks can leave their data, because scaling to 0 deletes the history."""
    if is_stopping(old, new, snapshot):
        yield from (replace(each, note="Swarm forgets where a stopped service ran") for each in _floats(new, snapshot))


def widened(before: Snapshot, after: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts that later tasks can leave their data. A node is named if its change is the cause."""
    for service, nodes in freed(before, after):
        old = before.services[service.id]
        if not is_stopping(old, service, before):
            names = [node.name for node in nodes] if old.constraints == service.constraints else [""]
            yield from (replace(effect, node=name) for effect in _floats(service, before) for name in names)


def _floats(service: Service, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    for mount in local_data(service, snapshot):
        yield PredictedEffect(
            Action.FLOAT, mount.type, mount.source, owner=service.name, path=mount.target, certain=False
        )


def unmounted(old: Service, new: Service, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts which writable mounts an update removes, or gives another source."""
    now = {mount.target: full_source(mount, new) for mount in new.mounts}
    for mount, data in unmounted_stores(old, new, snapshot):
        name, note = full_source(mount, old) if mount.subpath else data.name, now.get(mount.target, "")
        effect = PredictedEffect(Action.UNMOUNT, data.kind, name, owner=old.name, path=mount.target)
        is_empty = has_stored_nothing(old, mount, data, snapshot)
        yield replace(effect, advisory=is_empty, note=note and f"{mount.target} now comes from {note}")


def missing_shares(
    data: DataStore, starts: Sequence[tuple[Start, MountSpec]], snapshot: Snapshot
) -> Iterator[PredictedEffect]:
    """Predicts where Docker creates an empty local volume, because a node lacks an external, shared one."""
    for start, mount in starts:
        if lacking := data.lacking(mount, start.nodes):
            nodes = listing(sorted(map(snapshot.node_name, lacking)), 3)
            note = f"that shared volume does not exist on {nodes}. Create it there, or Docker creates an empty one"
            effect = PredictedEffect(Action.ABANDON, "volume", data.name, owner=start.service.name, path=mount.target)
            certain = start.certain and lacking == start.nodes
            yield replace(effect, certain=certain, advisory=not start.origin, note=note)


def second_writers(
    data: DataStore, starts: Sequence[tuple[Start, MountSpec]], snapshot: Snapshot, awaited: Collection[str]
) -> Iterator[PredictedEffect]:
    """Predicts that a service's only writer gets company on shared storage, on whichever node."""
    for start, mount in starts:
        service, old = start.service, snapshot.services.get(start.service.id)
        if old is None or old.is_job or old.replicas not in (0, 1) or mount.read_only or data.disposable:
            continue
        uses = (use for copy in data.copies for use in copy.uses if use.key.id not in awaited)
        running = [use for use in uses if use.running and use.writes and use.service_id == service.id]
        effect = PredictedEffect(Action.OVERLAP, data.kind, data.name, owner=service.name, path=mount.target)
        effect = replace(effect, certain=start.certain, advisory=True)
        if running and start.beside:
            yield replace(effect, rollout=service.update_config, note=_START_FIRST)
        elif running and not start.origin:
            note = "its replicas use the same files" if old.replicas else "its old task is still stopping"
            yield replace(effect, note=note)


def rejections(start: Start, paths: Paths, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts which nodes reject a replacement task, because they lack the source of a bind mount."""
    for mount in start.service.mounts if start.origin else ():
        lacking = {id for id in start.nodes - {start.origin} if paths.get((id, mount.source)) is False}
        for node in sorted(map(snapshot.node_name, lacking)):
            effect = PredictedEffect(Action.REJECT, "bind", mount.source, "", node, start.service.name, mount.target)
            yield replace(effect, certain=start.certain and lacking == start.nodes)
