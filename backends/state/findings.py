"""Finds the problems in a snapshot that need attention, such as missing replicas or a node that is down."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from backends.model import Config, Container, Key, Kind, Network, NetworkCheckFault, Node, Service, Snapshot, Task
from backends.model.base import LOCK_LABEL
from backends.model.container import STAYS_UP
from backends.model.load import HEAVY_THROTTLING, ID_LENGTH
from backends.model.own_configs import LOCK_EXPIRY
from backends.model.service import ONE_OFF_LABEL
from backends.state.evaluation import services_health
from backends.state.grouping import Grouping, Memo
from backends.state.health import container_health, network_health, node_health, quorum
from backends.state.ports import PublishedAt
from backends.state.relations import FEW_NETWORKS, Relations, relations
from backends.state.service_health import ServiceHealth, stop_reason
from backends.state.severity import Severity
from backends.util.quoting import command_line
from backends.util.wording import count_of, duration, listing, plural, short_image, size

#: Key of the problems found by the doctor. Opening it shows the doctor page.
DOCTOR = Key(Kind.SWARM, "doctor")
#: A root certificate is reported this many seconds before it expires.
_CA_SOON = 30 * 86400.0
#: A service that is still starting gets a warning once its tasks have not changed for this many seconds.
_SLOW_START = 120.0
#: The exact address count is skipped for a network whose estimated usage is below this fraction. The estimate errs
#: on the high side, and the value is below the warning threshold.
_LOW_USAGE = 0.7


class Finding(Struct, frozen=True):
    """A problem that needs the operator's attention, such as a service that is missing replicas."""

    check: str
    """ID of the health check that found the problem, as used by ``dnet-tui check`` and by alarm rules.

    One of ``replicas``, ``updates``, ``nodes``, ``quorum``, ``certificate``, ``networks``, ``ports``, ``health``,
    ``disk``, ``load`` or ``data``. The ID ``doctor`` marks a problem found by the swarm-wide network diagnosis;
    ``dnet-tui check`` and alarms ignore those.
    """
    key: Key
    name: str
    severity: Severity
    state: str
    """State label, e.g. ``failing``, ``down`` or ``pending``."""
    message: str
    error: str = ""
    """The engine's full error text, unless ``message`` already contains it."""
    since: float | None = None
    suggestions: tuple[str, ...] = ()
    """IDs of the UI actions to offer for this problem: ``logs``, ``open``, ``why``, ``rollback``, ``activate``,
    ``inspect``.
    """
    hint: str = ""
    """Optional details of a suggested action, such as ``roll back to shop/worker:1.9``."""
    brief: str = ""
    """The part of a long ``message`` that a one-line report shows. For a service, it adds to the replica count."""
    cause: str = ""
    """The sentence of ``why``, once the service has been diagnosed."""
    began_before: float | None = None
    """If ``since`` is unknown, the earliest time at which the problem is known to have existed."""

    @property
    def kind(self) -> Kind:
        """Kind of the object that has the problem; a standalone engine counts as a node."""
        return Kind.NODE if self.key.kind is Kind.ENGINE else self.key.kind


def findings(snapshot: Snapshot, now: float) -> tuple[Finding, ...]:
    """Returns all problems found in the cluster, worst first. ``now`` is in seconds since the epoch."""
    health = services_health(snapshot, now)
    s = snapshot
    # Containers change with every event, so the findings that do not depend on them are cached separately.
    locks = s.own_configs if Kind.CONFIG in s.listed else None
    overlays = _SWARM_NETWORKS.of(s, "")

    def of_services() -> tuple[Finding, ...]:
        # There may be thousands, and time alone changes few.
        late = tuple(id for id, h in health.items() if h.state == "starting" and _is_slow(h, now))
        timed = (late, *(id for id, at in s.killed.items() if now - at < RECENT))
        inputs = (health, s.services, s.nodes, overlays, s.tasks)
        found = _SERVICES.get(s, inputs, lambda: tuple(_service_findings(s, health, now)), hash((timed, now // 60)))
        return _DIAGNOSED.get(s, (found, s.diagnoses), lambda: _with_causes(found, s, health))

    slow = _SLOW.get(
        s,
        (
            health,
            s.services,
            s.engine,
            s.nodes,
            overlays,
            s.swarm,
            s.tasks,
            s.killed,
            s.diagnoses,
            locks,
            s.guard_services,
        ),
        lambda: (
            *_swarm_findings(snapshot, now),
            *of_services(),
            *_hold_findings(snapshot, now),
            *_guard_findings(snapshot, now),
            *_stale_port_findings(snapshot),
            *_oom_findings(snapshot, health, now),
            *_node_findings(snapshot),
            *_network_findings(snapshot, overlays),
        ),
        tick=int(now // 5),
    )
    ports = relations(snapshot).ports
    troubled = _TROUBLE.of(s, "trouble")
    looping = frozenset(each.id for each in troubled if each.restart_loop and is_looping(each, s))
    # Metrics change constantly, but ``_LOAD`` returns the same tuple object until the problems in them change.
    load_inputs = (s.load, s.containers, s.tasks, s.services, s.nodes, s.engine, s.killed)
    load_findings = _LOAD.get(s, load_inputs, lambda: tuple(_load_findings(s)))
    data = data_findings(s)

    def worst_first() -> tuple[Finding, ...]:
        quick = (*_port_findings(ports), *_container_findings(troubled, s), *data)
        return tuple(sorted((*slow, *quick, *load_findings, *map(_from_doctor, s.network_faults)), key=_urgency))

    return _SORTED.get(s, (slow, ports, troubled, load_findings, data, s.network_faults), worst_first, hash(looping))


def _from_doctor(fault: NetworkCheckFault) -> Finding:
    severity: Severity = "err" if fault.severe else "warn"
    state = "failing" if fault.severe else "degraded"
    return Finding("doctor", DOCTOR, fault.name, severity, state, fault.message, "", fault.since, ("doctor",))


def shown_health(snapshot: Snapshot, now: float) -> Mapping[str, ServiceHealth]:
    """Like ``services_health``, but a service that runs without its data is ``displaced``, not ``healthy``."""
    health, data = services_health(snapshot, now), data_findings(snapshot)

    def build() -> Mapping[str, ServiceHealth]:
        lost = {f.key.id: f for f in data if f.state == "displaced" and health[f.key.id].state == "healthy"}
        return {**health, **{id: replace(health[id], state=f.state, reason=f.message) for id, f in lost.items()}}

    return _SHOWN.get(snapshot, (health, data), build) if data else health


def data_findings(s: Snapshot) -> tuple[Finding, ...]:
    inputs = (s.services, s.tasks, s.volumes, s.nodes, s.listed_on, s.network_mounts, s.guard_services)
    return _DATA.get(s, inputs, lambda: tuple(_data_findings(s)))


def _data_findings(s: Snapshot) -> Iterator[Finding]:
    if not s.tasks:  # the first paint has none
        return
    from backends.state.data.advice import advised_pin
    from backends.state.data.freeing import loose_constraints
    from backends.state.data.problems import data_problems, with_data

    for problem in data_problems(s):
        key, name, state = problem.service.key, problem.service.name, problem.state
        severity: Severity = "err" if problem.is_certain else "warn"
        hint = "choose the copy to keep" if problem.is_certain else ""
        yield Finding("data", key, name, severity, state, problem.sentence(s), "", problem.since, ("why", "open"), hint)
    reported = {problem.service.id for problem in data_problems(s)}
    for service in with_data(s):
        if service.id not in reported and (constraints := loose_constraints(service, s)):
            text = f"{listing(constraints)} allows several nodes, so it may restart without its data"
            text += f"; to pin it, run {advised_pin(service.name)}"
            yield Finding("data", service.key, service.name, "warn", "degraded", text, suggestions=("open",))


def _load_findings(s: Snapshot) -> Iterator[Finding]:
    index = relations(s)
    for node_id, load in s.load.items():
        if load.disk_pressure:
            message = f"its disk is nearly full: less than 10 % of {size(load.disk)} is free for docker"
            key = Key(Kind.NODE if node_id in s.nodes else Kind.ENGINE, node_id)
            yield Finding("disk", key, s.node_name(node_id), "warn", "filling", message, "", None, ("open",))
        if not load.under_pressure:
            continue
        # If the node's engine denies access, its containers are unknown, so their tasks are used instead.
        workloads: dict[str, Container | Task] = {
            task.container_id[:ID_LENGTH]: task for task in index.tasks_on(node_id)
        }
        workloads |= {container.id[:ID_LENGTH]: container for container in index.containers_on(node_id)}
        for id in load.under_pressure:
            usage, workload = load.containers.get(id), workloads.get(id)
            if usage is None or workload is None:
                continue
            if (owner := s.services.get(workload.service_id)) is not None and owner.is_one_off:
                continue
            reasons = []
            # Recent OOM events are reported by ``_oom_findings``.
            if usage.killed and s.killed.keys().isdisjoint((workload.id, workload.service_id)):
                reasons.append(f"{plural(usage.killed, 'process', 'processes')} OOM-killed")
            if usage.memory_pressure:
                reasons.append(f"near its memory limit of {size(usage.memory_limit)}, at risk of an OOM kill")
            if usage.throttled >= HEAVY_THROTTLING:
                reasons.append("often throttled by its CPU limit")
            if not reasons:
                continue
            if isinstance(workload, Task):
                name = index.task_name(workload)
            else:
                name = index.short_name(workload.name, workload.task_id)
            yield Finding(
                "load",
                workload.key,
                name,
                "warn",
                "degraded",
                "; ".join(reasons),
                brief=reasons[0],
                suggestions=("open", "logs"),
            )


#: Seconds for which an OOM kill is reported.
RECENT = 600.0
_BY_SEVERITY = {"err": 0, "warn": 1, "chg": 2}
_BY_KIND = {Kind.SWARM: 0, Kind.SERVICE: 1, Kind.NODE: 2, Kind.NETWORK: 3, Kind.CONTAINER: 4}


def _urgency(f: Finding) -> tuple[int, int, float, str]:
    return (_BY_SEVERITY.get(f.severity, 3), _BY_KIND.get(f.kind, 5), -(f.since or 0.0), f.name)


def _swarm_findings(s: Snapshot, now: float) -> Iterator[Finding]:
    membership = s.engine.swarm if s.engine else None
    if membership is None or membership.state in ("", "inactive"):
        return
    key = Key(Kind.SWARM, s.swarm.id if s.swarm else membership.cluster_id)
    if membership.state in ("locked", "error", "pending"):
        brief = {
            "locked": "this manager is locked",
            "pending": "this node is still joining the swarm",
            "error": "this node cannot take part in the swarm",
        }[membership.state]
        message = f"{brief}; unlock it with: docker swarm unlock" if membership.state == "locked" else brief
        state = "waiting" if membership.state == "pending" else "failed"
        severity: Severity = "warn" if state == "waiting" else "err"
        yield Finding("quorum", key, "swarm", severity, state, message, membership.error, brief=brief)
        return
    if not membership.control_available:
        return
    q = quorum(s)
    if q.state == "failed":
        brief = f"no quorum: {q.reachable} of {plural(q.managers, 'manager')} up, {q.needed} needed"
        message = f"{brief}; tasks keep running, but nothing can be changed"
        yield Finding("quorum", key, "swarm", "err", "failed", message, q.problem, None, ("nodes",), brief=brief)
    elif s.manager_problem:
        # The number of reachable managers is not known yet, so the message leaves it out.
        message = "no quorum: tasks keep running, but nothing can be changed"
        yield Finding("quorum", key, "swarm", "err", "failed", message, s.manager_problem, None, ("nodes",))
    elif q.state == "degraded":
        lost = [n.name for n in s.nodes.values() if n.manager and n.manager.reachability != "reachable"]
        brief = f"{q.reachable} of {plural(q.managers, 'manager')} reachable, {listing(lost)} unreachable"
        message = f"{brief}; losing {q.survives + 1} more would break quorum"
        yield Finding("quorum", key, "swarm", "warn", "degraded", message, "", None, ("nodes",), brief=brief)
    if s.swarm is not None and s.swarm.ca_expires is not None and s.swarm.ca_expires - now < _CA_SOON:
        left = s.swarm.ca_expires - now
        message = (
            f"its root certificate expires in {duration(left)}" if left > 0 else "its root certificate has expired"
        )
        yield Finding("certificate", key, "swarm", "warn" if left > 0 else "err", "degraded", message)


def _is_slow(health: ServiceHealth, now: float) -> bool:
    return health.since is not None and now - health.since > _SLOW_START


def _service_findings(s: Snapshot, health: Mapping[str, ServiceHealth], now: float) -> Iterator[Finding]:
    for id, h in health.items():
        is_slow = h.state == "starting" and _is_slow(h, now)
        if not is_slow and h.state not in ("failing", "stuck", "pending", "degraded", "updating"):
            continue
        service = s.services[id]
        message, error, suggestions, hint = h.reason, h.error, ["open"], ""
        brief = h.detail
        if is_slow:
            message, suggestions = f"{h.reason}; the other replicas are not starting", ["why", "open"]
        elif h.state == "failing":
            suggestions = ["why", "logs", "open"]
        elif h.state == "stuck":
            suggestions = ["why", "open"]
        elif h.state == "pending":
            from backends.state.placement import no_node_summary  # most first paints do without it

            suggestions = ["why", "open"]
            if obstacle := no_node_summary(service, s):
                brief = f"no suitable node: {obstacle}"
                message = f"{count_of(h.running, h.desired, 'replicas')}; {brief}"
        if h.state in ("failing", "stuck", "degraded") and service.rollback_may_help:
            suggestions.append("rollback")
            hint = f"roll back to {short_image(service.previous_image)}"
        if error and error in message:
            error = ""
        if now - s.killed.get(service.id, 0.0) < RECENT:
            message, brief = (f"{text and f'{text}; '}OOM-killed at its memory limit" for text in (message, brief))
        has_replicas = h.state != "failing" and h.running + h.completed >= h.desired > 0
        yield Finding(
            "updates" if h.state == "updating" or has_replicas else "replicas",
            service.key,
            service.name,
            "warn" if is_slow or h.severity == "warn" else "chg" if h.severity == "chg" else "err",
            h.state,
            message,
            error,
            h.since,
            tuple(suggestions),
            hint,
            brief if h.shown[0] >= h.shown[1] else "",
            began_before=h.began_before,
        )


def _with_causes(
    findings: tuple[Finding, ...], s: Snapshot, health: Mapping[str, ServiceHealth]
) -> tuple[Finding, ...]:
    """Adds the diagnoses, of which a few arrive every second, without building the services' findings again."""
    if not s.diagnoses:  # the first paint has none
        return findings
    from backends.state.known_causes import has_problem, known_cause

    def with_cause(finding: Finding) -> Finding:
        known = known_cause(s, finding.key.id)
        if known is None or not has_problem(health[finding.key.id]):
            return finding
        return replace(finding, cause=known.sentence)

    return tuple(map(with_cause, findings))


_HELD: Grouping[Service] = Grouping(
    "services", lambda each: ("held",) if each.is_held and each.is_stopped else (), lambda each: each.name
)


def held_services(snapshot: Snapshot) -> Sequence[Service]:
    """Returns the services that are stopped for a move, backup or restore. Configs show whether that still runs."""
    return _HELD.of(snapshot, "held")


def _is_fresh(at: float | None, s: Snapshot, now: float) -> bool:
    return now + (clock.significant if (clock := s.clocks.get(s.node_id)) else 0.0) - (at or 0.0) < LOCK_EXPIRY


def live_lock(s: Snapshot, now: float, *owners: str) -> Config | None:
    locks = (each for each in s.own_configs.values() if each.labels.get(LOCK_LABEL) in owners)
    return next((each for each in locks if _is_fresh(each.updated, s, now)), None)


def _hold_findings(s: Snapshot, now: float) -> Iterator[Finding]:
    for service in held_services(s) if Kind.CONFIG in s.listed else ():
        # The lock of a new hold may not have been read yet.
        if not (_is_fresh(service.updated, s, now) or live_lock(s, now, service.stack, f"service {service.name}")):
            text = f"run dnet-tui recover: {stop_reason(service)}, which was interrupted"
            key, since = service.key, service.updated
            yield Finding("replicas", key, service.name, "err", "stuck", text, "", since, ("why", "open"), brief=text)


def _guard_findings(s: Snapshot, now: float) -> Iterator[Finding]:
    """Yields the guard services that a start with the docker CLI has left, if they can drive their service away."""
    if not s.guard_services:
        return
    from backends.state.data.advice import can_leave_data

    for guard in s.guard_services.values():
        service = s.services.get(guard.owner)
        if service is None or _is_fresh(guard.placed, s, now) or _is_fresh(service.updated, s, now):
            continue
        is_back = any(task.is_up and task.node_id == guard.node_id for task in relations(s).tasks_of(service.id))
        if is_back and can_leave_data(service, s):
            text = f"a leftover guard on {s.node_name(guard.node_id)} makes Swarm prefer nodes without its data"
            text += f"; run {command_line('docker service rm', guard.name)}"
            yield Finding("data", service.key, service.name, "warn", "degraded", text, suggestions=("open",))


def _oom_findings(s: Snapshot, health: Mapping[str, ServiceHealth], now: float) -> Iterator[Finding]:
    """Yields a warning for each service or container that was recently OOM-killed but has recovered.

    An update that has completed since then has replaced what was killed.
    """
    for id, at in s.killed.items():
        update = s.services[id].update if id in s.services else None
        if update is not None and update.state == "completed" and (update.completed or 0.0) > at:
            continue
        subject = s.services.get(id) or s.containers.get(id)
        healthy = id not in health or health[id].severity not in ("err", "warn", "chg")
        if subject is not None and ONE_OFF_LABEL not in subject.labels and healthy and now - at < RECENT:
            message = "one of its processes was OOM-killed"
            yield Finding("load", subject.key, subject.name, "warn", "degraded", message, "", at, ("open", "logs"))


def _node_findings(s: Snapshot) -> Iterator[Finding]:
    index = relations(s)
    for node in s.nodes.values():
        h = node_health(node)
        if h.state not in ("down", "unknown", "degraded"):
            continue
        if h.state == "degraded" and s.engine is not None and s.engine.swarm.control_available:
            continue  # reported for the swarm as a whole
        message = "; ".join(p for p in (h.reason, _describe_rescheduled(node, index)) if p)
        severity: Severity = "err" if h.state == "down" else "warn"
        yield Finding(
            "nodes", node.key, node.name, severity, h.state, message, "", node.updated, ("open",), brief=h.brief
        )


def _describe_rescheduled(node: Node, index: Relations) -> str:
    """Returns a message that says how many tasks of an unreachable node were restarted on other nodes."""
    tasks = [t for t in index.tasks_on(node.id) if t.state == "running"]
    if not tasks:
        return ""
    replaced = sum(
        1
        for t in tasks
        if t.slot
        and any(
            o.slot == t.slot and o.node_id != node.id and o.state == "running" for o in index.tasks_of(t.service_id)
        )
    )
    if replaced == len(tasks):
        return f"its {plural(replaced, 'task')} {'was' if replaced == 1 else 'were'} started on other nodes"
    staying = sum(not t.slot for t in tasks)
    rest = f" ({staying} {'is' if staying == 1 else 'are'} global)" if staying else ""
    return f"{replaced} of its {plural(len(tasks), 'task')} moved to other nodes{rest}"


def _network_findings(s: Snapshot, networks: Sequence[Network]) -> Iterator[Finding]:
    index = relations(s)
    fullness = index.fullness if len(networks) > FEW_NETWORKS else {}
    for network in networks:
        if fullness.get(network.id, 1.0) < _LOW_USAGE:
            continue
        h = network_health(network, index.addresses(network))
        if h.state in ("filling", "failing"):
            severity: Severity = "err" if h.state == "failing" else "warn"
            yield Finding(
                "networks", network.key, network.name, severity, h.state, h.reason, "", None, ("open",), brief=h.brief
            )


def _port_findings(ports: Sequence[PublishedAt]) -> Iterator[Finding]:
    reported: set[tuple[int, str]] = set()
    for p in ports:
        if not p.conflict or (p.port, p.protocol) in reported:
            continue
        reported.add((p.port, p.protocol))
        key = Key(Kind.SERVICE, p.service_id) if p.service_id else Key(Kind.CONTAINER, p.container_id)
        message = f"conflict on port {p.port}/{p.protocol}: {p.conflict}"
        yield Finding("ports", key, p.name, "warn", "degraded", message, "", None, ("open",))


def _stale_port_findings(s: Snapshot) -> Iterator[Finding]:
    if not s.tasks:  # the first paint has none
        return
    from backends.state.stale_ports import stale_ports_text

    for id in sorted({*_WITH_HOST_PORTS.ids(s, ""), *(task.service_id for task in _PUBLISHING.of(s, ""))}):
        if (service := s.services.get(id)) and (text := stale_ports_text(service, s)):
            yield Finding("ports", service.key, service.name, "warn", "degraded", text, suggestions=("open",))


def is_looping(container: Container, s: Snapshot) -> bool:
    """Returns whether a container keeps restarting. A loop expires, because not every screen polls containers."""
    if container.restart_loop is None:
        # A container that exits with 0 may be a timer, which only the feed can tell from a loop.
        return container.state == "restarting" and container.exit_code != 0
    if container.state == "restarting":
        return True
    return s.time_on(container.node_id, s.taken) - container.restart_loop.last_change < STAYS_UP


def _container_findings(troubled: Sequence[Container], s: Snapshot) -> Iterator[Finding]:
    for container in troubled:
        h, loop = container_health(container), container.restart_loop
        state, message, began_before = h.state, h.reason, None
        since = None if container.state == "running" else container.since  # its start, not its first failed check
        if is_looping(container, s):
            code = loop.exit_code if loop else container.exit_code
            state, message = "failing", "keeps restarting" + ("" if code is None else f" (exit {code})")
            if loop:
                message += f", {loop.restarts} times so far"
                since, began_before = None, loop.began_before
        elif container.state == "dead":
            message = "its engine could not remove it"
        elif container.health != "unhealthy":
            continue
        elif container.state == "paused":
            state, message, since = "failing", "its health check was failing before it was paused", None
        name, actions = relations(s).short_name(container.name, container.task_id), ("why", "logs", "open")
        yield Finding(
            "health", container.key, name, "err", state, message, "", since, actions, began_before=began_before
        )


def _container_problem(container: Container) -> tuple[str, ...]:
    bad = container.state in ("restarting", "dead") or container.health == "unhealthy"
    return ("trouble",) if bad or container.restart_loop else ()


_TROUBLE: Grouping[Container] = Grouping("containers", _container_problem, lambda c: (c.name, c.id))
_SWARM_NETWORKS: Grouping[Network] = Grouping("networks", lambda n: ("",) if n.is_swarm else (), lambda n: n.id)
_PUBLISHING: Grouping[Task] = Grouping("tasks", lambda task: ("",) if task.host_ports else (), lambda task: task.id)
_WITH_HOST_PORTS: Grouping[Service] = Grouping(
    "services", lambda each: ("",) if any(port.mode == "host" for port in each.ports) else (), lambda each: each.name
)
_DIAGNOSED: Memo[tuple[Finding, ...]] = Memo()
_SERVICES: Memo[tuple[Finding, ...]] = Memo()
_SLOW: Memo[tuple[Finding, ...]] = Memo(stable=True)
_LOAD: Memo[tuple[Finding, ...]] = Memo(stable=True)
_SHOWN: Memo[Mapping[str, ServiceHealth]] = Memo()
_DATA: Memo[tuple[Finding, ...]] = Memo(stable=True)
_SORTED: Memo[tuple[Finding, ...]] = Memo(stable=True)
