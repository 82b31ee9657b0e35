"""Traffic in the app: a key on a row, the matrix of what does, and on to the other side."""

from __future__ import annotations

import asyncio

from backends.model import Changes, Key, Kind, Snapshot
from backends.traffic.connections import ConnectionTable
from backends.traffic.flow import NO_RESPONSE_YET, Traffic
from tests.tui.stage import cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.unit.details import test_traffic as shop
from tui.app import DnetApp


class Book(ConnectionTable):
    """Connections as a test has them."""

    def __init__(self) -> None:
        super().__init__()
        self.known = True
        self.missing = "python is missing there"

    def traffic(self, snapshot: Snapshot, now: float, *, tasks: bool = False) -> Traffic:
        return shop.traffic(tasks) if self.known else Traffic(missing=(("n1", self.missing),))


def app_with(view: str, known: bool = True) -> DnetApp:
    world, base = shop.shop(), live()
    parts = {name: getattr(world, name) for name in ("services", "tasks", "containers", "networks")}
    app = make_app(Snapshot(**{name: getattr(base, name) for name in base.__slots__} | parts), view=view)
    cluster_of(app).traffic = Book()
    cluster_of(app).traffic.known = known
    return app


async def test_m_shows_the_traffic_of_a_row_and_enter_that_of_the_other_side() -> None:
    app = app_with("services")
    async with app.run_test(size=(160, 48)) as pilot:
        await pilot.press("j", "m")
        await pilot.pause(0.3)
        # THEN callers, called ones and ports stand below each other
        text = screen_text(app)
        assert "Services › shop_api › traffic" in text
        # AND the title counts those that talk, not the ports
        assert " 2 seen since " in text
        assert [word in text for word in ("Called by", "Talks to", "Listens on", "127.0.0.1 only")] == [True] * 4
        # AND the nodes are asked for connections as long as it is shown
        await until(pilot, lambda: any(interest.traffic for interest in cluster_of(app).watched[-1:]))
        # WHEN one goes on to the first one that calls it, and back
        await pilot.press("enter")
        await until(pilot, shows(app, "shop_api › shop_web › traffic"))
        await pilot.press("escape")
        await until(pilot, shows(app, "Services › shop_api › traffic"))
        # AND to the object itself, where nothing is read any more
        await pilot.press("o")
        await pilot.pause(0.3)
        assert app.main.location.cursor == Key(Kind.SERVICE, "shop_web")
        await until(pilot, lambda: not cluster_of(app).watched[-1].traffic)
        # THEN its description tells what is known by now
        assert "called by  outside 61" in screen_text(app)


async def test_m_changes_between_what_can_and_what_does() -> None:
    app = app_with("topology")
    async with app.run_test(size=(160, 48)) as pilot:
        await pilot.press("j", "j", "j", "m")
        await pilot.pause(0.3)
        text = screen_text(app)
        assert "●━━ 89 ━" in text
        assert "shop_web names shop_cache in CACHE" in text
        # THEN the cursor is on a pair of the service that it was on
        assert app.main.page.targets == (Key(Kind.SERVICE, "shop_db"),)
        await pilot.press("m")
        await until(pilot, shows(app, "Services × networks"))


async def test_a_small_screen_has_the_pairs_and_the_way_through_one() -> None:
    app = app_with("traffic")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause(0.3)
        rows = screen_text(app).splitlines()
        assert rows[3].split("━")[0].strip() == "outside"
        # with the connections of now, and of the last minutes: short ones are never there at the moment of a look
        assert rows[7].split()[1:6] == ["shop_web", "shop_api", "80", "89", "267"]
        assert "networks  unused" in "\n".join(rows)
        # AND the port that nobody can call is first among those that nobody did; what has no room is counted
        assert "ports     ▲ 9464 shop_api 127.0.0.1 only   8080 shop_db   80 idle   1 more" in "\n".join(rows)
        # WHEN that pane is off THEN the title names the key that shows it
        assert "what nobody used" not in rows[2]
        await pilot.press("v", "v")
        await pilot.pause(0.1)
        assert " v what nobody used " in screen_text(app).splitlines()[2]


async def test_it_says_which_nodes_were_not_read_and_follows_when_they_are() -> None:
    app = app_with("traffic", known=False)
    cluster = cluster_of(app)
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "not read: n1: python is missing there"))
        # AND of one that was only just asked it does so without a warning
        cluster.traffic.missing = NO_RESPONSE_YET
        cluster.change(cluster.snapshot, Changes(traffic=True))
        await until(pilot, shows(app, f"  not read: n1: {NO_RESPONSE_YET}"))
        # WHEN connections come
        cluster.traffic.known = True
        async with asyncio.timeout(20):
            while "shop_db" not in screen_text(app):
                cluster.change(cluster.snapshot, Changes(traffic=True))
                await pilot.pause(0.1)


async def test_a_small_screen_has_the_words_for_a_service_in_full() -> None:
    app = app_with("services")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("v", "v", "j", "m")
        await pilot.pause(0.3)
        text = screen_text(app)
        assert [word in text for word in ("virtual address", "by shop_web", "unreachable")] == [True] * 3
        assert "…" not in "\n".join(text.splitlines()[4:16])


async def test_nothing_of_the_traffic_of_one_service_stays_in_that_of_all() -> None:
    app = app_with("services")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("j", "m")
        await until(pilot, shows(app, "callers "))
        await pilot.press("escape", "8", "m")
        await pilot.pause(0.4)
        text = screen_text(app)
        assert "Never met, never called" in text
        assert "callers " not in text
