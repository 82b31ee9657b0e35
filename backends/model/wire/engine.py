"""Decodes a Docker engine's responses to ``GET /info`` and ``GET /version``."""

from typing import Any

from backends.model import EngineInfo, SwarmMembership
from backends.model.wire import rfc3339
from backends.model.wire.lenient import ObjectDecoder, StrList, Wire


class _PluginsWire(Wire):
    Volume: StrList = None
    Network: StrList = None
    Log: StrList = None


class _IndexWire(Wire):
    Secure: bool = True


class _RegistryWire(Wire):
    InsecureRegistryCIDRs: StrList = None
    IndexConfigs: dict[str, _IndexWire | None] | None = None
    Mirrors: StrList = None


class _RemoteWire(Wire):
    NodeID: str = ""
    Addr: str = ""


class _IdentifiedWire(Wire):
    ID: str = ""


class _InfoSwarmWire(Wire):
    NodeID: str = ""
    NodeAddr: str = ""
    LocalNodeState: str = ""
    ControlAvailable: bool = False
    Error: str = ""
    RemoteManagers: list[_RemoteWire] | None = None
    Nodes: int = 0
    Managers: int = 0
    Cluster: _IdentifiedWire | None = None


class _PoolWire(Wire):
    Base: str = ""
    Size: int = 0


class _FirewallWire(Wire):
    Driver: str = ""


class _InfoWire(Wire):
    ID: str = ""
    Name: str = ""
    ServerVersion: str = ""
    OperatingSystem: str = ""
    OSType: str = "linux"
    KernelVersion: str = ""
    Architecture: str = ""
    NCPU: int = 0
    MemTotal: int = 0
    DockerRootDir: str = ""
    Driver: str = ""
    DriverStatus: list[list[str]] | None = None
    LoggingDriver: str = ""
    CgroupDriver: str = ""
    CgroupVersion: str = ""
    DefaultRuntime: str = ""
    Runtimes: dict[str, Any] | None = None
    InitBinary: str = ""
    ContainerdCommit: _IdentifiedWire | None = None
    RuncCommit: _IdentifiedWire | None = None
    Containers: int = 0
    ContainersRunning: int = 0
    ContainersPaused: int = 0
    ContainersStopped: int = 0
    Images: int = 0
    Plugins: _PluginsWire | None = None
    SecurityOptions: StrList = None
    Warnings: StrList = None
    Labels: StrList = None
    RegistryConfig: _RegistryWire | None = None
    HttpProxy: str = ""
    HttpsProxy: str = ""
    NoProxy: str = ""
    LiveRestoreEnabled: bool = False
    ExperimentalBuild: bool = False
    Debug: bool = False
    IPv4Forwarding: bool = True
    BridgeNfIptables: bool = True
    BridgeNfIp6tables: bool = True
    MemoryLimit: bool = True
    SwapLimit: bool = True
    PidsLimit: bool = True
    DefaultAddressPools: list[_PoolWire] | None = None
    FirewallBackend: _FirewallWire | None = None
    SystemTime: str = ""
    Swarm: _InfoSwarmWire | None = None


class _ComponentWire(Wire):
    Name: str = ""
    Version: str = ""


class _VersionWire(Wire):
    Version: str = ""
    ApiVersion: str = ""
    MinAPIVersion: str = ""
    Components: list[_ComponentWire] | None = None


_INFO = ObjectDecoder(_InfoWire)
_VERSION = ObjectDecoder(_VersionWire)


def _membership(s: _InfoSwarmWire) -> SwarmMembership:
    return SwarmMembership(
        node_id=s.NodeID,
        node_addr=s.NodeAddr,
        state=s.LocalNodeState or "inactive",
        control_available=s.ControlAvailable,
        error=s.Error,
        managers=s.Managers,
        nodes=s.Nodes,
        cluster_id=s.Cluster.ID if s.Cluster else "",
        remote_managers=tuple((r.NodeID, r.Addr) for r in s.RemoteManagers or ()),
    )


def engine_info(info: bytes, version: bytes) -> EngineInfo:
    """Decodes the responses of ``/info`` and ``/version``; raises ``BadResponse`` if either is malformed.

    ``version`` is empty if it was not requested.
    """
    i = _INFO.decode(info)
    v = _VERSION.decode(version) if version else _VersionWire()
    parts = {c.Name.lower(): c.Version for c in v.Components or ()}
    plugins = i.Plugins or _PluginsWire()
    registry = i.RegistryConfig or _RegistryWire()
    indexes = (registry.IndexConfigs or {}).items()
    security = tuple(i.SecurityOptions or ())
    return EngineInfo(
        id=i.ID,
        name=i.Name,
        version=i.ServerVersion or v.Version,
        api_version=v.ApiVersion,
        min_api_version=v.MinAPIVersion,
        os=i.OperatingSystem,
        os_type=i.OSType,
        kernel=i.KernelVersion,
        architecture=i.Architecture,
        cpus=i.NCPU,
        memory=i.MemTotal,
        root_dir=i.DockerRootDir,
        storage_driver=i.Driver,
        containerd_store=["driver-type", "io.containerd.snapshotter.v1"] in (i.DriverStatus or ()),
        logging_driver=i.LoggingDriver,
        cgroup_driver=i.CgroupDriver,
        cgroup_version=i.CgroupVersion,
        default_runtime=i.DefaultRuntime,
        runtimes=tuple(i.Runtimes or ()),
        init_binary=i.InitBinary,
        # /version names releases, /info only commits
        containerd=parts.get("containerd") or (i.ContainerdCommit.ID if i.ContainerdCommit else ""),
        runc=parts.get("runc") or (i.RuncCommit.ID if i.RuncCommit else ""),
        containers=i.Containers,
        containers_running=i.ContainersRunning,
        containers_paused=i.ContainersPaused,
        containers_stopped=i.ContainersStopped,
        images=i.Images,
        network_plugins=tuple(plugins.Network or ()),
        volume_plugins=tuple(plugins.Volume or ()),
        log_plugins=tuple(plugins.Log or ()),
        security=security,
        warnings=tuple(i.Warnings or ()),
        labels=tuple(i.Labels or ()),
        registry_mirrors=tuple(registry.Mirrors or ()),
        insecure_registries=(
            *(name for name, index in indexes if index is not None and not index.Secure),
            *(registry.InsecureRegistryCIDRs or ()),
        ),
        http_proxy=i.HttpProxy,
        https_proxy=i.HttpsProxy,
        no_proxy=i.NoProxy,
        live_restore=i.LiveRestoreEnabled,
        experimental=i.ExperimentalBuild,
        debug=i.Debug,
        ipv4_forwarding=i.IPv4Forwarding,
        bridge_nf_iptables=i.BridgeNfIptables,
        bridge_nf_ip6tables=i.BridgeNfIp6tables,
        memory_limit=i.MemoryLimit,
        swap_limit=i.SwapLimit,
        pids_limit=i.PidsLimit,
        default_address_pools=tuple((p.Base, p.Size) for p in i.DefaultAddressPools or ()),
        firewall=i.FirewallBackend.Driver if i.FirewallBackend else "",
        rootless=any(o.split(",")[0] == "name=rootless" for o in security),
        system_time=rfc3339.parse(i.SystemTime),
        utc_offset=rfc3339.utc_offset(i.SystemTime),
        swarm=_membership(i.Swarm or _InfoSwarmWire()),
    )
