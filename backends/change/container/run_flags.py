"""Defines the flags of ``docker run`` and ``docker create``.

Forms and generated command lines list the flags in the same order as this file. Names, help, types and API versions
come from docker/cli 29 (``cli/command/container/opts.go``). dnet-tui always runs containers detached, so it ignores
flags for attaching a terminal, such as ``--sig-proxy``.
"""

from __future__ import annotations

from functools import partial
from types import MappingProxyType
from typing import Any

from backends.change.cli import value_types as types
from backends.change.cli.flags import (
    CONTENT_TRUST,
    DETACH_KEYS,
    KERNEL_MEMORY,
    Flag,
    FlagTable,
    Section,
    Source,
    detach_flag,
)
from backends.change.cli.value_types import ValueType
from backends.change.container import run_values as own
from backends.change.service.mounts import MOUNT


def _flag(
    section: Section, name: str, type: ValueType, help: str, host: str = "", config: str = "", **more: Any
) -> Flag:
    """Declares a ``docker run`` flag, and the field that it sets in the API request that creates the container.

    ``host`` names a field of ``HostConfig``, such as ``Memory``. ``config`` names a top-level field, such as ``User``.
    If neither is given, the flag needs its own code in ``run_compile.py``.
    """
    return Flag(name, type, help, section, f"HostConfig.{host}" if host else config or None, **more)


_basic = partial(_flag, Section.BASIC)
_net = partial(_flag, Section.NETWORKS)
_port = partial(_flag, Section.PORTS)
_env = partial(_flag, Section.ENVIRONMENT, repeatable=True)
_mount = partial(_flag, Section.MOUNTS, repeatable=True)
_limit = partial(_flag, Section.RESOURCES)
_health = partial(_flag, Section.HEALTH)
_restart = partial(_flag, Section.RESTART)
_dns = partial(_flag, Section.DNS, repeatable=True)
_log = partial(_flag, Section.LOGGING)
_label = partial(_flag, Section.LABELS, repeatable=True)
_security = partial(_flag, Section.SECURITY)
_device = partial(_flag, Section.DEVICES, repeatable=True)
_container = partial(_flag, Section.CONTAINER)

#: Flags that only an engine on Windows supports.
WINDOWS_ONLY = (
    _limit("cpu-count", types.INT, "CPU count (Windows only)", "CpuCount"),
    _limit("cpu-percent", types.INT, "CPU percent (Windows only)", "CpuPercent"),
    _limit("io-maxbandwidth", types.BYTES, "IO bandwidth limit (Windows only)", "IOMaximumBandwidth"),
    _limit("io-maxiops", types.UINT, "IOps limit (Windows only)", "IOMaximumIOps"),
)
_FLAGS = (
    _basic("name", types.STRING, "Assign a name to the container"),
    _basic(
        "pull", types.STRING, "Pull image before running", default="missing", choices=("missing", "always", "never")
    ),
    _basic("platform", types.STRING, "Set platform if server is multi-platform capable", since="1.32"),
    _basic("rm", types.BOOL, "Automatically remove the container when it exits", "AutoRemove"),
    _net("network", own.NETWORK, "Connect a container to a network", repeatable=True, source=Source.NETWORK),
    _net("network-alias", types.LIST, "Add network-scoped alias for the container", repeatable=True),
    _net("ip", types.STRING, "IPv4 address (e.g., 172.30.100.104)"),
    _net("ip6", types.STRING, "IPv6 address (e.g., 2001:db8::33)"),
    _net("link-local-ip", types.LIST, "Container IPv4/IPv6 link-local addresses", repeatable=True),
    _net("mac-address", own.MAC, "Container MAC address (e.g., 92:d0:c6:0a:29:33)", since="1.44"),
    _net("link", types.LINK, "Add link to another container", "Links", repeatable=True, source=Source.CONTAINER),
    _port("publish", own.PORT, "Publish a container's port(s) to the host", short="p", repeatable=True),
    _port("publish-all", types.BOOL, "Publish all exposed ports to random ports", "PublishAllPorts", short="P"),
    _port("expose", own.EXPOSE, "Expose a port or a range of ports", repeatable=True),
    _env("env", types.ENV, "Set environment variables", short="e", source=Source.ENVIRONMENT),
    _env("env-file", types.LIST, "Read in a file of environment variables", source=Source.FILE),
    _mount("volume", own.VOLUME, "Bind mount a volume", short="v", source=Source.VOLUME),
    _mount("mount", MOUNT, "Attach a filesystem mount to the container", source=Source.VOLUME),
    _mount("tmpfs", own.TMPFS, "Mount a tmpfs directory", "Tmpfs"),
    _mount(
        "volumes-from",
        types.LIST,
        "Mount volumes from the specified container(s)",
        "VolumesFrom",
        source=Source.CONTAINER,
    ),
    _mount("volume-driver", types.STRING, "Optional volume driver for the container", "VolumeDriver", repeatable=False),
    _mount("storage-opt", own.STORAGE, "Storage driver options for the container", "StorageOpt"),
    _limit("memory", types.BYTES, "Memory limit", "Memory", short="m"),
    _limit("cpus", types.CPUS, "Number of CPUs", "NanoCpus", since="1.25"),
    _limit("memory-reservation", types.BYTES, "Memory soft limit", "MemoryReservation"),
    _limit(
        "memory-swap", types.SWAP, "Swap limit equal to memory plus swap: '-1' to enable unlimited swap", "MemorySwap"
    ),
    _limit(
        "memory-swappiness",
        own.SWAPPINESS,
        "Tune container memory swappiness (0 to 100)",
        "MemorySwappiness",
        default="-1",
    ),
    _limit("pids-limit", types.INT, "Tune container pids limit (set -1 for unlimited)", "PidsLimit"),
    _limit("shm-size", types.BYTES, "Size of /dev/shm", "ShmSize"),
    _limit("cpu-shares", types.INT, "CPU shares (relative weight)", "CpuShares", short="c"),
    _limit("cpuset-cpus", types.STRING, "CPUs in which to allow execution (0-3, 0,1)", "CpusetCpus"),
    _limit("cpuset-mems", types.STRING, "MEMs in which to allow execution (0-3, 0,1)", "CpusetMems"),
    _limit("cpu-period", types.INT, "Limit CPU CFS (Completely Fair Scheduler) period", "CpuPeriod"),
    _limit("cpu-quota", types.INT, "Limit CPU CFS (Completely Fair Scheduler) quota", "CpuQuota"),
    _limit("cpu-rt-period", types.INT, "Limit CPU real-time period in microseconds", "CpuRealtimePeriod", since="1.25"),
    _limit(
        "cpu-rt-runtime", types.INT, "Limit CPU real-time runtime in microseconds", "CpuRealtimeRuntime", since="1.25"
    ),
    _limit("oom-kill-disable", types.BOOL, "Disable OOM Killer", "OomKillDisable"),
    _limit("oom-score-adj", types.INT, "Tune host's OOM preferences (-1000 to 1000)", "OomScoreAdj", default="0"),
    _limit(
        "blkio-weight", own.UINT16, "Block IO (relative weight), between 10 and 1000, or 0 to disable", "BlkioWeight"
    ),
    *WINDOWS_ONLY,
    _health("health-cmd", types.STRING, "Command to run to check health"),
    _health("health-interval", types.NON_NEGATIVE_DURATION, "Time between running the check"),
    _health("health-timeout", types.NON_NEGATIVE_DURATION, "Maximum time to allow one check to run"),
    _health("health-retries", types.INT, "Consecutive failures needed to report unhealthy"),
    _health(
        "health-start-period",
        types.NON_NEGATIVE_DURATION,
        "Start period for the container to initialize before starting health-retries countdown",
        since="1.29",
    ),
    _health(
        "health-start-interval",
        types.NON_NEGATIVE_DURATION,
        "Time between running the check during the start period",
        since="1.44",
    ),
    _health("no-healthcheck", types.BOOL, "Disable any container-specified HEALTHCHECK"),
    _restart("restart", own.RESTART, "Restart policy to apply when a container exits", "RestartPolicy", default="no"),
    _dns("dns", types.IP, "Set custom DNS servers", "Dns"),
    _dns("dns-option", types.LIST, "Set DNS options", "DnsOptions"),
    _dns("dns-search", types.DOMAIN, "Set custom DNS search domains", "DnsSearch"),
    _dns("add-host", types.HOST, "Add a custom host-to-IP mapping (host:ip)", "ExtraHosts"),
    _log("log-driver", types.STRING, "Logging driver for the container", "LogConfig.Type", source=Source.LOG_DRIVER),
    _log("log-opt", types.MAP, "Log driver options", "LogConfig.Config", repeatable=True),
    _label("label", types.LABEL, "Set meta data on a container", short="l"),
    _label("label-file", types.LIST, "Read in a line delimited file of labels", source=Source.FILE),
    _label(
        "annotation",
        types.MAP,
        "Add an annotation to the container (passed through to the OCI runtime)",
        "Annotations",
        since="1.43",
    ),
    _security("privileged", types.BOOL, "Give extended privileges to this container", "Privileged"),
    _security("use-api-socket", types.BOOL, "Bind mount the Docker API socket"),
    _security("cap-add", types.LIST, "Add Linux capabilities", repeatable=True, source=Source.CAPABILITY),
    _security("cap-drop", types.LIST, "Drop Linux capabilities", repeatable=True, source=Source.CAPABILITY),
    _security("security-opt", types.LIST, "Security Options", repeatable=True),
    _security("sysctl", own.SYSCTL, "Sysctl options", "Sysctls", repeatable=True),
    _security("ulimit", types.ULIMIT, "Ulimit options", repeatable=True),
    _security("userns", types.STRING, "User namespace to use", "UsernsMode"),
    _security(
        "cgroupns", types.STRING, "Cgroup namespace to use", "CgroupnsMode", since="1.41", choices=("host", "private")
    ),
    _security("cgroup-parent", types.STRING, "Optional parent cgroup for the container", "CgroupParent"),
    _security("ipc", types.STRING, "IPC mode to use", "IpcMode"),
    _security("pid", types.STRING, "PID namespace to use", "PidMode"),
    _security("uts", types.STRING, "UTS namespace to use", "UTSMode"),
    _security("isolation", types.STRING, "Container isolation technology", "Isolation"),
    _security("runtime", types.STRING, "Runtime to use for this container", "Runtime"),
    _device("device", own.DEVICE, "Add a host device to the container"),
    _device("gpus", own.GPUS, "GPU devices to add to the container ('all' to pass all GPUs)", since="1.40"),
    _device("device-cgroup-rule", own.RULE, "Add a rule to the cgroup allowed devices list", "DeviceCgroupRules"),
    _device("blkio-weight-device", own.WEIGHT, "Block IO weight (relative device weight)", "BlkioWeightDevice"),
    _device("device-read-bps", own.BYTE_RATE, "Limit read rate (bytes per second) from a device", "BlkioDeviceReadBps"),
    _device("device-read-iops", own.RATE, "Limit read rate (IO per second) from a device", "BlkioDeviceReadIOps"),
    _device(
        "device-write-bps", own.BYTE_RATE, "Limit write rate (bytes per second) to a device", "BlkioDeviceWriteBps"
    ),
    _device("device-write-iops", own.RATE, "Limit write rate (IO per second) to a device", "BlkioDeviceWriteIOps"),
    _container("entrypoint", types.STRING, "Overwrite the default ENTRYPOINT of the image"),
    _container("workdir", types.STRING, "Working directory inside the container", config="WorkingDir", short="w"),
    _container("user", types.STRING, "Username or UID (format: <name|uid>[:<group|gid>])", config="User", short="u"),
    _container("group-add", types.LIST, "Add additional groups to join", "GroupAdd", repeatable=True),
    _container("hostname", types.STRING, "Container host name", config="Hostname", short="h"),
    _container("domainname", types.STRING, "Container NIS domain name", config="Domainname"),
    _container("interactive", types.BOOL, "Keep STDIN open even if not attached", config="OpenStdin", short="i"),
    _container("tty", types.BOOL, "Allocate a pseudo-TTY", config="Tty", short="t"),
    _container(
        "init",
        types.BOOL,
        "Run an init inside the container that forwards signals and reaps processes",
        "Init",
        since="1.25",
    ),
    _container("read-only", types.BOOL, "Mount the container's root filesystem as read only", "ReadonlyRootfs"),
    _container("stop-signal", types.STRING, "Signal to stop the container", config="StopSignal", source=Source.SIGNAL),
    _container(
        "stop-timeout", types.INT, "Timeout (in seconds) to stop a container", config="StopTimeout", since="1.25"
    ),
    _container("cidfile", types.STRING, "Write the container ID to the file", "ContainerIDFile", source=Source.FILE),
    Flag("quiet", types.BOOL, "Suppress the pull output", Section.SENDING, short="q"),
)
_DETACH = detach_flag("Run container in background and print container ID")
_ALIASES = MappingProxyType({"net": "network", "net-alias": "network-alias", "dns-opt": "dns-option"})
_ATTACH = _container("attach", own.STREAM, "Attach to STDIN, STDOUT or STDERR", short="a", repeatable=True)
_SIG_PROXY = Flag("sig-proxy", types.BOOL, "Proxy received signals to the process", Section.SENDING)
CREATE = FlagTable((*_FLAGS, _ATTACH), _ALIASES, (CONTENT_TRUST, KERNEL_MEMORY))
RUN = FlagTable((_DETACH, *_FLAGS), _ALIASES, (CONTENT_TRUST, KERNEL_MEMORY, _ATTACH, _SIG_PROXY, DETACH_KEYS))
