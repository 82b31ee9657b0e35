"""Updates the cluster snapshot from list responses, such as ``GET /services``.

Objects in the response replace the stored ones, and objects missing from it are removed. Docker emits no events for
tasks, so task events are derived by comparing successive responses.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import filterfalse
from operator import attrgetter
from typing import cast

from msgspec.structs import replace

from backends.model import Container, Event, EventSource, Key, Kind, Network, Service, Task, Value
from backends.state.event_times import leader_of, stamped_by
from backends.state.fold.draft import TOMBSTONE_TTL, SnapshotDraft
from backends.state.fold.inputs import LOCAL_KINDS, Dirty, Listing
from backends.state.fold.own_objects import set_own_aside
from backends.state.secrets import with_safe_error
from backends.util.redaction import HIDDEN, RedactionCache
from backends.util.redaction.values import FINGERPRINTS_LABEL
from backends.util.wording import exit_text, short_image

#: Seconds for which a removal is still remembered after a full list, since older responses from other nodes may follow.
_REMOVAL_TTL = 60.0
#: Every listed value has an ID, although ``Value`` does not declare one.
_id: Callable[[Value], str] = attrgetter("id")


def fold_listing(draft: SnapshotDraft, listing: Listing) -> None:
    """Merges an engine's response to a list request into ``draft``, the snapshot being built.

    If newer data about an object arrived after the request was sent, the newer data is kept.
    """
    if listing.kind is Kind.TASK:
        _tasks(draft, listing)
    else:
        relabelled = _with_new_fingerprints(draft, listing) if listing.kind is Kind.SERVICE else ()
        _objects(draft, set_own_aside(draft, listing))
        for task in draft.tasks_of(relabelled) if relabelled else ():
            if (safe := _redacted(draft, task)) is not task:
                draft.put(Kind.TASK, task.id, safe)
    draft.touch(listing.at)


def _objects(draft: SnapshotDraft, listing: Listing) -> None:
    kind, at = listing.kind, listing.at
    if listing.scope is not None:
        for item in listing.items:
            if _id(item) in listing.scope.ids:
                _apply_item(draft, listing, item)
                draft.mark(Key(kind, _id(item)), at)
        present = {_id(item) for item in listing.items}
        for id in listing.scope.ids - present:
            if _is_authoritative(draft, listing, draft.get(kind, id)) and not _reported_after(draft, Key(kind, id), at):
                draft.drop(kind, id)
        return
    before = draft.listed(kind, listing.node_id, swarm=kind not in LOCAL_KINDS)
    if before is not None and before > at:
        return
    known, as_of = draft.all(kind), draft.field("as_of")
    items = listing.items[listing.start : listing.stop]
    if known:
        for item in items:
            _apply_item(draft, listing, item)
    else:
        # The first listing of a kind may have ten thousand objects, and there is nothing to compare them with.
        later = {key.id for key, reported in as_of.items() if reported > at and key.kind is kind}
        draft.fill(kind, [item for item in items if _id(item) not in later] if later else items)
    if listing.stop is not None:
        return
    present = set(map(_id, listing.items))
    candidates: Iterable[str] = known
    if kind in LOCAL_KINDS and len(known) > 2 * len(present) and not (kind is Kind.NETWORK and listing.authority):
        candidates = draft.candidate_ids_on(kind, listing.node_id)  # avoids scanning the objects of all other nodes
    for id in list(filterfalse(present.__contains__, candidates)):
        if _is_authoritative(draft, listing, draft.get(kind, id)) and not _reported_after(draft, Key(kind, id), at):
            draft.drop(kind, id)
    _record_listing(draft, listing)
    if kind is Kind.SERVICE:
        _forget_tasks(draft, at)
    old = at - _REMOVAL_TTL
    done = [
        key
        for key, reported in as_of.items()
        if reported <= at
        and key.kind is kind
        and (reported <= old or (key.id in present and draft.get(*key) is not None))
    ]
    for key in done:
        draft.map("as_of").pop(key, None)


def _record_listing(draft: SnapshotDraft, listing: Listing) -> None:
    kind, at = listing.kind, listing.at
    listed = draft.field("listed")
    if kind not in listed:
        draft.listed_first(kind)
    if listed.get(kind, 0.0) < at:
        draft.map("listed")[kind] = at
    if kind in LOCAL_KINDS and draft.field("listed_on").get((kind, listing.node_id)) != at:
        draft.map("listed_on")[kind, listing.node_id] = at


def _reported_after(draft: SnapshotDraft, key: Key, at: float) -> bool:
    reported = draft.reported_at(key)
    return reported is not None and reported > at


def _is_authoritative(draft: SnapshotDraft, listing: Listing, known: Value | None) -> bool:
    """Returns whether an object's absence from the list response ``listing`` proves that the object was removed.

    The parameter ``known`` is the stored object. For example, a container's absence from another node's container list
    proves nothing.
    """
    if known is None:
        return False
    if listing.kind not in LOCAL_KINDS:
        return listing.authority
    if isinstance(known, Network) and known.is_swarm:
        return listing.authority
    return getattr(known, "node_id", "") == listing.node_id


def is_leftover(draft: SnapshotDraft, network: Network) -> bool:
    """Returns whether a network in a node's list is a stale copy of a network that was deleted from the swarm.

    Call this only for a network that is missing from ``draft``, the snapshot being built.
    """
    sees_swarm = draft.listed(Kind.NODE, "", swarm=True) is not None
    return network.is_swarm and sees_swarm and draft.reported_at(network.key) is not None


def _apply_item(draft: SnapshotDraft, listing: Listing, item: Value) -> None:
    kind, id, at = listing.kind, _id(item), listing.at
    old = draft.get(kind, id)
    later = _reported_after(draft, Key(kind, id), at)
    if old is None:
        if not later and not (isinstance(item, Network) and not listing.authority and is_leftover(draft, item)):
            draft.put(kind, id, item)
        return
    if isinstance(item, Container) and isinstance(old, Container):
        _container(draft, old, item, listing, later)
        return
    if later or getattr(item, "version", 0) < getattr(old, "version", 0):
        return
    if isinstance(item, Network) and isinstance(old, Network):
        if item.is_swarm and not listing.authority:
            return
        if old.inspected and not item.inspected:
            item = replace(item, endpoints=old.endpoints, peers=old.peers, inspected=True)
            if item.config_from and not item.subnets:
                # The subnet of a swarm macvlan is configured per node, so only an inspection reports it.
                item = replace(item, ipam=old.ipam)
    if item != old:
        draft.put(kind, id, item)


# -- containers -----------------------------------------------------------------------------------------


def _container(draft: SnapshotDraft, old: Container, new: Container, listing: Listing, later: bool) -> None:
    if later:
        # Newer events have reported the container's state, so keep that. The other fields come from the response, and
        # may be outdated.
        new = replace(
            new,
            name=old.name,
            state=old.state,
            since=old.since,
            health=old.health,
            exit_code=old.exit_code,
            status=old.status,
        )
        if new != old:
            draft.dirty.add(Dirty(Kind.CONTAINER, "id", old.id, old.node_id))
    elif old.state == new.state and _same_start(old.since, new.since, listing.at):
        new = replace(new, since=old.since)
    if new == old:
        return
    # The status text changes with time ("Up 3 minutes"), which is not a change of the container.
    quiet = new.status != old.status and replace(new, status=old.status) == old
    draft.put(Kind.CONTAINER, new.id, new, quiet=quiet)


def _same_start(old: float | None, new: float | None, at: float) -> bool:
    """Returns whether two estimates of a container's start time could be the same moment.

    The estimates come from status texts such as "Up 3 days". These texts get less precise as the container gets older,
    so the tolerance grows with its age. The parameter ``at`` is the current time.
    """
    if old is None or new is None:
        return old is new
    age = at - new
    for limit, unit in ((60.0, 2.0), (3600.0, 61.0), (2 * 86400.0, 3700.0), (14 * 86400.0, 90000.0)):
        if age < limit:
            return abs(old - new) <= unit
    return abs(old - new) <= max(8 * 86400.0, age * 0.6)


# -- tasks ----------------------------------------------------------------------------------------------


def _with_new_fingerprints(draft: SnapshotDraft, listing: Listing) -> set[str]:
    """Returns the IDs of the listed services that identify secrets which their stored tasks may still show."""
    known = draft.services
    return {
        service.id
        for service in cast("Sequence[Service]", listing.items[listing.start : listing.stop])
        if (label := service.labels.get(FINGERPRINTS_LABEL))
        and (service.id not in known or known[service.id].labels.get(FINGERPRINTS_LABEL) != label)
    }


def _redacted(draft: SnapshotDraft, task: Task) -> Task:
    service, old = draft.services.get(task.service_id), draft.tasks.get(task.id)
    if service is None and old is not None and HIDDEN in old.error:  # a task outlasts its service
        return replace(task, error=old.error)
    return with_safe_error(task, service, draft.field("caches")[RedactionCache])


def _forget_tasks(draft: SnapshotDraft, at: float) -> None:
    """Drops the cached tasks of removed services. Otherwise they would stay until all tasks are fetched again."""
    services = draft.services
    gone = {
        id for id, read in draft.field("tasks_of").items() if id and id not in services and read < at - TOMBSTONE_TTL
    }
    for id in gone:
        del draft.map("tasks_of")[id]
    for task in draft.tasks_of(gone) if gone else ():
        draft.drop(Kind.TASK, task.id)


def _tasks(draft: SnapshotDraft, listing: Listing) -> None:
    at = listing.at
    before = draft.field("tasks_of")
    last_full = draft.field("listed").get(Kind.TASK)
    if listing.complete and last_full is not None and last_full > at:
        return
    requested = listing.scope.services if listing.scope is not None else None
    items = cast(Iterable[Task], listing.items)
    # An older list of all tasks must not overwrite a newer list of one service's tasks.
    tasks = [
        t for t in items if (requested is None or t.service_id in requested) and before.get(t.service_id, 0.0) <= at
    ]
    old_tasks = draft.tasks
    known = list(old_tasks.values()) if requested is None else draft.tasks_of(requested)
    differing: list[tuple[Task | None, Task]] = []
    for task in tasks:
        old = old_tasks.get(task.id)
        if old is None or (task != old and task.version >= old.version):
            new = _redacted(draft, task) if task.error else task
            if old is not None and old.interrupted:
                new = replace(new, interrupted=True)
            if new != old:
                differing.append((old, new))
    for _, task in differing:
        draft.put(Kind.TASK, task.id, task)
    reportable = [(o, t) for o, t in differing if last_full is not None or t.service_id in before]
    draft.events += derive_task_events(draft, reportable, at)
    present = {t.id for t in tasks}
    gone = [t.id for t in known if t.id not in present and before.get(t.service_id, 0.0) <= at]
    for id in gone:
        draft.drop(Kind.TASK, id)
    if requested is None:
        names = {t.service_id for t in tasks} | draft.services.keys()
        _record_listing(draft, listing)
    else:
        names = set(requested)
    if any(before.get(name, 0.0) < at for name in names):
        tasks_of = draft.map("tasks_of")
        tasks_of.update({name: at for name in names if tasks_of.get(name, 0.0) < at})
    if requested is None and Kind.SERVICE in draft.field("listed"):
        for name in [n for n in draft.field("tasks_of") if n not in draft.services and n not in names]:
            del draft.map("tasks_of")[name]


#: Task states that produce an event, with the event's severity. The states from ``assigned`` to ``starting`` do not.
_EVENT_SEVERITY = {
    "running": "ok",
    "complete": "",
    "shutdown": "",
    "failed": "err",
    "rejected": "err",
    "orphaned": "err",
}


def derive_task_events(draft: SnapshotDraft, differing: Sequence[tuple[Task | None, Task]], at: float) -> list[Event]:
    """Returns events for the tasks that changed between two task lists, in time order.

    Docker itself emits no task events. ``differing`` has an (old, new) pair for each changed task. ``at`` is the time
    at which the newer list was requested. ``draft`` must already contain the new tasks.
    """
    events: list[Event] = []
    slots: dict[tuple[str, int], list[Task]] = {}
    if started := {new.service_id for _, new in differing if new.state == "running" and new.slot}:
        for task in draft.tasks_of(started):
            slots.setdefault((task.service_id, task.slot), []).append(task)
    leader = leader_of(draft.nodes) if draft.field("clocks") else ""
    for old, new in differing:
        if old is None:
            created = new.created or new.since or at
            events.append(_event(draft, new, "created", created, "chg", short_image(new.image)))
        was = old.state if old is not None else ""
        when = new.since or new.updated or at
        if new.state != was and new.state in _EVENT_SEVERITY:
            text = _text(draft, new, slots.get((new.service_id, new.slot), ()))
            events.append(_event(draft, new, new.state, when, _EVENT_SEVERITY[new.state], text))
        if new.state == "pending" and new.error and (old is None or (was, old.error) != ("pending", new.error)):
            events.append(_event(draft, new, "pending", when, "warn", new.error))
    with_offsets = [replace(e, ahead=draft.ahead(stamped_by(e, leader))) for e in events]
    return sorted(with_offsets, key=lambda e: e.order)


def _event(draft: SnapshotDraft, task: Task, action: str, time: float, severity: str, text: str) -> Event:
    service = draft.services.get(task.service_id)
    name = service.name if service is not None else task.service_id[:12]
    if task.slot:
        name = f"{name}.{task.slot}"
    elif task.node_id:
        name = f"{name}.{_node(draft, task.node_id)}"
    return Event(
        time=time,
        time_nano=int(time * 1e9),
        source=EventSource.DERIVED,
        scope="swarm",
        type=Kind.TASK.value,
        action=action,
        id=task.id,
        name=name,
        node_id=task.node_id,
        attributes={"service": task.service_id, "slot": str(task.slot), "container": task.container_id},
        text=text,
        severity=severity,
    )


def _text(draft: SnapshotDraft, task: Task, slot: Sequence[Task]) -> str:
    if task.failed:
        text = task.error or task.message
        if task.exit_code and str(task.exit_code) not in text:
            text = f"{text}, {exit_text(task.exit_code)}" if text else exit_text(task.exit_code)
        return text
    if task.state == "running":
        return _describe_node(draft, task, slot)
    return exit_text(task.exit_code) if task.exit_code is not None else ""


def _describe_node(draft: SnapshotDraft, task: Task, slot: Sequence[Task]) -> str:
    """Returns display text that says where a task runs, normally ``on NODE``.

    If the previous task in the same slot ran on another node, the text is ``moved from OLD to NODE``.
    """
    earlier = [t for t in slot if t.id != task.id and (t.created or 0.0) < (task.created or 0.0)]
    before = max(earlier, key=lambda t: t.created or 0.0, default=None) if task.slot else None
    if before is not None and before.node_id and before.node_id != task.node_id:
        destination = f" to {_node(draft, task.node_id)}" if task.node_id else ""
        return f"moved from {_node(draft, before.node_id)}{destination}"
    return f"on {_node(draft, task.node_id)}" if task.node_id else ""


def _node(draft: SnapshotDraft, node_id: str) -> str:
    node = draft.nodes.get(node_id)
    return node.name if node is not None else node_id[:12]
