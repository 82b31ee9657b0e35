"""Dialogs and forms show long text whole, and only once."""

from __future__ import annotations

from backends.model import Key, Kind
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import stage
from tui.forms.registry import form_location
from tui.screens.yes_no import YesNo

NAME = "storefront-production_recommendation-engine"


async def test_a_long_title_moves_below_the_border() -> None:
    async with stage() as s:
        await s.pilot.resize_terminal(80, 24)
        title = f"Discard the record of Scale {NAME}?"
        s.app.workspace.open_dialog(YesNo(s.app.workspace, title, (), "discard", lambda _: None))
        await s.see(title)
        assert screen_text(s.app).count("Discard") == 1


async def test_long_values_wrap_and_stay_redacted() -> None:
    async with stage() as s:
        await s.pilot.resize_terminal(160, 48)
        id, service = next(iter(s.server.world.services.items()))
        service["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"] = [f"A={NAME}", "PASSWORD=hunter22", f"Z={NAME}"]
        s.app.workspace.go(form_location("service-edit", Key(Kind.SERVICE, id)))
        await s.see(f"A={NAME}")
        await s.see(f"Z={NAME}")
        assert "hunter22" not in screen_text(s.app)
