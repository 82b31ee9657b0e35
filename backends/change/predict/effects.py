"""A predicted effect, and the one rule that derives a plan's risk level from its effects."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import IntEnum, StrEnum

from backends.api import Json
from backends.model import RolloutConfig


class Danger(IntEnum):
    """Risk level of a change, which decides how it is confirmed."""

    NONE = 0
    """Only adds, or changes something that does not affect tasks."""
    STOPS = 1
    """Stops or restarts something."""
    LOSES = 2
    """May lose data, a whole service, or the quorum."""


class Action(StrEnum):
    """What happens to an object. The values are part of ``plan --json``."""

    CREATE = "create"
    CHANGE = "change"
    REMOVE = "remove"
    START = "start"
    STOP = "stop"
    RESTART = "restart"
    REPLACE = "replace"
    """A new task takes the slot, on any node that fits."""
    MOVE = "move"
    """A new task takes the slot on another node."""
    EVICT = "evict"
    """The task has to leave its node, and its replacement stays pending.

    If the task could have stayed, ``note`` gives the reason.
    """
    RENEW = "renew"
    """A pending task is rejected, and another pending one takes its place."""
    OVERCOMMIT = "overcommit"
    """Reservations exceed the node's capacity, so tasks of ``owner`` may be rejected.

    ``note`` names the services whose reservations the scheduler does not count.
    """
    ABANDON = "abandon"
    """A local volume or bind mount stays on the node that its task leaves."""
    UNMOUNT = "unmount"
    """A service no longer mounts a named volume that it wrote to."""
    STALL = "stall"
    """A start-first update finds no node for its new tasks, and waits."""
    KEEP = "keep"
    """The engine will refuse a removal; ``note`` says who uses the object."""
    PAUSE = "pause"
    UNPAUSE = "unpause"
    SIGNAL = "signal"
    CONNECT = "connect"
    DISCONNECT = "disconnect"
    PULL = "pull"
    TAG = "tag"
    UNTAG = "untag"
    JOIN = "join"
    LEAVE = "leave"
    PROMOTE = "promote"
    DEMOTE = "demote"
    ROTATE = "rotate"
    WEAKEN = "weaken"
    """The quorum can no longer tolerate a manager failure."""
    REVERT = "revert"
    """A change that was rolled back is applied again."""
    UNKNOWN = "unknown"
    """Could not be determined; ``note`` says why."""


@dataclass(frozen=True, slots=True)
class PredictedEffect:
    """One thing that a write does to one object."""

    action: Action
    kind: str
    """``service``, ``task``, ``container``, ``volume``, ``image`` and so on."""
    name: str = ""
    """Empty where the engine chooses it, or where it could not be read."""
    id: str = ""
    node: str = ""
    """Host name; empty for objects of the whole swarm, and where the scheduler decides."""
    owner: str = ""
    """The service of a task; the task, service or container that mounts a volume."""
    path: str = ""
    """Where a volume is mounted."""
    fields: tuple[str, ...] = ()
    """Changed fields, as dotted paths of the Engine API. Never their values, which may be secrets."""
    count: int = 1
    certain: bool = True
    delayed: bool = False
    """True where the container and its anonymous volumes stay until the task leaves the task history."""
    recoverable: bool = False
    """True for a removed object that can be recreated, or that only uses disk space."""
    missing: bool = False
    """True for the forced removal of an object that does not exist."""
    resumed: bool = False
    """True where it is part of an earlier update that has been waiting for a node."""
    note: str = ""
    container: str = ""
    """ID of the container that is discarded with its anonymous volumes."""
    rollout: RolloutConfig | None = None
    """For a task replaced by an update or rollback: the rollout settings of its new spec, if any."""

    @property
    def danger(self) -> Danger:
        """The risk level of this effect."""
        if self.action is Action.REMOVE:
            if self.kind == "task":  # an entry of the task history; its volumes are effects of their own
                return Danger.NONE
            return Danger.STOPS if self.recoverable else Danger.LOSES
        if self.action is Action.STOP and self.kind == "service":
            return Danger.LOSES
        if self.action is Action.ABANDON:
            return Danger.LOSES if self.certain else Danger.STOPS
        if self.action is Action.UNKNOWN:
            return Danger.STOPS if self.kind == "volume" else Danger.LOSES
        if self.action is Action.CHANGE:
            return Danger.STOPS if "EncryptionConfig.AutoLockManagers" in self.fields else Danger.NONE
        return Danger.LOSES if self.action in _LOSING else Danger.NONE if self.action in _ADDING else Danger.STOPS

    @property
    def starts_task(self) -> bool:
        """Whether a task of ``owner`` may start."""
        return self.kind == "task" and self.action in (Action.START, Action.REPLACE, Action.MOVE, Action.RENEW)

    def as_missing(self) -> PredictedEffect:
        """This removal, for an object that does not exist."""
        return replace(self, missing=True, certain=False, note="it does not exist")

    def as_json(self) -> dict[str, Json]:
        """The effect as ``plan --json`` prints it."""
        return {
            "action": self.action.value,
            "kind": self.kind,
            "name": self.name,
            "id": self.id,
            "node": self.node,
            "owner": self.owner,
            "path": self.path,
            "fields": list(self.fields),
            "count": self.count,
            "certain": self.certain,
            "delayed": self.delayed,
            "note": self.note,
            "risk": self.danger.name.lower(),
        }


_LOSING = frozenset(
    {Action.EVICT, Action.UNMOUNT, Action.KEEP, Action.DEMOTE, Action.ROTATE, Action.WEAKEN, Action.REVERT}
)
_ADDING = frozenset(
    {
        *(Action.CREATE, Action.START, Action.RENEW, Action.UNPAUSE, Action.CONNECT),
        *(Action.PULL, Action.TAG, Action.UNTAG, Action.JOIN),
    }
)


def danger_of(effects: Iterable[PredictedEffect]) -> Danger:
    """The risk level of a plan: that of its worst effect."""
    return max((effect.danger for effect in effects), default=Danger.NONE)


def changed_fields(before: Json, after: Json, prefix: str = "") -> tuple[str, ...]:
    """Dotted paths at which two JSON values differ. A list is one value; a missing object is an empty one."""
    if not all(value is None or isinstance(value, dict) for value in (before, after)):
        return () if before == after else (prefix,)
    old, new = (value if isinstance(value, dict) else {} for value in (before, after))
    return tuple(
        path
        for key in dict.fromkeys((*old, *new))
        for path in changed_fields(old.get(key), new.get(key), f"{prefix}.{key}" if prefix else key)
    )
