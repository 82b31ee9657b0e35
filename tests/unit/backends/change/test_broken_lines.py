"""Each invalid command line gives one error message with the right span."""

from __future__ import annotations

import asyncio
import codecs
import re

import pytest

from backends.change.cli.flag_error import FlagError
from backends.change.line import locate_in_line, parse_line, parse_words
from backends.change.plan import compile_request
from backends.change.request import Request
from backends.change.verbs import verb_named
from tests.recorder.state import BEFORES, FILES
from tests.unit.backends.change.support import DATA, StandIn, command_environment


def _rows(name: str) -> list[tuple[str, str, str, str]]:
    rows = []
    for line in (DATA / name).read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        typed, _, rest = line.partition(" => ")
        match = re.fullmatch(r"(\S+) \|(?: (.*?) )?\| (.*)", rest)
        assert match, line
        flag, mark, message = match[1], (match[2] or "").strip(), match[3]
        rows.append((_plain(typed), "" if flag == "-" else flag, _plain(mark), _plain(message)))
    return rows


def _plain(text: str) -> str:
    """Control characters are written as escapes in the file."""
    return re.sub(r"\\(?:x[0-9a-f]{2}|n)", lambda match: codecs.decode(match[0], "unicode_escape"), text)


ROWS = _rows("broken-lines.txt")
REFUSED = _rows("refused-lines.txt")


def test_data_files_have_at_least_250_cases() -> None:
    assert len(ROWS) + len(REFUSED) >= 250


@pytest.mark.parametrize(("typed", "flag", "mark", "message"), ROWS, ids=[row[0] for row in ROWS])
def test_invalid_line_gives_one_located_error(typed: str, flag: str, mark: str, message: str) -> None:
    # WHEN it is parsed
    result = parse_line(typed)
    # THEN there is one error, with the right flag and span
    assert isinstance(result, tuple)
    (error,) = result
    assert error.flag == flag
    assert (typed[error.start : error.end] if error.start >= 0 else "") == mark
    # and a one-line message, in the CLI's wording where it has one
    assert error.message.startswith(message)
    assert "\n" not in error.message


@pytest.mark.parametrize("typed", ["rollback shop", "docker stack rollback shop"])
def test_a_command_of_dnet_tui_points_to_its_preview(typed: str) -> None:
    # WHEN one of our own commands is given as docker's THEN the error names it
    (error,) = parse_line(typed)
    assert typed[error.start : error.end] == "rollback"
    assert "dnet-tui rollback --plan" in error.suggestion


@pytest.mark.parametrize(("typed", "flag", "mark", "message"), REFUSED, ids=[row[0] for row in REFUSED])
def test_line_rejected_at_compile_time(typed: str, flag: str, mark: str, message: str) -> None:
    # GIVEN a line that parses
    stand_in = StandIn(service=BEFORES[2] if typed.endswith(" global") else BEFORES[0])
    env = command_environment(FILES, "1.50")
    request = parse_line(typed, env)
    # WHEN it is compiled
    result = asyncio.run(compile_request(request, stand_in, env)) if isinstance(request, Request) else request
    # THEN it is rejected with one message, its span and a suggestion
    assert isinstance(result, tuple)
    (error,) = locate_in_line(result, typed)
    assert error.flag == flag
    assert (typed[error.start : error.end] if error.start >= 0 else "") == mark
    assert error.message == message
    assert "\n" not in error.message
    assert error.suggestion or typed.startswith("service create --env-file BAD")
    # and nothing has been changed
    assert all(method == "GET" for method, _, _ in stand_in.log)


@pytest.mark.parametrize(
    "text",
    [
        "x" * 100_000,
        "service create " + "-p 80:80 " * 5000 + "nginx",
        "service create " + "-e A=" + "x" * 1_000_000 + " nginx",
        "service create --mount " + "," * 50_000 + " nginx",
        "service create " + "'" * 9999,
        "service create --limit-cpu " + "9" * 5000 + " nginx",
        "service create --replicas " + "9" * 5000 + " nginx",
        "service create --update-delay " + "1h" * 50_000 + " nginx",
        "service create --dns-search " + "a." * 50_000 + "1 nginx",
        "service create -- " + "-" * 1000,
        "\u202eservice create nginx",
        "\u00a0" * 50_000 + "service create -e A=b" + "\u00a0" * 50_000 + "c nginx",
        "service create nginx\n" + "root@mgr: \n" * 5000,
        "service create --name \ud800 nginx".encode("utf-16", "surrogatepass").decode("utf-16", "replace"),
    ],
    ids=range(14),
)
def test_huge_and_odd_lines_never_raise(text: str) -> None:
    # WHEN a line of any size is read
    result = parse_line(text)
    # THEN it is a request or errors, and never an exception
    assert isinstance(result, Request) or all(isinstance(error, FlagError) for error in result)


def test_error_span_for_argv_refers_to_the_quoted_line() -> None:
    # GIVEN an argv, with the quotes already removed by the shell
    words = ["docker", "service", "create", "-e", "A=two words", "-p", "x y", "nginx"]
    # WHEN it is parsed
    result = parse_words(words)
    # THEN the span refers to the quoted line
    assert isinstance(result, tuple)
    line = "docker service create -e 'A=two words' -p 'x y' nginx"
    assert line[result[0].start : result[0].end] == "'x y'"


def test_too_many_arguments_for_an_optional_argument() -> None:
    # GIVEN a command with one argument that may be left out, as ``docker volume create [VOLUME]``
    verb = verb_named("volume", "create")
    assert verb is not None
    # WHEN it gets none, one and two THEN only two are refused, in the CLI's words
    assert [verb.count_error(count) for count in (0, 1)] == [None, None]
    error = verb.count_error(2)
    assert error is not None
    assert error.message == "docker: 'docker volume create' requires at most 1 argument"
