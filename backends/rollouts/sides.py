"""Distinguishes the tasks from before and after a change.

The engine does not record which version of its service a task was created from. The leader timestamps both the
rollout's start and each task's creation, so those are compared. If the images differ, they decide instead.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from backends.model import Service, Task


@dataclass(frozen=True, slots=True)
class Sides:
    """The old and new side of one change."""

    image: str
    """Image of the service's present spec."""
    other: str = ""
    """Image to compare with: the previous one, or, after a rollback, the abandoned one; empty where only settings
    differ or nothing is known."""
    started: float = 0.0
    """Time from which new tasks belong to this change."""
    is_rollback: bool = False
    manual: bool = False
    """True for a user-requested rollback. An automatic one leaves no previous spec."""
    rollback_start: float | None = None
    """Start of the automatic rollback, if known."""
    completed: bool = False
    """True if the rollout completed, so all running tasks are up to date."""

    @property
    def images_differ(self) -> bool:
        """True if the image distinguishes both sides."""
        return bool(self.other) and self.other != self.image

    def is_new(self, task: Task) -> bool:
        """Whether this change created the task: a new one, or in a rollback an abandoned one."""
        if not self.is_rollback:
            return (task.created or 0.0) >= self.started
        if self.images_differ:
            return task.image == self.other
        if self.manual or self.rollback_start is None:
            return (task.created or 0.0) >= self.started
        return self.started <= (task.created or 0.0) < self.rollback_start

    def is_current(self, task: Task) -> bool:
        """Whether the task has the current spec."""
        created = task.created or 0.0
        if not self.is_rollback:
            return self.completed or created >= self.started
        if self.images_differ:
            return task.image == self.image
        if self.completed:
            return True
        if self.manual or self.rollback_start is None:
            return created >= self.started
        return created >= self.rollback_start or created < self.started

    def counted(self, task: Task) -> bool:
        """Whether the task's failure counts against the current policy."""
        if self.is_rollback:
            return self.is_current(task) and (task.created or 0.0) >= (self.rollback_start or self.started)
        return self.is_new(task)


def sides(service: Service, tasks: Iterable[Task], rolled_at: float | None = None) -> Sides:
    """Returns the two sides of a service's last change."""
    update = service.update
    if update is None:
        # Nothing is being replaced: existing tasks are up to date, and those created since show the change's effect.
        return Sides(service.image, started=service.updated or 0.0, completed=True)
    started = update.started or 0.0
    if not update.state.startswith("rollback"):
        return Sides(service.image, service.previous_image, started, completed=update.state == "completed")
    manual = bool(service.previous_image)
    other = service.previous_image or _abandoned_image(service, tasks, started)
    rollback_start = rolled_at if rolled_at is not None and rolled_at >= started else None
    completed = update.state == "rollback_completed"
    return Sides(
        service.image,
        other,
        started,
        is_rollback=True,
        manual=manual,
        rollback_start=rollback_start,
        completed=completed,
    )


def _abandoned_image(service: Service, tasks: Iterable[Task], started: float) -> str:
    """Finds the abandoned image in the tasks, since an automatic rollback drops it from the service."""
    tried = [t for t in tasks if (t.created or 0.0) >= started and t.image not in ("", service.image)]
    return max(tried, key=lambda t: t.created or 0.0).image if tried else ""
