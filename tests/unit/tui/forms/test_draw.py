"""Forms with long names and values."""

import dataclasses

import pytest
from msgspec.structs import replace

from backends.change.diagnostic import error
from tests.unit.backends.change.world import world
from tests.unit.tui.forms.support import keys, make, type_in
from tui.forms.draw import command_rows, error_rows, field_rows, side_rows
from tui.forms.fields import all_fields
from tui.forms.keys import idle_actions
from tui.forms.network.shared import SPEC as MACVLAN
from tui.forms.spec import FormData
from tui.text.fit import line_width
from tui.text.span import joined, plain


@pytest.mark.parametrize("value", ["x" * 100, "a b " * 25, "界" * 50, "x" * 900])
def test_an_edited_value_wraps_and_keeps_its_cursor(value):
    form = make("service-create")
    form.open_section("env")
    form.paste(f"CATALOG_URL={value}")
    assert ("CATALOG_URL=" in joined(field_rows(form, 78, roomy=False).lines)) == (len(value) < 900)
    for _ in range(70):
        rows = field_rows(form, 78, roomy=False).lines
        assert sum("reverse" in style for row in rows for _, style in row) == 1
        assert max(map(line_width, rows)) <= 78
        keys(form, "left")


def test_a_shortened_command_keeps_its_image():
    form = make("service-create")
    form.fill({"IMAGE": ["shop/web:2026.12.29"], "env": [f"SETTING_{n}=on" for n in range(40)]})
    first, _, last = map(plain, command_rows(form, 75, 3))
    assert first.startswith("docker service create")
    assert first.endswith("more rows)")
    assert last.endswith("shop/web:2026.12.29")


def test_a_suggestion_is_offered_only_where_there_is_one():
    for name in all_fields(make("service-create").spec).keys() - {"env-file"}:
        form = make("service-create")
        form.go(name)
        assert ("form.offer" not in idle_actions(form)) == form.accept_offer(), name


def test_a_flag_finds_its_own_field_first():
    form = make("network-create")
    form.open_search()
    type_in(form, "--opt")
    assert form.matches[0].name == "opt"


def test_late_data_does_not_move_the_cursor():
    form = make("network-mesh")
    form.go("mtu")
    form.load(FormData(values={"subnet": ("10.0.0.0/24",)}))
    type_in(form, "1400")
    assert form.values["mtu"] == ("1400",)


def test_the_fields_of_nodes_have_distinct_labels():
    nodes = {
        id: replace(n, hostname=f"swarm-production-frankfurt-{n.name}.example.com") for id, n in world().nodes.items()
    }
    snapshot = dataclasses.replace(world(), nodes=nodes)
    drawn = field_rows(make(MACVLAN.for_cluster(MACVLAN, snapshot), snapshot), 78, roomy=False)
    assert len({plain(drawn.lines[at.line])[:27] for at in drawn.positions[-3:]}) == 3


@pytest.mark.parametrize(("ports", "public"), [([], False), (["9090:90"], True), (["90"], True)])
def test_a_loopback_port_is_not_called_public(ports, public):
    form = make("container-run")
    form.fill({"IMAGE": ["nginx"], "publish": ["127.0.0.1:18443:80", *ports]})
    text = joined(side_rows(form, 60))
    assert "127.0.0.1:18443" in text
    assert ("by anyone" in text) == public


@pytest.mark.parametrize(
    ("form_id", "values", "shown"),
    [
        ("swarm-ca", {"ca-key": ["/etc/ca.key"]}, "--ca-key /etc/ca.key"),
        ("service-create", {"health-cmd": ["curl -u app:hunter2 db"], "user": ["app:staff"]}, "--user app:staff"),
        ("service-create", {"IMAGE": ["curl"], "COMMAND": ["--user app:hunter2"]}, "curl --user '***'"),
    ],
)
def test_the_command_masks_each_value_by_its_own_flag(form_id, values, shown):
    # GIVEN an option that takes a secret only in other programs WHEN the command is drawn THEN only secrets are masked
    form = make(form_id)
    form.fill(values)
    text = joined(command_rows(form, 200, 9))
    assert shown in text
    assert "hunter2" not in text


def test_an_error_that_is_cut_under_its_field_can_be_read_in_full():
    form = make("service-create")
    form.refused = error("The cause is long. " * 20, form.field.name, "install it")
    assert "install it" not in joined(field_rows(form, 78, roomy=False).lines)
    assert plain(error_rows(form, form.field, 76)[-1]).endswith("install it")
