"""A pytest plugin that saves each test's result as it ends, and says how to run a failed test alone.

With ``--results FILE``, the tests that FILE lists as passed are not run again.
"""

from __future__ import annotations

import json
import os
import shlex
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

import pytest

_PASSED_BEFORE = pytest.StashKey[list[str]]()


class Result(NamedTuple):
    test: str
    outcome: str
    detail: str = ""
    """Why it was skipped, or the command that runs it alone if it failed."""


def read_results(path: Path) -> list[Result]:
    """Ignores a last line that an interruption has cut off."""
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [Result(*json.loads(line)) for line in lines]


def _as_lines(results: Iterable[Result]) -> str:
    return "".join(f"{json.dumps(result)}\n" for result in results)


def _pytest_command(config: pytest.Config) -> str:
    """Returns the command that starts pytest at the top of the checkout, with the settings of this run."""
    settings = [f"{name}={shlex.quote(os.environ[name])}" for name in sorted(os.environ) if name.startswith("DNET_")]
    python = Path(sys.executable)
    if python.is_relative_to(config.rootpath):
        python = python.relative_to(config.rootpath)
    return " ".join([*settings, shlex.join([str(python), "-m", "pytest"])])


class Recorder:
    """Runs in the process that gets all reports: with xdist, the controller."""

    def __init__(self, config: pytest.Config, path: Path | None) -> None:
        self._config, self._path = config, path
        self._pytest = _pytest_command(config)
        self._commands: dict[str, str] = {}
        """The commands of the failed tests."""
        self._skip_reasons: dict[str, str] = {}

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if not report.passed:
            self.pytest_runtest_logreport(report)

    def pytest_runtest_logreport(self, report: pytest.TestReport | pytest.CollectReport) -> None:
        test = report.nodeid
        if test in self._commands:
            return
        if report.failed:
            self._commands[test] = f"{self._pytest} {shlex.quote(test)}"
            self._save(Result(test, "failed", self._commands[test]))
            return
        if report.skipped:
            reason = report.wasxfail if hasattr(report, "wasxfail") else report.longrepr[2]
            self._skip_reasons[test] = reason.removeprefix("Skipped: ")
        if report.when in ("teardown", "collect"):  # a test has passed only once its teardown has
            reason = self._skip_reasons.pop(test, None)
            self._save(Result(test, "passed") if reason is None else Result(test, "skipped", reason))

    def _save(self, result: Result) -> None:
        if self._path:
            with self._path.open("a") as file:
                file.write(_as_lines([result]))

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if passed := self._config.stash[_PASSED_BEFORE]:
            terminalreporter.write_line(f"Not run again: {len(passed)} that {self._path} lists as passed.")
        if self._commands:
            terminalreporter.section("to run a failed test alone")
            terminalreporter.write_line("\n".join(self._commands.values()))

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._config.stash[_PASSED_BEFORE]:
            session.exitstatus = pytest.ExitCode.OK

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        """A worker that replaces a crashed one must collect the same tests, although the file has grown."""
        node.workerinput["passed_before"] = self._config.stash[_PASSED_BEFORE]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--results", type=Path, metavar="FILE", help="save the results; skip what has passed in FILE")


def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):
        config.stash[_PASSED_BEFORE] = config.workerinput["passed_before"]
        return
    passed = []
    if path := config.getoption("results"):
        path = path.absolute()  # tests change the directory
        passed = [result for result in read_results(path) if result.outcome == "passed"]
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(_as_lines(passed))
    config.stash[_PASSED_BEFORE] = [result.test for result in passed]
    config.pluginmanager.register(Recorder(config, path))


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    passed = set(config.stash[_PASSED_BEFORE])
    items[:] = [item for item in items if item.nodeid not in passed]
