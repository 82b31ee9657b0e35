"""The nodes, services and other objects of each simulation scenario."""

from __future__ import annotations

from collections.abc import Callable

from backends.demo.network_faults import DEMO_FAULTS
from backends.demo.scenario import Scene
from backends.demo.scenes import demo
from backends.demo.world import World

#: Functions that build a simulated swarm, by the name that ``--scene`` accepts. The tests register more.
SCENARIOS: dict[str, Callable[[], Scene]] = {
    "demo": lambda: demo.scene(World(), live=True, faults=DEMO_FAULTS, night=True)
}
