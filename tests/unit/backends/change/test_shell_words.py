"""Typed and pasted text is split as a shell splits it, and copied prompts and output are ignored."""

from __future__ import annotations

import os
import random
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from backends.change.cli.flag_error import FlagError
from backends.change.cli.words import line_words, separate_commands
from backends.change.line import is_change, parse_line, parse_words
from backends.change.service.requests import ServiceCreate

#: Fragments whose meaning depends on their context; nothing that a shell would expand or run.
_PARTS = [
    *("a", "b1", "--name", "-e", "K=", "=", "é", "/x:1", "{{.Task.Slot}}", "%", "^"),
    *(" ", "  ", "\t", "'", '"', "\\", "\\\n", "\n", "#", "$'", "\\n", "\\'", "\\\\", "\\x41", "\\101", "x y"),
]


def _texts(count: int) -> list[str]:
    rng = random.Random(13)
    texts = ("".join(rng.choices(_PARTS, k=rng.randint(1, 12))) for _ in range(count))
    # A backslash with nothing but blanks behind it continues the line here; a shell would pass a blank.
    return [text for text in texts if not re.search(r"\\[ \t]*(?:\n|$)", text.replace("\\\n", ""))]


@pytest.mark.skipif(shutil.which("bash") is None, reason="bash is not there")
def test_splitting_matches_bash(tmp_path: Path) -> None:
    # GIVEN lines of quotes, escapes, line ends and comments that we read as one command
    read = [(text, words) for text in _texts(6000) if isinstance(words := line_words(f"docker {text}"), tuple)]
    assert len(read) > 1000
    # WHEN bash splits each
    script = 'docker() { printf \'%s\\0\' "$#" "$@"; }\n'
    script += "".join(f"docker {text}\nprintf '.\\0'\n" for text, _ in read)
    (tmp_path / "lines.sh").write_text(script, encoding="utf-8")
    run = subprocess.run(["bash", str(tmp_path / "lines.sh")], capture_output=True, check=False, timeout=120)
    result = run.stdout.decode().split(".\0")
    # THEN each has the same words
    for (text, words), theirs in zip(read, result, strict=False):
        count, *rest = theirs.split("\0")[:-1]
        assert [word.text for word in words[1:]] == rest[: int(count)], repr(text)
    assert len(result) == len(read) + 1


_TWO = (
    "docker service create --name two-a lab/box:1 sleep 1000\ndocker service create --name two-b lab/box:1 sleep 1000\n"
)


@pytest.mark.parametrize("ends", ["\n", "\r", "\r\n"], ids=["LF", "CR", "CRLF"])
def test_continuations_and_quotes_work_with_any_line_ending(ends: str) -> None:
    # GIVEN a command over several lines, with line breaks and a comment in its quotes
    text = (
        "docker service create \\\n  --name ml-a \\\n  -e 'KEY=line1\nline2' lab/\\\nbox:1 sh -c '\n"
        '  echo start\n  # a comment\n  exec sleep 1000\n\' "a \\\nb"'
    )
    # WHEN it is read as a terminal pastes it
    request = parse_line(text.replace("\n", ends))
    # THEN the values are those that a shell passes
    assert isinstance(request, ServiceCreate)
    assert request.options.values("env") == ("KEY=line1\nline2",)
    assert request.image == "lab/box:1"
    assert request.command == ("sh", "-c", "\n  echo start\n  # a comment\n  exec sleep 1000\n", "a b")


@pytest.mark.parametrize(
    ("text", "count"),
    [
        (_TWO, 2),
        (_TWO.replace("\n", "\r"), 2),
        (_TWO.replace("docker", "$ docker"), 2),
        ("# docker network create a\nb7f\n# docker network create b\n", 2),
        ("docker network create a\n# docker network rm old\ndocker network create b", 2),
        ("sudo docker service rm a\na\n", 1),
        ("root@mgr:~# docker service scale a=2\na scaled to 2\noverall progress: 2 out of 2 tasks\nroot@mgr:~# ", 1),
        ("docker service create -d nginx\nq0d5gk5cbz0kxkp3xwrcrpy5t\n", 1),
        ("docker service create nginx\noverall progress: 1 out of 1 tasks \n1/1: running   \nverify: Service x\n", 1),
        (
            "docker swarm init\nSwarm initialized: current node (x) is now a manager.\n\n"
            "To add a worker to this swarm, run the following command:\n\n"
            "    docker swarm join --token SWMTKN-1-a 10.0.0.1:2377\n\nTo add a manager …\n",
            1,
        ),
        ("q0d5gk5cbz0kxkp3xwrcrpy5t\noverall progress: 1 out of 1 tasks\nroot@mgr:~# docker service rm a\na\n", 1),
        ("for x in 1; do echo; done\ndocker network create a", 0),
        ("docker service create \\\n> --name a \\\n> nginx", 1),
        ("docker network create a && docker network create b; sudo docker network create c", 3),
        ("docker network create a && \\\n  docker network create b &&\ndocker network create c", 3),
        ("# what it needs\n\ndocker network create a   # for all\n\n", 1),
    ],
)
def test_pasted_commands_are_separated_and_output_is_dropped(text: str, count: int) -> None:
    # WHEN a text with prompts, comments and output is split
    commands = separate_commands(text)
    # THEN each command is a separate change; shell constructs are refused
    if not count:
        assert isinstance(commands, FlagError)
        return
    assert isinstance(commands, tuple)
    assert len(commands) == count
    assert all(is_change(line) and not isinstance(parse_line(line), tuple) for line in commands)
    assert separate_commands("\n".join(commands)) == commands
    # and where only one command is allowed, the error has the count
    parsed = parse_line(text)
    assert isinstance(parsed, tuple) == (count > 1)
    assert (
        not isinstance(parsed, tuple)
        or parsed[0].message == f"{count} commands were given, but only one is allowed here."
    )
    assert is_change(text)


@pytest.mark.parametrize(
    "prompt",
    [
        *("$ ", "# ", "% ", "> ", "❯ ", "root@host:~# ", "root@host:~#", "[ops@mgr ~]$ ", "me@mac app % ", "/ # "),
        *(
            "(venv) me@host:/srv/my.app$ ",
            "bash-5.1$ ",
            "mgr1# ",
            "➜  app git:(main) ✗ ",
            "➜  ~ ",
            "PS C:\\Users\\me> ",
            "~ $ ",
        ),
        *("\u00a0", "$\u00a0", "sudo ", "# sudo -E ", "/usr/bin/"),
    ],
)
def test_shell_prompt_before_a_command_is_ignored(prompt: str) -> None:
    # WHEN a command is read with the prompt of the shell that it was copied from
    request = parse_line(f"{prompt}docker service create --name a nginx")
    # THEN it is the command
    assert request == parse_line("docker service create --name a nginx")
    assert isinstance(request, ServiceCreate)
    assert is_change(f"{prompt}docker service create --name a nginx")


def test_tilde_is_expanded_as_in_a_shell(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN paths with a tilde, quoted and unquoted
    monkeypatch.setenv("HOME", "/home/ops")
    words = line_words("docker config create a ~/a.conf '~/b.conf' x~/c")
    # THEN the unquoted one is expanded
    assert isinstance(words, tuple)
    assert [word.text for word in words[-3:]] == ["/home/ops/a.conf", "~/b.conf", "x~/c"]


def test_docker_command_in_a_comment_is_ignored() -> None:
    for text in (
        "./deploy.sh # docker service rm web",
        "ls # docker service rm web",
        "echo a/b # docker service rm web",
    ):
        assert not is_change(text)
        assert isinstance(parse_line(text), tuple)


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        ("docker service create —name a –p 80 nginx —c", "docker service create --name a -p 80 nginx '—c'"),
        ("docker service create ––name a −−replicas=2 nginx", "docker service create --name a --replicas=2 nginx"),
        ("docker service create -e “A=b c” --name=‘a’ „nginx“", "docker service create -e 'A=b c' --name=a nginx"),
        ("docker service create -e $'A=1\\n2\\t\\x41' nginx", "docker service create -e 'A=1\n2\tA' nginx"),
        ("docker service create -e 'A=“b” —c' nginx", "docker service create -e A='“b” —c' nginx"),
        (
            "docker\u00a0service\u00a0create --name nb\u00a0--replicas 2 nginx\u202f",
            "docker service create --name nb --replicas 2 nginx",
        ),
        ("docker service create -e PRICE=5\u00a0EUR nginx", "docker service create -e 'PRICE=5\u00a0EUR' nginx"),
        ("docker service create -e 'PRICE=5\u00a0EUR' nginx", "docker service create -e PRICE=5\u00a0EUR nginx"),
        ("docker service scale a=1\u00a0b=2", "docker service scale a=1 b=2"),
    ],
)
def test_typographic_characters_are_normalized(typed: str, expected: str) -> None:
    # WHEN a command with dashes, quotes and spaces of a web page is read
    # THEN it equals the plain ASCII command
    request = parse_line(expected)
    assert not isinstance(request, tuple)
    assert parse_line(typed) == request


def test_unmatched_typographic_quote_is_an_error() -> None:
    result = line_words("docker service create -e “A=b nginx")
    assert isinstance(result, FlagError)
    assert (result.message, result.start) == ("“ is not a shell quote.", 25)


def test_whole_command_as_one_argument() -> None:
    # WHEN `dnet-tui do -- "docker …"` gets one word THEN it is the same line
    assert parse_words(["docker service rm web"]) == parse_words(["docker", "service", "rm", "web"])


def test_typographic_dashes_in_argv_are_normalized() -> None:
    # WHEN `dnet-tui do` gets a command copied from a web page THEN it is that command
    result = parse_words(["docker", "service", "create", "—name", "a", "–d", "nginx", "—x"])
    assert result == parse_line("docker service create --name a -d nginx '—x'")
    assert isinstance(result, ServiceCreate)


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The current folder, whose name a shell would split and expand."""
    path = tmp_path / "my $HOME `app`"
    path.mkdir()
    monkeypatch.chdir(path)
    monkeypatch.setenv("HOME", "/home/me")
    monkeypatch.setenv("USER", "me")
    return path


def _texts_of(line: str) -> list[str]:
    words = line_words(line)
    assert isinstance(words, tuple), words
    return [word.text for word in words]


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        *((f"{pwd}/data:/data", "{}/data:/data") for pwd in ("$PWD", "${PWD}", "$(pwd)", "`pwd`", "$( pwd -P )")),
        *((f'"{pwd}"/data', "{}/data") for pwd in ("$PWD", "${PWD}", "$(pwd)", "`pwd`", "${pwd}")),
        *((f"{home}/x:/x", "/home/me/x:/x") for home in ("~", "$HOME", '"${HOME}"')),
        ("~:/x", "/home/me:/x"),
        ("--volume=~/x:/x", "--volume=/home/me/x:/x"),
        ("type=bind,src=~/x,dst=/x", "type=bind,src=/home/me/x,dst=/x"),
        ("/home/$USER", "/home/me"),
        ("$(id -u):`id -g`", f"{os.getuid()}:{os.getgid()}"),
        ("'$PWD`#x`'", "$PWD`#x`"),
        ("\\$PWD", "$PWD"),
        ('"~/x"', "~/x"),
        ("A=~/x", "A=~/x"),
        ("/a:~/x", "/a:~/x"),
        ("a`#b`c", "ac"),
    ],
)
def test_pwd_home_and_user_are_expanded(folder: Path, typed: str, expected: str) -> None:
    assert _texts_of(f"docker {typed}") == ["docker", expected.format(folder)]


def test_readme_commands_parse_as_in_a_shell(folder: Path) -> None:
    for line, words in (
        ("docker run -d -e COLOUR=blue `#optional` busybox:lab", ["-e", "COLOUR=blue"]),
        ("docker run -d \\\n  `# don't (a | b) $X` \\\n  -e A=1 `#optional` \\\n  busybox:lab `#end`", ["-e", "A=1"]),
        ("docker run -d -v $PWD/data:/data busybox:lab", ["-v", f"{folder}/data:/data"]),
    ):
        (command,) = separate_commands(line)  # type: ignore[misc]
        assert _texts_of(command) == ["docker", "run", "-d", *words, "busybox:lab"]
        assert parse_line(line) == parse_words(["run", "-d", *words, "busybox:lab"])


@pytest.mark.parametrize(
    "typed", ["$(touch x)", "`touch x`", "$(pwd; touch x)", "`#a\ntouch x`", "${PWD:-$(touch x)}", "$PWDX", "`#open"]
)
def test_nothing_is_executed(folder: Path, typed: str) -> None:
    for line in (f"docker run {typed}", f'docker run "{typed}"'):
        error = line_words(line)
        assert isinstance(error, FlagError)
        assert "is not expanded here" in error.message
    assert not list(folder.iterdir())


def test_a_removed_current_folder_is_an_error(folder: Path) -> None:
    folder.rmdir()
    error = line_words("docker run -v $PWD:/x busybox")
    assert isinstance(error, FlagError)
    assert error.message.startswith("$PWD cannot be expanded")
