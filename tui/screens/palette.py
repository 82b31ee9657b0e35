"""Provider for Textual's command palette: actions, and the swarm's objects by name."""

from __future__ import annotations

import heapq
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from textual.command import DiscoveryHit, Hit, Hits, Provider
from textual.content import Content

from backends.model import Key
from tui.actions.keys.keymap import availability
from tui.actions.keys.names import display
from tui.actions.line.command import NAMED, LineContext, ParsedCommand, parse
from tui.actions.objects import names
from tui.actions.spec import ActionContext, ActionSpec
from tui.screens.protocol import ScreenUi
from tui.text.clean import clean

if TYPE_CHECKING:
    from tui.app import DnetApp

#: Maximum objects per search: Textual takes 0.3 ms to score and lay out each.
_MAX_RESULTS = 30


class PaletteProvider(Provider):
    """Offers the actions that apply in the current view, and all named objects."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._context = self._main.context()
        """Action context from when the palette was opened, including the selected row."""

    @property
    def _main(self) -> ScreenUi:
        return cast("DnetApp", self.app).main

    @property
    def _current_context(self) -> ActionContext:
        return replace(self._context, snapshot=self._main.cluster.snapshot)

    def _run(self, action: ActionSpec) -> None:
        self._main.run_action_spec(action, self._current_context)

    def _actions(self) -> Iterator[ActionSpec]:
        main, context = self._main, self._current_context
        kind = context.target.kind if context.target else None
        own = main.keymap.own.of(main.page.modes)
        yield from (action for action in own if availability(action, context) is True)
        for action in main.keymap.actions_in(view=context.location.view, kind=kind, pane="list"):
            if action.group in ("List", "Panes") or action.id == "palette":
                continue
            if availability(action, context) is True:
                yield action

    async def discover(self) -> Hits:
        """All actions, before anything is typed."""
        for action in self._actions():
            yield DiscoveryHit(
                Content(_label(action)),
                partial(self._run, action),
                text=action.title,
                help=clean(action.help),
            )

    async def search(self, query: str) -> Hits:
        """Finds the entries that match the letters typed."""
        matcher = self.matcher(query)
        for action in self._actions():
            text = f"{action.title} {action.verb}".strip()
            if (score := matcher.match(text)) > 0:
                yield Hit(score, Content(_label(action)), partial(self._run, action), help=clean(action.help))
        for rank, (name, key) in enumerate(closest(query, names(self._main.cluster.snapshot, NAMED))):
            # Textual's matcher tries every placement of scattered letters, which takes seconds for a name with many
            # zeros.
            score = 0.9 * matcher.match(name) if query.lower() in name.lower() else 1 / (rank + 1)
            shown = Content(f"{clean(name)}  {key.kind.value}")
            yield Hit(score, shown, partial(self._open, key, name), help="Goes to it.")

    def _open(self, key: Key, name: str) -> None:
        main = self._main
        line_context = LineContext(main.keymap, main, main.cluster.snapshot, main.location, (key,), main.tables)
        command = parse("open", line_context)
        if isinstance(command, ParsedCommand):
            main.run_action_spec(command.action, command.context)
        else:
            main.show_message(command, bad=True)


def closest(query: str, named: Iterable[tuple[str, Key]]) -> list[tuple[str, Key]]:
    """Returns the best names that contain ``query`` as a subsequence: substring matches first, then the shortest."""
    query = query.lower()
    fits = re.compile("".join(f"[^{letter}]*+{letter}" for letter in map(re.escape, query))).match
    matches = [one for one in named if fits(one[0].lower())]
    return heapq.nsmallest(_MAX_RESULTS, matches, key=lambda one: (query not in one[0].lower(), len(one[0])))


def _label(action: ActionSpec) -> str:
    key = display(action.keys[0]) if action.keys else f":{action.verb}" if action.verb else ""
    return f"{action.title}  {key}"
