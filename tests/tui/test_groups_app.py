"""Lists that are grouped by stack, their first cursor position, and their hidden columns."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest
from msgspec import structs

from backends.model import STACK_LABEL, Container, Key, Kind, Network, Node, Service, Snapshot, Stack, Task
from backends.model.load import Load, NodeLoad
from tests.tui.stage import NOW, all_changed, cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_layout_edges import text_of
from tests.tui.test_states_pure import worker
from tests.unit.tui.actions.support import MANAGER, by_id
from tests.unit.tui.views.tables.tables_world import render_context
from tui.views.locations import Location
from tui.views.tables.registry import TABLES
from tui.widgets.table_layout import TableLayout

NAMES = ("blog_api", "blog_web", "shop_api", "shop_queue", "shop_web", "cron")
SHOP = Key(Kind.STACK, "shop")


def swarm(*more: str) -> Snapshot:
    """``shop_queue`` cannot be scheduled."""
    services, tasks = [], []
    for name in (*NAMES, *more):
        stack, up = name.rpartition("_")[0], name != "shop_queue"
        fields = {"image": "registry/app:1.2", "labels": {STACK_LABEL: stack}, "created": NOW - 999}
        services.append(Service(id=name, name=name, running=int(up), desired=1, has_counts=True, **fields))
        state = {"state": "running", "node_id": MANAGER} if up else {"state": "pending", "error": "no suitable node"}
        tasks.append(Task(id=f"t-{name}", service_id=name, slot=1, desired_state="running", created=NOW - 999, **state))
    stacks = by_id(Stack(name="blog"), Stack(name="shop"))
    return replace(live(), services=by_id(*services), tasks=by_id(*tasks), stacks=stacks)


def rows(app) -> list[str]:
    table = app.workspace.page.table
    lines = (table.render_line(y).text.rstrip("▕ ") for y in range(1, table.size.height))
    return [line for line in lines if line]


def names(app) -> list[str]:
    return [re.split(r"(?<=\w)  ", line)[0] for line in rows(app)]


def target(app) -> str:
    return " ".join(key.id for key in app.workspace.page.targets)


async def test_stack_is_printed_once_and_the_cursor_starts_on_the_problem():
    app = make_app(swarm())
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        assert names(app) == ["  ▾ blog", "    api", "    web", "  ▾ shop", "    api", "▌   queue", "    web", "  cron"]
        assert re.search(r"NAME +READY +STATE +TAG +PORTS", screen_text(app))
        await pilot.press("j", "2", "3")
        assert target(app) == "shop_web"


async def test_folded_heading_sums_up_and_stands_for_its_stack(tmp_path):
    app = make_app(swarm())
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("z", "4", "3")
        assert re.fullmatch(r"▌ ▸ shop +2/3  ▲ 1 pending  ● 2 healthy", rows(app)[3])
        assert app.workspace.page.targets == (SHOP,)
        assert "── shop ─" in screen_text(app)
        assert "z fold" in screen_text(app)
        cluster_of(app).change(bigger := swarm("shop_new"), all_changed(bigger))
        app.workspace.bridge.flush()
        assert "3/4" in rows(app)[3]
        await pilot.press("ctrl+s")
        assert "shop_queue\t" in next(tmp_path.glob("*.tsv")).read_text()
        await pilot.press("enter")
        assert "▌ ▾ shop" in names(app)
        await pilot.click(app.workspace.page.table, offset=(5, 1))
        assert names(app)[0] == "▌ ▸ blog"
        await pilot.press("space")
        assert target(app) == "blog_api blog_web"


async def test_filter_and_going_to_an_object_reach_into_folded_groups():
    app = make_app(swarm())
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("asterisk", "slash", *"web", "enter")
        assert target(app) == "blog_web"
        await pilot.press("escape")
        assert names(app) == ["  ▾ blog", "    api", "▌   web", "  ▸ shop", "  cron"]
        app.workspace.go(Location("services", cursor=Key(Kind.SERVICE, "shop_api")))
        assert names(app)[3:5] == ["  ▾ shop", "▌   api"]


async def test_flat_and_sorted_lists_have_full_names_and_a_stack_has_short_ones():
    app = make_app(swarm())
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("S")
        assert names(app)[:2] == ["▌ shop_queue", "  blog_api"]
        await pilot.press("ctrl+g")
        assert names(app)[0] == "  ▾ blog"
        await pilot.press("ctrl+g", "4")
        assert names(app)[0] == "  blog_api.1"
        app.workspace.go(Location("services", (SHOP,)))
        assert names(app) == ["  api", "▌ queue", "  web"]


async def test_heading_is_pinned_and_the_selected_row_keeps_its_line():
    many = [f"shop_b{number}" for number in range(40)]
    app = make_app(swarm(*many))
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        line = names(app).index("▌   queue")
        cluster_of(app).change(bigger := swarm(*many, "shop_c", "alpha_a"), all_changed(bigger))
        app.workspace.bridge.flush()
        assert (names(app)[0], names(app)[line]) == ("  ▾ shop", "▌   queue")
        shop = sorted(service.name for service in bigger.services.values() if service.stack == "shop")
        assert f"shop  {shop.index('shop_queue') - line + 1} more rows above" in rows(app)[0]
        await pilot.press("pageup", "pageup")
        assert names(app)[0] == "  ▾ shop"
        assert names(app)[1].startswith("▌")


async def test_a_heading_is_not_pinned_over_its_last_row():
    app = make_app(swarm(*(f"shop_z{number}" for number in range(40))))
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        while "more row" not in rows(app)[0]:
            await pilot.press("j")
        assert rows(app)[0] == "  ▾ blog  1 more row above"
        await pilot.press("j")
        assert names(app)[:2] == ["    web", "  ▾ shop"]


@pytest.mark.parametrize("below", [0, 20])
def test_a_list_opens_on_a_heading_with_one_of_its_rows(below):
    snapshot = swarm("shop_b", "shop_c", "blog_z", *(f"shop_z{number}" for number in range(below)))
    for height in range(4, 12):
        table = TableLayout(TABLES["services"], Location("services"))
        delta = table.model.set(render_context(snapshot))
        table.resize(80, height, False)
        table.changed(delta, (None, 0))
        table.model.cursor = Key(Kind.SERVICE, "shop_queue")
        table.reveal()
        text = text_of(table)
        first, second = text.splitlines()[1:3]
        assert ("▾" in first, "▾" in second) == (True, False)
        assert "▌   queue" in text


@pytest.mark.parametrize(("keys", "selected"), [((), "shop_queue"), (("colon",), "blog_api")])
async def test_late_tasks_move_the_cursor_only_until_a_key_is_pressed(keys, selected):
    whole = swarm()
    app = make_app(replace(whole, tasks={}, listed={Kind.SERVICE: NOW, Kind.NODE: NOW}))
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        await pilot.press(*keys)
        cluster_of(app).change(whole, all_changed(whole))
        app.workspace.bridge.flush()
        assert app.workspace.page.table.cursor_key.id == selected


async def test_tasks_omit_repeated_states_and_count_past_failures():
    base = swarm()
    new = structs.replace(base.tasks["t-blog_api"], state="starting", message="starting")
    old = structs.replace(base.tasks["t-blog_web"], id="old", state="failed", desired_state="shutdown", created=1.0)
    app = make_app(replace(base, tasks={**base.tasks, **by_id(new, old)}), view="tasks")
    async with app.run_test(size=(80, 40)) as pilot:
        await pilot.pause()
        assert names(app)[:5] == ["  ▾ blog", "    api.1", "    web.1", "    Past tasks", "    web.1"]
        assert target(app) == "t-shop_queue"
        await pilot.press("asterisk")
        assert rows(app)[0].endswith("1 failed earlier")


async def test_compose_project_in_a_swarm_acts_only_through_its_containers():
    labels = {"com.docker.compose.project": "wiki"}
    box = Container(id="c", name="wiki-db-1", node_id=swarm().node_id, state="running", labels=labels)
    app = make_app(replace(swarm(), containers=by_id(box)), view="containers")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("z", "z")
        assert (names(app)[:2], target(app)) == (["▌ ▾ wiki", "    db-1"], "")
        await pilot.press("space")
        assert target(app) == "c"


@pytest.mark.parametrize("view", ["nodes", "services", "tasks", "containers", "networks"])
async def test_every_column_can_be_reached_at_80_cells(view):
    app = make_app(swarm(), view=view)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        table = app.workspace.page.table
        pages = [table.column_layout]
        for _ in range(7):
            await pilot.press("right")
            assert table.column_layout != pages[-1] or "no more columns" in screen_text(app)
            pages.append(table.column_layout)
        assert {slot.column.id for page in pages for slot in page} == {column.id for column in table.spec.columns}
        await pilot.press("ctrl+w")
        assert [slot.column.id for slot in table.column_layout] == [slot.column.id for slot in pages[0]]


async def test_no_key_changes_the_stack_of_a_heading():
    app = make_app(swarm())
    async with app.run_test(size=(80, 24)) as pilot:
        for view in ("services", "tasks", "containers"):
            for kind in (Kind.STACK, Kind.PROJECT):
                assert app.workspace.keymap.resolve("ctrl+d", view=view, kind=kind) is None
                actions = app.workspace.keymap.actions_in(view=view, kind=kind)
                assert not [action.id for action in actions if action.changes and action.kinds and action.keys]
        await pilot.press("z", "s")
        assert "space marks its rows; ^p acts on the whole stack" in screen_text(app)
        await pilot.press("ctrl+p")
        assert "remove stack" in screen_text(app)


async def test_project_is_told_from_a_stack_of_the_same_name():
    box = Container(id="c", name="shop-db-1", state="running", labels={"com.docker.compose.project": "shop"})
    app = make_app(replace(swarm(), containers=by_id(box)), view="containers")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        assert "shop (Compose)" in rows(app)[0]


async def test_menu_names_a_marked_row_that_has_gone():
    base = swarm()
    app = make_app(
        replace(
            base, services={**base.services, "x1": structs.replace(base.services["blog_api"], id="x1", name="blog_old")}
        )
    )
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("g", "z", "space", "ctrl+p", *"remove")
        cluster_of(app).change(base, all_changed(base))
        await pilot.press("enter")
        assert "blog_old no longer exists" in screen_text(app)


async def test_details_that_arrive_after_shutdown_are_ignored():
    app = make_app(swarm())
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        workspace = app.workspace
    workspace.subscriptions.show_loaded(Key(Kind.SERVICE, "shop_queue"))


async def test_cursor_keys_stop_only_at_folded_headings():
    app = make_app(swarm())
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("slash", *"web", "enter")
        steps = "down:shop_web up:blog_web up:blog_web end:shop_web home:blog_web z:blog down:shop_web up:blog"
        for key, selected in (step.split(":") for step in steps.split()):
            await pilot.press(key)
            assert target(app) == selected


def loaded(heaviest: int) -> Snapshot:
    boxes = [Container(id=f"c{n}", name=f"box{n}", state="running", node_id=MANAGER) for n in range(40)]
    loads = {box.id: Load(memory=(99 if n == heaviest else 10 + n) << 20) for n, box in enumerate(boxes)}
    load = {MANAGER: NodeLoad(at=NOW, containers=loads), "w1": NodeLoad(at=NOW), "w2": NodeLoad(at=NOW)}
    return replace(swarm(), containers=by_id(*boxes), load=load)


async def test_ranking_by_load_starts_at_the_top_and_its_numbers_match_its_order():
    app = make_app(loaded(20), view="containers")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("down", "ctrl+p", *"sort by memory", "enter")
        page = app.workspace.page
        page.table._clock = lambda: 1e12
        assert re.match("▌ box20 .* 99 MiB", rows(app)[0])
        page.table.update_metrics(replace(page.ctx, snapshot=loaded(0)), False)
        assert re.match("▌ box0 .* 99 MiB", rows(app)[0])
        page.table.move("end")
        held = rows(app)
        page.table.update(ctx := replace(page.ctx, snapshot=loaded(1)))
        page.table.update_metrics(ctx, False)
        assert rows(app) == held
        page.table.move("home")
        assert re.match("▌ box1 .* 99 MiB", rows(app)[0])


async def test_top_has_room_for_three_nodes():
    app = make_app(replace(loaded(0), nodes={}, links={}), view="top")
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        assert screen_text(app).count("node metrics require") == 3


async def test_node_names_come_before_optional_columns():
    nodes = [Node(id=f"n{n}", hostname=f"worker-swarm-prod-{n}.eu-west.example.com") for n in range(3)]
    app = make_app(replace(swarm(), nodes=by_id(*nodes)), view="nodes")
    async with app.run_test(size=(160, 48)) as pilot:
        await pilot.pause()
        assert "worker-swarm-prod-1…" in rows(app)[1]
        assert "ACCESS" in screen_text(app)  # matters more than a domain that all nodes share


async def test_a_status_message_does_not_hide_the_selected_row():
    app = make_app(swarm(*(f"shop_b{number}" for number in range(40)), "zulu"))
    async with app.run_test(size=(60, 10)) as pilot:
        await pilot.pause()
        await pilot.press("end")
        app.workspace.hint("a message that is long enough to fill a whole row of the screen")
        await pilot.pause()
        assert "a message" in screen_text(app)
        assert "\n▌ zulu" in screen_text(app)


async def test_past_tasks_of_a_node_follow_all_current_ones():
    base = swarm()
    old = structs.replace(base.tasks["t-blog_web"], id="old", state="failed", desired_state="shutdown", created=1.0)
    app = make_app(replace(base, tasks={**base.tasks, **by_id(old)}))
    async with app.run_test(size=(80, 40)) as pilot:
        app.workspace.go(Location("tasks", scope=(Key(Kind.NODE, MANAGER),)))
        await until(pilot, shows(app, "Past tasks"))
        assert [name.strip() for name in names(app)[-3:]] == ["cron.1", "Past tasks", "blog_web.1"]


async def test_topology_says_how_to_see_its_hidden_networks():
    networks = (Network(id=f"n{n}", name=f"net{n}", driver="overlay", scope="swarm") for n in range(12))
    app = make_app(replace(swarm(), networks=by_id(*networks)), view="topology")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "6 of 12 networks  ← → more"))


async def test_routes_do_not_wait_for_services_on_a_worker():
    app = make_app(replace(worker(), listed={Kind.NETWORK: NOW, Kind.CONTAINER: NOW, Kind.VOLUME: NOW}))
    async with app.run_test(size=(80, 24)) as pilot:
        app.workspace.go(Location("routes"))
        await until(pilot, shows(app, "[Routes]"))
        assert app.workspace.page.is_listed(app.workspace.page.ctx)
