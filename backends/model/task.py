"""Swarm tasks: the current and past instances of a service's replicas."""

from __future__ import annotations

from backends.model.base import Key, Kind, Value
from backends.model.service import MountSpec, PublishedPort, Resources

#: States of a task that has ended: the terminal values of swarmkit's ``api.TaskState``.
ENDED = frozenset({"complete", "shutdown", "failed", "rejected", "remove", "orphaned"})
#: States of a task whose container has not started yet.
BEFORE_RUNNING = frozenset({"new", "allocated", "pending", "assigned", "accepted", "preparing", "ready", "starting"})


#: States in which a task holds the resources reserved on its node, even while it is being stopped (swarmkit
#: ``scheduler.go``).
HOLDING = frozenset({"assigned", "accepted", "preparing", "ready", "starting", "running"})
#: Part of the error of a task that Swarm cancelled while it was starting.
CANCELLED = "context canceled"


class TaskAttachment(Value, frozen=True, kw_only=True):
    """A task's endpoint on one network. The addresses are in CIDR notation."""

    network_id: str
    network_name: str = ""
    addresses: tuple[str, ...] = ()


class Task(Value, frozen=True, kw_only=True):
    """A swarm task (``GET /tasks``).

    Docker emits no events for tasks, so changes are detected by comparing successive responses.
    """

    id: str
    version: int = 0
    service_id: str = ""
    node_id: str = ""
    slot: int = 0
    """Replica number within the service; 0 for tasks of global services."""
    iteration: int = 0
    """For a task of a job, the number of the job run that it belongs to (``JobIteration``)."""
    state: str = "new"
    desired_state: str = "running"
    message: str = ""
    error: str = ""
    """The engine's full error message."""
    container_id: str = ""
    exit_code: int | None = None
    pid: int = 0
    image: str = ""
    networks: tuple[TaskAttachment, ...] = ()
    resources: Resources | None = None
    """Resources in the task's own spec, which may be older than the service's; ``None`` if unknown."""
    labels: dict[str, str] = {}
    created: float | None = None
    updated: float | None = None
    since: float | None = None
    """Time at which the task entered its current state (``Status.Timestamp``)."""
    interrupted: bool = False
    """True if the task is ``complete``, but was found to have been stopped. Docker does not report this."""
    mounts: tuple[MountSpec, ...] = ()
    """Mounts in the task's own spec, without their volume options; empty in older recordings."""
    host_ports: tuple[PublishedPort, ...] | None = None
    """The host-mode ports that its container publishes; ``None`` if unknown."""

    @property
    def key(self) -> Key:
        return Key(Kind.TASK, self.id)

    @property
    def is_over(self) -> bool:
        """True if the task is in a final state, such as ``complete``, ``failed`` or ``shutdown``."""
        return self.state in ENDED

    @property
    def holds_resources(self) -> bool:
        """True if the task still occupies resources and ports on its node.

        A task that is shutting down keeps its resources and ports until it has actually ended.
        """
        return self.state in HOLDING

    @property
    def failed(self) -> bool:
        return self.state in ("failed", "rejected", "orphaned")

    @property
    def was_cancelled(self) -> bool:
        """True if the engine gave up starting the task by chance. That says nothing about the service."""
        return CANCELLED in self.error

    @property
    def is_evicted(self) -> bool:
        """True if Swarm ended the task because its node's labels or role changed. It calls that ``rejected`` too."""
        return self.state == "rejected" and "no longer meets constraints" in self.error

    @property
    def replica(self) -> tuple[int, str]:
        """Identifies the task's replica within its service: by slot or, in a global service, by node."""
        return (self.slot, "" if self.slot else self.node_id)

    @property
    def is_desired(self) -> bool:
        """True unless Swarm has told the task to shut down."""
        return self.desired_state not in ("shutdown", "remove")

    @property
    def is_active(self) -> bool:
        """True if the task is running or on its way there, and is not being shut down."""
        return self.is_desired and self.state not in ENDED

    @property
    def is_up(self) -> bool:
        """True if the task is running and is meant to keep running."""
        return self.state == self.desired_state == "running"

    @property
    def is_stopping(self) -> bool:
        return not self.is_desired and self.state not in ENDED

    @property
    def is_delayed(self) -> bool:
        """True if the task may not start until the restart delay has passed, or its predecessor has stopped."""
        return self.desired_state == "ready"

    @property
    def is_unschedulable(self) -> bool:
        """True if the scheduler found no node for the task."""
        return self.state == "pending" and bool(self.error)
