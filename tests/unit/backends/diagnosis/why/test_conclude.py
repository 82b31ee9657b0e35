"""What is added to any rule's explanation: the last change, the retry, what was not read, and redaction."""

from dataclasses import replace

import pytest
from msgspec import structs

from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.why.causes import ServiceCause
from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.last_change import last_change
from backends.diagnosis.why.queries import InspectQuery, TaskHistoryQuery
from backends.model import Kind, Task
from backends.state.service_health import Problem
from tests.unit.backends.diagnosis.why.cases import case_of


def template(*env, image="app:1"):
    return {"ContainerSpec": {"Image": image, "Env": list(env)}}


def updated(failed, *, previous=None, current=None, history=(), problem=Problem.CRASHING):
    spec = {"Name": "app", "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": current or failed}
    tasks = [
        {"Spec": one, "Status": {"State": state, "Err": "x" * (state == "failed"), "ContainerStatus": {"PID": 0}}}
        for one, state in history
    ]
    answers = {
        InspectQuery("", Kind.SERVICE, "s1"): {"Spec": spec, "PreviousSpec": {"TaskTemplate": previous}},
        TaskHistoryQuery("", "s1"): tasks,
    }
    case = case_of("the gears are jammed", spec=failed, answers=answers, previous_image="app:1")
    return replace(case, health=structs.replace(case.health, problem=problem))


@pytest.fixture
def fixed_by(monkeypatch):
    def diagnosed(case, fix):
        monkeypatch.setattr(
            "backends.diagnosis.why.conclude.explain",
            lambda _: Explanation(ServiceCause.UNEXPLAINED, "it fails", fix=fix),
        )
        return diagnose(case)

    return diagnosed


def test_without_a_cause_the_error_line_is_quoted_and_nothing_is_guessed():
    result = diagnose(case_of("Error: the gears are jammed", "    at fail (gears.js:3)", "bye", task={"exit_code": 3}))
    assert result.explanation.sentence == "the program exits with code 3 after logging: Error: the gears are jammed"
    assert not result.explanation.fix


def test_changes_are_those_since_the_spec_that_worked():
    good, bad, worse = template("A=1"), template("A=2"), template("A=2", "B=1")
    result = diagnose(updated(worse, previous=bad, history=[(good, "shutdown"), (bad, "shutdown"), (bad, "failed")]))
    assert (len(result.changes), result.changes_since_working) == (2, True)
    assert not result.explanation.fix, "the previous spec failed too"


def test_no_change_is_shown_for_a_spec_that_ran_until_it_lost_its_node():
    new, old = template("A=2"), template("A=1")
    case = updated(new, previous=old, history=[(new, "shutdown"), (old, "shutdown")])
    pending = structs.replace(case.task, state="pending", error="no suitable node (1 node not available for new tasks)")
    assert last_change(case).lines == ("env A: 1 → 2",)
    assert last_change(replace(case, task=pending)).lines == ()


def test_the_previous_spec_stands_in_for_expired_tasks():
    result = diagnose(updated(template("A=2"), previous=template("A=1")))
    assert (result.changes, result.changes_since_working) == (("env A: 1 → 2",), False)
    assert str(result.explanation.fix) == "docker service rollback app"


def test_a_forced_restart_is_no_change():
    result = diagnose(updated(template() | {"ForceUpdate": 1}, previous=template()))
    assert (result.changes, str(result.explanation.fix)) == ((), "")


@pytest.mark.parametrize(
    ("problem", "retry"),
    [
        (Problem.CRASHING, ""),
        (Problem.ATTEMPTS_USED_UP, "docker service update --force app"),
        (Problem.ROLLED_BACK, "docker service update --image app:2 app"),
    ],
)
def test_a_fix_on_a_node_is_followed_by_a_retry_if_swarm_has_given_up(fixed_by, problem, retry):
    case = updated(template(image="app:2"), current=template(), problem=problem)
    assert str(fixed_by(case, Fix.of(FixEffect.FILE_MODE, "chmod +r /data").on("w1")).retry) == retry


def test_a_rolled_back_update_is_repeated_with_the_correction(fixed_by):
    case = updated(template("A=bad", image="app:2"), current=template(), problem=Problem.ROLLED_BACK)
    fix = str(fixed_by(case, case.update("--env-add", "A=good")).explanation.fix)
    assert ("--image app:2" in fix, "A=good" in fix, "A=bad" in fix) == (True, True, False)


def test_a_correction_that_only_undoes_a_rolled_back_update_is_no_fix(fixed_by):
    case = updated(template("A=bad"), current=template(), problem=Problem.ROLLED_BACK)
    result = fixed_by(case, case.update("--env-rm", "A")).explanation
    assert (str(result.fix), "--env-rm A" in result.advice) == ("", True)


def test_a_rollback_is_not_called_the_change_that_failed():
    # GIVEN that Swarm has kept a task of the update that it stopped, but not the one that failed
    case = updated(template(), history=[(template(image="app:2"), "shutdown")], problem=Problem.ROLLED_BACK)
    result = diagnose(replace(case, task=Task(id="")))
    assert (result.explanation.sentence, result.changes) == ("the task that failed is no longer known", ())


def test_secrets_are_hidden_in_the_log_the_sentence_and_the_fix(fixed_by):
    case = case_of("Error: hunter2hunter2 is jammed", env=("DB_PASSWORD=hunter2hunter2",))
    assert "hunter2" not in repr(diagnose(case))
    result = fixed_by(case, case.update("--args", "serve hunter2hunter2"))
    assert ("hunter2" in repr(result), result.explanation.fix.placeholders) == (False, ("***",))


def test_it_says_what_access_to_the_node_would_add():
    result = diagnose(case_of(error="task: non-zero exit (137)", task={"exit_code": 137}))
    assert result.inaccessible == ("w1",)
    assert result.unchecked[-1].startswith("Access to w1 would show")
