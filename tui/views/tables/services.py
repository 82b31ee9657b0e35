"""Defines the table that lists the services."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import Changes, Key, Kind, Mode, Service, Snapshot
from backends.state.data import uses
from backends.state.deploy_tools import managed_by, managed_text
from backends.state.known_causes import service_cause
from backends.state.relations import relations
from backends.state.severity import severity
from backends.util.wording import count_of, short_image
from tui.text.ago import stamp
from tui.text.span import Line
from tui.text.symbols import health_state
from tui.views.details.service import health, service_detail
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.cells import age_column, image_column, labels_text, name_column, state_column, text_column
from tui.views.tables.groups import stack_key
from tui.views.tables.load import load_measures, metric_columns
from tui.views.tables.spec import ByStack, Column, Record, TableSpec

MODES = {
    Mode.REPLICATED: "replicated",
    Mode.GLOBAL: "global",
    Mode.REPLICATED_JOB: "job",
    Mode.GLOBAL_JOB: "global job",
}


def _services(snapshot: Snapshot, location: Location) -> Iterable[Service]:
    scope = location.scope[-1] if location.scope else None
    if scope is None:
        return snapshot.services.values()
    related = relations(snapshot)
    if scope.kind is Kind.STACK:
        return related.services_of_stack(scope.id)
    if scope.kind is Kind.NODE:
        ids = {t.service_id for t in related.tasks_on(scope.id) if not t.is_over}
        return [snapshot.services[i] for i in ids if i in snapshot.services]
    return related.users(scope).services


def _row(snapshot: Snapshot, location: Location, key: Key) -> Service | None:
    service = snapshot.services.get(key.id)
    if service is None or (location.scope and not any(s.id == service.id for s in _services(snapshot, location))):
        return None
    return service


def affected_services(snapshot: Snapshot, location: Location, changes: Changes) -> set[Key] | None:
    """Returns the keys of the service rows to rebuild after ``changes``, or ``None`` for all rows.

    These are the changed services and the services of changed tasks. A node change affects all rows.
    """
    keys: set[Key] = set()
    for key in changes.keys:
        if key.kind is Kind.SERVICE:
            keys.add(key)
        elif key.kind is Kind.TASK:
            task = snapshot.tasks.get(key.id)
            if task is not None:
                keys.add(Key(Kind.SERVICE, task.service_id))
        elif key.kind is Kind.VOLUME and key not in location.scope:
            keys.update(service.key for service in uses.SERVICES.of(snapshot, key.id.partition("/")[2]))
        elif key.kind is Kind.NODE or key in location.scope:
            return None
    return keys


def _replicas(service: Service, ctx: RenderContext) -> Line:
    """Formats a service's running and desired replicas, such as ``3/4``; highlighted if some are missing."""
    h = health(service, ctx)
    style = severity(h.state)
    highlight = style in ("err", "warn") and h.running < h.desired
    return ((h.ready, f"{style} bold" if highlight else "muted" if h.state == "stopped" else ""),)


def _state(service: Service, ctx: RenderContext) -> Line:
    """Formats a service's state or, once the tasks of an update are known, its progress: ``◐ 3 of 8 updated``."""
    h = health(service, ctx)
    if h.state != "updating" or not h.slots:
        return health_state(h.state)
    return health_state(h.state, count_of(h.updated, h.desired, "rolled back" if service.is_rolled_back else "updated"))


def _ports(service: Service, ctx: RenderContext) -> Line:
    """Formats a service's published ports, such as ``80 443``. Host-mode ports are followed by ``host``."""
    out: list[tuple[str, str]] = []
    for port in sorted(service.ports, key=lambda p: (p.mode, p.published or p.target)):
        text = str(port.published or "auto") + ("" if port.protocol == "tcp" else f"/{port.protocol}")
        out.append(((" " if out else "") + text, ""))
        if port.mode == "host":
            out.append((" host", "muted"))
    return tuple(out)


def _lowest_port(service: Service, ctx: RenderContext) -> int:
    return min((port.published or 65536 for port in service.ports), default=70000)


def _tag(service: Service, ctx: RenderContext) -> str:
    """Returns the image's tag, or else its name, which says more than ``latest`` does."""
    name = short_image(service.image).rpartition("/")[2]
    return name if name.endswith(":latest") else name.rpartition(":")[2]


def _ready(services: Iterable[Service], ctx: RenderContext) -> str:
    counts = [h for service in services if (h := health(service, ctx)).state != "complete"]
    return f"{sum(h.shown[0] - h.lost for h in counts)}/{sum(h.shown[1] for h in counts)}"


def _networks(service: Service, ctx: RenderContext) -> str:
    return ", ".join(n.name for n in relations(ctx.snapshot).networks_of(service))


def _missing(service: Service, ctx: RenderContext) -> tuple[int, int]:
    h = health(service, ctx)
    return (h.running - h.desired, h.desired)


def _fault(service: Service, ctx: RenderContext) -> bool:
    return severity(health(service, ctx).state) in ("err", "warn")


def _haystack(s: Service, ctx: RenderContext) -> str:
    return f"{s.name}\n{s.image}\n{s.mode.value}\n{health(s, ctx).state}\n{s.id[:12]}"


_FIELDS = {
    "id name mode image ports[published target protocol mode] networks stack created updated labels": "",
    "running wanted": "Numbers of replicas that are up, and that should be",
    "replicas": "As in `docker service ls`, such as `2/1`. It includes tasks that are stopping or on a down node",
    "state": (
        "`healthy`, `starting`, `updating`, `degraded`, `pending`, `failing`, `stuck`, `stopped`, `running` (a job), "
        "`complete`, or `displaced` if its tasks were read and show that it left its data"
    ),
    "reason error": "Why it is in that state, and the latest task error",
    "why": "The cause as `why` states it; empty if over 20 services have problems",
    "update": "The state of the last rolling update",
    "managed_by": "The [tool that deploys it](../platforms.md), such as `CapRover` or `probably Dokploy`; or empty",
}


def _record(s: Service, ctx: RenderContext) -> Record:
    """Returns a service as a JSON record. Its ``state`` is the word shown in the list, such as ``failing``."""
    h = health(s, ctx)
    return {
        "id": s.id,
        "name": s.name,
        "mode": s.mode.value,
        "running": h.running,
        "wanted": h.desired,
        "replicas": h.replicas,
        "state": h.state,
        "reason": h.reason,
        "error": h.error,
        "why": service_cause(ctx.snapshot, s.id, ctx.now),
        "image": s.image,
        "ports": [
            {"published": p.published, "target": p.target, "protocol": p.protocol, "mode": p.mode} for p in s.ports
        ],
        "networks": [n.name for n in relations(ctx.snapshot).networks_of(s)],
        "stack": s.stack,
        "managed_by": managed_text(s, ctx.snapshot),
        "update": s.update.state if s.update else "",
        "created": stamp(s.created),
        "updated": stamp(s.updated),
        "labels": dict(s.labels),
    }


def _managed(s: Service, ctx: RenderContext) -> str:
    return managed_text(s, ctx.snapshot)


def _managed_briefly(s: Service, ctx: RenderContext) -> str:
    managed = managed_by(s, ctx.snapshot)
    if managed is None:
        return ""
    return managed.tool.name if managed.is_certain else f"{managed.tool.name}?"


_TAG = text_column("image", "TAG", 13, _tag, drop_order=6)
_COLUMNS: tuple[Column[Service], ...] = (
    name_column("name", "NAME", 22, lambda r, ctx: r.name, narrow=17),
    text_column("mode", "MODE", 10, lambda r, ctx: MODES[r.mode], "muted", drop_order=2, sort_key="O"),
    Column(
        "replicas",
        "READY",
        7,
        _replicas,
        _missing,
        text=lambda r, ctx: health(r, ctx).ready,
        align="r",
        keep=True,
        sort_key="C",
    ),
    state_column(14, _state, lambda r, ctx: health(r, ctx).state),
    *metric_columns(lambda r: r.key, shown=2, drop_order=0),
    image_column(24, lambda r: r.image, drop_order=6, narrow=17, sort_key="I", brief=_TAG),
    Column("ports", "PORTS", 10, _ports, _lowest_port, keep=True, sort_key="P", narrow=9, yields=True),
    text_column("networks", "NETWORKS", 26, _networks, "muted", wide=True, sort_key="W", truncate="m"),
    age_column("updated", "UPDATED", 7, lambda r: r.updated, wide=True, sort_key="U"),
    text_column("stack", "STACK", 12, lambda r, ctx: r.stack, "muted", wide=True, sort_key="Z", truncate="m"),
    text_column("managed", "MANAGED BY", 10, _managed_briefly, "muted", drop_order=7, if_filled=True),
    age_column("age", "AGE", 4, lambda r: r.created, drop_order=1, sort_key="B"),
)

SERVICES: TableSpec[Service] = TableSpec(
    id="services",
    title="Services",
    kind=Kind.SERVICE,
    rows=_services,
    row=_row,
    affected=affected_services,
    depends=frozenset({Kind.TASK, Kind.NODE, Kind.VOLUME}),
    columns=_COLUMNS,
    order=("name",),
    by_stack=ByStack(
        lambda r, ctx: stack_key(r.stack),
        lambda r, ctx: health(r, ctx).state,
        ready=_ready,
    ),
    measures=load_measures(lambda r: r.key),
    filters={
        "name": lambda r, ctx: r.name,
        "state": lambda r, ctx: health(r, ctx).state,
        "mode": lambda r, ctx: r.mode.value,
        "image": lambda r, ctx: r.image,
        "stack": lambda r, ctx: r.stack,
        "managed": _managed,
        "network": _networks,
        "alias": lambda r, ctx: " ".join(alias for network in r.networks for alias in network.aliases),
        "port": lambda r, ctx: " ".join(str(p.published) for p in r.ports),
        "address": lambda r, ctx: " ".join(v.address.partition("/")[0] for v in r.virtual_ips),
        "label": lambda r, ctx: labels_text(r.labels),
        "id": lambda r, ctx: r.id,
    },
    haystack=_haystack,
    in_haystack=("name", "state", "image"),
    fault=_fault,
    record=_record,
    fields=_FIELDS,
    cli_columns="id name mode replicas state updated+ image networks+ ports reason+ managed_by+",
    detail=lambda r, ctx, cells: service_detail(r, ctx, cells),
    detail_rows=4,
    empty=("No services in this swarm yet.", "Press n to create one, like docker service create."),
    needs=frozenset({Kind.SERVICE}),
)
