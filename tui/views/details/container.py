"""Renders the detail pane of a container: its state, node, networks, mounts and limits."""

from __future__ import annotations

from backends.model import Attachment, Container, ContainerDetail, Snapshot
from backends.state.deploy_tools import managed_text
from backends.state.grouping import Memo
from backends.state.health import container_health
from backends.state.relations import relations
from backends.state.secrets import service_secrets
from backends.util.quoting import command_line, join
from backends.util.redaction import redacted
from backends.util.wording import EXIT_MEANINGS, listing, short_image
from tui.text.ago import age, ago, clock, duration, plural
from tui.text.fit import image_line, wrapped
from tui.text.span import Line, line
from tui.text.symbols import health_state, state, sym
from tui.views.details.command import check_line
from tui.views.details.errors import error_text
from tui.views.details.load import load_block, load_row, traffic_block
from tui.views.details.machines.access import access_line
from tui.views.details.sheet import NONE, Sheet, commas, host, labelled, one_row, pairs, spaced
from tui.views.details.spec_text import capabilities, format_resources, mount_line
from tui.views.render import Detail, RenderContext


def container_name(container: Container, snapshot: Snapshot) -> str:
    """Returns a container's display name. For a swarm task's container, this is a short name such as ``web.2``."""
    related = relations(snapshot)
    name = related.short_name(container.name, container.task_id)
    task = related.task_of(container) if name == container.name else None  # renamed, or not a replica
    return related.task_name(task) if task is not None else name or container.id[:12]


def host_name(node_id: str, snapshot: Snapshot) -> str:
    """Returns the name of the swarm node ``node_id``, or the connected engine's name if there is no such node."""
    holder = snapshot.nodes.get(node_id) or snapshot.engine
    return holder.name if holder else ""


def is_past(container: Container, snapshot: Snapshot) -> bool:
    """True for a stopped container whose task's desired state is shutdown or remove."""
    task = relations(snapshot).task_of(container)
    if container.state == "running":
        return False
    return task is not None and not task.is_desired


def container_status(container: Container, snapshot: Snapshot) -> tuple[str, str]:
    """Returns a container's state and exit text, such as ``("failed", "exited 1")`` or ``("running", "")``."""
    h = container_health(container)
    if container.state == "exited":
        code = container.exit_code
        task = relations(snapshot).task_of(container)
        text = "exited" if code is None else f"exited {code}"
        return "failed" if task is not None and task.failed else h.state, text
    return h.state, ""


def container_state_line(container: Container, ctx: RenderContext) -> Line:
    """Formats the container's state: ``● up 9d``, ``◐ starting``, ``✗ exited 126``."""
    status, text = container_status(container, ctx.snapshot)
    if not text and status in ("running", "healthy"):
        since = age(container.since, ctx.now)
        text = f"up {since}".strip()
    elif status == "failing":
        text = "unhealthy"
    elif container.state == "created":
        text = "created"
    return health_state(status, text)


_PANE: Memo[Detail] = Memo()


def container_pane(container: Container, ctx: RenderContext, cells: int) -> Detail:
    """Returns the detail pane for the selected container. This is a cached version of ``container_detail``.

    The cache is needed because the container list calls this function whenever any container changes. A cached pane is
    reused for up to a second, unless the data in the pane changes.
    """
    s, node_id = ctx.snapshot, container.node_id
    if ctx.traffic(True) is not None:
        return container_detail(container, ctx, cells)  # not cached: the traffic section can name any object
    node = s.nodes.get(node_id)
    owners = (s.tasks.get(container.task_id), s.services.get(container.service_id), s.nodes, s.engine)
    access = access_line(node, ctx) if node is not None and node_id in s.links else None
    return _PANE.get(
        s,
        (container, *owners, s.load.get(node_id)),
        lambda: container_detail(container, ctx, cells),
        hash((cells, int(ctx.now), access, ctx.commands.get(container.key), *ctx.keys.items())),
    )


def container_detail(
    container: Container, ctx: RenderContext, cells: int, extra: ContainerDetail | None = None, *, full: bool = False
) -> Detail:
    """Renders a container's information for the detail pane, or for the full-screen view if ``full`` is set.

    ``extra`` is the container's ``docker inspect`` data, if available.
    """
    container, extra = redacted((container, extra), service_secrets(container, ctx.snapshot))
    sheet = Sheet(ctx, cells, full=full)
    _summary(sheet, container, extra)
    _error(sheet, container, extra)
    load_block(sheet, container.key)
    _networks(sheet, container, extra)
    _ports(sheet, container)
    traffic_block(sheet, container.key)
    mounts = extra.mounts if extra is not None else container.mounts
    sheet.section("Mounts", *map(mount_line, mounts), hang=2)
    if extra is not None:
        _configuration(sheet, container, extra)
        _probes(sheet, extra)
    else:
        sheet.head("Configuration")
        sheet.fact("command", container.command)
    if full:
        sheet.section("Labels", *pairs(container.labels), hang=2)
    elif container.labels and not container.service_id:
        sheet.head("Labels", plural(len(container.labels), "label"))
        sheet.note(listing(sorted(container.labels), max_items=4))
    name, compact = container_name(container, ctx.snapshot), _compact(container, ctx, cells, extra)
    if container.service_id:
        return sheet.detail(name, compact, command_line("docker inspect", container.name or container.id[:12]))
    return sheet.recreating_detail(name, compact, container.key, "docker run")


def _summary(sheet: Sheet, container: Container, extra: ContainerDetail | None) -> None:
    ctx = sheet.ctx
    snapshot = ctx.snapshot
    restarts = ""
    if extra is not None:
        count = extra.restart_count
        restarts = f", restarted {count} times" if count else ", never restarted"
    health = f", {container.health}" if container.health else ""
    sheet.fact("state", container_state_line(container, ctx), health, restarts)
    digest = container.image_id.removeprefix("sha256:")[: 64 if sheet.full else 12]
    sheet.fact("image", spaced(image_line(short_image(container.image)), (digest, "muted")))
    node = snapshot.nodes.get(container.node_id)
    is_local = container.node_id == snapshot.node_id
    where = host_name(container.node_id, snapshot)
    connection = access_line(node, ctx) if node is not None and not is_local and node.id in snapshot.links else ()
    address = (node.address if node else "", "muted")
    sheet.fact("node", spaced(where, address, "this node" if is_local and node else connection))
    task = relations(snapshot).task_of(container)
    if container.service_name:
        slot = f" slot {task.slot}" if task and task.slot else ""
        owner = line((container.service_name, "bold"), slot)
        sheet.fact("belongs to", spaced(owner, labelled("stack", container.stack)))
    elif container.project:
        sheet.fact("belongs to", "compose project ", (container.project, "bold"))
    sheet.fact("managed by", managed_text(container, snapshot))
    pid = f"pid {extra.pid}" if extra is not None and extra.pid else ""
    sheet.fact("id", spaced(container.id if sheet.full else container.id[:12], (pid, "muted")))
    sheet.fact("created", ago(container.created, ctx.now))
    sheet.fact("name", container.name if sheet.full else "")
    if extra is not None and extra.finished and container.state != "running":
        code = extra.exit_code
        explanation = EXIT_MEANINGS.get(code, "") if code else ""
        sheet.fact("ended", spaced(clock(extra.finished, ctx.now), f"exit {code}", (explanation, "muted")))


def _error_text(container: Container, snapshot: Snapshot, extra: ContainerDetail | None) -> str:
    task = relations(snapshot).task_of(container)
    return (extra.error if extra else "") or (error_text(task) if task and task.failed else "")


def _error(sheet: Sheet, container: Container, extra: ContainerDetail | None) -> None:
    text = _error_text(container, sheet.ctx.snapshot, extra)
    killed = extra is not None and extra.oom_killed
    if not text and not killed:
        return
    from tui.views.details.task import explain_error

    sheet.head("Error")
    sheet.verbatim(text, "err")
    if killed:
        sheet.text(("OOM-killed by the kernel: the container exceeded its memory limit.", "err"))
    elif explanation := explain_error(text):
        sheet.text(explanation)


def _networks(sheet: Sheet, container: Container, extra: ContainerDetail | None) -> None:
    mode = container.network_mode or (extra.network_mode if extra else "")
    attached = extra.networks if extra is not None and extra.networks else container.networks
    if mode == "host":
        sheet.head("Networks", "host")
        sheet.note("No separate network namespace: it uses the node's interfaces and ports.")
        return
    if mode.startswith("container:"):
        sheet.head("Networks", "of another container")
        sheet.text(f"Shares the network namespace of {mode.partition(':')[2][:12]}.")
        return
    if not attached:
        sheet.head("Networks", "none")
        return
    rows = [(line(a.network), line(_address(a)), ((a.mac if sheet.full else a.gateway, "muted"),)) for a in attached]
    sheet.grid(("Networks", "address", "MAC" if sheet.full else "gateway"), rows, cuts="m")
    for attachment in attached:
        if aliases := container.aliases_of(attachment):
            sheet.text(labelled("aliases", ", ".join(aliases)), (f" on {attachment.network}", "muted"), hang=2)
    sheet.text(labelled("sandbox", extra.sandbox_id[:12] if extra is not None else ""))
    if sheet.full and extra is not None:
        sheet.text(labelled("namespace", extra.sandbox_key))
    if container.state == "running" and not sheet.ctx.replay:
        sheet.text(sheet.ctx.key_hint(":interfaces", "all interfaces, routes and listening ports"))
    if extra is not None:
        sheet.fact("dns", ", ".join(extra.dns))
        sheet.fact("search", ", ".join(extra.dns_search))
        sheet.fact("hosts", ", ".join(extra.extra_hosts))


def _address(attached: Attachment) -> str:
    v4 = f"{attached.ipv4}/{attached.prefix}" if attached.ipv4 and attached.prefix else attached.ipv4
    return commas(v4, attached.ipv6) or "-"


def _ports(sheet: Sheet, container: Container) -> None:
    rows: dict[Line, None] = {}
    for port in container.ports:
        if port.host_port:
            address = "" if port.host_ip in ("", "0.0.0.0", "::") else f"{port.host_ip}:"
            shown = line((f"{address}{port.host_port}", "strong bold"))
            rows[line(shown, (f" {sym('to')} ", "muted"), f"{port.container_port}/{port.protocol}")] = None
        else:
            rows[((f"{port.container_port}/{port.protocol}", ""), ("   not published", "muted"))] = None
    service = sheet.ctx.snapshot.services.get(container.service_id)
    for published in service.ports if service else ():
        if published.mode == "ingress":
            shown = line((str(published.published), "strong bold"), (f" {sym('to')} ", "muted"))
            target_text = line(f"{published.target}/{published.protocol}", ("    ingress, on every node", "muted"))
            rows.pop(((f"{published.target}/{published.protocol}", ""), ("   not published", "muted")), None)
            rows[line(shown, target_text)] = None
    sheet.section("Ports", *rows)


def _configuration(sheet: Sheet, container: Container, extra: ContainerDetail) -> None:
    sheet.head("Configuration")
    command = join((*extra.entrypoint, *extra.command)) or container.command
    sheet.fact("command", command)
    sheet.fact("user", spaced(extra.user or "image's USER, else root", labelled("in", extra.workdir)))
    sheet.fact("hostname", extra.hostname if not container.id.startswith(extra.hostname or "?") else "")
    sheet.environment(extra.env)
    sheet.fact("limits", format_resources(extra.nano_cpus, extra.memory, extra.pids_limit) or NONE)
    special = {
        "privileged": extra.privileged,
        "read-only rootfs": extra.read_only,
        "init": extra.init,
        "tty": extra.tty,
    }
    sheet.fact("options", (", ".join(name for name, on in special.items() if on), "warn" if extra.privileged else ""))
    sheet.fact("caps", capabilities(extra))
    sheet.fact("security", ", ".join(extra.security) if sheet.full else "")
    if container.service_id:
        sheet.fact("restart", "managed by the swarm")
    else:
        limit = f", at most {extra.restart_max} times" if extra.restart_max else ""
        sheet.fact("restart", (extra.restart_policy or "no") + limit)
    sheet.fact("health", check_line(extra.health_test) if extra.health_test else "no health check")
    options = ", ".join(f"{key} {value}" for key, value in sorted(extra.log_options.items()))
    sheet.fact("logs", spaced(extra.log_driver, (options, "muted")))
    if sheet.full:
        sheet.fact("runtime", extra.runtime)
        sheet.fact("stop", spaced(extra.stop_signal, duration(extra.stop_timeout) if extra.stop_timeout else ""))
        sheet.facts("sysctls", pairs(extra.sysctls))
        sheet.fact("devices", ", ".join(extra.devices))
        sheet.fact("ulimits", ", ".join(f"{n} {soft}:{hard}" for n, soft, hard in extra.ulimits))


def _probes(sheet: Sheet, extra: ContainerDetail) -> None:
    if not extra.health_log:
        return
    failing = f"{extra.health_failing_streak} failures in a row" if extra.health_failing_streak else ""
    sheet.head("Health checks", failing)
    for probe in reversed(extra.health_log if sheet.full else extra.health_log[-2:]):
        status = "healthy" if probe.exit_code == 0 else "failed"
        when = (clock(probe.start, sheet.ctx.now), "muted")
        sheet.text(spaced(when, state(status), f"exit {probe.exit_code}" if probe.exit_code else ""))
        sheet.verbatim(probe.output.strip(), "muted" if probe.exit_code == 0 else "", indent=2)


def _compact(container: Container, ctx: RenderContext, cells: int, extra: ContainerDetail | None) -> tuple[Line, ...]:
    snapshot = ctx.snapshot
    task = relations(snapshot).task_of(container)
    rows = wrapped(_error_text(container, snapshot, extra), cells, "err", limit=2)
    where = host_name(container.node_id, snapshot)
    slot = f"{container.service_name}{f' slot {task.slot}' if task and task.slot else ''}"
    owner = labelled("task of", slot) if container.service_name else ""
    rows.append(one_row("node", spaced(where, owner, labelled("id", container.id[:12]))))
    if load := load_row(ctx, container.key, cells):
        rows.append(load)
    networks = [f"{a.network} {host(a.ipv4 or a.ipv6)}".strip() for a in container.networks]
    ports = {f"{p.host_port} {sym('to')} {p.container_port}/{p.protocol}" for p in container.ports if p.host_port}
    mounts = [f"{m.destination} ({m.name or m.type})" for m in container.mounts]
    rows.append(one_row("networks", spaced(*networks) or (container.network_mode or "none", "muted")))
    rows.append(one_row("ports", spaced(*sorted(ports)) or NONE))
    rows.append(one_row("command", container.command or ("unknown", "muted")))
    rows.append(one_row("mounts", ", ".join(mounts) or NONE))
    rows.append(one_row("image", image_line(short_image(container.image))))
    return tuple(rows[:6])
