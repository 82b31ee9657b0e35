"""Command-line parsing and usage errors."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tui.app.cli import parse
from tui.config.options import OPTIONS, StartOptions, UsageError, log_path
from tui.headless.failure import report_crash
from tui.views import tabs


def run(*arguments: str, **environ: str) -> subprocess.CompletedProcess[str]:
    """dnet-tui as a process without a terminal."""
    return subprocess.run(
        [sys.executable, "-m", "tui", *arguments], capture_output=True, text=True, timeout=60, stdin=subprocess.DEVNULL
    )


def test_all_docker_option_spellings_are_accepted() -> None:
    # GIVEN four spellings of one option
    spellings = (["-H", "unix:///a"], ["-Hunix:///a"], ["--host", "unix:///a"], ["--host=unix:///a"])
    # WHEN each is parsed, THEN they mean the same
    assert {parse(spelling).host for spelling in spellings} == {"unix:///a"}


def test_switches_and_valued_options_combine() -> None:
    # WHEN several are given
    options = parse(["--demo", "--view", "services", "--readonly", "--theme=light", "--ascii"])
    # THEN all are there
    assert (options.demo, options.view, options.readonly, options.theme, options.ascii) == (
        True,
        "services",
        True,
        "light",
        True,
    )


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--viwe", "x"], "unknown option --viwe"),
        (["scale"], "unknown command scale; use dnet-tui do docker service scale"),
        (["pods"], "unknown command pods; did you mean ps"),
        (["servics"], "did you mean services"),
        (["--view"], "--view needs a value"),
        (["--view", "--demo"], "--view needs a value"),
        (["--view="], "--view needs a value"),
        (["--demo=1"], "--demo takes no value"),
        (["--theme", "blue"], "themes are auto, dark, light, ansi"),
        (["-H", "unix:///a", "--context", "b"], "use only one"),
        (["--demo", "-H", "unix:///a"], "uses its own cluster"),
    ],
)
def test_invalid_arguments_raise_usage_errors(arguments: list[str], message: str) -> None:
    # WHEN it is parsed, THEN the message says what is wrong
    with pytest.raises(UsageError, match=message):
        parse(arguments)


def test_an_unknown_view_names_the_valid_ones() -> None:
    # WHEN dnet-tui is started in a view that does not exist
    done = run("--view", "pods")
    # THEN it ends with usage and lists all views
    assert done.returncode == 2
    assert done.stderr.startswith("dnet-tui: unknown view pods")
    assert all(name in done.stderr for name in tabs.names())


def test_ui_requires_a_terminal() -> None:
    # WHEN output is no terminal
    done = run("--demo")
    # THEN a one-line message says so
    assert done.returncode == 2
    assert done.stderr.count("\n") == 1
    assert "must be a terminal" in done.stderr


def test_help_names_every_option_that_is_not_hidden() -> None:
    # WHEN help is asked for
    done = run("--help")
    # THEN every option is there but the one for development
    assert done.returncode == 0
    shown = {option.name for option in OPTIONS if option.help}
    assert all(option in done.stdout for option in shown)
    assert "--scene" not in done.stdout
    assert max(len(line) for line in done.stdout.splitlines()) <= 110


def test_version_is_that_of_the_package() -> None:
    # GIVEN what the build file says
    import tomllib
    from pathlib import Path

    project = tomllib.loads((Path(__file__).parents[4] / "pyproject.toml").read_text())["project"]
    # WHEN the version is asked for, THEN it is the same
    assert run("--version").stdout.strip() == f"dnet-tui {project['version']}"


def test_crash_prints_one_line_and_logs_the_traceback(tmp_path: object, capsys: pytest.CaptureFixture[str]) -> None:
    # GIVEN an uncaught exception
    options = StartOptions()
    try:
        raise RuntimeError("the roof is off\nand more")
    except RuntimeError as error:
        # WHEN it ends the program
        code = report_crash(options, error)
    # THEN stderr has one line, and the log has the traceback
    stderr = capsys.readouterr().err
    assert (code, stderr.count("\n")) == (1, 1)
    assert "the roof is off" in stderr
    with open(log_path()) as log:
        assert "Traceback" in log.read()


def test_warnings_of_other_packages_never_reach_stderr() -> None:
    # GIVEN an SSH endpoint with no listener: this imports asyncssh, which warns with some dependency versions
    done = run("ps", "-H", "ssh://nobody@127.0.0.1:1")
    # THEN only the error message is written
    assert done.returncode != 0
    assert "Warning" not in done.stderr
    assert done.stderr.startswith("dnet-tui: ")
