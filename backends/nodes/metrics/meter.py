"""Converts the cumulative counters of a node's containers into current usage, such as bytes per second."""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from backends.model.load import Load, NodeLoad, PackedLoads, pack
from backends.model.node_reports import ContainerCounters, LoadReport

#: Weight of the newest sample in the moving averages of CPU throttling and of the collector's own CPU use.
_NEWEST = 0.2

#: A node's counters are stored packed: as objects, those of 10,000 containers take 3 MB more.
_pack, _unpack = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder(dict[str, ContainerCounters]).decode


class Meter:
    """Computes the resource usage of a node and its containers from successive readings of their counters."""

    def __init__(self, by: str, hidden: bool = False) -> None:
        self._by, self._hidden = by, hidden
        self._at = self._busy = self._cost = 0.0
        self._last = _pack({})
        self._loads = PackedLoads({})
        self._read: dict[str, float] = {}
        """Time at which Docker was last polled for each container.

        Containers are polled in turn, so those missing from a report keep their previous metrics.
        """

    def update(self, report: LoadReport, now: float, *, limits_only: bool = False) -> NodeLoad | None:
        """Returns the resource usage of the node and its containers since the previous report.

        Returns ``None`` for the first report, because a rate needs two samples. ``now`` is in seconds since the epoch.
        With ``limits_only``, that report gives rates of 0 instead, if no container can be throttled.
        """
        seconds, first = report.at - self._at, not self._at
        if not first and seconds <= 0:
            return None
        loads, last = dict(self._loads.items()), _unpack(self._last)
        for id in report.gone:
            last.pop(id, None)
            loads.pop(id, None)
            self._read.pop(id, None)
        in_turns = self._by == "docker"
        for id in () if in_turns else last.keys() - report.changed.keys():
            if id not in loads or loads[id].is_active:
                loads[id] = _load(last[id], last[id], seconds, loads.get(id))
        is_enough = first and limits_only and not any(c.cpu_limit or c.periods for c in report.changed.values())
        for id, counters in report.changed.items():
            before = counters if is_enough else last.get(id)
            if before is not None:
                loads[id] = _load(before, counters, report.at - self._read.get(id, self._at), loads.get(id))
        if in_turns:
            self._read.update(dict.fromkeys(report.changed, report.at))
        if self._hidden:
            loads = {id: replace(load, received=-1.0, sent=-1.0) for id, load in loads.items()}
        self._last = _pack(last | report.changed)
        busy = report.node.busy - self._busy
        self._cost = report.cost if first else (1 - _NEWEST) * self._cost + _NEWEST * report.cost
        self._loads = PackedLoads({id: pack(load) for id, load in loads.items()})
        self._at, self._busy = report.at, report.node.busy
        if first and not is_enough:
            return None
        node = report.node
        disk, disk_free = node.fullest_disk
        return NodeLoad(
            containers=self._loads,
            under_pressure=tuple(id for id, load in loads.items() if load.limits_too_low),
            cpu=0.0 if first else max(0.0, 100 * busy / seconds),
            cores=node.cores,
            memory=node.memory,
            memory_used=node.memory_used,
            disk=disk,
            disk_free=disk_free,
            at=now,
            interval=report.every,
            cost=self._cost,
            collector=self._by,
            network_hidden=self._hidden,
            reboot_required=report.reboot_required,
        )


def _load(old: ContainerCounters, new: ContainerCounters, seconds: float, previous: Load | None) -> Load:
    """Computes a container's resource usage from two samples of its counters, taken ``seconds`` apart.

    If the CPU counter went down, the container has restarted, and all rates are reported as 0.

    CPU throttling comes in bursts, so it is reported as a moving average. ``previous`` is the last result, which holds
    the average so far.
    """
    if new.cpu < old.cpu:
        old = new
    periods = new.periods - old.periods
    throttled = (new.throttled - old.throttled) / periods if periods > 0 else 0.0
    throttled = throttled if previous is None else (1 - _NEWEST) * previous.throttled + _NEWEST * throttled
    return Load(
        _rate(new.cpu - old.cpu, seconds * 1e7),
        new.memory,
        new.memory_limit,
        new.cpu_limit,
        _rate(new.received - old.received, seconds),
        _rate(new.sent - old.sent, seconds),
        _rate(new.read - old.read, seconds),
        _rate(new.written - old.written, seconds),
        new.processes,
        throttled if throttled >= 0.001 else 0.0,
        new.killed,
    )


def _rate(grown: int, seconds: float) -> float:
    return grown / seconds if grown > 0 else 0.0
