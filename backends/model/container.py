"""Data classes for containers, from ``GET /containers/json?all=true`` and ``GET /containers/ID/json``."""

from __future__ import annotations

from backends.model.base import STACK_LABEL, Key, Kind, Value

_KIND = Kind.CONTAINER

#: The label with the ID of a container's task.
TASK_LABEL = "com.docker.swarm.task.id"
PROJECT_LABEL = "com.docker.compose.project"


class PortBinding(Value, frozen=True, kw_only=True):
    """A container port. ``host_port`` is 0 if the port is exposed but not published."""

    container_port: int
    protocol: str = "tcp"
    host_ip: str = ""
    host_port: int = 0


class Attachment(Value, frozen=True, kw_only=True):
    """Endpoint of a container on one network."""

    network: str
    """Network name, as reported in the container list."""
    network_id: str = ""
    endpoint_id: str = ""
    ipv4: str = ""
    prefix: int = 0
    ipv6: str = ""
    gateway: str = ""
    mac: str = ""
    aliases: tuple[str, ...] = ()

    def is_on(self, network_id: str, name: str) -> bool:
        """Returns whether this endpoint is on the network with the given ID and name.

        The name is compared only if the endpoint has no network ID, which is the case if its container never started.
        """
        return self.network_id == network_id if self.network_id else self.network == name


#: States in which a container has processes.
RUNNING = frozenset({"running", "paused", "restarting"})


class ContainerMount(Value, frozen=True, kw_only=True):
    """Mount of a container. ``name`` is set only for volumes."""

    type: str = "bind"
    name: str = ""
    source: str = ""
    destination: str = ""
    read_only: bool = False


#: A container that has run for this many seconds is no longer in a restart loop.
STAYS_UP = 120.0
#: The failed checks in a row that make a container unhealthy, unless its check sets another number.
HEALTH_RETRIES = 3
#: The default seconds between two checks.
HEALTH_INTERVAL = 30.0


class RestartLoop(Value, frozen=True, kw_only=True):
    """The repeated brief runs of a container with a restart policy. Times are by its engine's clock."""

    restarts: int = 0
    exit_code: int | None = None
    """Of the last run; ``None`` if no exit was seen, since a running container does not report it."""
    began_before: float = 0.0
    last_change: float = 0.0
    """Time of the last start or exit."""


class Container(Value, frozen=True, kw_only=True):
    """A container on one node, standalone or belonging to a task."""

    id: str
    name: str = ""
    node_id: str = ""
    """ID of the container's swarm node; empty on a standalone engine."""
    image: str = ""
    image_id: str = ""
    command: str = ""
    created: float | None = None
    since: float | None = None
    """Time at which the container entered its current state. Exact if taken from an event; otherwise estimated from the
    status text, such as ``Up 2 days``.
    """
    state: str = "created"
    """``created``, ``running``, ``paused``, ``restarting``, ``exited``, ``dead`` or ``removing``."""
    health: str = ""
    """``starting``, ``healthy`` or ``unhealthy``; empty if there is no health check. A pause does not change it."""
    exit_code: int | None = None
    status: str = ""
    """The engine's status text, such as ``Up 2 days (healthy)``, as of the last time the containers were listed."""
    labels: dict[str, str] = {}
    ports: tuple[PortBinding, ...] = ()
    networks: tuple[Attachment, ...] = ()
    network_mode: str = ""
    mounts: tuple[ContainerMount, ...] = ()
    restart_loop: RestartLoop | None = None
    """Set by the feed while the container keeps restarting, whatever its state at the moment."""

    def aliases_of(self, attachment: Attachment) -> tuple[str, ...]:
        """Returns the aliases of one of its endpoints, without the name and short ID that the engine adds."""
        return tuple(alias for alias in attachment.aliases if alias not in (self.name, self.id[:12]))

    @property
    def key(self) -> Key:
        return tuple.__new__(Key, (_KIND, self.id))  # same as ``Key(...)``, three times faster

    @property
    def service_id(self) -> str:
        """ID of the container's service; empty for a standalone container."""
        return self.labels.get("com.docker.swarm.service.id", "")

    @property
    def service_name(self) -> str:
        """Name of the container's service; empty for a standalone container."""
        return self.labels.get("com.docker.swarm.service.name", "")

    @property
    def task_id(self) -> str:
        """ID of the container's task; empty for a standalone container."""
        return self.labels.get(TASK_LABEL, "")

    @property
    def stack(self) -> str:
        return self.labels.get(STACK_LABEL, "")

    @property
    def project(self) -> str:
        return self.labels.get(PROJECT_LABEL, "")


class HealthProbe(Value, frozen=True, kw_only=True):
    """Result of one run of a container's health check."""

    start: float | None = None
    end: float | None = None
    exit_code: int = 0
    output: str = ""


class ContainerDetail(Value, frozen=True, kw_only=True):
    """Container details that only ``GET /containers/ID/json`` provides. A limit of 0 means unlimited."""

    id: str
    state: str = ""
    error: str = ""
    """The engine's error message if the container failed to start."""
    pid: int = 0
    """Host PID of the container's init process; 0 if it is not running."""
    sandbox_id: str = ""
    sandbox_key: str = ""
    """Path of the container's network namespace on the node."""
    created: float | None = None
    started: float | None = None
    finished: float | None = None
    exit_code: int | None = None
    """``None`` while the container is running."""
    oom_killed: bool = False
    restart_count: int = 0
    entrypoint: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    """Arguments after the entrypoint."""
    user: str = ""
    """The user that the container runs as; empty for the image's default user, which is root if the image sets none."""
    workdir: str = ""
    hostname: str = ""
    env: tuple[str, ...] = ()
    tty: bool = False
    stop_signal: str = ""
    stop_timeout: float | None = None
    """Seconds to wait after the stop signal before killing the container; ``None`` for the engine's default."""
    restart_policy: str = ""
    """``no``, ``always``, ``unless-stopped`` or ``on-failure``."""
    restart_max: int = 0
    health: str = ""
    """Like ``Container.health``."""
    health_failing_streak: int = 0
    health_test: tuple[str, ...] = ()
    health_log: tuple[HealthProbe, ...] = ()
    """Most recent health check results, oldest first; the engine keeps five."""
    log_driver: str = ""
    log_options: dict[str, str] = {}
    mounts: tuple[ContainerMount, ...] = ()
    tmpfs: tuple[str, ...] = ()
    """Mount points from ``--tmpfs``, which ``mounts`` omits."""
    networks: tuple[Attachment, ...] = ()
    network_mode: str = ""
    dns: tuple[str, ...] = ()
    dns_search: tuple[str, ...] = ()
    extra_hosts: tuple[str, ...] = ()
    privileged: bool = False
    read_only: bool = False
    init: bool = False
    cap_add: tuple[str, ...] = ()
    cap_drop: tuple[str, ...] = ()
    security: tuple[str, ...] = ()
    runtime: str = ""
    nano_cpus: int = 0
    memory: int = 0
    pids_limit: int = 0
    sysctls: dict[str, str] = {}
    ulimits: tuple[tuple[str, int, int], ...] = ()
    """(name, soft limit, hard limit) of each ulimit."""
    devices: tuple[str, ...] = ()
