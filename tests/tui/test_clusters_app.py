"""Several clusters at once: opening, switching, guards, work in the background and closing."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import gc
import weakref
from dataclasses import replace
from types import SimpleNamespace

import pytest

from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import EMPTY, Changes, Container, Kind, Link, LinkState
from backends.model.load import Load, NodeLoad
from backends.nodes.transport.base import transport_for
from backends.state.alarms import RULES
from backends.util.errors import Unreachable
from tests.fake import FakeServer
from tests.tui.stage import NOW, FakeSessionFactory, cluster_of, make_app, screen_text
from tests.tui.test_changing_app import Stage
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import actions_for
from tui.app import alarms, clusters, heap
from tui.app import workspace as workspaces
from tui.app.app import DnetApp, _finish_startup
from tui.app.cli import parse
from tui.config.settings import AlarmSettings
from tui.screens.yes_no import YesNo
from tui.views.locations import Location
from tui.views.tables.registry import TABLES
from tui.widgets.frame.session import ContextRow, Session


class Contexts(FakeSessionFactory):
    """Docker contexts, each with its own simulated swarm."""

    def __init__(self, servers, settings):
        super().__init__()
        self.servers, self.settings = servers, settings

    def context(self, name):
        if name not in self.servers:
            raise Unreachable(f"There is no context {name}.")
        url = f"unix://{self.servers[name].socket_path}"
        cluster = EngineCluster(SdkEngine(transport_for(EndpointSpec(url))))
        return Session(cluster=cluster, name=name, endpoint=url, **{"context": name, **self.settings.get(name, {})})

    def contexts(self):
        return [ContextRow(name) for name in self.servers]


class TwoSwarms(Stage):
    """The app on the context ``dev``. The context ``prod`` has a swarm with the same service names."""

    def on(self, name):
        return Stage(self.app, self.pilot, self.app.session_factory.servers[name])

    @property
    def header(self):
        return screen_text(self.app).splitlines()[0]

    async def asks_on(self, name):
        """Waits for a confirmation that names the cluster."""
        await self.until(
            lambda: all(text in screen_text(self.app) for text in (" esc cancel  ", f" cluster {name} ")), name
        )

    async def open(self, name):
        await self.line(f"ctx {name}")
        await self.until(lambda: self.app.workspace.session.id == name, f"the context {name}")
        await self.until(lambda: Kind.SERVICE in self.app.workspace.ctx.snapshot.listed, "its services")


@contextlib.asynccontextmanager
async def two_swarms(size=(120, 36), others=(), keys=None, **settings):
    async with FakeServer("demo") as dev, FakeServer("demo") as prod:
        contexts = Contexts({"dev": dev, "prod": prod}, settings)
        keymap = Keymap(actions_for(TABLES), keys)
        app = DnetApp(contexts.context("dev"), contexts, keymap, start=Location("services"), other_contexts=others)
        async with app.run_test(size=size) as pilot:
            s = TwoSwarms(app, pilot, dev)
            await s.see("✗ failing")
            await s.until(lambda: bool(app.workspace.page.targets), "a row to act on")
            yield s


@pytest.fixture(autouse=True)
def _early_alarms(monkeypatch):
    monkeypatch.setattr(workspaces, "STARTUP_DELAY", 0.05)


async def test_each_cluster_keeps_its_place() -> None:
    async with two_swarms() as s:
        # GIVEN a filter and a cursor in one cluster, and another view in a second one
        await s.pilot.press("slash", *"web", "enter", "j")
        place = s.app.workspace.location
        await s.open("prod")
        assert s.app.workspace.location.filter == ""
        await s.line("nodes")
        await s.see("worker-1")
        # WHEN one key switches back and forth THEN each is as it was left, and still connected
        await s.pilot.press("f6")
        assert (s.app.workspace.session.id, s.app.workspace.location) == ("dev", place)
        await s.see("/web")
        await s.pilot.press("backslash")
        assert (s.app.workspace.session.id, s.app.workspace.location.view) == ("prod", "nodes")
        assert {one.cluster.snapshot.link.state for one in s.app.clusters.all} == {LinkState.LIVE}
        # and opening an open context only switches to it
        await s.open("dev")
        assert len(s.app.clusters.all) == 2


async def test_changes_made_in_the_background_are_shown_on_return() -> None:
    async with two_swarms() as s:
        dev = s.app.workspace
        await s.open("prod")
        await dev.cluster.engine.call("DELETE", "/services/webapp1")
        await s.until(lambda: all(one.name != "webapp1" for one in dev.cluster.snapshot.services.values()), "the event")
        await s.pilot.press("f6")
        assert all(dev.page.table.row_of(key).name != "webapp1" for key in dev.page.table.keys)


async def test_guards_follow_the_cluster_on_screen() -> None:
    async with two_swarms(prod={"mark": "production", "readonly": True}) as s:
        assert "PROD" not in s.header
        # WHEN the read-only production cluster is on screen THEN it is marked, and refuses a change
        await s.open("prod")
        assert "PROD" in s.header
        assert "READ-ONLY" in s.header
        await s.line("scale webapp1=5")
        await s.see("read-only")
        await s.pilot.press("escape", "f6")
        # WHEN the other one is back THEN neither applies, and only that cluster is changed
        await s.until(lambda: "PROD" not in s.header and "READ-ONLY" not in s.header, "the header of dev")
        await s.line("scale webapp1=4")
        await s.until(lambda: s.on("dev").replicas("webapp1") == 4, "the change")
        assert s.on("prod").replicas("webapp1") == 3


@pytest.mark.parametrize("size", [(80, 24), (160, 48)])
@pytest.mark.parametrize("line", ["scale webapp1=1", "docker service rm webapp1", "docker node rm --force worker-1"])
async def test_confirmation_names_its_cluster(size, line) -> None:
    async with two_swarms(size) as s:
        await s.line(line)
        await s.asks_on("dev")


async def test_open_confirmation_stays_with_its_cluster() -> None:
    async with two_swarms(others=["prod"]) as s:
        # GIVEN a confirmation in one cluster
        await s.line("scale webapp1=1")
        await s.asks_on("dev")
        # WHEN y is pressed in the other THEN nothing is sent to either
        await s.pilot.press("f6")
        await s.gone(" cluster dev ")
        await s.see("webapp1")
        await s.pilot.press("y")
        await s.pilot.press("f6")
        await s.asks_on("dev")
        assert (s.on("dev").replicas("webapp1"), s.on("prod").replicas("webapp1")) == (3, 3)
        # WHEN it is confirmed back in its own cluster THEN only that one changes
        await s.pilot.press("y")
        await s.until(lambda: s.on("dev").replicas("webapp1") == 1, "the change")
        assert s.on("prod").replicas("webapp1") == 3


async def test_question_from_the_background_waits_and_is_announced() -> None:
    async with two_swarms() as s:
        dev = s.app.workspace
        await s.open("prod")
        # WHEN a plan of the cluster in the background becomes ready
        dev.change("docker service scale webapp1=1", targets=())
        # THEN it does not open over the other cluster, but is announced and marked
        await s.see("dev: Scale webapp1: confirmation pending")
        assert not s.app.workspace.input_has_focus
        assert "dev?" in s.header
        # and it can be answered there
        await s.pilot.press("f6", "A")
        await s.asks_on("dev")
        await s.pilot.press("y")
        await s.until(lambda: s.on("dev").replicas("webapp1") == 1, "the change")


async def test_running_change_is_followed_and_reported_from_the_background() -> None:
    async with two_swarms(others=["prod"]) as s:
        s.app.workspace.change("docker service scale webapp1=5", targets=())
        s.app.clusters.show_next()
        await s.see("dev: webapp1 scaled from 3 to 5")
        assert s.on("prod").replicas("webapp1") == 3


async def test_remaining_commands_never_reach_the_cluster_on_screen() -> None:
    async with two_swarms(others=["prod"]) as s:
        # GIVEN two commands, the first of which is confirmed just before a switch
        dev = s.app.workspace
        dev.change("docker service scale webapp1=1\ndocker service scale mysql=2", targets=())
        await s.asks_on("dev")
        dev.dialog.content.on_button("go")
        s.app.clusters.show_next()
        # THEN both belong to the cluster where they were entered
        await s.until(lambda: s.on("dev").replicas("mysql") == 2 or bool(dev.prompts.deferred), "the second command")
        assert s.on("dev").replicas("webapp1") == 1
        assert (s.on("prod").replicas("webapp1"), s.on("prod").replicas("mysql")) == (3, 1)


async def test_alarm_in_the_background_names_its_cluster_and_leads_to_it() -> None:
    async with two_swarms() as s:
        dev = s.app.workspace
        await s.open("prod")
        dev.parts.alarms.send_test()
        await s.see("dev: test: this is a test alarm")
        await s.pilot.press("exclamation_mark")
        assert (s.app.workspace, dev.location.view) == (dev, "alarms")


async def test_cluster_in_the_background_collects_what_its_alarms_need(monkeypatch) -> None:
    requests = collections.defaultdict(list)
    monkeypatch.setattr(
        EngineCluster, "_get_collectors", lambda cluster: SimpleNamespace(watch=requests[cluster].append)
    )
    # WHEN a cluster is opened in the background, and never shown
    async with two_swarms(others=["prod"]) as s:
        prod = s.app.clusters.all[0]
        # THEN it reads networks and containers, and starts its collectors without asking for the fast rate
        await s.until(lambda: {Kind.NETWORK, Kind.CONTAINER} <= prod.cluster.snapshot.listed.keys(), "its objects")
        await s.until(lambda: bool(requests[prod.cluster]), "the request for metrics")
        assert not any(one.load or one.traffic or one.processes for one in requests[prod.cluster])


async def test_disk_load_and_health_alarms_fire_in_the_background(monkeypatch) -> None:
    monkeypatch.setattr(alarms, "CHECK_INTERVAL", 0.01)
    app, now = make_app(other_contexts=["prod-eu"]), [NOW]
    context = app.session_factory.context
    app.session_factory.context = lambda name: replace(context(name), clock=lambda: now[0])
    async with app.run_test(size=(120, 36)) as pilot:
        s = TwoSwarms(app, pilot, None)
        await s.until(lambda: "prod-eu" in s.header, "both clusters")
        prod = app.clusters.all[0]
        cluster = prod.cluster
        await s.until(lambda: any(one.alarm_load for one in cluster.watched), "the request for metrics")
        # WHEN a node reports a full disk and an unhealthy container at its memory limit, for long enough
        node = next(iter(cluster.snapshot.nodes))
        full = Container(id="f" * 64, name="full", state="running", health="unhealthy", node_id=node)
        usage = {"f" * 12: Load(1.0, 1 << 30, 1 << 30, 0.0, 0.0)}
        load = NodeLoad(containers=usage, under_pressure=tuple(usage), at=5.0, disk=100 << 30, disk_free=1 << 30)
        now[0] += 60
        cluster.change(replace(cluster.snapshot, containers={full.id: full}, load={node: load}), Changes(load=True))
        await s.until(lambda: ("disk-full", node) in prod.parts.alarms.state.current, "the pending alarm")
        now[0] += 60
        prod.parts.alarms.check()
        # THEN all three alarms fire, and the message names the cluster
        assert {"disk-full", "load", "unhealthy"} <= {one.rule for one in prod.parts.alarms.state.listed}
        assert app.main.toast.text.startswith("prod-eu: ")
        assert "its disk is nearly full" in app.main.toast.text


async def test_background_collects_nothing_for_rules_that_are_off() -> None:
    app = make_app(view="nodes", other_contexts=["prod-eu"])
    app.session_factory.alarms = AlarmSettings(own_rules=tuple(replace(rule, off=("*",)) for rule in RULES))
    async with app.run_test() as pilot:
        s = TwoSwarms(app, pilot, None)
        await s.until(lambda: "prod-eu" in s.header and app.clusters.all[0].cluster.watched, "its interest")
        assert not any(one.alarm_load or one.load for one in app.clusters.all[0].cluster.watched)


async def test_keys_evaluate_no_cluster_for_the_header(monkeypatch) -> None:
    app = make_app(other_contexts=["prod-eu"])
    async with app.run_test(size=(120, 36)) as pilot:
        s = TwoSwarms(app, pilot, None)
        await s.until(lambda: "prod-eu" in s.header, "both clusters")
        app.workspace.bridge.pause()  # frames and ticks do evaluate them
        evaluated = []
        monkeypatch.setattr(clusters, "worst_state", lambda *arguments: evaluated.append(arguments) or "ok")
        await pilot.press("j", "enter", "escape")
        assert evaluated == []


async def test_list_of_contexts_can_be_filtered() -> None:
    app = make_app()
    async with app.run_test(size=(120, 36)) as pilot:
        s = TwoSwarms(app, pilot, None)
        await s.line("ctx")
        await s.see("unix:///var/run/docker.sock")
        await pilot.press("slash", *"prod", "enter")
        assert [key.id for key in app.workspace.page.table.keys] == ["prod-eu"]
        await pilot.press("enter")
        assert app.workspace.session.id == "prod-eu"


async def test_switch_key_closes_the_palette_and_switches() -> None:
    app = make_app(other_contexts=["prod-eu"])
    async with app.run_test(size=(120, 36)) as pilot:
        s = TwoSwarms(app, pilot, None)
        await s.until(lambda: "prod-eu" in s.header, "both clusters")
        # WHEN the other switch key, a printable one, is pressed in the palette THEN it is text
        await pilot.press("ctrl+p", "backslash")
        assert (app.workspace.dialog.has_keys, app.workspace.session.id) == (True, "default")
        first = app.workspace
        await pilot.press("f6")
        await s.until(lambda: first.dialog.content is None and app.workspace.session.id == "prod-eu", "the switch")
        await s.see("1/3")


async def test_quit_asks_about_a_port_forward_in_the_background() -> None:
    async with two_swarms(others=["prod"]) as s:
        # GIVEN a port forward in a cluster that is not on screen
        dev = s.app.workspace
        await s.line("containers toolbox")
        await s.see("▌ toolbox")
        await s.pilot.press("F", *"80", "enter")
        await s.until(lambda: dev.parts.forwards.open, "the forward")
        # WHEN the user quits THEN that asks first, and declining keeps the forward
        await s.pilot.press("f6", "ctrl+q")
        await s.see("dev: 1 port forward will be stopped.")
        await s.pilot.press("n")
        assert s.app.is_running
        assert dev.parts.forwards.open
        dev.parts.forwards.close()


async def test_objects_are_frozen_again_after_a_close(monkeypatch) -> None:
    calls = []
    monkeypatch.setattr(heap, "RELEASE_DELAY", 0.0)
    spy = {name: lambda name=name: calls.append(name) for name in ("unfreeze", "collect", "freeze")}
    monkeypatch.setattr(
        heap, "gc", SimpleNamespace(**spy, callbacks=[], get_referrers=lambda _: [], enable=lambda: None)
    )
    app = make_app(other_contexts=["prod-eu"])
    async with app.run_test() as pilot:
        s = TwoSwarms(app, pilot, None)
        await s.until(lambda: "prod-eu" in s.header, "both clusters")
        await s.line("close")
        await s.until(lambda: calls == ["unfreeze", "collect", "freeze"], "the collection")


async def test_header_shows_the_worst_state_of_a_cluster_in_the_background() -> None:
    app = make_app(view="nodes", other_contexts=["prod-eu"])
    async with app.run_test(size=(80, 24)) as pilot:
        s = TwoSwarms(app, pilot, None)
        await s.until(lambda: "prod-eu" in s.header, "both clusters")
        background = app.clusters.all[0].cluster
        background.change(
            replace(EMPTY, link=background.snapshot.link, engine=background.snapshot.engine), Changes(links=True)
        )
        await s.until(lambda: "● prod-eu" in s.header, "a cluster without failures")
        background.link(state=LinkState.UNREACHABLE, problem="The engine is gone.")
        await s.until(lambda: "✗ prod-eu" in s.header, "the lost connection")
        # WHEN its name is clicked THEN it is shown
        await pilot.click("#context", offset=(s.header.index("prod-eu"), 0))
        assert cluster_of(app) is background


async def test_contexts_can_be_listed_and_opened_without_an_engine() -> None:
    app = make_app(replace(EMPTY, link=Link(endpoint="unix:///gone", state=LinkState.UNREACHABLE, problem="Gone.")))
    async with app.run_test(size=(80, 24)) as pilot:
        s = TwoSwarms(app, pilot, None)
        await s.see("No engine")
        await s.line("ctx")
        await s.see("ssh://prod")
        await pilot.press("G", "enter")
        await s.see("1/3")
        # and the first cluster is back on its error page
        await pilot.press("f6")
        await s.see("No engine")


async def test_unknown_context_is_reported_and_the_others_open() -> None:
    async with two_swarms(others=["typo", "prod"]) as s:
        await s.see("Context typo: There is no context typo.")
        assert [one.session.id for one in s.app.clusters.all] == ["prod", "dev"]
        assert s.app.workspace.session.id == "dev"


async def test_clusters_with_the_same_label_get_different_names() -> None:
    async with two_swarms(dev={"context": "shop"}, prod={"context": "shop"}) as s:
        await s.open("prod")
        assert [one.session.context for one in s.app.clusters.all] == ["shop", "shop (prod)"]


async def test_quit_asks_about_work_in_the_background() -> None:
    async with two_swarms() as s:
        dev = s.app.workspace
        await s.open("prod")
        dev.change("docker service scale webapp1=1", targets=())
        await s.until(lambda: bool(dev.prompts.deferred), "the pending confirmation")
        await s.pilot.press("ctrl+q")
        await s.see("dev: Scale webapp1: awaiting confirmation; nothing was sent.")
        assert s.app.is_running


async def test_quit_asks_about_an_open_confirmation_in_the_background() -> None:
    async with two_swarms(others=["prod"]) as s:
        await s.line("scale webapp1=1")
        await s.asks_on("dev")
        await s.pilot.press("f6", "ctrl+q")
        await s.see("dev: Scale webapp1: awaiting confirmation; nothing was sent.")


@pytest.mark.parametrize(("line", "title"), [("close", "Close?"), ("quit", "Quit?")])
async def test_switching_withdraws_a_prompt_to_quit_or_close(line, title) -> None:
    async with two_swarms(others=["prod"]) as s:
        # GIVEN a prompt that lists the unfinished work
        dev = s.app.workspace
        dev.joining = lambda: ("new-node",)
        await s.line(line)
        await s.see(title)
        # WHEN the user looks at another cluster THEN it is gone, since that work may change
        await s.pilot.press("f6")
        assert dev.prompt_pane.prompt is None
        assert len(s.app.clusters.all) == 2


async def test_same_alarm_in_clusters_with_similar_names_leads_to_the_right_one() -> None:
    async with two_swarms(others=["prod"], dev={"context": "preprod"}) as s:
        prod, preprod = s.app.clusters.all
        prod.parts.alarms.send_test()
        await s.pilot.press("escape", "f6")
        preprod.parts.alarms.send_test()
        await s.pilot.press("exclamation_mark")
        assert s.app.workspace is preprod


async def test_close_declines_questions_and_frees_the_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    # Collecting the whole test run's heap can block the loop for longer than the delay, and frozen objects stay.
    monkeypatch.setattr(heap, "RELEASE_DELAY", 600.0)
    async with two_swarms() as s:
        await s.line("close")
        await s.see("this is the only open cluster")
        # GIVEN a second cluster with a pending question
        await s.open("prod")
        prod = s.app.workspace
        await s.pilot.press("f6")
        answer = asyncio.create_task(YesNo.ask(prod, "Continue?", (), "continue"))
        await s.until(lambda: bool(s.app.clusters.all[1].prompts.deferred), "the question")
        await s.pilot.press("f6")
        # WHEN it is closed THEN that asks first, and declines the question
        await s.line("close")
        await s.see("Close? Nothing was sent")
        await s.pilot.press("y")
        assert await answer is False
        await s.see("closed prod")
        assert "prod" not in s.header
        # and nothing keeps its state alive, even if start-up ends only now
        await s.until(lambda: not s.app.clusters._closing, "the disconnect")
        _finish_startup(s.app.clusters)
        cluster = weakref.ref(prod.cluster)
        del prod, answer
        await s.until(lambda: gc.collect() >= 0 and cluster() is None, "the end of the cluster")


async def test_own_binding_of_the_switch_key_wins() -> None:
    async with two_swarms(others=["prod"], keys={"view.nodes": ["f6"]}) as s:
        await s.pilot.press("f6")
        assert (s.app.workspace.session.id, s.app.workspace.location.view) == ("dev", "nodes")


def test_last_context_option_is_on_screen_and_the_others_open_too() -> None:
    options = parse(["--context", "a", "-c", "b", "--context=c"])
    assert (options.context, options.other_contexts) == ("c", ["a", "b"])
