"""Detail view of a service: state, replicas, networks, ports, last update, errors and settings."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import zip_longest

from backends.model import Key, Mode, Service, Snapshot, Task
from backends.state.balance import only_node
from backends.state.constraints import matching_nodes, without_stop
from backends.state.data.advice import advised_rollback
from backends.state.deploy_tools import managed_by, managed_text
from backends.state.evaluation import listed_tasks
from backends.state.findings import shown_health
from backends.state.grouping import Memo
from backends.state.known_causes import service_cause
from backends.state.load import history_key, replicas
from backends.state.relations import relations
from backends.state.service_health import ServiceHealth, service_health
from backends.state.severity import rank
from backends.state.slots import SlotHealth
from backends.util.quoting import join
from backends.util.redaction import redacted
from backends.util.wording import count_of, image_change, listing, short_image
from tui.text.ago import age, ago, duration, plural
from tui.text.fit import image_line, line_width, width, wrap
from tui.text.names import shorten_name
from tui.text.span import Line, line, muted
from tui.text.symbols import health_state, histogram, sym
from tui.views.details import spec_text
from tui.views.details.container import container_name
from tui.views.details.data import copies_block, copies_line, data_of, storage_text
from tui.views.details.errors import error_block, last_log_block
from tui.views.details.load import cpu_line, load_row, memory_line, metric_line, percent, rate_line, traffic_block
from tui.views.details.sheet import NONE, Sheet, excerpt, grid, host, labelled, one_row, pairs, spaced
from tui.views.details.task import task_state
from tui.views.render import Detail, RenderContext

#: Maximum numbers of replicas and volumes in the detail pane. The full-screen view shows all of them.
_REPLICAS, _STORES = 12, 4
#: Cells that a volume's name keeps beside its copies in the compact detail pane.
_MIN_STORE_NAME = 12
_UPDATE_STATES = {
    "updating": "running",
    "rollback_started": "rolling back",
    "rollback_paused": "rollback paused",
    "rollback_completed": "rolled back",
}
#: Width of a replica's CPU graph, in cells.
_SMALL = 12
#: A replica is an outlier if its CPU exceeds the median by this factor and by this many percentage points.
_OUTLIER_FACTOR, _OUTLIER_MARGIN = 3.0, 5.0
_REDACTED: Memo[Service] = Memo()


def health(service: Service, ctx: RenderContext) -> ServiceHealth:
    """Returns a service's current health, cached until the service changes."""
    cached = shown_health(ctx.snapshot, ctx.now).get(service.id)
    return cached or service_health(service, None, ctx.snapshot.nodes, ctx.now)


def service_detail(service: Service, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    """Builds a service's detail view; ``full`` selects the longer version that fills a whole page."""
    h = health(service, ctx)
    sheet = Sheet(ctx, cells, full=full)
    _summary(sheet, service, h)
    _replicas(sheet, service, h)
    failing = h.severity == "err"
    if failing:
        _errors(sheet, service)
    _data(sheet, service)
    _replica_loads(sheet, service.key)
    _networks(sheet, service)
    _ports(sheet, service)
    traffic_block(sheet, service.key)
    _update(sheet, service)
    if not failing:
        _errors(sheet, service)
    _settings(sheet, service)
    return sheet.recreating_detail(service.name, _compact(service, h, ctx, cells), service.key, "docker service create")


def service_state_line(service: Service, h: ServiceHealth) -> Line:
    """Formats a service's state: ``● healthy, 3 of 3 replicas, 3 nodes``."""
    summary = h.reason or count_of(h.running, h.desired, "replicas" if service.mode is Mode.REPLICATED else "tasks")
    nodes = {s.node_id for s in h.slots if s.state == "running" and s.node_id}
    if h.state == "healthy" and nodes:
        summary += f", {plural(len(nodes), 'node')}"
    return line(health_state(h.state), f", {summary}")


def _summary(sheet: Sheet, service: Service, h: ServiceHealth) -> None:
    now = sheet.ctx.now
    sheet.fact("state", service_state_line(service, h))
    if cause := service_cause(sheet.ctx.snapshot, service.id, now):
        sheet.fact(
            "rollback" if h.severity == "ok" else "cause",
            spaced((cause, "strong bold"), sheet.ctx.key_hint("w", "why")),
        )
    if node_id := only_node(service, sheet.ctx.snapshot):
        text = f"all replicas run on {sheet.ctx.snapshot.node_name(node_id)}"
        sheet.fact("spread", (text, "warn"), ("; :rebalance uses the other nodes too", "muted"))
    name, _, digest = service.image.partition("@")
    path, slash, rest = name.rpartition("/")
    base, colon, tag = rest.partition(":")
    shown = line((path + slash, "muted"), base + colon, (tag, "strong bold"))
    sheet.fact("image", spaced(shown, (digest if sheet.full else digest[:19], "muted")))
    stack = service.stack or "none"
    endpoint = labelled("endpoint", service.endpoint_mode) if not service.is_job else ""
    sheet.fact("mode", spaced(service.mode.value.replace("-", " "), endpoint, labelled("stack", stack)))
    sheet.fact("managed by", managed_text(service, sheet.ctx.snapshot))
    created = line(ago(service.created, now) or "unknown")
    changed = labelled("updated", ago(service.updated, now)) if service.updated and service.version else ()
    sheet.fact("created", spaced(created, changed))
    if sheet.full:
        sheet.fact("id", service.id)


def _replicas(sheet: Sheet, service: Service, h: ServiceHealth) -> None:
    snapshot = sheet.ctx.snapshot
    if listed_tasks(service, snapshot) is None:
        sheet.head("Replicas")
        sheet.text(_loading(sheet.ctx))
        return
    if not h.slots:
        sheet.head("Replicas", "none")
        return
    shown = sheet.first(_worst_first(h.slots, snapshot), _REPLICAS)
    rows: list[tuple[Line, ...]] = []
    for slot in shown:
        task = slot.current
        number = f"{slot.slot}  " if slot.slot else ""
        status = task_state(task, sheet.ctx)
        addresses = _addresses(task, sheet.full)
        since = age(task.since, sheet.ctx.now)
        node = snapshot.node_name(slot.node_id) if slot.node_id else ""
        rows.append((line(number, health_state(status)), line(node), line(addresses), muted(since)))
    title = "Replicas" if service.mode is Mode.REPLICATED else "Tasks"
    sheet.grid((title, "node", "address", "age"), rows, aligns="lllr", cuts="rmr")
    sheet.more(len(h.slots) - len(shown))


def _data(sheet: Sheet, service: Service) -> None:
    if stores := data_of(service, sheet.ctx.snapshot):
        sheet.head("Data")
        for data in (shown := sheet.first(stores, _STORES)):
            sheet.text(spaced(data.name, muted(storage_text(data))), hang=2)
            copies_block(sheet, data)
        sheet.more(len(stores) - len(shown))


def _loading(ctx: RenderContext) -> Line:
    if ctx.replay:
        return (("? tasks not recorded", "muted"),)
    return ((f"{sym('changing')} loading tasks", "chg"),)


def _worst_first(slots: Iterable[SlotHealth], snapshot: Snapshot) -> list[SlotHealth]:
    return sorted(slots, key=lambda s: (not s.problem, rank(s.state), s.slot, snapshot.node_name(s.node_id), s.node_id))


def _addresses(task: Task, show_all: bool) -> str:
    own = [a for a in task.networks if a.network_name != "ingress"] or list(task.networks)
    ips = [host(a) for network in own for a in network.addresses]
    return ", ".join(ips) if show_all else ips[0] if ips else ""


def _replica_loads(sheet: Sheet, key: Key) -> None:
    """Adds a table of a service's busiest replicas to a detail pane. Unusually high CPU usage is highlighted."""
    ctx = sheet.ctx
    loads = sorted(replicas(ctx.snapshot, key), key=lambda item: -item[1].cpu)
    if not loads:
        return
    from statistics import median

    median_cpu, related = median(load.cpu for _, load in loads), relations(ctx.snapshot)
    named = [
        (
            related.task_name(replica) if isinstance(replica, Task) else container_name(replica, ctx.snapshot),
            replica,
            load,
        )
        for replica, load in sheet.first(loads, _REPLICAS)
    ]
    named.sort(key=lambda item: (len(item[0]), item[0]))
    histories = [
        [past.cpu for past in ctx.history(history_key(ctx.snapshot, replica.key))][-_SMALL:] for _, replica, _ in named
    ]
    top = max([_OUTLIER_MARGIN, *(value for past in histories for value in past)])
    rows: list[tuple[Line | str, ...]] = []
    for (name, _, load), past in zip(named, histories, strict=True):
        outlier = len(loads) > 2 and load.cpu > median_cpu * _OUTLIER_FACTOR and load.cpu > median_cpu + _OUTLIER_MARGIN
        graph = histogram(past, _SMALL, top=top)[0]
        cpu = metric_line(percent(load.cpu), True) if outlier else cpu_line(load)
        rows.append((name.rpartition(".")[2], graph, cpu, memory_line(load), rate_line(load.network)))
    sheet.grid(("Load", "last 1m", "cpu", "memory", "network"), rows, aligns="llrrr", cuts="m")
    sheet.more(len(loads) - len(rows))


def _networks(sheet: Sheet, service: Service) -> None:
    related = relations(sheet.ctx.snapshot)
    networks = sorted(related.networks_of(service), key=lambda n: (n.ingress, n.name))
    vips = {v.network_id: host(v.address) for v in service.virtual_ips}
    rows = [(line(n.name), ((", ".join(n.subnets), "muted"),), line(vips.get(n.id, ""))) for n in networks]
    missing = [n.target for n in service.networks if related.network(n.target) is None]
    rows += [(line(target), (("not found", "warn"),), ()) for target in missing]
    if not rows:
        sheet.head("Networks", "none")
        return
    head, *network_rows = grid(("Networks", "subnet", "virtual IP"), rows, sheet.cells, cuts="m")
    sheet.gap()
    sheet.rows.append(head)
    for row, network in zip_longest(network_rows, networks):
        sheet.rows.append(row)
        if network is not None and not network.ingress:
            aliases = related.aliases(service, network)
            label = "" if not aliases else "  alias " if len(aliases) == 1 else "  aliases "
            sheet.text(("name  ", "muted"), service.name, (label, "muted"), ", ".join(aliases), indent=2, hang=6)
    reach = related.reaches(service)
    groups: dict[str, list[str]] = {}
    for other in reach:
        groups.setdefault(listing([n.name for n in other.networks]), []).append(other.service.name)
    for over, names in groups.items():
        shown = listing(names, max_items=len(names) if sheet.full else 5)
        sheet.text(("peers    ", "muted"), shown, (f" on {over}", "muted"), hang=9)
    if not reach and any(not n.ingress for n in networks):
        sheet.text(("peers    ", "muted"), ("no other service on its networks", "muted"))


def _ports(sheet: Sheet, service: Service) -> None:
    if not service.ports:
        return
    sheet.head("Ports")
    conflicts = {
        (p.port, p.protocol): p.conflict for p in relations(sheet.ctx.snapshot).ports_of(service.key) if p.conflict
    }
    for port in service.ports:
        sheet.text(spec_text.port_line(port), hang=2)
        conflict = conflicts.get((port.published, port.protocol))
        if conflict:
            sheet.text((f"{sym('look')} {conflict}", "warn"), indent=2, hang=2)


def _update(sheet: Sheet, service: Service) -> None:
    update, now = service.update, sheet.ctx.now
    changed = service.previous_image not in ("", service.image)
    if update is None and not changed:
        return
    when = ""
    if update is not None:
        status = _UPDATE_STATES.get(update.state, update.state)
        when = f"{status} {ago(update.completed or update.started, now)}".strip()
    sheet.head("Last update", when)
    took = ""
    if update is not None and update.started is not None and update.completed is not None:
        took = f"took {duration(update.completed - update.started)}"
    if changed:
        change = line(image_change(service.previous_image, service.image))
        sheet.text(spaced(change, (took, "muted")))
    elif took:
        sheet.text("same image, new settings", (f"   {took}", "muted"))
    if update is not None and update.message and update.state not in ("completed", "updating"):
        sheet.verbatim(update.message, "warn" if "paused" in update.state else "muted")
    update_policy = spec_text.format_update_config(service.update_config)
    if update_policy:
        sheet.note(update_policy, hang=2)
    if changed:
        sheet.text(
            ("to undo  ", "muted"),
            advised_rollback(service, sheet.ctx.snapshot),
            hang=2,
        )


def _errors(sheet: Sheet, service: Service) -> None:
    tasks = listed_tasks(service, sheet.ctx.snapshot)
    if tasks:
        error_block(sheet, [t for t in tasks if t.failed or (t.error and not t.is_over)])
        last_log_block(sheet, tasks)


def _settings(sheet: Sheet, service: Service) -> None:
    s = _REDACTED.get(sheet.ctx.snapshot, (service,), lambda: redacted(service))
    sheet.head("Configuration")
    nodes = sheet.ctx.snapshot.nodes
    constraints = without_stop(s.constraints)
    where = ", ".join((*constraints, *(f"spread over {p}" for p in s.preferences))) or "any node"
    matches = f"matches {len(matching_nodes(nodes.values(), service.constraints))} of {len(nodes)}" if nodes else ""
    sheet.fact("placement", spaced(where, ("" if s.is_stopped else matches, "muted")))
    if s.max_per_node:
        sheet.fact("per node", f"at most {s.max_per_node}")
    sheet.fact("platforms", ", ".join(s.platforms) if sheet.full else "")
    sheet.fact("limits", spec_text.limits(s.resources))
    sheet.fact("command", join((*s.command, *s.args)))
    sheet.fact("user", spaced(s.user, labelled("in", s.workdir)))
    sheet.fact("hostname", s.hostname)
    sheet.fact("options", ", ".join(name for name, on in (("read-only rootfs", s.read_only), ("init", s.init)) if on))
    sheet.fact("caps", spec_text.capabilities(s))
    for name, path in s.configs:
        sheet.fact("config", name, (f" {sym('to')} {path}" if path else "", "muted"))
    for name, file in s.secrets:
        sheet.fact("secret", name, (f" {sym('to')} /run/secrets/{file}" if file not in ("", name) else "", "muted"))
    sheet.facts("mounts", map(spec_text.mount_line, s.mounts))
    sheet.environment(s.env)
    sheet.fact("health", spec_text.format_healthcheck(s.healthcheck))
    sheet.fact("restart", spec_text.format_restart_policy(s.restart, s.is_job))
    sheet.fact("logs", s.log_driver or "engine default")
    if sheet.full:
        sheet.fact("updates", spec_text.format_update_config(s.update_config))
        sheet.fact("rollbacks", spec_text.format_update_config(s.rollback_config))
        sheet.facts("labels", pairs(s.labels))
        sheet.section("Container labels", *pairs(s.container_labels), hang=2)


def _compact(service: Service, h: ServiceHealth, ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    """Summarises the service in six rows for 80x24 terminals, starting with any error."""
    related = relations(ctx.snapshot)
    rows, reason = list[Line](), list[Line]()
    if h.severity != "ok" and (cause := service_cause(ctx.snapshot, service.id, ctx.now)):
        rows += excerpt(cause, cells, "strong bold", limit=2)
        reason += excerpt(h.reason, cells, limit=2)
    elif (h.severity in ("err", "warn", "chg") or h.shown[0] > h.running) and (h.error or h.reason):
        rows += excerpt(h.reason, cells, limit=2)
        if h.error and h.error not in h.reason:
            rows += excerpt(h.error, cells, "err" if h.severity == "err" else "", limit=3)
    slots: list[Line] = []
    for slot in _worst_first(h.slots, ctx.snapshot):
        address = _addresses(slot.current, False) if slot.current else ""
        status = task_state(slot.current, ctx) if slot.current else slot.state
        symbol = health_state(status)[0]
        node_name = ctx.snapshot.node_name(slot.node_id) if slot.node_id else status
        slots.append(line(f"#{slot.slot} " if slot.slot else "", symbol, f" {node_name}", (f" {address}", "muted")))
    if line_width(one_row("replicas", spaced(*slots))) > cells:
        slots = [row[:-1] for row in slots]  # node names matter more than addresses
    unread = listed_tasks(service, ctx.snapshot) is None
    listed = spaced(*slots) if slots else line(("none", "muted"))
    rows += (one_row("replicas", _loading(ctx) if unread else listed, cells=cells), *reason)
    if managed := managed_by(service, ctx.snapshot):
        by_tool = f"by {managed.tool.name}" if managed.is_certain else f"probably by {managed.tool.name}"
        rows.append(one_row("managed", by_tool, cells=cells))
    if stores := data_of(service, ctx.snapshot):
        data = max(stores, key=lambda data: (bool(data.strays), data.at_risk))
        where = "shared" if data.sharing == "shared" else copies_line(data, ctx.snapshot)
        label, more = "host path" if data.kind == "bind" else "volume", f" +{len(stores) - 1}" if stores[1:] else ""
        room = cells - line_width(one_row(label, more, "   ", where))
        name = line(shorten_name(data.name, max(room, _MIN_STORE_NAME)), muted(more))
        rows.append(one_row(label, spaced(name, where), cells=cells))
    if load := load_row(ctx, service.key, cells):
        rows.append(load)
    vips = {v.network_id: host(v.address) for v in service.virtual_ips}
    networks = [n for n in related.networks_of(service) if not n.ingress]
    network_texts = [
        f"{n.name} {', '.join(n.subnets)}" + (f", vip {vips[n.id]}" if n.id in vips else "") for n in networks
    ]
    if width("; ".join(network_texts)) > cells - 10:
        # Omit the subnets, so that more of the network names fit.
        network_texts = [n.name + (f" {vips[n.id]}" if n.id in vips else "") for n in networks]
    rows.append(one_row("networks", "; ".join(network_texts) or NONE, cells=cells))
    others = [r.service.name for r in related.reaches(service)]
    if service.update is not None:
        change = image_change(service.previous_image, service.image) if service.previous_image else ""
        when = f"{service.update.state} {ago(service.update.completed or service.update.started, ctx.now)}".strip()
        rows.append(one_row("update", spaced(when, change)))
    else:
        rows.append(one_row("image", image_line(short_image(service.image))))
    below = len(rows)
    if service.ports:
        rows.append(one_row("ports", spaced(*(spec_text.port_line(p) for p in service.ports)), cells=cells))
    if others:
        # Use the remaining rows to list the services that share a network with this one.
        named = wrap(listing(others, max_items=6), cells - 10, limit=max(1, 6 - len(rows)))
        rows[below:below] = [one_row("" if number else "peers", part) for number, part in enumerate(named)]
    return tuple(rows[:6])
