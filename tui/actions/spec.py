"""Action declarations. Each provides a key binding, palette entry, ``:`` verb, help row and documentation."""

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
    """The user interface as seen by actions."""

    @property
    def cluster(self) -> Cluster: ...

    @property
    def readonly(self) -> bool | str: ...

    @property
    def location(self) -> Location: ...

    @property
    def on_detail(self) -> bool:
        """Whether the detail pane has the focus."""

    def go(self, location: Location, *, replace: bool = False) -> None:
        """Shows a location; with ``replace``, adds no history entry."""

    def back(self) -> None:
        """Goes one level up: out of a filter, a drill-down, a page."""

    def history(self, step: int) -> None:
        """Moves through the location history by -1 or +1."""

    def show_message(self, text: str, *, bad: bool = False) -> None:
        """Shows a message at the right end of the row below the header, for 4 s; with ``bad``, until a key is
        pressed.
        """

    def copy(self, text: str, what: str) -> None:
        """Copies to the clipboard (OSC 52) and reports that ``what`` was copied."""

    def run_shell(self, key: Key, request: ExecRequest) -> None:
        """Hands the terminal to a command in a container or on a node, and resumes when it exits."""

    def choose_replica(self, key: Key, choice: Sequence[ExecTarget], request: ExecRequest) -> None:
        """Prompts for the container of ``key`` to run a request in; ``choice`` is ordered best first."""

    def edit_command(self, text: str) -> None:
        """Opens the ``:`` line with ``text`` in it."""

    def change(self, *lines: str, targets: Sequence[Key], typed: str = "", dry: bool = False) -> None:
        """Plans docker commands, asks for confirmation if needed, runs them and reports the result.

        ``targets`` are the rows the commands were built for (empty if the user typed the names); nothing is sent if a
        name no longer refers to one of them. If the change is refused, ``typed`` is restored at ``:`` with the reason.
        ``dry`` only shows the plan.
        """

    def prompt(self, what: str, *keys: Key, label: str = "") -> None:
        """Opens the named change prompt or dialog for ``keys``. Raises ``LookupError`` for an unknown name."""

    def edit_filter(self) -> None:
        """Focuses the filter of the current list."""

    def call(self, name: str, *arguments: str) -> None:
        """Runs a named handler of the screen, or of its dialog or page: ``toggle-wide``, ``quit``.

        Raises ``LookupError`` for a name that no action calls.
        """


@dataclass(frozen=True, slots=True)
class ActionContext:
    """The state, rows and arguments that an action runs on."""

    ui: Ui
    snapshot: Snapshot
    location: Location
    targets: tuple[Key, ...] = ()
    """The marked rows, or else the row under the cursor, when the key was pressed or the line opened."""
    arguments: Sequence[str] = ()
    """Arguments after the verb, if it was typed at ``:``."""
    no_target_reason: str = "no row is under the cursor"
    candidates: Sequence[Key] = ()
    """The marked rows, or else all visible rows: the scope of a clean-up."""

    @property
    def target(self) -> Key | None:
        return self.targets[0] if self.targets else None


class ChangeLines(Struct, frozen=True):
    """Docker commands that form one change."""

    lines: tuple[str, ...]
    targets: tuple[Key, ...] = ()
    """The rows they were built for; empty if a name was typed."""


#: Builds docker commands from the verb's arguments or the selected rows. Raises ``ValueError`` on bad input.
LineBuilder = Callable[[ActionContext], ChangeLines]
#: ``True``, or the reason why an action is unavailable (help shows it next to the dimmed action).
Applies = bool | str


def always(_: ActionContext) -> Applies:
    """Default ``when``: available wherever the kind and view match."""
    return True


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionSpec:
    """Declaration of an action. ``run`` receives the context and may be a coroutine function."""

    id: str
    """``service.scale``: name in the keymap file, anchor in the docs."""
    title: str
    """Footer and palette: one or two words (``scale``)."""
    help: str
    """One sentence for help, palette and docs."""
    keys: tuple[str, ...] = ()
    """Textual key names (``s``, ``ctrl+l``, ``f2``, ``left_square_bracket``); the first is shown."""
    kinds: frozenset[Kind] = frozenset()
    """Kinds of rows it acts on; empty if it needs no row."""
    several: bool = False
    """Whether it acts on all marked rows; otherwise it is unavailable when several are marked."""
    views: frozenset[str] = frozenset()
    """Views it belongs to; empty means everywhere (or wherever there are rows of ``kinds``)."""
    panes: frozenset[str] = frozenset()
    """Panes it belongs to (``list``, ``detail``); empty means any."""
    group: str = ""
    """Heading in help; defaults to ``Object`` for row actions, else ``Everywhere``."""
    verb: str = ""
    """Its ``:`` command, such as ``scale``; empty if it has none."""
    aliases: tuple[str, ...] = ()
    """Other names for ``verb``."""
    arguments: str = ""
    """Syntax of its arguments, for completion and help: ``SERVICE=N``."""
    footer: int = 0
    """Rank in the footer, 1 first; 0 hides it."""
    searching: bool = False
    """Whether it comes first in the footer during a search."""
    short: str = ""
    """Shorter footer title for narrow screens."""
    mode: str = ""
    """The key mode (an ID in ``MODES``) in which its page handles the key first; empty for ordinary actions."""
    shared: str = ""
    """Label of a footer entry shared by several actions of a mode: ``w m show for 30 s``."""
    low_priority: bool = False
    """Whether a user's binding of the same key overrides it. Set on actions added after the first release."""
    changes: bool = False
    """Whether it changes the swarm or an engine: ``--readonly`` refuses it."""
    choices: Callable[[LineContext], Sequence[str]] | None = None
    """Returns the valid values of its argument; ``None`` accepts any."""
    lines: LineBuilder | None = None
    """Builds the docker commands that its verb expands to, such as for ``scale web=3``."""
    preview: Callable[[ActionContext], str] | None = None
    """Describes what its ``:`` line would do, or raises ``ValueError`` on bad input. If ``None``, ``help`` is shown."""
    when: Callable[[ActionContext], Applies] = always
    run: Callable[[ActionContext], Awaitable[None] | None]

    @property
    def heading(self) -> str:
        """Its heading in help."""
        return self.group or ("Object" if self.kinds else "Everywhere")
