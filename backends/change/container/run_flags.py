"""The flags of ``docker run`` and ``docker create``.

Forms and generated command lines list the flags in this order. Names, help, types and API versions come from docker/cli
29 (``cli/command/container/opts.go``). dnet-tui always runs containers detached, so it ignores flags that concern the
docker CLI's terminal.
"""

from __future__ import annotations

from functools import partial
from types import MappingProxyType

from backends.change.cli import value_types as types
from backends.change.cli.flags import CONTENT_TRUST, DETACH_KEYS, KERNEL_MEMORY, Flag, FlagTable, Section, Source
from backends.change.container import run_values as own
from backends.change.service.mounts import MOUNT

_basic = partial(Flag, section=Section.BASIC)
_list = partial(Flag, repeatable=True)
_net = partial(Flag, section=Section.NETWORKS)
_limit = partial(Flag, section=Section.RESOURCES)
_health = partial(Flag, section=Section.HEALTH)
_security = partial(Flag, section=Section.SECURITY)
_device = partial(Flag, section=Section.DEVICES)
_container = partial(Flag, section=Section.CONTAINER)

#: Flags that only an engine on Windows supports.
WINDOWS_ONLY = (
    _limit("cpu-count", types.INT, "CPU count (Windows only)", part="HostConfig.CpuCount"),
    _limit("cpu-percent", types.INT, "CPU percent (Windows only)", part="HostConfig.CpuPercent"),
    _limit("io-maxbandwidth", types.BYTES, "IO bandwidth limit (Windows only)", part="HostConfig.IOMaximumBandwidth"),
    _limit("io-maxiops", types.UINT, "IOps limit (Windows only)", part="HostConfig.IOMaximumIOps"),
)
# ``part`` is the request body field that a flag maps to directly. ``run_compile.py`` handles the other flags.
_FLAGS = (
    _basic("name", types.STRING, "Assign a name to the container"),
    _basic(
        "pull", types.STRING, "Pull image before running", default="missing", choices=("missing", "always", "never")
    ),
    _basic("platform", types.STRING, "Set platform if server is multi-platform capable", since="1.32"),
    _basic("rm", types.BOOL, "Automatically remove the container when it exits", part="HostConfig.AutoRemove"),
    _net("network", own.NETWORK, "Connect a container to a network", repeatable=True, source=Source.NETWORK),
    _net("network-alias", types.LIST, "Add network-scoped alias for the container", repeatable=True),
    _net("ip", types.STRING, "IPv4 address (e.g., 172.30.100.104)"),
    _net("ip6", types.STRING, "IPv6 address (e.g., 2001:db8::33)"),
    _net("link-local-ip", types.LIST, "Container IPv4/IPv6 link-local addresses", repeatable=True),
    _net("mac-address", own.MAC, "Container MAC address (e.g., 92:d0:c6:0a:29:33)", since="1.44"),
    _net(
        "link",
        types.LINK,
        "Add link to another container",
        part="HostConfig.Links",
        repeatable=True,
        source=Source.CONTAINER,
    ),
    _list("publish", own.PORT, "Publish a container's port(s) to the host", Section.PORTS, short="p"),
    Flag(
        "publish-all",
        types.BOOL,
        "Publish all exposed ports to random ports",
        Section.PORTS,
        "HostConfig.PublishAllPorts",
        short="P",
    ),
    _list("expose", own.EXPOSE, "Expose a port or a range of ports", Section.PORTS),
    _list("env", types.ENV, "Set environment variables", Section.ENVIRONMENT, short="e", source=Source.ENVIRONMENT),
    _list("env-file", types.LIST, "Read in a file of environment variables", Section.ENVIRONMENT, source=Source.FILE),
    _list("volume", own.VOLUME, "Bind mount a volume", Section.MOUNTS, short="v", source=Source.VOLUME),
    _list("mount", MOUNT, "Attach a filesystem mount to the container", Section.MOUNTS, source=Source.VOLUME),
    _list("tmpfs", own.TMPFS, "Mount a tmpfs directory", Section.MOUNTS, "HostConfig.Tmpfs"),
    _list(
        "volumes-from",
        types.LIST,
        "Mount volumes from the specified container(s)",
        Section.MOUNTS,
        "HostConfig.VolumesFrom",
        source=Source.CONTAINER,
    ),
    Flag(
        "volume-driver",
        types.STRING,
        "Optional volume driver for the container",
        Section.MOUNTS,
        "HostConfig.VolumeDriver",
    ),
    _list(
        "storage-opt", own.STORAGE, "Storage driver options for the container", Section.MOUNTS, "HostConfig.StorageOpt"
    ),
    _limit("memory", types.BYTES, "Memory limit", part="HostConfig.Memory", short="m"),
    _limit("cpus", types.CPUS, "Number of CPUs", part="HostConfig.NanoCpus", since="1.25"),
    _limit("memory-reservation", types.BYTES, "Memory soft limit", part="HostConfig.MemoryReservation"),
    _limit(
        "memory-swap",
        types.SWAP,
        "Swap limit equal to memory plus swap: '-1' to enable unlimited swap",
        part="HostConfig.MemorySwap",
    ),
    _limit(
        "memory-swappiness",
        own.SWAPPINESS,
        "Tune container memory swappiness (0 to 100)",
        part="HostConfig.MemorySwappiness",
        default="-1",
    ),
    _limit("pids-limit", types.INT, "Tune container pids limit (set -1 for unlimited)", part="HostConfig.PidsLimit"),
    _limit("shm-size", types.BYTES, "Size of /dev/shm", part="HostConfig.ShmSize"),
    _limit("cpu-shares", types.INT, "CPU shares (relative weight)", part="HostConfig.CpuShares", short="c"),
    _limit("cpuset-cpus", types.STRING, "CPUs in which to allow execution (0-3, 0,1)", part="HostConfig.CpusetCpus"),
    _limit("cpuset-mems", types.STRING, "MEMs in which to allow execution (0-3, 0,1)", part="HostConfig.CpusetMems"),
    _limit("cpu-period", types.INT, "Limit CPU CFS (Completely Fair Scheduler) period", part="HostConfig.CpuPeriod"),
    _limit("cpu-quota", types.INT, "Limit CPU CFS (Completely Fair Scheduler) quota", part="HostConfig.CpuQuota"),
    _limit(
        "cpu-rt-period",
        types.INT,
        "Limit CPU real-time period in microseconds",
        part="HostConfig.CpuRealtimePeriod",
        since="1.25",
    ),
    _limit(
        "cpu-rt-runtime",
        types.INT,
        "Limit CPU real-time runtime in microseconds",
        part="HostConfig.CpuRealtimeRuntime",
        since="1.25",
    ),
    _limit("oom-kill-disable", types.BOOL, "Disable OOM Killer", part="HostConfig.OomKillDisable"),
    _limit(
        "oom-score-adj",
        types.INT,
        "Tune host's OOM preferences (-1000 to 1000)",
        part="HostConfig.OomScoreAdj",
        default="0",
    ),
    _limit(
        "blkio-weight",
        own.UINT16,
        "Block IO (relative weight), between 10 and 1000, or 0 to disable",
        part="HostConfig.BlkioWeight",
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
    Flag(
        "restart",
        own.RESTART,
        "Restart policy to apply when a container exits",
        Section.RESTART,
        "HostConfig.RestartPolicy",
        default="no",
    ),
    _list("dns", types.IP, "Set custom DNS servers", Section.DNS, "HostConfig.Dns"),
    _list("dns-option", types.LIST, "Set DNS options", Section.DNS, "HostConfig.DnsOptions"),
    _list("dns-search", types.DOMAIN, "Set custom DNS search domains", Section.DNS, "HostConfig.DnsSearch"),
    _list("add-host", types.HOST, "Add a custom host-to-IP mapping (host:ip)", Section.DNS, "HostConfig.ExtraHosts"),
    Flag(
        "log-driver",
        types.STRING,
        "Logging driver for the container",
        Section.LOGGING,
        "HostConfig.LogConfig.Type",
        source=Source.LOG_DRIVER,
    ),
    _list("log-opt", types.MAP, "Log driver options", Section.LOGGING, "HostConfig.LogConfig.Config"),
    _list("label", types.LABEL, "Set meta data on a container", Section.LABELS, short="l"),
    _list("label-file", types.LIST, "Read in a line delimited file of labels", Section.LABELS, source=Source.FILE),
    _list(
        "annotation",
        types.MAP,
        "Add an annotation to the container (passed through to the OCI runtime)",
        Section.LABELS,
        "HostConfig.Annotations",
        since="1.43",
    ),
    _security("privileged", types.BOOL, "Give extended privileges to this container", part="HostConfig.Privileged"),
    _security("use-api-socket", types.BOOL, "Bind mount the Docker API socket"),
    _security("cap-add", types.LIST, "Add Linux capabilities", repeatable=True, source=Source.CAPABILITY),
    _security("cap-drop", types.LIST, "Drop Linux capabilities", repeatable=True, source=Source.CAPABILITY),
    _security("security-opt", types.LIST, "Security Options", repeatable=True),
    _security("sysctl", own.SYSCTL, "Sysctl options", part="HostConfig.Sysctls", repeatable=True),
    _security("ulimit", types.ULIMIT, "Ulimit options", repeatable=True),
    _security("userns", types.STRING, "User namespace to use", part="HostConfig.UsernsMode"),
    _security(
        "cgroupns",
        types.STRING,
        "Cgroup namespace to use",
        part="HostConfig.CgroupnsMode",
        since="1.41",
        choices=("host", "private"),
    ),
    _security(
        "cgroup-parent", types.STRING, "Optional parent cgroup for the container", part="HostConfig.CgroupParent"
    ),
    _security("ipc", types.STRING, "IPC mode to use", part="HostConfig.IpcMode"),
    _security("pid", types.STRING, "PID namespace to use", part="HostConfig.PidMode"),
    _security("uts", types.STRING, "UTS namespace to use", part="HostConfig.UTSMode"),
    _security("isolation", types.STRING, "Container isolation technology", part="HostConfig.Isolation"),
    _security("runtime", types.STRING, "Runtime to use for this container", part="HostConfig.Runtime"),
    _device("device", own.DEVICE, "Add a host device to the container", repeatable=True),
    _device(
        "gpus", own.GPUS, "GPU devices to add to the container ('all' to pass all GPUs)", repeatable=True, since="1.40"
    ),
    _device(
        "device-cgroup-rule",
        own.RULE,
        "Add a rule to the cgroup allowed devices list",
        part="HostConfig.DeviceCgroupRules",
        repeatable=True,
    ),
    *(
        _device(f"{name}", type, help, part=f"HostConfig.{field}", repeatable=True)
        for name, type, help, field in (
            ("blkio-weight-device", own.WEIGHT, "Block IO weight (relative device weight)", "BlkioWeightDevice"),
            (
                "device-read-bps",
                own.BYTE_RATE,
                "Limit read rate (bytes per second) from a device",
                "BlkioDeviceReadBps",
            ),
            ("device-read-iops", own.RATE, "Limit read rate (IO per second) from a device", "BlkioDeviceReadIOps"),
            (
                "device-write-bps",
                own.BYTE_RATE,
                "Limit write rate (bytes per second) to a device",
                "BlkioDeviceWriteBps",
            ),
            ("device-write-iops", own.RATE, "Limit write rate (IO per second) to a device", "BlkioDeviceWriteIOps"),
        )
    ),
    _container("entrypoint", types.STRING, "Overwrite the default ENTRYPOINT of the image"),
    _container("workdir", types.STRING, "Working directory inside the container", part="WorkingDir", short="w"),
    _container("user", types.STRING, "Username or UID (format: <name|uid>[:<group|gid>])", part="User", short="u"),
    _container("group-add", types.LIST, "Add additional groups to join", part="HostConfig.GroupAdd", repeatable=True),
    _container("hostname", types.STRING, "Container host name", part="Hostname", short="h"),
    _container("domainname", types.STRING, "Container NIS domain name", part="Domainname"),
    _container("interactive", types.BOOL, "Keep STDIN open even if not attached", part="OpenStdin", short="i"),
    _container("tty", types.BOOL, "Allocate a pseudo-TTY", part="Tty", short="t"),
    _container(
        "init",
        types.BOOL,
        "Run an init inside the container that forwards signals and reaps processes",
        part="HostConfig.Init",
        since="1.25",
    ),
    _container(
        "read-only", types.BOOL, "Mount the container's root filesystem as read only", part="HostConfig.ReadonlyRootfs"
    ),
    _container("stop-signal", types.STRING, "Signal to stop the container", part="StopSignal", source=Source.SIGNAL),
    _container("stop-timeout", types.INT, "Timeout (in seconds) to stop a container", part="StopTimeout", since="1.25"),
    _container(
        "cidfile",
        types.STRING,
        "Write the container ID to the file",
        part="HostConfig.ContainerIDFile",
        source=Source.FILE,
    ),
    Flag("quiet", types.BOOL, "Suppress the pull output", Section.SENDING, short="q"),
)
_DETACH = Flag("detach", types.BOOL, "Run container in background and print container ID", Section.SENDING, short="d")
_ALIASES = MappingProxyType({"net": "network", "net-alias": "network-alias", "dns-opt": "dns-option"})
_ATTACH = _container("attach", own.STREAM, "Attach to STDIN, STDOUT or STDERR", short="a", repeatable=True)
_SIG_PROXY = Flag("sig-proxy", types.BOOL, "Proxy received signals to the process", Section.SENDING)
CREATE = FlagTable((*_FLAGS, _ATTACH), _ALIASES, (CONTENT_TRUST, KERNEL_MEMORY))
RUN = FlagTable((_DETACH, *_FLAGS), _ALIASES, (CONTENT_TRUST, KERNEL_MEMORY, _ATTACH, _SIG_PROXY, DETACH_KEYS))
