"""Samples of a container's resource usage, in the form of ``GET /containers/ID/stats``."""

from __future__ import annotations

from backends.demo.engine_json import Obj
from backends.demo.make.container import ZERO
from backends.demo.metrics import usage
from backends.demo.world import World

#: Memory of the machine, which is the limit of a container without one.
NO_LIMIT = 33_500_000_000
_PAGE_CACHE = 4 << 20


def sample(world: World, container: Obj, number: int) -> Obj:
    """Returns the sample with the index ``number`` of a stats stream. Sample 0 has no previous CPU reading."""
    identity = {"id": container["Id"], "name": container["Name"]}
    if not container["State"]["Running"]:
        return {"read": ZERO, **identity, "cpu_stats": {}, "memory_stats": {}}
    now = world.now()
    used = usage(container, now)
    return {
        "read": world.stamp(),
        "preread": world.stamp(1.0) if number else ZERO,
        "pids_stats": {"current": used.processes, "limit": 18446744073709551615},
        "num_procs": 0,
        "cpu_stats": _cpu(container, now),
        "precpu_stats": _cpu(container, now - 1) if number else {"cpu_usage": {"total_usage": 0}},
        "memory_stats": {
            "usage": used.memory + _PAGE_CACHE,
            "limit": used.memory_limit or NO_LIMIT,
            "stats": {"inactive_file": _PAGE_CACHE},
        },
        "blkio_stats": {
            "io_service_bytes_recursive": [
                {"major": 254, "minor": 0, "op": "read", "value": used.read},
                {"major": 254, "minor": 0, "op": "write", "value": used.written},
            ]
        },
        "networks": {"eth0": {"rx_bytes": used.received, "tx_bytes": used.sent}},
        **identity,
    }


def _cpu(container: Obj, at: float) -> Obj:
    total = usage(container, at).cpu
    return {
        "cpu_usage": {"total_usage": total, "usage_in_kernelmode": total // 4, "usage_in_usermode": total * 3 // 4},
        "system_cpu_usage": int(at % 10_000_000 * 8e9),
        "online_cpus": 8,
        "throttling_data": {"periods": 0, "throttled_periods": 0, "throttled_time": 0},
    }
