"""Alarms on the screen: told whatever page is open, with a way to what they are about."""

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

from backends.model import Changes, Event, Key, Kind, LinkState, Node, Snapshot
from backends.model.load import NodeLoad
from backends.state.alarms import RULES
from tests.tui.stage import NOW, cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tui.app import DnetApp
from tui.config import AlarmSettings
from tui.screens import alarms
from tui.screens.alarms import AlarmWatcher
from tui.widgets.table import JUMP_GUARD

WORKER = Key(Kind.NODE, "w2")


def swarm(state: str) -> Snapshot:
    """A swarm with one more worker."""
    base = live()
    return replace(base, nodes={**base.nodes, "w2": Node(id="w2", hostname="worker-2", state=state)})


class Stage:
    """The app, and a clock in the hands of the test."""

    def __init__(self, app: DnetApp, pilot: Any, time: list[float]) -> None:
        self.app, self.pilot, self.time = app, pilot, time

    @property
    def watch(self) -> AlarmWatcher:
        return self.app.main.alarms

    async def at(self, seconds: float, state: str) -> None:
        """The worker is in a state then, and the alarms look at it."""
        self.time[0] = NOW + seconds
        cluster_of(self.app).change(swarm(state), Changes(keys=frozenset({WORKER})))
        self.watch.check()
        await self.pilot.pause(0.05)

    async def ring(self) -> None:
        """The worker goes down, and the alarm rings."""
        await self.at(20, "down")
        await self.at(30, "down")
        if self.app.main.location.view == "alarms":
            await until(self.pilot, lambda: self.app.main.page.targets == (WORKER,))
            await asyncio.sleep(JUMP_GUARD + 0.05)  # the cursor went to the new row: no key acts on it at once

    async def see(self, text: str) -> None:
        await until(self.pilot, shows(self.app, text))

    async def press(self, *keys: str) -> None:
        await self.pilot.press(*keys)
        await self.pilot.pause(0.05)


@asynccontextmanager
async def stage(
    view: str = "services", size: tuple[int, int] = (160, 48), command: tuple[str, ...] = ()
) -> AsyncIterator[Stage]:
    """``command`` is the only way of telling where it is given."""
    time = [NOW]
    rules = tuple(replace(rule, tell=("command",)) for rule in RULES) if command else RULES
    app = make_app(swarm("ready"), view=view, clock=lambda: time[0])
    app.composer.alarms = AlarmSettings(command=command, rules=rules)  # type: ignore[misc]
    async with app.run_test(size=size) as pilot:
        await pilot.pause()
        app.main.watch_alarms()
        yield Stage(app, pilot, time)


async def test_a_message_stays_until_a_key_and_leads_there() -> None:
    async with stage("services") as s:
        # WHEN a node is down while another page is shown
        await s.ring()
        assert s.app.main.toast.text == "worker-2: its engine does not answer the managers   ! goes there"
        # THEN one key leads to it
        await s.press("!")
        assert (s.app.main.location.view, s.app.main.page.targets) == ("nodes", (WORKER,))
        assert not s.app.main.toast.text
        # WHEN no message is there THEN the same key opens the list
        await s.press("!")
        assert s.app.main.location.view == "alarms"


async def test_figures_ring_though_nothing_else_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(alarms, "CHECK_INTERVAL", 0.01)
    async with stage() as s:
        await s.at(20, "ready")
        full = replace(swarm("ready"), load={"w2": NodeLoad(at=NOW, disk=100, disk_free=1)})
        cluster_of(s.app).change(full, Changes(load=True))
        await until(s.pilot, lambda: ("disk-full", "w2") in s.watch.state.current)


async def test_a_kill_rings_that_was_heard_while_the_engine_was_away() -> None:
    async with stage() as s:
        cluster = cluster_of(s.app)
        cluster.link(state=LinkState.STALE)
        s.time[0] = NOW + 100
        cluster.events.kept.append(
            Event(time=NOW + 100, type="container", action="oom", id="c1", name="cache", node_id="w1")
        )
        s.watch.check()
        cluster.link(state=LinkState.LIVE)
        s.watch.check()
        assert [(alarm.rule, alarm.name) for alarm in s.watch.state.fired] == [("memory", "cache")]


async def test_an_alarm_takes_no_unread_message_away() -> None:
    async with stage() as s:
        # GIVEN an error that nobody has read
        s.app.main.show_message("The update of web failed.", bad=True)
        await s.ring()
        # THEN both are there
        assert s.app.main.toast.text.startswith("The update of web failed.\nworker-2: ")


@pytest.mark.parametrize("size", [(80, 24), (160, 48)])
async def test_the_list_has_state_reason_and_rules(size: tuple[int, int]) -> None:
    async with stage("alarms", size) as s:
        # GIVEN the worker of the swarm that was down before, and one that goes down
        await s.ring()
        text = screen_text(s.app)
        assert "worker-2" in text
        assert "before" in text
        assert "its engine does not" in text
        assert "node-down" in text
        # WHEN it is muted until it is over
        await s.press("m", "1")
        await s.see("‖ muted")
        # THEN it stays in the list
        await s.at(60, "ready")
        await s.see("○ over")


async def test_the_list_opens_at_the_alarm_that_rang_last_until_it_was_seen() -> None:
    async with stage("alarms") as s:
        # GIVEN a list that was left at an old alarm, in an order of its own
        await s.press("N", "home", "3")
        old = s.app.main.nav.last_in_view("alarms").cursor
        assert old is not None
        # WHEN another one rings THEN the list opens there, and its keys are about that
        await s.ring()
        await s.press(*":alarms", "enter")
        assert (s.app.main.page.targets, s.app.main.location.sort) == ((WORKER,), "what")
        # AND once it was seen, the list opens where it was left
        await s.press("home", "3", *":alarms", "enter")
        assert s.app.main.location.cursor == old


async def test_a_mute_that_outlasts_its_alarm_is_said() -> None:
    async with stage("alarms") as s:
        await s.ring()
        await s.press("m", "2")
        await s.at(60, "ready")
        await s.see("○ over")
        await s.see("It is muted until")


async def test_all_are_muted_at_once() -> None:
    async with stage("alarms") as s:
        await s.ring()
        assert re.search(r"\bopen\b", screen_text(s.app))
        await s.press("M")
        assert not re.search(r"\bopen\b", screen_text(s.app))


async def test_muted_for_good_is_written_into_the_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # GIVEN a configuration with a comment
    path = tmp_path / "config.toml"
    path.write_text('# mine\n[alarms.node-down]\nfor = "5s"\n')
    monkeypatch.setenv("DNET_TUI_CONFIG", str(path))
    async with stage("alarms") as s:
        await s.ring()
        await s.press("m", "3")
        await s.see("‖ muted")
        # THEN the name stands there, and this session knows it as well
        assert path.read_text() == '# mine\n[alarms.node-down]\nfor = "5s"\noff = ["worker-2"]\n'
        await s.at(40, "ready")
        await s.at(200, "down")
        await s.at(220, "down")
        assert s.watch.state.fired == ()


async def test_what_cannot_be_written_is_muted_until_the_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "config.toml"
    path.write_text("no TOML")
    monkeypatch.setenv("DNET_TUI_CONFIG", str(path))
    async with stage("alarms") as s:
        await s.ring()
        await s.press("m", "3")
        await until(s.pilot, lambda: "is not TOML" in s.app.main.toast.text)
        await s.see("worker-2 is muted until dnet-tui ends")


async def test_the_users_command_gets_the_alarm_on_its_input(tmp_path: Path) -> None:
    # GIVEN a command that writes down its words and its input, and fails
    script = tmp_path / "page.sh"
    script.write_text(f'#!/bin/sh\necho "$#:$1" > {tmp_path}/words\ncat > {tmp_path}/input\necho no line >&2; exit 7\n')
    script.chmod(0o700)
    async with stage(command=(str(script), "$(id)")) as s:
        await s.ring()
        await until(s.pilot, lambda: bool(s.watch.state.failures))
        # THEN its words are those of the configuration, read by no shell
        assert (tmp_path / "words").read_text() == "1:$(id)\n"
        told = json.loads((tmp_path / "input").read_text())
        assert (told["rule"], told["name"], told["status"]) == ("node-down", "worker-2", "critical")
        # THEN why it failed is said
        assert s.app.main.toast.text == "The alarm command page.sh: exit 7: no line"


async def test_a_command_that_hangs_is_killed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tui.screens.alarms.COMMAND_TIMEOUT", 0.2)
    async with stage(command=("/bin/sleep", "1000")) as s:
        await s.ring()
        await until(s.pilot, lambda: bool(s.watch.state.failures))
        assert list(s.watch.state.failures.values()) == ["killed after 0.2 s"]


async def test_another_session_has_alarms_of_its_own() -> None:
    async with stage() as s:
        old = s.watch
        await s.ring()
        # WHEN another context is shown THEN nothing of the old one rings any more
        s.app.use_context("prod-eu")
        await s.pilot.pause(0.1)
        assert s.app.main.alarms is not old
        assert s.app.main.alarms.state.listed != old.state.listed
