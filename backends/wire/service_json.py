"""Services as the Engine API writes them: one struct per object, fields by the API's own names."""

from __future__ import annotations

from typing import Any

from backends.wire.common import NameOnly, Version
from backends.wire.lenient import StrList, StrMap, Wire


class VolumeDriverWire(Wire):
    """``DriverConfig`` of a volume mount."""

    Name: str = ""
    Options: StrMap = None


class VolumeOptionsWire(Wire):
    """``VolumeOptions`` of a mount."""

    DriverConfig: VolumeDriverWire | None = None


class MountWire(Wire):
    """Entry of ``Mounts``."""

    Type: str = "volume"
    Source: str = ""
    Target: str = ""
    ReadOnly: bool = False
    VolumeOptions: VolumeOptionsWire | None = None


class ConfigRefWire(Wire):
    """Entry of ``Configs``."""

    ConfigID: str = ""
    ConfigName: str = ""
    File: NameOnly | None = None


class SecretRefWire(Wire):
    """Entry of ``Secrets``."""

    SecretID: str = ""
    SecretName: str = ""
    File: NameOnly | None = None


class HealthcheckWire(Wire):
    """``Healthcheck``; nanoseconds."""

    Test: StrList = None
    Interval: int = 0
    Timeout: int = 0
    Retries: int = 0
    StartPeriod: int = 0


class ContainerSpec(Wire):
    Image: str = ""
    Labels: StrMap = None
    Command: StrList = None
    Args: StrList = None
    Hostname: str = ""
    Env: StrList = None
    Dir: str = ""
    User: str = ""
    ReadOnly: bool = False
    Init: bool | None = None
    CapabilityAdd: StrList = None
    CapabilityDrop: StrList = None
    Mounts: list[MountWire] | None = None
    Configs: list[ConfigRefWire] | None = None
    Secrets: list[SecretRefWire] | None = None
    Healthcheck: HealthcheckWire | None = None


class PluginSpecWire(Wire):
    """``PluginSpec`` of a plugin service."""

    Remote: str = ""


class DiscreteWire(Wire):
    """``DiscreteResourceSpec``: a count of one resource kind."""

    Kind: str = ""
    Value: int = 0


class NamedWire(Wire):
    """``NamedResourceSpec``: a single named resource."""

    Kind: str = ""


class GenericWire(Wire):
    """Entry of ``GenericResources``: one of the two is set."""

    DiscreteResourceSpec: DiscreteWire | None = None
    NamedResourceSpec: NamedWire | None = None


def generic(entries: list[GenericWire] | None) -> tuple[tuple[str, int], ...]:
    """Returns (kind, count) of generic resources."""
    counts: dict[str, int] = {}
    for entry in entries or ():
        if entry.DiscreteResourceSpec is not None:
            kind, count = entry.DiscreteResourceSpec.Kind, entry.DiscreteResourceSpec.Value
        elif entry.NamedResourceSpec is not None:
            kind, count = entry.NamedResourceSpec.Kind, 1
        else:
            continue
        counts[kind] = counts.get(kind, 0) + count
    return tuple(counts.items())


class LimitsWire(Wire):
    """``Limits`` or ``Reservations``, or what a node has."""

    NanoCPUs: int = 0
    MemoryBytes: int = 0
    Pids: int = 0
    GenericResources: list[GenericWire] | None = None


class ResourcesWire(Wire):
    Limits: LimitsWire | None = None
    Reservations: LimitsWire | None = None


class RestartPolicyWire(Wire):
    """``RestartPolicy``; nanoseconds."""

    Condition: str = "any"
    Delay: int | None = None
    MaxAttempts: int | None = None
    Window: int | None = None


class SpreadWire(Wire):
    """``Spread`` of a placement preference."""

    SpreadDescriptor: str = ""


class PreferenceWire(Wire):
    Spread: SpreadWire | None = None


class PlatformWire(Wire):
    """Platform of a node, or one that an image supports."""

    Architecture: str = ""
    OS: str = ""


class PlacementWire(Wire):
    Constraints: StrList = None
    Preferences: list[PreferenceWire] | None = None
    MaxReplicas: int = 0
    Platforms: list[PlatformWire] | None = None


class NetworkTargetWire(Wire):
    """Network of a spec."""

    Target: str = ""
    Aliases: StrList = None


class TaskTemplate(Wire):
    ContainerSpec: ContainerSpec | None = None
    PluginSpec: PluginSpecWire | None = None
    Resources: ResourcesWire | None = None
    RestartPolicy: RestartPolicyWire | None = None
    Placement: PlacementWire | None = None
    Networks: list[NetworkTargetWire] | None = None
    LogDriver: NameOnly | None = None
    ForceUpdate: int = 0


class ReplicatedWire(Wire):
    Replicas: int | None = None


class ReplicatedJobWire(Wire):
    MaxConcurrent: int | None = None
    TotalCompletions: int | None = None


class ModeWire(Wire):
    """``Mode``: one of the four is set."""

    Replicated: ReplicatedWire | None = None
    Global: dict[str, Any] | None = None
    ReplicatedJob: ReplicatedJobWire | None = None
    GlobalJob: dict[str, Any] | None = None


class RolloutWire(Wire):
    """``UpdateConfig`` or ``RollbackConfig``; nanoseconds."""

    Parallelism: int = 0
    Delay: int = 0
    FailureAction: str = "pause"
    Monitor: int = 5_000_000_000
    MaxFailureRatio: float = 0.0
    Order: str = "stop-first"


class PortWire(Wire):
    """Port of ``EndpointSpec`` or ``Endpoint``."""

    Protocol: str = "tcp"
    TargetPort: int = 0
    PublishedPort: int = 0
    PublishMode: str = "ingress"


class EndpointSpecWire(Wire):
    Mode: str = "vip"
    Ports: list[PortWire] | None = None


class ServiceSpec(Wire):
    """``Spec`` (and ``PreviousSpec``)."""

    Name: str = ""
    Labels: StrMap = None
    TaskTemplate: TaskTemplate | None = None
    Mode: ModeWire | None = None
    UpdateConfig: RolloutWire | None = None
    RollbackConfig: RolloutWire | None = None
    Networks: list[NetworkTargetWire] | None = None
    EndpointSpec: EndpointSpecWire | None = None


class VirtualIPWire(Wire):
    """Entry of ``VirtualIPs``."""

    NetworkID: str = ""
    Addr: str = ""


class EndpointWire(Wire):
    """``Endpoint``: the allocator's result for the spec."""

    Spec: EndpointSpecWire | None = None
    Ports: list[PortWire] | None = None
    VirtualIPs: list[VirtualIPWire] | None = None


class UpdateStatusWire(Wire):
    State: str = ""
    StartedAt: str = ""
    CompletedAt: str = ""
    Message: str = ""


class ServiceStatusWire(Wire):
    """``ServiceStatus``, only with ``?status=true``."""

    RunningTasks: int = 0
    DesiredTasks: int = 0
    CompletedTasks: int = 0


class JobStatusWire(Wire):
    JobIteration: Version | None = None


class ServiceWire(Wire):
    """Row of ``GET /services``."""

    ID: str = ""
    Version: Version | None = None
    CreatedAt: str = ""
    UpdatedAt: str = ""
    Spec: ServiceSpec | None = None
    PreviousSpec: ServiceSpec | None = None
    Endpoint: EndpointWire | None = None
    UpdateStatus: UpdateStatusWire | None = None
    ServiceStatus: ServiceStatusWire | None = None
    JobStatus: JobStatusWire | None = None
