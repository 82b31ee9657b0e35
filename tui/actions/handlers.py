"""Building blocks for UI actions, the operations that the user starts with a key or a ``:`` command.

Handlers such as ``OpensForm`` say what an action does. Conditions such as ``needs_manager`` say when it is available.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec import Struct

from backends.model import Key, Kind, Value
from tui.actions.spec import ActionContext, ActionSpec, Applies, LineBuilder
from tui.views.details.objects import get
from tui.views.locations import Location


class CallHandler(Struct, frozen=True):
    """Action handler that calls the method ``name`` of the current screen, dialog or page.

    The method receives any arguments that were typed after the command at the ``:`` prompt.
    """

    name: str

    def __call__(self, context: ActionContext) -> None:
        context.ui.call(self.name, *context.arguments)


class OpenHandler(Struct, frozen=True):
    """Action handler that opens a view or page that is not tied to a selected object."""

    view: str

    def __call__(self, context: ActionContext) -> None:
        context.ui.go(Location(self.view))


class OpensForm(Struct, frozen=True):
    """Action handler that opens the form with the ID ``form`` (see ``tui.forms.registry``).

    If ``of_row`` is set, the form is opened for the object in the selected row.
    """

    form: str
    of_row: bool = False
    field: str = ""

    def __call__(self, context: ActionContext) -> None:
        context.ui.go(
            Location("form", context.targets[:1] if self.of_row else (), argument=self.form, field=self.field)
        )


class Prompts(Struct, frozen=True):
    """Action handler that opens the prompt or dialog ``name``, such as ``scale``, for the selected objects."""

    name: str

    def __call__(self, context: ActionContext) -> None:
        context.ui.prompt(self.name, *context.targets)


class ChangeHandler(Struct, frozen=True):
    """Action handler that builds docker commands for the selected rows and submits them to be confirmed and run."""

    lines: LineBuilder

    def __call__(self, context: ActionContext) -> None:
        change = self.lines(context)
        context.ui.change(*change.lines, targets=change.targets)


class GoToFound(Struct, frozen=True):
    """Action handler that navigates to a page related to the selected object, such as the node of a task.

    ``locate`` returns that page's ``Location``, or a message if there is no such page. To disable the action while
    there is no such page, pass the ``applies`` method as the action's ``when`` condition.
    """

    locate: Callable[[ActionContext, Key], Location | str]

    def applies(self, context: ActionContext) -> Applies:
        located = self.locate(context, context.targets[0])
        return located if isinstance(located, str) else True

    def __call__(self, context: ActionContext) -> None:
        located = self.locate(context, context.targets[0])
        if isinstance(located, str):
            context.ui.show_message(located, bad=True)
        else:
            context.ui.go(located)


def with_arguments[Parsed](
    parse: Callable[[ActionContext], Parsed], run: Callable[[ActionContext, Parsed], None]
) -> Callable[[ActionContext], None]:
    """Returns an action handler that calls ``parse`` on the typed arguments, and then ``run`` with the result.

    If ``parse`` raises ``ValueError``, the handler shows the error to the user instead.
    """

    def handler(context: ActionContext) -> None:
        try:
            parsed = parse(context)
        except ValueError as problem:
            context.ui.show_message(f"{str(problem).rstrip('.')}.", bad=True)
        else:
            run(context, parsed)

    return handler


#: Builds a ``:`` command that needs no selected row and has no key.
program_command = partial(ActionSpec, group="Program")


def page_action(id: str, title: str, help: str, *keys: str, call: str = "", **fields: Any) -> ActionSpec:
    """Builds an action that the current page handles. ``fields`` are passed on to ``ActionSpec``.

    By default, ``id`` determines both the page and the handler. For example, the action ``files.up`` is available on
    the ``files`` page, and calls that page's ``files-up`` handler. Pass ``call`` to name a different handler.
    """
    fields.setdefault("views", frozenset({id.partition(".")[0]}))
    run = CallHandler(call or id.replace(".", "-"))
    return ActionSpec(id=id, title=title, help=help, keys=keys, group="Page", run=run, **fields)


#: Like ``page_action``, but the default key is unbound if the user binds it to another action. Use it for new actions.
page_key = partial(page_action, low_priority=True)


def selected(context: ActionContext) -> Value | None:
    """Returns the object in the selected row; ``None`` if there is no such row or the object no longer exists."""
    return get(context.snapshot, context.target) if context.target else None


def still_exists(context: ActionContext) -> Applies:
    return selected(context) is not None or "it no longer exists"


#: Builds an action that changes the object in the selected row, which must still exist.
row_change = partial(ActionSpec, changes=True, low_priority=True, when=still_exists)


def needs_manager(context: ActionContext) -> Applies:
    """Returns ``True`` if a manager responds and the swarm has a leader; otherwise a description of the problem."""
    return context.snapshot.manager_problem.rstrip(".") or True


def can_change_row(context: ActionContext) -> Applies:
    """Returns ``True`` if the selected row's object still exists and can be changed; otherwise the reason why not."""
    key = context.target
    if key is not None and get(context.snapshot, key) is None:
        return f"the {key.kind.value} no longer exists"
    return True if key is not None and key.kind is Kind.NETWORK else needs_manager(context)


def has_nodes(context: ActionContext) -> Applies:
    return context.ui.cluster.nodes is not None or "other nodes cannot be reached from here"
