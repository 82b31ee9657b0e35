"""``dnet-tui why``: names, exit codes, and the sentence that other commands repeat."""

import json
from unittest.mock import AsyncMock

import pytest

import tests.fake.scenario  # noqa: F401 - registers the scenes
from tui.app import cli


@pytest.mark.parametrize(
    ("line", "code", "text"),
    [
        ("demo why", 1, "network observe_metrics"),
        ("demo --readonly why worker", 1, "docker service rollback shop_worker"),
        ("demo why observe", 1, "Swarm rolled it back"),
        ("demo why loki", 1, "VERDICT"),
        ("demo why worker-5", 1, "node worker-5"),
        ("demo why worker-1", 1, "service shop_worker"),
        ("demo why mysql", 0, "checked"),
        ("demo why mysq", 2, "Did you mean mysql?"),
        ("demo why a b", 2, "one name"),
        ("empty why", 0, "no problems"),
        ("worker why", 3, "is a worker"),
        ("plain why", 0, "no problems"),
        ("plain why nothing", 2, "There is no container or project nothing"),
        ("no-quorum why", 1, "no quorum"),
        ("no-quorum why mysql", 3, "no leader"),
    ],
)
def test_answer_and_exit_code(line, code, text, capfd) -> None:
    assert cli.main(["--scene", *line.split(), "--timeout", "60"]) == code
    output = "".join(capfd.readouterr())
    assert text in output
    assert "docker service logs" not in output


@pytest.mark.parametrize("line", ["service scale loki=2", "service update --force loki", "service rm loki"])
def test_a_change_does_not_accept_the_short_name_that_why_does(line, capfd) -> None:
    assert cli.main(["--scene", "quiet", "do", "--yes", "--timeout", "60", f"docker {line}"]) != 0
    assert "loki not found" in "".join(capfd.readouterr())


def test_check_and_services_repeat_the_sentence(capfd) -> None:
    def records(*argv):
        cli.main(["--scene", "quiet", *argv, "--json", "--timeout", "60"])
        return [json.loads(text) for text in capfd.readouterr().out.splitlines()]

    (why,) = records("why", "observe_loki")
    for rows in (records("services"), records("check", "replicas")[0]["problems"]):
        assert [row["why"] for row in rows if row.get("name") == "observe_loki"] == [why["message"]]


def test_storage_is_read_once(monkeypatch, capfd) -> None:
    # GIVEN nodes that tell nothing about the data of a pending service
    monkeypatch.setattr("backends.cluster.storage.read_storage", read := AsyncMock())
    # WHEN the swarm is diagnosed THEN they are not asked again
    assert cli.main(["--scene", "quiet", "why", "--timeout", "60"]) == 1
    assert read.await_count == 1
