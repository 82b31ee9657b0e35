"""Editing a service in a form: only what differs is sent; two changes of one service side by side."""

from __future__ import annotations

import copy
from typing import Any

import pytest

from backends.change.line import parse_line
from backends.change.plan_summary import Effect
from backends.change.service.requests import ServiceUpdate
from tests.unit.tui.forms.support import keys, make, messages, type_in
from tui.forms.draw import field_rows
from tui.forms.merging import MergeRow, Side, merge_rows, merged
from tui.forms.model import Form
from tui.forms.service.edit import SPEC, StoredService, changed, key_of, original_of, specs, values_after
from tui.forms.spec import FormData
from tui.text.span import joined

STORED: dict[str, Any] = {
    "Name": "web",
    "Labels": {"team": "shop"},
    "TaskTemplate": {
        "ContainerSpec": {
            "Image": "shop/web:1@sha256:" + "a1" * 32,
            "Env": ["B=2", "A=1", "PASSWORD=geheim"],
            "Mounts": [
                {"Type": "volume", "Source": "z", "Target": "/z"},
                {"Type": "volume", "Source": "a", "Target": "/a", "Later": {"kept": True}},
            ],
            "Unknown": {"kept": 1},
        },
        "Resources": {"Limits": {"MemoryBytes": 268435456}},
        "Networks": [{"Target": "n-app"}],
    },
    "Mode": {"Replicated": {"Replicas": 2}},
    "EndpointSpec": {
        "Mode": "vip",
        "Ports": [{"Protocol": "tcp", "TargetPort": 80, "PublishedPort": 8080, "PublishMode": "ingress"}],
    },
}


def opened(spec: dict[str, Any] | None = None) -> Form:
    """The form of a service as it was read."""
    form = make(SPEC)
    stored = StoredService("s-web", "web", 31, copy.deepcopy(spec or STORED), {"n-app": "app"})
    form.load(FormData(original=original_of(stored)))
    return form


def test_visiting_all_fields_changes_nothing() -> None:
    # GIVEN a service in its form WHEN every field is visited
    form = opened()
    for _ in range(len(form.groups)):
        for _ in range(len(form.group.fields) + 1):
            keys(form, "tab")
        keys(form, "f4")
    # THEN nothing differs
    assert not form.touched
    assert form.validation.line == "docker service update web"
    assert changed(form.view) == ()


def test_only_changed_values_are_sent() -> None:
    # GIVEN a service in its form
    form = opened()
    # WHEN a port, a variable and the memory limit are changed
    form.go("publish")
    type_in(form, ", 8002:8080")
    form.go("limit-memory")
    keys(form, "ctrl+u")
    type_in(form, "384m")
    form.set("env", ("B=2", "A=9", "PASSWORD=geheim"))
    # THEN the command has only these flags
    assert form.validation.request == parse_line(
        "docker service update --publish-add 8002:8080 --env-add A=9 --limit-memory 384m web"
    )
    # AND each field shows its previous value
    form.open_page(0)
    text = joined(field_rows(form, 90, roomy=True).lines)
    assert "was 256m" in text
    assert "was 8080:80" in text


def test_unknown_fields_and_the_order_of_mounts_are_kept() -> None:
    # GIVEN a service with fields that this program does not know
    form = opened()
    # WHEN a label is changed
    form.set("label", ("team=shop", "tier=web"))
    request = form.view.request
    assert request is not None
    result = specs(form.view, request)
    assert result is not None
    before, after = result
    # THEN all else is as it was read, and no task restarts
    before["Labels"] = after["Labels"]
    assert before == after
    assert [change.effect for change in changed(form.view)] == []


def test_each_changed_value_has_its_effect() -> None:
    # GIVEN a label and a variable that differ
    form = opened()
    form.set("label", ("team=other",))
    form.set("env", ("B=3", "A=1", "PASSWORD=geheim"))
    effects = {change.label(): change.effect for change in changed(form.view)}
    assert effects == {"label team": Effect.NONE, "env B": Effect.RESTARTS}


def test_side_panel_hides_secrets() -> None:
    # GIVEN a variable whose name says that it is secret
    form = opened()
    form.set("env", ("B=2", "A=1", "PASSWORD=neu"))
    # WHEN the differences are drawn
    text = joined(SPEC.side(form.view, 44))
    # THEN its values are not in it
    assert "PASSWORD" in text
    assert "neu" not in text
    assert "geheim" not in text


@pytest.mark.parametrize("name", ["name", "mode", "max-concurrent"])
def test_immutable_fields_are_read_only(name: str) -> None:
    # GIVEN a field that no update can write
    form = opened()
    before = form.values
    form.go(name)
    # WHEN text is typed into it
    type_in(form, "x")
    keys(form, "space", "right", "ctrl+u")
    # THEN the value is unchanged, and the form has the reason
    assert form.values == before
    assert form.read_only_reason


def test_pasted_update_fills_the_form() -> None:
    # GIVEN the form of a service
    form = opened()
    request = parse_line("docker service update --env-rm A --replicas 5 --network-rm app --image shop/web:2 web")
    assert isinstance(request, ServiceUpdate)
    assert key_of(request, form.ctx.snapshot) is not None
    # WHEN a line of an update is pasted
    values = values_after(form.view, request)
    assert not isinstance(values, str)
    form.fill(values)
    # THEN the fields have the resulting values, and the form gives the same request
    assert form.values["IMAGE"] == ("shop/web:2",)
    assert form.values["env"] == ("B=2", "PASSWORD=geheim")
    assert "network" not in form.values
    assert form.validation.request == request


def test_invalid_value_does_not_hide_other_changes() -> None:
    # GIVEN an invalid value in a keyed list
    form = opened()
    form.set("mount", ("type=volume,source=z,target=/z", "nonsense"))
    form.set("replicas", ("4",))
    # THEN its field has an error, nothing is sent, and the other changes are still listed
    assert messages(form, "mount")
    assert form.validation.request is None
    assert [change.label() for change in changed(form.view)] == ["replicas"]


LISTS = ("env", "publish", "label", "mount")


def merge(read: dict[str, Any], theirs: dict[str, Any], yours: dict[str, Any]) -> tuple[MergeRow, ...]:
    return merge_rows(read, theirs, yours, LISTS)


def test_one_sided_changes_merge_without_conflict() -> None:
    # GIVEN an image changed here, and a variable changed there
    read = {"IMAGE": ("a:1",), "env": ("A=1", "B=2")}
    theirs = {"IMAGE": ("a:1",), "env": ("A=9", "B=2")}
    yours = {"IMAGE": ("a:2",), "env": ("A=1", "B=2", "C=3")}
    # WHEN they are put side by side
    rows = merge(read, theirs, yours)
    # THEN there is no conflict, and the result has both changes
    assert not any(row.conflict for row in rows)
    assert merged(theirs, rows, {}) == {"IMAGE": ("a:2",), "env": ("A=9", "B=2", "C=3")}


def test_conflict_is_resolved_by_choosing_a_side() -> None:
    # GIVEN a limit that both changed, each to something else
    rows = merge({"limit-memory": ("256m",)}, {"limit-memory": ("512m",)}, {"limit-memory": ("384m",)})
    assert [row.conflict for row in rows] == [True]
    # WHEN a side is chosen THEN the result has its value
    assert merged({"limit-memory": ("512m",)}, rows, {0: Side.YOURS}) == {"limit-memory": ("384m",)}
    assert merged({"limit-memory": ("512m",)}, rows, {0: Side.THEIRS}) == {"limit-memory": ("512m",)}


def test_port_conflict_can_keep_both() -> None:
    # GIVEN a port that both published, for different things
    read = {"publish": ("8001:80",)}
    theirs = {"publish": ("8001:80", "8002:443")}
    rows = merge(read, theirs, {"publish": ("8001:80", "8002:8080")})
    assert rows[0].conflict
    assert rows[0].renamed == "8003:8080"
    # WHEN both are taken THEN yours is on the next free port
    assert merged(theirs, rows, {0: Side.BOTH})["publish"] == ("8001:80", "8002:443", "8003:8080")


def test_identical_changes_are_not_a_conflict() -> None:
    # GIVEN a variable gone on both sides, and one that both changed alike
    read, other = {"env": ("A=1", "B=2", "C=3")}, {"env": ("B=9", "C=3")}
    rows = merge(read, other, other)
    # THEN there is no conflict
    assert not any(row.conflict for row in rows)
    assert merged(other, rows, {}) == other


def test_removed_here_and_changed_there_is_a_conflict() -> None:
    # GIVEN a mount that was removed here and changed there
    read = {"mount": ("type=volume,source=a,target=/a",)}
    theirs = {"mount": ("type=volume,source=b,target=/a",)}
    rows = merge(read, theirs, {})
    assert [(row.key, row.conflict) for row in rows] == [("/a", True)]
    # WHEN yours is taken THEN it is gone
    assert merged(theirs, rows, {0: Side.YOURS}) == {}
