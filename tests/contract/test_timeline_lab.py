"""``dnet-tui timeline`` after a scripted night on a real swarm, during which dnet-tui was not running."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.fixtures import require_lab
from tests.lab.lab import Lab
from tests.lab.night import PASSWORD, Happening, night_lab, play
from tests.lab.node import LabNode
from tests.lab.program import dnet_tui, subcommand
from tests.lab.relay import as_ops, slow
from tests.lab.spec import REPOSITORY

pytestmark = pytest.mark.lab
#: Keeps journalctl from inheriting the capability that ``as_ops`` may add for Python (PR_CAP_AMBIENT_CLEAR_ALL).
_UNPRIVILEGED = "import ctypes, sys, tui.app.cli; ctypes.CDLL(None).prctl(47, 4, 0, 0, 0); sys.exit(tui.app.cli.main())"


@dataclass
class Report:
    text: str
    exit_code: int

    def __post_init__(self) -> None:
        records = [json.loads(line) for line in self.text.splitlines()]
        self.incidents = [record for record in records if record.get("type") == "incident"]
        self.gaps = [record for record in records if record.get("type") == "gap"]

    def only(self, kind: str) -> Any:
        matches = [incident for incident in self.incidents if incident["kind"] == kind]
        assert len(matches) == 1, self.summaries
        return matches[0]

    @property
    def summaries(self) -> list[str]:
        return [f"{incident['start'][11:19]} {incident['kind']} {incident['summary']}" for incident in self.incidents]

    @property
    def subjects(self) -> list[tuple[str, str]]:
        return [(incident["kind"], incident["objects"][0]["name"]) for incident in self.incidents]

    def gaps_of(self, name: str) -> dict[str, str]:
        return {gap["source"]: gap["reason"] for gap in self.gaps if (gap["object"] or {}).get("name") == name}


def seconds(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def timeline(node: LabNode, since: float, *args: str, user: str = "root") -> Report:
    words = ("timeline", "--json", "--timeout=60", f"--since={since:.3f}", *args)
    if user == "root":
        argv = dnet_tui(node, *words)
    else:
        argv = as_ops(node, *words, via_swarm=False)
        argv = [
            word.replace("ops", user) if word == "ops" or word.endswith(("=ops", "/ops")) else word for word in argv
        ]
        at = argv.index("tui.app.cli")
        argv[at - 1 : at + 1] = ["-c", _UNPRIVILEGED]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=150)
    assert done.returncode in (0, 3), done.stderr
    return Report(done.stdout, done.returncode)


@dataclass
class Night:
    lab: Lab
    happenings: list[Happening]

    def timeline(self, *args: str, user: str = "root") -> Report:
        return timeline(self.lab.manager, self.happenings[0].earliest, *args, user=user)


@pytest.fixture(scope="module")
def night() -> Iterator[Night]:
    require_lab()
    with night_lab(f"night-{os.getpid()}") as lab:
        yield Night(lab, play(lab))


def expected_subjects(night: Night) -> list[tuple[str, str]]:
    """The five incidents, and the scaling that gave the drain a task to move."""
    subjects = [(happening.kind, happening.subject) for happening in night.happenings]
    return [subjects[0], ("deploy", "web"), *subjects[1:]]


def test_all_five_incidents_are_named_at_their_times_and_none_is_invented(night: Night) -> None:
    # WHEN root, who has SSH keys, asks what happened
    report = night.timeline()

    # THEN
    assert (report.exit_code, report.subjects) == (0, expected_subjects(night)), report.summaries
    for happening in night.happenings:
        incident = report.only(happening.kind)
        assert happening.earliest <= seconds(incident["start"]) <= happening.latest, incident
        assert not incident["started_earlier"]
        assert incident["evidence"]
    assert "db was down for at least" in report.only("node-lost")["summary"]
    assert "its engine started again without having shut down" in report.only("node-lost")["effects"]
    why = subcommand(night.lab.manager, "why", "--json", report.only("rollback")["objects"][0]["name"])
    assert report.only("rollback")["cause"] in json.loads(subprocess.run(why, capture_output=True).stdout).values()
    assert "a new task failed (exit 1)" in [seen["text"] for seen in report.only("rollback")["evidence"]]
    assert "image lab/box:1 → 2" in report.only("rollback")["summary"]
    assert "env DB_PASSWORD added" in report.only("rollback")["summary"]
    assert PASSWORD not in report.text
    assert report.only("node-drained")["effects"] == ["1 task moved"]
    # AND the loop is counted in full, although it has overflowed every engine's events
    crashes = sum(node.engine_log(100_000).count('error="task: non-zero exit (3)"') for node in night.lab.engines)
    loop = report.only("crash-loop")
    assert loop["cause"] in ("exit 3", "the program exits with code 3")  # the latter while it counts as a problem
    assert (loop["count"], loop["effects"]) == (crashes, [f"failed {crashes} times"])
    for name in night.lab.nodes:
        assert "256 events" in report.gaps_of(name)["events"]


def test_without_ssh_and_logs_the_unknown_is_a_gap(night: Night) -> None:
    # WHEN a user without SSH keys, who cannot read the manager's logs either, asks
    report = night.timeline(user="ops")

    # THEN exit code 137 alone is not called an OOM kill
    expected = [
        ("task-failed", name) if kind == "oom-kill" else (kind, name) for kind, name in expected_subjects(night)
    ]
    assert (report.exit_code, report.subjects) == (3, expected), report.summaries
    assert report.only("task-failed")["cause"] == "exit 137, SIGKILL"
    for happening in night.happenings:
        if happening.kind in ("node-lost", "rollback", "node-drained"):
            assert happening.earliest <= seconds(report.only(happening.kind)["start"]) <= happening.latest
    assert report.only("crash-loop")["effects"][0].startswith("failed at least")
    assert report.only("crash-loop")["started_earlier"]
    assert report.gaps_of("worker1") == {"engine": "not reached: no SSH key or agent"}
    assert report.gaps_of("manager1")["engine log"] == "your user has no permission to read it"
    assert "task history" in report.gaps_of("queue")


def test_logs_are_read_with_sudo_only_if_the_settings_allow_it(night: Night) -> None:
    # GIVEN a user who may use sudo on all nodes
    assert night.timeline(user="admin").gaps_of("worker1")["engine log"] == "your user has no permission to read it"

    # WHEN the settings allow it
    night.lab.manager.run("mkdir", "-p", "/home/admin/.config/dnet-tui")
    night.lab.manager.run("tee", "/home/admin/.config/dnet-tui/config.toml", stdin="ssh_sudo = true\n")
    report = night.timeline("queue", user="admin")

    # THEN
    assert not [gap for gap in report.gaps if gap["source"] == "engine log"]
    assert not report.only("crash-loop")["started_earlier"]


@slow
def test_the_relay_service_reads_a_node_and_is_no_incident_itself(night: Night) -> None:
    linked = night.timeline("--via-swarm", user="ops")

    assert linked.subjects == expected_subjects(night), linked.summaries
    assert "engine log" not in linked.gaps_of("worker1") | linked.gaps_of("manager1")
    assert night.timeline().subjects == expected_subjects(night)


@slow
def test_a_recorded_night_has_the_same_incidents_also_after_the_manager_restarts() -> None:
    require_lab()
    with night_lab(f"recorded-{os.getpid()}") as lab:
        # GIVEN a night during which the recorder ran
        script = 'echo $$ >/run/recorder.pid; exec "$0" -m tui.app.cli record'
        argv = lab.manager.enter(["sh", "-c", script, sys.executable], cwd=REPOSITORY)
        with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as recorder:
            try:
                assert "recording" in recorder.stderr.readline()
                night = Night(lab, play(lab))
                wait_for(lambda: "was in a crash loop" in night.timeline().text, "the loop to count as over", 120)
                before = night.timeline()
                # WHEN a restart loses the manager's events, and renews the times of running tasks
                lab.manager.restart_engine()
                wait_for(lambda: len(lab.ready_nodes()) == 3, "the nodes", 120)
                after = night.timeline()
            finally:
                lab.manager.run("sh", "-c", 'kill "$(cat /run/recorder.pid)"')
    # THEN
    assert before.subjects == expected_subjects(night), before.summaries
    assert after.summaries[: len(before.summaries)] == before.summaries
    assert [kind for kind, _ in after.subjects[len(before.subjects) :]] == ["engine-restarted"], after.summaries
    for happening in night.happenings:
        assert happening.earliest <= seconds(before.only(happening.kind)["start"]) <= happening.latest
