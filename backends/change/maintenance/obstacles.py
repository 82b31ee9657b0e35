"""The reasons why a service cannot be treated in some way. ``wording`` has their texts."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from backends.change.overrides.one_writer import SingleWriter


class Obstacle(Enum):
    NOT_REPLICATED = auto()
    UNFINISHED_UPDATE = auto()
    PENDING_TASKS = auto()
    MISSING_REPLICAS = auto()
    NO_OTHER_NODE = auto()
    NO_RESTART = auto()
    UNEVEN_SPREAD = auto()
    NO_DATA = auto()
    SEVERAL_NODES = auto()
    SLOT_NUMBERS = auto()
    PLACEMENT_PREFERENCE = auto()


@dataclass(frozen=True, slots=True)
class NoRoom:
    """The other nodes cannot take all of a service's tasks."""

    placement_summary: str


type AnyObstacle = Obstacle | NoRoom | SingleWriter
