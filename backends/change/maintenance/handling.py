"""How one service gets off a node, and what follows from that. ``methods`` decides it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum

from backends.change.maintenance.extra_replicas import SurgeDefault
from backends.change.maintenance.obstacles import AnyObstacle
from backends.change.missing_images import MissingImage
from backends.change.overrides.applying import confined
from backends.change.predict.drain import DisplacedTasks
from backends.change.predict.request_paths import Interruption
from backends.model import Mode, Service
from backends.model.spec import Spec


class Method(StrEnum):
    SURGE = "surge"
    """Extra replicas start on other nodes before the task stops."""
    WAIT = "wait"
    """The task stops, and its replacement waits until the node is back."""
    MOVE = "move"
    """The service stops, and starts on another node with a copy of its data."""
    DRAIN = "drain"
    """As in Docker: the task stops, and then its replacement starts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Handling:
    moved: DisplacedTasks
    method: Method
    obstacles: Mapping[Method, AnyObstacle]
    """Why each of the other methods is impossible, if it is."""
    default: SurgeDefault | None = None
    """``None`` if the user has chosen the method, or an extra replica is impossible."""
    has_data: bool = False
    restarts: bool = True
    """False if Swarm does not replace a task that the drain stops."""
    elsewhere: int = 0
    """Running tasks on other nodes."""
    room: int = 0
    """How many of its tasks the other nodes can take."""
    no_room: AnyObstacle | None = None
    """Why they cannot take all of them."""
    homes: tuple[str, ...] = ()
    """The node of each of its tasks."""
    confines: bool = False
    is_pinned: bool = False
    """True if its own placement keeps a new task off the other nodes."""
    needs: tuple[str, ...] = ()
    """Names of the services that stay down, and that it probably needs."""
    stops_slowly: bool = False
    """True if Swarm might start a replacement beside the old task. With ``confines``, that is held back."""
    missing_image: MissingImage | None = None
    """Like ``interruption``, known only to the plan."""
    interruption: Interruption | None = None

    @property
    def service(self) -> Service:
        return self.moved.service

    @property
    def running_here(self) -> int:
        return len([task for task in self.moved.tasks if task.is_up])

    @property
    def has_several_homes(self) -> bool:
        return len(set(self.homes)) > 1

    @property
    def shortfall(self) -> int:
        """How many more tasks must run elsewhere for half of the replicas to stay up."""
        half_rounded_up = ((self.service.replicas or 0) + 1) // 2
        return half_rounded_up - self.elsewhere

    @property
    def extra(self) -> int:
        return max(1, self.shortfall) if self.method is Method.SURGE else 0

    @property
    def surges_if_needed(self) -> bool:
        return self.default is not None and self.default.surges

    @property
    def is_held_back(self) -> bool:
        """True if the service is confined only until its old task has stopped."""
        return self.stops_slowly and self.confines

    @property
    def waits_with_data(self) -> bool:
        return self.has_data and self.method is Method.WAIT

    @property
    def changes_spec(self) -> bool:
        return self.extra > 0 or self.confines

    @property
    def is_replaced(self) -> bool:
        return self.method in (Method.SURGE, Method.DRAIN) and self.service.mode is Mode.REPLICATED and self.room > 0

    @property
    def is_down(self) -> bool:
        """True if the service is left without a running task, however briefly."""
        if self.service.is_job or self.service.is_one_off:
            return False
        if self.method is Method.SURGE:
            return False
        return self.running_here > 0 and not self.elsewhere

    @property
    def stays_down(self) -> bool:
        """True if it has no running task for as long as the node is drained."""
        starts_elsewhere = self.method is Method.MOVE or (self.is_replaced and self.restarts)
        return self.is_down and not starts_elsewhere

    @property
    def loses(self) -> bool:
        """True if the service loses data or replicas."""
        leaves_data = self.has_data and self.method is Method.DRAIN
        return leaves_data or self.loses_replicas

    @property
    def loses_replicas(self) -> bool:
        return not self.restarts and self.method is Method.DRAIN and self.service.mode is Mode.REPLICATED

    @property
    def expected(self) -> int:
        """The number of tasks that must run once the node is empty. A service that already fails is no new problem."""
        if self.method is Method.SURGE:
            return self.service.replicas or 0
        all_run = self.elsewhere + self.running_here == self.service.replicas
        if not all_run or self.moved.failing:
            return 0
        if not self.restarts:
            return 0
        return self.elsewhere + self.room

    def confine(self, spec: Spec, node_ids: Iterable[str]) -> Spec:
        """A change of placement may replace tasks, so a pinned service gets only the label that says it waits."""
        if self.is_pinned:
            return confined(spec, (), ())
        return confined(spec, self.homes, node_ids, self._limit_per_node(), stops_first=True)

    def _limit_per_node(self) -> int:
        """Keeps a replica off the data of another, also after a scale-up. 0 is no limit."""
        data_mounts = [mount for mount in self.service.mounts if mount.holds_data]
        could_share = self.waits_with_data and not all(mount.is_per_slot for mount in data_mounts)
        if could_share or self.has_several_homes:
            return len(self.moved.tasks)
        return 0
