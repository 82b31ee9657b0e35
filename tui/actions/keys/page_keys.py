"""Key bindings for the edit conflict dialog and four pages.

The pages are: add machines to the swarm, show join tokens, unlock the swarm, and edit SSH settings.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from tui.actions.keys.modes import mode_action
from tui.actions.spec import ActionContext, ActionSpec, Applies

_CHOOSE = "choose"
_ALL = "all theirs/yours"
_conflict = partial(mode_action, "conflict")
CONFLICT_KEYS: tuple[ActionSpec, ...] = (
    _conflict("down", "next", "Goes to the next conflict.", "down", shared="next", footer=1),
    _conflict("up", "previous", "Goes to the previous conflict.", "up", shared="next", footer=1),
    _conflict("theirs", "theirs", "Uses the value that someone else has set.", "1", shared=_CHOOSE, footer=2),
    _conflict("yours", "yours", "Uses your value.", "2", shared=_CHOOSE, footer=2),
    _conflict("both", "both", "If two entries have the same name, keeps both and renames yours.", "3"),
    _conflict(
        "all-theirs",
        "all theirs",
        "Uses the values that someone else has set, in all conflicts.",
        "T",
        shared=_ALL,
        footer=3,
    ),
    _conflict("all-yours", "all yours", "Uses your values in all conflicts.", "Y", shared=_ALL, footer=3),
    _conflict(
        "send", "apply", "Applies the merged changes; resolve every conflict first.", "ctrl+s", changes=True, footer=4
    ),
)

_COPY_FIX = "copy the command with that number"
_typing = partial(mode_action, "join.typing")
_machines = partial(mode_action, "join.list")
_invite = partial(mode_action, "invite", low_priority=True)
JOIN_KEYS: tuple[ActionSpec, ...] = (
    _invite("copy", "copy command", "Copies the docker swarm join command, with its token.", "ctrl+y"),
    _invite("show", "show command", "Shows the command with its token for 30 s, or hides it.", "ctrl+o"),
    _invite("role", "other role", "Switches between the commands for a worker and a manager.", "ctrl+t"),
    _typing("look", "check", "Checks whether the machine you typed can join the swarm.", "enter", footer=1),
    _typing(
        "typed",
        "join when ready",
        "Checks the machine you typed, and adds it to the swarm if the checks pass.",
        "ctrl+s",
        footer=2,
        changes=True,
    ),
    _typing("complete", "complete", "Completes a host from ssh_config.", "tab", footer=3),
    _typing("to-list", "go to list", "Goes to the list of machines.", "down", "up", "shift+tab"),
    mode_action("join.back", "end", "back", "Goes back to the list of machines.", "escape", footer=4),
    _machines("add", "add machine", "Adds a machine.", "a", "n", footer=1),
    _machines("role", "role", "Switches the role between worker and manager.", "r", footer=2),
    _machines("check", "check again", "Checks the machine again.", "ctrl+r", footer=3),
    _machines(
        "go",
        "join",
        "Joins all machines that passed the checks; if the selected one failed, asks whether to join it anyway.",
        "ctrl+s",
        footer=4,
        changes=True,
    ),
    _machines(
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


_tokens = partial(mode_action, "tokens", when=_manager)
_autolock = partial(mode_action, "tokens.autolock", when=_autolock_on)


def _per_role(name: str, title: str, help: str, keys: tuple[str, str], **fields: Any) -> Iterator[ActionSpec]:
    """Yields two key bindings for the page of swarm join tokens: one for the worker token, one for the manager token.

    In ``title`` and ``help``, ``{}`` is replaced with ``worker`` or ``manager``.
    """
    for role, key in zip(("worker", "manager"), keys, strict=True):
        yield _tokens(f"{name}-{role}", title.format(role), help.format(role), key, **fields)


TOKENS_KEYS: tuple[ActionSpec, ...] = (
    *_per_role(
        "show",
        "{} token",
        "Shows the join command for {}s for 30 s, or hides it.",
        ("w", "m"),
        shared="show for 30 s",
        footer=1,
    ),
    _autolock("show-unlock", "unlock key", "Shows the unlock key for 30 s, or hides it.", "u"),
    *_per_role(
        "copy", "copy {} command", "Copies the docker swarm join command for {}s.", ("c", "C"), shared="copy", footer=2
    ),
    _autolock("copy-unlock", "copy unlock key", "Copies the unlock key.", "k"),
    *_per_role(
        "rotate",
        "new {} token",
        "Rotates the join token for {}s; existing nodes are not affected.",
        ("r", "R"),
        shared="rotate",
        footer=3,
        changes=True,
    ),
    _autolock("rotate-unlock", "rotate unlock key", "Rotates the unlock key.", "U", changes=True),
    _tokens("settings", "settings", "Edits the swarm settings.", "E", footer=4, changes=True),
    _tokens("join", "join", "Adds machines to the swarm.", "j", footer=5, changes=True),
    _tokens("authority", "rotate CA", "Rotates the root CA of the swarm.", "A", changes=True),
    _tokens("autolock", "autolock on, off", "Turns autolock on or off.", "L", changes=True),
    _tokens("leave", "leave the swarm", "Makes this node leave the swarm.", "X", changes=True),
    mode_action("tokens.shown", "hide", "hide", "Hides the secret.", "escape", footer=1),
)

UNLOCK_KEYS: tuple[ActionSpec, ...] = (
    mode_action("unlock", "send", "unlock", "Unlocks this manager with the typed key.", "enter", footer=1),
    mode_action("unlock", "show", "show", "Shows or hides the typed key.", "ctrl+v", footer=2),
)

_reach = partial(mode_action, "reach")
_reach_field = partial(mode_action, "reach.form")
REACH_KEYS: tuple[ActionSpec, ...] = (
    _reach_field(
        "next", "next field", "Goes to the next field; after the last one, to the side panel.", "tab", footer=1
    ),
    _reach_field("previous", "previous field", "Goes to the previous field.", "shift+tab", "up"),
    _reach_field("down", "down", "Goes to the next field.", "down"),
    _reach_field("enter", "next field", "Goes to the next field; on the button, saves.", "enter"),
    _reach("try", "test", "Tests the connection with these SSH settings; saves nothing.", "ctrl+t", footer=2),
    _reach("save", "save", "Saves the SSH settings to the configuration.", "ctrl+s", footer=3),
    _reach_field("as-saved", "reset", "Resets the field to its saved value.", "ctrl+z", footer=4),
    _reach("offer", "use suggestion", "Turns on sudo, if the last connection test suggested it.", "ctrl+o", footer=5),
    _reach("story-down", "scroll down", "Scrolls the node details.", "pagedown"),
    _reach("story-up", "scroll up", "Scrolls up.", "pageup"),
)

PAGE_MODE_KEYS: tuple[ActionSpec, ...] = (*CONFLICT_KEYS, *JOIN_KEYS, *TOKENS_KEYS, *UNLOCK_KEYS, *REACH_KEYS)
