"""Stores the recent metrics of containers and nodes for graphs, in a limited amount of memory."""

from __future__ import annotations

import sys
from array import array
from collections import deque
from collections.abc import Collection, Mapping, Sequence

from backends.model.load import Load

#: Seconds per step; each step stores the peak values.
STEP = 5
#: Values kept of each step: CPU, memory, bytes received, sent, read and written.
_WIDTH = 6
#: Steps stored per container, and in total; with many containers each gets fewer.
SHORT, MAX_TOTAL_STEPS = 48, 100_000
#: ``LONG`` steps are stored for the ``MAX_PINNED`` containers that were most recently on screen or marked.
LONG, MAX_PINNED = 120, 300
#: Index of the upper 16 bits of a 32-bit float. They are precise to 1 in 128, which is enough for a graph.
_UPPER = 1 if sys.byteorder == "little" else 0

#: One step of one node: the container IDs, and a flat array with ``_WIDTH`` values for each of them.
_Step = tuple[tuple[str, ...], "array[int]"]


class LoadHistory:
    """Recent CPU, memory, network and disk metrics for graphs, keyed by node ID or short container ID."""

    def __init__(self) -> None:
        self._steps: dict[str, deque[_Step]] = {}
        """Recent metric samples by node ID.

        Each sample is a flat array: for 10,000 containers, that takes a quarter of the memory of separate objects.
        """
        self._node_of: dict[str, str] = {}
        """The node of each container and node in the latest steps."""
        self._last: dict[str, int] = {}
        """For each node, the number of the latest ``STEP``-second interval that has a sample."""
        self._pinned: dict[str, array[int]] = {}
        """The longer history (``LONG`` samples) of each container passed to ``pin``."""

    def pin(self, names: Collection[str]) -> None:
        """Keeps ten minutes of metrics for some containers or nodes, instead of the usual four minutes at most.

        This is meant for the objects on screen. ``names`` holds short container IDs and node IDs. Only the last
        ``MAX_PINNED`` IDs passed to this method keep the longer history.
        """
        for name in names:
            self._pinned[name] = self._pinned.pop(name) if name in self._pinned else self._values(name)
        for name in list(self._pinned)[:-MAX_PINNED]:
            del self._pinned[name]

    def add(self, node_id: str, loads: Mapping[str, Load], at: float) -> None:
        """Adds one sample of metrics for a node and all its containers. ``at`` is the sample's time, in seconds."""
        steps, names = self._steps.setdefault(node_id, deque()), tuple(loads)
        number = int(at // STEP)
        passed = max(0, number - self._last.get(node_id, 0))
        self._last[node_id] = number
        exact = array("f")
        for load in loads.values():
            exact.fromlist([load.cpu, load.memory, load.received, load.sent, load.read, load.written])
        values = array("H", exact.tobytes())[_UPPER::2]
        before = steps[-1] if steps else (names, values)
        if not steps or before[0] != names:
            self._unlist(node_id)
            self._node_of.update(dict.fromkeys(names, node_id))
        for name in self._pinned.keys() & set(before[0]) - loads.keys():
            self._pinned[name] = array("H")  # it has stopped; its graph starts over if it comes back
        if before[0] == names:
            names = before[0]  # share one tuple between steps
        if steps and not passed:
            # The upper 16 bits compare in the same order as the full floats, so ``max`` works on them directly.
            values = array(
                "H", map(max, before[1] if names is before[0] else _in_order(before, names), values, strict=False)
            )
            steps.pop()
        new = min(max(1, passed), LONG) if steps else 1  # a sample covers all the time since the previous one
        steps.extend([(names, values)] * new)
        while len(steps) > min(SHORT, 1 + MAX_TOTAL_STEPS // (len(self._node_of) or 1)):
            steps.popleft()
        for name in self._pinned.keys() & loads.keys():
            pinned = self._pinned[name]
            if not passed:
                del pinned[-_WIDTH:]
            pinned += _of(steps[-1], name) * new
            del pinned[: -LONG * _WIDTH]

    def forget(self, node_id: str) -> None:
        """Deletes the history of a node that has left the swarm."""
        self._unlist(node_id)
        self._steps.pop(node_id, None)
        self._last.pop(node_id, None)

    def _unlist(self, node_id: str) -> None:
        for name in steps[-1][0] if (steps := self._steps.get(node_id)) else ():
            self._node_of.pop(name, None)

    def of(self, name: str) -> Sequence[Load]:
        """Returns the recent CPU, memory, network and disk usage of a container or node, oldest first.

        ``name`` is a short container ID or a node ID. Each item holds the peak values of a period of ``STEP`` seconds.
        """
        stored = self._pinned[name] if name in self._pinned else self._values(name)
        halves = array("H", bytes(4 * len(stored)))
        halves[_UPPER::2] = stored
        values = iter(array("f", halves.tobytes()))
        return [Load(cpu, int(memory), 0, 0.0, *rates) for cpu, memory, *rates in zip(*[values] * _WIDTH, strict=True)]

    def _values(self, name: str) -> array[int]:
        values = array("H")
        for step in self._steps[self._node_of[name]] if name in self._node_of else ():
            values = values + _of(step, name) if name in step[0] else array("H")
        return values


def _in_order(step: _Step, names: Collection[str]) -> array[int]:
    """Returns the metrics of one stored sample, reordered to match the container IDs in ``names``.

    ``step`` is the sample: container IDs, and a flat array of their metrics. A container that is missing from the
    sample gets zeros.
    """
    at = {name: number * _WIDTH for number, name in enumerate(step[0])}
    values = array("H")
    for name in names:
        values += step[1][at[name] : at[name] + _WIDTH] if name in at else array("H", bytes(2 * _WIDTH))
    return values


def _of(step: _Step, name: str) -> array[int]:
    at = step[0].index(name) * _WIDTH
    return step[1][at : at + _WIDTH]
