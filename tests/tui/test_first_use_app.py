"""What a new user tries first: quitting, ``esc`` on an error, a new network or stack, a trace and a debug shell."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import pytest

from backends.engine.exec import NoShell
from backends.model import EMPTY
from backends.model.api import ExecRequest
from backends.nodes.probe.probes import NodeAccess
from tests.tui.stage import make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_trace_app import app_at
from tui.actions.keys.keymap import Keymap
from tui.actions.line.paths import MAX_SUGGESTED, paths
from tui.actions.registry import actions_for
from tui.app.app import DnetApp
from tui.forms.drafts import draft_of
from tui.forms.model import Form, new_form
from tui.forms.registry import form, form_location
from tui.screens.form.page import FormPage
from tui.screens.helper_consent import HelperConsentDialog
from tui.screens.pages.network.trace import TracePage
from tui.views.locations import Location
from tui.views.tables.registry import TABLES


def open_form(app: DnetApp) -> Form:
    page = app.workspace.page
    assert isinstance(page, FormPage)
    assert page.form is not None
    return page.form


@pytest.mark.parametrize("key", ["q", "ctrl+c", "escape"])
async def test_the_usual_exit_keys_say_how_to_quit(key: str) -> None:
    app = make_app(view="overview")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, lambda: app.workspace.page.ready)
        await pilot.press(key)
        await until(pilot, shows(app, ":q or ^q quits"))


async def test_escape_that_closes_a_message_does_not_say_how_to_quit() -> None:
    app = make_app(view="overview")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, lambda: app.workspace.page.ready)
        app.main.toast.show_message("Something failed.")
        await pilot.press("escape")
        await until(pilot, lambda: not app.main.toast.text)
        assert not shows(app, "quits")()


def test_the_quit_hint_names_only_keys_that_work() -> None:
    keymap = Keymap(actions_for(TABLES), preset="lazydocker")
    assert (keymap.quit_hint(), keymap.quit_hint(typing=True)) == (":q or q quits", "^q quits")
    keymap = Keymap(actions_for(TABLES), {"quit": ()})
    assert (keymap.quit_hint(), keymap.quit_hint(typing=True)) == (":q quits", "to quit, press esc, then type :q")


@pytest.mark.parametrize(("key", "view"), [("d", "describe"), ("n", "form")])
async def test_esc_dismisses_an_error_and_goes_back(key: str, view: str) -> None:
    app = app_at(Location("services", filter="webapp1"))
    async with app.run_test(size=(80, 24)) as pilot:
        # GIVEN an error on a page
        await until(pilot, shows(app, "hshar/webapp"))
        await pilot.press(key)
        await until(pilot, lambda: app.workspace.location.view == view and app.workspace.page.ready)
        app.workspace.show_message("It failed.", bad=True)
        # WHEN esc is pressed once THEN both are gone
        await pilot.press("escape")
        assert (app.workspace.location.view, app.main.toast.text) == ("services", "")


@pytest.mark.parametrize("key", [":", "/", "T"])
async def test_esc_on_an_error_keeps_typed_input(key: str) -> None:
    app = app_at(Location("services", filter="webapp1"))
    async with app.run_test(size=(80, 24)) as pilot:
        # GIVEN an error that appears while typing
        await until(pilot, shows(app, "hshar/webapp"))
        await pilot.press(key, *"xyz")
        app.workspace.show_message("It failed.", bad=True)
        # WHEN esc is pressed THEN only the error is gone
        await pilot.press("escape")
        assert (app.workspace.input_has_focus, app.main.toast.text) == (True, "")
        await until(pilot, shows(app, "xyz"))
        await pilot.press("escape")
        assert not app.workspace.input_has_focus


async def test_a_new_network_is_an_overlay_on_a_manager() -> None:
    app = app_at(Location("networks"))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "edge_public"))
        # WHEN the form opens THEN it is an overlay, which does not count as input
        await pilot.press("n")
        await until(pilot, shows(app, "Equivalent command"))
        assert (open_form(app).values, open_form(app).touched) == ({"driver": ("overlay",)}, False)
        await pilot.press(*"back")
        assert open_form(app).validation.line == "docker network create --driver overlay back"
        # THEN forms without a driver field, and engines that are not managers, get no default
        ctx, engine, keys = app.workspace.ctx, app.workspace.cluster.engine, app.main.keymap.mode_keys
        assert new_form(form("network-mesh"), ctx, engine, keys).values == {}
        assert new_form(form("network-create"), replace(ctx, snapshot=EMPTY), engine, keys).values == {}


async def test_a_docker_command_keeps_the_default_driver_of_docker() -> None:
    app = app_at(Location("networks"))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "edge_public"))
        # WHEN a command without a driver fills the form
        app.workspace.go(form_location("network-create", line="docker network create back"))
        await until(pilot, lambda: "Equivalent command" in screen_text(app) and open_form(app).ready)
        # THEN neither the form nor its draft has one
        filled = open_form(app)
        assert (filled.validation.line, filled.values_before_fill) == ("docker network create back", {})
        later = new_form(filled.spec, app.workspace.ctx, app.workspace.cluster.engine, app.main.keymap.mode_keys)
        assert draft_of(filled, 0.0).applied_to(later) == {"NETWORK": ("back",)}


async def test_a_new_stack_suggests_compose_files_and_then_directories(tmp_path: Path) -> None:
    (tmp_path / "deploy").mkdir()
    for name in ("stack.yml", "compose.yaml", *(f"a{number}.py" for number in range(MAX_SUGGESTED))):
        (tmp_path / name).touch()
    app = app_at(Location("stacks"))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "observe"))
        await pilot.press(":", *"deploy -c ")
        await until(pilot, shows(app, "stack.yml"))
        suggested = [one.insert.split()[-1] for one in app.workspace.command.candidates]
        assert suggested == ["compose.yaml", "stack.yml", "deploy/"]
    assert paths("a0") == (("a0.py", "file"),)


def require_helpers(app: DnetApp, monkeypatch: pytest.MonkeyPatch) -> asyncio.Event:
    """Makes every node need a helper. Access checks wait for the returned event."""
    checked = asyncio.Event()

    async def check_access(node_ids: Iterable[str]) -> tuple[NodeAccess, ...]:
        await checked.wait()
        return tuple(NodeAccess(node_id, problem="not root", needs_helper=True) for node_id in node_ids)

    monkeypatch.setattr(app.workspace.cluster.inside, "check_access", check_access)
    return checked


@pytest.mark.parametrize(("answer", "helpers"), [("y", True), ("enter", False)])
async def test_a_trace_asks_on_its_own_page_and_only_once(
    monkeypatch: pytest.MonkeyPatch, answer: str, helpers: bool
) -> None:
    app = app_at(Location("services", filter="webapp1"))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "hshar/webapp"))
        # GIVEN an earlier trace, so that the next one has its data and starts directly from the key press
        checked = require_helpers(app, monkeypatch)
        await pilot.press("T", "enter")
        await until(pilot, lambda: app.workspace.cluster.snapshot.listed.keys() >= TracePage.NEEDS)
        await pilot.press("escape")
        checked.set()
        # WHEN a trace needs helpers THEN the question opens without another key
        await pilot.press("T", "enter")
        await until(pilot, lambda: isinstance(app.workspace.dialog.content, HelperConsentDialog))
        assert (app.workspace.location.view, app.workspace.prompts.deferred) == ("trace", [])
        await pilot.press(answer)
        await until(pilot, shows(app, "Hops"))
        # THEN the answer holds for the next trace
        await pilot.press("R")
        await until(pilot, lambda: "Trace from mysql" in screen_text(app) and "Hops" in screen_text(app))
        assert (app.workspace.cluster.inside.helpers, app.workspace.dialog.content) == (helpers, None)


async def test_a_deferred_question_is_named_on_the_trace_and_ends_with_it(monkeypatch: pytest.MonkeyPatch) -> None:
    app = app_at(Location("services", filter="webapp1"))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "hshar/webapp"))
        checked = require_helpers(app, monkeypatch)
        # GIVEN a question that arrives while the command line is open
        await pilot.press("T", "enter")
        await until(pilot, shows(app, "testing each hop"))
        await pilot.press(":")
        checked.set()
        await until(pilot, lambda: bool(app.workspace.prompts.deferred))
        await pilot.press("escape")
        # THEN the page says what it is waiting for
        await until(pilot, shows(app, "waiting for permission to start helper containers; press A to answer"))
        # WHEN the trace is rerun THEN there is still only one question
        await pilot.press("r")
        await until(pilot, lambda: app.workspace.dialog.content is not None)
        assert not app.workspace.prompts.deferred
        # WHEN the trace is left THEN there is none
        app.workspace.go(Location("nodes"))
        await until(pilot, lambda: app.workspace.dialog.content is None)
        assert (app.workspace.prompts.deferred, app.workspace.ctx.pending_confirmations) == ([], ())


async def test_the_demo_has_a_debug_shell_for_a_container_without_a_shell() -> None:
    app = app_at(Location("containers", filter="cert-watcher"))
    async with app.run_test(size=(80, 24)) as pilot:
        # GIVEN a container without a shell
        await until(pilot, lambda: app.workspace.page.ready and bool(app.workspace.page.targets))
        cluster, key = app.workspace.cluster, app.workspace.page.targets[0]
        with pytest.raises(NoShell):
            await cluster.exec(key, ExecRequest())
        # WHEN a debug shell is opened THEN it runs as root with the node's files
        session = await cluster.exec(key, ExecRequest(tools=""))
        await session.write(b"id; cat /etc/os-release; exit\r")
        output = b""
        while data := await session.read():
            output += data
        assert b"uid=0(root)" in output
        assert b"Debian" in output
        assert await session.wait() == 0
        await session.close()
