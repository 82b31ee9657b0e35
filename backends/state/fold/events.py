"""Applies Docker events to a snapshot. If an event lacks the new state, its object is marked for refetching."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from backends.model import Attachment, Container, Event, EventSource, Key, Kind
from backends.model.relay import HELPER
from backends.state.describe import base_action, describe, exit_code
from backends.state.event_times import leader_of, stamped_by
from backends.state.fold.draft import TOMBSTONE_TTL, SnapshotDraft
from backends.state.fold.inputs import Dirty
from backends.state.fold.own_objects import as_logged, is_relay_noise, put_own_object


def fold_events(draft: SnapshotDraft, events: Sequence[Event], *, replay: bool = False) -> None:
    """Applies Docker events to ``draft``, the cluster state being built. Duplicate or outdated events are harmless.

    Pass ``replay=True`` for the past events that an engine sends when dnet-tui connects to it. Those events do not mark
    objects for refetching, because all objects are about to be fetched anyway.
    """
    before = set(draft.dirty) if replay else None
    draft.replaying = replay
    leader = leader_of(draft.nodes) if draft.field("clocks") else ""
    offsets = set(map(draft.ahead, {leader, *[event.node_id for event in events]}))
    common_offset = offsets.pop() if len(offsets) == 1 else None
    engine, add = EventSource.ENGINE, draft.events.append
    for event in events:
        if event.source is not engine:
            add(event)
            continue
        # Fast path: in a flood of events, nearly all are about the user's containers rather than dnet-tui's own.
        ordinary = event.type == "container" and HELPER not in event.attributes
        if not ordinary and is_relay_noise(draft, event):
            continue
        ahead = draft.ahead(stamped_by(event, leader)) if common_offset is None else common_offset
        described = describe(event, draft, ahead)
        if (entry := described if ordinary else as_logged(draft, described)) is not None:
            add(entry)
        # Most events are the ``exec_*`` events of health checks, which change no state.
        if not event.action.startswith("exec_") and (fold := _FOLD.get(event.type)) is not None:
            fold(draft, event)
    if before is not None:
        draft.dirty = before


def _remove(draft: SnapshotDraft, event: Event, kind: Kind, id: str) -> None:
    """Removes an object from the snapshot, and records when it was removed.

    A slow API response may still list the object. The recorded time keeps that response from adding it back.

    Use this only for objects whose IDs are never reused.
    """
    if not put_own_object(draft, Key(kind, id), None) and draft.get(kind, id) is None:
        base = draft.listed(kind, event.node_id) or draft.listed(kind, "", swarm=True)
        if base is not None and event.time <= base:
            return
    draft.drop(kind, id)
    draft.mark(Key(kind, id), event.time)


def _is_outdated(draft: SnapshotDraft, event: Event, key: Key) -> bool:
    """Returns whether ``event`` is older than dnet-tui's data about the Docker object that ``key`` identifies."""
    base = draft.listed(key.kind, event.node_id)
    if base is not None and event.time <= base:
        return True
    reported = draft.reported_at(key)
    return reported is not None and event.time < reported


# -- containers -----------------------------------------------------------------------------------------


def _started(c: Container, e: Event) -> Container:
    return replace(c, state="running", since=e.time, exit_code=None, health="", status="")


def _restarted(c: Container, e: Event) -> Container:
    return c if c.state == "running" else _started(c, e)


def _died(c: Container, e: Event) -> Container:
    code = exit_code(e)
    loop = c.restart_loop and replace(c.restart_loop, exit_code=code)
    return replace(c, state="exited", since=e.time, exit_code=code, health="", status="", restart_loop=loop)


def _stopped(c: Container, e: Event) -> Container:
    return c if c.state != "running" else replace(c, state="exited", since=e.time, health="", status="")


def _paused(c: Container, e: Event) -> Container:
    return c if c.state == "paused" else replace(c, state="paused", status="")


def _unpaused(c: Container, e: Event) -> Container:
    return c if c.state == "running" else replace(c, state="running", status="")


def _health_changed(c: Container, e: Event) -> Container:
    health = e.action.partition(":")[2].strip()
    return c if c.health == health or c.state != "running" else replace(c, health=health, status="")


def _renamed(c: Container, e: Event) -> Container:
    return c if not e.name or c.name == e.name else replace(c, name=e.name)


#: Events that carry a container's new state; all others leave it unchanged.
_STATES: dict[str, Callable[[Container, Event], Container]] = {
    "start": _started,
    "restart": _restarted,
    "die": _died,
    "stop": _stopped,
    "pause": _paused,
    "unpause": _unpaused,
    "health_status": _health_changed,
    "rename": _renamed,
}


def _container(draft: SnapshotDraft, event: Event) -> None:
    action = base_action(event)
    if action == "destroy":
        _remove(draft, event, Kind.CONTAINER, event.id)
        return
    if action == "oom":
        id = event.attributes.get("com.docker.swarm.service.id") or event.id
        killed = draft.map("killed")
        for old in [i for i, at in killed.items() if at < event.time - TOMBSTONE_TTL]:
            if old not in draft.services and old not in draft.containers:
                del killed[old]
        killed[id] = event.time
        return
    if action == "update" and event.id in draft.field("killed"):
        draft.map("killed")[event.id] = 0.0
        return
    if action == "commit":
        draft.dirty.add(Dirty(Kind.IMAGE, "whole", "", event.node_id))
        return
    change = _STATES.get(action)
    if change is None and action != "create":
        return
    key = Key(Kind.CONTAINER, event.id)
    if _is_outdated(draft, event, key):
        return
    container = draft.containers.get(event.id)
    if container is None:
        if draft.reported_at(key) is None:
            draft.dirty.add(Dirty(Kind.CONTAINER, "id", event.id, event.node_id))
        return
    if change is None:
        return
    draft.put(Kind.CONTAINER, event.id, change(container, event))
    draft.mark(key, event.time)
    if action == "start" and any(_lacks_address(a) for a in container.networks):
        # A container gets its addresses between "connect" and "start", and no event reports them.
        draft.dirty.add(Dirty(Kind.CONTAINER, "id", event.id, event.node_id))
    elif container.restart_loop is not None:
        # No event tells a restart by the engine from a stop or a start by hand, which end the loop.
        draft.dirty.add(Dirty(Kind.CONTAINER, "id", event.id, event.node_id))


def _lacks_address(attachment: Attachment) -> bool:
    return not (attachment.ipv4 or attachment.ipv6) and attachment.network not in ("host", "none")


# -- networks, volumes, images --------------------------------------------------------------------------


def _network(draft: SnapshotDraft, event: Event) -> None:
    action = base_action(event)
    if action == "destroy" and _left_node(draft, event):
        if not _is_outdated(draft, event, Key(Kind.NETWORK, event.id)):
            # A manager keeps listing a removed network until its local copy is destroyed. Such a list may have added
            # the network back to the snapshot, so check whether it still exists.
            draft.dirty.add(Dirty(Kind.NETWORK, "id", event.id, event.node_id))
        return
    if action in ("destroy", "remove"):
        _remove(draft, event, Kind.NETWORK, event.id)
    elif action in ("create", "update"):
        draft.dirty.add(Dirty(Kind.NETWORK, "id", event.id, event.node_id))
    elif action in ("connect", "disconnect"):
        _attachment(draft, event, action == "connect")


def _left_node(draft: SnapshotDraft, event: Event) -> bool:
    """Returns whether a network's ``destroy`` event only means that an overlay network was removed from one node.

    A node emits this event when its last task on the network ends. The network still exists in the swarm.
    """
    network = draft.networks.get(event.id)
    sees_swarm = draft.listed(Kind.NODE, "", swarm=True) is not None
    if network is None or not network.is_swarm or event.scope != "local":
        return False
    # At startup, past events may arrive after the networks were fetched, but before the nodes were.
    return sees_swarm or _is_outdated(draft, event, network.key)


def _attachment(draft: SnapshotDraft, event: Event, joined: bool) -> None:
    id = event.attributes.get("container", "")
    key = Key(Kind.CONTAINER, id)
    network = draft.networks.get(event.id)
    if network is None and joined and draft.reported_at(Key(Kind.NETWORK, event.id)) is None:
        draft.dirty.add(Dirty(Kind.NETWORK, "id", event.id, event.node_id))
    if not id or _is_outdated(draft, event, key):
        return
    container = draft.containers.get(id)
    if joined:
        # The event contains neither the IP address nor the MAC address, so they must be fetched.
        if container is not None or draft.reported_at(key) is None:
            draft.dirty.add(Dirty(Kind.CONTAINER, "id", id, event.node_id))
        if network is not None and network.inspected:
            draft.dirty.add(Dirty(Kind.NETWORK, "endpoints", event.id, event.node_id))
        return
    if container is not None:
        left = tuple(a for a in container.networks if not a.is_on(event.id, event.name))
        if len(left) != len(container.networks):
            draft.put(Kind.CONTAINER, id, replace(container, networks=left))
            draft.mark(key, event.time)
    if network is not None and network.endpoints and any(e.container_id == id for e in network.endpoints):
        rest = tuple(e for e in network.endpoints if e.container_id != id)
        draft.put(Kind.NETWORK, event.id, replace(network, endpoints=rest))
        draft.mark(network.key, event.time)


def _volume(draft: SnapshotDraft, event: Event) -> None:
    action = base_action(event)
    if action not in ("create", "destroy"):
        return
    id = f"{event.node_id}/{event.id}"
    key = Key(Kind.VOLUME, id)
    if _is_outdated(draft, event, key):
        return
    if action == "create":
        # A removed volume's name may be used again.
        draft.dirty.add(Dirty(Kind.VOLUME, "id", id, event.node_id))
        return
    draft.drop(Kind.VOLUME, id)
    draft.mark(key, event.time)


def _image(draft: SnapshotDraft, event: Event) -> None:
    action = base_action(event)
    if action in ("push", "save", "mount", "unmount"):
        return
    if action == "delete":
        _remove(draft, event, Kind.IMAGE, f"{event.node_id}/{event.id}")
        return
    base = draft.listed(Kind.IMAGE, event.node_id)
    if base is None or event.time > base:
        draft.dirty.add(Dirty(Kind.IMAGE, "whole", "", event.node_id))


# -- swarm objects --------------------------------------------------------------------------------------
# These events are timestamped by the leader's clock, so they are never checked for being outdated. At worst, a
# duplicate event causes an extra query.


def _service(draft: SnapshotDraft, event: Event) -> None:
    draft.dirty.add(Dirty(Kind.TASK, "service", event.id, event.node_id))
    if base_action(event) == "remove":
        _remove(draft, event, Kind.SERVICE, event.id)
    else:
        _apply_replicas(draft, event)
        draft.dirty.add(Dirty(Kind.SERVICE, "id", event.id, event.node_id))


def _apply_replicas(draft: SnapshotDraft, event: Event) -> None:
    """Updates a service's replica count from a scaling event, without waiting for the service to be refetched.

    Ignores the past events that an engine sends when dnet-tui connects to it. The service list is fetched right after
    those events, and is more recent.
    """
    replicas = event.attributes.get("replicas.new", "")
    service = draft.services.get(event.id)
    if draft.replaying or service is None or service.replicas is None or not replicas.isdigit():
        return
    if service.replicas != int(replicas):
        draft.put(Kind.SERVICE, event.id, replace(service, replicas=int(replicas), desired=int(replicas)))


def _node(draft: SnapshotDraft, event: Event) -> None:
    action = base_action(event)
    attributes = event.attributes
    # Managers update a node for many reasons that its event does not name.
    if action != "update" or any(f"{name}.new" in attributes for name in ("role", "leader", "reachability")):
        # Roles, leader and counts of managers are part of an engine's info.
        draft.dirty.add(Dirty(Kind.ENGINE, "whole", "", event.node_id))
    if action != "update" or any(f"{name}.new" in attributes for name in ("state", "availability")):
        draft.dirty.add(Dirty(Kind.TASK, "node", event.id, event.node_id))
    if action == "remove":
        _remove(draft, event, Kind.NODE, event.id)
    else:
        draft.dirty.add(Dirty(Kind.NODE, "id", event.id, event.node_id))


def _secret(draft: SnapshotDraft, event: Event) -> None:
    kind = Kind.SECRET if event.type == "secret" else Kind.CONFIG
    if base_action(event) == "remove":
        _remove(draft, event, kind, event.id)
    else:
        draft.dirty.add(Dirty(kind, "id", event.id, event.node_id))


def _daemon(draft: SnapshotDraft, event: Event) -> None:
    draft.dirty.add(Dirty(Kind.ENGINE, "whole", "", event.node_id))


_FOLD: dict[str, Callable[[SnapshotDraft, Event], None]] = {
    "container": _container,
    "network": _network,
    "volume": _volume,
    "image": _image,
    "service": _service,
    "node": _node,
    "secret": _secret,
    "config": _secret,
    "daemon": _daemon,
    "plugin": _daemon,
}
