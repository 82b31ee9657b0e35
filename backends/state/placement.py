"""Predicts which nodes can run a service, by reimplementing the swarm scheduler's filters.

Source: swarmkit ``manager/scheduler/filter.go`` (ready, resources, plugins, constraints, platform, host ports, replicas
per node, cluster volumes). The scheduler itself is not queried.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter

from msgspec import Struct

from backends.model import Kind, Mode, Node, Resources, Service, Snapshot, Task
from backends.model.task import ENDED
from backends.state.constraints import Constraint, matching_nodes, parse_constraint, platform_fits, satisfies
from backends.state.grouping import Memo
from backends.state.ports import PublishedAt
from backends.state.relations import Relations, relations
from backends.util.wording import listing, plural


class Test(Struct, frozen=True):
    """The result of one scheduler check, such as a placement constraint, on one node.

    ``passed`` is ``None`` if dnet-tui lacks the data to decide.
    """

    __test__ = False  # keeps pytest from collecting it

    name: str
    """Name of the check, shown as a column heading.

    One of ``up``, ``availability``, ``platform``, ``cpu``, ``memory``, ``ports``, ``addresses``, ``plugins``, ``per
    node`` and ``volumes``, or the text of a constraint, or the name of a generic resource such as ``gpu``.
    """
    passed: bool | None
    detail: str = ""
    """Why the check failed, such as ``down`` or ``1.1 GiB free``. If the result is unknown, the requirement that
    dnet-tui could not check.
    """
    verb: str = ""
    """``is`` or ``has``, if ``detail`` is unclear without it."""
    free: str = ""
    """For a resource that is short, the free amount without its unit."""

    @property
    def text(self) -> str:
        return f"{self.verb} {self.detail}" if self.verb and self.detail else self.detail


class NodeVerdict(Struct, frozen=True):
    """Whether a node can run a task of a service: the results of all scheduler checks on that node."""

    node: Node
    tests: tuple[Test, ...]

    @property
    def fits(self) -> bool:
        return all(t.passed is not False for t in self.tests)

    @property
    def reasons(self) -> tuple[str, ...]:
        """Reasons why the node cannot run the task, such as ``down`` or ``no label disk=ssd``."""
        return tuple(t.text for t in self.tests if t.passed is False)


class Placement(Struct, frozen=True):
    """Which nodes can run a task of a service, and why the others cannot."""

    service: Service
    summary: str
    """One-line explanation, such as ``6 nodes lack label disk=ssd; worker-5 matches but is down``."""
    nodes: tuple[NodeVerdict, ...]
    swarm_message: str = ""
    """The Swarm scheduler's own message about why the task is pending."""

    @property
    def fitting(self) -> tuple[Node, ...]:
        """The nodes that can run a task of the service."""
        return tuple(v.node for v in self.nodes if v.fits)

    @property
    def unknown(self) -> str:
        """The service's scheduling requirements that dnet-tui could not check, such as ``cluster volume data``.

        Empty if some node definitely meets all requirements, because the task can then be scheduled anyway.
        """
        open_ = [tuple(t.text for t in v.tests if t.passed is None and t.text) for v in self.nodes if v.fits]
        return "" if () in open_ else listing(sorted({text for texts in open_ for text in texts}))

    @property
    def columns(self) -> tuple[str, ...]:
        """The names of the scheduler checks, such as ``availability`` or ``ports``, for use as column headings.

        They are in the same order as each node's results in ``NodeVerdict.tests``.
        """
        return tuple(t.name for t in self.nodes[0].tests) if self.nodes else ()


def placement(service: Service, snapshot: Snapshot, swarm_message: str = "") -> Placement:
    """Checks on which nodes the scheduler could place one more task of ``service``.

    Free resources and host ports can be checked only if all tasks have been fetched.
    """
    index = relations(snapshot)
    constraints = [c for c in map(parse_constraint, service.constraints) if c is not None]
    nodes = sorted(snapshot.nodes.values(), key=lambda n: (n.role, n.name))
    # Tests that are the same for every node are evaluated once.
    addresses, drivers = _addresses(service, index), required_plugins(service, index)
    volumes = _cluster_volumes(service, swarm_message)
    verdicts = tuple(
        NodeVerdict(n, (*_tests(service, n, constraints, index, addresses, drivers), *volumes)) for n in nodes
    )
    summary = _summary(verdicts, constraints)
    return Placement(service, summary, verdicts, swarm_message)


def placement_after_update(service: Service, snapshot: Snapshot) -> Placement:
    """Like ``placement``, but a task may take over what the task that it replaces holds on its node."""
    where, index, new = placement(service, snapshot), relations(snapshot), service.resources
    old = snapshot.services.get(service.id, service).resources
    homes = {task.node_id for task in index.tasks_of(service.id) if task.state == "running"}
    held = {"per node": True, "cpu": new.reserve_cpu <= old.reserve_cpu}
    held["memory"] = new.reserve_memory <= old.reserve_memory

    def freed(verdict: NodeVerdict) -> NodeVerdict:
        own = held | {"ports": all(port.service_id == service.id for port in taken_ports(service, verdict.node, index))}
        return NodeVerdict(verdict.node, tuple(Test(t.name, True) if own.get(t.name) else t for t in verdict.tests))

    return Placement(service, where.summary, tuple(freed(v) if v.node.id in homes else v for v in where.nodes))


def why_pending(subject: Task | Service, snapshot: Snapshot) -> Placement | None:
    """Explains why a task, or a service's newest pending task, cannot be scheduled.

    Returns ``None`` if nothing is pending or the service is unknown.
    """
    index = relations(snapshot)
    if isinstance(subject, Task):
        service = snapshot.services.get(subject.service_id)
        task: Task | None = subject
    else:
        service = subject
        waiting = [t for t in index.tasks_of(service.id) if t.state == "pending"]
        task = max(waiting, key=lambda t: t.created or 0.0, default=None)
    if service is None or task is None:
        return None
    return placement(service, snapshot, task.error or task.message)


def no_node_summary(service: Service, snapshot: Snapshot) -> str:
    """Returns why no node can take a service's pending task; empty if one can, or if nothing is pending."""

    def build() -> str:
        why = why_pending(service, snapshot)
        return why.summary if why is not None and why.nodes and not why.fitting else ""

    s, index, need = snapshot, relations(snapshot), service.resources
    competes = need.reserve_cpu or need.reserve_memory or need.reserve_generic or service.ports
    rivals = _RIVALS.get(s, (s.tasks, s.services, index.ports), object) if competes else None
    inputs = (service, index.tasks_of(service.id), s.nodes, rivals)
    networks = hash((*_addresses(service, index), *required_plugins(service, index)))
    return _NO_NODE.get(s, inputs, build, networks, id=service.id)


_NO_NODE: Memo[str] = Memo(per="services")
#: A token for the current tasks and services. Otherwise each service that was once pending would keep its old maps.
_RIVALS: Memo[object] = Memo()


def _tests(
    service: Service,
    node: Node,
    constraints: Sequence[Constraint],
    index: Relations,
    addresses: list[Test],
    drivers: set[tuple[str, str]],
) -> list[Test]:
    tests = [
        Test("up", node.state == "ready", "" if node.state == "ready" else node.state),
        Test("availability", node.availability == "active", _availability(node)),
    ]
    for c in constraints:
        passed = satisfies(node, c)
        verb, detail = ("", f"no {c.subject}") if c.equal else ("has", c.subject)
        tests.append(Test(c.text, passed, "" if passed else detail, verb))
    if service.platforms:
        passed = platform_fits(node, service.platforms)
        tests.append(Test("platform", passed, "" if passed else f"{node.os}/{node.architecture}", "is"))
    tests += _resources(service, node, index)
    tests += _ports(service, node, index)
    tests += addresses
    tests += _plugins(node, drivers)
    if service.max_per_node and service.mode in (Mode.REPLICATED, Mode.REPLICATED_JOB):
        replicas = sum(1 for t in index.tasks_of(service.id) if t.node_id == node.id and is_replica(t))
        passed = replicas < service.max_per_node
        tests.append(
            Test(
                "per node", passed, "" if passed else f"{plural(replicas, 'task')} (max {service.max_per_node})", "has"
            )
        )
    return tests


def matches(service: Service, node: Node | None) -> bool:
    """Returns whether a node meets a service's placement constraints."""
    return node is not None and bool(matching_nodes([node], service.constraints))


def is_replica(task: Task) -> bool:
    """Returns whether a task counts towards ``--replicas-max-per-node``.

    A task counts if it has been assigned to a node and is not being stopped.
    """
    return task.holds_resources and task.desired_state not in ENDED - {"complete"}


def reserved(node: Node, index: Relations, count: Callable[[Resources], int]) -> int:
    """Returns how much of one resource, such as memory, a node's tasks have reserved.

    ``count`` picks the resource: ``attrgetter("reserve_memory")``. Tasks that are still stopping are included.
    """
    services = index.snapshot.services
    amount = 0
    for task in index.tasks_on(node.id):
        if task.holds_resources:
            service = services.get(task.service_id)
            own = task.resources if task.resources is not None or service is None else service.resources
            amount += count(own) if own is not None else 0
    return amount


def generic_of(kind: str) -> Callable[[Resources], int]:
    """Returns a function that gives the amount of a generic resource that a task reserves.

    ``kind`` is the name of the resource, such as ``gpu``.
    """
    return lambda resources: dict(resources.reserve_generic).get(kind, 0)


def _availability(node: Node) -> str:
    return {"active": "", "drain": "drained", "pause": "paused"}.get(node.availability, node.availability)


def _resources(service: Service, node: Node, index: Relations) -> list[Test]:
    def test(name: str, required: int, free: int, amount: str, unit: str) -> Test:
        if node.state == "ready" and free < required:
            return Test(name, False, f"{amount} {unit} free" if amount else f"no {unit}", free=amount)
        return Test(name, True if node.state == "ready" and Kind.TASK in index.snapshot.listed else None)

    tests, resources = [], service.resources
    if resources.reserve_cpu:
        free = node.nano_cpus - reserved(node, index, attrgetter("reserve_cpu"))
        tests.append(test("cpu", resources.reserve_cpu, free, f"{free / 1e9:.3g}", "cpu"))
    if resources.reserve_memory:
        free = node.memory - reserved(node, index, attrgetter("reserve_memory"))
        tests.append(test("memory", resources.reserve_memory, free, f"{free / 2**30:.3g}", "GiB"))
    for kind, required in resources.reserve_generic:
        size = dict(node.generic).get(kind, 0)
        free = size - reserved(node, index, generic_of(kind))
        tests.append(test(kind, required, free, str(max(0, free)) if size else "", kind))
    return tests


def taken_ports(service: Service, node: Node, index: Relations) -> Iterator[PublishedAt]:
    """Yields who holds the service's host-mode ports on a node. A pending global task has a node, but holds nothing."""
    required = {(p.published, p.protocol) for p in service.ports if p.mode == "host"}
    for p in index.ports:
        is_rival = p.mode == "host" and (p.port, p.protocol) in required and node.id in p.node_ids
        if is_rival and any(t.node_id == node.id and t.holds_resources for t in index.tasks_of(p.service_id)):
            yield p


def _ports(service: Service, node: Node, index: Relations) -> list[Test]:
    if not any(p.mode == "host" and p.published for p in service.ports):
        return []
    if taken := next(taken_ports(service, node, index), None):
        return [Test("ports", False, f"port {taken.port} taken by {taken.name}")]
    return [Test("ports", True if Kind.TASK in index.snapshot.listed else None)]


def _addresses(service: Service, index: Relations) -> list[Test]:
    for network in index.networks_of(service):
        if not network.is_swarm or network.driver != "overlay":
            continue
        use = index.addresses(network)
        if use.free == 0:
            return [Test("addresses", False, f"no free address in {network.name}")]
    return [Test("addresses", True)] if service.networks else []


def required_plugins(service: Service, index: Relations) -> set[tuple[str, str]]:
    """Returns (type, name) of the network, volume and log plugins that a node needs to run the service."""
    required = {("network", n.driver) for n in index.networks_of(service) if n.driver and not n.ingress}
    required |= {("volume", m.driver) for m in service.mounts if m.type == "volume" and m.driver not in ("", "local")}
    if service.log_driver and service.log_driver != "none":
        required.add(("log", service.log_driver))
    return required


def missing_plugins(node: Node, required: set[tuple[str, str]]) -> list[tuple[str, str]]:
    have = {(p.type.lower(), p.name.removesuffix(":latest")) for p in node.plugins}
    types = {kind for kind, _ in have}
    # Old engines report no log drivers at all, so the log driver is not checked on them.
    return sorted(
        (kind, name)
        for kind, name in required
        if (kind in types or (types and kind != "log")) and (kind, name.removesuffix(":latest")) not in have
    )


def _plugins(node: Node, required: set[tuple[str, str]]) -> list[Test]:
    if not required:
        return []
    missing = sorted(name for _, name in missing_plugins(node, required))
    return [Test("plugins", not missing, f"no plugin {listing(missing)}" if missing else "")]


def _cluster_volumes(service: Service, swarm_message: str) -> list[Test]:
    """Checks whether a service's CSI cluster volumes prevent scheduling. Returns ``[]`` if it has none.

    dnet-tui cannot tell whether such a volume is available, since that depends on the CSI plugin and on the other tasks
    that use the volume. The check therefore relies on the scheduler's error, ``swarm_message``. It fails if that error
    mentions a CSI volume. Otherwise its result is unknown.
    """
    names = [m.source for m in service.mounts if m.type == "cluster"]
    if not names:
        return []
    text = f"cluster volume {listing(names)}"
    return [Test("volumes", False, f"no {text}") if "CSI volume" in swarm_message else Test("volumes", None, text)]


def _summary(verdicts: Sequence[NodeVerdict], constraints: Sequence[Constraint]) -> str:
    if not verdicts:
        return "no nodes known"
    fitting = [v for v in verdicts if v.fits]
    if fitting:
        sure = any(all(t.passed is not None or not t.text for t in v.tests) for v in fitting)
        return f"{plural(len(fitting), 'node')} of {len(verdicts)} could run it{'' if sure else ' (unverified)'}"
    permanent = {c.text for c in constraints} | {"platform", "plugins"}
    parts: list[str] = []
    eligible: list[NodeVerdict] = []
    groups: dict[tuple[Test, ...], list[NodeVerdict]] = {}
    for v in verdicts:
        unmet = tuple(t for t in v.tests if t.passed is False and t.name in permanent)
        if unmet:
            groups.setdefault(unmet, []).append(v)
        else:
            eligible.append(v)
    for unmet, members in sorted(groups.items(), key=lambda g: -len(g[1])):
        who = members[0].node.name if len(members) == 1 else f"{len(members)} nodes"
        parts.append(f"{who} {_unmet(unmet, len(members) == 1, constraints)}")
    for v in eligible[:3]:
        prefix = "matches but " if constraints and groups else ""
        parts.append(f"{v.node.name} {prefix}{listing([_reason(t) for t in v.tests if t.passed is False])}")
    if len(eligible) > 3:
        parts.append(f"{len(eligible) - 3} more of the matching nodes cannot run the task now")
    return "; ".join(parts)


def _reason(test: Test) -> str:
    """Turns a failed placement check into text that follows a node's name, such as ``is down``."""
    verb = "is" if test.name in ("up", "availability") else "has"
    return f"{test.verb or verb} {test.detail}"


def _unmet(tests: Sequence[Test], singular: bool, constraints: Sequence[Constraint]) -> str:
    phrases: list[str] = []
    by_text = {c.text: c for c in constraints}
    for t in tests:
        c = by_text.get(t.name)
        if c is None:
            phrases.append(("is" if singular else "are") + f" unsuitable: {t.detail}")
        elif c.equal:
            phrases.append(f"{'lacks' if singular else 'lack'} {c.subject}")
        else:
            phrases.append(f"{'has' if singular else 'have'} {c.subject}")
    return listing(phrases)


class Limit(Struct, frozen=True):
    """A resource or rule, such as free memory, that limits how many more tasks of a service can be scheduled."""

    name: str
    """Name of the limit: ``memory``, ``cpu``, a generic resource, ``addresses``, ``per node`` or ``ports``."""
    more: int | None
    """Number of additional tasks that this limit allows; ``None`` if unknown."""
    text: str = ""
    """How much of the resource is free, as display text such as ``12.1 GiB free`` or ``none reserved``."""
    by_node: tuple[int, ...] = ()
    """Number of additional tasks that fit on each node. Empty if that is unknown, or if the limit is swarm-wide, like
    IP addresses.
    """


class Capacity(Struct, frozen=True):
    """How many more tasks of a service the swarm has room for, and what limits that number."""

    nodes: tuple[Node, ...]
    """Nodes that could run one more task now."""
    node_count: int
    limits: tuple[Limit, ...] = ()
    reason: str = ""
    """Why no node can run another task; empty if one can."""

    @property
    def more(self) -> int | None:
        """How many more tasks of the service the swarm has room for; ``None`` if there is no known limit."""
        if not self.nodes:
            return 0
        totals = [limit.more for limit in self.limits if limit.more is not None]
        if by_node := [limit.by_node for limit in self.limits if limit.by_node]:
            totals.append(sum(min(counts) for counts in zip(*by_node, strict=True)))
        return min(totals, default=None)

    @property
    def tightest(self) -> Limit | None:
        """The limit, such as memory or ports, that leaves room for the fewest new tasks; ``None`` if none is known."""
        known = [limit for limit in self.limits if limit.more is not None]
        return min(known, key=lambda limit: limit.more or 0, default=None)


def capacity(service: Service, snapshot: Snapshot) -> Capacity:
    """Computes how many more tasks of ``service`` the swarm has room for.

    Free CPU and memory are ignored until all of the swarm's tasks have been loaded into ``snapshot``.
    """
    index = relations(snapshot)
    result = placement(service, snapshot)
    nodes = result.fitting
    limits = tuple(_limits(service, nodes, index))
    return Capacity(nodes, len(result.nodes), limits, "" if nodes else result.summary)


def _limits(service: Service, nodes: tuple[Node, ...], index: Relations) -> Iterator[Limit]:
    def per_node(what: str, counts: list[int], text: str) -> Limit:
        return Limit(what, sum(counts), text, tuple(counts))

    def resource(what: str, free: list[int], required: int, text: str) -> Limit:
        if Kind.TASK not in index.snapshot.listed:
            return Limit(what, None)
        return per_node(what, [amount // required for amount in free], text) if required else Limit(what, None, text)

    resources = service.resources
    if resources.reserve_memory:
        free = [max(0, node.memory - reserved(node, index, attrgetter("reserve_memory"))) for node in nodes]
        yield resource("memory", free, resources.reserve_memory, f"{sum(free) / 2**30:.3g} GiB free")
    else:
        yield Limit("memory", None, "none reserved")
    if resources.reserve_cpu:
        free = [max(0, node.nano_cpus - reserved(node, index, attrgetter("reserve_cpu"))) for node in nodes]
        yield resource("cpu", free, resources.reserve_cpu, f"{sum(free) / 1e9:.3g} cpu free")
    for kind, required in resources.reserve_generic:
        free = [max(0, dict(node.generic).get(kind, 0) - reserved(node, index, generic_of(kind))) for node in nodes]
        yield resource(kind, free, required, f"{sum(free)} free")
    yield from _free_addresses(service, index)
    if (max_per_node := service.max_per_node) and service.mode in (Mode.REPLICATED, Mode.REPLICATED_JOB):
        replicas = [
            sum(1 for t in index.tasks_of(service.id) if t.node_id == node.id and is_replica(t)) for node in nodes
        ]
        yield per_node("per node", [max(0, max_per_node - count) for count in replicas], f"at most {max_per_node}")
    if any(port.mode == "host" and port.published for port in service.ports):
        occupied = {t.node_id for t in index.tasks_of(service.id) if t.holds_resources}
        yield per_node("ports", [int(node.id not in occupied) for node in nodes], "one per node")


def _free_addresses(service: Service, index: Relations) -> Iterator[Limit]:
    """Yields how many more tasks of a service can get an IP address.

    The service's overlay network with the fewest free addresses sets this limit.
    """
    free: list[tuple[int, str]] = []
    for network in index.networks_of(service):
        use = index.addresses(network) if network.is_swarm and network.driver == "overlay" else None
        if use is not None and use.free is not None and not network.ingress:
            free.append((use.free, f"{use.free:,} free{' or fewer' if use.estimated else ''}"))
    if free:
        least, text = min(free)
        yield Limit("addresses", least, text)
