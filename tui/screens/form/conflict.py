"""Handles edit conflicts: someone else changed a Docker object while the user was editing it in a form.

The two edits are merged, or the user chooses between them in a dialog.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from backends.change.run.outcome import Outcome
from backends.util.redaction import redacted_text
from backends.util.wording import plural
from tui.forms.fields import all_fields
from tui.forms.merging import EditMerge, MergeRow, Side, merge
from tui.forms.model import Form
from tui.screens.dialog import Button, Dialog
from tui.screens.own_keys import OwnKeysUi
from tui.text.fit import cut_line, fit
from tui.text.names import shorten_name
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym
from tui.views.details.command import command_lines
from tui.views.details.sheet import hanging_rows
from tui.views.render import RenderContext

#: Maximum number of times that a form is resubmitted automatically after someone else changed the same object.
_MAX_REBASES = 3


def resolve(ui: OwnKeysUi, form: Form, outcome: Outcome, is_open: bool, send: Callable[[], None]) -> None:
    """Handles a form submission that failed because someone else changed the same object in the meantime.

    The other person's change is merged into the form, and the form is submitted again. If both people changed the same
    value, a dialog asks the user which value to keep.
    """
    merged = merge(form, outcome)
    if merged is None:
        ui.show_message(outcome.with_hint, bad=True)
        return

    def send_merged(choices: Mapping[int, Side]) -> None:
        form.rebase(merged.now, merged.values(choices))
        send()

    if not is_open:
        ui.show_message(f"{outcome.message} The form is kept as a draft; nothing was sent.", bad=True)
    elif all(row.default is Side.YOURS for row in merged.rows) and form.rebased < _MAX_REBASES:
        form.rebased += 1
        send_merged({})
    else:
        error = outcome.error.original if outcome.error is not None else ""
        ui.prompts.offer(ConflictDialog(ui, merged, error, send_merged))


class ConflictDialog(Dialog):
    """Dialog that resolves edit conflicts: fields that someone else changed while the user was editing them.

    The user must pick a value for each such field before the form can be submitted. The default button submits nothing
    and keeps the form as a draft.
    """

    status = "nothing has been sent"
    docked = False
    border_color = "warn"

    def __init__(
        self, ui: OwnKeysUi, merge: EditMerge, engine_error: str, send: Callable[[Mapping[int, Side]], None]
    ) -> None:
        self._ui, self._merge, self._engine_error, self._send = ui, merge, engine_error, send
        self._name, self._rows = merge.now.name, merge.rows
        self._choices: dict[int, Side] = {}
        self._row = 0
        self.fields = 1 if self._conflicts else 0
        self.at = 0

    @property
    def _conflicts(self) -> int:
        return sum(1 for row in self._rows if row.conflict)

    @property
    def _unresolved(self) -> int:
        return self._conflicts - len(self._choices)

    @property
    def typing(self) -> bool:
        return False

    def title(self) -> str:
        return f"{self._name} was changed while you were editing"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        read = self._merge.form.fetched.original
        rows: list[Line] = [
            BLANK,
            cut_line(line(("original    ", "muted"), f"version {read.version if read is not None else 0:,}"), cells),
            cut_line(line(("current     ", "muted"), f"version {self._merge.now.version:,}"), cells),
        ]
        if self._engine_error:
            rows.append(cut_line(line(("engine      ", "muted"), self._engine_error), cells))
        widths = _widths(cells)
        if self._conflicts:
            rows += [
                BLANK,
                _heading("Changed by both of you", "choose one for each", cells),
                _row(_HEADERS, widths, "faint"),
            ]
            for number, row in enumerate(self._rows[: self._conflicts]):
                rows += self._conflict(number, row, widths, cells)
                if number == self._row:
                    self.cursor = -1 if self.at else len(rows) - 1
        others = self._rows[self._conflicts :]
        if others:
            rows += [BLANK, _heading("Changed on one side only", "merged automatically", cells)]
            if not self._conflicts:
                rows.append(_row(_HEADERS, widths, "faint"))
            for row in others:
                side = row.default.value if row.default is not None else ""
                rows.append(line("  ", _row((*self._cells(row), side), widths, "")))
        text = self._merge.line(self._choices)
        if self._unresolved:
            note = f"{plural(self._unresolved, 'choice')} left"
        elif not text:
            note = "nothing to send: these values are already set"
        else:
            note = ""
        rows += [BLANK, _heading("Result", note if text else "", cells)]
        rows += [line("  ", row) for row in command_lines(text, cells - 2)] if text else [line("  ", (note, "muted"))]
        return rows

    def _conflict(self, number: int, row: MergeRow, widths: Sequence[int], cells: int) -> list[Line]:
        selected = self.at == 0 and number == self._row
        choice = self._choices.get(number)
        theirs, yours = self._key("theirs"), self._key("yours")
        undecided = f"?  {theirs} theirs  {yours} yours"
        undecided = undecided if widths[-1] > len(undecided) else f"? {theirs} or {yours}"
        decision = f"{sym('check')} {choice.value}" if choice is not None else undecided
        shown = _row((*self._cells(row), decision), widths, "strong bold" if selected else "")
        base = line((sym("cursor") if selected else " ", "accent"), " ", shown)
        lines = [tuple((t, f"{s} on_sel") for t, s in cut_line(base, cells)) if selected else base]
        for label, value in zip((f"{theirs} theirs", f"{yours} yours"), self._cells(row)[2:], strict=True):
            lines += hanging_rows((f"    {label:<10}", "muted"), value, cells, limit=3) if selected else []
        if row.renamed:
            text = f"both edits use {row.key}; press {self._key('both')} to keep both, yours as {row.renamed}"
            lines += hanging_rows(("    ", ""), text, cells, "muted")
        return lines

    def _cells(self, row: MergeRow) -> tuple[str, str, str, str]:
        field = all_fields(self._merge.form.spec).get(row.field)
        sides, prefix = (row.base, row.theirs, row.yours), f"{row.key}="
        label = field.label if field is not None else row.field
        name = row.key if row.field == "env" and row.key else f"{label} {row.key}".strip()
        read, theirs, yours = (
            ", ".join(redacted_text(text).removeprefix(prefix) or '""' for text in side) or "none" for side in sides
        )
        return name, read, theirs, yours

    def buttons(self) -> Sequence[Button]:
        resolved = self._unresolved == 0
        return (
            Button("Keep as draft", "cancel"),
            Button("Merge" if resolved else f"({plural(self._unresolved, 'choice')} left)", "go"),
        )

    def keys(self) -> Sequence[tuple[str, str]]:
        pairs = [pair for pair in self._ui.keymap.mode_keys.pairs(("conflict",)) if pair[0] != self._key("send")]
        return (*(pairs if self._conflicts else ()), (self._ui.keymap.key("back") or "esc", "back"))

    def press(self, key: str, character: str | None) -> bool:
        action = self._ui.keymap.mode_keys.find(key, ("conflict",))
        steps = action is not None and action.id in ("conflict.down", "conflict.up")
        # The form's send key opened this dialog; a double press must not send a merge that nobody has reviewed.
        unseen = action is not None and action.id == "conflict.send" and not self._conflicts
        if action is None or unseen or (steps and not (self._conflicts and self.at == 0)):
            return False
        self._ui.run_action_spec(action)
        return True

    def _key(self, name: str) -> str:
        return self._ui.keymap.mode_keys.shown(f"conflict.{name}")

    def act(self, name: str) -> bool:
        own = self.action_handlers.get(name)
        if own is not None:
            own()
        return own is not None

    @property
    def action_handlers(self) -> Mapping[str, Callable[[], object]]:
        return {
            "conflict.down": lambda: self._step(1),
            "conflict.up": lambda: self._step(-1),
            "conflict.theirs": lambda: self._choose(Side.THEIRS),
            "conflict.yours": lambda: self._choose(Side.YOURS),
            "conflict.both": lambda: self._choose(Side.BOTH),
            "conflict.all-theirs": lambda: self._choose_all(Side.THEIRS),
            "conflict.all-yours": lambda: self._choose_all(Side.YOURS),
            "conflict.send": lambda: self.on_button("go"),
        }

    def _step(self, by: int) -> None:
        if self._conflicts:
            self._row = (self._row + by) % self._conflicts

    def _choose_all(self, side: Side) -> None:
        self._choices = dict.fromkeys(range(self._conflicts), side)

    def _choose(self, side: Side) -> None:
        if self._conflicts and (side is not Side.BOTH or self._rows[self._row].renamed):
            self._choices[self._row] = side
            self._row = next((n for n in range(self._conflicts) if n not in self._choices), self._row)

    def on_button(self, act: str) -> None:
        if act == "go" and self._unresolved:
            keys = f"{self._key('theirs')} keeps theirs, {self._key('yours')} keeps yours"
            self._ui.hint(f"{plural(self._unresolved, 'choice')} left: {keys}")
            self.at = 0
            return
        self._ui.close_dialog(self)
        if act == "go":
            self._send(dict(self._choices))
        else:
            self._ui.hint("kept as a draft, nothing was sent")


_HEADERS = ("VALUE", "ORIGINAL", "THEIRS", "YOURS", "KEEP")


def _widths(cells: int) -> tuple[int, ...]:
    name = max(12, cells // 3)
    takes = 21 if cells >= 90 else 10
    rest = max(8, (cells - 4 - name - takes) // 3)
    return name, rest, rest, rest, takes


def _row(texts: Sequence[str], widths: Sequence[int], style: str) -> Line:
    out: list[Line] = []
    for number, (text, width) in enumerate(zip(texts, widths, strict=True)):
        own = style or ("" if number in (0, 4) else "muted")
        out.append(fit(((shorten_name(text, width - 1, texts[1:4]), own),), width))
    return line(*out) if style != "faint" else line("  ", *out)


def _heading(title: str, right: str, cells: int) -> Line:
    fill = max(2, cells - len(title) - len(right) - 4)
    return line((title, "strong bold"), (f" {sym('thin') * fill} ", "line"), (right, "muted"))
