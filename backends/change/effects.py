"""Types that describe what a docker command is predicted to do, and how risky that makes the command."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import IntEnum, StrEnum

from backends.change.differences import json_changes
from backends.model import RolloutConfig
from backends.model.api import Json


class RiskLevel(IntEnum):
    """How risky a docker command is. The level decides how the user must confirm the command."""

    NONE = 0
    """The change only adds something, or does not affect running tasks."""
    STOPS = 1
    """The change stops or restarts something."""
    LOSES = 2
    """The change may lose data, a whole service, or the quorum."""


class Action(StrEnum):
    """What a docker command is predicted to do to an object. The values appear in ``dnet-tui plan --json``."""

    CREATE = "create"
    CHANGE = "change"
    REMOVE = "remove"
    START = "start"
    STOP = "stop"
    RESTART = "restart"
    REPLACE = "replace"
    """A new task replaces the old one in its slot, on any suitable node."""
    MOVE = "move"
    """A new task replaces the old one in its slot, on a different node."""
    EVICT = "evict"
    """The task is stopped, and its replacement stays pending because no node can run it.

    If the old node still meets the task's constraints, ``note`` explains why the replacement cannot run there.
    """
    RENEW = "renew"
    """Swarm rejects a pending task and creates a new pending task in its place."""
    OVERCOMMIT = "overcommit"
    """The CPU or memory reserved on a node exceeds its capacity, so Swarm may reject tasks of the service named in
    ``PredictedEffect.owner``.

    ``PredictedEffect.note`` names the services that cause this: the scheduler does not count their reservations when it
    places tasks.
    """
    ABANDON = "abandon"
    """A task starts without its data, or on an old copy. The data in its volume or bind mount stays on ``node``."""
    FLOAT = "float"
    """No constraint keeps a service on one node, so a later task may miss what is written to a local mount."""
    SPLIT = "split"
    """Tasks that share a local volume or bind mount run on different nodes, and so see different files."""
    OVERLAP = "overlap"
    """Two containers can write to one volume or bind mount at the same time."""
    REJECT = "reject"
    """A task cannot start on ``node``, which lacks the source of its bind mount, or its image."""
    UNMOUNT = "unmount"
    """A service no longer mounts a named volume or host path that it had mounted read-write."""
    EXPOSE = "expose"
    """A port that the Compose file binds to a loopback address is opened to the network."""
    STALL = "stall"
    """A start-first update is blocked because no node can run its new tasks."""
    KEEP = "keep"
    """The engine will refuse to remove the object because it is in use; ``PredictedEffect.note`` says by what."""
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
    """The swarm can no longer tolerate the failure of a manager."""
    REVERT = "revert"
    """A service is rolled back a second time, which reapplies the update that was rolled back."""
    UNKNOWN = "unknown"
    """The effect could not be determined; ``note`` gives the reason."""


EFFECT_FIELDS = {
    "action": "See [below](#actions-of-effects)",
    "kind": (
        "`service`, `task` (with its container), `container`, `volume`, `bind`, `image`, `network`, `secret`, "
        "`config`, `node`, `swarm`, `quorum`, `build cache` or `previous spec` (what a rollback would restore; "
        "updating a paused update removes it)"
    ),
    "name id node": "Empty if not known in advance. An exposed port is `8080/tcp`, or `0:80/tcp` if it is random",
    "owner path": "A task's service; what mounts a volume, and where",
    "fields": "The changed fields, such as `TaskTemplate.ContainerSpec.Image`, without values",
    "count": "The number of tasks started, otherwise 1",
    "certain": "`false` if it may not happen. A replaced task can have a second, uncertain effect: staying pending",
    "delayed": "`true` if a container or anonymous volume is deleted only when its task leaves Swarm's history",
    "note": "An explanation",
    "risk": "`none`, `stops` or `loses`: see [Confirmations](../changes.md#confirmations)",
}


@dataclass(frozen=True, slots=True)
class PredictedEffect:
    """One predicted consequence of an API call, such as a task that stops or a volume that is deleted."""

    action: Action
    kind: str
    """``service``, ``task``, ``container``, ``volume``, ``image`` and so on."""
    name: str = ""
    """The object's name; empty if the engine chooses it or it could not be fetched."""
    id: str = ""
    node: str = ""
    """Hostname; empty for swarm-scoped objects, or if the scheduler chooses the node."""
    owner: str = ""
    """For a task, its service. For a volume, the task, service or container that mounts it."""
    path: str = ""
    """Where a volume is mounted."""
    fields: tuple[str, ...] = ()
    """Changed fields, as dotted paths of the Engine API. Values are omitted because they may be secrets."""
    count: int = 1
    certain: bool = True
    delayed: bool = False
    """True if the task's container and anonymous volumes are not deleted at once, but when the task drops out of the
    swarm's task history.
    """
    recoverable: bool = False
    """True for a removed object that can be recreated, or whose removal only frees disk space."""
    missing: bool = False
    """True if the object to remove does not exist. With ``--force``, that is not an error."""
    resumed: bool = False
    """True if the effect belongs to an earlier service update that was blocked because no node could run its tasks, and
    that this command may unblock.
    """
    housekeeping: bool = False
    """True if the effect only maintains dnet-tui's deploy history of a stack, and so carries no risk.

    Such an effect saves or deletes a revision, or deletes an old version of a secret or config that no stored revision
    uses.
    """
    scaled_to_zero: bool = False
    """True if a service stops because it is to have no replicas."""
    note: str = ""
    container: str = ""
    """ID of the container that this effect removes together with its anonymous volumes; empty if there is none."""
    rollout: RolloutConfig | None = None
    """For a task replaced by an update or rollback, the ``UpdateConfig`` or ``RollbackConfig`` that applies."""
    advisory: bool = False
    """True for a hazard to data that is often intended, and for a restart that depends on an unreadable registry login.

    The UI asks first, but a script is only warned.
    """
    on_copy: bool = False
    """True if a task that leaves its data can start on another copy."""
    returns_to: str = ""
    """The node with the data that the task once left behind, if a pin takes it back there."""
    replaced: bool = False
    """True if a removal only replaces the contents of a store. The plan words that loss itself."""

    @property
    def service(self) -> str:
        """The service of ``owner``, which may be a task."""
        return re.sub(r"\.\d+$", "", self.owner)

    @property
    def wants_pin(self) -> bool:
        """Whether keeping ``service`` on the node with its data would prevent this effect."""
        return self.action in (Action.ABANDON, Action.FLOAT, Action.SPLIT)

    @property
    def risk_level(self) -> RiskLevel:
        if self.housekeeping or self.advisory:
            return RiskLevel.NONE
        if self.action is Action.REMOVE:
            if self.kind == "task":  # an old task in the task history; its volumes are reported separately
                return RiskLevel.NONE
            return RiskLevel.STOPS if self.recoverable else RiskLevel.LOSES
        if self.action is Action.STOP and self.kind == "service":
            return RiskLevel.LOSES
        if self.action is Action.ABANDON:
            return RiskLevel.LOSES if self.certain and not self.returns_to else RiskLevel.STOPS
        if self.action is Action.UNKNOWN:
            return RiskLevel.STOPS if self.kind == "volume" else RiskLevel.LOSES
        if self.action is Action.CHANGE:
            return RiskLevel.STOPS if "EncryptionConfig.AutoLockManagers" in self.fields else RiskLevel.NONE
        return (
            RiskLevel.LOSES if self.action in _LOSING else RiskLevel.NONE if self.action in _ADDING else RiskLevel.STOPS
        )

    @property
    def starts_task(self) -> bool:
        return self.kind == "task" and self.action in (Action.START, Action.REPLACE, Action.MOVE, Action.RENEW)

    def as_missing(self) -> PredictedEffect:
        """Returns a copy of this predicted removal, with a note that the object to remove does not exist."""
        return replace(self, missing=True, certain=False, note="it does not exist")

    def as_json(self) -> dict[str, Json]:
        """Returns this predicted effect of a docker command in the format of ``dnet-tui plan --json``."""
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
            "risk": self.risk_level.name.lower(),
        }


_LOSING = frozenset(
    {Action.EVICT, Action.UNMOUNT, Action.KEEP, Action.DEMOTE, Action.ROTATE, Action.WEAKEN, Action.REVERT}
)
_ADDING = frozenset(
    {
        *(Action.CREATE, Action.START, Action.RENEW, Action.UNPAUSE, Action.CONNECT),
        *(Action.PULL, Action.TAG, Action.UNTAG, Action.JOIN, Action.FLOAT),
    }
)


def danger_of(effects: Iterable[PredictedEffect]) -> RiskLevel:
    return max((effect.risk_level for effect in effects), default=RiskLevel.NONE)


def changed_fields(before: Json, after: Json) -> tuple[str, ...]:
    """Returns the value for ``PredictedEffect.fields``."""
    return tuple(".".join(change.path) for change in json_changes(before, after))
