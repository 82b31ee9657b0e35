"""Compose projects, derived from container labels."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from graphlib import CycleError, TopologicalSorter
from types import MappingProxyType

from msgspec.structs import replace

from backends.model import Container, Key, Kind, Snapshot, Value
from backends.state.grouping import Memo
from backends.util import quoting

_LABEL = "com.docker.compose."


class Project(Value, frozen=True, kw_only=True):
    """A Compose project: the containers that share a ``com.docker.compose.project`` label.

    One-off containers from ``docker compose run`` are excluded.
    """

    name: str
    containers: tuple[Container, ...]
    """The project's containers in start order: each comes after the containers that it depends on."""
    node_id: str = ""
    """The swarm node that has it. If empty, its key stands for the containers with its name on any node."""

    @property
    def key(self) -> Key:
        return Key(Kind.PROJECT, f"{self.node_id}/{self.name}" if self.node_id else self.name)

    @property
    def created(self) -> float | None:
        return min((each.created for each in self.containers if each.created is not None), default=None)

    @property
    def networks(self) -> tuple[str, ...]:
        """Names of the networks that its containers are on, sorted."""
        return tuple(sorted({attachment.network for each in self.containers for attachment in each.networks}))

    @property
    def running(self) -> int:
        return sum(container.state == "running" for container in self.containers)

    @property
    def services(self) -> tuple[str, ...]:
        """Names of the project's Compose services, sorted."""
        return tuple(sorted({service_of(container) for container in self.containers}))

    @property
    def files(self) -> str:
        """Comma-separated paths of the project's Compose files, on the machine where it was started."""
        return next(
            (text for container in self.containers if (text := container.labels.get(f"{_LABEL}project.config_files"))),
            "",
        )

    @property
    def command(self) -> str:
        """The docker command that lists the project's containers."""
        return quoting.join(["docker", "ps", "--all", "--filter", f"label={_LABEL}project={self.name}"])


_PROJECTS: Memo[Mapping[str, Project]] = Memo()


def is_standalone(snapshot: Snapshot) -> bool:
    """Returns whether the engine is known to be standalone, i.e. not in a swarm."""
    return snapshot.engine is not None and not snapshot.in_swarm


def projects(snapshot: Snapshot) -> Mapping[str, Project]:
    """Returns the Compose projects by the IDs of their keys. In a swarm, each node has its own."""
    group = _by_node if snapshot.in_swarm else by_project
    return _PROJECTS.get(snapshot, (snapshot.containers, group), lambda: group(snapshot.containers.values()))


def group_name(key: Key) -> str:
    """Returns the name of a stack or project, even if it no longer exists."""
    return key.id.rpartition("/")[2] if key.kind is Kind.PROJECT else key.id


def containers_of(snapshot: Snapshot, key: Key) -> tuple[Container, ...]:
    """Returns a project's containers. A key without a node gets those of all nodes."""
    project = projects(snapshot).get(key.id) or by_project(snapshot.containers.values()).get(key.id)
    return project.containers if project else ()


def service_of(container: Container) -> str:
    return container.labels.get(f"{_LABEL}service", "") or container.name


def by_project(containers: Iterable[Container]) -> Mapping[str, Project]:
    members: dict[str, list[Container]] = {}
    for container in containers:
        if container.project and container.labels.get(f"{_LABEL}oneoff", "").lower() != "true":
            members.setdefault(container.project, []).append(container)
    return MappingProxyType({name: Project(name=name, containers=_ordered(all)) for name, all in members.items()})


def _by_node(containers: Iterable[Container]) -> Mapping[str, Project]:
    members: dict[str, list[Container]] = {}
    for container in containers:
        if container.project and not container.task_id:  # a task inherits the label of an image that Compose built
            members.setdefault(container.node_id, []).append(container)
    found = (replace(each, node_id=id) for id, on_node in members.items() for each in by_project(on_node).values())
    return MappingProxyType({project.key.id: project for project in found})


def _ordered(containers: Iterable[Container]) -> tuple[Container, ...]:
    """Sorts a Compose project's containers so that each comes after its ``depends_on`` services.

    Containers of the same service are sorted by name. If the dependencies form a cycle, all are sorted by name.
    """
    named = sorted(containers, key=lambda container: (container.name, container.id))
    graph: TopologicalSorter[str] = TopologicalSorter()
    for container in named:
        # The label looks like ``db:service_healthy:false,cache:service_started:false``
        dependencies = container.labels.get(f"{_LABEL}depends_on", "").split(",")
        graph.add(service_of(container), *(name for part in dependencies if (name := part.partition(":")[0])))
    try:
        position = {service: at for at, service in enumerate(graph.static_order())}
    except CycleError:
        return tuple(named)
    return tuple(sorted(named, key=lambda container: position[service_of(container)]))
