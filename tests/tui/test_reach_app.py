"""The one dialog for the nodes that SSH does not reach, and the relay service on screen."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from msgspec.structs import replace as changed
from textual.pilot import Pilot

from backends.demo.launch import WITHOUT_SSH, DemoCluster, DemoTransport
from backends.engine.client import SdkEngine
from backends.model import Changes, Container, Event, EventSource, Key, Kind, LinkState, RelayService, Task
from backends.model.access.questions import YES, Question
from backends.model.access.relay_service import RelayPlan, RelayStatus, Route
from backends.model.access.status import LinkPhase, NodeAccessStatus, SshObstacle, SshStep
from backends.model.api import ExecRequest, ExecSession
from backends.nodes.ssh.obstacles import UNKNOWN_HOST_KEY
from backends.operations.port_forwards import Forward
from backends.util.errors import Unreachable
from tests.tui.stage import FakeCluster, ManualClock, live, make_app, screen_text
from tests.tui.test_helper_consent_app import FakeInside
from tests.tui.test_ssh_prompts_app import FakeNodes, until
from tests.unit.backends.nodes.ssh import reach_world as world
from tests.unit.tui.actions.support import by_id, swarm
from tui.actions.exec_targets import tasks_unlisted
from tui.actions.keys import input_guard
from tui.app import reaching
from tui.app.app import DnetApp
from tui.app.dock.shell_targets import _following_tasks
from tui.screens.copies import Copy
from tui.screens.helper_consent import prepare_node_access
from tui.text.span import plain
from tui.views.details.events import mark_line
from tui.views.details.objects import NODE_LOCAL
from tui.views.locations import Location
from tui.widgets.frame.questions import QuestionQueue

NO_KEY = SshObstacle(SshStep.KEY, "no SSH key or agent", "Log in with ssh -A.")
TASK = Key(Kind.TASK, "task-far")
TITLE = "SSH does not reach"
CONSENT = "Connect through the relay (temporary)"


class Swarm(FakeNodes):
    """Workers without SSH, and their ``RelayControl``. The test decides when a started link is up."""

    refusal, automatic, relay_image = "", False, ""
    confirmation = ""

    def __init__(self, workers: int = 2, **session: Any) -> None:
        super().__init__(QuestionQueue(), {})
        base, ids = swarm(), [f"n{number}" for number in range(1, workers + 1)]
        far = Task(id=TASK.id, service_id="svc-web", slot=9, node_id="n1", state="running", container_id="ctr-far")
        snapshot = replace(
            base,
            nodes=by_id(base.nodes[base.node_id], *(world.node(int(id[1:])) for id in ids)),
            tasks=by_id(far),
            links=dict.fromkeys(ids, world.link(LinkState.DENIED, "No key.")),
        )
        self.cluster: Any = FakeCluster(live(snapshot))
        self.cluster.nodes, self.cluster.inside, self.cluster.exec = self, FakeInside(), self._exec
        self.states = {id: NodeAccessStatus(obstacle=NO_KEY) for id in ids}
        self.relay_service = self
        self.plans: dict[str, RelayPlan] = {}
        self.started: list[RelayPlan] = []
        self.shells: list[Key] = []
        self.ending = asyncio.Event()
        self.app: DnetApp = make_app(
            cluster=self.cluster, question_queue=self.questions, **{"view": "tasks", **session}
        )

    @property
    def served(self) -> frozenset[str]:
        return frozenset(id for id, status in self.states.items() if status.relay)

    def connect_all(self) -> None:
        pass

    async def plan(self, node_ids: Iterable[str]) -> tuple[RelayPlan, ...]:
        return tuple(self.plans.get(id, RelayPlan(id, "web@sha256:1")) for id in node_ids)

    def start(self, plans: Sequence[RelayPlan]) -> None:
        self.started += plans
        for plan in plans:
            self.set(plan.node_id, LinkState.CONNECTING, relay=RelayStatus())

    async def end(self) -> None:
        await self.ending.wait()
        for node_id in self.served:
            self.set(node_id, LinkState.DENIED, relay=None)

    async def _exec(self, key: Key, request: ExecRequest) -> ExecSession:
        self.shells.append(key)
        raise Unreachable("the shell was requested")

    def set(self, node_id: str, state: LinkState, **status: Any) -> None:
        self.states[node_id] = changed(self.states.get(node_id, NodeAccessStatus()), **status)
        self.update(links={**self.cluster.snapshot.links, node_id: world.link(state)})

    def update(self, **fields: Any) -> None:
        self.cluster.change(replace(self.cluster.snapshot, **fields), Changes(links=True))

    def up(self, node_id: str, route: Route = Route.HOST) -> None:
        self.set(node_id, LinkState.LIVE, relay=RelayStatus("up", route, f"relay-{node_id}", "web:1", world.NEW))

    def ask(self, node_id: str, kind: Question) -> asyncio.Task[str | None]:
        """Makes the login to a node wait for a prompt like ``kind``."""
        host = f"10.0.0.{node_id[1:]}"
        self.set(node_id, LinkState.CONNECTING, link=world.access_status(host, LinkPhase.ASKING).link)
        fields = {name: getattr(kind, name).replace("10.0.0.6", host) for name in ("what", "wanted_by", "host")}
        return asyncio.create_task(self.questions.ask(replace(kind, **fields)))

    @contextlib.asynccontextmanager
    async def running(self, size: tuple[int, int] = (80, 24)) -> AsyncIterator[Pilot[Any]]:
        async with self.app.run_test(size=size) as pilot:
            await until(pilot, self.app, "live")
            yield pilot

    async def shows(self, pilot: Pilot[Any], *texts: str) -> str:
        """Waits for the texts, and returns the screen as running text."""
        return " ".join((await until(pilot, self.app, *texts)).replace("│", " ").split())


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("SETTLE", "GRACE", "_TICK"):
        monkeypatch.setattr(reaching, name, 0.02)


async def test_shell_continues_after_one_yes_that_covers_only_the_nodes_on_screen() -> None:
    fake = Swarm(3)
    fake.set("n3", LinkState.CONNECTING, obstacle=None)
    async with fake.running() as pilot:
        # GIVEN nodes without SSH THEN only the header mentions them
        await pilot.resize_terminal(160, 48)
        await fake.shows(pilot, "2 without SSH (A connect)")
        await pilot.resize_terminal(80, 24)
        await fake.shows(pilot, "2 without SSH")
        assert fake.app.workspace.dialog.content is None
        await pilot.press("x")
        text = await fake.shows(pilot, CONSENT)
        for words in (
            "worker-1 and worker-2: no SSH key or agent",
            "worker-3: still trying SSH",
            "with root rights on worker-1 and worker-2, on nodes that become available later",
            "bypasses their SSH access controls and login logs",
            "Metrics and network tests may run root helper containers on any node.",
            "Pulls nothing.",
            "needed to open a shell in web.9 on worker-1",
            "Log in with ssh -A.",
            "dnet-tui -H ssh://",
        ):
            assert words in text
        # WHEN another node fails under the user's finger THEN the consent does not grow
        fake.set("n3", LinkState.DENIED, obstacle=NO_KEY)
        await pilot.press("y")
        await fake.shows(pilot, "Connecting to worker-1", "relay, starting")
        assert [plan.node_id for plan in fake.started] == ["n1", "n2"]
        assert not fake.shells
        fake.up("n1")
        await fake.shows(pilot, "the shell was requested")
        assert fake.cluster.inside.helpers is True


async def test_enter_and_keys_typed_ahead_do_not_consent(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = ManualClock()
    monkeypatch.setattr(input_guard, "KeyClock", lambda: clock)
    fake = Swarm()
    async with fake.running() as pilot:
        await pilot.press("x")
        await fake.shows(pilot, CONSENT)
        await pilot.press("y", "enter")
        clock.advance(1)
        await pilot.press("m", "y")
        assert CONSENT in screen_text(fake.app)
        clock.advance(1)
        await pilot.press("enter")
        await fake.shows(pilot, "━━ Tasks")
        assert (fake.started, fake.shells, fake.cluster.inside.helpers) == ([], [], None)


async def test_wait_ends_with_esc_or_with_the_reason_of_a_failure() -> None:
    fake = Swarm()
    async with fake.running() as pilot:
        await pilot.press("x")
        await fake.shows(pilot, CONSENT)
        await pilot.press("y")
        await fake.shows(pilot, "Connecting to worker-1")
        await pilot.press("escape")
        assert "Connecting to" not in await fake.shows(pilot, "cancelled")
        await pilot.press("x")
        await fake.shows(pilot, "Connecting to worker-1")
        problem = Unreachable("It has no sshd.", hint="Install it.")
        fake.set("n1", LinkState.UNREACHABLE, relay=RelayStatus("failed", reason="has no sshd"), problem=problem)
        await fake.shows(pilot, "It has no sshd.", "Install it.")
        assert not fake.shells


@pytest.mark.parametrize("by_address", [False, True])
async def test_production_asks_for_its_name(by_address: bool) -> None:
    fake = Swarm(context="default") if by_address else Swarm(mark="production", context="prod")
    fake.confirmation = "prod" if by_address else ""
    async with fake.running() as pilot:
        await pilot.press("A")
        await fake.shows(pilot, "Type prod to continue")
        await pilot.press("y", "enter", "backspace")
        assert not fake.started
        await pilot.press(*"prod", "enter")
        await fake.shows(pilot, "Connecting to")
        assert fake.started


async def test_refusal_replaces_the_relay_service_and_a_remote_session_gets_no_command() -> None:
    fake = Swarm()
    fake.refusal, fake.remote = "This session is read-only.", True
    async with fake.running() as pilot:
        await pilot.press("A")
        text = await fake.shows(pilot, fake.refusal, "Use SSH")
        assert "Connect through" not in text
        assert "own machine" not in text
        await pilot.press("y")
        assert not fake.started


async def test_automatic_link_needs_no_dialog() -> None:
    fake = Swarm()
    fake.automatic = True
    fake.set("n1", LinkState.CONNECTING, relay=RelayStatus())
    async with fake.running() as pilot:
        await pilot.press("x")
        await fake.shows(pilot, "Connecting to worker-1")
        fake.up("n1")
        await fake.shows(pilot, "the shell was requested")


async def test_300_nodes_leave_the_consent_on_screen_and_can_all_be_read() -> None:
    fake = Swarm(300)
    fake.plans = {
        "n2": RelayPlan("n2", "web:1", may_pull=True),
        "n3": RelayPlan("n3", problem="is drained", hint="Make it active."),
    }
    async with fake.running() as pilot:
        await pilot.press("A")
        text = await fake.shows(pilot, f"{TITLE} 300 nodes", CONSENT)
        assert "May pull web:1 on worker-2; a tag may then mean a newer image." in text
        assert "worker-3: is drained. Make it active." in text
        await pilot.press("d", "end")
        await fake.shows(pilot, "worker-99")


async def test_ssh_asks_about_all_host_keys_together_and_then_for_the_password() -> None:
    fake = Swarm()
    async with fake.running() as pilot:
        await pilot.press("x")
        await fake.shows(pilot, CONSENT)
        keys = [fake.ask(node_id, world.HOST_KEY) for node_id in ("n1", "n2")]
        await pilot.pause()
        assert "pending login" not in await fake.shows(pilot, CONSENT)
        await pilot.press("escape")
        assert not fake.app.workspace.prompts.any_unanswered  # which marks a cluster in the background
        await pilot.press("x")
        await fake.shows(pilot, CONSENT)
        await pilot.press("s")
        # THEN a user without a key gets the missing step first, and can go back
        text = await fake.shows(pilot, "SSH needs a key", NO_KEY.fix, "y use a password")
        assert world.NEW not in text
        await pilot.press("escape")
        assert "just tried" not in await fake.shows(pilot, CONSENT)
        await pilot.press("s")
        await fake.shows(pilot, "SSH needs a key")
        await pilot.press("y")
        assert (await fake.shows(pilot, "Trust 2 unknown host keys?")).count(world.NEW) == 2
        await pilot.press("y")
        assert await asyncio.gather(*keys) == [YES, YES]
        password = fake.ask("n1", world.PASSWORD)
        await fake.shows(pilot, "Password for")
        await pilot.press("p", "enter")
        assert await password == "p"
        fake.set("n1", LinkState.LIVE, obstacle=None)
        await fake.shows(pilot, "the shell was requested")
        assert not fake.started
        # THEN the next node's password is asked for without the dialog
        password = fake.ask("n2", world.PASSWORD)
        reaching_next = asyncio.create_task(fake.app.workspace.prompts.reach(["n2"]))
        await fake.shows(pilot, "Password for")
        await pilot.press("q", "enter")
        assert await password == "q"
        fake.set("n2", LinkState.LIVE, obstacle=None)
        assert await reaching_next


async def test_ssh_with_a_key_goes_straight_to_the_host_keys() -> None:
    fake = Swarm(1)
    fake.set("n1", LinkState.CONNECTING, obstacle=UNKNOWN_HOST_KEY)
    async with fake.running() as pilot:
        key = fake.ask("n1", world.HOST_KEY)
        await pilot.press("x")
        await fake.shows(pilot, CONSENT)
        await pilot.press("s")
        await fake.shows(pilot, "Trust 1 unknown host key?")
        await pilot.press("y")
        assert await key == YES


async def test_cancelling_the_dialog_cancels_a_command_for_all_nodes() -> None:
    fake = Swarm()
    async with fake.running() as pilot:
        fake.app.workspace.edit_command("all nodes -- reboot")
        await pilot.press("enter")
        assert "skip these nodes" not in await fake.shows(pilot, CONSENT)
        await pilot.press("escape")
        await fake.shows(pilot, "the command was not run")


async def test_the_dialog_names_the_image_for_later_nodes_and_an_unwritable_journal(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    fake = Swarm(journal=tmp_path / "file/journal.jsonl")
    fake.relay_image = "small:1"
    async with fake.running() as pilot:
        await pilot.press("x")
        screen = await fake.shows(pilot, CONSENT)
        assert "Nodes added later may pull small:1." in screen
        assert "the journal cannot be written" in screen


async def test_network_test_goes_on_after_a_no_and_does_not_ask_again() -> None:
    fake = Swarm()
    fake.cluster.inside.needs_helper = False
    async with fake.running() as pilot:
        key = fake.ask("n1", world.HOST_KEY)
        asking = asyncio.create_task(prepare_node_access(fake.app.workspace, ["n1", "n2"]))
        await fake.shows(pilot, "skip these nodes")
        await pilot.press("escape")
        # THEN the login that would keep the test waiting is declined
        assert await key is None
        fake.set("n1", LinkState.DENIED, link=None)
        assert await asking
        assert await prepare_node_access(fake.app.workspace, ["n1", "n2"])
        assert not fake.started


@pytest.mark.parametrize(("keys", "helpers"), [(("escape",), None), (("left", "enter"), True)])
async def test_one_dialog_asks_about_the_relay_and_the_helpers(keys: tuple[str, ...], helpers: bool | None) -> None:
    fake = Swarm(30)
    for number in range(1, 31):
        fake.set(
            f"n{number}", LinkState.DENIED, obstacle=SshObstacle(SshStep.KEY, f"reason {number} " * 9, "Fix. " * 40)
        )
    async with fake.running() as pilot:
        nodes = [fake.cluster.snapshot.node_id, "n1"]
        asking = asyncio.create_task(prepare_node_access(fake.app.workspace, nodes, to="look up DNS names"))
        text = await fake.shows(pilot, "look up DNS names", "root rights", "Use SSH", "Helpers only", "own machine")
        assert "scroll" not in text
        await pilot.press(*keys)
        assert await asking
        assert (fake.started, fake.cluster.inside.helpers) == ([], helpers)


@pytest.mark.parametrize(
    "line",
    [
        "files web.9",
        "cp web.9:/a .",
        "forward web.9 80",
        "top web.9",
        "flows",
        "df",
        "all nodes -- id",
        "docker -H ssh://worker-1 pull nginx",
        "docker -H ssh://worker-1 stop solo",
        "docker -H ssh://worker-1 volume rm solo",
        "docker -H ssh://worker-1 network rm solo",
        "docker stop solo",
        "docker logs solo",
        "stop web.9",
    ],
)
async def test_whatever_needs_the_node_raises_the_dialog(line: str) -> None:
    fake = Swarm()
    fake.update(listed={**fake.cluster.snapshot.listed, **dict.fromkeys(NODE_LOCAL, 1.0)})
    async with fake.running() as pilot:
        fake.app.workspace.edit_command(line)
        await pilot.press("enter")
        await fake.shows(pilot, CONSENT)


async def test_a_name_on_an_unreached_node_is_looked_up_there_after_a_yes() -> None:
    fake = Swarm(1)
    async with fake.running() as pilot:
        # GIVEN a likely typing error THEN its correction comes before the dialog, and a no returns to the line
        fake.app.workspace.edit_command("exec webb -- id")
        await pilot.press("enter")
        await fake.shows(pilot, "Did you mean web?")
        await pilot.press("enter")
        await fake.shows(pilot, CONSENT)
        await pilot.press("escape")
        await fake.shows(pilot, ":exec webb -- id")
        await pilot.press("escape")
        # WHEN the node has the container THEN the command goes on by itself
        fake.app.workspace.edit_command("exec solo -- id")
        await pilot.press("enter")
        await fake.shows(pilot, CONSENT)
        await pilot.press("y")
        await fake.shows(pilot, "Connecting to worker-1")
        fake.up("n1")
        assert fake.app.workspace.subscriptions.searched == NODE_LOCAL
        solo = Container(id="ctr-solo", name="solo", node_id="n1", state="running")
        fake.update(containers=by_id(solo), listed_on={(kind, "n1"): 1.0 for kind in NODE_LOCAL})
        await fake.shows(pilot, "the shell was requested")
        assert (fake.shells, fake.app.workspace.subscriptions.searched) == ([solo.key], frozenset())


async def test_a_name_is_looked_up_once_a_slow_link_has_started() -> None:
    fake = Swarm(1)
    async with fake.running() as pilot:
        fake.start(await fake.plan(["n1"]))
        fake.app.workspace.edit_command("exec solo -- id")
        await pilot.press("enter")
        await fake.shows(pilot, "Connecting to worker-1")
        await asyncio.sleep(10 * reaching.SETTLE)
        assert "Connecting to worker-1" in screen_text(fake.app)
        fake.up("n1")
        solo = Container(id="ctr-solo", name="solo", node_id="n1", state="running")
        fake.update(containers=by_id(solo), listed_on={(kind, "n1"): 1.0 for kind in NODE_LOCAL})
        await fake.shows(pilot, "the shell was requested")


async def test_a_change_finds_its_container_on_a_node_that_is_reached_later() -> None:
    cluster = DemoCluster(DemoTransport("demo"), SdkEngine, without_ssh=WITHOUT_SSH)
    app = make_app(cluster=cluster, view="nodes", demo=True)
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, app, f"{TITLE} 1 node")
        node_id = next(node.id for node in cluster.snapshot.nodes.values() if node.name == "worker-3")
        tasks: Any = await cluster.engine.list(Kind.TASK)
        task = next(task for task in tasks if task.node_id == node_id and task.state == "running")
        app.workspace.change(f"docker kill {task.container_id}", targets=())
        await until(pilot, app, CONSENT)
        await pilot.press("y")
        await until(pilot, app, "y kill")
        await pilot.press("d")
        await until(pilot, app, "-H ssh://worker-3 kill")


@pytest.mark.parametrize("line", ["stop shop", "drain --local-data wait worker-3"])
@pytest.mark.parametrize("agrees", [True, False])
async def test_the_relay_is_offered_for_a_volume_that_needs_a_guard(line: str, agrees: bool) -> None:
    cluster = DemoCluster(DemoTransport("demo"), SdkEngine, without_ssh=WITHOUT_SSH)
    app = make_app(cluster=cluster, view="nodes", demo=True)
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, app, f"{TITLE} 1 node")
        app.workspace.change(f"dnet-tui {line}", targets=())
        await until(pilot, app, CONSENT, "guard the volumes against a prune")
        await pilot.press("y" if agrees else "escape")
        screen = await until(pilot, app, "with an idle container")
        assert ("A prune on worker-3 could delete" in screen) is not agrees


async def test_a_forward_says_that_its_node_is_disconnected() -> None:
    fake = Swarm(view="nodes")
    fake.up("n1")
    async with fake.running() as pilot:
        fake.app.workspace.parts.forwards.open[1] = Forward(1, "web.9", "n1", 80, "127.0.0.1", 8080)
        await pilot.press(":", *"forwards", "enter")
        await fake.shows(pilot, "━━ Forwards", "idle")
        fake.set("n1", LinkState.DENIED, obstacle=NO_KEY)
        assert "idle" not in await fake.shows(pilot, "disconnected")


async def test_ending_the_link_warns_about_the_forwards_and_copies_that_use_it() -> None:
    fake = Swarm(view="nodes")
    fake.up("n1")
    fake.ending.set()
    async with fake.running() as pilot:
        workspace = fake.app.workspace
        for number, node_id in enumerate(("n1", "n2")):
            workspace.parts.forwards.open[number] = Forward(number, "web.9", node_id, 80, "127.0.0.1", 8080 + number)
        workspace.parts.copies.all += [
            Copy("a", 0, "n1"),
            Copy("b", 0, "n1"),
            Copy("c", 0, "n2"),
            Copy("d", 0, "n1", outcome="done"),
        ]
        await pilot.press("D")
        await fake.shows(pilot, "End the relay service?", "This interrupts 1 port forward and 2 file copies.")
        await pilot.press("n")
        assert fake.served == {"n1"}
        await pilot.press("D")
        await fake.shows(pilot, "End the relay service?")
        await pilot.press("y")
        await fake.shows(pilot, "the relay service has ended")
        assert not fake.served
        workspace.parts.forwards.open.clear()
        workspace.parts.copies.all.clear()


async def test_marks_in_events_name_their_node() -> None:
    fake = Swarm(view="events")
    async with fake.running() as pilot:
        for node_id, text in (("n1", "after 3 s"), ("n2", "worker-2 is gone")):
            fake.cluster.emit(Event.marker(EventSource.STREAM, 1.0, node_id, text, type="stream", action="back"))
        screen = await fake.shows(pilot, "was reconnected after 3 s", "worker-2 is gone")
        assert "worker-2: " not in screen
        assert any("worker-1" in row and "after 3 s" in row for row in screen.splitlines())
        assert "worker-1 after 3 s" in plain(mark_line(fake.cluster.events.entries[0], fake.app.workspace.ctx, 80))


async def test_views_name_the_key_and_show_the_link_until_it_has_ended() -> None:
    fake = Swarm(view="containers")
    async with fake.running() as pilot:
        await fake.shows(pilot, "worker-1  not connected: no SSH key or agent", "A connect")
        fake.up("n1", Route.OVERLAY)
        await pilot.press("2")
        await fake.shows(pilot, "relay 1", "D stop")
        await pilot.resize_terminal(200, 24)
        await fake.shows(pilot, "relay (overlay)", "no SSH key or agent")
        await pilot.resize_terminal(80, 24)
        # AND the details tell a colleague's link from this one
        relays = [
            RelayService(id=run, name=name, run=run, node_id="n1", user=run)
            for run, name in (("me", "relay-n1"), ("ann", "other"))
        ]
        fake.update(relays=by_id(*relays))
        fake.app.workspace.go(Location("describe", (Key(Kind.NODE, "n1"),)))
        await fake.shows(pilot, "Connection")
        await pilot.press("j", "j", "j", "j")
        text = await fake.shows(pilot, "relay-n1", "web:1, already on the node", world.NEW, "started by ann")
        assert "started by me" not in text
        await pilot.press("2", "D")
        assert "has ended" not in await fake.shows(pilot, "ending the relay service")
        fake.ending.set()
        await fake.shows(pilot, "the relay service has ended", "2 without SSH")


async def test_demo_reaches_its_node_after_a_yes() -> None:
    cluster = DemoCluster(DemoTransport("demo"), SdkEngine, without_ssh=WITHOUT_SSH)
    app = make_app(cluster=cluster, view="nodes", demo=True)
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, app, f"{TITLE} 1 node", "worker-3")
        await pilot.press("A")
        await until(pilot, app, CONSENT, "simulated")
        await pilot.press("y")
        await until(pilot, app, "● relay")
        await pilot.press("D")
        await until(pilot, app, f"{TITLE} 1 node")


@pytest.mark.parametrize(("service", "asks"), [("mysql", False), ("shop_web", True)])
async def test_shell_waits_for_the_replicas_and_asks_only_if_there_are_several(service: str, asks: bool) -> None:
    # GIVEN a view that does not load the service's tasks
    cluster = DemoCluster(DemoTransport("demo"), SdkEngine, without_ssh=WITHOUT_SSH)
    app = make_app(cluster=cluster, view="volumes", demo=True)

    async def exec_(key: Key, request: ExecRequest) -> ExecSession:
        raise Unreachable("the shell was requested")

    cluster.exec = exec_  # type: ignore[method-assign]
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, app, "on 6 of 8 nodes", "failing")
        (key,) = (one.key for one in cluster.snapshot.services.values() if one.name == service)
        assert tasks_unlisted(cluster.snapshot, key)
        # WHEN a shell is opened in it
        app.workspace.edit_command(f"shell {service}")
        await pilot.press("enter")
        # THEN only a real choice is offered
        await until(pilot, app, "6 replicas running" if asks else "the shell was requested")
        assert (app.workspace.dialog.content is not None, app.workspace.subscriptions.located) == (asks, [])


async def test_events_strip_says_why_nodes_are_missing() -> None:
    cluster = DemoCluster(DemoTransport("demo"), SdkEngine, without_ssh=WITHOUT_SSH)
    app = make_app(cluster=cluster, view="overview", demo=True)
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, app, "6 of 8 nodes (1 down, 1 without SSH)", "all events")


def test_waits_for_replicas_may_overlap() -> None:
    workspace = Mock(subscriptions=Mock(located=[]))
    with _following_tasks(workspace, Key(Kind.SERVICE, "web")):
        with _following_tasks(workspace, Key(Kind.SERVICE, "db")):
            assert workspace.subscriptions.located == ["web", "db"]
        assert workspace.subscriptions.located == ["web"]
