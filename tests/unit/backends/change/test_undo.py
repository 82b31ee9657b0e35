"""Undo commands are built from the values before the change."""

from __future__ import annotations

import copy
from typing import Any

import pytest

from backends.change.service.changes import changes
from backends.change.steps import Compiled
from tests.unit.backends.change.planned import BEFORE, planned, undo_line
from tests.unit.backends.change.support import StandIn, command_environment
from tests.unit.backends.change.support import compiled as compile_words


@pytest.mark.parametrize(
    ("line", "undo"),
    [
        ("service scale web=9", "docker service scale web=2"),
        ("service update --replicas 9 web", "docker service update --replicas 2 web"),
        ("service update --env-add A=7 web", "docker service update --env-add A=1 web"),
        ("service update --label-rm tier web", "docker service update --label-add tier=front web"),
        ("service rollback web", "docker service rollback web"),
        ("service create --name new nginx", "docker service rm new"),
        ("network create -d overlay n", "docker network rm n"),
        (
            "network rm lonely",
            "docker network create --driver overlay --attachable --subnet 10.0.2.0/24 --gateway 10.0.2.1 "
            "--label env=test lonely",
        ),
        ("network connect --alias db1 lonely box", "docker network disconnect lonely box"),
        ("network disconnect blog box", "docker network connect blog box"),
        ("node update --availability drain w1", "docker node update --availability active w1"),
        (
            "node update --label-add zone=b --label-add new=1 w1",
            "docker node update --label-add zone=a --label-rm new w1",
        ),
        ("node promote w1", "docker node demote w1"),
        ("swarm init", "docker swarm leave --force"),
    ],
)
def test_change_has_an_undo_command(line: str, undo: str) -> None:
    # WHEN a change is planned
    change_plan = planned(line)
    # THEN the plan has and shows the undo command
    assert undo_line(change_plan) == undo
    assert dict(change_plan.facts)["undo"].startswith(undo)


@pytest.mark.parametrize(
    ("line", "word"),
    [
        ("service rm web", "recreated"),
        ("network rm lonely broken", "recreated"),
        ("secret rm db_pass", "content is deleted"),
        ("node rm --force w2", "must rejoin"),
        ("swarm join-token --rotate worker", "cannot restore"),
    ],
)
def test_irreversible_change_gives_a_reason(line: str, word: str) -> None:
    change_plan = planned(line)
    assert undo_line(change_plan) == ""
    assert word in dict(change_plan.facts)["undo"]


def test_undo_restores_the_previous_spec() -> None:
    # GIVEN a service that is changed in many ways
    line = (
        "service update --env-add A=7 --env-add NEW=x --env-rm B --label-add x=y --publish-add 9000:90 "
        "--limit-memory 64m --mount-add type=tmpfs,target=/t --update-delay 9s web"
    )
    change_plan = planned(line)
    assert change_plan.compiled is not None
    (target,) = change_plan.compiled.targets
    # WHEN its undo command is compiled against the new spec
    engine = StandIn(service=copy.deepcopy(target.after))
    back = compile_words(undo_line(change_plan).split(), engine, command_environment({}))
    assert isinstance(back, Compiled)
    # THEN the previous spec is restored
    assert _changed(back.targets[0].after, target.before) == ()


def _changed(new: Any, other: Any) -> Any:
    return changes(other, new)


def test_undo_does_not_show_previous_secrets() -> None:
    # GIVEN a variable with a secret
    spec = copy.deepcopy(BEFORE)
    spec["TaskTemplate"]["ContainerSpec"]["Env"] = ["DB_PASSWORD=hunter2"]
    # WHEN it is changed
    change_plan = planned("service update --env-add DB_PASSWORD=other web", service=spec)
    # THEN neither value is shown
    shown = " ".join((*change_plan.lines, change_plan.redacted_command, dict(change_plan.facts)["undo"]))
    assert "hunter2" not in shown
    assert "other" not in shown
    assert "env DB_PASSWORD: *** → ***." in change_plan.lines
