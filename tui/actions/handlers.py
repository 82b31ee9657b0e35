"""Building blocks for UI actions, the operations that the user starts with a key or a ``:`` command.

Handlers such as ``OpensForm`` say what an action does. Conditions such as ``needs_manager`` say when it is available.
"""

from __future__ import annotations

from msgspec import Struct

from backends.model import Kind
from tui.actions.spec import ActionContext, ActionSpec, Applies, LineBuilder
from tui.details.objects import get
from tui.locations import Location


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

    def __call__(self, context: ActionContext) -> None:
        context.ui.go(Location("form", context.targets[:1] if self.of_row else (), argument=self.form))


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


def page_action(
    id: str,
    title: str,
    help: str,
    *keys: str,
    call: str = "",
    views: frozenset[str] = frozenset(),
    panes: frozenset[str] = frozenset(),
    footer: int = 0,
    verb: str = "",
    arguments: str = "",
    searching: bool = False,
    low_priority: bool = False,
    changes: bool = False,
) -> ActionSpec:
    """Builds an action that the current page handles.

    By default, the ID ``files.up`` means: on the ``files`` page, call the handler ``files-up``.
    """
    return ActionSpec(
        id=id,
        title=title,
        help=help,
        keys=keys,
        views=views or frozenset({id.partition(".")[0]}),
        panes=panes,
        group="Page",
        footer=footer,
        verb=verb,
        arguments=arguments,
        searching=searching,
        low_priority=low_priority,
        changes=changes,
        run=CallHandler(call or id.replace(".", "-")),
    )


def needs_manager(context: ActionContext) -> Applies:
    """Returns ``True`` if a manager responds and the swarm has a leader; otherwise a description of the problem."""
    return context.snapshot.manager_problem.rstrip(".") or True


def can_change_row(context: ActionContext) -> Applies:
    """Returns ``True`` if the selected row's object still exists and can be changed; otherwise the reason why not."""
    key = context.target
    if key is not None and get(context.snapshot, key) is None:
        return f"the {key.kind.value} no longer exists"
    return True if key is not None and key.kind is Kind.NETWORK else needs_manager(context)
