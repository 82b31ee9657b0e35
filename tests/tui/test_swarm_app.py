"""The swarm from the keyboard, on simulated engines: started, joined, tokens, settings, labels, unlock, leave."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from backends.cluster.combined import EngineCluster
from backends.demo.ip_routes import DemoRoutes
from backends.demo.joining import FakeHostConnector
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import Kind
from backends.model.access.questions import Question, QuestionKind
from backends.nodes.transport.base import transport_for
from tests.fake import FakeServer
from tests.tui.stage import FakeSessionFactory, live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_changing_app import Stage
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import actions_for
from tui.app.app import DnetApp
from tui.app.bootstrap import Composition
from tui.app.cli import parse
from tui.config.settings import Settings
from tui.screens.join.page import JoinPage
from tui.screens.join.tokens import TokensPage
from tui.views.locations import Location
from tui.views.tables.registry import TABLES
from tui.widgets.frame.session import Session


@contextlib.asynccontextmanager
async def stage(
    scene: str = "demo", *, view: str = "nodes", size: tuple[int, int] = (120, 40), **more: Any
) -> AsyncIterator[Stage]:
    async with FakeServer(scene) as server:
        engine = SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}")))
        cluster = EngineCluster(engine, routes=DemoRoutes)
        session = Session(
            cluster=cluster, context="lab", host_connector=functools.partial(FakeHostConnector, cluster), **more
        )
        app = DnetApp(session, FakeSessionFactory(), Keymap(actions_for(TABLES)), start=Location(view))
        async with app.run_test(size=size) as pilot:
            s = Stage(app, pilot, server)
            await s.see("box" if scene == "plain" else "worker-1")
            yield s


async def typed(s: Stage, text: str) -> None:
    await s.pilot.press(*("at" if c == "@" else "full_stop" if c == "." else "minus" if c == "-" else c for c in text))


def names(s: Stage) -> set[str]:
    return {node["Description"]["Hostname"] for node in s.server.world.nodes.values()}


@pytest.mark.parametrize("size", [(80, 24), (160, 48)])
async def test_standalone_engine_starts_a_swarm_with_two_keys(size: tuple[int, int]) -> None:
    async with stage("plain", size=size) as s:
        # GIVEN the nodes of an engine without a swarm
        await s.see("box is not part of a swarm: it has no nodes.")
        await s.see("^n start a swarm")
        # WHEN the form is opened THEN the address of the default route is filled in
        await s.pilot.press("ctrl+n")
        await s.see("docker swarm init --advertise-addr 10.20.0.11")
        # WHEN it is sent THEN this node is the leader
        await s.pilot.press("ctrl+s")
        await s.see("leader")
        assert names(s) == {"box"}
        assert s.outcomes == ["done"]


async def test_stacks_lists_compose_projects_with_and_without_a_swarm() -> None:
    async with stage("plain", view="stacks", size=(160, 48)) as s:
        # GIVEN the compose project of an engine without a swarm
        await s.see("Compose projects")
        await s.see("/srv/blog/compose.yaml")
        await s.see("3/4")
        # WHEN it is stopped THEN all that ran has stopped
        await s.pilot.press("s")
        await s.see("Stop blog-web-1")
        await s.pilot.press("tab", "enter")
        await s.see("0/4")
        # WHEN the engine begins a swarm THEN the project stays, under the name of its node
        await s.pilot.press("ctrl+n")
        await s.see("docker swarm init")
        await s.pilot.press("ctrl+s")
        await s.see("leader")
        await s.pilot.press("7")
        await s.see("Compose projects on box")
        # WHEN it leaves the swarm THEN the list has only projects again
        await s.line("leave")
        await s.see("This is the last manager")
        await s.pilot.press(*"leave", "tab", "tab", "enter")
        await s.gone("Compose projects on box")
        await s.see("Compose projects")


async def test_overlapping_address_pool_warns_and_suggests_a_free_one() -> None:
    async with stage("plain", size=(160, 48)) as s:
        await s.pilot.press("ctrl+n")
        # THEN there is a warning: the default pool contains the machine's network
        await s.see("overlaps 10.20.0.0/16")
        await s.see("Free pools: 10.0.0.0/12")
        # WHEN the suggestion is taken at that field
        for _ in range(4):
            await s.pilot.press("tab")
        await s.pilot.press("ctrl+o")
        # THEN the warning is gone
        await s.see("--default-addr-pool 10.0.0.0/12")
        await s.gone("overlaps 10.20.0.0/16")


async def test_live_restore_is_refused_before_anything_is_sent() -> None:
    async with stage("plain", size=(160, 48)) as s:
        s.server.api.host.info["LiveRestoreEnabled"] = True
        s.app.workspace.session.cluster.refresh()
        await s.pilot.press("ctrl+n")
        await s.see("live-restore is on")
        await s.pilot.press("ctrl+s")
        await s.see("incompatible with swarm mode")
        assert s.server.world.cluster is None


async def test_a_machine_is_joined_with_its_name_and_one_key() -> None:
    async with stage(size=(80, 24)) as s:
        await s.pilot.press("n")
        await s.see("Machine")
        await typed(s, "root@10.20.1.26")
        await s.pilot.press("ctrl+s")
        await s.see("worker-6 is ready as a worker")
        assert "worker-6" in names(s)
        # and the list has it
        await s.pilot.press("escape")
        await s.see("worker-6")


async def test_ssh_config_hosts_are_completed_and_invalid_hosts_rejected() -> None:
    async with stage() as s:
        await s.pilot.press("n")
        await s.see("tab completes")
        await typed(s, "worker-7")
        await s.pilot.press("ctrl+a", *"root", "at", "ctrl+e", "backspace", "tab")
        await s.see("root@worker-6")
        await s.pilot.press("ctrl+u", "exclamation_mark", "enter")
        await s.see("is not a valid host")


async def test_join_with_failed_checks_requires_confirmation() -> None:
    async with stage() as s:
        await s.line("join 10.20.1.28")
        await s.see("to fix, in this order")
        await s.pilot.press("ctrl+s")
        await s.see("Join worker-3 anyway?")
        # THEN Cancel has the focus
        await s.pilot.press("enter")
        await s.gone("Join worker-3 anyway?")
        assert sum(n["Description"]["Hostname"] == "worker-3" for n in s.server.world.nodes.values()) == 1
        # WHEN the role is switched THEN it warns about an even number of managers
        await s.pilot.press("r")
        await s.see("4 managers are no more fault-tolerant than 3")


async def test_a_readonly_session_opens_no_form_and_joins_nothing() -> None:
    async with stage(readonly=True) as s:
        await s.pilot.press("n")
        await s.see("read-only")
        await s.line("leave")
        assert s.server.world.cluster is not None
        assert len(names(s)) == 8


async def test_tokens_are_revealed_singly_and_copied_while_hidden() -> None:
    async with stage() as s:
        assert s.server.world.cluster is not None
        tokens = s.server.world.cluster["JoinTokens"]
        copied: list[str] = []
        s.app.copy_to_clipboard = copied.append  # type: ignore[method-assign, assignment]
        await s.line("tokens")
        await s.see("To join as a worker")
        assert tokens["Worker"] not in screen_text(s.app)
        # WHEN one is requested THEN it alone is there
        await s.pilot.press("w")
        await s.see(tokens["Worker"])
        await s.pilot.press("m")
        await s.see(tokens["Manager"])
        assert tokens["Worker"] not in screen_text(s.app)
        # WHEN its time is over THEN it is gone, from memory too
        page = s.app.workspace.page
        assert isinstance(page, TokensPage)
        page.tick(page.secrets.until)
        await s.gone(tokens["Manager"])
        assert page.secrets.value == ""
        # WHEN it is copied THEN it is the whole line, and nothing was shown
        await s.pilot.press("c")
        await s.until(lambda: bool(copied), "the copy")
        assert copied == [f"docker swarm join --token {tokens['Worker']} 10.20.0.11:2377"]
        assert tokens["Worker"] not in screen_text(s.app)
        # WHEN the page is left while one is shown THEN it hides
        await s.pilot.press("w")
        await s.see(tokens["Worker"])
        await s.pilot.press("2")
        await s.gone(tokens["Worker"])
        assert page.secrets.value == ""


async def test_token_rotation_shows_a_plan_with_cancel_focused() -> None:
    async with stage() as s:
        assert s.server.world.cluster is not None
        before = dict(s.server.world.cluster["JoinTokens"])
        await s.line("tokens")
        await s.see("To join as a worker")
        await s.pilot.press("R")
        await s.see("Rotate the manager token")
        await s.see("details and command")
        await s.pilot.press("enter")
        await s.see("cancelled, nothing was sent")
        assert s.server.world.cluster["JoinTokens"] == before
        await s.pilot.press("R")
        await s.see("Rotate the manager token")
        await s.pilot.press("tab", "enter")
        await s.until(lambda: s.server.world.cluster["JoinTokens"]["Manager"] != before["Manager"], "another token")  # type: ignore[index]
        assert s.server.world.cluster["JoinTokens"]["Worker"] == before["Worker"]


async def test_settings_send_only_what_differs() -> None:
    async with stage(size=(160, 48)) as s:
        await s.line("settings")
        await s.see("no change")
        # WHEN the task history is another
        await s.pilot.press("tab", "ctrl+u", "9")
        await s.see("docker swarm update --task-history-limit 9")
        await s.pilot.press("ctrl+s")
        await s.until(lambda: s.outcomes == ["done"], "the outcome")
        assert s.server.world.cluster is not None
        spec = s.server.world.cluster["Spec"]
        # THEN it is, and all else is as it was
        assert spec["Orchestration"]["TaskHistoryRetentionLimit"] == 9
        assert spec["EncryptionConfig"] == {"AutoLockManagers": True}


async def test_editing_node_labels_shows_which_tasks_move() -> None:
    async with stage(size=(160, 48)) as s:
        await s.line("nodes worker-1")
        await s.see("▌ worker-1")
        await s.pilot.press("E")
        await s.see("tier=web, zone=a")
        await s.pilot.press("ctrl+u", *"disk")
        await s.pilot.press("equals_sign", *"ssd")
        await s.see("--label-add disk=ssd")
        await s.see("3 services will be moved")
        assert "--label-rm tier" in screen_text(s.app)


async def test_locked_manager_prompts_for_its_key_and_never_stores_it() -> None:
    async with stage() as s:
        # GIVEN a manager that was restarted with autolock on
        s.server.api.host.info["Swarm"] = {"LocalNodeState": "locked", "ControlAvailable": False, "NodeID": ""}
        s.app.workspace.session.cluster.refresh()
        await s.see("The swarm is locked on this manager.")
        # WHEN the key is typed
        await s.pilot.press("ctrl+n")
        await s.see("manager-1 is a locked manager.")
        await s.pilot.press(*"SWMKEY", "minus", "1", "minus", "x")
        assert "SWMKEY-1-x" not in screen_text(s.app)
        await s.pilot.press("ctrl+v")
        await s.see("SWMKEY-1-x")
        await s.pilot.press("enter")
        # THEN a wrong key is rejected with a message, and is not in the journal
        await s.see("That is not the unlock key.")
        assert all("SWMKEY" not in msgspec.json.encode(e.line + e.detail).decode() for e in _entries(s))
        # WHEN it is the right one THEN it is a manager again
        s.server.world.unlock_key = "SWMKEY-1-y"
        await s.pilot.press(*"SWMKEY", "minus", "1", "minus", "y")
        await s.pilot.press("enter")
        await s.see("unlocked: this manager is back in the swarm")


async def test_enter_on_a_quorum_problem_shows_the_nodes() -> None:
    async with stage() as s:
        workspace = s.app.workspace
        node = next(n for n in s.server.world.nodes.values() if n["Description"]["Hostname"] == "manager-3")
        node["ManagerStatus"]["Reachability"] = "unreachable"
        node["Version"]["Index"] += 1
        workspace.cluster.refresh()
        await s.pilot.press("1")
        await s.see("would break quorum")
        await s.until(lambda: Kind.SWARM in {key.kind for key in workspace.page.reported}, "the problem's row")
        await s.pilot.press("home")
        for _ in range(workspace.page.table.total):
            if [key.kind for key in workspace.page.targets] != [Kind.SWARM]:
                await s.pilot.press("down")
        assert [key.kind for key in workspace.page.targets] == [Kind.SWARM]
        await s.pilot.press("enter")
        await s.see("[Nodes]")


def _entries(s: Stage) -> Any:
    return s.app.workspace.parts.change_flow.changer.journal.tail()


async def test_last_manager_leaves_only_after_typed_confirmation() -> None:
    async with stage("plain", size=(120, 40)) as s:
        await s.pilot.press("ctrl+n")
        await s.see("docker swarm init")
        await s.pilot.press("ctrl+s")
        await s.see("leader")
        await s.line("leave")
        await s.see("needs typed confirmation")
        await s.see("This is the last manager")
        # WHEN the word is typed THEN the button opens
        await s.pilot.press(*"leave", "tab", "tab", "enter")
        await s.see("box is not part of a swarm")
        assert s.server.world.cluster is None


async def test_join_page_expects_prompts_only_for_its_own_hosts() -> None:
    async with stage() as s:
        await s.line("join nowhere.example")
        await s.see("nowhere.example")
        page = s.app.workspace.page
        assert isinstance(page, JoinPage)
        # GIVEN a machine that is being checked
        board = page.queue
        assert board is not None
        row = board.rows[0]
        board._rows[row.id] = replace(row, checking=True)
        # THEN the page expects SSH prompts for that machine only
        assert page.expects_question(Question(kind=QuestionKind.HOST_KEY, what="root@nowhere.example"))
        assert not page.expects_question(Question(kind=QuestionKind.HOST_KEY, what="root@10.20.1.21"))


async def test_pending_join_stays_in_the_header_until_aborted() -> None:
    async with stage(size=(80, 24)) as s:
        await s.pilot.press("n")
        await typed(s, "slow")
        await s.pilot.press("ctrl+s")
        await s.see("The node may still join")
        # WHEN the page is left THEN the header still shows it
        await s.pilot.press("escape", "1")
        await s.see("join pending  :join")
        # WHEN the join is aborted THEN it disappears from the header
        await s.line("join")
        await s.see("cancel the join")
        await s.pilot.press("1")
        await s.see("the engine is standalone.")
        await s.gone("join pending")


async def test_removing_a_node_depends_on_its_state_and_role() -> None:
    async with stage() as s:
        # GIVEN a worker that is up
        await s.line("nodes worker-1")
        await s.see("▌ worker-1")
        await s.pilot.press("ctrl+d")
        # THEN each option is explained; without SSH, leaving the swarm is not offered
        await s.see("worker-1 is still up: how should it be removed?")
        await s.see("Force-remove it")
        assert "Make it leave" not in screen_text(s.app)
        await s.pilot.press("down")
        await s.see("docker node rm --force worker-1")
        await s.pilot.press("enter")
        await s.see("Remove worker-1")
        await s.pilot.press("escape")
        assert "worker-1" in names(s)
        # GIVEN a manager THEN it is demoted first
        await s.line("nodes manager-2")
        await s.see("▌ manager-2")
        await s.pilot.press("ctrl+d")
        await s.see("docker node demote manager-2")
        await s.pilot.press("escape")
        # GIVEN one that is down THEN it can go
        await s.line("nodes worker-5")
        await s.see("▌ worker-5")
        await s.pilot.press("ctrl+d")
        await s.see("Remove worker-5?")
        await s.pilot.press("y")
        await s.until(lambda: "worker-5" not in names(s), "worker-5 gone")


async def test_the_demo_session_has_machines_to_join() -> None:
    session = Composition(parse(["--demo"]), Settings()).demo()
    try:
        assert isinstance(session.host_connector(), FakeHostConnector)
    finally:
        await session.cluster.aclose()


async def test_join_command_is_copied_hidden_and_selectable_when_shown() -> None:
    async with stage(size=(80, 24)) as s:
        assert s.server.world.cluster is not None
        token = s.server.world.cluster["JoinTokens"]["Manager"]
        copied: list[str] = []
        s.app.copy_to_clipboard = copied.append  # type: ignore[method-assign, assignment]
        await s.pilot.press("n")
        await s.see("waiting for a new node")
        await s.pilot.press("ctrl+t", "ctrl+y")
        await s.until(lambda: copied == [f"docker swarm join --token {token} 10.20.0.11:2377"], "the copy")
        assert token[-10:] not in screen_text(s.app)
        await s.pilot.press("ctrl+o")
        await s.see(token[-10:])
        assert copied[0] in "\n".join(row.ljust(80) for row in screen_text(s.app).splitlines()).replace("\\\n", "")
        await s.pilot.press("escape", "n")
        await s.see("hidden")


@pytest.mark.parametrize("verb", ["force-new-cluster", "recover"])
async def test_both_verbs_force_a_new_cluster_without_quorum(verb: str, monkeypatch: pytest.MonkeyPatch) -> None:
    app = make_app(replace(live(), manager_problem="The swarm has no leader."), view="nodes")
    lines: list[str] = []
    async with app.run_test(size=(80, 24)) as pilot:
        monkeypatch.setattr(app.workspace, "change", lambda line, **_: lines.append(line))
        await until(pilot, shows(app, "quorum"))
        await pilot.press(*f":{verb}", "enter")
        await until(pilot, lambda: bool(lines))
        assert lines[0].startswith("docker swarm init --force-new-cluster")


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ("i 9 x", "/web:9x"),
        ("i a / b : 2", "--image a/b:2 "),
        ("T p _ a p i down", "▌ shop_api"),
    ],
)
async def test_typing_into_the_image_and_trace_prompts(keys: str, expected: str) -> None:
    async with stage(size=(80, 24)) as s:
        await s.line("services shop_web")
        await s.see("/web:")
        await s.pilot.press(*keys.split())
        await s.see(expected)
