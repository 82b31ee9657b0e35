"""Maps the default keys mentioned in texts to the user's bindings."""

from __future__ import annotations

from tui.actions.keys.keymap import Keymap
from tui.actions.keys.names import display
from tui.actions.registry import ACTIONS


def remapped(keymap: Keymap) -> dict[str, str]:
    """Returns the current keys, indexed by default key; mode keys are indexed by action ID."""
    defaults = {action.id: display(action.keys[0]) for action in ACTIONS if action.keys and not action.mode}
    now = {action.id: display(action.keys[0]) for action in keymap.actions if action.keys}
    moved = {key: now[name] for name, key in defaults.items() if name in now and now[name] != key}
    return {**moved, **{action.id: now.get(action.id, "") for action in keymap.own.actions}}
