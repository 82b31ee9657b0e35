"""Compose projects of an engine without a swarm, made from the labels of its containers."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from graphlib import CycleError, TopologicalSorter
from types import MappingProxyType

from backends import quoting
from backends.model import Container, Key, Kind, Snapshot, Value
from backends.state.grouping import Memo

_LABEL = "com.docker.compose."


class Project(Value, frozen=True, kw_only=True):
    """Containers with the same ``com.docker.compose.project``, except those of ``docker compose run``."""

    name: str
    containers: tuple[Container, ...]
    """In dependency order."""

    @property
    def key(self) -> Key:
        return Key(Kind.PROJECT, self.name)

    @property
    def running(self) -> int:
        return sum(one.state == "running" for one in self.containers)

    @property
    def services(self) -> tuple[str, ...]:
        """Names of its services, sorted."""
        return tuple(sorted({service_of(one) for one in self.containers}))

    @property
    def files(self) -> str:
        """Paths of its compose files on the machine where it was started, separated by commas."""
        return next((text for one in self.containers if (text := one.labels.get(f"{_LABEL}project.config_files"))), "")

    @property
    def command(self) -> str:
        """The ``docker …`` line that lists its containers."""
        return quoting.join(["docker", "ps", "--all", "--filter", f"label={_LABEL}project={self.name}"])


_PROJECTS: Memo[Mapping[str, Project]] = Memo()


def is_plain(snapshot: Snapshot) -> bool:
    """Returns whether the engine has responded and is not in a swarm."""
    return snapshot.engine is not None and not snapshot.in_swarm


def projects(snapshot: Snapshot) -> Mapping[str, Project]:
    """Returns the projects of a plain engine by name; none in a swarm."""
    if not is_plain(snapshot):
        return MappingProxyType({})
    return _PROJECTS.get((snapshot.containers,), lambda: _grouped(snapshot.containers.values()))


def service_of(container: Container) -> str:
    """Returns a container's Compose service name."""
    return container.labels.get(f"{_LABEL}service", "") or container.name


def _grouped(containers: Iterable[Container]) -> Mapping[str, Project]:
    by_project: dict[str, list[Container]] = {}
    for container in containers:
        if container.project and container.labels.get(f"{_LABEL}oneoff", "").lower() != "true":
            by_project.setdefault(container.project, []).append(container)
    return MappingProxyType({name: Project(name=name, containers=_ordered(all)) for name, all in by_project.items()})


def _ordered(containers: Iterable[Container]) -> tuple[Container, ...]:
    """Sorts containers by name, each after those of the services it depends on."""
    named = sorted(containers, key=lambda one: (one.name, one.id))
    graph: TopologicalSorter[str] = TopologicalSorter()
    for container in named:
        # ``db:service_healthy:false,cache:service_started:false``
        dependencies = container.labels.get(f"{_LABEL}depends_on", "").split(",")
        graph.add(service_of(container), *(name for part in dependencies if (name := part.partition(":")[0])))
    try:
        position = {service: at for at, service in enumerate(graph.static_order())}
    except CycleError:
        return tuple(named)
    return tuple(sorted(named, key=lambda one: position[service_of(one)]))
