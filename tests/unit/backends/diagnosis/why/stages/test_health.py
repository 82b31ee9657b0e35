from dataclasses import replace

import pytest

from backends.diagnosis.faults.fix_plan import DockerFix, plan_fix
from backends.diagnosis.why.conclude import diagnose, strongest
from backends.diagnosis.why.explain import explain
from backends.diagnosis.why.queries import ContainerFile, ListenersQuery
from backends.diagnosis.why.report import why_entries
from backends.diagnosis.why.stages.listening import configured
from backends.model import Healthcheck, Task
from tests.unit.backends.diagnosis.why.cases import NOW, case_of

ERROR = "task: non-zero exit (137): dockerexec: unhealthy container"
CURL = "curl -f http://localhost/up"


def failing(test, output, *log, tools="sh curl", **fields):
    """The output is ``None`` without access to the node."""
    if output is not None:
        fields["container"] = {"State": {"Health": {"FailingStreak": 3, "Log": [{"ExitCode": 1, "Output": output}]}}}
        fields["files"] = {f"/bin/{name}": ContainerFile(True, mode=0o755) for name in tools.split()}
    check = Healthcheck(test=("CMD-SHELL", test) if isinstance(test, str) else test)
    return case_of(*log, error=ERROR, task={"exit_code": 137}, healthcheck=check, **fields)


@pytest.mark.parametrize(
    ("case", "cause", "fix"),
    [
        (failing(CURL, "/bin/sh: 1: curl: not found", tools="sh python3"), "check-tool-missing", "urlopen"),
        (failing(CURL, "/bin/sh: line 1: curl: command not found", tools="sh bash"), "check-tool-missing", "/dev/tcp"),
        (failing(f"{CURL} 2>/dev/null", "", tools="sh node"), "check-tool-missing", "fetch("),
        (
            failing(("CMD", "mongo"), 'exec: "mongo": executable file not found', tools="sh mongosh"),
            "check-tool-missing",
            "mongosh",
        ),
        (failing(("CMD", "curl", "localhost:$PORT"), None), "check-form", "curl localhost:$PORT"),
        (failing(("CMD-SHELL", "curl", "localhost"), None), "check-form", "'curl localhost'"),
        (failing(f"CMD {CURL}", "/bin/sh: CMD: not found"), "check-form", f"'{CURL}'"),
        (failing(CURL, "curl: (22) The requested URL returned error: 503"), "check-http-status", "start-period"),
        (failing(CURL, None, '::1 - "GET /up HTTP/1.1" 404 9'), "check-http-status", "localhost/'"),
        (failing(f"{CURL} -I", "returned error: 405"), "check-http-status", f"'{CURL}'"),
        (failing("curl https://localhost:81", "wrong version number"), "check-tls", "http://localhost:81"),
        (failing(CURL, None, "Listening on port 3000"), "check-port", "127.0.0.1:3000/up"),
        (failing(CURL, "Connection refused", env=("PORT=81",)), "check-port", ":81/up"),
        (failing("wget localhost:80", "can't connect to remote host: Connection refused"), "check-ipv6", "127.0.0.1"),
        (failing("pg_isready", "/run/postgresql:5432 - rejecting connections"), "slow-start", "start-period"),
        (failing("up", "sh: up: not found"), "check-tool-missing", "--no-healthcheck"),
        (failing(CURL, None), "check-fails", "|| wget"),
        (failing(CURL, "sh: curl: not found", "WARN bad address 'apm'", tools="sh wget"), "check-tool-missing", "wget"),
        (failing("redis-cli ping", "NOAUTH", env=("DB_PASS=tr0ub4dor",)), "check-login", "AUTH=$DB_PASS redis-cli"),
        (failing(CURL, None, args=("sh", "-c", "echo; exec httpd -f -p 8080 -h /tmp")), "check-port", ":8080/up"),
        (failing(CURL, "Connection refused", args=("httpd", "-p", "8080")), "check-port", ":8080/up"),
        (failing(CURL, "Connection refused", args=("httpd", "-p", "80")), "slow-start", "start-period"),
        (failing(CURL, None, labels={"traefik.http.services.a.loadbalancer.server.port": "81"}), "check-port", ":81/"),
    ],
)
def test_cause_and_fix(case, cause, fix):
    result = explain(case)
    assert result.cause == cause
    assert fix in str(result.fix)
    assert isinstance(plan_fix(result.fix, case.snapshot), DockerFix)
    assert result.fix.warning or fix != "--no-healthcheck"


@pytest.mark.parametrize(
    "case",
    [
        failing(CURL, "Connection refused", "Server started at :80"),
        failing("cat /ready", "cat: /ready: No such file or directory"),
        failing(("CMD", "sh", "-c", "[ -e /a ] || exit 1"), ""),
        failing(("CMD", "bash", "-c", "/check || exit 1"), None),
        failing(CURL, "Connection refused", "Ready to accept connections"),
        failing("exit 1", ""),
        failing((), None),
    ],
)
def test_removing_an_unexplained_check_is_no_fix(case):
    result = explain(case)
    assert (result.cause, str(result.fix)) == ("check-fails", "")
    assert ("--no-healthcheck" in result.advice) is bool(case.container)
    assert ("run on w1: docker inspect" in result.advice) is not bool(case.container)


@pytest.mark.parametrize(("words", "end"), [(14, " jammed"), (40, " jammed…")])
def test_output_is_cut_between_words(words, end):
    assert explain(failing("/check", "jammed " * words)).message.endswith(end)


def test_variable_cannot_replace_the_password_of_the_check():
    result = explain(failing("mysql -pold -e status", "Access denied for user", env=("MYSQL_ROOT_PASSWORD=tr0ub4dor",)))
    assert (result.cause, str(result.fix)) == ("check-login", "")


def test_password_of_the_check_is_not_shown():
    assert "tr0ub4dor" not in repr(explain(failing(("CMD", "mysqladmin ping --password=tr0ub4dor"), None)))


@pytest.mark.parametrize(
    ("lifetime", "streak", "expected"),
    [(92, None, True), (5, None, False), (9000, None, False), (92, 3, True), (92, 1, False)],
)
def test_complete_task_may_have_been_unhealthy(lifetime, streak, expected):
    task = {"state": "complete", "exit_code": 0, "created": NOW - 2 - lifetime}
    container = streak and {"State": {"Health": {"Status": "unhealthy", "FailingStreak": streak}}}
    case = case_of(error="", task=task, container=container, healthcheck=Healthcheck(test=("CMD", "false")))
    assert case.is_unhealthy is expected


@pytest.mark.parametrize(
    ("script", "config", "ports"),
    [
        ("gunicorn -b 0.0.0.0:8000 app", "", [8000]),
        ("python -m http.server 81", "", [81]),
        ("pg_isready -p 5432 && app --db-port 5432 -b 64 --console-address :9001", "", []),
        ("nginx", "# listen 80;\nserver { listen 81; }\n  listen [::]:82;", [81, 82]),
        ("app", "bind 127.0.0.1\nport: 81\ndb:\n  port: 5432", [81]),
    ],
)
def test_configured_ports(script, config, ports):
    files = {"/c": ContainerFile(True, start=config.encode())}
    assert list(configured(case_of(args=("sh", "-c", script), configs=(("c", "/c"),), files=files))) == ports


def test_confirmed_port_is_kept_between_tasks_of_one_spec():
    tasks = {"t2": Task(id="t2", service_id="s1", node_id="n1", slot=1, state="starting", container_id="c2")}
    sockets = {ListenersQuery("n1", "c2"): {81: ("0.0.0.0",)}}
    seen = diagnose(failing(CURL, "Connection refused", snapshot={"tasks": tasks}, answers=sockets))
    between = diagnose(failing(CURL, "Connection refused"))
    assert strongest(seen, between).explanation.cause == "check-port"
    assert strongest(seen, replace(between, version=9)).explanation.cause == "slow-start"


@pytest.mark.parametrize(("error", "cause"), [(ERROR, "check-fails"), ("task: non-zero exit (1)", "unexplained")])
def test_start_period_does_not_hide_a_check_that_never_passed(error, cause):
    tasks = {"t0": Task(id="t0", service_id="s1", slot=1, state="failed", error=error, created=NOW - 60)}
    task = {"state": "starting", "desired_state": "running", "exit_code": 0, "created": NOW - 40, "since": NOW - 30}
    check = Healthcheck(test=("CMD-SHELL", CURL), interval=3, start_period=300)
    result = diagnose(case_of(error="", task=task, healthcheck=check, snapshot={"tasks": tasks})).explanation
    assert result.cause == cause
    assert "start-period" not in str(result.fix)


@pytest.mark.parametrize(
    ("period", "output", "is_problem"),
    [(60, "Connection refused", False), (15, "Connection refused", True), (60, "sh: curl: not found", True)],
)
def test_a_failed_check_in_the_start_period_is_explained_but_is_no_problem_yet(period, output, is_problem):
    task = {"state": "starting", "desired_state": "running", "exit_code": None, "since": NOW - 20}
    container = {"State": {"Health": {"Log": [{"ExitCode": 1, "Output": output}]}}}
    check = Healthcheck(test=("CMD-SHELL", CURL), start_period=period)
    files = {"/bin/sh": ContainerFile(True, mode=0o755)}
    case = case_of(error="", task=task, container=container, healthcheck=check, files=files)
    (entry,) = why_entries(case.snapshot, case.service.key, NOW)
    entry = entry.explained(diagnose(case))
    assert (entry.is_problem, entry.is_fine, "health check" in entry.sentence) == (is_problem, False, True)
