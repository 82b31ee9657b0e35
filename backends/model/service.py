"""Services and the commonly used parts of their spec."""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import StrEnum

from backends.model.base import (
    CONFINED_LABEL,
    HELD_LABEL,
    STACK_LABEL,
    STOPPED_CONSTRAINT,
    STOPPED_LABEL,
    SURGE_LABEL,
    Key,
    Kind,
    Value,
)

#: Label on a temporary copy of a service, which dnet-tui creates to run a one-off command, and on the copy's container.
#: Its value is the name of the original service.
ONE_OFF_LABEL = "dnet-tui.copy-of"
#: The label in which ``docker stack deploy`` stores the image name as written in the Compose file.
IMAGE_LABEL = "com.docker.stack.image"


def is_pinned(image: str, labels: Mapping[str, str]) -> bool:
    """Returns whether the user pinned a service's image to a digest, in which case it must not be updated by tag.

    That is the case if the image has a digest but no tag, or if the Compose file specified the digest.
    """
    name, at, _ = image.partition("@")
    return "@" in labels.get(IMAGE_LABEL, "") or (bool(at) and ":" not in name.rpartition("/")[2])


class Mode(StrEnum):
    """Mode of a service, as in ``--mode``."""

    REPLICATED = "replicated"
    GLOBAL = "global"
    REPLICATED_JOB = "replicated-job"
    GLOBAL_JOB = "global-job"

    @property
    def is_global(self) -> bool:
        """True if the mode runs one task per node."""
        return self in (Mode.GLOBAL, Mode.GLOBAL_JOB)


class PublishedPort(Value, frozen=True, kw_only=True):
    """Published port of a service. ``published`` is 0 until the engine chooses one."""

    target: int
    published: int = 0
    protocol: str = "tcp"
    mode: str = "ingress"
    """``ingress`` (published on every node) or ``host``."""


class VirtualIP(Value, frozen=True, kw_only=True):
    """A service's virtual IP on one network, in CIDR notation, such as ``10.0.9.2/24``."""

    network_id: str
    address: str


class ServiceNetwork(Value, frozen=True, kw_only=True):
    """Network that a service's tasks are attached to.

    ``target`` is the network's ID. In old stack specs, it may be the network's name instead.
    """

    target: str
    aliases: tuple[str, ...] = ()


class MountSpec(Value, frozen=True, kw_only=True):
    type: str = "volume"
    source: str = ""
    target: str = ""
    read_only: bool = False
    driver: str = ""
    """Driver of the volume; empty for the default."""
    filesystem: str = ""
    """The volume driver's ``type`` option, such as ``nfs``."""
    subpath: str = ""
    device: str = ""
    """The host path behind a volume with the option ``o=bind``."""
    labels: tuple[str, ...] = ()
    """The volume's ``storage_labels``."""
    external: bool = False
    """True if the spec only names the volume, which may have been created beforehand with any options."""

    @property
    def is_per_slot(self) -> bool:
        """True if each replica mounts a source of its own, which is named after its slot."""
        return ".Task.Slot" in self.source

    @property
    def holds_data(self) -> bool:
        is_special = re.search(r"\.sock$|^/(dev|proc|sys|etc/localtime|etc/timezone)(/|$)", self.source)
        return bool(self.source) and not self.read_only and not is_special


class Resources(Value, frozen=True, kw_only=True):
    """Resource limits and reservations; 0 means unset. CPU is in billionths of a core, memory in bytes."""

    limit_cpu: int = 0
    limit_memory: int = 0
    limit_pids: int = 0
    reserve_cpu: int = 0
    reserve_memory: int = 0
    reserve_generic: tuple[tuple[str, int], ...] = ()
    """(resource name, count) of each reserved generic resource, such as ``("GPU", 2)``."""


class RestartPolicy(Value, frozen=True, kw_only=True):
    """Restart policy of tasks. Delays are in seconds; a ``max_attempts`` of 0 means unlimited."""

    condition: str = "any"
    delay: float = 5.0
    max_attempts: int = 0
    window: float = 0.0

    @property
    def may_give_up(self) -> bool:
        """True if Swarm may leave a failed task without a replacement."""
        return self.condition == "none" or self.max_attempts > 0


class RolloutConfig(Value, frozen=True, kw_only=True):
    """Settings of an update or rollback. Delays are in seconds; a ``parallelism`` of 0 updates all tasks at once."""

    parallelism: int = 1
    delay: float = 0.0
    failure_action: str = "pause"
    monitor: float = 5.0
    max_failure_ratio: float = 0.0
    order: str = "stop-first"

    def allowed_failures(self, replicas: int) -> int:
        return int(self.max_failure_ratio * replicas + 1e-6)


class Healthcheck(Value, frozen=True, kw_only=True):
    """A service's health check override. Times are in seconds; 0 inherits the image's value."""

    test: tuple[str, ...] = ()
    interval: float = 0.0
    timeout: float = 0.0
    retries: int = 0
    start_period: float = 0.0


class UpdateStatus(Value, frozen=True, kw_only=True):
    """Status of a service's most recent rolling update or rollback.

    ``state`` is reported by the engine: ``updating``, ``paused``, ``completed``, ``rollback_started``,
    ``rollback_paused`` or ``rollback_completed``.
    """

    state: str
    message: str = ""
    started: float | None = None
    completed: float | None = None


class Service(Value, frozen=True, kw_only=True):
    """A service with its task counts (``GET /services?status=true``)."""

    id: str
    version: int = 0
    name: str = ""
    image: str = ""
    """Full image reference, including the digest."""
    mode: Mode = Mode.REPLICATED
    replicas: int | None = None
    """Replica count in the spec (replicated and replicated-job); ``None`` for global modes."""
    running: int = 0
    desired: int = 0
    """Desired number of tasks. Like ``running``, it is counted by the engine (``ServiceStatus``)."""
    completed: int = 0
    """Number of completed tasks, if the service is a job."""
    has_counts: bool = False
    """True if the engine's response included task counts (``ServiceStatus``). Otherwise, dnet-tui counts the service's
    tasks itself.
    """
    labels: dict[str, str] = {}
    container_labels: dict[str, str] = {}
    ports: tuple[PublishedPort, ...] = ()
    endpoint_mode: str = "vip"
    virtual_ips: tuple[VirtualIP, ...] = ()
    networks: tuple[ServiceNetwork, ...] = ()
    env: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()
    user: str = ""
    workdir: str = ""
    hostname: str = ""
    read_only: bool = False
    init: bool = False
    stop_grace: float = 0.0
    """Seconds between the stop signal and SIGKILL; 0 if the spec does not say."""
    cap_add: tuple[str, ...] = ()
    cap_drop: tuple[str, ...] = ()
    mounts: tuple[MountSpec, ...] = ()
    configs: tuple[tuple[str, str], ...] = ()
    """(config name, path in the container) of each config that the service uses."""
    secrets: tuple[tuple[str, str], ...] = ()
    """(secret name, file name under /run/secrets) of each secret that the service uses."""
    config_ids: tuple[str, ...] = ()
    secret_ids: tuple[str, ...] = ()
    constraints: tuple[str, ...] = ()
    preferences: tuple[str, ...] = ()
    platforms: tuple[str, ...] = ()
    max_per_node: int = 0
    resources: Resources = Resources()
    restart: RestartPolicy = RestartPolicy()
    update_config: RolloutConfig | None = None
    rollback_config: RolloutConfig | None = None
    healthcheck: Healthcheck | None = None
    log_driver: str = ""
    driver_options: tuple[str, ...] = ()
    """``NAME=value`` for each option of the log and volume drivers, whose secrets may recur in other fields."""
    update: UpdateStatus | None = None
    previous_image: str = ""
    """Image of the previous spec; empty if there is none."""
    previous_mounts: tuple[MountSpec, ...] | None = None
    """Mounts of the previous spec; ``None`` unless the last update changed them."""
    last_changed: tuple[str, ...] = ()
    """The settings that differ from the previous spec, such as ``environment``; without the image and replicas."""
    iteration: int = 0
    """Number of a job's current run; every update starts a new run."""
    created: float | None = None
    updated: float | None = None

    @property
    def key(self) -> Key:
        return Key(Kind.SERVICE, self.id)

    @property
    def stack(self) -> str:
        """Name of the service's stack, or empty."""
        return self.labels.get(STACK_LABEL, "")

    @property
    def is_one_off(self) -> bool:
        """True if this is a temporary copy of another service, created by dnet-tui to run a one-off command.

        The state of such a copy is never reported as a problem.
        """
        return ONE_OFF_LABEL in self.labels

    @property
    def is_pinned(self) -> bool:
        return is_pinned(self.image, self.labels)

    @property
    def is_stopped(self) -> bool:
        """True if dnet-tui stopped the service as part of stopping its stack, and it has not been scaled up since."""
        return STOPPED_LABEL in self.labels and (self.replicas == 0 or STOPPED_CONSTRAINT in self.constraints)

    @property
    def holder(self) -> str:
        """The title of the procedure that has stopped the service, or is starting it again, if any."""
        return self.labels.get(HELD_LABEL, "")

    @property
    def is_held(self) -> bool:
        return HELD_LABEL in self.labels

    @property
    def is_confined(self) -> bool:
        """True if a drain keeps the service on its nodes."""
        return CONFINED_LABEL in self.labels

    @property
    def is_surged(self) -> bool:
        """True if a drain or rebalancing has changed the replica count for a moment."""
        return SURGE_LABEL in self.labels

    @property
    def is_rolled_back(self) -> bool:
        """True if the service's last update was rolled back, even if the rollback is still running or is paused."""
        return self.update is not None and self.update.state.startswith("rollback_")

    @property
    def is_auto_rolled_back(self) -> bool:
        """True if Swarm began the rollback by itself, in which case it drops the previous spec."""
        return self.is_rolled_back and not self.previous_image

    @property
    def is_updating(self) -> bool:
        """True while Swarm reports an update or rollback as under way."""
        return self.update is not None and self.update.state in ("updating", "rollback_started")

    @property
    def has_paused_update(self) -> bool:
        """True if Swarm has paused an update or a rollback. Any write to the service resumes it."""
        return self.update is not None and self.update.state.endswith("paused")

    @property
    def starts_first(self) -> bool:
        """True if an update starts each new task before it stops the old one."""
        return self.update_config is not None and self.update_config.order == "start-first"

    @property
    def rollback_may_help(self) -> bool:
        """True if the last update changed the image, so that a rollback might fix a failing service.

        False if the service was already rolled back: another rollback would bring back the rejected image.
        """
        return self.previous_image not in ("", self.image) and not self.is_rolled_back

    @property
    def is_job(self) -> bool:
        return self.mode in (Mode.REPLICATED_JOB, Mode.GLOBAL_JOB)
