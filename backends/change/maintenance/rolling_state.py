"""The saved state of a rolling maintenance, and the progress that it reports."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import Enum, StrEnum, auto
from typing import Any, Self

from backends.change.maintenance.steps import EmptyingState
from backends.change.plan_summary import ServiceRow
from backends.change.run.procedure import ProcedureRun


class NodeStep(StrEnum):
    """The steps of one node, in order. Records store the values, so they must not change."""

    WAITING = "waiting"
    DRAINING = "draining"
    RUNNING = "running the command"
    REBOOTING = "rebooting"
    ACTIVATING = "activating"
    CHECKING = "checking"


class NodeProgress(Enum):
    """What has succeeded on the current node when its maintenance is undone."""

    NOTHING = auto()
    COMMAND = auto()
    UNCHECKED = auto()
    """All of the work, but not the checks."""


class Reboot(StrEnum):
    NEVER = "never"
    ALWAYS = "always"
    IF_REQUIRED = "if required"


@dataclass(frozen=True, slots=True, kw_only=True)
class QueuedNode:
    id: str
    name: str
    availability: str
    is_relayed: bool = False
    """True if only the relay service reaches it, which cannot start unless the node is active."""
    may_break_quorum: bool = False
    result: str = ""
    """What was done and checked."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MaintainState(EmptyingState):
    phase: str = "starting"
    queue: tuple[QueuedNode, ...]
    at: int = 0
    step: NodeStep = NodeStep.WAITING
    command: str = ""
    """With its secrets redacted."""
    has_secret: bool = False
    reboot: Reboot = Reboot.NEVER
    uses_helpers: bool = False
    healthy: tuple[str, ...] = ()
    """IDs of the services that must be healthy after each node."""
    ready: tuple[str, ...] = ()
    """IDs of the nodes that must be up."""
    known_faults: tuple[str, ...] = ()
    """The keys of the overlay faults that the plan found."""
    boot_id: str = ""
    """The current node's, before its command or reboot."""
    shown: int = 0
    """Lines of the current command's output that have been reported."""
    rebooted_at: float = 0.0
    """When the current node was told to reboot; 0 if it was not."""
    containers: tuple[str, ...] = ()
    """Names of the standalone containers that ran on the current node before its drain."""
    rows: tuple[ServiceRow, ...] = ()

    @property
    def node(self) -> QueuedNode:
        return self.queue[min(self.at, len(self.queue) - 1)]

    @property
    def previous_node(self) -> QueuedNode | None:
        return self.queue[self.at - 1] if self.at else None

    def queue_with(self, node: QueuedNode) -> tuple[QueuedNode, ...]:
        """Returns the queue with ``node`` in place of the current one."""
        return (*self.queue[: self.at], node, *self.queue[self.at + 1 :])

    def needs(self, step: NodeStep) -> bool:
        """The step of the reboot also cleans up after the command."""
        if step is NodeStep.RUNNING:
            return bool(self.command)
        return step is not NodeStep.REBOOTING or bool(self.restarts)

    def has_passed(self, index: int, step: NodeStep) -> bool:
        """Whether a step of the node at ``index`` in the queue is done."""
        order = list(NodeStep)
        return (index, order.index(step)) < (self.at, order.index(self.step))

    @property
    def left(self) -> list[str]:
        return [node.name for node in self.queue[self.at :]]


type MaintainRun = ProcedureRun[MaintainState]


def enter(run: MaintainRun, step: NodeStep, **fields: Any) -> None:
    """Saves that a step begins, together with ``fields``."""
    node = replace(run.state, **fields).node
    phase = {NodeStep.WAITING: "about to start on", NodeStep.RUNNING: f"{step} on"}.get(step, step)
    run.save(step=step, phase=f"{phase} {node.name}", **fields)
    if step not in (NodeStep.WAITING, NodeStep.REBOOTING):  # there may be no reboot
        run.progress(step)


class MaintenanceProgress(str):
    """A progress message or a line of the command's output, with the state that it belongs to."""

    state: MaintainState
    text: str
    is_output: bool

    def __new__(cls, state: MaintainState, text: str, *, is_output: bool = False) -> Self:
        self = super().__new__(cls, f"{state.node.name}{' |' if is_output else ':'} {text}")
        self.state = state
        self.text = text
        self.is_output = is_output
        return self
