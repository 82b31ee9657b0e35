"""Handles key presses in a form: navigation, selection and typing.

The keys that submit, copy or leave the form are handled by ``tui.screens.form.page``.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType

from tui.forms.fields import InputType
from tui.forms.model import Form
from tui.text.line_edit import LineEdit, is_printable


def modes(form: Form) -> tuple[str, ...]:
    """Returns the names of the key binding sets that apply in the form's current state, most specific first."""
    if form.search is not None:
        return ("form.find",)
    active = []
    if form.suggestions is not None:
        active += ["form.chosen", "form.list"] if form.suggestions.chosen is not None else ["form.list"]
    if form.shows_help:
        active.append("form.about")
    if form.picking:
        active.append("values.row")
    elif form.one_section and form.field is not None:
        active += ["values.input", *(["values.opened"] if form.by_rows(form.field) and form.edit.text else [])]
    return (*active, *(["values.entered"] if form.entered_list else []), "form")


def idle_actions(form: Form) -> frozenset[str]:
    """Returns the actions that would do nothing now, and so get no hint."""
    useful = {
        "form.offer": form.can_suggest,
        "form.error": form.validation.errors or form.refused,
        "form.section": len(form.groups) > 1,
        **dict.fromkeys(("form.send", "values.review"), form.touched or not form.spec.edits),
        **dict.fromkeys(("values.change", "values.delete"), form.edit.text),
    }
    return frozenset(action for action, applies in useful.items() if not applies)


def _select_match(form: Form, step: int) -> None:
    form.search_at = (form.search_at + step) % max(1, len(form.matches))


def _show_help(form: Form, on: bool) -> None:
    form.shows_help = on


#: Maps the ID of an action in ``tui.actions.keys.form_keys`` to its handler. Actions such as submitting the form are
#: handled by ``tui.screens.form.page`` instead.
HANDLERS: Mapping[str, Callable[[Form], object]] = MappingProxyType(
    {
        "form.next": lambda form: form.move(1),
        "form.previous": lambda form: form.move(-1),
        "form.down": lambda form: form.move(1, rows=True),
        "form.up": lambda form: form.move(-1, rows=True),
        "form.enter": Form.enter,
        "form.section": lambda form: form.switch_page(1),
        "form.section-before": lambda form: form.switch_page(-1),
        "form.find": Form.open_search,
        "form.values": Form.list_all,
        "form.about": lambda form: _show_help(form, not form.shows_help),
        "form.about-close": lambda form: _show_help(form, False),
        "form.as-read": Form.reset_field,
        "form.changed": Form.toggle_only_changed,
        "values.change": lambda form: form.type(form.edit),
        "values.add": Form.add_row,
        "values.delete": Form.delete_row,
        "values.keep": lambda form: form.focus(form.at, form.row),
        "values.leave": Form.leave_list,
        "form.list-down": lambda form: form.select(1),
        "form.list-up": lambda form: form.select(-1),
        "form.list-take": Form.accept_suggestion,
        "form.list-close": Form.close_list,
        "form.find-down": lambda form: _select_match(form, 1),
        "form.find-up": lambda form: _select_match(form, -1),
        "form.find-go": lambda form: form.close_search(go=True),
        "form.find-close": lambda form: form.close_search(go=False),
    }
)


def press(form: Form, key: str, character: str | None) -> bool:
    """Handles a key press in a form that is embedded in another screen. Returns whether the form used the key."""
    action = form.keys.find(key, modes(form))
    if action is None or action.id not in HANDLERS or (action.id == "form.changed" and not form.spec.edits):
        return type_key(form, key, character)
    HANDLERS[action.id](form)
    return True


def type_key(form: Form, key: str, character: str | None) -> bool:
    """Applies a key press to the focused field's text or selected option; returns ``False`` if it does not apply."""
    if form.search is not None:
        changed = form.search.key(key, character)
        if changed is not None:
            form.search, form.search_at = changed, 0
        return True
    field = form.field
    if field is None:
        return False
    if form.picking and (place := dict(zip("123456789", form.numbered, strict=False)).get(character or "")):
        form.focus(*place)
        form.type(form.edit)
        return True
    if field.has_options and (key in ("left", "right") or (key == "space" and not form.edit.text)):
        form.choose(-1 if key == "left" else 1)
        return True
    is_unseen = form.edit.selected if field.is_masked else field.has_options and not form.edit.text
    if key in ("backspace", "delete", "ctrl+u") and is_unseen and not form.read_only_reason:
        form.set(field.name, ())
        return True
    if character == "," and field.input_type is InputType.LIST and not (form.picking or form.one_section):
        form.type(LineEdit(form.edit.text, form.edit.cursor))  # continues the list, even if it is selected
    elif character is not None and is_printable(character):
        form.start_value()
    changed = form.edit.key(key, character)
    if changed is None:
        return False
    form.type(changed)
    return True
