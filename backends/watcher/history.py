"""The load of containers and nodes in the last minutes, in bounded memory."""

from __future__ import annotations

import sys
from array import array
from collections import deque
from collections.abc import Collection, Mapping, Sequence

from backends.model.load import Load

#: Seconds of which the highest values are kept together.
STEP = 5
#: Values kept of each step: CPU, memory, bytes received, sent, read and written.
_WIDTH = 6
#: Steps kept of each container, of many containers fewer: so many together.
SHORT, MAX_TOTAL_STEPS = 48, 100_000
#: Steps kept of those that were on screen or marked, and the number of these, the latest.
LONG, MAX_PINNED = 120, 300
#: Where the upper half of a number of 32 bits stands among halves. It is the number to 1 in 128: enough for a graph.
_UPPER = 1 if sys.byteorder == "little" else 0

#: Names of containers, and the values of each.
_Step = tuple[tuple[str, ...], "array[int]"]


class LoadHistory:
    """Load by the name that ``NodeLoad`` gives a container, or by node ID."""

    def __init__(self) -> None:
        self._steps: dict[str, deque[_Step]] = {}
        """By node: one value after another costs 10,000 containers a fourth of what an object for each does."""
        self._last: dict[str, int] = {}
        """Number of each node's last step."""
        self._pinned: dict[str, array[int]] = {}
        """Values of those of which ``LONG`` steps are kept."""

    def pin(self, names: Collection[str]) -> None:
        """Remembers these for longer: they are on screen, or marked."""
        for name in names:
            self._pinned[name] = self._pinned.pop(name) if name in self._pinned else self._values(name)
        for name in list(self._pinned)[:-MAX_PINNED]:
            del self._pinned[name]

    def add(self, node_id: str, loads: Mapping[str, Load], at: float) -> None:
        """Adds a reading of a node and all its containers; ``at`` is in seconds."""
        steps, names = self._steps.setdefault(node_id, deque()), tuple(loads)
        number = int(at // STEP)
        passed = max(0, number - self._last.get(node_id, 0))
        self._last[node_id] = number
        exact = array("f")
        for load in loads.values():
            exact.fromlist([load.cpu, load.memory, load.received, load.sent, load.read, load.written])
        values = array("H", exact.tobytes())[_UPPER::2]
        before = steps[-1] if steps else (names, values)
        for name in self._pinned.keys() & set(before[0]) - loads.keys():
            self._pinned[name] = array("H")  # it has ended: when it is back, its graph begins anew
        if before[0] == names:
            names = before[0]  # one for all steps
        if steps and not passed:
            # Halves have the order of their numbers.
            values = array("H", map(max, before[1] if names is before[0] else _in_order(before, names), values))
            steps.pop()
        new = min(max(1, passed), LONG) if steps else 1  # a reading is of all the time since the one before
        steps.extend([(names, values)] * new)
        count = sum(len(one[-1][0]) for one in self._steps.values())
        while len(steps) > min(SHORT, 1 + MAX_TOTAL_STEPS // (count or 1)):
            steps.popleft()
        for name in self._pinned.keys() & loads.keys():
            pinned = self._pinned[name]
            if not passed:
                del pinned[-_WIDTH:]
            pinned += _of(steps[-1], name) * new
            del pinned[: -LONG * _WIDTH]

    def forget(self, node_id: str) -> None:
        """Forgets a node that has left."""
        self._steps.pop(node_id, None)
        self._last.pop(node_id, None)

    def of(self, name: str) -> Sequence[Load]:
        """Returns the highest load of every ``STEP`` seconds, oldest first."""
        stored = self._pinned[name] if name in self._pinned else self._values(name)
        halves = array("H", bytes(4 * len(stored)))
        halves[_UPPER::2] = stored
        values = iter(array("f", halves.tobytes()))
        return [Load(cpu, int(memory), 0, 0.0, *rates) for cpu, memory, *rates in zip(*[values] * _WIDTH, strict=True)]

    def _values(self, name: str) -> array[int]:
        values = array("H")
        for steps in self._steps.values():
            if name in steps[-1][0]:
                for step in steps:
                    values = values + _of(step, name) if name in step[0] else array("H")
        return values


def _in_order(step: _Step, names: Collection[str]) -> array[int]:
    """Returns the values of a step for other names; 0 where it has none."""
    at = {name: number * _WIDTH for number, name in enumerate(step[0])}
    values = array("H")
    for name in names:
        values += step[1][at[name] : at[name] + _WIDTH] if name in at else array("H", bytes(2 * _WIDTH))
    return values


def _of(step: _Step, name: str) -> array[int]:
    at = step[0].index(name) * _WIDTH
    return step[1][at : at + _WIDTH]
