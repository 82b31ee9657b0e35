"""Detail view of a stack: its services, other objects, and changes since it was deployed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

from backends.model import Service, Snapshot, Stack
from backends.model.service import IMAGE_LABEL
from backends.state.findings import shown_health
from backends.state.known_causes import service_cause
from backends.state.relations import relations
from backends.state.service_health import ServiceHealth
from backends.util.quoting import command_line
from backends.util.wording import count_of, image_change, listing, short_image
from tui.text.ago import age, ago
from tui.text.span import Line, line, muted
from tui.text.symbols import health_state, state
from tui.views.details.network.network import used_line
from tui.views.details.project import managers_text
from tui.views.details.sheet import NONE, Sheet, one_row, spaced, tally
from tui.views.details.stack.revisions import add_drift, current_revision, drift_line, revision_line
from tui.views.render import Detail, RenderContext


def stack_services(stack: Stack, snapshot: Snapshot) -> tuple[Service, ...]:
    """Returns a stack's services, sorted by name."""
    return relations(snapshot).services_of_stack(stack.name)


def stack_healths(stack: Stack, ctx: RenderContext) -> list[ServiceHealth]:
    health = shown_health(ctx.snapshot, ctx.now)
    return [health[s.id] for s in stack_services(stack, ctx.snapshot) if s.id in health]


def stack_state_counts(stack: Stack, ctx: RenderContext) -> Mapping[str, int]:
    return Counter(h.state for h in stack_healths(stack, ctx))


def is_stopped(counts: Mapping[str, int]) -> bool:
    """Returns whether all of a stack's services are stopped, ignoring completed jobs.

    ``counts`` maps each state to the number of services in that state.
    """
    return counts.keys() - {"complete"} == {"stopped"}


def stack_state_line(stack: Stack, ctx: RenderContext) -> Line:
    """Formats a stack's state: ``● healthy``, or counts of its unhealthy services: ``✗ 1 failing  ◐ 1 updating``."""
    counts = stack_state_counts(stack, ctx)
    if not counts:
        return state("none", "no services")
    if is_stopped(counts):
        return health_state("stopped")
    quiet = {"healthy", "complete", "running"}
    if set(counts) <= quiet:
        status = min(counts, key=lambda w: (w != "healthy", w))
        return health_state(status)
    return tally({w: n for w, n in counts.items() if w not in quiet})


def stack_tasks(stack: Stack, ctx: RenderContext, *, as_docker: bool = False) -> tuple[int, int]:
    """Adds up the replica counts of the stack's services, except for those that are complete."""
    counts = [h for h in stack_healths(stack, ctx) if h.state != "complete"]
    return sum(h.shown[0] - (0 if as_docker else h.lost) for h in counts), sum(h.shown[1] for h in counts)


def stack_detail(stack: Stack, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    """Builds a stack's detail pane, or the longer full-screen view if ``full`` is set."""
    snapshot = ctx.snapshot
    sheet = Sheet(ctx, cells, full=full)
    running, desired = stack_tasks(stack, ctx)
    services = stack_services(stack, snapshot)
    sheet.fact("state", stack_state_line(stack, ctx))
    tasks = "task running" if max(running, desired) == 1 else "tasks running"
    sheet.fact("services", f"{len(services)}, with {count_of(running, desired, tasks)}")
    sheet.fact("managed by", managers_text(services, snapshot))
    sheet.fact("created", ago(stack.created, ctx.now))
    current = current_revision(stack, ctx)
    sheet.fact("revision", revision_line(current, ctx))
    if current.drift is not None and not (current.drift.by_hand or current.drift.rolled_back or current.drift.problem):
        sheet.fact("drift", drift_line(current.drift))
    health = shown_health(snapshot, ctx.now)
    if services:
        rows = [_service_row(s, health.get(s.id), stack.name) for s in services]
        sheet.grid(("Services", "replicas", "state", "image"), rows, aligns="lrll", cuts="m  l")
    for service in services:
        h = health.get(service.id)
        if h is not None and h.severity in ("err", "warn"):
            sheet.head(_short(service.name, stack.name))
            sheet.verbatim(service_cause(snapshot, service.id, ctx.now), "bold")
            sheet.text(h.reason)
            if h.error and h.error not in h.reason:
                sheet.verbatim(h.error, "err" if h.severity == "err" else "")
    add_drift(sheet, current)
    _resources(sheet, stack)
    if not current.number:
        _changed_images(sheet, services, stack.name)
    return sheet.detail(stack.name, _compact(stack, ctx, cells), command_line("docker stack services", stack.name))


def _short(name: str, stack: str) -> str:
    return name.removeprefix(f"{stack}_")


def _service_row(service: Service, h: ServiceHealth | None, stack: str) -> tuple[Line | str, ...]:
    replicas, status = (h.ready, health_state(h.state)) if h is not None else ("", ())
    return (_short(service.name, stack), replicas, status, muted(short_image(service.image)))


def _resources(sheet: Sheet, stack: Stack) -> None:
    ctx = sheet.ctx
    snapshot = ctx.snapshot
    related = relations(snapshot)
    rows: list[tuple[Line | str, ...]] = []

    def add(kind: str, name: str, users: Iterable[Service], remark: Line) -> None:
        used_by = listing([_short(user.name, stack.name) for user in users], max_items=4)
        rows.append((muted(kind), _short(name, stack.name), used_by or (("unused", "warn"),), remark))

    networks = {i: snapshot.networks[i] for i in stack.networks if i in snapshot.networks}
    for service in stack_services(stack, snapshot):
        networks |= {n.id: n for n in related.networks_of(service) if not n.ingress}
    for network in sorted(networks.values(), key=lambda n: (n.stack != stack.name, n.name)):
        own = network.stack == stack.name
        of = f"from stack {network.stack}" if network.stack else "external"
        remark = used_line(related.addresses(network)) if own else ((of, "muted"),)
        add("network" if own else "", network.name, related.services_on(network), remark)
    for ids, source in ((stack.configs, snapshot.configs), (stack.secrets, snapshot.secrets)):
        for item in (source[id] for id in ids if id in source):
            add(item.key.kind.value, item.name, related.users(item.key).services, muted(age(item.created, ctx.now)))
    volumes: dict[str, list[Service]] = {}
    for service in stack_services(stack, snapshot):
        for mount in service.mounts:
            if mount.type == "volume" and mount.source:
                volumes.setdefault(mount.source, []).append(service)
    for name, users in sorted(volumes.items()):
        add("volume", name, users, muted("separate per node"))
    if rows:
        sheet.grid(("Resources", "name", "used by", "note"), rows, cuts=" mm")


def _changed_images(sheet: Sheet, services: tuple[Service, ...], stack: str) -> None:
    """Adds a section that lists the services whose image has changed since the stack was deployed.

    This is for stacks whose last deploy was not saved by dnet-tui. For these, the image is the only setting whose
    deployed value is still known: ``docker stack deploy`` stores it in a service label.
    """
    rows = [
        line(_short(service.name, stack), ("   image ", "muted"), image_change(deployed, service.image))
        for service in services
        if (deployed := service.labels.get(IMAGE_LABEL)) and deployed != short_image(service.image)
    ]
    sheet.section("Changed since deployment", *rows, right="deployed vs. current image", hang=2)


def _compact(stack: Stack, ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    running, desired = stack_tasks(stack, ctx)
    health = shown_health(ctx.snapshot, ctx.now)
    services = stack_services(stack, ctx.snapshot)
    names = [line(_short(s.name, stack.name), (f" {health[s.id].ready}", "muted")) for s in services if s.id in health]
    bad = [s.id for s in services if s.id in health and health[s.id].severity in ("err", "warn")]
    networks = [ctx.snapshot.networks[i].name for i in stack.networks if i in ctx.snapshot.networks]
    current = current_revision(stack, ctx)
    rows = [
        one_row("state", stack_state_line(stack, ctx)),
        *(one_row("", service_cause(ctx.snapshot, id, ctx.now) or health[id].reason) for id in bad[:1]),
        *([one_row("revision", revision)] if (revision := revision_line(current, ctx)) else []),
        *([one_row("drift", drift_line(current.drift))] if current.drift else []),
        *([one_row("managed", f"by {tools}")] if (tools := managers_text(services, ctx.snapshot)) else []),
        one_row("tasks", count_of(running, desired, "running")),
        one_row("services", spaced(*names)),
        one_row("networks", listing(networks, max_items=6) or NONE),
        one_row("created", ago(stack.created, ctx.now)),
    ]
    return tuple(rows[:-2] if bad else rows[:6])  # a cause needs the room
