"""Task polling: immediate after an event, throttled during a flood."""

from __future__ import annotations

from types import MappingProxyType
from typing import Any

from msgspec.structs import replace as msgspec_replace

from backends.model import Service, Snapshot
from backends.state.feed.queries import DEBOUNCE, prefer_full_listing
from backends.state.feed.task_polls import MANY_SERVICES, TaskPolls


def snapshot(count: int, **fields: Any) -> Snapshot:
    services = {f"s{number}": Service(id=f"s{number}", name=f"s{number}", **fields) for number in range(count)}
    return Snapshot(services=MappingProxyType(services))


def test_dirty_service_is_polled_after_the_debounce() -> None:
    # GIVEN a recent poll of another service
    polls, state = TaskPolls(), snapshot(5)
    polls.mark_dirty(["s1"], 100.0)
    polls.on_sent(["s1"], 100.2)
    # WHEN something happens to one, THEN its tasks are due
    polls.mark_dirty(["s2"], 100.3)
    when, services = polls.due(100.3, state, frozenset())
    assert when == 100.3 + DEBOUNCE
    assert services == ("s2",)


def test_change_just_before_or_during_a_poll_repeats_it() -> None:
    # GIVEN a service whose tasks are due, and one on which nothing happened
    polls, state = TaskPolls(), snapshot(2)
    polls.mark_dirty(["s0"], 100.0)
    # WHEN it changes again just before the poll
    polls.mark_dirty(["s0"], 100.14)
    polls.on_sent(["s0"], 100.15)
    # THEN exactly one more poll is due
    assert polls._dirty == {"s0": 100.14 + DEBOUNCE}
    polls.on_sent(["s0"], 101.15)
    assert polls._dirty == {}
    # WHEN a service changes while a full listing is in flight THEN it stays dirty
    polls.mark_dirty(["s0"], 110.0)
    polls.mark_dirty(["s1"], 110.5)
    polls.all_read(state, 110.2)
    assert polls._dirty == {"s1": 110.5 + DEBOUNCE}


def test_flood_of_updates_is_throttled() -> None:
    # GIVEN events of very many services
    polls, state = TaskPolls(), snapshot(200)
    polls.mark_dirty(list(state.services), 100.0)
    when, first = polls.due(101.0, state, frozenset())
    assert when is not None
    assert when <= 101.0
    # WHEN the first batch has been polled
    polls.on_sent(first, 101.0)
    # THEN the next come later, but those on screen at once
    when, _ = polls.due(101.0, state, frozenset())
    assert when is not None
    assert when > 102.0
    seen = next(id for id in state.services if id not in first)
    when, services = polls.due(101.0, state, frozenset({seen}))
    assert when is not None
    assert when <= 101.0
    assert seen in services
    # AND eventually all are polled
    polled, now = set(first), 101.0
    while len(polled) < 200:
        when, services = polls.due(now, state, frozenset())
        assert when is not None
        assert services
        now = max(now, when)
        polls.on_sent(services, now)
        polled |= set(services)
    assert len(polls._dirty) <= MANY_SERVICES


def test_degraded_service_has_priority_in_a_flood() -> None:
    services = dict(snapshot(300).services)
    services["s299"] = Service(id="s299", name="s299", replicas=2, running=1, has_counts=True)
    polls, state = TaskPolls(), Snapshot(services=MappingProxyType(services))
    polls.mark_dirty(["s299"], 99.0)
    polls.on_sent(["s299"], 99.5)
    polls.mark_dirty(list(services), 100.0)
    assert "s299" in polls.due(101.0, state, frozenset())[1]
    polls.on_sent(["s299"], 101.0)
    assert polls.due(101.0, state, frozenset(), flooded=True) == (104.0, ("s299",))


def test_degraded_service_is_detected_in_each_new_snapshot() -> None:
    # GIVEN services that have all their replicas
    polls = TaskPolls()
    state = snapshot(3, replicas=2, running=2, has_counts=True)
    assert polls.due(1.0, state, frozenset()) == (None, ())
    # WHEN one loses a replica
    services = {**state.services, "s1": msgspec_replace(state.services["s1"], running=1)}
    # THEN its tasks are read
    assert polls.due(1.0, Snapshot(services=MappingProxyType(services)), frozenset())[1] == ("s1",)


def test_full_listing_is_preferred_only_when_cheaper() -> None:
    assert not prefer_full_listing(100, 1_300, 0)
    assert prefer_full_listing(400, 1_300, 1_300_000)
    assert not prefer_full_listing(400, 1_300, 13_000_000)
    assert prefer_full_listing(3_000, 1_300, 13_000_000)


def test_unlisted_services_are_not_polled() -> None:
    # GIVEN events for an existing service, a removed one, and one that is not listed yet
    polls, state = TaskPolls(), snapshot(2)
    polls.mark_dirty(["s1", "gone", "new"], 100.0)
    # THEN only the existing one is polled: an unknown service makes the whole request fail with 404
    assert polls.due(101.0, state, frozenset())[1] == ("s1",)
    # WHEN the new one is listed THEN it is polled too
    new = Service(id="new", name="new")
    listed = Snapshot(services=MappingProxyType({**state.services, "new": new}))
    assert polls.due(101.0, listed, frozenset())[1] == ("new", "s1")
    # THEN unlisted services are eventually forgotten
    polls.forget(listed.services)
    assert set(polls._dirty) == {"s1", "new"}
