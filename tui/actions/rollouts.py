"""Actions for service rollouts (rolling updates): open or close the progress page, and roll back."""

from __future__ import annotations

from dataclasses import replace

from backends.model import Key, Kind
from tui.actions.changing import rollback
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.views.locations import Location

_SERVICE = frozenset({Kind.SERVICE})


def _keys(context: ActionContext) -> tuple[Key, ...]:
    """Returns the keys of the selected services.

    If no service is selected, falls back to the service that the current page shows, if any.
    """
    rows = tuple(key for key in context.targets if key.kind is Kind.SERVICE)
    return rows or tuple(key for key in context.location.scope if key.kind is Kind.SERVICE)[-1:]


def _open(context: ActionContext) -> None:
    keys = _keys(context)
    context.ui.go(Location("rollout", keys[:1]) if keys else Location("rollouts"))


def _has_previous_spec(context: ActionContext) -> Applies:
    services = [context.snapshot.services.get(key.id) for key in _keys(context)]
    if not services or None in services:
        return "the service no longer exists" if services else context.no_target_reason
    if context.snapshot.manager_problem:
        return context.snapshot.manager_problem.rstrip(".")
    for service in services:
        if service is not None and not service.previous_image:
            rolled = service.update is not None and service.update.state.startswith("rollback")
            why = "it was already rolled back" if rolled else "it has never been changed"
            return f"{service.name} has no previous spec: {why}"
    return True


def _roll_back(context: ActionContext) -> None:
    change = rollback(replace(context, targets=_keys(context)))
    context.ui.change(*change.lines, targets=change.targets)


ROLLOUTS: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="rollout.open",
        title="rollout",
        help="In Rollouts: shows the selected rollout, with each replica, what failed and what blocks progress.",
        keys=("enter", "L"),
        kinds=_SERVICE,
        views=frozenset({"rollouts"}),
        verb="rollout",
        arguments="[NAME]",
        footer=1,
        run=_open,
    ),
    ActionSpec(
        id="rollout.of",
        title="rollout",
        help="Shows the last rollout of the service.",
        keys=("L",),
        kinds=_SERVICE,
        views=frozenset({"services", "overview", "describe", "stacks"}),
        footer=9,
        run=_open,
    ),
    ActionSpec(
        id="rollout.leave",
        title="leave",
        help="Leaves the page while the rollout continues; :rollouts returns to it.",
        keys=("b",),
        views=frozenset({"rollout"}),
        group="Page",
        footer=1,
        run=lambda context: context.ui.back(),
    ),
    ActionSpec(
        id="rollout.rollback",
        title="roll back",
        help="Rolls the service back to its spec before this change.",
        keys=("ctrl+l",),
        views=frozenset({"rollout", "rollouts"}),
        group="Page",
        footer=2,
        changes=True,
        when=_has_previous_spec,
        run=_roll_back,
    ),
)
