"""A change of placement replaces a task whose registry login is outdated, and no login can be read."""

from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from backends.change.effects import Action
from backends.change.predict import tasks
from backends.change.service.logins import sets_login
from backends.change.steps import ApiCall
from backends.model import UpdateStatus
from tests.unit.backends.change.test_data_hazards import MAY_MISS, NONE, STOPS, Swarm, spec

MAY_BE_REPLACED = "Tasks of db may be replaced"


def database(**fields):
    """The task of ``db`` was created at time 100."""
    swarm = Swarm().running(spec(), "w1")
    old = swarm.snapshot
    services = {"db": changed(old.services["db"], **{"previous_image": "a", "updated": 200.0} | fields)}
    swarm.snapshot = replace(
        old, services=services, tasks={t.id: changed(t, created=100.0) for t in old.tasks.values()}
    )
    return swarm


def test_a_pin_after_another_write_warns_without_stopping_a_script():
    database().check(spec(on="w1"), NONE, MAY_BE_REPLACED)


def test_a_wider_constraint_gets_the_guard_for_data():
    new = spec()
    new["TaskTemplate"]["Placement"]["Constraints"] = ["node.role==worker"]
    database().check(new, STOPS, MAY_BE_REPLACED, MAY_MISS)


@pytest.mark.parametrize(
    "fields", [{"previous_image": ""}, {"updated": 99.0}, {"update": UpdateStatus(state="completed", started=99.0)}]
)
def test_a_task_that_is_newer_than_the_last_write_is_kept(fields):
    database(**fields).check(spec(on="w1"), NONE)


@pytest.mark.parametrize("sends_login", [False, True])
def test_a_task_with_other_constraints_is_replaced_only_by_a_new_login(sends_login):
    snapshot, pinned = database().snapshot, spec(on="w1")
    service, templates = snapshot.services["db"], dict.fromkeys(snapshot.tasks, spec()["TaskTemplate"])
    update = tasks.SpecUpdate(pinned, pinned, {}, templates)
    update = tasks.with_other_logins(update, service, snapshot, sets_login=sends_login)
    effects = [(effect.action, effect.certain) for effect in tasks.updated(service, service, update, snapshot)]
    assert effects == [(Action.REPLACE, False)] * sends_login


@pytest.mark.parametrize(
    ("query", "headers", "expected"),
    [
        ("registryAuthFrom=spec", {}, False),
        ("registryAuthFrom=previous-spec", {}, True),
        ("rollback=previous", {}, True),
        ("version=1", {"X-Registry-Auth": "e30="}, True),
    ],
)
def test_which_updates_set_a_login(query, headers, expected):
    assert sets_login(ApiCall("POST", f"/services/db/update?{query}", {}, headers)) is expected
