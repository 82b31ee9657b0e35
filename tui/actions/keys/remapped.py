"""Finds the keys that the user has rebound, so that hints in the UI can show the actual key."""

from __future__ import annotations

from tui.actions.keys.keymap import Keymap
from tui.actions.keys.names import display
from tui.actions.registry import ACTIONS


def remapped(keymap: Keymap) -> dict[str, str]:
    """Returns a dict for looking up which key to show in an on-screen hint, given the user's key bindings.

    Most actions are looked up by their default key, and are included only if rebound. For example, ``{"d": "x"}`` means
    that the user moved an action from ``d`` to ``x``.

    Form and dialog actions are looked up by ID, and are always included: ``{"form.send": "^s"}``.
    """
    defaults = {action.id: display(action.keys[0]) for action in ACTIONS if action.keys and not action.mode}
    now = {action.id: display(action.keys[0]) for action in keymap.actions if action.keys}
    moved = {key: now[name] for name, key in defaults.items() if name in now and now[name] != key}
    return {**moved, **{action.id: now.get(action.id, "") for action in keymap.mode_keys.actions}}
