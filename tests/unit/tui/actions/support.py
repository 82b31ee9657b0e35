"""A small swarm and a fake UI that records its calls."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Any, cast

from backends.model import (
    STACK_LABEL,
    Attachment,
    Config,
    Container,
    EngineInfo,
    Image,
    Key,
    Kind,
    ManagerStatus,
    Network,
    Node,
    Service,
    Snapshot,
    Stack,
    SwarmMembership,
    Task,
    Volume,
)
from backends.model.api import ExecRequest, RequestStats
from backends.nodes.cluster_api import Cluster
from backends.util.time_input import parse_time
from tui.actions.exec_targets import ExecTarget
from tui.actions.spec import ActionContext
from tui.forms.registry import form
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.spec import Column, TableSpec

SERVICE = "com.docker.swarm.service.id"
TASK = "com.docker.swarm.task.id"
MANAGER, WORKER = "node-manager-id", "node-worker-id"


def by_id[T](*things: T) -> Mapping[str, T]:
    return MappingProxyType({cast(Any, thing).id: thing for thing in things})


def container(ident: str, name: str, task: str = "", service: str = "", **more: Any) -> Container:
    labels = {SERVICE: service, TASK: task} if service else {}
    return Container(
        id=ident,
        name=name,
        node_id=more.pop("node_id", MANAGER),
        labels=labels,
        state=more.pop("state", "running"),
        **more,
    )


def task(ident: str, slot: int, state: str = "running", node: str = MANAGER, **more: Any) -> Task:
    return Task(id=ident, service_id="svc-web", slot=slot, node_id=node, state=state, **more)


def swarm(worker: str = "down") -> Snapshot:
    """Service ``web`` runs as slot 1 here and slot 2 on ``worker-1``; slot 3 failed. ``db`` runs on the worker."""
    return Snapshot(
        engine=EngineInfo(id="engine", name="manager-1", swarm=SwarmMembership(node_id=MANAGER, state="active")),
        nodes=by_id(
            Node(id=MANAGER, hostname="manager-1", role="manager", state="ready", manager=ManagerStatus(leader=True)),
            Node(id=WORKER, hostname="worker-1", state=worker),
        ),
        services=by_id(
            Service(
                id="svc-web",
                name="web",
                image="shop/web:1",
                running=2,
                desired=3,
                has_counts=True,
                labels={STACK_LABEL: "shop", "tier": "front"},
            ),
            Service(id="svc-db", name="db", image="mysql:5.5", running=1, desired=1, has_counts=True),
        ),
        tasks=by_id(
            task("task-web-1", 1, container_id="ctr-web-1", created=10.0),
            task("task-web-1-old", 1, "failed", container_id="ctr-gone", created=5.0, since=6.0, error="exit 1"),
            task("task-web-2", 2, node=WORKER, container_id="ctr-web-2", created=10.0),
            task("task-web-3", 3, "pending", node="", error="no suitable node", created=11.0),
            Task(id="task-db-1", service_id="svc-db", slot=1, node_id=WORKER, state="running", container_id="ctr-db"),
        ),
        containers=by_id(
            container("ctr-web-1", "web.1.abc", "task-web-1", "svc-web", networks=(Attachment(network="front"),)),
            container("ctr-plain", "nginx", image="nginx:1.27"),
            container("ctr-stopped", "old", state="exited"),
        ),
        networks=by_id(Network(id="net-front", name="front", driver="overlay", scope="swarm")),
        volumes=by_id(Volume(name="data", node_id=MANAGER)),
        images=by_id(Image(image_id="sha256:0123456789abcdef", node_id=MANAGER, tags=("nginx:1.27",))),
        configs=by_id(Config(id="cfg-ini", name="php.ini")),
        stacks=by_id(Stack(name="shop", services=("svc-web",))),
        listed=MappingProxyType({Kind.TASK: 1.0}),
    )


class _Cluster:
    nodes = None
    request_stats = RequestStats(requests=1234, bytes=3_100_000, by_path={"/services": 40, "/tasks": 2})


@dataclass
class FakeUi:
    """Implements ``Ui`` and records all calls in order."""

    location: Location = field(default_factory=lambda: Location("services"))
    readonly: bool | str = False
    is_replay: bool = False
    on_detail: bool = False
    stack_scope: str = ""
    calls: list[tuple[Any, ...]] = field(default_factory=list)

    @property
    def cluster(self) -> Cluster:
        return cast(Cluster, _Cluster())

    def resolve_time(self, text: str) -> float | None:
        return parse_time(text, 1_700_000_000.0)

    def is_edit_form(self, name: str) -> bool:
        return form(name).edits

    def go(self, location: Location, *, replace: bool = False) -> None:
        self.calls.append(("go", location, replace))

    def back(self) -> None:
        self.calls.append(("back",))

    def history(self, step: int) -> None:
        self.calls.append(("history", step))

    def show_message(self, text: str, *, bad: bool = False) -> None:
        self.calls.append(("message", text, bad))

    def copy(self, text: str, what: str, *, command: bool = False) -> None:
        self.calls.append(("copy", text, what))

    def run_shell(self, key: Key, request: ExecRequest, *, one_off: bool = False) -> None:
        self.calls.append(("one-off" if one_off else "shell", key, request))

    def choose_replica(self, key: Key, choice: Sequence[ExecTarget], request: ExecRequest) -> None:
        self.calls.append(("choose", key, tuple(choice)))

    def edit_command(self, text: str) -> None:
        self.calls.append(("command", text))

    def change(self, *lines: str, targets: Sequence[Key], typed: str = "", dry: bool = False) -> None:
        self.calls.append(("change", lines, typed, dry, tuple(targets)))

    def prompt(self, what: str, *keys: Key, label: str = "") -> None:
        self.calls.append(("prompt", what, *keys))

    def edit_filter(self) -> None:
        self.calls.append(("filter",))

    def call(self, name: str, *arguments: str) -> None:
        self.calls.append(("call", name, *arguments))


def on(
    *targets: Key, view: str = "services", snapshot: Snapshot | None = None, ui: FakeUi | None = None, **more: Any
) -> ActionContext:
    """A context in a view with rows under the cursor."""
    arguments = more.pop("arguments", ())
    location = Location(view, **more)
    return ActionContext(ui or FakeUi(location), snapshot or swarm(), location, targets, arguments)


WEB = Key(Kind.SERVICE, "svc-web")
DB = Key(Kind.SERVICE, "svc-db")


def services_table() -> TableSpec[Service]:
    """A small list of services."""
    return TableSpec(
        id="services",
        title="Services",
        kind=Kind.SERVICE,
        rows=lambda snapshot, location: snapshot.services.values(),
        key=lambda row: row.key,
        columns=(
            Column("name", "NAME", 22, lambda row, ctx: row.name, sort=lambda row, ctx: row.name, sort_key="N"),
            Column("image", "IMAGE", 24, lambda row, ctx: ((row.image, "muted"),)),
            Column(
                "replicas",
                "REPLICAS",
                8,
                lambda row, ctx: f"{row.running}/{row.desired}",
                sort=lambda row, ctx: row.running,
                sort_key="C",
                descending=True,
            ),
            Column("age", "AGE", 4, lambda row, ctx: "12s"),
        ),
        filters={"state": lambda row, ctx: "failing" if row.running < row.desired else "healthy"},
    )


def render_context(snapshot: Snapshot | None = None) -> RenderContext:
    return RenderContext(snapshot or swarm(), 1000.0)
