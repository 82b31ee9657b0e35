"""Chooses the image for a node's relay task, and explains why a node cannot run that task."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable

from backends.model import Node, Snapshot, Task
from backends.model.access.relay_service import RelayPlan
from backends.nodes.relay import entry, specs
from backends.state.constraints import matching_nodes, without_stop
from backends.util.errors import Unreachable

_USE_SSH = "Use SSH for this node."
_MISSING_SOURCE = re.compile(r"source path (?:does not exist|not found): ([\w/]+)")
#: Exit code of a task → (reason, hint).
_EXITS = {
    specs.NO_SSHD: ("has no sshd", "Install openssh-server there. It does not have to run."),
    entry.EXEC_FAILED: ("cannot run /bin/bash", "Install bash there, or use SSH."),
}


class RelayFailed(Unreachable):
    """Raised if dnet-tui could not reach a node through the relay service.

    ``reason`` completes a sentence that starts with "the node", such as ``has no sshd``. If ``lasting`` is true, the
    connection is not retried until the user asks for it.
    """

    def __init__(self, reason: str, hint: str = "", *, detail: str = "", lasting: bool = False) -> None:
        cause = f" ({detail.rstrip('.')})" if detail else ""
        super().__init__(f"The relay service is unavailable: the node {reason}{cause}.", hint=hint)
        self.reason, self.lasting = reason, lasting


class RouteFailed(RelayFailed):
    """Raised if dnet-tui's relay task on a node could not connect to the relay container on the manager.

    A relay task can connect over the host network or over an overlay network. If one fails, the other may still work.
    """

    def __init__(self, detail: str = "", hint: str = "") -> None:
        hint = hint or "Run doctor to see if 4789/udp or 7946 is blocked. If Docker just restarted, wait a minute."
        super().__init__("cannot reach the manager", hint, detail=detail)


_NEEDS_IMAGE = (
    "In ~/.config/dnet-tui/config.toml, set relay_image to a small image that the node has or can pull, "
    'as in relay_image = "alpine".'
)


class ImageMissing(RelayFailed):
    """Raised if a node lacks, and cannot pull, the image of its relay task."""

    def __init__(self, image: str) -> None:
        super().__init__(
            "lacks the image",
            _NEEDS_IMAGE,
            detail=image,
        )


class DirectoryMissing(RelayFailed):
    """Raised if a node rejects a task because it lacks one of ``specs.PROGRAM_DIRECTORIES``."""

    def __init__(self, directory: str) -> None:
        super().__init__(f"has no {directory}", _USE_SSH)
        self.directory = directory


def plan(
    node: Node, tasks: Iterable[Task], relay_image: str = "", prefer: Collection[str] = (), spare: str = ""
) -> RelayPlan:
    """Chooses the image for the relay task on ``node``.

    If the node cannot run a relay task, the result gives the reason instead.

    The first choice is an image that is running on the node and pinned by digest, because it needs no pull. The other
    candidates are ``relay_image``, then the images of the node's tasks. Candidates that are in ``prefer`` come before
    the rest. ``spare`` is the last resort.
    """
    if problem := node_problem(node):
        return RelayPlan(node.id, problem=problem[0], hint=problem[1])
    own = [task for task in tasks if task.node_id == node.id and task.image and task.container_id]
    running = {task.image for task in own if task.state == "running"}
    # Unless an image is pinned by digest, the node contacts the registry first, even if it has the image.
    if pinned := [image for image in running if _is_pinned(image)]:
        return RelayPlan(node.id, min(pinned))
    images = [*filter(None, [relay_image]), *sorted(running), *sorted({task.image for task in own})]
    if not (images or spare):
        return RelayPlan(node.id, problem="has no known image to run the relay task from", hint=_NEEDS_IMAGE)
    image = min(images, key=lambda image: image not in prefer, default=spare)
    return RelayPlan(node.id, image, may_pull=not image.startswith("sha256:"), is_spare=not images)


def held_images(snapshot: Snapshot) -> dict[str, str]:
    """Returns images by node ID: those of guard services, and of the services that a procedure holds for that node."""
    guarded = {each.node_id: each.image for each in snapshot.guard_services.values()}
    return guarded | {
        node.id: each.image
        for each in snapshot.services.values()
        if each.is_held
        for node in matching_nodes(snapshot.nodes.values(), without_stop(each.constraints))
    }


def _is_pinned(image: str) -> bool:
    return image.startswith("sha256:") or "@sha256:" in image


def node_problem(node: Node) -> tuple[str, str] | None:
    """Returns the reason and a hint if a node cannot run a task with a program from ``entry`` now."""
    if node.state != "ready":
        return "is down", "dnet-tui connects to it once it is ready again."
    if node.os != "linux":
        return f"runs {node.os.title() or 'an unknown system'}", _USE_SSH
    if node.architecture not in entry.MACHINES:
        return f"has an unsupported CPU ({node.architecture})", _USE_SSH
    if node.availability != "active":
        state = "drained" if node.availability == "drain" else "paused"
        return f"is {state}", "It accepts no new tasks. Make it active, or use SSH."
    return None


def task_failure(task: Task, last_output: str) -> RelayFailed | None:
    """Returns the error for a relay task that has failed, or ``None`` if the task may still connect to the manager.

    ``last_output`` is the last line of the task's log.
    """
    if task.exit_code == specs.NO_ROUTE:
        return RouteFailed()
    if task.is_over and task.exit_code in _EXITS:
        return RelayFailed(*_EXITS[task.exit_code], lasting=True)
    if task.is_over and "No such image" in task.error:
        return ImageMissing(task.image)
    missing = _MISSING_SOURCE.search(task.error)
    if task.is_over and missing and missing[1] in specs.PROGRAM_DIRECTORIES:
        return DirectoryMissing(missing[1])
    if task.is_over and "user namespaces are enabled" in task.error:
        return RelayFailed("uses userns-remap", _USE_SSH, lasting=True)
    if task.is_over and "no space left on device" in task.error:
        return RelayFailed("has a full disk", "Free some space for Docker there, or use SSH.", detail=task.error)
    if task.is_over:
        detail = f"{task.error or task.message} {last_output}".strip()
        return RelayFailed("could not run the relay task", _USE_SSH, detail=detail)
    if task.desired_state != "running":
        return RelayFailed("stopped the relay task", "It may be down or drained.")
    return None
