"""The ``:`` line: typed in the last row, completions and what ``enter`` would do above it."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from textual import events

from backends.errors import BackendError
from backends.model import Key, Kind, Snapshot
from tui.actions.line.paths import engine_here, paths
from tui.frame.line_edit import LineEdit
from tui.screens.command.rows import MOST, Shown, first_shown, pane_rows, typed_row
from tui.screens.protocol import ScreenUi
from tui.screens.rows_above import RowsAbove
from tui.text.bar import BarItem
from tui.text.fit import wrap
from tui.text.span import Line
from tui.widgets.bar import Bar

if TYPE_CHECKING:
    # Imported when the first line is typed: not everybody types one, and starting is not free.
    from tui.actions.line.command import LineContext
    from tui.actions.line.complete import Suggestion
    from tui.actions.line.history import CommandHistory


def taken(one: Suggestion) -> LineEdit:
    """The line once a candidate is taken."""
    return LineEdit(one.insert, one.cursor) if one.is_word else LineEdit.of(one.insert)


class CommandPane(RowsAbove):
    """The completions; hidden until ``:`` is pressed."""

    def __init__(self, *, id: str) -> None:
        super().__init__(id=id)
        self._edit: LineEdit | None = None
        self._found: tuple[Suggestion, ...] = ()
        self._begun = ""
        """The text that a key has put into the line."""
        self._at = 0
        self._chosen = False
        self._refused = ""
        self._sentence: tuple[str, bool] = ("", True)
        self._wrong = (-1, -1)
        self._form = False
        """Whether the line's verb has a form."""
        self._listed = Listed()
        self._row: tuple[tuple[Key, ...], Snapshot | None] = ((), None)
        """Rows that a line without a name is for, and the snapshot of when it was opened."""

    @property
    def is_open(self) -> bool:
        """Tells whether a line is being typed."""
        return self._edit is not None

    @property
    def text(self) -> str:
        """Text of the line."""
        return self._edit.text if self._edit else ""

    @property
    def candidates(self) -> Sequence[Suggestion]:
        """Candidates for completion."""
        return self._found

    @property
    def _past(self) -> CommandHistory:
        return self._screen.dnet.composer.history

    def open(self, text: str, *, refused: str = "") -> None:
        """Begins with ``text`` in the line; ``refused`` says why it was not done."""
        self._row = (self._screen.page.targets, self._screen.moment.snapshot)
        self._past.begin()
        self._listed = Listed()
        self._begun = text if text.endswith((" ", "--")) and not refused else ""
        self._set(LineEdit().insert_lines(text))
        self._undress()
        if refused:
            self._refused = refused
            self.again()

    def close(self) -> None:
        """Gives the last row back to the keys."""
        self._edit = None
        self.hide()

    # Keys

    def key(self, event: events.Key) -> bool:
        """Takes a key while open."""
        if self._edit is None:
            return False
        match event.key:
            case "escape" | "ctrl+c":
                self.close()
            case "backspace" if not self._edit.text:
                self.close()
            case "enter":
                self._enter()
            case "tab":
                self._take()
            case "ctrl+e" if self._form:
                self._open_form()
            case "down" | "ctrl+n":
                self._move(1)
            case "shift+tab":
                self._move(-1)
            case "up" if self._chosen and self._at > 0:
                self._move(-1)
            case "up" | "ctrl+p":
                self._history(-1)
            case key:
                changed = self._edit.key(key, event.character)
                if changed is not None:
                    self._set(changed)
        return True

    def paste(self, text: str) -> bool:
        """Takes pasted text while open."""
        if self._edit is None:
            return False
        from tui.actions.line.pasted_file import kept_compose

        self._set(self._edit.insert_lines(kept_compose(text) or text))
        self._undress()
        return True

    def _undress(self) -> None:
        """Drops prompts and output that were copied along with commands; several commands stand behind each other."""
        from tui.actions.line.docker_lines import separate

        edit = self._edit or LineEdit()
        found = separate(edit.text)
        if isinstance(found, str) or not found:
            return
        # Typing goes on behind a blank at the end.
        text = "\n".join(found) if "\n" in edit.text else edit.text[edit.text.find(found[0]) :]
        if text != edit.text:
            behind = len(edit.text) - edit.cursor
            self._set(LineEdit(text, len(text) - behind if text.endswith(edit.text[edit.cursor :]) else len(text)))

    def _move(self, by: int) -> None:
        if not self._found:
            self._history(by)
            return
        if self._past.walking and by > 0:
            self._history(by)
            return
        self._at = (self._at + by) % len(self._found) if self._chosen else (0 if by > 0 else len(self._found) - 1)
        self._chosen = True
        self.again()

    def _history(self, step: int) -> None:
        text = self._past.walk(step, self.text)
        if text is not None:
            self._set(LineEdit.of(text))

    def _take(self) -> None:
        if self._found and self._found[self._at].makes:
            self._make(self._found[self._at])
        elif self._found:
            self._set(taken(self._found[self._at]))

    def _make(self, wanted: Suggestion) -> None:
        """Opens the form of what is not there yet; the line comes back with its name, or as it was."""
        from tui.screens.form.create_and_return import create_network

        before, row = self._edit or LineEdit(), self._row
        head = wanted.insert[: wanted.cursor].rstrip()
        head, tail = head.removesuffix(wanted.makes), wanted.insert[wanted.cursor :]

        def made(name: str) -> None:
            self._resume(LineEdit(f"{head}{name} {tail}", len(head) + len(name) + 1), row)

        self.close()
        create_network(self._screen, wanted.makes, made, lambda: self._resume(before, row))

    def _resume(self, edit: LineEdit, row: tuple[tuple[Key, ...], Snapshot | None]) -> None:
        """Goes on with a line where it was left."""
        self.open("")
        self._row = row
        self._set(edit)

    def _enter(self) -> None:
        text = self.text
        if self._chosen and self._found:
            chosen = self._found[self._at]
            if chosen.makes:
                self._make(chosen)
                return
            if chosen.is_word or (chosen.insert.endswith(" ") and chosen.insert.strip() != text.strip()):
                # More belongs behind it: take it, and let that be typed.
                self._set(taken(chosen))
                return
            text = chosen.insert
        if not text.strip():
            self.close()
            return
        from tui.actions.line.command import parse

        command = parse(text, self._known())
        if isinstance(command, str):
            self._refused = command
            self.again()
            return
        from tui.actions.line.history import worth_keeping

        if worth_keeping(text):
            self._past.add(text)
        self.close()
        self._screen.run_action_spec(command.action, command.context)

    def _known(self) -> LineContext:
        from tui.actions.line.command import LineContext

        screen = self._screen
        return LineContext(
            keymap=screen.keymap,
            ui=screen,
            snapshot=self._listed.within(screen.cluster.snapshot),
            place=screen.place,
            targets=self._row[0],
            tables=screen.tables,
            contexts=[row.name for row in screen.dnet.composer.contexts()],
            environ=os.environ,
            paths=paths,
            here=engine_here(screen.cluster.engine.endpoint, screen.cluster.snapshot),
            opened=self._row[1],
        )

    def _relisted(self) -> None:
        """Completes the line once more when a kind has been listed, with the same candidate chosen."""
        if self._edit is None:
            return
        at, chosen, refused = self._at, self._chosen, self._refused
        self._set(self._edit)
        # Why the line was refused stays until it is another one.
        self._refused = refused
        self._at, self._chosen = (at, chosen) if at < len(self._found) else (0, False)
        self.again()

    def _open_form(self) -> None:
        from tui.actions.line.line_form import place_of_line

        text = self.text
        found = place_of_line(text, self._known())
        if isinstance(found, str):
            self._refused = found
            self.again()
            return
        self.close()
        self._screen.go(found)

    # Drawing

    def _set(self, edit: LineEdit) -> None:
        from tui.actions.line.change_lines import wrong_place
        from tui.actions.line.command import explain
        from tui.actions.line.complete import changing, complete
        from tui.actions.line.line_form import has_form

        self._edit = edit
        known = self._known()
        self._found = complete(edit.text, edit.cursor, known)
        change = changing(edit.text, edit.cursor, known)
        if change is not None and change.wanted is not None:
            self._listed.want(change.wanted, self._screen, self._relisted)
        self._form = change is not None and has_form(edit.text)
        self._at, self._chosen, self._refused = 0, False, ""
        self._sentence = explain(edit.text, known) if edit.text.strip() else ("", True)
        self._wrong = (-1, -1) if self._sentence[1] else wrong_place(edit.text, known)
        if edit.text == self._begun and not self._sentence[1] and not self._screen.readonly:
            # What a key has put there is not wrong, but to be completed.
            self._sentence, self._wrong = ("Complete the line; enter runs it.", False), (-1, -1)
        if self._found and self._wrong[1] >= len(edit.text[: edit.cursor].rstrip()):
            # A word being typed, or a flag that waits for its value, is not wrong yet.
            self._wrong = (-1, -1)
        self.again()

    def rows(self, cells: int) -> Sequence[tuple[Line, str]]:
        """Draws what ``enter`` would do, and the candidates."""
        width, height = self._screen.size
        shown = Shown(self.text, self._found, self._at, self._about(cells), self._wrong, self._form)
        return pane_rows(shown, cells, max(4, width - 6))[-max(1, height - 2) :]

    def _about(self, cells: int) -> list[tuple[str, str]]:
        room = max(20, cells - 4)
        if self._refused:
            return [(row, "err") for row in wrap(self._refused, room, limit=3)]
        sentence, runs = self._sentence
        if self._chosen and self._found:
            from tui.actions.line.command import explain

            one = self._found[self._at]
            if not one.is_word:
                sentence, runs = explain(one.insert.strip(), self._known())
        return [(row, "" if runs else "muted") for row in wrap(sentence, room, limit=2)] or [("", "")]

    def show_line(self, bar: Bar) -> None:
        """Draws the line itself into the last row."""
        edit = self._edit
        if edit is None:
            return
        width = self._screen.size.width
        _, at, after = edit.parts
        ghost = ""
        if self._found and not after and not at:
            insert = self._found[self._at].insert
            if insert.startswith(edit.text):
                ghost = insert[len(edit.text) :].rstrip()
        row = typed_row(edit, ghost, max(4, width - 6), self._wrong)
        note = "read-only " if self._screen.readonly else ""
        bar.show([BarItem(row)], [BarItem(((note, "muted"),), drop=1)] if note else [], base="on_fieldf")

    def on_click(self, event: events.Click) -> None:
        """A click takes a completion."""
        number = event.y - 1
        first = first_shown(Shown(self.text, self._found, self._at, ()))
        if 0 <= number < MOST and first + number < len(self._found):
            self._at = first + number
            self._take()


class Listed:
    """Objects whose names complete a line, beside those that the list on screen keeps fresh: each kind is listed
    once."""

    def __init__(self) -> None:
        self._found: dict[Kind, Mapping[str, Any]] = {}
        self._asked: set[Kind] = set()

    def within(self, snapshot: Snapshot) -> Snapshot:
        """The snapshot with them; a kind that it has itself is left alone."""
        more: dict[str, Any] = {
            f"{kind.value}s": found for kind, found in self._found.items() if kind not in snapshot.listed
        }
        return replace(snapshot, **more) if more else snapshot

    def want(self, kind: Kind, screen: ScreenUi, told: Callable[[], None]) -> None:
        """Lists a kind in the background, once; ``told`` is called when it has come."""
        if kind not in self._asked:
            self._asked.add(kind)
            screen.begin(self._know(kind, screen, told), f"{kind.value}s")

    async def _know(self, kind: Kind, screen: ScreenUi, told: Callable[[], None]) -> None:
        try:
            found: list[Any] = list(await screen.cluster.engine.list(kind))
        except BackendError:
            return  # a name can be typed all the same
        self._found[kind] = MappingProxyType({thing.key.id: thing for thing in found})
        told()
