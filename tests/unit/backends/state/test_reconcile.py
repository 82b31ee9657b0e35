"""Scheduling of engine queries by the schedule, with simulated time."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from itertools import pairwise

import pytest

from backends.model import EMPTY, Container, Key, Kind, Network, Service, Snapshot, Value, Volume
from backends.model.api import Interest
from backends.state.feed.queries import COUNTS, MAX_IDS, MAX_IDS_IN_FLOOD, REPAIR, TASKS, EngineQuery, PollRate
from backends.state.feed.schedule import QuerySchedule
from backends.state.fold.fold import fold
from backends.state.fold.inputs import Dirty, Listing, Scope

N = "node-1"


class Simulation:
    """Drives a schedule against an engine that responds instantly."""

    def __init__(self, *kinds: Kind, manager: bool = True, services: Iterable[str] = ()) -> None:
        self.schedule = QuerySchedule()
        self.schedule.manager, self.schedule.node_id = manager, N
        self.schedule.watch(Interest(kinds=frozenset(kinds), services=frozenset(services)))
        self.now = 0.0
        self.snapshot: Snapshot = EMPTY
        self.sizes: dict[Kind, int] = {}

    def load(self, kind: Kind, *values: Value) -> None:
        self.snapshot = fold(self.snapshot, [Listing(kind, values, self.now, N)]).snapshot

    def run(self, seconds: float) -> list[tuple[float, EngineQuery]]:
        """Advances the time and returns the queries sent."""
        end, sent = self.now + seconds, list[tuple[float, EngineQuery]]()
        while True:
            soonest, queries = self.schedule.next(self.now, self.snapshot)
            for query in queries:
                sent.append((round(self.now, 2), query))
                self.schedule.on_sent(query, self.now)
                self.schedule.on_response(query, self.now, self.sizes.get(query.kind, 100), 1)
                if query == EngineQuery(Kind.TASK):
                    self.schedule.tasks.all_read(self.snapshot, self.now)
            if not queries:
                if soonest is None or soonest > end:
                    self.now = end
                    return sent
                self.now = soonest


def of(kind: Kind, sent: list[tuple[float, EngineQuery]]) -> list[tuple[float, Scope | None]]:
    return [(at, query.scope) for at, query in sent if query.kind is kind]


def test_poll_interval_scales_with_size_within_bounds() -> None:
    assert PollRate(100.0, 2.0, 30.0).interval(10) == 2.0
    assert PollRate(100.0, 2.0, 30.0).interval(1000) == 10.0
    assert PollRate(100.0, 2.0, 30.0).interval(10**9) == 30.0


def test_watched_kind_is_listed_immediately_then_periodically() -> None:
    sent = of(Kind.CONTAINER, Simulation(Kind.CONTAINER).run(100))
    assert sent == [(0.0, None), (30.0, None), (60.0, None), (90.0, None)]


def test_large_listings_are_polled_less_often() -> None:
    sim = Simulation(Kind.CONTAINER)
    sim.sizes[Kind.CONTAINER] = 13_000_000
    assert of(Kind.CONTAINER, sim.run(299)) == [(0.0, None)]


def test_count_polling_interval_depends_on_response_size() -> None:
    small, large = Simulation(Kind.SERVICE), Simulation(Kind.SERVICE)
    for one in (small, large):
        one.load(Kind.SERVICE, Service(id="s"))
    large.sizes[Kind.SERVICE] = 3_000_000
    assert len(of(Kind.SERVICE, small.run(10))) == 11
    assert len(of(Kind.SERVICE, large.run(100))) == 2
    assert COUNTS.interval(3_000_000) == 75.0


def test_dirty_ids_are_batched_into_one_request() -> None:
    sim = Simulation(Kind.CONTAINER)
    sim.run(10)
    sim.schedule.mark([Dirty(Kind.CONTAINER, "id", f"c{i}") for i in range(50)], sim.snapshot, 10.0)
    sim.run(0.05)
    sim.schedule.mark([Dirty(Kind.CONTAINER, "id", "late")], sim.snapshot, 10.05)
    sent = of(Kind.CONTAINER, sim.run(5))
    assert [(at, len(scope.ids)) for at, scope in sent if scope] == [(10.15, 51)]


def test_change_just_before_a_query_repeats_the_query() -> None:
    # GIVEN a dirty container and network that are almost due
    sim = Simulation(Kind.CONTAINER)
    sim.schedule.watch(Interest(kinds=frozenset({Kind.CONTAINER}), networks=frozenset({"n"})))
    sim.load(Kind.NETWORK, Network(id="n", name="n"))
    sim.run(10)
    changes = [Dirty(Kind.CONTAINER, "id", "c"), Dirty(Kind.NETWORK, "endpoints", "n")]
    sim.schedule.mark(changes, sim.snapshot, 10.0)
    sim.run(0.14)
    # WHEN they change again just before the query, whose response may miss that change
    sim.schedule.mark(changes, sim.snapshot, 10.14)
    sent = sim.run(5)
    # THEN they are queried exactly twice
    assert [at for at, scope in of(Kind.CONTAINER, sent) if scope] == [10.15, 11.15]
    assert [at for at, query in sent if query.network == "n"] == [10.15, 11.15]


def test_change_just_before_a_full_listing_repeats_the_listing() -> None:
    # GIVEN an event that schedules a full network listing for 10.15
    sim = Simulation(Kind.NETWORK)
    sim.run(10)
    changes = [Dirty(Kind.NETWORK, "whole")]
    sim.schedule.mark(changes, sim.snapshot, 10.0)
    sim.run(0.14)
    # WHEN another arrives just before the query, whose response may miss that change
    sim.schedule.mark(changes, sim.snapshot, 10.14)
    sent = sim.run(5)
    # THEN networks are listed exactly twice
    assert of(Kind.NETWORK, sent) == [(10.15, None), (11.15, None)]


def test_earlier_changes_share_one_listing() -> None:
    # GIVEN two events that require a full listing, both well before it is due
    sim = Simulation(Kind.NETWORK)
    sim.run(10)
    for event_time in (10.0, 10.05):
        sim.schedule.mark([Dirty(Kind.NETWORK, "whole")], sim.snapshot, event_time)
    # THEN one listing covers both
    assert of(Kind.NETWORK, sim.run(5)) == [(10.15, None)]


def test_kind_is_queried_at_most_once_per_second() -> None:
    sim = Simulation(Kind.CONTAINER)
    sim.run(10)
    for i in range(100):
        sim.schedule.mark([Dirty(Kind.CONTAINER, "id", f"c{i}")], sim.snapshot, sim.now)
        sim.run(0.03)
    times = [at for at, _ in of(Kind.CONTAINER, sim.run(3))]
    assert all(b - a >= 0.99 for a, b in pairwise(times))


def test_unwatched_kind_is_not_queried_until_watched() -> None:
    sim = Simulation(Kind.CONTAINER)
    sim.run(1)
    sim.schedule.watch(Interest())
    sim.schedule.mark([Dirty(Kind.CONTAINER, "id", "c1")], sim.snapshot, 1.0)
    assert of(Kind.CONTAINER, sim.run(10)) == []
    sim.schedule.watch(Interest(kinds=frozenset({Kind.CONTAINER})))
    assert of(Kind.CONTAINER, sim.run(1)) == [(11.0, Scope(ids=frozenset({"c1"})))]


def test_too_many_dirty_ids_cause_a_full_listing() -> None:
    sim = Simulation(Kind.CONTAINER)
    sim.run(5)
    sim.schedule.mark([Dirty(Kind.CONTAINER, "id", f"c{i}") for i in range(1000)], sim.snapshot, 5.0)
    assert of(Kind.CONTAINER, sim.run(2)) == [(5.15, None)]


def test_removed_container_is_dropped_by_a_partial_listing() -> None:
    sim = Simulation(Kind.CONTAINER)
    sim.load(Kind.CONTAINER, Container(id="c1", node_id=N))
    sim.run(5)
    sim.snapshot = fold(sim.snapshot, [Listing(Kind.CONTAINER, (), 3.0, N, Scope(ids=frozenset({"c1"})))]).snapshot
    assert "c1" not in sim.snapshot.containers


def test_failed_queries_back_off_exponentially() -> None:
    schedule = QuerySchedule()
    schedule.watch(Interest(kinds=frozenset({Kind.IMAGE})))
    now, times = 0.0, list[float]()
    while len(times) < 5:
        soonest, queries = schedule.next(now, EMPTY)
        for query in queries:
            schedule.on_sent(query, now)
            if query.kind is Kind.IMAGE:
                times.append(now)
                schedule.on_failure(query, now)
            else:
                schedule.on_response(query, now, 1, 1)
        if not queries and soonest is not None:
            now = soonest
    gaps = [b - a for a, b in pairwise(times)]
    assert gaps == [2.0, 4.0, 8.0, 16.0]


def test_polling_of_degraded_services_slows_down() -> None:
    sim = Simulation(Kind.SERVICE)
    sim.load(
        Kind.SERVICE,
        Service(id="s", replicas=2, running=1, has_counts=True),
        Service(id="ok", replicas=1, running=1, has_counts=True),
    )
    sim.sizes[Kind.TASK] = 10_000
    sent = of(Kind.TASK, sim.run(60))
    assert sent[0] == (0.0, Scope(services=frozenset({"s"})))
    assert 10 <= len(sent) <= 21


def test_tasks_of_small_visible_services_are_polled_every_second() -> None:
    sim = Simulation(Kind.SERVICE, services=["s"])
    sim.load(Kind.SERVICE, Service(id="s", replicas=1, running=1, has_counts=True))
    sent = of(Kind.TASK, sim.run(10))
    assert len(sent) == 11
    # AND the service counts then need no separate polling
    assert len(of(Kind.SERVICE, sim.run(10))) <= 1


def test_a_rollout_is_followed_for_a_while() -> None:
    sim = Simulation()
    sim.load(Kind.SERVICE, Service(id="s", replicas=1, running=1, has_counts=True))
    sim.run(5)
    sim.schedule.mark([Dirty(Kind.TASK, "service", "s")], sim.snapshot, 5.0)
    sent = of(Kind.TASK, sim.run(60))
    assert sent[0][0] == 5.15
    assert 10 <= len(sent) <= 17


def test_large_task_list_is_polled_rarely() -> None:
    sim = Simulation(Kind.TASK)
    sim.sizes[Kind.TASK] = 30_000_000
    assert of(Kind.TASK, sim.run(250)) == [(0.0, None)]
    assert TASKS.interval(100_000) == 2.0


def test_worker_is_queried_only_for_local_kinds() -> None:
    sent = Simulation(*Kind, manager=False).run(20)
    assert {query.kind for _, query in sent} == {Kind.CONTAINER, Kind.NETWORK, Kind.VOLUME, Kind.IMAGE, Kind.ENGINE}


def test_without_a_leader_only_the_swarm_is_probed() -> None:
    sim = Simulation(Kind.SERVICE, Kind.NODE, Kind.TASK, Kind.CONTAINER)
    sim.schedule.swarm_unavailable = True
    swarm = [query.kind for _, query in sim.run(30) if query.kind not in (Kind.CONTAINER, Kind.ENGINE)]
    assert set(swarm) == {Kind.SWARM}
    assert len(swarm) <= 7
    sim.schedule.swarm_unavailable = False
    sim.schedule.recovered(sim.now)
    assert {query.kind for _, query in sim.run(1)} >= {Kind.SERVICE, Kind.NODE, Kind.TASK}


def test_endpoints_are_queried_one_network_at_a_time() -> None:
    sim = Simulation()
    sim.load(Kind.NETWORK, *(Network(id=f"n{i}", node_id=N) for i in range(3)))
    sim.schedule.watch(Interest(networks=frozenset({"n0", "n1", "n2"})))
    sent = [(at, query.network) for at, query in sim.run(5) if query.network]
    assert [at for at, _ in sent] == [0.0, 1.0, 2.0]
    assert {name for _, name in sent} == {"n0", "n1", "n2"}
    sim.schedule.mark([Dirty(Kind.NETWORK, "endpoints", "n1")], sim.snapshot, 5.0)
    assert [(at, query.network) for at, query in sim.run(3) if query.network] == [(5.15, "n1")]


def test_disconnect_relists_all_watched_kinds() -> None:
    sim = Simulation(Kind.CONTAINER, Kind.NODE)
    sim.run(5)
    sim.schedule.on_disconnected()
    assert {query.kind for _, query in sim.run(0.5)} >= {Kind.CONTAINER, Kind.NODE}


def test_scopes_become_engine_filters() -> None:
    assert EngineQuery(Kind.CONTAINER).filters is None
    assert EngineQuery(Kind.CONTAINER, Scope(ids=frozenset({"b", "a"}))).filters == {"id": ["a", "b"]}
    assert EngineQuery(Kind.TASK, Scope(services=frozenset({"s"}))).filters == {"service": ["s"]}
    assert EngineQuery(Kind.VOLUME, Scope(ids=frozenset({Volume(name="v", node_id=N).id}))).filters == {"name": ["v"]}


def test_every_listed_kind_has_a_poll_rate() -> None:
    listed = {Kind.NODE, Kind.CONTAINER, Kind.NETWORK, Kind.VOLUME, Kind.IMAGE, Kind.CONFIG, Kind.SECRET}
    assert listed <= REPAIR.keys()


def test_slow_link_allows_one_query_at_a_time() -> None:
    schedule = Simulation(Kind.CONTAINER, Kind.NETWORK).schedule
    schedule.slow_until = 50.0
    _, (first,) = schedule.next(0.0, EMPTY)
    schedule.on_sent(first, 0.0)
    assert schedule.next(1.0, EMPTY) == (None, [])
    # WHEN the response is slow THEN the next query is for another kind
    schedule.on_response(first, 0.0, 100, 1, duration=10.0)
    _, (second,) = schedule.next(10.0, EMPTY)
    assert second.kind is not first.kind
    # AND the slow query is delayed even after a refresh
    schedule.on_response(second, 10.0, 100, 1)
    schedule.refresh(11.0)
    assert first not in schedule.next(29.0, EMPTY)[1]


def test_flood_prioritizes_new_and_visible_containers() -> None:
    sim = Simulation()
    sim.schedule.watch(Interest(kinds=frozenset({Kind.CONTAINER}), visible=frozenset({"c499"})))
    sim.sizes[Kind.CONTAINER] = 13_000_000
    sim.load(Kind.CONTAINER, *(Container(id=f"c{n}", node_id=N) for n in range(500)))
    sim.run(5)
    sent: list[frozenset[str]] = []
    for turn in range(5):
        ids = [*(f"c{100 * turn + n}" for n in range(100)), f"new{turn}"]
        sim.schedule.mark([Dirty(Kind.CONTAINER, "id", id) for id in ids], sim.snapshot, sim.now)
        sent += [scope.ids for _, scope in of(Kind.CONTAINER, sim.run(2)) if scope]
    assert [len(ids) for ids in sent] == [101, *[MAX_IDS_IN_FLOOD + 1] * 3, MAX_IDS_IN_FLOOD + 2]
    assert {"new4", "c499"} <= sent[-1]
    sent += [scope.ids for _, scope in of(Kind.CONTAINER, sim.run(2)) if scope]
    assert len(frozenset().union(*sent)) == 505


def test_flood_queries_a_container_once_it_is_visible() -> None:
    sim = Simulation(Kind.CONTAINER)
    sim.sizes[Kind.CONTAINER] = 13_000_000
    sim.load(Kind.CONTAINER, *(Container(id=f"c{n}", node_id=N) for n in range(400)))
    sim.run(5)
    sent = []
    for turn in range(4):
        if turn == 3:
            sim.schedule.watch(Interest(kinds=frozenset({Kind.CONTAINER}), visible=frozenset({"c190"})))
        ids = [f"c{100 * turn + n}" for n in range(100)]
        sim.schedule.mark([Dirty(Kind.CONTAINER, "id", id) for id in ids], sim.snapshot, sim.now)
        sent += [scope.ids for _, scope in of(Kind.CONTAINER, sim.run(2)) if scope]
    assert ["c190" in ids for ids in sent] == [False, False, False, True]


def test_service_flood_polls_tasks_of_degraded_or_visible_services() -> None:
    sim = Simulation(services=["s500"])
    sim.sizes[Kind.SERVICE] = 3_000_000
    services = [Service(id=f"s{n}", replicas=1, running=int(n != 600), has_counts=True) for n in range(1000)]
    sim.load(Kind.SERVICE, *services)
    sim.run(5)

    def read(sent: list[tuple[float, EngineQuery]]) -> set[str]:
        return {id for _, scope in of(Kind.TASK, sent) if scope for id in scope.services}

    turns = []
    for turn in range(10):
        ids = [f"s{100 * turn + n}" for n in range(100)]
        dirty = [one for id in ids for one in (Dirty(Kind.SERVICE, "id", id), Dirty(Kind.TASK, "service", id))]
        sim.schedule.mark(dirty, sim.snapshot, sim.now)
        turns.append(sim.run(1))
    assert read([one for turn in turns[3:] for one in turn]) == {"s500", "s600"}
    # THEN one list of all tasks catches up, but only after the flood
    assert all(scope for turn in turns for _, scope in of(Kind.TASK, turn))
    assert [scope for _, scope in of(Kind.TASK, sim.run(20))].count(None) == 1
    assert all(scope for _, scope in of(Kind.TASK, sim.run(600)))


def test_larger_flood_halves_the_query_rate() -> None:
    sim = Simulation(Kind.CONTAINER)
    sim.sizes[Kind.CONTAINER] = 13_000_000
    sim.load(Kind.CONTAINER, *(Container(id=f"c{n}", node_id=N) for n in range(3000)))
    sim.run(5)
    times = []
    for turn in range(10):
        ids = [f"c{300 * turn + n}" for n in range(300)]
        sim.schedule.mark([Dirty(Kind.CONTAINER, "id", id) for id in ids], sim.snapshot, sim.now)
        times += [at for at, _ in of(Kind.CONTAINER, sim.run(1))]
    assert [later - earlier for earlier, later in pairwise(times)] == pytest.approx([4.0, 4.0])


def test_flood_of_removals_does_not_starve_other_containers() -> None:
    sim = Simulation(Kind.CONTAINER)
    sim.sizes[Kind.CONTAINER] = 13_000_000
    sim.load(Kind.CONTAINER, Container(id="stays", node_id=N))
    sim.run(5)
    sim.schedule.mark([Dirty(Kind.CONTAINER, "id", f"new{n}") for n in range(200)], sim.snapshot, sim.now)
    sim.run(1)
    gone = [f"gone{n}" for n in range(200)]
    sim.schedule.mark([Dirty(Kind.CONTAINER, "id", id) for id in (*gone, "stays")], sim.snapshot, sim.now)
    removed = replace(sim.snapshot, as_of={Key(Kind.CONTAINER, id): 1.0 for id in gone})
    queries = sim.schedule.next(sim.now + 5, removed)[1]
    assert [query.scope.ids for query in queries if query.kind is Kind.CONTAINER] == [{"stays"}]


def test_removed_containers_are_dropped_from_the_queue() -> None:
    sim, ids = Simulation(Kind.CONTAINER), [f"c{n}" for n in range(20_000)]
    sim.sizes[Kind.CONTAINER] = 10**9
    sim.load(Kind.CONTAINER, *(Container(id=id, node_id=N) for id in ids))
    sim.run(5)
    for part in (ids[:200], ids[200:], ids[:200]):
        sim.run(4)
        sim.schedule.mark([Dirty(Kind.CONTAINER, "id", id) for id in part], sim.snapshot, sim.now)
    sim.snapshot = replace(sim.snapshot, containers={}, as_of={Key(Kind.CONTAINER, id): 1.0 for id in ids})
    assert of(Kind.CONTAINER, sim.run(20)) == []
    assert not sim.schedule._kinds[Kind.CONTAINER].dirty


def test_dirty_marks_of_unwatched_kinds_do_not_accumulate() -> None:
    sim = Simulation(Kind.VOLUME)
    sim.run(2)
    sim.schedule.watch(Interest())
    for n in range(MAX_IDS + 1):
        sim.schedule.mark([Dirty(Kind.VOLUME, "id", f"{n}"), Dirty(Kind.NETWORK, "endpoints", f"{n}")], EMPTY, 2.0)
    assert not sim.schedule._kinds[Kind.VOLUME].dirty
    assert not sim.schedule._endpoints.dirty
    sim.schedule.watch(Interest(kinds=frozenset({Kind.VOLUME})))
    assert of(Kind.VOLUME, sim.run(1)) == [(2.15, None)]
    other = QuerySchedule(primary=False)
    other.mark([Dirty(Kind.TASK, "service", "s")], EMPTY, 0.0)
    assert not other.tasks._dirty


@pytest.mark.parametrize(("pending", "filtered"), [(10, 10), (100, 100), (1000, None)])
def test_one_request_loads_the_tasks_of_all_pending_services(pending: int, filtered: int | None) -> None:
    sim = Simulation(Kind.SERVICE)
    services = (Service(id=f"s{n}", replicas=1, running=int(n >= pending), has_counts=True) for n in range(1000))
    sim.load(Kind.SERVICE, *services)
    assert [(at, scope and len(scope.services)) for at, scope in of(Kind.TASK, sim.run(5))] == [(0.0, filtered)]


def test_first_list_of_all_tasks_is_not_delayed_by_a_poll() -> None:
    sim = Simulation(Kind.SERVICE)
    sim.load(Kind.SERVICE, Service(id="s", replicas=1, has_counts=True))
    assert len(of(Kind.TASK, sim.run(0.1))) == 1
    sim.schedule.watch(Interest(kinds=frozenset({Kind.TASK})))
    assert of(Kind.TASK, sim.run(1)) == [(0.1, None)]
