"""What a seed draws."""

from __future__ import annotations

import itertools
import random
from dataclasses import dataclass

WORKERS = ("worker1", "worker2")

#: About how many lines of progress a command prints. A drain includes its ``activate``, and a stop its ``start``.
_STEPS = {"drain": 11, "maintain": 18, "rebalance": 4, "move": 5, "backup": 4, "restore": 5, "stop": 5, "deploy": 2}
_STEPS |= {"pause": 2, "data": 5, "rehearse": 5}
_EVENTS = ("nothing", "deploy", "scale", "prune", "restart", "kill")
#: Any 66 consecutive seeds have each command meet each event.
_PAIRS = random.Random(0).sample(list(itertools.product(_STEPS, _EVENTS)), len(_STEPS) * len(_EVENTS))


@dataclass(frozen=True)
class Draw:
    seed: int
    command: str
    """``pause`` is ``backup --pause``; ``data`` and ``rehearse`` are the restores with such flags."""
    event: str
    database: str
    storage: str
    #: Whether the Compose file itself keeps the database on ``home``.
    is_pinned: bool
    home: str
    other: str
    #: The event comes ``delay`` seconds after this line of progress, so it meets a similar phase on a slow machine.
    step: int
    delay: float
    #: The service and replicas of a scale. None asks for two databases, which would corrupt the data without us.
    scale: tuple[str, int]
    #: The node whose engine is restarted.
    restarted: str
    #: The direction that ``recover`` is given first.
    recovery: str

    @property
    def replaces_data(self) -> bool:
        return self.command in ("restore", "data")

    def __str__(self) -> str:
        pin = "pinned" if self.is_pinned else "free"
        return f"seed{self.seed:03}-{self.command}-{self.event}-{self.database}-{self.storage}-{pin}"


def draw(seed: int) -> Draw:
    chance = random.Random(seed)
    command, event = _PAIRS[seed % len(_PAIRS)]
    home, other = chance.sample(WORKERS, 2)
    # A prune can only harm a volume, and shared data is not moved.
    storages = ["volume"] * (6 if event == "prune" else 2) + ["bind"] + ["shared"] * (command != "move")
    return Draw(
        seed,
        command,
        event,
        database=chance.choice(("postgres", "mariadb")),
        storage=chance.choice(storages),
        is_pinned=chance.random() < 0.3,
        home=home,
        other=other,
        step=1 + int(chance.random() * _STEPS[command]),
        delay=round((0.3 if command == "pause" else 3) * chance.random() ** 2, 2),
        scale=chance.choice((("db", 1), ("db", 1), ("web", 3))),
        restarted=chance.choice((home, home, other, "manager1")),
        recovery=chance.choice(("finish", "undo")),
    )
