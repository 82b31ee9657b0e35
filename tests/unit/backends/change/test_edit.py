"""Services read back as requests, and edits that send only what changed."""

from __future__ import annotations

import asyncio
import copy
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from backends.change.line import parse_line, parse_words
from backends.change.plan import compile_request
from backends.change.plan_summary import Effect
from backends.change.request import render, rendered_words
from backends.change.service.changes import changed_values, changes, strongest_effect
from backends.change.service.edit import as_create, unreproduced_fields, update_of
from backends.change.service.requests import ServiceCreate, ServiceUpdate
from backends.change.steps import Compiled
from backends.change.verbs import verb_for
from tests.unit.backends.change.lines import lines
from tests.unit.backends.change.support import StandIn, command_environment, recordings

NAMES = {f"nid-{name}": name for name in ("app", "front", "back")}
BEFORE: dict[str, Any] = recordings("cli-recorded")[0]["befores"][0]


def _spec(words: list[str]) -> dict[str, Any] | None:
    """Returns the spec for a ``service create`` argv, or ``None`` if it is rejected."""
    request = parse_words(words)
    assert isinstance(request, ServiceCreate)
    result = asyncio.run(compile_request(request, StandIn(), command_environment({})))
    if not isinstance(result, Compiled):
        return None
    body = result.writes[0].body
    assert isinstance(body, dict)
    return body


def _updated(before: dict[str, Any], update: ServiceUpdate) -> dict[str, Any]:
    result = asyncio.run(compile_request(update, StandIn(service=copy.deepcopy(before)), command_environment({})))
    assert isinstance(result, Compiled), result
    body = result.writes[0].body
    assert isinstance(body, dict)
    return body


def _as_sets(request: ServiceCreate) -> dict[str, list[str]]:
    """Returns the flags with sorted values, without the defaults that an update writes."""
    written = {
        "update-parallelism": "1",
        "rollback-parallelism": "1",
        "restart-condition": "any",
        "stop-grace-period": "10s",
        "hostname": "",
        "memory-swappiness": "-1",
    }
    flags = {name: sorted(set(values)) for name, values in request.options.items}
    return {name: values for name, values in flags.items() if values != [written.get(name)]}


@settings(max_examples=60, deadline=None)
@given(st.data())
def test_service_spec_round_trips_through_create(data: st.DataObject) -> None:
    # GIVEN the spec of a random command line
    spec = _spec(data.draw(lines(verb_for(ServiceCreate))))
    if spec is None:
        return
    # WHEN it is read back and created again, through the line
    request = parse_line(render(as_create(spec, NAMES)))
    assert isinstance(request, ServiceCreate)
    again = _spec(list(rendered_words(request)))
    # THEN the spec is the same
    assert again is not None
    container = ("TaskTemplate", "ContainerSpec")
    # The digest is resolved again, and fields that the engine adds are not sent.
    resolved = ((*container, "Image"), ("TaskTemplate", "Placement", "Platforms"), (*container, "Isolation"))
    # A zero window equals an unset one.
    assert [c for c in changes(spec, again) if c.path not in resolved and (c.before or c.after)] == []


@settings(max_examples=60, deadline=None)
@given(st.data())
def test_edit_produces_the_values_in_the_form(data: st.DataObject) -> None:
    # GIVEN two services of one mode
    verb = verb_for(ServiceCreate)
    before, wanted = _spec(data.draw(lines(verb))), _spec(data.draw(lines(verb)))
    if before is None or wanted is None:
        return
    before.setdefault("Name", "web")
    wanted["Name"], wanted["Mode"] = before["Name"], before["Mode"]
    form = as_create(wanted, NAMES)
    # WHEN the first is edited into the second
    update = update_of("web", before, form, NAMES)
    if not isinstance(update, ServiceUpdate):
        return  # the edit cannot be expressed as an update
    after = _updated(before, update)
    # THEN the result matches the form
    assert _as_sets(as_create(after, NAMES)) == _as_sets(form)
    # and the update round-trips as a command line
    assert parse_line(render(update)) == update


def test_clearing_the_swap_limit_is_refused() -> None:
    before = copy.deepcopy(BEFORE)
    before["TaskTemplate"].setdefault("Resources", {})["SwapBytes"] = 1 << 30
    (error,) = update_of("web", before, as_create(BEFORE, NAMES), NAMES)
    assert "cannot unset the swap limit" in str(error)


def test_an_unchanged_form_sends_nothing() -> None:
    # WHEN a service is opened and saved without a change
    update = update_of("web", BEFORE, as_create(BEFORE, NAMES), NAMES)
    # THEN no flag is written
    assert update == ServiceUpdate(name="web")
    assert _updated(BEFORE, ServiceUpdate(name="web")) == BEFORE


def test_update_preserves_unknown_fields_and_mount_order() -> None:
    # GIVEN a service with fields that we do not know, and mounts that are in no order
    before = copy.deepcopy(BEFORE)
    before["Future"] = {"A": [1, None]}
    before["TaskTemplate"]["ContainerSpec"]["Privileges"] = {"Seccomp": {"Mode": "unconfined"}}
    before["TaskTemplate"]["ContainerSpec"]["Mounts"] = [
        {"Type": "volume", "Source": "z", "Target": "/z", "TmpfsOptions": {"Options": [["noexec"]]}},
        {"Type": "volume", "Source": "a", "Target": "/a"},
    ]
    # WHEN a label is added
    request = parse_line("docker service update --label-add x=1 web")
    assert isinstance(request, ServiceUpdate)
    after = _updated(before, request)
    # THEN nothing else differs, and no task restarts
    assert after == {**before, "Labels": {"tier": "front", "x": "1"}}
    assert strongest_effect(changes(before, after)) is Effect.NONE


@pytest.mark.parametrize(
    ("line", "effect"),
    [
        ("--replicas 5", Effect.NONE),
        ("--label-add a=b", Effect.NONE),
        ("--update-delay 3s --rollback-order start-first", Effect.NONE),
        ("--container-label-add a=b", Effect.RESTARTS),
        ("--env-add A=2", Effect.RESTARTS),
        ("--env-add A=1", Effect.NONE),
        ("--publish-add 9000:90", Effect.RESTARTS),
        ("--endpoint-mode dnsrr", Effect.RESTARTS),
        ("--restart-delay 9s", Effect.RESTARTS),
        ("--limit-memory 1g", Effect.RESTARTS),
        ("--force", Effect.RESTARTS),
        ("--constraint-add node.role==worker", Effect.MOVES),
        ("--placement-pref-add spread=node.id", Effect.MOVES),
        ("--replicas-max-per-node 2 --label-add a=b", Effect.MOVES),
        ("--mount-rm /nosuch", Effect.NONE),
        ("--mount-add type=volume,source=data,target=/data", Effect.NONE),
    ],
)
def test_each_flag_has_its_effect_on_tasks(line: str, effect: Effect) -> None:
    # WHEN a service is updated
    request = parse_line(f"docker service update {line} web")
    assert isinstance(request, ServiceUpdate)
    assert strongest_effect(changes(BEFORE, _updated(BEFORE, request))) is effect


def test_a_duplicate_keeps_all_but_the_digest() -> None:
    # WHEN a service is duplicated
    request = as_create(BEFORE, NAMES)
    # THEN its command has the tag, whose digest is resolved again
    assert request.image == "web:1"
    assert request.options.values("network") == ("front",)
    assert request.options.values("publish") == ("8080:80",)
    assert unreproduced_fields(BEFORE, NAMES) == ()


def test_duplicate_reports_fields_it_would_lose() -> None:
    # GIVEN a service with a field that no flag sets
    before = copy.deepcopy(BEFORE)
    before["TaskTemplate"]["ContainerSpec"]["Privileges"] = {"NoNewPrivileges": True}
    # THEN the field is reported
    assert unreproduced_fields(before, NAMES) == (("TaskTemplate", "ContainerSpec", "Privileges", "NoNewPrivileges"),)


@pytest.mark.parametrize(
    ("change", "flag"),
    [
        ({"name": "other"}, "name"),
        ({"mode": "global"}, "mode"),
        ({"log-driver": ""}, "log-driver"),
        ({"publish": ("8080:80", "8081:80")}, ""),
        ({"health-start-interval": "2s"}, "health-start-interval"),
    ],
)
def test_unsupported_update_is_an_error_on_its_field(change: dict[str, Any], flag: str) -> None:
    # GIVEN a form with a value that docker service update cannot set
    form = as_create(BEFORE, NAMES)
    options = form.options
    for name, value in change.items():
        options = options.with_values(
            verb_for(ServiceCreate).table, name, value if isinstance(value, tuple) else (value,)
        )
    # WHEN it is converted to an update
    result = update_of("web", BEFORE, ServiceCreate(image=form.image, command=form.command, options=options), NAMES)
    # THEN the field is named
    assert isinstance(result, ServiceUpdate) if not flag else isinstance(result, tuple)
    if isinstance(result, tuple):
        assert [error.flag for error in result] == [flag]


def test_port_removal_that_would_remove_another_is_an_error() -> None:
    # GIVEN two published ports with one container port
    before = copy.deepcopy(BEFORE)
    port = before["EndpointSpec"]["Ports"][0]
    before["EndpointSpec"]["Ports"] = [port, {**port, "PublishedPort": 8081}]
    form = as_create(before, NAMES)
    options = form.options.with_values(verb_for(ServiceCreate).table, "publish", ("8080:80",))
    # WHEN one of them is taken out
    result = update_of("web", before, ServiceCreate(image=form.image, command=form.command, options=options), NAMES)
    # THEN the other one is named
    assert isinstance(result, tuple)
    assert "removing 8081:80 would also remove 8080:80" in result[0].message


def test_derived_changes_are_not_listed() -> None:
    # GIVEN a new image with its platforms, a counted restart, and a variable of that name
    old = {"TaskTemplate": {"ForceUpdate": 0, "ContainerSpec": {"Image": "a:1", "Env": ["ForceUpdate=1"]}}}
    new = {
        "TaskTemplate": {
            "ForceUpdate": 1,
            "Placement": {"Platforms": [{"OS": "linux"}]},
            "ContainerSpec": {"Image": "a:2", "Env": ["ForceUpdate=2"]},
        }
    }
    # THEN the image and the variable are named
    values = changed_values(changes(old, new), {})
    assert [value.message for value in values] == ["image: a:1 → a:2.", "env ForceUpdate: 1 → 2."]
