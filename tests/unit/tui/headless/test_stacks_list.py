"""Which forms of ``dnet-tui stacks`` list Compose projects. The demo has one, ``report``."""

from __future__ import annotations

import json
from types import SimpleNamespace

import pytest

from tests.in_process import run_in_process
from tui.headless import stacks


def listed(*words: str):
    return run_in_process("--demo", "stacks", *words)


@pytest.mark.parametrize("words", [(), ("--wide",), ("--json",), ("--filter", "!shop"), ("--filter", "compose")])
def test_a_pipe_gets_no_project_unless_it_asks(words):
    output = listed(*words).stdout
    assert "report" not in output
    assert "KIND" not in output


def test_stderr_names_the_projects_that_a_pipe_does_not_get():
    assert "report on worker-1 (complete)" in listed().stderr
    assert "Compose" not in listed("--json").stderr


def test_a_terminal_gets_the_projects(monkeypatch):
    monkeypatch.setattr(stacks, "sys", SimpleNamespace(stdout=SimpleNamespace(isatty=lambda: True)))
    assert listed().stdout.splitlines()[-1].split()[:3] == ["report", "compose", "worker-1"]


@pytest.mark.parametrize("words", [("--projects",), ("--filter", "kind!=none")])
def test_projects_have_the_fields_of_stacks(words):
    first, *_, project, skipped = map(json.loads, listed("--json", *words).stdout.splitlines())
    assert (first["kind"], first["node"]) == ("stack", "")
    assert (project["name"], project["kind"], project["node"]) == ("report", "compose", "worker-1")
    assert list(project) == list(first)
    assert [node["node"] for node in skipped["skipped"]] == ["worker-5"]
