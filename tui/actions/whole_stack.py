"""Actions on a stack as a whole: stop, start, restart, roll back and update images."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import LiteralString

from backends.model import Kind, Service
from backends.state.relations import relations
from backends.util.quoting import command_line
from tui.actions.handlers import ChangeHandler, can_change_row, page_key
from tui.actions.opening import GoTo
from tui.actions.spec import ActionContext, ActionSpec, Applies, ChangeLines


def _services(context: ActionContext) -> tuple[Service, ...]:
    return relations(context.snapshot).services_of_stack(context.targets[0].id)


def _lines(context: ActionContext, verb: LiteralString) -> ChangeLines:
    return ChangeLines((command_line(f"dnet-tui {verb}", context.targets[0].id),), context.targets)


def _stop_or_start(context: ActionContext) -> ChangeLines:
    return _lines(context, "start" if any(service.is_stopped for service in _services(context)) else "stop")


def _has_services(context: ActionContext) -> Applies:
    allowed = can_change_row(context)
    return allowed if allowed is not True else bool(_services(context)) or "the stack has no services"


_action: Callable[..., ActionSpec] = partial(
    ActionSpec, kinds=frozenset({Kind.STACK}), views=frozenset({"stacks"}), low_priority=True
)

WHOLE_STACK: tuple[ActionSpec, ...] = (
    _action(
        id="stack.stop",
        title="stop, start",
        help="Stops the stack's services; if any is stopped, starts them with their old replica counts.",
        keys=("s",),
        footer=2,
        changes=True,
        when=_has_services,
        run=ChangeHandler(_stop_or_start),
    ),
    _action(
        id="stack.restart",
        title="restart",
        help="Restarts the stack's services in dependency order.",
        keys=("r",),
        footer=4,
        changes=True,
        when=_has_services,
        run=ChangeHandler(partial(_lines, verb="restart")),
    ),
    _action(
        id="stack.revisions",
        title="revisions",
        help="Lists the stack's revisions, to compare them or roll the stack back to one.",
        keys=("ctrl+l",),
        verb="revisions",
        arguments="[NAME]",
        footer=2,
        run=GoTo("revisions"),
    ),
    _action(
        id="stack.images",
        title="images",
        help="Lists the images of the stack's services, and checks their registries for newer digests.",
        keys=("i",),
        verb="updates",
        arguments="[NAME]",
        footer=4,
        run=GoTo("updates"),
    ),
    page_key(
        "revisions.rollback",
        "roll back",
        "Rolls the whole stack back to the revision. To compare two revisions instead, mark them.",
        "enter",
        "ctrl+l",
        footer=1,
        changes=True,
    ),
    page_key(
        "updates.apply",
        "update",
        "Updates the marked services, or the one under the cursor, to the newest digests of their tags.",
        "enter",
        footer=1,
        changes=True,
    ),
    page_key("updates.again", "check again", "Queries the registries again.", "r", footer=3),
)
