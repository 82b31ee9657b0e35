"""Describes a store: whether it is shared, which nodes have a copy, and which copies were left behind."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from typing import Literal

from backends.model import Key, Kind, MountSpec, Node, Service, Snapshot, Value, Volume
from backends.model.base import PINNED_LABEL
from backends.model.storage import DISPOSABLE_LABEL, SHARED_LABEL, bound_path, is_shared, storage_labels
from backends.state.constraints import matching_nodes
from backends.state.data.marks import marked_at, marked_nodes
from backends.state.data.mounts import named_mounts, store_name
from backends.state.data.old_copies import old_copy
from backends.state.data.uses import SERVICES, VOLUMES, DataUse, uses_of
from backends.state.relations import relations
from backends.state.slots import has_finished
from backends.util.versions import is_older

Sharing = Literal["local", "shared", "unknown"]
CopyState = Literal["in use", "current", "left behind", "old", "unused"]
#: Seconds by which times may differ for one event: a volume's is rounded, and comes from another clock.
_SLACK = 2.0
#: After this many seconds of use, a new copy is worth an alarm too, should its task drift back to the original.
_ESTABLISHED = 3600.0


class DataCopy(Value, frozen=True, kw_only=True):
    """One node's copy of a store."""

    node_id: str
    exists: bool | None
    """``None`` if only history tells of the copy. Copies that are known to be gone are not listed."""
    volume: Volume | None = None
    uses: tuple[DataUse, ...] = ()
    """By programs that started, oldest first."""
    first: float = math.inf
    """The earliest time at which it may have held data; infinite if it is not thought to hold any."""
    marked: float = 0.0

    @property
    def in_use(self) -> bool:
        return any(use.running for use in self.uses)

    @property
    def last_use(self) -> DataUse | None:
        return max(self.uses, key=lambda use: (use.running, use.end or use.start), default=None)


class Stray(Value, frozen=True, kw_only=True):
    """A replica that is on another node than its data."""

    use: DataUse
    """Its latest task."""
    home: str
    """ID of the node with the data."""
    since: float
    witnessed: bool
    """False if the only evidence is that the other volume is older."""


class DataStore(Value, frozen=True, kw_only=True):
    """A named volume or a host path, with its copies."""

    name: str
    sharing: Sharing
    """``unknown`` for a host path on a node whose mount table was not read, or an external volume that was not seen."""
    disposable: bool
    services: tuple[Service, ...]
    """Those whose spec mounts it, read-only or not."""
    copies: tuple[DataCopy, ...]
    unknown: tuple[str, ...]
    """IDs of the other nodes that may have a copy."""
    has_history: bool
    """False if nothing tells which copy is the newest, as after scaling to 0. It may then be an ``unknown`` one."""
    strays: tuple[Stray, ...] = ()

    @property
    def kind(self) -> str:
        return "bind" if self.name.startswith("/") else "volume"

    @property
    def at_risk(self) -> bool:
        """True if it matters on which node a task uses the store."""
        return self.sharing != "shared" and not self.disposable

    @property
    def current(self) -> tuple[str, ...]:
        """IDs of the nodes whose copies are being written or, failing that, were written or marked last.

        Without any history, these are all nodes with a copy. Another copy may have been left behind: see ``strays``.
        """

        def recency(copy: DataCopy) -> tuple[float, bool]:
            ends = (math.inf if use.end is None else use.end for use in copy.uses if use.writes)
            return max([copy.marked, *ends]), copy.in_use

        times = {copy.node_id: recency(copy) for copy in self.copies if copy.first < math.inf}
        return tuple(id for id, at in times.items() if at == max(times.values()))

    @property
    def split(self) -> dict[str, set[str]]:
        """The node IDs by service name, if a service runs apart from another one that writes to the volume."""
        names = {service.id: service.name for service in self.services if follows_data(service)}
        uses = [use for copy in self.copies for use in copy.uses if use.running and use.latest]
        uses = [use for use in uses if use.service_id in names]
        nodes: dict[str, set[str]] = {}
        for use in uses:
            nodes.setdefault(names[use.service_id], set()).add(use.node_id)
        written = [nodes[names[use.service_id]] for use in uses if use.writes]
        is_apart = any(one.isdisjoint(other) for one in written for other in nodes.values())
        return nodes if is_apart and self.at_risk and self.kind == "volume" else {}

    def nodes_to_ask(self, snapshot: Snapshot) -> set[str]:
        """Even without a copy, the connected node may know that the storage is shared."""
        return {snapshot.node_id, *(copy.node_id for copy in self.copies)}

    def lacking(self, mount: MountSpec, node_ids: Iterable[str]) -> set[str]:
        """Returns the nodes on which ``mount`` would get an empty local volume in place of this shared one."""
        if self.sharing != "shared" or self.disposable or not self.copies or mount.read_only or not mount.external:
            return set()
        return {*node_ids} - {*self.unknown, *(copy.node_id for copy in self.copies)}

    def copy_on(self, node_id: str) -> DataCopy | None:
        return next((copy for copy in self.copies if copy.node_id == node_id), None)

    def state_of(self, copy: DataCopy) -> CopyState:
        if copy.in_use:
            return "in use"
        if old_copy(copy.volume) and not self.services:
            return "old"
        if any(stray.home == copy.node_id for stray in self.strays):
            return "left behind"
        if self.sharing == "shared" or copy.first == math.inf:
            return "unused"
        if any(use.latest for use in copy.uses) and copy.marked == max(one.marked for one in self.copies):
            return "current"  # for a replica that is not running
        return "old" if copy.node_id not in self.current else "current" if copy.uses or copy.marked else "unused"


def store(snapshot: Snapshot, name: str, planned: Service | None = None) -> DataStore:
    """Describes the volume or absolute path ``name``. ``planned`` replaces or adds to the snapshot's services."""
    uses = uses_of(snapshot, name)
    services = {service.name: service for service in SERVICES.of(snapshot, name)}
    services |= {s.name: s for use in uses if use.running and (s := snapshot.services.get(use.service_id))}
    services |= {planned.name: planned} if planned else {}
    mounts = [(service, mount) for service in services.values() for mount in _mounts_of(service, name, snapshot)]
    users = tuple({service.name: service for service, _ in mounts}.values())
    uses = _telling_uses(uses, [service for service, mount in mounts if not mount.read_only], snapshot)
    copies = tuple(_copies(snapshot, name, uses, users))
    labels = {label for service, mount in mounts for label in mount_labels(service, mount, name)}
    settings = volumes = [_as_mount(copy.volume) for copy in copies if copy.volume]
    if not copies or len(volumes) < len(copies):  # an existing volume ignores the options in a spec
        declared = (mount for _, mount in mounts if not mount.external)
        settings = volumes + sorted(declared, key=lambda m: (m.filesystem, m.device, m.driver))[-1:]
    labels.update(label for mount in settings for label in mount.labels if label != SHARED_LABEL)
    labels.update([SHARED_LABEL] if volumes and all(SHARED_LABEL in mount.labels for mount in volumes) else ())
    nodes = [copy.node_id for copy in copies]
    unread = [id for id in snapshot.nodes if name.startswith("/") or (Kind.VOLUME, id) not in snapshot.listed_on]
    sharing = "shared" if SHARED_LABEL in labels else _sharing(snapshot, name, settings, nodes, unread)
    disposable = DISPOSABLE_LABEL in labels or {mount.filesystem for mount in settings} == {"tmpfs"}
    return DataStore(
        name=name,
        sharing=sharing,
        disposable=disposable,
        services=users,
        copies=copies,
        unknown=tuple(id for id in unread if id not in nodes),
        has_history=_has_history(snapshot, users, copies),
        strays=() if disposable or sharing == "shared" else tuple(_strays(snapshot, users, copies, uses)),
    )


def _telling_uses(uses: list[DataUse], writers: Sequence[Service], snapshot: Snapshot) -> list[DataUse]:
    """Once a stop has erased a server's history, the past runs of a migration must not pass for it."""
    erased = (each for each in writers if each.is_stopped or not relations(snapshot).tasks_of(each.id))
    if all(service.is_job for service in erased):
        return uses
    one_shots = {service.id for service in writers if service.is_job or has_finished(service, snapshot)}
    return [use for use in uses if use.running or use.service_id not in one_shots]


def stores_of(service: Service, snapshot: Snapshot) -> list[tuple[MountSpec, DataStore]]:
    """Returns the stores of all replicas of an existing or planned service, read-only and shared ones included."""
    names = dict.fromkeys(named_mounts(service))
    for mount in (mount for mount in service.mounts if "{{" in mount.source):
        for task in relations(snapshot).tasks_of(service.id):
            if task.is_active:
                names[store_name(mount, service, task.slot, snapshot.nodes.get(task.node_id)), mount] = None
    return [(mount, store(snapshot, name, service)) for name, mount in names if name]


def stores_at_risk(service: Service, snapshot: Snapshot) -> list[tuple[MountSpec, DataStore]]:
    """Returns the writable stores whose data stays behind, or may do so, when a task moves to another node."""
    return [(mount, data) for mount, data in stores_of(service, snapshot) if data.at_risk and not mount.read_only]


def local_data(service: Service, snapshot: Snapshot) -> list[MountSpec]:
    return [*dict.fromkeys(mount for mount, _ in stores_at_risk(service, snapshot))]


def nodes_to_classify(services: Iterable[Service], snapshot: Snapshot) -> set[str]:
    """Returns the nodes that can tell whether the services' writable stores are shared, where that is unknown."""
    stores = (data for service in services for mount, data in stores_of(service, snapshot) if not mount.read_only)
    return {id for data in stores if data.sharing == "unknown" for id in data.nodes_to_ask(snapshot)}


def _mounts_of(service: Service, name: str, snapshot: Snapshot) -> list[MountSpec]:
    slots = range(1, (service.replicas or 1) + 1) if not service.mode.is_global else (0,)
    return [mount for known, mount in named_mounts(service) if known == name] or [
        mount
        for mount in service.mounts
        if any(store_name(mount, service, slot, node) == name for slot in slots for node in snapshot.nodes.values())
    ]


def mount_labels(service: Service, mount: MountSpec, name: str) -> Iterator[str]:
    yield from (*mount.labels, *storage_labels(service.labels))
    spellings = {name, name.removeprefix(f"{service.stack}_"), mount.source, mount.target} - {""}
    for label in (DISPOSABLE_LABEL, SHARED_LABEL):
        if any(item.strip().rstrip("/") in spellings for item in service.labels.get(label, "").split(",")):
            yield label


def _as_mount(volume: Volume) -> MountSpec:
    filesystem, device = volume.options.get("type", ""), bound_path(volume.options)
    return MountSpec(driver=volume.driver, filesystem=filesystem, device=device, labels=storage_labels(volume.labels))


def _sharing(
    snapshot: Snapshot, name: str, settings: Sequence[MountSpec], nodes: Sequence[str], unread: Sequence[str]
) -> Sharing:
    if unread and not settings and not name.startswith("/"):
        return "unknown"
    local = [mount for mount in settings if mount.type != "cluster" and not is_shared(mount.driver, mount.filesystem)]
    paths = {name} if name.startswith("/") else {mount.device for mount in local}
    if not paths or "" in paths:
        return "shared" if settings and not local else "local"
    # One node is enough: on the file server itself, the path is on a local disk.
    points = [point for table in snapshot.network_mounts.values() for point in table]
    if all(any(f"{path}/".startswith(f"{point}/") for point in points) for path in paths):
        return "shared"
    return "local" if all(id in snapshot.network_mounts for id in nodes or snapshot.nodes) else "unknown"


def _copies(snapshot: Snapshot, name: str, uses: Sequence[DataUse], users: Sequence[Service]) -> Iterator[DataCopy]:
    volumes = {volume.node_id: volume for volume in VOLUMES.of(snapshot, name)}
    marked = {node.id: at for node in marked_nodes(snapshot, name) if (at := marked_at(node, name))}
    # A mark outlives its data, so one from before the services existed does not show that there is a copy.
    oldest = min((service.created or math.inf for service in users), default=math.inf)
    nodes = {*volumes, *(use.node_id for use in uses if use.started), *(id for id in marked if marked[id] > oldest)}
    for id in sorted(nodes, key=snapshot.node_name):
        volume, here = volumes.get(id), [use for use in uses if use.node_id == id]
        started = tuple(use for use in here if use.started)
        times = [use.start for use in started] + ([marked[id]] if id in marked else [])
        exists = volume is not None or any(use.running for use in started)
        last_seen = max([marked.get(id, 0.0), *(use.end or use.start for use in started)])
        if not exists and not name.startswith("/") and _checked_at(snapshot, id, name) > last_seen:
            continue
        if volume and (not here or (volume.created or 0.0) < here[0].start - _SLACK):
            times.append(volume.created or 0.0)
        first = min(times, default=math.inf)
        yield DataCopy(
            node_id=id, exists=exists or None, volume=volume, uses=started, first=first, marked=marked.get(id, 0.0)
        )


def _has_history(snapshot: Snapshot, users: Sequence[Service], copies: Sequence[DataCopy]) -> bool:
    """In a restart loop, a task that has only just started may be the next false start."""
    uses = [use for copy in copies for use in copy.uses]
    if any(copy.marked for copy in copies) or not all(use.is_brief(snapshot.taken) for use in uses):
        return True
    recent = (task for user in users for task in relations(snapshot).tasks_of(user.id)[: 2 * (user.replicas or 1)])
    return bool(uses) and not any(task.failed or (task.state == "complete" and not task.iteration) for task in recent)


def _checked_at(snapshot: Snapshot, node_id: str, name: str) -> float:
    removed = snapshot.as_of.get(Key(Kind.VOLUME, f"{node_id}/{name}"), 0.0)
    return max(removed, snapshot.listed_on.get((Kind.VOLUME, node_id), 0.0))


def follows_data(service: Service) -> bool:
    """Returns whether the service has tasks that are expected to stay with their data."""
    return not (service.mode.is_global or service.is_job or service.is_one_off or service.replicas == 0)


def _strays(
    snapshot: Snapshot, users: Sequence[Service], copies: Sequence[DataCopy], uses: Sequence[DataUse]
) -> Iterator[Stray]:
    """Yields the replicas that left a copy behind. For each replica, its original copy comes first."""
    by_node = {copy.node_id: copy for copy in sorted(copies, key=lambda copy: (-copy.marked, copy.first))}
    for service in filter(follows_data, users):
        present = [use for use in uses if use.latest and use.writes and use.service_id == service.id]
        occupied = {use.node_id for use in present}
        vacant = [c for id, c in by_node.items() if id not in occupied and id in snapshot.nodes and c.first < math.inf]
        if service.replicas == 1:  # a mark retires the copies that have not been used since
            newest = max((copy.marked for copy in copies), default=0.0)
            vacant = [c for c in vacant if max(c.marked, c.first, *(use.start for use in c.uses)) >= newest]
        if not all(copy.volume for copy in vacant):  # their ages cannot be compared, so history decides
            vacant.sort(key=lambda copy: (-copy.marked, not copy.uses))
        for use in present if vacant else ():
            here = by_node.get(use.node_id) or DataCopy(node_id=use.node_id, exists=None)
            for there in vacant:
                if _has_left(snapshot, service, use, here, there):
                    before = _own(there, use)
                    later = (one.start for one in _own(here, use) if not before or one.start > before[-1].start)
                    witnessed = bool(before) or there.marked > here.marked
                    yield Stray(use=use, home=there.node_id, since=next(later, use.start), witnessed=witnessed)


def _own(copy: DataCopy, use: DataUse) -> list[DataUse]:
    return [one for one in copy.uses if one.writes and (one.service_id, one.slot) == (use.service_id, use.slot)]


def _has_left(snapshot: Snapshot, service: Service, use: DataUse, here: DataCopy, there: DataCopy) -> bool:
    """Returns whether the replica of ``use``, which is now ``here``, belongs with the copy ``there``."""
    before, node = _own(there, use), snapshot.nodes[use.node_id]
    if not before and service.replicas != 1 and (there.uses or here.first < there.first + _SLACK):
        return False  # another replica's copy
    if there.marked > here.marked:
        return bool(before) or not there.in_use  # otherwise the volume is split
    if not before:
        # Only the age of the copies can tell. Other users explain a copy, and so does a replica that was removed.
        created = service.created or 0.0
        never_moved = here.first < created + _SLACK and there.first > created - _SLACK
        is_explained = there.in_use or never_moved or here.marked or (there.uses and not there.volume)
        # Whoever named this node in a constraint has probably copied the data here.
        # A pin counts only if the age of this copy is unknown.
        own = [text for text in service.constraints if text != service.labels.get(PINNED_LABEL) or not here.volume]
        return use.started and not is_explained and there.first < here.first and not _only(node, own, snapshot)
    arrival = min((one.start for one in _own(here, use)), default=math.inf)
    if service.replicas != 1:
        is_later = arrival > there.first
    elif all(_may_predate(copy, service, snapshot) for copy in (here, there)):  # their ages do not tell its origin
        is_later = arrival > before[0].start
    else:
        is_later = here.first > there.first
    if is_later and not here.marked:
        return True
    # The replica is back on its original copy.
    away = sum((one.end or use.start) - one.start for one in before if one.start > here.marked)
    return away > _ESTABLISHED and not _only(node, service.constraints, snapshot)


def reports_creation(node: Node) -> bool:
    """Before version 23, Docker reports a volume's last change as its creation."""
    return not is_older(node.engine_version, (23, 0))


def _may_predate(copy: DataCopy, service: Service, snapshot: Snapshot) -> bool:
    is_old_engine = not reports_creation(snapshot.nodes[copy.node_id])
    return copy.volume is not None and (is_old_engine or (copy.volume.created or 0.0) < (service.created or 0.0))


def has_pin(service: Service) -> bool:
    return service.labels.get(PINNED_LABEL) in service.constraints


def is_pinned_to(service: Service, node_id: str, snapshot: Snapshot) -> bool:
    return has_pin(service) and _only(snapshot.nodes[node_id], service.constraints, snapshot)


def _only(node: Node, constraints: Sequence[str], snapshot: Snapshot) -> bool:
    return [one.id for one in matching_nodes(snapshot.nodes.values(), constraints)] == [node.id]
