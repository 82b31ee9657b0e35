"""Traffic in the app: per-row traffic, the traffic matrix, and navigating to a peer."""

from __future__ import annotations

import asyncio
from dataclasses import replace

from backends.model import Changes, Key, Kind, Snapshot
from backends.state.traffic.connections import ConnectionTable
from backends.state.traffic.flow import NO_RESPONSE_YET, Traffic
from tests.tui.stage import cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.unit.tui.views.details import test_traffic as shop
from tui.app.app import DnetApp


class FakeConnections(ConnectionTable):
    """A connection table with fixed traffic."""

    def __init__(self) -> None:
        super().__init__()
        self.known = True
        self.missing = "python is missing there"

    def traffic(self, snapshot: Snapshot, now: float, *, tasks: bool = False) -> Traffic:
        return shop.traffic(tasks) if self.known else Traffic(missing=(("n1", self.missing),))


def app_with(view: str, known: bool = True) -> DnetApp:
    world, base = shop.shop(), live()
    parts = {name: getattr(world, name) for name in ("services", "tasks", "containers", "networks")}
    app = make_app(replace(base, **parts), view=view)
    cluster_of(app).traffic = FakeConnections()
    cluster_of(app).traffic.known = known
    return app


async def test_m_shows_a_rows_traffic_and_enter_opens_the_peer() -> None:
    app = app_with("services")
    async with app.run_test(size=(160, 48)) as pilot:
        await pilot.press("m")
        await pilot.pause(0.3)
        # THEN inbound, outbound and listening ports are listed below each other
        text = screen_text(app)
        assert "Services › shop_api › traffic" in text
        # AND the title counts peers, not ports
        assert " 2 seen since " in text
        assert [word in text for word in ("Inbound", "Outbound", "Listening", "127.0.0.1 only")] == [True] * 4
        # AND the nodes are requested connections as long as it is shown
        await until(pilot, lambda: any(interest.traffic for interest in cluster_of(app).watched[-1:]))
        # WHEN the first client is opened, and left again
        await pilot.press("enter")
        await until(pilot, shows(app, "shop_api › shop_web › traffic"))
        await pilot.press("escape")
        await until(pilot, shows(app, "Services › shop_api › traffic"))
        # AND to the object itself, where nothing is read any more
        await pilot.press("o")
        await pilot.pause(0.3)
        assert app.workspace.location.cursor == Key(Kind.SERVICE, "shop_web")
        await until(pilot, lambda: not cluster_of(app).watched[-1].traffic)
        # THEN its description tells what is known by now
        assert "inbound    external 61" in screen_text(app)


async def test_m_toggles_between_reachability_and_traffic() -> None:
    app = app_with("topology")
    async with app.run_test(size=(160, 48)) as pilot:
        await pilot.press("j", "j", "j", "m")
        await pilot.pause(0.3)
        text = screen_text(app)
        assert "●━━ 89 ━" in text
        assert "shop_web references shop_cache in CACHE" in text
        # THEN the cursor is on a pair of the service that it was on
        assert app.workspace.page.targets == (Key(Kind.SERVICE, "shop_db"),)
        await pilot.press("m")
        await until(pilot, shows(app, "[Topology]"))


async def test_small_screen_shows_pairs_and_the_selected_path() -> None:
    app = app_with("traffic")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause(0.3)
        rows = screen_text(app).splitlines()
        assert rows[3].split("━")[0].strip() == "outside"
        # with current and recent connections: short-lived ones are never caught by a poll
        assert rows[7].split()[1:6] == ["shop_web", "shop_api", "80", "89", "267"]
        assert "networks  unused" in "\n".join(rows)
        # AND the unreachable port comes first among the unused ones; those that do not fit are counted
        assert "ports     ▲ 9464 shop_api 127.0.0.1 only   8080 shop_db   80 idle   1 more" in "\n".join(rows)
        # WHEN that pane is off THEN the title names the key that shows it
        assert "show unused" not in rows[2]
        await pilot.press("v", "v")
        await pilot.pause(0.1)
        assert " v show unused " in screen_text(app).splitlines()[2]


async def test_unread_nodes_are_reported_until_their_data_arrives() -> None:
    app = app_with("traffic", known=False)
    cluster = cluster_of(app)
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "no data: n1: python is missing there"))
        # AND a node that has not responded yet is listed without a warning
        cluster.traffic.missing = NO_RESPONSE_YET
        cluster.change(cluster.snapshot, Changes(traffic=True))
        await until(pilot, shows(app, f"  no data: n1: {NO_RESPONSE_YET}"))
        # WHEN connections come
        cluster.traffic.known = True
        async with asyncio.timeout(20):
            while "shop_db" not in screen_text(app):
                cluster.change(cluster.snapshot, Changes(traffic=True))
                await pilot.pause(0.1)


async def test_small_screen_does_not_truncate_service_traffic() -> None:
    app = app_with("services")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("v", "v", "m")
        await pilot.pause(0.3)
        text = screen_text(app)
        assert [word in text for word in ("virtual IP", "from shop_web", "unreachable")] == [True] * 3
        assert "…" not in "\n".join(text.splitlines()[4:16])


async def test_service_traffic_does_not_leak_into_the_overall_view() -> None:
    app = app_with("services")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("m")
        await until(pilot, shows(app, "clients "))
        await pilot.press("escape", "8", "m")
        await pilot.pause(0.4)
        text = screen_text(app)
        assert "No traffic seen" in text
        assert "clients " not in text
