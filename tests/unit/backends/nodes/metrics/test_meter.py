"""Conversion of counters to load, and the bounded load history."""

from __future__ import annotations

import pytest

from backends.model.load import Load
from backends.model.node_reports import ContainerCounters, LoadReport, NodeCounters
from backends.nodes.metrics.history import LONG, MAX_PINNED, MAX_TOTAL_STEPS, SHORT, STEP, LoadHistory
from backends.nodes.metrics.meter import Meter
from backends.state.load import total

NOW = 1_700_000_000.0


def report(at: float, busy: float = 0.0, gone: tuple[str, ...] = (), **changed: ContainerCounters) -> LoadReport:
    return LoadReport(at, 2.0, 0.4, NodeCounters(busy, 4, 1000, 400, 100, 5), dict(changed), gone)


def test_load_is_the_rate_of_counter_growth() -> None:
    meter = Meter("python")
    assert (
        meter.update(report(10.0, 5.0, a=ContainerCounters(1_000_000_000, 50, 100, 200.0, 10, 20, 30, 40, 3)), 1.0)
        is None
    )
    load = meter.update(
        report(12.0, 7.0, a=ContainerCounters(2_000_000_000, 95, 100, 200.0, 210, 420, 30, 1040, 4)), 3.0
    )
    assert load is not None
    assert load.containers == {"a": Load(50.0, 95, 100, 200.0, 100.0, 200.0, 0.0, 500.0, 4)}
    assert (load.cpu, load.cores, load.under_pressure, load.disk_pressure) == (100.0, 4, ("a",), True)


def test_container_missing_from_a_report_is_idle() -> None:
    meter = Meter("python")
    meter.update(report(1.0, a=ContainerCounters(0, 5), b=ContainerCounters(0, 5)), 1.0)
    meter.update(report(2.0, a=ContainerCounters(500_000_000, 5)), 2.0)
    load = meter.update(report(3.0), 3.0)
    assert load is not None
    assert {id: (one.cpu, one.memory) for id, one in load.containers.items()} == {"a": (0.0, 5), "b": (0.0, 5)}
    gone = meter.update(report(4.0, gone=("a",)), 4.0)
    assert gone is not None
    assert set(gone.containers) == {"b"}


def test_hidden_network_metrics_are_unknown_not_zero() -> None:
    meter = Meter("python", hidden=True)
    meter.update(report(1.0, a=ContainerCounters(0, 5), b=ContainerCounters(0, 5)), 1.0)
    load = meter.update(report(2.0, a=ContainerCounters(5, 5)), 2.0)
    assert load is not None
    assert {one.network < 0 for one in load.containers.values()} == {True}
    assert total(load.containers.values()).received < 0
    assert total([Load(received=7.0), Load(received=8.0)]).received == 15.0


def test_restarted_container_has_no_negative_load() -> None:
    meter = Meter("python")
    meter.update(report(1.0, a=ContainerCounters(9_000_000_000, 5, received=900)), 1.0)
    load = meter.update(report(2.0, a=ContainerCounters(1_000_000, 5, received=3)), 2.0)
    assert load is not None
    assert load.containers["a"] == Load(0.0, 5)


def test_sustained_cpu_throttling_is_reported() -> None:
    meter, load = Meter("python"), None
    for at in range(1, 12):
        load = meter.update(report(float(at), a=ContainerCounters(at, 5, periods=10 * at, throttled=5 * at)), float(at))
        if at == 2:
            assert load is not None
            assert load.containers["a"].throttled == 0.5
    assert load is not None
    assert load.under_pressure == ("a",)


def test_history_is_longer_for_pinned_containers() -> None:
    history = LoadHistory()
    history.pin(frozenset({"seen"}))
    for number in range(2 * LONG):
        at = NOW + number * STEP
        history.add("node", {"seen": Load(float(number)), "other": Load(float(number), 7, sent=3.0)}, at)
        history.add("far", {"another": Load()}, at)
    for name, length in (("seen", LONG), ("other", SHORT)):
        past = history.of(name)
        assert len(past) == length
        assert past[-1].cpu == pytest.approx(2 * LONG - 1, rel=1 / 128)
    assert history.of("other")[-1] == Load(past[-1].cpu, 7, sent=3.0)
    # WHEN another container is pinned THEN its history starts with the existing samples
    history.pin(frozenset({"other"}))
    history.add("node", {"seen": Load(), "other": Load(1.0), "new": Load(5.0)}, at + STEP)
    assert [one.cpu for one in history.of("other")] == [*(one.cpu for one in past), 1.0]
    assert history.of("new") == [Load(5.0)]
    # WHEN enough others have been pinned since THEN its history is short again
    history.pin(frozenset(map(str, range(MAX_PINNED))))
    history.add("node", {"seen": Load()}, at + 2 * STEP)
    assert len(history.of("seen")) == SHORT
    # AND removed containers have no history
    assert history.of("other") == []
    history.forget("node")
    assert history.of("seen") == []


def test_the_history_of_many_containers_is_shorter() -> None:
    history, loads = LoadHistory(), dict.fromkeys(map(str, range(MAX_TOTAL_STEPS // 4)), Load())
    for number in range(8):
        history.add("node", loads, NOW + number * STEP)
    assert 4 <= len(history.of("1")) <= 5


def test_history_steps_have_a_fixed_length() -> None:
    history = LoadHistory()
    for names in ((), ("seen",)):
        # GIVEN infrequent samples, then frequent ones once the container is on screen
        for steps, cpu in ((0, 10.0), (3, 50.0)):
            history.add("node", {"seen": Load(cpu)}, NOW + steps * STEP)
        history.pin(names)
        for steps, cpu in ((4, 1.0), (4.2, 4.0), (4.8, 2.0), (5, 3.0)):
            history.add("node", {"seen": Load(cpu)}, NOW + steps * STEP)
        # THEN each step has one value, the highest
        assert [one.cpu for one in history.of("seen")] == [10.0, 50.0, 50.0, 50.0, 4.0, 3.0]
        history.forget("node")


@pytest.mark.parametrize("pinned", [(), ("seen",)])
def test_history_keeps_peaks_and_resets_on_restart(pinned: tuple[str, ...]) -> None:
    history = LoadHistory()
    history.add("node", {"seen": Load(8.0)}, NOW)
    history.pin(pinned)
    # WHEN another one comes within the same step
    history.add("node", {"new": Load(3.0), "seen": Load(1.0)}, NOW + 2)
    assert [one.cpu for one in history.of("seen")] == [8.0]
    # WHEN it is stopped for a while
    history.add("node", {"new": Load()}, NOW + STEP)
    history.add("node", {"new": Load(), "seen": Load(2.0)}, NOW + 2 * STEP)
    assert [one.cpu for one in history.of("seen")] == [2.0]


@pytest.mark.parametrize("cpu_limit", [0.0, 50.0])
def test_one_sample_shows_the_use_of_limits_unless_a_container_can_be_throttled(cpu_limit: float) -> None:
    counters = {"full": ContainerCounters(10**12, 95, 100), "other": ContainerCounters(10**12, 1, 0, cpu_limit)}
    report = LoadReport(5.0, 2.0, 0.1, NodeCounters(9.0, 2, 100, 50, 1000, 10), counters)
    load = Meter("python").update(report, 1.0, limits_only=True)
    assert (load and (load.under_pressure, load.disk_pressure, load.cpu)) == (
        None if cpu_limit else (("full",), True, 0)
    )
