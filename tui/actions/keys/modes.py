"""Key bindings for *modes*: temporary states of a page, such as a form with its dropdown list open.

A mode's bindings override the global bindings. Each mode's bindings are declared in one of this package's ``*_keys``
modules. A page lists its active modes in ``Page.modes``, most specific first.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from msgspec import Struct

from tui.actions.handlers import page_action
from tui.actions.keys.names import CHARACTER_KEYS, display, normalize_key
from tui.actions.spec import ActionSpec


class KeyMode(Struct, frozen=True, kw_only=True):
    """A state of a page that has its own key bindings, such as a form with an open dropdown list.

    Modes can be nested. While the mode with the ID ``form.list`` is active, its parent ``form`` is active too.
    """

    id: str
    view: str
    title: str
    """Heading under which the help page lists this mode's keys."""
    typed: bool = True
    """Whether printable characters are text input, and so cannot be bound."""
    overlay: bool = False
    """Whether the mode temporarily shadows the keys of the other modes, as an open dropdown list does."""
    overrides_app_keys: bool = False
    """Whether this mode's keys take precedence over the application's keys, even outside text input."""
    reserved: frozenset[str] = frozenset()
    """Keys that the enclosing widget uses itself."""


_DIALOG_KEYS = frozenset({"escape", "ctrl+c", "tab", "shift+tab", "enter", "left", "right"})
MODES: Mapping[str, KeyMode] = {
    mode.id: mode
    for mode in (
        KeyMode(id="form", view="form", title="Form"),
        KeyMode(id="form.list", view="form", title="Value list", overlay=True),
        KeyMode(id="form.chosen", view="form", title="Value list", overlay=True),
        KeyMode(id="form.about", view="form", title="Field help", overlay=True),
        KeyMode(id="form.checks", view="form", title="Checks panel", overlay=True),
        KeyMode(id="form.find", view="form", title="Field search", overlay=True),
        KeyMode(id="values.row", view="form", title="One section", typed=False, overlay=True),
        KeyMode(id="values.input", view="form", title="One section", overlay=True),
        KeyMode(id="values.opened", view="form", title="One section", overlay=True),
        KeyMode(id="values.entered", view="form", title="One section", overlay=True),
        KeyMode(id="conflict", view="form", title="Edit conflict", typed=False, overlay=True, reserved=_DIALOG_KEYS),
        KeyMode(id="invite", view="join", title="Without SSH"),
        KeyMode(id="join.typing", view="join", title="Entering a machine"),
        KeyMode(id="join.back", view="join", title="Entering a machine", overlay=True),
        KeyMode(id="join.list", view="join", title="Machines", typed=False, overrides_app_keys=True),
        KeyMode(id="join.mend", view="join", title="Fixes", typed=False, overlay=True),
        KeyMode(id="join.pending", view="join", title="Timed-out join", typed=False, overlay=True),
        KeyMode(id="tokens", view="tokens", title="Tokens", typed=False, overrides_app_keys=True),
        KeyMode(id="tokens.autolock", view="tokens", title="With autolock", typed=False, overrides_app_keys=True),
        KeyMode(id="tokens.shown", view="tokens", title="Secret revealed", typed=False, overlay=True),
        KeyMode(id="unlock", view="unlock", title="Unlock"),
        KeyMode(id="reach", view="reach", title="SSH settings", overrides_app_keys=True),
        KeyMode(id="reach.form", view="reach", title="Fields"),
        KeyMode(id="dock", view="dock", title="Dock", typed=False, overlay=True),
    )
}
#: Pages that consist only of text input.
INPUT_ONLY_VIEWS = frozenset({"form", "unlock"})
#: ID of the action for the prefix key (``^]`` by default), which switches from a shell back to dnet-tui.
PREFIX = "dock.prefix"
#: IDs of the actions whose non-printable keys work in every mode.
GLOBAL_ACTIONS = frozenset({"quit", "cluster.next", "palette", "help"})

#: Editing keys, which cannot be bound in text input.
EDITING = frozenset({"space", "backspace", "delete", "left", "right", "home", "end"})
_NAMES = frozenset(CHARACTER_KEYS.values())


def is_typed(key: str) -> bool:
    """Returns whether a key (a Textual name) types a character or edits the text."""
    return len(key) == 1 or key in _NAMES or key in EDITING


def mode_action(mode: str, name: str, title: str, help: str, *keys: str, **fields: Any) -> ActionSpec:
    """Builds an action whose keys work only while a page is in one particular state, ``mode``.

    For example, the mode ``form.list`` is active while a form's dropdown list is open. Extra keyword arguments are
    passed on to ``ActionSpec``. An action on ``ctrl+s`` is also on ``F10``.
    """
    id = f"{mode.partition('.')[0]}.{name}"
    if "ctrl+s" in keys:  # which zellij takes
        keys = (*keys, "f10")
        fields["low_priority_keys"] = ("f10",)
    return page_action(id, title, help, *keys, call=id, views=frozenset({MODES[mode].view}), mode=mode, **fields)


class ModeKeys:
    """Looks up the key bindings that apply only in one ``KeyMode``, such as while a dropdown list is open."""

    def __init__(self, actions: Iterable[ActionSpec]) -> None:
        self.actions = tuple(action for action in actions if action.mode)
        self._by_id = {action.id: action for action in self.actions}
        self._keys: dict[str, dict[str, ActionSpec]] = {}
        for action in self.actions:
            for key in action.keys:
                self._keys.setdefault(action.mode, {}).setdefault(normalize_key(key), action)

    def find(self, key: str, modes: Sequence[str]) -> ActionSpec | None:
        """Returns the action bound to ``key``, such as ``ctrl+s``, or ``None``.

        ``modes`` names the sets of key bindings to search, such as ``form``. The first set that has the key wins.
        """
        name = normalize_key(key)
        return next((action for mode in modes if (action := self._keys.get(mode, {}).get(name)) is not None), None)

    def of(self, modes: Sequence[str]) -> tuple[ActionSpec, ...]:
        """Returns the actions whose keys work while the given ``modes`` are active.

        A mode is a state of a page with its own key bindings, such as ``form.list``. If two modes bind the same key,
        the mode listed first wins.
        """
        return tuple(
            action
            for mode in modes
            for action in self.actions
            if action.mode == mode and any(self.find(key, modes) is action for key in action.keys)
        )

    def of_view(self, view: str) -> tuple[ActionSpec, ...]:
        """Returns all actions that the page ``view`` binds to keys, even those that are unavailable right now."""
        return tuple(action for action in self.actions if view in action.views)

    def pairs(self, modes: Sequence[str]) -> list[tuple[str, str]]:
        """Returns the key hints for a dialog's bottom border, such as ``[("^s", "send"), ("1 2", "choose")]``."""
        by_label: dict[str, list[str]] = {}
        for action in (bound for bound in self.of(modes) if bound.footer):
            by_label.setdefault(action.shared or action.title, []).append(display(action.keys[0]))
        return [(" ".join(keys), label) for label, keys in by_label.items()]

    def shown(self, action_id: str) -> str:
        """Returns the first key bound to an action, formatted for display. Returns ``""`` if the action has no key."""
        action = self._by_id.get(action_id)
        return display(action.keys[0]) if action is not None and action.keys else ""


def modes_overlap(first: str, second: str) -> bool:
    """Returns whether two sets of key bindings (modes) would conflict if both bound the same key.

    A mode conflicts with itself. It also conflicts with its parent, as ``reach.form`` does with ``reach``. The
    exception is a mode with ``overlay`` set, which is meant to shadow its parent's keys.
    """
    if first == second:
        return True
    inner = max(first, second, key=len)
    return inner.startswith(f"{min(first, second, key=len)}.") and not MODES[inner].overlay
