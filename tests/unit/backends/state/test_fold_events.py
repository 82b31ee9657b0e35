"""Events that carry state are folded at once."""

from __future__ import annotations

from backends.model import EMPTY, Event, Kind, Service
from backends.state.fold.fold import fold
from backends.state.fold.inputs import EngineEvents, Listing


def test_scale_event_updates_replicas_before_the_next_listing() -> None:
    # GIVEN a service of three replicas
    service = Service(id="s1", name="web", version=5, replicas=3, desired=3, running=3, has_counts=True)
    snapshot = fold(EMPTY, [Listing(Kind.SERVICE, [service], 10.0)]).snapshot
    event = Event(time=11.0, type="service", action="update", id="s1", attributes={"replicas.new": "4"})
    # WHEN a scale event arrives
    folded = fold(snapshot, [EngineEvents([event])])
    # THEN the replica count is updated and the service is marked dirty
    assert folded.snapshot.services["s1"].replicas == 4
    assert any(dirty.kind is Kind.SERVICE for dirty in folded.dirty)
    # AND a replayed event, which is older than the listing, is ignored
    again = fold(snapshot, [EngineEvents([event], replay=True)])
    assert again.snapshot.services["s1"].replicas == 3
