"""Formats parts of a service spec: update config, restart policy, limits, mounts, health checks."""

from __future__ import annotations

from backends.model import (
    ContainerDetail,
    ContainerMount,
    Healthcheck,
    MountSpec,
    PublishedPort,
    Resources,
    RestartPolicy,
    RolloutConfig,
    Service,
)
from tui.text.ago import cpu, duration, size
from tui.text.span import Line, line
from tui.text.symbols import sym
from tui.views.details.command import check_line
from tui.views.details.sheet import commas, labelled, spaced


def format_update_config(config: RolloutConfig | None) -> str:
    """Formats a service's update or rollback config: ``1 at a time, 10 s apart, pause on failure``.

    Returns an empty string if the service has none.
    """
    if config is None:
        return ""
    return commas(
        format_pace(config),
        f"{duration(config.delay)} apart" if config.delay and config.parallelism else "",
        "start first" if config.order == "start-first" else "",
        f"{config.failure_action} on failure",
        f"{config.max_failure_ratio:.0%} of tasks may fail" if config.max_failure_ratio else "",
    )


def format_pace(config: RolloutConfig) -> str:
    return f"{config.parallelism} at a time" if config.parallelism else "all at once"


def format_restart_policy(policy: RestartPolicy, job: bool = False) -> str:
    """Formats a restart policy, e.g. ``on any exit, after 5 s, no limit``."""
    if policy.condition == "none":
        return "never"
    when = "on failure" if policy.condition == "on-failure" or job else "on any exit"
    limit = f"at most {policy.max_attempts} times" if policy.max_attempts else "no limit"
    if policy.max_attempts and policy.window:
        limit += f" in {duration(policy.window)}"
    return f"{when}, after {duration(policy.delay)}, {limit}"


def limits(resources: Resources) -> Line:
    """Formats resource limits and reservations: ``0.50 cpu, 256 MiB   reserved 128 MiB``; empty if none are set."""
    limit = format_resources(resources.limit_cpu, resources.limit_memory, resources.limit_pids)
    reserve = format_resources(resources.reserve_cpu, resources.reserve_memory)
    return spaced(limit or "none", labelled("reserved", reserve)) if reserve else line(limit)


def format_resources(cpus: int, memory: int, pids: int = 0) -> str:
    """Formats nano-CPUs, bytes of memory and processes as ``0.50 cpu, 256 MiB, 64 processes``, omitting zeros."""
    return commas(cpu(cpus) if cpus else "", size(memory) if memory else "", f"{pids} processes" if pids > 0 else "")


def mount_line(mount: MountSpec | ContainerMount) -> Line:
    """Formats a mount, e.g. ``volume loki-data → /loki read-only``."""
    if isinstance(mount, MountSpec):
        source, target = mount.source, mount.target
    else:
        source, target = mount.name or mount.source, mount.destination
    shown = source or ("anonymous" if mount.type == "volume" else "")
    access = ("   read-only" if mount.read_only else "", "muted")
    return line((mount.type, "muted"), f" {shown}" if shown else "", (f" {sym('to')} ", "muted"), target, access)


def capabilities(owner: ContainerDetail | Service) -> str:
    """Formats added and dropped capabilities: ``+NET_ADMIN -ALL``."""
    signed = [("+", name) for name in owner.cap_add] + [("-", name) for name in owner.cap_drop]
    return " ".join(sign + name.removeprefix("CAP_") for sign, name in signed)


def format_healthcheck(healthcheck: Healthcheck | None) -> Line:
    """Formats a service's health check, such as ``curl -f http://localhost   every 30 s``.

    If the service defines no health check or disables it, the text says so.
    """
    if healthcheck is None or not healthcheck.test:
        return line(("from the image, if any", "muted"))
    if healthcheck.test[0] == "NONE":
        return line("disabled")
    timing = commas(
        f"every {duration(healthcheck.interval)}" if healthcheck.interval else "",
        f"timeout {duration(healthcheck.timeout)}" if healthcheck.timeout else "",
        f"unhealthy after {healthcheck.retries} failures" if healthcheck.retries else "",
        f"start period {duration(healthcheck.start_period)}" if healthcheck.start_period else "",
    )
    return line(check_line(healthcheck.test), (f"   {timing}" if timing else "", "muted"))


def port_line(port: PublishedPort) -> Line:
    """Formats a published port: ``8001 → 80/tcp  ingress, on every node``."""
    where = "ingress, on every node" if port.mode == "ingress" else "host, on the nodes that run a task"
    shown = (str(port.published), "strong bold") if port.published else ("a free port", "muted")
    return line(shown, (f" {sym('to')} ", "muted"), f"{port.target}/{port.protocol}", (f"    {where}", "muted"))
