"""Prompts for logins, host keys and replicas: none of them steals the keyboard focus."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import MappingProxyType, SimpleNamespace
from typing import Any

import pytest
from textual.pilot import Pilot

from backends.model import Changes, Key, Kind
from backends.model.access.questions import YES, Question
from backends.model.access.status import LinkPhase, NodeAccessStatus
from backends.model.access.target import NodeMapping
from backends.model.api import Completed, ExecRequest, ExecSession
from backends.nodes.cluster_api import HostConnector
from backends.util.errors import Unreachable
from tests.tui.stage import ManualClock, cluster_of, live, make_app, screen_text
from tests.unit.backends.nodes.ssh import reach_world as world
from tui.actions.keys import input_guard
from tui.app.app import DnetApp
from tui.config.saving import NodeMappings
from tui.views.locations import Location
from tui.widgets.frame.questions import QuestionQueue


@dataclass
class FakeNodes:
    """Implements ``backends.model.api.Nodes`` with connection states that the test sets."""

    questions: QuestionQueue
    states: dict[str, NodeAccessStatus] = field(default_factory=lambda: {n: s[1] for n, s in world.NODE_STATES.items()})
    tried: list[str] = field(default_factory=list)
    mapped: list[Mapping[str, NodeMapping]] = field(default_factory=list)
    tested: list[NodeMapping] = field(default_factory=list)
    remote: bool = False
    local: bool = True
    relay_service: Any = field(
        default_factory=lambda: SimpleNamespace(served=frozenset(), automatic=False, refusal="", confirmation="")
    )

    @property
    def waiting(self) -> tuple[tuple[Question, int], ...]:
        return tuple((question, 1) for question in self.questions.waiting)

    def host_connector(self) -> HostConnector:
        raise Unreachable("No machine is reached from a test.")

    def map(self, mappings: Mapping[str, NodeMapping]) -> None:
        self.mapped.append(mappings)

    async def test(self, node_id: str, mapping: NodeMapping) -> NodeAccessStatus:
        self.tested.append(mapping)
        return world.access_status("10.0.0.3", LinkPhase.UP, access_method="ssh, with sudo")

    def access_status(self, node_id: str) -> NodeAccessStatus | None:
        return self.states.get(node_id)

    async def try_again(self, node_id: str) -> None:
        self.tried.append(node_id)

    async def shell(self, node_id: str, request: ExecRequest) -> ExecSession:
        raise Unreachable("no shell here")

    async def run(self, node_id: str, command: str, *, limit: float = 30.0) -> Completed:
        if node_id == "n4":
            raise Unreachable("worker-4: its host key has changed.")
        return Completed(0, f"{node_id}\nLinux\n".encode(), b"")


def stage(view: str = "nodes", config: Path | None = None) -> tuple[DnetApp, FakeNodes]:
    """The app on the swarm of ``reach_world``."""
    questions = QuestionQueue()
    store = NodeMappings(config, {}) if config is not None else None
    app = make_app(live(world.snapshot()), view=view, question_queue=questions, mappings=store, clock=lambda: world.NOW)
    nodes = FakeNodes(questions)
    cluster_of(app).nodes = nodes
    return app, nodes


async def until(pilot: Pilot[Any], app: DnetApp, *texts: str) -> str:
    """Waits until all texts are on the screen."""
    for _ in range(200):
        text = screen_text(app)
        if all(one in text for one in texts):
            return text
        await pilot.pause(0.02)
    raise AssertionError(f"{texts} never appeared:\n{screen_text(app)}")


def dialog_has_focus(app: DnetApp) -> bool:
    return app.workspace.dialog.has_keys


async def notify_links_changed(pilot: Pilot[Any], app: DnetApp) -> None:
    """Notifies the app that the node connections have changed."""
    cluster = cluster_of(app)
    cluster.change(cluster.snapshot, Changes(links=True))
    await pilot.pause(0.2)


async def test_background_prompt_waits_until_it_is_opened() -> None:
    app, nodes = stage()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "worker-10")
        # GIVEN a pending passphrase prompt
        answer = asyncio.create_task(nodes.questions.ask(world.PASSPHRASE))
        await notify_links_changed(pilot, app)
        # THEN the header says so, and the keys still go to the list
        await until(pilot, app, "1 pending login A open", "needs a passphrase")
        assert not dialog_has_focus(app)
        before = app.workspace.page.targets
        await pilot.press("j")
        await pilot.pause(0.1)
        assert app.workspace.page.targets != before
        # WHEN A is pressed THEN the dialog opens, and the masked input becomes the answer
        await pilot.press("A")
        await until(pilot, app, "Passphrase for", "worker-6")
        await pilot.press("q", "j", "space", "x")
        text = await until(pilot, app, "••••")
        assert "qj x" not in text
        assert not answer.done()
        await pilot.press("enter")
        assert await answer == "qj x"
        await notify_links_changed(pilot, app)
        assert not dialog_has_focus(app)
        assert "pending login" not in screen_text(app)


async def test_tab_moves_focus_to_the_list_and_A_moves_it_back() -> None:
    app, nodes = stage()
    async with app.run_test(size=(160, 48)) as pilot:
        answer = asyncio.create_task(nodes.questions.ask(world.PASSWORD))
        await notify_links_changed(pilot, app)
        await pilot.press("A")
        await until(pilot, app, "Password for")
        # WHEN tab has walked through field and buttons THEN the list has the keys, and the dialog is still there
        await pilot.press("tab", "tab", "tab", "tab")
        await until(pilot, app, "list has focus")
        assert not dialog_has_focus(app)
        await pilot.press("A")
        assert dialog_has_focus(app)
        # WHEN the dialog is dismissed THEN the question stays pending
        await pilot.press("escape")
        assert not dialog_has_focus(app)
        assert not answer.done()
        assert nodes.questions.waiting == (world.PASSWORD,)
        answer.cancel()


async def test_prompt_caused_by_the_user_opens_immediately() -> None:
    app, nodes = stage()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "worker-6")
        page = app.workspace.page
        page.table.move_to(Key(Kind.NODE, "n6"))  # type: ignore[attr-defined]
        await pilot.pause(0.1)
        # WHEN a node is tried by hand, and its key turns out to be unknown
        await pilot.press("t")
        assert nodes.tried == ["n6"]
        answer = asyncio.create_task(nodes.questions.ask(world.HOST_KEY))
        await notify_links_changed(pilot, app)
        # THEN the dialog opens by itself, Cancel has the focus, and enter refuses
        await until(pilot, app, "Unknown host key", world.NEW)
        assert dialog_has_focus(app)
        await pilot.press("enter")
        assert await answer is None


async def test_unknown_host_key_is_trusted_only_when_confirmed() -> None:
    app, nodes = stage()
    async with app.run_test(size=(80, 24)) as pilot:
        answer = asyncio.create_task(nodes.questions.ask(world.HOST_KEY))
        await notify_links_changed(pilot, app)
        await pilot.press("A")
        await until(pilot, app, "Unknown host key", world.NEW, "y trust and connect")
        # WHEN other keys are pressed THEN nothing is answered
        await pilot.press("A", "t", "space")
        assert not answer.done()
        await pilot.press("y")
        assert await answer == YES


async def test_changed_host_key_cannot_be_trusted() -> None:
    app, nodes = stage()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "host key changed")
        app.workspace.page.table.move_to(Key(Kind.NODE, "n4"))  # type: ignore[attr-defined]
        await pilot.pause(0.1)
        # WHEN K is pressed THEN both keys are there in full
        await pilot.press("K")
        text = await until(pilot, app, "has changed", world.OLD, world.NEW)
        assert "Trust" not in text
        assert [button.act for button in app.workspace.dialog.content.buttons()] == ["cancel", "copy"]  # type: ignore[union-attr]
        await pilot.press("enter")
        assert app.workspace.dialog.content is None
        assert nodes.tried == []


async def test_cancelled_question_closes_its_dialog() -> None:
    app, nodes = stage()
    async with app.run_test(size=(160, 48)) as pilot:
        answer = asyncio.create_task(nodes.questions.ask(world.PASSPHRASE))
        await notify_links_changed(pilot, app)
        await pilot.press("A")
        await until(pilot, app, "Passphrase for")
        answer.cancel()
        await pilot.pause(0.1)
        assert app.workspace.dialog.content is None


async def test_shell_into_a_service_prompts_for_the_replica() -> None:
    app, _ = stage("services")
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "web")
        app.workspace.page.table.move_to(Key(Kind.SERVICE, "svc-web"))  # type: ignore[attr-defined]
        await pilot.pause(0.1)
        await pilot.press("x")
        await until(pilot, app, "Shell into web", "manager-1", "worker-1", "3 replicas run")
        # WHEN the second is chosen THEN a shell is requested there; the fake has none, and says so
        exec_targets: list[Key] = []

        async def exec_(key: Key, request: ExecRequest) -> ExecSession:
            exec_targets.append(key)
            raise Unreachable("nothing runs here")

        cluster_of(app).exec = exec_  # type: ignore[method-assign]
        await pilot.press("down", "enter")
        await until(pilot, app, "nothing runs here")
        assert exec_targets == [Key(Kind.CONTAINER, "ctr-web-4")]


async def test_removed_replica_is_not_replaced_by_another() -> None:
    app, _ = stage("services")
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "web")
        app.workspace.page.table.move_to(Key(Kind.SERVICE, "svc-web"))  # type: ignore[attr-defined]
        await pilot.pause(0.1)
        exec_targets: list[Key] = []

        async def exec_(key: Key, request: ExecRequest) -> ExecSession:
            exec_targets.append(key)
            raise Unreachable("nothing runs here")

        cluster = cluster_of(app)
        cluster.exec = exec_  # type: ignore[method-assign]
        await pilot.press("x")
        await until(pilot, app, "3 replicas run")
        # GIVEN the cursor on the second, which ends
        await pilot.press("down")
        picker = app.workspace.dialog.content
        chosen = picker._choice[picker._row]  # type: ignore[union-attr]
        snapshot = cluster.snapshot
        left = {id: item for id, item in snapshot.containers.items() if item.key != chosen.key}
        tasks = {id: item for id, item in snapshot.tasks.items() if id != chosen.task_id}
        after = replace(snapshot, containers=MappingProxyType(left), tasks=MappingProxyType(tasks))
        cluster.change(after, Changes(keys=frozenset({chosen.key}), kinds=frozenset({Kind.CONTAINER, Kind.TASK})))
        await until(pilot, app, f"{chosen.name} no longer exists; choose another.")
        # WHEN enter is pressed, or the number of one that is not there, THEN there is no shell in another one
        await pilot.press("enter", "9", "enter")
        await until(pilot, app, "There is no replica 9; choose another.")
        assert exec_targets == []


async def test_keys_typed_for_a_shell_select_no_replica(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = ManualClock()
    monkeypatch.setattr(input_guard, "KeyClock", lambda: clock)
    app, _ = stage("services")
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "web")
        app.workspace.page.table.move_to(Key(Kind.SERVICE, "svc-web"))  # type: ignore[attr-defined]
        await pilot.pause(0.1)
        # GIVEN a user who expects a shell but gets the replica picker
        await pilot.press("x", *"redis-cli", "enter")
        # THEN all that is typed is dropped, and that is reported
        await until(pilot, app, "Shell into web", "key ignored")
        assert not app.workspace.shells.is_busy
        # WHEN keys come that are meant for it THEN it is opened
        clock.advance(1)
        cluster_of(app).exec = lambda *_: asyncio.Event().wait()  # type: ignore[method-assign,assignment,return-value]
        await pilot.press("enter")
        clock.advance(0.2)
        assert app.workspace.shells.is_busy


async def test_login_prompt_does_not_consume_keys_typed_for_the_shell(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    clock = ManualClock()
    monkeypatch.setattr(input_guard, "KeyClock", lambda: clock)
    app, nodes = stage()
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "worker-6")
        nodes.shell = lambda *_: asyncio.Event().wait()  # type: ignore[method-assign,assignment,return-value]
        app.workspace.page.table.move_to(Key(Kind.NODE, "n6"))  # type: ignore[attr-defined]
        await pilot.pause(0.1)
        # GIVEN a shell whose node wants a password while its first line is being typed
        await pilot.press("x", *"redis")
        answer = asyncio.create_task(nodes.questions.ask(world.PASSWORD))
        await notify_links_changed(pilot, app)
        await until(pilot, app, "Password for")
        await pilot.press(*"-cli", "enter")
        # THEN the password is still to be typed
        assert not answer.done()
        # WHEN it is THEN the shell has its line whole, and nothing of the password
        clock.advance(1)
        await pilot.press(*"secret", "enter")
        assert await answer == "secret"
        assert await app.workspace.typed_ahead.drain(app.enqueue_key) == b"redis-cli\r"


async def test_esc_cancels_a_shell_waiting_for_its_node() -> None:
    app, _ = stage("tasks")
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "web.4")
        cancelled = asyncio.Event()

        async def exec_(key: Key, request: ExecRequest) -> ExecSession:
            try:
                await asyncio.Event().wait()
            except asyncio.CancelledError:
                cancelled.set()
                raise
            raise AssertionError

        cluster_of(app).exec = exec_  # type: ignore[method-assign]
        app.workspace.page.table.move_to(Key(Kind.TASK, "task-web-4"))  # type: ignore[attr-defined]
        await pilot.pause(0.1)
        await pilot.press("x")
        await until(pilot, app, "opening web.4 on worker-1")
        await pilot.press("escape")
        await asyncio.wait_for(cancelled.wait(), 60)
        await until(pilot, app, "cancelled")


async def test_ssh_settings_are_edited_tested_and_saved(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.write_text("# mine\ntheme = 'dark'\n")
    app, nodes = stage("nodes", path)
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "worker-3")
        app.workspace.page.table.move_to(Key(Kind.NODE, "n3"))  # type: ignore[attr-defined]
        await pilot.pause(0.1)
        await pilot.press("M")
        await until(pilot, app, "SSH settings of worker-3", "Sources")
        # WHEN something wrong is typed THEN the field says what would be right, and it is not saved
        await pilot.press("tab", *"99999")
        await until(pilot, app, "The port must be a number from 1 to 65535.")
        await pilot.press("ctrl+s")
        assert path.read_text() == "# mine\ntheme = 'dark'\n"
        await pilot.press(*["backspace"] * 5, *"2222", "ctrl+t")
        # WHEN the draft is tested THEN the result is shown, and nothing is applied yet
        await until(pilot, app, "The engine responds")
        assert nodes.tested == [NodeMapping(port=2222)]
        assert nodes.mapped == []
        # WHEN it is saved THEN it is added to the file and applied, and the node is retried
        await pilot.press("ctrl+s")
        await until(pilot, app, "unchanged")
        assert path.read_text().startswith("# mine\ntheme = 'dark'\n")
        assert "port = 2222" in path.read_text()
        assert nodes.mapped == [{"worker-3": NodeMapping(port=2222)}]
        assert nodes.tried == ["n3"]
        await pilot.press("escape")
        await until(pilot, app, "ACCESS")


async def test_ssh_settings_keep_drafts_and_follow_a_saved_pattern(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    app, nodes = stage("nodes", path)

    async def open_settings(node_id: str, *texts: str) -> None:
        app.workspace.go(Location("reach", (Key(Kind.NODE, node_id),)))
        await until(pilot, app, *texts)

    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, app, "worker-3")
        # GIVEN a node whose settings were looked at, and one with a pasted host
        await open_settings("n4", "SSH settings of worker-4", "unchanged")
        await open_settings("n6", "SSH settings of worker-6")
        assert app.workspace.page.paste(" 10.9.9.9\n")
        # WHEN a user name is saved for a pattern with the button, after a typo in the host was reset
        await open_settings("n3", "SSH settings of worker-3")
        await pilot.press(
            "x", "ctrl+z", "down", "enter", *"ops", *["down"] * 4, "right", "down", "right", "down", "enter"
        )
        await until(pilot, app, "unchanged")
        assert nodes.mapped == [{"worker-*": NodeMapping(user="ops", sudo=True)}]
        # THEN the first node has it too, and the second keeps its draft
        await open_settings("n4", "SSH settings of worker-4", "unchanged", "ops", "worker-*")
        await open_settings("n6", "SSH settings of worker-6", "10.9.9.9", "draft")
        # WHEN tab moves past the button THEN letters are the node's keys
        await pilot.press(*["tab"] * 9, "t")
        assert nodes.tried == ["n3", "n6"]


async def test_command_runs_on_all_nodes() -> None:
    app, _ = stage("nodes")
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, "worker-3")
        await pilot.press("colon", *"nodes -- uname", "enter")
        # THEN the outputs are shown side by side, and unreachable nodes are reported
        await until(pilot, app, "run on all", "11 of 12 responded", "its host key has changed")
        await pilot.press("F")
        text = await until(pilot, app, "A  1 result")
        assert "Linux " not in text.split("Nodes")[0]
        await pilot.press("e")
        await until(pilot, app, "all nodes -- uname")


async def test_header_has_no_ssh_status_without_ssh() -> None:
    # GIVEN a cluster that reaches no other node
    app = make_app(replace(live(), links={}), view="nodes")
    async with app.run_test(size=(160, 48)) as pilot:
        text = await until(pilot, app, "via the managers")
        assert "ssh " not in text.splitlines()[0]
