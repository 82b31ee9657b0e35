"""Recognizes the keys that move the cursor of the first paint, before Textual's key parser is loaded."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from backends.model import Kind
    from tui.actions.keys.keymap import Keymap

#: The default keys of two actions.
MOVE_KEYS = {"j": "move.down", "down": "move.down", "k": "move.up", "up": "move.up"}
_ROWS = {"move.down": 1, "move.up": -1}
_ARROWS = {"\x1b[B": "down", "\x1bOB": "down", "\x1b[A": "up", "\x1bOA": "up"}
_KEY = re.compile(r"\x1b[\[O][AB]|.", re.DOTALL)


def unchanged_keys(keymap: Keymap, view: str, kind: Kind | None) -> set[str]:
    """Returns the ``MOVE_KEYS`` that still have their default action."""
    actions = {key: keymap.resolve(key, view=view, kind=kind) for key in MOVE_KEYS}
    return {key for key, action in actions.items() if action is not None and action.id == MOVE_KEYS[key]}


def moves_in(text: str, keys: Collection[str]) -> list[int]:
    """Returns the rows by which each key in terminal input moves the cursor; nothing unless all are in ``keys``."""
    pressed = [_ARROWS.get(sent, sent) for sent in _KEY.findall(text)]
    if not all(key in keys for key in pressed):
        return []
    return [_ROWS[MOVE_KEYS[key]] for key in pressed]
