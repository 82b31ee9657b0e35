"""Dialog for choosing the replica in which to open a shell."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from backends.model import Key, Kind, Snapshot
from backends.model.api import ExecRequest
from tui.actions.exec_targets import ExecTarget, exec_targets, skipped_replicas
from tui.screens.dialog import Button, Dialog
from tui.screens.picker_rows import equivalent_command_rows, picker_rows
from tui.screens.protocol import PageUi
from tui.text.ago import plural
from tui.text.fit import wrap
from tui.text.span import BLANK, Line
from tui.views.details.objects import name_of
from tui.views.render import RenderContext

#: Maximum number of unreachable replicas listed with a reason.
_MAX_SKIPPED = 3


class ShellUi(PageUi, Protocol):
    def run_shell(self, key: Key, request: ExecRequest) -> None: ...


class ReplicaPicker(Dialog):
    """Dialog for choosing the replica in which to open a shell. Lists each one's slot, state, node and address."""

    docked, fills_screen = False, True
    confirm_act = "open"

    def __init__(self, ui: ShellUi, key: Key, choice: Sequence[ExecTarget], request: ExecRequest) -> None:
        self._ui, self._key, self._choice, self._request = ui, key, tuple(choice), request
        self._row = 0
        """Index of the selected replica; -1 after that replica disappears, until the user selects another."""
        self._missing_message = ""
        """Message shown while no replica is selected."""
        self._missing: ExecTarget | None = None
        """The replica that was selected when it disappeared from the list. It is selected again if it reappears."""
        self._seen: Snapshot | None = None
        self._why = ""
        """Why there is no replica to choose."""

    def title(self) -> str:
        name = name_of(self._ui.cluster.snapshot, self._key)
        return f"Shell into {name}" if self._request.tools is None else f"Debug shell in the network of {name}"

    def note(self) -> str:
        count = len(self._choice)
        return f"{plural(count, 'replica')} running" if count else ""

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        self._update_choices(ctx)
        if not self._choice:
            return [BLANK, ((f"{self._why}.", "muted"),)]
        rows = picker_rows(self._choice, self._row, ctx, cells)
        self.cursor = self._row + 2 if self._row > 0 else 0
        skipped = skipped_replicas(ctx.snapshot, self._key, self._choice, can_connect=ctx.ssh_enabled)
        more = [((text, "muted"),) for why in skipped[:_MAX_SKIPPED] for text in wrap(why, cells, limit=2)]
        if self._row < 0:
            return [BLANK, *rows, *more, BLANK, ((self._missing_message, "warn"),)]
        if self._request.tools is not None:
            return [BLANK, *rows, *more]
        return [BLANK, *rows, *more, BLANK, *equivalent_command_rows(self._choice[self._row], ctx, cells)]

    def _update_choices(self, ctx: RenderContext) -> None:
        """Reloads the list of replicas from the snapshot, keeping the same replica selected."""
        if ctx.snapshot is self._seen:
            return
        self._seen = ctx.snapshot
        targets = exec_targets(ctx.snapshot, self._key, can_connect=ctx.ssh_enabled)
        before = self._choice[self._row] if self._choice and self._row >= 0 else self._missing
        self._choice = () if isinstance(targets, str) else targets
        if before is not None:
            self._select(lambda replica: replica.is_same(before), f"{before.name} no longer exists; choose another.")
            self._missing = before if self._row < 0 else None
        self._why = targets if isinstance(targets, str) else ""

    def _select(self, matches: Callable[[ExecTarget], bool], missing_message: str) -> None:
        self._missing = None
        self._row = next((i for i, replica in enumerate(self._choice) if matches(replica)), -1)
        self._missing_message = missing_message if self._row < 0 else ""

    def buttons(self) -> Sequence[Button]:
        return (Button("Open shell", "open", self.first_key), Button("Cancel", "cancel"))

    def keys(self) -> Sequence[tuple[str, str]]:
        on_all = (("X", "run on all"),) if self._request.tools is None else ()
        return (("↓↑", "select"), *on_all)

    def press(self, key: str, character: str | None) -> bool:
        """Handles a key in the replica picker; returns whether it was used.

        Up and down move the cursor, and a digit selects the replica with that number.
        """
        if not self._choice:
            return False
        if key in ("down", "j", "up", "k"):
            step = 1 if key in ("down", "j") else -1
            self._row = (max(self._row, -1 if step > 0 else 0) + step) % len(self._choice)
        elif key in ("home", "g", "end", "G"):
            self._row = 0 if key in ("home", "g") else len(self._choice) - 1
        elif key == "X" and self._request.tools is None:
            self._ui.close_dialog(self)
            self._ui.edit_command(f"all {name_of(self._ui.cluster.snapshot, self._key)} -- ")
        elif character and character.isdigit():
            self._select(
                lambda replica: str(replica.slot) == character, f"There is no replica {character}; choose another."
            )
        else:
            return False
        return True

    def on_button(self, act: str) -> None:
        if act == "open" and (not self._choice or self._row < 0):
            return
        self._ui.close_dialog(self)
        if act == "open":
            self._ui.run_shell(self._choice[self._row].key, self._request)

    def is_relevant(self, ctx: RenderContext) -> bool:
        return self._key.kind is not Kind.SERVICE or self._key.id in ctx.snapshot.services
