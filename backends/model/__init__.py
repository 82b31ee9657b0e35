"""Immutable classes for a swarm's objects, such as services and nodes. They never contact a Docker engine."""

from __future__ import annotations

from backends.model.base import STACK_LABEL, Key, Kind, Value
from backends.model.container import (
    RUNNING,
    Attachment,
    Container,
    ContainerDetail,
    ContainerMount,
    HealthProbe,
    PortBinding,
)
from backends.model.event import Event, EventSource
from backends.model.network import Endpoint, Ipam, IpamConfig, Network, Peer
from backends.model.node import ManagerStatus, Node, Plugin
from backends.model.service import (
    Healthcheck,
    Mode,
    MountSpec,
    PublishedPort,
    Resources,
    RestartPolicy,
    RolloutConfig,
    Service,
    ServiceNetwork,
    UpdateStatus,
    VirtualIP,
)
from backends.model.snapshot import EMPTY, Caches, Changes, Link, LinkState, NetworkCheckFault, Snapshot
from backends.model.storage import Config, Image, Secret, Stack, Volume
from backends.model.swarm import ClockOffset, EngineInfo, Swarm, SwarmMembership
from backends.model.task import Task, TaskAttachment

__all__ = [
    "EMPTY",
    "RUNNING",
    "STACK_LABEL",
    "Attachment",
    "Caches",
    "Changes",
    "ClockOffset",
    "Config",
    "Container",
    "ContainerDetail",
    "ContainerMount",
    "Endpoint",
    "EngineInfo",
    "Event",
    "EventSource",
    "HealthProbe",
    "Healthcheck",
    "Image",
    "Ipam",
    "IpamConfig",
    "Key",
    "Kind",
    "Link",
    "LinkState",
    "ManagerStatus",
    "Mode",
    "MountSpec",
    "Network",
    "NetworkCheckFault",
    "Node",
    "Peer",
    "Plugin",
    "PortBinding",
    "PublishedPort",
    "Resources",
    "RestartPolicy",
    "RolloutConfig",
    "Secret",
    "Service",
    "ServiceNetwork",
    "Snapshot",
    "Stack",
    "Swarm",
    "SwarmMembership",
    "Task",
    "TaskAttachment",
    "UpdateStatus",
    "Value",
    "VirtualIP",
    "Volume",
]
