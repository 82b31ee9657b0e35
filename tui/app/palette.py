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

from backends.model import Key, Kind, Snapshot
from backends.util.wording import plural
from tui.actions.keys.keymap import availability
from tui.actions.keys.names import display
from tui.actions.line.command import parse
from tui.actions.line.context import NAMED, LineContext, ParsedCommand
from tui.actions.spec import ActionContext, ActionSpec
from tui.text.clean import clean
from tui.views.details.objects import get, name_of, names
from tui.views.tables.registry import TABLES

if TYPE_CHECKING:
    from tui.app.app import DnetApp
    from tui.app.workspace import Workspace

#: Maximum objects per search: Textual takes 0.3 ms to score and lay out each.
_MAX_RESULTS = 30
#: Score of an action that matches only by its description: below every match of a title or name.
_DESCRIPTION_SCORE = 0.5 / _MAX_RESULTS


class PaletteProvider(Provider):
    """Supplies the command palette's entries: the available actions, and cluster objects such as services."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._context: ActionContext = self._workspace.context()
        """The current page and selected rows at the time the palette was opened. The chosen action applies to them."""

    @property
    def _workspace(self) -> Workspace:
        return cast("DnetApp", self.app).workspace

    @property
    def _current_context(self) -> ActionContext:
        return replace(self._context, snapshot=self._workspace.cluster.snapshot)

    def _run(self, action: ActionSpec) -> None:
        self._workspace.run_action_spec(action, self._current_context)

    def _actions(self) -> Iterator[ActionSpec]:
        workspace, context = self._workspace, self._current_context
        kind = context.target.kind if context.target else None
        own = workspace.keymap.mode_keys.of(workspace.page.modes)
        yield from (action for action in own if availability(action, context) is True)
        for action in workspace.keymap.actions_in(view=context.location.view, kind=kind, pane="list"):
            if action.group in ("List", "Panes") or action.id == "palette":
                continue
            if availability(action, context) is True:
                yield action

    async def discover(self) -> Hits:
        """Yields the available actions, which the palette lists before anything is typed."""
        for action in self._actions():
            yield DiscoveryHit(
                Content(_label(action, self._context)),
                partial(self._run, action),
                text=action.title,
                help=clean(action.help),
            )

    async def search(self, query: str) -> Hits:
        matcher = self.matcher(query)
        for action in self._actions():
            text = f"{action.title} {action.verb}".strip()
            described = all(word in action.help.lower() for word in query.lower().split())
            if (score := matcher.match(text) or described * _DESCRIPTION_SCORE) > 0:
                shown = Content(_label(action, self._context))
                yield Hit(score, shown, partial(self._run, action), help=clean(action.help))
        snapshot = self._workspace.cluster.snapshot
        for rank, (name, key) in enumerate(closest(query, names(snapshot, NAMED))):
            # Textual's matcher tries every placement of scattered letters, which takes seconds for a name with many
            # zeros.
            score = 0.9 * matcher.match(name) if query.lower() in name.lower() else 1 / (rank + 1)
            shown = Content(clean(f"{name}  {key.kind.value}{_on_node(snapshot, key)}"))
            yield Hit(score, shown, partial(self._open, key, name), help="Go to this object.")

    def _open(self, key: Key, name: str) -> None:
        workspace = self._workspace
        line_context = LineContext(
            workspace.keymap, workspace, workspace.cluster.snapshot, workspace.location, (key,), TABLES
        )
        command = parse("open", line_context)
        if isinstance(command, ParsedCommand):
            workspace.run_action_spec(command.action, command.context)
        else:
            workspace.show_message(command, bad=True)


def closest(query: str, named: Iterable[tuple[str, Key]]) -> list[tuple[str, Key]]:
    """Returns the (name, key) pairs whose name contains the letters of ``query`` in order.

    Exact substring matches come first, then shorter names. The number of results is limited.
    """
    query = query.lower()
    fits = re.compile("".join(f"[^{letter}]*+{letter}" for letter in map(re.escape, query))).match
    matches = [one for one in named if fits(one[0].lower())]
    return heapq.nsmallest(_MAX_RESULTS, matches, key=lambda one: (query not in one[0].lower(), len(one[0])))


def _on_node(snapshot: Snapshot, key: Key) -> str:
    """Returns a suffix such as `` on worker-1`` for an object that belongs to one node; otherwise an empty string.

    The suffix tells apart objects that have the same name on different nodes, such as volumes.
    """
    node_id = getattr(get(snapshot, key), "node_id", "") if key.kind is not Kind.NODE else ""
    return f" on {snapshot.node_name(node_id)}" if node_id else ""


def _label(action: ActionSpec, context: ActionContext) -> str:
    """Returns an action's palette entry: its title, its key binding, and the objects that it would act on."""
    key = display(action.keys[0]) if action.keys else f":{action.verb}" if action.verb else ""
    targets = context.targets if action.kinds else ()
    if not targets:
        return f"{action.title}  {key}"
    kind = targets[0].kind.value
    objects = plural(len(targets), kind) if targets[1:] else f"{kind} {name_of(context.snapshot, targets[0])}"
    return f"{action.title}  {key}  ({clean(objects)})"
