"""Formats parts of a service spec: update config, restart policy, limits, mounts, health checks."""

from __future__ import annotations

from backends.model import (
    ContainerDetail,
    ContainerMount,
    Healthcheck,
    Mode,
    MountSpec,
    PublishedPort,
    Resources,
    RestartPolicy,
    RolloutConfig,
    Service,
)
from tui.details.command import check_line
from tui.text.ago import cpu, duration, size
from tui.text.span import Line, line
from tui.text.symbols import sym


def format_update_config(config: RolloutConfig | None) -> str:
    """Formats a service's update or rollback config: ``1 at a time, 10 s apart, pause on failure``.

    Returns an empty string if the service has none.
    """
    if config is None:
        return ""
    parts = ["all at once" if not config.parallelism else f"{config.parallelism} at a time"]
    if config.delay and config.parallelism:
        parts.append(f"{duration(config.delay)} apart")
    parts.append("start first" if config.order == "start-first" else "")
    parts.append(f"{config.failure_action} on failure")
    if config.max_failure_ratio:
        parts.append(f"{config.max_failure_ratio:.0%} of tasks may fail")
    return ", ".join(part for part in parts if part)


def format_restart_policy(policy: RestartPolicy, job: bool = False) -> str:
    """Formats a restart policy, e.g. ``on any exit, after 5 s, no limit``."""
    if policy.condition == "none":
        return "never"
    when = "on failure" if policy.condition == "on-failure" or job else "on any exit"
    limit = f"at most {policy.max_attempts} times" if policy.max_attempts else "no limit"
    if policy.max_attempts and policy.window:
        limit += f" in {duration(policy.window)}"
    return f"{when}, after {duration(policy.delay)}, {limit}"


def mode(service: Service) -> str:
    """Formats a service's mode, such as ``replicated``, ``global`` or ``replicated job``."""
    return service.mode.value.replace("-", " ")


def limits(resources: Resources) -> Line:
    """Formats resource limits and reservations: ``0.50 cpu, 256 MiB   reserved 128 MiB``; empty if none are set."""
    limit = format_resources(resources.limit_cpu, resources.limit_memory)
    if resources.limit_pids:
        limit = ", ".join(filter(None, (limit, f"{resources.limit_pids} processes")))
    reserve = format_resources(resources.reserve_cpu, resources.reserve_memory)
    out: Line = ((limit, ""),) if limit else ()
    if reserve:
        out = line(out, "   " if limit else "none   ", ("reserved ", "muted"), reserve)
    return out


def format_resources(cpus: int, memory: int) -> str:
    """Formats nano-CPUs and bytes of memory as ``0.50 cpu, 256 MiB``; empty if both are zero."""
    return ", ".join(filter(None, (cpu(cpus) if cpus else "", size(memory) if memory else "")))


def mount_line(mount: MountSpec | ContainerMount) -> Line:
    """Formats a mount, e.g. ``volume loki-data → /loki read-only``."""
    if isinstance(mount, MountSpec):
        source, target = mount.source, mount.target
    else:
        source, target = mount.name or mount.source, mount.destination
    shown = source or ("anonymous" if mount.type == "volume" else "")
    parts: list[tuple[str, str]] = [(mount.type, "muted")]
    if shown:
        parts.append((f" {shown}", ""))
    parts += [(f" {sym('to')} ", "muted"), (target, "")]
    if mount.read_only:
        parts.append(("   read-only", "muted"))
    return tuple(parts)


def capabilities(owner: ContainerDetail | Service) -> str:
    """Formats added and dropped capabilities: ``+NET_ADMIN -ALL``."""
    signed = [("+", name) for name in owner.cap_add] + [("-", name) for name in owner.cap_drop]
    return " ".join(sign + name.removeprefix("CAP_") for sign, name in signed)


def format_healthcheck(healthcheck: Healthcheck | None) -> Line:
    """Formats a service's health check, such as ``curl -f http://localhost   every 30 s``, or notes its absence."""
    if healthcheck is None or not healthcheck.test:
        return line(("from the image, if any", "muted"))
    if healthcheck.test[0] == "NONE":
        return line("disabled")
    parts = [
        f"every {duration(healthcheck.interval)}" if healthcheck.interval else "",
        f"timeout {duration(healthcheck.timeout)}" if healthcheck.timeout else "",
        f"unhealthy after {healthcheck.retries} failures" if healthcheck.retries else "",
        f"start period {duration(healthcheck.start_period)}" if healthcheck.start_period else "",
    ]
    timing = ", ".join(part for part in parts if part)
    return line(check_line(healthcheck.test), (f"   {timing}" if timing else "", "muted"))


def port_line(port: PublishedPort) -> Line:
    """Formats a published port: ``8001 → 80/tcp  ingress, on every node``."""
    where = "ingress, on every node" if port.mode == "ingress" else "host, on the nodes that run a task"
    shown = (str(port.published), "strong bold") if port.published else ("a free port", "muted")
    return line(shown, (f" {sym('to')} ", "muted"), f"{port.target}/{port.protocol}", (f"    {where}", "muted"))


def replica_noun(service: Service) -> str:
    """Returns ``tasks`` for a global service or a job, otherwise ``replicas``."""
    return "replicas" if service.mode is Mode.REPLICATED else "tasks"
