"""Typed and pasted text is taken apart as a shell does, and what was copied along is known for that."""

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

#: Parts of lines whose meaning depends on what stands around them; nothing that a shell would replace or run.
_PARTS = [
    *("a", "b1", "--name", "-e", "K=", "=", "é", "/x:1", "{{.Task.Slot}}", "%", "^"),
    *(" ", "  ", "\t", "'", '"', "\\", "\\\n", "\n", "#", "$'", "\\n", "\\'", "\\\\", "\\x41", "\\101", "x y"),
]


def _texts(count: int) -> list[str]:
    chance = random.Random(13)
    texts = ("".join(chance.choices(_PARTS, k=chance.randint(1, 12))) for _ in range(count))
    # A backslash with nothing but blanks behind it continues the line here; a shell would pass a blank.
    return [text for text in texts if not re.search(r"\\[ \t]*(?:\n|$)", text.replace("\\\n", ""))]


@pytest.mark.skipif(shutil.which("bash") is None, reason="bash is not there")
def test_words_are_those_of_bash(tmp_path: Path) -> None:
    # GIVEN lines of quotes, escapes, line ends and comments that we read as one command
    read = [(text, words) for text in _texts(6000) if isinstance(words := line_words(f"docker {text}"), tuple)]
    assert len(read) > 1000
    # WHEN bash takes each apart
    script = 'docker() { printf \'%s\\0\' "$#" "$@"; }\n'
    script += "".join(f"docker {text}\nprintf '.\\0'\n" for text, _ in read)
    (tmp_path / "lines.sh").write_text(script, encoding="utf-8")
    run = subprocess.run(["bash", str(tmp_path / "lines.sh")], capture_output=True, check=False, timeout=120)
    found = run.stdout.decode().split(".\0")
    # THEN each has the same words
    for (text, words), theirs in zip(read, found, strict=False):
        count, *rest = theirs.split("\0")[:-1]
        assert [word.text for word in words[1:]] == rest[: int(count)], repr(text)
    assert len(found) == len(read) + 1


_TWO = (
    "docker service create --name two-a lab/box:1 sleep 1000\ndocker service create --name two-b lab/box:1 sleep 1000\n"
)


@pytest.mark.parametrize("ends", ["\n", "\r", "\r\n"], ids=["LF", "CR", "CRLF"])
def test_a_continued_line_and_quotes_mean_the_same_with_any_line_end(ends: str) -> None:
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
def test_several_commands_are_several_and_output_is_none(text: str, count: int) -> None:
    # WHEN a text with prompts, comments and output is taken apart
    found = separate_commands(text)
    # THEN each command stands there by itself, and is a change of its own; what a shell would run is refused
    if not count:
        assert isinstance(found, FlagError)
        return
    assert isinstance(found, tuple)
    assert len(found) == count
    assert all(is_change(one) and not isinstance(parse_line(one), tuple) for one in found)
    assert separate_commands("\n".join(found)) == found
    # and where one is taken, several are refused by their number
    one = parse_line(text)
    assert isinstance(one, tuple) == (count > 1)
    assert not isinstance(one, tuple) or one[0].message == f"{count} commands were given, and only one fits here."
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
def test_what_stands_before_a_copied_command_is_passed_over(prompt: str) -> None:
    # WHEN a command is read with the prompt of the shell that it was copied from
    request = parse_line(f"{prompt}docker service create --name a nginx")
    # THEN it is the command
    assert request == parse_line("docker service create --name a nginx")
    assert isinstance(request, ServiceCreate)
    assert is_change(f"{prompt}docker service create --name a nginx")


def test_the_home_folder_is_written_out_as_by_a_shell(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a path that begins at home, quoted and not
    monkeypatch.setenv("HOME", "/home/ops")
    words = line_words("docker config create a ~/a.conf '~/b.conf' x~/c")
    # THEN the unquoted one is written out
    assert isinstance(words, tuple)
    assert [word.text for word in words[-3:]] == ["/home/ops/a.conf", "~/b.conf", "x~/c"]


def test_a_comment_behind_a_command_is_no_command() -> None:
    # GIVEN another program with a docker command as its comment WHEN it is read THEN that is not done
    for text in (
        "./deploy.sh # docker service rm web",
        "ls # docker service rm web",
        "echo a/b # docker service rm web",
    ):
        assert not is_change(text)
        assert isinstance(parse_line(text), tuple)


@pytest.mark.parametrize(
    ("typed", "meant"),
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
def test_what_a_web_page_made_of_a_command_is_read_as_it_was(typed: str, meant: str) -> None:
    # WHEN a command with dashes, quotes and spaces of a web page is read
    # THEN it is the one that was written there
    request = parse_line(meant)
    assert not isinstance(request, tuple)
    assert parse_line(typed) == request


def test_a_quote_of_a_web_page_that_may_be_a_letter_is_named() -> None:
    # WHEN such a quote has no other end
    found = line_words("docker service create -e “A=b nginx")
    # THEN the sentence says which, and what to do
    assert isinstance(found, FlagError)
    assert (found.message, found.start) == ("“ is not a shell quote.", 25)


def test_a_line_that_stands_in_quotes_as_a_whole() -> None:
    # WHEN `dnet-tui do -- "docker …"` gets one word THEN it is the same line
    assert parse_words(["docker service rm web"]) == parse_words(["docker", "service", "rm", "web"])


def test_words_that_a_shell_has_taken_apart_may_have_long_dashes_too() -> None:
    # WHEN `dnet-tui do` gets a command copied from a web page THEN it is that command
    found = parse_words(["docker", "service", "create", "—name", "a", "–d", "nginx", "—x"])
    assert found == parse_line("docker service create --name a -d nginx '—x'")
    assert isinstance(found, ServiceCreate)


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
    ("typed", "meant"),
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
def test_folders_and_the_user_are_written_out(folder: Path, typed: str, meant: str) -> None:
    assert _texts_of(f"docker {typed}") == ["docker", meant.format(folder)]


def test_lines_of_readmes_mean_what_they_mean_in_a_shell(folder: Path) -> None:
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
    assert error.message.startswith("$PWD has no value")
