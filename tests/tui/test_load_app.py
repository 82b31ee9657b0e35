"""CPU, memory, network and disk on the screen."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.model import Changes, Container, Key, Kind, Snapshot
from backends.model.load import Load, NodeLoad
from tests.tui.stage import cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_nav_app import row
from tui.app.app import DnetApp
from tui.views.locations import Location
from tui.widgets import table


def busy(**cpu: float) -> NodeLoad:
    """A node whose containers have the given CPU usage."""
    loads = {(name * 12)[:12]: Load(value, 1 << 30, 2 << 30, 100.0, 2000.0) for name, value in cpu.items()}
    return NodeLoad(
        containers=loads, at=5.0, interval=2.0, cost=0.4, collector="python", cores=4, cpu=sum(cpu.values())
    )


def machine(*more: str) -> Snapshot:
    """An engine with three containers, or more."""
    containers = [Container(id=(name * 64)[:64], name=name, state="running") for name in ("one", "two", "red", *more)]
    base = live()
    return replace(
        base, containers={container.id: container for container in containers}, nodes={}, services={}, tasks={}
    )


def measured(app: DnetApp, **cpu: float) -> None:
    cluster = cluster_of(app)
    node_id = cluster.snapshot.node_id
    containers = {id: replace_node(container, node_id) for id, container in cluster.snapshot.containers.items()}
    cluster.change(replace(cluster.snapshot, containers=containers, load={node_id: busy(**cpu)}), Changes(load=True))


def replace_node(container: Container, node_id: str) -> Container:
    return Container(id=container.id, name=container.name, state=container.state, node_id=node_id)


async def test_the_load_key_goes_to_the_busiest() -> None:
    app = make_app(machine(), view="containers")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "two"))
        measured(app, one=1.0, two=20.0, red=98.0)
        await until(pilot, shows(app, "98 %"))
        # THEN one near its limit is marked
        assert "▲ 98 %" in screen_text(app)
        assert row(app, 4).startswith("▌ one")
        # WHEN H is pressed, THEN it sorts by CPU, and the busiest has the cursor
        await pilot.press("H")
        await until(pilot, lambda: "red" in row(app, 4))
        assert row(app, 4).startswith("▌ red")
        assert "NET" in row(app, 3)
        # AND on, by memory, network and disk, until the list has its own order again
        for word in ("memory", "net", "disk", "name"):
            await pilot.press("H")
            await until(pilot, lambda word=word: f"by {word}" in row(app, 2))


async def test_metrics_resort_rows_despite_other_changes() -> None:
    app = make_app(machine(), view="services")
    async with app.run_test(size=(80, 24)) as pilot:
        app.workspace.go(Location("containers", sort="cpu"))
        measured(app, one=1.0, two=20.0, red=98.0)
        await until(pilot, lambda: "red" in row(app, 4))
        # WHEN new metrics come in one frame with a change of another container THEN the busiest is on top
        measured(app, one=1.0, two=99.0, red=3.0)
        cluster = cluster_of(app)
        cluster.change(cluster.snapshot, Changes(keys=frozenset({Key(Kind.CONTAINER, ("one" * 64)[:64])})))
        await until(pilot, lambda: "two" in row(app, 4))


async def test_the_detail_title_follows_a_new_top_row() -> None:
    app = make_app(machine(), view="top")
    async with app.run_test(size=(80, 24)) as pilot:
        for name, red in (("red", 98.0), ("two", 3.0)):
            measured(app, one=1.0, two=20.0, red=red)
            await until(pilot, lambda name=name: name in row(app, 4) and f"── {name} " in screen_text(app))


async def test_rows_keep_their_order_just_after_a_key(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table, "HOLD", 600.0)
    app = make_app(machine(), view="top")
    async with app.run_test(size=(80, 24)) as pilot:
        measured(app, one=1.0, two=20.0, red=98.0)
        await until(pilot, lambda: "red" in row(app, 4))
        await pilot.press("down")
        # WHEN the ranking flips right after a key, THEN the rows stay in place, and so do their numbers
        measured(app, one=90.0, two=20.0, red=3.0)
        await until(pilot, lambda: app.workspace.page.ctx.snapshot is cluster_of(app).snapshot)
        assert "red" in row(app, 4)
        assert "98 %" in row(app, 4)
        assert row(app, 5).startswith("▌ two")
        await pilot.press("home")
        assert row(app, 4).startswith("▌ one")
        assert "90 %" in row(app, 4)


async def test_busiest_row_stays_visible(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table, "HOLD", 0.0)
    names = [f"box{number}x" for number in range(30)]
    app = make_app(machine(*names), view="top")
    async with app.run_test(size=(80, 24)) as pilot:
        measured(app, **dict.fromkeys(names, 5.0), one=1.0, two=20.0, red=98.0)
        await until(pilot, lambda: row(app, 4).startswith("▌ red"))
        # WHEN the cursor was moved, and another becomes the busiest THEN both are seen
        await pilot.press("down", "up")
        measured(app, **dict.fromkeys(names, 5.0), one=99.0, two=20.0, red=98.0)
        await until(pilot, lambda: "one" in row(app, 4))
        assert row(app, 5).startswith("▌ red")


async def test_untouched_cursor_returns_to_the_busiest_row() -> None:
    app = make_app(machine(), view="top")
    async with app.run_test(size=(80, 24)) as pilot:
        measured(app, one=1.0, two=20.0, red=98.0)
        await until(pilot, lambda: row(app, 4).startswith("▌ red"))
        await pilot.press("5")
        await until(pilot, lambda: app.workspace.location.view == "networks")
        measured(app, one=1.0, two=99.0, red=3.0)
        app.workspace.go(Location("top"))
        await until(pilot, lambda: row(app, 4).startswith("▌ two"))


async def test_metric_filter_follows_new_metrics() -> None:
    app = make_app(machine(), view="containers")
    async with app.run_test(size=(80, 24)) as pilot:
        measured(app, one=1.0, two=20.0, red=98.0)
        await until(pilot, shows(app, "98 %"))
        await pilot.press("slash", *"cpu", "greater_than_sign", *"50", "enter")
        await until(pilot, lambda: "1 of 3" in row(app, 2))
        measured(app, one=99.0, two=20.0, red=98.0)
        await until(pilot, lambda: "2 of 3" in row(app, 2))


async def test_only_pages_with_metrics_request_them() -> None:
    app = make_app(view="services")
    async with app.run_test(size=(80, 24)) as pilot:
        cluster = cluster_of(app)
        await until(pilot, lambda: cluster.watched and cluster.watched[-1].load)
        await pilot.press("5")
        await until(pilot, lambda: not cluster.watched[-1].load)
        app.workspace.go(Location("grid"))  # its filter compares them
        await until(pilot, lambda: cluster.watched[-1].load)
