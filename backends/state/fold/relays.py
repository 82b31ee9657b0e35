"""Keeps the objects of Swarm links apart from the user's objects."""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

from msgspec.structs import replace

from backends.model import Config, Key, Kind, Network, RelayService, Service
from backends.model.relay import HUB_LABEL, NODE_LABEL, RUN_LABEL, USER_LABEL, is_relay
from backends.state.fold.draft import SnapshotDraft
from backends.state.fold.inputs import Listing

#: Field of a snapshot that holds the links' objects of each kind. Their configs are not kept.
_FIELDS = {Kind.SERVICE: "relays", Kind.NETWORK: "relay_networks"}


def set_relays_aside(draft: SnapshotDraft, listing: Listing) -> Listing:
    """Stores the objects of Swarm links that ``listing`` has, and returns the listing without them."""
    kind = listing.kind
    if kind not in (Kind.SERVICE, Kind.NETWORK, Kind.CONFIG):
        return listing
    items = cast(Sequence[Service | Network | Config], listing.items)
    found = {item.id: item for item in items if is_relay(item.name, item.labels)}
    if kind in _FIELDS and listing.authority and listing.stop is None:
        _store(draft, listing, found)
    return replace(listing, items=[item for item in items if item.id not in found]) if found else listing


def _store(draft: SnapshotDraft, listing: Listing, found: dict[str, Service | Network | Config]) -> None:
    kind, at, scope = listing.kind, listing.at, listing.scope
    if (draft.listed(kind, listing.node_id, swarm=kind is Kind.SERVICE) or at) > at:
        return
    for id in found.keys() | draft.field(_FIELDS[kind]).keys():
        key, item = Key(kind, id), found.get(id)
        if (scope is not None and id not in scope.ids) or (draft.reported_at(key) or at) > at:
            continue
        put_relay(draft, key, _relay(item) if isinstance(item, Service) else item)
        if scope is not None:
            draft.mark(key, at)


def _relay(service: Service) -> RelayService:
    labels = service.labels
    return RelayService(
        id=service.id,
        name=service.name,
        run=labels[RUN_LABEL],
        node_id=labels.get(NODE_LABEL, ""),
        hub_node_id=labels.get(HUB_LABEL, ""),
        user=labels.get(USER_LABEL, ""),
        created=service.created,
    )


def put_relay(draft: SnapshotDraft, key: Key, value: RelayService | Network | Config | None) -> bool:
    """Stores an object of a Swarm link, or removes it if ``value`` is ``None``. Returns whether anything changed."""
    field = _FIELDS.get(key.kind)
    if field is None or draft.field(field).get(key.id) == value:
        return False
    if value is None:
        del draft.map(field)[key.id]
    else:
        draft.map(field)[key.id] = value
    draft.links_changed = True
    return True


def forget_relays(draft: SnapshotDraft) -> None:
    for kind, field in _FIELDS.items():
        for id in list(draft.field(field)):
            put_relay(draft, Key(kind, id), None)
