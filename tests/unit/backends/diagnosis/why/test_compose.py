"""A fix as lines of a Compose file."""

from unittest.mock import Mock

import pytest

from backends.diagnosis.fix import Fix, FixEffect, FixStep
from backends.diagnosis.why.compose import compose_lines, spec_lines
from backends.model import STACK_LABEL, STOPPED_LABEL, Snapshot
from backends.model.base import HELD_LABEL


def spec(password):
    container = {"Image": "web:1", "Env": [f"DB_PASSWORD={password}", "A=1"], "Args": ["run", password]}
    template = {"ContainerSpec": container, "Placement": {"Constraints": ["node.role==a", "node.role==b"]}}
    return {"Name": "s_web", "Labels": {STACK_LABEL: "s"}, "TaskTemplate": template, "Mode": {"Replicated": {}}}


async def call(method, path, **_):
    assert method == "GET"
    assert not path.startswith("/distribution")
    if path.startswith("/networks"):
        return {"Id": "proxy"}
    service = {"ID": "1", "Version": {"Index": 1}, "Spec": spec("hunter2new"), "PreviousSpec": spec("hunter2old")}
    return service if path.startswith("/services") else []


@pytest.mark.parametrize(
    ("command", "changed"),
    [
        ("update --image web:VALUE s_web", "- image: web:1 + image: web:VALUE"),
        (f"update --image web:2@sha256:{'0' * 64} s_web", "- image: web:1 + image: web:2"),
        (f"update --image web:1@sha256:{'0' * 64} s_web", f"- image: web:1 + image: web:1@sha256:{'0' * 64}"),
        ("update --constraint-rm node.role==a s_web", "- - node.role==a"),
        ("update --env-add DB_PASSWORD=VALUE s_web", "- - DB_PASSWORD=*** + - DB_PASSWORD=VALUE"),
        ("update --env-add 'B=$x' s_web", "+ - B=$$x"),
        ("update --args go s_web", '- command: ["run", "***"] + command: ["go"]'),
        ("update --limit-memory VALUE s_web", '+ resources: + limits: + memory: "VALUE"'),
        ("update --health-start-period VALUE s_web", '+ healthcheck: + start_period: "VALUE"'),
        ("update --network-add proxy s_web", "+ networks: + proxy: null + proxy: + external: true"),
        ("scale s_web=2", "+ replicas: 2"),
        ("update --force s_web", ""),
        ("rollback s_web", "- - DB_PASSWORD=*** + - DB_PASSWORD=*** (changed)"),
    ],
)
async def test_only_the_differences_are_shown(command, changed) -> None:
    fix = Fix((FixStep(f"docker service {command}", (FixEffect.REPLACE_TASKS,), ("VALUE",)),))
    lines = await compose_lines(fix, Mock(call=call, api_version="1.45"), Snapshot())
    assert " ".join(word for text in lines if text[0] != " " for word in text.split()) == changed
    assert lines[:2] == (("  services:", "    web:") if changed else ())


@pytest.mark.parametrize("label", [STOPPED_LABEL, HELD_LABEL])
def test_the_start_of_what_dnet_tui_has_stopped_changes_no_file(label) -> None:
    after = spec("x") | {"Mode": {"Replicated": {"Replicas": 1}}}
    before = spec("x") | {"Mode": {"Replicated": {"Replicas": 0}}, "Labels": {STACK_LABEL: "s", label: "1"}}
    assert spec_lines(before, after, Snapshot()) == ()


def test_a_stopped_service_that_was_scaled_up_by_hand_gets_its_lines() -> None:
    before = spec("x") | {"Mode": {"Replicated": {"Replicas": 2}}, "Labels": {STACK_LABEL: "s", STOPPED_LABEL: "1"}}
    after = before | {"Mode": {"Replicated": {"Replicas": 3}}}
    assert spec_lines(before, after, Snapshot())[-1].split() == ["+", "replicas:", "3"]
