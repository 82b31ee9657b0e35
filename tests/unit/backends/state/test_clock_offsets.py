"""Clock skew: measuring offsets, and ordering the events of all nodes by them."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from backends.cluster.combined import EngineCluster
from backends.engine.responses import clock_offset, measure_offset
from backends.model import EMPTY, ClockOffset, Event, EventSource, Key, Kind, ManagerStatus, Node, Task
from backends.model.api import Interest
from backends.state.event_times import choose_offset, stamped_by
from backends.state.fold.fold import fold
from backends.state.fold.inputs import ClockMeasured, EngineEvents, Gap, Listing
from backends.state.store import EventRing
from tests.unit.backends.cluster.scripted import NODE, ManualClock, ScriptedEngine, container, populate

WORKER = "node-2"
times = st.floats(1e9, 2e9)
spans = st.floats(0.0, 30.0)


def node(id: str, leader: bool = False) -> Node:
    return Node(id=id, hostname=id, manager=ManagerStatus(leader=leader) if leader else None)


def event(time: float, node_id: str = NODE, **more: str) -> Event:
    fields = {"type": "container", "action": "start", "id": f"{node_id}@{time}", "node_id": node_id, **more}
    return Event(time=time, time_nano=int(time * 1e9), **fields)  # type: ignore[arg-type]


def clock(ahead: float, error: float = 0.05, at: float = 0.0) -> ClockOffset:
    return ClockOffset(ahead=ahead, error=error, at=at)


# -- measuring ------------------------------------------------------------------------------------------


@given(sent_at=times, ahead=st.floats(-1e6, 1e6), there=spans, back=spans)
def test_the_true_offset_is_within_the_error(sent_at: float, ahead: float, there: float, back: float) -> None:
    # GIVEN a clock with an offset, and arbitrary latency in each direction
    offset = measure_offset(sent_at + there + ahead, sent_at, sent_at + there + back)
    # THEN the true offset is within the error of the measurement
    assert abs(offset.ahead - ahead) <= offset.error + 1e-5


@given(sent_at=times, ahead=st.floats(-1e6, 1e6), there=spans, back=spans)
def test_header_resolution_is_part_of_the_error(sent_at: float, ahead: float, there: float, back: float) -> None:
    offset = measure_offset(float(int(sent_at + there + ahead)), sent_at, sent_at + there + back, resolution=1.0)
    assert abs(offset.ahead - ahead) <= offset.error + 1e-5
    assert offset.error >= 0.5


@given(sent_at=times, there=spans, back=spans)
def test_a_clock_that_is_right_is_never_corrected(sent_at: float, there: float, back: float) -> None:
    assert measure_offset(sent_at + there, sent_at, sent_at + there + back).significant == 0.0


def test_date_header_is_used_without_system_time() -> None:
    # GIVEN an engine that reports no system time
    offset = clock_offset(None, "Tue, 14 Nov 2023 22:14:20 GMT", 1_700_000_000.0, 1_700_000_000.2)
    # THEN the Date header is used, with one-second resolution: 60.4 s ± 0.6
    assert offset is not None
    assert (round(offset.ahead, 3), round(offset.error, 3)) == (60.4, 0.601)
    # AND without a valid header there is no measurement
    assert clock_offset(None, "", 1.0, 2.0) is None
    assert clock_offset(None, "yesterday", 1.0, 2.0) is None


def test_offset_is_replaced_only_if_better_or_inconsistent() -> None:
    current = clock(37.0, 0.05)
    assert choose_offset(None, current) is current
    # GIVEN a consistent measurement of similar precision THEN the offset is unchanged
    assert choose_offset(current, clock(37.02, 0.04, 60.0)) is current
    # GIVEN a much more precise one THEN it is used
    assert choose_offset(current, clock(37.03, 0.01, 60.0)).ahead == 37.03
    # GIVEN an inconsistent one, however imprecise, THEN the clock was set and it is used
    assert choose_offset(current, clock(0.0, 2.0, 60.0)).ahead == 0.0
    # GIVEN one a day later THEN drift is added to the old error
    assert choose_offset(current, clock(40.0, 0.2, 86_400.0)).ahead == 40.0
    assert choose_offset(current, clock(40.0, 6.0, 86_400.0)) is current


def test_an_offset_within_the_error_does_not_count() -> None:
    assert clock(0.4, 0.5).significant == 0.0
    assert clock(-0.4, 0.3).significant == -0.4


# -- whose clock ----------------------------------------------------------------------------------------


def test_the_leader_stamps_what_changes_in_the_swarm() -> None:
    # GIVEN swarm events from a manager, THEN only removals carry that manager's own time
    update = event(1.0, NODE, type="service", action="update", scope="swarm")
    assert stamped_by(update, "leader") == "leader"
    assert stamped_by(replace(update, action="remove"), "leader") == NODE
    # AND local events carry their engine's time, and task states that of their node
    assert stamped_by(event(1.0, WORKER), "leader") == WORKER
    task = event(1.0, WORKER, type="task", action="running", scope="swarm")
    assert stamped_by(task, "leader") == WORKER
    assert stamped_by(replace(task, action="created"), "leader") == "leader"


# -- in order -------------------------------------------------------------------------------------------


@given(
    happened=st.lists(st.tuples(st.integers(0, 10_000), st.sampled_from([NODE, WORKER, "n3"])), max_size=40),
    offsets=st.fixed_dictionaries({NODE: st.integers(-900, 900), WORKER: st.integers(-900, 900), "n3": st.just(0)}),
)
def test_events_of_all_nodes_are_in_the_order_they_happened(
    happened: list[tuple[int, str]], offsets: dict[str, int]
) -> None:
    # GIVEN nodes whose clocks are off by whole seconds, and events with those timestamps
    clocks = [ClockMeasured(clock(float(ahead)), id) for id, ahead in offsets.items()]
    base = fold(EMPTY, clocks).snapshot
    ring = EventRing()
    events = [event(1e6 + at + offsets[id], id, id=f"c{number}") for number, (at, id) in enumerate(happened)]
    # WHEN each engine reports its events twice
    for id in offsets:
        node_events = [e for e in events if e.node_id == id]
        for _ in range(2):
            ring.add(fold(base, [EngineEvents(node_events)]).events)
    # THEN each appears once, in true order, with its original timestamp
    merged = ring.tail(100)
    assert [e.at for e in merged] == sorted(1e6 + at for at, _ in happened)
    assert {(e.id, e.time, e.time_nano) for e in merged} == {(e.id, e.time, e.time_nano) for e in events}


def test_events_of_the_swarm_are_corrected_by_the_leaders_clock() -> None:
    # GIVEN a leader that is 90 s ahead, whose events are reported by another manager
    base = fold(
        EMPTY,
        [
            Listing(Kind.NODE, [node(NODE), node(WORKER, leader=True)], 1.0),
            ClockMeasured(clock(90.0), WORKER),
            Listing(Kind.TASK, [], 1.0),
        ],
    ).snapshot
    (corrected,) = fold(
        base, [EngineEvents([event(1090.0, NODE, type="service", action="update", scope="swarm")])]
    ).events
    assert corrected.at == 1000.0
    # AND a task's state uses its node's clock, and its creation the leader's
    task = Task(id="t", service_id="s", slot=1, node_id=NODE, state="running", since=1001.0, created=1090.0)
    created, runs = fold(base, [Listing(Kind.TASK, [task], 1002.0)]).events
    assert (created.action, created.at, runs.action, runs.at) == ("created", 1000.0, "running", 1001.0)
    # AND a gap is corrected by its engine's clock
    (gap,) = fold(base, [Gap(1080.0, 1095.0, WORKER)]).events
    assert gap.at == 1005.0


def test_only_visible_offset_changes_notify() -> None:
    # GIVEN a clock that is 37 s ahead
    first = fold(EMPTY, [ClockMeasured(clock(37.0), WORKER)])
    assert first.changes.links
    # WHEN it is measured again with nearly the same result THEN no change is reported
    again = fold(first.snapshot, [ClockMeasured(clock(37.01), WORKER)])
    assert again.snapshot.clocks[WORKER].ahead == 37.01
    assert not again.changes
    # AND an identical measurement creates no new snapshot
    assert fold(again.snapshot, [ClockMeasured(clock(37.01), WORKER)]).snapshot is again.snapshot


# -- all together ---------------------------------------------------------------------------------------


async def test_events_of_a_skewed_worker_are_merged_in_order() -> None:
    manual_clock = ManualClock()
    manager, worker = ScriptedEngine(manual_clock), ScriptedEngine(manual_clock, manager=False, node_id=WORKER)
    populate(manager)
    manager.put(node(WORKER))
    worker.put(replace(container("w0"), node_id=WORKER))
    # GIVEN a worker whose clock is 37 s ahead
    worker.info_value = replace(worker.info_value, clock=clock(37.0, at=manual_clock.now))
    cluster = EngineCluster(manager, clock=manual_clock, interest=Interest(kinds=frozenset({Kind.CONTAINER})))
    await cluster.start()
    await manual_clock.advance(1.0)
    cluster.add(WORKER, worker)
    await manual_clock.advance(1.0)
    # WHEN things happen in turn on both
    for number, engine in enumerate((manager, worker, manager, worker)):
        ahead = 37.0 if engine is worker else 0.0
        engine.event("container", "exec_start", f"x{number}", at=manual_clock.now + ahead)
        await manual_clock.advance(1.0)
    # THEN the events alternate and keep their original timestamps
    events = [e for e in cluster.events.tail(99) if e.source is EventSource.ENGINE]
    assert [e.id for e in events] == ["x0", "x1", "x2", "x3"]
    assert [round(e.time - e.at) for e in events] == [0, 37, 0, 37]
    # AND replaying them after a reconnect creates no duplicates
    worker.cut()
    await manual_clock.advance(10.0)
    assert [e.id for e in cluster.events.tail(99) if e.source is EventSource.ENGINE] == ["x0", "x1", "x2", "x3"]
    # AND container state is still folded by the engine's own time
    worker.event("container", "die", "w0", at=manual_clock.now + 37.0, exitCode="1")
    await manual_clock.advance(1.0)
    assert cluster.snapshot.containers["w0"].state == "exited"
    assert Key(Kind.CONTAINER, "w0") in cluster.snapshot.as_of
    await cluster.aclose()
