"""Dialogs for connecting to nodes: choosing another method when SSH fails, trusting host keys, and showing progress."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Literal

from backends.util.wording import listing, plural
from tui.screens.confirm import ConfirmDialog
from tui.screens.dialog import Button
from tui.screens.prompt import Prompt
from tui.screens.protocol import PageUi
from tui.text.fit import cut_line
from tui.text.span import Line, line
from tui.views.details.machines.access import access_line, is_blocked
from tui.views.details.objects import is_connected
from tui.views.details.reaching import Choices, choice_rows, host_key_rows, missing_key_rows
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.model.access.questions import Question
    from backends.model.access.status import SshObstacle

#: Number of nodes whose progress is shown.
_MAX_ROWS = 3


class ReachDialog(ConfirmDialog):
    """Dialog that asks how to connect to the nodes that SSH cannot reach. One dialog covers all of those nodes.

    Confirming allows dnet-tui to start its relay service.
    """

    confirm_label, details_label = "use the relay", "details"

    def __init__(
        self, ui: PageUi, answer: Callable[[bool], None], choices: Choices, needed: Collection[str], *, optional: bool
    ) -> None:
        super().__init__(ui, answer, choices.confirmation or None)
        self._choices, self._needed, self._optional = choices, needed, optional
        self.status = "simulated" if ui.session.demo else "not started yet"
        self.instead: Literal["", "ssh", "helpers", "obsolete"] = ""
        """Why the dialog closed without being confirmed.

        ``"ssh"`` and ``"helpers"``: the user pressed that button. ``"obsolete"``: SSH is no longer failing on the
        needed nodes. Empty: the user cancelled.
        """
        self._rows: tuple[object, Sequence[Line]] = (None, ())

    def title(self) -> str:
        blocked = [node_id for node_id, obstacle in self._choices.obstacles.items() if obstacle is not None]
        name = self._ui.cluster.snapshot.node_name
        return f"SSH does not reach {name(blocked[0]) if len(blocked) == 1 else plural(len(blocked), 'node')}"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        size = (cells, None if self.shows_details else self.room)
        if self._rows[0] != size:
            self._rows = (size, choice_rows(self._choices, ctx, *size))
        return self._rows[1]

    def buttons(self) -> Sequence[Button]:
        _, connect = super().buttons()
        decline = Button("Skip these nodes" if self._optional else "Cancel", "cancel")
        ssh = Button("Use SSH", "ssh", "" if self.typing else "s")
        helpers = (Button("Helpers only", "helpers"),) if self._choices.offers_helpers_only else ()
        return (decline, *((connect,) if self._choices.servable else ()), ssh, *helpers)

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("tab", "next"), *((("c", "copy command"),) if self._choices.command and not self.typing else ()))

    def press(self, key: str, character: str | None) -> bool:
        if self.typing:
            return super().press(key, character)
        if key == "s":
            self.on_button("ssh")
        elif key == "c" and self._choices.command:
            self._ui.copy(self._choices.command, "the command")
        else:
            return False
        return True

    def on_button(self, act: str) -> None:
        if act in ("ssh", "helpers"):
            self.instead = "ssh" if act == "ssh" else "helpers"
        super().on_button(act)

    def is_relevant(self, ctx: RenderContext) -> bool:
        if any(is_blocked(node_id, ctx) for node_id in self._needed):
            return True
        self.instead = "obsolete"
        self._answer(False)
        return False


class MissingKey(ConfirmDialog):
    """Dialog that explains how to set up an SSH key, shown if the user chooses SSH but has no usable key.

    Confirming continues with password authentication instead.
    """

    status = "not connected"

    def __init__(self, ui: PageUi, answer: Callable[[bool], None], obstacles: Mapping[str, SshObstacle]) -> None:
        super().__init__(ui, answer)
        self._obstacles = obstacles

    def title(self) -> str:
        return "SSH needs a key"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return missing_key_rows(self._obstacles, ctx, cells)

    def buttons(self) -> Sequence[Button]:
        return (Button("Back", "cancel"), Button("Use a password", "go"))


class HostKeyList(ConfirmDialog):
    """Dialog that asks whether to trust the unknown SSH host keys of several nodes at once. Cancel is the default."""

    status, confirm_label = "not connected", "trust and connect"

    def __init__(self, ui: PageUi, answer: Callable[[bool], None], questions: Sequence[Question]) -> None:
        super().__init__(ui, answer)
        self._questions = questions

    def title(self) -> str:
        return f"Trust {plural(len(self._questions), 'unknown host key')}?"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return host_key_rows(self._questions, ctx, cells)

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("c", "copy fingerprints"),)

    def press(self, key: str, character: str | None) -> bool:
        if key == "c":
            self._ui.copy("".join(f"{question.what}\n" for question in self._questions), "the fingerprints")
        return key == "c"


class WaitingForNodes(Prompt):
    """Progress prompt shown while an action waits for connections to nodes.

    ``esc`` cancels the wait. All other keys go to the page behind the prompt.
    """

    takes_keys = False

    def __init__(self, ui: PageUi, node_ids: Sequence[str]) -> None:
        self._ui, self._node_ids = ui, node_ids
        self.cancelled = False

    def title(self) -> str:
        return f"Connecting to {listing(sorted(map(self._ui.cluster.snapshot.node_name, self._node_ids)), 2)}"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        nodes = [ctx.snapshot.nodes[node_id] for node_id in self._node_ids if node_id in ctx.snapshot.nodes]
        nodes.sort(key=lambda node: (is_connected(ctx.snapshot, node.id), node.name))
        return [cut_line(line(f"{node.name}  ", access_line(node, ctx)), cells) for node in nodes[:_MAX_ROWS]]

    def on_button(self, act: str) -> None:
        self.cancelled = True
