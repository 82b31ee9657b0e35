"""Defines ``Scene``, a running simulation of a swarm. The ``scenes`` package builds the simulated swarms."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field

from backends.demo.swarm.orchestrator import Orchestrator
from backends.demo.swarm.rollout import Rollouts
from backends.demo.world import World


@dataclass(eq=False)
class Scene:
    """A running simulation: the simulated swarm, its task orchestrator and its background coroutines.

    Several simulated Engine API servers can share one ``Scene``. Only one of them runs the ``background`` coroutines.
    """

    world: World
    host: str
    """Name of the host whose simulated engine clients connect to by default."""
    orchestrator: Orchestrator = field(init=False)
    rollouts: Rollouts = field(init=False)
    background: list[Callable[[], Coroutine[None, None, None]]] = field(default_factory=list)
    night_ended: float | None = None
    """Time at which the simulation was built, if its history includes the demo's incidents of the previous night (see
    ``scenes.demo_night``); otherwise ``None``.
    """
    alive: bool = False
    """True while a server runs the ``background`` tasks."""

    def __post_init__(self) -> None:
        self.orchestrator = Orchestrator(self.world)
        self.rollouts = Rollouts(self.orchestrator)
        self.background.append(self.world.schedule.run)
