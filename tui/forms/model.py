"""The state of a form being filled in: values, cursor, completion and errors.

A form created by ``new_form`` reads this machine's environment variables and files, for completion and validation. A
form created directly with ``Form(...)`` does no I/O.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from backends.change.candidates import Candidate, CompletionContext, candidates, new_data
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadValue
from backends.change.cli.flags import Source
from backends.change.completion import value_candidates
from backends.change.diagnostic import Diagnostic, DiagnosticLevel
from backends.change.request import Request
from backends.model.api import Engine
from backends.model.snapshot import EMPTY
from tui.actions.keys.form_keys import FORM_KEYS
from tui.actions.keys.modes import ModeKeys
from tui.actions.line.paths import is_local_engine, paths
from tui.forms.choices import typed_choice
from tui.forms.fields import SEPARATOR, Field, FieldGroup, InputType, ListItem, all_fields, groups_of, section_of
from tui.forms.search import matching_fields
from tui.forms.spec import FieldOffer, FormData, FormSpec, FormView, Original, Values
from tui.forms.validation import Validation, field_name, validate
from tui.forms.values import cleaned, values_of
from tui.text.line_edit import LineEdit, next_suggestion
from tui.views.render import RenderContext

_KEYS = ModeKeys(FORM_KEYS)
#: Maximum length of a field: more than the kernel allows for one environment variable.
MAX_FIELD_LENGTH = 131_072
#: Characters that a list can show on one line of the first page, at 80 columns.
_ONE_LINE = 33
#: Largest file that is read while its path is typed, in bytes.
_LARGEST_FILE = 1 << 20
#: Kinds of values that must already exist, such as networks. Their first suggestion is preselected, so Tab accepts it.
_CLOSED = frozenset(
    {
        Source.NETWORK,
        Source.SERVICE,
        Source.CONTAINER,
        Source.NODE,
        Source.NODE_LABEL,
        Source.SECRET,
        Source.CONFIG,
        Source.LOG_DRIVER,
        Source.NETWORK_DRIVER,
        Source.CAPABILITY,
        Source.SIGNAL,
        Source.ADDRESS,
        Source.FILE,
    }
)


@dataclass(frozen=True, slots=True)
class Suggestions:
    """The open suggestion list below a field."""

    items: tuple[Candidate, ...]
    replaces: ListItem
    """The part of the field's text that is replaced when the user accepts a suggestion."""
    at: int = -1
    """Index of the selected suggestion, or -1 if none is selected, in which case Tab moves to the next field."""

    @property
    def chosen(self) -> Candidate | None:
        """The selected suggestion, which ``tab`` accepts; ``None`` if none is selected."""
        return self.items[self.at] if 0 <= self.at < len(self.items) else None


class Form:
    """The state of a form that the user is filling in.

    The caller must update ``ctx`` when the cluster changes. The values are then validated against the new state.
    """

    def __init__(
        self, spec: FormSpec, ctx: RenderContext, completion: CompletionContext, environment: CommandEnvironment
    ) -> None:
        self.spec, self.ctx, self.environment = spec, ctx, environment
        self._completion = replace(completion, snapshot=EMPTY)
        self.keys = _KEYS
        """The current key bindings, used to name the right keys in hints."""
        self.fetched = FormData()
        self.ready = spec.fetch_data is None
        """True once ``spec.fetch_data`` has loaded the form's data, or if there is nothing to load."""
        self.sending = self.asking = False
        self.object_name = ""
        """Name of the object being edited, remembered because it may be removed while the form is open."""
        self.draft_since = 0.0
        """When the form's unsubmitted input was saved as a draft; 0 if the form does not come from a draft."""
        self.rebased = 0
        """How many times the user's edits were automatically merged with someone else's change to the same object."""
        self.page = self.at = self.row = 0
        """The cursor position: index of the page, of the field on that page, and of the row in a list field.

        If ``at`` is one past the last field, the cursor is on the submit button.
        """
        self.edit = LineEdit()
        self._span = 0
        """How many comma-separated values the user has typed in the focused row of a list field; 0 before typing."""
        self._starts_value = False
        """True until the first key in a list that still has its initial values. Typing then adds a value."""
        self.replaced: tuple[str, tuple[str, ...]] | None = None
        """The name and earlier value of a masked field that the user has typed over."""
        self.suggestions: Suggestions | None = None
        self._suggest: bool | None = None
        """When to show suggestions: ``True`` even for an empty field, ``False`` only after typing, ``None`` never."""
        self.to_create: Candidate | None = None
        """Set when the user accepts a suggestion such as ``+ create “backend”`` for a network that does not exist.

        The screen then opens the form that creates that network.
        """
        self.only_changed = False
        self.opened_field = ""
        self.entered_list = ""
        """The list that the user opened from the first page, to which Esc returns."""
        self.picking = False
        """True while the cursor selects a list's row as a whole, so that keys are commands instead of text."""
        self.shows_help = False
        """True while the field's help is shown below it."""
        self.search: LineEdit | None = None
        """The text box for finding a field by name; ``None`` while that search is closed."""
        self.search_at = 0
        self.refused: Diagnostic | None = None
        """The error with which the engine rejected the last submit. Cleared when the affected field changes."""
        self._defaults = {name: texts for name, texts in spec.defaults(ctx.snapshot).items() if name not in spec.hidden}
        self._raw: dict[str, tuple[str, ...]] = dict(self._defaults)
        self._undo: list[dict[str, tuple[str, ...]]] = []
        self._spelled: tuple[object, Values] = (None, {})
        self._validation: tuple[object, Validation] | None = None
        if spec.first and not self.ready:  # focus that field now, so that the user can type while data loads
            self.go(spec.first)
        self._enter()

    def set_aside(self, ctx: RenderContext) -> None:
        """Releases the old snapshots of a draft, which may be kept for days."""
        self.ctx, self._validation = ctx, None

    # Values

    @property
    def values(self) -> dict[str, tuple[str, ...]]:
        """The field values as the docker CLI spells them, excluding empty ones."""
        key = (dict(self._raw), self.fetched, self.ctx.snapshot.nodes)
        if self._spelled[0] != key:
            typed = cleaned(self._raw)
            self._spelled = (key, {name: tuple(self._spell(name, text) for text in typed[name]) for name in typed})
        return dict(self._spelled[1])

    def _spell(self, name: str, text: str) -> str:
        field = all_fields(self.spec).get(name)
        if field is None or text in self.initial_values.get(name, ()):
            return text
        try:
            return field.spec.spell(field.spelled(text, self.environment.environ), self.ctx.snapshot) or text
        except BadValue:
            return text  # validation reports it

    @property
    def saved(self) -> Values:
        """The edited object's original values; empty in a create form."""
        original = self.fetched.original
        return original.values if original is not None else {}

    @property
    def initial_values(self) -> Values:
        """The values that the form started with.

        For an edit form, they come from the edited object. For a create form, they are the prefilled values or the
        defaults.
        """
        return self.saved or self.fetched.values or self._defaults

    @property
    def touched(self) -> bool:
        """True if the user has filled in or changed any field."""
        return self.values != cleaned(self.initial_values)

    def changed(self, name: str) -> bool:
        """Returns whether a field of an edit form differs from its original value."""
        return self.spec.edits and self.values.get(name, ()) != tuple(t for t in self.saved.get(name, ()) if t)

    @property
    def values_before_fill(self) -> Values:
        """The field values that the user had entered before the last auto-fill, such as from a pasted command."""
        return cleaned(self._undo[-1]) if self._undo and self._undo[-1] != self._defaults else {}

    def fill(self, values: Mapping[str, Sequence[str]], *, undo: bool = True) -> None:
        """Replaces the values of all fields. With ``undo``, the user can restore the old ones with Ctrl+Z."""
        if undo and self._raw:
            self._undo.append(dict(self._raw))
        self._raw = cleaned({name: tuple(texts) for name, texts in values.items()})
        self.refused = self.replaced = None
        self._enter()

    def fill_request(self, request: Request) -> None:
        """Fills the form from ``request``, which must be for the same docker subcommand as the form."""
        self.fill(values_of(self.spec, request))

    def load(self, fetched: FormData) -> None:
        """Stores the data that was fetched from the engine for this form, and prefills the fields from it.

        Text that the user has already entered is kept.
        """
        fresh = self.fetched.original is None
        typed_into = bool(self._raw) and (self.ready or bool(self.draft_since))
        self.fetched, self.ready = fetched, not fetched.problem
        if fetched.original is not None and fresh:
            typed, self._raw = cleaned(self._raw), dict(fetched.original.values)
            for name, texts in typed.items():
                is_list = all_fields(self.spec)[name].input_type is InputType.LIST
                saved = self._raw.get(name, ()) if is_list else ()
                self._raw[name] = (*saved, *(text for text in texts if text not in saved))
        if fetched.values is not None and not typed_into:
            self._raw = {**cleaned(fetched.values), **self._raw}
        self._enter()
        if fresh and self.field is not None and self.field.name == self.spec.first and not self.one_section:
            self.go(self.spec.first)

    def rebase(self, original: Original, values: Values) -> None:
        """Updates an edit form after someone else has changed the Docker object being edited.

        ``original`` is the object's new state, and the fields are set to ``values``. From now on, the user's changes
        are computed relative to ``original``.
        """
        if original.values != self.saved:
            self._undo.clear()  # those values lack the other person's change
        self.fetched = replace(self.fetched, original=original)
        if cleaned(values) != self.values:
            self.fill(values, undo=False)

    def set(self, name: str, values: Sequence[str]) -> None:
        self._raw = {**self._raw, name: tuple(values)}
        if not any(values):
            del self._raw[name]
        self._forget_refusal(name)
        if self.replaced is not None and self.replaced[0] == name:
            self.replaced = None
        field = self.field
        if field is not None and field.name == name:
            self._enter(-1)

    def reset_field(self) -> None:
        """Handles Ctrl+Z: resets the focused field, or undoes the last auto-fill, such as from a pasted command.

        If both are possible, an edit form resets the field, and a create form undoes the auto-fill.
        """
        field = self.field
        old = (self.saved or self._defaults).get(field.name, ()) if field is not None else ()
        differs = field is not None and self.values.get(field.name, ()) != tuple(old)
        if self.replaced is not None:
            self.set(*self.replaced)
        elif field is not None and differs and (self.spec.edits or not self._undo):
            self.set(field.name, old)
        elif self._undo:
            self._raw = self._undo.pop()
            self._enter()

    # Validation

    @property
    def validation(self) -> Validation:
        """The docker command built from the form's current values, and its errors. Cached until the form changes."""
        field = self.field
        focused = field.name if field is not None else ""
        key = (self.values, self.ctx.snapshot, self.fetched, focused)
        if self._validation is None or self._validation[0] != key:
            view = FormView(self.spec, self.values, self.ctx, self.completion, self.fetched, focused, self.environment)
            self._validation = (key, validate(view))
        return self._validation[1]

    @property
    def completion(self) -> CompletionContext:
        fetched = self.fetched
        return replace(self._completion, snapshot=self.ctx.snapshot, addresses=fetched.addresses, routes=fetched.routes)

    @property
    def view(self) -> FormView:
        """A read-only view of the form's state, which is passed to the callbacks of its ``FormSpec``."""
        return self.validation.view

    @property
    def findings(self) -> tuple[Diagnostic, ...]:
        """All errors, warnings and notes on the form. If the engine rejected the last submit, its error comes first."""
        findings = self.validation.view.findings
        return (self.refused, *findings) if self.refused is not None else findings

    def refuse(self, message: str, flag: str, suggestion: str = "") -> None:
        """Shows an error from the Docker engine next to the form field that caused it, and focuses that field.

        ``flag`` is the docker flag that the error is about.
        """
        name = field_name(flag, all_fields(self.spec))
        self.refused = Diagnostic(message, name, DiagnosticLevel.ERROR, suggestion)
        if name:
            self.go(name)

    def _forget_refusal(self, name: str) -> None:
        if self.refused is not None and self.refused.flag in ("", name):
            self.refused = None

    def next_error(self) -> bool:
        """Focuses the next field with an error. Returns ``False`` if there is none."""
        order = list(all_fields(self.spec))
        bad = {f.flag for f in self.findings if f.flag and f.severity is DiagnosticLevel.ERROR}
        current = order.index(self.field.name) if self.field is not None else -1
        return bool(bad) and self.go(min(bad, key=lambda name: (order.index(name) - current - 1) % len(order)))

    # The cursor

    @property
    def groups(self) -> tuple[FieldGroup, ...]:
        """The form's sections, each shown as one page of fields.

        If ``only_changed`` is set, there is a single section, which contains the changed fields.
        """
        if self.only_changed:
            fields = tuple(field for field in all_fields(self.spec).values() if self.changed(field.name))
            return (FieldGroup("Changed fields", fields),)
        return groups_of(self.spec)

    @property
    def group(self) -> FieldGroup:
        """The group of fields on the form's current page."""
        groups = self.groups
        return groups[min(self.page, len(groups) - 1)]

    @property
    def field(self) -> Field | None:
        """The field with the cursor; ``None`` if the cursor is on the submit button."""
        fields = self.group.fields
        return fields[self.at] if self.at < len(fields) else None

    @property
    def read_only_reason(self) -> str:
        """The reason the focused field is read-only; empty if it is editable."""
        field = self.field
        return field.spec.read_only_reason if field is not None else ""

    def by_rows(self, field: Field) -> bool:
        """Returns whether a field is a list with a line per value. On the first page, a long list unfolds on focus."""
        saved = self.saved.get(field.name, ())
        unfolded = field is self.field and len(saved) > 1 and len(", ".join(saved)) > _ONE_LINE
        return field.input_type is InputType.LIST and (self.page > 0 or self.only_changed or unfolded)

    def rows_of(self, field: Field) -> tuple[str, ...]:
        """Returns the text of a form field, one string per screen row."""
        raw = self._raw.get(field.name, ())
        if field.input_type is not InputType.LIST:
            return (raw[0] if raw else "",)
        if not self.by_rows(field):
            return (field.syntax.join(t for t in raw if t),)
        here = field is self.field
        rows = tuple(field.syntax.join([text]) if text else "" for text in raw)
        if here and self._span:
            rows = (*rows[: self.row], self.edit.text, *rows[self.row + self._span :])
        return (*rows, "") if not rows or ((here or self.one_section) and rows[-1]) else rows

    @property
    def text_field(self) -> Field | None:
        """The form's multi-line text field, if any."""
        return next((field for field in all_fields(self.spec).values() if field.spec.lines), None)

    def go(self, name: str, row: int = -1) -> bool:
        """Moves the focus to the form field ``name``. Returns whether the field was found.

        If several pages of the form have that field, the current page is preferred.
        """
        for page in (self.page, *range(len(self.groups))):
            names = [field.name for field in self.groups[min(page, len(self.groups) - 1)].fields]
            if name in names:
                self._leave()
                self.page, self.at = page, names.index(name)
                self._enter(row)
                return True
        if self.only_changed and name in all_fields(self.spec):
            self.only_changed = False
            return self.go(name, row)
        return False

    @property
    def one_section(self) -> bool:
        """Whether the form was opened to edit one thing: rows are numbered, values preselected, and Enter submits."""
        return bool(self.opened_field or self.entered_list)

    @property
    def enters_list(self) -> bool:
        """Whether Enter opens the focused list of the first page in its own section."""
        if self.field is None or not self.spec.edits or self.page or self.only_changed or self.one_section:
            return False
        return self.field.input_type is InputType.LIST and section_of(self.spec, self.field.name) != self.group

    def leave_list(self) -> None:
        name, self.entered_list = self.entered_list, ""
        self.open_page(0)
        self.go(name, 0)

    def open_section(self, name: str, row: int = 0) -> None:
        """Focuses a field on the page of its topic, where a list has a row per value."""
        self.open_page(groups_of(self.spec).index(section_of(self.spec, name)))
        self.go(name, row)

    @property
    def numbered(self) -> list[tuple[int, int]]:
        """The (field index, row) of the variables that the digits 1 to 9 open.

        Other lists have no numbers, because their values can start with a digit.
        """
        field = self.field
        if field is None or field.source is not Source.ENVIRONMENT or not (self.one_section and self.by_rows(field)):
            return []
        return [(self.at, row) for row in range(len(self._raw.get(field.name, ())))][:9]

    def add_row(self) -> None:
        self.focus(self.at, -1)
        self.picking = self._starts_value = False

    def start_value(self) -> None:
        """Prepares for typed or pasted text: in a list that the user has only just reached, it is a new value."""
        field = self.field
        if field is None or not (self.picking or self._starts_value):
            return
        if self.by_rows(field):
            self.add_row()
        else:
            self.type(self.edit.insert(SEPARATOR), open_list=False)

    def delete_row(self) -> None:
        if self.field is not None and self.field.name in self._raw:
            rows, row = self._raw[self.field.name], self.row
            self.set(self.field.name, (*rows[:row], *rows[row + 1 :]))
            self._enter(min(row, len(rows) - 2))

    def switch_page(self, by: int) -> None:
        """Switches to another page of the form. ``by=1`` is the next page, and ``by=-1`` is the previous page."""
        self._leave()
        self.only_changed = False
        self.page = (self.page + by) % len(self.groups)
        self.at = 0
        self._enter()

    def open_page(self, number: int) -> None:
        """Switches the form to the page with index ``number``. Does nothing if there is no such page."""
        if 0 <= number < len(groups_of(self.spec)):
            self.switch_page(number - self.page)

    def focus(self, at: int, row: int = 0) -> None:
        """Focuses the field at index ``at`` on the current page.

        The index after the last field focuses the form's submit button.
        """
        self._leave()
        self.at = max(0, min(at, len(self.group.fields)))
        self._enter(row)

    def move(self, by: int, *, rows: bool = False) -> None:
        """Moves the focus to the next field (``by=1``) or the previous one (``by=-1``), wrapping around.

        If ``rows`` is true and the focused field has several rows, moves by one row instead. The focus then leaves the
        field only from its first or last row.
        """
        field = self.field
        multi_line = field is not None and field.input_type is InputType.LINES
        if rows and multi_line and (edit := self.edit.to_line(by)) is not None:
            self.edit = edit
            return
        if rows and field is not None and 0 <= self.row + by < len(self.rows_of(field)):
            self._enter(self.row + (max(1, self._span) if by > 0 else by))
            self._starts_value = False
            return
        self._leave()
        self.at = (self.at + by) % (len(self.group.fields) + 1)
        self._enter(-1 if by < 0 and rows else 0)

    def enter(self) -> None:
        """Handles the Enter key: inserts a newline, opens a list, or moves to the next row or field."""
        if self.field is not None and self.field.input_type is InputType.LINES:
            self.type(self.edit.insert_text("\n"))
        elif self.field is not None and self.enters_list:
            self.entered_list = self.field.name
            self.open_section(self.field.name, self.row)
        else:
            self.move(1, rows=True)

    def toggle_only_changed(self) -> None:
        """Toggles between showing all fields and only the changed ones."""
        name = self.field.name if self.field is not None else ""
        self._leave()
        self.only_changed = not self.only_changed
        self.page = self.at = 0
        shown = not self.only_changed or (bool(name) and self.changed(name))
        if not (name and shown and self.go(name)):
            self._enter()

    def _leave(self) -> None:
        """Drops empty values from the field that loses the focus."""
        field = self.field
        if field is not None and field.name in self._raw:
            texts = tuple(text for text in self._raw[field.name] if text)
            if texts:
                self._raw[field.name] = texts
            else:
                del self._raw[field.name]
        self.shows_help = False

    def _enter(self, row: int = 0) -> None:
        """Prepares the focused form field for typing, by loading its text into ``self.edit``.

        If the field shows one value per row, ``row`` says which row to edit; -1 is the last.
        """
        self.close_list()
        self._span, self.picking, self._starts_value = 0, False, False
        self.at = min(self.at, len(self.group.fields))
        field = self.field
        if field is None:
            self.row, self.edit = 0, LineEdit()
            return
        rows = self.rows_of(field)
        self.row = len(rows) - 1 if row < 0 else min(row, len(rows) - 1)
        text = rows[self.row]
        is_prefilled = bool(text) and self._raw.get(field.name) == self.initial_values.get(field.name)
        if field.has_options:
            self.edit = LineEdit()  # holds only what is typed to select an option
        elif self.one_section:
            self.edit = field.preselected(text)
            self.picking = self.by_rows(field) and bool(text or not any(rows))
        elif field.input_type is InputType.LINES:
            self.edit = LineEdit(text)
        elif field.collects:
            self.edit, self._starts_value = LineEdit.of(text), is_prefilled
        elif is_prefilled or field.is_masked:
            self.edit = LineEdit.selecting(text)
        else:
            self.edit = LineEdit.of(text)

    # Typing

    def type(self, edit: LineEdit, *, open_list: bool = True) -> None:
        field = self.field
        if field is None or self.read_only_reason or (len(edit.text) > MAX_FIELD_LENGTH and not field.spec.lines):
            return
        moved_only = edit.text == self.edit.text
        if field.is_masked and self.edit.selected and not moved_only:
            self.replaced = self.replaced or (field.name, (self.edit.text,))
        self.edit, self.picking, self._starts_value = edit, False, False
        self.close_list()
        if moved_only:
            return
        implied = field.spec.implies(edit.text, self._raw)
        self._raw = {name: texts for name, texts in {**self._raw, **implied}.items() if texts}
        if field.name in implied:
            values = implied[field.name] or ("",)
        elif field.has_options:
            values = (self._typed_option(field, edit.text),)
        elif field.input_type is not InputType.LIST:
            values = (edit.text,)
        elif not self.by_rows(field):
            values = field.syntax.split(edit.text)
        else:
            # Several values typed in one row are split into rows when the cursor leaves it.
            rows, typed = self._raw.get(field.name, ()), field.syntax.split(edit.text) or ("",)
            values = (*rows[: self.row], *typed, *rows[self.row + max(1, self._span) :])
            self._span = len(typed)
        self._raw = {**self._raw, field.name: values}
        self._forget_refusal(field.name)
        if open_list:
            self._open_list(even_empty=False)

    def paste(self, text: str) -> None:
        """Pastes ``text`` into the field that has the cursor. In a list field, each line becomes one item."""
        field = self.field
        if field is None or self.read_only_reason:
            return
        self.start_value()
        rows = [row for row in text.replace("\r\n", "\n").replace("\r", "\n").split("\n") if row.strip()]
        if field.input_type is InputType.LIST and len(rows) > 1:
            old = [value for value in self._raw.get(field.name, ()) if value]
            new = [LineEdit().insert(row.strip()).text[:MAX_FIELD_LENGTH] for row in rows]
            self.set(field.name, [*old, *(value for value in new if value)])
            return
        if field.spec.lines:
            self.type(self.edit.insert_text(text if len(rows) > 1 else text.strip("\r\n")))
        else:
            self.type(self.edit.insert(text.strip("\r\n")[: MAX_FIELD_LENGTH + 1]))
        if field.is_masked:
            self.edit = LineEdit.selecting(self.edit.text)

    # Suggestions

    def _item(self, field: Field) -> ListItem:
        """Returns the value under the cursor in a multi-value field, or the whole text of any other field."""
        if field.input_type is InputType.LIST:
            return field.syntax.item_at(self.edit.text, self.edit.cursor)
        return ListItem(self.edit.text, 0, len(self.edit.text))

    def list_all(self) -> bool:
        """Opens the current field's suggestions, even if nothing is typed. Returns ``False`` if there are none."""
        if not self.read_only_reason:
            self._open_list(even_empty=True)
        return self.suggestions is not None

    def close_list(self) -> None:
        """Closes the list of suggestions. It reopens when the user types or asks for suggestions."""
        self.suggestions, self._suggest = None, None

    def _open_list(self, *, even_empty: bool) -> None:
        field = self.field
        if field is None:
            return
        self._suggest, self.suggestions = even_empty, None
        item = self._item(field)
        if not item.value and not even_empty:
            return
        items = _candidates(field, item.value, self)
        exact = any(candidate.text == item.value and not candidate.creates for candidate in items)
        if not items or (len(items) == 1 and exact):
            return
        # Never preselect a candidate that would have to be created first.
        first = items[0]
        fits = bool(item.value) and not exact and not first.creates and item.value.lower() in first.text.lower()
        # Tab must not change a valid value, such as the new volume "db" into "dbdata".
        completes = fits and (field.source in _CLOSED or first.more) and not self.view.is_valid(field.name)
        self.suggestions = Suggestions(items, item, 0 if completes else -1)

    def refresh_suggestions(self) -> None:
        """Updates the focused field's suggestions after the cluster changes. The selection is kept if possible."""
        field = self.field
        if field is None or self._suggest is None or field.source is Source.FILE:
            return  # files do not depend on the cluster, so skip the disk read
        chosen = self.suggestions.chosen if self.suggestions is not None else None
        self._open_list(even_empty=self._suggest)
        if self.suggestions is not None and chosen is not None:
            texts = [candidate.text for candidate in self.suggestions.items]
            if chosen.text in texts:
                self.suggestions = replace(self.suggestions, at=texts.index(chosen.text))

    def select(self, step: int) -> None:
        """Moves the selection in the list of suggestions by ``step`` entries."""
        if self.suggestions is not None:
            at = next_suggestion(self.suggestions.at, step, len(self.suggestions.items))
            self.suggestions = replace(self.suggestions, at=at)

    def accept_suggestion(self) -> bool:
        """Accepts the selected suggestion; ``False`` if there is none."""
        chosen, field = self.suggestions.chosen if self.suggestions is not None else None, self.field
        if chosen is None or field is None or self.suggestions is None:
            return False
        if chosen.creates:
            self.to_create = chosen
        else:
            self._insert(field, self.suggestions.replaces, chosen)
        return True

    def accept_created(self, candidate: Candidate, name: str) -> None:
        """Puts the name of a network, secret or config that the user has just created into the focused field.

        ``candidate`` is the suggestion to create it, which the user chose.
        """
        field = self.field
        if field is not None:
            self._insert(field, self._item(field), Candidate(candidate.text.removesuffix(candidate.creates) + name))

    def _insert(self, field: Field, item: ListItem, chosen: Candidate) -> None:
        text = (
            field.syntax.join([chosen.text]) if field.input_type is InputType.LIST and not chosen.more else chosen.text
        )
        whole = self.edit.text[: item.start] + text + self.edit.text[item.end :]
        self.type(LineEdit(whole, item.start + len(text)), open_list=chosen.more)

    @property
    def offer(self) -> FieldOffer | None:
        """The value that Ctrl+O would put into the focused field, such as a free port, if any."""
        field = self.field
        return field.spec.offer(self.view) if field is not None else None

    @property
    def can_suggest(self) -> bool:
        """Whether ``accept_offer`` would do anything. Files are assumed to exist, which saves reading the disk."""
        field = self.field
        if field is None or self.read_only_reason:
            return False
        if self.suggestions or self.offer or field.source is Source.FILE:
            return True
        typed = self._item(field).value
        if typed and self._suggest is not None:
            return False  # typing has just looked for some
        return any(item.text != typed or item.creates for item in _candidates(field, typed, self))

    def accept_offer(self) -> bool:
        """Handles Ctrl+O, which helps the user fill in the focused field. Returns ``False`` if nothing happened.

        If the field's list of suggestions is open, a suggestion is accepted. Otherwise, the field gets its proposed
        value, such as a free port. If it has no proposed value, the list of suggestions opens.
        """
        if self.suggestions is not None:
            if self.suggestions.chosen is None:
                self.select(1)
            return self.accept_suggestion()
        field, offer = self.field, self.offer
        if field is None or offer is None:
            return self.list_all()
        self._undo.append(dict(self._raw))
        self.set(field.name, offer.values)
        return True

    # Choices

    def choices(self, field: Field) -> tuple[Candidate, ...]:
        """Returns the options that the user can select in ``field``. The option with empty text is the default."""
        if field.spec.choices is not None:
            return tuple(field.spec.choices(self.view))
        flag = field.flag
        return tuple(Candidate(text) for text in ("", *(flag.choices if flag is not None else ())))

    def _typed_option(self, field: Field, typed: str) -> str:
        assert field.flag is not None
        option = typed_choice(field.flag, (choice.text for choice in self.choices(field)), typed)
        is_default = field.input_type is InputType.SWITCH and option == (field.flag.default or "false")
        return "" if is_default and self.saved.get(field.name) != (option,) else option

    def choose(self, by: int) -> None:
        """Toggles the focused switch, or picks the next (``by=1``) or previous (``by=-1``) option of a choice."""
        field = self.field
        if field is None or self.read_only_reason:
            return
        now = self._raw.get(field.name, ("",))[0]
        if field.input_type is InputType.SWITCH:
            opposite = "false" if field.flag is not None and field.flag.default == "true" else "true"
            self.set(field.name, () if now == opposite else (opposite,))
            return
        texts = [choice.text for choice in self.choices(field)]
        if not now and "" not in texts and field.flag is not None and field.flag.default in texts:
            now = field.flag.default
        at = texts.index(now) if now in texts else (0 if by > 0 else -1)
        if texts:
            self.set(field.name, (texts[(at + by) % len(texts)],))

    # Field search

    @property
    def matches(self) -> tuple[Field, ...]:
        """The results of the "Find a field" search."""
        return matching_fields(self.spec, self.search.text if self.search is not None else "")

    def open_search(self) -> None:
        self.search, self.search_at = LineEdit(), 0
        self.close_list()

    def close_search(self, *, go: bool) -> None:
        """Closes the search box for finding a form field. If ``go`` is true, focuses the selected search result."""
        matches = self.matches
        self.search = None
        if go and matches:
            field = matches[min(self.search_at, len(matches) - 1)]
            if self.one_section or (self.spec.edits and field.input_type is InputType.LIST):
                self.open_section(field.name, 0 if self.one_section else -1)
            else:
                self.go(field.name)


def _candidates(field: Field, typed: str, form: Form) -> tuple[Candidate, ...]:
    if field.has_options or field.input_type is InputType.WORDS:
        return ()
    if field.spec.suggest is not None:
        return tuple(field.spec.suggest(form.view, typed))
    if field.flag is not None:
        others = set(form.values.get(field.name, ())) - {typed} if field.input_type is InputType.LIST else set()
        found = (*value_candidates(field.flag, typed, form.completion), *new_data(field.source, typed, form.completion))
        return tuple(candidate for candidate in found if candidate.text not in others)
    needle = typed.lower()
    fitting = [candidate for candidate in candidates(field.source, form.completion) if needle in candidate.text.lower()]
    return tuple(sorted(fitting, key=lambda candidate: not candidate.text.lower().startswith(needle)))


def new_form(spec: FormSpec, ctx: RenderContext, engine: Engine, keys: ModeKeys) -> Form:
    """Creates an empty form. Its completion and validation use this machine's environment variables and files."""
    snapshot, version = ctx.snapshot, engine.api_version
    is_local = is_local_engine(engine.endpoint, snapshot)
    completion = CompletionContext(snapshot, dict(os.environ), api_version=version, paths=paths, is_local=is_local)
    form = Form(spec, ctx, completion, CommandEnvironment(read_file=_read_small_file, api_version=version))
    form.keys = keys
    return form


def _read_small_file(path: str) -> bytes:
    """Reads a small regular file.

    Raises ``OSError`` for any other file, since a partly typed path may refer to a pipe or a block device.
    """
    fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        info = os.fstat(fd)
        if not stat.S_ISREG(info.st_mode):
            raise OSError(0, "is not a regular file")
        if info.st_size > _LARGEST_FILE:
            raise OSError(0, "is larger than 1 MiB")
        return os.read(fd, _LARGEST_FILE)
    finally:
        os.close(fd)
