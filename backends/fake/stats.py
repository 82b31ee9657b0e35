"""Samples of a container's resource usage, in the form of ``GET /containers/ID/stats``."""

from __future__ import annotations

import math

from backends.fake.engine_json import Obj
from backends.fake.profiles import profile_of
from backends.fake.world import World

_SECOND = 1_000_000_000
#: Memory of the machine, which is the limit of a container without one.
NO_LIMIT = 33_500_000_000


def sample(world: World, container: Obj, number: int, at: float | None = None) -> Obj:
    """Returns a container's simulated resource usage at the time ``at`` (default: now).

    ``number`` is the sample's index in the stats stream; sample 0 has no previous CPU reading. The values fluctuate
    around those in the image's ``Profile``.
    """
    profile = profile_of(container["Config"]["Image"])
    if not container["State"]["Running"]:
        return {
            "read": "0001-01-01T00:00:00Z",
            "id": container["Id"],
            "name": container["Name"],
            "cpu_stats": {},
            "memory_stats": {},
        }
    phase = int(container["Id"][:4], 16)
    now = world.now() if at is None else at

    def used(at: float) -> int:
        swing = math.sin(at / 7 + phase) + math.sin(at / 3.1)
        return int((at % 10_000_000 + swing) * profile.cpu / 100 * _SECOND)

    memory = (profile.memory << 20) + int(math.sin(now / 11 + phase) * (1 << 20))
    limit = container["HostConfig"]["Memory"] or NO_LIMIT
    moved = now % 1_000_000
    return {
        "read": world.stamp(),
        "preread": world.stamp(1.0) if number else "0001-01-01T00:00:00Z",
        "pids_stats": {"current": 1 + len(profile.processes), "limit": 18446744073709551615},
        "num_procs": 0,
        "cpu_stats": _cpu(used(now), now),
        "precpu_stats": _cpu(used(now - 1), now - 1) if number else {"cpu_usage": {"total_usage": 0}},
        "memory_stats": {"usage": memory + (4 << 20), "limit": limit, "stats": {"inactive_file": 4 << 20}},
        "blkio_stats": {
            "io_service_bytes_recursive": [
                {"major": 254, "minor": 0, "op": "read", "value": 8_192_000},
                {"major": 254, "minor": 0, "op": "write", "value": int(moved * 2048)},
            ]
        },
        "networks": {
            f"eth{i}": {
                "rx_bytes": int(moved * 12_000 / (i + 1)),
                "tx_bytes": int(moved * 88_000 / (i + 1)),
                "rx_packets": int(moved * 20),
                "tx_packets": int(moved * 60),
                "rx_errors": 0,
                "tx_errors": 0,
                "rx_dropped": 0,
                "tx_dropped": 0,
            }
            for i in range(len(container["NetworkSettings"]["Networks"]))
        },
        "name": container["Name"],
        "id": container["Id"],
    }


def _cpu(total: int, at: float) -> Obj:
    return {
        "cpu_usage": {"total_usage": total, "usage_in_kernelmode": total // 4, "usage_in_usermode": total * 3 // 4},
        "system_cpu_usage": int(at % 10_000_000 * 8 * _SECOND),
        "online_cpus": 8,
        "throttling_data": {"periods": 0, "throttled_periods": 0, "throttled_time": 0},
    }
