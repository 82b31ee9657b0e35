"""The Overview: findings by severity with suggested actions, and the layout at each screen size."""

from __future__ import annotations

import time
from dataclasses import replace

import msgspec
import pytest

from backends.model import EngineInfo, Key, Kind, Snapshot, SwarmMembership
from backends.state.alarms import Alarm, Alarms
from backends.state.findings import Finding
from tests.unit.tui.views.tables.tables_world import ENGINE, NOW, bare, hostile, render_context, world
from tui.text.fit import line_width, wrap
from tui.text.span import joined, plain
from tui.views.locations import Location
from tui.views.overview.overview import overview
from tui.views.tables.findings import FINDINGS, FindingRow, problem_counts
from tui.widgets.rows import lines_needed, place_columns, under_lines

LOCATION = Location("overview")


def engine(**more: object) -> EngineInfo:
    return msgspec.structs.replace(ENGINE, **more)


@pytest.mark.parametrize("size", [(40, 12), (52, 20), (80, 9), (118, 14), (120, 14), (160, 26), (200, 40), (30, 2)])
@pytest.mark.parametrize("snapshot", [world(), bare(), hostile(), Snapshot(), world(services={}, stacks={}, tasks={})])
def test_overview_fits_every_size(snapshot: Snapshot, size: tuple[int, int]) -> None:
    # WHEN it is laid out
    lines = overview(render_context(snapshot), *size)
    # THEN it is no larger than the room there is
    assert len(lines) <= size[1]
    assert all(line_width(row) <= size[0] for row in lines)


def test_large_overview_shows_all_blocks() -> None:
    text = joined(overview(render_context(), 160, 26))
    for part in (
        "── Swarm ─", "quorum     ● healthy, 3 of 3 managers", "can lose 1 manager",
        "★ manager-1, this node", "✗ down 6m", "▽ drain", "── Stacks ─", "✗ 1 failing",
    ):  # fmt: skip
        assert part in text


def test_small_overview_shows_essentials() -> None:
    lines = [plain(row) for row in overview(render_context(), 80, 9)]
    assert "quorum    ● 3 of 3, can lose 1 manager   leader ★ manager-1, this node" in lines[1]
    assert "✗ 1 down" in lines[2]
    assert lines[4].startswith("── Stacks ─")


def test_findings_are_sorted_by_severity_with_suggestions() -> None:
    # GIVEN a swarm with problems
    rows = list(FINDINGS.rows(world(), LOCATION))
    # THEN errors come before warnings, those before changes
    order = [row.finding.severity for row in rows]
    assert order == sorted(order, key=["err", "warn", "chg"].index)
    # AND the failing service shows its full error and suggested keys
    failing = next(row for row in rows if row.finding.name == "shop_worker")
    assert FINDINGS.extra_lines is not None
    text = " ".join(" ".join(plain(line) for line in FINDINGS.extra_lines(failing, render_context(), 144)).split())
    assert 'exec: "/app/worker": permission denied: unknown' in text
    assert "w why l logs enter tasks ^l roll back to shop/worker:1.9" in text


@pytest.mark.parametrize("cells", [60, 80, 99, 100, 120, 160, 200])
def test_long_finding_continues_below_its_row(cells: int) -> None:
    # GIVEN the findings as the list widget lays them out
    slots = place_columns(FINDINGS, cells, False)
    for row in FINDINGS.rows(world(), LOCATION):
        below = [plain(line).strip() for line in under_lines(FINDINGS, row, render_context(), slots, cells)]
        # THEN its message or its error is whole, and a wide list has both
        shown = [text in " ".join(below) for text in (row.finding.message, row.finding.error) if text]
        assert all(shown) if cells >= 120 else any(shown)


def test_lines_needed_for_findings() -> None:
    rows = list(FINDINGS.rows(world(), LOCATION))
    below = [
        len(under_lines(FINDINGS, row, render_context(), place_columns(FINDINGS, 160, False), 160)) for row in rows
    ]
    assert lines_needed(FINDINGS, rows, render_context(), 160) == len(rows) + sum(below)
    # AND a narrow list shows all of them too
    below = [len(under_lines(FINDINGS, row, render_context(), place_columns(FINDINGS, 80, False), 80)) for row in rows]
    assert lines_needed(FINDINGS, rows, render_context(), 80) == len(rows) + sum(below)
    assert lines_needed(FINDINGS, (), render_context(), 80) == 0


def test_no_findings_shows_no_problems() -> None:
    assert list(FINDINGS.rows(Snapshot(), LOCATION)) == []
    assert FINDINGS.empty[0] == "No problems."


def test_worker_limits_no_problems_to_this_node() -> None:
    assert FINDINGS.empty_override is not None
    assert FINDINGS.empty_override(render_context()) is None
    worker = Snapshot(engine=engine(swarm=SwarmMembership(state="active", node_id="n1")))
    message = FINDINGS.empty_override(render_context(worker))
    assert message is not None
    assert "this node" in message[0]


def test_standalone_engine_suggests_swarm_init() -> None:
    state = Snapshot(engine=engine(swarm=SwarmMembership(node_addr="10.0.0.5")))
    text = joined(overview(render_context(state), 100, 30))
    assert "docker swarm init --advertise-addr 10.0.0.5" in text
    assert "docker swarm join" in text


def test_worker_shows_manager_address() -> None:
    member = SwarmMembership(state="active", node_id="w", remote_managers=(("m", "10.0.0.1:2377"),))
    text = joined(overview(render_context(Snapshot(engine=engine(swarm=member))), 100, 30))
    assert "member (worker)" in text
    assert "dnet-tui -H ssh://USER@10.0.0.1" in text


def test_locked_manager_suggests_unlock() -> None:
    state = Snapshot(engine=engine(swarm=SwarmMembership(state="locked")))
    assert "docker swarm unlock" in joined(overview(render_context(state), 80, 30))


def test_lost_quorum_shows_as_failed() -> None:
    member = msgspec.structs.replace(ENGINE.swarm, error="The swarm does not have a leader.")
    state = world(engine=engine(swarm=member))
    assert "✗ failed" in joined(overview(render_context(state), 160, 26))


def test_overview_is_empty_before_first_response() -> None:
    assert overview(render_context(Snapshot()), 160, 26) == ()


def test_shows_checking_until_tasks_are_loaded() -> None:
    read = world()
    assert FINDINGS.empty_override(render_context(replace(read, tasks={}, tasks_of={}, listed={})))[0] == "Checking…"
    assert FINDINGS.empty_override(render_context(read)) is None


def test_the_scope_limits_the_stacks_and_counts_the_problems_outside() -> None:
    ctx = render_context()
    assert "shop" in joined(overview(ctx, 160, 26))
    ctx = replace(ctx, stack_scope="observe")
    assert "shop" not in joined(overview(ctx, 160, 26))
    assert "outside the scope" in plain(problem_counts(ctx, 1, 1))
    assert ", 2 below, " in plain(problem_counts(ctx, 1, 1, (0, 2)))


def test_a_number_stays_with_its_unit() -> None:
    for cells in range(6, 40):
        assert any("10 min" in row for row in wrap("has failed 4 times in 10 min so far", cells))


def _began_by(seconds: float) -> str:
    return time.strftime("began by %H:%M", time.localtime(NOW - seconds))


def test_failing_service_with_a_cut_history_shows_a_lower_bound() -> None:
    # GIVEN a replica with as many failed tasks as Swarm keeps
    failed = world().tasks["task-worker-3-26"]
    older = [
        msgspec.structs.replace(failed, id=f"old-{ago}", created=NOW - ago - 3, since=NOW - ago)
        for ago in (60, 90, 430)
    ]
    snapshot = world(tasks={**world().tasks, **{task.id: task for task in older}})
    row = next(row for row in FINDINGS.rows(snapshot, LOCATION) if row.finding.name == "shop_worker")
    # THEN the start stays unknown to scripts, and the list counts from the oldest failure
    assert row.finding.since is None
    assert plain(FINDINGS.columns[-1].cell(row, render_context(snapshot))) == _began_by(430)
    # AND the bound does not shrink when Swarm drops that failure
    earlier = replace(render_context(snapshot), first_seen=lambda _: NOW - 1000)
    assert plain(FINDINGS.columns[-1].cell(row, earlier)) == _began_by(1000)


@pytest.mark.parametrize(
    ("seconds", "times", "is_shown"), [(0, 1, False), (59, 1, False), (130, 1, True), (130, 2, False)]
)
def test_a_problem_without_a_start_counts_from_its_alarm(seconds, times, is_shown) -> None:
    text = _began_by(seconds) if is_shown else "age unknown"
    finding = Finding("health", Key(Kind.CONTAINER, "c"), "web", "err", "unhealthy", "")
    alarm = Alarm(rule="unhealthy", subject_id="c", key=finding.key, name="web", severity="err", reason="", since=0)
    alarms = Alarms(current={alarm.id: replace(alarm, since=NOW - seconds, times=times)} if seconds else {})
    ctx = replace(render_context(), first_seen=alarms.first_seen)
    assert plain(FINDINGS.columns[-1].cell(FindingRow(key=finding.key, position=0, finding=finding), ctx)) == text
