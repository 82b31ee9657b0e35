"""Asks what a rolling maintenance is to do, and shows its progress."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from itertools import zip_longest

from backends.change.maintenance.rolling_state import MaintainState, MaintenanceProgress, NodeStep
from backends.change.run.bound import Prepared
from backends.model import Key
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.actions.changing import name_in_line
from tui.screens.change.transfer import TransferDialog
from tui.screens.change.waiting import WaitingUi
from tui.screens.dialog import Button
from tui.screens.name_picker import NamePicker
from tui.text.fit import cut_line, line_width, width, wrapped
from tui.text.line_edit import LineEdit
from tui.text.names import shorten_names
from tui.text.span import BLANK, Line, line, muted
from tui.text.symbols import state
from tui.views.details.objects import name_of
from tui.views.details.plan import section
from tui.views.details.sheet import grid
from tui.views.render import RenderContext

#: The flags and the description of each choice.
_REBOOTS = {
    "if required": (("--reboot-if-required",), "only where the system asks for it, after the command"),
    "always": (("--reboot",), "every node"),
    "never": ((), "only run the command"),
}
#: Lines of output that are kept.
_MAX_OUTPUT = 2000


class MaintainPrompt(NamePicker):
    """Its text is the command. Without ``keys``, it is for all nodes."""

    headings = ("REBOOT", "")
    hint = "command to run as root, or none"

    def __init__(self, ui: WaitingUi, keys: Sequence[Key]) -> None:
        super().__init__(ui, [*_REBOOTS], self._submit)
        self._keys, self._snapshot = tuple(keys), ui.cluster.snapshot

    def title(self) -> str:
        return f"Patch and reboot {listing([name_of(self._snapshot, key) for key in self._keys], 3) or 'all nodes'}"

    def note(self) -> str:
        return ""

    def row(self, name: str, ctx: RenderContext) -> Sequence[Line]:
        return (line(name), muted(_REBOOTS[name][1]))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("enter", "show the plan"), ("↓↑", "choose"))

    def _type(self, edit: LineEdit) -> None:
        self._edit = edit

    def _submit(self, reboot: str) -> None:
        run = ("--run", text) if (text := self._edit.text.strip()) else ()
        nodes = [name_in_line(self._snapshot, key) for key in self._keys] or ["--all"]
        command = command_line("dnet-tui maintain", *run, *_REBOOTS[reboot][0], *nodes)
        self._ui.change(command, targets=self._keys, typed=command)


class MaintenanceDialog(TransferDialog):
    """Shows each node's step above the command's output."""

    fills_screen, width = True, 140

    def __init__(self, ui: WaitingUi, prepared: Prepared) -> None:
        super().__init__(ui, prepared)
        first_state = prepared.compiled.state(MaintainState)
        assert first_state is not None
        self._state = first_state
        self._output = deque[tuple[str, str]](maxlen=_MAX_OUTPUT)
        self._message = ""
        self._back = 0
        """How many lines the output is scrolled up from its end."""

    def show_step(self, text: str) -> None:
        if isinstance(text, MaintenanceProgress):
            self._state = text.state
            if text.is_output:
                self._output.append((text.state.node.name, text.text))
                self._back += bool(self._back)
            else:
                self._message = "" if text.text in (text.state.step, text.state.node.result, "paused") else text.text
        super().show_step(self._step if isinstance(text, MaintenanceProgress) and text.is_output else text)

    def _node_rows(self, cells: int, room: int) -> list[Line]:
        queue, at, step = self._state.queue, self._state.at, self._state.step
        entries, has_ended = list[tuple[str, Line, str]](), self.result is not None
        for number, node in enumerate(queue):
            if node.result:
                entries.append((node.name, state("ready", "done"), node.result))
            elif number == at and step is not NodeStep.WAITING:
                cell = state("failed", "stopped") if has_ended else state("updating", step)
                entries.append((node.name, cell, f"while {step}" * has_ended))
            else:
                entries.append((node.name, muted("not started" if has_ended else "waiting"), ""))
        names = shorten_names((node.name for node in queue), cells // 3)
        taken = max(map(width, ("NODE", *names.values()))) + max(line_width(cell) for _, cell, _ in entries) + 4
        items = [
            [*zip_longest([line(names[name])], [cell], wrapped(note, cells - taken, "muted"), fillvalue=())]
            for name, cell, note in entries
        ]
        rows = [row for item in items for row in item]
        first = max(0, min(sum(map(len, items[:at])) - room // 2, len(rows) - room))
        return grid(("NODE", "STEP", ""), rows[first : first + room], cells)

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        if self.result is not None:
            top = [*super().body(ctx, cells)]
        else:
            is_waiting = self._state.step is NodeStep.WAITING
            pause = "paused" if is_waiting else f"pauses after {self._state.node.name}"
            status = state("paused", pause) if self.is_paused() else self._status
            top = [status, *(wrapped(self._message, cells, "muted", limit=2) + [()] * 2)[:2]]
        rows = [
            *top,
            *self._node_rows(
                cells, max(3, (self.room - len(top)) // 3 if self._state.command else self.room - len(top) - 1)
            ),
        ]
        if not self._state.command:
            return rows
        room = max(1, self.room - len(rows) - 2)
        self._back = max(0, min(self._back, len(self._output) - room))
        shown = [*self._output][: len(self._output) - self._back][-room:]
        nodes = listing([*dict.fromkeys(name for name, _ in shown)], 2)
        lines = [cut_line(line(text.expandtabs()), cells) for _, text in shown]
        return [*rows, *section("Output", nodes, cells), *lines, *[BLANK] * (room - len(lines))]

    def buttons(self) -> Sequence[Button]:
        if self.result is not None:
            return super().buttons()
        pause = Button("Resume" if self.is_paused() else "Pause after this node", "pause", "p")
        return (Button("Hide", "cancel"), pause, Button("Cancel", "undo", "^x"))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (*super().keys()[:1], *((("↓↑", "scroll the output"),) if self._output else ()))

    def press(self, key: str, character: str | None) -> bool:
        if self._output and (lines := {"up": 1, "down": -1, "pageup": 10, "pagedown": -10}.get(key)):
            self._back += lines
        elif key == "p" and self.result is None:
            self.on_button("pause")
        else:
            return super().press(key, character)
        return True

    def on_button(self, act: str) -> None:
        if act != "pause":
            super().on_button(act)
            if act == "cancel" and self.is_paused() and self.result is None:
                self._ui.show_message("The maintenance is paused; :maintenance resumes or cancels it.")
        else:
            self._is_paused = not self._is_paused
            self._pass_on_requests()
