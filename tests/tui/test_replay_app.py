"""The replay: opening it, moving through time, what it refuses, and files from elsewhere."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import os
import re
import socket
import subprocess
import threading
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import replace
from enum import Enum
from pathlib import Path
from typing import Any

import msgspec
import pytest
from textual.pilot import Pilot

from backends.demo.past.recording import DemoRecording
from backends.history.recording.location import recording_path
from backends.history.recording.reader import RecordingReader, open_recording
from backends.history.recording.writer import RecordingWriter
from backends.model import Caches, Event, Key, Kind, Snapshot
from backends.util import folders
from tests.lab.relay import slow
from tests.tui.stage import NOW, FakeSessionFactory, make_app, screen_text
from tui.actions.changing import LINE
from tui.actions.keys.keymap import Keymap, shown_in
from tui.actions.registry import ACTIONS, actions_for
from tui.actions.replay.refusals import VIEWS_REFUSED, replay_refusal
from tui.app.app import Appearance, DnetApp
from tui.app.bootstrap import Composition
from tui.app.cli import parse
from tui.app.replay import file_session
from tui.config.custom_commands import CustomCommand, custom_actions
from tui.config.options import StartError, UsageError
from tui.config.settings import Settings
from tui.text.ago import date_time
from tui.views.catalog import INNER, LISTS, VIEWS
from tui.views.details.errors import described_failure
from tui.views.details.objects import all_of
from tui.views.locations import Location
from tui.views.tables.registry import TABLES

#: The recording has two periods, with a gap of half an hour between them.
START, DEPLOY, GAP_START, GAP_END, END = (NOW - minutes * 60 for minutes in (60, 55, 50, 20, 10))
UNFINISHED = re.compile(r"loading|querying|connecting|comparing|Checking|internal operation|failed:", re.IGNORECASE)


@dataclasses.dataclass
class Night:
    path: Path
    demo: DemoRecording
    state: Snapshot
    """The state from ``DEPLOY`` on. Before, ``mysql`` had another image."""

    def service(self, name: str) -> Key:
        return next(service.key for service in self.state.services.values() if service.name == name)


@pytest.fixture(scope="module")
def night(tmp_path_factory: pytest.TempPathFactory) -> Night:
    demo = DemoRecording(NOW)
    night = Night(tmp_path_factory.mktemp("replay") / "night.sqlite", demo, demo.state_at(NOW))
    mysql = night.state.services[night.service("mysql").id]
    old = msgspec.structs.replace(mysql, image="mysql:old")
    update = Event(time=DEPLOY, type="service", action="update", id=mysql.id, name="mysql")
    with RecordingWriter(night.path, "shop") as writer:
        writer.write(START, replace(night.state, services={**night.state.services, old.id: old}), alarms=())
        writer.write(DEPLOY, night.state, [update], demo.alarms_at(NOW))
        writer.write_traffic(demo.traffic_at(NOW, False), by_task=False)
        for task in night.state.tasks.values():
            if task.failed:
                writer.write_last_lines(task.id, ["cannot open database"])
        writer.write(GAP_START, night.state)
        writer.interrupt()
        writer.write(GAP_END, night.state)
        writer.write(END, night.state)
    return night


@dataclasses.dataclass
class Stage:
    app: DnetApp
    pilot: Pilot[None]

    async def until(self, condition: Callable[[], object]) -> None:
        deadline = asyncio.get_running_loop().time() + 20
        while not condition():
            assert asyncio.get_running_loop().time() < deadline, screen_text(self.app)
            await asyncio.sleep(0.01)

    async def see(self, text: str) -> None:
        await self.until(lambda: text in screen_text(self.app))

    async def told(self, text: str) -> None:
        await self.until(lambda: text in self.app.main.toast.text)

    async def at(self, time: float) -> None:
        await self.see(f"REPLAY  {date_time(time)}")

    async def line(self, text: str) -> None:
        self.app.workspace.edit_command(text)
        await self.pilot.press("enter")

    async def go(self, location: Location) -> str:
        """Returns the screen once nothing on it is unfinished."""
        self.app.workspace.go(location)
        await self.pilot.pause()
        await self.until(lambda: not UNFINISHED.search(screen_text(self.app).replace("create failed:", "")))
        return screen_text(self.app)


@contextlib.asynccontextmanager
async def run(app: DnetApp, size: tuple[int, int] = (160, 48)) -> AsyncIterator[Stage]:
    async with app.run_test(size=size) as pilot:
        await pilot.pause()
        yield Stage(app, pilot)
        assert app._errors == 0


def live_app(night: Night, **options: Any) -> DnetApp:
    return make_app(replace(night.state, caches=Caches()), open_recording=lambda: open_recording(night.path), **options)


def file_app(path: Path, at: str = "", *extra: Any) -> DnetApp:
    keymap = Keymap((*actions_for(TABLES), *extra))
    return DnetApp(file_session(str(path), at, NOW), FakeSessionFactory(), keymap, start=Location("services"))


async def test_at_opens_the_same_row_steps_through_time_and_returns(night: Night) -> None:
    async with run(live_app(night, look=Appearance(ascii=True)), (80, 24)) as s:
        live, mysql = s.app.workspace, night.service("mysql")
        live.go(Location("services", cursor=mysql), replace=True)
        # WHEN a time before the deploy is replayed THEN the same row shows the old image
        await s.line("at 58m")
        await s.at(NOW - 58 * 60)
        await s.see("healthy         old")
        await s.see(", . event  < > minute  = diff  @ live")
        assert screen_text(s.app).isascii()
        # WHEN stepping by event and by minute THEN the cursor stays
        await s.pilot.press("full_stop")
        await s.at(DEPLOY)
        assert "healthy         old" not in screen_text(s.app)
        await s.pilot.press("full_stop")
        await s.see("no later event was recorded")
        await s.pilot.press("less_than_sign")
        await s.at(DEPLOY - 60)
        assert s.app.workspace.page.targets == (mysql,)
        await s.pilot.press("equals_sign")
        await s.see("image: mysql:old > hshar/mysql:5.5")
        await s.pilot.press("greater_than_sign")
        await s.see("No differences")
        # WHEN returning THEN the replay is closed
        await s.pilot.press("escape", "2", "at")
        assert (s.app.clusters.all, live.location.view) == ([live], "nodes")
        await s.until(lambda: not live.subscriptions.compared)


async def test_unrecorded_times_are_named_and_never_shown(night: Night) -> None:
    async with run(live_app(night)) as s:
        for text, why, nearest in (
            ("2h", "starts later", START),
            ("1m", "ends earlier", END),
            ("45m", "30 min", GAP_START),
        ):
            await s.line(f"at {text}")
            await s.at(nearest)
            await s.told(f"{why}. Showing the nearest time, {date_time(nearest)}.")
        await s.pilot.press("greater_than_sign")
        await s.at(GAP_END)
        await s.see("skipped a gap of 30 min")
        await s.line("at now")
        assert not s.app.workspace.is_replay


async def test_a_cluster_has_one_replay_which_closes_with_it(night: Night) -> None:
    async with run(live_app(night, other_contexts=["prod-eu"])) as s:
        other, live = s.app.clusters.all
        for view, time in (("nodes", START), ("tasks", END)):
            s.app.clusters.show(live)
            live.go(Location(view))
            live.replay_at(time)
            await s.at(time)
            assert (len(s.app.clusters.all), s.app.workspace.location.view) == (3, view)
        s.app.clusters.show(live)
        await s.line("close")
        await s.until(lambda: s.app.clusters.all == [other])


async def test_without_a_recording_it_says_how_to_start_one() -> None:
    async with run(make_app()) as s:
        await s.line("at 03:12")
        await s.told("`dnet-tui record`")
        await s.line("at teatime")
        await s.see(":at takes 90s")
        assert len(s.app.clusters.all) == 1


async def test_held_keys_are_taken_together_off_the_event_loop(night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
    reads, release, state_at = list[float](), threading.Event(), RecordingReader.state_at

    def blocked(reader: RecordingReader, at: float) -> Snapshot:
        reads.append(at)
        assert release.wait(20)
        return state_at(reader, at)

    async with run(file_app(night.path)) as s:
        monkeypatch.setattr(RecordingReader, "state_at", blocked)
        await s.pilot.press(*["less_than_sign"] * 6)
        release.set()
        await s.at(END - 360)
        assert reads == [END - 60, END - 360]


async def test_views_show_what_was_recorded(night: Night) -> None:
    async with run(live_app(night)) as s:
        s.app.workspace.replay_at(DEPLOY + 1, night.service("shop_worker"))
        await s.see("cannot open database")
        assert "shop_postgres" in await s.go(Location("traffic"))
        s.app.workspace.go(Location("help"))
        await s.see("previous, next event")
        assert "worker-5" in await s.go(Location("alarms"))
        for view in {spec.id for spec in (*LISTS, *INNER)} - VIEWS_REFUSED.keys() - {"endpoints", "rollout"}:
            await s.go(Location(view))
        # WHEN the time has no connections THEN the previous ones are gone
        await s.go(Location("traffic"))
        s.app.workspace.replay_at(END)
        await s.see("not recorded")
        assert "shop_postgres" not in screen_text(s.app)


async def test_logs_lead_to_the_last_lines_of_the_newest_failed_task(night: Night, tmp_path: Path) -> None:
    worker = night.service("shop_worker")
    failed = described_failure(worker, night.state)
    running = msgspec.structs.replace(failed, state="running", error="")
    waiting = msgspec.structs.replace(running, id="waiting", state="ready", container_id="")
    with RecordingWriter(tmp_path / "f", "shop") as writer:
        writer.write(NOW - 60, replace(night.state, tasks={failed.id: running}))
        writer.write(NOW, replace(night.state, tasks={failed.id: failed, waiting.id: waiting}))
        writer.write_last_lines(failed.id, ["cannot open database"])
    async with run(file_app(tmp_path / "f"), (80, 24)) as s:
        await s.go(Location("describe", (waiting.key,)))
        await s.see("cannot open database")
        for key in "lp":
            await s.go(Location("services", cursor=worker))
            await s.pilot.press(key)
            await s.see("cannot open database")
            assert s.app.workspace.location.scope[-1] == failed.key
        # WHEN the replay goes back to before the failure THEN the lines are not there yet
        await s.pilot.press("less_than_sign")
        await s.at(NOW - 60)
        assert "Last log lines" not in screen_text(s.app)
        assert "None had been recorded" in await s.go(Location("alarms"))
        assert "No connections were recorded" in await s.go(Location("traffic"))


async def test_kinds_that_were_not_recorded_say_so(night: Night, tmp_path: Path) -> None:
    listed = dict.fromkeys((Kind.NODE, Kind.SERVICE, Kind.NETWORK), NOW)
    with RecordingWriter(tmp_path / "f", "shop") as writer:
        writer.write(NOW, replace(night.state, listed=listed, tasks_of={}, tasks={}, containers={}, links={}))
    async with run(file_app(tmp_path / "f")) as s:
        await s.see("tasks not recorded")
        await s.go(Location("overview"))
        assert "Not recorded at this time: containers." in await s.go(Location("containers"))
        assert "unknown  not recorded at the earlier time" in await s.go(Location("differences"))


async def test_no_action_changes_runs_or_dials_anything(night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
    attempts: list[object] = []

    def forbidden(*arguments: object, **_: object) -> None:
        attempts.append(arguments)
        raise OSError("forbidden")

    custom = tuple(custom_actions({"mine": CustomCommand(name="mine", run=("true",), changes=False)}))
    app = file_app(night.path, "", *custom)
    async with run(app, (80, 24)) as s:
        for owner, name in ((socket.socket, "connect"), (socket, "getaddrinfo"), (subprocess.Popen, "__init__")):
            monkeypatch.setattr(owner, name, forbidden)
        monkeypatch.setattr(app, "bell", forbidden)
        workspace = app.workspace
        leaving = {"quit", "demo", "context", "palette", "theme", "save"}
        for action in (action for action in (*ACTIONS, LINE, *custom) if action.id not in leaving):
            if refusal := replay_refusal(action):
                # WHEN it is refused THEN it is not run, and the user is told why
                app.main.toast.hide()
                context = workspace.context()
                if action.id.startswith("logs"):  # on a failing row, these show its recorded lines instead
                    context = replace(context, targets=())
                workspace.run_action_spec(replace(action, run=forbidden), context)
                assert refusal[1:] in app.main.toast.text, action.id
                continue
            assert not action.changes
            views = [view for view in VIEWS if shown_in(action, view) and view not in VIEWS_REFUSED]
            if action.mode or not views or views[0] in ("dock", "terminal"):
                continue  # its page cannot be opened
            rows = [
                next(iter(all_of(night.state, kind).values())).key for kind in action.kinds if all_of(night.state, kind)
            ]
            if workspace.location.view not in views:
                scope = (night.service("mysql"),) if views[0] in ("describe", "why", "rollout") else ()
                await s.go(Location(views[0], scope))
            workspace.run_action_spec(action, replace(workspace.context(), targets=tuple(sorted(rows)[:1])))
            await s.pilot.pause()
            assert workspace.location.view not in VIEWS_REFUSED, action.id
            assert not workspace.dialog.has_keys, action.id
            if action.id == "scope":  # its picker only narrows the lists
                await s.pilot.press("escape")
            assert not workspace.prompt_pane.is_open, action.id
            workspace.command.close()
            workspace.filter_input.end()
        for line in ("docker service rm mysql", "plan docker service rm mysql", "scale mysql=2", "recover"):
            await s.line(line)
            await s.see("othing can be changed in a replay")
            workspace.command.close()
        for view in VIEWS_REFUSED:
            workspace.go(Location(view))
            assert workspace.location.view != view
        assert "change_flow" not in vars(workspace)
    assert attempts == []
    assert not list(Path(folders.state()).glob("journal*"))


def test_each_view_is_either_replayed_or_refused():
    replayed = (
        {spec.id for spec in LISTS}
        | {"alarms", "contexts", "describe", "differences", "dock", "drivers", "endpoints", "gaps", "help"}
        | {"incident", "info", "rollout", "routes", "terminal", "timeline", "top", "traffic", "why"}
    )
    assert set(VIEWS) - replayed == VIEWS_REFUSED.keys(), "list a new view here, or in VIEWS_REFUSED"


def absurd(value: Any, text: str, integer: int, real: float, name: str = "") -> Any:
    """Replaces all numbers, and all texts but the IDs and states that tie objects together."""

    def member(inner: Any, field: str = name) -> Any:
        return absurd(inner, text, integer, real, field)

    if isinstance(value, bool | Enum | Key | Caches) or value is None:
        return value
    if isinstance(value, str):
        return value if name.endswith(("id", "ids", "state", "services", "scope", "type", "severity")) else text
    if isinstance(value, int | float):
        return integer if isinstance(value, int) else real
    if isinstance(value, msgspec.Struct):
        return type(value)(**{field: member(inner, field) for field, inner in msgspec.structs.asdict(value).items()})
    if dataclasses.is_dataclass(value):
        return replace(value, **{f.name: member(getattr(value, f.name), f.name) for f in dataclasses.fields(value)})
    if isinstance(value, Mapping):
        return {key: member(inner) for key, inner in value.items()}
    return tuple(map(member, value))


@pytest.mark.parametrize(
    ("text", "integer", "real"),
    [
        ("[red]x[/]\x1b]0;title\x07$(id)\n\u202e", 2**63 - 1, 2.9e10),
        pytest.param("", -1, -2.9e10, marks=slow),
        pytest.param("9" * 5000, 0, 0.0, marks=slow, id="long"),
    ],
)
async def test_absurd_values_in_a_file_crash_no_view(
    night: Night, tmp_path: Path, caplog: pytest.LogCaptureFixture, text: str, integer: int, real: float
) -> None:
    demo = night.demo
    state, events, alarms, traffic = absurd(
        (night.state, demo.events(0, NOW, 20), demo.alarms_at(NOW), demo.traffic_at(NOW, False)), text, integer, real
    )
    with RecordingWriter(tmp_path / "f", text) as writer:
        writer.write(NOW - 1, replace(night.state, load={}))
        writer.write(
            NOW, replace(state, load=absurd(night.state.load, text, min(integer, 10**10), real / 1e3)), events, alarms
        )
        writer.write_traffic(traffic, by_task=False)
    async with run(file_app(tmp_path / "f")) as s:
        places = [
            Location(view) for view in VIEWS if view not in {*VIEWS_REFUSED, "describe", "why", "terminal", "dock"}
        ]
        for kind in (Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.CONTAINER, Kind.NETWORK):
            scope = (next(iter(all_of(state, kind).values())).key,)
            opened = {Kind.SERVICE: ("why", "rollout", "traffic"), Kind.NETWORK: ("endpoints",)}.get(kind, ())
            places += [Location(view, scope) for view in ("describe", *opened)]
        for place in places:
            s.app.workspace.go(place)
            await s.pilot.pause()
            assert not re.search("[\x00-\x09\x1b\u202e]", screen_text(s.app)), place
        await s.pilot.press("less_than_sign", "equals_sign")
        await s.see("changed")
    assert [record for record in caplog.records if record.exc_info] == []


async def test_a_session_finds_the_recording_of_its_engine(tmp_path: Path) -> None:
    session, _ = Composition(parse(["-H", f"unix://{tmp_path}/none.sock"]), Settings()).initial_session()
    assert session.open_recording() is None
    with RecordingWriter(recording_path(Path(folders.state()), session.cluster.snapshot), "shop") as writer:
        writer.write(NOW, session.cluster.snapshot)
    with contextlib.closing(session.open_recording()) as recording:
        assert recording.name == "shop"
    await session.cluster.aclose()


@pytest.mark.parametrize("content", [None, b"", b"not a recording"])
def test_a_broken_file_is_one_error(tmp_path: Path, content: bytes | None) -> None:
    if content is not None:
        (tmp_path / "night").write_bytes(content)
    with pytest.raises(StartError, match=r"^[^\n]*night[^\n]*$"):
        Composition(parse(["--replay", os.fspath(tmp_path / "night")]), Settings()).initial_session()


@pytest.mark.parametrize("line", ["--at teatime", "--replay f --demo", "--replay f -H x", "--at 1h ps"])
def test_invalid_options_are_refused(line: str) -> None:
    with pytest.raises(UsageError):
        parse(line.split())
