"""The ``:`` command line in the footer, with completions and a preview above it."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Protocol

from textual import events

from backends.model import Key, Kind, Snapshot
from backends.model.own_configs import is_own_config
from backends.model.relay import is_own
from backends.util.errors import BackendError
from tui.actions.line.paths import is_local_engine, paths
from tui.app.command.rows import MAX_COMPLETIONS, CommandLineState, first_shown, pane_rows, typed_row
from tui.screens.footer_popup import FooterPopup
from tui.text.bar import BarItem
from tui.text.fit import wrap
from tui.text.line_edit import LineEdit, next_suggestion
from tui.text.span import Line
from tui.views.details.objects import NODE_LOCAL, MaybeElsewhere, is_connected, unreached_nodes
from tui.views.tables.registry import TABLES
from tui.widgets.bar import Bar

if TYPE_CHECKING:
    # Imported when the first command is typed, to keep startup fast.
    from tui.actions.line.context import LineContext, ParsedCommand, Suggestion
    from tui.actions.line.history import CommandHistory
    from tui.actions.spec import ActionContext, ActionSpec, Ui
    from tui.screens.dialog import OverlayUi
    from tui.screens.form.create_and_return import ReturnUi
    from tui.screens.page import Page
    from tui.widgets.frame.session import SessionFactory

    class CommandUi(Ui, OverlayUi, ReturnUi, Protocol):
        """The parts of ``Workspace`` that the ``:`` command line uses."""

        settings: SessionFactory

        @property
        def page(self) -> Page: ...

        def run_action_spec(self, action: ActionSpec, context: ActionContext) -> None: ...


#: Seconds to wait for newly connected nodes to list their containers, volumes and other local objects.
_LISTING_TIMEOUT = 5.0
_SEARCH_HINT = " Press enter to connect and search."


def line_after_accept(suggestion: Suggestion) -> LineEdit:
    """Returns the command line's text and cursor position after a completion is accepted."""
    return LineEdit(suggestion.insert, suggestion.cursor) if suggestion.is_word else LineEdit.of(suggestion.insert)


class CommandPane(FooterPopup):
    """Handles input for the ``:`` command line, and shows its completions and preview above the footer."""

    _ui: CommandUi

    def __init__(self, ui: CommandUi) -> None:
        super().__init__(ui)
        self._edit: LineEdit | None = None
        self.candidates: tuple[Suggestion, ...] = ()
        self._prefill = ""
        """The incomplete command with which the command line was opened, if any. It is not reported as an error while
        unchanged.
        """
        self._at = 0
        self._has_selection = False
        self._refused = ""
        self._placeholders: tuple[str, ...] = ()
        self._blank: tuple[LineEdit, str] | None = None
        """The line just after a placeholder was removed from it, and that placeholder."""
        self._preview: tuple[str, bool] = ("", True)
        self._error_span = (-1, -1)
        self._has_form = False
        """Whether the typed Docker command can be opened as a form."""
        self._listed = CompletionCache()
        self._row: tuple[tuple[Key, ...], Snapshot | None] = ((), None)
        """The selected objects and the cluster snapshot at the time the command line was opened. A command that names
        no object applies to these objects.
        """

    @property
    def is_open(self) -> bool:
        return self._edit is not None

    @property
    def text(self) -> str:
        return self._edit.text if self._edit else ""

    @property
    def _command_history(self) -> CommandHistory:
        return self._ui.settings.history

    def open(self, text: str, *, refused: str = "", placeholders: tuple[str, ...] = ()) -> None:
        """Opens the command line with ``text``. ``refused`` is the error to show if that text was rejected earlier."""
        self._row = (self._ui.page.targets, self._ui.ctx.snapshot)
        self._command_history.reset()
        self._listed = CompletionCache()
        self._prefill = text if text.endswith((" ", "--")) and not refused else ""
        self._set(LineEdit().insert_lines(text))
        self._strip_prompts()
        if refused:
            self._refused = refused
            self.redraw()
        self._placeholders, self._blank = placeholders, None
        self._ask_for_value()

    def _ask_for_value(self) -> bool:
        """Puts the cursor in the place of the next placeholder. Returns ``False`` once all have a value."""
        text, words = self.text, "|".join(map(re.escape, self._placeholders))
        if self._blank is None or self._blank[0].text.split() != text.split():
            if not words or not (match := re.search(rf"(?<![\w${{])(?:{words})(?![\w=])", text)):
                return False
            self._blank = LineEdit(text[: match.start()] + text[match.end() :], match.start()), match[0]
        self._set(self._blank[0])
        self._refused = f"Type the missing {self._blank[1]} at the cursor."
        self.redraw()
        return True

    def close(self) -> None:
        self._edit = None
        self.hide()

    # Keys

    def key(self, event: events.Key) -> bool:
        """Handles a key press. Returns ``False`` if the command line is not open."""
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
                self._accept()
            case "ctrl+e" if self._has_form:
                self._open_form()
            case "down" | "ctrl+n":
                self._move(1)
            case "shift+tab":
                self._move(-1)
            case "up" if self._has_selection and self._at > 0:
                self._move(-1)
            case "up" | "ctrl+p":
                self._history(-1)
            case key:
                changed = self._edit.key(key, event.character)
                if changed is not None:
                    self._set(changed)
        return True

    def paste(self, text: str) -> bool:
        """Inserts pasted text. Returns ``False`` if the command line is not open."""
        if self._edit is None:
            return False
        from tui.actions.line.pasted_file import save_pasted_compose

        self._set(self._edit.insert_lines(save_pasted_compose(text) or text))
        self._strip_prompts()
        return True

    def _strip_prompts(self) -> None:
        """Cleans up a pasted shell session: removes shell prompts and command output, leaving one command per line."""
        from tui.actions.line.docker_lines import separate

        edit = self._edit or LineEdit()
        commands = separate(edit.text)
        if isinstance(commands, str) or not commands:
            return
        # Keep a trailing space, so that typing can continue after it.
        text = "\n".join(commands) if "\n" in edit.text else edit.text[edit.text.find(commands[0]) :]
        if text != edit.text:
            behind = len(edit.text) - edit.cursor
            self._set(LineEdit(text, len(text) - behind if text.endswith(edit.text[edit.cursor :]) else len(text)))

    def _move(self, by: int) -> None:
        if not self.candidates or (self._command_history.browsing and by > 0):
            self._history(by)
            return
        self._at = next_suggestion(self._at if self._has_selection else -1, by, len(self.candidates))
        self._has_selection = True
        self.redraw()

    def _history(self, step: int) -> None:
        text = self._command_history.walk(step, self.text)
        if text is not None:
            self._set(LineEdit.of(text))

    def _accept(self) -> None:
        if self.candidates and self.candidates[self._at].creates:
            self._create(self.candidates[self._at])
        elif self.candidates:
            self._set(line_after_accept(self.candidates[self._at]))

    def _create(self, suggestion: Suggestion) -> None:
        """Opens the form for creating a network, after the user picked a "create …" completion.

        The command line reopens afterwards. It then contains the new network's name, unless the form was cancelled.
        """
        from tui.screens.form.create_and_return import create_missing

        before, row = self._edit or LineEdit(), self._row
        head = suggestion.insert[: suggestion.cursor].rstrip()
        head, tail = head.removesuffix(suggestion.creates), suggestion.insert[suggestion.cursor :]

        def created(name: str) -> None:
            self._resume(LineEdit(f"{head}{name} {tail}", len(head) + len(name) + 1), row)

        self.close()
        create_missing(self._ui, Kind.NETWORK, suggestion.creates, created, lambda: self._resume(before, row))

    def _resume(self, edit: LineEdit, row: tuple[tuple[Key, ...], Snapshot | None]) -> None:
        self.open("")
        self._row = row
        self._set(edit)

    def _enter(self) -> None:
        text = self.text
        if self._has_selection and self.candidates:
            chosen = self.candidates[self._at]
            if chosen.creates:
                self._create(chosen)
                return
            if chosen.is_word or (chosen.insert.endswith(" ") and chosen.insert.strip() != text.strip()):
                # The command is incomplete: accept the suggestion and let the user type the rest.
                self._set(line_after_accept(chosen))
                return
            text = chosen.insert
        elif self._is_abbreviated():
            chosen = self.candidates[self._at]
            if self._runnable(chosen) is None:
                self._accept()
                return
            text = chosen.insert.strip()
        if not text.strip():
            self.close()
            return
        if self._ask_for_value():
            return
        from tui.actions.line.command import parse

        command = parse(text, self._line_context())
        if not isinstance(command, str):
            self.close()
            self._run(text, command)
            return
        # If the name looks like a typo, suggest the correction first. A second enter searches the other nodes.
        again = command + _SEARCH_HINT
        if isinstance(command, MaybeElsewhere) and (not command.mistyped or self._refused == again):
            self.close()
            self._ui.start_task(self._search(text, command), "search")
        else:
            self._refused = again if isinstance(command, MaybeElsewhere) else command
            self.redraw()

    def _run(self, text: str, command: ParsedCommand) -> None:
        from tui.actions.line.history import is_safe_to_store

        if command.full_line and command.action.changes:
            # Some changes apply without a confirmation, so the user must see the full name first.
            self.open(command.full_line)
            return
        if is_safe_to_store(text, self._ui.cluster.snapshot.services.values()):
            self._command_history.add(text)
        self._ui.run_action_spec(command.action, command.context)

    async def _search(self, text: str, not_found: str) -> None:
        """Connects to the remaining nodes, then retries a command that failed because it names an unknown object.

        The object may be on one of those nodes. ``text`` is the command. ``not_found`` is the error to show if the user
        cancels.
        """
        from backends.state.waiting import wait_until
        from tui.actions.line.command import parse

        ui, line_context = self._ui, self._line_context()
        cluster, node_ids = ui.cluster, unreached_nodes(ui.cluster.snapshot)

        def is_listed() -> bool:
            snapshot = cluster.snapshot
            reached = (node_id for node_id in node_ids if is_connected(snapshot, node_id))
            return all((kind, node_id) in snapshot.listed_on for node_id in reached for kind in NODE_LOCAL)

        ui.prompts.set_origin()
        ui.subscriptions.searched = NODE_LOCAL
        ui.subscriptions.watch_soon()
        try:
            with contextlib.suppress(BackendError):  # the object may still be on a node that did connect
                if not await ui.prompts.reach(node_ids, patient=False, to="look for that name on the other nodes"):
                    ui.prompts.reopen(text, not_found)
                    return
            await wait_until(cluster, is_listed, _LISTING_TIMEOUT)
        finally:
            ui.subscriptions.searched = frozenset()
            ui.subscriptions.watch_soon()
        command = parse(text, replace(line_context, snapshot=cluster.snapshot))
        if isinstance(command, str):
            ui.prompts.reopen(text, command)
        elif ui.prompts.is_free:
            self._run(text, command)
        else:
            ui.show_message(f"not run, because you left the page or started typing: {text}", bad=True)

    def _is_abbreviated(self) -> bool:
        """Returns whether the typed text is an unfinished command name, such as ``ne`` for ``networks``."""
        from tui.actions.line.context import verbs

        word, keymap = self.text, self._ui.keymap
        if self._preview[1] or not self.candidates or word.split() != [word]:
            return False
        word = word.removeprefix(":").lower()
        return bool(word) and word not in verbs(keymap) and word not in keymap.aliases

    def _runnable(self, suggestion: Suggestion) -> ParsedCommand | None:
        """Parses a completion so that Enter can run it at once. Returns ``None`` if it is not a valid command.

        Also returns ``None`` for a command that changes the cluster, so that such a command never runs straight from a
        completion.
        """
        from tui.actions.line.command import parse

        command = parse(suggestion.insert, self._line_context())
        return None if isinstance(command, str) or command.action.changes else command

    def _line_context(self) -> LineContext:
        from tui.actions.line.context import LineContext

        ui = self._ui
        return LineContext(
            keymap=ui.keymap,
            ui=ui,
            snapshot=self._listed.merged_into(ui.cluster.snapshot),
            location=ui.location,
            targets=self._row[0],
            tables=TABLES,
            contexts=[row.name for row in ui.settings.contexts()],
            environ=os.environ,
            paths=paths,
            engine_is_local=is_local_engine(ui.cluster.engine.endpoint, ui.cluster.snapshot),
            opened=self._row[1],
            unaddressed=ui.session.unaddressed,
        )

    def _relisted(self) -> None:
        """Recomputes the completions after more objects have loaded, keeping the selection."""
        if self._edit is None:
            return
        at, chosen, refused = self._at, self._has_selection, self._refused
        self._set(self._edit)
        # The rejection reason stays until the line is edited.
        self._refused = refused
        self._at, self._has_selection = (at, chosen) if at < len(self.candidates) else (0, False)
        self.redraw()

    def _open_form(self) -> None:
        from tui.forms.line_form import form_location_of

        text = self.text
        target = form_location_of(text, self._line_context())
        if isinstance(target, str):
            self._refused = target
            self.redraw()
            return
        self.close()
        self._ui.go(target)

    # Drawing

    def _set(self, edit: LineEdit) -> None:
        from tui.actions.line.change_lines import error_span
        from tui.actions.line.command import explain
        from tui.actions.line.complete import complete, complete_change_line
        from tui.forms.line_form import has_form

        self._edit = edit
        line_context = self._line_context()
        self.candidates = complete(edit.text, edit.cursor, line_context)
        change = complete_change_line(edit.text, edit.cursor, line_context)
        if change is not None and change.missing_kind is not None:
            self._listed.request(change.missing_kind, self._ui, self._relisted)
        self._has_form = change is not None and has_form(edit.text)
        self._at, self._has_selection, self._refused = 0, False, ""
        self._preview = explain(edit.text, line_context) if edit.text.strip() else ("", True)
        self._error_span = (-1, -1) if self._preview[1] else error_span(edit.text, line_context)
        if edit.text == self._prefill and not self._preview[1] and not self._ui.readonly:
            # Prefilled text is incomplete, not invalid.
            self._preview, self._error_span = ("Complete the command, then press enter.", False), (-1, -1)
        if self.candidates and self._error_span[1] >= len(edit.text[: edit.cursor].rstrip()):
            # A word being typed, or a flag awaiting its value, is not an error yet.
            self._error_span = (-1, -1)
        self.redraw()

    def rows(self, cells: int) -> Sequence[tuple[Line, str]]:
        """Renders the completions, command preview and key hints shown above the ``:`` prompt.

        Returns a (line, background style) pair for each row. ``cells`` is the width in terminal cells.
        """
        width, height = self._ui.size
        cursor = self._edit.cursor if self._edit is not None else None
        shown = CommandLineState(
            self.text, self.candidates, self._at, self._preview_rows(cells), self._error_span, self._has_form, cursor
        )
        return pane_rows(shown, cells, max(4, width - 6))[-max(1, height - 2) :]

    def _preview_rows(self, cells: int) -> list[tuple[str, str]]:
        room, limit = max(20, cells - 4), max(3, self._ui.size[1] // 3)
        if self._refused:
            return [(row, "err") for row in wrap(self._refused, room, limit=limit)]
        message, runs = self._preview
        if self._has_selection and self.candidates:
            from tui.actions.line.command import explain

            suggestion = self.candidates[self._at]
            if not suggestion.is_word:
                message, runs = explain(suggestion.insert.strip(), self._line_context())
        elif self._is_abbreviated():
            suggestion = self.candidates[self._at]
            command = self._runnable(suggestion)
            message = command.description if command else f"Press enter or tab to complete :{suggestion.insert.strip()}"
            runs = command is not None
        if isinstance(message, MaybeElsewhere):
            return [(row, "muted") for row in wrap(message + _SEARCH_HINT, room, limit=limit)]
        return [(row, "" if runs else "muted") for row in wrap(message, room, limit=limit)] or [("", "")]

    def show_line(self, bar: Bar) -> None:
        edit = self._edit
        if edit is None:
            return
        width = self._ui.size.width
        _, at, after = edit.parts
        ghost = ""
        if self.candidates and not after and not at:
            insert = self.candidates[self._at].insert
            if insert.startswith(edit.text):
                ghost = insert[len(edit.text) :].rstrip()
        row = typed_row(edit, ghost, max(4, width - 6), self._error_span)
        note = "read-only " if self._ui.readonly else ""
        bar.show([BarItem(row)], [BarItem(((note, "muted"),), drop_order=1)] if note else [], base="on_fieldf")

    def on_click(self, event: events.Click) -> None:
        """Accepts the clicked completion."""
        number = event.y - 1
        first = first_shown(self._at)
        if 0 <= number < MAX_COMPLETIONS and first + number < len(self.candidates):
            self._at = first + number
            self._accept()


class CompletionCache:
    """Fetches and caches Docker objects so that their names can be tab-completed.

    For example, completing an image name needs the images, which the current page may not have loaded. Each kind of
    object is fetched only once.
    """

    def __init__(self) -> None:
        self._objects: dict[Kind, Mapping[str, Any]] = {}
        self._requested: set[Kind] = set()

    def merged_into(self, snapshot: Snapshot) -> Snapshot:
        """Returns a copy of the cluster state ``snapshot`` with the Docker objects fetched for tab completion added.

        The cache only fills gaps. For example, if ``snapshot`` already lists volumes, the cached volumes are ignored.
        """
        more: dict[str, Any] = {
            f"{kind.value}s": objects for kind, objects in self._objects.items() if kind not in snapshot.listed
        }
        return replace(snapshot, **more) if more else snapshot

    def request(self, kind: Kind, ui: CommandUi, on_loaded: Callable[[], None]) -> None:
        """Fetches the objects of ``kind`` in the background, at most once, and then calls ``on_loaded``."""
        if kind not in self._requested:
            self._requested.add(kind)
            ui.start_task(self._load(kind, ui, on_loaded), f"{kind.value}s")

    async def _load(self, kind: Kind, ui: CommandUi, on_loaded: Callable[[], None]) -> None:
        try:
            objects: list[Any] = list(await ui.cluster.engine.list(kind))
        except BackendError:
            return  # a name can still be typed
        if kind is Kind.CONFIG:
            objects = [each for each in objects if not (is_own(each.name, each.labels) or is_own_config(each))]
        self._objects[kind] = MappingProxyType({thing.key.id: thing for thing in objects})
        on_loaded()
