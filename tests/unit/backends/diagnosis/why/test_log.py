"""Records, and the choice of the error that matters."""

import json
import random

import pytest

from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.log.errors import error_line, excerpt
from backends.diagnosis.why.log.records import LogLevel, records
from backends.diagnosis.why.queries import ContainerFile, LogQuery
from backends.model import Kind, MountSpec, Resources, Task
from tests.unit.backends.diagnosis.why.cases import NOW, case_of

PYTHON = """\
[2027-01-10 01:38:53 +0000] [7] [ERROR] Exception in worker process
Traceback (most recent call last):
  File "/app/db.py", line 3, in connect
    connection = open_database(password)
                 ^^^^^^^^^^^^^^^^^^^^^^^
LookupError: shard 7 is gone

The above exception was the direct cause of the following exception:

Traceback (most recent call last):
  File "/app/app.py", line 2, in <module>
    raise RuntimeError("no database") from error
RuntimeError: no database
[2027-01-10 01:38:54 +0000] [1] [ERROR] Worker (pid:7) exited with code 3
[2027-01-10 01:38:54 +0000] [1] [ERROR] Reason: Worker failed to boot."""
JAVA = """\
2027-01-10 01:00:00.000 ERROR 1 --- [main] o.s.boot.SpringApplication : Application run failed
org.example.BeanException: cannot create dataSource
\tat org.example.Beans.create(Beans.java:12)
Caused by: java.lang.IllegalStateException: no pool
\t... 31 more
Caused by: java.io.IOException: shard 7 is gone
\t... 40 more"""
NODE = """\
/app/server.js:3
throw new Error("fatal " + reason, {cause});
^
Error: no database
    at Object.<anonymous> (/app/server.js:3:7) {
  [cause]: TypeError: shard 7 is gone
      at open (/app/db.js:1:1)
}
Node.js v26.0.0"""


@pytest.mark.parametrize(
    ("log", "quoted"),
    [
        (PYTHON, "LookupError: shard 7 is gone (the cause of RuntimeError)"),
        (JAVA, "java.io.IOException: shard 7 is gone (the cause of org.example.BeanException)"),
        (NODE, "TypeError: shard 7 is gone (the cause of Error)"),
        (
            'ts=1700000000 caller=a.go:1 level=error msg="Cannot load" err="shard 7 is gone"',
            "Cannot load: shard 7 is gone",
        ),
        (json.dumps({"level": 50, "msg": "failed", "err": {"message": "gone", "stack": "x" * 3000}}), "failed: gone"),
        (
            "2027-01-10  1:00:00 0 [ERROR] first\n2027-01-10  1:00:00 0 [Note] a\n[ERROR] second\n[ERROR] Aborting",
            "first",
        ),
        ("ERROR survived\nready to accept connections\nERROR last\nshutting down", "last"),
        ("ERROR survived\nworking\nFATAL last", "last"),
        ("2027-01-10 01:00:00 UTC [1] FATAL:  jammed\n2027-01-10 01:00:00 UTC [1] DETAIL:  Badly.", "jammed; Badly."),
        ('[1] PANIC:  jammed\n[9] FATAL:  role "root" does not exist', "jammed"),
        ("2027/01/10 01:00:00 [emerg] 1#1: jammed\nnginx: [emerg] jammed", "jammed"),
        ("Error opening the shard", "Error opening the shard"),
        ("goodbye", "goodbye"),
    ],
)
def test_the_first_real_error_is_quoted(log, quoted):
    assert error_line(log.splitlines()) == quoted


@pytest.mark.parametrize("log", [PYTHON.rsplit("\n", 2)[0], JAVA])
def test_a_stack_trace_is_one_record(log):
    (record,) = records(log.splitlines())
    assert record.level is LogLevel.ERROR


def test_a_request_is_no_error_whatever_its_path():
    (record,) = records(['10.0.0.2 - - [10/Jan/2027:01:00:00 +0000] "GET /fatal-error HTTP/1.1" 200 1'])
    assert record.level is LogLevel.INFO


def test_source_code_is_not_shown():
    assert not any("connection =" in line for line in excerpt(PYTHON.splitlines()[:6]))


def test_an_error_that_a_healthy_task_logs_too_is_passed_over():
    log = ("[ERROR] plugin 3 is broken", "[ERROR] jammed")
    assert diagnose(case_of(*log)).explanation.message.endswith("plugin 3 is broken")
    healthy = Task(id="t0", service_id="s1", node_id="n1", slot=2, state="running", container_id="c0", since=NOW - 900)
    answers = {LogQuery("", Kind.TASK, "t0"): ("[ERROR] plugin 4 is broken", "ready for connections")}
    case = case_of(*log, snapshot={"tasks": {"t0": healthy}}, answers=answers)
    assert diagnose(case).explanation.message.endswith("jammed")


def test_a_quote_is_masked_before_it_is_shortened():
    secret = "very secret " * 10 + "words"
    message = diagnose(case_of(f"FATAL {'a ' * 130}{secret}", env=(f"DB_PASSWORD={secret}",))).explanation.message
    assert "very" not in message


def test_the_programs_hint_becomes_advice():
    assert "Oil it" in diagnose(case_of("[1] FATAL:  jammed", "[1] HINT:  Oil it.")).explanation.advice


def mounted(text):
    mount = MountSpec(type="bind", source="/srv/my.cnf", target="/etc/my.cnf")
    return {"mounts": (mount,), "files": {"/etc/my.cnf": ContainerFile(True, start=text.encode())}}


def test_a_rejected_setting_is_found_without_showing_its_line():
    found = diagnose(case_of("[ERROR] odd-size is not supported", **mounted("# odd_size\nodd_size = hunter2\n")))
    assert "line 2 of /srv/my.cnf on w1" in found.explanation.message
    assert "hunter2" not in repr(found)


def test_a_config_that_the_error_does_not_name_is_not_blamed():
    assert diagnose(case_of("[ERROR] other-size is odd", **mounted("odd_size = 1"))).explanation.cause == "unexplained"


def test_the_memory_limit_is_compared_with_the_setting_of_a_database():
    killed = {"task": {"exit_code": 137}, "container": {"State": {"OOMKilled": True}}}
    case = case_of(**killed, **mounted("innodb_buffer_pool_size = 2G"), resources=Resources(limit_memory=1 << 29))
    assert "with innodb_buffer_pool_size set to 2 GiB" in diagnose(case).explanation.message


def test_any_mixture_of_lines_can_be_diagnosed():
    lines, chance = (
        "\n".join((PYTHON, JAVA, NODE, "{}", '{"msg": "\\n"}', "  ", "HINT:  ", "^")).splitlines(),
        random.Random(94),
    )
    for _ in range(60):
        assert not any("internal" in text for text in diagnose(case_of(*chance.choices(lines, k=8))).unchecked)


@pytest.mark.parametrize("secret", ["correct horse battery staple", 'correct\\"horse-battery'])
@pytest.mark.parametrize("padding", [1, 485])
def test_no_part_of_a_secret_is_shown(secret, padding):
    diagnosis = diagnose(case_of(f"FATAL{'  ' * padding}at {secret} {'a' * 9}", env=(f"DB_PASSWORD={secret}",)))
    assert "horse" not in repr(diagnosis)


@pytest.mark.parametrize("line", ["the server is misconfigured", "failed to find application.yml", "Invalid locale: x"])
def test_a_known_error_is_not_guessed_from_similar_words(line):
    assert diagnose(case_of(f"FATAL {line}")).explanation.cause != "program-setup"


def test_a_line_of_blanks_in_a_traceback():
    assert records(["Traceback (most recent call last):", f"{' ' * 2000}a", "KeyError: 1"])[0].summary == "KeyError: 1"
