"""Sub-commands as scripts use them, on the simulated engine."""

from __future__ import annotations

import json
import os
import pty
import re
import select
import signal
import subprocess
import sys
import termios
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.fake import ThreadedFakeServer
from tests.in_process import run_in_process
from tests.needs import needs_docker

DEADLINE = 60.0


@pytest.fixture(scope="module")
def swarm() -> Iterator[str]:
    with ThreadedFakeServer("demo") as server:
        yield f"unix://{server.socket_path}"


@pytest.fixture(scope="module")
def plain_engine() -> Iterator[str]:
    with ThreadedFakeServer("plain") as server:
        yield f"unix://{server.socket_path}"


def argv(url: str, *args: str) -> list[str]:
    return [sys.executable, "-m", "tui", "-H", url, *args]


def run(url: str, *args: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(argv(url, *args), capture_output=True, input=stdin, timeout=DEADLINE)


def objects(result: subprocess.CompletedProcess[Any]) -> list[dict[str, Any]]:
    return [json.loads(row) for row in result.stdout.splitlines()]


@pytest.mark.parametrize(
    ("command", "code", "fields"),
    [
        ("ps", 3, {"id", "name", "node", "state", "health", "image", "service", "labels"}),
        ("nodes", 3, {"id", "name", "role", "state", "reached", "reached_by", "problem"}),
        ("services", 3, {"id", "name", "mode", "running", "wanted", "state", "image"}),
        ("tasks", 3, {"id", "name", "node", "state", "desired_state", "error", "past"}),
        ("networks", 3, {"id", "name", "driver", "scope", "node", "subnets"}),
        ("stacks", 3, {"name", "state", "running", "wanted", "services"}),
        ("images", 3, {"id", "name", "node", "tags", "size", "services", "containers"}),
        ("volumes", 3, {"name", "node", "driver", "services", "containers"}),
        ("events", 3, {"time", "node", "type", "action", "id", "name", "source"}),
    ],
)
def test_json_lists_have_documented_fields_and_unreachable_nodes(
    swarm: str, command: str, code: int, fields: set[str]
) -> None:
    # WHEN a swarm is listed with one node down and only the local one connected
    result = run(swarm, command, "--json")
    # THEN each line is an object with the documented fields, and the last one names who is missing
    *rows, last = objects(result)
    assert result.returncode == code
    assert rows
    assert all(fields <= row.keys() for row in rows)
    assert "worker-5" in [missing["node"] for missing in last["skipped"]]
    assert last["unasked"] == last["skipped"]
    # THEN stderr reports it too
    assert b"worker-5 could not be queried: down" in result.stderr


@pytest.mark.parametrize("command", ["configs", "secrets"])
def test_manager_only_lists_are_complete(swarm: str, command: str) -> None:
    result = run(swarm, command, "--json")
    assert (result.returncode, result.stderr) == (0, b"")
    assert any(row["services"] for row in objects(result))


def test_write_error_on_stdout_is_reported() -> None:
    with open("/dev/full", "w") as full:
        args = [sys.executable, "-m", "tui", "services", "--demo"]
        result = subprocess.run(args, stdout=full, stderr=subprocess.PIPE, text=True)
    assert result.returncode == 1
    assert result.stderr.endswith("dnet-tui: the output cannot be written: No space left on device\n")


def test_flows_are_filtered_by_service_or_task() -> None:
    # WHEN the flows of a service and of one of its tasks are requested
    flows = {}
    for name in ("shop_api", "shop_api.6"):
        result = run_in_process("flows", "--demo", "--json", name)
        *rows, missing = objects(result)
        assert (result.returncode, [node["node"] for node in missing["unasked"]]) == (3, ["worker-5"])
        assert all([*row] == ["from", "to", "port", "protocol", "connections", "via", "network"] for row in rows)
        flows[name] = {(row["from"], row["to"], row["port"]) for row in rows}
    # THEN every flow involves that service or task
    assert ("shop_web", "shop_api", 8080) in flows["shop_api"]
    assert all("shop_api" in pair for pair in flows["shop_api"])
    assert flows["shop_api.6"]
    assert all("shop_api.6" in pair for pair in flows["shop_api.6"])


@pytest.mark.parametrize("command", ["ps", "networks", "events"])
def test_standalone_engine_lists_are_complete(plain_engine: str, command: str) -> None:
    result = run_in_process("-H", plain_engine, command)
    assert (result.returncode, result.stderr) == (0, "")
    assert "blog" in result.stdout or command == "events"


@pytest.mark.parametrize("command", ["services", "tasks", "nodes", "stacks", "secrets"])
def test_swarm_lists_fail_on_a_standalone_engine(plain_engine: str, command: str) -> None:
    result = run_in_process("-H", plain_engine, command)
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr == "dnet-tui: This engine is not part of a swarm.\n"


def test_piped_table_is_aligned_and_untruncated(plain_engine: str) -> None:
    # WHEN it is printed into a pipe
    head, *rows = run(plain_engine, "ps", "-a").stdout.decode().splitlines()
    # THEN columns align with their titles, and nothing is truncated, coloured or empty
    assert len(rows) == 4
    assert all(len(row.split()) == len(head.split()) for row in rows)
    assert {row[head.index("STATE") :].split()[0] for row in rows} == {"running", "exited"}
    assert "\x1b" not in "".join(rows)
    assert "…" not in "".join(rows)


def test_stopped_containers_need_all_or_a_state_filter(plain_engine: str) -> None:
    def names(*args: str) -> set[str]:
        return {str(row["name"]) for row in objects(run_in_process("-H", plain_engine, "ps", "--json", *args))}

    # GIVEN a container that has ended
    running, ended = {"blog-web-1", "blog-app-1", "blog-db-1"}, {"blog-migrate-1"}
    # WHEN containers are listed, THEN it is there with -a, or where a state is filtered for
    assert names() == running
    assert names("-a") == running | ended
    assert names("--filter", "state=exited") == ended


def test_filters_use_the_tui_syntax(plain_engine: str) -> None:
    # WHEN two filters are given, THEN both hold
    rows = objects(run_in_process("-H", plain_engine, "ps", "--json", "-f", "image=postgres", "--filter", "!web"))
    assert [row["name"] for row in rows] == ["blog-db-1"]
    # WHEN a filter is invalid THEN it is a usage error: a script cannot see how it was interpreted
    result = run_in_process("-H", plain_engine, "ps", "-f", "colour=red")
    assert result.returncode == 2
    assert "Containers has no field colour" in result.stderr


def test_count_filters_load_the_data_they_need(plain_engine: str, swarm: str) -> None:
    def names(url: str, command: str, condition: str) -> list[str | None]:
        return [row.get("name") for row in objects(run_in_process("-H", url, command, "--json", "-f", condition))]

    # GIVEN a network that only containers are on, and nodes that run tasks WHEN these are counted THEN they are there
    assert names(plain_engine, "networks", "used>0") == ["blog_default"]
    assert "manager-1" in names(swarm, "nodes", "tasks>0")


def test_missing_engine_gives_a_one_line_error() -> None:
    result = run_in_process("-H", "unix:///nowhere/docker.sock", "ps")
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.count("\n") == 1
    assert "/nowhere/docker.sock" in result.stderr


@needs_docker
def test_deploy_without_changes_prints_a_message(swarm: str, tmp_path: Path) -> None:
    # GIVEN a compose file without services
    (tmp_path / "c.yaml").write_text("version: '3.8'\nservices: {}\n")
    # WHEN it is deployed THEN it succeeds, with a message
    result = run_in_process(
        "-H", swarm, "do", "--", "docker", "stack", "deploy", "-c", str(tmp_path / "c.yaml"), "none"
    )
    assert (result.returncode, result.stdout) == (0, "none already matches the file; nothing changes\n")


def test_control_characters_in_names_are_escaped() -> None:
    # GIVEN a swarm whose names contain terminal escape sequences
    with ThreadedFakeServer("hostile") as server:
        url = f"unix://{server.socket_path}"
        for args in (["ps"], ["ps", "--json"], ["nodes"], ["services"], ["tasks"], ["networks"], ["events"]):
            # WHEN it is listed
            result = run_in_process("-H", url, *args)
            # THEN no control character is written
            written = result.stdout + result.stderr
            bad = [c for c in written if (not c.isprintable() and c != "\n") or c in "\u202e\u200b"]
            assert (result.returncode, bad) == (0, []), args


def test_exec_passes_output_and_exit_code(swarm: str) -> None:
    result = run(swarm, "exec", "webapp1", "--", "sh", "-c", "echo hello; exit 7")
    assert (result.returncode, result.stdout, result.stderr) == (7, b"hello\n", b"")


def test_exec_forwards_stdin_and_eof(swarm: str) -> None:
    # WHEN a shell is given a script by a pipe, and no command
    result = run(swarm, "exec", "-i", "webapp1", stdin=b"echo through\nexit 4\n")
    # THEN it ran it to the end
    assert (result.returncode, result.stdout) == (4, b"through\n")
    # WHEN input just ends, THEN the command sees that
    assert run(swarm, "exec", "-i", "webapp1", "--", "sh", stdin=b"").returncode == 0


def test_exec_ignores_unread_stdin(swarm: str) -> None:
    # WHEN input is endless and the command wants none of it
    with open("/dev/zero", "rb") as endless:
        result = subprocess.run(
            argv(swarm, "exec", "-i", "webapp1", "--", "echo", "done"),
            stdin=endless,
            capture_output=True,
            timeout=DEADLINE,
        )
    # THEN the command exits normally, with no message from us
    assert (result.returncode, result.stdout, result.stderr) == (0, b"done\n", b"")


@pytest.mark.parametrize(
    ("args", "code", "message"),
    [
        (["webapp", "--", "id"], 1, b"There is no container, task or service webapp. Did you mean webapp1?"),
        (["webapp1", "--node", "worker", "--", "id"], 1, b"There is no node worker. Did you mean worker-1?"),
        (["--node", "worker-1", "registry-cache", "--", "id"], 1, b"Only worker-1 was searched."),
        (["mysql", "--", "id"], 1, b"mysql runs on worker-1, which is unreachable from here."),
        (["webapp1"], 2, b"a shell needs a terminal; otherwise specify a command"),
        (["webapp1", "-it", "--", "id"], 2, b"-t needs a terminal as stdin"),
        (["--all", "registry-cache", "--", "id"], 1, b"There is no service registry-cache."),
        (["--readonly", "webapp1", "--", "id"], 1, b"This session is read-only"),
        (["webapp1", "--", "nothing-like-it"], 127, b""),
    ],
)
def test_exec_error_messages(swarm: str, args: list[str], code: int, message: bytes) -> None:
    result = run(swarm, "exec", *args)
    assert result.returncode == code, result
    assert message in result.stderr


def test_container_without_a_shell_exits_127(swarm: str) -> None:
    result = run(swarm, "exec", "-i", "edge_whoami")
    assert result.returncode == 127
    assert b"There is no shell in this container" in result.stderr


def test_exec_all_reports_unreachable_replicas(swarm: str) -> None:
    # WHEN a command is run on all replicas, of which one is on this node
    result = run(swarm, "exec", "--all", "webapp1", "--json", "--", "sh", "-c", "echo hi; exit 5")
    *ran, last = objects(result)
    # THEN the worst exit code is ours, and the others are named
    assert result.returncode == 5
    assert {(row["stdout"], row["exit_code"]) for row in ran} == {("hi\n", 5)}
    assert last["unasked"]
    # THEN, if all reachable replicas succeed, the exit code is 3
    assert run(swarm, "exec", "--all", "webapp1", "--", "echo", "hi").returncode == 3


def test_closed_stdout_ends_events_quietly(swarm: str) -> None:
    # GIVEN a process that follows all events
    with subprocess.Popen(argv(swarm, "events", "--follow", "--json"), stdout=-1, stderr=-1) as program:
        assert program.stdout is not None
        assert program.stderr is not None
        # WHEN its stdout is closed after the first line
        assert program.stdout.readline().startswith(b"{")
        program.stdout.close()
        # THEN the next event ends it with the exit code of SIGPIPE
        assert program.wait(DEADLINE) == 141
        assert b"Traceback" not in program.stderr.read()


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
def test_a_signal_ends_events_cleanly(swarm: str, number: signal.Signals, code: int) -> None:
    with subprocess.Popen(argv(swarm, "events", "--follow", "--since", "1h"), stdout=-1, stderr=-1) as program:
        assert program.stdout is not None
        assert program.stderr is not None
        program.stdout.readline()
        # WHEN it gets the signal THEN it exits at once
        program.send_signal(number)
        assert program.wait(DEADLINE) == code
        assert b"Traceback" not in program.stderr.read()


def test_stats_follow_without_containers_is_rate_limited(swarm: str) -> None:
    # GIVEN a service without a running container
    with subprocess.Popen(argv(swarm, "stats", "observe_loki", "--follow"), stdout=-1, stderr=-1) as program:
        assert program.stdout is not None
        # WHEN its metrics are followed THEN they are printed at most once a second, and a signal ends it
        start_time = time.monotonic()
        for _ in range(3):
            program.stdout.readline()
        assert time.monotonic() - start_time >= 2
        program.send_signal(signal.SIGINT)
        assert program.wait(DEADLINE) == 130


def test_ctrl_c_warns_that_the_command_may_still_run(swarm: str) -> None:
    with subprocess.Popen(
        argv(swarm, "exec", "webapp1", "--", "sh", "-c", "echo begun; sleep 600"), stdout=-1, stderr=-1
    ) as program:
        assert program.stdout is not None
        assert program.stderr is not None
        # GIVEN a command that goes on
        program.stdout.readline()
        program.send_signal(signal.SIGINT)
        # THEN we exit, with a warning
        assert program.wait(DEADLINE) == 130
        assert b"may still be running there" in program.stderr.read()


class Terminal:
    """A program with a terminal of its own."""

    def __init__(self, args: list[str], before: list[Any] | None = None) -> None:
        self.master, self.slave = pty.openpty()
        termios.tcsetwinsize(self.slave, (33, 101))
        self.before = termios.tcgetattr(self.slave)
        self.written = b""
        environment = {**os.environ, "TERM": "xterm"}
        self.program = subprocess.Popen(
            args, stdin=self.slave, stdout=self.slave, stderr=self.slave, env=environment, start_new_session=True
        )

    def until(self, text: bytes, count: int = 1) -> None:
        end = time.monotonic() + DEADLINE
        while self.written.count(text) < count:
            assert time.monotonic() < end, self.written
            if select.select([self.master], [], [], 0.1)[0]:
                self.written += os.read(self.master, 65536)

    def type(self, keys: bytes) -> None:
        os.write(self.master, keys)

    def close(self) -> None:
        if self.program.poll() is None:
            self.program.kill()
            self.program.wait()
        os.close(self.master)
        os.close(self.slave)


@pytest.fixture
def shell(swarm: str) -> Iterator[Terminal]:
    terminal = Terminal(argv(swarm, "exec", "webapp1"))
    terminal.until(b"# ")
    yield terminal
    terminal.close()


def test_exec_without_a_command_opens_an_interactive_shell(shell: Terminal) -> None:
    # WHEN something is typed, and the window changes its size
    shell.type(b"stty size\r")
    shell.until(b"33 101")
    termios.tcsetwinsize(shell.slave, (22, 77))
    shell.program.send_signal(signal.SIGWINCH)
    retype_until(shell, b"stty size\r", b"22 77")
    # THEN its exit code is ours, and the terminal is restored
    shell.type(b"exit 3\r")
    assert shell.program.wait(DEADLINE) == 3
    assert termios.tcgetattr(shell.slave) == shell.before


def retype_until(shell: Terminal, keys: bytes, text: bytes) -> None:
    """Repeats the keys until ``text`` appears: a resize is sent on a separate connection."""
    prompts = shell.written.count(b"# ")
    end = time.monotonic() + DEADLINE
    while text not in shell.written:
        assert time.monotonic() < end, shell.written[-2000:]
        shell.type(keys)
        prompts += 1
        shell.until(b"# ", prompts)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signal_restores_the_terminal(shell: Terminal, number: signal.Signals) -> None:
    # WHEN it is ended in the middle of a shell
    shell.program.send_signal(number)
    # THEN the terminal is restored
    assert shell.program.wait(DEADLINE) == 128 + number
    assert termios.tcgetattr(shell.slave) == shell.before


def test_detach_key_ends_the_shell(shell: Terminal) -> None:
    shell.type(b"\x1d")
    assert shell.program.wait(DEADLINE) == 129
    assert termios.tcgetattr(shell.slave) == shell.before


def test_table_on_a_terminal_is_coloured_and_truncated(plain_engine: str) -> None:
    # GIVEN a narrow terminal
    terminal = Terminal(argv(plain_engine, "ps", "-a"))
    terminal.until(b"blog-migrate-1")
    terminal.until(b"\n", 5)
    rows = terminal.written.decode().split("\r\n")[:5]
    terminal.program.wait(DEADLINE)
    terminal.close()
    # THEN rows have colours and fit
    assert any("\x1b[" in row for row in rows)
    assert max(len(re.sub(r"\x1b\[[\d;]*m", "", row)) for row in rows) <= 101


def test_headless_commands_do_not_import_textual_or_rich() -> None:
    # WHEN a list, and a command, have been run on the demo
    code = (
        "import json, sys\nfrom tui.app.cli import main\n"
        "main(['ps', '--demo']); main(['exec', '--demo', 'webapp1', '--', 'true'])\n"
        "main(['events', '--demo', '--since', '1s'])\n"
        "print(json.dumps([m for m in sys.modules if m.split('.')[0] in ('textual', 'rich')]), file=sys.stderr)"
    )
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=DEADLINE)
    # THEN only Rich's character width table was imported
    imported = {
        name for name in json.loads(result.stderr.splitlines()[-1]) if not name.startswith("rich._unicode_data")
    }
    assert imported <= {"rich", "rich.cells", "rich._extension"}
