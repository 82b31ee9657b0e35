"""The tools that deploy services for their users: how each is recognized, and what its next deploy overwrites.

The facts come from each tool's source. Menu names are those that recent versions share.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from enum import Enum
from fnmatch import fnmatchcase
from types import MappingProxyType

from backends.model import Container, Service, Snapshot, Value
from backends.model.base import MANAGED_BY_LABEL
from backends.state.grouping import Memo
from backends.state.relations import relations
from backends.util.redaction import redacted_text

#: The value of the label or setting which says that no tool manages a service.
_NO_TOOL = "none"
_MAX_NAME = 40


class Aspect(Enum):
    """What a change concerns, in the terms of these tools' forms."""

    PLACEMENT = "placement"
    REPLICAS = "replicas"
    IMAGE = "image"
    ENVIRONMENT = "environment"
    MOUNTS = "mounts"
    PORTS = "ports"
    NETWORKS = "networks"
    RESOURCES = "resources"
    HEALTH_CHECK = "health check"
    UPDATE_ORDER = "update order"
    LABELS = "labels"
    OTHER = "other settings"
    ANY = "unknown settings"
    DOMAIN_PORT = "container port"
    REGISTRY = "registry"


class DeployTool(Value, frozen=True, kw_only=True):
    name: str
    labels: tuple[str, ...] = ()
    """Keys that prove it, on a service or its containers."""
    suggests: Callable[[Service | Container, Snapshot], bool] | None = None
    """Whether weaker signs point to it."""
    own_parts: str = ""
    """Matches the names of its own services and containers, such as its proxy, once it is recognized."""
    places: Mapping[Aspect, str] = MappingProxyType({})
    """Where its users set each aspect. A deploy overwrites these, and may overwrite others."""
    keeps: frozenset[Aspect] = frozenset()
    """What a deploy is known to leave as it is."""
    stack_place: str = ""
    """Replaces ``places`` for a stack or Compose project, if users write its file."""
    pins_by_id: bool = False
    """True if a deploy replaces only the constraints on ``node.id``, and keeps the others."""
    runs_servers: bool = False
    """True if each of its services outside a stack is meant to keep running."""
    local_build: str = ""
    """Matches the images that it builds without a registry. ``{}`` stands for the service's name."""
    default_constraint: str = ""
    """What it gives a service with mounts, unless the user has set a placement."""


class ManagedBy(Value, frozen=True):
    tool: DeployTool
    is_certain: bool = True
    is_own_part: bool = False
    """True for a part of the tool itself. Nothing is known about how the tool updates that."""

    @property
    def text(self) -> str:
        return self.tool.name if self.is_certain else f"probably {self.tool.name}"


def _runs_dokploy(snapshot: Snapshot) -> bool:
    services = snapshot.services.values()
    return any("dokploy/dokploy:" in service.image or service.name == "dokploy-traefik" for service in services)


def _suggests_dokploy(item: Service | Container, snapshot: Snapshot) -> bool:
    """Before 0.31, Dokploy set no label."""
    if isinstance(item, Container):
        return item.labels.get("com.docker.compose.project.working_dir", "").startswith("/etc/dokploy/compose/")
    if not _RUNS_DOKPLOY.get(snapshot, (snapshot.services,), lambda: _runs_dokploy(snapshot)):
        return False
    # Six random characters. Those without a letter after a digit could be a word, such as ``mysql8``.
    has_generated_name = re.search(r"-(?=\w*\d[a-z])[a-z\d]{6}$", item.stack or item.name) is not None
    has_its_files = any(mount.source.startswith("/etc/dokploy/") for mount in item.mounts)
    is_on_its_network = any(network.name == "dokploy-network" for network in relations(snapshot).networks_of(item))
    return has_generated_name or has_its_files or is_on_its_network


def _suggests_caprover(item: Service | Container, snapshot: Snapshot) -> bool:
    """Before 1.15, CapRover set no label of its own name."""
    if isinstance(item, Container):
        return False
    return item.name.startswith("srv-captain--") or "randomLabelForceUpdate" in item.container_labels


TOOLS = (
    DeployTool(
        name="CapRover",
        labels=("com.caprover.managed",),
        suggests=_suggests_caprover,
        own_parts=r"captain-(captain|nginx|certbot|registry)",
        places={
            Aspect.PLACEMENT: "App Configs > Node ID",
            Aspect.REPLICAS: "App Configs > Instance Count",
            Aspect.IMAGE: "Deployment",
            Aspect.ENVIRONMENT: "App Configs > Environment Variables",
            Aspect.MOUNTS: "App Configs > Persistent Directories",
            Aspect.PORTS: "App Configs > Port Mapping",
            Aspect.NETWORKS: "App Configs > Service Update Override",
            Aspect.UPDATE_ORDER: "App Configs > Service Update Override",
            Aspect.DOMAIN_PORT: "HTTP Settings > Container HTTP Port",
            Aspect.REGISTRY: "Docker Registries > Default Push Registry",
        },
        keeps=frozenset({Aspect.RESOURCES, Aspect.HEALTH_CHECK, Aspect.LABELS, Aspect.OTHER}),
        pins_by_id=True,
        runs_servers=True,
        local_build=r"img-captain-[^/]+",
    ),
    DeployTool(
        name="Coolify",
        labels=("coolify.managed", "coolify.applicationId", "coolify.applicationUuid"),
        own_parts=r"coolify(-proxy(_\w+)?|-db|-redis|-realtime|-sentinel)?",
        places={Aspect.PLACEMENT: "Swarm > Custom placement constraints", Aspect.REPLICAS: "Swarm > Replicas"},
    ),
    DeployTool(
        name="Dokploy",
        labels=("dokploy.application.id",),
        suggests=_suggests_dokploy,
        own_parts=r"dokploy(-postgres|-redis|-traefik|-monitoring)?",
        places={
            Aspect.PLACEMENT: "Swarm > Placement",
            Aspect.REPLICAS: "Replicas",
            Aspect.IMAGE: "its source or image",
            Aspect.ENVIRONMENT: "Environment",
            Aspect.MOUNTS: "Volumes",
            Aspect.PORTS: "Ports",
            Aspect.NETWORKS: "Networks",
            Aspect.RESOURCES: "Resources",
            Aspect.HEALTH_CHECK: "Swarm > Health check",
            Aspect.UPDATE_ORDER: "Swarm > Update config",
            Aspect.DOMAIN_PORT: "Domains > Container port",
            Aspect.REGISTRY: "Registry",
        },
        stack_place="its Compose file",
        runs_servers=True,
        local_build=r"{}:latest",
        default_constraint="node.role==manager",
    ),
)
_RUNS_DOKPLOY: Memo[bool] = Memo()


def managed_by(item: Service | Container, snapshot: Snapshot) -> ManagedBy | None:
    """The user's label comes first, then a tool's own label, then the user's setting, and then weaker signs."""
    if isinstance(item, Container) and item.service_id in snapshot.services:
        item = snapshot.services[item.service_id]
    labels = item.labels if isinstance(item, Container) else item.container_labels | item.labels
    if name := labels.get(MANAGED_BY_LABEL, "").strip():
        return _named(name, item)
    for tool in TOOLS:
        if any(labels.get(key, "false") != "false" for key in tool.labels):
            return _managed(tool, item)
    if name := _from_setting(item, snapshot.declared_tools):
        return _named(name, item)
    for tool in TOOLS:
        if tool.suggests is not None and tool.suggests(item, snapshot):
            return _managed(tool, item, is_certain=False)
    return None


def managed_text(item: Service | Container, snapshot: Snapshot) -> str:
    """Returns ``CapRover``, ``probably Dokploy``, or an empty string."""
    managed = managed_by(item, snapshot)
    return managed.text if managed else ""


def is_local_build(image: str, service: Service, managed: ManagedBy) -> bool:
    return re.fullmatch(managed.tool.local_build.format(re.escape(service.name)), image) is not None


def _from_setting(item: Service | Container, declared: Mapping[str, str]) -> str:
    group = item.stack if isinstance(item, Service) else item.project
    names = [name for name in (item.name, group) if name]
    for pattern, tool_name in declared.items():
        if any(fnmatchcase(name, pattern) for name in names):
            return tool_name
    return ""


def _named(name: str, item: Service | Container) -> ManagedBy | None:
    if name.lower() == _NO_TOOL:
        return None
    known = next((tool for tool in TOOLS if tool.name.lower() == name.lower()), None)
    return _managed(known or DeployTool(name=" ".join(redacted_text(name).split())[:_MAX_NAME]), item)


def _managed(tool: DeployTool, item: Service | Container, *, is_certain: bool = True) -> ManagedBy:
    if tool.own_parts and re.fullmatch(tool.own_parts, item.name):
        return ManagedBy(DeployTool(name=tool.name), is_certain, is_own_part=True)
    return ManagedBy(tool, is_certain)
