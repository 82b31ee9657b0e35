"""The ``:info`` page, which shows the engine's and the swarm's settings, unusual ones first."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from itertools import zip_longest

from backends.model import EngineInfo, Node
from backends.state.drivers import readable
from backends.state.health import quorum
from backends.util.quoting import command_line
from backends.util.redaction import redacted
from backends.util.wording import listing
from tui.text.ago import duration, number, plural, size
from tui.text.fit import fit, width, wrap_line
from tui.text.span import BLANK, Line, line
from tui.text.symbols import bullet, state, sym
from tui.views.details.blocks import Block, equal_widths, side_by_side, text_cells
from tui.views.details.sheet import Sheet, labelled, spaced
from tui.views.details.warnings import UnusualSetting, unusual_settings
from tui.views.render import RenderContext

#: Minimum widths for the three- and two-column layouts.
THREE_COLUMN_WIDTH, TWO_COLUMN_WIDTH = 150, 100


def info_title(ctx: RenderContext) -> str:
    """Returns the engine's name for the title of the Info page, or ``this engine`` if it is unknown."""
    engine = ctx.snapshot.engine
    return engine.name if engine is not None and engine.name else "this engine"


def info(ctx: RenderContext, cells: int) -> tuple[Line, ...]:
    """Renders the ``:info`` page, ``cells`` columns wide. It may be taller than the screen."""
    engine = ctx.snapshot.engine
    if engine is None:
        return (BLANK, line("  ", ("No engine has responded yet.", "strong bold")))
    out = [*_unusual(unusual_settings(engine), cells), BLANK]
    columns = 3 if cells >= THREE_COLUMN_WIDTH else 2 if cells >= TWO_COLUMN_WIDTH else 1
    widths = equal_widths(cells, columns)
    room = [text_cells(size) for size in widths]
    own, swarm = _engine(ctx, engine, room[0]), _swarm(ctx, engine, room[min(1, columns - 1)])
    if columns == 3:
        return (*out, *side_by_side([own, swarm, _node_differences(ctx, room[2])], widths))
    if columns == 2:
        out += side_by_side([own, swarm], widths)
    else:
        out += [*side_by_side([own], widths), BLANK, *side_by_side([swarm], widths), BLANK]
    return (*out, *side_by_side([_node_differences(ctx, text_cells(cells))], (cells,)))


def _unusual(settings: Sequence[UnusualSetting], cells: int) -> list[Line]:
    serious = [u for u in settings if u.serious]
    rows: list[Line] = []
    if serious:
        rows.append(line("  ", (f"{sym('look')} {plural(len(serious), 'warning')}", "warn bold")))
    else:
        rows.append(line("  ", (sym("check"), "ok"), " Nothing unusual." if not settings else " Only minor notes."))
    names = min(max((width(u.what) for u in settings), default=0), max(20, cells // 3))
    for setting in settings:
        fix = line(("to fix  ", "muted"), setting.fix) if setting.fix else BLANK
        inline = cells >= TWO_COLUMN_WIDTH
        room = max(cells - names - 10 if inline else cells - 8, 20)
        explanation = wrap_line(spaced((setting.explanation, "muted"), fix), room)
        if len(explanation) > 1:
            explanation = [
                *wrap_line(((setting.explanation, "muted"),), room),
                *(wrap_line(fix, room, indent=11) if fix else ()),
            ]
        head = wrap_line(
            line((setting.what, "" if setting.serious else "muted")), names if inline else max(cells - 6, 20)
        )
        if not inline:
            rows += [(("    ", ""), *part) for part in head]
            rows += [(("      ", ""), *part) for part in explanation if part]
            continue
        for left, right in zip_longest(head, explanation, fillvalue=BLANK):
            rows.append((("    ", ""), *fit(left, names), ("    ", ""), *right))
    return rows


def _on(flag: bool) -> str:
    return "on" if flag else "off"


def _engine(ctx: RenderContext, e: EngineInfo, cells: int) -> Block:
    s = Sheet(ctx, cells, label=13)
    down = f", minimum {e.min_api_version}" if e.min_api_version else ""
    s.fact("version", f"{e.version or 'unknown'}, API {e.api_version or '?'}{down}")
    s.fact("name", e.name)
    s.fact("id", e.id)
    kernel = f", kernel {e.kernel}" if e.kernel else ""
    s.fact("system", f"{e.os or e.os_type}, {e.os_type}/{e.architecture or '?'}{kernel}")
    s.fact("size", f"{e.cpus} cpu, {size(e.memory)}" if e.memory else "")
    also = [r for r in e.runtimes if r != e.default_runtime and "runc.v2" not in r]
    version = f" {e.runc[:12]}" if e.default_runtime == "runc" and e.runc else ""
    s.fact("runtime", spaced(f"{e.default_runtime}{version}".strip(), labelled("also", ", ".join(also))))
    s.fact("containerd", e.containerd[:20])
    s.fact("init", e.init_binary)
    s.fact("live restore", _on(e.live_restore), ("" if e.live_restore else ", as required by a swarm", "muted"))
    s.fact("labels", ", ".join(redacted(e).labels))
    s.head("Contents")
    counts_by_state = (
        (e.containers_running, "running"),
        (e.containers_paused, "paused"),
        (e.containers_stopped, "stopped"),
    )
    s.fact("containers", ", ".join(f"{number(count)} {label}" for count, label in counts_by_state))
    s.fact("images", number(e.images))
    s.fact("data root", e.root_dir)
    s.head("Storage and logs")
    s.fact("driver", e.storage_driver)
    s.fact("volumes", ", ".join(e.volume_plugins))
    readability = "readable" if readable(e.logging_driver, None, e.version) else "not readable by docker logs"
    s.fact("logs", spaced(e.logging_driver, (readability if e.logging_driver else "", "muted")))
    s.fact("log drivers", ", ".join(e.log_plugins))
    by = f", driver {e.cgroup_driver}" if e.cgroup_driver else ""
    s.fact("cgroups", f"v{e.cgroup_version}{by}" if e.cgroup_version else e.cgroup_driver)
    s.head("Security")
    s.fact("options", ", ".join(_security(text) for text in e.security) or ("none", "warn"))
    s.fact("rootless", "yes" if e.rootless else "no")
    s.head("Registries")
    s.fact("mirrors", ", ".join(e.registry_mirrors) or "none")
    s.fact("insecure", ", ".join(e.insecure_registries) or "none")
    s.fact("proxy", ", ".join(p for p in (e.http_proxy, e.https_proxy) if p) or "none")
    return Block("Engine", s.lines)


def _security(text: str) -> str:
    """Formats ``name=seccomp,profile=builtin`` as ``seccomp (builtin)``."""
    fields = dict(part.partition("=")[::2] for part in text.split(","))
    name = fields.pop("name", text)
    rest = ", ".join(value for value in fields.values() if value)
    return f"{name} ({rest})" if rest else name


def _swarm(ctx: RenderContext, e: EngineInfo, cells: int) -> Block:
    s = Sheet(ctx, cells, label=13)
    m, snapshot = e.swarm, ctx.snapshot
    if m.state in ("", "inactive"):
        s.fact("state", state("none", "not in a swarm"))
        s.fact("to create", command_line("docker swarm init --advertise-addr", m.node_addr or "ADDRESS"))
        s.fact("to join", "docker swarm join --token TOKEN MANAGER:2377")
    else:
        _membership(s, ctx, e)
    swarm = snapshot.swarm
    s.head("Address pools")
    if swarm is not None:
        used = sum(1 for n in snapshot.networks.values() if n.is_swarm and n.driver == "overlay")
        pools = " ".join(swarm.default_pools) or "10.0.0.0/8"
        s.fact("pool", spaced(f"{pools} in /{swarm.subnet_size}", (f"{used} used", "muted")))
    local = [f"{base} in /{bits}" for base, bits in e.default_address_pools]
    local_count = sum(1 for n in snapshot.networks.values() if not n.is_swarm and n.subnets)
    s.fact(
        "local", spaced(", ".join(local) or "the engine's default pools", (f"{local_count} used on this node", "muted"))
    )
    if swarm is not None:
        s.head("Orchestration")
        s.fact("task history", f"{plural(swarm.task_history, 'past task')} per slot")
        s.fact(
            "heartbeat", duration(swarm.heartbeat) if swarm.heartbeat else "", ("   how often nodes report", "muted")
        )
        s.head("Certificates")
        locked = "managers need the unlock key after a restart" if swarm.autolock else ""
        s.fact("autolock", spaced(_on(swarm.autolock), (locked, "muted")))
        left = swarm.ca_expires - ctx.now if swarm.ca_expires is not None else None
        ends = "unknown" if left is None else f"in {duration(left)}" if left > 0 else "expired"
        nodes = f"node certificates {duration(swarm.cert_expiry)}" if swarm.cert_expiry else ""
        s.fact("CA expires", spaced(ends, (nodes, "muted")))
        s.fact("rotation", "the root CA is being rotated" if swarm.root_rotation else "")
    s.head("Network plugins", line((":drivers", "strong bold"), (" for details", "muted")))
    s.fact("drivers", " ".join(e.network_plugins))
    forwarding = state("ready" if e.ipv4_forwarding else "failed", f"IPv4 forwarding {_on(e.ipv4_forwarding)}")
    s.fact("firewall", spaced(e.firewall or ("unknown", "muted"), forwarding))
    s.command("docker info")
    return Block("Swarm", s.lines)


def _membership(s: Sheet, ctx: RenderContext, e: EngineInfo) -> None:
    m, snapshot = e.swarm, ctx.snapshot
    q = quorum(snapshot)
    node = snapshot.nodes.get(m.node_id)
    status = {"active": "ready", "pending": "waiting", "locked": "locked", "error": "failed"}.get(m.state, "unknown")
    leads = line(", ", (sym("leader"), "accent"), " leader") if node is not None and node.is_leader else ""
    s.fact("state", state(status, m.state), leads, ", manager" if m.control_available else ", worker")
    s.verbatim(m.error, "err", indent=13)
    s.fact("node id", m.node_id)
    s.fact("cluster id", m.cluster_id)
    if q.managers:
        needs = f"quorum needs {q.needed}, {q.survives} can fail"
        s.fact("managers", spaced(f"{q.managers} of {plural(m.nodes, 'node')}", (needs, "muted")))
    s.fact("address", m.node_addr)
    if snapshot.swarm is not None:
        s.fact("data path", f"UDP {snapshot.swarm.data_path_port or 4789}")
    s.fact("peers", " ".join(address for _, address in m.remote_managers))


def _plugins(node: Node) -> str:
    usual = {"bridge", "host", "ipvlan", "macvlan", "null", "overlay"}
    return " ".join(sorted(p.name for p in node.plugins if p.type == "Network" and p.name not in usual)) or "none"


_COMPARED: tuple[tuple[str, Callable[[Node], str]], ...] = (
    ("version", lambda n: n.engine_version),
    ("system", lambda n: f"{n.os}/{n.architecture}".strip("/")),
    ("cpu", lambda n: f"{n.nano_cpus / 1e9:g}" if n.nano_cpus else ""),
    ("memory", lambda n: size(n.memory) if n.memory else ""),
    ("net plugins", lambda n: _plugins(n) if n.plugins else ""),
    ("log drivers", lambda n: " ".join(sorted(p.name for p in n.plugins if p.type == "Log"))),
    ("volumes", lambda n: " ".join(sorted(p.name for p in n.plugins if p.type == "Volume"))),
)


def _node_differences(ctx: RenderContext, cells: int) -> Block:
    """Renders a comparison of the nodes' engine versions, platforms, resources and plugins."""
    nodes = sorted(ctx.snapshot.nodes.values(), key=lambda n: n.name)
    s = Sheet(ctx, cells, label=13)
    if len(nodes) < 2:
        s.text(("Only one node: nothing to compare.", "muted") if nodes else ("Only managers can list nodes.", "muted"))
        return Block("Differences between nodes", s.lines)
    same: list[str] = []
    versions: list[tuple[str, list[str]]] = []
    for name, read in _COMPARED:
        values = {n.name: read(n) for n in nodes if read(n)}
        counts = Counter(values.values()).most_common()
        if len(counts) < 2:
            same += [name] if counts else []
            continue
        majority, count = counts[0]
        others = [(value, [n for n, v in values.items() if v == value]) for value, _ in counts[1:]]
        if name == "version":
            versions = others
        s.fact(name, majority, (f"  on {plural(count, 'node')}", "muted"))
        for value, who in others[:3]:
            s.fact("", (value, "warn" if name == "version" else ""), (f"  on {listing(who, max_items=2)}", "muted"))
    if not s.lines:
        s.text((sym("check"), "ok"), " No differences.")
    if versions:
        s.head("Consequences")
        for value, who in versions[:3]:
            runs = f"{listing(who, max_items=4)} {'runs' if len(who) == 1 else 'run'} {value}: "
            s.text(bullet("look"), runs, "older engines silently ignore features of newer ones.", hang=2)
    if same:
        s.head("Same on all nodes")
        s.note(", ".join(same))
    connected = set(ctx.snapshot.engines) | {ctx.snapshot.node_id}
    unconnected = [n.name for n in nodes if n.id not in connected]
    if unconnected:
        s.head("Not connected")
        s.note(listing(unconnected, max_items=6))
        s.note("Data comes from the managers only, not from these nodes' engines.")
    return Block("Differences between nodes", s.lines, plural(len(nodes), "node"))
