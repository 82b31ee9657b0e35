"""The timeline in the app, on a night that the test supplies, and the past incidents on the Overview."""

from __future__ import annotations

import asyncio
import dataclasses
import json
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from backends.demo.launch import DemoCluster, DemoTransport
from backends.engine.client import SdkEngine
from backends.history.timeline.incident import Lane, Timeline
from backends.model import Changes, Event, EventSource, Key, Kind, KnownCause, Snapshot
from backends.util.errors import Unreachable
from tests.tui.stage import all_changed, cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_groups_app import swarm
from tests.unit.tui.views.details.timeline_world import DEPLOY, HOUR, NIGHT, NOW, REBOOT, WORKER
from tui.app.app import Appearance
from tui.app.workspace import Workspace
from tui.text.ago import moment


@dataclass
class ScriptedHistory:
    timeline: Timeline = NIGHT
    responded: asyncio.Event | None = None
    """If given, the nodes respond once it is set."""
    failure: Exception | None = None
    reads: list[tuple[float, bool]] = field(default_factory=list)
    replays: list[tuple[float, Key | None]] = field(default_factory=list)

    async def read(self, _: object, since: float, until: float, **options: Any) -> AsyncIterator[Timeline]:
        self.reads.append((since, options["node_logs"]))
        if self.failure is not None:
            raise self.failure
        timeline = replace(self.timeline, since=since, until=until)
        if self.responded is not None:
            yield replace(timeline, incidents=(DEPLOY,), pending=("worker-1",))
            await self.responded.wait()
        yield timeline


@pytest.fixture
def history(monkeypatch: pytest.MonkeyPatch) -> ScriptedHistory:
    scripted = ScriptedHistory()
    monkeypatch.setattr("backends.history.timeline.reading.read_timeline", scripted.read)
    monkeypatch.setattr(Workspace, "replay_at", lambda _, at, key=None: scripted.replays.append((at, key)))
    return scripted


async def test_it_fills_in_and_enter_leads_to_the_evidence_and_the_replay(history: ScriptedHistory) -> None:
    history.responded = asyncio.Event()
    app = make_app(view="timeline")
    async with app.run_test(size=(80, 24)) as pilot:
        # WHEN a node has yet to respond THEN the rest is shown
        await until(pilot, shows(app, "reading worker-1"))
        assert "shop_web was deployed" in screen_text(app)
        history.responded.set()
        await until(pilot, shows(app, "worker-1 rebooted"))

        # WHEN an incident is opened THEN each line of its evidence can be replayed
        await pilot.press("G", "enter")
        await until(pilot, shows(app, "Kernel panic"))
        for text in ("the kernel panicked", "7 tasks moved", "concurrent shop_web was deployed", "enter replay"):
            assert text in screen_text(app)
        await pilot.press("down", "enter")
        assert history.replays.pop() == (REBOOT.start + 14, WORKER)

        # WHEN the user returns and moves along the lane THEN enter replays the time under the cursor
        await pilot.press("escape")
        await until(pilot, shows(app, "Incidents"))
        await pilot.press("right", "left", "enter")
        assert history.replays.pop() == (REBOOT.start, WORKER)
        assert history.reads == [(NOW - 12 * HOUR, True)]


async def test_it_opens_on_recent_incidents_and_offers_no_replay_without_a_recording(history: ScriptedHistory) -> None:
    failure = replace(REBOOT, start=NOW - 600, end=NOW - 590)
    history.timeline = replace(NIGHT, incidents=(failure,), recorded=())
    app = make_app(view="timeline")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "last 15 min"))
        # WHEN the cursor was moved on the lanes THEN the list still zooms in on its incident
        await pilot.press(*["right"] * 30)
        assert "enter replay" not in screen_text(app)
        await pilot.press("shift+tab", "z", "z")
        await until(pilot, lambda: moment(failure.start, NOW) in screen_text(app).splitlines()[3])
        await pilot.press("enter")
        await until(pilot, shows(app, "Kernel panic"))
        assert "enter replay" not in screen_text(app)

        # WHEN the selected evidence is forgotten THEN the cursor moves to the next
        history.timeline = replace(history.timeline, incidents=(replace(failure, evidence=failure.evidence[1:]),))
        reader = app.workspace.parts.timeline
        reader.follow(app.workspace.page._on_reading, reader.since)
        await until(pilot, shows(app, "1 observation"))
        assert "no longer exists" not in screen_text(app)


async def test_a_gap_says_why_on_its_lane_and_in_a_list(history: ScriptedHistory) -> None:
    app = make_app(view="timeline", look=Appearance(ascii=True))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "Gaps: some incidents may be missing"))
        assert screen_text(app).isascii()
        await pilot.press("tab", "G", "up")
        await until(pilot, shows(app, "SSH has no key for worker-2."))
        assert "Start the relay service." in screen_text(app)
        await pilot.press("u")
        await until(pilot, shows(app, "hint    Record."))


async def test_zooming_out_reads_further_back_up_to_a_week(history: ScriptedHistory) -> None:
    app = make_app(view="timeline")
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, "worker-1 rebooted"))
        await pilot.press("z", "z", "left_parenthesis", "right_parenthesis")
        assert len(history.reads) == 1
        await pilot.press(*"Z" * 6)
        await until(pilot, shows(app, "at most 7 d"))
        await until(pilot, lambda: history.reads[-1][0] == NOW - 168 * HOUR)
        assert "last 7 d" in screen_text(app)


async def test_a_name_selects_lanes_and_incidents_among_hundreds(history: ScriptedHistory) -> None:
    many = tuple(Lane(key=Key(Kind.SERVICE, f"s{number}"), name=f"app{number:03}") for number in range(550))
    history.timeline = replace(NIGHT, lanes=(*many, *NIGHT.lanes))
    app = make_app()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "Services"))
        await pilot.press("colon", *"timeline shop_db --since 7h", "enter")
        await until(pilot, shows(app, "1 of 3 since"))
        assert history.reads == [(NOW - 7 * HOUR, True)]
        assert "3 rows" in screen_text(app)
        await pilot.press("slash", *"app54", "enter")
        await until(pilot, shows(app, "10 rows"))
        await pilot.press("escape", "tab", "G")
        await until(pilot, shows(app, "row 557 of 557"))
        assert "▌ idle" in screen_text(app)


async def test_it_stays_current_and_reports_a_failed_reading(
    history: ScriptedHistory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tui.screens.pages.timeline.reader.MIN_INTERVAL", 0.0)
    app = make_app(view="timeline")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "worker-1 rebooted"))
        history.timeline = replace(NIGHT, incidents=(*NIGHT.incidents, replace(DEPLOY, id="new", title="brand new")))
        cluster_of(app).emit(Event(time=NOW, type="service", action="update", id="s"))
        await until(pilot, shows(app, "brand new"))
        history.failure = Unreachable("The manager is gone.")
        await pilot.press("r")
        await until(pilot, shows(app, "could not be read: The manager is gone."))
        assert "brand new" in screen_text(app)


@pytest.mark.usefixtures("history")
async def test_every_key_works_at_every_size() -> None:
    app = make_app(view="timeline")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "worker-1 rebooted"))
        for size in ((20, 5), (60, 14), (200, 60)):
            await pilot.resize_terminal(*size)
            await pilot.press("left", "left_parenthesis", "tab", "v", "tab", "z", "v", "Z", "v", "f2", "f2")
        await until(pilot, shows(app, "worker-1 rebooted"))
        assert not app.main.toast.display


async def test_the_overview_reports_since_the_last_visit(
    history: ScriptedHistory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tui.screens.pages.overview.RECAP_DELAY", 0.0)
    journal = tmp_path / "journal.jsonl"
    # GIVEN a first run, which covers 12 hours and contacts no node
    app = make_app(view="overview", journal=journal, clock=lambda: NOW - 7 * HOUR)
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "Last 12 h"))
        await until(pilot, lambda: bool(list(tmp_path.glob("visits/*.json"))))
    (stored,) = tmp_path.glob("visits/*.json")
    assert json.loads(stored.read_text())["at"] == NOW - 7 * HOUR
    assert history.reads == [(NOW - 19 * HOUR, False)]

    # WHEN the user returns THEN the Overview and its key cover the time since
    times = [NOW]
    monkeypatch.setattr("tui.screens.pages.timeline.visit.CHECK_INTERVAL", 0.01)
    app = make_app(view="overview", journal=journal, clock=lambda: times[-1])
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "Since you last looked"))
        assert "worker-1 rebooted" in screen_text(app)
        assert f"looked, {moment(NOW - 7 * HOUR, NOW, seconds=False)} ─" in screen_text(app)
        await pilot.press("h")
        await until(pilot, shows(app, "last 7 h"))
        await until(pilot, lambda: history.reads[1:] == [(NOW - 7 * HOUR, False), (NOW - 7 * HOUR, True)])

        # WHEN the screen stays open THEN only a key prolongs the visit
        def stored_time() -> float:
            return float(json.loads(stored.read_text())["at"])

        await until(pilot, lambda: stored_time() == NOW)
        times.append(NOW + HOUR)
        await pilot.pause(0.1)
        assert stored_time() == NOW
        async with asyncio.timeout(60):
            while stored_time() != NOW + HOUR:
                await pilot.press("down")


async def test_the_last_visit_is_known_without_a_quorum(
    history: ScriptedHistory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def app_in(cluster_id: str, now: float) -> Any:
        snapshot = live()
        engine = replace(snapshot.engine, swarm=replace(snapshot.engine.swarm, cluster_id=cluster_id))
        journal = tmp_path / "journal.jsonl"
        return make_app(
            dataclasses.replace(snapshot, engine=engine), view="overview", journal=journal, clock=lambda: now
        )

    monkeypatch.setattr("tui.screens.pages.overview.RECAP_DELAY", 0.0)
    async with app_in("swarm", NOW - 7 * HOUR).run_test(size=(80, 24)) as pilot:
        await until(pilot, lambda: len(list(tmp_path.glob("visits/*.json"))) == 2)

    # WHEN the manager no longer reports its swarm's ID
    async with app_in("", NOW).run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(pilot.app, "Since you last looked"))
    assert history.reads[-1] == (NOW - 7 * HOUR, False)


async def test_filtered_events_still_say_what_is_missing() -> None:
    app = make_app(view="events")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "(not connected)"))
        assert "incomplete" not in screen_text(app)
        await pilot.press("slash", *"type=container", "enter")
        cluster_of(app).emit(Event.marker(EventSource.GAP, NOW - 420, "", "earlier events are lost"))
        await until(pilot, shows(app, "are incomplete; see :timeline"))


async def test_the_demo_night_is_replayed_from_the_timeline_and_shown_in_the_replay() -> None:
    transport = DemoTransport("demo")
    cluster = DemoCluster(transport, SdkEngine)
    app = make_app(
        view="timeline", cluster=cluster, demo=True, clock=time.time, open_recording=transport.open_recording
    )
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "Gaps"))
        await pilot.press("slash", *"kind=oom-kill", "enter")
        await until(pilot, shows(app, "was OOM-killed"))
        await pilot.press("g", "enter")
        await until(pilot, shows(app, "Evidence"))
        await pilot.press("enter")
        await until(pilot, shows(app, "REPLAY"))
        # WHEN the timeline is opened in the replay THEN its cursor is at the replayed time, and follows the steps
        await pilot.press("colon", *"timeline", "enter")
        await until(pilot, shows(app, " since "))
        clock = app.workspace.session.clock
        before = clock()
        await pilot.press("greater_than_sign")
        await until(pilot, lambda: clock() > before and moment(clock(), clock()) in screen_text(app).splitlines()[3])


async def test_a_better_diagnosis_replaces_the_quoted_one(history: ScriptedHistory, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("tui.screens.pages.timeline.reader.MIN_INTERVAL", 0.01)
    monkeypatch.setattr("tui.screens.pages.timeline.reader.MAX_INTERVAL", 3600)

    def diagnosed(sentence: str) -> Snapshot:
        history.timeline = replace(NIGHT, incidents=(replace(DEPLOY, cause=sentence),))
        return dataclasses.replace(
            live(),
            diagnoses={
                DEPLOY.lanes[0].id: KnownCause(cause="", sentence=sentence, task_id=min(live().tasks), version=1)
            },
        )

    app = make_app(diagnosed("a guess"), view="timeline", journal=tmp_path / "journal.jsonl")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "a guess"))
        cluster_of(app).change(diagnosed("a fact"), Changes(links=True))
        await until(pilot, shows(app, "a fact"))


async def test_the_overview_reads_again_when_a_problem_ends(
    history: ScriptedHistory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tui.screens.pages.overview.RECAP_DELAY", 0.0)
    monkeypatch.setattr("tui.screens.pages.timeline.visit.CHECK_INTERVAL", 0.01)
    history.timeline = replace(NIGHT, incidents=(replace(REBOOT, end=None, past_title="worker-1 was down"),))
    app = make_app(swarm(), view="overview")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "ongoing at"))
        history.timeline = replace(NIGHT, incidents=(REBOOT,))
        repaired = dataclasses.replace(swarm(), services={}, tasks={})
        cluster_of(app).change(repaired, all_changed(swarm()))
        await until(pilot, shows(app, "worker-1 rebooted"))
        assert len(history.reads) == 2
