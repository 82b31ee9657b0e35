"""Structs that mirror the Engine API's service objects, with the API's field names."""

from typing import Any

from backends.model.wire.common import NameOnly, ObjectVersion
from backends.model.wire.lenient import StrList, StrMap, Wire


class VolumeDriverWire(Wire):
    Name: str = ""
    Options: StrMap = None


class VolumeOptionsWire(Wire):
    DriverConfig: VolumeDriverWire | None = None
    Subpath: str = ""
    Labels: StrMap = None


class MountWire(Wire):
    """An entry of a service's ``ContainerSpec.Mounts`` in the Engine API."""

    Type: str = "volume"
    Source: str = ""
    Target: str = ""
    ReadOnly: bool = False
    VolumeOptions: VolumeOptionsWire | None = None


class ConfigRefWire(Wire):
    """A service's reference to a config: an entry of ``ContainerSpec.Configs``."""

    ConfigID: str = ""
    ConfigName: str = ""
    File: NameOnly | None = None


class SecretRefWire(Wire):
    """A service's reference to a secret: an entry of ``ContainerSpec.Secrets``."""

    SecretID: str = ""
    SecretName: str = ""
    File: NameOnly | None = None


class HealthcheckWire(Wire):
    """A service's health check settings. Durations are in nanoseconds."""

    Test: StrList = None
    Interval: int = 0
    Timeout: int = 0
    Retries: int = 0
    StartPeriod: int = 0


class ContainerSpecWire(Wire):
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
    StopGracePeriod: int | None = None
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
    """The Engine API's ``DiscreteResourceSpec``: a generic resource given as a count, such as ``GPU=2``."""

    Kind: str = ""
    Value: int = 0


class NamedWire(Wire):
    """The Engine API's ``NamedResourceSpec``: a generic resource given by name, such as ``GPU=UUID1``."""

    Kind: str = ""


class GenericWire(Wire):
    """Entry of ``GenericResources``. Exactly one field is set."""

    DiscreteResourceSpec: DiscreteWire | None = None
    NamedResourceSpec: NamedWire | None = None


def generic(entries: list[GenericWire] | None) -> tuple[tuple[str, int], ...]:
    """Sums up generic resources, such as GPUs, into (kind, count) pairs."""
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
    """A service's ``Limits`` or ``Reservations``, or a node's total resources."""

    NanoCPUs: int = 0
    MemoryBytes: int = 0
    Pids: int = 0
    GenericResources: list[GenericWire] | None = None


class ResourcesWire(Wire):
    Limits: LimitsWire | None = None
    Reservations: LimitsWire | None = None


class RestartPolicyWire(Wire):
    """A service's restart policy. Durations are in nanoseconds."""

    Condition: str = "any"
    Delay: int | None = None
    MaxAttempts: int | None = None
    Window: int | None = None


class SpreadWire(Wire):
    SpreadDescriptor: str = ""


class PreferenceWire(Wire):
    Spread: SpreadWire | None = None


class PlatformWire(Wire):
    """An operating system and CPU architecture. Describes a node, or a platform that an image supports."""

    Architecture: str = ""
    OS: str = ""


class PlacementWire(Wire):
    Constraints: StrList = None
    Preferences: list[PreferenceWire] | None = None
    MaxReplicas: int = 0
    Platforms: list[PlatformWire] | None = None


class NetworkTargetWire(Wire):
    """A service's attachment to a network: an entry of ``Networks`` in its spec."""

    Target: str = ""
    Aliases: StrList = None


class TaskTemplateWire(Wire):
    ContainerSpec: ContainerSpecWire | None = None
    PluginSpec: PluginSpecWire | None = None
    Resources: ResourcesWire | None = None
    RestartPolicy: RestartPolicyWire | None = None
    Placement: PlacementWire | None = None
    Networks: list[NetworkTargetWire] | None = None
    LogDriver: VolumeDriverWire | None = None


class ReplicatedWire(Wire):
    Replicas: int | None = None


class ReplicatedJobWire(Wire):
    MaxConcurrent: int | None = None
    TotalCompletions: int | None = None


class ModeWire(Wire):
    """A service's mode (replicated, global or job). Exactly one field is set."""

    Replicated: ReplicatedWire | None = None
    Global: dict[str, Any] | None = None
    ReplicatedJob: ReplicatedJobWire | None = None
    GlobalJob: dict[str, Any] | None = None


class RolloutWire(Wire):
    """``UpdateConfig`` or ``RollbackConfig``. Durations are in nanoseconds."""

    Parallelism: int = 0
    Delay: int = 0
    FailureAction: str = "pause"
    Monitor: int = 5_000_000_000
    MaxFailureRatio: float = 0.0
    Order: str = "stop-first"


class PortWire(Wire):
    """A published port of a service: an entry of ``EndpointSpec.Ports`` or ``Endpoint.Ports``."""

    Protocol: str = "tcp"
    TargetPort: int = 0
    PublishedPort: int = 0
    PublishMode: str = "ingress"


class EndpointSpecWire(Wire):
    Mode: str = "vip"
    Ports: list[PortWire] | None = None


class ServiceSpec(Wire):
    """A service's ``Spec`` or ``PreviousSpec`` in the Engine API."""

    Name: str = ""
    Labels: StrMap = None
    TaskTemplate: TaskTemplateWire | None = None
    Mode: ModeWire | None = None
    UpdateConfig: RolloutWire | None = None
    RollbackConfig: RolloutWire | None = None
    Networks: list[NetworkTargetWire] | None = None
    EndpointSpec: EndpointSpecWire | None = None


class VirtualIPWire(Wire):
    """A service's virtual IP on one network: an entry of ``Endpoint.VirtualIPs``."""

    NetworkID: str = ""
    Addr: str = ""


class EndpointWire(Wire):
    """A service's ``Endpoint``: the ports and virtual IPs that the swarm has allocated to it."""

    Spec: EndpointSpecWire | None = None
    Ports: list[PortWire] | None = None
    VirtualIPs: list[VirtualIPWire] | None = None


class UpdateStatusWire(Wire):
    State: str = ""
    StartedAt: str = ""
    CompletedAt: str = ""
    Message: str = ""


class ServiceStatusWire(Wire):
    """A service's task counts, which the engine returns only for ``GET /services?status=true``."""

    RunningTasks: int = 0
    DesiredTasks: int = 0
    CompletedTasks: int = 0


class JobStatusWire(Wire):
    JobIteration: ObjectVersion | None = None


class ServiceWire(Wire):
    """One service in the response of ``GET /services``."""

    ID: str = ""
    Version: ObjectVersion | None = None
    CreatedAt: str = ""
    UpdatedAt: str = ""
    Spec: ServiceSpec | None = None
    PreviousSpec: ServiceSpec | None = None
    Endpoint: EndpointWire | None = None
    UpdateStatus: UpdateStatusWire | None = None
    ServiceStatus: ServiceStatusWire | None = None
    JobStatus: JobStatusWire | None = None
