"""Types for declaring actions. An action defines a key binding, menu entry, ``:`` command and help text."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from msgspec import Struct

from backends.model import Key, Kind, Snapshot
from backends.model.api import ExecRequest
from backends.nodes.cluster_api import Cluster
from tui.views.locations import Location

if TYPE_CHECKING:
    from tui.actions.exec_targets import ExecTarget


class Ui(Protocol):
    """The interface through which action handlers use the UI of one open cluster: navigation, messages, dialogs and
    shells.
    """

    stack_scope: str

    @property
    def cluster(self) -> Cluster: ...

    @property
    def readonly(self) -> bool | str: ...

    @property
    def is_replay(self) -> bool:
        """Whether the UI shows a recorded past state of the cluster instead of the live one."""

    def resolve_time(self, text: str) -> float | None:
        """Parses the time at which the user wants to see the cluster's recorded state, such as ``03:12`` or ``10m``.

        Returns seconds since the epoch. Returns ``None`` for a text that means the live cluster, such as ``"now"``.
        Raises ``ValueError`` on bad input.
        """

    @property
    def location(self) -> Location: ...

    @property
    def on_detail(self) -> bool:
        """Whether the detail pane has the focus."""

    def go(self, location: Location, *, replace: bool = False) -> None:
        """Navigates to a view or page. With ``replace=True``, no entry is added to the navigation history."""

    def back(self) -> None:
        """Navigates up one level, leaving the current filter, drill-down or page."""

    def history(self, step: int) -> None:
        """Goes back (-1) or forward (+1) in the history of visited views."""

    def show_message(self, text: str, *, bad: bool = False) -> None:
        """Shows a message in the lower right corner.

        The message stays for 4 seconds or, with ``bad``, until a key is pressed.
        """

    def copy(self, text: str, what: str, *, command: bool = False) -> None:
        """Copies ``text`` to the clipboard (OSC 52) and shows a confirmation.

        ``what`` describes the text in that confirmation, such as ``the command``. With ``command``, the text is
        for the user's own shell, and gets the options that select this cluster.
        """

    def run_shell(self, key: Key, request: ExecRequest, *, one_off: bool = False) -> None:
        """Opens a shell or runs a command, either on the full screen or in a pane.

        ``key`` identifies where to run it, such as a container, node or service. If a service has several replicas, the
        user chooses one. With ``one_off=True``, a temporary copy of the service is used instead of a replica.
        """

    def choose_replica(self, key: Key, choice: Sequence[ExecTarget], request: ExecRequest) -> None:
        """Asks the user to pick the container in which to run a shell or command.

        The argument ``choice`` holds the candidate containers, best first.
        """

    def edit_command(self, text: str, *, refused: str = "", placeholders: tuple[str, ...] = ()) -> None:
        """Opens the ``:`` command prompt, prefilled with ``text``.

        If the text is a command that was just rejected, pass the error message as ``refused``.
        """

    def change(self, *lines: str, targets: Sequence[Key], typed: str = "", dry: bool = False) -> None:
        """Runs the docker commands in ``lines``, asking for confirmation if needed.

        ``targets`` identifies the objects that the user selected. The commands contain only names, so without
        ``targets`` they could change a newer object that has the same name.

        ``typed`` is the user's original input, which is put back in the ``:`` prompt if a command is rejected. With
        ``dry=True``, the commands are only previewed.
        """

    def prompt(self, what: str, *keys: Key, label: str = "") -> None:
        """Opens a dialog by name. Raises ``LookupError`` if there is no such dialog.

        ``what`` is the dialog's name, such as ``scale``. ``keys`` identifies the Docker objects that the dialog acts
        on. ``label`` is an extra argument that some dialogs take, such as the registry for ``login``.
        """

    def is_edit_form(self, name: str) -> bool:
        """Returns whether the form ``name`` edits an existing object."""

    def edit_filter(self) -> None:
        """Focuses the filter of the current list."""

    def call(self, name: str, *arguments: str) -> None:
        """Calls a UI handler by name, such as ``quit``. Raises ``LookupError`` if the name is unknown.

        The handler may belong to the open dialog, the current page or the cluster's main view.
        """


@dataclass(frozen=True, slots=True)
class ActionContext:
    """Argument of an action's handler: the UI, the cluster snapshot, the selected rows and any typed arguments."""

    ui: Ui
    snapshot: Snapshot
    location: Location
    targets: tuple[Key, ...] = ()
    """The marked rows, or else the row under the cursor, when the key was pressed or the ``:`` prompt opened."""
    arguments: Sequence[str] = ()
    """The arguments after the command name, if the action was typed at the ``:`` prompt."""
    no_target_reason: str = "no row is under the cursor"
    candidates: Sequence[Key] = ()
    """The rows that the "clean up" action may remove: the marked rows, or else all visible rows."""
    contexts: Sequence[str] = ()
    """Names of the docker contexts, if the action was typed at the ``:`` prompt."""

    @property
    def target(self) -> Key | None:
        return self.targets[0] if self.targets else None


class ChangeLines(Struct, frozen=True):
    """One or more docker command lines that are confirmed and run together."""

    lines: tuple[str, ...]
    targets: tuple[Key, ...] = ()
    """The selected objects that the commands act on; empty if the user typed a name instead of selecting rows."""


#: Builds docker commands from the typed arguments or the selected rows. Raises ``ValueError`` on bad input.
LineBuilder = Callable[[ActionContext], ChangeLines]
#: ``True``, or the reason why an action is unavailable (help shows it next to the dimmed action).
Applies = bool | str


def always(_: ActionContext) -> Applies:
    """The default condition for ``ActionSpec.when``: the action is always available."""
    return True


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionSpec:
    """Something the user can do with a key or a ``:`` command, such as scaling a service.

    ``run`` is the handler and may be a coroutine function.
    """

    id: str
    """Identifier such as ``service.scale``, used in the keymap file and as an anchor in the docs."""
    title: str
    """One or two words for the footer and menu, e.g. ``scale``."""
    help: str
    """One sentence for help, menu and docs."""
    keys: tuple[str, ...] = ()
    """Textual key names (``s``, ``ctrl+l``, ``f2``, ``left_square_bracket``); the first is shown."""
    kinds: frozenset[Kind] = frozenset()
    """Kinds of object that the action applies to; empty if it needs no selected row."""
    multi_target: bool = False
    """Whether the action can run on several marked rows at once."""
    views: frozenset[str] = frozenset()
    """IDs of the views in which the action is available; empty means all views with rows of ``kinds``.

    An action in its kind's own list, such as Services, also works wherever else such an object is selected.
    """
    needs_page: bool = False
    """Whether the action needs more from its page than the selected objects, and so works only in ``views``."""
    panes: frozenset[str] = frozenset()
    """Panes (``list``, ``detail``) in which the action is available; empty means any."""
    group: str = ""
    """Heading in help; defaults to ``Object`` for row actions, else ``Everywhere``."""
    section: str = ""
    """Heading in the action menu: ``Look``, ``Change``, ``Edit``, ``Network``, ``Shell``, ``Copy`` or ``View``.

    An action on an object defaults to ``Change`` or ``Look``. Any other action is only found by typing, unless it has a
    section or is in the footer of certain ``views``.
    """
    minor: bool = False
    """Whether the menu only finds the action by typing, so that its first page fits a small screen."""
    heading_default: bool = False
    """Whether the action takes the place of "open" on the heading of a group of rows."""
    synonyms: str = ""
    """Further words that find the action in the menu, separated by spaces."""
    value: Callable[[ActionContext], str] | None = None
    """Returns the short current value that the menu shows, such as the number of replicas."""
    verb: str = ""
    """The ``:`` command that runs the action, such as ``scale``; empty if there is none."""
    aliases: tuple[str, ...] = ()
    """Alternative names for the ``:`` command."""
    arguments: str = ""
    """Syntax of the ``:`` command's arguments, such as ``SERVICE=N``, for completion and help."""
    footer: int = 0
    """Position in the footer, starting at 1; 0 hides the action."""
    footer_kinds: frozenset[Kind] = frozenset()
    """Kinds of object for which the action leads the footer, although ``footer`` is 0."""
    leads_footer: Callable[[ActionContext], bool] = lambda _: False
    """Returns whether the action has a special role here: it leads the footer, and the menu uses ``footer_title``."""
    searching: bool = False
    """Whether the action is in the footer only while a search is active, and then first."""
    short: str = ""
    """Shorter footer title for narrow screens, if the action has a ``mode``."""
    footer_title: Callable[[ActionContext], str] | None = None
    """Returns the footer's title if it differs from ``title``, such as what a key that toggles would do now."""
    mode: str = ""
    """ID of the input mode, such as ``form``, in which the action's keys are active; empty for ordinary actions.

    The modes are defined in ``tui.actions.keys.modes.MODES``.
    """
    shared: str = ""
    """Label of a footer hint shared with other actions, such as ``choose`` for both the up and the down key."""
    sorts_by: str = ""
    """The name of the column, for the help row that a list's sort keys share."""
    low_priority: bool = False
    """Whether the user's configuration takes precedence over this action, instead of causing a conflict error.

    The action loses its default key if the user binds that key to another action, and its ``:`` command if a custom
    command has the same name. Set it on new actions, so that existing configurations stay valid.
    """
    low_priority_keys: tuple[str, ...] = ()
    """Those of ``keys`` that were added later, and give way to a user's binding."""
    keyless_kinds: frozenset[Kind] = frozenset()
    """Those of ``kinds`` on which the default keys belong to another action. A user's binding applies to all kinds."""
    changes: bool = False
    """Whether the action changes the swarm or an engine, and is therefore refused with ``--readonly``."""
    choices: Callable[[ActionContext], Sequence[str]] | None = None
    """Returns the valid values for the ``:`` command's argument; if ``None``, any value is accepted."""
    lines: LineBuilder | None = None
    """Builds the docker commands that the ``:`` command stands for, e.g. for ``scale web=3``."""
    preview: Callable[[ActionContext], str] | None = None
    """Describes what the typed ``:`` command would do, or raises ``ValueError``. If ``None``, ``help`` is shown."""
    when: Callable[[ActionContext], Applies] = always
    run: Callable[[ActionContext], Coroutine[Any, Any, None] | None]

    @property
    def rank(self) -> int:
        """Sorts the most common actions first."""
        return self.footer or 99

    @property
    def heading(self) -> str:
        """The heading under which the help page lists the action."""
        return self.group or ("Object" if self.kinds else "Everywhere")
