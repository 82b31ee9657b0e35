"""The small shell inside simulated containers."""

from __future__ import annotations

import pytest

from backends.demo.profiles import profile_of
from backends.demo.shell.commands import ShellState
from backends.demo.shell.files import Files
from backends.demo.shell.shell import FakeShell
from tests.fake.clock import FixedClock
from tests.fake.scenario import open_scene


class ScriptedTerminal:
    """A terminal with scripted input."""

    def __init__(self, *keys: bytes) -> None:
        self._keys = list(keys)
        self.out = b""

    def write(self, data: bytes) -> None:
        self.out += data

    async def flush(self) -> None:
        pass

    async def read(self) -> bytes:
        return self._keys.pop(0) if self._keys else b""


def shell(
    terminal: ScriptedTerminal, name: str = "sh", *, tty: bool = False, name_prefix: str = "webapp1"
) -> FakeShell:
    scene = open_scene("quiet", clock=FixedClock())
    containers = (one for host in scene.world.hosts.values() for one in host.containers.values())
    container = next(c for c in containers if c["Name"].startswith(f"/{name_prefix}"))
    files = Files(container, profile_of(container["Config"]["Image"]), {})
    names = {"mysql": "10.0.9.3"}
    session = ShellState(
        container,
        files,
        name=name,
        tty=tty,
        now=scene.world.now,
        size=lambda: (80, 24),
        resolve=lambda n: names.get(n, ""),
    )
    return FakeShell(session, terminal)


async def run(script: str) -> tuple[int, str]:
    """Returns a script's output without a terminal, and its exit code."""
    terminal = ScriptedTerminal()
    code = await shell(terminal).script(script)
    return code, terminal.out.decode()


@pytest.mark.parametrize(
    ("script", "out"),
    [
        ("echo one   two", "one two\n"),
        ("echo 'a  b' \"c  d\"", "a  b c  d\n"),
        ("pwd; cd /etc && pwd", "/var/www/html\n/etc\n"),
        ("false || echo no", "no\n"),
        ("false && echo no; echo yes", "yes\n"),
        ("X=5; echo $X ${X} '$X'", "5 5 $X\n"),
        ("echo a > //f; cat /f", "a\n"),
        ("mv a; sleep ²; echo $?", "Usage: mv SOURCE DEST\n0\n"),
        ("nosuch; echo $?", "sh: nosuch: not found\n127\n"),
        ("echo hello > /tmp/f; echo more >> /tmp/f; cat /tmp/f", "hello\nmore\n"),
        ("cat /etc/resolv.conf | grep -i NAMESERVER | wc -l", "1\n"),
        ("ls /nosuch", "ls: /nosuch: No such file or directory\n"),
        ("echo quiet > /dev/null 2>&1", ""),
        ("nslookup mysql | tail -n 1", "Address: 10.0.9.3\n"),
        ("ping nosuch", "ping: bad address 'nosuch'\n"),
        ("whoami; command -v bash", "root\n/bin/bash\n"),
        ("echo 'unclosed", "sh: syntax error: No closing quotation\n"),
        ("sh -c 'echo inner'", "inner\n"),
        (
            "rm /etc; touch /tmp/x; rm /tmp/x; cat /tmp/x",
            "rm: '/etc' is a directory\ncat: can't open '/tmp/x': No such file or directory\n",
        ),
    ],
)
async def test_scripts(script: str, out: str) -> None:
    assert (await run(script))[1] == out


async def test_keys_are_echoed_and_edited() -> None:
    # GIVEN input with backspace, ctrl-w and ctrl-c
    terminal = ScriptedTerminal(b"ecko\x7f\x7fho ", b"wrong\x17right\r", b"rubbish\x03", b"exit 4\r")
    # WHEN the shell reads it
    code = await shell(terminal, "bash", tty=True).interact()
    # THEN the edited line was run
    text = terminal.out.decode()
    assert "\r\nright\r\n" in text
    assert "^C\r\n" in text
    assert code == 4


async def test_up_arrow_recalls_the_last_line() -> None:
    terminal = ScriptedTerminal(b"echo again\r", b"\x1b[A\r", b"\x04")
    await shell(terminal, "bash", tty=True).interact()
    assert terminal.out.decode().count("\r\nagain\r\n") == 2


async def test_backspace_deletes_a_whole_multibyte_character() -> None:
    terminal = ScriptedTerminal("echo ü".encode() + b"\x7fx\r", b"\x04")
    await shell(terminal, "sh", tty=True).interact()
    assert "\r\nx\r\n" in terminal.out.decode()


async def test_eof_exits_the_shell() -> None:
    assert await shell(ScriptedTerminal(b"false\n")).interact() == 1


async def test_sleep_is_interrupted() -> None:
    terminal = ScriptedTerminal(b"\x03")
    sh = shell(terminal, tty=True)
    await sh.script("sleep 3600")
    assert sh.code == 130


@pytest.mark.parametrize(
    ("keys", "saved"),
    [
        ("é\x7fx\x0f\r\x18", "xab\ncd\n"),
        ("\x1b[B\x05!\x1b[A\x01\x1b[3~\x18y", "b\ncd!\n"),
        ("x\x18n", "ab\ncd\n"),
        ("x\x18\x03y\x18y", "xyab\ncd\n"),
        ("x", "ab\ncd\n"),
    ],
)
async def test_nano_saves_only_when_asked(keys: str, saved: str) -> None:
    sh = shell(ScriptedTerminal(keys.encode()), tty=True)
    sh.session.files.write("/f", "ab\ncd\n")
    assert await sh.script("nano /f") == 0
    assert sh.session.files.read("/f") == saved


@pytest.mark.parametrize(
    ("statements", "out"),
    [
        ("show databases;", "| courses  |"),
        ("show tables;", "No database selected"),
        ("use nosuch;", "Unknown database 'nosuch'"),
        ("USE courses; SHOW\nTABLES;", "| course_details    |"),
        ("use courses; select * from t;", "Table 'courses.t' doesn't exist"),
        ("use courses; insert into course_details values (1);", "Column count doesn't match"),
        ("drop database courses;", "not supported"),
        (
            "use courses\ninsert into course_details values ('a;b', -1); select * from course_details;",
            "| a;b         | -1 ",
        ),
        ("select\n\x03show databases;", "| courses  |"),
    ],
)
async def test_mysql(statements: str, out: str) -> None:
    terminal = ScriptedTerminal(f"{statements}\nexit\n".encode())
    assert await shell(terminal, tty=True, name_prefix="mysql.").script("mysql") == 0
    assert out in terminal.out.decode()


async def test_a_container_has_no_docker_command_and_only_its_own_programs() -> None:
    assert await run("docker ps; mysql") == (127, "sh: docker: not found\nsh: mysql: not found\n")
