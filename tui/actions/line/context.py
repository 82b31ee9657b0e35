"""Types and helper functions shared by the parser and the tab completion of the ``:`` prompt."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from backends.model import Key, Kind, Snapshot
from backends.util.wording import listing
from tui.actions.keys.keymap import Keymap, availability
from tui.actions.spec import ActionContext, ActionSpec, Ui
from tui.views.details.objects import vanished
from tui.views.locations import Location
from tui.views.tables.spec import TableSpec

if TYPE_CHECKING:
    from backends.change.candidates import PathLister

#: Lookup order for a bare name.
NAMED: tuple[Kind, ...] = (
    Kind.SERVICE,
    Kind.TASK,
    Kind.CONTAINER,
    Kind.NODE,
    Kind.NETWORK,
    Kind.STACK,
    Kind.CONFIG,
    Kind.SECRET,
    Kind.VOLUME,
    Kind.IMAGE,
)


@dataclass(frozen=True, slots=True)
class LineContext:
    """The UI state needed to parse and complete input at the ``:`` prompt, such as the view and selected rows."""

    keymap: Keymap
    ui: Ui
    snapshot: Snapshot
    location: Location
    targets: tuple[Key, ...] = ()
    """The marked rows, or else the row under the cursor, at the time the ``:`` prompt was opened."""
    tables: Mapping[str, TableSpec[Any]] = field(default_factory=dict)
    contexts: Sequence[str] = ()
    environ: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Environment of this process; its variable names are used to complete ``--env``."""
    paths: PathLister = lambda typed, file_type: ()
    engine_is_local: bool = False
    unaddressed: Callable[[str], str] = str
    opened: Snapshot | None = None
    """The snapshot from when the ``:`` prompt was opened; ``None`` means the same as ``snapshot``."""

    def context(self, targets: tuple[Key, ...], arguments: Sequence[str] = ()) -> ActionContext:
        """Returns the ``ActionContext`` for a command that was typed at the ``:`` prompt.

        ``targets`` are the objects that the command acts on. If any of them is not a selected row, the context omits
        the parent objects of the current view. For example, typing ``db`` while viewing the tasks of ``web`` must not
        show ``db`` as a child of ``web``.
        """
        location = self.location if all(key in self.targets for key in targets) else Location(self.location.view)
        return ActionContext(self.ui, self.snapshot, location, targets, arguments, contexts=self.contexts)


@dataclass(frozen=True, slots=True)
class ParsedCommand:
    """A parsed command from the ``:`` prompt. Run it with ``command.action.run(command.context)``."""

    action: ActionSpec
    context: ActionContext
    description: str
    """Description of what pressing enter would do, shown above the prompt."""
    full_line: str = ""
    """The line with the full names of services, if the user typed short ones."""


@dataclass(frozen=True, slots=True)
class Suggestion:
    """A completion candidate, accepted with ``tab``."""

    text: str
    """Text shown in the suggestion list, e.g. ``:logs webapp1``."""
    description: str
    insert: str
    """The prompt's full text, without the colon, after this suggestion is accepted.

    It ends with a space if more input is expected.
    """
    key: str = ""
    """The keyboard shortcut for the same action; empty if there is none."""
    cursor: int = -1
    """Position of the cursor in the prompt after the suggestion is accepted; -1 for the end of the line."""
    typed: str = ""
    """The part of the word already typed, for completions inside a line."""
    title: str = "Commands"
    """Heading under which the suggestion is listed."""
    creates: str = ""
    """Name of an object that does not exist yet. Accepting the suggestion first opens the form that creates it."""

    @property
    def is_word(self) -> bool:
        """Whether the suggestion completes one word inside a docker command rather than replacing the whole line."""
        return self.cursor >= 0


def verbs(keymap: Keymap) -> dict[str, list[ActionSpec]]:
    """Maps each ``:`` command name and alias to its actions; a command can have one action per kind of object."""
    table: dict[str, list[ActionSpec]] = {}
    own = {action.verb for action in keymap.actions if action.id.startswith("own.")}
    for action in keymap.actions:
        for word in (action.verb, *action.aliases):
            if word and not (action.low_priority and word in own and not action.id.startswith("own.")):
                table.setdefault(word, []).append(action)
    return table


def kinds_of(actions: Sequence[ActionSpec]) -> tuple[Kind, ...]:
    """Returns the kinds of object, such as services, that at least one of ``actions`` applies to.

    The kinds are sorted in lookup order: a name that the user typed is searched for in the first kind first.
    """
    taken = frozenset(kind for action in actions for kind in action.kinds)
    return tuple(kind for kind in NAMED if kind in taken)


def vanished_error(line_ctx: LineContext) -> str:
    """Returns an error message if a selected object was removed after the ``:`` prompt opened; otherwise empty."""
    gone = vanished(line_ctx.targets, line_ctx.snapshot, line_ctx.opened or line_ctx.snapshot)
    verb = "were" if len(gone) > 1 else "was"
    return f"{listing(gone)} {verb} removed in the meantime; nothing was sent." if gone else ""


#: First words that are safe to capitalise; any other may be a name, which keeps its case.
_CAPITALIZABLE = frozenset({"a", "it", "no", "not", "the", "this"})


def as_sentence(text: str | bool) -> str:
    result = text if isinstance(text, str) else str(text)  # str() would lose the ``MaybeElsewhere`` subclass
    if result.partition(" ")[0] in _CAPITALIZABLE:
        result = result[0].upper() + result[1:]
    return result if result.endswith((".", "?")) else f"{result}."


def refusal(action: ActionSpec, context: ActionContext) -> str:
    """Returns a sentence that says why an action cannot run now; empty if it can."""
    applies = availability(action, context)
    return "" if applies is True else as_sentence(applies)
