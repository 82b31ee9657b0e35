"""Base class for pages that have their own key bindings.

The bindings are declared in ``tui.actions``. This module calls the page's handler when one of the keys is pressed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from textual import events

from tui.actions.keys.footer import mode_footer
from tui.actions.keys.modes import is_typed
from tui.actions.spec import ActionContext, ActionSpec
from tui.screens.page import Page
from tui.screens.protocol import PageUi
from tui.text.span import Line


class OwnKeysUi(PageUi, Protocol):
    def context(self) -> ActionContext:
        """Returns what an action needs in order to run: the cluster state, current view and selected objects."""

    def run_action_spec(self, action: ActionSpec) -> None:
        """Runs an action, or tells the user why it is not available."""


class OwnKeysPage(Page):
    """Base class for a page with its own key bindings, such as a form.

    The bindings are grouped into modes. A mode is a page state, such as "the suggestion list is open" (see
    ``tui.actions.keys.modes``). Subclasses override ``modes``, ``action_handlers`` and ``type_key``.
    """

    ui: OwnKeysUi

    def accepts_action(self, action: ActionSpec) -> bool:
        """Returns whether one of this page's own key bindings can run right now.

        If the result is false, the key is passed to ``type_key`` as typed text. If ``type_key`` declines it too, the
        global key bindings apply.
        """
        return True

    def type_key(self, key: str, character: str | None) -> bool:
        """Handles a key that is not bound to one of the page's actions, such as a typed character.

        Returning ``False`` passes the key on to the global keymap.
        """
        return False

    def after_key(self) -> None:
        """Called after the page has handled a key press. Subclasses can redraw here."""

    def consume_key(self, event: events.Key) -> bool:
        """Handles a key press, and returns whether it was consumed.

        Runs the page's action for the key. If there is none, passes the key to ``type_key`` as text input.
        """
        keymap = self.ui.keymap
        action = keymap.mode_keys.find(event.key, self.modes)
        if keymap.is_global(event.key) or (action is None and keymap.is_prefix(event.key)):
            return False
        if action is not None and self.accepts_action(action):
            self.ui.run_action_spec(action)
        elif self.typing and event.key == "escape" and not keymap.is_bound_to("escape", "back"):
            self.ui.back()  # "back" may be bound to a printable key, so escape must still lead out
        else:
            leaves = self.typing and not is_typed(event.key) and keymap.is_bound_to(event.key, "back")
            if leaves or not self.type_key(event.key, event.character):
                return False
        self.after_key()
        return True

    def mode_footer(
        self,
        width: int,
        *,
        labels: Mapping[str, str] | None = None,
        without: frozenset[str] = frozenset(),
        leave: str = "back",
    ) -> Line:
        """Returns the page's footer line, which lists the keys that the user can press now."""
        ui = self.ui
        unwanted = {action.id for action in ui.keymap.mode_keys.of(self.modes) if not self.accepts_action(action)}
        return mode_footer(
            ui.keymap,
            ui.context(),
            width,
            self.modes,
            typed=self.typing,
            labels=labels,
            without=without | unwanted,
            leave=leave,
        )
