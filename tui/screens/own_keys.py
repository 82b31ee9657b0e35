"""A page that takes keys before all others: declared in ``tui.actions`` with a mode, done here by their ids."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from textual import events

from tui.actions.keys.footer import mode_footer
from tui.actions.keys.modes import is_typed
from tui.actions.spec import ActionSpec
from tui.screens.page import Page
from tui.text.span import Line


class OwnKeysPage(Page):
    """Page with modes: a subclass names those it is in, what each action does, and what typing does."""

    @property
    def acts(self) -> Mapping[str, Callable[[], object]]:
        """Functions of the page, by the ids of their actions."""
        return {}

    def wants(self, action: ActionSpec) -> bool:
        """Tells whether an action of its modes applies now; else its key is what it is everywhere."""
        return True

    def type_key(self, key: str, character: str | None) -> bool:
        """A key that is no action of its modes; ``False`` leaves it to those that hold everywhere."""
        return False

    def after_key(self) -> None:
        """A key was taken: draws what may differ."""

    def consume_key(self, event: events.Key) -> bool:
        """The keys of its modes, then typing."""
        screen = self.ui
        keymap = screen.keymap
        if keymap.is_global(event.key):
            return False
        action = keymap.own.find(event.key, self.modes)
        if action is not None and self.wants(action):
            screen.run_action_spec(action)
        elif self.typing and event.key == "escape" and not keymap.is_bound_to("escape", "back"):
            screen.back()  # the way back may be on a character now, and nobody is to be kept in here
        else:
            leaves = self.typing and not is_typed(event.key) and keymap.is_bound_to(event.key, "back")
            if leaves or not self.type_key(event.key, event.character):
                return False
        self.after_key()
        return True

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        """Its own actions, by key, from the palette or by a click."""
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
        """The last row: the keys of its modes; see :func:`tui.actions.keys.footer.own_footer`."""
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
