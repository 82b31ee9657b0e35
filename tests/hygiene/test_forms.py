"""Forms, verbs and pages are consistent: declared names are used, and displayed keys work."""

from __future__ import annotations

import re
from importlib import import_module
from inspect import getsource
from typing import Any

import pytest

from backends.change.verbs import verb_named
from tests.unit.tui.forms.support import make
from tui.actions.keys.modes import MODES
from tui.actions.registry import ACTIONS
from tui.forms.draw import field_rows, help_rows
from tui.forms.fields import all_fields, arguments
from tui.forms.registry import BY_SUBCOMMAND, FORMS, form, sent_as
from tui.screens.own_keys import OwnKeysPage
from tui.screens.page import Page
from tui.screens.registry import PAGES
from tui.text.span import plain

#: The only pages whose actions get keys first (text input, secrets and machines), with the modules that handle them.
OWN = {
    "form": (
        "tui.screens.form.page",
        "tui.screens.form.conflict",
    ),
    "reach": ("tui.screens.pages.ssh_settings",),
    "join": ("tui.screens.join.page",),
    "tokens": ("tui.screens.join.tokens",),
    "unlock": ("tui.screens.join.unlock",),
}


@pytest.mark.parametrize("name", list(FORMS))
def test_form_messages_refer_to_existing_fields(name: str) -> None:
    # GIVEN a form
    spec = form(name)
    assert spec.id == name
    fields = all_fields(spec)
    # THEN its field options, initial focus and hidden flags refer to fields and flags that exist
    assert set(spec.fields) <= set(fields)
    assert not spec.first or spec.first in fields
    assert spec.hidden <= set(spec.verb.table)
    # AND every needed argument can be filled in on the first page
    needed = {field.name for field in arguments(spec) if field.required and not field.spec.read_only_reason}
    assert needed <= set(spec.essentials)


@pytest.mark.parametrize("name", list(FORMS))
def test_every_flag_is_drawn_and_explained(name: str) -> None:
    # GIVEN a form, wide enough for its labels
    form = make(name)
    for number, group in enumerate(form.groups):
        # WHEN each of its pages is drawn
        form.open_page(number)
        shown = [plain(row) for row in field_rows(form, 120, roomy=True).lines]
        for field in group.fields:
            # THEN it shows each field, and one key shows the field's flag and docker's help text
            assert any(field.label in row for row in shown), field.name
            told = " ".join(plain(row) for row in help_rows(form, field, 400))
            if field.flag is not None:
                assert field.flag.display_name in told
                assert field.flag.help in told


def test_command_lines_map_to_forms() -> None:
    # GIVEN the docker commands that have a form
    # THEN each is a change, and its form exists and sends that subcommand
    assert set(BY_SUBCOMMAND.values()) <= set(FORMS)
    for line, name in BY_SUBCOMMAND.items():
        verb = verb_named(*line)
        assert verb is not None
        assert sent_as(form(name)) == verb.short_name
        if form(name).edit is None:
            assert form(name).verb.words == line


def _page(name: str) -> type[Page]:
    module, _, cls = PAGES[name].partition(":")
    found: type[Page] = getattr(import_module(module), cls)
    return found


@pytest.mark.parametrize("name", list(PAGES))
def test_keys_are_actions_except_in_text_inputs(name: str) -> None:
    # GIVEN a page WHEN it is asked whether it takes keys for itself
    takes: Any = _page(name).consume_key
    # THEN it does not: its keys are actions, which help, the keymap file and docs/reference/keys.md know
    assert takes is (OwnKeysPage.consume_key if name in OWN else Page.consume_key)


@pytest.mark.parametrize("module", [module for modules in OWN.values() for module in modules])
def test_no_page_hard_codes_a_key(module: str) -> None:
    # GIVEN the code that receives keys first WHEN its source is searched
    source = getsource(import_module(module))
    # THEN it names no key except Escape: all others are declared with their actions
    found = re.findall(r'"(?:ctrl\+.|f\d+|tab|enter|escape|up|down|page(?:up|down)|shift\+tab|\^[a-z]|F\d+)"', source)
    assert set(found) <= {'"escape"'}


@pytest.mark.parametrize("name", list(OWN))
def test_declared_page_actions_have_handlers(name: str) -> None:
    # GIVEN the actions that a page takes before all others
    declared = {action.id for action in ACTIONS if action.mode and name in action.views}
    # WHEN their handlers are searched, including a form's built-in ones
    source = "\n".join(getsource(import_module(module)) for module in (*OWN[name], "tui.forms.keys"))
    done = set(re.findall(rf'"((?:{"|".join({one.partition(".")[0] for one in declared})})\.[a-z-]+)"', source))
    # THEN none is there that is not declared (a name may be made of parts)
    assert {one for one in done if not one.endswith("-")} - set(MODES) <= declared
