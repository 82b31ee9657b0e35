"""Presents the standalone containers of a node as services."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields, replace
from functools import cached_property
from typing import Any, ClassVar, NamedTuple

from msgspec import structs

from backends.change.service.check import checked_service
from backends.diagnosis.why.case import NON_ZERO_EXIT, Case
from backends.diagnosis.why.queries import InspectQuery, LastRun, LastRunQuery, Query, TimedLogQuery
from backends.model import STACK_LABEL, Container, Kind, Node, PublishedPort, Service, Snapshot, Task, TaskAttachment
from backends.model.snapshot import Caches
from backends.model.spec import Spec, nested
from backends.model.wire.detail import container_detail
from backends.state.findings import is_looping
from backends.state.health import container_health
from backends.state.projects import service_of
from backends.state.service_health import ServiceHealth

#: The other containers whose settings are read, for their passwords and their own failures.
_MAX_PEERS = 12
#: The exit codes of ``docker stop``.
_STOPPED = (137, 143)


@dataclass(frozen=True)
class ContainerCase(Case):
    """Services, tasks and containers have the same IDs here."""

    specs: Mapping[str, Spec] = field(default_factory=dict)
    """The spec that stands for each container."""

    in_swarm: ClassVar[bool] = False

    @property
    def node(self) -> str:
        return self.snapshot.node_name(self.task.node_id)

    @property
    def inspected(self) -> Spec:
        return {"Spec": self.specs[self.service.id]}

    @property
    def task_spec(self) -> Spec:
        return nested(self.inspected, "Spec", "TaskTemplate") or {}

    @cached_property
    def timed_log(self) -> tuple[tuple[float | None, str], ...] | None:
        """A container's log has all of its runs, of which this is the task's."""
        lines = self.ask(TimedLogQuery(self.task.node_id, Kind.CONTAINER, self.task.container_id))
        start, end = self.task.created or 0.0, (self.task.is_over and self.task.since) or float("inf")
        # The engine takes a moment to note a start, and to store the last lines.
        return lines and tuple((time, text) for time, text in lines if time is None or start - 0.5 <= time <= end + 0.1)

    @property
    def was_oom_killed(self) -> bool:
        """A restart clears the container's own flag."""
        run = self.answers.get(LastRunQuery(self.task.node_id, self.task.container_id, self.task.since or 0.0))
        return super().was_oom_killed or (isinstance(run, LastRun) and run.was_oom_killed)

    def host_config(self, name: str) -> Spec:
        """Of a container that has been read."""
        id = next(id for id, spec in self.specs.items() if spec["Name"] == name)
        inspected = self.answers.get(InspectQuery(self.task.node_id, Kind.CONTAINER, id))
        return (inspected.get("HostConfig") if isinstance(inspected, dict) else None) or {}

    def about(self, other: Service) -> Case:
        if other.id not in self.specs:
            return Case(**{one.name: getattr(self, one.name) for one in fields(Case)}).about(other)
        task, dependents = self.snapshot.tasks[other.id], (*self.dependents, self.service.id)
        return replace(self, service=other, health=_health(task), task=task, dependents=dependents, is_examined=False)


class _StandIn(NamedTuple):
    """What presents one container."""

    container: Container
    is_in_loop: bool
    spec: Spec
    task: Task
    service: Service


class _ListedStandIns(dict[str, dict[str, _StandIn]]):
    """By node and container ID."""


def container_case(
    snapshot: Snapshot, container: Container, now: float, answers: Mapping[Query[Any], object]
) -> ContainerCase:
    """Like a rule, this asks for what it needs, and is repeated when the answers are there."""
    blank = Task(id="")
    asker = Case(snapshot, Service(id=""), _health(blank), blank, now, answers)
    on_node = [one for one in snapshot.containers.values() if one.node_id == container.node_id and not one.task_id]
    on_node = [_with_shared_networks(one, snapshot) for one in on_node]
    container = next(one for one in on_node if one.id == container.id)
    networks = {one.network for one in container.networks} - {"bridge", "host", "none"}
    peers = (one for one in on_node if any(each.network in networks for each in one.networks))
    read = list(dict.fromkeys((container.id, *(one.id for one in peers))))[: _MAX_PEERS + 1]
    inspected = {id: asker.ask(InspectQuery(container.node_id, Kind.CONTAINER, id)) or {} for id in read}
    image = asker.ask(InspectQuery(container.node_id, Kind.IMAGE, container.image_id)) or {}
    stand_ins = _as_listed(on_node, asker) | {
        member.id: _stand_in(member, inspected[member.id], image if member is container else {}, asker)
        for member in on_node
        if member.id in inspected
    }
    specs = {id: one.spec for id, one in stand_ins.items()}
    tasks = {id: one.task for id, one in stand_ins.items()}
    services = {id: one.service for id, one in stand_ins.items()}
    names = {one.name for one in services.values()}
    presented = replace(
        snapshot,
        nodes={**snapshot.nodes, container.node_id: _node(snapshot, container.node_id)},
        services={id: one for id, one in snapshot.services.items() if one.name not in names} | services,
        tasks={**snapshot.tasks, **tasks},
        containers={},
        caches=Caches(),
    )
    task = tasks[container.id]
    is_examined = task.is_up and container.state in ("running", "paused") and container.health != "unhealthy"
    service = services[container.id]
    return ContainerCase(
        presented, service, _health(task), task, now, answers, asker.asked, is_examined=is_examined, specs=specs
    )


def _stand_in(container: Container, inspected: Spec, image: Spec, asker: Case) -> _StandIn:
    is_in_loop = is_looping(container, asker.snapshot)
    spec, task = _spec(container, inspected, image), _task(container, inspected, is_in_loop, asker.ask)
    return _StandIn(container, is_in_loop, spec, task, _service(container, spec, task))


def _as_listed(on_node: list[Container], asker: Case) -> dict[str, _StandIn]:
    """Presents a node's containers by what their list tells. That needs no answer, so it is cached."""
    by_node: _ListedStandIns = asker.snapshot.caches[_ListedStandIns]
    node_id = on_node[0].node_id
    earlier = by_node.get(node_id, {})

    def current(container: Container) -> _StandIn:
        known = earlier.get(container.id)
        if known and (known.container, known.is_in_loop) == (container, is_looping(container, asker.snapshot)):
            return known
        return _stand_in(container, {}, {}, asker)

    by_node[node_id] = {one.id: current(one) for one in on_node}
    return by_node[node_id]


def _with_shared_networks(container: Container, snapshot: Snapshot) -> Container:
    """A container in another one's network namespace is on that one's networks."""
    mode, _, owner_id = container.network_mode.partition(":")
    if mode != "container":
        return container
    owner = next((one for one in snapshot.containers.values() if owner_id in (one.id, one.name)), container)
    return structs.replace(container, networks=owner.networks)


def _node(snapshot: Snapshot, id: str) -> Node:
    return snapshot.nodes.get(id) or Node(id=id, hostname=snapshot.node_name(id), state="ready", availability="active")


def _health(task: Task) -> ServiceHealth:
    state = "healthy" if task.is_up else "failing" if task.failed else "stopped"
    return ServiceHealth(state, int(task.is_up), 1, task.message, culprit=task)


def _service(container: Container, spec: Spec, task: Task) -> Service:
    published = (one for one in container.ports if one.host_port)
    bound = [(one.container_port, one.host_port, one.protocol) for one in published]
    ports = tuple(
        PublishedPort(target=target, published=port, protocol=protocol)
        for target, port, protocol in dict.fromkeys(bound or spec["Ports"])
    )
    service = checked_service(spec, container.id).service
    return structs.replace(service, ports=ports, replicas=int(task.state != "shutdown"))


def _spec(container: Container, inspected: Spec, image: Spec) -> Spec:
    """Without ``inspected``, it has only what the list of containers tells."""
    config, host = inspected.get("Config") or {}, inspected.get("HostConfig") or {}
    check = config.get("Healthcheck")
    inherited = nested(image, "Config", "Env") or ()
    mounts = [
        {"Type": one.type, "Source": one.name or one.source, "Target": one.destination, "ReadOnly": one.read_only}
        for one in container.mounts
    ]
    cpus = host.get("NanoCpus") or max(host.get("CpuQuota") or 0, 0) * 10**9 // (host.get("CpuPeriod") or 100_000)
    limits = {"MemoryBytes": host.get("Memory"), "NanoCPUs": cpus, "Pids": max(host.get("PidsLimit") or 0, 0)}
    policy = nested(host, "RestartPolicy", "Name")
    return {
        "Name": container.name,
        "Labels": container.labels | ({STACK_LABEL: container.project} if container.project else {}),
        "Ports": _port_bindings(host),
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": config.get("Image") or container.image,
                "Args": config.get("Cmd"),
                "Env": [pair for pair in config.get("Env") or () if pair not in inherited],
                "User": config.get("User", ""),
                "Dir": config.get("WorkingDir", ""),
                "Healthcheck": None if check == nested(image, "Config", "Healthcheck") else check,
                "TTY": config.get("Tty"),
                "Mounts": mounts + [{"Type": "tmpfs", "Target": path} for path in host.get("Tmpfs") or ()],
                "ReadOnly": bool(host.get("ReadonlyRootfs")),
                "CapabilityAdd": host.get("CapAdd"),
                "CapabilityDrop": host.get("CapDrop"),
                "Groups": host.get("GroupAdd"),
                "Sysctls": host.get("Sysctls"),
                "Ulimits": host.get("Ulimits"),
                "Hosts": [entry.replace(":", " ", 1) for entry in host.get("ExtraHosts") or ()],
                "DNSConfig": {"Nameservers": host.get("Dns")},
            },
            "Resources": {"Limits": {name: value for name, value in limits.items() if value}},
            "RestartPolicy": {"Condition": "any" if policy in ("always", "unless-stopped") else "none"},
            "Networks": [
                {
                    "Target": attached.network_id or attached.network,
                    "Aliases": [*attached.aliases, service_of(container)],
                }
                for attached in container.networks
                if attached.network not in ("bridge", "none")  # the default bridge resolves no names
            ],
        },
    }


def _port_bindings(host: Spec) -> list[tuple[int, int, str]]:
    """Returns the target, the published port and the protocol of each. The list has none for a stopped container."""
    bindings = []
    for name, published in (host.get("PortBindings") or {}).items():
        target, _, protocol = name.partition("/")
        ports = (one.get("HostPort") or "0" for one in published or ())
        bindings += [(int(target), int(port), protocol or "tcp") for port in ports if port.isdecimal()]
    return bindings


def _task(
    container: Container, inspected: Spec, is_in_loop: bool, ask: Callable[[LastRunQuery], LastRun | None]
) -> Task:
    """Returns the run that tells most: in a restart loop, that is the last one that has ended."""
    detail = container_detail(inspected)
    is_running = (detail.state or container.state) in ("running", "paused")
    attachments = tuple(
        TaskAttachment(network_id=one.network_id, network_name=one.network, addresses=(one.ipv4,) * bool(one.ipv4))
        for one in container.networks
    )
    task = Task(
        id=container.id,
        service_id=container.id,
        container_id=container.id,
        node_id=container.node_id,
        slot=1,
        image=container.image,
        networks=attachments,
        message=container_health(container).reason or container.state,
        created=detail.started or container.since,
    )
    if is_running and not is_in_loop:
        return structs.replace(task, state="running", since=task.created)
    run = LastRun(detail.started, detail.exit_code if inspected else container.exit_code, detail.oom_killed)
    if is_running:
        query = LastRunQuery(container.node_id, container.id, detail.finished or 0.0)
        run = (ask(query) if inspected else None) or LastRun()
    task = structs.replace(task, desired_state="shutdown", created=run.started, since=detail.finished)
    if detail.error:
        return structs.replace(task, state="failed", error=detail.error, exit_code=run.exit_code)
    if container.state == "created" or (run.exit_code in _STOPPED and not is_in_loop and not run.was_oom_killed):
        return structs.replace(task, state="shutdown")
    if run.exit_code == 0:
        return structs.replace(task, state="complete", exit_code=0)
    error = NON_ZERO_EXIT + ("" if run.exit_code is None else f" ({run.exit_code})")
    return structs.replace(task, state="failed", error=error, exit_code=run.exit_code)
