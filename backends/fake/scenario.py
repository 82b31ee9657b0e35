"""Lists and builds the simulated clusters, such as ``demo`` and ``no-quorum``.

The nodes, services and containers of each cluster are defined in the ``scenes`` package.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field

from backends.fake.clock import FixedClock
from backends.fake.swarm.orchestrator import Orchestrator
from backends.fake.swarm.rollout import Rollouts
from backends.fake.world import World


@dataclass(eq=False)
class Scene:
    """A running simulation: the simulated swarm, its task orchestrator and its background coroutines.

    Several simulated Engine API servers can share one ``Scene``. Only one of them runs the ``background`` coroutines.
    """

    world: World
    host: str
    """Host name of the default engine."""
    orchestrator: Orchestrator = field(init=False)
    rollouts: Rollouts = field(init=False)
    background: list[Callable[[], Coroutine[None, None, None]]] = field(default_factory=list)
    alive: bool = False
    """True while a server runs the ``background`` tasks."""

    def __post_init__(self) -> None:
        self.orchestrator = Orchestrator(self.world)
        self.rollouts = Rollouts(self.orchestrator)
        self.background.append(self.world.schedule.run)


#: All scenarios, with descriptions for ``--help``.
SCENARIOS = {
    "demo": "a simulated swarm with ongoing activity",
    "quiet": "the same swarm, frozen at 14:32:07",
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
    from backends.fake.network_faults import DEMO_FAULTS
    from backends.fake.scenes import demo, hostile, small, synthetic

    if name not in SCENARIOS:
        raise ValueError(f"unknown scenario {name!r}; available: {', '.join(SCENARIOS)}")
    world = World(clock or (FixedClock() if name == "quiet" else time.time), seed)
    if name in ("demo", "quiet"):
        world.network_faults.extend(DEMO_FAULTS)
        return demo.scene(world, live=name == "demo")
    if name == "hostile":
        return hostile.scene(world)
    if name == "synthetic":
        return synthetic.scene(world, count, rate)
    return small.scene(world, name)
