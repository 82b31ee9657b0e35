"""``python -m screenshots.make [NAME …]``: saves each screen as SVG and, if DejaVu is installed, as PNG.

The demo cluster is frozen at 14:32:07, so ages and metrics are reproducible. What still varies: measured durations,
traffic counts, and the order of events that several nodes report at the same instant.
"""

from __future__ import annotations

import asyncio
import os
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

os.environ["TZ"] = "UTC"
time.tzset()

from backends.demo.ip_routes import DemoRoutes  # noqa: E402
from backends.demo.joining import FakeHostConnector  # noqa: E402
from backends.demo.launch import DemoCluster, DemoTransport  # noqa: E402
from backends.demo.metrics import FakeCollector, load_report  # noqa: E402
from backends.demo.world import World  # noqa: E402
from backends.engine.client import SdkEngine  # noqa: E402 - the time zone must be set first
from backends.model.api import ExecSession  # noqa: E402
from backends.model.node_reports import LoadReport  # noqa: E402
from backends.state.data.problems import with_data  # noqa: E402
from backends.state.feed.clock import SystemClock  # noqa: E402
from screenshots.cells import fonts, save_png  # noqa: E402
from tests.fake import ThreadedFakeServer  # noqa: E402
from tui.actions.keys.keymap import Keymap  # noqa: E402
from tui.actions.line.history import CommandHistory  # noqa: E402
from tui.actions.registry import ACTIONS  # noqa: E402
from tui.app.app import Appearance, DnetApp  # noqa: E402
from tui.config.settings import AlarmSettings  # noqa: E402
from tui.text.look.tokens import ColorMode, Depth  # noqa: E402
from tui.views.locations import Location  # noqa: E402
from tui.widgets.frame.session import ContextRow, Session  # noqa: E402

HERE = Path(__file__).parent
SCENE = "night"
DARK = ColorMode()


@dataclass(frozen=True, slots=True)
class Shot:
    """A screenshot: its view, its size, and the keys pressed before it is taken."""

    name: str
    view: str
    keys: tuple[str, ...] = ()
    size: tuple[int, int] = (160, 48)
    choice: ColorMode = DARK
    ascii: bool = False
    contexts: tuple[str, ...] = ("demo",)
    without_ssh: tuple[str, ...] | None = None


def select(name: str) -> tuple[str, ...]:
    """Returns the keys that find a row with the filter, and then show the whole list again."""
    return ("slash", *name, "enter", "escape")


SMALL = (80, 24)
#: A new service with a port that is already published.
FILLED = (
    *("n", *"hshar/webapp:latest", "tab", *"webapp2", "tab", "3", "tab", *"myoverlaynetwork", "tab"),
    *(*"8001:80",),
)
#: Traces from webapp1 to the first suggested target, its database.
TRACED = ("slash", *"webapp1", "enter", "T", "enter")
#: Opens a log and a shell in the dock.
DOCKED = (*select("shop_api"), "underscore", "colon", *"exec webapp1", "enter", *"env", "enter")
#: Selects a service with a long name.
BILLING = select("production_subscription")
#: Texts that a page shows while it is loading.
BUSY = ("testing each hop", "checking ", "querying ", "waiting for the engine", "contacting ", "loading ", "diagnosing")
SHOTS: tuple[Shot, ...] = (
    Shot("overview-160x48", "overview"),
    Shot("overview-80x24", "overview", size=SMALL),
    Shot("overview-160x48-light", "overview", choice=ColorMode(dark=False)),
    Shot("services-160x48", "services", select("shop_worker")),
    Shot("services-120x36", "services", select("shop_worker"), (120, 36)),
    Shot("services-80x24", "services", select("shop_worker"), SMALL),
    Shot("services-160x48-nocolor-ascii", "services", select("shop_worker"), choice=ColorMode(Depth.MONO), ascii=True),
    Shot("tasks-160x48", "services", ("slash", *"shop_worker", "enter", "enter")),
    Shot("nodes-160x48", "nodes", select("worker-1")),
    Shot("networks-160x48", "networks", select("myoverlaynetwork")),
    Shot("containers-160x48", "containers", select("shop_web")),
    Shot("top-160x48", "top"),
    Shot("traffic-160x48", "traffic"),
    Shot("trace-160x48", "services", TRACED),
    Shot("routes-160x48", "routes"),
    Shot("trace-url-160x48", "services", ("colon", *"trace https://metrics.example.com/", "enter")),
    Shot("names-160x48", "services", ("slash", *"shop_web", "enter", "colon", *"names", "enter")),
    Shot("doctor-160x48", "services", ("colon", *"doctor", "enter")),
    Shot("stacks-160x48", "stacks", select("^shop$")),
    Shot("volumes-160x48", "volumes", select("state=left")),
    Shot("revisions-80x24", "stacks", (*select("^shop$"), "ctrl+l"), SMALL),
    Shot("topology-160x48", "topology"),
    Shot("events-80x24", "events", size=SMALL),
    Shot("menu-80x24", "services", (*BILLING, "ctrl+p"), SMALL),
    Shot("environment-80x24", "services", (*BILLING, "ctrl+p", *"env", "enter", "4", *"debug"), SMALL),
    Shot("rollback-80x24", "services", (*select("shop_api"), "ctrl+l"), SMALL),
    Shot("interfaces-80x24", "services", ("colon", *"interfaces shop_web", "enter"), SMALL),
    Shot("join-80x24", "nodes", ("n",), SMALL),
    Shot("why-80x24", "services", (*select("shop_worker"), "w"), SMALL),
    Shot("timeline-160x48", "timeline", select("kind=node-rebooted"), without_ssh=()),
    Shot("replay-80x24", "overview", ("colon", *"at 03:12:40", "enter"), SMALL),
    Shot("logs-160x48", "services", ("slash", *"shop_api", "enter", "l")),
    Shot("dock-160x48", "services", DOCKED),
    Shot("yaml-160x48", "services", ("slash", *"shop_api", "enter", "y", "slash", *"pool")),
    Shot("help-160x48", "services", ("question_mark",)),
    Shot("command-80x24", "services", ("colon", *"net"), SMALL),
    Shot("service-form-80x24", "services", FILLED, SMALL),
    Shot("service-edit-160x48", "services", ("slash", *"webapp1", "enter", "e")),
    Shot("network-form-160x48", "networks", ("n", *"shop_cache", "tab", *"overlay", "tab", *"10.0.9.0/24")),
    Shot("plan-drain-160x48", "nodes", (*select("worker-1"), "a", "down", "enter")),
    Shot("plan-drain-80x24", "nodes", (*select("worker-1"), "a", "down", "enter"), SMALL),
    Shot("drain-80x24", "nodes", (*select("worker-1"), "a", "enter"), SMALL),
    Shot("rollout-160x48", "rollouts", ("enter",)),
    Shot("prune-80x24", "networks", ("colon", *"prune", "enter"), SMALL),
    Shot("tokens-80x24", "nodes", ("colon", *"swarm", "enter"), SMALL),
    Shot("clusters-80x24", "services", (*select("shop_web"), "r"), SMALL, contexts=("staging", "prod")),
    Shot("reach-80x24", "nodes", ("A",), SMALL, without_ssh=("worker-1", "worker-2", "worker-3")),
    Shot("info-160x48", "info"),
    Shot("drivers-160x48", "drivers"),
)


class Contexts:
    """Opens every docker context on the demo cluster."""

    def __init__(self, open_session: Callable[[str], Session], dock: bool) -> None:
        self._open = open_session
        self.history = CommandHistory()
        self.alarms = AlarmSettings()
        self.tools_image, self.dock = "", dock
        self.columns: dict[str, tuple[str, ...]] = {}

    def context(self, name: str) -> Session:
        return self._open(name)

    def demo(self, reason: str = "") -> Session:
        raise LookupError("demo")

    def contexts(self) -> Sequence[ContextRow]:
        return ()

    def theme(self, name: str) -> ColorMode:
        return ColorMode()


class SteadyCollector(FakeCollector):
    """Sends the same samples in every run, all at once. Later ones repeat the last time, and so are ignored."""

    SAMPLES, _sent = 14, 0

    async def read(self) -> bytes:
        if self._sent < self.SAMPLES and self._request.load:
            self._round = 0  # the first round has no pause
        return await super().read()

    def _load(self, world: World) -> LoadReport:
        self._sent = min(self._sent + 1, self.SAMPLES)
        return load_report(world, self._node_id, 2.0 * self._sent, self._request.load, self._cpu_times)


class SharedTransport(DemoTransport):
    """Connects to a demo server that all screenshots share."""

    def __init__(self, server: ThreadedFakeServer) -> None:
        super().__init__(SCENE)
        self._server = server

    def program(self, node_id: str, command: str) -> ExecSession:
        program = super().program(node_id, command)
        return SteadyCollector(program._server, node_id) if isinstance(program, FakeCollector) else program

    async def close(self) -> None:
        """Leaves the server running."""


class FrozenClock(SystemClock):
    """A fixed wall clock. Timeouts use the monotonic clock and still expire."""

    def __init__(self, now: float) -> None:
        self.now = now

    def time(self) -> float:
        return self.now


async def take(shot: Shot, server: ThreadedFakeServer, now: float) -> None:
    engine = lambda transport: SdkEngine(transport, clock=lambda: now)  # noqa: E731

    def session(name: str) -> Session:
        transport = SharedTransport(server)
        cluster = DemoCluster(
            transport, engine, without_ssh=shot.without_ssh, routes=DemoRoutes, clock=FrozenClock(now)
        )
        return Session(
            cluster=cluster,
            context=name,
            endpoint="the built-in demo",
            demo=name == "demo",
            mark="production" if name == "prod" else "",
            clock=cluster.clock,
            open_recording=transport.open_recording,
            host_connector=lambda: FakeHostConnector(cluster),
        )

    *others, first = shot.contexts
    app = DnetApp(
        shown := session(first),
        Contexts(session, shot.name.startswith("dock")),
        Keymap(ACTIONS),
        start=Location(shot.view),
        appearance=Appearance(choice=shot.choice, ascii=shot.ascii),
        other_contexts=others,
    )
    async with app.run_test(size=shot.size) as pilot:
        await _settle(app, pilot)
        # The cluster reads this by itself, but on a timer that a screenshot may or may not outlast.
        writers = [service.id for service in with_data(shown.cluster.snapshot)]
        await shown.cluster.read_storage(shown.cluster.snapshot.nodes, writers, connects=False)
        for key in shot.keys:
            await pilot.press(key)
        await _settle(app, pilot)
        app.save_screenshot(f"{shot.name}.svg", path=str(HERE))
        if fonts() is not None:
            save_png(app.screen._compositor.render_strips(), shot.size, HERE / f"{shot.name}.png")
    print(shot.name, flush=True)


async def _settle(app: DnetApp, pilot: object) -> None:
    """Waits until the screen has loaded and has stopped changing."""
    last, since = "", time.monotonic()
    pause = 1.6 if app.clusters.current.nav.location.view == "overview" else 0.6  # its past incidents come later
    deadline = since + 60
    while time.monotonic() < deadline:
        await asyncio.sleep(0.1)
        seen = "\n".join(str(strip.text) for strip in app.screen._compositor.render_strips())
        if seen != last:
            last, since = seen, time.monotonic()
        elif time.monotonic() - since > pause and not any(word in seen.lower() for word in BUSY):
            return
    sys.exit(f"the screen is still loading or changing after 60 s:\n{last}")


async def main(names: Sequence[str]) -> None:
    """Takes the named screenshots, or all."""
    unknown = set(names) - {shot.name for shot in SHOTS}
    if unknown:
        sys.exit(f"no screenshot {', '.join(sorted(unknown))}; there are {', '.join(shot.name for shot in SHOTS)}")
    server = ThreadedFakeServer(SCENE).start()
    try:
        now = server.call(lambda fake: fake.world.now())
        for shot in SHOTS:
            if not names or shot.name in names:
                await take(shot, server, now)
    finally:
        server.stop()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:]))
