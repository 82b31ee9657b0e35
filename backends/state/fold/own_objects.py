"""Keeps the Docker objects that dnet-tui creates for itself separate from the user's objects.

There are four groups of such objects:

- The relay service and its networks, configs and containers. This temporary swarm service lets dnet-tui reach
  nodes without SSH.
- The guard services and their configs, which keep the volumes of stopped services in use.
- The services, networks, configs and containers of a rehearsed restore, which are hidden and kept nowhere.
- The Docker configs in which dnet-tui stores each stack's deploy history (revisions) and deploy lock.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

from msgspec.structs import replace

from backends.model import Config, Event, Key, Kind, Network, RelayService, Service
from backends.model.guard import GUARD_PREFIX, GuardService, as_guard, is_guard
from backends.model.own_configs import is_own_config, parse_own_name
from backends.model.rehearsal import REHEARSAL_PREFIX, is_rehearsal
from backends.model.relay import HELPER, HUB_LABEL, NAME_PREFIX, NODE_LABEL, OWN_PREFIXES, RUN_LABEL, USER_LABEL, is_own
from backends.state.fold.draft import SnapshotDraft
from backends.state.fold.inputs import Listing

_KINDS = (Kind.SERVICE, Kind.NETWORK, Kind.CONFIG)
#: Maximum size of ``Snapshot.relays_seen``.
_MAX_SEEN = 2000
_OwnObject = RelayService | GuardService | Network | Config
#: The ``Snapshot`` attribute that holds each type of own object. The configs of relays and guards are not kept.
_FIELD_OF_TYPE = {
    RelayService: "relays",
    GuardService: "guard_services",
    Network: "relay_networks",
    Config: "own_configs",
}
_FIELDS = {Kind.SERVICE: ("relays", "guard_services"), Kind.NETWORK: ("relay_networks",), Kind.CONFIG: ("own_configs",)}


def set_own_aside(draft: SnapshotDraft, listing: Listing) -> Listing:
    """Filters dnet-tui's internal services, networks and configs out of ``listing``, a list of objects from the engine.

    Returns the filtered listing, which is what the user sees. The internal objects are stored separately in ``draft``,
    the snapshot being built.
    """
    kind = listing.kind
    if kind not in _KINDS:
        return listing
    items = cast(Sequence[Service | Network | Config], listing.items)
    relays = {item.id: item for item in items if is_own(item.name, item.labels)}
    kept = {id: item for id, item in relays.items() if not is_rehearsal(item.name, item.labels)}
    if kind is Kind.CONFIG:
        kept = {item.id: item for item in items if isinstance(item, Config) and is_own_config(item)}
        relays |= kept
    if listing.authority and listing.stop is None:
        _store(draft, listing, kept)
    return replace(listing, items=[item for item in items if item.id not in relays]) if relays else listing


def _store(draft: SnapshotDraft, listing: Listing, relays: dict[str, Service | Network | Config]) -> None:
    kind, at, scope = listing.kind, listing.at, listing.scope
    if (draft.listed(kind, listing.node_id, swarm=kind is not Kind.NETWORK) or at) > at:
        return
    for id in relays.keys() | _stored_ids(draft, kind):
        key, item = Key(kind, id), relays.get(id)
        if (scope is not None and id not in scope.ids) or (draft.reported_at(key) or at) > at:
            continue
        put_own_object(draft, key, _own_service(item) if isinstance(item, Service) else item)
        if scope is not None:
            draft.mark(key, at)


def _stored_ids(draft: SnapshotDraft, kind: Kind) -> set[str]:
    return {id for field in _FIELDS[kind] for id in draft.field(field)}


def _own_service(service: Service) -> RelayService | GuardService:
    labels = service.labels
    if is_guard(service.name, labels):
        return as_guard(service)
    return RelayService(
        id=service.id,
        name=service.name,
        run=labels[RUN_LABEL],
        node_id=labels.get(NODE_LABEL, ""),
        hub_node_id=labels.get(HUB_LABEL, ""),
        user=labels.get(USER_LABEL, ""),
        image=service.image,
        created=service.created,
    )


def put_own_object(draft: SnapshotDraft, key: Key, value: _OwnObject | None) -> bool:
    """Stores a service, network or config that dnet-tui created for its own use, separately from the user's objects.

    If ``value`` is ``None``, removes the object instead. Returns whether anything changed.
    """
    if value is None:
        field = next((each for each in _FIELDS.get(key.kind, ()) if key.id in draft.field(each)), None)
    else:
        field = _FIELD_OF_TYPE[type(value)]
    if field is None or (old := draft.field(field).get(key.id)) == value:
        return False
    if value is None:
        del draft.map(field)[key.id]
        if key.id in draft.field("relays_seen"):  # move it to the end
            draft.map("relays_seen")[key.id] = draft.map("relays_seen").pop(key.id)
    else:
        draft.map(field)[key.id] = value
    if isinstance(value, RelayService):
        seen = draft.map("relays_seen")
        seen[key.id] = value
        if len(seen) > _MAX_SEEN:
            del seen[next(iter(seen))]
    if isinstance(config := value or old, Config):
        draft.own_config_changed(config)
    else:
        draft.links_changed = True
    return True


def forget_own_objects(draft: SnapshotDraft) -> None:
    for kind in _KINDS:
        for id in _stored_ids(draft, kind):
            put_own_object(draft, Key(kind, id), None)


def is_relay_noise(draft: SnapshotDraft, event: Event) -> bool:
    """Returns whether a Docker event is a side effect of dnet-tui's own access to a node, and should be ignored.

    Events about the relay service's containers, images and overlay network are ignored. So are execs in dnet-tui's
    helper containers.

    Some later events contain only an ID. The IDs of these containers and images are therefore stored in ``draft``, the
    snapshot being built.
    """
    attributes, ids = event.attributes, draft.field("relay_ids")
    if event.type == "container":
        if HELPER in attributes and event.action.startswith("exec_"):
            return True  # every command sent through the relay service runs as an exec in a helper container
        ours = HELPER in attributes and (RUN_LABEL in attributes or event.name.startswith(OWN_PREFIXES))
    elif event.type == "image":
        ours = HELPER in attributes or event.id in ids
    else:
        overlay = event.scope == "local" and attributes.get("type") == "overlay"
        is_own_overlay = overlay and _has_own_name(draft, event, NAME_PREFIX, REHEARSAL_PREFIX)
        return attributes.get("container") in ids or is_own_overlay
    if ours and (event.id in ids) == (event.action in ("destroy", "delete")):
        draft.set("relay_ids", ids ^ {event.id})
    return ours


def as_logged(draft: SnapshotDraft, event: Event) -> Event | None:
    """Returns a Docker event as it should appear in the event log, or ``None`` to hide it.

    Events about the user's objects are returned unchanged. Events about objects that dnet-tui creates for its own use
    are reworded or hidden. For example, creating the config that records a stack deploy is logged as ``revision 4
    recorded``.
    """
    if event.type == "config" and (own := parse_own_name(event.name)) and draft.get(Kind.CONFIG, event.id) is None:
        stack, number = own
        if not number or event.action != "create":
            return None
        return replace(event, type="stack", action="update", id=stack, name=stack, text=f"revision {number} recorded")
    is_rehearsed_volume = event.type == "volume" and event.id.startswith(REHEARSAL_PREFIX)
    if is_rehearsed_volume or _has_own_name(draft, event, GUARD_PREFIX, REHEARSAL_PREFIX):
        return None
    if not _has_own_name(draft, event, NAME_PREFIX):
        return event
    if event.type != "service":
        return None
    if event.action in ("create", "remove"):
        return replace(event, text="dnet-tui's relay service")  # ``describe.relay_text`` adds details later
    return event if event.text else None


def _has_own_name(draft: SnapshotDraft, event: Event, *prefixes: str) -> bool:
    """Returns whether an event is about one of dnet-tui's internal services, networks or configs.

    These events carry no labels, so the object is recognized by the prefix of its name. Returns ``False`` if
    the object is already known to belong to the user.
    """
    return event.name.startswith(prefixes) and event.type in _KINDS and draft.get(Kind(event.type), event.id) is None
