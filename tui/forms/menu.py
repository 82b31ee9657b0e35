"""Offers the fields of the edit forms to the action menu's search."""

from __future__ import annotations

from functools import cache

from backends.model import Kind
from tui.actions.forms import EDIT_FORMS, FORM_ACTIONS, edits_field
from tui.actions.spec import ActionSpec
from tui.forms.fields import all_fields, section_of
from tui.forms.registry import form


@cache
def field_actions(kind: Kind | None) -> tuple[ActionSpec, ...]:
    """Returns an action for each editable field that no declared action opens."""
    if kind is None or kind not in EDIT_FORMS:
        return ()
    spec, declared = form(EDIT_FORMS[kind]), [action.run for action in FORM_ACTIONS]
    actions = (
        edits_field(f"{section_of(spec, name).title}: {field.label}".lower(), name, name, field.help, kind=kind)
        for name, field in all_fields(spec).items()
        if not field.spec.read_only_reason and name != "IMAGE"
    )
    return tuple(action for action in actions if action.run not in declared)
