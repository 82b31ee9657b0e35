"""Cached counts of objects by state, for the header."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from msgspec import Struct

from backends.model import Snapshot
from backends.state.findings import shown_health
from backends.state.health import node_health
from backends.state.severity import rank, severity

#: Colour classes that the header reports, each with one word for all of its states.
_NOTABLE = {"err": "faulty", "warn": "degraded", "chg": "changing"}


class Counts(Struct, frozen=True):
    """Numbers of nodes and services that are failing, degraded or changing, for the header.

    Each item is (state, colour name such as ``err`` or ``warn``, count). The worst state comes first.
    """

    nodes: tuple[tuple[str, str, int], ...] = ()
    services: tuple[tuple[str, str, int], ...] = ()
    stacks: tuple[tuple[str, str], ...] = ()
    """The state and the stack of each counted service."""


class Tally(Struct):
    """Counts the nodes and services that are failing, degraded or changing.

    The counts are cached. They are recomputed when any node changes, or when the health of any service changes.
    """

    _inputs: tuple[object, object] = (None, None)
    _last: Counts = Counts()

    def count(self, snapshot: Snapshot, now: float) -> Counts:
        services = shown_health(snapshot, now)
        if self._inputs[0] is not services or self._inputs[1] is not snapshot.nodes:
            self._inputs = (services, snapshot.nodes)
            self._last = Counts(
                _count_notable(node_health(node).state for node in snapshot.nodes.values()),
                _count_notable(health.state for health in services.values()),
                tuple(
                    (health.state, snapshot.services[id].stack)
                    for id, health in services.items()
                    if severity(health.state) in _NOTABLE
                ),
            )
        return self._last


def _count_notable(states: Iterable[str]) -> tuple[tuple[str, str, int], ...]:
    counts = Counter(states)
    notable = [(state, str(severity(state)), count) for state, count in counts.items() if severity(state) in _NOTABLE]
    return tuple(sorted(notable, key=lambda item: (rank(item[0]), item[0])))


def by_class(counts: tuple[tuple[str, str, int], ...]) -> list[tuple[str, str, int]]:
    """Merges the (state, severity, count) items that have the same severity, keeping their order."""
    out: dict[str, tuple[str, str, int]] = {}
    for state, style, count in counts:
        out[style] = (_NOTABLE[style], style, out[style][2] + count) if style in out else (state, style, count)
    return list(out.values())
