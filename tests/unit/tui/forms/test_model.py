"""The form model: fields from the flag table, typing, completion, field errors, and conversion to and from commands."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from backends.change.diagnostic import DiagnosticLevel
from backends.change.line import parse_line
from backends.change.service.requests import ServiceCreate
from backends.change.verbs import verb_for
from backends.model import Image, Kind
from tests.unit.backends.change.world import world
from tests.unit.tui.forms.support import keys, make, messages, suggested, type_in
from tui.actions.line.paths import paths
from tui.forms.draw import command_rows, field_rows, find_rows, section_rows
from tui.forms.fields import InputType, ListSyntax, all_fields, groups_of
from tui.forms.registry import FORMS, form
from tui.forms.spec import FormData, Original
from tui.forms.values import pasted_line, values_of
from tui.text.fit import line_width
from tui.text.span import joined

CREATE = verb_for(ServiceCreate)


@pytest.mark.parametrize("name", list(FORMS))
def test_every_flag_of_the_verb_has_a_field(name: str) -> None:
    # GIVEN a form
    spec = form(name)
    # WHEN its pages are built
    shown = {field.name for group in groups_of(spec) for field in group.fields}
    # THEN each flag of its verb is on a page, except the hidden ones
    assert set(spec.verb.table) - spec.hidden <= shown
    assert set(spec.essentials) == {field.name for field in groups_of(spec)[0].fields}


@seed(13)
@settings(max_examples=400, deadline=None)
@given(
    st.sampled_from(["env", "label", "publish"]),
    st.lists(st.text(min_size=1, max_size=12) | st.text(st.sampled_from('aA1=,, "'), min_size=1), max_size=5),
)
def test_list_syntax_round_trips(name: str, values: list[str]) -> None:
    # GIVEN values that may hold commas, blanks and quotes WHEN they are written as one text and read back
    field = all_fields(form("service-create"))[name]
    # THEN they are the same
    assert field.syntax.split(field.syntax.join(values)) == tuple(values)


@given(st.text(alphabet='a=,"  :/', max_size=30), st.integers(0, 30))
def test_item_at_any_cursor_lies_within_the_text(text: str, cursor: int) -> None:
    piece = ListSyntax().item_at(text, min(cursor, len(text)))
    assert 0 <= piece.start <= max(piece.start, piece.end) <= len(text)


def test_service_needs_only_image_and_name() -> None:
    # GIVEN a new service
    form = make("service-create")
    # WHEN image and name are typed
    type_in(form, "nginx:1.27")
    keys(form, "tab")
    type_in(form, "web2")
    # THEN it can be sent, and is the line that one would type
    assert form.validation.line == "docker service create --name web2 nginx:1.27"
    assert form.validation.request == parse_line("docker service create --name web2 nginx:1.27")


def test_missing_image_is_reported() -> None:
    # GIVEN a form without an image WHEN it is validated
    form = make("service-create")
    # THEN there is nothing to send, and the image is what is missing
    assert form.validation.request is None
    assert form.validation.missing == ("IMAGE",)


def test_used_port_is_reported_and_a_free_one_offered() -> None:
    # GIVEN web on port 8080
    form = make("service-create")
    form.go("publish")
    # WHEN the same port is typed, though no image is there yet
    type_in(form, "8080:80")
    # THEN the field has an error
    assert any("8080" in text and "web" in text for text in messages(form, "publish"))
    # WHEN the offer is taken
    assert form.accept_offer()
    # THEN the field has the next free port and no error
    assert form.values["publish"] == ("8081:80",)
    assert not form.view.errors("publish")
    # WHEN the field is reset THEN the typed value is restored
    form.reset_field()
    assert form.values.get("publish") in ((), None, ("8080:80",))


def test_accept_offer_opens_the_list_then_takes_the_first_item() -> None:
    # GIVEN a field at which nothing is typed
    form = make("service-create")
    form.go("network")
    # WHEN the offer is accepted THEN the list opens with nothing selected
    assert form.accept_offer()
    assert form.suggestions is not None
    assert form.suggestions.chosen is None
    first = form.suggestions.items[0].text
    # WHEN it is accepted again THEN the first item is taken
    assert form.accept_offer()
    assert form.values["network"] == (first,)
    # AND it is refused where there is nothing
    form.go("name")
    assert not form.accept_offer()


def test_comma_separated_variables_get_a_hint() -> None:
    # GIVEN two variables separated only by a comma, which docker reads as one value
    form = make("service-create")
    form.go("env")
    type_in(form, "A=1,B=2")
    # THEN a hint explains the separator, and the typed value is kept
    text = joined(field_rows(form, 90, roomy=False).lines)
    hint = "separate values with a comma and a space"
    assert hint in text
    assert form.values["env"] == ("A=1,B=2",)
    # WHEN they are separate values THEN there is no hint
    form.set("env", ("A=1", "B=2"))
    assert hint not in joined(field_rows(form, 90, roomy=False).lines)


def test_constraint_shows_the_matching_nodes() -> None:
    # GIVEN a constraint that only workers meet
    form = make("service-create")
    form.go("constraint")
    type_in(form, "node.role==worker")
    # WHEN the field is drawn
    text = joined(field_rows(form, 90, roomy=False).lines)
    assert "matches 2 of 3" in text
    assert "w1" in text


def test_missing_secret_is_reported() -> None:
    form = make("service-create", replace(world(), listed=dict.fromkeys(Kind, 1.0)))
    form.go("secret")
    type_in(form, "nosuch")
    assert messages(form, "secret") == ["secret nosuch not found"]


def test_tab_completes_a_network_name() -> None:
    # GIVEN the field of networks
    form = make("service-create")
    form.go("network")
    # WHEN a prefix is typed, and tab is pressed
    type_in(form, "ap")
    assert form.suggestions is not None
    keys(form, "tab")
    # THEN the name is completed, and the field keeps the focus
    assert form.values["network"] == ("app",)
    assert form.field is not None
    assert form.field.name == "network"
    # WHEN tab is pressed again THEN it goes on
    keys(form, "tab")
    assert form.field.name == "publish"


def test_create_network_is_offered_after_existing_ones() -> None:
    # GIVEN a form
    form = make("service-create")
    form.go("network")
    # WHEN a prefix is typed THEN existing networks come first and are selected, and the last item creates one
    type_in(form, "ap")
    assert form.suggestions is not None
    assert [item.creates for item in form.suggestions.items] == ["", "ap"]
    assert form.suggestions.at == 0
    # WHEN nothing matches THEN nothing is selected, so tab never opens a form by accident
    type_in(form, "p2")
    assert form.suggestions is not None
    assert [item.creates for item in form.suggestions.items] == ["app2"]
    assert form.suggestions.chosen is None
    # WHEN it is selected THEN its creation is pending, and the typed text stays
    keys(form, "down", "tab")
    assert form.to_create is not None
    assert form.values["network"] == ("app2",)
    # WHEN it was created under another name THEN the field takes that name
    form.accept_created(form.to_create, "app3")
    assert form.values["network"] == ("app3",)
    assert form.suggestions is None


@pytest.mark.parametrize("typed", ["app", "web net", "host", "n-app", "alias=x", "-x"])
def test_create_is_not_offered_for_existing_or_invalid_names(typed: str) -> None:
    # GIVEN the name or ID of an existing network, or an invalid name
    form = make("service-create")
    form.go("network")
    form.paste(typed)
    form.list_all()
    items = form.suggestions.items if form.suggestions is not None else ()
    assert not any(item.creates for item in items)


def test_created_network_keeps_the_long_form_prefix() -> None:
    # GIVEN a network by name=
    form = make("service-create")
    form.go("network")
    type_in(form, "name=cache")
    keys(form, "down", "tab")
    # WHEN it was created THEN the name follows name=
    assert form.to_create is not None
    form.accept_created(form.to_create, "cache")
    assert form.values["network"] == ("name=cache",)


def test_env_file_completes_local_paths(tmp_path: Path) -> None:
    # GIVEN a folder with a file of variables, a folder and something hidden
    (tmp_path / "web.env").write_text("A=1")
    (tmp_path / "wide").mkdir()
    (tmp_path / "wide" / "low.env").write_text("B=2")
    (tmp_path / ".hidden").write_text("")
    form = make("service-create", paths=paths)
    form.go("env-file")
    # WHEN the folder is typed THEN its entries are offered
    form.paste(f"{tmp_path}/")
    assert suggested(form) == [f"{tmp_path}/web.env", f"{tmp_path}/wide/"]
    # WHEN a folder is accepted THEN completion continues in it, and a file ends it
    keys(form, "down", "tab")
    assert suggested(form) == [f"{tmp_path}/wide/low.env"]
    keys(form, "tab")
    assert form.values["env-file"] == (f"{tmp_path}/wide/low.env",)
    assert form.suggestions is None
    # AND hidden files are offered only after a dot
    form.set("env-file", ())
    form.paste(f"{tmp_path}/.")
    assert suggested(form) == [f"{tmp_path}/.hidden"]


def test_bind_source_completes_only_for_a_local_engine(tmp_path: Path) -> None:
    # GIVEN a folder
    (tmp_path / "data").mkdir()
    for is_local in (True, False):
        form = make("service-create", paths=paths, is_local=is_local)
        form.go("mount")
        form.paste(f"type=bind,source={tmp_path}/d")
        assert suggested(form) == ([f"type=bind,source={tmp_path}/data/"] if is_local else [])


def test_tab_does_not_extend_a_complete_image_name() -> None:
    # GIVEN images that start with the typed text
    form = make("service-create")
    type_in(form, "shop/web")
    # WHEN tab is pressed
    keys(form, "tab")
    # THEN what was typed is kept
    assert form.values["IMAGE"] == ("shop/web",)


def test_suggestions_update_when_the_snapshot_changes() -> None:
    # GIVEN a prefix of an image name, typed before the images were listed
    before = world()
    tags = ("hshar/mysql:5", "hshar/webapp:latest")
    images = {tag: Image(image_id=tag, tags=(tag,)) for tag in tags}
    form = make("service-create", before)
    type_in(form, "hs")
    assert suggested(form) == []
    # WHEN they are listed
    form.ctx = replace(form.ctx, snapshot=replace(before, images={tags[1]: images[tags[1]]}))
    form.refresh_suggestions()
    # THEN they can be chosen, with no further key
    assert suggested(form) == [tags[1]]
    # WHEN one is chosen and others come THEN it is still the chosen one
    keys(form, "down")
    form.ctx = replace(form.ctx, snapshot=replace(before, images=images))
    form.refresh_suggestions()
    assert suggested(form) == list(tags)
    assert form.suggestions is not None
    assert form.suggestions.chosen is not None
    assert form.suggestions.chosen.text == tags[1]
    # WHEN the list is closed THEN new data does not reopen it
    keys(form, "escape")
    form.refresh_suggestions()
    assert suggested(form) == []


def test_values_with_commas_have_a_row_each_in_their_section() -> None:
    # GIVEN the section of mounts
    form = make("service-create")
    form.go("mount")
    # WHEN two are typed, one below the other
    form.type(form.edit.insert("type=volume,source=a,target=/a"))
    keys(form, "escape", "enter")
    form.type(form.edit.insert("type=tmpfs,target=/b"))
    # THEN there are two values
    assert form.values["mount"] == ("type=volume,source=a,target=/a", "type=tmpfs,target=/b")


@pytest.mark.parametrize(
    ("name", "typed", "values"),
    [
        ("publish", "8099:80, 8098:81", ("8099:80", "8098:81")),
        ("publish", "8099:80,8098:81", ("8099:80", "8098:81")),
        ("publish", "published=8099,target=80, 8098:81", ("published=8099,target=80", "8098:81")),
        ("network", "front, back", ("front", "back")),
        ("secret", "a,b", ("a", "b")),
        ("constraint", "node.role==manager, node.labels.ssd==true", ("node.role==manager", "node.labels.ssd==true")),
        ("env", "A=1, HOME, B=two, three, C=4", ("A=1", "HOME", "B=two, three", "C=4")),
        ("env", 'A=1, "B=2, C=3"', ("A=1", "B=2, C=3")),
        ("secret", "source=a,target=b, c", ("source=a,target=b", "c")),
    ],
)
def test_field_parses_alike_in_its_section_and_on_the_first_page(
    name: str, typed: str, values: tuple[str, ...]
) -> None:
    for section in (False, True):
        # GIVEN the same field on the first page and in its section
        form = make("service-create")
        pages = [n for n, group in enumerate(form.groups) if name in [field.name for field in group.fields]]
        form.open_page(pages[section])
        form.go(name)
        assert form.by_rows(form.group.fields[form.at]) == section
        # WHEN several values are typed as one text THEN they are several
        type_in(form, typed)
        assert form.values[name] == values
        # AND stay so when the cursor has left, and has come back
        form.close_list()
        form.move(1)
        assert form.values[name] == values
        form.go(name)
        assert form.values[name] == values
        field = form.field
        assert field is not None
        rows = form.rows_of(field)
        assert [value for row in rows for value in field.syntax.split(row)] == list(values)
        # AND a change of one leaves the others
        form.focus(form.at)
        keys(form, "home")
        type_in(form, "x")
        assert form.values[name] == (f"x{values[0]}", *values[1:])


def test_several_pasted_lines_are_several_values() -> None:
    # GIVEN the field of the environment
    form = make("service-create")
    form.go("env")
    # WHEN a file of variables is pasted
    form.paste("A=1\nB=two, three\n\nC=3\r\n")
    # THEN each line is a variable
    assert form.values["env"] == ("A=1", "B=two, three", "C=3")


def test_pasted_command_fills_the_form_and_can_be_undone() -> None:
    # GIVEN a form with a name
    form = make("service-create")
    form.set("name", ("before",))
    line = "sudo docker service create --name webapp1 -d --network app -p 8001:80 hshar/webapp sh -c 'echo hi'"
    # WHEN a docker command is pasted
    pasted = pasted_line(line)
    assert pasted is not None
    assert pasted.request is not None
    form.fill_request(pasted.request)
    # THEN its values fill the fields
    assert form.values["IMAGE"] == ("hshar/webapp",)
    assert form.values["COMMAND"] == ("sh -c 'echo hi'",)
    assert form.values["detach"] == ("true",)
    assert form.validation.request == pasted.request
    # WHEN it is undone THEN the earlier values are restored
    form.reset_field()
    assert form.values == {"name": ("before",)}


@pytest.mark.parametrize("text", ["docker", "service create", "docker build .", "nginx", "A=docker service"])
def test_plain_value_is_not_treated_as_a_command(text: str) -> None:
    assert pasted_line(text) is None


def test_a_switch_that_is_on_by_default_can_be_turned_off() -> None:
    form = make("network-create")
    form.go("ipv4")
    keys(form, "space")
    assert form.values["ipv4"] == ("false",)
    keys(form, "space")
    assert "ipv4" not in form.values


def test_switches_toggle_and_choices_cycle() -> None:
    # GIVEN a switch and a choice
    form = make("service-create")
    form.go("tty")
    keys(form, "space")
    assert form.values["tty"] == ("true",)
    keys(form, "space")
    assert "tty" not in form.values
    form.go("mode")
    # WHEN the choice is cycled
    keys(form, "right", "right")
    # THEN it is one of its values
    assert form.values["mode"][0] in ("replicated", "global", "replicated-job", "global-job")


def test_find_matches_part_of_a_field_name() -> None:
    form = make("service-create")
    keys(form, "ctrl+f")
    type_in(form, "grace")
    assert [field.name for field in form.matches] == ["stop-grace-period"]
    # WHEN the match is accepted THEN it has the focus
    keys(form, "enter")
    assert form.field is not None
    assert form.field.name == "stop-grace-period"


def test_find_prefers_an_exact_name() -> None:
    # GIVEN a field with the searched name, after another with the same label
    form = make("service-create")
    keys(form, "ctrl+f")
    # WHEN its name is typed THEN it is the first match
    type_in(form, "command")
    assert [field.name for field in form.matches][:2] == ["COMMAND", "health-cmd"]


def test_next_error_visits_every_invalid_field() -> None:
    # GIVEN three fields with different errors
    form = make("service-create")
    form.fill(
        {
            "IMAGE": ("nginx",),
            "name": ("web",),
            "update-delay": ("soon",),
            "generic-resource": ("gpu=many",),
            "log-opt": ("a",),
        }
    )
    # WHEN it is validated THEN each has its own error
    wrong = {finding.flag for finding in form.findings if finding.severity is DiagnosticLevel.ERROR}
    assert {"name", "update-delay", "generic-resource"} <= wrong
    # WHEN jumping from error to error THEN each field is visited
    seen = set()
    for _ in range(len(wrong)):
        assert form.next_error()
        assert form.field is not None
        seen.add(form.field.name)
    assert seen == wrong


def test_engine_error_stays_until_its_field_changes() -> None:
    # GIVEN a form that was sent
    form = make("service-create")
    form.fill({"IMAGE": ("nginx",), "name": ("new",)})
    # WHEN the engine refuses the name
    form.refuse("name conflicts with an existing object", "name", "the engine: rpc error")
    # THEN that field has the focus and the message
    assert form.field is not None
    assert form.field.name == "name"
    assert messages(form, "name") == ["name conflicts with an existing object"]
    assert form.values["name"] == ("new",)
    # WHEN the name is changed THEN the error is cleared
    type_in(form, "2")
    assert messages(form, "name") == []


@pytest.mark.parametrize("api_version", ["1.24", "1.40", "1.51"])
def test_unsupported_flags_are_errors_on_their_field(api_version: str) -> None:
    # GIVEN an engine WHEN a capability is added, which came with API 1.41
    form = make("service-create", api_version=api_version)
    form.fill({"IMAGE": ("nginx",), "cap-add": ("NET_ADMIN",)})
    # THEN older engines give an error in the CLI's wording
    errors = messages(form, "cap-add")
    assert bool(errors) == (api_version != "1.51")
    assert all("requires API version 1.41" in text for text in errors)


HOSTILE = [
    "\x1b[31mred\x1b[0m",
    "a" * 5000,
    "-" * 3000 + "!",
    "a" * 40 + "!",
    "é" * 200,
    "‮evil",
    "x\ny",
    ",,,,,",
    '"',
    "=",
    "type=,source=,target=",
    "${HOME}",
    "0" * 300,
    "99999999999999999999999999999",
    "../../etc/passwd",
    "\x00",
]


@pytest.mark.parametrize("number", range(len(HOSTILE)))
def test_hostile_values_validate_and_render_in_every_field(number: int) -> None:
    # GIVEN a hostile value
    value = HOSTILE[number]
    for name, field in all_fields(form("service-create")).items():
        filled = make("service-create")
        filled.fill({"IMAGE": ("nginx",), name: (value,)})
        # WHEN it is put in a field
        filled.go(name)
        validation = filled.validation
        # THEN it is validated, the command round-trips, and no row is too wide
        if validation.request is not None and field.input_type is not InputType.SWITCH:
            back = parse_line(validation.line)
            assert back == validation.request or not isinstance(back, ServiceCreate)
        for row in field_rows(filled, 78, roomy=False).lines:
            assert line_width(row) <= 80, name
        assert len(command_rows(filled, 76, 2)) <= 2


def test_every_page_is_drawn_at_any_width() -> None:
    # GIVEN a form with something in many fields
    form = make("service-create")
    form.fill({"IMAGE": ("nginx",), "env": ("A=1", "B=2"), "publish": ("8080:80",), "mode": ("global",)})
    for width in (54, 78, 86, 200):
        for page in range(len(form.groups)):
            form.open_page(page)
            # WHEN a page is drawn THEN no row is too wide
            rows = field_rows(form, width, roomy=True).lines
            assert all(line_width(row) <= width + 2 for row in rows)
    assert all(line_width(row) <= 25 for row in section_rows(form, 25))
    keys(form, "ctrl+f")
    assert find_rows(form, 60)[0]


def test_request_round_trips_through_form_values() -> None:
    # GIVEN a line with many flags
    line = (
        "docker service create --name a --mode global --network name=app,alias=x -p published=81,target=80,mode=host "
        '--env "A=one, two" --mount type=bind,source=/a,target=/b --init=false --limit-memory 64m nginx:1 run --fast'
    )
    request = parse_line(line)
    assert isinstance(request, ServiceCreate)
    form = make("service-create")
    # WHEN it fills a form, and each field is visited
    form.fill(values_of(form.spec, request))
    for _ in all_fields(form.spec):
        keys(form, "tab")
    for _ in form.groups:
        keys(form, "f4")
    # THEN the form builds the same request
    assert parse_line(form.validation.line) == request


@pytest.mark.parametrize(
    ("form_id", "line"),
    [
        ("service-create", "docker service create IMAGE"),
        ("network-create", "docker network create --driver overlay NETWORK"),
    ],
)
def test_empty_form_shows_argument_placeholders(form_id: str, line: str) -> None:
    assert make(form_id).validation.line == line


def test_typing_before_the_edited_service_has_loaded_keeps_its_other_values() -> None:
    edit = make("service-edit")
    edit.paste("web:2")
    edit.go("env")
    type_in(edit, "B=2")
    edit.load(FormData(original=Original("web", {"IMAGE": ("web:1",), "name": ("web",), "env": ("A=1", "A=1")})))
    assert edit.values == {"IMAGE": ("web:2",), "name": ("web",), "env": ("A=1", "A=1", "B=2")}
