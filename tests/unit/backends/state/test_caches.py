"""Each cluster has its own caches: using two in turn rebuilds nothing, and closing one frees them."""

from __future__ import annotations

import gc
import weakref
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest
from msgspec.structs import replace as changed

from backends.model import EMPTY, Kind, Service, Snapshot
from backends.state import evaluation, grouping
from backends.state.findings import findings
from backends.state.fold.fold import fold
from backends.state.fold.inputs import Listing
from backends.state.grouping import Memo
from backends.state.relations import relations
from backends.state.store import Store
from tests.unit.tui.views.tables.tables_world import NOW, render_context, world
from tui.views.locations import Location
from tui.views.overview.overview import overview
from tui.views.tables.registry import TABLES


def cluster() -> Store:
    """A store that shares no mapping with any other."""
    return Store(world())


def show_everything(snapshot: Snapshot) -> None:
    """Computes the findings, the Overview, and all cells and details of all lists."""
    ctx = render_context(snapshot)
    findings(snapshot, NOW)
    overview(ctx, 160, 40)
    for view, spec in TABLES.items():
        for row in spec.rows(snapshot, Location(view)):
            for column in spec.columns:
                column.cell(row, ctx)
    for spec in (TABLES["services"], TABLES["nodes"], TABLES["networks"], TABLES["containers"]):
        assert spec.detail is not None
        spec.detail(next(iter(spec.rows(snapshot, Location(spec.id)))), ctx, 60)


@pytest.fixture
def rebuilds(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Records every rebuild of an index, a memo or a service's health."""
    log: list[str] = []

    def logged(name: str, work: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **named: Any) -> Any:
            log.append(name)
            return work(*arguments, **named)

        return call

    get = Memo.get
    monkeypatch.setattr(
        Memo, "get", lambda memo, s, inputs, build, *a, **k: get(memo, s, inputs, logged("memo", build), *a, **k)
    )
    monkeypatch.setattr(grouping._Index, "advance", logged("index", grouping._Index.advance))
    monkeypatch.setattr(evaluation, "service_health", logged("health", evaluation.service_health))
    return log


@pytest.fixture
def no_collector() -> Iterator[None]:
    """The app freezes the objects that exist at start-up, so a cycle among them is never collected."""
    gc.disable()
    yield
    gc.enable()


def test_two_clusters_in_turn_rebuild_nothing(rebuilds: list[str]) -> None:
    # GIVEN two clusters with the same object IDs, each shown once
    stores = cluster(), cluster()
    for store in stores:
        show_everything(store.snapshot)
    assert set(rebuilds) == {"memo", "index", "health"}
    rebuilds.clear()
    # WHEN they are shown in turn
    for store in (*stores, *stores):
        show_everything(store.snapshot)
    # THEN nothing is computed again
    assert rebuilds == []


def test_the_snapshot_on_screen_stays_cached_while_the_feed_moves_on(rebuilds: list[str]) -> None:
    # GIVEN a snapshot on screen, which the feed has left behind
    store = cluster()
    shown = store.snapshot

    def look() -> object:
        return dict(evaluation.services_health(shown, NOW)), list(map(relations(shown).tasks_of, shown.services))

    def lose_task(number: int) -> None:
        store.apply([Listing(Kind.TASK, list(store.snapshot.tasks.values())[1:], NOW + number)])
        evaluation.services_health(store.snapshot, NOW)

    before, _ = look(), look()
    lose_task(1)
    look()
    # WHEN more changes are evaluated
    for number in range(2, 8):
        lose_task(number)
    assert evaluation.services_health(store.snapshot, NOW) != before[0]
    rebuilds.clear()
    # THEN the screen gets the same answers, without any work
    assert (look(), rebuilds) == (before, [])


def test_a_change_regroups_only_its_object_while_another_cluster_is_in_use(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN two indexed clusters, and no way to scan a mapping for changes
    stores = cluster(), cluster()
    for store in stores:
        relations(store.snapshot).services_of_stack("shop")
    monkeypatch.delattr(grouping, "compress")
    # WHEN each gets a new service
    for number, store in enumerate(stores):
        new = Service(id=f"new-{number}", labels={"com.docker.stack.namespace": "new"})
        store.apply([Listing(Kind.SERVICE, [*store.snapshot.services.values(), new], NOW + 1)])
    # THEN each index has its own
    found = [[one.id for one in relations(store.snapshot).services_of_stack("new")] for store in stores]
    assert found == [["new-0"], ["new-1"]]


@pytest.mark.usefixtures("no_collector")
def test_dropping_a_store_frees_its_caches_at_once() -> None:
    # GIVEN a cluster that has been shown
    store = cluster()
    show_everything(store.snapshot)
    snapshot, caches = weakref.ref(store.snapshot), weakref.ref(store.snapshot.caches)
    # WHEN its store is dropped
    del store
    # THEN nothing keeps them
    assert (snapshot(), caches()) == (None, None)


def test_snapshots_share_caches_only_within_a_cluster() -> None:
    listing = [Listing(Kind.SERVICE, [Service(id="a")], NOW)]
    store = Store()
    caches = store.snapshot.caches
    store.apply(listing)
    store.update_load({})
    assert store.snapshot.caches is caches
    others = (EMPTY, Store().snapshot, Store(store.snapshot).snapshot, fold(EMPTY, listing).snapshot, Snapshot())
    assert len({id(caches), *(id(other.caches) for other in others)}) == 1 + len(others)


def test_a_derived_snapshot_and_its_original_both_stay_correct() -> None:
    # GIVEN a snapshot, and a plan's copy in which all nodes are down and no tasks exist
    real = cluster().snapshot
    planned = replace(real, tasks={}, nodes={id: changed(node, state="down") for id, node in real.nodes.items()})

    def answers(snapshot: Snapshot) -> object:
        tasks = relations(snapshot).tasks_of("svc-webapp1")
        return findings(snapshot, NOW), tasks, overview(render_context(snapshot), 160, 40)

    uncached = [answers(Store(snapshot).snapshot) for snapshot in (real, planned)]
    assert uncached[0] != uncached[1]
    # WHEN they are queried in turn THEN each gives the same answers as with empty caches
    assert [answers(snapshot) for snapshot in (real, planned, real, planned)] == uncached * 2


def test_values_of_objects_that_no_longer_exist_are_dropped() -> None:
    memo: Memo[int] = Memo(per="services")
    snapshot = Snapshot()
    for number in range(1000):
        assert memo.get(snapshot, (), number.__int__, id=str(number)) == number
    (entries,) = snapshot.caches.values()
    assert len(entries) < 100


def test_a_stable_memo_keeps_an_equal_value() -> None:
    memo: Memo[list[int]] = Memo(stable=True)
    snapshot = Snapshot()
    first = memo.get(snapshot, (), lambda: [1], tick=1)
    assert memo.get(snapshot, (), lambda: [1], tick=2) is first
    assert memo.get(snapshot, (), lambda: [2], tick=3) == [2]
