"""Parsing of sub-commands: accepted options, their position, and usage errors."""

from __future__ import annotations

import pytest

from tests.in_process import run_in_process
from tui.app.cli import parse as parse_global
from tui.config import options as cli
from tui.headless import arguments
from tui.headless.commands import COMMANDS
from tui.headless.commands.spec import Subcommand
from tui.headless.help import main_help


def parse(*argv: str) -> tuple[cli.StartOptions, Subcommand]:
    options = parse_global(list(argv))
    return options, arguments.parse(options)


def test_global_options_work_before_and_after_the_command() -> None:
    # WHEN the engine is named on either side, THEN it is the same
    assert parse("-H", "unix:///a", "ps")[0].host == parse("ps", "-H", "unix:///a")[0].host == "unix:///a"
    assert parse("ps", "--context=prod")[0].context == "prod"


@pytest.mark.parametrize(
    "argv",
    [
        ["exec", "-itu", "root", "web", "ls", "-l"],
        ["exec", "web", "-it", "--user=root", "--", "ls", "-l"],
        ["exec", "-i", "-t", "-uroot", "web", "--", "ls", "-l"],
        ["exec", "-it", "-u=root", "--", "web", "ls", "-l"],
    ],
)
def test_exec_accepts_docker_syntax_and_double_dash(argv: list[str]) -> None:
    # WHEN one command is written in different forms
    _, args = parse(*argv)
    # THEN each means the same
    assert (args.target, args.positionals, args.user) == ("web", ("ls", "-l"), "root")
    assert args.interactive
    assert args.tty


def test_repeated_env_and_filter_options_accumulate() -> None:
    # WHEN an option is repeated
    assert parse("exec", "web", "-e", "A=1", "--env=B=2", "--", "env")[1].env == ("A=1", "B=2")
    # THEN all values count
    assert parse("ps", "-f", "web", "--filter", "node=worker-1")[1].filter == "web node=worker-1"


def test_options_after_double_dash_are_passed_through() -> None:
    # WHEN a command has options that we have as well
    _, args = parse("exec", "web", "--", "tool", "--json", "-H", "x", "--")
    # THEN they are not parsed
    assert args.positionals == ("tool", "--json", "-H", "x", "--")
    assert not args.json


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        (["ps", "--colour"], "unknown option --colour; see dnet-tui ps --help"),
        (["ps", "web"], "ps takes no argument web; use --filter web"),
        (["ps", "--json=1"], "--json takes no value"),
        (["ps", "--filter"], "--filter needs a value"),
        (["ps", "--timeout", "soon"], "--timeout takes a time"),
        (["ps", "--timeout", "0"], "cannot be 0"),
        (["--view", "nodes", "ps"], "--view applies to the interactive UI"),
        (["ps", "--theme", "dark"], "unknown option --theme"),
        (["ps", "--demo", "-H", "unix:///a"], "uses its own cluster"),
        (["exec"], "exec needs the name"),
        (["exec", "-iz", "web"], "unknown option -z in -iz"),
        (["exec", "web", "--json", "--", "id"], "--json needs --all"),
        (["exec", "--all", "web"], "--all needs a command"),
        (["exec", "--all", "-t", "web", "--", "id"], "omit -i and -t"),
        (["exec", "--tools", "--user", "me", "web", "--", "id"], "omit --user"),
        (["exec", "--allow-helper", "web", "--", "id"], "--allow-helper needs --tools"),
    ],
)
def test_invalid_arguments_raise_usage_error(argv: list[str], message: str) -> None:
    # WHEN it is parsed THEN the message explains the correct usage
    with pytest.raises(cli.UsageError) as refused:
        parse(*argv)
    assert message in str(refused.value)


@pytest.mark.parametrize(
    ("text", "expected"),
    [("90s", 910.0), ("10m", 400.0), ("1m30s", 910.0), ("5", 995.0), ("1700000000", 1.7e9)],
)
def test_since_accepts_duration_or_timestamp(text: str, expected: float) -> None:
    # WHEN parsed at second 1,000 THEN a duration counts back from then, and a timestamp is absolute
    assert arguments.since(text, 1000.0) == expected


def test_since_takes_dates_with_a_zone() -> None:
    assert arguments.since("2026-01-31T14:32:07Z", 0.0) == 1769869927.0
    with pytest.raises(cli.UsageError, match="not someday"):
        arguments.since("someday", 0.0)


@pytest.mark.parametrize("command", COMMANDS)
def test_command_help_lists_all_options(command: str) -> None:
    # WHEN --help follows the command
    done = run_in_process(command, "--help")
    # THEN all options are there, the shared ones as well, within a terminal's width
    assert (done.returncode, done.stderr) == (0, "")
    assert all(option.name in done.stdout for option in COMMANDS[command].options())
    assert "--context" in done.stdout
    assert "--theme" not in done.stdout
    assert max(map(len, done.stdout.splitlines())) <= 80


def test_main_help_lists_all_commands() -> None:
    assert all(f"  {name} " in main_help() for name in COMMANDS)
