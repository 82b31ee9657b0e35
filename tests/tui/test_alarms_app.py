"""Alarms in the app: notified on any page, with a key that jumps to the affected object."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from textual import events

from backends.model import Changes, Event, Key, Kind, LinkState, Node, Snapshot
from backends.model.load import NodeLoad
from backends.state.alarms import RULES
from tests.tui.stage import NOW, cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tui.actions.keys.input_guard import IDLE_TIME, KeyClock
from tui.app import alarms
from tui.app.alarms import AlarmWatcher
from tui.app.app import DnetApp
from tui.config.settings import AlarmSettings
from tui.widgets.table import JUMP_GUARD

WORKER = Key(Kind.NODE, "w2")


def swarm(state: str) -> Snapshot:
    """A swarm with one more worker."""
    base = live()
    return replace(base, nodes={**base.nodes, "w2": Node(id="w2", hostname="worker-2", state=state)})


class Stage:
    """The app with a clock that the test controls."""

    def __init__(self, app: DnetApp, pilot: Any, time: list[float]) -> None:
        self.app, self.pilot, self.time = app, pilot, time

    @property
    def watch(self) -> AlarmWatcher:
        return self.app.workspace.parts.alarms

    async def at(self, seconds: float, state: str) -> None:
        """Sets the time and the worker's state, then evaluates the alarms."""
        self.time[0] = NOW + seconds
        cluster_of(self.app).change(swarm(state), Changes(keys=frozenset({WORKER})))
        self.watch.check()
        await self.pilot.pause(0.05)

    async def fire_alarm(self) -> None:
        """Takes the worker down so that its alarm fires."""
        await self.at(20, "down")
        await self.at(30, "down")
        if self.app.workspace.location.view == "alarms":
            await until(self.pilot, lambda: self.app.workspace.page.targets == (WORKER,))
            await asyncio.sleep(JUMP_GUARD + 0.05)  # keys are ignored just after the cursor jumps to the new row

    async def see(self, text: str) -> None:
        await until(self.pilot, shows(self.app, text))

    async def press(self, *keys: str) -> None:
        await self.pilot.press(*keys)
        await self.pilot.pause(0.05)


@asynccontextmanager
async def stage(
    view: str = "services", size: tuple[int, int] = (160, 48), command: tuple[str, ...] = ()
) -> AsyncIterator[Stage]:
    """If ``command`` is given, it is the only notification channel."""
    time = [NOW]
    rules = tuple(replace(rule, notify=("command",)) for rule in RULES) if command else RULES
    app = make_app(swarm("ready"), view=view, clock=lambda: time[0])
    app.session_factory.alarms = AlarmSettings(command=command, own_rules=rules)  # type: ignore[misc]
    async with app.run_test(size=size) as pilot:
        await pilot.pause()
        app.workspace.parts.alarms.check()
        yield Stage(app, pilot, time)


async def test_notification_stays_until_a_key_and_jumps_to_the_object() -> None:
    async with stage("services") as s:
        # WHEN a node is down while another page is shown
        await s.fire_alarm()
        assert s.app.main.toast.text == "worker-2: its engine does not respond to the managers   ! go to it"
        # THEN one key leads to it
        await s.press("!")
        assert (s.app.workspace.location.view, s.app.workspace.page.targets) == ("nodes", (WORKER,))
        assert not s.app.main.toast.text
        # WHEN no message is there THEN the same key opens the list
        await s.press("!")
        assert s.app.workspace.location.view == "alarms"


async def test_notification_stays_until_typing_has_paused() -> None:
    async with stage("services") as s:
        await s.fire_alarm()
        toast, key = s.app.main.toast, events.Key("j", "j")
        key.time, s.app.main.input_guard.clock = toast._since, KeyClock()
        for pause, stays in (*[(IDLE_TIME / 2, True)] * 5, (2 * IDLE_TIME, False)):
            key.time += pause
            toast.dismiss_on_input(key)
            assert bool(toast.text) == stays


async def test_metric_alarm_fires_without_other_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(alarms, "CHECK_INTERVAL", 0.01)
    async with stage() as s:
        await s.at(20, "ready")
        full = replace(swarm("ready"), load={"w2": NodeLoad(at=NOW, disk=100, disk_free=1)})
        cluster_of(s.app).change(full, Changes(load=True))
        await until(s.pilot, lambda: ("disk-full", "w2") in s.watch.state.current)


async def test_oom_kill_during_a_stale_link_fires_an_alarm() -> None:
    async with stage() as s:
        cluster = cluster_of(s.app)
        cluster.link(state=LinkState.STALE)
        s.time[0] = NOW + 100
        cluster.events.entries.append(
            Event(time=NOW + 100, type="container", action="oom", id="c1", name="cache", node_id="w1")
        )
        s.watch.check()
        cluster.link(state=LinkState.LIVE)
        s.watch.check()
        assert [(alarm.rule, alarm.name) for alarm in s.watch.state.fired] == [("memory", "cache")]


async def test_alarm_does_not_replace_an_unread_message() -> None:
    async with stage() as s:
        # GIVEN an error that nobody has read
        s.app.workspace.show_message("The update of web failed.", bad=True)
        await s.fire_alarm()
        # THEN both are there
        assert s.app.main.toast.text.startswith("The update of web failed.\nworker-2: ")


@pytest.mark.parametrize("size", [(80, 24), (160, 48)])
async def test_list_shows_state_reason_and_rules(size: tuple[int, int]) -> None:
    async with stage("alarms", size) as s:
        # GIVEN the worker of the swarm that was down before, and one that goes down
        await s.fire_alarm()
        text = screen_text(s.app)
        assert "worker-2" in text
        assert "earlier" in text
        assert "its engine does not" in text
        assert "node-down" in text
        # WHEN it is muted until it is over
        await s.press("m", "1")
        await s.see("‖ muted")
        # THEN it stays in the list
        await s.at(60, "ready")
        await s.see("○ resolved")


async def test_list_opens_at_the_newest_unseen_alarm() -> None:
    async with stage("alarms") as s:
        # GIVEN a re-sorted list that was left with the cursor on an old alarm
        await s.press("N", "home", "3")
        old = s.app.workspace.nav.last_in_view("alarms").cursor
        assert old is not None
        # WHEN another alarm fires THEN the list opens with the cursor on it
        await s.fire_alarm()
        await s.press(*":alarms", "enter")
        assert (s.app.workspace.page.targets, s.app.workspace.location.sort) == ((WORKER,), "what")
        # AND once it was seen, the list opens where it was left
        await s.press("home", "3", *":alarms", "enter")
        assert s.app.workspace.location.cursor == old


async def test_mute_is_shown_after_its_alarm_ends() -> None:
    async with stage("alarms") as s:
        await s.fire_alarm()
        await s.press("m", "2")
        await s.at(60, "ready")
        await s.see("○ resolved")
        await s.see("Muted until")


async def test_mute_all_mutes_every_open_alarm() -> None:
    async with stage("alarms") as s:
        await s.fire_alarm()
        assert re.search(r"\bopen\b", screen_text(s.app))
        await s.press("M")
        assert not re.search(r"\bopen\b", screen_text(s.app))


async def test_permanent_mute_is_written_to_the_config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a configuration with a comment
    path = tmp_path / "config.toml"
    path.write_text('# mine\n[alarms.node-down]\nfor = "5s"\n')
    monkeypatch.setenv("DNET_TUI_CONFIG", str(path))
    async with stage("alarms") as s:
        await s.fire_alarm()
        await s.press("m", "3")
        await s.see("‖ muted")
        # THEN the node is in the config, and the mute applies to this session too
        assert path.read_text() == '# mine\n[alarms.node-down]\nfor = "5s"\noff = ["worker-2"]\n'
        await s.at(40, "ready")
        await s.at(200, "down")
        await s.at(220, "down")
        assert s.watch.state.fired == ()


async def test_mute_lasts_until_exit_if_the_config_cannot_be_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "config.toml"
    path.write_text("no TOML")
    monkeypatch.setenv("DNET_TUI_CONFIG", str(path))
    async with stage("alarms") as s:
        await s.fire_alarm()
        await s.press("m", "3")
        await until(s.pilot, lambda: "is not valid TOML" in s.app.main.toast.text)
        await s.see("worker-2 is muted until dnet-tui exits")


async def test_alarm_command_gets_the_alarm_on_stdin(tmp_path: Path) -> None:
    # GIVEN a command that records its arguments and stdin, and fails
    script = tmp_path / "page.sh"
    script.write_text(f'#!/bin/sh\necho "$#:$1" > {tmp_path}/words\ncat > {tmp_path}/input\necho no line >&2; exit 7\n')
    script.chmod(0o700)
    async with stage(command=(str(script), "$(id)")) as s:
        await s.fire_alarm()
        await until(s.pilot, lambda: bool(s.watch.state.failures))
        # THEN it gets the configured arguments without shell expansion
        assert (tmp_path / "words").read_text() == "1:$(id)\n"
        alarm = json.loads((tmp_path / "input").read_text())
        assert (alarm["rule"], alarm["name"], alarm["status"]) == ("node-down", "worker-2", "critical")
        # THEN why it failed is shown
        assert s.app.main.toast.text == "Alarm command page.sh failed: exit 7: no line"


async def test_a_missing_command_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a folder of PATH that cannot be searched
    (tmp_path / "loop").symlink_to("loop")
    monkeypatch.setenv("PATH", str(tmp_path / "loop"))
    async with stage(command=("page",)) as s:
        await s.fire_alarm()
        await until(s.pilot, lambda: bool(s.watch.state.failures))
        assert s.app.main.toast.text == "Alarm command page failed: not found"


async def test_a_command_that_hangs_is_killed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("backends.operations.notify.command.COMMAND_TIMEOUT", 0.2)
    async with stage(command=("/bin/sleep", "1000")) as s:
        await s.fire_alarm()
        await until(s.pilot, lambda: bool(s.watch.state.failures))
        assert list(s.watch.state.failures.values()) == ["killed after 0.2 s"]


async def test_each_session_has_its_own_alarms() -> None:
    async with stage() as s:
        old = s.watch
        await s.fire_alarm()
        # WHEN the context is switched THEN it has its own alarms
        s.app.clusters.open_context("prod-eu")
        await s.pilot.pause(0.1)
        assert s.app.workspace.parts.alarms is not old
        assert s.app.workspace.parts.alarms.state.listed != old.state.listed
