"""A pytest plugin that saves each test's result as it ends, and says how to run a failed test alone.

With ``--results FILE``, the tests that FILE lists as passed are not run again. One test can make a later one fail, so
a test file that failed or was interrupted runs whole, unless ``batch`` declares its tests independent.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

import pytest

#: The last outcome of each test in earlier runs.
_OUTCOMES = pytest.StashKey[dict[str, str]]()


class Result(NamedTuple):
    test: str
    outcome: str
    """``passed``, ``skipped``, ``failed``, or ``retried`` for a failure in an earlier run."""
    detail: str = ""
    """Why it was skipped, or the command that runs it alone if it failed."""


def read_results(path: Path) -> list[Result]:
    """Ignores a line that an interruption or a power loss has damaged."""
    results = []
    for line in path.read_bytes().splitlines() if path.exists() else []:
        with contextlib.suppress(ValueError):
            results.append(Result(*json.loads(line)))
    return results


def _without_group(test: str) -> str:
    """Removes the suffix that ``--dist loadgroup`` adds."""
    return re.sub(r"@[\w-]+$", "", test)


def _as_lines(results: Iterable[Result]) -> str:
    return "".join(f"{json.dumps(result)}\n" for result in results)


def _pytest_command(config: pytest.Config) -> str:
    """Returns the command that starts pytest at the top of the checkout, with the settings of this run."""
    settings = [f"{name}={shlex.quote(os.environ[name])}" for name in sorted(os.environ) if name.startswith("DNET_")]
    python = Path(sys.executable)
    if python.is_relative_to(config.rootpath):
        python = python.relative_to(config.rootpath)
    options = ["--real-time"] if config.getoption("real_time", default=False) else []
    if (timeout := config.getoption("timeout", default=None)) is not None:
        options.append(f"--timeout={timeout:g}")
    return " ".join([*settings, shlex.join([str(python), "-m", "pytest", *options])])


def command_of(item: pytest.Item) -> str:
    """Returns the command that runs the test alone."""
    return f"{_pytest_command(item.config)} {shlex.quote(_without_group(item.nodeid))}"


class ResultWriter:
    """Runs in the process that gets all reports: with xdist, the controller."""

    def __init__(self, config: pytest.Config, path: Path | None) -> None:
        self._config, self._path = config, path
        self._pytest = _pytest_command(config)
        self._commands: dict[str, str] = {}
        """The commands of the failed tests."""
        self._skip_reasons: dict[str, str] = {}
        self._has_lost_worker = False

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if not report.passed:
            self.pytest_runtest_logreport(report)

    def pytest_runtest_logreport(self, report: pytest.TestReport | pytest.CollectReport) -> None:
        test = _without_group(report.nodeid)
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
        if self._config.stash[_OUTCOMES]:
            terminalreporter.write_line(f"This run continued the one in {self._path}.")
        if self._commands:
            terminalreporter.section("to run a failed test alone")
            terminalreporter.write_line("\n".join(self._commands.values()))

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        is_empty = session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED
        if is_empty and self._config.stash[_OUTCOMES] and not self._has_lost_worker:
            session.exitstatus = pytest.ExitCode.OK

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, error: object) -> None:
        if error:
            self._has_lost_worker = True

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        """A worker that replaces a crashed one must collect the same tests, although the file has grown."""
        node.workerinput["outcomes"] = self._config.stash[_OUTCOMES]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--results", type=Path, metavar="FILE", help="save the results; skip what has passed in FILE")


def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):
        config.stash[_OUTCOMES] = config.workerinput["outcomes"]
        return
    kept = []
    if path := config.getoption("results"):
        path = path.absolute()  # tests change the directory
        for result in read_results(path):
            if "::" in result.test:  # the files themselves are collected again
                kept.append(result._replace(outcome="retried") if result.outcome == "failed" else result)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(_as_lines(kept))
    config.stash[_OUTCOMES] = {result.test: result.outcome for result in kept}
    config.pluginmanager.register(ResultWriter(config, path))


@pytest.hookimpl(trylast=True)  # after -k and -m
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    outcomes = {item: config.stash[_OUTCOMES].get(_without_group(item.nodeid)) for item in items}
    unfinished = {item.path for item in items if outcomes[item] not in ("passed", "skipped")}

    def must_run(item: pytest.Item) -> bool:
        if item.path in unfinished and not item.get_closest_marker("batch"):
            return True
        return outcomes[item] != "passed"

    items[:] = filter(must_run, items)
