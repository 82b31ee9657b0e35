"""Base of pages with their own keys, which are declared with a mode in ``tui.actions`` and run here by ID."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from textual import events

from tui.actions.keys.footer import mode_footer
from tui.actions.keys.modes import is_typed
from tui.actions.spec import ActionSpec
from tui.screens.page import Page
from tui.text.span import Line


class OwnKeysPage(Page):
    """Page with key modes. A subclass defines its active modes, its actions and how typing is handled."""

    @property
    def acts(self) -> Mapping[str, Callable[[], object]]:
        """The page's handlers by action ID."""
        return {}

    def wants(self, action: ActionSpec) -> bool:
        """Returns whether a mode action applies now. If not, its key keeps its global meaning."""
        return True

    def type_key(self, key: str, character: str | None) -> bool:
        """Handles a key that is not a mode action. Returning ``False`` passes it on to the global keymap."""
        return False

    def after_key(self) -> None:
        """Called after a key was handled, to redraw."""

    def consume_key(self, event: events.Key) -> bool:
        """Tries the keys of the active modes, then typing."""
        screen = self.ui
        keymap = screen.keymap
        if keymap.is_global(event.key):
            return False
        action = keymap.own.find(event.key, self.modes)
        if action is not None and self.wants(action):
            screen.run_action_spec(action)
        elif self.typing and event.key == "escape" and not keymap.is_bound_to("escape", "back"):
            screen.back()  # "back" may be bound to a printable key, so escape must still lead out
        else:
            leaves = self.typing and not is_typed(event.key) and keymap.is_bound_to(event.key, "back")
            if leaves or not self.type_key(event.key, event.character):
                return False
        self.after_key()
        return True

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        """Runs one of the page's own actions, triggered by a key, the palette or a click."""
        own = self.acts.get(name)
        if own is None:
            return super().act(name, arguments)
        own()
        return True

    def mode_footer(
        self,
        width: int,
        *,
        labels: Mapping[str, str] | None = None,
        without: frozenset[str] = frozenset(),
        leave: str = "back",
    ) -> Line:
        """Returns the footer with the keys of the active modes; see :func:`tui.actions.keys.footer.own_footer`."""
        screen = self.ui
        unwanted = {action.id for action in screen.keymap.own.of(self.modes) if not self.wants(action)}
        return mode_footer(
            screen.keymap,
            screen.context(),
            width,
            self.modes,
            typed=self.typing,
            labels=labels,
            without=without | unwanted,
            leave=leave,
        )
