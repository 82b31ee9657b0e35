"""Simulates the shell command that reads a host's boot time, and its dockerd and kernel logs, for the timeline."""

from __future__ import annotations

from backends.demo.scenes.demo_base import DAY
from backends.demo.world import World


def host_logs(world: World, node_id: str) -> str:
    """Returns a simulated node's boot time and its dockerd and kernel logs.

    The text has the format that ``backends.history.timeline.host_logs`` parses.
    """
    host, installed = world.machine_of(node_id), world.now() - 41 * DAY
    lines = ["dnet-tui-logs 1", f"boot {host.booted or installed:.0f}", f"host {host.name} +0000"]
    for log, program in (("engine", "dockerd[812]"), ("kernel", "kernel")):
        lines += [f"log {log} journal", f"first {installed:.6f}", "complete"]
        entries = sorted((at, text) for at, source, text in host.system_log if source == log)
        lines += [f"line 1 {at:.6f} {host.name} {program}: {text}" for at, text in entries]
    return "\n".join([*lines, "end\n"])
