"""The simulated clusters of tests and benchmarks. Importing this module makes ``--scene`` accept them."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial

from backends.demo import scenes
from backends.demo.network_faults import DEMO_FAULTS
from backends.demo.scenario import Scene
from backends.demo.scenes import demo
from backends.demo.world import World
from tests.fake import handlers  # noqa: F401  it registers the handlers that these scenes need
from tests.fake.clock import FixedClock
from tests.fake.scenes import hostile, small, synthetic

#: All scenarios, with descriptions for ``--help``.
SCENARIOS = {
    "demo": "a simulated swarm with ongoing activity",
    "quiet": "the same swarm, frozen at 14:32:07",
    "night": "the frozen swarm, with the incidents of its last night",
    "plain": "one engine without a swarm",
    "worker": "an engine that is only a worker",
    "no-quorum": "a manager without a leader",
    "empty": "a fresh swarm of one node",
    "hostile": "names, labels, errors and logs that attack a terminal",
    "synthetic": "any number of containers and events, for benchmarks",
}


def open_scene(
    name: str, *, clock: Callable[[], float] | None = None, seed: int = 1, count: int = 100, rate: float = 0.0
) -> Scene:
    """Builds the simulated cluster ``name``, such as ``no-quorum``. Raises ``ValueError`` for an unknown name.

    ``count`` (containers) and ``rate`` (events per second) apply only to ``synthetic``, the cluster used for
    benchmarks.
    """
    if name not in SCENARIOS:
        raise ValueError(f"unknown scenario {name!r}; available: {', '.join(SCENARIOS)}")
    clock = clock or (FixedClock() if name in ("quiet", "night") else time.time)
    world = (synthetic.CachingWorld if name == "synthetic" else World)(clock, seed)
    if name in ("demo", "quiet", "night"):
        return demo.scene(world, live=name == "demo", faults=DEMO_FAULTS, night=name == "night")
    if name == "hostile":
        return hostile.scene(world)
    if name == "synthetic":
        return synthetic.scene(world, count, rate)
    return small.scene(world, name)


for _name in SCENARIOS:
    scenes.SCENARIOS.setdefault(_name, partial(open_scene, _name))
