"""Finds the keys that the user has rebound, so that hints in the UI can show the actual key."""

from __future__ import annotations

from tui.actions.keys.keymap import Keymap
from tui.actions.keys.names import display
from tui.actions.spec import ActionSpec


def remapped(keymap: Keymap) -> dict[str, str]:
    """Returns a lookup table that lets on-screen hints show the keys that the user has configured.

    Each rebound default key maps to its new key, as in ``{"d": "x"}``. The table also maps the ID of every form and
    dialog action to its current key, as in ``{"form.send": "^s"}``.
    """
    hinted = (action for action in keymap.defaults if not action.mode and not action.id.startswith("sort."))
    defaults = {action.id: display(action.keys[0]) for action in hinted if action.keys}
    now = {action.id: _way_to(action, keymap) for action in keymap.actions if action.keys}
    moved = {key: now[name] for name, key in defaults.items() if name in now and now[name] != key}
    if "scope" not in now:
        moved["#"] = ":scope"
    return {**moved, **{action.id: now.get(action.id, "") for action in keymap.mode_keys.actions}}


def _way_to(action: ActionSpec, keymap: Keymap) -> str:
    """Returns the action's first key. If a multiplexer takes that, returns its command, or else the menu's key."""
    if action.keys[0] not in keymap.intercepted:
        return display(action.keys[0])
    return f":{action.verb}" if action.verb else keymap.key("palette")
