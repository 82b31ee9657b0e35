"""An action, declared once: it becomes key binding, palette entry, ``:`` verb, help row and documentation."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from msgspec import Struct

from backends.api import Cluster, ExecRequest
from backends.model import Key, Kind, Snapshot
from tui.locations import Location

if TYPE_CHECKING:
    from tui.actions.exec_targets import ExecTarget
    from tui.actions.line.command import LineContext


class Ui(Protocol):
    """User interface as actions use it."""

    @property
    def cluster(self) -> Cluster: ...

    @property
    def readonly(self) -> bool | str: ...

    @property
    def location(self) -> Location: ...

    @property
    def on_detail(self) -> bool:
        """Whether the detail beside a list has the keys."""

    def go(self, location: Location, *, replace: bool = False) -> None:
        """Shows a place; ``replace`` leaves no step in the history."""

    def back(self) -> None:
        """Goes one level up: out of a filter, a drill-down, a page."""

    def history(self, step: int) -> None:
        """Walks the places seen, -1 or +1."""

    def show_message(self, text: str, *, bad: bool = False) -> None:
        """An outcome at the right end of row 1 for 4 s; ``bad`` stays until a key."""

    def copy(self, text: str, what: str) -> None:
        """To the clipboard (OSC 52); says ``what`` was copied."""

    def run_shell(self, key: Key, request: ExecRequest) -> None:
        """Hands the terminal to a command in a container (or a task's, or on a node) and comes back after it."""

    def choose_replica(self, key: Key, choice: Sequence[ExecTarget], request: ExecRequest) -> None:
        """Asks in which of several containers of ``key`` a request is to run, the best first."""

    def edit_command(self, text: str) -> None:
        """Opens the ``:`` line with ``text`` in it."""

    def change(self, *lines: str, targets: Sequence[Key], typed: str = "", dry: bool = False) -> None:
        """Plans what docker commands change, asks for confirmation where needed, does it and reports. ``targets``
        are the rows that the lines were made for: where a name in a line is none of them any more, nothing is sent.
        Empty where the user typed the names. ``typed`` is back at ``:`` with the reason where the change is refused.
        ``dry`` only shows the plan."""

    def prompt(self, what: str, *keys: Key, label: str = "") -> None:
        """Opens the prompt or box of a change to ``keys`` by its name in :mod:`tui.screens.change.dialogs`; an unknown
        one raises ``LookupError``."""

    def edit_filter(self) -> None:
        """Puts the cursor into the filter of the focused list."""

    def call(self, name: str, *arguments: str) -> None:
        """Runs an act of the screen, or of the box or page on it, by name: ``toggle-wide``, ``quit``. Raises
        ``LookupError`` for a name that no action calls."""


@dataclass(frozen=True, slots=True)
class ActionContext:
    """Context of an action: the rows and the words that it is run on."""

    ui: Ui
    snapshot: Snapshot
    location: Location
    targets: tuple[Key, ...] = ()
    """The marked rows, else the one under the cursor: as they were at the key, or when the line was opened."""
    arguments: Sequence[str] = ()
    """Words behind the verb when it was typed at ``:``."""
    no_target_reason: str = "no row is under the cursor"
    """Why there is no target, where there is none."""
    candidates: Sequence[Key] = ()
    """The marked rows, else all that the list shows: what is cleaned up is among them."""

    @property
    def target(self) -> Key | None:
        """The first target."""
        return self.targets[0] if self.targets else None


class ChangeLines(Struct, frozen=True):
    """Docker commands that are one change."""

    lines: tuple[str, ...]
    targets: tuple[Key, ...] = ()
    """The rows that they were made for; none where a name was typed."""


#: Makes docker commands of the words behind a verb, else of the rows; raises ``ValueError`` with a sentence.
LineBuilder = Callable[[ActionContext], ChangeLines]
#: ``True``, or the sentence that says why not now (help shows it beside the dimmed action).
Applies = bool | str


def always(_: ActionContext) -> Applies:
    """Applies whenever its kind and view do."""
    return True


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionSpec:
    """Action with all that is declared of it. ``run`` gets the context and may be a coroutine function."""

    id: str
    """``service.scale``: name in the keymap file, anchor in the docs."""
    title: str
    """Footer and palette: one or two words (``scale``)."""
    help: str
    """One sentence for help, palette and docs."""
    keys: tuple[str, ...] = ()
    """Textual key names (``s``, ``ctrl+l``, ``f2``, ``left_square_bracket``); the first is shown."""
    kinds: frozenset[Kind] = frozenset()
    """Rows it acts on; empty acts on no row."""
    several: bool = False
    """Whether it acts on all marked rows; else it refuses where more than one is marked."""
    views: frozenset[str] = frozenset()
    """Views it belongs to; empty is everywhere (or wherever a row of ``kinds`` is)."""
    panes: frozenset[str] = frozenset()
    """Panes it belongs to (``list``, ``detail``); empty is any."""
    group: str = ""
    """Heading in help; empty is ``Object`` for an action on rows, else ``Everywhere``."""
    verb: str = ""
    """Word at ``:``, e.g. ``scale``; empty has none."""
    aliases: tuple[str, ...] = ()
    """Further words at ``:``."""
    arguments: str = ""
    """Syntax of its arguments, for completion and help: ``SERVICE=N``."""
    footer: int = 0
    """Rank in the footer, 1 first; 0 is not shown there."""
    searching: bool = False
    """Whether it comes first in the footer while a search is on."""
    short: str = ""
    """Its title in the footer of a narrow screen, where that is another."""
    mode: str = ""
    """Mode in which a page takes its key before all others, of ``tui.actions.keys.modes.MODES``. Empty: like any
    other."""
    shared: str = ""
    """Words of one footer entry for all actions of a mode that have them: ``w m show for 30 s``."""
    low_priority: bool = False
    """Whether it came after the first release: a user's own binding of its key wins."""
    changes: bool = False
    """Whether it changes the swarm or an engine: ``--readonly`` refuses it."""
    choices: Callable[[LineContext], Sequence[str]] | None = None
    """Words of which one stands behind its verb; ``None`` takes any."""
    lines: LineBuilder | None = None
    """Makes the docker commands of a change that its verb stands for at ``:``, such as ``scale web=3``."""
    preview: Callable[[ActionContext], str] | None = None
    """Says what its line at ``:`` would do; raises ``ValueError`` with a sentence where that makes no sense. ``None``
    says its help."""
    when: Callable[[ActionContext], Applies] = always
    run: Callable[[ActionContext], Awaitable[None] | None]

    @property
    def heading(self) -> str:
        """Heading that it stands under in help."""
        return self.group or ("Object" if self.kinds else "Everywhere")
