"""dnet-tui's own commands at ``:``: the short ``:deploy``, pasted hints, completion and the form."""

from dataclasses import replace

import pytest

from tests.unit.tui.actions.test_command import known
from tui.actions.keys.keymap import Keymap
from tui.actions.line.change_lines import error_span
from tui.actions.line.command import parse
from tui.actions.line.complete import complete
from tui.actions.line.docker_lines import is_docker_text
from tui.actions.spec import ActionSpec
from tui.forms.line_form import form_location_of, has_form


@pytest.mark.parametrize(
    ("typed", "action", "line"),
    [
        ("deploy", "change.line", "dnet-tui deploy"),
        ("deploy -c a.yml shop", "change.line", "dnet-tui deploy -c a.yml shop"),
        ("deploy shop --plan", "change.plan", "dnet-tui deploy shop"),
        ("plan deploy shop", "change.plan", "dnet-tui deploy shop"),
        ("deploy --help", "change.plan", "dnet-tui deploy --help"),
        ("$ dnet-tui rollback --yes shop 3", "change.line", "dnet-tui rollback shop 3"),
        ("dnet-tui maintain --all --allow-helper", "change.line", "dnet-tui maintain --all"),
        ("plan dnet-tui update-images shop web", "change.plan", "dnet-tui update-images shop web"),
        ("dnet-tui stop shop && dnet-tui start shop", "change.line", "dnet-tui stop shop dnet-tui start shop"),
    ],
)
def test_a_line_is_spelled_out(typed, action, line):
    command = parse(typed, known())
    assert (command.action.id, command.context.arguments[0].split()) == (action, line.split())


def test_a_read_only_session_only_plans():
    assert "read-only" in parse("deploy", known(readonly=True))
    assert parse("deploy --plan", known(readonly=True)).action.id == "change.plan"


def test_an_error_is_marked_where_it_was_typed():
    typed = "deploy --plan --prnue shop"
    assert typed[slice(*error_span(typed, known()))] == "--prnue"
    assert "one of activate, backup, copy-image, deploy" in parse("dnet-tui dploy", known())


def test_the_users_own_deploy_wins():
    context = known()
    aliased = Keymap(context.keymap.defaults, aliases={"deploy": "services"})
    assert parse("deploy", replace(context, keymap=aliased)).action.id == "view.services"
    own = ActionSpec(id="own.deploy", title="deploy", help="Mine.", verb="deploy", run=lambda _: None)
    assert parse("deploy", replace(context, keymap=Keymap((*context.keymap.defaults, own)))).action is own


@pytest.mark.parametrize(
    ("typed", "first"),
    [
        ("de", "debug"),
        ("dep", "deploy "),
        ("deploy --pru", "deploy --prune "),
        ("plan deploy --pl", "plan deploy --plan "),
        ("deploy -c a", "deploy -c a.yml "),
        ("deploy sh", "deploy shop "),
        ("dnet-tui roll", "dnet-tui rollback "),
        ("dnet-tui stop ", "dnet-tui stop shop "),
    ],
)
def test_completion(typed, first):
    context = replace(known(), paths=lambda *_: [("a.yml", "file")])
    assert complete(typed, len(typed), context)[0].insert.strip() == first.strip()


def test_tab_chooses_no_stack_to_deploy_to():
    assert complete("deploy ", 7, known()) == ()


def test_a_line_is_pasted_or_opened_in_the_form():
    assert is_docker_text("me@host:~$ dnet-tui rollback shop 1")
    assert has_form("deploy -c a.yml")
    assert form_location_of("deploy -c a.yml", known()).argument == "stack-deploy dnet-tui deploy -c a.yml"
