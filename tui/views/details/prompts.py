"""Renders the live previews in the dialogs that scale a service or change its image.

They show the capacity for more tasks, the tasks that would stop, and suggested image tags.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from backends.change.predict.tasks import scaled_down
from backends.change.rollouts.rollout import policy
from backends.model import Image, Mode, Service, Snapshot
from backends.state.evaluation import listed_tasks
from backends.state.placement import Limit, capacity
from backends.state.relations import relations
from backends.util.wording import listing, plural, short_image
from tui.text.ago import ago, duration
from tui.text.fit import cut_line, wrap
from tui.text.span import Line, Span, line
from tui.text.symbols import sym
from tui.views.details.sheet import commas, spaced
from tui.views.render import RenderContext

#: Width of the label column, in characters.
LABEL = 10
#: Maximum rows per message.
_ROWS = 2


def labelled(label: str, *value: str | Span | Line) -> Line:
    """Returns a row with a label and its value, such as ``capacity  6 nodes``."""
    return line((f"{label:<{LABEL}}", "muted"), *value)


def effect(current: int, desired: int) -> str:
    """Describes the effect of scaling: ``+2 tasks; nothing restarts``."""
    if desired > current:
        return f"+{plural(desired - current, 'task')}; nothing restarts"
    return f"−{plural(current - desired, 'task')}" if desired < current else ""


def scale_rows(service: Service, desired: int, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the preview in the dialog for scaling a service.

    When scaling up, it shows how many more tasks fit on the nodes. When scaling down, it shows which tasks may stop.
    """
    current = service.replicas or 0
    if desired < current:
        rows = wrap(_stopping(service, desired, ctx.snapshot), max(20, cells - LABEL), limit=_ROWS)
        return [cut_line(labelled("" if number else "stops", row), cells) for number, row in enumerate(rows)]
    return _capacity_rows(service, desired - current, ctx.snapshot, cells)


def _stopping(service: Service, desired: int, snapshot: Snapshot) -> str:
    tasks = [t for t in relations(snapshot).tasks_of(service.id) if t.desired_state == "running" and not t.is_over]
    nodes = listing(sorted({snapshot.node_name(task.node_id) for task in tasks if task.node_id}))
    where = f" on {nodes}" if all(task.node_id for task in tasks) else ""
    count = len(tasks) - desired
    if listed_tasks(service, snapshot) is None:
        return f"up to {plural((service.replicas or 0) - desired, 'task')}"
    if count <= 0:
        return "no running task"
    if not desired:
        return f"{'the only task' if count == 1 else f'all {count} tasks'}{where}"
    removed = scaled_down(service, desired, snapshot)
    if not removed:
        return f"{count} of the {len(tasks)} tasks{where}; the swarm chooses which"
    task_name = relations(snapshot).task_name
    names = [task_name(task) + (f" on {snapshot.node_name(task.node_id)}" if task.node_id else "") for task in removed]
    return listing(names, max_items=3)


def _capacity_rows(service: Service, more: int, snapshot: Snapshot, cells: int) -> list[Line]:
    fits = capacity(service, snapshot)
    if not fits.nodes:
        warning = f"no node has capacity for another task: {fits.reason}" if fits.node_count else "no nodes known"
        return _warning_rows(warning, cells)
    nodes = (f"{len(fits.nodes)} of " if len(fits.nodes) < fits.node_count else "") + plural(fits.node_count, "node")
    rows = [cut_line(labelled("capacity", spaced(nodes, *(_limit(limit, more) for limit in fits.limits))), cells)]
    limit, left = fits.tightest, fits.more
    if left is not None and limit is not None and more > left:
        rows += _warning_rows(
            f"capacity for only {left} ({limit.name}: {limit.text}); the rest will stay pending", cells
        )
    return rows


def _limit(limit: Limit, more: int) -> Line:
    if limit.more is None and not limit.text:
        return line((f"{limit.name} ", "muted"), (sym("unknown"), "muted"))
    enough = limit.more is None or limit.more >= more
    sign: Span = (sym("check"), "ok") if enough else (sym("look"), "warn")
    return line((f"{limit.name} ", "muted"), sign, (f" {limit.text}", "" if enough else "warn"))


def _warning_rows(text: str, cells: int) -> list[Line]:
    rows = wrap(f"{sym('look')} {text}", max(20, cells - LABEL), limit=_ROWS)
    return [labelled("", (row, "warn")) for row in rows]


@dataclass(frozen=True, slots=True)
class Tag:
    """An image suggested in the dialog that changes a service's image."""

    reference: str
    shown: str
    """The image reference to display. The repository is omitted if it matches the current image's."""
    description: str


def tags(service: Service, typed: str, images: Iterable[Image], ctx: RenderContext) -> list[Tag]:
    """Returns completions for the image name that the user is typing to update a service."""
    current = short_image(service.image)
    repository = current.rpartition(":")[0] if ":" in current.rpartition("/")[2] else current
    before = short_image(service.previous_image)
    images_by_tag: dict[str, list[Image]] = {}
    for image in images:
        for tag in image.tags:
            matches = tag.startswith(f"{repository}:") if typed == current else tag.startswith(typed)
            if tag != current and matches:
                images_by_tag.setdefault(tag, []).append(image)
    suggestions: dict[str, str] = {}
    if before and before != current and (typed == current or before.startswith(typed)):
        known = _availability(images_by_tag[before], ctx) if before in images_by_tag else ""
        suggestions[before] = commas("previous image", known)
    suggestions |= {
        tag: _availability(images_by_tag[tag], ctx) for tag in sorted(images_by_tag) if tag not in suggestions
    }
    return [Tag(ref, ref.removeprefix(f"{repository}:"), what) for ref, what in suggestions.items()]


def _availability(images: Sequence[Image], ctx: RenderContext) -> str:
    """Returns an image's age and which nodes have it, e.g. ``created 3 h ago, on 2 nodes``.

    ``images`` holds the copies of one image tag on the different nodes.
    """
    snapshot = ctx.snapshot
    created = ago(max((i.created for i in images if i.created is not None), default=None), ctx.now)
    nodes = {image.node_id for image in images}
    where = "on this node" if nodes <= {"", snapshot.node_id} else f"on {plural(len(nodes), 'node')}"
    return commas(f"created {created}" if created else "", where)


def rollout_estimate(service: Service) -> str:
    """Estimates what updating a service involves: ``3 tasks restart, 1 at a time, ~ 41 s``."""
    count = service.replicas if service.replicas is not None else service.running
    if not count:
        return "no tasks: nothing restarts"
    config = policy(service)
    verb = "restarts" if count == 1 else "restart"
    steps = f", {config.parallelism} at a time" if config.parallelism and count > 1 else ""
    last = service.update
    took = ""
    if last is not None and last.state == "completed" and last.started is not None and last.completed is not None:
        # The last rollout is the only basis for an estimate.
        took = f", ~ {duration(max(1.0, last.completed - last.started))}"
    return f"{plural(count, 'task')} {verb}{steps}{took}"


def failure_policy_text(service: Service, key: str) -> str:
    """Describes what Swarm does if an update of ``service`` fails, such as ``rolls back after the first failure``.

    ``key`` is the keyboard shortcut for a rollback. The text mentions it if Swarm does not roll back automatically.
    """
    if service.mode in (Mode.REPLICATED_JOB, Mode.GLOBAL_JOB):
        return "a job is not rolled back"
    config = policy(service)
    if config.failure_action == "continue":
        return f"update continues if tasks fail; press {key} to roll back"
    action = "rolls back" if config.failure_action == "rollback" else "pauses"
    ratio = config.max_failure_ratio
    when = f"if more than {ratio:.0%} fail" if ratio else "after the first failure"
    return f"{action} {when}; press {key} to roll back" if action == "pauses" else f"{action} {when}"
