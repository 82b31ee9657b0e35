"""The app on a fake cluster that the test controls: no engine, no network, no real time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any, cast

from textual import events

from backends.demo.ip_routes import DemoRoutes
from backends.model import Changes, Event, Key, Kind, Link, LinkState, Snapshot
from backends.model.api import Engine, ExecRequest, ExecSession, Interest, Json, LogOptions, RequestStats
from backends.model.load import Load
from backends.model.node_reports import ProcessInfo
from backends.nodes.cluster_api import Nodes, RouteSource
from backends.state.traffic.connections import ConnectionTable
from backends.util.errors import Unreachable
from tests.unit.tui.actions.support import swarm
from tui.actions.keys.input_guard import KeyClock, ScheduledCall
from tui.actions.keys.keymap import Keymap
from tui.actions.line.history import CommandHistory
from tui.actions.registry import actions_for
from tui.app.app import Appearance, DnetApp
from tui.config.settings import AlarmSettings
from tui.text.look.tokens import ColorMode, detect
from tui.views.locations import Location
from tui.views.tables.registry import TABLES
from tui.widgets.frame.session import ContextRow, Session

NOW = 1_700_000_000.0


class SlowTypingClock(KeyClock):
    """A key clock on which one second passes before each key."""

    def __init__(self) -> None:
        self.at = 0.0

    def now(self) -> float:
        return self.at

    def event_time(self, event: events.Event) -> float:
        self.at += 1.0
        return self.at

    def call_later(self, seconds: float, call: Callable[[], None]) -> ScheduledCall:
        return asyncio.get_running_loop().call_soon(call)


class ManualClock(KeyClock):
    """A key clock that only advances when the test calls ``advance``."""

    def __init__(self) -> None:
        self.at = 0.0
        self._due: list[tuple[float, Callable[[], None]]] = []

    def now(self) -> float:
        return self.at

    def event_time(self, event: events.Event) -> float:
        return self.at

    def call_later(self, seconds: float, call: Callable[[], None]) -> ScheduledCall:
        due = (self.at + seconds, call)
        self._due.append(due)
        return SimpleNamespace(cancel=lambda: self._due.remove(due))

    def advance(self, seconds: float) -> None:
        """Advances the clock and runs the calls that are due."""
        self.at += seconds
        for due in [one for one in self._due if one[0] <= self.at]:
            self._due.remove(due)
            due[1]()


@dataclass
class FakeLog:
    """An event log that keeps events in insertion order."""

    entries: list[Event] = field(default_factory=list)

    @property
    def total(self) -> int:
        return len(self.entries)

    def tail(self, count: int) -> Sequence[Event]:
        return self.entries[-count:] if count else ()

    def after(self, total: int) -> Sequence[Event]:
        return self.entries[total:]


class NoEngine:
    """An engine on which every request fails, so only the snapshot has data."""

    endpoint = "nowhere"
    api_version = "1.41"
    helpers = None

    async def list(self, *_: object, **__: object) -> object:
        raise Unreachable("There is no engine in this test.")

    info = call = swarm = inspect = check_access = list

    @asynccontextmanager
    async def logs(self, *_: object):
        yield await self.list()


class FakeCluster:
    """Implements ``Cluster`` with a snapshot that the test replaces."""

    def __init__(self, snapshot: Snapshot) -> None:
        self.snapshot = snapshot
        self.events = FakeLog()
        self.request_stats = RequestStats()
        self.nodes: Nodes | None = None
        self.routes: RouteSource = DemoRoutes(self)
        self.engine = cast(Engine, NoEngine())
        """Nothing may be sent to it."""
        self.inside: Any = NoEngine()
        self.watched: list[Interest] = []
        self.started = self.closed = False
        self.retries = self.refreshes = 0
        self._listeners: list[Callable[[Changes], None]] = []
        self.traffic = ConnectionTable()
        self.past: dict[str, list[Load]] = {}

    def processes(self, container_id: str) -> Sequence[tuple[ProcessInfo, float]]:
        return ()

    def history(self, name: str) -> Sequence[Load]:
        return self.past.get(name, ())

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        self._listeners.append(listener)
        return lambda: self._listeners.remove(listener)

    def change(self, snapshot: Snapshot, changes: Changes) -> None:
        """Replaces the snapshot and notifies the listeners."""
        self.snapshot = snapshot
        for listener in list(self._listeners):
            listener(changes)

    def link(self, **fields: Any) -> None:
        """Updates the state of the link to the engine."""
        link = Link(**{**_fields(self.snapshot.link), **fields})
        self.change(replace(self.snapshot, link=link), Changes(links=True))

    def emit(self, event: Event) -> None:
        """Logs an event and notifies the listeners."""
        self.events.entries.append(event)
        self.change(self.snapshot, Changes(events=1))

    def watch(self, interest: Interest) -> None:
        self.watched.append(interest)

    async def read_storage(self, *_: Any, **__: Any) -> None:
        """The snapshot already has all that is known."""

    async def explain(self, *_: Any, **__: Any) -> dict:
        return {}

    async def start(self) -> None:
        self.started = True

    def retry(self, *, start: bool = False) -> None:
        self.retries += 1

    def refresh(self) -> None:
        self.refreshes += 1

    async def inspect(self, key: Key) -> Json:
        return {"ID": key.id}

    def logs(self, key: Key, options: LogOptions) -> AbstractAsyncContextManager[Any]:
        return NoEngine().logs()

    def stats(self, key: Key) -> AbstractAsyncContextManager[Any]:
        raise NotImplementedError

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        raise NotImplementedError

    def clock(self) -> float:
        return NOW

    def set_diagnoses(self, diagnoses: object) -> None: ...

    async def engine_at(self, node_id: str) -> Engine:
        return self.engine

    async def aclose(self) -> None:
        self.closed = True


def _fields(link: Link) -> dict[str, Any]:
    return {name: getattr(link, name) for name in link.__struct_fields__}


def live(snapshot: Snapshot | None = None) -> Snapshot:
    """A snapshot of a fully listed swarm with a live link."""
    base = snapshot or swarm()
    engine = base.engine
    assert engine is not None
    return replace(
        base,
        taken=NOW,
        link=Link(endpoint="unix:///var/run/docker.sock", state=LinkState.LIVE, since=NOW - 100, fresh=NOW),
        engine=_manager(engine),
        listed=dict.fromkeys(Kind, NOW),
    )


def all_changed(snapshot: Snapshot) -> Changes:
    """Changes that mark every object of a snapshot as new."""
    maps = (snapshot.nodes, snapshot.services, snapshot.tasks, snapshot.containers, snapshot.networks)
    keys = frozenset(obj.key for objects in maps for obj in objects.values())
    return Changes(keys=keys, kinds=frozenset(Kind), links=True)


def _manager(engine: Any) -> Any:
    import msgspec

    return msgspec.structs.replace(
        engine, swarm=msgspec.structs.replace(engine.swarm, control_available=True, managers=1, nodes=2)
    )


class FakeSessionFactory:
    """Creates sessions on fake clusters."""

    def __init__(self) -> None:
        self.sessions: list[Session] = []
        self.history = CommandHistory()
        self.columns: dict[str, list[str]] = {}
        self.alarms = AlarmSettings()
        self.tools_image = ""
        self.dock = False

    def context(self, name: str) -> Session:
        return self._record(Session(cluster=FakeCluster(live()), context=name, clock=lambda: NOW))

    def demo(self, reason: str = "") -> Session:
        session = Session(cluster=FakeCluster(live()), context="demo", demo=True, reason=reason, clock=lambda: NOW)
        return self._record(session)

    def _record(self, session: Session) -> Session:
        self.sessions.append(session)
        return session

    def theme(self, name: str) -> ColorMode:
        return detect({}, theme=name, color="truecolor")

    def contexts(self) -> Sequence[ContextRow]:
        return [ContextRow("default", "unix:///var/run/docker.sock"), ContextRow("prod-eu", "ssh://prod")]


def make_app(
    snapshot: Snapshot | None = None,
    *,
    view: str = "services",
    look: Appearance | None = None,
    demo_if_none: bool = False,
    other_contexts: Sequence[str] = (),
    keys: dict[str, Sequence[str]] | None = None,
    problems: Sequence[str] = (),
    **session: Any,
) -> DnetApp:
    """An app on a fake cluster, or another one, to be run with ``run_test``."""
    cluster = session.pop("cluster", None) or FakeCluster(live() if snapshot is None else snapshot)
    clock = session.pop("clock", lambda: NOW)
    app_session = Session(cluster=cluster, context=session.pop("context", "default"), clock=clock, **session)
    keymap = Keymap(actions_for(TABLES), keys)
    return DnetApp(
        app_session,
        FakeSessionFactory(),
        keymap,
        start=Location(view),
        appearance=look,
        demo_if_none=demo_if_none,
        other_contexts=other_contexts,
        problems=problems,
    )


def cluster_of(app: DnetApp) -> FakeCluster:
    """The app's fake cluster."""
    cluster = app.workspace.session.cluster
    assert isinstance(cluster, FakeCluster)
    return cluster


def screen_text(app: DnetApp) -> str:
    """The screen as rows of text."""
    width, height = app.size
    lines = app.screen._compositor.render_strips()
    rows = ["".join(segment.text for segment in strip) for strip in lines[:height]]
    return "\n".join(row[:width].rstrip() for row in rows)
