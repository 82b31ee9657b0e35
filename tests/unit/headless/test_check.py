"""``dnet-tui check``: its one line and its exit codes, which monitoring acts on."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable
from types import SimpleNamespace

import pytest

from backends.fake.clock import FixedClock
from backends.state.alarms import RULES
from tui import cli
from tui.headless import arguments, check, program

Run = Callable[..., tuple[int, str]]


@pytest.fixture
def run(capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Run:
    """Runs the whole program; returns exit code and stdout."""
    monkeypatch.setattr(os, "isatty", lambda _: False)

    def call(*words: str) -> tuple[int, str]:
        capfd.readouterr()
        return cli.main([*words]), capfd.readouterr().out

    return call


@pytest.mark.parametrize(
    ("words", "code", "line"),
    [
        (["--scene", "quiet", "check", "replicas"], 2, "CRITICAL shop_worker 1/4, observe_loki 0/1"),
        (["--scene", "quiet", "check", "nodes"], 2, "CRITICAL worker-5 down (heartbeat failure)"),
        (["--scene", "quiet", "check", "networks"], 1, "WARNING observe_metrics filling (27 of 29 addresses used"),
        (["--scene", "quiet", "check", "quorum", "certificate"], 0, "OK quorum, certificate"),
        (["--scene", "empty", "check"], 0, "OK replicas, updates, nodes, quorum, certificate, networks, ports, health"),
        (["--scene", "quiet", "check", "health"], 3, "UNKNOWN not asked: worker-5"),
        (["--scene", "plain", "check", "health"], 0, "OK health"),
        # A manager that has left its swarm is not well.
        (["--scene", "plain", "check"], 3, "UNKNOWN this engine is in no swarm"),
        (["--scene", "worker", "check", "replicas"], 3, "UNKNOWN This node is a worker"),
        (["--scene", "no-quorum", "check"], 2, "CRITICAL swarm failed (no quorum"),
        (["--scene", "no-quorum", "check", "replicas"], 3, "UNKNOWN The swarm has no leader"),
    ],
)
def test_a_check_is_one_line_and_a_code(
    run: Run, words: list[str], code: int, line: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # GIVEN the day of the scenes, 61 days before their certificate ends
    monkeypatch.setattr(check, "time", SimpleNamespace(time=FixedClock(), monotonic=time.monotonic))
    # WHEN a swarm is checked
    found, out = run(*words)
    # THEN both say the same
    assert (found, out[: len(line)], out.count("\n")) == (code, line, 1)


@pytest.mark.parametrize(
    "words",
    [
        ["check", "--bogus"],
        ["--bogus", "check"],
        ["check", "replica"],
        ["check", "--timeout", "soon"],
        ["-H", "check"],  # the address is missing, so that no command is left
        ["-H", "smoke://here", "check"],
        ["-H", "unix:///nowhere.sock", "check"],
        ["--scene", "nowhere", "check"],
    ],
)
def test_whatever_prevents_an_answer_is_unknown(run: Run, words: list[str]) -> None:
    # WHEN it cannot be run THEN that is no warning and nothing critical, and monitoring shows why
    code, out = run(*words)
    assert (code, out.startswith("UNKNOWN dnet-tui: "), out.count("\n")) == (3, True, 1)


def test_a_crash_is_unknown(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN an error of ours
    monkeypatch.setattr(program, "load_user_config", lambda: 1 / 0)
    # THEN the exit code of a crash is not taken for a warning
    code, out = run("check", "--json")
    assert (code, json.loads(out)["status"]) == (3, "unknown")


def test_text_of_the_swarm_stays_in_its_line(run: Run) -> None:
    # GIVEN names and messages with line breaks and control characters
    code, out = run("--scene", "hostile", "check")
    # THEN there is one line, which can be printed, and no performance data
    assert (code, out.count("\n"), out.strip().isprintable()) == (1, 1, True)
    assert "|" not in out


def test_a_bar_begins_no_performance_data(capfd: pytest.CaptureFixture[str]) -> None:
    # WHEN a reason holds what monitoring would read THEN it stays a part of the sentence
    check.unknown("a | b=1\nc", as_json=False)
    assert capfd.readouterr().out == "UNKNOWN a / b=1↵c\n"


def test_json_has_each_problem_in_full(run: Run) -> None:
    # WHEN JSON is asked for
    code, out = run("--scene", "quiet", "check", "replicas", "--json")
    told = json.loads(out)
    # THEN it is one object with the code, the line and the sentences of the screen
    assert (code, told["code"], told["status"]) == (2, 2, "critical")
    assert told["text"] == "shop_worker 1/4, observe_loki 0/1"
    assert [one["name"] for one in told["problems"]] == ["shop_worker", "observe_loki"]
    assert told["problems"][0]["text"].startswith("1 of 4 replicas")


def test_help_names_every_check() -> None:
    text = arguments.help_text("check")
    assert [name for name in check.CHECKS if name not in text] == []


def test_monitoring_can_ask_for_what_rings() -> None:
    assert {rule.check for rule in RULES if rule.check} <= check.CHECKS.keys()
