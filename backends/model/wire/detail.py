"""Decodes a container's inspect response (``GET /containers/ID/json``)."""

from typing import TYPE_CHECKING

from backends.model import ContainerDetail, HealthProbe
from backends.model.container import HEALTH_RETRIES
from backends.model.wire import rfc3339
from backends.model.wire.container import EndpointSettings, Mount, attachments, mounts
from backends.model.wire.lenient import StrList, StrMap, Wire, convert
from backends.model.wire.service_json import HealthcheckWire
from backends.util.redaction import redacted_error

if TYPE_CHECKING:
    from backends.model.api import Json


class _ProbeWire(Wire):
    Start: str = ""
    End: str = ""
    ExitCode: int = 0
    Output: str = ""


class _HealthLogWire(Wire):
    Status: str = ""
    FailingStreak: int = 0
    Log: list[_ProbeWire] | None = None


class _StateWire(Wire):
    Status: str = ""
    OOMKilled: bool = False
    Pid: int = 0
    ExitCode: int = 0
    Error: str = ""
    StartedAt: str = ""
    FinishedAt: str = ""
    Health: _HealthLogWire | None = None


class _ConfigWire(Wire):
    Hostname: str = ""
    User: str = ""
    Env: StrList = None
    Cmd: StrList = None
    WorkingDir: str = ""
    Entrypoint: StrList = None
    Tty: bool = False
    StopSignal: str = ""
    StopTimeout: int | None = None
    Healthcheck: HealthcheckWire | None = None


class _LogConfigWire(Wire):
    Type: str = ""
    Config: StrMap = None


class _RestartWire(Wire):
    Name: str = ""
    MaximumRetryCount: int = 0


class _UlimitWire(Wire):
    Name: str = ""
    Soft: int = 0
    Hard: int = 0


class _DeviceWire(Wire):
    PathOnHost: str = ""


class _HostSettingsWire(Wire):
    NetworkMode: str = ""
    RestartPolicy: _RestartWire | None = None
    LogConfig: _LogConfigWire | None = None
    Dns: StrList = None
    DnsSearch: StrList = None
    ExtraHosts: StrList = None
    Privileged: bool = False
    ReadonlyRootfs: bool = False
    Init: bool | None = None
    CapAdd: StrList = None
    CapDrop: StrList = None
    SecurityOpt: StrList = None
    Runtime: str = ""
    NanoCpus: int = 0
    Memory: int = 0
    PidsLimit: int | None = None
    Sysctls: StrMap = None
    Tmpfs: StrMap = None
    Ulimits: list[_UlimitWire] | None = None
    Devices: list[_DeviceWire] | None = None


class _NetworkSettingsWire(Wire):
    SandboxID: str = ""
    SandboxKey: str = ""
    Networks: dict[str, EndpointSettings | None] | None = None


class _InspectWire(Wire):
    Id: str = ""
    Created: str = ""
    Path: str = ""
    Args: StrList = None
    State: _StateWire | None = None
    RestartCount: int = 0
    Config: _ConfigWire | None = None
    HostConfig: _HostSettingsWire | None = None
    NetworkSettings: _NetworkSettingsWire | None = None
    Mounts: list[Mount] | None = None


def _process(c: _InspectWire, config: _ConfigWire) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Returns a container's entrypoint and command, from its ``docker inspect`` data.

    If both are empty in ``Config``, the command is built from the top-level ``Path`` and ``Args`` fields.
    """
    entrypoint, command = tuple(config.Entrypoint or ()), tuple(config.Cmd or ())
    if not entrypoint and not command and c.Path:
        command = (c.Path, *(c.Args or ()))
    return entrypoint, command


def _health(health: _HealthLogWire, check: HealthcheckWire | None) -> str:
    """The engine also reports ``unhealthy`` from a pause until the next check that passes."""
    retries = (check and check.Retries) or HEALTH_RETRIES
    if health.Status != "unhealthy" or health.FailingStreak >= retries:
        return health.Status
    return "healthy" if any(probe.ExitCode == 0 for probe in health.Log or ()) else "starting"


def container_detail(json: Json) -> ContainerDetail:
    """Decodes a container's inspect response; raises ``BadResponse`` if it is not an object."""
    c = convert(json, _InspectWire)
    state = c.State or _StateWire()
    config = c.Config or _ConfigWire()
    host = c.HostConfig or _HostSettingsWire()
    net = c.NetworkSettings or _NetworkSettingsWire()
    log = host.LogConfig or _LogConfigWire()
    restart = host.RestartPolicy or _RestartWire()
    health = state.Health or _HealthLogWire()
    entrypoint, command = _process(c, config)
    return ContainerDetail(
        id=c.Id,
        state=state.Status,
        error=redacted_error(state.Error),
        pid=state.Pid,
        sandbox_id=net.SandboxID,
        sandbox_key=net.SandboxKey,
        created=rfc3339.parse(c.Created),
        started=rfc3339.parse(state.StartedAt),
        finished=rfc3339.parse(state.FinishedAt),
        exit_code=None if state.Status in ("running", "paused", "created") else state.ExitCode,
        oom_killed=state.OOMKilled,
        restart_count=c.RestartCount,
        entrypoint=entrypoint,
        command=command,
        user=config.User,
        workdir=config.WorkingDir,
        hostname=config.Hostname,
        env=tuple(config.Env or ()),
        tty=config.Tty,
        stop_signal=config.StopSignal,
        stop_timeout=None if config.StopTimeout is None else float(config.StopTimeout),
        restart_policy=restart.Name,
        restart_max=restart.MaximumRetryCount,
        health=_health(health, config.Healthcheck) if state.Status in ("running", "paused") else "",
        health_failing_streak=health.FailingStreak,
        health_test=tuple(config.Healthcheck.Test or ()) if config.Healthcheck else (),
        health_log=tuple(
            HealthProbe(start=rfc3339.parse(p.Start), end=rfc3339.parse(p.End), exit_code=p.ExitCode, output=p.Output)
            for p in health.Log or ()
        ),
        log_driver=log.Type,
        log_options=log.Config or {},
        mounts=mounts(c.Mounts),
        tmpfs=tuple(host.Tmpfs or ()),
        networks=attachments(net.Networks),
        network_mode=host.NetworkMode,
        dns=tuple(host.Dns or ()),
        dns_search=tuple(host.DnsSearch or ()),
        extra_hosts=tuple(host.ExtraHosts or ()),
        privileged=host.Privileged,
        read_only=host.ReadonlyRootfs,
        init=bool(host.Init),
        cap_add=tuple(host.CapAdd or ()),
        cap_drop=tuple(host.CapDrop or ()),
        security=tuple(host.SecurityOpt or ()),
        runtime=host.Runtime,
        nano_cpus=host.NanoCpus,
        memory=host.Memory,
        pids_limit=max(0, host.PidsLimit or 0),
        sysctls=host.Sysctls or {},
        ulimits=tuple((u.Name, u.Soft, u.Hard) for u in host.Ulimits or ()),
        devices=tuple(d.PathOnHost for d in host.Devices or () if d.PathOnHost),
    )
