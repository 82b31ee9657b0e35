"""Decodes services from the Engine API (``GET /services?status=true``)."""

from __future__ import annotations

from backends.model import (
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
from backends.model.storage import bound_path, storage_labels
from backends.model.wire import rfc3339
from backends.model.wire import service_json as api
from backends.model.wire.common import seconds
from backends.model.wire.lenient import ListDecoder
from backends.model.wire.service_json import generic

_SERVICES = ListDecoder(api.ServiceWire)


def image_of(task: api.TaskTemplateWire | None) -> str:
    """Returns the image of a task, or the remote plugin reference for a plugin service."""
    if task is None:
        return ""
    if task.ContainerSpec is not None:
        return task.ContainerSpec.Image
    return task.PluginSpec.Remote if task.PluginSpec is not None else ""


def _mode(mode: api.ModeWire | None) -> tuple[Mode, int | None]:
    if mode is not None:
        if mode.Global is not None:
            return Mode.GLOBAL, None
        if mode.GlobalJob is not None:
            return Mode.GLOBAL_JOB, None
        if mode.ReplicatedJob is not None:
            job = mode.ReplicatedJob
            total = job.TotalCompletions if job.TotalCompletions is not None else job.MaxConcurrent
            return Mode.REPLICATED_JOB, 1 if total is None else total
        if mode.Replicated is not None and mode.Replicated.Replicas is not None:
            return Mode.REPLICATED, mode.Replicated.Replicas
    # swarmkit: a replicated service without a count has one replica
    return Mode.REPLICATED, 1


def _ports(ports: list[api.PortWire] | None) -> tuple[PublishedPort, ...]:
    return tuple(
        PublishedPort(target=p.TargetPort, published=p.PublishedPort, protocol=p.Protocol, mode=p.PublishMode)
        for p in ports or ()
    )


def _rollout(config: api.RolloutWire | None) -> RolloutConfig | None:
    if config is None:
        return None
    return RolloutConfig(
        parallelism=config.Parallelism,
        delay=seconds(config.Delay),
        failure_action=config.FailureAction,
        monitor=seconds(config.Monitor),
        max_failure_ratio=config.MaxFailureRatio,
        order=config.Order,
    )


def _restart(policy: api.RestartPolicyWire | None) -> RestartPolicy:
    if policy is None:
        return RestartPolicy()
    return RestartPolicy(
        condition=policy.Condition,
        delay=5.0 if policy.Delay is None else seconds(policy.Delay),
        max_attempts=policy.MaxAttempts or 0,
        window=seconds(policy.Window),
    )


def resources(wire: api.ResourcesWire | None) -> Resources:
    limits = (wire and wire.Limits) or api.LimitsWire()
    reserved = (wire and wire.Reservations) or api.LimitsWire()
    return Resources(
        limit_cpu=limits.NanoCPUs,
        limit_memory=limits.MemoryBytes,
        limit_pids=limits.Pids,
        reserve_cpu=reserved.NanoCPUs,
        reserve_memory=reserved.MemoryBytes,
        reserve_generic=generic(reserved.GenericResources),
    )


def _mounts(spec: api.ServiceSpec) -> tuple[MountSpec, ...]:
    container = spec.TaskTemplate and spec.TaskTemplate.ContainerSpec
    return tuple(map(_mount, container.Mounts)) if container and container.Mounts else ()


def _mount(mount: api.MountWire) -> MountSpec:
    volume = mount.VolumeOptions or api.VolumeOptionsWire()
    driver = volume.DriverConfig or api.VolumeDriverWire()
    return MountSpec(
        type=mount.Type,
        source=mount.Source,
        target=mount.Target,
        read_only=mount.ReadOnly,
        driver=driver.Name,
        filesystem=(driver.Options or {}).get("type", ""),
        subpath=volume.Subpath,
        device=bound_path(driver.Options or {}),
        labels=storage_labels(volume.Labels or {}),
        external=mount.Type == "volume" and not (volume.Labels or driver.Name or driver.Options),
    )


def _driver_options(task: api.TaskTemplateWire, container: api.ContainerSpecWire) -> tuple[str, ...]:
    drivers = [task.LogDriver, *(m.VolumeOptions.DriverConfig for m in container.Mounts or () if m.VolumeOptions)]
    return tuple(f"{name}={value}" for driver in drivers if driver for name, value in (driver.Options or {}).items())


def _health(check: api.HealthcheckWire | None) -> Healthcheck | None:
    if check is None:
        return None
    return Healthcheck(
        test=tuple(check.Test or ()),
        interval=seconds(check.Interval),
        timeout=seconds(check.Timeout),
        retries=check.Retries,
        start_period=seconds(check.StartPeriod),
    )


def _update(status: api.UpdateStatusWire | None) -> UpdateStatus | None:
    if status is None or not status.State:
        return None
    return UpdateStatus(
        state=status.State,
        message=status.Message,
        started=rfc3339.parse(status.StartedAt),
        completed=rfc3339.parse(status.CompletedAt),
    )


def _settings(spec: api.ServiceSpec) -> dict[str, object]:
    task = spec.TaskTemplate or api.TaskTemplateWire()
    box = task.ContainerSpec or api.ContainerSpecWire()
    return {
        "environment": sorted(box.Env or ()),
        "command": (box.Command, box.Args),
        "mounts": {mount.Target: mount for mount in box.Mounts or ()},
        "secrets": {secret.SecretID for secret in box.Secrets or ()},
        "configs": {config.ConfigID for config in box.Configs or ()},
        "health check": box.Healthcheck,
        "resources": resources(task.Resources),
        "constraints": sorted(task.Placement.Constraints or ()) if task.Placement else [],
        "networks": {network.Target for network in task.Networks or ()},
        "ports": sorted(map(repr, spec.EndpointSpec.Ports or ())) if spec.EndpointSpec else [],
        "labels": ({**(spec.Labels or {}), "com.docker.stack.image": ""}, box.Labels or {}),
    }


def _service(s: api.ServiceWire) -> Service:
    spec = s.Spec or api.ServiceSpec()
    task = spec.TaskTemplate or api.TaskTemplateWire()
    container = task.ContainerSpec or api.ContainerSpecWire()
    placement = task.Placement or api.PlacementWire()
    endpoint = s.Endpoint or api.EndpointWire()
    endpoint_spec = spec.EndpointSpec or endpoint.Spec or api.EndpointSpecWire()
    mode, replicas = _mode(spec.Mode)
    counts = s.ServiceStatus
    old, new = (_settings(s.PreviousSpec), _settings(spec)) if s.PreviousSpec else ({}, {})
    return Service(
        id=s.ID,
        version=s.Version.Index if s.Version else 0,
        name=spec.Name,
        image=image_of(task),
        mode=mode,
        replicas=replicas,
        running=counts.RunningTasks if counts else 0,
        desired=counts.DesiredTasks if counts else 0,
        completed=counts.CompletedTasks if counts else 0,
        has_counts=counts is not None,
        labels=spec.Labels or {},
        container_labels=container.Labels or {},
        # Only Endpoint has automatically assigned ports. It is empty until the leader has allocated them.
        ports=_ports(endpoint.Ports or endpoint_spec.Ports),
        endpoint_mode=endpoint_spec.Mode or "vip",
        virtual_ips=tuple(
            VirtualIP(network_id=v.NetworkID, address=v.Addr) for v in endpoint.VirtualIPs or () if v.NetworkID
        ),
        networks=tuple(
            ServiceNetwork(target=n.Target, aliases=tuple(n.Aliases or ()))
            for n in task.Networks or spec.Networks or ()
        ),
        env=tuple(container.Env or ()),
        command=tuple(container.Command or ()),
        args=tuple(container.Args or ()),
        user=container.User,
        workdir=container.Dir,
        hostname=container.Hostname,
        read_only=container.ReadOnly,
        init=bool(container.Init),
        stop_grace=seconds(container.StopGracePeriod or 0),
        cap_add=tuple(container.CapabilityAdd or ()),
        cap_drop=tuple(container.CapabilityDrop or ()),
        mounts=_mounts(spec),
        configs=tuple((c.ConfigName, c.File.Name if c.File else "") for c in container.Configs or ()),
        secrets=tuple((c.SecretName, c.File.Name if c.File else "") for c in container.Secrets or ()),
        config_ids=tuple(c.ConfigID for c in container.Configs or ()),
        secret_ids=tuple(c.SecretID for c in container.Secrets or ()),
        constraints=tuple(placement.Constraints or ()),
        preferences=tuple(p.Spread.SpreadDescriptor for p in placement.Preferences or () if p.Spread),
        platforms=tuple(f"{p.OS}/{p.Architecture}" for p in placement.Platforms or ()),
        max_per_node=placement.MaxReplicas,
        resources=resources(task.Resources),
        restart=_restart(task.RestartPolicy),
        update_config=_rollout(spec.UpdateConfig),
        rollback_config=_rollout(spec.RollbackConfig),
        healthcheck=_health(container.Healthcheck),
        log_driver=task.LogDriver.Name if task.LogDriver else "",
        driver_options=_driver_options(task, container),
        update=_update(s.UpdateStatus),
        previous_image=image_of(s.PreviousSpec.TaskTemplate) if s.PreviousSpec else "",
        previous_mounts=_mounts(s.PreviousSpec) if s.PreviousSpec and old["mounts"] != new["mounts"] else None,
        last_changed=tuple(name for name in new if new[name] != old[name]),
        iteration=s.JobStatus.JobIteration.Index if s.JobStatus and s.JobStatus.JobIteration else 0,
        created=rfc3339.parse(s.CreatedAt),
        updated=rfc3339.parse(s.UpdatedAt),
    )


def services(data: bytes) -> list[Service]:
    """Decodes all services, including their task counts; raises ``BadResponse`` if ``data`` is not a list."""
    return [_service(s) for s in _SERVICES.decode(data) if s.ID]
