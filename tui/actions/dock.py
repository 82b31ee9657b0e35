"""The keys of the dock, of a shell's scrollback, and of the list of sessions."""

from __future__ import annotations

from functools import partial

from tui.actions.handlers import CallHandler, OpenHandler, page_key, program_command
from tui.actions.keys.modes import PREFIX, mode_action
from tui.actions.spec import ActionSpec
from tui.actions.views import DOCKABLE_IDS, LIST_IDS

#: A key that closes a tab or leads to a list is not a small letter, in case the user goes on typing for a shell.
_menu = partial(mode_action, "dock", low_priority=True)

DOCK: tuple[ActionSpec, ...] = (
    ActionSpec(
        id=PREFIX,
        title="dock",
        help=(
            "Goes from the list to the dock, from there to the dock's keys, and back to the list. It is the only key "
            "that a shell does not receive, and must be a control key."
        ),
        keys=("ctrl+right_square_bracket",),
        low_priority=True,
        group="Panes",
        verb="dock",
        run=CallHandler(PREFIX),
    ),
    ActionSpec(
        id="dock.add",
        title="to dock",
        help=(
            "Moves the log, events, capture or rollout on screen to the dock. On other lists, opens a log there that "
            "follows the cursor."
        ),
        keys=("underscore",),
        low_priority=True,
        views=LIST_IDS | DOCKABLE_IDS,
        group="Panes",
        run=CallHandler("dock.add"),
    ),
    _menu("previous", "previous tab", "Shows the previous tab.", "left", "shift+tab", shared="tab", footer=1),
    _menu("next", "next tab", "Shows the next tab.", "right", "tab", shared="tab", footer=1),
    *(_menu(f"tab-{n}", f"tab {n}", f"Goes into tab {n}.", str(n), shared="go into that tab") for n in range(1, 10)),
    _menu("enter", "back in", "Goes into the current tab.", "enter", footer=2),
    _menu("leave", "list", "Goes to the list.", "escape"),
    _menu("zoom", "zoom", "Shows the pane on the full screen, or beside the list again.", "f", "z", footer=3),
    _menu("close", "close", "Closes the tab. Asks first if its shell is running.", "W", footer=4),
    _menu(
        "shell",
        "new shell",
        "Opens another shell in the same place. If the shell has ended, opens one in the task that replaced its task.",
        "x",
        changes=True,
        footer=5,
    ),
    _menu("pin", "pin", "Makes the log follow the cursor of the list, or pins it.", "p", footer=5),
    _menu("scroll", "scrollback", "Scrolls back in the shell's output, to search or copy.", "pageup", "up", footer=6),
    _menu("find", "find", "Searches the tab.", "slash"),
    _menu("terminal", "real terminal", "Hands the real terminal to the shell.", "t"),
    _menu("literal", "send prefix", "Sends the prefix key itself to the shell.", "right_square_bracket"),
    _menu("grow", "larger", "Makes the dock larger.", "plus", "equals_sign"),
    _menu("shrink", "smaller", "Makes the dock smaller.", "minus"),
    _menu("position", "below or beside", "Puts the dock beside the list, or below it.", "v"),
    _menu("split", "one or two panes", "Shows one pane, or two if there is room.", "s"),
    _menu("hide", "hide", "Reduces the dock to its tabs, and goes to the list.", "underscore"),
    _menu("events", "events", "Opens the events in the dock.", "E"),
    _menu("sessions", "sessions", "Lists the shells of all clusters.", "L"),
    page_key("terminal.select", "select", "Starts or ends a selection of lines; c copies it.", "space", "v", footer=1),
    program_command(
        id="sessions.list",
        title="sessions",
        help="Lists the shells in the docks of all clusters.",
        verb="sessions",
        aliases=("shells",),
        low_priority=True,
        run=OpenHandler("sessions"),
    ),
    page_key("sessions.open", "go to shell", "Goes to the shell's pane.", "enter", footer=1),
    page_key("sessions.close", "close", "Closes the shell's pane. Asks first if it is running.", "ctrl+d", footer=2),
)
