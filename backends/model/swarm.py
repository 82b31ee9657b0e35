"""Data classes for swarm-wide settings and for one engine's ``docker info``."""

from __future__ import annotations

from backends.model.base import Key, Kind, Value


class ClockOffset(Value, frozen=True, kw_only=True):
    """Measured difference between a Docker engine's clock and the local clock: ``ahead`` ± ``error``, in seconds."""

    ahead: float
    """Seconds by which the engine's clock is ahead of the local clock; negative if it is behind."""
    error: float
    """Maximum measurement error; at least half the round-trip time."""
    at: float
    """Time of the measurement, by the local clock."""

    @property
    def significant(self) -> float:
        """The offset, or 0 if it is within the measurement error."""
        return self.ahead if abs(self.ahead) > self.error else 0.0


class Swarm(Value, frozen=True, kw_only=True):
    """Cluster-wide settings (``GET /swarm``, managers only). Times are in seconds.

    Join tokens are omitted; they are fetched only when the user asks to see one.
    """

    id: str
    version: int = 0
    created: float | None = None
    updated: float | None = None
    default_pools: tuple[str, ...] = ()
    subnet_size: int = 24
    data_path_port: int = 4789
    task_history: int = 5
    heartbeat: float = 5.0
    cert_expiry: float = 0.0
    autolock: bool = False
    root_rotation: bool = False
    ca_expires: float | None = None
    """Expiry time of the root certificate; ``None`` if it could not be read."""

    @property
    def key(self) -> Key:
        return Key(Kind.SWARM, self.id)


class SwarmMembership(Value, frozen=True, kw_only=True):
    """An engine's own view of its swarm membership: the ``Swarm`` part of ``GET /info``."""

    node_id: str = ""
    node_addr: str = ""
    state: str = "inactive"
    """``inactive``, ``pending``, ``active``, ``error`` or ``locked``."""
    control_available: bool = False
    error: str = ""
    """The engine's error message if the swarm has lost its quorum. ``control_available`` stays true in that case
    (observed on Docker 20.10 and 28.5).
    """
    managers: int = 0
    nodes: int = 0
    cluster_id: str = ""
    remote_managers: tuple[tuple[str, str], ...] = ()
    """(node ID, ``address:port``) of each manager that this node knows about."""


class EngineInfo(Value, frozen=True, kw_only=True):
    """System information about one Docker engine, from ``GET /info`` and ``GET /version``."""

    id: str = ""
    name: str = ""
    """Host name of the machine."""
    version: str = ""
    api_version: str = ""
    """Highest API version that the engine supports."""
    min_api_version: str = ""
    os: str = ""
    os_type: str = "linux"
    kernel: str = ""
    architecture: str = ""
    cpus: int = 0
    memory: int = 0
    root_dir: str = ""
    storage_driver: str = ""
    containerd_store: bool = False
    """True if the engine uses the containerd image store, which has its own root directory."""
    logging_driver: str = ""
    cgroup_driver: str = ""
    cgroup_version: str = ""
    default_runtime: str = ""
    runtimes: tuple[str, ...] = ()
    init_binary: str = ""
    containerd: str = ""
    runc: str = ""
    containers: int = 0
    containers_running: int = 0
    containers_paused: int = 0
    containers_stopped: int = 0
    images: int = 0
    network_plugins: tuple[str, ...] = ()
    volume_plugins: tuple[str, ...] = ()
    log_plugins: tuple[str, ...] = ()
    security: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()
    registry_mirrors: tuple[str, ...] = ()
    insecure_registries: tuple[str, ...] = ()
    http_proxy: str = ""
    https_proxy: str = ""
    no_proxy: str = ""
    live_restore: bool = False
    experimental: bool = False
    debug: bool = False
    ipv4_forwarding: bool = True
    bridge_nf_iptables: bool = True
    bridge_nf_ip6tables: bool = True
    memory_limit: bool = True
    swap_limit: bool = True
    pids_limit: bool = True
    default_address_pools: tuple[tuple[str, int], ...] = ()
    """(base CIDR, subnet prefix length) of each entry in the daemon's ``default-address-pools`` setting."""
    firewall: str = ""
    rootless: bool = False
    system_time: float | None = None
    """The engine's clock at the time of its response."""
    utc_offset: float = 0.0
    """Seconds by which the engine's time zone is ahead of UTC."""
    clock: ClockOffset | None = None
    """Offset of the engine's clock from the local clock; ``None`` if it was not measured."""
    swarm: SwarmMembership = SwarmMembership()

    @property
    def key(self) -> Key:
        return Key(Kind.ENGINE, self.id)

    @property
    def live_restore_fix(self) -> str:
        """Advice on turning off live-restore. Docker's snap is recognized by its data directory."""
        if self.root_dir.startswith("/var/snap/docker/"):
            return 'remove "live-restore" from /var/snap/docker/current/config/daemon.json, then: snap restart docker'
        return 'remove "live-restore" from /etc/docker/daemon.json, then: systemctl restart docker'
