"""Values for ``run`` that most actions share, the actions of pages, and the ``when`` of changes."""

from __future__ import annotations

from msgspec import Struct

from backends.model import Kind
from tui.actions.objects import get
from tui.actions.spec import ActionContext, ActionSpec, Applies, LineBuilder
from tui.locations import Location


class Calls(Struct, frozen=True):
    """Calls an act of the screen, or of the box or page on it, by name; words behind the verb go along."""

    name: str

    def __call__(self, context: ActionContext) -> None:
        context.ui.call(self.name, *context.arguments)


class Opens(Struct, frozen=True):
    """Opens a view or page that is about no object."""

    view: str

    def __call__(self, context: ActionContext) -> None:
        context.ui.go(Location(self.view))


class OpensForm(Struct, frozen=True):
    """Opens a form by its id in ``tui.forms.registry``, for the row where it edits one."""

    form: str
    of_row: bool = False

    def __call__(self, context: ActionContext) -> None:
        context.ui.go(Location("form", context.targets[:1] if self.of_row else (), argument=self.form))


class Prompts(Struct, frozen=True):
    """Opens the prompt or box that asks for the rest of a change: a name of ``tui.screens.change.dialogs``."""

    name: str

    def __call__(self, context: ActionContext) -> None:
        context.ui.prompt(self.name, *context.targets)


class MakesChange(Struct, frozen=True):
    """Makes the change of docker commands, for the rows."""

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
    """An action that a page does: ``files.up`` calls ``files-up`` in the view ``files``, unless ``call`` and ``views``
    say otherwise."""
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
    """Tells whether the swarm can be changed from here: a manager answers, and there is a leader."""
    return context.snapshot.manager_problem.rstrip(".") or True


def can_change_row(context: ActionContext) -> Applies:
    """Tells whether the row still exists and can be changed from here."""
    key = context.target
    if key is not None and get(context.snapshot, key) is None:
        return f"the {key.kind.value} is gone"
    return True if key is not None and key.kind is Kind.NETWORK else needs_manager(context)
