"""Pages with their own keys: declared actions are implemented, shown, listed in help, and can be rebound."""

from __future__ import annotations

import pytest

from backends.change.run.outcome import Outcome, OutcomeState
from backends.model import Key, Kind
from tests.tui.stage import live, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_form_app import Sender, page, staged
from tests.unit.backends.change.world import world
from tui.actions.keys.modes import MODES
from tui.app.app import DnetApp
from tui.forms.model import Form
from tui.screens.own_keys import OwnKeysPage
from tui.views.locations import Location


def filled(app: DnetApp) -> Form:
    """The open form."""
    form = page(app).form
    assert form is not None
    return form


def _rebound(**keys: str) -> tuple[DnetApp, Sender]:
    """The app with some form actions rebound to other keys."""
    return staged(keys={name.replace("_", ".", 1): [key] for name, key in keys.items()})


async def test_every_declared_form_action_is_implemented() -> None:
    # GIVEN a form
    app, _ = staged()
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        # THEN the declared and the implemented actions are the same
        declared = {action.id for action in app.main.keymap.mode_keys.of_view("form") if action.mode != "conflict"}
        assert set(page(app).action_handlers) == declared


@pytest.mark.parametrize("view", ["join", "tokens", "unlock", "reach"])
async def test_every_declared_page_action_is_implemented(view: str) -> None:
    # GIVEN a page that takes keys before all others
    app = make_app(live(world()), view="nodes")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "? help"))
        app.workspace.go(Location(view, (Key(Kind.NODE, "n-1"),) if view == "reach" else ()))
        await until(pilot, lambda: view in app.workspace.pages.by_id and app.workspace.page.ready)
        # THEN the declared and the implemented actions are the same
        shown = app.workspace.page
        assert isinstance(shown, OwnKeysPage)
        assert set(shown.action_handlers) == {action.id for action in app.main.keymap.mode_keys.of_view(view)}
        # AND its modes are declared
        assert set(shown.modes) <= set(MODES)


async def test_tokens_page_uses_rebound_keys() -> None:
    # GIVEN the tokens page with join on F7, and one binding that clashes
    app = make_app(live(world()), view="nodes", keys={"tokens.join": ["F7"], "tokens.leave": ["E"]})
    assert [clash.text for clash in app.main.keymap.clashes] == ["E is taken by settings in Tokens."]
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "? help"))
        app.workspace.go(Location("tokens"))
        await until(pilot, shows(app, "F7 join"))
        # WHEN ^s is pressed THEN nothing is done: there is nothing to save or send
        await pilot.press("ctrl+s")
        assert app.workspace.location.view == "tokens"
        assert "saved" not in screen_text(app)
        # WHEN the moved key is pressed THEN machines can join
        await pilot.press("f7")
        await until(pilot, lambda: app.workspace.location.view == "join")


@pytest.mark.parametrize("width", [80, 120, 160])
async def test_help_lists_form_keys_and_returns_to_the_form(width: int) -> None:
    # GIVEN a form in which something is typed
    app, _ = staged()
    async with app.run_test(size=(width, 48)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        await pilot.press(*"nginx")
        # THEN the footer has at most eight keys, including submit, help and leave
        foot = screen_text(app).splitlines()[-1]
        field_help = "F1 about" if width == 80 else "F1 field help"
        assert all(word in foot for word in ("^s create", field_help, "F9 keys", "esc leave")), foot
        assert len(foot.split("  ")) <= 8 + foot.count("    ")
        # WHEN its help is requested
        await pilot.press("f9")
        # THEN its keys come first, and what cannot be pressed here is not there
        await until(pilot, shows(app, "Field search"))
        text = screen_text(app)
        assert "use suggestion" in text
        assert "columns left" not in text
        # WHEN it is left THEN the form is there as it was
        await pilot.press("escape")
        await until(pilot, shows(app, "^s create"))
        assert filled(app).values["IMAGE"] == ("nginx",)


async def test_form_key_can_be_rebound() -> None:
    # GIVEN sending on F8, and the suggestion on F6
    app, changes = _rebound(form_send="f8", form_offer="f6")
    assert app.main.keymap.clashes == []
    async with app.run_test(size=(100, 30)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        # THEN the footer says so
        foot = screen_text(app).splitlines()[-1]
        assert "F8 create" in foot
        assert "F6 use suggestion" in foot
        # WHEN the old key is pressed THEN nothing is sent, nor is a file written
        await pilot.press(*"nginx", "ctrl+s")
        await until(pilot, shows(app, "nginx"))
        assert not changes.requests
        assert "saved to" not in screen_text(app)
        # WHEN the new one is THEN it is sent
        await pilot.press("f8")
        await until(pilot, lambda: bool(changes.requests))


async def test_esc_leaves_a_form_when_back_is_bound_to_a_letter() -> None:
    # GIVEN back bound to a letter
    app, _ = staged(keys={"back": ["Q"]})
    async with app.run_test(size=(100, 30)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        # WHEN the letter is pressed THEN it is typed
        await pilot.press("Q")
        assert filled(app).values["IMAGE"] == ("Q",)
        # WHEN esc is pressed THEN the list is back, and the footer shows that key
        assert "esc leave" in screen_text(app).splitlines()[-1]
        await pilot.press("escape", "escape")
        await until(
            pilot, lambda: app.workspace.location == Location("services") or app.workspace.location.view == "services"
        )


async def test_opening_help_keeps_the_forms_caller() -> None:
    # GIVEN a network form opened from the command line
    app, changes = staged()
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, " web "))
        app.workspace.edit_command("service create --network back")
        await until(pilot, shows(app, "+ create “back”"))
        await pilot.press("tab")
        await until(pilot, shows(app, "docker network create --driver overlay back"))
        # WHEN help is looked at in between
        await pilot.press("f9")
        await until(pilot, shows(app, "━ Keys"))
        await pilot.press("escape")
        await until(pilot, shows(app, "docker network create --driver overlay back"))
        # THEN the line goes on once the network is created
        await pilot.press("ctrl+s")
        await until(pilot, lambda: bool(changes.requests))
        changes.on.done(Outcome(changes.requests[-1], OutcomeState.DONE, "Done.", responses=({"Id": "n-new"},)))
        await until(pilot, lambda: app.workspace.command.is_open)


async def test_palette_lists_form_actions() -> None:
    # GIVEN a form
    app, _ = staged()
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, " web "))
        await pilot.press("n")
        await until(pilot, shows(app, "new service"))
        # WHEN the palette is requested the next section THEN it is there, and goes to it
        before = filled(app).page
        await pilot.press("ctrl+p")
        await until(pilot, shows(app, "Actions"))
        await pilot.press(*"next section")
        await until(pilot, shows(app, "▌F4 next section"))
        await pilot.press("enter")
        await until(pilot, lambda: filled(app).page != before)


def test_default_keymap_has_no_clashes() -> None:
    # GIVEN the default keys WHEN the app is created THEN no binding clashes
    assert make_app().main.keymap.clashes == []
