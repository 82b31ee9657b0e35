"""Dialog for selecting the replicas whose logs are shown."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

from backends.model import Snapshot
from tui.screens.dialog import Dialog
from tui.screens.picker_rows import cursor_table
from tui.screens.protocol import PageUi
from tui.text.span import Line
from tui.text.symbols import state, sym
from tui.views.details.task import task_state_line
from tui.views.logs.render import label as label_of
from tui.views.render import RenderContext
from tui.widgets.log import LogView


class ReplicaLog(Protocol):
    """A page that shows the merged logs of several replicas. Declares only what ``LogSourcesDialog`` uses."""

    view: LogView

    @property
    def display(self) -> bool: ...

    @property
    def replicas(self) -> Mapping[str, str]: ...

    @property
    def selected_replicas(self) -> frozenset[str]: ...

    def select_replicas(self, names: frozenset[str]) -> None: ...


class LogSourcesDialog(Dialog):
    """Dialog beside the log in which the user selects the replicas whose lines are shown.

    The selection applies immediately; if it is empty, all replicas are shown.
    """

    cursor = 1

    def __init__(self, ui: PageUi, page: ReplicaLog) -> None:
        self._ui, self._page = ui, page
        self._names = list(page.replicas)
        """Replica names in stable order; new ones are appended."""

    def title(self) -> str:
        return "Replicas"

    def note(self) -> str:
        return f"{len(self._page.selected_replicas) or len(self._names)} of {len(self._names)} shown"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        replicas, snapshot = self._page.replicas, ctx.snapshot
        self._names += [name for name in replicas if name not in self._names]
        rows: list[Sequence[Line | str]] = []
        for name in self._names:
            source = replicas.get(name, "")
            task, container = snapshot.tasks.get(source), snapshot.containers.get(source)
            status = task_state_line(task, ctx) if task else state(container.state) if container else ()
            shown = sym("marked") if name in self._page.selected_replicas else " "
            style = self._page.view.look.sources.get(source, ("", ""))[1]
            label = label_of(snapshot, source)[0] if source else name
            rows.append((((shown, "accent"),), ((label, style),), _node_of(snapshot, source), status))
        return cursor_table(("", "REPLICA", "NODE", "STATE"), rows, self.cursor - 1, cells)

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("space", "mark"), ("n", "mark by node"), ("a", "all"), ("esc", "close"))

    def intercept_key(self, key: str, character: str | None) -> bool:
        if key == "enter":
            self._ui.close_dialog(self)
        return key == "enter"

    def press(self, key: str, character: str | None) -> bool:
        page, names = self._page, self._names
        if not names:
            return False  # nothing runs yet
        name = names[self.cursor - 1]
        match key:
            case "down" | "j" | "up" | "k":
                self.cursor = max(1, min(self.cursor + (1 if key in ("down", "j") else -1), len(names)))
            case "home" | "g" | "end" | "G":
                self.cursor = 1 if key in ("home", "g") else len(names)
            case "space":
                page.select_replicas(page.selected_replicas ^ {name})
                self.cursor = min(self.cursor + 1, len(names))
            case "n":
                snapshot, replicas = self._ui.cluster.snapshot, page.replicas
                node = _node_of(snapshot, replicas.get(name, ""))
                same = frozenset(other for other in names if _node_of(snapshot, replicas.get(other, "")) == node)
                page.select_replicas(
                    page.selected_replicas - same if same <= page.selected_replicas else page.selected_replicas | same
                )
            case "a":
                page.select_replicas(frozenset())
            case _:
                return False
        return True

    def on_button(self, act: str) -> None:
        self._ui.close_dialog(self)

    def is_relevant(self, ctx: RenderContext) -> bool:
        return self._page.display


def _node_of(snapshot: Snapshot, source: str) -> str:
    replica = snapshot.tasks.get(source) or snapshot.containers.get(source)
    return snapshot.node_name(replica.node_id) if replica is not None else ""
