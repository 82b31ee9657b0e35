"""Key bindings for the dock.

Also has the key bindings for a shell's scrollback and for the list of open shells.
"""

from __future__ import annotations

from functools import partial

from tui.actions.handlers import CallHandler, OpenHandler, page_key, program_command
from tui.actions.keys.modes import PREFIX, mode_action
from tui.actions.spec import ActionSpec
from tui.actions.views import DOCKABLE_IDS, LIST_IDS

#: Builds a dock command, whose key is pressed after the prefix key. Commands that close a tab or open a list use
#: capital letters, so that text meant for a shell does not trigger them by accident.
_menu = partial(mode_action, "dock", low_priority=True)

DOCK: tuple[ActionSpec, ...] = (
    ActionSpec(
        id=PREFIX,
        title="dock",
        help=(
            "Moves the focus to the dock (shell and log panes). In the dock, press it before a dock command, like the "
            "prefix key in tmux. Press it twice to return to the list. A shell receives all other keys. This key "
            "must be a ctrl key."
        ),
        keys=("ctrl+right_square_bracket",),
        low_priority=True,
        group="Panes",
        verb="dock",
        run=CallHandler(PREFIX),
    ),
    ActionSpec(
        id="dock.add",
        title="open in pane",
        help=(
            "Moves the current log, events, capture or rollout view to the dock (shell and log panes). In any other "
            "view, opens a pane that shows the log of whichever row is selected."
        ),
        keys=("underscore",),
        low_priority=True,
        views=LIST_IDS | DOCKABLE_IDS,
        group="Panes",
        run=CallHandler("dock.add"),
    ),
    _menu("previous", "previous tab", "Shows the previous tab.", "left", "shift+tab", shared="tab", footer=1),
    _menu("next", "next tab", "Shows the next tab.", "right", "tab", shared="tab", footer=1),
    *(_menu(f"tab-{n}", f"tab {n}", f"Focuses tab {n}.", str(n), shared="go to that tab") for n in range(1, 10)),
    _menu("enter", "focus", "Moves the focus into the current tab.", "enter", footer=2),
    _menu("leave", "list", "Moves the focus back to the list.", "escape"),
    _menu("zoom", "zoom", "Expands the pane to the full screen, or restores its size.", "f", "z", footer=3),
    _menu("close", "close", "Closes the tab. Asks first if its shell is running.", "W", footer=4),
    _menu(
        "shell",
        "new shell",
        "Opens another shell in the same container or node. If the task was replaced, opens it in the new task.",
        "x",
        changes=True,
        footer=5,
    ),
    _menu(
        "pin",
        "pin",
        "Pins the log to its current object, or makes it follow the row selected in the list.",
        "p",
        footer=5,
    ),
    _menu("scroll", "scrollback", "Scrolls back in the shell's output, to search or copy.", "pageup", "up", footer=6),
    _menu("find", "find", "Searches the tab.", "slash"),
    _menu(
        "terminal",
        "attach terminal",
        "Attaches the shell directly to your terminal, bypassing dnet-tui's emulator.",
        "t",
    ),
    _menu("literal", "send prefix", "Sends the prefix key itself to the shell.", "right_square_bracket"),
    _menu("grow", "larger", "Makes the dock larger.", "plus", "equals_sign"),
    _menu("shrink", "smaller", "Makes the dock smaller.", "minus"),
    _menu("position", "move dock", "Puts the dock beside the list, or below it.", "v"),
    _menu("split", "one or two panes", "Shows one pane, or two if there is room.", "s"),
    _menu("hide", "hide", "Collapses the dock to its tab bar, and moves the focus to the list.", "underscore"),
    _menu("events", "events", "Opens the events in the dock.", "E"),
    _menu("sessions", "sessions", "Lists the open shells of all clusters.", "L"),
    page_key("terminal.select", "select", "Starts or ends a selection of lines; c copies it.", "space", "v", footer=1),
    program_command(
        id="sessions.list",
        title="sessions",
        help="Lists the open shells of all clusters.",
        verb="sessions",
        aliases=("shells",),
        low_priority=True,
        run=OpenHandler("sessions"),
    ),
    page_key("sessions.open", "go to shell", "Goes to the shell's pane.", "enter", footer=1),
    page_key("sessions.close", "close", "Closes the shell's pane. Asks first if it is running.", "ctrl+d", footer=2),
)
