"""The doctor in the app: findings and their fixes on its page, and on the Overview while they last."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.tui.test_app_start import shows, until
from tests.tui.test_trace_app import app_at
from tui.views.locations import Location


async def test_findings_have_a_fix_and_appear_on_the_overview(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    app = app_at(Location("doctor"))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "shop_web refers to shop_redis"))
        # WHEN the cursor is on one THEN its fix is below, and can be copied
        await pilot.press("slash", *"no-common", "enter")
        await until(pilot, shows(app, "docker service update --network-add shop_backend shop_web"))
        await pilot.press("c")
        await until(pilot, shows(app, "copied the fix"))
        await pilot.press("ctrl+s")
        await until(pilot, shows(app, "saved to"))
        (saved,) = tmp_path.glob("doctor-*.txt")
        assert "manager-1 → worker-1, 4789 udp: blocked by the target's firewall" in saved.read_text()

        # THEN the Overview has it too, and leads back
        await pilot.press("1")
        await until(pilot, shows(app, "does not reach"))
        await pilot.press("enter")
        await until(pilot, shows(app, "[Doctor]"))

        # WHEN it runs again THEN nothing is new
        await pilot.press("escape", "r")
        await until(pilot, shows(app, "nothing new since the last"))
