"""Errors name their cause and their fix, and the journal and plans do not overstate what they know."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import asyncssh
import pytest

from backends.change.predict.drain import drain
from backends.change.run.engine_errors import explain_error
from backends.change.run.journal import Journal, new_entry
from backends.change.run.journaling import OpenEntry
from backends.change.run.send import send
from backends.change.stack.compose_file import ComposeFile, blame_missing_variables, locate_cli_error
from backends.diagnosis.trace.evaluate import report
from backends.diagnosis.trace.report import HopResult
from backends.model import Snapshot, Task
from backends.model.access.target import SshTarget
from backends.model.ip_routes import KnownRoutes, NodeRoutes
from backends.nodes.ssh import problems
from backends.nodes.ssh.hostkeys import KnownHosts
from backends.util.errors import ApiError
from tests.unit.backends.change.scripted import NoWait, Scripted, compiled_line
from tests.unit.backends.change.world import NOW, by_id, task, world
from tests.unit.backends.diagnosis.trace.test_report import evidence_for
from tests.unit.tui.forms.test_network_form import _form
from tests.unit.tui.headless.test_settle import NEED, loaded
from tests.unit.tui.views.tables.tables_world import render_context
from tui.actions.line.docker_lines import translate
from tui.forms.spec import FormData
from tui.headless import completion
from tui.headless.settle import skipped_nodes
from tui.screens.change.flow import ChangeFlow
from tui.text.span import plain
from tui.views.locations import Location
from tui.views.tables.journal import outcome_line
from tui.views.tables.registry import TABLES

_DECODING = "decoding failed due to the following error(s): error decoding 'Volumes[0]': "
_VOLUMES = """\
services:
  a:
    volumes: ["${SET}:/x"]
  b:
    volumes: ["${N}:/x"]
  c:
    volumes:
      - $WHOLE
  d:
    volumes: ["data::/x"]
"""


@pytest.mark.parametrize(
    "text",
    [
        'Head "https://registry.example/v2/web/manifests/1": no basic auth credentials',
        'Get "https://registry.example/v2/": unauthorized: authentication required',
        "pull access denied for web, repository does not exist",
    ],
)
def test_a_refused_pull_names_the_login_command(text: str) -> None:
    assert ":login" in explain_error(ApiError(text, status=500)).suggestion


def test_system_prune_points_to_the_disk_view() -> None:
    assert ":df" in str(translate(("system", "prune", "-a")))


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        ("invalid spec: :/x: empty section between colons", 5, "N is not set"),
        ("invalid empty volume spec", 8, "WHOLE is not set"),
        ("invalid spec: data::/x: empty section between colons", 10, "empty section between colons"),
    ],
)
def test_an_invalid_volume_is_located(text: str, line: int, message: str) -> None:
    environ = {"SET": "data"}
    located = locate_cli_error(_DECODING + text, [ComposeFile("a.yaml", _VOLUMES)], environ)
    error = blame_missing_variables(located, environ)
    assert error.message.endswith(message)
    assert error.file is not None
    assert error.file.line == line


def test_the_mount_hint_is_added_to_the_usual_ssh_advice(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a container without the host's ~/.ssh
    monkeypatch.setenv("DNET_TUI_CONTAINER", "image socket")
    target, keys = SshTarget(host="w1", user="me"), KnownHosts()
    # WHEN a login is refused, or a host key is unknown
    refused = problems.explain(target, asyncssh.PermissionDenied("denied"), None, 1.0)
    unknown = keys.rejection_error(target, keys.trust(target), asyncssh.generate_private_key("ssh-ed25519"))
    # THEN both hints are given
    assert all("lacks the host's ~/.ssh" in error.hint for error in (refused, unknown))
    assert "Not retried" in refused.hint
    assert "ssh-keygen -lf" in unknown.hint


async def _journal(line: str, engine: Scripted, folder: Path) -> Journal:
    compiled, journal = await compiled_line(line, engine), Journal(folder / "journal.jsonl")
    entry = OpenEntry(journal, new_entry(compiled.request, "prod", NOW))
    await entry.sending(lambda: send(compiled, engine, clock=NoWait()))
    return journal


@pytest.mark.parametrize(("first", "label"), [(None, "partial"), (ApiError("in use", status=403), "refused")])
async def test_a_half_done_removal_is_journaled_as_partial(tmp_path: Path, first: Any, label: str) -> None:
    (entry,) = (await _journal("network rm a b", Scripted(first, ApiError("in use", status=403)), tmp_path)).tail()
    assert entry.outcome == "refused"
    assert plain(outcome_line(entry)).endswith(label)


async def test_warnings_are_journaled_without_secrets(tmp_path: Path) -> None:
    engine = Scripted({"ID": "abc", "Warnings": ["DB_PASSWORD=hunter2 is visible"]})
    (entry,) = (await _journal("service create --name new nginx", engine, tmp_path)).tail()
    assert entry.warnings[-1].startswith("DB_PASSWORD=")
    assert "hunter2" not in str(entry)


@pytest.mark.parametrize(
    ("tasks", "downtime"),
    [
        ((), "~ 1 s"),
        ((task("old", "s-db", 1, "w1", "failed", desired_state="shutdown", created=NOW - 9000),), "~ 1 s"),
        ((task("new", "s-db", 1, "w1", "failed", desired_state="shutdown", created=NOW - 5),), "unknown"),
    ],
)
def test_a_drain_estimates_no_downtime_for_failing_tasks(tasks: tuple[Task, ...], downtime: str) -> None:
    running = task("db", "s-db", 1, "w1", created=NOW - 5000, since=NOW - 4999.8)
    snapshot = replace(world(), tasks=by_id(running, *tasks), taken=NOW)
    effects = drain([snapshot.nodes["w1"]], snapshot)
    assert [moved.downtime for moved in effects.moved] == [downtime]
    assert any("may not start" in text for text in effects.warnings()) == (downtime == "unknown")


def test_nodes_are_skipped_because_ssh_is_off() -> None:
    assert [node.reason for node in skipped_nodes(loaded(), NEED, ssh=False)] == ["not connected, SSH is off", "down"]
    footer = TABLES["containers"].footer
    assert footer is not None
    for enabled in (True, False):
        text = plain(footer(replace(render_context(), ssh_enabled=enabled), Location("containers"), 100)[-1])
        assert ("SSH is off" in text) != enabled


def test_a_subnet_names_the_nodes_whose_routes_were_not_read() -> None:
    form = _form(NETWORK="n", subnet="10.77.0.0/24")
    form.load(FormData(extra=KnownRoutes((NodeRoutes("m1", "m1"),), (("w1", "down, skipped"),), NOW)))
    form.fill({"NETWORK": ("n",), "subnet": ("10.77.0.0/24",)})
    assert "Not checked against the routes of w1." in str(form.view.errors("subnet"))


@pytest.mark.parametrize(
    ("words", "word", "queries"),
    [
        ("docker ser", "service", False),
        ("docker service up", "update", False),
        ("docker service update --ima", "--image", False),
        ("docker service update ", "web", True),
        ("docker service update --network-add=", "--network-add=app", True),
        ("docker stop ", "box", True),
    ],
)
def test_completion_queries_the_engine_only_for_names(
    monkeypatch: pytest.MonkeyPatch, words: str, word: str, queries: bool
) -> None:
    calls: list[tuple[str, ...]] = []

    def snapshot(_: object, *views: str) -> Snapshot:
        calls.append(views)
        return world()

    monkeypatch.setattr(completion._TypedCommand, "_snapshot", snapshot)
    assert word in dict(completion.completions(f"dnet-tui do {words}"))
    assert bool(calls) == queries


@pytest.mark.parametrize(
    ("source", "target", "result"), [("old", "older", HopResult.PASS), ("web", "db", HopResult.UNKNOWN)]
)
def test_vxlan_needs_no_test_on_one_node(source: str, target: str, result: HopResult) -> None:
    hops = report(replace(evidence_for(source, target), pinged={})).first.hops
    assert [hop.result for hop in hops if hop.name == "VXLAN"] == [result]


def test_a_change_that_was_applied_after_all_keeps_its_warnings() -> None:
    flow = Mock()
    ChangeFlow._report_recheck(flow, Mock(), Mock(ok=True, message="web created"), ["Port 80 moves."])
    text = "web created: the change was applied after all. Port 80 moves."
    flow._ui.show_toast.assert_called_once_with(text, "warn", replace=True)
