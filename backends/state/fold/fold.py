"""Computes the next snapshot of the cluster from the previous one plus new events and query results.

All updates to the cluster state go through the pure function ``fold``.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import assert_never

from msgspec import Struct
from msgspec.structs import replace

from backends.model import Changes, ClockOffset, EngineInfo, Event, EventSource, Key, Kind, Network, Snapshot
from backends.model.relay import is_own
from backends.state.fold.draft import SnapshotDraft
from backends.state.fold.inputs import (
    LOCAL_KINDS,
    SWARM_KINDS,
    ClockChanged,
    ClockMeasured,
    Dirty,
    EngineEvents,
    EngineInfoReceived,
    Gap,
    Input,
    LinkChanged,
    Listing,
    ManagerProblem,
    NetworkInspected,
    NodeLeft,
    StreamMark,
    SwarmReceived,
)
from backends.state.fold.listings import fold_listing, is_leftover
from backends.state.fold.own_objects import forget_own_objects
from backends.util.wording import duration


class FoldResult(Struct, frozen=True):
    """The new snapshot after applying a batch of updates, and what changed."""

    snapshot: Snapshot
    """The new snapshot; the same object as before if nothing changed."""
    changes: Changes
    events: tuple[Event, ...]
    """New entries for the event log, in input order.

    They include Docker's events, the task events that dnet-tui derives by polling, and notices such as "events may be
    missing".
    """
    dirty: frozenset[Dirty]
    """Objects that must be fetched again from the engine, because they changed but their new state is unknown."""


def fold(snapshot: Snapshot, inputs: Sequence[Input]) -> FoldResult:
    """Returns the snapshot that results from applying engine responses and events to ``snapshot``, in order.

    Does not mutate its arguments. One call with all ``inputs`` gives the same result as one call per input.
    """
    draft = SnapshotDraft(snapshot)
    for item in inputs:
        _fold(draft, item)
    result = draft.snapshot()
    return FoldResult(result, draft.changes(), tuple(draft.events), frozenset(draft.dirty))


def _fold(draft: SnapshotDraft, item: Input) -> None:
    match item:
        case EngineEvents():
            from backends.state.fold.events import fold_events  # the first paint has no events

            fold_events(draft, item.events, replay=item.replay)
        case Listing():
            fold_listing(draft, item)
        case EngineInfoReceived():
            _engine(draft, item)
        case SwarmReceived():
            if draft.field("swarm") != item.swarm:
                draft.set("swarm", item.swarm)
                draft.changed(item.swarm.key)
            draft.touch(item.at)
        case NetworkInspected():
            _inspected(draft, item)
        case LinkChanged():
            _link(draft, item)
        case ManagerProblem():
            if draft.field("manager_problem") != item.text:
                draft.set("manager_problem", item.text)
                draft.links_changed = True
        case ClockChanged():
            _clock(draft, item)
        case ClockMeasured():
            _clock_measured(draft, item)
        case NodeLeft():
            _forget_node(draft, item.node_id)
        case StreamMark():
            draft.events.append(_mark(item))
        case Gap():
            draft.events.append(replace(_gap(item), ahead=draft.ahead(item.node_id)))
        case _:
            assert_never(item)


def _link(draft: SnapshotDraft, change: LinkChanged) -> None:
    if not change.node_id:
        if draft.field("link") != change.link:
            draft.set("link", change.link)
            draft.links_changed = True
    elif draft.field("links").get(change.node_id) != change.link:
        draft.map("links")[change.node_id] = change.link
        draft.links_changed = True


def _engine(draft: SnapshotDraft, received: EngineInfoReceived) -> None:
    draft.touch(received.at)
    info = received.info
    if not received.primary:
        known: EngineInfo | None = draft.field("engines").get(info.swarm.node_id)
        if known is None or not _same_except_clock(known, info):
            draft.map("engines")[info.swarm.node_id] = info
            draft.changed(info.key)
            draft.links_changed = True
        return
    known = draft.field("engine")
    # The engine's system time differs in every response, which alone does not justify a new snapshot.
    if known is not None and _same_except_clock(known, info):
        return
    draft.set("engine", info)
    draft.changed(info.key)
    draft.links_changed = True
    if known is None:
        return
    if known.swarm.node_id != info.swarm.node_id:
        _forget_local(draft, known.swarm.node_id, info.swarm.node_id)
    was, now = known.swarm, info.swarm
    if was.state not in ("", "inactive") and (
        now.state in ("", "inactive") or (now.cluster_id and was.cluster_id and now.cluster_id != was.cluster_id)
    ):
        _forget_swarm(draft)


def _same_except_clock(known: EngineInfo, info: EngineInfo) -> bool:
    return replace(known, system_time=info.system_time, clock=info.clock) == info


def _forget_local(draft: SnapshotDraft, old: str, new: str) -> None:
    """Drops an engine's own objects, such as containers, after its node ID changed from ``old`` to ``new``.

    The ID changes when the engine joins or leaves a swarm. The objects are then fetched again under the new ID.
    """
    for kind in LOCAL_KINDS:
        if _drop_local(draft, kind, old):
            draft.dirty.add(Dirty(kind, "whole", "", new))


def _drop_local(draft: SnapshotDraft, kind: Kind, node_id: str) -> bool:
    """Removes a node's local objects of one kind, such as its volumes, from the snapshot being built.

    Returns whether objects of that kind had been fetched from the node.
    """
    for id in draft.candidate_ids_on(kind, node_id):
        value = draft.get(kind, id)
        if getattr(value, "node_id", "") == node_id and not (isinstance(value, Network) and value.is_swarm):
            draft.drop(kind, id)
    if (kind, node_id) not in draft.field("listed_on"):
        return False
    del draft.map("listed_on")[kind, node_id]
    return True


def _forget_node(draft: SnapshotDraft, node_id: str) -> None:
    for kind in LOCAL_KINDS:
        _drop_local(draft, kind, node_id)
    for name in ("links", "engines", "clocks"):
        if node_id in draft.field(name):
            del draft.map(name)[node_id]
            draft.links_changed = True


def _forget_swarm(draft: SnapshotDraft) -> None:
    """Drops all swarm objects from the snapshot, after the connected engine has left that swarm."""
    for kind in SWARM_KINDS:
        for id in list(draft.all(kind)):
            draft.drop(kind, id)
        if kind in draft.field("listed"):
            del draft.map("listed")[kind]
    for id, network in list(draft.networks.items()):
        if network.is_swarm:
            draft.drop(Kind.NETWORK, id)
    forget_own_objects(draft)
    if draft.field("tasks_of"):
        draft.map("tasks_of").clear()
    if (swarm := draft.field("swarm")) is not None:
        draft.set("swarm", None)
        draft.changed(swarm.key)


def _clock(draft: SnapshotDraft, change: ClockChanged) -> None:
    """Corrects the stored "last fetched" times after an engine's clock was set back, so none is in the future."""
    names = ("listed_on", "as_of", "listed", "tasks_of") if change.primary else ("listed_on", "as_of")
    for name in names:
        times = draft.field(name)
        keys = [(kind, change.node_id) for kind in LOCAL_KINDS] if name == "listed_on" else times
        for key in [key for key in keys if times.get(key, 0.0) > change.at]:
            draft.map(name)[key] = change.at


def _clock_measured(draft: SnapshotDraft, measurement: ClockMeasured) -> None:
    old: ClockOffset | None = draft.field("clocks").get(measurement.node_id)
    if old == measurement.clock:
        return
    draft.map("clocks")[measurement.node_id] = measurement.clock
    # Users see the offset in whole seconds.
    if abs((old.significant if old is not None else 0.0) - measurement.clock.significant) >= 1.0:
        draft.links_changed = True


def _inspected(draft: SnapshotDraft, inspection: NetworkInspected) -> None:
    key = Key(Kind.NETWORK, inspection.network.id)
    reported = draft.reported_at(key)
    network = inspection.network
    old = draft.networks.get(network.id)
    if reported is not None and reported > inspection.at:
        if old is not None:
            draft.dirty.add(Dirty(Kind.NETWORK, "endpoints", key.id, inspection.node_id))
        if old is None or not (old.is_swarm and old.inspected):
            return
        # All nodes are asked at once, and another node's newer response lacks this node's endpoints.
        network = replace(old, endpoints=network.endpoints)
    if is_own(network.name, network.labels) or (old is None and is_leftover(draft, network)):
        return
    if old is not None and network.is_swarm:
        # A node reports only its own endpoints, so keep those of the other nodes.
        others = tuple(e for e in old.endpoints if e.node_id != inspection.node_id)
        network = replace(network, endpoints=others + network.endpoints)
        if network.config_from and old.subnets and (not network.subnets or others):
            # With ``--config-from``, each node reports its own subnet, or none if it has no task. Keep the first one.
            network = replace(network, ipam=old.ipam)
    if network != old:
        draft.put(Kind.NETWORK, network.id, network)
    draft.mark(key, inspection.at)


def _mark(mark: StreamMark) -> Event:
    action, severity = ("ended", "warn") if mark.ended else ("back", "ok")
    return Event.marker(
        EventSource.STREAM, mark.at, mark.node_id, mark.text, type="stream", action=action, severity=severity
    )


def _gap(gap: Gap) -> Event:
    text = gap.text or f"{duration(gap.end - gap.start)} of events may be missing"
    span = {"start": repr(gap.start), "end": repr(gap.end)}
    return Event.marker(EventSource.GAP, gap.end, gap.node_id, text, type="stream", action=gap.action, attributes=span)
