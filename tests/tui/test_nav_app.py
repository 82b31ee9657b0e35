"""Navigation in the running app: views, drill-down, back, filter, command line, panes, sizes."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType
from typing import cast

import pytest
from textual import events

from backends.model import Key, Kind
from tests.tui.stage import all_changed, cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.unit.tui.actions.support import WEB
from tui.actions.registry import CALLED
from tui.app.app import DnetApp
from tui.screens.pages.list import ListPage
from tui.views.locations import Location


def row(app: DnetApp, number: int) -> str:
    return screen_text(app).splitlines()[number]


def page(app: DnetApp) -> ListPage:
    return cast(ListPage, app.workspace.pages.by_id["list"])


async def test_enter_drills_down_and_esc_comes_back_to_the_same_row() -> None:
    # GIVEN the cursor on another service
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("k")
        # WHEN it is entered
        await pilot.press("enter")
        # THEN its tasks are shown with the path to them
        await until(pilot, shows(app, "━━ Services › web › tasks ━"))
        # WHEN the user goes back, THEN the cursor is where it was
        await pilot.press("escape")
        await until(pilot, shows(app, "━━ [Services]"))
        assert page(app).table.cursor_key == WEB


async def test_describing_a_container_requests_the_container_list() -> None:
    # GIVEN a task of this node, and an engine whose containers nobody needed yet
    whole = live()
    listed = dict(whole.listed)
    del listed[Kind.CONTAINER]
    app = make_app(replace(whole, containers=MappingProxyType({}), listed=listed), view="tasks")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "web.1"))
        cluster = cluster_of(app)
        # WHEN it is opened
        app.workspace.go(Location("describe", (Key(Kind.TASK, "task-web-1"), Key(Kind.CONTAINER, "ctr-web-1"))))
        # THEN the containers are requested, and the container is not reported as removed
        await until(pilot, lambda: any(Kind.CONTAINER in interest.kinds for interest in cluster.watched))
        assert "Removed." not in screen_text(app)
        # WHEN they come, THEN it is described
        cluster.change(whole, all_changed(whole))
        await until(pilot, shows(app, "web.1.abc"))


async def test_digits_switch_views_and_each_remembers_its_filter() -> None:
    # GIVEN a filter in the services
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("slash", "w", "e", "b", "enter")
        await until(pilot, shows(app, "1 of 2"))
        # WHEN the user goes to the nodes and back
        await pilot.press("2")
        await until(pilot, shows(app, "━━ [Nodes]"))
        await pilot.press("3")
        # THEN the filter is still there
        await until(pilot, shows(app, "━━ [Services] Tree  F3/F4  /web ━"))
        # WHEN esc is pressed, THEN the filter is cleared first
        await pilot.press("escape")
        await until(pilot, lambda: "/web" not in row(app, 2))


async def test_brackets_and_minus_navigate_the_history() -> None:
    # GIVEN three locations in the history
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "━━ [Services]"))
        await pilot.press("2")
        await until(pilot, shows(app, "━━ [Nodes]"))
        await pilot.press("5")
        await until(pilot, shows(app, "━━ Networks"))
        # WHEN moving back and forward
        await pilot.press("left_square_bracket")
        await until(pilot, shows(app, "━━ [Nodes]"))
        await pilot.press("right_square_bracket")
        await until(pilot, shows(app, "━━ Networks"))
        await pilot.press("minus")
        await until(pilot, shows(app, "━━ [Nodes]"))
        await pilot.press("minus")
        # THEN each step leads where it should
        await until(pilot, shows(app, "━━ Networks"))


async def test_filter_applies_while_typing_and_esc_cancels_it() -> None:
    # GIVEN the services
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN letters are typed, digits too, THEN the list narrows and no view is switched
        await pilot.press("slash", "d", "b")
        await until(pilot, shows(app, "/db"))
        await until(pilot, shows(app, "1 of 2"))
        await pilot.press("2")
        await until(pilot, shows(app, "0 of 2"))
        # WHEN esc is pressed, THEN all are there again
        await pilot.press("escape")
        await until(pilot, lambda: "of 2" not in row(app, 2))
        assert app.workspace.location.view == "services"


async def test_text_is_pasted_into_the_filter() -> None:
    # GIVEN a filter being typed
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("slash")
        # WHEN text is pasted
        app.main.post_message(events.Paste("web\n"))
        # THEN it is the filter
        await until(pilot, shows(app, "/web"))
        await until(pilot, shows(app, "1 of 2"))


async def test_command_line_completes_runs_and_closes() -> None:
    # GIVEN the services
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN a verb is started
        await pilot.press("colon", "n", "o", "d")
        # THEN what it may become is listed, and what enter would do is shown
        await until(pilot, shows(app, ":nodes"))
        assert "── Commands ─" in screen_text(app)
        # WHEN it is completed and run
        await pilot.press("tab", "enter")
        # THEN the view is there and the keys are back
        await until(pilot, shows(app, "━━ [Nodes]"))
        assert row(app, -1).endswith(": command  ? help")


async def test_invalid_command_stays_open_with_its_error() -> None:
    # GIVEN a line with a mistake
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("colon", *"nodse", "enter")
        # THEN what was typed is still there, with a message
        await until(pilot, shows(app, "No command or object named nodse."))
        assert ":nodse" in row(app, -1)
        # WHEN esc is pressed, THEN it is closed
        await pilot.press("escape")
        await until(pilot, lambda: row(app, -1).endswith(": command  ? help"))


async def test_a_pasted_docker_line_opens_the_command_line() -> None:
    # GIVEN a screen without anything being typed
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN a docker command is pasted
        app.main.post_message(events.Paste("docker node ls\n"))
        # THEN it is shown in the command line
        await until(pilot, lambda: ":docker node ls" in row(app, -1))
        # AND so it does without the prompt that was copied along
        await pilot.press("escape")
        app.main.post_message(events.Paste("[ops@mgr ~]$ docker node\u00a0ps self\r"))
        await until(pilot, lambda: app.workspace.command.text == "docker node\u00a0ps self")


async def test_tab_moves_the_focus_between_panes() -> None:
    # GIVEN list and detail side by side
    app = make_app(view="services")
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, "┬── db ─"))
        # WHEN tab is pressed
        await pilot.press("tab")
        # THEN the detail has the heavy rule
        await until(pilot, shows(app, "┬━━ db ━"))
        assert row(app, 2).startswith("── [Services]")
        await pilot.press("tab")
        await until(pilot, shows(app, "━━ [Services]"))


async def test_v_makes_the_detail_bigger_then_hides_it() -> None:
    # GIVEN 80 columns
    app = make_app(view="services")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "v expand"))
        small = page(app).detail.size.height
        # WHEN v is pressed
        await pilot.press("v")
        await until(pilot, lambda: page(app).detail.size.height > small)
        await pilot.press("v")
        # THEN it is bigger, then gone, then as before
        await until(
            pilot, lambda: "d describe" not in screen_text(app).split("━━ [Services]")[1].split("Last event")[0]
        )
        await pilot.press("v")
        await until(pilot, lambda: page(app).detail.size.height == small)


@pytest.mark.parametrize("size", [(20, 5), (40, 10), (60, 15), (80, 14), (80, 24), (100, 30), (120, 36), (200, 60)])
async def test_any_size_is_drawn(size: tuple[int, int]) -> None:
    # GIVEN an app
    app = make_app(view="services")
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN the window is resized while it runs
        await pilot.resize_terminal(*size)
        # THEN it is drawn in the new size, the list and its keys first
        await until(pilot, lambda: len(screen_text(app).splitlines()) == size[1])
        await until(pilot, shows(app, "Services"))
        await pilot.press("j", "v", "tab", "slash", "w", "escape", "colon", "n", "escape", "2", "3")
        await until(pilot, lambda: max(len(line) for line in screen_text(app).splitlines()) <= size[0])


async def test_cluster_watches_what_is_on_screen() -> None:
    # GIVEN the services with the cursor on web
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN the screen rests
        cluster = cluster_of(app)
        await until(pilot, lambda: bool(cluster.watched) and WEB.id in cluster.watched[-1].services)
        # THEN services and their tasks are wanted, not all tasks
        assert Kind.SERVICE in cluster.watched[-1].kinds
        assert Kind.TASK not in cluster.watched[-1].kinds
        # WHEN another view is opened, THEN its kinds are wanted
        await pilot.press("6")
        await until(pilot, lambda: Kind.CONTAINER in cluster.watched[-1].kinds)


async def test_a_cursor_that_keeps_moving_does_not_hold_back_the_other_nodes() -> None:
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        cluster = cluster_of(app)
        await until(pilot, lambda: bool(cluster.watched))
        await pilot.press("6")

        def is_requested() -> bool:
            app.workspace.subscriptions.watch_soon()  # as every move does
            return Kind.CONTAINER in cluster.watched[-1].kinds

        await until(pilot, is_requested)


async def test_every_act_called_by_actions_exists() -> None:
    # GIVEN the list of all acts
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        known = {"quit", "palette", "demo", "context", "theme"}
        # WHEN each is called, THEN none is unknown
        for name in CALLED:
            if name not in known:
                app.workspace.call(name)
        with pytest.raises(LookupError):
            app.workspace.call("no-such-act")


async def test_a_click_on_a_tab_opens_its_view() -> None:
    # GIVEN the services
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        # WHEN the word Nodes is clicked
        await pilot.click("#tabs", offset=(row(app, 1).index("Nodes") + 1, 0))
        # THEN the nodes are shown
        await until(pilot, shows(app, "━━ [Nodes]"))


async def test_removing_the_scoped_object_keeps_the_view() -> None:
    # GIVEN a drill-down into a service that is removed meanwhile
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        app.workspace.go(Location("tasks", (WEB,)))
        await until(pilot, shows(app, "› web › tasks"))
        from dataclasses import replace

        from backends.model import Changes, Key

        cluster = cluster_of(app)
        gone = replace(live(), services={}, tasks={}, taken=1.0)
        keys = frozenset({WEB, *(Key(Kind.TASK, id_) for id_ in cluster.snapshot.tasks)})
        cluster.change(gone, Changes(keys=keys, kinds=frozenset({Kind.SERVICE, Kind.TASK})))
        # THEN the screen says there is nothing, and esc leads out
        await until(pilot, shows(app, "This service has no tasks."))
        await pilot.press("escape")
        await until(pilot, shows(app, "━━ [Services]"))
