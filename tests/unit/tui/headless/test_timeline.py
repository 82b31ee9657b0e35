"""``dnet-tui timeline`` on the simulated engines."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest
from msgspec.structs import replace

import tests.fake  # noqa: F401  it registers the scenes
from tests.unit.tui.views.details.timeline_world import GAPS, NIGHT
from tui.app import cli
from tui.headless import plain
from tui.headless.timeline.output import print_text

Run = Callable[..., tuple[int, str, str]]


@pytest.fixture
def run(capfd: pytest.CaptureFixture[str]) -> Run:
    def call(*args: str, scene: str = "demo") -> tuple[int, str, str]:
        return cli.main(["--scene", scene, "timeline", *args]), *capfd.readouterr()

    return call


def test_json_has_a_services_incidents_with_their_evidence_and_the_gaps(run: Run) -> None:
    code, out, _ = run("--json", "observe_grafana")

    records = [json.loads(line) for line in out.splitlines()]
    (rollback,) = (record for record in records if record.get("type") == "incident")
    assert (code, rollback["kind"], rollback["objects"][0]["name"]) == (3, "rollback", "observe_grafana")
    assert rollback["start"] < rollback["end"]
    assert {"time", "source", "node", "text"} == rollback["evidence"][0].keys()
    assert any(record.get("type") == "gap" and record["object"]["name"] == "worker-5" for record in records)


def test_text_has_the_evidence_only_on_request(run: Run) -> None:
    short, long = run("observe")[1], run("observe", "--evidence")[1]

    assert "was rolled back" in short
    assert "Missing data:" in short
    assert "task history: observe_grafana.1" in long
    assert "task history: observe_grafana.1" not in short


def test_each_hint_follows_its_gaps_once(capfd: pytest.CaptureFixture[str]) -> None:
    events, unreached = GAPS
    gaps = (replace(events, source="logs", hint=""), events, unreached, replace(events, source="tasks"))
    print_text(replace(NIGHT, incidents=(), gaps=gaps), {}, plain.Style(), evidence=False)

    lines = capfd.readouterr().out.partition("Missing data:\n")[2].splitlines()
    assert [line.split()[0] for line in lines] == ["events", "tasks", "Record.", "node", "Start", "logs"]


@pytest.mark.parametrize("scene", ["plain", "worker", "empty"])
def test_engines_without_a_swarms_history_are_read_too(run: Run, scene: str) -> None:
    code, out, _ = run("--since", "3w", "--until", "2w", scene=scene)

    assert code in (0, 3)
    assert out.startswith("No incidents")


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["--since", "soon"], "--since takes"),
        (["--since", "1h", "--until", "2h"], "--since must be before --until"),
        (["--since", "2999-01-01T00:00:00Z"], "--since must be in the past"),
        (["--since", "yesterday", "22:00", "web"], "quote a time with spaces"),
        (["nothing\x1b[2J"], "there is no node, service, stack or container nothing"),
    ],
)
def test_bad_arguments_are_refused(run: Run, args: list[str], message: str) -> None:
    code, out, error = run(*args)

    assert (code, out) == (2, "")
    assert message in error
    assert "\x1b" not in error
