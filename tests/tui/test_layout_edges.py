"""Use of space: column widths, wrapped findings, the Overview's panes, suggested keys, and the header and tab texts."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any

import pytest
from msgspec import structs

from backends.model import Key, Kind, Snapshot
from backends.model.load import ID_LENGTH, Load, NodeLoad
from backends.state.findings import Finding, findings
from backends.util.wording import count_of
from tests.tui.stage import FakeCluster, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_changing_app import stage
from tests.unit.tui.views.tables.tables_world import NOW, render_context, world
from tui.app.quitting import LeavePrompt
from tui.text.bar import bar_line, place_items
from tui.text.exact import exact_line
from tui.text.span import joined, line, plain
from tui.views import tabs
from tui.views.details.blocks import Block, flow, side_by_side
from tui.views.locations import Location
from tui.views.overview.overview import overview
from tui.views.tables.cells import text_column
from tui.views.tables.custom_columns import with_columns
from tui.views.tables.findings import FINDINGS, FindingRow
from tui.views.tables.spec import TableSpec
from tui.widgets.frame.header import header, tab_items
from tui.widgets.frame.layout import layout, overview_areas
from tui.widgets.frame.session import Session
from tui.widgets.frame.tally import Counts
from tui.widgets.table_layout import TableLayout, TableLook

LONG_NAME = "observability_node-exporter"


def spec_of(rows: list[tuple[str, str]]) -> TableSpec[Any]:
    """A list of (name, ports) whose columns fill 40 cells exactly."""
    return TableSpec(
        id="things",
        title="Things",
        kind=None,
        rows=lambda *_: rows,
        key=lambda row: Key(Kind.SERVICE, row[0]),
        columns=(
            text_column("name", "NAME", 14, lambda r, m: r[0], truncate="m", keep=True),
            text_column("ports", "PORTS", 20, lambda r, m: r[1]),
        ),
        order=("name",),
    )


def table_of(spec: TableSpec[Any], width: int, sort: str = "") -> TableLayout:
    table = TableLayout(spec, Location(spec.id, sort=sort))
    delta = table.model.set(render_context())
    table.resize(width, 30, False)
    table.changed(delta, (None, 0))
    return table


def text_of(table: TableLayout, clock: float = 0.0) -> str:
    return "\n".join(plain(row) for row, _ in table.screen(TableLook(), clock))


def test_a_name_takes_the_space_that_another_column_leaves_empty() -> None:
    # WHEN a long name is beside short ports
    text = text_of(table_of(spec_of([(LONG_NAME, "80"), ("web", "443")]), 40))
    # THEN both are complete
    assert LONG_NAME in text
    assert "443" in text


def test_a_mostly_empty_column_is_dropped_for_names_until_it_fills() -> None:
    # GIVEN a long name beside a column that one row in three uses
    rows = [(LONG_NAME, ""), ("db", ""), ("web", "80 443 8080 8443")]
    table = table_of(spec_of(rows), 40)
    assert LONG_NAME in text_of(table)
    assert "PORTS" not in text_of(table)
    # WHEN most rows have ports, THEN the column returns
    rows[1] = ("db", "5432")
    table.changed(table.model.set(render_context()), (None, 0))
    assert "80 443 8080 8443" in text_of(table, 60.0)


def test_the_sort_column_and_configured_columns_stay() -> None:
    # GIVEN a mostly empty column
    spec = spec_of([(LONG_NAME, ""), ("db", ""), ("web", "80 443 8080 8443")])
    # WHEN it is sorted by or configured, THEN it is shown
    assert "80 443 8080 8443" in text_of(table_of(spec, 40, sort="ports"))
    assert "80 443 8080 8443" in text_of(table_of(with_columns(spec, ["name 14", "ports 20"]), 40))


def test_a_column_takes_its_space_back() -> None:
    # GIVEN a column that gave space to a name
    rows = [(LONG_NAME, "80")]
    table = table_of(spec_of(rows), 40)
    assert LONG_NAME in text_of(table)
    # WHEN its text grows, THEN it is complete
    rows[0] = (LONG_NAME, "80 443 8080 8443")
    table.changed(table.model.set(render_context()), (None, 0))
    assert "80 443 8080 8443" in text_of(table)


@pytest.mark.parametrize("width", [60, 80, 99, 100, 120, 160])
def test_the_selected_finding_continues_without_an_ellipsis(width: int) -> None:
    table = table_of(FINDINGS, width)
    for key, row in table.model.rows.items():
        # WHEN a finding is selected
        table.model.move_to(key)
        table.reveal()
        selected = " ".join(one[1:] for one in text_of(table).splitlines() if one.startswith("▌"))
        # THEN all of its message or its error is there
        assert any(text and text in " ".join(selected.split()) for text in (row.finding.message, row.finding.error))


def test_no_finding_is_cut() -> None:
    assert "…" not in text_of(table_of(FINDINGS, 80))


@pytest.mark.parametrize("days", [0, 3, 400])
def test_a_lower_bound_fits_beside_a_long_name(days: int) -> None:
    name = "customer-portal-production_backend"
    finding = Finding("health", Key(Kind.SERVICE, "s"), name, "err", "failing", "", began_before=NOW - days * 86400)
    row = FindingRow(key=finding.key, position=0, finding=finding)
    text = text_of(table_of(structs.replace(FINDINGS, rows=lambda *_: [row]), 80))
    assert re.search(rf"{name} +service +began by ", text)
    assert "…" not in text


@pytest.mark.parametrize("days", [0, 3, 400])
def test_the_start_of_an_old_finding_is_not_truncated(days: int) -> None:
    table = table_of(FINDINGS, 160)
    table.changed(table.model.set(replace(render_context(), now=NOW + days * 86400)), (None, 0))
    assert "since " in text_of(table)
    assert "…" not in text_of(table)


def test_a_scroll_bar_does_not_truncate_the_rows_of_blocks() -> None:
    # WHEN blocks lose their last cell to a scroll bar
    rows = side_by_side((Block("A", (line("a"),)), Block("B", (line("b"),))), (20, 19))[1:]
    # THEN no row ends in an ellipsis
    assert all("…" not in plain(tuple(exact_line(row, 40, "", ("▕", ""), False))) for row in rows)


def test_a_flow_counts_what_it_omits() -> None:
    rows = flow([line(name) for name in ("first-name", "second-name", "third-name")], 14, 2)
    assert [plain(row) for row in rows] == ["first-name", "2 more"]


def measured() -> Snapshot:
    """The swarm, with metrics of its leader and the containers there."""
    base = world()
    containers = {id[:ID_LENGTH]: Load(40.0, 1 << 30) for id in base.containers}
    load = NodeLoad(containers=containers, cpu=148.0, cores=4, memory=100, memory_used=61, at=NOW)
    return replace(base, load={base.node_id: load})


@pytest.mark.parametrize("width", [80, 120, 133, 160, 200])
def test_nodes_show_cpu_and_memory(width: int) -> None:
    text = joined(overview(render_context(measured()), width, 50))
    assert any("manager-1" in row and "37 %" in row and "61 %" in row for row in text.splitlines())
    assert text.index("── Swarm") < text.index("── Nodes") < text.index("── Stacks")


@pytest.mark.parametrize("width", [120, 133, 160])
def test_no_pane_is_empty_or_ends_in_ellipses(width: int) -> None:
    for height in range(8, 40):
        rows = [plain(row).rstrip() for row in overview(render_context(measured()), width, height)]
        assert not any(row.endswith("…") for row in rows)
        assert all(
            "shop" in " ".join(rows[at + 1 :]) or "more" in rows[at + 2]
            for at, row in enumerate(rows)
            if "Stacks" in row
        )
        assert "Stacks" not in joined(overview(render_context(world(stacks={})), width, height))


@pytest.mark.parametrize(
    ("size", "findings", "lines"),
    [
        ((80, 24), (4, 3, 2, 2, 2, 2), 13),
        ((80, 24), (2,) * 7, 14),
        ((160, 48), (3,) * 20, 36),
        ((80, 24), (2, 13), 14),  # the second needs the lines once it is selected
        ((80, 24), (20,), 14),
    ],
)
def test_the_problems_pane_ends_between_findings(size: tuple[int, int], findings: tuple[int, ...], lines: int) -> None:
    assert overview_areas(size[0], size[1] - 3, findings, layout(*size))["list"].height == 1 + lines


def test_events_get_the_rows_that_the_summary_leaves() -> None:
    areas = overview_areas(160, 45, (), layout(160, 48), summary=12)
    assert areas["body"].height == 12
    assert areas["events-rule"].y == areas["body"].y + 12
    assert areas["events"].y + areas["events"].height == 45


@pytest.mark.parametrize("size", [(80, 24), (160, 48)])
@pytest.mark.parametrize("keys", [(), ("w",)])
async def test_the_suggested_rollback_runs_where_it_is_shown(size: tuple[int, int], keys: tuple[str, ...]) -> None:
    # GIVEN the finding that suggests a rollback, or its explanation
    app = make_app(world(), view="overview", clock=lambda: NOW)
    sent: list[str] = []
    async with app.run_test(size=size) as pilot:
        await until(pilot, shows(app, "^l roll back to shop/worker:1.9"))
        await pilot.press(*keys)
        await until(pilot, lambda: app.workspace.location.view == ("why" if keys else "overview"))
        app.workspace.change = lambda command, **_: sent.append(command)  # type: ignore[method-assign]
        # WHEN its key is pressed, THEN that service is rolled back
        await pilot.press("ctrl+l")
        await until(pilot, lambda: bool(sent))
        assert sent == ["docker service rollback shop_worker"]


async def test_every_suggested_key_works_on_its_row() -> None:
    # GIVEN findings of several kinds
    keys = {"logs": "l", "open": "enter", "why": "w", "nodes": "2"}
    app = make_app(world(), view="overview", clock=lambda: NOW)
    async with app.run_test(size=(160, 48)) as pilot:
        for finding in findings(world(), NOW):
            for name in keys.keys() & set(finding.suggestions):
                app.workspace.go(Location("overview", cursor=finding.key))
                await until(pilot, lambda key=finding.key: app.workspace.page.targets == (key,))
                await until(pilot, shows(app, "[Problems]"))
                # WHEN a suggested key is pressed, THEN it opens a page
                await pilot.press(keys[name])
                await until(pilot, lambda: "[Problems]" not in screen_text(app))


@pytest.mark.parametrize(
    ("width", "expected"),
    [(160, "1 pending confirmation A open"), (80, "1 pending confirmation A open"), (52, "1 prompt A open")],
)
def test_the_header_names_what_is_pending_where_it_fits(width: int, expected: str) -> None:
    session = Session(cluster=FakeCluster(world()), context="default")
    head = header(render_context(pending_confirmations=("Remove web",)), session, Counts(), width)
    assert expected in plain(bar_line(place_items(head.left, head.right, width)))


@pytest.mark.parametrize("view", [tab.id for tab in tabs.TABS])
def test_the_last_tab_names_the_views_behind_it(view: str) -> None:
    for width in range(80, 201):
        assert re.search("0.Vol.*Im.*Sec", plain(bar_line(place_items(tab_items(view, width), (), width))))


@pytest.mark.parametrize(
    ("count", "desired", "expected"),
    [(1, 3, "1 of 3 running"), (1, 0, "1 running (0 desired)"), (4, 3, "4 running (3 desired)"), (0, 0, "0 running")],
)
def test_a_count_never_exceeds_its_total(count: int, desired: int, expected: str) -> None:
    assert count_of(count, desired, "running") == expected


async def test_a_toast_stays_on_screen_when_the_terminal_shrinks() -> None:
    async with stage() as s:
        s.app.workspace.show_toast("still readable", "warn")
        await s.see("still readable")
        await s.pilot.resize_terminal(60, 16)
        await s.until(lambda: s.app.main.toast.region.bottom <= 16, "the toast on screen")
        await s.see("still readable")


async def test_a_toast_leaves_the_buttons_of_a_dialog_visible() -> None:
    async with stage() as s:
        await s.line("docker stack rm shop")
        await s.see(" esc cancel  ")
        s.app.workspace.show_toast("a long warning " * 10, "warn")
        await s.pilot.resize_terminal(70, 24)
        await s.until(lambda: s.app.main.toast.region.right <= 70, "the toast on screen")
        await s.see("a long warning")
        await s.until(lambda: not s.app.main.toast.region.overlaps(s.app.workspace.dialog.region), "a free dialog")
        await s.see(" esc cancel  ")


async def test_the_quit_question_counts_what_it_cannot_list() -> None:
    async with stage() as s:
        workspace, shells = s.app.workspace, [f"Shell {number} will be closed." for number in range(1, 8)]
        workspace.prompt_pane.open(LeavePrompt(workspace, "Quit", (), (), lambda: None, shells))
        await s.see("Shell 4")
        await s.see("and 3 more")


def opened_on_problem(faulty: list[int]) -> TableLayout:
    """Returns a list of 60 rows, of which 29 fit. The rows with the indices ``faulty`` have a problem."""
    rows = [(f"service{number:02}", "") for number in range(60)]
    spec = structs.replace(
        spec_of(rows), needs=frozenset({Kind.SERVICE}), fault=lambda row, _: rows.index(row) in faulty
    )
    table = table_of(spec, 80)
    table.model.select_default()
    table.reveal()
    return table


@pytest.mark.parametrize("index", [29, 40])
def test_a_list_that_scrolls_to_a_problem_shows_the_lines_below_it(index: int) -> None:
    table = opened_on_problem([index])
    assert (table.model.index(table.model.cursor), table.visible()[-1]) == (index, index + 2)


@pytest.mark.parametrize("index", [27, 28])
def test_a_list_opens_at_its_top_if_the_problem_is_visible_there(index: int) -> None:
    table = opened_on_problem([index])
    assert (table.model.index(table.model.cursor), table.visible()) == (index, range(29))


def test_an_opening_list_returns_to_its_top_for_a_problem_that_is_found_later() -> None:
    table = opened_on_problem(faulty := [40])
    faulty.append(20)
    table.model.select_default()
    table.reveal()
    assert (table.model.index(table.model.cursor), table.visible()) == (20, range(29))


async def test_the_title_counts_the_findings_that_do_not_fit() -> None:
    app = make_app(world(), view="overview", clock=lambda: NOW)
    async with app.run_test(size=(80, 16)) as pilot:
        for key, side in (("home", "below"), ("end", "above")):
            await until(pilot, lambda: app.workspace.page.ready)
            await pilot.press(key)
            await until(pilot, lambda side=side: f"more {side}" in screen_text(app))
            text = screen_text(app)
            total, hidden = map(int, re.search(rf"(\d+) findings +(\d+) more {side}", text).groups())
            assert total - hidden == len(re.findall(r"(?m)^[▌ ] [✗▲◐] \w", text.partition("\n──")[0]))


async def test_an_alarm_message_keeps_its_key_with_the_label() -> None:
    app = make_app(world(), view="overview", clock=lambda: NOW)
    async with app.run_test(size=(80, 24)) as pilot:
        for length in range(45, 62, 2):
            app.main.toast.show_alarms(app.workspace, f"web: {'x' * length}", "err", "! go to it")
            await until(pilot, lambda length=length: "x" * length in screen_text(app))
            assert "! go to it" in screen_text(app)
