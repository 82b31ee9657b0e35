"""Shared ``run`` handlers and ``when`` conditions, and the factory for page actions."""

from __future__ import annotations

from msgspec import Struct

from backends.model import Kind
from tui.actions.objects import get
from tui.actions.spec import ActionContext, ActionSpec, Applies, LineBuilder
from tui.locations import Location


class Calls(Struct, frozen=True):
    """Calls a named handler of the screen, or of its dialog or page, with the verb's arguments."""

    name: str

    def __call__(self, context: ActionContext) -> None:
        context.ui.call(self.name, *context.arguments)


class Opens(Struct, frozen=True):
    """Opens a view or page without a scope."""

    view: str

    def __call__(self, context: ActionContext) -> None:
        context.ui.go(Location(self.view))


class OpensForm(Struct, frozen=True):
    """Opens a form by its ID in ``tui.forms.registry``; with ``of_row``, for the selected row."""

    form: str
    of_row: bool = False

    def __call__(self, context: ActionContext) -> None:
        context.ui.go(Location("form", context.targets[:1] if self.of_row else (), argument=self.form))


class Prompts(Struct, frozen=True):
    """Opens the named prompt or dialog that collects the rest of a change."""

    name: str

    def __call__(self, context: ActionContext) -> None:
        context.ui.prompt(self.name, *context.targets)


class MakesChange(Struct, frozen=True):
    """Builds the docker commands for the selected rows and runs them as a change."""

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
    """Builds an action that a page implements.

    By default, ``files.up`` calls ``files-up`` in the view ``files``; ``call`` and ``views`` override that.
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
        run=Calls(call or id.replace(".", "-")),
    )


def needs_manager(context: ActionContext) -> Applies:
    """Returns whether the swarm can be changed from here: a manager responds and there is a leader."""
    return context.snapshot.manager_problem.rstrip(".") or True


def can_change_row(context: ActionContext) -> Applies:
    """Returns whether the row still exists and can be changed from here."""
    key = context.target
    if key is not None and get(context.snapshot, key) is None:
        return f"the {key.kind.value} is gone"
    return True if key is not None and key.kind is Kind.NETWORK else needs_manager(context)
