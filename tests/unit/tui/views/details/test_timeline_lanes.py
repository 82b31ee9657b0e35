"""The timeline's axis and lanes, and the Overview's past incidents."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from backends.history.timeline.incident import Timeline
from backends.model import EMPTY
from tests.unit.tui.views.details.timeline_world import DEPLOY, HOUR, LOOP, NIGHT, NOW, REBOOT, WORKER
from tui.screens.pages.timeline.reader import with_earlier
from tui.text.fit import line_width
from tui.text.span import joined, plain
from tui.views.details.timeline.axis import MAX_SPAN, SPANS, TimeWindow, ticks
from tui.views.details.timeline.incidents import incident_sheet, lasted, possible_oom_nodes, summary_line
from tui.views.details.timeline.lanes import LaneChart, lane_histories, legend
from tui.views.overview.last_visit import last_visit, save_visit
from tui.views.overview.recap import Recap
from tui.views.render import RenderContext
from tui.views.tables.timeline.gaps import GAPS, gap_rows
from tui.widgets.frame.layout import layout, overview_areas


def chart_of(timeline: Timeline = NIGHT, *, width: int = 80, ascii: bool = False, at: float = NOW) -> LaneChart:
    return LaneChart(
        timeline=timeline,
        lanes=lane_histories(timeline, timeline.incidents, lambda _: True, TimeWindow(NOW - 12 * HOUR, NOW)),
        window=TimeWindow(NOW - 12 * HOUR, NOW),
        at=at,
        width=width,
        name_width=10,
        ctx=RenderContext(EMPTY, NOW, ascii=ascii),
    )


def lanes_of(chart: LaneChart) -> dict[str, str]:
    return {
        history.lane.name: plain(chart.row(history, selected=False, focused=False))[chart.left :]
        for history in chart.lanes
    }


@pytest.fixture
def zone(request: pytest.FixtureRequest) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", request.param)
        time.tzset()
        yield
    time.tzset()


def test_each_state_has_its_own_shape_and_the_worst_lanes_come_first() -> None:
    assert list(lanes_of(chart_of(ascii=True)).items()) == [
        ("worker-1", "." * 15 + "-" * 15 + "x==" + "-" * 27),
        ("shop_db", "." * 15 + "-" * 15 + "#" + "-" * 29),
        ("shop_queue", "." * 15 + "-" * 30 + "!====" + "-" * 10),
        ("shop_web", "." * 15 + "-" * 15 + "+" + "-" * 24 + "~----"),
        ("manager-1", "." * 15 + "-" * 45),
        ("worker-2", "?" * 60),
        ("idle", " " * 40 + "-" * 20),
    ]
    assert [plain(row) for row in legend(76, True)] == [
        "x error ! warning ~ change = duration + affected # down . partial ? unknown"
    ]


def test_what_was_not_read_is_not_drawn_as_quiet() -> None:
    timeline = replace(NIGHT, since=NOW - 6 * HOUR, incidents=(), gaps=(), pending=("worker-1",))
    lanes = lanes_of(chart_of(timeline))
    assert lanes["manager-1"] == "░" * 30 + "─" * 30
    assert lanes["worker-1"] == "░" * 30 + "·" * 30


def test_an_incident_without_a_lane_gets_that_of_the_cluster() -> None:
    assert "✗" in lanes_of(chart_of(replace(NIGHT, incidents=(replace(REBOOT, lanes=()),))))["cluster"]


@pytest.mark.parametrize("width", [30, 60, 80, 119, 120, 160, 300])
def test_the_axis_and_the_lanes_are_aligned(width: int) -> None:
    chart = chart_of(
        replace(NIGHT, lanes=tuple(replace(lane, name="日本\x1b[2J" * 9) for lane in NIGHT.lanes)), width=width
    )
    rows = [chart.head()[1], *(chart.row(history, selected=True, focused=True) for history in chart.lanes)]
    assert {line_width(row) for row in rows} == {width - 2}
    assert all(line_width(row) <= width - 4 for row in legend(width - 4, False))


def test_the_cursor_snaps_to_an_incident_and_explains_its_cell() -> None:
    chart = chart_of(at=REBOOT.start + 100)
    lanes = {history.lane.name: history for history in chart.lanes}
    assert chart.time_in(chart.cursor, lanes["worker-1"]) == REBOOT.start
    assert "down for 48 s" in joined(chart.detail(lanes["shop_db"], 100).lines)
    assert joined(chart.detail(lanes["worker-2"], 100).lines).splitlines() == [
        "? node logs: SSH has no key for worker-2.",
        "  Start the relay service.",
    ]


@pytest.mark.parametrize("zone", ["UTC0", "NPT-5:45", "CET-1CEST,M3.5.0,J317/3"], indirect=True)
@pytest.mark.usefixtures("zone")
def test_ticks_are_round_local_times_at_every_zoom_level() -> None:
    for span in SPANS:
        assert 2 <= len(list(ticks(TimeWindow(NOW - span, NOW), 60))) <= 9
    labels = [label for _, label in ticks(TimeWindow(NOW - 72 * HOUR, NOW), 60)]
    assert set(labels) - {"12:00"} <= {f"Nov {day}" for day in range(12, 16)}


def test_zooming_and_panning_stay_within_the_last_week() -> None:
    window = TimeWindow(NOW - 7.3 * HOUR, NOW)
    assert (window.zoomed(-1, NOW).span, window.zoomed(1, NOW).span) == (6 * HOUR, 12 * HOUR)
    assert window.shifted(HOUR).within(NOW) == window
    assert window.shifted(-2 * MAX_SPAN).within(NOW).start == NOW - MAX_SPAN


def test_a_count_and_an_open_end_are_stated() -> None:
    assert plain(summary_line(LOOP)) == "▲ shop_queue keeps crashing (4,000 times)"
    assert [lasted(incident) for incident in (REBOOT, LOOP, DEPLOY)] == ["25 min", "open", ""]


def test_incidents_from_node_logs_stay_while_the_nodes_are_read_again() -> None:
    older = replace(DEPLOY, id="older", start=NOW - 20 * HOUR)
    partial = replace(
        NIGHT, since=NOW - 24 * HOUR, incidents=(older, replace(REBOOT, id="lost")), pending=("worker-1",)
    )
    assert [incident.id for incident in with_earlier(partial, NIGHT).incidents] == ["older", "reboot", "loop", "deploy"]


def test_the_recap_names_the_worst_and_never_calls_a_gap_quiet() -> None:
    def text(timeline: Timeline) -> str:
        return joined(Recap(timeline, True).lines(NOW, 76, 2))

    assert [name in text(NIGHT) for name in ("rebooted", "crashing", "deployed")] == [True, True, False]
    assert "parts of this period are unknown" in text(replace(NIGHT, incidents=()))
    assert text(replace(NIGHT, incidents=(), gaps=())) == "✓ No incidents."


def test_the_recap_dates_an_incident_of_the_previous_day() -> None:
    # GIVEN incidents before and after midnight
    now = time.mktime((2026, 1, 10, 0, 43, 0, 0, 0, -1))
    incidents = (replace(REBOOT, start=now - 11 * HOUR, started_earlier=False), replace(LOOP, start=now - 60))
    rows = Recap(replace(NIGHT, incidents=incidents), False).lines(now, 200, 5)
    # THEN only the earlier one has a date
    assert [plain(row)[:11] for row in rows] == ["Jan 9 13:43", "  ≤00:42:00"]


def test_the_recap_omits_current_problems_and_other_stacks() -> None:
    recap = Recap(replace(NIGHT, incidents=(REBOOT, replace(LOOP, end=None, lanes=(*LOOP.lanes, WORKER)))), True)
    assert recap.beside((), RenderContext(EMPTY, NOW)) == recap
    assert recap.beside({*LOOP.lanes, *REBOOT.lanes}, RenderContext(EMPTY, NOW)).incidents == [REBOOT]
    assert recap.beside((), RenderContext(EMPTY, NOW, stack_scope="other")).incidents == [REBOOT]


def test_the_recap_wraps_while_it_has_rows() -> None:
    recap = Recap(replace(NIGHT, incidents=(replace(LOOP, cause="word " * 30),)), True)
    assert joined(recap.lines(NOW, 76, 5)).count("word") == 30
    assert [plain(row).endswith("…") for row in recap.lines(NOW, 76, 2)] == [False, True]


def test_the_recap_is_in_the_past_tense_and_leaves_out_created_services() -> None:
    loop = replace(
        LOOP,
        end=None,
        title="pay is in a crash loop",
        past_title="pay was in a crash loop",
        effects=("pay is still down",),
        past_effects=("pay was still down",),
        count=1,
    )
    recap = Recap(replace(NIGHT, incidents=(loop, replace(DEPLOY, title="pay was created", is_creation=True))), True)
    (row,) = map(plain, recap.lines(NOW + HOUR, 100, 5))
    assert re.fullmatch(r"≤[\d:]{8}  ▲ pay was in a crash loop \(ongoing at [\d:]{5}\); pay was still down", row)
    assert plain(recap.counts(1, "h", 80)).startswith("at least 1 incident; incomplete: events")


@pytest.mark.parametrize(("age", "span"), [(0, 300), (400, 900), (2 * HOUR, 3 * HOUR), (4 * HOUR, 12 * HOUR)])
def test_the_window_is_fitted_only_to_recent_incidents(age: float, span: float) -> None:
    assert TimeWindow(NOW - 12 * HOUR, NOW).fitted(NOW - age) == TimeWindow(NOW - span, NOW)


def test_a_deploy_has_changes_and_its_downtime_is_an_effect() -> None:
    deploy = replace(DEPLOY, changes=("image a → b",), effects=("shop_web was down for 4 s",))
    rows = joined(incident_sheet(deploy, (), RenderContext(EMPTY, NOW), 80).lines).splitlines()
    assert [row.split()[:2] for row in rows[-2:]] == [["changes", "image"], ["effects", "shop_web"]]


def test_exit_137_may_be_an_oom_kill_only_on_a_node_that_was_not_read() -> None:
    killed = replace(LOOP, is_unexplained_kill=True, lanes=(*LOOP.lanes, WORKER))
    assert possible_oom_nodes(killed, {WORKER.id: "one", "other": "two"}) == ["one"]
    assert possible_oom_nodes(replace(killed, is_unexplained_kill=False), {WORKER.id: "one"}) == []


def test_a_gap_that_is_partly_covered_is_one_row() -> None:
    gap = NIGHT.gaps[1]
    parts = (replace(gap, end=NOW - HOUR), replace(gap, start=NOW - HOUR, total=False))
    (row,) = gap_rows(replace(NIGHT, gaps=parts))
    assert (row.gap.start, row.gap.end, row.uncovered[0].end) == (gap.start, NOW, NOW - HOUR)
    assert "nothing is known from" in joined(GAPS.detail(row, RenderContext(EMPTY, NOW), 200).lines)


@pytest.mark.parametrize("size", [(80, 24), (160, 48), (100, 30), (60, 15), (40, 8)])
@pytest.mark.parametrize("findings", [(), (5,), (40,), (4, 3, 2, 2, 2, 2), (2,) * 20])
def test_the_recap_never_moves_the_problems(size: tuple[int, int], findings: tuple[int, ...]) -> None:
    width, height = size[0], size[1] - 3
    before = overview_areas(width, height, findings, layout(*size), 9)
    after = overview_areas(width, height, findings, layout(*size), 9, recap=20)
    assert after["list"] == before["list"]
    assert "recap" in after or size[1] < 24
    rows = [y for name, area in after.items() if name != "rule" for y in range(area.y, area.y + area.height)]
    assert sorted(rows) == list(range(len(rows)))
    assert height - 1 <= len(rows) <= height


def test_the_last_visit_is_private_and_never_moves_back(tmp_path: Path) -> None:
    path = tmp_path / "visits" / "cluster.json"
    assert last_visit(path, NOW) is None
    save_visit(path, NOW - 10, NOW)
    save_visit(path, NOW - 20, NOW)
    assert json.loads(path.read_text()) == {"version": 1, "at": NOW - 10}
    assert (path.stat().st_mode & 0o777, path.parent.stat().st_mode & 0o777) == (0o600, 0o700)


@pytest.mark.parametrize("content", [b"", b"\xff", b"[" * 9999, b'{"version":1,"at":9e99}', b'{"version":1,"at":"x"}'])
def test_a_damaged_visit_is_replaced(tmp_path: Path, content: bytes) -> None:
    path = tmp_path / "cluster.json"
    path.write_bytes(content)
    assert last_visit(path, NOW) is None
    save_visit(path, NOW, NOW)
    assert last_visit(path, NOW) == NOW


def test_a_newer_version_and_an_unwritable_folder_are_left_alone(tmp_path: Path) -> None:
    path = tmp_path / "cluster.json"
    path.write_text('{"version":2}')
    save_visit(path, NOW, NOW)
    save_visit(path / "below a file" / "cluster.json", NOW, NOW)
    assert (path.read_text(), last_visit(path, NOW)) == ('{"version":2}', None)


@pytest.mark.parametrize(
    ("cells", "text"),
    [
        (80, "at least 10 incidents, 3 shown; incomplete: events and node logs"),
        (49, "at least 10 incidents, 3 shown"),  # the room at 80 columns
        (42, "3 of 10+ incidents"),
        (31, "3 of 10+ incidents"),
        (30, "3 of 10+"),
    ],
)
def test_the_recap_shortens_its_count_to_leave_room_for_the_title(cells: int, text: str) -> None:
    assert plain(Recap(replace(NIGHT, incidents=(DEPLOY,) * 10), True).counts(3, "h", cells)) == f"{text}   h timeline"


def test_the_recap_gives_its_period_in_whole_hours() -> None:
    recap = Recap(replace(NIGHT, since=NIGHT.until - 12 * 3600 - 90), False)
    assert plain(recap.title(NOW)).startswith("Last 12 h, until ")


@pytest.mark.parametrize("words", range(1, 22))
def test_the_recap_drops_an_incident_rather_than_cut_a_cause(words: int) -> None:
    loop = replace(LOOP, cause="word " * words + "END", effects=("effect " * 30,))
    recap = Recap(replace(NIGHT, incidents=(loop,) * 5), True)
    rows = recap.lines(NOW, 76, 3)
    assert len(rows) == 3
    assert joined(rows).count("END") == joined(rows).count(LOOP.title) == len(recap.fitting(NOW, 76, 3))
