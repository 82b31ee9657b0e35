"""Configs and secrets in the app, on the simulated engine: created, shown, and replaced by a new version."""

from __future__ import annotations

import base64
import contextlib
import logging
import shlex
import sys
from pathlib import Path
from typing import Any

import pytest
from textual.app import App

from tests.tui.stage import screen_text
from tests.tui.test_changing_app import Stage, stage

SECRET = "correct-horse-battery"
#: The same, as it goes to the engine.
ENCODED = base64.b64encode(SECRET.encode()).decode().rstrip("=")


@pytest.fixture
def editor(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Any:
    """Sets an editor that runs Python code on the file, ``path``."""

    def set_editor(code: str) -> None:
        script = tmp_path / "editor.py"
        script.write_text(f"import pathlib, subprocess, sys\npath = pathlib.Path(sys.argv[-1])\n{code}\n")
        monkeypatch.setenv("VISUAL", shlex.join([sys.executable, str(script)]))

    monkeypatch.setattr(App, "suspend", contextlib.nullcontext)
    return set_editor


def content(s: Stage, name: str) -> str:
    return base64.b64decode(s.server.world.find("config", name)["Spec"]["Data"]).decode()


def configs(s: Stage, service: str) -> list[tuple[str, str]]:
    """(name, path) of the configs of a service."""
    references = s.spec(service)["TaskTemplate"]["ContainerSpec"]["Configs"]
    return [(reference["ConfigName"], reference["File"]["Name"]) for reference in references]


async def at_row(s: Stage, name: str) -> None:
    """Waits until the cursor is on an object."""
    await s.see(f"▌ {name} ")


async def to_row(s: Stage, name: str) -> None:
    """Puts the cursor on an object of the list."""
    await s.see(f" {name} ")
    while f"▌ {name} " not in screen_text(s.app):
        await s.pilot.press("down")


async def test_a_config_is_typed_and_shown_with_its_lines() -> None:
    async with stage("configs") as s:
        # WHEN a config of two lines is typed into the form
        await s.see("webapp1_php.ini")
        await s.pilot.press("n")
        await s.see("new config")
        await s.pilot.press(*"motd", "tab", *"hello", "enter", *"wrld", "left", "left", "left", "o", "ctrl+s")
        # THEN it is created as it was typed, and under the cursor
        await at_row(s, "motd")
        assert content(s, "motd") == "hello\nworld"
        # WHEN it is opened THEN its lines are there
        await s.pilot.press("enter")
        await s.see("   2  world")


async def test_edited_config_updates_its_services_and_offers_cleanup(editor: Any) -> None:
    editor("path.write_text(path.read_text() + 'added = 1\\n')")
    async with stage("configs") as s:
        await s.see("observe_prometheus_yml")
        before = configs(s, "observe_prometheus")
        # WHEN a config that a service uses is edited
        await to_row(s, "observe_prometheus_yml")
        await s.pilot.press("E")
        # THEN its next version is there with the edited text, and what it restarts
        await s.see("+ added = 1")
        await s.see("1 task restarts")
        assert "observe_prometheus_yml_v2" in screen_text(s.app)
        # WHEN that is sent and confirmed
        await s.pilot.press("ctrl+s")
        await s.see("Create config observe_prometheus_yml_v2 and update observe_prometheus")
        await s.pilot.press("tab", "enter")
        # THEN the service has it in the same place, and the old one is offered for removal
        await s.see("Remove config observe_prometheus_yml")
        assert configs(s, "observe_prometheus") == [(f"{name}_v2", path) for name, path in before]
        assert content(s, "observe_prometheus_yml_v2") == content(s, "observe_prometheus_yml") + "added = 1\n"
        await s.pilot.press("A")
        await s.see("No service uses observe_prometheus_yml.")
        await s.pilot.press("tab", "enter")
        await s.until(lambda: len(s.outcomes) == 3, "the removal")
        assert s.outcomes == ["done"] * 3


async def test_unchanged_text_creates_no_new_version(editor: Any) -> None:
    editor("")
    async with stage("configs") as s:
        await to_row(s, "webapp1_php.ini")
        # WHEN the editor leaves the text as it was THEN that is reported, and there is nothing to send
        await s.pilot.press("E")
        await s.see("the text is unchanged")
        await s.pilot.press("ctrl+s")
        await s.see("there are no changes")
        # WHEN only the name is another one THEN that is no next version either
        await s.pilot.press("shift+tab", "x", "ctrl+s")
        await s.see("Nothing has changed.")
        assert s.outcomes == []


async def test_a_config_in_use_is_not_sent_for_removal() -> None:
    async with stage("configs") as s:
        await s.line("docker config rm webapp1_php.ini")
        await s.see("is used by webapp1, so it cannot be removed")
        assert s.outcomes == []


async def test_secret_value_is_never_shown_or_stored(
    editor: Any, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    # GIVEN an editor that writes a value, and notes which processes there are meanwhile
    writes = f"path.write_text({SECRET[::-1]!r}[::-1] + '\\n')"
    notes = f"pathlib.Path({str(tmp_path)!r}, 'ps').write_bytes(subprocess.check_output(['ps', 'axeww']))"
    editor(f"{writes}\n{notes}")
    caplog.set_level(logging.DEBUG)
    screens = []
    async with stage("secrets", journal=tmp_path / "state" / "journal.jsonl") as s:
        await s.see("USED BY")
        # WHEN a secret is created with it, after a draft was kept
        await s.pilot.press("n")
        await s.see("new secret")
        await s.pilot.press(*"pw", "ctrl+x")
        await s.see("●●●●")
        screens.append(screen_text(s.app))
        await s.pilot.press("escape")
        await s.see("USED BY")
        await s.pilot.press("n")
        await s.see("●●●●")
        await s.pilot.press("ctrl+s")
        await at_row(s, "pw")
        screens.append(screen_text(s.app))
        # AND shown in every view
        for key, seen in (("enter", "hidden: only tasks can read it"), ("y", "Spec:")):
            await s.pilot.press(key)
            await s.see(seen)
            screens.append(screen_text(s.app))
        await s.line("journal")
        await s.see("docker secret create pw -")
        screens.append(screen_text(s.app))
        assert s.outcomes == ["done"]
    # THEN the value is on no screen, in no log, journal, draft or list of processes
    files = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert {"journal.jsonl", "ps"} <= {path.name for path in files}
    texts = [*screens, caplog.text, *(path.read_text(errors="replace") for path in files)]
    assert not [text for text in texts if SECRET in text or ENCODED in text]
