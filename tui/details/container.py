"""Container details: state, node, networks, mounts and limits."""

from __future__ import annotations

from backends.model import Attachment, Container, ContainerDetail, Snapshot
from backends.quoting import command_line, join
from backends.redaction import redacted_arguments, redacted_text, redacted_value
from backends.state.grouping import Memo
from backends.state.health import container_health
from backends.state.relations import relations
from backends.state.wording import EXIT_MEANINGS, listing, short_image
from tui.details.command import check_line
from tui.details.errors import error_text
from tui.details.load import load_block, load_row
from tui.details.machines.access import access_line
from tui.details.sheet import Sheet, host, labelled, one_row, spaced
from tui.details.spec_text import capabilities, format_resources, mount_line
from tui.details.task import explain_error
from tui.render import Detail, RenderContext
from tui.text.ago import age, ago, clock, duration, plural
from tui.text.fit import image_line, wrap
from tui.text.span import Line, line
from tui.text.symbols import health_state, state, sym


def container_name(container: Container, snapshot: Snapshot) -> str:
    """Returns a short name such as ``webapp1.2`` for a task's container, otherwise the container's name."""
    related = relations(snapshot)
    name = related.short_name(container.name, container.task_id)
    task = related.task_of(container) if name == container.name else None  # renamed, or not a replica
    return related.task_name(task) if task is not None else name or container.id[:12]


def is_past(container: Container, snapshot: Snapshot) -> bool:
    """True for a stopped container whose task's desired state is shutdown or remove."""
    task = relations(snapshot).task_of(container)
    if container.state == "running":
        return False
    return task is not None and task.desired_state in ("shutdown", "remove")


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
    """Returns ``container_detail`` for a list's detail pane.

    The list asks again whenever any container changes. The result is kept for up to a second, unless something that it
    shows has changed.
    """
    s, node_id = ctx.snapshot, container.node_id
    if ctx.traffic(True) is not None:
        return container_detail(container, ctx, cells)  # the peers can be any objects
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
    snapshot = ctx.snapshot
    sheet = Sheet(ctx, cells, full=full)
    _summary(sheet, container, extra)
    _error(sheet, container, extra)
    load_block(sheet, container.key)
    _networks(sheet, container, extra)
    _ports(sheet, container)
    sheet.traffic(container.key)
    mounts = extra.mounts if extra is not None else container.mounts
    if mounts:
        sheet.head("Mounts")
        for mount in mounts:
            sheet.text(mount_line(mount), hang=2)
    if extra is not None:
        _configuration(sheet, container, extra)
        _probes(sheet, extra)
    else:
        sheet.head("Configuration")
        sheet.fact("command", redacted_text(container.command))
    if container.labels:
        if full:
            sheet.head("Labels")
            sheet.pairs("", container.labels)
        elif not container.service_id:
            sheet.head("Labels", plural(len(container.labels), "label"))
            sheet.text((listing(sorted(container.labels), max_items=4), "muted"))
    if container.service_id:
        command = command_line("docker inspect", container.name or container.id[:12])
        sheet.command(command)
    else:
        command = sheet.creation_command(container.key, "docker run")
    name = container_name(container, snapshot)
    return Detail(
        name,
        sheet.lines,
        _compact(container, ctx, cells, extra),
        command,
        None if container.service_id else container.key,
    )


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
    where = node.name if node else (snapshot.engine.name if snapshot.engine else "")
    connection = access_line(node, ctx) if node is not None and not is_local and node.id in snapshot.links else ()
    address = (node.address if node else "", "muted")
    sheet.fact("node", spaced(where, address, "this node" if is_local and node else connection))
    task = relations(snapshot).task_of(container)
    if container.service_name:
        slot = f" slot {task.slot}" if task and task.slot else ""
        owner = line((container.service_name, "bold"), slot)
        sheet.fact("belongs to", spaced(owner, labelled("stack", container.stack) if container.stack else ""))
    elif container.project:
        sheet.fact("belongs to", "compose project ", (container.project, "bold"))
    pid = f"pid {extra.pid}" if extra is not None and extra.pid else ""
    sheet.fact("id", spaced(container.id if sheet.full else container.id[:12], (pid, "muted")))
    sheet.fact("created", ago(container.created, ctx.now))
    sheet.fact("name", container.name if sheet.full else "")
    if extra is not None and extra.finished and container.state != "running":
        code = extra.exit_code
        explanation = EXIT_MEANINGS.get(code, "") if code else ""
        sheet.fact("ended", spaced(clock(extra.finished, ctx.now), f"exit {code}", (explanation, "muted")))


def _error(sheet: Sheet, container: Container, extra: ContainerDetail | None) -> None:
    task = relations(sheet.ctx.snapshot).task_of(container)
    text = (extra.error if extra else "") or (error_text(task) if task and task.failed else "")
    code = container.exit_code if container.state != "running" else None
    killed = extra is not None and extra.oom_killed
    if not text and not killed and code not in (137,):
        return
    sheet.head("Error")
    if text:
        sheet.verbatim(text, "err")
    if killed:
        sheet.text(("Out of memory: it exceeded its limit and the kernel killed it.", "err"))
    explanation = explain_error(text, code)
    if explanation and not killed:
        sheet.text(explanation)


def _networks(sheet: Sheet, container: Container, extra: ContainerDetail | None) -> None:
    mode = container.network_mode or (extra.network_mode if extra else "")
    attached = extra.networks if extra is not None and extra.networks else container.networks
    if mode == "host":
        sheet.head("Networks", "host")
        sheet.text(("No separate network namespace: it uses the node's interfaces and ports.", "muted"))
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
    aliases = sorted({alias for a in attached for alias in a.aliases if not container.id.startswith(alias)})
    names = line(("aliases ", "muted"), listing(aliases, max_items=6)) if aliases else ()
    sandbox = line(("sandbox ", "muted"), extra.sandbox_id[:12]) if extra is not None and extra.sandbox_id else ()
    sheet.text(spaced(sandbox, names), hang=2)
    if sheet.full and extra is not None:
        sheet.text(labelled("namespace", extra.sandbox_key) if extra.sandbox_key else ())
    if extra is not None and (extra.dns or extra.dns_search or extra.extra_hosts):
        sheet.fact("dns", ", ".join(extra.dns))
        sheet.fact("search", ", ".join(extra.dns_search))
        sheet.fact("hosts", ", ".join(extra.extra_hosts))


def _address(attached: Attachment) -> str:
    v4 = f"{attached.ipv4}/{attached.prefix}" if attached.ipv4 and attached.prefix else attached.ipv4
    return ", ".join(filter(None, (v4, attached.ipv6))) or "-"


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
    if rows:
        sheet.head("Ports")
        for row in rows:
            sheet.text(row)


def _configuration(sheet: Sheet, container: Container, extra: ContainerDetail) -> None:
    sheet.head("Configuration")
    command = join(redacted_arguments((*extra.entrypoint, *extra.command))) or redacted_text(container.command)
    sheet.fact("command", command)
    where = labelled("in", extra.workdir) if extra.workdir else ""
    sheet.fact("user", spaced(extra.user or "image's USER, else root", where))
    sheet.fact("hostname", extra.hostname if not container.id.startswith(extra.hostname or "?") else "")
    sheet.environment(extra.env)
    limits = (
        format_resources(extra.nano_cpus, extra.memory),
        f"{extra.pids_limit} processes" if extra.pids_limit > 0 else "",
    )
    sheet.fact("limits", ", ".join(filter(None, limits)) or ("none", "muted"))
    special = {
        "privileged": extra.privileged,
        "read-only rootfs": extra.read_only,
        "init": extra.init,
        "tty": extra.tty,
    }
    sheet.fact("options", (", ".join(word for word, on in special.items() if on), "warn" if extra.privileged else ""))
    sheet.fact("caps", capabilities(extra))
    sheet.fact("security", ", ".join(extra.security) if sheet.full else "")
    if container.service_id:
        sheet.fact("restart", "managed by the swarm")
    else:
        limit = f", at most {extra.restart_max} times" if extra.restart_max else ""
        sheet.fact("restart", (extra.restart_policy or "no") + limit)
    sheet.fact("health", check_line(extra.health_test) if extra.health_test else "no health check")
    options = ", ".join(f"{key} {redacted_value(key, value)}" for key, value in sorted(extra.log_options.items()))
    sheet.fact("logs", spaced(extra.log_driver, (options, "muted")))
    if sheet.full:
        sheet.fact("runtime", extra.runtime)
        sheet.fact("stop", spaced(extra.stop_signal, duration(extra.stop_timeout) if extra.stop_timeout else ""))
        sheet.pairs("sysctls", extra.sysctls)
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
    rows: list[Line] = []
    error = (extra.error if extra else "") or (error_text(task) if task and task.failed else "")
    if error:
        rows += [((row, "err"),) for row in wrap(error, cells, limit=2)]
    node = snapshot.nodes.get(container.node_id)
    where = node.name if node else (snapshot.engine.name if snapshot.engine else "")
    slot = f"{container.service_name}{f' slot {task.slot}' if task and task.slot else ''}"
    owner = labelled("task of", slot) if container.service_name else ""
    rows.append(one_row("node", spaced(where, owner, labelled("id", container.id[:12])), cells=cells))
    if load := load_row(ctx, container.key, cells):
        rows.append(load)
    networks = [f"{a.network} {host(a.ipv4 or a.ipv6)}".strip() for a in container.networks]
    rows.append(one_row("networks", spaced(*networks) or (container.network_mode or "none", "muted"), cells=cells))
    ports = sorted(
        {f"{p.host_port} {sym('to')} {p.container_port}/{p.protocol}" for p in container.ports if p.host_port}
    )
    rows.append(one_row("ports", spaced(*ports) or ("none", "muted"), cells=cells))
    rows.append(one_row("command", redacted_text(container.command) or ("unknown", "muted"), cells=cells))
    mounts = [f"{m.destination} ({m.name or m.type})" for m in container.mounts]
    rows.append(one_row("mounts", ", ".join(mounts) or ("none", "muted"), cells=cells))
    rows.append(one_row("image", image_line(short_image(container.image)), cells=cells))
    return tuple(rows[:6])
