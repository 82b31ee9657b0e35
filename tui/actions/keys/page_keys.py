"""Key bindings for the edit conflict dialog and four pages.

The pages are: add machines to the swarm, show join tokens, unlock the swarm, and edit SSH settings.
"""

from __future__ import annotations

from tui.actions.keys.modes import mode_action
from tui.actions.spec import ActionContext, ActionSpec, Applies

_CHOOSE = "choose"
_ALL = "all theirs/yours"
CONFLICT_KEYS: tuple[ActionSpec, ...] = (
    mode_action("conflict", "down", "next", "Goes to the next conflict.", "down", shared="next", footer=1),
    mode_action("conflict", "up", "previous", "Goes to the previous conflict.", "up", shared="next", footer=1),
    mode_action("conflict", "theirs", "theirs", "Uses their value.", "1", shared=_CHOOSE, footer=2),
    mode_action("conflict", "yours", "yours", "Uses your value.", "2", shared=_CHOOSE, footer=2),
    mode_action("conflict", "both", "both", "If two entries have the same name, keeps both and renames yours.", "3"),
    mode_action("conflict", "all-theirs", "all theirs", "Uses all their values.", "T", shared=_ALL, footer=3),
    mode_action("conflict", "all-yours", "all yours", "Uses all your values.", "Y", shared=_ALL, footer=3),
    mode_action(
        "conflict",
        "send",
        "send",
        "Applies the merged changes; resolve every conflict first.",
        "ctrl+s",
        changes=True,
        footer=4,
    ),
)

_COPY_FIX = "copy the command with that number"
JOIN_KEYS: tuple[ActionSpec, ...] = (
    mode_action(
        "join.typing", "look", "check", "Checks whether the machine you typed can join the swarm.", "enter", footer=1
    ),
    mode_action(
        "join.typing",
        "typed",
        "join when ready",
        "Checks the machine you typed, and adds it to the swarm if the checks pass.",
        "ctrl+s",
        footer=2,
        changes=True,
    ),
    mode_action("join.typing", "complete", "complete", "Completes a host from ssh_config.", "tab", footer=3),
    mode_action("join.typing", "to-list", "go to list", "Goes to the list of machines.", "down", "up", "shift+tab"),
    mode_action("join.back", "end", "back", "Goes back to the list of machines.", "escape", footer=4),
    mode_action("join.list", "add", "add machine", "Adds a machine.", "a", "n", footer=1),
    mode_action("join.list", "role", "role", "Switches the role between worker and manager.", "r", footer=2),
    mode_action("join.list", "check", "check again", "Checks the machine again.", "ctrl+r", footer=3),
    mode_action(
        "join.list",
        "go",
        "join",
        "Joins all machines that passed the checks; if the selected one failed, asks whether to join it anyway.",
        "ctrl+s",
        footer=4,
        changes=True,
    ),
    mode_action(
        "join.list",
        "remove",
        "remove",
        "Removes the machine from the list; the machine itself is not changed.",
        "minus",
        "delete",
        "ctrl+d",
        footer=5,
    ),
    mode_action("join.pending", "give-up", "cancel join", "Cancels a join that timed out.", "1", footer=1),
    mode_action(
        "join.pending",
        "rotate",
        "rotate token",
        "Rotates the join token, so that a join that timed out cannot complete later.",
        "2",
        footer=2,
        changes=True,
    ),
    *(
        mode_action(
            "join.mend",
            f"mend-{number}",
            f"copy command {number}",
            f"Copies suggested command {number}.",
            key,
            shared=_COPY_FIX,
        )
        for number, key in enumerate("123456789", 1)
    ),
)


def _manager(context: ActionContext) -> Applies:
    return True if context.snapshot.is_manager else "this node is not a manager"


def _autolock_on(context: ActionContext) -> Applies:
    swarm = context.snapshot.swarm
    return True if swarm is not None and swarm.autolock else "autolock is off"


_SHOW, _COPY, _ROTATE = "show for 30 s", "copy", "rotate"
TOKENS_KEYS: tuple[ActionSpec, ...] = (
    mode_action(
        "tokens",
        "show-worker",
        "worker token",
        "Shows the join token for workers for 30 s, or hides it.",
        "w",
        shared=_SHOW,
        footer=1,
        when=_manager,
    ),
    mode_action(
        "tokens",
        "show-manager",
        "manager token",
        "Shows the join token for managers for 30 s, or hides it.",
        "m",
        shared=_SHOW,
        footer=1,
        when=_manager,
    ),
    mode_action(
        "tokens.autolock",
        "show-unlock",
        "unlock key",
        "Shows the unlock key for 30 s, or hides it.",
        "u",
        when=_autolock_on,
    ),
    mode_action(
        "tokens",
        "copy-worker",
        "copy worker command",
        "Copies the docker swarm join command for workers.",
        "c",
        shared=_COPY,
        footer=2,
        when=_manager,
    ),
    mode_action(
        "tokens",
        "copy-manager",
        "copy manager command",
        "Copies the docker swarm join command for managers.",
        "C",
        shared=_COPY,
        footer=2,
        when=_manager,
    ),
    mode_action("tokens.autolock", "copy-unlock", "copy unlock key", "Copies the unlock key.", "k", when=_autolock_on),
    mode_action(
        "tokens",
        "rotate-worker",
        "new worker token",
        "Rotates the join token for workers; existing nodes are not affected.",
        "r",
        shared=_ROTATE,
        footer=3,
        changes=True,
        when=_manager,
    ),
    mode_action(
        "tokens",
        "rotate-manager",
        "new manager token",
        "Rotates the join token for managers; existing nodes are not affected.",
        "R",
        shared=_ROTATE,
        footer=3,
        changes=True,
        when=_manager,
    ),
    mode_action(
        "tokens.autolock",
        "rotate-unlock",
        "rotate unlock key",
        "Rotates the unlock key.",
        "U",
        changes=True,
        when=_autolock_on,
    ),
    mode_action(
        "tokens", "settings", "settings", "Edits the swarm settings.", "E", footer=4, changes=True, when=_manager
    ),
    mode_action("tokens", "join", "join", "Joins other machines over SSH.", "j", footer=5, changes=True, when=_manager),
    mode_action(
        "tokens",
        "authority",
        "rotate CA",
        "Rotates the root CA of the swarm.",
        "A",
        changes=True,
        when=_manager,
    ),
    mode_action(
        "tokens",
        "autolock",
        "autolock on, off",
        "Turns autolock on or off.",
        "L",
        changes=True,
        when=_manager,
    ),
    mode_action(
        "tokens",
        "leave",
        "leave the swarm",
        "Makes this node leave the swarm.",
        "X",
        changes=True,
        when=_manager,
    ),
    mode_action("tokens.shown", "hide", "hide", "Hides the secret.", "escape", footer=1),
)

UNLOCK_KEYS: tuple[ActionSpec, ...] = (
    mode_action("unlock", "send", "unlock", "Unlocks this manager with the typed key.", "enter", footer=1),
    mode_action("unlock", "show", "show", "Shows or hides the typed key.", "ctrl+v", footer=2),
)

REACH_KEYS: tuple[ActionSpec, ...] = (
    mode_action(
        "reach.form",
        "next",
        "next field",
        "Goes to the next field; after the last one, to the side panel.",
        "tab",
        footer=1,
    ),
    mode_action("reach.form", "previous", "previous field", "Goes to the previous field.", "shift+tab", "up"),
    mode_action("reach.form", "down", "down", "Goes to the next field.", "down"),
    mode_action("reach.form", "enter", "next field", "Goes to the next field; on the button, saves.", "enter"),
    mode_action(
        "reach", "try", "test", "Tests the connection with these SSH settings; saves nothing.", "ctrl+t", footer=2
    ),
    mode_action(
        "reach",
        "save",
        "save",
        "Saves the SSH settings to the configuration.",
        "ctrl+s",
        footer=3,
    ),
    mode_action("reach.form", "as-saved", "reset", "Resets the field to its saved value.", "ctrl+z", footer=4),
    mode_action(
        "reach",
        "offer",
        "use suggestion",
        "Turns on sudo, if the last connection test suggested it.",
        "ctrl+o",
        footer=5,
    ),
    mode_action("reach", "story-down", "scroll down", "Scrolls the node details.", "pagedown"),
    mode_action("reach", "story-up", "scroll up", "Scrolls up.", "pageup"),
)

PAGE_MODE_KEYS: tuple[ActionSpec, ...] = (*CONFLICT_KEYS, *JOIN_KEYS, *TOKENS_KEYS, *UNLOCK_KEYS, *REACH_KEYS)
