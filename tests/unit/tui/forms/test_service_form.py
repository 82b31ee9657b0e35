"""What newcomers type into the service form, and what it tells them."""

from __future__ import annotations

import pytest

from backends.model import Kind
from tests.unit.backends.change.world import NOW, by_id, node, world
from tests.unit.tui.forms.support import keys, make, type_in
from tui.forms.draw import field_rows
from tui.forms.model import Form


def _typed(name: str, text: str) -> Form:
    nodes = by_id(node("mgr", manager=True, labels={"disk": "ssd"}))
    form = make("service-create", world(nodes=nodes, listed=dict.fromkeys(Kind, NOW)))
    type_in(form, "nginx")
    form.go(name)
    type_in(form, text)
    return form


def _drawn(form: Form) -> str:
    return "\n".join("".join(text for text, _ in row) for row in field_rows(form, 78, roomy=False).lines)


@pytest.mark.parametrize("mode", ["global", "global-job"])
def test_a_mode_in_replicas_sets_the_mode(mode: str) -> None:
    # WHEN it is typed THEN it is the mode, and stays visible
    form = _typed("replicas", mode)
    keys(form, "tab")
    assert (form.validation.line, form.validation.errors) == (f"docker service create --mode {mode} nginx", ())
    assert mode in _drawn(form)
    # WHEN a number replaces it THEN the service is replicated again
    form.go("replicas")
    type_in(form, "3")
    assert form.validation.line == "docker service create --replicas 3 nginx"


@pytest.mark.parametrize("networks", [(), ("app",)])
def test_focused_networks_show_the_syntax_of_an_alias(networks: tuple[str, ...]) -> None:
    form = _typed("network", "")
    form.set("network", networks)
    assert "NAME,alias=ALIAS" in _drawn(form)


def test_only_the_focused_secret_offers_its_creation() -> None:
    form = _typed("secret", "unknown")
    assert "^o offers" in form.view.errors("secret")[0].suggestion
    form.go("name")
    assert "^o" not in form.view.errors("secret")[0].suggestion


@pytest.mark.parametrize(("typed", "sent"), [("disk=ssd", "disk==ssd"), ("disk!=hdd", "disk!=hdd")])
def test_a_node_label_is_a_constraint(typed: str, sent: str) -> None:
    form = _typed("constraint", typed)
    assert (form.values["constraint"], form.validation.errors) == ((f"node.labels.{sent}",), ())


@pytest.mark.parametrize(
    ("typed", "meant"), [("storage=nvme", "node.labels.storage==nvme"), ("role=manager", "node.role==manager")]
)
def test_another_pair_suggests_its_constraint(typed: str, meant: str) -> None:
    assert [f.suggestion for f in _typed("constraint", typed).validation.errors] == [f"use {meant}"]


def test_a_taken_name_suggests_the_edit_key() -> None:
    (finding,) = _typed("name", "web").view.errors("name")
    assert finding.suggestion == "use another name, or edit that service with e in Services"
