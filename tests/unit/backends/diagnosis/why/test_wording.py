"""What a diagnosis must mention in order not to mislead."""

import pytest

from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.report import why_entries
from backends.model import STACK_LABEL, MountSpec, Task
from backends.state.evaluation import services_health
from tests.unit.backends.diagnosis.why.cases import NOW, case_of


def explained(*log, **fields):
    return diagnose(case_of(*log, **fields)).explanation


def test_a_healthy_service_mentions_a_recent_failure():
    task = Task(id="t2", service_id="s1", node_id="n1", slot=1, state="running", created=NOW - 2, since=NOW)
    case = case_of(snapshot={"tasks": {"t2": task}})
    soon, later = (why_entries(case.snapshot, case.service.key, NOW + age)[0] for age in (5, 900))
    assert soon.is_fine
    assert soon.status == f"{later.status}; a task failed 7 s ago: task: non-zero exit (1)"


@pytest.mark.parametrize(("host", "bind"), [("api", "api"), ("::1", "[::1]")])
def test_gunicorn_cannot_assign_its_address(host, bind):
    log = (f"[1] [ERROR] {text} ('{host}', 8000)" for text in ("Invalid address:", "Can't connect to"))
    assert "-b 0.0.0.0:8000 api:app" in str(explained(*log, args=("gunicorn", "-b", f"{bind}:8000", "api:app")).fix)


def test_a_panic_is_quoted_instead_of_the_shutdown():
    assert (
        "after logging: jammed"
        in explained("PANIC:  jammed", "LOG:  shutting down due to startup process failure").message
    )


def test_an_entrypoint_may_drop_root():
    container = {"Config": {"Entrypoint": ["docker-entrypoint.sh"]}}
    spec = {"ContainerSpec": {"Secrets": [{"SecretName": "a", "File": {"Name": "a", "Mode": 0o444}}]}}
    result = explained("Error: /run/secrets/a is too open", secrets=(("a", "a"),), container=container, spec=spec)
    assert result.fix.placeholders == ("UID",)


def test_an_errno_after_a_path_is_no_secret():
    line = "[error] Error when reading /var/lib/rabbitmq/.erlang.cookie: eacces"
    assert diagnose(case_of(line)).log == (line,)


def test_a_blank_command():
    assert "is blank" in explained("/run.sh: line 3: exec:  : not found", args=(" ",), task={"exit_code": 127}).message


@pytest.mark.parametrize("labels", [{}, {STACK_LABEL: "s"}])
def test_a_deploy_undoes_an_added_group(labels):
    path = "/var/run/docker.sock"
    mounts = (MountSpec(type="bind", source=path, target=path),)
    fix = explained(f"dial unix {path}: connect: permission denied", mounts=mounts, user="9", labels=labels).fix
    assert ("root" in fix.warning, "deploy undoes" in fix.warning) == (True, bool(labels))


@pytest.mark.parametrize("error", ["context canceled", "starting container failed: context canceled"])
def test_a_task_that_an_update_cancelled_is_no_recent_failure(error):
    task = Task(id="t2", service_id="s1", node_id="n1", slot=1, state="running", created=NOW - 2, since=NOW)
    case = case_of(error=error, task={"state": "rejected"}, snapshot={"tasks": {"t2": task}})
    (entry,) = why_entries(case.snapshot, case.service.key, NOW + 5)
    assert (entry.state, "failed" in entry.status) == ("healthy", False)


@pytest.mark.parametrize(("age", "slot", "says"), [(20, 1, "exit (3)"), (20, 2, "exit (3)"), (9000, 1, "canceled")])
def test_a_cancelled_task_does_not_hide_the_cause_of_a_loop(age, slot, says):
    ended = {"state": "failed", "desired_state": "shutdown", "error": "task: non-zero exit (3)", "exit_code": 3}
    tasks = {"t0": Task(id="t0", service_id="s1", node_id="n1", slot=slot, created=NOW - age, since=NOW - age, **ended)}
    if slot == 2:
        tasks["t3"] = Task(id="t3", service_id="s1", slot=2, state="ready", desired_state="ready", created=NOW - 19)
    error = "failed to read config content: Canceled: context canceled"
    rejected = {"state": "rejected", "exit_code": None}
    snapshot = case_of(error=error, task=rejected, snapshot={"tasks": tasks}, replicas=slot, desired=slot).snapshot
    assert says in services_health(snapshot, NOW)["s1"].error
    assert services_health(snapshot, NOW)["s1"].slots[slot - 1].failures == 1
