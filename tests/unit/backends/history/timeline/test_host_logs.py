"""The command that reads a node's logs, run by real shells on files that the tests write."""

from __future__ import annotations

import gzip
import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from backends.history.timeline.host_logs import HostReport, log_command, parse_report
from backends.history.timeline.log_messages import Topic, engine_message, kernel_message
from backends.model.wire import rfc3339
from backends.util.errors import BadResponse
from backends.util.redaction import redacted_text

NOW = float(int(time.time()))
HOST = os.uname().nodename
WARN = '{"log-level": "warn"}'
_TOOLS = ("sh", "sed", "uname", "date", "grep", "awk", "tail", "head", "cut", "ls", "find", "cat", "gzip", "tr")


@pytest.fixture(params=["system", "busybox"])
def tools(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A directory for ``PATH``, whose ``journalctl`` has no entries."""
    directory = tmp_path / "bin"
    directory.mkdir()
    for name in _TOOLS:
        program = shutil.which("busybox" if request.param == "busybox" else name)
        if program is None:
            pytest.skip(f"needs {request.param}")
        (directory / name).symlink_to(program)
    (directory / "journalctl").symlink_to(shutil.which("true") or "")
    (tmp_path / "var/log").mkdir(parents=True)
    return directory


def read(tools: Path, files: dict[str, list[str]]) -> HostReport:
    """Reads the last 12 hours from ``files``, which are oldest first."""
    for age, (name, lines) in enumerate(reversed(files.items())):
        path, data = tools.parent / "var/log" / name, "".join(f"{line}\n" for line in lines).encode()
        path.write_bytes(gzip.compress(data) if name.endswith(".gz") else data)
        os.utime(path, (NOW - age, NOW - age))
    command = log_command(NOW - 43_200, NOW, NOW, sudo=False, root=str(tools.parent))
    done = subprocess.run([tools / "sh", "-c", command], env={"PATH": str(tools), "TZ": "XXX-2"}, capture_output=True)
    assert len(done.stdout) < 256 * 1024
    return parse_report(done.stdout, NOW)


def engine(at: float, rest: str) -> str:
    return f'time="{rfc3339.render(at)}" level=info {rest}'


def syslog(at: float, program: str, text: str, host: str = HOST) -> str:
    return f"{time.strftime('%b %e %H:%M:%S', time.gmtime(at + 7200))} {host} {program}: {text}"


def crash(at: float, service: str = "web") -> str:
    return engine(at, f'msg="fatal task error" error="task: non-zero exit (1)" service.id={service} task.id=t{at:.0f}')


def test_rotated_syslog_files_are_read_in_the_nodes_time_zone(tools: Path) -> None:
    report = read(
        tools,
        {
            "syslog.2.gz": [
                syslog(NOW - 9000, "cron[1]", "hello"),
                syslog(NOW - 8000, "kernel", "[ 0.0] Linux version 6.1"),
            ],
            "syslog.1": [syslog(NOW - 7000, "dockerd[7]", engine(NOW - 7000.5, 'msg="Starting up"'))],
            "syslog": [syslog(NOW - 60, "dockerd[7]", engine(NOW - 60, 'msg="API listen on /run/docker.sock"'))],
        },
    )

    assert (report.engine.origin, report.engine.start, report.engine.truncated) == ("file", NOW - 9000, False)
    assert [line.at for line in report.engine.lines] == [NOW - 7000.5]
    assert [(line.at, line.text) for line in report.kernel.lines] == [(NOW - 8000, "[ 0.0] Linux version 6.1")]
    assert report.boot is not None


def test_lines_of_other_machines_and_programs_are_ignored(tools: Path) -> None:
    start = engine(NOW - 50, 'msg="Starting up"')
    lines = [syslog(NOW - 50, "dockerd[7]", start, host="elsewhere"), syslog(NOW - 50, "3f2a9c[7]", start)]

    assert (
        read(tools, {"messages": [*lines, syslog(NOW - 40, "web[7]", "kernel: Killed process 1 (x)")]}).engine.lines
        == ()
    )


def test_a_missing_log_is_not_an_empty_one(tools: Path) -> None:
    report = read(tools, {"syslog": [syslog(NOW - 50, "cron[1]", "hello")]})

    assert (report.engine.start, report.kernel.start) == (None, None)


@pytest.mark.parametrize(
    ("options", "config", "level"),
    [
        ("", '{"log-level":"warn"}', "warn"),
        ("", '{\r\n\t"log-level":\r\n\t\t"ERROR",\r\n\t"debug": false\r\n}', "error"),
        ("--log-level=warning", "{}", "warn"),
        ("-l fatal", "{}", "fatal"),
        ("--config-file /nonexistent --icc", '{"log-level": "warn"}', ""),
        ("--config-file=CONFIG --icc", '{"log-level": "warn"}', "warn"),
        ("-D", '{"log-level": "warn"}', ""),
        ("--log-level warn", '{"debug": true}', ""),
        ("", '{"log-level": "info", "labels": ["warn"]}', ""),
    ],
)
def test_a_log_level_above_info_makes_the_log_incomplete(tools: Path, options: str, config: str, level: str) -> None:
    config_path, pid_path = tools.parent / "etc/docker/daemon.json", tools.parent / "var/run/docker.pid"
    argv = ["sh", "-c", "echo; read line", *options.replace("CONFIG", str(config_path)).split()]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as dockerd:
        dockerd.stdout.readline()
        for path, text in ((config_path, config), (pid_path, str(dockerd.pid))):
            path.parent.mkdir(parents=True)
            path.write_text(text)

        log = read(tools, {"docker.log": [crash(NOW - 60)]}).engine

    assert (log.level, log.start, len(log.lines)) == (level, None if level else NOW - 60, 1)


@pytest.mark.parametrize(
    ("files", "level"),
    [
        ({"var/run/snap.docker/docker.pid": "PID"}, "error"),
        ({"var/run/snap.docker_2/docker.pid": "PID", "var/run/docker.pid": "0"}, "error"),
        ({"var/run/snap.docker/docker.pid": "0", "var/snap/docker/current/config/daemon.json": WARN}, "warn"),
        ({"proc/PID/comm": "dockerd\n", "proc/PID/status": "Uid:\t0\t0\nNSpid:\tPID\n"}, "error"),
        ({"proc/PID/comm": "dockerd\n", "proc/PID/status": "Uid:\t0\t0\nNSpid:\tPID\t1\n"}, ""),
        ({"proc/PID/comm": "dockerd\n", "proc/PID/status": "Uid:\t1000\t1000\nNSpid:\tPID\n"}, ""),
    ],
    ids=["snap", "stale PID file", "hidepid", "any PID file", "in a container", "rootless"],
)
def test_the_log_level_is_found_wherever_the_engine_has_its_files(
    tools: Path, files: dict[str, str], level: str
) -> None:
    argv = ["sh", "-c", "echo; read line", "--config-file=my config.json", "--icc"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=tools.parent) as dockerd:
        dockerd.stdout.readline()
        for name, text in (files | {"my config.json": '{"log-level": "error"}'}).items():
            path = tools.parent / name.replace("PID", str(dockerd.pid))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text.replace("PID", str(dockerd.pid)))

        assert read(tools, {"docker.log": [crash(NOW - 60)]}).engine.level == level


@pytest.mark.parametrize(
    "line",
    [
        'time="TIME" level=info msg="restarting container" container=c1 exitCode=3',
        'time="TIME" level=debug msg="Restarting container" container=c1 exitStatus="{3 false 2026-01-01 10:00:00}"',
        '{"container":"c1","exitStatus":{"ExitCode":3,"ExitedAt":"2026"},"msg":"Restarting container","time":"TIME"}',
    ],
)
def test_a_container_restart_is_read_in_each_engines_wording(tools: Path, line: str) -> None:
    (logged,) = read(tools, {"docker.log": [line.replace("TIME", rfc3339.render(NOW))]}).engine.lines
    message = engine_message(logged.text)

    assert message.topic is Topic.CONTAINER_RESTARTED
    assert (message.fields["container"], message.fields["exitCode"]) == ("c1", "3")


def test_a_night_long_crash_loop_is_thinned_but_counted(tools: Path) -> None:
    crashes = [crash(NOW - 43_000 + 6 * number) for number in range(7000)]

    log = read(tools, {"docker.log": [engine(NOW - 43_100, 'msg="Starting up"'), *crashes]}).engine

    assert not log.truncated
    assert sum(line.count for line in log.lines) == 7001
    assert len(log.lines) < 200
    assert log.lines[-1].text == crashes[-1]


def test_too_much_output_is_cut_at_its_old_end(tools: Path) -> None:
    log = read(tools, {"docker.log": [crash(NOW - 5000 + number, f"s{number}") for number in range(4000)]}).engine

    assert log.truncated
    assert NOW - 5000 < log.start == log.lines[0].at
    assert log.lines[-1].at == NOW - 1001


def test_a_long_error_keeps_its_ids(tools: Path) -> None:
    line = engine(NOW, f'msg="fatal task error" error="{"x y " * 900}" module=node service.id=web task.id=t1')

    message = engine_message(read(tools, {"docker.log": [line]}).engine.lines[0].text)

    assert message is not None
    assert (message.fields["service.id"], message.fields["task.id"]) == ("web", "t1")


@pytest.mark.parametrize("padding", [205, 213, 225, 2250, 2330])
def test_shortening_a_line_does_not_separate_a_secret_from_its_name(tools: Path, padding: int) -> None:
    error = f"{'x' * padding} cifs://ops:hunter-two@nas password=hunter-two {'y' * (2400 - padding)}"
    line = engine(NOW, f'msg="fatal task error" error="{error}" module=node service.id=web task.id=t1')

    assert "hunt" not in redacted_text(read(tools, {"docker.log": [line]}).engine.lines[0].text)


def test_each_topic_passes_the_filter_on_the_node(tools: Path) -> None:
    messages = (
        *("Starting up", "Processing signal 'terminated'", "fatal task error", "restarting container"),
        *("heartbeat to manager {a b} failed", "heartbeat expiration for node n1", "no space left on device"),
        *("worker n1 was successfully registered", "raft.node: 1f elected leader 2a at term 5"),
        "raft.node: 1f lost leader 2a at term 5",
    )
    kernel = ("Linux version 6.1", "oom-kill:constraint=C,task_memcg=/,task=a,pid=1", "Killed process 1 (a)")
    report = read(
        tools,
        {
            "docker.log": [engine(NOW, f'msg="{message}"') for message in messages],
            "kern.log": [syslog(NOW, "kernel", message) for message in kernel],
        },
    )

    topics = {engine_message(line.text).topic for line in report.engine.lines}
    assert topics | {kernel_message(line.text).topic for line in report.kernel.lines} == set(Topic)


def test_the_engines_json_format_is_read(tools: Path) -> None:
    line = f'{{"error":"exit \\"1\\"","level":"error","msg":"fatal task error","time":"{rfc3339.render(NOW)}"}}'

    (logged,) = read(tools, {"docker.log": [line]}).engine.lines
    message = engine_message(logged.text)

    assert message is not None
    assert (logged.at, message.topic, message.fields["error"]) == (NOW, Topic.TASK_ERROR, 'exit "1"')


@pytest.mark.parametrize("output", [b"", b"sh: not found\n", b"dnet-tui-logs 1\nboot 17\n\xff"])
def test_an_unfinished_command_is_an_error(output: bytes) -> None:
    with pytest.raises(BadResponse):
        parse_report(output, NOW)


@pytest.mark.parametrize(
    ("line", "topic"),
    [
        ('level=error msg="pull failed" error="write /var/lib/docker/x: no space left on device"', Topic.NO_SPACE),
        ('level=error msg="start failed" error="mkdir /sys/fs/cgroup/memory/x: no space left on device"', None),
        ('level=error msg="exec failed" error="said msg=\\"Starting up\\""', None),
        ("level=info msg=\"Processing signal 'hangup'\"", None),
    ],
)
def test_engine_messages(line: str, topic: Topic | None) -> None:
    message = engine_message(line)

    assert (message and message.topic) == topic


def test_a_process_name_cannot_pose_as_a_kernel_message() -> None:
    assert kernel_message("Linux version 6[12]: segfault at 0") is None
    assert kernel_message("audit: comm=Killed process 1 (x)") is None
