"""Simulates the command with which the timeline reads a host's boot time and logs."""

from __future__ import annotations

from backends.fake.scenes.demo_base import DAY
from backends.fake.world import World


def host_logs(world: World, node_id: str) -> str:
    """Returns the output that ``backends.timeline.host_logs`` describes."""
    host, installed = world.machine_of(node_id), world.now() - 41 * DAY
    lines = ["dnet-tui-logs 1", f"boot {host.booted or installed:.0f}", f"host {host.name} +0000"]
    for log, program in (("engine", "dockerd[812]"), ("kernel", "kernel")):
        lines += [f"log {log} journal", f"first {installed:.6f}", "complete"]
        entries = sorted((at, text) for at, source, text in host.system_log if source == log)
        lines += [f"line 1 {at:.6f} {host.name} {program}: {text}" for at, text in entries]
    return "\n".join([*lines, "end\n"])
